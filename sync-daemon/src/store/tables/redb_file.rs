//! The file of the tables, as redb sees it.
//!
//! After an I/O error, redb refuses even reads until the program restarts. So errors are hidden from it where the store can
//! continue:
//!
//! - The first failed write or sync is reported to the store, which then begins no more transactions. What was written since the
//!   last successful sync is kept in memory, along with the rest of the current transaction. On disk, this looks like a
//!   transaction interrupted by a power cut.
//! - If a page is unreadable, [`reading`] returns that error, and nothing else is affected.

use std::cell::Cell;
use std::io;
use std::ops::Bound;
use std::panic::resume_unwind;
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use redb::{BackendError, StorageBackend};

use crate::store::{Error, StoreState, guarded};

/// How many unsynced bytes to keep. Beyond that, they are synced before redb asks for it.
const UNSYNCED_BYTES: usize = 8 << 20;

thread_local! {
    /// Whether this thread is only reading.
    static READING: Cell<bool> = const { Cell::new(false) };
}

/// Runs database code that does not write. An unreadable page is an error here, and affects nothing else. During writes, redb
/// must see such an error, because it cannot stop halfway.
pub(in crate::store) fn reading<R>(work: impl FnOnce() -> Result<R, Error>) -> Result<R, Error> {
    let before = READING.replace(true);
    let read = guarded(work);
    READING.set(before);
    read
}

/// A file from which everything written can be read, even if writing it failed.
#[derive(Debug)]
pub(in crate::store) struct Backend {
    file: Box<dyn StorageBackend>,
    state: Arc<StoreState>,
    unsynced: RwLock<Unsynced>,
    /// Held during a sync, since each one forgets what was written before it.
    syncing: Mutex<()>,
}

/// What the file may lack.
#[derive(Debug, Default)]
struct Unsynced {
    /// What was written since the last successful sync, with offsets, in order: about one transaction.
    pieces: Vec<(u64, Vec<u8>)>,
    bytes: usize,
    /// After the disk has failed: the length the file would have. Nothing more is written to it then.
    len: Option<u64>,
}

impl Backend {
    pub(in crate::store) fn new(file: Box<dyn StorageBackend>, state: Arc<StoreState>) -> Self {
        Backend { file, state, unsynced: RwLock::default(), syncing: Mutex::default() }
    }

    /// A view of a file: what redb writes stays in memory, as after a failure of the disk.
    pub(in crate::store) fn view(file: Box<dyn StorageBackend>) -> io::Result<Self> {
        let unsynced = Unsynced { len: Some(file.len()?), ..Unsynced::default() };
        Ok(Backend { unsynced: RwLock::new(unsynced), ..Backend::new(file, Arc::default()) })
    }

    fn unsynced(&self) -> RwLockReadGuard<'_, Unsynced> {
        self.unsynced.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn unsynced_mut(&self) -> RwLockWriteGuard<'_, Unsynced> {
        self.unsynced.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a file operation, unless one has failed before.
    fn change(&self, work: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let len = self.unsynced().len;
        if len.is_none()
            && let Err(error) = work()
        {
            self.state.fail(error.to_string());
            let len = self.file.len()?;
            self.unsynced_mut().len.get_or_insert(len);
        }
        Ok(())
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let unsynced = self.unsynced();
        let Some(len) = unsynced.len else {
            drop(unsynced); // so that writers do not wait for readers
            return self.file.read(offset, out);
        };
        if offset.saturating_add(out.len() as u64) > len {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let there = self.file.len()?.saturating_sub(offset).min(out.len() as u64) as usize;
        let (old, new) = out.split_at_mut(there);
        if there > 0 {
            self.file.read(offset, old)?;
        }
        new.fill(0);
        for (at, piece) in &unsynced.pieces {
            // Skip to where the two overlap.
            let to = out.iter_mut().skip(at.saturating_sub(offset) as usize);
            let from = piece.iter().skip(offset.saturating_sub(*at) as usize);
            to.zip(from).for_each(|(to, from)| *to = *from);
        }
        Ok(())
    }
}

impl StorageBackend for Backend {
    fn len(&self) -> io::Result<u64> {
        let len = self.unsynced().len;
        len.map_or_else(|| self.file.len(), Ok)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        match self.read_at(offset, out) {
            // redb holds nothing here that could be left half done, and does not cache the page.
            Err(error) if READING.get() => resume_unwind(Box::new(error)),
            read => read,
        }
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.change(|| self.file.set_len(len))?;
        self.unsynced_mut().len.iter_mut().for_each(|would_be| *would_be = len);
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        let _one = self.syncing.lock().unwrap_or_else(PoisonError::into_inner);
        let written = self.unsynced().pieces.len();
        self.change(|| self.file.sync_data())?;
        let mut unsynced = self.unsynced_mut();
        if unsynced.len.is_none() {
            let synced = unsynced.pieces.drain(..written).map(|(_, piece)| piece.len()).sum::<usize>();
            unsynced.bytes -= synced;
        }
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.change(|| self.file.write(offset, data))?;
        let mut unsynced = self.unsynced_mut();
        unsynced.pieces.push((offset, data.to_vec()));
        unsynced.bytes += data.len();
        let many = unsynced.bytes > UNSYNCED_BYTES && unsynced.len.is_none();
        drop(unsynced);
        if many { self.sync_data() } else { Ok(()) }
    }

    fn close(&self) -> io::Result<()> {
        self.file.close()
    }

    fn try_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.try_lock_range(start, end)
    }

    fn try_lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.try_lock_shared_range(start, end)
    }

    fn lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_range(start, end)
    }

    fn lock_shared_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.lock_shared_range(start, end)
    }

    fn unlock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<(), BackendError> {
        self.file.unlock_range(start, end)
    }

    fn query_lock_range(&self, start: Bound<u64>, end: Bound<u64>) -> Result<bool, BackendError> {
        self.file.query_lock_range(start, end)
    }
}
