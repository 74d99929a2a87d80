//! Atomic delivery, for documents whose deltas do not say what they depend on or where a transaction ends, such as those of Yjs.
//!
//! A replica cannot tell whether a part of such a difference leads to a state that a writer had. So each delta takes the peer
//! from what it has to a version that the sender had, and a union of such versions has only whole transactions with everything
//! that their writers had seen. Three rules follow:
//!
//! - Pruning is all or nothing. A difference is withheld only if the peer has pruned all of its authors.
//! - A large difference is one transfer, not a series of steps.
//! - After a delta was dropped, later ones from that link count only if they make up for it.

use crate::clock::id::Span;
use crate::clock::version::VersionVector;
use crate::delta::Delta;
use crate::sync::docs::slot::Held;
use crate::sync::link::Link;
use crate::sync::node::Node;
use crate::sync::{DocId, Document, LinkId, MAX_TRANSFER};

/// The largest transfer between peers that support atomic delivery, in bytes.
const MAX_ATOMIC_TRANSFER: usize = 1 << 30;

impl Link {
    /// The largest transfer in either direction.
    pub(crate) fn max_transfer(&self) -> usize {
        if self.atomic { MAX_ATOMIC_TRANSFER } else { MAX_TRANSFER }
    }
}

/// The events that a peer sent and that were dropped here, for example because too many deltas waited for the document. The
/// peer assumes that they have arrived, so its next deltas leave them out.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dropped(VersionVector);

impl Dropped {
    pub(crate) fn add(&mut self, delta: &Delta) {
        for span in &delta.spans {
            self.0.advance(span.replica, span.to);
        }
    }

    /// Whether a document at `version` has all of these events once it has applied `delta`.
    fn is_repaired_by(&self, version: &VersionVector, delta: &Delta) -> bool {
        self.0.since(version).all(|missing| {
            let span = delta.spans.binary_search_by_key(&missing.replica, |span| span.replica);
            span.ok().and_then(|at| delta.spans.get(at)).is_some_and(|span| span.to >= missing.to)
        })
    }
}

impl<D: Document> Node<D> {
    /// Whether a delta from a link may be applied now, as far as atomic delivery is concerned.
    pub(crate) fn admits(&mut self, id: LinkId, doc: &DocId, delta: &Delta) -> bool {
        let held = self.docs.get(doc).filter(|held| D::needs_atomic_delivery(held.kind()));
        // A delta that has to wait for its document is checked when it is retried.
        let Some(here) = held.and_then(Held::doc) else { return true };
        // If the link is gone, so is the record of what was dropped before this delta.
        let Some(link) = self.links.get_mut(&id) else { return false };
        let Some(peered) = link.docs.get_mut(doc) else { return true };
        let is_repaired = peered.dropped.is_repaired_by(here.version(), delta);
        if !is_repaired {
            // The usual request for missing events brings it again, together with those before it.
            peered.dropped.add(delta);
        }
        is_repaired
    }

    /// Grafts pruned authors whose events this link brought first, along with those of others. This moves the trees of authors
    /// that write together towards each other; where they still differ, a transaction travels along both.
    pub(crate) fn follow_atomic(&mut self, id: LinkId, doc: &DocId, novel: &[Span]) {
        if !self.docs.get(doc).is_some_and(|held| D::needs_atomic_delivery(held.kind())) {
            return;
        }
        let Some(link) = self.links.get_mut(&id).filter(|link| link.atomic) else { return };
        for span in novel {
            if link.pruned_by_us.contains_key(&span.replica) {
                link.graft(span.replica);
            }
        }
    }
}
