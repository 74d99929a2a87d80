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
//! A shared store uses the same [`Policy`] and marks; see [`crate::retention`].
//!
//! Trimming keeps the ids of all events, so no replica is ever too far behind to merge. A wrong mark or clock can
//! therefore trim too early or too late, but cannot lose an edit.

mod clock;
pub(crate) mod marks;
mod policy;
pub(super) mod sweep;

use std::sync::{Mutex, OnceLock};

use crdt::VersionVector;
use crdt::sync::{DocId, Kind};
use redb::{Database, ReadableDatabase};
use tokio::sync::mpsc;

use super::state::lock;
use super::tables::META;
use super::{Error, Record, Task};
use clock::Clock;
pub(super) use clock::{TIME, WALL_TIME};
pub(crate) use policy::Policy;

/// A period is divided into this many intervals, and a document has at most one mark for each.
const INTERVALS: u64 = 16;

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
    pub(crate) until: u64,
}

/// The retention periods of a store, its clock, and its counters.
#[derive(Debug, Default)]
pub(crate) struct Retention {
    policy: Policy,
    clock: OnceLock<Clock>,
    trimmed: Mutex<Trimmed>,
}

impl Retention {
    pub(crate) fn new(policy: Policy) -> Self {
        Retention { policy, ..Retention::default() }
    }

    pub(crate) fn policy(&self) -> &Policy {
        &self.policy
    }

    pub(super) fn is_on(&self) -> bool {
        self.policy.prefixes().next().is_some()
    }

    fn period(&self, name: &str, kind: Kind) -> Option<u64> {
        self.policy.period(name, kind)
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
    pub(crate) fn report(&self, doc: &DocId, erased: u64, before: usize, after: usize) {
        tracing::info!(%doc, erased, bytes_before = before, bytes_after = after, "trimmed a document");
        let mut trimmed = lock(&self.trimmed);
        trimmed.documents += 1;
        trimmed.erased += erased;
        trimmed.bytes += before.saturating_sub(after) as u64;
    }

    /// Spawns the task that requests sweeps until the store closes.
    pub(super) fn spawn_timer(&self, tasks: mpsc::WeakSender<Task>) {
        let Some(every) = self.policy.sweep_interval() else { return };
        tokio::spawn(async move {
            while let Some(sender) = tasks.upgrade() {
                let _ = sender.send(Task::Sweep).await;
                drop(sender);
                tokio::time::sleep(every).await;
            }
        });
    }
}
