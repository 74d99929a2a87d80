//! [`Sweeper`]: finds the documents that are due for trimming, in short transactions that load none of them.

use crdt::sync::{DocId, Kind};
use redb::{Database, ReadableDatabase};

use super::Retention;
use super::marks::{Authors, DUE, Marks, Tables};
use crate::embedded::Error;
use crate::embedded::tables::{self, ByName, INDEX, Index, META};
use crate::storage::policy::Policy;

/// The row of `meta` with a checksum of the periods, once all documents that they cover are scheduled.
const PERIODS: &str = "periods";
/// How many names of the index, and how many rows of [`DUE`], one sweep looks at.
const ROWS_AT_ONCE: usize = 1024;
/// How often the clock is stored while nothing else is, in milliseconds.
const SAVE_CLOCK_EVERY: u64 = 60_000;

#[derive(Debug, Default)]
pub(in crate::embedded) struct Sweeper {
    /// The prefixes whose documents are still to be scheduled, each with the name to continue at.
    unscanned: Vec<(String, String)>,
    /// Documents that were trimmed, each with the time up to which its marks can be dropped.
    trimmed: Vec<(DocId, u64)>,
    /// Whether the last sweep stopped before it had seen all due rows.
    has_more: bool,
    last_write: u64,
}

impl Sweeper {
    /// If the periods differ from those of the last run, plans a scan of the names that they cover.
    pub(in crate::embedded) fn open(db: &Database, retention: &Retention) -> Result<Self, Error> {
        let stored = META.read(&db.begin_read()?)?.get(PERIODS)?.map(|sum| sum.value());
        if stored == Some(retention.policy.checksum()) {
            return Ok(Sweeper::default());
        }
        if stored.is_some() {
            let tx = tables::begin(db)?;
            META.write(&tx)?.remove(PERIODS)?;
            tx.commit()?;
        }
        let unscanned = retention.policy.prefixes().map(|prefix| (prefix.clone(), prefix.clone())).collect();
        Ok(Sweeper { unscanned, ..Sweeper::default() })
    }

    /// Whether a sweep has work without any time passing.
    pub(in crate::embedded) fn has_work(&self) -> bool {
        self.has_more || !self.unscanned.is_empty() || !self.trimmed.is_empty()
    }

    /// Records that the events of a document's marks up to `until` are trimmed in the tables.
    pub(in crate::embedded) fn mark_trimmed(&mut self, doc: DocId, until: u64) {
        self.trimmed.push((doc, until));
    }

    /// Runs at most one transaction. Returns up to `room` documents that are due.
    pub(in crate::embedded) fn sweep(
        &mut self,
        db: &Database,
        retention: &Retention,
        room: usize,
    ) -> Result<Vec<DocId>, Error> {
        let now = retention.now();
        let next = DUE.read(&db.begin_read()?)?.iter()?.next().transpose()?.map(|(key, _)| key.value().0);
        let has_time_passed = |next| next <= now || now.saturating_sub(self.last_write) >= SAVE_CLOCK_EVERY;
        if !self.has_work() && !next.is_some_and(has_time_passed) {
            return Ok(Vec::new());
        }
        self.last_write = now;
        let tx = tables::begin(db)?;
        let (index, mut meta) = (INDEX.write(&tx)?, META.write(&tx)?);
        let mut tables = Tables::open(&tx, retention)?;
        for (doc, until) in self.trimmed.drain(..) {
            let mut marks = tables.get(doc.as_str())?;
            marks.drop_until(until);
            tables.set(doc.as_str(), &marks)?;
            if let Some(period) = period_of(&index, retention, doc.as_str())? {
                tables.schedule(doc.as_str(), &marks, period)?;
            }
        }
        if !self.unscanned.is_empty() {
            self.scan(&index, &mut tables, retention)?;
            if self.unscanned.is_empty() {
                meta.insert(PERIODS, retention.policy.checksum())?;
            }
        }
        let due = self.take_due(&index, &mut tables, retention, room)?;
        tables.save_clock(&mut meta)?;
        drop((index, meta, tables));
        tx.commit()?;
        Ok(due)
    }

    /// Schedules some of the documents that were stored before their period was set. The age of events without
    /// a mark is unknown, so their period starts now.
    fn scan(
        &mut self,
        index: &Index<impl ByName>,
        tables: &mut Tables<'_>,
        retention: &Retention,
    ) -> Result<(), Error> {
        let Some((prefix, from)) = self.unscanned.pop() else { return Ok(()) };
        for (seen, entry) in index.range(from.as_str()..)?.enumerate() {
            let (name, row) = entry?;
            let name = name.value();
            if !name.starts_with(&prefix) {
                break;
            }
            if seen == ROWS_AT_ONCE {
                self.unscanned.push((prefix, name.to_owned()));
                break;
            }
            let Some(period) = retention.period(name, Kind(row.value().1)) else { continue };
            let mut marks = tables.get(name)?;
            if marks.due(period).is_none() {
                marks.add(retention.now(), period, Authors::new());
                tables.set(name, &marks)?;
            }
            tables.schedule(name, &marks, period)?;
        }
        Ok(())
    }

    fn take_due(
        &mut self,
        index: &Index<impl ByName>,
        tables: &mut Tables<'_>,
        retention: &Retention,
        room: usize,
    ) -> Result<Vec<DocId>, Error> {
        let (now, mut docs) = (retention.now(), Vec::new());
        for _ in 0..ROWS_AT_ONCE {
            let first = tables.due.iter()?.next().transpose()?;
            let first = first.map(|(key, _)| (key.value().0, key.value().1.to_owned()));
            let first = first.filter(|(time, _)| *time <= now);
            self.has_more = first.is_some();
            let Some((time, name)) = first.filter(|_| docs.len() < room) else { break };
            tables.due.remove((time, &name))?;
            let Some(period) = period_of(index, retention, &name)? else {
                tables.set(&name, &Marks::default())?;
                continue;
            };
            let marks = tables.get(&name)?;
            if marks.due(period).is_some_and(|due| due <= now) {
                tables.due.insert((Policy::retry_at(now, period), &name), ())?;
                docs.push(name.parse()?);
            } else {
                tables.schedule(&name, &marks, period)?;
            }
        }
        Ok(docs)
    }
}

fn period_of(index: &Index<impl ByName>, retention: &Retention, name: &str) -> Result<Option<u64>, Error> {
    Ok(index.get(name)?.and_then(|row| retention.period(name, Kind(row.value().1))))
}
