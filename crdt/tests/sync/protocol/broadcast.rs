//! Broadcasts: every daemon gets each one once and in order.

use crdt::ReplicaId;
use crdt::sync::{Access, Broadcast, Interest, MAX_BROADCAST_BYTES, Output, Role};

use super::{mesh, ring, star, tree};
use crate::net::Net;

fn message(author: usize, number: u64, bytes: usize) -> Broadcast {
    Broadcast::new("a/doc".parse().unwrap(), ReplicaId::from_u128(author as u128), number, vec![7; bytes])
}

fn received(net: &mut Net, peer: usize) -> Vec<Broadcast> {
    std::iter::from_fn(|| net.peers[peer].node.poll_broadcast()).collect()
}

#[test]
fn bursts_from_all_daemons_arrive_once_and_in_order_in_any_topology() {
    const DAEMONS: usize = 6;
    let burst = |author| (0..300).map(move |n| message(author, 2 * n, if n == 100 { 100_000 } else { 20 }));
    for edges in [ring, mesh, star, tree].map(|graph| graph(DAEMONS)) {
        let mut net = Net::daemons(DAEMONS, &edges);
        net.run(1_000);
        for author in 0..DAEMONS {
            for message in burst(author) {
                assert!(net.peers[author].node.broadcast(&message));
                if message.number % 50 == 0 {
                    net.run(3);
                }
            }
        }
        net.run(1_000);
        for peer in 0..DAEMONS {
            let mut received = received(&mut net, peer);
            received.sort_by_key(|message| message.author); // stable
            assert!(received.into_iter().eq((0..DAEMONS).filter(|author| *author != peer).flat_map(burst)));
        }
    }
}

#[test]
fn a_ring_loses_nothing_when_a_link_breaks_during_a_burst() {
    let mut net = Net::daemons(4, &ring(4));
    net.run(1_000);
    for number in 0..100 {
        net.peers[0].node.broadcast(&message(0, number, 1));
        net.run(1);
        if number == 50 {
            net.cut(0);
        }
    }
    net.run(1_000);
    (1..4).for_each(|peer| assert!(received(&mut net, peer).iter().map(|message| message.number).eq(0..100)));
}

#[test]
fn broadcasts_go_only_to_daemons_that_carry_and_may_read_the_document() {
    let other = Interest { prefixes: vec!["b/".into()], names: vec![] };
    let mut net = Net::daemons(3, &[(0, 1), (2, 0)]);
    net.cut(1);
    net.limit(1, Access { write: other.clone(), daemon: true, ..Access::default() });
    net.heal(1);
    for (role, interest) in [(Role::Daemon, other), (Role::Client, Interest::everything())] {
        let peer = net.add(role, interest);
        net.connect(peer, 0, 5);
    }
    net.run(1_000);
    assert!(!net.peers[0].node.broadcast(&message(0, 1, MAX_BROADCAST_BYTES + 1)));
    net.peers[0].node.broadcast(&message(0, 1, MAX_BROADCAST_BYTES));
    net.peers[2].node.broadcast(&message(2, 1, 1));
    net.peers[4].node.broadcast(&message(4, 1, 1));
    net.run(1_000);
    assert_eq!([0, 1, 2, 3, 4].map(|peer| received(&mut net, peer).len()), [0, 1, 0, 0, 0]);
}

#[test]
fn a_stalled_link_keeps_the_latest_broadcasts_and_reports_the_loss_once() {
    let mut net = Net::daemons(2, &[(0, 1)]);
    net.run(1_000);
    (0..100)
        .for_each(|number| assert!(net.peers[0].node.broadcast(&message(0, number, MAX_BROADCAST_BYTES))));
    net.run(1_000);
    assert!(received(&mut net, 1).iter().map(|message| message.number).eq(85..100));
    assert!(net.bytes() < 9 << 20);
    assert_eq!(
        net.peers[0].outputs.iter().filter(|output| matches!(output, Output::Refused { .. })).count(),
        1
    );
}
