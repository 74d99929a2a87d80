//! [`Schema`]: what an editor knows. Its edits leave everything else as it is stored.

use serde_json::Value as Json;

use super::format::{ATOM, MARKS, Node, TYPE};
use crate::state::marks::Expand;

/// `{"nodes": {TYPE: {ATTRIBUTE: default}}, "marks": {TYPE: {"grows", "overlaps"}}, "plain": TYPE, "lineBreak": TYPE}`.
/// The default, null, knows everything.
#[derive(Clone, Default, Debug)]
pub(super) struct Schema(Json);

impl Schema {
    pub(super) fn new(json: Json) -> Schema {
        Schema(json)
    }

    pub(super) fn knows_node(&self, kind: &str) -> bool {
        self.0.is_null() || !self.0["nodes"][kind].is_null()
    }

    pub(super) fn knows_mark(&self, kind: &str) -> bool {
        self.0.is_null() || !self.0["marks"][kind].is_null()
    }

    /// The type in which a block without a known type is shown.
    pub(super) fn plain(&self) -> &str {
        self.0["plain"].as_str().unwrap_or("paragraph")
    }

    pub(super) fn is_line_break(&self, kind: &str) -> bool {
        if self.0.is_null() {
            matches!(kind, "hardBreak" | "hard_break")
        } else {
            self.0["lineBreak"] == kind
        }
    }

    pub(super) fn expand(&self, mark: &str) -> Expand {
        let grows = self.0["marks"][mark]["grows"].as_bool().unwrap_or(mark != "link");
        if grows { Expand::After } else { Expand::None }
    }

    /// Whether a character can have several marks of this type.
    pub(super) fn overlaps(&self, mark: &str) -> bool {
        self.0["marks"][mark]["overlaps"] == true
    }

    /// A stored node with the type, attributes and marks that an editor has given it.
    pub(super) fn update(&self, stored: &Node, given: &Node) -> Node {
        let mut node = stored.clone();
        let is_unknown = stored.kind().is_empty() || !self.knows_node(stored.kind());
        if !is_unknown || given.kind() != self.plain() {
            [TYPE, MARKS].iter().for_each(|field| node.set(field, given.get(field).cloned()));
            // The first stored form does not have this flag.
            if stored.kind() != given.kind() {
                node.set(ATOM, given.get(ATOM).cloned());
            }
        }
        let defaults = &self.0["nodes"][given.kind()];
        for (name, _) in stored.attrs() {
            if self.0.is_null() || node.kind() != stored.kind() || defaults.get(name).is_some() && !is_unknown
            {
                node.set(&format!("attrs.{name}"), None);
            }
        }
        for (name, value) in given.attrs() {
            let field = format!("attrs.{name}");
            let is_implied =
                stored.get(&field).is_none() && node.kind() == stored.kind() && defaults[name] == *value;
            node.set(&field, (!is_implied).then(|| value.clone()));
        }
        node
    }
}
