//! Tests of documents that are offloaded to other threads.

use crdt_core::{ReplicaId, Replicated, VersionVector};
use crdt_doc::Doc;

use crate::docs::offload::Offloaded;
use crate::node::Node;
use crate::{Config, DocId, Document, Input, Kind, LinkId, Output, Role};

const LINK: LinkId = LinkId(1);

fn node(n: u128, aside_bytes: usize) -> Node<Doc> {
    let config = Config { aside_bytes, ..Config::new(ReplicaId::from_u128(n), "a node", Role::Daemon) };
    Node::new(config, n as u64)
}

/// Another document has replaced it meanwhile: the offloaded copy is dropped, and others can be offloaded
/// as before.
#[test]
fn what_was_replaced_does_not_come_back() {
    let [mut a, mut b] = [node(1, usize::MAX), node(2, 0)];
    let doc: DocId = "a".parse().unwrap();
    let write = |doc: &mut Doc| doc.transact(0, |tx| tx.put("x", 1));
    a.edit(0, &doc, Kind::DOC, write).unwrap();
    let delta = a.doc(&doc).unwrap().delta_since(&VersionVector::new());
    b.open(&doc, Kind::DOC).unwrap();
    assert!(b.try_offload(0, LINK, &doc, delta).is_none());
    let mut offloaded = b.next_aside().unwrap();
    offloaded.work();
    b.replace(0, &doc, Doc::create(Kind::DOC, ReplicaId::from_u128(3)).unwrap());
    b.give_back(0, offloaded);
    assert_eq!((b.offload.in_flight(), b.version(&doc).map(VersionVector::total)), (0, Some(0)));
}

/// Regression test: while two were offloaded, the node applied a delta for a third itself.
#[test]
fn what_takes_long_waits_for_its_turn_and_never_holds_up_others() {
    let [mut a, mut b] = [node(1, usize::MAX), node(2, 0)];
    let docs: Vec<DocId> = ["a", "b", "c"].iter().map(|name| name.parse().unwrap()).collect();
    for doc in &docs {
        let write = |doc: &mut Doc| doc.transact(0, |tx| tx.put("x", 1));
        a.edit(0, doc, Kind::DOC, write).unwrap();
        let delta = a.doc(doc).unwrap().delta_since(&VersionVector::new());
        b.open(doc, Kind::DOC).unwrap();
        assert!(b.try_offload(0, LINK, doc, delta).is_none());
    }
    let mut asides = || {
        let all = std::iter::from_fn(|| b.poll_output());
        let docs: Vec<DocId> = all
            .filter_map(|output| if let Output::Aside { doc } = output { Some(doc) } else { None })
            .collect();
        let mut out: Vec<Offloaded<Doc>> = docs.iter().filter_map(|_| b.next_aside()).collect();
        assert!(out.iter().map(Offloaded::id).eq(&docs));
        out.iter_mut().for_each(Offloaded::work);
        let many = out.len();
        out.into_iter().for_each(|offloaded| b.give_back(0, offloaded));
        many
    };
    assert_eq!([asides(), asides(), asides()], [2, 1, 0]);
    assert!(docs.iter().all(|doc| b.version(doc) == a.version(doc)));
}

/// All deltas are applied elsewhere and return at random times; meanwhile both sides write, and the disk
/// continues.
#[test]
fn whatever_is_out_however_long_all_have_the_same_in_the_end() {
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
                5 => out.extend(b.lend(&docs[up_to(3) as usize])),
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
                            let offloaded = node.next_aside().unwrap();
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
