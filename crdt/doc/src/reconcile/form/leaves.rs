//! Merges a counter or a text that both a form and others have changed.

use std::ops::Range;

use crdt_core::internal::sort::LeanSort;

use crate::matching::text::diff_lines;
use crate::value::Scalar;
use crate::value::convert::node::{Node, ScalarKind};

pub(super) fn merge(base: Option<&Node>, mine: &Node, theirs: &Node) -> Node {
    use ScalarKind::{Counter, Reset, Text};
    let base = base.and_then(Node::as_scalar);
    match (mine, theirs) {
        (Node::Scalar(Scalar::Str(mine), Text), Node::Scalar(Scalar::Str(theirs), Text)) => {
            let base = if let Some(Scalar::Str(base)) = base { base } else { "" };
            Node::Scalar(Scalar::Str(merge_text(base, mine, theirs)), Text)
        }
        // Two resets subtract the old number once.
        (Node::Scalar(_, Reset), Node::Scalar(_, Reset)) => mine.clone(),
        (
            Node::Scalar(Scalar::Int(mine), Counter | Reset),
            Node::Scalar(Scalar::Int(theirs), Counter | Reset),
        ) => {
            let base = if let Some(Scalar::Int(base)) = base { *base } else { 0 };
            Node::Scalar(Scalar::Int(theirs.wrapping_add(mine.wrapping_sub(base))), Counter)
        }
        _ => mine.clone(),
    }
}

/// Deletes what either side has deleted, and inserts what either has inserted. In one place, the form's words come last.
fn merge_text(base: &str, mine: &str, theirs: &str) -> String {
    let mut edits = edits_of(base, theirs);
    edits.extend(edits_of(base, mine));
    // The position in `edits` keeps their words before the form's.
    let mut order = Vec::from_iter(edits.iter().enumerate().map(|(index, (range, _))| (range.start, index)));
    order.lean_sort_unstable();
    // If both have corrected a word in the same way, it is corrected once.
    order.dedup_by_key(|(_, index)| &edits[*index]);

    let characters: Vec<char> = base.chars().collect();
    let mut merged = String::new();
    let mut next = 0;
    for (start, index) in order {
        let (deleted, inserted) = &edits[index];
        merged.extend(&characters[next.min(start)..start]);
        merged.push_str(inserted);
        next = next.max(deleted.end);
    }
    merged.extend(&characters[next..]);
    merged
}

/// The ranges of `base` that were replaced, and their replacements.
fn edits_of(base: &str, new: &str) -> Vec<(Range<usize>, String)> {
    let mut edits = diff_lines(base, new);
    // The diff counts positions in the text after its earlier edits.
    let (mut deleted, mut inserted) = (0, 0);
    for (range, replacement) in &mut edits {
        let start = range.start + deleted - inserted;
        *range = start..start + range.len();
        deleted += range.len();
        inserted += replacement.chars().count();
    }
    edits
}

#[cfg(test)]
mod tests {
    use super::merge_text;

    #[test]
    fn a_text_gets_the_edits_of_both_sides() {
        let cases = [
            ["a red tent", "one red tent", "a red tent!", "one red tent!"],
            ["", "mine", "theirs ", "theirs mine"],
            ["teh tent", "the tent", "the tent pole", "the tent pole"],
            ["a b c d", "a d", "a b 😀 c d", "a 😀 d"],
            ["a b c d", "a d", "a b", "a "],
            [
                "one\ntwo\nthree\n",
                "zero\none\nthree!\n",
                "one\ntwo\nthree\nfour\n",
                "zero\none\nthree!\nfour\n",
            ],
        ];
        for [base, mine, theirs, merged] in cases {
            assert_eq!(merge_text(base, mine, theirs), merged);
        }
    }
}
