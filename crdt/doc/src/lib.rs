//! The documents, texts and event graph of the `crdt` crate. The module `crdt::doc` introduces them.
//!
//! Depend on `crdt`, which re-exports the public interface. Everything else here may change in any release.

// The modules, from the bottom up. Each imports only those before it.
//
// compress     compression, the blocks of indexed files, and damage to them
// graph        the event graph, and derived ids
// text         the sequence CRDT
// value        plain values, pointers to them, and their serde and JSON forms
// matching     whether two values are the same record or block, and diffs; it knows no document
// state        the replicated state: containers, lists, trees, marks and texts
// encoding     the bytes of deltas, snapshots, files and incremental saves
// changes      what a transaction or merge has changed: patches, conflicts and inverse edits
// merge        computing, validating and applying deltas, also out of order
// history      past versions, rollbacks, and the edits of a replica that fell behind
// api          `Doc`, and the handles that read and edit one
// reconcile    the edits that turn a document into a given value
// blocks       rich text as a tree of blocks, on top of a text and its marks
// hosting      what a sync node needs of a document; `internal` exports it

mod api;
#[cfg(feature = "json")]
pub mod blocks;
mod changes;
mod compress;
mod encoding;
pub mod graph;
mod history;
mod hosting;
pub mod internal;
mod matching;
mod merge;
#[cfg(feature = "serde")]
mod reconcile;
mod state;
pub mod text;
mod value;

pub use api::doc::Doc;
pub use api::doc::history::Past;
pub use api::doc::storage::Loaded;
pub use api::doc::transaction::OpenTransaction;
pub use api::edit::moves::calls::MoveError;
pub use api::edit::moves::trash::Trashed;
pub use api::edit::{
    CounterMut, ExtremeMut, FlagMut, ListMut, LogMut, MapMut, RichTextError, SetMut, TextMut, TreeMut, Tx,
};
#[cfg(feature = "serde")]
pub use api::plain;
pub use api::read::container_id::ContainerId;
pub use api::read::cursor::Cursor;
pub use api::read::refs::{Ref, Segment};
pub use api::read::spans::{Attributes, Spans, TextSpan};
pub use api::read::tree::TreeView;
pub use api::rebase::Rebase;
pub use api::schema;
pub use api::undo::UndoManager;
pub use api::utf16::patches_to_delta_utf16;
pub use changes::change::{Candidate, Change, Conflict, MarkedRange, Move, Origin, Patch, Rule, TreePatch};
pub use changes::observers::subscribers::Subscription;
pub use changes::patch::PatchError;
pub use changes::undo::UndoOptions;
pub use graph::derived::is_derived_id;
pub use history::HistoryError;
pub use history::rebase::{RebasedChange, RebasedEdit};
#[cfg(feature = "serde")]
pub use matching::elements::{ElementMatch, match_elements, match_elements_by};
pub use matching::text::diff_text;
pub use merge::buffer::{BufferError, Delivery, DeltaBuffer};
#[cfg(feature = "serde")]
pub use reconcile::{Excerpt, Overlap, Shape};
pub use state::marks::Expand;
#[cfg(feature = "serde")]
pub use value::convert::{Unfit, ValueError, ValueErrorKind};
#[cfg(feature = "proptest")]
pub use value::strategy;
pub use value::{Scalar, Value};
