//! Writes whole values into a document, or makes only the edits that turn its content into a new value.
//!
//! Each container takes two steps. Say that a list is to change like this:
//!
//! ```text
//! old  [{id: 1, done: false}, {id: 2}]
//! new  [{id: 3}, {id: 1, done: true}]
//! ```
//!
//! 1. [`plan`] decides what corresponds to what: the first new element continues nothing, and the second one continues
//!    the first old one.
//! 2. [`writer`] makes the edits: it deletes record 2 and inserts record 3. The two versions of record 1 are a
//!    [pair](plan::Pair) that takes the same two steps, which write only `done`.
//!
//! Restoring an [`Excerpt`] uses the same writer, with matches that are known from ids and container types.
//! A value is first converted to a `Node` and checked, so the edits that follow cannot fail.
//!
//! | module, which imports only those above it | contents |
//! |---|---|
//! | `shape` | `Shape`, which names the texts, counters, flags, sets and list keys in a value |
//! | `part` | the content of an excerpt |
//! | `defaults`, `unknown_members`, `changes` | how `update` separates the user's changes from what reading has added |
//! | `form` | how a form merges with the edits that have arrived while it was open |
//! | `plan`, `writer` | the two steps |
//! | `pointer`, `write` | how a path is followed, and what is checked at its end |
//! | `moves` | records that have changed their places |
//! | `initial` | `Doc::initialize`, and how it unites the records of two versions of an app |
//! | `calls` | `put_value`, `reconcile`, `update`, `restore` and the other public methods |

mod calls;
mod changes;
mod defaults;
mod form;
mod initial;
mod moves;
mod part;
mod plan;
mod pointer;
pub(crate) mod shape;
mod unknown_members;
mod write;
mod writer;

pub use calls::restore::Excerpt;
pub use calls::untyped::{Reading, change_structs, merge_readings};
pub use form::Overlap;
pub use moves::unread::Reader;
pub use shape::Shape;
