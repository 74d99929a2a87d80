//! Describes elements, embeds and nodes to the [matcher](match_passages), which decides what continues what.

use crdt_core::internal::sorted::SortedMap;
use crdt_doc::internal::{Passage, block_id, match_passages};
use crdt_doc::{ElementMatch, Value};

use super::super::tree::{Class, Part};
use super::super::typed::{GUID, Label, js_source};
use super::super::{rich, show};
use super::input::{self, Demand, field};
use super::plain::{are_same, canonical};

/// The kind of texts. That of an element is its name in angle brackets.
const TEXT: &str = "text";

/// Matches the elements of an array, or the embeds of a text.
pub(super) fn values(old: &[&Part<'_>], new: &[&Value]) -> Vec<ElementMatch> {
    if old.is_empty() || new.is_empty() {
        return vec![ElementMatch::New; new.len()];
    }
    let before: Vec<Passage> = old.iter().map(|part| value(&rich::part((*part).clone()))).collect();
    // The writer may have read the plain view, which shows a shared type in another form.
    let mut by_plain_form = SortedMap::new();
    for (part, passage) in old.iter().zip(&before) {
        by_plain_form.insert(passage.form.clone(), passage);
        if matches!(part, Part::Node(_)) {
            by_plain_form.entry(canonical(&show::part((*part).clone()))).or_insert(passage);
        }
    }
    let mut after = Vec::with_capacity(new.len());
    for wanted in new {
        let passage = value(wanted);
        after.push(by_plain_form.get(&passage.form).map_or(passage, |same| Passage::clone(same)));
    }
    match_passages(&before, &after, &[])
}

/// Matches the children of an element. Each is given as its nodes: one element, or adjacent text nodes.
pub(super) fn nodes(old: &[&[Value]], new: &[&[Value]]) -> Vec<ElementMatch> {
    // Most edits change few children, so those that are equal at both ends are not described at all.
    let is_same = |(old, new): &(&&[Value], &&[Value])| are_same(old, new);
    let head = old.iter().zip(new).take_while(is_same).count();
    let tail = old[head..].iter().rev().zip(new[head..].iter().rev()).take_while(is_same).count();
    let [before, after] = [old, new].map(|side| &side[head..side.len() - tail]);

    let mut matches: Vec<_> = (0..head).map(ElementMatch::Kept).collect();
    if before.is_empty() {
        matches.resize(head + after.len(), ElementMatch::New);
    } else {
        let [before, after] = [before, after].map(|side| Vec::from_iter(side.iter().map(|it| child(it))));
        for matched in match_passages(&before, &after, &[]) {
            matches.push(match matched {
                ElementMatch::Kept(from) => ElementMatch::Kept(head + from),
                ElementMatch::Moved(from) => ElementMatch::Moved(head + from),
                other => other,
            });
        }
    }
    matches.extend((old.len() - tail..old.len()).map(ElementMatch::Kept));
    matches
}

/// Like [`nodes`], where a JSON patch has told the `sources`. It may have replaced the text nodes of a text one by one,
/// so the texts without a source are still matched.
pub(super) fn nodes_from(old: &[&[Value]], new: &[&[Value]], sources: &[Option<usize>]) -> Vec<ElementMatch> {
    let is_text = |nodes: &[Value]| nodes.first().is_none_or(input::is_text_node);
    if !new.iter().zip(sources).any(|(nodes, source)| source.is_none() && is_text(nodes)) {
        return kept(sources);
    }
    let text = |nodes: &&[Value]| if is_text(nodes) { child(nodes) } else { Passage::default() };
    let [before, after] = [old, new].map(|side| Vec::from_iter(side.iter().map(text)));
    match_passages(&before, &after, sources)
}

/// The matches for sources that ascend.
pub(super) fn kept(sources: &[Option<usize>]) -> Vec<ElementMatch> {
    sources.iter().map(|source| source.map_or(ElementMatch::New, ElementMatch::Kept)).collect()
}

pub(super) fn source(matched: ElementMatch) -> Option<usize> {
    if let ElementMatch::Kept(from) | ElementMatch::Moved(from) = matched { Some(from) } else { None }
}

fn value(value: &Value) -> Passage {
    let value = without_labels(value);
    Passage {
        id: String::new(),
        kind: if is_text(&value) { TEXT.to_owned() } else { String::new() },
        form: canonical(&value),
        content: Some(unformatted(&value)),
    }
}

fn child(nodes: &[Value]) -> Passage {
    let (node, kind) = match nodes {
        [node] if !input::is_text_node(node) => {
            (without_labels(node), format!("<{}>", input::type_of(node).unwrap_or_default()))
        }
        texts => (Value::List(texts.to_vec()), TEXT.to_owned()),
    };
    let node = without_defaults(&node);
    let mut text = String::new();
    collect_text(&node, &mut text);

    let is_blank = match &node {
        Value::Map(fields) => fields.keys().all(|key| key == "type"),
        texts => texts.as_list().is_some_and(<[Value]>::is_empty),
    };
    // Nodes without text, such as images, are alike if they are of one type.
    let content = if text.is_empty() { Value::from(kind.clone().into_bytes()) } else { text.into() };
    let id = block_id(&node).map(canonical).unwrap_or_default();
    Passage { id, kind, form: canonical(&node), content: (!is_blank).then_some(content) }
}

fn is_text(value: &Value) -> bool {
    matches!(input::class_of(value), Some(Class::Text | Class::XmlText))
}

/// A value of the typed view as the rich view shows it.
fn without_labels(value: &Value) -> Value {
    let (value, demand) = input::demand(value);
    if let Some(js) = js_source(value) {
        return js.shown();
    }
    match value {
        _ if demand == Demand::Exactly(Label::Doc) => field(value, GUID).unwrap_or(value).clone(),
        Value::Scalar(_) => value.clone(),
        Value::List(items) => Value::List(items.iter().map(without_labels).collect()),
        Value::Map(entries) => {
            Value::map_of(entries.iter().map(|(key, it)| (key.clone(), without_labels(it))))
        }
    }
}

/// A value with the characters of each text in place of its delta.
fn unformatted(value: &Value) -> Value {
    match value {
        text if is_text(text) => {
            let mut characters = String::new();
            collect_text(text, &mut characters);
            characters.into()
        }
        Value::List(items) => Value::List(items.iter().map(unformatted).collect()),
        Value::Map(entries) => Value::map_of(entries.iter().map(|(key, it)| (key.clone(), unformatted(it)))),
        Value::Scalar(_) => value.clone(),
    }
}

/// Appends the characters of a delta or a node. A line ends each block.
fn collect_text(value: &Value, out: &mut String) {
    match value {
        Value::Scalar(_) => out.push_str(value.as_str().unwrap_or_default()),
        Value::List(items) => items.iter().for_each(|item| collect_text(item, out)),
        Value::Map(_) => {
            let inner =
                ["text", "insert", "ops", "delta", "content"].iter().filter_map(|key| field(value, key));
            inner.for_each(|inner| collect_text(inner, out));
            if field(value, "content").is_some() && !out.is_empty() && !out.ends_with('\n') {
                out.push('\n');
            }
        }
    }
}

/// A node without the null attributes and empty fields that editors write and Yjs does not store.
fn without_defaults(node: &Value) -> Value {
    let is_empty = |value: &Value| match value {
        Value::Scalar(_) => input::is_null(value),
        Value::List(items) => items.is_empty(),
        Value::Map(entries) => entries.is_empty(),
    };
    match node {
        Value::Scalar(_) => node.clone(),
        Value::List(items) => Value::List(items.iter().map(without_defaults).collect()),
        Value::Map(fields) => {
            let fields = fields.iter().map(|(key, field)| (key.clone(), without_defaults(field)));
            Value::map_of(fields.filter(|(_, field)| !is_empty(field)))
        }
    }
}
