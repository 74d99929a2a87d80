//! [`Edits`]: the edits of one schedule, and what follows from having some of them.

use std::cell::OnceCell;

use super::laws::Laws;
use crate::erased::{Command, Packet, View};
use crate::faces::Faces;
use crate::law::{Broken, Checked, Law, letter};
use crate::model::{Event, History, Known};
use crate::semantics::{Record, Violation};

pub(super) struct Edits<'a> {
    faces: &'a Faces,
    events: Vec<Event<Command>>,
    ops: Vec<Option<Packet>>,
    /// The author's view before each edit, and what the ready-made specification makes of both.
    records: Vec<(Option<View>, OnceCell<Option<Record>>)>,
}

impl<'a> Edits<'a> {
    pub(super) fn new(faces: &'a Faces) -> Self {
        Edits { faces, events: Vec::new(), ops: Vec::new(), records: Vec::new() }
    }

    pub(super) fn len(&self) -> usize {
        self.events.len()
    }

    pub(super) fn count_of(&self, replica: u8) -> usize {
        self.events.iter().filter(|event| event.replica == replica).count()
    }

    pub(super) fn push(&mut self, event: Event<Command>, op: Option<Packet>, old_view: Option<View>) {
        self.events.push(event);
        self.ops.push(op);
        self.records.push((old_view, OnceCell::new()));
    }

    fn record(&self, id: usize) -> Option<&Record> {
        let Event { command, saw, .. } = &self.events[id];
        let (old_view, record) = &self.records[id];
        record.get_or_init(|| self.faces.record(id, command, old_view.as_ref()?, *saw)).as_ref()
    }

    /// The operations of some edits, in causal order.
    pub(super) fn ops(&self, edits: Known) -> Vec<Packet> {
        edits.iter().filter_map(|id| self.ops[id].clone()).collect()
    }

    pub(super) fn dependencies(&self, id: usize) -> Known {
        self.events[id].saw
    }

    /// The edits that a replica may be holding back, because it lacks a direct or indirect dependency of theirs.
    pub(super) fn buffered(&self, known: Known) -> Known {
        if !self.faces.buffers || !self.faces.has_early_ops() {
            return Known::default();
        }
        let mut applied = Known::default();
        for id in known.iter() {
            if applied.includes(&self.dependencies(id)) {
                applied.insert(id);
            }
        }
        known.without(applied)
    }

    pub(super) fn has_buffered(&self, known: Known) -> bool {
        self.buffered(known) != Known::default()
    }

    /// Whether these edits, and those that their authors had seen, are causally complete. If operations arrive in any
    /// order, an edit can replace something that its author has not seen yet, which specifications do not cover.
    pub(super) fn is_causal(&self, known: Known) -> bool {
        let is_complete = |id: usize| self.events[id].causal && known.includes(&self.dependencies(id));
        !self.faces.has_early_ops() || known.iter().all(is_complete)
    }

    /// Compares the view of a replica with what the specifications make of its edits.
    pub(super) fn check_specification(
        &self,
        laws: &mut Laws<'_>,
        at: u8,
        known: Known,
        view: &View,
    ) -> Checked {
        if !self.faces.has_specification() || !self.is_causal(known) {
            return Ok(());
        }
        if self.faces.semantics.is_some() {
            laws.count(Law::Spec);
        }
        let records = known.iter().map(|id| self.record(id));
        if let Some((semantics, Violation(reason))) = self.faces.violation(records, view) {
            let shown = (format!("{} shows", letter(at)), format!("{view:?}"));
            return Err(Broken::new(Law::Spec, &[at], &[shown, (format!("as {semantics}"), reason)]));
        }
        let Some(spec) = self.faces.spec else { return Ok(()) };
        let expected = spec(&History { all: &self.events, known });
        laws.alike(Law::Spec, &[at], [("the specification says", &expected), ("the replica shows", view)])
    }
}
