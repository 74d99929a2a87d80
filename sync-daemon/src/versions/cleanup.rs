//! The background tasks that remove the versions of deleted documents, and those that have expired.
//!
//! Readers do not depend on them: such versions are hidden from the moment that they are due.

use std::time::Duration;

use crdt::sync::Interest;
use futures_util::FutureExt;
use tokio::time::{Instant, sleep};

use super::VersionError;
use super::bookmark::{Bookmark, changes_after};
use super::keeper::update;
use super::records::{self, Scan, Section};
use crate::feed::{ChangeKind, Cursor};
use crate::peer::WeakPeer;
use crate::throttle::warn_throttled;
use crate::{Peer, PeerError};

/// The key of the bookmark of [`follow_deletions`].
const BOOKMARK: &str = "versions/deletions";
/// How many changes are read at once. The bookmark is saved after about as many.
const PAGE: usize = 1000;
/// The least time between two looks at the feed, and between two searches for expired versions.
const MIN_PAUSE: Duration = Duration::from_secs(1);
/// Expired versions are searched this many times in the shortest retention period, but at least hourly.
const SEARCHES_PER_PERIOD: u32 = 16;
const MAX_PAUSE: Duration = Duration::from_secs(3600);
/// After a search, the next one waits at least this many times as long as it took.
const REST: u32 = 20;

pub(super) fn spawn(peer: &Peer) {
    let name = |what| format!("the task that removes {what}");
    let start = |peer| follow_deletions(peer).boxed();
    peer.spawn_job(name("the versions of deleted documents"), BOOKMARK.to_owned(), Box::new(start));

    let periods = peer.options().retention.iter().filter(|(_, period)| **period < Duration::MAX);
    if let Some(shortest) = periods.clone().map(|(_, period)| *period).min() {
        let covered =
            Interest { prefixes: periods.map(|(prefix, _)| prefix.clone()).collect(), names: Vec::new() };
        let prefixes = covered.outermost().into_iter().map(ToString::to_string).collect();
        let pause = (shortest / SEARCHES_PER_PERIOD).clamp(MIN_PAUSE, MAX_PAUSE);
        tokio::spawn(
            peer.supervisor().watch(name("expired versions"), expire(peer.downgrade(), prefixes, pause)),
        );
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

async fn follow_deletions(peer: WeakPeer) {
    let mut deletions = match peer.upgrade() {
        Some(peer) => Deletions { bookmark: Bookmark::load(&peer, BOOKMARK).await, unsaved: 0 },
        None => return,
    };
    loop {
        // The end comes first, so that a deletion during the work below wakes this task again.
        let Some(end) = peer.upgrade().and_then(|peer| peer.feed_end().ok()) else { return };
        let result = deletions.catch_up(&peer).await;
        let is_done = result.is_ok();
        if has_stopped(result) {
            return;
        } else if is_done {
            wait_for_change(&peer, &end).await;
        }
        sleep(MIN_PAUSE).await;
    }
}

/// Returns when the feed no longer ends here, or the peer has stopped.
async fn wait_for_change(peer: &WeakPeer, end: &Cursor) {
    // A waiting reader would make a shared store poll the database more often.
    let embedded = peer.upgrade().filter(|peer| peer.shared_store().is_none());
    if let Some(grown) = embedded.map(|peer| peer.wait_for_changes(end)) {
        let _ = grown.await;
    }
    while peer.upgrade().is_some_and(|peer| peer.feed_end().as_ref() == Ok(end)) {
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
    async fn catch_up(&mut self, peer: &WeakPeer) -> Result<(), VersionError> {
        loop {
            let peer = peer.upgrade().ok_or(PeerError::Stopped)?;
            // A daemon without versions neither reads the feed nor saves a bookmark.
            if !peer.version_keeper().is_busy() && !records::any(&peer).await? {
                return Ok(());
            }
            let page = changes_after(&peer, self.bookmark.cursor.as_ref(), "", PAGE).await?;
            for change in page.changes.iter().filter(|change| change.change == ChangeKind::Deleted) {
                let _lock = peer.version_keeper().lock(&change.doc).await;
                // The next write makes these durable, and at the latest that is the one of the bookmark.
                let removal = records::removal(&peer, &change.doc).await?;
                peer.storage()?.side_queue(removal);
            }
            self.unsaved += page.changes.len();
            self.bookmark.cursor = Some(page.cursor);
            if self.unsaved >= PAGE || page.changes.iter().any(|change| change.change == ChangeKind::Deleted)
            {
                self.bookmark.save(&peer, BOOKMARK).await?;
                self.unsaved = 0;
            }
            if !page.more {
                return Ok(());
            }
        }
    }
}

async fn expire(peer: WeakPeer, prefixes: Vec<String>, pause: Duration) {
    loop {
        let began = Instant::now();
        for prefix in &prefixes {
            if has_stopped(remove_expired(&peer, prefix).await) {
                return;
            }
        }
        sleep(pause.max(began.elapsed() * REST)).await;
    }
}

async fn remove_expired(peer: &WeakPeer, prefix: &str) -> Result<(), VersionError> {
    let mut scan = Scan::new(Section::Automatic, prefix);
    loop {
        let peer = peer.upgrade().ok_or(PeerError::Stopped)?;
        let Some(mut page) = scan.next_page(&peer).await? else { return Ok(()) };
        page.retain(|(doc, entry)| peer.has_expired(doc, entry));
        page.dedup_by(|(a, _), (b, _)| a == b);
        let removals = page.iter().map(|(doc, _)| async {
            match update(&peer, doc, None, |_| Ok(())).await {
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

    use super::*;
    use crate::{PeerConfig, PeerOptions};

    /// How many entries and snapshots the store has of a document.
    async fn wait_for_records(peer: &Peer, doc: &DocId, count: usize) {
        let wait = async {
            while records::removal(peer, doc).await.unwrap().len() != count {
                sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), wait).await.unwrap();
    }

    #[tokio::test]
    async fn records_are_shared_and_leave_the_store_when_they_expire_or_their_document_is_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let config = || PeerConfig { data_dir: Some(dir.path().into()), ..PeerConfig::new("daemon") };
        let peer = Peer::start(config()).await.unwrap();
        let [kept, deleted, crashed] = ["a", "ab", "b"].map(|name| name.parse::<DocId>().unwrap());
        for doc in [&kept, &deleted, &crashed] {
            peer.transact(doc, |tx| tx.put("x", 1)).await.unwrap();
            peer.create_version(doc, "one").await.unwrap();
            peer.create_version(doc, "same").await.unwrap();
            wait_for_records(&peer, doc, 3).await;
            peer.transact(doc, |tx| tx.put("x", 2)).await.unwrap();
            peer.restore_version(doc, "one").await.unwrap();
            wait_for_records(&peer, doc, 5).await;
        }
        peer.delete(&deleted).await.unwrap();
        wait_for_records(&peer, &deleted, 0).await;

        // The lock keeps the cleanup from happening before the peer stops.
        let lock = peer.version_keeper().lock(&crashed).await;
        peer.delete(&crashed).await.unwrap();
        peer.shutdown().await;
        drop(lock);

        let options =
            PeerOptions { retention: [("a".into(), Duration::ZERO)].into(), ..PeerOptions::default() };
        let peer = Peer::start_with(config(), options).await.unwrap();
        wait_for_records(&peer, &crashed, 0).await;
        wait_for_records(&peer, &kept, 3).await;
        assert_eq!(peer.read_version(&kept, "same").await.unwrap().value().to_string(), r#"{"x":1}"#);
    }
}
