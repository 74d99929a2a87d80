//! [`TreeView`]: reads a tree in a document, node by node or as rows of plain data.

use crdt_core::tree::{NodeId, Tree};

use crate::state::State;
use crate::state::path::{ContainerType, Key, Path};
use crate::value::Value;

/// A tree for reading.
///
/// As plain data, it is a list of rows, each before those below it: `{"data": …, "depth": 0, "id": …}`. A JSON
/// pointer into it looks like `/tree_state/3/data/title`.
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
    state: &'a State,
    path: Path,
    tree: &'a Tree<()>,
}

impl<'a> TreeView<'a> {
    /// The tree at a path, if it ever had a node.
    pub(crate) fn new(state: &'a State, path: Path) -> Option<Self> {
        let tree = state.container(path.keys())?.tree()?.nodes();
        Some(TreeView { state, path, tree })
    }

    /// The tree at a JSON pointer or root key.
    pub(crate) fn at_pointer(state: &'a State, pointer: &str) -> Option<Self> {
        let path = match pointer.strip_prefix('/') {
            None => state.child_path(&Path::default(), Key::new(pointer, ContainerType::Tree)),
            Some(_) => state.tree_path(pointer)?,
        };
        TreeView::new(state, path)
    }

    /// The children of a node, or the nodes at the top for `None`, in order.
    pub fn children(&self, parent: Option<NodeId>) -> impl DoubleEndedIterator<Item = NodeId> + 'a {
        self.tree.children(parent)
    }

    /// The parent of a node; `None` at the top, and for a node that is not shown.
    pub fn parent(&self, node: NodeId) -> Option<NodeId> {
        self.tree.parent(node)
    }

    /// The number of a node's row, which is its index in a JSON pointer; `None` if it is not shown. `O(log n)`.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, tree::Position};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let chapter = doc.transact(0, |tx| tx.tree("book").create(None, Position::Last));
    /// doc.transact(1, |tx| tx.tree("book").create(None, Position::First));
    /// assert_eq!(doc.tree("book").unwrap().row(chapter), Some(1));
    /// ```
    pub fn row(&self, node: NodeId) -> Option<usize> {
        self.state.row_of(&self.path, node)
    }

    /// Whether a node is shown. `O(log n)`.
    pub fn contains(&self, node: NodeId) -> bool {
        self.tree.contains(node)
    }

    /// All nodes that are shown, each before those below it, with their depths.
    pub fn walk(&self) -> impl Iterator<Item = (usize, NodeId)> + use<'a> {
        self.tree.walk()
    }

    /// The nodes that were removed, without those below them.
    pub fn trash(&self) -> impl DoubleEndedIterator<Item = NodeId> + 'a {
        self.tree.trash()
    }

    /// The content of a node, as a map; empty if the node does not exist.
    pub fn data(&self, node: NodeId) -> Value {
        self.state.node_data(&self.path, node)
    }
}
