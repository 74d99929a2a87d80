//! Looks into the tables of a store and damages them, for the tests of the crates above.

use std::path::Path;

use crdt::VersionVector;
use redb::{Database, ReadableDatabase};

use super::recovery::quarantine::{self, Report};
use super::{Error, Store, files, tables};

/// The file whose presence makes the next start rebuild the tables.
pub const REBUILD: &str = files::REBUILD;

/// How many deltas the tables of a stopped store hold.
pub fn count_deltas(dir: &Path) -> Result<u64, Error> {
    let db = Database::create(dir.join(files::TABLES))?;
    tables::DELTAS.read(&db.begin_read()?)?.len()
}

/// Puts a document of a stopped store into quarantine.
pub fn quarantine(dir: &Path, name: &str) -> Result<(), Error> {
    let db = Database::create(dir.join(files::TABLES))?;
    quarantine::change(&db, |tables| tables.add(name, &Report::new("as a test", VersionVector::new())))
}

/// The number under which the tables keep the deltas of a document. Compaction changes it.
pub fn row_number(store: &Store, name: &str) -> Result<Option<u64>, Error> {
    Ok(tables::row_in(&store.db.get().begin_read()?, name)?.map(|row| row.number))
}

/// Overwrites the first delta with this [number](row_number).
pub fn damage_first_delta(store: &Store, number: u64) -> Result<(), Error> {
    let tx = tables::begin(&store.db.get())?;
    tx.open_table(tables::DELTAS.raw())?.insert((number, 0), &b"rubbish"[..])?;
    Ok(tx.commit()?)
}
