//! The guarantees and costs that the network simulator checks, and that it notices their violation.

use crdt::testkit::Situations;
use crdt_sim::network::{
    Plan, SETTLE_MS, SITUATIONS, Topology, Violation, lose_durable_events, reconnect, run,
};

#[test]
fn a_run_replays_exactly() {
    let plan = Plan { nodes: 9, edits: 5, ..Plan::default() };
    assert_eq!(run(&plan, |_| ()), run(&plan, |_| ()));
}

#[test]
fn faults_reach_every_situation() {
    let mut situations = Situations::new(SITUATIONS);
    for seed in 0..20 {
        situations.observe(|| run(&Plan { nodes: 5, edits: 0, seed, ..Plan::default() }, |_| ())).unwrap();
    }
    assert!(situations.counts().all(|(_, runs)| runs >= 2), "{situations}");
}

#[test]
#[ignore = "slow"]
fn every_topology_meets_all_guarantees_at_minimum_cost() {
    on_each(&Topology::ALL, |topology| {
        let plan = Plan { topology, docs: 2, edits: 10, churn_s: 3, ..Plan::default() };
        let report = run(&plan, |_| ()).unwrap();
        assert_eq!(report.quiet.frames_per_edit, 19.0, "{topology:?}");
        assert_eq!(report.quiet.delivered, 1.0);
        assert!(report.settled_ms < 5_000, "{topology:?}: {}", report.settled_ms);
        assert!(report.quiet.stretch < 1.001, "{topology:?}: {}", report.quiet.stretch);
    });
}

/// Convergence is checked after every stage, not only after the faults.
#[test]
fn failure_to_converge_is_a_violation() {
    let latency_ms = (SETTLE_MS + 10_000, SETTLE_MS + 10_000);
    let plan = Plan { nodes: 2, topology: Topology::Line, latency_ms, faults: 0, ..Plan::default() };
    assert_eq!(run(&plan, |_| ()), Err(Violation::Apart(0, 1)));
}

/// The record of durable events must not be overwritten by the next fsync, or a loss would go unnoticed.
#[test]
fn losing_durable_events_is_a_violation() {
    assert_eq!(lose_durable_events(), Err(Violation::Lost(0)));
}

/// Each document numbers its events from 1, so a dot alone does not identify an edit.
#[test]
fn edits_of_many_documents_are_told_apart() {
    let plan = Plan { writers: 1, docs: 5, at_once: 5, churn_s: 0, faults: 0, ..Plan::default() };
    let quiet = run(&plan, |_| ()).unwrap().quiet;
    assert_eq!(quiet.delivered, 1.0, "{quiet:?}");
}

#[test]
fn nodes_at_zero_latency_count_as_receivers() {
    let plan = Plan { latency_ms: (0, 0), churn_s: 0, faults: 0, ..Plan::default() };
    let quiet = run(&plan, |_| ()).unwrap().quiet;
    assert_eq!((quiet.least_frames, quiet.frames_per_edit), (19.0, 19.0));
}

/// All nodes write, at twenty edits per second in total, while one link fails every second.
#[test]
#[ignore = "slow"]
fn churn_costs_little_and_loses_nothing() {
    on_each(&[Topology::Ring, Topology::Mesh, Topology::Grid, Topology::Regular4], |topology| {
        let plan = Plan { topology, nodes: 16, writers: 16, every_ms: 50, faults: 5, ..Plan::default() };
        let report = run(&plan, |_| ()).unwrap();
        assert_eq!(report.churn.delivered, 1.0, "{topology:?}");
        let frames = report.churn.frames_per_edit / report.churn.least_frames;
        assert!(frames <= 1.15 && report.churn.copies <= 1.15, "{topology:?}: {:?}", report.churn);
    });
}

/// A broadcast tree that was repaired over a detour must return to the shortest paths.
#[test]
#[ignore = "slow"]
fn after_faults_edits_take_the_fastest_paths_again() {
    on_each(&[Topology::Grid, Topology::Random, Topology::Regular4], |topology| {
        let latency_ms = (5, 60);
        // At 50 ms, each of the ten writers would be in step with the announcements, which come at fixed moments. The
        // same end of a link would then always announce first, and the other could never show that it is faster.
        let plan = Plan { topology, edits: 1_000, every_ms: 47, churn_s: 0, latency_ms, ..Plan::default() };
        let calm = run(&plan, |_| ()).unwrap().calm;
        assert!(calm.stretch <= 1.02 && calm.copies <= 1.02, "{topology:?}: {calm:?}");
    });
}

#[test]
fn a_link_settles_soon_after_the_last_edit() {
    for seed in 0..400 {
        assert_eq!(reconnect(seed), Ok(()), "seed {seed}");
    }
}

/// Runs `check` on all topologies in parallel, because each run is slow.
fn on_each(topologies: &[Topology], check: impl Fn(Topology) + Sync) {
    std::thread::scope(|all| {
        for topology in topologies {
            all.spawn(|| check(*topology));
        }
    });
}
