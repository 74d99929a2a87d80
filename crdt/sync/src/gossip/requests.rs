//! Want frames, by which a node requests events that were announced but have not arrived in time.
//!
//! Each link has a timer for every document of which the peer has events that we lack. A first sync starts
//! very many, and the next deadline is needed after every input, so they are also indexed by time.

use std::collections::{BTreeMap, BTreeSet};

use crdt_core::{ReplicaId, Span, VersionVector};

use crate::docs::slot::DocSlot;
use crate::frame::{Entry, Frame};
use crate::link::Fault;
use crate::node::Node;
use crate::{DocId, Document, LinkId, MAX_FRAME_ENTRIES, Millis};

/// How many documents are requested on one link per wake-up. A peer may announce very many and send none.
pub(crate) const MAX_REQUESTS_AT_ONCE: usize = 256;
/// How often the interval between unanswered requests doubles.
const MAX_BACKOFF: u32 = 4;

/// When to request a document.
#[derive(Clone, Debug)]
struct Timer {
    at: Millis,
    /// Since when announced events have been missing.
    since: Millis,
    /// The number of requests without progress, up to [`MAX_BACKOFF`].
    tries: u32,
    /// The peer's version when the timer was set. If that has arrived, nothing is stuck, however much is new.
    announced: VersionVector,
}

impl Timer {
    /// The next timer after this one has fired.
    fn restart(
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
        Timer { at, since, tries, announced: theirs.clone() }
    }
}

/// The documents awaited from the peer on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct Requests {
    timers: BTreeMap<DocId, Timer>,
    by_time: BTreeSet<(Millis, DocId)>,
    /// The Want frames to send: documents, with the authors whose events are missing.
    send: BTreeMap<DocId, Vec<ReplicaId>>,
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
                Timer { at: now.saturating_add(delay), since: now, tries: 0, announced: theirs.clone() },
            );
        }
    }

    /// Stops the timer of a document.
    pub(crate) fn cancel(&mut self, doc: &DocId) {
        self.remove(doc);
    }

    /// Makes all timers expire now.
    pub(super) fn expedite(&mut self, now: Millis) {
        self.map_times(|at| at.min(now));
    }

    /// Delays a request while another link is being asked, but not beyond `longest` after the events went
    /// missing: of many peers that announce a document, perhaps only this one will send it.
    fn postpone(&mut self, doc: &DocId, until: Millis, longest: Millis) {
        if let Some(timer) = self.remove(doc) {
            let until = until.min(timer.since.saturating_add(longest));
            self.set(doc, Timer { at: timer.at.max(until), ..timer });
        }
    }

    /// The number of documents with a running timer.
    pub(crate) fn awaited(&self) -> usize {
        self.timers.len()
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

    fn due(&self, now: Millis) -> Vec<DocId> {
        let due = self.by_time.iter().take_while(|(at, _)| *at <= now);
        due.take(MAX_REQUESTS_AT_ONCE).map(|(_, doc)| doc.clone()).collect()
    }

    fn set(&mut self, doc: &DocId, timer: Timer) {
        self.remove(doc);
        self.by_time.insert((timer.at, doc.clone()));
        self.timers.insert(doc.clone(), timer);
    }

    fn remove(&mut self, doc: &DocId) -> Option<Timer> {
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
    }
}

impl<D: Document> Node<D> {
    /// Requests the documents whose timers have expired on a link.
    pub(crate) fn request_overdue(&mut self, now: Millis, id: LinkId) {
        let due = self.links.get(&id).map(|link| link.requests.due(now)).unwrap_or_default();
        if due.is_empty() {
            return;
        }
        let again = now.saturating_add(self.plumtree.graft_timeout().max(1));
        let waiting = self.links.matching(|link| link.requests.awaited() > 0);
        for doc in due {
            // Only one source is asked at a time.
            for other in waiting.iter().filter(|other| **other != id) {
                if let Some(link) = self.links.get_mut(other) {
                    link.requests.postpone(&doc, again, self.plumtree.max_timeout());
                }
            }
            self.request(now, id, &doc);
        }
    }

    /// Handles an expired timer: restarts it if events are still missing, and requests those that are stuck.
    fn request(&mut self, now: Millis, id: LinkId, doc: &DocId) {
        let (slot, version) = (self.docs.get(doc), self.docs.version(doc));
        let Some(link) = self.links.get_mut(&id) else { return };
        let (Some(state), Some(timer)) = (link.docs.get(doc), link.requests.remove(doc)) else { return };
        let mut missing: Vec<Span> = state.reported().since(version).collect();
        if self.clock_skew.holds(doc) {
            let is_buffered = |span: &Span| slot.is_some_and(|slot| slot.has_pending(span));
            missing.retain(|span| !self.clock_skew.holds_of(doc, span.replica) && !is_buffered(span));
        }
        if missing.is_empty() {
            return;
        }
        // While an author's events keep arriving, the missing ones are probably just late. That excuse has a
        // time limit, because the path may lead through daemons that do not carry this document.
        let is_expired = now >= timer.since.saturating_add(self.plumtree.max_timeout());
        let is_overdue = |span: &Span| is_expired || !self.plumtree.is_flowing(now, span.replica);
        // A delta that needs atomic delivery is requested as a whole.
        let atomic = slot.map(DocSlot::kind).or(state.kind()).is_some_and(D::needs_atomic_delivery);
        if !atomic || !missing.iter().any(is_overdue) {
            missing.retain(is_overdue);
        }
        let is_stuck =
            missing.iter().any(|span| version.get(span.replica) < timer.announced.get(span.replica));
        link.requests
            .set(doc, timer.restart(now, self.plumtree.graft_timeout(), is_stuck, state.reported(), version));
        // The events may be arriving in fragments, or waiting for the document to be loaded.
        if !is_stuck || link.transfers.receiving() == Some(doc) || slot.is_some_and(DocSlot::is_in_transit) {
            return;
        }
        link.requests.send.insert(doc.clone(), missing.iter().map(|span| span.replica).collect());
        for span in &missing {
            link.tree.graft_by_want(span.replica);
        }
        for span in missing {
            self.set_parent(now, span.replica, Some(id));
            self.plumtree.record_request(span.replica, id);
        }
    }

    pub(crate) fn stage_want(&mut self, _: Millis, id: LinkId) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let Some((doc, authors)) = link.requests.send.pop_first() else { return Ok(()) };
        let Some(kind) = self.docs.kind(&doc).or_else(|| link.docs.kind(&doc)) else { return Ok(()) };
        let version = self.docs.version(&doc);
        let entry = |author: &ReplicaId| Ok((link.wire.replica_index(*author)?, version.get(*author)));
        let entries = authors.iter().take(MAX_FRAME_ENTRIES).map(entry).collect::<Result<Vec<_>, Fault>>()?;
        let frame = Frame::Want { doc: link.doc_index(&doc, kind)?, version: entries };
        link.wire.stage(&frame);
        Ok(())
    }

    /// Sends the requested authors' events from the given positions on, including those that come later.
    pub(crate) fn handle_want(&mut self, id: LinkId, index: u64, entries: &[Entry]) -> Result<(), Fault> {
        let Some(link) = self.links.get_mut(&id) else { return Ok(()) };
        let (doc, kind) = link.wire.doc_at(index)?;
        let wanted = entries.iter().map(|(author, seq)| Ok((link.wire.replica_at(*author)?, *seq)));
        let mut wanted: Vec<(ReplicaId, u64)> = wanted.collect::<Result<_, Fault>>()?;
        #[cfg(feature = "testkit")]
        if self.injected_bug == Some(crate::InjectedBug::ClosedWant) {
            return self.answer_closed(id, &doc, kind, &wanted.into_iter().collect());
        }
        let Some(slot) = self.docs.get(&doc).filter(|slot| slot.kind() == kind) else { return Ok(()) };
        wanted.retain(|(author, _)| slot.version().get(*author) > 0);
        link.queue.push_live(&doc);
        link.infer_version(&self.config.interest, &doc, slot.version(), &[]);
        link.docs.charge(&doc, |state| {
            for (author, seq) in wanted {
                link.tree.resume_pushing(author);
                state.record_want(author, seq, link.transfers.is_sending_after(&doc, author, seq));
            }
        });
        self.mark_version_known(id, &doc);
        Ok(())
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
        requests.set(&doc, Timer { at: 200_000, since: 0, tries: 5, announced: version(3) });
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
