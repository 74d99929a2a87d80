//! [`Children`]: the containers directly inside a map, list or tree, or at the root of a document.
//!
//! It merges and encodes exactly like an `OrMap<Key, Container>`, but takes less memory. A large one stores most
//! of its entries as [packed](Packed) rows of bytes. The other entries are *loose*: those that were edited
//! recently, and those that are too large to pack. An edit makes its entry loose, and a *compaction* packs the
//! loose entries again once there are enough of them to pay for it, so an edit takes amortized `O(log n)`.
//!
//! [`get`](Children::get), [`iter`](Children::iter) and [`range`](Children::range) return references, so they
//! cache the rows that they decode. Code that visits many entries should use [`scan`](Children::scan),
//! [`walk`](Children::walk) or [`peek`](Children::peek), which do not.

mod dot_column;
mod dot_index;
mod packed;
mod row_cache;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::ops::{Range, RangeInclusive};

use crdt_core::codec::{DecodeError, DuplicateCheck, Encode, Reader, Writer};
use crdt_core::context::{CausalContext, DotRanges};
use crdt_core::dots::{Changes, Cx, DotSorter, DotStore};
use crdt_core::util::sort::LeanSort;
use crdt_core::util::sorted_map::{SortedMap, collect_small};
use crdt_core::{Dot, Span, VersionVector};

use super::container::Container;
use super::path::{ContainerType, Key, Name, Path};
use dot_index::DotIndex;
use packed::{Packed, Packer};

/// The `small-blocks` feature lowers the limits below, so that the small documents of tests are packed too.
const IS_TEST: bool = cfg!(all(debug_assertions, feature = "small-blocks"));
/// Up to this many dots are searched without an index.
const MAX_UNINDEXED: usize = if IS_TEST { 8 } else { 32 };
/// Fewer entries than this are not packed.
const MIN_PACKED: usize = if IS_TEST { 6 } else { 64 };

/// The entries of a map, list or tree, sorted by key.
#[derive(Clone, Default)]
pub(crate) struct Children {
    /// The entries that are not packed. None has the key of a live row.
    loose: SortedMap<Key, Container>,
    form: Form,
}

#[derive(Clone)]
enum Form {
    /// Part of a delta, which is joined into a state and needs no index.
    Fragment,
    /// Has only this many dots, so that a scan is as fast as an index.
    Small(usize),
    Large(Box<Large>),
}

impl Default for Form {
    fn default() -> Self {
        Form::Small(0)
    }
}

#[derive(Clone)]
struct Large {
    packed: Option<Box<Packed>>,
    /// Covers the dots of loose entries, except those that were in a row at the last compaction.
    index: DotIndex,
    /// The [overhead](Children::overhead) at which the next compaction is due.
    limit: usize,
}

/// Where an entry is stored.
#[derive(Clone, Copy)]
enum Entry<'a> {
    Loose(&'a Key, &'a Container),
    Row(&'a Packed, usize),
}

impl<'a> Entry<'a> {
    fn key(self) -> Key {
        match self {
            Entry::Loose(key, _) => key.clone(),
            Entry::Row(packed, row) => packed.key(row),
        }
    }

    fn container(self) -> Cow<'a, Container> {
        match self {
            Entry::Loose(_, container) => Cow::Borrowed(container),
            Entry::Row(packed, row) => Cow::Owned(packed.container(row)),
        }
    }

    fn cached(self) -> (&'a Key, &'a Container) {
        match self {
            Entry::Loose(key, container) => (key, container),
            Entry::Row(packed, row) => packed.cached(row),
        }
    }
}

impl Children {
    fn packed(&self) -> Option<&Packed> {
        match &self.form {
            Form::Large(large) => large.packed.as_deref(),
            _ => None,
        }
    }

    fn packed_mut(&mut self) -> Option<&mut Packed> {
        match &mut self.form {
            Form::Large(large) => large.packed.as_deref_mut(),
            _ => None,
        }
    }

    fn entry(&self, key: &Key) -> Option<Entry<'_>> {
        match self.loose.get_key_value(key) {
            Some((key, container)) => Some(Entry::Loose(key, container)),
            None => self.packed().and_then(|packed| Some(Entry::Row(packed, packed.find(key)?))),
        }
    }

    fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        self.merged(self.loose.iter(), self.packed().map_or(0..0, Packed::all_rows))
    }

    /// Merges loose entries with the live ones among `rows`, by key.
    fn merged<'a>(
        &'a self,
        loose: impl Iterator<Item = (&'a Key, &'a Container)>,
        rows: Range<usize>,
    ) -> impl Iterator<Item = Entry<'a>> {
        let packed = self.packed();
        let mut rows = rows.filter(move |row| packed.is_some_and(|packed| packed.is_live(*row))).peekable();
        let mut loose = loose.peekable();
        std::iter::from_fn(move || {
            if let Some(packed) = packed
                && let Some(row) =
                    rows.next_if(|row| loose.peek().is_none_or(|(key, _)| packed.precedes(*row, key)))
            {
                return Some(Entry::Row(packed, row));
            }
            loose.next().map(|(key, container)| Entry::Loose(key, container))
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.loose.len() + self.packed().map_or(0, Packed::len)
    }

    pub(crate) fn contains(&self, key: &Key) -> bool {
        self.entry(key).is_some()
    }

    pub(crate) fn get(&self, key: &Key) -> Option<&Container> {
        Some(self.entry(key)?.cached().1)
    }

    /// Like [`get`](Self::get), but does not cache a decoded row.
    pub(crate) fn peek(&self, key: &Key) -> Option<Cow<'_, Container>> {
        self.entry(key).map(Entry::container)
    }

    /// The container under a key, for changes that add and remove no dots.
    pub(crate) fn get_mut(&mut self, key: &Key) -> Option<&mut Container> {
        self.unpack(key);
        self.loose.get_mut(key)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Key, &Container)> {
        self.entries().map(Entry::cached)
    }

    /// Like [`iter`](Self::iter), but does not cache the decoded rows.
    pub(crate) fn scan(&self) -> impl Iterator<Item = (Key, Cow<'_, Container>)> {
        self.entries().map(|entry| (entry.key(), entry.container()))
    }

    /// Calls `f` with the path of the parent, the siblings, the key and the content of each container below
    /// `path`, which leads to these children. `f` returns whether to visit the children of that container.
    pub(crate) fn walk(&self, path: &Path, f: &mut dyn FnMut(&Path, &Children, &Key, &Container) -> bool) {
        for (key, container) in self.scan() {
            if f(path, self, &key, &container)
                && let Some(children) = container.children()
            {
                children.walk(&path.child(key), f);
            }
        }
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = Key> {
        self.entries().map(Entry::key)
    }

    /// The entries that are not packed. They include every one that is or contains a tree or marks, and every
    /// one whose name has a generation.
    pub(crate) fn loose(&self) -> impl DoubleEndedIterator<Item = (&Key, &Container)> {
        self.loose.iter()
    }

    pub(crate) fn range(&self, keys: RangeInclusive<Key>) -> impl Iterator<Item = (&Key, &Container)> {
        let rows = self.packed().map_or(0..0, |packed| packed.rows_within(&keys));
        self.merged(self.loose.range(keys), rows).map(Entry::cached)
    }

    /// The types of the containers with this name, in no particular order.
    pub(crate) fn types_of<'a>(&'a self, name: &'a Name) -> impl Iterator<Item = ContainerType> {
        let first = Key::new(name.clone(), ContainerType::FIRST);
        let loose = self.loose.onward(&first).map(|(key, _)| key).take_while(move |key| key.name <= *name);
        let loose = loose.filter(move |key| key.name == *name).map(|key| key.ty);
        loose.chain(self.packed().into_iter().flat_map(move |packed| packed.types_of(name)))
    }

    /// The keys under which one of these events has a live dot.
    pub(crate) fn keys_within(&self, events: &DotRanges) -> BTreeSet<Key> {
        let keys = self.candidates(events.iter_ranges(), &|dot| events.contains(dot));
        collect_small(keys.into_iter().filter(|key| self.candidate_holds_any(key, events)))
    }

    /// Whether one of these events has a live dot here.
    pub(super) fn holds_any(&self, events: &DotRanges) -> bool {
        let keys = self.candidates(events.iter_ranges(), &|dot| events.contains(dot));
        keys.iter().any(|key| self.candidate_holds_any(key, events))
    }

    fn candidate_holds_any(&self, key: &Key, events: &DotRanges) -> bool {
        match self.entry(key) {
            Some(Entry::Loose(_, container)) if matches!(self.form, Form::Large(_)) => {
                container.holds_any(events)
            }
            entry => entry.is_some(), // rows and scans are exact
        }
    }

    /// Sorted keys that include all under which a dot of some events is live. The events are given both as
    /// spans and as a predicate. The cost is proportional to the spans and the result.
    fn candidates(&self, spans: impl Iterator<Item = Span>, contains: &dyn Fn(Dot) -> bool) -> Vec<Key> {
        let mut keys = Vec::new();
        let Form::Large(large) = &self.form else {
            for (key, container) in self.loose.iter() {
                let mut any = false;
                container.for_each_dot(&mut |dot| any = any || contains(dot));
                keys.extend(any.then(|| key.clone()));
            }
            return keys;
        };
        let mut rows = Vec::new();
        for span in spans.filter(|span| span.after < span.to) {
            keys.extend(large.index.within(span).cloned());
            if let Some(packed) = &large.packed {
                rows.extend(packed.rows_written_by(span));
            }
        }
        if let Some(packed) = &large.packed {
            rows.lean_sort_unstable();
            rows.dedup();
            keys.extend(rows.into_iter().map(|row| packed.key(row)));
        }
        keys.lean_sort();
        keys.dedup();
        keys
    }

    /// Edits the container under a key, which starts as `Empty` if there is none.
    pub(crate) fn update<R>(
        &mut self,
        key: Key,
        cx: &mut Cx,
        edit: impl FnOnce(&mut Container, &mut Cx) -> R,
    ) -> R {
        self.unpack(&key);
        let before = cx.changes().len();
        let result = self.loose.change(&key, |container| edit(container, cx), |kept| !kept.is_bottom());
        let (added, removed) = cx.changes().since(before);
        self.record(added.iter().map(|dot| (*dot, &key)), removed.len());
        result
    }

    /// Makes the entry under a key loose, if it is packed.
    fn unpack(&mut self, key: &Key) {
        if let Some(container) = self.packed_mut().and_then(|packed| packed.take(key)) {
            self.loose.insert(key.clone(), container);
        }
    }

    /// Indexes the dots that a change added, and compacts if that is due.
    fn record<'a>(&mut self, added: impl ExactSizeIterator<Item = (Dot, &'a Key)>, removed: usize) {
        let overhead = self.overhead();
        let is_due = match &mut self.form {
            Form::Fragment => true,
            Form::Small(dots) => {
                *dots = (*dots + added.len()).saturating_sub(removed);
                *dots > MAX_UNINDEXED
            }
            Form::Large(large) if overhead + added.len() + removed > large.limit => true,
            Form::Large(large) => {
                for (dot, key) in added {
                    large.index.insert(dot, key);
                }
                false
            }
        };
        if is_due {
            self.compact();
        }
    }

    /// The number of loose entries, dead rows and index entries, which a compaction would reduce.
    fn overhead(&self) -> usize {
        let Form::Large(large) = &self.form else { return 0 };
        self.loose.len() + large.index.len() + large.packed.as_deref().map_or(0, Packed::dead_rows)
    }

    /// Packs the loose entries if there are enough, and rebuilds the index. Takes time in proportion to all
    /// dots below.
    fn compact(&mut self) {
        if self.packed().is_none() && self.loose.len() < MIN_PACKED {
            *self = Children::indexed(std::mem::take(&mut self.loose), None);
            return;
        }
        let loose = std::mem::take(&mut self.loose).into_entries();
        let mut packer = Packer::new(self.packed());
        let rest = loose.into_iter().filter(|(key, container)| !packer.push(key, container)).collect();
        let packed = packer.finish();
        *self = Children::indexed(SortedMap::from_sorted(rest), packed);
    }

    fn indexed(loose: SortedMap<Key, Container>, packed: Option<Box<Packed>>) -> Children {
        let mut dots = 0;
        for (_, container) in loose.iter() {
            container.for_each_dot(&mut |_| dots += 1);
        }
        if packed.is_none() && dots <= MAX_UNINDEXED {
            return Children { loose, form: Form::Small(dots) };
        }
        let index = DotIndex::of(&loose);
        let work = dots + packed.as_deref().map_or(0, Packed::size);
        let limit = loose.len() + index.len() + MIN_PACKED.max(work / 3);
        Children { loose, form: Form::Large(Box::new(Large { packed, index, limit })) }
    }

    /// Decodes the children of a container of type `above`, or of the root for `None`.
    pub(super) fn decode(above: Option<ContainerType>, r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (count, check) = (r.count(1)?, r.duplicate_check());
        let mut packer = (count >= MIN_PACKED && check != DuplicateCheck::Part).then(|| Packer::new(None));
        let (mut loose, mut last) = (Vec::with_capacity(count.min(16)), None);
        for _ in 0..count {
            let key: Key = r.key()?;
            if last.as_ref().is_some_and(|last| *last >= key) {
                return Err(r.invalid("keys must be sorted"));
            }
            if !key.fits(above) {
                return Err(r.invalid("the key is not valid in its parent container"));
            }
            let container = Container::decode(key.ty, r)?;
            if container.is_bottom() {
                return Err(r.invalid("map entry is empty"));
            }
            if !packer.as_mut().is_some_and(|packer| packer.push(&key, &container)) {
                loose.push((key.clone(), container));
            }
            last = Some(key);
        }
        let loose = SortedMap::from_sorted(loose);
        if check == DuplicateCheck::Part {
            return Ok(Children { loose, form: Form::Fragment });
        }
        let children = Children::indexed(loose, packer.and_then(Packer::finish));
        if check == DuplicateCheck::Each {
            let mut dots = DotSorter::new();
            children.for_each_dot(&mut |dot| dots.push(dot, ()));
            dots.sorted().ok_or_else(|| r.invalid("a dot occurs under two keys"))?;
        }
        Ok(children)
    }
}

impl DotStore for Children {
    fn is_bottom(&self) -> bool {
        self.len() == 0
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        if let Some(packed) = self.packed() {
            packed.for_each_dot(f);
        }
        for (_, container) in self.loose.iter() {
            container.for_each_dot(f);
        }
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        let mut ended = self.candidates(theirs.iter_ranges(), &|dot| theirs.contains(dot));
        ended.retain(|key| !other.contains(key));
        let ended = ended.into_iter().map(|key| (key, Cow::Owned(Container::Empty)));
        let (start, mut added) = (changes.len(), Vec::new());
        for (key, there) in ended.chain(other.scan()) {
            self.unpack(&key);
            let before = changes.len();
            let join = |here: &mut Container| here.join(ours, &there, theirs, changes);
            self.loose.change(&key, join, |kept| !kept.is_bottom());
            if matches!(self.form, Form::Large(_)) {
                added.extend(changes.since(before).0.iter().map(|dot| (*dot, key.clone())));
            }
        }
        let (new, removed) = changes.since(start);
        if let Form::Small(dots) = &mut self.form {
            *dots += new.len();
        }
        added.lean_sort_unstable_by_key(|(dot, _)| *dot);
        self.record(added.iter().map(|(dot, key)| (*dot, key)), removed.len());
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        let part = |key: Key| {
            let part = self.peek(&key)?.part(wanted);
            (!part.is_bottom()).then_some((key, part))
        };
        let keys = self.candidates(wanted.iter_ranges(), &|dot| wanted.contains(dot));
        let loose = SortedMap::from_sorted(keys.into_iter().filter_map(part).collect());
        Children { loose, form: Form::Fragment }
    }

    fn end(&mut self, cx: &mut Cx) -> bool {
        let mut any = false;
        if let Some(packed) = self.packed() {
            packed.for_each_dot(&mut |dot| cx.remove(dot));
            any = packed.len() > 0;
        }
        let mut loose = std::mem::take(&mut self.loose).into_entries();
        loose.retain_mut(|(_, container)| {
            any |= container.end(cx);
            !container.is_bottom()
        });
        *self = Children::indexed(SortedMap::from_sorted(loose), None);
        any
    }

    fn expire(&mut self, since: &VersionVector, stable: &VersionVector, cx: &mut Cx) {
        let is_news = |dot| stable.contains(dot) && !since.contains(dot);
        for key in self.candidates(stable.since(since), &is_news) {
            // Registers have no tombstones, and can stay packed.
            if !matches!(key.ty, ContainerType::Register | ContainerType::Present) {
                self.update(key, cx, |container, cx| container.expire(since, stable, cx));
            }
        }
    }
}

impl Encode for Children {
    fn encode(&self, w: &mut Writer) {
        w.u64(self.len() as u64);
        for (key, container) in self.scan() {
            w.key(&key);
            container.encode(w);
        }
    }
}

impl PartialEq for Children {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.scan().eq(other.scan())
    }
}

impl fmt::Debug for Children {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.scan()).finish()
    }
}

#[cfg(test)]
mod tests;
