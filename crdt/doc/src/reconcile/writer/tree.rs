//! Creates, moves, edits and removes the nodes of a tree.

use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::tree::{NodeId, Position};

use super::map;
use crate::api::edit::TreeMut;
use crate::reconcile::plan::{TreePlan, shown_nodes};

/// Returns whether a node was removed.
pub(super) fn apply(tree: &mut TreeMut<'_>, plan: &TreePlan<'_>) -> bool {
    // Parents are placed before their children, so no move can form a cycle.
    let mut nodes: Vec<NodeId> = Vec::new();
    let mut last_child = SortedMap::new();
    for (index, slot) in plan.slots.iter().enumerate() {
        let parent = slot.parent.map(|parent| nodes[parent]);
        let position = last_child.get(&parent).map_or(Position::First, |sibling| Position::After(*sibling));
        let node = slot.node.unwrap_or_else(|| tree.create(parent, position));
        if slot.node.is_some() && !plan.staying.contains(&index) {
            tree.move_to(node, parent, position);
        }
        if let Some(mut data) = tree.data(node) {
            map::edit_shown(&mut data, slot.data);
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
