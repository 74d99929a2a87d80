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

    /// What it may read, without the attachments that it may not write and has not `asked` for one by one.
    ///
    /// A file stays when its reference is deleted. So an app that may only read must know a file's hash to get it, and cannot
    /// list the others. A daemon stores the files for its own apps, and gets all.
    pub(crate) fn readable_with_known_files(&self, asked: &Interest) -> Interest {
        // The parts of one file start with `h/HASH/` or, with the random id that its head tells, `p/ID/`.
        let is_of_one_file = |prefix: &String| {
            prefix.split(DocId::PART_MARK).nth(2).is_some_and(|rest| rest.matches('/').count() >= 2)
        };
        let mut known = Interest { prefixes: asked.prefixes.clone(), names: Vec::new() };
        known.prefixes.retain(is_of_one_file);
        let mut docs = self.read.clone();
        docs.prefixes.retain(|prefix| self.daemon || !prefix.starts_with(DocId::PART_MARK));
        docs.join(&known.meet(&self.read)).join(&self.write)
    }
}
