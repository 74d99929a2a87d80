//! [`Entries`]: containers sorted by key, of which most may be [packed](Packed) as rows of bytes.
//!
//! The other entries are *loose*: those that were edited recently, and those that are too large to pack. An edit makes
//! its entry loose.

use std::borrow::Cow;

use crdt_core::Dot;
use crdt_core::dots::DotStore;
use crdt_core::util::sorted::SortedMap;

use super::packed::{NewElement, Packed, Packer};
use crate::state::container::Container;
use crate::state::path::{ContainerType, Key, Name};

#[derive(Clone, Default)]
pub(super) struct Entries {
    /// None of these has the key of a live row.
    loose: SortedMap<Key, Container>,
    packed: Option<Box<Packed>>,
}

/// Where an entry is stored.
#[derive(Clone, Copy)]
pub(super) enum Entry<'a> {
    Loose(&'a Key, &'a Container),
    Row(&'a Packed, usize),
}

impl<'a> Entry<'a> {
    pub(super) fn key(self) -> Key {
        match self {
            Entry::Loose(key, _) => key.clone(),
            Entry::Row(packed, row) => packed.key(row),
        }
    }

    pub(super) fn container(self) -> Cow<'a, Container> {
        match self {
            Entry::Loose(_, container) => Cow::Borrowed(container),
            Entry::Row(packed, row) => Cow::Owned(packed.container(row)),
        }
    }

    pub(super) fn cached(self) -> (&'a Key, &'a Container) {
        match self {
            Entry::Loose(key, container) => (key, container),
            Entry::Row(packed, row) => packed.cached(row),
        }
    }
}

impl Entries {
    /// Sorted entries, all of which stay loose.
    pub(super) fn unpacked(entries: Vec<(Key, Container)>) -> Entries {
        Entries { loose: SortedMap::from_sorted(entries), packed: None }
    }

    pub(super) fn len(&self) -> usize {
        self.loose.len() + self.packed().map_or(0, Packed::len)
    }

    pub(super) fn loose(&self) -> &SortedMap<Key, Container> {
        &self.loose
    }

    pub(super) fn packed(&self) -> Option<&Packed> {
        self.packed.as_deref()
    }

    #[inline]
    pub(super) fn get(&self, key: &Key) -> Option<Entry<'_>> {
        match self.loose.get_key_value(key) {
            Some((key, container)) => Some(Entry::Loose(key, container)),
            None => self.packed().and_then(|packed| Some(Entry::Row(packed, packed.find(key)?))),
        }
    }

    /// Merges the loose entries with the live rows, by key.
    pub(super) fn iter(&self) -> impl Iterator<Item = Entry<'_>> {
        let packed = self.packed();
        let rows = packed.map_or(0..0, Packed::all_rows);
        let mut rows = rows.filter(move |row| packed.is_some_and(|packed| packed.is_live(*row))).peekable();
        let mut loose = self.loose.iter().peekable();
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

    pub(super) fn for_each(&self, f: &mut dyn FnMut(&Key, &Container)) {
        for entry in self.iter() {
            match entry {
                Entry::Loose(key, container) => f(key, container),
                Entry::Row(packed, row) => f(&packed.key(row), &packed.container(row)),
            }
        }
    }

    /// The types of the containers with this name, in no particular order.
    pub(super) fn types_of<'a>(&'a self, name: &'a Name) -> impl Iterator<Item = ContainerType> {
        let first = Key::new(name.clone(), ContainerType::FIRST);
        let loose = self.loose.onward(&first).map(|(key, _)| key).take_while(move |key| key.name <= *name);
        let loose = loose.filter(move |key| key.name == *name).map(|key| key.ty);
        loose.chain(self.packed().into_iter().flat_map(move |packed| packed.types_of(name)))
    }

    pub(super) fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.packed().into_iter().for_each(|packed| packed.for_each_dot(f));
        self.loose.iter().for_each(|(_, container)| container.for_each_dot(f));
    }

    /// The number of dots at any depth. Counting may stop once it has reached `enough`.
    pub(super) fn count_dots(&self, enough: usize) -> usize {
        let mut dots = 0_usize;
        self.packed().into_iter().for_each(|packed| packed.for_each_dot(&mut |_| dots += 1));
        for (_, container) in self.loose.iter() {
            if dots >= enough {
                break;
            }
            container.for_each_own_dot(&mut |_| dots = dots.saturating_add(1));
            dots = dots.saturating_add(container.children().map_or(0, |below| below.count_dots(enough)));
        }
        dots
    }

    pub(super) fn get_mut(&mut self, key: &Key) -> Option<&mut Container> {
        self.unpack(key);
        self.loose.get_mut(key)
    }

    /// Edits the container under a key, which starts as `Empty` if there is none, and goes if it ends up empty.
    #[inline]
    pub(super) fn change<R>(&mut self, key: &Key, change: impl FnOnce(&mut Container) -> R) -> R {
        self.unpack(key);
        self.loose.change(key, change, |kept| !kept.is_bottom())
    }

    fn unpack(&mut self, key: &Key) {
        if let Some(container) = self.packed.as_mut().and_then(|packed| packed.take(key)) {
            self.loose.insert(key.clone(), container);
        }
    }

    /// Whether the last entry has this key, is loose, and is a new list element that can be appended to the rows.
    pub(super) fn ends_with_new(&mut self, key: &Key) -> bool {
        self.loose.last_mut().is_some_and(|(last, new)| NewElement::of(last, new).is_some() && last == key)
            && self.packed().is_none_or(|packed| packed.ends_before(key))
    }

    /// Packs a loose entry for which [`ends_with_new`](Self::ends_with_new) holds.
    pub(super) fn pack_new(&mut self, key: &Key) {
        let packed = self.packed.get_or_insert_default();
        let mut append =
            |container: &Container| NewElement::of(key, container).is_some_and(|new| packed.append(&new));
        self.loose.change(
            key,
            |container| {
                if append(container) {
                    *container = Container::Empty
                }
            },
            |kept| !kept.is_bottom(),
        );
    }

    /// Splits off a loose entry, which must be the last one.
    pub(super) fn split_off(&mut self, key: &Key) -> Entries {
        self.packed.iter_mut().for_each(|packed| packed.shrink_to_fit());
        Entries::unpacked(vec![(key.clone(), self.loose.change(key, std::mem::take, |_| false))])
    }

    /// Passes all entries to `f`, in order.
    pub(super) fn drain(self, f: &mut dyn FnMut(Key, Container)) {
        let mut loose = self.loose.into_entries().into_iter().peekable();
        if let Some(packed) = self.packed {
            for row in packed.all_rows().filter(|row| packed.is_live(*row)) {
                while let Some((key, container)) = loose.next_if(|(key, _)| !packed.precedes(row, key)) {
                    f(key, container);
                }
                f(packed.key(row), packed.container(row));
            }
        }
        loose.for_each(|(key, container)| f(key, container));
    }

    /// Returns the loose entries, and passes the dots of the others to `packed`.
    pub(super) fn into_loose(self, packed: &mut dyn FnMut(Dot)) -> Vec<(Key, Container)> {
        self.packed().into_iter().for_each(|rows| rows.for_each_dot(packed));
        self.loose.into_entries()
    }
}

/// Packs entries that come in the order of their keys.
#[derive(Default)]
pub(super) struct Packing {
    rows: Packer,
    loose: Vec<(Key, Container)>,
}

impl Packing {
    pub(super) fn len(&self) -> usize {
        self.rows.len() + self.loose.len()
    }

    pub(super) fn push(&mut self, key: Key, container: Container) {
        if !self.rows.push(&key, &container) {
            self.loose.push((key, container));
        }
    }

    pub(super) fn finish(self) -> Entries {
        Entries { packed: self.rows.finish(), ..Entries::unpacked(self.loose) }
    }
}
