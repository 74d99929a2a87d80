//! The driver's part in retention: content that the store drops is erased in memory too, because new clients are
//! served from there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Kind, Lent, Millis};
use crdt::{Replicated, VersionVector};
use tokio::sync::oneshot;

use super::Driver;
use crate::event::Event;
use crate::storage::shared::SharedStore;
use crate::store::retention::Policy;

/// The Yjs documents that consist mostly of deleted content which nothing keeps. Only a lane can tell that, because a
/// small delta may delete a large value. It erases its copy, and has the store compact the document.
#[derive(Default)]
pub(super) struct Garbage {
    policy: Policy,
    shared: Option<Arc<dyn SharedStore>>,
    /// The documents that have changed, and have not been looked at since.
    changed: BTreeSet<DocId>,
    /// The documents that are to be compacted once these versions are durable.
    erased: BTreeMap<DocId, VersionVector>,
}

impl Garbage {
    pub(super) fn new(policy: Policy, shared: Option<Arc<dyn SharedStore>>) -> Self {
        Garbage { policy, shared, ..Garbage::default() }
    }
}

impl Driver {
    /// Notes a change, which may have left deleted content behind.
    pub(super) fn note_garbage(&mut self, doc: &DocId) {
        if self.node.kind(doc).is_some_and(|kind| self.garbage.policy.drops_deleted(doc, kind)) {
            self.garbage.changed.insert(doc.clone());
        }
    }

    #[cfg_attr(not(feature = "gateways"), allow(unused_variables))]
    fn has_much_garbage(&self, doc: &DocId) -> bool {
        #[cfg(feature = "gateways")]
        return matches!(self.node.doc(doc), Some(AnyDoc::Yjs(content)) if content.is_worth_erasing());
        #[cfg(not(feature = "gateways"))]
        false
    }

    fn collect_garbage(&mut self, now: Millis) {
        for doc in std::mem::take(&mut self.garbage.changed) {
            if self.node.doc(&doc).is_none() && self.node.is_in_use(&doc) {
                self.garbage.changed.insert(doc); // it is lent, and its return starts another turn
            } else if let Some(version) =
                self.node.version(&doc).filter(|_| self.has_much_garbage(&doc)).cloned()
            {
                if self.has_store() {
                    self.garbage.erased.insert(doc.clone(), version.clone());
                }
                self.trim(now, doc, version, None);
            }
        }
        let Garbage { erased, shared, .. } = &mut self.garbage;
        erased.retain(|doc, version| {
            // A deletion has replaced the document and its version.
            if self.node.kind(doc) == Some(Kind::DELETED) {
                return false;
            }
            let is_waiting = self.node.durable(doc).is_some_and(|durable| !durable.covers(version));
            if !is_waiting {
                self.store.iter().for_each(|store| store.state.request_compaction(doc.clone()));
                shared.iter().for_each(|store| store.request_compaction(doc.clone()));
            }
            is_waiting
        });
    }

    pub(super) fn handle_trimmed(&mut self, now: Millis) {
        self.collect_garbage(now);
        let trimmed = self.store.as_ref().map(|store| store.state.take_trimmed(self.lane));
        for (doc, trim) in trimmed.unwrap_or_default() {
            self.trim(now, doc, trim.before, Some(trim.erased));
        }
    }

    /// Whether a document is in use here without some events of a version, so that trimming it would miss them.
    pub(crate) fn is_behind(&self, doc: &DocId, version: &VersionVector) -> bool {
        self.node.is_in_use(doc) && self.node.version(doc).is_some_and(|here| !here.covers(version))
    }

    /// Trims a document up to a version, if it is in memory. Then sends [`Event::Trimmed`] if the store has `erased`
    /// that much.
    pub(crate) fn trim(&mut self, now: Millis, doc: DocId, before: VersionVector, erased: Option<u64>) {
        let (events, event) =
            (self.events.clone(), erased.map(|erased| Event::Trimmed { doc: doc.clone(), erased }));
        // An error only means that there is no subscriber.
        let announce = move || drop(event.map(|event| events.send(event)));
        if !self.node.is_in_use(&doc) {
            return announce();
        }
        let (quotas, id) = (self.quotas.clone(), doc.clone());
        let work = move |lent: &mut Lent<AnyDoc>| {
            lent.rewrite(|doc| {
                let size = |doc: &AnyDoc| doc.delta_since(&VersionVector::new()).body.len() as u64;
                let old_size = quotas.counts(&id).then(|| size(doc));
                let erased = doc.trim(&before);
                if let Some(old_size) = old_size.filter(|_| erased > 0) {
                    quotas.record_erased(&id, old_size, size(doc));
                }
                erased
            });
            announce();
        };
        // A document that is being loaded may have been read before the store trimmed it, so this waits for it.
        let id = doc.clone();
        let lend = move |driver: &mut Driver, now| driver.work_in(now, &id, true, work, oneshot::channel().0);
        self.work_on(now, doc, Box::new(lend));
    }
}
