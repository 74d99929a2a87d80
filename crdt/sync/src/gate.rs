//! [`Gate`]: lets the shell refuse a client's edits, and tells the client why.

use std::fmt::Debug;

use crate::DocId;

/// How many bytes a change must free to pass a gate that has no room, and to be worth a compaction of its own.
#[doc(hidden)]
pub const LARGE_VALUE: usize = 256 << 10;
/// The largest delta that can pass a gate that has no room. It is a fraction of what it frees, which bounds the excess
/// even if the history keeps the values.
#[doc(hidden)]
pub const MAX_FREEING_DELTA: usize = LARGE_VALUE / 4;

/// Decides whether a client may add to a document, for example within a quota. See
/// [`Node::set_gate`](crate::Node::set_gate).
pub trait Gate: Debug + Send + Sync {
    /// Called before a delta of this size with new events is applied. It is not called for the deletion of a document.
    ///
    /// # Errors
    /// The reason for the refusal. The node reports it on both sides as [`Output::Refused`](crate::Output::Refused), and takes no
    /// more deltas for the document from this link. The client keeps its edits, and sends them again on its
    /// next link.
    fn admit(&self, doc: &DocId, bytes: usize) -> Result<(), String>;

    /// Whether such a delta would be admitted, without counting or reporting it. If not, the node still takes one of at
    /// most 64 KiB that [frees](crate::Document::freed_bytes) at least 256 KiB, even after a refusal.
    fn has_room(&self, doc: &DocId, bytes: usize) -> bool {
        let _ = (doc, bytes);
        true
    }

    /// Called before any change to a document, also one that deletes it, frees room or comes from a daemon.
    ///
    /// # Errors
    /// The reason why the document cannot be changed at all. It is reported as for [`admit`](Self::admit).
    fn check_writable(&self, doc: &DocId) -> Result<(), String> {
        let _ = doc;
        Ok(())
    }
}
