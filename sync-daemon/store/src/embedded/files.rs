//! The files of a store: creating them, checking them, and replacing the database by an upgraded or rebuilt copy. A power cut
//! at any moment leaves a whole store or none.

use std::io;
use std::path::Path;
use std::sync::Arc;

use redb::backends::FileBackend;
use redb::{Database, DatabaseError, StorageBackend};

use super::kinds::Kinds;
use super::recovery::rebuild::{self, Target};
use super::recovery::{migrate, quarantine};
use super::tables::panic_guard::abandon;
use super::tables::redb_file::Backend;
use super::wal::{self, Halves, Header};
use super::{Error, REVOCATIONS, StoreState, guarded, reading, tables};
use crate::error::StartError;
use crate::platform::{self, private};

/// The file of the tables.
pub(super) const TABLES: &str = "store.redb";
/// Its name while it is being created.
pub(super) const TEMPORARY: &str = "store.new";
/// Its name when it is complete, and the damaged file that it replaces is being moved away.
pub(super) const READY: &str = "store.ready";
/// The files of the log, one for each half.
pub(super) const LOG_FILES: [&str; 2] = ["store.log", "store.log2"];
/// If this file exists, the next start rebuilds the database.
pub(super) const REBUILD: &str = "store.rebuild";
/// If this file exists, the next start verifies the database however large it is. A start that skips the verification creates it
/// until it has succeeded, so that damage which ends the program is found by the next one.
pub(super) const VERIFY: &str = "store.verify";
/// If this file exists, the next start dismisses the reports of damage.
pub(super) const ACCEPT: &str = "store.accept";
/// The file in which a client notes whose data the directory has.
pub const USERS_FILE: &str = "users.json";
/// The folder with a client's data for all users but the first. An app is unlikely to have one of this name.
pub const USERS: &str = "users.d";
/// The files that the layers above keep in a data directory.
const BESIDE: [&str; 5] = [REVOCATIONS, "added-peers", "devices.json", "mesh.json", "quota-owners.jsonl"];

/// A database of up to this size is verified as a whole at each start. A larger one would delay the start, and is verified row
/// by row as it is read.
pub(super) const VERIFIED_BYTES: u64 = 64 << 20;

/// The offset of the byte in redb's header whose lowest bit says which of its two commit slots is the current one.
const CURRENT_SLOT: u64 = 9;

/// What an operator can do about a store that cannot be opened.
const ADVICE: &str = "restore all files of the data directory from one backup, or move the directory away and start with an \
                      empty one to get the documents from peers";

/// A directory with the files of a store, on a real or a simulated disk.
pub(super) trait Directory: std::fmt::Debug {
    /// Makes others that open a store here wait until the result is dropped.
    fn lock(&self) -> Option<std::fs::File>;
    fn has(&self, name: &str) -> bool;
    /// Opens a file, and creates it if it does not exist.
    fn file(&self, name: &str) -> io::Result<Box<dyn StorageBackend>>;
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Returns once the names are durable. Without this, a file's content may survive a power cut and its name not.
    fn sync(&self) -> io::Result<()>;
}

/// How to open a store.
#[derive(Clone, Copy, Debug)]
pub(super) struct Options {
    /// The size of the page cache, in bytes.
    pub(super) pages: usize,
    /// See [`VERIFIED_BYTES`].
    pub(super) verified_bytes: u64,
    /// The kinds of document that can be read.
    pub(super) kinds: Kinds,
}

impl Default for Options {
    fn default() -> Self {
        Options { pages: 1 << 20, verified_bytes: VERIFIED_BYTES, kinds: Kinds::of_this_build() }
    }
}

/// Opens or creates the files of a store. A database of an earlier format is upgraded first, and a damaged one is rebuilt.
pub(super) fn open(
    dir: &(impl Directory + ?Sized),
    options: Options,
    state: &Arc<StoreState>,
) -> Result<(Database, Halves), Error> {
    // Two programs that create a store at the same time would remove each other's files.
    let _lock = dir.lock();
    // A running store has claimed its log, which shows before anything is changed.
    if dir.has(LOG_FILES[0]) {
        dir.file(LOG_FILES[0])?;
    }
    if dir.has(READY) {
        replace_damaged(dir)?;
    }
    if dir.has(TABLES) {
        inspect(dir, options)?;
    } else if let Some(log) = LOG_FILES.iter().find(|log| dir.has(log)) {
        return Err(format!("it is missing, although {log} is there; {ADVICE}").into());
    } else {
        build(dir, options, |_| Ok(()))?;
        rename(dir, TEMPORARY, TABLES)?;
    }
    let db = guarded(|| {
        let db = database(dir.file(TABLES)?, options.pages, state)?;
        if dir.has(TEMPORARY) {
            let _ = dir.remove(TEMPORARY); // left by a crash; it only takes space
        }
        if dir.has(ACCEPT) {
            quarantine::dismiss_all(&db)?;
            state.health().check()?;
            dir.remove(ACCEPT)?;
            dir.sync()?;
        }
        Ok(db)
    })?;
    let [first, second] = LOG_FILES;
    Ok((db, [open_half(dir, first)?, open_half(dir, second)?]))
}

/// Returns an error unless a directory has a store, for commands that must not create one.
pub(super) fn check_exists(dir: &Path) -> Result<(), StartError> {
    dir.join(TABLES).metadata().map(drop).map_err(|error| start_error(dir, &error.into()))
}

/// The error for a store that cannot be opened.
pub(super) fn start_error(dir: &Path, error: &Error) -> StartError {
    let path = dir.join(TABLES);
    let is_locked = matches!(error.downcast_ref(), Some(DatabaseError::DatabaseAlreadyOpen));
    let is_claimed = error.downcast_ref().map(io::Error::kind) == Some(io::ErrorKind::WouldBlock);
    if is_locked || is_claimed {
        StartError::InUse { path }
    } else {
        StartError::Store { path, reason: error.to_string() }
    }
}

/// Checks an existing database without writing to it, and replaces it if it is damaged or has no checksums.
fn inspect(dir: &(impl Directory + ?Sized), options: Options) -> Result<(), Error> {
    let len = dir.file(TABLES)?.len()?;
    if len == 0 {
        return Err(format!("it is empty; {ADVICE}").into()); // redb would make a new database of it
    }
    let format = |commit| viewing(dir, options, commit, |db| Ok(reading(|| tables::format(db)).ok()));
    let latest = match format(Commit::Latest) {
        Ok(latest) => latest,
        // redb cannot open a file if its own bookkeeping is damaged, but that of the commit before may be intact. That commit
        // nearly always has the same documents; if not, the log is newer than it, and the loss is reported.
        Err(error)
            if is_damage(&error)
                && matches!(format(Commit::Previous), Ok(Some(tables::FIRST_CHECKED..=tables::FORMAT))) =>
        {
            check_kinds(dir, options, Commit::Previous)?;
            return rebuild(dir, options, Commit::Previous, "its latest commit cannot be opened");
        }
        Err(error) => return Err(error),
    };
    if let Some(format) = latest.filter(|format| *format > tables::FORMAT) {
        let known = tables::FORMAT;
        return Err(
            format!("its format {format} is newer than {known}, the newest this program reads").into()
        );
    }
    if let Some(format) = latest.filter(|format| tables::is_unreleased(*format)) {
        let remedy = "start release 0.6.0 on it once, which upgrades it";
        return Err(format!("no release has written its format {format}; {remedy}").into());
    }
    check_kinds(dir, options, Commit::Latest)?;
    let damage = match latest {
        Some(tables::UNCHECKED) => return upgrade(dir, options),
        None => Some("its format cannot be read".to_owned()),
        Some(_) if dir.has(REBUILD) => Some(format!("the file {REBUILD} requests a rebuild")),
        Some(_) if len > options.verified_bytes && !dir.has(VERIFY) => {
            let _ = dir.file(VERIFY); // a full disk must not prevent the start
            None
        }
        Some(_) => viewing(dir, options, Commit::Latest, |db| {
            Ok(guarded(|| rebuild::verify(db)).err().map(|error| error.to_string()))
        })?,
    };
    damage.map_or(Ok(()), |reason| rebuild(dir, options, Commit::Latest, &reason))
}

/// Returns an error if the store has documents that this build cannot read.
fn check_kinds(dir: &(impl Directory + ?Sized), options: Options, commit: Commit) -> Result<(), Error> {
    if options.kinds.has_all() {
        return Ok(());
    }
    let logs = logs(dir)?;
    viewing(dir, options, commit, |db| options.kinds.check(db, &logs))
}

/// Records that a start has succeeded.
pub(super) fn started(dir: &(impl Directory + ?Sized)) {
    if dir.has(VERIFY) {
        let _ = dir.remove(VERIFY); // otherwise the next start only takes longer
    }
}

fn rebuild(
    dir: &(impl Directory + ?Sized),
    options: Options,
    commit: Commit,
    reason: &str,
) -> Result<(), Error> {
    tracing::warn!(reason, "{TABLES} may be damaged; rebuilding it from its intact rows");
    let owner = logs(dir)?.iter().find_map(|bytes| Header::read(bytes)).map(|header| header.store);
    let is_complete =
        viewing(dir, options, commit, |old| build(dir, options, |new| rebuild::salvage(old, new, owner)))?;
    install(dir, is_complete && commit == Commit::Latest)?;
    if dir.has(REBUILD) {
        dir.remove(REBUILD)?;
    }
    Ok(())
}

fn upgrade(dir: &(impl Directory + ?Sized), options: Options) -> Result<(), Error> {
    tracing::info!(from = tables::UNCHECKED, to = tables::FORMAT, "upgrading the format of the store");
    let logs = logs(dir)?;
    let is_complete = viewing(dir, options, Commit::Latest, |old| {
        // This format cannot tell which rows are damaged, and the copy would give them all valid checksums.
        guarded(|| Ok(old.check_integrity()?))?;
        build(dir, options, |new| migrate::copy(old, &logs, new))
    })?;
    if !is_complete {
        for (name, bytes) in LOG_FILES.iter().zip(&logs) {
            keep_copy(dir, name, bytes)?;
        }
    }
    install(dir, is_complete)
}

/// One of the two commits that a file of redb has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Commit {
    Latest,
    Previous,
}

/// Whether an error comes from the content of the database, and not from another program or from a file operation.
fn is_damage(error: &Error) -> bool {
    !matches!(error.downcast_ref(), Some(DatabaseError::DatabaseAlreadyOpen)) && !error.is::<io::Error>()
}

/// Runs `work` on a view of the database, which leaves the file as it is. Errors get advice for the operator.
fn viewing<R>(
    dir: &(impl Directory + ?Sized),
    options: Options,
    commit: Commit,
    work: impl FnOnce(&mut Database) -> Result<R, Error>,
) -> Result<R, Error> {
    let view = Backend::view(dir.file(TABLES)?)?;
    if commit == Commit::Previous {
        let mut flags = [0];
        view.read(CURRENT_SLOT, &mut flags)?;
        view.write(CURRENT_SLOT, &flags.map(|flags| flags ^ 1))?;
    }
    let db = guarded(|| Ok(Database::builder().set_cache_size(options.pages).create_with_backend(view)?));
    let result = db.and_then(|mut db| {
        let result = guarded(|| work(&mut db));
        abandon(db);
        result
    });
    result.map_err(|error| {
        if is_damage(&error) { format!("it is damaged ({error}); {ADVICE}").into() } else { error }
    })
}

/// Creates a database under a temporary name, and has `fill` write its content. So a power cut leaves no half-made file that
/// would be refused forever.
pub(super) fn build<R>(
    dir: &(impl Directory + ?Sized),
    options: Options,
    fill: impl FnOnce(&Target<'_>) -> Result<R, Error>,
) -> Result<R, Error> {
    if dir.has(TEMPORARY) {
        dir.remove(TEMPORARY)?;
    }
    let (file, state) = (dir.file(TEMPORARY)?, Arc::<StoreState>::default());
    let filled = guarded(|| {
        let db = database(file, options.pages, &state)?;
        tables::prepare(&db)?;
        fill(&Target { db: &db, state: &state })
    });
    let failed = |reason| Err(io::Error::other(format!("cannot write {TEMPORARY}: {reason}")).into());
    state.health().failure().map_or(filled, failed).inspect_err(|_| drop(dir.remove(TEMPORARY)))
}

/// Puts the database that was built in the place of the old one. The old one is kept unless the new one `is_complete`.
fn install(dir: &(impl Directory + ?Sized), is_complete: bool) -> Result<(), Error> {
    if is_complete {
        return Ok(rename(dir, TEMPORARY, TABLES)?);
    }
    rename(dir, TEMPORARY, READY)?;
    Ok(replace_damaged(dir)?)
}

fn replace_damaged(dir: &(impl Directory + ?Sized)) -> io::Result<()> {
    if dir.has(TABLES) {
        let kept = name_for_damaged(dir, TABLES);
        rename(dir, TABLES, &kept)?;
        tracing::warn!("the damaged database is kept as {kept}");
    }
    rename(dir, READY, TABLES)
}

/// Keeps the bytes of a log file that is about to be reused although not all of it could be read.
pub(super) fn keep_copy(dir: &(impl Directory + ?Sized), name: &str, bytes: &[u8]) -> io::Result<()> {
    if bytes.iter().skip(wal::START).all(|byte| *byte == 0) {
        return Ok(());
    }
    let kept = name_for_damaged(dir, name);
    let file = dir.file(&kept)?;
    file.set_len(bytes.len() as u64)?;
    file.write(0, bytes)?;
    file.sync_data()?;
    tracing::warn!("a copy of {name} is kept as {kept}");
    dir.sync()
}

fn name_for_damaged(dir: &(impl Directory + ?Sized), name: &str) -> String {
    (1_u64..).map(|n| format!("{name}.damaged-{n}")).find(|name| !dir.has(name)).unwrap_or_default()
}

fn rename(dir: &(impl Directory + ?Sized), from: &str, to: &str) -> io::Result<()> {
    dir.rename(from, to)?;
    dir.sync()
}

/// The bytes of both halves of the log; none for a missing file.
fn logs(dir: &(impl Directory + ?Sized)) -> io::Result<[Vec<u8>; 2]> {
    let read = |name| if dir.has(name) { wal::contents(&*dir.file(name)?) } else { Ok(Vec::new()) };
    Ok([read(LOG_FILES[0])?, read(LOG_FILES[1])?])
}

/// Opens a database, or creates one in an empty file.
pub(super) fn database(
    file: Box<dyn StorageBackend>,
    pages: usize,
    state: &Arc<StoreState>,
) -> Result<Database, Error> {
    let backend = Backend::new(file, Arc::clone(state));
    Ok(Database::builder().set_cache_size(pages).create_with_backend(backend)?)
}

/// Opens or creates half of the log. Whether it should have existed is decided when it is read.
fn open_half(dir: &(impl Directory + ?Sized), name: &str) -> io::Result<Box<dyn StorageBackend>> {
    let is_new = !dir.has(name);
    let file = dir.file(name)?;
    if is_new {
        dir.sync()?;
    }
    Ok(file)
}

/// Creates a data directory, or tightens the one that exists. Before it gets a store, its name is synced in its parent, and so are
/// the names of parents that were created: otherwise a power cut could take the directory with all its synced files.
pub fn create_directory(dir: &Path) -> io::Result<()> {
    let dir = std::path::absolute(dir)?;
    let missing = dir.ancestors().take_while(|path| !path.exists()).count();
    private::create_directory(&dir)?;
    private::tighten_directory(&dir, is_ours);
    if dir.has(TABLES) {
        return Ok(());
    }
    for parent in dir.ancestors().skip(1).take(missing.max(1)) {
        use io::ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem, Unsupported};
        match parent.sync() {
            // The parent of a mount point may be unreadable, or on a file system that cannot be synced.
            Err(error)
                if matches!(
                    error.kind(),
                    PermissionDenied | InvalidInput | ReadOnlyFilesystem | Unsupported
                ) => {}
            synced => synced?,
        }
    }
    Ok(())
}

/// Whether a file belongs to the store, which is all that a client writes for a user. A prefix such as `store.` would also
/// match an app's `store.js`.
pub fn is_store_file(name: &str) -> bool {
    let name = without_damage_suffix(name);
    [TABLES, TEMPORARY, READY, REBUILD, VERIFY, ACCEPT].contains(&name) || LOG_FILES.contains(&name)
}

fn without_damage_suffix(name: &str) -> &str {
    name.split_once(".damaged-").map_or(name, |(original, _)| original)
}

/// Whether a file in a data directory has a name that a daemon or a client writes.
fn is_ours(name: &str) -> bool {
    is_store_file(name)
        || BESIDE.contains(&without_damage_suffix(name))
        || [USERS_FILE, USERS].contains(&name)
        || name.starts_with("jwks-cache")
}

impl Directory for Path {
    fn lock(&self) -> Option<std::fs::File> {
        platform::fs::lock_directory(self)
    }

    fn has(&self, name: &str) -> bool {
        // A link with a missing target counts as existing.
        self.join(name).symlink_metadata().is_ok()
    }

    fn file(&self, name: &str) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(FileBackend::new(open_or_create(&self.join(name))?)))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let (from, to) = (self.join(from), self.join(to));
        inherit_access(&from, &to);
        std::fs::rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        std::fs::remove_file(self.join(name))
    }

    fn sync(&self) -> io::Result<()> {
        platform::fs::sync_directory(self)
    }
}

pub(super) fn open_or_create(path: &Path) -> io::Result<std::fs::File> {
    private::options().read(true).write(true).create(true).truncate(false).open(path)
}

/// Gives a file the owner and the permissions of the one that it will replace, as far as this user may. Otherwise
/// a daemon could not open its store after root has compacted it.
fn inherit_access(new: &Path, old: &Path) {
    let Ok(old) = old.metadata() else { return };
    #[cfg(unix)]
    {
        use std::os::unix::fs::{MetadataExt, lchown};
        let _ = lchown(new, Some(old.uid()), Some(old.gid()));
    }
    let _ = std::fs::set_permissions(new, old.permissions());
}
