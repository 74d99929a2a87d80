//! Readers only ever see whole transactions, together with everything that their writers had seen.

use automerge::transaction::Transactable;
use automerge::{ROOT, ReadDoc};
use crdt::doc::{AnyDoc, Scalar, Value};
use crdt::sync::{DocId, Document, Kind, MAX_TRANSFER, Millis, Node, Output, Role};
use crdt::{Doc, ReplicaId, Replicated};

use crate::network::{Host, Network, daemon};
use crate::support::Dice;

const WRITERS: usize = 4;
const TICK: Millis = 10;

fn note() -> DocId {
    "note".parse().unwrap()
}

type Net = Network<Readers>;

/// A reader for each daemon, which takes every change of its daemon and is checked after each.
struct Readers {
    docs: Vec<AnyDoc>,
    check: fn(&AnyDoc),
}

impl Host for Readers {
    fn take(&mut self, n: usize, _: &mut Node<AnyDoc>, _: Millis, outputs: Vec<Output>) {
        for output in outputs {
            match output {
                Output::Store { delta, .. } => {
                    self.docs[n].apply(&delta).unwrap();
                    (self.check)(&self.docs[n]);
                }
                Output::Refused { reason, .. } => panic!("{reason}"),
                _ => {}
            }
        }
    }
}

impl Net {
    fn with_readers(kind: Kind, nodes: usize, check: fn(&AnyDoc)) -> Net {
        let docs = (0..nodes).map(|_| AnyDoc::create(kind, ReplicaId::MIN).unwrap()).collect();
        let mut net = Net::new((0..nodes).map(daemon), Readers { docs, check });
        net.is_manual = true;
        net
    }

    /// The nodes send no delta over [`MAX_TRANSFER`], which spares the tests a document of a gigabyte.
    fn with_small_transfers(mut self) -> Net {
        self.nodes.iter_mut().for_each(|node| node.limit_transfers(MAX_TRANSFER));
        self
    }

    fn change(&mut self, node: usize, edit: impl FnOnce(&mut AnyDoc)) {
        self.edit(node, &note(), self.host.docs[node].kind(), edit);
    }

    /// A wire carries at most 16 messages each way in a tick, so that it can break in the middle of a transfer.
    fn tick(&mut self) {
        for (wire, side) in self.directions() {
            (0..16).all(|_| self.send(wire, side));
            while self.deliver(wire, side) {}
        }
        self.wait(TICK);
    }

    fn converge(&mut self) {
        let deadline = self.now + 600_000;
        while !self.host.docs.iter().all(|reader| reader.version() == self.host.docs[0].version()) {
            assert!(self.now < deadline, "the nodes do not converge");
            self.tick();
        }
    }
}

fn number(doc: &Doc, pointer: &str) -> i64 {
    match doc.get(pointer) {
        Some(Value::Scalar(Scalar::Int(n))) => n,
        _ => 0,
    }
}

/// How many transactions of all writers a document shows.
fn transactions(doc: &Doc) -> i64 {
    (0..WRITERS).map(|writer| number(doc, &format!("/round{writer}"))).sum()
}

/// One transaction that deletes and inserts in several containers, attaches a file of `bytes`, and records how many
/// others it had seen.
fn rewrite(writer: usize, len: usize, bytes: usize) -> impl FnOnce(&mut AnyDoc) {
    move |doc| {
        let doc = doc.as_doc_mut().unwrap();
        let (round, seen) = (number(doc, &format!("/round{writer}")) + 1, transactions(doc));
        doc.transact(0, |tx| {
            for name in ["left", "right"] {
                let mut text = tx.text(&format!("{name}{writer}"));
                text.replace(0..text.len(), &(round % 10).to_string().repeat(len));
            }
            tx.map(&format!("files{writer}")).put(&round.to_string(), vec![0_u8; bytes]);
            tx.map(&format!("saw{writer}")).put(&round.to_string(), seen);
            tx.list(&format!("lengths{writer}")).push(len as i64);
            tx.counter(&format!("round{writer}")).add(1);
        });
    }
}

fn is_whole(doc: &AnyDoc) {
    let doc = doc.as_doc().unwrap();
    for writer in 0..WRITERS {
        let round = number(doc, &format!("/round{writer}"));
        let len = number(doc, &format!("/lengths{writer}/{}", round - 1)) as usize;
        assert!(doc.get(&format!("/lengths{writer}/{round}")).is_none(), "a list is ahead of the counter");
        for name in ["left", "right"] {
            let text = doc.text(&format!("/{name}{writer}")).map(ToString::to_string).unwrap_or_default();
            assert!(
                text == (round % 10).to_string().repeat(len),
                "{} of {len} characters in round {round}",
                text.len()
            );
        }
        assert!(round == 0 || number(doc, &format!("/saw{writer}/{round}")) < transactions(doc));
    }
}

/// Regression test: a difference of more than a megabyte was cut into steps at arbitrary events.
#[test]
fn a_large_transaction_arrives_at_once_live_and_in_a_first_sync() {
    let mut net = Net::with_readers(Kind::DOC, 4, is_whole);
    net.connect([0, 1], 10);
    net.connect([1, 2], 10);
    for (len, bytes) in [(10, 0), (100, 3 << 20), (10, 17 << 20), (530_000, 0)] {
        net.change(0, rewrite(0, len, bytes));
        (0..50).for_each(|_| net.tick());
    }
    net.connect([2, 3], 10);
    net.converge();
    assert_eq!(transactions(net.host.docs[3].as_doc().unwrap()), 4);
}

#[test]
#[ignore = "slow"]
fn a_ring_with_pruned_authors_and_broken_links_shows_whole_transactions() {
    for seed in 0..3_u64 {
        let mut dice = Dice(seed);
        let mut below = |bound| dice.below(bound);
        let mut net = Net::with_readers(Kind::DOC, WRITERS + 1, is_whole);
        (0..=WRITERS).for_each(|n| net.connect([n, (n + 1) % (WRITERS + 1)], 10 + below(60) as Millis));
        for _ in 0..80 {
            let writer = below(WRITERS);
            net.change(writer, rewrite(writer, 1 + below(20), if below(15) == 0 { 1_200_000 } else { 0 }));
            if below(20) == 0 {
                net.reconnect(below(WRITERS));
            }
            (0..below(12)).for_each(|_| net.tick());
        }
        net.converge();
        assert_eq!(transactions(net.host.docs[WRITERS].as_doc().unwrap()), 80);
    }
}

#[test]
fn holding_back_early_events_keeps_transactions_whole() {
    let [mut a, mut b, mut reader] =
        [1, 2, 3].map(|n| AnyDoc::create(Kind::DOC, ReplicaId::from_u128(n)).unwrap());
    rewrite(0, 5, 0)(&mut a);
    rewrite(1, 5, 0)(&mut b);
    a.apply(&b.delta_since(a.version())).unwrap();
    a.as_doc_mut().unwrap().transact(1_000_000, |tx| {
        tx.text("left0").insert(0, "must wait with the rest");
        tx.put("early", true);
    });
    let part = reader.part_until(&a.delta_since(reader.version()), 60_000).unwrap();
    reader.apply(&part).unwrap();
    is_whole(&reader);
    assert_eq!(transactions(reader.as_doc().unwrap()), 2);
}

/// How many attachments of a megabyte make a document that is larger than [`MAX_TRANSFER`].
const ATTACHMENTS: usize = (MAX_TRANSFER >> 20) + 4;

fn attach(n: usize) -> impl FnOnce(&mut AnyDoc) {
    move |doc| match doc {
        AnyDoc::Doc(doc) => doc.transact(0, |tx| {
            tx.map("files").put(&n.to_string(), vec![n as u8; 1 << 20]);
            tx.text("left0").insert(0, "x");
            tx.text("right0").insert(0, "x");
        }),
        _ => doc.as_automerge_mut().unwrap().edit(|doc| {
            doc.put(ROOT, format!("file{n}"), vec![n as u8; 1 << 20]).unwrap();
            doc.put(ROOT, format!("name{n}"), "a file").unwrap();
        }),
    }
}

fn has_whole_attachments(doc: &AnyDoc) {
    match doc {
        AnyDoc::Automerge(doc) => assert_eq!(doc.automerge().length(ROOT) as u64, 2 * doc.version().total()),
        doc => assert_eq!(doc.version().total() % 3, 0),
    }
}

/// Overwriting one key in each transaction makes the history indivisible, because the earlier values are gone.
#[test]
fn a_document_over_the_limit_for_edits_arrives_whole_and_resumes() {
    let mut net = Net::with_readers(Kind::DOC, 2, |doc| assert_eq!(doc.version().total() % 4, 0));
    for n in 0..ATTACHMENTS {
        net.change(0, |doc| {
            attach(n)(doc);
            doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("latest", n as i64));
        });
    }
    net.connect([0, 1], 10);
    (0..40).for_each(|_| net.tick());
    net.reconnect(0);
    net.converge();
    let received = net.nodes[1].traffic(Role::Daemon).bytes_in;
    assert!(received < (ATTACHMENTS as u64 + 4) << 20, "{received}");
}

#[test]
fn a_long_history_of_several_sessions_travels_in_whole_steps() {
    let mut net = Net::with_readers(Kind::DOC, 2, has_whole_attachments).with_small_transfers();
    for n in 0..ATTACHMENTS {
        net.change(0, |doc| {
            doc.set_author(ReplicaId::from_u128(100 + n as u128 / 5));
            attach(n)(doc);
        });
    }
    net.connect([0, 1], 10);
    net.converge();
}

#[test]
fn a_single_session_over_the_transfer_limit_travels_in_parts() {
    let mut net = Net::with_readers(Kind::DOC, 2, |_| ()).with_small_transfers();
    (0..ATTACHMENTS).for_each(|n| net.change(0, attach(n)));
    net.connect([0, 1], 10);
    net.converge();
    assert!(net.nodes[1].traffic(Role::Daemon).deltas_in > 1);
}

/// Regression test: the difference of an automerge document could not be divided, so it was never sent.
#[test]
fn an_automerge_document_over_the_limit_travels_in_whole_changes() {
    let mut net = Net::with_readers(Kind::AUTOMERGE, 2, has_whole_attachments).with_small_transfers();
    (0..ATTACHMENTS).for_each(|n| net.change(0, attach(n)));
    net.connect([0, 1], 10);
    net.converge();
}
