//! Edits the characters of a text, and its marks if they are known.

use crdt_core::internal::sorted::SortedSet;

use crate::api::edit::TextMut;
use crate::matching::text::{diff_lines, diff_text};
use crate::reconcile::part::{Formats, Part, formats};
use crate::reconcile::plan::Pair;
use crate::value::Scalar;

pub(crate) fn edit(text: &mut TextMut<'_>, pair: Pair<'_>) {
    if let Pair::Known(_, Part::Text(string, formats)) = pair {
        text.set(string);
        set_marks(text, formats);
    } else if let Some(Scalar::Str(string)) = pair.new_scalar() {
        set_lines(text, string);
    }
}

/// A write with edits in several places keeps the unchanged lines between them whole, and concurrent typing in its line.
fn set_lines(text: &mut TextMut<'_>, new: &str) {
    let old = text.to_string();
    let mut edits = diff_text(&old, new);
    if edits.len() > 1 && old.contains('\n') {
        edits = diff_lines(&old, new);
    }
    for (range, inserted) in edits {
        text.replace(range, &inserted);
    }
}

/// Bold at 0..4 that is wanted at 2..6 has the edges 0, 2, 4 and 6. Only 0..2 and 4..6 differ, and are marked.
fn set_marks(text: &mut TextMut<'_>, new: &Formats) {
    let old = formats(text, text.marks());
    for key in old.keys().chain(new.keys()).collect::<SortedSet<_>>() {
        let sides = [old.get(key), new.get(key)];
        let edges: SortedSet<usize> =
            sides.iter().flatten().flat_map(|changes| changes.keys().copied()).chain([text.len()]).collect();
        for (&start, &end) in edges.iter().zip(edges.iter().skip(1)) {
            match sides.map(|changes| changes?.range(..=start).next_back()?.1.as_ref()) {
                [Some((old, _)), Some((new, _))] if old == new => {}
                [_, Some((value, expand))] => text.mark(start..end, key, value.clone(), *expand),
                [Some((_, expand)), None] => text.mark(start..end, key, Scalar::Null, *expand),
                [None, None] => {}
            }
        }
    }
}
