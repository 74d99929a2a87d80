//! Yjs documents in a network of nodes: every node only ever has whole transactions, with everything that their writers had seen.

use std::collections::VecDeque;

use crdt::codec::Writer;
use crdt::doc::AnyDoc;
use crdt::sync::{Config, DocId, Input, Kind, Lent, LinkId, MAX_TRANSFER, Millis, Node, Output, Role};
use crdt::{Dot, ReplicaId, Replicated, VersionVector};
use proptest::prelude::*;

struct Link {
    id: LinkId,
    ends: [usize; 2],
    /// The messages on their way from each end.
    flying: [VecDeque<Vec<u8>>; 2],
}

struct Network {
    nodes: Vec<Node<AnyDoc>>,
    links: Vec<Link>,
    doc: DocId,
    now: Millis,
    /// The number of transactions of each client.
    clocks: [u64; 16],
    /// The events of each transaction, and the version of its daemon after it.
    transactions: Vec<(Vec<Dot>, VersionVector)>,
}

impl Network {
    fn new(nodes: usize, edges: &[[usize; 2]]) -> Self {
        let node =
            |n| Node::new(Config::new(ReplicaId::from_u128(n as u128 + 1), "daemon", Role::Daemon), n as u64);
        let link = |(n, ends): (usize, &[usize; 2])| Link {
            id: LinkId(n as u64),
            ends: *ends,
            flying: Default::default(),
        };
        let mut network = Network {
            nodes: (0..nodes).map(node).collect(),
            links: edges.iter().enumerate().map(link).collect(),
            doc: "yjs/room".parse().unwrap(),
            now: 0,
            clocks: [0; 16],
            transactions: Vec::new(),
        };
        (0..edges.len()).for_each(|link| network.reconnect(link));
        network.settle();
        network
    }

    /// Replaces a link, and loses what was on its way.
    fn reconnect(&mut self, link: usize) {
        let link = &mut self.links[link];
        let (old, new) = (link.id, LinkId(link.id.0 + 100));
        (link.id, link.flying) = (new, Default::default());
        for (side, end) in link.ends.into_iter().enumerate() {
            self.nodes[end].handle(self.now, Input::LinkDown { link: old });
            self.nodes[end].handle(self.now, Input::LinkUp { link: new, dialed: side == 0 });
        }
    }

    /// In one transaction, a client of this node replaces its value with one of this size.
    fn write(&mut self, node: usize, client: usize, size: usize) {
        let (clock, mut update) = (self.clocks[client], Writer::new());
        update.raw(&[1, 1, client as u8]);
        update.u64(clock);
        update.raw(&[3, 1, 1, b'l']);
        update.bytes(&vec![7; size]);
        if let Some(last) = clock.checked_sub(1) {
            update.raw(&[1, client as u8, 1]);
            update.u64(last);
            update.u64(1);
        } else {
            update.u8(0);
        }
        let update = update.into_body();
        let write = |doc: &mut AnyDoc| {
            let before = doc.version().clone();
            assert!(doc.as_yjs_mut().unwrap().take_whole(&update).unwrap());
            let events = doc.version().since(&before).map(|span| Dot::new(span.replica, span.to));
            (events.collect(), doc.version().clone())
        };
        // The document may be lent.
        if let Ok(transaction) = self.nodes[node].edit(self.now, &self.doc, Kind::YJS, write) {
            self.transactions.push(transaction);
            self.clocks[client] += 1;
        }
    }

    fn send(&mut self, link: usize, side: usize) {
        let link = &mut self.links[link];
        link.flying[side].extend(self.nodes[link.ends[side]].poll_transmit(self.now, link.id));
    }

    /// Returns whether a message was on its way.
    fn deliver(&mut self, link: usize, side: usize) -> bool {
        let link = &mut self.links[link];
        let Some(bytes) = link.flying[side].pop_front() else { return false };
        let to = link.ends[1 - side];
        self.nodes[to].handle(self.now, Input::Frame { link: link.id, bytes });
        self.check(to);
        true
    }

    fn wait(&mut self, millis: Millis) {
        self.now += millis;
        self.nodes.iter_mut().for_each(|node| node.handle(self.now, Input::Wake));
    }

    /// Checks each state that a node has stored since the last check.
    fn check(&mut self, node: usize) {
        let mut version = self.version(node);
        let outputs: Vec<Output> = std::iter::from_fn(|| self.nodes[node].poll_output()).collect();
        for output in outputs.into_iter().rev() {
            match output {
                Output::Changed { novel, .. } => {
                    for (events, after) in &self.transactions {
                        let is_begun = events.iter().any(|event| version.contains(*event));
                        assert!(!is_begun || version.covers(after), "{version:?} has a part of {after:?}");
                    }
                    let before = |(replica, seq)| {
                        (
                            replica,
                            novel.iter().find(|span| span.replica == replica).map_or(seq, |span| span.after),
                        )
                    };
                    version = version.iter().map(before).collect();
                }
                Output::Close { reason, .. } | Output::Refused { reason, .. } => panic!("{reason}"),
                _ => {}
            }
        }
    }

    fn version(&self, node: usize) -> VersionVector {
        self.nodes[node].version(&self.doc).cloned().unwrap_or_default()
    }

    /// Delivers messages until there are none, without time passing.
    fn flush(&mut self) {
        let mut is_busy = true;
        while std::mem::take(&mut is_busy) {
            for (link, side) in (0..self.links.len()).flat_map(|link| [(link, 0), (link, 1)]) {
                self.send(link, side);
                is_busy |= self.deliver(link, side);
            }
        }
    }

    /// Lets time pass until all nodes have all transactions, which must not take as long as periodic anti-entropy.
    fn settle(&mut self) {
        for _ in 0..100 {
            self.flush();
            let has_all = |node| self.transactions.iter().all(|(_, after)| self.version(node).covers(after));
            if (0..self.nodes.len()).all(has_all) {
                return;
            }
            self.wait(100);
        }
        panic!("the nodes did not converge");
    }

    fn give_back(&mut self, node: usize, lent: Lent<AnyDoc>) {
        self.nodes[node].give_back(self.now, lent);
        self.check(node);
    }

    fn deltas_sent(&self) -> u64 {
        self.nodes.iter().map(|node| node.traffic(Role::Daemon).deltas_out).sum()
    }
}

const RING: &[[usize; 2]] = &[[0, 1], [1, 2], [2, 3], [3, 0]];
const MESH: &[[usize; 2]] = &[[0, 1], [1, 2], [2, 3], [3, 0], [0, 2], [1, 3]];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Insertions and deletions have different authors, and took different links.
    #[test]
    fn transactions_stay_whole_in_graphs_with_cycles(
        is_mesh: bool,
        steps in prop::collection::vec((0..40_u8, 0..96_usize), 500),
    ) {
        let edges = if is_mesh { MESH } else { RING };
        let mut network = Network::new(4, edges);
        let mut loans: Vec<(usize, Lent<AnyDoc>)> = Vec::new();
        for (action, n) in steps {
            let (node, link, side) = (n % 4, n / 2 % edges.len(), n % 2);
            match action {
                0..4 => network.write(node, n % 16, 1),
                4..18 => network.send(link, side),
                18..34 => drop(network.deliver(link, side)),
                34 | 35 => network.wait(n as Millis * 3),
                36 => network.flush(),
                37 if n < 24 => network.reconnect(link),
                38 if n < 24 => loans.extend(network.nodes[node].lend(&network.doc).map(|lent| (node, lent))),
                _ => loans.pop().into_iter().for_each(|(node, lent)| network.give_back(node, lent)),
            }
        }
        loans.into_iter().for_each(|(node, lent)| network.give_back(node, lent));
        network.settle();
    }
}

/// A transaction has two authors, and travels along the tree of each. Flooding would take nine deltas for each edit.
#[test]
fn the_edits_of_a_single_writer_are_not_flooded() {
    let mut network = Network::new(4, MESH);
    let edit = |network: &mut Network| {
        network.write(0, 0, 1);
        network.flush();
    };
    (0..10).for_each(|_| edit(&mut network));
    let before = network.deltas_sent();
    (0..10).for_each(|_| edit(&mut network));
    assert!(network.deltas_sent() - before <= 10 * 2 * 3);
    assert_eq!(network.version(3), network.version(0));
}

#[test]
fn a_delta_does_not_overtake_one_that_was_dropped() {
    let mut network = Network::new(2, &[[0, 1]]);
    network.write(0, 0, 1);
    network.settle();
    // More deltas arrive than may wait for a document that is busy.
    let lent = network.nodes[1].lend(&network.doc).unwrap();
    for _ in 0..300 {
        network.write(0, 0, 1);
        network.flush();
    }
    network.give_back(1, lent);
    assert_ne!(network.version(1), network.version(0));
    network.write(0, 1, 1);
    network.settle();
}

#[test]
fn a_difference_over_the_limit_of_a_single_edit_arrives_at_once() {
    let mut network = Network::new(2, &[[0, 1]]);
    for n in 0..9 {
        network.write(0, n % 2, MAX_TRANSFER / 8);
    }
    // The link breaks near the end, and the next one continues.
    for _ in 0..1100 {
        network.send(0, 0);
        network.deliver(0, 0);
    }
    assert!(network.version(1).is_empty() && network.nodes[1].awaits_content(&network.doc));
    network.reconnect(0);
    network.settle();
    assert!(!network.nodes[1].awaits_content(&network.doc));
    assert!(network.nodes[1].traffic(Role::Daemon).bytes_in < (MAX_TRANSFER as u64) / 8 * 10);
}

#[test]
fn a_daemon_says_what_it_has_of_a_document_when_it_is_asked() {
    let mut network = Network::new(2, &[[0, 1]]);
    network.write(0, 0, 1);
    network.reconnect(0);
    let (doc, unknown): (_, DocId) = (network.doc.clone(), "yjs/unknown".parse().unwrap());
    network.send(0, 0);
    network.deliver(0, 0); // its greeting
    for doc in [&doc, &unknown] {
        assert!(network.nodes[1].awaits_version(doc));
        network.nodes[1].inquire(doc, Kind::YJS);
    }
    network.flush();
    for doc in [&doc, &unknown] {
        assert!(!network.nodes[1].awaits_version(doc) && !network.nodes[1].awaits_content(doc));
    }
    assert_eq!(network.version(1), network.version(0));
    assert!(network.nodes.iter().all(|node| node.version(&unknown).is_none()));
}
