//! Retention: trims the history and the deleted content of documents once they are older than a period.
//! `docs/production/retention.md` describes the behaviour.
//!
//! | step | thread | module |
//! |---|---|---|
//! | a checkpoint records when each document's events arrived | checkpointer | [`marks`] |
//! | a sweep finds the documents whose oldest mark is due | checkpointer | [`sweep`] |
//! | compaction trims such a document, and replaces its rows | compactor | [`compact`](super::compact) |
//! | the copy in memory is trimmed, if there is one | lane | `lane/driver/trim.rs` |
//!
//! A shared store uses the same [`Policy`] and marks.
//!
//! Trimming keeps the ids of all events, so no replica is ever too far behind to merge. A wrong mark or clock can
//! therefore trim too early or too late, but cannot lose an edit.

mod clock;
pub mod marks;
pub(super) mod sweep;

use std::sync::OnceLock;

use crdt::VersionVector;
use crdt::sync::Kind;
use redb::{Database, ReadableDatabase};
use tokio::sync::mpsc;

use super::tables::META;
use super::{Error, Task};
use crate::storage::Record;
use crate::storage::policy::{INTERVALS, Policy};
use crate::storage::trimming::Tally;
use clock::Clock;
pub(super) use clock::{TIME, WALL_TIME};

/// One trimming of a document.
#[derive(Clone, Debug)]
pub struct Trim {
    /// The version that the document had a period ago.
    pub before: VersionVector,
    /// How many deleted characters and Yjs items were erased in the store.
    pub erased: u64,
    /// Whether there is old trash, or formatting of erased text, that only an edit can [remove](crdt::Doc::erase_deleted_marks).
    pub has_dead_marks: bool,
    /// The time of the last mark that was due.
    pub until: u64,
}

/// The retention periods of a store, its clock, and its counters.
#[derive(Debug, Default)]
pub struct Retention {
    policy: Policy,
    clock: OnceLock<Clock>,
    tally: Tally,
}

impl Retention {
    pub(crate) fn new(policy: Policy) -> Self {
        Retention { policy, ..Retention::default() }
    }

    pub(crate) fn policy(&self) -> &Policy {
        &self.policy
    }

    /// The running count of what has been trimmed.
    pub fn tally(&self) -> &Tally {
        &self.tally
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
