//! The background tasks that remove the versions of deleted documents, and those that have expired.
//!
//! Readers do not depend on them: such versions are hidden from the moment that they are due.

use std::collections::BTreeMap;
use std::time::Duration;

use crdt::sync::deleted_prefixes::DeletedPrefixes;
use crdt::sync::{Interest, Kind};
use futures_util::FutureExt;
use sync_daemon_engine::tasks::Tasks;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::feed::ChangeKind;
use sync_daemon_store::throttle::warn_throttled;
use tokio::time::{Instant, sleep};

use super::bookmark::{Bookmark, changes_after};
use super::keeper::update;
use super::records::{self, Scan, Section};
use super::{VersionError, Versions};
use crate::jobs::Jobs;

/// The key of the bookmark of [`follow_deletions`].
const BOOKMARK: &str = "versions/deletions";
/// How many changes are read at once. The bookmark is saved after about as many.
const PAGE: usize = 1000;
/// The least time between two looks at the feed, and between two searches for expired versions.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// Expired versions are searched this many times in the shortest retention period, but at least hourly.
const SEARCHES_PER_PERIOD: u32 = 16;
const MAX_PAUSE: Duration = Duration::from_hours(1);
/// After a search, the next one waits at least this many times as long as it took.
const REST: u32 = 20;

pub(super) fn spawn(versions: &Versions, retention: &BTreeMap<String, Duration>, jobs: &Jobs, tasks: &Tasks) {
    let name = |what| format!("the task that removes {what}");
    let follower = versions.clone();
    let start = move || follow_deletions(follower.clone()).boxed();
    jobs.spawn(name("the versions of deleted documents"), BOOKMARK.to_owned(), Box::new(start));

    let periods = retention.iter().filter(|(_, period)| **period < Duration::MAX);
    if let Some(shortest) = periods.clone().map(|(_, period)| *period).min() {
        let covered =
            Interest { prefixes: periods.map(|(prefix, _)| prefix.clone()).collect(), names: Vec::new() };
        let prefixes = covered.outermost().into_iter().map(ToString::to_string).collect();
        let pause = (shortest / SEARCHES_PER_PERIOD).clamp(MIN_PAUSE, MAX_PAUSE);
        tasks.spawn_essential(name("expired versions"), expire(versions.clone(), prefixes, pause));
    }
}

impl Versions {
    /// Removes the versions of the dead documents under a deleted prefix. The change feed has no entries for those.
    pub(crate) async fn remove_dead(&self, prefix: &str, table: &DeletedPrefixes) -> Result<(), PeerError> {
        records::remove_under(self.store(), prefix, |doc| table.is_dead(doc, Kind::DOC)).await
    }
}

/// Logs a failure. Returns whether the peer has stopped.
fn has_stopped(result: Result<(), VersionError>) -> bool {
    match result {
        Ok(()) => {}
        Err(VersionError::Peer(PeerError::Stopped)) => return true,
        Err(error) => warn_throttled!(%error, "cannot remove old versions; trying again later"),
    }
    false
}

async fn follow_deletions(versions: Versions) {
    let mut deletions = Deletions { bookmark: Bookmark::load(versions.store(), BOOKMARK).await, unsaved: 0 };
    loop {
        // The end comes first, so that a deletion during the work below wakes this task again.
        let Ok(end) = versions.feed().feed_end() else { return };
        let result = deletions.catch_up(&versions).await;
        let is_done = result.is_ok();
        if has_stopped(result) {
            return;
        } else if is_done {
            versions.feed().wait_in_background(&end).await;
        }
        sleep(MIN_PAUSE).await;
    }
}

/// The reader of the feed that looks for deletions.
struct Deletions {
    bookmark: Bookmark,
    /// How many changes it has read since it saved the bookmark.
    unsaved: usize,
}

impl Deletions {
    async fn catch_up(&mut self, versions: &Versions) -> Result<(), VersionError> {
        loop {
            // A daemon without versions neither reads the feed nor saves a bookmark.
            if !versions.is_busy() && !records::any(versions.store()).await? {
                return Ok(());
            }
            let page = changes_after(versions.feed(), self.bookmark.cursor.as_ref(), "", PAGE).await?;
            for change in page.changes.iter().filter(|change| change.change == ChangeKind::Deleted) {
                let _lock = versions.lock(&change.doc).await;
                // The next write makes these durable, and at the latest that is the one of the bookmark.
                let removal = records::removal(versions.store(), &change.doc).await?;
                versions.store().storage()?.side_queue(removal);
            }
            self.unsaved += page.changes.len();
            self.bookmark.cursor = Some(page.cursor);
            if self.unsaved >= PAGE || page.changes.iter().any(|change| change.change == ChangeKind::Deleted)
            {
                self.bookmark.save(versions.store(), BOOKMARK).await?;
                self.unsaved = 0;
            }
            if !page.more {
                return Ok(());
            }
        }
    }
}

async fn expire(versions: Versions, prefixes: Vec<String>, pause: Duration) {
    loop {
        let began = Instant::now();
        for prefix in &prefixes {
            if has_stopped(remove_expired(&versions, prefix).await) {
                return;
            }
        }
        sleep(pause.max(began.elapsed() * REST)).await;
    }
}

async fn remove_expired(versions: &Versions, prefix: &str) -> Result<(), VersionError> {
    let mut scan = Scan::new(Section::Automatic, prefix);
    loop {
        let Some(mut page) = scan.next_page(versions.store()).await? else { return Ok(()) };
        page.retain(|(doc, entry)| versions.has_expired(doc, entry));
        page.dedup_by(|(a, _), (b, _)| a == b);
        let removals = page.iter().map(|(doc, _)| async {
            match update(versions, doc, None, |_| Ok(())).await {
                Err(VersionError::Deleted) => Ok(()),
                result => result,
            }
        });
        futures_util::future::try_join_all(removals).await?;
    }
}

#[cfg(test)]
#[cfg(not(feature = "simulation"))]
#[allow(clippy::unwrap_used)] // Clippy overlooks `cfg(test)` next to another condition.
mod tests {
    use crdt::sync::DocId;
    use sync_daemon_engine::documents::Documents;

    use super::*;
    use crate::versions::testing::start;

    /// How many entries and snapshots the store has of a document.
    async fn wait_for_records(peer: &Documents, doc: &DocId, count: usize) {
        let wait = async {
            while records::removal(peer.store(), doc).await.unwrap().len() != count {
                sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), wait).await.unwrap();
    }

    #[tokio::test]
    async fn records_are_shared_and_leave_the_store_when_they_expire_or_their_document_is_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let (peer, versions) = start(dir.path(), []).await;
        let [kept, deleted, crashed] = ["a", "ab", "b"].map(|name| name.parse::<DocId>().unwrap());
        for doc in [&kept, &deleted, &crashed] {
            peer.transact(doc, |tx| tx.put("x", 1)).await.unwrap().into_value();
            versions.create(doc, "one").await.unwrap();
            versions.create(doc, "same").await.unwrap();
            wait_for_records(&peer, doc, 3).await;
            peer.transact(doc, |tx| tx.put("x", 2)).await.unwrap().into_value();
            versions.restore(doc, "one").await.unwrap().into_value();
            wait_for_records(&peer, doc, 5).await;
        }
        peer.delete(&deleted).await.unwrap();
        wait_for_records(&peer, &deleted, 0).await;

        // The lock keeps the cleanup from happening before the peer stops.
        let lock = versions.lock(&crashed).await;
        peer.delete(&crashed).await.unwrap();
        peer.shutdown().await;
        drop(lock);

        let (peer, versions) = start(dir.path(), [("a".into(), Duration::ZERO)]).await;
        wait_for_records(&peer, &crashed, 0).await;
        wait_for_records(&peer, &kept, 3).await;
        assert_eq!(versions.read(&kept, "same").await.unwrap().value().to_string(), r#"{"x":1}"#);
    }
}
