//! Versions and ranges of events as opaque bytes, which the store and the tabs compare after each edit. A version as a
//! JavaScript object would cost a string for each replica that has ever written.
//!
//! The bytes are a delta without a body. A version is the spans that start at the first event of each replica.

use crdt::internal::sorted::SortedSet;
use crdt::sync::Deleted;
use crdt::{Delta, Replicated, Span, VersionVector};
use js_sys::Uint8Array;
use wasm_bindgen::prelude::*;

use crate::convert::parse_replica;
use crate::doc::RawDoc;
use crate::error::{Result, error};

pub(crate) fn encode_spans(spans: Vec<Span>) -> Vec<u8> {
    Delta { spans, ..Delta::default() }.to_bytes()
}

pub(crate) fn decode(bytes: &[u8]) -> Result<Vec<Span>> {
    Delta::from_bytes(bytes).map(|delta| delta.spans).map_err(error)
}

pub(crate) fn encode_version(version: &VersionVector) -> Vec<u8> {
    encode_spans(version.since(&VersionVector::new()).collect())
}

/// The version at which the spans end.
pub(crate) fn decode_version(bytes: &[u8]) -> Result<VersionVector> {
    Ok(decode(bytes)?.iter().map(|span| (span.replica, span.to)).collect())
}

#[wasm_bindgen(js_name = versionOf)]
pub fn version_of(doc: &RawDoc) -> Vec<u8> {
    encode_version(doc.read().version())
}

/// The events that a document has written under its present id.
#[wasm_bindgen(js_name = ownVersionOf)]
pub fn own_version_of(doc: &RawDoc) -> Vec<u8> {
    let doc = doc.read();
    encode_version(&doc.version().iter().filter(|(replica, _)| *replica == doc.author()).collect())
}

/// The events in a delta. Throws if the delta is damaged.
#[wasm_bindgen(js_name = spansOf)]
pub fn spans_of(delta: &[u8]) -> Result<Vec<u8>> {
    decode(delta).map(encode_spans)
}

/// The latest version that these spans cover together without a gap.
#[wasm_bindgen(js_name = joinSpans)]
pub fn join_spans(parts: Vec<Uint8Array>) -> Result<Vec<u8>> {
    let mut spans = SortedSet::new();
    for part in parts {
        spans.extend(decode(&part.to_vec())?.iter().map(|span| (span.replica, span.after, span.to)));
    }
    let mut version = VersionVector::new();
    for (replica, after, to) in spans {
        if after <= version.get(replica) {
            version.advance(replica, to);
        }
    }
    Ok(encode_version(&version))
}

#[wasm_bindgen]
pub fn covers(version: &[u8], spans: &[u8]) -> Result<bool> {
    Ok(decode_version(version)?.covers(&decode_version(spans)?))
}

/// A version with one more event, by a replica that has none yet. Such an event deletes a document.
#[wasm_bindgen(js_name = withEvent)]
pub fn with_event(version: &[u8], replica: &str) -> Result<Vec<u8>> {
    let mut version = decode_version(version)?;
    version.advance(parse_replica(replica)?, 1);
    Ok(encode_version(&version))
}

/// The version of a tombstone that says that its name is used again.
#[wasm_bindgen(js_name = withReuse)]
pub fn with_reuse(tombstone: &[u8]) -> Result<Vec<u8>> {
    let mut version = decode_version(tombstone)?;
    Deleted::mark_name_reused(&mut version);
    Ok(encode_version(&version))
}

/// Whether a tombstone stands for a document whose whole prefix was deleted.
#[wasm_bindgen(js_name = isGone)]
pub fn is_gone(tombstone: &[u8]) -> Result<bool> {
    Ok(Deleted::is_gone(&decode_version(tombstone)?))
}

/// What a replica at this version lacks, if anything.
#[wasm_bindgen(js_name = deltaAfter)]
pub fn delta_after(doc: &RawDoc, version: &[u8]) -> Result<Option<Vec<u8>>> {
    let (doc, version) = (doc.settled()?, decode_version(version)?);
    Ok((!version.covers(doc.version())).then(|| doc.delta_since(&version).to_bytes()))
}

/// Erases the text that was deleted up to a version.
#[wasm_bindgen(js_name = eraseDeleted)]
pub fn erase_deleted(doc: &RawDoc, before: &[u8]) -> Result<()> {
    doc.settled()?.erase_deleted(&decode_version(before)?);
    Ok(())
}

/// Removes the links, images and comments that format no visible text, and returns how many there were.
#[wasm_bindgen(js_name = removeDeadMarks)]
pub fn remove_dead_marks(doc: &RawDoc) -> Result<usize> {
    Ok(doc.settled()?.remove_dead_marks())
}

/// The whole document as a compact delta, if it is large and all new to a replica at `since`. Only
/// `applyBlocks` accepts the result.
#[wasm_bindgen(js_name = inBlocks)]
pub fn in_blocks(doc: &RawDoc, since: &[u8]) -> Result<Option<Vec<u8>>> {
    let doc = doc.settled()?;
    let is_wanted = doc.gains_from_compact() && doc.is_new_to(&decode_version(since)?);
    Ok(is_wanted.then(|| doc.compact_delta(true).to_bytes()))
}

#[wasm_bindgen(js_name = applyBlocks)]
pub fn apply_blocks(doc: &RawDoc, blocks: &[u8]) -> Result<()> {
    doc.settled()?.apply_stored(&Delta::from_bytes(blocks).map_err(error)?).map(drop).map_err(error)
}

/// The checksum of a stored record. A delta has none of its own.
#[wasm_bindgen]
pub fn crc32(bytes: &[u8]) -> u32 {
    crc32fast::hash(bytes)
}
