//! What a daemon needs in order to send its *readers* only what a document shows.
//!
//! A reader is an app, or a daemon whose permissions are limited. It gets deleted text as placeholders, which merge like
//! the text itself. A dead mark, such as the link on deleted text, has no such placeholder, because a late edit can
//! show it again. The daemon removes it with an edit before a reader would get it.

use std::fmt::Debug;

use crdt_core::{Delta, Span, VersionVector};

use crate::DocId;

/// A document that can be encoded without its deleted content.
pub trait Conceal {
    /// Whether something that these events have written may have been deleted or overwritten.
    fn has_deleted_among(&self, spans: &[Span]) -> bool;

    /// Whether an event after this version may have deleted or overwritten anything.
    fn has_deleted_since(&self, version: &VersionVector) -> bool;

    /// The delta between two versions. It may have all events after `since` instead.
    fn delta_between(&self, since: &VersionVector, until: &VersionVector) -> Delta;

    /// The whole document as a compact delta, if it is intact and gains from that form.
    fn to_compact(&self) -> Option<Delta>;

    /// Whether the document may have marks at all.
    fn may_have_marks(&self) -> bool;

    /// Whether these events may have written a mark that is dead now, or with `or_killed` have caused one to die.
    fn may_have_dead_marks_among(&self, spans: &[Span], or_killed: bool) -> bool;
}

/// The exceptions that a shell makes. See [`Node::set_reader_policy`](crate::Node::set_reader_policy).
pub trait ReaderPolicy: Debug + Send + Sync {
    /// Whether readers get the deleted content of a Yjs document.
    fn sends_deleted_yjs(&self, doc: &DocId) -> bool;

    /// Whether this daemon may edit a document.
    fn may_edit(&self, doc: &DocId) -> bool;
}
