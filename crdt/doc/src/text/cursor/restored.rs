//! Finds the characters that have restored or replaced a deleted one, so that cursors can follow them.
//!
//! An undo inserts a copy of the deleted text directly behind its first tombstone. Nothing else marks that
//! insertion as an undo, so it is recognized by its place, by its content, and by the fact that its author had
//! deleted the original. This works on every replica that has not garbage-collected the undo itself.
//!
//! Text that is typed again behind its tombstone, as happens where a mark ends, has the same events as an undo
//! and counts as a copy too. A character can therefore have several copies behind different tombstones, and
//! undoing and redoing may show any of them.
//!
//! The replacement of a single character is also inserted directly behind its tombstone. It is recognized by
//! the fact that its author's previous event deleted that character.

use crdt_core::{Dot, Span};
use smallvec::SmallVec;

use crate::text::Text;
use crate::text::core::Core;
use crate::text::gc::erase::ERASED;
use crate::text::oplog::op::Op;
use crate::text::sequence::chunk::Id;
use crate::text::sequence::pending_edit::PendingEdit;

/// How many runs behind a tombstone are examined. Text that others inserted there may precede the copy.
const MAX_RUNS: usize = 16;

/// A copy of a deleted character.
#[derive(Clone, Copy)]
struct Restored {
    copy: Dot,
    /// The first character of the insertion that contains the copy.
    first: Dot,
}

impl Text {
    /// The latest copy of a character that was deleted and restored any number of times; otherwise the
    /// character itself. If it was restored more than once from the same tombstone, a visible copy is preferred.
    pub(crate) fn latest_copy(&self, dot: Dot) -> Dot {
        let copies = self.with_copies(dot);
        let visible = copies.iter().find(|copy| self.position_of(**copy).is_some());
        visible.or(copies.last()).copied().unwrap_or(dot)
    }

    /// Whether a character may have been deleted by several replicas concurrently.
    pub(crate) fn is_deleted_twice(&self, dot: Dot) -> bool {
        // The past has not deleted a character that was visible when the text was loaded.
        let core = self.for_next_of(dot).core();
        core.replicas.id(dot).is_some_and(|id| core.redeleted.until(id).is_some())
    }

    /// A character and all copies that undos have made of it, each followed by its own copies.
    pub(crate) fn with_copies(&self, dot: Dot) -> SmallVec<Dot, 2> {
        let (mut all, mut pending) = (SmallVec::new(), SmallVec::<Dot, 2>::inline([dot]));
        // A copy is inserted after its original was deleted, so this terminates.
        while let Some(dot) = pending.pop() {
            all.push(dot);
            pending.extend(self.restored(dot).iter().rev().map(|restored| restored.copy));
        }
        all
    }

    /// The position of a visible copy of a character, or else of the tombstone that stands for it, and whether it
    /// is visible. `place_of` tells the same about a single character.
    pub(super) fn place_of_latest(
        &self,
        dot: Dot,
        place_of: &dyn Fn(Dot) -> Option<(usize, bool)>,
    ) -> Option<(usize, bool)> {
        let (mut deleted, mut pending) = (Vec::new(), SmallVec::<Dot, 2>::inline([dot]));
        while let Some(dot) = pending.pop() {
            let (pos, visible) = place_of(dot)?;
            if visible {
                return Some((pos, true));
            }
            let copies = self.restored(dot);
            pending.extend(copies.iter().rev().map(|restored| restored.copy));
            deleted.push((dot, pos, copies));
        }
        // In reverse order, each character finds the positions of its copies on top of the stack.
        let (core, mut positions) = (self.core(), Vec::new());
        for (dot, own, copies) in deleted.into_iter().rev() {
            let at = positions.split_off(positions.len() - copies.len());
            // A copy is in use if there is text between it and the end of what was inserted with it.
            let in_use = copies.iter().zip(at.iter().rev()).find(|(restored, pos)| {
                let end = core.right_of_insertion(restored.first).and_then(place_of);
                end.is_none_or(|(end, _)| **pos < end)
            });
            // Otherwise all text around the copies precedes the character, so the last position is the right one.
            positions.push(in_use.map(|(_, pos)| *pos).unwrap_or_else(|| {
                let is_superseded = copies.iter().any(|restored| self.is_superseded(dot, *restored));
                at.iter().copied().chain(is_superseded.then_some(own)).max().unwrap_or(own)
            }));
        }
        Some((positions.pop()?, false))
    }

    /// Whether the author of a copy of `deleted` has since put something among the tombstones between the two, as
    /// an undo does that restores them once more.
    fn is_superseded(&self, deleted: Dot, Restored { copy, first }: Restored) -> bool {
        let (core, offset) = (self.core(), copy.seq - first.seq);
        let ids = core.replicas.id(deleted).zip(core.replicas.id(copy));
        let Some((last, copy)) = ids.filter(|_| offset > 1) else { return false };
        let from = Id { seq: last.seq - offset + 1, ..last };
        let is_later = |id: Id| id.replica == copy.replica && id.seq > copy.seq;
        let is_between = |id: Id| id.replica == last.replica && (from.seq..last.seq).contains(&id.seq);
        match self.pending() {
            PendingEdit::Insert { first, left: Some(left), .. } if is_later(*first) && is_between(*left) => {
                true
            }
            _ => core.any_run_between(from, last, is_later) == Some(true),
        }
    }

    /// The first and last character of each text that has replaced just this character or a copy of it.
    pub(super) fn replacements(&self, character: Dot) -> Vec<(Dot, Dot)> {
        let (core, mut found) = (self.core(), Vec::new());
        for old in self.with_copies(character) {
            let Some(id) = core.replicas.id(old) else { continue };
            for first in self.inserted_behind(id).into_iter().filter(|first| first.seq > 1) {
                let previous = Span { replica: first.replica, after: first.seq - 2, to: first.seq - 1 };
                if core.deletes(previous, old) && core.copy_of(old, old, first).is_none() {
                    found.extend(core.end_of_insertion(first).map(|last| (first, last)));
                }
            }
        }
        found
    }

    /// The copies that undos made directly of a deleted character, those behind the nearest tombstone first.
    /// Costs the deleted runs that precede it in the same insertion and, for each copy, the operations of its
    /// author since the deletion.
    fn restored(&self, deleted: Dot) -> Vec<Restored> {
        let (core, mut copies) = (self.core(), Vec::new());
        let mut next = core.replicas.id(deleted);
        // The search goes on after a find, because a nearer copy must not hide one that a cursor has followed.
        while let Some(head) = next
            && let Some(run) = core.sequence.find(head).and_then(|place| core.sequence.stretch(place))
            && run.deleted
        {
            let behind = self.inserted_behind(head).into_iter();
            copies.extend(behind.filter_map(|first| core.copy_of(deleted, core.dot(head), first)));
            // A copy splits the tombstones, so the first one is the last of its run, unless the copy is pending.
            if let PendingEdit::Insert { first, left: Some(left), .. } = self.pending()
                && left.replica == head.replica
                && (run.first.seq..head.seq).contains(&left.seq)
            {
                copies.extend(core.copy_of(deleted, core.dot(*left), core.dot(*first)));
            }
            next = core.typed_on_from(run.first);
        }
        copies
    }

    /// The first characters of the insertions that were made directly behind a character, except for the one
    /// that was typed on from it.
    fn inserted_behind(&self, left: Id) -> Vec<Dot> {
        let (core, mut found) = (self.core(), Vec::new());
        // The right neighbour of such an insertion is the previous one, however much has come between them.
        let mut add_from = |mut next: Option<Id>| {
            while let Some(id) = next.filter(|id| *id != left.plus(1) && found.len() < MAX_RUNS)
                && let (Some(origin), right) = core.log.origins(id)
                && origin == left
                && !found.contains(&core.dot(id))
            {
                found.push(core.dot(id));
                next = right;
            }
        };
        if let PendingEdit::Insert { first, .. } = self.pending() {
            add_from(Some(*first));
        }
        let mut place = core.sequence.behind(Some(left));
        for _ in 0..MAX_RUNS {
            place = core.sequence.settle(place);
            let Some(next) = core.sequence.id(place).filter(|next| *next != left.plus(1)) else { break };
            add_from(Some(next));
            place = core.sequence.behind_run(place, None);
        }
        found
    }
}

impl Core {
    /// The copy of `deleted`, if the insertion that starts with `first` restores the characters from `head` on.
    fn copy_of(&self, deleted: Dot, head: Dot, first: Dot) -> Option<Restored> {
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
        // The replacement of a longer range deletes it afterwards. Checking for that saves a long search.
        let is_replacement = || {
            let end = self.end_of_insertion(first).unwrap_or(first);
            self.deletes(Span { replica: end.replica, after: end.seq, to: end.seq + 1 }, head)
        };
        let was_deleted = |dot| self.was_deleted_before(dot, first) || self.is_deletion_forgotten(dot);
        let is_same = |(a, b): (char, char)| a == b || a == ERASED || b == ERASED;
        let is_copy = copy.chars().rev().zip(original.chars().rev()).all(is_same)
            && !is_replacement()
            && was_deleted(head)
            && (offset == 0 || (was_deleted(deleted) && self.was_one_piece(head, deleted, first)?));
        is_copy.then(|| Restored { copy: Dot::new(first.replica, first.seq + offset), first })
    }

    /// Whether the author of the insertion `first`, which follows `head`, had put nothing among the characters
    /// from `head` to `last`. Otherwise an undo would have restored them in several parts.
    fn was_one_piece(&self, head: Dot, last: Dot, first: Dot) -> Option<bool> {
        let [head, last, first] =
            [self.replicas.id(head)?, self.replicas.id(last)?, self.replicas.id(first)?];
        let separates = |id: Id| {
            let is_original = id.replica == head.replica && (head.seq..=last.seq).contains(&id.seq);
            !is_original && id.replica == first.replica && id.seq < first.seq
        };
        if self.log.origins(first).1.is_some_and(separates) {
            return Some(false);
        }
        Some(!self.any_run_between(head.plus(1), last, separates)?)
    }

    /// Whether one of the runs from `from` up to `last`, which is left out, starts with a matching character.
    fn any_run_between(&self, from: Id, last: Id, matches: impl Fn(Id) -> bool) -> Option<bool> {
        let mut place = self.sequence.find(from)?;
        while let Some(id) = self.sequence.id(place).filter(|id| *id != last) {
            if matches(id) {
                return Some(true);
            }
            place = self.sequence.settle(self.sequence.behind_run(place, Some(last)));
        }
        Some(false)
    }

    /// The character before which an insertion was made.
    fn right_of_insertion(&self, first: Dot) -> Option<Dot> {
        self.log.origins(self.replicas.id(first)?).1.map(|right| self.dot(right))
    }

    /// The character of the preceding event, if this one was inserted directly behind it. Where the history no
    /// longer tells, it is enough that the two are in that order.
    fn typed_on_from(&self, id: Id) -> Option<Id> {
        let previous = (id.seq > 1).then(|| id.before())?;
        let left = self.log.origins(id).0.filter(|left| self.sequence.find(*left).is_some());
        let follows = match left {
            Some(left) => left == previous,
            None => self.sequence.order(previous, id)?.is_lt(),
        };
        follows.then_some(previous)
    }

    /// The last character of the insertion that contains this one.
    fn end_of_insertion(&self, character: Dot) -> Option<Dot> {
        let seq = self.log.inserted_until(self.replicas.id(character)?)?;
        Some(Dot::new(character.replica, seq))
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
