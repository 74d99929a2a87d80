//! A fleet's [`Member`] as the [`Storage`] of a peer, and as the [`SharedStore`] of its lanes.

use std::sync::Arc;
use std::time::Duration;

use crdt::Replicated;
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Interest};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryFutureExt};
use tokio::sync::{oneshot, watch};

use super::Member;
use super::bus::Bus;
use super::database::{Built, Rows};
use super::message::Item;
use super::writer::Task;
use crate::error::PeerError;
use crate::feed::{ChangePage, Cursor, FeedError};
use crate::lane::OFFLOAD_BYTES;
use crate::platform;
use crate::storage::shared::{
    BusStatus, Exported, Mailbox, Page, SharedStore, Signal, Subscription, Topic, Update, Want,
};
use crate::storage::{Guard, Pending, SideScan, Storage, Swap, Violation};
use crate::store::{Read, Record, Selection, SideRecord, SideWrite, Space, Stored};

/// How often the lanes look for commits that they have not heard of, while the bus works and while it is down.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const CHECK_INTERVAL_WITHOUT_BUS: Duration = Duration::from_millis(250);
/// How long a caller waits for the commit of side records.
const WRITE_WITHIN: Duration = Duration::from_secs(10);

impl Member {
    fn check_cursor(&self, cursor: &Cursor) -> Result<(), FeedError> {
        (cursor.timeline() == self.parts().database.timeline()).then_some(()).ok_or(FeedError::UnknownCursor)
    }

    fn cursor_at(&self, position: u64) -> Cursor {
        Cursor::at_end(self.parts().database.timeline(), position)
    }
}

/// Builds a document, on another thread unless it is tiny.
async fn build(rows: Rows) -> Option<Built> {
    if rows.bytes() < OFFLOAD_BYTES / 64 {
        rows.build()
    } else {
        platform::offload(move || rows.build()).await?
    }
}

impl Storage for Member {
    fn failure(&self) -> Option<String> {
        None
    }

    fn outage(&self) -> Option<String> {
        self.parts().health.outage()
    }

    fn append(&self, record: Record, guard: Option<Box<Guard>>) -> BoxFuture<'_, Result<(), Violation>> {
        self.queue_delta(record, guard).map(Ok).boxed()
    }

    fn load<'a>(&'a self, doc: &'a DocId) -> Pending<'a, Option<AnyDoc>> {
        Box::pin(async move {
            let Some(rows) = self.parts().database.rows(doc).await? else { return Ok(None) };
            match build(rows).await {
                Some(Built { content, damage: None, .. }) => Ok(Some(content)),
                Some(Built { damage: Some(damage), .. }) => {
                    Err(PeerError::Store(format!("{doc} is damaged: {damage}")))
                }
                None => Err(PeerError::Store(format!("{doc} is of a kind that this daemon cannot read"))),
            }
        })
    }

    fn list(&self, selection: Selection, count: usize) -> Pending<'_, (Vec<Stored>, Option<String>)> {
        Box::pin(async move { Ok(self.parts().database.list(&selection, count).await?) })
    }

    fn changes(
        &self,
        cursor: Cursor,
        scope: Interest,
        limit: usize,
    ) -> BoxFuture<'_, Result<ChangePage, FeedError>> {
        Box::pin(async move {
            self.check_cursor(&cursor)?;
            let page =
                self.parts().database.changes(&cursor, self.parts().feed.position(), scope, limit).await;
            let page = page.map_err(|error| FeedError::Store(PeerError::from(error).to_string()))?;
            let page = page.ok_or(FeedError::UnknownCursor)?;
            // The end of the feed must not lie before a change that this daemon has reported.
            self.parts().feed.advance(page.changes.last().map_or(0, |last| last.cursor.position()));
            Ok(page)
        })
    }

    fn feed_start(&self) -> Cursor {
        self.cursor_at(0)
    }

    fn feed_end(&self) -> Cursor {
        self.cursor_at(self.parts().feed.position())
    }

    fn feed_backlog(&self, cursor: &Cursor) -> Result<u64, FeedError> {
        self.check_cursor(cursor)?;
        Ok(self.parts().feed.position().saturating_sub(cursor.position()))
    }

    fn feed_grown_past(&self, cursor: &Cursor) -> BoxFuture<'static, Result<(), FeedError>> {
        let (checked, grown) = (self.check_cursor(cursor), self.parts().feed.grown_past(cursor.position()));
        Box::pin(async move { checked.and(Ok(grown))?.await })
    }

    fn side_get<'a>(&'a self, space: Space, key: &'a [u8]) -> Pending<'a, Option<Vec<u8>>> {
        self.side_get_timed(space, key).map_ok(|(value, _)| value).boxed()
    }

    fn side_scan(&self, scan: SideScan) -> Pending<'_, Vec<SideRecord>> {
        self.parts().database.records(scan).err_into().boxed()
    }

    fn side_write(&self, writes: Vec<SideWrite>) -> Pending<'_, ()> {
        Box::pin(async move {
            // Retries would pile up in the queue.
            self.outage().map_or(Ok(()), |reason| Err(PeerError::Unavailable(reason)))?;
            let (reply, committed) = oneshot::channel();
            self.queue(Task::Write(writes, Some(reply)))?;
            let late = |_| {
                PeerError::Unavailable(
                    self.outage().unwrap_or_else(|| "it did not commit in time".to_owned()),
                )
            };
            tokio::time::timeout(WRITE_WITHIN, committed).await.map_err(late)?.map_err(|_| PeerError::Stopped)
        })
    }

    fn side_queue(&self, writes: Vec<SideWrite>) {
        if !writes.is_empty() {
            // A stopping daemon saves nothing more.
            let _ = self.queue(Task::Write(writes, None));
        }
    }

    fn side_get_timed<'a>(&'a self, space: Space, key: &'a [u8]) -> Pending<'a, (Option<Vec<u8>>, u64)> {
        self.parts().database.record(space, key).err_into().boxed()
    }

    fn side_swap(&self, swap: Swap) -> Pending<'_, bool> {
        self.parts().database.swap(swap).err_into().boxed()
    }
}

impl SharedStore for Member {
    fn mailbox(&self, lane: usize) -> Arc<Mailbox> {
        Arc::clone(self.parts().relay.mailboxes().of(lane))
    }

    fn subscribe(&self, topic: &Topic) -> (Subscription, BoxFuture<'static, ()>) {
        self.parts().relay.subscribe(topic)
    }

    fn publish(&self, signals: Vec<Signal>) {
        self.parts().relay.publish(&Vec::from_iter(signals.iter().filter_map(Item::of)));
    }

    fn fetch<'a>(&'a self, wants: &'a [Want]) -> Pending<'a, Vec<(DocId, Update)>> {
        self.parts().database.fetch(wants).err_into().boxed()
    }

    fn heads<'a>(&'a self, lane: usize, prefix: &'a str, after: &'a str) -> Pending<'a, Page<Update>> {
        self.parts().database.heads(lane, prefix, after).err_into().boxed()
    }

    fn changed_since<'a>(
        &'a self,
        lane: usize,
        prefixes: &'a [String],
        since: u64,
    ) -> Pending<'a, Page<u64>> {
        self.parts().database.changed_since(lane, prefixes, since).err_into().boxed()
    }

    /// A damaged document is served as far as it can be read, and peers that have the rest send it again.
    fn read<'a>(&'a self, doc: &'a DocId) -> Pending<'a, (Read, u64)> {
        Box::pin(async move {
            let Some(rows) = self.parts().database.rows(doc).await? else { return Ok((None, 0)) };
            let (seq, stored) = (rows.head().0, rows.head().1.clone());
            let Some(Built { content, weight, damage }) = build(rows).await else { return Ok((None, seq)) };
            if let Some(damage) = damage {
                tracing::error!(%doc, damage, "a document in the database is damaged; peers that have its edits send them again");
                // A member that has lost its own events must not use their numbers again.
                let is_of_member = |replica| platform::store_of(replica) == self.store_id();
                if stored.since(content.version()).any(|span| is_of_member(span.replica)) {
                    return Ok((None, seq));
                }
            }
            Ok((Some((Box::new(content), weight)), seq))
        })
    }

    fn export<'a>(&'a self, after: &'a str) -> Pending<'a, Vec<Exported>> {
        Box::pin(async move {
            let page = self.parts().database.rows_after(after).await?;
            let exported = platform::offload(move || page.into_iter().map(Rows::export).collect()).await;
            exported.ok_or_else(|| PeerError::Store("reading a document has panicked".to_owned()))
        })
    }

    fn estimate_documents(&self) -> Pending<'_, u64> {
        self.parts().database.estimate_documents().err_into().boxed()
    }

    fn side_remove_unchanged(&self, space: Space, records: Vec<SideRecord>) -> Pending<'_, ()> {
        self.parts().database.remove_unchanged(space, records).err_into().boxed()
    }

    fn check_interval(&self) -> Duration {
        let is_down = self.parts().relay.bus().is_some_and(|bus| bus.outage().is_some());
        if is_down { CHECK_INTERVAL_WITHOUT_BUS } else { CHECK_INTERVAL }
    }

    fn bus_status(&self) -> Option<BusStatus> {
        self.parts().relay.bus().map(Bus::status)
    }

    fn standby(&self) -> watch::Receiver<bool> {
        self.parts()
            .leadership
            .as_ref()
            .map_or_else(|| watch::channel(false).1, |leadership| leadership.standby())
    }

    fn confirm_role(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if let Some(leadership) = &self.parts().leadership {
                leadership.confirm().await;
            }
        })
    }

    fn has_dropped_edits(&self) -> bool {
        self.parts().has_dropped_edits.load(std::sync::atomic::Ordering::Relaxed)
    }

    fn begin_closing(&self) {
        self.mark_closing();
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        self.leave().boxed()
    }
}
