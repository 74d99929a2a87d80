//! Reconciles a tree with rows in the form in which it is read: `{"id": .., "depth": .., "data": {..}}`.

use std::collections::{BTreeMap, BTreeSet};

use super::{map, matching};
use crate::doc::convert::node::{Absent, Node};
use crate::doc::state::tree::id_of;
use crate::doc::{Scalar, TreeMut, Value};
use crate::types::tree::{NodeId, Position};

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
    let view = tree.0.doc().tree_view(tree.0.path().clone());
    let old: Vec<NodeId> = view.iter().flat_map(|view| view.walk()).map(|(_, node)| node).collect();
    let mut unmatched: BTreeMap<String, usize> =
        old.iter().enumerate().map(|(i, node)| (id_of(*node), i)).collect();
    let sources: matching::Sources = rows.iter().map(|row| unmatched.remove(row.id?)).collect();
    let stays = staying(tree, &old, &rows, &sources);

    // Parents are placed before their children, so no move can form a cycle.
    let mut nodes: Vec<NodeId> = Vec::new();
    let mut last_child = BTreeMap::new();
    for (index, row) in rows.iter().enumerate() {
        let parent = row.parent.map(|parent| nodes[parent]);
        let position = last_child.get(&parent).map_or(Position::First, |sibling| Position::After(*sibling));
        let node = match sources[index] {
            Some(from) => old[from],
            None => tree.create(parent, position),
        };
        if sources[index].is_some() && !stays.contains(&index) {
            tree.move_to(node, parent, position);
        }
        if let Value::Map(old_data) = tree.0.doc().node_data(tree.0.path(), node)
            && let Some(mut data) = tree.data(node)
        {
            map::reconcile(&mut data, &old_data, row.data.0, row.data.1);
        }
        last_child.insert(parent, node);
        nodes.push(node);
    }

    // Removing a node also removes the nodes below it.
    let removed: BTreeSet<NodeId> = unmatched.values().map(|from| old[*from]).collect();
    for node in &removed {
        if tree.parent(*node).is_none_or(|parent| !removed.contains(&parent)) {
            tree.remove(*node);
        }
    }
    Some(!removed.is_empty())
}

/// The rows whose nodes keep their parent and need no move among their siblings.
fn staying(
    tree: &TreeMut<'_>,
    old: &[NodeId],
    rows: &[Row<'_>],
    sources: &[Option<usize>],
) -> BTreeSet<usize> {
    let mut siblings: BTreeMap<Option<usize>, Vec<usize>> = BTreeMap::new();
    for (index, row) in rows.iter().enumerate() {
        let Some(from) = sources[index] else { continue };
        let keeps_parent = match (row.parent, tree.parent(old[from])) {
            (Some(new), Some(parent)) => sources[new].is_some_and(|from| old[from] == parent),
            (new, parent) => new.is_none() && parent.is_none(),
        };
        if keeps_parent {
            siblings.entry(row.parent).or_default().push(index);
        }
    }
    let mut stays = BTreeSet::new();
    for rows in siblings.values() {
        let order: matching::Sources = rows.iter().map(|index| sources[*index]).collect();
        stays.extend(
            rows.iter().zip(matching::staying(&order)).filter(|(_, stays)| *stays).map(|(row, _)| row),
        );
    }
    stays
}
