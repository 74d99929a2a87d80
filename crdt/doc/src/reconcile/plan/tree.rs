//! [`TreePlan`]: which node of a tree goes to each new row.

use crdt_core::Dot;
use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::tree::NodeId;

use super::Pair;
use super::by_value::ByValue;
use crate::api::edit::TreeMut;
use crate::matching::elements::{self, Sources};
use crate::reconcile::part::{Part, Row, node_data};
use crate::state::container::Container;
use crate::value::convert::node::Node;
use crate::value::{Scalar, id_of};

pub(crate) struct TreePlan<'a> {
    /// In depth-first order.
    pub(crate) slots: Vec<Slot<'a>>,
    /// The indices of the slots whose nodes need no move.
    pub(crate) staying: SortedSet<usize>,
}

/// A place in the new tree.
pub(crate) struct Slot<'a> {
    /// The node that goes there, which may be in the trash. `None` creates a node.
    pub(crate) node: Option<NodeId>,
    /// The index of the parent's slot.
    pub(crate) parent: Option<usize>,
    /// It lacks the old data, which can be read only once the node is out of the trash.
    pub(crate) data: Pair<'a>,
}

impl<'a> TreePlan<'a> {
    /// `None` unless rows are wanted.
    pub(crate) fn new(tree: &TreeMut<'_>, pair: Pair<'a>) -> Option<Self> {
        let slots = match pair {
            Pair::Guessed(_, Node::List(items, _)) => guessed(tree, items)?,
            Pair::Known(_, Part::Tree(rows)) => known(tree, rows),
            _ => return None,
        };
        Some(TreePlan { staying: staying(tree, &slots), slots })
    }
}

/// `None` unless every item is a row `{"id": .., "depth": .., "data": {..}}`, at most one level deeper than the last.
fn guessed<'a>(tree: &TreeMut<'_>, items: &'a [Node]) -> Option<Vec<Slot<'a>>> {
    let mut unmatched: SortedMap<String, NodeId> =
        shown_nodes(tree).into_iter().map(|node| (id_of(node), node)).collect();
    let mut slots = Vec::new();
    let mut ancestors = Vec::new();
    for (index, item) in items.iter().enumerate() {
        let Node::Map(fields, ..) = item else { return None };
        let data @ Node::Map(..) = fields.get("data")? else { return None };
        let Scalar::Int(depth) = fields.get("depth")?.as_scalar()? else { return None };
        let node = match fields.get("id") {
            Some(Node::Scalar(Scalar::Str(id), _)) => unmatched.remove(id.as_str()),
            Some(Node::Scalar(Scalar::Null, _)) | None => None,
            Some(_) => return None,
        };
        if fields.keys().any(|key| !["data", "depth", "id"].contains(&key.as_str())) {
            return None;
        }
        ancestors.truncate(usize::try_from(*depth).ok().filter(|depth| *depth <= ancestors.len())?);
        slots.push(Slot { node, parent: ancestors.last().copied(), data: Pair::Guessed(None, data) });
        ancestors.push(index);
    }
    Some(slots)
}

fn known<'a>(tree: &TreeMut<'_>, rows: &'a [Row]) -> Vec<Slot<'a>> {
    let path = tree.0.path();
    let nodes = tree.0.container().and_then(Container::tree);
    let exists = |node: &Dot| nodes.is_some_and(|nodes| nodes.parent_of(*node).is_some());
    // A node that was purged and restored has a new id.
    let listed: SortedSet<Dot> = rows.iter().map(|row| row.node).collect();
    let others = shown_nodes(tree).into_iter().filter(|node| !listed.contains(node));
    let mut equal = ByValue::new(others.map(|node| (node_data(tree.0.state(), &path, node).value(), node)));

    let mut slots = Vec::new();
    let mut ancestors = Vec::new();
    for (index, row) in rows.iter().enumerate() {
        ancestors.truncate(row.depth);
        let node = Some(row.node).filter(exists).or_else(|| equal.take(&row.data));
        slots.push(Slot { node, parent: ancestors.last().copied(), data: Pair::Known(None, &row.data) });
        ancestors.push(index);
    }
    slots
}

pub(crate) fn shown_nodes(tree: &TreeMut<'_>) -> Vec<NodeId> {
    tree.view().iter().flat_map(|view| view.walk()).map(|(_, node)| node).collect()
}

/// The slots whose nodes keep their parent and need no move among their siblings.
fn staying(tree: &TreeMut<'_>, slots: &[Slot<'_>]) -> SortedSet<usize> {
    let rows: SortedMap<NodeId, usize> = shown_nodes(tree).into_iter().zip(0..).collect();
    let mut siblings: SortedMap<Option<usize>, (Vec<usize>, Sources)> = SortedMap::new();
    for (index, slot) in slots.iter().enumerate() {
        let Some((node, row)) = slot.node.and_then(|node| rows.get_key_value(&node)) else { continue };
        let keeps_parent = match (slot.parent, tree.parent(*node)) {
            (Some(new), Some(parent)) => slots[new].node == Some(parent),
            (new, parent) => new.is_none() && parent.is_none(),
        };
        if keeps_parent {
            let (indices, order) = siblings.entry(slot.parent).or_default();
            indices.push(index);
            order.push(Some(*row));
        }
    }
    let mut stays = SortedSet::new();
    for (indices, order) in siblings.values() {
        let staying = indices.iter().zip(elements::staying(order)).filter(|(_, stays)| *stays);
        stays.extend(staying.map(|(index, _)| index));
    }
    stays
}
