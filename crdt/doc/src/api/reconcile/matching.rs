//! Decides which element of a new list continues which element of the old one, and which of them have to move.
//!
//! A wrong match costs extra edits but never gives a wrong result, because each matched pair is reconciled.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::discriminant;

use crdt_core::util::sort::LeanCollect;

use super::diff::{Hunk, hunks};
use crate::convert::node::{ListKind, Node};
use crate::value::{Scalar, Value};

/// The field that identifies an element if the shape names none.
const DEFAULT_KEY: &str = "id";

/// The most pairs of changed elements that are compared in one hunk. Larger hunks are matched by position.
const MAX_COMPARISONS: usize = 40_000;

/// For each new element, the index of the old element that it continues.
pub(super) type Sources = Vec<Option<usize>>;

/// Where an element of a new list comes from; see [`match_elements`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum ElementMatch {
    /// It continues no old element.
    New,
    /// It continues the old element with this index, which can stay where it is.
    Kept(usize),
    /// It continues the old element with this index, which has to move.
    Moved(usize),
}

/// Matches each element of `new` with one of `old`, as [`reconcile`](crate::MapMut::reconcile) does: by
/// their field `id` if all have one, and otherwise by a diff. Matched elements need not be equal, but both are
/// maps, lists or plain values.
///
/// ```
/// use crdt::doc::ElementMatch::{Kept, Moved, New};
/// use crdt::doc::{Value, match_elements};
/// let (old, new) = (["a", "b", "c"].map(Value::from), ["c", "a", "b", "d"].map(Value::from));
/// assert_eq!(match_elements(&old, &new), [Moved(2), Kept(0), Kept(1), New]);
/// ```
pub fn match_elements(old: &[Value], new: &[Value]) -> Vec<ElementMatch> {
    let nodes: Vec<Node> = new.iter().map(Node::of_value).collect();
    let mut sources = sources(old, &nodes, &ListKind::Sequence);
    for (source, new) in sources.iter_mut().zip(new) {
        source.take_if(|from| discriminant(&old[*from]) != discriminant(new));
    }
    let matched = |(source, stays): (&Option<usize>, bool)| match source {
        None => ElementMatch::New,
        Some(from) if stays => ElementMatch::Kept(*from),
        Some(from) => ElementMatch::Moved(*from),
    };
    sources.iter().zip(staying(&sources)).map(matched).collect()
}

pub(super) fn sources(old: &[Value], new: &[Node], kind: &ListKind) -> Sources {
    let all_have_ids = || {
        new.iter().all(|item| new_key(item, DEFAULT_KEY).is_some())
            && old.iter().any(|item| old_key(item, DEFAULT_KEY).is_some())
    };
    match kind {
        ListKind::Tuple => (0..new.len()).map(|index| (index < old.len()).then_some(index)).collect(),
        ListKind::Keyed(field) => by_key(old, new, field),
        _ if all_have_ids() => by_key(old, new, DEFAULT_KEY),
        _ => by_content(&Vec::from_iter(old), &Vec::from_iter(new)),
    }
}

fn old_key<'a>(item: &'a Value, field: &str) -> Option<&'a Scalar> {
    item.as_map()?.get(field)?.as_scalar()
}

fn new_key<'a>(item: &'a Node, field: &str) -> Option<&'a Scalar> {
    item.field(field)?.as_scalar()
}

/// Concurrent insertions can give several elements the same key. Those are told apart by their content.
fn by_key(old: &[Value], new: &[Node], field: &str) -> Sources {
    let mut groups: BTreeMap<Option<&Scalar>, (Vec<usize>, Vec<usize>)> = BTreeMap::new();
    for (index, item) in old.iter().enumerate() {
        groups.entry(old_key(item, field)).or_default().0.push(index);
    }
    for (index, item) in new.iter().enumerate() {
        groups.entry(new_key(item, field)).or_default().1.push(index);
    }
    let mut sources = vec![None; new.len()];
    for (from, to) in groups.values() {
        match (&from[..], &to[..]) {
            ([], _) | (_, []) => {}
            ([from], [to]) => sources[*to] = Some(*from),
            _ => {
                let within = by_content(&select(old, from), &select(new, to));
                for (to, source) in to.iter().zip(within) {
                    sources[*to] = source.map(|source| from[source]);
                }
            }
        }
    }
    sources
}

fn select<'a, T>(items: &'a [T], indices: &[usize]) -> Vec<&'a T> {
    indices.iter().map(|index| &items[*index]).collect()
}

/// Matches equal elements by a diff, then equal elements that have moved, and then the changed elements within
/// each hunk.
fn by_content(old: &[&Value], new: &[&Node]) -> Sources {
    let hashes = Hashes::for_nodes(new);
    let old_hashes: Vec<u64> = old.iter().map(|item| hashes.of_value(item)).collect();
    let new_hashes: Vec<u64> = new.iter().map(|item| Hashes::of_node(item)).collect();
    let hunks = hunks(&old_hashes, &new_hashes);

    let mut sources = Vec::with_capacity(new.len());
    let mut next_old = 0;
    for hunk in &hunks {
        sources.extend((next_old..hunk.old.start).map(Some));
        sources.resize(hunk.new.end, None);
        next_old = hunk.old.end;
    }
    sources.extend((next_old..old.len()).map(Some));

    let mut unmatched: BTreeMap<u64, VecDeque<usize>> = BTreeMap::new();
    for index in hunks.iter().flat_map(|hunk| hunk.old.clone()) {
        unmatched.entry(old_hashes[index]).or_default().push_back(index);
    }
    for index in hunks.iter().flat_map(|hunk| hunk.new.clone()) {
        sources[index] = unmatched.get_mut(&new_hashes[index]).and_then(VecDeque::pop_front);
    }

    let unmatched: BTreeSet<usize> = unmatched.into_values().flatten().lean_collect();
    for Hunk { old: old_range, new: new_range } in hunks {
        let from: Vec<usize> = unmatched.range(old_range).copied().collect();
        let to: Vec<usize> = new_range.filter(|index| sources[*index].is_none()).collect();
        let old_parts: Vec<_> = from.iter().map(|index| hashes.parts_of_value(old[*index])).collect();
        let new_parts: Vec<_> = to.iter().map(|index| Hashes::parts_of_node(new[*index])).collect();
        for (i, j) in most_similar(&old_parts, &new_parts) {
            sources[to[j]] = Some(from[i]);
        }
    }
    sources
}

/// Pairs old and new elements in order, so that the pairs share as many parts as possible.
fn most_similar(old: &[BTreeSet<u64>], new: &[BTreeSet<u64>]) -> Vec<(usize, usize)> {
    if old.len().saturating_mul(new.len()) > MAX_COMPARISONS {
        return (0..old.len()).zip(0..new.len()).collect();
    }
    let score = |i: usize, j: usize| 1 + 2 * old[i].intersection(&new[j]).count();
    // `best[i][j]` is the highest total score for `old[i..]` and `new[j..]`.
    let mut best = vec![vec![0; new.len() + 1]; old.len() + 1];
    for i in (0..old.len()).rev() {
        for j in (0..new.len()).rev() {
            best[i][j] = (score(i, j) + best[i + 1][j + 1]).max(best[i + 1][j]).max(best[i][j + 1]);
        }
    }
    let (mut pairs, mut i, mut j) = (Vec::new(), 0, 0);
    while i < old.len() && j < new.len() {
        if best[i][j] == score(i, j) + best[i + 1][j + 1] {
            pairs.push((i, j));
            (i, j) = (i + 1, j + 1);
        } else if best[i][j] == best[i + 1][j] {
            i += 1;
        } else {
            j += 1;
        }
    }
    pairs
}

/// Hashes that are equal for an old element and a new one with the same content. They leave out the keys that
/// no new element has, so that fields which a struct does not know make no difference.
struct Hashes<'a> {
    known_keys: BTreeSet<&'a str>,
}

impl<'a> Hashes<'a> {
    fn for_nodes(nodes: &[&'a Node]) -> Self {
        let (mut known_keys, mut pending) = (BTreeSet::new(), nodes.to_vec());
        while let Some(node) = pending.pop() {
            match node {
                Node::Scalar(..) => {}
                Node::List(items, _) => pending.extend(items),
                Node::Map(entries, ..) => {
                    known_keys.extend(entries.keys().map(String::as_str));
                    pending.extend(entries.values());
                }
            }
        }
        Hashes { known_keys }
    }

    fn of_value(&self, value: &Value) -> u64 {
        match value {
            Value::Scalar(scalar) => hash_scalar(scalar),
            Value::List(items) => hash(items.iter().map(|item| self.of_value(item)).collect::<Vec<_>>()),
            Value::Map(_) => hash(("map", self.parts_of_value(value))),
        }
    }

    fn of_node(node: &Node) -> u64 {
        match node {
            Node::Scalar(scalar, _) => hash_scalar(scalar),
            Node::List(items, _) => hash(items.iter().map(Self::of_node).collect::<Vec<_>>()),
            Node::Map(..) => hash(("map", Self::parts_of_node(node))),
        }
    }

    /// The hashes of the entries of a map, the elements of a list, or the words of a string.
    fn parts_of_value(&self, value: &Value) -> BTreeSet<u64> {
        match value {
            Value::Scalar(scalar) => words(scalar),
            Value::List(items) => items.iter().map(|item| self.of_value(item)).collect(),
            Value::Map(entries) => {
                let known = entries.iter().filter(|(key, _)| self.known_keys.contains(key.as_str()));
                known.map(|(key, entry)| hash((key, self.of_value(entry)))).collect()
            }
        }
    }

    fn parts_of_node(node: &Node) -> BTreeSet<u64> {
        match node {
            Node::Scalar(scalar, _) => words(scalar),
            Node::List(items, _) => items.iter().map(Self::of_node).collect(),
            Node::Map(entries, ..) => {
                entries.iter().map(|(key, entry)| hash((key, Self::of_node(entry)))).collect()
            }
        }
    }
}

fn words(scalar: &Scalar) -> BTreeSet<u64> {
    match scalar {
        Scalar::Str(text) => text.split_whitespace().map(hash).collect(),
        _ => BTreeSet::new(),
    }
}

fn hash_scalar(scalar: &Scalar) -> u64 {
    match scalar {
        Scalar::Null => hash(0_u8),
        Scalar::Bool(b) => hash((1_u8, b)),
        Scalar::Int(n) => hash((2_u8, n)),
        Scalar::Float(x) => hash((3_u8, (!x.is_nan()).then(|| x.to_bits()))),
        Scalar::Str(s) => hash((4_u8, s)),
        Scalar::Bytes(bytes) => hash((5_u8, bytes)),
    }
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// For each new element, whether it can stay where it is. These elements form a longest increasing subsequence
/// of the sources, so the others take the fewest moves.
pub(super) fn staying(sources: &[Option<usize>]) -> Vec<bool> {
    // `ends[k]` is the element with the lowest source that ends a subsequence of `k + 1` elements.
    let mut ends: Vec<usize> = Vec::new();
    let mut previous = vec![None; sources.len()];
    for (index, source) in sources.iter().enumerate().filter(|(_, source)| source.is_some()) {
        let len = ends.partition_point(|end| sources[*end] < *source);
        previous[index] = ends[..len].last().copied();
        match ends.get_mut(len) {
            Some(end) => *end = index,
            None => ends.push(index),
        }
    }
    let mut stays = vec![false; sources.len()];
    for index in std::iter::successors(ends.last().copied(), |index| previous[*index]) {
        stays[index] = true;
    }
    stays
}
