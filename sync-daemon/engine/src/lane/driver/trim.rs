//! [`Trimmer`]: a lane's part in retention. Content that the store drops is erased in memory too, because other daemons are
//! served from there.
//!
//! It also finds the Yjs documents that consist mostly of deleted content which nothing keeps. Only a lane can tell that,
//! because a small delta may delete a large value. The lane erases its copy, and has the store compact the document.

use crdt::doc::AnyDoc;
use crdt::internal::ReaderPolicy;
use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::{DocId, Kind};
use crdt::{Replicated, VersionVector};
use sync_daemon_store::storage::policy::Policy;

use super::offload::{After, Job};
use super::{LaneStore, Node};
use crate::event::{Event, Events};
use crate::quota::Quotas;

/// Tells a lane's node about the settings that bear on what its readers get.
#[derive(Debug)]
pub(super) struct ForReaders {
    pub(super) policy: Policy,
    pub(super) quotas: Quotas,
}

impl ReaderPolicy for ForReaders {
    fn sends_deleted_yjs(&self, doc: &DocId) -> bool {
        self.policy.keeps_deleted(doc)
    }

    fn may_edit(&self, doc: &DocId) -> bool {
        self.quotas.check_writable(doc).is_ok()
    }
}

pub(super) struct Trimmer {
    policy: Policy,
    quotas: Quotas,
    events: Events,
    /// The documents that have changed, and have not been looked at since.
    changed: SortedSet<DocId>,
    /// The documents that are to be compacted once these versions are durable.
    erased: SortedMap<DocId, VersionVector>,
}

impl Trimmer {
    pub(super) fn new(policy: Policy, quotas: Quotas, events: Events) -> Self {
        Trimmer { policy, quotas, events, changed: SortedSet::new(), erased: SortedMap::new() }
    }

    /// Notes a change, which may have left deleted content behind.
    pub(super) fn mark_changed(&mut self, node: &Node, doc: &DocId) {
        if node.kind(doc).is_some_and(|kind| self.policy.drops_deleted(doc, kind)) {
            self.changed.insert(doc.clone());
        }
    }

    pub(super) fn take_changed(&mut self) -> SortedSet<DocId> {
        std::mem::take(&mut self.changed)
    }

    /// Looks at a changed document. If it has much garbage, returns the version up to which the caller has to trim it.
    pub(super) fn find_garbage(
        &mut self,
        node: &Node,
        store: &LaneStore,
        doc: &DocId,
    ) -> Option<VersionVector> {
        if node.doc(doc).is_none() && node.is_in_use(doc) {
            self.changed.insert(doc.clone()); // it is offloaded, and its return starts another turn
            return None;
        }
        let version = node.version(doc).filter(|_| node.doc(doc).is_some_and(has_much_garbage))?;
        if store.storage().is_some() {
            self.erased.insert(doc.clone(), version.clone());
        }
        Some(version.clone())
    }

    pub(super) fn compact_when_durable(&mut self, versions: Vec<(DocId, VersionVector)>) {
        self.erased.extend(versions);
    }

    /// Has the store compact the documents whose erased versions have become durable.
    pub(super) fn request_compactions(&mut self, node: &Node, store: &LaneStore) {
        self.erased.retain(|doc, version| {
            // A deletion has replaced the document and its version.
            if node.kind(doc) == Some(Kind::DELETED) {
                return false;
            }
            let is_waiting = node.durable(doc).is_some_and(|durable| !durable.covers(version));
            if !is_waiting {
                store.request_compaction(doc.clone());
            }
            is_waiting
        });
    }

    /// The job that trims a document up to a version, and then sends [`Event::Trimmed`] if the store has `erased` that
    /// much. A document that is not in use needs no job, so its event is sent at once.
    pub(super) fn trim(
        &self,
        node: &Node,
        doc: &DocId,
        before: VersionVector,
        erased: Option<u64>,
    ) -> Option<Job> {
        let events = self.events.clone();
        let event = erased.map(|erased| Event::Trimmed { doc: doc.clone(), erased });
        let announce = move || {
            if let Some(event) = event {
                events.send(event);
            }
        };
        if !node.is_in_use(doc) {
            announce();
            return None;
        }
        let quotas = self.quotas.clone();
        let id = doc.clone();
        Some(Box::new(move |offloaded| {
            offloaded.rewrite(|doc| {
                let size = |doc: &AnyDoc| doc.delta_since(&VersionVector::new()).body.len() as u64;
                let old_size = quotas.counts(&id).then(|| size(doc));
                let erased = doc.trim(&before);
                if let Some(old_size) = old_size.filter(|_| erased > 0) {
                    quotas.record_erased(&id, old_size, size(doc));
                }
                erased
            });
            announce();
            After::Nothing
        }))
    }
}

fn has_much_garbage(doc: &AnyDoc) -> bool {
    match doc {
        #[cfg(feature = "gateways")]
        AnyDoc::Yjs(content) => content.is_worth_erasing(),
        _ => false,
    }
}
