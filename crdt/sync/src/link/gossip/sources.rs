//! Which link is bringing the events that a node lacks.
//!
//! On a slow line, a peer may need hours for a backlog. As long as that keeps arriving, the node asks neither this
//! peer again nor another one, so that a site with two hubs downloads the backlog once.

use crdt_core::Span;

use crate::docs::Docs;
use crate::link::gossip::race::Score;
use crate::link::{Link, Links};
use crate::{DocId, Document, LinkId, Millis};

/// For how many round trips a link may pause and still count as delivering. Its lane shares the line with seven others.
const PAUSE_IN_ROUND_TRIPS: u64 = 16;
/// The longest such pause, in ms.
const MAX_PAUSE: Millis = 30_000;
/// Round trips that differ by less than this, in ms, say nothing about which line is faster.
const ROUND_TRIP_NOISE: Millis = 100;

impl Link {
    /// Whether awaited events have been arriving lately. A pause may last `grace` longer than usual.
    pub(crate) fn is_delivering(&self, now: Millis, grace: Millis) -> bool {
        let pause = MAX_PAUSE.min(self.handshake.round_trip() * PAUSE_IN_ROUND_TRIPS).saturating_add(grace);
        self.requests.progress_at().is_some_and(|at| now < at.saturating_add(pause))
    }

    /// Whether the node is in the middle of receiving a backlog that this peer has announced.
    pub(crate) fn is_receiving_backlog(&self, now: Millis) -> bool {
        self.requests.awaited() > 0 && self.is_delivering(now, 0)
    }

    /// Whether the peer pushes the events of all these authors.
    pub(crate) fn is_eager_for(&self, missing: &[Span]) -> bool {
        !missing.iter().any(|span| self.tree.is_pruned_by_us(span.replica))
    }

    /// Whether the peer is sending these events, or has them and knows that we want them.
    fn is_bringing(&self, doc: &DocId, missing: &[Span]) -> bool {
        if let Some(part) = self.transfers.arriving(doc) {
            return part.may_start(missing);
        }
        let Some(state) = self.docs.get(doc) else { return false };
        let has_start = |span: &Span| state.reported().get(span.replica) > span.after;
        self.requests.is_asked(doc) && missing.iter().all(has_start) && self.is_eager_for(missing)
    }
}

impl Links {
    /// A link other than `id` that is bringing the `missing` events.
    pub(crate) fn other_source(
        &self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        missing: &[Span],
        grace: Millis,
    ) -> Option<&Link> {
        self.alternatives(now, id, grace).find(|other| other.is_bringing(doc, missing))
    }

    /// Declines the transfer on a link, if its events are here or another link is ahead with them.
    pub(crate) fn decline_if_needless<D: Document>(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        docs: &Docs<D>,
        grace: Millis,
    ) {
        if self.daemons().nth(1).is_none() {
            return;
        }
        let Some(link) = self.get(&id).filter(|link| link.handshake.is_daemon()) else { return };
        let Some(part) = link.transfers.arriving(doc) else { return };
        let has_twin = |other: &Link| {
            other
                .transfers
                .arriving(doc)
                .is_some_and(|twin| twin.len() >= part.len() && twin.has_events_of(part))
        };
        let is_needless =
            part.is_known_to(docs.version(doc)) || self.alternatives(now, id, grace).any(has_twin);
        if is_needless && let Some(link) = self.get_mut(&id) {
            link.transfers.decline();
        }
    }

    pub(crate) fn score(&self, id: LinkId, rival: LinkId) -> Score {
        let received = |id| self.get(&id).map_or(0, |link| link.wire.traffic().bytes_in);
        Score { own: received(id), rival: received(rival) }
    }

    /// The other links to daemons that are worth waiting for. One with a far longer round trip is not: a ship that
    /// reaches the harbour's network should not go on waiting for its satellite.
    fn alternatives(&self, now: Millis, id: LinkId, grace: Millis) -> impl Iterator<Item = &Link> {
        let own = self.get(&id).map_or(0, |link| link.handshake.round_trip());
        let longest = 3 * own + ROUND_TRIP_NOISE;
        let stands_by = self.get(&id).is_some_and(|link| link.race.stands_by());
        let others = self.daemons().filter(move |(other, _)| stands_by && *other != id).map(|(_, link)| link);
        others.filter(move |link| link.handshake.round_trip() <= longest && link.is_delivering(now, grace))
    }
}
