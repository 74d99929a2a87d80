//! Trees of authors who have no link of their own, and on links that are slower one way than the other.

use std::collections::BTreeMap;

use crdt::Replicated;
use crdt::sync::{DocId, Document, Kind};
use proptest::prelude::*;

use super::{mesh, steady_frames};
use crate::net::{Net, id};
use crate::toy::Toy;

/// Brings an event that somebody wrote who speaks to a daemon in another protocol.
fn write_through(net: &mut Net, p: usize, doc: &DocId, author: usize) {
    let version = net.version(p, doc.as_str());
    let mut toy = Toy::create(Kind(7), id(author, 0)).unwrap();
    toy.apply(&net.peers[p].node.doc(doc).unwrap().delta_since(&Default::default())).unwrap();
    toy.write(b"x");
    let (delta, node) = (toy.delta_since(&version), &mut net.peers[p].node);
    // As the daemon takes it, now one way and now the other.
    if version.total().is_multiple_of(2) {
        node.apply(net.now, doc, Kind(7), &delta).unwrap();
    } else {
        let mut offloaded = node.offload(doc).unwrap();
        offloaded.edit(|toy| drop(toy.apply(&delta).unwrap()));
        node.give_back(net.now, offloaded);
    }
    net.drain(p);
}

/// The link from 0 to 2 is slower than the way over 1, so 2 gets everything from there and sent it back to 0, which had no source to
/// compare that with, for each edit anew.
#[test]
fn local_edits_are_not_echoed_to_their_source() {
    let mut net = Net::daemons(3, &[]);
    for (a, b, latency) in [(0, 1, 5), (1, 2, 5), (0, 2, 60)] {
        net.connect(a, b, latency);
    }
    net.edit(0, "doc", b"x");
    net.run(2_000);
    let doc = "doc".parse().unwrap();
    let write = |net: &mut Net, p: usize, times: usize| {
        for _ in 0..times {
            write_through(net, p, &doc, 9);
            net.run(300);
        }
        net.assert_converged(&["doc"]);
    };
    write(&mut net, 0, 3);
    let before = net.deltas();
    write(&mut net, 0, 20);
    assert_eq!(net.deltas() - before, 20 * 2);
    // He comes back through another daemon.
    write_through(&mut net, 2, &doc, 9);
    net.run(2_000);
    write(&mut net, 2, 3);
    let before = net.deltas();
    write(&mut net, 2, 20);
    assert_eq!(net.deltas() - before, 20 * 2);
}

#[test]
fn links_may_be_slower_one_way() {
    for shift in 0..10 {
        let mut net = Net::daemons(6, &mesh(6));
        for (n, wire) in net.wires.iter_mut().enumerate() {
            wire.latency = [1 + (n as u64 * 7 + shift) % 30, 1 + (n as u64 * 11 + 3 * shift) % 30];
        }
        assert_eq!(steady_frames(net, 6, 2), 2 * 6 * 5, "{shift}");
    }
}

/// After so many edits of each its tree is learnt.
const ROUNDS: usize = 4;

prop_compose! {
    /// A connected graph of 3 to 12 nodes: a tree, and as many links again; with a latency for each.
    fn connected()(n in 3usize..=12)(
        parents in proptest::collection::vec(any::<usize>(), n - 1),
        more in proptest::collection::vec((0..n, 0..n), 0..=n),
        latencies in proptest::collection::vec(1u64..=30, 2 * n),
        n in Just(n),
    ) -> (usize, BTreeMap<(usize, usize), u64>) {
        let tree = parents.into_iter().enumerate().map(|(i, parent)| (parent % (i + 1), i + 1));
        let more = more.into_iter().filter(|(a, b)| a != b).map(|(a, b)| (a.min(b), a.max(b)));
        (n, tree.chain(more).zip(latencies).collect())
    }
}

/// The shortest time from one node to each other.
fn distances(n: usize, links: &BTreeMap<(usize, usize), u64>, from: usize) -> Vec<u64> {
    let mut best = vec![u64::MAX; n];
    best[from] = 0;
    for _ in 1..n {
        for ((a, b), latency) in links {
            best[*a] = best[*a].min(best[*b].saturating_add(*latency));
            best[*b] = best[*b].min(best[*a].saturating_add(*latency));
        }
    }
    best
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    /// The graphs above are a few of those there are.
    #[test]
    fn on_any_graph_an_edit_takes_the_fastest_paths_once((n, links) in connected()) {
        let mut net = Net::daemons(n, &[]);
        for ((a, b), latency) in &links {
            net.connect(*a, *b, *latency);
        }
        net.run(1_000);
        for (round, p) in (0..=ROUNDS).flat_map(|round| (0..n).map(move |p| (round, p))) {
            let (before, began) = (net.deltas(), net.now);
            net.edit(p, "doc", b"x");
            let version = net.version(p, "doc");
            let mut others: Vec<_> = distances(n, &links, p).into_iter().zip(0..n).collect();
            others.sort_unstable();
            for (distance, other) in others {
                net.run(began + distance - net.now);
                let came = net.version(other, "doc").covers(&version);
                prop_assert!(came || round < ROUNDS, "{p} to {other} takes more than {distance} ms");
            }
            net.run(200);
            let frames = net.deltas() - before;
            prop_assert!(frames == n as u64 - 1 || round < ROUNDS, "{frames} frames for an edit of {p}");
        }
    }
}
