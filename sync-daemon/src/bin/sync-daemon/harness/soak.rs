//! The `soak` command: runs a local cluster under load and random faults for a given time.
//!
//! At the end, the daemons must have converged, each must have every edit that was acknowledged as durable,
//! and memory use must not have grown. The writers have no storage and restart often, so they cannot resend
//! an edit that a daemon has lost.

mod faults;
mod ledger;
mod load;
mod report;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use clap::Args;
use sync_daemon_store::platform::private;

use crate::harness::cluster::topology::Topology;
use crate::harness::cluster::{Cluster, LinkCondition};
use faults::Faults;
use ledger::SharedLedger;
use report::{Report, Samples};

/// How often faults begin and end.
const TICK: Duration = Duration::from_millis(100);
/// How often memory is measured.
const SAMPLE: Duration = Duration::from_secs(2);
/// How long the daemons may take to agree once the faults have ended.
const CONVERGE_TIMEOUT: Duration = Duration::from_mins(2);

/// A cache that is too small for all documents, so that they are evicted and reloaded during the faults.
const OPTIONS: [&str; 2] = ["--cache-mb", "8"];
/// The clock offsets, in the notation of `faketime`.
const CLOCKS: [&str; 5] = ["+0s", "+10y", "-10y", "+1h", "-3d"];

#[derive(Debug, Args)]
#[command(after_help = "\
Example:
  sync-daemon soak --for 2h --topology mesh --svg memory.svg

The test kills and restarts daemons (except n1), pauses them, and cuts, throttles or stalls links in one or \
both directions. At the end it restores some daemons from an old backup and waits for them to catch up. It \
then restarts every daemon in isolation and checks that each has all acknowledged edits on its own disk.

Requires Linux or macOS. Memory use is measured only on Linux.

Exit codes:
  0  No data was lost
  1  Data was lost, a daemon refused a delta of another, memory use grew, or the test could not run
  3  The daemons did not converge")]
pub(crate) struct SoakArgs {
    /// How long to run, such as 30s, 10m or 2h
    #[arg(long = "for", value_name = "DURATION", default_value = "1m", value_parser = crdt_input::duration)]
    time: Duration,
    /// Number of daemons, from 2 to 64
    #[arg(long, value_name = "N", default_value_t = 5)]
    nodes: usize,
    /// How the daemons are linked: line, ring, star, tree, mesh, or random:K for a random graph with K links
    /// per daemon on average
    #[arg(long, default_value = "ring")]
    topology: String,
    /// Number of documents being edited; the writers move to new ones every minute
    #[arg(long, value_name = "N", default_value_t = 20)]
    docs: usize,
    /// Total edits per second
    #[arg(long, value_name = "N", default_value_t = 200.0)]
    rate: f64,
    /// Faults per minute, or 0 for none
    #[arg(long, value_name = "N", default_value_t = 40.0)]
    faults: f64,
    /// Skew the daemons' clocks by up to ten years. Requires Linux and faketime
    #[arg(long)]
    clocks: bool,
    /// Seed for random faults and edits
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Print the results as JSON
    #[arg(long, help_heading = "Output")]
    json: bool,
    /// Write an SVG chart of memory use over time to this file
    #[arg(long, value_name = "FILE", help_heading = "Output")]
    svg: Option<PathBuf>,
    /// Keep the daemons' data and logs in this directory [default: a temporary directory]
    #[arg(long, value_name = "DIR", help_heading = "Output")]
    keep: Option<PathBuf>,
    /// Do not show progress
    #[arg(long, help_heading = "Output")]
    quiet: bool,
}

pub(crate) async fn run(args: SoakArgs) -> anyhow::Result<u8> {
    ensure!(cfg!(unix), "`soak` requires Linux or macOS, because it pauses daemons with SIGSTOP");
    let topology: Topology = args.topology.parse()?;
    let mut rng = fastrand::Rng::with_seed(args.seed);
    let edges = topology.edges(args.nodes, &mut rng)?;
    let temporary = private::temporary_directory("sync-daemon-soak-")?;
    let dir = args.keep.clone().unwrap_or_else(|| temporary.path().to_owned());
    let clocks: &[&str] = if args.clocks { &CLOCKS } else { &[] };
    let mut cluster = Cluster::start(args.nodes, &edges, None, None, &dir, &OPTIONS, clocks).await?;
    let started = Instant::now();
    let ledger = SharedLedger::default();
    let addresses: Vec<String> =
        cluster.members.iter().map(|member| format!("ws://{}", member.address)).collect();
    let load =
        load::start(&addresses, args.docs, args.rate / args.nodes as f64, args.seed, args.clocks, &ledger);
    let (mut faults, mut samples) = (Faults::new(args.faults, args.seed), Samples::default());
    let mut tick = tokio::time::interval(TICK);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let (mut sampled, mut reported) = (started, started);
    while started.elapsed() < args.time {
        tick.tick().await;
        cluster.check_running()?;
        faults.step(&mut cluster, started.elapsed()).await?;
        if sampled.elapsed() >= SAMPLE {
            sampled = Instant::now();
            samples.take(&cluster, started.elapsed());
        }
        if !args.quiet && reported.elapsed() >= Duration::from_secs(5) {
            reported = Instant::now();
            crate::output::errln!("{}", report::progress(started.elapsed(), &ledger, &faults, &samples));
        }
    }
    faults.end(&mut cluster).await?;
    let written = load.stop().await?;
    let mut settled = settle(&cluster).await;
    samples.take(&cluster, started.elapsed());
    if let Some(first) = settled {
        faults.restore(&mut cluster).await?;
        settled = settle(&cluster).await.map(|then| then.max(first));
    }
    cluster.check_running()?;
    if settled.is_some() {
        restart_isolated(&mut cluster).await?;
    }
    let mut missing = ledger.check(&cluster).await?;
    if settled.is_none() || !missing.is_empty() {
        missing.extend(cluster.recent_errors());
    }
    let report = Report::new(&args, written, &ledger, &faults, &samples, settled, missing)
        .with_refusals(cluster.refusals().await?);
    if let Some(path) = &args.svg {
        private::write(path, samples.svg(&faults))
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    report.print(args.json)?;
    Ok(report.exit_code())
}

/// Kills all daemons and restarts them without links, so that each has only what is on its own disk.
async fn restart_isolated(cluster: &mut Cluster) -> anyhow::Result<()> {
    for edge in &cluster.edges {
        edge.set(LinkCondition::Cut);
    }
    for node in 0..cluster.members.len() {
        cluster.kill(node).await?;
        cluster.restart(node).await?;
    }
    Ok(())
}

/// Waits until all daemons have the same version of every document on disk; returns how long that took.
async fn settle(cluster: &Cluster) -> Option<Duration> {
    let started = Instant::now();
    while started.elapsed() < CONVERGE_TIMEOUT {
        let mut all = Vec::new();
        for i in 0..cluster.members.len() {
            match cluster.status(i).await {
                // Writers that were cut off have created unrelated documents with one name, and one of those is deleted.
                Ok(status) if !status.deletion_conflicts.is_empty() => {
                    for doc in &status.deletion_conflicts {
                        // After a failure, the next round tries again.
                        let _ = cluster.delete(i, doc).await;
                    }
                }
                Ok(status) if status.undurable == 0 => all.push(status.fingerprint),
                _ => break,
            }
        }
        if all.len() == cluster.members.len() && all.windows(2).all(|pair| pair[0] == pair[1]) {
            return Some(started.elapsed());
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    None
}
