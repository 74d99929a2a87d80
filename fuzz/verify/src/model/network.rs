//! A network of real nodes as a state machine: what may happen next, and what must hold.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crdt::Dot;
use crdt::sync::{InjectedBug, LinkId};
use stateright::{Model, Property};

use super::graphs::Graph;
use super::peers::{Message, Peer, Peers, Step};
use super::toy::Event;

/// No event without those before it, none that nobody wrote, nothing called durable that is not.
pub const SAFE: &str = "safe";
/// When nothing moves any more, all that are connected agree.
pub const AGREE: &str = "quiet nodes agree";
/// From here a fair schedule leads to where nothing moves. Looked at in every eighth state: it takes dozens of steps.
pub const RECOVER: &str = "comes to rest";

/// Steps of a fair schedule within which everything must have come to rest.
const REST_WITHIN: usize = 400;

/// How much may happen.
#[derive(Clone, Copy, PartialEq, Debug, Default, Hash)]
pub struct Scope {
    pub edits: u8,
    /// How often a link breaks; it may come back at any time after.
    pub cuts: u8,
    /// How often a program is killed and started again. With it, disks sync when they like.
    pub crashes: u8,
    /// Whether a timer may run out while a message is on its way, or only when none is. It multiplies the states.
    pub hasty: bool,
    /// Begins with nodes that never met; else every node has written and all is known everywhere.
    pub cold: bool,
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Scope { edits, cuts, crashes, hasty, cold } = self;
        let start = if *cold { "cold" } else { "warm" };
        let timers = if *hasty { "hasty" } else { "patient" };
        write!(f, "{start}, {timers}, {edits} edits, {cuts} cuts, {crashes} crashes")
    }
}

/// The state machine.
pub struct Network {
    graph: Graph,
    scope: Scope,
    peers: Peers,
    /// How often something arrived that was there already: by another way, or again after a break.
    pub again: AtomicU64,
}

/// One thing that happens.
#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Action {
    Edit(usize),
    /// The oldest message on this link arrives, towards this end of it.
    Arrive {
        link: usize,
        to: usize,
    },
    /// Time passes for this node up to what it waits for.
    Tick(usize),
    /// The node's disk has synced all that it was given.
    Sync(usize),
    Cut(usize),
    Heal(usize),
    Crash(usize),
}

#[derive(Clone, PartialEq, Hash)]
struct Link {
    up: bool,
    /// What both ends call it: something else each time it is up.
    id: LinkId,
    /// The message towards each end. A socket takes the next when this has arrived.
    flying: [Option<Message>; 2],
}

#[derive(Clone)]
pub struct State {
    peers: Vec<Arc<Peer>>,
    links: Vec<Link>,
    left: Scope,
    /// Every event as its author wrote it. It does not tell states apart.
    written: Arc<BTreeMap<Dot, Event>>,
}

impl State {
    fn hashes(&self) -> impl Iterator<Item = u64> {
        self.peers.iter().map(|peer| peer.hash)
    }

    fn has_flying(&self) -> bool {
        self.links.iter().any(|link| link.flying.iter().any(Option::is_some))
    }

    /// Whether nothing moves any more.
    fn is_quiet(&self) -> bool {
        !self.has_flying() && self.peers.iter().all(|peer| !peer.has_timer && !peer.has_unsynced())
    }
}

impl Hash for State {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.hashes().for_each(|hash| hasher.write_u64(hash));
        (&self.links, self.left).hash(hasher);
    }
}

impl PartialEq for State {
    fn eq(&self, other: &Self) -> bool {
        self.hashes().eq(other.hashes()) && self.links == other.links && self.left == other.left
    }
}

impl Network {
    pub fn new(graph: Graph, scope: Scope, planted: Option<InjectedBug>) -> Self {
        Network { graph, scope, peers: Peers::new(planted, scope.crashes > 0), again: AtomicU64::new(0) }
    }

    fn start(&self) -> State {
        let links = 0..self.graph.edges.len();
        let down = |l| Link { up: false, id: LinkId(l as u64), flying: [None, None] };
        let mut state = State {
            peers: (0..self.graph.nodes).map(|i| self.peers.fresh(i)).collect(),
            links: links.clone().map(down).collect(),
            left: self.scope,
            written: Arc::default(),
        };
        links.for_each(|link| self.connect(&mut state, link));
        if !self.scope.cold {
            for i in 0..self.graph.nodes {
                self.rest(&mut state);
                self.edit(&mut state, i);
            }
            self.rest(&mut state);
        }
        state
    }

    fn ends(&self, l: usize) -> [usize; 2] {
        self.graph.edges[l].into()
    }

    /// The links of a node, and which end of each it is.
    fn links_of(&self, i: usize) -> impl Iterator<Item = (usize, usize)> {
        (0..self.graph.edges.len())
            .filter_map(move |l| Some((l, self.ends(l).iter().position(|node| *node == i)?)))
    }

    /// Lets something happen to a node, and sends what it then has to say.
    fn give(&self, state: &mut State, i: usize, step: Step) {
        let stepped = self.peers.step(&state.peers[i], step);
        if stepped.again > 0 {
            self.again.fetch_add(stepped.again, Ordering::Relaxed);
        }
        state.peers[i] = stepped.peer;
        self.transmit(state, i);
    }

    /// Puts what a node has to say on those of its links whose sockets are free.
    fn transmit(&self, state: &mut State, i: usize) {
        for (l, end) in self.links_of(i) {
            let link = &mut state.links[l];
            if link.up && link.flying[1 - end].is_none() && state.peers[i].is_ready(link.id) {
                let stepped = self.peers.step(&state.peers[i], Step::Send(link.id));
                (state.peers[i], link.flying[1 - end]) = (stepped.peer, stepped.sent);
            }
        }
    }

    fn edit(&self, state: &mut State, i: usize) {
        let before = Arc::clone(&state.peers[i]);
        self.give(state, i, Step::Edit);
        let new = self.peers.events(&state.peers[i]).filter(|(dot, _)| !before.version.contains(**dot));
        Arc::make_mut(&mut state.written).extend(new.map(|(dot, event)| (*dot, event.clone())));
    }

    fn connect(&self, state: &mut State, l: usize) {
        let link = LinkId(state.links[l].id.0 + self.graph.edges.len() as u64);
        state.links[l] = Link { up: true, id: link, flying: [None, None] };
        for (end, i) in self.ends(l).into_iter().enumerate() {
            self.give(state, i, Step::Up { link, dialed: end == 0 });
        }
    }

    fn cut(&self, state: &mut State, l: usize) {
        let id = state.links[l].id;
        state.links[l] = Link { up: false, id, flying: [None, None] };
        self.ends(l).into_iter().for_each(|i| self.give(state, i, Step::Down(id)));
    }

    /// Kills a program and starts it from its disk; its links come back.
    fn crash(&self, state: &mut State, i: usize) {
        let links: Vec<usize> = self.links_of(i).map(|(l, _)| l).filter(|l| state.links[*l].up).collect();
        links.iter().for_each(|l| self.cut(state, *l));
        self.give(state, i, Step::Crash);
        links.into_iter().for_each(|l| self.connect(state, l));
    }

    fn arrive(&self, state: &mut State, l: usize, to: usize) -> bool {
        let Some(message) = state.links[l].flying[to].take() else { return false };
        let (ends, id) = (self.ends(l), state.links[l].id);
        self.give(state, ends[to], Step::Receive(id, message));
        // The sender's socket is free again.
        self.transmit(state, ends[1 - to]);
        true
    }

    /// A fair schedule without more faults: whatever can happen happens in turn. Whether it came to rest.
    fn rest(&self, state: &mut State) -> bool {
        let mut steps = 0;
        while !state.is_quiet() && steps <= REST_WITHIN {
            for link in 0..state.links.len() {
                steps += (0..2).filter(|to| self.arrive(state, link, *to)).count();
            }
            for i in 0..state.peers.len() {
                if state.peers[i].has_timer {
                    self.give(state, i, Step::Tick);
                    steps += 1;
                }
                if state.peers[i].has_unsynced() {
                    self.give(state, i, Step::Sync);
                    steps += 1;
                }
            }
        }
        state.is_quiet()
    }

    /// The first node that has broken what must hold whatever happened, and how.
    pub fn unsafe_node<'a>(&self, state: &'a State) -> Option<(usize, &'a str)> {
        state.peers.iter().enumerate().find_map(|(i, peer)| {
            // What a peer said to be durable is on its disk, in this life or an earlier one.
            let is_misled = |(l, end): (usize, usize)| {
                let safe = &state.peers[self.ends(l)[1 - end]].durable;
                self.peers.told_durable(peer, state.links[l].id).is_some_and(|told| !safe.covers(told))
            };
            let broken = if self.peers.events(peer).any(|(dot, event)| state.written.get(dot) != Some(event))
            {
                "it has what nobody wrote"
            } else if self.links_of(i).any(is_misled) {
                "it was told that something is safe which is not"
            } else {
                peer.broken()?
            };
            Some((i, broken))
        })
    }

    /// Whether all that are connected hold the same.
    fn agree(&self, state: &State) -> bool {
        let mut up = self.graph.edges.iter().zip(&state.links).filter(|(_, link)| link.up);
        up.all(|((a, b), _)| state.peers[*a].version == state.peers[*b].version)
    }
}

impl Model for Network {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![self.start()]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (l, link) in state.links.iter().enumerate() {
            actions.extend(
                (0..2).filter(|to| link.flying[*to].is_some()).map(|to| Action::Arrive { link: l, to }),
            );
            if !link.up {
                actions.push(Action::Heal(l));
            } else if state.left.cuts > 0 {
                actions.push(Action::Cut(l));
            }
        }
        let may_tick = self.scope.hasty || !state.has_flying();
        for (i, peer) in state.peers.iter().enumerate() {
            if peer.has_timer && may_tick {
                actions.push(Action::Tick(i));
            }
            if peer.has_unsynced() {
                actions.push(Action::Sync(i));
            }
            if state.left.edits > 0 {
                actions.push(Action::Edit(i));
            }
            if state.left.crashes > 0 {
                actions.push(Action::Crash(i));
            }
        }
    }

    fn next_state(&self, last: &State, action: Action) -> Option<State> {
        let mut state = last.clone();
        match action {
            Action::Arrive { link, to } => drop(self.arrive(&mut state, link, to)),
            Action::Tick(i) => self.give(&mut state, i, Step::Tick),
            Action::Sync(i) => self.give(&mut state, i, Step::Sync),
            Action::Heal(l) => self.connect(&mut state, l),
            Action::Edit(i) => {
                state.left.edits -= 1;
                self.edit(&mut state, i);
            }
            Action::Cut(l) => {
                state.left.cuts -= 1;
                self.cut(&mut state, l);
            }
            Action::Crash(i) => {
                state.left.crashes -= 1;
                self.crash(&mut state, i);
            }
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(SAFE, |network: &Network, state| network.unsafe_node(state).is_none()),
            Property::always(AGREE, |network: &Network, state: &State| {
                !state.is_quiet() || network.agree(state)
            }),
            Property::always(RECOVER, |network: &Network, state: &State| {
                if !state.hashes().fold(0, u64::wrapping_add).is_multiple_of(8) {
                    return true;
                }
                let mut state = state.clone();
                network.rest(&mut state) && network.agree(&state) && network.unsafe_node(&state).is_none()
            }),
        ]
    }
}
