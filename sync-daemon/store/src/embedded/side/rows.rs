//! The tables of the side records.
//!
//! A small value is stored in its row. A larger one is stored in chunks, because redb would round it up to a power
//! of two, and would read it along with its neighbors.

use redb::{ReadTransaction, WriteTransaction};

use super::batch;
use crate::embedded::compact::install::PIECE_BYTES;
use crate::embedded::recovery::rebuild::Target;
use crate::embedded::tables::checksum::{Definition, Writable};
use crate::embedded::tables::{self, META};
use crate::embedded::{Error, reading};
use crate::storage::Record;

/// By space and key: the length of the value, the number of its chunks' blob or 0, and the value if it has no blob.
pub(in crate::embedded) const SIDE: Definition<&[u8], (u64, u64, &[u8])> = Definition::new("side.checked");
/// The chunks of large values, by the number of the blob and of the chunk.
pub(in crate::embedded) const BLOBS: Definition<(u64, u64), &[u8]> = Definition::new("blobs.checked");
/// The key in [`META`] of the number of the last blob.
const LAST_BLOB: &str = "blob";

/// The largest value that is stored in its row.
const INLINE_BYTES: usize = 2048;

/// The tables in a write transaction.
pub(in crate::embedded) struct Tables<'tx> {
    side: Writable<'tx, &'static [u8], (u64, u64, &'static [u8])>,
    blobs: Writable<'tx, (u64, u64), &'static [u8]>,
}

impl<'tx> Tables<'tx> {
    pub(in crate::embedded) fn open(tx: &'tx WriteTransaction) -> Result<Self, Error> {
        Ok(Tables { side: SIDE.write(tx)?, blobs: BLOBS.write(tx)? })
    }

    /// Carries out the writes in these records, and accounts for the space that they free or fill.
    pub(in crate::embedded) fn apply(
        &mut self,
        records: &[&Record],
        meta: &mut Writable<'_, &'static str, u64>,
    ) -> Result<(), Error> {
        let (mut removed, mut added) = (0, 0);
        for (key, value) in records.iter().flat_map(|record| batch::writes(&record.delta.body)) {
            let old = self.side.get(key)?.map(|row| (row.value().0, row.value().1));
            if let Some((len, blob)) = old {
                removed += key.len() + len as usize;
                if blob != 0 {
                    self.blobs.remove_range((blob, 0)..=(blob, u64::MAX))?;
                }
            }
            match value {
                Some(value) => {
                    added += key.len() + value.len();
                    self.insert(key, value, meta)?;
                }
                None => self.side.remove(key)?,
            }
        }
        tables::count_free(meta, removed, added)
    }

    fn insert(
        &mut self,
        key: &[u8],
        value: &[u8],
        meta: &mut Writable<'_, &'static str, u64>,
    ) -> Result<(), Error> {
        let len = value.len() as u64;
        if value.len() <= INLINE_BYTES {
            return self.side.insert(key, (len, 0, value)).map(drop);
        }
        let blob = meta.get(LAST_BLOB)?.map_or(0, |last| last.value()) + 1;
        meta.insert(LAST_BLOB, blob)?;
        for (n, chunk) in (0..).zip(value.chunks(PIECE_BYTES)) {
            self.blobs.insert((blob, n), chunk)?;
        }
        self.side.insert(key, (len, blob, &[])).map(drop)
    }
}

pub(super) fn get(tx: &ReadTransaction, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
    SIDE.read(tx)?.get(key)?.map(|row| value(tx, row.value())).transpose()
}

/// The value that a row stands for.
fn value(tx: &ReadTransaction, (len, blob, inline): (u64, u64, &[u8])) -> Result<Vec<u8>, Error> {
    let mut value = inline.to_vec();
    if blob != 0 {
        value.try_reserve_exact(len as usize)?;
        for chunk in BLOBS.read(tx)?.range((blob, 0)..=(blob, u64::MAX))? {
            value.extend_from_slice(chunk?.1.value());
        }
    }
    if value.len() as u64 == len { Ok(value) } else { Err("parts of a side record are missing".into()) }
}

/// The first `limit` keys from `from` on that start with `prefix` and that `keep` accepts.
pub(super) fn keys(
    tx: &ReadTransaction,
    from: &[u8],
    prefix: &[u8],
    keep: &dyn Fn(&[u8]) -> bool,
    limit: usize,
) -> Result<Vec<Vec<u8>>, Error> {
    let mut keys = Vec::new();
    for row in SIDE.read(tx)?.range(from..)? {
        let (key, _) = row?;
        if keys.len() == limit || !key.value().starts_with(prefix) {
            break;
        }
        keys.extend(keep(key.value()).then(|| key.value().to_vec()));
    }
    Ok(keys)
}

/// Copies the intact side records of a damaged database. Returns whether all were intact.
pub(in crate::embedded) fn salvage(old: &ReadTransaction, new: &Target<'_>) -> Result<bool, Error> {
    let (mut last_blob, mut has_all_values) = (0, true);
    let has_all_rows = new.fill(&SIDE, |side| {
        new.fill(&BLOBS, |blobs| {
            SIDE.salvage(old, |key, row @ (_, blob, _)| {
                let Ok(value) = reading(|| value(old, row)) else {
                    has_all_values = false;
                    return Ok(());
                };
                if blob != 0 {
                    last_blob = last_blob.max(blob);
                    (0..)
                        .zip(value.chunks(PIECE_BYTES))
                        .try_for_each(|(n, chunk)| blobs.push((blob, n), chunk))?;
                }
                side.push(key, row)
            })
        })
    })?;
    new.fill(&META, |meta| meta.push(LAST_BLOB, last_blob))?;
    Ok(has_all_rows && has_all_values)
}

/// Checks that every value is complete, and that every chunk belongs to one.
#[cfg(any(test, feature = "tools", feature = "simulation"))]
pub(in crate::embedded) fn check(tx: &ReadTransaction) -> Result<(), Error> {
    let mut chunks = 0;
    for row in SIDE.read(tx)?.iter()? {
        let (_, row) = row?;
        let len = value(tx, row.value())?.len();
        chunks += if len > INLINE_BYTES { len.div_ceil(PIECE_BYTES) as u64 } else { 0 };
    }
    if BLOBS.read(tx)?.len()? == chunks { Ok(()) } else { Err("a chunk belongs to no side record".into()) }
}
