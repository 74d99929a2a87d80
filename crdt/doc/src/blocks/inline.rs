//! The content of a block: its text, marks and inline nodes, in JSON and as characters with attributes.

use std::ops::Range;

use serde_json::{Map, Value as Json, json};

use super::error::{BlocksError, invalid};
use super::format::{ATTRS, LITERAL, MARKER, MARKS, NODE, OBJECT, TYPE};
use super::schema::Schema;
use crate::value::Scalar;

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
            if let Ok(json) = crate::Value::from(value.clone()).to_json() {
                attrs.insert("value".to_owned(), json);
            }
            attrs
        }
    }
}

impl InlineMark {
    /// Whether a stored attribute is this mark. The order of its attributes and those that are null do not count.
    pub(super) fn is_stored_as(&self, key: &str, value: &Scalar) -> bool {
        let set = |key, value| attrs_of(key, value).into_iter().filter(|(_, value)| !value.is_null());
        (self.key == key && self.value == *value)
            || split_key(&self.key).0 == split_key(key).0 && set(&self.key, &self.value).eq(set(key, value))
    }
}

/// Characters with equal marks, or one inline node.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) range: Range<usize>,
    pub(super) marks: Vec<InlineMark>,
    /// The value of `$node`, if the characters need one.
    pub(super) node: Option<String>,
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
            let (start, kind) = (content.chars.len(), type_of(json)?);
            let node = if kind == "text" {
                let text = json["text"].as_str().ok_or_else(|| invalid("a text node has no `text`"))?;
                content.chars.extend(text.chars());
                text.contains(MARKER).then(|| LITERAL.to_owned())
            } else {
                content.chars.push(if schema.is_line_break(kind) { MARKER } else { OBJECT });
                let fields = json.as_object().into_iter().flatten().filter(|(key, _)| *key != MARKS);
                let mut object = Map::new();
                for (key, value) in fields {
                    object.insert(key.clone(), value.clone());
                }
                Some(Json::Object(object).to_string())
            };
            if content.chars.len() > start {
                content.runs.push(Run {
                    range: start..content.chars.len(),
                    marks: parse_marks(json, schema)?,
                    node,
                });
            }
        }
        Ok(content)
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

fn parse_marks(node: &Json, schema: &Schema) -> Result<Vec<InlineMark>, BlocksError> {
    let marks = list_in(node, MARKS)?;
    let parse = |mark: &Json| {
        let kind = type_of(mark)?;
        if kind.starts_with('$') {
            return Err(invalid(format!("the mark {kind:?} starts with `$`, which is reserved")));
        }
        // A character has one value for each key, so marks of one type that may overlap need a key each.
        let overlaps = schema.overlaps(kind) || marks.iter().filter(|other| other[TYPE] == kind).count() > 1;
        Ok(match mark.get(ATTRS).filter(|attrs| attrs.as_object().is_some_and(|attrs| !attrs.is_empty())) {
            None => InlineMark { key: kind.to_owned(), value: true.into() },
            Some(attrs) if overlaps => InlineMark { key: format!("{kind}:{attrs}"), value: true.into() },
            Some(attrs) => InlineMark { key: kind.to_owned(), value: attrs.to_string().into() },
        })
    };
    marks.iter().map(parse).collect()
}

/// Appends the nodes for a run of stored characters.
pub(super) fn push_json(nodes: &mut Vec<Json>, text: &str, attributes: &[(&str, &Scalar)]) {
    let mark = |(key, value): &(&str, &Scalar)| match attrs_of(key, value) {
        attrs if attrs.is_empty() => json!({ TYPE: split_key(key).0 }),
        attrs => json!({ TYPE: split_key(key).0, ATTRS: attrs }),
    };
    let is_mark = |(key, value): &&(&str, &Scalar)| *key != NODE && **value != Scalar::Bool(false);
    let marks: Vec<Json> = attributes.iter().filter(is_mark).map(mark).collect();
    let inline = attributes.iter().find_map(|attribute| match attribute {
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
