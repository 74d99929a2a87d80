//! [`Lag`]: measures how far other daemons are behind in a lane: it keeps a [`Backlog`] for each, and sends their probes.

use std::collections::VecDeque;
use std::sync::Arc;

use crdt::internal::sorted::{SortedMap, SortedSet};
use crdt::sync::{DocId, Interest, Kind, LinkId, Millis, Output, PeerInfo, Role};
use crdt::{ReplicaId, Span};
use sync_daemon_store::platform;
use tokio::time::Instant;

use super::connections::Connections;
use super::{Clock, Node};
use crate::metrics::Metrics;
use crate::metrics::backlog::{Backlog, Batch, PROBE_EVERY};
use crate::status::{Reached, Status};
use crate::wire::Wire;

/// The other daemons that a lane replicates to.
pub(super) struct Lag {
    clock: Clock,
    metrics: Metrics,
    /// By the number of their store and their name, which outlast a restart. One that is down stays only if it is expected.
    daemons: SortedMap<(u64, String), Follower>,
    /// All edits since the start, none of which a peer that was never reached has confirmed.
    all_edits: Batch,
    /// The events that gateways have written, which the node takes for local edits.
    gateway_events: u64,
    deadline: Option<Millis>,
}

struct Follower {
    id: ReplicaId,
    /// The URLs of the configured peers that led to it, and its id as a paired device.
    expected_as: SortedSet<String>,
    interest: Interest,
    /// There are two if both sides have dialed.
    links: SortedMap<LinkId, Arc<Wire>>,
    backlog: Backlog,
    /// The edit that the next probe times.
    sample: Option<(DocId, Span, Instant)>,
    /// The unanswered probes, oldest first, each with its number on every link.
    probes: VecDeque<Vec<(Arc<Wire>, u64)>>,
}

impl Follower {
    fn new(peer: &PeerInfo, missed: Batch) -> Self {
        Follower {
            id: peer.id,
            expected_as: SortedSet::new(),
            interest: Interest::everything(),
            links: SortedMap::new(),
            backlog: Backlog::new(missed),
            sample: None,
            probes: VecDeque::new(),
        }
    }

    fn restart(&mut self, now: Millis) {
        self.collect_answers();
        self.backlog.restart(now);
        self.sample = None;
        self.probes.clear();
    }

    fn collect_answers(&mut self) {
        let is_answered = |(wire, number): &(Arc<Wire>, u64)| wire.meter().is_answered(*number);
        while self.probes.front().is_some_and(|probe| probe.iter().all(is_answered)) {
            self.probes.pop_front();
            self.backlog.end_probe();
        }
    }

    fn add(&mut self, now: Millis, doc: &DocId, events: u64, last: Option<&Span>) {
        self.backlog.add(now, events);
        if self.sample.is_none() && !self.links.is_empty() && self.backlog.may_probe(now) {
            self.sample = last.map(|span| (doc.clone(), *span, Instant::now()));
        }
    }

    /// Sends a probe if one is due and the links have sent everything.
    fn probe(&mut self, now: Millis, node: &Node, metrics: &Metrics) {
        // A new document is announced first, and a probe may confirm its edits before the daemon has asked for them.
        if !self.backlog.needs_probe() && self.links.keys().any(|link| node.is_sending_large(*link)) {
            self.backlog.add(now, 1);
        }
        if !self.backlog.needs_probe() {
            return;
        }
        self.collect_answers();
        if !self.backlog.may_probe(now) || self.links.keys().any(|link| node.owes(*link)) {
            return;
        }
        let mut sample = self.sample.take();
        let mut numbers = Vec::new();
        for (link, wire) in &self.links {
            // An edit that was only announced on this link takes another path, so it cannot be timed here.
            let was_sent = |(doc, span, _): &mut (DocId, Span, Instant)| {
                node.peer_version(*link, doc).is_some_and(|version| version.get(span.replica) >= span.to)
            };
            let timed =
                sample.take_if(was_sent).and_then(|(.., at)| wire.meter().next_timed_probe(at, metrics));
            let number = timed.unwrap_or_else(|| wire.meter().next_probe());
            if timed.is_some() {
                wire.probe_promptly(number);
            } else {
                wire.probe(number);
            }
            numbers.push((Arc::clone(wire), number));
        }
        self.probes.push_back(numbers);
        let own_links = node.links().filter(|(link, ..)| self.links.contains_key(link));
        self.backlog.begin_probe(now, || own_links.map(|(.., traffic)| traffic.deltas_out).sum());
    }
}

impl Lag {
    pub(super) fn new(clock: Clock, metrics: Metrics) -> Self {
        Lag {
            clock,
            metrics,
            daemons: SortedMap::new(),
            all_edits: Batch::default(),
            gateway_events: 0,
            deadline: None,
        }
    }

    /// When probes must be looked at again.
    pub(super) fn deadline(&self) -> Option<Millis> {
        self.deadline
    }

    fn add_link(&mut self, now: Millis, link: LinkId, peer: &PeerInfo, wire: &Arc<Wire>) -> &mut Follower {
        let mut missed = Batch::default();
        let key = (platform::store_of(peer.id), peer.name.clone());
        if let Some(key_of_peer) = wire.meter().expected_as() {
            // Another daemon may have taken over the address.
            missed = self.all_edits;
            for (_, former) in self.daemons.iter_mut().filter(|(known, _)| **known != key) {
                if former.expected_as.remove(key_of_peer) {
                    missed = former.backlog.unconfirmed();
                }
            }
            self.forget_unconfigured();
        }
        let follower = self.daemons.entry(key).or_insert_with(|| Follower::new(peer, missed));
        follower.id = peer.id;
        follower.expected_as.extend(wire.meter().expected_as().map(ToOwned::to_owned));
        follower.links.insert(link, Arc::clone(wire));
        follower.restart(now);
        follower
    }

    pub(super) fn remove_link(&mut self, now: Millis, link: LinkId) {
        if let Some(follower) = self.of_link(link) {
            follower.restart(now);
            follower.links.remove(&link);
            self.forget_unconfigured();
        }
    }

    fn forget_unconfigured(&mut self) {
        self.daemons.retain(|_, follower| !follower.links.is_empty() || !follower.expected_as.is_empty());
    }

    fn of_link(&mut self, link: LinkId) -> Option<&mut Follower> {
        self.daemons.values_mut().find(|follower| follower.links.contains_key(&link))
    }

    /// The age of the oldest edit that the daemon on a link has not confirmed; 0 if there is none.
    pub(super) fn oldest_unconfirmed(&mut self, link: LinkId) -> Option<Millis> {
        let now = self.clock.now();
        let follower = self.of_link(link)?;
        follower.collect_answers();
        let lag = follower.backlog.unconfirmed().lag(now);
        // The clock has whole milliseconds.
        Some(lag.ms + Millis::from(lag.events > 0))
    }

    fn add_edit(&mut self, now: Millis, doc: &DocId, events: u64, last: Option<&Span>, from: Option<LinkId>) {
        self.all_edits.add(now, events);
        for follower in self.daemons.values_mut() {
            let is_source = from.is_some_and(|link| follower.links.contains_key(&link));
            if !is_source && follower.interest.includes(doc) {
                follower.add(now, doc, events, last);
            }
        }
    }

    /// Takes note of an output of the node. Apps do not measure lag, because `Progress` tells them more.
    pub(super) fn track(&mut self, node: &Node, connections: &Connections, output: &Output) {
        if let Output::Hello { link, peer } = output
            && let Some(wire) = connections.wire(*link)
        {
            wire.meter().identify(peer);
        }
        if node.config().role == Role::Client {
            return;
        }
        match output {
            Output::Changed { doc, novel, from } => {
                let events = novel.iter().fold(0, |sum: u64, span| sum.saturating_add(span.len()));
                self.add_edit(self.clock.now(), doc, events, novel.last(), *from);
                if from.is_none() && matches!(node.kind(doc), Some(Kind::YJS | Kind::AUTOMERGE)) {
                    self.gateway_events = self.gateway_events.saturating_add(events);
                }
            }
            Output::Deleted { doc } => self.add_edit(self.clock.now(), doc, 1, None, None),
            Output::Hello { link, peer } if peer.role == Role::Daemon => {
                let Some(wire) = connections.wire(*link) else { return };
                let follower = self.add_link(self.clock.now(), *link, peer, wire);
                follower.interest = node.peer_interest(*link).cloned().unwrap_or_default();
            }
            Output::InStep { link } => {
                if let Some(follower) = self.of_link(*link) {
                    follower.backlog.mark_caught_up();
                }
            }
            _ => {}
        }
    }

    /// Lets a probe join the message that the node has just made for a link, if one is due.
    pub(super) fn probe_with_message(&mut self, now: Millis, node: &Node, link: LinkId) {
        let follower = self.daemons.values_mut().find(|follower| follower.links.contains_key(&link));
        if let Some(follower) = follower {
            follower.probe(now, node, &self.metrics);
        }
    }

    /// Sends the other probes that are due. Call it after the links have transmitted.
    pub(super) fn send_probes(&mut self, node: &Node) {
        self.deadline = None;
        if self.daemons.is_empty() {
            return;
        }
        let now = self.clock.now();
        for follower in self.daemons.values_mut().filter(|follower| !follower.links.is_empty()) {
            follower.probe(now, node, &self.metrics);
            if follower.backlog.needs_probe() {
                self.deadline = Some(now + PROBE_EVERY);
            }
        }
    }

    /// Adds the lag, and what the node does not know of its links, to the status of a lane.
    pub(super) fn report(&mut self, connections: &Connections, status: &mut Status) {
        let now = self.clock.now();
        self.daemons.values_mut().for_each(Follower::collect_answers);
        for link in &mut status.links {
            let Some(wire) = connections.wire(LinkId(link.link)) else { continue };
            link.dialed = connections.dialed(LinkId(link.link)) == Some(true);
            link.device = wire.meter().device().map(ToOwned::to_owned);
            link.url = wire.meter().url().map(ToOwned::to_owned);
        }
        for ((_, name), follower) in &self.daemons {
            // The links are sorted by their id.
            let find = |link: &LinkId| status.links.binary_search_by_key(&link.0, |known| known.link).ok();
            let places: Vec<usize> = follower.links.keys().filter_map(find).collect();
            let unsent = places.iter().filter_map(|at| status.links.get(*at)).map(|link| link.behind).min();
            let lag = follower.backlog.lag(now, unsent.unwrap_or_default());
            for at in places {
                if let Some(link) = status.links.get_mut(at) {
                    (link.behind, link.lag_ms) = (lag.events, lag.ms);
                }
            }
            for key in &follower.expected_as {
                status.reached.insert(key.clone(), Reached { id: follower.id, name: name.clone(), lag });
            }
        }
        status.unreached = self.all_edits.lag(now);
        let events_in = &mut status.client_traffic.events_in;
        *events_in = events_in.saturating_add(self.gateway_events);
    }
}
