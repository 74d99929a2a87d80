//! Decides which child of a new sequence continues which child of the old one.
//!
//! Equal children are matched first, and then those that resemble each other. Texts and XML elements that are left
//! over continue the old ones of their kind between the same neighbours, so that a caret stays in a rewritten paragraph.

use std::collections::VecDeque;

use crdt_core::util::sorted::{SortedMap, SortedSet};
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

    /// The words of a text or a node.
    fn words(&self) -> SortedSet<String> {
        let text =
            self.gist.as_ref().filter(|_| self.kind.is_some()).and_then(Value::as_str).unwrap_or_default();
        text.split(|c: char| !c.is_alphanumeric())
            .filter(|word| !word.is_empty())
            .map(str::to_lowercase)
            .collect()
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
    let mut numbers = SortedMap::new();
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
    pair_by_words(old, new, &mut matches);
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

/// The indexes of the unmatched old and new children between each two kept ones, where both sides have some.
fn gaps(old_len: usize, matches: &[ElementMatch]) -> Vec<[Vec<usize>; 2]> {
    let mut is_free = vec![true; old_len];
    matches.iter().filter_map(|matched| source(*matched)).for_each(|from| is_free[from] = false);
    let (mut gaps, mut start, mut new) = (Vec::new(), 0, Vec::new());
    for (to, matched) in matches.iter().chain([&ElementMatch::Kept(old_len)]).enumerate() {
        match *matched {
            ElementMatch::New => new.push(to),
            ElementMatch::Kept(end) => {
                let gap = [(start..end).filter(|from| is_free[*from]).collect(), std::mem::take(&mut new)];
                gaps.extend(gap.iter().all(|side: &Vec<_>| !side.is_empty()).then_some(gap));
                start = end + 1;
            }
            _ => {}
        }
    }
    gaps
}

/// Pairs, in order, the children in each gap that have the same key.
fn fill_gaps(old: &[Child], new: &[Child], matches: &mut [ElementMatch], key: fn(&Child) -> Option<&str>) {
    for [before, after] in gaps(old.len(), matches) {
        let mut free: SortedMap<&str, VecDeque<usize>> = SortedMap::new();
        for from in before {
            key(&old[from]).into_iter().for_each(|key| free.entry(key).or_default().push_back(from));
        }
        let mut next = 0;
        for to in after {
            let Some(queue) = key(&new[to]).and_then(|key| free.get_mut(key)) else { continue };
            if let Some(from) = std::iter::from_fn(|| queue.pop_front()).find(|from| *from >= next) {
                matches[to] = ElementMatch::Kept(from);
                next = from + 1;
            }
        }
    }
}

/// Pairs two children in a gap if a quarter of the words of the shorter one are in both, and in no others there.
fn pair_by_words(old: &[Child], new: &[Child], matches: &mut [ElementMatch]) {
    for [before, after] in gaps(old.len(), matches) {
        let old_words: Vec<_> = before.iter().map(|from| old[*from].words()).collect();
        let new_words: Vec<_> = after.iter().map(|to| new[*to].words()).collect();
        let mut owners: SortedMap<&str, [Vec<usize>; 2]> = SortedMap::new();
        for (side, all) in [&old_words, &new_words].into_iter().enumerate() {
            for (nth, words) in all.iter().enumerate() {
                words.iter().for_each(|word| owners.entry(word).or_default()[side].push(nth));
            }
        }
        let mut votes: SortedMap<(usize, usize), usize> = SortedMap::new();
        for [olds, news] in owners.values() {
            if let ([from], [to]) = (&olds[..], &news[..]) {
                *votes.entry((*from, *to)).or_default() += 1;
            }
        }
        let mut best = vec![(0, -1); after.len()];
        for ((from, to), count) in votes {
            if old[before[from]].kind == new[after[to]].kind
                && 4 * count >= old_words[from].len().min(new_words[to].len())
            {
                best[to] = best[to].max((count, from as i64));
            }
        }
        // Of pairs that cross each other, this keeps as many as it can.
        let olds: Vec<_> = (0..before.len() as i64).map(Value::from).collect();
        let news: Vec<_> = best.into_iter().map(|(_, from)| Value::from(from)).collect();
        for (to, matched) in after.into_iter().zip(match_elements(&olds, &news)) {
            if let ElementMatch::Kept(from) = matched {
                matches[to] = ElementMatch::Kept(before[from]);
            }
        }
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
        Value::Map(entries) => Value::map_of(entries.iter().map(|(key, it)| (key.clone(), unformatted(it)))),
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
            Value::map_of(fields.filter(|(_, field)| !is_empty(field)))
        }
    }
}
