//! Tests of documents that are offloaded to other threads.

use crdt_core::{Delta, ReplicaId, Replicated, VersionVector};
use crdt_doc::Doc;

use super::link_up;
use crate::docs::offload::Offloaded;
use crate::node::Node;
use crate::{Config, DocId, Document, Input, Kind, LinkId, Output, Role};

const LINK: LinkId = LinkId(1);
/// The size from which a delta is slow, in tests that have both sizes.
const SLOW: usize = 200;

fn node(n: u128, aside_bytes: usize) -> Node<Doc> {
    let config = Config { aside_bytes, ..Config::new(ReplicaId::from_u128(n), "a node", Role::Daemon) };
    Node::new(config, n as u64)
}

/// Another document has replaced it meanwhile: the offloaded copy is dropped, and others can be offloaded
/// as before.
#[test]
fn an_offloaded_copy_of_a_replaced_document_is_dropped() {
    let [mut a, mut b] = [node(1, usize::MAX), node(2, 0)];
    let doc: DocId = "a".parse().unwrap();
    let write = |doc: &mut Doc| doc.transact(0, |tx| tx.put("x", 1));
    a.edit(0, &doc, Kind::DOC, write).unwrap();
    let delta = a.doc(&doc).unwrap().delta_since(&VersionVector::new());
    b.open(&doc, Kind::DOC).unwrap();
    assert!(b.try_offload(0, LINK, &doc, delta).is_none());
    let mut offloaded = b.next_offloaded().unwrap();
    offloaded.work();
    b.replace(0, &doc, Doc::create(Kind::DOC, ReplicaId::from_u128(3)).unwrap());
    b.give_back(0, offloaded);
    assert_eq!((b.offload.in_flight(), b.version(&doc).map(VersionVector::total)), (0, Some(0)));
}

/// Regression test: while two were offloaded, the node applied a delta for a third itself.
#[test]
fn slow_deltas_queue_for_offloading_without_blocking_the_node() {
    let [mut a, mut b] = [node(1, usize::MAX), node(2, 0)];
    let docs: Vec<DocId> = ["a", "b", "c"].iter().map(|name| name.parse().unwrap()).collect();
    for doc in &docs {
        let write = |doc: &mut Doc| doc.transact(0, |tx| tx.put("x", 1));
        a.edit(0, doc, Kind::DOC, write).unwrap();
        let delta = a.doc(doc).unwrap().delta_since(&VersionVector::new());
        b.open(doc, Kind::DOC).unwrap();
        assert!(b.try_offload(0, LINK, doc, delta).is_none());
    }
    let mut run_offloaded = || {
        let all = std::iter::from_fn(|| b.poll_output());
        let docs: Vec<DocId> = all
            .filter_map(|output| if let Output::Aside { doc } = output { Some(doc) } else { None })
            .collect();
        let mut out: Vec<Offloaded<Doc>> = docs.iter().filter_map(|_| b.next_offloaded()).collect();
        assert!(out.iter().map(Offloaded::id).eq(&docs));
        out.iter_mut().for_each(Offloaded::work);
        let many = out.len();
        for offloaded in out {
            b.give_back(0, offloaded);
        }
        many
    };
    assert_eq!([run_offloaded(), run_offloaded(), run_offloaded()], [2, 1, 0]);
    assert!(docs.iter().all(|doc| b.version(doc) == a.version(doc)));
}

/// Deltas of one author, each of which depends on the one before. `true` stands for one of at least [`SLOW`] bytes.
fn chain(doc: &DocId, sizes: &[bool]) -> Vec<Delta> {
    let mut author = node(9, usize::MAX);
    let write = |(n, is_slow): (usize, &bool)| {
        let numbers = (1..=if *is_slow { SLOW } else { 1 }).map(|it| (it * it * (n + 7)).to_string());
        let value = String::from_iter(numbers);
        let delta = author.edit(0, doc, Kind::DOC, |doc| {
            let before = doc.version().clone();
            doc.transact(0, |tx| tx.put(format!("key {n}").as_str(), value.as_str()));
            doc.delta_since(&before)
        });
        let delta = delta.unwrap();
        assert_eq!(delta.body.len() >= SLOW, *is_slow);
        delta
    };
    sizes.iter().enumerate().map(write).collect()
}

/// Applies slow deltas until the node has no more, and returns how many attempts that took.
fn work_off(node: &mut Node<Doc>) -> usize {
    let mut attempts = 0;
    while let Some(mut offloaded) = node.next_offloaded() {
        attempts += 1;
        assert!(attempts < 100, "the document is offloaded again and again");
        offloaded.work();
        node.give_back(0, offloaded);
    }
    attempts
}

/// Regression test: each of two such deltas had the other one retried when it came back, so the document stayed
/// offloaded for good, and the delta that they waited for was never applied.
#[test]
fn slow_deltas_that_lack_their_dependencies_leave_the_document_available() {
    let doc: DocId = "a".parse().unwrap();
    let deltas = chain(&doc, &[false, true, true]);
    let mut node = node(1, SLOW);
    link_up(&mut node, LINK);
    node.open(&doc, Kind::DOC).unwrap();
    for delta in &deltas[1..] {
        node.handle_delta(0, LINK, &doc, Kind::DOC, delta.clone()).unwrap();
        assert_eq!(work_off(&mut node), 1);
    }
    // Work that adds no events, such as a read, is no reason for another attempt.
    let offloaded = node.offload(&doc).unwrap();
    node.give_back(0, offloaded);
    assert_eq!(work_off(&mut node), 0);

    node.handle_delta(0, LINK, &doc, Kind::DOC, deltas[0].clone()).unwrap();
    work_off(&mut node);
    assert!(deltas.iter().all(|delta| delta.is_known_to(node.docs.version(&doc))));
    assert_eq!(node.pending.bytes(), 0);
}

/// Four deltas of any sizes arrive in any order, each while the document is in the node or offloaded.
#[test]
fn slow_deltas_are_applied_in_whatever_order_they_arrive() {
    let doc: DocId = "a".parse().unwrap();
    let bits = |bits: u8| [0, 1, 2, 3].map(|at| bits >> at & 1 == 1);
    let orders = (0..256_usize).map(|n| [0, 2, 4, 6].map(|at| n >> at & 3));
    let orders = Vec::from_iter(orders.filter(|order| (0..4).all(|n| order.contains(&n))));
    for sizes in (0..16).map(bits) {
        let deltas = chain(&doc, &sizes);
        for (order, pauses) in orders.iter().flat_map(|order| (8..16).map(move |n| (order, bits(n)))) {
            let mut node = node(1, SLOW);
            link_up(&mut node, LINK);
            node.open(&doc, Kind::DOC).unwrap();
            for (n, pauses_after) in order.iter().zip(pauses) {
                node.handle_delta(0, LINK, &doc, Kind::DOC, deltas[*n].clone()).unwrap();
                if pauses_after {
                    work_off(&mut node);
                }
            }
            let has_all = deltas.iter().all(|delta| delta.is_known_to(node.docs.version(&doc)));
            assert!(has_all && node.pending.bytes() == 0, "{sizes:?}, {order:?}, {pauses:?}");
        }
    }
}

/// All deltas are applied elsewhere and return at random times; meanwhile both sides write, and the disk
/// continues.
#[test]
fn nodes_converge_with_random_offloading_delays() {
    for seed in 0..60_u64 {
        let mut state = seed;
        let mut up_to = |bound: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) % bound
        };
        let docs: Vec<DocId> = ["a", "b", "c"].iter().map(|name| name.parse().unwrap()).collect();
        let mut nodes = [node(1, usize::MAX), node(2, 0)];
        nodes.iter_mut().for_each(|node| node.handle(0, Input::LinkUp { link: LINK, dialed: true }));
        let (mut out, mut now) = (Vec::new(), 0);
        let mut steps = 200;
        loop {
            steps -= 1;
            now += 100;
            let [a, b] = &mut nodes;
            match up_to(if steps > 0 { 8 } else { 5 }) {
                0 | 1 => a.poll_transmit(now, LINK).into_iter().for_each(|bytes| {
                    b.handle(now, Input::Frame { link: LINK, bytes });
                }),
                2 | 3 => b.poll_transmit(now, LINK).into_iter().for_each(|bytes| {
                    a.handle(now, Input::Frame { link: LINK, bytes });
                }),
                4 if !out.is_empty() => {
                    let mut offloaded: Offloaded<Doc> = out.swap_remove(up_to(out.len() as u64) as usize);
                    offloaded.work();
                    if up_to(3) == 0 && steps > 0 {
                        offloaded.edit(|doc| doc.transact(now, |tx| tx.put("aside", 1)));
                    }
                    b.give_back(now, offloaded);
                }
                5 => out.extend(b.offload(&docs[up_to(3) as usize])),
                which => {
                    let node = if which == 6 { a } else { b };
                    let write = |doc: &mut Doc| doc.transact(now, |tx| tx.text("t").insert(0, "text"));
                    let _ = node.edit(now, &docs[up_to(3) as usize], Kind::DOC, write);
                }
            }
            for node in &mut nodes {
                node.handle(now, Input::Wake);
                while let Some(output) = node.poll_output() {
                    match output {
                        Output::Store { doc, .. } => {
                            let version = node.version(&doc).unwrap().clone();
                            node.handle(now, Input::Durable { doc, version });
                        }
                        Output::Aside { doc } => {
                            let offloaded = node.next_offloaded().unwrap();
                            assert_eq!(*offloaded.id(), doc);
                            out.push(offloaded);
                        }
                        Output::Close { reason, .. } | Output::Refused { reason, .. } => {
                            panic!("{reason}")
                        }
                        _ => {}
                    }
                }
            }
            let quiet = out.is_empty() && nodes.iter().all(|node| !node.owes(LINK));
            if steps < 0 && quiet && nodes[0].versions().eq(nodes[1].versions()) {
                break;
            }
            assert!(steps > -5_000, "seed {seed} does not terminate");
        }
        let [a, b] = &nodes;
        assert_eq!((b.offload.in_flight(), b.pending.bytes()), (0, 0));
        for doc in &docs {
            let shows = |node: &Node<Doc>| node.doc(doc).map(|doc| doc.value().to_string());
            assert_eq!(shows(a), shows(b), "seed {seed}");
            assert_eq!(b.durable(doc), b.version(doc), "seed {seed}");
        }
    }
}
