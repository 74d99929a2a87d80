//! [`Journal`]: the changes to the store's files that are not known to be on the disk, in their order.
//!
//! Every change is remembered until an fsync of its file succeeds. Once one fails, the disk is *behind*: all
//! later changes to any of the files are only remembered, and reads see them as if they had been made. So the
//! files stay as a power cut at that moment would have left them.
//!
//! If the cause was a write that found no room, [`Journal::catch_up`] makes the remembered changes in their
//! original order, including the fsyncs. To the files, that is no different from a slow disk. A failed fsync is
//! never repeated, because the system may have dropped the data and report success the next time.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard, Weak};

use redb::{BackendError, StorageBackend};

use super::state::lock;

/// An operation that changes a file.
#[derive(Debug)]
pub(super) enum Change {
    Write(u64, Vec<u8>),
    SetLen(u64),
    Sync,
}

/// Why a change has failed.
#[derive(Debug)]
pub(super) enum Fault {
    /// A write found the disk full or the quota used up. It can be repeated.
    NoRoom(io::Error),
    Final(io::Error),
}

/// Whether an error is `ENOSPC` or `EDQUOT`, or their equivalent.
pub(super) fn is_no_room(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

impl Change {
    fn apply(&self, file: &dyn StorageBackend) -> Result<(), Fault> {
        let fault = |error: BackendError| {
            let error = io::Error::from(error);
            if is_no_room(&error) { Fault::NoRoom(error) } else { Fault::Final(error) }
        };
        match self {
            Change::Write(offset, data) => file.write(*offset, data).map_err(fault),
            Change::SetLen(len) => file.set_len(*len).map_err(fault),
            Change::Sync => file.sync_data().map_err(|error| Fault::Final(error.into())),
        }
    }

    fn bytes(&self) -> usize {
        if let Change::Write(_, data) = self { data.len() } else { 0 }
    }
}

#[derive(Debug, Default)]
pub(super) struct Journal {
    files: Mutex<Vec<Weak<File>>>,
    /// The number of the next change.
    next: AtomicU64,
    is_behind: AtomicBool,
    /// Shared during a change, and exclusive while the disk catches up.
    changing: RwLock<()>,
}

impl Journal {
    /// Adds a file, whose changes must then all go through [`change`](Self::change).
    pub(super) fn open(&self, disk: Box<dyn StorageBackend>) -> Arc<File> {
        let file = Arc::new(File { disk, unsynced: RwLock::default(), syncing: Mutex::default() });
        let mut files = lock(&self.files);
        files.retain(|file| file.strong_count() > 0);
        files.push(Arc::downgrade(&file));
        file
    }

    /// Whether there are changes that the disk has not got. If not, every fsync so far has succeeded.
    pub(super) fn is_behind(&self) -> bool {
        self.is_behind.load(Ordering::SeqCst)
    }

    /// Keeps all changes from now on in memory.
    pub(super) fn hold_back(&self) {
        self.is_behind.store(true, Ordering::SeqCst);
    }

    /// Makes a change, or remembers it if the disk is behind. A failure goes to `report`, and not to the caller.
    pub(super) fn change(&self, file: &File, change: Change, report: impl FnOnce(Fault)) -> io::Result<()> {
        let _changing = read(&self.changing);
        let is_sync = matches!(change, Change::Sync);
        let _syncing = is_sync.then(|| lock(&file.syncing));
        let earlier = read(&file.unsynced).changes.len();
        let result = (!self.is_behind()).then(|| change.apply(&*file.disk));
        let is_done = matches!(result, Some(Ok(())));
        if !is_done {
            self.hold_back();
        }
        let remembered = if is_done && is_sync {
            write(&file.unsynced).forget(earlier);
            Ok(())
        } else {
            file.remember(self.next.fetch_add(1, Ordering::SeqCst), change, is_done)
        };
        if let Some(Err(fault)) = result {
            report(fault);
        }
        remembered
    }

    /// Brings the disk up to date. Must not be called after a [final](Fault::Final) fault.
    ///
    /// Writes that succeeded since a file's last fsync are repeated too: on a network file system, the error of
    /// one write can be about an earlier one.
    pub(super) fn catch_up(&self) -> Result<(), Fault> {
        let _changing = write(&self.changing);
        let mut files: Vec<(Arc<File>, usize)> =
            lock(&self.files).iter().filter_map(|file| Some((file.upgrade()?, 0))).collect();
        loop {
            let waiting = files.iter_mut().filter_map(|(file, done)| {
                let number = read(&file.unsynced).changes.get(*done)?.0;
                Some((number, &*file, done))
            });
            let Some((_, file, done)) = waiting.min_by_key(|(number, ..)| *number) else { break };
            *done = file.repeat(*done)?;
        }
        files.iter().for_each(|(file, _)| write(&file.unsynced).len = None);
        self.is_behind.store(false, Ordering::SeqCst);
        Ok(())
    }

    /// Runs `work` unless the disk is behind. No change can fail meanwhile.
    pub(super) fn unless_behind<R>(&self, work: impl FnOnce() -> R) -> Option<R> {
        let _changing = write(&self.changing);
        (!self.is_behind()).then(work)
    }
}

/// A file from which everything written can be read, even if writing it failed.
#[derive(Debug)]
pub(super) struct File {
    disk: Box<dyn StorageBackend>,
    unsynced: RwLock<Unsynced>,
    /// Held during a sync, since each one forgets what was written before it.
    syncing: Mutex<()>,
}

/// What a file may lack.
#[derive(Debug, Default)]
struct Unsynced {
    /// The changes since the last successful sync, with their numbers in the journal: about one transaction.
    changes: Vec<(u64, Change)>,
    bytes: usize,
    /// While some of them have not been made: the length that the file would have.
    len: Option<u64>,
}

impl Unsynced {
    fn forget(&mut self, changes: usize) {
        self.bytes -= self.changes.drain(..changes).map(|(_, change)| change.bytes()).sum::<usize>();
    }
}

impl File {
    /// The file itself, for operations that do not concern its content.
    pub(super) fn disk(&self) -> &dyn StorageBackend {
        &*self.disk
    }

    pub(super) fn unsynced_bytes(&self) -> usize {
        read(&self.unsynced).bytes
    }

    pub(super) fn len(&self) -> io::Result<u64> {
        let len = read(&self.unsynced).len;
        Ok(len.map_or_else(|| self.disk.len(), Ok)?)
    }

    pub(super) fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let unsynced = read(&self.unsynced);
        let Some(len) = unsynced.len else {
            drop(unsynced); // so that writers do not wait for readers
            return Ok(self.disk.read(offset, out)?);
        };
        if offset.saturating_add(out.len() as u64) > len {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let there = self.disk.len()?.saturating_sub(offset).min(out.len() as u64) as usize;
        let (old, new) = out.split_at_mut(there);
        if there > 0 {
            self.disk.read(offset, old)?;
        }
        new.fill(0);
        for (_, change) in &unsynced.changes {
            let Change::Write(at, piece) = change else { continue };
            // Skip to where the two overlap.
            let to = out.iter_mut().skip(at.saturating_sub(offset) as usize);
            let from = piece.iter().skip(offset.saturating_sub(*at) as usize);
            to.zip(from).for_each(|(to, from)| *to = *from);
        }
        Ok(())
    }

    fn remember(&self, number: u64, change: Change, is_done: bool) -> io::Result<()> {
        let mut unsynced = write(&self.unsynced);
        unsynced.len = match (&change, unsynced.len) {
            (_, None) if is_done => None,
            (Change::SetLen(len), _) => Some(*len),
            (_, None) => Some(self.disk.len()?),
            (_, len) => len,
        };
        unsynced.bytes += change.bytes();
        unsynced.changes.push((number, change));
        Ok(())
    }

    /// Makes the remembered change at this position. Returns the position of the next one.
    fn repeat(&self, position: usize) -> Result<usize, Fault> {
        let mut unsynced = write(&self.unsynced);
        // Until the later changes are repeated too, the file may be older than what was read from it.
        if unsynced.len.is_none() {
            unsynced.len = Some(self.disk.len().map_err(|error| Fault::Final(error.into()))?);
        }
        match unsynced.changes.get(position) {
            Some((_, Change::Sync)) => {
                drop(unsynced); // so that readers do not wait for the disk
                Change::Sync.apply(&*self.disk)?;
                write(&self.unsynced).forget(position + 1);
                Ok(0)
            }
            Some((_, change)) => change.apply(&*self.disk).map(|()| position + 1),
            None => Ok(position),
        }
    }
}

fn read<T>(lock: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    lock.read().unwrap_or_else(PoisonError::into_inner)
}

fn write<T>(lock: &RwLock<T>) -> RwLockWriteGuard<'_, T> {
    lock.write().unwrap_or_else(PoisonError::into_inner)
}
