//! [`Histories`]: the histories of some texts in a compact file, which share their columns.
//!
//! ```text
//! sizes = for each text: the number of its turns, and its bytes in each of the last six columns
//! turns = { gap, length }*
//! then the five columns of `columns.rs`, and the deleted text
//! ```
//!
//! In a shallow file, the first and the last of those six columns hold the two sections of each history.

use std::sync::{Arc, OnceLock};

use crdt_core::Span;
use crdt_core::codec::{DecodeError, Reader, Writer};

use super::lazy::TextSource;
use super::standalone::{authors_of, decode_turns, encode_turns};
use crate::compress::Compressed;
use crate::compress::columns::Columns;
use crate::compress::file::File;
use crate::compress::file_block::FileBlock;
use crate::text::gc::conceal::{characters_in, erased_section};

const OP_COLUMNS: usize = 5;
const COLUMNS: usize = OP_COLUMNS + 3;

/// The turns and the two sections of a [standalone](super::standalone) history, not compressed.
#[derive(Clone, Debug)]
pub(crate) struct History {
    pub(super) turns: Vec<Span>,
    pub(super) is_shallow: bool,
    pub(super) sections: [Vec<u8>; 2],
}

impl History {
    pub(super) fn source(&self, file: &File) -> TextSource {
        TextSource::standalone(authors_of(&self.turns), self.turns.clone(), self.is_shallow, file.damage())
    }

    pub(super) fn events(&self, file: &File) -> Result<Vec<Span>, DecodeError> {
        self.source(file).events(&self.sections[usize::from(self.is_shallow)])
    }
}

#[derive(Debug)]
pub(crate) struct Histories {
    block: FileBlock,
    file: Arc<File>,
    decoded: OnceLock<Result<Vec<History>, DecodeError>>,
}

impl Histories {
    pub(crate) fn encode(histories: &[History]) -> FileBlock {
        let mut writers = Vec::new();
        let mut columns: [Writer; COLUMNS] = Default::default();
        let [sizes, turns, ops @ .., deleted] = &mut columns;
        for History { turns: own_turns, is_shallow, sections: [first, second] } in histories {
            sizes.u64(own_turns.len() as u64);
            encode_turns(own_turns, *is_shallow, turns, &mut |_, writer| writers.push(writer));
            let mut first = Reader::new(first, &[]);
            for column in &mut *ops {
                let part = if *is_shallow { first.raw(first.remaining()) } else { first.bytes() };
                let part = part.unwrap_or_default();
                sizes.u64(part.len() as u64);
                column.raw(part);
            }
            sizes.u64(second.len() as u64);
            deleted.raw(second);
        }
        let text = std::mem::take(deleted).into_body();
        // In a shallow file, this column has operations.
        let is_shallow = histories.iter().any(|history| history.is_shallow);
        let deleted = if is_shallow { Compressed::new(text) } else { Compressed::countable(text) };
        let mut packed = columns.map(|column| Compressed::numbers(column.into_body()));
        packed[COLUMNS - 1] = deleted;
        Columns::encode(&writers, &packed)
    }

    /// A block of a file that is not shallow, with its deleted text erased. The operations stay compressed.
    pub(crate) fn without_deleted_text(block: &FileBlock) -> Result<FileBlock, DecodeError> {
        block.with_sections(|sections| {
            let [_writers, sizes, .., deleted] = sections else {
                return Err(DecodeError::UnexpectedEnd { at: 0 });
            };
            let mut characters = deleted.len();
            if !deleted.is_known_as_ascii() {
                let text = deleted.unpack()?;
                characters = characters_in(&text);
                if characters < text.len() {
                    // An erased character takes one byte, so each text's share of the column shrinks.
                    *sizes = with_sizes_in_characters(&sizes.unpack()?, &text)?;
                }
            }
            *deleted = erased_section(characters);
            Ok(())
        })
    }

    /// Takes what [`encode`](Self::encode) returned, without decoding it.
    pub(crate) fn new(block: FileBlock, file: &Arc<File>) -> Arc<Histories> {
        Arc::new(Histories { block, file: Arc::clone(file), decoded: OnceLock::new() })
    }

    pub(super) fn block(&self) -> &FileBlock {
        &self.block
    }

    pub(super) fn file(&self) -> &File {
        &self.file
    }

    pub(super) fn get(&self, index: usize) -> Result<&History, DecodeError> {
        let all =
            self.decoded.get_or_init(|| decode(&self.block, &self.file)).as_ref().map_err(Clone::clone)?;
        all.get(index).ok_or(DecodeError::Invalid { at: 0, what: "a text lacks its history" })
    }

    /// Calls `f` with the events of each operation in a block. This replays nothing.
    pub(crate) fn for_each_span(block: &FileBlock, file: &File, f: &mut dyn FnMut(Span)) {
        for history in file.or_empty(decode(block, file), block) {
            for events in file.or_empty(history.events(file), block) {
                f(events);
            }
        }
    }
}

/// The column of sizes, in which those of the `deleted` text count characters instead of bytes.
fn with_sizes_in_characters(sizes: &[u8], deleted: &[u8]) -> Result<Compressed, DecodeError> {
    let (mut sizes, mut deleted) = (Reader::new(sizes, &[]), Reader::new(deleted, &[]));
    let mut w = Writer::new();
    while sizes.remaining() > 0 {
        // The number of turns comes before the sizes of the operations.
        for _ in 0..=OP_COLUMNS {
            w.u64(sizes.u64()?);
        }
        let text = deleted.raw(usize::try_from(sizes.u64()?).unwrap_or(usize::MAX))?;
        w.u64(characters_in(text) as u64);
    }
    Ok(Compressed::numbers(w.into_body()))
}

fn decode(block: &FileBlock, file: &File) -> Result<Vec<History>, DecodeError> {
    let columns = Columns::<COLUMNS>::decode(block)?;
    let (mut writers, mut readers) = columns.readers();
    let [sizes, turns, ops @ .., deleted] = &mut readers;
    let is_shallow = !file.horizon().is_empty();
    let mut histories = Vec::new();
    while sizes.remaining() > 0 {
        let turns = decode_turns(sizes.u64()?, turns, &mut |_| writers.id(), file.version(), file.horizon())?;
        let mut size = || sizes.u64().map(|size| usize::try_from(size).unwrap_or(usize::MAX));
        let mut first = Writer::with_capacity(128);
        for column in &mut *ops {
            let part = column.raw(size()?)?;
            if is_shallow {
                first.raw(part);
            } else {
                first.bytes(part);
            }
        }
        let sections = [first.into_body(), deleted.raw(size()?)?.to_vec()];
        histories.push(History { turns, is_shallow, sections });
    }
    readers.iter().try_for_each(Reader::end)?;
    Ok(histories)
}
