//! Undoes formatting: [`reformat`] reverts a mark, and [`restored_styles`] formats restored text. Both leave alone
//! the marks that others have made since.

use std::ops::Range;

use crdt_core::Dot;
use crdt_core::internal::sorted::SortedSet;

use crate::api::edit::{Priority, TextMut};
use crate::changes::undo::ids::IdMap;
use crate::changes::undo::reformat::{Boundary, Reformat, Run};
use crate::state::marks::{Edge, Piece, Placed, Rank, Style, pieces};
use crate::text::{Cursor, Side};
use crate::value::Scalar;

/// The anchor for the same place in the text as it is now.
fn resolve(boundary: &Boundary, text: &TextMut<'_>, ids: &IdMap) -> Option<Edge> {
    let anchor = match boundary.fallback {
        Some(_) if boundary.anchor.anchor().is_some_and(|dot| text.can_reference(dot)) => boundary.anchor,
        fallback => ids.anchor(fallback.unwrap_or(boundary.anchor)),
    };
    Some((anchor, Rank::of(&anchor, text)?))
}

/// Writes the recorded values again, except where others have formatted the text since.
pub(super) fn reformat(text: &mut TextMut<'_>, before: &Reformat, ids: &IdMap) {
    for (start, end, value) in marks_to_write(before, text, ids) {
        text.put_mark(before.key.clone(), value, (start, end), Priority::Lowest);
    }
}

fn marks_to_write(before: &Reformat, text: &TextMut<'_>, ids: &IdMap) -> Vec<(Cursor, Cursor, Scalar)> {
    let boundaries = [&before.start].into_iter().chain(before.runs.iter().map(|run| &run.end));
    let edges: Vec<Option<Edge>> = boundaries.map(|boundary| resolve(boundary, text, ids)).collect();
    let mut known = edges.iter().flatten();
    let Some(((_, first), (_, last))) = known.next().zip(known.next_back()) else { return Vec::new() };

    let mut writes: Vec<(Cursor, Cursor, Scalar)> = Vec::new();
    for (run, ends) in before.runs.iter().zip(edges.windows(2)) {
        let &[Some(from), Some(to)] = ends else { continue };
        if from.1.cmp(&to.1, text).is_ge() {
            continue;
        }
        let marks = text.marks().into_iter().flat_map(|index| index.between(from.1, to.1, text));
        let marks: Vec<Placed<'_>> = marks.filter(|placed| placed.mark.key == before.key).collect();
        for piece in pieces(&marks, from, to, text) {
            let Some(value) = value_for(before, &piece, run, (first, last), text, ids) else { continue };
            match writes.last_mut() {
                Some((_, end, previous)) if *end == piece.start.0 && previous == value => *end = piece.end.0,
                _ => writes.push((piece.start.0, piece.end.0, value.clone())),
            }
        }
    }
    writes
}

/// The value that a piece of a run gets; `None` if it stays as it is. `first` and `last` are the ends of
/// the undone mark.
fn value_for<'a>(
    before: &Reformat,
    piece: &Piece<'a>,
    run: &'a Run,
    (first, last): (&Rank, &Rank),
    text: &TextMut<'_>,
    ids: &IdMap,
) -> Option<&'a Scalar> {
    let current = piece.marks.first().map_or(&Scalar::Null, |winner| &winner.mark.value);
    if *current != before.written {
        return None;
    }
    let is_new = |placed: &&Placed<'_>| {
        !ids.is_own(placed.dot)
                // A mark that replaces one from the future has a lower priority than that had.
                && (Some(placed.priority()) > run.priority || text.graph().saw(placed.dot, before.event))
                && (placed.mark.stamp > before.seen || !text.graph().saw(before.event, placed.dot))
    };
    // A mark that only repeats a part of the undone one was written when its author undid an edit there.
    let repeats = |placed: &Placed<'_>| {
        placed.mark.value == before.written
            && placed.is_within(first, last, text)
            && text.graph().saw(placed.dot, before.event)
    };
    match piece.marks.iter().find(is_new).filter(|placed| !repeats(placed)) {
        // A concurrent mark that had lost to the undone one takes effect now.
        Some(theirs) => Some(&theirs.mark.value).filter(|value| *value != current),
        None => Some(&run.value),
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
    let cuts: SortedSet<usize> = anchors.filter_map(offset).chain([0, len]).collect();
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
