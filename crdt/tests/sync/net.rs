//! A network of real nodes in virtual time: latencies, cuts that lose what is in flight, crashes.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use crdt::sync::reconcile::{Item, Total, VersionHash};
use crdt::sync::sketch::Sketch;
use crdt::sync::{
    Access, Catalogue, Config, DocId, Document, Entry, Fleet, Input, Interest, Kind, LinkId, Millis, Node,
    OpenError, Output, Page, Role,
};
use crdt::{Delta, ReplicaId, Replicated, VersionVector};

use super::toy::Toy;

pub(crate) struct Peer {
    pub(crate) node: Node<Toy>,
    pub(crate) disk: Disk,
    pub(crate) outputs: Vec<Output>,
    incarnation: u128,
    role: Role,
    interest: Interest,
    /// When it was last woken: once in a millisecond, though more may be due.
    woken: Option<Millis>,
}

/// What a node has stored of each document.
#[derive(Clone, Debug, Default)]
pub(crate) struct Disk {
    rows: Arc<Mutex<BTreeMap<DocId, Vec<Delta>>>>,
    /// How many entries it has given to its node.
    pub(crate) given: Arc<AtomicUsize>,
}

impl Disk {
    fn rows(&self) -> MutexGuard<'_, BTreeMap<DocId, Vec<Delta>>> {
        self.rows.lock().unwrap()
    }

    fn read(&self, doc: &DocId, author: ReplicaId) -> Toy {
        Toy::load(author, self.rows().get(doc).map(Vec::as_slice).unwrap_or_default())
    }

    fn entries(&self, which: impl Fn(&DocId) -> bool) -> Vec<Entry> {
        let docs: Vec<DocId> = self.rows().keys().filter(|doc| which(doc)).cloned().collect();
        docs.into_iter().filter_map(|doc| self.entry(doc)).collect()
    }

    fn entry(&self, doc: DocId) -> Option<Entry> {
        let toy = self.read(&doc, ReplicaId::MIN);
        (!toy.version().is_empty()).then(|| (doc, toy.kind(), toy.version().clone()))
    }

    fn give(&self, entries: Vec<Entry>) -> Vec<Entry> {
        self.given.fetch_add(entries.len(), Ordering::Relaxed);
        entries
    }

    /// The items of documents, each with its part.
    fn items(&self, which: impl Fn(&DocId) -> bool) -> Vec<(u64, Item)> {
        let item =
            |(doc, kind, version): Entry| (doc.bucket(), Item::new(&doc, kind, VersionHash::of(&version)));
        self.entries(which).into_iter().map(item).collect()
    }

    fn sum(&self, which: impl Fn(&DocId) -> bool) -> Vec<(u64, Total)> {
        let mut totals: BTreeMap<u64, Total> = BTreeMap::new();
        self.items(which).iter().for_each(|(part, item)| totals.entry(*part).or_default().add(item));
        totals.into_iter().collect()
    }
}

impl Catalogue for Disk {
    fn find(&self, doc: &DocId) -> io::Result<Option<Entry>> {
        Ok(self.give(Vec::from_iter(self.entry(doc.clone()))).pop())
    }

    fn between(&self, prefix: &str, places: RangeInclusive<u64>) -> io::Result<Vec<Entry>> {
        Ok(self
            .give(self.entries(|doc| places.contains(&doc.name_hash()) && doc.as_str().starts_with(prefix))))
    }

    fn beginning(&self, prefix: &str, after: &str) -> io::Result<Page> {
        let mut docs = self.entries(|doc| doc.as_str().starts_with(prefix) && doc.as_str() > after);
        docs.sort_by(|(a, ..), (b, ..)| a.as_str().cmp(b.as_str()));
        let more = docs.len() > PAGE;
        docs.truncate(PAGE);
        let last = docs.last().filter(|_| more).map(|(doc, ..)| doc.to_string());
        Ok((self.give(docs), last))
    }

    /// Only of folders and one other prefix: interests have both kinds of prefixes.
    fn totals(&self, prefix: &str, but: &[&DocId]) -> io::Result<Option<Vec<(u64, Total)>>> {
        let is_kept = prefix.ends_with('/') || prefix == "a";
        Ok(is_kept.then(|| self.sum(|doc| doc.as_str().starts_with(prefix) && !but.contains(&doc))))
    }
}

impl Peer {
    fn next_deadline(&self) -> Option<Millis> {
        Some(self.node.next_deadline()?.max(self.woken.map_or(0, |at| at + 1)))
    }
}

pub(crate) struct Wire {
    ends: [usize; 2],
    ids: [LinkId; 2],
    /// For each direction.
    pub(crate) latency: [Millis; 2],
    /// For each direction: whether it takes everything and delivers nothing.
    silent: [bool; 2],
    /// For each direction: when it arrives, and what.
    flying: [VecDeque<(Millis, Vec<u8>)>; 2],
    up: bool,
    /// What its first end may do at the second.
    access: Option<Access>,
}

pub(crate) struct Net {
    pub(crate) now: Millis,
    pub(crate) peers: Vec<Peer>,
    pub(crate) wires: Vec<Wire>,
    pub(crate) next_link: u64,
    /// Wires that are not polled, as if the sockets were full.
    pub(crate) stalled: bool,
    /// Each node sends one message on each link for each step.
    pub(crate) one_message_at_once: bool,
    /// How many bytes of documents a node that is added now may have in memory.
    pub(crate) cache: usize,
    /// How many documents have names on a link at once, of nodes that are added or come back from now on.
    pub(crate) names_at_once: usize,
    /// How long a disk takes to give a document.
    pub(crate) loads_in: Millis,
    /// Documents on their way from disks: when they come, to whom.
    pub(crate) loading: VecDeque<(Millis, usize, DocId)>,
    /// Of which fleet nodes are that are added or come back from now on.
    pub(crate) fleet: Option<Fleet>,
    /// So many messages come, and the next is lost.
    pub(crate) lose_after: Option<usize>,
    /// The wire on which one was lost: since then it delivers nothing in that direction.
    pub(crate) lost_on: Option<usize>,
}

/// How many names a disk looks up at once.
const PAGE: usize = 7;

pub(crate) fn id(peer: usize, incarnation: u128) -> ReplicaId {
    ReplicaId::from_u128((peer as u128 + 1) << 64 | incarnation)
}

pub(crate) fn config(id: ReplicaId, role: Role, interest: Interest) -> Config {
    Config { interest, have_interval: 250, want_delay: 150, presence_ttl: 9_000, ..Config::new(id, "", role) }
}

impl Net {
    pub(crate) fn new() -> Self {
        let loading = VecDeque::new();
        Net {
            now: 0,
            peers: vec![],
            wires: vec![],
            next_link: 0,
            stalled: false,
            one_message_at_once: false,
            cache: usize::MAX,
            names_at_once: usize::MAX,
            loads_in: 3,
            loading,
            fleet: None,
            lose_after: None,
            lost_on: None,
        }
    }

    /// Daemons with these links, each of its own latency.
    pub(crate) fn daemons(n: usize, edges: &[(usize, usize)]) -> Self {
        Net::new().with_daemons(n, edges)
    }

    /// Daemons that have hardly a document in memory.
    pub(crate) fn evicting_daemons(n: usize, edges: &[(usize, usize)]) -> Self {
        Net { cache: 1, ..Net::new() }.with_daemons(n, edges)
    }

    pub(crate) fn with_daemons(self, n: usize, edges: &[(usize, usize)]) -> Self {
        let mut net = self;
        for _ in 0..n {
            net.add(Role::Daemon, Interest::everything());
        }
        for (i, (a, b)) in edges.iter().enumerate() {
            net.connect(*a, *b, 5 + 7 * (i as u64 % 6));
        }
        net
    }

    pub(crate) fn add(&mut self, role: Role, interest: Interest) -> usize {
        let i = self.peers.len();
        let mut node = Node::new(self.config(i, 0, role, &interest), i as u64);
        node.name_at_once(self.names_at_once);
        let disk = Disk::default();
        if self.evicts() && role == Role::Daemon {
            node.set_catalogue(Arc::new(disk.clone()));
        }
        self.peers.push(Peer { node, disk, outputs: vec![], incarnation: 0, role, interest, woken: None });
        i
    }

    /// Whether nodes have only a part of their documents in memory. Apps have the names of the others, daemons look them up.
    fn evicts(&self) -> bool {
        self.cache != usize::MAX
    }

    fn config(&self, p: usize, incarnation: u128, role: Role, interest: &Interest) -> Config {
        Config {
            cache_bytes: self.cache,
            fleet: self.fleet,
            ..config(id(p, incarnation), role, interest.clone())
        }
    }

    pub(crate) fn connect(&mut self, a: usize, b: usize, latency: Millis) -> usize {
        let wire = Wire {
            ends: [a, b],
            ids: [LinkId(0), LinkId(0)],
            latency: [latency; 2],
            silent: [false; 2],
            flying: Default::default(),
            up: false,
            access: None,
        };
        self.wires.push(wire);
        let w = self.wires.len() - 1;
        self.heal(w);
        w
    }

    pub(crate) fn link(&self, wire: usize, end: usize) -> LinkId {
        self.wires[wire].ids[end]
    }

    pub(crate) fn wires(&self) -> usize {
        self.wires.len()
    }

    pub(crate) fn heal(&mut self, w: usize) {
        if self.wires[w].up {
            return;
        }
        let ids = [LinkId(self.next_link), LinkId(self.next_link + 1)];
        self.next_link += 2;
        let wire = &mut self.wires[w];
        wire.up = true;
        wire.silent = [false; 2];
        wire.ids = ids;
        let access = wire.access.clone();
        for (end, peer) in wire.ends.into_iter().enumerate() {
            self.give(peer, Input::LinkUp { link: ids[end], dialed: end == 0 });
            if end == 1 {
                access.iter().for_each(|access| self.peers[peer].node.limit(ids[end], access.clone()));
            }
        }
    }

    /// From the next time on that a wire is up its first end may do no more than this at the second.
    pub(crate) fn limit(&mut self, w: usize, access: Access) {
        self.wires[w].access = Some(access);
    }

    /// Breaks a wire; what is in flight is lost.
    pub(crate) fn cut(&mut self, w: usize) {
        let wire = &mut self.wires[w];
        if !std::mem::take(&mut wire.up) {
            return;
        }
        wire.flying = Default::default();
        let (ends, ids) = (wire.ends, wire.ids);
        for end in 0..2 {
            self.give(ends[end], Input::LinkDown { link: ids[end] });
        }
    }

    /// One direction of a wire takes everything from now on and delivers nothing, and nobody is told.
    pub(crate) fn silence(&mut self, w: usize, end: usize) {
        self.wires[w].silent[end] = true;
        self.wires[w].flying[end].clear();
    }

    /// Stops a node without warning and starts it from its disk, as a new incarnation. The last `lost`
    /// writes to each document never reached the disk.
    pub(crate) fn crash(&mut self, p: usize, lost: usize) {
        let wires: Vec<usize> =
            (0..self.wires.len()).filter(|w| self.wires[*w].up && self.wires[*w].ends.contains(&p)).collect();
        wires.iter().for_each(|w| self.cut(*w));
        self.loading.retain(|(_, to, _)| *to != p);
        let peer = &self.peers[p];
        let config = self.config(p, peer.incarnation + 1, peer.role, &peer.interest);
        let evicts = self.evicts();
        let peer = &mut self.peers[p];
        peer.incarnation += 1;
        let me = id(p, peer.incarnation);
        peer.node = Node::new(config, p as u64);
        peer.node.name_at_once(self.names_at_once);
        peer.disk.rows().values_mut().for_each(|deltas| deltas.truncate(deltas.len().saturating_sub(lost)));
        let docs: Vec<DocId> = peer.disk.rows().keys().cloned().collect();
        if evicts && peer.role == Role::Daemon {
            peer.node.set_catalogue(Arc::new(peer.disk.clone()));
        }
        // Every other time from the sums that a store keeps.
        if evicts && peer.role == Role::Daemon && peer.incarnation % 2 == 1 {
            let mut sketch = self.fleet.map(Sketch::new);
            for (_, item) in peer.disk.items(|_| true) {
                sketch.iter_mut().for_each(|sketch| sketch.add(item));
            }
            peer.node.add_all_evicted(peer.disk.sum(|_| true), sketch);
        } else {
            for doc in docs {
                let toy = peer.disk.read(&doc, me);
                if evicts {
                    peer.node.add_evicted(doc, toy.kind(), toy.version().clone());
                } else {
                    peer.node.load(doc, toy);
                }
            }
        }
        wires.into_iter().for_each(|w| self.heal(w));
    }

    pub(crate) fn edit(&mut self, p: usize, doc: &str, value: &[u8]) {
        assert!(self.try_edit(p, doc, value), "{doc} was deleted");
    }

    /// Whether the document was not deleted before.
    pub(crate) fn try_edit(&mut self, p: usize, doc: &str, value: &[u8]) -> bool {
        let (now, doc) = (self.now, doc.parse().unwrap());
        if !self.peers[p].node.ensure(&doc) {
            let toy = self.stored(p, &doc);
            self.peers[p].node.loaded(now, &doc, Some((toy, 1)));
        }
        let edited = self.peers[p].node.edit(now, &doc, Kind(7), |toy| toy.write(value));
        assert!(matches!(edited, Ok(()) | Err(OpenError::Deleted)), "{edited:?}");
        self.drain(p);
        edited.is_ok()
    }

    /// Whether there was something to delete.
    pub(crate) fn delete(&mut self, p: usize, doc: &str) -> bool {
        let deleted = self.peers[p].node.delete(self.now, &doc.parse().unwrap());
        self.drain(p);
        deleted
    }

    /// Deletes the documents that a deletion has spared, as their users would, until no conflict is left. Returns the
    /// name for each deletion. It checks that no spared document has a writer of the tombstone that it has met.
    pub(crate) fn end_conflicts(&mut self) -> Vec<String> {
        let mut deleted = Vec::new();
        while let Some((keeper, deleter, doc)) = self.first_conflict() {
            let tombstone = self.version(deleter, &doc);
            assert!(self.version(keeper, &doc).meet(&tombstone).is_empty(), "{doc} was wrongly spared");
            assert!(self.delete(keeper, &doc));
            deleted.push(doc);
            self.run(40_000);
        }
        deleted
    }

    fn first_conflict(&self) -> Option<(usize, usize, String)> {
        let mut sides = self.wires.iter().flat_map(|wire| [(wire, 0), (wire, 1)]);
        sides.find_map(|(wire, end)| {
            let doc = self.peers[wire.ends[end]].node.deletion_conflicts(wire.ids[end]).next()?;
            Some((wire.ends[end], wire.ends[1 - end], doc.to_string()))
        })
    }

    /// The disk gives a node a document.
    fn load(&mut self, p: usize, doc: &DocId) {
        let toy = self.stored(p, doc);
        self.peers[p].node.loaded(self.now, doc, Some((toy, 1)));
        self.drain(p);
    }

    /// The disk does not give a node a document that it asked for, and does not count it among its own any more.
    pub(crate) fn give_up(&mut self, p: usize, doc: &DocId) {
        self.peers[p].disk.rows().remove(doc);
        self.peers[p].node.loaded(self.now, doc, None);
    }

    /// A document as the disk of a node has it.
    fn stored(&self, p: usize, doc: &DocId) -> Toy {
        let peer = &self.peers[p];
        peer.disk.read(doc, id(p, peer.incarnation))
    }

    pub(crate) fn give(&mut self, p: usize, input: Input) {
        self.peers[p].node.handle(self.now, input);
        self.drain(p);
    }

    /// Carries out what the node wants.
    pub(crate) fn drain(&mut self, p: usize) {
        let mut durable_docs = Vec::new();
        while let Some(output) = self.peers[p].node.poll_output() {
            match &output {
                Output::Store { doc, kind, delta } => {
                    let mut rows = self.peers[p].disk.rows();
                    let deltas = rows.entry(doc.clone()).or_default();
                    deltas.retain(|delta| *kind != Kind::DELETED || delta.body.is_empty());
                    deltas.push((**delta).clone());
                    durable_docs.push(doc.clone());
                }
                Output::Load { doc } => self.loading.push_back((self.now + self.loads_in, p, doc.clone())),
                Output::Close { reason, .. } => panic!("peer {p} closes: {reason}"),
                _ => {}
            }
            if !matches!(output, Output::Ready { .. }) {
                self.peers[p].outputs.push(output);
            }
        }
        for doc in durable_docs {
            let version = self.peers[p].node.version(&doc).unwrap().clone();
            self.give(p, Input::Durable { doc, version });
        }
    }

    fn transmit(&mut self) {
        for w in 0..self.wires.len() {
            for end in 0..2 {
                let wire = &mut self.wires[w];
                if !wire.up || self.stalled {
                    continue;
                }
                let peer = &mut self.peers[wire.ends[end]];
                while let Some(bytes) = peer.node.poll_transmit(self.now, wire.ids[end]) {
                    assert!(bytes.len() <= crdt::sync::MAX_MESSAGE);
                    if self.lose_after == Some(0) {
                        (self.lose_after, self.lost_on) = (None, Some(w));
                        wire.silent[end] = true;
                    }
                    self.lose_after.iter_mut().for_each(|more| *more -= 1);
                    if wire.silent[end] {
                        continue;
                    }
                    wire.flying[end].push_back((self.now + wire.latency[end], bytes));
                    if self.one_message_at_once {
                        break;
                    }
                }
                let p = wire.ends[end];
                self.drain(p);
            }
        }
    }

    fn arrive(&mut self) {
        for w in 0..self.wires.len() {
            for end in 0..2 {
                while self.wires[w].flying[end].front().is_some_and(|(at, _)| *at <= self.now) {
                    let (_, bytes) = self.wires[w].flying[end].pop_front().unwrap();
                    let (to, link) = (self.wires[w].ends[1 - end], self.wires[w].ids[1 - end]);
                    self.give(to, Input::Frame { link, bytes });
                }
            }
        }
    }

    pub(crate) fn run(&mut self, ms: Millis) {
        let end = self.now + ms;
        loop {
            self.transmit();
            let flights = self.wires.iter().flat_map(|w| &w.flying).filter_map(|f| f.front().map(|m| m.0));
            let timers = self.peers.iter().filter_map(Peer::next_deadline);
            let loads = self.loading.front().map(|load| load.0);
            match flights.chain(timers).chain(loads).min() {
                Some(at) if at <= end => self.now = self.now.max(at),
                _ => break,
            }
            self.arrive();
            while self.loading.front().is_some_and(|load| load.0 <= self.now) {
                let (_, p, doc) = self.loading.pop_front().unwrap();
                self.load(p, &doc);
            }
            for p in 0..self.peers.len() {
                if self.peers[p].next_deadline().is_some_and(|at| at <= self.now) {
                    self.peers[p].woken = Some(self.now);
                    self.give(p, Input::Wake);
                }
            }
        }
        self.now = end;
    }

    pub(crate) fn version(&self, p: usize, doc: &str) -> VersionVector {
        self.peers[p].node.version(&doc.parse().unwrap()).cloned().unwrap_or_default()
    }

    /// Content frames sent by all daemons to daemons.
    pub(crate) fn deltas(&self) -> u64 {
        self.peers.iter().map(|p| p.node.traffic(Role::Daemon).deltas_out).sum()
    }

    /// Bytes sent by all daemons to daemons.
    pub(crate) fn bytes(&self) -> u64 {
        self.peers.iter().map(|p| p.node.traffic(Role::Daemon).bytes_out).sum()
    }

    pub(crate) fn controls(&self) -> u64 {
        self.peers.iter().map(|p| p.node.traffic(Role::Daemon).control_out).sum()
    }

    pub(crate) fn assert_converged(&self, docs: &[&str]) {
        for doc in docs {
            let id: DocId = doc.parse().unwrap();
            let events = |p: usize| match self.peers[p].node.doc(&id) {
                Some(toy) => (toy.kind(), toy.events.clone()),
                None => {
                    let toy = self.stored(p, &id);
                    (toy.kind(), toy.events)
                }
            };
            let first = events(0);
            for p in 1..self.peers.len() {
                assert_eq!(events(p), first, "{doc}");
            }
        }
    }
}
