//! Finds the character with which an undo has restored a deleted one, so that cursors can follow it.
//!
//! An undo inserts a copy of the deleted text directly behind its first tombstone. Nothing else marks that
//! insertion as an undo, so it is recognized by its place, by its content, and by the fact that its author had
//! deleted the original. This works on every replica that has not garbage-collected the undo itself.

use crate::clock::id::{Dot, Span};
use crate::text::Text;
use crate::text::core::Core;
use crate::text::oplog::op::Op;
use crate::text::sequence::chunk::Id;
use crate::text::sequence::pending_edit::PendingEdit;

/// How many runs behind a tombstone are examined. Text that others inserted there may precede the copy.
const MAX_RUNS: usize = 16;

impl Text {
    /// The latest copy of a character that was deleted and restored any number of times; otherwise the
    /// character itself.
    pub(crate) fn latest_copy(&self, mut dot: Dot) -> Dot {
        // A copy is inserted after its original was deleted, so this terminates.
        while let Some(copy) = self.restored(dot) {
            dot = copy;
        }
        dot
    }

    /// The copy that an undo made of a deleted character. Costs the deleted runs that precede it in the same
    /// insertion and, if there is a copy, the operations of its author since the deletion.
    pub(crate) fn restored(&self, deleted: Dot) -> Option<Dot> {
        let core = self.core();
        let id = core.replicas.id(deleted)?;
        let tombstones = |id: Id| {
            let place = core.sequence.find(id)?;
            Some((place, core.sequence.stretch(place).filter(|run| run.deleted)?))
        };
        tombstones(id)?;
        if let PendingEdit::Insert { first, left: Some(left), .. } = self.pending()
            && let Some(copy) = core.copy_of(deleted, core.dot(*left), core.dot(*first))
        {
            return Some(copy);
        }
        // The copy splits the tombstones, so the first one is the last of its run.
        let mut head = id;
        loop {
            let (place, run) = tombstones(head)?;
            let mut place = core.sequence.after(place);
            for _ in 0..MAX_RUNS {
                place = core.sequence.settle(place);
                let Some(next) = core.sequence.id(place).filter(|next| *next != head.plus(1)) else { break };
                if core.log.origins(next).0 == Some(head)
                    && let Some(copy) = core.copy_of(deleted, core.dot(head), core.dot(next))
                {
                    return Some(copy);
                }
                place = core.sequence.behind_run(place, None);
            }
            head = (run.first.seq > 1).then(|| run.first.before())?;
        }
    }
}

impl Core {
    /// The copy of `deleted`, if the insertion that starts with `first` restores the characters from `head` on.
    fn copy_of(&self, deleted: Dot, head: Dot, first: Dot) -> Option<Dot> {
        let offset = deleted.seq.checked_sub(head.seq).filter(|_| deleted.replica == head.replica)?;
        let span = |from: Dot| Span { replica: from.replica, after: from.seq - 1, to: from.seq + offset };
        let (_, Op::Insert { text: copy, len, .. }) = self.ops(span(first)).next()? else { return None };
        if len != offset + 1 {
            return None;
        }
        // The beginning of the original is missing if its insertion has been garbage-collected.
        let mut original = String::new();
        for (_, op) in self.ops(span(head)) {
            let Op::Insert { text, .. } = op else { return None };
            original.push_str(text);
        }
        let was_deleted = || self.was_deleted_before(deleted, first) || self.is_deletion_forgotten(deleted);
        (copy.ends_with(&original) && was_deleted()).then(|| Dot::new(first.replica, first.seq + offset))
    }

    /// Whether the author of `event` had deleted a character before. Searches the latest operations first.
    fn was_deleted_before(&self, character: Dot, event: Dot) -> bool {
        let (mut to, mut window) = (event.seq - 1, 64_u64);
        while to > 0 {
            let after = to.saturating_sub(window);
            if self.deletes(Span { replica: event.replica, after, to }, character) {
                return true;
            }
            (to, window) = (after, window.saturating_mul(2));
        }
        false
    }

    /// Whether the deletion of a tombstone has been garbage-collected. It then precedes all remaining operations.
    fn is_deletion_forgotten(&self, tombstone: Dot) -> bool {
        let mut all = self.replicas.iter().map(|(_, replica)| Span { replica, after: 0, to: Dot::MAX_SEQ });
        self.replicas.id(tombstone).is_some_and(|id| self.forgotten.has(id))
            && !all.any(|events| self.deletes(events, tombstone))
    }

    /// Whether one of these events deletes a character.
    fn deletes(&self, events: Span, character: Dot) -> bool {
        let mut targets = self.ops(events).filter_map(|(_, op)| op.targets());
        targets.any(|span| {
            span.replica == character.replica && span.after < character.seq && character.seq <= span.to
        })
    }
}
