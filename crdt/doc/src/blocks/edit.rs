//! [`Edit`]: rows that replace a range of the stored ones, from an editor or from JSON.

use std::ops::Range;
use std::sync::Arc;

use serde_json::{Value as Json, json};

use super::error::{BlocksError, invalid, parse_json};
use super::format::{ATTRS, MARKS, MAX_PARENTS};
use super::inline::{Content, InlineMark, list_in, parse_marks};
use super::node::Node;
use super::placeholders;
use super::schema::Schema;

const MAX_ATTRIBUTE_DEPTH: usize = 64;

#[derive(Clone, Default, Debug)]
pub(super) struct GivenRow {
    /// How many ancestors it shares with the row before it.
    pub(super) continues: usize,
    /// Its other ancestors, outermost first.
    pub(super) opens: Vec<Arc<Node>>,
    /// Its block and its content. Each is `None` if that of the row which it was stays.
    pub(super) node: Option<Arc<Node>>,
    pub(super) content: Option<Content>,
    /// The offset of the stored row that it was, if the editor knows.
    pub(super) was: Option<usize>,
    /// Whether the editor has taken that row from its place.
    pub(super) is_moved: bool,
    /// The text that the editor knows to have stayed: an offset in the outline, one in the content, and a length.
    pub(super) hints: Vec<[usize; 3]>,
}

#[derive(Clone, Default, Debug)]
pub(super) struct Edit {
    pub(super) window: Range<usize>,
    pub(super) rows: Vec<GivenRow>,
    /// What its author knows.
    pub(super) schema: Schema,
    /// Whether it is initial content. All releases must make the same events for that, or it would appear twice.
    pub(super) is_initial: bool,
}

impl Edit {
    /// Reads an editor's edit. A paste repeats a few nodes and sets of marks thousands of times, so rows refer to
    /// them by their numbers.
    ///
    /// | field | value |
    /// |---|---|
    /// | `from`, `to` | the rows to replace |
    /// | `nodes`, `marks` | the JSON of nodes without content, and of lists of marks |
    /// | `rows` | each as the fields of [`GivenRow`] in order, with `[text, marks]` or the JSON of a node for each run |
    /// | `rejected` | the values of attributes that the editor could not show |
    pub(super) fn parse(json: &str, schema: &Schema) -> Result<Edit, BlocksError> {
        let edit = parse_json(json)?;
        let (from, to) = number(&edit["from"]).zip(number(&edit["to"])).ok_or(BlocksError::Stale)?;
        let mut tables = Tables { nodes: Vec::new(), marks: Vec::new(), schema };
        for node in list_in(&edit, "nodes")? {
            tables.nodes.push(given_node(node.clone())?);
        }
        for marks in list_in(&edit, MARKS)? {
            let mut holder = json!({ MARKS: marks });
            placeholders::restore(&mut holder);
            tables.marks.push(parse_marks(&holder, schema)?);
        }
        let rows = list_in(&edit, "rows")?.iter().map(|row| tables.row(row)).collect::<Result<_, _>>()?;
        Edit::new(from..to, rows, schema.rejecting(list_in(&edit, "rejected")?))
    }

    pub(super) fn new(
        window: Range<usize>,
        rows: Vec<GivenRow>,
        schema: Schema,
    ) -> Result<Edit, BlocksError> {
        if rows.iter().any(|row| row.continues.saturating_add(row.opens.len()) > MAX_PARENTS) {
            return Err(BlocksError::TooDeep);
        }
        Ok(Edit { window, rows, schema, is_initial: false })
    }
}

/// The block or container for the JSON of one without content, which may be a placeholder.
pub(super) fn given_node(mut json: Json) -> Result<Arc<Node>, BlocksError> {
    placeholders::restore(&mut json);
    check_attrs(&json)?;
    Node::from_json(json).map(Arc::new).ok_or_else(|| invalid("a node has no `type`"))
}

/// Checks the attributes of a node and of its marks.
pub(super) fn check_attrs(node: &Json) -> Result<(), BlocksError> {
    for part in list_in(node, MARKS)?.iter().chain([node]) {
        if !part[ATTRS].is_null() && !part[ATTRS].is_object() {
            return Err(invalid("`attrs` is not an object"));
        }
        if !fits(&part[ATTRS], MAX_ATTRIBUTE_DEPTH) {
            return Err(BlocksError::TooDeep);
        }
    }
    Ok(())
}

fn fits(json: &Json, depth: usize) -> bool {
    match json {
        Json::Array(items) => depth > 0 && items.iter().all(|item| fits(item, depth - 1)),
        Json::Object(fields) => depth > 0 && fields.values().all(|field| fits(field, depth - 1)),
        _ => true,
    }
}

/// What the rows of an editor's edit refer to.
struct Tables<'a> {
    nodes: Vec<Arc<Node>>,
    marks: Vec<Arc<[InlineMark]>>,
    schema: &'a Schema,
}

impl Tables<'_> {
    fn row(&self, json: &Json) -> Result<GivenRow, BlocksError> {
        let node = |json: &Json| self.nodes.get(number(json)?).cloned();
        let hint = |hint: &Json| Some([number(&hint[0])?, number(&hint[1])?, number(&hint[2])?]);
        let list = |index: usize| json[index].as_array().map_or(&[][..], Vec::as_slice).iter();
        Ok(GivenRow {
            continues: number(&json[0]).unwrap_or(0),
            opens: list(1).filter_map(node).collect(),
            node: node(&json[2]),
            content: json[3].as_array().map(|runs| self.content(runs)).transpose()?,
            was: number(&json[4]),
            is_moved: json[5] == true,
            hints: list(6).filter_map(hint).collect(),
        })
    }

    fn content(&self, runs: &[Json]) -> Result<Content, BlocksError> {
        let mut content = Content::default();
        for run in runs {
            match run[0].as_str().zip(number(&run[1]).and_then(|marks| self.marks.get(marks))) {
                Some((text, marks)) => content.push_text(text, Arc::clone(marks)),
                None => content.push_node(run, self.schema)?,
            }
        }
        Ok(content)
    }
}

fn number(json: &Json) -> Option<usize> {
    json.as_u64().and_then(|number| u32::try_from(number).ok()).map(|number| number as usize)
}
