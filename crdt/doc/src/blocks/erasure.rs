//! Decides which marks on deleted characters the blocks still need.

use crdt_core::util::sorted::SortedSet;
use serde_json::Value as Json;

use super::description::Description;
use super::format::{AT, ATOM, BLOCK, END, INTO, LITERAL, NODE, PARENTS, SLOT, WAS, split_field_key};
use super::node::Node;
use crate::state::marks::{Mark, MarkEntry};
use crate::value::Scalar;

/// Takes out of `dead` the marks that only describe structure, and those that the `live` marks refer to.
pub(crate) fn spare_structure(dead: &mut Vec<MarkEntry>, live: &[&Mark]) {
    if dead.is_empty() {
        return;
    }
    let references = References::of(live);
    dead.retain(|(_, mark)| !references.need(mark));
}

#[derive(Default)]
struct References<'a> {
    /// The ids of the containers that still exist, among other strings.
    containers: SortedSet<&'a str>,
    /// The families to which text has been joined.
    families: SortedSet<String>,
}

impl<'a> References<'a> {
    fn of(live: &[&'a Mark]) -> Self {
        let mut references = References::default();
        for mark in live {
            let names_parents = split_field_key(&mark.key).is_some_and(|(_, field)| field == PARENTS);
            if names_parents || mark.key == BLOCK || mark.key == WAS {
                // Each id stands between quotes, so the JSON need not be parsed.
                references.containers.extend(value_of(mark).split('"').filter(|part| !part.is_empty()));
            }
            if mark.key == WAS {
                references.families.insert(Description::parse(value_of(mark)).leaf.text(INTO).to_owned());
            }
        }
        references.families.remove("");
        references
    }

    fn need(&self, mark: &Mark) -> bool {
        match mark.key.as_str() {
            AT | END | SLOT => true,
            NODE => value_of(mark) == LITERAL,
            BLOCK | WAS => self.need_description(&Description::parse(value_of(mark))),
            // A container's long attribute may be stored on a deleted marker alone.
            key => split_field_key(key).is_some_and(|(id, _)| self.containers.contains(id)),
        }
    }

    fn need_description(&self, Description { leaf, parents, .. }: &Description) -> bool {
        // Only its deleted marker shows that the first release has joined a block.
        if !leaf.is(ATOM) && self.families.contains(leaf.family()) {
            return true;
        }
        // A description that reveals nothing stays, so that late typing gets its block back.
        let mut deleted_parents = parents.iter().filter(|parent| !self.containers.contains(parent.node.id()));
        !leaf.is(ATOM)
            && !has_text_attribute(leaf)
            && !deleted_parents.any(|parent| has_text_attribute(&parent.node))
    }
}

fn value_of(mark: &Mark) -> &str {
    if let Scalar::Str(value) = &mark.value { value } else { "" }
}

fn has_text_attribute(node: &Node) -> bool {
    node.attrs().any(|(_, value)| has_text(value))
}

fn has_text(json: &Json) -> bool {
    match json {
        Json::String(string) => !string.is_empty(),
        Json::Array(items) => items.iter().any(has_text),
        Json::Object(fields) => !fields.is_empty(),
        Json::Null | Json::Bool(_) | Json::Number(_) => false,
    }
}
