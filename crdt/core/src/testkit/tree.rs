//! The edits that the kit makes in a [`Tree`].

use std::collections::BTreeMap;

use crate::dots::Cx;
use crate::types::tree::{NodeId, Position, Tree};

use super::situation::reach_if;
use super::{Edited, Pick, cleared, is_clear};

impl<V: Edited> Edited for Tree<V> {
    /// The view is the nodes in order with their depths, which each replica derives locally, and the whole tree.
    type Shown = (Vec<(usize, NodeId)>, Self);

    fn shown(&self) -> Self::Shown {
        (self.walk().collect(), self.clone())
    }

    fn edit(&mut self, pick: &mut Pick<'_>, cx: &mut Cx) {
        let ([n, focus, other], nodes) = ([(); 3].map(|()| pick.byte()), parents(self));
        let order = Vec::from_iter(self.walk().map(|(_, node)| node));
        let pick = |n: u8| order.get(usize::from(n) % (order.len() + 1)).copied();
        // A cycle needs concurrent moves of nodes that several replicas know, so half of the edits work towards that.
        let (what, node, parent) = match (focus >= 128, order.len()) {
            (false, _) if is_clear(n) => return cleared(self, cx),
            (false, _) => (n % 4, pick(n / 4), pick(n / 9)),
            (true, 0 | 1) => (0, None, None),
            (true, len) => {
                let at = usize::from(n) % len;
                (2, Some(order[at]), Some(order[(at + 1 + usize::from(other) % (len - 1)) % len]))
            }
        };
        match (what, node) {
            (0, parent) => {
                let node = self.create(parent, Position::Last, cx);
                assert_eq!(
                    self.children(parent).next_back(),
                    Some(node),
                    "a new node is in the wrong position"
                );
            }
            (1, Some(node)) => drop(self.update(node, cx, |value, cx| value.edit(&mut Pick::new(&[n]), cx))),
            (2, Some(node)) => {
                reach_if(is_below_ignored_move(self, node), "a node was moved after a cycle above it");
                let is_moved = self.move_to(node, parent, Position::First, cx);
                let is_first = self.children(parent).next() == Some(node);
                assert_eq!(is_first, is_moved, "a moved node is in the wrong position");
            }
            (3, Some(node)) if n.is_multiple_of(3) => {
                reach_if(is_below_ignored_move(self, node), "a node was removed after a cycle above it");
                assert!(self.remove(node, cx) && !self.contains(node));
            }
            (3, None) => return self.purge(cx),
            _ => {}
        }
        let has_moved = |(other, parent): (&NodeId, &Option<NodeId>)| {
            Some(*other) != node && self.contains(*other) && self.parent(*other) != *parent
        };
        assert!(!nodes.iter().any(has_moved), "an edit has moved another node");
    }

    fn is_consistent(&self) -> bool {
        reach_if(self.gave_way().next().is_some(), "two moves made a cycle");
        let is_contested = |node| self.moves(node).is_some_and(|mut moves| moves.nth(1).is_some());
        reach_if(self.walk().any(|(_, node)| is_contested(node)), "one node was moved concurrently");
        self.is_indexed()
    }
}

fn parents<V: Edited>(tree: &Tree<V>) -> BTreeMap<NodeId, Option<NodeId>> {
    tree.walk().map(|(_, node)| (node, tree.parent(node))).collect()
}

/// Whether the last move of one of a node's ancestors is ignored, because it would close a cycle.
fn is_below_ignored_move<V: Edited>(tree: &Tree<V>, node: NodeId) -> bool {
    tree.gave_way().any(|ignored| tree.ancestors(node).any(|ancestor| ancestor == ignored))
}
