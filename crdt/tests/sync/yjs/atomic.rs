//! Yjs documents in a network of nodes: every node only ever has whole transactions, with everything that their writers had seen.

use crdt::codec::Writer;
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Kind, MAX_TRANSFER, Millis, Node, Offloaded, Output, Role};
use crdt::{Dot, Replicated, VersionVector};
use proptest::prelude::*;

use crate::network::{Host, Network, daemon};

type Net = Network<Transactions>;

fn room() -> DocId {
    "yjs/room".parse().unwrap()
}

#[derive(Default)]
struct Transactions {
    /// The number of transactions of each client.
    clocks: [u64; 16],
    /// The events of each transaction, and the version of its daemon after it.
    all: Vec<(Vec<Dot>, VersionVector)>,
}

impl Host for Transactions {
    /// Checks each state that a node has had since the last call, from the newest backwards.
    fn take(&mut self, _: usize, node: &mut Node<AnyDoc>, _: Millis, outputs: Vec<Output>) {
        let mut version = node.version(&room()).cloned().unwrap_or_default();
        for output in outputs.into_iter().rev() {
            match output {
                Output::Changed { novel, .. } => {
                    for (events, after) in &self.all {
                        let is_begun = events.iter().any(|event| version.contains(*event));
                        assert!(!is_begun || version.covers(after), "{version:?} has a part of {after:?}");
                    }
                    let first_new = |replica| novel.iter().find(|span| span.replica == replica);
                    let before =
                        |(replica, seq)| (replica, first_new(replica).map_or(seq, |span| span.after));
                    version = version.iter().map(before).collect();
                }
                Output::Refused { reason, .. } => panic!("{reason}"),
                _ => {}
            }
        }
    }
}

impl Net {
    /// The test moves each message itself.
    fn by_hand(nodes: usize, edges: &[[usize; 2]]) -> Self {
        let mut network = Net::new((0..nodes).map(daemon), Transactions::default());
        network.is_manual = true;
        edges.iter().for_each(|ends| network.connect(*ends, 0));
        network.spread();
        network
    }

    /// In one transaction, a client of this node replaces its value with one of this size.
    fn write(&mut self, node: usize, client: usize, size: usize) {
        let (clock, mut update) = (self.host.clocks[client], Writer::new());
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
        // The document may be offloaded.
        if let Ok(transaction) = self.nodes[node].edit(self.now, &room(), Kind::YJS, write) {
            self.host.all.push(transaction);
            self.host.clocks[client] += 1;
            self.settle(node);
        }
    }

    /// Delivers messages until there are none, without time passing.
    fn flush(&mut self) {
        let mut is_busy = true;
        while std::mem::take(&mut is_busy) {
            for (link, side) in self.directions() {
                self.send(link, side);
                is_busy |= self.deliver(link, side);
            }
        }
    }

    /// Lets time pass until all nodes have all transactions, which must not take as long as periodic anti-entropy.
    fn spread(&mut self) {
        for _ in 0..100 {
            self.flush();
            let has_all =
                |node| self.host.all.iter().all(|(_, after)| self.version(node, &room()).covers(after));
            if (0..self.nodes.len()).all(has_all) {
                return;
            }
            self.wait(100);
        }
        panic!("the nodes did not converge");
    }

    fn give_back(&mut self, node: usize, offloaded: Offloaded<AnyDoc>) {
        self.nodes[node].give_back(self.now, offloaded);
        self.settle(node);
    }
}

const RING: &[[usize; 2]] = &[[0, 1], [1, 2], [2, 3], [3, 0]];
const MESH: &[[usize; 2]] = &[[0, 1], [1, 2], [2, 3], [3, 0], [0, 2], [1, 3]];

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    /// Insertions and deletions have different authors, and took different links.
    #[test]
    fn transactions_stay_whole_in_graphs_with_cycles(
        is_mesh: bool,
        steps in prop::collection::vec((0..40_u8, 0..96_usize), 500),
    ) {
        let edges = if is_mesh { MESH } else { RING };
        let mut network = Net::by_hand(4, edges);
        let mut in_flight: Vec<(usize, Offloaded<AnyDoc>)> = Vec::new();
        for (action, n) in steps {
            let (node, link, side) = (n % 4, n / 2 % edges.len(), n % 2);
            match action {
                0..4 => network.write(node, n % 16, 1),
                4..18 => _ = network.send(link, side),
                18..34 => drop(network.deliver(link, side)),
                34 | 35 => network.wait(n as Millis * 3),
                36 => network.flush(),
                37 if n < 24 => network.reconnect(link),
                38 if n < 24 => in_flight.extend(network.nodes[node].offload(&room()).map(|offloaded| (node, offloaded))),
                _ => {
                    if let Some((node, offloaded)) = in_flight.pop() {
                        network.give_back(node, offloaded);
                    }
                }
            }
        }
        for (node, offloaded) in in_flight {
            network.give_back(node, offloaded);
        }
        network.spread();
    }
}

/// A transaction has two authors, and travels along the tree of each. Flooding would take nine deltas for each edit.
#[test]
fn the_edits_of_a_single_writer_are_not_flooded() {
    let mut network = Net::by_hand(4, MESH);
    let edit = |network: &mut Net| {
        network.write(0, 0, 1);
        network.flush();
    };
    (0..10).for_each(|_| edit(&mut network));
    let before = network.deltas_sent();
    (0..10).for_each(|_| edit(&mut network));
    assert!(network.deltas_sent() - before <= 10 * 2 * 3);
    assert_eq!(network.version(3, &room()), network.version(0, &room()));
}

#[test]
fn a_delta_does_not_overtake_one_that_was_dropped() {
    let mut network = Net::by_hand(2, &[[0, 1]]);
    network.write(0, 0, 1);
    network.spread();
    // More deltas arrive than may wait for a document that is busy.
    let offloaded = network.nodes[1].offload(&room()).unwrap();
    for _ in 0..300 {
        network.write(0, 0, 1);
        network.flush();
    }
    network.give_back(1, offloaded);
    assert_ne!(network.version(1, &room()), network.version(0, &room()));
    network.write(0, 1, 1);
    network.spread();
}

#[test]
fn a_delta_over_the_edit_limit_arrives_atomically() {
    let mut network = Net::by_hand(2, &[[0, 1]]);
    for n in 0..9 {
        network.write(0, n % 2, MAX_TRANSFER / 8);
    }
    // The link breaks near the end, and the next one continues.
    for _ in 0..1100 {
        network.send(0, 0);
        network.deliver(0, 0);
    }
    assert!(network.version(1, &room()).is_empty() && network.nodes[1].awaits_content(&room()));
    network.reconnect(0);
    network.spread();
    assert!(!network.nodes[1].awaits_content(&room()));
    assert!(network.nodes[1].traffic(Role::Daemon).bytes_in < (MAX_TRANSFER as u64) / 8 * 10);
}

#[test]
fn a_daemon_says_what_it_has_of_a_document_when_it_is_asked() {
    let mut network = Net::by_hand(2, &[[0, 1]]);
    network.write(0, 0, 1);
    network.reconnect(0);
    let (doc, unknown): (_, DocId) = (room(), "yjs/unknown".parse().unwrap());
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
    assert_eq!(network.version(1, &room()), network.version(0, &room()));
    assert!(network.nodes.iter().all(|node| node.version(&unknown).is_none()));
}
