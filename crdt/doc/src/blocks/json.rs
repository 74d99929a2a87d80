//! Converts a whole document to and from the JSON of ProseMirror.

use crdt_core::util::sorted::SortedSet;
use serde_json::{Map, Value as Json, json};

use super::error::{BlocksError, invalid};
use super::format::{ATOM, ATTRS, MARKS, MAX_PARENTS, TYPE};
use super::inline::{list_in, push_json, type_of};
use super::outline::{Outline, Runs};
use super::pieces::View;
use super::tree::ROOT;

const CONTENT: &str = "content";
const MAX_ATTRIBUTE_DEPTH: usize = 64;

pub(super) fn of_text(view: View<'_>) -> Json {
    fn convert<'a>(outline: &Outline, node: usize, rows: &mut dyn Iterator<Item = Runs<'a>>) -> Json {
        let branch = &outline.tree()[node];
        let mut content: Vec<Json> =
            branch.children.iter().map(|child| convert(outline, *child, rows)).collect();
        if content.is_empty() {
            rows.next()
                .iter()
                .flatten()
                .for_each(|(text, attributes)| push_json(&mut content, text, attributes));
        }
        let mut json = branch.node.markup();
        if branch.node.kind().is_empty() {
            json.insert(TYPE.to_owned(), if node == ROOT { "doc" } else { outline.schema().plain() }.into());
        }
        json.extend((!content.is_empty()).then(|| (CONTENT.to_owned(), content.into())));
        Json::Object(json)
    }
    let outline = Outline::of(view);
    convert(&outline, ROOT, &mut outline.runs(view, 0..outline.rows().len()).into_iter())
}

/// The edit that replaces all rows with a document.
pub(super) fn to_edit(document: &Json, outline: &Outline) -> Result<Json, BlocksError> {
    type_of(document)?;
    if document[ATTRS].as_object().is_some_and(|attrs| attrs.values().any(|value| !value.is_null())) {
        return Err(invalid("the attributes of the top node cannot be stored"));
    }
    let stored = (0..outline.rows().len()).filter(|row| outline.ranges(*row).any(|range| !range.is_empty()));
    let textblocks = stored.map(|row| outline.node_of(row).kind()).chain(["paragraph", "heading"]).collect();
    let mut rows = Rows { textblocks, opened: Vec::new(), all: Vec::new() };
    let blocks = list_in(document, CONTENT)?;
    blocks.iter().try_for_each(|block| rows.survey(block, 0))?;
    blocks.iter().try_for_each(|block| rows.add(block, 0))?;
    Ok(json!({ "from": 0, "to": outline.rows().len(), "rows": rows.all }))
}

struct Rows<'a> {
    /// The types whose content is inline.
    textblocks: SortedSet<&'a str>,
    /// The containers that start with the next row.
    opened: Vec<Json>,
    all: Vec<Json>,
}

impl<'a> Rows<'a> {
    /// Checks a node, and notes which types hold text.
    fn survey(&mut self, node: &'a Json, depth: usize) -> Result<(), BlocksError> {
        let kind = type_of(node)?;
        if depth == 0 && kind == "text" {
            return Err(invalid("text must be inside a block, such as a paragraph"));
        }
        for part in list_in(node, MARKS)?.iter().chain([node]) {
            if !part[ATTRS].is_null() && !part[ATTRS].is_object() {
                return Err(invalid("`attrs` is not an object"));
            }
            // The text in the innermost block is one level further down.
            if depth > MAX_PARENTS + 1 || !fits(&part[ATTRS], MAX_ATTRIBUTE_DEPTH) {
                return Err(BlocksError::TooDeep);
            }
        }
        for child in list_in(node, CONTENT)? {
            self.textblocks.extend((child[TYPE] == "text").then_some(kind));
            self.survey(child, depth + 1)?;
        }
        Ok(())
    }

    fn add(&mut self, node: &Json, depth: usize) -> Result<(), BlocksError> {
        let (content, is_textblock) = (list_in(node, CONTENT)?, self.textblocks.contains(type_of(node)?));
        let present = [TYPE, ATTRS, MARKS].into_iter().filter(|field| !node[field].is_null());
        let mut markup: Map<String, Json> =
            present.map(|field| (field.to_owned(), node[field].clone())).collect();
        if !is_textblock && !content.is_empty() {
            self.opened.push(markup.into());
            return content.iter().try_for_each(|child| self.add(child, depth + 1));
        }
        markup.extend((!is_textblock).then(|| (ATOM.to_owned(), true.into())));
        let opened = std::mem::take(&mut self.opened);
        self.all.push(
            json!({ "continues": depth - opened.len(), "opens": opened, "node": markup, CONTENT: content }),
        );
        Ok(())
    }
}

fn fits(json: &Json, depth: usize) -> bool {
    match json {
        Json::Array(items) => depth > 0 && items.iter().all(|item| fits(item, depth - 1)),
        Json::Object(fields) => depth > 0 && fields.values().all(|field| fits(field, depth - 1)),
        _ => true,
    }
}
