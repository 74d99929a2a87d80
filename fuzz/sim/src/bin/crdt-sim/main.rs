//! `crdt-sim` simulates networks of sync nodes, and reports their cost or the guarantee that they violated.

/// Prints a line. The program ends quietly if a reader such as `head` has closed the pipe; `println!` would panic.
macro_rules! say {
    ($($what:tt)*) => {
        if std::io::Write::write_fmt(&mut std::io::stdout(), format_args!("{}\n", format_args!($($what)*))).is_err() {
            std::process::exit(141);
        }
    };
}

mod backlog;
mod bars;
mod gossip;
mod mesh;
mod options;
mod reconcile;

use std::fmt::Write as _;
use std::io::Write as _;
use std::process::ExitCode;

use bars::Group;
use clap::{CommandFactory, Parser, Subcommand};
use crdt_sim::network::{Plan, Report, SITUATIONS, Stage, Violation, run_over};
use crdt_testkit::Situations;
use options::{WiredNetwork, at_least, folder};

const LEGEND: &str = "\
Columns:
  frames/least      Content frames per edit, divided by the minimum of one for each other node
  copies            Times that a node received each event; 1 means no duplicates
  control           Control frames per edit
  hops              Links that an edit crossed to reach a node
  mean, p99         Latency from the writer to another node, in milliseconds
  stretch           Latency divided by the latency of the shortest path
  delivered         Fraction of expected deliveries that happened
  settle ms         Virtual time from the last fault until all nodes converged
  lost              Edits that were lost with the only nodes that held them, out of all edits
  deltas/doc        Deltas sent for each document of a backlog and each node that lacked it
  bytes/content     Bytes of all messages, divided by the size of the events that the nodes lacked

Exit status:
  0  Every guarantee held
  1  A guarantee was violated; the seed is printed. Or a situation was missed, with --reach-all
  2  Invalid arguments, or a file could not be written";

/// Simulates networks of sync nodes in virtual time, with latency, load, partitions, crashes and restores
/// from backups. Checks that the nodes converge, and measures what each edit costs. Without a command, it
/// simulates one network for each topology and seed.
#[derive(Parser)]
#[command(name = "crdt-sim", after_help = LEGEND, disable_help_subcommand = true)]
#[command(args_override_self = true, args_conflicts_with_subcommands = true)]
struct Options {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    network: WiredNetwork,
    /// Virtual time between batches of edits
    #[arg(long, value_name = "MS", default_value_t = 1000)]
    every: u64,
    /// Edits in each batch
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = at_least::<1>)]
    at_once: usize,
    /// Nodes that are stopped permanently
    #[arg(long, value_name = "PERCENT", default_value_t = 10)]
    kill: usize,
    /// Length of the stage in which a link fails every second
    #[arg(long, value_name = "S", default_value_t = 10)]
    churn: u64,
    /// Number of broken or silent links, crashes, partitions and restores
    #[arg(long, value_name = "N", default_value_t = 20)]
    faults: usize,
    /// Fail if the runs together miss one of the situations listed after the table
    #[arg(long)]
    reach_all: bool,
    /// Also write the table as CSV
    #[arg(long, value_name = "FILE", allow_hyphen_values = true)]
    csv: Option<String>,
    /// Also plot frames/least as SVG
    #[arg(long, value_name = "FILE", allow_hyphen_values = true)]
    svg: Option<String>,
}

#[derive(Subcommand)]
enum Command {
    /// Measure a catch-up without faults. The first nodes hold documents that the others lack
    #[command(after_help = LEGEND)]
    Backlog(backlog::Options),
    /// Let nodes join through one seed and choose their own links. Kill the seed and some of the others,
    /// split the rest in two, restart them, and end the partition
    Mesh(mesh::Options),
    /// Compare the cost of an edit with flooding and Plumtree on many topologies
    Gossip {
        /// Where to write gossip.md, gossip.csv and two plots; only the first folder is used
        #[arg(default_value = "bench/results", value_parser = folder, allow_hyphen_values = true)]
        folders: Vec<String>,
    },
    /// Measure the cost for two nodes with N documents to find which ones differ
    Reconcile(reconcile::Options),
}

/// A run in which every guarantee held.
struct Row {
    plan: Plan,
    report: Report,
}

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    // A request for help wins even over a wrong argument before it, at which clap would stop.
    if args.iter().any(|a| a == "--help" || a == "-h") {
        let mut program = Options::command();
        program.build();
        let mut command = program.find_subcommand(&args[0]).unwrap_or(&program).clone();
        say!("{}", command.render_help().to_string().trim_end());
        return ExitCode::SUCCESS;
    }
    let options = Options::parse();
    match &options.command {
        None => simulate(&options),
        Some(Command::Backlog(options)) => backlog::table(options),
        Some(Command::Mesh(options)) => mesh::table(options),
        Some(Command::Gossip { folders }) => gossip::table(&folders[0]),
        Some(Command::Reconcile(options)) => reconcile::table(options),
    }
}

fn simulate(options: &Options) -> ExitCode {
    say!("{}", heading());
    let mut rows = Vec::new();
    let mut situations = Situations::new(SITUATIONS);
    let line = options.network.line();
    for plan in options.network.plans() {
        let plan = Plan {
            every_ms: options.every,
            at_once: options.at_once,
            kill_percent: options.kill,
            churn_s: options.churn,
            faults: options.faults,
            ..plan
        };
        let report = situations.observe(|| run_over(&plan, line, |stage| progress(options, &plan, stage)));
        match report {
            Ok(report) => {
                say!("{}", lines(&plan, &report));
                rows.push(Row { plan, report });
            }
            Err(broken) => return report_violation(&plan, &broken),
        }
    }
    say!("\nRuns that reached each situation:\n{}", situations.to_string().trim_end());
    let files = [(&options.csv, csv(&rows)), (&options.svg, svg(&rows))];
    let files = files.into_iter().filter_map(|(file, text)| file.clone().map(|file| (file, text)));
    let status = write_files(files);
    if options.reach_all && situations.unreached().next().is_some() { ExitCode::FAILURE } else { status }
}

fn report_violation(plan: &Plan, broken: &Violation) -> ExitCode {
    eprintln!("\nBROKEN {} of {} seed {}: {broken}", plan.topology.name(), plan.nodes, plan.seed);
    ExitCode::FAILURE
}

/// Writes the files, and returns a failure code at the first error.
fn write_files(files: impl IntoIterator<Item = (String, String)>) -> ExitCode {
    for (file, text) in files {
        if let Err(error) = std::fs::write(&file, text) {
            eprintln!("crdt-sim: {file}: {error}");
            return ExitCode::from(2);
        }
    }
    ExitCode::SUCCESS
}

fn progress(options: &Options, plan: &Plan, stage: &str) {
    if !options.network.is_quiet() {
        let mut out = std::io::stderr();
        // Progress output is optional, so write errors are ignored.
        let _ = write!(
            out,
            "\r{} of {}, seed {}: {stage}          \r",
            plan.topology.name(),
            plan.nodes,
            plan.seed
        );
        let _ = out.flush();
    }
}

fn heading() -> String {
    format!(
        "{:<11} {:>6} {:>6} {:>5}  {:<6} {:>12} {:>7} {:>8} {:>11} {:>6} {:>7} {:>7} {:>8} {:>9}  {:>9}  lost",
        "topology",
        "nodes",
        "links",
        "seed",
        "stage",
        "frames/least",
        "copies",
        "control",
        "bytes/edit",
        "hops",
        "mean",
        "p99",
        "stretch",
        "delivered",
        "settle ms"
    )
}

/// Formats one table row for each stage.
fn lines(plan: &Plan, report: &Report) -> String {
    let mut out = String::new();
    for (name, stage) in stages(report) {
        let end = if name == "calm" {
            format!("  {:>9}  {}/{}", report.settled_ms, report.lost, report.edits)
        } else {
            "\n".to_owned()
        };
        let _ = write!(
            out,
            "{:<11} {:>6} {:>6} {:>5}  {name:<6} {:>12.4} {:>7.4} {:>8.1} {:>11.0} {:>6.1} {:>7.1} {:>7.1} {:>8.3} {:>9.4}{end}",
            plan.topology.name(),
            plan.nodes,
            report.links,
            plan.seed,
            ratio(stage),
            stage.copies,
            stage.control_per_edit,
            stage.bytes_per_edit,
            stage.hops,
            stage.mean_ms,
            stage.p99_ms,
            stage.stretch,
            stage.delivered,
        );
    }
    out
}

/// Returns the stages in which edits are measured. The churn stage is omitted if it had no edits.
fn stages(report: &Report) -> impl Iterator<Item = (&'static str, &Stage)> {
    let all = [
        ("quiet", &report.quiet),
        ("churn", &report.churn),
        ("killed", &report.killed),
        ("calm", &report.calm),
    ];
    all.into_iter().filter(|(name, stage)| *name != "churn" || stage.edits > 0)
}

fn ratio(stage: &Stage) -> f64 {
    if stage.least_frames > 0.0 { stage.frames_per_edit / stage.least_frames } else { 1.0 }
}

fn csv(rows: &[Row]) -> String {
    let mut out = String::from(
        "topology,nodes,links,seed,stage,frames_per_edit,least_frames,copies,control_per_edit,bytes_per_edit,delivered,hops,mean_ms,p99_ms,max_ms,stretch,settled_ms,lost,edits\n",
    );
    for Row { plan, report } in rows {
        for (name, s) in stages(report) {
            let _ = writeln!(
                out,
                "{},{},{},{},{name},{},{},{},{},{},{},{},{},{},{},{},{},{},{}",
                plan.topology.name(),
                plan.nodes,
                report.links,
                plan.seed,
                s.frames_per_edit,
                s.least_frames,
                s.copies,
                s.control_per_edit,
                s.bytes_per_edit,
                s.delivered,
                s.hops,
                s.mean_ms,
                s.p99_ms,
                s.max_ms,
                s.stretch,
                report.settled_ms,
                report.lost,
                report.edits
            );
        }
    }
    out
}

/// Plots the content frames relative to the minimum, for each run and stage.
fn svg(rows: &[Row]) -> String {
    let groups = rows.iter().map(|Row { plan, report }| Group {
        names: [plan.topology.name().to_owned(), plan.nodes.to_string()],
        bars: [&report.quiet, &report.churn, &report.killed, &report.calm]
            .map(|s| (s.edits > 0).then(|| ratio(s)))
            .to_vec(),
    });
    bars::svg(
        "content frames per edit / least possible",
        &["quiet", "links fail", "after the kill", "after all faults"],
        &groups.collect::<Vec<_>>(),
    )
}
