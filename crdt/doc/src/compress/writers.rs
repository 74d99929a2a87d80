//! [`Writers`]: the replica table of a block in a compact file, which names each writer only once, in its version.
//!
//! ```text
//! table = 0  id*          some are not in the version
//!       | 1  distance*    their positions in the version, each counted from the one before
//!       | 2  byte*        a bit for each position
//! ```
//!
//! A new writer shifts those positions. A save then writes the table of each block again, and copies the rest of it.

use std::sync::Arc;

use crdt_core::ReplicaId;
use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::internal::read_id;
use smallvec::SmallVec;

const IDS: u8 = 0;
const DISTANCES: u8 = 1;
const BITS: u8 = 2;

/// The writers of a file, sorted.
pub(crate) type AllWriters = Arc<[ReplicaId]>;

#[derive(Clone, Debug)]
pub(super) enum Writers {
    Ids(Arc<[ReplicaId]>),
    /// The table as it is in a file.
    Positions(SmallVec<u8, 16>, AllWriters),
}

impl Writers {
    pub(super) fn decode(r: &mut Reader<'_>, all: &AllWriters) -> Result<Writers, DecodeError> {
        let table = r.bytes()?;
        let Some((&IDS, ids)) = table.split_first() else {
            return Ok(Writers::Positions(SmallVec::from(table), Arc::clone(all)));
        };
        let mut r = Reader::new(ids, &[]);
        let mut ids = Vec::new();
        while r.remaining() > 0 {
            ids.push(read_id(&mut r)?);
        }
        Ok(Writers::Ids(ids.into()))
    }

    pub(super) fn ids(&self) -> Result<Vec<ReplicaId>, DecodeError> {
        match self {
            Writers::Ids(ids) => Ok(ids.to_vec()),
            Writers::Positions(table, all) => select(table, all),
        }
    }
}

/// The items at the positions that a table lists.
fn select<T: Copy>(table: &[u8], items: &[T]) -> Result<Vec<T>, DecodeError> {
    const UNKNOWN: DecodeError = DecodeError::Invalid { at: 0, what: "a block names an unknown writer" };
    let mut r = Reader::new(table, &[]);
    let mut selected = Vec::with_capacity(table.len());
    match r.u8()? {
        DISTANCES => {
            let mut position = 0_i64;
            while r.remaining() > 0 {
                position = position.saturating_add(r.i64()?);
                let item = usize::try_from(position).ok().and_then(|position| items.get(position));
                selected.push(*item.ok_or(UNKNOWN)?);
            }
        }
        BITS => {
            for (index, byte) in r.raw(r.remaining())?.iter().enumerate() {
                let mut bits = *byte;
                while bits != 0 {
                    let position = index.saturating_mul(8) | bits.trailing_zeros() as usize;
                    selected.push(*items.get(position).ok_or(UNKNOWN)?);
                    bits &= bits - 1;
                }
            }
        }
        _ => return Err(r.invalid("unknown kind of replica table")),
    }
    Ok(selected)
}

/// Writes the tables of blocks for a new file.
#[derive(Debug)]
pub(crate) struct Numbering<'a> {
    all: &'a [ReplicaId],
    /// The writers of the file from which blocks are being copied, and their new positions.
    old: AllWriters,
    moved: Vec<Option<usize>>,
}

impl<'a> Numbering<'a> {
    pub(crate) fn new(all: &'a [ReplicaId]) -> Self {
        Numbering { all, old: Arc::default(), moved: Vec::new() }
    }

    pub(super) fn encode(&mut self, writers: &Writers) -> Result<Vec<u8>, DecodeError> {
        let mut w = Writer::new();
        let Some(positions) = self.positions(writers)? else {
            w.u8(IDS);
            for id in writers.ids()? {
                w.raw(id.as_bytes());
            }
            return Ok(w.into_body());
        };
        let bytes_of_bits = self.all.len().div_ceil(8);
        if bytes_of_bits < positions.len() && positions.is_sorted_by(|a, b| a < b) {
            let mut bits = vec![0; bytes_of_bits];
            for position in positions {
                bits[position / 8] |= 1 << (position % 8);
            }
            w.u8(BITS);
            w.raw(&bits);
        } else {
            w.u8(DISTANCES);
            let mut previous = 0;
            for position in positions {
                w.i64(position as i64 - previous);
                previous = position as i64;
            }
        }
        Ok(w.into_body())
    }

    /// Returns `None` if a writer is not in the new file.
    fn positions(&mut self, writers: &Writers) -> Result<Option<Vec<usize>>, DecodeError> {
        let position = |id| self.all.binary_search(id).ok();
        match writers {
            Writers::Ids(ids) => Ok(ids.iter().map(position).collect()),
            Writers::Positions(table, old) => {
                if !Arc::ptr_eq(old, &self.old) {
                    self.moved = old.iter().map(position).collect();
                    self.old = Arc::clone(old);
                }
                Ok(select(table, &self.moved)?.into_iter().collect())
            }
        }
    }
}
