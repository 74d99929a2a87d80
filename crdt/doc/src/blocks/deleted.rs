//! What the marks on deleted characters still tell about blocks.

use crdt_core::Dot;

use super::description::Description;
use super::format::{INTO, WAS};
use super::view::{View, string_of};
use crate::api::read::cursor::Cursor;
use crate::state::marks::{Placed, Rank, winners};
use crate::text::{self, Side};
use crate::value::Scalar;

pub(super) fn description_in(placed: &Placed<'_>) -> Option<Description> {
    if let Scalar::Str(json) = &placed.mark.value { Some(Description::parse(json)) } else { None }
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
    let previous = view.structure(from.pos.saturating_sub(1)..from.pos).next();
    let continues = previous.is_some_and(|span| {
        string_of(span.attributes(), WAS).map(Scalar::from).as_ref() == Some(&was.mark.value)
    });
    (leaf.get(INTO).is_none() && !continues).then_some(neighbour)
}
