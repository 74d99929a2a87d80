//! [`Pauses`]: extra digests in the pauses between edits, by which both sides of a link learn that they are in sync.
//!
//! A node learns that only from a digest that equals its own on arrival, and an edit on either side spoils the digests
//! that are in flight. The rounds that follow up on a difference back off, so they may be far apart by the time that
//! the edits stop. A node therefore also sends a digest when the documents have been unchanged for a moment, if it is
//! not in sync yet or has not answered the peer's last digest.
//!
//! Nothing in a digest says whether its sender needs an answer, so two rules limit the traffic. Equal digests are
//! answered once until the documents change, and each pause that is used doubles the length of the next. A link thus
//! uses only a handful of pauses, until an interest changes.

use crate::Millis;

/// How often the length of a pause doubles.
const MAX_DOUBLINGS: u32 = 16;

/// What the two sides have told each other about the documents as they are now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Exchange {
    /// Nothing has changed since the link came up, and the peer's first digest has not arrived.
    #[default]
    Opening,
    /// Documents have changed or were sent since our last digest.
    Changed,
    /// Another digest would only repeat our last one.
    Told,
    /// The peer's digest is equal. It may have got ours before it had all events, so it needs an answer.
    Matched,
    /// Each side has had an equal digest, unless the peer has changed something since.
    Agreed,
}

/// Decides when a pause on one link calls for a digest.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pauses {
    exchange: Exchange,
    /// Whether this side is in sync, and has sent a digest since the peer's last one.
    is_closed: bool,
    /// When the current pause began.
    since: Millis,
    /// When to look whether it has lasted long enough. Edits do not move this, because that would cost each of them an
    /// update of the deadlines of all links.
    check_at: Millis,
    /// Whether the current pause has caused a digest.
    is_used: bool,
    /// The number of earlier pauses that have.
    used: u32,
}

impl Pauses {
    /// Records that a document has changed, or that some of it was sent or received.
    pub(crate) fn record_change(&mut self, now: Millis) {
        self.exchange = Exchange::Changed;
        self.restart(now);
        if std::mem::take(&mut self.is_used) {
            self.used = MAX_DOUBLINGS.min(self.used + 1);
        }
    }

    /// Lets the current pause begin at `now`.
    pub(super) fn restart(&mut self, now: Millis) {
        self.since = now;
    }

    /// Starts afresh. The side that receives an interest sends the first digest for it.
    pub(crate) fn handle_interest_change(&mut self) {
        *self = Pauses { exchange: Exchange::Told, since: self.since, ..Pauses::default() };
    }

    /// Records a digest of ours, whatever has caused it.
    pub(super) fn record_sent(&mut self, is_in_sync: bool) {
        self.is_closed = is_in_sync;
        self.exchange = match self.exchange {
            Exchange::Changed => Exchange::Told,
            Exchange::Matched => Exchange::Agreed,
            unchanged => unchanged,
        };
    }

    /// Records a digest of the peer.
    pub(super) fn record_received(&mut self, is_equal: bool) {
        self.is_closed = false;
        self.exchange = match (self.exchange, is_equal) {
            // The first digests cross, so the peer finds ours equal too.
            (Exchange::Opening | Exchange::Agreed, true) => Exchange::Agreed,
            (_, true) => Exchange::Matched,
            (Exchange::Changed, false) => Exchange::Changed,
            (_, false) => Exchange::Told,
        };
    }

    /// Records that the peer has found our digest equal, and that nothing has changed since.
    pub(super) fn record_agreement(&mut self) {
        self.exchange = Exchange::Agreed;
        self.is_closed = true;
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        let has_news = matches!(self.exchange, Exchange::Changed | Exchange::Matched);
        (has_news && !self.is_closed).then_some(self.check_at)
    }

    /// Returns whether to send a digest now. A link that `is_busy` has no pause, however slow it is.
    pub(crate) fn handle_timeout(&mut self, now: Millis, is_busy: bool, first_length: Millis) -> bool {
        if self.deadline().is_none_or(|at| at > now) {
            return false;
        }
        if is_busy {
            self.restart(now);
        }
        let length = first_length.max(1).saturating_mul(1 << self.used);
        self.check_at = self.since.saturating_add(length);
        if now < self.check_at {
            return false;
        }
        self.is_used = true;
        // The socket may not take the digest at once, and the timer must not fire again until it has.
        self.is_closed = true;
        true
    }
}
