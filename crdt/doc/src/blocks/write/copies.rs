//! Finds the fields in which the copies of a container disagree.
//!
//! Each line has a copy of its ancestors, and readers take a container from the first copy that they meet. The mark for a
//! changed field overrides all copies. If a concurrent edit has deleted every line with that mark, old and new copies are
//! left, and an edit that takes the first line away would show another one.

use crdt_core::internal::sorted::SortedSet;

use super::scope::Scope;
use super::wanted::Plan;
use crate::blocks::description::{Parent, parse_parents};
use crate::blocks::format::{PARENTS, split_time};
use crate::blocks::tree::{Source, Tree};

/// The fields of a container that a line which stays in it describes differently from how they are read. It finds none
/// if the container keeps all its lines in their order.
pub(super) fn disputed_fields(tree: &Tree<Plan>, container: usize, scope: &Scope<'_>) -> SortedSet<String> {
    let mut disputed = SortedSet::new();
    let Some(origin) = tree[container].data.origin else { return disputed };
    let leaves = tree.leaves(container);
    let kept = leaves.iter().filter_map(|leaf| tree[*leaf].data.origin);
    if kept.eq(scope.tree().leaves(origin)) {
        return disputed;
    }

    let source = &scope.tree()[origin].data;
    // The changed parents of the containers further in are copies too. Many lines have the same ones.
    let mut changed_parents = SortedSet::new();
    for line in leaves.iter().filter_map(|leaf| scope.line_of(tree[*leaf].data.row?)) {
        add_differences(&line.parents, source, &mut disputed);
        for (id, field, value) in line.head(scope.pieces()).fields() {
            if field == PARENTS && !id.is_empty() {
                changed_parents.insert(split_time(value).1);
            }
        }
    }
    for json in changed_parents {
        let parents = parse_parents(serde_json::from_str(json).ok());
        add_differences(&parents, source, &mut disputed);
    }
    disputed
}

/// Compares a container with its copy in a list of ancestors.
fn add_differences(parents: &[Parent], source: &Source, fields: &mut SortedSet<String>) {
    let Some(stored) = &source.stored else { return };
    let Some(depth) = parents.iter().position(|parent| parent.node.id() == stored.id()) else { return };
    let named_parent = parents[..depth].last().map(|parent| parent.node.id());
    if named_parent != source.stored_parent.as_ref().map(|parent| parent.id()) {
        fields.insert(PARENTS.to_owned());
    }

    let copy = &parents[depth].node;
    if copy == stored {
        return;
    }
    // A copy has only the key of a long attribute.
    let described = stored.described();
    for field in described.fields().chain(copy.fields()) {
        if copy.get(&field) != described.get(&field) {
            fields.insert(field);
        }
    }
}
