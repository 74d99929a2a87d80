//! [`Feed`]: reads the change feed of a running peer.

mod names;

use std::sync::Arc;
use std::time::Duration;

use crdt::sync::Interest;
use crdt::sync::deleted_prefixes::{deleted_by, records_about};
use futures_util::future::BoxFuture;
use sync_daemon_engine::store_handle::StoreHandle;
use sync_daemon_store::feed::{Change, ChangePage, ChangeQuery, Cursor, FeedError};
use sync_daemon_store::reserved;
use sync_daemon_store::storage::Storage;

/// The most changes that a shared store counts for a backlog.
const MAX_COUNTED: u32 = 10_000;

/// Reads the change feed of a running peer.
#[derive(Clone, Debug)]
pub struct Feed {
    store: StoreHandle,
    /// The documents that the peer serves.
    scope: Arc<Interest>,
    /// Whether pages include the parts of attachments.
    has_parts: bool,
}

impl Feed {
    /// A feed of the documents in `scope`, without the parts of attachments.
    pub fn new(store: StoreHandle, scope: Interest) -> Self {
        Feed { store, scope: Arc::new(scope), has_parts: false }
    }

    /// The same feed with the parts of attachments, which other readers never see.
    pub(crate) fn with_attachments(&self) -> Self {
        Feed { scope: Arc::new(reserved::extend(&self.scope)), has_parts: true, ..self.clone() }
    }

    /// Reads one page of the change feed. It has only changes that are on this peer's disk, and gives the ids of
    /// their documents.
    pub async fn changes(&self, query: &ChangeQuery) -> Result<ChangePage, FeedError> {
        self.read_page(&Interest::everything(), query, false).await
    }

    /// Like [`changes`](Self::changes), for users. The page gives names, and reveals none outside of `readable`. It also has
    /// the deleted prefixes that overlap with those names.
    pub async fn changes_within(
        &self,
        readable: &Interest,
        query: &ChangeQuery,
    ) -> Result<ChangePage, FeedError> {
        let mut page = self.read_page(readable, query, true).await?;
        page.changes = names::by_name(&*self.store_with_feed()?, page.changes).await?;
        Ok(page)
    }

    fn read_page<'a>(
        &'a self,
        readable: &'a Interest,
        query: &'a ChangeQuery,
        has_prefixes: bool,
    ) -> BoxFuture<'a, Result<ChangePage, FeedError>> {
        Box::pin(async move {
            let scope = readable
                .meet(&Interest { prefixes: vec![query.prefix.clone()], names: vec![] })
                .meet(&self.scope);
            let store = self.store_with_feed()?;
            let mut scope =
                if self.has_parts { scope } else { reserved::with_successors(reserved::strip(&scope)) };
            if has_prefixes {
                scope = scope.join(&records_about(&scope));
            }
            let is_shown = |change: &Change| {
                self.has_parts
                    || !reserved::is_reserved(change.doc.as_str())
                    || has_prefixes && deleted_by(&change.doc).is_some()
            };
            let mut cursor = query.cursor.clone().unwrap_or_else(|| store.feed_start());
            loop {
                let mut page = store
                    .changes(cursor, scope.clone(), query.limit.clamp(1, ChangeQuery::MAX_LIMIT))
                    .await?;
                let had_changes = !page.changes.is_empty();
                page.changes.retain(is_shown);
                if !(had_changes && page.changes.is_empty() && page.more) {
                    return Ok(page);
                }
                cursor = page.cursor;
            }
        })
    }

    /// Returns when the feed no longer ends here, or the peer has stopped. It may take a second longer than that.
    pub(crate) async fn wait_in_background(&self, end: &Cursor) {
        // A waiting reader would make a shared store poll the database more often.
        if self.store.shared().is_none() {
            let _ = self.wait_for_changes(end).await;
        }
        while self.feed_end().as_ref() == Ok(end) {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// Waits until the feed has grown past `cursor`. The new changes may be to any document, so a filtered read
    /// can still return an empty page. The future does not keep the peer running.
    pub fn wait_for_changes(
        &self,
        cursor: &Cursor,
    ) -> impl Future<Output = Result<(), FeedError>> + Send + use<> {
        let grown = self.store_with_feed().map(|store| store.feed_grown_past(cursor));
        async move { grown?.await }
    }

    /// The cursor at the beginning of the feed. Reading from it is the same as reading without a cursor.
    pub fn feed_start(&self) -> Result<Cursor, FeedError> {
        Ok(self.store_with_feed()?.feed_start())
    }

    /// The cursor at the current end of the feed, for a reader that wants only later changes. On a member of a fleet
    /// it can be about a second old, so the reader may also get some earlier changes.
    pub fn feed_end(&self) -> Result<Cursor, FeedError> {
        Ok(self.store_with_feed()?.feed_end())
    }

    /// An upper bound on the number of changes after `cursor`. It counts several changes to one document
    /// separately, and is 0 only at the end of the feed. On a member of a fleet, it is far above the real number.
    pub fn feed_backlog(&self, cursor: &Cursor) -> Result<u64, FeedError> {
        self.store_with_feed()?.feed_backlog(cursor)
    }

    /// Like [`feed_end`](Self::feed_end), but asks a shared store.
    pub async fn read_feed_end(&self) -> Result<Cursor, FeedError> {
        let known = self.feed_end()?;
        let Some(store) = self.store.shared() else { return Ok(known) };
        store.read_feed_end().await.map_err(|error| FeedError::Store(error.to_string()))
    }

    /// Like [`feed_backlog`](Self::feed_backlog), but a shared store counts the changed documents, up to `MAX_COUNTED`.
    pub async fn count_changes(&self, cursor: &Cursor) -> Result<u64, FeedError> {
        let bound = self.feed_backlog(cursor)?;
        let Some(store) = self.store.shared() else { return Ok(bound) };
        store.count_changes(cursor, MAX_COUNTED).await.map_err(|error| FeedError::Store(error.to_string()))
    }

    fn store_with_feed(&self) -> Result<Arc<dyn Storage>, FeedError> {
        self.store
            .storage()
            .map_err(|_| if self.store.exists() { FeedError::Stopped } else { FeedError::NoStore })
    }
}
