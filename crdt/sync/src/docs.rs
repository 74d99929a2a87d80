//! [`Docs`]: the table of a node's documents, by name and by prefix, with the indexes that anti-entropy
//! compares. These are updated with each change, so that a comparison scans nothing.
//!
//! A document is in one of three tiers: *resident* with its content, *evicted* with only its name and version
//! in memory, or only on disk, where the [`Catalogue`] finds it. The first two are *here*.

pub(crate) mod cache;
mod change_feed;
pub(crate) mod delta_cache;
pub(crate) mod dropped;
mod lifecycle;
mod lookups;
pub(crate) mod offload;
pub(crate) mod pending;
mod prefix_index;
pub(crate) mod readers;
pub(crate) mod scoped_index;
pub(crate) mod slot;
pub(crate) mod steps;
pub(crate) mod tombstone;

use std::ops::Bound;
use std::sync::Arc;

use crdt_core::internal::sorted::{self, SortedMap};
use crdt_core::{ReplicaId, VersionVector};

use crate::deleted_prefixes::DeletedPrefixes;
use crate::docs::cache::DocCache;
use crate::docs::change_feed::ChangeFeed;
use crate::docs::lookups::Lookups;
use crate::docs::prefix_index::PrefixIndex;
use crate::docs::scoped_index::ScopedIndexes;
use crate::index::catalogue::{Catalogue, Page};
use crate::index::{Index, Item, catalogue};
use crate::sketch::Sketch;
use crate::{Config, DocId, Document, Entry, Interest, Kind};

pub(crate) use delta_cache::events;
pub(crate) use slot::DocSlot;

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
    here: SortedMap<DocId, DocSlot<D>>,
    /// The same documents sorted by name, for peers that want a prefix.
    names: PrefixIndex,
    /// The id under which local edits are made.
    author: ReplicaId,
    /// The ids that take its place in documents whose earlier local edits were forgotten.
    renewed_authors: SortedMap<DocId, ReplicaId>,
    cache: DocCache,
    deleted_prefixes: Arc<DeletedPrefixes>,

    /// All documents that have any content.
    index: Index,
    scoped: ScopedIndexes,
    /// Present if the node belongs to a fleet.
    sketch: Option<Sketch>,
    feed: ChangeFeed,

    disk: Option<Arc<dyn Catalogue>>,
    /// The documents found in the catalogue since the last [`trim_names`](Self::trim_names).
    lookups: Lookups<D>,
    /// How many evicted documents may keep their names in memory.
    max_names: usize,
    /// The clock hand for dropping names: the last document that was considered.
    hand: DocId,
}

impl<D: Document> Docs<D> {
    pub(crate) fn new(config: &Config) -> Self {
        Docs {
            here: SortedMap::new(),
            names: PrefixIndex::default(),
            author: config.id,
            renewed_authors: SortedMap::new(),
            cache: DocCache::default(),
            deleted_prefixes: Arc::default(),
            index: Index::default(),
            scoped: ScopedIndexes::default(),
            sketch: config.fleet.map(Sketch::new),
            feed: ChangeFeed::new(config.cache_bytes),
            disk: None,
            lookups: Lookups::default(),
            max_names: usize::MAX,
            hand: DocId::before([0; 2]),
        }
    }

    pub(crate) fn author(&self) -> ReplicaId {
        self.author
    }

    pub(crate) fn set_author(&mut self, author: ReplicaId) {
        self.author = author;
    }

    /// The id under which local edits are made in a document.
    pub(crate) fn author_of(&self, id: &DocId) -> ReplicaId {
        if let Some(renewed) = self.renewed_authors.get(id) {
            return *renewed;
        }
        // The documents of one name must have different writers. Otherwise a version of a deleted one could pass for a
        // version of the next. The first half of the id stays, because it names the site.
        let difference = u64::from(id.generation()).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        ReplicaId::from_u128(u128::from_be_bytes(*self.author.as_bytes()) ^ u128::from(difference))
    }

    pub(crate) fn set_author_of(&mut self, id: &DocId, author: ReplicaId) {
        self.renewed_authors.insert(id.clone(), author);
    }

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

    pub(crate) fn sketch(&self) -> Option<&Sketch> {
        self.sketch.as_ref().filter(|_| !D::IS_CLIENT_ONLY)
    }

    pub(crate) fn feed(&self) -> &ChangeFeed {
        &self.feed
    }

    /// The document, if it is in memory.
    pub(crate) fn doc(&self, id: &DocId) -> Option<&D> {
        self.get(id)?.doc()
    }

    /// The version of a document; empty if there is none.
    pub(crate) fn version(&self, id: &DocId) -> &VersionVector {
        static NOTHING: VersionVector = VersionVector::new();
        self.get(id).map_or(&NOTHING, DocSlot::version)
    }

    fn find(&self, id: &DocId) -> Option<(&DocId, &DocSlot<D>)> {
        match self.here.get_key_value(id) {
            None if !D::IS_CLIENT_ONLY && self.index.has_on_disk_near(id.name_hash()) => {
                self.lookups.find(id, || self.look_up(id))
            }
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
    fn load_name(&mut self, id: &DocId) {
        if D::IS_CLIENT_ONLY || !self.index.has_on_disk_near(id.name_hash()) || self.here.contains_key(id) {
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
        self.insert_slot(id, slot);
    }

    /// Inserts a document that is new or whose [name is loaded](Self::load_name).
    fn insert_slot(&mut self, id: DocId, slot: DocSlot<D>) -> Option<DocSlot<D>> {
        match self.here.entry(id) {
            sorted::Entry::Occupied(mut old) => Some(old.insert(slot)),
            sorted::Entry::Vacant(new) => {
                self.names.insert(new.key());
                new.insert(slot);
                None
            }
        }
    }

    fn remove_slot(&mut self, id: &DocId) -> Option<DocSlot<D>> {
        self.names.remove(id);
        self.here.remove(id)
    }

    /// After each input: keeps the names that were looked up, and drops names while there are too many.
    fn trim_names(&mut self) {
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
        let over = self.here.len().saturating_sub(self.max_names.saturating_add(self.cache.len()));
        // At most half of the documents here are in memory, because one takes more space there than a name is
        // allowed.
        for _ in 0..2 * over {
            let after = (Bound::Excluded(&self.hand), Bound::Unbounded);
            let next = self.here.range(after).next().or(self.here.first_key_value());
            let Some(id) = next.map(|(id, _)| id.clone()) else { return };
            if let Some(item) = self.move_to_disk(&id) {
                self.scoped.move_to_disk(&id, item);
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
        self.remove_slot(id)?.item(id).inspect(|item| self.index.move_to_disk(*item))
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
            self.here.range(DocId::before(item.key())..).take_while(|(id, _)| id.name_hash() == place);
        let here = there.find(|(id, slot)| slot.item(id).as_ref() == Some(item)).map(|(id, _)| id.clone());
        here.or_else(|| {
            let disk =
                self.disk.as_ref().filter(|_| !D::IS_CLIENT_ONLY && self.index.has_on_disk_near(place))?;
            let mut rows = disk.between("", place..=place).unwrap_or_default().into_iter();
            let row = rows.find(|row| catalogue::item(row).as_ref() == Some(item))?;
            self.looked_up(row).map(|(id, _)| id.clone())
        })
    }

    /// The documents within an interest, in order. Costs the names in it and the documents with its prefixes,
    /// or everything kept here if names are not [sorted](Self::index_prefixes_for).
    pub(crate) fn within(&self, interest: &Interest) -> SortedMap<&DocId, &DocSlot<D>> {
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
        let mut next = (!D::IS_CLIENT_ONLY && self.index.on_disk() > 0).then(String::new);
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
