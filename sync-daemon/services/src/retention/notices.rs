//! Trims the documents in this daemon's memory that any daemon has trimmed in the store.
//!
//! Trimming is no commit, so the lanes do not hear of it. The notices are read from the store, because the bus may
//! lose any message.

use std::sync::Arc;
use std::time::Duration;

use crdt::internal::sorted::SortedMap;
use crdt::sync::DocId;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::storage::Space;
use sync_daemon_store::storage::shared::SharedStore;

use super::records::{self, NOTICES, Notice, PAGE};

/// Reads the new notices after each `pause`. Returns when the peer has stopped.
pub(super) async fn follow(documents: Documents, store: Arc<dyn SharedStore>, pause: Duration) {
    let mut reader = Reader::default();
    loop {
        // The store logs its own outages, and the reader continues where it was.
        let has_more = reader.read(&*store).await.unwrap_or(false);
        if documents.is_stopped() || reader.deliver(&documents).await.is_err() {
            return;
        }
        if !has_more {
            tokio::time::sleep(pause).await;
        }
    }
}

#[derive(Default)]
struct Reader {
    /// The key of the last notice that was read.
    last: Option<Vec<u8>>,
    /// Whether the notices from before this daemon's start have been read. They are no news to an app.
    has_caught_up: bool,
    /// The latest notice of each document that has not been trimmed here yet.
    waiting: SortedMap<DocId, Notice>,
}

impl Reader {
    /// Reads a page of notices, and returns whether there are more.
    async fn read(&mut self, store: &dyn SharedStore) -> Result<bool, PeerError> {
        // Without the last notice, the database may have gone back and used its number again.
        if let Some(last) = &self.last
            && store.side_get(Space::Retention, last).await?.is_none()
        {
            self.last = None;
        }
        let page = store.side_scan(records::scan(NOTICES, self.last.clone(), true)).await?;
        let has_more = page.len() == PAGE;
        for (key, value) in page {
            self.last = Some(key);
            if let Some(mut notice) = Notice::from_bytes(&value) {
                notice.erased = notice.erased.filter(|_| self.has_caught_up);
                if let Some(earlier) = self.waiting.remove(&notice.doc) {
                    notice.erased =
                        earlier.erased.into_iter().chain(notice.erased).reduce(u64::saturating_add);
                }
                self.waiting.insert(notice.doc.clone(), notice);
            }
        }
        self.has_caught_up |= !has_more;
        Ok(has_more)
    }

    /// Has the lanes trim their documents. One that has not heard of the deletions yet is tried again later.
    async fn deliver(&mut self, documents: &Documents) -> Result<(), PeerError> {
        for (doc, notice) in std::mem::take(&mut self.waiting) {
            let trim = move |driver: &mut Driver, now| {
                if driver.is_behind(&notice.doc, &notice.before) {
                    return Some(notice);
                }
                driver.trim(now, notice.doc, notice.before, notice.erased);
                None
            };
            if let Some(notice) = documents.with_lane_of(&doc, trim).await? {
                self.waiting.insert(doc, notice);
            }
        }
        Ok(())
    }
}
