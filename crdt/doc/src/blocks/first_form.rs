//! Translates between the current stored form and the first one, which has no ids, ends or changed fields.
//!
//! A device that was offline can bring edits in that form at any time, so any line can be in it. The reader calls this
//! module to give such lines what they lack, and the writer calls it to store that.

use std::ops::Range;
use std::sync::Arc;

use crdt_core::internal::sorted::SortedSet;

use super::anchors::{add_end, before, ends_at, exactly, put};
use super::deleted::description_in;
use super::description::{Description, Parent};
use super::format::{BLOCK, ID, JOINS, PARENTS, WAS, field_key};
use super::lines::Line;
use super::node::Node;
use super::order::{Order, order_in};
use super::pieces::{Head, Kind, Piece};
use super::table::{COLUMNS, Column, KEEPS_ROW, ORDER, positions, sorted, spans_of};
use super::tree::{Source, Tree};
use super::view::View;
use crate::api::edit::{Priority, TextMut};
use crate::graph::derived::hash;
use crate::state::marks::{Placed, Rank};
use crate::text::Side;

/// How far text that has landed behind new blocks is taken back. Beyond this it is a block by itself, so that reading
/// takes linear time.
const MAX_LINES_BETWEEN: usize = 1_000;

/// The id that releases up to 0.6.0 give each ancestor in a description whose ancestors a changed field overrides.
const NO_ID: &str = ".";

// ---- reading ----

fn lacks_id(parent: &Parent) -> bool {
    matches!(parent.node.id(), "" | NO_ID)
}

/// Whether a piece lacks ids. Its meaning then depends on the lines before it, so the text must be read as a whole.
pub(super) fn lacks_ids(head: &Head) -> bool {
    let is_described = || head.kind == Kind::Remains || head.get(BLOCK).is_some();
    !head.description.has_ids && is_described() || head.description.parents.iter().any(lacks_id)
}

/// The line to which the remains of a block belong because of an edit in the first form.
pub(super) fn host_of(remains: &Head, lines: &[Line], pieces: &[Piece], view: View<'_>) -> Option<usize> {
    if remains.into.is_empty() {
        return None;
    }
    // Text that was typed at the end of a block before that had an end names only its family.
    if remains.description.leaf.id().is_empty() {
        let mut earlier = (0..lines.len()).rev().take(MAX_LINES_BETWEEN);
        if let Some(line) = earlier.find(|line| lines[*line].node.family() == remains.into) {
            return Some(line);
        }
    }
    // A writer without ids does not note from which block it has split another, or to which it has joined one.
    let last = lines.last()?;
    let range = pieces[*last.pieces.last()?].range.clone();
    (last.is_outdated || was_joined_silently(view, range, &remains.into)).then_some(lines.len() - 1)
}

/// Whether a block of this family was joined to the text in a range by a writer that only deletes the marker.
fn was_joined_silently(view: View<'_>, range: Range<usize>, family: &str) -> bool {
    let marks: Vec<Placed<'_>> = view.marks(Rank::behind(range.start + 1), Rank::before(range.end)).collect();
    let on_deleted = |key: &'static str| {
        let marks = marks.iter().filter(move |placed| placed.mark.key == key);
        marks.filter_map(|placed| Some((placed.start.deleted()?.0, description_in(placed)?)))
    };
    let mut markers = on_deleted(BLOCK).filter(|(_, description)| description.leaf.family() == family);
    markers.next_back().is_some_and(|(marker, _)| on_deleted(WAS).all(|(first, _)| first != marker))
}

/// Gives ids to the ancestors that have none. An ancestor continues that of the previous line if the two are equal and
/// it is not a start.
pub(super) fn identify_parents(lines: &mut [Line], pieces: &[Piece]) {
    let is_old: Vec<bool> = lines.iter().map(|line| lacks_ids(line.head(pieces))).collect();
    if !is_old.contains(&true) {
        return;
    }
    let mut containers: Vec<Found> = Vec::new();
    let (mut open, mut paths): (Vec<usize>, Vec<Vec<usize>>) = Default::default();
    let mut used: SortedSet<&str> = SortedSet::new();
    for (index, line) in lines.iter().enumerate() {
        let first = &pieces[line.pieces[0]];
        let described = described_parents(line, &first.head);
        let continues = |(parent, open): &(&Parent, &usize)| {
            !parent.is_start && parent.node.has_same_markup(&containers[**open].described)
        };
        let continued = described.iter().zip(&open).take_while(continues).count();
        open.truncate(continued);
        for (depth, Parent { node, is_start }) in described.iter().enumerate().skip(continued) {
            let mut named = node.with(ID, format!("{}~{depth}{}", line.node.id(), salt(first)));
            named.set(JOINS, (depth == 0 && !is_start).then_some(true.into()));
            open.push(containers.len());
            containers.push(Found { described: Arc::new(named), stored: None, is_split_off: false });
        }
        paths.push(open.clone());
        if is_old[index] {
            continue;
        }

        // That release splits a container by describing one line again. The lines after it still have the old ids.
        let follows_old = index > 0 && is_old[index - 1];
        let mut is_split_off = false;
        for (depth, Parent { node, .. }) in line.parents.iter().enumerate() {
            let found = &mut containers[open[depth]];
            if found.stored.is_none() && !found.is_split_off {
                let is_used = !used.insert(node.id());
                found.is_split_off = is_split_off || is_used && (depth < continued || follows_old);
                found.stored = (!found.is_split_off).then(|| Arc::clone(node));
            }
            is_split_off = found.is_split_off;
        }
    }
    for (line, path) in lines.iter_mut().zip(paths) {
        if line.parents.iter().any(lacks_id)
            || path.iter().any(|container| containers[*container].is_split_off)
        {
            line.is_outdated = line.head(pieces).kind == Kind::Marked;
            for (parent, container) in line.parents.iter_mut().zip(path) {
                let Found { described, stored, .. } = &containers[container];
                parent.node = Arc::clone(stored.as_ref().unwrap_or(described));
            }
        }
    }
}

/// The ancestors of a line as the first release sees them, which is without the changed fields.
fn described_parents(line: &Line, head: &Head) -> Vec<Parent> {
    let description = head.get(BLOCK).filter(|_| head.has_changed(PARENTS)).map(Description::parse);
    let parents = description.map(|description| description.parents);
    parents.filter(|parents| parents.len() == line.parents.len()).unwrap_or_else(|| line.parents.clone())
}

/// A container that [`identify_parents`] has found.
struct Found {
    /// The container as its first line describes it, with a new id.
    described: Arc<Node>,
    /// The same container as a line with ids names it.
    stored: Option<Arc<Node>>,
    /// Whether its lines name an earlier container, from which a line without ids has separated them.
    is_split_off: bool,
}

/// A container that was described again without its id must get another one, or its former changed fields would override that.
fn salt(piece: &Piece) -> String {
    let changed: String = piece.head.fields().map(|(id, ..)| id).collect();
    if changed.is_empty() { changed } else { format!("~{:x}", hash(changed.as_bytes()) >> 40) }
}

/// Gives the rows and cells of a table that have only their places the fields for those.
pub(super) fn identify_cells(tree: &mut Tree<Source>, table: usize) {
    let rows = tree[table].children.clone();
    let cells = || rows.iter().flat_map(|row| &tree[*row].children);
    let needs_columns = cells().any(|cell| !Column::any_in(&tree[*cell].node));
    let mut columns = if needs_columns {
        sorted(tree, table, cells().flat_map(|cell| Column::all_of(&tree[*cell].node)))
    } else {
        Vec::new()
    };
    let positions = if needs_columns { positions(tree, table) } else { Vec::new() };
    let assume = |tree: &mut Tree<Source>, index: usize, node: Node| {
        tree[index].node = Arc::new(node);
        tree[index].data.stored = Some(Arc::clone(&tree[index].node));
    };
    let has_orders = rows.iter().any(|row| tree[*row].node.get(ORDER).is_some());
    let mut previous: Order = Vec::new();
    for (index, row) in rows.into_iter().enumerate() {
        match order_in(tree[row].node.get(ORDER)) {
            Some(order) => previous = order,
            None if has_orders => assume(tree, row, tree[row].node.with(ORDER, previous.clone())),
            None => assume(tree, row, tree[row].node.with(ORDER, vec![index])),
        }
        for (cell, first) in
            tree[row].children.clone().into_iter().zip(positions.get(index).into_iter().flatten())
        {
            if !Column::any_in(&tree[cell].node) {
                let end = first + spans_of(&tree[cell].node).1;
                for added in columns.len()..end {
                    let after =
                        columns.last().and_then(|last| last.order.first()).map_or(0, |n| n.saturating_add(1));
                    columns.push(Column { id: added.to_string(), order: vec![after], is_kept: true });
                }
                let node = tree[cell]
                    .node
                    .with(COLUMNS, Column::to_json(&columns[*first..end]))
                    .with(KEEPS_ROW, true);
                assume(tree, cell, node);
            }
        }
    }
}

// ---- writing ----

/// Stores the ids that a line has got, and gives it an end. That changes nothing that is shown, and no position.
pub(super) fn upgrade(text: &mut TextMut<'_>, line: &Line, parents: &[Parent], pieces: &[Piece]) {
    let Piece { range, head, .. } = &pieces[line.pieces[0]];
    let marker = exactly(text, &(range.start..range.start + 1));
    let description = Description::format(&line.node, parents);
    text.without_undo(|text| {
        put(text, BLOCK, Some(&description), marker, Priority::Lowest);
        // The reader has ignored these fields, and would heed them again.
        for (_, field, _) in head.fields().filter(|(id, ..)| id.is_empty()) {
            put(text, &field_key("", field), None, marker, Priority::Lowest);
        }
    });
    if let Some(last) = line.pieces.last() {
        add_late_end(text, pieces[*last].range.end, line.node.family());
    }
}

/// Gives a block that ends at a position an end, unless it has one. What users who have not seen that type there may
/// land behind it, and so behind new blocks. It is marked as belonging to this family.
fn add_late_end(text: &mut TextMut<'_>, pos: usize, family: &str) {
    let Some(left) =
        pos.checked_sub(1).and_then(|left| text.dot_at(left)).filter(|_| ends_at(text, pos).is_empty())
    else {
        return;
    };
    let anchors = (before(Some(add_end(text, left).1)), text.cursor(pos, Side::Before));
    let late = Description::format_remains(&Node::default(), &[], Some(family));
    text.unobserved(|text| put(text, WAS, Some(&late), anchors, Priority::Lowest));
}

/// Whether a container needs `start` in the description of its first block. Lists at the top level join without it.
pub(super) fn needs_start(container: &Node, is_at_top: bool) -> bool {
    !is_at_top || !container.is(JOINS)
}

/// The ancestors for a mark that the first release does not read.
pub(super) fn without_starts(mut parents: Vec<Parent>) -> Vec<Parent> {
    for parent in &mut parents {
        parent.is_start = false;
    }
    parents
}
