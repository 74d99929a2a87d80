//! [`Snapshot`]: a whole document on its way out of a store or into one, as in a backup.

use crdt::doc::AnyDoc;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Document, Kind};
use crdt::{Delta, ReplicaId, Replicated, VersionVector};

/// A whole document, or the tombstone of a deleted one.
#[derive(Debug)]
pub struct Snapshot {
    /// The id under which it is stored.
    pub doc: DocId,
    /// Its format; `Kind::DELETED` for a tombstone.
    pub kind: Kind,
    /// Brings an empty document to this one's version.
    pub delta: Delta,
    /// When its untrimmed events arrived, oldest first. Empty unless it has a retention period.
    pub arrivals: Vec<Arrival>,
}

/// The delta with which a compaction replaces all others of a document. That of a large `Doc` is compact, so it loads
/// lazily.
pub fn joined_delta(content: &AnyDoc) -> Delta {
    content.in_blocks().unwrap_or_else(|| content.delta_since(&VersionVector::new()))
}

/// Checks a [`joined_delta`] that was decoded again, before it replaces anything.
///
/// # Errors
/// Says why it does not load back to the version of `content`, which would be a bug and not a disk fault.
pub fn check_joined(mut joined: Delta, content: &AnyDoc) -> Result<(), String> {
    let empty = || AnyDoc::create(content.kind(), ReplicaId::MIN).ok_or("unknown kind of document");
    if AnyDoc::is_compact(content.kind(), &joined) {
        // What a new peer would get decodes every block, and is refused if one is malformed.
        let mut lazy = empty()?;
        lazy.apply_stored(&joined).map_err(|error| error.to_string())?;
        joined = lazy.delta_since(&VersionVector::new());
    }
    let mut copy = empty()?;
    copy.verify(&joined).and_then(|()| copy.apply_stored(&joined)).map_err(|error| error.to_string())?;
    if copy.version() != content.version() {
        return Err("the snapshot does not load back to the same version".to_owned());
    }
    Ok(())
}

/// The events of a document that reached the daemon between two times, in milliseconds since 1970.
#[derive(Debug)]
pub struct Arrival {
    /// When the earliest of them arrived.
    pub first_ms: u64,
    /// When the latest of them arrived.
    pub last_ms: u64,
    /// For each author of these events, the last event that the document had before them.
    pub authors: SortedMap<ReplicaId, u64>,
}

impl Snapshot {
    /// Encodes all of `content`, without times of arrival.
    pub fn of(doc: DocId, content: &AnyDoc) -> Self {
        Snapshot {
            doc,
            kind: content.kind(),
            delta: content.delta_since(&VersionVector::new()),
            arrivals: Vec::new(),
        }
    }

    /// About how many bytes it takes, in a backup or in memory.
    pub fn size(&self) -> usize {
        self.doc.as_str().len() + self.delta.body.len() + size_of_val(self.delta.spans.as_slice())
    }
}
