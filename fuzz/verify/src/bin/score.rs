//! The track record: how much was tried, and how much of it failed. One command, one table.

use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use clap::Parser;
use crdt::testkit::{Scope, Subject};
use crdt_kit::{scenarios, subjects, types};
use crdt_sim::network::{self, Plan, Topology};
use serde_json::Value;
use verify::record::{Record, Row, bar};

/// Most of what is played is small states that are made, compared and dropped.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const DETAILS: &str = "\
A run adds to the record in its folder and goes on with seeds that the record has not seen, so the bars can be reached in
several runs: 10,000,000 histories of each type, as many networks, 1,000,000 of each scenario, 5,000,000 power cuts, 100,000 clusters.

histories    schedules of edits, exchanges and faults on each type of the library, against every law of the kit
scenarios    the same on values that are large, forget, are watched, undone or damaged, or report conflicts
exhaustive   every schedule of small scopes: 2 or 3 replicas, edits, commands, every order, duplicates; counted are the
             states in which all laws were checked
networks     networks of sync nodes in virtual time, with faults; all must agree at the end
power-cuts   the store on a disk that loses power in the middle of a write, opened again
model        states of small networks explored by the model checker (gossip-model), and how many networks it explored to
             the end; then it looks for two planted mistakes, however long that takes, which is not in the table
clusters     whole daemons in simulated time, with faults (daemon-sim)

Exit code: 0 nothing failed, 1 something did, 2 wrong usage.";

/// Plays everything that can be played by chance or exhaustively, each for a while, and says what came of it.
#[derive(Parser)]
#[command(after_help = DETAILS)]
struct Options {
    /// The rows to play; by default, all
    #[arg(value_name = "ROW", value_parser = ROWS.map(|(name, _)| name))]
    rows: Vec<String>,
    /// Time for each row, type, and network of the model
    #[arg(long, value_name = "SECONDS", default_value = "10", value_parser = verify::seconds)]
    each: Duration,
    /// Play until the record has so many of each; by default, until its bar
    #[arg(long, value_name = "N")]
    most: Option<u64>,
    /// The first seed
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Limit the first three rows to this type, as `crdt-fuzz list` names it; repeat it for more
    #[arg(long = "type", value_name = "NAME", value_parser = type_name)]
    types: Vec<String>,
    /// The folder of the record: score.md and score.json
    #[arg(long, value_name = "DIR", default_value = ".")]
    out: PathBuf,
    #[arg(skip)]
    record: Mutex<Record>,
}

impl Options {
    /// How many cases of a row the record has, and how many more are wanted.
    fn share(&self, what: &str, of: &str) -> (u64, u64) {
        let passed = self.record.lock().unwrap().passed(what, of);
        (passed, self.most.or(bar(what)).unwrap_or(u64::MAX).saturating_sub(passed))
    }

    /// Shows what a run came to, and adds it to the record at once.
    fn note(&self, row: Row) {
        if row.count == 0 && row.failures.is_empty() {
            return;
        }
        eprint!("{}", row.line());
        let mut record = self.record.lock().unwrap();
        record.add(row);
        if let Err(error) = record.write(&self.out) {
            eprintln!("error: {error}");
            std::process::exit(2);
        }
    }
}

fn type_name(name: &str) -> Result<String, &'static str> {
    let is_known = subjects().iter().any(|subject| subject.name() == name);
    if is_known { Ok(name.to_owned()) } else { Err("no such type; `crdt-fuzz list` has them") }
}

type Run = fn(&Options);

const ROWS: [(&str, Run); 7] = [
    ("histories", |options| by_chance(options, "histories", types)),
    ("scenarios", |options| by_chance(options, "scenarios", scenarios)),
    ("exhaustive", exhaustive),
    ("networks", networks),
    ("power-cuts", power_cuts),
    ("model", model),
    ("clusters", clusters),
];

fn main() -> ExitCode {
    let mut options = Options::parse();
    match Record::read(&options.out) {
        Ok(record) => options.record = Mutex::new(record),
        Err(error) => {
            eprintln!("error: {error}");
            return ExitCode::from(2);
        }
    }
    for (name, run) in ROWS {
        if options.rows.is_empty() || options.rows.iter().any(|row| row == name) {
            eprintln!("{name} …");
            run(&options);
        }
    }
    let record = options.record.into_inner().unwrap();
    print!("{}", record.table());
    ExitCode::from(u8::from(record.has_failed()))
}

fn row(what: &str, of: &str, count: u64, took: Duration, failures: Vec<String>) -> Row {
    Row { what: what.to_owned(), of: of.to_owned(), whole: String::new(), count, took, failures }
}

/// Does numbered work on all processors until the time or the numbers are over; the failures, in order of number.
fn spread(
    most: u64,
    time: Duration,
    work: impl Fn(u64) -> Result<(), String> + Sync,
) -> (u64, Duration, Vec<String>) {
    let (next, stop, failures) = (AtomicU64::new(0), AtomicBool::new(false), Mutex::new(Vec::new()));
    let started = Instant::now();
    let done = AtomicU64::new(0);
    let one = || {
        while !stop.load(Ordering::Relaxed) && started.elapsed() < time {
            let n = next.fetch_add(1, Ordering::Relaxed);
            if n >= most {
                return;
            }
            done.fetch_add(1, Ordering::Relaxed);
            let said = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| work(n)));
            let said = said.unwrap_or_else(|panic| {
                Err(panic.downcast::<String>().map_or_else(|_| "it panicked".to_owned(), |said| *said))
            });
            if let Err(failure) = said {
                stop.store(true, Ordering::Relaxed);
                failures.lock().unwrap().push((n, failure));
            }
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(one))));
    let mut failures = failures.into_inner().unwrap();
    failures.sort();
    (done.into_inner(), started.elapsed(), failures.into_iter().map(|(_, failure)| failure).collect())
}

/// For each subject, or those that are asked for, a row; the subjects are spread over the processors.
fn by_type(options: &Options, subjects: fn() -> Vec<Subject>, work: impl Fn(&Subject) -> Row + Sync) {
    let next = AtomicUsize::new(0);
    let one = || {
        let subjects = subjects();
        while let Some(subject) = subjects.get(next.fetch_add(1, Ordering::Relaxed)) {
            let asked = options.types.is_empty() || options.types.iter().any(|name| name == subject.name());
            if asked {
                options.note(work(subject));
            }
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(one))));
}

fn by_chance(options: &Options, what: &str, subjects: fn() -> Vec<Subject>) {
    by_type(options, subjects, |subject| {
        let (passed, wanted) = options.share(what, subject.name());
        let started = Instant::now();
        let report = subject.run_while(options.seed.wrapping_add(passed), &mut |report| {
            report.schedules < wanted && (report.schedules % 64 != 0 || started.elapsed() < options.each)
        });
        let failures = report.failure.iter().map(|story| format!("{}: {story}", subject.name())).collect();
        row(what, subject.name(), report.schedules, started.elapsed(), failures)
    });
}

/// The scopes of a type, each larger than the one before.
const SCOPES: [Scope; 8] = [
    Scope::new(2, 2, 4),
    Scope::new(3, 1, 4),
    Scope::new(2, 3, 1),
    Scope::shared(3, 4, 2),
    Scope::new(3, 2, 1),
    Scope::new(2, 3, 2),
    Scope::new(3, 2, 2),
    Scope::new(2, 4, 2),
];

fn brief(Scope { replicas, edits, total, commands }: Scope) -> String {
    format!("{replicas}{}{edits} of {commands}", if total == edits { " sharing " } else { "×" })
}

fn exhaustive(options: &Options) {
    let most = options.most.unwrap_or(u64::MAX);
    by_type(options, types, |subject| {
        let started = Instant::now();
        let (mut count, mut edits, mut failures, mut whole) = (0, 0, Vec::new(), Vec::new());
        for scope in SCOPES {
            let more = &mut |states: u64| started.elapsed() < options.each && count + states < most;
            let (done, coverage) = subject.exhaust(scope, more);
            count += done.states;
            edits += done.edits;
            failures.extend(done.failure.iter().map(|story| format!("{}: {story}", subject.name())));
            if !failures.is_empty() || !coverage.is_complete() {
                break;
            }
            whole.extend(coverage.has_every_order().then(|| brief(scope)));
        }
        if edits == 0 && failures.is_empty() {
            failures.push(format!("{}: no edit changed anything", subject.name()));
        }
        Row {
            whole: whole.join(", "),
            ..row("exhaustive", subject.name(), count, started.elapsed(), failures)
        }
    });
}

/// Most networks are small and meet only faults, which is where things go wrong. Some are larger, and a few have quiet
/// stages before.
fn plan(seed: u64) -> Plan {
    let mut rng = fastrand::Rng::with_seed(seed);
    Plan {
        nodes: if rng.u8(..16) == 0 { rng.usize(5..=10) } else { rng.usize(2..=4) },
        topology: Topology::ALL[rng.usize(..Topology::ALL.len())],
        writers: 3,
        edits: if rng.u8(..) == 0 { 2 } else { 0 },
        docs: rng.usize(1..=2),
        narrow_percent: if rng.u8(..4) == 0 { 50 } else { 0 },
        faults: 8,
        seed,
        ..Plan::default()
    }
}

fn networks(options: &Options) {
    let (what, of) = ("networks", "sync nodes, sans I/O");
    let (passed, wanted) = options.share(what, of);
    let (count, took, failures) = spread(wanted, options.each, |n| {
        let plan = plan(options.seed.wrapping_add(passed + n));
        network::run(&plan, |_| ()).map(|_| ()).map_err(|broken| format!("{plan:?}: {broken}"))
    });
    options.note(row(what, of, count, took, failures));
}

fn power_cuts(options: &Options) {
    const AT_ONCE: u64 = 100;
    let (what, of) = ("power-cuts", "the store, opened again after each");
    let (passed, wanted) = options.share(what, of);
    let (count, took, failures) = spread(wanted.div_ceil(AT_ONCE), options.each, |n| {
        sync_daemon::simulation::power_cuts(options.seed.wrapping_add(passed / AT_ONCE + n), AT_ONCE);
        Ok(())
    });
    options.note(row(what, of, count * AT_ONCE, took, failures));
}

/// Another program of this package.
fn other(name: &str, args: &[&str]) -> Result<(String, bool), String> {
    let own = std::env::current_exe().map_err(|error| error.to_string())?;
    let path = own.with_file_name(name);
    let output = Command::new(&path).args(args).output();
    let output = output.map_err(|error| format!("{}: {error}; build all of this package", path.display()))?;
    let said =
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    Ok((said, output.status.success()))
}

/// What another program of this package came to, with its lines of JSON: `key` is what they count.
fn child(what: &str, of: &str, program: &str, args: &[&str], key: &str) -> (Row, Vec<Value>) {
    let started = Instant::now();
    let (said, failures) = match other(program, args) {
        Ok((said, true)) => (said, Vec::new()),
        Ok((said, false)) => (said.clone(), vec![said]),
        Err(error) => (String::new(), vec![error]),
    };
    let lines: Vec<Value> = said.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    let count = lines.iter().filter_map(|line| line[key].as_u64()).sum();
    (row(what, of, count, started.elapsed(), failures), lines)
}

fn model(options: &Options) {
    let time = options.each.as_secs_f64().to_string();
    let of = "states of sync nodes on all connected graphs of up to 4";
    let (row, networks) = child("model", of, "gossip-model", &["--json", "--for", &time], "states");
    let whole = networks.iter().filter(|network| network["outcome"] == "holds").count();
    let whole = format!("{whole} of {} networks", networks.len());
    // Without the planted mistakes, whose states are not counted.
    let seconds = networks.iter().filter_map(|network| network["seconds"].as_f64()).sum();
    options.note(Row { whole, took: Duration::from_secs_f64(seconds), ..row });
}

fn clusters(options: &Options) {
    let (what, of) = ("clusters", "daemons in simulated time");
    let (passed, wanted) = options.share(what, of);
    let time = options.each.as_secs_f64().to_string();
    let seed = options.seed.wrapping_add(passed).to_string();
    let most = wanted.to_string();
    let args = ["--json", "--for", &time, "--seed", &seed, "--seeds", &most];
    options.note(child(what, of, "daemon-sim", &args, "clusters").0);
}
