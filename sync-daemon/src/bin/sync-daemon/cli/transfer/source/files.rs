//! Reads a folder in which each file is a document, or a single file.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::ops::ControlFlow;
use std::path::Path;

use anyhow::Context;

use super::{
    Content, Document, Entry, Visit, automerge_repo, check_file, hocuspocus, is_hidden, is_leveldb, read_file,
};
use crate::cli::transfer::dump;
use crate::cli::transfer::file_name::{NAME_EXTENSION, Name, is_hashed};
use crate::cli::transfer::format::{Format, is_dump_extension, is_known_extension};

/// What a walk has found at a path.
enum Found {
    /// A document, whose format is `None` if only its content can tell.
    File(Option<Format>),
    Skipped(&'static str),
    /// The storage of a server, and what it is.
    Store(&'static str),
    Unreadable(io::Error),
}

pub(super) fn count(root: &Path, given: Option<Format>) -> u64 {
    let mut files = 0;
    let _ = find(root, given, &mut |_, found| {
        files += u64::from(matches!(found, Found::File(_)));
        ControlFlow::Continue(())
    });
    files
}

/// Lists the documents without reading them. [`read`] reports the files that this cannot name.
pub(super) fn list(
    root: &Path,
    given: Option<Format>,
    visit: Visit<'_, (String, Name, Format)>,
) -> ControlFlow<()> {
    let base = base(root);
    find(root, given, &mut |path, found| {
        let relative = relative(path, base);
        if let Found::File(format) = found
            && let Ok(format) = format.map_or_else(|| detect_format(path), Ok)
            && let Ok(name) = read_name(path, relative, format)
        {
            visit((relative.display().to_string(), name, format))?;
        }
        ControlFlow::Continue(())
    })
}

pub(super) fn read(root: &Path, given: Option<Format>, visit: Visit<'_, Entry>) -> ControlFlow<()> {
    let base = base(root);
    find(root, given, &mut |path, found| {
        let relative = relative(path, base);
        let origin = relative.display().to_string();
        visit(match found {
            Found::File(format) => Entry::new(origin, read_document(path, relative, format)),
            Found::Skipped(reason) => Entry { origin, content: Content::Skipped(reason) },
            Found::Store(what) => {
                let advice = format!("it is {what}; import {} by itself", path.display());
                Entry { origin, content: Content::Store(advice) }
            }
            Found::Unreadable(error) => Entry::unlisted(origin, format!("cannot list it: {error}")),
        })
    })
}

/// The folder in which the names of documents start.
fn base(root: &Path) -> &Path {
    if root.is_dir() { root } else { root.parent().unwrap_or(root) }
}

fn relative<'a>(path: &'a Path, base: &Path) -> &'a Path {
    path.strip_prefix(base).ok().filter(|rest| !rest.as_os_str().is_empty()).unwrap_or(path)
}

type OnFound<'a> = &'a mut dyn FnMut(&Path, Found) -> ControlFlow<()>;

fn find(root: &Path, given: Option<Format>, on_found: OnFound<'_>) -> ControlFlow<()> {
    if root.is_dir() {
        return walk(root, given, on_found);
    }
    on_found(root, Found::File(given.or_else(|| Format::of_extension(extension(root)))))
}

/// Links to folders are not followed, so a walk ends whatever they point to.
fn walk(dir: &Path, given: Option<Format>, on_found: OnFound<'_>) -> ControlFlow<()> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) => return on_found(dir, Found::Unreadable(error)),
    };
    for entry in entries {
        let entry = match entry {
            Ok(entry) if is_hidden(&entry) => continue,
            Ok(entry) => entry,
            Err(error) => return on_found(dir, Found::Unreadable(error)),
        };
        let path = entry.path();
        match entry.file_type() {
            Ok(found) if found.is_dir() && automerge_repo::is_storage(&path) => {
                on_found(&path, Found::Store("the storage directory of automerge-repo"))?;
            }
            Ok(found) if found.is_dir() && is_leveldb(&path) => {
                on_found(&path, Found::Store("a LevelDB database"))?;
            }
            Ok(found) if found.is_dir() => walk(&path, given, on_found)?,
            Ok(found) if found.is_symlink() && path.is_dir() => {
                on_found(&path, Found::Skipped("it is a link to a folder"))?;
            }
            _ if is_name_file(&path) || hocuspocus::is_side_file(&path) => {}
            _ if Format::of_extension(extension(&path)).is_none() && hocuspocus::is_sqlite(&path) => {
                on_found(&path, Found::Store("a SQLite database, which may be the store of Hocuspocus"))?;
            }
            _ => on_found(&path, classify(extension(&path), given))?,
        }
    }
    ControlFlow::Continue(())
}

fn classify(extension: &str, given: Option<Format>) -> Found {
    match (Format::of_extension(extension), given) {
        (Some(format), Some(given)) if format != given => Found::Skipped("it is not of the type in --from"),
        (None, None) if !is_known_extension(extension) => {
            Found::Skipped("its extension is not known; --from sets the type of such files")
        }
        (format, given) => Found::File(format.or(given)),
    }
}

fn extension(path: &Path) -> &str {
    path.extension().and_then(OsStr::to_str).unwrap_or_default()
}

fn is_name_file(path: &Path) -> bool {
    extension(path) == NAME_EXTENSION && path.file_stem().and_then(OsStr::to_str).is_some_and(is_hashed)
}

fn read_document(path: &Path, relative: &Path, format: Option<Format>) -> anyhow::Result<Document> {
    let (bytes, encoding) = match format {
        Some(Format::Json) => (read_text(path)?.into_bytes(), None),
        _ => read_binary(path)?,
    };
    let format = format.unwrap_or_else(|| Format::of_content(&bytes));
    Ok(Document { encoding, ..Document::whole(read_name(path, relative, format)?, format, bytes) })
}

/// The content of a file in a native format, and the encoding that it was in if the file is a dump.
fn read_binary(path: &Path) -> anyhow::Result<(Vec<u8>, Option<&'static str>)> {
    match read_text(path) {
        Ok(text) if dump::is_text(&text) => {
            dump::decode(&text).map(|(bytes, encoding)| (bytes, Some(encoding)))
        }
        _ => Ok((read_file(path)?, None)),
    }
}

fn detect_format(path: &Path) -> anyhow::Result<Format> {
    Ok(Format::of_content(&read_binary(path)?.0))
}

fn read_name(path: &Path, relative: &Path, format: Format) -> anyhow::Result<Name> {
    let stem = stem(relative).context("its path is not valid Unicode")?;
    Ok(if is_hashed(&stem) {
        let file = path.with_extension(NAME_EXTENSION);
        let name =
            read_text(&file).with_context(|| format!("cannot read its name from {}", file.display()))?;
        Name::Known(name.trim_end_matches(['\r', '\n']).to_owned())
    } else {
        Name::of_path(&stem, format)
    })
}

fn read_text(path: &Path) -> anyhow::Result<String> {
    check_file(path)?;
    Ok(crdt_input::read_file(path)?)
}

/// The path with slashes, and without the extensions that are known.
fn stem(relative: &Path) -> Option<String> {
    let path = relative.iter().map(OsStr::to_str).collect::<Option<Vec<_>>>()?.join("/");
    let without = |path: &str, is_known: fn(&str) -> bool| {
        path.rsplit_once('.')
            .filter(|(_, extension)| is_known(extension))
            .map_or(path, |(stem, _)| stem)
            .to_owned()
    };
    Some(without(&without(&path, is_dump_extension), is_known_extension))
}
