//! One document that cannot be synced, as it has too many writers, is too large or unknown, costs the others nothing.

use crdt::codec::Encode;
use crdt::doc::AnyDoc;
use crdt::sync::{
    Config, DocId, Input, Interest, Kind, LinkId, MAX_VERSION_ENTRIES, Node, OpenError, Output, Role,
};
use crdt::{ApplyError, Delta, ReplicaId, Span};

use crate::net::{Net, config, id};
use crate::toy::Toy;

/// An event of each of so many replicas.
fn events(first: u128, count: usize) -> Delta {
    let span = |n| Span { replica: ReplicaId::from_u128((1 << 100) + first + n as u128), after: 0, to: 1 };
    let spans: Vec<Span> = (0..count).map(span).collect();
    let mut w = Delta::writer(&spans);
    for _ in &spans {
        w.u8(0);
        vec![1_u8].encode(&mut w);
    }
    Delta::from_writer(spans, w)
}

/// A daemon with a document of this many past writers, and an app that has synced it and is offline.
fn aged(writers: usize) -> Net {
    let mut net = Net::daemons(1, &[]);
    net.peers[0].node.apply(0, &"aged".parse().unwrap(), Kind(7), &events(0, writers)).unwrap();
    net.drain(0);
    let app = net.add(Role::Client, Interest::one("aged".parse().unwrap()));
    net.connect(app, 0, 5);
    net.run(3_000);
    net.assert_converged(&["aged"]);
    net.cut(0);
    net
}

/// Reconnects the app of [`aged`], and returns the bytes that both sides send until it is in sync and
/// acknowledged.
fn reconnect(net: &mut Net) -> u64 {
    net.heal(0);
    net.run(3_000);
    net.assert_converged(&["aged"]);
    let (app, link, doc) = (&net.peers[1].node, net.link(0, 0), "aged".parse().unwrap());
    assert!(app.is_synced(link, &doc));
    assert!(app.peer_durable(link, &doc) == app.version(&doc));
    let (_, _, traffic) = app.links().next().unwrap();
    let bytes = traffic.bytes_in + traffic.bytes_out;
    net.cut(0);
    bytes
}

#[test]
fn reconnecting_costs_only_what_has_changed() {
    let mut net = aged(5_000);
    let up_to_date = reconnect(&mut net);
    assert!(up_to_date < 500, "{up_to_date} bytes");

    net.edit(0, "aged", b"from the daemon");
    net.crash(1, 0);
    net.edit(1, "aged", b"from the app");
    let edited = reconnect(&mut net);
    assert!(edited < 4_000, "{edited} bytes");

    // Listing all writers once would take 90 KB.
    let now = net.now;
    net.peers[0].node.apply(now, &"aged".parse().unwrap(), Kind(7), &events(10_000, 100)).unwrap();
    net.drain(0);
    let away = reconnect(&mut net);
    assert!(away < 30_000, "{away} bytes");
}

#[test]
fn large_versions_converge_while_links_break_and_everyone_writes() {
    let mut net = Net::daemons(3, &[(0, 1), (1, 2), (2, 0)]);
    for round in 0..12 {
        let (peer, now) = (round % 3, net.now);
        net.cut(peer);
        let joined = events(round as u128 * 2_000, [1_100, 5, 70, 20][round % 4]);
        net.peers[peer].node.apply(now, &"aged".parse().unwrap(), Kind(7), &joined).unwrap();
        net.drain(peer);
        net.heal(peer);
        for _ in 0..round {
            net.edit((peer + 1) % 3, "aged", b"x");
            net.run(7);
        }
    }
    net.run(10_000);
    net.assert_converged(&["aged"]);
}

/// At the limit, existing writers continue, new ones are refused, and the document can still be deleted.
#[test]
#[ignore = "takes minutes in a debug build"]
fn release_only_a_document_with_all_the_writers_it_may_have_goes_on() {
    let mut net = Net::daemons(2, &[(0, 1)]);
    let doc: DocId = "crowded".parse().unwrap();
    let most = MAX_VERSION_ENTRIES - 1024;
    net.edit(1, "crowded", b"x");
    net.run(1_000);
    let now = net.now;
    let mut apply = |delta| net.peers[0].node.apply(now, &doc, Kind(7), &delta);
    assert_eq!(apply(events(0, most - 1)).map(|applied| applied.novel.len()), Ok(most - 1));
    assert!(matches!(apply(events(most as u128, 1_000)), Err(ApplyError::Refused(_))));
    // Who has written goes on, and nobody else.
    let write = |net: &mut Net, p: usize| net.peers[p].node.edit(now, &doc, Kind(7), |toy| toy.write(b"y"));
    assert_eq!(write(&mut net, 0), Err(OpenError::TooManyWriters));
    net.drain(0);
    net.run(3_000);
    assert_eq!(write(&mut net, 1), Ok(()));
    net.drain(1);
    net.edit(0, "another", b"x");
    net.run(3_000);
    net.assert_converged(&["crowded", "another"]);
    assert_eq!(net.version(0, "crowded").len(), most);
    // There is room for those who delete it.
    assert!(net.peers[0].node.delete(net.now, &doc));
    net.drain(0);
    net.run(3_000);
    net.assert_converged(&["crowded", "another"]);
    assert_eq!(net.peers[1].node.kind(&doc), Some(Kind::DELETED));
}

/// Regression test: a delta that is too large for a transfer ended the link, again and again.
#[test]
fn an_oversized_delta_is_refused_once_without_closing_the_link() {
    let mut net = Net::daemons(2, &[(0, 1)]);
    net.peers[0].node.limit_transfers(1 << 20);
    net.edit(0, "large", b"x");
    net.run(1_000);
    net.edit(0, "large", &vec![7; 2 << 20]);
    net.edit(0, "small", b"x");
    net.run(3_000);
    net.assert_converged(&["small"]);
    assert_eq!(net.version(1, "large").total(), 1);
    let refused = |output: &&Output| matches!(output, Output::Refused { .. });
    assert_eq!(net.peers[0].outputs.iter().filter(refused).count(), 1);
}

/// It was asked for, and came, every few seconds.
#[test]
fn a_document_of_an_unknown_kind_comes_once() {
    let (link, mut now) = (LinkId(1), 0);
    let mut new: Node<AnyDoc> =
        Node::new(Config { have_interval: 250, ..Config::new(id(0, 0), "new", Role::Daemon) }, 1);
    let mut old: Node<Toy> = Node::new(config(id(1, 0), Role::Daemon, crdt::sync::Interest::everything()), 2);
    let doc: DocId = "doc".parse().unwrap();
    let write = |doc: &mut AnyDoc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1));
    new.edit(0, &doc, Kind::DOC, write).unwrap();
    new.handle(0, Input::LinkUp { link, dialed: true });
    old.handle(0, Input::LinkUp { link, dialed: false });
    while now < 60_000 {
        while let Some(bytes) = new.poll_transmit(now, link) {
            old.handle(now, Input::Frame { link, bytes });
        }
        while let Some(bytes) = old.poll_transmit(now, link) {
            new.handle(now, Input::Frame { link, bytes });
        }
        now += 50;
        new.handle(now, Input::Wake);
        old.handle(now, Input::Wake);
    }
    assert!((1..=2).contains(&new.traffic(Role::Daemon).deltas_out), "{:?}", new.traffic(Role::Daemon));
}
