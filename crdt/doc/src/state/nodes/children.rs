//! [`Children`]: the numbers of the children of a node, in the order of their keys.
//!
//! The keys are in the nodes, so this sequence compares nothing itself.

use std::slice;

use super::node::NodeIdx;
use crate::text::small;

/// This many children need no allocation, which is enough for most records.
const INLINE: usize = 9;
/// A longer chunk is divided, so that an insertion moves few numbers.
const MAX_CHUNK: usize = small(256, 12);

#[derive(Clone, Debug)]
pub(super) enum Children {
    Few {
        len: u8,
        nodes: [NodeIdx; INLINE],
    },
    /// There is at least one chunk, and none is empty.
    Many(Vec<Vec<NodeIdx>>),
}

/// The place of a child, or of the gap before it. It is valid until the sequence changes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Position {
    chunk: usize,
    index: usize,
}

impl Default for Children {
    #[inline]
    fn default() -> Self {
        Children::Few { len: 0, nodes: [NodeIdx::ROOT; INLINE] }
    }
}

impl Children {
    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Children::Few { len: 0, .. })
    }

    /// Whether there are at least two.
    #[inline]
    pub(super) fn has_several(&self) -> bool {
        !matches!(self, Children::Few { len: 0 | 1, .. })
    }

    #[inline]
    fn chunk(&self, chunk: usize) -> &[NodeIdx] {
        match self {
            Children::Few { len, nodes } => &nodes[..usize::from(*len)],
            Children::Many(chunks) => &chunks[chunk],
        }
    }

    /// The gap after the last child.
    #[inline]
    pub(super) fn end(&self) -> Position {
        let chunk = match self {
            Children::Few { .. } => 0,
            Children::Many(chunks) => chunks.len() - 1,
        };
        Position { chunk, index: self.chunk(chunk).len() }
    }

    #[inline]
    pub(super) fn last(&self) -> Option<NodeIdx> {
        self.chunk(self.end().chunk).last().copied()
    }

    /// The gap before the first child for which `is_before` is false.
    #[inline(always)]
    pub(super) fn partition_point(&self, is_before: impl Fn(NodeIdx) -> bool) -> Position {
        let mut chunk = 0;
        if let Children::Many(chunks) = self {
            // New list elements, and keys that arrive in order, come after all others, so the last chunk is tried first.
            let mut end = chunks.len();
            let mut probe = end - 1;
            while chunk < end {
                if is_before(chunks[probe][chunks[probe].len() - 1]) {
                    chunk = probe + 1;
                } else {
                    end = probe;
                }
                probe = chunk + (end - chunk) / 2;
            }
            if chunk == chunks.len() {
                return self.end();
            }
        }
        Position {
            chunk,
            index: first_not_before(
                self.chunk(chunk),
                #[inline(always)]
                |node| is_before(*node),
            ),
        }
    }

    /// The child after a gap.
    #[inline]
    pub(super) fn at(&self, gap: Position) -> Option<NodeIdx> {
        self.iter_from(gap).next()
    }

    /// The child before a gap, with its position.
    #[inline]
    pub(super) fn before(&self, gap: Position) -> Option<(Position, NodeIdx)> {
        let position = match gap.index.checked_sub(1) {
            Some(index) => Position { index, ..gap },
            None => {
                let chunk = gap.chunk.checked_sub(1)?;
                Position { chunk, index: self.chunk(chunk).len() - 1 }
            }
        };
        Some((position, self.chunk(position.chunk)[position.index]))
    }

    /// The gap after the child that follows a gap. There must be such a child.
    #[inline]
    pub(super) fn step(&self, gap: Position) -> Position {
        if gap.index < self.chunk(gap.chunk).len() {
            Position { index: gap.index + 1, ..gap }
        } else {
            Position { chunk: gap.chunk + 1, index: 1 }
        }
    }

    #[inline]
    pub(super) fn iter(&self) -> Iter<'_> {
        self.iter_from(Position::default())
    }

    #[inline]
    pub(super) fn iter_from(&self, gap: Position) -> Iter<'_> {
        let later = match self {
            Children::Few { .. } => &[],
            Children::Many(chunks) => &chunks[gap.chunk + 1..],
        };
        Iter { chunk: self.chunk(gap.chunk)[gap.index..].iter(), later: later.iter() }
    }

    /// Adds `offset` to all numbers, for a move into another table.
    pub(super) fn renumber(&mut self, offset: u32) {
        let renumber = |nodes: &mut [NodeIdx]| {
            for node in nodes {
                node.0 += offset;
            }
        };
        match self {
            Children::Few { len, nodes } => renumber(&mut nodes[..usize::from(*len)]),
            Children::Many(chunks) => chunks.iter_mut().for_each(|chunk| renumber(chunk)),
        }
    }

    /// Adds a child at the end.
    #[inline]
    pub(super) fn push(&mut self, node: NodeIdx) {
        match self {
            Children::Few { len, nodes } if usize::from(*len) < INLINE => {
                nodes[usize::from(*len)] = node;
                *len += 1;
            }
            _ => _ = self.insert_among_many(self.end(), node),
        }
    }

    /// Inserts a child into a gap, and returns the gap after it.
    #[inline]
    pub(super) fn insert(&mut self, gap: Position, node: NodeIdx) -> Position {
        match self {
            Children::Few { len, nodes } if usize::from(*len) < INLINE => {
                for index in (gap.index..usize::from(*len)).rev() {
                    nodes[index + 1] = nodes[index];
                }
                nodes[gap.index] = node;
                *len += 1;
                Position { index: gap.index + 1, ..gap }
            }
            _ => self.insert_among_many(gap, node),
        }
    }

    fn insert_among_many(&mut self, gap: Position, node: NodeIdx) -> Position {
        if let Children::Few { nodes, .. } = self {
            *self = Children::Many(vec![nodes.to_vec()]);
        }
        let Children::Many(chunks) = self else {
            unreachable!("the children have just been put into a chunk")
        };
        let is_last = gap.chunk + 1 == chunks.len();
        let chunk = &mut chunks[gap.chunk];
        let mut gap = gap;
        if chunk.len() >= MAX_CHUNK {
            // Keys that arrive in order should leave full chunks behind, and not half empty ones.
            let cut = if is_last && gap.index == chunk.len() { chunk.len() } else { chunk.len() / 2 };
            let rest = chunk.split_off(cut);
            chunks.insert(gap.chunk + 1, rest);
            if gap.index >= cut {
                gap = Position { chunk: gap.chunk + 1, index: gap.index - cut };
            }
        }
        chunks[gap.chunk].insert(gap.index, node);
        Position { index: gap.index + 1, ..gap }
    }

    /// Removes the child after a gap, and returns the gap that it leaves.
    pub(super) fn remove(&mut self, gap: Position) -> Position {
        let after = self.step(gap);
        let at = Position { index: after.index - 1, ..after };
        let chunks = match self {
            Children::Few { len, nodes } => {
                nodes.copy_within(after.index.., at.index);
                *len -= 1;
                return at;
            }
            Children::Many(chunks) => chunks,
        };
        chunks[at.chunk].remove(at.index);
        if !chunks[at.chunk].is_empty() {
            return at;
        }
        chunks.remove(at.chunk);
        if at.chunk < chunks.len() {
            return at;
        }
        if chunks.is_empty() {
            *self = Children::default();
        }
        self.end()
    }
}

/// Like [`slice::partition_point`], with as few comparisons as possible, because those of keys are expensive.
#[inline(always)]
pub(super) fn first_not_before<T>(items: &[T], is_before: impl Fn(&T) -> bool) -> usize {
    let mut low = 0;
    let mut high = items.len();
    while low < high {
        let middle = low + (high - low) / 2;
        if is_before(&items[middle]) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    low
}

#[derive(Clone, Debug, Default)]
pub(super) struct Iter<'a> {
    chunk: slice::Iter<'a, NodeIdx>,
    later: slice::Iter<'a, Vec<NodeIdx>>,
}

impl Iterator for Iter<'_> {
    type Item = NodeIdx;

    #[inline]
    fn next(&mut self) -> Option<NodeIdx> {
        if let Some(node) = self.chunk.next() {
            return Some(*node);
        }
        self.chunk = self.later.next()?.iter();
        self.chunk.next().copied()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn children_behave_like_a_sorted_vector(toggled in prop::collection::vec(0..80_u32, 0..400)) {
            let mut children = Children::default();
            let mut model: Vec<NodeIdx> = Vec::new();
            for node in toggled.into_iter().map(NodeIdx) {
                let gap = children.partition_point(|other| other < node);
                let (after, next) = match model.binary_search(&node) {
                    Ok(at) => {
                        model.remove(at);
                        (children.remove(gap), at)
                    }
                    Err(at) => {
                        model.insert(at, node);
                        (children.insert(gap, node), at + 1)
                    }
                };
                prop_assert_eq!(&Vec::from_iter(children.iter()), &model);
                prop_assert_eq!(children.at(after), model.get(next).copied());
                prop_assert_eq!(children.before(after).map(|(_, node)| node), model[..next].last().copied());
                prop_assert_eq!(children.last(), model.last().copied());
            }
        }
    }
}
