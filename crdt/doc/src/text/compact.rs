//! Two representations of a text that take far less memory than a [`Core`](super::core::Core).
//!
//! | file | purpose |
//! |---|---|
//! | `appended.rs` | a text to which characters were only appended, such as a title or the order of a new list |
//! | `packed.rs` | any short text that is not being edited |
//!
//! Both answer the common queries about characters and operations themselves. For any other query they build
//! a `Core`, and keep it until the text is edited or packed again.

pub(super) mod appended;
pub(super) mod packed;

use std::ops::Range;

use crdt_core::codec::Writer;
use crdt_core::context::DotRanges;
use crdt_core::{Dot, ReplicaId, Span};

use super::oplog::op::{self, Op};
use super::rope::metrics::{Extent, Unit, byte_within};
use super::rope::view::byte_in;
use super::sequence::chunk::small;
use appended::Appended;
use packed::Packed;

/// The greatest length in bytes of a text that counts as short, and is scanned instead of indexed.
pub(super) const MAX_SHORT: usize = small(2048, 64);

/// A text in one string. It is either short, or consists only of [placeholders](appended::PLACEHOLDER).
#[derive(Clone, Copy, Debug)]
pub(super) struct Flat<'a> {
    pub(super) text: &'a str,
    pub(super) chars: usize,
}

impl<'a> Flat<'a> {
    /// The characters in a range that exist.
    pub(super) fn slice(self, range: Range<usize>) -> &'a str {
        let byte = |pos| byte_in(self.text, self.chars, pos);
        self.text.get(byte(range.start)..byte(range.end)).unwrap_or_default()
    }

    /// The extent of the first `pos` characters, which must exist.
    pub(super) fn extent_to(self, pos: usize) -> Extent {
        if self.text.len() > MAX_SHORT { Extent([pos, pos, pos, 0]) } else { Extent::of(self.slice(0..pos)) }
    }

    /// How many whole characters are in the first `n` of a unit.
    pub(super) fn chars_in(self, unit: Unit, n: usize) -> usize {
        if self.text.len() <= MAX_SHORT {
            self.text[..byte_within(self.text, unit, n)].chars().count()
        } else if unit == Unit::Lines && n > 0 {
            self.chars
        } else {
            n.min(self.chars)
        }
    }
}

/// Where a character is.
#[derive(Clone, Copy, Debug)]
pub(super) struct Location {
    /// The number of visible characters before it.
    pub(super) pos: usize,
    /// The number of all characters before it, including tombstones.
    pub(super) rank: u64,
    pub(super) is_visible: bool,
    /// The text also has all characters of the same replica from this one up to this sequence number.
    pub(super) until: u64,
}

/// A text in either of the compact representations.
#[derive(Clone, Copy, Debug)]
pub(super) enum Compact<'a> {
    Appended(&'a Appended),
    Packed(&'a Packed),
}

impl<'a> Compact<'a> {
    pub(super) fn locate(self, dot: Dot) -> Option<Location> {
        match self {
            Compact::Appended(text) => text.locate(dot),
            Compact::Packed(text) => text.locate(dot),
        }
    }

    pub(super) fn dot_at(self, pos: usize) -> Option<Dot> {
        match self {
            Compact::Appended(text) => text.dot_at(pos),
            Compact::Packed(text) => text.dot_at(pos),
        }
    }

    /// The ids of the visible characters, in order.
    pub(super) fn dots(self) -> impl Iterator<Item = Dot> + 'a {
        match self {
            Compact::Appended(text) => Either::Left(text.dots()),
            Compact::Packed(text) => Either::Right(text.dots()),
        }
    }

    /// The operations among these events, by number, cut to the span.
    pub(super) fn ops(self, span: Span) -> impl Iterator<Item = (Dot, Op<'a>)> {
        match self {
            Compact::Appended(text) => Either::Left(text.ops(span)),
            Compact::Packed(text) => Either::Right(text.ops(span)),
        }
    }

    /// Whether there are operations among these events.
    pub(super) fn touches(self, spans: &[Span]) -> bool {
        match self {
            Compact::Appended(text) => spans.iter().any(|span| text.touches(*span)),
            Compact::Packed(text) => spans.iter().any(|span| text.ops(*span).next().is_some()),
        }
    }

    /// Writes the operations among these events, by replica and number.
    pub(super) fn encode(self, spans: &[Span], w: &mut Writer) {
        match self {
            Compact::Appended(text) => op::encode_all(spans, |span| text.ops(span), w),
            Compact::Packed(text) => op::encode_all(spans, |span| text.ops(span), w),
        }
    }

    /// The replicas that wrote here, in any order and possibly more than once.
    pub(super) fn authors(self) -> Vec<ReplicaId> {
        match self {
            Compact::Appended(text) => text.authors().collect(),
            Compact::Packed(text) => text.authors().to_vec(),
        }
    }

    /// Whether every character in `span` exists here or is in `coming`.
    pub(super) fn has_all(self, span: Span, coming: &DotRanges) -> bool {
        let mut after = span.after;
        while after < span.to {
            let next = Dot::new(span.replica, after + 1);
            let Some(end) = coming.run_from(next).or_else(|| Some(self.locate(next)?.until)) else {
                return false;
            };
            after = end;
        }
        true
    }
}

/// One of two iterators over the same items.
#[derive(Debug)]
pub(super) enum Either<L, R> {
    Left(L),
    Right(R),
}

impl<L: Iterator, R: Iterator<Item = L::Item>> Iterator for Either<L, R> {
    type Item = L::Item;

    fn next(&mut self) -> Option<L::Item> {
        match self {
            Either::Left(items) => items.next(),
            Either::Right(items) => items.next(),
        }
    }

    /// Lets `for_each` choose the side once, and run the loops of that side.
    #[inline]
    fn fold<B, F: FnMut(B, L::Item) -> B>(self, init: B, f: F) -> B {
        match self {
            Either::Left(items) => items.fold(init, f),
            Either::Right(items) => items.fold(init, f),
        }
    }
}

#[cfg(test)]
mod tests;
