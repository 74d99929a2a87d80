//! Puts the wanted leaves in the order that their lines must have, and finds the text that has to move for that.

use std::ops::Range;

use crdt_core::util::sort::LeanSort;
use smallvec::SmallVec;

use super::ascending::heaviest;
use super::identity::Ids;
use super::wanted::{Plan, Wanted};
use crate::blocks::format::AT;
use crate::blocks::outline::Outline;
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
    /// Whether that slot has to be inserted, directly after the part or leaf before this one.
    pub(super) opens_slot: bool,
}

#[derive(Debug)]
pub(super) struct Leaf {
    pub(super) node: usize,
    pub(super) parts: SmallVec<[Part; 2]>,
}

impl Leaf {
    pub(super) fn has_marker(&self) -> bool {
        self.parts.first().is_some_and(|part| part.at.is_none())
    }
}

pub(super) fn plan(wanted: &Wanted, outline: &Outline, ids: &mut Ids) -> Vec<Leaf> {
    let mut order = Vec::new();
    add_leaves(&wanted.tree, ROOT, outline, &mut order);
    let mut leaves: Vec<Leaf> = order
        .into_iter()
        .map(|node| Leaf { node, parts: parts_of(&wanted.tree[node].data, outline) })
        .collect();

    // Parts of a leaf that no marker or description divides cannot be shown apart.
    let is_attached = |a: &Part, b: &Part| {
        a.piece == b.piece
            || (outline.pieces()[b.piece].head.kind == Kind::Stray
                && outline.rank(b.piece) == outline.rank(a.piece) + 1)
    };
    let mut units: Vec<(&mut [Part], u64)> = Vec::new();
    for leaf in &mut leaves {
        let weight = wanted.tree[leaf.node].data.weight();
        units.extend(leaf.parts.chunk_by_mut(is_attached).map(|unit| (unit, weight)));
    }
    let places: Vec<_> = units
        .iter()
        .map(|(unit, weight)| (Some((outline.rank(unit[0].piece), unit[0].range.start)), *weight))
        .collect();
    // The slot of the previous unit if that moves too, and where that unit ends.
    let mut open: Option<(String, usize)> = None;
    for ((unit, _), stays) in units.into_iter().zip(heaviest(&places)) {
        // A slot shows its text in the order of the text.
        let shared = open.take().filter(|(_, end)| *end <= unit[0].range.start);
        if !stays {
            unit[0].opens_slot = shared.is_none();
            let slot = shared.map_or_else(|| ids.next(), |(slot, _)| slot);
            unit.iter_mut().for_each(|part| (part.slot, part.moves) = (Some(slot.clone()), true));
            open = Some((slot, unit[unit.len() - 1].range.end));
        }
    }
    leaves
}

/// The places of cells do not depend on the order of their lines, so the cells of a table keep the order that they have.
fn add_leaves(tree: &Tree<Plan>, node: usize, outline: &Outline, order: &mut Vec<usize>) {
    if !tree.is_table(node) {
        order.extend((tree[node].children.is_empty() && node != ROOT).then_some(node));
        return tree[node].children.iter().for_each(|child| add_leaves(tree, *child, outline, order));
    }
    let cells_of =
        |row: &usize| if tree[*row].children.is_empty() { vec![*row] } else { tree[*row].children.clone() };
    let mut cells: Vec<(usize, usize)> = Vec::new();
    for cell in tree[node].children.iter().flat_map(cells_of) {
        let has_stayed = |leaf: &usize| {
            let origin = tree[*leaf].data.origin;
            *leaf == cell
                || origin.is_some_and(|origin| {
                    outline.tree().ancestors(origin).any(|above| Some(above) == tree[cell].data.origin)
                })
        };
        let lines = tree
            .leaves(cell)
            .into_iter()
            .filter(has_stayed)
            .filter_map(|leaf| outline.line_of(tree[leaf].data.row?));
        let rank = lines.map(|line| 1 + outline.rank(line.pieces[0])).min();
        cells.push((rank.or(cells.last().map(|(rank, _)| *rank)).unwrap_or(0), cell));
    }
    cells.lean_sort_by_key(|(rank, _)| *rank);
    cells.into_iter().for_each(|(_, cell)| add_leaves(tree, cell, outline, order));
}

fn parts_of(plan: &Plan, outline: &Outline) -> SmallVec<[Part; 2]> {
    let pieces = outline.pieces();
    let part = |piece: usize, range: Range<usize>, at: Option<usize>| {
        let slot = pieces[piece].head.get(AT).map(str::to_owned);
        Part { piece, range, at, slot, moves: false, opens_slot: false }
    };
    let own = plan.row.and_then(|row| outline.line_of(row)).map_or(&[][..], |line| &line.pieces);
    let marked = own.first().filter(|first| pieces[**first].head.kind == Kind::Marked);
    let mut parts: SmallVec<_> = marked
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
        add(outline.line_of(kept.row).map_or(&[], |line| &line.pieces), kept.range.clone(), kept.at);
    }
    parts
}
