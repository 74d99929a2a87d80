//! [`Space`] numbers the states that a replica can reach, and remembers what each of them shows.

use std::rc::Rc;

use crdt_core::testkit::Pick;
use rustc_hash::FxHashMap;

use crate::erased::{Command, Packet, State, View};
use crate::faces::Faces;
use crate::law::Law;
use crate::model::{Event, History, Known};
use crate::semantics::Record;
use crate::world::{START_TIME, unique_number};

/// The number of a state of one replica.
pub(super) type Local = u32;
/// The number of an edit: a command that was applied to one state.
pub(super) type EditId = u32;

/// What can happen to a replica.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Change {
    /// An edit with this first choice.
    Edit(u8),
    Merge(Local),
    /// A merge of a state that was encoded and decoded.
    Decode(Local),
    Delta {
        of: Local,
        since: Local,
    },
    Op(EditId),
}

/// The result of a change. Its view and bytes can be compared with those of states that have the same edits.
#[derive(Clone, Copy, Debug)]
pub(super) struct Outcome {
    /// `None` if the state was not kept.
    pub(super) local: Option<Local>,
    pub(super) known: Known,
    /// The number of the view.
    pub(super) view: u32,
    /// The number of the view together with the canonical encoding.
    pub(super) class: u32,
    /// A law that this state breaks by itself.
    pub(super) broken: Option<Law>,
}

/// The facts about a kept state that the search needs.
pub(super) struct Info {
    pub(super) at: u8,
    /// The number of edits that this replica has made.
    pub(super) own_edits: u8,
    pub(super) last_edit: Option<EditId>,
    pub(super) outcome: Outcome,
    /// Sorted.
    edits: Rc<[EditId]>,
}

/// The facts about an edit that the search needs.
#[derive(Clone, Copy)]
pub(super) struct EditInfo {
    pub(super) author: u8,
    /// Its index in a [`Known`], which is the same in every order of the edits.
    pub(super) slot: usize,
    pub(super) saw: Known,
}

/// The interfaces of the type under test.
#[derive(Clone, Copy)]
pub(super) struct Forms {
    pub(super) has_deltas: bool,
    pub(super) has_codec: bool,
    pub(super) has_ops: bool,
    pub(super) causal: bool,
    pub(super) once: bool,
}

struct Edit {
    info: EditInfo,
    command: Command,
    op: Option<Packet>,
    record: Option<Record>,
    /// Whether its author's history was causally complete.
    is_causal: bool,
}

/// One of the views that states with the same edits have had.
struct SeenView {
    view: View,
    number: u32,
    breaks_spec: bool,
    /// Its encodings, each with its class.
    encodings: Vec<(Option<Vec<u8>>, u32)>,
}

/// The replica, the edits and the fingerprint of a state.
type Identity = (u8, Rc<[EditId]>, String);

pub(super) struct Space<'a> {
    faces: &'a Faces,
    replicas: u8,
    states: Vec<(Info, State)>,
    edits: Vec<Edit>,
    by_identity: FxHashMap<Identity, Local>,
    views: FxHashMap<Rc<[EditId]>, Vec<SeenView>>,
    next_number: u32,
    effective_edits: u64,
}

impl<'a> Space<'a> {
    pub(super) fn new(faces: &'a Faces, replicas: u8) -> Self {
        Space {
            faces,
            replicas,
            states: Vec::new(),
            edits: Vec::new(),
            by_identity: FxHashMap::default(),
            views: FxHashMap::default(),
            next_number: 0,
            effective_edits: 0,
        }
    }

    fn state(&self, local: Local) -> &State {
        &self.states[local as usize].1
    }

    /// Records an edit. Returns the new state, and whether the edit's operation has had another effect than the edit.
    fn edit(&mut self, local: Local, choice: u8) -> (State, bool) {
        let (Info { at, own_edits, outcome, edits, .. }, before) = &self.states[local as usize];
        let unique = unique_number(*at, usize::from(*own_edits), self.replicas);
        let command = before.command(&mut Pick::unlimited(&[choice, 0, 0, 0, 0]).for_edit(unique));
        let mut after = before.clone();
        after.edit(START_TIME, &command);
        let (old_view, view) = (before.view(), after.view());
        let op = self.faces.op.as_ref().map(|face| {
            after = before.clone();
            (face.prepare)(&mut after, START_TIME, &command)
        });
        let op_differs = op.is_some() && after.view() != view;
        let info = EditInfo { author: *at, slot: unique as usize - 1, saw: outcome.known };
        let record = self.faces.record(info.slot, &command, &old_view, info.saw);
        let is_causal = self.is_causal(edits, &info.saw);
        self.effective_edits += u64::from(view != old_view);
        self.edits.push(Edit { info, command, op, record, is_causal });
        (after, op_differs)
    }

    /// Returns the state after a message, and the edits that the message has brought.
    fn receive(&self, to: Local, change: Change) -> Result<(State, Rc<[EditId]>), Law> {
        let state = self.state(to);
        let edits_of = |local| Rc::clone(&self.states[local as usize].0.edits);
        match (change, &self.faces.codec, self.faces.delta) {
            (Change::Decode(of), Some(codec), _) => {
                let (Info { at, .. }, sent) = &self.states[of as usize];
                let decoded = (codec.read)(*at, &(codec.write)(sent)).map_err(|_| Law::RoundTrip)?;
                Ok((state.with(&|state| state.merge(&decoded)), edits_of(of)))
            }
            (Change::Delta { of, since }, _, Some(delta)) => {
                let delta = delta(self.state(of), self.state(since));
                Ok((state.with(&|state| delta.apply_to(state)), edits_of(of)))
            }
            (Change::Merge(of) | Change::Decode(of) | Change::Delta { of, .. }, ..) => {
                Ok((state.with(&|state| state.merge(self.state(of))), edits_of(of)))
            }
            (Change::Op(edit), ..) => {
                let op = self.edits[edit as usize].op.as_ref().ok_or(Law::OpIsState)?;
                Ok((state.with(&|state| op.apply_to(state)), Rc::from([edit])))
            }
            (Change::Edit(_), ..) => Ok((state.clone(), Rc::from([]))),
        }
    }

    fn is_causal(&self, edits: &[EditId], known: &Known) -> bool {
        let mut edits = edits.iter().map(|edit| &self.edits[*edit as usize]);
        edits.all(|edit| edit.is_causal && known.includes(&edit.info.saw))
    }

    fn breaks_spec(&self, edits: &[EditId], known: &Known, view: &View) -> bool {
        if !self.faces.has_specification() || !self.is_causal(edits, known) {
            return false;
        }
        let mut edits = Vec::from_iter(edits.iter().map(|edit| &self.edits[*edit as usize]));
        edits.sort_by_key(|edit| edit.info.saw.iter().count());
        if self.faces.violation(edits.iter().map(|edit| edit.record.as_ref()), view).is_some() {
            return true;
        }
        let Some(spec) = self.faces.spec else { return false };
        // A history numbers its events in causal order.
        let renumbered = |known: &Known| {
            Known::from_iter((0..edits.len()).filter(|index| known.contains(edits[*index].info.slot)))
        };
        let event = |(id, edit): (usize, &&Edit)| Event {
            replica: edit.info.author,
            me: edit.info.author,
            now: START_TIME,
            command: edit.command.clone(),
            id,
            saw: renumbered(&edit.info.saw),
            causal: true,
        };
        let all = Vec::from_iter(edits.iter().enumerate().map(event));
        spec(&History { all: &all, known: renumbered(known) }) != *view
    }

    /// Numbers the view and the encoding of a state, and checks the laws that concern it alone.
    fn examine(&mut self, state: &State, edits: &Rc<[EditId]>) -> Outcome {
        let known = Known::from_iter(edits.iter().map(|edit| self.edits[*edit as usize].info.slot));
        let (view, bytes) = (state.view(), self.faces.canonical(state));
        self.faces.flush();
        let mut views = self.views.remove(edits).unwrap_or_default();
        self.next_number += 1;
        let number = self.next_number;
        let index = views.iter().position(|seen| seen.view == view).unwrap_or_else(|| {
            let breaks_spec = self.breaks_spec(edits, &known, &view);
            views.push(SeenView { view, number, breaks_spec, encodings: Vec::new() });
            views.len() - 1
        });
        let seen = &mut views[index];
        let class =
            seen.encodings.iter().find(|(other, _)| *other == bytes).map_or(number, |(_, class)| *class);
        if class == number {
            seen.encodings.push((bytes, class));
        }
        let broken =
            state.invariant().err().map(|_| Law::Invariant).or(seen.breaks_spec.then_some(Law::Spec));
        let outcome = Outcome { local: None, known, view: seen.number, class, broken };
        self.views.insert(Rc::clone(edits), views);
        outcome
    }

    fn add(&mut self, at: u8, state: State, edits: Rc<[EditId]>, keep: bool) -> Outcome {
        let identity = state.fingerprint().map(|fingerprint| (at, Rc::clone(&edits), fingerprint));
        if let Some(local) = identity.as_ref().and_then(|identity| self.by_identity.get(identity)) {
            return self.info(*local).outcome;
        }
        let mut outcome = self.examine(&state, &edits);
        if keep || identity.is_some() {
            let local = self.states.len() as Local;
            outcome.local = Some(local);
            self.by_identity.extend(identity.map(|identity| (identity, local)));
            let own = edits.iter().copied().filter(|edit| self.edit_info(*edit).author == at);
            let (own_edits, last_edit) = (own.clone().count() as u8, own.max());
            self.states.push((Info { at, own_edits, last_edit, outcome, edits }, state));
        }
        outcome
    }

    pub(super) fn forms(&self) -> Forms {
        let Faces { delta, op, codec, .. } = self.faces;
        Forms {
            has_deltas: delta.is_some(),
            has_codec: codec.is_some(),
            has_ops: op.is_some(),
            causal: self.faces.buffers || !self.faces.has_early_ops(),
            once: self.faces.takes_ops_once(),
        }
    }

    pub(super) fn create(&mut self, at: u8) -> Local {
        self.add(at, (self.faces.create)(at), Rc::from([]), true).local.unwrap_or_default()
    }

    /// Applies a change to a copy of a state. A result without a fingerprint is kept only if `keep` is set.
    pub(super) fn apply(&mut self, to: Local, change: Change, keep: bool) -> Outcome {
        let (state, new_edits, op_differs) = if let Change::Edit(choice) = change {
            let (state, op_differs) = self.edit(to, choice);
            (state, Rc::from([self.edits.len() as EditId - 1]), op_differs)
        } else {
            match self.receive(to, change) {
                Ok((state, edits)) => (state, edits, false),
                Err(law) => return Outcome { broken: Some(law), ..self.info(to).outcome },
            }
        };
        let Info { at, edits, .. } = self.info(to);
        let mut edits = [&edits[..], &new_edits].concat();
        edits.sort_unstable();
        edits.dedup();
        let outcome = self.add(*at, state, edits.into(), keep);
        Outcome { broken: op_differs.then_some(Law::OpIsState).or(outcome.broken), ..outcome }
    }

    pub(super) fn info(&self, local: Local) -> &Info {
        &self.states[local as usize].0
    }

    pub(super) fn edit_info(&self, edit: EditId) -> EditInfo {
        self.edits[edit as usize].info
    }

    /// Whether equal states get the same number.
    pub(super) fn has_fingerprints(&self) -> bool {
        !self.by_identity.is_empty()
    }

    pub(super) fn len(&self) -> usize {
        self.states.len()
    }

    /// The number of edits that changed a view.
    pub(super) fn effective_edits(&self) -> u64 {
        self.effective_edits
    }
}
