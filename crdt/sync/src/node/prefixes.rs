//! What a node does about [deleted prefixes](crate::deleted_prefixes). The shell reads their records, and removes the documents.

use std::sync::Arc;

use crdt_core::{Delta, VersionVector};

use crate::deleted_prefixes::{self, DeletedPrefixes, Fate, is_part};
use crate::docs::tombstone::{self, GONE, REUSED};
use crate::frame::refused::{Cause, RefusedFrame};
use crate::node::Node;
use crate::{DocId, Document, Kind, LinkId, Millis, Output};

#[doc(hidden)]
impl<D: Document> Node<D> {
    /// From now on, a daemon neither accepts nor sends the documents that these deletions cover.
    pub fn set_deleted_prefixes(&mut self, now: Millis, prefixes: Arc<DeletedPrefixes>) {
        let before = self.docs.replace_deleted_prefixes(prefixes);
        let docs = &self.docs;
        for link in self.links.values_mut() {
            let has_changed = |doc: &DocId| docs.fate(doc) != before.fate(doc);
            let affected = Vec::from_iter(link.docs.keys().filter(|doc| has_changed(doc)).cloned());
            for doc in &affected {
                if matches!(docs.fate(doc), Fate::Alive | Fate::Closed(_)) {
                    link.docs.accept_again(doc);
                } else {
                    link.drop_doc(doc);
                    self.progress.forget(link.id(), [doc]);
                }
            }
            if link.leftovers.iter().any(|(doc, ..)| has_changed(doc)) {
                link.leftovers.clear();
                link.digests.expedite(now);
            }
            link.queue_notices(docs, has_changed);
        }
        self.mark_links_dirty();
    }

    pub fn deleted_prefixes(&self) -> &DeletedPrefixes {
        self.docs.deleted_prefixes()
    }

    /// The dead documents whose names are in memory.
    pub fn dead_in_memory(&self) -> impl Iterator<Item = &DocId> {
        let prefixes = self.docs.deleted_prefixes();
        self.docs.here().filter(|(id, slot)| prefixes.is_dead(id, slot.kind())).map(|(id, _)| id)
    }

    /// Removes a document without leaving a tombstone. The shell removes it from its store and its catalogue, before the node
    /// does anything else. Returns `false` if the document is being loaded or is offloaded.
    pub fn remove(&mut self, now: Millis, id: &DocId) -> bool {
        let Some(slot) = self.docs.get(id) else { return true };
        if slot.is_in_transit() {
            return false;
        }
        if slot.kind() != Kind::DELETED && !is_part(id) {
            self.outputs.push_back(Output::Deleted { doc: id.clone() });
        }
        if let Some(mut slot) = self.docs.remove(id) {
            self.pending.release(&mut slot);
        }
        self.unfinished.forget(id);
        self.clock_skew.forget(id);
        self.already_dirty = None;
        // A peer that still has the document shows that at the next comparison.
        let soon = now.saturating_add(self.config.have_interval);
        self.links.for_each_wanting(id, None, |link| {
            link.drop_doc(id);
            // Under steady writing, a link is never idle, and both sides would keep the dead names in its dictionary.
            link.wire.shrink_dictionary();
            link.digests.expedite(soon);
            self.progress.forget(link.id(), [id]);
        });
        true
    }

    /// Frees what [removed](Self::remove) documents still take. This scans the cache.
    pub fn finish_removals(&mut self) {
        self.docs.purge_queues();
    }

    /// Gives a [superseded](Fate::Superseded) id the tombstone that passes its name on. Returns `false` if the dead document has
    /// not been removed yet.
    pub fn supersede(&mut self, now: Millis, id: &DocId) -> bool {
        let is_only_opened = |node: &Self| node.docs.get(id).is_some_and(|slot| slot.version().is_empty());
        if self.docs.holds_dead(id) && is_only_opened(self) {
            self.remove(now, id);
        }
        !self.docs.holds_dead(id) && (self.is_name_reused(id) || self.set_flag(now, id, REUSED))
    }

    /// Whether an app has a tombstone only because a daemon has said that the document's prefix is deleted.
    pub fn is_gone(&self, id: &DocId) -> bool {
        self.docs.kind(id) == Some(Kind::DELETED) && crate::Deleted::is_gone(self.docs.version(id))
    }
}

impl<D: Document> Node<D> {
    /// Handles a Have or a delta if a deleted prefix keeps it from being handled as usual. Returns whether it has.
    pub(super) fn intercept(
        &mut self,
        now: Millis,
        id: LinkId,
        (doc, kind): (&DocId, Kind),
        theirs: impl FnOnce() -> VersionVector,
        is_delta: bool,
    ) -> bool {
        let Some(link) = self.links.get_mut(&id).filter(|_| !D::IS_CLIENT_ONLY) else { return false };
        let is_client = link.handshake.is_client();
        let theirs = match self.docs.fate(doc) {
            Fate::Alive => return false,
            // Another daemon may know of a reuse that is on its way here, so only the edits of a client are refused.
            Fate::Closed(prefix) if is_client && is_delta => {
                let reason = format!("the prefix {prefix} was deleted, and has not been reused");
                link.refuse_and_tell(doc, &reason, self.config.role, &mut self.outputs);
                return true;
            }
            Fate::Closed(_) => return false,
            Fate::Deleted(_) => theirs(),
            Fate::Superseded => {
                let theirs = theirs();
                // The app learns from the tombstone where the name has gone.
                if is_client && !theirs.is_empty() && !is_part(doc) && link.scope.may_write(doc) {
                    self.supersede(now, doc);
                }
                if self.docs.holds_dead(doc) {
                    return true;
                }
                let is_usual = !self.docs.deleted_prefixes().is_dead(doc, kind) || theirs.is_empty();
                if is_usual || self.docs.contains_key(doc) {
                    return false;
                }
                theirs
            }
        };
        if let Some(link) = self.links.get_mut(&id) {
            link.record_leftover(doc, kind, &theirs, is_delta);
        }
        true
    }

    /// Whether the peer may send a record. A client never may, because an app's backend can grant it any single name.
    pub(super) fn permits_record(&self, id: LinkId, record: &DocId, kind: Kind) -> bool {
        let prefix = deleted_prefixes::prefix_of(record).and_then(|prefix| prefix.parse().ok());
        let Some((link, prefix)) = self.links.get(&id).zip(prefix) else { return false };
        kind == Kind::DELETED && link.handshake.is_daemon() && !link.scope.may_edit_but_not_delete(&prefix)
    }

    /// Deletes an app's copy of a document whose prefix a daemon has deleted.
    pub(super) fn handle_notice(&mut self, now: Millis, id: LinkId, notice: RefusedFrame) {
        let doc = &notice.name;
        let Some(link) = self.links.get_mut(&id).filter(|link| link.handshake.is_daemon()) else { return };
        if crate::Deleted::is_name_reused(self.docs.version(doc)) && link.docs.get(doc).is_some() {
            // The app has reused the name, which the daemon does not accept before the whole prefix is reused.
            let withheld = RefusedFrame { cause: Cause::Withheld, ..notice };
            return link.handle_refused(withheld, &self.docs, &mut self.withheld, &mut self.outputs);
        }
        match self.docs.kind(doc) {
            None if !self.config.interest.includes(doc) => {}
            None | Some(Kind::DELETED) => _ = self.set_flag(now, doc, GONE),
            Some(_) => {
                // No daemon knows any longer which edits it had, so the shell has to decide whether to keep a copy.
                self.dropped.record_seen(doc, &VersionVector::new());
                self.noticed.insert(doc.clone());
                self.accept_deletion(id, doc, false, true);
            }
        }
    }

    /// Sets a flag in a tombstone, which is created if there is no document.
    fn set_flag(&mut self, now: Millis, id: &DocId, flag: crdt_core::ReplicaId) -> bool {
        if self.docs.get_or_create(id, Kind::DELETED, &self.config).is_err() {
            return false;
        }
        let delta = Delta { spans: vec![tombstone::flag(flag)], ..Delta::default() };
        let result = self.apply_delta(now, id, &delta, None);
        self.mark_links_dirty();
        result.is_ok()
    }
}
