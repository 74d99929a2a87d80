//! [`Tree`]: the lines, nested in their containers.

use std::ops::{Index, IndexMut, Range};
use std::sync::Arc;

use super::node::Node;

pub(super) const ROOT: usize = 0;

/// A node of a tree. One without children is a block of text, or an atom.
#[derive(Clone, Default, Debug)]
pub(super) struct Branch<T> {
    pub(super) node: Arc<Node>,
    pub(super) parent: usize,
    pub(super) children: Vec<usize>,
    pub(super) data: T,
}

/// Nodes that refer to each other by their numbers. The first is the root.
#[derive(Clone, Debug)]
pub(super) struct Tree<T>(Vec<Branch<T>>);

impl<T: Default> Default for Tree<T> {
    fn default() -> Self {
        Tree(vec![Branch::default()])
    }
}

impl<T> Index<usize> for Tree<T> {
    type Output = Branch<T>;

    fn index(&self, index: usize) -> &Branch<T> {
        &self.0[index]
    }
}

impl<T> IndexMut<usize> for Tree<T> {
    fn index_mut(&mut self, index: usize) -> &mut Branch<T> {
        &mut self.0[index]
    }
}

impl<T> Tree<T> {
    /// The numbers of the nodes but the root. A parent has a lower one than its children.
    pub(super) fn numbers(&self) -> Range<usize> {
        1..self.0.len()
    }

    pub(super) fn add(&mut self, parent: usize, node: Arc<Node>, data: T) -> usize {
        let added = self.0.len();
        self.0[parent].children.push(added);
        self.0.push(Branch { node, parent, children: Vec::new(), data });
        added
    }

    /// The ancestors but the root, innermost first.
    pub(super) fn ancestors(&self, index: usize) -> impl Iterator<Item = usize> + '_ {
        std::iter::successors(Some(self.0[index].parent), |above| Some(self.0[*above].parent))
            .take_while(|above| *above != ROOT)
    }

    /// The nodes without children in a node, in order.
    pub(super) fn leaves(&self, index: usize) -> Vec<usize> {
        let (mut leaves, mut pending) = (Vec::new(), vec![index]);
        while let Some(next) = pending.pop() {
            pending.extend(self.0[next].children.iter().rev());
            if self.0[next].children.is_empty() && next != ROOT {
                leaves.push(next);
            }
        }
        leaves
    }

    /// The ancestors of a node that start with it, innermost first.
    pub(super) fn opened_by(&self, index: usize) -> impl Iterator<Item = usize> + '_ {
        let mut child = index;
        self.ancestors(index).take_while(move |above| {
            self.0[*above].children.first() == Some(&std::mem::replace(&mut child, *above))
        })
    }

    /// Whether the children of a node are rows, and all their children are cells.
    pub(super) fn is_table(&self, index: usize) -> bool {
        let mut cells = self.0[index].children.iter().flat_map(|row| &self.0[*row].children).peekable();
        index != ROOT
            && cells.peek().is_some()
            && cells.all(|cell| !self.0[*cell].children.is_empty() && self.0[*cell].node.is_cell())
    }
}

/// Where a node that is shown comes from.
#[derive(Clone, Default, Debug)]
pub(super) struct Source {
    /// The node as it is stored; `None` if it only completes a table, or is a later part of a split list.
    pub(super) stored: Option<Arc<Node>>,
    /// Its stored parent. That is another than the one shown if two containers are shown as one, or one as two.
    pub(super) stored_parent: Option<Arc<Node>>,
    /// The ancestors between it and its parent that the editor cannot show.
    pub(super) unknown: Vec<Arc<Node>>,
    pub(super) line: Option<usize>,
}
