//! Removes the parts that nobody can read any more: those of deleted documents, and what is left of dead copies.
//!
//! Each peer removes its own, because another may keep an unrelated document of that name. A daemon with a store
//! learns from its change feed where to look. For any other peer, the lanes note that in [`Suspects`].

use std::sync::Arc;
use std::time::Duration;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::{DocId, Interest, Kind, Role};
use futures_util::future::BoxFuture;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::reserved::{self, MARK};
use sync_daemon_store::storage::Selection;
use sync_daemon_store::throttle::warn_throttled;

use super::layout::{self, Listed};
use crate::documents::Documents;
use crate::lane::suspects::Suspects;

/// The least time between two sweeps of the suspects.
const PAUSE: Duration = Duration::from_millis(500);

/// Sweeps all documents, since the last run may have ended in a crash, and from then on the suspects.
pub(crate) async fn keep_sweeping(noted: Suspects, documents: Documents) {
    let mut suspects = None;
    loop {
        match documents.sweep_listed(suspects.as_ref()).await {
            Ok(()) => {}
            Err(PeerError::Stopped) => return,
            Err(error) => warn_throttled!(%error, "cannot remove the attachments of a deleted document"),
        }
        suspects = Some(noted.take().await);
        tokio::time::sleep(PAUSE).await;
    }
}

#[doc(hidden)]
impl Documents {
    /// Whether the store has any part of an attachment.
    pub async fn stores_attachments(&self) -> Result<bool, PeerError> {
        let parts = Interest { prefixes: vec![MARK.into()], names: Vec::new() };
        Ok(!self.store().storage()?.list(Selection::new(parts, "", ""), 1).await?.0.is_empty())
    }

    /// Removes the parts of a document that nobody can read any more.
    pub fn sweep_attachments<'a>(&'a self, doc: &'a DocId) -> BoxFuture<'a, Result<(), PeerError>> {
        Box::pin(async move {
            let Some(prefix) = reserved::prefix_of(doc) else { return Ok(()) };
            self.sweep(doc, &self.list_parts(&prefix).await?).await
        })
    }

    /// Sweeps these documents, or all, with one pass over the names.
    async fn sweep_listed(&self, suspects: Option<&SortedSet<DocId>>) -> Result<(), PeerError> {
        let mut by_doc = SortedMap::<DocId, Listed>::new();
        for (part, is_deleted) in self.list_parts(&MARK.to_string()).await? {
            if let Some(doc) =
                reserved::owner(&part).filter(|doc| suspects.is_none_or(|all| all.contains(doc)))
            {
                by_doc.entry(doc).or_default().insert(part, is_deleted);
            }
        }
        for (doc, parts) in by_doc {
            self.sweep(&doc, &parts).await?;
        }
        // The sweep has needed the tombstones.
        if self.config().role == Role::Client {
            let candidates: Option<Arc<[DocId]>> = suspects.map(|docs| docs.iter().cloned().collect());
            self.lanes().with_each(move |driver| driver.remove_gone(candidates.as_deref())).await?;
        }
        Ok(())
    }

    async fn sweep(&self, doc: &DocId, parts: &Listed) -> Result<(), PeerError> {
        let Some(prefix) = reserved::prefix_of(doc) else { return Ok(()) };
        let copy_of = |part: &DocId| layout::copy_id(part.as_str().strip_prefix(&prefix)?).map(str::to_owned);
        let tombstones = parts.iter().filter(|(_, is_deleted)| **is_deleted);
        let dead = SortedSet::from_iter(tombstones.filter_map(|(part, _)| copy_of(part)));
        let live = parts.iter().filter(|(part, is_deleted)| !**is_deleted && self.config().carries(part));
        let mut garbage = Vec::from_iter(live.map(|(part, _)| part.clone()));
        if !garbage.is_empty() && !self.is_stored_as_deleted(doc).await? {
            garbage.retain(|part| copy_of(part).is_some_and(|copy| dead.contains(&copy)));
        }
        if self.config().role == Role::Daemon {
            self.sweep_parts(garbage).await
        } else {
            self.discard(garbage).await
        }
    }

    /// Whether a document is deleted. On a member of a fleet, the lane may not have heard of that yet.
    async fn is_stored_as_deleted(&self, doc: &DocId) -> Result<bool, PeerError> {
        self.refresh(doc).await?;
        let id = doc.clone();
        self.with(doc, move |driver, _| driver.node.kind(&id) == Some(Kind::DELETED)).await
    }
}
