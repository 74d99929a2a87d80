//! What the marks on deleted characters still tell about blocks.

use std::ops::Range;

use crdt_core::Dot;

use super::format::{BLOCK, Description, INTO, WAS};
use super::pieces::{View, string_of};
use crate::read::cursor::Cursor;
use crate::state::marks::{Placed, Rank, winners};
use crate::text::{self, Side};
use crate::value::Scalar;

fn description_in(placed: &Placed<'_>) -> Option<Description> {
    if let Scalar::Str(json) = &placed.mark.value { Some(Description::parse(json)) } else { None }
}

/// Whether a block of this family was joined to the text in a range by a writer that only deletes the marker.
pub(super) fn was_joined_silently(view: View<'_>, range: Range<usize>, family: &str) -> bool {
    let marks: Vec<Placed<'_>> = view.marks(Rank::behind(range.start + 1), Rank::before(range.end)).collect();
    let on_deleted = |key: &'static str| {
        let marks = marks.iter().filter(move |placed| placed.mark.key == key);
        marks.filter_map(|placed| Some((placed.start.deleted()?.0, description_in(placed)?)))
    };
    let mut markers = on_deleted(BLOCK).filter(|(_, description)| description.leaf.family() == family);
    markers.next_back().is_some_and(|(marker, _)| on_deleted(WAS).all(|(first, _)| first != marker))
}

/// The neighbour of a cursor, if that was deleted with its block.
pub(super) fn deleted_neighbour(view: View<'_>, cursor: &Cursor) -> Option<Dot> {
    let neighbour = view.text.latest_copy(cursor.at().anchor()?);
    let [from, to] = [Side::Before, Side::After]
        .map(|side| Rank::of(&text::Cursor::new(Some(neighbour), side), view.text));
    let (from, to) = from.filter(|from| from.deleted().is_some()).zip(to)?;
    let was = *winners(view.marks(from, to).filter(|placed| placed.meets(&from, &to, view.text))).get(WAS)?;
    let leaf = description_in(&was)?.leaf;
    // The same mark on the character before it means that the block goes on there.
    let previous = view.spans(from.pos.saturating_sub(1)..from.pos).next();
    let continues = previous.is_some_and(|span| {
        string_of(span.attributes(), WAS).map(Scalar::from).as_ref() == Some(&was.mark.value)
    });
    (leaf.get(INTO).is_none() && !continues).then_some(neighbour)
}
