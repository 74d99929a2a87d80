//! Simulated nodes that choose their own links.

use crdt_sim::network::{Plan, self_heal};

#[test]
fn nodes_with_one_seed_survive_deaths_and_a_partition_on_few_links() {
    for (seed, nodes) in [(1, 3), (2, 12), (3, 100)] {
        let stages = self_heal(&Plan { nodes, kill_percent: 33, seed, ..Plan::default() }).unwrap();
        assert_eq!(stages.len(), 5);
        for stage in stages {
            assert!(stage.most_links <= 13, "{nodes} nodes: {stage:?}");
        }
    }
}

#[test]
fn nodes_that_carry_only_some_documents_cut_nobody_off() {
    for narrow_percent in [70, 100] {
        self_heal(&Plan { nodes: 30, docs: 4, narrow_percent, kill_percent: 33, ..Plan::default() }).unwrap();
    }
}
