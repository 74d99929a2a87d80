//! A shorter form of a delta that inserts many list elements, for peers that have agreed to it.
//!
//! ```text
//! body = 130  bytes(head)  count dot*  removals  children  bytes(texts)
//! ```
//!
//! `head` is the ordinary body up to its state, with any sections in front of it. `children` has [runs of
//! elements](crate::state::nodes::Table::save_with_runs) with their values in a column. The receiver restores the ordinary
//! body at once, so that stores and peers without runs never see this form.

use crdt_core::authors::section;
use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt_core::dots::RemovalLog;
use crdt_core::{Delta, Dot, VersionVector};

use super::delta::{StateDelta, decode_dots, encode_dots, find_state};
use super::history::without_history;
use crate::compress::damage::Damage;
use crate::compress::file::File;
use crate::compress::file_block::{BlockReader, BlockWriter};
use crate::state::nodes::{Origin, Table};
use crate::state::path::Key;

/// The first byte of such a body. No other body starts with it.
const RUNS: u8 = 130;
/// The most bytes of such a body. A run takes far more memory than bytes while it is restored.
const MAX_BYTES: usize = 1 << 20;

/// The delta in this form, if that saves at least an eighth.
pub fn with_runs(delta: &Delta) -> Option<Delta> {
    let (size, table) = (delta.body.len(), delta.table());
    let without_authors = section::strip(delta);
    let events = without_history(&without_authors);
    let (state, at) = find_state(&events, &table).ok()??;
    // No release has sent moves in this form, and a peer closes the link if it cannot restore a delta.
    if state.fragment.root().get(&Key::moves()).is_some() {
        return None;
    }
    let sections = size - events.body.len();

    let mut out = BlockWriter::after(Writer::with_table(table).in_compact());
    out.body.u8(RUNS);
    out.body.bytes(&delta.body[..sections + at.start]);
    encode_dots(&state.needed, &mut out.body);
    state.removals.encode(&mut out.body);
    state.fragment.save_with_runs(&mut out);
    out.body.bytes(&events.body[at.end..]);
    let body = Some(out.body.into_body()).filter(|body| body.len() <= MAX_BYTES.min(size - size / 8))?;
    Some(Delta { spans: delta.spans.clone(), others: delta.others.clone(), body })
}

/// Restores the ordinary form of a delta, if it has the form of [`with_runs`].
///
/// # Errors
/// If it has that form but is malformed or too large.
pub fn without_runs(delta: &mut Delta) -> Result<(), DecodeError> {
    let Some((&RUNS, rest)) = delta.body.split_first() else { return Ok(()) };
    let table = delta.table();
    let mut r = BlockReader::of(Reader::new(rest, &table).in_compact());
    if rest.len() > MAX_BYTES {
        return Err(r.body.limit("size of a delta with runs"));
    }
    let mut w = Writer::with_table(table.iter().copied());
    w.raw(r.body.bytes()?);
    // The events are checked when the ordinary form is applied.
    let any_event = table.iter().map(|replica| (*replica, Dot::MAX_SEQ)).collect();
    let file = File::new(any_event, VersionVector::new(), Damage::none(VersionVector::new()));
    let origin = Origin::root(&file);
    let (needed, removals) = (decode_dots(&mut r.body)?, RemovalLog::decode(&mut r.body)?);
    StateDelta { needed, removals, fragment: Table::load(&mut r, &origin)? }.encode(&delta.spans, &mut w);
    w.raw(r.body.bytes()?);
    r.body.end()?;
    delta.body = w.into_body();
    Ok(())
}
