//! The thread that writes the tables: it moves full halves of the log, and stores joined deltas.
//!
//! Moving the log comes first. Everything else is done in short transactions in between, so that commits do not wait long.
//! Meanwhile, they continue in the other half. A half belongs to the writing thread, or to this one while it is being moved; it
//! is handed back only once all its records are safe in the tables.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, mpsc as threads};

use crdt::sync::DocId;
use redb::Database;

use super::compact::install::{Replacement, STEP_BYTES};
use super::recovery::quarantine;
use super::tables::panic_guard::abandon;
use super::tables::{self, Moved};
use super::wal::replay;
use super::wal::{Generations, Halves, Log};
use super::{Error, Record, Shared, compact, guarded};

/// A task.
#[derive(Debug)]
pub(super) enum Job {
    /// Move half of the log into the tables.
    Move(Log, Vec<Record>),
    /// Replace many deltas with one; `None` if they could not be joined.
    Replace(Option<compact::Joined>),
    /// Remove the report about a loss in unknown documents.
    CaughtUp,
}

/// The thread that writes the tables.
#[derive(Debug)]
pub(super) struct Mover {
    pub(super) db: Arc<Database>,
    /// The permanent number of the store.
    pub(super) id: u64,
    pub(super) shared: Arc<Shared>,
    pub(super) jobs: threads::Receiver<Job>,
    /// Takes back halves of the log that have been moved.
    emptied: threads::Sender<Log>,
    /// The generations of the halves of the log as stored in the tables, the older first.
    generations: Generations,
    to_compact: threads::Sender<DocId>,
    /// Taken by the compactor.
    pub(super) compacts: Option<threads::Receiver<DocId>>,
    /// Documents whose deltas are being joined.
    compacting: BTreeSet<DocId>,
    /// Joined deltas to store; the first is in progress.
    replacing: VecDeque<Replacement>,
    /// How many bytes of them to write in one transaction.
    pub(super) step_bytes: usize,
}

/// The parts of a newly opened store.
pub(super) struct Begun {
    pub(super) mover: Mover,
    /// Both halves of the log, empty, in the order in which they will be written.
    pub(super) halves: [Log; 2],
    pub(super) jobs: threads::Sender<Job>,
    pub(super) emptied: threads::Receiver<Log>,
}

impl Mover {
    /// Moves the log into the tables, and gets ready to write.
    pub(super) fn open(
        db: Database,
        halves: Halves,
        log_bytes: u64,
        shared: Arc<Shared>,
    ) -> Result<Begun, Error> {
        let start = || {
            Ok((tables::id(&db)?, replay::start(&db, halves, log_bytes, &shared)?, tables::interrupted(&db)?))
        };
        let (id, (halves, generations), interrupted) = match guarded(start) {
            Ok(started) => started,
            Err(error) => {
                abandon(db);
                return Err(error);
            }
        };
        let replacing = interrupted.into_iter().map(Replacement::interrupted).collect();
        let (to_compact, compacts) = threads::channel();
        let (jobs, to_do) = threads::channel();
        let (empty, emptied) = threads::channel();
        let mover = Mover {
            db: Arc::new(db),
            id,
            shared,
            jobs: to_do,
            emptied: empty,
            generations,
            to_compact,
            compacts: Some(compacts),
            compacting: BTreeSet::new(),
            replacing,
            step_bytes: STEP_BYTES,
        };
        Ok(Begun { mover, halves, jobs, emptied })
    }

    /// Runs until the writing thread has ended or the disk fails. In that case the writing thread gets no half back, and fails
    /// too.
    #[cfg(not(feature = "simulation"))]
    pub(super) fn run(mut self) {
        loop {
            let job = match self.jobs.try_recv() {
                Err(threads::TryRecvError::Empty) if self.replacing.is_empty() => self.jobs.recv().ok(),
                // The next start removes the rest.
                Err(threads::TryRecvError::Disconnected) => return,
                job => job.ok(),
            };
            if job.is_none() && self.replacing.is_empty() || !self.step(job) {
                return;
            }
        }
    }

    #[cfg(feature = "simulation")]
    pub(super) async fn run_simulated(mut self) {
        loop {
            match self.jobs.try_recv() {
                Err(threads::TryRecvError::Empty) if self.replacing.is_empty() => {
                    tokio::time::sleep(super::LOOK_EVERY).await;
                }
                Err(threads::TryRecvError::Disconnected) if self.replacing.is_empty() => return,
                job => {
                    tokio::time::sleep(std::time::Duration::from_millis(fastrand::u64(0..100))).await;
                    if !self.step(job.ok()) {
                        return;
                    }
                }
            }
        }
    }

    /// Does a job, if there is one, and part of the writes for compaction. Returns whether there is more to do.
    fn step(&mut self, job: Option<Job>) -> bool {
        if self.shared.failure().is_none()
            && let Err(error) = guarded(|| self.work(job))
        {
            self.shared.fail_in_tables(&error);
        }
        self.shared.failure().is_none()
    }

    fn work(&mut self, job: Option<Job>) -> Result<(), Error> {
        job.map_or(Ok(()), |job| self.carry_out(job))?;
        self.replace()?;
        if self.replacing.is_empty() { tables::conclude(&self.db) } else { Ok(()) }
    }

    pub(super) fn carry_out(&mut self, job: Job) -> Result<(), Error> {
        match job {
            Job::Move(half, records) => self.put(half, &records),
            Job::Replace(Some(joined)) => {
                self.replacing.push_back(Replacement::new(joined));
                Ok(())
            }
            // The document stays in `compacting`, so that this is not tried again.
            Job::Replace(None) => {
                self.shared.compaction_mut().waiting -= 1;
                Ok(())
            }
            Job::CaughtUp => quarantine::change(&self.db, |tables| tables.remove(quarantine::UNKNOWN)),
        }
    }

    /// Moves half of the log into the tables, and hands it back.
    fn put(&mut self, mut half: Log, records: &[Record]) -> Result<(), Error> {
        let generations = self.generations.advanced();
        let Moved { long, mut deleted } = tables::put(&self.db, records.iter(), generations)?;
        self.shared.works()?; // otherwise the records are only in the log
        // If its deltas are being replaced, that also removes them.
        deleted.retain(|number| self.replacing.iter().all(|replacement| replacement.number() != *number));
        self.replacing.extend(deleted.into_iter().map(Replacement::interrupted));
        self.generations = generations;
        self.shared.end_moving();
        half.restart(generations.next, generations.turn)?;
        // The writing thread has ended if this was the last half.
        let _ = self.emptied.send(half);
        long.into_iter().for_each(|doc| self.compact(doc));
        Ok(())
    }

    /// Requests that the deltas of a document be joined.
    pub(super) fn compact(&mut self, doc: DocId) {
        if self.compacting.insert(doc.clone()) {
            self.shared.compaction_mut().waiting += 1;
            // The compactor ends only after this thread.
            let _ = self.to_compact.send(doc);
        }
    }

    /// Continues to replace many deltas with one, by one transaction, if there is something to replace.
    pub(super) fn replace(&mut self) -> Result<(), Error> {
        let Some(first) = self.replacing.front_mut() else { return Ok(()) };
        if first.step(&self.db, self.step_bytes)? {
            let joined = self.replacing.pop_front().and_then(Replacement::done);
            let Some(compact::Joined { doc, before, bytes, .. }) = joined else { return Ok(()) };
            self.compacting.remove(&doc);
            let mut compaction = self.shared.compaction_mut();
            compaction.waiting -= 1;
            compaction.done += 1;
            compaction.bytes_before += before as u64;
            compaction.bytes_after += bytes.len() as u64;
        }
        Ok(())
    }

    /// Whether it is replacing deltas.
    #[cfg(any(test, feature = "simulation"))]
    pub(super) fn is_replacing(&self) -> bool {
        !self.replacing.is_empty()
    }
}
