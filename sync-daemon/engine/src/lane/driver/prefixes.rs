//! The driver's steps for deleted prefixes: removing their documents, and telling which edits other daemons have.

use std::sync::Arc;

use crdt::VersionVector;
use crdt::internal::sorted::SortedMap;
use crdt::sync::deleted_prefixes::DeletedPrefixes;
use crdt::sync::{DocId, Interest, Kind, LinkId, Millis};

use super::Driver;
use super::membership::daemon_links;

/// How many documents a lane removes in one turn, while its other documents wait.
const REMOVED_AT_ONCE: usize = 512;

impl Driver {
    pub(crate) fn set_deleted_prefixes(&mut self, prefixes: Arc<DeletedPrefixes>) {
        self.node.set_deleted_prefixes(self.now(), prefixes);
        self.waiters.mark_all_changed();
    }

    /// Removes a dead document that the store has listed with this version. Returns `false` if it has to be tried again, because
    /// the lane has more of it or is working on it.
    pub(crate) fn remove_listed(&mut self, doc: &DocId, kind: Kind, listed: &VersionVector) -> bool {
        // The prefix may have been reused since the listing, and the name may have its tombstone already.
        if self.node.kind(doc).is_some_and(|here| !self.node.deleted_prefixes().is_dead(doc, here))
            && self.node.is_name_reused(doc)
        {
            return true;
        }
        let has_more = self.node.version(doc).is_some_and(|here| !listed.covers(here));
        (!has_more || kind == Kind::DELETED) && self.remove_document(doc)
    }

    /// Removes some of the dead documents that no listing of the store stands for. Returns how many it has removed, and whether
    /// the lane still has any dead ones.
    pub(crate) fn remove_unlisted(&mut self) -> (usize, bool) {
        self.handle_durable();
        // A shared store has each saved document, whether or not the lane keeps it.
        let is_unlisted = |doc: &&DocId| {
            let version = self.node.version(doc).filter(|version| !version.is_empty());
            version.is_none_or(|version| self.store.embedded().is_none() && self.is_saved(doc, version))
        };
        let due =
            Vec::from_iter(self.node.dead_in_memory().filter(is_unlisted).take(REMOVED_AT_ONCE).cloned());
        let mut removed = 0;
        for doc in &due {
            removed += usize::from(self.remove_document(doc));
        }
        if due.len() < REMOVED_AT_ONCE {
            self.node.finish_removals();
            if let Some(follower) = self.store.follower_mut() {
                follower.forget_dead_commits(&self.node);
            }
        }
        (removed, self.node.dead_in_memory().next().is_some())
    }

    /// Removes an app's tombstones of the documents under deleted prefixes. One that the app has subscribed to by its name
    /// stays, so that a write to it fails at once. Without `candidates`, this looks at all documents.
    pub(crate) fn remove_gone(&mut self, candidates: Option<&[DocId]>) {
        self.handle_outputs();
        self.handle_durable();
        let mut gone = match candidates {
            Some(docs) => docs.to_vec(),
            None => self
                .node
                .versions()
                .filter(|(_, kind, _)| *kind == Kind::DELETED)
                .map(|(doc, ..)| doc.clone())
                .collect(),
        };
        let subscribed = &self.node.config().interest.names;
        // A later generation is found only through the tombstones before it, and those say that the name was reused.
        gone.retain(|doc| self.node.is_gone(doc) && !subscribed.contains(doc));
        for doc in &gone {
            if self.remove_document(doc) {
                self.outbox.forget(doc);
            }
        }
        if !gone.is_empty() {
            self.node.finish_removals();
        }
    }

    /// Removes a document from the node and from an embedded store, without a tombstone.
    fn remove_document(&mut self, doc: &DocId) -> bool {
        // The store has to get the deltas that are on their way before it forgets the document.
        self.handle_outputs();
        if self.batch.contains(doc) || self.gathering.includes(doc) || !self.node.remove(self.now(), doc) {
            return false;
        }
        if let Some(store) = self.store.embedded() {
            store.hide(doc);
            self.local.queue_forgetting(doc.clone());
        }
        self.quotas.record_stored(doc, Kind::DELETED, 0);
        self.document_count.record_removal();
        self.waiters.mark_changed(doc.clone());
        true
    }

    /// The daemons that have all which this lane had some time ago: what each carries, and how long ago that is.
    pub(crate) fn confirmations(&mut self) -> SortedMap<LinkId, (Interest, Millis)> {
        self.handle_outputs(); // edits are counted from these
        let mut confirmed = SortedMap::new();
        for link in Vec::from_iter(daemon_links(&self.node)) {
            // A probe only shows that the edits have reached the other side, which may have refused them.
            let takes_all = self.node.is_in_step(link) && self.node.stuck(link).next().is_none();
            let carried = self.node.peer_interest(link).filter(|_| takes_all);
            if let Some((carried, lag)) = carried.zip(self.lag.oldest_unconfirmed(link)) {
                confirmed.insert(link, (carried.clone(), lag));
            }
        }
        confirmed
    }
}
