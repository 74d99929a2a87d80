//! The write-ahead log: the file format of the latest records, which are not in the tables yet.
//!
//! A transaction on the tables writes a dozen pages all over their file, whereas a commit to the log is one
//! write and one fsync into preallocated space. The log has two halves, each a file of fixed size. When one
//! is full, writing continues in the other, while a checkpoint moves the full one into the tables so that it
//! can be reused.
//!
//! Each reuse gives a half a new *generation*, a random number that the tables record too. Anything with
//! another generation is a leftover record, or document content that imitates a record, and is ignored.
//!
//! After each fsync, the half's header records the offset up to which it is durable. An invalid record before
//! that offset is damage. An invalid record after it is a torn write that was never acknowledged, and ends
//! the log.

mod backlog;
pub(super) mod replay;
pub(super) mod writer;

use std::io;

use crdt::Delta;
use crdt::codec::{Reader, Writer};
use crdt::sync::Kind;
use redb::StorageBackend;

use crate::feed::Stamp;
use crate::storage::Record;

/// The size of a half.
pub(super) const LOG_BYTES: u64 = 1 << 20;
/// The space for one copy of the header. There are two, so that damage to one costs nothing.
const HEADER: usize = 64;
/// Where the first record begins.
pub(super) const START: usize = 2 * HEADER;
/// The size of a record's head: generation, two lengths and two checksums.
const HEAD: usize = 24;
/// Is added to the length of the name in a record that has a stamp. Those of format 10 and earlier have none.
const STAMPED: u16 = 0x8000;

/// Both files of a log.
pub(super) type Halves = [Box<dyn StorageBackend>; 2];

/// The generations of the halves, as the tables record them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Generations {
    pub(super) older: u64,
    pub(super) next: u64,
    /// The serial number of `next`; that of `older` is one less. It is 0 until the log is first used.
    pub(super) turn: u64,
}

impl Generations {
    /// The generations of a store whose log was never used.
    pub(super) fn unused() -> Self {
        Generations { older: fastrand::u64(..), next: fastrand::u64(..), turn: 0 }
    }

    /// The generations after the older half has been moved into the tables.
    pub(super) fn advanced(self) -> Self {
        Generations { older: self.next, next: fastrand::u64(..), turn: self.turn.saturating_add(1) }
    }
}

/// The start of a half.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    /// The id of the store that the file belongs to.
    pub(super) store: u64,
    pub(super) generation: u64,
    /// The serial number of the generation.
    pub(super) turn: u64,
    /// The offset up to which the records are durable.
    pub(super) synced: u64,
}

impl Header {
    /// The first intact copy in the bytes of a half.
    pub(super) fn read(bytes: &[u8]) -> Option<Self> {
        bytes.as_chunks::<HEADER>().0.iter().take(2).find_map(|copy| {
            let (fields, sum) = copy.split_last_chunk()?;
            let field = |n: usize| fields.get(8 * n..)?.first_chunk().copied().map(u64::from_le_bytes);
            let header =
                Header { store: field(0)?, generation: field(1)?, turn: field(2)?, synced: field(3)? };
            (crc32fast::hash(fields) == u32::from_le_bytes(*sum)).then_some(header)
        })
    }

    pub(super) fn to_bytes(self) -> Vec<u8> {
        let mut copy = [self.store, self.generation, self.turn, self.synced].map(u64::to_le_bytes).concat();
        copy.resize(HEADER - 4, 0);
        copy.extend(crc32fast::hash(&copy).to_le_bytes());
        copy.repeat(2)
    }
}

/// All bytes of a file.
pub(super) fn contents(file: &dyn StorageBackend) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; file.len()? as usize];
    file.read(0, &mut bytes)?;
    Ok(bytes)
}

/// Makes sure that the records behind a half's `synced` offset are on the disk. A program that was killed, or whose
/// fsync failed, may have left them only in the system's cache. They count as durable from now on, even if the disk
/// is too full for the tables.
pub(super) fn secure_tail(file: &dyn StorageBackend, bytes: &[u8], header: Header) -> io::Result<()> {
    let (start, mut end) = (header.synced as usize, header.synced as usize);
    while let Some((.., next)) = record_at(bytes, header.generation, end) {
        end = next;
    }
    match bytes.get(start..end) {
        None | Some([]) => Ok(()),
        Some(tail) => {
            file.write(header.synced, tail)?;
            Ok(file.sync_data()?)
        }
    }
}

/// Half of a log, open for writing.
#[derive(Debug)]
pub(super) struct WalFile {
    disk: Box<dyn StorageBackend>,
    header: Header,
    /// Where the next record goes, and the length of the file.
    at: u64,
    len: u64,
    /// The intended length of the file.
    size: u64,
    /// The next bytes to write; kept for its capacity.
    buffer: Vec<u8>,
}

impl WalFile {
    /// Opens a half of the store with this id, extends it to its full size, and gives it a header unless it `has_header`. It
    /// must be [restarted](Self::restart) before it takes records.
    pub(super) fn open(
        disk: Box<dyn StorageBackend>,
        size: u64,
        store: u64,
        has_header: bool,
    ) -> io::Result<Self> {
        let (len, size) = (disk.len()?, size.max(START as u64));
        let header = Header { store, generation: 0, turn: 0, synced: 0 };
        if len < size {
            // Write zeros, so that later writes need no new space.
            disk.set_len(size)?;
            disk.write(len, &vec![0; (size - len) as usize])?;
        }
        if !has_header {
            disk.write(0, &header.to_bytes())?;
        }
        if len < size || !has_header {
            disk.sync_data()?;
        }
        Ok(WalFile { disk, header, at: START as u64, len: len.max(size), size, buffer: Vec::new() })
    }

    /// Reuses the half, once all its records are in the tables.
    pub(super) fn restart(&mut self, generation: u64, turn: u64) -> io::Result<()> {
        self.at = START as u64;
        self.header = Header { generation, turn, synced: self.at, ..self.header };
        self.disk.write(0, &self.header.to_bytes())?;
        if self.buffer.capacity() as u64 > self.size {
            self.buffer = Vec::new(); // it may have held a record larger than the log
        }
        if self.len > self.size {
            self.disk.set_len(self.size)?;
            self.len = self.size;
        }
        Ok(())
    }

    /// Overwrites the old records of a half that was just [restarted](Self::restart), as they may have content
    /// that is to be trimmed.
    pub(super) fn wipe(&mut self) -> io::Result<()> {
        Ok(self.disk.write(self.at, &vec![0; self.len.saturating_sub(self.at) as usize])?)
    }

    /// Prepares records for writing. Returns whether there is room; an empty half has room for any.
    pub(super) fn stage<'a>(&mut self, records: impl Iterator<Item = &'a Record>) -> bool {
        self.buffer.clear();
        for record in records {
            let offset = self.at + self.buffer.len() as u64;
            seal(&mut self.buffer, self.header.generation, offset, &content(record), record.delta.body.len());
        }
        self.at == START as u64 || self.at + self.buffer.len() as u64 <= self.size
    }

    /// Writes the prepared records. They are durable after [`sync`](Self::sync).
    pub(super) fn write(&mut self) -> io::Result<()> {
        let after = self.at + self.buffer.len() as u64;
        if after > self.len {
            self.disk.set_len(after)?;
            self.len = after;
        }
        self.disk.write(self.at, &self.buffer)?;
        self.at = after;
        Ok(())
    }

    /// Returns once everything written is durable. The header says so afterwards, and is itself synced by the next call.
    pub(super) fn sync(&mut self) -> io::Result<()> {
        self.disk.sync_data()?;
        self.header.synced = self.at;
        Ok(self.disk.write(0, &self.header.to_bytes())?)
    }
}

/// The content of a record: the length of the name in two bytes, the stamp if there is one, the name, the kind, and the delta,
/// which ends with its body.
pub(super) fn content(record: &Record) -> Vec<u8> {
    let name = record.doc.as_str().as_bytes();
    let mut w = Writer::with_capacity(record.delta.body.len() + name.len() + 128);
    w.raw(&(name.len() as u16 | record.stamp.as_ref().map_or(0, |_| STAMPED)).to_le_bytes());
    record.stamp.iter().for_each(|stamp| stamp.write(&mut w));
    for part in [name, &[record.kind.0], &record.delta.to_bytes()] {
        w.raw(part);
    }
    w.into_body()
}

/// Appends the record that will stand at `offset` in the file. The *label* is the content without its last `body` bytes. It has
/// a checksum of its own, so that a record with a damaged body still says which edits of which document it had.
pub(super) fn seal(out: &mut Vec<u8>, generation: u64, offset: u64, content: &[u8], body: usize) {
    let (label, body) = content.split_at(content.len().saturating_sub(body));
    out.extend(generation.to_le_bytes());
    out.extend((label.len() as u32).to_le_bytes());
    out.extend((body.len() as u32).to_le_bytes());
    out.extend(label_sum(generation, offset, label, body.len()).to_le_bytes());
    out.extend(crc32fast::hash(body).to_le_bytes());
    out.extend_from_slice(content);
}

fn label_sum(generation: u64, offset: u64, label: &[u8], body: usize) -> u32 {
    let mut sum = crc32fast::Hasher::new();
    for number in [generation, offset, body as u64] {
        sum.update(&number.to_le_bytes());
    }
    sum.update(label);
    sum.finalize()
}

/// What was read of a log.
#[derive(Debug, Default)]
pub(super) struct Scan {
    /// The intact records, in order.
    pub(super) records: Vec<Record>,
    /// Durable records whose body is damaged. Their name, kind and spans are right.
    pub(super) damaged: Vec<Record>,
    /// Why records of unknown documents are lost, if any are.
    pub(super) lost: Option<String>,
}

impl Scan {
    /// Reads the records of a generation in the half named `file`, which are durable up to the offset `synced`.
    pub(super) fn read(&mut self, file: &str, bytes: &[u8], generation: u64, synced: usize) {
        let mut at = START;
        loop {
            at = match record_at(bytes, generation, at) {
                Some((record, true, end)) => {
                    self.records.push(record);
                    end
                }
                _ if at >= synced => return,
                Some((record, false, end)) => {
                    self.damaged.push(record);
                    end
                }
                None => {
                    let fault = if bytes.len() < synced { "truncated" } else { "damaged" };
                    self.lost.get_or_insert_with(|| {
                        format!("{file} is {fault}, and durable edits in it are lost")
                    });
                    let mut later = at + 1..synced.min(bytes.len());
                    later.find(|at| record_at(bytes, generation, *at).is_some()).unwrap_or(synced)
                }
            };
        }
    }
}

/// The record at an offset if its label is intact, whether its body is intact too, and the offset of its end.
fn record_at(bytes: &[u8], generation: u64, at: usize) -> Option<(Record, bool, usize)> {
    let (head, rest) = bytes.get(at..)?.split_at_checked(HEAD)?;
    let head = head.strip_prefix(&generation.to_le_bytes())?;
    let field = |n: usize| head.get(4 * n..)?.first_chunk().copied().map(u32::from_le_bytes);
    let content = rest.get(..(field(0)? as usize).checked_add(field(1)? as usize)?)?;
    let (label, body) = content.split_at_checked(field(0)? as usize)?;
    if label_sum(generation, at as u64, label, body.len()) != field(2)? {
        return None;
    }
    let (len, rest) = content.split_first_chunk()?;
    let (len, mut r) = (u16::from_le_bytes(*len), Reader::new(rest, &[]));
    let stamp = if len & STAMPED == 0 { None } else { Some(Stamp::read(&mut r).ok()?.into()) };
    let record = Record { stamp, ..parse(r.raw(r.remaining()).ok()?, usize::from(len & !STAMPED))? };
    Some((record, crc32fast::hash(body) == field(3)?, at + HEAD + content.len()))
}

/// Decodes a name of this length, a kind and a delta.
pub(super) fn parse(bytes: &[u8], name_len: usize) -> Option<Record> {
    let (name, rest) = bytes.split_at_checked(name_len)?;
    let (kind, delta) = rest.split_first()?;
    let doc = std::str::from_utf8(name).ok()?.parse().ok()?;
    Some(Record { doc, kind: Kind(*kind), delta: Delta::from_bytes(delta).ok()?.into(), stamp: None })
}
