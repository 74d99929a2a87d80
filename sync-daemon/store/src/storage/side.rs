//! Side records: durable key-value pairs that are not documents, and are not replicated.

/// The namespace of a side record. Its number is the first byte of the stored key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Space {
    /// How far the daemon's own readers of the change feed have got.
    Cursors = 0,
    /// The results of writes with an idempotency key.
    Idempotency = 1,
    /// Saved versions of documents.
    Versions = 2,
    /// The leases of users.
    Leases = 3,
    /// The leases with which daemons on one store decide who does a job.
    Roles = 4,
    /// The revocations and the copy of an identity provider's keys, in a shared store.
    Auth = 5,
    /// What the daemons on a shared store tell each other for quotas.
    Quotas = 6,
    /// The clock, the time marks and the notices of retention, in a shared store.
    Retention = 7,
    /// The [uptime](crate::uptime) of the store.
    Clock = 8,
    /// The states that writers have read, and may name as the base of a write.
    Bases = 9,
    /// The last states of deleted documents that had edits which the deleter had not seen.
    Dropped = 10,
    /// The members as release 0.5.0 kept them. They move into the table of members.
    Members = 11,
    /// The table of members, in a shared store.
    MemberTable = 12,
    /// Whether an app may write the documents that it has opened.
    Rights = 13,
    /// What a daemon needs to delete prefixes: how far others have confirmed its edits, and when each folder was last written.
    Prefixes = 14,
    /// The name of the daemon's cluster.
    Cluster = 15,
}

impl Space {
    /// The key under which a record of this space is stored.
    pub fn key(self, key: &[u8]) -> Vec<u8> {
        [&[self as u8], key].concat()
    }
}

/// A change to a side record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SideWrite {
    /// Sets the value of a key.
    Put(Space, Vec<u8>, Vec<u8>),
    /// Removes a key, if it exists.
    Delete(Space, Vec<u8>),
}

/// A key and its value.
pub type SideRecord = (Vec<u8>, Vec<u8>);

/// The first `limit` side records whose keys start with `prefix` and come after `after`.
#[derive(Clone, Debug)]
pub struct SideScan {
    /// The only key space that is scanned.
    pub space: Space,
    /// Empty to match every key of the space.
    pub prefix: Vec<u8>,
    /// The last key of the previous page; `None` for the first page.
    pub after: Option<Vec<u8>>,
    /// The most records to return.
    pub limit: usize,
    /// If not, the values are returned empty.
    pub with_values: bool,
}

/// A compare-and-set of a side record.
#[derive(Clone, Debug)]
pub struct Swap {
    /// The key space that the record belongs to.
    pub space: Space,
    /// The record's key within `space`.
    pub key: Vec<u8>,
    /// `None` if the record must not exist.
    pub old: Option<Vec<u8>>,
    /// The value to store if the present one is `old`.
    pub new: Vec<u8>,
}

impl Swap {
    /// The write of the new value, without the comparison.
    pub fn into_write(self) -> SideWrite {
        SideWrite::Put(self.space, self.key, self.new)
    }
}
