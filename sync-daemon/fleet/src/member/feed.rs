//! [`FeedEnd`]: polls the end of the change feed, which also shows whether the database answers.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use sync_daemon_store::feed::{Cursor, FeedError};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, timeout};

use super::Parts;
use crate::database::Epoch;
use crate::health::Check;

/// The pause between polls while readers wait and documents change, while readers wait, and otherwise.
const BUSY_PAUSE: Duration = Duration::from_millis(50);
const QUIET_PAUSE: Duration = Duration::from_millis(200);
const IDLE_PAUSE: Duration = Duration::from_millis(500);
/// How long the feed counts as busy after a change.
const BUSY_FOR: Duration = Duration::from_secs(5);
/// A database that takes longer to answer counts as unavailable.
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(super) struct FeedEnd {
    /// The latest generation of epochs, and the highest position seen in it; `None` once the store is closed.
    position: watch::Sender<Option<(u64, u64)>>,
    /// Ends an idle pause when the first reader starts to wait.
    wanted: Notify,
}

impl FeedEnd {
    pub(super) fn new(epoch: &Epoch) -> Self {
        let position = watch::Sender::new(Some((epoch.generation(), epoch.first_end())));
        FeedEnd { position, wanted: Notify::new() }
    }

    pub(super) fn position(&self, epoch: &Epoch) -> u64 {
        let end = self.position.borrow().filter(|(generation, _)| *generation == epoch.generation());
        end.map_or(epoch.first_end(), |(_, position)| position)
    }

    /// Records that the feed has reached a position. Returns whether that is news.
    pub(super) fn advance(&self, epoch: &Epoch, position: u64) -> bool {
        let reached = (epoch.generation(), position.max(epoch.first_end()));
        self.position.send_if_modified(|end| {
            end.as_mut().is_some_and(|end| std::mem::replace(end, reached.max(*end)) < reached)
        })
    }

    /// The reader of an earlier epoch does not wait, because its next read tells it whether its cursor still holds.
    pub(super) fn grown_past(
        &self,
        epoch: &Epoch,
        cursor: &Cursor,
    ) -> BoxFuture<'static, Result<(), FeedError>> {
        let passed = if epoch.has_made(cursor) { (epoch.generation(), cursor.position()) } else { (0, 0) };
        let mut end = self.position.subscribe();
        self.wanted.notify_one();
        Box::pin(async move {
            let end = end.wait_for(|end| end.is_none_or(|end| end > passed)).await;
            if end.is_ok_and(|end| end.is_some()) { Ok(()) } else { Err(FeedError::Stopped) }
        })
    }

    pub(super) fn close(&self) {
        self.position.send_replace(None);
    }
}

pub(super) async fn poll(parts: Arc<Parts>) {
    let (feed, mut grown_at) = (&parts.feed, Instant::now());
    loop {
        let mut query = std::pin::pin!(parts.database.feed_end());
        let end = match timeout(ANSWER_WITHIN, &mut query).await {
            Ok(end) => end,
            Err(_) => {
                parts.health.fail(Check::Queries, format!("no answer within {} s", ANSWER_WITHIN.as_secs()));
                query.await
            }
        };
        match end {
            Ok((epoch, end)) => {
                if feed.advance(&epoch, end) {
                    grown_at = Instant::now();
                }
                if parts.health.pass(Check::Queries) {
                    parts.relay.mailboxes().report_reconnection();
                }
            }
            Err(error) => parts.health.fail(Check::Queries, error.to_string()),
        }
        tokio::time::sleep(if grown_at.elapsed() < BUSY_FOR { BUSY_PAUSE } else { QUIET_PAUSE }).await;
        if feed.position.receiver_count() == 0 {
            let _ = timeout(IDLE_PAUSE, feed.wanted.notified()).await;
        }
    }
}

/// Keeps checking that the synchronous standbys have the whole feed, so that few reads have to wait for them.
pub(super) async fn keep_awaiting_standbys(parts: Arc<Parts>) {
    loop {
        tokio::time::sleep(IDLE_PAUSE).await;
        let epoch = parts.database.epoch();
        // A read that needs the result tries again, and reports the error.
        let _ = parts.database.await_standbys(&epoch, parts.feed.position(&epoch)).await;
    }
}
