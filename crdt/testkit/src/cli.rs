//! The command line of `crdt-fuzz`, which works with any list of types.

mod hunt;
mod options;
mod output;

use std::io::{IsTerminal as _, Write as _};
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use super::files;
use super::report::Report;
use super::schedule::Choices;
use super::story::{Counterexample, ReplayError};
use super::subject::Subject;
use super::time::now;
use hunt::Hunt;
use options::{HELP, Options};
use output::{clear, print_search, print_summary, progress, quoted, say};

/// The default number of random schedules, for simulated replicas and for a live system.
const SCHEDULES: u64 = 10_000;
const LIVE_SCHEDULES: u64 = 30;
/// The exit status that shells report for a program that a closed pipe has ended.
const CLOSED_PIPE: u8 = 141;

/// Why a command has no result.
enum Stop {
    Error(String),
    ClosedPipe,
}

impl<T: Into<String>> From<T> for Stop {
    fn from(error: T) -> Self {
        Stop::Error(error.into())
    }
}

/// Ends the work if nobody would see its result.
fn check_reader() -> Result<(), Stop> {
    if output::is_closed() { Err(Stop::ClosedPipe) } else { Ok(()) }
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
    Cli::new(subjects).run(&Vec::from_iter(std::env::args().skip(1)))
}

/// The command line of [`cli`], for a program that adds commands of its own.
#[derive(Clone, Copy)]
pub struct Cli<'a> {
    subjects: &'a [Subject],
    more_help: &'a str,
    replay_command: Option<&'a dyn Fn(&Path) -> String>,
}

impl std::fmt::Debug for Cli<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cli").field("subjects", &self.subjects).finish_non_exhaustive()
    }
}

impl<'a> Cli<'a> {
    /// Creates the command line for these types.
    pub fn new(subjects: &'a [Subject]) -> Self {
        Cli { subjects, more_help: "", replay_command: None }
    }

    /// Adds lines to the list of commands in the help.
    pub fn more_help(self, lines: &'a str) -> Self {
        Cli { more_help: lines, ..self }
    }

    /// Sets how the command that replays a file is formatted, for types that are not written in Rust. A failure then
    /// leaves no Rust test behind.
    pub fn replay_command(self, format: &'a dyn Fn(&Path) -> String) -> Self {
        Cli { replay_command: Some(format), ..self }
    }

    /// Runs a command. `args` does not include the name of the program.
    pub fn run(self, args: &[String]) -> ExitCode {
        let wants_help = args.iter().any(|arg| arg == "--help" || arg == "-h");
        let Some((command, args)) = args.split_first().filter(|_| !wants_help) else {
            say!("{}", HELP.replacen("\nNAME is", &format!("{}\nNAME is", self.more_help), 1).trim_end());
            return if args.is_empty() { ExitCode::from(2) } else { ExitCode::SUCCESS };
        };
        let parsed = options::parse(args).map_err(|error| Stop::Error(error.to_string()));
        let result = parsed.and_then(|options| match command.as_str() {
            "list" => Ok(list(self.subjects, options.json)),
            "fuzz" => fuzz(self, &options),
            _ if options.keeps_going => Err("--keep-going and --known are options of fuzz".into()),
            "exhaust" => exhaust(self, &options),
            "replay" => replay(self.subjects, &options),
            "draw" => draw(self, &options),
            other => Err(format!("unknown command {other}").into()),
        });
        match result {
            Ok(true) => ExitCode::SUCCESS,
            Ok(false) => ExitCode::from(1),
            Err(Stop::ClosedPipe) => ExitCode::from(CLOSED_PIPE),
            Err(Stop::Error(error)) => {
                let _ = writeln!(std::io::stderr(), "crdt-fuzz: {error}; see crdt-fuzz --help");
                ExitCode::from(2)
            }
        }
    }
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
            say!("{{\"name\":{},\"about\":{},\"wrong\":{wrong}}}", quoted(name), quoted(about));
        } else {
            say!("{name:widest$}  {}{about}", if wrong { "WRONG: " } else { "" });
        }
    }
    true
}

fn fuzz(cli: Cli<'_>, options: &Options) -> Result<bool, Stop> {
    let all = chosen(cli.subjects, &options.names)?;
    let (mut good, mut found) = (true, Vec::new());
    let wrong = all.iter().filter(|subject| subject.is_wrong()).count();
    let known = options.known.as_deref().map(hunt::read_known).transpose()?.unwrap_or_default();
    for subject in all {
        check_reader()?;
        let no_steps = "a live system takes the length of its schedules from its option `steps`";
        let resized = options.steps.map(|most| subject.with_steps(most).ok_or(no_steps)).transpose()?;
        let subject = resized.as_ref().unwrap_or(subject);
        if options.keeps_going || subject.kit().has_control() {
            good &= Hunt::new(cli, subject, options, &known).run()? != subject.is_wrong();
            continue;
        }
        let start = now();
        // A type with a known bug tests the kit's search, which a saved failure would skip.
        let saved = match subject.is_wrong() || options.fresh {
            true => None,
            false => files::retry(subject.kit(), subject.name(), &options.out)?,
        };
        let report = match saved {
            Some(failure) => Report { schedules: 1, failure: Some(failure), ..Report::default() },
            None => run_random(subject, options.seed, schedule_limit(subject, options), start, options),
        };
        let took = start.elapsed();
        clear(options);
        good &= report.failure.is_some() == subject.is_wrong();
        good &= report.passed() || report.failure.is_some() || options.allow_unreached;
        print_summary(subject, &report, took, options);
        if let Some(failure) = &report.failure {
            report_failure(cli, subject, failure, options)?;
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

fn schedule_limit(subject: &Subject, options: &Options) -> u64 {
    let default = if subject.kit().is_live() { LIVE_SCHEDULES } else { SCHEDULES };
    options.schedules.unwrap_or(if options.time.is_some() { u64::MAX } else { default })
}

fn run_random(subject: &Subject, seed: u64, limit: u64, start: Instant, options: &Options) -> Report {
    let mut shown = start;
    subject.run_on(options.threads, seed, limit, &mut |report| {
        let time = now();
        if time.duration_since(shown) > Duration::from_millis(500) {
            shown = time;
            progress(subject, report, time.duration_since(start), options);
        }
        options.time.is_none_or(|most| time.duration_since(start) < most)
    })
}

/// Prints a failure and writes its files. A known bug is printed only if its type was named, because the
/// gallery has many.
fn report_failure(
    cli: Cli<'_>,
    subject: &Subject,
    failure: &Counterexample,
    options: &Options,
) -> Result<(), String> {
    let failure = &options.styled(failure.clone());
    let is_asked_for = !subject.is_wrong() || options.names.iter().any(|name| name == subject.name());
    if is_asked_for && !options.json {
        say!("\n{failure}");
    }
    std::fs::create_dir_all(&options.out).map_err(|error| format!("{}: {error}", options.out.display()))?;
    let files = write_files(cli, subject, failure, options);
    if is_asked_for && !options.json {
        let known_as = failure.identity().filter(|_| options.keeps_going);
        say!("{files}{}", known_as.map_or_else(String::new, |identity| format!("known as: {identity}\n")));
    }
    Ok(())
}

/// Writes the files of a run. Returns a message with their paths and the command that replays it.
fn write_files(cli: Cli<'_>, subject: &Subject, story: &Counterexample, options: &Options) -> String {
    if let Some(again) = cli.replay_command {
        return files::write(story, subject.name(), None, &options.out, again);
    }
    let program = std::env::args().next().unwrap_or_else(|| "crdt-fuzz".into());
    let again = |file: &Path| format!("{program} replay {} {}", subject.name(), file.display());
    files::write(story, subject.name(), Some(&subject.kit().source()), &options.out, again)
}

fn exhaust(cli: Cli<'_>, options: &Options) -> Result<bool, Stop> {
    let mut good = true;
    for subject in chosen(cli.subjects, &options.names)? {
        check_reader()?;
        let (start, mut shown) = (now(), 0);
        let (done, coverage) = subject.exhaust(options.scope, &mut |states| {
            if states >= shown + 100_000 && !options.quiet && std::io::stderr().is_terminal() {
                shown = states;
                let _ = write!(std::io::stderr(), "\r\x1b[K{}: {states} states", subject.name());
            }
            options.time.is_none_or(|most| start.elapsed() < most)
        });
        clear(options);
        print_search(subject, &done, &coverage, start.elapsed(), options);
        good &= (done.edits > 0 || done.failure.is_some()) && done.failure.is_some() == subject.is_wrong();
        if let Some(failure) = &done.failure {
            report_failure(cli, subject, failure, options)?;
        }
    }
    Ok(good)
}

fn read(file: &str) -> Result<String, String> {
    let text = if file == "-" { crdt_input::read(std::io::stdin()) } else { crdt_input::read_file(file) };
    text.map_err(|error| format!("{file}: {error}"))
}

fn replay(subjects: &[Subject], options: &Options) -> Result<bool, Stop> {
    let [name, file] = &options.names[..] else { return Err("replay needs a type name and a file".into()) };
    let (subject, text) = (find(subjects, name)?, read(file)?);
    match subject.replay(&text) {
        Ok(()) => {
            files::warn_if_outdated(subject.kit(), &text, Path::new(file));
            say!("{name}: every law holds");
            Ok(true)
        }
        Err(ReplayError::Text(error)) => Err(format!("{file}: {error}").into()),
        Err(ReplayError::Failed(failure)) => {
            say!("{}", options.styled(*failure));
            Ok(false)
        }
    }
}

fn draw(cli: Cli<'_>, options: &Options) -> Result<bool, Stop> {
    let (name, file) = match &options.names[..] {
        [name] => (name, None),
        [name, file] => (name, Some(file)),
        _ => return Err("draw needs a type name and, optionally, a file".into()),
    };
    let subject = find(cli.subjects, name)?;
    let (schedule, choices) = match file {
        Some(file) => super::story::parse(&read(file)?).map_err(|error| format!("{file}: {error}"))?,
        None => (subject.kit().example(options.seed), Choices::WithPalette),
    };
    let drawn = options.styled(subject.kit().draw(schedule, choices));
    say!("{drawn}");
    say!("{}", write_files(cli, subject, &drawn, options).trim_end());
    Ok(true)
}
