//! [`Gate`]: lets the shell refuse a client's edits, and tells the client why.

use std::fmt::Debug;

use crate::DocId;

/// Decides whether a client may add to a document, for example within a quota. See
/// [`Node::set_gate`](crate::Node::set_gate).
pub trait Gate: Debug + Send + Sync {
    /// Called before a delta of this size with new events is applied. Deleting a document is always allowed.
    ///
    /// # Errors
    /// The reason for the refusal. The node reports it on both sides as [`Output::Refused`](crate::Output::Refused), and takes no
    /// more deltas for the document from this link. The client keeps its edits, and sends them again on its
    /// next link.
    fn admit(&self, doc: &DocId, bytes: usize) -> Result<(), String>;
}
