//! What is public only for the daemon and the npm package. Any of it can change in any release.

#[doc(no_inline)]
pub use crdt_core::internal::{apply_as_peer, sorted};
#[cfg(feature = "doc")]
#[doc(no_inline)]
pub use crdt_doc::internal::{
    BorrowedValue, DerivedPurpose, LazyValue, NodeNumber, ShownNode, escape_key, unescape_key,
};
#[cfg(feature = "json")]
#[doc(no_inline)]
pub use crdt_doc::internal::{CELL_TYPES, Outline, Runs, Splice};
#[cfg(feature = "serde")]
#[doc(no_inline)]
pub use crdt_doc::internal::{
    IdScope, Passage, Reading, ShapeRule, UNASSIGNED_IDS, ValueReader, block_id, change_structs, diff_lines,
    is_other_record, match_passages, merge_readings, record_id,
};
#[cfg(feature = "yjs")]
#[doc(no_inline)]
pub use crdt_interop::internal::edit;
#[cfg(feature = "automerge")]
#[doc(no_inline)]
pub use crdt_interop::internal::{SHARED_ACTOR_ID, with_formatting};
#[cfg(feature = "sync")]
#[doc(no_inline)]
pub use crdt_sync::internal::ReaderPolicy;
