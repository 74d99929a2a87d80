//! The writer thread: appends all waiting records to the write-ahead log with one fsync (group commit).

use std::collections::BTreeMap;
use std::sync::{Arc, mpsc as threads};
use std::time::Duration;

use crdt::VersionVector;
use crdt::sync::DocId;
use redb::Database;
use tokio::sync::mpsc;

use super::{Halves, WalFile};
use crate::store::checkpoint::{Checkpointer, Job, Started};
use crate::store::{Error, OUTBOX, Record, StoreState, Task, guarded};

/// The maximum number of records in a commit.
const COMMIT_RECORDS: usize = 2048;
/// The maximum size of a commit.
const COMMIT_BYTES: usize = 8 << 20;
/// The maximum number of records in half of the log, which are moved into the tables at once.
const LOG_RECORDS: usize = 4096;
/// The minimum time between the beginnings of two commits, so that under load, each one includes more records. A record that
/// arrives after a longer pause does not wait.
const COMMIT_EVERY: Duration = Duration::from_millis(5);

/// The state of the writer thread.
pub(in crate::store) struct Writer {
    /// The half of the log in use, and its records.
    half: WalFile,
    logged: Vec<Record>,
    /// The other half, unless it is being checkpointed.
    other: Option<WalFile>,
    emptied: threads::Receiver<WalFile>,
    jobs: threads::Sender<Job>,
    pub(in crate::store) state: Arc<StoreState>,
}

impl Writer {
    /// Replays the log into the tables, and prepares both threads.
    pub(in crate::store) fn open(
        db: Database,
        halves: Halves,
        log_bytes: u64,
        state: Arc<StoreState>,
    ) -> Result<(Self, Checkpointer), Error> {
        let started = Checkpointer::open(db, halves, log_bytes, Arc::clone(&state))?;
        let Started { checkpointer, halves: [half, other], jobs, emptied } = started;
        let writer = Writer { half, logged: Vec::new(), other: Some(other), emptied, jobs, state };
        Ok((writer, checkpointer))
    }

    #[cfg(feature = "simulation")]
    pub(in crate::store) async fn run_simulated(mut self, mut queue: mpsc::Receiver<Task>) {
        while let Some(first) = queue.recv().await {
            tokio::time::sleep(COMMIT_EVERY + Duration::from_millis(fastrand::u64(0..60))).await;
            let tasks = gather(first, &mut queue);
            let records = || tasks.iter().flat_map(Task::records);
            while self.must_wait(records) && !self.state.health().has_failed() {
                tokio::time::sleep(crate::store::POLL_INTERVAL).await;
            }
            self.write(tasks);
        }
        self.end();
    }

    #[cfg(not(feature = "simulation"))]
    pub(in crate::store) fn run(mut self, mut queue: mpsc::Receiver<Task>) {
        let mut began: Option<std::time::Instant> = None;
        while let Some(first) = queue.blocking_recv() {
            if let Some(rest) = began.and_then(|began| COMMIT_EVERY.checked_sub(began.elapsed())) {
                std::thread::sleep(rest);
            }
            began = Some(std::time::Instant::now());
            self.write(gather(first, &mut queue));
        }
        self.end();
    }

    /// Requests a final checkpoint, so that the next start has nothing to replay.
    fn end(self) {
        if !self.logged.is_empty() && !self.state.health().has_failed() {
            let _ = self.jobs.send(Job::Checkpoint(self.half, self.logged));
        }
    }

    /// Carries out tasks.
    fn write(&mut self, tasks: Vec<Task>) {
        if !self.state.health().has_failed()
            && let Err(error) = guarded(|| self.carry_out(tasks))
        {
            tracing::error!(%error, "the store has failed; edits are no longer saved to disk");
            self.state.fail(error.to_string());
        }
    }

    fn carry_out(&mut self, tasks: Vec<Task>) -> Result<(), Error> {
        let (mut batch, mut permits) = (Vec::new(), Vec::new());
        for task in tasks {
            match task {
                Task::Append(record, permit) => {
                    batch.push(record);
                    permits.push(permit);
                }
                Task::Rewrite(records) => batch.extend(records),
                // If the other thread has ended, it has failed, and that is already noted.
                Task::Forward(job) => drop(self.jobs.send(job)),
                Task::Sweep => self.sweep()?,
            }
        }
        if batch.is_empty() { Ok(()) } else { self.commit(batch) }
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
    pub(in crate::store) fn commit(&mut self, mut batch: Vec<Record>) -> Result<(), Error> {
        let began = std::time::Instant::now();
        let mut durable: BTreeMap<DocId, VersionVector> = BTreeMap::new();
        for record in batch.iter().filter(|record| record.is_content()) {
            durable.entry(record.doc.clone()).or_default().merge(&record.version());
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
        self.state.memtable().insert(&batch);
        self.logged.append(&mut batch);
        self.state.mark_durable(durable);
        Ok(())
    }

    /// Prepares records for writing. Returns whether they fit into the half of the log in use.
    fn has_room<'a, I: Iterator<Item = &'a Record>>(&mut self, records: impl Fn() -> I) -> bool {
        let few = self.logged.is_empty() || self.logged.len() + records().count() <= LOG_RECORDS;
        self.half.stage(records()) && few
    }

    /// Whether records have to wait until the other half of the log has been moved.
    #[cfg(any(test, feature = "simulation"))]
    pub(in crate::store) fn must_wait<'a, I: Iterator<Item = &'a Record>>(
        &mut self,
        records: impl Fn() -> I,
    ) -> bool {
        self.other = self.other.take().or_else(|| self.emptied.try_recv().ok());
        self.other.is_none() && !self.has_room(records)
    }

    /// Switches to the other half of the log, and requests a checkpoint of the full one. Waits if the
    /// previous checkpoint has not finished.
    fn switch(&mut self) -> Result<(), Error> {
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

/// The first task and those that wait behind it, as many as fit into one commit.
fn gather(first: Task, queue: &mut mpsc::Receiver<Task>) -> Vec<Task> {
    let size = |task: &Task| task.records().iter().map(|record| record.delta.body.len()).sum::<usize>();
    let mut bytes = size(&first);
    let mut tasks = vec![first];
    while tasks.len() < COMMIT_RECORDS && bytes < COMMIT_BYTES {
        let Ok(task) = queue.try_recv() else { break };
        bytes += size(&task);
        tasks.push(task);
    }
    tasks
}
