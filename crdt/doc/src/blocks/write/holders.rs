//! [`Holders`]: the pieces that have the marks for changed fields, and which of those marks an edit may delete.

use crdt_core::internal::sorted::{SortedMap, SortedSet};

use super::scope::Scope;
use super::wanted::Wanted;
use crate::blocks::format::{field_key, split_time};
use crate::blocks::pieces::{Kind, Piece};

pub(super) struct Holders<'a> {
    pieces: &'a [Piece],
    /// The pieces that have a mark for each field of each container, in order.
    by_field: SortedMap<(&'a str, &'a str), Vec<usize>>,
    /// The holders whose first character the edit may delete.
    at_risk: SortedSet<usize>,
}

impl<'a> Holders<'a> {
    pub(super) fn new(scope: &'a Scope<'_>, wanted: &Wanted) -> Self {
        let pieces = scope.pieces();
        let mut by_field: SortedMap<_, Vec<usize>> = SortedMap::new();
        for (index, piece) in pieces.iter().enumerate().filter(|(_, piece)| piece.head.holds_fields) {
            for (id, field, _) in piece.head.fields() {
                by_field.entry((id, field)).or_default().push(index);
            }
        }

        let mut at_risk = SortedSet::new();
        let replaced = wanted.window.clone().filter_map(|row| scope.line_of(row));
        for line in replaced.chain(scope.hidden_lines()) {
            at_risk.extend(line.pieces.iter().copied().filter(|piece| pieces[*piece].head.holds_fields));
        }
        // A leaf that continues a stored row keeps the marker of that row.
        for leaf in &wanted.given {
            let Some(line) = wanted.tree[*leaf].data.row.and_then(|row| scope.line_of(row)) else { continue };
            if line.head(pieces).kind == Kind::Marked {
                at_risk.remove(&line.pieces[0]);
            }
        }
        Holders { pieces, by_field, at_risk }
    }

    pub(super) fn of<'k>(&'k self, id: &'k str, field: &'k str) -> &'k [usize] {
        self.by_field.get(&(id, field)).map_or(&[], Vec::as_slice)
    }

    /// The changed fields of a container, each with its holders.
    pub(super) fn fields<'k>(&'k self, id: &'k str) -> impl Iterator<Item = (&'k str, &'k [usize])> {
        let own = self.by_field.range((id, "")..).take_while(move |((other, _), _)| *other == id);
        own.map(|((_, field), holders)| (*field, holders.as_slice()))
    }

    /// The value that counts for a field, if the edit may delete all that makes it count.
    pub(super) fn value_at_risk(&self, id: &str, field: &str) -> Option<&'a str> {
        if self.at_risk.is_empty() {
            return None;
        }
        let key = field_key(id, field);
        let holders = self.of(id, field).iter().copied();
        let value = self.latest(holders.clone(), &key)?;
        let safe = holders.filter(|piece| !self.at_risk.contains(piece));
        (self.latest(safe, &key) != Some(value)).then_some(value)
    }

    /// Of values with the same time, the first counts.
    fn latest(&self, holders: impl DoubleEndedIterator<Item = usize>, key: &str) -> Option<&'a str> {
        let values = holders.filter_map(|piece| self.pieces[piece].head.get(key));
        values.rev().max_by_key(|value| split_time(value).0)
    }
}
