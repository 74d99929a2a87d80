//! [`Characters`]: the stored characters that an edit replaces, and which of them the wanted leaves keep.
//!
//! An editor knows from its steps which text has stayed, and from its nodes which blocks it has moved. This module
//! follows what it says. `guesses` matches the leaves of which it says nothing.

use std::ops::Range;

use serde_json::Value as Json;

use super::scope::Scope;
use super::wanted::{Kept, Plan, Wanted};
use crate::blocks::format::ATOM;
use crate::blocks::node::Node;
use crate::blocks::view::View;
use crate::matching::text::diff_text;

/// A row of the scope. It has no characters here if it stays as a whole.
#[derive(Clone, Default)]
struct Stored {
    chars: Vec<char>,
    /// Which of them a leaf keeps.
    is_taken: Vec<bool>,
    is_unmatched: bool,
}

pub(super) struct Characters<'a> {
    scope: &'a Scope<'a>,
    rows: Vec<Stored>,
}

/// What equal blocks have in common. It is empty for a blank one.
fn key_of(node: &Node, chars: &[char]) -> String {
    if !chars.is_empty() || !node.is(ATOM) {
        return chars.iter().collect();
    }
    format!("\0{}", Json::Object(node.markup()))
}

pub(super) fn wanted_key(wanted: &Wanted, leaf: usize) -> String {
    key_of(&wanted.tree[leaf].node, wanted.tree[leaf].data.chars())
}

/// The characters that lie wholly in a range of UTF-16 code units.
fn chars_in(chars: &[char], range16: Range<usize>) -> Range<usize> {
    let (mut unit, mut range) = (0, 0..0);
    for character in chars {
        range.start += usize::from(unit < range16.start);
        unit += character.len_utf16();
        if unit > range16.end {
            break;
        }
        range.end += 1;
    }
    range.start.min(range.end)..range.end
}

impl<'a> Characters<'a> {
    /// Gives the leaves the rows and characters that the editor has named.
    pub(super) fn new(wanted: &mut Wanted, scope: &'a Scope<'a>, view: View<'_>) -> Self {
        let mut rows = vec![Stored::default(); scope.rows().len()];
        let mut is_unchanged = vec![false; rows.len()];
        for stored in &mut rows[wanted.window.clone()] {
            stored.is_unmatched = true;
        }
        for plan in wanted.given.iter().map(|leaf| &wanted.tree[*leaf].data) {
            if let Some(row) = plan.row {
                rows[row].is_unmatched = false;
                is_unchanged[row] = plan.content.is_none();
            }
        }
        for row in wanted.window.clone().filter(|row| !is_unchanged[*row]) {
            let stored = &mut rows[row];
            for range in scope.ranges(row) {
                stored.chars.extend(view.text.slice(range).chars());
            }
            stored.is_taken = vec![false; stored.chars.len()];
        }

        let mut characters = Characters { scope, rows };
        // All hints come first, so that no leaf extends its text over what another is known to keep.
        for leaf in &wanted.given {
            characters.follow_hints(&mut wanted.tree[*leaf].data);
        }
        for leaf in &wanted.given {
            characters.extend(&mut wanted.tree[*leaf].data);
        }
        characters
    }

    fn follow_hints(&mut self, plan: &mut Plan) {
        for [offset, at, len] in std::mem::take(&mut plan.hints) {
            let Some((row, from)) = self.scope.row_at(offset) else { continue };
            let Some(stored) = self.rows.get(row) else { continue };
            let range = chars_in(&stored.chars, from..from.saturating_add(len));
            let new = chars_in(plan.chars(), at..at.saturating_add(len));
            // A hint can be wrong where the editor shows something else than is stored.
            let is_free = !stored.is_taken[range.clone()].contains(&true);
            let is_in_order = plan.kept.last().is_none_or(|last| last.at + last.range.len() <= new.start);
            if is_free && is_in_order && stored.chars[range.clone()] == plan.chars()[new.clone()] {
                self.keep(plan, Kept { row, range, at: new.start });
                plan.is_in_place = true;
            }
        }
    }

    pub(super) fn keep(&mut self, plan: &mut Plan, kept: Kept) {
        let stored = &mut self.rows[kept.row];
        stored.is_unmatched = false;
        stored.is_taken[kept.range.clone()].fill(true);
        if !kept.range.is_empty() {
            plan.kept.push(kept);
        }
    }

    /// Keeps the characters that a step has replaced with equal ones. Input methods and spell checkers replace a whole
    /// word to change one letter.
    fn extend(&mut self, plan: &mut Plan) {
        let Some(content) = &plan.content else { return };
        let is_replaced = |row: &usize| plan.kept.is_empty() && !self.rows[*row].is_taken.contains(&true);
        if let Some(row) = plan.row.filter(is_replaced) {
            return self.pair(plan, row);
        }
        let mut free_from = 0;
        for index in 0..plan.kept.len() {
            let free_to = plan.kept.get(index + 1).map_or(content.chars.len(), |next| next.at);
            let Kept { row, range, at } = &mut plan.kept[index];
            let Stored { chars, is_taken, .. } = &mut self.rows[*row];
            let matches = |old: usize, new: usize| chars.get(old) == content.chars.get(new) && !is_taken[old];
            while *at > free_from && range.start > 0 && matches(range.start - 1, *at - 1) {
                range.start -= 1;
                *at -= 1;
            }
            while *at + range.len() < free_to && matches(range.end, *at + range.len()) {
                range.end += 1;
            }
            is_taken[range.clone()].fill(true);
            free_from = *at + range.len();
        }
    }

    /// Makes a leaf continue a row, with the text that the two have in common.
    pub(super) fn pair(&mut self, plan: &mut Plan, row: usize) {
        plan.row = Some(row);
        let edits = diff_text(&String::from_iter(self.of(row)), &String::from_iter(plan.chars()));
        let (mut from, mut at) = (0, 0);
        for (replaced, inserted) in edits {
            let same = replaced.start - at;
            self.keep(plan, Kept { row, range: from..from + same, at });
            from += same + replaced.len();
            at = replaced.start + inserted.chars().count();
        }
        self.keep(plan, Kept { row, range: from..self.of(row).len(), at });
    }

    pub(super) fn of(&self, row: usize) -> &[char] {
        &self.rows[row].chars
    }

    /// The key of a row as the editor shows it.
    pub(super) fn stored_key(&self, row: usize) -> String {
        let (node, chars) = (self.scope.node_of(row), self.of(row));
        if !node.is(ATOM) || self.scope.has_stand_in(row) {
            return chars.iter().collect();
        }
        key_of(&self.scope.schema().without_unknown_attrs(node), chars)
    }

    /// Whether the edit replaces a row, and no leaf continues it so far.
    pub(super) fn is_unmatched(&self, row: usize) -> bool {
        self.rows[row].is_unmatched
    }
}
