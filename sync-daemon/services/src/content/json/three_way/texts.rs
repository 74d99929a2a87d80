//! Reviews the words that a write has changed in a text.

use std::ops::Range;

use crdt::doc::Value;
use similar::{Algorithm, DiffTag};

use super::review::{Change, Review, Side};
use super::text::{Character, OBJECT, Text, Words, to_runs, to_string};

/// Some words of the base, and those that one side has in their place.
#[derive(Clone)]
struct Hunk {
    old: Range<usize>,
    new: Range<usize>,
}

impl Hunk {
    /// Whether it inserts words among those that another hunk replaces.
    fn is_inside(&self, other: &Hunk) -> bool {
        !self.new.is_empty() && other.old.start < self.old.start && self.old.end < other.old.end
    }
}

fn hunks(old: &Words<'_>, new: &Words<'_>) -> Vec<Hunk> {
    let mut hunks: Vec<Hunk> = Vec::new();
    for operation in similar::capture_diff_slices(Algorithm::Myers, old.all(), new.all()) {
        let (tag, old, new) = operation.as_tag_tuple();
        match hunks.last_mut() {
            _ if tag == DiffTag::Equal => {}
            Some(last) if last.old.end == old.start => {
                last.old.end = old.end;
                last.new.end = new.end;
            }
            _ => hunks.push(Hunk { old, new }),
        }
    }
    hunks
}

/// Joins the hunks that have only spaces between them. Part of a reworded phrase would make no sense.
fn phrases(hunks: &[Hunk], base: &Words<'_>) -> Vec<Hunk> {
    let mut phrases: Vec<Hunk> = Vec::new();
    for hunk in hunks {
        match phrases.last_mut() {
            Some(last) if base.are_spaces(last.old.end..hunk.old.start) => {
                last.old.end = hunk.old.end;
                last.new.end = hunk.new.end;
            }
            _ => phrases.push(hunk.clone()),
        }
    }
    phrases
}

/// The hunks that overlap or adjoin another one in the base.
fn touching<'h>(hunks: &'h [Hunk], other: &Hunk) -> &'h [Hunk] {
    let first = hunks.partition_point(|hunk| hunk.old.end < other.old.start);
    let end = hunks.partition_point(|hunk| hunk.old.start <= other.old.end);
    &hunks[first..end]
}

/// The words of one text in the base, the write and the document, and what each side has changed.
struct Texts<'v> {
    base: Words<'v>,
    written: Words<'v>,
    current: Words<'v>,
    our_hunks: Vec<Hunk>,
    their_hunks: Vec<Hunk>,
    their_phrases: Vec<Hunk>,
}

impl<'v> Texts<'v> {
    fn new(texts: [Text<'v>; 3]) -> Self {
        let [base, written, current] = texts.map(Text::into_words);
        let our_hunks = hunks(&base, &written);
        let their_hunks = hunks(&base, &current);
        let their_phrases = phrases(&their_hunks, &base);
        Texts { base, written, current, our_hunks, their_hunks, their_phrases }
    }

    fn words_of(&self, side: Side) -> &Words<'v> {
        match side {
            Side::Ours => &self.written,
            Side::Theirs => &self.current,
        }
    }

    /// Whether their hunk makes our change, perhaps with more words beside it.
    fn is_same(&self, ours: &Hunk, theirs: &Hunk) -> bool {
        let written = &self.written.all()[ours.new.clone()];
        let current = &self.current.all()[theirs.new.clone()];
        let is_replacement = !ours.old.is_empty() && !written.is_empty();
        let is_extended = is_replacement && (current.starts_with(written) || current.ends_with(written));
        ours.old == theirs.old && (written == current || is_extended)
    }
}

impl Review<'_> {
    /// Returns the written text with the changes that stay.
    pub(super) fn text(&mut self, texts: [Text<'_>; 3], is_string: bool) -> Value {
        let texts = Texts::new(texts);
        let mut rest = Vec::new();
        let mut copied = 0;
        for phrase in phrases(&texts.our_hunks, &texts.base) {
            rest.extend(texts.written.characters(copied..phrase.new.start));
            rest.extend(self.phrase(&texts, &phrase));
            copied = phrase.new.end;
        }
        rest.extend(texts.written.characters(copied..texts.written.all().len()));
        if is_string { to_string(&rest).into() } else { to_runs(&rest) }
    }

    /// Returns the characters that take the place of one phrase of the write.
    fn phrase<'v>(&mut self, texts: &Texts<'v>, ours: &Hunk) -> Vec<Character<'v>> {
        let old = texts.base.characters(ours.old.clone());
        let new = texts.written.characters(ours.new.clone());
        let rivals = touching(&texts.their_phrases, ours);
        if rivals.is_empty() && !self.takes_back_moves() {
            return new.to_vec();
        }
        let change = self.change_of(Side::Ours, texts, ours);
        if rivals.iter().any(|theirs| texts.is_same(ours, theirs)) {
            // A kind that moves text makes two equal moves only once.
            if change.is_move && !change.is_suspect && !self.takes_back_moves() {
                return new.to_vec();
            }
            self.take_back(&change);
            return old.to_vec();
        }

        let mut is_conflict = self.is_unwanted_move(&change);
        let mut has_move = change.is_move;
        for theirs in rivals {
            let is_moved = self.change_of(Side::Theirs, texts, theirs).is_move;
            is_conflict |= change.is_move && self.is_left_behind(&texts.current, theirs);
            is_conflict |= is_moved && self.is_left_behind(&texts.written, ours);
            has_move |= is_moved;
        }
        let rest = if is_conflict { None } else { self.words(texts, ours, has_move) };
        let Some(rest) = rest else {
            let [base, written, current] = quote(texts, ours, rivals);
            self.refuse(&change, [Some(&base), Some(&written), Some(&current)]);
            return old.to_vec();
        };
        if to_string(&rest) != to_string(new) {
            self.take_back(&change);
        }
        rest
    }

    /// Returns a phrase of the write without the changes that others have made too. `None` if it conflicts.
    fn words<'v>(&self, texts: &Texts<'v>, phrase: &Hunk, has_move: bool) -> Option<Vec<Character<'v>>> {
        let mut rest = Vec::new();
        let mut copied = phrase.new.start;
        for ours in touching(&texts.our_hunks, phrase) {
            rest.extend(texts.written.characters(copied..ours.new.start));
            copied = ours.new.end;
            let rivals = touching(&texts.their_hunks, ours);
            if !has_move && rivals.iter().any(|theirs| texts.is_same(ours, theirs)) {
                rest.extend(texts.base.characters(ours.old.clone()));
                continue;
            }
            for theirs in rivals {
                // Words that both have deleted need not be deleted by the write.
                if !has_move && ours.new.is_empty() && theirs.new.is_empty() {
                    let shared = ours.old.start.max(theirs.old.start)..ours.old.end.min(theirs.old.end);
                    rest.extend(texts.base.characters(shared));
                    continue;
                }
                // The merge would keep such words, but not those around them.
                let is_stranded = !has_move && (theirs.is_inside(ours) || ours.is_inside(theirs));
                let is_suspect = self.change_of(Side::Ours, texts, ours).is_suspect
                    || self.change_of(Side::Theirs, texts, theirs).is_suspect;
                if is_stranded || is_suspect {
                    return None;
                }
            }
            rest.extend(texts.written.characters(ours.new.clone()));
        }
        Some(rest)
    }

    /// Whether the merge has parted new words from their neighbours. It does if those were moved by copying them.
    fn is_left_behind(&self, words: &Words<'_>, hunk: &Hunk) -> bool {
        let contexts = words.contexts(hunk.new.clone());
        let has_neighbours = !words.are_spaces(hunk.new.clone()) && !contexts.is_empty();
        has_neighbours && !contexts.iter().any(|context| self.merge_contains(context))
    }

    fn change_of(&self, side: Side, texts: &Texts<'_>, hunk: &Hunk) -> Change {
        let old = texts.base.runs(hunk.old.clone());
        let new = texts.words_of(side).runs(hunk.new.clone());
        self.change(side, Some(&old), Some(&new))
    }
}

/// What each version has in the place of a hunk and its rivals.
fn quote(texts: &Texts<'_>, ours: &Hunk, rivals: &[Hunk]) -> [Value; 3] {
    let current = match (rivals.first(), rivals.last()) {
        (Some(first), Some(last)) => texts.current.characters(first.new.start..last.new.end),
        _ => texts.base.characters(ours.old.clone()),
    };
    let base = texts.base.characters(ours.old.clone());
    let written = texts.written.characters(ours.new.clone());
    [base, written, current].map(|characters| to_string(characters).replace(OBJECT, "\n").into())
}
