//! [`Table`]: a tree of nodes that refer to each other by number.
//!
//! The containers of a document are a table, and so are those of a delta and those of one block of a file.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::LazyLock;

use crdt_core::Dot;
use smallvec::SmallVec;

use super::children::{Children, Position};
use super::elements::{Elements, FirstWrite};
use super::node::{Branch, Content, Node, NodeIdx, NodeText};
use super::node_ref::NodeRef;
use super::saved::SavedDirectories;
use super::sparse::SparseMaps;
use crate::state::container::Container;
use crate::state::path::{ContainerType, Key, Name, Path, Types};
use crate::text::small;
use crate::value::Scalar;

/// The nodes are allocated this many at a time, so that a large table is never copied as it grows.
const PAGE: usize = small(256, 8);

/// A key has few generations, unless many replicas have replaced it concurrently. They are passed one by one.
const MAX_STEPS: usize = 8;

/// What a table without any node reads as.
static EMPTY: LazyLock<Table> = LazyLock::new(|| Table::with_root(None));

#[cfg(test)]
thread_local! {
    /// Lets tests measure work that allocates nothing.
    pub(super) static NODES_READ: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

/// The default has not even a root, so that a delta without containers allocates nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Table {
    first_page: Vec<Node>,
    later_pages: Vec<Vec<Node>>,
    free: Vec<NodeIdx>,
    /// The types of all containers that have been decoded into it.
    pub(super) decoded_types: Types,
    /// The greatest distance of a [`FirstWrite`] that has been added.
    reach: u16,
    saved: SavedDirectories,
    sparse: SparseMaps,
}

/// Nodes by number.
impl Table {
    /// A table for the children of a container of type `ty`, or of the root of a document for `None`.
    pub(super) fn with_root(ty: Option<ContainerType>) -> Table {
        let mut table = Table::default();
        table.add_root(ty, 1);
        table
    }

    /// Adds the root to a table that has no nodes, with room for about `nodes` in all.
    #[inline]
    pub(super) fn add_root(&mut self, ty: Option<ContainerType>, nodes: usize) {
        let key = Key::unnamed(ty.unwrap_or(ContainerType::Map));
        self.first_page = Vec::with_capacity(nodes.min(PAGE));
        self.first_page.push(Node::new(NodeIdx::ROOT, key, Content::Branch(Branch::default())));
    }

    /// Whether it has no nodes at all.
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.first_page.is_empty()
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        match self.later_pages.last() {
            Some(last) => self.later_pages.len() * PAGE + last.len(),
            None => self.first_page.len(),
        }
    }

    /// All numbers, including those that are free.
    pub(super) fn numbers(&self) -> Range<u32> {
        0..self.len() as u32
    }

    /// Calls `f` with all nodes but the root.
    #[inline]
    pub(super) fn for_each_node(&self, mut f: impl FnMut(&Node)) {
        let mut page = self.first_page.get(1..).unwrap_or_default();
        let mut later = self.later_pages.iter();
        loop {
            for node in page {
                f(node);
            }
            let Some(next) = later.next() else { return };
            page = next;
        }
    }

    /// All nodes by number, including those that are free.
    pub(super) fn iter(&self) -> impl Iterator<Item = (NodeIdx, &Node)> {
        let nodes = self.first_page.iter().chain(self.later_pages.iter().flatten());
        (0..).map(NodeIdx).zip(nodes)
    }

    #[inline]
    pub(super) fn node(&self, node: NodeIdx) -> &Node {
        #[cfg(test)]
        NODES_READ.set(NODES_READ.get() + 1);
        let number = node.0 as usize;
        match self.first_page.get(number) {
            Some(node) => node,
            None => &self.later_pages[number / PAGE - 1][number % PAGE],
        }
    }

    /// Like [`node`](Self::node), for a number from an index, which may have been given up since.
    #[inline]
    pub(super) fn node_if_any(&self, node: NodeIdx) -> Option<&Node> {
        ((node.0 as usize) < self.len()).then(|| self.node(node))
    }

    #[inline]
    pub(super) fn node_mut(&mut self, node: NodeIdx) -> &mut Node {
        let number = node.0 as usize;
        match self.first_page.get_mut(number) {
            Some(node) => node,
            None => &mut self.later_pages[number / PAGE - 1][number % PAGE],
        }
    }

    #[inline]
    pub(super) fn get(&self, node: NodeIdx) -> NodeRef<'_> {
        NodeRef::new(self, node)
    }

    #[inline]
    pub(crate) fn root(&self) -> NodeRef<'_> {
        if self.is_empty() { EMPTY.get(NodeIdx::ROOT) } else { self.get(NodeIdx::ROOT) }
    }

    /// Whether any container holds a value.
    #[inline]
    pub(crate) fn has_dots(&self) -> bool {
        self.first_page.first().is_some_and(Node::has_dots)
    }

    #[inline]
    pub(super) fn branch(&self, node: NodeIdx) -> &Branch {
        match &self.node(node).content {
            Content::Branch(branch) => branch,
            _ => unreachable!("only a map, list or tree has children"),
        }
    }

    #[inline]
    pub(super) fn branch_mut(&mut self, node: NodeIdx) -> &mut Branch {
        match &mut self.node_mut(node).content {
            Content::Branch(branch) => branch,
            _ => unreachable!("only a map, list or tree has children"),
        }
    }

    /// The container of a leaf, or what a list or tree holds besides its children. The caller must
    /// [report](Self::note_dots) if it gains its first dot or loses its last one.
    #[inline]
    pub(super) fn container_mut(&mut self, node: NodeIdx) -> &mut Container {
        let Node { key, content, .. } = self.node_mut(node);
        let container = match content {
            Content::Leaf(container) => container,
            Content::Branch(branch) => &mut branch.own.get_or_insert_default().container,
            _ => unreachable!("the node holds no single container"),
        };
        container.or_init(key.ty)
    }

    /// The text of a text node, or the order of a list.
    #[inline]
    pub(super) fn text_mut(&mut self, node: NodeIdx) -> &mut NodeText {
        match &mut self.node_mut(node).content {
            Content::Text(text) => text,
            Content::Branch(branch) => &mut branch.own.get_or_insert_default().order,
            _ => unreachable!("the node is neither a text nor a list"),
        }
    }

    pub(super) fn reach(&self) -> u16 {
        self.reach
    }

    pub(super) fn saved(&self) -> &SavedDirectories {
        &self.saved
    }

    #[inline]
    pub(super) fn sparse(&self) -> &SparseMaps {
        &self.sparse
    }

    /// Adds a node that no parent lists yet.
    #[inline(always)]
    pub(super) fn add(&mut self, node: Node) -> NodeIdx {
        match self.free.pop() {
            Some(number) => {
                *self.node_mut(number) = node;
                number
            }
            None => self.append(node),
        }
    }

    /// Like [`add`](Self::add), but never uses a free number.
    #[inline(always)]
    pub(super) fn append(&mut self, node: Node) -> NodeIdx {
        let number = self.len();
        let last_page = self.later_pages.last().unwrap_or(&self.first_page);
        if last_page.len() >= last_page.capacity().min(PAGE) {
            self.grow();
        }
        self.later_pages.last_mut().unwrap_or(&mut self.first_page).push(node);
        NodeIdx(number as u32)
    }

    #[cold]
    fn grow(&mut self) {
        let len = self.len();
        if len < PAGE {
            self.first_page.reserve_exact(len.max(3).min(PAGE - len));
        } else if len.is_multiple_of(PAGE) {
            self.later_pages.push(Vec::with_capacity(PAGE));
        } else if let Some(last) = self.later_pages.last_mut() {
            last.reserve_exact(PAGE - last.len());
        }
    }

    /// Gives back the room for further nodes, for a table that may only ever be read.
    pub(super) fn shrink_to_fit(&mut self) {
        self.later_pages.last_mut().unwrap_or(&mut self.first_page).shrink_to_fit();
    }

    /// Gives up the number of a node that no parent lists.
    pub(super) fn free(&mut self, node: NodeIdx) {
        *self.node_mut(node) = Node::new(NodeIdx::ROOT, Key::unnamed(ContainerType::Map), Content::Free);
        self.saved.forget(node);
        self.sparse.forget(node);
        self.free.push(node);
    }

    /// Returns the pages at the end that have only free nodes to the allocator.
    pub(super) fn shrink(&mut self) {
        let is_free = |page: &Vec<Node>| page.iter().rev().all(|node| matches!(node.content, Content::Free));
        // A few free nodes are not worth a pass over the list of free numbers.
        if self.free.len() < 2 * PAGE || !self.later_pages.last().is_some_and(is_free) {
            return;
        }
        while self.later_pages.last().is_some_and(is_free) {
            self.later_pages.pop();
        }
        let len = self.len();
        self.free.retain(|node| (node.0 as usize) < len);
        self.free.shrink_to_fit();
    }

    /// Moves all nodes of another table to the end of this one, and lists the children of its root in a gap among the
    /// children of `parent`. Returns their new numbers.
    pub(super) fn graft(&mut self, parent: NodeIdx, mut gap: Position, other: Table) -> Range<u32> {
        let start = self.len() as u32;
        // The root of the other table is left out.
        let offset = start - 1;
        let Table { first_page, later_pages, reach, saved, .. } = other;
        let mut nodes = first_page.into_iter().chain(later_pages.into_iter().flatten());
        let Some(Node { content: Content::Branch(root), .. }) = nodes.next() else { return start..start };
        for mut node in nodes {
            node.parent = if node.parent == NodeIdx::ROOT { parent } else { NodeIdx(node.parent.0 + offset) };
            if let Content::Branch(branch) = &mut node.content {
                branch.children.renumber(offset);
            }
            self.append(node);
        }
        let branch = self.branch_mut(parent);
        for child in root.children.iter() {
            gap = branch.children.insert(gap, NodeIdx(child.0 + offset));
        }
        branch.filled += root.filled;
        self.reach = self.reach.max(reach);
        self.saved.take_over(saved, offset);
        start..self.len() as u32
    }
}

/// The way up.
impl Table {
    #[inline]
    pub(super) fn parent(&self, node: NodeIdx) -> Option<NodeIdx> {
        (node != NodeIdx::ROOT).then(|| self.node(node).parent)
    }

    /// A node and those above it, without the root, each with its parent.
    #[inline]
    pub(super) fn upwards(&self, mut node: NodeIdx) -> impl Iterator<Item = (NodeIdx, NodeIdx)> {
        std::iter::from_fn(move || {
            let parent = self.parent(node)?;
            Some((std::mem::replace(&mut node, parent), parent))
        })
    }

    pub(super) fn path(&self, node: NodeIdx) -> Path {
        let mut path = Path::with_capacity(self.upwards(node).count());
        self.push_keys_down_to(node, &mut path);
        path
    }

    fn push_keys_down_to(&self, node: NodeIdx, path: &mut Path) {
        if node != NodeIdx::ROOT {
            let Node { key, parent, .. } = self.node(node);
            self.push_keys_down_to(*parent, path);
            path.push(key.clone());
        }
    }

    /// The order of the paths of two nodes.
    pub(super) fn compare(&self, mut a: NodeIdx, mut b: NodeIdx) -> Ordering {
        let (depth_of_a, depth_of_b) = (self.upwards(a).count(), self.upwards(b).count());
        for _ in depth_of_b..depth_of_a {
            a = self.node(a).parent;
        }
        for _ in depth_of_a..depth_of_b {
            b = self.node(b).parent;
        }
        if a == b {
            return depth_of_a.cmp(&depth_of_b);
        }
        while self.node(a).parent != self.node(b).parent {
            (a, b) = (self.node(a).parent, self.node(b).parent);
        }
        self.node(a).key.cmp(&self.node(b).key)
    }

    /// Tells the nodes above one that it has gained its first dot, or lost its last one.
    pub(super) fn note_dots(&mut self, mut node: NodeIdx, has_dots: bool) {
        while let Some(parent) = self.parent(node) {
            let had_dots = self.node(parent).has_dots();
            let branch = self.branch_mut(parent);
            branch.filled = if has_dots { branch.filled + 1 } else { branch.filled - 1 };
            if let Some(element) = self.node(node).key.item_name() {
                self.settle_move(parent, element, &[]);
            }
            if self.node(parent).has_dots() == had_dots {
                return;
            }
            node = parent;
        }
    }

    /// Records that a text is written at a node.
    pub(super) fn mark_texts(&mut self, mut node: NodeIdx) {
        loop {
            let Node { parent, content, .. } = self.node_mut(node);
            if let Content::Branch(branch) = content
                && std::mem::replace(&mut branch.has_texts, true)
            {
                return;
            }
            // The root is its own parent, so the loop ends there.
            node = *parent;
        }
    }

    /// Takes [`mark_texts`](Self::mark_texts) back, for a node and all branches above it.
    pub(super) fn unmark_texts(&mut self, mut node: NodeIdx) {
        loop {
            let Node { parent, content, .. } = self.node_mut(node);
            if let Content::Branch(branch) = content
                && !std::mem::take(&mut branch.has_texts)
            {
                return;
            }
            node = *parent;
        }
    }

    /// Records that a text may change without further notice, until the next one is opened.
    #[inline]
    pub(super) fn note_open_text(&mut self, node: NodeIdx) {
        self.sparse.note_open_text(node);
        self.note_maybe_visible(node);
    }

    #[inline]
    pub(super) fn note_maybe_visible(&self, node: NodeIdx) {
        if !self.sparse.is_unused() {
            self.sparse.add(self, node);
        }
    }

    /// Marks the saved blocks that hold a node as out of date, and makes readers look at it again.
    #[inline]
    pub(super) fn note_change(&mut self, node: NodeIdx) {
        self.note_maybe_visible(node);
        if !self.saved.is_empty() {
            self.outdate_blocks(node);
        }
    }

    /// Like [`note_change`](Self::note_change), for an element of a list that may have no node of its own.
    #[inline]
    pub(super) fn note_element_change(&mut self, list: NodeIdx, element: FirstWrite) {
        self.note_maybe_visible(list);
        if !self.saved.is_empty() {
            self.saved.outdate(list, &element.key());
            self.outdate_blocks(list);
        }
    }

    fn outdate_blocks(&mut self, node: NodeIdx) {
        let mut saved = std::mem::take(&mut self.saved);
        for (child, parent) in self.upwards(node) {
            saved.outdate(parent, &self.node(child).key);
        }
        self.saved = saved;
    }

    /// Updates the index of moves of a list, if an element has been moved. `before` are the placeholders that the
    /// element had before its slot changed.
    #[inline]
    pub(super) fn settle_move(&mut self, list: NodeIdx, element: Dot, before: &[Dot]) {
        if self.node(list).own_container().is_some_and(|own| own.list().is_some()) {
            self.settle_among_moves(list, element, before);
        }
    }

    /// A moved element that was also removed or deleted is at no placeholder.
    pub(super) fn has_live_element(&self, list: NodeIdx, element: Dot) -> bool {
        let types = self.get(list).types_of(&Name::Item(element));
        !types.is_empty() && !types.contains(ContainerType::Deleted)
    }

    fn settle_among_moves(&mut self, list: NodeIdx, element: Dot, before: &[Dot]) {
        let Some(moves) = self.get(list).moves() else { return };
        if before.is_empty() && moves.moves(element).is_none() {
            return;
        }
        let exists = self.has_live_element(list, element);
        if let Container::List(moves) = self.container_mut(list) {
            moves.settle(element, before, exists);
        }
    }
}

/// The children of a node.
impl Table {
    /// The gap before the first child whose key is not less than `key`.
    #[inline]
    pub(super) fn gap_before(&self, parent: NodeIdx, key: &Key) -> Position {
        self.branch(parent).children.partition_point(|child| self.node(child).key < *key)
    }

    /// The gap before the first of some children whose name is not less than `name`.
    pub(super) fn gap_before_name(&self, children: &Children, name: &Name) -> Position {
        let name_of = |child: NodeIdx| &self.node(child).key.name;
        // Each kind of name has a loop of its own, which makes a comparison several times as fast.
        match name {
            Name::Str(key) => {
                let key = key.as_bytes();
                // In a map of replaced values, all names have generations and so are greater.
                let has_strings =
                    children.iter().next().is_some_and(|first| matches!(name_of(first), Name::Str(_)));
                if has_strings {
                    children.partition_point(
                        #[inline(always)]
                        |child| name_of(child).is_before_key(key),
                    )
                } else {
                    Position::default()
                }
            }
            Name::Item(item) => children.partition_point(
                #[inline(always)]
                |child| name_of(child).is_before_item(*item),
            ),
            Name::Renewed(renewed) => {
                let start = self.gap_before_generations(children, &renewed.0);
                let earlier = children.iter_from(start).take_while(|child| name_of(*child) < name);
                match earlier.take(MAX_STEPS).count() {
                    MAX_STEPS => children.partition_point(|child| name_of(child) < name),
                    steps => (0..steps).fold(start, |gap, _| children.step(gap)),
                }
            }
        }
    }

    /// The gap before the generation register of a key, and before its generations after the first.
    pub(super) fn gap_before_generations(&self, children: &Children, key: &str) -> Position {
        children.partition_point(
            #[inline(always)]
            |child| self.node(child).key.name.cmp_to_renewed(key).is_lt(),
        )
    }

    /// The position of a node among its siblings.
    pub(super) fn position_of(&self, node: NodeIdx) -> Position {
        let Node { key, parent, .. } = self.node(node);
        self.gap_before(*parent, key)
    }

    /// Adds a node in a gap among the children of `parent`. The caller must [report](Self::note_dots) its dots.
    #[inline]
    pub(super) fn insert(&mut self, parent: NodeIdx, gap: Position, key: Key, content: Content) -> NodeIdx {
        if key.is_renewed_register() {
            self.branch_mut(parent).has_renewed_registers = true;
        }
        let node = self.add(Node::new(parent, key, content));
        self.branch_mut(parent).children.insert(gap, node);
        node
    }

    /// Removes a node that has no children from its parent, and frees it.
    pub(super) fn remove(&mut self, node: NodeIdx) {
        let parent = self.node(node).parent;
        let position = self.position_of(node);
        self.branch_mut(parent).children.remove(position);
        self.free(node);
    }

    /// Adds an element to the run at the end of a list, if there is one that can take it. Returns whether it did.
    #[inline]
    pub(super) fn append_element(&mut self, list: NodeIdx, write: FirstWrite, value: &Scalar) -> bool {
        let Some(last) = self.branch(list).children.last() else { return false };
        let Content::Elements(run) = &mut self.node_mut(last).content else { return false };
        let is_added = run.last_id() < write.element && Elements::can_hold(value) && run.push(write, value);
        if is_added {
            self.note_distance(write.distance);
        }
        is_added
    }

    #[inline]
    pub(super) fn note_distance(&mut self, distance: u16) {
        self.reach = self.reach.max(distance);
    }

    /// Adds a list element in a gap where it has no namesake. It joins the run before the gap if it can, and otherwise
    /// this returns its new node, whose dots the caller must [report](Self::note_dots).
    #[inline]
    pub(super) fn insert_element(
        &mut self,
        list: NodeIdx,
        gap: Position,
        write: FirstWrite,
        value: Scalar,
    ) -> Option<NodeIdx> {
        self.note_distance(write.distance);
        let children = &self.branch(list).children;
        // A run is larger than two nodes, and many lists stay that short.
        let is_worth_a_run = children.has_several();
        let previous = children.before(gap);
        if Elements::can_hold(&value) {
            if let Some((_, previous)) = previous
                && let Content::Elements(run) = &mut self.node_mut(previous).content
                && run.push(write, &value)
            {
                return None;
            }
            if is_worth_a_run {
                let mut run = Box::new(Elements::starting_at(write.element));
                run.push(write, &value);
                return Some(self.insert(list, gap, write.key(), Content::Elements(run)));
            }
        }
        Some(self.insert(list, gap, write.key(), Content::Leaf(write.register(value))))
    }

    /// Divides a run, so that no part of it includes the id `element`. If the run has that element, it becomes a leaf.
    pub(super) fn divide_run(&mut self, node: NodeIdx, element: Dot) {
        let list = self.node(node).parent;
        let position = self.position_of(node);
        let Content::Elements(mut before) =
            std::mem::replace(&mut self.node_mut(node).content, Content::Free)
        else {
            unreachable!("the node is a run");
        };
        let mut after = match before.rows_before(element) {
            // A queue takes its elements from the front, and should not copy the others each time.
            0 => std::mem::replace(&mut *before, Elements::starting_at(element)),
            row => before.split_off(row),
        };

        let mut parts: SmallVec<(Key, Content), 3> = SmallVec::new();
        if before.len() > 0 {
            parts.push((before.key(0), Content::Elements(before)));
        }
        if after.len() > 0 && after.id(0) == element {
            parts.push((after.key(0), Content::Leaf(after.take_first())));
        }
        if after.len() > 0 {
            parts.push((after.key(0), Content::Elements(Box::new(after))));
        }

        let branch = self.branch_mut(list);
        branch.filled += parts.len() as u32 - 1;
        let mut gap = branch.children.remove(position);
        self.free(node);
        for (key, content) in parts {
            let part = self.add(Node::new(list, key, content));
            gap = self.branch_mut(list).children.insert(gap, part);
        }
    }
}
