//! [`Queries`]: runs a lane's queries in tasks of their own, and posts the answers to its mailbox.

use std::sync::Arc;
use std::time::Duration;

use crdt::sync::DocId;
use futures_util::future::BoxFuture;
use sync_daemon_store::backoff::Backoff;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::storage::shared::{Failure, Mailbox, Page, Report, SharedStore, Want};
use sync_daemon_store::storage::{Read, Record};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// The pause after a failure doubles from the first value to the second. During an outage it stays at the first.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(8);
/// A query counts as failing once its pause has grown to this, by when an outage would have been noticed.
const FAILING_PAUSE: Duration = Duration::from_secs(2);
/// How many documents are read back in one query.
const READ_BACK_AT_ONCE: usize = 32;
/// A failure that takes this long is reported at once.
const SLOW: Duration = Duration::from_secs(2);

pub(super) struct Queries {
    lane: usize,
    store: Arc<dyn SharedStore>,
    mailbox: Arc<Mailbox>,
    generation: u64,
    /// The queries that end with the generation, and the others. Dropping them ends both.
    tasks: JoinSet<()>,
    lasting: JoinSet<()>,
}

impl Queries {
    pub(super) fn new(lane: usize, store: Arc<dyn SharedStore>) -> Self {
        let (mailbox, generation) = (store.mailbox(lane), store.generation());
        Queries { lane, store, mailbox, generation, tasks: JoinSet::new(), lasting: JoinSet::new() }
    }

    pub(super) fn generation(&self) -> u64 {
        self.generation
    }

    /// Moves to the store's generation. Returns whether that is a new one, which has ended the queries.
    pub(super) fn follow_generation(&mut self) -> bool {
        let generation = self.store.generation();
        let is_new = std::mem::replace(&mut self.generation, generation) != generation;
        if is_new {
            self.tasks.abort_all();
        }
        is_new
    }

    pub(super) fn reap(&mut self) {
        while self.tasks.try_join_next().is_some() || self.lasting.try_join_next().is_some() {}
    }

    /// The store, and a function that posts a report.
    fn handles(&self) -> (Arc<dyn SharedStore>, impl Fn(Report) + Send + Sync + use<>) {
        let (mailbox, generation) = (Arc::clone(&self.mailbox), self.generation);
        (Arc::clone(&self.store), move |report| {
            mailbox.post(generation, report);
        })
    }

    /// Lists a prefix once its subscription has `begun`.
    pub(super) fn list(&mut self, prefix: String, begun: BoxFuture<'static, ()>) {
        let (lane, (store, post)) = (self.lane, self.handles());
        self.tasks.spawn(async move {
            begun.await;
            let (mut after, mut first_horizon) = (String::new(), None);
            let complain = |reason: String| {
                tracing::error!(prefix, reason, "cannot list the documents of a prefix; trying again");
                post(Report::Unlisted(prefix.clone(), reason));
            };
            loop {
                let Page { docs, horizon } =
                    persist(&*store, || store.heads(lane, &prefix, &after), &complain).await;
                let horizon = *first_horizon.get_or_insert(horizon);
                let Some((last, _)) = docs.last() else {
                    return post(Report::Listed(prefix.clone(), horizon));
                };
                after = last.to_string();
                post(Report::Heads(docs));
            }
        });
    }

    pub(super) fn check(&mut self, prefixes: Vec<String>, since: u64) {
        let (lane, (store, post)) = (self.lane, self.handles());
        self.tasks.spawn(async move {
            let complain =
                |reason: String| tracing::error!(reason, "cannot look for changed documents; trying again");
            let page = persist(&*store, || store.changed_since(lane, &prefixes, since), &complain).await;
            post(Report::Changed(prefixes, page));
        });
    }

    /// Fetches documents once these subscriptions have begun.
    pub(super) fn fetch(&mut self, wants: Vec<Want>, subscribing: Vec<BoxFuture<'static, ()>>) {
        let (store, post) = self.handles();
        self.tasks.spawn(async move {
            for begun in subscribing {
                begun.await;
            }
            let (mut parts, mut answered, mut found, mut failed) =
                (vec![wants], Vec::new(), Vec::new(), Vec::new());
            while let Some(mut part) = parts.pop() {
                match attempt(store.fetch(&part)).await {
                    Ok(updates) => {
                        found.extend(updates);
                        answered.extend(part);
                    }
                    Err(_) if store.outage().is_some() => {
                        parts.push(part);
                        sleep(FIRST_PAUSE).await;
                    }
                    // One document must not hold up the others.
                    Err(_) if part.len() > 1 => parts.extend([part.split_off(part.len() / 2), part]),
                    Err(failure) => failed.extend(part.pop().map(|want| (want.doc, failure))),
                }
            }
            post(Report::Fetched(answered, found, failed));
        });
    }

    /// Tries once to read a document for the node.
    pub(super) fn load(&mut self, doc: DocId) {
        let (store, post) = self.handles();
        self.tasks.spawn(async move {
            let loaded = attempt(store.read(&doc)).await;
            post(Report::Loaded(doc, loaded));
        });
    }

    /// Reads a private copy of a document.
    pub(super) fn read(&mut self, doc: DocId) -> oneshot::Receiver<Read> {
        let (store, (reply, read)) = (Arc::clone(&self.store), oneshot::channel());
        self.lasting.spawn(async move {
            let complain =
                |reason: String| tracing::error!(%doc, reason, "cannot read a document; trying again");
            let _ = reply.send(persist(&*store, || store.read(&doc), &complain).await.read);
        });
        read
    }

    /// See [`SharedStore::find_damage`]. Documents that cannot be read now count as intact.
    pub(super) fn read_back(&mut self, docs: Vec<DocId>) {
        let (store, post) = self.handles();
        self.tasks.spawn(async move {
            for docs in docs.chunks(READ_BACK_AT_ONCE) {
                post(Report::ReadBack(docs.to_vec(), store.find_damage(docs).await.unwrap_or_default()));
            }
        });
    }

    /// Like [`read_back`](Self::read_back), but documents that cannot be read now become suspects again after a pause.
    pub(super) fn read_back_suspects(&mut self, docs: Vec<DocId>) {
        let (store, post) = self.handles();
        self.tasks.spawn(async move {
            let mut failed = Vec::new();
            for doc in docs {
                match store.find_damage(std::slice::from_ref(&doc)).await {
                    Ok(damaged) => post(Report::ReadBack(Vec::new(), damaged)),
                    Err(_) => failed.push(doc),
                }
            }
            if !failed.is_empty() {
                sleep(LONGEST_PAUSE).await;
                failed.into_iter().map(Report::Damaged).for_each(post);
            }
        });
    }

    /// See [`SharedStore::rescue`].
    pub(super) fn rescue(&mut self, records: Vec<Record>) {
        let (store, generation) = (Arc::clone(&self.store), self.generation);
        self.tasks.spawn(async move {
            let complain =
                |reason: String| tracing::error!(reason, "cannot store lost commits; trying again");
            persist(&*store, || store.rescue(generation, &records), &complain).await;
        });
    }

    /// See [`SharedStore::report_lost_commit`].
    pub(super) fn report_lost_commit(&mut self) {
        let (store, generation) = (Arc::clone(&self.store), self.generation);
        self.tasks.spawn(async move {
            let complain =
                |reason: String| tracing::error!(reason, "cannot report lost commits; trying again");
            persist(&*store, || store.report_lost_commit(generation), &complain).await;
        });
    }
}

async fn attempt<T>(query: impl Future<Output = Result<T, PeerError>>) -> Result<T, Failure> {
    let began = Instant::now();
    query.await.map_err(|error| Failure { reason: reason_of(error), was_slow: began.elapsed() >= SLOW })
}

fn reason_of(error: PeerError) -> String {
    match error {
        PeerError::Unavailable(reason) => reason,
        error => error.to_string(),
    }
}

/// Repeats a query until it succeeds, and complains while it keeps failing. The store reports its own outages.
async fn persist<T, F: Future<Output = Result<T, PeerError>>>(
    store: &dyn SharedStore,
    query: impl Fn() -> F,
    complain: &(dyn Fn(String) + Sync),
) -> T {
    let mut backoff = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE);
    loop {
        let Failure { reason, was_slow } = match attempt(query()).await {
            Ok(result) => return result,
            Err(failure) => failure,
        };
        if store.outage().is_some() {
            backoff.reset();
        } else if was_slow || backoff.pause() >= FAILING_PAUSE {
            complain(reason);
        }
        sleep(backoff.advance()).await;
    }
}
