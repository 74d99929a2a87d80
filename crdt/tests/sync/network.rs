//! Daemons with real documents on virtual time. [`crate::net`] has nodes with toy documents and a simulated store.

use std::collections::VecDeque;

use crdt::VersionVector;
use crdt::doc::AnyDoc;
use crdt::sync::{Config, DocId, Input, Kind, LinkId, Millis, Node, Output, Role};

use crate::support::id;

/// What surrounds the nodes in one kind of test, such as their disks or readers that check each state.
pub(crate) trait Host {
    /// Takes what node `n` has put out since the last call, other than requests to send.
    fn take(&mut self, n: usize, node: &mut Node<AnyDoc>, now: Millis, outputs: Vec<Output>);
}

/// Nodes that are joined by wires. A node that closes a link fails the test.
pub(crate) struct Network<H> {
    pub(crate) now: Millis,
    pub(crate) nodes: Vec<Node<AnyDoc>>,
    pub(crate) host: H,
    /// Whether the test calls [`Self::send`] for each message. Otherwise a node sends as soon as it is ready.
    pub(crate) is_manual: bool,
    pub(crate) sent: Sent,
    wires: Vec<Wire>,
    last_link: u64,
}

/// What all nodes have sent.
#[derive(Clone, Copy, Default)]
pub(crate) struct Sent {
    pub(crate) messages: usize,
    pub(crate) bytes: usize,
}

/// A connection that delivers in order. Each end of it is a side, 0 or 1, and side 0 dials.
struct Wire {
    ends: [usize; 2],
    latency: Millis,
    /// `None` while it is cut.
    link: Option<LinkId>,
    /// The messages from each side, with their times of arrival.
    flying: [VecDeque<(Millis, Vec<u8>)>; 2],
}

pub(crate) fn daemon(n: usize) -> Config {
    Config::new(id(n), &format!("n{n}"), Role::Daemon)
}

impl<H: Host> Network<H> {
    pub(crate) fn new(configs: impl IntoIterator<Item = Config>, host: H) -> Self {
        let nodes = configs.into_iter().zip(0..).map(|(config, seed)| Node::new(config, seed)).collect();
        Network {
            now: 0,
            nodes,
            host,
            is_manual: false,
            sent: Sent::default(),
            wires: Vec::new(),
            last_link: 0,
        }
    }

    /// Adds a wire. Wires are numbered from zero.
    pub(crate) fn connect(&mut self, ends: [usize; 2], latency: Millis) {
        self.wires.push(Wire { ends, latency, link: None, flying: Default::default() });
        self.heal(self.wires.len() - 1);
    }

    pub(crate) fn heal(&mut self, wire: usize) {
        if self.wires[wire].link.is_none() {
            self.last_link += 1;
            let link = LinkId(self.last_link);
            self.wires[wire].link = Some(link);
            for (end, dialed) in self.wires[wire].ends.into_iter().zip([true, false]) {
                self.give(end, Input::LinkUp { link, dialed });
            }
        }
    }

    /// Breaks a wire, which loses what is in flight.
    pub(crate) fn cut(&mut self, wire: usize) {
        if let Some(link) = self.wires[wire].link.take() {
            self.wires[wire].flying = Default::default();
            for end in self.wires[wire].ends {
                self.give(end, Input::LinkDown { link });
            }
        }
    }

    pub(crate) fn reconnect(&mut self, wire: usize) {
        self.cut(wire);
        self.heal(wire);
    }

    /// Replaces a node without warning. Its wires break and come up again.
    pub(crate) fn restart(&mut self, n: usize, node: Node<AnyDoc>) {
        self.nodes[n] = node;
        let is_affected =
            |wire: &usize| self.wires[*wire].link.is_some() && self.wires[*wire].ends.contains(&n);
        let wires: Vec<usize> = (0..self.wires.len()).filter(is_affected).collect();
        wires.iter().for_each(|wire| self.cut(*wire));
        wires.iter().for_each(|wire| self.heal(*wire));
    }

    pub(crate) fn edit(&mut self, n: usize, doc: &DocId, kind: Kind, edit: impl FnOnce(&mut AnyDoc)) {
        self.nodes[n].edit(self.now, doc, kind, edit).unwrap();
        self.settle(n);
    }

    pub(crate) fn give(&mut self, n: usize, input: Input) {
        self.nodes[n].handle(self.now, input);
        self.settle(n);
    }

    /// Carries out what a node wants.
    pub(crate) fn settle(&mut self, n: usize) {
        let mut ready = Vec::new();
        loop {
            let mut outputs = Vec::new();
            while let Some(output) = self.nodes[n].poll_output() {
                match output {
                    Output::Ready { link } => ready.push(link),
                    Output::Close { reason, .. } => panic!("node {n} closes a link: {reason}"),
                    output => outputs.push(output),
                }
            }
            if outputs.is_empty() {
                break;
            }
            self.host.take(n, &mut self.nodes[n], self.now, outputs);
        }
        for link in ready {
            let wire = self.wires.iter().position(|wire| wire.link == Some(link));
            if let Some(wire) = wire.filter(|_| !self.is_manual) {
                while self.send(wire, usize::from(self.wires[wire].ends[1] == n)) {}
            }
        }
    }

    /// Puts the next message of one side on its way, and returns whether there was one.
    pub(crate) fn send(&mut self, wire: usize, side: usize) -> bool {
        let Wire { ends, latency, link, flying } = &mut self.wires[wire];
        let Some(message) = link.and_then(|link| self.nodes[ends[side]].poll_transmit(self.now, link)) else {
            return false;
        };
        self.sent.messages += 1;
        self.sent.bytes += message.len();
        flying[side].push_back((self.now + *latency, message));
        true
    }

    /// Delivers the next message from one side if it is due, and returns whether it was.
    pub(crate) fn deliver(&mut self, wire: usize, side: usize) -> bool {
        let Wire { ends, link, flying, .. } = &mut self.wires[wire];
        let is_due = flying[side].front().is_some_and(|(at, _)| *at <= self.now);
        if is_due && let (Some(link), Some((_, bytes))) = (*link, flying[side].pop_front()) {
            let to = ends[1 - side];
            self.give(to, Input::Frame { link, bytes });
        }
        is_due
    }

    /// Each wire with each of its sides.
    pub(crate) fn directions(&self) -> impl Iterator<Item = (usize, usize)> + use<H> {
        (0..self.wires.len()).flat_map(|wire| [(wire, 0), (wire, 1)])
    }

    /// Moves the time on and wakes all nodes, but delivers nothing.
    pub(crate) fn wait(&mut self, millis: Millis) {
        self.now += millis;
        (0..self.nodes.len()).for_each(|n| self.give(n, Input::Wake));
    }

    /// Lets time pass, from each arrival or deadline to the next.
    pub(crate) fn run(&mut self, millis: Millis) {
        let end = self.now + millis;
        loop {
            let arrival = self.flights().map(|(at, _)| *at).min();
            let deadline = self.nodes.iter().filter_map(Node::next_deadline).min();
            let Some(next) = arrival.into_iter().chain(deadline).min().filter(|next| *next <= end) else {
                break;
            };
            self.now = self.now.max(next);
            if !self.directions().any(|(wire, side)| self.deliver(wire, side)) {
                self.wait(0);
            }
        }
        self.now = end;
    }

    fn flights(&self) -> impl Iterator<Item = &(Millis, Vec<u8>)> {
        self.wires.iter().flat_map(|wire| &wire.flying).flatten()
    }

    pub(crate) fn bytes_in_flight(&self) -> usize {
        self.flights().map(|(_, message)| message.len()).sum()
    }

    pub(crate) fn version(&self, n: usize, doc: &DocId) -> VersionVector {
        self.nodes[n].version(doc).cloned().unwrap_or_default()
    }

    /// The content frames that all nodes have sent.
    pub(crate) fn deltas_sent(&self) -> u64 {
        self.nodes.iter().map(|node| node.traffic(Role::Daemon).deltas_out).sum()
    }
}
