//! Want frames, by which a node requests events that were announced but have not arrived in time.
//!
//! Each link has a timer for every document of which the peer has events that we lack. A first sync starts
//! very many, and the next deadline is needed after every input, so they are also indexed by time.

use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{ReplicaId, Span, VersionVector};

use crate::{DocId, Millis};

/// How many documents are requested on one link per wake-up. A peer may announce very many and send none.
pub(crate) const MAX_REQUESTS_AT_ONCE: usize = 256;
/// How often the interval between unanswered requests doubles.
const MAX_BACKOFF: u32 = 4;
/// After this many requests afresh, each followed by a delta that only waited, more of them would not help.
const MAX_FUTILE_ANSWERS: u32 = 16;

/// Who is expected to send a document's missing events without a further request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Expected {
    Nobody,
    /// The peer has been told what we lack, and has sent nothing of the document since.
    Peer,
    OtherLink,
}

/// A Want frame to send.
#[derive(Clone, Debug)]
pub(super) struct Want {
    pub(super) authors: Vec<ReplicaId>,
    /// Whether the peer is to start again from our version, [whatever it has sent](crate::link::receipts).
    pub(super) is_afresh: bool,
}

/// When to request a document.
#[derive(Clone, Debug)]
pub(crate) struct Timer {
    at: Millis,
    /// Since when announced events have been missing.
    since: Millis,
    /// The number of requests without progress, up to [`MAX_BACKOFF`].
    tries: u32,
    /// The peer's version when the timer was set. If that has arrived, nothing is stuck, however much is new.
    announced: VersionVector,
    expected: Expected,
    /// The peer's version at an earlier request afresh, and how many later ones it has answered without bringing that.
    futile: Option<Box<(VersionVector, u32)>>,
}

impl Timer {
    /// The next timer after this one has fired.
    pub(crate) fn restart(
        self,
        now: Millis,
        timeout: Millis,
        is_stuck: bool,
        theirs: &VersionVector,
        ours: &VersionVector,
    ) -> Self {
        let tries = if is_stuck { self.tries.saturating_add(1).min(MAX_BACKOFF) } else { 0 };
        let at = now.saturating_add(timeout.max(1).saturating_mul(1 << tries));
        let since = if ours.covers(&self.announced) { now } else { self.since };
        Timer { at, since, tries, announced: theirs.clone(), ..self }
    }

    pub(crate) fn expected(&self) -> Expected {
        self.expected
    }

    /// Whether the events have been missing for this long.
    pub(crate) fn has_lasted(&self, now: Millis, duration: Millis) -> bool {
        now >= self.since.saturating_add(duration)
    }

    /// Whether any of the `missing` events had been announced when the timer was set.
    pub(crate) fn is_stuck(&self, missing: &[Span], ours: &VersionVector) -> bool {
        missing.iter().any(|span| ours.get(span.replica) < self.announced.get(span.replica))
    }
}

/// The documents awaited from the peer on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct Requests {
    timers: SortedMap<DocId, Timer>,
    by_time: SortedSet<(Millis, DocId)>,
    send: SortedMap<DocId, Want>,
    /// When the wait last came closer to its end.
    progress_at: Option<Millis>,
}

impl Requests {
    /// Starts a timer for a document of which the peer has `theirs` and we have `ours`.
    ///
    /// A running timer is kept, so that one author's steady edits do not delay a request for another's. A
    /// timer that has backed off is restarted once its events have arrived, so that it does not delay later
    /// requests.
    pub(crate) fn schedule(
        &mut self,
        doc: &DocId,
        now: Millis,
        delay: Millis,
        theirs: &VersionVector,
        ours: &VersionVector,
    ) {
        let is_obsolete = |timer: &Timer| timer.tries > 0 && ours.covers(&timer.announced);
        if self.timers.get(doc).is_none_or(is_obsolete) {
            self.set(
                doc,
                Timer {
                    at: now.saturating_add(delay),
                    since: now,
                    tries: 0,
                    announced: theirs.clone(),
                    expected: Expected::Nobody,
                    futile: None,
                },
            );
        }
    }

    /// Records who will send a document, if it is awaited. Returns whether it is.
    pub(crate) fn expect_from(&mut self, doc: &DocId, expected: Expected) -> bool {
        let Some(timer) = self.timers.get_mut(doc) else { return false };
        timer.expected = expected;
        true
    }

    /// Counts a request afresh for a document of which we have `ours`. Returns `false` if the peer has answered many
    /// of those with deltas that depend on something it never sends.
    pub(crate) fn is_worth_repeating(&mut self, doc: &DocId, ours: &VersionVector) -> bool {
        let Some(timer) = self.timers.get_mut(doc) else { return true };
        timer.futile.take_if(|futile| ours.covers(&futile.0));
        let (_, answers) = &mut **timer.futile.get_or_insert_with(|| Box::new((timer.announced.clone(), 0)));
        // A peer that has sent nothing since the last request may only be slow.
        if timer.expected == Expected::Nobody {
            *answers += 1;
        }
        *answers <= MAX_FUTILE_ANSWERS
    }

    pub(crate) fn is_asked(&self, doc: &DocId) -> bool {
        self.timers.get(doc).is_some_and(|timer| timer.expected == Expected::Peer)
    }

    /// Records that a delta has arrived. If events are still missing after it, the peer may not know of that.
    pub(crate) fn record_delta(&mut self, now: Millis, doc: &DocId) {
        if self.expect_from(doc, Expected::Nobody) {
            self.record_progress(now);
        }
    }

    pub(crate) fn record_progress(&mut self, at: Millis) {
        self.progress_at = self.progress_at.max(Some(at));
    }

    pub(crate) fn progress_at(&self) -> Option<Millis> {
        self.progress_at
    }

    /// Stops the timer of a document.
    pub(crate) fn cancel(&mut self, doc: &DocId) {
        self.remove(doc);
    }

    /// Makes all timers expire now.
    pub(crate) fn expedite(&mut self, now: Millis) {
        self.map_times(|at| at.min(now));
    }

    /// Lets a timer expire by `at`, unless it is backing off from a request afresh that has not brought us up to date.
    pub(crate) fn hasten(&mut self, doc: &DocId, at: Millis, ours: &VersionVector) {
        let is_backing_off =
            |timer: &Timer| timer.futile.as_ref().is_some_and(|futile| !ours.covers(&futile.0));
        if self.timers.get(doc).is_some_and(|timer| timer.at > at && !is_backing_off(timer))
            && let Some(timer) = self.remove(doc)
        {
            self.set(doc, Timer { at, ..timer });
        }
    }

    /// Delays a request while another link is being asked, but not beyond `longest` after the events went
    /// missing: of many peers that announce a document, perhaps only this one will send it.
    pub(crate) fn postpone(&mut self, doc: &DocId, until: Millis, longest: Millis) {
        if let Some(timer) = self.remove(doc) {
            let until = until.min(timer.since.saturating_add(longest));
            self.set(doc, Timer { at: timer.at.max(until), ..timer });
        }
    }

    /// The number of documents with a running timer.
    pub(crate) fn awaited(&self) -> usize {
        self.timers.len()
    }

    pub(crate) fn awaited_docs(&self) -> Vec<DocId> {
        self.timers.keys().cloned().collect()
    }

    /// Queues a Want frame for the authors of these events.
    pub(crate) fn push(&mut self, doc: &DocId, missing: &[Span]) {
        // A request afresh that has not left yet covers these events too.
        if !self.send.get(doc).is_some_and(|want| want.is_afresh) {
            let authors = missing.iter().map(|span| span.replica).collect();
            self.push_want(doc, Want { authors, is_afresh: false });
        }
    }

    pub(super) fn push_want(&mut self, doc: &DocId, want: Want) {
        self.send.insert(doc.clone(), want);
        self.expect_from(doc, Expected::Peer);
    }

    pub(super) fn next(&mut self) -> Option<(DocId, Want)> {
        self.send.pop_first()
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.send.is_empty()
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.by_time.first().map(|(at, _)| *at)
    }

    pub(crate) fn contains(&self, doc: &DocId) -> bool {
        self.send.contains_key(doc) || self.timers.contains_key(doc)
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.send.is_empty() && self.timers.is_empty()
    }

    pub(crate) fn due(&self, now: Millis) -> Vec<DocId> {
        let due = self.by_time.iter().take_while(|(at, _)| *at <= now);
        due.take(MAX_REQUESTS_AT_ONCE).map(|(_, doc)| doc.clone()).collect()
    }

    pub(crate) fn set(&mut self, doc: &DocId, timer: Timer) {
        self.remove(doc);
        self.by_time.insert((timer.at, doc.clone()));
        self.timers.insert(doc.clone(), timer);
    }

    pub(crate) fn remove(&mut self, doc: &DocId) -> Option<Timer> {
        let timer = self.timers.remove(doc)?;
        self.by_time.remove(&(timer.at, doc.clone()));
        Some(timer)
    }

    fn map_times(&mut self, map: impl Fn(Millis) -> Millis) {
        for timer in self.timers.values_mut() {
            (timer.at, timer.since) = (map(timer.at), map(timer.since));
        }
        self.by_time = self.timers.iter().map(|(doc, timer)| (timer.at, doc.clone())).collect();
    }

    #[cfg(test)]
    pub(crate) fn queued(&self) -> usize {
        self.send.len()
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self, now: Millis) {
        self.map_times(|at| at.saturating_sub(now));
        // Progress only postpones requests, and the checker fires timers in every order anyway.
        self.progress_at = None;
        for timer in self.timers.values_mut() {
            (timer.expected, timer.futile) = (Expected::Nobody, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crdt_core::ReplicaId;

    #[test]
    fn backoff_ends_when_the_requested_events_arrive() {
        let (doc, mut requests) = ("doc".parse().unwrap(), Requests::default());
        let version = |seq| -> VersionVector { [(ReplicaId::from_u128(1), seq)].into_iter().collect() };
        requests.set(
            &doc,
            Timer {
                at: 200_000,
                since: 0,
                tries: 5,
                announced: version(3),
                expected: Expected::Peer,
                futile: None,
            },
        );
        requests.schedule(&doc, 1_000, 200, &version(4), &version(2));
        assert_eq!(requests.deadline(), Some(200_000));
        requests.schedule(&doc, 1_000, 200, &version(4), &version(3));
        assert_eq!(requests.deadline(), Some(1_200));
    }

    /// Regression test: the peer that had it was never asked while many others kept announcing it, too.
    #[test]
    fn other_links_postpone_a_request_only_up_to_a_limit() {
        let (doc, mut requests, none) = ("doc".parse().unwrap(), Requests::default(), VersionVector::new());
        requests.schedule(&doc, 1_000, 200, &none, &none);
        (1_000..9_000).step_by(100).for_each(|now| requests.postpone(&doc, now + 200, 3_200));
        assert_eq!(requests.deadline(), Some(4_200));
    }
}
