//! [`Schedule`]: decides what is sent to one endpoint, and when. It does no I/O and reads no clock.
//!
//! A change that has not been delivered survives a restart in one of two ways. Normally, the saved cursor stays
//! before it. Once a request for it has failed, it is saved as a [`Failure`], and the cursor moves on.
//!
//! First attempts and retries have separate queues, which back off separately. So both slow down while the endpoint
//! is down, but documents that it keeps rejecting do not delay the others.

#[cfg(test)]
mod tests;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::{DocId, Millis};
use serde::{Deserialize, Serialize};
use sync_daemon_store::feed::Cursor;

use super::pause::Pause;
use super::payload::Event;

/// How many documents are kept in memory. Further changes wait in the feed.
const MAX_DOCUMENTS: usize = 10_000;
/// How many first attempts, and how many retries, may be in flight.
const MAX_FIRST_ATTEMPTS: usize = 16;
const MAX_RETRIES: usize = 4;
/// The longest pause of a queue, which bounds the time to notice that the endpoint is back.
const MAX_QUEUE_PAUSE: Millis = 30_000;
/// The longest pause between the attempts for a document that fails while others succeed.
const MAX_DOCUMENT_PAUSE: Millis = 300_000;
/// The longest pause that an endpoint can ask for.
const MAX_RETRY_AFTER: Millis = 3_600_000;

/// How an attempt has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Outcome {
    Delivered,
    /// Something is wrong with this document. Others may well succeed.
    Rejected,
    /// The endpoint may be down. It may have said how long to wait.
    Failed {
        retry_after: Option<Millis>,
    },
}

/// The saved form of a change that has failed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Failure {
    event: Event,
    since: Millis,
}

/// What has to be saved, all or nothing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Checkpoint {
    pub(super) cursor: Cursor,
    /// The failures that have changed since the last checkpoint. `None` removes one.
    pub(super) failures: Vec<(DocId, Option<Failure>)>,
}

/// The changes that have been read from the feed, but not delivered.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Backlog {
    pub(super) documents: usize,
    /// The documents whose last attempt has failed.
    pub(super) failing: usize,
    /// When the oldest change was read.
    pub(super) since: Option<Millis>,
}

/// One or more changes of a document, which are sent as one request.
#[derive(Debug)]
struct Batch {
    event: Event,
    /// When the first of them was read.
    since: Millis,
    /// When debouncing ends.
    due: Millis,
    /// The cursor before the first change that no saved failure covers.
    resume: Option<Cursor>,
}

impl Batch {
    fn followed_by(self, newer: Batch) -> Batch {
        let event = self.event.followed_by(newer.event);
        Batch {
            event,
            since: self.since,
            due: newer.due,
            resume: self.resume.into_iter().chain(newer.resume).min(),
        }
    }
}

#[derive(Debug, Default)]
struct Document {
    in_flight: Option<Batch>,
    waiting: Option<Batch>,
    /// Set from a failure until the next success.
    retry: Option<Retry>,
}

#[derive(Debug)]
struct Retry {
    pause: Pause,
    /// The number of deliveries to the endpoint at the time of the last failure.
    deliveries: u64,
}

impl Retry {
    fn new() -> Self {
        Retry { pause: Pause::up_to(MAX_DOCUMENT_PAUSE), deliveries: 0 }
    }
}

impl Document {
    /// When the next request may be sent, if one is waiting and none is in flight.
    fn due(&self) -> Option<Millis> {
        let batch = self.waiting.as_ref().filter(|_| self.in_flight.is_none())?;
        Some(batch.due.max(self.retry.as_ref().map_or(0, |retry| retry.pause.until())))
    }

    fn batches(&self) -> impl Iterator<Item = &Batch> {
        self.in_flight.iter().chain(&self.waiting)
    }
}

#[derive(Debug)]
struct Queue {
    due: SortedSet<(Millis, DocId)>,
    /// How many more requests may be in flight.
    slots: usize,
    pause: Pause,
}

impl Queue {
    fn new(slots: usize) -> Self {
        Queue { due: SortedSet::new(), slots, pause: Pause::up_to(MAX_QUEUE_PAUSE) }
    }

    fn deadline(&self) -> Option<Millis> {
        let (due, _) = self.due.first().filter(|_| self.slots > 0)?;
        Some(self.pause.until().max(*due))
    }
}

/// The deliveries to one endpoint.
///
/// Pass it changes while it has [`room`](Self::room), send what [`poll_send`](Self::poll_send) returns, report each
/// outcome, and call again at the [`next_deadline`](Self::next_deadline). Save a [`Checkpoint`] from time to time.
#[derive(Debug)]
pub(super) struct Schedule {
    debounce: Millis,
    max_delay: Millis,
    documents: SortedMap<DocId, Document>,
    first_attempts: Queue,
    retries: Queue,
    /// The end of the pause that the endpoint has asked for.
    retry_after: Millis,
    /// How far the feed has been read.
    cursor: Cursor,
    deliveries: u64,
    saved_cursor: Cursor,
    unsaved_failures: SortedMap<DocId, Option<Failure>>,
    random: fastrand::Rng,
}

impl Schedule {
    /// Continues from the saved cursor and failures.
    pub(super) fn new(
        debounce: Millis,
        max_delay: Millis,
        cursor: Cursor,
        failures: Vec<(DocId, Failure)>,
        seed: u64,
    ) -> Self {
        let mut schedule = Schedule {
            debounce,
            max_delay,
            documents: SortedMap::new(),
            first_attempts: Queue::new(MAX_FIRST_ATTEMPTS),
            retries: Queue::new(MAX_RETRIES),
            retry_after: 0,
            saved_cursor: cursor.clone(),
            cursor,
            deliveries: 0,
            unsaved_failures: SortedMap::new(),
            random: fastrand::Rng::with_seed(seed),
        };
        for (doc, Failure { event, since }) in failures {
            let waiting = Some(Batch { event, since, due: 0, resume: None });
            schedule.put(doc, Document { in_flight: None, waiting, retry: Some(Retry::new()) });
        }
        schedule
    }

    /// Where to continue reading the feed.
    pub(super) fn cursor(&self) -> &Cursor {
        &self.cursor
    }

    /// How many more changes may be read.
    pub(super) fn room(&self) -> usize {
        MAX_DOCUMENTS.saturating_sub(self.documents.len())
    }

    /// Takes the next change of the feed, and the cursor after it.
    pub(super) fn handle_change(&mut self, now: Millis, doc: DocId, event: Event, cursor: Cursor) {
        let resume = Some(std::mem::replace(&mut self.cursor, cursor));
        let mut batch = Batch { event, since: now, due: now.saturating_add(self.debounce), resume };
        let mut document = self.take(&doc);
        if let Some(older) = document.waiting.take() {
            batch = older.followed_by(batch);
        }
        batch.due = batch.due.min(batch.since.saturating_add(self.max_delay));
        document.waiting = Some(batch);
        self.put(doc, document);
    }

    /// Moves past changes that are not for this endpoint, or back to the beginning of the feed.
    pub(super) fn move_to(&mut self, cursor: Cursor) {
        self.cursor = cursor;
    }

    /// The next request that is due. Its outcome must be reported.
    pub(super) fn poll_send(&mut self, now: Millis) -> Option<(DocId, Event)> {
        let is_due =
            |queue: &&mut Queue| queue.deadline().is_some_and(|due| due.max(self.retry_after) <= now);
        let queue = [&mut self.first_attempts, &mut self.retries].into_iter().find(is_due)?;
        let (_, doc) = queue.due.pop_first()?;
        let document = self.documents.get_mut(&doc)?;
        let batch = document.in_flight.insert(document.waiting.take()?);
        queue.slots -= 1;
        Some((doc, batch.event.clone()))
    }

    /// When [`poll_send`](Self::poll_send) has the next request, unless a change or an outcome comes first.
    pub(super) fn next_deadline(&self) -> Option<Millis> {
        let earliest = [&self.first_attempts, &self.retries].into_iter().filter_map(Queue::deadline).min()?;
        Some(earliest.max(self.retry_after))
    }

    pub(super) fn handle_outcome(&mut self, now: Millis, doc: DocId, outcome: Outcome) {
        let mut document = self.take(&doc);
        if let Some(sent) = document.in_flight.take() {
            self.queue(&document).slots += 1;
            if outcome == Outcome::Delivered {
                self.succeed(&doc, &mut document);
            } else {
                self.back_off(now, &mut document, outcome);
                self.keep_for_retry(&doc, &mut document, sent);
            }
        }
        self.put(doc, document);
    }

    fn succeed(&mut self, doc: &DocId, document: &mut Document) {
        self.deliveries += 1;
        self.first_attempts.pause = Pause::up_to(MAX_QUEUE_PAUSE);
        self.retries.pause = Pause::up_to(MAX_QUEUE_PAUSE);
        if document.retry.take().is_some() {
            self.unsaved_failures.insert(doc.clone(), None);
        }
    }

    fn back_off(&mut self, now: Millis, document: &mut Document, outcome: Outcome) {
        if document.retry.is_some() {
            self.retries.pause.grow(now, &mut self.random);
        } else if outcome != Outcome::Rejected {
            self.first_attempts.pause.grow(now, &mut self.random);
        }
        if let Outcome::Failed { retry_after: Some(pause) } = outcome {
            self.retry_after = self.retry_after.max(now + pause.min(MAX_RETRY_AFTER));
        }
        // A document's own pause grows only while others succeed, so that it is short at the end of an outage.
        let retry = document.retry.get_or_insert_with(Retry::new);
        if std::mem::replace(&mut retry.deliveries, self.deliveries) < self.deliveries {
            retry.pause.grow(now, &mut self.random);
        } else {
            retry.pause.repeat(now, &mut self.random);
        }
    }

    fn keep_for_retry(&mut self, doc: &DocId, document: &mut Document, sent: Batch) {
        let mut batch = match document.waiting.take() {
            Some(newer) => sent.followed_by(newer),
            None => sent,
        };
        if batch.resume.take().is_some() {
            let failure = Failure { event: batch.event.clone(), since: batch.since };
            self.unsaved_failures.insert(doc.clone(), Some(failure));
        }
        document.waiting = Some(batch);
    }

    /// What has changed since the last checkpoint was [saved](Self::handle_saved), if anything has.
    pub(super) fn checkpoint(&self) -> Option<Checkpoint> {
        let oldest = self.batches().filter_map(|batch| batch.resume.as_ref()).min();
        let cursor = oldest.unwrap_or(&self.cursor);
        (*cursor != self.saved_cursor || !self.unsaved_failures.is_empty()).then(|| Checkpoint {
            cursor: cursor.clone(),
            failures: self.unsaved_failures.clone().into_iter().collect(),
        })
    }

    /// Must follow [`checkpoint`](Self::checkpoint) without another call in between.
    pub(super) fn handle_saved(&mut self, checkpoint: Checkpoint) {
        self.saved_cursor = checkpoint.cursor;
        self.unsaved_failures.clear();
    }

    pub(super) fn backlog(&self) -> Backlog {
        Backlog {
            documents: self.documents.len(),
            failing: self.documents.values().filter(|document| document.retry.is_some()).count(),
            since: self.batches().map(|batch| batch.since).min(),
        }
    }

    fn batches(&self) -> impl Iterator<Item = &Batch> {
        self.documents.values().flat_map(Document::batches)
    }

    fn queue(&mut self, document: &Document) -> &mut Queue {
        if document.retry.is_some() { &mut self.retries } else { &mut self.first_attempts }
    }

    /// Removes a document from the map and from its queue, so that it can be changed.
    fn take(&mut self, doc: &DocId) -> Document {
        let document = self.documents.remove(doc).unwrap_or_default();
        if let Some(due) = document.due() {
            self.queue(&document).due.remove(&(due, doc.clone()));
        }
        document
    }

    /// Puts a document back, unless it has nothing left to deliver.
    fn put(&mut self, doc: DocId, document: Document) {
        if let Some(due) = document.due() {
            self.queue(&document).due.insert((due, doc.clone()));
        }
        if document.batches().next().is_some() {
            self.documents.insert(doc, document);
        }
    }
}
