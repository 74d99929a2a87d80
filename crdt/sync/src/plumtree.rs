//! Plumtree (Leitão, Pereira and Rodrigues 2007), with one tree per author.
//!
//! An author's *parent* is the link that delivers its events first. Links that deliver duplicates are pruned,
//! and stand by in case the parent breaks or becomes slower. Each link's side of this is a
//! [`LinkTree`](crate::link::gossip::tree::LinkTree).

mod requesting;

use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{Applied, ReplicaId, Span};

use crate::docs::events;
use crate::frame::AGE_STEP;
use crate::link::gossip::tree::{LAST_RESORT, MAX_TREES};
use crate::link::{Fault, Link, Links};
use crate::{Config, Interest, LinkId, Millis, Role};

/// How many links are grafted when a parent breaks. One of them may have lost the same source.
const GRAFTS: usize = 2;
/// The longest graft timeout, as a multiple of `Config::want_delay`.
pub(crate) const MAX_TIMEOUT_FACTOR: u64 = 16;

/// For how long an author counts as active after one of its events has arrived, in ms.
const ACTIVE_FOR: Millis = 60_000;

/// Where an author's events come from.
#[derive(Clone, Copy, Debug)]
struct Parent {
    /// `None` if they enter the network at this node, as those of Yjs and automerge-repo clients do.
    link: Option<LinkId>,
    /// When the last of them arrived.
    at: Millis,
}

/// The node's view of all trees.
#[derive(Clone, Debug)]
pub(crate) struct Plumtree {
    our_id: ReplicaId,
    parents: SortedMap<ReplicaId, Parent>,
    /// The same by link, so that a broken link costs only its own authors.
    by_link: SortedSet<(LinkId, ReplicaId)>,
    /// The authors whose events were overdue, and the link on which they were requested.
    requested: SortedMap<ReplicaId, LinkId>,
    /// How long announced events may take to arrive before they are requested. It adapts to the network.
    graft_timeout: Millis,
    min_timeout: Millis,
    /// The last rank given to a pruned link. Links that were pruned earlier were faster.
    last_rank: u64,
    /// Whether every link that delivers a duplicate is pruned, as an injected bug.
    #[cfg(feature = "testkit")]
    prunes_sources: bool,
}

impl Plumtree {
    pub(crate) fn new(config: &Config) -> Self {
        Plumtree {
            our_id: config.id,
            parents: SortedMap::new(),
            by_link: SortedSet::new(),
            requested: SortedMap::new(),
            graft_timeout: config.want_delay,
            min_timeout: config.want_delay,
            last_rank: 0,
            #[cfg(feature = "testkit")]
            prunes_sources: false,
        }
    }

    pub(crate) fn graft_timeout(&self) -> Millis {
        self.graft_timeout
    }

    pub(crate) fn max_timeout(&self) -> Millis {
        self.min_timeout.saturating_mul(MAX_TIMEOUT_FACTOR)
    }

    /// Whether an event of this author has arrived within the graft timeout.
    fn is_flowing(&self, now: Millis, author: ReplicaId) -> bool {
        self.parents.get(&author).is_some_and(|parent| now < parent.at.saturating_add(self.graft_timeout))
    }

    /// Whether more events of this author may well be on their way.
    fn is_active(&self, now: Millis, author: ReplicaId) -> bool {
        self.parents.get(&author).is_some_and(|parent| now < parent.at.saturating_add(ACTIVE_FOR))
    }

    fn record_request(&mut self, author: ReplicaId, link: LinkId) {
        if self.requested.len() < MAX_TREES {
            self.requested.insert(author, link);
        }
    }

    /// Records that an author's events are arriving, without changing its parent.
    fn refresh(&mut self, now: Millis, author: ReplicaId) {
        if let Some(parent) = self.parents.get_mut(&author) {
            parent.at = now;
        }
    }

    /// Adapts the graft timeout, if the event that has arrived over this link had been requested.
    fn adapt_timeout(&mut self, author: ReplicaId, link: LinkId) {
        let Some(requested_on) = self.requested.remove(&author) else { return };
        self.graft_timeout = if requested_on == link {
            (self.graft_timeout - self.graft_timeout / 16).max(self.min_timeout)
        } else {
            // The usual path was only slow, so the request was needless.
            self.graft_timeout.saturating_mul(2).min(self.max_timeout())
        };
    }

    fn parent_link(&self, author: ReplicaId) -> Option<LinkId> {
        self.parents.get(&author)?.link
    }

    fn is_known(&self, author: ReplicaId) -> bool {
        self.parents.contains_key(&author)
    }

    fn is_local(&self, author: ReplicaId) -> bool {
        self.parents.get(&author).is_some_and(|parent| parent.link.is_none())
    }

    fn has_room_for(&self, author: ReplicaId) -> bool {
        self.parents.len() < MAX_TREES || self.is_known(author)
    }

    fn set(&mut self, author: ReplicaId, parent: Parent) {
        let before = self.parents.insert(author, parent).and_then(|before| before.link);
        if before != parent.link {
            if let Some(link) = before {
                self.by_link.remove(&(link, author));
            }
            self.by_link.extend(parent.link.map(|link| (link, author)));
        }
    }

    /// Gives a known author another parent.
    fn reparent(&mut self, author: ReplicaId, link: LinkId) {
        if let Some(parent) = self.parents.get(&author) {
            self.set(author, Parent { link: Some(link), ..*parent });
        }
    }

    fn remove(&mut self, author: ReplicaId) {
        if let Some(Parent { link: Some(link), .. }) = self.parents.remove(&author) {
            self.by_link.remove(&(link, author));
        }
    }

    /// The authors whose parent is this link.
    fn authors_of(&self, link: LinkId) -> Vec<ReplicaId> {
        let from = self.by_link.range((link, ReplicaId::MIN)..);
        from.take_while(|(of, _)| *of == link).map(|(_, author)| *author).collect()
    }

    /// Forgets the half of the authors that have been silent longest.
    fn forget_silent(&mut self) {
        let mut by_time: Vec<_> = self.parents.iter().map(|(author, parent)| (parent.at, *author)).collect();
        by_time.lean_sort_unstable();
        by_time.truncate(by_time.len().div_ceil(2));
        for (_, author) in by_time {
            self.remove(author);
        }
    }

    fn next_rank(&mut self) -> u64 {
        self.last_rank += 1;
        self.last_rank
    }

    /// Shifts all times so that `now` is 0, and renumbers the ranks from 0.
    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self, now: Millis, links: &mut Links) {
        for parent in self.parents.values_mut() {
            parent.at = parent.at.saturating_sub(now);
        }
        let ranks: SortedSet<u64> = links.values().flat_map(|link| link.tree.ranks()).collect();
        for link in links.values_mut() {
            link.tree.renumber(&ranks);
        }
        self.last_rank = ranks.len() as u64;
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn prune_sources(&mut self, is_injected: bool) {
        self.prunes_sources = is_injected;
    }
}

/// Forming and repairing the trees.
impl Plumtree {
    /// Learns from an applied delta for which authors this link is the fastest, and for which it is
    /// redundant.
    pub(crate) fn record_source(
        &mut self,
        now: Millis,
        id: LinkId,
        spans: &[Span],
        applied: &Applied,
        links: &mut Links,
        ours: &Interest,
    ) {
        let Some(link) = links.get_mut(&id) else { return };
        link.wire.count_events(events(spans), events(&applied.novel));
        let mut new_authors = applied.novel.iter().map(|span| span.replica).peekable();
        for span in spans {
            while new_authors.next_if(|author| *author < span.replica).is_some() {}
            if new_authors.peek() == Some(&span.replica) {
                self.record_first_delivery(now, id, span.replica, links);
            } else {
                self.record_duplicate(id, span.replica, links, ours);
            }
        }
    }

    /// Records that this link delivered an author's event before any other.
    pub(crate) fn record_first_delivery(
        &mut self,
        now: Millis,
        id: LinkId,
        author: ReplicaId,
        links: &mut Links,
    ) {
        self.adapt_timeout(author, id);
        if links.get(&id).is_some_and(|link| link.tree.is_pruned_by_us(author)) {
            self.refresh(now, author);
        } else {
            self.set_parent(now, author, Some(id), links);
        }
    }

    /// Records that events entered the network at this node, so that no peer should push them back.
    pub(crate) fn record_local_source(
        &mut self,
        now: Millis,
        new_spans: &[Span],
        links: &mut Links,
        our_role: Role,
    ) {
        // A client keeps its daemon as the source for other authors, even if it imported some of their
        // events.
        if our_role == Role::Daemon {
            let our_id = self.our_id;
            for span in new_spans.iter().filter(|span| span.replica != our_id) {
                self.set_parent(now, span.replica, None, links);
            }
        }
    }

    /// Prunes a link that delivered only known events, unless it would be the only source. If it carries more
    /// documents than the parent, the parent is pruned instead, because this link is needed for the rest.
    pub(crate) fn record_duplicate(
        &mut self,
        id: LinkId,
        author: ReplicaId,
        links: &mut Links,
        ours: &Interest,
    ) {
        // A link that joins a race begins with what its rival has just delivered.
        if !links.get(&id).is_some_and(|link| link.handshake.is_daemon() && link.race.rival().is_none()) {
            return;
        }
        #[cfg(feature = "testkit")]
        if self.prunes_sources {
            return self.prune(id, author, links);
        }
        if author == self.our_id || self.is_local(author) {
            return self.prune(id, author, links);
        }
        let Some(parent) = self.parent_link(author).filter(|parent| *parent != id) else { return };
        if links.get(&parent).is_none_or(|link| link.tree.is_pruned_by_us(author)) {
            return;
        }
        if can_replace(author, parent, id, links, ours) {
            self.prune(id, author, links);
        } else if can_replace(author, id, parent, links, ours) {
            self.reparent(author, id);
            self.prune(parent, author, links);
        }
    }

    /// Compares the `age` of an event at a lazy peer with its age and source here, and swaps that link with the
    /// parent if it is consistently faster. A tree that was repaired with a detour so returns to the fastest
    /// paths.
    pub(crate) fn compare_paths(
        &mut self,
        id: LinkId,
        author: ReplicaId,
        age: Millis,
        (our_age, from): (Millis, Option<LinkId>),
        links: &mut Links,
        ours: &Interest,
    ) {
        let Some(parent) = self.parent_link(author) else { return };

        // A smaller lead may be chance. A larger one means that the event was lost and sent again, which says
        // nothing about the path.
        let telling = AGE_STEP..=self.min_timeout;
        let was_faster =
            age.checked_sub(our_age).is_some_and(|lead| telling.contains(&lead)) && from == Some(parent);
        let parent_relays = links.get(&parent).is_some_and(|link| link.handshake.is_daemon());
        let Some(link) = links.get_mut(&id) else { return };
        if parent_relays
            && link.tree.record_race(author, was_faster)
            && can_replace(author, id, parent, links, ours)
        {
            if let Some(link) = links.get_mut(&id) {
                link.graft(author);
            }
            self.reparent(author, id);
            self.prune(parent, author, links);
        }
    }

    /// Finds new sources for the authors whose parent has closed.
    pub(crate) fn handle_link_down(&mut self, now: Millis, closed: LinkId, links: &mut Links) {
        for author in self.authors_of(closed) {
            self.remove(author);
            graft_best(now, author, links);
        }
    }

    pub(crate) fn handle_prune(&mut self, link: &mut Link, author: u64) -> Result<(), Fault> {
        link.tree.handle_prune(link.wire.replica_at(author)?, || self.next_rank());
        Ok(())
    }

    fn set_parent(&mut self, now: Millis, author: ReplicaId, link: Option<LinkId>, links: &mut Links) {
        if !self.has_room_for(author) {
            self.forget_silent_authors(links);
        }
        self.set(author, Parent { link, at: now });
    }

    /// Drops the trees of half the authors. If they write again, their events flood and form new trees. This
    /// scans all authors on all links, but only once for many new authors.
    fn forget_silent_authors(&mut self, links: &mut Links) {
        self.forget_silent();
        for link in links.values_mut() {
            let is_forgotten = |author: &ReplicaId| *author != self.our_id && !self.is_known(*author);
            let forgotten: Vec<ReplicaId> = link.tree.pruned_by_us().filter(is_forgotten).collect();
            for author in forgotten {
                link.graft(author);
            }
        }
    }

    /// Tells a daemon to stop pushing an author's events.
    fn prune(&mut self, id: LinkId, author: ReplicaId, links: &mut Links) {
        if links.get(&id).is_some_and(|link| link.tree.pruned_by_us().len() >= MAX_TREES) {
            self.forget_silent_authors(links);
        }
        if let Some(link) = links.get_mut(&id).filter(|link| link.handshake.is_daemon()) {
            link.tree.prune(author, || self.next_rank());
        }
    }
}

/// Whether link `one` can deliver all of an author's events that `other` can: its peer is the author, or
/// carries enough documents.
fn can_replace(author: ReplicaId, one: LinkId, other: LinkId, links: &Links, ours: &Interest) -> bool {
    let (Some(one), Some(other)) = (links.get(&one), links.get(&other)) else { return false };
    let carried = one.scope.interest();
    one.handshake.peer_id() == Some(author)
        || carried.includes_all(other.scope.interest())
        || carried.includes_all(ours)
}

/// Grafts the best ranked lazy links. Peers that get the author's events from us are used only if there
/// are no others.
fn graft_best(now: Millis, author: ReplicaId, links: &mut Links) {
    let ranked = links.daemons().filter_map(|(id, link)| Some((link.tree.rank(author)?, id)));
    let mut best: Vec<(u64, LinkId)> = ranked.collect();
    best.lean_sort_unstable();
    if best.first().is_some_and(|(rank, _)| *rank < LAST_RESORT) {
        best.retain(|(rank, _)| *rank < LAST_RESORT);
        best.truncate(GRAFTS);
    }
    // After a graft the peer pushes only newer events, so those it has announced are requested at once.
    if let Some(link) = best.first().and_then(|(_, id)| links.get_mut(id)) {
        link.requests.expedite(now);
    }
    for (_, id) in best {
        if let Some(link) = links.get_mut(&id) {
            link.graft(author);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::PeerInfo;

    /// Regression test: events of authors beyond that number were flooded for ever, because no author was
    /// forgotten.
    #[test]
    fn new_authors_have_trees_however_many_there_were() {
        let config = Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon);
        let mut plumtree = Plumtree::new(&config);
        let mut links = Links::default();
        for link in [LinkId(1), LinkId(2)] {
            let id = ReplicaId::from_u128(u128::from(link.0) + 1);
            let peer = PeerInfo { id, name: String::new(), address: String::new(), role: Role::Daemon };
            links.insert(link, false);
            links.set_interest(link, Interest::everything());
            links.set_peer(link, peer, Default::default());
        }
        let author = |n: usize| ReplicaId::from_u128(1_000 + n as u128);
        for n in 0..3 * MAX_TREES {
            plumtree.record_first_delivery(n as Millis, LinkId(1), author(n), &mut links);
            plumtree.record_duplicate(LinkId(2), author(n), &mut links, &config.interest);
            assert_eq!(plumtree.parents[&author(n)].link, Some(LinkId(1)));
            assert!(links.get(&LinkId(2)).unwrap().tree.is_pruned_by_us(author(n)));
        }
        assert!(plumtree.parents.len() <= MAX_TREES);
        assert!(plumtree.authors_of(LinkId(1)).iter().eq(plumtree.parents.keys()));
        assert!(links.get(&LinkId(2)).unwrap().tree.pruned_by_us().len() <= MAX_TREES);
    }
}
