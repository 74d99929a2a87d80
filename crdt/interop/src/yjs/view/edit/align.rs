//! Decides which child of a new sequence continues which child of the old one.
//!
//! Equal children are matched first, and then those that resemble each other. Texts and XML elements that are left
//! over continue the old ones of their kind between the same neighbours, so that a caret stays in a rewritten paragraph.

use std::collections::{BTreeMap, VecDeque};

use crdt_doc::{ElementMatch, Value, match_elements};

use super::super::tree::Class;
use super::input::{self, field};
use super::plain::canonical;

/// The kind of texts. That of an element is its name in angle brackets.
const TEXT: &str = "text";

/// What is compared of a child.
pub(super) struct Child {
    /// Its canonical JSON.
    json: String,
    /// The canonical JSON of its plain view, if that is different.
    plain: Option<String>,
    /// Its content without formatting. `None` for an empty paragraph and the like, which says nothing about its
    /// neighbours.
    gist: Option<Value>,
    kind: Option<String>,
}

impl Child {
    /// An element of an array, or an embed.
    pub(super) fn value(value: &Value, plain: Option<&Value>) -> Self {
        let (value, _) = input::demand(value);
        let kind = is_text(value).then(|| TEXT.to_owned());
        Child { json: canonical(value), plain: plain.map(canonical), gist: Some(unformatted(value)), kind }
    }

    /// A ProseMirror node, or an array of adjacent text nodes.
    pub(super) fn node(node: &Value) -> Self {
        let kind = match node {
            Value::List(_) => TEXT.to_owned(),
            _ => format!("<{}>", input::type_of(node).unwrap_or_default()),
        };
        let (node, mut text) = (without_defaults(node), String::new());
        collect_text(&node, &mut text);
        let is_blank =
            node.as_map().is_some_and(|fields| fields.len() == 1) || node == Value::List(Vec::new());
        let gist = if text.is_empty() { Value::from(kind.clone().into_bytes()) } else { text.into() };
        Child { json: canonical(&node), plain: None, gist: (!is_blank).then_some(gist), kind: Some(kind) }
    }
}

/// Matches children by their content.
pub(super) fn by_content(old: &[Child], new: &[Child]) -> Vec<ElementMatch> {
    if old.is_empty() {
        return vec![ElementMatch::New; new.len()];
    }
    let token = |side: u8, index: usize| Value::from([&[0xff, side][..], &index.to_le_bytes()].concat());
    let mut numbers = BTreeMap::new();
    let mut old_keys = Vec::new();
    for (index, child) in old.iter().enumerate() {
        let number = *numbers.entry(&child.json).or_insert(index);
        old_keys.push(if child.gist.is_some() { token(0, number) } else { token(1, index) });
        child.plain.iter().for_each(|plain| _ = numbers.entry(plain).or_insert(number));
    }
    let key = |(index, child): (usize, &Child)| match numbers.get(&child.json) {
        Some(number) if child.gist.is_some() => token(0, *number),
        _ => token(2, index),
    };
    let mut new_keys: Vec<Value> = new.iter().enumerate().map(key).collect();

    // For the second round, each pair of equal children gets a token of its own, and the others show their content.
    let equal = match_elements(&old_keys, &new_keys);
    for (key, child) in old_keys.iter_mut().zip(old).chain(new_keys.iter_mut().zip(new)) {
        child.gist.iter().for_each(|gist| key.clone_from(gist));
    }
    for (to, matched) in equal.into_iter().enumerate() {
        if let Some(from) = source(matched) {
            (old_keys[from], new_keys[to]) = (token(3, from), token(3, from));
        }
    }
    let mut matches = match_elements(&old_keys, &new_keys);
    for (matched, child) in matches.iter_mut().zip(new) {
        let kinds = source(*matched).and_then(|from| old[from].kind.as_ref()).zip(child.kind.as_ref());
        if kinds.is_some_and(|(old, new)| old != new) {
            *matched = ElementMatch::New;
        }
    }
    fill_gaps(old, new, &mut matches, |child| child.gist.is_none().then_some(&*child.json));
    fill_gaps(old, new, &mut matches, |child| child.kind.as_deref());
    matches
}

/// Matches children by their known `sources`, which ascend. If `has_text_nodes`, the sources say nothing about texts.
pub(super) fn by_sources(
    old: &[Child],
    new: &[Child],
    sources: impl Iterator<Item = Option<usize>>,
    has_text_nodes: bool,
) -> Vec<ElementMatch> {
    let mut matches: Vec<_> =
        sources.map(|source| source.map_or(ElementMatch::New, ElementMatch::Kept)).collect();
    if has_text_nodes {
        fill_gaps(old, new, &mut matches, |child| child.kind.as_deref().filter(|kind| *kind == TEXT));
    }
    matches
}

pub(super) fn source(matched: ElementMatch) -> Option<usize> {
    if let ElementMatch::Kept(from) | ElementMatch::Moved(from) = matched { Some(from) } else { None }
}

/// Pairs, in order, the unmatched children that have the same key and lie between the same kept ones.
fn fill_gaps(old: &[Child], new: &[Child], matches: &mut [ElementMatch], key: fn(&Child) -> Option<&str>) {
    let mut is_free = vec![true; old.len()];
    matches.iter().filter_map(|matched| source(*matched)).for_each(|from| is_free[from] = false);
    let kept = |(to, matched): (usize, &ElementMatch)| {
        if let ElementMatch::Kept(from) = matched { Some((*from, to)) } else { None }
    };
    let ends: Vec<_> = matches.iter().enumerate().filter_map(kept).chain([(old.len(), new.len())]).collect();
    let (mut next, mut new_start) = (0, 0);
    for (old_end, new_end) in ends {
        let mut free: BTreeMap<&str, VecDeque<usize>> = BTreeMap::new();
        for from in (next..old_end).filter(|from| is_free[*from]) {
            key(&old[from]).into_iter().for_each(|key| free.entry(key).or_default().push_back(from));
        }
        for to in new_start..new_end {
            let queue =
                key(&new[to]).filter(|_| matches[to] == ElementMatch::New).and_then(|key| free.get_mut(key));
            if let Some(from) =
                queue.and_then(|it| std::iter::from_fn(|| it.pop_front()).find(|from| *from >= next))
            {
                matches[to] = ElementMatch::Kept(from);
                next = from + 1;
            }
        }
        (next, new_start) = (old_end + 1, new_end + 1);
    }
}

fn is_text(value: &Value) -> bool {
    matches!(input::class_of(value), Some(Class::Text | Class::XmlText))
}

/// A value with the characters of each text in place of its delta.
fn unformatted(value: &Value) -> Value {
    match input::demand(value).0 {
        text if is_text(text) => {
            let mut characters = String::new();
            collect_text(text, &mut characters);
            characters.into()
        }
        Value::List(items) => Value::List(items.iter().map(unformatted).collect()),
        Value::Map(entries) => {
            Value::Map(entries.iter().map(|(key, it)| (key.clone(), unformatted(it))).collect())
        }
        scalar => scalar.clone(),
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
            Value::Map(fields.filter(|(_, field)| !is_empty(field)).collect())
        }
    }
}
