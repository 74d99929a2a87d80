//! [`Alignment`]: how the list of one side continues that of the base.

use std::ops::Range;

use crdt::doc::{ElementMatch, Value, match_elements, match_elements_by};
use crdt::internal::{Passage, block_id, match_passages};

use super::review::readable;
use super::tally::Tally;
use super::text::{Text, field, is_cell, node_type};

pub(super) struct Alignment {
    matches: Vec<ElementMatch>,
    /// For each element of the base, its index on this side.
    targets: Vec<Option<usize>>,
    gaps: Vec<Gap>,
}

/// The elements of both lists before one that stays in its place, or before the end.
#[derive(Clone)]
pub(super) struct Gap {
    pub(super) old: Range<usize>,
    pub(super) new: Range<usize>,
}

impl Alignment {
    pub(super) fn new(old: &[Value], new: &[Value], key: Option<&str>) -> Self {
        let are_blocks = old.iter().chain(new).all(|element| node_type(element).is_some());
        match key {
            Some(key) => Alignment::of_matches(match_elements_by(old, new, key), old.len()),
            None if are_blocks => Alignment::of_blocks(old, new),
            None => Alignment::of_matches(match_elements(old, new), old.len()),
        }
    }

    fn of_matches(matches: Vec<ElementMatch>, old_len: usize) -> Self {
        let mut targets = vec![None; old_len];
        let mut gaps = Vec::new();
        let (mut old_start, mut new_start) = (0, 0);
        for (to, matched) in matches.iter().enumerate() {
            if let ElementMatch::Kept(from) | ElementMatch::Moved(from) = *matched {
                targets[from] = Some(to);
            }
            if let ElementMatch::Kept(from) = *matched {
                gaps.push(Gap { old: old_start..from, new: new_start..to });
                old_start = from + 1;
                new_start = to + 1;
            }
        }
        gaps.push(Gap { old: old_start..old_len, new: new_start..matches.len() });
        Alignment { matches, targets, gaps }
    }

    fn of_blocks(old: &[Value], new: &[Value]) -> Self {
        // Only their places tell cells and empty blocks apart.
        let is_filled_in = |(old, new): (&Value, &Value)| {
            old == new
                || node_type(old) == node_type(new) && (is_cell(old) || readable(old).trim().is_empty())
        };
        if old.len() == new.len() && old.iter().zip(new).all(is_filled_in) {
            return Alignment::of_matches((0..old.len()).map(ElementMatch::Kept).collect(), old.len());
        }

        let first = Alignment::of_matches(match_passages(&passages(old), &passages(new), &[]), old.len());
        let is_removed = |index: usize| first.targets.get(index) == Some(&None);
        let mut matches = first.matches.clone();
        for (matched, block) in matches.iter_mut().zip(new) {
            let (ElementMatch::Kept(from) | ElementMatch::Moved(from)) = *matched else { continue };
            // The content of a list does not fit a paragraph, so neither can be taken back without its type.
            let is_wrapped =
                node_type(&old[from]) != node_type(block) && (has_blocks(&old[from]) || has_blocks(block));
            // A block that is rewritten beside a removed one may be a summary of both.
            let adjoins_removal = is_removed(from + 1) || from.checked_sub(1).is_some_and(is_removed);
            let is_summary =
                adjoins_removal && block_id(block).is_none() && Tally::is_rewritten(&old[from], block);
            if is_wrapped || is_summary {
                *matched = ElementMatch::New;
            }
        }
        Alignment::of_matches(matches, old.len())
    }

    pub(super) fn gaps(&self) -> &[Gap] {
        &self.gaps
    }

    /// The index that an element of the base has on this side.
    pub(super) fn target(&self, index: usize) -> Option<usize> {
        self.targets[index]
    }

    /// The index in the base of an element that has moved.
    pub(super) fn moved_from(&self, index: usize) -> Option<usize> {
        if let ElementMatch::Moved(from) = self.matches[index] { Some(from) } else { None }
    }

    pub(super) fn has_moves(&self) -> bool {
        self.matches.iter().any(|matched| matches!(matched, ElementMatch::Moved(_)))
    }

    /// The indices of the new elements in a gap.
    pub(super) fn added(&self, gap: &Gap) -> Vec<usize> {
        gap.new.clone().filter(|to| self.matches[*to] == ElementMatch::New).collect()
    }

    /// Whether this side has a new element directly before or after one of the base.
    pub(super) fn adds_beside(&self, index: usize) -> bool {
        let Some(target) = self.targets[index] else { return false };
        let mut neighbours = target.checked_sub(1).into_iter().chain([target + 1]);
        neighbours.any(|neighbour| self.matches.get(neighbour) == Some(&ElementMatch::New))
    }

    /// The indices of the new elements in the place of one of the base.
    pub(super) fn replacements(&self, index: usize) -> Vec<usize> {
        let gap = self.gaps.get(self.gaps.partition_point(|gap| gap.old.end <= index));
        gap.map(|gap| self.added(gap)).unwrap_or_default()
    }
}

fn has_blocks(block: &Value) -> bool {
    Text::of(field(block, "content")).is_none()
}

fn passages(blocks: &[Value]) -> Vec<Passage> {
    let mut passages = Vec::new();
    for block in blocks {
        let text = readable(block);
        passages.push(Passage {
            id: block_id(block).map(Value::to_string).unwrap_or_default(),
            kind: node_type(block).unwrap_or_default().to_owned(),
            form: block.to_string(),
            content: (!text.trim().is_empty()).then(|| text.into()),
        });
    }
    passages
}
