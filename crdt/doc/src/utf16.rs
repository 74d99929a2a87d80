//! Positions in UTF-16 code units, as editors in JavaScript, Java, C# and Qt count them.
//!
//! Each method here converts its positions to characters in `O(log n)`, and calls the method of the same name
//! without the suffix `_utf16`. Documents store characters, so replicas need not agree on a unit.

mod quill;

use std::ops::Range;

use super::{Attributes, Cursor, Doc, Expand, Scalar, Spans, TextMut};
use crate::text::{Side, Text};

pub use quill::patches_to_delta_utf16;

impl Text {
    /// Converts a range of UTF-16 code units to the characters that it touches. An end inside a surrogate
    /// pair therefore includes that whole character. An empty or reversed range gives an empty range at
    /// [`utf16_to_char`](Self::utf16_to_char) of its start. `O(log n)`.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "a👋b"));
    /// let note = doc.text("note").unwrap();
    /// assert_eq!(note.utf16_to_chars(1..3), 1..2);
    /// assert_eq!(note.utf16_to_chars(2..4), 1..3); // starts inside the emoji
    /// assert_eq!(note.utf16_to_chars(2..2), 1..1);
    /// ```
    pub fn utf16_to_chars(&self, range: Range<usize>) -> Range<usize> {
        let start = self.utf16_to_char(range.start);
        if range.is_empty() {
            return start..start;
        }
        start..(self.utf16_to_char(range.end - 1) + 1).min(self.len())
    }

    /// Like [`slice`](Self::slice), for a [range of UTF-16 code units](Self::utf16_to_chars).
    pub fn slice_utf16(&self, range: Range<usize>) -> String {
        self.slice(self.utf16_to_chars(range))
    }
}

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
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::Expand};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "👋!"));
    /// doc.transact(0, |tx| tx.text("note").insert_with_utf16(2, "hi", [("bold", true)], |_| Expand::After));
    /// assert_eq!(doc.spans("note").unwrap().nth(1).unwrap().range_utf16(), 2..4);
    /// ```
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

/// Cursors and formatting at positions in UTF-16 code units. A position inside a surrogate pair means the
/// start of that character.
impl Doc {
    /// Like [`cursor`](Self::cursor), at a position in UTF-16 code units. In a list, `index` counts elements.
    /// The cursor itself has no unit: another replica can read it with either [`position`](Self::position) or
    /// [`position_utf16`](Self::position_utf16).
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, text::Side};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| tx.text("note").insert(0, "👋 hello"));
    /// let cursor = doc.cursor_utf16("/note", 3, Side::Before).unwrap();
    /// doc.transact(0, |tx| tx.text("note").insert(0, "🎉"));
    /// assert_eq!(doc.position_utf16(&cursor), Some(("/note".into(), 5)));
    /// ```
    pub fn cursor_utf16(&self, pointer: &str, index: usize, side: Side) -> Option<Cursor> {
        let index = match self.text(pointer).filter(|text| !text.is_empty()) {
            Some(text) => char_within(text, index)?,
            None => index,
        };
        self.cursor(pointer, index, side)
    }

    /// Like [`position`](Self::position), in UTF-16 code units. In a list, the index counts elements.
    pub fn position_utf16(&self, cursor: &Cursor) -> Option<(String, usize)> {
        let (pointer, index) = self.position(cursor)?;
        let text = self.text(&pointer).filter(|_| !cursor.is_in_list());
        let index = text.map_or(index, |text| text.char_to_utf16(index));
        Some((pointer, index))
    }

    /// Like [`spans_in`](Self::spans_in), for a [range of UTF-16 code units](Text::utf16_to_chars).
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::Expand};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.text("note").insert(0, "👋 hello");
    ///     tx.text("note").mark_utf16(3..8, "bold", true, Expand::After);
    /// });
    /// let ranges: Vec<_> = doc.spans_in_utf16("note", 0..5).unwrap().map(|span| span.range_utf16()).collect();
    /// assert_eq!(ranges, [0..3, 3..5]);
    /// assert!(doc.attributes_utf16("note", 2).unwrap().is_empty());
    /// assert!(doc.attributes_for_insert_utf16("note", 8).unwrap().get("bold").is_some());
    /// ```
    pub fn spans_in_utf16(&self, pointer: &str, range: Range<usize>) -> Option<Spans<'_>> {
        self.spans_in(pointer, self.text(pointer)?.utf16_to_chars(range))
    }

    /// Like [`attributes`](Self::attributes), for the character that contains a UTF-16 code unit.
    pub fn attributes_utf16(&self, pointer: &str, pos: usize) -> Option<Attributes<'_>> {
        self.attributes(pointer, self.text(pointer)?.utf16_to_char(pos))
    }

    /// Like [`attributes_for_insert`](Self::attributes_for_insert), at a position in UTF-16 code units.
    pub fn attributes_for_insert_utf16(&self, pointer: &str, pos: usize) -> Option<Attributes<'_>> {
        self.attributes_for_insert(pointer, char_within(self.text(pointer)?, pos)?)
    }
}

/// Converts a position in UTF-16 code units to characters; `None` if it is past the end of the text.
fn char_within(text: &Text, pos: usize) -> Option<usize> {
    (pos <= text.len_utf16()).then(|| text.utf16_to_char(pos))
}
