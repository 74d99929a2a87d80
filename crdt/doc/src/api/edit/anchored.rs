//! Edits of a text at exact places among its deleted characters, and with control over what an undo reverts.

use crdt_core::{Dot, Hlc};
use smol_str::SmolStr;

use super::{Priority, TextMut};
use crate::changes::undo::inverse::Inverse;
use crate::state::marks::{Index, Mark};
use crate::text::Cursor;
use crate::value::Scalar;

impl TextMut<'_> {
    /// The id that the next event gets.
    pub(crate) fn next_event(&self) -> Dot {
        self.edit.state.next_event(1)
    }

    /// The time of the transaction, in milliseconds.
    pub(crate) fn time(&self) -> u64 {
        self.edit.stamp.millis()
    }

    /// Inserts directly behind a character, which may be deleted, or else at the start. The marks that happen to cover
    /// that place apply. Returns the id of the first new character.
    pub(crate) fn insert_exactly(&mut self, left: Option<Dot>, s: &str) -> Dot {
        let first = self.next_event();
        match left.map(|left| (left, self.position_of(left))) {
            None => self.insert_plain(0, s),
            Some((_, Some(pos))) => self.insert_plain(pos + 1, s),
            Some((deleted, None)) => drop(self.insert_behind(deleted, s)),
        }
        first
    }

    /// Marks characters that this transaction has inserted, without a search for the marks around them. An undo deletes
    /// the characters, and leaves the mark.
    pub(crate) fn mark_new(&mut self, key: &str, value: Scalar, (start, end): (Cursor, Cursor)) {
        let last = self.marks().map_or(Hlc::ZERO, Index::last);
        let stamp = self.edit.stamp.with_room().following(last);
        let event = self.next_event();
        self.add_mark(Mark { key: key.into(), value, start, end, stamp }, Vec::new());
        self.pass_over(event);
    }

    /// Writes a mark whose undo leaves the value `old`, even where the key has had none.
    pub(crate) fn change_mark(
        &mut self,
        key: &str,
        [old, new]: [&str; 2],
        anchors: (Cursor, Cursor),
        priority: Priority,
    ) {
        let event = self.next_event();
        self.put_mark(key.into(), new.into(), anchors, priority);
        if let Some(inverses) = self.edit.recorder.as_mut().and_then(|recorder| recorder.inverses()) {
            inverses.revert_mark_to(event, old);
        }
    }

    /// Notes that the events from this one on need no undo.
    fn pass_over(&mut self, from: Dot) {
        let next = self.next_event();
        if let Some(inverses) = self.edit.recorder.as_mut().and_then(|recorder| recorder.inverses()) {
            inverses.pass_over(from, next);
        }
    }

    /// Makes edits that an undo leaves alone.
    pub(crate) fn without_undo<R>(&mut self, edits: impl FnOnce(&mut Self) -> R) -> R {
        let inverses = self.edit.recorder.as_mut().and_then(|recorder| recorder.take_inverses());
        let result = edits(self);
        if let Some((recorder, inverses)) = self.edit.recorder.as_mut().zip(inverses) {
            recorder.resume_inverses(inverses);
        }
        result
    }

    /// Makes edits that together change nothing visible, and so need no patches.
    pub(crate) fn unobserved<R>(&mut self, edits: impl FnOnce(&mut Self) -> R) -> R {
        let first = self.next_event();
        let recorder = self.edit.recorder.take();
        let result = edits(self);
        self.edit.recorder = recorder;
        self.pass_over(first);
        result
    }

    /// Has an undo write marks before it reverts the edits so far.
    pub(crate) fn mark_on_undo(&mut self, marks: Vec<(SmolStr, Scalar, Cursor, Cursor)>) {
        let path = self.path();
        if let Some(recorder) = self.edit.recorder.as_mut().filter(|_| !marks.is_empty()) {
            recorder.inverse(Inverse::Marks { path, marks });
        }
    }
}
