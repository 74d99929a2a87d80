//! [`Ancestors`]: answers level-ancestor queries in the Fugue tree, for the binary search among siblings.
//!
//! The search needs to know through which child of a neighbour some character descends from it. The nodes
//! here are whole insertions, because each character of an insertion is the child of the previous one. Each
//! node stores its depth, its parent and one jump pointer, which lets any ancestor be reached in
//! `O(log depth)` steps (E. Myers, "An applicative random-access stack", 1983).
//!
//! Only insertions that were queried, and their ancestors, are stored, so the structure is usually empty.
//! Parents never change, so entries stay valid until the next garbage collection.

use smallvec::SmallVec;

use crate::text::core::Core;
use crate::text::sequence::chunk::Id;

/// An insertion. Numbers are assigned when insertions are first asked for.
#[derive(Clone, Copy, Debug)]
struct Node {
    first: Id,
    /// 1 if no remembered insertion is above.
    depth: u32,
    /// Itself if no insertion is above.
    parent: u32,
    /// An ancestor further up.
    jump: u32,
}

/// No number yet.
const NONE: u32 = u32::MAX;

/// The known ancestors of some insertions.
#[derive(Clone, Debug, Default)]
pub(in crate::text) struct Ancestors {
    nodes: Vec<Node>,
    /// By replica and place in the log.
    numbers: Vec<Vec<u32>>,
}

impl Ancestors {
    /// The first character of an insertion.
    pub(in crate::text) fn first(&self, node: u32) -> Id {
        self.nodes[node as usize].first
    }

    pub(in crate::text) fn depth(&self, node: u32) -> u32 {
        self.nodes[node as usize].depth
    }

    /// The insertion of a character; `None` if it is forgotten.
    pub(in crate::text) fn node(&mut self, core: &Core, id: Id) -> Option<u32> {
        let (mut above, mut below) = (None, SmallVec::<u32, 16>::new());
        let mut next = Some(id);
        while let Some((at, first)) = next.and_then(|id| core.log.insertion(id)) {
            let new = self.nodes.len() as u32;
            let number = self.number(first.replica, at);
            if *number != NONE {
                above = Some(*number);
                break;
            }
            *number = new;
            // So that the search ends even in a forged cycle.
            self.nodes.push(Node { first, depth: 1, parent: new, jump: new });
            below.push(new);
            next = core.parent(first);
            core.count_step();
        }
        while let Some(node) = below.pop() {
            above.into_iter().for_each(|above| self.hang(node, above));
            above = Some(node);
        }
        above
    }

    fn number(&mut self, replica: u32, at: usize) -> &mut u32 {
        let replica = replica as usize;
        if replica >= self.numbers.len() {
            self.numbers.resize_with(replica + 1, Vec::new);
        }
        let numbers = &mut self.numbers[replica];
        if at >= numbers.len() {
            numbers.resize(at + 1, NONE);
        }
        &mut numbers[at]
    }

    /// Puts an insertion below another. The jumps follow the skew-binary digits of the depth: two jumps of equal
    /// length are combined into one that is longer by one.
    fn hang(&mut self, node: u32, above: u32) {
        let Node { depth, jump, .. } = self.nodes[above as usize];
        let far = self.nodes[jump as usize];
        let [length, further] =
            [depth.saturating_sub(far.depth), far.depth.saturating_sub(self.depth(far.jump))];
        let jump = if length == further { far.jump } else { above };
        let node = &mut self.nodes[node as usize];
        (node.depth, node.parent, node.jump) = (depth.saturating_add(1), above, jump);
    }

    /// The ancestor at a depth, or the insertion itself.
    pub(in crate::text) fn at_depth(&self, mut node: u32, depth: u32, core: &Core) -> Option<u32> {
        loop {
            core.count_step();
            let Node { depth: here, parent, jump, .. } = self.nodes[node as usize];
            if here <= depth {
                return (here == depth).then_some(node);
            }
            let next = if self.depth(jump) >= depth { jump } else { parent };
            // In a forged cycle, nothing is above anything else.
            node = Some(next).filter(|next| self.depth(*next) < here)?;
        }
    }
}
