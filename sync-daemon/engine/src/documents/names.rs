//! Finding the document that a name stands for.
//!
//! A name stands for the document that has it as its id, unless the tombstone of that says that the name was reused.
//! Then it stands for the [successor](DocId::successor), and so on.

use std::sync::Arc;

use crdt::VersionVector;
use crdt::sync::deleted_prefixes::Fate;
use crdt::sync::{Deleted, DocId, Interest, Kind, Role};
use futures_util::future::BoxFuture;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::throttle::warn_throttled;

use super::Documents;
use crate::lane::driver::Driver;
use crate::lane::names::Holder;

/// What a [`DocId`] means to the methods of a handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Addressing {
    /// Exactly that document. A service resolves a name once, so that its work never spills into a later document.
    ById,
    /// The document that has the name at the time of the call.
    ByName,
}

impl Documents {
    pub(crate) fn by_name(&self) -> Documents {
        Documents(Arc::clone(&self.0), Addressing::ByName)
    }

    #[doc(hidden)]
    pub fn by_id(&self) -> Documents {
        Documents(Arc::clone(&self.0), Addressing::ById)
    }

    /// Whether this handle takes `doc` as a name. The id of a later generation is never one.
    pub(super) fn follows(&self, doc: &DocId) -> bool {
        self.1 == Addressing::ByName && doc.generation() == 0
    }

    /// The id of the document that a caller of this handle means.
    pub(crate) async fn find(&self, doc: &DocId) -> Result<DocId, PeerError> {
        if self.follows(doc) { self.resolve(doc).await } else { Ok(doc.clone()) }
    }

    /// Like [`find`](Self::find), but prefers an earlier document of the name if the version is of that one.
    pub(super) async fn find_version(
        &self,
        doc: &DocId,
        version: &VersionVector,
    ) -> Result<DocId, PeerError> {
        let current = self.find(doc).await?;
        if current == *doc {
            return Ok(current);
        }
        for candidate in std::iter::successors(Some(current.clone()), DocId::predecessor) {
            if self.by_id().version(&candidate).await?.covers(version) {
                return Ok(candidate);
            }
        }
        Ok(current)
    }

    /// The id of the document that has a name now. The id of a later generation stands for itself.
    #[doc(hidden)]
    pub fn resolve<'a>(&'a self, name: &'a DocId) -> BoxFuture<'a, Result<DocId, PeerError>> {
        self.find_holder(name, true)
    }

    /// Like [`resolve`](Self::resolve), for a caller that creates nothing. Under a reused prefix, a name that has no document
    /// yet then gets no tombstones either.
    #[doc(hidden)]
    pub fn resolve_to_read<'a>(&'a self, name: &'a DocId) -> BoxFuture<'a, Result<DocId, PeerError>> {
        self.find_holder(name, false)
    }

    fn find_holder<'a>(
        &'a self,
        name: &'a DocId,
        may_write: bool,
    ) -> BoxFuture<'a, Result<DocId, PeerError>> {
        Box::pin(async move {
            let Holder { mut doc, is_current } = self.0.names.holder(name);
            if is_current || name.generation() > 0 {
                return Ok(doc);
            }
            while let Some(successor) = self.next_holder(&doc, may_write).await? {
                doc = successor;
            }
            Ok(doc)
        })
    }

    /// The document to which the latest known holder of a name has passed it on, if it has.
    async fn next_holder(&self, doc: &DocId, may_write: bool) -> Result<Option<DocId>, PeerError> {
        let is_in_fleet = self.store().shared().is_some();
        let (id, names) = (doc.clone(), Arc::clone(&self.0.names));
        let look = move |driver: &mut Driver, _| {
            let fate = driver.node.deleted_prefixes().fate(&id);
            let is_superseded = fate == Fate::Superseded;
            let is_reused = driver.node.is_name_reused(&id) && !matches!(fate, Fate::Deleted(_));
            // A member of a fleet stops following idle documents, and would not hear of the reuse of their names.
            names.record_holder(Holder {
                doc: id.clone(),
                is_current: !is_reused && !is_in_fleet && !is_superseded,
            });
            (driver.node.kind(&id), is_reused, is_superseded)
        };
        let (kind, mut is_reused, is_superseded) = self.with(doc, look.clone()).await?;
        if is_superseded && !is_reused && may_write {
            self.supersede(doc).await?;
            return Ok(doc.successor());
        }
        // Another member may just have reused the name. During an outage, what is known here has to do.
        if is_in_fleet && kind == Some(Kind::DELETED) && !is_reused && self.try_refresh(doc).await.is_ok() {
            (_, is_reused, _) = self.with(doc, look).await?;
        }
        Ok(if is_reused { doc.successor() } else { None })
    }

    /// The writers that identify the deleted documents which had a document's name before it, each with one event.
    #[doc(hidden)]
    pub async fn writers_of_predecessors(&self, doc: &DocId) -> Result<VersionVector, PeerError> {
        let mut writers = VersionVector::new();
        for predecessor in std::iter::successors(doc.predecessor(), DocId::predecessor) {
            let tombstone = self.by_id().version(&predecessor).await?;
            // A client can make up an id with any generation.
            if tombstone.is_empty() {
                break;
            }
            for writer in Deleted::identifying_writers(&tombstone) {
                writers.advance(writer, 1);
            }
        }
        Ok(writers)
    }

    /// Waits for the document that a caller means. If that turns out to have passed its name on, waits for the next one.
    pub(super) async fn wait_following<R, F: Future<Output = Result<R, PeerError>>>(
        &self,
        name: &DocId,
        version: Option<&VersionVector>,
        wait: impl Fn(DocId) -> F,
    ) -> Result<R, PeerError> {
        let nothing = VersionVector::new();
        let version = version.unwrap_or(&nothing);
        let mut doc = self.find_version(name, version).await?;
        loop {
            if doc != *name {
                // Without its subscription, the document would seem to be one that no daemon grants.
                self.follow(name).await?;
            }
            let result = wait(doc.clone()).await;
            if matches!(result, Err(PeerError::DeletionConflict)) {
                self.follow(&doc).await?;
            }
            let latest = self.find_version(name, version).await?;
            if latest == doc {
                return result;
            }
            doc = latest;
        }
    }

    /// Follows the names that an app has subscribed to, from its start on.
    pub(crate) async fn keep_following_names(self) {
        for name in &self.config().interest.names {
            self.0.names.request_follow(name);
        }
        loop {
            for doc in self.0.names.take_requests().await {
                match self.follow(&doc).await {
                    Ok(()) => {}
                    Err(PeerError::Stopped) => return,
                    Err(error) => warn_throttled!(doc = %doc.name(), %error, "cannot follow a reused name"),
                }
            }
        }
    }

    /// Extends an app's subscription to a document to those that have got its name since. What the app has written
    /// under the name before it ever met a daemon goes to the document that has the name now.
    #[doc(hidden)]
    pub fn follow<'a>(&'a self, doc: &'a DocId) -> BoxFuture<'a, Result<(), PeerError>> {
        Box::pin(async move {
            let mut doc = doc.clone();
            while self.config().role == Role::Client {
                let id = doc.clone();
                let look = move |driver: &mut Driver, _| {
                    let is_subscribed = driver.node.config().interest.names.contains(&id);
                    (driver.is_misplaced(&id), driver.node.is_name_reused(&id), is_subscribed)
                };
                let (is_misplaced, is_reused, is_subscribed) = self.with(&doc, look).await?;
                if !is_misplaced && !is_reused {
                    break;
                }
                let successor = doc.successor().ok_or(PeerError::NameTooLong)?;
                if is_subscribed {
                    let wanted = Interest::one(successor.clone());
                    if !self.with(&successor, move |driver, _| driver.node.subscribe(wanted)).await? {
                        return Err(PeerError::TooManyInterests);
                    }
                }
                if is_misplaced {
                    let target = self.next_open(&doc).await?;
                    self.move_document(&doc, &target).await?;
                }
                self.carry_presence(&doc, &successor).await?;
                doc = successor;
            }
            Ok(())
        })
    }
}
