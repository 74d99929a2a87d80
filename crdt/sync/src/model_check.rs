//! Support for model checking a [`Node`]: normalizing its state so that equivalent nodes compare equal, and
//! injecting bugs to test the checker.

use crdt_core::{Span, VersionVector};

use crate::docs::slot::DocSlot;
use crate::link::Fault;
use crate::{DocId, Document, Kind, LinkId, Millis, Node};

/// For a checker, a deadline further away than this never comes.
const NEVER: Millis = 1 << 30;

/// A protocol bug that can be injected to test a model checker; feature `testkit`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum InjectedBug {
    /// A Want is answered with what is here now; later events are neither sent nor announced.
    ClosedWant,
    /// A link that brings only known events is pruned even if nothing else feeds this node, and what is
    /// withheld from a peer is not announced to it.
    PrunedSource,
}

impl<D: Document> Node<D> {
    /// Injects a bug.
    pub fn plant(&mut self, mistake: InjectedBug) {
        self.injected_bug = Some(mistake);
    }

    /// Limits a link's dictionary to this many documents (at least one), so that it is reset often enough for
    /// a short test. The node then also compacts its state for other documents.
    pub fn name_at_once(&mut self, docs: usize) {
        self.set_max_doc_indices(docs);
    }

    /// Shifts the node's clock so that `now` is zero, and forgets state that does not affect the protocol:
    /// counters, random numbers and cached deltas. Two nodes that will behave alike then have the same
    /// `Debug` output. Presences are left unchanged.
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
            if self.injected_bug == Some(InjectedBug::PrunedSource) {
                link.announcements.drop_delayed();
            }
        }
        self.links.normalize();
    }

    /// Answers a Want with the bug [`InjectedBug::ClosedWant`].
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
