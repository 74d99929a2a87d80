//! [`Line`]: a block without children, with the text that joins add to it.

use std::sync::Arc;

use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::SortedSet;
use smallvec::SmallVec;

use super::description::Parent;
use super::format::{ATOM, BLOCK, ID, id_of};
use super::node::Node;
use super::pieces::{Head, Kind, Piece};
use crate::text::Text;

#[derive(Clone, Debug)]
pub(super) struct Line {
    /// Its pieces, in the order in which they are shown.
    pub(super) pieces: SmallVec<usize, 1>,
    /// The block and its ancestors as this line names them. All have ids.
    pub(super) node: Arc<Node>,
    pub(super) parents: Vec<Parent>,
    /// Whether its marker has a description that lacks these ids.
    pub(super) is_outdated: bool,
    /// The line that has the id with which this one was stored, if that is another line.
    pub(super) original: Option<usize>,
    /// Whether it is an empty copy of that line.
    pub(super) is_redundant: bool,
}

impl Line {
    pub(super) fn head<'a>(&self, pieces: &'a [Piece]) -> &'a Head {
        &pieces[self.pieces[0]].head
    }

    pub(super) fn has_text(&self, pieces: &[Piece]) -> bool {
        self.pieces.iter().any(|piece| !pieces[*piece].content().is_empty())
    }

    pub(super) fn is_blank(&self, pieces: &[Piece]) -> bool {
        !self.has_text(pieces) && !self.node.is(ATOM)
    }
}

fn id_at(piece: &Piece, text: &Text) -> String {
    text.dot_at(piece.range.start).map(id_of).unwrap_or_default()
}

/// Makes a line of each marker. The remains of a block continue the line before them only if they were joined to it,
/// so text never ends up in a block that its writer and the joiner did not see. For other remains, `other_host` may
/// choose one of the lines so far.
pub(super) fn join(
    pieces: &[Piece],
    sequence: &[usize],
    text: &Text,
    other_host: &dyn Fn(&[Line], &Head) -> Option<usize>,
) -> Vec<Line> {
    let mut lines: Vec<Line> = Vec::with_capacity(sequence.len());
    // The families of the blocks that were joined to the last line.
    let mut joined: SortedSet<&str> = SortedSet::new();
    for &index in sequence {
        let piece = &pieces[index];
        let (head, leaf) = (&piece.head, &piece.head.description.leaf);
        let continues = |line: &Line| match head.kind {
            Kind::Remains if head.into.is_empty() => leaf.id() == line.node.id(),
            Kind::Remains => head.into == line.node.family() || joined.contains(&*head.into),
            kind => kind == Kind::Stray,
        };
        let last = lines.len().checked_sub(1);
        let mut host = last.filter(|last| continues(&lines[*last]));
        if host.is_none() && head.kind == Kind::Remains {
            host = other_host(&lines, head);
        }
        if let Some(host) = host {
            lines[host].pieces.push(index);
            if Some(host) == last {
                joined.extend([leaf.family(), &head.into]);
            }
            continue;
        }
        joined.clear();
        let node = match (leaf.id(), head.kind) {
            // The first character of a text without a marker may change, and its id must not.
            (_, Kind::Stray) => Arc::new(leaf.with(ID, "first")),
            ("", _) => Arc::new(leaf.with(ID, id_at(piece, text))),
            _ => Arc::clone(leaf),
        };
        let is_outdated = head.kind == Kind::Marked && !head.description.has_ids && head.get(BLOCK).is_some();
        let parents = head.description.parents.clone();
        lines.push(Line {
            pieces: SmallVec::inline([index]),
            node,
            parents,
            is_outdated,
            original: None,
            is_redundant: false,
        });
    }
    separate_duplicates(&mut lines, pieces, text);
    lines
}

/// Two users who start an empty text, or who restore the same block, make two lines with one id.
fn separate_duplicates(lines: &mut [Line], pieces: &[Piece], text: &Text) {
    let mut ids: Vec<(&str, usize)> = lines.iter().map(|line| line.node.id()).zip(0..).collect();
    // The ids that one edit gives ascend in this order, which makes the sort fast.
    ids.lean_sort_by_key(|(id, _)| (id.len(), *id));
    let mut duplicates = Vec::new();
    for equal in ids.chunk_by(|a, b| a.0 == b.0).filter(|equal| equal.len() > 1) {
        let numbers = || equal.iter().map(|(_, line)| *line);
        let owner = numbers().find(|line| !lines[*line].is_blank(pieces)).unwrap_or(equal[0].1);
        duplicates.extend(numbers().filter(|line| *line != owner).map(|line| (line, owner)));
    }
    for (index, owner) in duplicates {
        let line = &mut lines[index];
        let first = &pieces[line.pieces[0]];
        line.original = Some(owner);
        line.is_redundant = line.is_blank(pieces);
        line.is_outdated = first.head.kind == Kind::Marked;
        if !line.is_redundant {
            line.node = Arc::new(line.node.with(ID, id_at(first, text)));
        }
    }
}
