//! The indexed file format, in which a document is decoded block by block as it is used.
//!
//! ```text
//! content = is_shallow  version  packed graph  packed removals  block
//! body    = heads: count dot*   children   directory of the texts   marked texts: count path*
//! ```
//!
//! Loading checks the version and this one body. Everything else is checked when it is first decoded.

use std::sync::{Arc, OnceLock};

use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt_core::dots::DotStore;
use crdt_core::{ApplyError, ReplicaId, Span, VersionVector};

use super::delta::{decode_dots, encode_dots};
use super::sections::{check_heads, encode_graph, read_horizon};
use crate::block::{Block, BlockReader, BlockWriter};
use crate::compress::{Compressed, is_ratio_allowed};
use crate::graph::{EventGraph, StoredGraph};
use crate::state::State;
use crate::state::blocks::{File, Origin};
use crate::state::container::Children;
use crate::state::gc::anchors;
use crate::state::marks::Indexes;
use crate::state::path::Path;
use crate::state::removals::Removals;
use crate::state::texts::Texts;
use crate::text::small;

/// A document with fewer events loads and saves quickly without an index.
const MIN_EVENTS: u64 = small(1024, 8) as u64;

/// Whether a document gains from an index. One that consists of a single text has only one block.
pub(super) fn is_worthwhile(state: &State) -> bool {
    let has_parts = || {
        !state.root().is_bottom()
            || !state.lazy_removals().is_empty()
            || state.texts().iter().filter(|(_, text)| text.is_written()).nth(1).is_some()
    };
    state.version().total() >= MIN_EVENTS && has_parts()
}

/// Encodes what follows the version. `events` are those that are not garbage-collected.
pub(super) fn encode(state: &State, events: &[Span], w: &mut Writer) {
    let replicas: Vec<ReplicaId> = events.iter().map(|span| span.replica).collect();
    match state.graph().stored_parents() {
        Some(stored) => stored.encode(w),
        None => encode_graph(state.graph(), events, &state.graph().parents_in(events)).encode(w),
    }
    state.lazy_removals().save(&replicas).encode(w);

    let mut out = BlockWriter::new();
    encode_dots(state.graph().heads(), &mut out.body);
    state.root().save(&mut out);
    state
        .texts()
        .save(&mut out, &|path, text| text.standalone(state.forgotten(), &|| anchors(state.root(), path)));
    out.body.u64(state.marked_texts().count() as u64);
    state.marked_texts().for_each(|path| path.encode(&mut out.body));
    out.finish().encode(w);
}

/// Checks that all blocks together are compressed no more than a single section may be. `r` is after the version.
pub(super) fn check_ratio(mut r: Reader<'_>) -> Result<(), DecodeError> {
    let packed = r.remaining();
    Compressed::skip(&mut r).and(Compressed::skip(&mut r))?;
    let is_allowed = is_ratio_allowed(packed, Block::decode(&mut r)?.unpacked_len()?);
    if is_allowed { Ok(()) } else { Err(r.limit("compression ratio of the blocks")) }
}

/// Decodes what [`encode`] wrote. The file tells later whether any of its blocks was malformed.
pub(super) fn decode(
    author: ReplicaId,
    events: Vec<Span>,
    r: &mut Reader<'_>,
) -> Result<(State, Arc<File>), ApplyError> {
    let version: VersionVector = events.iter().map(|span| (span.replica, span.to)).collect();
    let (graph, removals, block) = (Compressed::decode(r)?, Compressed::decode(r)?, Block::decode(r)?);
    r.end()?;
    let horizon = read_horizon(&events, &graph)?;
    let file = File::new(version.clone(), horizon.cut().clone());
    let (heads, root, texts, marks) = block.read(|r| {
        let (heads, root) = (decode_dots(&mut r.body)?, Children::load(r, &Origin::root(&file))?);
        Ok((heads, root, Texts::load(r, Origin::root(&file))?, read_marked(r)?))
    })?;
    check_heads(&version, &heads)?;
    let graph = EventGraph::restored(version, heads, Arc::new(StoredGraph::new(events, graph)), horizon);
    Ok((State::restored(author, graph, root, Removals::load(removals, &file), texts, marks), file))
}

fn read_marked(r: &mut BlockReader<'_>) -> Result<Indexes, DecodeError> {
    let mut marks = Indexes::new();
    for _ in 0..r.body.count(2)? {
        marks.insert(Path::decode(&mut r.body)?, OnceLock::new());
    }
    Ok(marks)
}
