//! [`ByPath`]: all texts of a document in the order of their paths, in [blocks](Blocks).

use std::sync::OnceLock;

use crdt_core::Span;
use crdt_core::codec::DecodeError;
use crdt_core::util::sorted::SortedSet;

use super::slots::{Loaded, Slot, Slots, SlotsWriter};
use crate::block::{Block, BlockReader, BlockWriter};
use crate::state::blocks::{Blocks, Content, Origin};
use crate::state::finger::Finger;
use crate::state::path::Path;
use crate::text::{Standalone, Text, small};

/// A block in memory with fewer texts is not ended at a boundary, and one with more is divided in any case.
const MIN_IN_BLOCK: usize = small(8, 1);
const MAX_IN_BLOCK: usize = small(1024, 8);

/// A text that has been opened for editing.
#[derive(Clone, Debug)]
struct Edited {
    path: Path,
    text: Text,
    /// The encoding of a long text, if it has not changed since it was saved.
    block: OnceLock<Block>,
}

/// A text gets a number when it is first opened for editing. The number never changes, and finds it without a search.
#[derive(Clone, Debug, Default)]
pub(super) struct ByPath {
    blocks: Blocks<Slots>,
    edited: Vec<Edited>,
    /// For the search within a block.
    finger: Finger,
}

impl ByPath {
    /// Reads what [`save`](Self::save) wrote, without opening its blocks.
    pub(super) fn load(r: &mut BlockReader<'_>, origin: Origin) -> Result<ByPath, DecodeError> {
        Ok(ByPath { blocks: Blocks::read(r.body.u64()?, r, origin)?, ..ByPath::default() })
    }

    /// Adds a loaded text, whose path must be the greatest so far.
    pub(super) fn push(&mut self, path: Path, text: Text) {
        let block = self.blocks.len().saturating_sub(1);
        let at = self.slots(block).len();
        self.insert((block, at), Slot::Loaded(Loaded::new(path, text)));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.blocks.len() == 0
    }

    /// The number of texts that have a number.
    #[inline]
    pub(super) fn numbered(&self) -> usize {
        self.edited.len()
    }

    #[inline]
    pub(super) fn by_number(&self, number: usize) -> Option<(&Path, &Text)> {
        self.edited.get(number).map(|edited| (&edited.path, &edited.text))
    }

    /// A text for a change. If the document has been saved since it was [opened](Self::open), it must be opened again.
    #[inline]
    pub(super) fn by_number_mut(&mut self, number: usize) -> (&Path, &mut Text) {
        let Edited { path, text, .. } = &mut self.edited[number];
        (path, text)
    }

    fn slots(&self, block: usize) -> &[Slot] {
        if block < self.blocks.len() { self.blocks.content(block).as_slice() } else { &[] }
    }

    pub(super) fn path<'a>(&'a self, slot: &'a Slot) -> &'a Path {
        match slot {
            Slot::Edited(number) => &self.edited[*number as usize].path,
            Slot::Loaded(loaded) => &loaded.path,
        }
    }

    pub(super) fn text<'a>(&'a self, slot: &'a Slot) -> &'a Text {
        match slot {
            Slot::Edited(number) => &self.edited[*number as usize].text,
            Slot::Loaded(loaded) => loaded.text(self.blocks.origin()),
        }
    }

    /// The block to which a path belongs, and the result of searching that block.
    fn find(&self, path: &Path) -> (usize, Result<usize, usize>) {
        let block = self.blocks.position(path);
        let slots = self.slots(block);
        let at = self.finger.partition_point(slots, |slot| self.path(slot) < path);
        (block, if slots.get(at).is_some_and(|slot| self.path(slot) == path) { Ok(at) } else { Err(at) })
    }

    pub(super) fn get(&self, path: &Path) -> Option<&Slot> {
        let (block, at) = self.find(path);
        Some(&self.slots(block)[at.ok()?])
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Slot> {
        (0..self.blocks.len()).flat_map(|block| self.slots(block))
    }

    /// The paths from a given one on.
    pub(super) fn onward<'a>(&'a self, path: &Path) -> impl Iterator<Item = &'a Path> + use<'a> {
        let (block, Ok(at) | Err(at)) = self.find(path);
        let later = (block + 1..self.blocks.len()).flat_map(|block| self.slots(block));
        self.slots(block)[at..].iter().chain(later).map(|slot| self.path(slot))
    }

    /// The last path up to a given one.
    pub(super) fn last_up_to(&self, path: &Path) -> Option<&Path> {
        // Every block but the first starts with the least path that belongs to it.
        let (block, at) = self.find(path);
        let at = at.map_or_else(|after| after.checked_sub(1), Some)?;
        Some(self.path(&self.slots(block)[at]))
    }

    /// Prepares the text at a path for changes, and returns its number. Creates it if there was none.
    pub(super) fn open(&mut self, path: &Path) -> usize {
        let (block, found) = self.find(path);
        let number = self.edited.len();
        match found {
            Ok(at) => return self.open_at((block, at)),
            Err(at) => {
                self.add_edited(path.clone(), Text::default());
                self.insert((block, at), Slot::Edited(number as u32));
            }
        }
        number
    }

    /// Prepares all texts for changes.
    pub(super) fn open_all(&mut self) {
        for block in 0..self.blocks.len() {
            (0..self.slots(block).len()).for_each(|at| _ = self.open_at((block, at)));
        }
    }

    fn open_at(&mut self, (block, at): (usize, usize)) -> usize {
        let next = self.edited.len();
        let slots = self.blocks.edit(block);
        if let Slot::Edited(number) = slots.as_slice()[at] {
            self.edited[number as usize].block.take();
            return number as usize;
        }
        if let Slot::Loaded(loaded) = slots.replace(at, Slot::Edited(next as u32)) {
            let (path, text) = loaded.into_parts(self.blocks.origin());
            self.add_edited(path, text);
        }
        next
    }

    fn add_edited(&mut self, path: Path, text: Text) {
        if self.edited.len() == self.edited.capacity() {
            self.edited.reserve_exact(1 + self.edited.len() / 8);
        }
        self.edited.push(Edited { path, text, block: OnceLock::new() });
    }

    fn insert(&mut self, (block, at): (usize, usize), slot: Slot) {
        let is_boundary = at >= MIN_IN_BLOCK && Slots::is_boundary(self.path(&slot));
        let slots = self.blocks.edit(block);
        slots.insert(at, slot);
        let rest = match slots.as_slice().len() {
            _ if is_boundary => slots.split_off(at),
            len if len > MAX_IN_BLOCK => slots.split_off(len / 2),
            _ => return,
        };
        self.blocks.insert_after(block, self.path(&rest.as_slice()[0]).clone(), rest);
    }

    /// Calls `found` with each text that had operations in these sorted spans when it was loaded, and with some others.
    pub(super) fn loaded_candidates<'a>(&'a self, spans: &[Span], found: &mut dyn FnMut(&'a Slot)) {
        let damage = self.blocks.damage();
        let spans_of = |block: usize, f: &mut dyn FnMut(Span)| match self.blocks.saved(block) {
            Some(saved) => saved.iter().for_each(|saved| saved.block.for_each_span(false, damage, f)),
            None => self.slots(block).iter().for_each(|slot| self.for_each_span(slot, f)),
        };
        let mut blocks = SortedSet::new();
        for span in spans {
            self.blocks.touched_by(*span, &spans_of, &mut |block| _ = blocks.insert(block));
        }
        let overlaps = |own: Span| {
            let from = spans.partition_point(|span| span.replica < own.replica);
            let mut same = spans[from..].iter().take_while(|span| span.replica == own.replica);
            same.any(|span| span.after < own.to && own.after < span.to)
        };
        for slot in blocks.into_iter().flat_map(|block| self.slots(block)) {
            // A long text is decoded only if its block lists one of the events.
            let mut is_candidate = closed(slot).is_none();
            closed(slot)
                .into_iter()
                .for_each(|long| long.for_each_span(false, damage, &mut |own| is_candidate |= overlaps(own)));
            if is_candidate {
                found(slot);
            }
        }
    }

    fn for_each_span(&self, slot: &Slot, f: &mut dyn FnMut(Span)) {
        match closed(slot) {
            Some(long) => long.for_each_span(false, self.blocks.damage(), f),
            None => self.text(slot).events().into_iter().for_each(f),
        }
    }

    /// Writes the directory of the blocks. `history` encodes the history of a text.
    pub(super) fn save(&self, out: &mut BlockWriter, history: &dyn Fn(&Path, &Text) -> Standalone) {
        let is_written = |slot: &&Slot| closed(slot).is_some() || self.text(slot).is_written();
        let first_path =
            |slots: &Slots| slots.as_slice().iter().find(is_written).map(|slot| self.path(slot).clone());
        let write_block = |slots: &[&Slot]| {
            let mut writer = SlotsWriter::new();
            for slot in slots {
                let (path, block) = match slot {
                    Slot::Edited(number) => (self.path(slot), &self.edited[*number as usize].block),
                    Slot::Loaded(loaded) => (&loaded.path, &loaded.block),
                };
                writer.push(path, block, || (self.text(slot), history(path, self.text(slot))));
            }
            writer.finish(self.path(slots[0]).clone(), self.path(slots[slots.len() - 1]).clone())
        };
        let blocks = self.blocks.save(&first_path, &|blocks| {
            let slots: Vec<&Slot> = blocks.flat_map(|block| self.slots(block)).filter(is_written).collect();
            slots.chunk_by(|_, next| !Slots::is_boundary(self.path(next))).map(write_block).collect()
        });
        out.body.u64(blocks.len() as u64);
        blocks.iter().for_each(|saved| saved.write(out));
    }
}

/// The block of a long text that has not been decoded.
fn closed(slot: &Slot) -> Option<&Block> {
    if let Slot::Loaded(loaded) = slot { loaded.closed() } else { None }
}
