//! [`Scheduler`]: decides which dirty document of a link is sent next.
//!
//! Live changes go before the backlog, so that a keystroke does not wait for the ten thousand documents of a
//! first sync. The backlog still gets a third of a busy link. Within each group, documents take turns.
//!
//! While a line is full, only *urgent* documents are sent: those that the shell has named, and the last few that have
//! changed. An import changes thousands, so the latest change goes first.

use std::collections::VecDeque;
use std::ops::Bound;

use crdt_core::internal::sorted::SortedSet;

use crate::DocId;
use crate::link::transfer::FRAGMENT_BYTES;

/// How many bytes of live changes may go before the backlog has a turn.
const LIVE_BYTES_PER_TURN: usize = 2 * FRAGMENT_BYTES;
/// How many changed documents count as urgent. More of them are an import.
const MAX_RECENT: usize = 8;

/// Documents that take turns.
#[derive(Clone, Debug, Default)]
struct RoundRobin {
    docs: SortedSet<DocId>,
    /// The last one that had its turn.
    last: Option<DocId>,
    /// The bytes sent for this group in the current cycle.
    bytes: usize,
}

impl RoundRobin {
    fn next(&mut self) -> Option<DocId> {
        let after = self.last.as_ref().map_or(Bound::Unbounded, Bound::Excluded);
        let after = (after, Bound::Unbounded);
        let next = self.docs.range::<DocId, _>(after).next().or_else(|| self.docs.first()).cloned()?;
        self.docs.remove(&next);
        self.last = Some(next.clone());
        Some(next)
    }
}

/// The dirty documents of a link.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scheduler {
    live: RoundRobin,
    backlog: RoundRobin,
    /// The documents that go before both groups.
    first: RoundRobin,
    /// The last few documents that were created, or changed while others waited, the latest first.
    recent: VecDeque<DocId>,
    /// The live documents of which the peer lacks much. They are not urgent.
    requested: SortedSet<DocId>,
    /// Whether it is the backlog's turn.
    is_backlog_turn: bool,
}

impl Scheduler {
    pub(crate) fn is_empty(&self) -> bool {
        self.first.docs.is_empty() && self.live.docs.is_empty() && self.backlog.docs.is_empty()
    }

    pub(crate) fn has_first(&self) -> bool {
        !self.first.docs.is_empty()
    }

    pub(crate) fn has_live(&self) -> bool {
        !self.first.docs.is_empty() || !self.live.docs.is_empty()
    }

    pub(crate) fn has_backlog(&self) -> bool {
        !self.backlog.docs.is_empty()
    }

    pub(crate) fn is_live_turn(&self) -> bool {
        !self.is_backlog_turn
    }

    pub(crate) fn contains(&self, doc: &DocId) -> bool {
        self.first.docs.contains(doc) || self.live.docs.contains(doc) || self.backlog.docs.contains(doc)
    }

    pub(crate) fn push_first(&mut self, doc: &DocId) {
        self.first.docs.insert(doc.clone());
    }

    /// Marks a document that has just changed.
    pub(crate) fn push_live(&mut self, doc: &DocId) {
        if self.has_backlog() || self.changed() >= MAX_RECENT {
            self.mark_recent(doc);
        }
        // A document in the backlog stays there, because the peer lacks more than this change.
        if !self.contains(doc) {
            self.live.docs.insert(doc.clone());
        }
    }

    /// Marks a document of which the peer may lack a lot.
    pub(crate) fn push_backlog(&mut self, doc: &DocId) {
        if !self.contains(doc) {
            self.backlog.docs.insert(doc.clone());
        }
    }

    /// Marks a document that has just been created. It counts as backlog, so that an import does not delay typing.
    pub(crate) fn push_created(&mut self, doc: &DocId) {
        self.push_backlog(doc);
        self.mark_recent(doc);
    }

    pub(crate) fn is_recent(&self, doc: &DocId) -> bool {
        self.recent.contains(doc)
    }

    pub(crate) fn mark_recent(&mut self, doc: &DocId) {
        self.recent.retain(|recent| recent != doc);
        self.recent.push_front(doc.clone());
        self.recent.truncate(MAX_RECENT);
    }

    /// Marks a document that the peer has asked for and lacks much of. It counts as live, as a user may be waiting.
    pub(crate) fn push_requested(&mut self, doc: &DocId) {
        if !self.contains(doc) {
            self.live.docs.insert(doc.clone());
            self.requested.insert(doc.clone());
        }
    }

    /// Puts a document back whose delta has turned out too large to be urgent.
    pub(crate) fn demote(&mut self, doc: &DocId) {
        self.recent.retain(|recent| recent != doc);
        self.push_requested(doc);
    }

    pub(crate) fn remove(&mut self, doc: &DocId) {
        self.first.docs.remove(doc);
        self.requested.remove(doc);
        self.live.docs.remove(doc);
        self.backlog.docs.remove(doc);
    }

    /// The document whose turn it is.
    pub(crate) fn next(&mut self) -> Option<DocId> {
        self.is_backlog_turn =
            !self.has_live() || self.live.bytes >= LIVE_BYTES_PER_TURN && self.has_backlog();
        if self.is_backlog_turn {
            return self.backlog.next();
        }
        let next = self.first.next().or_else(|| self.live.next())?;
        self.requested.remove(&next);
        Some(next)
    }

    /// The number of live documents that wait with a change.
    fn changed(&self) -> usize {
        self.live.docs.len() - self.requested.len()
    }

    /// The document that [`next_urgent`](Self::next_urgent) takes.
    pub(crate) fn urgent(&self) -> Option<&DocId> {
        if let Some(first) = self.first.docs.first() {
            return Some(first);
        }
        if (1..=MAX_RECENT).contains(&self.changed()) {
            return self.live.docs.difference(&self.requested).next();
        }
        self.recent.iter().find(|doc| self.contains(doc))
    }

    /// The next urgent document, even if the backlog is due.
    pub(crate) fn next_urgent(&mut self) -> Option<DocId> {
        let next = self.urgent()?.clone();
        self.is_backlog_turn = self.backlog.docs.contains(&next);
        self.remove(&next);
        Some(next)
    }

    /// Passes a turn when no document is dirty. Bytes sent until the next turn count towards the backlog.
    pub(crate) fn skip_turn(&mut self) {
        self.is_backlog_turn = true;
    }

    /// Counts bytes sent for the document that had the last turn.
    pub(crate) fn record_sent(&mut self, bytes: usize) {
        let round = if self.is_backlog_turn { &mut self.backlog } else { &mut self.live };
        round.bytes += bytes;
        if self.backlog.bytes >= FRAGMENT_BYTES {
            (self.live.bytes, self.backlog.bytes) = (0, 0);
        }
    }

    /// Forgets the byte counts, for the model checker.
    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self) {
        (self.live.bytes, self.backlog.bytes, self.is_backlog_turn) = (0, 0, false);
        self.recent.clear();
        self.requested.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn doc(name: &str) -> DocId {
        name.parse().unwrap()
    }

    #[test]
    fn live_edits_go_first_and_the_backlog_gets_a_third() {
        let (mut scheduler, mut bytes) = (Scheduler::default(), [0; 2]);
        (0..1_000).for_each(|n| scheduler.push_backlog(&doc(&format!("old {n}"))));
        for _ in 0..3_000 {
            scheduler.push_live(&doc("new")); // continuously
            let next = scheduler.next().unwrap();
            let new = next == doc("new");
            bytes[usize::from(new)] += 1_000;
            scheduler.record_sent(1_000);
            if !new {
                scheduler.push_backlog(&next);
            }
        }
        assert!((1.9..2.2).contains(&(f64::from(bytes[1]) / f64::from(bytes[0]))), "{bytes:?}");
    }

    #[test]
    fn each_queued_document_is_scheduled_once() {
        let mut scheduler = Scheduler::default();
        ["a", "b", "c"].iter().for_each(|name| scheduler.push_live(&doc(name)));
        scheduler.push_backlog(&doc("b"));
        scheduler.push_backlog(&doc("d"));
        scheduler.push_live(&doc("d"));
        let mut first: Vec<DocId> = (0..3).filter_map(|_| scheduler.next()).collect();
        first.sort_by(|a, b| a.as_str().cmp(b.as_str()));
        assert_eq!(first, ["a", "b", "c"].map(doc));
        assert_eq!((scheduler.next(), scheduler.next()), (Some(doc("d")), None));
        ["a", "b"].iter().for_each(|name| scheduler.push_live(&doc(name)));
        scheduler.remove(&doc("a"));
        assert_eq!((scheduler.next(), scheduler.is_empty()), (Some(doc("b")), true));
    }
}
