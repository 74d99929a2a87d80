//! [`Reformat`]: the inverse of a mark.
//!
//! It records the attributes that the text had, because the marks that gave them may be gone by the time of the undo,
//! or anchored to characters that have been restored under new ids.

use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Dot, Hlc};
use smol_str::SmolStr;

use crate::state::marks::{Edge, Index, Piece, Placed, Rank, pieces};
use crate::text::{Cursor, Side, Text};
use crate::value::Scalar;

/// The values that a key had between two anchors before an edit gave it a single value there.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Reformat {
    pub(crate) key: SmolStr,
    /// The value that the edit wrote.
    pub(crate) written: Scalar,
    /// The event of the edit.
    pub(crate) event: Dot,
    /// The latest stamp of the marks that the edit had seen.
    pub(crate) seen: Hlc,
    pub(crate) start: Boundary,
    /// Each run starts where the previous one ends.
    pub(crate) runs: Vec<Run>,
}

#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Run {
    pub(crate) end: Boundary,
    pub(crate) value: Scalar,
    /// The priority of the mark that gave the value, if there was one.
    pub(crate) priority: Option<(Hlc, Dot)>,
}

/// A recorded anchor.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Boundary {
    pub(crate) anchor: Cursor,
    /// If the anchor's character was deleted, an anchor on a visible neighbour. It is used if the deleted
    /// character is gone, because it was garbage-collected or the text was restored as a new one.
    pub(crate) fallback: Option<Cursor>,
}

impl Boundary {
    /// `typed_behind` caches where text would be inserted in the gaps seen so far.
    fn new(
        (anchor, rank): Edge,
        index: &Index,
        text: &Text,
        typed_behind: &mut SortedMap<usize, Option<Dot>>,
    ) -> Self {
        // Text typed in the gap must stay on the same side of the anchor.
        let fallback = rank.deleted().map(|(deleted, _)| {
            let place = || index.insertion(rank.pos, text, |_| true).behind;
            let behind = *typed_behind.entry(rank.pos).or_insert_with(place);
            let is_before_typed =
                behind.and_then(|behind| text.order(deleted, behind)).is_some_and(|order| order.is_le());
            text.cursor(rank.pos, if is_before_typed { Side::After } else { Side::Before })
        });
        Boundary { anchor, fallback }
    }
}

impl Reformat {
    /// Records the values of a key before `event` writes a value between two anchors. `marks` are those of
    /// the key that cover something there, sorted by start.
    pub(crate) fn new(
        (key, written): (SmolStr, Scalar),
        event: Dot,
        marks: &[Placed<'_>],
        (from, to): (Edge, Edge),
        (text, index): (&Text, &Index),
    ) -> Reformat {
        let mut typed_behind = SortedMap::new();
        let mut boundary = |edge: Edge| Boundary::new(edge, index, text, &mut typed_behind);
        let start = boundary(from);
        let run = |piece: Piece<'_>| Run {
            end: boundary(piece.end),
            value: piece.marks.first().map_or(Scalar::Null, |winner| winner.mark.value.clone()),
            priority: piece.marks.first().map(Placed::priority),
        };
        let runs = pieces(marks, from, to, text).into_iter().map(run).collect();
        Reformat { key, written, event, seen: index.last(), start, runs }
    }

    /// Records the values of all keys before `event` removes a text with its marks.
    pub(super) fn whole_text(text: &Text, index: &Index, event: Dot) -> Vec<Reformat> {
        let from = (Cursor::new(None, Side::After), Rank::behind(0));
        let to = (Cursor::new(None, Side::Before), Rank::before(text.len()));
        let mut by_key: SortedMap<&SmolStr, Vec<Placed<'_>>> = SortedMap::new();
        for placed in index.between(from.1, to.1, text) {
            by_key.entry(&placed.mark.key).or_default().push(placed);
        }
        let record = |(key, marks): (&SmolStr, Vec<Placed<'_>>)| {
            Reformat::new((key.clone(), Scalar::Null), event, &marks, (from, to), (text, index))
        };
        by_key.into_iter().map(record).collect()
    }
}
