//! What two daemons do when a document refuses a delta.

use crdt::sync::{Output, Role};

use crate::net::Net;
use crate::toy::{LATER, ORPHAN, REFUSED, UNFINISHED};

const HOUR: u64 = 3_600_000;

/// Daemons that are in sync.
fn daemons(n: usize, edges: &[(usize, usize)]) -> Net {
    let mut net = Net::daemons(n, edges);
    net.edit(0, "note", b"x");
    net.run(1_000);
    net
}

/// What a daemon lists as stuck on the first wire.
fn stuck(net: &Net, end: usize) -> Vec<(String, String, u64)> {
    let all = net.peers[end].node.stuck(net.link(0, end));
    all.map(|stuck| (stuck.doc.to_string(), stuck.cause.to_owned(), stuck.unconfirmed)).collect()
}

fn assert_stuck_at_both_ends(net: &Net, cause: &str) {
    for (end, unconfirmed) in [(0, 1), (1, 0)] {
        let listed = stuck(net, end);
        assert_eq!(listed.len(), 1, "at {end}: {listed:?}");
        assert!(listed[0].1.contains(cause), "at {end}: {listed:?}");
        assert_eq!((listed[0].0.as_str(), listed[0].2), ("note", unconfirmed), "at {end}");
    }
}

fn assert_nothing_is_stuck(net: &Net) {
    assert_eq!([stuck(net, 0), stuck(net, 1)], [[], []]);
}

fn reports(net: &Net, peer: usize) -> usize {
    net.peers[peer].outputs.iter().filter(|output| matches!(output, Output::Refused { .. })).count()
}

/// Regression test: one refused delta ended the document for as long as the link lasted.
#[test]
fn a_refused_document_is_requested_again_at_once() {
    let mut net = daemons(2, &[(0, 1)]);
    net.edit(0, "note", UNFINISHED);
    net.run(1);
    // This delta is on the line when the first one is refused.
    net.edit(0, "note", b"y");
    net.run(50);
    net.assert_converged(&["note"]);
    assert_eq!((reports(&net, 1), net.peers[1].node.refused_deltas()), (1, 1));
    assert_nothing_is_stuck(&net);
}

#[test]
fn a_document_shows_at_both_ends_until_a_later_request_succeeds() {
    let mut net = daemons(2, &[(0, 1)]);
    net.edit(0, "note", UNFINISHED);
    net.run(20_000);
    assert_stuck_at_both_ends(&net, "a value that needs a later one");

    // A new author writes during the pause, so the delta with its event is dropped unread.
    let app = net.add(Role::Client, crdt::sync::Interest::everything());
    net.edit(app, "note", b"y");
    net.connect(0, app, 5);
    net.run(20_000);
    assert_eq!(net.version(1, "note"), net.version(0, "note"));
    assert_eq!(net.version(1, "note").len(), 2);
    assert_eq!(reports(&net, 1), 1);
    assert_nothing_is_stuck(&net);
}

#[test]
fn a_delta_that_is_really_bad_is_sent_ever_more_seldom() {
    let mut net = daemons(2, &[(0, 1)]);
    let before = net.deltas();
    net.edit(0, "note", REFUSED);
    net.run(2 * HOUR);
    // It is sent at once, once more, and then after each of twelve pauses from 1 to 2,048 seconds.
    assert_eq!(net.deltas() - before, 14);
    net.run(10 * HOUR);
    assert_eq!(net.deltas() - before, 24);
    assert_eq!(reports(&net, 1), 1);
    assert_stuck_at_both_ends(&net, "a value that this document refuses");

    // The other direction, and a deletion, are not affected.
    net.edit(1, "note", b"y");
    net.run(100);
    assert!(net.version(0, "note").covers(&net.version(1, "note")));
    assert!(net.delete(0, "note"));
    net.run(1_000);
    net.assert_converged(&["note"]);
    assert_nothing_is_stuck(&net);
}

/// A client gets another chance when it reconnects, so neither end of its link asks again.
#[test]
fn a_refused_delta_is_not_requested_again_on_the_link_of_a_client() {
    for (sender, receiver) in [(0, 1), (1, 0)] {
        let mut net = daemons(1, &[]);
        let app = net.add(Role::Client, crdt::sync::Interest::everything());
        net.connect(app, 0, 5);
        net.run(1_000);
        let sent = |net: &Net| net.peers[sender].node.links().next().unwrap().2.deltas_out;
        let before = sent(&net);
        net.edit(sender, "note", REFUSED);
        net.run(HOUR);
        assert_eq!((sent(&net) - before, reports(&net, receiver)), (1, 1), "from {sender}");
    }
}

#[test]
fn a_refusal_ends_when_the_events_arrive_by_another_path() {
    let mut net = daemons(3, &[(0, 1), (0, 2), (1, 2)]);
    net.cut(1);
    net.cut(2);
    net.edit(0, "note", UNFINISHED);
    net.run(HOUR);
    net.edit(0, "note", b"y");
    net.heal(1);
    net.heal(2);
    net.run(2_000);
    net.assert_converged(&["note"]);
    assert_nothing_is_stuck(&net);

    // The rest of the long pause does not hold up the next edit.
    net.cut(2);
    net.edit(0, "note", b"z");
    net.run(1_000);
    net.assert_converged(&["note"]);
}

#[test]
fn a_delta_whose_dependency_never_comes_shows_as_stuck() {
    let mut net = daemons(2, &[(0, 1)]);
    net.edit(0, "note", ORPHAN);
    net.run(10_000);
    assert_nothing_is_stuck(&net);
    net.run(80_000);
    assert_stuck_at_both_ends(&net, "depends on events that have not arrived");
}

#[test]
fn a_later_format_is_not_requested_again_but_shows_at_both_ends() {
    let mut net = daemons(2, &[(0, 1)]);
    let before = net.deltas();
    net.edit(0, "note", LATER);
    net.run(HOUR);
    assert_eq!(net.deltas() - before, 1);
    assert_stuck_at_both_ends(&net, "invalid delta");
}
