//! The methods of [`Peer`] for side records: durable key-value pairs in its store, which are not replicated.
//!
//! A write can be read as soon as it is queued, just as an edit can. All methods fail with
//! [`PeerError::NoStore`] on a peer without a data directory.

use std::sync::Arc;

use super::Peer;
use crate::error::PeerError;
use crate::store::{SideQueue, SideRecord, SideWrite, Space, StoreState};

impl Peer {
    /// Makes all of these writes or none, and returns once they and all earlier ones are durable.
    ///
    /// This fails at once on a full disk. If the disk fills up during the call, it fails too, but the writes are
    /// saved once there is room.
    pub(crate) async fn side_write(&self, writes: Vec<SideWrite>) -> Result<(), PeerError> {
        self.side_store()?.side_write(writes).await
    }

    /// A handle with which an edit can queue side records ahead of its own delta. If the delta is durable, so are
    /// the records. The reverse does not hold: a crash or a refusal can leave the records without the edit.
    pub(crate) fn side_queue(&self) -> Result<SideQueue, PeerError> {
        Ok(self.side_store()?.side_queue())
    }

    pub(crate) async fn side_get(&self, space: Space, key: &[u8]) -> Result<Option<Vec<u8>>, PeerError> {
        let owned = key.to_vec();
        self.side_store()?.side_read(space, key, move |records| records.get(&owned)).await
    }

    /// The first `limit` records whose keys start with `prefix` and come after `after`, in the order of their keys.
    /// There are fewer only if there are no more.
    pub(crate) async fn side_scan(
        &self,
        space: Space,
        prefix: &[u8],
        after: Option<&[u8]>,
        limit: usize,
    ) -> Result<Vec<SideRecord>, PeerError> {
        let after = after.map(<[u8]>::to_vec);
        self.side_store()?
            .side_read(space, prefix, move |records| records.scan(after.as_deref(), limit))
            .await
    }

    fn side_store(&self) -> Result<&Arc<StoreState>, PeerError> {
        let store = self.store_state().ok_or(PeerError::NoStore)?;
        if self.is_stopped() { Err(PeerError::Stopped) } else { Ok(store) }
    }
}
