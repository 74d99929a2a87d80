//! The background task with which a daemon that has a store removes the attachments of deleted documents. It follows the
//! change feed, so it also finds parts that arrive after the deletion, and continues after a crash.
//!
//! Readers do not depend on it: they check the document themselves.

use std::time::Duration;

use crdt::internal::sorted::SortedSet;
use crdt::sync::Role;
use futures_util::FutureExt;
use sync_daemon_engine::documents::Documents;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::feed::{ChangeKind, Cursor};
use sync_daemon_store::reserved;
use sync_daemon_store::throttle::warn_throttled;

use crate::changes::Feed;
use crate::jobs::Jobs;
use crate::versions::VersionError;
use crate::versions::bookmark::{Bookmark, changes_after};

/// The key of the task's bookmark, and the name of its lease.
const BOOKMARK: &str = "attachments/deletions";
/// How many changes are read at once. The bookmark is saved after about as many.
const PAGE: usize = 1000;
/// The least time between two looks at the feed.
const PAUSE: Duration = Duration::from_secs(1);

/// Starts the job that removes the attachments of deleted documents, if the peer is a daemon with a store.
pub fn spawn(documents: &Documents, feed: &Feed, jobs: &Jobs) {
    if documents.config().role == Role::Daemon && documents.store().exists() {
        let (documents, feed) = (documents.clone(), feed.with_attachments());
        let start = move || follow(documents.clone(), feed.clone()).boxed();
        let name = "the task that removes the attachments of deleted documents".to_owned();
        jobs.spawn(name, BOOKMARK.to_owned(), Box::new(start));
    }
}

async fn follow(documents: Documents, feed: Feed) {
    let bookmark = Bookmark::load(documents.store(), BOOKMARK).await;
    let mut sweeper = Sweeper { documents, feed, bookmark, unsaved: 0 };
    // The end comes first, so that a change during the work below wakes this task again.
    while let Ok(end) = sweeper.feed.feed_end() {
        match sweeper.catch_up(&end).await {
            Ok(()) => sweeper.feed.wait_in_background(&end).await,
            Err(VersionError::Peer(PeerError::Stopped)) => return,
            Err(error) => warn_throttled!(%error, "cannot remove deleted attachments; trying again later"),
        }
        tokio::time::sleep(PAUSE).await;
    }
}

struct Sweeper {
    documents: Documents,
    feed: Feed,
    bookmark: Bookmark,
    /// How many changes it has read since it saved the bookmark.
    unsaved: usize,
}

impl Sweeper {
    async fn catch_up(&mut self, end: &Cursor) -> Result<(), VersionError> {
        // A daemon without attachments neither reads the feed nor saves a bookmark.
        if !self.documents.stores_attachments().await? {
            self.bookmark.cursor = Some(end.clone());
            return Ok(());
        }
        loop {
            let page = changes_after(&self.feed, self.bookmark.cursor.as_ref(), "", PAGE).await?;
            let suspects = SortedSet::from_iter(page.changes.iter().filter_map(|change| {
                let deleted = || (change.change == ChangeKind::Deleted).then(|| change.doc.clone());
                reserved::owner(&change.doc).or_else(deleted)
            }));
            for doc in &suspects {
                self.documents.sweep_attachments(doc).await?;
            }
            self.unsaved += page.changes.len();
            self.bookmark.cursor = Some(page.cursor);
            if self.unsaved >= PAGE {
                self.bookmark.save(self.documents.store(), BOOKMARK).await?;
                self.unsaved = 0;
            }
            if !page.more {
                return Ok(());
            }
        }
    }
}
