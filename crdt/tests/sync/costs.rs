//! What a write costs in frames and bytes, on simulated networks of every shape.

use crdt::testkit::sim::{Plan, Topology, run};

/// The most bytes of a Delta frame for a small write, and of the other frames on average.
const DELTA_BYTES: f64 = 20.0;
const CONTROL_BYTES: f64 = 8.0;

/// Each receiver gets one delta, and acknowledges it. Announcements cover several writes, so a link that is not in the
/// writer's tree carries less than one frame for each write and direction.
#[test]
fn a_write_costs_one_delta_for_each_receiver_and_little_on_other_links() {
    let mut faults = Vec::new();
    for (seed, topology) in (1..).zip(Topology::ALL) {
        for nodes in [5, 10, 30] {
            let plan = Plan {
                topology,
                nodes,
                edits: 100,
                every_ms: 200,
                churn_s: 0,
                faults: 0,
                seed,
                ..Plan::default()
            };
            let report = run(&plan, |_| ()).unwrap();
            let (cost, links) = (report.quiet, report.links as f64);
            println!("{} of {nodes}, {links} links: {cost:.2?}", topology.name());

            let receivers = cost.least_frames;
            let most_others = receivers + 1.5 * links;
            let has_few_deltas = cost.frames_per_edit <= 1.05 * receivers;
            let has_few_others = cost.control_per_edit <= most_others;
            let has_few_bytes = cost.bytes_per_edit <= receivers * DELTA_BYTES + most_others * CONTROL_BYTES;
            if cost.delivered < 1.0 || !has_few_deltas || !has_few_others || !has_few_bytes {
                faults.push(format!("{} of {nodes}", topology.name()));
            }
        }
    }
    assert_eq!(faults, [""; 0]);
}
