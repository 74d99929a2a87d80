//! Wildcard ids, with which a client greets if it writes each of its documents under an id of its own.

use crdt_core::ReplicaId;

use crate::DocId;

/// The wildcard that stands for an id in a document, if there is one.
///
/// A wildcard starts with six bytes of `0xff`. It stands for the ids that start with the CRC-32 of the document's
/// name and end with its other ten bytes, so it reserves nothing in a copy that somebody makes under another name.
pub(crate) fn wildcard_of(doc: &DocId, replica: ReplicaId) -> Option<ReplicaId> {
    let mut bytes = *replica.as_bytes();
    let is_for_doc = bytes[..4] == crc32fast::hash(doc.as_str().as_bytes()).to_be_bytes();
    bytes[..6].fill(0xff);
    is_for_doc.then_some(ReplicaId::from_bytes(bytes))
}
