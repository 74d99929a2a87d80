//! [`Step`]: what a shell has to do next.

use crdt_core::{Delta, VersionVector};

use crate::error::{Fault, VaultError};
use crate::id::Id;

/// One change to a store.
#[derive(Debug)]
pub enum Step {
    /// Try these deltas on the document, and [reject](crate::Log::reject) the keys of the invalid ones.
    Apply(Vec<(String, Delta)>),
    /// [Seal](super::Pair::seal) the delta of the document since this version.
    SealEdits(VersionVector),
    /// Remove the links, images and comments that format no visible text from the document. That is an edit.
    RemoveDeadMarks,
    /// [Seal](super::Pair::seal) a copy of the whole document in which the deleted text has been erased.
    SealSnapshot,
    /// Add a deletion with this key to the keyring, and to the map [`DELETIONS`](crate::DELETIONS) of the members' carrier.
    PublishDeletion(String, Vec<u8>),
    /// Delete the document. If it has unsent edits, keep them for the app.
    DeleteDocument,
    /// Delete the carrier, which frees its room and that of its attachments.
    DeleteCarrier,
    /// Replace the document's tombstone with an empty document.
    RestoreDocument,
    /// Reuse the name of the deleted carrier, and give it the attachments that this device has.
    RestoreCarrier,
    /// Nothing is left to do for now.
    Rest(Rest),
}

/// The state in which a pair waits for the next change.
#[derive(Debug, Default)]
pub struct Rest {
    /// What the app should be told.
    pub findings: Vec<Finding>,
    /// When to ask again if nothing changes, on the clock of the facts.
    pub wake_ms: Option<u64>,
    /// Whether a change has been put off that a wait for the sync must include.
    pub is_waiting: bool,
}

impl Step {
    pub(super) fn idle() -> Self {
        Step::Rest(Rest::default())
    }

    pub(super) fn wait(wake_ms: Option<u64>) -> Self {
        Step::Rest(Rest { wake_ms, is_waiting: true, ..Rest::default() })
    }

    /// Puts off work that only frees room.
    pub(super) fn tidy_at(wake_ms: u64) -> Self {
        Step::Rest(Rest { wake_ms: Some(wake_ms), ..Rest::default() })
    }

    pub(super) fn report(finding: Finding) -> Self {
        Step::Rest(Rest { findings: vec![finding], ..Rest::default() })
    }
}

/// Something that is wrong with a document.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// An entry is not part of the document.
    Unreadable(Fault),
    /// Edits were applied whose device had been removed by then.
    RemovedAuthor(Id),
    /// The carrier was deleted without the signature of a writer, and has not been restored yet.
    Erased,
    /// A member has deleted the document, and this device has unsent edits of it.
    Deleted,
    /// This device may not send its changes.
    Unsent(VaultError),
}
