//! The writer thread: appends all waiting records to the write-ahead log with one fsync (group commit).
//!
//! While the disk is full, it keeps the records in a [`Backlog`], and tries the disk again at each tick.

use std::sync::{Arc, mpsc as threads};
use std::time::Duration;

use crdt::VersionVector;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Kind};
use redb::Database;
use tokio::sync::mpsc;

use super::backlog::Backlog;
use super::{Halves, WalFile};
use crate::embedded::checkpoint::{Checkpointer, Job, Started};
use crate::embedded::{Error, OUTBOX, StoreState, Task, guarded};
use crate::storage::Record;

/// The maximum number of records in a commit.
const COMMIT_RECORDS: usize = 2048;
/// The maximum size of a commit.
const COMMIT_BYTES: usize = 8 << 20;
/// The maximum number of records in half of the log, which are moved into the tables at once.
const LOG_RECORDS: usize = 4096;
/// The minimum time between the beginnings of two commits, so that under load, each one includes more records. A record that
/// arrives after a longer pause does not wait.
const COMMIT_EVERY: Duration = Duration::from_millis(5);
/// The same while only [typed](Task::AppendTyped) records wait. A commit costs more processor time than a keystroke.
#[cfg(not(feature = "simulation"))]
const COMMIT_TYPED_EVERY: Duration = Duration::from_millis(20);
/// So many typed records share a commit well enough. More could fill the queue, and hold up their lanes.
#[cfg(not(feature = "simulation"))]
const ENOUGH_TYPED: usize = 32;

/// The state of the writer thread.
pub(in crate::embedded) struct Writer {
    /// The half of the log in use, and its records.
    half: WalFile,
    logged: Vec<Record>,
    max_logged: usize,
    /// The other half, unless it is being checkpointed.
    other: Option<WalFile>,
    emptied: threads::Receiver<WalFile>,
    jobs: threads::Sender<Job>,
    /// The versions in the log that are not known to be durable, because the disk is behind.
    unreported: SortedMap<DocId, VersionVector>,
    /// How many deltas those are.
    unreported_deltas: u64,
    /// The records among them that the change feed gets.
    unpublished: Vec<Record>,
    backlog: Backlog,
    pub(in crate::embedded) state: Arc<StoreState>,
}

impl Writer {
    /// Replays the log into the tables, and prepares both threads.
    pub(in crate::embedded) fn open(
        db: Database,
        halves: Halves,
        log_bytes: u64,
        state: Arc<StoreState>,
    ) -> Result<(Self, Checkpointer), Error> {
        let started = Checkpointer::open(db, halves, log_bytes, Arc::clone(&state))?;
        let Started { checkpointer, halves: [half, other], jobs, emptied } = started;
        let (logged, unreported, unpublished, backlog) = Default::default();
        let writer = Writer {
            half,
            logged,
            max_logged: LOG_RECORDS,
            other: Some(other),
            emptied,
            jobs,
            unreported,
            unreported_deltas: 0,
            unpublished,
            backlog,
            state,
        };
        Ok((writer, checkpointer))
    }

    /// Lets half of the log take at most this many records.
    pub(in crate::embedded) fn limit_checkpoints(&mut self, records: usize) {
        self.max_logged = LOG_RECORDS.min(records);
    }

    #[cfg(feature = "simulation")]
    pub(in crate::embedded) async fn run_simulated(mut self, mut queue: mpsc::Receiver<Task>) {
        while let Some(first) = queue.recv().await {
            tokio::time::sleep(COMMIT_EVERY + Duration::from_millis(fastrand::u64(0..60))).await;
            let tasks = self.with_side_records(gather(first, || queue.try_recv().ok()));
            let records = || tasks.iter().flat_map(Task::records);
            while self.must_wait(records) && !self.state.health().has_failed() {
                tokio::time::sleep(crate::embedded::POLL_INTERVAL).await;
            }
            self.write(tasks);
        }
        self.end();
    }

    #[cfg(not(feature = "simulation"))]
    pub(in crate::embedded) fn run(mut self, mut queue: mpsc::Receiver<Task>) {
        let mut began: Option<std::time::Instant> = None;
        while let Some(first) = queue.blocking_recv() {
            if let Some(rest) = began.and_then(|began| COMMIT_EVERY.checked_sub(began.elapsed())) {
                std::thread::sleep(rest);
            }
            let mut received = gather(first, || queue.try_recv().ok());
            if let Some(began) = began {
                wait_for_more_typed(&mut received, &mut queue, began + COMMIT_TYPED_EVERY);
            }
            let now = std::time::Instant::now();
            let is_alone = received.len() == 1;
            let tasks = self.with_side_records(received);
            // A write with an idempotency key holds its document until it is durable. If it came alone, the next
            // writes are probably waiting for that document, and a pause would not collect more of them.
            began = (!is_alone || tasks.len() == 1).then_some(now);
            self.write(tasks);
        }
        self.end();
    }

    /// Puts the queued side records in front of tasks that were just received. A record that was queued during an
    /// edit thus precedes the edit's delta in the log.
    pub(in crate::embedded) fn with_side_records(&self, tasks: Vec<Task>) -> Vec<Task> {
        let queued = self.state.side().take_queued();
        if queued.is_empty() {
            return tasks;
        }
        queued.into_iter().map(|record| Task::Append(record, None)).chain(tasks).collect()
    }

    /// Requests a final checkpoint, so that the next start has nothing to replay.
    fn end(mut self) {
        // A simulated writer must not block on the checkpointer, and nobody waits for these records.
        if cfg!(not(feature = "simulation")) {
            self.write(self.with_side_records(Vec::new()));
        }
        if self.state.health().is_full() {
            self.write(vec![Task::Tick]);
        }
        self.state.ticker().request();
        if !self.logged.is_empty() && !self.state.health().has_failed() {
            let _ = self.jobs.send(Job::Checkpoint(self.half, self.logged));
        }
    }

    /// Carries out tasks.
    pub(in crate::embedded) fn write(&mut self, tasks: Vec<Task>) {
        if self.state.health().is_broken() {
            self.backlog = Backlog::default();
            return;
        }
        let is_full = self.state.health().is_full();
        if let Err(error) = guarded(|| if is_full { self.hold(tasks) } else { self.carry_out(tasks) })
            && !self.state.health().is_broken()
        {
            tracing::error!(%error, "the store has failed; edits are no longer saved to disk");
            self.state.fail(error.to_string());
        }
    }

    /// Puts tasks into the backlog, and tries the disk again if a tick is among them.
    fn hold(&mut self, tasks: Vec<Task>) -> Result<(), Error> {
        let has_tick = tasks.iter().any(|task| matches!(task, Task::Tick));
        tasks.into_iter().try_for_each(|task| self.backlog.push(task))?;
        if has_tick { self.recover() } else { Ok(()) }
    }

    /// Writes everything that the full disk has missed. If all of it fits, the store is healthy again.
    fn recover(&mut self) -> Result<(), Error> {
        let (state, records) = (Arc::clone(&self.state), self.backlog.len());
        if let Err(fault) = state.journal().catch_up() {
            state.report_fault(fault);
            return Ok(());
        }
        self.report_durable();
        while !state.journal().is_behind()
            && let Some(first) = self.backlog.pop()
        {
            let tasks = gather(first, || self.backlog.pop());
            self.carry_out(tasks)?;
        }
        if state.journal().unless_behind(|| state.health().set_full(None)).is_some() {
            tracing::info!(records, "the disk has room again; all edits are saved, and the store is healthy");
            let _ = self.jobs.send(Job::Resume);
            state.ticker().request(); // for deletions that were waiting
        }
        Ok(())
    }

    fn carry_out(&mut self, tasks: Vec<Task>) -> Result<(), Error> {
        let (mut batch, mut permits, mut requests) = (Vec::new(), Vec::new(), Vec::new());
        let mut flushes = Vec::new();
        for task in tasks {
            match task {
                Task::Append(record, permit) | Task::AppendTyped(record, permit) => {
                    batch.push(record);
                    permits.push(permit);
                }
                Task::Rewrite(records) => batch.extend(records),
                // If the other thread has ended, it has failed, and that is already noted.
                Task::Forward(job) => drop(self.jobs.send(job)),
                Task::Sweep => self.sweep()?,
                Task::Tick => self.checkpoint_deletions()?,
                Task::Reclaim(reply) => requests.push(reply),
                Task::Flush(reply) => flushes.push(reply),
            }
        }
        if !batch.is_empty() {
            self.commit(batch)?;
        }
        for reply in flushes.into_iter().filter(|_| !self.state.journal().is_behind()) {
            let _ = reply.send(());
        }
        for reply in requests {
            if !self.logged.is_empty() {
                self.switch()?;
            }
            let _ = self.jobs.send(Job::Reclaim(reply));
        }
        Ok(())
    }

    /// Requests a checkpoint if the log has deletions, of documents or of much of their content. Only that frees their
    /// space, and a quiet log would not have one for long.
    fn checkpoint_deletions(&mut self) -> Result<(), Error> {
        self.other = self.other.take().or_else(|| self.emptied.try_recv().ok());
        if self.other.is_none() {
            self.state.ticker().request();
            return Ok(());
        }
        let to_compact = self.state.take_compaction_requests();
        if has_deletion(&self.logged) || self.logged.iter().any(|record| to_compact.contains(&record.doc)) {
            self.switch()?;
        }
        for doc in to_compact {
            let _ = self.jobs.send(Job::Compact(doc));
        }
        Ok(())
    }

    /// Requests a sweep. Events get their time marks in a checkpoint, and a quiet log would not have one for long.
    fn sweep(&mut self) -> Result<(), Error> {
        self.other = self.other.take().or_else(|| self.emptied.try_recv().ok());
        if self.other.is_some() && self.state.retention().covers_any(&self.logged) {
            self.switch()?;
        }
        let _ = self.jobs.send(Job::Sweep);
        Ok(())
    }

    /// Writes records to the log, and switches to its other half if this one is full.
    pub(in crate::embedded) fn commit(&mut self, mut batch: Vec<Record>) -> Result<(), Error> {
        let began = std::time::Instant::now();
        for record in batch.iter().filter(|record| record.is_content()) {
            self.unreported.entry(record.doc.clone()).or_default().merge(&record.version());
            self.unreported_deltas += 1;
        }
        if !self.has_room(|| batch.iter()) {
            self.switch()?;
            self.half.stage(batch.iter());
        }
        // Outbox records need no fsync of their own. The next one covers them, and they survive a crash of
        // the process anyway.
        self.half.write()?;
        if batch.iter().any(|record| record.kind != OUTBOX) {
            self.half.sync()?;
            self.state.record_commit(began.elapsed());
        }
        self.state.health().check_not_broken()?;
        if has_deletion(&batch) {
            self.state.ticker().request();
        }
        self.state.memtable().insert(&batch);
        self.unpublished.extend(batch.iter().filter(|record| record.is_change()).cloned());
        self.logged.append(&mut batch);
        if !self.state.journal().is_behind() {
            self.report_durable();
        }
        Ok(())
    }

    /// Reports everything in the log as durable. The feed is first, so it has every edit that was acknowledged.
    fn report_durable(&mut self) {
        self.state.feed().publish(&std::mem::take(&mut self.unpublished));
        self.state.unsaved().record_saved(std::mem::take(&mut self.unreported_deltas));
        self.state.mark_durable(std::mem::take(&mut self.unreported));
    }

    /// Prepares records for writing. Returns whether they fit into the half of the log in use.
    fn has_room<'a, I: Iterator<Item = &'a Record>>(&mut self, records: impl Fn() -> I) -> bool {
        let few = self.logged.is_empty() || self.logged.len() + records().count() <= self.max_logged;
        self.half.stage(records()) && few
    }

    /// Whether records have to wait until the other half of the log has been moved.
    #[cfg(any(test, feature = "simulation"))]
    pub(in crate::embedded) fn must_wait<'a, I: Iterator<Item = &'a Record>>(
        &mut self,
        records: impl Fn() -> I,
    ) -> bool {
        self.other = self.other.take().or_else(|| self.emptied.try_recv().ok());
        self.other.is_none() && !self.has_room(records)
    }

    /// Switches to the other half of the log, and requests a checkpoint of the full one. Waits if the
    /// previous checkpoint has not finished.
    pub(in crate::embedded) fn switch(&mut self) -> Result<(), Error> {
        let other = match self.other.take() {
            Some(other) => other,
            None => self.emptied.recv().map_err(|_| "cannot write the tables")?,
        };
        let full = std::mem::replace(&mut self.half, other);
        self.state.memtable().freeze();
        let _ = self.jobs.send(Job::Checkpoint(full, std::mem::take(&mut self.logged)));
        Ok(())
    }
}

fn has_deletion(records: &[Record]) -> bool {
    records.iter().any(|record| record.kind == Kind::DELETED || record.is_forgetting())
}

/// Adds the tasks that arrive until a deadline, as long as all are typed records. The thread sleeps in steps, so that a
/// keystroke does not wake it, and any other task waits at most one step.
#[cfg(not(feature = "simulation"))]
fn wait_for_more_typed(tasks: &mut Vec<Task>, queue: &mut mpsc::Receiver<Task>, until: std::time::Instant) {
    while tasks.len() < ENOUGH_TYPED
        && tasks.iter().all(|task| matches!(task, Task::AppendTyped(..)))
        && let Some(rest) = until.checked_duration_since(std::time::Instant::now())
    {
        std::thread::sleep(rest.min(COMMIT_EVERY));
        // The tasks so far count towards the limits of the commit.
        let mut in_order = std::mem::take(tasks).into_iter();
        if let Some(first) = in_order.next() {
            *tasks = gather(first, || in_order.next().or_else(|| queue.try_recv().ok()));
        }
    }
}

/// The first task and those that wait behind it, as many as fit into one commit.
fn gather(first: Task, mut next: impl FnMut() -> Option<Task>) -> Vec<Task> {
    let size = |task: &Task| task.records().iter().map(|record| record.delta.body.len()).sum::<usize>();
    let mut bytes = size(&first);
    let mut tasks = vec![first];
    while tasks.len() < COMMIT_RECORDS && bytes < COMMIT_BYTES {
        let Some(task) = next() else { break };
        bytes += size(&task);
        tasks.push(task);
    }
    tasks
}
