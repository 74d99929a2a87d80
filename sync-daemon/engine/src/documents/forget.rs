//! The methods of [`Documents`] with which an app stops receiving documents, and drops its copies of them.

use crdt::sync::{DocId, ForgetError, Interest, Role};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::reserved;

use crate::documents::{Documents, rights};
use crate::lane::driver::Driver;

impl Documents {
    /// Stops receiving exactly these prefixes and names; a name within a remaining prefix is still received. The documents
    /// stay here, and edits to them are still sent. A daemon's interest is fixed, so the call has no effect there.
    ///
    /// # Errors
    /// [`PeerError::Stopped`].
    pub async fn unsubscribe(&self, interest: Interest) -> Result<(), PeerError> {
        let unsubscribe = move |driver: &mut Driver| {
            // A name has a subscription for each document that it has stood for.
            let subscribed = &driver.node.config().interest.names;
            let is_meant = |doc: &&DocId| doc.generation() > 0 && interest.names.contains(&doc.name());
            let mut unwanted = interest.clone();
            unwanted.names.extend(subscribed.iter().filter(is_meant).cloned());
            driver.node.unsubscribe(&unwanted);
        };
        self.lanes().with_each(unsubscribe).await.map(drop)
    }

    /// Drops an app's copy of a document and of its attachments, from memory and from the data directory. Other peers keep
    /// theirs, and subscribing brings it back. The tombstone of a deleted document stays.
    ///
    /// If this run has edited the document, later edits to it have another author than [`id`](Self::id).
    ///
    /// # Errors
    /// [`PeerError::Forget`] on a daemon, while the document is subscribed or one of its attachments is being downloaded,
    /// and while no daemon has confirmed all local edits and attachments.
    pub async fn forget(&self, doc: &DocId) -> Result<(), PeerError> {
        let doc = &self.find(doc).await?;
        let mut names = vec![doc.clone()];
        if let Some(prefix) = reserved::prefix_of(doc).filter(|_| self.config().role == Role::Client) {
            names.extend(self.list_parts(&prefix).await?.into_keys());
        }
        self.forget_all(names).await?;
        rights::queue(self.store(), doc, None);
        Ok(())
    }

    /// Forgets documents, unless one of them cannot be forgotten.
    pub(crate) async fn forget_all(&self, names: Vec<DocId>) -> Result<(), PeerError> {
        if self.config().role == Role::Daemon {
            return Err(ForgetError::Daemon.into());
        }
        for name in &names {
            let id = name.clone();
            self.with(name, move |driver, _| driver.check_forgettable(&id)).await??;
        }
        for name in &names {
            self.forget_when_idle(name, false).await??;
        }
        self.flush_store().await
    }

    /// Forgets documents even if no daemon has them. Those that are subscribed stay.
    pub(crate) async fn discard(&self, names: Vec<DocId>) -> Result<(), PeerError> {
        for name in &names {
            let _ = self.forget_when_idle(name, true).await?;
        }
        Ok(())
    }

    /// Waits until nothing of a document is on its way to or from the store, and forgets it.
    async fn forget_when_idle(
        &self,
        doc: &DocId,
        is_forced: bool,
    ) -> Result<Result<(), ForgetError>, PeerError> {
        loop {
            let id = doc.clone();
            match self.with(doc, move |driver, _| driver.forget(&id, is_forced)).await? {
                Err(ForgetError::Busy) => {}
                done => return Ok(done),
            }
            let version = self.with_doc(doc, {
                let id = doc.clone();
                move |driver: &mut Driver, _| driver.node.version(&id).cloned().unwrap_or_default()
            });
            self.wait_saved(doc, &version.await?, std::time::Duration::MAX).await?;
        }
    }

    /// Waits until the store has saved what the lanes have done so far.
    #[doc(hidden)]
    pub async fn flush_store(&self) -> Result<(), PeerError> {
        if !self.store().exists() {
            return Ok(());
        }
        for passed in self.lanes().with_each(Driver::when_appended).await? {
            passed.await.map_err(|_| PeerError::Stopped)?;
        }
        self.store().storage()?.side_write(Vec::new()).await
    }
}
