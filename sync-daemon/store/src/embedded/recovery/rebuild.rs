//! Checks a whole database, and copies what is intact of a damaged one into a new one.
//!
//! A B-tree with a damaged page cannot be mended in place: it may hide intact rows, and writing to it can spread the damage.

use crdt::VersionVector;
use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::{DocId, Kind};
use redb::{Database, Key, KeyRange, ReadTransaction, ReadableDatabase, Value};

use super::quarantine::{self, QUARANTINE, Report, SET_ASIDE, UNKNOWN};
use crate::embedded::feed::rows::{CHANGED, CHANGES};
use crate::embedded::feed::timelines::TIMELINES;
use crate::embedded::outbox::{EDITS, ELSEWHERE};
use crate::embedded::retention::marks::MARKS;
use crate::embedded::retention::{TIME, WALL_TIME};
use crate::embedded::tables::checksum::Definition;
use crate::embedded::tables::fingerprints::{self, FOLDERS, SKETCHES, SUMS, Sums};
use crate::embedded::tables::{self, DELTAS, INDEX, META, PIECES, PLACES, Row, WHOLE};
use crate::embedded::wal::Generations;
use crate::embedded::{Error, StoreState, feed, reading, side};
use crate::lanes::lane;

/// How many bytes of rows are copied in one transaction.
const BATCH_BYTES: usize = 8 << 20;

/// Verifies redb's checksums of all pages, which form a hash tree and so also reveal pages that are missing or out of date, and
/// then the checksum of every row. redb may write to the file, so `db` must be a [view](crate::embedded::tables::redb_file::Backend::view).
pub(in crate::embedded) fn verify(db: &mut Database) -> Result<(), Error> {
    fn intact<K: Key + 'static, V: Value + 'static>(
        tx: &ReadTransaction,
        table: &Definition<K, V>,
    ) -> Result<(), Error> {
        table.read(tx)?.iter()?.try_for_each(|row| row.map(drop))
    }
    if !db.check_integrity()? {
        return Err("its record of the free pages is wrong".into());
    }
    let tx = db.begin_read()?;
    intact(&tx, &META)?;
    intact(&tx, &PLACES)?;
    intact(&tx, &WHOLE)?;
    intact(&tx, &QUARANTINE)?;
    intact(&tx, &SET_ASIDE)?;
    intact(&tx, &FOLDERS)?;
    intact(&tx, &SUMS)?;
    intact(&tx, &SKETCHES)?;
    intact(&tx, &CHANGES)?;
    intact(&tx, &CHANGED)?;
    intact(&tx, &TIMELINES)?;
    intact(&tx, &side::rows::SIDE)?;
    tables::list(db, &mut |_, _, _| {})
}

/// A database that is being filled.
pub(in crate::embedded) struct Target<'a> {
    pub(in crate::embedded) db: &'a Database,
    /// Learns of failed writes, which redb is not told about.
    pub(in crate::embedded) state: &'a StoreState,
}

/// Rows on their way into a table of a [`Target`].
pub(in crate::embedded) struct Batch<'a, K, V> {
    target: &'a Target<'a>,
    table: &'a Definition<K, V>,
    rows: Vec<(Vec<u8>, Vec<u8>)>,
    bytes: usize,
}

impl<K: Key + 'static, V: Value + 'static> Batch<'_, K, V> {
    pub(in crate::embedded) fn push(
        &mut self,
        key: K::SelfType<'_>,
        value: V::SelfType<'_>,
    ) -> Result<(), Error> {
        let row = (K::as_bytes(&key).as_ref().to_vec(), V::as_bytes(&value).as_ref().to_vec());
        self.bytes += row.0.len() + row.1.len() + size_of_val(&row);
        self.rows.push(row);
        if self.bytes < BATCH_BYTES { Ok(()) } else { self.write() }
    }

    fn write(&mut self) -> Result<(), Error> {
        if !self.rows.is_empty() {
            let tx = tables::begin(self.target.db)?;
            let mut table = self.table.write(&tx)?;
            for (key, value) in self.rows.drain(..) {
                table.insert(K::from_bytes(&key), V::from_bytes(&value))?;
            }
            drop(table);
            tx.commit()?;
            self.bytes = 0;
        }
        self.target.state.health().check()
    }
}

impl Target<'_> {
    /// Writes the rows that `fill` pushes into a table.
    pub(in crate::embedded) fn fill<K: Key + 'static, V: Value + 'static, R>(
        &self,
        table: &Definition<K, V>,
        fill: impl FnOnce(&mut Batch<'_, K, V>) -> Result<R, Error>,
    ) -> Result<R, Error> {
        let mut batch = Batch { target: self, table, rows: Vec::new(), bytes: 0 };
        let result = fill(&mut batch)?;
        batch.write()?;
        Ok(result)
    }

    /// Copies the intact rows of a table that `keep` accepts. Returns whether all rows were intact.
    fn copy<K: Key + 'static, V: Value + 'static>(
        &self,
        old: &ReadTransaction,
        table: &Definition<K, V>,
        keep: impl Fn(&K::SelfType<'_>) -> bool,
    ) -> Result<bool, Error> {
        self.fill(table, |batch| {
            table.salvage(old, |key, value| if keep(&key) { batch.push(key, value) } else { Ok(()) })
        })
    }

    /// Copies ranges of a table as far as each can be read. This reaches rows that a scan misses between two damaged pages.
    fn copy_ranges<K: Key + 'static, V: Value + 'static>(
        &self,
        old: &ReadTransaction,
        table: &Definition<K, V>,
        ranges: impl Iterator<Item = impl KeyRange<K>>,
    ) -> Result<(), Error> {
        self.fill(table, |batch| {
            for range in ranges {
                let _ = reading(|| {
                    for (key, value) in table.read(old)?.range(range)?.map_while(Result::ok) {
                        batch.push(key.value(), value.value())?;
                    }
                    Ok(())
                });
                self.state.health().check()?;
            }
            Ok(())
        })
    }

    /// Writes the index and everything that is derived from it, once the content is there. The documents that `suspect` names
    /// are read first, and set aside if that fails.
    pub(in crate::embedded) fn index(
        &self,
        rows: &SortedMap<DocId, Row>,
        suspect: impl Fn(&DocId) -> bool,
    ) -> Result<(), Error> {
        let (tx, mut unreadable) = (self.db.begin_read()?, SortedMap::new());
        // The row of a deleted document is all there is to it.
        for (doc, row) in rows.iter().filter(|(doc, row)| row.kind != Kind::DELETED && suspect(doc)) {
            if let Err(error) = reading(|| tables::load_in(&tx, row)) {
                unreadable.insert(doc, (row, format!("its stored content is damaged: {error}")));
            }
        }
        drop(tx);
        quarantine::change(self.db, |tables| {
            unreadable.iter().try_for_each(|(doc, (row, why))| tables.set_aside(doc.as_str(), row, why))
        })?;
        let readable = || rows.iter().filter(|(doc, _)| !unreadable.contains_key(doc));
        self.fill(&INDEX, |index| {
            readable().try_for_each(|(doc, row)| index.push(doc.as_str(), row.value(&row.version_bytes())))
        })?;
        self.fill(&PLACES, |places| {
            readable().try_for_each(|(doc, _)| places.push(tables::place_of(doc), ()))
        })?;
        let tx = tables::begin(self.db)?;
        let index = INDEX.write(&tx)?;
        Sums::open(&tx)?.recount(&index)?;
        drop(index);
        feed::rows::add_all(&tx)?;
        Ok(tx.commit()?)
    }
}

/// The documents that a damaged database lists.
#[derive(Default)]
struct Listing {
    rows: SortedMap<DocId, Row>,
    /// Documents of which only the name is left.
    lost: SortedSet<DocId>,
    /// Whether one of the two tables with all names was intact.
    is_complete: bool,
}

impl Listing {
    fn of(old: &ReadTransaction) -> Result<Self, Error> {
        let mut listing = Listing::default();
        let index = INDEX.salvage(old, |name, value| {
            if let Ok((doc, row)) = tables::found(name, value) {
                listing.rows.insert(doc, row);
            }
            Ok(())
        })?;
        let places = PLACES.salvage(old, |(_, _, name), ()| {
            if let Some(doc) = name.parse().ok().filter(|doc| !listing.rows.contains_key(doc)) {
                match reading(|| tables::row_in(old, name)) {
                    Ok(Some(row)) => drop(listing.rows.insert(doc, row)),
                    Ok(None) | Err(_) => drop(listing.lost.insert(doc)),
                }
            }
            Ok(())
        })?;
        listing.is_complete = index || places;
        Ok(listing)
    }

    /// Whether the intact sums agree with the rows, apart from the documents that are known to be lost.
    fn matches_sums(&self, old: &ReadTransaction) -> Result<bool, Error> {
        let mut totals: SortedMap<u8, fingerprints::Totals> = SortedMap::new();
        for (doc, item) in self.rows.iter().filter_map(|(doc, row)| Some((doc, row.item(doc)?))) {
            totals.entry(lane(doc)).or_default().entry(doc.bucket()).or_default().add(&item);
        }
        let explained: SortedSet<(u8, u64)> = self.lost.iter().map(|doc| (lane(doc), doc.bucket())).collect();
        let mut matches = true;
        SUMS.salvage(old, |(folder, lane, part), stored| {
            let counted = totals.get(&lane).and_then(|totals| totals.get(&part)).copied().unwrap_or_default();
            matches &= folder != 0
                || counted == fingerprints::read_total(stored)
                || explained.contains(&(lane, part));
            Ok(())
        })?;
        Ok(matches)
    }
}

/// Copies what is intact of `old` into an empty store, and reports the rest there. `log_owner` is the store's id according to
/// its log. Returns whether nothing was lost.
pub(in crate::embedded) fn salvage(
    old: &Database,
    new: &Target<'_>,
    log_owner: Option<u64>,
) -> Result<bool, Error> {
    let old = old.begin_read()?;
    let listing = Listing::of(&old)?;
    if !listing.is_complete && listing.rows.is_empty() && listing.lost.is_empty() {
        return Err("its list of documents cannot be read".into());
    }
    let mut numbers: SortedSet<u64> = listing.rows.values().map(|row| row.number).collect();
    new.fill(&SET_ASIDE, |aside| {
        SET_ASIDE.salvage(&old, |name, row| {
            numbers.insert(row.0);
            aside.push(name, row)
        })
    })?;
    let has_all_reports = new.copy(&old, &QUARANTINE, |_| true)?;
    let earlier = quarantine::all(new.db)?;
    copy_content(&old, new, &numbers)?;
    new.copy(&old, &ELSEWHERE, |_| true)?;
    new.copy(&old, &EDITS, |_| true)?;
    // The next start schedules these documents again, and gives a new mark to those that have lost theirs.
    new.copy(&old, &MARKS, |_| true)?;
    copy_meta(&old, new, log_owner, numbers.last().map_or(0, |last| last + 1))?;
    new.index(&listing.rows, |_| true)?;
    let has_all_side_records = side::rows::salvage(&old, new)?;
    if !has_all_side_records {
        tracing::error!("some saved versions, cursors or idempotency keys were damaged, and are lost");
    }

    let is_accounted_for = listing.is_complete && has_all_reports && listing.matches_sums(&old)?;
    quarantine::change(new.db, |tables| {
        let report = |why| Report::new(why, VersionVector::new());
        if !is_accounted_for {
            tables.add(
                UNKNOWN,
                &report("the index was damaged, and documents may be missing or out of date"),
            )?;
        }
        listing.lost.iter().try_for_each(|doc| tables.add(doc.as_str(), &report("its index row is damaged")))
    })?;
    Ok(has_all_side_records && earlier.is_empty() && quarantine::all(new.db)?.is_empty())
}

/// Copies the content of the documents with these numbers.
fn copy_content(old: &ReadTransaction, new: &Target<'_>, numbers: &SortedSet<u64>) -> Result<(), Error> {
    let each = || numbers.iter().copied();
    if !new.copy(old, &DELTAS, |(number, _)| numbers.contains(number))? {
        new.copy_ranges(old, &DELTAS, each().map(|number| (number, 0)..=(number, u64::MAX)))?;
    }
    if !new.copy(old, &PIECES, |(number, ..)| numbers.contains(number))? {
        new.copy_ranges(old, &PIECES, each().map(|number| (number, 0, 0)..=(number, u64::MAX, u64::MAX)))?;
    }
    if !new.copy(old, &WHOLE, |number| numbers.contains(number))? {
        new.copy_ranges(old, &WHOLE, each().map(|number| number..=number))?;
    }
    Ok(())
}

fn copy_meta(
    old: &ReadTransaction,
    new: &Target<'_>,
    log_owner: Option<u64>,
    next_number: u64,
) -> Result<(), Error> {
    let mut meta = SortedMap::new();
    META.salvage(old, |key, value| {
        meta.insert(key.to_owned(), value);
        Ok(())
    })?;
    let get = |key: &str| meta.get(key).copied();
    // Without them, the log looks newer than the tables, and its headers say which records count.
    let generations =
        || Some(Generations { older: get(tables::LOG)?, next: get(tables::NEXT)?, turn: get(tables::TURN)? });
    let Generations { older, next, turn } = generations().unwrap_or_else(Generations::unused);
    let rows = [
        (tables::ID, get(tables::ID).or(log_owner)),
        (tables::COMPACTING, get(tables::COMPACTING)),
        (tables::NUMBER, get(tables::NUMBER).max(Some(next_number))),
        (tables::LOG, Some(older)),
        (tables::NEXT, Some(next)),
        (tables::TURN, Some(turn)),
        (TIME, get(TIME)),
        (WALL_TIME, get(WALL_TIME)),
    ];
    new.fill(&META, |meta| {
        rows.into_iter().try_for_each(|(key, value)| value.map_or(Ok(()), |value| meta.push(key, value)))
    })
}
