//! [`Collisions`]: finds the files of an import that are for the same document, and do not merge.
//!
//! All names are listed before anything is sent, so the result does not depend on the order of the files. The list
//! is a temporary SQLite database, which moves to disk when it outgrows its cache.

use std::ops::ControlFlow;

use anyhow::Context;
use rusqlite::{Connection, OptionalExtension};

use super::file_name::Name;
use super::format::Format;
use super::source::Source;

const CREATE: &str =
    "CREATE TABLE files (doc, format, origin, PRIMARY KEY (doc, format, origin)) WITHOUT ROWID";
const INSERT: &str = "INSERT OR IGNORE INTO files VALUES (?1, ?2, ?3)";
const OTHER_NATIVE: &str = "SELECT origin FROM files WHERE doc = ?1 AND format NOT IN (?2, 'json') LIMIT 1";
const OTHER_JSON: &str =
    "SELECT origin FROM files WHERE doc = ?1 AND format = 'json' AND origin != ?2 LIMIT 1";

pub(super) struct Collisions(Connection);

/// Why a file must not be imported. Each variant has the path of the other file.
pub(super) enum Collision {
    /// It is JSON, and the document has a native file. Importing both would duplicate the content.
    Superseded(String),
    /// Both files are JSON, or they hold different kinds of document. Only the user can choose.
    Ambiguous(String),
}

impl Collisions {
    /// Lists the names that the files of `source` get with `prefix`.
    pub(super) fn find(source: &Source, prefix: &str) -> anyhow::Result<Self> {
        list(source, prefix)
            .map(Collisions)
            .context("cannot list the names in a temporary file; check TMPDIR")
    }

    /// The collision of the file at `origin`, which is for the document `doc`.
    pub(super) fn of(&self, origin: &str, doc: &str, format: Format) -> anyhow::Result<Option<Collision>> {
        let other = |query, own| {
            let found = self.0.query_row(query, [doc, own], |row| row.get(0)).optional();
            found.context("cannot compare its name with the others")
        };
        Ok(match (format, other(OTHER_NATIVE, format.extension())?) {
            (Format::Json, Some(native)) => Some(Collision::Superseded(native)),
            (Format::Json, None) => other(OTHER_JSON, origin)?.map(Collision::Ambiguous),
            (_, native) => native.map(Collision::Ambiguous),
        })
    }
}

fn list(source: &Source, prefix: &str) -> rusqlite::Result<Connection> {
    let files = Connection::open("")?;
    files.execute(CREATE, [])?;
    let (mut insert, mut inserted) = (files.prepare(INSERT)?, Ok(0));
    files.execute_batch("BEGIN")?;
    source.list_files(&mut |(origin, name, format)| {
        // Files without an id share a derived one only if they share their history.
        if let Name::Known(doc) = name.with_prefix(prefix, format) {
            inserted = insert.execute([&doc, format.extension(), &origin]);
        }
        if inserted.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    inserted?;
    drop(insert);
    files.execute_batch("COMMIT")?;
    Ok(files)
}
