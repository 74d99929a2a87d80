//! Saves and loads a document as a file.
//!
//! ```text
//! file    = "CRDT" format  [flags]  version  content  checksum
//! version = count { replica id, last event, [last garbage-collected event] }*
//! ```
//!
//! The content of a large document is [indexed](super::indexed). That of any other consists of
//! [sections](super::sections), and its format number tells whether it is shallow.

use crdt_core::codec::{DecodeError, Reader, Writer, seal};
use crdt_core::internal::unseal;
use crdt_core::{ApplyError, ReplicaId, Span};

use super::indexed::{self, Flags, Indexed};
use super::sections::{decode_sections, encode_sections};
use crate::compress::Compressed;
use crate::compress::damage::Damaged;
use crate::compress::file_block::SaveMode;
use crate::state::State;
use crate::text::DeletedText;

const MAGIC: &[u8; 4] = b"CRDT";
/// The format of a document with all its events. No release has written an earlier one.
const FORMAT: u8 = 6;
/// The format of a shallow document.
const SHALLOW: u8 = 7;
/// The format of a shallow document with expired tombstones.
const EXPIRED: u8 = 8;
/// The format of an indexed document. Format 9 has a kept history.
const INDEXED: u8 = 10;
/// The same for a document with moves.
const INDEXED_WITH_MOVES: u8 = 11;
/// An indexed document whose past is apart from its present.
const COMPACT: u8 = 12;
/// A shallow document's state of at least this many bytes favours load time over size: it is compressed only
/// if that halves it.
const LONG: usize = 32 * 1024;

/// Encodes a file in blocks. `history` has the batches of steps, if the document keeps them.
pub(crate) fn encode_indexed(state: &State, history: Option<&[Compressed]>, mode: SaveMode) -> Vec<u8> {
    encode_indexed_with(state, history, mode, DeletedText::Kept)
}

pub(crate) fn encode_indexed_with(
    state: &State,
    history: Option<&[Compressed]>,
    mode: SaveMode,
    deleted: DeletedText,
) -> Vec<u8> {
    let events = state.graph().remembered();
    let (flags, content) = indexed::encode(state, history, &events, (mode, deleted));
    let mut w = Writer::with_capacity(content.len() + 20 * events.len() + 10);
    w.u8(flags.byte());
    write_version(&events, flags.is_shallow(), &mut w);
    w.raw(&content);
    seal(MAGIC, indexed_format(flags), &w.into_body())
}

fn indexed_format(flags: Flags) -> u8 {
    if flags.is_compact() {
        COMPACT
    } else if flags.has_moves() {
        INDEXED_WITH_MOVES
    } else {
        INDEXED
    }
}

/// Encodes a file without blocks and without a kept history.
pub(crate) fn encode_unindexed(state: &State) -> Vec<u8> {
    let (events, shallow, mut w) = (state.graph().remembered(), !state.forgotten().is_empty(), Writer::new());
    write_version(&events, shallow, &mut w);
    let pack = |bytes: Vec<u8>| {
        if shallow && bytes.len() >= LONG { Compressed::quick(bytes) } else { Compressed::new(bytes) }
    };
    encode_sections(state, &events, DeletedText::Kept, pack).iter().for_each(|part| part.encode(&mut w));
    let format = match (shallow, state.has_expired()) {
        (false, _) => FORMAT,
        (true, false) => SHALLOW,
        (true, true) => EXPIRED,
    };
    seal(MAGIC, format, &w.into_body())
}

fn write_version(events: &[Span], shallow: bool, w: &mut Writer) {
    w.u64(events.len() as u64);
    for span in events {
        w.raw(span.replica.as_bytes());
        w.u64(span.to);
        if shallow {
            w.u64(span.after);
        }
    }
}

/// When the blocks of an indexed file are decoded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Decoding {
    Lazy,
    /// At once, so that a malformed block is an error.
    Whole,
}

/// Decodes a file of any format but that of a [snapshot with its history](super::history).
pub(crate) fn decode_file(
    bytes: &[u8],
    author: ReplicaId,
    decoding: Decoding,
) -> Result<Indexed, ApplyError> {
    let (format, content) = unseal(MAGIC, FORMAT..=COMPACT, bytes)?;
    let mut r = Reader::new(content, &[]);
    if format >= INDEXED {
        let flags = Flags::read(&mut r)?;
        if format != indexed_format(flags) {
            return Err(r.invalid("the flags of the file do not match its format").into());
        }
        let events = read_version(&mut r, flags.is_shallow())?;
        if decoding == Decoding::Lazy {
            return indexed::decode(author, flags, events, &mut r);
        }
        let Indexed { state, history } = indexed::decode_bounded(author, flags, events, &mut r)?;
        // The unindexed form has no directories that could be wrong, and its decoder compares the blocks with each other.
        let unindexed = encode_unindexed(&state);
        state.check().map_err(|Damaged(error)| error)?;
        return Ok(Indexed { history, ..decode_file(&unindexed, author, decoding)? });
    }
    let events = read_version(&mut r, matches!(format, SHALLOW | EXPIRED))?;
    Ok(Indexed { state: decode_sections(author, events, &mut r)?, history: None })
}

/// Whether a file has blocks that unpack to more than [`Decoding::Whole`] accepts.
pub(crate) fn exceeds_ratio(file: &[u8]) -> bool {
    let check = || {
        let (_, content) = unseal(MAGIC, INDEXED..=COMPACT, file)?;
        let mut r = Reader::new(content, &[]);
        let flags = Flags::read(&mut r)?;
        let events = read_version(&mut r, flags.is_shallow())?;
        indexed::check_ratio(flags, &events, &r)
    };
    matches!(check(), Err(DecodeError::Limit { .. }))
}

/// Reads each replica's id and the span of its events that are not garbage-collected.
fn read_version(r: &mut Reader<'_>, shallow: bool) -> Result<Vec<Span>, DecodeError> {
    let n = r.count(17)?;
    let mut all: Vec<Span> = Vec::with_capacity(n);
    for _ in 0..n {
        let replica = crdt_core::internal::read_id(r)?;
        let to = r.u64()?;
        let mut span = crdt_core::internal::span(r, all.last(), replica, 0, to)?;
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Doc;
    use crdt_core::internal::with_checksum;
    use crdt_core::{Replicated, VersionVector};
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
        let error = Doc::load(&with_checksum(b"CRDT\x0dwhat comes".to_vec()), id(3)).unwrap_err();
        assert_eq!(error, ApplyError::Invalid(DecodeError::Version { found: 13, known: 12 }));
    }

    #[test]
    fn a_loaded_document_can_be_edited_and_synced() {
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
        doc.collect_garbage(&doc.version().clone());
        doc.expire_tombstones();
        doc.collect_garbage(&doc.version().clone());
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
