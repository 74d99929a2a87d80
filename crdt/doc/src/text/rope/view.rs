//! Reads text that is stored in [`Pieces`]. A [`View`] overlays a pending edit on them.

use std::ops::Range;

use super::btree::BTree;
use super::metrics::{Extent, Unit, byte_of_char, byte_within};

/// Text in pieces, with a tree of their numbers and lengths.
pub(in crate::text) trait Pieces {
    fn tree(&self) -> &BTree;

    /// A piece and its length in characters.
    fn piece(&self, number: usize) -> (&str, usize);

    /// The total extent.
    fn total(&self) -> &Extent {
        self.tree().total()
    }

    /// The text between two positions, in pieces.
    fn pieces(&self, range: Range<usize>) -> impl Iterator<Item = &str> {
        let (first, mut before) = self.tree().find(Unit::Chars, range.start + 1);
        self.tree().from((!range.is_empty()).then_some(first)).map_while(move |number| {
            let (piece, chars) = self.piece(number);
            let from = range.start.saturating_sub(before).min(chars);
            let to = range.end.checked_sub(before).filter(|to| *to > 0)?.min(chars);
            before += chars;
            Some(&piece[byte_in(piece, chars, from)..byte_in(piece, chars, to)])
        })
    }

    /// The extent of the first `chars` characters.
    fn extent_to(&self, chars: usize) -> Extent {
        let (number, before) = self.tree().find(Unit::Chars, chars);
        let (piece, of) = self.piece(number);
        let byte = byte_in(piece, of, chars.saturating_sub(before));
        self.tree().before(number) + Extent::of(&piece[..byte])
    }

    /// How many whole characters are in the first `n` of a unit. For lines, up to and including the `n`-th line feed.
    fn chars_in(&self, unit: Unit, n: usize) -> usize {
        let (number, before) = self.tree().find(unit, n);
        let (piece, _) = self.piece(number);
        let byte = byte_within(piece, unit, n.saturating_sub(before));
        self.tree().chars_before(number) + Extent::of(&piece[..byte]).chars()
    }
}

/// The byte at which the character at `pos` starts in a text of `chars` characters.
pub(in crate::text) fn byte_in(text: &str, chars: usize, pos: usize) -> usize {
    if text.len() == chars { pos.min(chars) } else { byte_of_char(text, pos) }
}

/// Text as seen through an edit: from `at` on, `removed` characters are left out, and `added` is inserted.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::text) struct View<'a> {
    pub(in crate::text) at: usize,
    pub(in crate::text) removed: usize,
    pub(in crate::text) added: &'a str,
    /// The length of `added` in characters.
    pub(in crate::text) len: usize,
}

impl<'a> View<'a> {
    /// The position in the pieces of a position behind `added`.
    pub(in crate::text) fn behind(&self, pos: usize) -> usize {
        (pos.max(self.at + self.len) - self.len).saturating_add(self.removed)
    }

    /// The text between two positions, in pieces.
    pub(in crate::text) fn pieces(
        self,
        below: &'a impl Pieces,
        range: Range<usize>,
    ) -> impl Iterator<Item = &'a str> {
        let before = range.start.min(self.at)..range.end.min(self.at);
        let inside = |pos: usize| pos.saturating_sub(self.at).min(self.len);
        let byte = |pos: usize| byte_in(self.added, self.len, inside(pos));
        let added = self.added.get(byte(range.start)..byte(range.end)).unwrap_or_default();
        let behind = self.behind(range.start)..self.behind(range.end);
        below.pieces(before).chain([added]).chain(below.pieces(behind))
    }

    /// Whether neither the pieces, which have this extent, nor the edit have a surrogate pair in UTF-16.
    pub(in crate::text) fn has_no_pairs(&self, below: &Extent) -> bool {
        below.utf16() == below.chars()
            && (self.added.len() == self.len || Extent::of(self.added).utf16() == self.len)
    }

    /// The extent of the first `pos` characters.
    pub(in crate::text) fn extent_to(&self, below: &impl Pieces, pos: usize) -> Extent {
        let start = below.extent_to(pos.min(self.at));
        match pos.checked_sub(self.at) {
            None | Some(0) => start,
            Some(inside) if inside <= self.len => {
                start + Extent::of(&self.added[..byte_in(self.added, self.len, inside)])
            }
            Some(_) => {
                let gone = below.extent_to(self.at + self.removed).minus(start);
                below.extent_to(self.behind(pos)).minus(gone) + Extent::of(self.added)
            }
        }
    }

    /// How many whole characters are in the first `n` of a unit.
    pub(in crate::text) fn find(&self, below: &impl Pieces, unit: Unit, n: usize) -> usize {
        let to = |chars: usize| below.extent_to(chars).get(unit);
        let (start, added) = (to(self.at), Extent::of(self.added));
        if n <= start {
            return below.chars_in(unit, n);
        }
        if n - start <= added.get(unit) {
            let byte = byte_within(self.added, unit, n - start);
            return self.at + Extent::of(&self.added[..byte]).chars();
        }
        let gone = to(self.at + self.removed) - start;
        let found = below.chars_in(unit, (n - added.get(unit)).saturating_add(gone));
        found + self.len - self.removed
    }
}
