//! [`ScopedIndexes`]: range indexes for links that share only some documents, such as one app's prefix.
//!
//! With one, a client with ten thousand documents and its daemon find the ten that differ as cheaply as two
//! daemons do, and neither mentions documents that the other does not want. Many clients want the same, so an
//! index belongs to an interest, not to a link.
//!
//! For documents on disk, an index uses the [totals](crate::Catalogue::totals) of the catalogue. If a
//! prefix has none, its documents are scanned one page per [`Input::Wake`](crate::Input::Wake), so that
//! other work can go in between. Anti-entropy on the link waits until the index is complete.

use std::collections::VecDeque;

use crate::docs::Docs;
use crate::index::{Index, Item, catalogue};
use crate::{DocId, Document, Interest};

/// The maximum number of complete indexes. Each edit checks all of them.
const MAX_INDEXES: usize = 32;
/// The maximum number of indexes, including incomplete ones.
const MAX_INCOMPLETE: usize = 1024;
/// How many indexes may list a document on average. An entry takes about 40 bytes.
const MAX_ENTRIES_PER_DOC: usize = 4;
/// The maximum number of entries in all incomplete indexes together.
const MAX_ENTRIES: usize = 1 << 22;

/// An index of the documents within an interest, which may still be incomplete.
#[derive(Clone, Debug)]
struct ScopedIndex {
    interest: Interest,
    index: Index,
    /// The prefixes still to be scanned. The last of them continues after the name in `after`.
    unscanned: Vec<String>,
    after: String,
}

impl ScopedIndex {
    /// Whether nothing is left to be looked up.
    fn is_complete(&self) -> bool {
        self.unscanned.is_empty()
    }

    /// The index, if it is complete.
    fn complete(&self) -> Option<&Index> {
        self.is_complete().then_some(&self.index)
    }

    /// How many documents take memory in it.
    fn listed(&self) -> usize {
        self.index.len() - self.index.on_disk()
    }

    /// One of its documents has changed; `None` if it was or is without content.
    fn update(&mut self, doc: &DocId, old: Option<Item>, new: Option<Item>) {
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
    fn move_to_disk(&mut self, doc: &DocId, item: Item) {
        if self.index.may_be_on_disk(doc) && self.index.lists(&item) {
            self.index.move_to_disk(item);
        }
    }
}

/// An index of the shared documents for each recently compared peer interest, least recently used first.
#[derive(Clone, Debug, Default)]
pub(super) struct ScopedIndexes(VecDeque<(Interest, ScopedIndex)>);

impl ScopedIndexes {
    /// Makes the index of an interest the latest, creating it if necessary, and evicts old ones.
    fn touch(&mut self, interest: &Interest, docs: usize, create: impl FnOnce() -> ScopedIndex) {
        let at = self.0.iter().position(|(other, _)| other == interest);
        let entry = at.and_then(|at| self.0.remove(at));
        self.0.push_back(entry.unwrap_or_else(|| (interest.clone(), create())));
        while self.0.len() > MAX_INDEXES || self.0.len() > 1 && self.entries() > MAX_ENTRIES_PER_DOC * docs {
            // Complete indexes go first: a link is waiting for each incomplete one, and would not ask again
            // soon.
            let older = self.0.len() - 1;
            let complete = self.0.iter().take(older).position(|(_, index)| index.is_complete());
            let too_many = older >= MAX_INCOMPLETE || self.entries() > MAX_ENTRIES;
            let Some(at) = complete.or_else(|| too_many.then_some(0)) else { return };
            self.0.remove(at);
        }
    }

    fn latest(&self) -> Option<&ScopedIndex> {
        self.0.back().map(|(_, index)| index)
    }

    fn entries(&self) -> usize {
        self.0.iter().map(|(_, index)| index.listed()).sum()
    }

    fn containing(&mut self, doc: &DocId) -> impl Iterator<Item = &mut ScopedIndex> {
        self.0.iter_mut().map(|(_, index)| index).filter(|index| index.interest.includes(doc))
    }

    pub(super) fn update(&mut self, doc: &DocId, old: Option<Item>, new: Option<Item>) {
        for index in self.containing(doc) {
            index.update(doc, old, new);
        }
    }

    pub(super) fn move_to_disk(&mut self, doc: &DocId, item: Item) {
        for index in self.containing(doc) {
            index.move_to_disk(doc, item);
        }
    }
}

/// Which index a link compares.
pub(crate) enum Compared<'a> {
    /// The index of all documents.
    All,
    /// An index of the documents that are `shared` with a peer whose interest is `theirs`.
    Scoped { theirs: &'a Interest, shared: Interest },
    /// None: the link shares only documents that were named one by one.
    Unindexed,
}

impl<D: Document> Docs<D> {
    /// The index that a link compares. `None` if it needs none, or while it is being built.
    pub(crate) fn index_for(&mut self, compared: Compared<'_>) -> Option<&Index> {
        match compared {
            Compared::All => Some(&self.index),
            Compared::Scoped { theirs, shared } => {
                let mut scoped = std::mem::take(&mut self.scoped);
                scoped.touch(theirs, self.len(), || self.begin_scoped_index(&shared));
                self.scoped = scoped;
                self.scoped.latest()?.complete()
            }
            Compared::Unindexed => None,
        }
    }

    /// Whether the index that a link compares is still being built.
    pub(crate) fn is_indexing(&mut self, compared: Compared<'_>) -> bool {
        matches!(compared, Compared::Scoped { .. }) && self.index_for(compared).is_none()
    }

    pub(crate) fn has_incomplete_index(&self) -> bool {
        self.scoped.0.iter().any(|(_, index)| !index.is_complete())
    }

    /// Scans one more page for an incomplete index. If that completes it, returns the interest of the peers
    /// that waited for it.
    pub(crate) fn continue_indexing(&mut self) -> Option<Interest> {
        let mut scoped = std::mem::take(&mut self.scoped);
        let incomplete = scoped.0.iter_mut().find(|(_, index)| !index.is_complete());
        let completed = incomplete.and_then(|(theirs, index)| {
            self.scan_next_page(index);
            index.is_complete().then(|| theirs.clone())
        });
        self.scoped = scoped;
        completed
    }

    /// Drops the incomplete index of an interest that a peer has given up, unless another peer has it too.
    pub(crate) fn abandon_index(&mut self, theirs: &Interest, is_needed: impl FnOnce() -> bool) {
        let is_it = |(of, index): &(Interest, ScopedIndex)| of == theirs && !index.is_complete();
        if self.scoped.0.iter().any(is_it) && !is_needed() {
            self.scoped.0.retain(|entry| !is_it(entry));
        }
    }

    /// Drops the scoped indexes, because they depend on the node's own interest.
    pub(crate) fn handle_interest_change(&mut self) {
        self.scoped = ScopedIndexes::default();
    }

    #[cfg(test)]
    pub(crate) fn scoped_indexes(&self) -> usize {
        self.scoped.0.len()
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
    fn begin_scoped_index(&self, interest: &Interest) -> ScopedIndex {
        let mut scoped = ScopedIndex {
            interest: interest.clone(),
            index: Index::default(),
            unscanned: vec![],
            after: String::new(),
        };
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
    fn scan_next_page(&self, scoped: &mut ScopedIndex) {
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
}
