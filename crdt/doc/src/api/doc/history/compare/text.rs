//! The patches between two states of a text: first those of its characters, then those of their attributes.

use std::iter::repeat_n;
use std::ops::Range;

use crdt_core::internal::sorted::SortedMap;

use super::Place;
use crate::api::read::spans::{Attributes, Spans, TextSpan};
use crate::changes::change::Patch;
use crate::matching::text::diff_text;
use crate::text::{Extent, Text, TextPatch};
use crate::value::Scalar;

/// The characters of `old` that an edit removes, and how many it inserts there.
type Edit = (Range<usize>, usize);

pub(super) fn compare(pointer: &str, old: &Place<'_>, new: &Place<'_>, patches: &mut Vec<Patch>) {
    let Some(new_text) = text_of(new) else { return };
    let (mut edits, mut removed, mut added) = (Vec::new(), 0, 0);
    let [before, after] = [old, new].map(|place| place.value.as_str().unwrap_or_default());
    for (range, text) in diff_text(before, after) {
        // The earlier edits have made all that precedes this one equal to the new text.
        let pos = new_text.extent_to(range.start);
        let in_old = range.start + removed - added..range.end + removed - added;
        let inserted = text.chars().count();
        let delete = text_of(old).filter(|_| !range.is_empty());
        let delete = delete.map(|old| TextPatch::Delete { pos, len: Extent::of(&old.slice(in_old.clone())) });
        let insert = (inserted > 0).then_some(TextPatch::Insert { pos, text });
        patches.extend(
            delete.into_iter().chain(insert).map(|patch| Patch::Text { path: pointer.to_owned(), patch }),
        );
        (removed, added) = (removed + range.len(), added + inserted);
        edits.push((in_old, inserted));
    }
    if has_marks(old) || has_marks(new) {
        let (old_spans, new_spans) = (spans_of(old), spans_of(new));
        let mark = |(range, key, value): Changed<'_>| Patch::Mark {
            path: pointer.to_owned(),
            range: new_text.extent_to(range.start)..new_text.extent_to(range.end),
            key: key.to_owned(),
            value: value.cloned(),
        };
        let origins = origins(&old_spans, &edits);
        patches.extend(changed_attributes(&old_spans, &origins, &new_spans).into_iter().map(mark));
    }
}

fn text_of<'a>(place: &Place<'a>) -> Option<&'a Text> {
    place.state.texts().get(place.path.as_ref()?)
}

fn has_marks(place: &Place<'_>) -> bool {
    place.path.as_ref().is_some_and(|path| place.has_marks && place.state.has_marks(path))
}

/// The spans of a text, or none if its marks do not count.
fn spans_of<'a>(place: &Place<'a>) -> Vec<TextSpan<'a>> {
    let pointer = place.path.as_ref().filter(|_| place.has_marks).and_then(|path| place.state.pointer(path));
    let spans = pointer.and_then(|pointer| Spans::at_pointer(place.state, &pointer, 0..usize::MAX));
    spans.into_iter().flatten().collect()
}

/// For each character after the edits, the index of the old span that it comes from. The result may end early.
fn origins(old: &[TextSpan<'_>], edits: &[Edit]) -> Vec<Option<usize>> {
    let mut characters =
        old.iter().enumerate().flat_map(|(index, span)| repeat_n(Some(index), span.range().len()));
    let (mut origins, mut passed) = (Vec::new(), 0);
    for (removed, inserted) in edits {
        origins.extend(characters.by_ref().take(removed.start - passed));
        characters.by_ref().take(removed.len()).for_each(drop);
        origins.extend(repeat_n(None, *inserted));
        passed = removed.end;
    }
    origins.extend(characters);
    origins
}

/// Some characters of the new text, a key, and its new value for them.
type Changed<'a> = (Range<usize>, &'a str, Option<&'a Scalar>);

fn changed_attributes<'a>(
    old: &[TextSpan<'a>],
    origins: &[Option<usize>],
    new: &[TextSpan<'a>],
) -> Vec<Changed<'a>> {
    let (mut changed, mut last_of_key) = (Vec::<Changed<'a>>::new(), SortedMap::new());
    let (plain, origin) = (Attributes::default(), |pos: usize| origins.get(pos).copied().flatten());
    for span in new {
        let Range { mut start, end } = span.range();
        while start < end {
            let stop = (start..end).find(|pos| origin(*pos) != origin(start)).unwrap_or(end);
            let before = origin(start).and_then(|index| old.get(index)).map_or(&plain, TextSpan::attributes);
            for (key, value) in differences(before, span.attributes()) {
                match last_of_key.get(key).and_then(|index: &usize| changed.get_mut(*index)) {
                    Some((range, _, last)) if range.end == start && *last == value => range.end = stop,
                    _ => {
                        last_of_key.insert(key, changed.len());
                        changed.push((start..stop, key, value));
                    }
                }
            }
            start = stop;
        }
    }
    changed
}

/// The keys whose values differ, each with its new value.
fn differences<'a>(old: &Attributes<'a>, new: &Attributes<'a>) -> Vec<(&'a str, Option<&'a Scalar>)> {
    let set =
        new.iter().filter(|(key, value)| old.get(key) != Some(value)).map(|(key, value)| (key, Some(value)));
    let lost = old.iter().filter(|(key, _)| new.get(key).is_none()).map(|(key, _)| (key, None));
    set.chain(lost).collect()
}
