//! Presence: who is where, on links and across them.

use crdt::sync::{Input, Interest, Role};

use super::mesh;
use crate::net::{Net, id};

#[test]
fn presence_reaches_all_is_renewed_and_ends_with_the_link() {
    let mut net = Net::daemons(3, &mesh(3));
    let c = net.add(Role::Client, Interest::everything());
    let wire = net.connect(c, 0, 10);
    let doc = "doc".parse().unwrap();
    net.edit(c, "doc", b"x");
    net.run(500);
    let now = net.now;
    net.peers[c].node.set_presence(now, &doc, Some(b"here".to_vec()));
    net.drain(c);
    net.run(500);
    assert_eq!(net.peers[2].node.presence(&doc), [(id(c, 0), b"here".to_vec())]);
    net.run(60_000);
    assert_eq!(net.peers[2].node.presence(&doc).len(), 1);
    net.cut(wire);
    net.run(500);
    assert_eq!(net.peers[2].node.presence(&doc), []);
    net.heal(wire);
    net.run(500);
    assert_eq!(net.peers[2].node.presence(&doc).len(), 1);
}

/// An app that hangs renews nothing, and nobody tells that its link is dead.
#[test]
fn presence_expires_on_a_silent_open_link() {
    let mut net = Net::daemons(2, &[(0, 1)]);
    let c = net.add(Role::Client, Interest::everything());
    let wire = net.connect(c, 0, 10);
    net.edit(c, "doc", b"x");
    net.run(500);
    show(&mut net, c, b"here");
    net.run(500);
    net.silence(wire, 0);
    let there = |net: &Net| [0, 1].map(|p| net.peers[p].node.presence(&"doc".parse().unwrap()).len());
    net.run(5_000);
    assert_eq!(there(&net), [1, 1]);
    net.run(30_000);
    assert_eq!(there(&net), [0, 0]);
    assert_eq!(net.peers[0].node.links().count(), 2);
}

/// Links that come up pass on what is shown. It had its whole time anew with each, so one who was gone could be there for ever.
#[test]
fn forwarding_presence_does_not_extend_its_lifetime() {
    const LAST: usize = 8;
    let mut net = Net::daemons(LAST + 1, &[]);
    (0..=LAST).for_each(|p| net.edit(p, "doc", b"x"));
    let c = net.add(Role::Client, Interest::everything());
    let wire = net.connect(c, 0, 10);
    net.run(500);
    show(&mut net, c, b"here");
    net.run(500);
    net.silence(wire, 0);
    let there = |net: &Net, p: usize| net.peers[p].node.presence(&"doc".parse().unwrap()).len();
    for p in 0..LAST {
        let link = net.connect(p, p + 1, 10);
        net.run(1_000);
        net.cut(link);
    }
    assert_eq!(there(&net, LAST), 1);
    net.run(800);
    (0..=LAST).for_each(|p| assert_eq!(there(&net, p), 0, "{p}"));
}

/// One moves in a room of N: one frame up, one down to each other; nothing comes back to who moved.
#[test]
fn a_presence_update_costs_one_frame_per_receiver() {
    for n in [20, 100] {
        let mut net = Net::daemons(1, &[]);
        let doc = "doc".parse().unwrap();
        net.edit(0, "doc", b"x");
        let clients: Vec<usize> = (0..n).map(|_| net.add(Role::Client, Interest::everything())).collect();
        for c in &clients {
            net.connect(*c, 0, 5);
        }
        net.run(1_000);
        show(&mut net, clients[0], b"hello");
        net.run(100);
        let frames = |net: &Net| {
            net.peers
                .iter()
                .map(|p| {
                    let sent = [Role::Daemon, Role::Client].map(|role| p.node.traffic(role).control_out);
                    sent[0] + sent[1]
                })
                .sum::<u64>()
        };
        let before = frames(&net);
        for step in 0..10 {
            show(&mut net, clients[0], &[step]);
            net.run(100);
            assert_eq!(net.peers[clients[n - 1]].node.presence(&doc), [(id(clients[0], 0), vec![step])]);
        }
        assert_eq!(frames(&net) - before, 10 * n as u64);
        // Faster than anybody looks: what is sent is bounded by time, and the last is what all see.
        let before = frames(&net);
        for step in 0..200 {
            show(&mut net, clients[0], &[step]);
            net.run(1);
        }
        net.run(100);
        assert_eq!(net.peers[clients[n - 1]].node.presence(&doc), [(id(clients[0], 0), vec![199])]);
        assert!(frames(&net) - before <= 9 * n as u64, "{}", frames(&net) - before);
    }
}

/// Presence takes the trees of its owner: across a mesh a move costs one frame for each daemon.
#[test]
fn presence_crosses_a_mesh_along_a_tree() {
    let mut net = Net::daemons(6, &mesh(6));
    let c = net.add(Role::Client, Interest::everything());
    net.connect(c, 0, 5);
    net.edit(0, "doc", b"x");
    net.run(1_000);
    for step in 0..3 {
        show(&mut net, c, &[step]);
        net.run(300);
    }
    let before = net.controls();
    for step in 0..10 {
        show(&mut net, c, &[100 + step]);
        net.run(100);
        for peer in &net.peers[..6] {
            assert_eq!(peer.node.presence(&"doc".parse().unwrap()), [(id(c, 0), vec![100 + step])]);
        }
    }
    assert_eq!(net.controls() - before, 10 * (5 + 1)); // to each daemon, and from the client to the first
    // Half of the links say nothing any more: renewals go over all, so that it does not end.
    (0..5).for_each(|w| net.silence(w, 0));
    net.connect(0, 3, 5);
    net.run(60_000);
    assert_eq!(net.peers[5].node.presence(&"doc".parse().unwrap()).len(), 1);
}

/// What is shown does not wait for a large document that is on its way over the same link.
#[test]
fn presence_overtakes_a_large_transfer() {
    let mut net = Net::daemons(2, &[(0, 1)]);
    net.edit(0, "doc", b"x");
    net.edit(0, "large", b"x");
    net.run(1_000);
    net.edit(0, "large", &vec![7; 3 << 20]);
    let (from, to) = (net.link(0, 0), net.link(0, 1));
    let first = net.peers[0].node.poll_transmit(net.now, from).unwrap();
    show(&mut net, 0, b"here");
    let second = net.peers[0].node.poll_transmit(net.now, from).unwrap();
    for bytes in [first, second] {
        net.give(1, Input::Frame { link: to, bytes });
    }
    assert_eq!(net.peers[1].node.presence(&"doc".parse().unwrap()), [(id(0, 0), b"here".to_vec())]);
    assert_eq!(net.version(1, "large").total(), 1);
}

/// Clients of other protocols have no link of their own: they speak through a daemon, and now and then through another.
#[test]
fn gateway_presence_spreads_and_expires_without_renewal() {
    let mut net = Net::daemons(4, &mesh(4));
    let (doc, ann) = ("doc".parse().unwrap(), id(9, 0));
    let says = |net: &mut Net, p: usize, clock: u64, value: Option<&[u8]>| {
        let known = net.peers[p].node.set_presence_of(net.now, &doc, ann, clock, value.map(<[u8]>::to_vec));
        net.drain(p);
        net.run(100);
        known
    };
    net.edit(0, "doc", b"x");
    net.run(1_000);
    let mut clock = 0;
    for through in [0, 1, 3, 2, 0] {
        for _ in 0..5 {
            clock += 1;
            assert_eq!(says(&mut net, through, clock, Some(&[clock as u8])), clock);
            assert_eq!(says(&mut net, (through + 1) % 4, clock - 1, Some(b"late")), clock);
            for (p, peer) in net.peers[..4].iter().enumerate() {
                assert_eq!(peer.node.presence(&doc), [(ann, vec![clock as u8])], "{through} {p}");
            }
        }
        clock += 1;
        says(&mut net, through, clock, None);
        (0..4).for_each(|p| assert_eq!(net.peers[p].node.presence(&doc), []));
    }
    says(&mut net, 0, clock + 1, Some(b"here"));
    net.run(8_500);
    assert_eq!(net.peers[3].node.presence(&doc).len(), 1);
    net.run(1_000); // nobody renews it for him
    (0..4).for_each(|p| assert_eq!(net.peers[p].node.presence(&doc), []));
}

fn show(net: &mut Net, p: usize, value: &[u8]) {
    let now = net.now;
    net.peers[p].node.set_presence(now, &"doc".parse().unwrap(), Some(value.to_vec()));
    net.drain(p);
}
