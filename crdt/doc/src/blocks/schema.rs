//! [`Schema`]: what an editor knows. Its edits leave everything else as it is stored.

use std::sync::Arc;

use serde_json::Value as Json;

use super::format::{ATOM, ATTRS, MARKS, TYPE};
use super::node::Node;
use crate::state::marks::Expand;

/// The default knows everything.
#[derive(Clone, Default, Debug)]
pub(super) struct Schema {
    /// | field | value |
    /// |---|---|
    /// | `nodes` | for each type, the defaults of its attributes |
    /// | `marks` | for each type, `grows`, `overlaps` and the same defaults in `attrs` |
    /// | `hosts` | the types that can hold a placeholder for an unknown block; an empty name is the top node |
    /// | `plain`, `lineBreak` | the types of a paragraph and of a line break |
    json: Arc<Json>,
    /// The stored values that the editor shows as defaults, each as a type, an attribute and the value.
    rejected: Vec<Json>,
}

impl Schema {
    pub(super) fn new(json: Json) -> Schema {
        Schema { json: Arc::new(json), rejected: Vec::new() }
    }

    pub(super) fn rejecting(&self, rejected: &[Json]) -> Schema {
        Schema { json: Arc::clone(&self.json), rejected: rejected.to_vec() }
    }

    fn knows_node(&self, kind: &str) -> bool {
        self.json.is_null() || !self.json["nodes"][kind].is_null()
    }

    /// Whether the editor can show a block or container in this parent, as itself or as a placeholder.
    pub(super) fn can_show(&self, node: &Node, parent: &Node) -> bool {
        let is_placeholder = || !parent.kind().is_empty() && !self.knows_node(parent.kind());
        self.knows_node(node.kind()) || self.json["hosts"][parent.kind()] == true || is_placeholder()
    }

    pub(super) fn knows_mark(&self, kind: &str) -> bool {
        self.json.is_null() || !self.json["marks"][kind].is_null()
    }

    /// Whether the editor's marks of this type lack an attribute. A placeholder carries all attributes.
    pub(super) fn hides_mark_attr(&self, kind: &str, name: &str) -> bool {
        self.json["marks"].get(kind).is_some_and(|mark| mark[ATTRS].get(name).is_none())
    }

    /// The type in which a block is shown that has no type, or for which there is no placeholder.
    pub(super) fn plain(&self) -> &str {
        self.json["plain"].as_str().unwrap_or("paragraph")
    }

    pub(super) fn is_line_break(&self, kind: &str) -> bool {
        if self.json["nodes"][kind].is_null() {
            matches!(kind, "hardBreak" | "hard_break")
        } else {
            self.json["lineBreak"] == kind
        }
    }

    pub(super) fn expand(&self, mark: &str) -> Expand {
        let grows =
            if self.json.is_null() { mark != "link" } else { self.json["marks"][mark]["grows"] == true };
        if grows { Expand::After } else { Expand::None }
    }

    /// Whether a character can have several marks of this type.
    pub(super) fn overlaps(&self, mark: &str) -> bool {
        self.json["marks"][mark]["overlaps"] == true
    }

    pub(super) fn without_unknown_attrs(&self, stored: &Node) -> Node {
        let mut node = stored.clone();
        if let Some(known) = self.json["nodes"].get(stored.kind()) {
            for (name, _) in stored.attrs().filter(|(name, _)| known.get(name).is_none()) {
                node.set_attr(name, None);
            }
        }
        node
    }

    /// A stored node with the type, attributes and marks that an editor has given it.
    pub(super) fn update(&self, stored: &Node, given: &Node) -> Node {
        let mut node = stored.clone();
        let is_unknown = stored.kind().is_empty() || !self.knows_node(stored.kind());
        let is_stand_in = is_unknown && given.kind() == self.plain();
        let is_retyped = !is_stand_in && stored.kind() != given.kind();
        if is_retyped {
            node.set(TYPE, given.get(TYPE).cloned());
            node.set(ATOM, given.get(ATOM).cloned());
        }
        if !is_stand_in {
            node.set(MARKS, self.updated_marks(stored, given));
            // An attribute that the editor has not seen stays, unless one object has replaced another.
            let seen = &self.json["nodes"][stored.kind()];
            let is_replaced = is_retyped && (stored.is(ATOM) || given.is(ATOM));
            for (name, _) in stored.attrs() {
                if seen.is_null() || is_replaced || seen.get(name).is_some() {
                    node.set_attr(name, None);
                }
            }
        }
        let defaults = &self.json["nodes"][given.kind()];
        for (name, value) in given.attrs() {
            let old = stored.attr(name);
            let is_shown_as_default =
                old.is_none_or(|old| is_stand_in || self.rejects(stored.kind(), name, old));
            let is_untouched = !is_retyped && is_shown_as_default && defaults[name] == *value;
            node.set_attr(name, if is_untouched { old.cloned() } else { Some(value.clone()) });
        }
        node
    }

    fn rejects(&self, kind: &str, name: &str, value: &Json) -> bool {
        self.rejected.iter().any(|entry| entry[0] == kind && entry[1] == name && entry[2] == *value)
    }

    /// The marks that an editor has given a block, and the stored ones that it does not know.
    fn updated_marks(&self, stored: &Node, given: &Node) -> Option<Json> {
        let marks_of = |node: &Node| node.get(MARKS).and_then(Json::as_array).cloned().unwrap_or_default();
        let mut marks = marks_of(given);
        for mark in marks_of(stored) {
            if !self.knows_mark(mark[TYPE].as_str().unwrap_or_default()) && !marks.contains(&mark) {
                marks.push(mark);
            }
        }
        if marks.is_empty() { given.get(MARKS).cloned() } else { Some(marks.into()) }
    }
}
