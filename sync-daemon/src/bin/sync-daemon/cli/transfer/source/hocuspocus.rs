//! Reads the database of `@hocuspocus/extension-sqlite`: a table `documents` with a `name` and a Yjs update in
//! `data`.
//!
//! Each row is read by statements of its own. A longer read would lock out a server that is still running.

use std::fs::File;
use std::io::Read;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use rusqlite::{Connection, OpenFlags, OptionalExtension};

use super::{Document, Entry, Visit};
use crate::cli::transfer::file_name::{Name, YJS_PREFIX};
use crate::cli::transfer::format::Format;
use crate::cli::transfer::validate::check_size;

const MAGIC: &[u8] = b"SQLite format 3\0";
/// The offset in the header of the byte that is 2 in WAL mode.
const WRITE_VERSION: usize = 18;
/// How long a statement waits while the server writes.
const BUSY_TIMEOUT: Duration = Duration::from_secs(30);

const NEXT_ROW: &str =
    "SELECT rowid, CAST(name AS TEXT), length(data) FROM documents WHERE rowid >= ?1 ORDER BY rowid LIMIT 1";
const DATA: &str = "SELECT data FROM documents WHERE rowid = ?1 AND typeof(data) = 'blob'";

pub(in crate::cli::transfer) struct Database(Connection);

/// A row without its data.
struct Row {
    id: i64,
    /// `None` if it is null or not UTF-8.
    name: Option<String>,
    size: u64,
}

pub(super) fn is_sqlite(path: &Path) -> bool {
    // Opening a pipe would block.
    path.is_file() && header(path).is_ok_and(|header| header.starts_with(MAGIC))
}

/// Whether this is one of the files that SQLite keeps beside a database.
pub(super) fn is_side_file(path: &Path) -> bool {
    let database = |suffix| path.to_str()?.strip_suffix(suffix).map(Path::new);
    ["-wal", "-shm", "-journal"].into_iter().filter_map(database).any(is_sqlite)
}

fn header(path: &Path) -> std::io::Result<Vec<u8>> {
    let mut header = Vec::new();
    File::open(path)?.take(WRITE_VERSION as u64 + 1).read_to_end(&mut header)?;
    Ok(header)
}

impl Database {
    pub(super) fn open(path: &Path) -> anyhow::Result<Database> {
        let (path, header) = (path.canonicalize()?, header(path)?);
        ensure!(!header.is_empty(), "it is empty");
        ensure!(header.starts_with(MAGIC), "it is not a SQLite database");
        // Even a reader creates the log and its index if they are missing. They are missing only while no
        // server has the database open, and then all data is in the file itself.
        let mut log = path.clone().into_os_string();
        log.push("-wal");
        let is_at_rest = header.get(WRITE_VERSION) == Some(&2) && !Path::new(&log).exists();
        let file = percent_encode(path.as_os_str().as_encoded_bytes(), NON_ALPHANUMERIC);
        let uri = format!("file:{file}?immutable={}", u8::from(is_at_rest));
        let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI;
        let connection = Connection::open_with_flags(uri, flags).map_err(plain)?;
        connection.busy_timeout(BUSY_TIMEOUT)?;
        let expected =
            "cannot read the columns name and data of its table documents, which Hocuspocus writes";
        connection.prepare(NEXT_ROW).map_err(plain).context(expected)?;
        Ok(Database(connection))
    }

    pub(super) fn count(&self) -> u64 {
        let rows = self.0.query_row("SELECT count(*) FROM documents", [], |row| row.get(0));
        rows.map_or(0, i64::unsigned_abs)
    }

    pub(super) fn read(&self, visit: Visit<'_, Entry>) -> ControlFlow<()> {
        let mut last = None;
        while let Some(from) = last.map_or(Some(i64::MIN), |last: i64| last.checked_add(1)) {
            let row = match self.row_from(from) {
                Ok(Some(row)) => row,
                Ok(None) => break,
                Err(error) => {
                    let origin = last.map_or("all rows".to_owned(), |last| format!("the rows after {last}"));
                    let reason = format!("{error}; `sqlite3 FILE .recover` may save more");
                    return visit(Entry::unlisted(origin, reason));
                }
            };
            let name = row.name.as_ref().map(|name| format!(" ({name})")).unwrap_or_default();
            visit(Entry::new(format!("row {}{name}", row.id), self.document(&row)))?;
            last = Some(row.id);
        }
        ControlFlow::Continue(())
    }

    fn row_from(&self, id: i64) -> rusqlite::Result<Option<Row>> {
        let read = |row: &rusqlite::Row<'_>| {
            Ok(Row { id: row.get(0)?, name: row.get(1).ok(), size: row.get(2).map_or(0, i64::unsigned_abs) })
        };
        self.0.query_row(NEXT_ROW, [id], read).optional()
    }

    fn document(&self, row: &Row) -> anyhow::Result<Document> {
        let name = row.name.as_ref().context("its name is not text")?;
        check_size(row.size)?;
        let Some(data) = self.0.query_row(DATA, [row.id], |row| row.get(0)).optional().map_err(plain)? else {
            bail!("its data is not a blob");
        };
        Ok(Document::whole(Name::Known(format!("{YJS_PREFIX}{name}")), Format::Yjs, data))
    }
}

/// SQLite's message, without the statement and the numeric code.
fn plain(error: rusqlite::Error) -> anyhow::Error {
    match error {
        rusqlite::Error::SqlInputError { msg, .. } => anyhow::anyhow!(msg),
        error => anyhow::anyhow!("{error}"),
    }
}
