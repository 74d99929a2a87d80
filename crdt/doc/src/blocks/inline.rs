//! The content of a block: its text, marks and inline nodes, in JSON and as characters with attributes.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use serde_json::{Map, Value as Json, json};

use super::error::{BlocksError, invalid};
use super::format::{ATTRS, LITERAL, MARKER, MARKS, NODE, OBJECT, TYPE};
use super::inline_node::InlineNode;
use super::placeholders;
use super::schema::Schema;
use super::view::View;
use crate::value::{Scalar, Value};

/// The content of a row, as pieces of text with their inline attributes.
pub type Runs<'a> = Vec<(String, Vec<(&'a str, Cow<'a, Scalar>)>)>;

/// Reads the content of `count` rows. Each range comes with the number of its row.
pub(super) fn read_runs<'a>(view: View<'a>, ranges: &[(usize, Range<usize>)], count: usize) -> Vec<Runs<'a>> {
    let mut rows = vec![Runs::new(); count];
    view.visit(ranges, |row, _, text, attributes| {
        let mut inline = Vec::new();
        for (key, value) in attributes.iter() {
            if key == NODE {
                let merged = InlineNode::merged_json(attributes);
                inline.push((key, merged.map_or(Cow::Borrowed(value), |json| Cow::Owned(json.into()))));
            } else if !key.starts_with('$') {
                inline.push((key, Cow::Borrowed(value)));
            }
        }
        match rows[row].last_mut() {
            Some((previous, same)) if *same == inline => previous.push_str(text),
            _ => rows[row].push((text.to_owned(), inline)),
        }
    });
    rows
}

/// A mark of an editor, as it is stored.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct InlineMark {
    pub(super) key: String,
    pub(super) value: Scalar,
}

/// The type in the key of a mark, and the JSON of its attributes if they are in the key too.
pub(super) fn split_key(key: &str) -> (&str, Option<&str>) {
    key.find(":{").map_or((key, None), |colon| (&key[..colon], Some(&key[colon + 1..])))
}

/// The attributes of a stored mark. A value that another program has written, such as a colour, is the attribute `value`.
fn attrs_of(key: &str, value: &Scalar) -> Map<String, Json> {
    let json = split_key(key).1.or(if let Scalar::Str(json) = value { Some(json) } else { None });
    match (json.and_then(|json| serde_json::from_str(json).ok()), value) {
        (Some(Json::Object(attrs)), _) => attrs,
        (_, Scalar::Bool(true)) => Map::new(),
        _ => {
            let mut attrs = Map::new();
            if let Ok(json) = Value::from(value.clone()).to_json() {
                attrs.insert("value".to_owned(), json);
            }
            attrs
        }
    }
}

impl InlineMark {
    fn new(kind: &str, attrs: Map<String, Json>, overlaps: bool) -> InlineMark {
        if attrs.is_empty() {
            return InlineMark { key: kind.to_owned(), value: true.into() };
        }
        let attrs = Json::Object(attrs);
        // A character has one value for each key, so marks of one type that may overlap need a key each.
        if overlaps {
            InlineMark { key: format!("{kind}:{attrs}"), value: true.into() }
        } else {
            InlineMark { key: kind.to_owned(), value: attrs.to_string().into() }
        }
    }

    /// Its attributes, and those of a stored mark of its type that the editor does not see.
    fn attrs_over(&self, key: &str, value: &Scalar, schema: &Schema) -> Map<String, Json> {
        let mut attrs = attrs_of(&self.key, &self.value);
        for (name, value) in attrs_of(key, value) {
            if schema.hides_mark_attr(split_key(key).0, &name) && !attrs.contains_key(&name) {
                attrs.insert(name, value);
            }
        }
        attrs
    }

    /// Whether a stored attribute is this mark. The order of its attributes and those that are null do not count.
    pub(super) fn is_stored_as(&self, key: &str, value: &Scalar, schema: &Schema) -> bool {
        if self.key == key && self.value == *value {
            return true;
        }
        if split_key(&self.key).0 != split_key(key).0
            || !is_of_editor(value) && schema.hides_mark_attr(key, "value")
        {
            return false;
        }
        let (own, stored) = (self.attrs_over(key, value, schema), attrs_of(key, value));
        let is_in = |other: &Map<String, Json>, (name, value): (&String, &Json)| {
            other.get(name).unwrap_or(&Json::Null) == value
        };
        own.iter().all(|attr| is_in(&stored, attr)) && stored.iter().all(|attr| is_in(&own, attr))
    }

    /// The value to write in place of another one of its key.
    pub(super) fn value_over(&self, stored: Option<&Scalar>, schema: &Schema) -> Scalar {
        match stored {
            Some(stored) if is_of_editor(stored) && is_of_editor(&self.value) => {
                InlineMark::new(&self.key, self.attrs_over(&self.key, stored, schema), false).value
            }
            _ => self.value.clone(),
        }
    }
}

/// Whether the value of a mark has the form that editors write.
fn is_of_editor(value: &Scalar) -> bool {
    matches!(value, Scalar::Str(json) if json.starts_with('{')) || *value == Scalar::Bool(true)
}

/// Characters with equal marks, or one inline node.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) range: Range<usize>,
    pub(super) marks: Arc<[InlineMark]>,
    /// The value of `$node`, if the characters need one.
    pub(super) node: Option<String>,
    /// How much of that node's content precedes the edit, if the editor knows.
    pub(super) edit_start: Option<usize>,
}

#[derive(Clone, Default, Debug)]
pub(super) struct Content {
    pub(super) chars: Vec<char>,
    pub(super) runs: Vec<Run>,
}

impl Content {
    pub(super) fn parse(nodes: &[Json], schema: &Schema) -> Result<Content, BlocksError> {
        let mut content = Content::default();
        for json in nodes {
            content.push_node(json, schema)?;
        }
        Ok(content)
    }

    pub(super) fn push_node(&mut self, json: &Json, schema: &Schema) -> Result<(), BlocksError> {
        let mut json = json.clone();
        placeholders::restore(&mut json);
        let (kind, marks) = (type_of(&json)?, parse_marks(&json, schema)?);
        if kind == "text" {
            self.push_text(json["text"].as_str().ok_or_else(|| invalid("a text node has no `text`"))?, marks);
            return Ok(());
        }
        let start = self.chars.len();
        self.chars.push(if schema.is_line_break(kind) { MARKER } else { OBJECT });
        let edit_start = json.as_object_mut().and_then(|fields| fields.remove("editStart")?.as_u64());
        let edit_start = edit_start.map(|count| count as usize);
        self.runs.push(Run {
            range: start..start + 1,
            marks,
            node: Some(InlineNode::first_json(json)),
            edit_start,
        });
        Ok(())
    }

    pub(super) fn push_text(&mut self, text: &str, marks: Arc<[InlineMark]>) {
        if text.is_empty() {
            return;
        }
        let start = self.chars.len();
        self.chars.reserve(text.len());
        self.chars.extend(text.chars());
        let node = text.contains(MARKER).then(|| LITERAL.to_owned());
        self.runs.push(Run { range: start..self.chars.len(), marks, node, edit_start: None });
    }

    pub(super) fn text(&self, range: Range<usize>) -> String {
        self.chars[range].iter().collect()
    }
}

pub(super) fn type_of(node: &Json) -> Result<&str, BlocksError> {
    node[TYPE].as_str().filter(|kind| !kind.is_empty()).ok_or_else(|| invalid("a node or mark has no `type`"))
}

/// The list in a field, which may be missing.
pub(super) fn list_in<'a>(node: &'a Json, field: &str) -> Result<&'a [Json], BlocksError> {
    match &node[field] {
        Json::Null => Ok(&[]),
        Json::Array(items) => Ok(items),
        _ => Err(invalid(format!("`{field}` is not a list"))),
    }
}

/// The marks of a node whose placeholders are restored.
pub(super) fn parse_marks(node: &Json, schema: &Schema) -> Result<Arc<[InlineMark]>, BlocksError> {
    let given = list_in(node, MARKS)?;
    let mut marks: Vec<InlineMark> = Vec::new();
    for mark in given {
        let kind = type_of(mark)?;
        if kind.starts_with('$') {
            return Err(invalid(format!("the mark {kind:?} starts with `$`, which is reserved")));
        }
        // A placeholder has the key and the value as they were stored. It gives way to a mark that the user has set.
        if let Some(Ok(Value::Scalar(value))) = mark.get("stored").map(Value::from_json) {
            if marks.iter().all(|other| other.key != kind) {
                marks.push(InlineMark { key: kind.to_owned(), value });
            }
            continue;
        }
        let of_type = given.iter().filter(|other| other[TYPE] == kind && other.get("stored").is_none());
        let overlaps = schema.overlaps(kind) || of_type.count() > 1;
        marks.push(InlineMark::new(kind, mark[ATTRS].as_object().cloned().unwrap_or_default(), overlaps));
    }
    Ok(marks.into())
}

/// Appends the nodes for a run of stored characters.
pub(super) fn push_json(nodes: &mut Vec<Json>, text: &str, attributes: &[(&str, Cow<'_, Scalar>)]) {
    let mark = |(key, value): &(&str, Cow<'_, Scalar>)| match attrs_of(key, value) {
        attrs if attrs.is_empty() => json!({ TYPE: split_key(key).0 }),
        attrs => json!({ TYPE: split_key(key).0, ATTRS: attrs }),
    };
    let is_mark = |(key, value): &&(&str, Cow<'_, Scalar>)| *key != NODE && **value != Scalar::Bool(false);
    let marks: Vec<Json> = attributes.iter().filter(is_mark).map(mark).collect();
    let inline = attributes.iter().find_map(|(key, value)| match (*key, &**value) {
        (NODE, Scalar::Str(json)) => serde_json::from_str::<Json>(json).ok(),
        _ => None,
    });
    let inline = inline.filter(|node| type_of(node).is_ok_and(|kind| kind != "text"));
    let marks = if marks.is_empty() { Json::Null } else { marks.into() };
    let mut push = |mut node: Json| {
        let continued = nodes.last_mut().filter(|last| last[TYPE] == "text" && last[MARKS] == marks);
        if let (Some(Json::String(previous)), Some(more)) =
            (continued.and_then(|last| last.get_mut("text")), node["text"].as_str())
        {
            return previous.push_str(more);
        }
        if !marks.is_null() {
            node[MARKS] = marks.clone();
        }
        nodes.push(node);
    };
    match inline {
        None => push(json!({ TYPE: "text", "text": text })),
        Some(node) => text.chars().for_each(|character| match character {
            MARKER | OBJECT => push(node.clone()),
            other => push(json!({ TYPE: "text", "text": other.to_string() })),
        }),
    }
}
