//! Computes the [`Patch`]es that describe how a transaction or merge changed the attributes of a text.

use std::ops::Range;

use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{Dot, Span};

use crate::changes::change::Patch;
use crate::state::marks::MarkChanges;
use crate::state::marks::index::{Index, Placed, Rank};
use crate::state::marks::sweep::{Sweep, runs};
use crate::text::Text;
use crate::value::Scalar;

/// For each key, the ranges where its value changed, with the new value.
type Found<'a> = SortedMap<&'a str, Vec<(Range<usize>, Option<&'a Scalar>)>>;

/// The attribute patches of the text at a pointer, after the marks in `changes` were added and removed, and the spans in
/// `inserted` were written. Each span was inserted in one place, and anything within it later. Inserted text has no
/// attributes at first.
///
/// Costs the marks over what was inserted, and for each changed key its marks over the changed ones.
pub(super) fn patches(
    pointer: &str,
    text: &Text,
    index: &Index,
    changes: &MarkChanges,
    inserted: &[Span],
) -> Vec<Patch> {
    let new = inserted.iter().filter_map(|span| {
        let (from, _) = text.place_of(Dot::new(span.replica, span.after + 1))?;
        let (last, visible) = text.place_of(Dot::new(span.replica, span.to))?;
        Some(from..last + usize::from(visible))
    });
    let new = union(new.collect());
    let mut found = Found::new();
    for range in &new {
        note_all(text, index, range.clone(), &mut found);
    }
    let added: SortedSet<Dot> = changes.added.iter().map(|(dot, _)| *dot).collect();
    let mut changed: SortedMap<&str, Vec<Placed<'_>>> = SortedMap::new();
    for made in changes.added.iter().chain(&changes.removed) {
        if let Some(placed) = Placed::new(made, text).filter(|placed| placed.start.pos < placed.end.pos) {
            changed.entry(&made.1.key).or_default().push(placed);
        }
    }
    for (key, mut marks) in changed {
        marks.lean_sort_unstable_by_key(|placed| placed.start.pos);
        let mut rest = marks.as_slice();
        for range in union(marks.iter().map(|placed| placed.start.pos..placed.end.pos).collect()) {
            let (within, later) = rest.split_at(rest.partition_point(|placed| placed.start.pos < range.end));
            rest = later;
            if without(range.clone(), &new).is_empty() {
                continue;
            }
            let now: Vec<Placed<'_>> =
                index.between(Rank::before(range.start), Rank::behind(range.end), text).collect();
            let before = now.iter().chain(within).filter(|placed| !added.contains(&placed.dot)).copied();
            let before = runs(before, range.clone(), key);
            for (range, value) in differences(&before, &runs(now.into_iter(), range, key)) {
                found
                    .entry(key)
                    .or_default()
                    .extend(without(range, &new).into_iter().map(|part| (part, value)));
            }
        }
    }
    into_patches(pointer, text, found)
}

/// Notes all attributes of new text.
fn note_all<'a>(text: &'a Text, index: &'a Index, range: Range<usize>, found: &mut Found<'a>) {
    let marks = index.between(Rank::before(range.start), Rank::behind(range.end), text);
    let mut sweep = Sweep::new(marks, range);
    while !sweep.is_done() {
        let (from, shown) = (sweep.at(), sweep.shown().to_vec());
        sweep.step();
        for (key, value) in shown {
            found.entry(key).or_default().push((from..sweep.at(), Some(value)));
        }
    }
}

/// The ranges in which two lists of runs differ, each with its value in the second.
fn differences<'a>(
    before: &[(Range<usize>, &'a Scalar)],
    now: &[(Range<usize>, &'a Scalar)],
) -> Vec<(Range<usize>, Option<&'a Scalar>)> {
    let mut cuts: Vec<usize> =
        before.iter().chain(now).flat_map(|(range, _)| [range.start, range.end]).collect();
    cuts.lean_sort_unstable();
    cuts.dedup();
    let parts = cuts.iter().zip(cuts.iter().skip(1)).map(|(from, to)| (*from..*to, value_at(now, *from)));
    parts.filter(|(range, value)| *value != value_at(before, range.start)).collect()
}

fn value_at<'a>(runs: &[(Range<usize>, &'a Scalar)], pos: usize) -> Option<&'a Scalar> {
    let (range, value) = runs.get(runs.partition_point(|(range, _)| range.end <= pos))?;
    (range.start <= pos).then_some(value)
}

fn into_patches(pointer: &str, text: &Text, found: Found<'_>) -> Vec<Patch> {
    let mut all: Vec<(Range<usize>, &str, Option<&Scalar>)> = Vec::new();
    for (key, mut ranges) in found {
        ranges.lean_sort_unstable_by_key(|(range, _)| range.start);
        for (range, value) in ranges {
            match all.last_mut().filter(|(last, k, v)| *k == key && last.end == range.start && *v == value) {
                Some((last, ..)) => last.end = range.end,
                _ => all.push((range, key, value)),
            }
        }
    }
    all.lean_sort_by_key(|(range, ..)| range.start);
    let patch = |(range, key, value): (Range<usize>, &str, Option<&Scalar>)| Patch::Mark {
        path: pointer.to_owned(),
        range: text.extent_to(range.start)..text.extent_to(range.end),
        key: key.to_owned(),
        value: value.cloned(),
    };
    all.into_iter().map(patch).collect()
}

/// The sorted union of ranges: touching ones are merged, empty ones dropped.
fn union(mut ranges: Vec<Range<usize>>) -> Vec<Range<usize>> {
    ranges.retain(|range| !range.is_empty());
    ranges.lean_sort_unstable_by_key(|range| range.start);
    let mut out: Vec<Range<usize>> = Vec::with_capacity(ranges.len());
    for range in ranges {
        match out.last_mut().filter(|last| last.end >= range.start) {
            Some(last) => last.end = last.end.max(range.end),
            None => out.push(range),
        }
    }
    out
}

/// The parts of a range that are in no hole. The holes are sorted, without overlaps.
fn without(range: Range<usize>, holes: &[Range<usize>]) -> Vec<Range<usize>> {
    let (mut out, mut from) = (Vec::new(), range.start);
    let first = holes.partition_point(|hole| hole.end <= range.start);
    for hole in holes[first..].iter().take_while(|hole| hole.start < range.end) {
        out.push(from..hole.start);
        from = hole.end;
    }
    out.push(from..range.end);
    out.retain(|range| !range.is_empty());
    out
}
