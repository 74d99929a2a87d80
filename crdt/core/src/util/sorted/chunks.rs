//! [`Chunks`], the storage of a sorted map. It knows positions, but does not compare.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::{mem, slice};

use super::iter::{Borrowed, BorrowedMut, Flat, Owned};

/// The length at which a chunk of a small map is full. The `small-blocks` feature lowers it, so that tests with few
/// keys have several chunks.
const MIN_LIMIT: usize = if cfg!(all(debug_assertions, feature = "small-blocks")) { 8 } else { 64 };

/// The most entries by which a chunk's capacity grows at once. Doubling it would waste a third of the memory.
const MAX_GROWTH: usize = 8;

/// A sequence that is divided into chunks, so that an insertion in the middle moves few items.
#[derive(Clone)]
pub(super) enum Chunks<T> {
    /// A single chunk, which may be empty. Most maps never outgrow it.
    One(Vec<T>),
    /// Boxed, so that the enum is no larger than a vector.
    Many(Box<Many<T>>),
}

#[derive(Clone)]
pub(super) struct Many<T> {
    /// There is at least one chunk, and none is empty.
    chunks: Vec<Vec<T>>,
    len: usize,
}

impl<T> Many<T> {
    #[inline]
    pub(super) fn chunks(&self) -> &[Vec<T>] {
        &self.chunks
    }
}

/// The place of an item, or of the gap before it. `index` may be the length of the chunk, for the gap at its end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) chunk: usize,
    pub(super) index: usize,
}

impl Position {
    pub(super) const START: Position = Position { chunk: 0, index: 0 };

    /// The gap after the item at this position.
    #[inline]
    pub(super) fn after(self) -> Position {
        Position { chunk: self.chunk, index: self.index + 1 }
    }
}

/// Returns the length at which a chunk is full, in a sequence of `len` items.
///
/// Splitting a chunk moves the chunks after it. The limit therefore grows with the square root of the length, which
/// keeps both the items and the chunks that an insertion moves few.
fn limit(len: usize) -> usize {
    (len.isqrt() / 8).next_power_of_two().max(MIN_LIMIT)
}

/// Returns by how many items a chunk with this many grows when it has no room.
#[inline]
fn growth(len: usize) -> usize {
    // Many maps never have more than one or two entries.
    if len < 2 { 1 } else { len.clamp(3, MAX_GROWTH) }
}

impl<T> Chunks<T> {
    pub(super) const fn new() -> Self {
        Chunks::One(Vec::new())
    }

    /// Divides a vector into chunks, in `O(n)` time and without spare capacity.
    pub(super) fn from_vec(mut items: Vec<T>) -> Self {
        if items.len() > MIN_LIMIT {
            return Chunks::divide(items);
        }
        items.shrink_to_fit();
        Chunks::One(items)
    }

    #[inline(never)]
    fn divide(mut items: Vec<T>) -> Self {
        let len = items.len();
        // The chunks are not quite full, so that the next insertions split nothing.
        let chunk_len = limit(len) / 8 * 7;
        let mut chunks = Vec::new();
        chunks.resize_with(len.div_ceil(chunk_len), Vec::new);
        // Cutting from the back moves each item once.
        for chunk in (1..chunks.len()).rev() {
            chunks[chunk] = items.split_off(chunk * chunk_len);
        }
        items.shrink_to_fit();
        chunks[0] = items;
        Chunks::Many(Box::new(Many { chunks, len }))
    }

    pub(super) fn into_vec(self) -> Vec<T> {
        match self {
            Chunks::One(items) => items,
            Chunks::Many(mut many) => {
                let mut items = Vec::with_capacity(many.len);
                for chunk in &mut many.chunks {
                    items.append(chunk);
                }
                items
            }
        }
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        match self {
            Chunks::One(items) => items.len(),
            Chunks::Many(many) => many.len,
        }
    }

    /// Returns the chunks, of which there is at least one.
    #[inline]
    pub(super) fn all(&self) -> &[Vec<T>] {
        match self {
            Chunks::One(items) => slice::from_ref(items),
            Chunks::Many(many) => &many.chunks,
        }
    }

    #[inline]
    fn all_mut(&mut self) -> &mut [Vec<T>] {
        match self {
            Chunks::One(items) => slice::from_mut(items),
            Chunks::Many(many) => &mut many.chunks,
        }
    }

    #[inline]
    fn chunk(&self, number: usize) -> &[T] {
        match self {
            Chunks::One(items) => items,
            Chunks::Many(many) => &many.chunks[number],
        }
    }

    #[inline]
    fn chunk_mut(&mut self, number: usize) -> &mut Vec<T> {
        match self {
            Chunks::One(items) => items,
            Chunks::Many(many) => &mut many.chunks[number],
        }
    }

    #[inline]
    pub(super) fn get(&self, at: Position) -> &T {
        &self.chunk(at.chunk)[at.index]
    }

    #[inline]
    pub(super) fn get_mut(&mut self, at: Position) -> &mut T {
        &mut self.chunk_mut(at.chunk)[at.index]
    }

    /// The gap after the last item.
    #[inline]
    pub(super) fn end(&self) -> Position {
        let chunk = self.all().len() - 1;
        Position { chunk, index: self.chunk(chunk).len() }
    }

    /// The position of the item before a gap, if there is one.
    #[inline]
    pub(super) fn before(&self, gap: Position) -> Option<Position> {
        if gap.index > 0 {
            return Some(Position { chunk: gap.chunk, index: gap.index - 1 });
        }
        let chunk = gap.chunk.checked_sub(1)?;
        Some(Position { chunk, index: self.chunk(chunk).len() - 1 })
    }

    /// The position of the item after a gap, if there is one.
    pub(super) fn after(&self, gap: Position) -> Option<Position> {
        let chunks = self.all();
        if gap.index < chunks[gap.chunk].len() {
            return Some(gap);
        }
        let chunk = gap.chunk + 1;
        (chunk < chunks.len()).then_some(Position { chunk, index: 0 })
    }

    /// Inserts an item into a gap, and returns it in its new place.
    pub(super) fn insert(&mut self, mut gap: Position, item: T) -> &mut T {
        if self.chunk(gap.chunk).len() >= MIN_LIMIT {
            gap = self.split_if_full(gap);
        }
        let chunk = match self {
            Chunks::One(items) => items,
            Chunks::Many(many) => {
                many.len += 1;
                &mut many.chunks[gap.chunk]
            }
        };
        if chunk.len() == chunk.capacity() {
            chunk.reserve_exact(growth(chunk.len()));
        }
        chunk.insert(gap.index, item);
        &mut chunk[gap.index]
    }

    /// Splits the chunk of a gap if it is full, and returns where that gap is then. The caller must insert there,
    /// because the gap's chunk may be empty.
    #[cold]
    fn split_if_full(&mut self, gap: Position) -> Position {
        let len = self.len();
        let chunk_len = self.chunk(gap.chunk).len();
        if chunk_len < limit(len) {
            return gap;
        }

        // Keys that arrive in order should leave full chunks behind, and not half empty ones.
        let cut = if gap == self.end() { chunk_len } else { chunk_len / 2 };
        let chunk = self.chunk_mut(gap.chunk);
        let tail = chunk.split_off(cut);
        chunk.shrink_to_fit();
        match self {
            Chunks::One(items) => {
                let chunks = Vec::from([mem::take(items), tail]);
                *self = Chunks::Many(Box::new(Many { chunks, len }));
            }
            Chunks::Many(many) => many.chunks.insert(gap.chunk + 1, tail),
        }
        if gap.index < cut { gap } else { Position { chunk: gap.chunk + 1, index: gap.index - cut } }
    }

    pub(super) fn remove(&mut self, at: Position) -> T {
        let item = self.chunk_mut(at.chunk).remove(at.index);
        if let Chunks::Many(many) = self {
            many.len -= 1;
            let chunk = &mut many.chunks[at.chunk];
            if many.len == 0 {
                *self = Chunks::new();
            } else if chunk.is_empty() {
                many.chunks.remove(at.chunk);
            } else {
                release_spare_room(chunk);
            }
        }
        item
    }

    pub(super) fn retain(&mut self, mut keep: impl FnMut(&mut T) -> bool) {
        for chunk in self.all_mut() {
            chunk.retain_mut(&mut keep);
        }
        self.drop_empty_chunks();
    }

    /// Restores the invariants of [`Many`] after any number of items were removed.
    fn drop_empty_chunks(&mut self) {
        let Chunks::Many(many) = self else { return };
        many.len = 0;
        let mut kept = 0;
        for chunk in 0..many.chunks.len() {
            if !many.chunks[chunk].is_empty() {
                many.len += many.chunks[chunk].len();
                release_spare_room(&mut many.chunks[chunk]);
                many.chunks.swap(kept, chunk);
                kept += 1;
            }
        }
        many.chunks.truncate(kept);
        if kept == 0 {
            *self = Chunks::new();
        }
    }

    /// Removes and returns the items after a gap.
    pub(super) fn split_off(&mut self, gap: Position) -> Self {
        let tail = self.chunk_mut(gap.chunk).split_off(gap.index);
        let Chunks::Many(many) = self else { return Chunks::One(tail) };
        let mut chunks = many.chunks.split_off(gap.chunk + 1);
        chunks.insert(0, tail);
        let mut rest = Chunks::Many(Box::new(Many { chunks, len: 0 }));
        // This also counts the items of each part.
        rest.drop_empty_chunks();
        self.drop_empty_chunks();
        rest
    }

    #[inline]
    pub(super) fn iter(&self) -> Borrowed<'_, T> {
        match self {
            Chunks::One(items) => Flat::new(items.iter(), [].iter(), [].iter()),
            Chunks::Many(many) => Flat::new([].iter(), many.chunks.iter(), [].iter()),
        }
    }

    #[inline]
    pub(super) fn iter_mut(&mut self) -> BorrowedMut<'_, T> {
        Flat::new([].iter_mut(), self.all_mut().iter_mut(), [].iter_mut())
    }

    pub(super) fn into_iter(self) -> Owned<T> {
        let (front, middle) = match self {
            Chunks::One(items) => (items, Vec::new()),
            Chunks::Many(many) => (Vec::new(), many.chunks),
        };
        Flat::new(front.into_iter(), middle.into_iter(), Vec::new().into_iter())
    }

    /// Iterates over the items after a gap.
    #[inline]
    pub(super) fn after_gap(&self, gap: Position) -> Borrowed<'_, T> {
        let later_chunks = match self {
            Chunks::One(_) => &[],
            Chunks::Many(many) => &many.chunks[gap.chunk + 1..],
        };
        Flat::new(self.chunk(gap.chunk)[gap.index..].iter(), later_chunks.iter(), [].iter())
    }

    /// Iterates over the items between two gaps. There are none if `to` is before `from`.
    #[inline]
    pub(super) fn between(&self, from: Position, to: Position) -> Borrowed<'_, T> {
        let first = self.chunk(from.chunk);
        if let Chunks::Many(many) = self
            && from.chunk < to.chunk
        {
            let middle = &many.chunks[from.chunk + 1..to.chunk];
            let last = &many.chunks[to.chunk];
            return Flat::new(first[from.index..].iter(), middle.iter(), last[..to.index].iter());
        }
        let end = if from.chunk == to.chunk { to.index.max(from.index) } else { from.index };
        Flat::new(first[from.index..end].iter(), [].iter(), [].iter())
    }
}

/// Shrinks a chunk that has lost most of its items. Short chunks are not merged, which would take much more code.
fn release_spare_room<T>(chunk: &mut Vec<T>) {
    if chunk.capacity() > 2 * chunk.len() + MAX_GROWTH {
        chunk.shrink_to_fit();
    }
}

#[cfg(test)]
impl<T> Chunks<T> {
    /// Panics if an invariant does not hold, or if a large sequence wastes memory.
    pub(super) fn audit(&self) {
        let Chunks::Many(many) = self else { return };
        assert!(!many.chunks.is_empty());
        assert_eq!(many.len, many.chunks.iter().map(Vec::len).sum::<usize>());
        for chunk in &many.chunks {
            assert!(!chunk.is_empty());
            assert!(chunk.capacity() <= 2 * chunk.len() + MAX_GROWTH);
        }
    }
}
