//! [`Bookmark`]: how far a background task has read the change feed. It is kept in the store.

use serde::{Deserialize, Serialize};
use sync_daemon_engine::store_handle::StoreHandle;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::feed::{ChangePage, ChangeQuery, Cursor, FeedError};
use sync_daemon_store::storage::{SideWrite, Space};

use super::VersionError;
use crate::changes::Feed;

/// The default is the beginning of the feed. Starting there again is always safe, because the tasks skip work
/// that has been done.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Bookmark {
    pub(crate) cursor: Option<Cursor>,
    /// When the task began its last complete pass, in milliseconds since 1970.
    pub(crate) passed_ms: u64,
}

impl Bookmark {
    pub(crate) async fn load(store: &StoreHandle, key: &str) -> Bookmark {
        let stored = store.side_get(Space::Cursors, key.as_bytes()).await.ok().flatten();
        stored.and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default()
    }

    pub(crate) async fn save(&self, store: &StoreHandle, key: &str) -> Result<(), VersionError> {
        let json = serde_json::to_vec(self).unwrap_or_default();
        Ok(store.side_write(vec![SideWrite::Put(Space::Cursors, key.into(), json)]).await?)
    }
}

/// The changes after a cursor. If the store no longer knows the cursor, they start at the beginning.
pub(crate) async fn changes_after(
    feed: &Feed,
    cursor: Option<&Cursor>,
    prefix: &str,
    limit: usize,
) -> Result<ChangePage, VersionError> {
    let mut query = ChangeQuery::starting_with(prefix);
    query.cursor = cursor.cloned();
    query.limit = limit;
    match feed.changes(&query).await {
        Err(FeedError::UnknownCursor) => {
            query.cursor = None;
            feed.changes(&query).await
        }
        page => page,
    }
    .map_err(feed_error)
}

pub(super) fn feed_error(error: FeedError) -> VersionError {
    match error {
        FeedError::Stopped => PeerError::Stopped.into(),
        error => VersionError::Unreadable(error.to_string()),
    }
}
