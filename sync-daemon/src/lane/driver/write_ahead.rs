//! Edits that must be on disk before any other peer sees them.
//!
//! Normally an edit is sent while it is being saved. If one that spends rights of a bounded counter were lost in
//! a crash after it was sent, the restarted peer could spend the same rights again. An HTTP write with an idempotency key
//! could likewise run twice. So the document stays lent, and the node does not know of the edit, until the store
//! reports it as durable.

use std::collections::BTreeMap;
use std::sync::Arc;

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Kind, Lent, Millis};
use crdt::{Delta, VersionVector};

use super::Driver;
use crate::error::PeerError;

/// When an edit becomes visible to readers and to other peers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Publish {
    AtOnce,
    WhenDurable,
}

/// Answers the caller of an edit, given whether the edit has reached the disk.
pub(super) type Reply = Box<dyn FnOnce(Result<(), PeerError>) + Send>;

/// The lent documents whose edits wait for the store.
#[derive(Default)]
pub(super) struct WriteAhead(BTreeMap<DocId, (Lent<AnyDoc>, Reply)>);

impl Driver {
    /// Passes the edits of a lent document to the store, and keeps the document until they are durable.
    pub(super) fn write_ahead(&mut self, now: Millis, lent: Lent<AnyDoc>, reply: Reply) {
        // The store must get earlier deltas first.
        self.handle_outputs();
        let doc = lent.id().clone();
        let Some(kind) = self.node.kind(&doc).filter(|kind| *kind != Kind::DELETED) else {
            return self.release(now, lent, reply, Ok(())); // it was deleted during the edit
        };
        let (_, deltas) = self.to_store.entry(doc.clone()).or_insert((kind, Vec::new()));
        deltas.extend(lent.edits().cloned());
        self.write_ahead.0.insert(doc, (lent, reply));
        self.fail_write_ahead(now);
    }

    /// Publishes the waiting edits of a document if `durable` includes them, or if the document was deleted.
    pub(super) fn finish_write_ahead(&mut self, now: Millis, doc: &DocId, durable: &VersionVector) {
        let Some((lent, _)) = self.write_ahead.0.get(doc) else { return };
        let is_over = lent.edits().all(|delta| delta.is_known_to(durable))
            || self.node.kind(doc) == Some(Kind::DELETED);
        if is_over && let Some((lent, reply)) = self.write_ahead.0.remove(doc) {
            self.release(now, lent, reply, Ok(()));
        }
    }

    /// If the store has failed, publishes all waiting edits and reports the failure. They cannot be rolled back,
    /// because they may be on disk.
    pub(super) fn fail_write_ahead(&mut self, now: Millis) {
        let Some(reason) = self.store.as_ref().and_then(|store| store.state.health().failure()) else {
            return;
        };
        for (lent, reply) in std::mem::take(&mut self.write_ahead.0).into_values() {
            self.release(now, lent, reply, Err(PeerError::Store(reason.clone())));
        }
    }

    fn release(&mut self, now: Millis, lent: Lent<AnyDoc>, reply: Reply, result: Result<(), PeerError>) {
        let (doc, stored): (_, Vec<Arc<Delta>>) = (lent.id().clone(), lent.edits().cloned().collect());
        self.node.give_back(now, lent);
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
