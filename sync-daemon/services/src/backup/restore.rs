//! Checking a backup, and making a new store of it.

#[cfg(feature = "fleet")]
pub(super) mod database;

use std::io::Read;
use std::path::{Path, PathBuf};

use crdt::doc::AnyDoc;
use crdt::sync::{Document, Kind};
use crdt::{ReplicaId, Replicated, VersionVector};
use sync_daemon_engine::net::cluster;
use sync_daemon_store::embedded::import::{self, ImportError};
use sync_daemon_store::embedded::verify::{self, Findings, VerifyError};
use sync_daemon_store::lease::floor;
use sync_daemon_store::storage::SideWrite;
use sync_daemon_store::storage::snapshot::Snapshot;
use thiserror::Error;

use super::decode::{Decoder, ReadError};
use super::record::Record;
use crate::auth::revocations;
use crate::versions::archive::Shared;

/// What a backup contains, as far as it has been read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Summary {
    /// The name of the daemon that it was taken from.
    pub daemon: String,
    /// When it began, in milliseconds since 1970.
    pub started_ms: u64,
    /// About how many documents and tombstones it has.
    pub estimated: u64,
    /// The number of documents that are not deleted.
    pub documents: u64,
    /// The number of tombstones.
    pub deleted: u64,
    /// The number of saved versions of documents.
    pub versions: u64,
    /// Its size.
    pub bytes: u64,
    /// One line for each damaged document or version that it lacks in whole or in part, with the reason.
    pub missing: Vec<String>,
}

/// What to do with a backup that [lacks](Summary::missing) documents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Incomplete {
    /// Restore nothing.
    Refuse,
    /// Restore the other documents.
    Allow,
}

/// Why a backup was not restored. No store was created.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RestoreError {
    /// The backup cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The backup lacks these documents.
    #[error("it lacks documents that were damaged on the daemon")]
    Incomplete(Vec<String>),
    /// The directory has this file of a store.
    #[error("{} exists, so the directory already holds a store; move it away, or choose another one", .0.display())]
    Occupied(PathBuf),
    /// The directory cannot be written.
    #[error("cannot write the data directory: {0}")]
    Write(String),
    /// The database cannot be reached or written, has documents, or is in use.
    #[error("cannot use the database: {0}")]
    Database(String),
}

impl From<ImportError> for RestoreError {
    fn from(error: ImportError) -> Self {
        match error {
            ImportError::Occupied(file) => RestoreError::Occupied(file),
            ImportError::Write(error) => RestoreError::Write(error.to_string()),
        }
    }
}

/// Reads a whole backup, verifies its checksums, and loads each document and version. Calls `progress` after each record.
///
/// # Errors
/// See [`ReadError`].
pub fn check(input: impl Read, progress: impl FnMut(&Summary)) -> Result<Summary, ReadError> {
    read(input, progress, |_| Ok(())).map(|contents| contents.summary)
}

/// Checks a backup as [`check`] does, and makes a store of it in `dir`. The store has a new identity.
///
/// # Errors
/// See [`RestoreError`].
pub fn restore(
    input: impl Read,
    dir: &Path,
    incomplete: Incomplete,
    progress: impl FnMut(&Summary),
) -> Result<Summary, RestoreError> {
    import::create_store(dir, &[revocations::FILE], |store| {
        let add = |content| match content {
            Content::Document(snapshot) => store.add(snapshot).map_err(RestoreError::from),
            Content::Side(writes) => store.add_side_records(&writes).map_err(RestoreError::from),
        };
        let Contents { summary, revoked, highest_fence } = read(input, progress, add)?.accept(incomplete)?;
        store.add_side_records(&[floor::put(floor::after_restore(highest_fence))])?;
        // The list comes first, so that the store never exists without it.
        revocations::import(dir, &revoked).map_err(ImportError::from)?;
        Ok(summary)
    })
}

/// What is known of a backup once all of it has been read.
struct Contents {
    summary: Summary,
    /// The list of revocations, which may be empty.
    revoked: Vec<u8>,
    highest_fence: u64,
}

impl Contents {
    fn accept(self, incomplete: Incomplete) -> Result<Self, RestoreError> {
        if incomplete == Incomplete::Refuse && !self.summary.missing.is_empty() {
            return Err(RestoreError::Incomplete(self.summary.missing));
        }
        Ok(self)
    }
}

/// A checked part of a backup, for the store.
enum Content {
    Document(Snapshot),
    /// A version, or the cluster's name.
    Side(Vec<SideWrite>),
}

/// Passes each document and version to `visit`.
fn read<E: From<ReadError>>(
    input: impl Read,
    mut progress: impl FnMut(&Summary),
    mut visit: impl FnMut(Content) -> Result<(), E>,
) -> Result<Contents, E> {
    let (mut decoder, header) = Decoder::open(input)?;
    let mut summary = Summary {
        daemon: header.daemon,
        started_ms: header.started_ms,
        estimated: header.estimated_documents,
        ..Summary::default()
    };
    let (mut revoked, mut highest_fence, mut snapshots) = (Vec::new(), 0, Shared::default());
    while let Some(record) = decoder.next_record()? {
        match record {
            Record::Missing(report) => summary.missing.push(report),
            Record::Revocations(list) => revoked = list,
            Record::HighestFence(fence) => highest_fence = fence,
            Record::Cluster(name) => visit(Content::Side(vec![cluster::record(name)]))?,
            Record::Version(archived) => match snapshots.unpack(archived) {
                Ok(writes) => {
                    summary.versions += 1;
                    visit(Content::Side(writes))?;
                }
                Err(fault) => summary.missing.push(fault),
            },
            // Its checksum is right, so the other documents are still worth having.
            Record::Document(snapshot) => match fault_in(&snapshot)? {
                Some(fault) => summary.missing.push(format!("{}: {fault}", snapshot.doc)),
                None => {
                    let is_deleted = snapshot.kind == Kind::DELETED;
                    summary.deleted += u64::from(is_deleted);
                    summary.documents += u64::from(!is_deleted);
                    visit(Content::Document(snapshot))?;
                }
            },
        }
        summary.bytes = decoder.offset();
        progress(&summary);
    }
    summary.bytes = decoder.offset();
    Ok(Contents { summary, revoked, highest_fence })
}

/// Loads a snapshot as a store would. Returns what is wrong with it, if anything is.
fn fault_in(Snapshot { kind, delta, .. }: &Snapshot) -> Result<Option<String>, ReadError> {
    let unknown = || match *kind {
        Kind::AUTOMERGE | Kind::YJS => ReadError::NeedsGateways,
        _ => ReadError::Newer(format!("a document of kind {}", kind.0)),
    };
    let mut doc = AnyDoc::create(*kind, ReplicaId::MIN).ok_or_else(unknown)?;
    let version: VersionVector = delta.spans.iter().map(|span| (span.replica, span.to)).collect();
    Ok(match doc.apply_stored(delta) {
        Err(error) => Some(format!("its snapshot cannot be loaded: {error}")),
        Ok(_) if *doc.version() != version => Some("its snapshot loads to another version".to_owned()),
        Ok(_) => None,
    })
}

/// Checks the store in a directory and its revocations, without changing them. Calls `progress` after each document.
///
/// # Errors
/// If the store cannot be checked. Damage is not an error, but one of the [`Findings`].
pub fn verify_store(dir: &Path, progress: impl FnMut(&Findings)) -> Result<Findings, VerifyError> {
    verify::verify_store(dir, revocations::verify, progress)
}
