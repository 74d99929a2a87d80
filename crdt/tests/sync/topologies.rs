//! Real documents of every kind converge in graphs with many cycles, and no node refuses the delta of another.
//!
//! `TOPOLOGY_SEEDS` sets the number of runs of the long test, and `SEED` its first one.

use crdt_sim::network::{Line, Plan, Report, Topology, run_documents};

use crate::support::Dice;
use crate::workload::{Sort, Sorts};

/// No edit may take this long to reach a node, even if its only path is cut for two seconds and it has to be requested.
const SLOWEST_MS: u64 = 10_000;

/// Runs the network, the load and the documents that a seed selects.
fn run(seed: u64, nodes: usize) -> Report {
    let dice = &mut Dice(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let topologies =
        [Topology::Random, Topology::Regular4, Topology::Regular6, Topology::Grid, Topology::ScaleFree];
    // With few documents, the edits meet more often.
    let first = seed as usize % Sort::ALL.len();
    let sorts = [Sort::ALL[first], Sort::ALL[dice.below(Sort::ALL.len())]];
    let plan = Plan {
        nodes,
        topology: topologies[dice.below(topologies.len())],
        writers: [4, 10, 20][dice.below(3)],
        docs: 1 + dice.below(2),
        narrow_percent: [0, 0, 20][dice.below(3)],
        edits: 60,
        every_ms: [10, 30, 100][dice.below(3)],
        churn_s: 2,
        faults: 12,
        // As in the demo, nodes may have to share two processors, so that edits pile up at relays.
        processors: [0, 2][dice.below(2)],
        service_us: [20, 100][dice.below(2)],
        seed,
        ..Plan::default()
    };
    let line = Line::default().with_bandwidth([100_000, 1_000][dice.below(2)]);
    let report = run_documents(&plan, line, Sorts(&sorts));
    report.unwrap_or_else(|violation| panic!("seed {seed}: {violation}\n{sorts:?} in {plan:?}"))
}

fn check(seed: u64) {
    let nodes = if seed % 4 == 3 { 50 } else { 20 };
    let report = run(seed, nodes);
    let slowest = [report.quiet, report.churn, report.killed, report.calm].map(|stage| stage.max_ms as u64);
    println!("seed {seed}: the slowest edit of each stage took {slowest:?} ms");
    assert!(slowest.iter().all(|ms| *ms < SLOWEST_MS), "seed {seed}: {slowest:?}");
}

/// Regression test: with the seeds 21 and 63, a node refused an honest delta, and gave the document up on that link.
/// With the seed 464, a node got a derived event without its transaction.
#[test]
fn documents_converge_promptly_and_without_a_refusal() {
    for seed in [14, 21, 63, 464] {
        check(seed);
    }
}

#[test]
#[ignore = "takes many minutes even with optimization; .ci/full runs it"]
fn release_only_documents_converge_with_many_seeds() {
    let number = |name, default| std::env::var(name).map_or(default, |value| value.parse().unwrap());
    let first = number("SEED", 0);
    for seed in first..first + number("TOPOLOGY_SEEDS", 1_000) {
        check(seed);
    }
}
