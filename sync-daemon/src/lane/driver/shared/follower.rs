//! [`Follower`]: decides which queries a lane's [`WorkingSet`] needs, and runs them in tasks of their own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crdt::VersionVector;
use crdt::sync::{DocId, Millis};
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use super::links::LinkHolds;
use super::working_set::WorkingSet;
use crate::error::PeerError;
use crate::lane::driver::Command;
use crate::storage::shared::{Mailbox, Page, Report, SharedStore, Signal, Topic, Update, Want};
use crate::store::Read;

/// The most documents in one query.
const MAX_WANTS: usize = 2048;
/// How long an update waits for an earlier one, which another daemon may be about to publish.
const GAP_PATIENCE: Millis = 50;
/// How long a request waits for the state of its document.
const REQUEST_PATIENCE: Millis = 5_000;
/// How often idle documents are released.
const SWEEP_INTERVAL: Millis = 5_000;
/// How often the timers are looked at.
const TICK: Millis = 250;
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Why a document is fetched.
#[derive(Default)]
struct Purpose {
    /// Whether the fetch is the first after its subscription.
    is_joining: bool,
    /// Those who wait until the result is applied, and since when.
    refreshes: Vec<(Millis, oneshot::Sender<()>)>,
}

pub(in crate::lane::driver) struct Follower {
    lane: usize,
    store: Arc<dyn SharedStore>,
    mailbox: Arc<Mailbox>,
    set: WorkingSet,
    pub(super) links: LinkHolds,
    /// Commands that wait until their documents are followed, and since when.
    commands: BTreeMap<DocId, Vec<(Millis, Command)>>,
    /// The documents for the next fetch, and the subscriptions that must begin before it.
    wanted: BTreeMap<DocId, Purpose>,
    subscribing: Vec<BoxFuture<'static, ()>>,
    /// The documents in the fetch that is running, apart from those that are only checked.
    fetching: Option<BTreeMap<DocId, Purpose>>,
    /// The documents that the present check has not reached yet.
    unchecked: Vec<DocId>,
    is_checking_prefixes: bool,
    /// The documents with updates that wait for an earlier one, and when they are fetched.
    gaps: BTreeSet<DocId>,
    gaps_at: Option<Millis>,
    tick_at: Millis,
    /// `None` if a check is due at once.
    checked_at: Option<Millis>,
    swept_at: Millis,
    signals: Vec<Signal>,
    /// Dropping the follower ends them.
    tasks: JoinSet<()>,
}

impl Follower {
    pub(in crate::lane::driver) fn new(lane: usize, store: Arc<dyn SharedStore>) -> Self {
        Follower {
            lane,
            mailbox: store.mailbox(lane),
            store,
            set: WorkingSet::default(),
            links: LinkHolds::default(),
            commands: BTreeMap::new(),
            wanted: BTreeMap::new(),
            subscribing: Vec::new(),
            fetching: None,
            unchecked: Vec::new(),
            is_checking_prefixes: false,
            gaps: BTreeSet::new(),
            gaps_at: None,
            tick_at: 0,
            checked_at: None,
            swept_at: 0,
            signals: Vec::new(),
            tasks: JoinSet::new(),
        }
    }

    pub(in crate::lane::driver) fn mailbox(&self) -> Arc<Mailbox> {
        Arc::clone(&self.mailbox)
    }

    pub(in crate::lane::driver) fn deadline(&self) -> Millis {
        self.gaps_at.map_or(self.tick_at, |at| at.min(self.tick_at))
    }

    pub(super) fn set(&self) -> &WorkingSet {
        &self.set
    }

    pub(super) fn set_mut(&mut self) -> &mut WorkingSet {
        &mut self.set
    }

    pub(super) fn signal(&mut self, signal: Signal) {
        self.signals.push(signal);
    }

    /// Returns a command if its document is followed. Otherwise the command waits for that.
    pub(super) fn admit(&mut self, now: Millis, doc: DocId, command: Command) -> Option<Command> {
        self.set.touch(now, &doc);
        if !self.commands.contains_key(&doc) && self.follow(&doc) {
            return Some(command);
        }
        self.commands.entry(doc).or_default().push((now, command));
        None
    }

    /// Returns whether a document is followed, and otherwise starts to follow it.
    pub(super) fn follow(&mut self, doc: &DocId) -> bool {
        let is_followed = self.set.is_followed(doc);
        if !is_followed && !self.set.is_subscribed(doc) {
            let (subscription, begun) = self.store.subscribe(&Topic::Doc(doc.clone()));
            self.set.set_subscription(doc, subscription);
            self.subscribing.push(begun);
            self.wanted.entry(doc.clone()).or_default().is_joining = true;
        }
        is_followed
    }

    /// Counts a link that needs a prefix, and lists the prefix if it is new.
    pub(super) fn hold_prefix(&mut self, prefix: &str) {
        let mut begun = None;
        self.set.hold_prefix(prefix, || {
            let (subscription, future) = self.store.subscribe(&Topic::Prefix(prefix.to_owned()));
            begun = Some(future);
            subscription
        });
        let Some(begun) = begun else { return };
        let (lane, store, mailbox, prefix) =
            (self.lane, Arc::clone(&self.store), self.mailbox(), prefix.to_owned());
        self.tasks.spawn(async move {
            begun.await;
            let (mut after, mut first_horizon) = (String::new(), None);
            loop {
                let Page { docs, horizon } = persist(|| store.heads(lane, &prefix, &after)).await;
                let horizon = *first_horizon.get_or_insert(horizon);
                let Some((last, _)) = docs.last() else {
                    return mailbox.post(Report::Listed(prefix, horizon));
                };
                after = last.to_string();
                mailbox.post(Report::Heads(docs));
            }
        });
    }

    pub(super) fn finish_listing(&mut self, prefix: String, horizon: u64) {
        self.set.set_horizon(&prefix, horizon);
        self.signal(Signal::Joined(self.lane, Topic::Prefix(prefix)));
    }

    /// Asks the store for what is new in a document.
    pub(super) fn want(&mut self, doc: &DocId) {
        self.wanted.entry(doc.clone()).or_default();
    }

    pub(super) fn refresh(&mut self, now: Millis, doc: &DocId, reply: oneshot::Sender<()>) {
        self.set.touch(now, doc);
        self.follow(doc);
        self.wanted.entry(doc.clone()).or_default().refreshes.push((now, reply));
    }

    /// See [`WorkingSet::next_update`]. If an update is missing, it is fetched soon.
    pub(super) fn next_update(&mut self, now: Millis, doc: &DocId) -> Option<Update> {
        let next = self.set.next_update(doc);
        if next.is_none() && self.set.has_gap(doc) {
            self.gaps.insert(doc.clone());
            self.gaps_at.get_or_insert(now + GAP_PATIENCE);
        }
        next
    }

    /// Reads a document for the node, and posts it to the mailbox.
    pub(in crate::lane::driver) fn load(&mut self, doc: DocId) {
        let (store, mailbox) = (Arc::clone(&self.store), self.mailbox());
        self.tasks.spawn(async move {
            let (read, seq) = persist(|| store.read(&doc)).await;
            mailbox.post(Report::Loaded(doc, read, seq));
        });
    }

    /// Reads a private copy of a document.
    pub(in crate::lane::driver) fn read(&mut self, doc: DocId) -> oneshot::Receiver<Read> {
        let (store, (reply, read)) = (Arc::clone(&self.store), oneshot::channel());
        self.tasks.spawn(async move { drop(reply.send(persist(|| store.read(&doc)).await.0)) });
        read
    }

    /// Publishes the signals, and starts the next fetch unless one is running. Documents that are `in_use` need deltas.
    pub(super) fn flush(&mut self, in_use: &dyn Fn(&DocId) -> bool) {
        if !self.signals.is_empty() {
            self.store.publish(std::mem::take(&mut self.signals));
        }
        while self.tasks.try_join_next().is_some() {}
        if self.fetching.is_some() || self.wanted.is_empty() && self.unchecked.is_empty() {
            return;
        }
        let purposes = BTreeMap::from_iter(std::iter::from_fn(|| self.wanted.pop_first()).take(MAX_WANTS));
        let checked =
            self.unchecked.split_off(self.unchecked.len().saturating_sub(MAX_WANTS - purposes.len()));
        let checked =
            checked.into_iter().filter(|doc| !purposes.contains_key(doc) && self.set.is_followed(doc));
        let want = |doc: DocId| Want { known: self.set.seq(&doc), with_deltas: in_use(&doc), doc };
        let wants = Vec::from_iter(purposes.keys().cloned().chain(checked).map(want));
        self.fetching = Some(purposes);
        let (store, mailbox, subscribing) =
            (Arc::clone(&self.store), self.mailbox(), std::mem::take(&mut self.subscribing));
        self.tasks.spawn(async move {
            for begun in subscribing {
                begun.await;
            }
            let found = persist(|| store.fetch(&wants)).await;
            mailbox.post(Report::Fetched(wants, found));
        });
    }

    /// Takes the result of a fetch. Returns the documents of which the store has lost commits, with their versions there,
    /// and the commands that can run once the updates are applied.
    pub(super) fn finish_fetch(
        &mut self,
        wants: &[Want],
        found: Vec<(DocId, Update)>,
    ) -> (Vec<(DocId, VersionVector)>, Vec<Command>) {
        let (mut purposes, mut found) =
            (self.fetching.take().unwrap_or_default(), BTreeMap::from_iter(found));
        let (mut rewound, mut commands) = (Vec::new(), Vec::new());
        for Want { doc, known, .. } in wants {
            let Purpose { is_joining, refreshes } = purposes.remove(doc).unwrap_or_default();
            let seq = found.get(doc).map_or(*known, |update| update.seq);
            match found.remove(doc) {
                Some(update) if seq < *known => {
                    self.set.rewind(doc);
                    self.want(doc);
                    rewound.push((doc.clone(), update.version));
                }
                // A document that was released in the meantime must not come back in part.
                Some(update) if update.after <= self.set.seq(doc) => self.set.receive(doc, update),
                _ => {}
            }
            refreshes.into_iter().for_each(|(_, reply)| self.set.reply_at(doc, seq, reply));
            if is_joining {
                self.set.mark_current(doc);
                self.signal(Signal::Joined(self.lane, Topic::Doc(doc.clone())));
                commands.extend(self.commands.remove(doc).into_iter().flatten().map(|(_, command)| command));
            }
        }
        (rewound, commands)
    }

    pub(super) fn check_now(&mut self) {
        (self.checked_at, self.tick_at) = (None, 0);
    }

    /// Looks for commits that the bus has not delivered. The loss of a last message leaves no gap to notice.
    fn check(&mut self) {
        self.unchecked = self.set.named();
        let Some((prefixes, since)) = self.set.listed() else { return };
        let (lane, store, mailbox) = (self.lane, Arc::clone(&self.store), self.mailbox());
        self.is_checking_prefixes = true;
        self.tasks.spawn(async move {
            let page = persist(|| store.changed_since(lane, &prefixes, since)).await;
            mailbox.post(Report::Changed(prefixes, page));
        });
    }

    pub(super) fn finish_check(&mut self, prefixes: &[String], page: Page<u64>) {
        self.is_checking_prefixes = false;
        for prefix in prefixes {
            if self.set.is_listed(prefix) {
                self.set.set_horizon(prefix, page.horizon);
            }
        }
        self.unchecked
            .extend(page.docs.into_iter().filter(|(doc, seq)| self.set.seq(doc) < *seq).map(|(doc, _)| doc));
    }

    /// Does what is due, and returns the documents that nobody needs any more.
    pub(super) fn handle_timeout(&mut self, now: Millis, is_awaited: &dyn Fn(&DocId) -> bool) -> Vec<DocId> {
        if self.gaps_at.take_if(|at| *at <= now).is_some() {
            for doc in std::mem::take(&mut self.gaps) {
                if self.set.has_gap(&doc) {
                    self.want(&doc);
                }
            }
        }
        if now < self.tick_at {
            return Vec::new();
        }
        self.tick_at = now + TICK;
        self.drop_overdue(now);
        let interval = self.store.check_interval().as_millis() as Millis;
        let is_checking = self.is_checking_prefixes || !self.unchecked.is_empty();
        if !is_checking && self.checked_at.is_none_or(|at| now >= at + interval) {
            self.checked_at = Some(now);
            self.check();
        }
        if now < self.swept_at + SWEEP_INTERVAL {
            return Vec::new();
        }
        self.swept_at = now;
        let sweep = self.set.sweep(now, is_awaited);
        for doc in &sweep.uncovered {
            self.follow(doc);
        }
        sweep.idle
    }

    /// During an outage, drops the requests that have waited too long, which tells their callers of it.
    fn drop_overdue(&mut self, now: Millis) {
        if self.store.outage().is_none() {
            return;
        }
        self.commands.retain(|_, commands| {
            commands.retain(|(since, _)| now < since + REQUEST_PATIENCE);
            !commands.is_empty()
        });
        for purpose in self.wanted.values_mut().chain(self.fetching.iter_mut().flat_map(BTreeMap::values_mut))
        {
            purpose.refreshes.retain(|(since, _)| now < since + REQUEST_PATIENCE);
        }
    }

    /// Stops following documents that the node has released.
    pub(super) fn forget(&mut self, docs: Vec<DocId>) {
        docs.iter().for_each(|doc| self.set.forget(doc));
    }
}

/// Repeats a query until it succeeds. The store logs and reports its own outages.
async fn persist<T, F: Future<Output = Result<T, PeerError>>>(query: impl Fn() -> F) -> T {
    loop {
        match query().await {
            Ok(result) => return result,
            Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
        }
    }
}
