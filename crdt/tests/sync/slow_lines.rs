//! A backlog crosses simulated lines of 64 kbit/s and 600 ms about once.

use crdt_sim::network::{Backlog, Line, Plan, Topology, catch_up, run_over};

/// The most that a catch-up may cost.
#[derive(Clone, Copy)]
struct Bounds {
    deltas_per_doc: f64,
    bytes_over_content: f64,
}

const TREE: Bounds = Bounds { deltas_per_doc: 1.05, bytes_over_content: 1.2 };
/// A new author's deltas take every link until its tree has formed, which costs each link a few messages.
const CYCLES: Bounds = Bounds { deltas_per_doc: 1.4, bytes_over_content: 1.75 };
const TWO_HUBS: Bounds = Bounds { deltas_per_doc: 1.05, bytes_over_content: 1.4 };

struct Case {
    name: &'static str,
    plan: Plan,
    backlog: Backlog,
    bounds: Bounds,
}

fn slow_line() -> Line {
    Line::default().with_bandwidth(64).with_buffer(64 << 10)
}

/// The backlog is about twice as large as the buffer.
fn plan(topology: Topology, nodes: usize) -> Plan {
    Plan { topology, nodes, docs: 300, edits: 60, writers: 1, latency_ms: (280, 320), ..Plan::default() }
}

/// Prints the figures of all cases, and then checks them.
fn check(cases: &[Case]) {
    let mut costs = Vec::new();
    for case in cases {
        let cost = catch_up(&case.plan, slow_line(), case.backlog);
        println!("{:<20} {cost:.3?}", case.name);
        costs.push(cost);
    }
    for (Case { name, bounds, .. }, cost) in cases.iter().zip(costs) {
        let cost = cost.expect(name);
        assert!(cost.deltas_per_doc >= 1.0, "{name}: {cost:?}");
        assert!(cost.deltas_per_doc <= bounds.deltas_per_doc, "{name}: {cost:?}");
        assert!(cost.bytes_over_content <= bounds.bytes_over_content, "{name}: {cost:?}");
    }
}

#[test]
fn a_backlog_reaches_each_node_about_once() {
    let cases = Topology::ALL.map(|topology| {
        let is_tree = matches!(topology, Topology::Line | Topology::Star | Topology::Tree);
        let bounds = if is_tree { TREE } else { CYCLES };
        let plan = Plan { docs: if is_tree { 300 } else { 1_500 }, ..plan(topology, 6) };
        Case { name: topology.name(), plan, backlog: Backlog::default(), bounds }
    });
    check(&cases);
}

#[test]
fn a_site_with_two_hubs_downloads_a_backlog_about_once() {
    let case = |name, writers, backlog| {
        let plan = Plan { writers, ..plan(Topology::Mesh, 3) };
        Case { name, plan, backlog, bounds: TWO_HUBS }
    };
    let at_hubs = Backlog::default().held_by(2);
    check(&[
        case("one author", 1, at_hubs),
        case("many authors", 50, at_hubs),
        case("stale, one author", 1, at_hubs.stale()),
        case("stale, many authors", 50, at_hubs.stale()),
    ]);
}

#[test]
fn a_buffer_does_not_make_a_line_faster() {
    let line = slow_line().with_buffer(1 << 20);
    let cost = catch_up(&plan(Topology::Line, 2), line, Backlog::default()).unwrap();
    let content_bits = 8.0 * cost.bytes as f64 / cost.bytes_over_content;
    assert!(cost.settled_ms as f64 >= content_bits / 64.0, "{cost:?}");
}

#[test]
fn nodes_converge_through_faults_on_slow_lines() {
    for seed in 0..5 {
        let plan = Plan { docs: 3, edits: 0, seed, ..plan(Topology::Random, 5) };
        let result = run_over(&plan, slow_line(), |_| ());
        assert_eq!(result.err(), None, "seed {seed}");
    }
}
