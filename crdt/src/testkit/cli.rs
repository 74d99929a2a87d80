//! The command line of `crdt-fuzz`, which works with any list of types.

use std::fmt::Write as _;
use std::io::{IsTerminal as _, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use super::exhaustive::Scope;
use super::kit::{ReplayError, Report};
use super::story::Story;
use super::subject::Subject;

/// Prints a line and ignores errors. `println!` would panic when a reader such as `head` closes the pipe.
macro_rules! say {
    ($($what:tt)*) => {
        let _ = writeln!(std::io::stdout(), $($what)*);
    };
}

const HELP: &str = "\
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
  --json          Print one line of JSON for each type
  --quiet         Do not show progress on standard error
  --help          Print this help

Options for fuzz:
  --schedules N   Schedules for each type [default: 10000, or unlimited with --for]
  --seed N        Seed for the schedules; the same seed gives the same run [default: 1]
  --threads N     Worker threads; the result does not depend on them [default: one per processor]

Options for exhaust:
  --replicas N    Number of replicas [default: 2]
  --edits N       Maximum edits by each replica [default: 3]
  --total N       Maximum edits in total, divided among the replicas in every way
  --commands N    Number of different commands to try [default: 2]

Exit status:
  0  Every type behaved as expected
  1  A law failed, a known bug was not found, or no edit in `exhaust` changed anything
  2  Invalid arguments, or a file could not be read or written
";

/// The parsed arguments.
struct Options {
    names: Vec<String>,
    schedules: Option<u64>,
    time: Option<Duration>,
    seed: u64,
    threads: usize,
    scope: Scope,
    out: PathBuf,
    json: bool,
    quiet: bool,
}

/// Runs the `crdt-fuzz` command line on these types. Use it to build the same program for your own types:
///
/// ```no_run
/// # use crdt::replica::Replica;
/// # use crdt::set::AwSet;
/// # type Cart = Replica<AwSet<u8>>;
/// use crdt::testkit::{Kit, Subject, cli};
///
/// fn main() -> std::process::ExitCode {
///     cli(&[Subject::new("cart", "a shopping cart", Kit::<Cart>::new().deltas())])
/// }
/// ```
pub fn cli(subjects: &[Subject]) -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let Some((command, args)) =
        args.split_first().filter(|_| !args.iter().any(|a| a == "--help" || a == "-h"))
    else {
        say!("{}", HELP.trim_end());
        return if args.is_empty() { ExitCode::from(2) } else { ExitCode::SUCCESS };
    };
    let result = options(args).and_then(|options| match command.as_str() {
        "list" => Ok(list(subjects, options.json)),
        "fuzz" => fuzz(subjects, &options),
        "exhaust" => exhaust(subjects, &options),
        "replay" => replay(subjects, &options),
        "draw" => draw(subjects, &options),
        other => Err(format!("unknown command {other}")),
    });
    match result {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(wrong) => {
            eprintln!("crdt-fuzz: {wrong}; see crdt-fuzz --help");
            ExitCode::from(2)
        }
    }
}

fn options(args: &[String]) -> Result<Options, String> {
    let mut options = Options {
        names: Vec::new(),
        schedules: None,
        time: None,
        seed: 1,
        threads: std::thread::available_parallelism().map_or(1, usize::from),
        scope: Scope::new(2, 3, 2),
        out: PathBuf::from("target/crdt-fuzz"),
        json: false,
        quiet: false,
    };
    let mut args = args.iter();
    while let Some(name) = args.next() {
        match name.as_str() {
            "--json" => options.json = true,
            "--quiet" => options.quiet = true,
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
                    "--seed" => options.seed = number()?,
                    "--threads" => options.threads = small(255)?.into(),
                    "--for" => options.time = Some(duration(value)?),
                    "--replicas" => options.scope.replicas = small(8)?.max(2),
                    "--edits" => options.scope.edits = small(8)?,
                    "--total" => options.scope.total = small(64)?,
                    "--commands" => options.scope.commands = small(255)?,
                    "--out" => options.out = value.into(),
                    _ => return Err(format!("unknown option {name}")),
                }
            }
        }
    }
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

fn find<'a>(subjects: &'a [Subject], name: &str) -> Result<&'a Subject, String> {
    subjects.iter().find(|subject| subject.name() == name).ok_or_else(|| {
        let near =
            subjects.iter().map(Subject::name).find(|known| known.contains(name) || name.contains(known));
        near.map_or_else(
            || format!("unknown type {name}"),
            |near| format!("unknown type {name} (did you mean {near}?)"),
        )
    })
}

fn chosen<'a>(subjects: &'a [Subject], names: &[String]) -> Result<Vec<&'a Subject>, String> {
    if names.is_empty() {
        return Ok(subjects.iter().filter(|subject| !subject.is_wrong()).collect());
    }
    let mut all = Vec::new();
    for name in names {
        match name.as_str() {
            "all" => all.extend(subjects),
            "gallery" => all.extend(subjects.iter().filter(|subject| subject.is_wrong())),
            name => all.push(find(subjects, name)?),
        }
    }
    Ok(all)
}

fn list(subjects: &[Subject], json: bool) -> bool {
    let widest = subjects.iter().map(|subject| subject.name().len()).max().unwrap_or(0);
    for subject in subjects {
        let (name, about, wrong) = (subject.name(), subject.about(), subject.is_wrong());
        if json {
            say!("{{\"name\":\"{name}\",\"about\":{about:?},\"wrong\":{wrong}}}");
        } else {
            say!("{name:widest$}  {}{about}", if wrong { "WRONG: " } else { "" });
        }
    }
    true
}

/// Reads the clock, for progress and time limits. Nothing else in this crate does.
#[allow(clippy::disallowed_methods)] // The schedules themselves use only virtual time.
fn now() -> Instant {
    Instant::now()
}

fn fuzz(subjects: &[Subject], options: &Options) -> Result<bool, String> {
    let all = chosen(subjects, &options.names)?;
    let limit = options.schedules.unwrap_or(if options.time.is_some() { u64::MAX } else { 10_000 });
    let (mut good, mut found) = (true, Vec::new());
    let wrong = all.iter().filter(|subject| subject.is_wrong()).count();
    for subject in all {
        let start = now();
        let mut shown = start;
        let report = subject.run_on(options.threads, options.seed, limit, &mut |report| {
            let time = now();
            if time.duration_since(shown) > Duration::from_millis(500) {
                shown = time;
                progress(subject, report, time.duration_since(start), options);
            }
            options.time.is_none_or(|most| time.duration_since(start) < most)
        });
        let took = start.elapsed();
        clear(options);
        good &= report.failure.is_some() == subject.is_wrong();
        print_summary(subject, &report, took, options);
        if let Some(failure) = &report.failure {
            report_failure(subject, failure, options)?;
            if subject.is_wrong() {
                found.push((failure.schedule().steps.len(), report.schedules));
            }
        }
    }
    found.sort_unstable();
    if let Some((median, _)) = found.get(found.len() / 2).filter(|_| wrong > 1 && !options.json) {
        let most = found.iter().map(|(_, schedules)| schedules).max().unwrap_or(&0);
        say!(
            "{} of {wrong} wrong types found, each within {most} schedules, shrunk to a median of {median} steps",
            found.len()
        );
    }
    Ok(good)
}

fn progress(subject: &Subject, report: &Report, took: Duration, options: &Options) {
    if options.quiet || !std::io::stderr().is_terminal() {
        return;
    }
    let faults = report.steps().filter(|(kind, n)| *n > 0 && *kind > super::Kind::Sync).count();
    let laws: u64 = report.laws().map(|(_, n)| n).sum();
    eprint!(
        "\r\x1b[K{}: {} schedules, {:.0}/s, {laws} checks of laws, {faults} kinds of fault",
        subject.name(),
        report.schedules,
        report.schedules as f64 / took.as_secs_f64().max(1e-9)
    );
    let _ = std::io::stderr().flush();
}

fn clear(options: &Options) {
    if !options.quiet && std::io::stderr().is_terminal() {
        eprint!("\r\x1b[K");
    }
}

/// Prints the summary line for one type.
fn print_summary(subject: &Subject, report: &Report, took: Duration, options: &Options) {
    let name = subject.name();
    let (n, seconds) = (report.schedules, took.as_secs_f64().max(1e-9));
    let failure = report.failure.as_deref();
    let outcome = failure.map_or("ok", Story::outcome);
    if !options.json {
        let shrunk = failure.map_or_else(String::new, |failure| {
            format!(", {} steps shrunk to {}", failure.found_with(), failure.schedule().steps.len())
        });
        say!(
            "{name:24} {outcome:14} {n:>9} schedules {seconds:>8.2} s {:>9.0}/s{shrunk}",
            n as f64 / seconds
        );
        return;
    }
    let mut line =
        format!("{{\"name\":\"{name}\",\"outcome\":\"{outcome}\",\"schedules\":{n},\"seconds\":{seconds:.3}");
    let counted = |all: Vec<(&'static str, u64)>| {
        all.iter().map(|(name, n)| format!("\"{name}\":{n}")).collect::<Vec<_>>().join(",")
    };
    let steps = counted(report.steps().map(|(kind, n)| (kind.name(), n)).collect());
    let laws = counted(report.laws().map(|(law, n)| (law.name(), n)).collect());
    let _ = write!(line, ",\"steps\":{{{steps}}},\"laws\":{{{laws}}}");
    say!("{line}{}}}", found(failure));
}

/// Returns the JSON fields that describe a failure, if there is one.
fn found(failure: Option<&Story>) -> String {
    failure.map_or_else(String::new, |failure| {
        let (from, to) = (failure.found_with(), failure.schedule().steps.len());
        format!(",\"found_with\":{from},\"shrunk_to\":{to},\"replay\":\"{}\"", failure.replay())
    })
}

/// Prints a failure and writes its files. A known bug is printed only if its type was named, because the
/// gallery has many.
fn report_failure(subject: &Subject, failure: &Story, options: &Options) -> Result<(), String> {
    let is_asked_for = !subject.is_wrong() || options.names.iter().any(|name| name == subject.name());
    if is_asked_for && !options.json {
        say!("\n{failure}");
    }
    std::fs::create_dir_all(&options.out).map_err(|error| format!("{}: {error}", options.out.display()))?;
    let files = write_files(subject, failure, options);
    if is_asked_for && !options.json {
        say!("{files}");
    }
    Ok(())
}

/// Writes the files of a run. Returns a message with their paths and the command that replays it.
fn write_files(subject: &Subject, story: &Story, options: &Options) -> String {
    let program = std::env::args().next().unwrap_or_else(|| "crdt-fuzz".into());
    let again = |file: &Path| format!("{program} replay {} {}", subject.name(), file.display());
    super::tester::write(story, subject.name(), &subject.source(), &options.out, again)
}

fn exhaust(subjects: &[Subject], options: &Options) -> Result<bool, String> {
    let mut good = true;
    let Scope { replicas, edits, total, commands } = options.scope;
    let total = total.min(replicas * edits);
    for subject in chosen(subjects, &options.names)? {
        let (start, mut said) = (now(), 0);
        let done = subject.exhaustive_while(options.scope, &mut |states| {
            if states >= said + 100_000 && !options.quiet && std::io::stderr().is_terminal() {
                said = states;
                eprint!("\r\x1b[K{}: {states} states", subject.name());
            }
            options.time.is_none_or(|most| start.elapsed() < most)
        });
        clear(options);
        let (seconds, n, states) = (start.elapsed().as_secs_f64(), done.schedules, done.states);
        let cut = options.time.is_some_and(|most| done.failure.is_none() && start.elapsed() >= most);
        let idle = if done.edits == 0 { "no-edits" } else { "ok" };
        let outcome = done.failure.as_deref().map_or(idle, Story::outcome);
        let name = subject.name();
        if options.json {
            say!(
                "{{\"name\":\"{name}\",\"outcome\":\"{outcome}\",\"schedules\":{n},\"states\":{states},\
                 \"seconds\":{seconds:.3},\"replicas\":{replicas},\"edits\":{edits},\"total\":{total},\
                 \"commands\":{commands},\"whole\":{}{}}}",
                !cut && done.failure.is_none(),
                found(done.failure.as_deref())
            );
        } else {
            let how_much = if cut { "(time limit reached) part of" } else { "all of" };
            say!(
                "{name:24} {outcome:14} {n:>9} schedules {states:>10} states {seconds:>8.2} s, {how_much} {}",
                options.scope
            );
        }
        good &= outcome != "no-edits" && done.failure.is_some() == subject.is_wrong();
        if let Some(failure) = &done.failure {
            report_failure(subject, failure, options)?;
        }
    }
    Ok(good)
}

fn read(file: &str) -> Result<String, String> {
    let mut text = String::new();
    let read = match file {
        "-" => std::io::stdin().read_to_string(&mut text).map(|_| ()),
        file => std::fs::read_to_string(file).map(|read| text = read),
    };
    read.map_err(|error| format!("{file}: {error}")).map(|()| text)
}

fn replay(subjects: &[Subject], options: &Options) -> Result<bool, String> {
    let [name, file] = &options.names[..] else { return Err("replay needs a type name and a file".into()) };
    match find(subjects, name)?.replay(&read(file)?) {
        Ok(()) => {
            say!("{name}: every law holds");
            Ok(true)
        }
        Err(ReplayError::Text(error)) => Err(format!("{file}: {error}")),
        Err(ReplayError::Failed(failure)) => {
            say!("{failure}");
            Ok(false)
        }
    }
}

fn draw(subjects: &[Subject], options: &Options) -> Result<bool, String> {
    let (name, file) = match &options.names[..] {
        [name] => (name, None),
        [name, file] => (name, Some(file)),
        _ => return Err("draw needs a type name and, optionally, a file".into()),
    };
    let subject = find(subjects, name)?;
    let schedule = match file {
        Some(file) => super::story::parse(&read(file)?).map_err(|error| format!("{file}: {error}"))?,
        None => subject.example(options.seed),
    };
    let drawn = subject.draw(schedule);
    say!("{drawn}");
    say!("{}", write_files(subject, &drawn, options).trim_end());
    Ok(true)
}
