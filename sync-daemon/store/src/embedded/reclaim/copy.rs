//! [`Copy`]: a copy of the database that is made in steps while checkpoints continue.
//!
//! The rows come from one read transaction. The checkpoints since that transaction began are kept in memory, and
//! repeated on the copy afterwards.

use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::Arc;

use redb::{Database, Key, ReadTransaction, TableHandle, Value};

use super::ReclaimError;
use crate::embedded::feed::rows::{CHANGED, CHANGES};
use crate::embedded::feed::timelines::TIMELINES;
use crate::embedded::files::{self, Directory, TEMPORARY};
use crate::embedded::outbox::{EDITS, ELSEWHERE};
use crate::embedded::recovery::quarantine::{QUARANTINE, SET_ASIDE};
use crate::embedded::retention::marks::{DUE, MARKS};
use crate::embedded::side::rows::{BLOBS, SIDE};
use crate::embedded::tables::checksum::Definition;
use crate::embedded::tables::fingerprints::{FOLDERS, SKETCHES, SUMS};
use crate::embedded::tables::panic_guard::{abandon, close};
use crate::embedded::tables::shared::{Reading, SharedDatabase};
use crate::embedded::tables::{self, DELTAS, FREE, INDEX, META, PIECES, PLACES, WHOLE};
use crate::embedded::wal::Generations;
use crate::embedded::{Error, PAGES, StoreState, guarded, reading};
use crate::storage::Record;

/// How many bytes of rows are copied in one transaction.
pub(super) const STEP_BYTES: usize = 4 << 20;
/// The least that a row or a record counts for, since the time that it takes does not depend on its size alone.
const ROW_BYTES: usize = 256;
/// How many bytes of checkpoints may wait to be repeated, once all rows are copied.
const MISSED_BYTES: u64 = 64 << 20;
/// The old file may grow by half during the copy, and in any case by this many bytes.
const MIN_GROWTH_BYTES: u64 = 32 << 20;
/// How much room a step must leave on the disk, so that the copy does not take what the store itself needs.
const RESERVE_BYTES: u64 = 1 << 20;

/// Every table with checksums.
const TABLES: [&dyn Table; 20] = [
    &META,
    &INDEX,
    &PLACES,
    &DELTAS,
    &PIECES,
    &WHOLE,
    &QUARANTINE,
    &SET_ASIDE,
    &ELSEWHERE,
    &EDITS,
    &FOLDERS,
    &SUMS,
    &SKETCHES,
    &MARKS,
    &DUE,
    &CHANGES,
    &CHANGED,
    &TIMELINES,
    &SIDE,
    &BLOBS,
];

/// Encoded keys and values.
type Rows = Vec<(Vec<u8>, Vec<u8>)>;

/// A table of any type.
trait Table {
    fn name(&self) -> String;
    fn len(&self, tx: &ReadTransaction) -> Result<u64, Error>;
    /// Reads about this many bytes of the rows that follow a key, and verifies their checksums.
    fn rows(&self, tx: &ReadTransaction, after: Option<&[u8]>, bytes: usize) -> Result<Rows, Error>;
    fn insert(&self, db: &Database, rows: &Rows) -> Result<(), Error>;
}

impl<K: Key + 'static, V: Value + 'static> Table for Definition<K, V> {
    fn name(&self) -> String {
        self.raw().name().to_owned()
    }

    fn len(&self, tx: &ReadTransaction) -> Result<u64, Error> {
        self.read(tx)?.len()
    }

    fn rows(&self, tx: &ReadTransaction, after: Option<&[u8]>, mut bytes: usize) -> Result<Rows, Error> {
        let (table, mut rows) = (self.read(tx)?, Rows::new());
        let from = after.map_or(Bound::Unbounded, |key| Bound::Excluded(K::from_bytes(key)));
        for row in table.range((from, Bound::Unbounded))? {
            let (key, value) = row?;
            let key = K::as_bytes(&key.value()).as_ref().to_vec();
            let value = V::as_bytes(&value.value()).as_ref().to_vec();
            bytes = bytes.saturating_sub((key.len() + value.len()).max(ROW_BYTES));
            rows.push((key, value));
            if bytes == 0 {
                break;
            }
        }
        Ok(rows)
    }

    fn insert(&self, db: &Database, rows: &Rows) -> Result<(), Error> {
        let tx = tables::begin(db)?;
        let mut table = self.write(&tx)?;
        for (key, value) in rows {
            table.insert(K::from_bytes(key), V::from_bytes(value))?;
        }
        drop(table);
        Ok(tx.commit()?)
    }
}

#[derive(Debug)]
pub(super) struct Copy {
    /// `None` once all rows are copied.
    source: Option<Source>,
    /// `None` once it is closed.
    db: Option<Database>,
    /// Learns of failed writes to the copy, which do not concern the store.
    state: Arc<StoreState>,
    /// The checkpoints that the copy lacks, and their size.
    missed: VecDeque<(Vec<Record>, Generations)>,
    missed_bytes: u64,
    /// How many bytes are copied, and how many there are at most.
    copied_bytes: u64,
    total_bytes: u64,
}

/// The rows to copy, and the position in them.
#[derive(Debug)]
struct Source {
    tx: Reading,
    /// The position in [`TABLES`].
    table: usize,
    /// The last key that was copied of that table, and how many were.
    after: Option<Vec<u8>>,
    rows: u64,
}

impl Source {
    /// The next rows, all of one table.
    fn next(&mut self, bytes: usize) -> Result<Option<(&'static dyn Table, Rows)>, Error> {
        while let Some(table) = TABLES.get(self.table).copied() {
            let rows = table.rows(&self.tx, self.after.as_deref(), bytes)?;
            self.after = rows.last().map(|(key, _)| key.clone());
            self.rows += rows.len() as u64;
            if !rows.is_empty() {
                return Ok(Some((table, rows)));
            }
            // The copy would hide the loss from redb's own checksums.
            if std::mem::take(&mut self.rows) != table.len(&self.tx)? {
                return Err(format!("rows of the table `{}` are missing", table.name()).into());
            }
            self.table += 1;
        }
        Ok(None)
    }
}

impl Copy {
    /// Begins to copy a database of this size into the file [`TEMPORARY`].
    pub(super) fn begin(dir: &dyn Directory, old: &SharedDatabase, size: u64) -> Result<Self, ReclaimError> {
        let source = Source { tx: old.begin_read()?, table: 0, after: None, rows: 0 };
        reading(|| check_tables(&source.tx))?;
        if dir.has(TEMPORARY) {
            dir.remove(TEMPORARY)?;
        }
        let state = Arc::default();
        let db = guarded(|| files::database(dir.file(TEMPORARY)?, PAGES.0, &state))?;
        let (source, db, missed) = (Some(source), Some(db), VecDeque::new());
        Ok(Copy { source, db, state, missed, missed_bytes: 0, copied_bytes: 0, total_bytes: size })
    }

    pub(super) fn follow(&mut self, records: Vec<Record>, generations: Generations) {
        self.missed_bytes += size(&records);
        self.missed.push_back((records, generations));
    }

    /// Copies about this many bytes, or repeats two checkpoints. Returns whether the copy is complete.
    ///
    /// It copies more if it [is falling behind](Self::is_falling_behind), which slows the writers down.
    pub(super) fn step(&mut self, bytes: usize, store: &StoreState) -> Result<bool, ReclaimError> {
        if self.source.is_some() {
            self.copy_rows(bytes, store)?;
            while self.source.is_some() && self.is_falling_behind(store) {
                self.copy_rows(bytes, store)?;
            }
        } else {
            // At most one arrives between two steps.
            for _ in 0..2 {
                let Some((records, generations)) = self.missed.pop_front() else { break };
                let repeat =
                    |db: &Database| tables::checkpoint(db, records.iter(), generations, store.retention());
                self.write(size(&records), store, |db| repeat(db).map(drop))?;
            }
        }
        Ok(self.source.is_none() && self.missed.is_empty())
    }

    /// Whether the waiting checkpoints, or the growth of the old file, would be over their limits by the last row.
    ///
    /// While the rows are being read, redb cannot use a page of the old file twice. A small write then adds several pages to it.
    fn is_falling_behind(&self, store: &StoreState) -> bool {
        let is_ahead = |bytes: u64, limit: u64| {
            u128::from(bytes) * u128::from(self.total_bytes)
                > u128::from(limit) * u128::from(self.copied_bytes)
        };
        let growth = store.disk_usage().store_bytes.saturating_sub(self.total_bytes);
        is_ahead(self.missed_bytes, MISSED_BYTES)
            || is_ahead(growth, MIN_GROWTH_BYTES.max(self.total_bytes / 2))
    }

    fn copy_rows(&mut self, bytes: usize, store: &StoreState) -> Result<(), ReclaimError> {
        let next = reading(|| self.source.as_mut().map_or(Ok(None), |source| source.next(bytes)));
        let Some((table, rows)) = next.map_err(|error| ReclaimError::Damaged(error.to_string()))? else {
            self.source = None;
            return self.write(0, store, reset_free);
        };
        let bytes = rows.iter().map(|(key, value)| (key.len() + value.len()) as u64).sum();
        self.copied_bytes += bytes;
        self.write(bytes, store, |db| table.insert(db, &rows))
    }

    /// Runs a transaction that adds this many bytes to the copy.
    fn write(
        &self,
        bytes: u64,
        store: &StoreState,
        transaction: impl FnOnce(&Database) -> Result<(), Error>,
    ) -> Result<(), ReclaimError> {
        // Pages can be half empty.
        if store.disk_usage().free_bytes.is_some_and(|free| free < 2 * bytes + RESERVE_BYTES) {
            return Err(ReclaimError::NoRoom);
        }
        let written = guarded(|| self.db.as_ref().map_or(Ok(()), transaction));
        self.check()?;
        Ok(written?)
    }

    /// Closes a complete copy, which is then durable.
    pub(super) fn close(mut self) -> Result<(), ReclaimError> {
        close(self.db.take());
        self.check()
    }

    fn check(&self) -> Result<(), ReclaimError> {
        if self.state.health().is_full() {
            return Err(ReclaimError::NoRoom);
        }
        let failed = |reason| Err(ReclaimError::Failed(format!("cannot write {TEMPORARY}: {reason}")));
        self.state.health().failure().map_or(Ok(()), failed)
    }
}

impl Drop for Copy {
    fn drop(&mut self) {
        abandon(self.db.take());
    }
}

fn size(records: &[Record]) -> u64 {
    records.iter().map(|record| record.delta.body.len().max(ROW_BYTES) as u64).sum()
}

/// Refuses a database with a table that would not be copied.
fn check_tables(tx: &ReadTransaction) -> Result<(), Error> {
    let is_known =
        |name: &str| name == META.unchecked().name() || TABLES.iter().any(|table| table.name() == name);
    match tx.list_tables()?.find(|table| !is_known(table.name())) {
        Some(table) => Err(format!("this program does not know the table `{}`", table.name()).into()),
        None => Ok(()),
    }
}

/// Records that nothing of a database is free, and its format where earlier programs look for it.
pub(super) fn reset_free(db: &Database) -> Result<(), Error> {
    let tx = tables::begin(db)?;
    tables::set_format(&tx)?;
    META.write(&tx)?.remove(FREE)?;
    Ok(tx.commit()?)
}
