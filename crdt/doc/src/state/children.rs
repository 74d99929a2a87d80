//! [`Children`]: the containers directly inside a map, list or tree, or at the root of a document.
//!
//! It merges and encodes exactly like an `OrMap<Key, Container>`, but takes less memory and can be loaded lazily.
//!
//! | file | purpose |
//! |---|---|
//! | `entries.rs` | sorted entries, which are loose or packed |
//! | `packed.rs`, `row_cache.rs` | entries as rows of bytes |
//! | `large.rs` | many entries, in blocks |
//! | `dot_index.rs` | finds the keys of dots |
//! | `stored.rs` | the encoding in an indexed file |
//!
//! [`get`](Children::get) and [`iter`](Children::iter) return references, so they keep the blocks and rows that they
//! decode. Code that visits many entries should use [`scan`](Children::scan) or [`walk`](Children::walk), which do not.

mod dot_index;
mod entries;
mod large;
mod packed;
mod row_cache;
mod stored;

use std::borrow::Cow;
use std::fmt;

use crdt_core::codec::{DecodeError, DuplicateCheck, Encode, Reader, Writer};
use crdt_core::context::{CausalContext, DotRanges};
use crdt_core::dots::{Changes, Cx, DotSorter, DotStore};
use crdt_core::util::sort::LeanSort;
use crdt_core::util::sorted::SortedSet;
use crdt_core::{Dot, Span, VersionVector};
use smallvec::SmallVec;

use super::container::Container;
use super::path::{ContainerType, Key, Name, Path};
use crate::text::small;
use entries::{Entries, Entry};
use large::{Dividing, Large};

/// Up to this many dots are searched without an index.
const MAX_UNINDEXED: usize = small(32, 8);
/// Fewer entries than this are not packed.
const MIN_PACKED: usize = small(64, 6);

/// The entries of a map, list or tree, sorted by key.
#[derive(Clone)]
pub(crate) struct Children(Form);

#[derive(Clone)]
enum Form {
    /// Part of a delta, which is joined into a state and needs no index.
    Fragment(Entries),
    /// Has only this many dots, so that a scan is as fast as an index.
    Small(Entries, usize),
    Large(Box<Large>),
}

impl Default for Children {
    fn default() -> Self {
        Children(Form::Small(Entries::default(), 0))
    }
}

impl Children {
    /// Children with these sorted entries.
    fn of(entries: Vec<(Key, Container)>) -> Children {
        if entries.len() < MIN_PACKED {
            return Children::unpacked(Entries::unpacked(entries));
        }
        let mut dividing = Dividing::default();
        entries.into_iter().for_each(|(key, container)| dividing.push(key, container));
        Children(Form::Large(Box::new(dividing.finish())))
    }

    fn unpacked(entries: Entries) -> Children {
        Children(match entries.count_dots(MAX_UNINDEXED + 1) {
            dots @ ..=MAX_UNINDEXED => Form::Small(entries, dots),
            _ => Form::Large(Box::new(Large::of(entries))),
        })
    }

    /// The entries, unless they are in blocks.
    #[inline]
    fn few(&self) -> Option<&Entries> {
        match &self.0 {
            Form::Fragment(entries) | Form::Small(entries, _) => Some(entries),
            Form::Large(_) => None,
        }
    }

    fn large(&self) -> Option<&Large> {
        if let Form::Large(large) = &self.0 { Some(large) } else { None }
    }

    /// The entries of each block.
    fn blocks(&self) -> impl Iterator<Item = &Entries> {
        self.few().into_iter().chain(self.large().into_iter().flat_map(Large::all))
    }

    #[inline]
    fn entry(&self, key: &Key) -> Option<Entry<'_>> {
        self.few().or_else(|| self.large()?.around(key))?.get(key)
    }

    #[inline]
    pub(crate) fn len(&self) -> usize {
        self.large().map_or_else(|| self.few().map_or(0, Entries::len), Large::len)
    }

    /// The number of dots at any depth. Counting may stop once it has reached `enough`.
    fn count_dots(&self, enough: usize) -> usize {
        match &self.0 {
            Form::Fragment(entries) | Form::Small(entries, _) => entries.count_dots(enough),
            Form::Large(large) => large.count_dots(enough),
        }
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
        match &mut self.0 {
            Form::Fragment(entries) | Form::Small(entries, _) => entries.get_mut(key),
            Form::Large(large) => large.get_mut(key),
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Key, &Container)> {
        self.blocks().flat_map(Entries::iter).map(Entry::cached)
    }

    /// Like [`iter`](Self::iter), but keeps nothing that it decodes.
    pub(crate) fn scan(&self) -> impl Iterator<Item = (Key, Cow<'_, Container>)> {
        let few = self.few().into_iter().flat_map(|entries| entries.loose().iter());
        let few = few.map(|(key, container)| (key.clone(), Cow::Borrowed(container)));
        few.chain(self.large().into_iter().flat_map(Large::scan))
    }

    /// Like [`scan`](Self::scan), but copies nothing that is not packed.
    pub(crate) fn for_each(&self, f: &mut dyn FnMut(&Key, &Container)) {
        match &self.0 {
            Form::Fragment(entries) | Form::Small(entries, _) => entries.for_each(f),
            Form::Large(large) => large.for_each(f),
        }
    }

    /// Calls `f` with the path of the parent, the siblings, the key and the content of each container below
    /// `path`, which leads to these children. `f` returns whether to visit the children of that container.
    pub(crate) fn walk(&self, path: &Path, f: &mut dyn FnMut(&Path, &Children, &Key, &Container) -> bool) {
        self.scan().for_each(|(key, container)| {
            if f(path, self, &key, &container)
                && let Some(children) = container.children()
            {
                children.walk(&path.child(key), f);
            }
        });
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = Key> {
        self.blocks().flat_map(Entries::iter).map(Entry::key)
    }

    /// The entries that are not packed. They include every one that is or contains a tree or marks.
    pub(crate) fn loose(&self) -> impl Iterator<Item = (&Key, &Container)> {
        self.blocks().flat_map(|entries| entries.loose().iter())
    }

    /// Whether any name has a generation. This needs no search, because such names sort last and are never packed.
    #[inline]
    pub(crate) fn has_generations(&self) -> bool {
        let last = match &self.0 {
            Form::Fragment(entries) | Form::Small(entries, _) => {
                entries.loose().iter().next_back().map(|(key, _)| key)
            }
            Form::Large(large) => large.last_loose_key(),
        };
        last.is_some_and(|key| matches!(key.name, Name::Renewed(_)))
    }

    /// Calls `f` with the generation register of a key, and then with the containers of its generations after the first.
    pub(crate) fn for_each_renewed<'a>(&'a self, key: &str, f: &mut dyn FnMut(&'a Key, &'a Container)) {
        let first = Key::generation_of(key);
        // Returns whether the next block may have more.
        let mut visit = |entries: &'a Entries| {
            for (child, container) in entries.loose().onward(&first) {
                match &child.name {
                    Name::Renewed(renewed) if renewed.0 == key => f(child, container),
                    _ if *child > first => return false,
                    _ => {}
                }
            }
            true
        };
        match &self.0 {
            Form::Fragment(entries) | Form::Small(entries, _) => _ = visit(entries),
            Form::Large(large) => _ = large.with_string_of(&first).all(visit),
        }
    }

    /// The types of the containers with this name, in no particular order.
    pub(crate) fn types_of(&self, name: &Name) -> impl Iterator<Item = ContainerType> + use<> {
        let mut types = SmallVec::<[ContainerType; 8]>::new();
        let mut add = |entries: &Entries| entries.types_of(name).for_each(|ty| types.push(ty));
        match &self.0 {
            Form::Fragment(entries) | Form::Small(entries, _) => add(entries),
            Form::Large(large) => {
                let [first, last] =
                    [ContainerType::FIRST, ContainerType::LAST].map(|ty| Key::new(name.clone(), ty));
                large.within(&first, &last).for_each(add);
            }
        }
        types.into_iter()
    }

    /// The keys under which one of these events has a live dot.
    pub(crate) fn keys_within(&self, events: &DotRanges) -> SortedSet<Key> {
        let keys = self.candidates(events.iter_ranges(), &|dot| events.contains(dot));
        keys.into_iter().filter(|key| self.candidate_holds_any(key, events)).collect()
    }

    /// Whether one of these events has a live dot here.
    pub(super) fn holds_any(&self, events: &DotRanges) -> bool {
        let keys = self.candidates(events.iter_ranges(), &|dot| events.contains(dot));
        keys.iter().any(|key| self.candidate_holds_any(key, events))
    }

    fn candidate_holds_any(&self, key: &Key, events: &DotRanges) -> bool {
        // Without an index, the candidates are exact.
        self.few().is_some() || self.peek(key).is_some_and(|container| container.holds_any(events))
    }

    /// Sorted keys that include all under which a dot of some events is live. The events are given both as
    /// spans and as a predicate. The cost is proportional to the spans and the result.
    fn candidates(&self, spans: impl Iterator<Item = Span>, contains: &dyn Fn(Dot) -> bool) -> Vec<Key> {
        let mut keys = self.large().map_or_else(Vec::new, |large| large.candidates(spans));
        keys.lean_sort();
        keys.dedup();
        for (key, container) in self.few().into_iter().flat_map(|entries| entries.loose().iter()) {
            let mut any = false;
            container.for_each_dot(&mut |dot| any = any || contains(dot));
            keys.extend(any.then(|| key.clone()));
        }
        keys
    }

    /// Edits the container under a key, which starts as `Empty` if there is none.
    pub(crate) fn update<R>(
        &mut self,
        key: Key,
        cx: &mut Cx,
        edit: impl FnOnce(&mut Container, &mut Cx) -> R,
    ) -> R {
        let before = cx.changes().len();
        let result = self.change(&key, |container| edit(container, cx));
        let (added, removed) = cx.changes().since(before);
        self.record(added.iter().map(|dot| (*dot, &key)), removed.len());
        result
    }

    /// Edits the container under a key. The dots that this adds and removes must be [recorded](Self::record).
    fn change<R>(&mut self, key: &Key, change: impl FnOnce(&mut Container) -> R) -> R {
        let (entries, block) = match &mut self.0 {
            Form::Fragment(entries) | Form::Small(entries, _) => (entries, None),
            Form::Large(large) => large.entries_mut(key),
        };
        let result = entries.change(key, change);
        if let (Form::Large(large), Some(block)) = (&mut self.0, block) {
            large.pack_if_due(block, key);
        }
        result
    }

    /// Indexes the dots that a change added.
    fn record<'a>(&mut self, added: impl ExactSizeIterator<Item = (Dot, &'a Key)>, removed: usize) {
        match &mut self.0 {
            Form::Large(large) => large.record(added),
            Form::Small(_, dots) if (*dots + added.len()).saturating_sub(removed) <= MAX_UNINDEXED => {
                *dots = (*dots + added.len()).saturating_sub(removed);
            }
            Form::Fragment(entries) | Form::Small(entries, _) => {
                *self = Children::of(std::mem::take(entries).into_loose(&mut |_| {}));
            }
        }
    }

    /// Decodes the children of a container of type `above`, or of the root for `None`.
    pub(super) fn decode(above: Option<ContainerType>, r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (count, check) = (r.count(1)?, r.duplicate_check());
        let mut dividing = (count >= MIN_PACKED && check != DuplicateCheck::Part).then(Dividing::default);
        let (mut loose, mut last) = (Vec::with_capacity(count.min(16)), None);
        for _ in 0..count {
            let key: Key = r.key()?;
            check_entry(last.as_ref(), &key, above, r)?;
            let container = Container::decode(key.ty, r)?;
            if container.is_bottom() {
                return Err(r.invalid("map entry is empty"));
            }
            last = Some(key.clone());
            match &mut dividing {
                Some(dividing) => dividing.push(key, container),
                None => loose.push((key, container)),
            }
        }
        let children = match (dividing, check) {
            (Some(dividing), _) => Children(Form::Large(Box::new(dividing.finish()))),
            (None, DuplicateCheck::Part) => Children(Form::Fragment(Entries::unpacked(loose))),
            (None, _) => Children::of(loose),
        };
        if check == DuplicateCheck::Each {
            let mut dots = DotSorter::new();
            children.for_each_dot(&mut |dot| dots.push(dot, ()));
            dots.sorted().ok_or_else(|| r.invalid("a dot occurs under two keys"))?;
        }
        Ok(children)
    }
}

/// Checks that a key may follow the `last` one in a container of type `above`.
fn check_entry(
    last: Option<&Key>,
    key: &Key,
    above: Option<ContainerType>,
    r: &Reader<'_>,
) -> Result<(), DecodeError> {
    if last.is_some_and(|last| last >= key) {
        return Err(r.invalid("keys must be sorted"));
    }
    if key.fits(above) { Ok(()) } else { Err(r.invalid("the key is not valid in its parent container")) }
}

impl DotStore for Children {
    fn is_bottom(&self) -> bool {
        self.large().map_or_else(|| self.len() == 0, Large::is_empty)
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        match &self.0 {
            Form::Fragment(entries) | Form::Small(entries, _) => entries.for_each_dot(f),
            Form::Large(large) => large.for_each_dot(f),
        }
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        // A large fragment is packed as it arrives.
        if let Form::Small(entries, _) = &mut self.0
            && other.len() >= MIN_PACKED
        {
            self.0 = Form::Large(Box::new(Large::of(std::mem::take(entries))));
        }
        let mut ended = self.candidates(theirs.iter_ranges(), &|dot| theirs.contains(dot));
        ended.retain(|key| !other.contains(key));
        let ended = ended.into_iter().map(|key| (key, Cow::Owned(Container::Empty)));
        let (start, mut keys, mut added) = (changes.len(), Vec::new(), Vec::new());
        for (key, there) in ended.chain(other.scan()) {
            let before = changes.len();
            self.change(&key, |here| here.join(ours, &there, theirs, changes));
            if self.large().is_some_and(|large| large.has_room_for(changes.since(start).0.len())) {
                added.extend(changes.since(before).0.iter().map(|dot| (*dot, keys.len())));
                keys.push(key);
            }
        }
        let (new, removed) = changes.since(start);
        match &mut self.0 {
            Form::Small(_, dots) => *dots += new.len(),
            Form::Large(large) if added.len() < new.len() => return large.drop_indexes(),
            _ => {}
        }
        added.lean_sort_unstable();
        self.record(added.iter().map(|(dot, key)| (*dot, &keys[*key])), removed.len());
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        let part = |key: Key| {
            let part = self.peek(&key)?.part(wanted);
            (!part.is_bottom()).then_some((key, part))
        };
        let keys = self.candidates(wanted.iter_ranges(), &|dot| wanted.contains(dot));
        Children(Form::Fragment(Entries::unpacked(keys.into_iter().filter_map(part).collect())))
    }

    fn end(&mut self, cx: &mut Cx) -> bool {
        let mut any = false;
        let mut remove = |dot| {
            any = true;
            cx.remove(dot);
        };
        let mut loose = match std::mem::take(self).0 {
            Form::Fragment(entries) | Form::Small(entries, _) => entries.into_loose(&mut remove),
            Form::Large(large) => large.into_loose(&mut remove),
        };
        loose.retain_mut(|(_, container)| {
            any |= container.end(cx);
            !container.is_bottom()
        });
        *self = Children::of(loose);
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
        self.scan().for_each(|(key, container)| {
            w.key(&key);
            container.encode(w);
        });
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
