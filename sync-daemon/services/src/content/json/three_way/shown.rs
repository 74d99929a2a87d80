//! [`Shown`]: one version of a document, in which each part says what it is.
//!
//! JSON alone cannot tell a counter from a number, or a formatted text from an app's list of chat messages. So each version
//! is converted once, by asking the document, and the other steps only match on the result.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::rc::Rc;

use crdt::doc::Value;
use json_patch::jsonptr::PointerBuf;

use super::letters::plain_text;
use super::lines;

pub(super) type Part = Rc<Shown>;

pub(in crate::content::json) struct Shown {
    hash: u64,
    content: Content,
}

pub(super) enum Content {
    Plain(Value),
    Counter(i64),
    Map(BTreeMap<String, Part>),
    List(Vec<Part>, ListKind),
    /// A string, runs or a ProseMirror document. It is [split into lines](lines::split) only if both sides have changed it.
    Text(Value),
    Block(Block),
    /// The runs of one line.
    Words(Vec<Value>),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ListKind {
    Data,
    /// A set, a log or a tree, whose order no writer chooses.
    Unordered,
    Lines,
    Rows,
    Cells,
}

/// A line of a text, or a table, a row or a cell.
#[derive(Clone)]
pub(super) struct Block {
    /// The lists, items and quotes around it. A page is a flat list of lines, so indenting one changes only this.
    pub(super) within: Vec<Container>,
    /// If it is only [a piece](super::cuts) of the previous line, the spaces that join it to that.
    pub(super) joint: Option<Vec<Value>>,
    /// Its type and attributes.
    pub(super) head: Part,
    pub(super) content: Part,
    /// The JSON pointer of a ProseMirror node within its text.
    pub(super) path: String,
    /// Its number, in a text with several lines that has no nodes.
    pub(super) line: Option<usize>,
}

#[derive(Clone, PartialEq)]
pub(super) struct Container {
    pub(super) head: Value,
    /// Whether it starts here, even if the previous line is in an equal one.
    pub(super) is_new: bool,
}

/// What a document knows of the value at a JSON pointer, beyond its two views.
pub(in crate::content::json) trait Types {
    fn is_counter(&self, path: &str) -> bool;

    fn is_unordered(&self, path: &str) -> bool;
}

impl PartialEq for Shown {
    fn eq(&self, other: &Self) -> bool {
        self.hash == other.hash
    }
}

pub(super) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl Shown {
    pub(super) fn new(content: Content) -> Part {
        let hash = match &content {
            // A number that becomes a counter, or a string that becomes a text, has not changed.
            Content::Plain(value) | Content::Text(value) => hash(value.to_string()),
            Content::Counter(number) => hash(number.to_string()),
            Content::Map(entries) => {
                hash(('{', Vec::from_iter(entries.iter().map(|(key, it)| (key, it.hash)))))
            }
            Content::List(elements, _) => hash(('[', Vec::from_iter(elements.iter().map(|it| it.hash)))),
            Content::Words(runs) => hash(Vec::from_iter(runs.iter().map(Value::to_string))),
            Content::Block(block) => {
                let within = Vec::from_iter(block.within.iter().map(|it| (it.head.to_string(), it.is_new)));
                hash((within, block.joint.is_some(), block.head.hash, block.content.hash))
            }
        };
        Rc::new(Shown { hash, content })
    }

    /// A value without texts and counters, such as the attributes of a block.
    pub(super) fn data(value: &Value) -> Part {
        Shown::new(match value {
            Value::Scalar(_) => Content::Plain(value.clone()),
            Value::List(elements) => {
                Content::List(elements.iter().map(Shown::data).collect(), ListKind::Data)
            }
            Value::Map(entries) => {
                Content::Map(entries.iter().map(|(key, it)| (key.clone(), Shown::data(it))).collect())
            }
        })
    }

    /// A document, from its plain view and its rich one. They differ just where it has a formatted text.
    pub(in crate::content::json) fn of(plain: &Value, rich: Value, types: &dyn Types) -> Part {
        Shown::at(&mut PointerBuf::new(), Some(plain), rich, types)
    }

    /// `plain` is `None` inside a Yjs type whose two views have different keys.
    fn at(path: &mut PointerBuf, plain: Option<&Value>, rich: Value, types: &dyn Types) -> Part {
        let plain_has = |key: &str| plain.and_then(Value::as_map).is_some_and(|map| map.contains_key(key));
        let content = match rich {
            Value::Scalar(_) if rich.as_str().is_some() => Content::Text(rich),
            Value::Scalar(_) => match rich.as_i64().filter(|_| types.is_counter(path.as_str())) {
                Some(number) => Content::Counter(number),
                None => Content::Plain(rich),
            },
            Value::List(_) if plain.is_some_and(|plain| plain.as_list().is_none()) => Content::Text(rich),
            Value::List(elements) => {
                let mut parts = Vec::with_capacity(elements.len());
                for (index, element) in elements.into_iter().enumerate() {
                    path.push_back(index);
                    parts.push(Shown::at(
                        path,
                        plain.and_then(|it| it.as_list()?.get(index)),
                        element,
                        types,
                    ));
                    path.pop_back();
                }
                let is_unordered = types.is_unordered(path.as_str());
                Content::List(parts, if is_unordered { ListKind::Unordered } else { ListKind::Data })
            }
            Value::Map(ref node)
                if node.contains_key("content") && plain.is_some() && !plain_has("content") =>
            {
                Content::Text(rich)
            }
            Value::Map(entries) => {
                let mut parts = BTreeMap::new();
                for (key, entry) in entries {
                    // The plain view has neither the labels of Yjs's typed view, nor the `delta` of a text with attributes.
                    let is_label = key.starts_with('$') && !plain_has(&key);
                    let is_delta = key == "delta" && plain.is_some() && !plain_has(&key);
                    let inner = if is_label { plain } else { plain.and_then(|it| it.as_map()?.get(&key)) };
                    path.push_back(&key);
                    let part = if is_delta {
                        Shown::new(Content::Text(entry))
                    } else {
                        Shown::at(path, inner, entry, types)
                    };
                    path.pop_back();
                    parts.insert(key, part);
                }
                Content::Map(parts)
            }
        };
        Shown::new(content)
    }

    pub(super) fn content(&self) -> &Content {
        &self.content
    }

    /// A number that is equal for equal parts.
    pub(super) fn digest(&self) -> u64 {
        self.hash
    }

    pub(super) fn as_block(&self) -> Option<&Block> {
        if let Content::Block(block) = &self.content { Some(block) } else { None }
    }

    pub(super) fn as_words(&self) -> Option<&[Value]> {
        if let Content::Words(runs) = &self.content { Some(runs) } else { None }
    }

    /// The elements of a list, the rows of a table or the cells of a row.
    pub(super) fn elements(&self) -> &[Part] {
        match &self.content {
            Content::List(elements, _) => elements,
            Content::Block(block) => block.content.elements(),
            _ => &[],
        }
    }

    /// The part in the rich view.
    pub(super) fn to_value(&self) -> Value {
        match &self.content {
            Content::Plain(value) | Content::Text(value) => value.clone(),
            Content::Counter(number) => (*number).into(),
            Content::Map(entries) => {
                Value::map_of(entries.iter().map(|(key, it)| (key.clone(), it.to_value())))
            }
            Content::List(blocks, ListKind::Lines) => Value::List(lines::nest(blocks, 0)),
            Content::List(elements, _) => Value::List(elements.iter().map(|it| it.to_value()).collect()),
            Content::Words(runs) => Value::List(runs.clone()),
            Content::Block(block) => lines::with_content(block.head.to_value(), block.content.to_value()),
        }
    }

    /// The characters of a text, a line for each block or element, or else the JSON of a value.
    pub(super) fn readable(&self) -> String {
        let joined = |parts: &[Part]| Vec::from_iter(parts.iter().map(|it| it.readable())).join("\n");
        match &self.content {
            Content::Text(text) => text.as_str().map_or_else(|| joined(&lines::split(text).1), str::to_owned),
            Content::List(elements, _) => joined(elements),
            Content::Block(block) => block.content.readable(),
            Content::Words(runs) => plain_text(runs),
            Content::Plain(value) => value.as_str().map_or_else(|| value.to_string(), str::to_owned),
            Content::Counter(_) | Content::Map(_) => self.to_value().to_string(),
        }
    }
}
