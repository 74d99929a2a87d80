//! The trees along which each author's events spread: which link brings them here first, and which others should not.

use std::collections::{BTreeMap, BTreeSet, btree_map};

use crate::clock::id::{ReplicaId, Span};
use crate::delta::Applied;
use crate::sync::docs::delta_cache::events;
use crate::sync::frame::AGE_STEP;
use crate::sync::link::{Link, Spare};
use crate::sync::node::Node;
use crate::sync::{
    DocId, Document, GRAFTS, LAST_RESORT, LinkId, MAX_PATIENCE, MAX_TREES, Millis, Role, SURELY_SOONER,
};

/// Where an author's events come from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Parent {
    /// `None` if no link brings them here, as for clients that speak another protocol.
    pub(crate) link: Option<LinkId>,
    /// When the last of them arrived.
    pub(crate) at: Millis,
}

/// The parent of each author.
#[derive(Clone, Debug, Default)]
pub(crate) struct Parents {
    of: BTreeMap<ReplicaId, Parent>,
    /// The same by link, so that one that breaks costs only its own authors.
    by_link: BTreeSet<(LinkId, ReplicaId)>,
}

impl Parents {
    pub(crate) fn get(&self, author: &ReplicaId) -> Option<&Parent> {
        self.of.get(author)
    }

    fn set(&mut self, author: ReplicaId, parent: Parent) {
        let before = self.of.insert(author, parent).and_then(|before| before.link);
        if before != parent.link {
            if let Some(link) = before {
                self.by_link.remove(&(link, author));
            }
            self.by_link.extend(parent.link.map(|link| (link, author)));
        }
    }

    /// Another link brings the events of a known author from now on.
    fn relink(&mut self, author: ReplicaId, link: LinkId) {
        if let Some(parent) = self.get(&author) {
            self.set(author, Parent { link: Some(link), ..*parent });
        }
    }

    pub(crate) fn remove(&mut self, author: &ReplicaId) {
        if let Some(Parent { link: Some(link), .. }) = self.of.remove(author) {
            self.by_link.remove(&(link, *author));
        }
    }

    /// The authors whose events a link brings.
    pub(crate) fn over(&self, link: LinkId) -> Vec<ReplicaId> {
        let from_there = self.by_link.range((link, ReplicaId::MIN)..);
        from_there.take_while(|(of, _)| *of == link).map(|(_, author)| *author).collect()
    }

    /// Changes all times.
    #[cfg(feature = "testkit")]
    pub(crate) fn retime(&mut self, change: impl Fn(&mut Millis)) {
        self.of.values_mut().for_each(|parent| change(&mut parent.at));
    }
}

impl<D: Document> Node<D> {
    /// Learns from a delta which link brings its authors' events first, and prunes the slower ones.
    pub(crate) fn note_source(&mut self, now: Millis, id: LinkId, spans: &[Span], applied: &Applied) {
        let mut novel = applied.novel.iter().map(|span| span.replica).peekable();
        let Some(link) = self.links.get_mut(&id) else { return };
        // For a deletion, the events that it skips also count as new.
        let new = events(&applied.novel);
        let traffic = &mut link.traffic;
        traffic.events_in = traffic.events_in.saturating_add(new);
        traffic.events_again = traffic.events_again.saturating_add(events(spans).saturating_sub(new));
        traffic.duplicates_in += u64::from(applied.novel.is_empty());
        for span in spans {
            while novel.next_if(|replica| *replica < span.replica).is_some() {}
            if novel.peek() == Some(&span.replica) {
                self.note_first(now, id, span.replica);
            } else {
                self.note_duplicate(id, span.replica);
            }
        }
    }

    /// The link brought an event of this author before any other did.
    pub(crate) fn note_first(&mut self, now: Millis, id: LinkId, replica: ReplicaId) {
        let pruned = self.links.get(&id).is_some_and(|link| link.pruned_by_us.contains_key(&replica));
        if let Some(asked) = self.asked.remove(&replica) {
            self.learn_patience(asked != id);
        }
        if !pruned {
            self.comes_from(now, replica, Some(id));
        } else if let Some(parent) = self.parents.of.get_mut(&replica) {
            parent.at = now;
        }
    }

    /// Events of these authors are new here and came from no link: no peer should send them back.
    pub(crate) fn note_local(&mut self, now: Millis, novel: &[Span]) {
        let others = novel.iter().map(|span| span.replica).filter(|replica| *replica != self.config.id);
        // An app has one source for everything that others write, wherever some of it came from first.
        let others: Vec<ReplicaId> = others.filter(|_| self.config.role == Role::Daemon).collect();
        others.into_iter().for_each(|replica| self.comes_from(now, replica, None));
    }

    /// Records the source of an author's events.
    pub(crate) fn comes_from(&mut self, now: Millis, replica: ReplicaId, link: Option<LinkId>) {
        if self.parents.of.len() >= MAX_TREES && self.parents.get(&replica).is_none() {
            self.forget_silent();
        }
        self.parents.set(replica, Parent { link, at: now });
    }

    /// Forgets half of the authors, those that have been silent longest: if there are events again, any link may
    /// bring them, and they form a new tree. Costs all authors on all links, but only once for many new ones.
    fn forget_silent(&mut self) {
        let mut by_time: Vec<(Millis, ReplicaId)> =
            self.parents.of.iter().map(|(r, parent)| (parent.at, *r)).collect();
        by_time.sort_unstable();
        by_time.truncate(by_time.len().div_ceil(2));
        for (_, replica) in &by_time {
            self.parents.remove(replica);
        }
        for link in self.links.values_mut() {
            let spares = link.pruned_by_us.keys().copied();
            let known =
                |replica: &ReplicaId| *replica == self.config.id || self.parents.get(replica).is_some();
            let forgotten: Vec<ReplicaId> = spares.filter(|replica| !known(replica)).collect();
            forgotten.into_iter().for_each(|replica| link.graft(replica));
        }
    }

    /// The peer does not want an author's events from here.
    pub(crate) fn take_prune(&mut self, id: LinkId, replica: ReplicaId) {
        let Some(link) = self.links.get_mut(&id) else { return };
        // It forgets as many as it has new ones, but may send the new ones first.
        if link.pruned_by_peer.len() < 2 * MAX_TREES {
            link.pruned_by_peer.insert(replica);
        }
        // It has another source now, so it can be one itself.
        if let Some(Spare { rank: rank @ LAST_RESORT, .. }) = link.pruned_by_us.get_mut(&replica) {
            self.prunes += 1;
            *rank = self.prunes;
        }
    }

    /// The link brought only known events: prunes it, unless it would be the only source. Of two links that bring an
    /// author's events, the one that carries less is pruned, because the other one is needed for the rest.
    pub(crate) fn note_duplicate(&mut self, id: LinkId, replica: ReplicaId) {
        if !self.links.get(&id).is_some_and(Link::is_daemon) {
            return;
        }
        let parent = self.parents.get(&replica).copied();
        let local = replica == self.config.id || parent.is_some_and(|parent| parent.link.is_none());
        let mut spare = Some(id).filter(|_| local);
        #[cfg(feature = "testkit")]
        if self.planted == Some(crate::sync::model_check::Planted::PrunedSource) {
            spare = Some(id);
        }
        if let (None, Some(parent)) = (spare, parent.and_then(|parent| parent.link)) {
            let source = self.links.get(&parent).filter(|_| parent != id);
            if source.is_none_or(|link| link.pruned_by_us.contains_key(&replica)) {
                return;
            } else if self.can_replace(replica, parent, id) {
                spare = Some(id);
            } else if self.can_replace(replica, id, parent) {
                spare = Some(parent);
                self.parents.relink(replica, id);
            }
        }
        spare.into_iter().for_each(|spare| self.prune(spare, replica));
    }

    /// Tells a daemon not to send an author's events here any more.
    fn prune(&mut self, id: LinkId, replica: ReplicaId) {
        if self.links.get(&id).is_some_and(|link| link.pruned_by_us.len() >= MAX_TREES) {
            self.forget_silent();
        }
        let Some(link) = self.links.get_mut(&id).filter(|link| link.is_daemon()) else { return };
        if let btree_map::Entry::Vacant(new) = link.pruned_by_us.entry(replica) {
            self.prunes += 1;
            new.insert(Spare { rank: self.prunes, sooner: 0 });
            link.graft.remove(&replica);
            link.prune.insert(replica);
        }
    }

    /// The peer reported how long ago it got an event. If several events in a row would have arrived here sooner from
    /// there, the two links change places. So a tree that was repaired with a detour returns to the fastest paths.
    /// This takes several events, because under overload links seem faster in turn.
    pub(crate) fn note_age(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        replica: ReplicaId,
        seq: u64,
        age: Millis,
    ) {
        let Some(parent) = self.parents.get(&replica).and_then(|parent| parent.link) else { return };
        let Some((here, from)) = self.docs.get(doc).and_then(|held| held.age(now, replica, seq)) else {
            return;
        };
        // A smaller gain may be chance; a larger one means that the event was lost and sent again, which says nothing
        // about the path.
        let gain = AGE_STEP..=self.config.want_delay;
        let sooner = age.checked_sub(here).is_some_and(|by| gain.contains(&by)) && from == Some(parent);
        let relays = self.links.get(&parent).is_some_and(Link::is_daemon);
        let Some(link) = self.links.get_mut(&id) else { return };
        // A peer that gets an author's events from here cannot be a faster way.
        let spare = link.pruned_by_us.get_mut(&replica).filter(|spare| spare.rank < LAST_RESORT);
        let Some(spare) = spare.filter(|_| relays) else { return };
        spare.sooner = if sooner { SURELY_SOONER.min(spare.sooner + 1) } else { 0 };
        if spare.sooner == SURELY_SOONER && self.can_replace(replica, id, parent) {
            self.links.get_mut(&id).into_iter().for_each(|link| link.graft(replica));
            self.parents.relink(replica, id);
            self.prune(parent, replica);
        }
    }

    /// Whether a link brings all of an author's events that another can bring: its peer carries as much, or is the
    /// author.
    fn can_replace(&self, replica: ReplicaId, one: LinkId, other: LinkId) -> bool {
        let (Some(one), Some(other)) = (self.links.get(&one), self.links.get(&other)) else { return false };
        let carried = &one.peer_interest;
        one.peer.as_ref().is_some_and(|peer| peer.id == replica)
            || carried.includes_all(&other.peer_interest)
            || carried.includes_all(&self.config.interest)
    }

    /// Requested events arrived: from the link that was asked, or from the usual source, in which case the request
    /// was needless. Then all content gets more time before it is requested, up to a limit.
    fn learn_patience(&mut self, needless: bool) {
        let least = self.config.want_delay;
        self.patience = if needless {
            self.patience.saturating_mul(2).min(least.saturating_mul(MAX_PATIENCE))
        } else {
            (self.patience - self.patience / 16).max(least)
        };
    }

    /// Grafts the links that would have brought an author's events next; those whose peers have them from here only
    /// if there are no others.
    pub(crate) fn graft_next(&mut self, now: Millis, replica: ReplicaId) {
        let ranked =
            self.links.daemons().filter_map(|(id, link)| Some((link.pruned_by_us.get(&replica)?.rank, id)));
        let mut next: Vec<(u64, LinkId)> = ranked.collect();
        next.sort_unstable();
        if next.first().is_some_and(|(rank, _)| *rank < LAST_RESORT) {
            next.retain(|(rank, _)| *rank < LAST_RESORT);
            next.truncate(GRAFTS);
        }
        // What the first of them has announced is requested at once: after a graft, it only sends what is newer.
        if let Some(link) = next.first().and_then(|(_, id)| self.links.get_mut(id)) {
            link.wants.retime(|at| *at = now.min(*at));
        }
        for (_, id) in next {
            self.links.get_mut(&id).into_iter().for_each(|link| link.graft(replica));
        }
    }
}

impl Link {
    /// The peer wants an author's events from here again.
    pub(crate) fn take_graft(&mut self, replica: ReplicaId) {
        // It will now have them from here, so it is only a source of last resort.
        self.pruned_by_us.entry(replica).and_modify(|spare| spare.rank = LAST_RESORT);
        if self.pruned_by_peer.remove(&replica) {
            self.grafted.insert(replica);
        }
    }

    /// Marks what was withheld of the authors that the peer [wants again](Self::take_graft). Done once for all
    /// authors in a message, because each document with withheld content is checked.
    pub(crate) fn give_withheld(&mut self) {
        let grafted: BTreeSet<ReplicaId> = std::mem::take(&mut self.grafted);
        if grafted.is_empty() {
            return;
        }
        for doc in &self.withheld {
            self.owed.changed(doc);
            // Atomic delivery needs to know for certain what the peer has.
            let Some(peered) = self.docs.get_mut(doc).filter(|peered| !peered.atomic) else { continue };
            // What it was told of arrived there another way, or it will request it.
            let told = peered.announced.iter().flat_map(|announced| announced.iter());
            for (replica, seq) in told.filter(|(replica, _)| grafted.contains(replica)) {
                peered.known.advance(replica, seq);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doc::AnyDoc;
    use crate::sync::limit_tests::{link_up, met};

    /// Regression test: events of authors beyond that number were flooded for ever, because no author was forgotten.
    #[test]
    fn new_authors_have_trees_however_many_there_were() {
        let mut node: Node<AnyDoc> = met(0);
        link_up(&mut node, LinkId(2));
        let author = |n: usize| ReplicaId::from_u128(1_000 + n as u128);
        for n in 0..3 * MAX_TREES {
            let now = n as Millis;
            node.note_first(now, LinkId(1), author(n));
            node.note_duplicate(LinkId(2), author(n));
            assert_eq!(node.parents.of[&author(n)].link, Some(LinkId(1)));
            assert!(node.links.get(&LinkId(2)).unwrap().pruned_by_us.contains_key(&author(n)));
        }
        assert!(node.parents.of.len() <= MAX_TREES);
        assert!(node.parents.over(LinkId(1)).iter().eq(node.parents.of.keys()));
        assert!(node.links.get(&LinkId(2)).unwrap().pruned_by_us.len() <= MAX_TREES);
    }
}
