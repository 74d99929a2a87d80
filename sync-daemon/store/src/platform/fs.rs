//! The operations on directories that differ between Unix and Windows.
//!
//! The store's files need nothing special: redb does positional I/O and file locking on both, and the store
//! closes a file before it renames or removes it.

use std::fs::File;
use std::io;
use std::path::Path;

use super::private;

/// Waits for an exclusive lock on a directory, which lasts until the file is dropped. Returns `None` on file
/// systems that have no locks.
pub fn lock_directory(dir: &Path) -> Option<File> {
    let file = if cfg!(windows) {
        // Windows cannot lock a directory, so an empty file in it takes the lock.
        private::options().write(true).create(true).truncate(false).open(dir.join("store.lock"))
    } else {
        File::open(dir)
    };
    file.ok().filter(|file| wait_for_lock(file).is_ok())
}

fn wait_for_lock(file: &File) -> io::Result<()> {
    loop {
        match file.lock() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

/// An exclusive lock on a file, which keeps a second store out of a directory where redb's own lock does nothing, as on Android.
#[derive(Debug)]
pub(crate) struct Claim(#[cfg(unix)] File);

impl Claim {
    /// Fails with [`io::ErrorKind::WouldBlock`] if the file is claimed, even by this process. A file system without locks
    /// refuses nobody.
    #[cfg(unix)]
    pub(crate) fn of(file: &File) -> io::Result<Claim> {
        match file.try_lock() {
            Err(std::fs::TryLockError::WouldBlock) => Err(io::ErrorKind::WouldBlock.into()),
            _ => file.try_clone().map(Claim),
        }
    }

    /// On Windows, redb's lock is enough.
    #[cfg(not(unix))]
    pub(crate) fn of(_: &File) -> io::Result<Claim> {
        Ok(Claim())
    }
}

#[cfg(unix)]
impl Drop for Claim {
    fn drop(&mut self) {
        // Closing the file is not enough while a child process that is being started has a copy of its descriptor.
        let _ = self.0.unlock();
    }
}

/// Returns once the files that were created, renamed or removed in a directory are durable under their names.
#[cfg(not(windows))]
pub fn sync_directory(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Returns once the files that were created, renamed or removed in a directory are durable under their names.
/// Does nothing on a file system that cannot flush a directory, as on some network shares.
#[cfg(windows)]
pub fn sync_directory(dir: &Path) -> io::Result<()> {
    use std::os::windows::fs::OpenOptionsExt;

    /// `CreateFile` opens a directory only with this flag.
    const FILE_FLAG_BACKUP_SEMANTICS: u32 = 0x0200_0000;
    /// `ERROR_INVALID_FUNCTION`, `ERROR_ACCESS_DENIED`, `ERROR_NOT_SUPPORTED` and `ERROR_INVALID_PARAMETER`.
    const CANNOT_FLUSH: [i32; 4] = [1, 5, 50, 87];

    // Flushing requires write access.
    let opened = File::options().write(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(dir);
    match opened.and_then(|dir| dir.sync_all()) {
        Err(error) if error.raw_os_error().is_some_and(|code| CANNOT_FLUSH.contains(&code)) => Ok(()),
        result => result,
    }
}

/// Replaces a small file atomically and durably. The new one is [`private`].
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("new");
    let mut file = private::create(&temporary)?;
    io::Write::write_all(&mut file, bytes)?;
    file.sync_all()?;
    drop(file);
    std::fs::rename(&temporary, path)?;
    path.parent().map_or(Ok(()), sync_directory)
}
