//! [`Visibility`]: finds the places where a change made a name show a container of another type.
//!
//! Several containers can share a name, and only one of them is shown. The patches of a container describe
//! its own content, so they are only meaningful while that container is the one that is shown.

use crdt_core::internal::sorted::SortedSet;

use super::Recorder;
use super::before::Before;
use crate::state::State;
use crate::state::nodes::{NodeIdx, Nodes, View};
use crate::state::path::{ContainerType, Key};

/// How the patches of a change must be adjusted for containers that appeared or disappeared.
#[derive(Debug, Default)]
pub(crate) struct Visibility {
    /// Containers whose patches are left out, together with those of everything below them.
    muted: SortedSet<NodeIdx>,
    /// Containers that now hide another value. A patch sets each to an empty value before its own patches.
    pub(super) reset: SortedSet<NodeIdx>,
    /// The keys whose whole value is reported after all other patches, each with its parent.
    pub(super) whole: SortedSet<(NodeIdx, Key)>,
}

impl Visibility {
    /// Returns `None` if no patch needs to be adjusted.
    pub(crate) fn of(recorder: &Recorder, state: &State) -> Option<Box<Visibility>> {
        let nodes = state.nodes();
        let mut records = recorder.records.iter();
        if records.all(|(node, record)| record.stays_visible(nodes, *node)) {
            return None;
        }
        let found = Visibility::find(recorder, state);
        (!found.muted.is_empty() || !found.reset.is_empty() || !found.whole.is_empty())
            .then(|| Box::new(found))
    }

    fn find(recorder: &Recorder, state: &State) -> Visibility {
        let before = Before::new(recorder, state.nodes());
        let mut finder = Finder {
            state,
            nodes: state.nodes(),
            before: &before,
            checked: SortedSet::new(),
            found: Visibility::default(),
        };
        for node in before.changed() {
            finder.check_container(node);
        }
        finder.found
    }

    /// Whether the patches of a container are left out.
    pub(super) fn is_muted(&self, nodes: &Nodes, node: NodeIdx) -> bool {
        !self.muted.is_empty() && nodes.shown_upwards(node).any(|above| self.muted.contains(&above))
    }
}

struct Finder<'a> {
    state: &'a State,
    nodes: &'a Nodes,
    before: &'a Before<'a>,
    /// The nodes whose names have been compared, where that took any work.
    checked: SortedSet<NodeIdx>,
    found: Visibility,
}

impl Finder<'_> {
    fn is_visible(&self, node: NodeIdx) -> bool {
        self.nodes.view(node).is_visible()
    }

    fn check_container(&mut self, node: NodeIdx) {
        // A record that is away is shown whatever it holds.
        if self.nodes.has_left(node) {
            return;
        }
        let ty = self.nodes.key(node).ty;
        if ty == ContainerType::Present {
            return self.check_marker(node);
        }
        let was_visible = self.before.was_visible(node);
        let is_visible = self.is_visible(node);
        // In a cleared map, these patches might not fit the old value, and the map's own patch covers them.
        let is_unreliable =
            matches!(ty, ContainerType::Tree | ContainerType::Log) || !was_visible && !is_visible;
        if is_unreliable && self.before.is_in_cleared_map(node) {
            self.found.muted.insert(node);
        }
        if was_visible && is_visible {
            return;
        }
        if !is_visible {
            self.check_node_data(node);
        }
        for (above, parent) in self.nodes.upwards_in_record(node) {
            self.check_name(above, parent);
        }
    }

    /// Reports a list element as a whole if it has lost the marker that says which container it holds.
    /// Deletions from its text are still reported, for editors that follow only that text.
    fn check_marker(&mut self, marker: NodeIdx) {
        let Some(list) = self.nodes.parent(marker) else { return };
        let Some(element) = self.nodes.key(marker).item_name() else { return };
        let list_view = View::of(self.nodes.get(list));
        if list_view.container_kind(element).is_some() || list_view.index_of(element).is_none() {
            return;
        }
        if self.state.pointer(&self.nodes.path(list)).is_none() {
            return;
        }
        for other in self.nodes.all_namesakes(marker) {
            let had_text = self.nodes.key(other).is_text() && self.before.was_visible(other);
            if !had_text {
                self.found.muted.insert(other);
            }
        }
        self.found.whole.insert((list, Key::item(element, ContainerType::Register)));
    }

    /// Reports the data of a tree node if it has become empty. Unlike other empty maps, it is still shown.
    fn check_node_data(&mut self, emptied: NodeIdx) {
        let is_item = |(node, _): &(NodeIdx, NodeIdx)| self.nodes.key(*node).item_name().is_some();
        let Some((data, tree)) = self.nodes.upwards_in_record(emptied).find(is_item) else { return };
        if self.nodes.key(tree).ty != ContainerType::Tree {
            return;
        }
        let entry = (tree, self.nodes.key(data).clone());
        if !self.found.whole.contains(&entry) && !self.is_visible(data) {
            self.found.whole.insert(entry);
        }
    }

    /// Compares what was shown under the name of a container with what is shown now.
    fn check_name(&mut self, node: NodeIdx, parent: NodeIdx) {
        let key = self.nodes.key(node);
        let is_element = key.item_name().is_some();
        let is_alone = !is_element && !self.nodes.namesakes(node).has_several();
        let is_in_cleared_map = key.ty <= ContainerType::Map && self.before.is_in_cleared_map(node);
        // A tree node always holds a map.
        let is_tree_node = is_element && self.nodes.key(parent).ty == ContainerType::Tree;
        if is_alone && !is_in_cleared_map || is_tree_node || !self.checked.insert(node) {
            return;
        }
        if is_in_cleared_map && self.is_visible(node) && !self.before.was_visible(node) {
            self.found.reset.insert(node); // it may replace a value that was not recorded
        }
        let kind =
            key.item_name().and_then(|element| View::of(self.nodes.get(parent)).container_kind(element));
        let is_in_use =
            |other: NodeIdx| other != node && (self.is_visible(other) || self.before.has_changed(other));
        let is_as_created = !is_element || kind == Some(key.ty);
        if !is_as_created || self.values_named(node).any(is_in_use) {
            self.compare_types(node, parent, kind);
        }
    }

    /// The nodes with the name of this one that can show a value, in order of precedence.
    fn values_named(&self, node: NodeIdx) -> impl Iterator<Item = NodeIdx> {
        self.nodes.all_namesakes(node).filter(|other| self.nodes.key(*other).ty != ContainerType::Present)
    }

    /// Decides how a name with several types is reported. `kind` is what a list element was created as.
    fn compare_types(&mut self, node: NodeIdx, parent: NodeIdx, kind: Option<ContainerType>) {
        let nodes = self.nodes;
        let name = &nodes.key(node).name;
        let is_element = nodes.key(node).item_name().is_some();
        let type_of = |node: NodeIdx| nodes.key(node).ty;
        let was_visible = self.values_named(node).find(|other| self.before.was_visible(*other)).map(type_of);
        let visible = self.values_named(node).find(|other| self.is_visible(*other));
        let old = was_visible.or(kind);
        let new = visible.map(type_of).or(kind);
        let hides_old = visible.filter(|visible| was_visible.is_none_or(|old| type_of(*visible) < old));
        let reported = match hides_old {
            _ if old == new => new,
            _ if !is_element && (old.is_none() || new.is_none()) => old.or(new),
            Some(filled) if was_visible == type_of(filled).placeholder() && self.before.was_empty(filled) => {
                new
            }
            Some(front)
                if matches!(
                    type_of(front),
                    ContainerType::Text | ContainerType::Map | ContainerType::Tree
                ) =>
            {
                self.found.reset.insert(front);
                new
            }
            _ => {
                self.found
                    .whole
                    .insert((parent, Key::new(name.clone(), new.unwrap_or(ContainerType::Register))));
                was_visible
            }
        };
        for other in nodes.all_namesakes(node) {
            if Some(type_of(other)) != reported && type_of(other) != ContainerType::Present {
                self.found.muted.insert(other);
            }
        }
    }
}
