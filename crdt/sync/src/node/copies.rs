//! Receiving a copy of a document that this node has written in.
//!
//! A node writes all its documents under one id. If another peer copies one of them to a new name, the copy comes back
//! with events under that id, although this node has never written under the new name.

use crdt_core::{Delta, ReplicaId};

use crate::docs::DocSlot;
use crate::node::Node;
use crate::{DocId, Document, LinkId};

impl<D: Document> Node<D> {
    /// Accepts events under this node's own id from a daemon, in a document in which the node has not written. The node
    /// then writes that document under another id, so the shell must load each document with its [author](Self::author_of).
    #[doc(hidden)]
    pub fn accept_copies(&mut self) {
        self.accepts_copies = true;
    }

    /// Gives a document another author here, if a delta shows it to be such a copy. If the node has written in it, the
    /// delta is forged or collides with those edits, and the document refuses it.
    pub(super) fn make_room_for_copy(&mut self, from: LinkId, doc: &DocId, delta: &Delta) {
        if D::IS_CLIENT_ONLY || !self.accepts_copies {
            return;
        }
        let author = self.docs.author_of(doc);
        let has_own_events = delta.spans.binary_search_by_key(&author, |span| span.replica).is_ok();
        // In a document that is lost here, the events are this node's own, and are coming back.
        if !has_own_events || self.docs.version(doc).get(author) > 0 || self.docs.is_lost(doc) {
            return;
        }
        if !self.links.get(&from).is_some_and(|link| link.handshake.is_daemon()) {
            return;
        }
        // A document that is not in memory gets the delta again when it is.
        let Some(resident) = self.docs.get_mut(doc).and_then(DocSlot::resident) else { return };
        let fresh = another_id(author, doc);
        if resident.doc.replace_author(fresh) {
            self.docs.set_author_of(doc, fresh);
        }
    }
}

/// An id that differs for each document, and from all that the same document had here before. The first half stays,
/// because it names the site.
fn another_id(author: ReplicaId, doc: &DocId) -> ReplicaId {
    let bits = u128::from_be_bytes(*author.as_bytes());
    let second_half = (bits as u64).wrapping_add(doc.key[0] | 1);
    ReplicaId::from_u128(bits >> 64 << 64 | u128::from(second_half))
}
