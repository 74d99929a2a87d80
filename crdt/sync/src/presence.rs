//! Presence: small values, such as cursors, that are never stored and expire unless they are renewed. Only a
//! replica's latest value in a document counts.

mod relay;

use std::sync::Arc;

use crdt_core::ReplicaId;
use crdt_core::internal::sorted::{SortedMap, SortedSet};

use crate::docs::Docs;
use crate::frame::{AGE_STEP, Frame};
use crate::io::Outputs;
use crate::link::presence::{Key, MAX_PRESENCES};
use crate::link::{Fault, Link, Links};
use crate::quota::Quota;
use crate::{
    Config, DocId, Document, Kind, LinkId, MAX_PRESENCE_BYTES, Millis, Output, Role, SMALL_PRESENCE_BYTES,
};

pub use relay::RelayedPresence;

/// The maximum number of documents in which one replica is present.
pub(crate) const MAX_PRESENCES_OF_ONE: usize = 1024;
/// The maximum size of all values over [`SMALL_PRESENCE_BYTES`] together.
const MAX_LARGE_PRESENCES_BYTES: usize = 32 << 20;

/// One replica's presence in one document.
#[derive(Clone, Debug)]
struct PresenceState {
    /// Increased by the owner with every renewal.
    clock: u64,
    /// `None` after it has ended; kept until it expires, so that older messages cannot revive it.
    value: Option<Vec<u8>>,
    expires: Millis,
    /// When it was last sent on all links.
    flooded: Option<Millis>,
}

/// The subjects that are present in one document, by the ids that they use. Edits on other threads share it.
pub(crate) type Holders = Arc<SortedMap<ReplicaId, Arc<str>>>;

/// A message about one replica's presence.
#[derive(Clone, Debug)]
pub(crate) struct Update {
    pub(crate) key: Key,
    state: PresenceState,
    /// The subject for whom the replica's id is reserved while the presence lasts.
    pub(crate) holder: Option<Arc<str>>,
}

impl Update {
    /// An update without a holder, which lasts for `ttl`.
    pub(crate) fn new(now: Millis, key: Key, clock: u64, value: Option<Vec<u8>>, ttl: Millis) -> Self {
        Update { key, state: PresenceState::new(now, clock, value, ttl), holder: None }
    }

    pub(crate) fn held_by(self, holder: Option<Arc<str>>) -> Self {
        Update { holder, ..self }
    }
}

/// Everyone's presence in every document.
#[derive(Clone, Debug, Default)]
pub(crate) struct Presences {
    states: SortedMap<Key, PresenceState>,
    /// The same documents by replica, and how many each replica has.
    by_replica: SortedMap<ReplicaId, SortedSet<DocId>>,
    /// Whose presences these are, as far as that is known.
    holders: SortedMap<DocId, Holders>,
    quota: Quota,
    /// The total of [`PresenceState::large_bytes`].
    large_bytes: usize,
    /// Presences that were evicted to make room, to be reported by the next [`expire`](Self::expire).
    displaced: Vec<Key>,
    /// This node's id, once it has set a presence. Its own presences are never evicted.
    own: Option<ReplicaId>,
    /// Where the clock of a new presence of our own starts.
    first_clock: u64,
    /// Nothing expires before this.
    expire_at: Option<Millis>,
    renew_at: SortedMap<DocId, Millis>,
    /// The presences that the shell has yet to relay, if it [does that](crate::Node::relay_presence).
    to_relay: Option<SortedSet<Key>>,
}

/// What a message about presence changed.
#[derive(Debug, PartialEq, Eq)]
enum PresenceChange {
    /// Nothing: it was not newer than what is known, or there is no room for it.
    Stale,
    /// A renewal: it must be passed on, but the value is the same.
    Renewed,
    /// The value changed.
    Changed,
}

impl Presences {
    pub(crate) fn contains(&self, key: &Key) -> bool {
        self.states.contains_key(key)
    }

    pub(crate) fn holders(&self, doc: &DocId) -> Option<&Holders> {
        self.holders.get(doc)
    }

    pub(crate) fn holder(&self, doc: &DocId, replica: ReplicaId) -> Option<&Arc<str>> {
        self.holders.get(doc)?.get(&replica)
    }

    /// Records whose presence this is, until it expires.
    fn hold(&mut self, (doc, replica): &Key, subject: Arc<str>) {
        if self.holder(doc, *replica) != Some(&subject) {
            Arc::make_mut(self.holders.entry(doc.clone()).or_default()).insert(*replica, subject);
        }
    }

    /// Those in one document.
    fn within(&self, doc: &DocId) -> impl Iterator<Item = (&Key, &PresenceState)> {
        self.states.range((doc.clone(), ReplicaId::MIN)..).take_while(move |(key, _)| key.0 == *doc)
    }

    /// Applies a message; if two have the same clock, a value wins over an end.
    fn apply(&mut self, key: Key, state: PresenceState) -> PresenceChange {
        let freed = self.states.get(&key).map_or(0, PresenceState::large_bytes);
        if self.large_bytes - freed + state.large_bytes() > MAX_LARGE_PRESENCES_BYTES {
            return PresenceChange::Stale;
        }
        let Some(old) = self.states.get(&key) else {
            if state.value.is_none() || !self.make_room(key.1) {
                return PresenceChange::Stale;
            }
            self.by_replica.entry(key.1).or_default().insert(key.0.clone());
            self.quota.add(key.1, 1);
            self.insert(key, state);
            return PresenceChange::Changed;
        };
        if (old.clock, old.value.is_some()) >= (state.clock, state.value.is_some()) {
            return PresenceChange::Stale;
        }
        let state = PresenceState { flooded: old.flooded, ..state };
        let change = if old.value == state.value { PresenceChange::Renewed } else { PresenceChange::Changed };
        self.insert(key, state);
        change
    }

    /// Makes room for one more presence of a replica, if necessary by dropping one of the replica that has
    /// most.
    fn make_room(&mut self, of: ReplicaId) -> bool {
        if self.quota.of(of) >= MAX_PRESENCES_OF_ONE {
            return false;
        } else if self.states.len() < MAX_PRESENCES {
            return true;
        }
        let most = self.quota.victim_for(of, 1, self.own);
        let key = most.and_then(|most| Some((self.by_replica.get(&most)?.last()?.clone(), most)));
        let Some(key) = key else { return false };
        if self.remove(&key).is_some_and(|state| state.value.is_some()) {
            self.displaced.push(key);
            self.expire_at = Some(0);
        }
        true
    }

    fn remove(&mut self, key: &Key) -> Option<PresenceState> {
        let state = self.states.remove(key)?;
        self.large_bytes -= state.large_bytes();
        self.quota.remove(key.1, 1);
        if let Some(holders) = self.holders.get_mut(&key.0).filter(|holders| holders.contains_key(&key.1)) {
            Arc::make_mut(holders).remove(&key.1);
            if holders.is_empty() {
                self.holders.remove(&key.0);
            }
        }
        if let Some(docs) = self.by_replica.get_mut(&key.1) {
            docs.remove(&key.0);
            if docs.is_empty() {
                self.by_replica.remove(&key.1);
            }
        }
        Some(state)
    }

    fn insert(&mut self, key: Key, state: PresenceState) {
        self.expire_at = self.expire_at.into_iter().chain([state.expires]).min();
        self.large_bytes += state.large_bytes();
        self.large_bytes -= self.states.insert(key, state).map_or(0, |old| old.large_bytes());
    }

    /// Sets our own presence, to be renewed three times in its life.
    fn apply_own(&mut self, now: Millis, key: Key, value: Option<Vec<u8>>, ttl: Millis) -> PresenceChange {
        match value {
            Some(_) => self.renew_at.insert(key.0.clone(), now.saturating_add(ttl / 3)),
            None => self.renew_at.remove(&key.0),
        };
        let clock = self.states.get(&key).map_or(self.first_clock + 1, |old| old.clock.saturating_add(2));
        self.own = Some(key.1);
        self.apply(key, PresenceState::new(now, clock, value, ttl))
    }

    /// Makes the clocks of our own new presences start above this one.
    pub(crate) fn start_clocks_at(&mut self, clock: u64) {
        self.first_clock = clock;
    }

    /// Whether it has not been sent on all links for this long; it then counts as sent now.
    fn flood_due(&mut self, now: Millis, key: &Key, every: Millis) -> bool {
        let Some(state) = self.states.get_mut(key) else { return true };
        // The end is sent everywhere, because nothing renews it.
        let due = state.value.is_none() || state.flooded.is_none_or(|at| now >= at.saturating_add(every));
        if due {
            state.flooded = Some(now);
        }
        due
    }

    /// Removes expired presences. Returns those that still had a value, and those that were evicted.
    fn expire(&mut self, now: Millis) -> Vec<Key> {
        if self.expire_at.is_none_or(|at| at > now) {
            return Vec::new();
        }
        let mut ended = std::mem::take(&mut self.displaced);
        ended.retain(|key| self.states.get(key).is_none_or(|state| state.value.is_none())); // it may be back
        let over = self.states.iter().filter(|(_, state)| state.expires <= now);
        for key in over.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            if self.remove(&key).is_some_and(|state| state.value.is_some()) {
                ended.push(key);
            }
        }
        self.expire_at = self.states.values().map(|state| state.expires).min();
        ended
    }

    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        self.expire_at.into_iter().chain(self.renew_at.values().min().copied()).min()
    }
}

impl PresenceState {
    fn new(now: Millis, clock: u64, value: Option<Vec<u8>>, ttl: Millis) -> Self {
        PresenceState { clock, value, expires: now.saturating_add(ttl.max(1)), flooded: None }
    }

    /// The size of its value, if that is large.
    fn large_bytes(&self) -> usize {
        self.value.as_ref().map(Vec::len).filter(|bytes| *bytes > SMALL_PRESENCE_BYTES).unwrap_or(0)
    }

    /// How long ago its owner sent it, up to its maximum life.
    fn age(&self, now: Millis, ttl: Millis) -> Millis {
        ttl.saturating_sub(self.expires.saturating_sub(now))
    }
}

/// Spreading presence over links.
impl Presences {
    /// Sets or ends this node's own presence.
    pub(crate) fn set_own(
        &mut self,
        now: Millis,
        doc: &DocId,
        value: Option<Vec<u8>>,
        links: &mut Links,
        config: &Config,
    ) {
        let key = (doc.clone(), config.id);
        if self.apply_own(now, key.clone(), value, config.presence_ttl) != PresenceChange::Stale {
            self.spread(now, &key, None, links, config);
        }
    }

    /// Records an update that came over no link, and passes it on.
    pub(crate) fn publish(
        &mut self,
        now: Millis,
        update: Update,
        links: &mut Links,
        config: &Config,
        outputs: &mut Outputs,
    ) {
        if let Some(key) = self.record(update, outputs) {
            self.spread(now, &key, None, links, config);
        }
    }

    /// Records an update, and reports it if the value has changed. Returns its key unless it is stale.
    pub(crate) fn record(
        &mut self,
        Update { key, state, holder }: Update,
        outputs: &mut Outputs,
    ) -> Option<Key> {
        let value = state.value.clone();
        match self.apply(key.clone(), state) {
            PresenceChange::Stale => return None,
            PresenceChange::Renewed => {}
            PresenceChange::Changed => {
                outputs.push_back(Output::Presence { doc: key.0.clone(), from: key.1, value })
            }
        }
        if let Some(subject) = holder {
            self.hold(&key, subject);
        }
        Some(key)
    }

    /// Queues a presence on the links that want it and have not pruned its owner. From time to time it goes
    /// on pruned links too, because nothing else would repair a broken tree.
    pub(crate) fn spread(
        &mut self,
        now: Millis,
        key: &Key,
        from: Option<LinkId>,
        links: &mut Links,
        config: &Config,
    ) {
        if config.role == Role::Client && key.1 != config.id {
            return;
        }
        self.queue_relay(key);
        let everywhere = self.flood_due(now, key, config.presence_ttl / 3);
        links.for_each_wanting(&key.0, from, |link| {
            if everywhere || !link.tree.is_pruned_by_peer(key.1) {
                link.presence.push(now, key.clone());
            }
        });
    }

    /// Ends all presences of a client that has disconnected.
    pub(crate) fn end_all_of(
        &mut self,
        now: Millis,
        replica: ReplicaId,
        subject: Option<&Arc<str>>,
        links: &mut Links,
        config: &Config,
        outputs: &mut Outputs,
    ) {
        let is_theirs = |doc| self.holder(doc, replica).is_none_or(|holder| Some(holder) == subject);
        let theirs =
            self.states.iter().filter(|(key, s)| key.1 == replica && s.value.is_some() && is_theirs(&key.0));
        let ends: Vec<(Key, u64)> = theirs.map(|(key, s)| (key.clone(), s.clock)).collect();
        for (key, clock) in ends {
            let end = Update::new(now, key, clock.saturating_add(1), None, config.presence_ttl);
            self.publish(now, end, links, config, outputs);
        }
    }

    fn renew(&mut self, now: Millis, doc: &DocId, links: &mut Links, config: &Config) {
        let key = (doc.clone(), config.id);
        let value = self.states.get(&key).and_then(|state| state.value.clone());
        self.apply_own(now, key.clone(), value, config.presence_ttl);
        self.spread(now, &key, None, links, config);
    }

    /// Renews all of this node's presences. A peer that reconnects may have recorded them as ended.
    pub(crate) fn renew_all(&mut self, now: Millis, links: &mut Links, config: &Config) {
        for doc in Vec::from_iter(self.renew_at.keys().cloned()) {
            self.renew(now, &doc, links, config);
        }
    }

    /// Renews this node's presences that are due, and reports those of others that have expired.
    pub(crate) fn handle_timeout(
        &mut self,
        now: Millis,
        links: &mut Links,
        config: &Config,
        outputs: &mut Outputs,
    ) {
        let due = self.renew_at.iter().filter(|(_, at)| **at <= now);
        for doc in Vec::from_iter(due.map(|(doc, _)| doc.clone())) {
            self.renew(now, &doc, links, config);
        }
        for (doc, from) in self.expire(now) {
            outputs.push_back(Output::Presence { doc, from, value: None });
        }
    }

    /// Queues all presences that the peer on a link wants. A client sends only its own.
    pub(crate) fn queue_all(&self, now: Millis, link: &mut Link, config: &Config) {
        for key in self.states.keys() {
            if link.scope.wants(&key.0) && (config.role == Role::Daemon || key.1 == config.id) {
                link.presence.push(now, key.clone());
            }
        }
    }

    pub(crate) fn stage<D: Document>(
        &self,
        now: Millis,
        link: &mut Link,
        docs: &Docs<D>,
        config: &Config,
    ) -> Result<(), Fault> {
        let Some(key) = link.presence.next(now) else { return Ok(()) };
        let Some(state) = self.states.get(&key) else { return Ok(()) };
        let kind = link.kind_of(&key.0, docs);
        let doc = link.doc_index(&key.0, kind.unwrap_or(Kind::DOC))?;
        let replica = link.wire.replica_index(key.1)?;
        // With its age, a presence expires at the same time everywhere, whichever path it took.
        let age = state.age(now, config.presence_ttl) / AGE_STEP;
        let frame = Frame::Presence { doc, replica, clock: state.clock, age, value: state.value.clone() };

        let holder = self.holder(&key.0, key.1).filter(|_| link.handshake.wants_authors());
        let named = holder.map_or(0, |subject| link.wire.stage(&Frame::Holder(subject.to_string())));
        link.queue.record_ephemeral(named + link.wire.stage(&frame));
        Ok(())
    }

    /// The latest known clock of a presence; 0 if there is none.
    pub(crate) fn clock(&self, key: &Key) -> u64 {
        self.states.get(key).map_or(0, |state| state.clock)
    }

    /// The values in a document, ordered by replica.
    pub(crate) fn values(&self, doc: &DocId) -> Vec<(ReplicaId, Vec<u8>)> {
        self.within(doc).filter_map(|(key, state)| Some((key.1, state.value.clone()?))).collect()
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.states.len()
    }
}

/// Whether a value is small enough to be a presence.
pub(crate) fn fits(value: Option<&[u8]>) -> bool {
    value.is_none_or(|value| value.len() <= MAX_PRESENCE_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression test: sixteen connections, each present in a thousand documents, hid everybody else's
    /// cursor on all daemons.
    #[test]
    fn a_full_presence_table_evicts_from_its_largest_user() {
        let mut all = Presences::default();
        let show = |all: &mut Presences, doc: usize, who: u128| {
            let key = (format!("{doc}").parse().unwrap(), ReplicaId::from_u128(who));
            all.apply(key, PresenceState::new(0, 1, Some(vec![7]), 1_000))
        };
        for who in 0..16 {
            (0..MAX_PRESENCES_OF_ONE)
                .for_each(|doc| assert_eq!(show(&mut all, doc, who), PresenceChange::Changed));
        }
        for who in 16..100 {
            assert_eq!(
                [0, 1].map(|doc| show(&mut all, doc, who)),
                [PresenceChange::Changed, PresenceChange::Changed]
            );
        }
        assert_eq!(all.states.len(), MAX_PRESENCES);
        assert_eq!(all.expire(1).len(), 2 * 84, "those who gave way");
        assert_eq!(show(&mut all, MAX_PRESENCES_OF_ONE - 1, 15), PresenceChange::Stale, "it still has most");
        assert_eq!(all.expire(1_000).len(), MAX_PRESENCES);
        assert!(all.by_replica.is_empty() && all.quota.all() == 0 && all.next_deadline().is_none());
    }

    #[test]
    fn large_values_share_a_limit_that_small_ones_do_not_count_toward() {
        let mut all = Presences::default();
        let mut show = |who: usize, clock, bytes| {
            let key = ("a".parse().unwrap(), ReplicaId::from_u128(who as u128));
            all.apply(key, PresenceState::new(0, clock, Some(vec![7; bytes]), 1_000))
        };
        let fit = MAX_LARGE_PRESENCES_BYTES / MAX_PRESENCE_BYTES;
        (0..fit).for_each(|who| assert_eq!(show(who, 1, MAX_PRESENCE_BYTES), PresenceChange::Changed));
        assert_eq!(show(fit, 1, SMALL_PRESENCE_BYTES + 1), PresenceChange::Stale);
        assert_eq!(show(fit, 1, SMALL_PRESENCE_BYTES), PresenceChange::Changed);
        assert_eq!(show(0, 2, MAX_PRESENCE_BYTES), PresenceChange::Renewed);
        assert_eq!(show(0, 3, 1), PresenceChange::Changed);
        assert_eq!(show(fit, 2, MAX_PRESENCE_BYTES), PresenceChange::Changed);
        all.expire(1_000);
        assert_eq!(all.large_bytes, 0);
    }
}
