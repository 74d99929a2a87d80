//! Keeps the deleted records of a loaded document *dormant*: without nodes and links, until something names them.
//!
//! A dormant record is a map whose home is a list element without any node or visible placeholder. Its stored texts may
//! still hold what was typed concurrently with the deletion, so readers by path have to treat it as away.

use std::borrow::Cow;

use crdt_core::dots::DotStore;
use crdt_core::{Dot, ReplicaId};

use super::dormant_trash::TrashedEntries;
use super::{Links, Location};
use crate::state::State;
use crate::state::nodes::moves::{Address, Entry, Liveness};
use crate::state::nodes::{Bounds, NodeIdx, NodeRef, Nodes, View};
use crate::state::path::{ContainerType, Key, Name, Path};

/// Where a dormant record is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Dormant {
    /// It is deleted for good.
    Deleted,
    /// It is in the [trash](super::dormant_trash), and its home still stores its content.
    Trashed,
}

impl Links {
    pub(super) fn has_dormant_in(&self, list: NodeIdx) -> bool {
        self.dormant_in(list).next().is_some()
    }

    fn dormant_in(&self, list: NodeIdx) -> impl Iterator<Item = Dot> {
        let later = self.dormant.range((list, Dot::new(ReplicaId::MIN, 0))..).map(|(place, _)| *place);
        later.take_while(move |(other, _)| *other == list).map(|(_, element)| element)
    }
}

/// The list and the element of a home, if its entry says no more than that a map is deleted.
fn deleted_element<'a>(home: &'a Address, (placements, liveness): &Entry) -> Option<(&'a [Key], Dot)> {
    let (list, key) = home.0.parent()?;
    let is_deleted = liveness.candidates().any(|(.., liveness)| *liveness == Liveness::Deleted);
    (is_deleted && placements.is_bottom() && key.ty == ContainerType::Map).then_some((list, key.item_name()?))
}

impl Nodes {
    /// Derives the links of a document that has been loaded.
    pub(crate) fn load_links(&mut self) {
        let Some(moves) = self.moves() else { return };
        let mut homes = Vec::new();
        let mut deleted: Vec<(Path, Vec<Dot>)> = Vec::new();
        let mut trashed = TrashedEntries::default();
        for (home, entry) in moves.entries.iter() {
            if trashed.add(home, entry) {
                continue;
            }
            match (deleted_element(home, entry), deleted.last_mut()) {
                (Some((list, element)), Some((last, elements))) if last.keys() == list => {
                    elements.push(element)
                }
                (Some((list, element)), _) => deleted.push((Path::from(list), vec![element])),
                (None, _) => homes.push(home.clone()),
            }
        }
        let trashed = trashed.finish();
        for (path, elements) in deleted {
            let list = self.node_at(&path);
            for element in elements {
                if self.has_vanished(list, element) {
                    self.links_mut().dormant.insert((list, element), Dormant::Deleted);
                } else {
                    homes.push(Address(path.child(Key::item(element, ContainerType::Map))));
                }
            }
            // The recorder describes a list differently once it has an index of moves, which an absent record gives it.
            self.list_mut(list);
        }
        self.links_mut().changed_entries = homes;
        self.load_trash(trashed);
        self.settle_links(&mut |_, _, _| {});
        self.watch_dormant_trash();
    }

    /// Whether an element cannot show before it gets a node. A move in its list shows only one that has content.
    fn has_vanished(&self, list: NodeIdx, element: Dot) -> bool {
        let list = self.get(list);
        let has_nodes = list.children_in(Bounds::Named(&Name::Item(element))).next().is_some();
        let position = View::of(list).text().and_then(|order| order.position_of(element));
        // A forged entry can name a placeholder that is still to come.
        !has_nodes && position.is_none() && self.loaded_version.contains(element)
    }

    /// Gives an element its node and its record, if it is dormant. That changes nothing for readers.
    #[inline(never)]
    pub(in crate::state::nodes) fn rouse(&mut self, list: NodeIdx, element: Dot) {
        let Some(dormant) = self.links_mut().dormant.remove(&(list, element)) else { return };
        let node = self.child(list, Key::item(element, ContainerType::Map));
        if dormant == Dormant::Trashed {
            return self.link_in_bin(node);
        }
        self.add_record(node);
        let record = self.links_mut().record_mut(node);
        record.liveness = vec![Liveness::Deleted];
        record.resolved = Location::Nowhere;
        record.shown = Location::Nowhere;
        record.depth = super::resolve::TOO_DEEP;
        self.link(node, true);
    }

    /// Gives nodes to the dormant records that are missing from [`records_below`](Self::records_below).
    pub(crate) fn rouse_below(&mut self, top: NodeIdx) {
        for list in self.records_below(top).with_dormant {
            self.rouse_in(list);
        }
    }

    pub(in crate::state::nodes) fn rouse_in(&mut self, list: NodeIdx) {
        for element in Vec::from_iter(self.links_mut().dormant_in(list)) {
            self.rouse(list, element);
        }
    }

    /// Rouses the record that a path leads to or into, if that is dormant.
    pub(crate) fn rouse_on(&mut self, path: &Path) {
        if let Some(depth) = self.dormant_on(path) {
            self.node_at(&path.keys()[..depth].into());
        }
    }

    pub(crate) fn rouse_all(&mut self) {
        self.rouse_trash();
        for (list, element) in Vec::from_iter(self.dormant(Dormant::Deleted)) {
            self.rouse(list, element);
        }
    }

    pub(super) fn dormant(&self, wanted: Dormant) -> impl Iterator<Item = (NodeIdx, Dot)> {
        let all = self.links.iter().flat_map(|links| links.dormant.iter());
        all.filter(move |(_, dormant)| **dormant == wanted).map(|(place, _)| *place)
    }

    /// What the dormant records of some lists have stored at their homes.
    pub(in crate::state::nodes) fn dormant_content(
        &self,
        lists: &[NodeIdx],
        visit: &mut dyn FnMut(NodeRef<'_>),
    ) {
        for list in lists {
            for element in self.links.iter().flat_map(|links| links.dormant_in(*list)) {
                for part in self.get(*list).children_in(Bounds::Named(&Name::Item(element))) {
                    visit(part);
                }
            }
        }
    }

    pub(crate) fn dormant_homes(&self, wanted: Dormant) -> impl Iterator<Item = Path> {
        self.dormant(wanted)
            .map(|(list, element)| self.path(list).child(Key::item(element, ContainerType::Map)))
    }

    pub(in crate::state::nodes) fn is_dormant(&self, parent: NodeIdx, key: &Key) -> bool {
        let (Some(links), Some(element)) = (&self.links, key.item_name()) else { return false };
        ContainerType::Map.includes(key.ty) && links.dormant.contains_key(&(parent, element))
    }

    /// The number of keys of a path that lead to a dormant record. No other record is stored inside that.
    pub(in crate::state::nodes) fn dormant_on(&self, path: &Path) -> Option<usize> {
        self.links.as_ref().filter(|links| !links.dormant.is_empty())?;
        let mut parent = self.root();
        for (index, key) in path.keys().iter().enumerate() {
            if self.is_dormant(self.number_of(parent)?, key) {
                return Some(index + 1);
            }
            parent = parent.child(key)?;
        }
        None
    }
}

impl State {
    /// This state without dormant records, for a rare pass that reads them by their nodes.
    pub(crate) fn roused(&self) -> Cow<'_, State> {
        let mut state = Cow::Borrowed(self);
        if self.nodes.links.as_ref().is_some_and(|links| !links.dormant.is_empty()) {
            let nodes = &mut state.to_mut().nodes;
            nodes.rouse_all();
            nodes.settle_links(&mut |_, _, _| {});
        }
        state
    }
}
