//! The places and ranges that edits of blocks use.
//!
//! Each block ends with two deleted characters, its *end*. Typed text goes before them and a new block behind them, so
//! the two never compete for one place. A mark between the two keeps them from being garbage-collected.

use std::ops::Range;

use crdt_core::Dot;

use super::format::END;
use crate::api::edit::{Priority, TextMut};
use crate::state::marks::Rank;
use crate::text::{Cursor, Side};
use crate::value::Scalar;

const END_CHARS: &str = "  ";

pub(super) fn before(character: Option<Dot>) -> Cursor {
    Cursor::new(character, Side::Before)
}

/// The first and last character of each end between two visible characters, in order.
pub(super) fn ends_at(text: &TextMut<'_>, pos: usize) -> Vec<(Dot, Dot)> {
    let Some(index) = text.marks() else { return Vec::new() };
    let marks = index.matching(Rank::behind(pos), Rank::before(pos), text, &|mark| mark.key == END);
    let ends = marks.filter_map(|placed| Some((placed.start.deleted()?.0, placed.end.deleted()?.0)));
    ends.filter(|(first, last)| text.can_reference(*first) && text.can_reference(*last)).collect()
}

/// Adds an end directly behind a character.
pub(super) fn add_end(text: &mut TextMut<'_>, left: Dot) -> (Dot, Dot) {
    text.unobserved(|text| {
        let first = text.insert_exactly(Some(left), END_CHARS);
        let last = Dot::new(first.replica, first.seq + 1);
        text.position_of(first).into_iter().for_each(|pos| text.delete(pos..pos + END_CHARS.len()));
        text.mark_new(END, true.into(), (before(Some(first)), before(Some(last))));
        (first, last)
    })
}

/// The character behind which a block goes that starts at a position. The block before it gets an end if it has none.
pub(super) fn boundary(text: &mut TextMut<'_>, pos: usize) -> Option<Dot> {
    let left = text.dot_at(pos.checked_sub(1)?)?;
    Some(ends_at(text, pos).pop().unwrap_or_else(|| add_end(text, left)).1)
}

/// The anchor at the end of a block, which has the text that is typed there before it, and new blocks behind it.
pub(super) fn block_end(text: &TextMut<'_>, pos: usize) -> Cursor {
    // Any later ends here are those of deleted blocks.
    ends_at(text, pos)
        .first()
        .map_or_else(|| text.cursor(pos, Side::Before), |(first, _)| before(Some(*first)))
}

/// The anchors of a mark on whole blocks.
pub(super) fn blocks(text: &TextMut<'_>, range: &Range<usize>) -> (Cursor, Cursor) {
    (text.cursor(range.start, Side::Before), block_end(text, range.end))
}

/// The anchors of a mark that does not grow.
pub(super) fn exactly(text: &TextMut<'_>, range: &Range<usize>) -> (Cursor, Cursor) {
    (text.cursor(range.start, Side::Before), text.cursor(range.end, Side::After))
}

pub(super) fn put(
    text: &mut TextMut<'_>,
    key: &str,
    value: Option<&str>,
    anchors: (Cursor, Cursor),
    priority: Priority,
) {
    text.put_mark(key.into(), value.map_or(Scalar::Null, Scalar::from), anchors, priority);
}

/// The ranges that are not empty, with adjoining ones merged.
pub(super) fn coalesce(ranges: impl IntoIterator<Item = Range<usize>>) -> Vec<Range<usize>> {
    let mut merged: Vec<Range<usize>> = Vec::new();
    for range in ranges.into_iter().filter(|range| !range.is_empty()) {
        match merged.last_mut() {
            Some(last) if last.end == range.start => last.end = range.end,
            _ => merged.push(range),
        }
    }
    merged
}
