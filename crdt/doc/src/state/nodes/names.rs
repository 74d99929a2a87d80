//! Finds or creates the node for a key, and frees the nodes that have stayed vacant.
//!
//! Several containers of different types can have one name. Before an edit gets any of them, the name is *resolved*:
//! each of them gets a node of its own, out of any run, closed block or stored text, and each node learns the types of
//! the others. What an edit or a patch needs to know about a name is then in its node.

use smallvec::SmallVec;

use super::Nodes;
use super::children::Position;
use super::node::{Branch, Content, Node, NodeIdx};
use super::node_ref::{Bounds, NodeRef};
use super::view::Stored;
use crate::state::path::{ContainerType, Key, Name, Path, Types};

impl Nodes {
    /// The node of the container at a path. Missing nodes are created.
    pub(crate) fn node_at(&mut self, path: &Path) -> NodeIdx {
        let mut node = NodeIdx::ROOT;
        for key in path.keys() {
            node = self.child(node, key.clone());
        }
        node
    }

    /// The node with the same name as this one and another type. It is created if it is missing.
    pub(crate) fn beside(&mut self, node: NodeIdx, ty: ContainerType) -> NodeIdx {
        match self.parent(node) {
            Some(parent) => self.child(parent, Key::new(self.key(node).name.clone(), ty)),
            None => node,
        }
    }

    /// The nodes with the name of this one that can be or describe its value, in order of precedence.
    pub(crate) fn all_namesakes(&self, node: NodeIdx) -> impl Iterator<Item = NodeIdx> {
        let Node { key, parent, .. } = self.table.node(node);
        let named = self.named(*parent, self.start_of_name(*parent, &key.name), &key.name);
        // A record that is away has nothing to do with the other containers that are stored under its name.
        let record_of = move |ty| self.has_moves().then(|| self.record_stored_at(*parent, &key.name, ty));
        let record = record_of(key.ty);
        named.filter(move |other| {
            let ty = self.key(*other).ty;
            ty < ContainerType::Generation && record_of(ty) == record
        })
    }

    /// Like [`beside`](Self::beside), but creates nothing.
    pub(crate) fn namesake(&self, node: NodeIdx, ty: ContainerType) -> Option<NodeIdx> {
        self.all_namesakes(node).find(|other| self.key(*other).ty == ty)
    }

    /// The node of the child of a map, list or tree. It is created if it is missing.
    #[inline]
    pub(crate) fn child(&mut self, parent: NodeIdx, key: Key) -> NodeIdx {
        let latest = self.table.branch(parent).latest;
        if let Some(node) = self.table.node_if_any(latest)
            && node.parent == parent
            && node.key.ty == key.ty
            && !node.namesakes.is_empty()
            && node.key.name == key.name
        {
            return latest;
        }
        let child = self.find_child(parent, key);
        self.table.branch_mut(parent).latest = child;
        child
    }

    fn find_child(&mut self, parent: NodeIdx, key: Key) -> NodeIdx {
        if self.has_moves()
            && let Some(element) = key.item_name()
        {
            self.rouse(parent, element);
        }
        let branch = self.table.branch(parent);
        let start = self.table.gap_before_name(&branch.children, &key.name);
        let mut is_new = true;
        for child in branch.children.iter_from(start) {
            let node = self.table.node(child);
            if node.key.name != key.name {
                break;
            }
            if node.key.ty == key.ty && !node.namesakes.is_empty() {
                return child;
            }
            is_new = false;
        }
        let is_reached = |(_, previous)| self.table.node(previous).reaches(&key.name);
        if !is_new || branch.has_stored_texts || branch.children.before(start).is_some_and(is_reached) {
            return self.resolve(parent, start, key);
        }
        let namesakes = Types::of(key.ty);
        let node = self.insert_vacant(parent, start, key);
        self.table.node_mut(node).namesakes = namesakes;
        node
    }

    /// The gap before the first child whose name is not less than `name`.
    #[inline]
    pub(super) fn start_of_name(&self, parent: NodeIdx, name: &Name) -> Position {
        self.table.gap_before_name(&self.table.branch(parent).children, name)
    }

    /// The nodes for a new map under an unused key, whose later generation has this name: the generation register, the map
    /// and its placeholder. They are neighbours, so one search finds the place of all three.
    pub(crate) fn nodes_of_new_map(&mut self, parent: NodeIdx, key: &str, name: Name) -> [NodeIdx; 3] {
        let register = Key::generation_of(key);
        let map = Key::new(name.clone(), ContainerType::Map);
        let placeholder = Key::new(name, ContainerType::EmptyMap);

        let Branch { children, has_stored_texts, .. } = self.table.branch(parent);
        let mut gap = self.table.gap_before_generations(children, key);
        let is_reached =
            children.before(gap).is_some_and(|(_, node)| self.table.node(node).reaches(&register.name));
        let has_nodes = children.at(gap).is_some_and(|node| self.key(node).name.cmp_to_renewed(key).is_eq());
        if *has_stored_texts || is_reached || has_nodes {
            return [register, map, placeholder].map(|key| self.child(parent, key));
        }

        let of_map = Types::of(map.ty).with(placeholder.ty);
        let mut insert = |namesakes: Types, key: Key| {
            let content = Content::vacant(key.ty);
            let node = self.table.add(Node { key, parent, namesakes, content });
            gap = self.table.branch_mut(parent).children.insert(gap, node);
            self.maybe_vacant.push(node);
            node
        };
        [insert(Types::of(register.ty), register), insert(of_map, map), insert(of_map, placeholder)]
    }

    /// Resolves the name of a key, and returns the node of that key. `start` is the gap before the name.
    fn resolve(&mut self, parent: NodeIdx, mut start: Position, key: Key) -> NodeIdx {
        while let Some(shared) = self.shared_node_with(parent, start, &key.name) {
            match (&self.table.node(shared).content, key.item_name()) {
                (Content::Elements(_), Some(element)) => self.table.divide_run(shared, element),
                _ => drop(self.table.adopt(shared)),
            }
            start = self.start_of_name(parent, &key.name);
        }
        let is_resolved = self.named(parent, start, &key.name).any(|node| !self.namesakes(node).is_empty());
        if !is_resolved && self.table.branch(parent).has_stored_texts {
            self.claim_texts(parent, &key.name);
            start = self.start_of_name(parent, &key.name);
        }

        let mut named: SmallVec<NodeIdx, 4> = SmallVec::new();
        let mut types = Types::of(key.ty);
        for node in self.named(parent, start, &key.name) {
            named.push(node);
            types = types.with(self.key(node).ty);
        }
        let found = self.find_or_insert(parent, start, &named, key);
        self.table.node_mut(found).namesakes = types;
        for node in named {
            self.table.node_mut(node).namesakes = types;
        }
        found
    }

    /// The nodes with a name that starts at a gap.
    #[inline]
    pub(super) fn named(
        &self,
        parent: NodeIdx,
        start: Position,
        name: &Name,
    ) -> impl Iterator<Item = NodeIdx> {
        let later = self.table.branch(parent).children.iter_from(start);
        later.take_while(move |node| self.key(*node).name == *name)
    }

    /// A run or closed block whose range of keys includes a name that starts at a gap.
    #[inline]
    fn shared_node_with(&self, parent: NodeIdx, start: Position, name: &Name) -> Option<NodeIdx> {
        let children = &self.table.branch(parent).children;
        if let Some((_, previous)) = children.before(start)
            && self.table.node(previous).reaches(name)
        {
            return Some(previous);
        }
        let is_shared = |node: &NodeIdx| {
            matches!(self.table.node(*node).content, Content::Elements(_) | Content::Closed(_))
        };
        self.named(parent, start, name).find(is_shared)
    }

    /// The node of a key, given the nodes with its name and the gap before those.
    #[inline]
    fn find_or_insert(&mut self, parent: NodeIdx, start: Position, named: &[NodeIdx], key: Key) -> NodeIdx {
        let mut gap = start;
        for node in named {
            let ty = self.key(*node).ty;
            if ty == key.ty {
                return *node;
            }
            if ty < key.ty {
                gap = self.table.branch(parent).children.step(gap);
            }
        }
        self.insert_vacant(parent, gap, key)
    }

    #[inline]
    fn insert_vacant(&mut self, parent: NodeIdx, gap: Position, key: Key) -> NodeIdx {
        let content = Content::vacant(key.ty);
        let node = self.table.insert(parent, gap, key, content);
        self.maybe_vacant.push(node);
        node
    }

    /// Moves the stored text and the stored order of a list with this name to their nodes, and gives the containers
    /// with stored texts further down a node that says so.
    fn claim_texts(&mut self, parent: NodeIdx, name: &Name) {
        let Some(texts) = self.stored_texts.as_deref() else { return };
        let Some(stored) = Stored::at(texts, self.path(parent).keys()) else { return };
        let mut found = SmallVec::<_, 2>::new();
        for child in stored.children_in(Bounds::Named(name)) {
            found.push((child.key().clone(), child.own()));
        }
        for (key, own) in found {
            let nests = key.ty.nests();
            let start = self.start_of_name(parent, name);
            let named: SmallVec<NodeIdx, 4> = self.named(parent, start, name).collect();
            let node = self.find_or_insert(parent, start, &named, key);
            if let Some(text) = own.and_then(|position| self.stored_texts.as_mut()?.claim(position)) {
                *self.table.text_mut(node) = text;
            }
            if nests {
                self.table.branch_mut(node).has_stored_texts = true;
            }
            self.table.mark_texts(node);
        }
    }

    /// The number of a node that was found by reading, if its name has been resolved.
    #[inline]
    pub(crate) fn resolved(&self, node: NodeRef<'_>) -> Option<NodeIdx> {
        self.number_of(node).filter(|_| !node.node.namesakes.is_empty())
    }

    /// Resolves the names on the way to a node that was found by an event.
    pub(super) fn resolve_way_to(&mut self, node: NodeIdx) {
        let Some(parent) = self.parent(node).filter(|_| self.namesakes(node).is_empty()) else { return };
        self.resolve_way_to(parent);
        self.child(parent, self.key(node).clone());
    }

    /// Frees the nodes that hold nothing. No handle or recorder may hold a node number across this call.
    #[inline]
    pub(crate) fn sweep(&mut self) {
        if !self.maybe_vacant.is_empty() {
            self.free_vacant();
        }
    }

    fn free_vacant(&mut self) {
        while let Some(mut node) = self.maybe_vacant.pop() {
            while node != NodeIdx::ROOT && self.table.node(node).is_vacant() {
                if self.links.as_ref().is_some_and(|links| links.holds(node)) {
                    break;
                }
                node = self.free(node);
            }
        }
        // A large transaction should leave neither a large list nor a large table behind.
        self.maybe_vacant.shrink_to(64);
        self.table.shrink();
    }

    /// Frees a vacant node, and returns its parent.
    fn free(&mut self, node: NodeIdx) -> NodeIdx {
        let parent = self.table.node(node).parent;
        let key = self.key(node).clone();
        let others = self.namesakes(node).without(key.ty);
        self.table.remove(node);
        self.open_texts.note_freed(node);
        if key.ty.holds_texts() {
            self.epoch.end();
        }
        if !others.is_empty() {
            let start = self.start_of_name(parent, &key.name);
            let named: SmallVec<NodeIdx, 4> = self.named(parent, start, &key.name).collect();
            for other in named {
                self.table.node_mut(other).namesakes = others;
            }
        }
        parent
    }
}
