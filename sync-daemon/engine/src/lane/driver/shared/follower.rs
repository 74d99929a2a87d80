//! [`Follower`]: decides which queries a lane's [`WorkingSet`] needs, and takes their answers.

use std::sync::Arc;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::deleted_prefixes::DeletedPrefixes;
use crdt::sync::{Broadcast, DocId, Document, Interest, Kind, Millis};
use crdt::{Delta, Replicated, VersionVector};
use futures_util::future::BoxFuture;
use sync_daemon_store::storage::shared::{
    Failure, Loaded, Mailbox, Page, Predecessor, Report, SharedStore, Signal, Topic, Update, Want,
};
use sync_daemon_store::storage::{Read, Record};
use sync_daemon_store::throttle::warn_throttled;
use tokio::sync::oneshot;

use super::damage::Damage;
use super::queries::Queries;
use super::retries::Retries;
use super::working_set::{ReadBack, Stored, WorkingSet};
use crate::lane::driver::write_batch::WriteBatch;
use crate::lane::driver::{Command, Node};
use crate::quota::Quotas;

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

/// The commits to a document that are next in order.
pub(super) struct Commits {
    pub(super) kind: Kind,
    pub(super) version: VersionVector,
    pub(super) effect: Effect,
}

/// What the node has to do about commits.
pub(super) enum Effect {
    /// Nothing, as it has their events.
    Known,
    Apply(Vec<Delta>),
    /// It needs only their version, and listeners are told of the change.
    Announce,
    /// It needs only their version, which is the first that it hears of the document.
    Record,
}

/// What reading a document has shown to be wrong with it.
pub(super) struct Losses {
    /// Whether the store lacks events that the node had.
    pub(super) has_lost: bool,
    pub(super) has_new_damage: bool,
}

/// What [`Follower::run_timers`] has found.
#[derive(Default)]
struct Unneeded {
    idle: Vec<DocId>,
    /// Documents that the node waits for, and that are no longer read.
    unloaded: Vec<DocId>,
}

pub(in crate::lane::driver) struct Follower {
    lane: usize,
    store: Arc<dyn SharedStore>,
    mailbox: Arc<Mailbox>,
    set: WorkingSet,
    /// Commands that wait until their documents are followed, and since when.
    commands: SortedMap<DocId, Vec<(Millis, Command)>>,
    /// The documents for the next fetch, and the subscriptions that must begin before it.
    wanted: SortedMap<DocId, Purpose>,
    subscribing: Vec<BoxFuture<'static, ()>>,
    /// The documents in the fetch that is running, apart from those that are only checked.
    fetching: Option<SortedMap<DocId, Purpose>>,
    /// The documents that the present check has not reached yet.
    unchecked: Vec<DocId>,
    is_checking_prefixes: bool,
    /// The prefixes that are listed again in a new generation. Until then, their horizons mean nothing.
    relisting: SortedSet<String>,
    /// The documents with updates that wait for an earlier one, and when they are fetched.
    gaps: SortedSet<DocId>,
    gaps_at: Option<Millis>,
    tick_at: Millis,
    /// `None` if a check is due at once.
    checked_at: Option<Millis>,
    swept_at: Millis,
    signals: Vec<Signal>,
    /// The documents that the node waits for.
    loading: SortedSet<DocId>,
    failed_fetches: Retries<Purpose>,
    failed_loads: Retries<()>,
    damage: Damage,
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
            commands: SortedMap::new(),
            wanted: SortedMap::new(),
            subscribing: Vec::new(),
            fetching: None,
            unchecked: Vec::new(),
            is_checking_prefixes: false,
            relisting: SortedSet::new(),
            gaps: SortedSet::new(),
            gaps_at: None,
            tick_at: 0,
            checked_at: None,
            swept_at: 0,
            signals: Vec::new(),
            loading: SortedSet::new(),
            failed_fetches: Retries::default(),
            failed_loads: Retries::default(),
            damage: Damage::default(),
            lost: Vec::new(),
        }
    }

    pub(in crate::lane::driver) fn store(&self) -> &dyn SharedStore {
        &*self.store
    }

    pub(in crate::lane::driver) fn mailbox(&self) -> &Arc<Mailbox> {
        &self.mailbox
    }

    pub(in crate::lane::driver) fn shared_store(&self) -> Arc<dyn SharedStore> {
        Arc::clone(&self.store)
    }

    pub(in crate::lane::driver) fn deadline(&self) -> Millis {
        self.gaps_at.map_or(self.tick_at, |at| at.min(self.tick_at))
    }

    pub(super) fn has_outage(&self) -> bool {
        self.store.outage().is_some()
    }

    pub(super) fn generation(&self) -> u64 {
        self.queries.generation()
    }

    /// If the store has a new generation, doubts all documents and starts all queries again. Returns whether it has.
    pub(super) fn follow_generation(&mut self, now: Millis, node: &Node) -> bool {
        if !self.queries.follow_generation() {
            return false;
        }
        for (doc, purpose) in self.fetching.take().unwrap_or_default() {
            self.wanted.entry(doc).or_default().add(purpose);
        }
        // The documents in memory go first, because they may have edits that wait.
        let (first, others): (Vec<_>, Vec<_>) =
            self.set.all_docs().into_iter().partition(|doc| node.is_in_use(doc));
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

    /// Notes that a delta of a document is about to be stored, and returns the commit that it follows. The delta of a doubted
    /// document is left to the comparison and gets `None`, unless it has a guard, which the store refuses as outdated.
    pub(in crate::lane::driver) fn predecessor_of_next(
        &mut self,
        doc: &DocId,
        has_guard: bool,
    ) -> Option<Predecessor> {
        self.set.mark_written(doc);
        if self.set.awaits_head(doc) {
            self.want(doc);
        }
        if self.set.is_doubted(doc) {
            return has_guard.then(Predecessor::default);
        }
        Some(Predecessor::new(self.generation(), self.set.seq(doc)))
    }

    pub(super) fn is_doubted(&self, doc: &DocId) -> bool {
        self.set.is_doubted(doc)
    }

    /// What the store has of a doubted document, once it has answered.
    pub(super) fn stored(&self, doc: &DocId) -> Option<Stored> {
        self.set.stored(doc)
    }

    /// Ends the doubt about a document.
    pub(super) fn settle(&mut self, doc: &DocId) {
        self.set.settle(doc);
    }

    /// Counts the stored commits of an offloaded document as applied if it has all their events, so that its guard holds.
    /// Returns whether it has.
    pub(super) fn adopt_if_known(&mut self, node: &Node, doc: &DocId, stored: &Stored) -> bool {
        let is_known = node.version(doc).is_some_and(|here| here.covers(&stored.version));
        if is_known {
            self.set.advance(doc, stored.seq);
        }
        is_known
    }

    /// Queues all that a document in memory has beyond `base`. If the store `has_lost` some of that, see
    /// [`SharedStore::rescue`].
    pub(super) fn store_again(
        &mut self,
        node: &mut Node,
        batch: &mut WriteBatch,
        doc: &DocId,
        base: &VersionVector,
        has_lost: bool,
    ) {
        node.lower_durable(doc, base);
        let (Some(content), Some(kind)) = (node.doc(doc), node.kind(doc)) else { return };
        if base.covers(content.version()) {
            return;
        }
        let delta = Arc::new(content.delta_since(base));
        if has_lost {
            self.lost.push(Record { doc: doc.clone(), kind, delta: Arc::clone(&delta), stamp: None });
        }
        batch.replace(doc.clone(), kind, delta);
    }

    /// Whether a document in memory has yet to be read back. During an outage, nothing waits for that.
    fn awaits_read_back(&self, node: &Node, doc: &DocId) -> bool {
        self.set.read_back(doc) != ReadBack::Done && node.doc(doc).is_some() && self.store.outage().is_none()
    }

    /// Starts to read back those of these documents for which that is due.
    ///
    /// A written document is read back before the lane forgets it. If a row was damaged while the document was in memory,
    /// the commits that build on that row could not be read again, and the lane may have the last good copy.
    pub(super) fn read_back(&mut self, node: &Node, mut docs: Vec<DocId>) {
        docs.retain(|doc| {
            self.awaits_read_back(node, doc)
                && !is_unsaved(node, doc)
                && self.set.step_read_back(doc, ReadBack::Due, ReadBack::Running)
        });
        if !docs.is_empty() {
            self.queries.read_back(docs);
        }
    }

    /// Has a document read back in which a daemon has found damage.
    pub(super) fn suspect(&mut self, doc: DocId) {
        self.damage.suspect(doc);
    }

    pub(super) fn finish_read_back(&mut self, docs: &[DocId]) {
        for doc in docs {
            self.set.step_read_back(doc, ReadBack::Running, ReadBack::Done);
        }
    }

    /// Stores again what a damaged document has beyond its `readable` version.
    pub(super) fn mend(
        &mut self,
        node: &mut Node,
        batch: &mut WriteBatch,
        doc: DocId,
        readable: &VersionVector,
    ) {
        if node.doc(&doc).is_none() || self.set.is_doubted(&doc) {
            // Nothing of it can be queued now.
            self.suspect(doc);
        } else if node.durable(&doc).is_some_and(|durable| !readable.covers(durable)) {
            tracing::error!(%doc, "a document in the database is damaged; the copy in memory is stored again");
            self.store_again(node, batch, &doc, readable, false);
        }
    }

    /// The documents that a stopping lane waits for.
    pub(super) fn unsettled(&self, node: &Node) -> Vec<DocId> {
        let is_awaited = |doc: &&DocId| {
            is_unsaved(node, doc)
                || self.awaits_read_back(node, doc)
                || self.set.is_doubted(doc) && node.is_in_use(doc)
        };
        self.set.written_or_doubted().filter(is_awaited).cloned().collect()
    }

    /// Takes no more reports, and tells the store if edits are left that only this lane could have queued again.
    pub(in crate::lane::driver) fn close(&self, node: &Node) {
        let is_outdated =
            self.mailbox.close().iter().any(|(_, report)| matches!(report, Report::Outdated(..)));
        // The store itself reports the deltas that are still in its queue.
        let is_dropped = |doc: &DocId| is_unsaved(node, doc) && (is_outdated || self.set.is_doubted(doc));
        if self.set.written_or_doubted().any(is_dropped) {
            self.store.mark_dropped_edits();
        }
    }

    /// Asks the other daemons for the presence in all that this lane follows.
    pub(super) fn join_again(&mut self) {
        let (docs, prefixes) = (self.set.named().into_iter(), self.set.all_prefixes().into_iter());
        let topics = docs.map(Topic::Doc).chain(prefixes.map(Topic::Prefix));
        self.signals.extend(topics.map(|topic| Signal::Joined(self.lane, topic)));
    }

    /// Sends a broadcast to the daemons that share the store.
    pub(in crate::lane::driver) fn relay(&mut self, broadcast: &Broadcast) {
        self.signals.push(Signal::Broadcast(broadcast.clone()));
    }

    /// Whether a document is followed, or is about to be.
    pub(super) fn hears(&self, doc: &DocId) -> bool {
        self.set.hears(doc)
    }

    /// Whether the node knows what the store has of all these documents.
    pub(super) fn knows(&self, needs: &Interest) -> bool {
        needs.prefixes.iter().all(|prefix| self.set.is_listed(prefix))
            && needs.names.iter().all(|doc| self.set.is_followed(doc))
    }

    /// The number of the last commit to a document that the node has applied.
    pub(in crate::lane::driver) fn last_commit(&self, doc: &DocId) -> u64 {
        self.set.seq(doc)
    }

    pub(super) fn has_gap(&self, doc: &DocId) -> bool {
        self.set.has_gap(doc)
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
    fn follow(&mut self, doc: &DocId) -> bool {
        let is_followed = self.set.is_followed(doc);
        if !is_followed && !self.set.is_subscribed(doc) {
            let (subscription, begun) = self.store.subscribe(&Topic::Doc(doc.clone()));
            self.set.set_subscription(doc, subscription);
            self.subscribing.push(begun);
            self.wanted.entry(doc.clone()).or_default().is_joining = true;
        }
        is_followed
    }

    /// Counts a link that needs a document, and follows the document.
    pub(super) fn hold(&mut self, doc: &DocId) {
        self.set.hold(doc);
        self.follow(doc);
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

    /// Stops counting a link that has held these documents and prefixes.
    pub(super) fn release(&mut self, now: Millis, names: &SortedSet<DocId>, prefixes: &SortedSet<String>) {
        names.iter().for_each(|doc| self.set.release(now, doc));
        prefixes.iter().for_each(|prefix| self.set.release_prefix(now, prefix));
    }

    pub(super) fn finish_listing(&mut self, prefix: String, horizon: u64) {
        self.relisting.remove(&prefix);
        self.set.set_horizon(&prefix, horizon);
        self.signals.push(Signal::Joined(self.lane, Topic::Prefix(prefix)));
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

    /// Keeps an update until it is next in order.
    pub(super) fn receive(&mut self, doc: &DocId, update: Update) {
        self.set.receive(doc, update);
    }

    /// Like [`receive`](Self::receive), for a commit of this lane.
    pub(super) fn receive_own(&mut self, doc: &DocId, update: Update) {
        self.set.mark_stored(doc, &update.version);
        self.set.receive(doc, update);
    }

    /// Takes the commits to a document that are next in order, and counts them as applied. While the document is offloaded or
    /// being loaded, they wait. If one is missing, it is fetched soon.
    pub(super) fn next_commits(&mut self, now: Millis, node: &Node, doc: &DocId) -> Option<Commits> {
        let is_resident = node.doc(doc).is_some();
        if !is_resident && node.is_in_use(doc) {
            return None;
        }
        while let Some(Update { after, seq, kind, version, deltas }) = self.set.next_update(doc) {
            let takes_deltas = is_resident && kind != Kind::DELETED && node.kind(doc) == Some(kind);
            let effect = if !takes_deltas {
                if after > 0 || self.set.is_followed(doc) { Effect::Announce } else { Effect::Record }
            } else if node.version(doc).is_some_and(|here| here.covers(&version)) {
                Effect::Known
            } else if let Some(deltas) = deltas {
                Effect::Apply(deltas)
            } else {
                self.want(doc);
                continue;
            };
            self.set.advance(doc, seq);
            return Some(Commits { kind, version, effect });
        }
        if self.set.has_gap(doc) {
            self.gaps.insert(doc.clone());
            self.gaps_at.get_or_insert(now + GAP_PATIENCE);
        }
        None
    }

    /// Reads a document for the node, and posts it to the mailbox.
    pub(in crate::lane::driver) fn load(&mut self, doc: DocId) {
        self.loading.insert(doc.clone());
        self.queries.load(doc);
    }

    /// Records that a document was read, before the node gets it.
    pub(super) fn finish_load(&mut self, node: &Node, doc: &DocId, loaded: &Loaded) -> Losses {
        let Loaded { read, seq, damage } = loaded;
        let nothing = VersionVector::new();
        let version = read.as_ref().map_or(&nothing, |(content, _)| content.version());
        let is_same_kind = read.as_ref().is_none_or(|(content, _)| node.kind(doc) == Some(content.kind()));
        let has_lost = is_same_kind && node.version(doc).is_some_and(|had| !version.covers(had));
        if has_lost && damage.is_none() {
            // The clients that have the lost events assume that they are here.
            self.store.reconnect_clients();
        }
        self.set.mark_stored(doc, version);
        self.loading.remove(doc);
        if self.failed_loads.forget(doc) {
            self.store.set_read_failure(doc, None);
        }
        self.set.advance(doc, *seq);
        Losses { has_lost, has_new_damage: self.damage.record(doc, *seq, damage.as_deref()) }
    }

    /// Fetches a document anew that the node has dropped. Until then it counts as damaged, and not as absent.
    pub(super) fn mark_dropped(&mut self, now: Millis, doc: &DocId) {
        self.damage.record(doc, u64::MAX, Some(""));
        self.doubt(now, doc);
        self.store.reconnect_clients();
    }

    /// Whether the store has commits to a document, none of which can be read.
    pub(in crate::lane::driver) fn is_wholly_damaged(&self, node: &Node, doc: &DocId) -> bool {
        // Before it is loaded, a document without any rows has commits but no events.
        let lacks_rows = || self.set.seq(doc) > 0 && node.kind(doc).is_some() && !node.is_in_use(doc);
        node.version(doc).is_none_or(VersionVector::is_empty) && (self.damage.contains(doc) || lacks_rows())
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

    /// Publishes this turn's presence and other signals, and starts the next fetch unless one is running.
    pub(super) fn flush(&mut self, now: Millis, node: &mut Node) {
        while let Some(presence) = node.poll_presence(now) {
            self.signals.push(Signal::Presence(presence));
        }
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
        let mut purposes = SortedMap::new();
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
            false => Want { known: self.set.seq(&doc), with_deltas: node.is_in_use(&doc), doc },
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
        mut found: Vec<(DocId, Update)>,
        prefixes: &DeletedPrefixes,
    ) -> Vec<Command> {
        found.retain(|(doc, update)| !prefixes.is_dead(doc, update.kind));
        let (mut purposes, mut found) =
            (self.fetching.take().unwrap_or_default(), SortedMap::from_iter(found));
        let (mut has_gone_back, mut commands) = (false, Vec::new());
        for Want { doc, known, .. } in wants {
            let (purpose, update) = (purposes.remove(doc).unwrap_or_default(), found.remove(doc));
            let seq = update.as_ref().map_or(*known, |update| update.seq);
            if self.failed_fetches.forget(doc) {
                self.store.set_read_failure(doc, None);
            }
            if seq == 0 {
                self.damage.record(doc, seq, None);
            }
            // The rows of a deleted prefix disappear on purpose.
            if seq < *known && prefixes.is_dead(doc, Kind::DOC) {
                self.set.forget_commits(doc);
            } else if seq < *known {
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
                self.signals.push(Signal::Joined(self.lane, Topic::Doc(doc.clone())));
                commands.extend(self.commands.remove(doc).into_iter().flatten().map(|(_, command)| command));
            }
        }
        if has_gone_back {
            self.queries.report_lost_commit();
        }
        commands
    }

    /// Forgets the numbers of the commits to the dead documents that the node no longer has.
    pub(in crate::lane::driver) fn forget_dead_commits(&mut self, node: &Node) {
        for doc in self.set.all_docs() {
            if node.deleted_prefixes().is_dead(&doc, Kind::DOC) && node.version(&doc).is_none() {
                self.set.forget_commits(&doc);
            }
        }
    }

    pub(super) fn check_now(&mut self) {
        (self.checked_at, self.tick_at) = (None, 0);
        self.failed_fetches.hurry();
        self.failed_loads.hurry();
    }

    /// Looks for commits that the bus has not delivered. The loss of a last message leaves no gap to notice.
    fn check(&mut self, now: Millis) {
        for doc in self.damage.take_changed(&self.set) {
            self.doubt(now, &doc);
        }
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

    /// Does what is due, and has the node release the documents that nobody needs any more. `is_awaited` tells of uses
    /// other than links and requests.
    pub(super) fn handle_timeout(
        &mut self,
        now: Millis,
        node: &mut Node,
        quotas: &Quotas,
        is_awaited: &dyn Fn(&DocId) -> bool,
    ) {
        let Unneeded { idle, unloaded } = self.run_timers(now, is_awaited);
        let (kept, mut idle): (Vec<_>, Vec<_>) =
            idle.into_iter().partition(|doc| self.awaits_read_back(node, doc));
        self.read_back(node, kept);
        let suspects = self.damage.take_suspects(node, &self.set);
        if !suspects.is_empty() {
            self.queries.read_back_suspects(suspects);
        }
        for doc in unloaded {
            node.loaded(now, &doc, None);
            idle.push(doc);
        }
        let released = node.release_idle(idle);
        quotas.forget(&released);
        self.forget(released);
    }

    fn run_timers(&mut self, now: Millis, is_awaited: &dyn Fn(&DocId) -> bool) -> Unneeded {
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
        for purpose in
            self.wanted.values_mut().chain(self.fetching.iter_mut().flat_map(SortedMap::values_mut))
        {
            purpose.refreshes.retain(|(since, _)| now < since + REQUEST_PATIENCE);
        }
    }

    /// Stops following documents that the node has released.
    fn forget(&mut self, docs: Vec<DocId>) {
        for doc in &docs {
            self.set.forget(doc);
            if self.failed_fetches.forget(doc) | self.failed_loads.forget(doc) {
                self.store.set_read_failure(doc, None);
            }
        }
    }
}

/// Whether the node has events of a document that it does not know to be durable.
fn is_unsaved(node: &Node, doc: &DocId) -> bool {
    let is_saved = |version: &VersionVector| {
        node.durable(doc).map_or(version.is_empty(), |durable| durable.covers(version))
    };
    !node.version(doc).is_none_or(is_saved)
}
