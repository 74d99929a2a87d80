//! Prints how nodes that choose their own links get over deaths and a partition.

use std::process::ExitCode;

use crdt::testkit::sim::{Healing, Plan, self_heal};

/// The options that only the other commands have.
const FOREIGN: &str = "--topology --edits --every --at-once --churn --faults --bandwidth --buffer --reach-all \
    --csv --svg --holders --stale";

/// Runs the command, or says what is wrong with its arguments.
pub(crate) fn run(args: &[String]) -> Result<ExitCode, String> {
    let mut all = vec!["--kill".to_owned(), "33".to_owned()];
    all.extend_from_slice(args);
    let options = crate::options(&all, &Vec::from_iter(FOREIGN.split(' ')))?;
    let nodes = options.plan.nodes;
    say!(" nodes  seed  stage      settle ms  most links    dials");
    for seed in options.plan.seed..options.plan.seed.saturating_add(options.runs) {
        let stages = match self_heal(&Plan { seed, ..options.plan.clone() }) {
            Ok(stages) => stages,
            Err(broken) => {
                eprintln!("BROKEN mesh of {nodes} seed {seed}: {broken}");
                return Ok(ExitCode::FAILURE);
            }
        };
        for Healing { stage, settled_ms, most_links, dials, .. } in stages {
            say!("{nodes:>6} {seed:>5}  {stage:<9} {settled_ms:>10} {most_links:>11} {dials:>8}");
        }
    }
    Ok(ExitCode::SUCCESS)
}
