//! [`TextBlockWriter`]: encodes the blocks that [`stored_texts`](super::stored_texts) describes and reads.

use crdt_core::VersionVector;
use crdt_core::codec::{DecodeError, Encode};

use super::saved::Saved;
use crate::compress::Compressed;
use crate::compress::file_block::{BlockWriter, FileBlock, SaveMode};
use crate::state::path::Path;
use crate::text::{Histories, History, Past, SavedHistory, Standalone, Text};

/// Builds the block of some texts, which are added in the order of their paths.
#[derive(Debug)]
pub(super) struct TextBlockWriter {
    out: BlockWriter,
    visible: Vec<u8>,
    histories: Vec<History>,
    len: usize,
    first: Path,
}

impl TextBlockWriter {
    pub(super) fn new(first: Path, mode: SaveMode) -> Self {
        let out = BlockWriter::new().in_mode(mode);
        TextBlockWriter { out, visible: Vec::new(), histories: Vec::new(), len: 0, first }
    }

    /// Adds a long text that has been encoded before.
    pub(super) fn push_block(&mut self, path: &Path, block: &FileBlock) {
        self.len += 1;
        path.encode(&mut self.out.body);
        true.encode(&mut self.out.body);
        self.out.nest(block.clone());
    }

    /// Adds a text, and returns its own block if it is long.
    pub(super) fn push(&mut self, path: &Path, text: &Text, history: SavedHistory) -> Option<FileBlock> {
        let long = match history {
            SavedHistory::Shared(history) => {
                self.begin_short(path, text);
                self.out.body.u8(0);
                self.histories.push(history);
                return None;
            }
            SavedHistory::Inline(history) if history.is_short(text) => {
                self.begin_short(path, text);
                write_ids(text, &history, &mut self.out);
                self.out.body.raw(history.sections());
                return None;
            }
            SavedHistory::Inline(history) => {
                let mut long = self.begin_long(text);
                write_ids(text, &history, &mut long);
                long.rest.raw(history.sections());
                long.finish()
            }
            SavedHistory::Apart { blocks, is_canonical } => {
                let mut long = self.begin_long(text);
                long.body.u8(0);
                for block in blocks {
                    long.nest(block);
                }
                if !is_canonical {
                    long.note_not_canonical();
                }
                long.finish()
            }
        };
        self.push_block(path, &long);
        Some(long)
    }

    fn begin_short(&mut self, path: &Path, text: &Text) {
        self.len += 1;
        path.encode(&mut self.out.body);
        false.encode(&mut self.out.body);
        let start = self.visible.len();
        text.for_each_chunk(|chunk| self.visible.extend_from_slice(chunk.as_bytes()));
        self.out.body.u64((self.visible.len() - start) as u64);
    }

    fn begin_long(&self, text: &Text) -> BlockWriter {
        let mut long = BlockWriter::new().in_mode(self.out.mode());
        Compressed::new(text.to_string().into_bytes()).encode(&mut long.rest);
        long
    }

    pub(super) fn finish(mut self, last: Path) -> Saved<Path> {
        Compressed::new(self.visible).encode(&mut self.out.rest);
        // A reader takes the last nested block for the histories, if there is any.
        let has_nested = !self.histories.is_empty() || self.out.nested_len() > 0;
        if self.out.mode().is_compact() && has_nested {
            self.out.nest(Histories::encode(&self.histories));
        }
        Saved { first: self.first, last, len: self.len, dots: 0, block: self.out.finish() }
    }
}

/// A block of texts in a compact file with this version, with the deleted text erased. The file must not be shallow.
pub(crate) fn without_deleted_text(
    block: &FileBlock,
    version: &VersionVector,
) -> Result<FileBlock, DecodeError> {
    let Some((shared, long)) = block.nested().split_last() else { return Ok(block.clone()) };
    let long = long.iter().map(|long| Past::without_deleted_text(long, version));
    Ok(block.with_nested(long.chain([Histories::without_deleted_text(shared)]).collect::<Result<_, _>>()?))
}

fn write_ids(text: &Text, history: &Standalone, out: &mut BlockWriter) {
    history.encode_ids(&mut out.body);
    text.for_each_event_run(&mut |events| out.note(events));
}
