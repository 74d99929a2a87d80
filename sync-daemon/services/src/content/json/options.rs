//! [`JsonOptions`]: which new values become texts, counters and sets, and how list elements are matched.

use std::time::Duration;

use crdt::doc::Shape;
pub(super) use crdt::internal::ShapeRule as Rule;
use crdt::internal::sorted::SortedSet;
use crdt::sync::DocId;
use json_patch::jsonptr::{Pointer, Token};

use super::{JsonError, JsonErrorKind};

/// The most patterns of one edit. Each is matched against the whole value.
const MAX_PATTERNS: usize = 64;

/// Says which new or changed values become collaborative texts, counters and sets, and which field identifies the
/// elements of a list.
///
/// A pattern is a JSON pointer from the root, in which `*` stands for one key or index and `**` for any number.
/// An edit is refused if a pattern without `**` selects a value of another type, unless that is null.
#[derive(Clone, Debug, Default)]
pub struct JsonOptions {
    rules: SortedSet<(Rule, String)>,
    #[cfg_attr(not(feature = "gateways"), allow(dead_code))]
    has_plain_strings: bool,
    is_rich: bool,
    is_declared: bool,
    /// The age from which the edit deletes what is in the trash.
    trash_age: Option<Duration>,
    /// Whether the edit will be merged into a document with moves, which its base may predate.
    merges_into_moves: bool,
    /// Whether a new block of an automerge text gets a new marker, instead of that of the next block.
    #[cfg_attr(not(feature = "gateways"), allow(dead_code))]
    has_own_markers: bool,
    skips_conflicts: bool,
    is_typed: bool,
    #[cfg_attr(not(feature = "gateways"), allow(dead_code))]
    document: Option<DocId>,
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

    /// Stores the arrays of plain values at `pattern` as add-wins sets. An automerge document has none.
    ///
    /// ```
    /// # use sync_daemon_services::content::json::JsonOptions;
    /// assert!(JsonOptions::default().set("/cards/*/tags").check().is_ok());
    /// ```
    #[must_use]
    pub fn set(self, pattern: &str) -> Self {
        self.rule(Rule::Set, pattern)
    }

    /// Matches the elements of the arrays at `pattern` by their field `field`.
    ///
    /// ```
    /// # use sync_daemon_services::content::json::JsonOptions;
    /// assert!(JsonOptions::default().key("/rows", "sku").check().is_ok());
    /// ```
    #[must_use]
    pub fn key(self, pattern: &str, field: &str) -> Self {
        self.rule(Rule::Key(field.to_owned()), pattern)
    }

    /// Lets the records at `pattern` move: one whose id appears in another such place keeps the concurrent edits of
    /// others. Only a `Doc` takes this rule. The edit [enables moves](crdt::doc::MapMut::enable_moves) in it, so
    /// programs that predate those refuse the document.
    ///
    /// ```
    /// # use sync_daemon_services::content::json::JsonOptions;
    /// assert!(JsonOptions::default().movable("/columns/*/cards/*").check().is_ok());
    /// ```
    #[must_use]
    pub fn movable(self, pattern: &str) -> Self {
        self.rule(Rule::Movable, pattern)
    }

    /// Writes with a [declared](Shape::declared) shape: records move, deleted ones go to the trash, and nothing is taken
    /// for a template or a reset unless a rule says so. Only a `Doc` takes this.
    ///
    /// ```
    /// # use sync_daemon_services::content::json::JsonOptions;
    /// let options = JsonOptions::default().declared().template("/days/*").resettable("/unread");
    /// assert!(options.check().is_ok());
    /// ```
    #[must_use]
    pub fn declared(self) -> Self {
        JsonOptions { is_declared: true, ..self }
    }

    /// Makes the new map entries at `pattern` [templates](Shape::template). Only a `Doc` takes this rule.
    #[must_use]
    pub fn template(self, pattern: &str) -> Self {
        self.rule(Rule::Template, pattern)
    }

    /// Stores the integers at `pattern` as counters that a 0 [resets](Shape::resettable). Only a `Doc` takes this rule.
    #[must_use]
    pub fn resettable(self, pattern: &str) -> Self {
        self.rule(Rule::Resettable, pattern)
    }

    /// After a PUT or a patch, deletes for good what has been in the trash for longer than `age`. An age of zero deletes
    /// all of it, including what this edit has put there. Only a `Doc` takes this.
    #[must_use]
    pub fn empty_trash(self, age: Duration) -> Self {
        JsonOptions { trash_age: Some(age), ..self }
    }

    /// Stores the new strings of an automerge document as plain values, as a `Doc` does, unless [`text`](Self::text)
    /// selects them. JavaScript reads such a value as an `ImmutableString`.
    ///
    /// ```
    /// # use sync_daemon_services::content::json::JsonOptions;
    /// assert!(JsonOptions::default().plain_strings().text("/body").check().is_ok());
    /// ```
    #[must_use]
    pub fn plain_strings(self) -> Self {
        JsonOptions { has_plain_strings: true, ..self }
    }

    /// Says that the JSON is in the rich view, where a formatted text is a list of runs or a ProseMirror document.
    /// The paths of a patch can then lead into a text, and a new value in one of those forms becomes a text.
    ///
    /// ```
    /// # use sync_daemon_services::content::json::JsonOptions;
    /// assert!(JsonOptions::default().rich().check().is_ok());
    /// ```
    #[must_use]
    pub fn rich(self) -> Self {
        JsonOptions { is_rich: true, ..self }
    }

    /// Like [`rich`](Self::rich), and the paths of a patch of a Yjs document include the labels of the typed view.
    #[doc(hidden)]
    #[must_use]
    pub fn typed(self) -> Self {
        JsonOptions { is_typed: true, ..self.rich() }
    }

    /// Names the document. The edits of a Yjs document then share one client id for as long as it has the same author.
    /// Otherwise each edit adds a client to it.
    #[doc(hidden)]
    #[must_use]
    pub fn for_document(self, name: &DocId) -> Self {
        JsonOptions { document: Some(name.clone()), ..self }
    }

    /// Lets an edit of an earlier version leave out the changes that conflict with those of others, and make the rest.
    #[doc(hidden)]
    #[must_use]
    pub fn skip_conflicts(self) -> Self {
        JsonOptions { skips_conflicts: true, ..self }
    }

    pub(super) fn skips_conflicts(&self) -> bool {
        self.skips_conflicts
    }

    pub(super) fn merging_into_moves(self, merges_into_moves: bool) -> Self {
        JsonOptions { merges_into_moves, ..self }
    }

    pub(super) fn with_own_markers(self, has_own_markers: bool) -> Self {
        JsonOptions { has_own_markers, ..self }
    }

    #[cfg(feature = "gateways")]
    pub(super) fn has_own_markers(&self) -> bool {
        self.has_own_markers
    }

    pub(super) fn has_movables(&self) -> bool {
        self.is_declared || self.has_rule(&Rule::Movable)
    }

    fn has_rule(&self, wanted: &Rule) -> bool {
        self.rules.iter().any(|(rule, _)| rule == wanted)
    }

    pub(super) fn is_declared(&self) -> bool {
        self.is_declared
    }

    /// The name of an option that only a `Doc` takes, if there is one.
    #[cfg(feature = "gateways")]
    pub(super) fn only_for_docs(&self) -> Option<&'static str> {
        let options = [
            ("declared", self.is_declared),
            (Rule::Template.name(), self.has_rule(&Rule::Template)),
            (Rule::Resettable.name(), self.has_rule(&Rule::Resettable)),
            ("empty_trash", self.trash_age.is_some()),
        ];
        options.into_iter().find_map(|(name, is_set)| is_set.then_some(name))
    }

    /// The time before which records must have gone to the trash, for an edit at `now` to delete them.
    pub(super) fn trash_cutoff(&self, now: u64) -> Option<u64> {
        let age = u64::try_from(self.trash_age?.as_millis()).unwrap_or(u64::MAX);
        // Zero also covers the deletions of a device whose clock is ahead.
        Some(if age == 0 { u64::MAX } else { now.saturating_sub(age) })
    }

    pub(super) fn without_movables(&self) -> Self {
        let others = self.only(|rule, _| *rule != Rule::Movable).unwrap_or_default();
        JsonOptions { is_declared: false, ..others }
    }

    /// Whether the edit may write moves into a document that has none yet.
    pub(super) fn allows_moves(&self) -> bool {
        self.merges_into_moves || self.has_movables()
    }

    pub(super) fn is_rich(&self) -> bool {
        self.is_rich
    }

    pub(super) fn is_typed(&self) -> bool {
        self.is_typed
    }

    #[cfg(feature = "gateways")]
    pub(super) fn document(&self) -> Option<&str> {
        self.document.as_ref().map(DocId::as_str)
    }

    /// Adds one of the rules that the HTTP API has.
    #[doc(hidden)]
    #[must_use]
    pub fn rule(mut self, rule: Rule, pattern: &str) -> Self {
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
                format!(
                    "an edit can have at most {MAX_PATTERNS} patterns for texts, counters, sets, keys and movable records together"
                )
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
        let (key, mut rules) = (key.into(), SortedSet::new());
        for (rule, pattern) in &self.rules {
            let mut next = split_first(pattern);
            if let Some(("**", rest)) = next {
                rules.insert((rule.clone(), pattern.clone()));
                next = split_first(rest);
            }
            if let Some((_, rest)) = next.filter(|(first, _)| *first == "*" || *first == key.encoded()) {
                rules.insert((rule.clone(), rest.to_owned()));
            }
        }
        JsonOptions { rules, document: None, ..*self }
    }

    /// The rules for the value at which the patterns start.
    fn own_rules(&self) -> impl Iterator<Item = &Rule> {
        self.rules.iter().filter(|(_, pattern)| matches!(pattern.as_str(), "" | "/**")).map(|(rule, _)| rule)
    }

    /// Whether a rule applies to the value at which the patterns start.
    pub(super) fn selects(&self, wanted: Rule) -> bool {
        self.own_rules().any(|rule| *rule == wanted)
    }

    /// Whether a new string at which the patterns start is a plain value in an automerge document.
    #[cfg(feature = "gateways")]
    pub(super) fn wants_plain_string(&self) -> bool {
        self.has_plain_strings && !self.selects(Rule::Text)
    }

    pub(super) fn has_templates(&self) -> bool {
        self.has_rule(&Rule::Template)
    }

    /// Whether a rule may apply differently to a part of a list: it selects an element by its position, or it names a
    /// key with `**`, which passes over a list in which no element has that key.
    pub(super) fn needs_whole_lists(&self) -> bool {
        self.rules.iter().any(|(rule, pattern)| {
            pattern
                .split('/')
                .any(|key| key.parse::<usize>().is_ok() || key == "**" && matches!(rule, Rule::Key(_)))
        })
    }

    /// The field that identifies the elements of the list at which the patterns start.
    pub(super) fn key_field(&self) -> Option<&str> {
        self.own_rules()
            .find_map(|rule| if let Rule::Key(field) = rule { Some(field.as_str()) } else { None })
    }

    /// The rules that `keep` accepts together with their patterns. `None` if there are none.
    pub(super) fn only(&self, keep: fn(&Rule, &str) -> bool) -> Option<Self> {
        let rules: SortedSet<_> =
            self.rules.iter().filter(|(rule, pattern)| keep(rule, pattern)).cloned().collect();
        (!rules.is_empty()).then_some(JsonOptions { rules, document: None, ..*self })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    pub(super) fn shape(&self) -> Shape {
        let start = if self.is_declared { Shape::new().declared() } else { Shape::new() };
        self.rules.iter().fold(start, |shape, (rule, pattern)| shape.rule(pattern, rule.clone()))
    }
}

/// The first key of a pattern, and the pattern after it.
fn split_first(pattern: &str) -> Option<(&str, &str)> {
    let keys = pattern.strip_prefix('/')?;
    Some(keys.split_at(keys.find('/').unwrap_or(keys.len())))
}
