//! The task of one webhook, which connects its [`Schedule`] to the feed, the store and the network.

use std::sync::Arc;
use std::time::Duration;

use crdt::sync::{DocId, Millis};
use sync_daemon_engine::documents::Documents;
use sync_daemon_store::feed::{ChangeQuery, FeedError};
use sync_daemon_store::platform;
use sync_daemon_store::throttle::{Throttle, warn_throttled};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};

use super::delivery::{self, Endpoint};
use super::payload::Event;
use super::progress::Progress;
use super::schedule::{Outcome, Schedule};
use crate::changes::Feed;
use crate::metrics::webhooks::{DeliveryResult, WebhookStats};

/// How often progress is saved and the backlog is measured. After a restart, what was delivered since is sent again.
const TICK: Millis = 1_000;
/// The least time between two reads of the feed, so that a busy feed is read in batches.
const READ_PAUSE: Millis = 20;
/// The most changes in one read.
const PAGE: usize = 1_000;

/// Where a webhook finds the changes and their content.
#[derive(Clone)]
pub(super) struct Source {
    pub(super) documents: Documents,
    pub(super) feed: Feed,
}

/// Delivers changes until the peer stops. Requests that are then in flight are abandoned.
pub(super) async fn run(source: Source, endpoint: Arc<Endpoint>, progress: Progress, stats: WebhookStats) {
    let schedule = loop {
        if source.documents.is_stopped() {
            return;
        }
        match load(&source, &endpoint, &progress).await {
            Ok(schedule) => break schedule,
            Err(error) => {
                warn_throttled!(url = %endpoint.webhook().url, %error, "cannot start a webhook yet")
            }
        }
        sleep(Duration::from_millis(TICK)).await;
    };
    let clock = Clock { started: Instant::now(), started_ms: platform::wall_clock_ms() };
    let mut sender = Sender {
        source,
        endpoint,
        progress,
        stats,
        schedule,
        requests: JoinSet::new(),
        warnings: Throttle::new(),
        next_tick: 0,
        next_read: 0,
        caught_up_at: clock.now(),
        clock,
    };
    while sender.step().await.is_some() {}
}

async fn load(source: &Source, endpoint: &Endpoint, progress: &Progress) -> Result<Schedule, String> {
    let (cursor, mut failures) =
        match progress.load(source.documents.store()).await.map_err(|error| error.to_string())? {
            Some(saved) => saved,
            None => (source.feed.feed_start().map_err(|error| error.to_string())?, Vec::new()),
        };
    failures.retain(|(doc, _)| source.documents.config().carries(doc));
    let [debounce, max_delay] = [endpoint.webhook().debounce, endpoint.webhook().max_delay]
        .map(|duration| Millis::try_from(duration.as_millis()).unwrap_or(Millis::MAX));
    Ok(Schedule::new(debounce, max_delay, cursor, failures, fastrand::u64(..)))
}

/// Milliseconds since 1970 that do not jump when the system's clock is set.
struct Clock {
    started: Instant,
    started_ms: Millis,
}

impl Clock {
    fn now(&self) -> Millis {
        self.started_ms + self.started.elapsed().as_millis() as Millis
    }

    fn instant(&self, time: Millis) -> Instant {
        self.started + Duration::from_millis(time.saturating_sub(self.started_ms))
    }
}

struct Sender {
    source: Source,
    endpoint: Arc<Endpoint>,
    progress: Progress,
    stats: WebhookStats,
    schedule: Schedule,
    requests: JoinSet<(DocId, Result<(), delivery::Error>)>,
    warnings: Throttle,
    clock: Clock,
    next_tick: Millis,
    next_read: Millis,
    /// When the whole feed had last been read.
    caught_up_at: Millis,
}

impl Sender {
    /// Does what is due, and then waits for one thing to happen. Returns `None` once the peer has stopped.
    async fn step(&mut self) -> Option<()> {
        if self.source.documents.is_stopped() {
            return None;
        }
        self.send_due();
        if self.clock.now() >= self.next_tick {
            self.report_backlog().await;
            self.save().await;
            self.next_tick = self.clock.now() + TICK;
        }
        let (next_read, grown) =
            (self.clock.instant(self.next_read), self.source.feed.wait_for_changes(self.schedule.cursor()));
        let readable = async {
            sleep_until(next_read).await;
            grown.await
        };
        let deadline = self.schedule.next_deadline().map_or(self.next_tick, |due| due.min(self.next_tick));
        tokio::select! {
            // Reading reports the same errors.
            _ = readable, if self.schedule.room() > 0 => self.read().await,
            Some(finished) = self.requests.join_next() => {
                let (doc, result) = finished.ok()?;
                self.finish(doc, result);
            }
            () = sleep_until(self.clock.instant(deadline)) => {}
        }
        Some(())
    }

    async fn read(&mut self) {
        let webhook = self.endpoint.webhook();
        let mut query = ChangeQuery::starting_with("");
        query.cursor = Some(self.schedule.cursor().clone());
        query.limit = self.schedule.room().min(PAGE);
        let page = self.source.feed.changes_within(&webhook.interest(), &query).await;
        let (now, wall_clock) = (self.clock.now(), platform::wall_clock_ms());
        self.next_read = now + if page.is_ok() { READ_PAUSE } else { TICK };
        match page {
            Ok(page) => {
                for change in page.changes {
                    let event = Event::of(&change, wall_clock);
                    self.schedule.handle_change(now, change.doc, event, change.cursor);
                }
                self.schedule.move_to(page.cursor);
                if !page.more {
                    self.caught_up_at = now;
                }
            }
            Err(FeedError::UnknownCursor) => {
                tracing::warn!(
                    url = %webhook.url,
                    "the store was restored or repaired and does not know the webhook's cursor; sending all documents again"
                );
                self.source.feed.feed_start().into_iter().for_each(|start| self.schedule.move_to(start));
            }
            Err(FeedError::Stopped) => {}
            Err(error) => {
                warn_throttled!(url = %webhook.url, %error, "cannot read the changes for a webhook")
            }
        }
    }

    fn send_due(&mut self) {
        while let Some((doc, event)) = self.schedule.poll_send(self.clock.now()) {
            let endpoint = Arc::clone(&self.endpoint);
            let documents = self.source.documents.clone();
            self.requests.spawn(async move {
                let result = endpoint.deliver(&documents, &doc, event).await;
                (doc, result)
            });
        }
    }

    fn finish(&mut self, doc: DocId, result: Result<(), delivery::Error>) {
        let error = result.err();
        if let Some(error) = &error
            && let Some(suppressed) = self.warnings.pass()
        {
            let (url, cause) = (&self.endpoint.webhook().url, error.cause());
            tracing::warn!(suppressed, %url, %doc, cause, "a webhook request has failed, and will be retried");
        }
        self.stats.count(error.as_ref().map_or(DeliveryResult::Ok, delivery::Error::result));
        let outcome = error.as_ref().map_or(Outcome::Delivered, delivery::Error::outcome);
        self.schedule.handle_outcome(self.clock.now(), doc, outcome);
    }

    async fn save(&mut self) {
        let Some(checkpoint) = self.schedule.checkpoint() else { return };
        match self.progress.save(self.source.documents.store(), &checkpoint).await {
            Ok(()) => self.schedule.handle_saved(checkpoint),
            Err(_) if self.source.documents.is_stopped() => {}
            Err(error) => {
                let url = &self.endpoint.webhook().url;
                warn_throttled!(%url, %error, "cannot save a webhook's progress; a restart would repeat requests");
            }
        }
    }

    async fn report_backlog(&mut self) {
        let unread = self.source.feed.count_changes(self.schedule.cursor()).await.unwrap_or_default();
        let (now, backlog) = (self.clock.now(), self.schedule.backlog());
        if unread == 0 {
            self.caught_up_at = now;
        }
        let oldest = backlog.since.unwrap_or(now).min(self.caught_up_at);
        self.stats.set_backlog(
            backlog.documents as u64 + unread,
            backlog.failing as u64,
            now.saturating_sub(oldest),
        );
    }
}

/// A daemon that no longer sends a webhook has no backlog for it.
impl Drop for Sender {
    fn drop(&mut self) {
        self.stats.set_backlog(0, 0, 0);
    }
}
