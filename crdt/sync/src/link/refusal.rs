//! [`Refusal`]: why a link takes no deltas of a document, and when it tries again.
//!
//! A delta is computed for one link, so the next one may be acceptable although this one was not. Between daemons, the
//! receiver therefore asks for the document again, in a form that depends on nothing else. It drops the document's deltas
//! unread during a pause, which doubles after each failure. A delta that is really bad so costs less and less.

use crdt_core::VersionVector;
use crdt_core::internal::sorted::SortedSet;

use crate::docs::Docs;
use crate::io::Outputs;
use crate::link::Link;
use crate::link::gossip::requests::MAX_REQUESTS_AT_ONCE;
use crate::link::withholding::Withholding;
use crate::{DocId, Document, Millis, Output, Role};

/// The pause after the second failure in a row, in ms. There is none after the first.
const FIRST_PAUSE: Millis = 1_000;
/// The longest pause, in ms.
const MAX_PAUSE: Millis = 3_600_000;

#[derive(Clone, Debug)]
pub(super) struct Refusal {
    cause: Box<str>,
    retry: Retry,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Retry {
    /// The refusal lasts as long as the link.
    Never,
    /// So many deltas in a row have failed, and none is read before this time.
    Paused { failures: u32, until: Millis },
    /// The document was requested again, and its deltas are read.
    Asked { failures: u32 },
}

impl Refusal {
    pub(super) fn lasting(cause: String) -> Self {
        Refusal { cause: cause.into(), retry: Retry::Never }
    }

    /// The refusal after a delta has failed at `now`, with the time of the next request.
    pub(super) fn after_failure(earlier: Option<&Refusal>, now: Millis, cause: &str) -> (Self, Millis) {
        let earlier_failures = match earlier.map(|earlier| earlier.retry) {
            Some(Retry::Paused { failures, .. } | Retry::Asked { failures }) => failures,
            Some(Retry::Never) | None => 0,
        };
        let pause = match earlier_failures.checked_sub(1) {
            None => 0,
            Some(doublings) => FIRST_PAUSE.saturating_mul(2_u64.saturating_pow(doublings)).min(MAX_PAUSE),
        };
        let until = now.saturating_add(pause);
        let retry = Retry::Paused { failures: earlier_failures.saturating_add(1), until };
        (Refusal { cause: cause.into(), retry }, until)
    }

    pub(super) fn cause(&self) -> &str {
        &self.cause
    }

    /// Whether the document's deltas are dropped unread.
    pub(super) fn drops_deltas(&self) -> bool {
        !matches!(self.retry, Retry::Asked { .. })
    }

    /// Whether the refusal ends once the peer's events are here.
    pub(super) fn is_temporary(&self) -> bool {
        self.retry != Retry::Never
    }

    /// Ends a pause that is over. Returns whether it has.
    pub(super) fn end_pause(&mut self, now: Millis) -> bool {
        let Retry::Paused { failures, until } = self.retry else { return false };
        if until <= now {
            self.retry = Retry::Asked { failures };
        }
        until <= now
    }
}

/// When the pauses of a link end. An entry stays if its refusal ends earlier, and then has no effect.
#[derive(Clone, Debug, Default)]
pub(crate) struct Retries(SortedSet<(Millis, DocId)>);

impl Retries {
    pub(super) fn deadline(&self) -> Option<Millis> {
        self.0.first().map(|(at, _)| *at)
    }

    fn next_due(&mut self, now: Millis) -> Option<DocId> {
        self.deadline().filter(|at| *at <= now)?;
        self.0.pop_first().map(|(_, doc)| doc)
    }
}

impl Link {
    /// Handles a delta of another daemon that has failed: pauses the document, and tells the peer why. Only the first failure
    /// in a row is reported.
    pub(crate) fn pause(&mut self, now: Millis, doc: &DocId, cause: String, outputs: &mut Outputs) {
        let state = self.docs.entry(doc);
        let is_first = state.refusal().is_none();
        let (refusal, until) = Refusal::after_failure(state.refusal(), now, &cause);
        self.docs.set_refusal(doc, refusal);
        self.retries.0.insert((until, doc.clone()));
        self.requests.cancel(doc);
        self.withholding.tell(doc, Withholding { is_clock_skew: false, reason: cause.clone() }, Role::Daemon);
        if is_first {
            outputs.push_back(Output::Refused { link: self.id(), doc: doc.clone(), reason: cause });
        }
    }

    /// Requests the documents whose pauses have ended. If no answer comes, the usual requests follow after `timeout`.
    pub(crate) fn retry_refused<D: Document>(&mut self, now: Millis, docs: &Docs<D>, timeout: Millis) {
        for _ in 0..MAX_REQUESTS_AT_ONCE {
            let Some(doc) = self.retries.next_due(now) else { return };
            let version = docs.version(&doc);
            self.end_refusal_if_arrived(&doc, version);
            let Some(state) = self.docs.get_mut(&doc) else { continue };
            if state.end_pause(now) {
                self.requests.schedule(&doc, now, timeout, state.reported(), version);
                self.request_afresh(&doc, version, |_| true);
            }
        }
    }

    /// Ends a temporary refusal if all events of the peer are here, whichever link has brought them.
    pub(crate) fn end_refusal_if_arrived(&mut self, doc: &DocId, version: &VersionVector) {
        let Some(state) = self.docs.get(doc) else { return };
        if state.refusal().is_some_and(Refusal::is_temporary) && version.covers(state.reported()) {
            self.docs.accept_again(doc);
            // No frame takes a refusal back. The peer drops it when it sees that its events have arrived.
            self.announce_again(doc);
        }
    }
}
