//! [`Large`]: children that are divided into [blocks](Blocks), with indexes from events to keys.
//!
//! A block packs its loose entries again once there are enough of them to pay for that, so an edit takes amortized
//! `O(log n)`. A new list element at the end of a block is packed at once. It needs no index either, because its value is
//! written a few events before its id, and so can be found by its name.

use std::borrow::Cow;
use std::sync::OnceLock;

use crdt_core::codec::DecodeError;
use crdt_core::dots::DotStore;
use crdt_core::util::sort::LeanSort;
use crdt_core::{Dot, Span};

use super::dot_index::DotIndex;
use super::entries::{Entries, Packing};
use super::packed::distance;
use super::{MIN_PACKED, small, stored};
use crate::state::blocks::{Blocks, Content, Origin, Saved};
use crate::state::container::Container;
use crate::state::path::{ContainerType, Key};

/// On average, a block has this many maps, lists and trees, or this many other entries.
const NESTING_IN_BLOCK: u64 = small(32, 4) as u64;
const OTHERS_IN_BLOCK: u64 = small(512, 8) as u64;
/// A block in memory with fewer entries is not ended at a boundary. This bounds the number of blocks.
const MIN_IN_BLOCK: usize = small(8, 2);

#[derive(Clone)]
pub(super) struct Large {
    /// None is empty.
    blocks: Blocks<Indexed>,
    /// Covers the dots that were added since the indexes of the blocks were dropped, except the values of new elements.
    recent: DotIndex,
    /// The greatest distance of such a value from the id of its element; 0 if there is none.
    reach: u16,
    /// The size of `recent` at which it is cheaper to index the blocks again.
    limit: usize,
    /// Whether `recent` and `reach` cover all dots that are not from a file.
    is_recent_complete: bool,
}

/// The entries of one block.
#[derive(Clone, Default)]
pub(super) struct Indexed {
    entries: Entries,
    /// Covers the dots that the loose entries had when it was built.
    loose: OnceLock<DotIndex>,
    /// How many entries were too large to pack.
    unpackable: usize,
}

impl Indexed {
    fn packed(packing: Packing) -> Indexed {
        let entries = packing.finish();
        Indexed { unpackable: entries.loose().len(), entries, loose: OnceLock::new() }
    }

    fn unpacked(entries: Entries) -> Indexed {
        Indexed { entries, ..Indexed::default() }
    }

    /// Whether enough has changed to pay for packing. The last block is where a list grows, so it waits longer. So
    /// does one of which nothing could be packed.
    fn needs_packing(&self, is_last: bool) -> bool {
        let (rows, dead) = self.entries.packed().map_or((0, 0), |rows| (rows.len(), rows.dead_rows()));
        let changed = self.entries.loose().len().saturating_sub(self.unpackable) + dead;
        let size = rows + self.unpackable;
        changed
            >= if is_last || rows == 0 && self.unpackable > 0 {
                MIN_PACKED.max(size)
            } else {
                MIN_PACKED.max(size) / 4 + 1
            }
    }

    /// Adds the keys that had a dot in a span when the block was packed or indexed.
    fn candidates(&self, span: Span, keys: &mut Vec<Key>) {
        let loose = self.loose.get_or_init(|| DotIndex::of(self.entries.loose()));
        keys.extend(loose.within(span).cloned());
        self.rows_written_by(span, keys);
    }

    fn rows_written_by(&self, span: Span, keys: &mut Vec<Key>) {
        if let Some(packed) = self.entries.packed() {
            let mut rows: Vec<usize> = packed.rows_written_by(span).collect();
            rows.lean_sort_unstable();
            rows.dedup();
            keys.extend(rows.into_iter().map(|row| packed.key(row)));
        }
    }
}

impl Content for Indexed {
    type Key = Key;

    fn is_boundary(key: &Key) -> bool {
        key.hash(0).is_multiple_of(if key.ty.nests() { NESTING_IN_BLOCK } else { OTHERS_IN_BLOCK })
    }

    fn decode(saved: &Saved<Key>, origin: &Origin) -> Result<Self, DecodeError> {
        let entries = stored::read_block(saved, origin)?;
        if entries.len() < MIN_PACKED / 4 {
            return Ok(Indexed::unpacked(Entries::unpacked(entries)));
        }
        let mut packing = Packing::default();
        entries.into_iter().for_each(|(key, container)| packing.push(key, container));
        Ok(Indexed::packed(packing))
    }
}

/// Packs entries that come in the order of their keys, and starts a block at each boundary.
#[derive(Default)]
pub(super) struct Dividing {
    done: Vec<(Key, Indexed)>,
    /// The last block, with its first key.
    open: Option<(Key, Packing)>,
}

impl Dividing {
    pub(super) fn push(&mut self, key: Key, container: Container) {
        if self.open.as_ref().is_some_and(|(_, open)| open.len() >= MIN_IN_BLOCK)
            && Indexed::is_boundary(&key)
        {
            self.end_block();
        }
        self.open.get_or_insert_with(|| (key.clone(), Packing::default())).1.push(key, container);
    }

    fn end_block(&mut self) {
        self.done.extend(self.open.take().map(|(first, packing)| (first, Indexed::packed(packing))));
    }

    fn into_blocks(mut self) -> Vec<(Key, Indexed)> {
        self.end_block();
        self.done
    }

    pub(super) fn finish(self) -> Large {
        Large::new(Blocks::of(self.into_blocks()))
    }
}

impl Large {
    pub(super) fn new(blocks: Blocks<Indexed>) -> Large {
        let is_recent_complete = blocks.origin().is_some();
        let mut large = Large { blocks, recent: DotIndex::default(), reach: 0, limit: 0, is_recent_complete };
        large.set_limit();
        large
    }

    /// One block of entries that stay loose.
    pub(super) fn of(entries: Entries) -> Large {
        let mut blocks = Blocks::default();
        if entries.len() > 0 {
            *blocks.edit(0) = Indexed::unpacked(entries);
        }
        Large::new(blocks)
    }

    fn set_limit(&mut self) {
        self.limit = MIN_PACKED.max(self.count_dots(usize::MAX) / 3);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.blocks.len() == 0
    }

    pub(super) fn len(&self) -> usize {
        let len = |at| self.blocks.closed(at).map_or_else(|| self.entries(at).len(), |saved| saved.len);
        (0..self.blocks.len()).map(len).fold(0, usize::saturating_add)
    }

    #[inline]
    fn entries(&self, at: usize) -> &Entries {
        &self.blocks.content(at).entries
    }

    /// The entries of all blocks, which are opened as the iterator reaches them.
    pub(super) fn all(&self) -> impl Iterator<Item = &Entries> {
        (0..self.blocks.len()).map(|at| self.entries(at))
    }

    /// The entries of the block that may have a key.
    #[inline]
    pub(super) fn around(&self, key: &Key) -> Option<&Entries> {
        let at = self.blocks.position(key);
        let is_absent = self.is_empty() || self.blocks.closed(at).is_some_and(|saved| saved.last < *key);
        (!is_absent).then(|| self.entries(at))
    }

    /// The entries of the blocks that may have a key from `first` to `last`.
    pub(super) fn within(&self, first: &Key, last: &Key) -> impl Iterator<Item = &Entries> + use<'_> {
        self.blocks.within(first, last).map(|at| self.entries(at))
    }

    /// The entries of the blocks that may have `first`, or later keys with the same string.
    pub(super) fn with_string_of<'a>(&'a self, first: &Key) -> impl Iterator<Item = &'a Entries> {
        let is_past = move |saved: &Saved<Key>| {
            saved.first > *first && saved.first.name.as_str() != first.name.as_str()
        };
        (self.blocks.position(first)..self.blocks.len())
            .take_while(move |at| !self.blocks.closed(*at).is_some_and(is_past))
            .filter(move |at| self.blocks.closed(*at).is_none_or(|saved| saved.last >= *first))
            .map(|at| self.entries(at))
    }

    /// The greatest key, unless it is packed.
    pub(super) fn last_loose_key(&self) -> Option<&Key> {
        let last = self.blocks.len().checked_sub(1)?;
        let open = || self.entries(last).loose().iter().next_back().map(|(key, _)| key);
        self.blocks.closed(last).map(|saved| &saved.last).or_else(open)
    }

    /// All entries. Only the first block is opened, because many scans end after a few entries.
    pub(super) fn scan(&self) -> impl Iterator<Item = (Key, Cow<'_, Container>)> {
        (0..self.blocks.len()).flat_map(|at| self.scan_block(at))
    }

    /// Calls `f` with the entries that [`scan`](Self::scan) returns.
    pub(super) fn for_each(&self, f: &mut dyn FnMut(&Key, &Container)) {
        for at in 0..self.blocks.len() {
            match self.read_closed(at) {
                Some(entries) => entries.iter().for_each(|(key, container)| f(key, container)),
                None => self.entries(at).for_each(f),
            }
        }
    }

    fn scan_block(&self, at: usize) -> Vec<(Key, Cow<'_, Container>)> {
        match self.read_closed(at) {
            Some(entries) => {
                entries.into_iter().map(|(key, container)| (key, Cow::Owned(container))).collect()
            }
            None => self.entries(at).iter().map(|entry| (entry.key(), entry.container())).collect(),
        }
    }

    /// Decodes a closed block other than the first without opening it.
    fn read_closed(&self, at: usize) -> Option<Vec<(Key, Container)>> {
        let (saved, origin) = self.blocks.closed(at).zip(self.blocks.origin()).filter(|_| at > 0)?;
        Some(origin.or_empty(stored::read_block(saved, origin), &saved.block))
    }

    /// The number of dots at any depth. Counting may stop once it has reached `enough`.
    pub(super) fn count_dots(&self, enough: usize) -> usize {
        let mut dots = 0_usize;
        for at in 0..self.blocks.len() {
            if dots >= enough {
                break;
            }
            dots = match self.blocks.saved(at) {
                Some(saved) => saved.iter().map(|saved| saved.dots).fold(dots, usize::saturating_add),
                None => dots.saturating_add(self.entries(at).count_dots(enough)),
            };
        }
        dots
    }

    pub(super) fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        for at in 0..self.blocks.len() {
            self.for_each_span(at, &mut |span| span.dots().for_each(&mut *f));
        }
    }

    fn for_each_span(&self, at: usize, f: &mut dyn FnMut(Span)) {
        match self.blocks.closed(at) {
            Some(saved) => saved.block.for_each_span(true, self.blocks.damage(), f),
            None => self.entries(at).for_each_dot(&mut |dot| f(dot.into())),
        }
    }

    /// Keys, in any order, that include all under which a dot in a span is live.
    pub(super) fn candidates(&self, spans: impl Iterator<Item = Span>) -> Vec<Key> {
        let (mut keys, mut blocks) = (Vec::new(), Vec::new());
        let file = self.blocks.origin().filter(|_| self.is_recent_complete).map(|origin| &origin.file);
        for span in spans.filter(|span| span.after < span.to) {
            keys.extend(self.recent.within(span).cloned());
            if self.reach > 0 {
                self.new_elements(span, &mut keys);
            }
            if file.is_some_and(|file| !file.has_some_of(span)) {
                continue;
            }
            self.blocks.touched_by(span, &|at, f| self.for_each_span(at, f), &mut |at| blocks.push(at));
            blocks.lean_sort_unstable();
            blocks.dedup();
            blocks.drain(..).for_each(|at| self.blocks.content(at).candidates(span, &mut keys));
        }
        keys
    }

    /// Adds the elements within reach of a span that have a dot in it.
    fn new_elements(&self, span: Span, keys: &mut Vec<Key>) {
        let [first, last] = [span.after, span.to.saturating_add(self.reach.into())]
            .map(|seq| Key::item(Dot { replica: span.replica, seq }, ContainerType::Register));
        for at in self.blocks.within(&first, &last).filter(|at| self.blocks.closed(*at).is_none()) {
            self.blocks.content(at).rows_written_by(span, keys);
            let loose = self.entries(at).loose().onward(&first).take_while(|(key, _)| **key <= last);
            for (key, container) in loose.filter(|(key, _)| key.ty == ContainerType::Register) {
                let mut is_within = false;
                container.for_each_dot(&mut |dot| is_within |= span.includes(&dot.into()));
                keys.extend(is_within.then(|| key.clone()));
            }
        }
    }

    pub(super) fn get_mut(&mut self, key: &Key) -> Option<&mut Container> {
        self.around(key)?;
        self.blocks.edit(self.blocks.position(key)).entries.get_mut(key)
    }

    /// The entries of the block to which a key belongs, for a change, and the position of that block.
    #[inline]
    pub(super) fn entries_mut(&mut self, key: &Key) -> (&mut Entries, Option<usize>) {
        let at = self.blocks.position(key);
        (&mut self.blocks.edit(at).entries, Some(at))
    }

    /// Packs a block that has changed enough and divides it at its boundaries. An empty block is dropped. `changed` is
    /// the key of the latest change.
    pub(super) fn pack_if_due(&mut self, at: usize, changed: &Key) {
        if changed.ty == ContainerType::Register && self.blocks.edit(at).entries.ends_with_new(changed) {
            return self.pack_new(at, changed);
        }
        let block = self.blocks.content(at);
        if block.entries.len() > 0 && !block.needs_packing(at + 1 == self.blocks.len()) {
            return;
        }
        let mut dividing = Dividing::default();
        let entries = std::mem::take(&mut self.blocks.edit(at).entries);
        entries.drain(&mut |key, container| dividing.push(key, container));
        self.blocks.replace(at, dividing.into_blocks());
    }

    /// Packs the new element at the end of a block, or starts the next block with it.
    fn pack_new(&mut self, mut at: usize, key: &Key) {
        if self.entries(at).len() > MIN_IN_BLOCK && Indexed::is_boundary(key) {
            let next = Indexed::unpacked(self.blocks.edit(at).entries.split_off(key));
            self.blocks.insert_after(at, key.clone(), next);
            at += 1;
        }
        self.blocks.edit(at).entries.pack_new(key);
    }

    /// Whether this many new dots are few enough to be indexed one by one.
    pub(super) fn has_room_for(&self, dots: usize) -> bool {
        self.recent.len() + dots <= self.limit
    }

    /// Indexes the dots that a change added.
    pub(super) fn record<'a>(&mut self, added: impl ExactSizeIterator<Item = (Dot, &'a Key)>) {
        if self.has_room_for(added.len()) {
            for (dot, key) in added {
                let element = key.item_name().filter(|_| key.ty == ContainerType::Register);
                match element.and_then(|element| distance(dot, element)) {
                    Some(distance) => self.reach = self.reach.max(distance),
                    None => self.recent.insert(dot, key),
                }
            }
        } else {
            self.drop_indexes();
        }
    }

    /// Makes the next search index all dots.
    pub(super) fn drop_indexes(&mut self) {
        (self.recent, self.reach, self.is_recent_complete) = (DotIndex::default(), 0, false);
        self.blocks.drop_index();
        self.blocks.open_mut().for_each(|block| _ = block.loose.take());
        self.set_limit();
    }

    /// Returns the loose entries, and passes the dots of the others to `packed`.
    pub(super) fn into_loose(mut self, packed: &mut dyn FnMut(Dot)) -> Vec<(Key, Container)> {
        let mut loose = Vec::new();
        for at in 0..self.blocks.len() {
            loose.extend(std::mem::take(&mut self.blocks.edit(at).entries).into_loose(packed));
        }
        loose
    }

    /// The blocks of an indexed file.
    pub(super) fn save(&self) -> Vec<Saved<Key>> {
        let first_key = |block: &Indexed| block.entries.iter().next().map(|entry| entry.key());
        self.blocks.save(&first_key, &|blocks| {
            let entries: Vec<_> = blocks.flat_map(|at| self.scan_block(at)).collect();
            entries.chunk_by(|_, (next, _)| !Indexed::is_boundary(next)).map(stored::write_block).collect()
        })
    }
}
