//! [`Sweeper`]: the job that gives new events their time marks, and trims the documents that are due.
//!
//! Ages are measured by a counter in the store. The daemon that has the job adds the time that has passed on its
//! monotonic clock since it read the counter, so no wall clock can make an edit older than it is. Every write compares
//! and sets that counter, so two daemons that both believe they have the job cannot count the same time twice.

use std::sync::Arc;
use std::time::Duration;

use crdt::sync::{DocId, Interest, Kind};
use futures_util::{StreamExt, TryStreamExt, stream};
use sync_daemon_engine::documents::Documents;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::feed::{Change, FeedError};
use sync_daemon_store::storage::policy::Policy;
use sync_daemon_store::storage::shared::SharedStore;
use sync_daemon_store::storage::trimming::Rewrite;
use sync_daemon_store::storage::{SideWrite, Space, Swap, kind_name};
use sync_daemon_store::throttle::warn_throttled;
use tokio::time::{Instant, sleep};

use super::records::{self, DUE, NOTICES, Notice, PAGE, STATE, State, Tracked};

/// How many records are read at a time. The lanes need the other connections to the database.
const CONCURRENCY: usize = 2;
/// For how long the daemons can read a notice, in milliseconds.
const KEEP_NOTICES: u64 = 600_000;

/// Why a sweeper has to start again from what is stored.
#[derive(Debug, thiserror::Error)]
enum Interruption {
    #[error("another daemon has swept meanwhile")]
    Overtaken,
    #[error(transparent)]
    Store(#[from] PeerError),
    #[error(transparent)]
    Feed(#[from] FeedError),
}

/// Sweeps once in each `interval`, and saves the clock after each `pause`. Returns when the peer has stopped.
pub(super) async fn run(
    documents: Documents,
    store: Arc<dyn SharedStore>,
    interval: Duration,
    pause: Duration,
) {
    let is_running = || !documents.is_stopped();
    let sweep = async || {
        let (mut sweeper, mut next) = (Sweeper::load(&documents, &*store).await?, Instant::now());
        while is_running() {
            if Instant::now() < next {
                sweeper.save(Vec::new()).await?;
            } else if sweeper.sweep().await? {
                continue;
            } else {
                next = Instant::now() + interval;
            }
            sleep(pause).await;
        }
        Ok::<(), Interruption>(())
    };
    while let Err(error) = sweep().await {
        if !is_running() {
            return;
        } else if !matches!(error, Interruption::Overtaken) {
            warn_throttled!(%error, "cannot look for documents to trim; trying again");
        }
        sleep(pause).await;
    }
}

struct Sweeper<'a> {
    documents: &'a Documents,
    store: &'a dyn SharedStore,
    policy: &'a Policy,
    state: State,
    /// The record of the state, as it is in the store.
    stored: Option<Vec<u8>>,
    /// The time on the shared clock when the state was loaded, and that moment.
    loaded: (u64, Instant),
}

impl<'a> Sweeper<'a> {
    /// A damaged state starts the clock and the feed again, which only delays trimming.
    async fn load(documents: &'a Documents, store: &'a dyn SharedStore) -> Result<Self, Interruption> {
        let (stored, policy) = (store.side_get(Space::Retention, STATE).await?, store.policy());
        let mut state = stored.as_deref().and_then(State::from_bytes).unwrap_or_default();
        if state.periods != policy.checksum() {
            (state.periods, state.cursor) = (policy.checksum(), None);
        }
        Ok(Sweeper { documents, store, policy, loaded: (state.time, Instant::now()), state, stored })
    }

    fn now(&self) -> u64 {
        let (time, at) = self.loaded;
        time.saturating_add(at.elapsed().as_millis() as u64)
    }

    /// Saves the state together with writes to distinct keys.
    async fn save(&mut self, writes: Vec<SideWrite>) -> Result<(), Interruption> {
        self.state.time = self.now();
        let new = self.state.to_bytes();
        let old = self.stored.replace(new.clone());
        let swap = Swap { space: Space::Retention, key: STATE.to_vec(), old, new };
        self.store.side_write_if(swap, None, writes).await?.then_some(()).ok_or(Interruption::Overtaken)
    }

    /// Does a page of each kind of work, so that none holds up the others. Returns whether there is more.
    async fn sweep(&mut self) -> Result<bool, Interruption> {
        let more = [self.mark_changes().await?, self.trim_due().await?, self.remove_old_notices().await?];
        Ok(more.contains(&true))
    }

    /// Damaged marks count as none, so the period of the document starts again with its next change.
    async fn tracked(&self, doc: &DocId) -> Result<Option<Tracked>, PeerError> {
        let bytes = self.store.side_get(Space::Retention, &Tracked::key(doc)).await?;
        Ok(bytes.as_deref().and_then(Tracked::from_bytes))
    }

    async fn mark_changes(&mut self) -> Result<bool, Interruption> {
        let cursor = self.state.cursor.clone().unwrap_or_else(|| self.store.feed_start());
        let scope = Interest { prefixes: self.policy.prefixes().cloned().collect(), names: Vec::new() };
        let page = match self.store.changes(cursor, scope, PAGE).await {
            // Reading the feed again is safe, because only events that the marks do not have count as new.
            Err(FeedError::UnknownCursor) => return Ok(self.state.cursor.take().is_some()),
            page => page?,
        };
        let marked = stream::iter(page.changes).map(|change| self.mark(change)).buffered(CONCURRENCY);
        let writes = marked.try_concat().await?;
        self.state.cursor = Some(page.cursor);
        self.save(writes).await.map(|()| page.more)
    }

    /// The writes that record the new events of a document.
    async fn mark(&self, change: Change) -> Result<Vec<SideWrite>, PeerError> {
        let Change { doc, kind, version, .. } = change;
        let kind =
            [Kind::DOC, Kind::YJS].into_iter().find(|it| kind_name(*it) == kind).unwrap_or(Kind::DELETED);
        let (known, period) = (self.tracked(&doc).await?, self.policy.period(doc.as_str(), kind));
        let old_key = known.as_ref().map(|known| records::due_key(known.due, &doc));
        let Some(period) = period else { return Ok(reschedule(&doc, old_key, None)) };
        let mut tracked = known.unwrap_or_else(|| Tracked::new(kind));
        let new = Vec::from_iter(version.version().since(&tracked.seen));
        if !new.is_empty() {
            tracked.marks.add(
                self.now(),
                period,
                new.iter().map(|span| (span.replica, span.after)).collect(),
            );
            tracked.seen.merge(version.version());
        }
        Ok(reschedule(&doc, old_key, tracked.marks.due(period).map(|due| Tracked { due, ..tracked })))
    }

    async fn trim_due(&mut self) -> Result<bool, Interruption> {
        let page = self.store.side_scan(records::scan(DUE, None, false)).await?;
        let is_full = page.len() == PAGE;
        for (key, _) in page {
            let writes = match records::parse_due_key(&key) {
                Some((due, _)) if due > self.now() => return Ok(false),
                Some((due, doc)) => match self.tracked(&doc).await?.filter(|tracked| tracked.due == due) {
                    Some(tracked) => self.trim(doc, key, tracked).await?,
                    None => vec![records::delete(key)],
                },
                None => vec![records::delete(key)],
            };
            self.save(writes).await?;
        }
        Ok(is_full)
    }

    /// Trims a document that is due under this key. Returns the writes that record the outcome.
    async fn trim(
        &mut self,
        doc: DocId,
        key: Vec<u8>,
        mut tracked: Tracked,
    ) -> Result<Vec<SideWrite>, PeerError> {
        let Some(period) = self.policy.period(doc.as_str(), tracked.kind) else {
            return Ok(reschedule(&doc, Some(key), None));
        };
        let (mut writes, mut retry) = (Vec::new(), None);
        if let Some(trim) = tracked.marks.trim(&tracked.seen, self.now(), period) {
            match self.store.trim(&doc, &trim.before).await? {
                Rewrite::Done { erased, before, after, has_dead_marks } => {
                    if has_dead_marks {
                        let (id, until) = (doc.clone(), trim.before.clone());
                        self.documents.refresh(&doc).await?;
                        self.documents
                            .with_doc(&doc, move |driver, now| driver.remove_dead_marks(now, &id, until))
                            .await?;
                    }
                    let erased = (erased > 0 || before != after).then_some(erased);
                    erased.inspect(|erased| self.store.tally().report(&doc, *erased, before, after));
                    if after < before {
                        self.documents.quotas().recount_trimmed(self.store, &doc).await;
                    }
                    tracked.marks.drop_until(trim.until);
                    self.state.notices += 1;
                    let notice = Notice { doc: doc.clone(), before: trim.before, erased };
                    writes.push(records::put(Notice::key(self.state.notices, self.now()), notice.to_bytes()));
                }
                Rewrite::Skipped => retry = Some(Policy::retry_at(self.now(), period)),
                Rewrite::Failed(error) => {
                    warn_throttled!(%doc, error, "cannot trim a document; trying again later");
                    retry = Some(Policy::retry_at(self.now(), period));
                }
            }
        }
        let due = retry.or(tracked.marks.due(period));
        writes.extend(reschedule(&doc, Some(key), due.map(|due| Tracked { due, ..tracked })));
        Ok(writes)
    }

    async fn remove_old_notices(&mut self) -> Result<bool, Interruption> {
        let page = self.store.side_scan(records::scan(NOTICES, None, false)).await?;
        // A notice from the future is from before the clock has started again.
        let is_old =
            |key: &Vec<u8>| self.now().checked_sub(Notice::time_of(key)).is_none_or(|age| age > KEEP_NOTICES);
        let old = Vec::from_iter(page.into_iter().map(|(key, _)| key).filter(is_old).map(records::delete));
        let is_full = old.len() == PAGE;
        if !old.is_empty() {
            self.save(old).await?;
        }
        Ok(is_full)
    }
}

/// The writes that replace the marks of a document, or remove them. It was due under `old_key`, if it had any.
fn reschedule(doc: &DocId, old_key: Option<Vec<u8>>, tracked: Option<Tracked>) -> Vec<SideWrite> {
    let Some(tracked) = tracked else {
        return old_key.into_iter().flat_map(|key| [key, Tracked::key(doc)]).map(records::delete).collect();
    };
    let key = records::due_key(tracked.due, doc);
    let mut writes = vec![records::put(Tracked::key(doc), tracked.to_bytes())];
    if old_key.as_ref() != Some(&key) {
        writes.extend(old_key.map(records::delete));
        writes.push(records::put(key, Vec::new()));
    }
    writes
}
