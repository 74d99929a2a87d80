//! `crdt-fuzz external` with real processes. `.ci/adapters` runs the examples of the adapters with pytest and Node.
#![cfg(unix)]

use std::io::Write;
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_crdt-fuzz");
pub(crate) const ADAPTER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/adapters/python/crdt_fuzz.py");
const TYPES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/external/counters.py");

/// The path of the interpreter. `python3` may be the script of a version manager, which would double the cost of the
/// hundreds of starts in these tests.
static INTERPRETER: LazyLock<Option<String>> = LazyLock::new(|| {
    let output = Command::new("python3").args(["-c", "import sys; print(sys.executable)"]).output().ok()?;
    let path = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| path.trim().to_owned())
});

/// The command that runs the adapter for a class of a file. The adapter needs no installed packages, hence `-S`.
pub(crate) fn adapter_for<'a>(file: &'a str, class: &'a str) -> [&'a str; 5] {
    [INTERPRETER.as_deref().unwrap(), "-S", ADAPTER, file, class]
}

/// Whether Python is installed. If not, this says that the test is left out. `.ci/run` installs it.
pub(crate) fn has_python() -> bool {
    let is_installed = INTERPRETER.is_some();
    if !is_installed {
        // The test harness would hide the output of `eprintln!`.
        let test = std::thread::current().name().unwrap_or_default().to_owned();
        let _ = writeln!(std::io::stderr(), "left out {test}: it needs Python 3.10 or newer");
    }
    is_installed
}

/// A folder in which the program runs.
pub(crate) struct User(TempDir);

impl User {
    pub(crate) fn new() -> Self {
        User(tempfile::tempdir().unwrap())
    }

    pub(crate) fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.0).env("PIDS", "pids").env("PYTHONDONTWRITEBYTECODE", "1");
        command
    }

    pub(crate) fn external(&self, options: &str, target: &[&str]) -> Command {
        let mut command = self.command(PROGRAM);
        command.arg("external").args(options.split_whitespace()).arg("--").args(target);
        command
    }

    fn python(&self, options: &str, class: &str) -> (i32, String, String) {
        run(&mut self.external(options, &adapter_for(TYPES, class)))
    }

    pub(crate) fn write(&self, file: &str, text: &str) {
        std::fs::write(self.0.path().join(file), text).unwrap();
    }

    pub(crate) fn pids(&self) -> Vec<String> {
        let pids = std::fs::read_to_string(self.0.path().join("pids")).unwrap_or_default();
        pids.lines().map(str::to_owned).collect()
    }

    pub(crate) fn assert_nothing_runs(&self) {
        assert!(!self.pids().is_empty());
        for pid in self.pids() {
            let has_ended = || {
                let (_, state, _) = run(Command::new("ps").args(["-o", "stat=", "-p", &pid]));
                state.trim().is_empty() || state.trim().starts_with('Z')
            };
            assert!(eventually(has_ended), "process {pid} is still running");
        }
    }
}

pub(crate) fn run(command: &mut Command) -> (i32, String, String) {
    let output = command.output().unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    (output.status.code().unwrap(), out, err)
}

pub(crate) fn eventually(condition: impl Fn() -> bool) -> bool {
    (0..3_000).any(|_| {
        std::thread::sleep(Duration::from_millis(10));
        condition()
    })
}

#[test]
fn right_types_pass_the_laws_of_their_functions() {
    if !has_python() {
        return;
    }
    let counter =
        ["commutative", "associative", "delta-is-state", "op-is-state", "specification", "invariant"];
    for (class, laws) in [
        ("Counter", &counter[..]),
        ("Encoded", &["round-trip", "equal-bytes"]),
        ("Sum", &["op-is-state"]),
        ("Specified", &["specification"]),
    ] {
        let (status, out, err) = User::new().python("--schedules 100 --json", class);
        assert_eq!(status, 0, "{out}{err}");
        let report: Value = serde_json::from_str(&out).unwrap();
        assert_eq!((&report["name"], &report["schedules"]), (&class.into(), &100.into()));
        assert!(laws.iter().all(|law| report["laws"][law].as_u64() > Some(0)), "{report}");
    }
}

#[test]
fn wrong_types_are_found_shrunk_and_replayed() {
    if !has_python() {
        return;
    }
    for (class, law) in [
        ("DeltaOfOwnCountOnly", "delta-is-state"),
        ("OpsInAnyOrder", "op-is-state"),
        ("KeepsItsIdAfterARestore", "specification"),
        ("CountsOne", "specification"),
        ("SpecifiedCountsOne", "specification"),
        ("SortsCharacters", "specification"),
        ("StaysBelowFive", "invariant"),
        ("Raises", "no-panic"),
        ("EncodedInOrderOfArrival", "equal-bytes"),
        ("Assignment", "commutative"),
    ] {
        let user = User::new();
        let (status, out, err) = user.python("--threads 1", class);
        assert!(status == 1 && out.contains(&format!("law broken: {law}")), "{out}{err}");
        assert!(!out.contains('\x1b') && !out.contains(".rs") && !out.contains("$label"), "{out}");
        let picture = user.0.path().join(format!("target/crdt-fuzz/{class}-{law}.svg"));
        assert!(std::fs::read_to_string(picture).unwrap().starts_with("<svg "));

        let again = out.lines().find_map(|line| line.strip_prefix("again:")).unwrap();
        let (status, replayed, _) = run(user.command("sh").args(["-c", again]));
        let replay = out.lines().find(|line| line.starts_with("replay: ")).unwrap();
        assert!(status == 1 && replayed.contains(replay), "{replayed}");
        assert!(replay.split(' ').count() <= 3 + 6, "it has more than six steps: {out}");
    }
}

#[test]
fn a_saved_failure_is_tried_first() {
    if !has_python() {
        return;
    }
    let user = User::new();
    assert_eq!(user.python("", "StaysBelowFive").0, 1);
    let (status, out, _) = user.python("--schedules 0 --internals", "StaysBelowFive");
    assert!(status == 1 && out.contains("an earlier run has saved this failure in "), "{out}");
    assert!(out.contains("≡ replica=0, counts={0: "), "{out}");
    assert_eq!(user.python("--schedules 0 --fresh", "StaysBelowFive").0, 0);

    let file = user.0.path().join("target/crdt-fuzz/StaysBelowFive-invariant.replay");
    // The same choices meant another edit when this file was saved.
    let saved = std::fs::read_to_string(&file).unwrap();
    let passing = user.0.path().join("target/crdt-fuzz/Counter-invariant.replay");
    for (text, warns) in [(saved.clone(), false), (saved.replace("# edit ", "# edit 7"), true)] {
        std::fs::write(&passing, text).unwrap();
        let (status, _, err) = user.python("--schedules 0", "Counter");
        assert_eq!((status, err.contains("now makes other edits")), (0, warns), "{err}");
    }

    std::fs::write(file, "<<<<<<< HEAD").unwrap();
    let (status, _, err) = user.python("", "StaysBelowFive");
    assert!(status == 2 && err.contains("StaysBelowFive-invariant.replay cannot be read"), "{err}");
}

#[test]
fn an_exception_is_reported_with_its_place() {
    if !has_python() {
        return;
    }
    let (_, out, _) = User::new().python("exhaust", "Raises");
    assert!(out.contains(r"ValueError: two writers\n\u{1b}[2J (counters.py:"), "{out}");
}

#[test]
fn a_situation_that_is_never_reached_fails_the_run() {
    if !has_python() {
        return;
    }
    let (status, out, err) = User::new().python("--schedules 100", "Unreached");
    assert!(status == 1 && out.contains("NEVER REACHED  a negative count"), "{out}");
    assert!(err.contains("a message for debugging"));

    let (status, out, _) = User::new().python("--schedules 100 --json --allow-unreached", "Unreached");
    let report: Value = serde_json::from_str(&out).unwrap();
    assert_eq!((status, &report["outcome"]), (0, &"unreached".into()));
    assert!(report["situations"][r#"a "large" count"#].as_u64() > Some(10), "{report}");
}

#[test]
fn a_crash_or_a_hang_names_the_request_and_leaves_nothing_running() {
    if !has_python() {
        return;
    }
    for (class, error) in
        [("Crashes", "ended before it replied (exit status: 7)"), ("Hangs", "did not reply within 3s")]
    {
        let user = User::new();
        let (status, _, err) = user.python("--timeout 3", class);
        assert!(status == 2 && err.contains(error), "{err}");
        let request = err.lines().last().unwrap();
        assert!(request.starts_with(r#"  sent      {"call":"edit","#) && request.ends_with(":3}]}"), "{err}");
        user.assert_nothing_runs();
    }
}

#[test]
fn a_signal_ends_the_processes_too() {
    if !has_python() {
        return;
    }
    for signal in ["-INT", "-TERM"] {
        let user = User::new();
        let mut fuzz = user.external("--timeout 600", &adapter_for(TYPES, "Hangs")).spawn().unwrap();
        assert!(eventually(|| !user.pids().is_empty()));
        run(Command::new("sh").args(["-c", &format!("kill {signal} {}", fuzz.id())]));
        assert_eq!(fuzz.wait().unwrap().code(), Some(130));
        user.assert_nothing_runs();
    }
}

#[test]
fn other_output_is_a_clear_error() {
    for (script, error) in [
        (r"printf 'Hello \033[2J\n'; cat", r"received  Hello \u{1b}[2J"),
        ("cat", r#"it has neither "result" nor "error""#),
        (r#"echo '{"result":'; cat"#, "EOF while parsing"),
        (r#"printf '{"result":1}\n{"result":2}\n'; cat"#, "every request was answered already"),
        (r#"printf '{"res'"#, r#"received  {"res"#),
        ("exec >&-; sleep 600", "closed its standard output"),
        ("yes ''", "did not reply within 2s"),
        (r#"echo '{"error":"not today"}'"#, "cannot describe its type: not today"),
        (
            r#"printf '\357\273\277 {"result":{"functions":["mrege"]}}\r\n'"#,
            r#"the function "mrege" is not one of"#,
        ),
    ] {
        let (status, _, err) = run(&mut User::new().external("--timeout 2", &["sh", "-c", script]));
        assert!(status == 2 && err.contains(error), "{script}: {err}");
    }
}

#[test]
fn mistakes_in_the_setup_are_named() {
    if !has_python() {
        return;
    }
    let user = User::new();
    for ((status, _, err), error) in [
        (user.python("", "Incomplete"), "has no function `effect`"),
        (user.python("", "Misspelled"), "unknown field `step`"),
        (
            user.python("", "SpecifiedAsSet"),
            r#"a command must be ["add", element] or ["remove", element], not "#,
        ),
        (user.python("", "SpecifiedAsText"), "remove `command`"),
        (user.python("", "UnknownSpec"), r#""queue" is not one of counter, "#),
        (user.python("live", "Sum"), "has no function `start`"),
        (user.python("--server true", "Counter"), "--server is an option of `external live`"),
        (user.python("", "Missing"), "counters has no class Missing"),
        (user.python("fuss", "Counter"), "unknown action fuss"),
        (user.python("--timeout soon", "Counter"), "--timeout must be a number of seconds"),
        (run(&mut user.external("", &[])), "needs a command after --"),
        (run(&mut user.external("", &["./missing"])), "cannot start ./missing"),
    ] {
        assert!(status == 2 && err.contains(error), "{err}");
    }
}

#[test]
fn the_program_ends_quietly_on_a_closed_pipe() {
    if !has_python() {
        return;
    }
    for (args, status) in [("list", 0), ("adapter python", 0), ("fuzz g-counter doc --schedules 10", 141)] {
        let (user, (reader, writer)) = (User::new(), std::io::pipe().unwrap());
        drop(reader);
        let (code, _, err) = run(user.command(PROGRAM).args(args.split(' ')).stdout(Stdio::from(writer)));
        assert_eq!((code, err.as_str()), (status, ""), "{args}");
    }
}

/// The ready-made commands used to write only positive numbers that all differed.
#[test]
fn faults_with_repeated_empty_zero_and_false_values_are_found() {
    if !has_python() {
        return;
    }
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/external/values.py");
    let (status, out, err) = run(&mut User::new().external("--schedules 200", &adapter_for(file, "Prefs")));
    assert_eq!(status, 0, "{out}{err}");
    for class in ["KeepsTheStampOfAnEqualValue", "HidesZero", "HidesEmpty", "HidesFalse", "LosesStrings"] {
        let user = User::new();
        for expected in ["law broken", "an earlier run has saved this failure"] {
            let (status, out, err) = run(&mut user.external("--threads 1", &adapter_for(file, class)));
            assert_eq!(status, 1, "{class}: {out}{err}");
            assert!(out.contains(expected), "{class}: {out}");
        }
    }
}

#[test]
fn a_type_that_takes_only_integers_gets_only_those() {
    if !has_python() {
        return;
    }
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/external/values.py");
    let classes =
        ["RefusesStrings", "ExitsOnStrings", "SubtractsOnOverwrite", "BreaksTiesByValue", "IntegerRegister"];
    for class in classes {
        let (status, out, err) = run(&mut User::new().external("--schedules 100", &adapter_for(file, class)));
        assert_eq!(status, 0, "{class}: {out}{err}");
        assert!(err.contains("gets only integers"), "{class}: {err}");
    }

    let faulty = adapter_for(file, "RefusesStringsAndHidesZero");
    let (status, out, err) = run(&mut User::new().external("--threads 1", &faulty));
    assert_eq!(status, 1, "{out}{err}");
    assert!(out.contains("law broken"), "{out}");
}

#[test]
fn frozen_replays_still_write_their_values() {
    if !has_python() {
        return;
    }
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/external/values.py");
    for class in ["HidesZero", "HidesEmpty", "HidesFalse"] {
        let user = User::new();
        let sample = format!("{}/tests/replays/{class}.txt", env!("CARGO_MANIFEST_DIR"));
        std::fs::copy(sample, user.0.path().join("sample")).unwrap();
        for (class, expected) in [(class, 1), ("Prefs", 0)] {
            let (status, out, err) = run(&mut user.external("replay sample", &adapter_for(file, class)));
            assert_eq!(status, expected, "{class}: {out}{err}");
        }
    }
}

const RUNNING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/external/running.py");

#[test]
fn frozen_replays_of_running_replicas_still_show_their_faults() {
    if !has_python() {
        return;
    }
    for (faulty, right, symptom) in [
        ("CombinesToTheLast", "Log", "combines 2 ops"),
        ("DropsEarlyOps", "Log", "by operations in reverse order"),
        ("SavesOnlyItsOwn", "Log", "after loading"),
        ("CardsThatMustNotInterleave", "Cards", "concurrent runs are interleaved"),
    ] {
        let user = User::new();
        let path = format!("{}/tests/replays/running/{faulty}.replay", env!("CARGO_MANIFEST_DIR"));
        let sample = std::fs::read_to_string(path).unwrap();
        std::fs::write(user.0.path().join("sample"), &sample).unwrap();
        let replay = |class| run(&mut user.external("replay sample", &adapter_for(RUNNING, class)));

        let (status, out, err) = replay(faulty);
        assert_eq!(status, 1, "{faulty}: {out}{err}");
        let law = sample.lines().find_map(|line| line.strip_prefix(&format!("# {faulty}: "))).unwrap();
        let edits = sample.lines().filter_map(|line| line.strip_prefix("# edit "));
        for part in edits.chain([format!("law broken: {law}").as_str(), symptom]) {
            assert!(out.contains(part), "{faulty} lacks {part}: {out}");
        }
        let (status, out, err) = replay(right);
        assert_eq!(status, 0, "{right}: {out}{err}");
    }
}

#[test]
fn faults_of_running_replicas_are_found_and_replayed() {
    if !has_python() {
        return;
    }
    for class in ["Log", "RandomAuthors", "Cards"] {
        let (status, out, err) =
            run(&mut User::new().external("--schedules 48", &adapter_for(RUNNING, class)));
        assert_eq!(status, 0, "{class}: {out}{err}");
    }
    for (class, expected) in [
        ("KeepsAStaleView", "law broken: "),
        ("DropsEarlyOps", "law broken: "),
        ("SavesOnlyItsOwn", "law broken: "),
        ("IsDamagedByAnError", "in prepare"),
        ("CombinesToTheLast", "combines 2 ops"),
        ("CardsThatMustNotInterleave", "concurrent runs are interleaved"),
        ("CardsThatAppend", "but was before it"),
    ] {
        let user = User::new();
        for options in ["--threads 1", "--schedules 0"] {
            let (status, out, err) = run(&mut user.external(options, &adapter_for(RUNNING, class)));
            assert_eq!(status, 1, "{class}: {out}{err}");
            assert!(out.contains(expected), "{class}: {out}");
        }
    }
}

#[test]
fn two_builds_run_in_one_schedule() {
    if !has_python() {
        return;
    }
    for (new, old, expected) in [("Reversed", "Reversed", 0), ("Log", "Reversed", 1)] {
        let user = User::new();
        let mut command = user.command(PROGRAM);
        command.args([
            "external",
            "--schedules",
            "16",
            "--with",
            &shell_words::join(adapter_for(RUNNING, old)),
            "--",
        ]);
        let (status, out, err) = run(command.args(adapter_for(RUNNING, new)));
        assert_eq!(status, expected, "{out}{err}");
    }
}

#[test]
fn the_user_sets_the_length_of_schedules() {
    if !has_python() {
        return;
    }
    let edits = |steps: u32| {
        let (_, out, _) = User::new().python(&format!("--json --schedules 16 --steps {steps}"), "Sum");
        serde_json::from_str::<Value>(&out).unwrap()["steps"]["edit"].as_u64().unwrap()
    };
    assert!(edits(4) <= 16 * 4);
    assert!(edits(256) > 16 * 20);
}

#[test]
fn a_program_of_pure_functions_is_tested_and_its_crashes_are_shrunk() {
    if !has_python() {
        return;
    }
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/external/pure.py");
    for (class, expected, text) in [
        ("Counter", 0, " ok "),
        ("Sum", 0, " ok "),
        ("EncodedWithItsOwnCountFirst", 1, "law broken: equal-bytes"),
        ("OpsInAnyOrder", 1, "law broken: op-is-state"),
        ("Crashes", 2, "shrunk to 1\n"),
    ] {
        let command = [INTERPRETER.as_deref().unwrap(), "-S", program, class];
        let (status, out, err) = run(&mut User::new().external("--schedules 64", &command));
        assert_eq!(status, expected, "{class}: {out}{err}");
        assert!(out.contains(text), "{class}: {out}");
    }
}
