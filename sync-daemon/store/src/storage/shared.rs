//! [`SharedStore`]: what the lanes need from a store that other daemons write too.
//!
//! The store numbers the commits to each document 1, 2, 3 and so on. A lane hears of a commit from the bus, which
//! may lose or reorder anything, and fetches from the store whatever the numbers show to be missing.
//!
//! A store that goes back in time uses numbers again. So they hold only within one *generation*, which ends whenever that
//! may have happened. A lane then compares the versions of its documents with the store, and stores what that lacks.

use std::fmt::Debug;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crdt::sync::{Broadcast, DocId, Kind, RelayedPresence};
use crdt::{ApplyError, Delta, VersionVector};
use futures_util::future::BoxFuture;
use tokio::sync::{Notify, watch};

use super::services::Services;
use super::{Guard, Pending, Storage, Violation};
use crate::storage::snapshot::Snapshot;
use crate::storage::{Read, Record, SideRecord, Space, Stored};

/// How many bytes from the bus may wait for one lane. Further messages are dropped.
const MAX_UNREAD_BYTES: usize = 16 << 20;

/// What the lanes need from a store that other daemons write too.
pub trait SharedStore: Storage + Services + super::trimming::Trimming {
    /// Where the store and the bus leave their reports for this lane.
    fn mailbox(&self, lane: usize) -> Arc<Mailbox>;

    /// The number of the present generation, from 1.
    fn generation(&self) -> u64;

    /// Like [`Storage::append`], but the delta is committed only if the store has its predecessor.
    fn append_after(
        &self,
        record: Record,
        guard: Option<Box<Guard>>,
        after: Predecessor,
    ) -> BoxFuture<'_, ()>;

    /// Stores deltas that the store has lost, even if this daemon has become a standby. The lane appends them as well.
    fn rescue<'a>(&'a self, generation: u64, records: &'a [Record]) -> Pending<'a, ()>;

    /// Ends a generation, because the store lacks a commit that it had in it.
    fn report_lost_commit(&self, generation: u64) -> Pending<'_, ()>;

    /// Asks all clients and linked daemons to connect again, which makes them send what this daemon has lost.
    fn reconnect_clients(&self);

    /// Reports the calls of [`reconnect_clients`](Self::reconnect_clients).
    fn reconnections(&self) -> watch::Receiver<()>;

    /// Records why the reads of a document keep failing, or that they no longer do.
    fn set_read_failure(&self, doc: &DocId, reason: Option<String>);

    /// Why reading a document keeps failing, as `set_read_failure` has recorded it.
    fn read_failure(&self, doc: &DocId) -> Option<String>;

    /// Starts to deliver the signals about a topic to the mailboxes. The future is ready once no later signal will
    /// be missed, or it is clear that the bus is down.
    fn subscribe(&self, topic: &Topic) -> (Subscription, BoxFuture<'static, ()>);

    /// Sends signals to the other daemons, if the bus takes them.
    fn publish(&self, signals: Vec<Signal>);

    /// For each document, its state if the number of its last commit is not the known one.
    fn fetch<'a>(&'a self, wants: &'a [Want]) -> Pending<'a, Vec<(DocId, Update)>>;

    /// A page of the documents of a lane whose names start with `prefix` and come after `after`, without their deltas.
    /// The pages end with an empty one.
    fn heads<'a>(&'a self, lane: usize, prefix: &'a str, after: &'a str) -> Pending<'a, Page<Update>>;

    /// The numbers of the last commits to the documents of a lane, within these prefixes, that have changed since the
    /// [horizon](Page::horizon) of an earlier page.
    fn changed_since<'a>(&'a self, lane: usize, prefixes: &'a [String], since: u64)
    -> Pending<'a, Page<u64>>;

    /// A whole document.
    fn read<'a>(&'a self, doc: &'a DocId) -> Pending<'a, Loaded>;

    /// Those of these documents that have damaged or missing rows, each with the version that can be read.
    fn find_damage<'a>(&'a self, docs: &'a [DocId]) -> Pending<'a, Vec<(DocId, VersionVector)>>;

    /// The documents that follow a name, in order, without loading them into a lane. There are none after the last one.
    fn export<'a>(&'a self, after: &'a str) -> Pending<'a, Vec<Exported>>;

    /// About how many documents and tombstones the store has.
    fn estimate_documents(&self) -> Pending<'_, u64>;

    /// Removes documents without leaving tombstones. One that has another kind by now stays.
    fn remove<'a>(&'a self, docs: &'a [Stored]) -> Pending<'a, ()>;

    /// Removes those of these side records that still have these values.
    fn side_remove_unchanged(&self, space: Space, records: Vec<SideRecord>) -> Pending<'_, ()>;

    /// How often the lanes should look for commits that they have not heard of.
    fn check_interval(&self) -> Duration;

    /// `None` without a bus.
    fn bus_status(&self) -> Option<BusStatus>;

    /// Whether another daemon serves in the place of this one. The channel reports changes.
    fn standby(&self) -> watch::Receiver<bool>;

    /// Waits until [`standby`](Self::standby) is up to date, which it is not right after a long pause of the process.
    fn confirm_role(&self) -> BoxFuture<'_, ()>;

    /// Limits how much longer queued writes wait for a store that is away, because the peer is stopping.
    fn begin_closing(&self);

    /// Records that a lane has stopped with deltas that the store lacks.
    fn mark_dropped_edits(&self);

    /// Whether it has closed with deltas that it could not commit.
    fn has_dropped_edits(&self) -> bool;

    /// Commits what is queued, and ends all tasks.
    fn close(&self) -> BoxFuture<'_, ()>;
}

/// The last commit to a document that a lane had applied when it queued a delta. The default is of no generation, and the
/// store refuses it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Predecessor {
    generation: u64,
    seq: u64,
}

impl Predecessor {
    /// Names a document's commit number `seq` in a generation of the store.
    pub fn new(generation: u64, seq: u64) -> Self {
        Predecessor { generation, seq }
    }

    /// Its number, unless it is of another generation.
    pub fn seq_in(self, generation: u64) -> Option<u64> {
        (self.generation == generation).then_some(self.seq)
    }

    /// Whether both belong to the same generation of the store.
    pub fn is_of_same_epoch(self, other: Predecessor) -> bool {
        self.generation == other.generation
    }
}

/// A document as the store has it.
#[derive(Debug, Default)]
pub struct Loaded {
    /// As much of it as can be read, with its encoded size.
    pub read: Read,
    /// The number of its last commit.
    pub seq: u64,
    /// Why that is not all of it. The text changes only with the damage.
    pub damage: Option<String>,
}

/// A read that has failed although the store answers others.
#[derive(Debug)]
pub struct Failure {
    /// The error, for people to read.
    pub reason: String,
    /// Whether it took so long that no request should wait for another attempt.
    pub was_slow: bool,
}

/// The state of the bus, and this daemon's traffic on it since the start.
#[derive(Clone, Debug)]
pub struct BusStatus {
    /// Why messages do not get through.
    pub outage: Option<String>,
    /// How many channels the daemon subscribes to.
    pub channels: usize,
    /// What this daemon has sent to the bus.
    pub published: Amount,
    /// Includes the daemon's own messages on the channels that it subscribes to.
    pub received: Amount,
    /// What was not sent, because the bus was down or too slow.
    pub dropped: Amount,
}

/// A number of messages, and the size of their payloads.
#[derive(Clone, Copy, Debug, Default)]
pub struct Amount {
    /// How many messages are counted.
    pub messages: u64,
    /// The total size of their payloads.
    pub bytes: u64,
}

impl Amount {
    /// One message with this payload.
    pub fn of(message: &[u8]) -> Self {
        Amount { messages: 1, bytes: message.len() as u64 }
    }
}

impl std::ops::AddAssign for Amount {
    fn add_assign(&mut self, other: Amount) {
        self.messages += other.messages;
        self.bytes += other.bytes;
    }
}

/// Lasts until it is dropped.
pub type Subscription = Box<dyn Debug + Send>;

/// The documents that a daemon can follow.
#[derive(Clone, Debug)]
pub enum Topic {
    /// Exactly this document.
    Doc(DocId),
    /// Every document whose name starts with this.
    Prefix(String),
}

/// What a lane has of a document, and so what it needs.
#[derive(Clone, Debug)]
pub struct Want {
    /// The document to read.
    pub doc: DocId,
    /// The number of the last commit that the lane has applied; 0 for none.
    pub known: u64,
    /// Whether the lane needs the content of the commits too.
    pub with_deltas: bool,
}

/// The commits to a document whose numbers are above `after` and at most `seq`.
#[derive(Clone, Debug)]
pub struct Update {
    /// The number of the commit before the first of these; 0 if they start at the beginning.
    pub after: u64,
    /// The number of the last of these commits.
    pub seq: u64,
    /// The document's format, or that it is deleted.
    pub kind: Kind,
    /// Covers the events of these commits, and no event that is not committed.
    pub version: VersionVector,
    /// `None` if they were left out.
    pub deltas: Option<Vec<Delta>>,
}

/// Applies stored deltas, and returns the first error. A delta whose dependencies are missing is tried again after the
/// others, because a daemon that stores lost commits again puts them behind those that depend on them.
pub fn apply_all(
    mut deltas: Vec<Delta>,
    apply: &mut dyn FnMut(&Delta) -> Result<(), ApplyError>,
) -> Result<(), ApplyError> {
    loop {
        let (count, mut first_error) = (deltas.len(), None);
        deltas.retain(|delta| {
            apply(delta).map_err(|error| first_error = first_error.take().or(Some(error))).is_err()
        });
        if deltas.is_empty() || deltas.len() == count {
            return first_error.map_or(Ok(()), Err);
        }
    }
}

/// Something about each of several documents.
#[derive(Debug)]
pub struct Page<T> {
    /// The documents on this page, each with what was read about it.
    pub docs: Vec<(DocId, T)>,
    /// A position in the change feed. Whatever the page has missed is there or later.
    pub horizon: u64,
}

/// A document on its way into a backup.
#[derive(Debug)]
pub struct Exported {
    /// Its id, which is known even if nothing of it can be read.
    pub doc: DocId,
    /// As much of it as can be read.
    pub snapshot: Option<Snapshot>,
    /// Why that is not all of it.
    pub damage: Option<String>,
}

/// What daemons tell each other over the bus.
#[derive(Clone, Debug)]
pub enum Signal {
    /// The sender has committed changes to this document.
    Committed(DocId, Update),
    /// Presence that the sender passes on. It is not stored.
    Presence(RelayedPresence),
    /// A message for the peers of other daemons. It is not stored.
    Broadcast(Broadcast),
    /// A lane has begun to follow a topic, and needs the presence in it.
    Joined(usize, Topic),
}

/// What a lane learns from the store and the bus.
#[derive(Debug)]
pub enum Report {
    /// A signal has arrived over the bus.
    Heard(Signal),
    /// This daemon's own deltas were committed.
    Durable(DocId, Update),
    /// The store has refused deltas. `None` if they had no guard, which means that the document has another kind there.
    Refused(DocId, Option<Violation>),
    /// The store has refused deltas of another generation. The flag says whether they had a guard.
    Outdated(DocId, bool),
    /// The subscriptions have moved to the channels of a new generation.
    Resubscribed,
    /// The bus or the store is back, and commits may have been missed.
    Reconnected,
    /// The answer to [`SharedStore::fetch`], and the documents for which there is none.
    Fetched(Vec<Want>, Vec<(DocId, Update)>, Vec<(DocId, Failure)>),
    /// A page of [`SharedStore::heads`].
    Heads(Vec<(DocId, Update)>),
    /// All pages of a prefix have been reported. The first had this horizon.
    Listed(String, u64),
    /// Some daemon has found damage in the stored rows of a document.
    Damaged(DocId),
    /// The answer to [`SharedStore::find_damage`].
    ReadBack(Vec<DocId>, Vec<(DocId, VersionVector)>),
    /// A page of a prefix keeps failing, for this reason.
    Unlisted(String, String),
    /// The answer to [`SharedStore::changed_since`].
    Changed(Vec<String>, Page<u64>),
    /// The answer to [`SharedStore::read`].
    Loaded(DocId, Result<Loaded, Failure>),
}

/// The reports for one lane. Posting never waits, so the store and the lanes cannot deadlock.
#[derive(Debug, Default)]
pub struct Mailbox {
    unread: Mutex<Unread>,
    arrived: Notify,
}

#[derive(Debug, Default)]
struct Unread {
    /// Each with the generation that it is about.
    reports: Vec<(u64, Report)>,
    /// The size of the signals among them.
    bytes: usize,
    /// Whether the lane has stopped.
    is_closed: bool,
}

impl Mailbox {
    /// Returns `false` if the lane has stopped.
    pub fn post(&self, generation: u64, report: Report) -> bool {
        let mut unread = self.unread();
        unread.reports.push((generation, report));
        self.arrived.notify_one();
        !unread.is_closed
    }

    /// Posts a signal of this size, unless the lane is far behind.
    pub fn post_signal(&self, generation: u64, signal: Signal, bytes: usize) {
        let mut unread = self.unread();
        if unread.bytes < MAX_UNREAD_BYTES {
            unread.bytes += bytes + size_of::<Report>();
            unread.reports.push((generation, Report::Heard(signal)));
        }
        drop(unread);
        self.arrived.notify_one();
    }

    /// Removes all unread reports, oldest first, each with the generation that it is about.
    pub fn take(&self) -> Vec<(u64, Report)> {
        let mut unread = self.unread();
        unread.bytes = 0;
        std::mem::take(&mut unread.reports)
    }

    /// Records that the lane stops, and returns the reports that it has not taken.
    pub fn close(&self) -> Vec<(u64, Report)> {
        self.unread().is_closed = true;
        self.take()
    }

    /// Waits until there may be something to take.
    pub async fn arrived(&self) {
        self.arrived.notified().await;
    }

    fn unread(&self) -> MutexGuard<'_, Unread> {
        self.unread.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
