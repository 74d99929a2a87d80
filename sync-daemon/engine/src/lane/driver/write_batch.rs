//! [`WriteBatch`]: the deltas of the current burst of commands, which go to the store when it ends.

use std::sync::Arc;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::{DocId, Kind};
use crdt::{Delta, Replicated};
use sync_daemon_store::storage::Record;
use tokio::sync::OwnedSemaphorePermit;

use super::Node;
use crate::lane::{OFFLOAD_BYTES, OFFLOAD_EVENTS};

#[derive(Default)]
pub(super) struct WriteBatch {
    docs: SortedMap<DocId, (Kind, Vec<Arc<Delta>>)>,
    /// The documents in which somebody has typed during this burst.
    typed: SortedSet<DocId>,
    /// The in-flight permits of messages whose content has not been passed to the store yet.
    permits: Option<OwnedSemaphorePermit>,
}

impl WriteBatch {
    /// Adds a delta that the node wants stored.
    pub(super) fn push(&mut self, doc: DocId, kind: Kind, delta: Arc<Delta>) {
        let (known, deltas) = self.docs.entry(doc).or_insert((kind, Vec::new()));
        if std::mem::replace(known, kind) != kind {
            deltas.clear(); // the document was deleted
        }
        deltas.push(delta);
    }

    /// Adds the deltas of an edit that the node does not know yet.
    pub(super) fn extend(&mut self, doc: DocId, kind: Kind, added: &[Arc<Delta>]) {
        let (_, deltas) = self.docs.entry(doc).or_insert((kind, Vec::new()));
        deltas.extend_from_slice(added);
    }

    /// Replaces the deltas of a document by one that includes them.
    pub(super) fn replace(&mut self, doc: DocId, kind: Kind, delta: Arc<Delta>) {
        self.docs.insert(doc, (kind, vec![delta]));
    }

    /// Removes deltas that the store has already.
    pub(super) fn remove(&mut self, doc: &DocId, stored: &[Arc<Delta>]) {
        if let Some((_, deltas)) = self.docs.get_mut(doc) {
            deltas.retain(|delta| !stored.iter().any(|stored| Arc::ptr_eq(stored, delta)));
        }
    }

    /// Takes the records of the next document. Its deltas are merged if it is in memory, so that the store gets one
    /// record instead of thousands, unless one of them takes long to encode.
    pub(super) fn pop(&mut self, node: &Node) -> Option<impl Iterator<Item = Record> + use<>> {
        let (doc, (kind, mut deltas)) = self.docs.pop_first()?;
        let is_small =
            |delta: &Arc<Delta>| delta.body.len() < OFFLOAD_BYTES && delta.events() < OFFLOAD_EVENTS;
        if let Some(held) = node.doc(&doc).filter(|_| deltas.len() > 1 && deltas.iter().all(is_small)) {
            let mut before = held.version().clone();
            for span in deltas.iter().flat_map(|delta| &delta.spans) {
                before.lower(span.replica, span.after);
            }
            deltas = vec![Arc::new(held.delta_since(&before))];
        }
        Some(deltas.into_iter().map(move |delta| Record { doc: doc.clone(), kind, delta, stamp: None }))
    }

    pub(super) fn contains(&self, doc: &DocId) -> bool {
        self.docs.contains_key(doc)
    }

    pub(super) fn mark_typed(&mut self, doc: DocId) {
        self.typed.insert(doc);
    }

    pub(super) fn take_typed(&mut self) -> SortedSet<DocId> {
        std::mem::take(&mut self.typed)
    }

    /// Drops the deltas, on a peer without a store.
    pub(super) fn discard(&mut self) {
        self.docs.clear();
    }

    /// Keeps the permit of a message until the store has the batch.
    pub(super) fn hold_permit(&mut self, permit: OwnedSemaphorePermit) {
        match &mut self.permits {
            Some(held) => held.merge(permit),
            none => *none = Some(permit),
        }
    }

    pub(super) fn release_permits(&mut self) {
        self.permits = None;
    }
}
