//! Edits that must be on disk before any other peer sees them.
//!
//! Normally an edit is sent while it is being saved. If one that spends rights of a bounded counter were lost in
//! a crash after it was sent, the restarted peer could spend the same rights again. An HTTP write with an idempotency key
//! could likewise run twice. So the document stays offloaded, and the node does not know of the edit, until the store
//! reports it as durable.
//!
//! An edit with a [`Guard`] waits in the same way, and is rolled back if the store refuses it.

use std::sync::Arc;

use crdt::doc::{AnyDoc, Rollback, TentativeEdit};
use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Kind, Millis, Offloaded};
use crdt::{Delta, Replicated, Span, VersionVector};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::storage::{Guard, Record, Storage, Swap, Violation};

use super::Node;
use super::write_batch::WriteBatch;

/// When an edit becomes visible to readers and to other peers.
#[derive(Debug)]
pub enum Publish {
    /// As soon as it is made, without waiting for the store.
    AtOnce,
    /// Only after the store has committed it.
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

/// An offloaded document, and its change.
pub(super) struct Waiting {
    offloaded: Offloaded<AnyDoc>,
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

/// How the wait of a change ends.
pub(super) enum Outcome {
    /// The change becomes visible, and its caller gets this result.
    Publish(Waiting, Result<(), PeerError>),
    /// The store has refused an edit, so the document has to be rebuilt.
    RollBack(Offloaded<AnyDoc>, Rollback, Reply, Violation),
    /// The store has refused a deletion, so the document is unchanged.
    GiveBack(Offloaded<AnyDoc>, Reply, Violation),
}

/// What [`WriteAhead::resend`] has done with a change, or found out about it.
pub(super) enum Resend {
    Queued,
    /// There is no change, or the store has yet to decide on it.
    Undecided,
    /// The store has the change already.
    Durable,
    /// The change cannot be stored any more.
    Conflict,
}

impl Waiting {
    fn is_in(&self, version: &VersionVector) -> bool {
        self.deltas.iter().all(|delta| delta.is_known_to(version))
    }

    /// Returns the document to the node, with the change. Returns its name, the deltas that the store has got, and the
    /// caller's reply.
    pub(super) fn publish(self, now: Millis, node: &mut Node) -> (DocId, Vec<Arc<Delta>>, Reply) {
        let Waiting { mut offloaded, change, deltas, reply, .. } = self;
        let doc = offloaded.id().clone();
        let is_deletion = matches!(change, Change::Deletion(_));
        if let Change::Guarded(_, edit) = change {
            edit.confirm(&mut offloaded);
        }
        node.give_back(now, offloaded);
        if is_deletion {
            node.delete(now, &doc);
        }
        (doc, deltas, reply)
    }

    fn refuse(mut self, violation: Violation) -> Outcome {
        match self.change {
            Change::Guarded(_, edit) => {
                let rollback = edit.revoke(&mut self.offloaded);
                Outcome::RollBack(self.offloaded, rollback, self.reply, violation)
            }
            Change::Deletion(_) => Outcome::GiveBack(self.offloaded, self.reply, violation),
            Change::Edit => Outcome::Publish(self, Err(violation.into())),
        }
    }

    /// Ends the wait because the store has failed. The change is published, as it may be on disk and so cannot be rolled
    /// back. One whose fence nobody has checked is taken back instead.
    pub(super) fn fail(mut self, is_unsent: bool, storage: &dyn Storage, reason: &str) -> Outcome {
        match &self.change {
            Change::Guarded(guard, _) | Change::Deletion(guard) if is_unsent && guard.fence.is_some() => {
                return self.refuse(Violation::Fenced);
            }
            // A full disk takes the edit once it has room.
            Change::Guarded(guard, _) if is_unsent => {
                storage.side_queue(guard.swap.clone().map(Swap::into_write).into_iter().collect());
                self.deltas.clear();
            }
            _ => {}
        }
        Outcome::Publish(self, Err(PeerError::Store(reason.to_owned())))
    }
}

/// The offloaded documents whose changes wait for the store.
#[derive(Default)]
pub(super) struct WriteAhead {
    waiting: SortedMap<DocId, Waiting>,
    /// Those with guards that the store does not have yet. They go there after all other deltas of the burst.
    unsent: Vec<DocId>,
}

impl WriteAhead {
    /// Queues a change for the store, and keeps its document. Returns the outcome if there is nothing to wait for.
    pub(super) fn add(
        &mut self,
        node: &Node,
        batch: &mut WriteBatch,
        offloaded: Offloaded<AnyDoc>,
        change: Change,
        reply: Reply,
    ) -> Option<Outcome> {
        let doc = offloaded.id().clone();
        let (kind, deltas) = match change {
            Change::Deletion(_) => (Kind::DELETED, vec![tombstone(node, &doc)]),
            _ => (node.kind(&doc).unwrap_or(Kind::DELETED), offloaded.edits().cloned().collect()),
        };
        let waiting =
            Waiting { offloaded, change, kind, deltas, reply, is_outdated: false, with_predecessors: None };
        match waiting.change {
            // It was deleted during the edit.
            Change::Edit if kind == Kind::DELETED => return Some(Outcome::Publish(waiting, Ok(()))),
            Change::Edit => batch.extend(doc.clone(), kind, &waiting.deltas),
            Change::Guarded(..) | Change::Deletion(_) => self.unsent.push(doc.clone()),
        }
        self.waiting.insert(doc, waiting);
        None
    }

    /// Takes the documents whose changes with guards have to go to the store.
    pub(super) fn take_unsent(&mut self) -> Vec<DocId> {
        std::mem::take(&mut self.unsent)
    }

    /// A document whose change waits.
    pub(super) fn doc(&mut self, doc: &DocId) -> Option<&AnyDoc> {
        Some(self.waiting.get_mut(doc)?.offloaded.doc_mut())
    }

    /// The guard of a document's waiting change.
    pub(super) fn guard(&self, doc: &DocId) -> Option<&Guard> {
        match &self.waiting.get(doc)?.change {
            Change::Guarded(guard, _) | Change::Deletion(guard) => Some(guard),
            Change::Edit => None,
        }
    }

    /// What the store gets with that guard; `None` if the document was deleted meanwhile.
    pub(super) fn guarded_record(&self, node: &Node, doc: &DocId) -> Option<Record> {
        let Waiting { kind, deltas, with_predecessors, .. } = self.waiting.get(doc)?;
        let delta = with_predecessors.as_ref().or(deltas.first())?;
        let is_deleted = node.kind(doc) == Some(Kind::DELETED);
        (!is_deleted).then(|| Record { doc: doc.clone(), kind: *kind, delta: Arc::clone(delta), stamp: None })
    }

    /// Whether an edit without a guard waits for the store.
    pub(super) fn has_unguarded(&self, doc: &DocId) -> bool {
        self.waiting.get(doc).is_some_and(|waiting| matches!(waiting.change, Change::Edit))
    }

    /// Whether the store has got other events together with the waiting edit of a document.
    pub(super) fn carries_lost_commits(&self, doc: &DocId) -> bool {
        self.waiting.get(doc).is_some_and(|waiting| waiting.with_predecessors.is_some())
    }

    /// Ends the wait of a document's change if `durable` includes it. An edit without a guard also stops waiting if the
    /// document was deleted.
    pub(super) fn finish(&mut self, node: &Node, doc: &DocId, durable: &VersionVector) -> Option<Outcome> {
        let waiting = self.waiting.get(doc)?;
        let is_over = waiting.is_in(durable)
            || matches!(waiting.change, Change::Edit) && node.kind(doc) == Some(Kind::DELETED);
        if !is_over {
            return None;
        }
        Some(Outcome::Publish(self.waiting.remove(doc)?, Ok(())))
    }

    /// Ends the wait of a document's change, which the store has refused.
    pub(super) fn refuse(&mut self, doc: &DocId, violation: Violation) -> Option<Outcome> {
        Some(self.waiting.remove(doc)?.refuse(violation))
    }

    /// Takes all changes, each with whether it has a guard that the store has not got.
    pub(super) fn take_all(&mut self) -> Vec<(Waiting, bool)> {
        let WriteAhead { waiting, unsent } = std::mem::take(self);
        waiting.into_iter().map(|(doc, waiting)| (waiting, unsent.contains(&doc))).collect()
    }

    pub(super) fn mark_outdated(&mut self, doc: &DocId) {
        if let Some(waiting) = self.waiting.get_mut(doc) {
            waiting.is_outdated = true;
        }
    }

    /// Queues a waiting edit for a shared store again, together with all else that the document has beyond the stored
    /// version. `stored` is `None` if another document has taken its name.
    pub(super) fn resend(
        &mut self,
        node: &Node,
        batch: &mut WriteBatch,
        doc: &DocId,
        stored: Option<&VersionVector>,
    ) -> Resend {
        let Some(waiting) = self.waiting.get_mut(doc) else { return Resend::Undecided };
        let has_seen = |stored| node.version(doc).is_some_and(|here| here.covers(stored));
        match (&waiting.change, stored) {
            (Change::Edit, Some(stored)) if waiting.is_in(stored) => Resend::Durable,
            (Change::Edit, Some(stored)) => {
                let delta = Arc::new(waiting.offloaded.edit(|content| content.delta_since(stored)));
                batch.replace(doc.clone(), waiting.kind, delta);
                Resend::Queued
            }
            (Change::Guarded(..) | Change::Deletion(_), _) if !waiting.is_outdated => Resend::Undecided,
            // Taking the edit back would need the stored document, which may lack its predecessors.
            (Change::Guarded(guard, _), Some(stored)) if !guard.if_unchanged || has_seen(stored) => {
                waiting.with_predecessors =
                    Some(Arc::new(waiting.offloaded.edit(|content| content.delta_since(stored))));
                waiting.is_outdated = false;
                self.unsent.push(doc.clone());
                Resend::Queued
            }
            _ => Resend::Conflict,
        }
    }
}

/// The delta of the tombstone that [`Node::delete`](crdt::sync::Node::delete) would make.
fn tombstone(node: &Node, doc: &DocId) -> Arc<Delta> {
    let own = node.author_of(doc);
    let mut version = node.version(doc).cloned().unwrap_or_default();
    version.advance(own, version.get(own).saturating_add(1));
    let spans: Vec<Span> = version.since(&VersionVector::new()).collect();
    Arc::new(Delta { spans, ..Delta::default() })
}

#[cfg(all(test, not(feature = "simulation")))]
mod tests {
    use crdt::counter::BoundedCounter;

    use crate::testing::{daemon_in, start};
    use sync_daemon_store::error::PeerError;

    #[tokio::test]
    async fn no_rights_are_spent_after_the_store_has_failed() {
        let (dir, stock) = (tempfile::tempdir().unwrap(), "stock".parse().unwrap());
        let shop = start(daemon_in(dir.path())).await;
        shop.update(&stock, |stock: &mut BoundedCounter, cx| stock.add(5, cx)).await.unwrap().into_value();
        shop.with(&stock, |driver, _| driver.fail_store()).await.unwrap();
        let sale = shop.update(&stock, |stock: &mut BoundedCounter, cx| stock.take(1, cx)).await;
        assert!(matches!(sale, Err(PeerError::Store(_))), "{sale:?}");
        assert_eq!(shop.view(&stock, BoundedCounter::<0>::get).await.unwrap(), Some(5));
    }

    #[tokio::test]
    async fn a_sale_ends_when_the_store_fails_or_the_document_is_deleted_meanwhile() {
        for deletes in [false, true] {
            let (dir, stock) = (tempfile::tempdir().unwrap(), "stock".parse().unwrap());
            let shop = start(daemon_in(dir.path())).await;
            shop.update(&stock, |stock: &mut BoundedCounter, cx| stock.add(5, cx))
                .await
                .unwrap()
                .into_value();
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
