//! [`Source`]: where an import finds its documents. Sources are only read, one document at a time.

mod automerge_repo;
mod files;
mod hocuspocus;

use std::fs::{self, File};
use std::io::Read;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use clap::ValueEnum;

use super::file_name::Name;
use super::format::Format;
use super::validate::check_size;

/// The values of `--from`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(super) enum SourceType {
    /// The directory of automerge-repo's NodeFSStorageAdapter
    AutomergeRepo,
    /// The database of @hocuspocus/extension-sqlite
    Hocuspocus,
    /// Files that are Yjs updates
    Yjs,
    /// Files that Automerge has saved
    Automerge,
    /// Files that Doc::save has written
    Doc,
    /// JSON files
    Json,
}

pub(super) enum Source {
    AutomergeRepo(PathBuf),
    Hocuspocus(hocuspocus::Database),
    /// A folder or one file, and the format if the user has named one.
    Files(PathBuf, Option<Format>),
}

/// Something that a source contains.
pub(super) struct Entry {
    /// Where it is in the source, for messages.
    pub(super) origin: String,
    pub(super) content: Content,
}

pub(super) enum Content {
    Document(Document),
    Unreadable(anyhow::Error),
    /// It is a folder or a range of rows whose documents cannot be listed, for this reason.
    Unlisted(String),
    /// It is not a document, for this reason.
    Skipped(&'static str),
    /// It is the storage of a server, with this advice.
    Store(String),
}

/// A document that has been read, but not validated.
pub(super) struct Document {
    pub(super) name: Name,
    pub(super) format: Format,
    pub(super) parts: Vec<Part>,
    /// The text encoding from which it was decoded, for messages.
    pub(super) encoding: Option<&'static str>,
}

/// One file of a document. Only automerge-repo has several.
pub(super) struct Part {
    /// Its path within the document's directory. It is empty for a document that is one file or row.
    pub(super) label: String,
    pub(super) bytes: anyhow::Result<Vec<u8>>,
}

/// Receives the entries of a source, and says whether to go on.
type Visit<'a, T> = &'a mut dyn FnMut(T) -> ControlFlow<()>;

impl Source {
    /// Opens `path` as the given type of source, or as the one that it appears to be.
    pub(super) fn open(path: &Path, given: Option<SourceType>) -> anyhow::Result<Source> {
        let found = fs::metadata(path)?;
        ensure!(found.is_dir() || found.is_file(), "it is neither a directory nor a regular file");
        let files = |format| check_is_no_store(path).map(|()| Source::Files(path.to_owned(), format));
        Ok(match given.or_else(|| detect(path)) {
            Some(SourceType::AutomergeRepo) => {
                ensure!(found.is_dir(), "the storage of automerge-repo is a directory, and this is a file");
                Source::AutomergeRepo(path.to_owned())
            }
            Some(SourceType::Hocuspocus) => {
                ensure!(found.is_file(), "a SQLite database is a file, and this is a directory");
                Source::Hocuspocus(hocuspocus::Database::open(path)?)
            }
            Some(SourceType::Yjs) => files(Some(Format::Yjs))?,
            Some(SourceType::Automerge) => files(Some(Format::Automerge))?,
            Some(SourceType::Doc) => files(Some(Format::Doc))?,
            Some(SourceType::Json) => files(Some(Format::Json))?,
            None => files(None)?,
        })
    }

    /// About how many documents there are. It reads none of them.
    pub(super) fn count(&self) -> u64 {
        match self {
            Source::AutomergeRepo(root) => automerge_repo::count(root),
            Source::Hocuspocus(database) => database.count(),
            Source::Files(root, format) => files::count(root, *format),
        }
    }

    /// Lists the origin, name and format of each file that is a document. A server's storage has no such files.
    pub(super) fn list_files(&self, visit: Visit<'_, (String, Name, Format)>) {
        if let Source::Files(root, format) = self {
            let _ = files::list(root, *format, visit);
        }
    }

    /// Reads the entries, until `visit` breaks.
    pub(super) fn read(&self, visit: Visit<'_, Entry>) {
        let _ = match self {
            Source::AutomergeRepo(root) => automerge_repo::read(root, visit),
            Source::Hocuspocus(database) => database.read(visit),
            Source::Files(root, format) => files::read(root, *format, visit),
        };
    }
}

fn detect(path: &Path) -> Option<SourceType> {
    if path.is_dir() {
        automerge_repo::is_storage(path).then_some(SourceType::AutomergeRepo)
    } else {
        // An empty or damaged database has no signature, and would otherwise be read as a Yjs update.
        let extension = path.extension().unwrap_or_default();
        let is_named_sqlite =
            ["sqlite", "sqlite3"].into_iter().any(|known| extension.eq_ignore_ascii_case(known));
        (is_named_sqlite || hocuspocus::is_sqlite(path)).then_some(SourceType::Hocuspocus)
    }
}

/// Refuses to read a server's storage as files, which would make a new document of each chunk.
fn check_is_no_store(path: &Path) -> anyhow::Result<()> {
    if hocuspocus::is_sqlite(path) {
        bail!("it is a SQLite database; use --from hocuspocus, or leave --from out");
    }
    if automerge_repo::is_storage(path) {
        bail!(
            "it is the storage directory of automerge-repo; use --from automerge-repo, or leave --from out"
        );
    }
    if is_leveldb(path) {
        bail!("it is a LevelDB database; export it with the script for y-leveldb in the manual");
    }
    if let Some(root) = automerge_repo::storage_around(path) {
        bail!(
            "it is a part of the automerge-repo storage in {}; import that directory, without --from",
            root.display()
        );
    }
    Ok(())
}

/// Whether a directory has LevelDB's file `CURRENT`, which names the manifest in use.
fn is_leveldb(dir: &Path) -> bool {
    read_file(&dir.join("CURRENT")).is_ok_and(|name| name.starts_with(b"MANIFEST-"))
}

impl Entry {
    fn new(origin: String, document: anyhow::Result<Document>) -> Entry {
        Entry { origin, content: document.map_or_else(Content::Unreadable, Content::Document) }
    }

    fn unlisted(origin: String, reason: String) -> Entry {
        Entry { origin, content: Content::Unlisted(reason) }
    }

    /// How many bytes it holds in memory.
    pub(super) fn size(&self) -> usize {
        let Content::Document(document) = &self.content else { return 0 };
        document.parts.iter().flat_map(|part| &part.bytes).map(Vec::len).sum()
    }
}

impl Document {
    fn whole(name: Name, format: Format, bytes: Vec<u8>) -> Document {
        Document {
            name,
            format,
            parts: vec![Part { label: String::new(), bytes: Ok(bytes) }],
            encoding: None,
        }
    }
}

/// Checks that a file can be read without blocking, as a pipe or device would, and is not too large.
fn check_file(path: &Path) -> anyhow::Result<u64> {
    let found = fs::metadata(path)?;
    ensure!(found.is_file(), "it is not a regular file");
    check_size(found.len())?;
    Ok(found.len())
}

fn read_file(path: &Path) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(usize::try_from(check_file(path)?)?);
    File::open(path)?.read_to_end(&mut bytes).context("cannot read it")?;
    Ok(bytes)
}

/// Whether a file is one like `.git` or `.DS_Store`, which an import ignores.
fn is_hidden(entry: &fs::DirEntry) -> bool {
    entry.file_name().as_encoded_bytes().starts_with(b".")
}
