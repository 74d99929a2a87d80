//! The embedded store as a [`Storage`].

use std::sync::Arc;

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Interest};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;

use super::Store;
use super::side::SideSnapshot;
use crate::error::PeerError;
use crate::feed::{ChangePage, Cursor, FeedError};
use crate::lease::is_held;
use crate::platform;
use crate::storage::{
    Guard, Pending, Record, Selection, SideRecord, SideScan, SideWrite, Space, Storage, Stored, Swap,
    Violation,
};

impl Storage for Store {
    fn failure(&self) -> Option<String> {
        self.state.health().failure()
    }

    /// The lane has kept the document to itself since the edit, and no other daemon writes here. So only the fence
    /// can have changed, and whoever takes the lease next reads the document after this edit.
    fn append(&self, record: Record, guard: Option<Box<Guard>>) -> BoxFuture<'_, Result<(), Violation>> {
        Box::pin(async move {
            let Guard { fence, swap, .. } = guard.map(|guard| *guard).unwrap_or_default();
            if let Some((name, fence)) = fence {
                let found = self.side_get(Space::Leases, name.as_bytes()).await.ok().flatten();
                if !found.is_some_and(|found| is_held(&found, fence, self.state.uptime().lease_time_ms())) {
                    return Err(Violation::Fenced);
                }
            }
            self.state.side_queue(swap.map(Swap::into_write).as_slice());
            Store::append(self, record).await;
            Ok(())
        })
    }

    fn load<'a>(&'a self, doc: &'a DocId) -> Pending<'a, Option<AnyDoc>> {
        let doc = doc.clone();
        self.offload(move |store| {
            let (found, _) = store.select(&Selection::new(Interest::one(doc.clone()), "", ""), 1)?;
            Ok(if found.is_empty() { None } else { store.load_uncached(&doc)?.map(|loaded| *loaded) })
        })
    }

    fn list(&self, selection: Selection, count: usize) -> Pending<'_, (Vec<Stored>, Option<String>)> {
        self.offload(move |store| store.select(&selection, count))
    }

    fn changes(
        &self,
        cursor: Cursor,
        scope: Interest,
        limit: usize,
    ) -> BoxFuture<'_, Result<ChangePage, FeedError>> {
        self.state.changes(cursor, scope, limit).boxed()
    }

    fn feed_start(&self) -> Cursor {
        self.state.feed().start()
    }

    fn feed_end(&self) -> Cursor {
        self.state.feed().end()
    }

    fn feed_backlog(&self, cursor: &Cursor) -> Result<u64, FeedError> {
        self.state.feed().backlog(cursor)
    }

    fn feed_grown_past(&self, cursor: &Cursor) -> BoxFuture<'static, Result<(), FeedError>> {
        let grown = self.state.feed().grown_past(cursor);
        Box::pin(async move { grown?.await })
    }

    fn side_get<'a>(&'a self, space: Space, key: &'a [u8]) -> Pending<'a, Option<Vec<u8>>> {
        if space == Space::Idempotency {
            return self.state.side_look_up(space, key).boxed();
        }
        let owned = key.to_vec();
        self.state.side_read(space, key, move |records| records.get(&owned)).boxed()
    }

    fn side_scan(&self, scan: SideScan) -> Pending<'_, Vec<SideRecord>> {
        let SideScan { space, prefix, after, limit, with_values } = scan;
        let read = move |records: &SideSnapshot| {
            if with_values {
                return records.scan(after.as_deref(), limit);
            }
            Ok(records.keys(after.as_deref(), limit)?.into_iter().map(|key| (key, Vec::new())).collect())
        };
        Box::pin(async move { self.state.side_read(space, &prefix, read).await })
    }

    fn side_write(&self, writes: Vec<SideWrite>) -> Pending<'_, ()> {
        self.state.side_write(writes).boxed()
    }

    fn side_queue(&self, writes: Vec<SideWrite>) {
        self.state.side_queue(&writes);
    }

    fn side_get_timed<'a>(&'a self, space: Space, key: &'a [u8]) -> Pending<'a, (Option<Vec<u8>>, u64)> {
        Box::pin(async move {
            // A swap can be read before it is durable, but holds this lock until then.
            let _turn = self.state.swap_lock(key).lock().await;
            self.failure().map_or(Ok(()), |reason| Err(PeerError::Store(reason)))?;
            Ok((self.side_get(space, key).await?, self.state.uptime().lease_time_ms()))
        })
    }

    fn side_swap(&self, swap: Swap) -> Pending<'_, bool> {
        let (store, state) = (self.clone(), Arc::clone(&self.state));
        // A task of its own holds the lock until the end, even if the caller gives up.
        let task = platform::runtime::current().spawn(async move {
            let _turn = state.swap_lock(&swap.key).lock().await;
            if store.side_get(swap.space, &swap.key).await? != swap.old {
                return Ok(false);
            }
            // A lease is dated by the uptime, so the next run must continue from this moment.
            let uptime =
                matches!(swap.space, Space::Leases | Space::Roles).then(|| state.uptime().to_write());
            state.side_write(uptime.into_iter().chain([swap.into_write()]).collect()).await.map(|()| true)
        });
        Box::pin(async move { task.await.map_err(|_| PeerError::Stopped)? })
    }
}

impl Store {
    /// Reads from the disk on another thread.
    fn offload<R: Send + 'static>(
        &self,
        read: impl FnOnce(&Store) -> Result<R, super::Error> + Send + 'static,
    ) -> Pending<'static, R> {
        let store = self.clone();
        Box::pin(async move {
            let read = platform::offload(move || read(&store)).await.ok_or(PeerError::Stopped)?;
            read.map_err(|error| PeerError::Store(error.to_string()))
        })
    }
}
