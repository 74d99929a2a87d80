//! Retention: trims the history and the deleted content of documents once they are older than a period.
//! `docs/retention.md` describes the behaviour.
//!
//! | step | thread | module |
//! |---|---|---|
//! | a checkpoint records when each document's events arrived | checkpointer | [`marks`] |
//! | a sweep finds the documents whose oldest mark is due | checkpointer | [`sweep`] |
//! | compaction trims such a document, and replaces its rows | compactor | [`compact`](super::compact) |
//! | the copy in memory is trimmed, if there is one | lane | `lane/driver/trim.rs` |
//!
//! Trimming keeps the ids of all events, so no replica is ever too far behind to merge. A wrong mark or clock can
//! therefore trim too early or too late, but cannot lose an edit.

mod clock;
pub(super) mod marks;
pub(super) mod sweep;

use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use crdt::VersionVector;
use crdt::sync::{DocId, Kind};
use redb::{Database, ReadableDatabase};
use tokio::sync::mpsc;

use super::state::lock;
use super::tables::META;
use super::{Error, Record, Task};
use clock::Clock;
pub(super) use clock::{TIME, WALL_TIME};

/// A period is divided into this many intervals, and a document has at most one mark for each.
const INTERVALS: u64 = 16;
/// The minimum and maximum time between two sweeps, in milliseconds.
const SWEEP_EVERY: (u64, u64) = (20, 60_000);

/// What [retention](crate::PeerOptions::retention) has trimmed since a peer started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Trimmed {
    /// How many times a document was trimmed.
    pub documents: u64,
    /// How many deleted characters and Yjs items were erased.
    pub erased: u64,
    /// By how many bytes the stored documents shrank.
    pub bytes: u64,
}

/// One trimming of a document.
#[derive(Clone, Debug)]
pub(crate) struct Trim {
    /// The version that the document had a period ago.
    pub(crate) before: VersionVector,
    /// How many deleted characters and Yjs items were erased in the store.
    pub(crate) erased: u64,
    /// The time of the last mark that was due.
    pub(super) until: u64,
}

/// The retention periods of a store, its clock, and its counters.
#[derive(Debug, Default)]
pub(crate) struct Retention {
    /// Milliseconds, by prefix.
    periods: BTreeMap<String, u64>,
    clock: OnceLock<Clock>,
    trimmed: Mutex<Trimmed>,
}

impl Retention {
    pub(super) fn new(periods: &BTreeMap<String, Duration>) -> Self {
        let millis = |period: &Duration| u64::try_from(period.as_millis()).unwrap_or(u64::MAX);
        let periods = periods.iter().map(|(prefix, period)| (prefix.clone(), millis(period))).collect();
        Retention { periods, ..Retention::default() }
    }

    pub(super) fn is_on(&self) -> bool {
        !self.periods.is_empty()
    }

    /// The period of the longest matching prefix, unless the document is of a kind that cannot be trimmed or
    /// the period never ends.
    fn period(&self, name: &str, kind: Kind) -> Option<u64> {
        // Of two prefixes of one name, the longer one sorts last.
        let (_, period) = self.periods.iter().rfind(|(prefix, _)| name.starts_with(*prefix))?;
        (matches!(kind, Kind::DOC | Kind::YJS) && *period < u64::MAX).then_some(*period)
    }

    /// Whether any of the records belongs to a document with a period.
    pub(super) fn covers_any(&self, records: &[Record]) -> bool {
        self.is_on() && records.iter().any(|record| self.period(record.doc.as_str(), record.kind).is_some())
    }

    /// Continues the stored clock. This must precede the first checkpoint.
    pub(super) fn start(&self, db: &Database) -> Result<(), Error> {
        if self.is_on() {
            let meta = META.read(&db.begin_read()?)?;
            let get = |key| Ok::<_, Error>(meta.get(key)?.map(|value| value.value()));
            let stored = get(TIME)?.zip(get(WALL_TIME)?);
            self.clock.get_or_init(|| Clock::resume(stored, crate::platform::wall_clock_ms()));
        }
        Ok(())
    }

    fn now(&self) -> u64 {
        self.clock.get().map_or(0, Clock::now)
    }

    pub(crate) fn trimmed(&self) -> Trimmed {
        *lock(&self.trimmed)
    }

    /// Logs and counts a trimming that has replaced `before` bytes with `after` bytes.
    pub(super) fn report(&self, doc: &DocId, erased: u64, before: usize, after: usize) {
        tracing::info!(%doc, erased, bytes_before = before, bytes_after = after, "trimmed a document");
        let mut trimmed = lock(&self.trimmed);
        trimmed.documents += 1;
        trimmed.erased += erased;
        trimmed.bytes += before.saturating_sub(after) as u64;
    }

    /// Spawns the task that requests sweeps until the store closes.
    pub(super) fn spawn_timer(&self, tasks: mpsc::WeakSender<Task>) {
        let Some(shortest) = self.periods.values().min() else { return };
        let every = Duration::from_millis((shortest / INTERVALS).clamp(SWEEP_EVERY.0, SWEEP_EVERY.1));
        tokio::spawn(async move {
            while let Some(sender) = tasks.upgrade() {
                let _ = sender.send(Task::Sweep).await;
                drop(sender);
                tokio::time::sleep(every).await;
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_prefix_wins() {
        let seconds = Duration::from_secs;
        let periods = [("", seconds(1)), ("a/", seconds(2)), ("a/b/", seconds(3)), ("a/c/", Duration::MAX)];
        let retention = Retention::new(&periods.map(|(prefix, period)| (prefix.to_owned(), period)).into());
        let found = ["z", "a/d", "a/b/c", "a/c/d"].map(|name| retention.period(name, Kind::DOC));
        assert_eq!(found, [Some(1_000), Some(2_000), Some(3_000), None]);
        assert_eq!(retention.period("z", Kind::AUTOMERGE), None);
    }
}
