//! [`Freed`]: how many documents a daemon has freed, and why it has kept the others.

use std::fmt;

use crdt::internal::sorted::SortedMap;
use crdt::sync::DocId;
use serde::{Deserialize, Serialize};
use sync_daemon_store::embedded::Reclaimed;

/// The most names that are listed for one reason.
const MAX_NAMES: usize = 100;

/// The answer of `POST /v1/compact`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Compacted {
    /// The size of the store before and after.
    #[serde(flatten)]
    pub sizes: Reclaimed,
    /// How many of the remaining documents the daemon does not carry, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub not_carried: Option<usize>,
    /// The result of freeing, if the request has asked for that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub freed: Option<Freed>,
}

/// What has become of the stored documents that a daemon no longer carries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Freed {
    /// How many were removed from the store, with their attachments.
    pub documents: usize,
    /// Those that stay, with one entry for each reason.
    pub kept: Vec<Kept>,
}

impl Freed {
    pub(super) fn new(documents: usize, reasons: SortedMap<DocId, KeptReason>) -> Self {
        let mut groups = SortedMap::<KeptReason, Kept>::new();
        for (name, reason) in reasons {
            let group = groups.entry(reason).or_insert(Kept { reason, documents: 0, names: Vec::new() });
            group.documents += 1;
            if group.names.len() < MAX_NAMES {
                group.names.push(name.to_string());
            }
        }
        Freed { documents, kept: groups.into_values().collect() }
    }
}

/// The documents that were not freed for one reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Kept {
    /// Why they stay.
    pub reason: KeptReason,
    /// How many they are.
    pub documents: usize,
    /// The names of up to 100 of them, in no order.
    pub names: Vec<String>,
}

/// Why a document was not freed. If linked daemons give different reasons, the later one in this list is reported.
/// `Display` says what to do about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum KeptReason {
    /// No linked daemon carries the document and may write it here.
    NoDaemon,
    /// The other daemon runs in memory.
    NoStore,
    /// The other daemon does not let this one read the document.
    Forbidden,
    /// The link has ended, or the other daemon's store is not available.
    NoAnswer,
    /// The other daemon cannot read its copy.
    Damaged,
    /// The other daemon lacks some edits or attachments.
    Unsent,
    /// The other daemon has deleted the document without having seen all of this copy.
    Deleted,
    /// The document has saved versions, which are not replicated.
    Versions,
}

impl fmt::Display for KeptReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NoDaemon => "no linked daemon with write access carries the prefix; link to one that does",
            Self::NoStore => "the other daemon runs in memory; link to one that has a store",
            Self::Forbidden => "the other daemon denies read access; use a token or a pairing that grants it",
            Self::NoAnswer => "the other daemon could not answer; see this daemon's log, and try again",
            Self::Damaged => "the other daemon's copy is damaged; carry the prefix again to repair it",
            Self::Unsent => "the other daemon lacks some edits or attachments; carry the prefix again to deliver them",
            Self::Deleted => "a deletion elsewhere has not seen all edits; carry the prefix again while offline to export them",
            Self::Versions => "saved versions exist only here; carry the prefix again to read and delete them",
        })
    }
}
