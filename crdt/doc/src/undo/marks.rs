//! Undoes formatting: [`Reformat`] reverts a mark, and [`restored_styles`] formats restored text.
//!
//! Both record the attributes that the text had, because the marks that gave them may be gone by the time of
//! the undo, or anchored to characters that have been restored under new ids. Both leave alone the marks that
//! others have made since.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crdt_core::util::sort::LeanCollect;
use crdt_core::{Dot, Hlc};
use smol_str::SmolStr;

use crate::Scalar;
use crate::edit::{Priority, TextMut};
use crate::state::marks::{Edge, Index, Piece, Placed, Rank, Style, pieces};
use crate::text::{Cursor, Side, Text};

use super::IdMap;

/// The values that a key had between two anchors before an edit gave it a single value there.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Reformat {
    key: SmolStr,
    /// The value that the edit wrote.
    written: Scalar,
    /// The event of the edit.
    event: Dot,
    /// The latest stamp of the marks that the edit had seen.
    seen: Hlc,
    start: Boundary,
    /// Each run starts where the previous one ends.
    runs: Vec<Run>,
}

#[derive(Clone, PartialEq, Debug)]
struct Run {
    end: Boundary,
    value: Scalar,
    /// The priority of the mark that gave the value, if there was one.
    priority: Option<(Hlc, Dot)>,
}

/// A recorded anchor.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Boundary {
    anchor: Cursor,
    /// If the anchor's character was deleted, an anchor on a visible neighbour. It is used if the deleted
    /// character is gone, because it was garbage-collected or the text was restored as a new one.
    fallback: Option<Cursor>,
}

impl Boundary {
    /// `typed_behind` caches where text would be inserted in the gaps seen so far.
    fn new(
        (anchor, rank): Edge,
        index: &Index,
        text: &Text,
        typed_behind: &mut BTreeMap<usize, Option<Dot>>,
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

    /// The anchor for the same place in the text as it is now.
    fn resolve(&self, text: &TextMut<'_>, ids: &IdMap) -> Option<Edge> {
        let anchor = match self.fallback {
            Some(_) if self.anchor.anchor().is_some_and(|dot| text.can_reference(dot)) => self.anchor,
            fallback => ids.anchor(fallback.unwrap_or(self.anchor)),
        };
        Some((anchor, Rank::of(&anchor, text)?))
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
        let mut typed_behind = BTreeMap::new();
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
        let mut by_key: BTreeMap<&SmolStr, Vec<Placed<'_>>> = BTreeMap::new();
        for placed in index.between(from.1, to.1, text) {
            by_key.entry(&placed.mark.key).or_default().push(placed);
        }
        let record = |(key, marks): (&SmolStr, Vec<Placed<'_>>)| {
            Reformat::new((key.clone(), Scalar::Null), event, &marks, (from, to), (text, index))
        };
        by_key.into_iter().map(record).collect()
    }

    /// Writes the recorded values again, except where others have formatted the text since.
    pub(super) fn run(&self, text: &mut TextMut<'_>, ids: &IdMap) {
        for (start, end, value) in self.marks_to_write(text, ids) {
            text.put_mark(self.key.clone(), value, (start, end), Priority::Lowest);
        }
    }

    pub(super) fn event(&self) -> Dot {
        self.event
    }

    fn marks_to_write(&self, text: &TextMut<'_>, ids: &IdMap) -> Vec<(Cursor, Cursor, Scalar)> {
        let boundaries = [&self.start].into_iter().chain(self.runs.iter().map(|run| &run.end));
        let edges: Vec<Option<Edge>> = boundaries.map(|boundary| boundary.resolve(text, ids)).collect();
        let mut known = edges.iter().flatten();
        let Some(((_, first), (_, last))) = known.next().zip(known.next_back()) else { return Vec::new() };

        let mut writes: Vec<(Cursor, Cursor, Scalar)> = Vec::new();
        for (run, ends) in self.runs.iter().zip(edges.windows(2)) {
            let &[Some(from), Some(to)] = ends else { continue };
            if from.1.cmp(&to.1, text).is_ge() {
                continue;
            }
            let marks = text.marks().into_iter().flat_map(|index| index.between(from.1, to.1, text));
            let marks: Vec<Placed<'_>> = marks.filter(|placed| placed.mark.key == self.key).collect();
            for piece in pieces(&marks, from, to, text) {
                let Some(value) = self.value_for(&piece, run, (first, last), text, ids) else { continue };
                match writes.last_mut() {
                    Some((_, end, previous)) if *end == piece.start.0 && previous == value => {
                        *end = piece.end.0
                    }
                    _ => writes.push((piece.start.0, piece.end.0, value.clone())),
                }
            }
        }
        writes
    }

    /// The value that a piece of a run gets; `None` if it stays as it is. `first` and `last` are the ends of
    /// the undone mark.
    fn value_for<'a>(
        &self,
        piece: &Piece<'a>,
        run: &'a Run,
        (first, last): (&Rank, &Rank),
        text: &TextMut<'_>,
        ids: &IdMap,
    ) -> Option<&'a Scalar> {
        let current = piece.marks.first().map_or(&Scalar::Null, |winner| &winner.mark.value);
        if *current != self.written {
            return None;
        }
        let is_new = |placed: &&Placed<'_>| {
            !ids.is_own(placed.dot)
                // A mark that replaces one from the future has a lower priority than that had.
                && (Some(placed.priority()) > run.priority || text.graph().saw(placed.dot, self.event))
                && (placed.mark.stamp > self.seen || !text.graph().saw(self.event, placed.dot))
        };
        // A mark that only repeats a part of the undone one was written when its author undid an edit there.
        let repeats = |placed: &Placed<'_>| {
            placed.mark.value == self.written
                && placed.is_within(first, last, text)
                && text.graph().saw(placed.dot, self.event)
        };
        match piece.marks.iter().find(is_new).filter(|placed| !repeats(placed)) {
            // A concurrent mark that had lost to the undone one takes effect now.
            Some(theirs) => Some(&theirs.mark.value).filter(|value| *value != current),
            None => Some(&run.value),
        }
    }
}

/// The styles for `len` deleted characters, numbered from `first`, that are about to be restored: the style
/// that they had, with the marks that others have put on them since. The ranges are offsets from `first`.
pub(super) fn restored_styles(
    text: &TextMut<'_>,
    (first, len): (Dot, usize),
    had: &Style,
    ids: &IdMap,
) -> Vec<(Range<usize>, Style)> {
    let rank = |offset: usize, side| {
        Rank::of(&Cursor::new(Some(Dot::new(first.replica, first.seq + offset as u64)), side), text)
    };
    let Some(index) = text.marks() else { return vec![(0..len, had.clone())] };
    let ends = rank(0, Side::Before).zip(rank(len - 1, Side::After));
    let marks = ends.into_iter().flat_map(|(from, to)| index.between(from, to, text));
    let theirs: Vec<Placed<'_>> = marks.filter(|placed| !ids.is_own(placed.dot)).collect();

    let offset = |anchor: Cursor| {
        let dot = anchor.anchor().filter(|dot| dot.replica == first.replica)?;
        let offset = usize::try_from(dot.seq.checked_sub(first.seq)?).ok()?;
        (offset < len).then(|| offset + usize::from(anchor.side() == Side::After))
    };
    let anchors = theirs.iter().flat_map(|placed| [placed.mark.start, placed.mark.end]);
    let cuts: BTreeSet<usize> = anchors.filter_map(offset).chain([0, len]).lean_collect();
    let run = |(&from, &to): (&usize, &usize)| {
        let mut style = had.clone();
        if let Some((start, end)) = rank(from, Side::Before).zip(rank(from, Side::After)) {
            for placed in theirs.iter().filter(|placed| placed.meets(&start, &end, text)) {
                style.add(placed);
            }
        }
        (from..to, style)
    };
    cuts.iter().zip(cuts.iter().skip(1)).map(run).collect()
}
