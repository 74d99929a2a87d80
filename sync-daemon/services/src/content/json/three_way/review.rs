//! [`Review`]: goes through the changes of a write, and takes back those that must not be merged.

use std::collections::{BTreeMap, BTreeSet};

use crdt::doc::Value;
use json_patch::jsonptr::PointerBuf;

use super::super::JsonOptions;
use super::Conflict;
use super::lines::Lines;
use super::tally::{Suspects, Tally};
use super::text::{OBJECT, Text, are_runs, contains, field, is_cell, letters, node_type};

/// How many characters of each version a conflict quotes.
const MAX_QUOTED_CHARS: usize = 200;

/// What the base, the write and the document have in one place.
pub(super) type Versions<'v> = [Option<&'v Value>; 3];

/// What may be taken back. The later steps are for a merge that has failed for a cause which the earlier ones do not find.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scrutiny {
    /// The words, values and elements that both sides have changed.
    Overlaps,
    /// Also the innermost value around a suspect, if both sides have changed it. Its kind could not merge them.
    SharedValues,
    /// The same if it looks unchanged in the document. Others may have replaced it with a copy.
    AllValues,
}

impl Scrutiny {
    pub(super) const ALL: [Scrutiny; 3] = [Scrutiny::Overlaps, Scrutiny::SharedValues, Scrutiny::AllValues];
}

/// What is known of the whole document.
pub(super) struct Evidence<'e> {
    /// What the write has gained and lost since the base.
    pub(super) ours: Tally,
    /// The same for the document.
    pub(super) theirs: &'e Tally,
    pub(super) suspects: Suspects,
    /// The result of the merge.
    pub(super) merged: Value,
}

impl Evidence<'_> {
    /// Returns the content with the changes of the write that stay, and the conflicts.
    pub(super) fn review(
        &self,
        versions: [&Value; 3],
        scrutiny: Scrutiny,
        options: &JsonOptions,
    ) -> (Value, Vec<Conflict>) {
        let written = versions[1];
        if self.suspects.is_empty() && scrutiny != Scrutiny::Overlaps {
            return (written.clone(), Vec::new());
        }
        let mut review = Review::new(self, scrutiny, options, Moves::Allowed);
        let mut rest = review.value(versions.map(Some));
        // Half of a move would lose its content or repeat it, and the other half may be anywhere.
        if review.moves == Moves::Torn {
            review = Review::new(self, scrutiny, options, Moves::TakenBack);
            rest = review.value(versions.map(Some));
        }
        (rest.unwrap_or_else(|| written.clone()), review.conflicts)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Moves {
    Allowed,
    /// A part of one has been taken back.
    Torn,
    TakenBack,
}

/// What one side has done in one place.
pub(super) struct Change {
    tally: Tally,
    /// Whether the merge has gone wrong for something in it.
    pub(super) is_suspect: bool,
    /// Whether its content has only gone to another place, or come from one.
    pub(super) is_move: bool,
    /// Whether it belongs with changes in other places: it is a move, or one cell of a new or deleted column.
    is_spread: bool,
}

impl Change {
    /// The move of an element within its list.
    pub(super) fn reordering() -> Change {
        Change { tally: Tally::default(), is_suspect: false, is_move: true, is_spread: true }
    }
}

#[derive(Clone, Copy)]
pub(super) enum Side {
    Ours,
    Theirs,
}

pub(super) struct Review<'r> {
    evidence: &'r Evidence<'r>,
    scrutiny: Scrutiny,
    options: &'r JsonOptions,
    moves: Moves,
    /// The place in the base that is being reviewed.
    path: PointerBuf,
    /// The last key in that path.
    key: String,
    /// The path of the text whose lines are being reviewed as blocks.
    text_path: Option<PointerBuf>,
    /// How many changes have been taken back.
    taken_back: usize,
    conflicts: Vec<Conflict>,
}

impl<'r> Review<'r> {
    fn new(evidence: &'r Evidence<'r>, scrutiny: Scrutiny, options: &'r JsonOptions, moves: Moves) -> Self {
        let (path, key) = (PointerBuf::new(), String::new());
        Review {
            evidence,
            scrutiny,
            options,
            moves,
            path,
            key,
            text_path: None,
            taken_back: 0,
            conflicts: Vec::new(),
        }
    }

    /// Returns what the write is to have in one place.
    pub(super) fn value(&mut self, versions: Versions<'_>) -> Option<Value> {
        let [base, written, current] = versions;
        let is_shared = current != base;
        let looks_at_all = self.takes_back_moves() || self.scrutiny == Scrutiny::AllValues;
        if written == base || !is_shared && !looks_at_all {
            return written.cloned();
        }
        let ours = self.change(Side::Ours, base, written);
        // Two equal increments of a counter are two changes, and two equal moves may be one already.
        if written == current && (ours.is_suspect || !ours.is_move && !ours.tally.has_integers()) {
            self.take_back(&ours);
            return base.cloned();
        }

        let theirs = self.change(Side::Theirs, base, current);
        let is_suspect = ours.is_suspect || theirs.is_suspect;
        let before = self.taken_back;
        let is_conflict = match self.parts(versions) {
            Some(rest) if self.taken_back > before => return Some(rest),
            Some(rest) => match self.scrutiny {
                Scrutiny::Overlaps => false,
                // If only our change has suffered, the cause may be further inside, where the document looks unchanged.
                Scrutiny::SharedValues => {
                    is_shared && (theirs.is_suspect || ours.is_suspect && Text::of(Some(&rest)).is_some())
                }
                Scrutiny::AllValues => is_suspect,
            },
            None => {
                let is_deleted = written.is_none() && !ours.is_move || current.is_none() && !theirs.is_move;
                let is_rivalry =
                    is_shared && (is_suspect || is_deleted && written != current && base.is_some());
                is_rivalry || self.is_unwanted(&ours)
            }
        };
        if !is_conflict {
            return written.cloned();
        }
        self.refuse(&ours, versions);
        base.cloned()
    }

    /// Reviews the parts of a value. Returns `None` unless it is a map, a list or a text in all versions.
    fn parts(&mut self, versions: Versions<'_>) -> Option<Value> {
        // A ProseMirror node leaves out its content while that is empty.
        let is_complete = versions.iter().all(Option::is_some) || self.key == "content";
        if !is_complete {
            return None;
        }
        let is_text = |value: &&Value| value.as_str().is_some() || value.as_list().is_some_and(are_runs);
        if versions.iter().flatten().any(is_text) {
            let [base, written, current] = versions.map(Text::of);
            let is_string = versions[1].is_some_and(|written| written.as_str().is_some());
            let texts = [base?, written?, current?];
            return Some(match Lines::of(&texts).filter(|_| !self.reviews_lines()) {
                Some(lines) => self.lines(lines, &texts, is_string),
                None => self.text(texts, is_string),
            });
        }
        if let [Some(Value::Map(base)), Some(Value::Map(written)), Some(Value::Map(current))] = versions {
            return Some(self.map([base, written, current]));
        }
        let [base, written, current] = versions.map(|version| version.map_or(Some(&[][..]), Value::as_list));
        Some(self.list([base?, written?, current?]))
    }

    fn lines(&mut self, lines: Lines, texts: &[Text<'_>; 3], is_string: bool) -> Value {
        let [base, written, current] = texts.each_ref().map(|text| lines.split(text));
        self.text_path = Some(self.path.clone());
        let blocks = self.list([&base, &written, &current]);
        self.text_path = None;
        lines.join(&blocks, is_string)
    }

    fn map(&mut self, maps: [&BTreeMap<String, Value>; 3]) -> Value {
        let [base, written, _] = maps;
        let keys: BTreeSet<&String> = base.keys().chain(written.keys()).collect();
        let mut rest = BTreeMap::new();
        for key in keys {
            self.path.push_back(key);
            let outer = std::mem::replace(&mut self.key, key.clone());
            if let Some(entry) = self.value(maps.map(|map| map.get(key))) {
                rest.insert(key.clone(), entry);
            }
            self.key = outer;
            self.path.pop_back();
        }
        Value::Map(rest)
    }

    /// Runs a step for the element that has this index in the base.
    pub(super) fn at_index<R>(&mut self, index: usize, step: impl FnOnce(&mut Self) -> R) -> R {
        self.path.push_back(index);
        let result = step(self);
        self.path.pop_back();
        result
    }

    /// The field by which the writer wants the elements of the present list matched.
    pub(super) fn key_field(&self) -> Option<String> {
        self.options.at(&self.path).key_field().map(str::to_owned)
    }

    pub(super) fn change(&self, side: Side, old: Option<&Value>, new: Option<&Value>) -> Change {
        let tally = Tally::of_change(&self.key, old, new);
        let is_whole_value = old.is_none() || new.is_none();
        let whole = match side {
            Side::Ours => &self.evidence.ours,
            Side::Theirs => self.evidence.theirs,
        };
        let is_suspect = self.evidence.suspects.are_in(&tally);
        let is_move = tally.is_part_of_move(whole, is_whole_value);
        let is_column = is_whole_value && old.or(new).is_some_and(is_cell);
        Change { tally, is_suspect, is_move, is_spread: is_move || is_column }
    }

    pub(super) fn merge_contains(&self, string: &str) -> bool {
        contains(&self.evidence.merged, string)
    }

    pub(super) fn merge_has_element(&self, element: &Value) -> bool {
        let mut open = vec![&self.evidence.merged];
        while let Some(value) = open.pop() {
            match value {
                Value::List(items) if items.contains(element) => return true,
                Value::List(items) => open.extend(items),
                Value::Map(entries) => open.extend(entries.values()),
                Value::Scalar(_) => {}
            }
        }
        false
    }

    pub(super) fn reviews_lines(&self) -> bool {
        self.text_path.is_some()
    }

    pub(super) fn takes_back_moves(&self) -> bool {
        self.moves == Moves::TakenBack
    }

    pub(super) fn is_unwanted(&self, change: &Change) -> bool {
        self.takes_back_moves() && change.is_spread
    }

    /// Notes that a change of the write is left out, because others have made it already.
    pub(super) fn take_back(&mut self, change: &Change) {
        self.taken_back += 1;
        if change.is_spread && self.moves == Moves::Allowed {
            self.moves = Moves::Torn;
        }
    }

    /// Notes that a change of the write is left out as a conflict.
    pub(super) fn refuse(&mut self, change: &Change, versions: Versions<'_>) {
        self.take_back(change);
        let mut conflict = conflict(versions);
        conflict.needs_copy = self.scrutiny == Scrutiny::SharedValues;
        if let Some(text_path) = &self.text_path {
            let index =
                self.path.get(text_path.count()).and_then(|index| index.decoded().parse::<usize>().ok());
            conflict.line = index.map(|index| index + 1);
            conflict.path = text_path.to_string();
        } else {
            // The words of a block are named by that block.
            let path = self.path.as_str();
            path.strip_suffix("/content").unwrap_or(path).clone_into(&mut conflict.path);
        }
        self.conflicts.push(conflict);
    }
}

/// The conflict of a write of which nothing can be merged.
pub(super) fn conflict_of_all(versions: [&Value; 3]) -> Conflict {
    conflict(versions.map(Some))
}

fn conflict(versions: Versions<'_>) -> Conflict {
    let mut texts = versions.map(|version| version.map(readable).unwrap_or_default());
    // Only their formatting differs.
    if texts[0] == texts[1] && texts[0] == texts[2] {
        texts = versions.map(|version| version.map(Value::to_string).unwrap_or_default());
    }
    let [base, written, current] = texts.map(|text| {
        let text = text.replace(OBJECT, " ");
        let text = text.trim();
        let mut quoted: String = text.chars().take(MAX_QUOTED_CHARS).collect();
        if quoted.len() < text.len() {
            quoted.push('…');
        }
        quoted
    });
    Conflict { path: String::new(), line: None, base, written, current, needs_copy: false }
}

/// The characters of a text, a line for each block or element, or else the JSON of a value.
pub(super) fn readable(value: &Value) -> String {
    match value {
        Value::List(runs) if are_runs(runs) => {
            runs.iter().map(|run| letters(run).unwrap_or("\u{fffc}")).collect()
        }
        Value::List(items) => Vec::from_iter(items.iter().map(readable)).join("\n"),
        _ if node_type(value).is_some() => field(value, "content").map(readable).unwrap_or_default(),
        _ => value.as_str().map_or_else(|| value.to_string(), str::to_owned),
    }
}
