//! [`Scan`]: goes through what a daemon has under some prefixes, one page at a time.

use crdt::sync::Interest;
use crdt::sync::reconcile::{Item, VersionHash};
use sync_daemon_engine::documents::Documents;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::storage::Stored;

pub(super) struct Scan<'a> {
    documents: &'a Documents,
    scope: Interest,
    /// `None` at the end.
    after: Option<String>,
}

impl<'a> Scan<'a> {
    pub(super) fn new(documents: &'a Documents, scope: Interest) -> Self {
        Scan { documents, scope, after: Some(String::new()) }
    }

    pub(super) async fn next_page(&mut self) -> Result<Option<Vec<Stored>>, PeerError> {
        let Some(after) = &self.after else { return Ok(None) };
        let (page, last) = self.documents.list_page(&self.scope, after).await?;
        self.after = last;
        Ok(Some(page))
    }
}

/// What a document adds to a fingerprint.
pub(super) fn item_of(stored: &Stored) -> Item {
    Item::new(&stored.doc, stored.kind, VersionHash::of(&stored.version))
}
