//! Edits a text so that it reads as a given tree, and keeps all that the two have in common.
//!
//! | module | job |
//! |---|---|
//! | `wanted` | the tree to write, from an edit and the rows around it |
//! | `characters` | finds the stored characters that stay |
//! | `grid`, `identity` | finds the rows, columns, blocks and containers that stay |
//! | `fields` | writes their changed fields, and the descriptions on markers |
//! | `sequence` | finds what must move |
//! | `rows` | deletes, joins, moves, splits and inserts |
//! | `marks` | writes the marks and inline nodes of the content |
//! | `anchors` | the places and ranges that those edits use |
//! | `ascending` | the longest ascending subsequence, which is what need not move |

mod anchors;
mod ascending;
mod characters;
mod fields;
mod grid;
mod identity;
mod marks;
mod rows;
mod sequence;
mod wanted;

use serde_json::Value as Json;

use super::error::{BlocksError, invalid};
use super::inline::Content;
use super::outline::{Outline, parse};
use super::pieces::{Kind, View};
use crate::api::doc::Doc;
use crate::api::edit::TextMut;
use characters::Matcher;
use identity::Ids;

pub(super) use wanted::Wanted;

/// Makes an edit that [`Wanted::parse`] describes.
pub(super) fn write(text: &mut TextMut<'_>, outline: &Outline, edit: &Json) -> Result<(), BlocksError> {
    if text.len() != outline.text_len() {
        return Err(BlocksError::Stale);
    }
    let mut wanted = Wanted::parse(edit, outline)?;
    let mut ids = Ids::new(text.next_event());
    let matcher = Matcher::new(&mut wanted, outline, View::editing(text));
    grid::identify(&mut wanted, outline, &matcher, &mut ids);
    matcher.match_the_rest(&mut wanted);
    identity::identify(&mut wanted, outline, &mut ids);

    fields::upgrade(text, outline);
    let changed = fields::write(text, outline, &mut wanted);
    let sequence = sequence::plan(&wanted, outline, &mut ids);
    rows::write(text, outline, &wanted, &sequence, &changed);
    Ok(())
}

impl Outline {
    /// Replaces rows. The outline must be up to date, and needs a refresh afterwards.
    ///
    /// # Errors
    /// The edit is not valid; the text is then unchanged.
    pub fn write(&self, text: &mut TextMut<'_>, edit: &str) -> Result<(), BlocksError> {
        write(text, self, &parse(edit)?)
    }

    /// Like [`Doc::initialize_blocks`], with an edit of an outline that has no rows.
    ///
    /// # Errors
    /// Those of `initialize_blocks`.
    pub fn initialize(&self, doc: &mut Doc, pointer: &str, edit: &str) -> Result<bool, BlocksError> {
        doc.initialize_text(pointer, self, &parse(edit)?)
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
        let nodes = parse(nodes)?;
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
