//! The encoding of a table in a delta, a snapshot or a file without blocks.
//!
//! ```text
//! children  = count { key  container }*
//! container = children (map)  |  children slots (list)  |  nodes children (tree)  |  leaf
//! ```
//!
//! This is also the encoding of an `OrMap` from keys to containers.

use crdt_core::Dot;
use crdt_core::codec::{DecodeError, Encode, Reader, Writer};
use crdt_core::dots::DotStore;

use super::elements::FirstWrite;
use super::node::{Branch, Content, Node, NodeIdx};
use super::node_ref::NodeRef;
use super::table::Table;
use crate::state::container::Container;
use crate::state::marks::Marks;
use crate::state::path::{ContainerType, Key, Path};
use crate::value::Scalar;

/// The values in a delta: a table once they have been decoded, and a [part](super::Part) of a document before that.
pub(crate) trait Fragment {
    fn is_empty(&self) -> bool;
    fn encode(&self, w: &mut Writer);
}

impl Fragment for Table {
    #[inline]
    fn is_empty(&self) -> bool {
        !self.has_dots()
    }

    fn encode(&self, w: &mut Writer) {
        self.root().encode_children(w);
    }
}

/// Writes the key of a container, what it holds itself, and its children.
#[inline]
pub(super) fn encode_entry(
    node: NodeRef<'_>,
    w: &mut Writer,
    own: &dyn Fn(&mut Writer),
    children: &dyn Fn(&mut Writer),
) {
    w.key(&*node.key());
    match node.ty() {
        ContainerType::Map => children(w),
        ContainerType::List => {
            children(w);
            own(w);
        }
        ContainerType::Tree => {
            own(w);
            children(w);
        }
        _ => own(w),
    }
}

impl NodeRef<'_> {
    /// Writes the children that have dots.
    pub(crate) fn encode_children(self, w: &mut Writer) {
        w.u64(self.len() as u64);
        self.for_each_child(&mut |child| {
            encode_entry(child, w, &|w| child.encode_own(w), &|w| child.encode_children(w));
        });
    }

    /// Writes everything but the children.
    #[inline]
    pub(super) fn encode_own(self, w: &mut Writer) {
        match &self.node.content {
            Content::Leaf(container) => container.encode(w),
            _ => self.peek().unwrap_or_default().encode(w),
        }
    }
}

impl Table {
    /// Reads the children of the root into a table that has no nodes. The caller must check that no dot occurs twice.
    #[inline]
    pub(crate) fn decode(&mut self, r: &mut Reader<'_>) -> Result<(), DecodeError> {
        // This is enough for a record, and little enough for the allocator's quickest way.
        self.add_root(None, 8);
        self.decode_children(NodeIdx::ROOT, None, r)
    }

    fn decode_children(
        &mut self,
        parent: NodeIdx,
        above: Option<ContainerType>,
        r: &mut Reader<'_>,
    ) -> Result<(), DecodeError> {
        for _ in 0..r.count(1)? {
            let key: Key = r.key()?;
            self.check_next_key(parent, &key, above, r)?;
            let has_dots = if key.ty.nests() {
                let node = self.begin_branch(parent, key);
                r.nested(|r| self.decode_branch(node, r))?;
                self.end_branch(node)
            } else {
                let container = Container::decode(key.ty, r)?;
                self.push_leaf(parent, key, container)
            };
            if !has_dots {
                return Err(r.invalid("map entry is empty"));
            }
        }
        Ok(())
    }

    #[inline(always)]
    fn decode_branch(&mut self, node: NodeIdx, r: &mut Reader<'_>) -> Result<(), DecodeError> {
        let ty = self.node(node).key.ty;
        if ty == ContainerType::Tree {
            self.decode_own(node, r)?;
        }
        self.decode_children(node, Some(ty), r)?;
        if ty == ContainerType::List {
            self.decode_own(node, r)?;
        }
        Ok(())
    }

    /// Reads what a list or tree holds besides its children. Those of a list must have been read.
    #[inline]
    pub(super) fn decode_own(&mut self, node: NodeIdx, r: &mut Reader<'_>) -> Result<(), DecodeError> {
        let ty = self.node(node).key.ty;
        // Most lists have no moves, which is one zero byte and needs no container.
        if ty == ContainerType::Map || ty == ContainerType::List && r.skip_zero() {
            return Ok(());
        }
        self.decode_moves(node, ty, r)
    }

    fn decode_moves(
        &mut self,
        node: NodeIdx,
        ty: ContainerType,
        r: &mut Reader<'_>,
    ) -> Result<(), DecodeError> {
        let mut own = Container::decode(ty, r)?;
        if let Container::List(moves) = &mut own {
            moves.settle_all(|element| self.has_live_element(node, element));
        }
        self.branch_mut(node).own.get_or_insert_default().container = own;
        Ok(())
    }
}

/// Builds a table from entries that come in the order of their keys.
impl Table {
    /// Checks that a key may be the next one in a container of type `above`.
    #[inline(always)]
    pub(super) fn check_next_key(
        &self,
        parent: NodeIdx,
        key: &Key,
        above: Option<ContainerType>,
        r: &Reader<'_>,
    ) -> Result<(), DecodeError> {
        if let Some(last) = self.branch(parent).children.last() {
            let last = self.node(last);
            let is_sorted = match last.last_key() {
                Some(last) => last < *key,
                None => last.key < *key,
            };
            if !is_sorted {
                return Err(r.invalid("keys must be sorted"));
            }
        }
        if key.fits(above) { Ok(()) } else { Err(r.invalid("the key is not valid in its parent container")) }
    }

    #[inline(always)]
    pub(super) fn push(&mut self, parent: NodeIdx, key: Key, content: Content) -> NodeIdx {
        self.decoded_types = self.decoded_types.with(key.ty);
        let is_renewed_register = key.is_renewed_register();
        let node = self.append(Node::new(parent, key, content));
        let branch = self.branch_mut(parent);
        branch.has_renewed_registers |= is_renewed_register;
        branch.children.push(node);
        branch.filled += 1;
        node
    }

    #[inline(always)]
    pub(super) fn begin_branch(&mut self, parent: NodeIdx, key: Key) -> NodeIdx {
        self.push(parent, key, Content::Branch(Branch::default()))
    }

    /// Returns whether the node has dots, as it must.
    #[inline]
    pub(super) fn end_branch(&self, node: NodeIdx) -> bool {
        self.node(node).has_dots()
    }

    /// Returns whether the container has dots, as it must.
    #[inline(always)]
    pub(super) fn push_leaf(&mut self, parent: NodeIdx, key: Key, container: Container) -> bool {
        let has_dots = container.only_event().is_some() || !container.is_bottom();
        match FirstWrite::of(&key, &container) {
            Some((write, value)) if self.branch(parent).children.has_several() => {
                self.push_element(parent, write, value.clone());
            }
            write => {
                self.note_distance(write.map_or(0, |(write, _)| write.distance));
                self.push(parent, key, Content::Leaf(container));
            }
        }
        has_dots
    }

    pub(super) fn push_element(&mut self, list: NodeIdx, write: FirstWrite, value: Scalar) {
        if self.append_element(list, write, &value) {
            return;
        }
        let end = self.branch(list).children.end();
        if self.insert_element(list, end, write, value).is_some() {
            self.branch_mut(list).filled += 1;
        }
    }
}

/// Reads a fragment, which has no closed blocks.
impl Table {
    /// Calls `f` with ids of the list elements, list slots and tree nodes that the fragment refers to. Whoever has these
    /// events has all of them.
    #[inline]
    pub(crate) fn for_each_placeholder(&self, mut f: impl FnMut(Dot)) {
        if self.decoded_types.contains(ContainerType::Moves)
            && let Some(Container::Moves(moves)) = self.root().get(&Key::moves())
        {
            moves.for_each_placeholder(&mut f);
        }
        if !self.decoded_types.contains(ContainerType::List)
            && !self.decoded_types.contains(ContainerType::Tree)
        {
            return;
        }
        self.for_each_node(|node| {
            match (&node.content, node.key.item_name()) {
                (Content::Elements(run), _) => f(run.last_id()),
                (_, Some(item)) => f(item),
                _ => {}
            }
            if let Some(own) = node.branch().and_then(|branch| branch.own.as_ref()) {
                for_each_moved(&own.container, &mut f);
            }
        });
    }

    /// Calls `f` with the event of each value, in no particular order.
    #[inline]
    pub(crate) fn for_each_dot(&self, mut f: impl FnMut(Dot)) {
        self.for_each_node(|node| match &node.content {
            Content::Leaf(container) => match container.only_event() {
                Some(event) => f(event),
                None => container.for_each_dot(&mut f),
            },
            Content::Elements(run) => (0..run.len()).for_each(|row| f(run.write(row).event())),
            Content::Branch(Branch { own: Some(own), .. }) => own.container.for_each_dot(&mut f),
            _ => {}
        });
    }

    /// The marks in the fragment, with the paths of their texts.
    #[inline]
    pub(crate) fn marks(&self) -> Vec<(Path, &Marks)> {
        let mut found = Vec::new();
        if !self.decoded_types.contains(ContainerType::Marks) {
            return found;
        }
        for number in self.numbers().skip(1).map(NodeIdx) {
            if let Content::Leaf(Container::Marks(marks)) = &self.node(number).content {
                found.push((self.path(number).beside(ContainerType::Text), marks));
            }
        }
        found
    }
}

/// Calls `f` with the elements, slots and tree nodes that the moves in a list or tree name.
fn for_each_moved(container: &Container, f: &mut dyn FnMut(Dot)) {
    match container {
        Container::List(moves) => moves.placeholders().for_each(f),
        Container::Tree(tree) => tree.nodes().named().for_each(f),
        _ => {}
    }
}
