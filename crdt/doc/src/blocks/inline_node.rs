//! [`InlineNode`]: a node inside a line, such as an image or a footnote, with the changes that users have made to it.
//!
//! Its character has the whole node in `$node`. Changes that must merge are further marks on that character:
//!
//! | key | value |
//! |---|---|
//! | `$node.base` | a [`Snapshot`] of the node before its first change |
//! | `$node.attrs.NAME` | the JSON of a changed attribute, or an empty string if it was removed |
//! | `$node.content.AUTHOR` | the [`Tokens`] that one replica has inserted, formatted or deleted |
//!
//! A writer that changes an attribute also copies the result to `$node`, where the search for attachments looks, with a
//! snapshot in the attribute `$copy`. Where `$node` differs from that snapshot or from the base, a package of release
//! 0.2.0 or 0.3.0 has edited it, and the reader takes the difference as one more change.

mod tokens;

use serde_json::{Value as Json, json};

use super::format::{ATTRS, CONTENT, ID, MARKS, NODE, TYPE};
use super::node::{Node, is_long};
use super::schema::Schema;
use super::view::string_of;
use crate::api::read::spans::Attributes;
use crate::graph::derived::hash;
use tokens::Tokens;

pub(super) const BASE: &str = "$node.base";
pub(super) const ATTR: &str = "$node.attrs.";
const EDITS: &str = "$node.content.";
pub(super) const COPY: &str = "$copy";

/// How a mark of an inline node is written.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Role {
    /// It is the user's edit.
    Change,
    /// It repeats other marks, and gives way to a concurrent edit of the whole node.
    Copy,
    /// It records the state before the edit, and stays after an undo.
    Record,
}

/// The key of a mark, its value unless it is removed, and its role.
pub(super) type Write = (String, Option<String>, Role);

/// What a node had at one time: its type, its attributes with hashes for the long ones, and its tokens.
struct Snapshot(Json);

impl Snapshot {
    fn of(node: &Node, tokens: &Tokens) -> Snapshot {
        let mut json = json!({ TYPE: node.kind(), CONTENT: tokens.shown().to_json(), "count": tokens.len() });
        for (name, value) in node.attrs() {
            json[ATTRS][name] = Snapshot::digest(value);
        }
        Snapshot(json)
    }

    fn digest(value: &Json) -> Json {
        if is_long(value) {
            format!("{:x}", hash(value.to_string().as_bytes())).into()
        } else {
            value.clone()
        }
    }

    fn has_attr_of(&self, node: &Node, name: &str) -> bool {
        self.0[ATTRS][name] == node.attr(name).map(Snapshot::digest).unwrap_or_default()
    }

    fn tokens(&self) -> Tokens {
        Tokens::from_json(&self.0[CONTENT])
    }

    /// Stands for an earlier package that edits this snapshot, so that all replicas give its characters the same orders.
    fn tag(&self) -> i64 {
        (hash(self.0.to_string().as_bytes()) >> 40) as i64
    }

    /// The start of the keys under which those edits are recorded.
    fn record_prefix(&self) -> String {
        format!("{EDITS}{:x}.", self.tag())
    }
}

pub(super) struct InlineNode<'a> {
    attributes: &'a Attributes<'a>,
    /// The node without its content.
    node: Node,
    tokens: Tokens,
    /// Whether it has been changed before. Otherwise any further marks belong to a node that it has replaced.
    has_base: bool,
    /// The changes of the content that only `$node` has.
    unrecorded: Tokens,
    /// The node as `$node` has it, and the snapshot from which that was copied or edited.
    stored: Node,
    seen: Snapshot,
}

impl<'a> InlineNode<'a> {
    /// The value of `$node` for a new node.
    pub(super) fn first_json(mut json: Json) -> String {
        if let Some(fields) = json.as_object_mut() {
            fields.remove(MARKS);
        }
        if let Some(attrs) = json.get_mut(ATTRS).and_then(Json::as_object_mut) {
            attrs.remove(COPY);
        }
        json.to_string()
    }

    /// The JSON of the node on a character, if that has been changed.
    pub(super) fn merged_json(attributes: &Attributes<'_>) -> Option<String> {
        attributes.get(BASE)?;
        let InlineNode { mut node, tokens, .. } = InlineNode::read(attributes)?;
        node.set(CONTENT, tokens.content());
        Some(node.format(&|_| true))
    }

    fn read(attributes: &'a Attributes<'a>) -> Option<InlineNode<'a>> {
        let json_of = |key: &str| serde_json::from_str::<Json>(string_of(attributes, key)?).ok();
        let mut node = Node::from_json(json_of(NODE)?)?;
        let content = node.take(CONTENT).unwrap_or_default();
        let copy = node.attr(COPY).cloned().map(Snapshot);
        node.set_attr(COPY, None);
        let stored = node.clone();
        let Some(base) = json_of(BASE).filter(|base| base[TYPE] == node.kind()).map(Snapshot) else {
            let tokens = Tokens::numbered(&content);
            let seen = Snapshot::of(&node, &tokens);
            return Some(InlineNode {
                attributes,
                node,
                tokens,
                has_base: false,
                unrecorded: Tokens::default(),
                stored,
                seen,
            });
        };

        let mut tokens = base.tokens();
        let seen = copy.unwrap_or(base);
        // The author of `$node` knows the snapshot, and its own earlier edits of it.
        let mut known = seen.tokens();
        let record_prefix = seen.record_prefix();
        for (key, _) in attributes.iter() {
            if key.starts_with(EDITS) {
                let edits = Tokens::from_json(&json_of(key).unwrap_or_default());
                tokens.merge(&edits);
                if key.starts_with(&record_prefix) {
                    known.merge(&edits);
                }
            } else if let Some(name) = key.strip_prefix(ATTR).filter(|name| seen.has_attr_of(&stored, name)) {
                node.set_attr(name, json_of(key));
            }
        }
        let unrecorded = known.changes_to(&content, None, seen.tag());
        tokens.merge(&unrecorded);
        tokens.remove_undone();
        Some(InlineNode { attributes, node, tokens, has_base: true, unrecorded, stored, seen })
    }

    /// The marks that turn the node on a character into the wanted one. `tag` stands for the author.
    pub(super) fn writes(
        attributes: &Attributes<'_>,
        wanted: &str,
        edit_start: Option<usize>,
        schema: &Schema,
        tag: i64,
    ) -> Vec<Write> {
        if attributes.get(BASE).is_none() && string_of(attributes, NODE) == Some(wanted) {
            return Vec::new();
        }
        if let Some(stored) = InlineNode::read(attributes)
            && let Some(given) = Node::parse(wanted).filter(|given| stored.can_become(given))
        {
            return stored.changes_to(&given, edit_start, schema, tag);
        }
        let mut writes = removals(attributes, Role::Change);
        writes.push((NODE.to_owned(), Some(wanted.to_owned()), Role::Change));
        writes
    }

    /// Whether a node is this one after an edit. A mention with another `id` is a new one, whose label must not mix
    /// with that of a concurrent replacement.
    fn can_become(&self, given: &Node) -> bool {
        let has_other_id = given.attr(ID).zip(self.node.attr(ID)).is_some_and(|(new, old)| new != old);
        given.kind() == self.node.kind() && !(has_other_id && self.tokens.is_empty())
    }

    fn changes_to(
        mut self,
        given: &Node,
        edit_start: Option<usize>,
        schema: &Schema,
        tag: i64,
    ) -> Vec<Write> {
        let mut node = schema.update(&self.node, given);
        let edits = self.tokens.changes_to(given.get(CONTENT).unwrap_or(&Json::Null), edit_start, tag);
        if node == self.node && edits.is_empty() {
            return Vec::new();
        }
        let mut writes = self.records();
        let mut copy = self.write_attrs(&node, &mut writes);
        if !edits.is_empty() {
            let key = format!("{EDITS}{tag:x}");
            let own = self.changed(&key).and_then(|json| serde_json::from_str(json).ok());
            let mut own = Tokens::from_json(&own.unwrap_or_default());
            own.merge(&edits);
            writes.push((key, Some(own.to_json().to_string()), Role::Change));
            self.tokens.merge(&edits);
        }
        // The attributes may name another attachment now. That is not worth sending a long one again.
        if node != self.node && node.long_attrs().is_empty() {
            copy = copy.or(Some(Role::Copy));
        }
        if let Some(role) = copy {
            node.set_attr(COPY, Some(Snapshot::of(&node, &self.tokens).0));
            node.set(CONTENT, self.tokens.content());
            writes.push((NODE.to_owned(), Some(node.format(&|_| true)), role));
        }
        writes
    }

    /// The value of a mark that changes this node.
    fn changed(&self, key: &str) -> Option<&'a str> {
        string_of(self.attributes, key).filter(|_| self.has_base)
    }

    /// The marks that keep what only `$node` has so far, before that is overwritten.
    fn records(&self) -> Vec<Write> {
        let mut writes = Vec::new();
        if !self.has_base {
            writes = removals(self.attributes, Role::Record);
            writes.push((BASE.to_owned(), Some(self.seen.0.to_string()), Role::Record));
        }
        if !self.unrecorded.is_empty() {
            let json = self.unrecorded.to_json().to_string();
            let key = format!("{}{:x}", self.seen.record_prefix(), hash(json.as_bytes()));
            writes.push((key, Some(json), Role::Record));
        }
        writes
    }

    /// Adds the marks for the attributes of the wanted node. Returns the role of `$node`, if they need a new one.
    fn write_attrs(&self, wanted: &Node, writes: &mut Vec<Write>) -> Option<Role> {
        let json = |value: Option<&Json>| value.map(Json::to_string).unwrap_or_default();
        let mut copy = None;
        let removed = self.node.attrs().filter(|(name, _)| wanted.attr(name).is_none());
        for (name, _) in wanted.attrs().chain(removed) {
            let key = [ATTR, name].concat();
            let (old, new, mark) = (self.node.attr(name), wanted.attr(name), self.changed(&key));
            if old == new && mark.is_none() {
                continue;
            }
            if new.is_some_and(is_long) {
                // A long value is stored only in `$node`.
                writes.push((key, None, Role::Change));
                copy = Some(Role::Change);
                continue;
            }
            if !self.seen.has_attr_of(&self.stored, name) {
                // An earlier package has changed the attribute, which overrides its mark until the next copy.
                copy = copy.or(Some(Role::Copy));
            }
            // An undo must leave the old value in the mark, because another user may have copied the new one by then.
            if mark != Some(&json(old)) {
                writes.push((key.clone(), Some(json(old)), Role::Record));
            }
            if old != new {
                writes.push((key, Some(json(new)), Role::Change));
            }
        }
        copy
    }
}

/// Removes the changes of a node that is replaced.
fn removals(attributes: &Attributes<'_>, role: Role) -> Vec<Write> {
    let keys = attributes.iter().map(|(key, _)| key).filter(|key| key.starts_with(NODE) && *key != NODE);
    keys.map(|key| (key.to_owned(), None, role)).collect()
}
