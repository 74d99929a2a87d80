//! Compares this library with others on the same work in one run.

mod alloc;
mod board;
mod goals;
mod growth;
mod instructions;
mod kept;
mod measure;
mod plot;
mod process;
mod random;
mod report;
mod rows;
mod run;
mod session;
mod structures;
mod text;
mod types;
mod workload;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{Parser, Subcommand};

const ABOUT: &str = "Compares this library with its peers on the same work, in one run.

First, every peer does everything once, on all cores. This finds the peers that are far behind, measures what is exact
(sizes, live memory), and saves states and messages as files. Then every peer that may be the best in a row runs that
part several more times, each time in its own process, in turn with the others and with nothing else running. The time
is the processor time of that process. Every peer must end with the right text; one that does not is listed, not timed.

Writes tables (*.md), all figures (*.csv) and plots (*.svg).";

const EXAMPLES: &str = "Examples:
  crdt-bench text --traces ../traces             all text rows, on these traces and on generated histories
  crdt-bench text --only yrs --only crdt         two peers
  crdt-bench text --only branches-random --limit 900   repeat one work that takes some peers long
  crdt-bench text --traces ../traces --only rustcode --only crdt --runs 1   one peer on one trace, quickly
  crdt-bench text --traces ../traces --only rustcode --only crdt --instructions --out /tmp/results
  crdt-bench structures --only records --only map-set   three works, with all peers
  crdt-bench board --only board-20k --runs 1
  crdt-bench growth --only tree
  crdt-bench all --traces ../traces --out /tmp/results

Traces are files in the format of the public editing-traces, plain or gzipped, sequential or concurrent. Without
--traces, the one that comes with sync-daemon is used.";

#[derive(Parser)]
#[command(about = "Compares this library with its peers", long_about = ABOUT, after_help = EXAMPLES)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Text: editing, messages, merging, loading, size, memory
    Text(Options),
    /// Lists, maps and records: editing, messages, reading, saving, loading
    Structures(Options),
    /// Sets, maps, counters, small documents, trees
    Types(Options),
    /// A board of 20,000 cards, and boards after up to five years of use
    Board(Options),
    /// Everyday operations of this library in documents of size n and 10 n
    Growth(growth::Options),
    /// All comparisons with other libraries: text, structures, types and board
    All(Options),
    /// One peer on one piece of work, for internal use
    #[command(hide = true)]
    Cell(Cell),
}

#[derive(clap::Args, Clone, Debug)]
struct Options {
    /// A folder with editing traces (*.json, *.json.gz)
    #[arg(long, value_name = "DIR")]
    traces: Option<PathBuf>,
    /// The folder for the results
    #[arg(long, value_name = "DIR", default_value = concat!(env!("CARGO_MANIFEST_DIR"), "/results"))]
    out: PathBuf,
    /// Only peers or works whose name contains this; may be repeated. Existing results of other works are kept
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// The number of runs after the first one; the median counts
    #[arg(long, default_value_t = 5)]
    runs: u32,
    /// The time limit for one run of one part; at least 240 s in the first run
    #[arg(long, value_name = "SECONDS", default_value_t = 240)]
    limit: u64,
    /// Count instructions instead of time, for everything within the limit, and write text-instructions.md and .csv;
    /// needs valgrind
    #[arg(long)]
    instructions: bool,
}

impl Options {
    fn limit(&self) -> Duration {
        Duration::from_secs(self.limit)
    }
}

#[derive(clap::Args, Debug)]
struct Cell {
    family: String,
    peer: String,
    work: String,
    part: String,
    kept: PathBuf,
    own: PathBuf,
    #[arg(long)]
    first: bool,
}

fn main() -> ExitCode {
    let result = match Cli::parse().command {
        Command::Text(options) => run::all(&["text"], &options),
        Command::Structures(options) => run::all(&["structures"], &options),
        Command::Types(options) => run::all(&["types"], &options),
        Command::Board(options) => run::all(&["board"], &options),
        Command::Growth(options) => growth::run(&options),
        Command::All(options) => run::all(&["text", "structures", "types", "board"], &options),
        Command::Cell(cell) => run::cell(&cell),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}
