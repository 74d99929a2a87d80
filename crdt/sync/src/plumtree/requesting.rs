//! Chooses the link that brings a backlog, and requests the events that the trees have not delivered in time.

use crdt_core::{Span, VersionVector};

use super::{Plumtree, can_replace};
use crate::clock_skew::ClockSkew;
use crate::docs::{DocSlot, Docs};
use crate::link::gossip::requests::Expected;
use crate::link::{Link, Links};
use crate::{DocId, Document, Interest, LinkId, Millis};

/// Why a document has to be requested.
enum Overdue {
    /// These events were announced, and have not arrived.
    Events(Vec<Span>),
    /// A delta of the peer has arrived, and has been waiting for its dependencies. The events of two authors can travel in
    /// two deltas that each depend on the other, and sending either one again would change nothing.
    Blocked,
}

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

    /// Follows up on a delta from a link. If it has to wait, the link's timer expires no later than it does for a blocked one.
    pub(crate) fn watch_waiting<D: Document>(
        &self,
        now: Millis,
        link: &mut Link,
        doc: &DocId,
        docs: &Docs<D>,
        clock_skew: &ClockSkew,
    ) {
        if is_blocked(link, doc, docs, clock_skew) {
            let at = now.saturating_add(self.timeout(link, true));
            link.requests.hasten(doc, at, docs.version(doc));
        }
    }

    /// How long a link waits for missing events. The graft timeout grows while the usual paths are only slow, but no
    /// patience helps deltas that wait for each other.
    fn timeout(&self, link: &Link, is_blocked: bool) -> Millis {
        let for_blocked = self.min_timeout.saturating_add(link.handshake.round_trip());
        if is_blocked { for_blocked.min(self.graft_timeout) } else { self.graft_timeout }
    }

    /// Requests the documents whose timers have expired on a link. Returns those for which that has proved futile.
    pub(crate) fn request_overdue<D: Document>(
        &mut self,
        now: Millis,
        id: LinkId,
        links: &mut Links,
        docs: &Docs<D>,
        clock_skew: &ClockSkew,
    ) -> Vec<DocId> {
        let mut futile = Vec::new();
        let due = links.get(&id).map(|link| link.requests.due(now)).unwrap_or_default();
        if due.is_empty() {
            return futile;
        }
        let waiting = links.matching(|link| link.requests.awaited() > 0);
        for doc in due {
            let overdue = self.restart_timer(now, id, &doc, links, docs, clock_skew);
            // Only one source is asked at a time. An ordinary request does not help a link that is blocked.
            let is_afresh = matches!(overdue, Some(Overdue::Blocked));
            for other in waiting.iter().filter(|other| **other != id) {
                let Some(link) = links.get_mut(other) else { continue };
                let is_blocked = is_blocked(link, &doc, docs, clock_skew);
                if is_afresh || !is_blocked {
                    let again = now.saturating_add(self.timeout(link, is_blocked).max(1));
                    link.requests.postpone(&doc, again, self.max_timeout());
                }
            }
            let (Some(overdue), Some(link)) = (overdue, links.get_mut(&id)) else { continue };
            match overdue {
                Overdue::Events(missing) => self.request(now, id, &doc, &missing, links),
                Overdue::Blocked => {
                    let version = docs.version(&doc);
                    let is_promising = link.requests.is_worth_repeating(&doc, version);
                    link.request_afresh(&doc, version, |author| self.is_active(now, author));
                    if !is_promising {
                        futile.push(doc);
                    }
                }
            }
        }
        futile
    }

    /// Handles an expired timer: restarts it if events are still missing, and returns what is to be requested now.
    fn restart_timer<D: Document>(
        &self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        links: &mut Links,
        docs: &Docs<D>,
        clock_skew: &ClockSkew,
    ) -> Option<Overdue> {
        let slot = docs.get(doc);
        let version = docs.version(doc);
        let link = links.get_mut(&id)?;
        let timer = link.requests.remove(doc)?;
        let state = link.docs.get(doc)?;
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
            return None;
        }
        // While an author's events keep arriving, the missing ones are probably just late. That excuse has a
        // time limit, because the path may lead through daemons that do not carry this document.
        let is_expired = timer.has_lasted(now, self.max_timeout());
        // Nor does it hold for a delta that is here and waits, because the events of other documents keep arriving.
        let is_blocked = is_blocked(link, doc, docs, clock_skew);
        let is_overdue = |span: &Span| is_expired || is_blocked || !self.is_flowing(now, span.replica);
        // A delta that needs atomic delivery is requested as a whole.
        let atomic = slot.map(DocSlot::kind).or(state.kind()).is_some_and(D::needs_atomic_delivery);
        if !atomic || !missing.iter().any(is_overdue) {
            missing.retain(is_overdue);
        }
        let is_stuck = timer.is_stuck(&missing, version);
        let timeout = self.timeout(link, is_blocked);
        link.requests.set(doc, timer.restart(now, timeout, is_stuck, state.reported(), version));
        // The events may be arriving in fragments, or waiting for the document to be loaded.
        if !is_stuck || link.transfers.receiving() == Some(doc) || slot.is_some_and(DocSlot::is_in_transit) {
            return None;
        }
        if self.is_on_its_way(now, id, doc, &missing, links) {
            return None;
        }
        Some(if is_blocked { Overdue::Blocked } else { Overdue::Events(missing) })
    }

    /// Requests events on a link, which becomes the source for their authors.
    fn request(&mut self, now: Millis, id: LinkId, doc: &DocId, missing: &[Span], links: &mut Links) {
        let Some(link) = links.get_mut(&id) else { return };
        link.requests.push(doc, missing);
        for span in missing {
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

/// Whether a delta of the daemon on a link waits for other events, and not for its time to come.
fn is_blocked<D: Document>(link: &Link, doc: &DocId, docs: &Docs<D>, clock_skew: &ClockSkew) -> bool {
    link.handshake.is_daemon()
        && docs.get(doc).is_some_and(|slot| slot.has_pending_from(link.id()))
        && !clock_skew.holds(doc)
}
