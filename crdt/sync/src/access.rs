//! [`Access`]: what the peer on a link may read and write.
//!
//! To a peer with limited access, a node looks like one that carries only what the peer may read: it says so
//! in its greeting, compares only that, and ignores what the peer says about other documents. So a peer
//! cannot find out whether a document exists that it may not read. The peer is also told which documents it
//! may write, so that it does not send what would be rejected.

use crate::{DocId, Interest};

/// What a peer is allowed to do. See [`Node::limit`](crate::Node::limit).
///
/// ```
/// use crdt::sync::{Access, Interest};
/// let below = |prefix: &str| Interest { prefixes: vec![prefix.into()], names: vec![] };
/// let access = Access { read: below("menu/"), write: below("orders/"), daemon: false };
/// assert!(access.reads(&"orders/7".parse()?) && access.writes(&"orders/7".parse()?));
/// assert!(access.reads(&"menu/today".parse()?) && !access.writes(&"menu/today".parse()?));
/// assert!(!access.reads(&"wages".parse()?));
/// # Ok::<(), crdt::sync::BadDocId>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Access {
    /// The documents that it may read.
    pub read: Interest,
    /// The documents that it may read and write.
    pub write: Interest,
    /// Whether it may connect as a daemon. Daemons speak for others: they relay their edits and their
    /// acknowledgements.
    pub daemon: bool,
}

impl Access {
    /// Full access, as on links that were not [limited](crate::Node::limit).
    pub fn everything() -> Self {
        Access { read: Interest::everything(), write: Interest::everything(), daemon: true }
    }

    /// Whether it may read a document.
    pub fn reads(&self, doc: &DocId) -> bool {
        self.read.includes_by_name(doc) || self.writes(doc)
    }

    /// Whether it may write in a document.
    pub fn writes(&self, doc: &DocId) -> bool {
        self.write.includes_by_name(doc)
    }

    /// Everything that it may read.
    pub fn readable(&self) -> Interest {
        self.read.join(&self.write)
    }
}
