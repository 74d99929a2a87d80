//! The characters and attributes of the stored form, and the JSON in them.

use std::sync::Arc;

use crdt_core::Dot;
use serde_json::{Map, Value as Json};

use crate::derived::hash;

/// The character that starts a block without children.
pub(super) const MARKER: char = '\n';
/// The character that stands for an inline node.
pub(super) const OBJECT: char = '\u{fffc}';
/// The character that stands where moved blocks are shown. It has no width.
pub(super) const SLOT_CHAR: char = '\u{2060}';

/// On a marker: the [`Description`] of its block.
pub(super) const BLOCK: &str = "$block";
/// On the text of a block whose marker was deleted: its description, with [`INTO`] if it was joined.
pub(super) const WAS: &str = "$was";
/// On moved blocks: the id of their slot.
pub(super) const AT: &str = "$at";
/// On a slot: its id.
pub(super) const SLOT: &str = "$slot";
/// On the two deleted characters that end a block.
pub(super) const END: &str = "$end";
/// On a character: its inline node.
pub(super) const NODE: &str = "$node";
/// The value of [`NODE`] on text whose line feeds are not markers.
pub(super) const LITERAL: &str = r#"{"type":"text"}"#;

pub(super) const ID: &str = "id";
pub(super) const TYPE: &str = "type";
pub(super) const ATTRS: &str = "attrs";
pub(super) const MARKS: &str = "marks";
/// As a changed field: the ancestors of a node.
pub(super) const PARENTS: &str = "parents";
/// The id of the block from which this one was split, directly or not.
pub(super) const FAMILY: &str = "family";
/// The family of the block to which this one was joined.
pub(super) const INTO: &str = "into";
/// Whether a block is something by itself, as an image is, and not a place for text.
pub(super) const ATOM: &str = "atom";
/// Whether a container continues an equal one before it, so that lists which two users make at one place become one.
pub(super) const JOINS: &str = "joins";
const START: &str = "start";
const DEPTH: &str = "depth";

/// Editors walk documents recursively, so a peer must not be able to nest without end.
pub(super) const MAX_PARENTS: usize = 100;

/// The key of the mark that changes a field of a container, or with an empty id, of the block whose marker it covers.
pub(super) fn field_key(id: &str, field: &str) -> String {
    format!("${id}:{field}")
}

/// The id and the field in such a key.
pub(super) fn split_field_key(key: &str) -> Option<(&str, &str)> {
    key.strip_prefix('$')?.split_once(':')
}

/// The time and the JSON in the value of a container's changed field. The marks for one field need not cover the same
/// markers, so the time decides between them.
pub(super) fn split_time(value: &str) -> (u64, &str) {
    value.split_once(' ').and_then(|(time, json)| Some((time.parse().ok()?, json))).unwrap_or((0, value))
}

/// A short id that no other event gives.
pub(super) fn id_of(event: Dot) -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    let author = hash(event.replica.as_bytes());
    let tag: String = (0..8).map(|digit| char::from(DIGITS[(author >> (6 * digit)) as usize % 64])).collect();
    format!("{tag}{:x}", event.seq)
}

/// The fields of a block or container. Each of its attributes is a field named `attrs.NAME`.
#[derive(Clone, Default, PartialEq, Debug)]
pub(super) struct Node(Map<String, Json>);

impl Node {
    /// The node in a JSON object that has a type.
    pub(super) fn from_json(json: Json) -> Option<Node> {
        let Json::Object(fields) = json else { return None };
        fields.get(TYPE)?.is_string().then_some(Node(fields))
    }

    /// The string in a field; empty if there is none.
    pub(super) fn text(&self, field: &str) -> &str {
        self.0.get(field).and_then(Json::as_str).unwrap_or_default()
    }

    pub(super) fn id(&self) -> &str {
        self.text(ID)
    }

    pub(super) fn kind(&self) -> &str {
        self.text(TYPE)
    }

    pub(super) fn family(&self) -> &str {
        Some(self.text(FAMILY)).filter(|family| !family.is_empty()).unwrap_or(self.id())
    }

    pub(super) fn is(&self, flag: &str) -> bool {
        self.0.get(flag) == Some(&Json::Bool(true))
    }

    pub(super) fn get(&self, field: &str) -> Option<&Json> {
        match field.strip_prefix("attrs.") {
            Some(name) => self.0.get(ATTRS)?.get(name),
            None => self.0.get(field),
        }
    }

    pub(super) fn set(&mut self, field: &str, value: Option<Json>) {
        let Some(name) = field.strip_prefix("attrs.") else { return set(&mut self.0, field, value) };
        let mut attrs = match self.0.remove(ATTRS) {
            Some(Json::Object(attrs)) => attrs,
            _ => Map::new(),
        };
        set(&mut attrs, name, value);
        set(&mut self.0, ATTRS, (!attrs.is_empty()).then_some(attrs.into()));
    }

    pub(super) fn with(&self, field: &str, value: impl Into<Json>) -> Node {
        let mut node = self.clone();
        node.set(field, Some(value.into()));
        node
    }

    pub(super) fn attrs(&self) -> impl Iterator<Item = (&String, &Json)> {
        self.0.get(ATTRS).and_then(Json::as_object).into_iter().flatten()
    }

    /// The names of the fields that can change.
    pub(super) fn fields(&self) -> impl Iterator<Item = String> {
        let own = self.0.keys().filter(|key| *key != ID && *key != ATTRS).cloned();
        own.chain(self.attrs().map(|(name, _)| format!("attrs.{name}")))
    }

    pub(super) fn into_json(self) -> Json {
        Json::Object(self.0)
    }

    /// What an editor sees of the node.
    pub(super) fn markup(&self) -> Map<String, Json> {
        let mut markup = Map::new();
        [TYPE, ATTRS, MARKS].iter().for_each(|key| set(&mut markup, key, self.0.get(*key).cloned()));
        markup
    }

    /// An attribute that is null counts as missing, because the first stored form leaves it out.
    pub(super) fn has_same_markup(&self, other: &Node) -> bool {
        let is_set = |(_, value): &(&String, &Json)| !value.is_null();
        std::ptr::eq(self, other)
            || self.kind() == other.kind()
                && self.get(MARKS) == other.get(MARKS)
                && self.attrs().filter(is_set).eq(other.attrs().filter(is_set))
    }

    /// The node without long attributes, such as the data of an image.
    fn abridged(&self) -> Node {
        const MAX_BYTES: usize = 1_000;
        let mut node = self.clone();
        for (name, _) in self.attrs().filter(|(_, value)| value.as_str().is_some_and(|s| s.len() > MAX_BYTES))
        {
            node.set(&format!("attrs.{name}"), None);
        }
        node
    }
}

fn set(map: &mut Map<String, Json>, key: &str, value: Option<Json>) {
    match value {
        Some(value) => map.insert(key.to_owned(), value),
        None => map.remove(key),
    };
}

/// An ancestor of a block.
#[derive(Clone, Debug)]
pub(super) struct Parent {
    pub(super) node: Arc<Node>,
    /// For readers that know no ids: whether it does not continue an equal ancestor of the previous block.
    pub(super) is_start: bool,
}

pub(super) fn parse_parents(json: Option<Json>) -> Vec<Parent> {
    let Some(Json::Array(parents)) = json else { return Vec::new() };
    let parent = |mut node: Node| {
        let is_start = node.0.remove(START) == Some(Json::Bool(true));
        Parent { node: Arc::new(node), is_start }
    };
    parents.into_iter().take(MAX_PARENTS).filter_map(Node::from_json).map(parent).collect()
}

pub(super) fn parents_to_json(parents: &[Parent]) -> Json {
    let json = |Parent { node, is_start }: &Parent| {
        let mut fields = node.0.clone();
        set(&mut fields, START, is_start.then_some(true.into()));
        Json::Object(fields)
    };
    parents.iter().map(json).collect()
}

/// A block with its ancestors, outermost first.
#[derive(Clone, Default, Debug)]
pub(super) struct Description {
    /// It has no type if the stored one is missing or not valid.
    pub(super) leaf: Arc<Node>,
    pub(super) parents: Vec<Parent>,
    /// Whether all of it has ids. The first release drops some of them from each description that it writes.
    pub(super) has_ids: bool,
}

impl Description {
    pub(super) fn parse(json: &str) -> Description {
        let Ok(Json::Object(mut fields)) = serde_json::from_str(json) else { return Description::default() };
        let parents = parse_parents(fields.remove(PARENTS));
        let depth = fields.remove(DEPTH).and_then(|depth| depth.as_u64()).unwrap_or(0);
        let leaf = Node(fields);
        let has_ids = !leaf.id().is_empty()
            && depth == parents.len() as u64
            && parents.iter().all(|parent| !parent.node.id().is_empty());
        Description { leaf: Arc::new(leaf), parents, has_ids }
    }

    /// The value of [`BLOCK`].
    pub(super) fn format(leaf: &Node, parents: &[Parent]) -> String {
        let mut fields = leaf.0.clone();
        if !parents.is_empty() {
            fields.insert(DEPTH.to_owned(), parents.len().into());
            fields.insert(PARENTS.to_owned(), parents_to_json(parents));
        }
        Json::Object(fields).to_string()
    }

    /// The value of [`WAS`].
    pub(super) fn format_remains(leaf: &Node, parents: &[Parent], into: Option<&str>) -> String {
        let mut leaf = leaf.abridged();
        leaf.set(INTO, into.map(Json::from));
        Description::format(&leaf, parents)
    }
}
