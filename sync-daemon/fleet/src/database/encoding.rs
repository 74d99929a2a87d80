//! The encodings of versions and deltas in the tables. The bus uses them too.

use std::sync::Arc;

use crdt::{Delta, ReplicaId, VersionVector};

/// 24 bytes for each replica: its id, and the number of its last event, big-endian.
pub(crate) fn encode_version(version: &VersionVector) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(24 * version.len());
    for (replica, seq) in version.iter() {
        bytes.extend(replica.as_bytes());
        bytes.extend(seq.to_be_bytes());
    }
    bytes
}

/// Decodes any number of versions in a row, and merges them.
pub(crate) fn decode_version(mut bytes: &[u8]) -> Option<VersionVector> {
    let mut entries = Vec::with_capacity(bytes.len() / 24);
    while !bytes.is_empty() {
        let (replica, rest) = bytes.split_first_chunk()?;
        let (seq, rest) = rest.split_first_chunk()?;
        entries.push((ReplicaId::from_u128(u128::from_be_bytes(*replica)), u64::from_be_bytes(*seq)));
        bytes = rest;
    }
    entries.sort_unstable_by(|a, b| a.0.cmp(&b.0).then(b.1.cmp(&a.1)));
    entries.dedup_by_key(|(replica, _)| *replica);
    Some(entries.into_iter().collect())
}

/// Each delta follows its length and its CRC-32, both as four big-endian bytes.
pub(crate) fn encode_deltas(deltas: &[Arc<Delta>]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for delta in deltas.iter().map(|delta| delta.to_bytes()) {
        bytes.extend((delta.len() as u32).to_be_bytes());
        bytes.extend(crc32fast::hash(&delta).to_be_bytes());
        bytes.extend(delta);
    }
    bytes
}

pub(crate) fn decode_deltas(mut bytes: &[u8]) -> Option<Vec<Delta>> {
    let mut deltas = Vec::new();
    while !bytes.is_empty() {
        let (length, rest) = bytes.split_first_chunk()?;
        let (checksum, rest) = rest.split_first_chunk()?;
        let (delta, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
        deltas.push(
            Delta::from_bytes(delta)
                .ok()
                .filter(|_| crc32fast::hash(delta) == u32::from_be_bytes(*checksum))?,
        );
        bytes = rest;
    }
    Some(deltas)
}
