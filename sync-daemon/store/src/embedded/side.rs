//! The side records of the embedded store.
//!
//! A batch of writes is one record in the write-ahead log, so it is atomic and shares the fsync of a group commit.
//! From the moment it is queued until its checkpoint, readers find it in the [`Overlay`]; afterwards it is in the
//! [`rows`] of the database.

mod batch;
mod lookups;
mod overlay;
pub(super) mod rows;

use std::sync::Arc;

use tokio::sync::oneshot;

use super::tables::shared::{Reading, SharedDatabase};
use super::{Error, StoreState, Task, reading};
use crate::error::PeerError;
use crate::storage::{SideRecord, SideWrite, Space};
pub(super) use batch::to_record;
pub(super) use lookups::Lookups;
use overlay::Newer;
pub(super) use overlay::Overlay;

/// The most bytes of keys and values in one batch. The log stores a record's length in 32 bits.
const MAX_BATCH_BYTES: usize = 1 << 30;

impl StoreState {
    /// Queues a small batch. It can be read at once, and is saved by the next commit, ahead of every delta that the
    /// store gets later. It causes no commit itself.
    pub(super) fn side_queue(&self, writes: &[SideWrite]) {
        if !writes.is_empty() && !self.health().is_broken() {
            self.side().push(to_record(writes));
        }
    }

    /// Saves a batch, and returns when it and all earlier ones are durable.
    pub(crate) async fn side_write(&self, writes: Vec<SideWrite>) -> Result<(), PeerError> {
        if writes.iter().map(batch::size).sum::<usize>() > MAX_BATCH_BYTES {
            return Err(PeerError::Store("it cannot save more than 1 GiB at once".to_owned()));
        }
        self.health().check().map_err(failure)?;
        let tasks = self.tasks().ok_or(PeerError::Stopped)?;
        // Nothing is queued until there is room for the task, so a caller that gives up leaves no batch waiting.
        let room = tasks.reserve_owned().await.map_err(|_| PeerError::Stopped)?;
        if !writes.is_empty() {
            self.side().push(to_record(&writes));
        }
        drop(writes);
        let (reply, saved) = oneshot::channel();
        room.send(Task::Flush(reply));
        let reason = || self.health().failure().unwrap_or_else(|| "the disk was full".to_owned());
        saved.await.map_err(|_| PeerError::Store(reason()))
    }

    /// Runs `read` on a blocking thread, with the records of a space whose keys start with `prefix`.
    pub(crate) async fn side_read<R: Send + 'static>(
        self: &Arc<Self>,
        space: Space,
        prefix: &[u8],
        read: impl FnOnce(&SideSnapshot) -> Result<R, Error> + Send + 'static,
    ) -> Result<R, PeerError> {
        let (state, prefix) = (Arc::clone(self), space.key(prefix));
        let read = move |db: &SharedDatabase| read(&SideSnapshot::take(db, &state, prefix)?);
        let access = self.access().await.ok_or(PeerError::Stopped)?;
        access.run(read).await.ok_or(PeerError::Stopped)?.map_err(failure)
    }
}

fn failure(error: Error) -> PeerError {
    PeerError::Store(error.to_string())
}

/// The side records with a common prefix, at one moment. Its methods read from the disk, so they must not run in a
/// lane. The database cannot reuse freed pages while a snapshot exists.
pub(crate) struct SideSnapshot {
    /// Begins with the number of the space.
    prefix: Vec<u8>,
    tx: Reading,
    newer: Newer,
}

impl SideSnapshot {
    pub(super) fn take(db: &SharedDatabase, state: &StoreState, prefix: Vec<u8>) -> Result<Self, Error> {
        let (newer, tx) = state.side().snapshot(&prefix, || reading(|| db.begin_read()));
        Ok(SideSnapshot { prefix, tx: tx?, newer })
    }

    /// The value of a key, which must start with the snapshot's prefix.
    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let key = self.stored_key(key);
        match self.newer.get(&key) {
            Some(value) => Ok(value.as_ref().map(|value| value.to_vec())),
            None => reading(|| rows::get(&self.tx, &key)).map_err(damaged),
        }
    }

    /// The first `limit` keys after `after`, in order. There are fewer only if there are no more.
    pub(crate) fn keys(&self, after: Option<&[u8]>, limit: usize) -> Result<Vec<Vec<u8>>, Error> {
        // The first key after another one is that key with a zero byte added.
        let next = after.map(|after| [self.stored_key(after), vec![0]].concat());
        let from = next.unwrap_or_default().max(self.prefix.clone());
        let is_current = |key: &[u8]| !self.newer.contains_key(key);
        let stored = reading(|| rows::keys(&self.tx, &from, &self.prefix, &is_current, limit));
        let mut keys = stored.map_err(damaged)?;
        let newer = self.newer.range(from..).filter(|(_, value)| value.is_some());
        keys.extend(newer.take(limit).map(|(key, _)| key.clone()));
        keys.sort_unstable();
        Ok(keys.into_iter().take(limit).map(|mut key| key.split_off(1)).collect())
    }

    /// Like [`keys`](Self::keys), with their values.
    pub(crate) fn scan(&self, after: Option<&[u8]>, limit: usize) -> Result<Vec<SideRecord>, Error> {
        let with_value = |key: Vec<u8>| self.get(&key).map(|value| (key, value.unwrap_or_default()));
        self.keys(after, limit)?.into_iter().map(with_value).collect()
    }

    fn stored_key(&self, key: &[u8]) -> Vec<u8> {
        self.prefix.iter().take(1).chain(key).copied().collect()
    }
}

fn damaged(error: Error) -> Error {
    use super::files::{REBUILD, TABLES};
    format!("{TABLES} is damaged ({error}); create the file {REBUILD} beside it and restart").into()
}
