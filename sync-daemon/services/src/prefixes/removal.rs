//! The task that removes the documents of deleted prefixes from a daemon, with their attachments and versions.
//!
//! It keeps no progress of its own. What is left in the store is what remains to be done, so each start looks at every deleted
//! prefix once. Readers do not depend on it, because the lanes refuse a dead document from the moment they have the record.

use std::sync::Arc;
use std::time::Duration;

use crdt::sync::deleted_prefixes::{DeletedPrefixes, Deletion};
use sync_daemon_engine::documents::Documents;
use sync_daemon_store::backoff::Backoff;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::reserved;
use sync_daemon_store::throttle::warn_throttled;
use tokio::time::{sleep, timeout};

use super::confirmed::{self, Evidence, Tracker};
use super::only;
use super::scan::Scan;
use crate::versions::Versions;

/// How long a member of a fleet leaves the rows in the database, until the other members have the record. Without it, they
/// would take the missing rows for lost ones, and store them again.
const FLEET_GRACE: Duration = Duration::from_secs(5);
/// The pauses before another attempt, while some document is in use or the store fails.
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

/// Runs until the peer stops. While there is nothing to remove, it follows what other daemons confirm.
pub(super) async fn keep_removing(versions: Versions) {
    let documents = versions.documents();
    let mut changes = documents.prefixes().changes();
    // The deletions whose documents are all gone. It starts empty, so that a removal which a crash has ended is finished.
    let mut done = Arc::<DeletedPrefixes>::default();
    let mut tracker = Tracker::default();
    let mut backoff = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE);
    loop {
        let table = Arc::clone(&changes.borrow_and_update());
        let result = if table != done {
            remove_new(&versions, &table, &done).await.map(|is_complete| {
                // Some document is in use, or has edits that the listing lacked.
                if !is_complete {
                    return backoff.advance();
                }
                done = table;
                backoff.reset();
                Duration::ZERO
            })
        } else if documents.store().exists() {
            // During a removal, a daemon that has dropped the documents would seem to confirm them, so this runs only now.
            tracker.look(documents, &done).await
        } else {
            // Without a store there are no dropped copies, and so nothing to follow.
            Ok(Duration::MAX)
        };
        let pause = match result {
            Ok(pause) => pause,
            Err(PeerError::Stopped) => return,
            Err(error) => {
                warn_throttled!(%error, "cannot remove the documents of a deleted prefix; trying again later");
                backoff.advance()
            }
        };
        // A new record ends the pause.
        let _ = timeout(pause, changes.changed()).await;
    }
}

/// Removes what is dead by `table` and was not by the one that is `done`. Returns whether all of it is gone.
async fn remove_new(
    versions: &Versions,
    table: &DeletedPrefixes,
    done: &DeletedPrefixes,
) -> Result<bool, PeerError> {
    let documents = versions.documents();
    documents.install_prefixes().await?;
    if documents.store().shared().is_some() {
        documents.remove_unlisted().await?;
        sleep(FLEET_GRACE).await;
    }
    let mut is_complete = true;
    if documents.store().exists() {
        // This saves the record before any document goes, and lets the listings have the last edits.
        documents.flush_store().await?;
        for (prefix, deletion) in table.iter().filter(|(prefix, deletion)| done.get(prefix) != Some(deletion))
        {
            // A reuse can overtake its deletion, whose record says which documents need copies.
            if !deletion.has_record() {
                continue;
            }
            if remove_stored(documents, table, prefix, deletion).await? {
                versions.remove_dead(prefix, table).await?;
                confirmed::forget(documents, prefix).await?;
            } else {
                is_complete = false;
            }
        }
    }
    let has_more = documents.remove_unlisted().await?;
    Ok(is_complete && !has_more)
}

/// Removes the dead documents under one prefix from the store. Returns whether it has removed all that it has found.
async fn remove_stored(
    documents: &Documents,
    table: &DeletedPrefixes,
    prefix: &str,
    deletion: &Deletion,
) -> Result<bool, PeerError> {
    let mut evidence = None;
    let (mut found, mut skipped) = (0, 0);
    let mut scan = Scan::new(documents, reserved::extend(&only(prefix)));
    while let Some(mut page) = scan.next_page().await? {
        page.retain(|stored| table.is_dead(&stored.doc, stored.kind));
        if page.is_empty() {
            continue;
        }
        // If the prefix has been reused meanwhile, also at another member, the page may have the new tombstones of its names.
        documents.refresh_prefixes().await?;
        let latest = documents.prefixes().table();
        page.retain(|stored| latest.is_dead(&stored.doc, stored.kind));
        // At most starts, nothing is left to remove, so this waits for the first dead document.
        let evidence = match &evidence {
            Some(evidence) => evidence,
            None => evidence.insert(Evidence::gather(documents, table, prefix, deletion).await?),
        };
        let unconfirmed = Vec::from_iter(page.iter().filter(|stored| evidence.needs_copy(stored)));
        for stored in &unconfirmed {
            documents.keep_dropped_copy(&stored.doc).await?;
        }
        if !unconfirmed.is_empty() {
            documents.flush_store().await?;
        }
        found += page.len();
        skipped += documents.remove_listed(page).await?;
    }
    if found > skipped {
        // The next listing must not have these any more.
        documents.flush_store().await?;
        tracing::info!(prefix, documents = found - skipped, "removed the documents of a deleted prefix");
    }
    Ok(skipped == 0)
}
