//! [`Follower`]: decides which queries a lane's [`WorkingSet`] needs, and takes their answers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crdt::sync::{DocId, Millis};
use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use super::links::LinkHolds;
use super::queries::Queries;
use super::retries::Retries;
use super::working_set::{ReadBack, WorkingSet};
use crate::lane::driver::Command;
use crate::storage::Guard;
use crate::storage::shared::{Failure, Mailbox, Page, Predecessor, SharedStore, Signal, Topic, Update, Want};
use crate::store::{Read, Record};
use crate::throttle::warn_throttled;

/// The most documents in one query.
const MAX_WANTS: usize = 2048;
/// How long an update waits for an earlier one, which another daemon may be about to publish.
const GAP_PATIENCE: Millis = 50;
/// How long a request waits for the state of its document.
const REQUEST_PATIENCE: Millis = 5_000;
/// For how long the reads of a document may fail before its requests do. An outage is noticed within that time.
const FAILURE_PATIENCE: Millis = 1_500;
/// How often idle documents are released.
const SWEEP_INTERVAL: Millis = 5_000;
/// How often the timers are looked at.
const TICK: Millis = 250;

/// Why a document is fetched.
#[derive(Default)]
struct Purpose {
    /// Whether the fetch is the first after its subscription.
    is_joining: bool,
    /// Those who wait until the result is applied, and since when.
    refreshes: Vec<(Millis, oneshot::Sender<()>)>,
}

impl Purpose {
    fn add(&mut self, other: Purpose) {
        self.is_joining |= other.is_joining;
        self.refreshes.extend(other.refreshes);
    }
}

/// A document that keeps failing to be read.
pub(super) struct Unreadable {
    /// For its clients.
    pub(super) reason: String,
    /// Whether they have not been told yet.
    pub(super) is_news: bool,
}

/// What [`Follower::handle_timeout`] has found.
#[derive(Default)]
pub(super) struct Unneeded {
    pub(super) idle: Vec<DocId>,
    /// Documents that the node waits for, and that are no longer read.
    pub(super) unloaded: Vec<DocId>,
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
    /// The prefixes that are listed again in a new generation. Until then, their horizons mean nothing.
    relisting: BTreeSet<String>,
    /// The documents with updates that wait for an earlier one, and when they are fetched.
    gaps: BTreeSet<DocId>,
    gaps_at: Option<Millis>,
    tick_at: Millis,
    /// `None` if a check is due at once.
    checked_at: Option<Millis>,
    swept_at: Millis,
    signals: Vec<Signal>,
    /// The documents that the node waits for.
    loading: BTreeSet<DocId>,
    failed_fetches: Retries<Purpose>,
    failed_loads: Retries<()>,
    /// What is wrong with damaged documents, and the commit at which each was last read.
    damaged: BTreeMap<DocId, (String, u64)>,
    /// The documents that were reported as damaged, until they are read back.
    suspects: BTreeSet<DocId>,
    /// What the store has lost, as found in this turn.
    lost: Vec<Record>,
    queries: Queries,
}

impl Follower {
    pub(in crate::lane::driver) fn new(lane: usize, store: Arc<dyn SharedStore>) -> Self {
        Follower {
            lane,
            mailbox: store.mailbox(lane),
            queries: Queries::new(lane, Arc::clone(&store)),
            store,
            set: WorkingSet::default(),
            links: LinkHolds::default(),
            commands: BTreeMap::new(),
            wanted: BTreeMap::new(),
            subscribing: Vec::new(),
            fetching: None,
            unchecked: Vec::new(),
            is_checking_prefixes: false,
            relisting: BTreeSet::new(),
            gaps: BTreeSet::new(),
            gaps_at: None,
            tick_at: 0,
            checked_at: None,
            swept_at: 0,
            signals: Vec::new(),
            loading: BTreeSet::new(),
            failed_fetches: Retries::default(),
            failed_loads: Retries::default(),
            damaged: BTreeMap::new(),
            suspects: BTreeSet::new(),
            lost: Vec::new(),
        }
    }

    pub(in crate::lane::driver) fn mailbox(&self) -> Arc<Mailbox> {
        Arc::clone(&self.mailbox)
    }

    pub(in crate::lane::driver) fn deadline(&self) -> Millis {
        self.gaps_at.map_or(self.tick_at, |at| at.min(self.tick_at))
    }

    pub(super) fn store(&self) -> &dyn SharedStore {
        &*self.store
    }

    pub(super) fn generation(&self) -> u64 {
        self.queries.generation()
    }

    /// If the store has a new generation, doubts all documents and starts all queries again. Returns whether it has.
    pub(super) fn follow_generation(&mut self, now: Millis, in_use: &dyn Fn(&DocId) -> bool) -> bool {
        if !self.queries.follow_generation() {
            return false;
        }
        for (doc, purpose) in self.fetching.take().unwrap_or_default() {
            self.wanted.entry(doc).or_default().add(purpose);
        }
        // The documents in memory go first, because they may have edits that wait.
        let (first, others): (Vec<_>, Vec<_>) = self.set.all_docs().into_iter().partition(|doc| in_use(doc));
        first.iter().for_each(|doc| self.doubt(now, doc));
        for doc in &others {
            for reply in self.set.doubt(doc) {
                self.refresh(now, doc, reply);
            }
        }
        (self.unchecked, self.is_checking_prefixes) = (others, false);
        self.lost.clear();
        self.relisting = self.set.all_prefixes().into_iter().collect();
        for prefix in &self.relisting {
            self.queries.list(prefix.clone(), Box::pin(async {}));
        }
        for doc in &self.loading {
            self.queries.load(doc.clone());
        }
        true
    }

    /// Has a document compared with the store before anything more of it is committed.
    pub(super) fn doubt(&mut self, now: Millis, doc: &DocId) {
        let waiting = self.set.doubt(doc).into_iter().map(|reply| (now, reply));
        self.wanted.entry(doc.clone()).or_default().refreshes.extend(waiting);
    }

    /// Queues a delta. That of a doubted document is left to the comparison, and its guard is refused as outdated.
    pub(super) async fn append(&mut self, record: Record, guard: Option<Box<Guard>>) {
        let doc = &record.doc;
        self.set.mark_written(doc);
        if self.set.awaits_head(doc) {
            self.want(doc);
        }
        if !self.set.is_doubted(doc) {
            let after = Predecessor::new(self.generation(), self.set.seq(doc));
            self.store.append_after(record, guard, after).await;
        } else if guard.is_some() {
            self.store.append_after(record, guard, Predecessor::default()).await;
        }
    }

    /// See [`SharedStore::rescue`].
    pub(super) fn rescue(&mut self, record: Record) {
        self.lost.push(record);
    }

    pub(super) fn read_back(&mut self, mut docs: Vec<DocId>) {
        docs.retain(|doc| self.set.step_read_back(doc, ReadBack::Due, ReadBack::Running));
        if !docs.is_empty() {
            self.queries.read_back(docs);
        }
    }

    pub(super) fn suspect(&mut self, doc: DocId) {
        self.suspects.insert(doc);
    }

    /// Reads back the suspects that are `in_memory`. Others that are `in_use` wait for that.
    pub(super) fn read_back_suspects(
        &mut self,
        in_use: &dyn Fn(&DocId) -> bool,
        in_memory: &dyn Fn(&DocId) -> bool,
    ) {
        self.suspects.retain(in_use);
        let is_due = |doc: &&DocId| in_memory(doc) && !self.set.is_doubted(doc);
        let docs = Vec::from_iter(self.suspects.iter().filter(is_due).cloned());
        for doc in &docs {
            self.suspects.remove(doc);
        }
        if !docs.is_empty() {
            self.queries.read_back_suspects(docs);
        }
    }

    pub(super) fn finish_read_back(&mut self, docs: &[DocId]) {
        for doc in docs {
            self.set.step_read_back(doc, ReadBack::Running, ReadBack::Done);
        }
    }

    /// Asks the other daemons for the presence in all that this lane follows.
    pub(super) fn join_again(&mut self) {
        let (docs, prefixes) = (self.set.named().into_iter(), self.set.all_prefixes().into_iter());
        let topics = docs.map(Topic::Doc).chain(prefixes.map(Topic::Prefix));
        self.signals.extend(topics.map(|topic| Signal::Joined(self.lane, topic)));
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
        if let Some(begun) = begun {
            self.queries.list(prefix.to_owned(), begun);
        }
    }

    pub(super) fn finish_listing(&mut self, prefix: String, horizon: u64) {
        self.relisting.remove(&prefix);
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
        self.loading.insert(doc.clone());
        self.queries.load(doc);
    }

    /// Records that a document was read at a commit, and its damage. Returns whether that damage is news.
    pub(super) fn finish_load(&mut self, doc: &DocId, seq: u64, damage: Option<String>) -> bool {
        self.loading.remove(doc);
        if self.failed_loads.forget(doc) {
            self.store.set_read_failure(doc, None);
        }
        self.set.advance(doc, seq);
        let Some(damage) = damage else {
            self.damaged.remove(doc);
            return false;
        };
        self.damaged.insert(doc.clone(), (damage.clone(), seq)).is_none_or(|(known, _)| known != damage)
    }

    /// Fetches a document anew that the node has dropped. Until then it counts as damaged, and not as absent.
    pub(super) fn mark_dropped(&mut self, now: Millis, doc: &DocId) {
        self.damaged.insert(doc.clone(), (String::new(), u64::MAX));
        self.doubt(now, doc);
    }

    pub(super) fn is_damaged(&self, doc: &DocId) -> bool {
        self.damaged.contains_key(doc)
    }

    /// Schedules another attempt to load a document. Returns the reason if its requests should fail now.
    pub(super) fn fail_load(&mut self, now: Millis, doc: &DocId, failure: Failure) -> Option<Unreadable> {
        self.loading.remove(doc);
        let failing_for = self.failed_loads.fail(now, doc, ());
        self.judge(doc, failing_for, failure)
    }

    /// Schedules another attempt to fetch a document. Returns the reason if its requests have failed now.
    pub(super) fn fail_fetch(&mut self, now: Millis, doc: &DocId, failure: Failure) -> Option<Unreadable> {
        let purpose = self.fetching.as_mut().and_then(|purposes| purposes.remove(doc)).unwrap_or_default();
        let failing_for = self.failed_fetches.fail(now, doc, purpose);
        let unreadable = self.judge(doc, failing_for, failure)?;
        self.commands.remove(doc);
        self.failed_fetches.waiting(doc)?.refreshes.clear();
        Some(unreadable)
    }

    /// Decides whether a failure is more than a passing one. If so, logs it and keeps the reason for the callers.
    fn judge(&self, doc: &DocId, failing_for: Millis, failure: Failure) -> Option<Unreadable> {
        let Failure { reason, was_slow } = failure;
        let is_outage = self.store.outage().is_some();
        if !was_slow && failing_for < if is_outage { REQUEST_PATIENCE } else { FAILURE_PATIENCE } {
            if !is_outage {
                warn_throttled!(%doc, reason, "cannot read a document; trying again");
            }
            return None;
        } else if !is_outage {
            tracing::error!(%doc, reason, "cannot read a document; its requests fail until a later attempt succeeds");
        }
        let (reason, is_news) = (format!("{reason} (reading {doc})"), self.store.read_failure(doc).is_none());
        self.store.set_read_failure(doc, Some(reason.clone()));
        Some(Unreadable { reason, is_news })
    }

    /// Reads a private copy of a document.
    pub(in crate::lane::driver) fn read(&mut self, doc: DocId) -> oneshot::Receiver<Read> {
        self.queries.read(doc)
    }

    /// Publishes the signals, and starts the next fetch unless one is running. Documents that are `in_use` need deltas.
    pub(super) fn flush(&mut self, in_use: &dyn Fn(&DocId) -> bool) {
        if !self.signals.is_empty() {
            self.store.publish(std::mem::take(&mut self.signals));
        }
        if !self.lost.is_empty() {
            self.queries.rescue(std::mem::take(&mut self.lost));
        }
        self.queries.reap();
        if self.fetching.is_some() || self.wanted.is_empty() && self.unchecked.is_empty() {
            return;
        }
        let mut purposes = BTreeMap::new();
        while purposes.len() < MAX_WANTS
            && let Some((doc, purpose)) = self.wanted.pop_first()
        {
            match self.failed_fetches.waiting(&doc) {
                Some(waiting) => waiting.add(purpose),
                None => drop(purposes.insert(doc, purpose)),
            }
        }
        let mut checked =
            self.unchecked.split_off(self.unchecked.len().saturating_sub(MAX_WANTS - purposes.len()));
        checked.retain(|doc| {
            let is_due = self.set.is_followed(doc) || self.set.awaits_head(doc);
            is_due && !purposes.contains_key(doc) && self.failed_fetches.waiting(doc).is_none()
        });
        // The comparison of a doubted document needs only its version.
        let want = |doc: DocId| match self.set.awaits_head(&doc) {
            true => Want { known: 0, with_deltas: false, doc },
            false => Want { known: self.set.seq(&doc), with_deltas: in_use(&doc), doc },
        };
        let wants = Vec::from_iter(purposes.keys().cloned().chain(checked).map(want));
        if !wants.is_empty() {
            self.fetching = Some(purposes);
            self.queries.fetch(wants, std::mem::take(&mut self.subscribing));
        }
    }

    /// Takes the result of a fetch. Returns the commands that can run once the updates are applied.
    pub(super) fn finish_fetch(
        &mut self,
        now: Millis,
        wants: &[Want],
        found: Vec<(DocId, Update)>,
    ) -> Vec<Command> {
        let (mut purposes, mut found) =
            (self.fetching.take().unwrap_or_default(), BTreeMap::from_iter(found));
        let (mut has_gone_back, mut commands) = (false, Vec::new());
        for Want { doc, known, .. } in wants {
            let (purpose, update) = (purposes.remove(doc).unwrap_or_default(), found.remove(doc));
            let seq = update.as_ref().map_or(*known, |update| update.seq);
            if self.failed_fetches.forget(doc) {
                self.store.set_read_failure(doc, None);
            }
            if seq == 0 {
                self.damaged.remove(doc);
            }
            if seq < *known {
                has_gone_back = true;
                self.doubt(now, doc);
            }
            if self.set.awaits_head(doc) && *known > 0 {
                self.wanted.entry(doc.clone()).or_default().add(purpose);
                continue;
            } else if self.set.awaits_head(doc) {
                self.set.set_head(doc, update.as_ref());
            }
            // A document that was released in the meantime must not come back in part.
            if let Some(update) = update.filter(|update| update.after <= self.set.seq(doc)) {
                self.set.receive(doc, update);
            }
            purpose.refreshes.into_iter().for_each(|(_, reply)| self.set.reply_at(doc, seq, reply));
            if purpose.is_joining {
                self.set.mark_current(doc);
                self.signal(Signal::Joined(self.lane, Topic::Doc(doc.clone())));
                commands.extend(self.commands.remove(doc).into_iter().flatten().map(|(_, command)| command));
            }
        }
        if has_gone_back {
            self.queries.report_lost_commit();
        }
        commands
    }

    pub(super) fn check_now(&mut self) {
        (self.checked_at, self.tick_at) = (None, 0);
        self.failed_fetches.hurry();
        self.failed_loads.hurry();
    }

    /// Looks for commits that the bus has not delivered. The loss of a last message leaves no gap to notice.
    fn check(&mut self, now: Millis) {
        // A commit may have brought what kept the other rows of a damaged document from being applied.
        let mut changed = Vec::new();
        for (doc, (_, seq)) in self.damaged.iter_mut().filter(|(doc, (_, seq))| *seq < self.set.seq(doc)) {
            *seq = self.set.seq(doc);
            changed.push(doc.clone());
        }
        changed.iter().for_each(|doc| self.doubt(now, doc));
        self.unchecked = self.set.named();
        if let Some((prefixes, since)) = self.set.listed().filter(|_| self.relisting.is_empty()) {
            self.is_checking_prefixes = true;
            self.queries.check(prefixes, since);
        }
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
    pub(super) fn handle_timeout(&mut self, now: Millis, is_awaited: &dyn Fn(&DocId) -> bool) -> Unneeded {
        if self.gaps_at.take_if(|at| *at <= now).is_some() {
            for doc in std::mem::take(&mut self.gaps) {
                if self.set.has_gap(&doc) {
                    self.want(&doc);
                }
            }
        }
        if now < self.tick_at {
            return Unneeded::default();
        }
        self.tick_at = now + TICK;
        self.drop_overdue(now);
        let unloaded = self.retry(now, is_awaited);
        let interval = self.store.check_interval().as_millis() as Millis;
        let is_checking = self.is_checking_prefixes || !self.unchecked.is_empty();
        if !is_checking && self.checked_at.is_none_or(|at| now >= at + interval) {
            self.checked_at = Some(now);
            self.check(now);
        }
        // During an outage, the copy in memory may turn out to be the only one.
        if now < self.swept_at + SWEEP_INTERVAL || self.store.outage().is_some() {
            return Unneeded { idle: Vec::new(), unloaded };
        }
        self.swept_at = now;
        let sweep = self.set.sweep(now, is_awaited);
        for doc in &sweep.uncovered {
            self.follow(doc);
        }
        Unneeded { idle: sweep.idle, unloaded }
    }

    /// Repeats the failed reads that are due. Returns the documents whose loads are given up, as nobody needs them.
    fn retry(&mut self, now: Millis, is_awaited: &dyn Fn(&DocId) -> bool) -> Vec<DocId> {
        for (doc, purpose) in self.failed_fetches.take_due(now) {
            let is_needed =
                self.set.is_needed(now, &doc) || is_awaited(&doc) || self.commands.contains_key(&doc);
            if purpose.is_joining && !is_needed && self.set.seq(&doc) == 0 && !self.set.is_doubted(&doc) {
                self.forget(vec![doc]);
            } else {
                self.wanted.entry(doc).or_default().add(purpose);
            }
        }
        let mut unloaded = Vec::new();
        for (doc, ()) in self.failed_loads.take_due(now) {
            if self.set.is_needed(now, &doc) || is_awaited(&doc) {
                self.load(doc);
            } else {
                unloaded.push(doc);
            }
        }
        unloaded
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
        for doc in &docs {
            self.set.forget(doc);
            if self.failed_fetches.forget(doc) | self.failed_loads.forget(doc) {
                self.store.set_read_failure(doc, None);
            }
        }
    }
}
