//! Nodes that are given one seed and choose their own links, while nodes die and the network splits.

use std::collections::{BTreeMap, BTreeSet};

use crdt_sync::LinkId;
use crdt_sync::mesh::{Action, Mesh, Offer, Origin};

use super::net::Crash;
use super::{Ledgers, Plan, Run, SETTLE_MS, Violation};

/// The node that all others are configured to dial. The address of a node is its number.
const SEED: usize = 0;
/// The time that a dial takes, and an offer on each link, in milliseconds.
const STEP_MS: u64 = 250;
/// The time until a dial without an answer fails.
const TIMEOUT_MS: u64 = 3_000;
/// For how long no link may change before a stage ends.
const STEADY_MS: u64 = 15_000;

/// The measurements of one stage of [`self_heal`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Healing {
    /// `joined`, `killed`, `split`, `restarted` or `healed`.
    pub stage: &'static str,
    /// The time until all nodes that can reach each other had the same documents, in virtual milliseconds.
    pub settled_ms: u64,
    /// The most links that any node has at the end, including the seed.
    pub most_links: usize,
    /// The attempts of all nodes to dial a learned address.
    pub dials: usize,
}

/// Lets nodes join through one seed, as daemons do with `--mesh`. Then it kills the seed and [`Plan::kill_percent`] of the
/// others, splits the rest in two, restarts them, and ends the partition. Nodes write in each stage, and must converge.
///
/// # Errors
/// Returns the first violation of a guarantee.
pub fn self_heal(plan: &Plan) -> Result<Vec<Healing>, Violation> {
    let mut world = World::new(plan);
    let mut stages = vec![world.stage("joined")?];

    let others = world.members.len() - 1;
    world.stop(SEED);
    for other in world.run.rng.sample(others, others * plan.kill_percent.min(100) / 100) {
        world.stop(other + 1);
    }
    stages.push(world.stage("killed")?);

    world.sides = 2;
    world.cut_where(|[a, b]| a % 2 != b % 2);
    stages.push(world.stage("split")?);

    for node in world.run.living() {
        world.restart(node);
    }
    stages.push(world.stage("restarted")?);

    world.sides = 1;
    stages.push(world.stage("healed")?);
    Ok(stages)
}

struct Member {
    mesh: Mesh,
    /// The nodes whose offers it has, in the order of their arrival and as a set.
    arrivals: Vec<usize>,
    known: BTreeSet<usize>,
    has_news: bool,
    seed_wire: Option<usize>,
}

impl Member {
    fn new(run: &Run<'_>, node: usize) -> Self {
        let mut mesh = Mesh::new(node.to_string(), run.net.peers[node].node.config().interest.clone());
        mesh.set_accepted(true);
        if node != SEED {
            mesh.set_seeds(vec![SEED.to_string()]);
        }
        let offer = mesh.own_offer();
        let mut member =
            Member { mesh, arrivals: Vec::new(), known: BTreeSet::new(), has_news: true, seed_wire: None };
        member.learn(node, &offer);
        member
    }

    fn learn(&mut self, node: usize, offer: &Offer) {
        if self.known.insert(node) {
            self.arrivals.push(node);
            self.change().handle_offer(offer);
        }
    }

    fn change(&mut self) -> &mut Mesh {
        self.has_news = true;
        &mut self.mesh
    }
}

struct World<'a> {
    run: Run<'a>,
    members: Vec<Member>,
    /// The offer of each node, which never changes.
    offers: Vec<Offer>,
    /// For each wire that is up, how many of its offers each end has sent.
    cursors: BTreeMap<usize, [usize; 2]>,
    /// When each dial ends, and between which nodes.
    dialing: Vec<(u64, [usize; 2])>,
    dials: usize,
    /// The number of parts into which the network is split.
    sides: usize,
    last_change: u64,
}

impl<'a> World<'a> {
    fn new(plan: &'a Plan) -> Self {
        let run = Run::with_edges(plan, Ledgers, &[]);
        let members = Vec::from_iter(run.living().into_iter().map(|node| Member::new(&run, node)));
        let offers = members.iter().map(|member| member.mesh.own_offer()).collect();
        World {
            run,
            members,
            offers,
            cursors: BTreeMap::new(),
            dialing: Vec::new(),
            dials: 0,
            sides: 1,
            last_change: 0,
        }
    }

    fn now(&self) -> u64 {
        self.run.net.now / 1_000
    }

    fn stage(&mut self, stage: &'static str) -> Result<Healing, Violation> {
        let began = self.now();
        let settled_ms = self.write_and_converge()?;
        while self.now() < self.last_change + STEADY_MS {
            if self.now() > began + 2 * SETTLE_MS {
                return Err(Violation::Unsettled(format!("the links keep changing in the stage {stage}")));
            }
            self.step()?;
        }
        // The first edits may have crossed links that are gone now.
        self.write_and_converge()?;
        self.run.check()?;
        let most_links = self.run.net.neighbours().iter().map(Vec::len).max().unwrap_or(0);
        Ok(Healing { stage, settled_ms, most_links, dials: std::mem::take(&mut self.dials) })
    }

    fn write_and_converge(&mut self) -> Result<u64, Violation> {
        let began = self.now();
        self.run.choose_writers();
        for writer in self.run.writers.clone() {
            self.run.edit(writer, false);
        }
        while let Some((a, b)) = self.apart() {
            if self.now() > began + SETTLE_MS {
                return Err(Violation::Apart(a, b));
            }
            self.step()?;
        }
        Ok(self.now() - began)
    }

    /// Two nodes on one side that differ, whether there is a path between them or not.
    fn apart(&self) -> Option<(usize, usize)> {
        let mut firsts = BTreeMap::new();
        for node in self.run.living() {
            for doc in self.run.docs.iter().filter(|doc| self.run.net.carries(node, doc)) {
                let first = *firsts.entry((doc, node % self.sides)).or_insert(node);
                if self.run.version(first, doc) != self.run.version(node, doc) {
                    return Some((first, node));
                }
            }
        }
        None
    }

    fn step(&mut self) -> Result<(), Violation> {
        let now = self.now();
        for (at, [from, to]) in std::mem::take(&mut self.dialing) {
            if at > now {
                self.dialing.push((at, [from, to]));
            } else if self.reaches(from, to) {
                self.connect(from, to, Origin::Learned);
            } else {
                self.members[from].change().handle_dial_end(now, &to.to_string());
            }
        }
        self.pass_offers_on();
        for node in self.run.living() {
            let member = &mut self.members[node];
            let has_news = std::mem::take(&mut member.has_news);
            if has_news || member.mesh.next_deadline().is_some_and(|at| at <= now) {
                self.poll(node);
            }
        }
        self.run.pass(STEP_MS)
    }

    fn pass_offers_on(&mut self) {
        let mut messages = Vec::new();
        for (wire, cursors) in &mut self.cursors {
            let [a, b] = self.run.net.wires[*wire].ends;
            for (cursor, (from, to)) in cursors.iter_mut().zip([(a, b), (b, a)]) {
                let arrivals = &self.members[from].arrivals;
                messages.push((to, arrivals[*cursor..].to_vec()));
                *cursor = arrivals.len();
            }
        }
        for (to, nodes) in messages {
            for node in nodes {
                self.members[to].learn(node, &self.offers[node]);
            }
        }
    }

    fn poll(&mut self, node: usize) {
        let now = self.now();
        for action in self.members[node].mesh.poll(now) {
            match action {
                Action::Close(link) => self.cut(link.0 as usize),
                Action::Dial { address, .. } => {
                    let Ok(to) = address.parse() else { continue };
                    let takes = if self.reaches(node, to) { STEP_MS } else { TIMEOUT_MS };
                    self.dialing.push((now + takes, [node, to]));
                    self.dials += 1;
                }
            }
        }
        let needs_seed = node != SEED && self.members[node].mesh.spare_seeds().is_empty();
        match self.members[node].seed_wire {
            Some(wire) if !needs_seed => self.cut(wire),
            None if needs_seed && self.reaches(node, SEED) => self.connect(node, SEED, Origin::Seed),
            _ => {}
        }
    }

    fn reaches(&self, from: usize, to: usize) -> bool {
        self.run.net.peers[to].alive && from % self.sides == to % self.sides
    }

    fn connect(&mut self, from: usize, to: usize, origin: Origin) {
        let wire = self.run.net.add_wire(from, to, &mut self.run.rng);
        self.run.net.heal(wire);
        self.cursors.insert(wire, [0; 2]);
        if origin == Origin::Seed {
            self.members[from].seed_wire = Some(wire);
        }
        let link = LinkId(wire as u64);
        self.members[from].change().handle_link_up(link, Some(to.to_string()), origin);
        self.members[to].change().handle_link_up(link, Some(from.to_string()), Origin::Incoming);
        self.last_change = self.now();
    }

    fn cut(&mut self, wire: usize) {
        let now = self.now();
        let [from, to] = self.run.net.wires[wire].ends;
        self.run.net.cut(wire);
        self.cursors.remove(&wire);
        for end in [from, to] {
            // Otherwise a restart would bring the wire up again.
            self.run.net.peers[end].wires.retain(|other| *other != wire);
            self.members[end].change().handle_link_down(LinkId(wire as u64));
        }
        if self.members[from].seed_wire == Some(wire) {
            self.members[from].seed_wire = None;
        } else {
            self.members[from].change().handle_dial_end(now, &to.to_string());
        }
        self.last_change = now;
    }

    fn cut_where(&mut self, is_cut: impl Fn([usize; 2]) -> bool) {
        for wire in Vec::from_iter(self.cursors.keys().copied()) {
            if is_cut(self.run.net.wires[wire].ends) {
                self.cut(wire);
            }
        }
    }

    fn stop(&mut self, node: usize) {
        self.cut_where(|ends| ends.contains(&node));
        self.dialing.retain(|(_, [from, _])| *from != node);
        self.run.net.stop(node);
    }

    /// A node remembers the offers, but not who was absent.
    fn restart(&mut self, node: usize) {
        self.stop(node);
        self.run.net.start(node, Crash::Honest);
        let mut member = Member::new(&self.run, node);
        for &other in &self.members[node].arrivals {
            member.learn(other, &self.offers[other]);
        }
        self.members[node] = member;
    }
}
