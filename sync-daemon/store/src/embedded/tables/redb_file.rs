//! The files of the store, as redb and the log see them.
//!
//! After an I/O error, redb refuses even reads until the program restarts. So errors are hidden from it where the store can
//! continue:
//!
//! - A failed write or sync is reported to the store. The [journal](crate::embedded::journal) keeps it in memory, along with the
//!   rest of the current transaction. On disk, this looks like a transaction interrupted by a power cut.
//! - If a page is unreadable, [`reading`] returns that error, and nothing else is affected.

use std::cell::Cell;
use std::io;
use std::ops::Bound;
use std::panic::resume_unwind;
use std::sync::Arc;

use redb::{BackendError, StorageBackend};

use crate::embedded::journal::{Change, File};
use crate::embedded::{Error, StoreState, guarded};

/// How many unsynced bytes to keep. Beyond that, they are synced before redb asks for it.
const UNSYNCED_BYTES: usize = 8 << 20;

thread_local! {
    /// Whether this thread is only reading.
    static READING: Cell<bool> = const { Cell::new(false) };
}

/// Runs database code that does not write. An unreadable page is an error here, and affects nothing else. During writes, redb
/// must see such an error, because it cannot stop halfway.
pub(in crate::embedded) fn reading<R>(work: impl FnOnce() -> Result<R, Error>) -> Result<R, Error> {
    let before = READING.replace(true);
    let read = guarded(work);
    READING.set(before);
    read
}

/// A file whose changes go through the journal of a store.
#[derive(Debug)]
pub(in crate::embedded) struct Backend {
    file: Arc<File>,
    state: Arc<StoreState>,
}

impl Backend {
    pub(in crate::embedded) fn new(file: Box<dyn StorageBackend>, state: Arc<StoreState>) -> Self {
        Backend { file: state.journal().open(file), state }
    }

    /// A view of a file: what redb writes stays in memory, as after a failure of the disk.
    pub(in crate::embedded) fn view(file: Box<dyn StorageBackend>) -> io::Result<Self> {
        let (len, view) = (file.len()?, Backend::new(file, Arc::default()));
        view.state.journal().hold_back();
        view.set_len(len)?;
        Ok(view)
    }

    fn change(&self, change: Change) -> Result<(), BackendError> {
        Ok(self.state.journal().change(&self.file, change, |fault| self.state.report_fault(fault))?)
    }
}

impl StorageBackend for Backend {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.file.len()?)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        match self.file.read(offset, out) {
            // redb holds nothing here that could be left half done, and does not cache the page.
            Err(error) if READING.get() => resume_unwind(Box::new(error)),
            read => Ok(read?),
        }
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.change(Change::SetLen(len))
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.change(Change::Sync)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.change(Change::Write(offset, data.to_vec()))?;
        let many = self.file.unsynced_bytes() > UNSYNCED_BYTES && !self.state.journal().is_behind();
        if many { self.sync_data() } else { Ok(()) }
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.disk().close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.disk().try_lock_range(start, end)
    }

    fn try_lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.disk().try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.disk().lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.disk().lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.disk().unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.disk().query_lock_range(start, end)
    }
}
