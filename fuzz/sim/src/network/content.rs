//! [`Content`]: what the nodes of a simulation write, and what their disks give back.

use std::fmt::Debug;
use std::sync::Arc;

use crdt_core::{Delta, ReplicaId, VersionVector};
use crdt_sync::{Config, DocId, Document, Kind, Millis, Node};

/// The documents of a simulated network. The network itself only knows their versions.
pub(super) trait Content: Debug {
    type Doc: Document + Debug;

    fn kind(&self, name: &DocId) -> Kind;

    /// Adjusts the settings of a node before its first start.
    fn configure(&mut self, config: Config) -> Config {
        config
    }

    /// Makes one edit.
    fn write(&mut self, name: &DocId, doc: &mut Self::Doc, author: ReplicaId, now: Millis);

    /// Writes a delta to the disk of a node.
    fn store(&mut self, _peer: usize, _name: &DocId, _delta: Arc<Delta>) {}

    /// Drops all that the disk of a node has beyond these versions, as a crash does.
    fn truncate(&mut self, _peer: usize, _durable: &dyn Fn(&DocId) -> VersionVector) {}

    /// Reads a document from the disk of a node.
    fn read(&self, request: Read<'_, Self::Doc>) -> Option<Self::Doc>;

    /// Whether a document shows what the writers of its events wrote.
    fn is_faithful(&mut self, _name: &DocId, _doc: &Self::Doc) -> bool {
        true
    }
}

/// Which document to read from which disk.
pub(super) struct Read<'a, D> {
    pub(super) peer: usize,
    /// The node that has written the disk.
    pub(super) writer: &'a Node<D>,
    pub(super) name: &'a DocId,
    /// The events that are on the disk.
    pub(super) version: &'a VersionVector,
    /// The id under which the document is edited from now on.
    pub(super) author: ReplicaId,
}
