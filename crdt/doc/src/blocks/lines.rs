//! [`Lines`]: the blocks without children, in the order that moves give them and with the text that joins add.

use std::sync::Arc;

use crdt_core::util::sorted::{SortedMap, SortedSet};
use smallvec::{SmallVec, smallvec};

use super::deleted::was_joined_silently;
use super::format::{AT, ATOM, BLOCK, ID, JOINS, Node, Parent, SLOT, id_of};
use super::pieces::{Kind, Piece, View};
use crate::derived::hash;
use crate::text::Text;

/// How far text that has landed behind new blocks is taken back. Beyond this it is a block by itself, so that reading takes linear time.
const MAX_LINES_BETWEEN: usize = 1_000;

#[derive(Clone, Debug)]
pub(super) struct Line {
    /// Its pieces, in the order in which they are shown.
    pub(super) pieces: SmallVec<[usize; 1]>,
    /// The block and its ancestors as this line names them. All have ids.
    pub(super) node: Arc<Node>,
    pub(super) parents: Vec<Parent>,
    /// Whether its marker has a description that lacks these ids.
    pub(super) is_outdated: bool,
    /// Whether it is an empty copy of another line.
    pub(super) is_redundant: bool,
}

impl Line {
    pub(super) fn has_text(&self, pieces: &[Piece]) -> bool {
        self.pieces.iter().any(|piece| !pieces[*piece].content().is_empty())
    }

    pub(super) fn is_blank(&self, pieces: &[Piece]) -> bool {
        !self.node.is(ATOM) && !self.has_text(pieces)
    }
}

#[derive(Clone, Default, Debug)]
pub(super) struct Lines {
    pub(super) all: Vec<Line>,
    /// For each piece, its place after the moves.
    pub(super) ranks: Vec<usize>,
    pub(super) has_duplicates: bool,
}

impl Lines {
    pub(super) fn new(pieces: &[Piece], view: View<'_>) -> Lines {
        let sequence = sequence(pieces);
        let mut ranks = vec![0; pieces.len()];
        sequence.iter().enumerate().for_each(|(rank, piece)| ranks[*piece] = rank);
        let mut lines = Lines { all: join(pieces, &sequence, view), ranks, has_duplicates: false };
        lines.separate_duplicates(pieces, view.text);
        lines.identify_parents(pieces);
        lines
    }

    /// Two users who start an empty text, or who restore the same block, make two lines with one id.
    fn separate_duplicates(&mut self, pieces: &[Piece], text: &Text) {
        let mut owners: SortedMap<&str, usize> = SortedMap::new();
        let mut duplicates = Vec::new();
        for (index, line) in self.all.iter().enumerate() {
            let owner = owners.entry(line.node.id()).or_insert(index);
            if *owner != index {
                let takes_over = self.all[*owner].is_blank(pieces) && !line.is_blank(pieces);
                duplicates.push(if takes_over { std::mem::replace(owner, index) } else { index });
            }
        }
        self.has_duplicates = !duplicates.is_empty();
        for index in duplicates {
            let line = &mut self.all[index];
            let first = &pieces[line.pieces[0]];
            line.is_redundant = line.is_blank(pieces);
            line.is_outdated = first.head.kind == Kind::Marked;
            if !line.is_redundant {
                line.node = Arc::new(line.node.with(ID, id_at(first, text)));
            }
        }
    }

    /// Gives ids to the ancestors that have none. As in the first stored form, an ancestor continues that of the
    /// previous line if the two are equal and it is not a start.
    fn identify_parents(&mut self, pieces: &[Piece]) {
        let lacks_ids = |line: &Line| line.parents.iter().any(|parent| parent.node.id().is_empty());
        if !self.all.iter().any(lacks_ids) {
            return;
        }
        let mut containers: Vec<Found> = Vec::new();
        let (mut open, mut paths): (Vec<usize>, Vec<Vec<usize>>) = Default::default();
        let mut used: SortedSet<&str> = SortedSet::new();
        for line in &self.all {
            let first = &pieces[line.pieces[0]];
            let continues = |(parent, open): &(&Parent, &usize)| {
                !parent.is_start && parent.node.has_same_markup(&containers[**open].node)
            };
            open.truncate(line.parents.iter().zip(&open).take_while(continues).count());
            for (depth, Parent { node, is_start }) in line.parents.iter().enumerate() {
                let is_new = depth == open.len();
                if is_new {
                    let mut named = node.with(ID, format!("{}~{depth}{}", line.node.id(), salt(first)));
                    named.set(JOINS, (depth == 0 && !is_start).then_some(true.into()));
                    open.push(containers.len());
                    containers.push(Found { node: Arc::new(named), has_stored_id: false, splits: false });
                }
                let found = &mut containers[open[depth]];
                if first.head.description.has_ids && !found.has_stored_id && !found.splits {
                    found.splits = !used.insert(node.id()) && !is_new;
                    if !found.splits {
                        (found.node, found.has_stored_id) = (Arc::clone(node), true);
                    }
                }
            }
            paths.push(open.clone());
        }
        for (line, path) in self.all.iter_mut().zip(paths) {
            if lacks_ids(line) || path.iter().any(|container| containers[*container].splits) {
                line.is_outdated = pieces[line.pieces[0]].head.kind == Kind::Marked;
                for (parent, container) in line.parents.iter_mut().zip(path) {
                    parent.node = Arc::clone(&containers[container].node);
                }
            }
        }
    }
}

/// A container according to the rule of the first stored form.
struct Found {
    node: Arc<Node>,
    has_stored_id: bool,
    /// Whether a line without ids has started it in the middle of one that has an id.
    splits: bool,
}

/// A container that was described again without its id must get another one, or its former changed fields would override that.
fn salt(piece: &Piece) -> String {
    let changed: String = piece.head.fields().map(|(id, ..)| id).collect();
    if changed.is_empty() { changed } else { format!("~{:x}", hash(changed.as_bytes()) >> 40) }
}

fn id_at(piece: &Piece, text: &Text) -> String {
    text.dot_at(piece.range.start).map(id_of).unwrap_or_default()
}

/// The pieces other than slots, each at the slot to which it was moved.
fn sequence(pieces: &[Piece]) -> Vec<usize> {
    let mut slots: SortedMap<&str, usize> = SortedMap::new();
    for (index, piece) in pieces.iter().enumerate().filter(|(_, piece)| piece.head.kind == Kind::Slot) {
        slots.entry(piece.head.get(SLOT).unwrap_or_default()).or_insert(index);
    }
    if slots.is_empty() {
        return (0..pieces.len()).collect();
    }
    let slot_of = |piece: &Piece| piece.head.get(AT).and_then(|at| slots.get(at)).copied();
    let mut places: Vec<Option<usize>> = pieces.iter().map(slot_of).collect();
    // Concurrent moves can put slots inside each other. One of them is then shown where it was inserted.
    break_cycles(&mut places);

    let mut groups: SortedMap<Option<usize>, Vec<usize>> = SortedMap::new();
    for (index, place) in places.into_iter().enumerate() {
        let group = groups.entry(place).or_default();
        // Text that was typed at the end of a block stays in it, on whichever side of a slot it has landed.
        let is_slot = |other: &&usize| pieces[**other].head.kind == Kind::Slot;
        let skipped = if pieces[index].head.kind == Kind::Stray {
            group.iter().rev().take_while(is_slot).count()
        } else {
            0
        };
        group.insert(group.len() - skipped, index);
    }
    let mut pending: Vec<usize> = groups.remove(&None).into_iter().flatten().rev().collect();
    let mut sequence = Vec::new();
    while let Some(index) = pending.pop() {
        match pieces[index].head.kind {
            Kind::Slot => pending.extend(groups.remove(&Some(index)).into_iter().flatten().rev()),
            _ => sequence.push(index),
        }
    }
    sequence
}

/// Makes a line of each marker. The remains of a block continue the line before them only if they were joined to it,
/// so text never ends up in a block that its writer and the joiner did not see.
fn join(pieces: &[Piece], sequence: &[usize], view: View<'_>) -> Vec<Line> {
    let mut lines: Vec<Line> = Vec::new();
    // The families of the blocks that were joined to the last line.
    let mut joined: SortedSet<&str> = SortedSet::new();
    for (index, piece) in sequence.iter().map(|index| (*index, &pieces[*index])) {
        let (head, leaf) = (&piece.head, &piece.head.description.leaf);
        // Text that was typed at the end of a block before that had an end names only its family.
        if head.kind == Kind::Remains && leaf.id().is_empty() {
            let mut earlier = lines.iter_mut().rev().take(MAX_LINES_BETWEEN);
            if let Some(line) = earlier.find(|line| line.node.family() == head.into) {
                line.pieces.push(index);
                continue;
            }
        }
        let continues = |line: &&mut Line| match head.kind {
            Kind::Remains if head.into.is_empty() => leaf.id() == line.node.id(),
            // A writer that knows no ids does not note from which block it has split another.
            Kind::Remains => {
                head.into == line.node.family()
                    || joined.contains(&*head.into)
                    || line.is_outdated
                    || line.pieces.last().is_some_and(|last| {
                        was_joined_silently(view, pieces[*last].range.clone(), &head.into)
                    })
            }
            kind => kind == Kind::Stray,
        };
        if let Some(line) = lines.last_mut().filter(continues) {
            line.pieces.push(index);
            joined.extend([leaf.family(), &head.into]);
            continue;
        }
        joined.clear();
        let node = match (leaf.id(), head.kind) {
            // The first character of a text without a marker may change, and its id must not.
            (_, Kind::Stray) => Arc::new(leaf.with(ID, "first")),
            ("", _) => Arc::new(leaf.with(ID, id_at(piece, view.text))),
            _ => Arc::clone(leaf),
        };
        let is_outdated = head.kind == Kind::Marked && !head.description.has_ids && head.get(BLOCK).is_some();
        let parents = head.description.parents.clone();
        lines.push(Line { pieces: smallvec![index], node, parents, is_outdated, is_redundant: false });
    }
    lines
}

/// Takes the parent from one item of each cycle.
pub(super) fn break_cycles(parents: &mut [Option<usize>]) {
    // For each item, the first one from which it was reached.
    let mut starts = vec![None; parents.len()];
    for start in 0..parents.len() {
        let mut next = Some(start);
        while let Some(item) = next.filter(|item| starts[*item].is_none()) {
            starts[item] = Some(start);
            next = parents[item];
        }
        if let Some(item) = next.filter(|item| starts[*item] == Some(start)) {
            parents[item] = None;
        }
    }
}
