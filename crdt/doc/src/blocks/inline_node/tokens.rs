//! [`Tokens`]: the content of an inline node, as characters and nodes that are sorted by their [`Order`].
//!
//! This content cannot be characters of the text itself, because readers show those beside the node.
//! An order needs no neighbour, so the tokens of one user stay in place when an undo removes those of another.

use std::sync::Arc;

use crdt_core::internal::sort::LeanSort;
use serde_json::{Value as Json, json};

use crate::blocks::format::{CONTENT, MARKS, MAX_PARENTS, OBJECT, TYPE};
use crate::blocks::order::{Order, between, order_in};
use crate::matching::diff::Hunk;
use crate::matching::long_diff::long_hunks;

/// The revision of a deleted token, which wins over any formatting.
const DELETED: u64 = u32::MAX as u64;
/// The most tokens in one stored run. Each gets a copy of the order, so this bounds the memory for a peer's run.
const MAX_RUN: usize = 100;

#[derive(Clone, Debug)]
struct Token {
    order: Order,
    /// The character, or [`OBJECT`] for a node.
    letter: char,
    /// How many nodes are around it. The content of a node follows its token.
    depth: usize,
    /// The JSON of its node, without `text` and `content`.
    markup: Arc<Json>,
    /// How often it has been formatted.
    revision: u64,
    /// Whether only its formatting is known, and not its insertion.
    is_format_only: bool,
}

impl Token {
    /// After an undo, an author may use an order again for another letter.
    fn id(&self) -> (&Order, char) {
        (&self.order, self.letter)
    }

    fn is_shown(&self) -> bool {
        self.revision < DELETED
    }

    fn is_text(&self) -> bool {
        self.markup[TYPE] == "text"
    }

    /// Merges another version of this token, which has no higher revision. Returns false for a different token.
    fn absorb(&mut self, other: &Token) -> bool {
        if self.id() != other.id() {
            return false;
        }
        self.is_format_only &= other.is_format_only;
        if self.revision > other.revision || self.looks_like(other) {
            return true;
        }
        // Two users have formatted it at once, so it gets the marks of both.
        for mark in other.markup[MARKS].as_array().into_iter().flatten() {
            let mut marks = self.markup[MARKS].as_array().cloned().unwrap_or_default();
            if marks.iter().all(|own| own[TYPE] != mark[TYPE]) {
                marks.push(mark.clone());
                Arc::make_mut(&mut self.markup)[MARKS] = marks.into();
            }
        }
        true
    }

    fn looks_like(&self, other: &Token) -> bool {
        self.depth == other.depth && (Arc::ptr_eq(&self.markup, &other.markup) || self.markup == other.markup)
    }
}

fn next_order(order: &Order) -> Order {
    let mut next = order.clone();
    if let Some(count) = next.last_mut() {
        *count = count.saturating_add(1);
    }
    next
}

/// Sorted by id.
#[derive(Default, Debug)]
pub(super) struct Tokens(Vec<Token>);

impl Tokens {
    /// The tokens of a list of nodes, with their numbers as their orders.
    pub(super) fn numbered(content: &Json) -> Tokens {
        let mut tokens = Tokens::default();
        tokens.append(content, 0);
        tokens
    }

    fn append(&mut self, content: &Json, depth: usize) {
        for mut node in content.as_array().into_iter().flatten().filter_map(Json::as_object).cloned() {
            let (text, inner) = (node.remove("text"), node.remove(CONTENT));
            let markup = Arc::new(Json::Object(node));
            for letter in text.as_ref().and_then(Json::as_str).unwrap_or(&OBJECT.to_string()).chars() {
                let order = vec![self.0.len() as i64];
                self.0.push(Token {
                    order,
                    letter,
                    depth,
                    markup: Arc::clone(&markup),
                    revision: 0,
                    is_format_only: false,
                });
            }
            self.append(&inner.unwrap_or_default(), depth + 1);
        }
    }

    /// Reads runs, each as `[first order, letters, depth, revision, markup, is_format_only]`.
    pub(super) fn from_json(json: &Json) -> Tokens {
        let mut tokens = Tokens::default();
        for run in json.as_array().into_iter().flatten().filter(|run| run[4].is_object()) {
            let Some(mut order) = order_in(run.get(0)) else { continue };
            let depth = run[2].as_u64().unwrap_or(0).min(MAX_PARENTS as u64 / 2) as usize;
            let revision = run[3].as_u64().unwrap_or(0).min(DELETED);
            let markup = Arc::new(run[4].clone());
            for letter in run[1].as_str().unwrap_or_default().chars().take(MAX_RUN) {
                let next = next_order(&order);
                tokens.0.push(Token {
                    order,
                    letter,
                    depth,
                    markup: Arc::clone(&markup),
                    revision,
                    is_format_only: run[5] == true,
                });
                order = next;
            }
        }
        tokens.normalize();
        tokens
    }

    pub(super) fn to_json(&self) -> Json {
        let continues = |a: &Token, b: &Token| {
            (a.revision, a.is_format_only) == (b.revision, b.is_format_only)
                && a.looks_like(b)
                && next_order(&a.order) == b.order
        };
        let mut runs = Vec::new();
        for run in self.0.chunk_by(continues).flat_map(|run| run.chunks(MAX_RUN)) {
            let Token { order, depth, markup, revision, is_format_only, .. } = &run[0];
            runs.push(json!([order, letters(run), depth, revision, **markup, is_format_only]));
        }
        runs.into()
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The tokens that are not deleted, and the deleted nodes in which another user has inserted some.
    pub(super) fn shown(&self) -> Tokens {
        let mut shown: Vec<Token> = Vec::new();
        for (index, token) in self.0.iter().enumerate().filter(|(_, token)| token.is_shown()) {
            let open = shown.last().map_or(0, |last| last.depth + usize::from(!last.is_text()));
            for depth in open..token.depth {
                let mut deleted = self.0[..index].iter().rev().take_while(|other| !other.is_shown());
                let parent = deleted.find(|other| other.depth == depth && !other.is_text());
                shown.extend(parent.map(|parent| Token { revision: 0, ..parent.clone() }));
            }
            shown.push(token.clone());
        }
        Tokens(shown)
    }

    /// The JSON of the nodes, unless there are none.
    pub(super) fn content(&self) -> Option<Json> {
        nest(&self.shown().0)
    }

    /// Sorts the tokens, and keeps the highest revision of each.
    fn normalize(&mut self) {
        self.0.lean_sort_by(|a, b| a.id().cmp(&b.id()).then(b.revision.cmp(&a.revision)));
        self.0.dedup_by(|later, first| first.absorb(later));
    }

    /// Removes the tokens that one user has formatted, and whose insertion another has undone.
    pub(super) fn remove_undone(&mut self) {
        self.0.retain(|token| !token.is_format_only);
    }

    pub(super) fn merge(&mut self, other: &Tokens) {
        self.0.extend_from_slice(&other.0);
        self.normalize();
    }

    /// The tokens that give these the content of a list of nodes, when they are merged. `tag` stands for the author.
    pub(super) fn changes_to(&self, content: &Json, edit_start: Option<usize>, tag: i64) -> Tokens {
        let (old, new) = (self.shown().0, Tokens::numbered(content).0);
        let mut hunks = differences(&old, &new, edit_start);
        hunks.push(Hunk { old: old.len()..old.len(), new: new.len()..new.len() });

        let mut changes = Tokens::default();
        let mut old = old.into_iter();
        let mut previous: Option<Order> = None;
        let mut at = 0;
        for Hunk { old: replaced, new: inserted } in hunks {
            for (wanted, kept) in new[at..inserted.start].iter().zip(old.by_ref()) {
                if !kept.looks_like(wanted) {
                    changes.0.push(Token {
                        order: kept.order.clone(),
                        revision: kept.revision + 1,
                        is_format_only: true,
                        ..wanted.clone()
                    });
                }
                previous = Some(kept.order);
            }
            for deleted in old.by_ref().take(replaced.len()) {
                changes.0.push(Token { revision: DELETED, ..deleted });
            }
            at = inserted.end;
            let next = self.0.get(self.0.partition_point(|token| Some(&token.order) <= previous.as_ref()));
            for wanted in &new[inserted] {
                let order = between(previous.as_ref(), next.map(|next| &next.order), tag);
                previous = Some(order.clone());
                changes.0.push(Token { order, ..wanted.clone() });
            }
        }
        changes.normalize();
        changes
    }
}

/// Compares letter by letter. Only the editor knows which of several equal letters was typed or deleted, so
/// the common end is taken as far back as `edit_start`.
fn differences(old: &[Token], new: &[Token], edit_start: Option<usize>) -> Vec<Hunk> {
    let room = edit_start.map_or(0, |start| old.len().min(new.len()).saturating_sub(start));
    let ends = old.iter().rev().zip(new.iter().rev()).take(room);
    let same = ends.take_while(|(old, new)| old.letter == new.letter).count();
    let numbers = |tokens: &[Token]| {
        tokens[..tokens.len() - same].iter().map(|token| u64::from(token.letter)).collect::<Vec<_>>()
    };
    long_hunks(&numbers(old), &numbers(new))
}

fn letters(tokens: &[Token]) -> String {
    tokens.iter().map(|token| token.letter).collect()
}

fn nest(mut tokens: &[Token]) -> Option<Json> {
    let mut nodes = Vec::new();
    while let [first, rest @ ..] = tokens {
        let belongs = |token: &&Token| {
            if first.is_text() { token.looks_like(first) } else { token.depth > first.depth }
        };
        let (own, later) = tokens.split_at(1 + rest.iter().take_while(belongs).count());
        let mut node = Json::clone(&first.markup);
        if first.is_text() {
            node["text"] = letters(own).into();
        } else if let Some(content) = nest(&own[1..]) {
            node[CONTENT] = content;
        }
        nodes.push(node);
        tokens = later;
    }
    (!nodes.is_empty()).then(|| nodes.into())
}
