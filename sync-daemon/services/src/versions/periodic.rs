//! Periodic versions. Once in each interval, a task for each prefix reads the change feed from its durable cursor,
//! and saves a version of every document that it finds there. It holds one page of the feed at a time.

use std::time::Duration;

use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::feed::{Change, Cursor};
use sync_daemon_store::platform;
use sync_daemon_store::throttle::warn_throttled;
use tokio::time::{Instant, sleep};

use super::bookmark::{Bookmark, changes_after, feed_error};
use super::history::History;
use super::keeper::update;
use super::{MAX_PERIODIC, Reason, VersionError, Versions, rule_for, snapshot};
use crate::jobs::Jobs;

/// How many changes are read at once.
const PAGE: usize = 256;
/// How many versions are saved at once, so that they share an fsync.
const CONCURRENCY: usize = 16;
/// The shortest pause between two passes, and the longest one after a pass has failed.
const MIN_PAUSE: Duration = Duration::from_millis(10);
const RETRY_WITHIN: Duration = Duration::from_secs(10);

pub(super) fn spawn(versions: &Versions, jobs: &Jobs) {
    for (prefix, &interval) in &versions.options().intervals {
        if interval < Duration::MAX {
            let (prefix, key) = (prefix.clone(), format!("versions/periodic/{prefix}"));
            let (name, lease) = (format!("the task for periodic versions of {prefix}*"), key.clone());
            let versions = versions.clone();
            let start = move || {
                Schedule { versions: versions.clone(), prefix: prefix.clone(), interval, key: key.clone() }
                    .run()
                    .boxed()
            };
            jobs.spawn(name, lease, Box::new(start));
        }
    }
}

/// The periodic versions of one prefix.
struct Schedule {
    versions: Versions,
    prefix: String,
    interval: Duration,
    /// The key of its bookmark.
    key: String,
}

/// One reading of the feed.
struct Pass {
    began_ms: u64,
    /// The end of the feed when the pass began. The next pass starts there.
    end: Cursor,
}

impl Schedule {
    async fn run(self) {
        let mut bookmark = Bookmark::load(self.versions.store(), &self.key).await;
        // A restart neither postpones a pass nor causes one.
        let passed = Duration::from_millis(platform::wall_clock_ms().saturating_sub(bookmark.passed_ms));
        let mut pause = self.interval.saturating_sub(passed);
        loop {
            sleep(pause.max(MIN_PAUSE)).await;
            let began = Instant::now();
            pause = match self.pass(&mut bookmark).await {
                Ok(()) => self.interval.saturating_sub(began.elapsed()),
                Err(VersionError::Peer(PeerError::Stopped)) => return,
                Err(error) => {
                    warn_throttled!(prefix = self.prefix, %error, "cannot save periodic versions; trying again");
                    self.interval.min(RETRY_WITHIN)
                }
            };
        }
    }

    /// The feed lists a document at its latest change, so one that is being edited keeps moving past the `end` of
    /// a pass. A pass therefore reads on until it has caught up, or until its interval is over.
    async fn pass(&self, bookmark: &mut Bookmark) -> Result<(), VersionError> {
        let versions = &self.versions;
        let (began, end) = (Instant::now(), versions.feed().feed_end().map_err(feed_error)?);
        if bookmark.cursor.as_ref() == Some(&end) {
            return Ok(());
        }
        let (pass, mut cursor) = (Pass { began_ms: platform::wall_clock_ms(), end }, bookmark.cursor.clone());
        loop {
            let page = changes_after(versions.feed(), cursor.as_ref(), &self.prefix, PAGE).await?;
            let (is_past_end, has_changes) = (page.cursor >= pass.end, !page.changes.is_empty());
            let changes = stream::iter(page.changes).map(Ok);
            changes.try_for_each_concurrent(CONCURRENCY, |change| self.visit(&pass, change)).await?;
            if !page.more || is_past_end && began.elapsed() >= self.interval {
                *bookmark = Bookmark { cursor: Some(pass.end), passed_ms: pass.began_ms };
                return bookmark.save(versions.store(), &self.key).await;
            }
            cursor = Some(page.cursor);
            if !is_past_end && has_changes {
                bookmark.cursor.clone_from(&cursor);
                bookmark.save(versions.store(), &self.key).await?;
            }
        }
    }

    /// Fails only for reasons that affect all documents, so that a damaged one does not hold up the others.
    async fn visit(&self, pass: &Pass, change: Change) -> Result<(), VersionError> {
        let versions = &self.versions;
        let rule = rule_for(&versions.options().intervals, change.doc.as_str());
        if rule.is_none_or(|(prefix, _)| prefix != self.prefix) {
            return Ok(());
        }
        match save(versions, pass, &change).await {
            Err(VersionError::Deleted | VersionError::NoDocument | VersionError::UnsupportedKind) => Ok(()),
            Err(error @ VersionError::Unreadable(_)) if versions.store().failure().await?.is_none() => {
                warn_throttled!(doc = %change.doc, %error, "cannot save a periodic version of a document");
                Ok(())
            }
            result => result,
        }
    }
}

/// Saves a version of a changed document, unless it has one of that state, or the next pass will save it.
async fn save(versions: &Versions, pass: &Pass, change: &Change) -> Result<(), VersionError> {
    let doc = &change.doc;
    versions.present(doc).await?;
    let history = versions.history(doc).await?;
    let latest = history.saved_for(Reason::Periodic).next().map(|entry| entry.info.created_ms);
    let is_from_this_pass =
        latest.is_some_and(|ms| (pass.began_ms..=platform::wall_clock_ms()).contains(&ms));
    if is_from_this_pass && change.cursor > pass.end
        || history.has_saved(&snapshot::digest(change.version.version()))
    {
        return Ok(());
    }
    let snapshot = versions.snapshot_stored(doc).await?;
    let add = |history: &mut History| {
        if !history.has_saved(&snapshot.state()) {
            history.add(snapshot.state(), snapshot.describe(Reason::Periodic, None), platform::new_number);
            history.prune(Reason::Periodic, versions.options().keep.clamp(1, MAX_PERIODIC));
        }
        Ok(())
    };
    update(versions, doc, Some(&snapshot), add).await
}
