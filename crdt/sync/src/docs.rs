//! [`Docs`]: the table of a node's documents, by name and by prefix, with the index that anti-entropy
//! compares.
//!
//! A document is in one of three tiers: *resident* with its content, *evicted* with only its name and version
//! in memory, or only on disk, where the [`Catalogue`] finds it. The first two are *here*.

mod apply;
pub(super) mod cache;
pub(super) mod catalogue;
pub(super) mod clock_skew;
pub(super) mod delta_cache;
mod lifecycle;
pub(super) mod offload;
pub(super) mod pending;
mod prefix_index;
mod shared_store;
pub(super) mod slot;
pub(super) mod tombstone;

use std::collections::{BTreeMap, btree_map};
use std::ops::Bound;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use crdt_core::VersionVector;

use crate::anti_entropy::reconcile::{Index, Item, Total};
use crate::docs::catalogue::{Catalogue, Entry, Page};
use crate::docs::prefix_index::PrefixIndex;
use crate::docs::slot::DocSlot;
use crate::{DocId, Document, Interest, Kind};

/// The kind assumed for a document that the disk could not report: no program has documents of this kind.
const UNREADABLE: Kind = Kind(u8::MAX);
/// One name may be kept for each so many bytes of `Config::cache_bytes`. Names then take an eighth of that.
const MEMORY_FOR_NAME: usize = 2560;
/// With a small cache, names may use all of it, up to this many: a first sync then looks up each document
/// only once.
const FEW_NAMES: usize = 1024;
const MEMORY_FOR_FEW: usize = 128;

#[derive(Clone, Debug)]
pub(crate) struct Docs<D> {
    here: BTreeMap<DocId, DocSlot<D>>,
    /// The same documents sorted by name, for peers that want a prefix.
    names: PrefixIndex,
    /// All documents that have any content.
    index: Index,
    disk: Option<Arc<dyn Catalogue>>,
    /// The documents found in the catalogue since the last [`trim_names`](Self::trim_names).
    lookups: Lookups<D>,
    /// How many evicted documents may keep their names in memory.
    max_names: usize,
    /// The clock hand for dropping names: the last document that was considered.
    hand: DocId,
}

impl<D> Default for Docs<D> {
    fn default() -> Self {
        let (here, names, index, lookups) = Default::default();
        Docs { here, names, index, disk: None, lookups, max_names: usize::MAX, hand: DocId::before([0; 2]) }
    }
}

impl<D: Document> Docs<D> {
    /// From now on, documents on disk are looked up there.
    pub(crate) fn set_catalogue(&mut self, disk: Arc<dyn Catalogue>, cache_bytes: usize) {
        self.index.allow_on_disk("", &disk);
        self.disk = Some(disk);
        self.max_names = (cache_bytes / MEMORY_FOR_NAME).max(FEW_NAMES.min(cache_bytes / MEMORY_FOR_FEW));
    }

    /// Whether this many more can be kept by name.
    pub(crate) fn has_room_for(&self, more: usize) -> bool {
        more <= self.max_names.saturating_sub(self.here.len())
    }

    /// The number of documents.
    pub(crate) fn len(&self) -> usize {
        self.here.len() + self.index.on_disk()
    }

    pub(crate) fn get(&self, id: &DocId) -> Option<&DocSlot<D>> {
        self.find(id).map(|(_, slot)| slot)
    }

    pub(crate) fn kind(&self, id: &DocId) -> Option<Kind> {
        self.get(id).map(DocSlot::kind)
    }

    /// The index item of a document, unless it is empty.
    pub(crate) fn item(&self, id: &DocId) -> Option<Item> {
        self.get(id)?.item(id)
    }

    /// The index of all non-empty documents.
    pub(crate) fn index(&self) -> &Index {
        &self.index
    }

    /// Brings a document's index item up to date. Returns the old and the new item, unless it is empty.
    fn reindex(&mut self, id: &DocId) -> Option<(Option<Item>, Item)> {
        let item = self.item(id)?;
        Some((self.index.replace(item), item))
    }

    /// Removes a document from the index, and returns its item.
    fn unindex(&mut self, id: &DocId) -> Option<Item> {
        self.load_name(id);
        self.item(id).filter(|item| self.index.take(*item))
    }

    /// Indexes a document that is only on disk, without keeping its name.
    fn add_on_disk(&mut self, item: Item) {
        self.index.move_to_disk(item);
    }

    /// Does the same for whole buckets of documents.
    fn add_on_disk_buckets(&mut self, totals: impl IntoIterator<Item = (u64, Total)>) {
        self.index.add_on_disk_buckets(totals);
    }

    /// The version of a document; empty if there is none.
    pub(crate) fn version(&self, id: &DocId) -> &VersionVector {
        static NOTHING: VersionVector = VersionVector::new();
        self.get(id).map_or(&NOTHING, DocSlot::version)
    }

    fn find(&self, id: &DocId) -> Option<(&DocId, &DocSlot<D>)> {
        match self.here.get_key_value(id) {
            None if self.index.has_on_disk_near(id.place()) => self.lookups.find(id, || self.look_up(id)),
            found => found,
        }
    }

    fn look_up(&self, id: &DocId) -> Option<DocSlot<D>> {
        let found = self.disk.as_ref()?.find(id);
        let (_, kind, version) =
            found.unwrap_or_else(|_| Some((id.clone(), UNREADABLE, VersionVector::new())))?;
        Some(DocSlot::evicted(kind, version))
    }

    pub(crate) fn contains_key(&self, id: &DocId) -> bool {
        self.get(id).is_some()
    }

    pub(crate) fn get_mut(&mut self, id: &DocId) -> Option<&mut DocSlot<D>> {
        self.load_name(id);
        self.here.get_mut(id)
    }

    /// Moves the name and version of a document that was only on disk into memory.
    pub(crate) fn load_name(&mut self, id: &DocId) {
        if !self.index.has_on_disk_near(id.place()) || self.here.contains_key(id) {
            return;
        }
        self.get(id);
        if let Some(slot) = self.lookups.take(id) {
            self.keep_name(id.clone(), slot);
        }
    }

    fn keep_name(&mut self, id: DocId, slot: DocSlot<D>) {
        if let Some(item) = slot.item(&id) {
            self.index.move_to_memory(item);
        }
        self.insert(id, slot);
    }

    /// Inserts a document that is new or whose [name is loaded](Self::load_name).
    pub(crate) fn insert(&mut self, id: DocId, slot: DocSlot<D>) -> Option<DocSlot<D>> {
        match self.here.entry(id) {
            btree_map::Entry::Occupied(mut old) => Some(old.insert(slot)),
            btree_map::Entry::Vacant(new) => {
                self.names.insert(new.key());
                new.insert(slot);
                None
            }
        }
    }

    pub(crate) fn remove(&mut self, id: &DocId) -> Option<DocSlot<D>> {
        self.names.remove(id);
        self.here.remove(id)
    }

    /// Drops the content of a document that is on disk at this version.
    pub(crate) fn evict(&mut self, id: &DocId, kind: Kind, version: VersionVector) {
        self.here.insert(id.clone(), DocSlot::evicted(kind, version));
    }

    /// After each input: keeps the names that were looked up, and drops names while there are too many.
    /// `resident` is the number of resident documents, and `moved` is told of each dropped name.
    pub(crate) fn trim_names(&mut self, resident: usize, mut moved: impl FnMut(&DocId, Item)) {
        match self.lookups.len() {
            0 => {}
            lookups if lookups > self.max_names => self.lookups = Lookups::default(),
            _ => {
                let read =
                    std::mem::take(&mut self.lookups).all().filter(|(_, slot)| slot.kind() != UNREADABLE);
                for (id, slot) in read {
                    self.keep_name(id, slot);
                }
            }
        }
        let over = self.here.len().saturating_sub(self.max_names.saturating_add(resident));
        // At most half of the documents here are in memory, because one takes more space there than a name is
        // allowed.
        for _ in 0..2 * over {
            let after = (Bound::Excluded(&self.hand), Bound::Unbounded);
            let next = self.here.range(after).next().or(self.here.first_key_value());
            let Some(id) = next.map(|(id, _)| id.clone()) else { return };
            if let Some(item) = self.move_to_disk(&id) {
                moved(&id, item);
            }
            self.hand = id;
        }
    }

    /// Drops the name of an evicted document, which the catalogue also has, and returns its index item.
    fn move_to_disk(&mut self, id: &DocId) -> Option<Item> {
        let slot = self.here.get(id).filter(|slot| slot.is_evicted())?;
        debug_assert!(
            slot.version().is_empty()
                || self.look_up(id).is_some_and(|on_disk| on_disk.item(id) == slot.item(id)),
            "{id} differs from its state on disk"
        );
        self.remove(id)?.item(id).inspect(|item| self.index.move_to_disk(*item))
    }

    /// All documents: first those that are here, ordered by [`DocId`], then those on disk, bucket by bucket.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&DocId, &DocSlot<D>)> {
        let rows = self.disk.iter().flat_map(|disk| {
            self.index
                .on_disk_buckets()
                .flat_map(|bucket| disk.between("", bucket.places()).unwrap_or_default())
        });
        self.here.iter().chain(rows.filter_map(|row| self.looked_up(row)))
    }

    /// A document that was read from disk, unless it is kept here.
    fn looked_up(&self, (id, kind, version): Entry) -> Option<(&DocId, &DocSlot<D>)> {
        let slot = || self.lookups.find(&id, || Some(DocSlot::evicted(kind, version)));
        if self.here.contains_key(&id) { None } else { slot() }
    }

    pub(crate) fn is_here(&self, id: &DocId) -> bool {
        self.here.contains_key(id)
    }

    /// The documents kept here by name, in order.
    pub(crate) fn here(&self) -> impl Iterator<Item = (&DocId, &DocSlot<D>)> {
        self.here.iter()
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn here_mut(&mut self) -> impl Iterator<Item = &mut DocSlot<D>> {
        self.here.values_mut()
    }

    /// The document that an item stands for.
    pub(crate) fn doc_of(&self, item: &Item) -> Option<DocId> {
        let place = item.place();
        let mut there =
            self.here.range(DocId::before(item.key())..).take_while(|(id, _)| id.place() == place);
        let here = there.find(|(id, slot)| slot.item(id).as_ref() == Some(item)).map(|(id, _)| id.clone());
        here.or_else(|| {
            let disk = self.disk.as_ref().filter(|_| self.index.has_on_disk_near(place))?;
            let mut rows = disk.between("", place..=place).unwrap_or_default().into_iter();
            let row = rows.find(|row| catalogue::item(row).as_ref() == Some(item))?;
            self.looked_up(row).map(|(id, _)| id.clone())
        })
    }

    /// The documents within an interest, in order. Costs the names in it and the documents with its prefixes,
    /// or everything kept here if names are not [sorted](Self::index_prefixes_for).
    pub(crate) fn within(&self, interest: &Interest) -> BTreeMap<&DocId, &DocSlot<D>> {
        self.each_within(interest).collect()
    }

    /// The same as an iterator, with possible duplicates, for callers that do not need all of them.
    pub(crate) fn each_within(&self, interest: &Interest) -> impl Iterator<Item = (&DocId, &DocSlot<D>)> {
        let on_disk = interest.prefixes.iter().flat_map(|prefix| self.on_disk_with_prefix(prefix));
        let by_name = interest.names.iter().filter_map(|doc| self.find(doc));
        by_name.chain(self.here_within(interest)).chain(on_disk.filter_map(|row| self.looked_up(row)))
    }

    /// The documents within an interest that are here.
    pub(crate) fn here_within(&self, interest: &Interest) -> impl Iterator<Item = (&DocId, &DocSlot<D>)> {
        let by_name = interest.names.iter().filter_map(|doc| self.here.get_key_value(doc));
        by_name.chain(interest.prefixes.iter().flat_map(|prefix| self.here_with_prefix(prefix)))
    }

    /// An index of the documents within an interest. Costs the same, but keeps nothing about documents on
    /// disk.
    pub(crate) fn index_of(&self, interest: &Interest) -> Index {
        let mut scoped = self.begin_scoped_index(interest);
        while !scoped.is_complete() {
            self.scan_next_page(&mut scoped);
        }
        scoped.index
    }

    /// Starts an index of the documents within an interest: with the totals that the disk keeps for its
    /// prefixes; for the other ones with everything kept here, and as much of the disk as can be looked up at
    /// once.
    pub(crate) fn begin_scoped_index(&self, interest: &Interest) -> ScopedIndex {
        let mut scoped = ScopedIndex { index: Index::default(), unscanned: vec![], after: String::new() };
        let disk = self.disk.as_ref().filter(|_| self.index.on_disk() > 0);
        for prefix in interest.outermost() {
            let mut listed = self.here_with_prefix(prefix);
            if let Some(disk) = disk {
                let unsettled = listed.iter().filter(|(_, slot)| !slot.is_settled());
                let unsettled: Vec<&DocId> = unsettled.map(|(doc, _)| *doc).collect();
                if let Ok(Some(totals)) = disk.totals(prefix, &unsettled) {
                    scoped.index.allow_on_disk(prefix, disk);
                    scoped.index.add_on_disk_buckets(totals);
                    listed.retain(|(_, slot)| !slot.is_settled());
                } else {
                    scoped.unscanned.push(prefix.to_owned());
                }
            }
            for item in listed.into_iter().filter_map(|(doc, slot)| slot.item(doc)) {
                scoped.index.set(item);
            }
        }
        for doc in &interest.names {
            let item =
                self.get(doc).and_then(|slot| slot.item(doc)).filter(|_| !scoped.index.may_be_on_disk(doc));
            if let Some(item) = item {
                scoped.index.set(item);
            }
        }
        self.scan_next_page(&mut scoped);
        scoped
    }

    /// Adds one page of the catalogue to an incomplete index. The caller must apply changes made between
    /// pages.
    pub(crate) fn scan_next_page(&self, scoped: &mut ScopedIndex) {
        let Some(prefix) = scoped.unscanned.last() else { return };
        let (rows, next) = self.read_page(prefix, &scoped.after);
        for row in rows {
            // It may have been loaded since, and is newer then.
            let here = self.here.get(&row.0).map(|slot| slot.item(&row.0));
            if let Some(item) = here.unwrap_or_else(|| catalogue::item(&row)) {
                scoped.index.set(item);
            }
        }
        if next.is_none() {
            scoped.unscanned.pop();
        }
        scoped.after = next.unwrap_or_default();
    }

    fn read_page(&self, prefix: &str, after: &str) -> Page {
        self.disk.as_ref().and_then(|disk| disk.beginning(prefix, after).ok()).unwrap_or_default()
    }

    /// The documents kept here whose names start with `prefix`.
    fn here_with_prefix(&self, prefix: &str) -> Vec<(&DocId, &DocSlot<D>)> {
        match self.names.beginning(prefix) {
            Some(found) => found.filter_map(|doc| self.here.get_key_value(doc)).collect(),
            None => self.here.iter().filter(|(doc, _)| doc.as_str().starts_with(prefix)).collect(),
        }
    }

    /// The documents that are only on disk and whose names start with `prefix`.
    fn on_disk_with_prefix(&self, prefix: &str) -> impl Iterator<Item = Entry> {
        let mut next = (self.index.on_disk() > 0).then(String::new);
        let pages = std::iter::from_fn(move || {
            let (rows, more) = self.read_page(prefix, &next.take()?);
            next = more;
            Some(rows)
        });
        pages.flatten().filter(|(doc, _, _)| !self.here.contains_key(doc))
    }

    /// Sorts documents by name from now on, if this interest has prefixes.
    pub(crate) fn index_prefixes_for(&mut self, interest: &Interest) {
        if interest.prefixes.iter().any(|prefix| !prefix.is_empty()) {
            self.names.keep(self.here.keys());
        }
    }
}

/// An index of the documents within an interest, which may still be incomplete.
#[derive(Clone, Debug)]
pub(crate) struct ScopedIndex {
    index: Index,
    /// The prefixes still to be scanned. The last of them continues after the name in `after`.
    unscanned: Vec<String>,
    after: String,
}

impl ScopedIndex {
    /// Whether nothing is left to be looked up.
    pub(crate) fn is_complete(&self) -> bool {
        self.unscanned.is_empty()
    }

    /// The index, if it is complete.
    pub(crate) fn complete(&self) -> Option<&Index> {
        self.is_complete().then_some(&self.index)
    }

    /// How many documents take memory in it.
    pub(crate) fn listed(&self) -> usize {
        self.index.len() - self.index.on_disk()
    }

    /// One of its documents has changed; `None` if it was or is without content.
    pub(crate) fn update(&mut self, doc: &DocId, old: Option<Item>, new: Option<Item>) {
        if let Some(old) = old.filter(|old| self.index.may_be_on_disk(doc) && !self.index.lists(old)) {
            self.index.move_to_memory(old);
        }
        match (old, new) {
            (_, Some(new)) => self.index.set(new),
            (Some(old), None) => self.index.remove(old),
            (None, None) => {}
        }
    }

    /// One of its documents is only on disk from now on.
    pub(crate) fn move_to_disk(&mut self, doc: &DocId, item: Item) {
        if self.index.may_be_on_disk(doc) && self.index.lists(&item) {
            self.index.move_to_disk(item);
        }
    }
}

/// The results of catalogue lookups. It can grow through a shared reference while its entries are borrowed.
#[derive(Debug)]
struct Lookups<D> {
    /// The number of each document.
    numbers: Mutex<BTreeMap<DocId, usize>>,
    /// The documents are in rows that never move, each with twice the capacity of the previous one.
    rows: [OnceLock<Row<D>>; 32],
}

type Row<D> = Box<[OnceLock<(DocId, Option<DocSlot<D>>)>]>;

impl<D> Default for Lookups<D> {
    fn default() -> Self {
        Lookups { numbers: Mutex::default(), rows: [const { OnceLock::new() }; 32] }
    }
}

/// The clone is empty: it can look everything up again.
impl<D> Clone for Lookups<D> {
    fn clone(&self) -> Self {
        Lookups::default()
    }
}

impl<D> Lookups<D> {
    fn find(
        &self,
        id: &DocId,
        look_up: impl FnOnce() -> Option<DocSlot<D>>,
    ) -> Option<(&DocId, &DocSlot<D>)> {
        let mut numbers = self.numbers.lock().unwrap_or_else(PoisonError::into_inner);
        let next = numbers.len() + 1;
        let number = *numbers.entry(id.clone()).or_insert(next);
        drop(numbers);
        let row = number.ilog2() as usize;
        let room = || (0..1 << row).map(|_| OnceLock::new()).collect();
        let lookups = &self.rows[row % 32].get_or_init(room)[number - (1 << row)];
        let (id, slot) = lookups.get_or_init(|| (id.clone(), look_up()));
        Some((id, slot.as_ref()?))
    }

    fn len(&mut self) -> usize {
        self.numbers.get_mut().unwrap_or_else(PoisonError::into_inner).len()
    }

    /// Removes an entry: for the rest of the input, the document is no longer only on disk.
    fn take(&mut self, id: &DocId) -> Option<DocSlot<D>> {
        let number = *self.numbers.get_mut().unwrap_or_else(PoisonError::into_inner).get(id)?;
        let row = number.ilog2() as usize;
        self.rows[row % 32].get_mut()?.get_mut(number - (1 << row))?.get_mut()?.1.take()
    }

    /// All that were there.
    fn all(self) -> impl Iterator<Item = (DocId, DocSlot<D>)> {
        let rows = self.rows.into_iter().filter_map(OnceLock::into_inner);
        let lookups = rows.flat_map(|row| row.into_iter().filter_map(OnceLock::into_inner));
        lookups.filter_map(|(id, slot)| Some((id, slot?)))
    }
}
