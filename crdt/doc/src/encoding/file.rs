//! Saves and loads a document. The content comes first in the file, so loading does not decode the history.
//!
//! ```text
//! file    = "CRDT" format  version  content  checksum
//! version = count { replica id, last event, [last garbage-collected event] }*
//! content = state  graph  history*
//! state   = heads: count dot*   flag [containers]   texts: count { path  visible text: string }*
//! graph   = the parents of events
//! history = for each text, its operations and its deleted text
//! ```
//!
//! `state`, `graph` and both parts of `history` are compressed separately (`compress.rs`) if that makes
//! them shorter. Replicas are referred to by their index in `version`.
//!
//! A *shallow* document is one whose history has been partly garbage-collected. It has its own format
//! numbers: its graph starts with the heads of the horizon, and the history of a text consists of the order
//! of its characters and the remaining operations.

use std::sync::{Arc, OnceLock};

use crdt_core::codec::{Decode, DecodeError, DuplicateCheck, Encode, Reader, Writer, seal, unseal};
use crdt_core::dots::DotStore;
use crdt_core::util::sorted_map::collect_small;
use crdt_core::{ApplyError, Dot, ReplicaId, Span, VersionVector};

use super::delta::{StateDelta, decode_dots, decode_state, encode_dots, encode_state};
use crate::compress::Compressed;
use crate::graph::{EventGraph, Horizon, LinearOrder, StoredGraph};
use crate::state::State;
use crate::state::gc::anchors;
use crate::state::path::Path;
use crate::state::texts::Texts;
use crate::text::{Text, TextSource};

const MAGIC: &[u8; 4] = b"CRDT";
/// Older formats, still read, whose state does not use the compact encoding.
const PLAIN: u8 = 2;
const PLAIN_SHALLOW: u8 = 3;
/// An older format, still read, whose text histories do not use the compact encoding for ids.
const PLAIN_NAMES: u8 = 4;
/// An older shallow format, still read, which lists the characters of a text in text order instead of as
/// runs.
const PIECES: u8 = 5;
const FORMAT: u8 = 6;
/// The format of a shallow document.
const SHALLOW: u8 = 7;
/// The format of a shallow document with expired tombstones.
const EXPIRED: u8 = 8;
/// A shallow document's state of at least this many bytes favours load time over size: it is compressed only
/// if that halves it.
const LONG: usize = 32 * 1024;

/// The encoding options that a format number or a snapshot's flags select.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Form {
    /// Part of the history has been garbage-collected.
    pub(crate) shallow: bool,
    /// The state uses the compact encoding.
    pub(crate) brief: bool,
    /// Text histories use the compact encoding for ids, and store the character order as runs.
    pub(crate) short: bool,
}

/// Encodes a file without a kept history.
pub(crate) fn encode_file(state: &State) -> Vec<u8> {
    let events = state.graph().remembered();
    let shallow = !state.forgotten().is_empty();
    let mut w = Writer::new();
    w.u64(events.len() as u64);
    for span in &events {
        w.raw(span.replica.as_bytes());
        w.u64(span.to);
        if shallow {
            w.u64(span.after);
        }
    }
    let pack = |bytes: Vec<u8>| {
        if shallow && bytes.len() >= LONG { Compressed::quick(bytes) } else { Compressed::new(bytes) }
    };
    encode_sections(state, &events, pack).iter().for_each(|part| part.encode(&mut w));
    let format = match (shallow, state.has_expired()) {
        (false, _) => FORMAT,
        (true, false) => SHALLOW,
        (true, true) => EXPIRED,
    };
    seal(MAGIC, format, &w.into_body())
}

/// Encodes the sections that follow the version. `pack` compresses the state.
pub(super) fn encode_sections(
    state: &State,
    events: &[Span],
    pack: impl Fn(Vec<u8>) -> Compressed,
) -> Vec<Compressed> {
    let replicas: Vec<ReplicaId> = events.iter().map(|span| span.replica).collect();
    let mut parts = vec![pack(encode_content(state, &replicas))];
    let shallow = !state.forgotten().is_empty();
    let parents = state.graph().parents_in(events);
    let mut graph = Writer::with_table(replicas.iter().copied());
    if shallow {
        encode_dots(state.graph().horizon().heads(), &mut graph);
    }
    parents.encode(events, &mut graph);
    parts.push(Compressed::numbers(graph.into_body()));
    let linear_order = if shallow { LinearOrder::default() } else { StoredGraph::of(events, &parents) };
    for (path, text) in written_texts(state) {
        parts.extend(match shallow {
            true => text.shallow(events, &replicas, &anchors(state.root(), path)),
            false => text.history(&linear_order, &replicas),
        });
    }
    parts
}

fn written_texts(state: &State) -> impl Iterator<Item = (&Path, &Text)> {
    state.texts().iter().filter(|(_, text)| text.is_written())
}

/// Encodes the heads, the containers and the visible text.
fn encode_content(state: &State, replicas: &[ReplicaId]) -> Vec<u8> {
    let mut w = Writer::with_table(replicas.iter().copied()).in_compact();
    encode_dots(state.graph().heads(), &mut w);
    let is_empty = state.removals().is_empty() && state.root().is_bottom();
    w.u8(u8::from(!is_empty));
    if !is_empty {
        encode_state(&[], state.removals(), state.root(), &mut w);
    }
    w.u64(written_texts(state).count() as u64);
    for (path, text) in written_texts(state) {
        path.encode(&mut w);
        w.u64(text.len_utf8() as u64);
        text.chunks().for_each(|chunk| w.raw(chunk.as_bytes()));
    }
    w.into_body()
}

/// Decodes a file without a kept history.
pub(crate) fn decode_file(bytes: &[u8], author: ReplicaId) -> Result<State, ApplyError> {
    let (format, content) = unseal(MAGIC, PLAIN..=EXPIRED, bytes)?;
    let form = Form {
        shallow: matches!(format, PLAIN_SHALLOW | PIECES | SHALLOW | EXPIRED),
        brief: format >= PLAIN_NAMES,
        short: format >= FORMAT,
    };
    let mut r = Reader::new(content, &[]);
    let events = read_version(&mut r, form.shallow)?;
    decode_sections(author, events, &mut r, form)
}

/// Decodes what [`encode_sections`] wrote.
pub(super) fn decode_sections(
    author: ReplicaId,
    events: Vec<Span>,
    r: &mut Reader<'_>,
    form: Form,
) -> Result<State, ApplyError> {
    let version: VersionVector = events.iter().map(|span| (span.replica, span.to)).collect();
    let all: Vec<Span> = events.iter().map(|span| Span { after: 0, ..*span }).collect();
    let state = Compressed::read(r)?;
    let graph = Compressed::decode(r)?;
    let replicas: Vec<ReplicaId> = events.iter().map(|span| span.replica).collect();
    let horizon =
        if form.shallow { read_horizon(&events, &graph.unpack()?, &replicas)? } else { Horizon::default() };
    let order = Arc::new(StoredGraph::new(events, graph));
    let s = Reader::new(&state, &replicas);
    let mut s = if form.brief { s.in_compact() } else { s };
    let heads = decode_dots(&mut s)?;
    let delta = match s.u8()? {
        0 => StateDelta::default(),
        1 => s.with_duplicate_check(DuplicateCheck::Whole, decode_state)?,
        _ => return Err(s.invalid("unknown flag in the document state").into()),
    };
    let source = Arc::new(TextSource::new(Arc::clone(&order), form.short));
    let count = s.count(2)?;
    // The history of a text takes at least four bytes.
    let mut texts: Vec<(Path, Text)> = Vec::with_capacity(count.min(r.remaining() / 4));
    for _ in 0..count {
        let (path, visible) = (Path::decode(&mut s)?, s.str()?);
        if texts.last().is_some_and(|(last, _)| *last >= path) {
            return Err(s.invalid("texts must be sorted by path").into());
        }
        texts.push((path, Text::read(visible, r, &source)?));
    }
    let texts = Texts::loaded(texts, &version);
    s.end()?;
    r.end()?;
    check(&version, horizon.cut(), &heads, &all, &delta)?;
    let marks = collect_small(delta.marks().into_iter().map(|(path, _)| (path, OnceLock::new())));
    let graph = EventGraph::restored(version, heads, order, horizon);
    Ok(State::restored(author, graph, delta.fragment, delta.removals, texts, marks))
}

/// Checks that a file refers only to events that it contains.
fn check(
    version: &VersionVector,
    cut: &VersionVector,
    heads: &[Dot],
    all: &[Span],
    delta: &StateDelta,
) -> Result<(), ApplyError> {
    if !heads.iter().all(|head| version.get(head.replica) == head.seq) {
        return Err(ApplyError::Refused("a head is not the latest event of its replica"));
    }
    if !delta.needed.is_empty() || !delta.removals.removed().within(version) {
        return Err(ApplyError::Refused("a removal refers to an unknown event"));
    }
    if delta.removals.iter().any(|(by, _)| cut.contains(by)) {
        return Err(ApplyError::Refused("the removal log has an entry for a garbage-collected event"));
    }
    delta.effects(all).map(drop).map_err(ApplyError::Refused)
}

/// Reads each replica's id and the span of its events that are not garbage-collected.
fn read_version(r: &mut Reader<'_>, shallow: bool) -> Result<Vec<Span>, DecodeError> {
    let n = r.count(17)?;
    let mut all: Vec<Span> = Vec::with_capacity(n);
    for _ in 0..n {
        let replica = crdt_core::delta::read_id(r)?;
        let to = r.u64()?;
        let mut span = crdt_core::delta::span(r, all.last(), replica, 0, to)?;
        if replica == ReplicaId::MIN {
            return Err(r.invalid("the nil replica id cannot be the author of events"));
        }
        if shallow {
            span.after = read_forgotten(r, &span)?;
        }
        all.push(span);
    }
    check_forgotten(&all, r, shallow)?;
    Ok(all)
}

/// Reads a replica's last garbage-collected event.
pub(crate) fn read_forgotten(r: &mut Reader<'_>, span: &Span) -> Result<u64, DecodeError> {
    let after = r.u64()?;
    if after > span.to {
        Err(r.invalid("the garbage collection horizon is ahead of the document's version"))
    } else {
        Ok(after)
    }
}

/// Checks that a document is marked as shallow exactly if some event is garbage-collected.
pub(crate) fn check_forgotten(events: &[Span], r: &Reader<'_>, shallow: bool) -> Result<(), DecodeError> {
    let forgets = events.iter().any(|span| span.after > 0);
    if forgets == shallow {
        Ok(())
    } else {
        Err(r.invalid("the document is marked as garbage-collected, but its horizon is empty"))
    }
}

/// Reads the garbage collection horizon and its heads.
fn read_horizon(events: &[Span], graph: &[u8], replicas: &[ReplicaId]) -> Result<Horizon, DecodeError> {
    let cut: VersionVector =
        events.iter().filter(|span| span.after > 0).map(|span| (span.replica, span.after)).collect();
    let mut r = Reader::new(graph, replicas);
    let heads = decode_dots(&mut r)?;
    if heads.is_empty() || heads.iter().any(|head| cut.get(head.replica) != head.seq) {
        return Err(r.invalid("the heads of the garbage collection horizon do not match its version"));
    }
    Ok(Horizon::new(cut, heads))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Doc;
    use crdt_core::Replicated;
    use crdt_core::codec::with_checksum;
    use proptest::prelude::*;

    fn id(n: u128) -> ReplicaId {
        ReplicaId::from_u128(n)
    }

    /// Two replicas that wrote and deleted at once.
    fn doc() -> Doc {
        let (mut a, mut b) = (Doc::new(id(1)), Doc::new(id(2)));
        a.transact(0, |tx| tx.text("note").insert(0, "hello, wörld\n"));
        b.apply(&a.delta_since(b.version())).unwrap();
        a.transact(1, |tx| tx.text("note").replace(0..4, "J"));
        b.transact(1, |tx| tx.text("note").delete(2..6));
        b.transact(2, |tx| tx.map("form").put("x", 1));
        b.transact(3, |tx| tx.text("note").insert(2, "👋"));
        a.apply(&b.delta_since(a.version())).unwrap();
        a
    }

    #[test]
    fn a_newer_format_is_named() {
        let error = Doc::load(&with_checksum(b"CRDT\x0awhat comes".to_vec()), id(3)).unwrap_err();
        assert_eq!(error, ApplyError::Invalid(DecodeError::Version { found: 10, known: 9 }));
    }

    #[test]
    fn a_loaded_document_goes_on() {
        let (mut doc, mut peer) = (doc(), doc());
        let mut copy = Doc::load(&doc.save(), id(3)).unwrap();
        assert_eq!(copy.graph(), doc.graph());
        copy.transact(4, |tx| tx.text("note").insert(3, "?"));
        doc.apply(&copy.delta_since(doc.version())).unwrap();
        peer.apply(&Doc::load(&copy.save(), id(4)).unwrap().delta_since(peer.version())).unwrap();
        assert_eq!((copy.value(), copy.save()), (doc.value(), doc.save()));
        assert_eq!(peer.save(), doc.save());
    }

    /// What is loaded from forged bytes, or taken in, can be read, edited, saved and sent.
    fn harmless(mut doc: Doc) -> Result<(), TestCaseError> {
        let _ = (doc.value(), doc.delta_since(&VersionVector::new()), doc.save_shallow());
        doc.transact(9, |tx| tx.text("note").insert(1, "x"));
        let mut late = Doc::new(id(5));
        late.transact(9, |tx| tx.text("note").insert(0, "late"));
        let _ = (late.apply(&doc.delta_since(late.version())), doc.apply(&late.delta_since(doc.version())));
        let saved = doc.save();
        prop_assert_eq!(Doc::load(&saved, id(4)).unwrap().save(), saved);
        Ok(())
    }

    /// A document that has forgotten some events, dropped characters, and goes on.
    fn shallow() -> Doc {
        let mut doc = doc();
        doc.forget(&doc.version().clone());
        doc.expire();
        doc.forget(&doc.version().clone());
        doc.transact(7, |tx| tx.text("note").replace(1..3, "and on"));
        doc
    }

    proptest! {
        #[test]
        fn forged_whole_documents_are_refused_or_harmless(shallowly: bool, at: prop::sample::Index, byte: u8) {
            let snapshot = if shallowly { shallow().snapshot() } else { doc().snapshot() };
            let mut bytes = snapshot.to_bytes();
            let at = at.index(bytes.len());
            bytes[at] = byte;
            let Ok(delta) = crdt_core::Delta::from_bytes(&bytes) else { return Ok(()) };
            let mut here = Doc::new(id(6));
            here.transact(0, |tx| tx.text("note").insert(0, "here"));
            for mut doc in [Doc::new(id(3)), here] {
                let before = doc.save();
                match doc.apply(&delta) {
                    Ok(_) => harmless(doc)?,
                    Err(_) => prop_assert_eq!(doc.save(), before),
                }
            }
        }

        /// A forger makes the checksum right: what loads can be read, edited and saved, whatever is in it.
        #[test]
        fn forged_bytes_are_refused_or_harmless(at: prop::sample::Index, byte: u8) {
            for doc in [doc(), shallow()] {
                let mut bytes = doc.save();
                bytes.truncate(bytes.len() - 4);
                let at = at.index(bytes.len());
                bytes[at] = byte;
                if let Ok(doc) = Doc::load(&with_checksum(bytes), id(3)) {
                    harmless(doc)?;
                }
            }
        }
    }
}
