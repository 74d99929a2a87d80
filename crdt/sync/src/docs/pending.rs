//! Deltas that cannot be applied yet, because their dependencies are missing or their document is not in
//! memory. They wait in a buffer per document, under one memory budget for the node.

use crdt_core::{Delta, Span};

use crate::docs::{DocSlot, Docs};
use crate::{DocId, Document, LinkId, MAX_TRANSFER};

/// The maximum number of waiting deltas per document.
const MAX_DELTAS: usize = 256;
/// The maximum size of the deltas that wait for their dependencies in one document, in bytes.
const MAX_BYTES: usize = 1 << 20;
/// What each delta is charged on top of its size, because it may keep an empty document in memory.
const OVERHEAD: usize = 1 << 10;
/// The budget for all documents. Half is reserved for documents that are on their way into memory, because
/// deltas that wait for those will certainly be used.
const MAX_TOTAL_BYTES: usize = 64 << 20;

/// A waiting delta, with the link that delivered it.
#[derive(Clone, Debug)]
pub(crate) struct Buffered {
    pub(crate) from: LinkId,
    pub(crate) delta: Delta,
    /// How many events the document had when an offloaded attempt found dependencies missing. Until it has
    /// more, another attempt would only keep the document from the deltas that bring them.
    pub(crate) failed_at: Option<u64>,
}

impl Buffered {
    pub(crate) fn new(from: LinkId, delta: Delta) -> Self {
        Buffered { from, delta, failed_at: None }
    }
}

/// The waiting deltas of one document.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pending {
    deltas: Vec<Buffered>,
    bytes: usize,
}

impl Pending {
    pub(super) fn is_empty(&self) -> bool {
        self.deltas.is_empty()
    }

    pub(super) fn has_any_from(&self, link: LinkId) -> bool {
        self.deltas.iter().any(|it| it.from == link)
    }

    /// Whether a waiting delta contains the last of these events.
    pub(super) fn contains(&self, events: &Span) -> bool {
        let reaches = |span: &Span| span.replica == events.replica && span.to >= events.to;
        self.deltas.iter().any(|it| it.delta.spans.iter().any(reaches))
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
    pub(crate) fn push(
        &mut self,
        pending: &mut Pending,
        buffered: Buffered,
        in_transit: bool,
    ) -> Option<Delta> {
        let size = buffered.delta.size() + OVERHEAD;
        let fits = if in_transit {
            // One atomic transfer may exceed the budget by itself.
            self.bytes + if size > MAX_TRANSFER { 0 } else { size } <= MAX_TOTAL_BYTES
        } else {
            pending.bytes + size <= MAX_BYTES && self.bytes + size <= MAX_TOTAL_BYTES / 2
        };
        if !fits || pending.deltas.len() >= MAX_DELTAS {
            return Some(buffered.delta);
        }
        self.bytes += size;
        pending.bytes += size;
        pending.deltas.push(buffered);
        None
    }

    /// Takes the deltas out of a buffer.
    pub(crate) fn drain(&mut self, pending: &mut Pending) -> Vec<Buffered> {
        self.bytes -= std::mem::take(&mut pending.bytes);
        std::mem::take(&mut pending.deltas)
    }

    /// Buffers a delta for the few seconds in which its authors are checked, unless it was sent before.
    pub(crate) fn hold(&mut self, pending: &mut Pending, from: LinkId, delta: Delta) {
        if !pending.deltas.iter().any(|held| held.from == from && held.delta.spans == delta.spans) {
            // It may be a long upload, for which the limit of one document is too low.
            let has_room = self.bytes + delta.size() <= MAX_TOTAL_BYTES / 2;
            self.push(pending, Buffered::new(from, delta), has_room);
        }
    }

    /// Drops the deltas from a closed link that wait for their dependencies, which might never arrive.
    pub(crate) fn handle_link_down<'a, D: Document>(
        &mut self,
        link: LinkId,
        mentioned: impl Iterator<Item = &'a DocId>,
        docs: &mut Docs<D>,
    ) {
        if self.bytes == 0 {
            return;
        }
        let mut any_removed = false;
        for doc in mentioned {
            if !docs.is_here(doc) {
                continue;
            }
            let slot = docs.get_mut(doc).filter(|slot| !slot.is_in_transit());
            let Some(pending) = slot.and_then(DocSlot::pending) else { continue };
            pending.deltas.retain(|it| it.from != link);
            let left = pending.deltas.iter().map(|it| it.delta.size() + OVERHEAD).sum();
            self.bytes -= std::mem::replace(&mut pending.bytes, left) - left;
            docs.drop_if_unused(doc);
            any_removed |= !docs.is_here(doc);
        }
        if any_removed {
            docs.purge_queues();
        }
    }

    /// Keeps a snapshot that could not be merged, if there is room, in place of any earlier one.
    pub(crate) fn keep_snapshot<D: Document>(&mut self, slot: &mut DocSlot<D>, snapshot: Delta) {
        self.bytes -= slot.refused_snapshot().map_or(0, Delta::size);
        slot.set_refused_snapshot(
            Some(snapshot).filter(|snapshot| self.bytes + snapshot.size() <= MAX_TOTAL_BYTES),
        );
        self.bytes += slot.refused_snapshot().map_or(0, Delta::size);
    }

    /// Frees what was charged for a document that has been replaced.
    pub(crate) fn release<D: Document>(&mut self, slot: &mut DocSlot<D>) {
        self.bytes -= slot.refused_snapshot().map_or(0, Delta::size);
        if let Some(pending) = slot.pending() {
            self.drain(pending);
        }
    }
}
