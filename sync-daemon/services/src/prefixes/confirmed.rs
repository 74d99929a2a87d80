//! Which documents of a deleted prefix have edits that no other daemon has had. Those become dropped copies.
//!
//! The record of a deletion has no room for the versions of its documents, so a daemon has two other sources:
//!
//! - The record has a fingerprint of what the deleter had. If the documents here, up to some moment, have the same one, the
//!   deleter has seen exactly those.
//! - While it is linked, a daemon notes how far in its own change feed the other daemons have confirmed its edits. That does not
//!   count against a deleter that has never synced the prefix, such as a new site that has cleared its test data.
//!
//! Where both fail, as after a restore, the document is kept.

use std::collections::VecDeque;
use std::time::Duration;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::deleted_prefixes::{DeletedPrefixes, Deletion};
use crdt::sync::reconcile::{Item, Total};
use crdt::sync::{DocId, Kind, LinkId};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::neighbours::Neighbour;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::feed::{ChangeQuery, Cursor, FeedError};
use sync_daemon_store::reserved;
use sync_daemon_store::storage::{SideWrite, Space, Stored};
use tokio::time::Instant;

use super::only;
use super::scan::{Scan, item_of};
use crate::changes::Feed;

/// The first byte of the key of a side record, which a prefix follows. Its value is a cursor, up to which the documents with
/// that prefix were confirmed by another daemon, or deleted on purpose by this one.
const CONFIRMED: u8 = b'c';
const DELETED: u8 = b'd';
/// How many ends of the feed are remembered. A daemon that lags by more of them confirms nothing.
const MAX_SAMPLES: usize = 256;
/// A silent link ends within this time, and the edits that it has lost are requested over others.
const LINK_ENDS_WITHIN: Duration = Duration::from_secs(60);
/// The least time between two looks at the links, and what each written record adds to that.
const LOOK_EVERY: Duration = Duration::from_millis(500);
const PAUSE_FOR_RECORD: Duration = Duration::from_millis(50);

fn key(section: u8, prefix: &str) -> Vec<u8> {
    [&[section], prefix.as_bytes()].concat()
}

fn put(section: u8, prefix: &str, cursor: &Cursor) -> SideWrite {
    SideWrite::Put(Space::Prefixes, key(section, prefix), cursor.to_string().into_bytes())
}

/// The end of the change feed; `None` without a store.
pub(super) async fn present_end(documents: &Documents, feed: &Feed) -> Result<Option<Cursor>, PeerError> {
    if documents.store().exists() {
        feed.read_feed_end().await.map(Some).map_err(peer_error)
    } else {
        Ok(None)
    }
}

/// Notes that this daemon deletes what it had under a prefix up to a cursor.
pub(super) async fn record_deletion(
    documents: &Documents,
    prefix: &str,
    end: Option<Cursor>,
) -> Result<(), PeerError> {
    match end {
        Some(end) => documents.store().side_write(vec![put(DELETED, prefix, &end)]).await,
        None => Ok(()),
    }
}

/// Whether this daemon has ever synced any part of a prefix with another one.
pub(super) async fn is_shared(documents: &Documents, prefix: &str) -> Result<bool, PeerError> {
    if documents.store().exists() && !saved_cursors(documents, CONFIRMED, prefix).await?.is_empty() {
        return Ok(true);
    }
    let overlaps = |carried: &str| carried.starts_with(prefix) || prefix.starts_with(carried);
    let links = documents.confirmations().await?;
    Ok(links.values().any(|link| link.carried.outermost().into_iter().any(overlaps)))
}

/// Drops the notes about a prefix whose documents are all removed.
pub(super) async fn forget(documents: &Documents, prefix: &str) -> Result<(), PeerError> {
    let keys = documents.store().side_keys(Space::Prefixes, &key(DELETED, prefix), usize::MAX).await?;
    // The notes about deleted prefixes within this one may still be needed.
    if keys.contains(&key(DELETED, prefix)) {
        documents
            .store()
            .storage()?
            .side_queue(vec![SideWrite::Delete(Space::Prefixes, key(DELETED, prefix))]);
    }
    Ok(())
}

pub(super) fn peer_error(error: FeedError) -> PeerError {
    match error {
        FeedError::Stopped => PeerError::Stopped,
        error => PeerError::Store(error.to_string()),
    }
}

/// Follows how far the linked daemons have confirmed the change feed.
#[derive(Default)]
pub(super) struct Tracker {
    /// Where the feed ended at earlier looks, and when that was first seen.
    samples: VecDeque<(Instant, Cursor)>,
    saved: SortedMap<String, Cursor>,
    /// The links that have confirmed the last sample. While there are no others, an idle daemon does not ask its lanes.
    settled: Vec<LinkId>,
}

impl Tracker {
    /// Saves what has been confirmed since the last call, and returns the time until the next. `table` has the deletions whose
    /// documents are all removed.
    pub(super) async fn look(
        &mut self,
        documents: &Documents,
        table: &DeletedPrefixes,
    ) -> Result<Duration, PeerError> {
        let end = documents.store().storage()?.feed_end();
        if self.samples.back().is_none_or(|(_, last)| *last != end) {
            self.samples.push_back((Instant::now(), end.clone()));
            self.samples.drain(..self.samples.len().saturating_sub(MAX_SAMPLES));
            self.settled.clear();
        }
        let links = documents.lanes().neighbours().all();
        if links.iter().map(Neighbour::link).all(|link| self.settled.contains(&link)) {
            return Ok(LOOK_EVERY);
        }

        let asked_at = Instant::now();
        let confirmations = documents.confirmations().await?;
        // A daemon that has deleted a prefix seems to confirm its documents, although it has dropped them.
        if *documents.prefixes().table() != *table {
            return Ok(LOOK_EVERY);
        }
        // Most links only announce an edit. Until the one that carries it has answered too, no other daemon may have it.
        let slowest = confirmations.values().map(|it| it.lag).max().unwrap_or_default().min(LINK_ENDS_WITHIN);
        let mut confirmed = SortedMap::<String, &Cursor>::new();
        self.settled.clear();
        for (link, confirmation) in &confirmations {
            let is_confirmed = |(at, _): &&(Instant, Cursor)| *at + confirmation.lag.max(slowest) <= asked_at;
            let Some((_, cursor)) = self.samples.iter().rfind(is_confirmed) else { continue };
            if *cursor == end {
                self.settled.push(*link);
            }
            for prefix in reserved::strip(&confirmation.carried).outermost() {
                let best = confirmed.entry(prefix.to_owned()).or_insert(cursor);
                if best.position() < cursor.position() {
                    *best = cursor;
                }
            }
        }

        let mut writes = Vec::new();
        for (prefix, cursor) in confirmed {
            if self.saved.get(&prefix) != Some(cursor) {
                writes.push(put(CONFIRMED, &prefix, cursor));
                self.saved.insert(prefix, cursor.clone());
            }
        }
        let pause = LOOK_EVERY.max(PAUSE_FOR_RECORD * writes.len() as u32);
        // These cause no fsync of their own. If a crash loses them, a later deletion keeps more copies than it has to.
        documents.store().storage()?.side_queue(writes);
        Ok(pause)
    }
}

/// What is known about the dead documents under one prefix.
#[derive(Default)]
pub(super) struct Evidence {
    /// The documents that the deleter has seen as they are here.
    seen: SortedSet<Item>,
    /// Prefixes, each with the documents that have changed since all of it was last confirmed.
    confirmed: Vec<(String, SortedSet<DocId>)>,
}

impl Evidence {
    pub(super) async fn gather(
        documents: &Documents,
        table: &DeletedPrefixes,
        prefix: &str,
        deletion: &Deletion,
    ) -> Result<Self, PeerError> {
        // In a fleet, another member drops its notes once it has removed the documents, so those are read first.
        let mut cursors = saved_cursors(documents, DELETED, prefix).await?;
        if deletion.is_shared() {
            cursors.extend(saved_cursors(documents, CONFIRMED, prefix).await?);
        }
        let mut changes = Vec::new();
        let mut scan = Scan::new(documents, only(prefix));
        while let Some(page) = scan.next_page().await? {
            let dead = page.iter().filter(|it| it.kind != Kind::DELETED && table.is_dead(&it.doc, it.kind));
            changes.extend(dead.map(|stored| (stored.activity.last().at_ms, item_of(stored))));
        }
        let count = changes.len();
        let mut evidence = Evidence { seen: seen_by_deleter(changes, deletion), confirmed: Vec::new() };
        if evidence.seen.len() < count {
            for (scope, cursor) in cursors {
                if let Some(later) = changed_after(documents, cursor, &scope).await? {
                    evidence.confirmed.push((scope, later));
                }
            }
        }
        Ok(evidence)
    }

    /// Whether a document may have edits that neither the deleter nor any other daemon has had.
    pub(super) fn needs_copy(&self, stored: &Stored) -> bool {
        let name = stored.doc.as_str();
        let has_content = stored.kind != Kind::DELETED && !reserved::is_reserved(name);
        let confirms = |(scope, later): &(String, SortedSet<DocId>)| {
            name.starts_with(scope) && !later.contains(&stored.doc)
        };
        has_content && !self.seen.contains(&item_of(stored)) && !self.confirmed.iter().any(confirms)
    }
}

/// The earliest of some changed documents that together have a deleter's fingerprint.
fn seen_by_deleter(mut changes: Vec<(Option<u64>, Item)>, deletion: &Deletion) -> SortedSet<Item> {
    changes.sort_unstable();
    let mut total = Total::default();
    let mut seen = 0;
    for (index, (_, item)) in changes.iter().enumerate() {
        total.add(item);
        if deletion.has_seen(total.fingerprint()) {
            seen = index + 1;
        }
    }
    changes.into_iter().take(seen).map(|(_, item)| item).collect()
}

/// The saved cursors that concern a prefix, each with the part of the prefix that it is about.
async fn saved_cursors(
    documents: &Documents,
    section: u8,
    prefix: &str,
) -> Result<Vec<(String, Cursor)>, PeerError> {
    let mut cursors = Vec::new();
    for (key, value) in documents.store().side_scan(Space::Prefixes, &[section], None, usize::MAX).await? {
        let scope = key.get(1..).and_then(|scope| str::from_utf8(scope).ok());
        let cursor = str::from_utf8(&value).ok().and_then(|text| text.parse().ok());
        match scope.zip(cursor) {
            Some((scope, cursor)) if prefix.starts_with(scope) => cursors.push((prefix.to_owned(), cursor)),
            Some((scope, cursor)) if scope.starts_with(prefix) => cursors.push((scope.to_owned(), cursor)),
            _ => {}
        }
    }
    Ok(cursors)
}

/// The documents with a prefix that have changed after a cursor; `None` if the cursor is from another history.
async fn changed_after(
    documents: &Documents,
    mut cursor: Cursor,
    prefix: &str,
) -> Result<Option<SortedSet<DocId>>, PeerError> {
    let mut changed = SortedSet::new();
    loop {
        let page =
            match documents.store().storage()?.changes(cursor, only(prefix), ChangeQuery::MAX_LIMIT).await {
                Err(FeedError::UnknownCursor) => return Ok(None),
                page => page.map_err(peer_error)?,
            };
        changed.extend(page.changes.into_iter().map(|change| change.doc));
        if !page.more {
            return Ok(Some(changed));
        }
        cursor = page.cursor;
    }
}
