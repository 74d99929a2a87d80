//! A simple, slow reference implementation of the FugueMax text CRDT.

use crdt_core::Dot;

/// An operation on one character. It refers to other characters by their dots.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum FugueOp {
    /// Inserts a character as a child of another.
    Insert {
        /// The character.
        value: char,
        /// The parent character, or `None` for the root.
        parent: Option<Dot>,
        /// The side of the parent on which the character is inserted.
        side: FugueSide,
        /// The right origin: the next character at the time of insertion, deleted or not. `None` at the end
        /// of the text.
        right: Option<Dot>,
    },
    /// Deletes a character, leaving a tombstone.
    Delete {
        /// The character to delete.
        target: Dot,
    },
}

/// The side of its parent on which a character is inserted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FugueSide {
    /// Before the parent.
    Left,
    /// After the parent.
    Right,
}

#[derive(Clone, Debug)]
struct Node {
    /// `None` for the root.
    dot: Option<Dot>,
    value: char,
    deleted: bool,
    right: Option<Dot>,
    /// The indices of the left children and of the right children.
    children: [Vec<usize>; 2],
}

/// A reference implementation of FugueMax, which stores a text as a tree of characters. Compare your own
/// sequence CRDT with it, as this crate does with `Text`.
///
/// It follows the paper directly and traverses the whole tree for each operation. An edit takes `O(n)` time,
/// or `O(n²)` when many replicas type at one position. Source: Weidner and Kleppmann, "The Art of the Fugue:
/// Minimizing Interleaving in Collaborative Text Editing", 2023, section 4.
///
/// ```
/// use crdt::testkit::FugueMax;
/// use crdt::{Dot, ReplicaId};
/// let [a, b] = [1, 2].map(ReplicaId::from_u128);
/// let mut text = FugueMax::new();
/// text.apply(Dot::new(a, 1), &text.insert(0, 'x'));
///
/// // Two replicas concurrently type two characters before the `x`. The second types backwards.
/// let (mut at_a, mut at_b) = (text.clone(), text.clone());
/// let mut ops = Vec::new();
/// for (n, value) in "ab".chars().enumerate() {
///     let op = at_a.insert(n, value);
///     at_a.apply(Dot::new(a, 2 + n as u64), &op);
///     ops.push((Dot::new(a, 2 + n as u64), op));
/// }
/// for (n, value) in "dc".chars().enumerate() {
///     let op = at_b.insert(0, value);
///     at_b.apply(Dot::new(b, 1 + n as u64), &op);
///     ops.push((Dot::new(b, 1 + n as u64), op));
/// }
/// for (dot, op) in &ops {
///     assert!(text.apply(*dot, op));
/// }
/// assert_eq!(text.text(), "abcdx"); // the two runs are not interleaved
/// ```
#[derive(Clone, Debug)]
pub struct FugueMax {
    /// The root first.
    nodes: Vec<Node>,
}

impl Default for FugueMax {
    fn default() -> Self {
        Self::new()
    }
}

impl FugueMax {
    /// Creates an empty text.
    pub fn new() -> Self {
        let root = Node { dot: None, value: ' ', deleted: true, right: None, children: Default::default() };
        FugueMax { nodes: vec![root] }
    }

    /// Returns the visible text.
    pub fn text(&self) -> String {
        let shown = self.order().into_iter().filter_map(|n| self.nodes.get(n)).filter(|node| !node.deleted);
        shown.map(|node| node.value).collect()
    }

    /// Returns the dot of every character in order, including tombstones, and whether it is visible.
    pub fn all(&self) -> Vec<(Dot, bool)> {
        let nodes = self.order().into_iter().filter_map(|n| self.nodes.get(n));
        nodes.filter_map(|node| Some((node.dot?, !node.deleted))).collect()
    }

    /// Returns the operation that inserts a character at the visible position `pos`, or at the end if `pos`
    /// is past it. The text does not change.
    pub fn insert(&self, pos: usize, value: char) -> FugueOp {
        let order = self.order();
        let shown = |n: &usize| self.nodes.get(*n).is_some_and(|node| !node.deleted);
        // The left origin is a visible character, or the root at the start of the text.
        let left =
            pos.checked_sub(1).and_then(|last| order.iter().copied().filter(shown).take(last + 1).last());
        let left = left.unwrap_or(0);
        let right = order.iter().skip_while(|n| **n != left).nth(1).and_then(|n| self.nodes.get(*n)?.dot);
        match self.nodes.get(left) {
            Some(node) if node.children[1].is_empty() => {
                FugueOp::Insert { value, parent: node.dot, side: FugueSide::Right, right }
            }
            _ => FugueOp::Insert { value, parent: right, side: FugueSide::Left, right },
        }
    }

    /// Returns the operation that deletes the visible character at `pos`, or `None` if `pos` is past the end.
    pub fn delete(&self, pos: usize) -> Option<FugueOp> {
        let mut shown = self.all().into_iter().filter(|(_, shown)| *shown);
        shown.nth(pos).map(|(target, _)| FugueOp::Delete { target })
    }

    /// Applies a local or remote operation. For an insertion, `dot` identifies the new character.
    ///
    /// Returns `false`, and changes nothing, if the operation refers to an unknown character.
    pub fn apply(&mut self, dot: Dot, op: &FugueOp) -> bool {
        match *op {
            FugueOp::Delete { target } => {
                self.find(Some(target)).and_then(|n| self.nodes.get_mut(n)).map(|node| node.deleted = true)
            }
            FugueOp::Insert { value, parent, side, right } => self.put(dot, value, parent, side, right),
        }
        .is_some()
    }

    fn put(
        &mut self,
        dot: Dot,
        value: char,
        parent: Option<Dot>,
        side: FugueSide,
        right: Option<Dot>,
    ) -> Option<()> {
        let (parent, new) = (self.find(parent)?, self.nodes.len());
        self.find(right)?;
        let siblings = self.nodes.get(parent)?.children.get(side as usize)?;
        let order = if siblings.is_empty() { Vec::new() } else { self.order() };
        let place = |dot: Option<Dot>| match dot {
            Some(_) => self.find(dot).and_then(|of| order.iter().position(|n| *n == of)),
            None => Some(usize::MAX),
        };
        // FugueMax differs from Fugue here: right children are sorted in reverse order of their right
        // origins.
        let key = |dot: Option<Dot>, right: Option<Dot>| match side {
            FugueSide::Left => (None, dot),
            FugueSide::Right => (Some(std::cmp::Reverse(place(right))), dot),
        };
        let own = key(Some(dot), right);
        let before = |n: &&usize| self.nodes.get(**n).is_some_and(|node| key(node.dot, node.right) < own);
        let at = siblings.iter().take_while(before).count();
        self.nodes.push(Node { dot: Some(dot), value, deleted: false, right, children: Default::default() });
        self.nodes.get_mut(parent)?.children.get_mut(side as usize)?.insert(at, new);
        Some(())
    }

    fn find(&self, dot: Option<Dot>) -> Option<usize> {
        self.nodes.iter().position(|node| node.dot == dot)
    }

    /// All nodes in the order of the text, the root first: it has no left children.
    fn order(&self) -> Vec<usize> {
        let (mut out, mut stack) = (Vec::new(), vec![(0, false)]);
        while let Some((n, left_done)) = stack.pop() {
            let Some(Node { children: [left, right], .. }) = self.nodes.get(n) else { continue };
            if left_done {
                out.push(n);
            } else {
                stack.extend(right.iter().rev().map(|child| (*child, false)));
                stack.push((n, true));
                stack.extend(left.iter().rev().map(|child| (*child, false)));
            }
        }
        out
    }
}
