//! Tests that need other kinds of documents than `Doc`, or only the public methods. They run against the library
//! build of this crate, which `AnyDoc` is made for.

use crdt::doc::AnyDoc;
use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, Lane, LinkId, Node, Output, Role};
use crdt::{Delta, ReplicaId, Span};

fn node(n: u128) -> Node<AnyDoc> {
    Node::new(Config::new(ReplicaId::from_u128(n), "a node", Role::Daemon), 1)
}

fn write(doc: &mut AnyDoc) {
    doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1));
}

#[test]
fn a_node_knows_what_it_owes_its_peer() {
    let [mut a, mut b] = [1, 2].map(node);
    let link = LinkId(1);
    let note: DocId = "notes/a".parse().unwrap();
    a.edit(0, &note, Kind::DOC, write).unwrap();
    a.handle(0, Input::LinkUp { link, dialed: true });
    b.handle(0, Input::LinkUp { link, dialed: false });
    let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
        from.poll_transmit(0, link).map(|bytes| to.handle(0, Input::Frame { link, bytes })).is_some()
    };
    while carry(&mut a, &mut b) | carry(&mut b, &mut a) {}
    assert_eq!(a.peer_interest(link), Some(&Interest::everything()));
    assert_eq!((a.owes(link), a.behind(link)), (false, 0));
    assert_eq!(b.versions_within(&Interest::one(note.clone())).count(), 1);
    a.edit(0, &note, Kind::DOC, write).unwrap();
    assert_eq!((a.owes(link), a.behind(link)), (true, 1));
}

/// Regression test: a document that was loaded while it was being deleted came back, if what was left of
/// it was loaded then, too.
#[test]
fn what_was_deleted_meanwhile_does_not_come_back_from_an_earlier_loan() {
    let (mut a, doc) = (node(1), "a".parse().unwrap());
    a.edit(0, &doc, Kind::DOC, write).unwrap();
    let first = a.lend(&doc).unwrap();
    assert!(a.delete(0, &doc));
    let second = a.lend(&doc).unwrap();
    a.give_back(0, first);
    assert!(a.doc(&doc).is_none());
    a.give_back(0, second);
    assert_eq!(a.doc(&doc).map(Document::kind), Some(Kind::DELETED));
}

/// Regression test: the first documents used up the peer's memory allowance, and the others were
/// skipped whenever they were announced.
#[test]
fn documents_of_many_writers_all_come() {
    let (lane, link, id) = (Lane { number: 0, of: 8 }, LinkId(1), ReplicaId::from_u128);
    let config = |n| Config { lane: Some(lane), ..Config::new(id(n), "", Role::Daemon) };
    let mut nodes = [1, 2].map(|n| Node::<AnyDoc>::new(config(n), n as u64));
    let spans: Vec<Span> = (100..300).map(|n| Span { replica: id(n), after: 0, to: 1 }).collect();
    let deleted = Delta { spans, ..Delta::default() }; // cheap to make with many writers
    let names = (0..).map(|n: u32| n.to_string().parse().unwrap());
    for doc in names.filter(|doc| lane.includes(doc)).take(2_500) {
        nodes[0].apply(0, &doc, Kind::DELETED, &deleted).unwrap();
    }
    nodes.iter_mut().for_each(|node| node.handle(0, Input::LinkUp { link, dialed: true }));
    let all_come = (0..600_000).step_by(1_000).any(|now| {
        let mut said = true;
        while std::mem::take(&mut said) {
            for from in [0, 1] {
                while let Some(bytes) = nodes[from].poll_transmit(now, link) {
                    nodes[1 - from].handle(now, Input::Frame { link, bytes });
                    said = true;
                }
                while let Some(output) = nodes[from].poll_output() {
                    if let Output::Store { doc, .. } = output {
                        let version = nodes[from].version(&doc).unwrap().clone();
                        nodes[from].handle(now, Input::Durable { doc, version });
                    }
                }
            }
        }
        nodes.iter_mut().for_each(|node| node.handle(now, Input::Wake));
        nodes[1].written() == nodes[0].written()
    });
    assert!(all_come, "{} came", nodes[1].written());
}
