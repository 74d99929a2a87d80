//! What a write costs in frames and bytes, on simulated networks of every shape.

use crdt::sync::{Input, Interest, Role};
use crdt_sim::network::{Plan, Topology, run};

use crate::graphs::{mesh, ring};
use crate::net::Net;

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

/// The control frames that 20 writes cause, once the writer's tree has formed.
fn controls_of_writes(daemons: usize, edges: &[(usize, usize)], name: impl Fn(usize) -> String) -> u64 {
    let mut net = Net::daemons(daemons, edges);
    net.run(1_000);
    let mut before = 0;
    for number in 0..25 {
        if number == 5 {
            before = net.controls();
        }
        net.edit(0, &name(number), b"x");
        net.run(1_000);
        net.assert_converged(&[&name(number)]);
    }
    net.controls() - before
}

#[test]
fn a_new_document_costs_little_more_than_an_edit() {
    for (daemons, edges) in [(5, mesh(5)), (6, ring(6))] {
        let of_edits = controls_of_writes(daemons, &edges, |_| "latest".to_owned());
        let of_new = controls_of_writes(daemons, &edges, |number| number.to_string());
        // A link carries the name of a new document in both directions, and little else.
        let names = 20 * 2 * edges.len() as u64;
        assert!(of_new <= of_edits + names * 4 / 3, "{of_new} frames against {of_edits}");
    }
}

/// Daemon 2 gets the edits of daemon 0 through daemon 1, so the direct link only announces them. Then that link is full.
#[test]
fn an_alarm_overtakes_the_announcements_of_an_import() {
    let mut net = Net::daemons(3, &[]);
    net.peers[0].node.send_first(Interest { prefixes: ["alarms/".to_owned()].into(), ..Interest::default() });
    let wires = [(0, 1, 5), (1, 2, 5), (0, 2, 60)].map(|(a, b, latency)| net.connect(a, b, latency));
    for _ in 0..3 {
        net.edit(0, "first", b"x");
        net.run(2_000);
    }
    let (sending, receiving) = (net.link(wires[2], 0), net.link(wires[2], 1));
    net.stalled = true;
    let send_urgent = |net: &mut Net| {
        let before = net.peers[2].node.traffic(Role::Daemon).control_in;
        while let Some(bytes) = net.peers[0].node.poll_transmit_urgent(net.now, sending) {
            net.give(2, Input::Frame { link: receiving, bytes });
        }
        net.peers[2].node.traffic(Role::Daemon).control_in - before
    };

    let names = Vec::from_iter((0..100).map(|number| format!("receipts/{number}")));
    for name in &names {
        net.edit(0, name, b"x");
        send_urgent(&mut net);
    }
    net.run(1_000);
    net.edit(0, "alarms/1", b"x");
    assert!(send_urgent(&mut net) < 10);
    assert_eq!(net.version(2, "alarms/1"), net.version(0, "alarms/1"));
    assert!(net.version(2, &names[0]).is_empty());

    // The announcements were only put off.
    net.silence(wires[0], 0);
    net.stalled = false;
    net.run(5_000);
    net.assert_converged(&Vec::from_iter(names.iter().map(String::as_str)));
}
