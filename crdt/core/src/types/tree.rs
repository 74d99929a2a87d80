//! A replicated [`Tree`] with ordered children, in which concurrent moves never create a cycle.

mod fractional_index;
mod resolved;
mod rows;
mod tour;

use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;
use core::fmt::Debug;

use smallvec::SmallVec;

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, DuplicateCheck, Encode, Reader, TypeName, Writer};
use crate::dots::{Changes, Cx, DotStore};
use crate::hlc::Hlc;
use crate::id::Dot;
use crate::util::sorted::SortedSet;

#[doc(hidden)]
pub use fractional_index::OrderKey;
use resolved::{IMPLICIT_KEY, Node, Nodes, ResolvedTree};

/// The permanent id of a tree node, which is the id of the event that created it.
pub type NodeId = Dot;

/// A node with its key among its siblings, whose order is that of these.
#[doc(hidden)]
pub type Sibling = (OrderKey, NodeId);

/// What a node stands below.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
#[doc(hidden)]
pub enum Parent {
    #[default]
    Root,
    Trash,
    Node(NodeId),
}

/// Where a node was put.
#[derive(Clone, PartialEq, Debug, Default)]
struct Place {
    parent: Parent,
    order: OrderKey,
    /// Where it stood then; `None` for a new node.
    before: Option<Box<(Parent, OrderKey)>>,
}

/// The position of a node among its siblings.
///
/// ```
/// use crdt::register::LwwRegister;
/// use crdt::tree::{Position, Tree};
/// use crdt::{ReplicaId, replica::Replica};
/// let mut a: Replica<Tree<LwwRegister<&str>>> = Replica::new(ReplicaId::from_u128(1));
/// a.update(0, |tree, cx| {
///     let last = tree.create(None, Position::Last, cx);
///     let first = tree.create(None, Position::First, cx);
///     let second = tree.create(None, Position::After(first), cx);
///     let third = tree.create(None, Position::At(2), cx);
///     assert_eq!(tree.children(None).collect::<Vec<_>>(), [first, second, third, last]);
/// });
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Position {
    /// Before all siblings.
    First,
    /// After all siblings.
    Last,
    /// At this zero-based index, or last if the index is past the end.
    At(usize),
    /// Directly after the given node, or last if that node is not a sibling.
    After(NodeId),
}

/// A tree in which each node holds a value. Moves never create a cycle or duplicate a node, even when they
/// are concurrent.
///
/// | Replica A | Replica B, concurrently | Merged result |
/// |---|---|---|
/// | move `x` under `y` | move `x` under `z` | the later move wins |
/// | move `x` under `y` | move `y` under `x` | the earlier move wins, and the later one is reverted |
/// | insert at a position | insert at the same position | both nodes, ordered by id |
/// | remove `x` | edit `x` or a descendant | `x` is removed; moving it back restores it with the edit |
/// | remove `x` | move `x` | the later edit wins |
///
/// The visible tree is a pure function of the nodes' recorded positions, so replicas that have seen the same
/// events show the same tree. Removing a node moves it and its subtree to the trash, where they stay until
/// [`purge`](Self::purge).
///
/// A local edit never moves any node but its target. A merge can: a move that was reverted takes effect after
/// all if a concurrent move breaks its cycle.
///
/// A move creates one event, plus one for each ancestor whose move had been reverted. Each operation takes
/// `O(log n)` time, as does each node that a merge moves, however deep or wide the tree is. While moves are
/// reverted, each operation also walks their cycles.
///
/// Sources: the conflict rules are those of Kleppmann, Mulligan, Gomes, Beresford, "A highly-available move
/// operation for replicated trees", 2021. That paper undoes and redoes a log of all moves. Here, each node
/// stores only its latest and its previous position, following E. Wallace, "CRDT: mutable tree hierarchy",
/// 2022, so the state does not grow with the number of moves.
///
/// ```
/// use crdt::register::LwwRegister;
/// use crdt::replica::Replica;
/// use crdt::tree::{Position, Tree};
/// use crdt::ReplicaId;
///
/// type Files = Tree<LwwRegister<String>>;
/// let mut a: Replica<Files> = Replica::new(ReplicaId::from_u128(1));
/// let mut b: Replica<Files> = Replica::new(ReplicaId::from_u128(2));
/// let (change, (music, photos)) = a.edit_with(1_000, |tree, cx| {
///     let music = tree.create(None, Position::Last, cx);
///     let photos = tree.create(None, Position::Last, cx);
///     tree.update(music, cx, |name, cx| name.set("music".into(), cx));
///     (music, photos)
/// });
/// b.apply(&change);
///
/// // Each replica moves one node under the other. Together, the moves would form a cycle.
/// let earlier = a.edit(2_000, |tree, cx| tree.move_to(music, Some(photos), Position::Last, cx));
/// let later = b.edit(3_000, |tree, cx| tree.move_to(photos, Some(music), Position::Last, cx));
/// a.apply(&later);
/// b.apply(&earlier);
/// assert_eq!(a.value().parent(music), Some(photos));
/// assert_eq!(a.value().parent(photos), None);
/// assert_eq!(a.value(), b.value());
/// ```
#[derive(Clone)]
pub struct Tree<V> {
    nodes: Nodes<V>,
    shape: ResolvedTree,
}

#[cfg(feature = "testkit")]
impl<V: DotStore> Tree<V> {
    /// Whether the index of its nodes is as it should be.
    pub(crate) fn is_indexed(&self) -> bool {
        self.nodes.is_indexed(|node, dot| *node == dot)
    }
}

impl<V> Default for Tree<V> {
    fn default() -> Self {
        Tree { nodes: Nodes::with_implicit_keys(IMPLICIT_KEY), shape: ResolvedTree::default() }
    }
}

impl<V: PartialEq> PartialEq for Tree<V> {
    fn eq(&self, other: &Self) -> bool {
        self.nodes == other.nodes
    }
}

/// Formats the visible outline and everything that `==` compares: the recorded position and the value of each
/// node, including the nodes in the trash.
impl<V: Eq> Eq for Tree<V> {}

impl<V: DotStore> Debug for Tree<V> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let shown = self.walk().map(|(depth, node)| format!("{}{node:?}", "  ".repeat(depth)));
        let nodes = self.nodes.iter().map(|(name, node)| (name, &node.place, &node.value));
        let (shown, nodes): (Vec<_>, Vec<_>) = (shown.collect(), nodes.collect());
        f.debug_struct("Tree").field("shown", &shown).field("nodes", &nodes).finish()
    }
}

impl<V: DotStore> Tree<V> {
    /// Creates a node under `parent`, or at the root if `parent` is `None`, and returns its id.
    pub fn create(&mut self, parent: Option<NodeId>, position: Position, cx: &mut Cx) -> NodeId {
        let order = self.room(of(parent), position, None, cx);
        let id = cx.next();
        self.put(id, Place { parent: of(parent), order, before: None }, cx);
        id
    }

    /// Moves a node and its subtree under `parent`, or to the root if `parent` is `None`.
    ///
    /// Returns `false` and does nothing if the node or the parent does not exist, or if the parent is the
    /// node itself or one of its descendants.
    ///
    /// ```
    /// # use crdt::{ReplicaId, register::LwwRegister, replica::Replica, tree::{Position, Tree}};
    /// let mut files: Replica<Tree<LwwRegister<String>>> = Replica::new(ReplicaId::from_u128(1));
    /// files.update(0, |tree, cx| {
    ///     let music = tree.create(None, Position::Last, cx);
    ///     let songs = tree.create(Some(music), Position::Last, cx);
    ///     assert!(tree.move_to(songs, None, Position::First, cx));
    ///     assert_eq!(tree.children(None).collect::<Vec<_>>(), [songs, music]);
    ///     assert!(!tree.move_to(music, Some(music), Position::Last, cx)); // under itself
    /// });
    /// ```
    pub fn move_to(&mut self, node: NodeId, parent: Option<NodeId>, position: Position, cx: &mut Cx) -> bool {
        let Some(before) = self.shape.standing(&self.nodes, node) else { return false };
        let fits = |parent: NodeId| {
            self.stands_below(parent).is_some() && !self.shape.is_below(&self.nodes, parent, node)
        };
        if !parent.is_none_or(fits) {
            return false;
        }
        let order = self.room(of(parent), position, Some(node), cx);
        self.put(node, Place { parent: of(parent), order, before: Some(Box::new(before)) }, cx);
        true
    }

    /// Moves a node and its subtree to the trash. Returns `false` and does nothing if the node is not
    /// visible.
    ///
    /// ```
    /// # use crdt::{ReplicaId, register::LwwRegister, replica::Replica, tree::{Position, Tree}};
    /// let mut files: Replica<Tree<LwwRegister<String>>> = Replica::new(ReplicaId::from_u128(1));
    /// files.update(0, |tree, cx| {
    ///     let music = tree.create(None, Position::Last, cx);
    ///     let songs = tree.create(Some(music), Position::Last, cx);
    ///     assert!(tree.remove(music, cx));
    ///     assert!(!tree.contains(music) && !tree.contains(songs));
    ///     tree.move_to(music, None, Position::Last, cx); // restores the whole subtree
    ///     assert!(tree.contains(songs));
    /// });
    /// ```
    pub fn remove(&mut self, node: NodeId, cx: &mut Cx) -> bool {
        let shown = self.contains(node);
        if let Some(before) = self.shape.standing(&self.nodes, node).filter(|_| shown) {
            let order = before.1.clone();
            let place = Place { parent: Parent::Trash, order, before: Some(Box::new(before)) };
            self.put(node, place, cx);
        }
        shown
    }

    /// Permanently deletes the nodes in the trash. If another replica concurrently moves a node out of the
    /// trash, that node comes back without the purged contents.
    ///
    /// ```
    /// # use crdt::{ReplicaId, register::LwwRegister, replica::Replica, tree::{Position, Tree}};
    /// let mut files: Replica<Tree<LwwRegister<String>>> = Replica::new(ReplicaId::from_u128(1));
    /// files.update(0, |tree, cx| {
    ///     let music = tree.create(None, Position::Last, cx);
    ///     let songs = tree.create(Some(music), Position::Last, cx);
    ///     tree.remove(music, cx);
    ///     tree.purge(cx);
    ///     assert!(!tree.move_to(songs, None, Position::Last, cx)); // permanently deleted
    /// });
    /// ```
    pub fn purge(&mut self, cx: &mut Cx) {
        if self.end_trash(cx) {
            cx.event();
        }
    }

    /// Removes all nodes and their data, including the trash. Concurrent edits are not affected, and neither is
    /// data that cannot be cleared, such as a [`BoundedCounter`](crate::counter::BoundedCounter).
    pub fn clear(&mut self, cx: &mut Cx) {
        DotStore::clear(self, cx);
    }

    /// Ends what is in the trash, by an event that the caller takes; whether there was anything.
    #[doc(hidden)]
    pub fn end_trash(&mut self, cx: &mut Cx) -> bool {
        let gone = self.all_trash();
        self.reshape(&gone, |nodes| {
            gone.iter().fold(false, |any, node| {
                let had_unread = nodes.end_unread(node, cx);
                any | had_unread | cx.with_unknown_fields(|cx| nodes.update(*node, cx, DotStore::end))
            })
        })
    }

    /// Edits the value of a node. Returns `None` if the node does not exist.
    pub fn update<R>(
        &mut self,
        node: NodeId,
        cx: &mut Cx,
        edit: impl FnOnce(&mut V, &mut Cx) -> R,
    ) -> Option<R> {
        self.nodes.get(&node)?;
        Some(self.nodes.update(node, cx, |node, cx| edit(&mut node.value, cx)))
    }

    /// Returns the value of a node, even if the node is in the trash.
    pub fn get(&self, node: NodeId) -> Option<&V> {
        self.nodes.get(&node).map(|node| &node.value)
    }

    /// Returns the parent of a node, or `None` if the node is at the root, is directly in the trash, or does
    /// not exist.
    pub fn parent(&self, node: NodeId) -> Option<NodeId> {
        match self.stands_below(node)? {
            Parent::Node(parent) => Some(parent),
            Parent::Root | Parent::Trash => None,
        }
    }

    /// Iterates over the children of `parent` in order, or over the top-level nodes if `parent` is `None`.
    pub fn children(&self, parent: Option<NodeId>) -> impl DoubleEndedIterator<Item = NodeId> {
        self.below(of(parent))
    }

    /// Returns the number of children of `parent`, or of top-level nodes if `parent` is `None`.
    pub fn child_count(&self, parent: Option<NodeId>) -> usize {
        self.shape.siblings(&self.nodes, of(parent)).len()
    }

    /// Iterates over the ancestors of a node, starting with its parent.
    pub fn ancestors(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        core::iter::successors(self.parent(node), |node| self.parent(*node))
    }

    /// Returns `true` if the node is visible: it exists, and neither it nor an ancestor is in the trash or
    /// missing. Takes `O(log n)` time.
    pub fn contains(&self, node: NodeId) -> bool {
        self.shape.visible_position(&self.nodes, node).is_some()
    }

    /// Iterates over all visible nodes with their depths, in depth-first order with parents before children.
    pub fn walk(&self) -> impl Iterator<Item = (usize, NodeId)> {
        let mut open: Vec<(usize, NodeId)> = self.children(None).rev().map(|node| (0, node)).collect();
        core::iter::from_fn(move || {
            let (depth, node) = open.pop()?;
            open.extend(self.children(Some(node)).rev().map(|child| (depth + 1, child)));
            Some((depth, node))
        })
    }

    /// Iterates over the removed nodes, without their descendants.
    pub fn trash(&self) -> impl DoubleEndedIterator<Item = NodeId> {
        self.below(Parent::Trash)
    }

    /// Whether a node was put below another or at the root, which need not be shown itself.
    #[doc(hidden)]
    pub fn stands(&self, node: NodeId) -> bool {
        self.stands_below(node).is_some_and(|parent| parent != Parent::Trash)
    }

    /// All nodes in the trash, each before those below it, in order.
    #[doc(hidden)]
    pub fn all_trash(&self) -> Vec<NodeId> {
        let mut open: Vec<NodeId> = self.trash().rev().collect();
        let mut gone = Vec::new();
        while let Some(node) = open.pop() {
            open.extend(self.below(Parent::Node(node)).rev());
            gone.push(node);
        }
        gone
    }

    /// The concurrent moves of a node, by which events and when, the one that counts first.
    #[doc(hidden)]
    pub fn moves(&self, node: NodeId) -> Option<impl Iterator<Item = (Dot, Hlc, Parent)>> {
        let moves = self.nodes.get(&node)?.place.candidates();
        Some(moves.map(|(dot, stamp, place)| (dot, stamp, place.parent)))
    }

    /// Calls `f` with the event and the stamp of each move.
    #[doc(hidden)]
    pub fn each_stamp(&self, f: &mut dyn FnMut(Dot, Hlc)) {
        self.nodes.iter().for_each(|(_, at)| at.place.each_stamp(f));
    }

    /// The nodes of which the last move does not count, since it would close a cycle.
    #[doc(hidden)]
    pub fn gave_way(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.shape.gave_way()
    }

    /// Where a node stands, in the trash too; `None` when there is no such node.
    #[doc(hidden)]
    pub fn standing(&self, node: NodeId) -> Option<(Parent, OrderKey)> {
        self.shape.standing(&self.nodes, node)
    }

    /// Where a node was put last: there it stands, unless it gave way.
    #[doc(hidden)]
    pub fn put_last(&self, node: NodeId) -> Option<(Parent, OrderKey)> {
        let (_, _, place) = self.nodes.get(&node)?.place.latest()?;
        Some((place.parent, place.order.clone()))
    }

    /// What stands right below a place, in order, with its keys.
    #[doc(hidden)]
    pub fn siblings(&self, parent: Parent) -> impl Iterator<Item = Sibling> {
        self.shape.children(&self.nodes, parent).map(|(key, node)| (key.clone(), node))
    }

    /// The siblings before a node, the nearest first.
    #[doc(hidden)]
    pub fn before(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        let standing = self.standing(node).into_iter();
        standing.flat_map(move |(parent, key)| self.shape.back(&self.nodes, parent, (key, node)))
    }

    /// The number of children of `parent` before a sibling, which need not be there.
    #[doc(hidden)]
    pub fn rank(&self, parent: Parent, sibling: &Sibling) -> usize {
        self.shape.siblings(&self.nodes, parent).rank(sibling)
    }

    /// The nodes that may stand elsewhere after a join with another tree that has seen that these events ended, besides
    /// those that give way or no longer do.
    #[doc(hidden)]
    pub fn put_by(&self, other: &Self, ended: &DotRanges) -> SortedSet<NodeId> {
        let mut put = self.nodes.sorted_keys_within(ended.iter_ranges());
        put.extend(other.nodes.iter().map(|(node, _)| *node));
        put
    }

    /// The nodes that this part puts somewhere.
    #[doc(hidden)]
    pub fn placed(&self) -> impl Iterator<Item = NodeId> + '_ {
        let placed = self.nodes.iter().filter(|(_, at)| !at.place.is_bottom());
        placed.map(|(node, _)| *node)
    }

    /// Every node that must be there for this part to make sense: those it puts somewhere. Below what, is the writer's to say: it may be
    /// a node that never was.
    #[doc(hidden)]
    pub fn named(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.nodes.iter().map(|(node, _)| *node)
    }

    #[doc(hidden)]
    pub fn stands_below(&self, node: NodeId) -> Option<Parent> {
        self.shape.parent(&self.nodes, node)
    }

    fn below(&self, parent: Parent) -> impl DoubleEndedIterator<Item = NodeId> {
        self.shape.children(&self.nodes, parent).map(|(_, node)| node)
    }

    /// Puts a node somewhere. It may be on the cycle of a move that gave way, which would count then, or make this one give
    /// way. The node of such a move is above it, and is first put where it stands; from the top, so that no event moves any.
    fn put(&mut self, node: NodeId, place: Place, cx: &mut Cx) {
        let stays = |above: NodeId| {
            let (parent, order) = self.shape.standing(&self.nodes, above)?;
            Some((above, Place { parent, order: order.clone(), before: Some(Box::new((parent, order))) }))
        };
        let above: Vec<_> =
            self.shape.gave_way_above(&self.nodes, node).into_iter().filter_map(stays).collect();
        self.reshape(&[node], |nodes| {
            for (node, place) in above.into_iter().chain([(node, place)]) {
                nodes.update(node, cx, |node, cx| node.place.set(place, cx));
            }
        });
    }

    /// The siblings between which a node is put, with their keys.
    fn gap(&self, parent: Parent, position: Position, moving: Option<NodeId>) -> [Option<Sibling>; 2] {
        let siblings = self.shape.siblings(&self.nodes, parent);
        let index_of = |node: NodeId| {
            let (above, key) = self.shape.standing(&self.nodes, node)?;
            (above == parent).then(|| siblings.rank(&(key, node)))
        };
        // The indices below leave out the moving node.
        let skipped = moving.and_then(index_of);
        let passes_skipped = |index: usize| usize::from(skipped.is_some_and(|skipped| skipped <= index));
        let len = siblings.len() - usize::from(skipped.is_some());
        let index = match position {
            Position::First => 0,
            Position::Last => len,
            Position::At(index) => index.min(len),
            Position::After(node) if Some(node) == moving => len,
            Position::After(node) => index_of(node).map_or(len, |index| index + 1 - passes_skipped(index)),
        };
        [index.checked_sub(1), Some(index)]
            .map(|index| siblings.get(index? + passes_skipped(index?)).cloned())
    }

    /// The siblings that leave no room in a gap: they follow it, and have the key of the one before it, since they were put
    /// there concurrently.
    fn crowd(&self, parent: Parent, gap: &[Option<Sibling>; 2], moving: Option<NodeId>) -> Vec<NodeId> {
        let [Some((key, _)), Some(first)] = gap else { return Vec::new() };
        if *key != first.0 {
            return Vec::new();
        }
        let after = self.shape.onward(&self.nodes, parent, first);
        let equal = after.take_while(|(other, _)| *other == key).map(|(_, node)| node);
        equal.filter(|node| Some(*node) != moving).collect()
    }

    /// The nodes that are put, by an event each, to make room for one: siblings, and those above them that had given way.
    #[doc(hidden)]
    pub fn crowd_at(
        &self,
        parent: Option<NodeId>,
        position: Position,
        moving: Option<NodeId>,
    ) -> Vec<NodeId> {
        let gap = self.gap(of(parent), position, moving);
        let mut crowd = self.crowd(of(parent), &gap, moving);
        let above = crowd.first().map(|first| self.shape.gave_way_above(&self.nodes, *first));
        crowd.extend(above.into_iter().flatten());
        crowd
    }

    /// A key for `position`. Siblings that leave no room there are put behind it.
    fn room(&mut self, parent: Parent, position: Position, moving: Option<NodeId>, cx: &mut Cx) -> OrderKey {
        let gap = self.gap(parent, position, moving);
        let crowd = self.crowd(parent, &gap, moving);
        let behind_crowd = gap[1].as_ref().filter(|_| !crowd.is_empty()).map(|first| {
            let mut behind = self.shape.onward(&self.nodes, parent, first);
            behind.find(|(key, _)| **key > first.0).map(|(key, _)| key.clone())
        });
        let [low, high] = gap.map(|sibling| sibling.map(|(key, _)| key));
        let high = behind_crowd.unwrap_or(high);
        let mine = OrderKey::between(low.as_ref(), high.as_ref()).unwrap_or_default();
        let mut last = mine.clone();
        for node in crowd {
            let order = OrderKey::between(Some(&last), high.as_ref()).unwrap_or_default();
            last = order.clone();
            let before = self.shape.standing(&self.nodes, node).map(Box::new);
            self.put(node, Place { parent, order, before }, cx);
        }
        mine
    }

    /// Changes where these nodes, and those that gave way, are put, and nothing else.
    fn reshape<R>(&mut self, touched: &[NodeId], change: impl FnOnce(&mut Nodes<V>) -> R) -> R {
        let lifted = self.shape.lift(&mut self.nodes, touched);
        let result = change(&mut self.nodes);
        self.shape.settle(&mut self.nodes, lifted);
        result
    }
}

/// Counts a visit of a sibling, an ancestor or a part of the tour, so that tests can check costs.
fn count_step() {
    #[cfg(all(feature = "std", feature = "small-blocks"))]
    STEPS.set(STEPS.get() + 1);
}

#[cfg(all(feature = "std", feature = "small-blocks"))]
std::thread_local! {
    #[doc(hidden)]
    pub static STEPS: core::cell::Cell<u64> = const { core::cell::Cell::new(0) };
}

fn of(parent: Option<NodeId>) -> Parent {
    parent.map_or(Parent::Root, Parent::Node)
}

impl<V: DotStore> DotStore for Tree<V> {
    fn is_bottom(&self) -> bool {
        self.nodes.is_bottom()
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.nodes.for_each_dot(f);
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        let ended = self.nodes.ended(&other.nodes, theirs);
        if self.shape.is_of_part(&self.nodes) || (ended.is_empty() && other.nodes.is_empty()) {
            return self.nodes.join_ended(ended, ours, &other.nodes, theirs, changes);
        }
        let touched = ended.iter().chain(other.nodes.iter().map(|(node, _)| node));
        let touched: SmallVec<NodeId, 1> = touched.copied().collect();
        self.reshape(&touched, |nodes| nodes.join_ended(ended, ours, &other.nodes, theirs, changes));
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        // A part is joined, not shown: it needs no shape.
        Tree { nodes: self.nodes.part(wanted), shape: ResolvedTree::default() }
    }

    fn end(&mut self, cx: &mut Cx) -> bool {
        let nodes: Vec<NodeId> = self.nodes.iter().map(|(node, _)| *node).collect();
        self.reshape(&nodes, |nodes| nodes.end(cx))
    }

    fn expire(&mut self, since: &VersionVector, stable: &VersionVector, cx: &mut Cx) {
        self.nodes.expire(since, stable, cx);
    }
}

impl<V: Encode> Encode for Tree<V> {
    fn encode(&self, w: &mut Writer) {
        self.nodes.encode(w);
    }

    fn write_type_name(name: &mut TypeName) {
        name.generic("Tree", &[V::write_type_name]);
    }
}

impl<V: Decode + DotStore> Decode for Tree<V> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut nodes = Nodes::decode_with(Some(IMPLICIT_KEY), r, |_, r| Node::decode(r))?;
        let shape = if r.duplicate_check() == DuplicateCheck::Part {
            ResolvedTree::default()
        } else {
            ResolvedTree::of(&mut nodes)
        };
        Ok(Tree { nodes, shape })
    }
}

impl Encode for Parent {
    fn encode(&self, w: &mut Writer) {
        match self {
            Parent::Root => w.u8(0),
            Parent::Trash => w.u8(1),
            Parent::Node(node) => {
                w.u8(2);
                w.dot(*node);
            }
        }
    }
}

impl Decode for Parent {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match r.u8()? {
            0 => Parent::Root,
            1 => Parent::Trash,
            2 => Parent::Node(r.dot()?),
            _ => return Err(r.invalid("unknown kind of parent")),
        })
    }
}

impl Encode for Place {
    fn encode(&self, w: &mut Writer) {
        self.parent.encode(w);
        self.order.encode(w);
        self.before.is_some().encode(w);
        if let Some(before) = &self.before {
            before.encode(w);
        }
    }
}

impl Decode for Place {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (parent, order) = Decode::decode(r)?;
        let before: Option<(Parent, OrderKey)> = Decode::decode(r)?;
        Ok(Place { parent, order, before: before.map(Box::new) })
    }
}
