//! Reports a pattern that can select nothing in the app's type.
//!
//! `/cards/*/ntoes` leads through the board and its list to the card, which has no such field. If every way ends like
//! that, the error names the fields at the furthest of those dead ends.

use crdt_core::internal::sorted::SortedSet;
use serde::Deserialize;

use super::{Shape, below};
use crate::value::Value;
use crate::value::convert::node::{Absent, MapKind, Node};
use crate::value::convert::probe::{Found, Layout, probe};
use crate::value::convert::{ValueError, ValueErrorKind};
use crate::value::pointer::point;

impl Shape {
    /// Checks that each pattern can select something in a `T`. With a [declared](Self::declared) shape,
    /// [`update_with`](crate::MapMut::update_with) does this for the root of the document. Call it yourself if you
    /// write only parts, with the type at which the patterns start.
    ///
    /// It knows the fields that `T` deserializes. A pattern passes if it leads into a part that serde hides: a struct
    /// with `#[serde(flatten)]`, an enum with `tag` or `untagged`, or a `serde_json::Value`.
    ///
    /// # Errors
    /// [`ValueErrorKind::UnfitPattern`] for the first pattern that cannot.
    ///
    /// ```
    /// # use crdt::doc::Shape;
    /// #[derive(serde::Deserialize)]
    /// struct Card {
    ///     notes: String,
    /// }
    /// assert!(Shape::new().text("/*/notes").check_type::<Vec<Card>>().is_ok());
    /// assert!(Shape::new().text("/*/ntoes").check_type::<Vec<Card>>().is_err());
    /// ```
    pub fn check_type<'de, T: Deserialize<'de>>(&self) -> Result<(), ValueError> {
        self.check_view::<T>(&|| None)
    }

    /// Like [`check_type`](Self::check_type), for a type that may know only some fields of the `stored` value.
    pub(in crate::reconcile) fn check_view<'de, T: Deserialize<'de>>(
        &self,
        stored: &dyn Fn() -> Option<Value>,
    ) -> Result<(), ValueError> {
        self.check_patterns(stored, &|search, pattern| search.in_type(probe::<T>, &[], pattern))
    }

    /// Like [`check_view`](Self::check_view), for the structs in a value. The rules must have been applied to it, because
    /// only they tell some enums from structs.
    pub(in crate::reconcile) fn check_structs(
        &self,
        node: &Node,
        stored: &dyn Fn() -> Option<Value>,
    ) -> Result<(), ValueError> {
        self.check_patterns(stored, &|search, pattern| search.in_value(node, pattern))
    }

    fn check_patterns(
        &self,
        stored: &dyn Fn() -> Option<Value>,
        may_select: &dyn Fn(&mut Search, &[String]) -> bool,
    ) -> Result<(), ValueError> {
        for pattern in self.rules.iter().map(|selection| &selection.pattern) {
            let mut search = Search { keys_left: pattern.len(), ..Search::default() };
            if may_select(&mut search, pattern) {
                continue;
            }
            // A field that the document has is no typo, but belongs to another type of the app.
            let missing = pattern.len() - search.keys_left;
            if !stored().is_some_and(|stored| selects(&[&pattern[..=missing]], &stored)) {
                return Err(search.error(pattern, &pattern[missing]));
            }
        }
        Ok(())
    }
}

/// Finds out whether one pattern may select something.
#[derive(Default)]
struct Search {
    /// Each type that was entered, with the length of the pattern there. It ends `**` in a recursive type.
    seen: SortedSet<(&'static str, usize)>,
    /// The length of the pattern at the furthest dead ends.
    keys_left: usize,
    /// The keys that exist there.
    expected: SortedSet<String>,
}

impl Search {
    fn in_type(&mut self, probe: fn(&[usize]) -> Found, route: &[usize], pattern: &[String]) -> bool {
        let Some((first, mut rest)) = pattern.split_first() else { return true };
        if first == "**" {
            if self.in_type(probe, route, rest) {
                return true;
            }
            rest = pattern;
        }
        let (layout, name) = match probe(route) {
            Found::Hidden => return true,
            Found::Plain => return self.dead_end(pattern, [""; 0]),
            Found::Nested(layout, name) => (layout, name),
        };
        if name.is_some_and(|name| !self.seen.insert((name, pattern.len()))) {
            return false;
        }
        let is_any = first == "*" || first == "**";
        let index = first.parse::<usize>().ok();
        let mut enter = |nth: usize| self.in_type(probe, &[route, &[nth]].concat(), rest);
        match layout {
            Layout::Struct(keys) | Layout::Enum(keys) => {
                (0..keys.len()).filter(|nth| is_any || keys[*nth] == first).any(enter)
                    || self.dead_end(pattern, keys)
            }
            Layout::Tuple(len) => {
                (0..len).filter(|nth| is_any || index == Some(*nth)).any(enter)
                    || self.dead_end(pattern, 0..len)
            }
            Layout::List if !is_any && index.is_none() => self.dead_end(pattern, ["*"]),
            Layout::List | Layout::Map => enter(0),
        }
    }

    /// Only a struct rules a key out. Another value of the same type may have other entries, elements or variants.
    fn in_value(&mut self, node: &Node, pattern: &[String]) -> bool {
        let Some((first, rest)) = pattern.split_first().filter(|(first, _)| *first != "**") else {
            return true;
        };
        let is_selected = |key: &str| first == "*" || first == key;
        let mut enter = |part: &Node| self.in_value(part, rest);
        match node {
            Node::Map(fields, Absent::Keep { skipped }, MapKind::Record) => {
                skipped.iter().any(|key| is_selected(key))
                    || fields.iter().any(|(key, field)| is_selected(key) && enter(field))
                    || self
                        .dead_end(pattern, fields.keys().map(String::as_str).chain(skipped.iter().copied()))
            }
            Node::Map(entries, Absent::Delete, MapKind::Record) if first == "*" => {
                entries.is_empty() || entries.values().any(enter)
            }
            Node::Map(entries, _, MapKind::Record | MapKind::Variant) => entries.get(first).is_none_or(enter),
            Node::List(items, _) if first == "*" => items.is_empty() || items.iter().any(enter),
            _ => true,
        }
    }

    /// Notes the keys of a part in which the rest of a pattern selects nothing, and returns `false`.
    fn dead_end(&mut self, rest: &[String], keys: impl IntoIterator<Item: ToString>) -> bool {
        if rest.len() < self.keys_left {
            self.keys_left = rest.len();
            self.expected = SortedSet::new();
        }
        if rest.len() == self.keys_left {
            self.expected.extend(keys.into_iter().map(|key| key.to_string()));
        }
        false
    }

    fn error(self, pattern: &[String], missing: &str) -> ValueError {
        let mut pointer = String::new();
        for key in pattern {
            point(&mut pointer, key);
        }
        let expected = Vec::from_iter(self.expected).join("`, `");
        let found = if expected.is_empty() { "no fields".to_owned() } else { format!("`{expected}`") };
        let reason = format!(
            "the pattern `{pointer}` can select nothing: in place of `{missing}`, the type has {found}"
        );
        ValueErrorKind::UnfitPattern(reason).into()
    }
}

fn selects(patterns: &[&[String]], value: &Value) -> bool {
    match value {
        _ if patterns.is_empty() => false,
        _ if patterns.iter().any(|pattern| pattern.is_empty()) => true,
        Value::Scalar(_) => false,
        Value::List(items) => {
            items.iter().enumerate().any(|(index, item)| selects(&below(patterns, &index.to_string()), item))
        }
        Value::Map(entries) => entries.iter().any(|(key, entry)| selects(&below(patterns, key), entry)),
    }
}
