//! [`DataDir`]: the directory of a running store, which notices when its files are taken away.
//!
//! An open file still takes writes and fsyncs after it was removed or replaced, although no later start will read them.
//! So an fsync counts only if the store's paths lead to the open files afterwards. A copy that is written over a file
//! keeps the file's identity, and is recognized by its first bytes: each file has a header that its commits change.

use std::fs::Metadata;
use std::io;
use std::ops::Bound;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};

use crdt::internal::sorted::SortedMap;
use redb::backends::FileBackend;
use redb::{BackendError, StorageBackend};

use super::files::{self, Directory, LOG_FILES, TABLES, TEMPORARY};
use super::state::lock;
use crate::platform::fs::Claim;

/// How many bytes at the start of a file are compared. They include the headers of redb and of the log.
const HEAD_BYTES: usize = 320;

/// The open files, by name.
type Files = SortedMap<String, Weak<OpenFile>>;

/// Clones share their state.
#[derive(Clone, Debug)]
pub(super) struct DataDir {
    /// Absolute, because the program may change its working directory.
    path: Arc<Path>,
    /// Locked while the store renames a file, so that a check does not mistake that for a replacement.
    files: Arc<Mutex<Files>>,
    identify: Identify,
}

impl DataDir {
    pub(super) fn new(path: &Path) -> io::Result<Self> {
        Ok(DataDir { path: std::path::absolute(path)?.into(), files: Arc::default(), identify: identity })
    }

    /// Returns an error unless the next start would find the files that the store has open. It takes one `stat` and
    /// one short read for each of the three.
    pub(super) fn check(&self) -> io::Result<()> {
        self.check_files(&lock(&self.files))
    }

    fn check_files(&self, files: &Files) -> io::Result<()> {
        let open = [TABLES].into_iter().chain(LOG_FILES).filter_map(|name| files.get(name)?.upgrade());
        open.into_iter().try_for_each(|file| file.check())
    }
}

impl Directory for DataDir {
    fn lock(&self) -> Option<std::fs::File> {
        self.path.lock()
    }

    fn has(&self, name: &str) -> bool {
        self.path.has(name)
    }

    fn file(&self, name: &str) -> io::Result<Box<dyn StorageBackend>> {
        let mut files = lock(&self.files);
        self.check_files(&files)?; // another store may be in this place now
        let path = self.path.join(name);
        let opened = files::open_or_create(&path)?;
        let identity = (self.identify)(&opened.metadata()?);
        // The log is open for as long as the store is, and is never replaced as the tables are.
        let claim = (name == LOG_FILES[0]).then(|| Claim::of(&opened)).transpose()?;
        let file = Arc::new(OpenFile {
            _claim: claim,
            identify: self.identify,
            disk: FileBackend::new(opened),
            known: Mutex::new(Known { path, identity, head: Vec::new() }),
        });
        files.insert(name.to_owned(), Arc::downgrade(&file));
        Ok(Box::new(Checked { file, dir: self.clone() }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut files = lock(&self.files);
        self.check_files(&files)?;
        self.path.rename(from, to)?;
        files.remove(to);
        if let Some(file) = files.remove(from).and_then(|file| file.upgrade()) {
            file.follow_rename(self.path.join(to));
            files.insert(to.to_owned(), Arc::downgrade(&file));
        }
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.check()?;
        self.path.remove(name)
    }

    fn sync(&self) -> io::Result<()> {
        self.path.sync()
    }
}

/// Tells files apart. It is always [`identity`], except in a test that imitates another file system.
type Identify = fn(&Metadata) -> Identity;

#[cfg(unix)]
type Identity = (u64, u64);
/// The standard library has no file ids on Windows.
#[cfg(not(unix))]
type Identity = Option<std::time::SystemTime>;

#[cfg(unix)]
fn identity(file: &Metadata) -> Identity {
    use std::os::unix::fs::MetadataExt;
    (file.dev(), file.ino())
}

#[cfg(not(unix))]
fn identity(file: &Metadata) -> Identity {
    file.created().ok()
}

#[derive(Debug)]
struct OpenFile {
    disk: FileBackend,
    _claim: Option<Claim>,
    identify: Identify,
    /// Locked while the start of the file changes.
    known: Mutex<Known>,
}

/// Where a file should be, which one it is, and how it should begin.
#[derive(Debug)]
struct Known {
    path: PathBuf,
    identity: Identity,
    /// What the store has last written at offset 0, as far as that still stands.
    head: Vec<u8>,
}

impl Known {
    fn error(&self, fate: &str) -> io::Error {
        io::Error::other(format!("{} {fate} while the store was open", self.path.display()))
    }

    /// Forgets the bytes from an offset on, because they are about to change.
    fn forget_from(&mut self, offset: u64) {
        self.head.truncate(usize::try_from(offset).unwrap_or(usize::MAX));
    }
}

impl OpenFile {
    /// Notes that the store has renamed the file. That can change its identity: Windows hands the creation time of
    /// a file on to the next one that takes its name.
    fn follow_rename(&self, path: PathBuf) {
        let mut known = lock(&self.known);
        // The rename has succeeded in any case. If the file is out of reach now, the next check says so.
        if let Ok(found) = path.metadata() {
            known.identity = (self.identify)(&found);
        }
        known.path = path;
    }

    fn check(&self) -> io::Result<()> {
        let known = lock(&self.known);
        match known.path.metadata() {
            Ok(found) if (self.identify)(&found) == known.identity => self.check_head(&known),
            Ok(_) => Err(known.error("was replaced")),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(known.error("was removed or moved")),
            Err(error) => Err(known.error(&format!("became unreachable ({error})"))),
        }
    }

    fn check_head(&self, known: &Known) -> io::Result<()> {
        let mut found = vec![0; known.head.len()];
        match self.disk.read(0, &mut found).map_err(io::Error::from) {
            Ok(()) if found == known.head => Ok(()),
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(error),
            _ => Err(known.error("was overwritten")),
        }
    }
}

/// A file whose fsync fails unless the whole store is still in place.
#[derive(Debug)]
struct Checked {
    file: Arc<OpenFile>,
    dir: DataDir,
}

impl StorageBackend for Checked {
    fn len(&self) -> Result<u64, BackendError> {
        self.file.disk.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.disk.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        lock(&self.file.known).forget_from(len);
        self.file.disk.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.file.disk.sync_data()?;
        // Losing the copy that is being built must end only that copy, before its name replaces the database.
        let is_copy = lock(&self.file.known).path.ends_with(TEMPORARY);
        if is_copy {
            self.file.check()?;
        }
        Ok(self.dir.check()?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        let mut known = lock(&self.file.known);
        if offset > 0 {
            known.forget_from(offset);
            drop(known);
            return self.file.disk.write(offset, data);
        }
        // The new header would hide that another program has written here.
        self.file.check_head(&known)?;
        known.forget_from(0);
        self.file.disk.write(0, data)?;
        known.head.extend(data.iter().take(HEAD_BYTES));
        Ok(())
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.disk.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.disk.try_lock_range(start, end)
    }

    fn try_lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.disk.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.disk.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.disk.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.disk.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.disk.query_lock_range(start, end)
    }
}

#[cfg(all(test, unix))]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    /// On Windows, a compacted copy got the creation time of the database that it replaced, and the store took its own
    /// file for a stranger's. Permissions are handed on in the same way, so they stand for that time here.
    #[test]
    fn a_file_may_inherit_the_identity_of_the_one_that_it_replaces() {
        let temporary = tempfile::tempdir().unwrap();
        let create = |name: &str, mode| {
            let path = temporary.path().join(name);
            std::fs::write(&path, []).unwrap();
            std::fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
            path
        };
        let identify: Identify = |file| (0, file.permissions().mode().into());
        let dir = DataDir { identify, ..DataDir::new(temporary.path()).unwrap() };
        let tables = create(TABLES, 0o640);
        create(TEMPORARY, 0o600);
        let copy = dir.file(TEMPORARY).unwrap();

        dir.rename(TEMPORARY, TABLES).unwrap();
        assert_eq!(tables.metadata().unwrap().permissions().mode() & 0o777, 0o640);
        copy.sync_data().unwrap();

        std::fs::rename(create("stranger", 0o644), &tables).unwrap();
        let error = copy.sync_data().unwrap_err().to_string();
        assert!(error.contains("was replaced"), "{error}");
    }
}
