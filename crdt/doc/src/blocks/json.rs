//! Converts a whole document to and from the JSON of ProseMirror.

use std::sync::Arc;

use crdt_core::internal::sorted::SortedSet;
use serde_json::{Map, Value as Json};

use super::edit::{Edit, GivenRow, check_attrs, given_node};
use super::error::{BlocksError, invalid};
use super::format::{ATOM, ATTRS, CONTENT, MARKS, MAX_PARENTS, TYPE};
use super::inline::{Content, Runs, list_in, push_json, type_of};
use super::node::Node;
use super::outline::Outline;
use super::placeholders;
use super::schema::Schema;
use super::tree::{ROOT, Source, Tree};
use super::view::View;

/// The types that hold inline content in every schema.
const TEXTBLOCKS: [&str; 3] = ["paragraph", "heading", placeholders::TEXTBLOCK];

pub(super) fn of_text(view: View<'_>) -> Json {
    let outline = Outline::of(view);
    let layout = outline.layout(view, &outline.sections().numbers());
    of_node(&layout.tree, ROOT, &mut outline.runs(view, 0..outline.row_count()).into_iter())
}

/// `rows` has the content of the node's rows, and of those after it.
fn of_node<'a>(tree: &Tree<Source>, node: usize, rows: &mut dyn Iterator<Item = Runs<'a>>) -> Json {
    let branch = &tree[node];
    let mut content: Vec<Json> = branch.children.iter().map(|child| of_node(tree, *child, rows)).collect();
    if content.is_empty() {
        for (text, attributes) in rows.next().unwrap_or_default() {
            push_json(&mut content, &text, &attributes);
        }
    }
    let mut json = branch.node.markup();
    if branch.node.kind().is_empty() {
        json.insert(TYPE.to_owned(), if node == ROOT { "doc" } else { "paragraph" }.into());
    }
    if !content.is_empty() {
        json.insert(CONTENT.to_owned(), content.into());
    }
    Json::Object(json)
}

/// The edit that replaces all rows with a document.
pub(super) fn to_edit(document: &Json, outline: &Outline) -> Result<Edit, BlocksError> {
    type_of(document)?;
    if document[ATTRS].as_object().is_some_and(|attrs| attrs.values().any(|value| !value.is_null())) {
        return Err(invalid("the attributes of the top node cannot be stored"));
    }
    let mut rows = Rows { textblocks: outline.text_types().chain(TEXTBLOCKS).collect(), ..Rows::default() };
    let blocks = list_in(document, CONTENT)?;
    for block in blocks {
        rows.survey(block, 0)?;
    }
    blocks.iter().try_for_each(|block| rows.add(block, 0))?;
    Edit::new(0..outline.row_count(), rows.all, rows.schema)
}

/// Whether writing the JSON of a text would change it. Earlier releases have stored blocks as inline nodes if another
/// block of their parent's type had text. The JSON of such a text is right, but editors cannot show it.
pub(super) fn has_blocks_in_text(view: View<'_>) -> bool {
    let outline = Outline::of(view);
    let Ok(edit) = to_edit(&of_text(view), &outline) else { return false };
    let wanted = edit.rows.iter().filter_map(|row| row.node.as_deref()).map(Node::kind);
    let stored = outline.row_types().map(|kind| if kind.is_empty() { "paragraph" } else { kind });
    !stored.eq(wanted)
}

fn has_text(content: &[Json]) -> bool {
    content.iter().any(|child| child[TYPE] == "text")
}

#[derive(Default)]
struct Rows<'a> {
    /// The types of which some node has text.
    textblocks: SortedSet<&'a str>,
    /// The types of which some node has a paragraph or a heading below it, and no text of its own.
    containers: SortedSet<&'a str>,
    /// The containers that start with the next row.
    opened: Vec<Arc<Node>>,
    all: Vec<GivenRow>,
    schema: Schema,
}

impl<'a> Rows<'a> {
    /// Checks a node, and notes which types hold text or blocks. Returns whether it is certainly a block.
    fn survey(&mut self, node: &'a Json, depth: usize) -> Result<bool, BlocksError> {
        let kind = type_of(node)?;
        if depth == 0 && kind == "text" {
            return Err(invalid("text must be inside a block, such as a paragraph"));
        }
        check_attrs(node)?;
        // The text in the innermost block is one level further down.
        if depth > MAX_PARENTS + 1 {
            return Err(BlocksError::TooDeep);
        }
        let content = list_in(node, CONTENT)?;
        let mut has_blocks = false;
        for child in content {
            has_blocks |= self.survey(child, depth + 1)?;
        }
        if TEXTBLOCKS.contains(&kind) {
            return Ok(true);
        }
        if has_text(content) {
            self.textblocks.insert(kind);
        } else if has_blocks {
            self.containers.insert(kind);
        }
        Ok(has_blocks)
    }

    fn add(&mut self, node: &Json, depth: usize) -> Result<(), BlocksError> {
        let (kind, content) = (type_of(node)?, list_in(node, CONTENT)?);
        // One list item with bare text must not turn the blocks of all other items into inline nodes.
        let is_textblock =
            has_text(content) || self.textblocks.contains(kind) && !self.containers.contains(kind);
        let present = [TYPE, ATTRS, MARKS].into_iter().filter(|field| !node[field].is_null());
        let mut markup: Map<String, Json> =
            present.map(|field| (field.to_owned(), node[field].clone())).collect();
        if !is_textblock && !content.is_empty() {
            self.opened.push(given_node(markup.into())?);
            return content.iter().try_for_each(|child| self.add(child, depth + 1));
        }
        markup.extend((!is_textblock).then(|| (ATOM.to_owned(), true.into())));
        let opens = std::mem::take(&mut self.opened);
        self.all.push(GivenRow {
            continues: depth - opens.len(),
            opens,
            node: Some(given_node(markup.into())?),
            content: Some(Content::parse(content, &self.schema)?),
            ..GivenRow::default()
        });
        Ok(())
    }
}
