//! Cursors: positions in change feeds, by which a returning peer is told only about the documents that changed
//! while it was away.
//!
//! A node tracks how much of its feed each peer has received, and tells the peer in a Cursor frame. The peer
//! remembers that position, and returns it in its digest on the next link.

use crdt_core::ReplicaId;
use crdt_core::internal::sorted::SortedMap;

use crate::clock_skew::ClockSkew;
use crate::docs::Docs;
use crate::docs::pending::PendingBudget;
use crate::link::{Link, Links};
use crate::{Config, Document, Millis};

/// The maximum number of peers whose cursors are remembered.
const MAX_CURSORS: usize = 4096;

#[derive(Clone, Debug, Default)]
pub(crate) struct Cursors {
    /// Our positions in the feeds of other nodes. A node has a new id, and a new feed, after each start.
    ours: SortedMap<ReplicaId, u64>,
    /// When to advance the peers' positions in our feed next.
    check_at: Option<Millis>,
}

impl Cursors {
    /// Our position in the feed of a link's peer; 0 if unknown.
    pub(crate) fn position(&self, link: &Link) -> u64 {
        link.handshake.peer_id().and_then(|peer| self.ours.get(&peer)).copied().unwrap_or(0)
    }

    /// Remembers our position in the peer's feed, unless anything that the peer sent or announced may be
    /// missing.
    pub(crate) fn handle_cursor(
        &mut self,
        link: &Link,
        position: u64,
        pending: &PendingBudget,
        clock_skew: &ClockSkew,
    ) {
        let has_everything = !link.scope.is_limited()
            && link.requests.awaited() == 0
            && !link.summaries.awaits_any()
            && !link.docs.has_refused()
            && pending.bytes() == 0
            && clock_skew.is_empty();
        let Some(peer) = link.handshake.peer_id().filter(|_| has_everything && position > 0) else { return };
        if self.ours.len() >= MAX_CURSORS && !self.ours.contains_key(&peer) {
            self.ours.pop_first();
        }
        let cursor = self.ours.entry(peer).or_default();
        *cursor = position.max(*cursor);
    }

    /// Forgets our positions, because they hold only for the node's previous interest.
    pub(crate) fn handle_interest_change(&mut self) {
        self.ours.clear();
    }

    /// Makes sure that the peers' positions are advanced after a change.
    pub(crate) fn schedule_check(&mut self, now: Millis, config: &Config) {
        self.check_at.get_or_insert(config.after_announcements(now));
    }

    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        self.check_at
    }

    /// Advances the peers' cursors when that is due, and checks again later if any is still behind.
    pub(crate) fn handle_timeout<D: Document>(
        &mut self,
        now: Millis,
        links: &mut Links,
        docs: &Docs<D>,
        config: &Config,
    ) {
        if self.check_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        for id in links.matching(|link| link.cursor.position().is_some()) {
            if links.get_mut(&id).is_some_and(|link| !link.advance_cursor(docs, config)) {
                self.schedule_check(now, config);
            }
        }
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self, now: Millis) {
        self.check_at = self.check_at.map(|at| at.saturating_sub(now));
    }
}
