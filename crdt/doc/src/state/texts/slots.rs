//! [`Slots`]: the texts of one block, sorted by path, and their encoding in an indexed file.
//!
//! ```text
//! body  = { path  0  length of the visible text  ids  [history] | path  1 }*
//! rest  = packed visible texts
//! long  = body: ids     rest: packed visible text  [history]
//! ```
//!
//! A long text has a nested block of its own, so that using or changing its neighbours costs nothing for it.

use std::sync::OnceLock;

use crdt_core::codec::{Decode, DecodeError, Encode, Reader};

use crate::block::{Block, BlockReader, BlockWriter};
use crate::compress::Compressed;
use crate::state::blocks::{Content, File, Origin, Saved};
use crate::state::path::Path;
use crate::text::{CharacterIds, Standalone, Text, small};

/// The average number of texts in a block.
const IN_BLOCK: u64 = small(64, 3) as u64;

#[derive(Clone, Debug, Default)]
pub(super) struct Slots(Vec<Slot>);

#[derive(Clone, Debug)]
pub(super) enum Slot {
    /// The number of a text that has been opened for editing.
    Edited(u32),
    Loaded(Box<Loaded>),
}

/// A text as it came from a file or snapshot.
#[derive(Clone, Debug)]
pub(super) struct Loaded {
    pub(super) path: Path,
    /// Absent until the block of a long text has been decoded.
    text: OnceLock<Text>,
    /// The encoding of a long text.
    pub(super) block: OnceLock<Block>,
}

impl Loaded {
    pub(super) fn new(path: Path, text: Text) -> Box<Loaded> {
        Box::new(Loaded { path, text: text.into(), block: OnceLock::new() })
    }

    pub(super) fn text(&self, origin: Option<&Origin>) -> &Text {
        let decode =
            |(block, origin): (&Block, &Origin)| origin.or_empty(read_long(block, &origin.file), block);
        self.text.get_or_init(|| self.block.get().zip(origin).map(decode).unwrap_or_default())
    }

    /// The block of a long text that has not been decoded.
    pub(super) fn closed(&self) -> Option<&Block> {
        self.block.get().filter(|_| self.text.get().is_none())
    }

    pub(super) fn into_parts(mut self, origin: Option<&Origin>) -> (Path, Text) {
        self.text(origin);
        (self.path, self.text.take().unwrap_or_default())
    }
}

impl Slots {
    pub(super) fn as_slice(&self) -> &[Slot] {
        &self.0
    }

    pub(super) fn insert(&mut self, at: usize, slot: Slot) {
        self.0.insert(at, slot);
    }

    pub(super) fn replace(&mut self, at: usize, slot: Slot) -> Slot {
        std::mem::replace(&mut self.0[at], slot)
    }

    pub(super) fn split_off(&mut self, at: usize) -> Slots {
        let rest = self.0.split_off(at);
        self.0.shrink_to_fit();
        Slots(rest)
    }
}

impl Content for Slots {
    type Key = Path;

    fn is_boundary(path: &Path) -> bool {
        path.keys().iter().fold(0, |hash, key| key.hash(hash)).is_multiple_of(IN_BLOCK)
    }

    fn decode(saved: &Saved<Path>, origin: &Origin) -> Result<Self, DecodeError> {
        saved.block.read(|r| {
            let visible = Compressed::read(&mut r.rest)?;
            let mut visible = Reader::new(&visible, &[]);
            let mut texts: Vec<Box<Loaded>> = Vec::new();
            for _ in 0..saved.len {
                let text = read_text(r, &mut visible, &origin.file)?;
                if texts.last().map_or(text.path != saved.first, |last| last.path >= text.path) {
                    return Err(r.body.invalid("texts must be sorted by path"));
                }
                texts.push(text);
            }
            if texts.last().is_none_or(|last| last.path != saved.last) {
                return Err(r.body.invalid("a block does not match its directory"));
            }
            visible.end().map(|()| Slots(texts.into_iter().map(Slot::Loaded).collect()))
        })
    }
}

fn read_text(
    r: &mut BlockReader<'_>,
    visible: &mut Reader<'_>,
    file: &File,
) -> Result<Box<Loaded>, DecodeError> {
    let path = Path::decode(&mut r.body)?;
    if bool::decode(&mut r.body)? {
        return Ok(Box::new(Loaded { path, text: OnceLock::new(), block: r.nested()?.into() }));
    }
    let bytes = visible.raw(usize::try_from(r.body.u64()?).unwrap_or(usize::MAX))?;
    let ids = CharacterIds::decode(&mut r.body, file.version(), file.horizon())?;
    Ok(Loaded::new(path, ids.into_text(bytes, &mut r.body, file.damage())?))
}

fn read_long(block: &Block, file: &File) -> Result<Text, DecodeError> {
    block.read(|r| {
        let ids = CharacterIds::decode(&mut r.body, file.version(), file.horizon())?;
        ids.into_text(&Compressed::read(&mut r.rest)?, &mut r.rest, file.damage())
    })
}

/// Builds the block of some texts, which are added in the order of their paths.
#[derive(Debug)]
pub(super) struct SlotsWriter {
    out: BlockWriter,
    visible: Vec<u8>,
    len: usize,
}

impl SlotsWriter {
    pub(super) fn new() -> Self {
        SlotsWriter { out: BlockWriter::new(), visible: Vec::new(), len: 0 }
    }

    /// Adds a text. If it is long, `block` has its encoding afterwards, and `text` is called only if it had none.
    pub(super) fn push<'a>(
        &mut self,
        path: &Path,
        block: &OnceLock<Block>,
        text: impl FnOnce() -> (&'a Text, Standalone),
    ) {
        self.len += 1;
        path.encode(&mut self.out.body);
        let long = match block.get() {
            Some(long) => long,
            None => match text() {
                (text, history) if history.is_short(text) => return self.push_short(text, &history),
                (text, history) => block.get_or_init(|| write_long(text, &history)),
            },
        };
        true.encode(&mut self.out.body);
        self.out.nest(long.clone());
    }

    fn push_short(&mut self, text: &Text, history: &Standalone) {
        false.encode(&mut self.out.body);
        self.out.body.u64(text.len_utf8() as u64);
        text.chunks().for_each(|chunk| self.visible.extend_from_slice(chunk.as_bytes()));
        write_ids(text, history, &mut self.out);
        self.out.body.raw(history.sections());
    }

    pub(super) fn finish(mut self, first: Path, last: Path) -> Saved<Path> {
        Compressed::new(self.visible).encode(&mut self.out.rest);
        Saved { first, last, len: self.len, dots: 0, block: self.out.finish() }
    }
}

fn write_ids(text: &Text, history: &Standalone, out: &mut BlockWriter) {
    history.encode_ids(&mut out.body);
    text.events().into_iter().for_each(|span| out.note(span));
}

fn write_long(text: &Text, history: &Standalone) -> Block {
    let mut out = BlockWriter::new();
    write_ids(text, history, &mut out);
    Compressed::new(text.to_string().into_bytes()).encode(&mut out.rest);
    out.rest.raw(history.sections());
    out.finish()
}
