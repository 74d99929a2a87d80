//! The writer: commits what all lanes have queued in one transaction, and then announces it on the bus.
//!
//! A batch is sent again until the database answers. Nothing in it is reported as durable before that. Deltas
//! from an epoch that has ended are dropped: their lanes compare the documents with the database, and store what it lacks.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Kind};
use sync_daemon_store::backoff::Backoff;
use sync_daemon_store::feed::Stamp;
use sync_daemon_store::lanes::lane;
use sync_daemon_store::platform;
use sync_daemon_store::storage::shared::{Predecessor, Report, Update};
use sync_daemon_store::storage::{Guard, Record, SideWrite};
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::Parts;
use super::standby::Leadership;
use crate::database::{Batch, Entry, Epoch, Outcome, QueryError, encode_deltas, encode_version};
use crate::health::Check;
use crate::message::Item;

/// A batch ends once it has this many documents or bytes. The change feed has room for 65,535 documents.
const MAX_DOCS: usize = 4096;
const MAX_BYTES: usize = 8 << 20;
/// Under load, commits start at least this far apart, so that each carries more.
const MIN_INTERVAL: Duration = Duration::from_millis(4);
/// Larger deltas stay off the bus.
const MAX_PUBLISHED_BYTES: usize = 128 << 10;
/// A commit that takes longer makes the database count as unavailable.
const COMMIT_WITHIN: Duration = Duration::from_secs(5);
const FIRST_RETRY: Duration = Duration::from_millis(20);
const LONGEST_RETRY: Duration = Duration::from_millis(500);
/// The SQLSTATEs after which a retry needs no alarm: a deadlock, a serialization failure, and a lost leadership.
const PASSING_ERRORS: [&str; 3] = ["40P01", "40001", "SY001"];

#[derive(Debug)]
pub(super) enum Task {
    /// The permit limits how much waits.
    Append(Record, Option<Box<Guard>>, Predecessor, OwnedSemaphorePermit),
    Write(Vec<SideWrite>, Option<oneshot::Sender<()>>),
    Stop,
}

/// A batch, and those who wait for it.
#[derive(Default)]
struct Collected {
    batch: Batch,
    /// Where each document is among the entries.
    places: SortedMap<DocId, usize>,
    bytes: usize,
    permits: Vec<OwnedSemaphorePermit>,
    replies: Vec<oneshot::Sender<()>>,
}

impl Collected {
    /// Adds a task, or gives it back if it has to wait for the next batch.
    fn add(&mut self, task: Task) -> Option<Task> {
        if self.places.len() >= MAX_DOCS || self.bytes >= MAX_BYTES {
            return Some(task);
        }
        match task {
            Task::Append(record, guard, after, permit) => {
                let (version, entries) = (record.version(), &mut self.batch.entries);
                let entry = self.places.get(&record.doc).and_then(|place| entries.get_mut(*place));
                if entry.as_ref().is_some_and(|entry| {
                    guard.is_some()
                        || entry.guard.is_some()
                        || entry.kind != record.kind
                        || !entry.after.is_of_same_epoch(after)
                }) {
                    return Some(Task::Append(record, guard, after, permit));
                }
                let deltas = encode_deltas(&[record.delta]);
                let writers = Stamp::writers_of(record.stamp.as_deref());
                self.bytes += deltas.len();
                if let Some(entry) = entry {
                    entry.version.merge(&version);
                    entry.deltas.extend(deltas);
                    // Only the first tombstone is from the subject that has deleted the document.
                    entry.writers.extend(writers.filter(|_| record.kind != Kind::DELETED));
                    entry.after = after;
                } else {
                    self.places.insert(record.doc.clone(), entries.len());
                    let (doc, kind, writers) = (record.doc, record.kind, writers.collect());
                    entries.push(Entry { doc, kind, version, deltas, writers, guard, after });
                }
                self.permits.push(permit);
            }
            Task::Write(writes, reply) => {
                for write in writes {
                    let (key, value) = match write {
                        SideWrite::Put(space, key, value) => (space.key(&key), Some(value)),
                        SideWrite::Delete(space, key) => (space.key(&key), None),
                    };
                    self.bytes += key.len() + value.as_ref().map_or(0, Vec::len);
                    self.batch.records.insert(key, value);
                }
                self.replies.extend(reply);
            }
            Task::Stop => return Some(task),
        }
        None
    }
}

/// Runs until it gets [`Task::Stop`].
pub(super) async fn run(parts: Arc<Parts>, mut tasks: mpsc::UnboundedReceiver<Task>) {
    let mut left_over = None;
    for number in 1.. {
        let mut next = match left_over.take() {
            Some(task) => Some(task),
            None => tasks.recv().await,
        };
        if matches!(next, None | Some(Task::Stop)) {
            return;
        }
        let mut collected = Collected {
            batch: Batch { writer: parts.own, number, ..Batch::default() },
            ..Collected::default()
        };
        while let Some(task) = next {
            left_over = collected.add(task);
            next = if left_over.is_none() { tasks.try_recv().ok() } else { None };
        }
        let (started, is_busy) = (Instant::now(), collected.permits.len() > 2);
        let (epoch, outcomes) = commit(&parts, &collected.batch).await;
        parts.metrics.committed(started.elapsed());
        announce(&parts, &epoch, &collected.batch.entries, &outcomes);
        report(&parts, &epoch, collected, &outcomes);
        if is_busy && left_over.is_none() && started.elapsed() < MIN_INTERVAL {
            sleep_until(started + MIN_INTERVAL).await;
        }
    }
}

/// Commits deltas that the database has lost, apart from the queue and without being the active daemon. Does nothing
/// once that `generation` of epochs is over.
pub(super) async fn commit_lost(
    parts: &Parts,
    generation: u64,
    records: &[Record],
) -> Result<(), QueryError> {
    let epoch = parts.database.epoch();
    for record in records.iter().filter(|_| epoch.generation() == generation) {
        let entry = Entry {
            doc: record.doc.clone(),
            kind: record.kind,
            version: record.version(),
            deltas: encode_deltas(std::slice::from_ref(&record.delta)),
            writers: Stamp::writers_of(record.stamp.as_deref()).collect(),
            guard: None,
            after: Predecessor::new(generation, 0),
        };
        let batch =
            Batch { writer: platform::new_number(), number: 1, entries: vec![entry], ..Batch::default() };
        parts.database.commit(&epoch, &batch, None).await?;
    }
    Ok(())
}

/// Sends a batch until the database has answered. Returns the epoch in which it did.
async fn commit(parts: &Parts, batch: &Batch) -> (Arc<Epoch>, Vec<Outcome>) {
    let leader_key = Leadership::key();
    let mut backoff = Backoff::new(FIRST_RETRY, LONGEST_RETRY);
    loop {
        let leader = match &parts.leadership {
            Some(leadership) => Some((leader_key.as_slice(), leadership.fence().await)),
            None => None,
        };
        let epoch = parts.database.epoch();
        let mut attempt = std::pin::pin!(parts.database.commit(&epoch, batch, leader));
        let result = match timeout(COMMIT_WITHIN, &mut attempt).await {
            Ok(result) => result,
            Err(_) => {
                let seconds = COMMIT_WITHIN.as_secs();
                let reason = format!(
                    "a commit has taken over {seconds} s; it may be waiting for a lock or a synchronous standby"
                );
                parts.health.fail(Check::Commits, reason);
                attempt.await
            }
        };
        match result {
            Ok((outcomes, due)) => {
                parts.health.pass(Check::Commits);
                parts.compactor.add(due);
                return (Arc::clone(&epoch), outcomes);
            }
            Err(_) if parts.database.epoch().generation() != epoch.generation() => continue,
            Err(error) if error.code().is_some_and(|code| PASSING_ERRORS.contains(&code)) => {
                parts.health.pass(Check::Commits);
            }
            Err(error) => parts.health.fail(Check::Commits, error.to_string()),
        }
        sleep(backoff.advance()).await;
    }
}

/// Publishes the committed entries on the bus.
fn announce(parts: &Parts, epoch: &Epoch, entries: &[Entry], outcomes: &[Outcome]) {
    if parts.relay.bus().is_none() {
        return;
    }
    let versions = Vec::from_iter(entries.iter().map(|entry| encode_version(&entry.version)));
    let items = entries.iter().zip(&versions).zip(outcomes).filter_map(|((entry, version), outcome)| {
        let Outcome::Committed(seq) = *outcome else { return None };
        let deltas = (entry.deltas.len() <= MAX_PUBLISHED_BYTES).then_some(entry.deltas.as_slice());
        Some(Item::Committed { doc: entry.doc.as_str(), seq, kind: entry.kind.0, version, deltas })
    });
    parts.relay.publish(epoch, &Vec::from_iter(items));
}

/// Tells the lanes and the other callers.
fn report(parts: &Parts, epoch: &Epoch, collected: Collected, outcomes: &[Outcome]) {
    for (Entry { doc, kind, version, guard, .. }, outcome) in
        collected.batch.entries.into_iter().zip(outcomes)
    {
        let mailbox = parts.relay.mailboxes().of(lane(&doc).into());
        let report = match *outcome {
            Outcome::Committed(seq) => {
                Report::Durable(doc, Update { after: seq - 1, seq, kind, version, deltas: Some(Vec::new()) })
            }
            Outcome::Refused(violation) => Report::Refused(doc, guard.map(|_| violation)),
            Outcome::Outdated => Report::Outdated(doc, guard.is_some()),
        };
        if !mailbox.post(epoch.generation(), report) && matches!(outcome, Outcome::Outdated) {
            parts.has_dropped_edits.store(true, Ordering::Relaxed);
        }
    }
    for reply in collected.replies {
        let _ = reply.send(());
    }
}
