//! Prints how nodes that choose their own links get over deaths and a partition.

use std::process::ExitCode;

use crdt_sim::network::{Healing, Plan, self_heal};

use crate::options::Network;

#[derive(clap::Args)]
pub(crate) struct Options {
    /// Nodes that are killed with the seed
    #[arg(long, value_name = "PERCENT", default_value_t = 33)]
    kill: usize,
    #[command(flatten)]
    network: Network,
}

pub(crate) fn table(options: &Options) -> ExitCode {
    say!(" nodes  seed  stage      settle ms  most links    dials");
    for plan in options.network.plans() {
        let Plan { nodes, seed, .. } = plan;
        let stages = match self_heal(&Plan { kill_percent: options.kill, ..plan }) {
            Ok(stages) => stages,
            Err(broken) => {
                eprintln!("BROKEN mesh of {nodes} seed {seed}: {broken}");
                return ExitCode::FAILURE;
            }
        };
        for Healing { stage, settled_ms, most_links, dials, .. } in stages {
            say!("{nodes:>6} {seed:>5}  {stage:<9} {settled_ms:>10} {most_links:>11} {dials:>8}");
        }
    }
    ExitCode::SUCCESS
}
