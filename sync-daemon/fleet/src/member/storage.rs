//! A fleet's [`Member`] as the [`Storage`] of a peer, and as the [`SharedStore`] of its lanes.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Interest};
use crdt::{Replicated, VersionVector};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, TryFutureExt};
use sync_daemon_engine::lane::OFFLOAD_BYTES;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::feed::{ChangePage, Cursor, FeedError};
use sync_daemon_store::platform;
use sync_daemon_store::storage::shared::{
    BusStatus, Exported, Loaded, Mailbox, Page, Predecessor, SharedStore, Signal, Subscription, Topic,
    Update, Want,
};
use sync_daemon_store::storage::{
    Guard, Pending, Record, Selection, SideRecord, SideScan, SideWrite, Space, Storage, Stored, Swap,
    Violation,
};
use tokio::sync::{oneshot, watch};

use super::Member;
use super::writer::{self, Task};
use crate::bus::Bus;
use crate::database::{Built, Rows};
use crate::message::Item;

/// How often the lanes look for commits that they have not heard of, while the bus works and while it is down.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const CHECK_INTERVAL_WITHOUT_BUS: Duration = Duration::from_millis(250);
/// How long a caller waits for the commit of side records.
const WRITE_WITHIN: Duration = Duration::from_secs(10);

impl Member {
    /// Builds a document, on another thread unless it is tiny, and asks for a compaction if it lacks blocks.
    async fn build(&self, rows: Rows, lacks_blocks: bool) -> Option<Built> {
        let doc = rows.doc().clone();
        let built = if rows.bytes() < OFFLOAD_BYTES / 64 {
            rows.build()?
        } else {
            platform::offload(move || rows.build()).await??
        };
        if lacks_blocks
            && built.damage.is_none()
            && built.content.as_doc().is_some_and(crdt::Doc::gains_from_compact)
        {
            self.parts().compactor.add_without_blocks(doc);
        }
        Some(built)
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
        self.append_after(record, guard, Predecessor::new(self.generation(), 0)).map(Ok).boxed()
    }

    fn load<'a>(&'a self, doc: &'a DocId) -> Pending<'a, Option<AnyDoc>> {
        Box::pin(async move {
            let Some((rows, lacks_blocks)) = self.parts().database.rows_to_load(doc).await? else {
                return Ok(None);
            };
            let gap = rows.gap();
            let built = self.build(rows, lacks_blocks).await;
            if gap.is_some() || built.as_ref().is_some_and(|built| built.damage.is_some()) {
                self.parts().database.findings().add(doc);
            }
            match built {
                Some(Built { content, damage: None, .. })
                    if gap.is_some() && content.version().is_empty() =>
                {
                    Err(PeerError::Store(format!("{doc} is damaged: {}", gap.unwrap_or_default())))
                }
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
            let (database, feed) = (&self.parts().database, &self.parts().feed);
            loop {
                let epoch = database.epoch();
                match database.changes(&epoch, &cursor, feed.position(&epoch), scope.clone(), limit).await {
                    Ok(Some(page)) => {
                        // The end of the feed must not lie before a change that this daemon has reported.
                        feed.advance(&epoch, page.changes.last().map_or(0, |last| last.cursor.position()));
                        return Ok(page);
                    }
                    Ok(None) => return Err(FeedError::UnknownCursor),
                    Err(_) if self.generation() != epoch.generation() => {}
                    Err(error) => return Err(FeedError::Store(PeerError::from(error).to_string())),
                }
            }
        })
    }

    fn feed_start(&self) -> Cursor {
        self.parts().database.epoch().cursor_at(0)
    }

    fn feed_end(&self) -> Cursor {
        let epoch = self.parts().database.epoch();
        epoch.cursor_at(self.parts().feed.position(&epoch))
    }

    fn feed_backlog(&self, cursor: &Cursor) -> Result<u64, FeedError> {
        let epoch = self.parts().database.epoch();
        let backlog = self.parts().feed.position(&epoch).saturating_sub(cursor.position());
        epoch.continues(cursor).then_some(backlog).ok_or(FeedError::UnknownCursor)
    }

    fn feed_grown_past(&self, cursor: &Cursor) -> BoxFuture<'static, Result<(), FeedError>> {
        let epoch = self.parts().database.epoch();
        if !epoch.continues(cursor) {
            return Box::pin(async { Err(FeedError::UnknownCursor) });
        }
        self.parts().feed.grown_past(&epoch, cursor)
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

    fn generation(&self) -> u64 {
        self.parts().database.epoch().generation()
    }

    fn append_after(
        &self,
        record: Record,
        guard: Option<Box<Guard>>,
        after: Predecessor,
    ) -> BoxFuture<'_, ()> {
        self.queue_delta(record, guard, after).boxed()
    }

    fn rescue<'a>(&'a self, generation: u64, records: &'a [Record]) -> Pending<'a, ()> {
        // With a bus, nothing keeps the queue from committing them.
        let records = if self.parts().leadership.is_some() { records } else { &[] };
        writer::commit_lost(self.parts(), generation, records).err_into().boxed()
    }

    fn report_lost_commit(&self, generation: u64) -> Pending<'_, ()> {
        Box::pin(async move {
            let epoch = self.parts().database.epoch();
            if epoch.generation() == generation {
                self.parts().database.rejoin(&epoch, true).await?;
            }
            Ok(())
        })
    }

    fn reconnect_clients(&self) {
        self.reconnect().send_replace(());
    }

    fn reconnections(&self) -> watch::Receiver<()> {
        self.reconnect().subscribe()
    }

    fn set_read_failure(&self, doc: &DocId, reason: Option<String>) {
        match reason {
            Some(reason) => self.read_failures().insert(doc.clone(), reason),
            None => self.read_failures().remove(doc),
        };
    }

    fn read_failure(&self, doc: &DocId) -> Option<String> {
        self.read_failures().get(doc).cloned()
    }

    fn subscribe(&self, topic: &Topic) -> (Subscription, BoxFuture<'static, ()>) {
        self.parts().relay.subscribe(topic)
    }

    fn publish(&self, signals: Vec<Signal>) {
        let items = Vec::from_iter(signals.iter().filter_map(Item::of));
        self.parts().relay.publish(&self.parts().database.epoch(), &items);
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
    fn read<'a>(&'a self, doc: &'a DocId) -> Pending<'a, Loaded> {
        Box::pin(async move {
            let Some((rows, lacks_blocks)) = self.parts().database.rows_to_load(doc).await? else {
                return Ok(Loaded::default());
            };
            let (seq, stored, gap) = (rows.head().0, rows.head().1.clone(), rows.gap());
            let (read, damage) = match self.build(rows, lacks_blocks).await {
                Some(Built { content, weight, damage }) => {
                    let lacks = stored.since(content.version()).map(|span| span.to - span.after).sum::<u64>();
                    let damage =
                        damage.map(|damage| format!("{damage}, so {lacks} of its events cannot be read"));
                    (Some((Box::new(content), weight)), damage)
                }
                None => (None, Some("this daemon cannot read a document of its kind".to_owned())),
            };
            let damage = [gap, damage].into_iter().flatten().reduce(|gap, damage| format!("{gap}; {damage}"));
            if let Some(damage) = &damage {
                self.parts().database.findings().add(doc);
                tracing::error!(%doc, damage, "a document in the database is damaged; peers that have its edits send them again");
            }
            Ok(Loaded { read, seq, damage })
        })
    }

    fn find_damage<'a>(&'a self, docs: &'a [DocId]) -> Pending<'a, Vec<(DocId, VersionVector)>> {
        Box::pin(async move {
            let all = self.parts().database.rows_of(docs).await?;
            let damaged =
                platform::offload(move || all.iter().filter_map(Rows::readable_part).collect()).await;
            Ok(damaged.unwrap_or_default())
        })
    }

    fn export<'a>(&'a self, after: &'a str) -> Pending<'a, Vec<Exported>> {
        Box::pin(async move {
            let page = self.parts().database.rows_after(after).await?;
            let exported = platform::offload(move || page.into_iter().map(Rows::export).collect()).await;
            let exported: Vec<Exported> =
                exported.ok_or_else(|| PeerError::Store("reading a document has panicked".to_owned()))?;
            for damaged in exported.iter().filter(|it| it.damage.is_some()) {
                self.parts().database.findings().add(&damaged.doc);
            }
            Ok(exported)
        })
    }

    fn estimate_documents(&self) -> Pending<'_, u64> {
        self.parts().database.estimate_documents().err_into().boxed()
    }

    fn remove<'a>(&'a self, docs: &'a [Stored]) -> Pending<'a, ()> {
        self.parts().database.remove(docs).err_into().boxed()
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
        self.parts().has_dropped_edits.load(Ordering::Relaxed)
    }

    fn mark_dropped_edits(&self) {
        self.parts().has_dropped_edits.store(true, Ordering::Relaxed);
    }

    fn begin_closing(&self) {
        self.mark_closing();
    }

    fn close(&self) -> BoxFuture<'_, ()> {
        self.leave().boxed()
    }
}
