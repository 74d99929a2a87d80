//! The side records in which an app remembers whether it may write a document.

use crdt::sync::DocId;
use sync_daemon_store::storage::{SideWrite, Space};

use crate::store_handle::StoreHandle;

/// Rights belong to a name, whichever document has it.
fn key(doc: &DocId) -> Vec<u8> {
    doc.name().as_str().into()
}

/// The stored answer. One that cannot be read is unknown, until a daemon repeats it.
pub(super) async fn load(store: &StoreHandle, doc: &DocId) -> Option<bool> {
    match store.side_get(Space::Rights, &key(doc)).await.ok()??[..] {
        [0] => Some(false),
        [1] => Some(true),
        _ => None,
    }
}

/// Has the next commit save an answer, or remove it. Without a store, this does nothing.
pub(super) fn queue(store: &StoreHandle, doc: &DocId, can_write: Option<bool>) {
    let Ok(storage) = store.storage() else { return };
    let write = match can_write {
        Some(can_write) => SideWrite::Put(Space::Rights, key(doc), vec![can_write.into()]),
        None => SideWrite::Delete(Space::Rights, key(doc)),
    };
    storage.side_queue(vec![write]);
}
