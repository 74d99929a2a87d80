//! Prints what it costs to catch up with a backlog.

use std::process::ExitCode;

use crdt::testkit::sim::{Plan, catch_up};

use crate::{Options, report_violation};

/// The options that `crdt-sim backlog` has before those of the user.
const DEFAULTS: &str =
    "--nodes 6 --docs 300 --edits 60 --writers 1 --latency 280-320 --bandwidth 64 --buffer 65536";
/// The options that only a simulation in stages has.
const FOREIGN: [&str; 8] =
    ["--every", "--at-once", "--kill", "--churn", "--faults", "--reach-all", "--csv", "--svg"];

/// Runs the command, or says what is wrong with its arguments.
pub(crate) fn run(args: &[String]) -> Result<ExitCode, String> {
    let mut all: Vec<String> = DEFAULTS.split(' ').map(str::to_owned).collect();
    all.extend_from_slice(args);
    let options = crate::options(&all, &FOREIGN)?;
    Ok(table(&options))
}

fn table(options: &Options) -> ExitCode {
    say!("topology     nodes  seed  deltas/doc       bytes  bytes/content  settle ms");
    for topology in &options.topologies {
        for seed in options.plan.seed..options.plan.seed.saturating_add(options.runs) {
            let plan = Plan { topology: *topology, seed, ..options.plan.clone() };
            let cost = match catch_up(&plan, options.line, options.backlog) {
                Ok(cost) => cost,
                Err(broken) => return report_violation(&plan, &broken),
            };
            say!(
                "{:<11} {:>6} {seed:>5} {:>11.3} {:>11} {:>14.3} {:>10}",
                topology.name(),
                plan.nodes,
                cost.deltas_per_doc,
                cost.bytes,
                cost.bytes_over_content,
                cost.settled_ms,
            );
        }
    }
    ExitCode::SUCCESS
}
