//! [`Links`]: all links of a node, indexed so that an event costs only the links that it concerns.
//!
//! A node may have thousands of links. Borrowing one mutably marks it as touched, and only touched links are
//! checked for work and deadlines, once per batch of events.

use crdt_core::ReplicaId;
use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::{SortedMap, SortedSet};

use crate::link::doc_index::DocLinks;
use crate::link::wildcard::wildcard_of;
use crate::link::{Capabilities, Link};
use crate::{DocId, Interest, LinkId, Millis, PeerInfo, Role};

#[derive(Clone, Debug, Default)]
pub(crate) struct Links {
    all: SortedMap<LinkId, Box<Entry>>,
    /// The links that may have changed since the last [`poll_ready`](Self::poll_ready).
    touched: Vec<LinkId>,
    /// The deadline of each link at that time.
    deadlines: SortedSet<(Millis, LinkId)>,
    /// The links whose peers want a document by name.
    by_name: DocLinks,
    /// The links whose peers want any prefix.
    by_prefix: SortedSet<LinkId>,
    /// The links that have completed the handshake.
    by_peer: SortedSet<(ReplicaId, LinkId)>,
    /// The links to daemons, usually a few among thousands.
    daemons: SortedSet<LinkId>,
}

#[derive(Clone, Debug, Default)]
struct Entry {
    link: Link,
    /// Whether the link is in `Links::touched`.
    touched: bool,
    /// The link's key in `Links::deadlines`.
    deadline: Option<Millis>,
    /// Whether `Output::Ready` was reported and the shell has not drained the link yet.
    ready: bool,
}

impl Entry {
    fn has_unreported_work(&self) -> bool {
        !self.ready && self.link.has_work()
    }
}

impl Links {
    pub(crate) fn get(&self, id: &LinkId) -> Option<&Link> {
        self.all.get(id).map(|entry| &entry.link)
    }

    /// Borrows a link mutably, which marks it as touched.
    pub(crate) fn get_mut(&mut self, id: &LinkId) -> Option<&mut Link> {
        self.touch(*id).map(|entry| &mut entry.link)
    }

    fn touch(&mut self, id: LinkId) -> Option<&mut Entry> {
        let entry = self.all.get_mut(&id)?;
        if !std::mem::replace(&mut entry.touched, true) {
            self.touched.push(id);
        }
        Some(entry)
    }

    pub(crate) fn contains_key(&self, id: &LinkId) -> bool {
        self.all.contains_key(id)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Link> {
        self.all.values().map(|entry| &entry.link)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (LinkId, &Link)> {
        self.all.iter().map(|(id, entry)| (*id, &entry.link))
    }

    /// The ids of the links that meet a condition. This scans all links.
    pub(crate) fn matching(&self, condition: impl Fn(&Link) -> bool) -> Vec<LinkId> {
        self.iter().filter(|(_, link)| condition(link)).map(|(id, _)| id).collect()
    }

    /// Borrows all links mutably, which marks them as touched.
    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut Link> {
        self.touched = self.all.keys().copied().collect();
        self.all.values_mut().map(|entry| {
            entry.touched = true;
            &mut entry.link
        })
    }

    /// Adds a link, replacing any other with this id.
    pub(crate) fn insert(&mut self, id: LinkId, dialed: bool) {
        self.remove(&id);
        let link = Link::new(id, dialed);
        self.all.insert(id, Box::new(Entry { link, ..Entry::default() }));
        self.touch(id);
    }

    pub(crate) fn remove(&mut self, id: &LinkId) -> Option<Link> {
        let Entry { link, deadline, .. } = *self.all.remove(id)?;
        self.deadlines.remove(&(deadline.unwrap_or_default(), *id));
        self.touched.retain(|touched| touched != id);
        self.by_name.forget(*id, &link.scope.interest().names);
        self.by_prefix.remove(id);
        self.daemons.remove(id);
        if let Some(peer) = link.handshake.peer_id() {
            self.by_peer.remove(&(peer, *id));
        }
        Some(link)
    }

    /// Completes the handshake of a link.
    pub(crate) fn set_peer(&mut self, id: LinkId, peer: PeerInfo, capabilities: Capabilities) {
        let (peer_id, role) = (peer.id, peer.role);
        let Some(link) = self.get_mut(&id) else { return };
        link.handshake.complete(peer, capabilities);
        self.by_peer.insert((peer_id, id));
        if role == Role::Daemon {
            self.daemons.insert(id);
        }
    }

    /// The links to a peer. There may be several, if it reconnected before the old one was seen to break.
    pub(crate) fn to(&self, peer: ReplicaId) -> impl Iterator<Item = &Link> {
        self.ids_to(peer).filter_map(|id| self.get(&id))
    }

    /// The links whose peers may write a document under an id: those that have greeted with it, or with its wildcard.
    pub(crate) fn writing_as(&self, doc: &DocId, replica: ReplicaId) -> impl Iterator<Item = &Link> {
        let clients = wildcard_of(doc, replica).into_iter().flat_map(|id| self.to(id));
        self.to(replica).chain(clients.filter(|link| link.handshake.is_client()))
    }

    /// The numbers of the links to a peer.
    pub(crate) fn ids_to(&self, peer: ReplicaId) -> impl Iterator<Item = LinkId> {
        self.by_peer.range((peer, LinkId(0))..=(peer, LinkId(u64::MAX))).map(|(_, id)| *id)
    }

    /// The links to daemons.
    pub(crate) fn daemons(&self) -> impl Iterator<Item = (LinkId, &Link)> {
        self.daemons.iter().filter_map(|id| Some((*id, self.get(id)?)))
    }

    /// Sets what the peer wants, and returns what it wanted before.
    pub(crate) fn set_interest(&mut self, id: LinkId, interest: Interest) -> Interest {
        let Some(entry) = self.all.get_mut(&id) else { return Interest::default() };
        let before = entry.link.scope.replace_interest(interest);
        let interest = entry.link.scope.interest();
        self.by_name.forget(id, &before.names);
        for doc in &interest.names {
            self.by_name.insert(doc, id);
        }
        if interest.prefixes.is_empty() {
            self.by_prefix.remove(&id);
        } else {
            self.by_prefix.insert(id);
        }
        before
    }

    /// The links whose peers want a document, in order. This scans the links whose peers want prefixes.
    pub(crate) fn wanting(&self, doc: &DocId) -> Vec<LinkId> {
        let wants = |link: &Link| link.scope.wants(doc);
        let mut wanting = self.by_name.of(doc);
        wanting.extend(self.by_prefix.iter().filter(|id| self.get(id).is_some_and(wants)));
        wanting.lean_sort_unstable();
        wanting.dedup();
        wanting
    }

    /// Changes each of the links that [want](Self::wanting) a document, except one.
    pub(crate) fn for_each_wanting(
        &mut self,
        doc: &DocId,
        except: Option<LinkId>,
        mut change: impl FnMut(&mut Link),
    ) {
        for id in self.wanting(doc).into_iter().filter(|id| Some(*id) != except) {
            if let Some(link) = self.get_mut(&id) {
                change(link);
            }
        }
    }

    /// Whether any peer has exactly this interest. This scans all links.
    pub(crate) fn has_interest(&self, interest: &Interest) -> bool {
        self.values().any(|link| link.scope.interest() == interest)
    }

    /// Updates the deadlines of the touched links, and returns those that have newly become ready to send.
    pub(crate) fn poll_ready(&mut self) -> Vec<LinkId> {
        self.touched.lean_sort_unstable();
        let mut ready = Vec::new();
        for id in std::mem::take(&mut self.touched) {
            let Some(entry) = self.all.get_mut(&id) else { continue };
            entry.touched = false;
            let deadline = entry.link.deadline();
            if deadline != entry.deadline {
                self.deadlines.remove(&(entry.deadline.unwrap_or_default(), id));
                self.deadlines.extend(deadline.map(|at| (at, id)));
                entry.deadline = deadline;
            }
            if entry.has_unreported_work() {
                entry.ready = true;
                ready.push(id);
            }
        }
        debug_assert!(
            !self.all.values().any(|entry| entry.has_unreported_work()),
            "a link has unreported work"
        );
        ready
    }

    /// Records that the shell has taken a message of this size from a link; 0 if there was none.
    pub(crate) fn record_transmit(&mut self, id: LinkId, bytes: usize) {
        if let Some(entry) = self.touch(id) {
            entry.link.wire.count_sent_message(bytes);
            entry.ready = bytes > 0 && entry.link.has_work();
        }
    }

    /// The earliest deadline of any link.
    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        let is_current = |(_, id): &&(Millis, LinkId)| self.all.get(id).is_some_and(|entry| !entry.touched);
        let untouched = self.deadlines.iter().find(is_current).map(|(at, _)| *at);
        let touched = self.touched.iter().filter_map(|id| self.get(id)?.deadline());
        let next = untouched.into_iter().chain(touched).min();
        debug_assert_eq!(next, self.values().filter_map(Link::deadline).min(), "a deadline was missed");
        next
    }

    /// The links whose deadlines have come, and possibly others.
    pub(crate) fn due(&self, now: Millis) -> SortedSet<LinkId> {
        let due = self.deadlines.iter().take_while(|(at, _)| *at <= now).map(|(_, id)| *id);
        due.chain(self.touched.iter().copied()).collect()
    }

    /// Leaves only links with unreported work touched, so that the model checker can compare nodes.
    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self) {
        self.deadlines.clear();
        for (id, entry) in &mut self.all {
            entry.deadline = entry.link.deadline();
            entry.touched &= entry.has_unreported_work();
            self.deadlines.extend(entry.deadline.map(|at| (at, *id)));
        }
        self.touched.retain(|id| self.all.get(id).is_some_and(|entry| entry.touched));
        self.touched.lean_sort_unstable();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set_deadline(link: &mut Link, at: Option<Millis>) {
        link.digests = Default::default();
        if let Some(at) = at {
            link.digests.start_round(at);
        }
    }

    fn names(names: &[&str], prefixes: &[&str]) -> Interest {
        let names = names.iter().map(|name| name.parse().unwrap()).collect();
        Interest { names, prefixes: prefixes.iter().map(|&prefix| prefix.to_owned()).collect() }
    }

    #[test]
    fn a_document_finds_the_links_that_want_it() {
        let mut links = Links::default();
        (1..=4).for_each(|n| links.insert(LinkId(n), false));
        links.set_interest(LinkId(3), names(&["a", "b"], &[]));
        links.set_interest(LinkId(2), names(&["a"], &["a"]));
        links.set_interest(LinkId(1), names(&[], &["b"]));
        let wanting = |links: &Links, doc: &str| links.wanting(&doc.parse().unwrap());
        assert_eq!(wanting(&links, "a"), [LinkId(2), LinkId(3)]); // each once, in order
        assert_eq!(wanting(&links, "b"), [LinkId(1), LinkId(3)]);
        assert_eq!(links.set_interest(LinkId(3), names(&["b"], &[])), names(&["a", "b"], &[]));
        links.remove(&LinkId(1));
        links.insert(LinkId(2), false); // a new one: it wants nothing yet
        assert_eq!(wanting(&links, "a"), []);
        assert_eq!(wanting(&links, "b"), [LinkId(3)]);
    }

    #[test]
    fn links_are_found_by_their_peers_until_they_are_gone() {
        let mut links = Links::default();
        let [app, daemon] = [1, 2].map(ReplicaId::from_u128);
        for (link, id, role) in [(1, app, Role::Client), (2, daemon, Role::Daemon), (3, app, Role::Client)] {
            links.insert(LinkId(link), false);
            links.set_peer(
                LinkId(link),
                PeerInfo { id, name: String::new(), address: String::new(), role },
                Capabilities::default(),
            );
        }
        let found =
            |links: &Links| (links.to(app).count(), links.to(daemon).count(), links.daemons().count());
        assert_eq!(found(&links), (2, 1, 1));
        links.remove(&LinkId(1));
        links.insert(LinkId(2), false); // another connection under the same number
        assert_eq!(found(&links), (1, 0, 0));
    }

    /// In debug builds, `next_deadline` itself compares its answer with the deadlines of all links.
    #[test]
    fn cached_deadlines_match_those_of_the_links() {
        let mut seed = 1_u64;
        let mut up_to = |bound: u64| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (seed >> 33) % bound
        };
        let mut links = Links::default();
        for _ in 0..5_000 {
            let (id, at) = (LinkId(up_to(8)), Some(up_to(200)).filter(|at| *at < 100));
            match up_to(8) {
                0 => links.insert(id, false),
                1 => drop(links.remove(&id)),
                2 => drop(links.poll_ready()),
                3 => links.values_mut().for_each(|link| set_deadline(link, at)),
                _ => links.get_mut(&id).into_iter().for_each(|link| set_deadline(link, at)),
            }
            let (first, now) = (links.next_deadline(), up_to(100));
            let due = links.due(now);
            assert!(first.is_none_or(|first| first > now || !due.is_empty()));
            let late = |link: &Link| link.deadline().is_some_and(|at| at <= now);
            assert!(links.iter().all(|(id, link)| due.contains(&id) || !late(link)));
        }
    }

    #[test]
    fn deadlines_are_current_before_links_are_polled() {
        let mut links = Links::default();
        (1..=3).for_each(|n| links.insert(LinkId(n), false));
        let set = |links: &mut Links, n, at| set_deadline(links.get_mut(&LinkId(n)).unwrap(), at);
        set(&mut links, 1, Some(30));
        set(&mut links, 2, Some(20));
        assert_eq!(links.next_deadline(), Some(20));
        assert_eq!(links.poll_ready(), [1, 2, 3].map(LinkId)); // their greetings
        assert_eq!(links.poll_ready(), []);
        assert_eq!(
            (links.next_deadline(), links.due(19), links.due(20)),
            (Some(20), [].into(), [LinkId(2)].into())
        );
        set(&mut links, 2, None);
        assert_eq!(links.next_deadline(), Some(30));
        set(&mut links, 3, Some(10));
        links.remove(&LinkId(1));
        assert_eq!(links.next_deadline(), Some(10));
        links.poll_ready();
        assert_eq!((links.next_deadline(), links.due(99)), (Some(10), [LinkId(3)].into()));
    }
}
