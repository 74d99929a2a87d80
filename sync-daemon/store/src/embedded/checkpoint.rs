//! The checkpointer thread, the only writer of the tables. It moves full halves of the write-ahead log into
//! the tables, installs the snapshots that compaction produces, and [reclaims](super::reclaim) free space.
//!
//! Checkpoints have priority. Everything else is done in short transactions between them, so that commits
//! never wait long. A half of the log belongs either to the writer thread or to this one, which hands it back
//! only when all its records are durable in the tables.

use std::collections::VecDeque;
use std::sync::{Arc, mpsc as threads};
use std::time::Duration;

use crdt::internal::sorted::SortedSet;
use crdt::sync::{DocId, Kind};
use redb::Database;

use super::compact;
use super::compact::install::{self, Replacement, STEP_BYTES};
use super::reclaim::{Reclaimer, Reply};
use super::recovery::{migrate, quarantine};
use super::retention::sweep::Sweeper;
use super::tables::panic_guard::abandon;
use super::tables::shared::{Handle, SharedDatabase};
use super::tables::{self, Checkpointed};
use super::wal::{Generations, Halves, WalFile, replay};
use super::{Error, SIDE, StoreState, guarded};
use crate::storage::Record;

/// A sweep requests trimming only until this many documents are waiting for compaction.
const MAX_WAITING: usize = 32;

/// A job for the checkpointer.
#[derive(Debug)]
pub(super) enum Job {
    /// Move half of the log into the tables.
    Checkpoint(WalFile, Vec<Record>),
    /// Compact a `Doc` or a Yjs document, however few deltas it has.
    Compact(DocId),
    /// Replace a document's deltas with a snapshot. `None` if compaction failed.
    Replace(Option<compact::Snapshot>),
    /// Remove the report about a loss in unknown documents.
    CaughtUp,
    /// Look for documents that are due for trimming.
    Sweep,
    /// Give the free space of the database back to the file system.
    Reclaim(Reply),
    /// The peer has started, and leaves the tables to this thread from now on.
    Started,
    /// The disk has room again.
    Resume,
}

/// The state of the checkpointer thread.
#[derive(Debug)]
pub(super) struct Checkpointer {
    pub(super) db: Handle,
    /// The same database, for the threads that read.
    pub(super) shared: Arc<SharedDatabase>,
    /// The permanent number of the store.
    pub(super) id: u64,
    pub(super) state: Arc<StoreState>,
    pub(super) jobs: threads::Receiver<Job>,
    /// Returns checkpointed halves of the log to the writer.
    emptied: threads::Sender<WalFile>,
    /// The generations of the halves of the log as stored in the tables, the older first.
    generations: Generations,
    to_compact: threads::Sender<DocId>,
    /// Taken by the compactor.
    pub(super) compacts: Option<threads::Receiver<DocId>>,
    /// Documents that are being compacted.
    compacting: SortedSet<DocId>,
    /// Those of them for which a [`Job::Compact`] has come too late.
    compact_again: SortedSet<DocId>,
    /// Snapshots to install. The first one is in progress.
    replacing: VecDeque<Replacement>,
    /// How many bytes of them to write in one transaction.
    pub(super) step_bytes: usize,
    sweeper: Sweeper,
    /// `None` if the store's files are not in a directory.
    pub(super) reclaimer: Option<Reclaimer>,
}

/// The parts of a newly opened store.
pub(super) struct Started {
    pub(super) checkpointer: Checkpointer,
    /// Both halves of the log, empty, in the order in which they will be written.
    pub(super) halves: [WalFile; 2],
    pub(super) jobs: threads::Sender<Job>,
    pub(super) emptied: threads::Receiver<WalFile>,
}

impl Checkpointer {
    /// Moves the log into the tables, and gets ready to write.
    pub(super) fn open(
        db: Database,
        halves: Halves,
        log_bytes: u64,
        state: Arc<StoreState>,
    ) -> Result<Started, Error> {
        let start = || {
            migrate::upgrade(&db, &state)?;
            state.retention().start(&db)?;
            let (id, log) = (tables::id(&db)?, replay::start(&db, halves, log_bytes, &state)?);
            state.feed().open(&db)?;
            Ok((id, log, tables::interrupted(&db)?, Sweeper::open(&db, state.retention())?))
        };
        let (id, (halves, generations), interrupted, sweeper) = match guarded(start) {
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
        let shared = Arc::new(SharedDatabase::new(Arc::new(db)));
        let checkpointer = Checkpointer {
            db: shared.get(),
            shared,
            id,
            state,
            jobs: to_do,
            emptied: empty,
            generations,
            to_compact,
            compacts: Some(compacts),
            compacting: SortedSet::new(),
            compact_again: SortedSet::new(),
            replacing,
            step_bytes: STEP_BYTES,
            sweeper,
            reclaimer: None,
        };
        Ok(Started { checkpointer, halves, jobs, emptied })
    }

    /// Runs until the writing thread has ended or the store fails for good. In that case the writing thread gets no half back, and fails
    /// too.
    #[cfg(not(feature = "simulation"))]
    pub(super) fn run(mut self) {
        loop {
            let job = match self.jobs.try_recv() {
                Err(threads::TryRecvError::Empty) if self.is_idle() => {
                    let wait = self.reclaimer.as_ref().and_then(Reclaimer::wait);
                    match self.jobs.recv_timeout(wait.unwrap_or(Duration::MAX)) {
                        Err(threads::RecvTimeoutError::Disconnected) => return,
                        job => job.ok(),
                    }
                }
                // The next start removes the rest.
                Err(threads::TryRecvError::Disconnected) => return,
                job => job.ok(),
            };
            if !self.step(job) {
                return;
            }
        }
    }

    #[cfg(feature = "simulation")]
    pub(super) async fn run_simulated(mut self) {
        loop {
            match self.jobs.try_recv() {
                Err(threads::TryRecvError::Empty) if self.is_idle() => {
                    tokio::time::sleep(super::POLL_INTERVAL).await;
                }
                Err(threads::TryRecvError::Disconnected) if self.replacing.is_empty() || self.is_paused() => {
                    return;
                }
                job => {
                    tokio::time::sleep(Duration::from_millis(fastrand::u64(0..100))).await;
                    if !self.step(job.ok()) {
                        return;
                    }
                }
            }
        }
    }

    /// Does a job, if there is one, and part of the writes for compaction. Returns whether there is more to do.
    pub(super) fn step(&mut self, job: Option<Job>) -> bool {
        if !self.state.health().is_broken()
            && let Err(error) = guarded(|| self.work(job))
        {
            self.state.fail_in_tables(&error);
        }
        !self.state.health().is_broken()
    }

    fn work(&mut self, job: Option<Job>) -> Result<(), Error> {
        // Most of these find nothing to do, and then write nothing.
        let may_write = !matches!(job, Some(Job::Sweep | Job::Started | Job::Compact(_)));
        match job {
            Some(job) => self.carry_out(job)?,
            None if self.replacing.is_empty() && self.has_sweep_backlog() => self.sweep()?,
            None => {}
        }
        if may_write && !self.is_paused() {
            self.replace()?;
            if self.replacing.is_empty() {
                tables::flush_freed_pages(&self.db)?;
            }
        }
        self.reclaim()
    }

    /// Takes the next step in reclaiming space, if there is one.
    fn reclaim(&mut self) -> Result<(), Error> {
        let Some(reclaimer) = &mut self.reclaimer else { return Ok(()) };
        if self.state.health().has_failed() {
            reclaimer.cancel();
        } else if reclaimer.is_copying() {
            let result = reclaimer.step();
            self.db = self.shared.get();
            return result;
        } else if !self.replacing.iter().any(Replacement::is_removal) {
            reclaimer.begin_if_due()?;
        }
        Ok(())
    }

    /// Whether only checkpoints may write to the tables: while the disk is full, or while they are being copied.
    fn is_paused(&self) -> bool {
        self.state.health().is_full() || self.reclaimer.as_ref().is_some_and(Reclaimer::is_copying)
    }

    /// Whether there is nothing to do until the next job.
    pub(super) fn is_idle(&self) -> bool {
        let has_work = !self.replacing.is_empty() || self.has_sweep_backlog();
        (!has_work || self.is_paused()) && !self.reclaimer.as_ref().is_some_and(Reclaimer::has_work)
    }

    /// A backlog of trimming continues when compaction is done.
    fn has_sweep_backlog(&self) -> bool {
        self.sweeper.has_work() && self.state.compaction().waiting == 0
    }

    /// Requests the compaction of documents that are due for trimming.
    fn sweep(&mut self) -> Result<(), Error> {
        if self.is_paused() {
            return Ok(());
        }
        let room = MAX_WAITING.saturating_sub(self.state.compaction().waiting).max(1);
        for doc in self.sweeper.sweep(&self.db, self.state.retention(), room)? {
            self.compact(doc);
        }
        Ok(())
    }

    pub(super) fn carry_out(&mut self, job: Job) -> Result<(), Error> {
        match job {
            Job::Checkpoint(half, records) => self.checkpoint(half, records),
            Job::Sweep => self.sweep(),
            Job::Compact(doc) if self.compacting.contains(&doc) => {
                self.compact_again.insert(doc);
                Ok(())
            }
            Job::Compact(doc) => {
                if tables::find(&self.db, &doc)?
                    .is_some_and(|(_, row)| matches!(row.kind, Kind::DOC | Kind::YJS))
                {
                    self.compact(doc);
                }
                Ok(())
            }
            Job::Replace(Some(snapshot)) if snapshot.is_needless() => {
                let doc = snapshot.doc.clone();
                self.finish(snapshot);
                if self.compact_again.remove(&doc) {
                    self.compact(doc);
                }
                Ok(())
            }
            Job::Replace(Some(snapshot)) => {
                self.replacing.push_back(Replacement::new(snapshot));
                Ok(())
            }
            // The document stays in `compacting`, so that this is not tried again.
            Job::Replace(None) => {
                self.state.compaction_mut().waiting -= 1;
                Ok(())
            }
            Job::CaughtUp => {
                self.reclaimer.iter_mut().for_each(Reclaimer::restart);
                quarantine::change(&self.db, |tables| tables.remove(quarantine::UNKNOWN))
            }
            Job::Reclaim(reply) => {
                if let Some(reclaimer) = &mut self.reclaimer {
                    reclaimer.request(reply);
                }
                Ok(())
            }
            Job::Started => {
                self.reclaimer.iter_mut().for_each(Reclaimer::mark_started);
                Ok(())
            }
            Job::Resume => Ok(()),
        }
    }

    /// Moves half of the log into the tables, and hands it back.
    fn checkpoint(&mut self, mut half: WalFile, records: Vec<Record>) -> Result<(), Error> {
        let generations = self.generations.advanced();
        let Checkpointed { long, mut deleted, last_change } =
            tables::checkpoint(&self.db, records.iter(), generations, self.state.retention())?;
        self.state.health().check_not_broken()?; // otherwise the records are only in the log
        // If its deltas are being replaced, that also removes them.
        deleted.retain(|number| self.replacing.iter().all(|replacement| replacement.number() != *number));
        self.replacing.extend(deleted.into_iter().map(Replacement::interrupted));
        self.generations = generations;
        self.state.memtable().drop_frozen();
        self.state.feed().mark_checkpointed(last_change);
        self.state.side().mark_checkpointed(records.iter().filter(|record| record.kind == SIDE).count());
        half.restart(generations.next, generations.turn)?;
        if self.state.retention().covers_any(&records) {
            half.wipe()?;
        }
        // The writing thread has ended if this was the last half.
        let _ = self.emptied.send(half);
        if let Some(reclaimer) = &mut self.reclaimer {
            reclaimer.follow(records, generations);
        }
        for doc in long {
            self.compact(doc);
        }
        Ok(())
    }

    /// Requests the compaction of a document.
    pub(super) fn compact(&mut self, doc: DocId) {
        if self.compacting.insert(doc.clone()) {
            self.state.compaction_mut().waiting += 1;
            // The compactor ends only after this thread.
            let _ = self.to_compact.send(doc);
        }
    }

    /// Runs one transaction of the snapshot installation that is in progress, if there is one.
    pub(super) fn replace(&mut self) -> Result<(), Error> {
        if install::remove_deleted(&self.db, &mut self.replacing, self.step_bytes)? {
            return Ok(());
        }
        let Some(first) = self.replacing.front_mut() else { return Ok(()) };
        if first.step(&self.db, self.step_bytes)?
            && let Some(snapshot) = self.replacing.pop_front().and_then(Replacement::done)
        {
            let doc = snapshot.doc.clone();
            self.finish(snapshot);
            // The deltas that arrived meanwhile could not ask for a compaction of their own.
            let is_requested = self.compact_again.remove(&doc);
            if tables::find(&self.db, &doc)?.is_some_and(|(_, row)| is_requested || row.is_long()) {
                self.compact(doc);
            }
        }
        Ok(())
    }

    /// Ends the compaction of a document.
    fn finish(&mut self, snapshot: compact::Snapshot) {
        let is_installed = !snapshot.is_needless();
        let compact::Snapshot { doc, before, bytes, trim, waiting, .. } = snapshot;
        for done in waiting {
            let _ = done.send(());
        }
        self.compacting.remove(&doc);
        let mut compaction = self.state.compaction_mut();
        compaction.waiting -= 1;
        if is_installed {
            compaction.done += 1;
            compaction.bytes_before += before as u64;
            compaction.bytes_after += bytes.len() as u64;
        }
        drop(compaction);
        if is_installed {
            self.state.record_compacted(&doc);
        }
        let Some(trim) = trim else { return };
        self.sweeper.mark_trimmed(doc.clone(), trim.until);
        if is_installed {
            self.state.retention().tally().report(&doc, trim.erased, before, bytes.len());
            self.state.mark_trimmed(doc, trim);
        }
    }

    /// Whether it is replacing deltas.
    #[cfg(any(test, feature = "simulation"))]
    pub(super) fn is_replacing(&self) -> bool {
        !self.replacing.is_empty()
    }
}
