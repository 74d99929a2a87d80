//! The usual names for methods of [`Node`] that are also known by another. Programs may use either.

use crdt_core::{Delta, Hlc, ReplicaId, VersionVector};

use crate::reconcile::Total;
use crate::sketch::Sketch;
use crate::{DocId, Document, Interest, Kind, LinkId, Node, Offloaded};

impl<D: Document> Node<D> {
    /// The number of non-empty documents. Same as [`written`](Self::written).
    pub fn doc_count(&self) -> usize {
        self.written()
    }

    /// Adds a document in the evicted state: its content stays in the store until it is needed. Same as
    /// [`park`](Self::park).
    pub fn add_evicted(&mut self, id: DocId, kind: Kind, version: VersionVector) {
        self.park(id, kind, version);
    }

    /// Adds all documents of the catalogue in the evicted state. Same as [`park_all`](Self::park_all).
    pub fn add_all_evicted(
        &mut self,
        totals: impl IntoIterator<Item = (u64, Total)>,
        sketch: Option<Sketch>,
    ) {
        self.park_all(totals, sketch);
    }

    /// Takes a document out of the node, to work on it in another thread. Same as [`lend`](Self::lend).
    pub fn offload(&mut self, id: &DocId) -> Option<Offloaded<D>> {
        self.lend(id)
    }

    /// The next document with a slow delta to apply in another thread. Same as
    /// [`next_aside`](Self::next_aside).
    pub fn next_offloaded(&mut self) -> Option<Offloaded<D>> {
        self.next_aside()
    }

    /// A peer's snapshot that could not be merged, on which local edits can be rebased. Same as
    /// [`ahead`](Self::ahead).
    pub fn refused_snapshot(&self, id: &DocId) -> Option<&Delta> {
        self.ahead(id)
    }

    /// The documents that the peer on a link lets this node write. Same as [`peer_takes`](Self::peer_takes).
    pub fn peer_writable(&self, link: LinkId) -> Option<&Interest> {
        self.peer_takes(link)
    }

    /// The events that are held back because of clock skew. Same as [`early`](Self::early).
    pub fn held_back(&self) -> impl Iterator<Item = (&DocId, ReplicaId, Hlc)> {
        self.early()
    }
}
