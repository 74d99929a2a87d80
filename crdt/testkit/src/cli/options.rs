//! The options of the command line.

use std::path::PathBuf;
use std::time::Duration;

use crate::exhaustive::Scope;
use crate::schedule::Schedule;
use crate::story::Counterexample;

pub(super) const HELP: &str = "\
Tests that replicated types converge. Runs schedules of edits, exchanges and faults, and if a law
fails, shrinks the schedule and draws it.

Usage: crdt-fuzz list                        List the types
       crdt-fuzz fuzz [NAME...] [OPTIONS]    Run random schedules
       crdt-fuzz exhaust NAME [OPTIONS]      Run every schedule up to a small size
       crdt-fuzz replay NAME FILE            Run a replay file (- reads standard input)
       crdt-fuzz draw NAME [FILE] [OPTIONS]  Draw a replay file, or a schedule generated from --seed

NAME is a type from `list`, `all` for every type, or `gallery` for the types with known bugs.
Without a name, `fuzz` tests every type that has no known bug.

Options:
  --for TIME      Time limit for each type, such as 30s, 5m or 1h
  --out DIR       Directory for the diagram, replay and test of a failure [default: target/crdt-fuzz]
  --internals     Draw the replicas' internal states, if the type provides them
  --json          Print one line of JSON for each type
  --quiet         Do not show progress on standard error
  --help          Print this help

Options for fuzz:
  --schedules N   Schedules for each type [default: 10000, or unlimited with --for]
  --steps N       The most steps in a schedule, up to 256 [default: the type's own limit]
  --seed N        Seed for the schedules; the same seed gives the same run [default: 1]
  --threads N     Worker threads; the result does not depend on them [default: one per processor]
  --fresh         Do not first try the failures that earlier runs have saved in --out
  --keep-going    Report each distinct failure once, and go on in search of others
  --known FILE    Keep going, and do not fail for the failures that this file lists
  --allow-unreached
                  Do not fail if a situation that the type names was never reached

Options for exhaust:
  --replicas N    Number of replicas [default: 2]
  --edits N       Maximum edits by each replica [default: 3, or the total]
  --total N       Maximum edits in total, divided among the replicas in every way
  --commands N    Number of different commands to try [default: 2]

Exit status:
  0    Every type behaved as expected
  1    A law failed, a situation was never reached, a known bug was not found, or no edit in `exhaust`
       changed anything
  2    Invalid arguments, or a file could not be read or written
  141  Standard output was closed before the work was done
";

/// The parsed arguments.
pub(super) struct Options {
    pub(super) names: Vec<String>,
    pub(super) schedules: Option<u64>,
    pub(super) time: Option<Duration>,
    pub(super) steps: Option<usize>,
    pub(super) seed: u64,
    pub(super) threads: usize,
    pub(super) scope: Scope,
    pub(super) out: PathBuf,
    pub(super) json: bool,
    pub(super) quiet: bool,
    pub(super) allow_unreached: bool,
    pub(super) fresh: bool,
    pub(super) keeps_going: bool,
    pub(super) known: Option<PathBuf>,
    internals: bool,
}

impl Options {
    pub(super) fn styled(&self, story: Counterexample) -> Counterexample {
        if self.internals { story.with_internals() } else { story }
    }
}

pub(super) fn parse(args: &[String]) -> Result<Options, String> {
    let mut options = Options {
        names: Vec::new(),
        schedules: None,
        time: None,
        steps: None,
        seed: 1,
        threads: std::thread::available_parallelism().map_or(1, usize::from),
        scope: Scope::new(2, 3, 2),
        out: PathBuf::from("target/crdt-fuzz"),
        json: false,
        quiet: false,
        allow_unreached: false,
        fresh: false,
        keeps_going: false,
        known: None,
        internals: false,
    };
    let mut edits = None;
    let mut args = args.iter();
    while let Some(name) = args.next() {
        match name.as_str() {
            "--json" => options.json = true,
            "--fresh" => options.fresh = true,
            "--keep-going" => options.keeps_going = true,
            "--internals" => options.internals = true,
            "--quiet" => options.quiet = true,
            "--allow-unreached" => options.allow_unreached = true,
            name if !name.starts_with("--") => options.names.push(name.to_owned()),
            name => {
                let value =
                    args.next().ok_or_else(|| format!("option {name} is unknown or needs a value"))?;
                let number = || value.parse().map_err(|_| format!("{name} must be a number, not {value}"));
                let small = |most| {
                    number().and_then(|n: u64| match u8::try_from(n) {
                        Ok(n) if (1..=most).contains(&n) => Ok(n),
                        _ => Err(format!("{name} must be between 1 and {most}")),
                    })
                };
                match name {
                    "--schedules" => options.schedules = Some(number()?),
                    "--steps" => options.steps = Some(Schedule::parse_steps(name, value)?),
                    "--seed" => options.seed = number()?,
                    "--threads" => options.threads = small(255)?.into(),
                    "--for" => options.time = Some(duration(value)?),
                    "--replicas" => options.scope.replicas = small(8)?.max(2),
                    "--edits" => edits = Some(small(8)?),
                    "--total" => options.scope.total = small(64)?,
                    "--commands" => options.scope.commands = small(255)?,
                    "--out" => options.out = value.into(),
                    "--known" => options.known = Some(value.into()),
                    _ => return Err(format!("unknown option {name}")),
                }
            }
        }
    }
    options.keeps_going |= options.known.is_some();
    let total = Some(options.scope.total).filter(|total| *total < u8::MAX);
    options.scope.edits = edits.or(total.map(|total| total.min(8))).unwrap_or(options.scope.edits);
    Ok(options)
}

fn duration(text: &str) -> Result<Duration, String> {
    let wrong = || format!("invalid duration {text}: use a form such as 30s, 5m or 1h");
    let split = text.find(|c: char| !c.is_ascii_digit()).ok_or_else(wrong)?;
    let n: u64 = text[..split].parse().map_err(|_| wrong())?;
    let unit = match &text[split..] {
        "s" => 1,
        "m" => 60,
        "h" => 3_600,
        _ => return Err(wrong()),
    };
    Ok(Duration::from_secs(n.saturating_mul(unit)))
}
