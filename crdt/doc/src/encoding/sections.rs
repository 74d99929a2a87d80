//! The sections of a document without an index, in a file or a snapshot. The content comes first, so loading does not
//! decode the history.
//!
//! ```text
//! content = state  graph  history*
//! state   = heads: count dot*   flag [containers]   texts: count { path  visible text: string }*
//! graph   = the parents of events
//! history = for each text, its operations and its deleted text
//! ```
//!
//! `state`, `graph` and both parts of `history` are compressed separately (`compress.rs`) if that makes
//! them shorter. Replicas are referred to by their index in the version.
//!
//! A *shallow* document is one whose history has been partly garbage-collected. Its graph starts with the heads of the
//! horizon, and the history of a text consists of the order of its characters and the remaining operations.

use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt_core::internal::DuplicateCheck;
use crdt_core::{ApplyError, Dot, ReplicaId, Span, VersionVector};

use super::delta::{StateDelta, decode_dots, decode_state, encode_dots, encode_state};
use crate::compress::Compressed;
use crate::compress::damage::Damage;
use crate::graph::{EventGraph, Horizon, LinearOrder, Parents, StoredGraph};
use crate::state::State;
use crate::state::gc::anchors;
use crate::state::nodes::Nodes;
use crate::state::path::Path;
use crate::text::{DeletedText, Text, TextSource};

/// Encodes the sections that follow the version. `pack` compresses the state.
pub(super) fn encode_sections(
    state: &State,
    events: &[Span],
    deleted: DeletedText,
    pack: impl Fn(Vec<u8>) -> Compressed,
) -> Vec<Compressed> {
    let replicas: Vec<ReplicaId> = events.iter().map(|span| span.replica).collect();
    let mut parts = vec![pack(encode_content(state, &replicas))];
    let shallow = !state.forgotten().is_empty();
    let parents = state.graph().all_parents();
    parts.push(encode_graph(state.graph(), events, parents));
    let linear_order = if shallow { LinearOrder::default() } else { StoredGraph::of(events, parents) };
    for (path, text) in state.texts().iter() {
        if !shallow {
            parts.extend(text.history(events, &linear_order, &replicas, deleted));
            continue;
        }
        // A shallow history has the deleted text among its operations.
        let mut text = Cow::Borrowed(text);
        if deleted == DeletedText::Erased && !path.is_list() {
            text.to_mut().erase_deleted(state.version());
        }
        parts.extend(text.shallow(events, &replicas, &anchors(state.root(), &path)));
    }
    parts
}

/// Encodes the heads, the containers and the visible text.
fn encode_content(state: &State, replicas: &[ReplicaId]) -> Vec<u8> {
    let mut w = Writer::with_table(replicas.iter().copied()).in_compact();
    encode_dots(state.graph().heads(), &mut w);
    let is_empty = state.removals().is_empty() && !state.root().has_dots();
    w.u8(u8::from(!is_empty));
    if !is_empty {
        encode_state(&[], state.removals(), state.root(), &mut w);
    }
    let texts = Vec::from_iter(state.texts().iter());
    w.u64(texts.len() as u64);
    for (path, text) in texts {
        path.encode(&mut w);
        w.u64(text.len_utf8() as u64);
        text.chunks().for_each(|chunk| w.raw(chunk.as_bytes()));
    }
    w.into_body()
}

/// Decodes what [`encode_sections`] wrote.
pub(super) fn decode_sections(
    author: ReplicaId,
    events: Vec<Span>,
    r: &mut Reader<'_>,
) -> Result<State, ApplyError> {
    let version: VersionVector = events.iter().map(|span| (span.replica, span.to)).collect();
    let all: Vec<Span> = events.iter().map(|span| Span { after: 0, ..*span }).collect();
    let state = Compressed::read(r)?;
    let graph = Compressed::decode(r)?;
    let replicas: Vec<ReplicaId> = events.iter().map(|span| span.replica).collect();
    let horizon = read_horizon(&events, &graph)?;
    let damage = Damage::none(version.clone());
    let order = Arc::new(StoredGraph::new(events, graph, damage.clone()));
    let mut s = Reader::new(&state, &replicas).in_compact();
    let heads = decode_dots(&mut s)?;
    let delta = match s.u8()? {
        0 => StateDelta::default(),
        1 => s.with_duplicate_check(DuplicateCheck::Whole, decode_state)?,
        _ => return Err(s.invalid("unknown flag in the document state").into()),
    };
    let source = Arc::new(TextSource::new(Arc::clone(&order)));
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
    s.end()?;
    r.end()?;
    check(&version, horizon.cut(), &heads, &all, &delta)?;
    let marks = delta.fragment.marks().into_iter().map(|(path, _)| (path, OnceLock::new())).collect();
    let nodes = Nodes::from_snapshot(delta.fragment, texts, &version);
    let graph = EventGraph::restored(version, heads, order, horizon);
    Ok(State::restored(author, graph, nodes, delta.removals.into(), marks, Some(damage)))
}

/// Checks that a file refers only to events that it contains.
fn check(
    version: &VersionVector,
    cut: &VersionVector,
    heads: &[Dot],
    all: &[Span],
    delta: &StateDelta,
) -> Result<(), ApplyError> {
    check_heads(version, heads)?;
    if !delta.needed.is_empty() || !delta.removals.removed().within(version) {
        return Err(ApplyError::Refused("a removal refers to an unknown event"));
    }
    if delta.removals.iter().any(|(by, _)| cut.contains(by)) {
        return Err(ApplyError::Refused("the removal log has an entry for a garbage-collected event"));
    }
    delta.effects(all).map(drop).map_err(ApplyError::Refused)
}

pub(super) fn check_heads(version: &VersionVector, heads: &[Dot]) -> Result<(), ApplyError> {
    let are_latest = heads.iter().all(|head| version.get(head.replica) == head.seq);
    are_latest.then_some(()).ok_or(ApplyError::Refused("a head is not the latest event of its replica"))
}

/// Encodes the heads of the horizon, if there is one, and the parents of the later events.
pub(super) fn encode_graph(graph: &EventGraph, events: &[Span], parents: &Parents) -> Compressed {
    let mut w = Writer::with_table(events.iter().map(|span| span.replica));
    if !graph.forgotten().is_empty() {
        encode_dots(graph.horizon().heads(), &mut w);
    }
    parents.encode(events, &mut w);
    Compressed::numbers(w.into_body())
}

/// Reads the garbage collection horizon and its heads.
pub(super) fn read_horizon(events: &[Span], graph: &Compressed) -> Result<Horizon, DecodeError> {
    let cut: VersionVector =
        events.iter().filter(|span| span.after > 0).map(|span| (span.replica, span.after)).collect();
    if cut.is_empty() {
        return Ok(Horizon::default());
    }
    let (graph, replicas): (_, Vec<_>) = (graph.unpack()?, events.iter().map(|span| span.replica).collect());
    let mut r = Reader::new(&graph, &replicas);
    let heads = decode_dots(&mut r)?;
    if heads.is_empty() || heads.iter().any(|head| cut.get(head.replica) != head.seq) {
        return Err(r.invalid("the heads of the garbage collection horizon do not match its version"));
    }
    Ok(Horizon::new(cut, heads))
}
