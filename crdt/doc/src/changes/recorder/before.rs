//! [`Before`]: what a document showed before a change, as far as that follows from the records and the current state.

use std::cell::OnceCell;

use crdt_core::internal::sorted::SortedSet;

use super::patches::empty_value;
use super::{Diff, Record, Recorder};
use crate::state::State;
use crate::state::container::Container;
use crate::state::nodes::{NodeIdx, NodeRef, Nodes, View};
use crate::state::path::{ContainerType, Key};

pub(super) struct Before<'a> {
    recorder: &'a Recorder,
    nodes: &'a Nodes,
    /// Whether a local edit has removed a whole map.
    has_cleared_maps: bool,
    /// Each step from a parent to a child on the way to a changed container. Few changes need this.
    ways: OnceCell<SortedSet<(NodeIdx, NodeIdx)>>,
}

impl<'a> Before<'a> {
    pub(super) fn new(recorder: &'a Recorder, nodes: &'a Nodes) -> Self {
        let has_cleared_maps = recorder.touched().any(|node| nodes.key(node).ty == ContainerType::Map);
        Before { recorder, nodes, has_cleared_maps, ways: OnceCell::new() }
    }

    /// The containers whose value may have changed.
    pub(super) fn changed(&self) -> impl Iterator<Item = NodeIdx> {
        self.recorder.changed().filter(|node| self.nodes.key(*node).ty != ContainerType::Marks)
    }

    fn ways(&self) -> &SortedSet<(NodeIdx, NodeIdx)> {
        self.ways.get_or_init(|| {
            let mut ways = SortedSet::new();
            for changed in self.changed() {
                for (node, parent) in self.nodes.upwards_in_record(changed) {
                    if !ways.insert((parent, node)) {
                        break;
                    }
                }
            }
            ways
        })
    }

    /// Whether a container or one below it has changed.
    pub(super) fn has_changed(&self, node: NodeIdx) -> bool {
        self.nodes.parent(node).is_some_and(|parent| self.ways().contains(&(parent, node)))
    }

    /// Whether a local edit removed a map above this node. The old values in such a map are not recorded,
    /// except for its texts and lists.
    pub(super) fn is_in_cleared_map(&self, node: NodeIdx) -> bool {
        let is_cleared =
            |map: NodeIdx| self.nodes.key(map).ty == ContainerType::Map && self.recorder.has_touched(map);
        self.has_cleared_maps && self.nodes.upwards_in_record(node).any(|(_, parent)| is_cleared(parent))
    }

    /// Whether the placeholder of a container showed it as empty, so that its own patches apply.
    pub(super) fn was_empty(&self, node: NodeIdx) -> bool {
        let ty = self.nodes.key(node).ty;
        let Some(placeholder) = ty.placeholder().and_then(|ty| self.nodes.namesake(node, ty)) else {
            return false;
        };
        let value = match self.recorder.records.get(&placeholder) {
            Some(record) if record.is_touched => record.old_value.clone(),
            _ => self.nodes.view(placeholder).value(),
        };
        value == Some(empty_value(ty))
    }

    /// Whether a container had visible content.
    pub(super) fn was_visible(&self, node: NodeIdx) -> bool {
        let record = self.recorder.records.get(&node);
        let recorded = match (self.nodes.key(node).ty, record) {
            (_, Some(Record { diff: Diff::Text(growth), .. })) => {
                Some(self.nodes.text(node).len() as isize > *growth)
            }
            (ContainerType::Map, _) if self.has_changed(node) => Some(self.had_visible_entry(node, record)),
            (ty, record) => record.and_then(|record| record.was_shown(ty)),
        };
        recorded.unwrap_or_else(|| self.nodes.view(node).is_visible())
    }

    /// Visits the entries of a map until it finds one that was visible.
    fn had_visible_entry(&self, map: NodeIdx, record: Option<&Record>) -> bool {
        if record.is_some_and(|cleared| cleared.old_value.is_some()) {
            return true;
        }
        let was_current = |key: &Key| self.recorder.was_current(self.nodes, self.nodes.get(map), key);
        let mut changed = self.ways().range((map, NodeIdx::ROOT)..).take_while(|(parent, _)| *parent == map);
        if changed.any(|(_, child)| was_current(self.nodes.key(*child)) && self.was_visible(*child)) {
            return true;
        }
        self.nodes.view(map).any_candidate(|key, child| {
            let number = child.node().and_then(|child| self.nodes.number_of(child));
            !number.is_some_and(|child| self.has_changed(child)) && was_current(key) && child.is_visible()
        })
    }
}

impl Record {
    /// Whether it is evident that the container at a node was visible before and still is.
    #[inline(always)]
    pub(super) fn stays_visible(&self, nodes: &Nodes, node: NodeIdx) -> bool {
        let now = nodes.get(node);
        match &self.diff {
            Diff::Text(growth) => nodes.text(node).len() as isize > 0.max(*growth),
            Diff::List(list) => list.was_shown && (list.has_only_grown(now) || View::of(now).list_len() > 0),
            _ => now.ty() == ContainerType::Register && self.old_value.is_some() && now.has_dots(),
        }
    }

    /// Whether a container other than a map or text had visible content, if the record knows.
    fn was_shown(&self, ty: ContainerType) -> Option<bool> {
        match &self.diff {
            Diff::List(list) => Some(list.was_shown),
            Diff::Log(log) => Some(log.was_shown),
            Diff::Tree(tree) => Some(tree.was_shown),
            _ if ty.holds_texts() || ty == ContainerType::Log => None,
            _ => self.is_touched.then_some(self.old_value.is_some()),
        }
    }
}

impl Recorder {
    /// Keeps those of some nodes under whose name a container has appeared or disappeared.
    pub(crate) fn retain_changed_types(&self, state: &State, names: &mut SortedSet<NodeIdx>) {
        let nodes = state.nodes();
        let before = Before::new(self, nodes);
        names.retain(|node| {
            let mut all = nodes.all_namesakes(*node);
            all.any(|other| nodes.view(other).is_visible() != before.was_visible(other))
        });
    }

    /// Whether only texts and the orders of lists have changed, and none of those was or is empty.
    #[inline]
    pub(crate) fn is_within_sequences(&self, state: &State) -> bool {
        for (node, record) in self.records.iter() {
            let is_sequence = matches!(record.diff, Diff::Text(_) | Diff::List(_));
            if !is_sequence || !record.stays_visible(state.nodes(), *node) {
                return false;
            }
        }
        true
    }

    /// Whether it is evident that a changed container was visible before and still is.
    pub(crate) fn stays_visible(&self, state: &State, node: NodeIdx) -> bool {
        self.records.get(&node).is_some_and(|record| record.stays_visible(state.nodes(), node))
    }

    /// Whether a container with dots had content other than text when the change began. This is for the middle of a
    /// change, just before the container is cleared.
    pub(super) fn had_values(&self, node: NodeRef<'_>, nodes: &Nodes) -> bool {
        if node.ty() == ContainerType::Map {
            let has_left = |child| nodes.number_of(child).is_some_and(|child| nodes.has_left(child));
            let mut current = node.children().filter(|child| self.was_current(nodes, node, &child.key()));
            return current.any(|child| !has_left(child) && self.had_values(child, nodes));
        }
        let record = nodes.number_of(node).and_then(|node| self.records.get(&node));
        record.and_then(|record| record.was_shown(node.ty())).unwrap_or_else(|| match node.container() {
            Some(Container::Tree(tree)) => !tree.is_empty(),
            Some(Container::List(_)) => true,
            container => container.is_some_and(Container::shows),
        })
    }
}
