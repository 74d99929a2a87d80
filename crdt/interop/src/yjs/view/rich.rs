//! The rich view: texts are Quill deltas, and XML is the JSON of ProseMirror.
//!
//! The functions take their nodes by value and recurse in plain loops, to keep the stack small.

use crdt_doc::{Scalar, Value};

use std::collections::BTreeMap;

use super::super::YjsDoc;
use super::View;
use super::show::{map, parse};
use super::tree::{Class, Form, Marks, Node, Part};

/// The `type` of an XML fragment.
pub(super) const FRAGMENT: &str = "doc";

impl YjsDoc {
    pub(crate) fn rich_value(&self) -> Value {
        View::of(self).map_or_else(|| Scalar::Null.into(), |view| view.value_with(value))
    }
}

impl<'a> Node<'a> {
    /// The `type` of an element or a fragment.
    pub(super) fn type_name(&self) -> Option<&'a str> {
        match self.class {
            Class::XmlElement(name) => Some(name),
            Class::XmlFragment => Some(FRAGMENT),
            _ => None,
        }
    }

    /// Whether its parent shows it as text nodes.
    pub(super) fn is_inline_text(&self) -> bool {
        self.class == Class::XmlText
            && self.attrs.is_empty()
            && self.children.iter().all(|(part, _)| matches!(part, Part::Text(_)))
    }
}

fn value(node: Node<'_>) -> Value {
    match node.form {
        Form::Map => map(node.attrs, part),
        Form::List => {
            let mut elements = Vec::with_capacity(node.children.len());
            for (child, _) in node.children {
                elements.push(part(child));
            }
            Value::List(elements)
        }
        Form::Delta => delta(node.children),
        form => tagged(node, form),
    }
}

pub(super) fn part(part: Part<'_>) -> Value {
    match part {
        Part::Node(node) => value(node),
        // The two views differ only in how they show shared types.
        leaf => super::show::part(leaf),
    }
}

fn tagged(node: Node<'_>, form: Form) -> Value {
    let mut fields = BTreeMap::new();
    fields.extend(node.type_name().map(|name| ("type".to_owned(), name.into())));
    if !node.attrs.is_empty() {
        fields.insert("attrs".to_owned(), map(node.attrs, part));
    }
    if form == Form::Xml {
        let content = content(node.children);
        if !content.is_empty() || node.class == Class::XmlFragment {
            fields.insert("content".to_owned(), Value::List(content));
        }
    } else {
        fields.insert("delta".to_owned(), delta(node.children));
    }
    Value::Map(fields)
}

/// The `content` of an element with these children.
pub(super) fn content(children: Vec<(Part<'_>, Marks<'_>)>) -> Vec<Value> {
    let (mut content, mut runs) = (Vec::new(), Runs::default());
    for (child, _) in children {
        let child = match child {
            Part::Node(text) if text.is_inline_text() => {
                text.children.into_iter().for_each(|(run, marks)| runs.push(run, node_marks(&marks)));
                continue;
            }
            Part::Node(text) if text.form == Form::Delta => tagged(text, Form::Mixed),
            child => part(child),
        };
        content.extend(runs.drain().map(text_node));
        content.push(child);
    }
    content.extend(runs.drain().map(text_node));
    content
}

fn delta(children: Vec<(Part<'_>, Marks<'_>)>) -> Value {
    let (mut ops, mut runs) = (Vec::new(), Runs::default());
    for (child, marks) in children {
        let attributes = marks.iter().map(|(name, json)| ((*name).to_owned(), parse(json)));
        let attributes = (!marks.is_empty()).then(|| Value::map_of(attributes));
        if matches!(child, Part::Text(_)) {
            runs.push(child, attributes);
        } else {
            ops.extend(runs.drain().map(operation));
            ops.push(operation((part(child), attributes)));
        }
    }
    ops.extend(runs.drain().map(operation));
    Value::List(ops)
}

/// Joins adjacent characters that have equal marks, so that equal texts look the same however they were typed.
#[derive(Default)]
struct Runs(Vec<(String, Option<Value>)>);

impl Runs {
    fn push(&mut self, run: Part<'_>, marks: Option<Value>) {
        match (run, self.0.last_mut()) {
            (Part::Text(text), Some((last, last_marks))) if *last_marks == marks => last.push_str(&text),
            (Part::Text(text), _) => self.0.push((text, marks)),
            _ => {}
        }
    }

    fn drain(&mut self) -> impl Iterator<Item = (Value, Option<Value>)> {
        self.0.drain(..).map(|(text, marks)| (text.into(), marks))
    }
}

fn operation((insert, attributes): (Value, Option<Value>)) -> Value {
    object([("insert", Some(insert)), ("attributes", attributes)])
}

fn text_node((text, marks): (Value, Option<Value>)) -> Value {
    object([("type", Some("text".into())), ("text", Some(text)), ("marks", marks)])
}

/// The `marks` of a text node. ProseMirror stores an object for each; any other value is shown as `value`.
fn node_marks(marks: &Marks<'_>) -> Option<Value> {
    let mut named: Vec<_> = marks.iter().map(|(key, json)| (mark_type(key), *json)).collect();
    named.sort_unstable();
    let mark = |(name, json): (&str, &str)| {
        let detail = match parse(json) {
            Value::Map(attrs) => ("attrs", (!attrs.is_empty()).then_some(Value::Map(attrs))),
            value => ("value", Some(value)),
        };
        object([("type", Some(name.into())), detail])
    };
    (!named.is_empty()).then(|| Value::List(named.into_iter().map(mark).collect()))
}

/// The type of the mark under a key. y-prosemirror appends `--` and a hash to the types whose marks may overlap.
pub(super) fn mark_type(key: &str) -> &str {
    let is_hash = |hash: &str| {
        hash.len() == 8 && hash.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte))
    };
    key.rsplit_once("--").filter(|(_, hash)| is_hash(hash)).map_or(key, |(name, _)| name)
}

fn object<const N: usize>(fields: [(&str, Option<Value>); N]) -> Value {
    Value::map_of(fields.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))))
}
