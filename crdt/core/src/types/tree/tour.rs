//! [`Tour`]: answers questions about the ancestors, depth and row of a node in `O(log n)` time, whatever the
//! shape of the tree.
//!
//! Each tree of a forest is written as a sequence of brackets: a node's opening bracket, the brackets of its
//! children, and its closing bracket. The sequence is stored as an AVL tree that counts brackets. Moving a
//! subtree cuts a part out of one sequence and pastes it into another.
//!
//! Sources: the Euler tour trees of Henzinger and King, "Randomized fully dynamic graph algorithms with
//! polylogarithmic time per operation", 1999. Splitting and joining follow Blelloch, Ferizovic, Sun, "Just
//! join for parallel ordered sets", 2016.

use alloc::vec::Vec;

use super::count_step;

/// One end of a node, which is identified by its slot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Bracket(u32);

impl Bracket {
    /// The empty sequence.
    const NONE: Bracket = Bracket(u32::MAX);

    pub(super) fn open(slot: u32) -> Self {
        Bracket(2 * slot)
    }

    pub(super) fn close(slot: u32) -> Self {
        Bracket(2 * slot + 1)
    }

    fn is_open(self) -> bool {
        self.0 & 1 == 0
    }
}

/// Where a bracket is. Positions in one tree are ordered like their brackets.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct TourPosition {
    /// Identifies the tree until the next change.
    sequence: Bracket,
    /// The numbers of opening and closing brackets before it.
    opens: u32,
    closes: u32,
}

impl TourPosition {
    pub(super) fn is_in_tree_of(self, other: TourPosition) -> bool {
        self.sequence == other.sequence
    }

    /// The number of nodes before this one in depth-first order.
    pub(super) fn row(self) -> usize {
        self.opens as usize
    }

    /// The number of ancestors.
    pub(super) fn depth(self) -> usize {
        (self.opens - self.closes) as usize
    }
}

const LEFT: usize = 0;
const RIGHT: usize = 1;

/// A bracket as a node of an AVL tree. The counts and the height are those of its subtree.
#[derive(Clone, Copy, Debug)]
struct Link {
    parent: Bracket,
    children: [Bracket; 2],
    opens: u32,
    closes: u32,
    height: u8,
}

const EMPTY: Link =
    Link { parent: Bracket::NONE, children: [Bracket::NONE; 2], opens: 0, closes: 0, height: 0 };

/// A forest whose nodes are numbered by slots.
#[derive(Clone, Debug, Default)]
pub(super) struct Tour {
    links: Vec<Link>,
}

impl Tour {
    /// Makes room for this many slots. Each new one must then be part of a call of [`build`](Self::build).
    pub(super) fn resize(&mut self, slots: usize) {
        self.links.resize(2 * slots, EMPTY);
    }

    /// Makes a tree from brackets that are in no other, in `O(n)` time.
    pub(super) fn build(&mut self, brackets: &[Bracket]) -> Bracket {
        let (before, rest) = brackets.split_at(brackets.len() / 2);
        let Some((middle, after)) = rest.split_first() else { return Bracket::NONE };
        let children = [self.build(before), self.build(after)];
        self.set(*middle, children)
    }

    /// Makes a node with its descendants a tree of its own.
    pub(super) fn cut(&mut self, slot: u32) {
        let (open, close) = (Bracket::open(slot), Bracket::close(slot));
        let [before, _] = self.split(open);
        let [inside, after] = self.split(close);
        let inside = self.join(Bracket::NONE, open, inside);
        self.join(inside, close, Bracket::NONE);
        if after != Bracket::NONE {
            let first = self.first(after);
            let [_, after] = self.split(first);
            self.join(before, first, after);
        }
    }

    /// Inserts the tree whose top is `slot` behind a bracket of another tree.
    pub(super) fn paste(&mut self, slot: u32, behind: Bracket) {
        let close = Bracket::close(slot);
        let [before, after] = self.split(behind);
        let [inside, _] = self.split(close);
        let before = self.join(before, behind, inside);
        self.join(before, close, after);
    }

    pub(super) fn position(&self, bracket: Bracket) -> TourPosition {
        let Link { opens, closes, .. } = self.link(self.link(bracket).children[LEFT]);
        let mut position = TourPosition { sequence: bracket, opens, closes };
        loop {
            let child = self.link(position.sequence);
            if child.parent == Bracket::NONE {
                return position;
            }
            let parent = self.link(child.parent);
            if parent.children[RIGHT] == position.sequence {
                position.opens += parent.opens - child.opens;
                position.closes += parent.closes - child.closes;
            }
            position.sequence = child.parent;
        }
    }

    /// The slot of the node in a row of the tree that contains `slot`. Row 0 is the top.
    pub(super) fn at_row(&self, slot: u32, mut row: usize) -> Option<u32> {
        let mut bracket = self.position(Bracket::open(slot)).sequence;
        while bracket != Bracket::NONE {
            let [left, right] = self.link(bracket).children;
            match row.checked_sub(self.link(left).opens as usize) {
                None => bracket = left,
                Some(0) if bracket.is_open() => return Some(bracket.0 / 2),
                Some(rest) => (bracket, row) = (right, rest - usize::from(bracket.is_open())),
            }
        }
        None
    }

    fn link(&self, bracket: Bracket) -> Link {
        count_step();
        self.links.get(bracket.0 as usize).copied().unwrap_or(EMPTY)
    }

    fn height(&self, root: Bracket) -> u8 {
        self.link(root).height
    }

    fn first(&self, root: Bracket) -> Bracket {
        match self.link(root).children[LEFT] {
            Bracket::NONE => root,
            left => self.first(left),
        }
    }

    /// Makes `root` the root of an AVL tree with these children, and returns it.
    fn set(&mut self, root: Bracket, children: [Bracket; 2]) -> Bracket {
        let opens = u32::from(root.is_open());
        let mut link = Link { children, opens, closes: 1 - opens, height: 1, ..EMPTY };
        for child in children {
            if let Some(child) = self.links.get_mut(child.0 as usize) {
                child.parent = root;
                link.opens += child.opens;
                link.closes += child.closes;
                link.height = link.height.max(child.height + 1);
            }
        }
        self.links[root.0 as usize] = link;
        root
    }

    /// Like [`set`](Self::set), but rotates if the heights of the children differ by two.
    fn balance(&mut self, root: Bracket, children: [Bracket; 2]) -> Bracket {
        let Some(high) = self.higher_side(children) else { return self.set(root, children) };
        // The rotations are written for a high right side, and mirrored for the left.
        let mirror = |[a, b]: [Bracket; 2]| if high == RIGHT { [a, b] } else { [b, a] };
        let [low, child] = mirror(children);
        let [inner, outer] = mirror(self.link(child).children);
        if self.height(inner) <= self.height(outer) {
            let root = self.set(root, mirror([low, inner]));
            return self.set(child, mirror([root, outer]));
        }
        let [near, far] = mirror(self.link(inner).children);
        let children = [self.set(root, mirror([low, near])), self.set(child, mirror([far, outer]))];
        self.set(inner, mirror(children))
    }

    /// The side whose AVL tree is too high to be a sibling of the other, if there is one.
    fn higher_side(&self, roots: [Bracket; 2]) -> Option<usize> {
        let [left, right] = roots.map(|root| self.height(root));
        (left.abs_diff(right) > 1).then_some(if left > right { LEFT } else { RIGHT })
    }

    /// Concatenates two sequences with a bracket between them. The cost is the difference of their heights.
    fn join(&mut self, left: Bracket, middle: Bracket, right: Bracket) -> Bracket {
        match self.higher_side([left, right]) {
            None => self.set(middle, [left, right]),
            Some(LEFT) => {
                let [outer, inner] = self.link(left).children;
                let inner = self.join(inner, middle, right);
                self.balance(left, [outer, inner])
            }
            Some(_) => {
                let [inner, outer] = self.link(right).children;
                let inner = self.join(left, middle, inner);
                self.balance(right, [inner, outer])
            }
        }
    }

    /// Takes a bracket out of its sequence, and returns the sequences before and after it.
    fn split(&mut self, bracket: Bracket) -> [Bracket; 2] {
        let Link { children: mut parts, mut parent, .. } = self.link(bracket);
        let mut child = bracket;
        while parent != Bracket::NONE {
            let Link { children: [left, right], parent: next, .. } = self.link(parent);
            if right == child {
                parts[LEFT] = self.join(left, parent, parts[LEFT]);
            } else {
                parts[RIGHT] = self.join(parts[RIGHT], parent, right);
            }
            (child, parent) = (parent, next);
        }
        for part in parts {
            if let Some(root) = self.links.get_mut(part.0 as usize) {
                root.parent = Bracket::NONE;
            }
        }
        parts
    }
}
