//! [`View`] computes the visible content of a Yjs document by ordering its items as Yjs does.
//!
//! Items are split where another item refers into them and at the ends of deletions. Each is then integrated
//! once the items that it refers to are. The algorithm is YATA (Nicolaescu and others, 2016), as implemented
//! in Yjs 13.

mod compare;
pub mod edit;
mod hidden;
mod rich;
mod show;
mod tree;
mod typed;

use std::borrow::Cow;
use std::ops::Range;

use crdt_core::context::DotRanges;
use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{Dot, ReplicaId};
use crdt_doc::Value;

use super::YjsDoc;
use super::block::{Block, Content, Kind, Parent, skip, units};

/// A part of a block that is nowhere cut.
struct Piece<'a> {
    of: ReplicaId,
    after: u64,
    to: u64,
    block: &'a Block,
    /// At which byte it begins in the text of the block.
    byte: usize,
    /// The list it is in, and what comes next in it.
    list: Option<usize>,
    next: Option<usize>,
}

impl Piece<'_> {
    /// What stood before it when it was written.
    fn origin(&self) -> Option<Dot> {
        if self.after > self.block.after { Some(Dot::new(self.of, self.after)) } else { self.block.origin }
    }

    fn last(&self) -> Dot {
        Dot::new(self.of, self.to)
    }

    /// Its part of a text that the block is.
    fn text<'t>(&self, text: &'t str) -> Cow<'t, str> {
        units(text, self.byte, self.to - self.after)
    }
}

/// The lists of one type: that of its items, and one for each key, in which the last piece counts.
type Lists<'a> = SortedMap<Option<&'a str>, usize>;

pub(super) struct View<'a> {
    pieces: Vec<Piece<'a>>,
    clients: Vec<(ReplicaId, Range<usize>)>,
    /// For each client, the first of its pieces that could not be put in.
    placed: Vec<usize>,
    names: SortedMap<&'a Parent, Lists<'a>>,
    /// Where each list begins.
    lists: Vec<Option<usize>>,
    deleted: &'a DotRanges,
    /// How many pieces may still be passed by others that look for their places.
    steps: usize,
}

/// So many there may be for each piece, and besides.
const STEPS: usize = 8;
const MORE_STEPS: usize = 1 << 22;

impl<'a> View<'a> {
    /// `None` when so many stand at one place that it takes too long.
    pub(super) fn of(doc: &'a YjsDoc) -> Option<Self> {
        let before = |dot: Dot| Dot::new(dot.replica, dot.seq - 1);
        let blocks = doc.written.values().flatten();
        let named = blocks.flat_map(|block| block.origin.into_iter().chain(block.right.map(before)));
        let ends = |span: crdt_core::Span| [span.after, span.to].map(|seq| Dot::new(span.replica, seq));
        let cuts: SortedSet<Dot> = named.chain(doc.deleted.iter_ranges().flat_map(ends)).collect();
        let (mut pieces, mut clients) = (Vec::new(), Vec::new());
        for (client, blocks) in &doc.written {
            let start = pieces.len();
            for block in blocks {
                let (mut after, mut byte) = (block.after, 0);
                let within =
                    Dot::new(*client, block.after + 1)..Dot::new(*client, block.to.max(block.after + 1));
                for to in cuts.range(within).map(|cut| cut.seq).chain([block.to]) {
                    pieces.push(Piece { of: *client, after, to, block, byte, list: None, next: None });
                    if let Content::Text(text) = &block.content {
                        byte = skip(text, byte, to - after);
                    }
                    after = to;
                }
            }
            clients.push((*client, start..pieces.len()));
        }
        let steps = STEPS * pieces.len() + MORE_STEPS;
        let (names, lists, deleted) = (SortedMap::new(), Vec::new(), &doc.deleted);
        let mut view = View { pieces, clients, placed: Vec::new(), names, lists, deleted, steps };
        view.put_all()?;
        Some(view)
    }

    /// The piece that an event is in.
    fn find(&self, dot: Dot) -> Option<usize> {
        let (_, range) =
            &self.clients[self.clients.binary_search_by_key(&dot.replica, |(id, _)| *id).ok()?];
        let at = range.start + self.pieces[range.clone()].partition_point(|piece| piece.to < dot.seq);
        (at < range.end).then_some(at)
    }

    /// Puts each piece in after those that it names. What names something that is not here is left out, with all that its client
    /// wrote after it.
    fn put_all(&mut self) -> Option<()> {
        let mut next: Vec<usize> = self.clients.iter().map(|(_, range)| range.start).collect();
        let mut waiting: SortedMap<usize, Vec<usize>> = SortedMap::new();
        // The greatest client first: of those who wrote at one place each then stands before the last.
        let mut ready: Vec<usize> = (0..next.len()).collect();
        while let Some(client) = ready.pop() {
            while next[client] < self.clients[client].1.end {
                let at = next[client];
                let piece = &self.pieces[at];
                let within = piece.block.place.as_ref().and_then(|place| match place.within {
                    Parent::Item(item) => Some(item),
                    Parent::Root(_) => None,
                });
                let named = [piece.origin(), piece.block.right, within].into_iter().flatten();
                let is_in = |at: usize| {
                    let client = self.clients.partition_point(|(_, range)| range.end <= at);
                    next.get(client).is_some_and(|next| at < *next)
                };
                let lacks = named.map(|dot| self.find(dot)).find(|at| !at.is_some_and(is_in));
                if let Some(lacks) = lacks {
                    lacks.into_iter().for_each(|piece| waiting.entry(piece).or_default().push(client));
                    break;
                }
                self.put(at)?;
                next[client] += 1;
                ready.extend(waiting.remove(&at).into_iter().flatten());
            }
        }
        self.placed = next;
        Some(())
    }

    fn put(&mut self, at: usize) -> Option<()> {
        let Piece { of, block, .. } = self.pieces[at];
        let (origin, right) = (self.pieces[at].origin(), block.right);
        let (before, behind) = (origin.and_then(|dot| self.find(dot)), right.and_then(|dot| self.find(dot)));
        let list = match &block.place {
            Some(place) if origin.is_none() => {
                let lists = &mut self.lists;
                let new = || {
                    lists.push(None);
                    lists.len() - 1
                };
                Some(
                    *self
                        .names
                        .entry(&place.within)
                        .or_default()
                        .entry(place.key.as_deref())
                        .or_insert_with(new),
                )
            }
            // Beside what is nowhere nothing is.
            _ => before.into_iter().chain(behind).map(|at| self.pieces[at].list).min().flatten(),
        };
        let Some(list) = list.filter(|_| block.content != Content::Nothing) else { return Some(()) };

        let mut left = before;
        let mut other = left.map_or(self.lists[list], |left| self.pieces[left].next);
        let (mut passed, mut unsure) = (SortedSet::new(), SortedSet::new());
        while let Some(at) = other.filter(|other| Some(*other) != behind) {
            self.steps = self.steps.checked_sub(1)?;
            let piece = &self.pieces[at];
            passed.insert(at);
            unsure.insert(at);
            if piece.origin() == origin {
                if piece.of < of {
                    left = Some(at);
                    unsure.clear();
                } else if piece.block.right == right {
                    break;
                }
            } else if let Some(origin) =
                piece.origin().and_then(|dot| self.find(dot)).filter(|at| passed.contains(at))
            {
                if !unsure.contains(&origin) {
                    left = Some(at);
                    unsure.clear();
                }
            } else {
                break;
            }
            other = piece.next;
        }
        let link = match left {
            Some(left) => &mut self.pieces[left].next,
            None => &mut self.lists[list],
        };
        let next = link.replace(at);
        (self.pieces[at].next, self.pieces[at].list) = (next, Some(list));
        Some(())
    }

    /// The pieces of a list, in order.
    fn pieces(&self, list: Option<usize>) -> impl Iterator<Item = &Piece<'a>> {
        let first = list.and_then(|list| self.lists[list]);
        std::iter::successors(first, |at| self.pieces[*at].next).map(|at| &self.pieces[at])
    }

    fn is_shown(&self, piece: &Piece<'_>) -> bool {
        piece.block.content != Content::Deleted && !self.deleted.contains(piece.last())
    }

    /// All pieces of a type that have no key, including the deleted ones.
    fn sequence(&self, within: &Parent) -> impl Iterator<Item = &Piece<'a>> {
        self.pieces(self.names.get(within).and_then(|lists| lists.get(&None)).copied())
    }

    /// The pieces of a type that are shown and have no key.
    fn items(&self, within: &Parent) -> impl Iterator<Item = &Piece<'a>> {
        self.sequence(within).filter(|piece| self.is_shown(piece))
    }

    /// The keys that a type ever had, each with its last piece, which may be deleted.
    fn entries(&self, within: &Parent) -> impl Iterator<Item = (&'a str, &Piece<'a>)> {
        let lists = self.names.get(within).into_iter().flatten();
        lists.filter_map(|(key, list)| Some(((*key)?, self.pieces(Some(*list)).last()?)))
    }

    /// The root types, with their names.
    fn root_names(&self) -> impl Iterator<Item = (&'a str, &'a Parent)> {
        self.names.keys().filter_map(|within| match within {
            Parent::Root(name) => Some((name.as_str(), *within)),
            Parent::Item(_) => None,
        })
    }

    pub(super) fn value(&self) -> Value {
        self.value_with(&show::value)
    }

    /// The content that an event has written.
    fn written(&self, dot: Dot) -> Option<Content> {
        let block = self.pieces[self.find(dot)?].block;
        Some(block.content.part(dot.seq - 1 - block.after, dot.seq - block.after))
    }

    fn is_subdocument(&self, dot: Dot) -> bool {
        self.find(dot).is_some_and(|at| matches!(self.pieces[at].block.content, Content::Whole(Kind::Doc, _)))
    }

    fn value_with(&self, show: &dyn Fn(tree::Node<'_>) -> Value) -> Value {
        let mut builder = tree::Builder::new(self);
        Value::Map(
            self.root_names().map(|(name, root)| (name.to_owned(), show(builder.root(root)))).collect(),
        )
    }
}
