//! The methods of [`Peer`] for side records: durable key-value pairs in its store, which are not sent to linked peers.
//!
//! All reads and writes fail with [`PeerError::NoStore`] on a peer without a store.

use std::sync::Arc;

use super::Peer;
use crate::error::PeerError;
use crate::storage::SideScan;
use crate::store::{SideRecord, SideWrite, Space};
use crate::uptime::Uptime;

impl Peer {
    /// The clock by which side records age.
    pub(crate) fn uptime(&self) -> &Arc<Uptime> {
        &self.0.uptime
    }

    /// Makes all of these writes or none, and returns once they and all earlier ones are durable.
    ///
    /// This fails at once on a full disk. If the disk fills up or the database goes away during the call, it fails
    /// too, but the writes are saved later.
    pub(crate) async fn side_write(&self, writes: Vec<SideWrite>) -> Result<(), PeerError> {
        self.storage()?.side_write(writes).await
    }

    pub(crate) async fn side_get(&self, space: Space, key: &[u8]) -> Result<Option<Vec<u8>>, PeerError> {
        self.storage()?.side_get(space, key).await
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
        let (prefix, after) = (prefix.to_vec(), after.map(<[u8]>::to_vec));
        self.storage()?.side_scan(SideScan { space, prefix, after, limit, with_values: true }).await
    }

    /// The first `limit` keys that start with `prefix`.
    pub(crate) async fn side_keys(
        &self,
        space: Space,
        prefix: &[u8],
        limit: usize,
    ) -> Result<Vec<Vec<u8>>, PeerError> {
        let scan = SideScan { space, prefix: prefix.to_vec(), after: None, limit, with_values: false };
        Ok(self.storage()?.side_scan(scan).await?.into_iter().map(|(key, _)| key).collect())
    }
}
