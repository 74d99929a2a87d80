//! The indexed file format, in which a document is decoded block by block as it is used.
//!
//! ```text
//! content = packed graph  packed removals  block  [count packed steps*]  [malformed parts]
//! body    = heads: count dot*   children   directory of the texts   marked texts: count path*
//! ```
//!
//! A *compact* file has the same structure, with a block for the removals. Its blocks refer to the version for their
//! writers, and keep the pasts of texts apart from what they show.
//!
//! Loading checks the version and this one body. Everything else is checked when it is first decoded.

use std::sync::{Arc, OnceLock};

use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt_core::{ApplyError, ReplicaId, Span, VersionVector};

use super::delta::{decode_dots, encode_dots};
use super::sections::{check_heads, encode_graph, read_horizon};
use crate::compress::damage::Damage;
use crate::compress::file::File;
use crate::compress::file_block::{BlockReader, BlockWriter, FileBlock, SaveMode};
use crate::compress::writers::{AllWriters, Numbering};
use crate::compress::{Compressed, is_ratio_allowed};
use crate::graph::{EventGraph, StoredGraph};
use crate::state::State;
use crate::state::gc::anchors;
use crate::state::marks::Indexes;
use crate::state::nodes::{Nodes, Origin, without_deleted_text};
use crate::state::path::Path;
use crate::state::removals::Removals;
use crate::text::{DeletedText, Saving, small};

/// A document with fewer events loads and saves quickly without an index.
const MIN_EVENTS: u64 = small(1024, 8) as u64;
/// With fewer events, the past is quick to decode, and keeping it apart would make the file of a typed text 15 to 40 %
/// larger.
const MIN_AGED_EVENTS: u64 = 16_384;

/// Says which optional parts the content has.
#[derive(Clone, Copy, Debug)]
pub(super) struct Flags(u8);

impl Flags {
    const SHALLOW: u8 = 1;
    const HISTORY: u8 = 2;
    const DAMAGED: u8 = 4;
    /// Makes a reader that predates moves refuse the content at once. It might never decode the block that has them.
    const MOVES: u8 = 8;
    const COMPACT: u8 = 16;

    pub(super) fn read(r: &mut Reader<'_>) -> Result<Flags, DecodeError> {
        let flags = Some(r.u8()?).filter(|flags| *flags < 2 * Flags::COMPACT);
        flags.map(Flags).ok_or_else(|| r.invalid("unknown flags in the file"))
    }

    pub(super) fn byte(self) -> u8 {
        self.0
    }

    pub(super) fn is_shallow(self) -> bool {
        self.0 & Flags::SHALLOW != 0
    }

    pub(super) fn has_moves(self) -> bool {
        self.0 & Flags::MOVES != 0
    }

    pub(super) fn is_compact(self) -> bool {
        self.0 & Flags::COMPACT != 0
    }

    /// The writers to which the blocks of a compact file refer.
    fn writers(self, events: &[Span]) -> Option<AllWriters> {
        self.is_compact().then(|| events.iter().map(|span| span.replica).collect())
    }

    pub(super) fn is_damaged(self) -> bool {
        self.0 & Flags::DAMAGED != 0
    }
}

/// A loaded document.
#[derive(Debug)]
pub(crate) struct Indexed {
    pub(crate) state: State,
    /// The steps of its history in batches, if it keeps one.
    pub(crate) history: Option<Vec<Compressed>>,
}

/// Whether a document gains from an index. One that consists of a single text has only one block.
pub(crate) fn is_worthwhile(state: &State, keeps_history: bool) -> bool {
    let has_parts = || {
        keeps_history
            || state.root().has_dots()
            || !state.lazy_removals().is_empty()
            || state.texts().paths().nth(1).is_some()
    };
    is_large(state) && has_parts()
}

pub(crate) fn is_large(state: &State) -> bool {
    state.version().total() >= MIN_EVENTS
}

/// The best mode that gives equal bytes for equal documents.
pub(crate) fn canonical_mode(state: &State) -> SaveMode {
    if state.version().total() >= MIN_AGED_EVENTS { SaveMode::Canonical } else { SaveMode::Indexed }
}

/// Whether such a file has its deleted text in sections of its own, which can be replaced without decoding the others.
pub(crate) fn can_erase(state: &State, mode: SaveMode) -> bool {
    mode.is_compact() && state.forgotten().is_empty()
}

/// Encodes what follows the version. `events` are those that are not garbage-collected. Deleted text can be erased
/// only if [`can_erase`] holds.
pub(super) fn encode(
    state: &State,
    history: Option<&[Compressed]>,
    events: &[Span],
    (mode, deleted): (SaveMode, DeletedText),
) -> (Flags, Vec<u8>) {
    let (mut flags, mut w) = (if state.forgotten().is_empty() { 0 } else { Flags::SHALLOW }, Writer::new());
    encode_state(state, events, mode, deleted, &mut w);
    if mode.is_compact() {
        flags |= Flags::COMPACT;
    }
    if state.nodes().has_moves() {
        flags |= Flags::MOVES;
    }
    if let Some(batches) = history {
        flags |= Flags::HISTORY;
        w.u64(batches.len() as u64);
        batches.iter().for_each(|batch| batch.encode(&mut w));
    }
    // Encoding may have found the damage.
    if let Some(damage) = state.damage().filter(|damage| damage.check().is_err()) {
        flags |= Flags::DAMAGED;
        damage.save(&mut w);
    }
    (Flags(flags), w.into_body())
}

fn encode_state(state: &State, events: &[Span], mode: SaveMode, deleted: DeletedText, w: &mut Writer) {
    let replicas: Vec<ReplicaId> = events.iter().map(|span| span.replica).collect();
    match state.graph().stored_parents() {
        Some(stored) => stored.encode(w),
        None => encode_graph(state.graph(), events, state.graph().all_parents()).encode(w),
    }

    let mut out = BlockWriter::new().in_mode(mode);
    encode_dots(state.graph().heads(), &mut out.body);
    let saving = Saving::new(mode, state.graph());
    let texts =
        state.nodes().save(&mut out, &|path, text| saving.history(text, &|| anchors(state.root(), path)));
    if deleted == DeletedText::Erased {
        debug_assert!(can_erase(state, mode));
        for block in texts {
            match (without_deleted_text(block, state.version()), state.damage()) {
                (Ok(erased), _) => *block = erased,
                (Err(error), Some(damage)) => damage.record(error, &|w| block.encode(w)),
                // Only a block from a file can be malformed, and a loaded document records its damage.
                (Err(_), None) => {}
            }
        }
    }
    out.body.u64(state.marked_texts().count() as u64);
    state.marked_texts().for_each(|path| path.encode(&mut out.body));

    if mode.is_compact() {
        let mut numbering = Numbering::new(&replicas);
        for block in [state.lazy_removals().save_compact(state.version()), out.finish()] {
            block.encode_compact(&mut numbering, state.damage(), w);
        }
    } else {
        state.lazy_removals().save(&replicas).encode(w);
        out.finish().encode(w);
    }
}

enum StoredRemovals {
    Whole(Compressed),
    Blocks(FileBlock),
}

impl StoredRemovals {
    fn decode(r: &mut Reader<'_>, writers: Option<&AllWriters>) -> Result<Self, DecodeError> {
        match writers {
            Some(_) => FileBlock::decode(r, writers).map(StoredRemovals::Blocks),
            None => Compressed::decode(r).map(StoredRemovals::Whole),
        }
    }
}

fn read_history(flags: Flags, r: &mut Reader<'_>) -> Result<Option<Vec<Compressed>>, DecodeError> {
    let read = || (0..r.count(2)?).map(|_| Compressed::decode(r)).collect();
    (flags.0 & Flags::HISTORY != 0).then(read).transpose()
}

/// The decompressed size of all blocks and steps. `r` is after the version.
pub(super) fn unpacked_len(flags: Flags, events: &[Span], mut r: Reader<'_>) -> Result<usize, DecodeError> {
    let writers = flags.writers(events);
    Compressed::skip(&mut r)?;
    let removals = match StoredRemovals::decode(&mut r, writers.as_ref())? {
        StoredRemovals::Whole(_) => 0,
        StoredRemovals::Blocks(directory) => directory.unpacked_len()?,
    };
    let blocks = FileBlock::decode(&mut r, writers.as_ref())?.unpacked_len()?.saturating_add(removals);
    Ok(read_history(flags, &mut r)?.iter().flatten().map(Compressed::len).fold(blocks, usize::saturating_add))
}

/// Decodes what [`encode`] wrote.
pub(super) fn decode(
    author: ReplicaId,
    flags: Flags,
    events: Vec<Span>,
    r: &mut Reader<'_>,
) -> Result<Indexed, ApplyError> {
    let version: VersionVector = events.iter().map(|span| (span.replica, span.to)).collect();
    let writers = flags.writers(&events);
    let graph = Compressed::decode(r)?;
    let removals = StoredRemovals::decode(r, writers.as_ref())?;
    let block = FileBlock::decode(r, writers.as_ref())?;
    let history = read_history(flags, r)?;
    let damage = if flags.is_damaged() { Damage::load(r)? } else { Damage::none(version.clone()) };
    r.end()?;
    let horizon = read_horizon(&events, &graph)?;
    let file = File::new(version.clone(), horizon.cut().clone(), damage.clone());
    let (heads, nodes, marks) = block.read(|r| {
        let heads = decode_dots(&mut r.body)?;
        let nodes = Nodes::load(r, &Origin::root(&file))?;
        Ok((heads, nodes, read_marked(r)?))
    })?;
    check_heads(&version, &heads)?;
    let stored = Arc::new(StoredGraph::new(events, graph, damage.clone()));
    let graph = EventGraph::restored(version, heads, stored, horizon);
    let removals = match removals {
        StoredRemovals::Whole(log) => Removals::load(log, &file),
        StoredRemovals::Blocks(directory) => Removals::load_compact(&directory, &file)?,
    };
    let state = State::restored(author, graph, nodes, removals, marks, Some(damage));
    if state.nodes().has_moves() && !flags.has_moves() {
        return Err(r.invalid("the document has moves, but its flags do not say so").into());
    }
    Ok(Indexed { state, history })
}

/// Like [`decode`], for a caller that will decode all blocks, so that their size must be limited.
pub(super) fn decode_bounded(
    author: ReplicaId,
    flags: Flags,
    events: Vec<Span>,
    r: &mut Reader<'_>,
) -> Result<Indexed, ApplyError> {
    check_ratio(flags, &events, r)?;
    decode(author, flags, events, r)
}

/// Checks that the blocks together are compressed no more than a single section may be. `r` is after the version.
pub(super) fn check_ratio(flags: Flags, events: &[Span], r: &Reader<'_>) -> Result<(), DecodeError> {
    let is_allowed = is_ratio_allowed(r.remaining(), unpacked_len(flags, events, r.clone())?);
    if is_allowed { Ok(()) } else { Err(r.limit("compression ratio of the blocks")) }
}

fn read_marked(r: &mut BlockReader<'_>) -> Result<Indexes, DecodeError> {
    let mut marks = Indexes::new();
    for _ in 0..r.body.count(2)? {
        marks.insert(Path::decode(&mut r.body)?, OnceLock::new());
    }
    Ok(marks)
}
