//! Edits a text so that it reads as a given tree, and keeps all that the two have in common.
//!
//! | module | job |
//! |---|---|
//! | `wanted` | the tree to write, from an edit and the rows around it |
//! | `characters` | finds the stored characters that stay |
//! | `grid`, `identity` | finds the rows, columns, blocks and containers that stay |
//! | `fields` | writes their changed fields, and the descriptions on markers |
//! | `sequence` | finds what must move |
//! | `remains` | marks the text of deleted and joined blocks |
//! | `rows` | deletes, joins, moves, splits and inserts |
//! | `marks` | writes the marks and inline nodes of the content |
//! | `editor` | the entry points for an editor, with a shortcut for typing |
//! | `anchors` | the places and ranges that those edits use |
//! | `ascending` | the longest ascending subsequence, which is what need not move |

mod anchors;
mod ascending;
mod characters;
mod editor;
mod fields;
mod grid;
mod identity;
mod marks;
mod remains;
mod rows;
mod sequence;
mod wanted;

use serde_json::Value as Json;

use super::error::BlocksError;
use super::outline::Outline;
use super::pieces::View;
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
