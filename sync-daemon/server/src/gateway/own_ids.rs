//! [`OwnIds`]: tells a lane under which ids a client writes and is present.

use std::sync::Arc;

use crdt::ReplicaId;
use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, IdUser};
use sync_daemon_engine::authors::uses::IdUse;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::wire::Wire;

/// The ids that one connection uses in one document.
#[derive(Debug, Default)]
pub(super) struct OwnIds(SortedMap<ReplicaId, Arc<IdUse>>);

impl OwnIds {
    /// Replaces the ids, and tells the document's lane about those that are new or have changed.
    pub(super) async fn set(
        &mut self,
        documents: &Documents,
        doc: &DocId,
        wire: &Arc<Wire>,
        may_write: bool,
        ids: Vec<(ReplicaId, IdUser)>,
    ) {
        self.0.retain(|replica, _| ids.iter().any(|(id, _)| id == replica));
        for (replica, user) in ids {
            if self.0.get(&replica).is_some_and(|known| known.user == user && known.may_write == may_write) {
                continue;
            }
            let used = Arc::new(IdUse { wire: Arc::clone(wire), user, may_write });
            let (id, weak) = (doc.clone(), Arc::downgrade(&used));
            // This fails only if the peer has stopped.
            let _ = documents.with(doc, move |driver, now| driver.add_id_use(now, &id, replica, weak)).await;
            self.0.insert(replica, used);
        }
    }
}
