//! [`TreeMut`]: creates, moves and removes the nodes of a tree in a transaction.

use crdt_core::dots::Cx;
use crdt_core::tree::{NodeId, Position, Tree};

use super::{MapMut, Place};
use crate::changes::recorder::Recorder;
use crate::changes::undo::inverse::Inverse;
use crate::state::container::Container;
use crate::state::path::{ContainerType, Key};
use crate::state::tree::Spot;

/// A tree under edit: nodes that can be moved, each with a map.
///
/// | A | B, concurrently | both |
/// |---|---|---|
/// | move `x` below `y` | move `x` below `z` | the later move |
/// | move `x` below `y` | move `y` below `x` | the earlier move; the later is ignored |
/// | remove `x` | edit `x`, or below it | removed together with the edit; moving it back, or undo, restores both |
/// | remove `x` | move `x` | the later |
///
/// [Conflicts](crate::Doc::conflicts) report which of two moves of one node counts, and which moves were ignored. For the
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
pub struct TreeMut<'a>(pub(crate) Place<'a>);

impl TreeMut<'_> {
    /// Creates a node below another, or at the top for `None`. It is not shown if the parent does not exist.
    pub fn create(&mut self, parent: Option<NodeId>, position: Position) -> NodeId {
        let mut made = None;
        self.note_put(None, parent, position);
        self.change(|tree, cx| made = Some(tree.create(parent, position, cx)));
        let node = made.unwrap_or(self.0.state().next_event(0));
        self.0.undoable(|place| Some(Inverse::Stand { tree: place.path(), node, at: None }));
        node
    }

    /// Moves a node, with everything below it, below another, or to the top for `None`; this also restores a removed
    /// node. Returns whether it did: not if there is no such node or parent, or if the parent is below the node.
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
    pub fn data(&mut self, node: NodeId) -> Option<MapMut<'_>> {
        self.tree().and_then(|tree| tree.get(node))?;
        Some(MapMut(self.0.child(Key::item(node, ContainerType::Map))))
    }

    /// The children of a node, or the nodes at the top for `None`, in order.
    pub fn children(&self, parent: Option<NodeId>) -> Vec<NodeId> {
        self.tree().map(|tree| tree.children(parent).collect()).unwrap_or_default()
    }

    /// The parent of a node; `None` at the top, and for a node that is not shown.
    pub fn parent(&self, node: NodeId) -> Option<NodeId> {
        self.tree()?.parent(node)
    }

    /// Deletes removed nodes and their contents for good. This cannot be undone. If another replica moves such a node
    /// back concurrently, the node returns without the content that was purged.
    pub fn purge(&mut self) {
        let gone = self.tree().map(Tree::all_trash).unwrap_or_default();
        self.0.note_nodes(gone.iter().copied());
        for node in &gone {
            let mut data = self.0.child(Key::item(*node, ContainerType::Map));
            data.evict_all();
            data.clear_texts();
        }
        self.0.write(|nodes, tree, cx| nodes.purge(tree, &gone, cx));
    }

    fn tree(&self) -> Option<&Tree<()>> {
        Some(self.0.container()?.tree()?.nodes())
    }

    /// Records where the nodes are that will be elsewhere once a node, or a new one, is put somewhere.
    fn note_put(&mut self, node: Option<NodeId>, parent: Option<NodeId>, position: Position) {
        if self.0.doc.recorder().is_some_and(Recorder::wants_patches) {
            let crowd = self.tree().map_or_else(Vec::new, |tree| tree.crowd_at(parent, position, node));
            // The new node is named by the event after those that make room for it.
            let node = node.unwrap_or(self.0.state().next_event(1 + crowd.len() as u64));
            self.0.note_nodes(crowd.into_iter().chain([node]));
        }
    }

    fn change(&mut self, change: impl FnOnce(&mut Tree<()>, &mut Cx)) {
        self.0.mutate(|container, cx| {
            if let Container::Tree(tree) = container {
                change(tree.nodes_mut(), cx);
            }
        });
    }

    /// Where a node is, unless it is in the trash itself or nobody can undo.
    fn before(&self, node: NodeId) -> Option<Spot> {
        let is_wanted = self.0.doc.recorder().is_some_and(Recorder::wants_inverses);
        match self.0.container().filter(|_| is_wanted)? {
            Container::Tree(tree) => tree.nodes().stands(node).then(|| tree.spot(node)),
            _ => None,
        }
    }

    fn undo_to(&mut self, node: NodeId, at: Option<Spot>) {
        self.0.undoable(|place| Some(Inverse::Stand { tree: place.path(), node, at }));
    }

    /// Puts a node somewhere, or in the trash; at the top, if the parent is gone.
    pub(crate) fn stand(&mut self, node: NodeId, at: Option<Spot>) {
        match at {
            Some(at) => {
                if !self.move_to(node, at.parent, at.position()) {
                    self.move_to(node, None, Position::Last);
                }
            }
            None => drop(Some(self.remove(node))),
        }
    }

    pub(crate) fn create_at(&mut self, at: Spot) -> NodeId {
        self.create(at.parent, at.position())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Doc, UndoManager, UndoOptions};
    use crdt_core::tree::STEPS;
    use crdt_core::{ReplicaId, Replicated};

    /// The steps that some edits and their undo take, locally and on another replica, both with subscribers.
    fn steps(len: usize, is_deep: bool) -> u64 {
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        let mut nodes: Vec<NodeId> = Vec::new();
        doc.transact(0, |tx| {
            for _ in 0..len {
                nodes.push(tx.tree("t").create(nodes.last().copied().filter(|_| is_deep), Position::Last));
            }
        });
        let mut other = doc.fork(ReplicaId::from_u128(2));
        let _subscriptions = [&mut doc, &mut other].map(|doc| doc.subscribe(|_| {}));
        let mut undo = UndoManager::new(&mut doc, UndoOptions::default());
        let node = |tenths: usize| nodes[len * tenths / 10];

        let before = STEPS.get();
        doc.transact(1_000, |tx| {
            let mut tree = tx.tree("t");
            tree.create(tree.parent(node(5)), Position::After(node(5)));
            tree.create(None, Position::At(len / 2));
            assert!(tree.move_to(node(8), Some(node(6)), Position::First));
            assert!(!tree.move_to(node(6), Some(node(8)), Position::First));
            tree.data(node(9)).unwrap().put("title", "new");
            assert!(tree.remove(nodes[len - 1]));
        });
        other.merge(&doc).unwrap();
        assert!(other.get(&format!("/t/{}", len / 2)).is_some());
        undo.undo(&mut doc, 2_000);
        other.apply(&doc.delta_since(other.version())).unwrap();
        let steps = STEPS.get() - before;

        assert!(other.tree("t").unwrap().walk().map(|(_, node)| node).eq(nodes));
        steps
    }

    #[test]
    fn edits_walk_neither_siblings_nor_ancestors() {
        for is_deep in [false, true] {
            let [small, large] = [500, 5_000].map(|len| steps(len, is_deep));
            assert!(3 * large <= 5 * small, "{small} steps, but {large} in a tree ten times as large");
        }
    }
}
