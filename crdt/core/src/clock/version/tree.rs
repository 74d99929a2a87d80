//! [`Tree`]: the entries of a large version, as a radix tree whose nodes are shared between copies.
//!
//! A document collects a writer for each start of an app, and nearly all of them never write again. Copying
//! the tree takes constant time, and a change copies one path. Comparisons skip the nodes that are shared or
//! were compared before, so they cost only what has changed since.

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;
use core::slice;

use super::list::{self, Entry, entry_hash};
use super::shared::{Memo, Shared, make_mut};
use crate::id::{ReplicaId, Span};

/// The maximum number of entries in a leaf.
const LEAF: usize = if cfg!(test) { 3 } else { 32 };

/// A tree or subtree. Only a root may be empty.
#[derive(Clone, Debug)]
pub(super) struct Tree(Shared<Node>);

#[derive(Clone, Debug)]
struct Node {
    sums: Sums,
    memo: Memo,
    body: Body,
}

#[derive(Clone, Debug)]
enum Body {
    Leaf(Vec<Entry>),
    Branch(Box<Branch>),
}

/// Divides ids that are equal above one hexadecimal digit, by that digit.
#[derive(Clone, Debug)]
struct Branch {
    /// The lowest id that belongs here.
    first: u128,
    /// The number of bits below the digit.
    shift: u32,
    children: [Option<Tree>; 16],
}

/// Sums over the entries of a subtree.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sums {
    pub(super) len: usize,
    pub(super) events: u128,
    pub(super) fingerprint: u128,
}

impl Sums {
    pub(super) fn of(entries: &[Entry]) -> Sums {
        entries.iter().fold(Sums::default(), |sums, entry| sums.plus(Sums::of_entry(*entry)))
    }

    fn of_entry(entry: Entry) -> Sums {
        match entry.1 {
            0 => Sums::default(),
            seq => Sums { len: 1, events: seq.into(), fingerprint: entry_hash(entry) },
        }
    }

    fn plus(self, other: Sums) -> Sums {
        let fingerprint = self.fingerprint.wrapping_add(other.fingerprint);
        Sums { len: self.len + other.len, events: self.events + other.events, fingerprint }
    }

    fn minus(self, other: Sums) -> Sums {
        let fingerprint = self.fingerprint.wrapping_sub(other.fingerprint);
        Sums { len: self.len - other.len, events: self.events - other.events, fingerprint }
    }
}

fn number(replica: ReplicaId) -> u128 {
    u128::from_be_bytes(*replica.as_bytes())
}

impl Branch {
    /// An empty branch at the first digit in which two different ids differ.
    fn between(one: u128, other: u128) -> Box<Branch> {
        let shift = (one ^ other).ilog2() / 4 * 4;
        Box::new(Branch { first: (one >> shift & !15) << shift, shift, children: Default::default() })
    }

    fn last(&self) -> u128 {
        self.first | u128::MAX >> (124 - self.shift)
    }

    fn spans(&self, id: u128) -> bool {
        (self.first..=self.last()).contains(&id)
    }

    fn slot(&self, id: u128) -> usize {
        (id >> self.shift) as usize & 15
    }

    /// Each child, with the part of `other` that holds its replicas.
    fn beside<'a>(&'a self, other: Option<&'a Tree>) -> impl Iterator<Item = (&'a Tree, Option<&'a Tree>)> {
        let twin =
            other.and_then(Tree::as_branch).filter(|it| (it.first, it.shift) == (self.first, self.shift));
        self.children.iter().enumerate().filter_map(move |(slot, child)| {
            let child = child.as_ref()?;
            Some((child, twin.map_or_else(|| other?.around(child), |twin| twin.children[slot].as_ref())))
        })
    }
}

impl Tree {
    /// The entries must be strictly sorted by replica.
    pub(super) fn from_sorted(entries: &[Entry]) -> Tree {
        match entries {
            [first, .., last] if entries.len() > LEAF => {
                let mut branch = Branch::between(number(first.0), number(last.0));
                let shift = branch.shift;
                for run in entries.chunk_by(|a, b| number(a.0) >> shift == number(b.0) >> shift) {
                    branch.children[branch.slot(number(run[0].0))] = Some(Tree::from_sorted(run));
                }
                Tree::from_branch(branch)
            }
            _ => Tree::new(Sums::of(entries), Body::Leaf(entries.to_vec())),
        }
    }

    fn from_branch(branch: Box<Branch>) -> Tree {
        let sums = branch.children.iter().flatten().map(Tree::sums).fold(Sums::default(), Sums::plus);
        Tree::new(sums, Body::Branch(branch))
    }

    fn new(sums: Sums, body: Body) -> Tree {
        Tree(Shared::new(Node { sums, memo: Memo::default(), body }))
    }

    pub(super) fn sums(&self) -> Sums {
        self.0.sums
    }

    fn as_branch(&self) -> Option<&Branch> {
        match &self.0.body {
            Body::Leaf(_) => None,
            Body::Branch(branch) => Some(branch),
        }
    }

    pub(super) fn get(&self, replica: ReplicaId) -> u64 {
        match &self.0.body {
            Body::Leaf(entries) => list::get(entries, replica),
            Body::Branch(branch) => {
                branch.children[branch.slot(number(replica))].as_ref().map_or(0, |child| child.get(replica))
            }
        }
    }

    /// Changes the entry of a replica from `old` to a different `new`. 0 stands for no entry.
    pub(super) fn replace(&mut self, replica: ReplicaId, old: u64, new: u64) {
        self.set((replica, new), Sums::of_entry((replica, old)), Sums::of_entry((replica, new)));
    }

    fn set(&mut self, entry: Entry, removed: Sums, added: Sums) {
        let id = number(entry.0);
        if let Some(first) = self.as_branch().filter(|branch| !branch.spans(id)).map(|branch| branch.first) {
            let mut above = Branch::between(first, id);
            above.children[above.slot(first)] = Some(self.clone());
            above.children[above.slot(id)] = Some(Tree::from_sorted(&[entry]));
            *self = Tree::from_branch(above);
            return;
        }
        let node = make_mut(&mut self.0);
        (node.sums, node.memo) = (node.sums.minus(removed).plus(added), Memo::default());
        match &mut node.body {
            Body::Leaf(entries) => {
                let position = list::find(entries, entry.0);
                list::set(entries, position, entry);
                if entries.len() > LEAF {
                    *self = Tree::from_sorted(entries);
                }
            }
            Body::Branch(branch) => {
                let slot = &mut branch.children[branch.slot(id)];
                slot.get_or_insert_with(|| Tree::from_sorted(&[])).set(entry, removed, added);
                slot.take_if(|child| child.sums().len == 0);
            }
        }
    }

    /// The smallest subtree that has all entries in the range of `other`; `None` if there are none.
    fn around(&self, other: &Tree) -> Option<&Tree> {
        let (first, last) = match &other.0.body {
            Body::Leaf(entries) => (number(entries.first()?.0), number(entries.last()?.0)),
            Body::Branch(branch) => (branch.first, branch.last()),
        };
        let mut tree = self;
        while let Some(branch) = tree.as_branch()
            && first >> branch.shift == last >> branch.shift
        {
            tree = branch.children[branch.slot(first)].as_ref().filter(|_| branch.spans(first))?;
        }
        Some(tree)
    }

    /// Whether this tree has every event of `other`.
    pub(super) fn covers(&self, other: &Tree) -> bool {
        let (ours, theirs) = (&*self.0, &*other.0);
        if core::ptr::eq(ours, theirs) || ours.memo.covers(&theirs.memo) {
            return true;
        }
        if ours.sums.events < theirs.sums.events || ours.sums.len < theirs.sums.len {
            return false;
        }
        let covers = match (&ours.body, &theirs.body) {
            (Body::Leaf(ours), Body::Leaf(theirs)) => list::since(theirs, ours).next().is_none(),
            (_, Body::Leaf(theirs)) => theirs.iter().all(|(replica, seq)| self.get(*replica) >= *seq),
            (_, Body::Branch(theirs)) => {
                theirs.beside(Some(self)).all(|(child, ours)| ours.is_some_and(|ours| ours.covers(child)))
            }
        };
        if covers && ours.sums.events == theirs.sums.events {
            ours.memo.record_equal(&theirs.memo);
        } else if covers {
            ours.memo.record_covers(&theirs.memo);
        }
        covers
    }

    /// Appends the events that this tree has and `other` lacks, in order of replica id.
    pub(super) fn since(&self, other: Option<&Tree>, spans: &mut Vec<Span>) {
        if other.is_some_and(|other| other.covers(self)) {
            return;
        }
        match (&self.0.body, other.map(|other| &other.0.body)) {
            (Body::Leaf(ours), Some(Body::Leaf(theirs))) => spans.extend(list::since(ours, theirs)),
            (Body::Leaf(ours), _) => {
                let after = |replica| other.map_or(0, |other| other.get(replica));
                let all = ours.iter().map(|&(replica, to)| Span { replica, after: after(replica), to });
                spans.extend(all.filter(|span| span.after < span.to));
            }
            (Body::Branch(ours), _) => {
                for (child, theirs) in ours.beside(other) {
                    child.since(theirs, spans);
                }
            }
        }
    }
}

/// The entries of a version, in order of replica id.
#[derive(Debug)]
pub(super) struct Iter<'a> {
    leaf: slice::Iter<'a, Entry>,
    /// The subtrees after the current leaf, the next one last.
    later: Vec<&'a Tree>,
}

impl<'a> Iter<'a> {
    pub(super) fn of_list(entries: &'a [Entry]) -> Self {
        Iter { leaf: entries.iter(), later: Vec::new() }
    }

    pub(super) fn of_tree(tree: &'a Tree) -> Self {
        Iter { leaf: [].iter(), later: vec![tree] }
    }

    /// Continues after the current leaf: skips `skip` entries, and returns the next.
    #[cold]
    fn after_leaf(&mut self, mut skip: usize) -> Option<Entry> {
        self.leaf = [].iter();
        while let Some(tree) = self.later.pop() {
            match &tree.0.body {
                _ if skip >= tree.sums().len => skip -= tree.sums().len,
                Body::Branch(branch) => self.later.extend(branch.children.iter().rev().flatten()),
                Body::Leaf(entries) => {
                    self.leaf = entries.iter();
                    return self.leaf.nth(skip).copied();
                }
            }
        }
        None
    }
}

impl Iterator for Iter<'_> {
    type Item = Entry;

    #[inline]
    fn next(&mut self) -> Option<Entry> {
        match self.leaf.next() {
            None if !self.later.is_empty() => self.after_leaf(0),
            next => next.copied(),
        }
    }

    fn nth(&mut self, n: usize) -> Option<Entry> {
        match n.checked_sub(self.leaf.len()) {
            Some(beyond) => self.after_leaf(beyond),
            None => self.leaf.nth(n).copied(),
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let len = self.leaf.len() + self.later.iter().map(|tree| tree.sums().len).sum::<usize>();
        (len, Some(len))
    }
}

impl ExactSizeIterator for Iter<'_> {}
