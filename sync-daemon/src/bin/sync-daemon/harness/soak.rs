//! `soak`: runs real daemons under load and faults for any length of time.
//!
//! At the end, every daemon must have everything that was reported durable, all must agree, and memory must not have grown.
//! Writers store nothing on disk and restart all the time, so only the daemons have their durable edits.

mod faults;
mod ledger;
mod load;
mod report;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;

use crate::harness::cluster::topology::Topology;
use crate::harness::cluster::{Cluster, Weather};
use faults::Faults;
use ledger::Shared;
use report::{Report, Samples};

/// How often faults begin and end.
const TICK: Duration = Duration::from_millis(100);
/// How often memory is measured.
const SAMPLE: Duration = Duration::from_secs(2);
/// How long the daemons may take to agree once the faults have ended.
const SETTLE_WITHIN: Duration = Duration::from_secs(120);

/// Less than all documents need, so that they are unloaded and loaded again during the faults, and memory use must stay flat.
const OPTIONS: [&str; 2] = ["--cache-mb", "8"];
/// The clock offsets, in the notation of `faketime`.
const CLOCKS: [&str; 5] = ["+0s", "+10y", "-10y", "+1h", "-3d"];

#[derive(Debug, Args)]
#[command(
    after_help = "Faults: SIGKILL and restart of any daemon but the first; SIGSTOP and SIGCONT; links that are cut, slow, or silent in \
    one or both directions. At the end, some daemons get an old copy of their store back. Then all are killed, and each must have \
    everything on its own disk.\n\n\
    Exit codes: 0 nothing is missing, 1 something is missing or memory grew, 3 not converged."
)]
pub(crate) struct SoakArgs {
    /// How long to run, such as 30s, 10m or 2h
    #[arg(long = "for", value_name = "TIME", default_value = "1m", value_parser = crate::cli::duration)]
    time: Duration,
    /// The number of daemons
    #[arg(long, default_value_t = 5)]
    nodes: usize,
    /// line, ring, star, tree, mesh, or random:K
    #[arg(long, default_value = "ring")]
    topology: String,
    /// The number of documents at a time; each minute brings new ones
    #[arg(long, default_value_t = 20)]
    docs: usize,
    /// Edits per second, of all writers together
    #[arg(long, default_value_t = 200.0)]
    rate: f64,
    /// Faults per minute; 0 for none
    #[arg(long, default_value_t = 40.0)]
    faults: f64,
    /// Set the daemons' clocks years apart; needs faketime
    #[arg(long)]
    clocks: bool,
    /// The seed for random faults and edits
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Print the figures as JSON
    #[arg(long)]
    json: bool,
    /// Write a diagram of memory use over time, as SVG
    #[arg(long, value_name = "FILE")]
    svg: Option<PathBuf>,
    /// Keep the daemons' data and logs in this directory
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
    /// Print only the result
    #[arg(long)]
    quiet: bool,
}

pub(crate) async fn run(args: SoakArgs) -> anyhow::Result<u8> {
    let topology: Topology = args.topology.parse()?;
    let mut rng = fastrand::Rng::with_seed(args.seed);
    let edges = topology.edges(args.nodes, &mut rng)?;
    let temporary = tempfile::Builder::new().prefix("sync-daemon-soak-").tempdir()?;
    let dir = args.keep.clone().unwrap_or_else(|| temporary.path().to_owned());
    let clocks: &[&str] = if args.clocks { &CLOCKS } else { &[] };
    let mut cluster = Cluster::start(args.nodes, &edges, &dir, &OPTIONS, clocks).await?;
    let started = Instant::now();
    let ledger = Shared::default();
    let addresses: Vec<String> =
        cluster.members.iter().map(|member| format!("ws://{}", member.address)).collect();
    let load =
        load::start(&addresses, args.docs, args.rate / args.nodes as f64, args.seed, args.clocks, &ledger);
    let (mut faults, mut samples) = (Faults::new(args.faults, args.seed), Samples::default());
    let mut tick = tokio::time::interval(TICK);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let (mut sampled, mut told) = (started, started);
    while started.elapsed() < args.time {
        tick.tick().await;
        cluster.must_run()?;
        faults.step(&mut cluster, started.elapsed()).await?;
        if sampled.elapsed() >= SAMPLE {
            sampled = Instant::now();
            samples.take(&cluster, started.elapsed());
        }
        if !args.quiet && told.elapsed() >= Duration::from_secs(5) {
            told = Instant::now();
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
    cluster.must_run()?;
    if settled.is_some() {
        restart_alone(&mut cluster).await?;
    }
    let mut missing = ledger.check(&cluster).await?;
    if settled.is_none() || !missing.is_empty() {
        missing.extend(cluster.complaints());
    }
    let report = Report::new(&args, written, &ledger, &faults, &samples, settled, missing);
    if let Some(path) = &args.svg {
        std::fs::write(path, samples.svg(&faults))?;
    }
    report.print(args.json)?;
    Ok(report.exit_code())
}

/// Kills all daemons and restarts them without links, so that each has only what is on its own disk.
async fn restart_alone(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.edges.iter().for_each(|edge| edge.set(Weather::Cut));
    for node in 0..cluster.members.len() {
        cluster.kill(node).await?;
        cluster.restart(node).await?;
    }
    Ok(())
}

/// Waits until all daemons have the same version of every document on disk; returns how long that took.
async fn settle(cluster: &Cluster) -> Option<Duration> {
    let started = Instant::now();
    while started.elapsed() < SETTLE_WITHIN {
        let mut all = Vec::new();
        for i in 0..cluster.members.len() {
            match cluster.status(i).await {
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
