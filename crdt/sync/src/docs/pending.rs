//! Deltas that cannot be applied yet, because their dependencies are missing or their document is not in
//! memory. They wait in a buffer per document, under one memory budget for the node.

use crdt_core::{Delta, Span};

use crate::docs::slot::DocSlot;
use crate::link::handshake::Capabilities;
use crate::node::Node;
use crate::{DocId, Document, LinkId, MAX_TRANSFER, Millis};

/// The maximum number of waiting deltas per document.
const MAX_DELTAS: usize = 256;
/// The maximum size of the deltas that wait for their dependencies in one document, in bytes.
const MAX_BYTES: usize = 1 << 20;
/// What each delta is charged on top of its size, because it may keep an empty document in memory.
const OVERHEAD: usize = 1 << 10;
/// The budget for all documents. Half is reserved for documents that are on their way into memory, because
/// deltas that wait for those will certainly be used.
const MAX_TOTAL_BYTES: usize = 64 << 20;

/// The waiting deltas of one document, with the links that delivered them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pending {
    deltas: Vec<(LinkId, Delta)>,
    bytes: usize,
}

impl Pending {
    pub(super) fn is_empty(&self) -> bool {
        self.deltas.is_empty()
    }

    pub(super) fn has_any_from(&self, link: LinkId) -> bool {
        self.deltas.iter().any(|(from, _)| *from == link)
    }

    /// Whether a waiting delta contains the last of these events.
    pub(super) fn contains(&self, events: &Span) -> bool {
        let reaches = |span: &Span| span.replica == events.replica && span.to >= events.to;
        self.deltas.iter().any(|(_, delta)| delta.spans.iter().any(reaches))
    }
}

/// The memory taken by all waiting deltas and refused snapshots. Deltas enter and leave a [`Pending`] buffer
/// only through this type, which keeps the total right.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingBudget {
    bytes: usize,
}

impl PendingBudget {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Buffers a delta, or gives it back if there is no room.
    fn push(&mut self, pending: &mut Pending, from: LinkId, delta: Delta, in_transit: bool) -> Option<Delta> {
        let size = delta.size() + OVERHEAD;
        let fits = if in_transit {
            // One atomic transfer may exceed the budget by itself.
            self.bytes + if size > MAX_TRANSFER { 0 } else { size } <= MAX_TOTAL_BYTES
        } else {
            pending.bytes + size <= MAX_BYTES && self.bytes + size <= MAX_TOTAL_BYTES / 2
        };
        if !fits || pending.deltas.len() >= MAX_DELTAS {
            return Some(delta);
        }
        self.bytes += size;
        pending.bytes += size;
        pending.deltas.push((from, delta));
        None
    }

    /// Takes the deltas out of a buffer.
    pub(super) fn drain(&mut self, pending: &mut Pending) -> Vec<(LinkId, Delta)> {
        self.bytes -= std::mem::take(&mut pending.bytes);
        std::mem::take(&mut pending.deltas)
    }

    fn drop_from(&mut self, pending: &mut Pending, link: LinkId) {
        pending.deltas.retain(|(from, _)| *from != link);
        let left = pending.deltas.iter().map(|(_, delta)| delta.size() + OVERHEAD).sum();
        self.bytes -= std::mem::replace(&mut pending.bytes, left) - left;
    }

    /// Keeps a snapshot that could not be merged, if there is room, in place of any earlier one.
    pub(super) fn keep_snapshot<D: Document>(&mut self, slot: &mut DocSlot<D>, snapshot: Delta) {
        self.bytes -= slot.refused_snapshot().map_or(0, Delta::size);
        slot.set_refused_snapshot(
            Some(snapshot).filter(|snapshot| self.bytes + snapshot.size() <= MAX_TOTAL_BYTES),
        );
        self.bytes += slot.refused_snapshot().map_or(0, Delta::size);
    }

    /// Frees what was charged for a document that has been replaced.
    pub(super) fn release<D: Document>(&mut self, slot: &mut DocSlot<D>) {
        self.bytes -= slot.refused_snapshot().map_or(0, Delta::size);
        if let Some(pending) = slot.pending() {
            self.drain(pending);
        }
    }
}

impl<D: Document> Node<D> {
    /// Buffers a delta that cannot be applied yet. One that is dropped instead is requested again later.
    pub(super) fn buffer_delta(&mut self, id: LinkId, doc: &DocId, delta: Delta) {
        let Some(slot) = self.docs.get_mut(doc) else { return };
        let (in_transit, atomic) = (slot.is_in_transit(), D::needs_atomic_delivery(slot.kind()));
        if !in_transit && !self.links.contains_key(&id) {
            return; // see `drop_pending_from`
        }
        let Some(pending) = slot.pending() else { return };
        let atomic_link =
            self.links.get_mut(&id).filter(|link| atomic && link.handshake.supports(Capabilities::ATOMIC));
        // With atomic delivery no dependency is on its way, and later deltas must not overtake this one.
        let dropped = if in_transit || atomic_link.is_none() {
            self.pending.push(pending, id, delta, in_transit)
        } else {
            Some(delta)
        };
        if let Some(delta) = dropped
            && let Some(state) = atomic_link.and_then(|link| link.docs.get_mut(doc))
        {
            state.record_dropped(&delta);
        }
    }

    /// Buffers a delta for the few seconds in which its authors are checked, unless it was sent before.
    pub(crate) fn hold_delta(&mut self, id: LinkId, doc: &DocId, delta: Delta) {
        let Some(pending) = self.docs.get_mut(doc).and_then(DocSlot::pending) else { return };
        if !pending.deltas.iter().any(|(from, held)| *from == id && held.spans == delta.spans) {
            // It may be a long upload, for which the limit of one document is too low.
            let has_room = self.pending.bytes() + delta.size() <= MAX_TOTAL_BYTES / 2;
            self.pending.push(pending, id, delta, has_room);
        }
    }

    /// Tries again to apply the deltas that wait in a document in memory.
    pub(crate) fn retry_buffered(&mut self, now: Millis, doc: &DocId) {
        let slot = self.docs.get_mut(doc).filter(|slot| !slot.is_in_transit());
        let deltas = slot.and_then(DocSlot::pending).map(|pending| self.pending.drain(pending));
        self.retry_deltas(now, doc, deltas.unwrap_or_default());
    }

    /// Drops the deltas from a closed link that wait for their dependencies, which might never arrive.
    pub(crate) fn drop_pending_from<'a>(&mut self, id: LinkId, docs: impl Iterator<Item = &'a DocId>) {
        if self.pending.bytes() == 0 {
            return;
        }
        let mut any_removed = false;
        for doc in docs {
            if !self.docs.is_here(doc) {
                continue;
            }
            let slot = self.docs.get_mut(doc).filter(|slot| !slot.is_in_transit());
            let Some(pending) = slot.and_then(DocSlot::pending) else { continue };
            self.pending.drop_from(pending, id);
            self.drop_if_unused(doc);
            any_removed |= !self.docs.is_here(doc);
        }
        if any_removed {
            self.cache.retain(|doc| self.docs.is_here(doc));
        }
    }
}
