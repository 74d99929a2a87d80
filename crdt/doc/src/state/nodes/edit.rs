//! Changes the containers of a document. Each change goes through [`Nodes::change`], which keeps the table in sync.

use crdt_core::dots::{Cx, DotStore};
use crdt_core::{Dot, Span, VersionVector};
use smallvec::SmallVec;

use super::Nodes;
use super::elements::FirstWrite;
use super::node::{Content, NodeIdx};
use crate::state::container::Container;
use crate::state::path::{ContainerType, Key, Name};
use crate::value::Scalar;

impl Nodes {
    /// Runs a mutator on the container of a leaf, or on what a list or tree holds besides its children.
    #[inline]
    pub(crate) fn edit<R>(
        &mut self,
        node: NodeIdx,
        cx: &mut Cx,
        edit: impl FnOnce(&mut Container, &mut Cx) -> R,
    ) -> R {
        let first = cx.next();
        let (added, _) = cx.changes().len();
        let result = self.change(node, |container| edit(container, cx));
        if cx.changes().len().0 > added {
            self.recent.note(first, node);
        }
        result
    }

    /// Like [`edit`](Self::edit), but the caller [notes](Self::note_written) the events of new values.
    #[inline]
    pub(super) fn change<R>(&mut self, node: NodeIdx, change: impl FnOnce(&mut Container) -> R) -> R {
        let had_dots = self.table.node(node).has_dots();
        let result = change(self.table.container_mut(node));
        self.after_change(node, had_dots);
        result
    }

    fn after_change(&mut self, node: NodeIdx, had_dots: bool) {
        self.table.note_change(node);
        let has_dots = self.table.node(node).has_dots();
        if has_dots != had_dots {
            self.table.note_dots(node, has_dots);
        }
        if !has_dots {
            self.maybe_vacant.push(node);
        }
        if self.has_moves() {
            self.wake_watchers(node, has_dots != had_dots);
        }
        // The anchors of marks decide which expired characters of their text are saved.
        if self.key(node).ty == ContainerType::Marks && self.namesakes(node).contains(ContainerType::Text) {
            let text = self.beside(node, ContainerType::Text);
            self.outdate_text(text);
        }
    }

    /// Writes the plain value of a new list element, with one event.
    #[inline]
    pub(crate) fn add_element(&mut self, list: NodeIdx, element: Dot, value: Scalar, cx: &mut Cx) {
        let Some(write) = FirstWrite::new(element, cx.next(), cx.stamp()) else {
            unreachable!("the id of a new element is a few events after its value");
        };
        let node = self.insert_element(list, write, value);
        self.recent.note(cx.event(), node);
    }

    /// Adds the value of a new list element, and returns the node under which its event is to be noted. That is the
    /// list itself, where the value is found by its element, so a list that grows needs one entry in the index.
    #[inline]
    pub(super) fn insert_element(&mut self, list: NodeIdx, write: FirstWrite, value: Scalar) -> NodeIdx {
        if !self.table.append_element(list, write, &value) {
            return self.insert_element_anywhere(list, write, value);
        }
        self.table.settle_move(list, write.element, &[]);
        self.table.note_element_change(list, write);
        list
    }

    fn insert_element_anywhere(&mut self, list: NodeIdx, write: FirstWrite, value: Scalar) -> NodeIdx {
        let name = Name::Item(write.element);
        let children = &self.table.branch(list).children;
        let gap = self.table.gap_before_name(children, &name);
        let previous = children.before(gap).map(|(_, previous)| previous);
        let reaches_name = |node: NodeIdx| self.table.node(node).reaches(&name);
        let is_taken = previous.is_some_and(reaches_name)
            || children.at(gap).is_some_and(|next| self.key(next).name == name);
        if is_taken {
            return self.insert_element_beside_others(list, write, value);
        }
        match self.table.insert_element(list, gap, write, value) {
            Some(node) => {
                self.table.note_dots(node, true);
                self.wake_watchers(node, true);
            }
            None => self.table.settle_move(list, write.element, &[]),
        }
        self.table.note_element_change(list, write);
        list
    }

    /// Only a delta writes other containers under the name of a new element before its value.
    #[cold]
    fn insert_element_beside_others(&mut self, list: NodeIdx, write: FirstWrite, value: Scalar) -> NodeIdx {
        let node = self.child(list, write.key());
        self.change(node, |container| *container = write.register(value));
        node
    }

    /// Changes the slots of some elements of a list.
    pub(super) fn change_slots<R>(
        &mut self,
        list: NodeIdx,
        elements: &[Dot],
        change: impl FnOnce(&mut Self) -> R,
    ) -> R {
        let moves = self.get(list).moves();
        let slots_of = |element: &Dot| moves.map(|moves| moves.moved_to(*element)).unwrap_or_default();
        let before: SmallVec<_, 1> = elements.iter().map(slots_of).collect();
        let result = change(self);
        for (element, before) in elements.iter().zip(before) {
            self.table.settle_move(list, *element, &before);
            self.wake_watchers_in_list(list, (*element).into());
        }
        result
    }

    /// Writes where an element of a list is.
    pub(crate) fn set_slot(&mut self, list: NodeIdx, element: Dot, slot: Dot, cx: &mut Cx) {
        self.change_slots(list, &[element], |nodes| {
            nodes.edit(list, cx, |container, cx| {
                if let Container::List(moves) = container {
                    moves.set_slot(element, slot, cx);
                }
            });
        });
    }

    /// Records that placeholders were deleted in the order of a list.
    pub(crate) fn note_deleted_placeholders(&mut self, list: NodeIdx, placeholders: Span) {
        self.wake_watchers_in_list(list, placeholders);
        if self.get(list).moves().is_some()
            && let Container::List(moves) = self.table.container_mut(list)
        {
            moves.deleted(placeholders);
        }
    }

    /// Removes what an element of a list holds, and its slot, by one event. Its tombstone stays.
    pub(crate) fn clear_element(&mut self, list: NodeIdx, element: Dot, cx: &mut Cx) {
        let mut any = false;
        let types = self.get(list).types_of(&Name::Item(element));
        for ty in types.without(ContainerType::Deleted).iter() {
            let node = self.child(list, Key::item(element, ty));
            any |= self.end(node, cx);
        }
        if self.get(list).moves().is_some_and(|moves| moves.moves(element).is_some()) {
            any |= self.change_slots(list, &[element], |nodes| {
                nodes.change(list, |container| match container {
                    Container::List(moves) => moves.end_slot(element, cx),
                    _ => false,
                })
            });
        }
        if any {
            cx.event();
        }
    }

    /// Empties the trash of a tree by one event. `trashed` must be all tree nodes in it.
    pub(crate) fn purge(&mut self, tree: NodeIdx, trashed: &[Dot], cx: &mut Cx) {
        let mut any = false;
        for item in trashed {
            let data = self.child(tree, Key::item(*item, ContainerType::Map));
            any |= self.end(data, cx);
        }
        any |= self.change(tree, |container| match container {
            Container::Tree(tree) => tree.nodes_mut().end_trash(cx),
            _ => false,
        });
        if any {
            cx.event();
        }
    }

    /// Removes all values at a node and below it, by one event if there are any.
    pub(crate) fn clear(&mut self, node: NodeIdx, cx: &mut Cx) {
        if self.end(node, cx) {
            cx.event();
        }
    }

    /// Like [`clear`](Self::clear), but keeps the generations of the keys of a map. Without them, concurrent edits
    /// under those keys would be hidden, and deleted values would return.
    pub(crate) fn clear_content(&mut self, node: NodeIdx, cx: &mut Cx) {
        if self.end_content(node, cx) {
            cx.event();
        }
    }

    fn end_content(&mut self, node: NodeIdx, cx: &mut Cx) -> bool {
        match self.key(node).ty {
            ContainerType::Generation => false,
            ContainerType::Map => {
                let mut any = false;
                for child in self.children_to_end(node) {
                    any |= self.end_content(child, cx);
                }
                any
            }
            _ => self.end(node, cx),
        }
    }

    /// Ends all values at a node and below it without an event, and returns whether there were any.
    fn end(&mut self, node: NodeIdx, cx: &mut Cx) -> bool {
        if !self.table.node(node).has_dots() {
            return false;
        }
        if let Content::Elements(run) = &self.table.node(node).content {
            for row in 0..run.len() {
                cx.remove(run.write(row).event());
            }
            self.remove_run(node);
            return true;
        }
        // The moves of a list go first, so that they are not updated for each of its elements.
        let mut any = self.table.node(node).own_container().is_some_and(|own| !own.is_bottom());
        if any {
            self.change(node, |container| container.end(cx));
        }
        for child in self.children_to_end(node) {
            any |= self.end(child, cx);
        }
        any
    }

    /// The children that go with a node. Those that were moved elsewhere are still stored in it, and stay.
    fn children_to_end(&mut self, node: NodeIdx) -> SmallVec<NodeIdx, 8> {
        if self.has_dormant_trash() {
            self.rouse_in(node);
        }
        let mut children = self.adopt_children(node);
        if self.has_moves() {
            children.retain(|child| !self.has_left(*child));
        }
        children
    }

    fn remove_run(&mut self, node: NodeIdx) {
        let list = self.table.node(node).parent;
        if let Some(run) = self.get(node).run() {
            let writes: Vec<FirstWrite> = (0..run.len()).map(|row| run.write(row)).collect();
            // A run may have been saved in several blocks.
            for write in writes {
                self.table.note_element_change(list, write);
            }
        }
        self.table.note_dots(node, false);
        self.table.remove(node);
        self.maybe_vacant.push(list);
        self.wake_watchers(list, !self.table.node(list).has_dots());
    }

    /// The children of a node, of which none is a closed block any more.
    fn adopt_children(&mut self, node: NodeIdx) -> SmallVec<NodeIdx, 8> {
        // A block first becomes its rows.
        loop {
            let children: SmallVec<NodeIdx, 8> = self.get(node).child_nodes().collect();
            if !self.adopt_among(&children) {
                return children;
            }
        }
    }

    /// Garbage-collects the tombstones within `stable` at a node and below it. See [`DotStore::expire`].
    pub(crate) fn expire(&mut self, node: NodeIdx, stable: &VersionVector, cx: &mut Cx) {
        let ty = self.key(node).ty;
        if ty.nests() {
            for child in self.adopt_children(node) {
                self.expire(child, stable, cx);
            }
        } else if ty == ContainerType::Moves {
            self.expire_entries(stable, cx);
        } else if ty == ContainerType::Deleted {
            if self.is_needless_tombstone(node, stable) {
                self.end(node, cx);
            }
        } else if let Content::Leaf(container) = &mut self.table.node_mut(node).content {
            // Most containers have no tombstones, and their saved blocks stay valid.
            let had_dots = !container.is_bottom();
            let (_, removed) = cx.changes().len();
            container.expire(&VersionVector::new(), stable, cx);
            if cx.changes().len().1 > removed {
                self.after_change(node, had_dots);
            }
        }
    }

    /// Whether no concurrent move or edit of a deleted element can arrive any more, and none has left content behind.
    fn is_needless_tombstone(&self, tombstone: NodeIdx, stable: &VersionVector) -> bool {
        let node = self.table.node(tombstone);
        let list = self.get(node.parent);
        let is_moved = |element: Dot| list.moves().is_some_and(|moves| moves.moves(element).is_some());
        let has_content = || !list.types_of(&node.key.name).without(ContainerType::Deleted).is_empty();
        // An undo may restore a record that has moved out of the element, and is stored in it.
        let hides_element = node.key.item_name().is_some_and(is_moved) && (self.has_moves() || has_content());
        !hides_element && node.own_container().is_some_and(|container| container.is_within(stable))
    }

    /// Drops the entries of the index of events that lead to nothing any more, once it has doubled.
    pub(crate) fn trim_index(&mut self) {
        if self.recent.len() > self.recent_limit {
            let table = &self.table;
            self.recent.retain(|events: Span, node| table.may_hold(node, events));
            self.recent_limit = 2 * self.recent.len();
        }
    }
}
