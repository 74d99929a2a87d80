//! [`Tail`]: the end of the change feed, whose records are durable in the log but not yet in the tables.

use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;

use crdt::VersionVector;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Kind};

use super::timelines::Timelines;
use super::{Entry, rows};
use crate::embedded::RESET;
use crate::feed::{Activity, Cursor, FeedError};
use crate::storage::Record;

/// The entries of the documents in both halves of the log.
#[derive(Debug, Default)]
pub(super) struct Tail {
    timelines: Timelines,
    /// By the number of their latest change.
    entries: SortedMap<u64, Arc<Recent>>,
    /// The keys of `entries`.
    latest: SortedMap<DocId, u64>,
    /// The number up to which entries are only in the tables.
    checkpointed: u64,
    /// The number of the last durable change.
    end: u64,
}

/// An entry in the tail.
#[derive(Clone, Debug)]
pub(super) struct Recent {
    pub(super) entry: Entry,
    /// Whether `entry` includes what the tables have of the document. The writer never reads the tables, so the
    /// first reader looks that up for all.
    pub(super) is_complete: bool,
    /// Whether the document was quarantined, so that its earlier content no longer counts.
    is_reset: bool,
}

impl Recent {
    fn new(record: &Record, number: u64) -> Self {
        let (doc, version) = (record.doc.clone(), VersionVector::new());
        let activity = Activity::default();
        let entry = Entry { doc, kind: record.kind, version, created: number, latest: number, activity };
        Recent { entry, is_complete: false, is_reset: false }
    }

    /// Applies a record by the same rules as a checkpoint.
    fn add(&mut self, record: &Record, number: u64) {
        if record.is_forgetting() {
            *self = Recent { is_complete: true, is_reset: true, ..Recent::new(record, number) };
            return;
        }
        let entry = &mut self.entry;
        entry.latest = number;
        if entry.kind == Kind::DELETED && record.kind != Kind::DELETED {
            return; // a deletion is final
        }
        // Later tombstones only add events to the version.
        if entry.kind != Kind::DELETED || entry.created == number {
            entry.activity.add(number, record.stamp.as_deref());
        }
        if entry.kind == RESET {
            entry.created = number;
        }
        if std::mem::replace(&mut entry.kind, record.kind) != record.kind {
            entry.version = VersionVector::new();
        }
        if record.kind == RESET {
            self.is_reset = true;
            return;
        }
        for span in &record.delta.spans {
            entry.version.advance(span.replica, span.to);
        }
    }

    /// Adds the document's entry in the tables, which is older.
    pub(super) fn completed(&self, stored: Option<Entry>) -> Self {
        let mut entry = self.entry.clone();
        if let Some(Entry { kind, activity, .. }) = &stored {
            entry.activity = rows::continued(*kind, activity.clone(), &entry.activity);
        }
        match stored {
            Some(stored) if stored.kind == Kind::DELETED && entry.kind != Kind::DELETED => {
                entry = Entry { latest: entry.latest, ..stored };
            }
            Some(stored) if !self.is_reset => {
                entry.created = stored.created;
                if stored.kind == entry.kind {
                    entry.version.merge(&stored.version);
                }
            }
            _ => {}
        }
        Recent { entry, is_complete: true, ..*self }
    }
}

impl Tail {
    /// The empty tail of a feed whose tables end with this number.
    pub(super) fn new(timelines: Timelines, end: u64) -> Self {
        Tail { timelines, checkpointed: end, end, ..Tail::default() }
    }

    /// Gives a record the next number, and moves its document's entry there.
    pub(super) fn push(&mut self, record: &Record) {
        self.end += 1;
        let earlier = self.latest.insert(record.doc.clone(), self.end);
        let earlier = earlier.and_then(|number| self.entries.remove(&number));
        let mut recent = earlier.unwrap_or_else(|| Arc::new(Recent::new(record, self.end)));
        Arc::make_mut(&mut recent).add(record, self.end);
        self.entries.insert(self.end, recent);
    }

    /// Removes the entries up to this number.
    pub(super) fn trim(&mut self, number: u64) {
        self.checkpointed = number;
        self.entries = self.entries.split_off(&(number + 1));
        self.latest.retain(|_, latest| *latest > number);
    }

    /// Keeps a [completed](Recent::completed) entry, unless its document has changed again.
    pub(super) fn keep(&mut self, recent: &Arc<Recent>) {
        if let Some(kept) = self.entries.get_mut(&recent.entry.latest) {
            *kept = Arc::clone(recent);
        }
    }

    /// The entries after a number; `None` if some of them are only in the tables.
    pub(super) fn after(&self, number: u64) -> Option<impl Iterator<Item = &Arc<Recent>>> {
        let entries = self.entries.range((Excluded(number), Unbounded));
        (self.checkpointed <= number).then(|| entries.map(|(_, recent)| recent))
    }

    pub(super) fn get(&self, doc: &DocId) -> Option<&Arc<Recent>> {
        self.entries.get(self.latest.get(doc)?)
    }

    /// Whether a document has a change after this number.
    pub(super) fn has_later(&self, doc: &DocId, number: u64) -> bool {
        self.latest.get(doc).is_some_and(|latest| *latest > number)
    }

    pub(super) fn start(&self) -> Cursor {
        Cursor::at_end(self.timelines.of(0), 0)
    }

    pub(super) fn end(&self) -> Cursor {
        Cursor::at_end(self.timelines.of(self.end), self.end)
    }

    /// Returns an error unless a cursor is from this store's history.
    pub(super) fn check(&self, cursor: &Cursor) -> Result<(), FeedError> {
        let is_known =
            cursor.horizon() <= self.end && self.timelines.of(cursor.horizon()) == cursor.timeline();
        if is_known { Ok(()) } else { Err(FeedError::UnknownCursor) }
    }
}
