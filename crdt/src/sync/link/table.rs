//! [`Links`]: the links of a node, possibly thousands, organized so that events cost only the links they concern.
//!
//! Borrowing a link mutably marks it as touched. Only touched links are checked for work and deadlines, once for
//! everything that happened. Links that want a document are found by its name, and those to a peer by its id.

use std::collections::{BTreeMap, BTreeSet};

use crate::clock::id::ReplicaId;
use crate::sync::link::Link;
use crate::sync::link::doc_index::Awaited;
use crate::sync::{DocId, Interest, LinkId, Millis, PeerInfo, Role};

#[derive(Clone, Debug, Default)]
pub(crate) struct Links {
    all: BTreeMap<LinkId, Box<Link>>,
    /// The links that may have changed since they were settled.
    touched: Vec<LinkId>,
    /// When something must be done on each link, as of when it was settled.
    due: BTreeSet<(Millis, LinkId)>,
    /// Links whose peers want a document by its name,
    by_name: Awaited,
    /// and those whose peers want prefixes.
    by_prefix: BTreeSet<LinkId>,
    /// Links whose peers have introduced themselves,
    by_peer: BTreeSet<(ReplicaId, LinkId)>,
    /// and those of them that lead to daemons: a few among thousands.
    daemons: BTreeSet<LinkId>,
}

impl Links {
    pub(crate) fn get(&self, id: &LinkId) -> Option<&Link> {
        self.all.get(id).map(Box::as_ref)
    }

    /// A link, to change it.
    pub(crate) fn get_mut(&mut self, id: &LinkId) -> Option<&mut Link> {
        let link = self.all.get_mut(id)?;
        if !std::mem::replace(&mut link.touched, true) {
            self.touched.push(*id);
        }
        Some(link)
    }

    pub(crate) fn contains_key(&self, id: &LinkId) -> bool {
        self.all.contains_key(id)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &LinkId> {
        self.all.keys()
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Link> {
        self.all.values().map(Box::as_ref)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (LinkId, &Link)> {
        self.all.iter().map(|(id, link)| (*id, link.as_ref()))
    }

    /// All links, to change them.
    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut Link> {
        self.touched = self.all.keys().copied().collect();
        self.all.values_mut().map(|link| {
            link.touched = true;
            link.as_mut()
        })
    }

    pub(crate) fn insert(&mut self, id: LinkId) {
        self.remove(&id);
        self.all.insert(id, Box::default());
        self.get_mut(&id);
    }

    pub(crate) fn remove(&mut self, id: &LinkId) -> Option<Box<Link>> {
        self.set_interest(*id, Interest::default());
        let link = self.all.remove(id)?;
        self.due.remove(&(link.due.unwrap_or_default(), *id));
        self.touched.retain(|touched| touched != id);
        self.daemons.remove(id);
        if let Some(peer) = &link.peer {
            self.by_peer.remove(&(peer.id, *id));
        }
        Some(link)
    }

    /// Records who the peer is, once.
    pub(crate) fn set_peer(&mut self, id: LinkId, peer: PeerInfo) {
        let (who, role) = (peer.id, peer.role);
        let Some(link) = self.get_mut(&id) else { return };
        link.peer = Some(peer);
        self.by_peer.insert((who, id));
        self.daemons.extend((role == Role::Daemon).then_some(id));
    }

    /// The links to a peer: it may have connected again before an old one is known to be broken.
    pub(crate) fn to(&self, peer: ReplicaId) -> impl Iterator<Item = &Link> {
        self.by_peer.range((peer, LinkId(0))..=(peer, LinkId(u64::MAX))).filter_map(|(_, id)| self.get(id))
    }

    /// The links to daemons.
    pub(crate) fn daemons(&self) -> impl Iterator<Item = (LinkId, &Link)> {
        self.daemons.iter().filter_map(|id| Some((*id, self.get(id)?)))
    }

    /// Records what the peer wants; returns what it wanted before.
    pub(crate) fn set_interest(&mut self, id: LinkId, interest: Interest) -> Interest {
        let Some(link) = self.all.get_mut(&id) else { return Interest::default() };
        let before = std::mem::replace(&mut link.peer_interest, interest);
        self.by_name.forget(id, &before.names);
        link.peer_interest.names.iter().for_each(|doc| self.by_name.insert(doc, id));
        if link.peer_interest.prefixes.is_empty() {
            self.by_prefix.remove(&id);
        } else {
            self.by_prefix.insert(id);
        }
        before
    }

    /// The links whose peers want a document. Costs these, and all links whose peers want prefixes.
    pub(crate) fn wanting(&self, doc: &DocId) -> Vec<LinkId> {
        let wants = |link: &Link| link.peer_interest.includes(doc) && link.accepts_name(doc);
        let includes = |id: &&LinkId| self.get(id).is_some_and(wants);
        let mut wanting = self.by_name.of(doc);
        wanting.extend(self.by_prefix.iter().filter(includes));
        wanting.sort_unstable();
        wanting.dedup();
        wanting
    }

    /// Checks the touched links: records their deadlines, and returns those that have work and were not reported as
    /// ready; they are now.
    pub(crate) fn settle(&mut self) -> Vec<LinkId> {
        self.touched.sort_unstable();
        let mut ready = Vec::new();
        for id in std::mem::take(&mut self.touched) {
            let Some(link) = self.all.get_mut(&id) else { continue };
            link.touched = false;
            let due = link.deadline();
            if due != link.due {
                self.due.remove(&(link.due.unwrap_or_default(), id));
                self.due.extend(due.map(|at| (at, id)));
                link.due = due;
            }
            if !link.ready && link.has_work() {
                link.ready = true;
                ready.push(id);
            }
        }
        debug_assert!(self.values().all(|link| link.ready || !link.has_work()), "work that was not reported");
        ready
    }

    /// When something must be done on any link.
    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        let settled = |(_, id): &&(Millis, LinkId)| self.get(id).is_some_and(|link| !link.touched);
        let settled = self.due.iter().find(settled).map(|(at, _)| *at);
        let touched = self.touched.iter().filter_map(|id| self.get(id)?.deadline());
        let next = settled.into_iter().chain(touched).min();
        debug_assert_eq!(next, self.values().filter_map(Link::deadline).min(), "a missed deadline");
        next
    }

    /// The links on which something must be done now, and possibly others.
    pub(crate) fn due(&self, now: Millis) -> BTreeSet<LinkId> {
        let due = self.due.iter().take_while(|(at, _)| *at <= now).map(|(_, id)| *id);
        due.chain(self.touched.iter().copied()).collect()
    }

    /// Settles all links, except those with work that was not reported: for a checker, which compares nodes.
    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self) {
        self.due.clear();
        for (id, link) in &mut self.all {
            link.due = link.deadline();
            link.touched &= !link.ready && link.has_work();
            self.due.extend(link.due.map(|at| (at, *id)));
        }
        self.touched.retain(|id| self.all.get(id).is_some_and(|link| link.touched));
        self.touched.sort_unstable();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(names: &[&str], prefixes: &[&str]) -> Interest {
        let names = names.iter().map(|name| name.parse().unwrap()).collect();
        Interest { names, prefixes: prefixes.iter().map(|&prefix| prefix.to_owned()).collect() }
    }

    #[test]
    fn a_document_finds_the_links_that_want_it() {
        let mut links = Links::default();
        (1..=4).for_each(|n| links.insert(LinkId(n)));
        links.set_interest(LinkId(3), names(&["a", "b"], &[]));
        links.set_interest(LinkId(2), names(&["a"], &["a"]));
        links.set_interest(LinkId(1), names(&[], &["b"]));
        let wanting = |links: &Links, doc: &str| links.wanting(&doc.parse().unwrap());
        assert_eq!(wanting(&links, "a"), [LinkId(2), LinkId(3)]); // each once, in order
        assert_eq!(wanting(&links, "b"), [LinkId(1), LinkId(3)]);
        assert_eq!(links.set_interest(LinkId(3), names(&["b"], &[])), names(&["a", "b"], &[]));
        links.remove(&LinkId(1));
        links.insert(LinkId(2)); // a new one: it wants nothing yet
        assert_eq!(wanting(&links, "a"), []);
        assert_eq!(wanting(&links, "b"), [LinkId(3)]);
    }

    #[test]
    fn links_are_found_by_their_peers_until_they_are_gone() {
        let mut links = Links::default();
        let [app, daemon] = [1, 2].map(ReplicaId::from_u128);
        for (link, id, role) in [(1, app, Role::Client), (2, daemon, Role::Daemon), (3, app, Role::Client)] {
            links.insert(LinkId(link));
            links.set_peer(LinkId(link), PeerInfo { id, name: String::new(), address: String::new(), role });
        }
        let found =
            |links: &Links| (links.to(app).count(), links.to(daemon).count(), links.daemons().count());
        assert_eq!(found(&links), (2, 1, 1));
        links.remove(&LinkId(1));
        links.insert(LinkId(2)); // another connection under the same number
        assert_eq!(found(&links), (1, 0, 0));
    }

    /// In debug builds, `next_deadline` itself compares its answer with the deadlines of all links.
    #[test]
    fn deadlines_are_those_of_the_links_whoever_changed_them() {
        let mut seed = 1_u64;
        let mut up_to = |bound: u64| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (seed >> 33) % bound
        };
        let mut links = Links::default();
        for _ in 0..5_000 {
            let (id, at) = (LinkId(up_to(8)), Some(up_to(200)).filter(|at| *at < 100));
            match up_to(8) {
                0 => links.insert(id),
                1 => drop(links.remove(&id)),
                2 => drop(links.settle()),
                3 => links.values_mut().for_each(|link| link.digest_at = at),
                _ => links.get_mut(&id).into_iter().for_each(|link| link.have_at = at),
            }
            let (first, now) = (links.next_deadline(), up_to(100));
            let due = links.due(now);
            assert!(first.is_none_or(|first| first > now || !due.is_empty()));
            let late = |link: &Link| link.deadline().is_some_and(|at| at <= now);
            assert!(links.iter().all(|(id, link)| due.contains(&id) || !late(link)));
        }
    }

    #[test]
    fn deadlines_are_those_of_now_though_links_were_not_settled() {
        let mut links = Links::default();
        (1..=3).for_each(|n| links.insert(LinkId(n)));
        let set = |links: &mut Links, n, at| links.get_mut(&LinkId(n)).unwrap().have_at = at;
        set(&mut links, 1, Some(30));
        set(&mut links, 2, Some(20));
        assert_eq!(links.next_deadline(), Some(20));
        assert_eq!(links.settle(), [1, 2, 3].map(LinkId)); // their greetings
        assert_eq!(links.settle(), []);
        assert_eq!(
            (links.next_deadline(), links.due(19), links.due(20)),
            (Some(20), [].into(), [LinkId(2)].into())
        );
        set(&mut links, 2, None);
        assert_eq!(links.next_deadline(), Some(30));
        set(&mut links, 3, Some(10));
        links.remove(&LinkId(1));
        assert_eq!(links.next_deadline(), Some(10));
        links.settle();
        assert_eq!((links.next_deadline(), links.due(99)), (Some(10), [LinkId(3)].into()));
    }
}
