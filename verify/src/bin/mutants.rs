//! Mutation testing of the library. All mutations are built in at once and switched on one at a time, which takes minutes where a
//! build for each takes hours.

#[path = "../given.rs"]
mod given;
#[path = "../mutants/switches.rs"]
mod switches;
#[path = "../mutants/trial.rs"]
mod trial;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use given::given;
use switches::Mutant;
use trial::Judge;

const HELP: &str = "\
Puts mutations into the code for merging and causality, one at a time, and shows which ones the kit and the tests detect.

Usage: mutants [OPTIONS]

  --schedules N   schedules that the kit runs on each type; 0: none  [3000]
  --no-tests      the kit alone
  --only TEXT     only mutations whose name contains this
  --again FILE    only mutations listed in an earlier table, even if their lines have moved
  --scratch DIR   where to build the changed copy                    [a new directory, removed at the end]
  --out FILE      where to write the table, as Markdown              [standard output]
  --help          show this

The mutations are those that `cargo mutants --list` names (`cargo install --locked cargo-mutants`; .cargo/mutants.toml selects the files).
All of them are built at once, each behind a switch, so that there is one build and not one for each. Mutations that do not
compile are left out, as `cargo mutants` leaves them, and listed: `cargo mutants -F NAME` tries one in its own build.
For each mutation the kit runs its schedules on every type; those that the kit does not detect go to the library's tests.
Exit code: 0 done, 1 the library fails without a mutation, 2 wrong usage.
";

struct Options {
    schedules: u64,
    tests: bool,
    only: String,
    again: Option<PathBuf>,
    scratch: Option<PathBuf>,
    out: Option<PathBuf>,
}

fn options() -> Result<Option<Options>, String> {
    let mut options =
        Options { schedules: 3000, tests: true, only: String::new(), again: None, scratch: None, out: None };
    let mut args = std::env::args().skip(1);
    while let Some(arg) = args.next() {
        let mut value = || args.next().ok_or_else(|| format!("{arg} wants a value"));
        match arg.as_str() {
            "--help" | "-h" => return Ok(None),
            "--schedules" => {
                options.schedules = value()?.parse().map_err(|_| "--schedules wants a number".to_owned())?;
            }
            "--no-tests" => options.tests = false,
            "--only" => options.only = value()?,
            "--again" => options.again = Some(value()?.into()),
            "--scratch" => options.scratch = Some(value()?.into()),
            "--out" => options.out = Some(value()?.into()),
            _ => return Err(format!("{arg} is unknown; see --help")),
        }
    }
    Ok(Some(options))
}

fn main() -> ExitCode {
    let options = match given(options(), HELP) {
        Ok(options) => options,
        Err(end) => return end,
    };
    let scratch = options
        .scratch
        .clone()
        .unwrap_or_else(|| std::env::temp_dir().join(format!("mutants-{}", std::process::id())));
    let done = run(&options, &scratch);
    if options.scratch.is_none() {
        let _ = std::fs::remove_dir_all(&scratch);
    }
    match done {
        Ok(table) => {
            let written = match &options.out {
                Some(file) => std::fs::write(file, &table),
                None => Ok(print!("{table}")),
            };
            written.map_or_else(
                |error| {
                    eprintln!("error: {error}");
                    ExitCode::from(2)
                },
                |()| ExitCode::SUCCESS,
            )
        }
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(1)
        }
    }
}

/// The folder that has `crdt` and `verify`.
fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().map_or_else(PathBuf::new, Path::to_owned)
}

fn run(options: &Options, scratch: &Path) -> Result<String, String> {
    let root = root();
    let listed = Command::new("cargo").args(["mutants", "--list", "--json"]).current_dir(&root).output();
    let listed = listed.map_err(|error| format!("cargo mutants: {error}"))?;
    if !listed.status.success() {
        return Err(format!("cargo mutants --list: {}", String::from_utf8_lossy(&listed.stderr)));
    }
    let mut mutants = Mutant::list(&listed.stdout)?;
    mutants.retain(|mutant| mutant.name.contains(&options.only));
    if let Some(file) = &options.again {
        let table = std::fs::read_to_string(file).map_err(|error| format!("{}: {error}", file.display()))?;
        let listed: BTreeSet<String> =
            table.lines().filter_map(|line| line.strip_prefix("- ")).map(without_line).collect();
        mutants.retain(|mutant| listed.contains(&without_line(&mutant.name)));
    }
    eprintln!("{} mutations; copying and building …", mutants.len());
    switches::copy(&root, scratch)?;

    // The compiler rejects some mutations. Leave them out and try the rest again.
    let mut alone = BTreeSet::new();
    loop {
        let placed = switches::place(&root, scratch, &mutants, &alone)?;
        alone.extend((0..mutants.len()).filter(|n| !placed.contains(n)));
        let refused = switches::check(scratch)?;
        if refused.is_empty() {
            break;
        }
        eprintln!("{} do not compile …", refused.len());
        alone.extend(refused);
    }
    let tried: BTreeSet<usize> = (0..mutants.len()).filter(|n| !alone.contains(n)).collect();
    let mut by_kit = tried.clone();
    if options.schedules > 0 {
        by_kit = Judge::kit(scratch, options.schedules)?.survivors(&by_kit);
    }
    let mut by_all = by_kit.clone();
    if options.tests {
        by_all = Judge::tests(scratch)?.survivors(&by_all);
    }
    Ok(table(&mutants, [&tried, &by_kit, &by_all], &alone))
}

/// The name of a mutation without its line, which may have moved.
fn without_line(name: &str) -> String {
    let (place, what) = name.split_once(": ").unwrap_or((name, ""));
    let file = place.split(':').next().unwrap_or(place);
    format!("{file}: {what}")
}

/// The table, of the mutations that were tried, those that the kit missed, and those that the tests missed too.
fn table(mutants: &[Mutant], left: [&BTreeSet<usize>; 3], alone: &BTreeSet<usize>) -> String {
    let mut out = String::from(
        "| file | mutations | detected by the kit | by the kit or a test |\n|---|---|---|---|\n",
    );
    let files: BTreeSet<&str> = mutants.iter().map(|mutant| mutant.file.as_str()).collect();
    let mut row = |name: &str, of: &dyn Fn(&Mutant) -> bool| {
        let [tried, by_kit, by_all] = left.map(|left| left.iter().filter(|n| of(&mutants[**n])).count());
        let share = |missed: usize| {
            format!("{} ({:.1} %)", tried - missed, 100.0 * (tried - missed) as f64 / tried.max(1) as f64)
        };
        let _ = writeln!(out, "| {name} | {tried} | {} | {} |", share(by_kit), share(by_all));
    };
    for file in files {
        row(file, &|mutant| mutant.file == file);
    }
    row("**all**", &|_| true);
    let [_, by_kit, by_all] = left;
    for (title, which) in [
        ("Detected by tests, not by the kit", &(by_kit - by_all)),
        ("Not detected", by_all),
        ("Do not compile", alone),
    ] {
        let _ = writeln!(out, "\n{title}:\n");
        which.iter().for_each(|n| _ = writeln!(out, "- {}", mutants[*n].name));
    }
    out
}
