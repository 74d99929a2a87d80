//! [`Removals`]: the removal log of a document, which is decoded from an indexed file when it is first needed.

mod blocks;
mod entry;

use std::sync::{Arc, OnceLock};

use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt_core::context::DotRanges;
use crdt_core::dots::RemovalLog;
use crdt_core::{Dot, ReplicaId, VersionVector};

use crate::compress::Compressed;
use crate::compress::file::File;
use crate::compress::file_block::FileBlock;
use blocks::Blocks;

#[derive(Clone, Debug, Default)]
pub(crate) struct Removals {
    log: OnceLock<RemovalLog>,
    /// The encoding in the file, until the log changes after it has been decoded.
    stored: Option<Arc<(Stored, Arc<File>)>>,
    /// What has been merged into `stored`.
    merged: Option<Box<RemovalLog>>,
}

#[derive(Debug)]
enum Stored {
    Whole(Compressed),
    Blocks(Blocks),
}

impl Stored {
    /// All entries, or at least those of some events. A malformed log has none.
    fn decode(&self, events: Option<&DotRanges>, file: &File) -> RemovalLog {
        let log = match (self, events) {
            (Stored::Whole(stored), _) => decode(stored, file),
            (Stored::Blocks(blocks), None) => blocks.decode(),
            (Stored::Blocks(blocks), Some(events)) => blocks.part(events, file),
        };
        file.damage().or_empty(log.and_then(|log| checked(log, file)), &|w| match self {
            Stored::Whole(stored) => stored.encode(w),
            Stored::Blocks(blocks) => blocks.stored().for_each(|block| block.encode(w)),
        })
    }
}

impl From<RemovalLog> for Removals {
    fn from(log: RemovalLog) -> Self {
        Removals { log: log.into(), ..Removals::default() }
    }
}

impl Removals {
    /// Takes what [`save`](Self::save) returned.
    pub(crate) fn load(stored: Compressed, file: &Arc<File>) -> Self {
        let stored = (!stored.is_empty()).then(|| Arc::new((Stored::Whole(stored), Arc::clone(file))));
        Removals { log: OnceLock::new(), stored, merged: None }
    }

    /// Takes what [`save_compact`](Self::save_compact) returned.
    pub(crate) fn load_compact(directory: &FileBlock, file: &Arc<File>) -> Result<Self, DecodeError> {
        let blocks = Blocks::load(directory)?;
        let stored = (!blocks.is_empty()).then(|| Arc::new((Stored::Blocks(blocks), Arc::clone(file))));
        Ok(Removals { log: OnceLock::new(), stored, merged: None })
    }

    /// Encodes the log for a compact file with this version.
    pub(crate) fn save_compact(&self, version: &VersionVector) -> FileBlock {
        let Some((Stored::Blocks(blocks), file)) = self.stored.as_deref() else {
            return Blocks::encode(self.get(), version);
        };
        blocks.updated(self.merged.as_deref().unwrap_or(&RemovalLog::default()), file, version)
    }

    /// Whether the log is in the blocks of a compact file, and has not been decoded as a whole.
    #[inline]
    pub(crate) fn is_in_blocks(&self) -> bool {
        matches!(self.stored.as_deref(), Some((Stored::Blocks(_), _))) && self.log.get().is_none()
    }

    /// Encodes the log for a file whose version has these replicas.
    pub(crate) fn save(&self, replicas: &[ReplicaId]) -> Compressed {
        match self.stored.as_deref() {
            Some((Stored::Whole(stored), file))
                if self.merged.is_none() && file.version().len() == replicas.len() =>
            {
                stored.clone()
            }
            _ if self.is_empty() => Compressed::default(),
            _ => {
                let mut w = Writer::with_table(replicas.iter().copied()).in_compact();
                self.get().encode(&mut w);
                Compressed::new(w.into_body())
            }
        }
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.log.get().map_or(self.stored.is_none(), RemovalLog::is_empty)
    }

    #[inline]
    pub(crate) fn get(&self) -> &RemovalLog {
        let decode = |(stored, file): &(Stored, Arc<File>)| stored.decode(None, file);
        self.log.get_or_init(|| {
            let mut log: RemovalLog = self.stored.as_deref().map(decode).unwrap_or_default();
            self.merged.iter().for_each(|merged| log.merge(merged));
            log
        })
    }

    /// A log that has the entries of all events that are later than the file. This decodes nothing.
    pub(crate) fn recent(&self) -> Option<&RemovalLog> {
        self.log.get().or(self.merged.as_deref())
    }

    /// Whether [`recent`](Self::recent) may lack entries that ended one of these events.
    #[inline]
    pub(crate) fn is_undecoded_for(&self, events: &DotRanges) -> bool {
        let Some((_, file)) = self.stored.as_deref().filter(|_| self.log.get().is_none()) else {
            return false;
        };
        events.iter_ranges().any(|span| file.has_some_of(span))
    }

    /// Adds the entries of a delta, without decoding the log.
    pub(crate) fn merge(&mut self, entries: &RemovalLog, forgotten: &VersionVector) {
        let is_closed = match self.stored.as_deref().filter(|_| self.log.get().is_none()) {
            // Only the whole log knows whether the entry of an old event has been replaced.
            Some((Stored::Blocks(_), file)) => !entries.iter().any(|(by, _)| file.version().contains(by)),
            stored => stored.is_some(),
        };
        let log = if is_closed { self.merged.get_or_insert_default() } else { self.get_mut() };
        log.merge_after(entries, forgotten);
    }

    /// Adds the entry of a local event.
    #[inline]
    pub(crate) fn record(&mut self, by: Dot, removed: DotRanges, forgotten: &VersionVector) {
        if !self.is_in_blocks() {
            return self.get_mut().record_after(by, removed, forgotten);
        }
        // The new entry includes those of the events that it removes, and needs no others.
        let included = self.part_in_blocks(&removed);
        let merged = self.merged.get_or_insert_default();
        merged.merge(&included);
        merged.record_after(by, removed, forgotten);
    }

    /// The stored entries of some events, unless later entries have replaced them.
    fn part_in_blocks(&self, events: &DotRanges) -> RemovalLog {
        let Some((stored, file)) = self.stored.as_deref() else { return RemovalLog::default() };
        if !events.iter_ranges().any(|span| file.has_some_of(span)) {
            return RemovalLog::default();
        }
        let unreplaced = self.merged.as_ref().map(|merged| events.without(merged.replaced()));
        stored.decode(unreplaced.as_ref().or(Some(events)), file)
    }

    #[inline]
    pub(crate) fn get_mut(&mut self) -> &mut RemovalLog {
        if self.stored.is_some() || self.log.get_mut().is_none() {
            self.get();
            (self.stored, self.merged) = (None, None);
        }
        self.log.get_mut().unwrap_or_else(|| unreachable!("the log has just been decoded"))
    }

    /// The entries of these events. The log is not decoded for events that are later than its file.
    #[inline]
    pub(crate) fn part(&self, wanted: &DotRanges) -> RemovalLog {
        if self.is_empty() { RemovalLog::default() } else { self.nonempty_part(wanted) }
    }

    fn nonempty_part(&self, wanted: &DotRanges) -> RemovalLog {
        match self.stored.as_deref() {
            Some((_, file)) if !wanted.iter_ranges().any(|span| file.has_some_of(span)) => {
                self.recent().map(|log| log.part(wanted)).unwrap_or_default()
            }
            _ if self.is_in_blocks() => {
                let mut part = self.part_in_blocks(wanted);
                if let Some(merged) = &self.merged {
                    part.merge(&merged.part(wanted));
                }
                part
            }
            _ => self.get().part(wanted),
        }
    }
}

fn decode(stored: &Compressed, file: &File) -> Result<RemovalLog, DecodeError> {
    let (bytes, replicas): (_, Vec<_>) =
        (stored.unpack()?, file.version().iter().map(|(id, _)| id).collect());
    let mut r = Reader::new(&bytes, &replicas).in_compact();
    let log = RemovalLog::decode(&mut r)?;
    r.end().map(|()| log)
}

fn checked(log: RemovalLog, file: &File) -> Result<RemovalLog, DecodeError> {
    let is_remembered = |by| file.version().contains(by) && !file.horizon().contains(by);
    if !log.removed().within(file.version()) || !log.iter().all(|(by, _)| is_remembered(by)) {
        return Err(DecodeError::Invalid { at: 0, what: "a removal refers to an unknown event" });
    }
    Ok(log)
}
