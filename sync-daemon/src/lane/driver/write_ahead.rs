//! Edits that must be on disk before any other peer sees them.
//!
//! Normally an edit is sent while it is being saved. If one that spends rights of a bounded counter were lost in
//! a crash after it was sent, the restarted peer could spend the same rights again. An HTTP write with an idempotency key
//! could likewise run twice. So the document stays lent, and the node does not know of the edit, until the store
//! reports it as durable.
//!
//! An edit with a [`Guard`] waits in the same way, and is rolled back if the store refuses it.

use std::collections::BTreeMap;
use std::sync::Arc;

use crdt::doc::{AnyDoc, TentativeEdit};
use crdt::sync::{DocId, Kind, Lent, Millis};
use crdt::{Delta, Replicated, Span, VersionVector};

use super::Driver;
use crate::error::PeerError;
use crate::storage::{Guard, Swap, Violation};
use crate::store::Record;

/// When an edit becomes visible to readers and to other peers.
#[derive(Debug)]
pub(crate) enum Publish {
    AtOnce,
    WhenDurable,
    /// Once it is durable, and only if the guard holds. An edit that changes nothing, and any edit on a peer without
    /// a store, is published at once.
    If(Box<Guard>),
}

/// Answers the caller of an edit, given whether the edit has reached the disk.
pub(crate) type Reply = Box<dyn FnOnce(Result<(), PeerError>) + Send>;

/// What waits for the store.
pub(super) enum Change {
    Edit,
    Guarded(Box<Guard>, Box<TentativeEdit>),
    /// The document is deleted once its tombstone is durable.
    Deletion(Box<Guard>),
}

struct Waiting {
    lent: Lent<AnyDoc>,
    change: Change,
    /// What the store gets.
    kind: Kind,
    deltas: Vec<Arc<Delta>>,
    reply: Reply,
    /// Whether a shared store has returned it undecided, because it may have gone back in time.
    is_outdated: bool,
    /// What the store gets instead of `deltas` after that: the edit together with all else that it lacks.
    with_predecessors: Option<Arc<Delta>>,
}

/// The lent documents whose changes wait for the store.
#[derive(Default)]
pub(super) struct WriteAhead {
    waiting: BTreeMap<DocId, Waiting>,
    /// Those with guards that the store does not have yet. They go there after all other deltas of the burst.
    unsent: Vec<DocId>,
}

impl WriteAhead {
    /// Whether the store has got other events together with the waiting edit of a document.
    pub(super) fn carries_lost_commits(&self, doc: &DocId) -> bool {
        self.waiting.get(doc).is_some_and(|waiting| waiting.with_predecessors.is_some())
    }
}

impl Driver {
    /// Deletes a document that is in memory and not empty, if the guard holds.
    pub(crate) fn delete_if(&mut self, now: Millis, doc: &DocId, guard: Guard, reply: Reply) {
        if !self.has_store() {
            self.node.delete(now, doc);
            return reply(Ok(()));
        }
        match self.node.lend(doc) {
            Some(lent) => self.write_ahead(now, lent, Change::Deletion(Box::new(guard)), reply),
            None => reply(Err(PeerError::Conflict)),
        }
    }

    /// Passes a change of a lent document to the store, and keeps the document until the store has decided.
    pub(super) fn write_ahead(&mut self, now: Millis, lent: Lent<AnyDoc>, change: Change, reply: Reply) {
        // The store must get earlier deltas first.
        self.handle_outputs();
        let doc = lent.id().clone();
        let (kind, deltas) = match change {
            Change::Deletion(_) => (Kind::DELETED, vec![self.tombstone(&doc)]),
            _ => (self.node.kind(&doc).unwrap_or(Kind::DELETED), lent.edits().cloned().collect()),
        };
        let waiting =
            Waiting { lent, change, kind, deltas, reply, is_outdated: false, with_predecessors: None };
        match waiting.change {
            // It was deleted during the edit.
            Change::Edit if kind == Kind::DELETED => return self.release(now, waiting, Ok(())),
            Change::Edit => self.queue_deltas(&waiting),
            Change::Guarded(..) | Change::Deletion(_) => self.write_ahead.unsent.push(doc.clone()),
        }
        self.write_ahead.waiting.insert(doc, waiting);
        self.fail_write_ahead(now);
    }

    /// The delta of the tombstone that [`Node::delete`](crdt::sync::Node::delete) would make.
    fn tombstone(&self, doc: &DocId) -> Arc<Delta> {
        let (mut version, own) = (self.node.version(doc).cloned().unwrap_or_default(), self.node.config().id);
        version.advance(own, version.get(own).saturating_add(1));
        let spans: Vec<Span> = version.since(&VersionVector::new()).collect();
        Arc::new(Delta { spans, ..Delta::default() })
    }

    fn queue_deltas(&mut self, waiting: &Waiting) {
        let (_, deltas) =
            self.to_store.entry(waiting.lent.id().clone()).or_insert((waiting.kind, Vec::new()));
        deltas.extend(waiting.deltas.iter().cloned());
    }

    /// Passes the changes with guards to the store.
    pub(super) async fn append_guarded(&mut self) {
        let Some(storage) = self.storage.clone() else { return };
        for doc in std::mem::take(&mut self.write_ahead.unsent) {
            let Some(Waiting { change, kind, deltas, with_predecessors, .. }) =
                self.write_ahead.waiting.get(&doc)
            else {
                continue;
            };
            let (Change::Guarded(guard, _) | Change::Deletion(guard)) = change else { continue };
            let guard = Box::new(Guard { seen: self.last_commit(&doc), ..Guard::clone(guard) });
            let appended = match with_predecessors.as_ref().or(deltas.first()) {
                Some(delta) if self.node.kind(&doc) != Some(Kind::DELETED) => {
                    let record = Record { doc: doc.clone(), kind: *kind, delta: Arc::clone(delta) };
                    self.append(&*storage, record, Some(guard)).await
                }
                _ => Err(Violation::Conflict),
            };
            if let Err(violation) = appended {
                self.refuse_write_ahead(self.now(), &doc, violation);
            }
        }
    }

    /// Publishes the waiting change of a document if `durable` includes it. An edit without a guard also stops waiting
    /// if the document was deleted.
    pub(super) fn finish_write_ahead(&mut self, now: Millis, doc: &DocId, durable: &VersionVector) {
        let Some(waiting) = self.write_ahead.waiting.get(doc) else { return };
        let is_over = waiting.deltas.iter().all(|delta| delta.is_known_to(durable))
            || matches!(waiting.change, Change::Edit) && self.node.kind(doc) == Some(Kind::DELETED);
        if is_over && let Some(waiting) = self.write_ahead.waiting.remove(doc) {
            self.release(now, waiting, Ok(()));
        }
    }

    /// Takes back the waiting change of a document, which the store has refused.
    pub(super) fn refuse_write_ahead(&mut self, now: Millis, doc: &DocId, violation: Violation) {
        let Some(waiting) = self.write_ahead.waiting.remove(doc) else { return };
        match waiting.change {
            Change::Guarded(_, edit) => self.revoke(waiting.lent, *edit, waiting.reply, violation.into()),
            // This may be the end of a turn, when work that resumes would no longer reach the store.
            Change::Deletion(_) => self.give_back_later(waiting.lent, waiting.reply, violation.into()),
            Change::Edit => self.release(now, waiting, Err(violation.into())),
        }
    }

    /// Whether an edit without a guard waits for the store.
    pub(super) fn has_unguarded_write_ahead(&self, doc: &DocId) -> bool {
        self.write_ahead.waiting.get(doc).is_some_and(|waiting| matches!(waiting.change, Change::Edit))
    }

    /// Whether a change with a guard waits for the store.
    pub(super) fn has_guarded_write_ahead(&self, doc: &DocId) -> bool {
        self.write_ahead.waiting.contains_key(doc) && !self.has_unguarded_write_ahead(doc)
    }

    pub(super) fn mark_write_ahead_outdated(&mut self, doc: &DocId) {
        self.write_ahead.waiting.entry(doc.clone()).and_modify(|waiting| waiting.is_outdated = true);
    }

    /// Passes a waiting edit to a shared store again, together with all else that the document has beyond the stored
    /// version. `stored` is `None` if another document has taken its name. Returns `false` if nothing was passed on;
    /// the document then comes back to the lane by itself.
    pub(super) fn resend_write_ahead(
        &mut self,
        now: Millis,
        doc: &DocId,
        stored: Option<&VersionVector>,
    ) -> bool {
        let Some(waiting) = self.write_ahead.waiting.get_mut(doc) else { return false };
        let has_seen = |stored| self.node.version(doc).is_some_and(|here| here.covers(stored));
        match (&waiting.change, stored) {
            (Change::Edit, Some(stored)) if waiting.deltas.iter().all(|delta| delta.is_known_to(stored)) => {
                self.finish_write_ahead(now, doc, stored);
            }
            (Change::Edit, Some(stored)) => {
                let delta = Arc::new(waiting.lent.edit(|content| content.delta_since(stored)));
                self.to_store.insert(doc.clone(), (waiting.kind, vec![delta]));
                return true;
            }
            (Change::Guarded(..) | Change::Deletion(_), _) if !waiting.is_outdated => {}
            // Taking the edit back would need the stored document, which may lack its predecessors.
            (Change::Guarded(guard, _), Some(stored)) if !guard.if_unchanged || has_seen(stored) => {
                waiting.with_predecessors =
                    Some(Arc::new(waiting.lent.edit(|content| content.delta_since(stored))));
                waiting.is_outdated = false;
                self.write_ahead.unsent.push(doc.clone());
                return true;
            }
            _ => self.refuse_write_ahead(now, doc, Violation::Conflict),
        }
        false
    }

    /// If the store has failed, publishes the waiting edits and reports the failure. They cannot be rolled back,
    /// because they may be on disk. Changes whose fence nobody has checked are taken back instead.
    pub(super) fn fail_write_ahead(&mut self, now: Millis) {
        let Some(storage) = self.storage.clone() else { return };
        let Some(reason) = storage.failure() else { return };
        let failed = || Err(PeerError::Store(reason.clone()));
        let unsent = std::mem::take(&mut self.write_ahead.unsent);
        for (doc, waiting) in std::mem::take(&mut self.write_ahead.waiting) {
            match &waiting.change {
                Change::Guarded(guard, _) | Change::Deletion(guard)
                    if unsent.contains(&doc) && guard.fence.is_some() =>
                {
                    self.write_ahead.waiting.insert(doc.clone(), waiting);
                    self.refuse_write_ahead(now, &doc, Violation::Fenced);
                }
                // A full disk takes the edit once it has room.
                Change::Guarded(guard, _) if unsent.contains(&doc) => {
                    storage.side_queue(guard.swap.clone().map(Swap::into_write).into_iter().collect());
                    self.release(now, Waiting { deltas: Vec::new(), ..waiting }, failed());
                }
                _ => self.release(now, waiting, failed()),
            }
        }
    }

    fn release(&mut self, now: Millis, waiting: Waiting, result: Result<(), PeerError>) {
        let Waiting { mut lent, change, deltas: stored, reply, .. } = waiting;
        let (doc, is_deletion) = (lent.id().clone(), matches!(change, Change::Deletion(_)));
        if let Change::Guarded(_, edit) = change {
            edit.confirm(&mut lent);
        }
        self.node.give_back(now, lent);
        if is_deletion {
            self.node.delete(now, &doc);
        }
        // The node asks for these deltas to be stored, but the store has them already.
        self.handle_outputs();
        if let Some((_, deltas)) = self.to_store.get_mut(&doc) {
            deltas.retain(|delta| !stored.iter().any(|stored| Arc::ptr_eq(stored, delta)));
        }
        reply(result);
        self.resume_waiting(now, doc);
    }
}

#[cfg(all(test, not(feature = "simulation")))]
mod tests {
    use crdt::counter::BoundedCounter;

    use crate::{Peer, PeerConfig, PeerError};

    #[tokio::test]
    async fn no_rights_are_spent_after_the_store_has_failed() {
        let (dir, stock) = (tempfile::tempdir().unwrap(), "stock".parse().unwrap());
        let config = PeerConfig { data_dir: Some(dir.path().into()), ..PeerConfig::new("shop") };
        let shop = Peer::start(config).await.unwrap();
        shop.update(&stock, |stock: &mut BoundedCounter, cx| stock.add(5, cx)).await.unwrap();
        shop.with(&stock, |driver, _| driver.fail_store()).await.unwrap();
        let sale = shop.update(&stock, |stock: &mut BoundedCounter, cx| stock.take(1, cx)).await;
        assert!(matches!(sale, Err(PeerError::Store(_))), "{sale:?}");
        assert_eq!(shop.view(&stock, BoundedCounter::<0>::get).await.unwrap(), Some(5));
    }

    #[tokio::test]
    async fn a_sale_ends_when_the_store_fails_or_the_document_is_deleted_meanwhile() {
        for deletes in [false, true] {
            let (dir, stock) = (tempfile::tempdir().unwrap(), "stock".parse().unwrap());
            let config = PeerConfig { data_dir: Some(dir.path().into()), ..PeerConfig::new("shop") };
            let shop = Peer::start(config).await.unwrap();
            shop.update(&stock, |stock: &mut BoundedCounter, cx| stock.add(5, cx)).await.unwrap();
            let sale = shop.update(&stock, |stock: &mut BoundedCounter, cx| stock.take(1, cx));
            let disturb = async {
                if deletes {
                    shop.delete(&stock).await.unwrap();
                } else {
                    shop.with(&stock, |driver, _| driver.fail_store()).await.unwrap();
                }
            };
            let (sale, ()) = tokio::join!(sale, disturb);
            // The sale may have reached the disk before the store failed.
            assert!(sale.is_ok() || !deletes && matches!(sale, Err(PeerError::Store(_))), "{sale:?}");
            let left = shop.view(&stock, BoundedCounter::<0>::get).await.unwrap();
            assert_eq!(left.is_none(), deletes);
        }
    }
}
