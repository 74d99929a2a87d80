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

use crdt_core::{Delta, VersionVector};

/// The largest transfer on a link, in bytes. It must hold a whole document that needs atomic delivery.
pub(crate) const MAX_ATOMIC_TRANSFER: usize = 1 << 30;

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
