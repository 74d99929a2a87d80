//! The methods of [`Documents`] with which a service deletes whole prefixes, and removes their documents.

use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Interest, Kind, LinkId};
use crdt::{Delta, VersionVector};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::feed::{Activity, Cursor, FeedError};
use sync_daemon_store::lanes::lane;
use sync_daemon_store::storage::{Selection, Stored};
use sync_daemon_store::throttle::warn_throttled;
use tokio::time::{sleep, timeout};

use super::Documents;
use crate::lane::driver::Driver;
use crate::prefixes::{KnownPrefixes, all_records};

/// How many documents are listed at once. A lane removes its share of them in one turn.
const PAGE: usize = 2048;
/// How often a member of a fleet looks for the records that other members have stored.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// How long the store may take to save a record.
const SAVE_WITHIN: Duration = Duration::from_secs(60);

/// A linked daemon that has all edits which this one had some time ago.
#[derive(Debug)]
pub struct Confirmation {
    /// The documents that it carries.
    pub carried: Interest,
    /// It may lack the edits that are younger than this.
    pub lag: Duration,
}

#[doc(hidden)]
impl Documents {
    pub fn prefixes(&self) -> &KnownPrefixes {
        &self.0.prefixes
    }

    /// Writes a record, and returns once it is durable and holds in every lane.
    pub async fn write_record(&self, record: &DocId, delta: Delta) -> Result<(), PeerError> {
        let version = VersionVector::from_iter(delta.spans.iter().map(|span| (span.replica, span.to)));
        let id = record.clone();
        self.with_doc(record, move |driver, now| driver.node.apply(now, &id, Kind::DELETED, &delta))
            .await??;
        self.prefixes().merge(record, &version);
        self.install_prefixes().await?;
        if self.store().exists() {
            self.wait_saved(record, &version, SAVE_WITHIN).await?;
        }
        Ok(())
    }

    /// Reads the records that other members of a fleet have stored just now.
    pub async fn refresh_prefixes(&self) -> Result<(), PeerError> {
        if self.store().shared().is_some() {
            self.prefixes().load(&*self.store().storage()?).await?;
        }
        self.install_prefixes().await
    }

    /// Gives each lane the latest table.
    pub async fn install_prefixes(&self) -> Result<(), PeerError> {
        let parts = std::sync::Arc::clone(&self.0);
        let install = move |driver: &mut Driver| {
            // Each lane reads the table itself, so that an earlier call cannot overtake a later one.
            let table = parts.prefixes.table();
            if *driver.node.deleted_prefixes() != *table {
                driver.set_deleted_prefixes(table);
                parts.names.forget_holders();
            }
        };
        self.lanes().with_each(install).await.map(drop)
    }

    /// Passes each record on to all lanes, until the peer stops.
    pub(crate) async fn keep_prefixes_installed(self) {
        let mut changes = self.prefixes().changes();
        let mut cursor = None;
        while self.install_prefixes().await.is_ok() {
            if self.store().shared().is_none() {
                let _ = changes.changed().await;
                continue;
            }
            while timeout(POLL_EVERY, changes.changed()).await.is_err() {
                match self.poll_records(&mut cursor).await {
                    Ok(()) | Err(PeerError::Unavailable(_)) => {}
                    Err(PeerError::Stopped) => return,
                    Err(error) => warn_throttled!(%error, "cannot look for deleted prefixes"),
                }
            }
        }
    }

    /// Reads the records again if the change feed has any after `cursor`, and moves that on.
    async fn poll_records(&self, cursor: &mut Option<Cursor>) -> Result<(), PeerError> {
        let storage = self.store().storage()?;
        let mut next = storage.feed_end();
        if cursor.as_ref() == Some(&next) || storage.outage().is_some() {
            return Ok(());
        }
        let page = match cursor.clone() {
            Some(cursor) => storage.changes(cursor, all_records(), 1).await,
            None => Err(FeedError::UnknownCursor),
        };
        match page {
            Ok(page) if page.changes.is_empty() => next = page.cursor,
            Ok(_) | Err(FeedError::UnknownCursor) => self.prefixes().load(&*storage).await?,
            Err(error) => return Err(PeerError::Unavailable(error.to_string())),
        }
        *cursor = Some(next);
        Ok(())
    }

    /// One page of the documents and tombstones in a scope, and the name after which the next one starts.
    pub async fn list_page(
        &self,
        scope: &Interest,
        after: &str,
    ) -> Result<(Vec<Stored>, Option<String>), PeerError> {
        if self.store().exists() {
            return self.store().storage()?.list(Selection::new(scope.clone(), after, ""), PAGE).await;
        }
        let scope = scope.clone();
        let list = move |driver: &mut Driver| {
            let written = driver.node.versions_within(&scope).filter(|(.., version)| !version.is_empty());
            let describe = |(doc, kind, version): (&DocId, Kind, &VersionVector)| Stored {
                doc: doc.clone(),
                kind,
                version: version.clone(),
                bytes: 0,
                activity: Activity::default(),
            };
            Vec::from_iter(written.map(describe))
        };
        Ok((self.lanes().with_each(list).await?.into_iter().flatten().collect(), None))
    }

    /// Keeps the stored state of a document as a dropped copy.
    pub async fn keep_dropped_copy(&self, doc: &DocId) -> Result<(), PeerError> {
        match self.store().storage()?.load(doc).await {
            Ok(Some(content)) => self.dropped().keep(doc, content),
            Ok(None) => {}
            // Waiting would not mend the damage, and would keep all other documents of the prefix.
            Err(PeerError::Store(reason)) if self.store().failure().await?.is_none() => {
                tracing::error!(%doc, reason, "a deletion has dropped edits of a document that cannot be read");
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Removes dead documents that the store has listed. Returns how many of them have to be listed again.
    pub async fn remove_listed(&self, listed: Vec<Stored>) -> Result<usize, PeerError> {
        let mut by_lane = SortedMap::<u8, Vec<Stored>>::new();
        let count = listed.len();
        for stored in listed {
            by_lane.entry(lane(&stored.doc)).or_default().push(stored);
        }
        let mut removed = Vec::new();
        for (number, mut docs) in by_lane {
            let remove = move |driver: &mut Driver, _| {
                docs.retain(|stored| driver.remove_listed(&stored.doc, stored.kind, &stored.version));
                docs
            };
            removed.extend(self.lanes().run(number.into(), remove).await?);
        }
        if let Some(store) = self.store().shared() {
            store.remove(&removed).await?;
        }
        Ok(count - removed.len())
    }

    /// Removes the dead documents that are only in the lanes. Returns whether the lanes still have any.
    pub async fn remove_unlisted(&self) -> Result<bool, PeerError> {
        loop {
            let results = self.lanes().with_each(Driver::remove_unlisted).await?;
            let has_any = results.iter().any(|(_, has_any)| *has_any);
            if !has_any || results.iter().all(|(removed, _)| *removed == 0) {
                return Ok(has_any);
            }
        }
    }

    /// The linked daemons that have been in sync with this one in every lane, and refuse nothing.
    pub async fn confirmations(&self) -> Result<SortedMap<LinkId, Confirmation>, PeerError> {
        let mut lanes = self.lanes().with_each(Driver::confirmations).await?.into_iter();
        let mut links = lanes.next().unwrap_or_default();
        for of_lane in lanes {
            links.retain(|link, _| of_lane.contains_key(link));
            for (link, (_, lag)) in links.iter_mut() {
                *lag = of_lane.get(link).map_or(*lag, |(_, other)| *other.max(lag));
            }
        }
        let confirmation = |(carried, lag)| Confirmation { carried, lag: Duration::from_millis(lag) };
        Ok(links.into_iter().map(|(link, known)| (link, confirmation(known))).collect())
    }

    /// Gives a dead id under a reused prefix the tombstone that passes its name on. That waits until the old document is gone.
    pub(super) async fn supersede(&self, doc: &DocId) -> Result<(), PeerError> {
        const RETRY_AFTER: Duration = Duration::from_millis(100);
        let attempts = async {
            loop {
                let id = doc.clone();
                let attempt = move |driver: &mut Driver, now| {
                    // If the prefix was deleted again, the caller's write is refused for that reason.
                    driver.node.supersede(now, &id)
                        || driver.node.deleted_prefixes().closing(id.as_str()).is_some()
                };
                if self.with(doc, attempt).await? {
                    return Ok(());
                }
                sleep(RETRY_AFTER).await;
            }
        };
        timeout(SAVE_WITHIN, attempts).await.unwrap_or(Err(PeerError::PrefixInRemoval))
    }
}
