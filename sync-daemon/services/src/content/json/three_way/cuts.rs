//! Follows typing in a line that the other side has split, or joined to its neighbour.
//!
//! Say that the write joins "Alpha." and "Beta.", while somebody types in "Beta.". Cutting the joined line in two again makes that
//! an edit of a line which the write has too. The second piece remembers that it is joined, and the page is put together at the end.

use std::collections::BTreeMap;
use std::ops::Range;

use crdt::doc::{ElementMatch, Value};

use super::alignment::Alignment;
use super::letters::{Letter, plain_text};
use super::page::{Expected, Page};
use super::shown::{Block, Content, ListKind, Part, Shown};
use super::words::Words;

/// The letters between the pieces of each line that is cut, by its index.
type Cuts = BTreeMap<usize, Vec<Range<usize>>>;

fn runs_of(line: &Part) -> &[Value] {
    line.as_block().and_then(|block| block.content.as_words()).unwrap_or_default()
}

/// Returns the three versions with their lines cut alike; `None` if no edit depends on that.
pub(super) fn cut(base: &[Part], sides: &[Alignment<'_>; 2]) -> Option<[Vec<Part>; 3]> {
    let (mut in_base, mut in_sides) = (Cuts::new(), [Cuts::new(), Cuts::new()]);
    for (own, other) in [(0, 1), (1, 0)] {
        let side = &sides[own];
        let is_edited = |index: usize| sides[other].version(index) != Some(&base[index]);
        for index in 0..base.len() {
            let Some(target) = side.target(index).filter(|target| side.list()[*target] != base[index]) else {
                continue;
            };
            let pieces = around(index, base.len(), &|index| side.target(index).is_none());
            if pieces.len() > 1 && pieces.clone().any(is_edited) {
                in_sides[own].insert(target, seams(&side.list()[target], &base[pieces]));
            }
            let pieces =
                around(target, side.list().len(), &|index| side.matches()[index] == ElementMatch::New);
            if let Some(edited) = sides[other].target(index).filter(|_| pieces.len() > 1 && is_edited(index))
            {
                let seams = seams(&base[index], &side.list()[pieces]);
                if let Some(shifted) = shifted(&seams, &base[index], &sides[other].list()[edited]) {
                    in_base.insert(index, seams);
                    in_sides[other].insert(edited, shifted);
                }
            }
        }
    }
    let has_cuts =
        [&in_base, &in_sides[0], &in_sides[1]].iter().any(|cuts| cuts.values().any(|it| !it.is_empty()));
    has_cuts.then(|| {
        [apply(base, &in_base), apply(sides[0].list(), &in_sides[0]), apply(sides[1].list(), &in_sides[1])]
    })
}

/// An index with its neighbours on both sides, as far as they meet a condition.
fn around(index: usize, len: usize, is_included: &dyn Fn(usize) -> bool) -> Range<usize> {
    let before = (0..index).rev().take_while(|index| is_included(*index)).count();
    let after = (index + 1..len).take_while(|index| is_included(*index)).count();
    index - before..index + 1 + after
}

/// Where a line has the text of one piece directly before that of the next.
fn seams(line: &Part, pieces: &[Part]) -> Vec<Range<usize>> {
    let text = plain_text(runs_of(line));
    let mut seams = Vec::new();
    let mut from = 0;
    for pair in pieces.windows(2) {
        let [first, second] = [0, 1].map(|index| plain_text(runs_of(&pair[index])));
        if first.trim().is_empty() || second.trim().is_empty() {
            continue;
        }
        let Some(start) = text[from..].find(&first).map(|at| from + at + first.len()) else { continue };
        let rest = &text[start..];
        let spaces = if rest.starts_with(&second) { 0 } else { rest.len() - rest.trim_start().len() };
        if rest[spaces..].starts_with(&second) {
            from = start + spaces;
            seams.push(text[..start].chars().count()..text[..from].chars().count());
        }
    }
    seams
}

/// The same seams in an edited line; `None` if an edit touches one.
fn shifted(seams: &[Range<usize>], base: &Part, edited: &Part) -> Option<Vec<Range<usize>>> {
    let (base, edited) = (Words::new(runs_of(base)), Words::new(runs_of(edited)));
    let hunks = base.hunks(&edited);
    let mut shifted = Vec::new();
    for seam in seams {
        // What was typed at the end of the first piece belongs to that.
        let earlier = hunks.partition_point(|hunk| base.letters(0..hunk.old.end).len() <= seam.start);
        if hunks.get(earlier).is_some_and(|next| base.letters(0..next.old.start).len() < seam.end) {
            return None;
        }
        let (old_end, new_end) = hunks[..earlier].last().map_or((0, 0), |hunk| (hunk.old.end, hunk.new.end));
        let start = seam.start - base.letters(0..old_end).len() + edited.letters(0..new_end).len();
        shifted.push(start..start + seam.len());
    }
    Some(shifted)
}

fn apply(lines: &[Part], cuts: &Cuts) -> Vec<Part> {
    let mut pieces = Vec::new();
    for (index, line) in lines.iter().enumerate() {
        let Some((seams, block)) = cuts.get(&index).filter(|seams| !seams.is_empty()).zip(line.as_block())
        else {
            pieces.push(line.clone());
            continue;
        };
        let letters = Letter::of_runs(runs_of(line));
        let (mut start, mut joint) = (0, None);
        for seam in seams.iter().cloned().chain(std::iter::once(letters.len()..letters.len())) {
            let content = Shown::new(Content::Words(Letter::to_runs(&letters[start..seam.start])));
            pieces.push(Shown::new(Content::Block(Block { content, joint, ..block.clone() })));
            (start, joint) = (seam.end, Some(Letter::to_runs(&letters[seam])));
        }
    }
    pieces
}

/// Joins the pieces of the lines that the write keeps.
pub(super) fn rejoin(pieces: &[Part]) -> Part {
    let mut lines: Vec<Part> = Vec::new();
    for piece in pieces {
        let joint = piece.as_block().and_then(|block| block.joint.as_deref());
        let Some((joint, first)) = joint.zip(lines.last()) else {
            lines.push(piece.clone());
            continue;
        };
        let content = Shown::new(Content::Words([runs_of(first), joint, runs_of(piece)].concat()));
        let joined =
            first.as_block().map(|block| Shown::new(Content::Block(Block { content, ..block.clone() })));
        lines.pop();
        lines.extend(joined);
    }
    Shown::new(Content::List(lines, ListKind::Lines))
}

/// Whether a page is that of a piece which belongs to the line before it.
pub(super) fn is_piece(page: &Page) -> bool {
    match &page.expected {
        Expected::Exactly(part) => part.as_block().is_some_and(|block| block.joint.is_some()),
        Expected::Block(block, _) => block.joint.is_some(),
        _ => false,
    }
}

pub(super) fn join_page(previous: &mut Page, piece: &Page) {
    let Some((Block { joint: Some(joint), .. }, second)) = opened(piece) else { return };
    previous.causes.extend(&piece.causes);
    let joint = Expected::in_detail(&Shown::new(Content::Words(joint)));
    previous.expected = match (opened(previous), joint, second) {
        (
            Some((block, Expected::Words(mut letters, mut insertions))),
            Some(Expected::Words(joint, _)),
            Expected::Words(more, later),
        ) => {
            letters.extend(joint);
            insertions.extend(later.iter().map(|insertion| insertion.shifted(letters.len())));
            letters.extend(more);
            Expected::Block(block, Box::new(Page::new(Expected::Words(letters, insertions))))
        }
        _ => Expected::Nothing,
    };
}

/// The block of a line's page, and its expected letters.
fn opened(page: &Page) -> Option<(Block, Expected)> {
    let detailed = |expected: &Expected| match expected {
        Expected::Exactly(part) => Expected::in_detail(part),
        other => Some(other.clone()),
    };
    let Expected::Block(block, content) = detailed(&page.expected)? else { return None };
    Some((block, detailed(&content.expected)?))
}
