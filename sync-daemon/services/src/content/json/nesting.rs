//! Finds text in a ProseMirror node that holds blocks, and blocks in a node that holds text.
//!
//! No schema allows either, and editors drop such a node or show it as something else. The daemon has no schema, so the
//! usual names and the other nodes of the same page tell what a type holds.

use std::collections::BTreeSet;

use crdt::doc::Value;
use crdt::internal::CELL_TYPES;
use json_patch::jsonptr::{Pointer, PointerBuf};

use super::JsonError;
use super::target::invalid;

/// The containers of ProseMirror's and Tiptap's own schemas that hold other containers.
const LISTS: [&str; 8] = [
    "bulletList",
    "orderedList",
    "taskList",
    "bullet_list",
    "ordered_list",
    "table",
    "tableRow",
    "table_row",
];
/// Those that hold any blocks, as cells do. An app can give them inline content instead, which its page then shows.
const ITEMS: [&str; 3] = ["listItem", "list_item", "blockquote"];
const CODE_BLOCKS: [&str; 2] = ["codeBlock", "code_block"];
const RULES: [&str; 2] = ["horizontalRule", "horizontal_rule"];

/// Refuses a new value that has a malformed node in one of its pages. `old` is the rich view of what it replaces.
/// What is malformed there already may stay, so that it holds up no other edit.
pub(super) fn check(new: &Value, old: Option<&Value>, path: &Pointer) -> Result<(), JsonError> {
    let mut survey = Survey::default();
    let mut known = Vec::new();
    let mut found = Vec::new();
    let old_pages = old.map(|old| pages(old, path)).unwrap_or_default();
    let new_pages = pages(new, path);
    for (_, page) in &old_pages {
        survey.add(page);
    }
    for kind in ITEMS.into_iter().chain(CELL_TYPES).chain(LISTS) {
        if !survey.textblocks.contains(kind) {
            survey.containers.insert(kind);
        }
    }
    for (_, page) in &new_pages {
        survey.add(page);
    }
    for (path, page) in old_pages {
        survey.find_malformed(page, path, &mut known);
    }
    for (path, page) in new_pages {
        survey.find_malformed(page, path, &mut found);
    }

    let is_new = |(_, node): &(PointerBuf, &Value)| known.iter().all(|(_, other)| other != node);
    let Some((path, node)) = found.into_iter().find(is_new) else { return Ok(()) };
    let kind = type_of(node);
    let reason = if !holds_text(node) {
        format!("a {kind} holds items, rows or cells, so a paragraph must be inside one of those")
    } else if survey.containers.contains(kind) {
        format!("a {kind} holds blocks, so its text must be inside a block, such as a paragraph")
    } else {
        format!("a {kind} with text cannot hold a block; put them side by side, with the text in a paragraph")
    };
    Err(invalid(reason).at(&path))
}

fn type_of(node: &Value) -> &str {
    node.as_map().and_then(|fields| fields.get("type")?.as_str()).unwrap_or_default()
}

fn children(node: &Value) -> &[Value] {
    node.as_map().and_then(|fields| fields.get("content")?.as_list()).unwrap_or_default()
}

fn is_textblock(node: &Value) -> bool {
    matches!(type_of(node), "paragraph" | "heading") || CODE_BLOCKS.contains(&type_of(node))
}

fn holds_text(node: &Value) -> bool {
    is_textblock(node) || children(node).iter().any(|child| type_of(child) == "text")
}

/// The ProseMirror documents in a value, with their paths.
fn pages<'v>(value: &'v Value, path: &Pointer) -> Vec<(PointerBuf, &'v Value)> {
    let mut found = Vec::new();
    let mut open = vec![(path.to_buf(), value)];
    while let Some((path, value)) = open.pop() {
        let has_parts = |value: &Value| !matches!(value, Value::Scalar(_));
        match value {
            Value::Map(_) if type_of(value) == "doc" => found.push((path, value)),
            Value::Map(entries) => {
                for (key, entry) in entries.iter().filter(|(_, entry)| has_parts(entry)) {
                    open.push((path.with_trailing_token(key), entry));
                }
            }
            Value::List(items) => {
                for (index, item) in items.iter().enumerate().filter(|(_, item)| has_parts(item)) {
                    open.push((path.with_trailing_token(index), item));
                }
            }
            Value::Scalar(_) => {}
        }
    }
    found
}

#[derive(Default)]
struct Survey<'v> {
    /// The types of which some node has a paragraph or a heading below it, and no text of its own.
    containers: BTreeSet<&'v str>,
    /// The types of which some block has text.
    textblocks: BTreeSet<&'v str>,
}

impl<'v> Survey<'v> {
    /// Returns whether the node is certainly a block. An inline node, such as a footnote, may hold paragraphs too.
    fn add(&mut self, node: &'v Value) -> bool {
        if holds_text(node) {
            self.textblocks.insert(type_of(node));
            return is_textblock(node);
        }
        let mut has_blocks = false;
        for child in children(node) {
            has_blocks |= self.add(child);
        }
        if has_blocks {
            self.containers.insert(type_of(node));
        }
        has_blocks
    }

    fn is_block(&self, node: &Value) -> bool {
        is_textblock(node) || RULES.contains(&type_of(node)) || self.containers.contains(type_of(node))
    }

    fn find_malformed(&self, node: &'v Value, path: PointerBuf, found: &mut Vec<(PointerBuf, &'v Value)>) {
        let is_list = LISTS.contains(&type_of(node));
        if is_list && children(node).iter().any(is_textblock) {
            found.push((path, node));
        } else if !holds_text(node) {
            let content = path.with_trailing_token("content");
            for (index, child) in children(node).iter().enumerate() {
                self.find_malformed(child, content.with_trailing_token(index), found);
            }
        } else if self.containers.contains(type_of(node)) || children(node).iter().any(|it| self.is_block(it))
        {
            found.push((path, node));
        }
    }
}
