//! The event loop: nodes, wires and disks in virtual time.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};

use crdt_core::testkit::situation::reach_if;
use crdt_core::{Dot, ReplicaId, Replicated, VersionVector};
use crdt_sync::{Config, DocId, Document, Input, Interest, LinkId, Millis, Node, Output, Role, Traffic};

use super::content::{Content, Read};
use super::ledger::Ledgers;
use super::{Line, Rng, Violation};

/// Microseconds of virtual time.
pub(super) type Micros = u64;

/// The [`Config::have_interval`] of all nodes.
pub(super) const HAVE_INTERVAL: Millis = 250;
const GENERATIONS: u64 = 1 << 32;

pub(super) const BROKE_IN_FLIGHT: &str = "a link broke with messages in flight";
pub(super) const CRASHED_UNSAVED: &str = "a node crashed with events that were not on its disk";
pub(super) const RESTORED_BEHIND: &str = "a node restarted from a backup that lacked durable events";
pub(super) const LOST_OWN_EDITS: &str = "a node restarted without edits that it had made itself";
pub(super) const DELIVERED_LATE: &str = "a stalled link delivered its messages late";
pub(super) const RECEIVED_TWICE: &str = "a node received an event twice";

#[derive(Debug)]
pub(super) struct Peer<D> {
    pub(super) node: Node<D>,
    pub(super) alive: bool,
    pub(super) wires: Vec<usize>,
    /// The versions that are durable on the disk.
    pub(super) disk: BTreeMap<DocId, VersionVector>,
    /// A copy of the disk from some time ago.
    backup: BTreeMap<DocId, VersionVector>,
    life: u64,
    wake_at: Option<Micros>,
    syncing: bool,
    past: Traffic,
}

/// A processor, which handles one message at a time for all the nodes that share it.
#[derive(Debug, Default)]
struct Processor {
    inbox: VecDeque<Arrived>,
    busy_until: Micros,
}

/// A message that waits for the processor of its node.
#[derive(Debug)]
struct Arrived {
    wire: usize,
    end: usize,
    generation: u64,
    bytes: Vec<u8>,
}

/// The performance parameters of a network.
#[derive(Clone, Copy, Debug)]
pub(super) struct Hardware {
    /// The least and the greatest latency of a link.
    pub(super) latency: (Micros, Micros),
    /// How many processors all nodes share; 0 when each has its own.
    pub(super) processors: usize,
    /// How long a processor works on one message.
    pub(super) service: Micros,
    /// The time that a disk takes to make a write durable.
    pub(super) fsync: Micros,
}

#[derive(Debug)]
pub(super) struct Wire {
    pub(super) ends: [usize; 2],
    pub(super) latency: Micros,
    pub(super) up: bool,
    generation: u64,
    /// For each direction: when the socket can take the next message. `sending` says whether that send is scheduled.
    free_at: [Micros; 2],
    sending: [bool; 2],
    /// For each direction: when the last byte in the buffer will have left.
    drained_at: [Micros; 2],
    /// For each direction: the number of messages in flight.
    flying: [usize; 2],
    /// For each direction: whether it accepts messages without delivering them.
    silent: [bool; 2],
    held: [Vec<Vec<u8>>; 2],
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Event {
    Send { wire: usize, end: usize, generation: u64 },
    Arrive { wire: usize, end: usize, generation: u64, bytes: Vec<u8> },
    Take { processor: usize },
    Wake { peer: usize, life: u64 },
    Fsync { peer: usize, life: u64 },
    Load { peer: usize, life: u64, doc: DocId },
    FinishOffloaded { peer: usize, life: u64 },
}

/// How an edit has spread.
#[derive(Debug)]
pub(super) struct Spread {
    pub(super) doc: DocId,
    pub(super) origin: usize,
    pub(super) at: Micros,
    /// For each node: when the edit arrived, and after how many hops.
    pub(super) reached: Vec<Option<(Micros, u32)>>,
}

/// How a node goes down.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Crash {
    /// Only writes that were not yet durable are lost.
    Honest,
    /// Durable writes are lost too: the disk reverts to its last backup.
    Rollback,
}

#[derive(Debug)]
pub(super) struct Net<C: Content = Ledgers> {
    pub(super) now: Micros,
    pub(super) peers: Vec<Peer<C::Doc>>,
    content: C,
    pub(super) wires: Vec<Wire>,
    hardware: Hardware,
    line: Line,
    processors: Vec<Processor>,
    pub(super) spreads: Vec<Spread>,
    /// The index in `spreads` of each tracked edit. The key includes the document, because dots are unique only within one.
    tracked: BTreeMap<(DocId, Dot), usize>,
    /// Everything that was ever written.
    pub(super) truth: BTreeMap<DocId, VersionVector>,
    pub(super) handled: u64,
    queue: BinaryHeap<Reverse<(Micros, u64, Event)>>,
    ticket: u64,
    faults: Vec<String>,
}

fn id(peer: usize, life: u64) -> ReplicaId {
    ReplicaId::from_u128(((peer as u128 + 1) << 64) | u128::from(life))
}

/// The settings of a node. The network gives it its id.
pub(super) fn config(role: Role, interest: Interest) -> Config {
    Config { have_interval: HAVE_INTERVAL, interest, ..Config::new(ReplicaId::MIN, "", role) }
}

fn new_node<D: Document>(peer: usize, life: u64, config: Config) -> Node<D> {
    Node::new(Config { id: id(peer, life), ..config }, peer as u64 ^ (life << 32))
}

impl<C: Content> Net<C> {
    /// Creates one node for each configuration, and the given links. All links start down.
    pub(super) fn new(
        mut content: C,
        configs: Vec<Config>,
        edges: &[(usize, usize)],
        hardware: Hardware,
        rng: &mut Rng,
    ) -> Self {
        let n = configs.len();
        let peers: Vec<_> = (configs.into_iter().enumerate())
            .map(|(i, config)| Peer {
                node: new_node(i, 0, content.configure(config)),
                alive: true,
                wires: vec![],
                disk: BTreeMap::new(),
                backup: BTreeMap::new(),
                life: 0,
                wake_at: None,
                syncing: false,
                past: Traffic::default(),
            })
            .collect();
        let mut net = Net {
            now: 0,
            peers,
            content,
            wires: Vec::with_capacity(edges.len()),
            processors: (0..if hardware.processors == 0 { n } else { hardware.processors })
                .map(|_| Processor::default())
                .collect(),
            hardware,
            line: Line::default(),
            spreads: vec![],
            tracked: BTreeMap::new(),
            truth: BTreeMap::new(),
            handled: 0,
            queue: BinaryHeap::new(),
            ticket: 0,
            faults: vec![],
        };
        for (a, b) in edges {
            net.add_wire(*a, *b, rng);
        }
        net
    }

    /// Adds a wire that is down, and returns its number.
    pub(super) fn add_wire(&mut self, a: usize, b: usize, rng: &mut Rng) -> usize {
        let number = self.wires.len();
        for end in [a, b] {
            self.peers[end].wires.push(number);
        }
        let (least, most) = self.hardware.latency;
        self.wires.push(Wire {
            ends: [a, b],
            latency: least + rng.below(most.saturating_sub(least) as usize) as Micros,
            up: false,
            generation: 0,
            free_at: [0; 2],
            sending: [false; 2],
            drained_at: [0; 2],
            flying: [0; 2],
            silent: [false; 2],
            held: Default::default(),
        });
        number
    }

    /// Sets the capacity of all wires.
    pub(super) fn set_line(&mut self, line: Line) {
        self.line = line;
    }

    fn at(&mut self, when: Micros, event: Event) {
        self.ticket += 1;
        self.queue.push(Reverse((when, self.ticket, event)));
    }

    pub(super) fn link(&self, w: usize) -> LinkId {
        LinkId(w as u64 * GENERATIONS + self.wires[w].generation)
    }

    /// Connects a wire if both of its nodes are alive.
    pub(super) fn heal(&mut self, w: usize) {
        let ends = self.wires[w].ends;
        if self.wires[w].up || ends.iter().any(|p| !self.peers[*p].alive) {
            return;
        }
        let wire = &mut self.wires[w];
        wire.up = true;
        wire.generation += 1;
        wire.free_at = [self.now; 2];
        wire.sending = [false; 2];
        wire.drained_at = [self.now; 2];
        wire.flying = [0; 2];
        let link = self.link(w);
        for (end, peer) in ends.into_iter().enumerate() {
            self.give(peer, Input::LinkUp { link, dialed: end == 0 });
        }
    }

    /// Breaks a wire; what is in flight is lost.
    pub(super) fn cut(&mut self, w: usize) {
        if !std::mem::take(&mut self.wires[w].up) {
            return;
        }
        reach_if(self.wires[w].flying != [0; 2], BROKE_IN_FLIGHT);
        let link = self.link(w);
        self.wires[w].generation += 1;
        self.wires[w].silent = [false; 2];
        self.wires[w].held = Default::default();
        for peer in self.wires[w].ends {
            self.give(peer, Input::LinkDown { link });
        }
    }

    /// Stalls one direction of a wire: it accepts messages but holds them back, and neither node is notified.
    pub(super) fn silence(&mut self, w: usize, end: usize) {
        self.wires[w].silent[end] = self.wires[w].up;
    }

    /// Delivers the messages that a stalled wire has held back, and resumes normal delivery.
    pub(super) fn unsilence(&mut self, w: usize) {
        self.wires[w].silent = [false; 2];
        let generation = self.wires[w].generation;
        for (end, held) in std::mem::take(&mut self.wires[w].held).into_iter().enumerate() {
            reach_if(!held.is_empty(), DELIVERED_LATE);
            for bytes in held {
                self.at(self.now, Event::Arrive { wire: w, end: 1 - end, generation, bytes });
            }
        }
    }

    /// Takes a node down, with its links.
    pub(super) fn stop(&mut self, p: usize) {
        for w in self.peers[p].wires.clone() {
            self.cut(w);
        }
        self.peers[p].alive = false;
    }

    /// Restarts a stopped node from its disk with a new replica id, and reconnects its links.
    pub(super) fn start(&mut self, p: usize, how: Crash) {
        let peer = &mut self.peers[p];
        peer.past += peer.node.traffic(Role::Daemon);
        peer.past += peer.node.traffic(Role::Client);
        peer.life += 1;
        peer.alive = true;
        peer.syncing = false;
        peer.wake_at = None;
        let has_saved = |(name, doc): (&DocId, &C::Doc)| {
            doc.version().is_empty() || peer.disk.get(name).is_some_and(|saved| saved.covers(doc.version()))
        };
        reach_if(!peer.node.docs().all(has_saved), CRASHED_UNSAVED);
        if how == Crash::Rollback {
            reach_if(peer.disk != peer.backup, RESTORED_BEHIND);
            peer.disk = peer.backup.clone();
        }
        let own = peer.node.config().id;
        let is_behind = |(name, doc): (&DocId, &C::Doc)| {
            peer.disk.get(name).map_or(0, |saved| saved.get(own)) < doc.version().get(own)
        };
        reach_if(peer.node.docs().any(is_behind), LOST_OWN_EDITS);
        let config = peer.node.config().clone();
        let old = std::mem::replace(&mut peer.node, new_node(p, peer.life, config));
        self.content.truncate(p, &|name| peer.disk.get(name).cloned().unwrap_or_default());
        for (name, version) in &peer.disk {
            let request = Read { peer: p, writer: &old, name, version, author: id(p, peer.life) };
            if let Some(doc) = self.content.read(request) {
                peer.node.load(name.clone(), doc);
            }
        }
        for w in self.peers[p].wires.clone() {
            self.heal(w);
        }
    }

    /// Backs up a node's disk for a later rollback.
    pub(super) fn back_up(&mut self, p: usize) {
        self.peers[p].backup = self.peers[p].disk.clone();
    }

    /// Makes one edit, and tracks its spread if `follow` is set.
    pub(super) fn edit(&mut self, p: usize, doc: &DocId, follow: bool) {
        if !self.peers[p].node.ensure(doc) {
            // The edit is left out, but the document comes back for later ones.
            return self.drain(p);
        }
        let (now, kind, author) = (self.now / 1_000, self.content.kind(doc), id(p, self.peers[p].life));
        let written = self.peers[p].node.edit(now, doc, kind, |edited| {
            let before = edited.version().clone();
            self.content.write(doc, edited, author, now);
            let new_spans = edited.version().since(&before);
            Vec::from_iter(new_spans.map(|span| Dot::new(span.replica, span.to)))
        });
        let last_events = written.unwrap_or_default();
        for dot in &last_events {
            self.truth.entry(doc.clone()).or_default().advance(dot.replica, dot.seq);
        }
        if follow && let Some(&dot) = last_events.first() {
            let mut reached = vec![None; self.peers.len()];
            reached[p] = Some((self.now, 0));
            self.tracked.insert((doc.clone(), dot), self.spreads.len());
            self.spreads.push(Spread { doc: doc.clone(), origin: p, at: self.now, reached });
        }
        self.drain(p);
    }

    /// Whether a node's document shows what the writers of its events wrote.
    pub(super) fn is_faithful(&mut self, p: usize, name: &DocId) -> bool {
        if let Some(doc) = self.peers[p].node.doc(name) {
            return self.content.is_faithful(name, doc);
        }
        self.read(p, name).is_none_or(|doc| self.content.is_faithful(name, &doc))
    }

    /// Reads a document from the disk of a running node.
    fn read(&self, p: usize, name: &DocId) -> Option<C::Doc> {
        let peer = &self.peers[p];
        let (version, author) = (peer.disk.get(name)?, id(p, peer.life));
        self.content.read(Read { peer: p, writer: &peer.node, name, version, author })
    }

    /// Adds to the documents that a node wants.
    pub(super) fn subscribe(&mut self, p: usize, interest: Interest) {
        self.peers[p].node.subscribe(interest);
        self.drain(p);
    }

    /// Stops tracking edits, and returns how the tracked ones spread.
    pub(super) fn forget_spreads(&mut self) -> Vec<Spread> {
        self.tracked.clear();
        std::mem::take(&mut self.spreads)
    }

    fn give(&mut self, p: usize, input: Input) {
        if self.peers[p].alive {
            self.handled += 1;
            self.peers[p].node.handle(self.now / 1_000, input);
            self.drain(p);
        }
    }

    /// Handles all pending outputs of a node.
    fn drain(&mut self, p: usize) {
        // A load, and the work of another thread, take long enough for other messages to arrive meanwhile.
        let (life, later) = (self.peers[p].life, self.now + self.hardware.fsync / 4);
        while let Some(output) = self.peers[p].node.poll_output() {
            match output {
                Output::Ready { link } => self.schedule_send(p, (link.0 / GENERATIONS) as usize),
                Output::Store { doc, delta, .. } => {
                    self.content.store(p, &doc, delta);
                    self.schedule_fsync(p);
                }
                Output::Load { doc } => self.at(later, Event::Load { peer: p, life, doc }),
                Output::Aside { .. } => self.at(later, Event::FinishOffloaded { peer: p, life }),
                Output::Changed { doc, novel, from: Some(link), .. } if !self.tracked.is_empty() => {
                    let wire = (link.0 / GENERATIONS) as usize;
                    for span in novel {
                        for seq in span.after + 1..=span.to {
                            self.note_reached(p, wire, (doc.clone(), Dot::new(span.replica, seq)));
                        }
                    }
                }
                Output::Close { reason, .. } => self.faults.push(format!("node {p} closes a link: {reason}")),
                Output::Refused { doc, reason, .. } => {
                    self.faults.push(format!("node {p} refuses {doc}: {reason}"))
                }
                _ => {}
            }
        }
        self.schedule_wake(p);
    }

    fn note_reached(&mut self, p: usize, wire: usize, edit: (DocId, Dot)) {
        let Some(spread) = self.tracked.get(&edit).and_then(|i| self.spreads.get_mut(*i)) else { return };
        let [a, b] = self.wires[wire].ends;
        let hops = spread.reached[if a == p { b } else { a }].map_or(0, |(_, hops)| hops + 1);
        spread.reached[p].get_or_insert((self.now, hops));
    }

    fn schedule_wake(&mut self, p: usize) {
        let peer = &mut self.peers[p];
        let Some(at) = peer.node.next_deadline().map(|at| at.saturating_mul(1_000).max(self.now)) else {
            return;
        };
        if peer.wake_at.is_none_or(|set| at < set) {
            peer.wake_at = Some(at);
            let life = peer.life;
            self.at(at, Event::Wake { peer: p, life });
        }
    }

    fn schedule_fsync(&mut self, p: usize) {
        let peer = &mut self.peers[p];
        if !std::mem::replace(&mut peer.syncing, true) {
            let life = peer.life;
            self.at(self.now + self.hardware.fsync, Event::Fsync { peer: p, life });
        }
    }

    fn schedule_send(&mut self, p: usize, w: usize) {
        let end = usize::from(self.wires[w].ends[0] != p);
        let wire = &mut self.wires[w];
        if wire.up && !std::mem::replace(&mut wire.sending[end], true) {
            let generation = wire.generation;
            let when = wire.free_at[end].max(self.now);
            self.at(when, Event::Send { wire: w, end, generation });
        }
    }

    fn send(&mut self, w: usize, end: usize) {
        let (link, p) = (self.link(w), self.wires[w].ends[end]);
        self.wires[w].sending[end] = false;
        if self.wires[w].flying[end] >= self.line.window() {
            return;
        }
        if let Some(bytes) = self.peers[p].node.poll_transmit(self.now / 1_000, link) {
            let wire = &mut self.wires[w];
            let sent = wire.drained_at[end].max(self.now) + self.line.time_for(bytes.len() as u64);
            let (generation, arrives) = (wire.generation, sent + wire.latency);
            wire.drained_at[end] = sent;
            wire.free_at[end] = sent.saturating_sub(self.line.buffer_time()).max(self.now) + 1;
            wire.flying[end] += 1;
            self.at(arrives, Event::Arrive { wire: w, end: 1 - end, generation, bytes });
            self.schedule_send(p, w);
        }
        self.drain(p);
    }

    /// Runs all events up to `end`, and advances the clock to that time.
    pub(super) fn run_until(&mut self, end: Micros) -> Result<(), Violation> {
        while let Some(Reverse((at, ..))) = self.queue.peek() {
            if *at > end {
                break;
            }
            let Some(Reverse((at, _, event))) = self.queue.pop() else { break };
            self.now = self.now.max(at);
            self.happen(event);
            if let Some(fault) = self.faults.pop() {
                return Err(Violation::Fault(fault));
            }
        }
        self.now = end;
        Ok(())
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Send { wire, end, generation } => {
                if self.wires[wire].up && self.wires[wire].generation == generation {
                    self.send(wire, end);
                }
            }
            Event::Arrive { wire, end, generation, bytes } => {
                let to = &mut self.wires[wire];
                if to.generation == generation && to.silent[1 - end] {
                    to.held[1 - end].push(bytes);
                    return;
                }
                let p = to.ends[end] % self.processors.len();
                let processor = &mut self.processors[p];
                processor.inbox.push_back(Arrived { wire, end, generation, bytes });
                if processor.inbox.len() == 1 {
                    let at = processor.busy_until.max(self.now);
                    self.at(at, Event::Take { processor: p });
                }
            }
            Event::Take { processor } => self.take(processor),
            Event::Wake { peer, life } => {
                if self.peers[peer].life == life && self.peers[peer].wake_at.is_some_and(|at| at <= self.now)
                {
                    self.peers[peer].wake_at = None;
                    self.give(peer, Input::Wake);
                }
            }
            Event::Fsync { peer, life } if self.is_running(peer, life) => self.fsync(peer),
            Event::Load { peer, life, doc } if self.is_running(peer, life) => self.load(peer, &doc),
            Event::FinishOffloaded { peer, life } if self.is_running(peer, life) => {
                self.finish_offloaded(peer)
            }
            Event::Fsync { .. } | Event::Load { .. } | Event::FinishOffloaded { .. } => {}
        }
    }

    /// Whether a node has neither stopped nor restarted since it began this life.
    fn is_running(&self, p: usize, life: u64) -> bool {
        self.peers[p].life == life && self.peers[p].alive
    }

    fn load(&mut self, p: usize, name: &DocId) {
        let Some(doc) = self.read(p, name) else {
            return self.faults.push(format!("node {p} cannot read {name} from its disk"));
        };
        let bytes = doc.delta_since(&VersionVector::new()).body.len();
        self.peers[p].node.loaded(self.now / 1_000, name, Some((doc, bytes)));
        self.drain(p);
    }

    fn finish_offloaded(&mut self, p: usize) {
        let node = &mut self.peers[p].node;
        if let Some(mut offloaded) = node.next_offloaded() {
            offloaded.work();
            node.give_back(self.now / 1_000, offloaded);
        }
        self.drain(p);
    }

    /// Lets a processor handle the oldest message in its inbox.
    fn take(&mut self, p: usize) {
        let done = self.now + self.hardware.service;
        let processor = &mut self.processors[p];
        processor.busy_until = done;
        let Some(Arrived { wire, end, generation, bytes }) = processor.inbox.pop_front() else { return };
        if !processor.inbox.is_empty() {
            self.at(done, Event::Take { processor: p });
        }
        if self.wires[wire].generation == generation {
            let (link, ends) = (self.link(wire), self.wires[wire].ends);
            self.wires[wire].flying[1 - end] -= 1;
            self.schedule_send(ends[1 - end], wire);
            self.give(ends[end], Input::Frame { link, bytes });
        }
    }

    fn fsync(&mut self, p: usize) {
        let peer = &mut self.peers[p];
        peer.syncing = false;
        let durable_docs: Vec<(DocId, VersionVector)> =
            peer.node.versions().map(|(id, _, version)| (id.clone(), version.clone())).collect();
        for (doc, version) in durable_docs {
            let held = self.peers[p].disk.entry(doc.clone()).or_default();
            if *held != version {
                // Merge instead of replacing, so that events which the node has lost stay on record and are detected.
                held.merge(&version);
                self.give(p, Input::Durable { doc, version });
            }
        }
    }

    /// Returns the total traffic of all nodes.
    pub(super) fn traffic(&self) -> Traffic {
        let mut sum = Traffic::default();
        for peer in &self.peers {
            sum += peer.past;
            sum += peer.node.traffic(Role::Daemon);
            sum += peer.node.traffic(Role::Client);
        }
        sum
    }

    pub(super) fn carries(&self, p: usize, doc: &DocId) -> bool {
        self.peers[p].node.config().carries(doc)
    }

    /// Returns each node's connected neighbours, with the latency to each.
    pub(super) fn neighbours(&self) -> Vec<Vec<(usize, Micros)>> {
        let mut links = vec![vec![]; self.peers.len()];
        for wire in self.wires.iter().filter(|wire| wire.up) {
            let [a, b] = wire.ends;
            links[a].push((b, wire.latency));
            links[b].push((a, wire.latency));
        }
        links
    }
}
