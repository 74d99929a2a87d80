//! Checking all of a store that no daemon is using: its pages, its rows, its log and its documents.
//!
//! The files are opened for reading only. What redb would write stays in memory.

use std::fs::File;
use std::ops::Bound::Unbounded;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, io};

use crdt::Replicated;
use crdt::internal::sorted::SortedSet;
use crdt::sync::{DocId, Document, Kind};
use redb::backends::FileBackend;
use redb::{
    BackendError, Database, DatabaseError, Key, ReadTransaction, ReadableDatabase, StorageBackend,
    StorageError, TableError, TableHandle, Value,
};
use thiserror::Error;

use super::feed::rows::{CHANGED, CHANGES};
use super::feed::timelines::TIMELINES;
use super::files::{self, ACCEPT, LOG_FILES, READY, REBUILD, TABLES};
use super::kinds::Kinds;
use super::outbox::{EDITS, ELSEWHERE};
use super::reader::Reader;
use super::recovery::migrate;
use super::recovery::quarantine::{self, QUARANTINE, SET_ASIDE, UNKNOWN};
use super::recovery::rebuild::Target;
use super::retention::marks::{DUE, MARKS};
use super::side::rows::{BLOBS, SIDE};
use super::tables::checksum::Definition;
use super::tables::fingerprints::{self, FOLDERS, SKETCHES, SUMS};
use super::tables::panic_guard::abandon;
use super::tables::redb_file::Backend;
use super::tables::shared::SharedDatabase;
use super::tables::{self, DELTAS, INDEX, META, PIECES, PLACES, WHOLE};
use super::wal::{Header, replay};
use super::{Error, REVOCATIONS, StoreState, feed, guarded, reading, side};
use crate::storage::Record;

/// The size of the page cache.
const PAGE_CACHE_BYTES: usize = 16 << 20;

/// The result of checking a store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Findings {
    /// The number of intact documents that are not deleted.
    pub documents: u64,
    /// The number of intact tombstones.
    pub deleted: u64,
    /// About how many documents and tombstones the store has.
    pub estimated: u64,
    /// Everything that is damaged.
    pub problems: Vec<Problem>,
}

/// A damaged part of a store.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Problem {
    /// The file or document, and its fault.
    pub what: String,
    /// What to do about it.
    pub remedy: Remedy,
}

/// What an operator can do about a [`Problem`]. `Display` gives the instructions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Remedy {
    /// The database cannot be opened.
    Replace,
    /// Parts of the database are damaged.
    Rebuild,
    /// Edits are lost, and have to come from another daemon.
    Resync,
    /// The list of revocations cannot be read.
    ResetRevocations,
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Remedy::Replace => write!(
                f,
                "Start the daemon, which tries the previous commit. If it refuses to start, move the directory \
                 away, and restore a backup or start with an empty directory; peers send the rest."
            ),
            Remedy::Rebuild => write!(
                f,
                "Check the disk, create the file {REBUILD} in the data directory, and start the daemon. It keeps \
                 what is intact, and gets the rest from its peers."
            ),
            Remedy::Resync => write!(
                f,
                "Start the daemon with a peer that has the lost edits, such as a second daemon on a restored \
                 backup. To accept the loss instead, start it once, create the file {ACCEPT} in the data \
                 directory, and restart it."
            ),
            Remedy::ResetRevocations => write!(
                f,
                "Remove {}, and the daemon gets the revocations from its peers. Without peers, take that file \
                 from a restored backup.",
                REVOCATIONS
            ),
        }
    }
}

/// Why a store could not be checked.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum VerifyError {
    /// The directory has no store.
    #[error("there is no store: {} does not exist", .0.display())]
    NoStore(PathBuf),
    /// A daemon has the store open.
    #[error("a running daemon is using it; stop the daemon first, or check its documents by taking a backup")]
    InUse,
    /// The store has a format that this program does not know.
    #[error("its format {0} needs a newer version of sync-daemon")]
    Newer(u64),
    /// The store has a format that only builds between the releases wrote.
    #[error("no release has written its format {0}; start release 0.6.0 on it once, which upgrades it")]
    Unreleased(u64),
    /// The store has a document of a kind that this build has no code for. The text names it.
    #[error("{0}")]
    MissingKind(String),
    /// A rebuild was interrupted just before its end.
    #[error("a rebuild was interrupted; start the daemon once to finish it")]
    Interrupted,
    /// A file cannot be opened or read.
    #[error("cannot read {file}")]
    Read {
        /// Its name.
        file: &'static str,
        /// The cause.
        source: io::Error,
    },
    /// A store of an earlier format is checked by upgrading a temporary copy, which has failed.
    #[error("cannot write a temporary copy of this store of an earlier format: {0}")]
    Copy(String),
}

/// Checks the store in a directory, without changing it. Calls `progress` after each document.
///
/// # Errors
/// If the store cannot be checked. Damage is not an error, but one of the [`Findings`].
pub fn verify_store(
    dir: &Path,
    verify_revocations: impl FnOnce(&Path) -> io::Result<()>,
    progress: impl FnMut(&Findings),
) -> Result<Findings, VerifyError> {
    verify_with(Kinds::of_this_build(), dir, verify_revocations, progress)
}

pub(super) fn verify_with(
    kinds: Kinds,
    dir: &Path,
    verify_revocations: impl FnOnce(&Path) -> io::Result<()>,
    mut progress: impl FnMut(&Findings),
) -> Result<Findings, VerifyError> {
    let mut check = Check { kinds, findings: Findings::default(), progress: &mut progress };
    let path = dir.join(TABLES);
    if dir.join(READY).exists() {
        return Err(VerifyError::Interrupted);
    }
    let unreadable = |source| VerifyError::Read { file: TABLES, source };
    let file = match open(&path) {
        Ok(file) => file,
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(unreadable(error)),
        Err(_) if !LOG_FILES.iter().any(|log| dir.join(log).exists()) => {
            return Err(VerifyError::NoStore(path));
        }
        Err(_) => {
            check.report(Remedy::Replace, format!("{TABLES} is missing, although its log is there"));
            return Ok(check.findings);
        }
    };
    // The lock keeps daemons out until the check ends. Some file systems have no locks.
    if matches!(file.try_lock_shared_range(Unbounded, Unbounded), Ok(false)) {
        return Err(VerifyError::InUse);
    }
    let [first, second] = LOG_FILES.map(|log| read_log(dir, log));
    check.store(&ReadOnly(Arc::new(file)), &[first?, second?])?;
    if let Err(error) = verify_revocations(dir) {
        check.report(Remedy::ResetRevocations, format!("{REVOCATIONS}: {error}"));
    }
    Ok(check.findings)
}

fn open(path: &Path) -> io::Result<FileBackend> {
    File::open(path).map(FileBackend::new)
}

/// A missing half of the log counts as empty, as it does when the daemon starts.
fn read_log(dir: &Path, file: &'static str) -> Result<Vec<u8>, VerifyError> {
    match std::fs::read(dir.join(file)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read.map_err(|source| VerifyError::Read { file, source }),
    }
}

/// A check in progress.
struct Check<'a> {
    kinds: Kinds,
    findings: Findings,
    progress: &'a mut dyn FnMut(&Findings),
}

impl Check<'_> {
    fn report(&mut self, remedy: Remedy, what: String) {
        self.findings.problems.push(Problem { what, remedy });
    }

    /// Runs one part of the check, and reports it if it fails.
    fn part<R>(&mut self, name: &str, work: impl FnOnce(&mut Self) -> Result<R, Error>) -> Option<R> {
        let result = reading(|| work(self));
        result.map_err(|error| self.report(Remedy::Rebuild, format!("{TABLES}: {name}: {error}"))).ok()
    }

    fn store(&mut self, file: &ReadOnly, logs: &[Vec<u8>; 2]) -> Result<(), VerifyError> {
        // Checking the pages may change what redb shows of the file, so that gets a view of its own.
        let (mut for_pages, db) = match file.view().and_then(|first| Ok((first, file.view()?))) {
            Ok(views) => views,
            Err(error) => {
                self.report(Remedy::Replace, format!("{TABLES} cannot be opened: {error}"));
                return Ok(());
            }
        };
        let pages = guarded(|| Ok(for_pages.check_integrity()?));
        abandon(for_pages);
        let fault = match pages {
            Ok(true) => None,
            Ok(false) => Some(format!("{TABLES}: its record of the free pages is wrong")),
            Err(error) => Some(match error.downcast_ref() {
                Some(DatabaseError::Storage(StorageError::Corrupted(_))) => {
                    format!("{TABLES}: a page has a wrong checksum")
                }
                _ => format!("{TABLES}: {error}"),
            }),
        };
        if let Some(reason) = self.missing_kind(&db, logs) {
            abandon(db);
            return Err(VerifyError::MissingKind(reason));
        }
        let db = Arc::new(db);
        let checked = match (reading(|| tables::format(&db)), fault) {
            (Ok(format), _) if format > tables::FORMAT => Err(VerifyError::Newer(format)),
            (Ok(format), _) if tables::is_unreleased(format) => Err(VerifyError::Unreleased(format)),
            // This format cannot tell which rows are damaged.
            (Ok(tables::UNCHECKED), Some(fault)) => {
                self.report(Remedy::Replace, fault);
                Ok(())
            }
            (Ok(tables::UNCHECKED), None) => self.upgraded_copy(&db, logs),
            (_, fault) => {
                self.findings.problems.extend(fault.map(|what| Problem { what, remedy: Remedy::Rebuild }));
                self.content(&db, logs);
                Ok(())
            }
        };
        abandon(db);
        checked
    }

    /// Says which document this build cannot read, if there is one. The check would take it for damage.
    fn missing_kind(&self, db: &Database, logs: &[Vec<u8>; 2]) -> Option<String> {
        if self.kinds.has_all() {
            return None;
        }
        // Any other error is damage, which the check reports.
        let error = reading(|| self.kinds.check(db, logs)).err()?;
        let error = error.downcast_ref::<io::Error>()?;
        (error.kind() == io::ErrorKind::Unsupported).then(|| error.to_string())
    }

    /// Checks what the daemon would make of a store of an earlier format.
    fn upgraded_copy(&mut self, old: &Database, logs: &[Vec<u8>; 2]) -> Result<(), VerifyError> {
        let state = Arc::<StoreState>::default();
        let create =
            || files::database(Box::new(FileBackend::new(tempfile::tempfile()?)), PAGE_CACHE_BYTES, &state);
        let db = Arc::new(create().map_err(|error| VerifyError::Copy(error.to_string()))?);
        let copied = guarded(|| {
            tables::prepare(&db)?;
            migrate::copy(old, logs, &Target { db: &db, state: &state })
        });
        let checked = state.health().check().map_err(|error| VerifyError::Copy(error.to_string()));
        match copied {
            Ok(_) => self.content(&db, &Default::default()),
            Err(error) => self.report(Remedy::Replace, format!("{TABLES} cannot be upgraded: {error}")),
        }
        abandon(db);
        checked
    }

    fn content(&mut self, db: &Arc<Database>, logs: &[Vec<u8>; 2]) {
        let Some(tx) = self.part("the list of tables", |_| Ok(db.begin_read()?)) else { return };
        self.findings.estimated = reading(|| INDEX.read(&tx)?.len()).unwrap_or_default();
        if self.rows(&tx) {
            self.part("the index", |_| check_index(&tx));
            self.part("the table `changes`", |_| feed::rows::check(&tx));
            self.part("the table `side`", |_| side::rows::check(&tx));
        }
        let records = self.part("the position of the log", |check| check.log(db, logs)).unwrap_or_default();
        let state = Arc::<StoreState>::default();
        state.memtable().insert(&records);
        let logged = records.into_iter().filter(Record::is_for_document).map(|record| record.doc).collect();
        self.part("the index", |check| check.stored_documents(&tx, &logged));
        let reader = Reader::new(Arc::new(SharedDatabase::new(Arc::clone(db))), state);
        let mut read = Vec::new();
        for doc in logged {
            // The log may end with the document's removal, as after the deletion of its prefix.
            let Some(content) = reading(|| reader.read_if_present(&doc)).transpose() else { continue };
            let content = content.map(|doc| (doc.kind(), doc.version().clone()));
            self.document(doc.as_str(), content.as_ref().map(|(kind, _)| *kind));
            read.extend(content.ok().map(|(kind, version)| (doc, kind, version)));
        }
        for (name, report) in reading(|| quarantine::all(db)).unwrap_or_default() {
            // The log may have what the document had lost.
            let restores = |(doc, kind, version): &(DocId, _, _)| {
                doc.as_str() == name && report.is_restored_by(*kind, version)
            };
            if !read.iter().any(restores) {
                self.report(Remedy::Resync, format!("{} is in quarantine: {}", subject(&name), report.why));
            }
        }
    }

    /// Verifies the checksum of every row. Returns whether all are right.
    fn rows(&mut self, tx: &ReadTransaction) -> bool {
        fn damaged<K: Key + 'static, V: Value + 'static>(
            tx: &ReadTransaction,
            table: &Definition<K, V>,
        ) -> Option<String> {
            // Earlier programs did not create all tables of this format.
            let is_absent = || matches!(tx.open_table(table.raw()), Err(TableError::TableDoesNotExist(_)));
            let is_intact = reading(|| Ok(is_absent() || table.salvage(tx, |_, _| Ok(()))?)).unwrap_or(false);
            (!is_intact).then(|| table.unchecked().name().to_owned())
        }
        let tables = [
            damaged(tx, &META),
            damaged(tx, &INDEX),
            damaged(tx, &PLACES),
            damaged(tx, &DELTAS),
            damaged(tx, &WHOLE),
            damaged(tx, &PIECES),
            damaged(tx, &FOLDERS),
            damaged(tx, &SUMS),
            damaged(tx, &SKETCHES),
            damaged(tx, &ELSEWHERE),
            damaged(tx, &EDITS),
            damaged(tx, &MARKS),
            damaged(tx, &DUE),
            damaged(tx, &QUARANTINE),
            damaged(tx, &SET_ASIDE),
            damaged(tx, &CHANGES),
            damaged(tx, &CHANGED),
            damaged(tx, &TIMELINES),
            damaged(tx, &SIDE),
            damaged(tx, &BLOBS),
        ];
        for table in tables.iter().flatten() {
            self.report(Remedy::Rebuild, format!("{TABLES}: the table `{table}` has damaged rows"));
        }
        tables.iter().all(Option::is_none)
    }

    /// Reads the log as a start does, and returns the records that it would store.
    fn log(&mut self, db: &Database, logs: &[Vec<u8>; 2]) -> Result<Vec<Record>, Error> {
        let id = tables::id(db)?;
        let headers = logs.each_ref().map(|bytes| Header::read(bytes).filter(|header| header.store == id));
        let (records, reports) =
            replay::applicable(db, replay::scan(logs, headers, tables::generations(db)?))?;
        let lines = reports.into_iter().map(|(name, report)| format!("{}: {}", subject(&name), report.why));
        for line in SortedSet::from_iter(lines) {
            self.report(Remedy::Resync, line);
        }
        Ok(records)
    }

    /// Loads the documents that are only in the tables.
    fn stored_documents(&mut self, tx: &ReadTransaction, logged: &SortedSet<DocId>) -> Result<bool, Error> {
        INDEX.salvage(tx, |name, value| {
            let load = || {
                let (_, row) = tables::found(name, value)?;
                if *tables::load_in(tx, &row)?.doc.version() != row.version {
                    return Err("its content does not have the recorded version".into());
                }
                Ok(row.kind)
            };
            if !name.parse().is_ok_and(|doc| logged.contains(&doc)) {
                self.document(name, reading(load).as_ref().copied());
            }
            Ok(())
        })
    }

    fn document(&mut self, name: &str, kind: Result<Kind, &Error>) {
        match kind {
            Ok(Kind::DELETED) => self.findings.deleted += 1,
            Ok(_) => self.findings.documents += 1,
            Err(error) => self.report(Remedy::Rebuild, format!("{}: {error}", subject(name))),
        }
        (self.progress)(&self.findings);
    }
}

fn subject(name: &str) -> String {
    if name == UNKNOWN { "an unknown number of documents".to_owned() } else { format!("the document {name}") }
}

/// Checks that the tables which are derived from the index agree with it.
fn check_index(tx: &ReadTransaction) -> Result<(), Error> {
    let (index, places) = (INDEX.read(tx)?, PLACES.read(tx)?);
    for entry in places.iter()? {
        let (key, _) = entry?;
        let (.., name) = key.value();
        index.get(name)?.ok_or_else(|| format!("the document {name} is missing from it"))?;
    }
    if index.len()? != places.len()? {
        return Err("it has documents that the table `places` lacks".into());
    }
    if fingerprints::wrong(tx)? > 0 {
        return Err("it does not match the fingerprints".into());
    }
    Ok(())
}

/// The database file, which redb can neither write, lock nor close.
#[derive(Clone, Debug)]
struct ReadOnly(Arc<FileBackend>);

impl ReadOnly {
    fn view(&self) -> Result<Database, Error> {
        if self.len()? == 0 {
            return Err("it is empty".into()); // redb would make a new database of it
        }
        let view = Backend::view(Box::new(self.clone()))?;
        guarded(|| Ok(Database::builder().set_cache_size(PAGE_CACHE_BYTES).create_with_backend(view)?))
    }
}

impl StorageBackend for ReadOnly {
    fn len(&self) -> Result<u64, BackendError> {
        self.0.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.0.read(offset, out)
    }

    fn set_len(&self, _: u64) -> Result<(), BackendError> {
        Err(BackendError::Io(io::ErrorKind::ReadOnlyFilesystem.into()))
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(())
    }

    fn write(&self, _: u64, _: &[u8]) -> Result<(), BackendError> {
        Err(BackendError::Io(io::ErrorKind::ReadOnlyFilesystem.into()))
    }
}
