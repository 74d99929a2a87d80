//! Lists the ancestors of a node for its description, including those that the editor cannot show.

use std::sync::Arc;

use super::scope::Scope;
use super::wanted::Plan;
use crate::blocks::description::Parent;
use crate::blocks::first_form::needs_start;
use crate::blocks::node::Node;
use crate::blocks::tree::{ROOT, Source, Tree};

/// The stored ancestors of a node, outermost first.
fn parents<T>(
    tree: &Tree<T>,
    node: usize,
    parts: impl Fn(usize) -> (Arc<Node>, Vec<Arc<Node>>),
) -> Vec<Parent> {
    let opened = tree.opened_by(node).count();
    let unknown =
        |nodes: Vec<Arc<Node>>| nodes.into_iter().rev().map(|node| Parent { node, is_start: false });
    let mut parents: Vec<Parent> = unknown(parts(node).1).collect();
    for (level, above) in tree.ancestors(node).enumerate() {
        let (node, outer) = parts(above);
        parents.push(Parent {
            is_start: level < opened && needs_start(&node, tree[above].parent == ROOT),
            node,
        });
        parents.extend(unknown(outer));
    }
    parents.reverse();
    parents
}

pub(super) fn stored_parents(scope: &Scope<'_>, node: usize) -> Vec<Parent> {
    let tree = scope.tree();
    parents(tree, node, |node| {
        (
            Arc::clone(tree[node].data.stored.as_ref().unwrap_or(&tree[node].node)),
            tree[node].data.unknown.clone(),
        )
    })
}

/// The ancestors that a node names. They differ from [`stored_parents`] where two containers are shown as one, or one as two.
pub(super) fn named_parents(scope: &Scope<'_>, node: usize) -> Vec<Parent> {
    let (tree, mut parents) = (scope.tree(), stored_parents(scope, node));
    // A line that a container has taken in names fewer ancestors than it is shown in.
    if let Some(line) = tree[node].data.line.map(|line| scope.line(line))
        && line.parents.last().map(|named| named.node.id()) != parents.last().map(|shown| shown.node.id())
    {
        return line.parents.clone();
    }
    let mut outwards = parents.iter_mut().rev();
    for child in std::iter::once(node).chain(tree.ancestors(node)) {
        let Source { stored_parent, unknown, .. } = &tree[child].data;
        if let Some((parent, named)) = outwards.next().zip(stored_parent.as_ref())
            && parent.node.id() != named.id()
        {
            parent.node = Arc::clone(named);
        }
        // The hidden ancestors of this child come next, and they stay as they are.
        for _ in unknown {
            outwards.next();
        }
    }
    parents
}

pub(super) fn wanted_parents(tree: &Tree<Plan>, node: usize) -> Vec<Parent> {
    parents(tree, node, |node| (Arc::clone(&tree[node].node), tree[node].data.unknown.clone()))
}

/// The hidden ancestors that a wanted node gets below its parent. Those of its previous sibling are known.
pub(super) fn hidden_parents(
    tree: &Tree<Plan>,
    node: usize,
    previous: Option<usize>,
    scope: &Scope<'_>,
) -> Vec<Arc<Node>> {
    let mut hidden = hidden_at_place(tree, node, previous, scope);
    let stays = firsts(tree, node).last().is_some_and(|leaf| tree[leaf].data.is_in_place);
    let Some(origin) = tree[node].data.origin.filter(|_| stays) else { return hidden };

    // A node that is wrapped or lifted takes its own hidden ancestors along, unless they are now further out.
    for own in &scope.tree()[origin].data.unknown {
        let outer = tree.ancestors(node).flat_map(|above| &tree[above].data.unknown);
        if outer.chain(&hidden).all(|container| container.id() != own.id()) {
            hidden.push(Arc::clone(own));
        }
    }
    hidden
}

/// A node, its first child, and so on.
fn firsts(tree: &Tree<Plan>, node: usize) -> impl Iterator<Item = usize> {
    std::iter::successors(Some(node), |above| tree[*above].children.first().copied())
}

/// The hidden containers that are around the place of a wanted node in its stored parent.
fn hidden_at_place(
    tree: &Tree<Plan>,
    node: usize,
    previous: Option<usize>,
    scope: &Scope<'_>,
) -> Vec<Arc<Node>> {
    let stored = scope.tree();
    let parent = tree[node].parent;
    let Some(parent) = (if parent == ROOT { Some(ROOT) } else { tree[parent].data.origin }) else {
        return Vec::new();
    };
    let beside = || previous.map(|previous| tree[previous].data.unknown.clone()).unwrap_or_default();

    // A node that wraps others, or is lifted out of one, takes the place that its first stored part was in.
    let Some(origin) = firsts(tree, node).find_map(|first| tree[first].data.origin) else { return beside() };
    let place_of = |origin: usize| {
        std::iter::once(origin).chain(stored.ancestors(origin)).find(|above| stored[*above].parent == parent)
    };
    let place = place_of(origin);
    let mut own = place.map(|place| stored[place].data.unknown.clone()).unwrap_or_default();

    // A wrapper goes only inside the hidden containers that also hold its last part.
    let mut lasts = std::iter::successors(Some(node), |above| tree[*above].children.last().copied());
    if let Some(last) = lasts.find_map(|last| tree[last].data.origin).and_then(place_of) {
        own.retain(|container| stored[last].data.unknown.iter().any(|other| other.id() == container.id()));
    }
    if own.is_empty() && beside().is_empty()
        || firsts(tree, node).last().is_some_and(|leaf| tree[leaf].data.is_in_place)
    {
        return own;
    }

    // The node may have moved. It goes into a hidden container that is on both sides of it, and leaves one that is on neither.
    let outermost = |hidden: &[Arc<Node>]| hidden.first().map(|container| container.id().to_owned());
    let siblings = &tree[tree[node].parent].children;
    let next = siblings[siblings.partition_point(|other| *other <= node)..]
        .iter()
        .find_map(|next| tree[*next].data.origin);
    let sides = [outermost(&beside()), next.and_then(|next| outermost(&stored[next].data.unknown))];
    let shares =
        |other: &usize| Some(*other) != place && outermost(&stored[*other].data.unknown) == outermost(&own);
    if sides.contains(&outermost(&own)) || !own.is_empty() && !stored[parent].children.iter().any(shares) {
        own
    } else if sides[0] == sides[1] {
        beside()
    } else {
        Vec::new()
    }
}
