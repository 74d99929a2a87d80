//! Deletes the characters that a step has inserted, and restores those that it has deleted.

use std::ops::Range;

use crdt_core::Dot;
use crdt_core::internal::sort::LeanSort;

use super::marks;
use crate::api::edit::{TextMut, Tx};
use crate::changes::undo::ids::IdMap;
use crate::state::marks::Style;
use crate::state::path::Path;

/// Deletes those characters that are still there, adjoining ones together.
pub(super) fn delete(tx: &mut Tx<'_>, path: &Path, first: Dot, len: u64, ids: &IdMap) {
    let mut text = tx.place(path).into_text();
    let mut ranges: Vec<Range<usize>> = Vec::new();
    let mut offset = 0;
    while offset < len {
        let current = |more: u64| ids.character(Dot::new(first.replica, first.seq + offset + more));
        let dot = current(0);
        let Some((pos, is_visible)) = text.place_of(dot) else {
            offset += 1;
            continue;
        };
        let mut count = (text.run_len(dot) as u64).min(len - offset);
        // An undo may have restored a part of the run under other ids.
        if ids.has_restored_characters() {
            let is_elsewhere = |more: &u64| current(*more) != Dot::new(dot.replica, dot.seq + more);
            count = (1..count).find(is_elsewhere).unwrap_or(count);
        }
        if is_visible {
            ranges.push(pos..pos + count as usize);
        }
        offset += count;
    }
    ranges.lean_sort_unstable_by_key(|range| range.start);
    while let Some(mut range) = ranges.pop() {
        while let Some(before) = ranges.pop_if(|before| before.end == range.start) {
            range.start = before.start;
        }
        text.delete(range);
    }
}

/// Inserts a deleted text at its old place, in several parts if anything has been inserted among its tombstones.
pub(super) fn insert(
    tx: &mut Tx<'_>,
    path: &Path,
    (first, left): (Dot, Option<Dot>),
    (text, style): (&str, &Style),
    ids: &mut IdMap,
) {
    let place = tx.place(path);
    if !place.state().is_kept(&place.path()) {
        return;
    }
    ids.note_container(place.state().next_event(1), &place.path());
    let (author, mut target) = (place.state().author(), place.into_text());
    let (tombstone, mut left) = (ids.character(first), left.map(|left| ids.character(left)));
    let parts = adjoining_parts(&target, tombstone, text).into_iter();
    let parts: Vec<_> = parts.flat_map(|part| with_copies(&target, tombstone, part)).collect();
    for (offset, part, copy) in parts {
        let [old, deleted] = [first, tombstone].map(|dot| Dot::new(dot.replica, dot.seq + offset));
        if let Some(copy) = copy {
            let len = part.chars().count() as u64;
            ids.note_characters(old, len, copy);
            left = Some(Dot::new(copy.replica, copy.seq + len - 1));
            continue;
        }
        let (new, len) = (Dot::new(author, target.graph().version().get(author) + 1), part.chars().count());
        // Rebased text was never deleted, and gets the attributes of its new surroundings.
        let styles = if ids.is_rebase() {
            Vec::new()
        } else {
            marks::restored_styles(&target, (deleted, len), style, ids)
        };
        target.insert_again((deleted, left), part, &styles);
        ids.note_characters(old, len as u64, new);
        left = Some(Dot::new(author, new.seq + len as u64 - 1));
    }
}

/// Splits deleted text, whose tombstones are numbered from `first`, wherever other characters lie between them.
/// Deleted characters count too, because cursors name them and an undo may restore them. Returns each part with
/// its offset in characters.
fn adjoining_parts<'a>(target: &TextMut<'_>, first: Dot, text: &'a str) -> Vec<(u64, &'a str)> {
    let tombstone = |offset: u64| Dot::new(first.replica, first.seq + offset);
    let (mut parts, mut start) = (Vec::new(), (0, 0));
    for (offset, (byte, _)) in (0..).zip(text.char_indices()).skip(1) {
        if !target.adjoin(tombstone(offset - 1), tombstone(offset)) && target.can_reference(tombstone(offset))
        {
            parts.push((start.0, &text[start.1..byte]));
            start = (offset, byte);
        }
    }
    parts.push((start.0, &text[start.1..]));
    parts
}

/// Splits a part into what is missing, and what another replica has deleted too and restored. The latter comes with the
/// first character of its copy.
fn with_copies<'a>(
    target: &TextMut<'_>,
    first: Dot,
    (start, part): (u64, &'a str),
) -> Vec<(u64, &'a str, Option<Dot>)> {
    let mut pieces: Vec<(u64, usize, Option<Dot>)> = Vec::new();
    let mut previous: Option<Dot> = None;
    for (offset, (byte, character)) in (start..).zip(part.char_indices()) {
        let deleted = Dot::new(first.replica, first.seq + offset);
        let is_same =
            |copy: &Dot| target.position_of(*copy).and_then(|pos| target.char_at(pos)) == Some(character);
        let next = previous.map(|copy| Dot::new(copy.replica, copy.seq + 1)).filter(is_same);
        // A copy stands behind the first tombstone of its original, so that is at the edge of a part.
        let may_start = previous.is_some() || byte == 0 || byte + character.len_utf8() == part.len();
        let search = || Some(target.latest_copy(deleted)).filter(is_same);
        let copy = if may_start && target.is_deleted_twice(deleted) { next.or_else(search) } else { None };
        if byte == 0 || copy != next || (copy.is_none() && previous.is_some()) {
            pieces.push((offset, byte, copy));
        }
        previous = copy;
    }
    let ends = pieces.iter().skip(1).map(|(_, byte, _)| *byte).chain([part.len()]);
    pieces.iter().zip(ends).map(|((offset, byte, copy), end)| (*offset, &part[*byte..end], *copy)).collect()
}
