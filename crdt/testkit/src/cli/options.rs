//! The options of the command line.

use std::path::PathBuf;
use std::time::Duration;

use lexopt::Arg::{Long, Value};
use lexopt::{Error, Parser, ValueExt as _};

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

pub(super) fn parse(args: &[String]) -> Result<Options, Error> {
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
    let mut parser = Parser::from_args(args);
    while let Some(arg) = parser.next()? {
        match arg {
            Value(name) => options.names.push(name.string()?),
            Long("json") => options.json = true,
            Long("fresh") => options.fresh = true,
            Long("keep-going") => options.keeps_going = true,
            Long("internals") => options.internals = true,
            Long("quiet") => options.quiet = true,
            Long("allow-unreached") => options.allow_unreached = true,
            Long("schedules") => options.schedules = Some(number(&mut parser, "--schedules")?),
            Long("steps") => {
                options.steps = Some(Schedule::parse_steps("--steps", &parser.value()?.string()?)?)
            }
            Long("seed") => options.seed = number(&mut parser, "--seed")?,
            Long("threads") => options.threads = small(&mut parser, "--threads", 255)?.into(),
            Long("for") => options.time = Some(crdt_input::duration(&parser.value()?.string()?)?),
            Long("replicas") => options.scope.replicas = small(&mut parser, "--replicas", 8)?.max(2),
            Long("edits") => edits = Some(small(&mut parser, "--edits", 8)?),
            Long("total") => options.scope.total = small(&mut parser, "--total", 64)?,
            Long("commands") => options.scope.commands = small(&mut parser, "--commands", 255)?,
            Long("out") => options.out = parser.value()?.into(),
            Long("known") => options.known = Some(parser.value()?.into()),
            other => return Err(other.unexpected()),
        }
    }
    options.keeps_going |= options.known.is_some();
    let total = Some(options.scope.total).filter(|total| *total < u8::MAX);
    options.scope.edits = edits.or(total.map(|total| total.min(8))).unwrap_or(options.scope.edits);
    Ok(options)
}

fn number(parser: &mut Parser, name: &str) -> Result<u64, Error> {
    let value = parser.value()?.string()?;
    value.parse().map_err(|_| format!("{name} must be a number, not {value}").into())
}

fn small(parser: &mut Parser, name: &str, most: u8) -> Result<u8, Error> {
    let number = u8::try_from(number(parser, name)?).ok().filter(|number| (1..=most).contains(number));
    number.ok_or_else(|| format!("{name} must be between 1 and {most}").into())
}
