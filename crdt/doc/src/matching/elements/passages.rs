//! Matches the blocks of rich text, and other children of which the caller knows more than their plain value.
//!
//! Concurrent typing follows these matches. A writer often changes every word of a paragraph, so unlike a record, a
//! passage may also continue an old one with which it has nothing in common but its kind and its place.

use std::collections::VecDeque;

use crdt_core::internal::sorted::SortedMap;

use super::super::Share;
use super::super::identity::{Identity, hash};
use super::super::likeness::{Rank, words};
use super::{ElementMatch, Matcher, NEW, OLD, Unmatched, as_matches, candidates};
use crate::value::convert::node::Node;
use crate::value::{Scalar, Value};

/// A passage that is reworded between the same neighbours keeps this much of the words of its shorter form.
const WORDS_IN_PLACE: Share = Share(1, 4);

/// A passage that has both moved and changed needs stronger evidence: this much of the words of its longer form.
const WORDS_ELSEWHERE: Share = Share(1, 2);

/// What is compared of a child. The default matches nothing.
#[derive(Clone, Default, Debug)]
pub struct Passage {
    /// The id that the app has given it, or an empty string.
    pub id: String,
    /// Its type, such as `paragraph`. A child without one is never matched by its place alone.
    pub kind: String,
    /// A string that is equal for children which are equal in every respect.
    pub form: String,
    /// Its content without formatting. An empty paragraph has none, because it says nothing about its neighbours.
    pub content: Option<Value>,
}

impl Passage {
    fn text(&self) -> &str {
        self.content.as_ref().and_then(Value::as_str).unwrap_or_default()
    }
}

/// Matches each new passage with an old one. `known` has the sources that the caller is sure of, and may be empty.
///
/// Passages of different kinds are matched only by an id, or if most of their text is the same.
pub fn match_passages(old: &[Passage], new: &[Passage], known: &[Option<usize>]) -> Vec<ElementMatch> {
    let passages = [old, new];
    let mut contents = [Vec::new(), Vec::new()];
    let mut block_ids = [Vec::new(), Vec::new()];
    for side in [OLD, NEW] {
        for passage in passages[side] {
            contents[side].push(passage.content.clone().unwrap_or(Scalar::Null.into()));
            block_ids[side].push((!passage.id.is_empty()).then(|| hash(passage.id.as_str())));
        }
    }
    let lists = [&contents[OLD][..], &contents[NEW][..]];
    let nodes: Vec<Node> = lists[NEW].iter().map(Node::of_value).collect();
    let identity = Identity::new(&nodes);

    let have_content = |from: usize, to: usize| old[from].content.is_some() && new[to].content.is_some();
    let may_be_one = |from: usize, to: usize| {
        old[from].id.is_empty() || new[to].id.is_empty() || old[from].id == new[to].id
    };
    let are_comparable = |from: usize, to: usize| {
        have_content(from, to) && may_be_one(from, to) && old[from].kind == new[to].kind
    };

    let mut matcher = Matcher::new(&identity, lists, block_ids);
    for (to, source) in known.iter().enumerate() {
        if let Some(from) = source {
            matcher.pair(*from, to);
        }
    }
    matcher.by_unique_id();
    // The elements of an array may be records, whose ids are among their fields.
    matcher.ids = identity.ids(lists, None);
    matcher.by_unique_id();

    // Equal text counts even if the ids differ, because some writers generate all ids anew.
    matcher.is_allowed = &have_content;
    matcher.by_hashes(&|side, index| match &passages[side][index] {
        Passage { content: Some(_), form, .. } => hash(form.as_str()),
        _ => hash((side, index)),
    });
    matcher.by_hashes(&|side, index| match &passages[side][index].content {
        Some(content) => identity.hash(content),
        None => hash((side, index)),
    });

    matcher.is_allowed = &are_comparable;
    matcher.by_content();
    matcher.by_repeated_id();
    for gap in matcher.gaps() {
        matcher
            .by_words(passages, &gap, &|shared, [old, new]| WORDS_IN_PLACE.is_reached(shared, old.min(new)));
    }

    matcher.is_allowed = &may_be_one;
    let rest = matcher.unmatched();
    matcher.by_words(passages, &rest, &|shared, [old, new]| WORDS_ELSEWHERE.is_reached(shared, old.max(new)));

    matcher.by_place(&|side, index| match &passages[side][index] {
        Passage { content: None, form, .. } => form,
        _ => "",
    });
    matcher.by_place(&|side, index| &passages[side][index].kind);
    as_matches(&matcher.sources)
}

impl Matcher<'_> {
    /// Pairs the passages that share words which no others among `elements` have. `is_enough` gets the number of all
    /// words that two of them share, and the number that each has.
    fn by_words(
        &mut self,
        passages: [&[Passage]; 2],
        elements: &Unmatched,
        is_enough: &dyn Fn(usize, [usize; 2]) -> bool,
    ) {
        let words_of = |side: usize, index: usize| {
            let passage = &passages[side][index];
            // A plain string in an array is nothing but its value.
            let text = if passage.kind.is_empty() { "" } else { passage.text() };
            words(&text.to_ascii_lowercase())
        };
        let clues =
            |side, index| words_of(side, index).into_iter().map(|word| (word, Rank::Detail)).collect();
        for (from, to, _) in candidates(elements, &clues) {
            let (old, new) = (words_of(OLD, from), words_of(NEW, to));
            let shared = old.intersection(&new).count();
            if self.may_pair(from, to) && is_enough(shared, [old.len(), new.len()]) {
                self.pair(from, to);
            }
        }
    }

    /// Pairs, in order, the passages between the same neighbours that have the same key, unless that is empty.
    fn by_place<'k>(&mut self, key_of: &dyn Fn(usize, usize) -> &'k str) {
        for [old, new] in self.gaps() {
            let mut free: SortedMap<u64, VecDeque<usize>> = SortedMap::new();
            for from in old {
                free.entry(hash(key_of(OLD, from))).or_default().push_back(from);
            }
            let mut next = 0;
            for to in new {
                let key = key_of(NEW, to);
                let Some(queue) = free.get_mut(&hash(key)).filter(|_| !key.is_empty()) else { continue };
                // An old passage before the last pair would have to move.
                while queue.front().is_some_and(|from| *from < next) {
                    queue.pop_front();
                }
                if let Some(from) = queue.front().copied().filter(|from| self.may_pair(*from, to)) {
                    self.pair(from, to);
                    next = from + 1;
                }
            }
        }
    }
}
