//! A whole document in [blocks](super::indexed) as a delta, for a store that holds deltas.
//!
//! ```text
//! body = 131, or 132 if compact  flags u8  { last garbage-collected event }*  content
//! ```
//!
//! Peers refuse it, because its blocks are not checked. A damaged document therefore sends it in place of a delta
//! that might lack something.

use crdt_core::codec::{Reader, Writer};
use crdt_core::{ApplyError, Delta, ReplicaId, Span};

use super::file::{check_forgotten, read_forgotten};
use super::indexed::{self, Flags, Indexed};
use crate::compress::Compressed;
use crate::compress::file_block::SaveMode;
use crate::state::State;
use crate::text::DeletedText;

/// The first byte of the body. No ordinary body has these flags.
const STORED: u8 = 131;
const COMPACT: u8 = 132;

#[inline]
pub(crate) fn is_stored(delta: &Delta) -> bool {
    matches!(delta.body.first(), Some(&(STORED | COMPACT)))
}

/// Whether a delta without an authors section is a whole document in the compact format.
pub fn is_compact(delta: &Delta) -> bool {
    delta.body.first() == Some(&COMPACT)
}

pub(crate) fn encode_stored(state: &State, history: Option<&[Compressed]>, mode: SaveMode) -> Delta {
    encode_stored_with(state, history, mode, DeletedText::Kept)
}

pub(crate) fn encode_stored_with(
    state: &State,
    history: Option<&[Compressed]>,
    mode: SaveMode,
    deleted: DeletedText,
) -> Delta {
    let events = state.graph().remembered();
    let (flags, content) = indexed::encode(state, history, &events, (mode, deleted));
    let mut w = Writer::with_capacity(content.len() + 2);
    w.raw(&[if mode.is_compact() { COMPACT } else { STORED }, flags.byte()]);
    events.iter().filter(|_| flags.is_shallow()).for_each(|span| w.u64(span.after));
    w.raw(&content);
    let spans = events.into_iter().map(|span| Span { after: 0, ..span }).collect();
    Delta { spans, others: Vec::new(), body: w.into_body() }
}

/// Decodes a document that has no author yet.
pub(crate) fn decode_stored(delta: &Delta) -> Result<Indexed, ApplyError> {
    let (flags, events, mut r) = read_head(delta)?;
    indexed::decode(ReplicaId::MIN, flags, events, &mut r)
}

/// Like [`decode_stored`], for a peer's document, of which the caller will decode all blocks.
pub(crate) fn decode_untrusted(delta: &Delta) -> Result<Indexed, ApplyError> {
    let (flags, events, mut r) = read_head(delta)?;
    if flags.is_damaged() {
        return Err(refusal(delta));
    }
    indexed::decode_bounded(ReplicaId::MIN, flags, events, &mut r)
}

/// The decompressed size of the content; 0 if it is malformed.
pub(crate) fn unpacked(delta: &Delta) -> usize {
    read_head(delta)
        .ok()
        .and_then(|(flags, events, r)| indexed::unpacked_len(flags, &events, r).ok())
        .unwrap_or(0)
}

/// Why a peer's delta of this form is not applied.
pub(crate) fn refusal(delta: &Delta) -> ApplyError {
    ApplyError::Refused(match read_head(delta) {
        Ok((flags, ..)) if flags.is_damaged() => "the sender's copy of the document is damaged",
        _ => "a document in blocks is accepted only from storage",
    })
}

fn read_head(delta: &Delta) -> Result<(Flags, Vec<Span>, Reader<'_>), ApplyError> {
    let mut r = Reader::new(&delta.body, &[]);
    r.u8()?;
    let flags = Flags::read(&mut r)?;
    if !delta.others.is_empty() || delta.spans.iter().any(|span| span.after > 0) {
        return Err(r.invalid("the snapshot does not contain the complete document").into());
    }
    let mut events = delta.spans.clone();
    for span in events.iter_mut().filter(|_| flags.is_shallow()) {
        span.after = read_forgotten(&mut r, span)?;
    }
    check_forgotten(&events, &r, flags.is_shallow())?;
    Ok((flags, events, r))
}
