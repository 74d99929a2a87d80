//! Deleting documents, judging the deletions of peers, and reusing names.

use std::sync::Arc;

use crdt_core::{Delta, Dot, Span, VersionVector};

use crate::deleted_prefixes::is_record;
use crate::docs::DocSlot;
use crate::docs::tombstone::{self, GONE, REUSED, SWEPT};
use crate::node::Node;
use crate::{Deleted, DeletionConflict, DocId, Document, Kind, LinkId, Millis, Output, Role};

/// Both sides of a link report this.
const CONFLICT: &str =
    "a document of this name was deleted on one side, and the other side keeps an unrelated one";

/// Deleting documents.
impl<D: Document> Node<D> {
    /// Deletes a document of any kind, here and on all peers that receive the deletion. Concurrent edits are
    /// deleted too, but a document that has only the name in common is [kept](Self::deletion_conflict). The name stays
    /// taken until it is [reused](Self::reuse_name). Returns `false` if there is no such document, or if it is already
    /// deleted.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::ReplicaId;
    /// use crdt::sync::{Config, DocId, Kind, Node, OpenError, Role};
    /// let note: DocId = "notes/a".parse()?;
    /// let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// let mut write = |node: &mut Node<AnyDoc>| {
    ///     node.edit(0, &note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))
    /// };
    /// write(&mut node)?;
    /// assert!(node.delete(0, &note));
    /// assert_eq!(write(&mut node), Err(OpenError::Deleted));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn delete(&mut self, now: Millis, id: &DocId) -> bool {
        self.write_deletion(now, id, false)
    }

    /// Deletes a part of an attachment that is garbage here. Other daemons keep it until they find the same, because
    /// its document may live on there.
    #[doc(hidden)]
    pub fn sweep(&mut self, now: Millis, part: &DocId) -> bool {
        self.write_deletion(now, part, true)
    }

    /// Records in a tombstone that its name now stands for the [successor](DocId::successor) of the deleted document.
    /// Returns `false` if the document is not deleted. All methods of a node take ids, so following a name is up to
    /// the caller.
    pub fn reuse_name(&mut self, now: Millis, id: &DocId) -> bool {
        if self.docs.kind(id) != Some(Kind::DELETED) {
            return false;
        }
        let reuse = Delta { spans: vec![tombstone::flag(REUSED)], ..Delta::default() };
        let result = self.apply_delta(now, id, &reuse, None);
        self.mark_links_dirty();
        result.is_ok()
    }

    /// Whether a document is deleted, and its name has gone to its [successor](DocId::successor).
    pub fn is_name_reused(&self, id: &DocId) -> bool {
        let tombstone = self.docs.get(id).filter(|slot| slot.kind() == Kind::DELETED);
        tombstone.is_some_and(|slot| Deleted::is_name_reused(slot.version()))
    }

    /// Says so if the peer on a link has deleted a document with this id that shares no history with the one here. Each
    /// side then keeps what it has, and [`Output::Refused`] is reported once.
    pub fn deletion_conflict(&self, link: LinkId, doc: &DocId) -> Option<DeletionConflict> {
        self.links.get(&link)?.docs.get(doc)?.deletion_conflict()
    }

    /// The documents that have a [`deletion_conflict`](Self::deletion_conflict) on a link.
    pub fn deletion_conflicts(&self, link: LinkId) -> impl Iterator<Item = &DocId> {
        let link = self.links.get(&link).filter(|link| link.docs.has_refused());
        let states = link.into_iter().flat_map(|link| link.docs.iter());
        states.filter(|(_, state)| state.deletion_conflict().is_some()).map(|(doc, _)| doc)
    }

    fn write_deletion(&mut self, now: Millis, id: &DocId, is_swept: bool) -> bool {
        let there = |slot: &&DocSlot<D>| slot.kind() != Kind::DELETED && !slot.version().is_empty();
        // This node cannot write in a lost document: see `loaded`.
        let Some(slot) = self.docs.get(id).filter(there).filter(|_| !self.docs.is_lost(id)) else {
            return false;
        };
        // If a peer has forged events of this node up to the last number, there is none left for the
        // deletion, which is sent all the same.
        let replica = self.author_of(id);
        let after = slot.version().get(replica).min(Dot::MAX_SEQ - 1);
        if !self.replace_with_tombstone(id, is_swept) {
            return false;
        }
        let event = Span { replica, after, to: after + 1 };
        let deletion = Delta { spans: vec![event], ..Delta::default() };
        let result = self.apply_delta(now, id, &deletion, None);
        self.mark_links_dirty();
        result.is_ok()
    }

    /// Takes the last content of a deleted document, which may hold edits that no peer has. Returns `None` on
    /// a daemon, for a document that this node deleted while it was not in memory, and after sixteen later
    /// deletions.
    pub fn take_deleted(&mut self, id: &DocId) -> Option<D> {
        self.deleted.take(id)
    }

    /// Keeps the last content of each document that a peer deletes without having seen all its edits. The shell must
    /// then call [`take_dropped`](Self::take_dropped) after each [`Output::Deleted`].
    #[doc(hidden)]
    pub fn keep_dropped(&mut self) {
        self.dropped.enable();
    }

    /// Takes the content that was [kept](Self::keep_dropped) of a deleted document.
    #[doc(hidden)]
    pub fn take_dropped(&mut self, id: &DocId) -> Option<D> {
        self.dropped.take(id)
    }

    /// The next document that a client has deleted, and the subject of that client.
    #[doc(hidden)]
    pub fn poll_deleter(&mut self) -> Option<(DocId, Arc<str>)> {
        self.author_checks.next_deleter()
    }

    /// Replaces a document by its tombstone. Returns `false` if this program does not support tombstones.
    pub(super) fn replace_with_tombstone(&mut self, id: &DocId, is_swept: bool) -> bool {
        let flag = if self.noticed.remove(id) { Some(GONE) } else { is_swept.then_some(SWEPT) };
        let Some((seen, mut tombstone)) = self.docs.get(id).and_then(|slot| slot.tombstone(flag)) else {
            self.dropped.settle(id, None, self.config.role);
            return false;
        };
        tombstone.mark_unstored();
        let last = self.swap_doc(id, tombstone);
        let last = self.dropped.settle(id, last, self.config.role);
        if let Some(last) = last.filter(|_| self.config.role == Role::Client) {
            self.deleted.push(id, last);
        }
        self.clock_skew.forget(id);
        // Everything said about the document so far concerned the old one, so each link starts afresh.
        let tracking = self.links.matching(|link| link.docs.contains(id));
        for link in tracking.into_iter().chain(self.links.wanting(id)) {
            if let Some(link) = self.links.get_mut(&link) {
                link.restart(id, self.docs.version(id), &self.config.interest);
            }
        }
        if !seen.is_empty() {
            let (doc, delta) = (id.clone(), Arc::new(seen));
            self.outputs.push_back(Output::Store { doc, kind: Kind::DELETED, delta });
        }
        self.outputs.push_back(Output::Deleted { doc: id.clone() });
        true
    }

    /// Whether to handle a frame about a document of this kind: the document is here with that kind, or is
    /// wanted. If it was deleted here, the peer is told.
    pub(super) fn admit_doc(&mut self, id: LinkId, doc: &DocId, kind: Kind) -> bool {
        if !D::IS_CLIENT_ONLY && is_record(doc) && !self.permits_record(id, doc, kind) {
            return false;
        }
        let here = self.docs.kind(doc);
        if here == Some(kind) {
            return true;
        }
        if kind == Kind::DELETED && !self.permits_deletion(id, doc) {
            return false;
        }
        let Some(link) = self.links.get_mut(&id) else { return false };
        match here {
            None => {
                if kind == Kind::DELETED {
                    // An earlier refusal or delay concerned the content, and must not keep the tombstone out.
                    link.docs.accept_again(doc);
                    self.clock_skew.forget(doc);
                }
                self.wants_new(doc, kind)
            }
            Some(Kind::DELETED) => {
                // Even if it was told before: it may have received the document from others since.
                link.announce_again(doc);
                false
            }
            Some(_) => kind == Kind::DELETED && self.docs.get(doc).is_some_and(DocSlot::is_deleted_on_load),
        }
    }

    /// Whether the peer's gate and its rights allow a deletion. If not, the peer is told.
    fn permits_deletion(&mut self, id: LinkId, doc: &DocId) -> bool {
        let Some(link) = self.links.get_mut(&id) else { return false };
        let Some(reason) = link.refusal_of_deletion(doc) else { return true };
        link.refuse_and_tell(doc, &reason, self.config.role, &mut self.outputs);
        false
    }

    /// Whether a frame of this kind brings a permitted deletion for a document that still exists here.
    pub(super) fn brings_deletion(&mut self, id: LinkId, doc: &DocId, kind: Kind) -> bool {
        let is_alive = |slot: &DocSlot<D>| slot.kind() != Kind::DELETED && !slot.is_deleted_on_load();
        kind == Kind::DELETED
            && self.docs.get(doc).is_some_and(is_alive)
            && self.permits_deletion(id, doc)
            && self.links.get(&id).is_some_and(|link| link.scope.may_write(doc))
    }

    /// Deletes a document if the peer's tombstone covers it. Otherwise it reports a conflict, unless `is_partial` says
    /// that `theirs` may be only a part of the tombstone's version.
    pub(super) fn judge_deletion(
        &mut self,
        id: LinkId,
        doc: &DocId,
        theirs: &VersionVector,
        is_partial: bool,
    ) {
        let Some(link) = self.links.get_mut(&id) else { return };
        let (role, ours) = (self.config.role, self.docs.version(doc));
        let conflict = link.docs.get(doc).and_then(|state| state.deletion_conflict());
        // An app may delete a document that it has not downloaded. Only the first announcement shows that, because later
        // ones have just the entries that have changed.
        let is_whole = !is_partial && conflict.is_none();
        let is_by_id = is_whole && link.handshake.is_client() && tombstone::is_by_id(theirs);
        let is_part = doc.as_str().starts_with(DocId::PART_MARK);
        // For the same reason, only the first announcement of a swept part has its flag.
        let was_swept = is_part && conflict.is_some();
        if is_by_id || !was_swept && tombstone::covers(theirs, doc, ours, role) {
            // Whoever deletes by id means all that is here.
            let drops_edits = !is_by_id && self.may_drop_edits(doc, theirs);
            if drops_edits {
                self.dropped.record_seen(doc, theirs);
            }
            self.accept_deletion(id, doc, theirs.get(SWEPT) > 0, drops_edits);
            return;
        }
        if is_partial && !is_part {
            return;
        }

        let is_name_reused = Deleted::is_name_reused(theirs) || conflict.is_some_and(|it| it.is_name_reused);
        let latest = DeletionConflict { is_name_reused };
        link.docs.charge(doc, |state| state.set_deletion_conflict(latest));
        // A swept part is no news: this daemon either sweeps it soon, or reports the conflict of its document.
        if !is_part && conflict != Some(latest) {
            // A document is reported only when its refusal begins.
            link.docs.accept_again(doc);
            link.refuse_and_tell(doc, &CONFLICT, role, &mut self.outputs);
        }
    }

    /// Judges a tombstone that arrives as a delta. If that does not settle it, the peer is made to announce all of it.
    pub(super) fn judge_deletion_delta(&mut self, id: LinkId, doc: &DocId, delta: &Delta) {
        let ends: VersionVector = delta.spans.iter().map(|span| (span.replica, span.to)).collect();
        // A delta leaves out the events that both sides have, so they would look like unseen ones.
        if !self.may_drop_edits(doc, &ends) {
            self.judge_deletion(id, doc, &ends, true);
        }
        if let Some(link) = self.links.get_mut(&id) {
            link.announce_again(doc);
        }
    }

    /// Whether a document may have to be [kept](Self::keep_dropped). One in transit can return with more edits.
    fn may_drop_edits(&self, doc: &DocId, seen: &VersionVector) -> bool {
        let has_more = |slot: &DocSlot<D>| slot.is_in_transit() || !seen.covers(slot.version());
        self.dropped.applies_to(doc) && self.docs.get(doc).is_some_and(has_more)
    }

    pub(super) fn accept_deletion(&mut self, id: LinkId, doc: &DocId, is_swept: bool, drops_edits: bool) {
        let Some(link) = self.links.get_mut(&id) else { return };
        link.docs.accept_again(doc);
        if !D::IS_CLIENT_ONLY
            && let Some(subject) = link.authors.subject().filter(|_| link.handshake.is_client())
        {
            self.author_checks.record_deleter(doc, Arc::clone(subject));
        }
        // An app must get what it wrote, perhaps offline and before its last start, so that is loaded from
        // disk first.
        let needs_content = drops_edits || self.config.role == Role::Client && !is_swept;
        if !needs_content || self.ensure(doc) {
            self.replace_with_tombstone(doc, is_swept);
        } else if let Some(slot) = self.docs.get_mut(doc) {
            slot.delete_on_load();
        }
    }
}
