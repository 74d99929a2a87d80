//! [`JsonOptions`]: which new values become texts and counters.

use std::collections::BTreeSet;

use crdt::doc::Shape;
use json_patch::jsonptr::{Pointer, Token};

use super::{JsonError, JsonErrorKind};

/// The most patterns of one edit. Each is matched against the whole value.
const MAX_PATTERNS: usize = 64;

/// Says which new or changed values become collaborative texts and counters.
///
/// A pattern is a JSON pointer from the root, in which `*` stands for one key or index and `**` for any number.
#[derive(Clone, Debug, Default)]
pub struct JsonOptions {
    rules: BTreeSet<(Rule, String)>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Rule {
    Text,
    Counter,
}

impl JsonOptions {
    /// Stores the strings at `pattern` as texts.
    #[must_use]
    pub fn text(self, pattern: &str) -> Self {
        self.rule(Rule::Text, pattern)
    }

    /// Stores the integers at `pattern` as counters.
    #[must_use]
    pub fn counter(self, pattern: &str) -> Self {
        self.rule(Rule::Counter, pattern)
    }

    fn rule(mut self, rule: Rule, pattern: &str) -> Self {
        // The paths of the command line have no leading slash.
        let slash = if pattern.starts_with('/') { "" } else { "/" };
        self.rules.insert((rule, format!("{slash}{pattern}")));
        self
    }

    /// Refuses patterns that would be slow to match.
    pub fn check(&self) -> Result<(), JsonError> {
        let has_two_wildcards = |pattern: &&String| pattern.split('/').filter(|key| *key == "**").count() > 1;
        let reason = match self.rules.iter().map(|(_, pattern)| pattern).find(has_two_wildcards) {
            Some(pattern) => format!("the pattern {pattern:?} has more than one **"),
            None if self.rules.len() > MAX_PATTERNS => {
                format!("an edit can have at most {MAX_PATTERNS} patterns for texts and counters together")
            }
            None => return Ok(()),
        };
        Err(JsonError::new(JsonErrorKind::Malformed, reason))
    }

    /// The rules for the value at `path`, with patterns that start there.
    pub(super) fn at(&self, path: &Pointer) -> Self {
        path.tokens().fold(self.clone(), |options, key| options.below(key))
    }

    /// The rules for the value under one key or index.
    pub(super) fn below<'a>(&self, key: impl Into<Token<'a>>) -> Self {
        let (key, mut rules) = (key.into(), BTreeSet::new());
        for (rule, pattern) in &self.rules {
            let mut next = split_first(pattern);
            if let Some(("**", rest)) = next {
                rules.insert((*rule, pattern.clone()));
                next = split_first(rest);
            }
            if let Some((_, rest)) = next.filter(|(first, _)| *first == "*" || *first == key.encoded()) {
                rules.insert((*rule, rest.to_owned()));
            }
        }
        JsonOptions { rules }
    }

    /// Whether a rule applies to the value at which the patterns start.
    pub(super) fn selects(&self, wanted: Rule) -> bool {
        self.rules.iter().any(|(rule, pattern)| *rule == wanted && matches!(pattern.as_str(), "" | "/**"))
    }

    pub(super) fn shape(&self) -> Shape {
        self.rules.iter().fold(Shape::new(), |shape, (rule, pattern)| match rule {
            Rule::Text => shape.text(pattern),
            Rule::Counter => shape.counter(pattern),
        })
    }
}

/// The first key of a pattern, and the pattern after it.
fn split_first(pattern: &str) -> Option<(&str, &str)> {
    let keys = pattern.strip_prefix('/')?;
    Some(keys.split_at(keys.find('/').unwrap_or(keys.len())))
}
