//! [`Sections`]: the parts of a text that can be laid out by themselves.
//!
//! A section is usually one node at the top level. It has several where a merge has mixed their lines, and where lists
//! follow each other and so might join. No id occurs in two sections.

use std::ops::Range;

use crdt_core::internal::sort::LeanSort;
use smallvec::SmallVec;

use super::containers::Containers;
use super::gather::Entry;
use super::lines::Line;
use super::pieces::{Kind, Piece};
use super::tree::{ROOT, Source, Tree};

/// The hash of an id. A collision only makes a change read more of the text.
pub(super) fn name_of(id: &str) -> u64 {
    id.bytes().fold(0, |hash: u64, byte| hash.wrapping_mul(0x0100_0000_01b3).wrapping_add(byte.into()))
}

#[derive(Clone, Default, Debug)]
pub(super) struct Section {
    /// How many pieces and rows it has.
    pieces: usize,
    rows: usize,
    /// The names of its lines and containers, sorted.
    names: SmallVec<u64, 1>,
    /// Whether it has a list or quote at the top level.
    may_join: bool,
    /// Whether it has a container other than a table there.
    has_container: bool,
    /// Whether its layout depends on which lines are empty.
    heeds_blanks: bool,
}

impl Section {
    /// One section in place of several.
    pub(super) fn union(sections: Vec<Section>) -> Section {
        let mut union = Section::default();
        for section in sections {
            union.append(section);
        }
        union.names.lean_sort_unstable();
        union
    }

    /// Leaves the names unsorted.
    fn append(&mut self, next: Section) {
        self.pieces += next.pieces;
        self.rows += next.rows;
        self.names.extend_from_slice_copy(&next.names);
        self.may_join |= next.may_join;
        self.has_container |= next.has_container;
        self.heeds_blanks |= next.heeds_blanks;
    }

    /// `names` are sorted.
    fn has_any(&self, names: &[u64]) -> bool {
        let (few, many) =
            if names.len() < self.names.len() { (names, &self.names[..]) } else { (&self.names[..], names) };
        few.iter().any(|name| many.binary_search(name).is_ok())
    }
}

/// Divides lines wherever nothing connects those on the two sides.
pub(super) fn divide(
    lines: &[Line],
    pieces: &[Piece],
    entries: &[Entry],
    containers: &Containers<'_>,
    tree: &Tree<Source>,
) -> Vec<Section> {
    // Each line starts as a section, and notes the last line that must be in the same one.
    let mut parts = vec![Section::default(); lines.len()];
    let mut reach: Vec<usize> = (0..lines.len()).collect();
    let mut connect = |a: usize, b: usize| reach[a.min(b)] = reach[a.min(b)].max(a.max(b));
    for (index, line) in lines.iter().enumerate() {
        parts[index].pieces = line.pieces.len();
        parts[index].names.push(name_of(line.node.id()));
        // Whether text without a marker is a line at all depends on the line before it.
        if line.head(pieces).kind != Kind::Marked {
            connect(index.saturating_sub(1), index);
        }
        if let Some(original) = line.original {
            parts[index].heeds_blanks = true;
            connect(index, original);
        }
    }
    for container in containers.all() {
        let part = &mut parts[container.line];
        part.names.push(name_of(container.node.id()));
        part.heeds_blanks |= container.node.is_cell();
        if let Some(parent) = container.parent {
            connect(container.line, containers[parent].line);
        }
    }
    for entry in entries {
        let Some((parent, outermost)) = entry.parent.zip(entry.path.first()) else { continue };
        connect(entry.line, containers[parent].line);
        parts[entry.line].may_join = containers[*outermost].node.is_divisible();
    }
    for &top in &tree[ROOT].children {
        if let Some(line) = tree[top].data.line {
            parts[line].rows += 1;
            continue;
        }
        let leaves = tree.leaves(top);
        let line = leaves.iter().find_map(|leaf| tree[*leaf].data.line).unwrap_or(0);
        parts[line].rows += leaves.len();
        parts[line].has_container = !tree.is_table(top);
    }

    let mut sections: Vec<Section> = Vec::new();
    let mut end = 0;
    for (index, part) in parts.into_iter().enumerate() {
        match sections.last_mut() {
            Some(last) if index <= end => last.append(part),
            _ => sections.push(part),
        }
        end = end.max(reach[index]);
    }
    sections.dedup_by(|next, last| {
        let may_join = last.may_join && next.may_join;
        if may_join {
            last.append(std::mem::take(next));
        }
        may_join
    });
    for section in sections.iter_mut().filter(|section| section.names.len() > 1) {
        section.names.lean_sort_unstable();
    }
    sections
}

/// All sections of a text, in order. Its methods take and return ranges of their numbers.
#[derive(Clone, Debug)]
pub(super) struct Sections {
    all: Vec<Section>,
    /// The pieces and the rows before each section, and before the end.
    piece_starts: Vec<usize>,
    row_starts: Vec<usize>,
}

impl Default for Sections {
    fn default() -> Self {
        Sections { all: Vec::new(), piece_starts: vec![0], row_starts: vec![0] }
    }
}

impl Sections {
    pub(super) fn numbers(&self) -> Range<usize> {
        0..self.all.len()
    }

    /// Where their pieces are in the sequence.
    pub(super) fn pieces(&self, sections: &Range<usize>) -> Range<usize> {
        self.piece_starts[sections.start]..self.piece_starts[sections.end]
    }

    pub(super) fn rows(&self, sections: &Range<usize>) -> Range<usize> {
        self.row_starts[sections.start]..self.row_starts[sections.end]
    }

    /// The sections that hold a range of the sequence. An empty range between two sections is in none.
    pub(super) fn around_pieces(&self, range: Range<usize>) -> Range<usize> {
        let first = self.piece_starts.partition_point(|start| *start <= range.start) - 1;
        first..self.piece_starts.partition_point(|start| *start < range.end)
    }

    /// The same for rows. It includes the sections without rows at both ends.
    pub(super) fn around_rows(&self, range: Range<usize>) -> Range<usize> {
        let starts = &self.row_starts;
        let from = starts[starts.partition_point(|start| *start <= range.start) - 1];
        let to = starts[starts.partition_point(|start| *start < range.end)];
        starts.partition_point(|start| *start < from)..starts.partition_point(|start| *start <= to) - 1
    }

    /// Adds the neighbours on both sides that have a container other than a table.
    pub(super) fn with_containers_beside(&self, sections: Range<usize>) -> Range<usize> {
        let (before, after) = (self.all[..sections.start].last(), self.all.get(sections.end));
        let count =
            |neighbour: Option<&Section>| usize::from(neighbour.is_some_and(|section| section.has_container));
        sections.start - count(before)..sections.end + count(after)
    }

    pub(super) fn heed_blanks(&self, sections: Range<usize>) -> bool {
        self.all[sections].iter().any(|section| section.heeds_blanks)
    }

    /// Adds the sections that have one of these names, and all between.
    pub(super) fn with_names(&self, sections: Range<usize>, mut names: Vec<u64>) -> Range<usize> {
        if names.is_empty() || sections == self.numbers() {
            return sections;
        }
        names.lean_sort_unstable();
        let has_name = |section: &usize| self.all[*section].has_any(&names);
        let first = (0..sections.start).find(has_name).unwrap_or(sections.start);
        let last = (sections.end..self.all.len()).rfind(has_name);
        first..last.map_or(sections.end, |last| last + 1)
    }

    /// Adds the sections that would not be independent of new ones in the place of these.
    pub(super) fn with_dependents(&self, sections: Range<usize>, new: &[Section]) -> Range<usize> {
        let (before, after) = (self.all[..sections.start].last(), self.all.get(sections.end));
        let may_join = |a: Option<&Section>, b: Option<&Section>| {
            a.zip(b).is_some_and(|(a, b)| a.may_join && b.may_join)
        };
        let first = sections.start - usize::from(may_join(before, new.first().or(after)));
        let end = sections.end + usize::from(may_join(new.last().or(before), after));
        self.with_names(first..end, new.iter().flat_map(|section| section.names.iter().copied()).collect())
    }

    pub(super) fn replace(&mut self, sections: Range<usize>, new: Vec<Section>) {
        let first = sections.start;
        self.all.splice(sections, new);
        self.piece_starts.truncate(first + 1);
        self.row_starts.truncate(first + 1);
        for (number, section) in self.all.iter().enumerate().skip(first) {
            self.piece_starts.push(self.piece_starts[number] + section.pieces);
            self.row_starts.push(self.row_starts[number] + section.rows);
        }
    }
}
