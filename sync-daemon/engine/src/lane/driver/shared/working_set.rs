//! [`WorkingSet`]: the documents and prefixes that a lane follows, and how far it has come in each. It does no I/O.

use crdt::VersionVector;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Kind, Millis};
use sync_daemon_store::storage::shared::{Subscription, Update};
use tokio::sync::oneshot;

/// How long a document or a prefix is followed after its last use.
const LINGER: Millis = 10_000;
/// How many updates of one document may wait. If more arrive, the store is asked for them later.
const MAX_WAITING_UPDATES: usize = 1024;

/// Who needs a document or a prefix.
#[derive(Debug, Default)]
struct Demand {
    links: usize,
    last_used: Option<Millis>,
}

impl Demand {
    fn is_active(&self, now: Millis) -> bool {
        self.links > 0 || self.last_used.is_some_and(|at| now < at + LINGER)
    }

    fn release(&mut self, now: Millis) {
        (self.links, self.last_used) = (self.links.saturating_sub(1), Some(now));
    }
}

#[derive(Debug, Default)]
struct Tracked {
    /// The number of the last commit that the node has applied.
    seq: u64,
    /// Updates that are not applied yet.
    inbox: Vec<Update>,
    demand: Demand,
    /// Its own subscription, which it does not need within a followed prefix.
    subscription: Option<Subscription>,
    /// Whether the store was read after that subscription began.
    is_current: bool,
    /// Those who wait until `seq` has reached a number.
    refreshes: Vec<(u64, oneshot::Sender<()>)>,
    /// Whether this lane has queued deltas of it.
    is_written: bool,
    read_back: ReadBack,
    /// Present until the node's copy has been compared with the store.
    doubt: Option<Box<Doubt>>,
}

/// Whether the stored rows of a document were checked since this lane last added to them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ReadBack {
    #[default]
    Done,
    Due,
    Running,
}

#[derive(Debug, Default)]
struct Doubt {
    /// Whether the store has answered.
    is_fetched: bool,
    stored: Stored,
}

/// What the store has of a doubted document.
#[derive(Clone, Debug, Default)]
pub(super) struct Stored {
    /// `None` if it has nothing.
    pub(super) kind: Option<Kind>,
    pub(super) seq: u64,
    pub(super) version: VersionVector,
}

#[derive(Debug)]
struct Prefix {
    demand: Demand,
    _subscription: Subscription,
    /// Where in the change feed the next check starts; `None` until the prefix is listed.
    horizon: Option<u64>,
}

/// What [`WorkingSet::sweep`] has found.
#[derive(Default)]
pub(super) struct Sweep {
    /// Documents that nobody needs.
    pub(super) idle: Vec<DocId>,
    /// Documents that are needed, but whose prefix is no longer followed.
    pub(super) uncovered: Vec<DocId>,
}

#[derive(Debug, Default)]
pub(super) struct WorkingSet {
    docs: SortedMap<DocId, Tracked>,
    prefixes: SortedMap<String, Prefix>,
}

impl WorkingSet {
    fn entry(&mut self, doc: &DocId) -> &mut Tracked {
        self.docs.entry(doc.clone()).or_default()
    }

    fn prefixes_of<'a>(&'a self, doc: &'a DocId) -> impl Iterator<Item = &'a Prefix> {
        let name = doc.as_str();
        let lengths = if self.prefixes.is_empty() { 0..0 } else { 0..name.len() + 1 };
        lengths.filter_map(move |length| self.prefixes.get(name.get(..length)?))
    }

    /// Whether the node knows what the store has of a document, and hears of its changes.
    pub(super) fn is_followed(&self, doc: &DocId) -> bool {
        self.docs.get(doc).is_some_and(|tracked| tracked.is_current)
            || self.prefixes_of(doc).any(|prefix| prefix.horizon.is_some())
    }

    /// Whether a document is followed, or is about to be.
    pub(super) fn hears(&self, doc: &DocId) -> bool {
        self.is_subscribed(doc) || self.prefixes_of(doc).next().is_some()
    }

    pub(super) fn is_subscribed(&self, doc: &DocId) -> bool {
        self.docs.get(doc).is_some_and(|tracked| tracked.subscription.is_some())
    }

    pub(super) fn is_listed(&self, prefix: &str) -> bool {
        self.prefixes.get(prefix).is_some_and(|prefix| prefix.horizon.is_some())
    }

    pub(super) fn seq(&self, doc: &DocId) -> u64 {
        self.docs.get(doc).map_or(0, |tracked| tracked.seq)
    }

    pub(super) fn touch(&mut self, now: Millis, doc: &DocId) {
        self.entry(doc).demand.last_used = Some(now);
    }

    pub(super) fn hold(&mut self, doc: &DocId) {
        self.entry(doc).demand.links += 1;
    }

    pub(super) fn release(&mut self, now: Millis, doc: &DocId) {
        self.entry(doc).demand.release(now);
    }

    /// Counts a link that needs a prefix. If the prefix is new, `subscribe` is called.
    pub(super) fn hold_prefix(&mut self, prefix: &str, subscribe: impl FnOnce() -> Subscription) {
        let new = || Prefix { demand: Demand::default(), _subscription: subscribe(), horizon: None };
        self.prefixes.entry(prefix.to_owned()).or_insert_with(new).demand.links += 1;
    }

    pub(super) fn release_prefix(&mut self, now: Millis, prefix: &str) {
        if let Some(prefix) = self.prefixes.get_mut(prefix) {
            prefix.demand.release(now);
        }
    }

    pub(super) fn set_subscription(&mut self, doc: &DocId, subscription: Subscription) {
        self.entry(doc).subscription = Some(subscription);
    }

    /// Records that the store was read after a document's subscription began.
    pub(super) fn mark_current(&mut self, doc: &DocId) {
        let tracked = self.entry(doc);
        tracked.is_current = tracked.subscription.is_some();
    }

    pub(super) fn set_horizon(&mut self, prefix: &str, horizon: u64) {
        if let Some(prefix) = self.prefixes.get_mut(prefix) {
            prefix.horizon = Some(horizon);
        }
    }

    /// The documents that are followed by name.
    pub(super) fn named(&self) -> Vec<DocId> {
        self.docs.iter().filter(|(_, tracked)| tracked.is_current).map(|(doc, _)| doc.clone()).collect()
    }

    pub(super) fn all_docs(&self) -> Vec<DocId> {
        self.docs.keys().cloned().collect()
    }

    pub(super) fn all_prefixes(&self) -> Vec<String> {
        self.prefixes.keys().cloned().collect()
    }

    /// Whether a link or a recent request needs a document.
    pub(super) fn is_needed(&self, now: Millis, doc: &DocId) -> bool {
        self.docs.get(doc).is_some_and(|tracked| tracked.demand.is_active(now))
            || self.prefixes_of(doc).next().is_some()
    }

    /// The listed prefixes, and the earliest of their horizons.
    pub(super) fn listed(&self) -> Option<(Vec<String>, u64)> {
        let listed = self.prefixes.iter().filter_map(|(name, prefix)| Some((name.clone(), prefix.horizon?)));
        let (names, horizons): (Vec<String>, Vec<u64>) = listed.unzip();
        Some((names, horizons.into_iter().min()?))
    }

    pub(super) fn receive(&mut self, doc: &DocId, update: Update) {
        let tracked = self.entry(doc);
        if tracked.inbox.len() >= MAX_WAITING_UPDATES {
            tracked.inbox.clear(); // This update now shows the gap.
        }
        tracked.inbox.push(update);
    }

    /// Takes the updates that continue from the last applied commit, merged into one.
    pub(super) fn next_update(&mut self, doc: &DocId) -> Option<Update> {
        let Tracked { seq, inbox, .. } = self.docs.get_mut(doc)?;
        inbox.sort_by_key(|update| (update.after.max(*seq), update.deltas.is_none()));
        let mut next: Option<Update> = None;
        for update in std::mem::take(inbox) {
            let reached = next.as_ref().map_or(*seq, |next| next.seq);
            match (&mut next, update) {
                (_, update) if update.seq <= reached => {}
                (_, update) if update.after > reached => inbox.push(update),
                (None, update) => next = Some(update),
                (
                    Some(Update { seq, kind, version, deltas: Some(deltas), .. }),
                    Update { seq: later, kind: new_kind, version: more, deltas: Some(added), .. },
                ) => {
                    (*seq, *kind) = (later, new_kind);
                    version.merge(&more);
                    deltas.extend(added);
                }
                (Some(_), update) => inbox.push(update),
            }
        }
        next
    }

    /// Whether updates wait for an earlier one, or the document is doubted.
    pub(super) fn has_gap(&self, doc: &DocId) -> bool {
        self.docs.get(doc).is_some_and(|tracked| !tracked.inbox.is_empty() || tracked.doubt.is_some())
    }

    /// Records that the node has all commits up to this one.
    pub(super) fn advance(&mut self, doc: &DocId, seq: u64) {
        let tracked = self.entry(doc);
        tracked.seq = tracked.seq.max(seq);
        for (_, reply) in tracked.refreshes.extract_if(.., |(wanted, _)| *wanted <= tracked.seq) {
            let _ = reply.send(());
        }
    }

    /// Forgets the commit numbers of a document, because the store may have gone back. Returns those who waited for one.
    pub(super) fn doubt(&mut self, doc: &DocId) -> Vec<oneshot::Sender<()>> {
        self.step_read_back(doc, ReadBack::Running, ReadBack::Due);
        let tracked = self.entry(doc);
        (tracked.seq, tracked.inbox, tracked.doubt) = (0, Vec::new(), Some(Box::default()));
        tracked.refreshes.drain(..).map(|(_, reply)| reply).collect()
    }

    fn doubt_of(&self, doc: &DocId) -> Option<&Doubt> {
        self.docs.get(doc)?.doubt.as_deref()
    }

    pub(super) fn is_doubted(&self, doc: &DocId) -> bool {
        self.doubt_of(doc).is_some()
    }

    /// Whether a document is doubted, and the store has yet to say what it has.
    pub(super) fn awaits_head(&self, doc: &DocId) -> bool {
        self.doubt_of(doc).is_some_and(|doubt| !doubt.is_fetched)
    }

    /// Takes the store's answer about all commits to a doubted document.
    pub(super) fn set_head(&mut self, doc: &DocId, head: Option<&Update>) {
        let Some(doubt) = &mut self.entry(doc).doubt else { return };
        doubt.is_fetched = true;
        if let Some(head) = head {
            (doubt.stored.kind, doubt.stored.seq) = (Some(head.kind), head.seq);
            doubt.stored.version.merge(&head.version);
        }
    }

    /// Records that the store has these events now, which its answer about a doubted document may not show.
    pub(super) fn mark_stored(&mut self, doc: &DocId, version: &VersionVector) {
        if let Some(doubt) = &mut self.entry(doc).doubt {
            doubt.stored.version.merge(version);
        }
    }

    pub(super) fn stored(&self, doc: &DocId) -> Option<Stored> {
        self.doubt_of(doc).filter(|doubt| doubt.is_fetched).map(|doubt| doubt.stored.clone())
    }

    pub(super) fn settle(&mut self, doc: &DocId) {
        self.entry(doc).doubt = None;
    }

    pub(super) fn mark_written(&mut self, doc: &DocId) {
        let tracked = self.entry(doc);
        tracked.is_written = true;
        if tracked.seq > 0 {
            tracked.read_back = ReadBack::Due;
        }
    }

    pub(super) fn read_back(&self, doc: &DocId) -> ReadBack {
        self.docs.get(doc).map(|tracked| tracked.read_back).unwrap_or_default()
    }

    /// Moves a document from one step of reading back to another. Returns `false` if it is not at the first.
    pub(super) fn step_read_back(&mut self, doc: &DocId, from: ReadBack, to: ReadBack) -> bool {
        let tracked = self.docs.get_mut(doc).filter(|tracked| tracked.read_back == from);
        tracked.map(|tracked| tracked.read_back = to).is_some()
    }

    pub(super) fn written_or_doubted(&self) -> impl Iterator<Item = &DocId> {
        self.docs
            .iter()
            .filter(|(_, tracked)| tracked.is_written || tracked.doubt.is_some())
            .map(|(doc, _)| doc)
    }

    /// Replies once the node has all commits up to this one.
    pub(super) fn reply_at(&mut self, doc: &DocId, seq: u64, reply: oneshot::Sender<()>) {
        self.entry(doc).refreshes.push((seq, reply));
        self.advance(doc, 0);
    }

    /// Drops the prefixes that nobody needs, and sorts out the documents. `is_awaited` tells of other uses.
    pub(super) fn sweep(&mut self, now: Millis, is_awaited: &dyn Fn(&DocId) -> bool) -> Sweep {
        self.prefixes.retain(|_, prefix| prefix.demand.is_active(now) || prefix.horizon.is_none());
        let mut sweep = Sweep::default();
        for (doc, tracked) in self.docs.iter().filter(|(doc, _)| self.prefixes_of(doc).next().is_none()) {
            let is_joining = tracked.subscription.is_some() && !tracked.is_current;
            if !(is_joining || tracked.doubt.is_some() || tracked.demand.is_active(now) || is_awaited(doc)) {
                sweep.idle.push(doc.clone());
            } else if tracked.subscription.is_none() {
                sweep.uncovered.push(doc.clone());
            }
        }
        // A name that was only asked for must not stay for as long as its prefix does.
        self.docs.retain(|doc, tracked| {
            let is_blank = tracked.seq == 0 && tracked.subscription.is_none() && tracked.inbox.is_empty();
            !is_blank
                || tracked.is_written
                || tracked.doubt.is_some()
                || tracked.demand.is_active(now)
                || is_awaited(doc)
        });
        sweep
    }

    /// Goes on following a document as if the store had nothing of it.
    pub(super) fn forget_commits(&mut self, doc: &DocId) {
        let Some(Tracked { demand, subscription, is_current, refreshes, .. }) = self.docs.remove(doc) else {
            return;
        };
        for (_, reply) in refreshes {
            let _ = reply.send(());
        }
        self.docs.insert(doc.clone(), Tracked { demand, subscription, is_current, ..Tracked::default() });
    }

    pub(super) fn forget(&mut self, doc: &DocId) {
        self.docs.remove(doc);
    }
}

#[cfg(test)]
mod tests {
    use crdt::Delta;

    use super::*;

    fn update(after: u64, seq: u64, has_deltas: bool) -> Update {
        let deltas = has_deltas.then(|| vec![Delta { body: vec![seq as u8], ..Delta::default() }]);
        Update { after, seq, kind: Kind::DOC, version: VersionVector::new(), deltas }
    }

    #[test]
    fn updates_are_applied_once_and_in_order() {
        let (mut set, doc) = (WorkingSet::default(), "a".parse().unwrap());
        for (after, seq) in [(2, 3), (4, 5), (1, 2), (2, 3)] {
            set.receive(&doc, update(after, seq, true));
        }
        assert!(set.next_update(&doc).is_none() && set.has_gap(&doc));
        set.receive(&doc, update(0, 1, true));
        set.receive(&doc, update(3, 4, false));
        let next = set.next_update(&doc).unwrap();
        assert_eq!(Vec::from_iter(next.deltas.unwrap().iter().map(|delta| delta.body[0])), [1, 2, 3]);
        set.advance(&doc, next.seq);
        assert!(set.next_update(&doc).is_some_and(|next| next.seq == 4 && next.deltas.is_none()));
    }

    #[test]
    fn a_document_in_use_outlives_its_prefix() {
        let (mut set, [used, unused]) =
            (WorkingSet::default(), ["a/1", "a/2"].map(|name| name.parse().unwrap()));
        set.hold_prefix("a/", || Box::new(()));
        assert!(set.hears(&used) && !set.is_followed(&used));
        set.set_horizon("a/", 1);
        set.advance(&used, 1);
        set.advance(&unused, 1);
        set.release_prefix(0, "a/");
        assert!(set.sweep(LINGER - 1, &|_| false).idle.is_empty() && set.is_followed(&unused));
        let sweep = set.sweep(LINGER, &|doc| *doc == used);
        assert_eq!((sweep.uncovered, sweep.idle), (vec![used], vec![unused]));
    }
}
