//! The records that a backup consists of. They say nothing about how a store keeps its data.

use serde::{Deserialize, Serialize};
use sync_daemon_store::storage::snapshot::Snapshot;

use crate::versions::archive::Archived;

/// The first bytes of a backup. As in PNG, a transfer that treats the file as text changes them.
pub const MAGIC: [u8; 8] = *b"\x89SDB\r\n\x1a\n";
/// The version of the format.
pub(super) const FORMAT: u64 = 1;

/// The number of each type of record.
pub(super) mod tag {
    pub(crate) const HEADER: u8 = 1;
    pub(crate) const END: u8 = 2;
    pub(crate) const ABORTED: u8 = 3;
    pub(crate) const DOCUMENT: u8 = 4;
    pub(crate) const MISSING: u8 = 5;
    pub(crate) const REVOCATIONS: u8 = 6;
    /// A program that does not know versions skips these, and still restores the documents.
    pub(crate) const VERSION: u8 = 128;
    pub(crate) const HIGHEST_FENCE: u8 = 129;
    pub(crate) const CLUSTER: u8 = 130;
}

/// The first record of a backup.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Header {
    pub(super) format: u64,
    /// The version of the program that wrote the backup.
    pub(super) program: String,
    /// The name of the daemon.
    pub(super) daemon: String,
    /// When the backup began, in milliseconds since 1970.
    pub(super) started_ms: u64,
    /// About how many documents follow, for showing progress.
    pub(super) estimated_documents: u64,
}

/// A record between the header and the end.
#[derive(Debug)]
pub(super) enum Record {
    Document(Snapshot),
    /// A document or a version that the backup lacks in whole or in part, as `NAME: REASON`.
    Missing(String),
    /// The revoked users and tokens, as JSON.
    Revocations(Vec<u8>),
    /// A saved version of a document.
    Version(Archived),
    /// The highest fencing number of any lease.
    HighestFence(u64),
    /// The name of the daemon's cluster.
    Cluster(String),
}
