//! The usual names for methods of [`Node`] that are also known by another. Programs may use either.

use crdt_core::{Delta, Hlc, ReplicaId, VersionVector};

use crate::reconcile::Total;
use crate::sketch::Sketch;
use crate::{DocId, Document, Interest, Kind, LinkId, Node, Offloaded};

impl<D: Document> Node<D> {
    /// The number of non-empty documents. Same as [`written`](Self::written).
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, LinkId, Node, Role};
    /// # use crdt::{ReplicaId, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.edit(0, &note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))?;
    /// assert_eq!(node.doc_count(), 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn doc_count(&self) -> usize {
        self.written()
    }

    /// Adds a document in the evicted state: its content stays in the store until it is needed. Same as
    /// [`park`](Self::park).
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, LinkId, Node, Role};
    /// # use crdt::{ReplicaId, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// let version: VersionVector = [(ReplicaId::from_u128(7), 3)].into_iter().collect();
    /// node.add_evicted(note.clone(), Kind::DOC, version.clone());
    /// assert!(node.doc(&note).is_none() && node.version(&note) == Some(&version));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn add_evicted(&mut self, id: DocId, kind: Kind, version: VersionVector) {
        self.park(id, kind, version);
    }

    /// Adds all documents of the catalogue in the evicted state. Same as [`park_all`](Self::park_all), which
    /// has a full example.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, LinkId, Node, Role};
    /// # use crdt::{ReplicaId, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.add_all_evicted([], None); // an empty store
    /// assert_eq!(node.doc_count(), 0);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn add_all_evicted(
        &mut self,
        totals: impl IntoIterator<Item = (u64, Total)>,
        sketch: Option<Sketch>,
    ) {
        self.park_all(totals, sketch);
    }

    /// Takes a document out of the node, to work on it in another thread. Same as [`lend`](Self::lend).
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, LinkId, Node, Role};
    /// # use crdt::{ReplicaId, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.open(&note, Kind::DOC)?;
    /// let offloaded = node.offload(&note).unwrap();
    /// assert!(node.doc(&note).is_none());
    /// node.give_back(0, offloaded);
    /// assert!(node.doc(&note).is_some());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn offload(&mut self, id: &DocId) -> Option<Offloaded<D>> {
        self.lend(id)
    }

    /// The next document with a slow delta to apply in another thread. Same as
    /// [`next_aside`](Self::next_aside), which has a full example.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, LinkId, Node, Role};
    /// # use crdt::{ReplicaId, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// while let Some(mut offloaded) = node.next_offloaded() {
    ///     offloaded.work();
    ///     node.give_back(0, offloaded);
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn next_offloaded(&mut self) -> Option<Offloaded<D>> {
        self.next_aside()
    }

    /// A peer's snapshot that could not be merged, on which local edits can be rebased. Same as
    /// [`ahead`](Self::ahead).
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, LinkId, Node, Role};
    /// # use crdt::{ReplicaId, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.open(&note, Kind::DOC)?;
    /// assert!(node.refused_snapshot(&note).is_none());
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn refused_snapshot(&self, id: &DocId) -> Option<&Delta> {
        self.ahead(id)
    }

    /// The documents that the peer on a link lets this node write. Same as [`peer_takes`](Self::peer_takes).
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, LinkId, Node, Role};
    /// # use crdt::{ReplicaId, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// assert_eq!(node.peer_writable(LinkId(1)), None); // there is no such link
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn peer_writable(&self, link: LinkId) -> Option<&Interest> {
        self.peer_takes(link)
    }

    /// The events that are held back because of clock skew. Same as [`early`](Self::early).
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Kind, LinkId, Node, Role};
    /// # use crdt::{ReplicaId, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// assert_eq!(node.held_back().count(), 0);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn held_back(&self) -> impl Iterator<Item = (&DocId, ReplicaId, Hlc)> {
        self.early()
    }
}
