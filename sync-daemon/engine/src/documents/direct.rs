//! The methods of [`Documents`] that work on the caller's thread, for the handles of a client. They take ids, not names.

use crdt::Doc;
use crdt::sync::{DocId, Kind, OpenError};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::lanes::lane;
use tokio::sync::watch;

use super::Documents;
use super::doc_status::DocStatus;
use super::edit::edit_hosted;
use crate::lane::driver::{DirectError, Driver};

#[doc(hidden)]
impl Documents {
    pub(super) fn directly<R>(
        &self,
        doc: &DocId,
        work: impl FnOnce(&mut Driver) -> Result<R, PeerError>,
    ) -> Result<R, DirectError> {
        let driver = self.0.drivers.get(usize::from(lane(doc))).and_then(std::sync::Weak::upgrade);
        Ok(driver.ok_or(PeerError::Stopped)?.with_doc(doc, work)??)
    }

    /// Like [`edit`](Self::edit). When it returns, `status` reflects the edit.
    pub fn edit_now<R>(
        &self,
        doc: &DocId,
        status: Option<&watch::Sender<DocStatus>>,
        edit: impl FnOnce(&mut Doc, u64) -> R,
    ) -> Result<R, DirectError> {
        self.check_writable(doc)?;
        let (value, collected) = self.directly(doc, |driver| {
            let may_write = !driver.is_stranded(doc, true);
            let edit = |any: &mut crdt::doc::AnyDoc, now| any.as_doc_mut().map(|doc| edit(doc, now));
            let edited = driver.edit_directly(doc, |any| edit_hosted(any, may_write, edit));
            if let Some(status) = status {
                DocStatus::publish(driver, doc, self.store(), status);
            }
            edited
        })?;
        if let Some(collected) = collected {
            let (documents, doc) = (self.clone(), doc.clone());
            self.0.tasks.spawn(async move { documents.erase_collected(&doc, collected).await });
        }
        Ok(value.ok_or(PeerError::OtherKind)?)
    }

    /// Calls `read` with a document. It may change what is not replicated, such as an undo log, but must write no events.
    pub fn read_now<R>(&self, doc: &DocId, read: impl FnOnce(&mut Doc) -> R) -> Result<R, DirectError> {
        self.directly(doc, |driver| {
            if driver.node.kind(doc) == Some(Kind::DELETED) {
                return Err(OpenError::Deleted.into());
            }
            let held = driver.node.doc_mut(doc).and_then(|any| any.as_doc_mut());
            held.map(read).ok_or(PeerError::OtherKind)
        })
    }

    /// Spawns a task on the peer's runtime, which ends with the peer at the latest.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> tokio::task::AbortHandle {
        self.0.tasks.spawn_abortable(Box::pin(task))
    }
}
