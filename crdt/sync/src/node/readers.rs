//! Decides which peers are [readers](crate::conceal), and removes dead marks for them.

use std::sync::Arc;

use crate::conceal::ReaderPolicy;
use crate::node::Node;
use crate::{DocId, Document, Kind, LinkId, Millis, Role};

#[doc(hidden)]
impl<D: Document> Node<D> {
    /// Without a policy, readers get no deleted Yjs content, and only the links say what this node may edit.
    pub fn set_reader_policy(&mut self, policy: Arc<dyn ReaderPolicy>) {
        self.reader_policy = Some(policy);
    }

    /// Whether this node may make edits that nobody has asked for. An app or a mirror leaves them to the daemons that may
    /// write, and so does a daemon if others carry the document and none of them accepts its edits.
    pub fn may_clean_up(&self, doc: &DocId) -> bool {
        let mut carriers =
            self.links.values().filter(|link| link.handshake.is_daemon() && link.scope.wants(doc)).peekable();
        self.config.role == Role::Daemon
            && self.reader_policy.as_ref().is_none_or(|policy| policy.may_edit(doc))
            && (carriers.peek().is_none() || carriers.any(|link| !link.scope.is_read_only(doc)))
    }

    /// Removes the dead marks of a document in memory, before a reader gets it.
    pub fn remove_dead_marks(&mut self, now: Millis, id: &DocId) {
        let doc = self.docs.get(id).and_then(|slot| slot.doc()?.conceal());
        if doc.is_some_and(|doc| doc.may_have_marks()) && self.may_clean_up(id) {
            // This fails only for a document that nobody here can edit.
            let _ = self.edit(now, id, Kind::DOC, D::remove_dead_marks);
        }
    }

    /// Returns whether the peer on a link is a reader of a document, and then removes the dead marks that it would get next.
    pub(super) fn prepare_for_reader(&mut self, now: Millis, id: LinkId, doc: &DocId) -> bool {
        let Some((link, slot)) = self.links.get_mut(&id).zip(self.docs.get_mut(doc)) else { return false };
        let is_exempt =
            |policy: &Arc<dyn ReaderPolicy>| slot.kind() == Kind::YJS && policy.sends_deleted_yjs(doc);
        let is_reader = self.config.role == Role::Daemon
            && (link.handshake.is_client() || link.scope.is_limited())
            && !self.reader_policy.as_ref().is_some_and(is_exempt);
        if is_reader && link.may_get_dead_marks(doc, slot) {
            self.remove_dead_marks(now, doc);
            // The document is about to be sent, and the next edit must make it dirty again.
            self.already_dirty = None;
        }
        is_reader
    }
}
