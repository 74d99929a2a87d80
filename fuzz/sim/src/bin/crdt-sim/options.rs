//! The options that several commands share, and the parsers of their values.

use clap::Args;
use crdt_sim::network::{Line, Plan, Topology};

/// What every simulation of a network takes.
#[derive(Args)]
pub(crate) struct Network {
    /// Number of nodes
    #[arg(long, value_name = "N", default_value_t = 1000, value_parser = at_least::<2>)]
    nodes: usize,
    /// Number of nodes that write
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = at_least::<1>)]
    writers: usize,
    /// Number of documents
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = at_least::<1>)]
    docs: usize,
    /// Nodes that replicate only a random half of the documents
    #[arg(long, value_name = "PERCENT", default_value_t = 0)]
    narrow: usize,
    /// Minimum and maximum latency of a link, in milliseconds
    #[arg(long, value_name = "A-B", default_value = "1-30", value_parser = range)]
    latency: (u64, u64),
    /// Processors that all nodes share; 0 gives each node its own
    #[arg(long, value_name = "N", default_value_t = 0)]
    processors: usize,
    /// Time to process one message, in microseconds
    #[arg(long, value_name = "US", default_value_t = 20)]
    service: u64,
    /// Seed for all random choices; the same seed gives the same run
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Number of consecutive seeds to run
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = at_least::<1>)]
    runs: usize,
    /// Do not show progress on standard error
    #[arg(long)]
    quiet: bool,
}

impl Network {
    /// One plan for each seed.
    pub(crate) fn plans(&self) -> impl Iterator<Item = Plan> {
        let seeds = self.seed..self.seed.saturating_add(self.runs as u64);
        seeds.map(move |seed| Plan {
            nodes: self.nodes,
            writers: self.writers,
            docs: self.docs,
            narrow_percent: self.narrow,
            latency_ms: self.latency,
            processors: self.processors,
            service_us: self.service,
            seed,
            ..Plan::default()
        })
    }
}

/// Under its own name, clap would take the `Vec` for an option that adds up when it is repeated.
type Topologies = Vec<Topology>;

/// A network whose links are given, and not chosen by its nodes.
#[derive(Args)]
pub(crate) struct WiredNetwork {
    /// Comma-separated list of line, ring, star, tree, mesh, grid, random, regular-4, regular-6 and
    /// scale-free; or all
    #[arg(long, value_name = "LIST", default_value = "ring,tree,random,scale-free", value_parser = list)]
    topology: Topologies,
    #[command(flatten)]
    network: Network,
    /// Edits to measure in each stage
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = at_least::<1>)]
    edits: usize,
    /// Bandwidth of each direction of a link, in kbit/s
    #[arg(long, value_name = "KBIT", default_value_t = 100_000, value_parser = at_least::<1>)]
    bandwidth: usize,
    /// Bytes that a link takes before it can send them, as a socket does
    #[arg(long, value_name = "BYTES")]
    buffer: Option<u64>,
}

impl WiredNetwork {
    /// One plan for each topology and seed.
    pub(crate) fn plans(&self) -> impl Iterator<Item = Plan> {
        self.topology.iter().flat_map(move |&topology| {
            self.network.plans().map(move |plan| Plan { topology, edits: self.edits, ..plan })
        })
    }

    pub(crate) fn line(&self) -> Line {
        let line = Line::default().with_bandwidth(self.bandwidth as u64);
        self.buffer.map_or(line, |bytes| line.with_buffer(bytes))
    }

    pub(crate) fn is_quiet(&self) -> bool {
        self.network.quiet
    }
}

pub(crate) fn at_least<const LEAST: usize>(value: &str) -> Result<usize, String> {
    let number = value.parse::<usize>().ok().filter(|number| *number >= LEAST);
    number.ok_or_else(|| format!("must be a number of at least {LEAST}"))
}

/// Checks a folder now, rather than after minutes of simulation.
pub(crate) fn folder(value: &str) -> Result<String, String> {
    let exists = std::path::Path::new(value).is_dir();
    if exists { Ok(value.to_owned()) } else { Err(format!("{value} is not a folder")) }
}

fn list(value: &str) -> Result<Topologies, String> {
    if value == "all" {
        return Ok(Topology::ALL.to_vec());
    }
    value.split(',').map(|name| name.parse().map_err(|e| format!("{name}: {e}"))).collect()
}

fn range(value: &str) -> Result<(u64, u64), String> {
    let (least, most) = value.split_once('-').ok_or("must be a range, such as 1-30")?;
    let number = |end: &str| end.parse::<u64>().map_err(|error| error.to_string());
    Ok((number(least)?, number(most)?))
}
