//! [`Wanted`]: the tree that a text is to have, with what is known about where its parts come from.

use std::ops::Range;
use std::sync::Arc;

use serde_json::Value as Json;

use super::scope::Scope;
use crate::blocks::edit::{Edit, GivenRow};
use crate::blocks::error::BlocksError;
use crate::blocks::format::ATOM;
use crate::blocks::inline::Content;
use crate::blocks::node::Node;
use crate::blocks::tree::{ROOT, Tree};

/// Characters of a stored row that stay, and where they are in the wanted content.
#[derive(Clone, Debug)]
pub(super) struct Kept {
    pub(super) row: usize,
    pub(super) range: Range<usize>,
    pub(super) at: usize,
}

#[derive(Default, Debug)]
pub(super) struct Plan {
    /// Whether the edit names the node. The others are as the outline has them.
    pub(super) is_given: bool,
    /// The node of the outline that this one continues.
    pub(super) origin: Option<usize>,
    /// The id, for a node without an origin.
    pub(super) id: String,
    /// The fields that its place in the tree gives it.
    pub(super) fields: Vec<(String, Option<Json>)>,
    /// Its ancestors below its parent that the editor cannot show.
    pub(super) unknown: Vec<Arc<Node>>,

    /// For a leaf: the stored row that it continues.
    pub(super) row: Option<usize>,
    /// The marks that its marker gets for the long attributes of its ancestors, as keys and values.
    pub(super) held: Vec<(String, String)>,
    /// Its content, unless that is all of the stored row.
    pub(super) content: Option<Content>,
    /// Sorted by their places in the content.
    pub(super) kept: Vec<Kept>,
    /// What the editor has said about those: an offset in the outline, one in the content, and a length.
    pub(super) hints: Vec<[usize; 3]>,
    /// Whether the editor has left the leaf, or some of its text, where it was. Otherwise it may have moved.
    pub(super) is_in_place: bool,
}

impl Plan {
    /// The stored row that the leaf starts with.
    pub(super) fn source(&self) -> Option<usize> {
        self.kept.first().map(|kept| kept.row).or(self.row)
    }

    /// The characters that the edit gives the leaf.
    pub(super) fn chars(&self) -> &[char] {
        self.content.as_ref().map_or(&[], |content| &content.chars)
    }

    /// How much the leaf counts when leaves disagree about what has stayed.
    pub(super) fn weight(&self) -> u64 {
        if self.is_in_place { 1 << 20 } else { 1 }
    }
}

#[derive(Debug)]
pub(super) struct Wanted {
    pub(super) tree: Tree<Plan>,
    /// The stored rows that the edit replaces.
    pub(super) window: Range<usize>,
    /// The leaves that it gives, in order.
    pub(super) given: Vec<usize>,
    /// See [`Edit::is_initial`].
    pub(super) is_initial: bool,
    /// The containers of the last leaf, outermost first.
    open: Vec<usize>,
}

impl Wanted {
    pub(super) fn new(edit: Edit, scope: &Scope<'_>) -> Result<Wanted, BlocksError> {
        let window = scope.own_rows(&edit.window);
        let mut wanted = Wanted {
            tree: Tree::default(),
            window: window.clone(),
            given: Vec::new(),
            open: Vec::new(),
            is_initial: edit.is_initial,
        };
        for row in 0..window.start {
            wanted.add_stored(scope, row);
        }
        let mut is_claimed = vec![false; window.end];
        for given in edit.rows {
            let was = given.was.and_then(|offset| scope.row_at(offset)).map(|(row, _)| row);
            let was = was.filter(|row| window.contains(row) && !is_claimed[*row]);
            if let Some(row) = was {
                is_claimed[row] = true;
            }
            wanted.add_given(given, was, scope)?;
        }
        for row in window.end..scope.rows().len() {
            wanted.add_stored(scope, row);
        }
        Ok(wanted)
    }

    fn add_stored(&mut self, scope: &Scope<'_>, row: usize) {
        let (tree, leaf) = (scope.tree(), scope.rows()[row]);
        let opened: Vec<usize> = tree.opened_by(leaf).collect();
        self.open.truncate(tree.ancestors(leaf).count() - opened.len());
        for container in opened.into_iter().rev() {
            let added = self
                .add(Arc::clone(&tree[container].node), Plan { origin: Some(container), ..Plan::default() });
            self.open.push(added);
        }
        let plan = Plan { origin: Some(leaf), row: Some(row), is_in_place: true, ..Plan::default() };
        self.add(Arc::clone(&tree[leaf].node), plan);
    }

    fn add_given(
        &mut self,
        given: GivenRow,
        was: Option<usize>,
        scope: &Scope<'_>,
    ) -> Result<(), BlocksError> {
        let GivenRow { continues, opens, node, content, is_moved, hints, .. } = given;
        self.open.truncate(continues);
        for container in opens {
            let added = self.add(container, Plan { is_given: true, ..Plan::default() });
            self.open.push(added);
        }
        let node = match (node, was) {
            (Some(node), _) if content.is_some() || was.is_some() => node,
            (None, Some(row)) => {
                let stored = scope.node_of(row);
                let mut node = Node::from_map(stored.markup());
                node.set(ATOM, stored.get(ATOM).cloned());
                Arc::new(node)
            }
            _ => return Err(BlocksError::Stale),
        };
        let is_in_place = was.is_some() && !is_moved;
        let leaf =
            self.add(node, Plan { is_given: true, row: was, content, hints, is_in_place, ..Plan::default() });
        self.given.push(leaf);
        Ok(())
    }

    fn add(&mut self, node: Arc<Node>, plan: Plan) -> usize {
        self.tree.add(self.open.last().copied().unwrap_or(ROOT), node, plan)
    }
}
