//! Writes the fields that have changed, each as one mark, and the descriptions on the markers that stay.
//!
//! A description is a copy that suffices to show its block. Changed fields override it, so it is rewritten only for
//! readers that do not know those, and with the lowest priority.

use std::sync::Arc;

use crdt_core::util::sort::LeanSort;
use crdt_core::util::sorted::{SortedMap, SortedSet};
use serde_json::Value as Json;

use super::anchors::{add_late_end, exactly, put};
use super::wanted::{Plan, Wanted};
use crate::api::edit::{Priority, TextMut};
use crate::blocks::format::{
    BLOCK, Description, ID, JOINS, Node, PARENTS, Parent, field_key, parents_to_json, split_time,
};
use crate::blocks::outline::Outline;
use crate::blocks::pieces::{Kind, Piece};
use crate::blocks::tree::{ROOT, Source, Tree};

/// The descriptions in a larger container do not follow its attributes, so that changing one stays a small edit.
const MAX_FOLLOWING_ROWS: usize = 16;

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
            is_start: level < opened && (tree[above].parent != ROOT || !node.is(JOINS)),
            node,
        });
        parents.extend(unknown(outer));
    }
    parents.reverse();
    parents
}

pub(super) fn stored_parents(outline: &Outline, node: usize) -> Vec<Parent> {
    let tree = outline.tree();
    parents(tree, node, |node| {
        (
            Arc::clone(tree[node].data.stored.as_ref().unwrap_or(&tree[node].node)),
            tree[node].data.unknown.clone(),
        )
    })
}

/// The ancestors that a node names. They differ from [`stored_parents`] where two containers are shown as one, or one as two.
fn named_parents(outline: &Outline, node: usize) -> Vec<Parent> {
    let (tree, mut parents) = (outline.tree(), stored_parents(outline, node));
    let mut outwards = parents.iter_mut().rev();
    for child in std::iter::once(node).chain(tree.ancestors(node)) {
        let Source { stored_parent, unknown, .. } = &tree[child].data;
        if let Some((parent, named)) = outwards.next().zip(stored_parent.as_ref())
            && parent.node.id() != named.id()
        {
            parent.node = Arc::clone(named);
        }
        outwards.by_ref().take(unknown.len()).for_each(drop);
    }
    parents
}

pub(super) fn wanted_parents(tree: &Tree<Plan>, node: usize) -> Vec<Parent> {
    parents(tree, node, |node| (Arc::clone(&tree[node].node), tree[node].data.unknown.clone()))
}

/// Gives the rows in the first stored form their ids and ends. It changes nothing that is shown, and no position.
pub(super) fn upgrade(text: &mut TextMut<'_>, outline: &Outline) {
    let rows = if outline.is_outdated() { outline.rows() } else { &[] };
    for (row, node) in rows.iter().enumerate() {
        let Some(line) = outline.line_of(row).filter(|line| line.is_outdated) else { continue };
        let Piece { range, head, .. } = &outline.pieces()[line.pieces[0]];
        let marker = exactly(text, &(range.start..range.start + 1));
        text.without_undo(|text| {
            put(
                text,
                BLOCK,
                Some(&Description::format(&line.node, &stored_parents(outline, *node))),
                marker,
                Priority::Lowest,
            );
            for (_, field, _) in head.fields().filter(|(id, ..)| id.is_empty()) {
                put(text, &field_key("", field), None, marker, Priority::Lowest);
            }
        });
        outline
            .ranges(row)
            .last()
            .into_iter()
            .for_each(|last| add_late_end(text, last.end, line.node.family()));
    }
}

/// A field that gets another value. An empty string removes it.
struct Change {
    field: String,
    old: String,
    new: String,
    /// Whether it is shown as before. The edit then only settles what concurrent edits have left open.
    is_repair: bool,
}

/// Gives the wanted nodes all their fields, and writes those that differ from the stored ones. Returns for each node
/// whether it has such a field.
pub(super) fn write(text: &mut TextMut<'_>, outline: &Outline, wanted: &mut Wanted) -> Vec<bool> {
    let tree = &mut wanted.tree;
    let mut holders: SortedMap<(&str, &str), Vec<usize>> = SortedMap::new();
    for (index, piece) in outline.pieces().iter().enumerate() {
        piece
            .head
            .fields()
            .filter(|(id, ..)| !id.is_empty())
            .for_each(|(id, field, _)| holders.entry((id, field)).or_default().push(index));
    }
    let mut has_changed = vec![false; tree.numbers().end];
    // Whether the descriptions in a node may be out of date.
    let mut is_touched = has_changed.clone();
    let mut last_child = vec![None; tree.numbers().end];
    for node in tree.numbers() {
        let previous = last_child[tree[node].parent].replace(node);
        complete(tree, node, previous, outline);
        let changes = changes(tree, node, outline);
        let (branch, is_leaf) = (&tree[node], tree[node].children.is_empty());
        let is_stored = branch.data.origin.is_some_and(|origin| outline.tree()[origin].data.stored.is_some());
        has_changed[node] = !changes.is_empty();
        is_touched[node] = is_touched[branch.parent] || !is_stored;

        if is_leaf {
            let line = branch.data.row.and_then(|row| outline.line_of(row));
            let Some(first) = line
                .map(|line| line.pieces[0])
                .filter(|first| outline.pieces()[*first].head.kind == Kind::Marked)
            else {
                continue;
            };
            let Piece { range, head, .. } = &outline.pieces()[first];
            // A line of a plain text stays one until it needs a description.
            let is_described = head.get(BLOCK).is_some();
            let has_other_starts = || {
                let starts =
                    |parents: &[Parent]| parents.iter().map(|parent| parent.is_start).collect::<Vec<_>>();
                branch.data.is_given
                    && starts(&head.description.parents) != starts(&wanted_parents(tree, node))
            };
            if has_changed[node] || is_described && (is_touched[node] || has_other_starts()) {
                let description = Description::format(&branch.node, &wanted_parents(tree, node));
                if head.get(BLOCK) != Some(&description) {
                    put(
                        text,
                        BLOCK,
                        Some(&description),
                        exactly(text, &(range.start..range.start + 1)),
                        Priority::Lowest,
                    );
                }
            }
            changes.iter().for_each(|change| write_change(text, outline, "", change, vec![first]));
        } else if !is_stored {
            // A cell that is added again has its former id, and must not get its former fields.
            let id = branch.node.id();
            for ((_, field), pieces) in holders.range((id, "")..).take_while(|((other, _), _)| *other == id) {
                for piece in pieces {
                    put(
                        text,
                        &field_key(id, field),
                        None,
                        exactly(text, &outline.pieces()[*piece].range),
                        Priority::Now,
                    );
                }
            }
        } else if has_changed[node] {
            let lines =
                tree.leaves(node).into_iter().filter_map(|leaf| outline.line_of(tree[leaf].data.row?));
            let own: Vec<usize> = lines.flat_map(|line| line.pieces.iter().copied()).collect();
            is_touched[node] |=
                own.len() <= MAX_FOLLOWING_ROWS || changes.iter().any(|change| !change.field.contains('.'));
            for change in &changes {
                let others = holders.get(&(branch.node.id(), &change.field)).into_iter().flatten();
                write_change(
                    text,
                    outline,
                    branch.node.id(),
                    change,
                    own.iter().chain(others).copied().collect(),
                );
            }
        }
    }
    has_changed
}

/// Changed fields, each as the id of its container, its name and the value of its mark.
pub(super) type Fields<'a> = SortedSet<(&'a str, &'a str, &'a str)>;

/// The changed fields that the outline has read, of the containers that the edit leaves as they were.
pub(super) fn lasting_fields<'a>(
    outline: &'a Outline,
    tree: &Tree<Plan>,
    has_changed: &[bool],
) -> Fields<'a> {
    let containers = tree.numbers().filter(|node| !has_changed[*node] && !tree[*node].children.is_empty());
    let stored = containers.filter_map(|node| outline.tree()[tree[node].data.origin?].data.stored.as_ref());
    let ids: SortedSet<&str> = stored.map(|node| node.id()).collect();
    outline
        .pieces()
        .iter()
        .flat_map(|piece| piece.head.fields())
        .filter(|(id, ..)| ids.contains(id))
        .collect()
}

/// Replaces the node that an edit has given with the one to store. Its parent and its previous sibling are complete.
fn complete(tree: &mut Tree<Plan>, node: usize, previous: Option<usize>, outline: &Outline) {
    let stored = outline.tree();
    let parent = tree[node].parent;
    let parent_origin = if parent == ROOT { Some(ROOT) } else { tree[parent].data.origin };
    let unknown_if_here = |origin: usize| {
        (Some(stored[origin].parent) == parent_origin).then(|| stored[origin].data.unknown.clone())
    };
    let unknown = match tree[node].data.origin {
        Some(origin) => unknown_if_here(origin),
        // A new node stays inside the unknown ancestors of what it wraps, or else of the node before it.
        None => tree[node]
            .children
            .first()
            .and_then(|child| unknown_if_here(tree[*child].data.origin?))
            .or_else(|| Some(tree[previous?].data.unknown.clone())),
    };
    let branch = &mut tree[node];
    branch.data.unknown = unknown.unwrap_or_default();
    branch.node = match branch.data.origin.map(|origin| &stored[origin].node) {
        Some(shown) if branch.data.is_given => Arc::new(outline.schema().update(shown, &branch.node)),
        // A cell outside the edit may have got another origin, which gives it only its id.
        Some(shown) if shown.id() == branch.node.id() => Arc::clone(&branch.node),
        Some(shown) => Arc::new(branch.node.with(ID, shown.id())),
        None => Arc::new(branch.node.with(ID, &*branch.data.id)),
    };
    for (field, value) in &branch.data.fields {
        Arc::make_mut(&mut branch.node).set(field, value.clone());
    }
    if tree[node].children.is_empty() {
        return;
    }
    let (own, previous) = (&tree[node].node, previous.map(|previous| &tree[previous].node));
    if tree[node].data.origin.is_none() {
        // An item of a list is its first child or follows another item, and never joins one.
        if previous.map_or(parent == ROOT, |previous| previous.kind() != own.kind()) && !tree.is_table(node) {
            tree[node].node = Arc::new(own.with(JOINS, true));
        }
    } else if own.is(JOINS) && previous.is_some_and(|previous| previous.has_same_markup(own)) {
        tree[node].node = Arc::new(own.with(JOINS, false));
        tree[node].data.is_given = true;
    }
}

fn changes(tree: &Tree<Plan>, node: usize, outline: &Outline) -> Vec<Change> {
    let (branch, mut changes) = (&tree[node], Vec::new());
    let Some((origin, shown)) = branch.data.origin.map(|origin| (origin, &outline.tree()[origin])) else {
        return changes;
    };
    let Some(stored) = &shown.data.stored else { return changes };
    if (branch.data.is_given || !branch.data.fields.is_empty()) && *stored != branch.node {
        let json = |value: Option<&Json>| value.map(Json::to_string).unwrap_or_default();
        for field in stored.fields().chain(branch.node.fields()).collect::<SortedSet<_>>() {
            let (old, new) = (stored.get(&field), branch.node.get(&field));
            if old != new {
                changes.push(Change {
                    old: json(old),
                    new: json(new),
                    is_repair: shown.node.get(&field) == new,
                    field,
                });
            }
        }
    }
    let parent = branch.data.unknown.last().unwrap_or(&tree[branch.parent].node).id();
    if shown.data.stored_parent.as_ref().map_or("", |parent| parent.id()) != parent {
        let [old, new] = [named_parents(outline, origin), wanted_parents(tree, node)]
            .map(|parents| parents_to_json(&parents).to_string());
        changes.push(Change {
            field: PARENTS.to_owned(),
            old,
            new,
            is_repair: outline.tree()[shown.parent].node.id() == parent,
        });
    }
    changes
}

/// Writes a field over the starts of these pieces, with one mark for each run of them.
fn write_change(text: &mut TextMut<'_>, outline: &Outline, id: &str, change: &Change, mut hosts: Vec<usize>) {
    let (key, pieces) = (field_key(id, &change.field), outline.pieces());
    hosts.lean_sort_unstable();
    let (old, new) = if id.is_empty() {
        (change.old.clone(), change.new.clone())
    } else {
        let last = hosts
            .iter()
            .filter_map(|piece| pieces[*piece].head.get(&key))
            .map(|value| split_time(value).0)
            .max()
            .unwrap_or(0);
        let time = last.saturating_add(1).max(if change.is_repair { 0 } else { text.time() });
        (format!("{last} {}", change.old), format!("{time} {}", change.new))
    };
    for run in hosts.chunk_by(|a, b| b - a <= 1) {
        let last = &pieces[run[run.len() - 1]];
        let end = if last.head.kind == Kind::Marked { last.range.start + 1 } else { last.range.end };
        let anchors = exactly(text, &(pieces[run[0]].range.start..end));
        // An undo must leave the old value here, because a description may have copied the new one by then.
        if outline.is_outdated() || run.iter().any(|piece| pieces[*piece].head.get(&key) != Some(&old)) {
            text.without_undo(|text| put(text, &key, Some(&old), anchors, Priority::Lowest));
        }
        put(text, &key, Some(&new), anchors, if change.is_repair { Priority::Lowest } else { Priority::Now });
    }
}
