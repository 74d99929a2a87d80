//! [`StoredTexts`]: the texts of an indexed file, which has them apart from its containers, sorted by path.
//!
//! ```text
//! body  = { path  0  length of the visible text  ids  [history] | path  1 }*
//! rest  = packed visible texts
//! long  = body: ids     rest: packed visible text  [history]
//! ```
//!
//! In a compact file, `ids` is 0 for a text whose past is apart. The last nested block has the histories of such short
//! texts, and a long one has nested blocks of its own.
//!
//! A long text has a nested block of its own, so that using or changing its neighbours costs nothing for it. A text
//! stays here until an edit or a merge names it, and is then *claimed* by its node.

use std::sync::{Arc, OnceLock};

use crdt_core::Span;
use crdt_core::codec::{Decode, DecodeError, Reader};
use crdt_core::internal::sorted::SortedSet;

use super::children::first_not_before;
use super::closed::Origin;
use super::events::{EventIndex, IndexBuilder};
use super::node::NodeText;
use super::saved::{Directory, Saved};
use crate::compress::Compressed;
use crate::compress::file::File;
use crate::compress::file_block::{BlockReader, FileBlock};
use crate::state::path::{Key, Path};
use crate::text::{CharacterIds, Histories, Past, Text};

#[derive(Clone, Debug)]
pub(super) struct StoredTexts {
    file: Arc<File>,
    blocks: Vec<TextBlock>,
    /// Finds the position of a block by the events of its texts.
    by_event: OnceLock<EventIndex<u32>>,
}

#[derive(Clone, Debug)]
struct TextBlock {
    saved: Arc<Saved<Path>>,
    texts: OnceLock<Vec<StoredText>>,
}

#[derive(Clone, Debug)]
pub(super) struct StoredText {
    path: Path,
    form: Form,
}

#[derive(Clone, Debug)]
enum Form {
    Short(Text),
    Long(Box<Long>),
    /// It has moved to its node.
    Claimed,
}

#[derive(Clone, Debug)]
struct Long {
    block: OnceLock<FileBlock>,
    text: OnceLock<Text>,
}

/// The place of a text among all stored ones.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Position {
    block: usize,
    index: usize,
}

impl Position {
    pub(super) fn next(self) -> Position {
        Position { index: self.index + 1, ..self }
    }
}

impl StoredText {
    /// The encoding of a long text.
    pub(super) fn block(&self) -> Option<&OnceLock<FileBlock>> {
        if let Form::Long(long) = &self.form { Some(&long.block) } else { None }
    }

    pub(super) fn is_claimed(&self) -> bool {
        matches!(self.form, Form::Claimed)
    }
}

impl StoredTexts {
    /// Reads the directory of the texts, without opening its blocks.
    pub(super) fn load(r: &mut BlockReader<'_>, origin: &Origin<'_>) -> Result<StoredTexts, DecodeError> {
        let directory = Directory::<Path>::read(r.body.u64()?, r)?;
        let closed =
            |saved: &Arc<Saved<Path>>| TextBlock { saved: Arc::clone(saved), texts: OnceLock::new() };
        let blocks = directory.blocks().map(closed).collect();
        Ok(StoredTexts { file: Arc::clone(origin.file()), blocks, by_event: OnceLock::new() })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    pub(super) fn directory(&self) -> Directory<Path> {
        Directory::of(self.blocks.iter().map(|block| Arc::clone(&block.saved)))
    }

    /// The texts of a block, which this decodes. A malformed block has none.
    #[inline]
    fn texts(&self, block: usize) -> &[StoredText] {
        let TextBlock { saved, texts } = &self.blocks[block];
        texts.get_or_init(|| self.file.or_empty(read_block(saved, &self.file), &saved.block))
    }

    /// The first text from a position on for whose path `is_before` is false. This decodes a block only if its
    /// directory does not have the answer.
    #[inline]
    pub(super) fn seek(
        &self,
        from: Position,
        is_before: impl Fn(&[Key]) -> bool,
    ) -> Option<(Position, &Path)> {
        let mut position = from;
        loop {
            let TextBlock { saved, texts } = self.blocks.get(position.block)?;
            // A pass over the texts finds each of them right where it has stopped.
            if let Some(next) = texts.get().and_then(|texts| texts.get(position.index))
                && !is_before(next.path.keys())
            {
                return Some((position, &next.path));
            }
            if position.index >= saved.len || is_before(saved.last.keys()) {
                let later = &self.blocks[position.block + 1..];
                let skipped = match later.first() {
                    Some(next) if !is_before(next.saved.last.keys()) => 0,
                    _ => first_not_before(later, |block| is_before(block.saved.last.keys())),
                };
                position = Position { block: position.block + 1 + skipped, index: 0 };
                continue;
            }
            if position.index == 0 && !is_before(saved.first.keys()) {
                return Some((position, &saved.first));
            }
            let rest = self.texts(position.block).get(position.index..).unwrap_or_default();
            let skipped = match rest.get(1) {
                Some(next) if !is_before(next.path.keys()) => usize::from(is_before(rest[0].path.keys())),
                _ => first_not_before(rest, |text| is_before(text.path.keys())),
            };
            match rest.get(skipped) {
                Some(text) => {
                    return Some((Position { index: position.index + skipped, ..position }, &text.path));
                }
                None => position = Position { block: position.block + 1, index: 0 },
            }
        }
    }

    /// The number of texts in each block after a position that starts below a path.
    pub(super) fn lengths_from(&self, position: Position, path: &[Key]) -> impl Iterator<Item = usize> {
        let later = self.blocks[position.block + 1..].iter().map(|block| &block.saved);
        later.take_while(move |saved| saved.first.keys().starts_with(path)).map(|saved| saved.len)
    }

    /// The text at a position; `None` if its block is malformed.
    #[inline]
    pub(super) fn at(&self, position: Position) -> Option<&StoredText> {
        self.texts(position.block).get(position.index)
    }

    /// The content of one of these texts; `None` if it has been claimed.
    #[inline]
    pub(super) fn text_of<'a>(&self, stored: &'a StoredText) -> Option<&'a Text> {
        match &stored.form {
            Form::Short(text) => Some(text),
            Form::Long(long) => Some(long.text.get_or_init(|| self.decode_long(long))),
            Form::Claimed => None,
        }
    }

    fn decode_long(&self, long: &Long) -> Text {
        let decode = |block: &FileBlock| self.file.or_empty(read_long(block, &self.file), block);
        long.block.get().map(decode).unwrap_or_default()
    }

    /// Takes out the text at a position, unless it has been claimed before.
    pub(super) fn claim(&mut self, position: Position) -> Option<NodeText> {
        self.at(position)?;
        let stored = self.blocks[position.block].texts.get_mut()?.get_mut(position.index)?;
        match std::mem::replace(&mut stored.form, Form::Claimed) {
            Form::Short(text) => Some(NodeText { text, block: OnceLock::new() }),
            Form::Long(mut long) => {
                let text = long.text.take().unwrap_or_else(|| self.decode_long(&long));
                Some(NodeText { text, block: long.block })
            }
            Form::Claimed => None,
        }
    }

    /// Calls `found` with the path of each text that had operations in these sorted spans when it was loaded, and with
    /// those of some others.
    pub(super) fn candidates(&self, spans: &[Span], found: &mut dyn FnMut(&Path)) {
        let mut blocks = SortedSet::new();
        for span in spans.iter().filter(|span| self.file.has_some_of(**span)) {
            if self.blocks.len() == 1 {
                blocks.insert(0);
            } else {
                self.index().for_each_place(*span, |block| _ = blocks.insert(block));
            }
        }
        let overlaps = |own: Span| {
            let from = spans.partition_point(|span| span.replica < own.replica);
            let mut same = spans[from..].iter().take_while(|span| span.replica == own.replica);
            same.any(|span| span.after < own.to && own.after < span.to)
        };
        for stored in blocks.into_iter().flat_map(|block| self.texts(block as usize)) {
            let mut is_candidate = false;
            match &stored.form {
                Form::Short(text) => is_candidate = text.touches(spans),
                // A long text is decoded only if its block lists one of the events.
                Form::Long(long) if long.text.get().is_none() => {
                    if let Some(block) = long.block.get() {
                        // A past that is apart lists none, and is asked later.
                        is_candidate = !block.nested().is_empty();
                        block.for_each_span(false, Some(self.file.damage()), &mut |own| {
                            is_candidate |= overlaps(own)
                        });
                    }
                }
                Form::Long(_) | Form::Claimed => is_candidate = true,
            }
            if is_candidate {
                found(&stored.path);
            }
        }
    }

    fn index(&self) -> &EventIndex<u32> {
        self.by_event.get_or_init(|| {
            let mut index = IndexBuilder::new();
            for (position, block) in (0..).zip(&self.blocks) {
                let add = &mut |events| index.add(events, position);
                block.saved.block.for_each_span(false, Some(self.file.damage()), add);
                for histories in histories_in(&block.saved.block) {
                    Histories::for_each_span(histories, &self.file, add);
                }
            }
            index.finish()
        })
    }
}

/// The blocks with the histories of a block's texts, in a compact file.
fn histories_in(block: &FileBlock) -> impl Iterator<Item = &FileBlock> {
    let parts = block.nested().split_last().filter(|_| block.is_compact());
    parts
        .into_iter()
        .flat_map(|(shared, long)| long.iter().filter_map(|long| long.nested().first()).chain([shared]))
}

fn read_block(saved: &Saved<Path>, file: &Arc<File>) -> Result<Vec<StoredText>, DecodeError> {
    saved.block.read(|r| {
        let visible = Compressed::read(&mut r.rest)?;
        let mut visible = Reader::new(&visible, &[]);
        let shared = saved.block.nested().last().filter(|_| saved.block.is_compact());
        let shared = shared.map(|block| Histories::new(block.clone(), file));
        let mut pasts = (0..).map_while(|index| Some(Past::of_short(shared.as_ref()?, index)));
        // An entry takes at least four bytes.
        let mut texts: Vec<StoredText> = Vec::with_capacity(saved.len.min(r.body.remaining() / 4));
        for _ in 0..saved.len {
            let path = Path::decode(&mut r.body)?;
            let form = read_text(r, &mut visible, &mut pasts, file)?;
            if texts.last().map_or(path != saved.first, |last| last.path >= path) {
                return Err(r.body.invalid("texts must be sorted by path"));
            }
            texts.push(StoredText { path, form });
        }
        if texts.last().is_none_or(|last| last.path != saved.last) {
            return Err(r.body.invalid("a block does not match its directory"));
        }
        if shared.is_some() {
            r.nested()?;
        }
        visible.end()?;
        Ok(texts)
    })
}

fn read_text(
    r: &mut BlockReader<'_>,
    visible: &mut Reader<'_>,
    pasts: &mut impl Iterator<Item = Past>,
    file: &File,
) -> Result<Form, DecodeError> {
    if bool::decode(&mut r.body)? {
        return Ok(Form::Long(Box::new(Long { block: r.nested()?.into(), text: OnceLock::new() })));
    }
    let bytes = visible.raw(usize::try_from(r.body.u64()?).unwrap_or(usize::MAX))?;
    if r.body.skip_zero() {
        let past = pasts.next().ok_or_else(|| r.body.invalid("a text lacks its history"))?;
        return Text::with_past(bytes, past).map(Form::Short);
    }
    let ids = CharacterIds::decode(&mut r.body, file.version(), file.horizon())?;
    ids.into_text(bytes, &mut r.body, file.damage()).map(Form::Short)
}

fn read_long(block: &FileBlock, file: &Arc<File>) -> Result<Text, DecodeError> {
    block.read(|r| {
        if block.is_compact() && r.body.skip_zero() {
            return Text::with_past(&Compressed::read(&mut r.rest)?, Past::of_long(r, file)?);
        }
        let ids = CharacterIds::decode(&mut r.body, file.version(), file.horizon())?;
        ids.into_text(&Compressed::read(&mut r.rest)?, &mut r.rest, file.damage())
    })
}
