//! [`Blocks`]: a sorted collection that is divided into ranges of keys, each of which is decoded and encoded by itself.
//!
//! A range is *closed* while it has only the [`Block`] that was loaded from a file, and *open* once that has been
//! decoded. It keeps its encoding until it is edited, so saving copies what has not changed.
//!
//! A block of a file starts at each key whose hash marks it as a [boundary](Content::is_boundary). Equal collections
//! therefore give equal blocks, and an edit changes only its own block.

mod index;

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use crdt_core::codec::{Decode, DecodeError, Encode};
use crdt_core::{Span, VersionVector};

use super::finger::Finger;
use super::path::ContainerType;
use crate::block::{Block, BlockReader, BlockWriter};
use crate::damage::Damage;
use index::{Index, SpansOf};

/// What one range holds.
pub(super) trait Content: Default {
    type Key: Ord + Clone + Encode + Decode;

    /// Whether a block of a file starts at this key.
    fn is_boundary(key: &Self::Key) -> bool;

    /// Decodes and checks a block.
    fn decode(saved: &Saved<Self::Key>, origin: &Origin) -> Result<Self, DecodeError>;
}

/// What all blocks of one file are checked against.
#[derive(Debug)]
pub(crate) struct File {
    version: VersionVector,
    horizon: VersionVector,
    damage: Damage,
}

impl File {
    pub(crate) fn new(version: VersionVector, horizon: VersionVector, damage: Damage) -> Arc<File> {
        Arc::new(File { version, horizon, damage })
    }

    pub(super) fn version(&self) -> &VersionVector {
        &self.version
    }

    pub(super) fn horizon(&self) -> &VersionVector {
        &self.horizon
    }

    /// Whether some of these events are in the file.
    pub(super) fn has_some_of(&self, span: Span) -> bool {
        span.after < self.version.get(span.replica)
    }

    pub(super) fn damage(&self) -> &Damage {
        &self.damage
    }
}

/// The file and the place in a document from which a collection was loaded.
#[derive(Clone, Debug)]
pub(crate) struct Origin {
    pub(super) file: Arc<File>,
    /// The type of the container; `None` for the root and the texts.
    pub(super) above: Option<ContainerType>,
    pub(super) depth: usize,
}

impl Origin {
    pub(crate) fn root(file: &Arc<File>) -> Origin {
        Origin { file: Arc::clone(file), above: None, depth: 0 }
    }

    /// The content of a block. A malformed one is recorded as damage.
    pub(super) fn or_empty<T: Default>(&self, decoded: Result<T, DecodeError>, block: &Block) -> T {
        self.file.damage.or_empty(decoded, &|w| block.encode(w))
    }
}

/// A block, with what the directory of its collection says about it.
#[derive(Clone, Debug)]
pub(super) struct Saved<K> {
    pub(super) first: K,
    pub(super) last: K,
    /// The number of entries.
    pub(super) len: usize,
    /// The number of values in its containers, at any depth.
    pub(super) dots: usize,
    pub(super) block: Block,
}

impl<K: Encode> Saved<K> {
    /// Writes the entry of the directory.
    pub(super) fn write(&self, out: &mut BlockWriter) {
        self.first.encode(&mut out.body);
        self.last.encode(&mut out.body);
        out.body.u64(self.len as u64);
        out.body.u64(self.dots as u64);
        out.nest(self.block.clone());
    }
}

impl<K: Decode> Saved<K> {
    fn read(r: &mut BlockReader<'_>) -> Result<Self, DecodeError> {
        let (first, last) = (K::decode(&mut r.body)?, K::decode(&mut r.body)?);
        let mut count = || u32::try_from(r.body.u64()?).map_err(|_| r.body.limit("entries of a block"));
        Ok(Saved { first, last, len: count()? as usize, dots: count()? as usize, block: r.nested()? })
    }
}

/// One range. It has its encoding, its content, or both.
#[derive(Clone, Debug)]
struct Part<K, C> {
    /// The least key that belongs to it; `None` for the first range.
    start: Option<K>,
    /// There are several blocks if boundaries have been inserted since the range was last divided.
    saved: OnceLock<Vec<Saved<K>>>,
    content: OnceLock<C>,
}

impl<K, C> Part<K, C> {
    fn open(start: Option<K>, content: C) -> Box<Self> {
        Box::new(Part { start, saved: OnceLock::new(), content: content.into() })
    }
}

/// Ranges of keys in order. They are addressed by their positions, which change when one is divided or removed.
#[derive(Clone, Debug)]
pub(super) struct Blocks<C: Content> {
    /// They are boxed, so that inserting one moves only pointers.
    parts: Vec<Box<Part<C::Key, C>>>,
    origin: Option<Origin>,
    index: OnceLock<Box<Index<C::Key>>>,
    finger: Finger,
}

impl<C: Content> Default for Blocks<C> {
    fn default() -> Self {
        Blocks { parts: Vec::new(), origin: None, index: OnceLock::new(), finger: Finger::default() }
    }
}

impl<C: Content> Blocks<C> {
    /// Open ranges, each with its first key.
    pub(super) fn of(ranges: Vec<(C::Key, C)>) -> Self {
        let mut blocks = Blocks::default();
        blocks.replace(0, ranges);
        blocks
    }

    /// Reads a directory of `count` blocks, which stay closed.
    pub(super) fn read(count: u64, r: &mut BlockReader<'_>, origin: Origin) -> Result<Self, DecodeError> {
        let mut blocks = Blocks { origin: Some(origin), ..Blocks::default() };
        for at in 0..count as usize {
            let saved = Saved::<C::Key>::read(r)?;
            let previous = at.checked_sub(1).and_then(|previous| blocks.closed(previous));
            if saved.first > saved.last || previous.is_some_and(|previous| previous.last >= saved.first) {
                return Err(r.body.invalid("blocks must be sorted by key"));
            }
            let start = previous.map(|_| saved.first.clone());
            blocks.parts.push(Box::new(Part { start, saved: vec![saved].into(), content: OnceLock::new() }));
        }
        Ok(blocks)
    }

    pub(super) fn len(&self) -> usize {
        self.parts.len()
    }

    pub(super) fn origin(&self) -> Option<&Origin> {
        self.origin.as_ref()
    }

    /// Where to record a malformed block; `None` if no block is from a file.
    pub(super) fn damage(&self) -> Option<&Damage> {
        self.origin().map(|origin| origin.file.damage())
    }

    /// The range to which a key belongs; 0 if there is none yet.
    pub(super) fn position(&self, key: &C::Key) -> usize {
        let later = self.parts.get(1..).unwrap_or_default();
        self.finger.partition_point(later, |part| part.start.as_ref() <= Some(key))
    }

    /// The ranges that may have a key from `first` to `last`.
    pub(super) fn within(&self, first: &C::Key, last: &C::Key) -> Range<usize> {
        let start = self.position(first);
        let starts = |part: &Part<C::Key, C>| part.start.as_ref() <= Some(last);
        let later = self.parts.iter().skip(start).take_while(|part| starts(part)).count();
        let ends_before = self.closed(start).is_some_and(|saved| saved.last < *first);
        start + usize::from(ends_before)..start + later
    }

    /// The block of a range that has not been decoded.
    pub(super) fn closed(&self, at: usize) -> Option<&Saved<C::Key>> {
        let part = self.parts.get(at).filter(|part| part.content.get().is_none())?;
        part.saved.get()?.first()
    }

    /// The blocks of a range that has not been edited since it was loaded or saved.
    pub(super) fn saved(&self, at: usize) -> Option<&[Saved<C::Key>]> {
        self.parts.get(at)?.saved.get().map(Vec::as_slice)
    }

    /// The content of a range, which this opens.
    #[inline]
    pub(super) fn content(&self, at: usize) -> &C {
        self.parts[at].content.get_or_init(|| self.decode(at))
    }

    fn decode(&self, at: usize) -> C {
        let saved = self.saved(at).and_then(<[_]>::first).zip(self.origin());
        saved
            .map(|(saved, origin)| origin.or_empty(C::decode(saved, origin), &saved.block))
            .unwrap_or_default()
    }

    /// The content of a range, for a change. The first range is created if there is none.
    #[inline]
    pub(super) fn edit(&mut self, at: usize) -> &mut C {
        if self.parts.is_empty() {
            self.parts = vec![Part::open(None, C::default())];
        }
        self.content(at);
        let Part { saved, content, .. } = &mut *self.parts[at];
        saved.take();
        content.get_mut().unwrap_or_else(|| unreachable!("the range has just been opened"))
    }

    /// The contents of the open ranges, for changes that leave their encoding as it is.
    pub(super) fn open_mut(&mut self) -> impl Iterator<Item = &mut C> {
        self.parts.iter_mut().filter_map(|part| part.content.get_mut())
    }

    /// Replaces a range by any number of others, each with its first key.
    pub(super) fn replace(&mut self, at: usize, ranges: Vec<(C::Key, C)>) {
        let mut start = self.parts.get_mut(at).map(|part| part.start.take());
        let part = |(first, content)| Part::open(start.take().unwrap_or(Some(first)), content);
        self.parts.splice(at..self.len().min(at + 1), ranges.into_iter().map(part));
        self.parts.iter_mut().take(1).for_each(|first| first.start = None);
    }

    /// Adds a range that continues the one at a position from `start` on.
    pub(super) fn insert_after(&mut self, at: usize, start: C::Key, content: C) {
        self.parts.insert(at + 1, Part::open(Some(start), content));
    }

    /// The ranges that may hold the effects of these events. Events that were added after the first call are not
    /// covered until the index is [dropped](Self::drop_index). `spans_of` lists the events in a range.
    pub(super) fn touched_by(&self, span: Span, spans_of: SpansOf<'_>, found: &mut dyn FnMut(usize)) {
        if self.len() <= 1 {
            return (0..self.len()).for_each(found);
        }
        let starts = || self.parts.iter().map(|part| part.start.clone()).collect();
        let index = self.index.get_or_init(|| Box::new(Index::new(starts(), spans_of)));
        // A range may have been divided since the index was built.
        for (start, end) in index.ranges_of(span) {
            let from = start.map_or(0, |start| self.position(start));
            let is_before_end = |at: &usize| end.is_none() || self.parts[*at].start.as_ref() < end;
            (from..self.len()).take_while(is_before_end).for_each(&mut *found);
        }
    }

    pub(super) fn drop_index(&mut self) {
        self.index.take();
    }

    /// The blocks of a file, in order. `first_key` returns the first key that a range would save, and `encode`
    /// encodes adjacent ranges, with a new block at each boundary.
    pub(super) fn save(
        &self,
        first_key: &dyn Fn(&C) -> Option<C::Key>,
        encode: &dyn Fn(Range<usize>) -> Vec<Saved<C::Key>>,
    ) -> Vec<Saved<C::Key>> {
        let starts_block = |at: &usize| match self.saved(*at) {
            Some(saved) => saved.first().is_some_and(|saved| C::is_boundary(&saved.first)),
            None => first_key(self.content(*at)).is_some_and(|key| C::is_boundary(&key)),
        };
        let (mut all, mut start) = (Vec::new(), 0);
        while start < self.len() {
            // A range whose boundary has been removed continues the block before it.
            let end = (start + 1..self.len()).find(starts_block).unwrap_or(self.len());
            if end == start + 1 {
                all.extend_from_slice(self.parts[start].saved.get_or_init(|| encode(start..end)));
            } else {
                all.extend(encode(start..end));
            }
            start = end;
        }
        all
    }
}
