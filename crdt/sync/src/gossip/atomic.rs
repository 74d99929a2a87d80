//! Atomic delivery, for documents whose deltas do not record their dependencies or transaction boundaries,
//! such as those of Yjs.
//!
//! A replica cannot tell whether part of such a delta leads to a state that any writer had. So each delta
//! takes the peer to a version that the sender had. A union of such versions contains only whole
//! transactions, with everything that their writers had seen. Three rules follow:
//!
//! - Pruning is all or nothing. A delta is withheld only if the peer has pruned all of its authors.
//! - A large delta is one transfer, not a series of steps.
//! - After a delta was dropped, later ones from that link are applied only if they make up for it.

use crdt_core::{Delta, Span, VersionVector};

use crate::docs::slot::DocSlot;
use crate::link::Link;
use crate::link::handshake::Capabilities;
use crate::node::Node;
use crate::{DocId, Document, LinkId, MAX_TRANSFER};

/// The largest transfer between peers that support atomic delivery, in bytes.
const MAX_ATOMIC_TRANSFER: usize = 1 << 30;

impl Link {
    /// The largest transfer in either direction.
    pub(crate) fn max_transfer(&self) -> usize {
        if self.handshake.supports(Capabilities::ATOMIC) { MAX_ATOMIC_TRANSFER } else { MAX_TRANSFER }
    }
}

/// The events that a peer sent and that were dropped here, for example because too many deltas waited for the
/// document. The peer assumes that they have arrived, so its next deltas leave them out.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dropped(VersionVector);

impl Dropped {
    pub(crate) fn add(&mut self, delta: &Delta) {
        for span in &delta.spans {
            self.0.advance(span.replica, span.to);
        }
    }

    /// Whether a document at `version` has all of these events once it has applied `delta`.
    pub(crate) fn is_repaired_by(&self, version: &VersionVector, delta: &Delta) -> bool {
        self.0.since(version).all(|missing| {
            let span = delta.spans.binary_search_by_key(&missing.replica, |span| span.replica);
            span.ok().and_then(|at| delta.spans.get(at)).is_some_and(|span| span.to >= missing.to)
        })
    }
}

impl<D: Document> Node<D> {
    /// Whether atomic delivery allows a delta from a link to be applied now.
    pub(crate) fn admit_atomic(&mut self, id: LinkId, doc: &DocId, delta: &Delta) -> bool {
        let slot = self.docs.get(doc).filter(|slot| D::needs_atomic_delivery(slot.kind()));
        // A delta that has to wait for its document is checked when it is retried.
        let Some(here) = slot.and_then(DocSlot::doc) else { return true };
        // If the link is gone, so is the record of what was dropped before this delta.
        let Some(link) = self.links.get_mut(&id) else { return false };
        link.docs.get_mut(doc).is_none_or(|state| state.admit_atomic(here.version(), delta))
    }

    /// Grafts pruned authors whose events this link delivered first, along with those of others. This moves
    /// the trees of authors that write together towards each other. Where they still differ, a transaction
    /// travels along both.
    pub(crate) fn graft_coauthors(&mut self, id: LinkId, doc: &DocId, new_spans: &[Span]) {
        if !self.docs.kind(doc).is_some_and(D::needs_atomic_delivery) {
            return;
        }
        let link = self.links.get_mut(&id);
        let Some(link) = link.filter(|link| link.handshake.supports(Capabilities::ATOMIC)) else { return };
        for span in new_spans {
            if link.tree.is_pruned_by_us(span.replica) {
                link.graft(span.replica);
            }
        }
    }
}
