//! [`Docs`]: all documents of a node, by name and by prefix, and the index that finds differences from a peer.
//!
//! With a [`Catalogue`], documents that are on disk and not in use are not kept here; they are looked up when needed.

pub(super) mod cache;
pub(super) mod catalogue;
pub(super) mod clock_skew;
pub(super) mod delta_cache;
pub(super) mod offload;
pub(super) mod prefix_index;
pub(super) mod slot;
pub(super) mod tombstone;

use std::collections::{BTreeMap, btree_map};
use std::ops::Bound;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use crate::clock::version::VersionVector;
use crate::sync::anti_entropy::reconcile::{Index, Item};
use crate::sync::docs::catalogue::{Catalogue, Entry, Page};
use crate::sync::docs::prefix_index::Names;
use crate::sync::docs::slot::Held;
use crate::sync::{DocId, Document, Interest, Kind};

/// The kind assumed for a document that the disk could not report: no program has documents of this kind.
const UNREADABLE: Kind = Kind(u8::MAX);
/// One name may be kept for each so many bytes that documents in memory may take; names then use an eighth of that
/// space.
const MEMORY_FOR_NAME: usize = 2560;
/// With a small cache, names may use all of it, up to this many: a first sync then looks up each document only once.
const FEW_NAMES: usize = 1024;
const MEMORY_FOR_FEW: usize = 128;

#[derive(Clone, Debug)]
pub(crate) struct Docs<D> {
    here: BTreeMap<DocId, Held<D>>,
    /// The same documents sorted by name, for peers that want a prefix.
    names: Names,
    /// All documents that have any content.
    pub(crate) index: Index,
    disk: Option<Arc<dyn Catalogue>>,
    /// What was looked up since the last [`settle`](Self::settle).
    seen: Seen<D>,
    /// How many documents may be kept by name alone.
    most_names: usize,
    /// The last document that was considered for removal when there were too many.
    hand: DocId,
}

impl<D> Default for Docs<D> {
    fn default() -> Self {
        let (here, names, index, seen) = Default::default();
        Docs { here, names, index, disk: None, seen, most_names: usize::MAX, hand: DocId::before([0; 2]) }
    }
}

impl<D: Document> Docs<D> {
    /// From now on, documents on disk are looked up there.
    pub(crate) fn set_catalogue(&mut self, disk: Arc<dyn Catalogue>, cache_bytes: usize) {
        self.index.let_rest("", &disk);
        self.disk = Some(disk);
        self.most_names = (cache_bytes / MEMORY_FOR_NAME).max(FEW_NAMES.min(cache_bytes / MEMORY_FOR_FEW));
    }

    /// Whether this many more can be kept by name.
    pub(crate) fn has_room_for(&self, more: usize) -> bool {
        more <= self.most_names.saturating_sub(self.here.len())
    }

    /// The number of documents.
    pub(crate) fn len(&self) -> usize {
        self.here.len() + self.index.resting()
    }

    pub(crate) fn get(&self, id: &DocId) -> Option<&Held<D>> {
        self.find(id).map(|(_, held)| held)
    }

    /// The version of a document; empty if there is none.
    pub(crate) fn version(&self, id: &DocId) -> &VersionVector {
        static NOTHING: VersionVector = VersionVector::new();
        self.get(id).map_or(&NOTHING, Held::version)
    }

    fn find(&self, id: &DocId) -> Option<(&DocId, &Held<D>)> {
        match self.here.get_key_value(id) {
            None if self.index.rests_near(id.place()) => self.seen.find(id, || self.look_up(id)),
            found => found,
        }
    }

    fn look_up(&self, id: &DocId) -> Option<Held<D>> {
        let found = self.disk.as_ref()?.find(id);
        let (_, kind, version) =
            found.unwrap_or_else(|_| Some((id.clone(), UNREADABLE, VersionVector::new())))?;
        Some(Held::parked(kind, version))
    }

    pub(crate) fn contains_key(&self, id: &DocId) -> bool {
        self.get(id).is_some()
    }

    pub(crate) fn get_mut(&mut self, id: &DocId) -> Option<&mut Held<D>> {
        self.take_in(id);
        self.here.get_mut(id)
    }

    /// Keeps the name of a document that was only on disk.
    pub(crate) fn take_in(&mut self, id: &DocId) {
        if !self.index.rests_near(id.place()) || self.here.contains_key(id) {
            return;
        }
        self.get(id);
        if let Some(held) = self.seen.take(id) {
            self.wake(id.clone(), held);
        }
    }

    fn wake(&mut self, id: DocId, held: Held<D>) {
        held.item(&id).into_iter().for_each(|item| self.index.wake(item));
        self.insert(id, held);
    }

    /// Inserts a document that was [taken in](Self::take_in), or is new.
    pub(crate) fn insert(&mut self, id: DocId, held: Held<D>) -> Option<Held<D>> {
        match self.here.entry(id) {
            btree_map::Entry::Occupied(mut old) => Some(old.insert(held)),
            btree_map::Entry::Vacant(new) => {
                self.names.insert(new.key());
                new.insert(held);
                None
            }
        }
    }

    pub(crate) fn remove(&mut self, id: &DocId) -> Option<Held<D>> {
        self.names.remove(id);
        self.here.remove(id)
    }

    /// Keeps only the name and version of a document in memory that is on disk at this version.
    pub(crate) fn park(&mut self, id: &DocId, kind: Kind, version: VersionVector) {
        self.here.insert(id.clone(), Held::parked(kind, version));
    }

    /// After each input: keeps the names that were looked up, if there is room, and leaves the rest to the disk.
    /// `live` documents are in memory; `rests` is told of those that are left to the disk.
    pub(crate) fn settle(&mut self, live: usize, mut rests: impl FnMut(&DocId, Item)) {
        match self.seen.len() {
            0 => {}
            seen if seen > self.most_names => self.seen = Seen::default(),
            _ => {
                let read = std::mem::take(&mut self.seen).all().filter(|(_, held)| held.kind() != UNREADABLE);
                read.for_each(|(id, held)| self.wake(id, held));
            }
        }
        let over = self.here.len().saturating_sub(self.most_names.saturating_add(live));
        // At most half of the documents here are in memory, because one takes more space there than a name is
        // allowed.
        for _ in 0..2 * over {
            let after = (Bound::Excluded(&self.hand), Bound::Unbounded);
            let next = self.here.range(after).next().or(self.here.first_key_value());
            let Some(id) = next.map(|(id, _)| id.clone()) else { return };
            self.rest(&id).into_iter().for_each(|item| rests(&id, item));
            self.hand = id;
        }
    }

    /// Leaves a document to the disk, if only its name is kept: the disk gives the same information. Returns its item
    /// then.
    fn rest(&mut self, id: &DocId) -> Option<Item> {
        let held = self.here.get(id).filter(|held| held.is_parked())?;
        debug_assert!(
            held.version().is_empty()
                || self.look_up(id).is_some_and(|on_disk| on_disk.item(id) == held.item(id)),
            "{id} differs from its state on disk"
        );
        self.remove(id)?.item(id).inspect(|item| self.index.rest(*item))
    }

    /// All documents: first those kept here, ordered by [`DocId`], then the others, in parts.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&DocId, &Held<D>)> {
        let rows = self.disk.iter().flat_map(|disk| {
            self.index.resting_parts().flat_map(|part| disk.between("", part.places()).unwrap_or_default())
        });
        self.here.iter().chain(rows.filter_map(|row| self.other(row)))
    }

    /// A document that was read from disk, unless it is kept here.
    fn other(&self, (id, kind, version): Entry) -> Option<(&DocId, &Held<D>)> {
        let held = || self.seen.find(&id, || Some(Held::parked(kind, version)));
        if self.here.contains_key(&id) { None } else { held() }
    }

    pub(crate) fn is_here(&self, id: &DocId) -> bool {
        self.here.contains_key(id)
    }

    /// The documents kept here by name, in order.
    pub(crate) fn here(&self) -> impl Iterator<Item = (&DocId, &Held<D>)> {
        self.here.iter()
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn here_mut(&mut self) -> impl Iterator<Item = &mut Held<D>> {
        self.here.values_mut()
    }

    /// The document that an item stands for.
    pub(crate) fn named(&self, item: &Item) -> Option<DocId> {
        let place = item.place();
        let mut there =
            self.here.range(DocId::before(item.key())..).take_while(|(id, _)| id.place() == place);
        let here = there.find(|(id, held)| held.item(id).as_ref() == Some(item)).map(|(id, _)| id.clone());
        here.or_else(|| {
            let disk = self.disk.as_ref().filter(|_| self.index.rests_near(place))?;
            let mut rows = disk.between("", place..=place).unwrap_or_default().into_iter();
            let row = rows.find(|row| catalogue::item(row).as_ref() == Some(item))?;
            self.other(row).map(|(id, _)| id.clone())
        })
    }

    /// The documents within an interest, in order. Costs the names in it and the documents with its prefixes, or
    /// everything kept here if names are not [sorted](Self::keep_names).
    pub(crate) fn within(&self, interest: &Interest) -> BTreeMap<&DocId, &Held<D>> {
        self.each_within(interest).collect()
    }

    /// The same as an iterator, with possible duplicates, for callers that do not need all of them.
    pub(crate) fn each_within(&self, interest: &Interest) -> impl Iterator<Item = (&DocId, &Held<D>)> {
        let resting = interest.prefixes.iter().flat_map(|prefix| self.resting_beginning(prefix));
        let named = interest.names.iter().filter_map(|doc| self.find(doc));
        named.chain(self.here_within(interest)).chain(resting.filter_map(|row| self.other(row)))
    }

    /// Those that are kept here by name.
    pub(crate) fn here_within(&self, interest: &Interest) -> impl Iterator<Item = (&DocId, &Held<D>)> {
        let named = interest.names.iter().filter_map(|doc| self.here.get_key_value(doc));
        named.chain(interest.prefixes.iter().flat_map(|prefix| self.here_beginning(prefix)))
    }

    /// An index of the documents within an interest. Costs the same, but keeps nothing about documents on disk.
    pub(crate) fn index_of(&self, interest: &Interest) -> Index {
        let mut part = self.begin_part(interest);
        while !part.is_whole() {
            self.look_further(&mut part);
        }
        part.index
    }

    /// Starts an index of the documents within an interest: with the totals that the disk keeps for its prefixes; for
    /// the other ones with everything kept here, and as much of the disk as can be looked up at once.
    pub(crate) fn begin_part(&self, interest: &Interest) -> Part {
        let mut part = Part { index: Index::default(), rest: vec![], after: String::new() };
        let disk = self.disk.as_ref().filter(|_| self.index.resting() > 0);
        for prefix in interest.outermost() {
            let mut listed = self.here_beginning(prefix);
            if let Some(disk) = disk {
                let unsettled = listed.iter().filter(|(_, held)| !held.is_settled());
                let unsettled: Vec<&DocId> = unsettled.map(|(doc, _)| *doc).collect();
                if let Ok(Some(totals)) = disk.totals(prefix, &unsettled) {
                    part.index.let_rest(prefix, disk);
                    part.index.rest_parts(totals);
                    listed.retain(|(_, held)| !held.is_settled());
                } else {
                    part.rest.push(prefix.to_owned());
                }
            }
            listed.into_iter().filter_map(|(doc, held)| held.item(doc)).for_each(|item| part.index.set(item));
        }
        for doc in &interest.names {
            let item = self.get(doc).and_then(|held| held.item(doc)).filter(|_| !part.index.may_rest(doc));
            item.into_iter().for_each(|item| part.index.set(item));
        }
        self.look_further(&mut part);
        part
    }

    /// Looks up more for an unfinished index. The caller must apply changes made in the meantime.
    pub(crate) fn look_further(&self, part: &mut Part) {
        let Some(prefix) = part.rest.last() else { return };
        let (rows, next) = self.on_disk(prefix, &part.after);
        for row in rows {
            // It may have been loaded since, and is newer then.
            let here = self.here.get(&row.0).map(|held| held.item(&row.0));
            here.unwrap_or_else(|| catalogue::item(&row)).into_iter().for_each(|item| part.index.set(item));
        }
        if next.is_none() {
            part.rest.pop();
        }
        part.after = next.unwrap_or_default();
    }

    fn on_disk(&self, prefix: &str, after: &str) -> Page {
        self.disk.as_ref().and_then(|disk| disk.beginning(prefix, after).ok()).unwrap_or_default()
    }

    /// The documents kept here whose names start with `prefix`.
    fn here_beginning(&self, prefix: &str) -> Vec<(&DocId, &Held<D>)> {
        match self.names.beginning(prefix) {
            Some(found) => found.filter_map(|doc| self.here.get_key_value(doc)).collect(),
            None => self.here.iter().filter(|(doc, _)| doc.as_str().starts_with(prefix)).collect(),
        }
    }

    /// Those that are only on disk.
    fn resting_beginning(&self, prefix: &str) -> impl Iterator<Item = Entry> {
        let mut next = (self.index.resting() > 0).then(String::new);
        let pages = std::iter::from_fn(move || {
            let (rows, more) = self.on_disk(prefix, &next.take()?);
            next = more;
            Some(rows)
        });
        pages.flatten().filter(|(doc, _, _)| !self.here.contains_key(doc))
    }

    /// Sorts documents by name from now on, if this interest has prefixes.
    pub(crate) fn keep_names(&mut self, interest: &Interest) {
        if interest.prefixes.iter().any(|prefix| !prefix.is_empty()) {
            self.names.keep(self.here.keys());
        }
    }
}

/// An index of a part of all documents, and what is still to be looked up for it.
#[derive(Clone, Debug)]
pub(crate) struct Part {
    pub(crate) index: Index,
    /// The prefixes that it still lacks; for the last of them, documents after this name.
    rest: Vec<String>,
    after: String,
}

impl Part {
    /// Whether nothing is left to be looked up.
    pub(crate) fn is_whole(&self) -> bool {
        self.rest.is_empty()
    }

    /// How many documents take memory in it.
    pub(crate) fn listed(&self) -> usize {
        self.index.len() - self.index.resting()
    }

    /// One of its documents has changed; `None` if it was or is without content.
    pub(crate) fn change(&mut self, doc: &DocId, old: Option<Item>, new: Option<Item>) {
        if let Some(old) = old.filter(|old| self.index.may_rest(doc) && !self.index.lists(old)) {
            self.index.wake(old);
        }
        match (old, new) {
            (_, Some(new)) => self.index.set(new),
            (Some(old), None) => self.index.remove(old),
            (None, None) => {}
        }
    }

    /// One of its documents is only on disk from now on.
    pub(crate) fn rest(&mut self, doc: &DocId, item: Item) {
        if self.index.may_rest(doc) && self.index.lists(&item) {
            self.index.rest(item);
        }
    }
}

/// What was looked up. It can grow while its entries are borrowed.
#[derive(Debug)]
struct Seen<D> {
    /// The number of each document.
    numbers: Mutex<BTreeMap<DocId, usize>>,
    /// The documents are in rows that never move, each with twice the capacity of the previous one.
    rows: [OnceLock<Row<D>>; 32],
}

type Row<D> = Box<[OnceLock<(DocId, Option<Held<D>>)>]>;

impl<D> Default for Seen<D> {
    fn default() -> Self {
        Seen { numbers: Mutex::default(), rows: [const { OnceLock::new() }; 32] }
    }
}

/// The clone is empty: it can look everything up again.
impl<D> Clone for Seen<D> {
    fn clone(&self) -> Self {
        Seen::default()
    }
}

impl<D> Seen<D> {
    fn find(&self, id: &DocId, look_up: impl FnOnce() -> Option<Held<D>>) -> Option<(&DocId, &Held<D>)> {
        let mut numbers = self.numbers.lock().unwrap_or_else(PoisonError::into_inner);
        let next = numbers.len() + 1;
        let number = *numbers.entry(id.clone()).or_insert(next);
        drop(numbers);
        let row = number.ilog2() as usize;
        let room = || (0..1 << row).map(|_| OnceLock::new()).collect();
        let seen = &self.rows[row % 32].get_or_init(room)[number - (1 << row)];
        let (id, held) = seen.get_or_init(|| (id.clone(), look_up()));
        Some((id, held.as_ref()?))
    }

    fn len(&mut self) -> usize {
        self.numbers.get_mut().unwrap_or_else(PoisonError::into_inner).len()
    }

    /// Removes an entry: for the rest of the input, the document is no longer only on disk.
    fn take(&mut self, id: &DocId) -> Option<Held<D>> {
        let number = *self.numbers.get_mut().unwrap_or_else(PoisonError::into_inner).get(id)?;
        let row = number.ilog2() as usize;
        self.rows[row % 32].get_mut()?.get_mut(number - (1 << row))?.get_mut()?.1.take()
    }

    /// All that were there.
    fn all(self) -> impl Iterator<Item = (DocId, Held<D>)> {
        let rows = self.rows.into_iter().filter_map(OnceLock::into_inner);
        let seen = rows.flat_map(|row| row.into_iter().filter_map(OnceLock::into_inner));
        seen.filter_map(|(id, held)| Some((id, held?)))
    }
}
