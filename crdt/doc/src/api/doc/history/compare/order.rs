//! Finds the list elements and tree nodes that have to move between two states.

use crdt_core::Dot;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::tree::NodeId;

use crate::api::read::tree::TreeView;
use crate::changes::change::TreePatch;
use crate::matching::diff::longest_ascending;

/// The most items that can stay where they are, each with its index in `old` and in `new`, in order.
pub(super) fn kept(old: &[Dot], new: &[Dot]) -> Vec<(usize, usize)> {
    let old_index: SortedMap<Dot, usize> = old.iter().copied().zip(0..).collect();
    let common: Vec<(usize, usize)> =
        new.iter().zip(0..).filter_map(|(id, at_new)| Some((*old_index.get(id)?, at_new))).collect();
    longest_ascending(&common)
}

/// The patches that give `old` the nodes and the shape of `new`.
///
/// A node is placed before its children, so no move forms a cycle. Removals come last, when the nodes that remain
/// have left the removed ones.
pub(super) fn reshape(old: &TreeView<'_>, new: &TreeView<'_>) -> Vec<TreePatch> {
    // The children of each parent, as the patches so far have left them.
    let mut children: SortedMap<_, Vec<NodeId>> = SortedMap::new();
    old.walk().for_each(|(_, node)| children.entry(old.parent(node)).or_default().push(node));
    let mut patches = Vec::new();
    for parent in std::iter::once(None).chain(new.walk().map(|(_, node)| Some(node))) {
        let mut siblings = children.remove(&parent).unwrap_or_default();
        let wanted: Vec<NodeId> = new.children(parent).collect();
        let mut kept = kept(&siblings, &wanted).into_iter().peekable();
        let mut index = 0;
        for (at_new, node) in wanted.into_iter().enumerate() {
            if kept.next_if(|(_, kept)| *kept == at_new).is_some() {
                index += siblings.iter().skip(index).take_while(|sibling| **sibling != node).count() + 1;
                continue;
            }
            if old.contains(node) {
                let from = old.parent(node);
                let source = if from == parent { &mut siblings } else { children.entry(from).or_default() };
                if let Some(at) = source.iter().position(|sibling| *sibling == node) {
                    source.remove(at);
                    index -= usize::from(from == parent && at < index);
                }
                patches.push(TreePatch::Move { node, parent, index });
            } else {
                patches.push(TreePatch::Create { node, parent, index, data: new.data(node) });
            }
            siblings.insert(index, node);
            index += 1;
        }
    }
    let is_top_of_removed =
        |node: &NodeId| !new.contains(*node) && old.parent(*node).is_none_or(|up| new.contains(up));
    let removed = old.walk().map(|(_, node)| node).filter(is_top_of_removed);
    patches.extend(removed.map(|node| TreePatch::Remove { node }));
    patches
}
