//! Applying saved automerge documents and changes.

use crdt::Replicated;
use crdt::automerge::AutomergeDoc;
use crdt::codec::{DecodeError, Reader};
use crdt::internal::SHARED_ACTOR_ID;
use crdt::sync::Kind;

use super::{NativeError, REUSED_IDS, Rules};

/// The first bytes of every chunk. A checksum of four bytes, the type and the length follow.
const MAGIC: &[u8] = &[0x85, 0x6f, 0x4a, 0x83];
const UNCOMPRESSED_CHANGE: u8 = 1;

pub(super) fn apply(doc: &mut AutomergeDoc, update: &[u8], rules: &Rules) -> Result<(), NativeError> {
    let refused = |error| NativeError::new(Kind::AUTOMERGE, error);
    let delta = doc
        .new_changes(update)
        .map_err(|error| refused(if error == SHARED_ACTOR_ID { REUSED_IDS } else { error }))?;
    let attributed = rules.admit(doc.authors_mut(), &delta.spans)?;
    doc.apply(&delta).map_err(refused)?;
    for (events, attribution) in attributed {
        doc.authors_mut().attribute(events, &attribution);
    }
    Ok(())
}

/// Whether the bytes are automerge chunks, one of which is a saved document or a compressed change.
pub(super) fn has_compressed_chunk(update: &[u8]) -> Result<bool, DecodeError> {
    let mut r = Reader::new(update, &[]);
    while r.remaining() > 0 && r.raw(8)?.starts_with(MAGIC) {
        if r.u8()? != UNCOMPRESSED_CHANGE {
            return Ok(true);
        }
        r.bytes()?;
    }
    Ok(false)
}
