//! Finds the rows, depths and ancestors of the nodes of a [`Tree`], each in `O(log n)` time.

use alloc::vec::Vec;

use crate::dots::DotStore;
use crate::util::sorted::SortedMap;

use super::tour::TourPosition;
use super::{NodeId, Tree};

impl<V: DotStore> Tree<V> {
    /// The index of a visible node in [`walk`](Self::walk).
    #[doc(hidden)]
    pub fn row_of(&self, node: NodeId) -> Option<usize> {
        // The root comes first, and has no row.
        Some(self.shape.visible_position(&self.nodes, node)?.row() - 1)
    }

    /// The node at an index of [`walk`](Self::walk).
    #[doc(hidden)]
    pub fn at_row(&self, row: usize) -> Option<NodeId> {
        self.shape.at_row(row)
    }

    /// The depth of a visible node, which is 0 at the top level.
    #[doc(hidden)]
    pub fn depth(&self, node: NodeId) -> Option<usize> {
        Some(self.shape.visible_position(&self.nodes, node)?.depth() - 1)
    }

    /// The outermost ancestor of a node that is not visible, or else that node itself. `None` if the node is
    /// visible or does not exist.
    #[doc(hidden)]
    pub fn hidden_top(&self, node: NodeId) -> Option<NodeId> {
        self.shape.hidden_top(&self.nodes, node)
    }

    /// Returns a function that finds the nearest of `nodes` at or above a node.
    #[doc(hidden)]
    pub fn nearest_of<I: Iterator<Item = NodeId>>(
        &self,
        nodes: I,
    ) -> impl Fn(NodeId) -> Option<NodeId> + use<'_, V, I> {
        let mut ends = SortedMap::new();
        for node in nodes {
            if let Some([open, close]) = self.shape.extent(&self.nodes, node) {
                ends.extend([(open, Some(node)), (close, None)]);
            }
        }
        // For each end of a subtree, the innermost one that continues after it.
        let mut open = Vec::new();
        let after = |(position, opened): (TourPosition, Option<NodeId>)| {
            match opened {
                Some(node) => open.push(node),
                None => _ = open.pop(),
            }
            (position, open.last().copied())
        };
        let innermost: Vec<(TourPosition, Option<NodeId>)> = ends.into_iter().map(after).collect();
        move |node| {
            let [position, _] = self.shape.extent(&self.nodes, node)?;
            innermost[..innermost.partition_point(|(end, _)| *end <= position)].last()?.1
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::Index;

    use super::*;
    use crate::id::ReplicaId;
    use crate::replica::Replica;
    use crate::traits::StateCrdt;
    use crate::types::tree::{Parent, Position};

    fn assert_agrees_with_walking(tree: &Tree<()>, nodes: &[NodeId]) {
        let rows: Vec<(usize, NodeId)> = tree.walk().collect();
        assert!((0..).map_while(|row| tree.at_row(row)).eq(rows.iter().map(|(_, node)| *node)));
        let some: Vec<NodeId> =
            nodes.iter().copied().step_by(3).filter(|node| tree.get(*node).is_some()).collect();
        let nearest = tree.nearest_of(some.iter().copied());
        for node in nodes.iter().copied() {
            let row = rows.iter().position(|(_, other)| *other == node);
            assert_eq!((tree.row_of(node), tree.contains(node)), (row, row.is_some()));
            assert_eq!(tree.depth(node), row.map(|row| rows[row].0));
            let path = || [node].into_iter().chain(tree.ancestors(node)).filter(|at| tree.get(*at).is_some());
            let top = path().last().filter(|top| tree.stands_below(*top) != Some(Parent::Root));
            assert_eq!(tree.hidden_top(node), top);
            assert_eq!(nearest(node), path().find(|above| some.contains(above)));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn rows_depths_and_ancestors_agree_with_walking(
            steps in prop::collection::vec((0..2_usize, 0..16_u8, any::<[Index; 2]>()), 0..120),
        ) {
            let mut replicas = [1, 2].map(|id| Replica::<Tree<()>>::new(ReplicaId::from_u128(id)));
            let mut nodes: Vec<NodeId> = Vec::new();
            for (now, (who, kind, indices)) in (0..).zip(steps) {
                let [node, parent] = indices.map(|index| nodes.get(index.index(nodes.len() + 1)).copied());
                let position = Position::At(indices[0].index(4));
                let other = replicas[1 - who].clone();
                let replica = &mut replicas[who];
                match (kind, node) {
                    (0, _) => replica.update(now, |tree, cx| tree.purge(cx)),
                    (1, Some(node)) => _ = replica.update(now, |tree, cx| tree.remove(node, cx)),
                    (2 | 3, _) => StateCrdt::merge(replica, &other),
                    (4..12, Some(node)) => _ = replica.update(now, |tree, cx| tree.move_to(node, parent, position, cx)),
                    _ => nodes.push(replica.update(now, |tree, cx| tree.create(parent, position, cx))),
                }
                assert_agrees_with_walking(replica.value(), &nodes);
            }
            let loaded = Replica::<Tree<()>>::load(&replicas[0].save(), ReplicaId::from_u128(3)).unwrap();
            assert_agrees_with_walking(loaded.value(), &nodes);
            prop_assert!(loaded.value().walk().eq(replicas[0].value().walk()));
        }
    }
}
