//! Presence: small values, such as cursors, that are never stored and expire unless they are renewed. Only a
//! replica's latest value in a document counts.

mod relay;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crdt_core::ReplicaId;

use crate::frame::{AGE_STEP, Frame};
use crate::link::Fault;
use crate::link::handshake::Capabilities;
use crate::node::Node;
use crate::quota::Quota;
use crate::{
    DocId, Document, Interest, Kind, LinkId, MAX_PRESENCE_BYTES, Millis, Output, PRESENCE_INTERVAL, Role,
    SMALL_PRESENCE_BYTES,
};

pub use relay::RelayedPresence;

/// The maximum number of presences that a node keeps.
pub(super) const MAX_PRESENCES: usize = 16_384;
/// The maximum number of documents in which one replica is present.
pub(super) const MAX_PRESENCES_OF_ONE: usize = 1024;
/// The maximum size of all values over [`SMALL_PRESENCE_BYTES`] together.
const MAX_LARGE_PRESENCES_BYTES: usize = 32 << 20;

/// The presences to send on one link, at most one batch per [`PRESENCE_INTERVAL`].
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkPresence {
    due: BTreeSet<Key>,
    /// Presences that changed too soon after the last batch.
    throttled: BTreeSet<Key>,
    /// The earliest time for the next batch.
    next_at: Millis,
}

impl LinkPresence {
    fn push(&mut self, now: Millis, key: Key) {
        let keys = if now < self.next_at { &mut self.throttled } else { &mut self.due };
        // A key may outlive its presence, so the sets need a limit. One that does not fit is sent when
        // renewed.
        if keys.len() < MAX_PRESENCES {
            keys.insert(key);
        }
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.due.is_empty()
    }

    fn next(&mut self, now: Millis) -> Option<Key> {
        let key = self.due.pop_first()?;
        if self.due.is_empty() {
            self.next_at = now.saturating_add(PRESENCE_INTERVAL);
        }
        Some(key)
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        (!self.throttled.is_empty()).then_some(self.next_at)
    }

    pub(crate) fn handle_timeout(&mut self, now: Millis) {
        if self.next_at <= now {
            self.due.append(&mut self.throttled);
        }
    }

    #[cfg(test)]
    pub(crate) fn queued(&self) -> (usize, usize) {
        (self.due.len(), self.throttled.len())
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self, now: Millis) {
        self.next_at = self.next_at.saturating_sub(now);
    }
}

/// One replica's presence in one document.
#[derive(Clone, Debug)]
pub(crate) struct PresenceState {
    /// Increased by the owner with every renewal.
    clock: u64,
    /// `None` after it has ended; kept until it expires, so that older messages cannot revive it.
    value: Option<Vec<u8>>,
    expires: Millis,
    /// When it was last sent on all links.
    flooded: Option<Millis>,
}

type Key = (DocId, ReplicaId);

/// The subjects that are present in one document, by the ids that they use. Edits on other threads share it.
pub(crate) type Holders = Arc<BTreeMap<ReplicaId, Arc<str>>>;

/// Everyone's presence in every document.
#[derive(Clone, Debug, Default)]
pub(crate) struct Presences {
    states: BTreeMap<Key, PresenceState>,
    /// The same documents by replica, and how many each replica has.
    by_replica: BTreeMap<ReplicaId, BTreeSet<DocId>>,
    /// Whose presences these are, as far as that is known.
    holders: BTreeMap<DocId, Holders>,
    quota: Quota,
    /// The total of [`PresenceState::large_bytes`].
    large_bytes: usize,
    /// Presences that were evicted to make room, to be reported by the next [`expire`](Self::expire).
    displaced: Vec<Key>,
    /// This node's id, once it has set a presence. Its own presences are never evicted.
    own: Option<ReplicaId>,
    /// Nothing expires before this.
    expire_at: Option<Millis>,
    renew_at: BTreeMap<DocId, Millis>,
    /// The presences that the shell has yet to relay, if it [does that](Node::relay_presence).
    to_relay: Option<BTreeSet<Key>>,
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
    fn get(&self, key: &Key) -> Option<&PresenceState> {
        self.states.get(key)
    }

    pub(crate) fn contains(&self, key: &Key) -> bool {
        self.states.contains_key(key)
    }

    pub(crate) fn holders(&self, doc: &DocId) -> Option<&Holders> {
        self.holders.get(doc)
    }

    fn holder(&self, doc: &DocId, replica: ReplicaId) -> Option<&Arc<str>> {
        self.holders.get(doc)?.get(&replica)
    }

    /// Records whose presence this is, until it expires.
    fn hold(&mut self, (doc, replica): &Key, subject: Arc<str>) {
        if self.holder(doc, *replica) != Some(&subject) {
            Arc::make_mut(self.holders.entry(doc.clone()).or_default()).insert(*replica, subject);
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Key, &PresenceState)> {
        self.states.iter()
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
    fn set_own(&mut self, now: Millis, key: Key, value: Option<Vec<u8>>, ttl: Millis) -> PresenceChange {
        match value {
            Some(_) => self.renew_at.insert(key.0.clone(), now.saturating_add(ttl / 3)),
            None => self.renew_at.remove(&key.0),
        };
        let clock = self.states.get(&key).map_or(1, |old| old.clock.saturating_add(2));
        self.own = Some(key.1);
        self.apply(key, PresenceState::new(now, clock, value, ttl))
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

    /// Our own presences that are due for renewal.
    fn due(&self, now: Millis) -> Vec<DocId> {
        self.renew_at.iter().filter(|(_, at)| **at <= now).map(|(doc, _)| doc.clone()).collect()
    }

    /// The documents in which this node is present.
    fn own(&self) -> Vec<DocId> {
        self.renew_at.keys().cloned().collect()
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

impl<D: Document> Node<D> {
    /// Sets this peer's presence in a document; `None` ends it. Values over [`MAX_PRESENCE_BYTES`] are
    /// ignored, and so is presence in more than a thousand documents at once. Values over
    /// [`SMALL_PRESENCE_BYTES`] share 32 MiB in each node, and are ignored while that is full.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut a: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// # let mut b: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(2), "n2", Role::Daemon), 2);
    /// # let link = LinkId(1);
    /// # a.handle(0, Input::LinkUp { link, dialed: true });
    /// # b.handle(0, Input::LinkUp { link, dialed: false });
    /// # fn carry(from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>) -> bool {
    /// #     let message = from.poll_transmit(0, LinkId(1));
    /// #     message.map(|bytes| to.handle(0, Input::Frame { link: LinkId(1), bytes })).is_some()
    /// # }
    /// # let meet = |a: &mut Node<AnyDoc>, b: &mut Node<AnyDoc>| while carry(a, b) | carry(b, a) {};
    /// # let put = |node: &mut Node<AnyDoc>, note: &DocId| {
    /// #     node.edit(0, note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// # };
    /// a.open(&note, Kind::DOC)?;
    /// a.set_presence(0, &note, Some(b"line 3".to_vec()));
    /// meet(&mut a, &mut b);
    /// assert_eq!(b.presence(&note), [(a.config().id, b"line 3".to_vec())]);
    /// a.set_presence(1, &note, None);
    /// # let _ = put;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn set_presence(&mut self, now: Millis, doc: &DocId, value: Option<Vec<u8>>) {
        if value.as_ref().is_some_and(|v| v.len() > MAX_PRESENCE_BYTES) {
            return;
        }
        let key = (doc.clone(), self.config.id);
        if self.presences.set_own(now, key.clone(), value, self.config.presence_ttl) != PresenceChange::Stale
        {
            self.spread_presence(now, &key, None);
        }
        self.mark_links_dirty();
    }

    /// Sets the presence of somebody who is connected through this daemon, such as a client with another
    /// protocol; `None` ends it. `clock` must grow with each of their messages, through whichever daemon, and
    /// the latest counts. Renew it regularly: it ends [`presence_ttl`](crate::Config::presence_ttl)
    /// after the last message.
    ///
    /// Returns the latest known clock of that client: a later one if this message was too late, 0 if there is
    /// no room for the client. The limits for values are those of [`set_presence`](Self::set_presence).
    ///
    /// ```
    /// use crdt::sync::{Config, DocId, Input, Node, Role};
    /// # use crdt::{ReplicaId, doc::AnyDoc};
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// let (note, ann) = ("notes/a".parse::<DocId>()?, ReplicaId::from_u128(7));
    /// assert_eq!(node.set_presence_of(0, &note, ann, 5, Some(b"line 3".to_vec())), 5);
    /// assert_eq!(node.set_presence_of(1, &note, ann, 4, Some(b"line 2".to_vec())), 5); // too late
    /// assert_eq!(node.presence(&note), [(ann, b"line 3".to_vec())]);
    /// node.handle(30_000, Input::Wake);
    /// assert_eq!(node.presence(&note), []);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn set_presence_of(
        &mut self,
        now: Millis,
        doc: &DocId,
        replica: ReplicaId,
        clock: u64,
        value: Option<Vec<u8>>,
    ) -> u64 {
        self.set_presence_as(now, doc, replica, clock, value, None)
    }

    /// Like [`set_presence_of`](Self::set_presence_of). While the presence lasts, the id is reserved for
    /// `subject` in this document, on all daemons. Check [`may_be_present`](Self::may_be_present) first.
    ///
    /// ```
    /// # use crdt::{ReplicaId, doc::AnyDoc, sync::{Config, Node, Role}};
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// let (note, id) = ("notes/a".parse()?, ReplicaId::from_u128(7));
    /// node.set_presence_as(0, &note, id, 1, Some(b"line 3".to_vec()), Some("ada".into()));
    /// assert_eq!(node.present_subject(&note, id), Some(&"ada".into()));
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn set_presence_as(
        &mut self,
        now: Millis,
        doc: &DocId,
        replica: ReplicaId,
        clock: u64,
        value: Option<Vec<u8>>,
        subject: Option<Arc<str>>,
    ) -> u64 {
        let key = (doc.clone(), replica);
        if value.as_ref().is_none_or(|value| value.len() <= MAX_PRESENCE_BYTES) {
            self.apply_presence(
                now,
                key.clone(),
                PresenceState::new(now, clock, value, self.config.presence_ttl),
                subject,
                None,
            );
            self.mark_links_dirty();
        }
        self.presences.get(&key).map_or(0, |state| state.clock)
    }

    /// The subject that is present in a document under this id, or was until lately. See
    /// [`set_presence_as`](Self::set_presence_as) for an example.
    pub fn present_subject(&self, doc: &DocId, replica: ReplicaId) -> Option<&Arc<str>> {
        self.presences.holder(doc, replica)
    }

    /// Everyone's presence in a document, ordered by replica.
    pub fn presence(&self, doc: &DocId) -> Vec<(ReplicaId, Vec<u8>)> {
        let here = self.presences.within(doc);
        here.filter_map(|(key, state)| state.value.clone().map(|v| (key.1, v))).collect()
    }

    /// Queues a presence on the links that want it and have not pruned its owner. From time to time it goes
    /// on pruned links too, because nothing else would repair a broken tree.
    fn spread_presence(&mut self, now: Millis, key: &Key, from: Option<LinkId>) {
        if self.config.role == Role::Client && key.1 != self.config.id {
            return;
        }
        self.presences.queue_relay(key);
        let everywhere = self.presences.flood_due(now, key, self.config.presence_ttl / 3);
        for id in self.links.wanting(&key.0).into_iter().filter(|id| Some(*id) != from) {
            let Some(link) = self.links.get_mut(&id) else { continue };
            if everywhere || !link.tree.is_pruned_by_peer(key.1) {
                link.presence.push(now, key.clone());
            }
        }
    }

    /// Ends all presences of a client that has disconnected.
    pub(crate) fn end_presence_of(&mut self, now: Millis, replica: ReplicaId, subject: Option<&Arc<str>>) {
        let is_theirs =
            |doc| self.presences.holder(doc, replica).is_none_or(|holder| Some(holder) == subject);
        let theirs = self
            .presences
            .iter()
            .filter(|(key, s)| key.1 == replica && s.value.is_some() && is_theirs(&key.0));
        let ends: Vec<(Key, u64)> = theirs.map(|(key, s)| (key.clone(), s.clock)).collect();
        for (key, clock) in ends {
            let end = PresenceState::new(now, clock.saturating_add(1), None, self.config.presence_ttl);
            self.apply_presence(now, key, end, None, None);
        }
    }

    /// Records a presence, reports it if it changed, and passes it on.
    pub(crate) fn apply_presence(
        &mut self,
        now: Millis,
        key: Key,
        state: PresenceState,
        holder: Option<Arc<str>>,
        from: Option<LinkId>,
    ) {
        let value = state.value.clone();
        match self.presences.apply(key.clone(), state) {
            PresenceChange::Stale => {
                if let Some(link) = from {
                    self.record_duplicate(link, key.1);
                }
                return;
            }
            PresenceChange::Renewed => {}
            PresenceChange::Changed => {
                let (doc, from) = key.clone();
                self.outputs.push_back(Output::Presence { doc, from, value });
            }
        }
        if let Some(subject) = holder {
            self.presences.hold(&key, subject);
        }
        if let Some(link) = from {
            self.record_first_delivery(now, link, key.1);
        }
        self.spread_presence(now, &key, from);
    }

    fn renew_presence(&mut self, now: Millis, doc: &DocId) {
        let key = (doc.clone(), self.config.id);
        let value = self.presences.get(&key).and_then(|state| state.value.clone());
        self.presences.set_own(now, key.clone(), value, self.config.presence_ttl);
        self.spread_presence(now, &key, None);
    }

    /// Renews all of this node's presences. A peer that reconnects may have recorded them as ended.
    pub(crate) fn renew_own_presence(&mut self, now: Millis) {
        for doc in self.presences.own() {
            self.renew_presence(now, &doc);
        }
    }

    /// Renews this node's presences that are due, and reports those of others that have expired.
    pub(crate) fn handle_presence_timeout(&mut self, now: Millis) {
        for doc in self.presences.due(now) {
            self.renew_presence(now, &doc);
        }
        for (doc, from) in self.presences.expire(now) {
            self.outputs.push_back(Output::Presence { doc, from, value: None });
        }
    }

    /// Queues all presences within an interest on a link. A client sends only its own.
    pub(crate) fn queue_all_presence(&mut self, now: Millis, id: LinkId, interest: &Interest) {
        let Some(link) = self.links.get_mut(&id) else { return };
        for (key, _) in self.presences.iter() {
            if interest.includes(&key.0) && (self.config.role == Role::Daemon || key.1 == self.config.id) {
                link.presence.push(now, key.clone());
            }
        }
    }

    pub(crate) fn stage_presence(&mut self, now: Millis, id: LinkId) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let Some(key) = link.presence.next(now) else { return Ok(()) };
        let is_accepted =
            |state: &&PresenceState| link.scope.accepts_presence(&key.0, state.value.as_deref());
        let Some(state) = self.presences.get(&key).filter(is_accepted) else { return Ok(()) };
        let kind = self.docs.kind(&key.0).or_else(|| link.docs.kind(&key.0));
        let doc = link.doc_index(&key.0, kind.unwrap_or(Kind::DOC))?;
        let replica = link.wire.replica_index(key.1)?;
        // With its age, a presence expires at the same time everywhere, whichever path it took.
        let has_ages = link.handshake.supports(Capabilities::AGES);
        let age = if has_ages { state.age(now, self.config.presence_ttl) / AGE_STEP } else { 0 };
        let frame = Frame::Presence { doc, replica, clock: state.clock, age, value: state.value.clone() };
        let wants_holder = link.handshake.is_daemon() && link.handshake.supports(Capabilities::AUTHORS);
        let holder = self.presences.holder(&key.0, key.1).filter(|_| wants_holder);
        let named = holder.map_or(0, |subject| link.wire.stage(&Frame::Holder(subject.to_string())));
        link.queue.record_ephemeral(named + link.wire.stage(&frame));
        Ok(())
    }

    pub(crate) fn handle_presence(
        &mut self,
        now: Millis,
        id: LinkId,
        [doc, replica, clock, age]: [u64; 4],
        value: Option<Vec<u8>>,
    ) -> Result<(), Fault> {
        let holder = self.take_holder(id);
        let Some(link) = self.links.get(&id) else { return Ok(()) };
        let (doc, _) = link.wire.doc_at(doc)?;
        let replica = link.wire.replica_at(replica)?;
        let wanted = self.docs.contains_key(&doc) || self.config.interest.includes(&doc);
        let ttl = self.config.presence_ttl.saturating_sub(age.saturating_mul(AGE_STEP));
        if link.handshake.may_speak_for(replica) && replica != self.config.id && wanted && ttl > 0 {
            self.check_presence(now, id, (doc, replica), PresenceState::new(now, clock, value, ttl), holder);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression test: sixteen connections, each present in a thousand documents, hid everybody else's
    /// cursor on all daemons.
    #[test]
    fn when_it_is_full_who_is_present_most_gives_way() {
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
