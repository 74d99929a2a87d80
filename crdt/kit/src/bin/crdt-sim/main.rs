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
mod reconcile;

use std::fmt::Write as _;
use std::io::Write as _;
use std::process::ExitCode;

use bars::Group;
use crdt::testkit::Situations;
use crdt::testkit::sim::{Backlog, Line, Plan, Report, SITUATIONS, Stage, Topology, Violation, run_over};

const HELP: &str = "\
Simulates networks of sync nodes in virtual time, with latency, load, partitions, crashes and restores
from backups. Checks that the nodes converge, and measures what each edit costs.

Usage: crdt-sim [OPTIONS]
           Simulate one network for each topology and seed
       crdt-sim backlog [OPTIONS] [--holders N] [--stale]
           Measure a catch-up without faults. The first N nodes [default: 1] hold --docs documents of
           --edits edits each, which the others lack, or with --stale have in an earlier version.
           The defaults are --nodes 6 --docs 300 --edits 60 --writers 1 --latency 280-320
           --bandwidth 64 --buffer 65536
       crdt-sim mesh [OPTIONS]
           Let nodes join through one seed and choose their own links. Kill the seed and --kill percent
           of the others [default: 33], split the rest in two, restart them, and end the partition
       crdt-sim gossip [FOLDER]
           Compare the cost of an edit with flooding and Plumtree on many topologies. Writes
           gossip.md, gossip.csv and two plots to FOLDER [default: bench/results]
       crdt-sim reconcile [FOLDER] [N...]
           Measure the cost for two nodes with N documents to find which ones differ [default: 1000
           10000 100000 1000000]. With FOLDER, also writes reconcile.md, .csv and .svg there

Options:
  --topology LIST   Comma-separated list of line, ring, star, tree, mesh, grid, random, regular-4,
                    regular-6 and scale-free; or all [default: ring,tree,random,scale-free]
  --nodes N         Number of nodes [default: 1000]
  --writers N       Number of nodes that write [default: 10]
  --edits N         Edits to measure in each stage [default: 20]
  --every MS        Virtual time between batches of edits [default: 1000]
  --at-once N       Edits in each batch [default: 1]
  --docs N          Number of documents [default: 1]
  --narrow PERCENT  Nodes that replicate only a random half of the documents [default: 0]
  --kill PERCENT    Nodes that are stopped permanently [default: 10]
  --churn S         Length of the stage in which a link fails every second [default: 10]
  --faults N        Number of broken or silent links, crashes, partitions and restores [default: 20]
  --latency A-B     Minimum and maximum latency of a link, in milliseconds [default: 1-30]
  --bandwidth KBIT  Bandwidth of each direction of a link, in kbit/s [default: 100000]
  --buffer BYTES    Bytes that a link takes before it can send them, as a socket does [default: none]
  --processors N    Processors that all nodes share; 0 gives each node its own [default: 0]
  --service US      Time to process one message, in microseconds [default: 20]
  --seed N          Seed for all random choices; the same seed gives the same run [default: 1]
  --runs N          Number of consecutive seeds to run [default: 1]
  --reach-all       Fail if the runs together miss one of the situations listed after the table
  --csv FILE        Also write the table as CSV
  --svg FILE        Also plot frames/least as SVG
  --quiet           Do not show progress on standard error
  --help            Print this help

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
  2  Invalid arguments, or a file could not be written
";

struct Options {
    plan: Plan,
    line: Line,
    backlog: Backlog,
    topologies: Vec<Topology>,
    runs: u64,
    csv: Option<String>,
    svg: Option<String>,
    quiet: bool,
    reach_all: bool,
}

/// A run in which every guarantee held.
struct Row {
    plan: Plan,
    report: Report,
}

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    if args.iter().any(|a| a == "--help" || a == "-h") {
        say!("{}", HELP.trim_end());
        return ExitCode::SUCCESS;
    }
    if let Some((first, rest)) = args.split_first()
        && ["reconcile", "gossip"].contains(&first.as_str())
    {
        let usual = ["bench/results".to_owned()];
        let rest = if first == "gossip" && rest.is_empty() { &usual } else { rest };
        // Check the folder now, rather than after minutes of simulation.
        let is_size = |argument: &str| first == "reconcile" && argument.parse::<usize>().is_ok();
        if let Some(wrong) = rest.iter().find(|a| !is_size(a) && !std::path::Path::new(a).is_dir()) {
            eprintln!("crdt-sim: {wrong} is not a folder; see crdt-sim --help");
            return ExitCode::from(2);
        }
        return match rest {
            [folder, ..] if first == "gossip" => gossip::table(folder),
            sizes => reconcile::table(sizes),
        };
    }
    let status = match args.split_first() {
        Some((first, rest)) if first == "backlog" => backlog::run(rest),
        Some((first, rest)) if first == "mesh" => mesh::run(rest),
        _ => options(&args, &["--holders", "--stale"]).map(|options| simulate(&options)),
    };
    match status {
        Ok(status) => status,
        Err(wrong) => {
            eprintln!("crdt-sim: {wrong}; see crdt-sim --help");
            ExitCode::from(2)
        }
    }
}

/// Parses the options, and refuses the `foreign` ones, which belong to another command.
fn options(args: &[String], foreign: &[&str]) -> Result<Options, String> {
    let plan = Plan { nodes: 1_000, ..Plan::default() };
    let topologies = vec![Topology::Ring, Topology::Tree, Topology::Random, Topology::ScaleFree];
    let mut options = Options {
        plan,
        line: Line::default(),
        backlog: Backlog::default(),
        topologies,
        runs: 1,
        csv: None,
        svg: None,
        quiet: false,
        reach_all: false,
    };
    let mut args = args.iter();
    while let Some(name) = args.next() {
        if foreign.contains(&name.as_str()) {
            return Err(format!("{name} does not apply to this command"));
        }
        if name == "--stale" {
            options.backlog = options.backlog.stale();
            continue;
        }
        if name == "--quiet" || name == "--reach-all" {
            *(if name == "--quiet" { &mut options.quiet } else { &mut options.reach_all }) = true;
            continue;
        }
        let value = args.next().ok_or_else(|| format!("option {name} is unknown or needs a value"))?;
        let plan = &mut options.plan;
        match name.as_str() {
            "--topology" if value == "all" => options.topologies = Topology::ALL.to_vec(),
            "--topology" => options.topologies = list(value)?,
            "--nodes" => plan.nodes = number(name, value, 2)?,
            "--writers" => plan.writers = number(name, value, 1)?,
            "--edits" => plan.edits = number(name, value, 1)?,
            "--every" => plan.every_ms = number(name, value, 0)? as u64,
            "--at-once" => plan.at_once = number(name, value, 1)?,
            "--churn" => plan.churn_s = number(name, value, 0)? as u64,
            "--latency" => plan.latency_ms = range(name, value)?,
            "--bandwidth" => options.line = options.line.with_bandwidth(number(name, value, 1)? as u64),
            "--buffer" => options.line = options.line.with_buffer(number(name, value, 0)? as u64),
            "--holders" => options.backlog = options.backlog.held_by(number(name, value, 1)?),
            "--processors" => plan.processors = number(name, value, 0)?,
            "--service" => plan.service_us = number(name, value, 0)? as u64,
            "--docs" => plan.docs = number(name, value, 1)?,
            "--narrow" => plan.narrow_percent = number(name, value, 0)?,
            "--kill" => plan.kill_percent = number(name, value, 0)?,
            "--faults" => plan.faults = number(name, value, 0)?,
            "--seed" => plan.seed = number(name, value, 0)? as u64,
            "--runs" => options.runs = number(name, value, 1)? as u64,
            "--csv" => options.csv = Some(value.clone()),
            "--svg" => options.svg = Some(value.clone()),
            _ => return Err(format!("unknown option {name}")),
        }
    }
    Ok(options)
}

fn list(value: &str) -> Result<Vec<Topology>, String> {
    value.split(',').map(|name| name.parse().map_err(|e| format!("{name}: {e}"))).collect()
}

fn number(name: &str, value: &str, least: usize) -> Result<usize, String> {
    let n: usize = value.parse().map_err(|_| format!("{name} must be a number, not {value}"))?;
    if n < least { Err(format!("{name} must be at least {least}")) } else { Ok(n) }
}

fn range(name: &str, value: &str) -> Result<(u64, u64), String> {
    let (least, most) =
        value.split_once('-').ok_or_else(|| format!("{name} must be a range, such as 1-30"))?;
    Ok((number(name, least, 0)? as u64, number(name, most, 0)? as u64))
}

fn simulate(options: &Options) -> ExitCode {
    say!("{}", heading());
    let (mut rows, mut situations) = (Vec::new(), Situations::new(SITUATIONS));
    for topology in &options.topologies {
        for seed in options.plan.seed..options.plan.seed.saturating_add(options.runs) {
            let plan = Plan { topology: *topology, seed, ..options.plan.clone() };
            let report =
                situations.observe(|| run_over(&plan, options.line, |stage| progress(options, &plan, stage)));
            match report {
                Ok(report) => {
                    say!("{}", lines(&plan, &report));
                    rows.push(Row { plan, report });
                }
                Err(broken) => return report_violation(&plan, &broken),
            }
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
    if !options.quiet {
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
