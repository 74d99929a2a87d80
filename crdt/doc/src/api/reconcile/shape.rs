//! [`Shape`]: says which parts of a value are texts, counters, flags or sets, and how list elements are matched.

use crate::convert::node::{Absent, ListKind, MapKind, Node, ScalarKind};
use crate::convert::{ValueError, ValueErrorKind};
use crate::pointer::keys_of;
use crate::value::Scalar;

/// Says how the parts of a value are stored and merged, for
/// [`reconcile_with`](crate::MapMut::reconcile_with) and
/// [`put_value_with`](crate::MapMut::put_value_with).
///
/// Each rule has a pattern: a JSON pointer that starts at the written value, in which `*` stands for any one
/// key or index, and `**` for any number of them. A rule has no effect on a part of another type, such as a
/// `None` in place of a text. A list element cannot itself be a counter, a flag or a set, but its fields can.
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
    rules: Vec<(Vec<String>, Rule)>,
}

#[derive(Clone, Debug)]
enum Rule {
    Text,
    Counter,
    Flag,
    Set,
    Bytes,
    Key(String),
    Exact,
    Tag(String),
    Atomic,
}

impl Shape {
    /// A shape without rules: every string, number and boolean is a plain value.
    pub const fn new() -> Self {
        Shape { rules: Vec::new() }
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

    /// Matches the elements of these lists by their field `field`. Without this rule, elements are matched by
    /// a field named `id` if all of them have one.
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

    fn rule(mut self, pattern: &str, rule: Rule) -> Self {
        let mut pattern = keys_of(pattern);
        pattern.dedup_by(|a, b| a == "**" && b == "**");
        self.rules.push((pattern, rule));
        self
    }

    /// Records the rules in the parts of a value that they select.
    pub(super) fn apply(&self, node: &mut Node) -> Result<(), ValueError> {
        self.rules.iter().try_for_each(|(pattern, rule)| rule.apply_below(node, pattern))
    }
}

impl Rule {
    fn apply_below(&self, node: &mut Node, pattern: &[String]) -> Result<(), ValueError> {
        let Some((first, mut rest)) = pattern.split_first() else { return self.apply(node) };
        if first == "**" {
            self.apply_below(node, rest)?;
            rest = pattern;
        }
        let any = first == "*" || first == "**";
        match node {
            Node::Scalar(..) => {}
            Node::List(items, _) => {
                let wanted = first.parse().ok();
                for (index, item) in items.iter_mut().enumerate().filter(|(i, _)| any || wanted == Some(*i)) {
                    self.apply_below(item, rest).map_err(|error| error.under(index))?;
                }
            }
            Node::Map(entries, ..) => {
                for (key, entry) in entries.iter_mut().filter(|(key, _)| any || *key == first) {
                    self.apply_below(entry, rest).map_err(|error| error.under(key))?;
                }
            }
        }
        Ok(())
    }

    fn apply(&self, node: &mut Node) -> Result<(), ValueError> {
        match (self, &mut *node) {
            (Rule::Text, Node::Scalar(Scalar::Str(_), kind)) if *kind != ScalarKind::Digits => {
                *kind = ScalarKind::Text
            }
            (Rule::Counter, Node::Scalar(Scalar::Int(_), kind)) => *kind = ScalarKind::Counter,
            (Rule::Flag, Node::Scalar(Scalar::Bool(_), kind)) => *kind = ScalarKind::Flag,
            (Rule::Set, Node::List(items, kind)) if items.iter().all(|item| item.as_scalar().is_some()) => {
                *kind = ListKind::Set;
            }
            (Rule::Bytes, _) => {
                if let Some(bytes) = node.as_bytes() {
                    *node = Node::plain(bytes);
                }
            }
            (Rule::Key(field), Node::List(items, kind)) => {
                let lacks_key = |item: &Node| item.field(field).and_then(Node::as_scalar).is_none();
                if let Some(index) = items.iter().position(lacks_key) {
                    return Err(ValueError::from(ValueErrorKind::MissingKey(field.clone())).under(index));
                }
                if !matches!(kind, ListKind::Atomic) {
                    *kind = ListKind::Keyed(field.clone());
                }
            }
            (Rule::Exact, Node::Map(_, absent, _)) => *absent = Absent::Delete,
            (Rule::Tag(field), Node::Map(entries, _, kind)) if entries.contains_key(field) => {
                if !matches!(kind, MapKind::Atomic) {
                    *kind = MapKind::Tagged(field.clone());
                }
                node.refuse_digits()?;
            }
            (Rule::Atomic, _) => {
                node.refuse_digits()?;
                make_atomic(node);
            }
            _ => {}
        }
        Ok(())
    }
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
