//! The storage of an [`Index`](crate::reconcile::Index): a trie of the documents in memory, and a total
//! for each bucket of those that are only on disk.

use std::ops::RangeInclusive;
use std::sync::Arc;

use crdt_core::internal::sorted::{self, SortedMap};

use crate::doc_id::{fold, part};
use crate::index::catalogue::Catalogue;
use crate::index::{Item, LEAF, MAX_DEPTH, catalogue, nibble};

/// Documents that are only on disk: a total for each prefix of `PART_DEPTH` nibbles, by the first place
/// with it.
#[derive(Clone, Debug)]
pub(super) struct OnDisk {
    pub(super) disk: Arc<dyn Catalogue>,
    /// Their names start with one of these, and with no other of them.
    pub(super) prefixes: Vec<String>,
    pub(super) parts: SortedMap<u64, Total>,
    pub(super) all: Total,
}

impl OnDisk {
    /// Adds documents of one part at once.
    pub(super) fn add_part(&mut self, part: u64, total: Total) {
        if total.count > 0 {
            let known = self.parts.entry(part).or_default();
            (*known, self.all) = (known.with(total), self.all.with(total));
        }
    }

    pub(super) fn add(&mut self, item: &Item) {
        self.parts.entry(part(item.place())).or_default().add(item);
        self.all.add(item);
    }

    pub(super) fn take(&mut self, item: &Item) {
        if let sorted::Entry::Occupied(mut part) = self.parts.entry(part(item.place())) {
            part.get_mut().take(item);
            if part.get().count == 0 {
                part.remove();
            }
        }
        self.all.take(item);
    }

    /// Whether there may be any in a range.
    pub(super) fn any(&self, places: &RangeInclusive<u64>) -> bool {
        self.parts.range(part(*places.start())..=*places.end()).next().is_some()
    }

    /// Those in a range, without the given ones, which are here too.
    pub(super) fn items(&self, places: RangeInclusive<u64>, but: impl Fn(&Item) -> bool) -> Vec<Item> {
        let mut items = Vec::new();
        for places in self.occupied(&places) {
            for prefix in &self.prefixes {
                let found = self.disk.between(prefix, places.clone()).unwrap_or_default();
                items.extend(found.iter().filter_map(catalogue::item).filter(|item| !but(item)));
            }
        }
        items
    }

    /// The stretches of a range in which there are any. Between them the disk may have very many other
    /// documents.
    fn occupied(&self, places: &RangeInclusive<u64>) -> Vec<RangeInclusive<u64>> {
        let mut stretches: Vec<RangeInclusive<u64>> = Vec::new();
        for (first, _) in self.parts.range(part(*places.start())..=*places.end()) {
            let (start, end) = (*first.max(places.start()), (first | !part(u64::MAX)).min(*places.end()));
            let before = stretches.pop_if(|last| *last.end() + 1 == start);
            stretches.push(before.map_or(start, |before| *before.start())..=end);
        }
        stretches
    }
}

/// The number of documents in a range, and a sum over them by which two repositories are compared. If a store
/// keeps the total of each [part](crate::DocId::bucket), its node need not read every document when it
/// [starts](crate::Node::add_all_evicted).
///
/// ```
/// use crdt::sync::Kind;
/// use crdt::sync::reconcile::{Item, Total, VersionHash};
/// # use crdt::{ReplicaId, VersionVector};
/// let at = |seq| -> VersionVector { [(ReplicaId::from_u128(1), seq)].into_iter().collect() };
/// let item = |seq| Item::new(&"notes/a".parse().unwrap(), Kind::DOC, VersionHash::of(&at(seq)));
/// let mut total = Total::default();
/// total.add(&item(1));
/// total.take(&item(1)); // it was edited
/// total.add(&item(2));
/// assert_eq!(total.count, 1);
/// ```
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Total {
    /// The number of documents.
    pub count: usize,
    /// The sum of their items, independent of the order.
    pub sum: u128,
}

impl Total {
    pub(super) fn of<'a>(items: impl IntoIterator<Item = &'a Item>) -> Self {
        items.into_iter().fold(Total::default(), |mut total, item| {
            total.add(item);
            total
        })
    }

    /// Adds a document.
    pub fn add(&mut self, item: &Item) {
        *self = self.with(Total { count: 1, sum: term(item) });
    }

    /// Removes a document that was included.
    pub fn take(&mut self, item: &Item) {
        self.count = self.count.saturating_sub(1);
        self.sum = self.sum.wrapping_sub(term(item));
    }

    pub(super) fn with(self, other: Total) -> Total {
        Total { count: self.count + other.count, sum: self.sum.wrapping_add(other.sum) }
    }

    /// Sum and count in 64 bits.
    #[doc(hidden)]
    pub fn fingerprint(self) -> u64 {
        let Total { count, sum } = self;
        if count == 0 { 0 } else { fold(fold(sum as u64, (sum >> 64) as u64), count as u64) }
    }
}

#[derive(Clone, Debug)]
pub(super) enum Trie {
    Leaf(Vec<Item>),
    Branch { total: Total, parts: Box<[Trie; 16]> },
}

impl Default for Trie {
    fn default() -> Self {
        Trie::Leaf(Vec::new())
    }
}

/// What an item adds to a sum: 128 bits, so that sums do not collide by chance.
pub(super) fn term(item: &Item) -> u128 {
    u128::from(fold(item.value, 0x8ebc_6af0_9c88_c6e3)) << 64 | u128::from(item.value)
}

impl Trie {
    pub(super) fn total(&self) -> Total {
        match self {
            Trie::Leaf(items) => Total::of(items),
            Trie::Branch { total, .. } => *total,
        }
    }

    /// Adds an item; returns the one with the same key that it replaces.
    pub(super) fn set(&mut self, item: Item, depth: u8) -> Option<Item> {
        match self {
            Trie::Leaf(items) => match items.binary_search_by_key(&item.key, |old| old.key) {
                Ok(at) => items.get_mut(at).map(|old| std::mem::replace(old, item)),
                Err(at) => {
                    items.reserve_exact(1); // even with a million documents, most leaves have one or two
                    items.insert(at, item);
                    if items.len() > LEAF && depth < MAX_DEPTH {
                        *self = Self::divided(std::mem::take(items), depth);
                    }
                    None
                }
            },
            Trie::Branch { total, parts } => {
                let old = parts.get_mut(usize::from(nibble(item.place(), depth)))?.set(item, depth + 1);
                old.iter().for_each(|old| total.take(old));
                total.add(&item);
                old
            }
        }
    }

    /// Removes an item; returns whether it was there.
    pub(super) fn remove(&mut self, item: &Item, depth: u8) -> bool {
        match self {
            Trie::Leaf(items) => match items.binary_search(item) {
                Ok(at) => {
                    items.remove(at);
                    items.shrink_to_fit();
                    true
                }
                Err(_) => false,
            },
            Trie::Branch { total, parts } => {
                let part = parts.get_mut(usize::from(nibble(item.place(), depth)));
                let was = part.is_some_and(|part| part.remove(item, depth + 1));
                if was {
                    total.take(item);
                }
                // A first sync passes through the trie range by range, and would leave the branches for all documents behind.
                if total.count <= LEAF / 2 {
                    self.collapse();
                }
                was
            }
        }
    }

    fn collapse(&mut self) {
        let mut items = Vec::new();
        self.each(&mut |item| items.push(*item));
        *self = Trie::Leaf(items);
    }

    /// Whether it has a document with this key.
    pub(super) fn has(&self, key: [u64; 2]) -> bool {
        let (mut trie, mut depth) = (self, 0);
        loop {
            match trie {
                Trie::Leaf(items) => return items.binary_search_by_key(&key, |item| item.key).is_ok(),
                Trie::Branch { parts, .. } => trie = &parts[usize::from(nibble(key[0], depth))],
            }
            depth += 1;
        }
    }

    pub(super) fn divided(items: Vec<Item>, depth: u8) -> Trie {
        let total = Total::of(&items);
        let mut parts: Box<[Trie; 16]> = Box::default();
        for item in items {
            if let Some(part) = parts.get_mut(usize::from(nibble(item.place(), depth))) {
                part.set(item, depth + 1);
            }
        }
        Trie::Branch { total, parts }
    }

    pub(super) fn each<'a>(&'a self, visit: &mut impl FnMut(&'a Item)) {
        match self {
            Trie::Leaf(items) => items.iter().for_each(visit),
            Trie::Branch { parts, .. } => parts.iter().for_each(|part| part.each(visit)),
        }
    }
}

/// A section of an index: a whole part of the trie, or the items of a leaf that match a prefix.
pub(super) enum Range<'a> {
    Part(&'a Trie),
    Some(Vec<&'a Item>),
}

impl Range<'_> {
    pub(super) fn total(&self) -> Total {
        match self {
            Range::Part(trie) => trie.total(),
            Range::Some(items) => Total::of(items.iter().copied()),
        }
    }
}
