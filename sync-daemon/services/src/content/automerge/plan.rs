//! The first step of a write: a [`Plan`] says which parts of the wanted value continue which parts of the present one.
//!
//! From `[{id: 1}, {id: 2, n: 0}]` to the JSON `[{id: 2, n: 5}, 7]`, it is
//! `List([Kept(1, Map([id: Keep, n: Put(5)])), New([7])])`. What a plan leaves out is deleted.

use std::mem::discriminant;

use automerge::{ObjId, ScalarValue, hydrate};
use crdt::doc::{ElementMatch, Value, match_elements};
use crdt::internal::sorted::SortedMap;

use super::node::{Content, Node, RichText};

/// What becomes of a value. It names no ids, so it also fits a copy of that value.
pub(in crate::content) enum Plan<'a> {
    Keep,
    Put(hydrate::Value),
    /// Like `Put`, with marks and blocks.
    PutCopy(&'a Node),
    Counter(i64),
    /// A text gets these characters, and keeps its formatting.
    Characters(&'a str),
    Text(&'a RichText),
    /// The entries are sorted by their keys.
    Map(Vec<(&'a String, Plan<'a>)>),
    List(Vec<Element<'a>>),
}

/// What comes next in the wanted list. The indices are those of the present list.
pub(in crate::content) enum Element<'a> {
    Kept(usize, Plan<'a>),
    Moved(usize, Plan<'a>),
    /// Adjacent new elements, which are inserted in one batch.
    New(Vec<hydrate::Value>),
    Copy(&'a Node),
}

/// The plan that turns `now` into a copy of `then`, with its types, marks and blocks.
pub(super) fn plan_copy<'a>(now: Option<&Node>, then: &'a Node) -> Plan<'a> {
    use ScalarValue::Counter;
    match (now.map(|now| &now.content), &then.content) {
        (Some(Content::Map(now)), Content::Map(then)) => {
            Plan::Map(then.iter().map(|(key, then)| (key, plan_copy(now.get(key), then))).collect())
        }
        (Some(Content::List(now)), Content::List(then)) => {
            let elements = sources(now, then).into_iter().zip(then).map(|(source, then)| match source {
                Some(from) => Element::Kept(from, plan_copy(Some(&now[from]), then)),
                None => Element::Copy(then),
            });
            Plan::List(elements.collect())
        }
        (Some(Content::Text(_)), Content::Text(then)) => Plan::Text(then),
        (Some(Content::Scalar(Counter(_))), Content::Scalar(Counter(then))) => Plan::Counter(then.into()),
        (Some(Content::Scalar(now)), Content::Scalar(then)) if is_same(now, then) => Plan::Keep,
        _ => Plan::PutCopy(then),
    }
}

pub(super) fn is_same(a: &ScalarValue, b: &ScalarValue) -> bool {
    a == b || matches!((a, b), (ScalarValue::F64(a), ScalarValue::F64(b)) if a.is_nan() && b.is_nan())
}

/// For each element of `then`, the element of `now` that continues it, in ascending order.
///
/// Elements with the same id match. An element that was overwritten, or deleted and restored, has a new id, so
/// those between two such matches are compared by their content.
fn sources(now: &[Node], then: &[Node]) -> Vec<Option<usize>> {
    let indices: SortedMap<&ObjId, usize> = now.iter().map(|node| &node.id).zip(0..).collect();
    let same_ids = then.iter().enumerate().filter_map(|(to, node)| Some((*indices.get(&node.id)?, to)));
    let mut sources = Vec::with_capacity(then.len() + 1);
    let mut next = 0;
    for (from, to) in same_ids.chain([(now.len(), then.len())]) {
        let Some(gap) = now.get(next..from) else { continue };
        let similar = similar(gap, &then[sources.len()..to]);
        sources.extend(similar.into_iter().map(|source| Some(next + source?)).chain([Some(from)]));
        next = from + 1;
    }
    sources.truncate(then.len());
    sources
}

/// Matches plain values and texts by a diff, and maps and lists only if they are equal. Otherwise concurrent edits
/// of one record would end up in another.
fn similar(now: &[Node], then: &[Node]) -> Vec<Option<usize>> {
    if now.is_empty() || then.is_empty() {
        return vec![None; then.len()];
    }
    let [old, new] = [now, then].map(|nodes| nodes.iter().map(Node::value).collect::<Vec<_>>());
    let source = |(to, matched): (usize, ElementMatch)| {
        let ElementMatch::Kept(from) = matched else { return None };
        let is_same_type = discriminant(&now[from].content) == discriminant(&then[to].content);
        (is_same_type && (matches!(new[to], Value::Scalar(_)) || old[from] == new[to])).then_some(from)
    };
    match_elements(&old, &new).into_iter().enumerate().map(source).collect()
}
