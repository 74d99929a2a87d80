//! Announcing the documents that anti-entropy has found to differ.
//!
//! There may be millions. Have frames go before deltas, so announcing all at once would leave no time to send
//! any. They are therefore announced a few hundred at a time, as fast as the earlier ones are exchanged.

use crdt_core::internal::sorted::SortedSet;

use crate::Millis;
use crate::index::{Item, NAMED_AT_ONCE, Prefix};
use crate::link::anti_entropy::range_exchange::MAX_RANGES;

/// No more documents are announced while this many are unanswered or awaited from the peer.
const MAX_OUTSTANDING: usize = 512;
/// The maximum number of single documents that wait to be announced. The next round finds the others.
const MAX_QUEUED: usize = 65_536;

/// The differences that wait to be announced on one link, and the flow control for them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Differences {
    /// Ranges in which the peer has no documents, so that all of ours differ.
    missing_ranges: SortedSet<Prefix>,
    /// Single documents.
    to_announce: SortedSet<Item>,
    /// The number of announced documents for which the peer has not reported its version.
    unanswered: usize,
    /// When to stop waiting for answers. The peer may not support some documents, and never answer.
    give_up_at: Option<Millis>,
    /// How many documents were awaited from the peer at the last timeout.
    last_awaited: usize,
    has_begun: bool,
}

impl Differences {
    /// Whether any differences wait to be announced.
    pub(crate) fn has_backlog(&self) -> bool {
        !self.missing_ranges.is_empty() || !self.to_announce.is_empty()
    }

    /// Whether more may be announced while `awaited` documents are expected from the peer.
    pub(crate) fn has_room(&self, awaited: usize) -> bool {
        self.unanswered + awaited < MAX_OUTSTANDING || self.give_up_at.is_none()
    }

    pub(super) fn push_range(&mut self, range: Prefix) {
        if self.missing_ranges.len() < MAX_RANGES {
            self.missing_ranges.insert(range);
        }
    }

    pub(super) fn push_items(&mut self, items: Vec<Item>) {
        if self.to_announce.len() < MAX_QUEUED {
            self.to_announce.extend(items);
        }
    }

    /// Returns whether the next batch is the first on this link.
    pub(super) fn begin_backlog(&mut self) -> bool {
        !std::mem::replace(&mut self.has_begun, true)
    }

    pub(super) fn next_items(&mut self) -> Vec<Item> {
        std::iter::from_fn(|| self.to_announce.pop_first()).take(NAMED_AT_ONCE).collect()
    }

    pub(super) fn next_range(&mut self) -> Option<Prefix> {
        self.missing_ranges.pop_last()
    }

    /// Queues the parts of a range that is too large to announce at once.
    pub(super) fn split(&mut self, range: Prefix) {
        self.missing_ranges.extend(range.parts());
    }

    pub(super) fn record_announced(&mut self, unanswered: usize, give_up_at: Millis) {
        self.unanswered += unanswered;
        (self.give_up_at, self.last_awaited) = (Some(give_up_at), usize::MAX);
    }

    /// Records that the peer has reported its version of a document for the first time.
    pub(crate) fn record_answer(&mut self) {
        self.unanswered = self.unanswered.saturating_sub(1);
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.give_up_at
    }

    /// Stops waiting for answers. Waits for the `awaited` documents until `again` only if their number is
    /// falling, because some may never come.
    pub(crate) fn handle_timeout(&mut self, now: Millis, awaited: usize, again: Millis) {
        if self.give_up_at.is_some_and(|at| at <= now) {
            let is_progressing = (1..self.last_awaited).contains(&awaited);
            (self.give_up_at, self.last_awaited, self.unanswered) =
                (is_progressing.then_some(again), awaited, 0);
        }
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self, now: Millis) {
        self.give_up_at = self.give_up_at.map(|at| at.saturating_sub(now));
        self.has_begun = false;
    }
}
