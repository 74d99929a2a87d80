//! [`Reader`]: one client's position in the feed. It queues nothing: each page is read when the client is ready.

use std::time::Duration;

use crdt::sync::Interest;
use sync_daemon_engine::access::Granted;
use sync_daemon_services::changes::Feed;
use sync_daemon_store::feed::{ChangePage, ChangeQuery, FeedError};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::api::Request;

/// How often a waiting reader checks that its token is still valid.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Reader {
    feed: Feed,
    draining: watch::Receiver<bool>,
    granted: Granted,
    listable: Interest,
    /// The query for the next page.
    query: ChangeQuery,
}

/// Why a reader cannot continue.
#[derive(Debug, thiserror::Error)]
pub(super) enum Stop {
    #[error("the access token has expired or was revoked")]
    Expired,
    #[error("the daemon is stopping")]
    Stopping,
    #[error(transparent)]
    Feed(FeedError),
}

impl From<FeedError> for Stop {
    fn from(error: FeedError) -> Self {
        if error == FeedError::Stopped { Stop::Stopping } else { Stop::Feed(error) }
    }
}

impl Reader {
    pub(super) fn new(request: Request, query: ChangeQuery) -> Self {
        let granted = request.granted().cloned().unwrap_or_default();
        let listable = granted.listable();
        let draining = request.api().draining();
        Reader { feed: request.services().feed.clone(), draining, granted, listable, query }
    }

    /// Reads the next page, which may be empty.
    pub(super) async fn read(&mut self) -> Result<ChangePage, Stop> {
        let page = self.feed.changes_within(&self.listable, &self.query).await?;
        // This comes after the read, so that nothing written after the token's end gets out.
        if self.granted.has_expired() {
            return Err(Stop::Expired);
        }
        self.query.cursor = Some(page.cursor.clone());
        Ok(page)
    }

    /// Waits for a page with changes. At the deadline, returns the last empty page if the cursor has moved.
    pub(super) async fn next(&mut self, deadline: Instant) -> Result<Option<ChangePage>, Stop> {
        let mut last = None;
        while Instant::now() < deadline {
            if self.has_grown(deadline.min(Instant::now() + CHECK_INTERVAL)).await?
                && !last.insert(self.read().await?).changes.is_empty()
            {
                break;
            }
        }
        Ok(last)
    }

    /// Waits until the feed has grown past the cursor, but not beyond the deadline.
    async fn has_grown(&mut self, deadline: Instant) -> Result<bool, Stop> {
        if self.granted.has_expired() {
            return Err(Stop::Expired);
        }
        let Some(cursor) = &self.query.cursor else { return Ok(true) };
        let grown = self.feed.wait_for_changes(cursor);
        tokio::select! {
            biased;
            _ = self.draining.wait_for(|is_draining| *is_draining) => Err(Stop::Stopping),
            grown = grown => Ok(grown.map(|()| true)?),
            () = tokio::time::sleep_until(deadline) => Ok(false),
        }
    }
}
