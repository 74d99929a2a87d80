//! The edits that an editor makes through an [`Outline`].

use super::{marks, write};
use crate::api::doc::Doc;
use crate::api::edit::TextMut;
use crate::api::read::cursor::Cursor;
use crate::blocks::deleted::deleted_neighbour;
use crate::blocks::edit::Edit;
use crate::blocks::error::{BlocksError, invalid, parse_json};
use crate::blocks::inline::Content;
use crate::blocks::outline::Outline;
use crate::blocks::pieces::Kind;
use crate::blocks::view::View;

impl Outline {
    /// Replaces rows. The outline must be up to date, and needs a refresh afterwards.
    ///
    /// # Errors
    /// The edit is not valid; the text is then unchanged.
    pub fn write(&self, text: &mut TextMut<'_>, edit: &str) -> Result<(), BlocksError> {
        write(text, self, Edit::parse(edit, self.schema())?)
    }

    /// Whether a cursor is in a deleted block, and so has no place that is shown. It must belong to this text.
    pub fn is_in_deleted_block(doc: &Doc, pointer: &str, cursor: &Cursor) -> bool {
        View::of(doc, pointer).and_then(|view| deleted_neighbour(view, cursor)).is_some()
    }

    /// Types at such a cursor, which brings its block back. Returns the index after the new text.
    pub fn type_in_deleted_block(text: &mut TextMut<'_>, cursor: &Cursor, typed: &str) -> Option<usize> {
        let left = deleted_neighbour(View::editing(text), cursor).filter(|left| text.can_reference(*left))?;
        let first = (!typed.is_empty()).then(|| text.insert_exactly(Some(left), typed))?;
        Some(text.char_to_utf16(text.position_of(first)? + typed.chars().count()))
    }

    /// Replaces the content between two offsets in one row with a list of inline nodes. Its time does not depend on
    /// the number of rows. Returns false, without an edit, if the change needs [`write`](Self::write).
    ///
    /// # Errors
    /// The content is not valid; the text is then unchanged.
    pub fn splice(
        &self,
        text: &mut TextMut<'_>,
        from: usize,
        to: usize,
        nodes: &str,
    ) -> Result<bool, BlocksError> {
        let nodes = parse_json(nodes)?;
        let content = Content::parse(
            nodes.as_array().ok_or_else(|| invalid("the content is not a list"))?,
            self.schema(),
        )?;
        if text.len() != self.text_len() {
            return Err(BlocksError::Stale);
        }
        let Some((row, mut start)) = self.row_at(from).filter(|_| from <= to) else { return Ok(false) };
        let mut pieces = self.pieces_of(row).peekable();
        if pieces.peek().is_none_or(|first| first.head.kind != Kind::Marked && start == 0) {
            return Ok(false);
        }
        // New text goes behind the character before it, and so into the earlier piece where two meet.
        let Some(piece) = pieces.find(|piece| {
            start
                .checked_sub(piece.content16().len())
                .filter(|rest| *rest > 0)
                .map(|rest| start = rest)
                .is_none()
        }) else {
            return Ok(false);
        };
        let (own, is_last) = (piece.content16(), pieces.peek().is_none());
        let range16 = own.start + start..own.start + start + (to - from);
        if range16.end > own.end || (range16 == own && content.chars.is_empty()) {
            return Ok(false);
        }
        let range = text.utf16_to_chars(range16.clone());
        let inserted = range.start..range.start + content.chars.len();
        if !inserted.is_empty() {
            let left = range.start.checked_sub(1).and_then(|left| text.dot_at(left));
            text.insert_exactly(left, &content.text(0..content.chars.len()));
        }
        text.delete(inserted.end..inserted.end + range.len());
        let is_whole = is_last && range16.end == own.end;
        marks::write(
            text,
            self.schema(),
            &[marks::Row { content: &content, ranges: vec![inserted], is_whole, is_new: false }],
        );
        Ok(true)
    }
}
