//! The `fuzz_crdt!` macro, and the test function that it calls.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::engine::Engine;
use super::exhaustive::Scope;
use super::kit::Kit;
use super::model::Model;
use super::play::Play;
use super::schedule::Schedule;
use super::story::{Counterexample, ReplayError};
use super::{files, isolate};

/// The default number of random schedules.
const SCHEDULES: u64 = 2_000;
/// The maximum number of states in the exhaustive search that precedes them.
const STATES: u64 = 20_000;
/// The same for running replicas, which are slow to copy.
const RUNNING_STATES: u64 = 200;

/// Runs the test that `fuzz_crdt!` defines. `name` is the name of the test. The files of a failure go to
/// `dir/target/crdt-fuzz`, unless `CRDT_FUZZ_OUT` or `CARGO_TARGET_DIR` is set. The failures there are tried first.
///
/// # Panics
/// Panics with a diagram of the counterexample if a law fails. Also panics if neither of the first two
/// commands changes the view, since the exhaustive search would then test nothing, if the random schedules
/// never reach a [situation](super::reach), and if an environment variable or a saved failure is invalid.
pub fn test<T: Model + 'static>(kit: &Kit<T>, name: &str, dir: &str) {
    run(kit.engine().clone(), name, dir);
}

#[allow(clippy::panic)] // A test fails by panicking.
fn run(mut kit: Engine, name: &str, dir: &str) {
    if let Some(steps) = var("CRDT_FUZZ_STEPS") {
        let steps =
            Schedule::parse_steps("CRDT_FUZZ_STEPS", &steps).unwrap_or_else(|error| panic!("{error}"));
        kit.plan.steps = Some(steps);
    }
    kit.faces.observer = var(isolate::JOURNAL).map(|path| isolate::journal_writer(path.into()));
    let is_child = kit.faces.observer.is_some();
    let kit = &kit;
    let target = var("CARGO_TARGET_DIR").map_or_else(|| Path::new(dir).join("target"), PathBuf::from);
    let out = var("CRDT_FUZZ_OUT").map_or_else(|| target.join("crdt-fuzz"), |out| Path::new(dir).join(out));
    let (seed, schedules) = (number("CRDT_FUZZ_SEED", 1), number("CRDT_FUZZ", SCHEDULES));
    // The test harness names tests without their crate.
    let test = name.split_once("::").map_or(name, |(_, test)| test);
    let patience = Duration::from_secs(number("CRDT_FUZZ_ISOLATE", 0));
    let mut crash = None;
    if !is_child && !patience.is_zero() {
        crash =
            isolate::find_crash(kit, test, &out, patience).unwrap_or_else(|error| panic!("{name}: {error}"));
    }
    let failure = match var("CRDT_FUZZ_REPLAY") {
        _ if crash.is_some() => crash,
        Some(file) => replay(kit, &file),
        None => {
            let saved = files::retry(kit, name, &out).unwrap_or_else(|error| panic!("{error}"));
            // The exhaustive search has no current schedule that could be blamed for a crash.
            let can_exhaust = patience.is_zero() && kit.faces.is_deterministic;
            let small = || if can_exhaust { search_small(kit, name) } else { None };
            saved.or_else(small).or_else(|| search(kit, name, seed, schedules))
        }
    };
    if let Some(failure) = failure.filter(|_| !is_child) {
        let failure = if number("CRDT_FUZZ_INTERNALS", 0) > 0 { failure.with_internals() } else { *failure };
        let again = |file: &Path| format!("CRDT_FUZZ_REPLAY={} cargo test -- --exact {test}", file.display());
        let files = files::write(&failure, name, Some(&kit.source()), &out, again);
        panic!("\n{name}: {failure}{files}");
    }
}

fn var(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

#[allow(clippy::panic)] // A test fails by panicking.
fn number(name: &str, default: u64) -> u64 {
    var(name).map_or(default, |n| n.parse().unwrap_or_else(|_| panic!("{name} must be a number, not {n}")))
}

fn search_small(kit: &Engine, name: &str) -> Option<Box<Counterexample>> {
    let most = if kit.plan.is_running { RUNNING_STATES } else { STATES };
    let (small, _) = kit.exhaust(Scope::new(2, 2, 2), &mut |states| states < most);
    assert!(
        small.edits > 0 || small.failure.is_some(),
        "{name}: neither of the first two commands changes the view; make Model::command return a simple edit when every pick is 0"
    );
    small.failure
}

fn search(kit: &Engine, name: &str, seed: u64, schedules: u64) -> Option<Box<Counterexample>> {
    let report = kit.run_while(seed, &mut |report| report.schedules < schedules);
    assert!(report.passed() || report.failure.is_some() || schedules == 0, "\n{name}: {report}");
    if report.failure.is_none() {
        println!("{name}: {report}");
    }
    report.failure
}

#[allow(clippy::panic)] // A test fails by panicking.
fn replay(kit: &Engine, file: &str) -> Option<Box<Counterexample>> {
    let text = crdt_input::read_file(file).unwrap_or_else(|error| panic!("cannot read {file}: {error}"));
    match kit.replay(&text) {
        Ok(()) => None,
        Err(ReplayError::Failed(failure)) => Some(failure),
        Err(error) => panic!("{file}: {error}"),
    }
}
