//! Reads the formatting of texts, and makes and finds cursors.

use std::ops::Range;

use super::Doc;
use crate::api::read::cursor::Cursor;
use crate::api::read::spans::{Attributes, Spans, attributes_at};
use crate::api::utf16::char_within;
use crate::text::Side;
use crate::value::Value;

impl Doc {
    /// The text at a JSON pointer, or at a root, in pieces with uniform attributes. `None` if nothing was ever
    /// written there. `O(m log n)` for `m` marks, without copying the text.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::Expand};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.text("note").insert(0, "The fox jumped.");
    ///     tx.text("note").mark(4..7, "bold", true, Expand::After);
    /// });
    /// let html: String = doc.spans("note").unwrap().map(|span| match span.attributes().get("bold") {
    ///     Some(_) => format!("<b>{span}</b>"),
    ///     None => span.to_string(),
    /// }).collect();
    /// assert_eq!(html, "The <b>fox</b> jumped.");
    /// ```
    pub fn spans(&self, pointer: &str) -> Option<Spans<'_>> {
        self.spans_in(pointer, 0..usize::MAX)
    }

    /// Like [`spans`](Self::spans), for the characters in a range that exist.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// # use crdt::doc::Expand;
    /// doc.transact(0, |tx| {
    ///     tx.text("note").insert(0, "hello world");
    ///     tx.text("note").mark(0..5, "bold", true, Expand::After);
    /// });
    /// let pieces: Vec<String> = doc.spans_in("note", 3..8).unwrap().map(|span| span.to_string()).collect();
    /// assert_eq!(pieces, ["lo", " wo"]);
    /// ```
    pub fn spans_in(&self, pointer: &str, range: Range<usize>) -> Option<Spans<'_>> {
        Spans::at_pointer(&self.state, pointer, range)
    }

    /// The attributes of the character at `pos` in the text at a JSON pointer, or at a root. `None` if there is no
    /// such character. `O(log m · log n)` for `m` marks, and the marks over the character.
    pub fn attributes(&self, pointer: &str, pos: usize) -> Option<Attributes<'_>> {
        let (text, index) = self.state.rich_text(pointer)?;
        (pos < text.len()).then(|| attributes_at(index, text, pos, false))
    }

    /// The attributes that a character inserted at `pos` would have: what a toolbar shows for a cursor. `None` if
    /// there is no text, or if it ends before `pos`. Costs the same as [`attributes`](Self::attributes).
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::Expand};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.text("note").insert(0, "bold");
    ///     tx.text("note").mark(0..4, "bold", true, Expand::After);
    /// });
    /// assert!(doc.attributes_for_insert("note", 0).unwrap().is_empty());
    /// assert!(doc.attributes_for_insert("note", 4).unwrap().get("bold").is_some());
    /// ```
    pub fn attributes_for_insert(&self, pointer: &str, pos: usize) -> Option<Attributes<'_>> {
        let (text, index) = self.state.rich_text(pointer)?;
        (pos <= text.len()).then(|| attributes_at(index, text, pos, true))
    }

    /// The text at a JSON pointer, or at a root, as a Quill delta: a list of `{"insert": …, "attributes": …}`.
    /// [`TextMut::apply_delta`](crate::TextMut::apply_delta) applies it. `None` if nothing was ever written there.
    /// It contains no lengths, so it suits editors of any unit.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::Expand};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// doc.transact(0, |tx| {
    ///     tx.text("note").insert(0, "The fox");
    ///     tx.text("note").mark(4..7, "bold", true, Expand::After);
    /// });
    /// let json = r#"[{"insert":"The "},{"attributes":{"bold":true},"insert":"fox"}]"#;
    /// assert_eq!(doc.to_delta("note").unwrap().to_string(), json);
    /// ```
    pub fn to_delta(&self, pointer: &str) -> Option<Value> {
        self.spans(pointer).map(Spans::into_delta)
    }

    /// A cursor before the `index`-th character of the text, or element of the list, at a JSON pointer or in the root
    /// of that name. `side` is the neighbour that it is anchored to; if there is none, the cursor stays at the start
    /// or the end. `None` if there is no text or list. `O(log n)`.
    pub fn cursor(&self, pointer: &str, index: usize, side: Side) -> Option<Cursor> {
        Cursor::new(&self.state, pointer, index, side)
    }

    /// Where a cursor is now: the JSON pointer of its text or list, and the index. `None` if that is not here, if the
    /// cursor comes from a replica that has seen more, or if its deleted neighbour has been [dropped](Self::expire_tombstones).
    /// `O(log n)`; if the neighbour is deleted, plus the search for a restored copy.
    pub fn position(&self, cursor: &Cursor) -> Option<(String, usize)> {
        let restored =
            self.observers.undo_log().and_then(|log| cursor.locate_restored(&self.state, log.ids()));
        restored.or_else(|| cursor.locate(&self.state))
    }

    /// Like [`cursor`](Self::cursor), at a position in UTF-16 code units. One inside a surrogate pair means
    /// the start of that character. In a list, `index` counts elements.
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

    /// Like [`spans_in`](Self::spans_in), for a [range of UTF-16 code units](crate::text::Text::utf16_to_chars).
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
