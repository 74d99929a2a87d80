//! Measures a catch-up: some nodes hold documents that the others lack when the links come up.

use crdt_core::Replicated;

use super::net::Crash;
use super::{Line, Plan, Run, SETTLE_MS, Violation};

/// The node that writes the backlog.
const WRITER: usize = 0;
/// How often convergence is checked, in milliseconds.
const STEP_MS: u64 = 250;
/// How long the network runs on after it has converged, in milliseconds, so that late duplicates count.
const TAIL_MS: u64 = 30_000;

/// What the nodes hold before a [`catch_up`]. By default, the first node has all documents and the others have none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backlog {
    holders: usize,
    is_stale: bool,
}

impl Default for Backlog {
    fn default() -> Self {
        Backlog { holders: 1, is_stale: false }
    }
}

impl Backlog {
    /// Keeps the links among the first `nodes` nodes up while the backlog is written. Two in a mesh of three are the hubs
    /// of a site.
    #[must_use]
    pub fn held_by(self, nodes: usize) -> Self {
        Backlog { holders: nodes, ..self }
    }

    /// Gives every node an earlier version of each document.
    #[must_use]
    pub fn stale(self) -> Self {
        Backlog { is_stale: true, ..self }
    }
}

/// The measurements of a [`catch_up`].
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct CatchUp {
    /// The deltas sent for each document and each node that was behind in it. 1 means no duplicates.
    pub deltas_per_doc: f64,
    /// The bytes of all messages, in both directions of all links.
    pub bytes: u64,
    /// The ratio of `bytes` to the size of the events that the nodes lacked.
    pub bytes_over_content: f64,
    /// The time until all nodes converged, in virtual milliseconds.
    pub settled_ms: u64,
}

/// Writes a backlog while links are down, brings them up, and measures what it costs until all nodes have it.
///
/// The backlog has [`Plan::docs`] documents of [`Plan::edits`] edits each, and [`Plan::writers`] authors divide the
/// documents among them. There are no faults.
///
/// ```
/// use crdt_sim::network::{Backlog, Line, Plan, catch_up};
/// let plan = Plan { nodes: 2, docs: 10, ..Plan::default() };
/// let line = Line::default().with_bandwidth(64).with_buffer(64 << 10);
/// let cost = catch_up(&plan, line, Backlog::default())?;
/// println!("{} bytes in {} ms", cost.bytes, cost.settled_ms);
/// # Ok::<(), crdt_sim::network::Violation>(())
/// ```
///
/// # Errors
/// Returns the first violation of a guarantee.
pub fn catch_up(plan: &Plan, line: Line, backlog: Backlog) -> Result<CatchUp, Violation> {
    let mut run = Run::new(plan);
    if backlog.is_stale {
        write_earlier_versions(&mut run)?;
    }
    write_backlog(&mut run, backlog.holders)?;
    let lack = Lack::of(&run);
    let before = run.net.traffic();

    run.net.set_line(line);
    link_first(&mut run, usize::MAX);
    // At worst, the receivers get the backlog one after another, with several times its size in names and versions.
    let transfer_ms = line.time_for(4 * lack.bytes + 200 * lack.deltas) / 1_000;
    let settled_ms = run.settle_within(STEP_MS, SETTLE_MS + transfer_ms)?;
    run.pass(TAIL_MS)?;
    run.check()?;

    let after = run.net.traffic();
    let deltas = after.deltas_out - before.deltas_out;
    let bytes = after.bytes_out - before.bytes_out;
    Ok(CatchUp {
        deltas_per_doc: deltas as f64 / lack.deltas.max(1) as f64,
        bytes,
        bytes_over_content: bytes as f64 / lack.bytes.max(1) as f64,
        settled_ms,
    })
}

/// Brings up the links among the first `nodes` nodes, and cuts all others.
fn link_first(run: &mut Run<'_>, nodes: usize) {
    for wire in 0..run.net.wires.len() {
        if run.net.wires[wire].ends.iter().all(|end| *end < nodes) {
            run.net.heal(wire);
        } else {
            run.net.cut(wire);
        }
    }
}

fn write_earlier_versions(run: &mut Run<'_>) -> Result<(), Violation> {
    for doc in &run.docs {
        run.net.edit(WRITER, doc, false);
    }
    spread(run, usize::MAX)
}

fn write_backlog(run: &mut Run<'_>, holders: usize) -> Result<(), Violation> {
    let authors = run.plan.writers.clamp(1, run.docs.len());
    for author in 0..authors {
        if author > 0 {
            // Each start gives the node a new replica id.
            run.net.stop(WRITER);
            run.net.start(WRITER, Crash::Honest);
        }
        link_first(run, holders);
        for doc in run.docs.iter().skip(author).step_by(authors) {
            for _ in 0..run.plan.edits {
                run.net.edit(WRITER, doc, false);
            }
        }
        // The edits must reach the disk before the next start.
        run.pass(10)?;
    }
    spread(run, holders)
}

/// Lets the first `nodes` nodes converge and fall silent.
fn spread(run: &mut Run<'_>, nodes: usize) -> Result<(), Violation> {
    link_first(run, nodes);
    run.settle(STEP_MS)?;
    run.pass(TAIL_MS)
}

/// The least that must be sent until every node has what the writer has.
#[derive(Default)]
struct Lack {
    deltas: u64,
    bytes: u64,
}

impl Lack {
    fn of(run: &Run<'_>) -> Lack {
        let mut lack = Lack::default();
        for (name, doc) in run.net.peers[WRITER].node.docs() {
            for node in (0..run.net.peers.len()).filter(|node| run.net.carries(*node, name)) {
                let delta = doc.delta_between(&run.version(node, name), doc.version());
                if !delta.is_empty() {
                    lack.deltas += 1;
                    lack.bytes += delta.body.len() as u64;
                }
            }
        }
        lack
    }
}
