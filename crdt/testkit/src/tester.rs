//! The `fuzz_crdt!` macro, and the test function that it calls.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use super::exhaustive::Scope;
use super::kit::{Kit, ReplayError};
use super::model::Model;
use super::story::Story;

/// The default number of random schedules.
const SCHEDULES: u64 = 2_000;
/// The maximum number of states in each exhaustive search that precedes them.
const STATES: u64 = 20_000;

/// Runs the test that `fuzz_crdt!` defines. `name` is the name of the test. The files of
/// a failure go to `dir/target/crdt-fuzz`, or to `crdt-fuzz` in `CARGO_TARGET_DIR` if that is set.
///
/// # Panics
/// Panics with a diagram of the counterexample if a law fails. Also panics if neither of the first two
/// commands changes the view, since the exhaustive search would then test nothing, if the random schedules
/// never reach a [situation](super::reach), and if an environment variable is invalid.
#[allow(clippy::panic)] // A test fails by panicking.
pub fn test<T: Model + 'static>(kit: &Kit<T>, name: &str, dir: &str) {
    let var = |name| std::env::var(name).ok();
    let number = |name, usual| {
        let said =
            |n: String| n.parse::<u64>().unwrap_or_else(|_| panic!("{name} must be a number, not {n}"));
        var(name).map_or(usual, said)
    };
    let (seed, schedules) = (number("CRDT_FUZZ_SEED", 1), number("CRDT_FUZZ", SCHEDULES));
    let failure = if let Some(file) = var("CRDT_FUZZ_REPLAY") {
        replay(kit, &file)
    } else {
        let mut changes = 0;
        let small = (1..=2).find_map(|edits| {
            let done = kit.exhaustive_while(Scope::new(2, edits, 2), |states| states < STATES);
            changes += done.edits;
            done.failure
        });
        assert!(
            changes > 0 || small.is_some(),
            "{name}: neither of the first two commands changes the view; make Model::command return a simple edit when every pick is 0"
        );
        small.or_else(|| {
            let report = kit.run(seed, schedules);
            assert!(report.passed() || report.failure.is_some() || schedules == 0, "\n{name}: {report}");
            report.failure
        })
    };
    if let Some(failure) = failure {
        let dir = var("CARGO_TARGET_DIR").map_or_else(|| Path::new(dir).join("target"), PathBuf::from);
        // The test harness names tests without their crate.
        let test = name.split_once("::").map_or(name, |(_, test)| test);
        let again = |file: &Path| format!("CRDT_FUZZ_REPLAY={} cargo test -- --exact {test}", file.display());
        let files = write(&failure, name, Some(&kit.source()), &dir.join("crdt-fuzz"), again);
        panic!("\n{name}: {failure}{files}");
    }
}

#[allow(clippy::panic)] // A test fails by panicking.
fn replay<T: Model + 'static>(kit: &Kit<T>, file: &str) -> Option<Box<Story>> {
    let text = std::fs::read_to_string(file).unwrap_or_else(|error| panic!("cannot read {file}: {error}"));
    match kit.replay(&text) {
        Ok(()) => None,
        Err(ReplayError::Failed(failure)) => Some(failure),
        Err(error) => panic!("{file}: {error}"),
    }
}

/// Writes the diagram, the HTML page, the replay and a regression test into `dir`, and returns a message with
/// their paths. `source` is the expression that builds the kit, without which there is no test, and
/// `again` formats the replay command.
pub(super) fn write(
    failure: &Story,
    name: &str,
    source: Option<&str>,
    dir: &Path,
    again: impl Fn(&Path) -> String,
) -> String {
    let stem: String = name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();
    let law = failure.outcome();
    let path = |ending: &str| dir.join(format!("{stem}-{law}.{ending}"));
    let short = name.rsplit("::").next().unwrap_or(name);
    let mut files = vec![
        (path("svg"), failure.svg()),
        (path("html"), failure.html(name)),
        (path("replay"), format!("# {name}: {}\n{}\n", law, failure.replay())),
    ];
    files.extend(source.map(|source| (path("rs"), failure.regression_test(short, source))));
    let written = std::fs::create_dir_all(dir)
        .and_then(|()| files.iter().try_for_each(|(path, content)| std::fs::write(path, content)));
    let mut said = String::new();
    match written {
        Err(error) => drop(writeln!(said, "(no files: cannot write to {}: {error})", dir.display())),
        Ok(()) => {
            let _ = writeln!(said, "picture: {} (and .html)", path("svg").display());
            let _ = writeln!(said, "again:   {}", again(&path("replay")));
            if source.is_some() {
                let _ = writeln!(said, "keep it: {} is a regression test", path("rs").display());
            }
        }
    }
    said
}
