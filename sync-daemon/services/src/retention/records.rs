//! The side records of retention on a shared store. Numbers in keys are big-endian, and those in values are varints.
//!
//! | key | value |
//! |---|---|
//! | `s` | the [`State`] |
//! | `m`, name | the document's [`Tracked`] marks |
//! | `d`, time, name | nothing; the key says when the document is due |
//! | `n`, number, time | a [`Notice`] |

use crdt::codec::{Reader, Writer};
use crdt::sync::{DocId, Kind};
use crdt::{ReplicaId, VersionVector};
use sync_daemon_store::embedded::retention::marks::Marks;
use sync_daemon_store::feed::Cursor;
use sync_daemon_store::storage::{SideScan, SideWrite, Space};

pub(super) const STATE: &[u8] = b"s";
const MARKS: &[u8] = b"m";
pub(super) const DUE: &[u8] = b"d";
pub(super) const NOTICES: &[u8] = b"n";

/// How many records or changes are read at once.
pub(super) const PAGE: usize = 256;

/// A page of the records with a prefix.
pub(super) fn scan(prefix: &[u8], after: Option<Vec<u8>>, with_values: bool) -> SideScan {
    SideScan { space: Space::Retention, prefix: prefix.to_vec(), after, limit: PAGE, with_values }
}

pub(super) fn put(key: Vec<u8>, value: Vec<u8>) -> SideWrite {
    SideWrite::Put(Space::Retention, key, value)
}

pub(super) fn delete(key: Vec<u8>) -> SideWrite {
    SideWrite::Delete(Space::Retention, key)
}

/// How far the job has come. All its writes compare and set this record.
#[derive(Clone, Debug, Default)]
pub(super) struct State {
    /// The shared clock: the milliseconds that the daemons have seen pass while they had the job.
    pub(super) time: u64,
    /// How many notices have been written.
    pub(super) notices: u64,
    /// The checksum of the periods with which the feed was read, and how far it was read.
    pub(super) periods: u64,
    pub(super) cursor: Option<Cursor>,
}

impl State {
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut w = Writer::new();
        for number in [self.time, self.notices, self.periods] {
            w.u64(number);
        }
        w.str(&self.cursor.as_ref().map(Cursor::to_string).unwrap_or_default());
        seal(w)
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let mut r = unseal(bytes)?;
        let (time, notices, periods) = (r.u64().ok()?, r.u64().ok()?, r.u64().ok()?);
        Some(State { time, notices, periods, cursor: r.str().ok()?.parse().ok() })
    }
}

/// What is known of a document that has events which were not trimmed yet.
#[derive(Debug)]
pub(super) struct Tracked {
    pub(super) kind: Kind,
    /// The time in its key among the due documents.
    pub(super) due: u64,
    /// The version that the marks account for.
    pub(super) seen: VersionVector,
    pub(super) marks: Marks,
}

impl Tracked {
    pub(super) fn new(kind: Kind) -> Self {
        Tracked { kind, due: 0, seen: VersionVector::new(), marks: Marks::default() }
    }

    pub(super) fn key(doc: &DocId) -> Vec<u8> {
        [MARKS, doc.as_str().as_bytes()].concat()
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut w = Writer::new();
        w.u8(self.kind.0);
        w.u64(self.due);
        write_version(&mut w, &self.seen);
        w.raw(&self.marks.to_bytes());
        seal(w)
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let mut r = unseal(bytes)?;
        let (kind, due, seen) = (Kind(r.u8().ok()?), r.u64().ok()?, read_version(&mut r)?);
        Some(Tracked { kind, due, seen, marks: Marks::from_bytes(r.raw(r.remaining()).ok()?).ok()? })
    }
}

pub(super) fn due_key(time: u64, doc: &DocId) -> Vec<u8> {
    [DUE, &time.to_be_bytes(), doc.as_str().as_bytes()].concat()
}

pub(super) fn parse_due_key(key: &[u8]) -> Option<(u64, DocId)> {
    let (time, name) = key.strip_prefix(DUE)?.split_first_chunk()?;
    Some((u64::from_be_bytes(*time), std::str::from_utf8(name).ok()?.parse().ok()?))
}

/// Tells all daemons that a document was trimmed in the store.
#[derive(Clone, Debug)]
pub(super) struct Notice {
    pub(super) doc: DocId,
    pub(super) before: VersionVector,
    /// How much was erased; `None` if the stored document had nothing to drop.
    pub(super) erased: Option<u64>,
}

impl Notice {
    /// The number puts the notices in the order of their commits. The time tells a notice from a later one with the
    /// same number, in a database that has gone back.
    pub(super) fn key(number: u64, time: u64) -> Vec<u8> {
        [NOTICES, &number.to_be_bytes(), &time.to_be_bytes()].concat()
    }

    pub(super) fn time_of(key: &[u8]) -> u64 {
        key.last_chunk().copied().map_or(0, u64::from_be_bytes)
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut w = Writer::new();
        w.str(self.doc.as_str());
        write_version(&mut w, &self.before);
        w.u64(self.erased.map_or(0, |erased| erased.saturating_add(1)));
        seal(w)
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let mut r = unseal(bytes)?;
        let (doc, before) = (r.str().ok()?.parse().ok()?, read_version(&mut r)?);
        Some(Notice { doc, before, erased: r.u64().ok()?.checked_sub(1) })
    }
}

/// Appends a checksum, because a damaged time or version could trim a document early.
fn seal(w: Writer) -> Vec<u8> {
    let mut bytes = w.into_body();
    bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
    bytes
}

fn unseal(bytes: &[u8]) -> Option<Reader<'_>> {
    let (body, sum) = bytes.split_last_chunk()?;
    (crc32fast::hash(body) == u32::from_le_bytes(*sum)).then(|| Reader::new(body, &[]))
}

fn write_version(w: &mut Writer, version: &VersionVector) {
    w.u64(version.len() as u64);
    for (id, seq) in version.iter() {
        w.raw(id.as_bytes());
        w.u64(seq);
    }
}

fn read_version(r: &mut Reader<'_>) -> Option<VersionVector> {
    let count = r.count(17).ok()?;
    let entry = |_| {
        let id = u128::from_be_bytes(r.raw(16).ok()?.try_into().ok()?);
        Some((ReplicaId::from_u128(id), r.u64().ok()?))
    };
    (0..count).map(entry).collect()
}
