//! Puts the wanted leaves in the order that their lines must have, and finds the text that has to move for that.

use std::ops::Range;

use crdt_core::internal::sort::LeanSort;
use smallvec::SmallVec;

use super::ascending::heaviest;
use super::identity::Ids;
use super::scope::Scope;
use super::wanted::{Plan, Wanted};
use crate::blocks::format::{AT, SLOT, digest};
use crate::blocks::pieces::Kind;
use crate::blocks::tree::{ROOT, Tree};

/// Characters of one piece that a leaf keeps.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) piece: usize,
    /// Where they are in the text.
    pub(super) range: Range<usize>,
    /// Where they are in the content; `None` for the marker.
    pub(super) at: Option<usize>,
    /// The slot at which they will be shown.
    pub(super) slot: Option<String>,
    pub(super) moves: bool,
    /// Whether the user has left it where it is shown. A move then only stores the order that a merge has given it.
    pub(super) is_in_place: bool,
    /// Whether that slot has to be inserted, directly after the part or leaf before this one.
    pub(super) opens_slot: bool,
}

#[derive(Debug)]
pub(super) struct Leaf {
    pub(super) node: usize,
    pub(super) parts: SmallVec<Part, 2>,
}

impl Leaf {
    pub(super) fn has_marker(&self) -> bool {
        self.parts.first().is_some_and(|part| part.at.is_none())
    }
}

pub(super) fn plan(wanted: &Wanted, scope: &Scope<'_>, ids: &mut Ids) -> Vec<Leaf> {
    let mut order = Vec::new();
    add_leaves(&wanted.tree, ROOT, scope, &mut order);
    let mut leaves: Vec<Leaf> = order
        .into_iter()
        .map(|node| Leaf { node, parts: parts_of(&wanted.tree[node].data, scope) })
        .collect();

    // Parts of a leaf that no marker or description divides cannot be shown apart.
    let is_attached = |a: &Part, b: &Part| {
        a.piece == b.piece
            || (scope.pieces()[b.piece].head.kind == Kind::Stray
                && scope.rank(b.piece) == scope.rank(a.piece) + 1)
    };
    let mut units: Vec<(&mut [Part], u64)> = Vec::new();
    for leaf in &mut leaves {
        let weight = wanted.tree[leaf.node].data.weight();
        units.extend(leaf.parts.chunk_by_mut(is_attached).map(|unit| (unit, weight)));
    }
    let places: Vec<_> = units
        .iter()
        .map(|(unit, weight)| (Some((scope.rank(unit[0].piece), unit[0].range.start)), *weight))
        .collect();
    let mut previous: Option<&Part> = None;
    for ((unit, _), stays) in units.into_iter().zip(heaviest(&places)) {
        if !stays {
            // A slot shows its text in the order of the text.
            let first = &unit[0];
            let shares = |last: &&Part| {
                last.moves && last.is_in_place == first.is_in_place && last.range.end <= first.range.start
            };
            let shared = previous.filter(shares).and_then(|last| last.slot.clone());
            let opens_slot = shared.is_none();
            let slot = shared.or_else(|| common_slot(previous, first, scope)).unwrap_or_else(|| ids.next());
            unit[0].opens_slot = opens_slot;
            for part in unit.iter_mut() {
                part.slot = Some(slot.clone());
                part.moves = true;
            }
        }
        previous = unit.last();
    }
    leaves
}

/// All users who edit near a gathered container store its order. They must use one slot for that, or what each of them
/// adds behind the moved lines would end up in another place than those.
fn common_slot(previous: Option<&Part>, part: &Part, scope: &Scope<'_>) -> Option<String> {
    if !part.is_in_place {
        return None;
    }
    let mut place = String::new();
    for part in previous.into_iter().chain([part]) {
        let id = scope.pieces()[part.piece].head.description.leaf.id();
        if id.is_empty() {
            return None;
        }
        place.extend([id, " ", part.slot.as_deref().unwrap_or_default(), " "]);
    }
    let slot = digest(place.as_bytes());
    let is_used = scope
        .pieces()
        .iter()
        .any(|piece| piece.head.kind == Kind::Slot && piece.head.get(SLOT) == Some(&slot));
    (!is_used).then_some(slot)
}

fn add_leaves(tree: &Tree<Plan>, node: usize, scope: &Scope<'_>, order: &mut Vec<usize>) {
    if tree[node].children.is_empty() {
        if node != ROOT {
            order.push(node);
        }
    } else if tree.is_table(node) {
        for cell in cells_in_stored_order(tree, node, scope) {
            add_leaves(tree, cell, scope, order);
        }
    } else {
        for child in &tree[node].children {
            add_leaves(tree, *child, scope, order);
        }
    }
}

/// The places of cells do not depend on the order of their lines, so rows and cells keep the order that they have.
///
/// The cells of a row stay together. Readers would gather a torn row, and could put one cell among the lines of another.
fn cells_in_stored_order(tree: &Tree<Plan>, table: usize, scope: &Scope<'_>) -> Vec<usize> {
    let mut ranked = Vec::new();
    let mut row_rank = 0;
    for (index, row) in tree[table].children.iter().enumerate() {
        let children = &tree[*row].children;
        let cells = if children.is_empty() { std::slice::from_ref(row) } else { children };
        let ranks: Vec<_> = cells.iter().map(|cell| rank_of_cell(tree, *cell, scope)).collect();
        // A new row or cell follows the one before it.
        row_rank = ranks.iter().flatten().copied().min().unwrap_or(row_rank);
        let mut cell_rank = 0;
        for (cell, rank) in cells.iter().zip(ranks) {
            cell_rank = rank.unwrap_or(cell_rank);
            ranked.push(((row_rank, index, cell_rank), *cell));
        }
    }
    ranked.lean_sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, cell)| cell).collect()
}

/// The rank of the first line that has stayed in a cell, counted from 1.
fn rank_of_cell(tree: &Tree<Plan>, cell: usize, scope: &Scope<'_>) -> Option<usize> {
    let was_in_cell =
        |origin: usize| scope.tree().ancestors(origin).any(|above| Some(above) == tree[cell].data.origin);
    let has_stayed = |leaf: &usize| *leaf == cell || tree[*leaf].data.origin.is_some_and(was_in_cell);
    let stayed = tree.leaves(cell).into_iter().filter(has_stayed);
    let lines = stayed.filter_map(|leaf| scope.line_of(tree[leaf].data.row?));
    lines.map(|line| 1 + scope.rank(line.pieces[0])).min()
}

fn parts_of(plan: &Plan, scope: &Scope<'_>) -> SmallVec<Part, 2> {
    let pieces = scope.pieces();
    let own = plan.row.and_then(|row| scope.line_of(row)).map_or(&[][..], |line| &line.pieces);
    let part = |piece: usize, range: Range<usize>, at: Option<usize>| {
        let slot = pieces[piece].head.get(AT).map(str::to_owned);
        Part {
            piece,
            range,
            at,
            slot,
            moves: false,
            is_in_place: plan.is_in_place && own.contains(&piece),
            opens_slot: false,
        }
    };
    let marked = own.first().filter(|first| pieces[**first].head.kind == Kind::Marked);
    let mut parts: SmallVec<_, _> = marked
        .map(|first| part(*first, pieces[*first].range.start..pieces[*first].content().start, None))
        .into_iter()
        .collect();
    let mut add = |own: &[usize], kept: Range<usize>, at: usize| {
        let mut start = 0;
        for (piece, content) in own.iter().map(|piece| (*piece, pieces[*piece].content())) {
            let (from, to) = (kept.start.max(start), kept.end.min(start + content.len()));
            if from < to {
                parts.push(part(
                    piece,
                    content.start + from - start..content.start + to - start,
                    Some(at + from - kept.start),
                ));
            }
            start += content.len();
        }
    };
    if plan.content.is_none() {
        add(own, 0..usize::MAX, 0);
    }
    for kept in &plan.kept {
        add(scope.line_of(kept.row).map_or(&[], |line| &line.pieces), kept.range.clone(), kept.at);
    }
    parts
}
