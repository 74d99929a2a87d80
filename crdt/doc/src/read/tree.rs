//! [`TreeView`]: reads a tree in a document, node by node or as rows of plain data.

use std::collections::BTreeMap;

use crdt_core::tree::{NodeId, Tree};
use crdt_core::util::sorted_map::collect_small;

use crate::path::{ContainerType, Key, Path};
use crate::state::container::Container;
use crate::state::tree::{TreeState, id_of};
use crate::{Doc, Value};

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
    doc: &'a Doc,
    path: Path,
    tree: &'a Tree<()>,
}

impl<'a> TreeView<'a> {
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
        self.doc.row_of(&self.path, node)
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
            None => self.child_path(&Path::default(), Key::new(pointer, ContainerType::Tree)),
            Some(_) => self.tree_path(pointer)?,
        };
        self.tree_view(path)
    }

    pub(crate) fn tree_view(&self, path: Path) -> Option<TreeView<'_>> {
        let tree = self.container(path.keys())?.tree()?.nodes();
        Some(TreeView { doc: self, path, tree })
    }

    /// The content of a node of a tree.
    pub(crate) fn node_data(&self, tree: &Path, node: NodeId) -> Value {
        let data = self.value_of(&tree.child(Key::item(node, ContainerType::Map)));
        data.unwrap_or_else(|| Value::Map(BTreeMap::new()))
    }

    fn tree_state(&self, path: &Path) -> Option<&TreeState> {
        self.container(path.keys())?.tree()
    }

    /// A tree as plain data; `None` if no node is shown.
    pub(crate) fn rows(&self, path: &Path, container: &Container) -> Option<Value> {
        let Container::Tree(tree) = container else { return None };
        let rows: Vec<Value> = tree.walk().map(|(depth, node)| self.row_of_node(path, depth, node)).collect();
        (!rows.is_empty()).then_some(Value::List(rows))
    }

    fn row_of_node(&self, path: &Path, depth: usize, node: NodeId) -> Value {
        let row = [
            ("data", self.node_data(path, node)),
            ("depth", Value::from(depth as i64)),
            ("id", id_of(node).into()),
        ];
        Value::Map(collect_small(row.map(|(key, value)| (key.to_owned(), value))))
    }

    /// The node in a row. `O(log n)`.
    pub(crate) fn row(&self, path: &Path, segment: &str) -> Option<NodeId> {
        let n = segment.parse().ok()?;
        self.tree_state(path)?.nodes().at_row(n)
    }

    pub(crate) fn row_value(&self, path: &Path, node: NodeId) -> Option<Value> {
        let tree = self.tree_state(path)?;
        Some(self.row_of_node(path, tree.nodes().depth(node)?, node))
    }

    /// The row of a node. `O(log n)`.
    pub(crate) fn row_of(&self, path: &Path, node: NodeId) -> Option<usize> {
        self.tree_state(path)?.nodes().row_of(node)
    }
}
