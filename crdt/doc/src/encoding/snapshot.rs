//! Snapshots: a whole document sent as a delta, to a replica that is new or behind the garbage collection
//! horizon.
//!
//! A snapshot has the same sections as a saved file, so applying it is as fast as loading: the content can be
//! read at once, and the history is decoded when first needed.

use crdt_core::codec::{DecodeError, Reader};
use crdt_core::{ApplyError, Delta, ReplicaId, Span};

use super::delta::{BRIEF, EXPIRED, SHALLOW, SHORT, SNAPSHOT};
use super::file::{check_forgotten, read_forgotten};
use super::sections::{decode_sections, encode_sections};
use crate::compress::Compressed;
use crate::state::State;
use crate::text::DeletedText;

/// Whether a delta is a snapshot.
pub(crate) fn is_snapshot(delta: &Delta) -> bool {
    delta.body.first().is_some_and(|flags| flags & !(SHALLOW | BRIEF | SHORT | EXPIRED) == SNAPSHOT)
}

/// The decompressed size of a snapshot, read from its section headers; 0 for any other delta.
pub(crate) fn unpacked(delta: &Delta) -> usize {
    let mut r = Reader::new(&delta.body, &[]);
    if !is_snapshot(delta) {
        return 0;
    }
    let is_shallow = r.u8().is_ok_and(|flags| flags & SHALLOW != 0);
    delta.spans.iter().filter(|_| is_shallow).for_each(|_| drop(r.u64()));
    let mut all = 0_u64;
    while let (Ok(len), Ok(_)) = (r.u64(), r.bytes()) {
        all = all.saturating_add(len);
    }
    usize::try_from(all).unwrap_or(usize::MAX)
}

/// Encodes the document as a snapshot.
pub(crate) fn encode_snapshot(state: &State) -> Delta {
    encode_snapshot_with(state, DeletedText::Kept)
}

pub(crate) fn encode_snapshot_with(state: &State, deleted: DeletedText) -> Delta {
    let events = state.graph().remembered();
    let all: Vec<Span> = events.iter().map(|span| Span { after: 0, ..*span }).collect();
    let shallow = !state.forgotten().is_empty();
    let mut w = Delta::writer(&all);
    let expired = if state.has_expired() { EXPIRED } else { 0 };
    w.u8(SNAPSHOT | BRIEF | SHORT | expired | if shallow { SHALLOW } else { 0 });
    if shallow {
        events.iter().for_each(|span| w.u64(span.after));
    }
    let mut parts = encode_sections(state, &events, deleted, Compressed::quick);
    Compressed::limit(&mut parts);
    parts.iter().for_each(|part| part.encode(&mut w));
    Delta::from_writer(all, w)
}

/// Decodes a snapshot into a state that has no author yet.
pub(crate) fn decode_snapshot(delta: &Delta) -> Result<State, ApplyError> {
    let mut r = Reader::new(&delta.body, &[]);
    let flags = r.u8()?;
    let has = |flag| flags & flag != 0;
    let is_shallow = has(SHALLOW);
    if !has(BRIEF) || !has(SHORT) {
        // Without these flags, it has the sections of a file of format 2 to 5.
        let found = 2 + 2 * u64::from(has(BRIEF)) + u64::from(is_shallow);
        return Err(DecodeError::Unreleased { found }.into());
    }
    if !delta.others.is_empty() || delta.spans.iter().any(|span| span.after > 0) {
        return Err(r.invalid("the snapshot does not contain the complete document").into());
    }
    let mut events = delta.spans.clone();
    if is_shallow {
        for span in &mut events {
            span.after = read_forgotten(&mut r, span)?;
        }
    }
    check_forgotten(&events, &r, is_shallow)?;
    decode_sections(ReplicaId::MIN, events, &mut r)
}
