//! Decides which element of a new list continues which element of the old one, and which of them have to move.
//!
//! Each matched pair is reconciled, so the list gets its new value with any matching. But concurrent edits follow
//! the matches, so a record that has nothing in common with an old one stays unmatched. The steps go from strong
//! evidence to weak, and each matches only what the earlier ones have left:
//!
//! 1. Elements with the same id.
//! 2. Equal elements.
//! 3. Elements that share a value which no other element has.
//! 4. Elements that resemble each other and lie between the same neighbours.
//! 5. For `update` and `reconcile`, elements that were assigned to the place of an old one (`assigned.rs`).
//!
//! No step compares all pairs of elements, so lists of every size take the same steps. `passages.rs` adds the steps
//! for the blocks of rich text.

mod assigned;
mod passages;

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::mem::discriminant;
use std::slice::from_ref;

use crdt_core::internal::sort::LeanSort;
use crdt_core::internal::sorted::SortedMap;

use super::diff::{hunks, longest_ascending};
use super::identity::{Identity, Ids, is_read_from};
use super::likeness::{Clue, Profile, Rank};
use crate::matching::ids::IdScope;
use crate::value::Value;
use crate::value::convert::node::{ListKind, Node};

pub use passages::{Passage, match_passages};

/// For each new element, the index of the old element that it continues.
pub(crate) type Sources = Vec<Option<usize>>;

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

/// Matches each element of `new` with one of `old`, as [`reconcile`](crate::MapMut::reconcile) does: by a field
/// such as `id`, `_id`, `uuid` or `key`, and otherwise by their content. Matched elements need not be equal, but
/// both are maps, lists or plain values. Strings are matched like texts, so similar ones continue each other.
/// Unlike `reconcile`, it matches no elements by their position alone.
///
/// ```
/// use crdt::doc::ElementMatch::{Kept, Moved, New};
/// use crdt::doc::{Value, match_elements};
/// let (old, new) = (["a", "b", "c"].map(Value::from), ["c", "a", "b", "d"].map(Value::from));
/// assert_eq!(match_elements(&old, &new), [Moved(2), Kept(0), Kept(1), New]);
/// ```
pub fn match_elements(old: &[Value], new: &[Value]) -> Vec<ElementMatch> {
    element_matches(old, new, None)
}

/// Like [`match_elements`], but the field `key` identifies the elements, as with [`Shape::key`](crate::Shape::key).
/// Elements that lack it are matched by their content.
///
/// ```
/// use crdt::doc::ElementMatch::{Kept, New};
/// use crdt::doc::{Value, match_elements_by};
/// let row = |sku: &str| Value::Map([("sku".into(), sku.into()), ("name".into(), "tea".into())].into());
/// assert_eq!(match_elements_by(&[row("a"), row("b")], &[row("c"), row("b")], "sku"), [New, Kept(1)]);
/// ```
pub fn match_elements_by(old: &[Value], new: &[Value], key: &str) -> Vec<ElementMatch> {
    element_matches(old, new, Some(key))
}

/// Whether `new` is another record than `old`, although the writer has put it into the same place. Without an id on
/// both sides, that place decides.
pub fn is_other_record(old: &Value, new: &Value, key: Option<&str>, is_element: bool) -> bool {
    let node = [Node::of_value(new)];
    let identity = Identity::new(&node);
    // Under a key, a map with one entry is more likely a collection than a variant, and `key` is a setting.
    let has = |record: &Value, field: &str| {
        record.as_map().is_some_and(|fields| fields.contains_key(field))
            || is_element && identity.id(record, field).is_some()
    };
    let usual = if is_element { IdScope::Collection } else { IdScope::Document }.fields();
    let has_ids = key.into_iter().chain(usual).any(|field| has(old, field) && has(new, field));
    has_ids && element_matches(from_ref(old), from_ref(new), key) == [ElementMatch::New]
}

fn element_matches(old: &[Value], new: &[Value], key: Option<&str>) -> Vec<ElementMatch> {
    let nodes: Vec<Node> = new.iter().map(Node::of_value).collect();
    let mut sources = Matcher::run(&Identity::new(&nodes), [old, new], key, true).sources;
    for (source, new) in sources.iter_mut().zip(new) {
        source.take_if(|from| discriminant(&old[*from]) != discriminant(new));
    }
    as_matches(&sources)
}

fn as_matches(sources: &[Option<usize>]) -> Vec<ElementMatch> {
    let matched = |(source, stays): (&Option<usize>, bool)| match source {
        None => ElementMatch::New,
        Some(from) if stays => ElementMatch::Kept(*from),
        Some(from) => ElementMatch::Moved(*from),
    };
    sources.iter().zip(staying(sources)).map(matched).collect()
}

pub(crate) fn sources(old: &[Value], new: &[Node], kind: &ListKind) -> Sources {
    let key = match kind {
        ListKind::Matched(sources) => return sources.clone(),
        ListKind::Tuple => return (0..new.len()).map(|index| (index < old.len()).then_some(index)).collect(),
        _ if old.is_empty() => return vec![None; new.len()],
        ListKind::Keyed(field) => Some(field.as_str()),
        ListKind::Unordered(key) => key.as_deref(),
        ListKind::Sequence | ListKind::Set | ListKind::Atomic => None,
    };
    let values: Vec<Value> = new.iter().map(Node::to_value).collect();
    let identity = Identity::new(new);
    let mut matcher = Matcher::run(&identity, [old, &values], key, !matches!(kind, ListKind::Unordered(_)));
    if matches!(kind, ListKind::Sequence) {
        matcher.by_assignment();
    }
    matcher.sources
}

/// The indices of the old elements, `len` in all, that no new one continues.
pub(crate) fn dropped(sources: &[Option<usize>], len: usize) -> impl Iterator<Item = usize> + use<> {
    let mut is_dropped = vec![true; len];
    for from in sources.iter().flatten() {
        is_dropped[*from] = false;
    }
    (0..len).filter(move |from| is_dropped[*from])
}

/// For each element that was read, the index of the stored one. They differ if the type sorts, as a set does.
pub(crate) fn origins(stored: &[Value], before: &[Node], kind: &ListKind) -> Option<Vec<usize>> {
    let has_same_len = stored.len() == before.len();
    if has_same_len && before.iter().zip(stored).all(|(before, stored)| is_read_from(before, stored)) {
        return Some((0..stored.len()).collect());
    }
    // A type that passes over some elements keeps the order of the others.
    if stored.len() > before.len() && matches!(kind, ListKind::Sequence | ListKind::Keyed(_)) {
        let mut rest = 0..stored.len();
        let in_order = before.iter().map(|read| rest.find(|from| is_read_from(read, &stored[*from])));
        if let Some(origins) = in_order.collect() {
            return Some(origins);
        }
    }
    // A member of a set that has gained defaults is still the stored one.
    let kind = if let ListKind::Unordered(None) = kind { &ListKind::Sequence } else { kind };
    let sources = sources(stored, before, kind);
    let mut free = dropped(&sources, stored.len()).filter(|_| has_same_len);
    sources.into_iter().map(|source| source.or_else(|| free.next())).collect()
}

/// The sides of the arrays that hold something for both lists.
const OLD: usize = 0;
const NEW: usize = 1;

/// The indices of unmatched old and new elements, in order.
type Unmatched = [Vec<usize>; 2];

/// How many clues of each [`Rank`] two elements share.
type Votes = [u32; 4];

struct Matcher<'a> {
    identity: &'a Identity<'a>,
    lists: [&'a [Value]; 2],
    ids: [Ids; 2],
    sources: Sources,
    is_continued: Vec<bool>,
    /// Whether the caller lets an old element continue as a new one.
    is_allowed: &'a dyn Fn(usize, usize) -> bool,
}

impl<'a> Matcher<'a> {
    fn new(identity: &'a Identity<'a>, lists: [&'a [Value]; 2], ids: [Ids; 2]) -> Self {
        let sources = vec![None; lists[NEW].len()];
        let is_continued = vec![false; lists[OLD].len()];
        Matcher { identity, lists, ids, sources, is_continued, is_allowed: &|_, _| true }
    }

    /// Unless `is_ordered`, the elements are the members of a set, which only an id or equality can match.
    fn run(identity: &'a Identity<'a>, lists: [&'a [Value]; 2], key: Option<&str>, is_ordered: bool) -> Self {
        let mut matcher = Matcher::new(identity, lists, identity.ids(lists, key));
        let steps = [Self::by_unique_id, Self::by_equality, Self::by_content, Self::by_repeated_id];
        for step in &steps[..if is_ordered { steps.len() } else { 2 }] {
            if matcher.may_match_more() {
                step(&mut matcher);
            }
        }
        matcher
    }

    fn pair(&mut self, from: usize, to: usize) {
        (self.sources[to], self.is_continued[from]) = (Some(from), true);
    }

    fn unmatched(&self) -> Unmatched {
        let old = (0..self.is_continued.len()).filter(|from| !self.is_continued[*from]);
        [old.collect(), (0..self.sources.len()).filter(|to| self.sources[*to].is_none()).collect()]
    }

    /// The unmatched elements by their ids.
    fn groups(&self) -> SortedMap<Option<u64>, Unmatched> {
        let mut groups: SortedMap<_, Unmatched> = SortedMap::new();
        for (side, indices) in self.unmatched().into_iter().enumerate() {
            for index in indices {
                groups.entry(self.ids[side][index]).or_default()[side].push(index);
            }
        }
        groups
    }

    fn may_match_more(&self) -> bool {
        let on_both_sides = |indices: &Unmatched| indices.iter().all(|side| !side.is_empty());
        on_both_sides(&self.unmatched())
            && self.groups().iter().any(|(id, group)| id.is_none() || on_both_sides(group))
    }

    /// Whether both elements are unmatched, and their ids do not tell them apart.
    fn may_pair(&self, from: usize, to: usize) -> bool {
        let is_free = !self.is_continued[from] && self.sources[to].is_none();
        let ids = self.ids[OLD][from].zip(self.ids[NEW][to]);
        is_free && ids.is_none_or(|(old, new)| old == new) && (self.is_allowed)(from, to)
    }

    fn by_unique_id(&mut self) {
        for (id, [old, new]) in self.groups() {
            if let (Some(_), [from], [to]) = (id, &old[..], &new[..]) {
                self.pair(*from, *to);
            }
        }
    }

    /// Concurrent insertions can give several elements the same id. Their content has not told these apart.
    fn by_repeated_id(&mut self) {
        for (_, [old, new]) in self.groups().into_iter().filter(|(id, _)| id.is_some()) {
            old.into_iter().zip(new).for_each(|(from, to)| self.pair(from, to));
        }
    }

    fn by_equality(&mut self) {
        let (identity, lists) = (self.identity, self.lists);
        self.by_hashes(&|side, index| identity.hash(&lists[side][index]));
    }

    /// Matches the elements with equal hashes by a diff, and then those that have moved.
    fn by_hashes(&mut self, hash_of: &dyn Fn(usize, usize) -> u64) {
        // The two elements of each earlier pair get a number of their own, so that they guide the diff.
        let mut hashes: [Vec<u64>; 2] = [
            (0..self.is_continued.len() as u64).collect(),
            self.sources.iter().map(|source| source.unwrap_or_default() as u64).collect(),
        ];
        for (side, indices) in self.unmatched().into_iter().enumerate() {
            for index in indices {
                hashes[side][index] = hash_of(side, index);
            }
        }
        let [old, new] = hashes;
        for (from, to) in common_subsequence(&old, &new) {
            if self.may_pair(from, to) {
                self.pair(from, to);
            }
        }
        let [unmatched_old, unmatched_new] = self.unmatched();
        let mut equal: SortedMap<u64, VecDeque<usize>> = SortedMap::new();
        for from in unmatched_old {
            equal.entry(old[from]).or_default().push_back(from);
        }
        for to in unmatched_new {
            let from = equal.get_mut(&new[to]).and_then(VecDeque::pop_front);
            if let Some(from) = from.filter(|from| self.may_pair(*from, to)) {
                self.pair(from, to);
            }
        }
    }

    fn profile(&self, side: usize, index: usize) -> Profile<'a> {
        Profile::new(self.identity, self.lists[side], index)
    }

    fn by_content(&mut self) {
        let counts = self.counts();
        self.by_unique_values(&|hash| counts.get(&hash) == Some(&[1, 1]));

        let is_common = |hash| counts.get(&hash).is_some_and(|count| count[OLD] > 1);
        for gap in self.gaps().into_iter().filter(|[old, new]| old.len() + new.len() > 2) {
            for (from, to, _) in candidates(&gap, &|side, index| self.profile(side, index).details()) {
                self.pair_if_alike(from, to, &is_common);
            }
        }
        for [old, new] in self.gaps() {
            let is_one_to_one = old.len() == new.len();
            for (from, to) in old.iter().zip(&new) {
                if !self.pair_if_alike(*from, *to, &is_common) && !is_one_to_one {
                    break;
                }
            }
            for (from, to) in old.iter().rev().zip(new.iter().rev()) {
                if is_one_to_one || !self.pair_if_alike(*from, *to, &is_common) {
                    break;
                }
            }
        }
    }

    /// How often the old and the new list have each value of the unmatched old elements.
    fn counts(&self) -> SortedMap<u64, [usize; 2]> {
        let mut counts = SortedMap::new();
        for from in &self.unmatched()[OLD] {
            counts.extend(self.profile(OLD, *from).parts.iter().map(|part| (part.hash, [0, 0])));
        }
        for side in [OLD, NEW] {
            for part in (0..self.lists[side].len()).flat_map(|index| self.profile(side, index).parts) {
                if let Some(count) = counts.get_mut(&part.hash) {
                    count[side] += 1;
                }
            }
        }
        counts
    }

    fn by_unique_values(&mut self, is_unique: &dyn Fn(u64) -> bool) {
        let mut gap_of = self.lists.map(|list| vec![None; list.len()]);
        for (nth, gap) in self.gaps().iter().enumerate() {
            for side in [OLD, NEW] {
                gap[side].iter().for_each(|index| gap_of[side][*index] = Some(nth));
            }
        }
        let clues = |side, index| {
            let unique = self.profile(side, index).parts.into_iter().filter(|part| is_unique(part.hash));
            unique.filter_map(|part| Some((part.hash, part.rank?))).collect()
        };
        for (from, to, votes) in candidates(&self.unmatched(), &clues) {
            let is_in_place = gap_of[OLD][from].is_some() && gap_of[OLD][from] == gap_of[NEW][to];
            // An element that turns up elsewhere has to keep more names than it loses.
            let keeps_names = || {
                let rewritten = self.profile(OLD, from).compare(&self.profile(NEW, to)).rewritten.len();
                rewritten == 0 || rewritten < votes[Rank::Name as usize] as usize
            };
            if self.may_pair(from, to) && (is_in_place || keeps_names()) {
                self.pair(from, to);
            }
        }
    }

    fn pair_if_alike(&mut self, from: usize, to: usize, is_common: &dyn Fn(u64) -> bool) -> bool {
        let is_alike =
            self.may_pair(from, to) && self.profile(OLD, from).resembles(&self.profile(NEW, to), is_common);
        if is_alike {
            self.pair(from, to);
        }
        is_alike
    }

    /// The unmatched elements between each two neighbours that stay in place, where both lists have some.
    fn gaps(&self) -> Vec<Unmatched> {
        let stays = staying(&self.sources);
        let neighbours =
            (0..stays.len()).filter_map(|to| Some([self.sources[to].filter(|_| stays[to])?, to]));
        let (mut gaps, mut start) = (Vec::new(), [0, 0]);
        for end in neighbours.chain([self.lists.map(<[Value]>::len)]) {
            let old: Vec<usize> = (start[OLD]..end[OLD]).filter(|from| !self.is_continued[*from]).collect();
            let new: Vec<usize> = (start[NEW]..end[NEW]).filter(|to| self.sources[*to].is_none()).collect();
            if !old.is_empty() && !new.is_empty() {
                gaps.push([old, new]);
            }
            start = end;
        }
        gaps
    }
}

/// The pairs of indices that a diff keeps. Equal indices are preferred if that keeps as many.
fn common_subsequence(old: &[u64], new: &[u64]) -> Vec<(usize, usize)> {
    let (mut pairs, mut next) = (Vec::new(), (0, 0));
    for hunk in hunks(old, new) {
        pairs.extend((next.0..hunk.old.start).zip(next.1..));
        next = (hunk.old.end, hunk.new.end);
    }
    pairs.extend((next.0..old.len()).zip(next.1..));
    let in_place = (0..old.len()).filter(|index| new.get(*index) == Some(&old[*index]));
    if old.len() == new.len() && in_place.clone().count() >= pairs.len() {
        return in_place.map(|index| (index, index)).collect();
    }
    pairs
}

/// Pairs the old and new elements that share the strongest clues which no other of the `elements` has. Each
/// element is in at most one pair.
fn candidates(elements: &Unmatched, clues: &dyn Fn(usize, usize) -> Vec<Clue>) -> Vec<(usize, usize, Votes)> {
    let mut all: Vec<(u64, usize, usize, usize)> = Vec::new();
    for side in [OLD, NEW] {
        for (nth, index) in elements[side].iter().enumerate() {
            all.extend(clues(side, *index).into_iter().map(|(hash, rank)| (hash, side, nth, rank as usize)));
        }
    }
    all.lean_sort_unstable();
    all.dedup();
    let mut votes: SortedMap<(usize, usize), Votes> = SortedMap::new();
    for owners in all.chunk_by(|a, b| a.0 == b.0) {
        if let [(_, OLD, old, old_rank), (_, NEW, new, new_rank)] = *owners {
            votes.entry((old, new)).or_default()[old_rank.min(new_rank)] += 1;
        }
    }
    let mut ranked: Vec<_> =
        votes.into_iter().map(|((old, new), votes)| (Reverse(votes), old.abs_diff(new), old, new)).collect();
    ranked.lean_sort_unstable();
    let mut is_taken = elements.each_ref().map(|side| vec![false; side.len()]);
    let mut pairs = Vec::new();
    for (Reverse(votes), _, old, new) in ranked {
        if !is_taken[OLD][old] && !is_taken[NEW][new] {
            (is_taken[OLD][old], is_taken[NEW][new]) = (true, true);
            pairs.push((elements[OLD][old], elements[NEW][new], votes));
        }
    }
    pairs
}

/// For each new element, whether it can stay where it is. These elements form a longest increasing subsequence
/// of the sources, so the others take the fewest moves.
pub(crate) fn staying(sources: &[Option<usize>]) -> Vec<bool> {
    let pairs = sources.iter().enumerate().filter_map(|(to, source)| Some(((*source)?, to)));
    let mut stays = vec![false; sources.len()];
    for (_, to) in longest_ascending(&Vec::from_iter(pairs)) {
        stays[to] = true;
    }
    stays
}
