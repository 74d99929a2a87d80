//! Positions in UTF-16 code units, as editors in JavaScript, Java, C# and Qt count them.
//!
//! Each method here converts its positions to characters in `O(log n)`, and calls the method of the same name
//! without the suffix `_utf16`. Documents store characters, so replicas need not agree on a unit.

mod quill;

use std::ops::Range;

use super::edit::TextMut;
use crate::api::read::spans::Attributes;
use crate::state::marks::Expand;
use crate::text::Text;
use crate::value::Scalar;

pub use quill::patches_to_delta_utf16;

/// Edits at positions in UTF-16 code units.
///
/// A character is never split. A position inside a surrogate pair means the start of that character, and a
/// range covers [every character that it touches](Text::utf16_to_chars).
impl TextMut<'_> {
    /// Like [`insert`](Self::insert), at a position in UTF-16 code units. Inside a surrogate pair, it inserts
    /// before that character.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "👋!"));
    /// doc.transact(0, |tx| tx.text("note").insert_utf16(2, " hello"));
    /// assert_eq!(doc.get("/note"), Some("👋 hello!".into()));
    /// ```
    pub fn insert_utf16(&mut self, pos: usize, s: &str) {
        self.insert(self.utf16_to_char(pos), s);
    }

    /// Like [`insert_with`](Self::insert_with), at a position in UTF-16 code units.
    pub fn insert_with_utf16<'k, V: Into<Scalar>>(
        &mut self,
        pos: usize,
        s: &str,
        attributes: impl IntoIterator<Item = (&'k str, V)>,
        expand: impl Fn(&str) -> Expand,
    ) {
        self.insert_with(self.utf16_to_char(pos), s, attributes, expand);
    }

    /// Like [`delete`](Self::delete), for a [range of UTF-16 code units](Text::utf16_to_chars).
    pub fn delete_utf16(&mut self, range: Range<usize>) {
        self.delete(self.utf16_to_chars(range));
    }

    /// Like [`replace`](Self::replace), for a [range of UTF-16 code units](Text::utf16_to_chars).
    pub fn replace_utf16(&mut self, range: Range<usize>, s: &str) {
        self.replace(self.utf16_to_chars(range), s);
    }

    /// Like [`mark`](Self::mark), for a [range of UTF-16 code units](Text::utf16_to_chars).
    pub fn mark_utf16(&mut self, range: Range<usize>, key: &str, value: impl Into<Scalar>, expand: Expand) {
        self.mark(self.utf16_to_chars(range), key, value, expand);
    }

    /// Like [`unmark`](Self::unmark), for a [range of UTF-16 code units](Text::utf16_to_chars).
    pub fn unmark_utf16(&mut self, range: Range<usize>, key: &str, expand: Expand) {
        self.unmark(self.utf16_to_chars(range), key, expand);
    }

    /// Like [`attributes`](Self::attributes), for the character that contains a UTF-16 code unit.
    pub fn attributes_utf16(&self, pos: usize) -> Attributes<'_> {
        self.attributes(self.utf16_to_char(pos))
    }

    /// Like [`attributes_for_insert`](Self::attributes_for_insert), at a position in UTF-16 code units.
    pub fn attributes_for_insert_utf16(&self, pos: usize) -> Attributes<'_> {
        self.attributes_for_insert(self.utf16_to_char(pos))
    }
}

/// Converts a position in UTF-16 code units to characters; `None` if it is past the end of the text.
pub(super) fn char_within(text: &Text, pos: usize) -> Option<usize> {
    (pos <= text.len_utf16()).then(|| text.utf16_to_char(pos))
}
