//! [`Present`]: a long text from a compact file, which is read and edited while its past stays closed.
//!
//! Suppose that "a draft of it" has become "a it". The present has the four visible characters, and of the nine
//! tombstones only the "d", as a *stub*. Typing after "a " names the space and the "d" as its neighbours, exactly as it
//! would in the whole text. A peer's insertion between two characters that are adjacent here has only one possible place,
//! too. Only what follows a stub is unknown, so an insertion after the "d" or the "r" opens the past.
//!
//! Concurrent insertions between two such characters are ordered here as well. Only the past knows whether they are children
//! of the left one or of the right one, but siblings with the same neighbours are sorted by their dots on either side.
//!
//! The methods of a [`Text`] use the whole text, unless they ask for less with one of the functions at the end of this file.

use std::sync::OnceLock;

use crdt_core::context::DotRanges;
use crdt_core::{Dot, Span};

use super::encoding::layout;
use super::encoding::past::Past;
use super::encoding::segment::Segment;
use super::oplog::op::Op;
use super::representation::Representation;
use super::sequence::chunk::Id;
use super::{Text, TextPatch};
use crate::compress::file_block::FileBlock;

/// How many newer runs an insertion may pass before the whole text takes over, which can search among them.
const MAX_PASSED_RUNS: usize = 256;

#[derive(Clone, Debug)]
pub(super) struct Present {
    /// The characters of the layout, with the operations since loading.
    text: Text,
    stubs: Vec<Id>,
    /// The order in which those operations were applied.
    turns: Vec<Span>,
    /// The character that each of their deleting events has deleted.
    deleted: String,
    past: Past,
    /// Once a reader has needed this, the next edit goes on with it.
    whole: OnceLock<Text>,
}

impl Present {
    /// Returns `None` if the text has no layout.
    pub(super) fn new(past: &Past, visible: &str) -> Option<Box<Present>> {
        let core = past.present(visible)?;
        Some(Box::new(Present {
            stubs: core.sequence.stretches().filter(|run| run.deleted).map(|run| run.first).collect(),
            text: Text::of_core(core),
            turns: Vec::new(),
            deleted: String::new(),
            past: past.clone(),
            whole: OnceLock::new(),
        }))
    }

    pub(super) fn text(&self) -> &Text {
        &self.text
    }

    pub(super) fn whole(&self) -> &Text {
        self.whole.get_or_init(|| self.open())
    }

    pub(super) fn take_whole(&mut self) -> Text {
        self.whole.take().unwrap_or_else(|| self.open())
    }

    /// Decodes the whole text. If the past is damaged, the text goes on without it, so that it keeps its value.
    pub(super) fn open(&self) -> Text {
        let whole = self.past.open(&self.text.to_string(), self.unsaved(), Some(&self.text));
        whole.unwrap_or_else(|| Text::of_core(self.text.settled().into_owned()))
    }

    fn unsaved(&self) -> Segment {
        Segment::new(self.turns.iter().flat_map(|turn| self.text.ops(*turn)), &self.deleted)
    }

    /// See [`Past::appended`].
    pub(super) fn appended(&self, anchors: &DotRanges) -> Option<Vec<FileBlock>> {
        let text = self.whole.get().unwrap_or(&self.text);
        self.past.appended(&self.unsaved(), layout::encode(&text.settled(), anchors))
    }

    /// Whether the past would have none of these characters to add.
    fn answers_for(&self, span: Span) -> bool {
        self.text.core().has_all(span, &DotRanges::new()) || !self.past.may_have(&[span])
    }

    /// Whether a character is here, and is followed by the same one as in the whole text.
    pub(super) fn knows_next(&self, dot: Dot) -> bool {
        let is_stub = || self.text.core().replicas.id(dot).is_some_and(|id| self.stubs.contains(&id));
        self.text.place_of(dot).is_some_and(|(_, is_visible)| is_visible || !is_stub())
    }

    /// The text, for an insertion that has `len` events from `first` on.
    pub(super) fn write(&mut self, first: Dot, len: usize) -> &mut Text {
        let to = first.seq - 1 + len as u64;
        match self.turns.last_mut() {
            Some(turn) if turn.replica == first.replica => turn.to = to,
            _ => self.turns.push(Span { replica: first.replica, after: first.seq - 1, to }),
        }
        &mut self.text
    }

    pub(super) fn delete(&mut self, first: Dot, pos: usize, len: usize) {
        self.deleted.extend(self.text.chunks_in(pos..pos + len));
        self.write(first, len).delete(first.replica, first.seq, pos, len);
    }

    /// Applies a peer's operation. Returns `None` and changes nothing if that needs the past.
    pub(super) fn apply(&mut self, at: Dot, op: Op<'_>, patches: Option<&mut Vec<TextPatch>>) -> Option<()> {
        let (core, pending) = self.text.edit();
        pending.settle(core);
        match op {
            Op::Insert { left, right, .. } if self.were_adjacent(left, right) => {}
            Op::Insert { .. } => return None,
            Op::Delete { back: false, .. } => self.deleted += &self.visible_text_of(op.targets()?)?,
            Op::Delete { back: true, .. } => {
                let text = self.visible_text_of(op.targets()?)?;
                self.deleted.extend(text.chars().rev());
            }
        }
        self.write(at, op.len() as usize).apply(at, op, patches)
    }

    /// Whether nothing lies between two characters except what is newer than the file.
    fn were_adjacent(&self, left: Option<Dot>, right: Option<Dot>) -> bool {
        if left.is_some_and(|left| !self.knows_next(left)) {
            return false;
        }
        let core = self.text.core();
        let [left_id, right_id] = [left, right].map(|dot| core.replicas.id(dot?));
        let mut here = core.sequence.behind(left_id);
        for passed in 0..MAX_PASSED_RUNS {
            here = core.sequence.settle(here);
            let next = core.sequence.id(here);
            if next.map(|next| core.dot(next)) == right {
                // Forged neighbours are repaired with what the past knows of the left one.
                return passed == 0 || core.can_be_adjacent(left_id, right_id);
            }
            if next.is_none_or(|next| core.forgotten.has(next)) {
                return false;
            }
            here = core.sequence.behind_run(here, right_id);
        }
        false
    }

    /// Returns `None` unless all of these characters are visible.
    fn visible_text_of(&self, mut characters: Span) -> Option<String> {
        let mut text = String::new();
        while characters.after < characters.to {
            let first = Dot::new(characters.replica, characters.after + 1);
            let pos = self.text.position_of(first)?;
            let len = characters.len().min(self.text.run_len(first) as u64);
            text.extend(self.text.chunks_in(pos..pos + len as usize));
            characters.after += len;
        }
        Some(text)
    }
}

static UNWRITTEN: Text = Text(Representation::Empty);

/// How a method asks for no more of a text than it needs.
impl Text {
    #[inline]
    pub(super) fn present(&self) -> Option<&Present> {
        match &self.0 {
            Representation::Present(present) => Some(present),
            Representation::Stored(stored) => stored.present(),
            _ => None,
        }
    }

    /// The present for an edit, unless the past has been opened.
    #[inline]
    pub(super) fn present_mut(&mut self) -> Option<&mut Present> {
        if let Representation::Stored(stored) = &mut self.0 {
            self.0 = Representation::Present(stored.take_present()?);
        }
        match &mut self.0 {
            Representation::Present(present) if present.whole.get().is_none() => Some(present),
            _ => None,
        }
    }

    /// Whether its operations are in a compact file.
    pub(crate) fn has_past_apart(&self) -> bool {
        matches!(self.0, Representation::Present(_))
            || self.stored().is_some_and(|stored| stored.past().is_some())
    }

    /// A text with the same visible characters, the same ids for them, and gaps at the same places.
    #[inline]
    pub(super) fn for_visible(&self) -> &Text {
        self.present().map_or(self, Present::text)
    }

    /// Like [`for_visible`](Self::for_visible), with these characters too, even if they are deleted.
    #[inline]
    pub(super) fn for_characters(&self, spans: impl IntoIterator<Item = Span>) -> &Text {
        let present =
            self.present().filter(|present| spans.into_iter().all(|span| present.answers_for(span)));
        present.map_or(self, Present::text)
    }

    /// A text in which the same character follows this one.
    #[inline]
    pub(super) fn for_next_of(&self, dot: Dot) -> &Text {
        self.present().filter(|present| present.knows_next(dot)).map_or(self, Present::text)
    }

    /// A text with the same operations among these events.
    #[inline]
    pub(super) fn for_events(&self, spans: &[Span]) -> &Text {
        match &self.0 {
            Representation::Present(present) if !present.past.may_have(spans) => &present.text,
            Representation::Stored(stored) if stored.past().is_some_and(|past| !past.may_have(spans)) => {
                &UNWRITTEN
            }
            _ => self,
        }
    }
}
