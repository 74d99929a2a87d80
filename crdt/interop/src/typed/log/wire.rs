//! The body of a delta of an [`OpaqueLog`](super::OpaqueLog); `docs/internals/formats.md` specifies it.

use crdt_core::codec::{Decode, DecodeError, Encode, Reader};
use crdt_core::{Delta, Dot, Hlc, ReplicaId, Span, VersionVector, delta};

use super::{Entry, Form};
use crate::typed::name;

const FORMAT: u8 = 1;
const EDIT: u8 = 0;
const SNAPSHOT: u8 = 1;
/// The form, the timestamp, the number of dependencies and the length of the payload take a byte each.
const MIN_ENTRY_BYTES: usize = 4;

/// The type is sent with the first entry of each author. Whoever has that entry has checked it already.
fn has_type_name(spans: &[Span]) -> bool {
    spans.iter().any(|span| span.after == 0)
}

/// Encodes a delta. `entries` gives the last entries of a span; snapshots have replaced those before them.
pub(super) fn encode<'a>(
    type_name: &str,
    spans: Vec<Span>,
    entries: impl Fn(Span) -> Vec<&'a Entry>,
) -> Delta {
    if spans.is_empty() {
        return Delta::default();
    }
    let mut w = Delta::writer(&spans);
    w.u8(FORMAT);
    if has_type_name(&spans) {
        w.str(type_name);
    }
    for span in &spans {
        let entries = entries(*span);
        w.u64(entries.len() as u64);
        let mut previous = Hlc::ZERO;
        for entry in entries {
            w.u8(if entry.form == Form::Edit { EDIT } else { SNAPSHOT });
            w.u64(entry.stamp.to_bits().wrapping_sub(previous.to_bits()));
            previous = entry.stamp;
            entry.dependencies.encode(&mut w);
            w.bytes(&entry.payload);
        }
    }
    Delta::from_writer(spans, w)
}

/// The type name of a delta, if it has one, and its entries, sorted by id.
pub(super) type Decoded = (Option<String>, Vec<(Dot, Entry)>);

pub(super) fn decode(delta: &Delta) -> Result<Decoded, DecodeError> {
    let table = delta.table();
    let mut r = Reader::new(&delta.body, &table);
    if delta.is_empty() {
        return r.end().map(|()| (None, Vec::new()));
    }
    match r.u8()? {
        FORMAT => {}
        0 => return Err(r.invalid("unknown format")),
        found => return Err(DecodeError::Version { found: found.into(), known: FORMAT.into() }),
    }
    let type_name = has_type_name(&delta.spans).then(|| r.str()).transpose()?;
    if type_name.is_some_and(|type_name| !name::is_valid(type_name)) {
        return Err(r.invalid("the type name is empty, too long, or contains control characters"));
    }
    let mut entries = Vec::new();
    let mut last = None;
    for span in &delta.spans {
        delta::span(&r, last.replace(span), span.replica, span.after, span.to.saturating_sub(span.after))?;
        let count = r.count(MIN_ENTRY_BYTES)? as u64;
        if count > span.len() || span.replica == ReplicaId::MIN {
            return Err(r.invalid("a span has more entries than events, or its author is the nil id"));
        }
        let mut previous = Hlc::ZERO;
        for seq in span.to - count + 1..=span.to {
            let entry = read_entry(&mut r, span.replica, previous)?;
            previous = entry.stamp;
            entries.push((Dot::new(span.replica, seq), entry));
        }
    }
    r.end()?;
    Ok((type_name.map(str::to_owned), entries))
}

fn read_entry(r: &mut Reader<'_>, author: ReplicaId, previous: Hlc) -> Result<Entry, DecodeError> {
    let form = match r.u8()? {
        EDIT => Form::Edit,
        SNAPSHOT => Form::Snapshot,
        found => return Err(DecodeError::Version { found: found.into(), known: SNAPSHOT.into() }),
    };
    let stamp = Hlc::from_bits(previous.to_bits().wrapping_add(r.u64()?));
    let dependencies = VersionVector::decode(r)?;
    if dependencies.get(author) > 0 {
        return Err(r.invalid("an entry lists its own author among its dependencies"));
    }
    Ok(Entry { form, stamp, dependencies, payload: r.bytes()?.into() })
}
