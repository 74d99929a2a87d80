//! [`KnownPrefixes`]: the [deleted prefixes](crdt::sync::deleted_prefixes) that a daemon has the records of.

use std::sync::{Arc, Mutex, PoisonError};

use crdt::VersionVector;
use crdt::sync::deleted_prefixes::{DeletedPrefixes, RECORDS};
use crdt::sync::{DocId, Interest, Kind};
use serde::{Deserialize, Serialize};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::reserved;
use sync_daemon_store::storage::{Selection, Storage};
use tokio::sync::watch;

/// How many records are read at once.
const PAGE: usize = 4096;

/// A prefix that the daemon will delete unless somebody writes under it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ExpiringPrefix {
    /// The prefix, such as `readings/2026-11/`.
    pub prefix: String,
    /// For how much longer the daemon has to run, in milliseconds. At zero, it waits for a link to one of its peers.
    pub in_ms: u64,
}

impl ExpiringPrefix {
    #[doc(hidden)]
    pub fn new(prefix: String, in_ms: u64) -> Self {
        ExpiringPrefix { prefix, in_ms }
    }
}

/// Any lane can get a record, and all of them need it. An app has none.
#[derive(Debug, Default)]
pub struct KnownPrefixes {
    table: watch::Sender<Arc<DeletedPrefixes>>,
    /// What goes next, as last read from the store, because the status must not wait for that.
    expiring: Mutex<Vec<ExpiringPrefix>>,
}

impl KnownPrefixes {
    /// The table as it is now. The lanes get it a moment later.
    pub fn table(&self) -> Arc<DeletedPrefixes> {
        Arc::clone(&self.table.borrow())
    }

    /// Reports each change of the table.
    pub fn changes(&self) -> watch::Receiver<Arc<DeletedPrefixes>> {
        self.table.subscribe()
    }

    /// Fails if a document, or the one that a part belongs to, is under a deleted prefix that has not been reused.
    pub fn check_open(&self, doc: &DocId) -> Result<(), PeerError> {
        match self.table.borrow().closing(reserved::owner_name(doc.as_str())) {
            Some(prefix) => Err(PeerError::PrefixDeleted { prefix: prefix.to_owned() }),
            None => Ok(()),
        }
    }

    pub(crate) fn merge(&self, record: &DocId, version: &VersionVector) {
        self.table.send_if_modified(|table| Arc::make_mut(table).merge(record, version));
    }

    /// Adds the records in a store.
    pub(crate) async fn load(&self, storage: &dyn Storage) -> Result<(), PeerError> {
        let mut after = Some(String::new());
        while let Some(start) = after {
            let page;
            (page, after) = storage.list(Selection::new(all_records(), &start, ""), PAGE).await?;
            for record in page.iter().filter(|record| record.kind == Kind::DELETED) {
                self.merge(&record.doc, &record.version);
            }
        }
        Ok(())
    }

    /// Sets what the status shows to go next.
    pub fn set_expiring(&self, expiring: Vec<ExpiringPrefix>) {
        *self.expiring.lock().unwrap_or_else(PoisonError::into_inner) = expiring;
    }

    pub(crate) fn expiring(&self) -> Vec<ExpiringPrefix> {
        self.expiring.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

pub(crate) fn all_records() -> Interest {
    Interest { prefixes: vec![RECORDS.to_owned()], names: Vec::new() }
}
