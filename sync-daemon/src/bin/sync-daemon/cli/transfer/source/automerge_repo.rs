//! Reads the directory of automerge-repo's `NodeFSStorageAdapter`.
//!
//! The document `4NMNnk…` has its chunks in `4N/MNnk…/snapshot/` and `4N/MNnk…/incremental/`. Sync states, the
//! storage id and the keys of plug-ins are in the same tree, and are not documents.

use std::fs;
use std::io::{self, ErrorKind};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use anyhow::Context;

use super::{Document, Entry, Part, Visit, is_hidden, read_file};
use crate::cli::transfer::automerge_id::{self, SCHEME};
use crate::cli::transfer::file_name::Name;
use crate::cli::transfer::format::Format;

const CHUNK_FOLDERS: [&str; 2] = ["snapshot", "incremental"];
const STORAGE_ID: &str = "st/orage-adapter-id";
/// How often a document is read if its chunks vanish meanwhile, as they do when a running server compacts it.
const MAX_READS: usize = 5;

pub(super) fn is_storage(root: &Path) -> bool {
    root.join(STORAGE_ID).is_file() || has_document(root, 0)
}

/// The storage directory that the directory `dir` is a part of.
pub(super) fn storage_around(dir: &Path) -> Option<PathBuf> {
    let dir = dir.canonicalize().ok().filter(|dir| dir.is_dir())?;
    let top_folder = match dir.ancestors().take(2).find(|dir| url(dir).is_some() && may_have_chunks(dir)) {
        Some(document) => document.parent(),
        None => has_document(&dir, 1).then_some(&*dir),
    };
    top_folder?.parent().map(Path::to_owned)
}

fn has_document(dir: &Path, depth: usize) -> bool {
    let mut stop_at_id = |dir: &Path, listed: io::Result<()>| match listed {
        Ok(()) if url(dir).is_some() => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    };
    find(dir, depth, &mut stop_at_id).is_break()
}

pub(super) fn count(root: &Path) -> u64 {
    let mut documents = 0;
    let _ = find(root, 0, &mut |_, _| {
        documents += 1;
        ControlFlow::Continue(())
    });
    documents
}

pub(super) fn read(root: &Path, visit: Visit<'_, Entry>) -> ControlFlow<()> {
    find(root, 0, &mut |dir, listed| {
        let origin = dir.strip_prefix(root).unwrap_or(dir).display().to_string();
        if let Err(error) = listed {
            return visit(Entry::unlisted(origin, format!("cannot list it: {error}")));
        }
        match read_document(dir) {
            Ok(document) if document.parts.is_empty() => ControlFlow::Continue(()),
            document => visit(Entry::new(origin, document)),
        }
    })
}

/// Calls `on_found` with the directory of each document, and with each directory that cannot be listed.
fn find(
    dir: &Path,
    depth: usize,
    on_found: &mut dyn FnMut(&Path, io::Result<()>) -> ControlFlow<()>,
) -> ControlFlow<()> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) => return on_found(dir, Err(error)),
    };
    for entry in entries {
        let path = match entry {
            Ok(entry) if is_hidden(&entry) => continue,
            Ok(entry) => entry.path(),
            Err(error) => return on_found(dir, Err(error)),
        };
        if depth == 0 && file_name(&path).chars().count() == 2 && path.is_dir() {
            find(&path, 1, on_found)?;
        } else if depth == 1 && may_have_chunks(&path) {
            on_found(&path, Ok(()))?;
        }
    }
    ControlFlow::Continue(())
}

/// A directory that cannot be examined counts, so that reading it reports the cause.
fn may_have_chunks(dir: &Path) -> bool {
    CHUNK_FOLDERS.iter().any(|folder| match fs::metadata(dir.join(folder)) {
        Ok(found) => found.is_dir(),
        Err(error) => ![ErrorKind::NotFound, ErrorKind::NotADirectory].contains(&error.kind()),
    })
}

/// The Automerge URL for a document's directory, if its id is valid.
///
/// Where a file system ignores case, as on macOS and Windows, ids that start with `4N` and `4n` share a folder.
/// The checksum shows which spelling is right.
fn url(dir: &Path) -> Option<String> {
    let (start, rest) = (file_name(dir.parent()?), file_name(dir));
    let cases = |c: char| [c, c.to_ascii_lowercase(), c.to_ascii_uppercase()];
    let [first, second] = start.chars().collect::<Vec<_>>()[..] else { return None };
    let mut starts = cases(first).into_iter().flat_map(|first| cases(second).map(|second| (first, second)));
    starts.find_map(|(first, second)| automerge_id::parse(&format!("{first}{second}{rest}")))
}

fn read_document(dir: &Path) -> anyhow::Result<Document> {
    let as_stored =
        || format!("{SCHEME}{}{}", dir.parent().map(file_name).unwrap_or_default(), file_name(dir));
    let has_vanished = |part: &Part| {
        let error = part.bytes.as_ref().err().and_then(|error| error.downcast_ref::<io::Error>());
        error.is_some_and(|error| error.kind() == ErrorKind::NotFound)
    };
    let mut parts = read_parts(dir)?;
    for _ in 1..MAX_READS {
        if parts.iter().any(has_vanished) {
            parts = read_parts(dir)?;
        }
    }
    Ok(Document {
        name: Name::Known(url(dir).unwrap_or_else(as_stored)),
        format: Format::Automerge,
        parts,
        encoding: None,
    })
}

fn read_parts(dir: &Path) -> anyhow::Result<Vec<Part>> {
    let mut parts = Vec::new();
    for folder in CHUNK_FOLDERS {
        for path in list(&dir.join(folder)).with_context(|| format!("cannot list its folder {folder}"))? {
            parts.push(Part { label: format!("{folder}/{}", file_name(&path)), bytes: read_file(&path) });
        }
    }
    Ok(parts)
}

fn list(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    entries.filter(|entry| !entry.as_ref().is_ok_and(is_hidden)).map(|entry| Ok(entry?.path())).collect()
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
