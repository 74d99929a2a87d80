//! Trees in documents: [`TreeMut`] edits, [`TreeView`] reads, [`TreePatch`] says what changed.

use std::collections::BTreeMap;

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::hlc::Hlc;
use crate::clock::id::Dot;
use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotStore};
use crate::types::tree::{NodeId, Parent, Position, Tree};
use crate::util::sorted_map::few;

use super::container::{Node, Places, decode_places};
use crate::doc::edit::{MapMut, Place};
use crate::doc::events::recorder::Record;
use crate::doc::path::{Key, Path, Shape};
use crate::doc::undo::Inverse;
use crate::doc::{Doc, Value};

/// Where the nodes are, and the map that each of them holds.
#[derive(Clone, PartialEq, Debug, Default)]
pub(in crate::doc) struct Outline {
    nodes: Tree<()>,
    items: Places,
}

/// The place of a node: its parent, and the sibling right before it; `None` if it is the first.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(in crate::doc) struct Spot {
    pub(in crate::doc) parent: Option<NodeId>,
    pub(in crate::doc) left: Option<NodeId>,
}

impl Spot {
    fn position(self) -> Position {
        self.left.map_or(Position::First, Position::After)
    }
}

impl Outline {
    pub(in crate::doc) fn nodes(&self) -> &Tree<()> {
        &self.nodes
    }

    pub(in crate::doc) fn items(&self) -> &Places {
        &self.items
    }

    pub(in crate::doc) fn items_mut(&mut self) -> &mut Places {
        &mut self.items
    }

    pub(in crate::doc) fn is_empty(&self) -> bool {
        self.nodes.child_count(None) == 0
    }

    pub(in crate::doc) fn walk(&self) -> impl Iterator<Item = (usize, NodeId)> {
        self.nodes.walk()
    }

    /// Every node that must exist for this part to be valid.
    pub(in crate::doc) fn named(&self) -> Vec<Dot> {
        self.items.iter().filter_map(|(key, _)| key.item_name()).chain(self.nodes.named()).collect()
    }

    /// All nodes, each before those below it; the trash comes last.
    pub(in crate::doc) fn all(&self) -> impl Iterator<Item = NodeId> {
        self.walk().map(|(_, node)| node).chain(self.nodes.all_trash())
    }

    /// The nodes that were removed, without those below them.
    pub(in crate::doc) fn trash(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.trash()
    }

    pub(in crate::doc) fn spot(&self, node: NodeId) -> Spot {
        let parent = self.nodes.parent(node);
        // A node in the trash comes last, until it is put there again.
        let is_placed = self.nodes.stands(node);
        let left =
            if is_placed { self.nodes.before(node).next() } else { self.nodes.children(None).next_back() };
        Spot { parent, left }
    }

    /// The nodes that were created or moved in this part.
    pub(in crate::doc) fn placed(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.nodes.placed()
    }

    /// The concurrent moves of a node, the winner first; `None` if there are none.
    pub(in crate::doc) fn moves(&self, node: NodeId) -> Option<Vec<(Dot, Hlc, Parent)>> {
        Some(self.nodes.moves(node)?.collect())
    }

    /// Calls `f` with the event and the stamp of each move.
    pub(in crate::doc) fn each_stamp(&self, f: &mut dyn FnMut(Dot, Hlc)) {
        self.nodes.each_stamp(f);
    }

    /// The nodes whose last move is ignored, because it would have formed a cycle.
    pub(in crate::doc) fn gave_way(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.nodes.gave_way()
    }

    /// The parent of a node, also in the trash.
    pub(in crate::doc) fn parent_of(&self, node: NodeId) -> Option<Parent> {
        self.nodes.stands_below(node)
    }

    /// A node and all those above it.
    pub(in crate::doc) fn way_up(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        core::iter::once(node).chain(self.nodes.ancestors(node))
    }

    /// Whether there is such a node, shown or removed.
    pub(in crate::doc) fn has(&self, node: NodeId) -> bool {
        self.nodes.get(node).is_some()
    }

    /// Whether a node is shown.
    pub(in crate::doc) fn shows(&self, node: NodeId) -> bool {
        self.nodes.contains(node)
    }

    pub(in crate::doc) fn children(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        self.nodes.children(Some(node))
    }

    /// The nearest preceding sibling of a node for which `known` holds.
    pub(in crate::doc) fn known_before(
        &self,
        node: NodeId,
        known: impl Fn(NodeId) -> bool,
    ) -> Option<NodeId> {
        self.nodes.before(node).find(|sibling| known(*sibling))
    }
}

impl DotStore for Outline {
    fn is_bottom(&self) -> bool {
        self.nodes.is_bottom() && self.items.is_bottom()
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.nodes.for_each_dot(f);
        self.items.for_each_dot(f);
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        self.nodes.join(ours, &other.nodes, theirs, changes);
        self.items.join(ours, &other.items, theirs, changes);
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        Outline { nodes: self.nodes.part(wanted), items: self.items.part(wanted) }
    }

    fn end(&mut self, cx: &mut Cx) -> bool {
        self.nodes.end(cx) | self.items.end(cx)
    }

    fn expire(&mut self, since: &VersionVector, stable: &VersionVector, cx: &mut Cx) {
        self.items.expire(since, stable, cx);
    }
}

impl Encode for Outline {
    fn encode(&self, w: &mut Writer) {
        self.nodes.encode(w);
        self.items.encode(w);
    }
}

impl Decode for Outline {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Outline { nodes: Decode::decode(r)?, items: decode_places(Some(Shape::Tree), r)? })
    }
}

/// The id of a node, as in rows and conflicts.
pub(in crate::doc) fn id_of(node: NodeId) -> String {
    format!("{}-{}", node.replica, node.seq)
}

/// What happened to a node of a tree. Patches apply one after the other.
///
/// ```
/// use crdt::doc::{Patch, TreePatch};
/// use crdt::tree::Position;
/// # use crdt::{Doc, ReplicaId, Replicated};
/// # let mut alice = Doc::new(ReplicaId::from_u128(1));
/// # let mut bob = Doc::new(ReplicaId::from_u128(2));
/// bob.record_patches();
/// let top = alice.transact(0, |tx| tx.tree("outline").create(None, Position::Last));
/// bob.apply(&alice.delta_since(bob.version()))?;
/// assert!(matches!(
///     bob.take_patches()[..],
///     [Patch::Tree { patch: TreePatch::Create { node, parent: None, index: 0, .. }, .. }] if node == top
/// ));
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum TreePatch {
    /// A node was created.
    Create {
        /// The node.
        node: NodeId,
        /// Its parent; `None` for the top.
        parent: Option<NodeId>,
        /// Its index among the children there.
        index: usize,
        /// Its content, as a map.
        data: Value,
    },
    /// A node moved, with everything below it.
    Move {
        /// The node.
        node: NodeId,
        /// Its new parent; `None` for the top.
        parent: Option<NodeId>,
        /// Its index among the other children there.
        index: usize,
    },
    /// A node was removed, with everything below it.
    Remove {
        /// The node.
        node: NodeId,
    },
}

/// A tree under edit: nodes that can be moved, each with a map.
///
/// | A | B, concurrently | both |
/// |---|---|---|
/// | move `x` below `y` | move `x` below `z` | the later move |
/// | move `x` below `y` | move `y` below `x` | the earlier move; the later is ignored |
/// | remove `x` | edit `x`, or below it | removed together with the edit; moving it back, or undo, restores both |
/// | remove `x` | move `x` | the later |
///
/// [Conflicts](Doc::conflicts) report which of two moves of one node counts, and which moves were ignored. For the
/// order of siblings and the costs see [`Tree`].
///
/// ```
/// use crdt::tree::Position;
/// # use crdt::{Doc, ReplicaId, Replicated};
/// let mut alice = Doc::new(ReplicaId::from_u128(1));
/// let mut bob = Doc::new(ReplicaId::from_u128(2));
/// let (work, mail) = alice.transact(1_000, |tx| {
///     let mut tree = tx.tree("outline");
///     let work = tree.create(None, Position::Last);
///     tree.data(work).unwrap().put("title", "Work");
///     let mail = tree.create(None, Position::Last);
///     tree.data(mail).unwrap().put("title", "Mail");
///     (work, mail)
/// });
/// bob.apply(&alice.delta_since(bob.version()))?;
///
/// // Each moves one below the other, which would form a cycle.
/// alice.transact(2_000, |tx| tx.tree("outline").move_to(work, Some(mail), Position::Last));
/// bob.transact(3_000, |tx| tx.tree("outline").move_to(mail, Some(work), Position::Last));
/// alice.apply(&bob.delta_since(alice.version()))?;
/// bob.apply(&alice.delta_since(bob.version()))?;
/// assert_eq!(alice.value(), bob.value());
/// assert_eq!(alice.tree("outline").unwrap().parent(work), Some(mail));
/// let conflict = &alice.conflicts()[0];
/// assert_eq!((conflict.item, conflict.winner.author), (Some(mail), alice.author()));
/// assert!(conflict.to_string().ends_with("(it would form a cycle)"));
/// # Ok::<(), crdt::ApplyError>(())
/// ```
#[derive(Debug)]
pub struct TreeMut<'a>(pub(in crate::doc) Place<'a>);

impl TreeMut<'_> {
    /// Creates a node below another, or at the top for `None`. It is not shown if the parent does not exist.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// use crdt::tree::Position;
    /// doc.transact(0, |tx| {
    ///     let mut book = tx.tree("book");
    ///     let chapter = book.create(None, Position::Last);
    ///     let section = book.create(Some(chapter), Position::First);
    ///     assert_eq!(book.parent(section), Some(chapter));
    /// });
    /// ```
    pub fn create(&mut self, parent: Option<NodeId>, position: Position) -> NodeId {
        let mut made = None;
        self.note_put(None, parent, position);
        self.change(|tree, cx| made = Some(tree.create(parent, position, cx)));
        let node = made.unwrap_or(self.0.doc().next_event(0));
        self.0.undoable(|place| Some(Inverse::Stand { tree: place.path().clone(), node, at: None }));
        node
    }

    /// Moves a node, with everything below it, below another, or to the top for `None`; this also restores a removed
    /// node. Returns whether it did: not if there is no such node or parent, or if the parent is below the node.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// use crdt::tree::Position;
    /// doc.transact(0, |tx| {
    ///     let mut book = tx.tree("book");
    ///     let [a, b] = [(); 2].map(|()| book.create(None, Position::Last));
    ///     assert!(book.move_to(b, Some(a), Position::Last));
    ///     assert!(!book.move_to(a, Some(b), Position::Last)); // it would be below itself
    /// });
    /// ```
    pub fn move_to(&mut self, node: NodeId, parent: Option<NodeId>, position: Position) -> bool {
        let before = self.before(node);
        let mut moved = false;
        self.note_put(Some(node), parent, position);
        self.change(|tree, cx| moved = tree.move_to(node, parent, position, cx));
        if moved {
            self.undo_to(node, before);
        }
        moved
    }

    /// Removes a node, with everything below it. Returns whether it was there. Moving it restores it, until
    /// [`purge`](Self::purge).
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// use crdt::tree::Position;
    /// let chapter = doc.transact(0, |tx| tx.tree("book").create(None, Position::Last));
    /// doc.transact(1, |tx| tx.tree("book").remove(chapter));
    /// assert!(!doc.tree("book").unwrap().contains(chapter));
    /// doc.transact(2, |tx| tx.tree("book").move_to(chapter, None, Position::Last)); // restores it
    /// assert!(doc.tree("book").unwrap().contains(chapter));
    /// ```
    pub fn remove(&mut self, node: NodeId) -> bool {
        let before = self.before(node);
        let mut removed = false;
        self.0.note_nodes([node]);
        self.change(|tree, cx| removed = tree.remove(node, cx));
        if removed {
            self.undo_to(node, before);
        }
        removed
    }

    /// The map of a node; `None` if there is no such node. A removed node keeps its map.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// use crdt::tree::Position;
    /// doc.transact(0, |tx| {
    ///     let mut book = tx.tree("book");
    ///     let chapter = book.create(None, Position::Last);
    ///     book.data(chapter).unwrap().put("title", "One");
    /// });
    /// assert_eq!(doc.get("/book/0/data/title"), Some("One".into()));
    /// ```
    pub fn data(&mut self, node: NodeId) -> Option<MapMut<'_>> {
        self.tree().and_then(|tree| tree.get(node))?;
        Some(MapMut(self.0.child(Key::item(node, Shape::Map))))
    }

    /// The children of a node, or the nodes at the top for `None`, in order.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// use crdt::tree::Position;
    /// doc.transact(0, |tx| {
    ///     let mut book = tx.tree("book");
    ///     let [a, b] = [(); 2].map(|()| book.create(None, Position::Last));
    ///     assert_eq!(book.children(None), [a, b]);
    /// });
    /// ```
    pub fn children(&self, parent: Option<NodeId>) -> Vec<NodeId> {
        self.tree().map(|tree| tree.children(parent).collect()).unwrap_or_default()
    }

    /// The parent of a node; `None` at the top, and for a node that is not shown.
    pub fn parent(&self, node: NodeId) -> Option<NodeId> {
        self.tree()?.parent(node)
    }

    /// Deletes removed nodes and their contents for good. This cannot be undone. If another replica moves such a node
    /// back concurrently, the node returns empty.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// use crdt::tree::Position;
    /// doc.transact(0, |tx| {
    ///     let mut book = tx.tree("book");
    ///     let chapter = book.create(None, Position::Last);
    ///     book.remove(chapter);
    ///     book.purge();
    ///     assert!(!book.move_to(chapter, None, Position::Last)); // gone for good
    /// });
    /// ```
    pub fn purge(&mut self) {
        let gone = self.tree().map(Tree::all_trash).unwrap_or_default();
        self.0.note_nodes(gone.iter().copied());
        for node in &gone {
            let mut data = self.0.child(Key::item(*node, Shape::Map));
            let path = data.path().clone();
            data.clear_texts(&path);
        }
        self.0.mutate(|node, cx| {
            if let Node::Tree(tree) = node {
                let mut any = false;
                for node in gone.iter().map(|node| Key::item(*node, Shape::Map)) {
                    any |= tree.items.get(&node).is_some() && tree.items.update(node, cx, Node::end);
                }
                any |= tree.nodes.end_trash(cx);
                if any {
                    cx.event();
                }
            }
        });
    }

    fn tree(&self) -> Option<&Tree<()>> {
        Some(&self.0.node()?.tree()?.nodes)
    }

    /// Records where the nodes are that will be elsewhere once a node, or a new one, is put somewhere.
    fn note_put(&mut self, node: Option<NodeId>, parent: Option<NodeId>, position: Position) {
        if self.0.doc().record.as_deref().is_some_and(Record::wants_patches) {
            let crowd = self.tree().map_or_else(Vec::new, |tree| tree.crowd_at(parent, position, node));
            // The new node is named by the event after those that make room for it.
            let node = node.unwrap_or(self.0.doc().next_event(1 + crowd.len() as u64));
            self.0.note_nodes(crowd.into_iter().chain([node]));
        }
    }

    fn change(&mut self, change: impl FnOnce(&mut Tree<()>, &mut Cx)) {
        self.0.mutate(|node, cx| {
            if let Node::Tree(tree) = node {
                change(&mut tree.nodes, cx);
            }
        });
    }

    /// Where a node is, unless it is in the trash itself or nobody can undo.
    fn before(&self, node: NodeId) -> Option<Spot> {
        let is_wanted = self.0.doc().record.as_deref().is_some_and(Record::wants_inverses);
        match self.0.node().filter(|_| is_wanted)? {
            Node::Tree(tree) => tree.nodes.stands(node).then(|| tree.spot(node)),
            _ => None,
        }
    }

    fn undo_to(&mut self, node: NodeId, at: Option<Spot>) {
        self.0.undoable(|place| Some(Inverse::Stand { tree: place.path().clone(), node, at }));
    }

    /// Puts a node somewhere, or in the trash; at the top, if the parent is gone.
    pub(in crate::doc) fn stand(&mut self, node: NodeId, at: Option<Spot>) {
        match at {
            Some(at) => {
                if !self.move_to(node, at.parent, at.position()) {
                    self.move_to(node, None, Position::Last);
                }
            }
            None => drop(Some(self.remove(node))),
        }
    }

    pub(in crate::doc) fn create_at(&mut self, at: Spot) -> NodeId {
        self.create(at.parent, at.position())
    }
}

/// A tree for reading.
///
/// As plain data, it is a list of rows, each before those below it: `{"data": …, "depth": 0, "id": …}`. A JSON
/// pointer into it looks like `/outline/3/data/title`.
///
/// ```
/// use crdt::tree::Position;
/// # use crdt::{Doc, ReplicaId};
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// let (a, b) = doc.transact(1_000, |tx| {
///     let mut tree = tx.tree("outline");
///     let a = tree.create(None, Position::Last);
///     let b = tree.create(Some(a), Position::Last);
///     tree.data(b).unwrap().put("title", "below");
///     (a, b)
/// });
/// let tree = doc.tree("outline").unwrap();
/// assert_eq!(tree.walk().collect::<Vec<_>>(), [(0, a), (1, b)]);
/// assert_eq!(tree.data(b).to_string(), r#"{"title":"below"}"#);
/// assert_eq!(doc.get("/outline/1/data/title"), Some("below".into()));
/// ```
#[derive(Debug)]
pub struct TreeView<'a> {
    doc: &'a Doc,
    path: Path,
    tree: &'a Tree<()>,
}

impl<'a> TreeView<'a> {
    /// The children of a node, or the nodes at the top for `None`, in order.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// use crdt::tree::Position;
    /// let (a, b) = doc.transact(0, |tx| {
    ///     let mut book = tx.tree("book");
    ///     let a = book.create(None, Position::Last);
    ///     (a, book.create(Some(a), Position::Last))
    /// });
    /// assert_eq!(doc.tree("book").unwrap().children(Some(a)).collect::<Vec<_>>(), [b]);
    /// ```
    pub fn children(&self, parent: Option<NodeId>) -> impl DoubleEndedIterator<Item = NodeId> + 'a {
        self.tree.children(parent)
    }

    /// The parent of a node; `None` at the top, and for a node that is not shown.
    pub fn parent(&self, node: NodeId) -> Option<NodeId> {
        self.tree.parent(node)
    }

    /// Whether a node is shown. `O(depth)`.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// use crdt::tree::Position;
    /// let (a, b) = doc.transact(0, |tx| {
    ///     let mut book = tx.tree("book");
    ///     let a = book.create(None, Position::Last);
    ///     (a, book.create(Some(a), Position::Last))
    /// });
    /// doc.transact(1, |tx| tx.tree("book").remove(a)); // and everything below it
    /// let book = doc.tree("book").unwrap();
    /// assert!(!book.contains(a) && !book.contains(b));
    /// ```
    pub fn contains(&self, node: NodeId) -> bool {
        self.tree.contains(node)
    }

    /// All nodes that are shown, each before those below it, with their depths.
    pub fn walk(&self) -> impl Iterator<Item = (usize, NodeId)> + use<'a> {
        self.tree.walk()
    }

    /// The nodes that were removed, without those below them.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// use crdt::tree::Position;
    /// let (a, b) = doc.transact(0, |tx| {
    ///     let mut book = tx.tree("book");
    ///     let a = book.create(None, Position::Last);
    ///     (a, book.create(Some(a), Position::Last))
    /// });
    /// doc.transact(1, |tx| tx.tree("book").remove(a));
    /// assert_eq!(doc.tree("book").unwrap().trash().collect::<Vec<_>>(), [a]); // b is below it
    /// # let _ = b;
    /// ```
    pub fn trash(&self) -> impl DoubleEndedIterator<Item = NodeId> + 'a {
        self.tree.trash()
    }

    /// The content of a node, as a map; empty if the node does not exist.
    pub fn data(&self, node: NodeId) -> Value {
        self.doc.node_data(&self.path, node)
    }
}

impl Doc {
    /// The tree at a JSON pointer, or in the root of that name. `None` if no node is shown.
    pub fn tree(&self, pointer: &str) -> Option<TreeView<'_>> {
        let path = match pointer.strip_prefix('/') {
            None => Path::from(Key::new(pointer, Shape::Tree)),
            Some(_) => self.tree_path(pointer)?,
        };
        self.tree_view(path)
    }

    pub(in crate::doc) fn tree_view(&self, path: Path) -> Option<TreeView<'_>> {
        let tree = &self.node(path.keys())?.tree()?.nodes;
        Some(TreeView { doc: self, path, tree })
    }

    /// The content of a node of a tree.
    pub(in crate::doc) fn node_data(&self, tree: &Path, node: NodeId) -> Value {
        let data = self.value_of(&tree.child(Key::item(node, Shape::Map)));
        data.unwrap_or_else(|| Value::Map(BTreeMap::new()))
    }

    fn outline(&self, path: &Path) -> Option<&Outline> {
        self.node(path.keys())?.tree()
    }

    /// A tree as plain data; `None` if no node is shown.
    pub(in crate::doc) fn rows(&self, path: &Path, node: &Node) -> Option<Value> {
        let Node::Tree(tree) = node else { return None };
        let rows: Vec<Value> = tree.walk().map(|(depth, node)| self.row_of_node(path, depth, node)).collect();
        (!rows.is_empty()).then_some(Value::List(rows))
    }

    fn row_of_node(&self, path: &Path, depth: usize, node: NodeId) -> Value {
        let row = [
            ("data", self.node_data(path, node)),
            ("depth", Value::from(depth as i64)),
            ("id", id_of(node).into()),
        ];
        Value::Map(few(row.map(|(key, value)| (key.to_owned(), value))))
    }

    /// The node in a row. `O(rows)`.
    pub(in crate::doc) fn row(&self, path: &Path, segment: &str) -> Option<NodeId> {
        let n = segment.parse().ok()?;
        self.outline(path)?.walk().nth(n).map(|(_, node)| node)
    }

    pub(in crate::doc) fn row_value(&self, path: &Path, node: NodeId) -> Option<Value> {
        let tree = self.outline(path)?;
        Some(self.row_of_node(path, tree.nodes.ancestors(node).count(), node))
    }

    /// The row of a node. `O(rows)`.
    pub(in crate::doc) fn row_of(&self, path: &Path, node: NodeId) -> Option<usize> {
        let tree = self.outline(path).filter(|tree| tree.nodes.contains(node))?;
        tree.walk().position(|(_, other)| other == node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::id::ReplicaId;
    use crate::doc::{UndoManager, UndoOptions};
    use crate::types::tree::PASSED;

    /// Among a thousand siblings, a node is moved, removed and restored without walking over them.
    #[test]
    fn an_edit_costs_no_siblings() {
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        let mut undo = UndoManager::new(&mut doc, UndoOptions::default());
        let nodes: Vec<NodeId> = doc.transact(0, |tx| {
            let mut tree = tx.tree("t");
            (0..1_000).map(|_| tree.create(None, Position::Last)).collect()
        });
        let before = PASSED.get();
        doc.transact(1_000, |tx| {
            let mut tree = tx.tree("t");
            tree.create(None, Position::After(nodes[500]));
            tree.move_to(nodes[900], None, Position::After(nodes[600]));
            tree.remove(nodes[700]);
        });
        undo.undo(&mut doc, 2_000);
        assert!(PASSED.get() - before < 50, "{}", PASSED.get() - before);
        assert!(doc.tree("t").unwrap().children(None).eq(nodes));
    }
}
