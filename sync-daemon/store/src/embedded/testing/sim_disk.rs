//! A simulated disk that can lose power at any operation. Unsynced writes are then lost, partly kept, or torn between sectors; so
//! are changes of file names.
//!
//! The simulations use it and not the file system of `turmoil`, whose hosts crash only where a task yields: a commit never does.

mod pages;

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use redb::{BackendError, StorageBackend};

use crate::embedded::files::{Directory, TABLES};
use pages::Bytes;

/// The unit of an atomic write.
const SECTOR: usize = 512;

/// An operation that may still be lost.
#[derive(Clone, Debug)]
enum Pending {
    Write(usize, Vec<u8>),
    Len(usize),
}

#[derive(Clone, Debug, Default)]
struct File {
    /// What the program reads.
    now: Bytes,
    /// The content at the last sync.
    synced: Bytes,
    pending: Vec<Pending>,
}

/// The number of the file that each name refers to.
type Names = BTreeMap<String, usize>;

/// A change of names: one is removed, one refers to another file, or both at once.
#[derive(Clone, Debug)]
struct Renamed {
    gone: Option<String>,
    now: Option<(String, usize)>,
}

impl Renamed {
    fn apply(&self, names: &mut Names) {
        if let Some(name) = &self.gone {
            names.remove(name);
        }
        names.extend(self.now.clone());
    }
}

#[derive(Clone, Debug, Default)]
struct Image {
    /// All files that ever existed.
    files: Vec<File>,
    /// The names that the program sees.
    names: Names,
    /// The names at the last sync of the directory, and the changes since.
    synced: Names,
    pending: Vec<Renamed>,
    /// How many operations remain until a power cut; `None` if there will be none.
    fuse: Option<u64>,
    /// How many more writes find room; `None` if all do.
    room: Option<u64>,
    /// Whether syncs report that there is no room.
    refuses_syncs: bool,
    /// If they are recorded: what a power cut during each operation would have left.
    cuts: Option<(fastrand::Rng, Vec<Image>)>,
    /// Whether syncs return before anything is durable.
    lies: bool,
    /// The most bytes in the tables that a single sync made durable.
    largest_sync: usize,
    /// Runs before each operation on the tables. It stands for the work of another thread, at a moment that a seed determines.
    between: Option<Between>,
}

#[derive(Clone)]
struct Between(Arc<dyn Fn() + Send + Sync>);

impl std::fmt::Debug for Between {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Between")
    }
}

impl Image {
    fn burn(&mut self) -> io::Result<()> {
        if let Some((mut rng, mut cuts)) = self.cuts.take() {
            cuts.push(self.after_power_cut(&mut rng));
            self.cuts = Some((rng, cuts));
        }
        match &mut self.fuse {
            Some(0) => return Err(io::Error::other("the power is off")),
            Some(left) => *left -= 1,
            None => {}
        }
        Ok(())
    }

    fn take_room(&mut self) -> io::Result<()> {
        let Some(room) = &mut self.room else { return Ok(()) };
        *room = room.checked_sub(1).ok_or(io::ErrorKind::StorageFull)?;
        Ok(())
    }

    fn name(&mut self, renamed: Renamed) -> io::Result<()> {
        // The power may be cut in the middle, so the change may still have happened.
        self.pending.push(renamed.clone());
        self.burn()?;
        renamed.apply(&mut self.names);
        Ok(())
    }

    /// A disk with these names and no pending changes; files without a name are gone.
    fn anew(&self, names: Names, mut bytes: impl FnMut(&File) -> Bytes) -> Image {
        let named = |n| names.values().any(|file| *file == n);
        let files = self.files.iter().enumerate();
        let files =
            files.map(|(n, file)| if named(n) { File::holding(bytes(file)) } else { File::default() });
        Image { files: files.collect(), synced: names.clone(), names, ..Image::default() }
    }

    /// What is on the disk after a power cut.
    fn after_power_cut(&self, rng: &mut fastrand::Rng) -> Image {
        let mut names = self.synced.clone();
        self.pending.iter().filter(|_| rng.bool()).for_each(|renamed| renamed.apply(&mut names));
        self.anew(names, |file| file.after_power_cut(rng))
    }
}

impl File {
    fn holding(bytes: Bytes) -> File {
        File { now: bytes.clone(), synced: bytes, pending: Vec::new() }
    }

    fn after_power_cut(&self, rng: &mut fastrand::Rng) -> Bytes {
        let mut disk = self.synced.clone();
        for pending in &self.pending {
            match pending {
                Pending::Len(len) => {
                    if rng.bool() {
                        disk.resize(*len);
                    }
                }
                Pending::Write(at, bytes) => write_some(&mut disk, *at, bytes, rng),
            }
        }
        disk
    }
}

/// Keeps all of a write, nothing, or any of its sectors.
fn write_some(disk: &mut Bytes, at: usize, bytes: &[u8], rng: &mut fastrand::Rng) {
    let torn = rng.u8(0..3);
    let mut start = 0;
    while start < bytes.len() {
        let end = ((at + start) / SECTOR * SECTOR + SECTOR - at).min(bytes.len());
        if torn == 0 || torn == 1 && rng.bool() {
            disk.write(at + start, &bytes[start..end]);
        }
        start = end;
    }
}

/// A disk with one directory; a clone is the same disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Disk(Arc<Mutex<Image>>);

impl Disk {
    fn with(image: Image) -> Self {
        Disk(Arc::new(Mutex::new(image)))
    }

    /// Opens a file, and creates it if it does not exist.
    pub(crate) fn open(&self, name: &str) -> io::Result<Opened> {
        let mut image = self.image();
        let file = match image.names.get(name) {
            Some(file) => *file,
            None => {
                let file = image.files.len();
                image.files.push(File::default());
                image.name(Renamed { gone: None, now: Some((name.to_owned(), file)) })?;
                file
            }
        };
        Ok(Opened { disk: self.clone(), file, is_tables: name == TABLES })
    }

    /// Sets what to run before each operation on the tables, or stops that.
    pub(crate) fn between(&self, work: Option<Arc<dyn Fn() + Send + Sync>>) {
        self.image().between = work.map(Between);
    }

    /// Cuts the power after this many more operations.
    pub(crate) fn fuse(self, operations: Option<u64>) -> Self {
        self.image().fuse = operations;
        self
    }

    /// Lets this many more writes succeed, or all. Later ones write half of their bytes, and find no room.
    pub(crate) fn set_room(&self, writes: Option<u64>) {
        self.image().room = writes;
    }

    /// Sets whether syncs report that there is no room, as on a network file system.
    pub(crate) fn refuse_syncs(&self, refuses: bool) {
        self.image().refuses_syncs = refuses;
    }

    /// Starts to record what a power cut during each operation would leave.
    pub(crate) fn record_cuts(&self, seed: u64) {
        self.image().cuts = Some((fastrand::Rng::with_seed(seed), Vec::new()));
    }

    /// The disks that were [recorded](Self::record_cuts) since the last call.
    pub(crate) fn take_cuts(&self) -> Vec<Disk> {
        let cuts = self.image().cuts.as_mut().map(|(_, cuts)| std::mem::take(cuts));
        cuts.into_iter().flatten().map(Disk::with).collect()
    }

    /// What a power cut would leave now. This disk goes on working.
    pub(crate) fn if_power_were_cut(&self, rng: &mut fastrand::Rng) -> Disk {
        Disk::with(self.image().after_power_cut(rng))
    }

    /// Makes syncs return before anything is durable.
    pub(crate) fn lying(self) -> Self {
        self.image().lies = true;
        self
    }

    /// The most bytes in the tables that a single sync made durable, since the last call.
    pub(crate) fn largest_sync(&self) -> usize {
        std::mem::take(&mut self.image().largest_sync)
    }

    /// Cuts the power now, unless a cut is already planned.
    pub(crate) fn power_off(&self) {
        self.image().fuse.get_or_insert(0);
    }

    /// Cuts the power and returns the disk as it is afterwards.
    pub(crate) fn cut_power(&self, rng: &mut fastrand::Rng) -> Disk {
        let mut image = self.image();
        image.fuse = Some(0);
        Disk::with(image.after_power_cut(rng))
    }

    /// Copies the content to another disk, all of it synced, as the next program finds it if this one is killed.
    pub(crate) fn copy(&self) -> Disk {
        let image = self.image();
        Disk::with(image.anew(image.names.clone(), |file| file.now.clone()))
    }

    fn image(&self) -> MutexGuard<'_, Image> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Directory for Disk {
    fn lock(&self) -> Option<std::fs::File> {
        None // only one program may have it open
    }

    fn has(&self, name: &str) -> bool {
        self.image().names.contains_key(name)
    }

    fn file(&self, name: &str) -> io::Result<Box<dyn StorageBackend>> {
        Ok(Box::new(self.open(name)?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut image = self.image();
        let file = *image.names.get(from).ok_or(io::ErrorKind::NotFound)?;
        image.name(Renamed { gone: Some(from.to_owned()), now: Some((to.to_owned(), file)) })
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.image().name(Renamed { gone: Some(name.to_owned()), now: None })
    }

    fn sync(&self) -> io::Result<()> {
        let mut image = self.image();
        image.burn()?;
        if !image.lies {
            image.pending.clear();
            image.synced = image.names.clone();
        }
        Ok(())
    }
}

/// An open file; a clone is the same file.
#[derive(Clone, Debug)]
pub(crate) struct Opened {
    disk: Disk,
    file: usize,
    is_tables: bool,
}

impl Opened {
    fn let_others_work(&self) {
        let between = self.is_tables.then(|| self.disk.image().between.clone());
        if let Some(Between(work)) = between.flatten() {
            work();
        }
    }
}

impl StorageBackend for Opened {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.disk.image().files[self.file].now.len() as u64)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        let image = self.disk.image();
        let bytes = &image.files[self.file].now;
        if bytes.len() < offset as usize + out.len() {
            return Err(BackendError::Io(io::ErrorKind::UnexpectedEof.into()));
        }
        bytes.read(offset as usize, out);
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.let_others_work();
        let mut image = self.disk.image();
        image.burn()?;
        if len as usize > image.files[self.file].now.len() {
            image.take_room()?;
        }
        let file = &mut image.files[self.file];
        file.now.resize(len as usize);
        file.pending.push(Pending::Len(len as usize));
        Ok(())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.let_others_work();
        let mut image = self.disk.image();
        image.burn()?;
        if image.refuses_syncs {
            return Err(BackendError::Io(io::ErrorKind::StorageFull.into()));
        }
        if !image.lies {
            let file = &image.files[self.file];
            let written =
                |pending: &Pending| if let Pending::Write(_, bytes) = pending { bytes.len() } else { 0 };
            let size = file.pending.iter().map(written).sum();
            if self.is_tables {
                image.largest_sync = image.largest_sync.max(size);
            }
            let file = &mut image.files[self.file];
            (file.synced, file.pending) = (file.now.clone(), Vec::new());
        }
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.let_others_work();
        let mut image = self.disk.image();
        let (at, end) = (offset as usize, offset as usize + data.len());
        if image.files[self.file].now.len() < end {
            return Err(BackendError::Io(io::ErrorKind::UnexpectedEof.into()));
        }
        let room = image.take_room();
        let data = if room.is_ok() { data } else { &data[..data.len() / 2] };
        // The power may be cut in the middle, so a part may still be written.
        image.files[self.file].pending.push(Pending::Write(at, data.to_vec()));
        image.burn()?;
        image.files[self.file].now.write(at, data);
        Ok(room?)
    }
}
