//! Chooses the link that brings a backlog, and requests the events that the trees have not delivered in time.

use crdt_core::{Span, VersionVector};

use super::{Plumtree, can_replace};
use crate::clock_skew::ClockSkew;
use crate::docs::{DocSlot, Docs};
use crate::link::gossip::requests::Expected;
use crate::link::{Link, Links};
use crate::{DocId, Document, Interest, LinkId, Millis};

impl Plumtree {
    /// Follows up on a peer's first Have for a document that has `version` here. Our own Have makes the peer push what
    /// we lack, so if another link is bringing that, its authors are pruned before they can cause duplicates.
    pub(crate) fn choose_source(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        version: &VersionVector,
        links: &mut Links,
        ours: &Interest,
    ) {
        let Some(link) = links.get(&id).filter(|link| link.requests.contains(doc)) else { return };
        let Some(state) = link.docs.get(doc) else { return };
        let missing: Vec<Span> = state.reported().since(version).collect();
        let other = links.other_source(now, id, doc, &missing, self.max_timeout()).map(Link::id);
        let can_take_over =
            |other: &LinkId| missing.iter().all(|span| can_replace(span.replica, *other, id, links, ours));
        if let Some(other) = other.filter(can_take_over) {
            for span in &missing {
                self.set_parent(now, span.replica, Some(other), links);
                self.prune(id, span.replica, links);
            }
        }

        let Some(link) = links.get_mut(&id) else { return };
        let expected = if link.is_eager_for(&missing) { Expected::Peer } else { Expected::OtherLink };
        if expected == Expected::OtherLink {
            link.race.plan(now);
        }
        link.requests.expect_from(doc, expected);
        link.requests.record_progress(now);
    }

    /// Requests the documents whose timers have expired on a link.
    pub(crate) fn request_overdue<D: Document>(
        &mut self,
        now: Millis,
        id: LinkId,
        links: &mut Links,
        docs: &Docs<D>,
        clock_skew: &ClockSkew,
    ) {
        let due = links.get(&id).map(|link| link.requests.due(now)).unwrap_or_default();
        if due.is_empty() {
            return;
        }
        let again = now.saturating_add(self.graft_timeout.max(1));
        let waiting = links.matching(|link| link.requests.awaited() > 0);
        for doc in due {
            // Only one source is asked at a time.
            for other in waiting.iter().filter(|other| **other != id) {
                if let Some(link) = links.get_mut(other) {
                    link.requests.postpone(&doc, again, self.max_timeout());
                }
            }
            self.request(now, id, &doc, links, docs, clock_skew);
        }
    }

    /// Handles an expired timer: restarts it if events are still missing, and requests those that are stuck.
    fn request<D: Document>(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        links: &mut Links,
        docs: &Docs<D>,
        clock_skew: &ClockSkew,
    ) {
        let slot = docs.get(doc);
        let version = docs.version(doc);
        let Some(link) = links.get_mut(&id) else { return };
        let (Some(state), Some(timer)) = (link.docs.get(doc), link.requests.remove(doc)) else { return };
        let mut missing: Vec<Span> = state.reported().since(version).collect();
        if clock_skew.holds(doc) {
            let is_buffered = |span: &Span| slot.is_some_and(|slot| slot.has_pending(span));
            missing.retain(|span| !clock_skew.holds_of(doc, span.replica) && !is_buffered(span));
        }
        if missing.is_empty() {
            if timer.expected() == Expected::OtherLink {
                // Otherwise the peer's next push would start with the backlog that it was kept from sending.
                link.announce_again(doc);
            }
            return;
        }
        // While an author's events keep arriving, the missing ones are probably just late. That excuse has a
        // time limit, because the path may lead through daemons that do not carry this document.
        let is_expired = timer.has_lasted(now, self.max_timeout());
        let is_overdue = |span: &Span| is_expired || !self.is_flowing(now, span.replica);
        // A delta that needs atomic delivery is requested as a whole.
        let atomic = slot.map(DocSlot::kind).or(state.kind()).is_some_and(D::needs_atomic_delivery);
        if !atomic || !missing.iter().any(is_overdue) {
            missing.retain(is_overdue);
        }
        let is_stuck = timer.is_stuck(&missing, version);
        link.requests.set(doc, timer.restart(now, self.graft_timeout, is_stuck, state.reported(), version));
        // The events may be arriving in fragments, or waiting for the document to be loaded.
        if !is_stuck || link.transfers.receiving() == Some(doc) || slot.is_some_and(DocSlot::is_in_transit) {
            return;
        }
        if self.is_on_its_way(now, id, doc, &missing, links) {
            return;
        }
        let Some(link) = links.get_mut(&id) else { return };
        link.requests.push(doc, &missing);
        for span in &missing {
            link.tree.graft_by_want(span.replica);
        }
        for span in missing {
            self.set_parent(now, span.replica, Some(id), links);
            self.record_request(span.replica, id);
        }
    }

    /// Ends a link's race when its time is up. If the link has lost, it leaves the backlog to its rival again.
    pub(crate) fn finish_race<D: Document>(
        &mut self,
        now: Millis,
        id: LinkId,
        links: &mut Links,
        docs: &Docs<D>,
        ours: &Interest,
    ) {
        let Some(race) = links.get(&id).map(|link| link.race) else { return };
        let Some(rival) = race.rival().filter(|_| race.deadline() <= Some(now)) else { return };
        let score = links.score(id, rival);
        let Some(link) = links.get_mut(&id) else { return };
        link.race.finish(score);
        for doc in link.requests.awaited_docs() {
            self.choose_source(now, id, &doc, docs.version(&doc), links, ours);
        }
    }

    /// Whether overdue events only wait for their turn, on this link or on another.
    fn is_on_its_way(
        &self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        missing: &[Span],
        links: &mut Links,
    ) -> bool {
        let other = links.other_source(now, id, doc, missing, self.max_timeout());
        let other =
            other.map(|other| (other.id(), other.requests.progress_at(), links.score(id, other.id())));
        let Some(link) = links.get_mut(&id) else { return false };
        if link.requests.is_asked(doc) && link.is_eager_for(missing) && link.is_delivering(now, 0) {
            return true;
        }
        let Some((rival, Some(at), score)) = other else { return false };
        if link.race.start_if_due(now, link.handshake.round_trip(), rival, score) {
            link.requests.expedite(now);
            return false;
        }
        link.requests.expect_from(doc, Expected::OtherLink);
        link.requests.record_progress(at);
        true
    }
}
