//! Creates files and directories that only their owner can use, and tightens those that exist.
//!
//! On Unix, a file has the mode 600 and a directory 700 from the start, because whoever opens a file keeps that access
//! after its mode has changed. On Windows, both inherit the permissions of their parent.
//!
//! All crates above create files through this module, which `crdt/tests/tidy.rs` checks. They can also use the temporary
//! files of `tempfile`, which are private, although its directories are not.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write};
#[cfg(unix)]
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

/// Like [`File::options`].
pub fn options() -> OpenOptions {
    let mut options = File::options();
    #[cfg(unix)]
    options.mode(0o600);
    options
}

/// Like [`File::create`].
pub fn create(path: &Path) -> io::Result<File> {
    options().write(true).create(true).truncate(true).open(path)
}

/// Opens or creates a file for appending.
pub fn append(path: &Path) -> io::Result<File> {
    options().append(true).create(true).open(path)
}

/// Like [`std::fs::write`].
pub fn write(path: &Path, bytes: impl AsRef<[u8]>) -> io::Result<()> {
    create(path)?.write_all(bytes.as_ref())
}

/// Like [`std::fs::create_dir_all`]. The parents that it creates are private too.
pub fn create_directory(dir: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    builder.mode(0o700);
    builder.recursive(true).create(dir)
}

/// Creates a directory in the system's temporary one. It is removed when it is dropped.
#[cfg(feature = "tools")]
pub fn temporary_directory(prefix: &str) -> io::Result<tempfile::TempDir> {
    temporary_directory_in(&std::env::temp_dir(), prefix)
}

/// Like [`temporary_directory`], in a given parent.
#[cfg(feature = "tools")]
pub fn temporary_directory_in(parent: &Path, prefix: &str) -> io::Result<tempfile::TempDir> {
    let mut builder = tempfile::Builder::new();
    #[cfg(unix)]
    builder.permissions(PermissionsExt::from_mode(0o700));
    builder.prefix(prefix).tempdir_in(parent)
}

/// Makes the entries of a directory private whose names `is_ours` accepts. The directory becomes private too if it has
/// nothing else, so a home or project directory stays as it is.
///
/// What cannot be tightened is logged and is no error, because refusing to start would not protect it.
#[cfg(unix)]
pub fn tighten_directory(dir: &Path, is_ours: impl Fn(&str) -> bool) {
    /// The sticky bit, as on `/tmp`, and the set-group-id bit, as on a volume with Kubernetes' `fsGroup`.
    const SHARED: u32 = 0o3000;

    let Ok(entries) = dir.read_dir() else { return };
    let mut has_only_ours = true;
    for entry in entries.flatten() {
        let path = entry.path();
        if !entry.file_name().to_str().is_some_and(&is_ours) {
            has_only_ours = false;
        } else if let Err(error) = tighten_entry(&path) {
            tracing::warn!(%error, "cannot make {} private to its owner", path.display());
        }
    }
    // The files are private by now, so a directory that stays open shows only their names.
    if has_only_ours
        && let Ok(found) = dir.metadata()
        && found.mode() & SHARED == 0
        && let Ok(Some(mode)) = tighter(&found)
    {
        let _ = std::fs::set_permissions(dir, mode);
    }
}

/// Does nothing on this platform.
#[cfg(not(unix))]
pub fn tighten_directory(_: &Path, _: impl Fn(&str) -> bool) {}

/// Makes standard output private if it is an empty file, as a shell creates for `> FILE`. Call it before printing a secret.
pub fn tighten_stdout() {
    #[cfg(unix)]
    if let Ok(file) = std::os::fd::AsFd::as_fd(&io::stdout()).try_clone_to_owned().map(File::from)
        && let Ok(found) = file.metadata()
        && found.is_file()
        && found.len() == 0
        && let Ok(Some(mode)) = tighter(&found)
    {
        let _ = file.set_permissions(mode); // some file systems have no modes
    }
}

/// This goes by the path, because closing a file can release the locks that a running store of this process has on it.
#[cfg(unix)]
fn tighten_entry(path: &Path) -> io::Result<()> {
    // What is missing exposes nothing.
    let Ok(found) = path.metadata() else { return Ok(()) };
    match tighter(&found)? {
        Some(_) if path.is_symlink() => {
            Err(io::Error::other("it is a symbolic link, whose target may not be ours"))
        }
        Some(mode) => std::fs::set_permissions(path, mode),
        None => Ok(()),
    }
}

/// The mode without the rights of other users, or `None` if they have none.
#[cfg(unix)]
fn tighter(found: &std::fs::Metadata) -> io::Result<Option<std::fs::Permissions>> {
    if found.mode() & 0o077 == 0 {
        return Ok(None);
    }
    // Root could change it, but might lock out a daemon that has access only through its group.
    if found.uid() != rustix::process::geteuid().as_raw() {
        return Err(io::Error::other("it belongs to another user"));
    }
    Ok(Some(PermissionsExt::from_mode(found.mode() & 0o700)))
}
