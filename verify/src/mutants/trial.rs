//! One mistake switched on: who notices.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::Mutex;
use std::time::Instant;

use serde_json::Value;

/// A command of cargo on the copy, with what a build of the library's tests has on: overflow and assertions are seen.
pub(crate) fn cargo(scratch: &Path, args: &[&str]) -> Result<Output, String> {
    let (command, args) = args.split_first().ok_or("no command")?;
    Command::new("cargo")
        .args([*command, "--release"])
        .args(args)
        .current_dir(scratch)
        .env("CARGO_TARGET_DIR", scratch.join("target"))
        .env("CARGO_PROFILE_RELEASE_OVERFLOW_CHECKS", "true")
        .env("CARGO_PROFILE_RELEASE_DEBUG_ASSERTIONS", "true")
        .env("CARGO_PROFILE_RELEASE_DEBUG", "false")
        .env("RUSTFLAGS", "--cap-lints=allow")
        .stderr(Stdio::inherit())
        .output()
        .map_err(|error| format!("cargo: {error}"))
}

/// The programs that a command of cargo builds.
fn programs(scratch: &Path, args: &[&str]) -> Result<Vec<String>, String> {
    let output = cargo(scratch, &[args, &["--message-format=json"]].concat())?;
    if !output.status.success() {
        return Err(format!("cargo {} fails", args.join(" ")));
    }
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    let messages = said.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    Ok(messages.filter_map(|message| message["executable"].as_str().map(str::to_owned)).collect())
}

/// The tests of the library that a mistake is put before, those first that take the least time.
const TESTS: [&str; 4] = ["portable", "types", "documents", "sync"];

/// A program with its arguments, and how many seconds of the processor it may take.
type Run = (Vec<String>, u64);

/// Programs to run for each mistake, until one notices it.
pub(crate) struct Judge {
    scratch: PathBuf,
    runs: Vec<Run>,
}

impl Judge {
    /// The kit on all types. Most mistakes show in a few schedules of some type, so it plays a few of each first.
    pub(crate) fn kit(scratch: &Path, schedules: u64) -> Result<Judge, String> {
        let kit =
            programs(scratch, &["build", "-p", "crdt-kit", "--no-default-features", "--bin", "crdt-fuzz"])?;
        let kit = kit.first().ok_or("crdt-fuzz was not built")?;
        let listed =
            Command::new(kit).args(["list", "--json"]).output().map_err(|error| error.to_string())?;
        let listed = serde_json::Deserializer::from_slice(&listed.stdout).into_iter::<Value>().flatten();
        let own: Vec<Value> = listed.filter(|subject| subject["wrong"] == false).collect();
        let run = |share: u64, subject: &Value| {
            let (name, schedules) =
                (subject["name"].as_str().unwrap_or_default(), schedules.div_ceil(share).to_string());
            // Its time is that of all its threads, so on many processors a mistake would take too long by itself.
            [kit, "fuzz", name, "--schedules", &schedules, "--threads", "1", "--quiet"]
                .map(str::to_owned)
                .to_vec()
        };
        Judge::new(
            scratch,
            [100, 10, 1].into_iter().flat_map(|share| own.iter().map(move |subject| run(share, subject))),
        )
    }

    /// The unit tests of the mutated crate, and the library's integration tests.
    pub(crate) fn tests(scratch: &Path) -> Result<Judge, String> {
        let mut args = vec!["test", "-p", "crdt-core", "-p", "crdt", "--no-run", "--lib"];
        args.extend(TESTS.iter().flat_map(|test| ["--test", test]));
        let mut tests = programs(scratch, &args)?;
        let place = |program: &String| {
            let name = program.rsplit('/').next().unwrap_or_default();
            TESTS.iter().position(|test| name.rsplit_once('-').is_some_and(|(name, _)| name == *test))
        };
        tests.sort_by_key(place); // the unit tests, which are none of them, first
        Judge::new(scratch, tests.into_iter().map(|program| vec![program]))
    }

    /// Without a mistake nobody notices anything; with one, ten times the time is for ever.
    fn new(scratch: &Path, commands: impl IntoIterator<Item = Vec<String>>) -> Result<Judge, String> {
        let peace = |args: Vec<String>| {
            let started = Instant::now();
            match noticed(scratch, &args, None, 600) {
                true => Err(format!("it fails without a mistake: {}", args.join(" "))),
                false => Ok((args, started.elapsed().as_secs() * 10 + 5)),
            }
        };
        Ok(Judge {
            scratch: scratch.to_owned(),
            runs: commands.into_iter().map(peace).collect::<Result<_, _>>()?,
        })
    }

    /// Tries each mistake, on all processors; returns those that it does not notice.
    pub(crate) fn survivors(&self, mutants: &BTreeSet<usize>) -> BTreeSet<usize> {
        let (queue, started) = (Mutex::new(mutants.iter().enumerate()), Instant::now());
        let next = || queue.lock().ok()?.next();
        let survives = |(at, mutant): (usize, &usize)| {
            if at % 50 == 49 {
                eprintln!("{} of {} in {:.0?}", at + 1, mutants.len(), started.elapsed());
            }
            let notices = |(args, limit): &Run| noticed(&self.scratch, args, Some(*mutant), *limit);
            (!self.runs.iter().any(notices)).then_some(*mutant)
        };
        let one = || std::iter::from_fn(next).filter_map(survives).collect::<Vec<_>>();
        let threads = std::thread::available_parallelism().map_or(1, usize::from);
        std::thread::scope(|scope| {
            let threads: Vec<_> = (0..threads).map(|_| scope.spawn(one)).collect();
            threads.into_iter().flat_map(|thread| thread.join().expect("a trial does not panic")).collect()
        })
    }
}

/// Whether a program fails, or goes on for ever, with a mistake on.
fn noticed(scratch: &Path, args: &[String], mutant: Option<usize>, limit: u64) -> bool {
    let mut command = Command::new("sh");
    // A mistake may take all memory, or all time: of the processor, so that a busy machine changes nothing.
    command.args(["-c", &format!("ulimit -v 4194304; ulimit -t {limit}; exec \"$0\" \"$@\"")]).args(args);
    command.current_dir(scratch.join("crdt")).env("RUST_TEST_THREADS", "1").env("PROPTEST_CASES", "64");
    // What one mistake brought up must not be played to the next.
    command.env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "true");
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    if let Some(mutant) = mutant {
        command.env("MUTANT", mutant.to_string());
    }
    !command.status().is_ok_and(|status| status.success())
}
