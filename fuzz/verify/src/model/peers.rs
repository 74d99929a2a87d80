//! The states of one real node, and the steps between them.
//!
//! A state of a node is part of many states of its network, and a node does the same whenever it is given the same.
//! So each step is taken once, and looked up from then on.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use ahash::RandomState;
use crdt::sync::{Config, DocId, InjectedBug, Input, Kind, LinkId, Millis, Node, Output, Role};
use crdt::{Delta, Dot, ReplicaId, Replicated, VersionVector};
use dashmap::DashMap;

use super::toy::{Event, Toy};

const KIND: Kind = Kind(7);

/// How long a message waits for its socket. Whoever is told of an event must then think that the other had it sooner: so sources
/// change wherever they may.
const WAITS: Millis = 10;

pub(crate) type Message = Arc<[u8]>;

/// A node with its disk.
#[derive(Clone, Debug)]
struct Machine {
    node: Node<Toy>,
    /// What its disk has synced, and what it has not.
    disk: Vec<Delta>,
    unsynced: Vec<Delta>,
    /// The links on which it says that it has something to send.
    ready: BTreeSet<LinkId>,
    /// Something that it did and must not do.
    broken: Option<String>,
}

/// One state of a node.
pub(crate) struct Peer {
    /// Of all that it is.
    pub(crate) hash: u64,
    machine: Machine,
    pub(crate) version: VersionVector,
    pub(crate) durable: VersionVector,
    pub(crate) has_timer: bool,
}

impl Peer {
    pub(crate) fn has_unsynced(&self) -> bool {
        !self.machine.unsynced.is_empty()
    }

    pub(crate) fn is_ready(&self, link: LinkId) -> bool {
        self.machine.ready.contains(&link)
    }

    pub(crate) fn broken(&self) -> Option<&str> {
        self.machine.broken.as_deref()
    }
}

/// What can happen to a node.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) enum Step {
    Edit,
    Up {
        link: LinkId,
        dialed: bool,
    },
    Down(LinkId),
    Receive(LinkId, Message),
    /// The socket of this link is free.
    Send(LinkId),
    /// Time passes up to what it waits for.
    Tick,
    /// Its disk has synced all that it was given.
    Sync,
    /// It is killed, and started from its disk.
    Crash,
}

/// What a step came to.
#[derive(Clone)]
pub(crate) struct Stepped {
    pub(crate) peer: Arc<Peer>,
    pub(crate) sent: Option<Message>,
    /// How often something arrived that was there already.
    pub(crate) again: u64,
}

/// All states of nodes that were met, and all steps that were taken.
pub(crate) struct Peers {
    doc: DocId,
    planted: Option<InjectedBug>,
    /// Whether disks sync when they like, or at once.
    slow_disks: bool,
    states: DashMap<u64, Arc<Peer>, RandomState>,
    steps: DashMap<(u64, Step), Stepped, RandomState>,
}

impl Peers {
    pub(crate) fn new(planted: Option<InjectedBug>, slow_disks: bool) -> Self {
        let doc = "d".parse().expect("a name");
        Peers { doc, planted, slow_disks, states: DashMap::default(), steps: DashMap::default() }
    }

    /// The node of this number, which has never run.
    pub(crate) fn fresh(&self, i: usize) -> Arc<Peer> {
        // `Debug` shows only the last digits of an id, so they must tell all nodes and all their lives apart.
        let node = self.node(ReplicaId::from_u128((i as u128 + 1) << 8));
        self.state(Machine {
            node,
            disk: Vec::new(),
            unsynced: Vec::new(),
            ready: BTreeSet::new(),
            broken: None,
        })
    }

    pub(crate) fn step(&self, peer: &Peer, step: Step) -> Stepped {
        let key = (peer.hash, step);
        if let Some(known) = self.steps.get(&key) {
            return known.clone();
        }
        let stepped = self.take(peer.machine.clone(), &key.1);
        self.steps.insert(key, stepped.clone());
        stepped
    }

    pub(crate) fn events<'a>(&self, peer: &'a Peer) -> impl Iterator<Item = (&'a Dot, &'a Event)> + use<'a> {
        peer.machine.node.doc(&self.doc).into_iter().flat_map(|toy| &toy.events)
    }

    /// What a node was told is durable at the other end of a link.
    pub(crate) fn told_durable<'a>(&self, peer: &'a Peer, link: LinkId) -> Option<&'a VersionVector> {
        peer.machine.node.peer_durable(link, &self.doc)
    }

    fn node(&self, id: ReplicaId) -> Node<Toy> {
        let config = Config {
            // The least intervals are never drawn by chance; the comparison of everything never comes.
            have_interval: 1,
            want_delay: WAITS + 2,
            anti_entropy_interval: Millis::MAX,
            ..Config::new(id, "", Role::Daemon)
        };
        let mut node = Node::new(config, 0);
        if let Some(mistake) = self.planted {
            node.plant(mistake);
        }
        node
    }

    fn take(&self, mut machine: Machine, step: &Step) -> Stepped {
        let (mut now, mut sent) = (0, None);
        let node = &mut machine.node;
        match step {
            Step::Edit => node.edit(0, &self.doc, KIND, |toy| toy.write(&[])).expect("it may write"),
            Step::Up { link, dialed } => node.handle(0, Input::LinkUp { link: *link, dialed: *dialed }),
            Step::Down(link) => node.handle(0, Input::LinkDown { link: *link }),
            Step::Receive(link, bytes) => node.handle(0, Input::Frame { link: *link, bytes: bytes.to_vec() }),
            Step::Send(link) => sent = node.poll_transmit(WAITS, *link).map(Message::from),
            Step::Tick => {
                now = node.next_deadline().unwrap_or_default();
                node.handle(now, Input::Wake);
            }
            Step::Sync => self.sync(&mut machine),
            Step::Crash => self.crash(&mut machine),
        }
        if let (Step::Down(link) | Step::Send(link), None) = (step, &sent) {
            machine.ready.remove(link);
        }
        machine.carry_out();
        let again = machine.node.traffic(Role::Daemon).duplicates_in;
        machine.node.normalize(now);
        if !self.slow_disks && !machine.unsynced.is_empty() {
            self.sync(&mut machine);
            machine.carry_out();
            machine.node.normalize(0);
            // What is on the disk is never read again.
            machine.disk.clear();
        }
        Stepped { peer: self.state(machine), sent, again }
    }

    fn version(&self, node: &Node<Toy>) -> VersionVector {
        node.doc(&self.doc).map(|doc| doc.version().clone()).unwrap_or_default()
    }

    fn durable(&self, node: &Node<Toy>) -> VersionVector {
        node.durable(&self.doc).cloned().unwrap_or_default()
    }

    fn sync(&self, machine: &mut Machine) {
        machine.disk.append(&mut machine.unsynced);
        let version = self.version(&machine.node);
        machine.node.handle(0, Input::Durable { doc: self.doc.clone(), version });
    }

    fn crash(&self, machine: &mut Machine) {
        let id = ReplicaId::from_u128(u128::from_be_bytes(*machine.node.config().id.as_bytes()) + 1);
        let toy = Toy::load(id, &machine.disk);
        if !toy.version().covers(&self.durable(&machine.node)) {
            machine.broken = Some("it called durable what it lost".to_owned());
        }
        machine.unsynced.clear();
        machine.node = self.node(id);
        if !toy.version().is_empty() {
            machine.node.load(self.doc.clone(), toy);
        }
    }

    /// The one state that is like this.
    fn state(&self, mut machine: Machine) -> Arc<Peer> {
        let mut hasher = Fnv(0xcbf2_9ce4_8422_2325);
        let _ = fmt::write(&mut hasher, format_args!("{machine:?}"));
        let new = || {
            let version = self.version(&machine.node);
            let is_whole = |toy: &Toy| {
                version.total() == toy.events.len() as u64
                    && toy.events.keys().all(|dot| version.contains(*dot))
            };
            if !machine.node.doc(&self.doc).is_none_or(is_whole) {
                machine.broken = Some("it has gaps".to_owned());
            }
            let (durable, has_timer) = (self.durable(&machine.node), machine.node.next_deadline().is_some());
            Arc::new(Peer { hash: hasher.0, machine, version, durable, has_timer })
        };
        self.states.entry(hasher.0).or_insert_with(new).clone()
    }
}

impl Machine {
    /// Does what the node wants.
    fn carry_out(&mut self) {
        while let Some(output) = self.node.poll_output() {
            match output {
                Output::Store { delta, .. } => self.unsynced.push(Delta::clone(&delta)),
                Output::Ready { link } => drop(self.ready.insert(link)),
                Output::Close { reason, .. } => self.broken = Some(format!("it closes a link: {reason}")),
                Output::Refused { reason, .. } => self.broken = Some(format!("it refuses: {reason}")),
                _ => {}
            }
        }
    }
}

/// Hashes what is written to it.
struct Fnv(u64);

impl fmt::Write for Fnv {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for byte in text.bytes() {
            self.0 = (self.0 ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
        }
        Ok(())
    }
}

/// All nodes once looked alike, and so did states that differ in whose edit they have.
#[test]
fn state_hashes_distinguish_nodes_and_restarts() {
    let peers = Peers::new(None, true);
    let first_lives = [0, 1].map(|i| peers.fresh(i));
    let second_lives = first_lives.iter().map(|peer| peers.step(peer, Step::Crash).peer.hash);
    let all: BTreeSet<u64> = first_lives.iter().map(|peer| peer.hash).chain(second_lives).collect();
    assert_eq!(all.len(), 4);
}
