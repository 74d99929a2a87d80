//! The last stage of a run: one link comes up while its two sides edit, and must settle soon after they stop.
//!
//! Equal documents are not enough. Each side must also know that they are equal, because that is what a status shows. The
//! stage has a small network of its own, without periodic rounds of anti-entropy, since these would hide a stall.

use std::collections::BTreeMap;

use crdt_core::VersionVector;
use crdt_sync::{Config, DocId, Interest, Role};

use super::ledger::Ledgers;
use super::net::{self, Crash, Hardware, Net};
use super::{Rng, Violation};

const DAEMON: usize = 0;
/// The node that dials the daemon, over the wire that is checked.
const PEER: usize = 1;
const WIRE: usize = 0;

/// How many round trips a link may take to settle, apart from timers and disks.
const ROUND_TRIPS: u64 = 8;
/// A time by which all timers that were set during the edits have expired, in milliseconds.
const LONG_MS: u64 = 200_000;
/// An interval that no run reaches, in milliseconds.
const NEVER_MS: u64 = 1 << 30;

/// The documents that the peer wants.
#[derive(Clone, Copy, Debug)]
enum Wants {
    Everything,
    Prefix,
    Names,
}

/// What has happened before the link comes up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Past {
    NeverMet,
    Disconnected,
    PeerRestarted,
}

#[derive(Debug)]
struct Scenario {
    role: Role,
    wants: Wants,
    docs: usize,
    past: Past,
    /// Whether a third daemon is linked to both sides, so that edits can also take another path.
    has_detour: bool,
    latency_ms: u64,
    fsync_ms: u64,
    /// The nodes that edit while the link is down.
    offline_writers: &'static [usize],
    /// The nodes that edit from when it comes up.
    writers: &'static [usize],
    typing_ms: u64,
    /// The longest time between two edits.
    gap_ms: u64,
    /// Whether the peer subscribes to one more document before the last edit.
    subscribes: bool,
}

/// Runs only the last stage of a simulation, with the scenario of a seed.
///
/// # Errors
/// Returns the first violation of a guarantee.
pub fn reconnect(seed: u64) -> Result<(), Violation> {
    let mut rng = Rng::new(seed);
    let scenario = Scenario::random(&mut rng);
    let mut run = Run::new(&scenario, rng);
    run.prepare()?;
    run.connect_and_edit()?;

    let limit_ms = scenario.limit_ms();
    run.pass(limit_ms)?;
    if let Some(problem) = run.problem() {
        return Err(Violation::Unsettled(format!(
            "{problem} {limit_ms} ms after the last edit: {scenario:?}"
        )));
    }

    run.pass(LONG_MS)?;
    let before = run.net.traffic();
    run.pass(LONG_MS)?;
    if run.net.traffic() != before {
        return Err(Violation::Unsettled(format!("the nodes never stop sending: {scenario:?}")));
    }
    Ok(())
}

fn choose<T: Copy>(rng: &mut Rng, options: &[T]) -> T {
    options[rng.below(options.len())]
}

impl Scenario {
    fn random(rng: &mut Rng) -> Self {
        const WRITERS: [&[usize]; 4] = [&[], &[DAEMON], &[PEER], &[DAEMON, PEER]];
        let role = choose(rng, &[Role::Client, Role::Client, Role::Daemon]);
        Scenario {
            role,
            wants: choose(rng, &[Wants::Everything, Wants::Prefix, Wants::Names]),
            // A few documents are simply listed, and more are compared by ranges.
            docs: choose(rng, &[1, 3, 40]),
            past: choose(rng, &[Past::NeverMet, Past::Disconnected, Past::PeerRestarted]),
            has_detour: role == Role::Daemon && choose(rng, &[false, true]),
            latency_ms: choose(rng, &[1, 20, 150, 600]),
            fsync_ms: choose(rng, &[4, 200]),
            offline_writers: choose(rng, &WRITERS),
            writers: choose(rng, &WRITERS),
            typing_ms: choose(rng, &[100, 1_000, 7_000, 20_000]),
            gap_ms: choose(rng, &[100, 250, 1_000]),
            subscribes: choose(rng, &[false, false, true]),
        }
    }

    /// How long the link may take to settle. A node may wait for a pause that is twice as long as an earlier one.
    fn limit_ms(&self) -> u64 {
        let timers = 2 * self.gap_ms + 4 * net::HAVE_INTERVAL;
        ROUND_TRIPS * 2 * self.latency_ms + 2 * self.fsync_ms + timers
    }
}

struct Run<'a> {
    scenario: &'a Scenario,
    net: Net,
    rng: Rng,
    /// The documents that both sides want.
    shared: Vec<DocId>,
    /// A document of the daemon outside the peer's prefix and names.
    other: Option<DocId>,
    /// What the peer had when the link came up.
    brought: BTreeMap<DocId, VersionVector>,
}

impl<'a> Run<'a> {
    fn new(scenario: &'a Scenario, mut rng: Rng) -> Self {
        let shared: Vec<DocId> = (0..scenario.docs).filter_map(|i| format!("app/{i}").parse().ok()).collect();
        let wanted = match scenario.wants {
            Wants::Everything => Interest::everything(),
            Wants::Prefix => Interest { prefixes: vec!["app/".to_owned()], names: vec![] },
            Wants::Names => Interest { prefixes: vec![], names: shared.clone() },
        };
        let config =
            |role, interest| Config { anti_entropy_interval: NEVER_MS, ..net::config(role, interest) };
        let mut configs = vec![config(Role::Daemon, Interest::everything()), config(scenario.role, wanted)];
        let mut edges = vec![(PEER, DAEMON)];
        if scenario.has_detour {
            let third = configs.len();
            configs.push(config(Role::Daemon, Interest::everything()));
            edges.extend([(PEER, third), (third, DAEMON)]);
        }
        // The latencies differ, so that the detour may be the faster path.
        let most = scenario.latency_ms * 1_000;
        let hardware = Hardware {
            latency: (most / 4, most),
            processors: 0,
            service: 20,
            fsync: scenario.fsync_ms * 1_000,
        };
        let net = Net::new(Ledgers, configs, &edges, hardware, &mut rng);
        Run { scenario, net, rng, shared, other: "other".parse().ok(), brought: BTreeMap::new() }
    }

    fn pass(&mut self, ms: u64) -> Result<(), Violation> {
        self.net.run_until(self.net.now + ms * 1_000)
    }

    fn edit(&mut self, writer: usize) {
        let doc = &self.shared[self.rng.below(self.shared.len())];
        self.net.edit(writer, doc, false);
    }

    /// Gives the nodes their past, and leaves the link down.
    fn prepare(&mut self) -> Result<(), Violation> {
        for doc in self.shared.iter().chain(&self.other) {
            self.net.edit(DAEMON, doc, false);
        }
        for wire in 0..self.net.wires.len() {
            if wire != WIRE || self.scenario.past != Past::NeverMet {
                self.net.heal(wire);
            }
        }
        self.pass(LONG_MS)?;
        if self.scenario.past == Past::PeerRestarted {
            self.net.stop(PEER);
            self.net.start(PEER, Crash::Honest);
        }
        self.net.cut(WIRE);
        for writer in self.scenario.offline_writers {
            self.edit(*writer);
        }
        for (doc, _, version) in self.net.peers[PEER].node.versions() {
            self.brought.insert(doc.clone(), version.clone());
        }
        Ok(())
    }

    fn connect_and_edit(&mut self) -> Result<(), Violation> {
        let Scenario { writers, typing_ms, gap_ms, subscribes, .. } = *self.scenario;
        self.net.heal(WIRE);
        let subscribe_at = self.rng.below(typing_ms as usize) as u64;
        let mut elapsed = 0;
        while elapsed < typing_ms {
            let gap = 1 + self.rng.below(gap_ms as usize) as u64;
            self.pass(gap)?;
            elapsed += gap;
            if subscribes
                && elapsed > subscribe_at
                && let Some(doc) = self.other.take()
            {
                self.net.subscribe(PEER, Interest::one(doc.clone()));
                self.shared.push(doc);
            }
            if !writers.is_empty() {
                let writer = choose(&mut self.rng, writers);
                self.edit(writer);
            }
        }
        Ok(())
    }

    /// What keeps the link from being settled, if anything does.
    fn problem(&self) -> Option<String> {
        let link = self.net.link(WIRE);
        let daemon = &self.net.peers[DAEMON].node;
        let peer = &self.net.peers[PEER].node;
        if let Some(doc) = self.shared.iter().find(|doc| daemon.version(doc) != peer.version(doc)) {
            return Some(format!("{doc} differs"));
        }
        if !peer.is_in_step(link) {
            return Some("the peer does not know that it has caught up".to_owned());
        }
        if !daemon.is_in_step(link) {
            return Some("the daemon does not know that the peer has caught up".to_owned());
        }
        // Daemons acknowledge only what they send to each other.
        if self.scenario.role == Role::Daemon {
            return None;
        }
        let unacknowledged = self.shared.iter().find(|doc| !self.is_acknowledged(doc));
        unacknowledged.map(|doc| format!("{doc} is not acknowledged"))
    }

    /// Whether the daemon has acknowledged what the peer has brought along or written.
    fn is_acknowledged(&self, doc: &DocId) -> bool {
        let peer = &self.net.peers[PEER].node;
        let own = peer.config().id;
        let mut expected = self.brought.get(doc).cloned().unwrap_or_default();
        expected.advance(own, peer.version(doc).map_or(0, |version| version.get(own)));
        let durable = peer.peer_durable(self.net.link(WIRE), doc).cloned().unwrap_or_default();
        durable.covers(&expected)
    }
}
