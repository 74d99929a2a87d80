//! Translates between the path at which a [moved record](super) is stored and the place where it is shown.

use std::borrow::Cow;

use crdt_core::Dot;
use crdt_core::context::DotRanges;
use crdt_core::dots::DotStore;

use crate::state::State;
use crate::state::nodes::NodeIdx;
use crate::state::path::{Key, Name, Path};
use crate::text::Text;

impl State {
    /// The path of what a container shows under a key. For a guest, that is its home.
    pub(crate) fn stored_path(&self, parent: &Path, key: Key) -> Path {
        self.redirection(parent, &key).unwrap_or_else(|| parent.child(key))
    }

    /// Turns a path into the [stored path](Self::stored_path) of a child.
    #[inline]
    pub(in crate::state) fn descend(&self, path: &mut Path, key: Key) {
        match self.redirection(path, &key) {
            Some(other) => *path = other,
            None => path.push(key),
        }
    }

    fn redirection(&self, parent: &Path, key: &Key) -> Option<Path> {
        let nodes = &self.nodes;
        let number = nodes.has_moves().then(|| nodes.number_at(parent))??;
        if let Some(guest) = nodes.guest(number, &key.name).filter(|guest| nodes.key(*guest).ty == key.ty) {
            return Some(nodes.path(guest));
        }
        // A key that a record has left is empty. So is its next generation, to which an edit of the key would go.
        nodes.record_stored_at(number, &key.name, key.ty)?;
        let next = Name::in_generation(key.name.as_str()?, key.name.generation().deleted());
        Some(parent.child(Key::new(next, key.ty)))
    }

    /// Whether a container shows a record from elsewhere under a name.
    pub(crate) fn has_guest(&self, parent: &Path, name: &Name) -> bool {
        let nodes = &self.nodes;
        nodes.has_moves() && nodes.number_at(parent).is_some_and(|parent| nodes.guest(parent, name).is_some())
    }

    /// Divides a path after the innermost record that is away. The first part is empty if there is none.
    pub(crate) fn split_at_record<'p>(&self, path: &'p Path) -> (&'p [Key], &'p [Key]) {
        let depth = self.nodes.dormant_on(path).or_else(|| Some(self.nodes.record_on(path)?.1));
        path.keys().split_at(depth.unwrap_or(0))
    }

    /// The keys that lead a reader from the root to what is stored at a path; `None` if a record on the way is nowhere.
    pub(crate) fn route<'p>(&self, path: &'p Path) -> Option<Cow<'p, Path>> {
        if self.nodes.dormant_on(path).is_some() {
            return None;
        }
        let Some((record, depth)) = self.nodes.record_on(path) else { return Some(Cow::Borrowed(path)) };
        let mut keys = Vec::new();
        for node in self.nodes.shown_upwards(record).filter(|node| *node != NodeIdx::ROOT) {
            keys.push(Key::new(self.nodes.shown_in(node)?.name, self.nodes.key(node).ty));
        }
        keys.reverse();
        keys.extend_from_slice(&path.keys()[depth..]);
        Some(Cow::Owned(Path::from(&keys[..])))
    }

    /// The texts and lists that are stored at a path and below it, without those of the records that have left.
    pub(crate) fn texts_within(&self, top: &Path) -> impl Iterator<Item = (Path, &Text)> {
        let has_left = |path: &Path| self.split_at_record(path).0.len() > top.depth();
        self.texts().below(top).filter(move |(path, _)| !has_left(path))
    }

    /// Calls `f` with the events of the values at a path and below it. Records that have left do not count, and a guest
    /// counts as the moves that have brought it.
    pub(crate) fn for_each_dot_within(&self, top: &Path, f: &mut dyn FnMut(Dot)) {
        let Some(node) = self.node_at(top.keys()) else { return };
        let Some(number) = self.nodes.number_of(node).filter(|_| self.nodes.has_moves()) else {
            return node.for_each_dot(f);
        };
        let records = self.nodes.records_below(number);
        let mut left = DotRanges::new();
        for part in records.absentees.into_iter().flat_map(|record| self.nodes.all_namesakes(record)) {
            self.nodes.get(part).for_each_dot(&mut |dot| left.insert_span(dot.into()));
        }
        self.nodes.dormant_content(&records.with_dormant, &mut |part| {
            part.for_each_dot(&mut |dot| left.insert_span(dot.into()));
        });
        node.for_each_dot(&mut |dot| {
            if !left.contains(dot) {
                f(dot);
            }
        });
        for (placements, _) in records.guests.into_iter().filter_map(|guest| self.nodes.entry_of(guest)) {
            placements.for_each_dot(f);
        }
    }

    /// The JSON pointer of the list that has a slot, or of the key that is one.
    pub(crate) fn pointer_of_slot(&self, parent: &Path, name: &Name) -> Option<String> {
        let mut pointer = self.pointer(parent)?;
        if let Some(key) = name.as_str() {
            crate::value::pointer::point(&mut pointer, key);
        }
        Some(pointer)
    }

    /// Whether the map, list or text at a path is a part of the document's value.
    pub(crate) fn shows(&self, path: &Path) -> bool {
        let is_element = || path.parent().is_some_and(|(_, key)| key.item_name().is_some());
        self.pointer(path).is_some() && (is_element() || self.exists(path)) && self.is_in_view(path)
    }
}
