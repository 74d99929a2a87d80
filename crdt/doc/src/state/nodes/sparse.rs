//! [`SparseMaps`]: lets readers skip the deleted keys of a map that has few others.
//!
//! A deleted key keeps its generation register and its emptied texts. A reader that has passed many of those leaves a
//! shortlist of the visible children. Each change adds its child to the shortlist, and the next reader strikes off those
//! that are not visible. So a shortlist always includes every visible child, of whichever generation.

use std::sync::{Arc, OnceLock};

use crdt_core::internal::sorted::{SortedMap, SortedSet};

use super::node::NodeIdx;
use super::saved::SaveCache;
use super::table::Table;
use super::view::View;
use crate::state::path::Key;
use crate::text::small;

/// Finding a child by its key costs about as much as passing this many.
const SEARCH_COST: usize = small(8, 2);
/// A map with fewer children gets no shortlist.
const MIN_CHILDREN: usize = small(32, 4);

/// The shortlists of the maps of one table.
#[derive(Clone, Debug, Default)]
pub(super) struct SparseMaps {
    shortlists: OnceLock<Box<SaveCache<SortedMap<NodeIdx, Shortlist>>>>,
    /// The text that was opened last. Keystrokes there are not reported, so it stays on the shortlists while it is empty.
    open_text: NodeIdx,
}

#[derive(Clone, Debug)]
struct Shortlist {
    keys: Arc<SortedSet<Key>>,
    /// Beyond this many keys, the map may no longer be sparse, and the shortlist is dropped.
    limit: usize,
    /// Whether its reader saw stored texts. Some views of the same map leave them out.
    covers_stored_texts: bool,
}

impl SparseMaps {
    #[inline]
    pub(super) fn is_unused(&self) -> bool {
        self.shortlists.get().is_none()
    }

    #[inline]
    pub(super) fn note_open_text(&mut self, text: NodeIdx) {
        self.open_text = text;
    }

    /// Must be called when a node is freed, because its number will be used again.
    #[inline]
    pub(super) fn forget(&mut self, map: NodeIdx) {
        if let Some(shortlists) = self.shortlists.get_mut() {
            shortlists.get_mut().remove(&map);
        }
    }

    /// Adds a node that may have become visible, and those above it, to the shortlists of their parents.
    #[cold]
    pub(super) fn add(&self, table: &Table, node: NodeIdx) {
        let Some(shortlists) = self.shortlists.get() else { return };
        let mut shortlists = shortlists.lock();
        for (child, parent) in table.upwards(node) {
            let Some(shortlist) = shortlists.get_mut(&parent) else { continue };
            Arc::make_mut(&mut shortlist.keys).insert(table.node(child).key.clone());
            if shortlist.keys.len() > shortlist.limit {
                shortlists.remove(&parent);
            }
        }
    }
}

/// Passes over the children of a map that need only the visible ones.
impl View<'_> {
    /// Calls `f` in order with every visible child, and perhaps with others. `f` returns whether it had a use for the child.
    pub(crate) fn for_each_candidate(&self, mut f: impl FnMut(&Key, &View<'_>) -> bool) {
        let Some(shortlist) = self.shortlist() else { return self.pass_all_children(f) };
        let mut visible = SortedSet::new();
        for key in shortlist.keys.iter() {
            let child = self.child(key);
            if f(key, &child) || child.is_visible() {
                visible.insert(key.clone());
            }
        }
        if shortlist.covers_stored_texts == self.has_stored_texts() {
            self.keep_shortlist(visible, shortlist.limit);
        }
    }

    /// Whether `test` holds for any child. It is called in order, and must be false for a child that is not visible.
    #[inline]
    pub(crate) fn any_candidate(&self, mut test: impl FnMut(&Key, &View<'_>) -> bool) -> bool {
        match self.shortlist() {
            Some(shortlist) => shortlist.keys.iter().any(|key| test(key, &self.child(key))),
            None => self.children().any(|(key, child)| test(&key, &child)),
        }
    }

    /// The keys of all visible children in order, and perhaps of others that have content.
    #[cfg(feature = "serde")]
    pub(crate) fn candidate_keys(&self) -> Vec<Key> {
        let Some(shortlist) = self.shortlist() else {
            return self.children().map(|(key, _)| key.into_owned()).collect();
        };
        // A record from elsewhere is visible even while it is empty.
        let is_candidate = |child: View<'_>| child.has_content() || child.is_visible();
        shortlist.keys.iter().filter(|key| is_candidate(self.child(key))).cloned().collect()
    }

    fn pass_all_children(&self, mut f: impl FnMut(&Key, &View<'_>) -> bool) {
        let mut passed = 0;
        let mut used = 0;
        self.for_each_child(&mut |key, child| {
            passed += 1;
            used += usize::from(f(key, child));
        });
        if passed < MIN_CHILDREN || passed < used * SEARCH_COST {
            return;
        }
        let mut visible = SortedSet::new();
        self.for_each_child(&mut |key, child| {
            if child.is_visible() {
                visible.insert(key.clone());
            }
        });
        let limit = visible.len() + MIN_CHILDREN + passed / SEARCH_COST;
        self.keep_shortlist(visible, limit);
    }

    #[inline]
    fn shortlist(&self) -> Option<Shortlist> {
        let map = self.node()?;
        let shortlists = map.table.sparse().shortlists.get()?.lock();
        let shortlist = shortlists.get(&map.number)?;
        let is_complete = shortlist.covers_stored_texts || !self.has_stored_texts();
        is_complete.then(|| shortlist.clone())
    }

    fn keep_shortlist(&self, mut keys: SortedSet<Key>, limit: usize) {
        let Some(map) = self.node() else { return };
        let sparse = map.table.sparse();
        if map.table.node_if_any(sparse.open_text).is_some() {
            let mut way = map.table.upwards(sparse.open_text);
            if let Some((child, _)) = way.find(|(_, parent)| *parent == map.number) {
                keys.insert(map.table.node(child).key.clone());
            }
        }
        let shortlist =
            Shortlist { keys: Arc::new(keys), limit, covers_stored_texts: self.has_stored_texts() };
        sparse.shortlists.get_or_init(Box::default).lock().insert(map.number, shortlist);
    }
}
