//! Presence: small values that are never stored, expire by themselves, and of which only the latest counts.

use std::collections::{BTreeMap, BTreeSet};

use crate::clock::id::ReplicaId;
use crate::sync::node::Node;
use crate::sync::quota::Shares;
use crate::sync::{
    DocId, Document, LinkId, MAX_LARGE_PRESENCES_BYTES, MAX_PRESENCE_BYTES, MAX_PRESENCES,
    MAX_PRESENCES_OF_ONE, Millis, Output, Role, SMALL_PRESENCE_BYTES,
};

/// What somebody shows in a document.
#[derive(Clone, Debug)]
pub(crate) struct Shown {
    /// Increased by the owner with every renewal.
    pub(crate) clock: u64,
    /// `None` after it has ended; kept until it expires, so that older messages cannot revive it.
    pub(crate) value: Option<Vec<u8>>,
    expires: Millis,
    /// When it was last sent on all links.
    flooded: Option<Millis>,
}

pub(crate) type Key = (DocId, ReplicaId);

/// Everyone's presence in every document.
#[derive(Clone, Debug, Default)]
pub(crate) struct Presences {
    shown: BTreeMap<Key, Shown>,
    /// The same documents by replica, and how many each replica has.
    places: BTreeMap<ReplicaId, BTreeSet<DocId>>,
    shares: Shares,
    /// The total of [`Shown::large_bytes`].
    large_bytes: usize,
    /// Those that had to give way to others, until the next [`expire`](Self::expire).
    displaced: Vec<Key>,
    /// This node, once it has shown something: that does not give way.
    own: Option<ReplicaId>,
    /// Nothing expires before this.
    expire_at: Option<Millis>,
    renew_at: BTreeMap<DocId, Millis>,
}

/// What a message about presence changed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum News {
    /// Nothing: it was not newer than what is known, or there is no room for it.
    Stale,
    /// A renewal: it must be passed on, but the value is the same.
    Renewed,
    /// The value changed.
    Changed,
}

impl Presences {
    pub(crate) fn get(&self, key: &Key) -> Option<&Shown> {
        self.shown.get(key)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Key, &Shown)> {
        self.shown.iter()
    }

    /// Those in one document.
    fn within(&self, doc: &DocId) -> impl Iterator<Item = (&Key, &Shown)> {
        self.shown.range((doc.clone(), ReplicaId::MIN)..).take_while(move |(key, _)| key.0 == *doc)
    }

    /// Applies a message; if two have the same clock, a value wins over an end.
    pub(crate) fn take(&mut self, key: Key, shown: Shown) -> News {
        let freed = self.shown.get(&key).map_or(0, Shown::large_bytes);
        if self.large_bytes - freed + shown.large_bytes() > MAX_LARGE_PRESENCES_BYTES {
            return News::Stale;
        }
        let Some(old) = self.shown.get(&key) else {
            if shown.value.is_none() || !self.make_room(key.1) {
                return News::Stale;
            }
            self.places.entry(key.1).or_default().insert(key.0.clone());
            self.shares.add(key.1, 1);
            self.insert(key, shown);
            return News::Changed;
        };
        if (old.clock, old.value.is_some()) >= (shown.clock, shown.value.is_some()) {
            return News::Stale;
        }
        let shown = Shown { flooded: old.flooded, ..shown };
        let news = if old.value == shown.value { News::Renewed } else { News::Changed };
        self.insert(key, shown);
        news
    }

    /// Makes room for one more presence of a replica, if necessary by dropping one of the replica that has most.
    fn make_room(&mut self, of: ReplicaId) -> bool {
        if self.shares.of(of) >= MAX_PRESENCES_OF_ONE {
            return false;
        } else if self.shown.len() < MAX_PRESENCES {
            return true;
        }
        let most = self.shares.gives_way(of, 1, self.own);
        let key = most.and_then(|most| Some((self.places.get(&most)?.last()?.clone(), most)));
        let Some(key) = key else { return false };
        if self.remove(&key).is_some_and(|shown| shown.value.is_some()) {
            self.displaced.push(key);
            self.expire_at = Some(0);
        }
        true
    }

    fn remove(&mut self, key: &Key) -> Option<Shown> {
        let shown = self.shown.remove(key)?;
        self.large_bytes -= shown.large_bytes();
        self.shares.remove(key.1, 1);
        if let Some(docs) = self.places.get_mut(&key.1) {
            docs.remove(&key.0);
            if docs.is_empty() {
                self.places.remove(&key.1);
            }
        }
        Some(shown)
    }

    fn insert(&mut self, key: Key, shown: Shown) {
        self.expire_at = self.expire_at.into_iter().chain([shown.expires]).min();
        self.large_bytes += shown.large_bytes();
        self.large_bytes -= self.shown.insert(key, shown).map_or(0, |old| old.large_bytes());
    }

    /// Sets our own presence, to be renewed three times in its life.
    pub(crate) fn set_own(&mut self, now: Millis, key: Key, value: Option<Vec<u8>>, ttl: Millis) -> News {
        match value {
            Some(_) => self.renew_at.insert(key.0.clone(), now.saturating_add(ttl / 3)),
            None => self.renew_at.remove(&key.0),
        };
        let clock = self.shown.get(&key).map_or(1, |old| old.clock.saturating_add(2));
        self.own = Some(key.1);
        self.take(key, Shown::new(now, clock, value, ttl))
    }

    /// Whether it has not been sent on all links for this long; it then counts as sent now.
    pub(crate) fn flood_due(&mut self, now: Millis, key: &Key, every: Millis) -> bool {
        let Some(shown) = self.shown.get_mut(key) else { return true };
        // The end is sent everywhere, because nothing renews it.
        let due = shown.value.is_none() || shown.flooded.is_none_or(|at| now >= at.saturating_add(every));
        if due {
            shown.flooded = Some(now);
        }
        due
    }

    /// Our own presences that are due for renewal.
    pub(crate) fn due(&self, now: Millis) -> Vec<DocId> {
        self.renew_at.iter().filter(|(_, at)| **at <= now).map(|(doc, _)| doc.clone()).collect()
    }

    /// Documents in which this peer shows something.
    pub(crate) fn own(&self) -> Vec<DocId> {
        self.renew_at.keys().cloned().collect()
    }

    /// Removes what has expired; returns those that still had a value, and those that had to give way.
    pub(crate) fn expire(&mut self, now: Millis) -> Vec<Key> {
        if self.expire_at.is_none_or(|at| at > now) {
            return Vec::new();
        }
        let mut ended = std::mem::take(&mut self.displaced);
        ended.retain(|key| self.shown.get(key).is_none_or(|shown| shown.value.is_none())); // it may be back
        let over = self.shown.iter().filter(|(_, shown)| shown.expires <= now);
        for key in over.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            if self.remove(&key).is_some_and(|shown| shown.value.is_some()) {
                ended.push(key);
            }
        }
        self.expire_at = self.shown.values().map(|shown| shown.expires).min();
        ended
    }

    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        self.expire_at.into_iter().chain(self.renew_at.values().min().copied()).min()
    }
}

impl Shown {
    pub(crate) fn new(now: Millis, clock: u64, value: Option<Vec<u8>>, ttl: Millis) -> Self {
        Shown { clock, value, expires: now.saturating_add(ttl.max(1)), flooded: None }
    }

    /// The size of its value, if that is large.
    fn large_bytes(&self) -> usize {
        self.value.as_ref().map(Vec::len).filter(|bytes| *bytes > SMALL_PRESENCE_BYTES).unwrap_or(0)
    }

    /// How long ago its owner sent it, up to its maximum life.
    pub(crate) fn age(&self, now: Millis, ttl: Millis) -> Millis {
        ttl.saturating_sub(self.expires.saturating_sub(now))
    }
}

impl<D: Document> Node<D> {
    /// Sets this peer's presence in a document; `None` ends it. Values over [`MAX_PRESENCE_BYTES`] are ignored, and
    /// so is presence in more than a thousand documents at once. Values over [`SMALL_PRESENCE_BYTES`] share 32 MiB in
    /// each node, and are ignored while that is full.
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
        if self.presences.set_own(now, key.clone(), value, self.config.presence_ttl) != News::Stale {
            self.spread_presence(now, &key, None);
        }
        self.stirred = true;
    }

    /// Sets the presence of somebody who is connected through this daemon, such as a client with another protocol;
    /// `None` ends it. `clock` must grow with each of their messages, through whichever daemon, and the latest
    /// counts. Renew it regularly: it ends [`presence_ttl`](crate::sync::Config::presence_ttl) after the last
    /// message.
    ///
    /// Returns the latest known clock of that client: a later one if this message was too late, 0 if there is no room
    /// for the client. The limits for values are those of [`set_presence`](Self::set_presence).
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
        let key = (doc.clone(), replica);
        if value.as_ref().is_none_or(|value| value.len() <= MAX_PRESENCE_BYTES) {
            self.show(now, key.clone(), Shown::new(now, clock, value, self.config.presence_ttl), None);
            self.stirred = true;
        }
        self.presences.get(&key).map_or(0, |shown| shown.clock)
    }

    /// Everyone's presence in a document, ordered by replica.
    pub fn presence(&self, doc: &DocId) -> Vec<(ReplicaId, Vec<u8>)> {
        let here = self.presences.within(doc);
        here.filter_map(|(key, shown)| shown.value.clone().map(|v| (key.1, v))).collect()
    }

    /// Marks a presence on the links that may want it and have not pruned its owner; from time to time on all links,
    /// because nobody would notice what a tree has lost.
    fn spread_presence(&mut self, now: Millis, key: &Key, from: Option<LinkId>) {
        if self.config.role == Role::Client && key.1 != self.config.id {
            return;
        }
        let everywhere = self.presences.flood_due(now, key, self.config.presence_ttl / 3);
        for id in self.links.wanting(&key.0).into_iter().filter(|id| Some(*id) != from) {
            let Some(link) = self.links.get_mut(&id) else { continue };
            if everywhere || !link.pruned_by_peer.contains(&key.1) {
                link.show(now, key.clone());
            }
        }
    }

    pub(crate) fn end_presence_of(&mut self, now: Millis, replica: ReplicaId) {
        let theirs = self.presences.iter().filter(|(key, s)| key.1 == replica && s.value.is_some());
        let ends: Vec<(Key, u64)> = theirs.map(|(key, s)| (key.clone(), s.clock)).collect();
        for (key, clock) in ends {
            let end = Shown::new(now, clock.saturating_add(1), None, self.config.presence_ttl);
            self.show(now, key, end, None);
        }
    }

    /// Applies a message about presence and passes it on.
    pub(crate) fn show(&mut self, now: Millis, key: Key, shown: Shown, from: Option<LinkId>) {
        let value = shown.value.clone();
        match self.presences.take(key.clone(), shown) {
            News::Stale => {
                from.into_iter().for_each(|link| self.note_duplicate(link, key.1));
                return;
            }
            News::Renewed => {}
            News::Changed => {
                let (doc, from) = key.clone();
                self.outputs.push_back(Output::Presence { doc, from, value });
            }
        }
        from.into_iter().for_each(|link| self.note_first(now, link, key.1));
        self.spread_presence(now, &key, from);
    }

    pub(crate) fn renew_presence(&mut self, now: Millis, doc: &DocId) {
        let key = (doc.clone(), self.config.id);
        let value = self.presences.get(&key).and_then(|shown| shown.value.clone());
        self.presences.set_own(now, key.clone(), value, self.config.presence_ttl);
        self.spread_presence(now, &key, None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression test: sixteen connections, each present in a thousand documents, hid everybody else's cursor on all daemons.
    #[test]
    fn when_it_is_full_who_is_present_most_gives_way() {
        let mut all = Presences::default();
        let show = |all: &mut Presences, doc: usize, who: u128| {
            let key = (format!("{doc}").parse().unwrap(), ReplicaId::from_u128(who));
            all.take(key, Shown::new(0, 1, Some(vec![7]), 1_000))
        };
        for who in 0..16 {
            (0..MAX_PRESENCES_OF_ONE).for_each(|doc| assert_eq!(show(&mut all, doc, who), News::Changed));
        }
        for who in 16..100 {
            assert_eq!([0, 1].map(|doc| show(&mut all, doc, who)), [News::Changed, News::Changed]);
        }
        assert_eq!(all.shown.len(), MAX_PRESENCES);
        assert_eq!(all.expire(1).len(), 2 * 84, "those who gave way");
        assert_eq!(show(&mut all, MAX_PRESENCES_OF_ONE - 1, 15), News::Stale, "it still has most");
        assert_eq!(all.expire(1_000).len(), MAX_PRESENCES);
        assert!(all.places.is_empty() && all.shares.all() == 0 && all.next_deadline().is_none());
    }

    #[test]
    fn large_values_share_a_limit_that_small_ones_do_not_count_toward() {
        let mut all = Presences::default();
        let mut show = |who: usize, clock, bytes| {
            let key = ("a".parse().unwrap(), ReplicaId::from_u128(who as u128));
            all.take(key, Shown::new(0, clock, Some(vec![7; bytes]), 1_000))
        };
        let fit = MAX_LARGE_PRESENCES_BYTES / MAX_PRESENCE_BYTES;
        (0..fit).for_each(|who| assert_eq!(show(who, 1, MAX_PRESENCE_BYTES), News::Changed));
        assert_eq!(show(fit, 1, SMALL_PRESENCE_BYTES + 1), News::Stale);
        assert_eq!(show(fit, 1, SMALL_PRESENCE_BYTES), News::Changed);
        assert_eq!(show(0, 2, MAX_PRESENCE_BYTES), News::Renewed);
        assert_eq!(show(0, 3, 1), News::Changed);
        assert_eq!(show(fit, 2, MAX_PRESENCE_BYTES), News::Changed);
        all.expire(1_000);
        assert_eq!(all.large_bytes, 0);
    }
}
