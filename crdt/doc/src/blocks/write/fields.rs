//! Writes the fields that have changed, each as one mark, and the descriptions on the markers that stay.
//!
//! A description is a copy that suffices to show its block, and changed fields override it. No field tells which
//! containers a block starts, so the description is written again when that changes, with the lowest priority.

use std::sync::Arc;

use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::SortedSet;
use serde_json::Value as Json;

use super::ancestors::{hidden_parents, named_parents, wanted_parents};
use super::copies::disputed_fields;
use super::holders::Holders;
use super::scope::Scope;
use super::wanted::{Plan, Wanted};
use crate::api::edit::{Priority, TextMut};
use crate::blocks::anchors::{exactly, put};
use crate::blocks::description::{Description, Parent, parents_to_json};
use crate::blocks::first_form::without_starts;
use crate::blocks::format::{BLOCK, ID, JOINS, PARENTS, field_key, split_time};
use crate::blocks::node::{Node, attr_field};
use crate::blocks::pieces::{Kind, Piece};
use crate::blocks::tree::{ROOT, Tree};
use crate::text::Cursor;

/// A field that gets another value. An empty string removes it.
struct Change {
    field: String,
    old: String,
    new: String,
    /// Whether it is shown as before. The edit then only settles what concurrent edits have left open.
    is_repair: bool,
}

/// Gives the wanted nodes all their fields, and writes those that differ from the stored ones. Returns for each node
/// whether a field of it has been written.
pub(super) fn write(text: &mut TextMut<'_>, scope: &Scope<'_>, wanted: &mut Wanted) -> Vec<bool> {
    let mut writer = FieldWriter { text, scope, holders: Holders::new(scope, wanted) };
    let tree = &mut wanted.tree;
    let mut has_changed = vec![false; tree.numbers().end];
    // Whether the blocks in a node may start other containers than before.
    let mut is_touched = has_changed.clone();
    let mut last_child = vec![None; tree.numbers().end];
    for node in tree.numbers() {
        let previous = last_child[tree[node].parent].replace(node);
        complete(tree, node, previous, scope);
        decide_joins(tree, node, previous, wanted.is_initial);
        let disputed = writer.unmarked_disputes(tree, node);
        let changes = changes(tree, node, scope, &disputed);
        let is_stored =
            tree[node].data.origin.is_some_and(|origin| scope.tree()[origin].data.stored.is_some());
        has_changed[node] = !changes.is_empty();
        is_touched[node] = is_touched[tree[node].parent] || !is_stored;

        if tree[node].children.is_empty() {
            writer.write_leaf(tree, node, &changes, is_touched[node]);
            continue;
        }
        if !is_stored {
            writer.remove_fields(tree[node].node.id());
        } else if has_changed[node] {
            let own = writer.kept_pieces(tree, node);
            is_touched[node] |= changes.iter().any(|change| !change.field.contains('.'));
            for change in &changes {
                let id = tree[node].node.id();
                let hosts = [&own, writer.holders.of(id, &change.field)].concat();
                let value = write_change(writer.text, scope, id, change, hosts);
                let key = field_key(id, &change.field);
                writer.hold_if_unmarked(tree, node, key, value);
            }
        }
        let mut written: Vec<String> = changes.into_iter().map(|change| change.field).collect();
        if is_stored {
            let copied = writer.keep_fields(tree, node, &written);
            has_changed[node] |= !copied.is_empty();
            written.extend(copied);
        }
        if !wanted.is_initial {
            writer.hold_long_attrs(tree, node, is_stored, &written);
        }
    }
    has_changed
}

struct FieldWriter<'a, 'text> {
    text: &'a mut TextMut<'text>,
    scope: &'a Scope<'a>,
    holders: Holders<'a>,
}

impl FieldWriter<'_, '_> {
    /// The fields of a container whose copies disagree, and that no mark overrides.
    fn unmarked_disputes(&self, tree: &Tree<Plan>, node: usize) -> SortedSet<String> {
        if tree[node].children.is_empty() {
            return SortedSet::new();
        }
        let disputed = disputed_fields(tree, node, self.scope).into_iter();
        disputed.filter(|field| self.holders.of(tree[node].node.id(), field).is_empty()).collect()
    }

    /// The pieces of the stored lines that stay in a container.
    fn kept_pieces(&self, tree: &Tree<Plan>, container: usize) -> Vec<usize> {
        let lines =
            tree.leaves(container).into_iter().filter_map(|leaf| self.scope.line_of(tree[leaf].data.row?));
        lines.flat_map(|line| line.pieces.iter().copied()).collect()
    }

    /// The piece with the marker that a leaf keeps.
    fn marked_piece(&self, leaf: &Plan) -> Option<usize> {
        let first = self.scope.line_of(leaf.row?)?.pieces[0];
        (self.scope.pieces()[first].head.kind == Kind::Marked).then_some(first)
    }

    /// Gives the mark for a changed field to a new marker, if the container keeps no line that is sure to carry it.
    ///
    /// The new descriptions have the right value, but readers may meet an older copy of the container first. The changed
    /// `parents` of a container inside it are such a copy, and their mark can outlast all lines that were there.
    fn hold_if_unmarked(&self, tree: &mut Tree<Plan>, container: usize, key: String, value: String) {
        let leaves = tree.leaves(container);
        // The remains of a deleted block have no marker, and the edit may replace all their characters.
        let is_lasting = |leaf: &Plan| {
            let is_untouched =
                !leaf.is_given && leaf.row.is_some_and(|row| self.scope.line_of(row).is_some());
            is_untouched || self.marked_piece(leaf).is_some()
        };
        if leaves.iter().any(|leaf| is_lasting(&tree[*leaf].data)) {
            return;
        }
        if let Some(host) = leaves.into_iter().find(|leaf| tree[*leaf].data.is_given) {
            tree[host].data.held.push((key, value));
        }
    }

    /// Writes on the marker of a leaf, if it keeps one. A new marker gets a complete description instead.
    fn write_leaf(&mut self, tree: &Tree<Plan>, leaf: usize, changes: &[Change], is_touched: bool) {
        let (node, plan) = (&tree[leaf].node, &tree[leaf].data);
        let line = plan.row.and_then(|row| self.scope.line_of(row));
        let Some((line, first)) = line.zip(self.marked_piece(plan)) else { return };
        let Piece { range, head, .. } = &self.scope.pieces()[first];
        let marker = range.start..range.start + 1;
        // The edit may have made the leaf the first in one of its containers, or a later one.
        let opened = plan.origin.map_or(0, |origin| self.scope.tree().opened_by(origin).count());
        if is_touched || !changes.is_empty() || plan.is_given && opened != tree.opened_by(leaf).count() {
            let parents = wanted_parents(tree, leaf);
            // A line of a plain text stays one until it needs a description.
            let is_due = if head.get(BLOCK).is_none() {
                !changes.is_empty()
            } else {
                // Changed parents hide those of the description. The upgrade of a line has removed its changed fields.
                let is_overridden = !line.is_outdated && head.has_changed(PARENTS)
                    || changes.iter().any(|change| change.field == PARENTS);
                !is_overridden
                    && !started(&line.parents).eq(started(&parents))
                    && !repeats_long_attr(node, &parents)
            };
            if is_due {
                let description = Description::format(node, &parents);
                put(self.text, BLOCK, Some(&description), exactly(self.text, &marker), Priority::Lowest);
            }
        }
        for change in changes {
            write_change(self.text, self.scope, "", change, vec![first]);
        }
        for (key, value) in &plan.held {
            self.text
                .without_undo(|text| put(text, key, Some(value), exactly(text, &marker), Priority::Lowest));
        }
    }

    /// Copies each changed field whose mark the edit may delete to the lines that stay, and returns those fields. A line
    /// from a concurrent edit has an older value in its description or in a mark, and that value would come back.
    fn keep_fields(&mut self, tree: &mut Tree<Plan>, container: usize, changed: &[String]) -> Vec<String> {
        let node = Arc::clone(&tree[container].node);
        let (id, pieces) = (node.id(), self.scope.pieces());
        let mut copied = Vec::new();
        for (field, holders) in self.holders.fields(id) {
            if changed.iter().any(|changed| changed == field) {
                continue;
            }
            let Some(value) = self.holders.value_at_risk(id, field) else { continue };
            let key = field_key(id, field);
            self.hold_if_unmarked(tree, container, key.clone(), value.to_owned());
            let mut hosts = self.kept_pieces(tree, container);
            hosts.extend(holders);
            hosts.retain(|piece| pieces[*piece].head.get(&key) != Some(value));
            if hosts.is_empty() {
                continue;
            }
            // The copy keeps its time and has the lowest priority, so that it gives way to a concurrent change.
            for anchors in anchors_over_starts(self.text, pieces, hosts) {
                put(self.text, &key, Some(value), anchors, Priority::Lowest);
            }
            copied.push(field.to_owned());
        }
        copied
    }

    /// A cell that is added again has its former id, and must not get its former fields.
    fn remove_fields(&mut self, id: &str) {
        for (field, pieces) in self.holders.fields(id) {
            for piece in pieces {
                let anchors = exactly(self.text, &self.scope.pieces()[*piece].range);
                put(self.text, &field_key(id, field), None, anchors, Priority::Now);
            }
        }
    }

    /// Sees to it that each long attribute of a container is in a mark on one of its markers, so that descriptions can
    /// leave it out.
    fn hold_long_attrs(&self, tree: &mut Tree<Plan>, container: usize, is_stored: bool, written: &[String]) {
        let node = Arc::clone(&tree[container].node);
        for name in node.long_attrs() {
            let field = attr_field(&name);
            let is_changed = written.contains(&field);
            let leaves = tree.leaves(container);
            let has_marker = |leaf: &usize| self.marked_piece(&tree[*leaf].data).is_some();
            // Descriptions that have copies already keep them, until one more would be needed.
            if is_stored && !is_changed && !node.is_held(&name) && leaves.iter().all(has_marker) {
                continue;
            }
            let holders = if is_stored { self.holders.of(node.id(), &field) } else { &[] };
            let mut markers = leaves.iter().filter_map(|leaf| self.marked_piece(&tree[*leaf].data));
            let key = field_key(node.id(), &field);
            let is_on_new_marker =
                leaves.iter().flat_map(|leaf| &tree[*leaf].data.held).any(|(held, _)| *held == key);
            if !is_on_new_marker && !markers.any(|piece| is_changed || holders.contains(&piece)) {
                let Some(host) = leaves.iter().find(|leaf| has_marker(leaf) || tree[**leaf].data.is_given)
                else {
                    continue;
                };
                let time = latest_time(self.scope.pieces(), holders, &key).saturating_add(1);
                let value = format!("{time} {}", node.attr(&name).unwrap_or(&Json::Null));
                tree[*host].data.held.push((key, value));
            }
            Arc::make_mut(&mut tree[container].node).hold(&name);
        }
    }
}

/// The ids of the containers in which a block is the first. After a merge, readers keep it there.
fn started(parents: &[Parent]) -> impl Iterator<Item = &str> {
    parents.iter().filter(|parent| parent.is_start).map(|parent| parent.node.id())
}

/// Whether a description would send a long attribute again, which costs more than its starts are worth.
fn repeats_long_attr(leaf: &Node, parents: &[Parent]) -> bool {
    let copies_long = |node: &Node| node.long_attrs().iter().any(|name| !node.is_held(name));
    copies_long(leaf) || parents.iter().any(|parent| copies_long(&parent.node))
}

/// The latest time in the marks that these pieces have for a field of a container.
fn latest_time(pieces: &[Piece], holders: &[usize], key: &str) -> u64 {
    let values = holders.iter().filter_map(|piece| pieces[*piece].head.get(key));
    values.map(|value| split_time(value).0).max().unwrap_or(0)
}

/// Changed fields, each as the id of its container, its name and the value of its mark.
pub(super) type Fields<'a> = SortedSet<(&'a str, &'a str, &'a str)>;

/// The changed fields that the outline has read, of the containers that the edit leaves as they were.
pub(super) fn lasting_fields<'a>(
    scope: &'a Scope<'a>,
    tree: &Tree<Plan>,
    has_changed: &[bool],
) -> Fields<'a> {
    let containers = tree.numbers().filter(|node| !has_changed[*node] && !tree[*node].children.is_empty());
    let stored = containers.filter_map(|node| scope.tree()[tree[node].data.origin?].data.stored.as_ref());
    let ids: SortedSet<&str> = stored.map(|node| node.id()).collect();
    scope
        .pieces()
        .iter()
        .filter(|piece| piece.head.holds_fields)
        .flat_map(|piece| piece.head.fields())
        .filter(|(id, ..)| ids.contains(id))
        .collect()
}

/// Replaces the node that an edit has given with the one to store. Its parent and its previous sibling are complete.
fn complete(tree: &mut Tree<Plan>, node: usize, previous: Option<usize>, scope: &Scope<'_>) {
    let stored = scope.tree();
    let unknown = hidden_parents(tree, node, previous, scope);
    let branch = &mut tree[node];
    branch.data.unknown = unknown;
    branch.node = match branch.data.origin.map(|origin| &stored[origin].node) {
        Some(shown) if branch.data.is_given => Arc::new(scope.schema().update(shown, &branch.node)),
        // A cell outside the edit may have got another origin, which gives it only its id.
        Some(shown) if shown.id() == branch.node.id() => Arc::clone(&branch.node),
        Some(shown) => Arc::new(branch.node.with(ID, shown.id())),
        None => Arc::new(branch.node.with(ID, &*branch.data.id)),
    };
    for (field, value) in &branch.data.fields {
        Arc::make_mut(&mut branch.node).set(field, value.clone());
    }
}

/// A new list joins one that another user makes before it. A container that this user leaves behind an equal one does not.
fn decide_joins(tree: &mut Tree<Plan>, node: usize, previous: Option<usize>, is_initial: bool) {
    if tree[node].children.is_empty() {
        return;
    }
    let (own, previous) = (&tree[node].node, previous.map(|previous| &tree[previous].node));
    if tree[node].data.origin.is_none() {
        // Initial content has the flag on other containers too, as it has in the released packages.
        let is_first = previous.map_or(tree[node].parent == ROOT, |previous| previous.kind() != own.kind());
        if is_first && (own.is_list() || is_initial && !tree.is_table(node)) {
            tree[node].node = Arc::new(own.with(JOINS, true));
        }
    } else if own.is(JOINS) && previous.is_some_and(|previous| previous.has_same_markup(own)) {
        Arc::make_mut(&mut tree[node].node).take(JOINS);
        tree[node].data.is_given = true;
    }
}

/// A `disputed` field is written even if it keeps its value, so that it no longer depends on which line comes first.
fn changes(tree: &Tree<Plan>, node: usize, scope: &Scope<'_>, disputed: &SortedSet<String>) -> Vec<Change> {
    let (branch, mut changes) = (&tree[node], Vec::new());
    let Some((origin, shown)) = branch.data.origin.map(|origin| (origin, &scope.tree()[origin])) else {
        return changes;
    };
    let Some(stored) = &shown.data.stored else { return changes };
    let json = |value: Option<&Json>| value.map(Json::to_string).unwrap_or_default();
    if (branch.data.is_given || !branch.data.fields.is_empty()) && *stored != branch.node {
        for field in stored.fields().chain(branch.node.fields()).collect::<SortedSet<_>>() {
            let (old, new) = (stored.get(&field), branch.node.get(&field));
            if old != new {
                changes.push(Change {
                    old: json(old),
                    new: json(new),
                    is_repair: field == JOINS || shown.node.get(&field) == new,
                    field,
                });
            }
        }
    }
    for field in disputed.iter().filter(|field| *field != PARENTS) {
        if changes.iter().all(|change| change.field != *field) {
            let value = json(stored.get(field));
            changes.push(Change { field: field.clone(), old: value.clone(), new: value, is_repair: true });
        }
    }
    let parent = branch.data.unknown.last().unwrap_or(&tree[branch.parent].node).id();
    let stored_parent = shown.data.stored_parent.as_ref().map_or("", |parent| parent.id());
    if stored_parent != parent || disputed.contains(PARENTS) {
        let [old, new] = [named_parents(scope, origin), wanted_parents(tree, node)]
            .map(|parents| parents_to_json(&without_starts(parents)).to_string());
        changes.push(Change {
            field: PARENTS.to_owned(),
            old,
            new,
            is_repair: scope.tree()[shown.parent].node.id() == parent,
        });
    }
    changes
}

/// Writes a field over the starts of these pieces, and returns the value of its mark.
fn write_change(
    text: &mut TextMut<'_>,
    scope: &Scope<'_>,
    id: &str,
    change: &Change,
    hosts: Vec<usize>,
) -> String {
    let (key, pieces) = (field_key(id, &change.field), scope.pieces());
    let (old, new) = if id.is_empty() {
        (change.old.clone(), change.new.clone())
    } else {
        let last = latest_time(pieces, &hosts, &key);
        let time = last.saturating_add(1).max(if change.is_repair { 0 } else { text.time() });
        (format!("{last} {}", change.old), format!("{time} {}", change.new))
    };
    let priority = if change.is_repair { Priority::Lowest } else { Priority::Now };
    for anchors in anchors_over_starts(text, pieces, hosts) {
        // An undo must leave the old value here, because a description may have copied the new one by then.
        text.change_mark(&key, [&old, &new], anchors, priority);
    }
    new
}

/// The anchors of one mark for each run of these pieces.
fn anchors_over_starts(text: &TextMut<'_>, pieces: &[Piece], mut hosts: Vec<usize>) -> Vec<(Cursor, Cursor)> {
    hosts.lean_sort_unstable();
    let mut anchors = Vec::new();
    for run in hosts.chunk_by(|a, b| b - a <= 1) {
        let last = &pieces[run[run.len() - 1]];
        let end = if last.head.kind == Kind::Marked { last.range.start + 1 } else { last.range.end };
        anchors.push(exactly(text, &(pieces[run[0]].range.start..end)));
    }
    anchors
}
