//! Reconciles a tree with rows in the form in which it is read: `{"id": .., "depth": .., "data": {..}}`.

use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::tree::{NodeId, Position};

use super::map;
use crate::api::edit::{MapMut, TreeMut};
use crate::matching::elements;
use crate::value::convert::node::{Absent, Node};
use crate::value::{Scalar, Value, id_of};

struct Row<'a> {
    id: Option<&'a str>,
    /// The index of the parent's row.
    parent: Option<usize>,
    data: (&'a map::Entries, &'a Absent),
}

/// `None` unless every item is a row, and is at most one level deeper than the row before it.
fn rows(items: &[Node]) -> Option<Vec<Row<'_>>> {
    let (mut rows, mut ancestors) = (Vec::new(), Vec::new());
    for (index, item) in items.iter().enumerate() {
        let Node::Map(fields, ..) = item else { return None };
        let Node::Map(data, absent, _) = fields.get("data")? else { return None };
        let Scalar::Int(depth) = fields.get("depth")?.as_scalar()? else { return None };
        let id = match fields.get("id") {
            Some(Node::Scalar(Scalar::Str(id), _)) => Some(id.as_str()),
            Some(Node::Scalar(Scalar::Null, _)) | None => None,
            Some(_) => return None,
        };
        if fields.keys().any(|key| !["data", "depth", "id"].contains(&key.as_str())) {
            return None;
        }
        ancestors.truncate(usize::try_from(*depth).ok().filter(|depth| *depth <= ancestors.len())?);
        rows.push(Row { id, parent: ancestors.last().copied(), data: (data, absent) });
        ancestors.push(index);
    }
    Some(rows)
}

/// Creates, moves, edits and removes nodes. Returns whether a node was removed, or `None` if the items are
/// not rows, in which case nothing has changed.
pub(super) fn reconcile(tree: &mut TreeMut<'_>, items: &[Node]) -> Option<bool> {
    let rows = rows(items)?;
    let mut unmatched: SortedMap<String, NodeId> =
        shown_nodes(tree).into_iter().map(|node| (id_of(node), node)).collect();
    let slot = |row: &Row<'_>| Slot { node: row.id.and_then(|id| unmatched.remove(id)), parent: row.parent };
    let slots: Vec<Slot> = rows.iter().map(slot).collect();
    Some(arrange(tree, &slots, &mut |data, index| {
        if let Value::Map(old) = data.value() {
            map::reconcile(data, &old, rows[index].data.0, rows[index].data.1);
        }
    }))
}

/// A place in the new tree.
pub(super) struct Slot {
    /// The node that goes there, which may be in the trash. `None` creates a node.
    pub(super) node: Option<NodeId>,
    /// The index of the parent's slot.
    pub(super) parent: Option<usize>,
}

pub(super) fn shown_nodes(tree: &TreeMut<'_>) -> Vec<NodeId> {
    tree.view().iter().flat_map(|view| view.walk()).map(|(_, node)| node).collect()
}

/// Gives the tree the nodes in `slots`, which are in depth-first order, and calls `write` with the data and the
/// slot of each. Returns whether a node was removed.
pub(super) fn arrange(
    tree: &mut TreeMut<'_>,
    slots: &[Slot],
    write: &mut dyn FnMut(&mut MapMut<'_>, usize),
) -> bool {
    let stays = staying(tree, slots);

    // Parents are placed before their children, so no move can form a cycle.
    let mut nodes: Vec<NodeId> = Vec::new();
    let mut last_child = SortedMap::new();
    for (index, slot) in slots.iter().enumerate() {
        let parent = slot.parent.map(|parent| nodes[parent]);
        let position = last_child.get(&parent).map_or(Position::First, |sibling| Position::After(*sibling));
        let node = slot.node.unwrap_or_else(|| tree.create(parent, position));
        if slot.node.is_some() && !stays.contains(&index) {
            tree.move_to(node, parent, position);
        }
        if let Some(mut data) = tree.data(node) {
            write(&mut data, index);
        }
        last_child.insert(parent, node);
        nodes.push(node);
    }

    // Removing a node also removes the nodes below it.
    let kept: SortedSet<_> = nodes.into_iter().collect();
    let removed: SortedSet<NodeId> =
        shown_nodes(tree).into_iter().filter(|node| !kept.contains(node)).collect();
    for node in &removed {
        if tree.parent(*node).is_none_or(|parent| !removed.contains(&parent)) {
            tree.remove(*node);
        }
    }
    !removed.is_empty()
}

/// The slots whose nodes keep their parent and need no move among their siblings.
fn staying(tree: &TreeMut<'_>, slots: &[Slot]) -> SortedSet<usize> {
    let rows: SortedMap<NodeId, usize> = shown_nodes(tree).into_iter().zip(0..).collect();
    let mut siblings: SortedMap<Option<usize>, (Vec<usize>, elements::Sources)> = SortedMap::new();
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
