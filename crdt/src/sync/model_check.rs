//! Support for model checking a [`Node`]: normalizing its state so that equivalent nodes compare equal, and
//! injecting bugs to test the checker.

use crate::clock::id::Span;
use crate::clock::version::VersionVector;
use crate::sync::docs::slot::DocSlot;
use crate::sync::link::Fault;
use crate::sync::{DocId, Document, Kind, LinkId, Millis, Node};

/// For a checker, a deadline further away than this never comes.
const NEVER: Millis = 1 << 30;

/// A bug that an early draft of the protocol had; feature `testkit`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Planted {
    /// A Want is answered with what is here now; later events are neither sent nor announced.
    ClosedWant,
    /// A link that brings only known events is pruned even if nothing else feeds this node, and what is withheld from
    /// a peer is not announced to it.
    PrunedSource,
}

impl<D: Document> Node<D> {
    /// Plants a bug.
    pub fn plant(&mut self, mistake: Planted) {
        self.injected_bug = Some(mistake);
    }

    /// Limits how many documents have names on a link at once (at least one), so that names start again often enough
    /// for a short test. It also makes the node keep as little as possible about other documents.
    pub fn name_at_once(&mut self, docs: usize) {
        self.set_max_doc_indices(docs);
    }

    /// Moves the node's clock from `now` to zero and forgets state that decides nothing: counters, random numbers,
    /// cached differences. Two nodes that will behave alike then look the same in `Debug`. Presences are left
    /// unchanged.
    pub fn normalize(&mut self, now: Millis) {
        self.reset_counters();
        for resident in self.docs.here_mut().filter_map(DocSlot::resident) {
            resident.normalize(now);
        }
        self.plumtree.normalize(now, &mut self.links);
        self.anti_entropy.normalize(now);
        for link in self.links.values_mut() {
            link.wire.normalize();
            link.queue.normalize();
            link.transfers.normalize(now);
            link.announcements.normalize(now);
            link.requests.normalize(now);
            link.digests.normalize(now, NEVER);
            link.differences.normalize(now);
            link.presence.normalize(now);
            if self.injected_bug == Some(Planted::PrunedSource) {
                link.announcements.drop_delayed();
            }
        }
        self.links.normalize();
    }

    /// Answers a Want with the bug [`Planted::ClosedWant`].
    pub(crate) fn answer_closed(
        &mut self,
        id: LinkId,
        doc: &DocId,
        kind: Kind,
        wanted: &VersionVector,
    ) -> Result<(), Fault> {
        let (Some(link), Some(slot)) = (self.links.get_mut(&id), self.docs.get(doc).and_then(DocSlot::doc))
        else {
            return Ok(());
        };
        let delta = slot.delta_since(wanted);
        if !delta.is_empty() {
            link.queue.record_delta(link.wire.stage_delta(doc, kind, &delta)?);
        }
        // The bug: all future events of these authors count as sent.
        let for_ever: Vec<Span> = delta.spans.iter().map(|span| Span { to: u64::MAX, ..*span }).collect();
        link.docs.entry(doc).record_sent(&for_ever);
        Ok(())
    }
}
