//! Deletes the folders that nobody has written to for a period.
//!
//! For each pattern, a job reads the change feed, and notes in a side record when it last found a change in each folder. Ages
//! count by the store's [uptime](sync_daemon_store::uptime), so a wrong clock deletes nothing early.

use std::collections::BTreeMap;
use std::time::Duration;

use crdt::internal::sorted::SortedSet;
use crdt::sync::deleted_prefixes::is_folder;
use futures_util::FutureExt;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::peers::Peers;
use sync_daemon_engine::prefixes::ExpiringPrefix;
use sync_daemon_engine::tasks::Tasks;
use sync_daemon_store::error::{PeerError, StartError};
use sync_daemon_store::feed::{ChangeQuery, FeedError};
use sync_daemon_store::storage::{SideWrite, Space};
use sync_daemon_store::throttle::warn_throttled;
use sync_daemon_store::{platform, reserved};
use tokio::time::sleep;

use super::confirmed::peer_error;
use super::only;
use crate::changes::Feed;
use crate::jobs::Jobs;

/// The part of a pattern that stands for the name of one folder.
const ANY: &str = "*/";
/// A pattern is looked at this many times in its period, within these limits.
const LOOKS_PER_PERIOD: u32 = 16;
const MIN_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// How many prefixes the status names.
const MAX_SHOWN: usize = 20;

/// Checks a pattern such as `receipts/*/*/`, and returns what is wrong with it.
pub fn check_pattern(pattern: &str) -> Result<(), String> {
    let is_segment = |segment: &str| segment == ANY || !segment.contains('*');
    if pattern.split_inclusive('/').next_back() != Some(ANY) {
        Err("it must end in */, which stands for each folder that expires, as in readings/*/".to_owned())
    } else if !pattern.split_inclusive('/').all(is_segment) {
        Err("a * can only stand for the whole name of a folder".to_owned())
    } else if !is_folder(pattern) {
        Err("no name of a document starts like that".to_owned())
    } else {
        Ok(())
    }
}

/// The checked settings.
#[derive(Debug)]
pub struct Expiry(Vec<Rule>);

impl Expiry {
    /// `periods` has the period of each pattern. `can_expire` says whether the peer is a daemon with a store.
    pub fn new(periods: &BTreeMap<String, Duration>, can_expire: bool) -> Result<Self, StartError> {
        let mut rules = Vec::new();
        for (pattern, period) in periods {
            let invalid =
                |reason: &str| StartError::Expiry { pattern: pattern.clone(), reason: reason.to_owned() };
            check_pattern(pattern).map_err(|reason| invalid(&reason))?;
            if period.is_zero() {
                return Err(invalid("its period must be longer than zero"));
            } else if !can_expire {
                return Err(invalid(
                    "only a daemon with a data directory or a database can tell the age of a folder",
                ));
            }
            rules.push(Rule { pattern: pattern.clone(), period: *period });
        }
        Ok(Expiry(rules))
    }

    pub(super) fn spawn(self, documents: &Documents, feed: &Feed, peers: &Peers, jobs: &Jobs, tasks: &Tasks) {
        for rule in &self.0 {
            let job = Job {
                rule: rule.clone(),
                documents: documents.clone(),
                feed: feed.clone(),
                peers: peers.clone(),
            };
            let name = format!("the task that deletes old folders under {}", rule.pattern);
            jobs.spawn(name, format!("expiry/{}", rule.pattern), Box::new(move || job.clone().run().boxed()));
        }
        if let Some(pause) = self.0.iter().map(Rule::pause).min() {
            tasks.spawn(self.keep_status(documents.clone(), pause));
        }
    }

    /// Tells the status what goes next. In a fleet, another member may be running the jobs.
    async fn keep_status(self, documents: Documents, pause: Duration) {
        // The jobs begin at the same time, and the first status should have what they find.
        let mut next_pause = MIN_PAUSE;
        loop {
            sleep(next_pause).await;
            next_pause = pause.min(2 * next_pause);
            let mut expiring = Vec::new();
            for rule in &self.0 {
                // The jobs report a failure of the store.
                let folders = rule.folders(&documents).await.unwrap_or_default();
                let table = documents.prefixes().table();
                let open = folders.into_iter().filter(|folder| table.closing(&folder.prefix).is_none());
                expiring.extend(open.map(|folder| (rule.left_ms(&documents, &folder), folder.prefix)));
            }
            expiring.sort();
            let first = expiring.into_iter().take(MAX_SHOWN);
            documents
                .prefixes()
                .set_expiring(first.map(|(in_ms, prefix)| ExpiringPrefix::new(prefix, in_ms)).collect());
        }
    }
}

#[derive(Clone, Debug)]
struct Rule {
    pattern: String,
    period: Duration,
}

/// A folder, and when a change was last found in it.
struct Folder {
    prefix: String,
    uptime_ms: u64,
    wall_ms: u64,
}

impl Rule {
    fn pause(&self) -> Duration {
        (self.period / LOOKS_PER_PERIOD).clamp(MIN_PAUSE, MAX_PAUSE)
    }

    /// What the names of all its documents start with.
    fn start(&self) -> &str {
        self.pattern.split('*').next().unwrap_or_default()
    }

    /// The folder of this pattern that a document is in.
    fn folder_of<'a>(&self, name: &'a str) -> Option<&'a str> {
        let mut segments = name.split_inclusive('/');
        let mut length = 0;
        for expected in self.pattern.split_inclusive('/') {
            let segment = segments.next().filter(|segment| segment.ends_with('/'))?;
            if expected != ANY && expected != segment {
                return None;
            }
            length += segment.len();
        }
        name.get(..length).filter(|folder| is_folder(folder))
    }

    /// The key of the cursor up to which the feed has been read.
    fn cursor_key(&self) -> Vec<u8> {
        format!("f{}", self.pattern).into_bytes()
    }

    fn folder_key(&self, folder: &str) -> Vec<u8> {
        format!("w{}\0{folder}", self.pattern).into_bytes()
    }

    async fn folders(&self, documents: &Documents) -> Result<Vec<Folder>, PeerError> {
        let start = self.folder_key("");
        let records = documents.store().side_scan(Space::Prefixes, &start, None, usize::MAX).await?;
        let parse = |(key, value): (Vec<u8>, Vec<u8>)| {
            let prefix = str::from_utf8(key.strip_prefix(&start[..])?).ok()?.to_owned();
            let (uptime, wall) = value.split_first_chunk::<8>()?;
            let wall_ms = u64::from_be_bytes(wall.try_into().ok()?);
            Some(Folder { prefix, uptime_ms: u64::from_be_bytes(*uptime), wall_ms })
        };
        Ok(records.into_iter().filter_map(parse).collect())
    }

    fn left_ms(&self, documents: &Documents, folder: &Folder) -> u64 {
        let age = Duration::from_millis(documents.store().uptime().now_ms().saturating_sub(folder.uptime_ms));
        self.period.saturating_sub(age).as_millis().try_into().unwrap_or(u64::MAX)
    }
}

#[derive(Clone)]
struct Job {
    rule: Rule,
    documents: Documents,
    feed: Feed,
    peers: Peers,
}

impl Job {
    async fn run(self) {
        loop {
            match self.look().await {
                Ok(()) => {}
                Err(PeerError::Stopped) => return,
                Err(error) => {
                    warn_throttled!(pattern = self.rule.pattern, %error, "cannot delete old folders; trying again later")
                }
            }
            sleep(self.rule.pause()).await;
        }
    }

    async fn look(&self) -> Result<(), PeerError> {
        // To a daemon that is cut off, a folder looks idle although others write to it. This is asked first, so that the feed
        // has what the link has brought.
        let is_in_touch =
            self.peers.statuses().is_empty() || !self.documents.confirmations().await?.is_empty();
        self.read_feed().await?;
        for folder in self.rule.folders(&self.documents).await? {
            let is_deleted = self.documents.prefixes().table().closing(&folder.prefix).is_some();
            let is_due = self.documents.store().uptime().has_passed(
                self.rule.period,
                folder.uptime_ms,
                folder.wall_ms,
            );
            if is_deleted || is_due && is_in_touch {
                self.expire(&folder.prefix).await?;
            }
        }
        Ok(())
    }

    async fn expire(&self, prefix: &str) -> Result<(), PeerError> {
        // The deletions before this one may have taken a while.
        if self.read_feed().await?.contains(prefix) {
            return Ok(());
        }
        // An empty folder was deleted since its last write, and may have been reused for the next one.
        let is_open = self.documents.prefixes().table().closing(prefix).is_none();
        if is_open && !super::is_empty(&self.documents, prefix).await? {
            match super::delete(&self.documents, &self.feed, prefix).await {
                Ok(_) => {}
                // Another attempt would fail too, and would keep the other folders from their turn.
                Err(error @ (PeerError::Open(_) | PeerError::Mirrored | PeerError::InvalidPrefix { .. })) => {
                    tracing::warn!(prefix, %error, "cannot delete an old folder");
                }
                Err(error) => return Err(error),
            }
        }
        self.documents
            .store()
            .side_write(vec![SideWrite::Delete(Space::Prefixes, self.rule.folder_key(prefix))])
            .await
    }

    /// Notes the folders that have changed since the last call, and returns them.
    async fn read_feed(&self) -> Result<SortedSet<String>, PeerError> {
        let store = self.documents.store();
        let saved = store.side_get(Space::Prefixes, &self.rule.cursor_key()).await?;
        let saved = saved.and_then(|text| str::from_utf8(&text).ok()?.parse().ok());
        let mut cursor = saved.clone().map_or_else(|| self.feed.feed_start(), Ok).map_err(peer_error)?;
        let scope = reserved::extend(&only(self.rule.start()));
        let mut changed = SortedSet::new();
        loop {
            let page = match store.storage()?.changes(cursor, scope.clone(), ChangeQuery::MAX_LIMIT).await {
                // After a restore, all folders count as just written.
                Err(FeedError::UnknownCursor) => {
                    cursor = self.feed.feed_start().map_err(peer_error)?;
                    continue;
                }
                page => page.map_err(peer_error)?,
            };
            let folders = page
                .changes
                .iter()
                .filter_map(|it| self.rule.folder_of(reserved::owner_name(it.doc.as_str())));
            changed.extend(folders.map(str::to_owned));
            cursor = page.cursor;
            if !page.more {
                break;
            }
        }

        if saved.as_ref() != Some(&cursor) {
            let times =
                [store.uptime().now_ms().to_be_bytes(), platform::wall_clock_ms().to_be_bytes()].concat();
            let put = |key, value| SideWrite::Put(Space::Prefixes, key, value);
            let mut writes =
                Vec::from_iter(changed.iter().map(|folder| put(self.rule.folder_key(folder), times.clone())));
            writes.push(put(self.rule.cursor_key(), cursor.to_string().into_bytes()));
            store.side_write(writes).await?;
        }
        Ok(changed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_one_whole_folder() {
        let rule = Rule { pattern: "receipts/*/*/".to_owned(), period: Duration::MAX };
        assert_eq!(rule.folder_of("receipts/7/2026-11/a/b"), Some("receipts/7/2026-11/"));
        for outside in ["receipts/7/2026-11", "receipts/7", "receipts2/7/2026-11/a", ""] {
            assert_eq!(rule.folder_of(outside), None, "{outside}");
        }
        assert_eq!(["*/", "a/*/", "a/*/b/*/"].map(check_pattern), [Ok(()), Ok(()), Ok(())]);
        for invalid in ["", "a/", "a*/", "a/2026-*/*/", "a/*", "\n/*/"] {
            assert!(check_pattern(invalid).is_err(), "{invalid:?}");
        }
    }
}
