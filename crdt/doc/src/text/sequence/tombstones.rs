//! Queries that take deleted characters into account. Marks and lists need them, because they stay anchored
//! to tombstones.

use std::cmp::Ordering;

use crdt_core::context::DotRanges;
use crdt_core::{Dot, Span};

use crdt_core::internal::sort::LeanSort;
use smallvec::SmallVec;

use super::chunk::Id;
use super::pending_edit::PendingEdit;
use crate::text::Text;

impl Text {
    /// Which of two characters comes first, deleted or not; `None` if one is not in this text. `O(log n)`.
    pub(crate) fn order(&self, a: Dot, b: Dot) -> Option<Ordering> {
        let text = self.for_characters([a.into(), b.into()]);
        if let Some(compact) = text.compact() {
            return Some(compact.locate(a)?.rank.cmp(&compact.locate(b)?.rank));
        }
        // Deleted characters come before the visible character at their position.
        let by_position = text.place_of(a)?.cmp(&text.place_of(b)?);
        if by_position.is_ne() {
            return Some(by_position);
        }
        let core = text.core();
        core.sequence.order(core.replicas.id(a)?, core.replicas.id(b)?).or(Some(Ordering::Equal))
    }

    /// Characters in order, deleted or not, each with the number of visible ones before it, and whether it is
    /// visible; those that are not in this text are left out. `O(log n)` for each, plus sorting.
    pub(crate) fn in_order(&self, dots: impl Iterator<Item = Dot>) -> Vec<(Dot, usize, bool)> {
        let dots: SmallVec<Dot, 8> = dots.collect();
        let dots = dots.iter().copied();
        let text = self.for_characters(dots.clone().map(Span::from));
        if let Some(compact) = text.compact() {
            let mut all: Vec<_> = dots.filter_map(|dot| Some((dot, compact.locate(dot)?))).collect();
            all.lean_sort_unstable_by_key(|(_, found)| found.rank);
            return all.into_iter().map(|(dot, found)| (dot, found.pos, found.is_visible)).collect();
        }
        let core = text.core();
        let place = |dot: Dot| {
            let (at, found) = (text.place_of(dot)?, core.sequence.find(core.replicas.id(dot)?));
            Some((at, found, dot))
        };
        let mut all: Vec<_> = dots.filter_map(place).collect();
        all.lean_sort_by(|(a, found, _), (b, other, _)| {
            let by_place = || found.zip(*other).map(|(a, b)| core.sequence.place_order(a, b));
            a.cmp(b).then_with(|| by_place().unwrap_or(Ordering::Equal))
        });
        all.into_iter().map(|((pos, visible), _, dot)| (dot, pos, visible)).collect()
    }

    /// The characters before one, deleted or not, from the nearest to the start of the text. It leaves out a
    /// pending insertion. `None` if the character is not in this text.
    pub(crate) fn preceding(&self, dot: Dot) -> Option<impl Iterator<Item = Dot>> {
        let core = self.core();
        let mut place = core.sequence.find(core.replicas.id(dot)?)?;
        let runs = std::iter::from_fn(move || {
            let (start, first) = core.sequence.previous(place, None)?;
            let len =
                if place.spot.offset > 0 { place.spot.offset } else { core.sequence.stretch(start)?.len };
            place = start;
            Some((0..len as u64).rev().map(move |offset| core.dot(first.plus(offset))))
        });
        Some(runs.flatten())
    }

    /// The visible characters of a span, if all of it is here. Costs the runs, and the characters found.
    pub(crate) fn visible_within(&self, span: Span) -> Vec<Dot> {
        let text = self.for_characters([span]);
        let core = text.core();
        let here = core.has_all(span, &DotRanges::new());
        let Some(replica) = core.replicas.get(span.replica).filter(|_| here) else { return Vec::new() };
        let (mut visible, mut seq) = (Vec::new(), span.after + 1);
        while seq <= span.to {
            let id = Id::new(replica, seq);
            let run = core.sequence.find(id).and_then(|place| core.sequence.stretch(place));
            // The edit in progress is in no run yet.
            let end = run.map_or(seq + 1, |run| (run.first.seq + run.len as u64).min(span.to + 1));
            if run.is_none_or(|run| !run.deleted) {
                visible.extend((seq..end).map(|seq| Dot::new(span.replica, seq)));
            }
            seq = end;
        }
        visible
    }

    /// Whether a character is in a text, or in `coming`.
    pub(crate) fn has(text: Option<&Text>, dot: Dot, coming: Option<&DotRanges>) -> bool {
        coming.is_some_and(|coming| coming.contains(dot))
            || text.is_some_and(|text| text.place_of(dot).is_some())
    }

    /// Whether there are deleted characters between the visible one before `pos` and the one at it. `O(log n)`.
    pub(crate) fn hides_before(&self, pos: usize) -> bool {
        let text = self.for_visible();
        let core = text.core();
        let sequence = &core.sequence;
        let deleted = |place| sequence.stretch(sequence.settle(place)).is_some_and(|run| run.deleted);
        let behind = |pos| sequence.settle(sequence.gap(pos).0);
        let start = text.pending().view(core).at;
        match *text.pending() {
            PendingEdit::Insert { len, .. } if pos > start + len => deleted(behind(pos - len)),
            PendingEdit::Insert { len, place, .. } if pos == start + len => deleted(place),
            PendingEdit::Insert { .. } if pos > start => false,
            // It may itself be behind deleted characters.
            PendingEdit::Insert { place, .. } if pos == start => {
                sequence.place_order(behind(pos), sequence.settle(place)).is_lt()
            }
            PendingEdit::Delete { .. } if pos == start => true,
            PendingEdit::Delete { len, .. } if pos > start => deleted(behind(pos + len)),
            _ => deleted(behind(pos)),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::Doc;
    use crdt_core::{Dot, ReplicaId, Replicated, VersionVector};
    use proptest::prelude::*;

    fn id(n: u128) -> ReplicaId {
        ReplicaId::from_u128(n)
    }

    proptest! {
        /// The order is total, agrees with the visible order, and is the same on every replica; what is hidden before
        /// a position is what comes between its neighbours in this order.
        #[test]
        fn deleted_characters_keep_their_order(
            edits in prop::collection::vec((0..2usize, 0..4u8, any::<u8>(), 1..4usize), 1..40),
        ) {
            let mut docs = [Doc::new(id(1)), Doc::new(id(2))];
            for (who, what, at, len) in edits {
                if what == 3 {
                    let lacks = docs[1 - who].delta_since(docs[who].version());
                    docs[who].apply(&lacks).unwrap();
                    continue;
                }
                docs[who].transact(0, |tx| {
                    let mut text = tx.text("t");
                    let pos = usize::from(at) % (text.len() + 1);
                    if what == 0 { text.delete(pos..pos + len) } else { text.insert(pos, &"abc"[..len]) }
                });
            }
            let lacks = docs[1].delta_since(docs[0].version());
            docs[0].apply(&lacks).unwrap();
            // Nothing is open in a document that applied everything as one delta.
            let mut settled = Doc::new(id(3));
            settled.apply(&docs[0].delta_since(&VersionVector::new())).unwrap();
            let (Some(text), Some(other)) = (docs[0].text("t"), settled.text("t")) else { return Ok(()) };
            let nothing = VersionVector::new();
            let events = docs[0].version().since(&nothing);
            let dots = events.flat_map(|s| (s.after + 1..=s.to).map(move |seq| Dot::new(s.replica, seq)));
            let mut all: Vec<Dot> = dots.filter(|dot| text.place_of(*dot).is_some()).collect();
            all.sort_by(|a, b| text.order(*a, *b).unwrap());
            for (i, a) in all.iter().enumerate() {
                for (j, b) in all.iter().enumerate() {
                    prop_assert_eq!(text.order(*a, *b), Some(i.cmp(&j)));
                    prop_assert_eq!(other.order(*a, *b), Some(i.cmp(&j)));
                }
            }
            let shown = |dot: &Dot| text.position_of(*dot).is_some();
            prop_assert!(text.dots().eq(all.iter().copied().filter(shown)));
            for pos in 0..=text.len() {
                let next = text.dot_at(pos).map_or(all.len(), |next| all.iter().position(|d| *d == next).unwrap());
                prop_assert_eq!(text.hides_before(pos), next > 0 && !shown(&all[next - 1]), "{}", pos);
            }
        }
    }
}
