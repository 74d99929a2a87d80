//! The store's part of the [change feed](crate::feed).
//!
//! The records that change a document are numbered in the order of the log, and each document has one entry in
//! the feed, under the number of its latest record. The numbers are not written into the log: the writer and the
//! checkpointer count the same records, and so does the replay after a crash.
//!
//! A reader gets the entries that have been checkpointed from the [`rows`] of the database, and the later ones
//! from the [`Tail`] in memory, which gets a record only once it is durable.

pub(super) mod read;
pub(super) mod rows;
mod tail;
pub(super) mod timelines;

use std::sync::{Mutex, MutexGuard};

use crdt::VersionVector;
use crdt::sync::{DocId, Kind};
use redb::{Database, ReadableDatabase};
use tokio::sync::watch;

use super::Error;
use super::state::lock;
use crate::feed::{Activity, Cursor, FeedError};
use crate::storage::Record;
use tail::Tail;
use timelines::Timelines;

/// A document's entry in the feed.
#[derive(Clone, Debug)]
struct Entry {
    doc: DocId,
    kind: Kind,
    /// Empty if the document is in quarantine.
    version: VersionVector,
    /// The numbers of the document's first and latest change.
    created: u64,
    latest: u64,
    activity: Activity,
}

/// What the feed keeps in memory.
#[derive(Debug, Default)]
pub(crate) struct Feed {
    tail: Mutex<Tail>,
    /// The number of the last durable change; `None` unless the store is open.
    grown: watch::Sender<Option<u64>>,
}

impl Feed {
    /// Continues the feed of a database into which the whole log has been moved.
    pub(super) fn open(&self, db: &Database) -> Result<(), Error> {
        let tx = db.begin_read()?;
        let end = rows::end(&tx)?;
        *self.tail() = Tail::new(Timelines::read(&tx)?, end);
        self.grown.send_replace(Some(end));
        Ok(())
    }

    /// Ends all waiting.
    pub(super) fn close(&self) {
        self.grown.send_replace(None);
    }

    /// Adds [changes](Record::is_change) that have become durable, in the order of the log, and wakes the readers.
    pub(super) fn publish(&self, changes: &[Record]) {
        if changes.is_empty() {
            return;
        }
        let mut tail = self.tail();
        changes.iter().for_each(|record| tail.push(record));
        let end = tail.end();
        drop(tail);
        tracing::trace!(target: "sync_daemon::feed", %end, "the feed has grown");
        self.grown.send_replace(Some(end.position()));
    }

    /// Forgets the changes up to this number, once a checkpoint has committed them to the tables.
    pub(super) fn mark_checkpointed(&self, number: u64) {
        self.tail().trim(number);
    }

    /// What has happened to a document since the last checkpoint.
    pub(super) fn recent_activity(&self, doc: &DocId) -> Option<Activity> {
        self.tail().get(doc).map(|recent| recent.entry.activity.clone())
    }

    pub(crate) fn start(&self) -> Cursor {
        self.tail().start()
    }

    pub(crate) fn end(&self) -> Cursor {
        self.tail().end()
    }

    /// How many changes have been numbered after a cursor.
    pub(crate) fn backlog(&self, cursor: &Cursor) -> Result<u64, FeedError> {
        let tail = self.tail();
        tail.check(cursor)?;
        Ok(tail.end().position() - cursor.position())
    }

    /// A future that is ready once there is a change after a cursor.
    pub(crate) fn grown_past(
        &self,
        cursor: &Cursor,
    ) -> Result<impl Future<Output = Result<(), FeedError>> + Send + use<>, FeedError> {
        self.tail().check(cursor)?;
        let (mut grown, position) = (self.grown.subscribe(), cursor.position());
        Ok(async move {
            let end = grown.wait_for(|end| end.is_none_or(|end| end > position)).await;
            if end.is_ok_and(|end| end.is_some()) { Ok(()) } else { Err(FeedError::Stopped) }
        })
    }

    fn tail(&self) -> MutexGuard<'_, Tail> {
        lock(&self.tail)
    }
}
