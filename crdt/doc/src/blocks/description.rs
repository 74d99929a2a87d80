//! [`Description`]: a block with its ancestors, as the JSON on its marker has them.

use std::sync::Arc;

use serde_json::Value as Json;

use super::format::{INTO, MAX_PARENTS, PARENTS};
use super::node::Node;

const START: &str = "start";
const DEPTH: &str = "depth";

/// An ancestor of a block.
#[derive(Clone, Debug)]
pub(super) struct Parent {
    pub(super) node: Arc<Node>,
    /// Whether the block was the first in it when this was written. Without ids, that tells containers apart.
    pub(super) is_start: bool,
}

pub(super) fn parse_parents(json: Option<Json>) -> Vec<Parent> {
    let Some(Json::Array(parents)) = json else { return Vec::new() };
    let parent = |mut node: Node| {
        let is_start = node.take(START) == Some(Json::Bool(true));
        Parent { node: Arc::new(node), is_start }
    };
    parents.into_iter().take(MAX_PARENTS).filter_map(Node::from_json).map(parent).collect()
}

pub(super) fn parents_to_json(parents: &[Parent]) -> Json {
    let json = |Parent { node, is_start }: &Parent| {
        let mut node = node.described();
        node.set(START, is_start.then_some(true.into()));
        node.into_json()
    };
    parents.iter().map(json).collect()
}

#[derive(Clone, Default, Debug)]
pub(super) struct Description {
    /// It has no type if the stored one is missing or not valid.
    pub(super) leaf: Arc<Node>,
    /// Outermost first.
    pub(super) parents: Vec<Parent>,
    /// Whether all of it has ids. Otherwise it is in the first stored form.
    pub(super) has_ids: bool,
}

impl Description {
    pub(super) fn parse(json: &str) -> Description {
        let Ok(Json::Object(mut fields)) = serde_json::from_str(json) else { return Description::default() };
        let parents = parse_parents(fields.remove(PARENTS));
        let depth = fields.remove(DEPTH).and_then(|depth| depth.as_u64()).unwrap_or(0);
        let leaf = Node::from_map(fields);
        let has_ids = !leaf.id().is_empty()
            && depth == parents.len() as u64
            && parents.iter().all(|parent| !parent.node.id().is_empty());
        Description { leaf: Arc::new(leaf), parents, has_ids }
    }

    /// The value of `$block`.
    pub(super) fn format(leaf: &Node, parents: &[Parent]) -> String {
        if parents.is_empty() {
            return leaf.format(&|_| true);
        }
        let mut leaf = leaf.with(DEPTH, parents.len());
        leaf.set(PARENTS, Some(parents_to_json(parents)));
        leaf.format(&|_| true)
    }

    /// The value of `$was`. It leaves out the long attributes of the block.
    pub(super) fn format_remains(leaf: &Node, parents: &[Parent], into: Option<&str>) -> String {
        let mut leaf = leaf.clone();
        for name in leaf.long_attrs() {
            leaf.set_attr(&name, None);
        }
        leaf.set(INTO, into.map(Json::from));
        Description::format(&leaf, parents)
    }
}
