//! Prints what it costs to catch up with a backlog.

use std::process::ExitCode;

use crdt_sim::network::{Backlog, catch_up};

use crate::options::{WiredNetwork, at_least};
use crate::report_violation;

// The defaults are a few sites behind slow lines.
#[derive(clap::Args)]
#[command(
    mut_arg("nodes", |arg| arg.default_value("6")),
    mut_arg("docs", |arg| arg.default_value("300")),
    mut_arg("edits", |arg| arg.default_value("60").help("Edits in each document")),
    mut_arg("writers", |arg| arg.default_value("1")),
    mut_arg("latency", |arg| arg.default_value("280-320")),
    mut_arg("bandwidth", |arg| arg.default_value("64")),
    mut_arg("buffer", |arg| arg.default_value("65536"))
)]
pub(crate) struct Options {
    /// Number of nodes that hold the documents
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = at_least::<1>)]
    holders: usize,
    /// Give the other nodes an earlier version of each document
    #[arg(long)]
    stale: bool,
    #[command(flatten)]
    network: WiredNetwork,
}

pub(crate) fn table(options: &Options) -> ExitCode {
    let mut backlog = Backlog::default().held_by(options.holders);
    if options.stale {
        backlog = backlog.stale();
    }
    say!("topology     nodes  seed  deltas/doc       bytes  bytes/content  settle ms");
    for plan in options.network.plans() {
        let cost = match catch_up(&plan, options.network.line(), backlog) {
            Ok(cost) => cost,
            Err(broken) => return report_violation(&plan, &broken),
        };
        say!(
            "{:<11} {:>6} {:>5} {:>11.3} {:>11} {:>14.3} {:>10}",
            plan.topology.name(),
            plan.nodes,
            plan.seed,
            cost.deltas_per_doc,
            cost.bytes,
            cost.bytes_over_content,
            cost.settled_ms,
        );
    }
    ExitCode::SUCCESS
}
