//! Rich text as a tree of blocks, which is read and written as the JSON of ProseMirror.
//!
//! The whole tree is stored in one text and its marks, so splitting, joining, wrapping and moving a block never copy a
//! character. `docs/internals/rich-text-format.md` describes the stored form and the reasons for it.
//!
//! | module | job |
//! |---|---|
//! | `format`, `node`, `description`, `order` | the stored attributes and the JSON in them |
//! | `view`, `anchors`, `deleted` | read marks, place them, and find the blocks that deleted characters were in |
//! | `schema`, `placeholders` | what an editor knows, and how it carries the rest |
//! | `pieces` | cuts the text at markers, slots and the remains of deleted blocks |
//! | `slots`, `lines` | follow moves and joins, which gives the blocks without children in order |
//! | `containers`, `gather` | find the ancestors of those, and bring the lines of each together |
//! | `tree`, `table`, `layout` | nest them, and make each table a rectangle |
//! | `first_form` | translates what the first release has written |
//! | `sections`, `outline` | keep the result up to date for an editor, one part at a time |
//! | `inline`, `inline_node` | the content of a block, and the nodes in it |
//! | `edit`, `json` | convert an editor's edit, and a whole document |
//! | `erasure` | decides which marks on deleted characters must stay |
//! | `write` | edits the text so that it reads as a given tree |

mod anchors;
mod containers;
mod deleted;
mod description;
mod edit;
mod erasure;
mod error;
mod first_form;
mod format;
mod gather;
mod inline;
mod inline_node;
mod json;
mod layout;
mod lines;
mod node;
mod order;
mod outdated;
mod outline;
mod pieces;
mod placeholders;
mod schema;
mod sections;
mod slots;
mod table;
mod tree;
mod view;
mod write;

use crdt_core::{Replicated, VersionVector};
use serde_json::Value as Json;

use crate::api::doc::Doc;
use crate::api::doc::derived::{derive, derive_in};
use crate::api::edit::{MapMut, TextMut};
use crate::api::read::spans::TextSpan;
use crate::graph::derived::{Family, Purpose};
use crate::state::initial::InitialContent;
use crate::value::Value;
use crate::value::pointer::keys_of;
use edit::Edit;
pub(crate) use erasure::spare_structure;
pub(crate) use outdated::{changes_attribute, copies_attributes, outdated_copies};
use view::View;

pub use error::BlocksError;
#[doc(hidden)]
pub use inline::Runs;
#[doc(hidden)]
pub use node::CELL_TYPES;
#[doc(hidden)]
pub use outline::{Outline, Splice};

impl Doc {
    /// The rich text at a JSON pointer or root key, as the JSON of a ProseMirror document. `None` if nothing was ever
    /// written there. Each line of a plain text is a paragraph.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let content = serde_json::json!({"type": "doc", "content": [
    ///     {"type": "heading", "attrs": {"level": 1}, "content": [{"type": "text", "text": "Trip"}]},
    /// ]});
    /// doc.transact(0, |tx| tx.text("body").set_blocks(&content))?;
    /// assert_eq!(doc.blocks("body"), Some(content));
    /// # Ok::<(), crdt::doc::BlocksError>(())
    /// ```
    pub fn blocks(&self, pointer: &str) -> Option<Json> {
        View::of(self, pointer).map(json::of_text)
    }

    /// Whether a rich text has blocks that are stored as inline nodes. Writing its own JSON repairs it.
    #[doc(hidden)]
    pub fn has_blocks_in_text(&self, pointer: &str) -> bool {
        View::of(self, pointer).is_some_and(json::has_blocks_in_text)
    }

    /// Gives a rich text that was never written its first content, and returns whether it did. Any number of replicas
    /// can do so without having synced, and equal content appears once. It is not an edit of this replica, and cannot
    /// be undone.
    ///
    /// If a sync shows that others have filled the text without this content, that is a conflict with
    /// [`Rule::InitialContent`](crate::Rule::InitialContent). The next call on any replica withdraws the content unless
    /// somebody has edited it, and then returns `true` too.
    ///
    /// # Errors
    /// Those of [`set_blocks`](TextMut::set_blocks), and a text inside a list or tree.
    pub fn initialize_blocks(&mut self, pointer: &str, content: &Json) -> Result<bool, BlocksError> {
        self.initialize_text(pointer, json::to_edit(content, &Outline::default())?)
    }

    fn initialize_text(&mut self, pointer: &str, edit: Edit) -> Result<bool, BlocksError> {
        let keys = keys_of(pointer);
        let Some((key, maps)) = keys.split_last() else { return Err(BlocksError::NotInMap) };
        if self.text(pointer).is_some() || self.get(pointer).is_some_and(|value| value != "".into()) {
            return self.withdraw_blocks(pointer);
        }
        let mut above = pointer.match_indices('/').map(|(end, _)| self.get(&pointer[..end])).skip(1);
        if above.any(|value| value.is_some_and(|value| !matches!(value, Value::Map(_)))) {
            return Err(BlocksError::NotInMap);
        }
        // The edit has been checked, so writing it to an empty text cannot fail.
        let (empty, edit) = (Outline::default(), Edit { is_initial: true, ..edit });
        fn descend(map: &mut MapMut<'_>, keys: &[String], edit: &dyn Fn(&mut MapMut<'_>)) {
            match keys.split_first() {
                Some((key, rest)) => descend(&mut map.map(key), rest, edit),
                None => edit(map),
            }
        }
        let family = Family::new(Purpose::InitialBlocks, keys.join("/").as_bytes());
        let events = derive(family, &VersionVector::new(), &|tx| {
            descend(tx, maps, &|map| drop(write::write(&mut map.text(key), &empty, edit.clone())));
        });
        let is_new = !events.is_known_to(self.version());
        self.apply(&events).map_err(|_| BlocksError::Stale)?;
        Ok(is_new)
    }

    fn withdraw_blocks(&mut self, pointer: &str) -> Result<bool, BlocksError> {
        let Some(path) = self.state().text_path(pointer) else { return Ok(false) };
        let edits = InitialContent::of(self.state()).block_withdrawals(&path);
        if edits.is_empty() {
            return Ok(false);
        }
        let family = Family::new(Purpose::Withdrawal, &path.to_bytes());
        let events = derive_in(family, self.state(), &|tx| {
            for edit in &edits {
                tx.withdraw(edit);
            }
        });
        self.apply(&events).map_err(|_| BlocksError::Stale)?;
        Ok(true)
    }
}

impl Outline {
    /// Like [`Doc::initialize_blocks`], with an edit of an outline that has no rows.
    ///
    /// # Errors
    /// Those of `initialize_blocks`.
    pub fn initialize(&self, doc: &mut Doc, pointer: &str, edit: &str) -> Result<bool, BlocksError> {
        doc.initialize_text(pointer, Edit::parse(edit, self.schema())?)
    }
}

impl TextMut<'_> {
    /// Changes the text to the rich text that this JSON of a ProseMirror document describes. Blocks, rows, columns and
    /// characters that the two have in common stay, so that cursors and concurrent edits do too. A block with an
    /// attribute such as `id` continues the one with the same id, whatever its text is.
    ///
    /// There is no schema here. A node holds inline content if it has a text, or if it is a `paragraph` or `heading`.
    /// So does one of a type that has text elsewhere and blocks nowhere. All marks but `link` grow at their end.
    ///
    /// # Errors
    /// See [`BlocksError`]; the text is then unchanged.
    pub fn set_blocks(&mut self, content: &Json) -> Result<(), BlocksError> {
        let outline = Outline::of(View::editing(self));
        write::write(self, &outline, json::to_edit(content, &outline)?)
    }

    /// Whether [`set_blocks`](Self::set_blocks) accepts this content.
    ///
    /// # Errors
    /// Those of `set_blocks`.
    #[doc(hidden)]
    pub fn check_blocks(content: &Json) -> Result<(), BlocksError> {
        json::to_edit(content, &Outline::default()).map(drop)
    }
}

/// The JSON of a text for the rich view of a document; `None` if the text has no blocks.
pub(crate) fn value_of(doc: &Doc, pointer: &str) -> Option<Value> {
    let view = View::of(doc, pointer)?;
    let has_block = |span: TextSpan<'_>| span.attributes().get(format::BLOCK).is_some();
    view.structure(0..usize::MAX).any(has_block).then(|| Value::from_json(&json::of_text(view)).ok())?
}
