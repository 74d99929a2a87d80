//! [`Tally`]: how often one version has each word, value and format, less how often another has it.

use std::collections::{BTreeMap, BTreeSet};

use crdt::doc::{Scalar, Value};
use crdt::internal::{IdScope, record_id};

use super::Snapshot;
use super::text::{OBJECT, are_runs, field, letters, node_type};
use super::words::split_words;

/// Fewer words than this also disappear in one place and appear in another by chance.
const MIN_MOVED_WORDS: i64 = 3;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Token {
    /// A word or a punctuation mark.
    Word(String),
    /// An integer, and the key that it is under.
    Integer(String, i64),
    /// Any other plain value, after its key.
    Plain(String),
    /// The type or an attribute of a node, or a stretch with a mark. A sound merge may repeat those.
    Markup(String),
    /// The id of a record.
    Id(String),
}

#[derive(Default)]
pub(super) struct Tally {
    /// No count is zero.
    counts: BTreeMap<Token, i64>,
}

/// Counts whole texts first, so that only those that differ are split into words.
#[derive(Default)]
struct Counter {
    texts: BTreeMap<String, i64>,
    tokens: BTreeMap<Token, i64>,
    /// Whether the values that are added count for or against.
    sign: i64,
}

impl Counter {
    fn count(&mut self, token: Token) {
        *self.tokens.entry(token).or_default() += self.sign;
    }

    fn add(&mut self, key: &str, value: &Value) {
        match value {
            Value::Scalar(Scalar::Str(text)) => *self.texts.entry(text.clone()).or_default() += self.sign,
            Value::Scalar(Scalar::Int(integer)) => self.count(Token::Integer(key.to_owned(), *integer)),
            Value::Scalar(_) => self.count(Token::Plain(format!("{key}={value}"))),
            Value::List(runs) if are_runs(runs) => self.add_runs(runs),
            Value::List(items) => {
                for item in items {
                    self.add(key, item);
                }
            }
            Value::Map(_) if node_type(value).is_some() => self.add_node(value),
            Value::Map(entries) => {
                if let Some(id) = id_as_json(value, IdScope::Document) {
                    self.count(Token::Id(id));
                }
                for (key, entry) in entries {
                    self.add(key, entry);
                }
            }
        }
    }

    fn add_node(&mut self, node: &Value) {
        // Editors and merges make paragraphs wherever text needs one.
        if let Some(kind) = node_type(node).filter(|kind| *kind != "paragraph") {
            self.count(Token::Markup(kind.to_owned()));
        }
        for (name, value) in field(node, "attrs").and_then(Value::as_map).into_iter().flatten() {
            if !matches!(value, Value::Scalar(Scalar::Null)) {
                self.count(Token::Markup(format!("{name}={value}")));
            }
        }
        for key in ["content", "text"] {
            if let Some(content) = field(node, key) {
                self.add(key, content);
            }
        }
    }

    fn add_runs(&mut self, runs: &[Value]) {
        let mut text = String::new();
        let mut open = Vec::new();
        for run in runs {
            let marks = marks_of(run);
            for mark in marks.iter().filter(|mark| !open.contains(*mark)) {
                self.count(Token::Markup(mark.clone()));
            }
            open = marks;

            if let Some(letters) = letters(run) {
                text.push_str(letters);
                continue;
            }
            text.push(OBJECT);
            if node_type(run).is_some() {
                self.add_node(run);
            } else {
                self.count(Token::Markup(field(run, "insert").unwrap_or(run).to_string()));
            }
        }
        *self.texts.entry(text).or_default() += self.sign;
    }

    fn finish(mut self) -> Tally {
        for (text, count) in self.texts.iter().filter(|(_, count)| **count != 0) {
            let words = text.split(OBJECT).flat_map(split_words);
            for word in words.filter(|word| !word.trim().is_empty()) {
                *self.tokens.entry(Token::Word(word.to_owned())).or_default() += count;
            }
        }
        self.tokens.retain(|_, count| *count != 0);
        Tally { counts: self.tokens }
    }
}

fn marks_of(run: &Value) -> Vec<String> {
    let mut marks = Vec::new();
    for mark in field(run, "marks").and_then(Value::as_list).unwrap_or_default() {
        marks.push(mark.to_string());
    }
    for (name, value) in field(run, "attributes").and_then(Value::as_map).into_iter().flatten() {
        marks.push(format!("{name}={value}"));
    }
    marks
}

/// The JSON of a record's id.
pub(super) fn id_as_json(record: &Value, scope: IdScope) -> Option<String> {
    record_id(record, scope.fields()).map(|(_, id)| id.to_string())
}

impl Tally {
    pub(super) fn between(old: &Snapshot, new: &Snapshot) -> Tally {
        let mut counter = Counter::default();
        for (snapshot, sign) in [(old, -1), (new, 1)] {
            counter.sign = sign;
            counter.add("", &snapshot.shown);
            for record in &snapshot.trash {
                counter.add("", record);
            }
        }
        counter.finish()
    }

    /// The change of one value, which is under `key` or in a list there.
    pub(super) fn of_change(key: &str, old: Option<&Value>, new: Option<&Value>) -> Tally {
        let mut counter = Counter::default();
        for (value, sign) in [(old, -1), (new, 1)] {
            counter.sign = sign;
            if let Some(value) = value {
                counter.add(key, value);
            }
        }
        counter.finish()
    }

    /// Whether a block has lost more than half of its words.
    pub(super) fn is_rewritten(old: &Value, new: &Value) -> bool {
        let lost_words = |new: Option<&Value>| -> i64 {
            let counts = Tally::of_change("", Some(old), new).counts;
            counts
                .iter()
                .filter(|(token, _)| matches!(token, Token::Word(_)))
                .map(|(_, gain)| (-gain).max(0))
                .sum()
        };
        2 * lost_words(Some(new)) > lost_words(None)
    }

    fn get(&self, token: &Token) -> i64 {
        self.counts.get(token).copied().unwrap_or_default()
    }

    pub(super) fn has_integers(&self) -> bool {
        self.counts.keys().any(|token| matches!(token, Token::Integer(..)))
    }

    /// Whether this change of one place is half of a move: the version as a `whole` still has what the place has lost,
    /// or had what it has gained. Records are known by their ids, and anything else by most of its words.
    pub(super) fn is_part_of_move(&self, whole: &Tally, is_whole_value: bool) -> bool {
        let least = if is_whole_value { 1 } else { MIN_MOVED_WORDS };
        for sign in [-1, 1] {
            let mut ids = Share::default();
            let mut words = Share::default();
            for (token, count) in self.counts.iter().filter(|(_, count)| count.signum() == sign) {
                let share = match token {
                    Token::Id(_) => &mut ids,
                    Token::Markup(_) => continue,
                    _ => &mut words,
                };
                share.all += count.abs();
                share.moved += (count.abs() - (sign * whole.get(token)).max(0)).max(0);
            }
            let is_move = if ids.all > 0 { ids.is_most() } else { words.all >= least && words.is_most() };
            if is_move {
                return true;
            }
        }
        false
    }
}

#[derive(Default)]
struct Share {
    all: i64,
    moved: i64,
}

impl Share {
    fn is_most(&self) -> bool {
        2 * self.moved > self.all
    }
}

/// What a merge has more or less often than the two sides meant.
pub(super) struct Suspects(BTreeSet<Token>);

impl Suspects {
    /// All three tallies start at the base. The words of the `displaced` texts are suspects in any case.
    pub(super) fn find(ours: &Tally, theirs: &Tally, merged: &Tally, displaced: &[String]) -> Suspects {
        let tokens: BTreeSet<&Token> =
            [ours, theirs, merged].iter().flat_map(|it| it.counts.keys()).collect();
        let mut suspects = BTreeSet::new();
        let mut sums: BTreeMap<&str, i128> = BTreeMap::new();
        for token in tokens {
            let (our_gain, their_gain) = (ours.get(token), theirs.get(token));
            let surplus = merged.get(token) - our_gain - their_gain;
            let is_wrong = match token {
                // Only a new one has to be kept, and both sides may have added the same.
                Token::Markup(_) | Token::Id(_) => {
                    let gain = our_gain.max(their_gain);
                    gain > 0 && surplus < 0 && merged.get(token) < gain
                }
                _ => surplus != 0,
            };
            if let Token::Integer(key, integer) = token {
                *sums.entry(key).or_default() += i128::from(surplus) * i128::from(*integer);
            }
            if is_wrong {
                suspects.insert(token.clone());
            }
        }
        // A counter has a number that neither side wrote, but it has gained what they both have.
        suspects
            .retain(|token| !matches!(token, Token::Integer(key, _) if sums.get(key.as_str()) == Some(&0)));

        for text in displaced {
            let words = Tally::of_change("", None, Some(&text.as_str().into()));
            suspects.extend(words.counts.into_keys());
        }
        Suspects(suspects)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn are_in(&self, change: &Tally) -> bool {
        change.counts.keys().any(|token| self.0.contains(token))
    }
}
