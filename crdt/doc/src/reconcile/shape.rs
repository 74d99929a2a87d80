//! [`Shape`]: says which parts of a value are texts, counters, flags or sets, and how list elements are matched.

mod rule;
mod typos;

pub use rule::Rule;
use serde::de::DeserializeOwned;

use crate::matching::identity::Identity;
use crate::matching::ids::{IdScope, id_of};
use crate::value::convert::node::{Absent, ListKind, MapKind, Node, ScalarKind};
use crate::value::convert::{Unfit, ValueError, ValueErrorKind};
use crate::value::pointer::keys_of;
use crate::value::{Scalar, Value};

/// Says how the parts of a value are stored and merged, for [`update_with`](crate::MapMut::update_with),
/// [`reconcile_with`](crate::MapMut::reconcile_with) and
/// [`put_value_with`](crate::MapMut::put_value_with).
///
/// Each rule has a pattern: a JSON pointer that starts at the written value, in which `*` stands for any one
/// key or index, and `**` for any number of them. It is an error if a rule selects a part that it cannot
/// apply to, such as a number in place of a text. A list element cannot itself be a counter, a flag or a set, but
/// its fields can. A rule passes over null, and a pattern with `**` passes over every part that does not fit.
///
/// If you write only a part of the value that a shape describes, a pattern that selects nothing in the part may start
/// further up its path. So `/cards/*/notes` also applies to the card at `/board/cards/0`.
///
/// ```
/// # use crdt::{Doc, ReplicaId};
/// use crdt::doc::Shape;
/// let shape = Shape::new().key("/cards", "code").text("/cards/*/notes").counter("/cards/*/votes");
/// let board = serde_json::json!({"cards": [{"code": "A", "notes": "Buy milk", "votes": 2}]});
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.transact(0, |tx| tx.reconcile_with("/board", &board, &shape))?;
/// assert_eq!(doc.text("/board/cards/0/notes").unwrap().len(), 8);
///
/// let other = Shape::new().flag("/done").set("/tags").bytes("/photo").exact("/settings");
/// let enums = Shape::new().tag("/payment", "type").atomic("/amount");
/// # Ok::<(), crdt::doc::ValueError>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct Shape {
    rules: Vec<Selection>,
    /// Whether all patterns are known to start at the written value.
    is_placed: bool,
    is_declared: bool,
    /// Whether `movable` has selected the records, although perhaps none below the part that this shape is for.
    selects_records: bool,
    hides_unfit: bool,
    /// The type of the whole document, if a handle has told it.
    whole: Option<ReadWhole>,
    /// The names of the fields that the app has, if a binding has told them.
    known_fields: Vec<String>,
}

/// Reads a whole document into the app's type, and returns what that has hidden.
pub(super) type ReadWhole = fn(&Value) -> Result<Vec<Unfit>, ValueError>;

#[derive(Clone, Debug)]
struct Selection {
    pattern: Vec<String>,
    rule: Rule,
    /// Whether the pattern was given without `**`, so that the rule has to apply to each part that it selects.
    is_strict: bool,
}

/// What holds a part of a value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Holder {
    Map,
    List,
    Set,
}

impl Shape {
    /// A shape without rules: every string, number and boolean is a plain value.
    pub const fn new() -> Self {
        Shape {
            rules: Vec::new(),
            is_placed: false,
            is_declared: false,
            selects_records: false,
            hides_unfit: false,
            whole: None,
            known_fields: Vec::new(),
        }
    }

    /// Turns on moves and the [trash](crate::Doc::trash), and turns off the guessing of [templates](Self::template) and
    /// [resets](Self::resettable). New apps should start each shape with it.
    ///
    /// Unless [`movable`](Self::movable) selects the records, they are the maps with an id that are in a list or under that
    /// id as their key. An id must then name one record of its type in the whole document.
    ///
    /// The first write enables moves, and turns off the guessing for all writers of the document.
    #[must_use]
    pub fn declared(self) -> Self {
        Shape { is_declared: true, ..self }
    }

    /// Whether the shape is [declared](Self::declared).
    pub fn is_declared(&self) -> bool {
        self.is_declared
    }

    /// Lets [`update_with`](crate::MapMut::update_with) and [`update_from`](crate::MapMut::update_from) hide the parts that
    /// the type cannot read, as [`Value::hydrate_fitting`] does. They stay in the document.
    #[must_use]
    pub fn hide_unfit(self) -> Self {
        Shape { hides_unfit: true, ..self }
    }

    /// Whether the shape [hides unfit parts](Self::hide_unfit).
    pub fn hides_unfit(&self) -> bool {
        self.hides_unfit
    }

    /// Lets the texts and lists in these entries of a map count once if several devices start the entry with equal content.
    #[must_use]
    pub fn template(self, pattern: &str) -> Self {
        self.rule(pattern, Rule::Template)
    }

    /// Like [`counter`](Self::counter), but writing zero [resets](crate::CounterMut::reset) the counter, so that two devices
    /// which clear it subtract its number once.
    #[must_use]
    pub fn resettable(self, pattern: &str) -> Self {
        self.rule(pattern, Rule::Resettable)
    }

    /// Stores these strings as texts, whose concurrent edits merge.
    #[must_use]
    pub fn text(self, pattern: &str) -> Self {
        self.rule(pattern, Rule::Text)
    }

    /// Stores these integers as counters, whose concurrent changes add up.
    #[must_use]
    pub fn counter(self, pattern: &str) -> Self {
        self.rule(pattern, Rule::Counter)
    }

    /// Stores these booleans as enable-wins flags.
    #[must_use]
    pub fn flag(self, pattern: &str) -> Self {
        self.rule(pattern, Rule::Flag)
    }

    /// Stores these lists of plain values as add-wins sets, which are sorted and have no duplicates.
    #[must_use]
    pub fn set(self, pattern: &str) -> Self {
        self.rule(pattern, Rule::Set)
    }

    /// Stores these lists of `u8` as bytes. Serde presents a `Vec<u8>` as a list of numbers, which takes far
    /// more space.
    #[must_use]
    pub fn bytes(self, pattern: &str) -> Self {
        self.rule(pattern, Rule::Bytes)
    }

    /// Matches the elements of these lists by their field `field`, which may hold any value but null, and may be
    /// inside an enum variant. Without this rule, elements are matched by a field such as `id`, or by their content.
    #[must_use]
    pub fn key(self, pattern: &str, field: &str) -> Self {
        self.rule(pattern, Rule::Key(field.to_owned()))
    }

    /// Deletes the keys that these structs do not have, which reconciling otherwise keeps.
    #[must_use]
    pub fn exact(self, pattern: &str) -> Self {
        self.rule(pattern, Rule::Exact)
    }

    /// Names the tag of these enums with `#[serde(tag = "..")]`, which serde presents as structs. A value with
    /// another tag then replaces the old one as a whole. Without this rule, the fields of different variants mix.
    #[must_use]
    pub fn tag(self, pattern: &str, field: &str) -> Self {
        self.rule(pattern, Rule::Tag(field.to_owned()))
    }

    /// Replaces these maps and lists as a whole whenever they change, so that concurrent changes never mix.
    /// An enum with `#[serde(untagged)]` needs this rule, because serde does not tell its variant.
    #[must_use]
    pub fn atomic(self, pattern: &str) -> Self {
        self.rule(pattern, Rule::Atomic)
    }

    /// Lets these records [move](crate::MapMut::move_value): one that disappears from such a place and appears in
    /// another stays the same record, and keeps the concurrent edits of others. In a [declared](Self::declared)
    /// shape, this rule limits moves and the trash to the records that it selects.
    ///
    /// A record is recognized by its id. One without an id is recognized by its content or its key, unless the pattern
    /// has `**`. Select only list elements, map entries and optional fields, because a merge may leave the place empty.
    ///
    /// The first write with this rule [enables moves](crate::MapMut::enable_moves), so programs that predate it
    /// refuse the document.
    #[must_use]
    pub fn movable(self, pattern: &str) -> Self {
        self.rule(pattern, Rule::Movable)
    }

    /// The rules for the part at a path, with patterns that start there. With it, one shape can describe a whole
    /// document while you write only parts of it.
    ///
    /// ```
    /// # use crdt::{Doc, ReplicaId, doc::Shape};
    /// # let mut doc = Doc::new(ReplicaId::from_u128(1));
    /// let (shape, path) = (Shape::new().text("/cards/*/notes"), "/cards/tea");
    /// doc.transact(0, |tx| tx.reconcile_with(path, &serde_json::json!({"notes": "green"}), &shape.at(path)))?;
    /// assert!(doc.text("/cards/tea/notes").is_some());
    /// # Ok::<(), crdt::doc::ValueError>(())
    /// ```
    #[must_use]
    pub fn at(&self, path: &str) -> Shape {
        self.below(&keys_of(path))
    }

    pub(super) fn below(&self, keys: &[String]) -> Shape {
        let rules = self.rules.iter().flat_map(|selection| selection.at(keys)).collect();
        Shape { rules, is_placed: true, known_fields: self.known_fields.clone(), ..*self }
    }

    /// Says that the app has a field with this name, so that it would not leave that out of a copy.
    #[doc(hidden)]
    #[must_use]
    pub fn knowing(mut self, field: &str) -> Shape {
        self.known_fields.push(field.to_owned());
        self
    }

    /// Says which type the whole document has, so that an update of a part leaves no half record.
    #[doc(hidden)]
    #[must_use]
    pub fn within<T: DeserializeOwned>(self) -> Shape {
        Shape { whole: Some(|document| Ok(document.hydrate_fitting::<T>()?.1)), ..self }
    }

    pub(super) fn whole(&self) -> Option<ReadWhole> {
        self.whole
    }

    pub(super) fn knows(&self, field: &str) -> bool {
        self.known_fields.iter().any(|known| known == field)
    }

    /// The error that writing `value` with this shape gives, under a key or as an element of a list.
    #[doc(hidden)]
    pub fn check(&self, value: &Value, is_element: bool) -> Result<(), ValueError> {
        let node = &mut Node::of_value(value);
        self.apply(node)?;
        if is_element { self.check_element(node) } else { Ok(()) }
    }

    /// Whether a rule makes the string at a JSON pointer a text.
    #[doc(hidden)]
    pub fn is_text(&self, path: &str) -> bool {
        let keys = keys_of(path);
        self.rules.iter().any(|selection| selection.rule == Rule::Text && selection.selects_keys(&keys))
    }

    /// The same rules, which pass over the parts that they cannot apply to.
    #[doc(hidden)]
    #[must_use]
    pub fn lenient(mut self) -> Shape {
        self.rules.iter_mut().for_each(|selection| selection.is_strict = false);
        self
    }

    /// Adds a rule that has been chosen by its name.
    #[doc(hidden)]
    #[must_use]
    pub fn rule(mut self, pattern: &str, rule: Rule) -> Self {
        let mut pattern = keys_of(pattern);
        pattern.dedup_by(|a, b| a == "**" && b == "**");
        self.selects_records |= rule == Rule::Movable;
        // The other rules have to know which lists are sets.
        let index = if matches!(rule, Rule::Set) { 0 } else { self.rules.len() };
        self.rules
            .insert(index, Selection { is_strict: pattern.iter().all(|key| key != "**"), pattern, rule });
        self
    }

    /// Records the rules in the parts of a value that they select.
    pub(super) fn apply(&self, node: &mut Node) -> Result<(), ValueError> {
        self.apply_at(node, &Vec::new)?;
        if self.is_declared { self.check_structs(node, &|| None) } else { Ok(()) }
    }

    /// Like [`apply`](Self::apply), for a value that may be a part of the one that the shape describes.
    pub(super) fn apply_at(&self, node: &mut Node, path: &dyn Fn() -> Vec<String>) -> Result<(), ValueError> {
        for selection in &self.rules {
            let selects = selection.apply_below(node, &selection.pattern, Holder::Map)?;
            if !selects && !self.is_placed {
                selection.apply_from_above(node, &path())?;
            }
        }
        if self.is_declared {
            make_convertible(node);
        }
        Ok(())
    }

    /// Checks that the rules for a value itself also apply if it becomes an element of a list.
    pub(super) fn check_element(&self, node: &Node) -> Result<(), ValueError> {
        let mut own = self.rules.iter().filter(|selection| selection.pattern.is_empty());
        own.try_for_each(|selection| {
            selection.rule.obstacle(Holder::List).map_or(Ok(()), |reason| selection.refuse(node, reason))
        })
    }
}

/// The rules about moves.
impl Shape {
    pub(super) fn has_movables(&self) -> bool {
        self.is_declared || self.rules.iter().any(|selection| matches!(selection.rule, Rule::Movable))
    }

    /// Whether only the patterns say what a record is.
    pub(super) fn has_movable_patterns(&self) -> bool {
        self.selects_records || !self.is_declared
    }

    /// Among which records an id names one that moves. The field `key` does so only if a pattern selects the records.
    pub(super) fn id_scope(&self) -> IdScope {
        if self.selects_records { IdScope::Collection } else { IdScope::Document }
    }

    /// Whether a write has more to do than the writer does: the trash, or templates.
    pub(super) fn declares_anything(&self) -> bool {
        self.is_declared || self.rules.iter().any(|selection| matches!(selection.rule, Rule::Template))
    }

    pub(super) fn is_template(&self, keys: &[String]) -> bool {
        self.rules
            .iter()
            .any(|selection| matches!(selection.rule, Rule::Template) && selection.selects_keys(keys))
    }

    /// This shape for a part of the value that it describes: a pattern that selects nothing there starts further up.
    pub(super) fn with_places_resolved(&self, node: &mut Node, path: &[String]) -> Shape {
        let mut placed = Shape { is_placed: true, ..self.clone() };
        for selection in
            self.rules.iter().filter(|selection| matches!(selection.rule, Rule::Movable | Rule::Template))
        {
            if self.is_placed
                || selection.apply_below(node, &selection.pattern, Holder::Map).is_ok_and(|any| any)
            {
                continue;
            }
            for rest in (0..path.len()).flat_map(|start| selection.at(&path[start..])) {
                placed.rules.push(Selection { is_strict: false, ..rest });
            }
        }
        placed
    }

    /// Whether the part at some keys may move.
    pub(super) fn is_movable(&self, keys: &[String], has_id: bool) -> bool {
        for selection in self.rules.iter().filter(|selection| matches!(selection.rule, Rule::Movable)) {
            if selection.selects_keys(keys) && (has_id || selection.is_strict) {
                return true;
            }
        }
        false
    }

    /// The fields that may hold the id of a record, best first.
    pub(super) fn id_fields(&self) -> Vec<&str> {
        let mut fields = Vec::new();
        for selection in &self.rules {
            if let Rule::Key(field) = &selection.rule {
                fields.push(field.as_str());
            }
        }
        fields.extend(IdScope::Collection.fields());
        fields
    }
}

/// What is left of patterns after one key of a path.
fn below<'a>(patterns: &[&'a [String]], key: &str) -> Vec<&'a [String]> {
    let mut rests: Vec<&[String]> = Vec::new();
    for pattern in patterns {
        let skips = pattern.first().is_some_and(|first| first == "**");
        let next = pattern[usize::from(skips)..].split_first();
        let rest = next.filter(|(first, _)| *first == "*" || *first == key).map(|(_, rest)| rest);
        for rest in skips.then_some(*pattern).into_iter().chain(rest) {
            if !rests.contains(&rest) {
                rests.push(rest);
            }
        }
    }
    rests
}

impl Selection {
    /// What is left of this selection for the part that some keys lead to.
    fn at(&self, keys: &[String]) -> Vec<Selection> {
        let rests = keys.iter().fold(vec![&self.pattern[..]], |patterns, key| below(&patterns, key));
        rests.into_iter().map(|rest| Selection { pattern: rest.to_vec(), ..self.clone() }).collect()
    }

    fn selects_keys(&self, keys: &[String]) -> bool {
        self.at(keys).iter().any(|rest| rest.pattern.iter().all(|key| key == "**"))
    }

    /// Applies the rule from the nearest value on `path` from which it selects something in `node`.
    fn apply_from_above(&self, node: &mut Node, path: &[String]) -> Result<(), ValueError> {
        // A pattern such as `/*` means the entries of an empty collection, and not the collection.
        if node.as_scalar().is_none() && self.pattern.iter().all(|key| key == "*") {
            return Ok(());
        }
        for start in (0..path.len()).rev() {
            for mut rest in self.at(&path[start..]) {
                // The pattern may be meant for a field that this value lacks.
                rest.is_strict = false;
                if rest.apply_below(node, &rest.pattern, Holder::Map)? {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Returns whether the pattern has selected anything.
    fn apply_below(&self, node: &mut Node, pattern: &[String], holder: Holder) -> Result<bool, ValueError> {
        let Some((first, mut rest)) = pattern.split_first() else {
            return self.apply(node, holder).map(|()| true);
        };
        let mut selects = false;
        if first == "**" {
            selects = self.apply_below(node, rest, holder)?;
            rest = pattern;
        }
        let any = first == "*" || first == "**";
        match node {
            Node::Scalar(..) => {}
            Node::List(items, kind) => {
                let holder = if matches!(kind, ListKind::Set) { Holder::Set } else { Holder::List };
                let wanted = first.parse().ok();
                for (index, item) in items.iter_mut().enumerate().filter(|(i, _)| any || wanted == Some(*i)) {
                    selects |= self.apply_below(item, rest, holder).map_err(|error| error.under(index))?;
                }
            }
            Node::Map(entries, ..) => {
                for (key, entry) in entries.iter_mut().filter(|(key, _)| any || *key == first) {
                    selects |=
                        self.apply_below(entry, rest, Holder::Map).map_err(|error| error.under(key))?;
                }
            }
        }
        Ok(selects)
    }

    fn apply(&self, node: &mut Node, holder: Holder) -> Result<(), ValueError> {
        if let Some(reason) = self.rule.obstacle(holder) {
            return self.refuse(node, reason);
        }
        match (&self.rule, &mut *node) {
            (Rule::Text, Node::Scalar(Scalar::Str(_), kind)) if *kind != ScalarKind::Digits => {
                *kind = ScalarKind::Text
            }
            (Rule::Resettable, Node::Scalar(Scalar::Int(0), kind)) => *kind = ScalarKind::Reset,
            (Rule::Counter, Node::Scalar(_, ScalarKind::Reset)) => {}
            (Rule::Counter | Rule::Resettable, Node::Scalar(Scalar::Int(_), kind)) => {
                *kind = ScalarKind::Counter
            }
            (Rule::Flag, Node::Scalar(Scalar::Bool(_), kind)) => *kind = ScalarKind::Flag,
            (Rule::Set, Node::List(items, kind)) if items.iter().all(|item| item.as_scalar().is_some()) => {
                *kind = ListKind::Set;
            }
            (Rule::Bytes, Node::Scalar(Scalar::Bytes(_), _)) => {}
            (Rule::Bytes, _) => match node.as_bytes() {
                Some(bytes) => *node = Node::plain(bytes),
                None => return self.refuse(node, self.rule.need()),
            },
            (Rule::Key(field), Node::List(items, kind)) => return self.apply_key(field, items, kind),
            (Rule::Exact, Node::Map(_, Absent::Delete, _)) => {}
            (Rule::Exact, Node::Map(_, absent, _)) => {
                let skipped = match absent {
                    Absent::Keep { skipped } | Absent::Exact { skipped } => std::mem::take(skipped),
                    _ => Vec::new(),
                };
                *absent = Absent::Exact { skipped };
            }
            (Rule::Tag(field), Node::Map(entries, _, kind)) if entries.contains_key(field) => {
                if !matches!(kind, MapKind::Atomic) {
                    *kind = MapKind::Tagged(field.clone());
                }
                node.refuse_digits()?;
            }
            (Rule::Movable | Rule::Template, _) => {}
            (Rule::Atomic, _) => {
                node.refuse_digits()?;
                make_atomic(node);
            }
            _ => return self.refuse(node, self.rule.need()),
        }
        Ok(())
    }

    fn apply_key(&self, field: &str, items: &[Node], kind: &mut ListKind) -> Result<(), ValueError> {
        let identity = Identity::new(items);
        let has_key: Vec<bool> =
            items.iter().map(|item| identity.id(&item.to_value(), field).is_some()).collect();
        if !self.is_strict && !has_key.contains(&true) {
            return Ok(());
        }
        if let Some(index) = (0..items.len()).find(|index| !has_key[*index] && !is_null(&items[*index])) {
            return Err(ValueError::from(ValueErrorKind::MissingKey(field.to_owned())).under(index));
        }
        match kind {
            ListKind::Atomic | ListKind::Set => {}
            ListKind::Unordered(key) => *key = Some(field.to_owned()),
            _ => *kind = ListKind::Keyed(field.to_owned()),
        }
        Ok(())
    }

    fn refuse(&self, node: &Node, reason: &'static str) -> Result<(), ValueError> {
        if self.is_strict && !is_null(node) { Err(ValueErrorKind::UnfitRule(reason).into()) } else { Ok(()) }
    }
}

impl Rule {
    /// Why the rule cannot apply to any part with this holder.
    fn obstacle(&self, holder: Holder) -> Option<&'static str> {
        match (self, holder) {
            (Rule::Counter | Rule::Resettable | Rule::Flag | Rule::Set, Holder::List | Holder::Set) => Some(
                "a list element cannot be a counter, a flag or a set; put it into a field of the element",
            ),
            (Rule::Text, Holder::Set) => Some("a member of a set cannot be a text"),
            _ => None,
        }
    }

    fn need(&self) -> &'static str {
        match self {
            Rule::Text => "a text needs a string",
            Rule::Counter | Rule::Resettable => "a counter needs an integer that fits into an i64",
            Rule::Flag => "a flag needs a boolean",
            Rule::Set => "a set needs a list of plain values",
            Rule::Bytes => "bytes need a list of integers from 0 to 255",
            Rule::Key(_) => "a key needs a list",
            Rule::Tag(_) => "a tag needs a struct or a map that has this field",
            Rule::Exact | Rule::Atomic | Rule::Movable | Rule::Template => "it needs a struct or a map",
        }
    }
}

fn is_null(node: &Node) -> bool {
    matches!(node, Node::Scalar(Scalar::Null, _))
}

/// The structs inside become exact, so that a variant with fewer fields counts as a change.
fn make_atomic(node: &mut Node) {
    match node {
        Node::Scalar(..) | Node::List(_, ListKind::Set) => {}
        Node::List(items, kind) => {
            *kind = ListKind::Atomic;
            items.iter_mut().for_each(make_atomic);
        }
        Node::Map(entries, absent, kind) => {
            (*absent, *kind) = (Absent::Delete, MapKind::Atomic);
            entries.values_mut().for_each(make_atomic);
        }
    }
}

/// Lets the tagged records with an id stay the same records when their variant changes, as from a line to a task.
fn make_convertible(node: &mut Node) {
    let id = id_of(node).map(|(field, _)| field);
    match node {
        Node::Scalar(..) => {}
        Node::List(items, _) => {
            for item in items {
                make_convertible(item);
            }
        }
        Node::Map(entries, _, kind) => {
            if let (MapKind::Tagged(tag), Some(id)) = (&*kind, id) {
                *kind = MapKind::Convertible { tag: tag.clone(), id };
            }
            for entry in entries.values_mut() {
                make_convertible(entry);
            }
        }
    }
}
