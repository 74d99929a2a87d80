//! A deterministic simulator for networks of [`Node`](crdt_sync::Node)s. It runs in virtual time, injects
//! faults, checks the protocol's guarantees and measures its cost.
//!
//! A run has six stages:
//!
//! 1. *Quiet*: nodes edit on a network without faults.
//! 2. *Churn*: one link fails every second, and recovers three seconds later.
//! 3. *Killed*: some nodes stop permanently, and the others keep editing.
//! 4. *Faults*: during edits, links break or silently drop messages, and nodes crash and restart, some from
//!    old backups.
//! 5. *Calm*: nodes edit again after all faults have ended.
//! 6. *Reconnect*: in a small network of its own, a client or a daemon connects to a daemon during edits.
//!
//! [`run_over`] gives the links the bandwidth and the buffer of a [`Line`], and [`catch_up`] measures how a backlog
//! crosses such links. In [`self_heal`], the nodes choose their own links.
//!
//! The same [`Plan`], including its seed, always gives the same [`Report`].
//!
//! The simulator checks that no node holds content that nobody wrote, that durable edits are never lost, and
//! that connected nodes converge within [`SETTLE_MS`] once faults end. In the last stage, both sides must also
//! know that they are in sync within a few round trips of the last edit, and then stop sending.
//!
//! ```
//! use crdt_sim::network::{Plan, Topology, run};
//! let report = run(&Plan { nodes: 12, topology: Topology::Random, ..Plan::default() }, |_| ())?;
//! assert_eq!(report.quiet.frames_per_edit, 11.0); // the least possible: one for each other node
//! # Ok::<(), crdt_sim::network::Violation>(())
//! ```

mod backlog;
mod content;
mod documents;
mod ledger;
mod line;
mod mesh;
mod net;
mod reconnect;

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};

use crdt_core::testkit::situation::reach_if;
use crdt_core::{VersionVector, messages};
use crdt_sync::{DocId, Interest, Role, Traffic};
use crdt_testkit::internal::{Rng, mix};

pub use backlog::{Backlog, CatchUp, catch_up};
use content::Content;
pub use crdt_testkit::sim::Topology;
pub use documents::{Workload, run_documents};
use ledger::Ledgers;
pub use line::Line;
pub use mesh::{Healing, self_heal};
use net::{Crash, Hardware, Micros, Net, Spread};
pub use reconnect::reconnect;

/// The time that nodes have to converge after each stage, in virtual milliseconds.
pub const SETTLE_MS: u64 = 120_000;

/// The [situations](crdt_testkit::reach) that simulations ought to reach. One run seldom reaches all of them.
///
/// ```
/// use crdt_testkit::Situations;
/// use crdt_sim::network::{Plan, SITUATIONS, run};
///
/// let mut situations = Situations::new(SITUATIONS);
/// situations.observe(|| run(&Plan { nodes: 4, edits: 0, ..Plan::default() }, |_| ()))?;
/// print!("{situations}");
/// # Ok::<(), crdt_sim::network::Violation>(())
/// ```
pub const SITUATIONS: [&str; 6] = [
    net::BROKE_IN_FLIGHT,
    net::CRASHED_UNSAVED,
    net::RESTORED_BEHIND,
    net::LOST_OWN_EDITS,
    net::DELIVERED_LATE,
    net::RECEIVED_TWICE,
];

/// The parameters of a simulation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The number of nodes; at least 2.
    pub nodes: usize,
    /// How the nodes are linked.
    pub topology: Topology,
    /// The number of nodes that write.
    pub writers: usize,
    /// The number of edits that are measured in each stage. With 0, only the faults stage runs.
    pub edits: usize,
    /// The time between batches of edits, in milliseconds.
    pub every_ms: u64,
    /// The number of edits in each batch.
    pub at_once: usize,
    /// The number of documents.
    pub docs: usize,
    /// The percentage of nodes that replicate only a random half of the documents. Documents are selected by
    /// name prefix, which tells at most ten of them apart.
    pub narrow_percent: usize,
    /// The percentage of nodes that are killed.
    pub kill_percent: usize,
    /// The length of the churn stage, in seconds.
    pub churn_s: u64,
    /// The number of faults in the faults stage.
    pub faults: usize,
    /// The minimum and maximum latency of a link, in milliseconds.
    pub latency_ms: (u64, u64),
    /// The number of processors that all nodes share, or 0 to give each node its own.
    pub processors: usize,
    /// The time to process one message, in microseconds.
    pub service_us: u64,
    /// The seed for all random choices.
    pub seed: u64,
}

impl Default for Plan {
    fn default() -> Self {
        Plan {
            nodes: 20,
            topology: Topology::Random,
            writers: 10,
            edits: 20,
            every_ms: 1_000,
            at_once: 1,
            docs: 1,
            narrow_percent: 0,
            kill_percent: 10,
            churn_s: 10,
            faults: 20,
            latency_ms: (1, 30),
            processors: 0,
            service_us: 20,
            seed: 1,
        }
    }
}

/// The measurements of one stage.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Stage {
    /// The number of edits that were measured.
    pub edits: usize,
    /// The mean number of content frames per edit.
    pub frames_per_edit: f64,
    /// The lower bound for `frames_per_edit`: the mean number of other nodes that an edit can reach.
    pub least_frames: f64,
    /// The mean number of times that a node received each event. 1 means no duplicates.
    pub copies: f64,
    /// The mean number of control frames per edit.
    pub control_per_edit: f64,
    /// The mean number of bytes per edit.
    pub bytes_per_edit: f64,
    /// The fraction of expected deliveries that happened.
    pub delivered: f64,
    /// The mean number of links that an edit crossed to reach a node.
    pub hops: f64,
    /// The mean latency from the writer to another node, in milliseconds.
    pub mean_ms: f64,
    /// The 99th percentile of that latency.
    pub p99_ms: f64,
    /// The maximum of that latency.
    pub max_ms: f64,
    /// The mean ratio of that latency to the latency of the shortest path.
    pub stretch: f64,
}

/// The measurements of a run in which every guarantee held.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// The number of links in the network.
    pub links: usize,
    /// The stage without faults.
    pub quiet: Stage,
    /// The stage in which links fail.
    pub churn: Stage,
    /// The stage after some nodes were killed.
    pub killed: Stage,
    /// The stage after all faults ended.
    pub calm: Stage,
    /// The time from the last fault until all nodes converged, in virtual milliseconds.
    pub settled_ms: u64,
    /// The total number of edits.
    pub edits: u64,
    /// The number of edits that no surviving node has, because they were lost with the only nodes that held
    /// them.
    pub lost: u64,
    /// The total number of inputs that the nodes handled.
    pub inputs: u64,
}

/// A guarantee that the simulated network violated.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Violation {
    /// A node rejected a message from a correct peer.
    Fault(String),
    /// This node has events that nobody wrote.
    Invented(usize),
    /// This node lost events that it had stored durably.
    Lost(usize),
    /// These two connected nodes did not converge in time.
    Apart(usize, usize),
    /// After the last edit, a link took too long to know that it is in sync, or never fell silent.
    Unsettled(String),
    /// A document of this node does not show what the writers of its events wrote.
    Unfaithful(usize, DocId),
}

messages! { Violation {
    Self::Fault(what) => "{what}",
    Self::Invented(node) => "node {node} has events that nobody wrote",
    Self::Lost(node) => "node {node} lost events that it had stored durably",
    Self::Apart(a, b) => "nodes {a} and {b} did not converge within {SETTLE_MS} ms without faults",
    Self::Unsettled(what) => "{what}",
    Self::Unfaithful(node, doc) => "{doc} on node {node} does not show what the writers of its events wrote",
} }

/// Runs a simulation, and calls `progress` with the name of each stage as it begins.
///
/// # Errors
/// Returns the first violation of a guarantee.
pub fn run(plan: &Plan, progress: impl FnMut(&str)) -> Result<Report, Violation> {
    run_over(plan, Line::default(), progress)
}

/// Like [`run`], with links of this capacity in all stages but the last.
///
/// # Errors
/// Returns the first violation of a guarantee.
pub fn run_over(plan: &Plan, line: Line, mut progress: impl FnMut(&str)) -> Result<Report, Violation> {
    run_stages(plan, line, &mut progress)
}

/// This is not generic, so the simulator and its nodes are compiled only here, and not again in each caller's crate.
fn run_stages(plan: &Plan, line: Line, progress: &mut dyn FnMut(&str)) -> Result<Report, Violation> {
    let report = Run::new(plan).all_stages(line, progress)?;
    if plan.edits > 0 {
        progress("reconnect");
        reconnect(plan.seed)?;
    }
    Ok(report)
}

/// The body of the fuzz target `network`: runs the small simulation that arbitrary bytes describe.
///
/// # Panics
/// Panics if a guarantee is violated.
pub fn fuzz(bytes: &[u8]) {
    let &[nodes, topology, writers, docs, faults, ..] = bytes else { return };
    let nodes = 2 + usize::from(nodes % 7);
    let plan = Plan {
        nodes,
        topology: Topology::ALL[usize::from(topology) % Topology::ALL.len()],
        writers: 1 + usize::from(writers) % nodes,
        docs: 1 + usize::from(docs % 3),
        edits: 3,
        faults: usize::from(faults % 16),
        seed: crc32fast::hash(bytes).into(),
        ..Plan::default()
    };
    let result = run(&plan, |_| ());
    assert!(result.is_ok(), "{plan:?}: {result:?}");
}

/// Plants a fault, to test the simulator itself: a node restarts without reading its disk, and writes again.
///
/// # Errors
/// Returns [`Violation::Lost`], unless the simulator overlooks the loss.
///
/// # Panics
/// Panics if a guarantee is violated before the fault.
pub fn lose_durable_events() -> Result<(), Violation> {
    let (plan, mut rng) = (Plan::default(), Rng::new(1));
    let configs = vec![net::config(Role::Daemon, Interest::everything())];
    let net = Net::new(Ledgers, configs, &[], plan.hardware(), &mut rng);
    let mut run = Run { net, rng, docs: Vec::from_iter("d".parse()), writers: vec![0], plan: &plan };
    run.edit(0, false);
    assert_eq!(run.pass(100).and_then(|()| run.check()), Ok(()));

    let disk = std::mem::take(&mut run.net.peers[0].disk);
    run.net.stop(0);
    run.net.start(0, Crash::Honest);
    run.net.peers[0].disk = disk;
    run.edit(0, false);
    run.pass(100)?;
    run.check()
}

impl Plan {
    /// Chooses the documents that each node replicates.
    fn interests(&self, nodes: usize, docs: &[DocId]) -> Vec<Interest> {
        let mut rng = Rng::new(mix(self.seed));
        let narrow = rng.sample(nodes, nodes * self.narrow_percent.min(100) / 100);
        let narrow: BTreeSet<usize> = narrow.into_iter().collect();
        let interest = |p| {
            if !narrow.contains(&p) {
                return Interest::everything();
            }
            let half = rng.sample(docs.len(), docs.len().div_ceil(2));
            let half = half.into_iter().filter_map(|doc| docs.get(doc));
            Interest { prefixes: half.map(ToString::to_string).collect(), names: vec![] }
        };
        (0..nodes).map(interest).collect()
    }

    fn hardware(&self) -> Hardware {
        let (least, most) = self.latency_ms;
        Hardware {
            latency: (least * 1_000, most * 1_000),
            processors: self.processors,
            service: self.service_us,
            fsync: 4_000,
        }
    }
}

struct Run<'a, C: Content = Ledgers> {
    net: Net<C>,
    rng: Rng,
    docs: Vec<DocId>,
    writers: Vec<usize>,
    plan: &'a Plan,
}

impl<'a> Run<'a> {
    fn new(plan: &'a Plan) -> Self {
        Run::with_content(plan, Ledgers)
    }
}

impl<'a, C: Content> Run<'a, C> {
    /// Creates the network of a plan. All links start down.
    fn with_content(plan: &'a Plan, content: C) -> Self {
        Run::with_edges(plan, content, &plan.topology.edges(plan.nodes.max(2), plan.seed))
    }

    fn with_edges(plan: &'a Plan, content: C, edges: &[(usize, usize)]) -> Self {
        let mut rng = Rng::new(plan.seed);
        let nodes = plan.nodes.max(2);
        let docs: Vec<DocId> =
            (0..plan.docs.max(1)).filter_map(|i| format!("doc-{i}").parse().ok()).collect();
        let interests = plan.interests(nodes, &docs);
        let configs = interests.into_iter().map(|interest| net::config(Role::Daemon, interest)).collect();
        let net = Net::new(content, configs, edges, plan.hardware(), &mut rng);
        Run { net, rng, docs, writers: Vec::new(), plan }
    }

    /// Runs all stages but the last, which has a network of its own.
    fn all_stages(mut self, line: Line, progress: &mut dyn FnMut(&str)) -> Result<Report, Violation> {
        let plan = self.plan;
        self.net.set_line(line);
        let nodes = self.net.peers.len();
        let links = self.net.wires.len();
        progress("connect");
        for wire in 0..links {
            self.net.heal(wire);
        }
        self.pass(2_000)?;
        self.choose_writers();
        let (mut quiet, mut churn, mut killed, mut calm) = Default::default();
        if plan.edits > 0 {
            // The first edits of a writer are flooded, so the stages are measured only after its tree has formed.
            progress("warm up");
            self.warm_up()?;
            progress("quiet");
            quiet = self.stage()?;
            progress("churn");
            churn = self.churn()?;
            progress("killed");
            for p in self.rng.sample(nodes, nodes * plan.kill_percent.min(100) / 100) {
                self.net.stop(p);
            }
            // Some writers may be among the stopped nodes, and the trees must form again without those nodes.
            self.choose_writers();
            self.pass(2_000)?;
            self.warm_up()?;
            killed = self.stage()?;
        }
        progress("faults");
        self.faults()?;
        progress("settle");
        let settled_ms = self.settle(10)?;
        self.check()?;
        if plan.edits > 0 {
            // This stage shows whether the faults have left the network slower than it was in the quiet one.
            progress("calm");
            self.warm_up()?;
            calm = self.stage()?;
            self.check()?;
        }
        reach_if(self.net.traffic().events_again > 0, net::RECEIVED_TWICE);
        // An edit is lost if no surviving node has it, so the total comes from what the writers wrote.
        let edits: u64 = self.net.truth.values().map(VersionVector::total).sum();
        Ok(Report {
            links,
            quiet,
            churn,
            killed,
            calm,
            settled_ms,
            edits,
            lost: edits.saturating_sub(self.kept()),
            inputs: self.net.handled,
        })
    }

    fn pass(&mut self, ms: u64) -> Result<(), Violation> {
        self.net.run_until(self.net.now + ms * 1_000)
    }

    fn living(&self) -> Vec<usize> {
        (0..self.net.peers.len()).filter(|p| self.net.peers[*p].alive).collect()
    }

    fn choose_writers(&mut self) {
        let living = self.living();
        let chosen = self.rng.sample(living.len(), self.plan.writers.clamp(1, living.len().max(1)));
        self.writers = chosen.into_iter().filter_map(|i| living.get(i).copied()).collect();
    }

    fn edit(&mut self, writer: usize, follow: bool) {
        let first = self.rng.below(self.docs.len());
        let mut docs = self.docs.iter().cycle().skip(first).take(self.docs.len());
        if self.net.peers[writer].alive
            && let Some(doc) = docs.find(|doc| self.net.carries(writer, doc)).cloned()
        {
            self.net.edit(writer, &doc, follow);
        }
    }

    /// Lets the writers edit in turn so that their broadcast trees form, then waits for convergence.
    fn warm_up(&mut self) -> Result<(), Violation> {
        for _ in 0..3 {
            for writer in self.writers.clone() {
                self.edit(writer, false);
                self.pass(self.plan.every_ms.clamp(50, 1_000))?;
            }
        }
        self.settle(1_000).map(drop)
    }

    fn stage(&mut self) -> Result<Stage, Violation> {
        let before = self.net.traffic();
        for i in 0..self.plan.edits {
            self.edit_in_turn(i);
            if (i + 1) % self.plan.at_once.max(1) == 0 {
                self.pass(self.plan.every_ms)?;
            }
        }
        self.settle(1_000)?;
        let after = self.net.traffic();
        let spreads = self.net.forget_spreads();
        Ok(self.measure(&self.net.neighbours(), &spreads, before, after))
    }

    fn edit_in_turn(&mut self, turn: usize) {
        if let Some(writer) = self.writers.get(turn % self.writers.len().max(1)).copied() {
            self.edit(writer, true);
        }
    }

    /// Cuts one link every second for three seconds while edits continue, then waits for convergence.
    fn churn(&mut self) -> Result<Stage, Violation> {
        let (links, before) = (self.net.neighbours(), self.net.traffic());
        let mut down = Vec::new();
        let (mut turn, end) = (0, self.net.now + self.plan.churn_s * 1_000_000);
        while self.net.now < end {
            let up: Vec<usize> = (0..self.net.wires.len()).filter(|wire| self.net.wires[*wire].up).collect();
            let wire = up.get(self.rng.below(up.len())).copied();
            wire.into_iter().for_each(|wire| self.net.cut(wire));
            down.push(wire);
            if down.len() > 3 {
                down.remove(0).into_iter().for_each(|wire| self.net.heal(wire));
            }
            let second = self.net.now + 1_000_000;
            while self.net.now < second {
                self.edit_in_turn(turn);
                turn += 1;
                self.pass(self.plan.every_ms.clamp(1, 1_000))?;
            }
            self.check_content(turn % self.net.peers.len())?;
        }
        down.into_iter().flatten().for_each(|wire| self.net.heal(wire));
        self.settle(1_000)?;
        let after = self.net.traffic();
        let spreads = self.net.forget_spreads();
        Ok(self.measure(&links, &spreads, before, after))
    }

    fn measure(
        &self,
        links: &[Vec<(usize, Micros)>],
        spreads: &[Spread],
        before: Traffic,
        after: Traffic,
    ) -> Stage {
        let (mut times, mut hops, mut stretch, mut wanted) = (Vec::new(), 0.0, 0.0, 0usize);
        for spread in spreads {
            let carries = |p: usize| self.net.carries(p, &spread.doc);
            let mut links = links.to_vec();
            links.iter_mut().for_each(|ends| ends.retain(|(to, _)| carries(*to)));
            let best = distances(&links, spread.origin);
            for (p, (reached, best)) in spread.reached.iter().zip(best).enumerate() {
                let Some(best) = best.filter(|_| p != spread.origin) else { continue };
                wanted += 1;
                let Some((at, h)) = reached else { continue };
                times.push(at - spread.at);
                hops += f64::from(*h);
                stretch += (at - spread.at) as f64 / best.max(1) as f64;
            }
        }
        times.sort_unstable();
        let edits = spreads.len().max(1) as f64;
        let came = times.len().max(1) as f64;
        let p99 = times.get(times.len().saturating_sub(1) * 99 / 100).copied().unwrap_or_default();
        let new = (after.events_in - before.events_in).max(1) as f64;
        Stage {
            edits: spreads.len(),
            copies: 1.0 + (after.events_again - before.events_again) as f64 / new,
            frames_per_edit: (after.deltas_out - before.deltas_out) as f64 / edits,
            least_frames: wanted as f64 / edits,
            control_per_edit: (after.control_out - before.control_out) as f64 / edits,
            bytes_per_edit: (after.bytes_out - before.bytes_out) as f64 / edits,
            delivered: if wanted == 0 { 1.0 } else { times.len() as f64 / wanted as f64 },
            hops: hops / came,
            mean_ms: times.iter().sum::<Micros>() as f64 / came / 1_000.0,
            p99_ms: p99 as f64 / 1_000.0,
            max_ms: times.last().copied().unwrap_or_default() as f64 / 1_000.0,
            stretch: stretch / came,
        }
    }

    /// Injects random faults while edits continue, then restores all links and all nodes that were not killed.
    fn faults(&mut self) -> Result<(), Violation> {
        let living = self.living();
        let mut down = BTreeSet::new();
        for _ in 0..self.plan.faults {
            for _ in 0..3 {
                let writer = self.rng.below(living.len());
                living.get(writer).into_iter().for_each(|p| self.edit(*p, false));
            }
            let p = living.get(self.rng.below(living.len())).copied().unwrap_or_default();
            // Convergence could later cover up a state that never existed.
            self.check_content(p)?;
            self.fault(p, &mut down);
            let ms = self.rng.below(400) as u64;
            self.pass(ms)?;
        }
        for (p, how) in std::mem::take(&mut down) {
            self.net.start(p, if how { Crash::Rollback } else { Crash::Honest });
        }
        for w in 0..self.net.wires.len() {
            self.net.unsilence(w);
            self.net.heal(w);
        }
        Ok(())
    }

    fn fault(&mut self, p: usize, down: &mut BTreeSet<(usize, bool)>) {
        let wire = self.rng.below(self.net.wires.len());
        match self.rng.below(10) {
            0 | 1 => self.net.cut(wire),
            2 => self.net.heal(wire),
            3 if self.net.peers[p].alive => self.net.back_up(p),
            4 | 5 if self.net.peers[p].alive => {
                let rollback = self.rng.below(3) == 0;
                self.net.stop(p);
                down.insert((p, rollback));
            }
            6 => self.partition(),
            7 => self.net.silence(wire, self.rng.below(2)),
            8 => (0..2).for_each(|end| self.net.silence(wire, end)),
            _ => {
                if let Some((p, rollback)) = down.pop_first() {
                    self.net.start(p, if rollback { Crash::Rollback } else { Crash::Honest });
                }
            }
        }
    }

    /// Cuts every link between two halves.
    fn partition(&mut self) {
        let salt = self.rng.next();
        let side = |p: usize| mix(salt ^ p as u64) & 1;
        for w in 0..self.net.wires.len() {
            let [a, b] = self.net.wires[w].ends;
            if side(a) != side(b) {
                self.net.cut(w);
            }
        }
    }

    /// Waits for convergence, checking every `every_ms`. Returns the time that it took, in milliseconds.
    fn settle(&mut self, every_ms: u64) -> Result<u64, Violation> {
        self.settle_within(every_ms, SETTLE_MS)
    }

    fn settle_within(&mut self, every_ms: u64, limit_ms: u64) -> Result<u64, Violation> {
        let start = self.net.now;
        while let Some((a, b)) = self.apart() {
            if self.net.now - start > limit_ms * 1_000 {
                return Err(Violation::Apart(a, b));
            }
            self.pass(every_ms)?;
        }
        Ok((self.net.now - start) / 1_000)
    }

    fn version(&self, p: usize, doc: &DocId) -> VersionVector {
        self.net.peers[p].node.version(doc).cloned().unwrap_or_default()
    }

    /// Returns two linked nodes whose versions differ, if there are any.
    fn apart(&self) -> Option<(usize, usize)> {
        let ends = self.net.wires.iter().filter(|wire| wire.up).map(|wire| wire.ends);
        let differ = |[a, b]: &[usize; 2]| {
            let node = |p: usize| &self.net.peers[p].node;
            self.docs.iter().filter(|doc| self.net.carries(*a, doc) && self.net.carries(*b, doc)).any(|doc| {
                let version = |p: usize| node(p).version(doc).filter(|v| !v.is_empty());
                version(*a) != version(*b)
            })
        };
        ends.into_iter().find(differ).map(|[a, b]| (a, b))
    }

    /// Checks that no live node has events that nobody wrote, lacks events that it stored durably, or shows something
    /// other than what was written.
    fn check(&mut self) -> Result<(), Violation> {
        let nothing = VersionVector::new();
        for p in self.living() {
            for doc in &self.docs {
                let version = self.version(p, doc);
                if !self.net.truth.get(doc).unwrap_or(&nothing).covers(&version) {
                    return Err(Violation::Invented(p));
                }
                if !version.covers(self.net.peers[p].disk.get(doc).unwrap_or(&nothing)) {
                    return Err(Violation::Lost(p));
                }
            }
            self.check_content(p)?;
        }
        Ok(())
    }

    fn check_content(&mut self, p: usize) -> Result<(), Violation> {
        for doc in &self.docs {
            if !self.net.is_faithful(p, doc) {
                return Err(Violation::Unfaithful(p, doc.clone()));
            }
        }
        Ok(())
    }

    /// Returns the number of events that at least one live node has.
    fn kept(&self) -> u64 {
        let all = |doc| {
            self.living()
                .into_iter()
                .map(|p| self.version(p, doc))
                .fold(VersionVector::new(), |all, v| all.merged(&v))
        };
        self.docs.iter().map(|doc| all(doc).total()).sum()
    }
}

/// Returns the shortest distance from `from` to each node over weighted links, or `None` if there is no path.
fn distances(links: &[Vec<(usize, u64)>], from: usize) -> Vec<Option<u64>> {
    let mut best = vec![None; links.len()];
    let mut queue = BinaryHeap::from([Reverse((0, from))]);
    while let Some(Reverse((at, node))) = queue.pop() {
        let Some(slot) = best.get_mut(node).filter(|slot| slot.is_none()) else { continue };
        *slot = Some(at);
        for (next, weight) in links.get(node).into_iter().flatten() {
            queue.push(Reverse((at + weight, *next)));
        }
    }
    best
}
