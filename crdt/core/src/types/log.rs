//! An append-only [`Log`], whose entries have the same order on every replica.

use alloc::vec::Vec;
use core::fmt::Debug;
use core::panic::{RefUnwindSafe, UnwindSafe};

use crate::clock::context::{CausalContext, DotRanges};
use crate::codec::{Decode, DecodeError, Encode, Reader, TypeName, Writer};
use crate::dots::{Changes, Cx, DotStore, Unread, within};
use crate::hlc::Hlc;
use crate::id::Dot;
use crate::types::iter::iterator;
use crate::util::ranked_set::{self, RankedSet};
use crate::util::sorted::SortedMap;

/// An append-only log. Entries from all replicas are ordered by timestamp, and ties are broken by event id.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | append `x` at time 5 | append `y` at time 7 | `x`, `y` |
/// | append `x` | clear | `x`; the entries that B had seen are removed |
///
/// An entry always comes after the entries that its author had seen. Each operation takes `O(log n)` time.
///
/// Source: the event log of Baquero, Almeida, Shoker, 2017, ordered by hybrid logical clocks.
///
/// ```
/// use crdt::log::Log;
/// use crdt::replica::Replica;
/// use crdt::ReplicaId;
///
/// let mut a: Replica<Log<&str>> = Replica::new(ReplicaId::from_u128(1));
/// let mut b = Replica::new(ReplicaId::from_u128(2));
/// let hello = a.edit(1_000, |log, cx| log.append("hello", cx));
/// b.apply(&hello);
/// let answer = b.edit(500, |log, cx| log.append("hi", cx)); // a slow clock does not matter
/// a.apply(&answer);
/// assert_eq!(a.value().iter().collect::<Vec<_>>(), [&"hello", &"hi"]);
/// assert_eq!(a.value(), b.value());
/// ```
#[derive(Clone, PartialEq, Debug)]
pub struct Log<T> {
    entries: SortedMap<Dot, (Hlc, T)>,
    order: RankedSet<(Hlc, Dot)>,
    unread: Unread,
}

// These bounds are part of the released API, and the fields alone would give stricter ones.
impl<T> Unpin for Log<T> {}
impl<T> UnwindSafe for Log<T> where T: RefUnwindSafe {}

impl<T> Default for Log<T> {
    fn default() -> Self {
        Log { entries: SortedMap::new(), order: RankedSet::default(), unread: Unread::NONE }
    }
}

impl<T> Log<T> {
    /// Appends an entry after all entries that this replica has. If the last one is stamped in the future, so
    /// is the new one.
    pub fn append(&mut self, entry: T, cx: &mut Cx) {
        let now = cx.stamp().with_room();
        let stamp = self.order.iter().next_back().map_or(now, |(last, _)| now.after(*last));
        self.put(cx.add(), stamp, entry);
    }

    /// Appends an entry where its stamp says: one that was here before, or elsewhere.
    #[doc(hidden)]
    pub fn append_at(&mut self, stamp: Hlc, entry: T, cx: &mut Cx) {
        self.put(cx.add(), stamp, entry);
    }

    /// The entry that an event wrote.
    #[doc(hidden)]
    pub fn get(&self, dot: Dot) -> Option<&T> {
        self.entries.get(&dot).map(|(_, entry)| entry)
    }

    /// The stamp of the entry that an event wrote.
    #[doc(hidden)]
    pub fn stamp(&self, dot: Dot) -> Option<Hlc> {
        self.entries.get(&dot).map(|(stamp, _)| *stamp)
    }

    /// Which of these events wrote entries. Costs their runs, and what it finds.
    #[doc(hidden)]
    pub fn written_by(&self, events: &DotRanges) -> impl Iterator<Item = Dot> {
        within(&self.entries, events.iter_ranges()).map(|(dot, _)| *dot)
    }

    /// The number of entries that come before one with this stamp and event, which need not be in the log.
    #[doc(hidden)]
    pub fn rank(&self, stamp: Hlc, dot: Dot) -> usize {
        self.order.rank(&(stamp, dot))
    }

    /// Iterates over the entries in order. `nth` and `skip` find an entry by its index in `O(log n)` time.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        Entries { log: self, order: self.order.iter(), item: |_, _, entry| entry }
    }

    /// Iterates over the entries in order, each with its timestamp and the event that wrote it.
    pub fn stamped(&self) -> impl DoubleEndedIterator<Item = (Hlc, Dot, &T)> {
        Entries { log: self, order: self.order.iter(), item: |stamp, dot, entry| (stamp, dot, entry) }
    }

    /// Returns the number of entries.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns `true` if the log has no entries.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Removes all entries. Concurrent appends are not affected.
    pub fn clear(&mut self, cx: &mut Cx)
    where
        T: Clone + PartialEq + Debug,
    {
        DotStore::clear(self, cx);
    }

    fn put(&mut self, dot: Dot, stamp: Hlc, entry: T) {
        self.order.insert((stamp, dot));
        self.entries.insert(dot, (stamp, entry));
    }
}

impl<T: Eq> Eq for Log<T> {}

iterator! {
    LogIter for [T] Log<T>,
    entries: ranked_set::Iter<'a, (Hlc, Dot)> = |log| log.order.iter(),
    item: &'a T = |log, (_, dot)| log.get(*dot),
    exact
}

/// The entries of a log in order. Unlike `Iterator::map`, it skips entries without visiting them.
struct Entries<'a, T, Item> {
    log: &'a Log<T>,
    order: ranked_set::Iter<'a, (Hlc, Dot)>,
    item: fn(Hlc, Dot, &'a T) -> Item,
}

impl<T, Item> Entries<'_, T, Item> {
    fn look_up(&self, &(stamp, dot): &(Hlc, Dot)) -> Option<Item> {
        Some((self.item)(stamp, dot, &self.log.entries.get(&dot)?.1))
    }
}

impl<T, Item> Iterator for Entries<'_, T, Item> {
    type Item = Item;

    fn next(&mut self) -> Option<Item> {
        self.order.next().and_then(|key| self.look_up(key))
    }

    fn nth(&mut self, n: usize) -> Option<Item> {
        self.order.nth(n).and_then(|key| self.look_up(key))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.order.size_hint()
    }
}

impl<T, Item> DoubleEndedIterator for Entries<'_, T, Item> {
    fn next_back(&mut self) -> Option<Item> {
        self.order.next_back().and_then(|key| self.look_up(key))
    }

    fn nth_back(&mut self, n: usize) -> Option<Item> {
        self.order.nth_back(n).and_then(|key| self.look_up(key))
    }
}

impl<T: Clone + PartialEq + Debug> DotStore for Log<T> {
    fn is_bottom(&self) -> bool {
        self.is_empty() && self.unread.is_empty()
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.entries.keys().for_each(|dot| f(*dot));
        self.unread.for_each_dot(f);
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        self.unread.join(ours, &other.unread, theirs, changes);
        let here = within(&self.entries, theirs.iter_ranges());
        let gone = here.map(|(dot, _)| *dot).filter(|dot| !other.entries.contains_key(dot));
        for dot in gone.collect::<Vec<_>>() {
            if let Some((stamp, _)) = self.entries.remove(&dot) {
                self.order.remove(&(stamp, dot));
                changes.remove(dot);
            }
        }
        for (dot, (stamp, entry)) in &other.entries {
            if !self.entries.contains_key(dot) && !ours.contains(*dot) {
                self.put(*dot, *stamp, entry.clone());
                changes.add(*dot);
            }
        }
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        let mut part = Log { unread: self.unread.part(wanted), ..Log::default() };
        for (dot, (stamp, entry)) in within(&self.entries, wanted.iter_ranges()) {
            part.put(*dot, *stamp, entry.clone());
        }
        part
    }

    fn end(&mut self, cx: &mut Cx) -> bool {
        let gone = core::mem::take(self);
        gone.for_each_dot(&mut |dot| cx.remove(dot));
        !gone.is_bottom()
    }
}

impl<T: Encode> Encode for Log<T> {
    fn encode(&self, w: &mut Writer) {
        w.u64(self.entries.len() as u64);
        for (dot, (stamp, entry)) in &self.entries {
            w.removable_dot(*dot);
            stamp.encode(w);
            w.value_frame(|w| entry.encode(w));
        }
    }

    fn write_type_name(name: &mut TypeName) {
        name.generic("Log", &[T::write_type_name]);
    }
}

impl<T: Decode> Decode for Log<T> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut log = Log::default();
        for _ in 0..r.count(3)? {
            let dot = r.dot()?;
            if log.entries.last_key_value().is_some_and(|(last, _)| *last >= dot) {
                return Err(r.invalid("entries must be sorted by event"));
            }
            let stamp = Hlc::decode(r)?;
            match r.skippable(T::decode)? {
                Some(entry) => log.put(dot, stamp, entry),
                None => log.unread.add([dot], &()),
            }
        }
        Ok(log)
    }
}
