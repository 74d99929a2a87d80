//! The form of a batch of side writes in the log.
//!
//! The record's body has, for each write, the length of the stored key, the key, the length of the value, and
//! the value. The lengths take 4 bytes, little-endian. A deletion has the length [`DELETION`] and no value.

use std::sync::{Arc, LazyLock};

use crdt::Delta;
use crdt::sync::DocId;

use crate::embedded::SIDE;
use crate::storage::{Record, SideWrite};

const DELETION: u32 = u32::MAX;

/// Every record in the log has a name. This one has no meaning, and does not keep a document from having it too.
#[allow(clippy::expect_used)] // The name is a constant.
static NAME: LazyLock<DocId> = LazyLock::new(|| ".side".parse().expect("it is a valid name"));

/// How many bytes a write takes in a record.
pub(super) fn size(write: &SideWrite) -> usize {
    9 + match write {
        SideWrite::Put(_, key, value) => key.len() + value.len(),
        SideWrite::Delete(_, key) => key.len(),
    }
}

pub(in crate::embedded) fn to_record(writes: &[SideWrite]) -> Record {
    let mut body = Vec::with_capacity(writes.iter().map(size).sum());
    for write in writes {
        let (key, value) = match write {
            SideWrite::Put(space, key, value) => (space.key(key), Some(value.as_slice())),
            SideWrite::Delete(space, key) => (space.key(key), None),
        };
        for field in [Some(key.as_slice()), value] {
            body.extend(field.map_or(DELETION, |field| field.len() as u32).to_le_bytes());
            body.extend_from_slice(field.unwrap_or_default());
        }
    }
    Record { doc: NAME.clone(), kind: SIDE, delta: Arc::new(Delta { body, ..Delta::default() }), stamp: None }
}

/// The stored keys in a record's body, and their new values.
pub(super) fn writes(mut body: &[u8]) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
    let mut field = move || {
        let (len, rest) = body.split_first_chunk()?;
        let len = Some(u32::from_le_bytes(*len)).filter(|len| *len != DELETION);
        let (field, rest) = rest.split_at_checked(len.unwrap_or(0) as usize)?;
        body = rest;
        Some(len.map(|_| field))
    };
    std::iter::from_fn(move || Some((field()??, field()?)))
}
