//! Writes whole values into a document, or makes only the edits that turn its content into a new value.
//!
//! A value is first converted to a `Node` and checked, so the edits that follow cannot fail.
//!
//! | file | contents |
//! |---|---|
//! | `write.rs` | `put_value` and `reconcile`, and how they follow a path |
//! | `update.rs`, `changes.rs` | `update`, and how it separates the user's changes from what reading has added |
//! | `moved.rs` | how `update` recognizes a record in another list or under another key |
//! | `relocation.rs` | how the records that a shape calls movable are moved there |
//! | `pointer.rs` | `delete_value`, `move_element` and `hydrate`, and how to reach the map or list that holds a path |
//! | `excerpt.rs`, `restore.rs` | a copy of a part of a document with its types and marks, and how it is written back |
//! | `arrangement.rs` | where the containers of such a copy were |
//! | `formatted.rs` | how to reach the text at a path, and to give it runs with marks |
//! | `initial.rs`, `twins.rs` | `Doc::initialize`, and how it unites the records of two versions of an app |
//! | `template.rs` | how content with which several replicas start a key counts once |
//! | `empty.rs` | how `put_value` writes a value without content |
//! | `shape.rs` | `Shape`, which names the texts, counters, flags, sets and list keys in a value |
//! | `map.rs`, `list.rs`, `tree.rs` | the edits of each kind of container |
//! | `matching.rs` | which new list element continues which old one |
//! | `identity.rs`, `likeness.rs` | the id and the hash of a list element, and what two elements have in common |
//! | `text.rs` | `TextMut::set` and `diff_text` |
//! | `diff.rs`, `long_diff.rs` | the diff of two sequences, and how long ones are divided for it |

#[cfg(feature = "serde")]
mod arrangement;
#[cfg(feature = "serde")]
mod carried;
#[cfg(feature = "serde")]
mod changes;
#[cfg(feature = "serde")]
mod defaults;
#[cfg(feature = "serde")]
mod empty;
#[cfg(feature = "serde")]
mod excerpt;
#[cfg(feature = "serde")]
mod formatted;
#[cfg(feature = "serde")]
mod initial;
#[cfg(feature = "serde")]
mod initial_type;
#[cfg(feature = "serde")]
mod list;
#[cfg(feature = "serde")]
mod map;
#[cfg(feature = "serde")]
mod moved;
#[cfg(feature = "serde")]
mod pointer;
#[cfg(feature = "serde")]
mod relocation;
#[cfg(feature = "serde")]
mod restore;
#[cfg(feature = "serde")]
mod shape;
#[cfg(feature = "serde")]
mod template;
mod text;
#[cfg(feature = "serde")]
mod tree;
#[cfg(feature = "serde")]
mod twins;
#[cfg(feature = "serde")]
mod update;
#[cfg(feature = "serde")]
mod write;

#[cfg(feature = "serde")]
pub use crate::matching::elements::{
    BLOCK_ID_ATTRIBUTES, ElementMatch, Passage, match_elements, match_elements_by, match_passages,
};
#[cfg(feature = "serde")]
pub use excerpt::Excerpt;
#[cfg(feature = "serde")]
pub use shape::Shape;
pub use text::{diff_lines, diff_text};
