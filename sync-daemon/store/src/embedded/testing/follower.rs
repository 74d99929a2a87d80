//! [`Follower`]: a reader of the change feed that checks what it is told.

#![allow(clippy::unwrap_used, clippy::panic)] // This is test code, even when another test runs it.

use std::collections::{BTreeMap, BTreeSet};

use crdt::VersionVector;
use crdt::sync::{DocId, Interest};

use crate::embedded::checkpoint::Checkpointer;
use crate::embedded::feed::read::Query;
use crate::feed::{ChangeKind, ChangePage, Cursor, FeedError};

#[derive(Clone, Debug, Default)]
pub(in crate::embedded) struct Follower {
    cursor: Option<Cursor>,
    /// The latest version that was reported of each document.
    pub(in crate::embedded) seen: BTreeMap<DocId, VersionVector>,
}

impl Follower {
    /// Reads the next page on this thread.
    pub(in crate::embedded) fn read(
        &mut self,
        store: &Checkpointer,
        limit: usize,
    ) -> Result<ChangePage, FeedError> {
        let cursor = self.cursor.clone().unwrap_or_else(|| store.state.feed().start());
        let query = Query { cursor, scope: Interest::everything(), limit };
        let page = match query.in_memory(store.state.feed())? {
            Some(page) => page,
            None => query.in_store(&store.shared, &store.state)?,
        };
        let docs: BTreeSet<&DocId> = page.changes.iter().map(|change| &change.doc).collect();
        assert!(docs.len() == page.changes.len() && docs.len() <= limit, "{page:?}");
        for change in &page.changes {
            let earlier = self.seen.insert(change.doc.clone(), change.version.version().clone());
            assert!(
                earlier.is_some() || change.change != ChangeKind::Changed,
                "its creation was missed: {change:?}"
            );
        }
        self.cursor = Some(page.cursor.clone());
        Ok(page)
    }

    /// Whether all of these versions have been reported.
    pub(in crate::embedded) fn has_seen(&self, versions: &BTreeMap<DocId, VersionVector>) -> bool {
        versions.iter().all(|(doc, version)| self.seen.get(doc).is_some_and(|seen| seen.covers(version)))
    }
}
