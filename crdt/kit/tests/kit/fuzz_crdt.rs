//! `fuzz_crdt!` as a user runs it: a test that passes, and the files that a failing one leaves behind.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crdt::testkit::{Deltas, Model, Pick};

/// If this environment variable is set, [`Flag`] has a bug.
const NO_TIE_BREAK: &str = "FLAG_WITHOUT_TIE_BREAK";

/// If this one is `abort` or `hang`, a merge of two concurrent writes does that.
const ON_CONFLICT: &str = "FLAG_ON_CONFLICT";

/// A last-writer-wins flag. Of two writes with the same time, `true` wins.
#[derive(Clone, Default)]
struct Flag {
    on: bool,
    at: u64,
}

impl Model for Flag {
    type Command = bool;
    type View = bool;

    fn new(_me: u8) -> Self {
        Flag::default()
    }

    fn command(&self, pick: &mut Pick<'_>) -> bool {
        pick.flip()
    }

    fn edit(&mut self, _now: u64, on: &bool) {
        *self = Flag { on: *on, at: self.at + 1 };
    }

    fn merge(&mut self, other: &Self) {
        if other.at == self.at && other.on != self.on {
            match std::env::var(ON_CONFLICT).as_deref() {
                Ok("abort") => std::process::abort(),
                Ok("hang") => loop {
                    std::thread::park();
                },
                _ => {}
            }
        }
        let wins_ties = std::env::var_os(NO_TIE_BREAK).is_some() || other.on;
        if other.at > self.at || other.at == self.at && wins_ties {
            *self = other.clone();
        }
    }

    fn view(&self) -> bool {
        self.on
    }
}

impl Deltas for Flag {
    type Version = ();
    type Delta = Flag;

    fn version(&self) {}

    fn delta_since(&self, _since: &()) -> Flag {
        self.clone()
    }

    fn apply_delta(&mut self, delta: &Flag) {
        self.merge(delta);
    }
}

crdt::fuzz_crdt!(flag: Flag, deltas, replicas(2..=3));

/// Runs the test above in a process of its own.
fn run(dir: &Path, env: &[(&str, &str)]) -> Output {
    let mut test = Command::new(std::env::current_exe().unwrap());
    test.args(["--exact", "fuzz_crdt::flag"]).env("CARGO_TARGET_DIR", dir).envs(env.iter().copied());
    test.output().unwrap()
}

fn printed(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

#[test]
fn a_failure_leaves_a_picture_a_replay_and_a_test() {
    let dir = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("a_failure_leaves");
    let _ = std::fs::remove_dir_all(&dir);
    let wrong = (NO_TIE_BREAK, "yes");

    let failed = run(&dir, &[wrong]);
    let text = printed(&failed);
    assert!(!failed.status.success(), "{text}");
    for part in
        ["law broken: commutative", "● 1: ", "A ⊔ B", "replay: crdt-fuzz/1 ", "picture: ", "keep it: "]
    {
        assert!(text.contains(part), "{part} is not in {text}");
    }

    let saved = printed(&run(&dir, &[wrong]));
    assert!(saved.contains("an earlier run has saved this failure in "), "{saved}");
    assert!(run(&dir, &[]).status.success());

    // The printed command replays the schedule, which fails until the bug is fixed.
    let again = text.split("CRDT_FUZZ_REPLAY=").nth(1).expect("the output has a replay command");
    let (replay, command) = again.lines().next().unwrap().split_once(' ').unwrap();
    assert_eq!(command, "cargo test -- --exact fuzz_crdt::flag");
    let failed = run(&dir, &[wrong, ("CRDT_FUZZ_REPLAY", replay)]);
    assert!(
        !failed.status.success() && printed(&failed).contains("law broken: commutative"),
        "{}",
        printed(&failed)
    );
    let fixed = run(&dir, &[("CRDT_FUZZ_REPLAY", replay)]);
    assert!(fixed.status.success(), "{}", printed(&fixed));
    let none = run(&dir, &[("CRDT_FUZZ_REPLAY", "no-such-file")]);
    assert!(
        !none.status.success() && printed(&none).contains("cannot read no-such-file"),
        "{}",
        printed(&none)
    );

    let no_number = run(&dir, &[("CRDT_FUZZ", "1e6")]);
    assert!(printed(&no_number).contains("CRDT_FUZZ must be a number, not 1e6"), "{}", printed(&no_number));

    let file = |ending| std::fs::read_to_string(Path::new(replay).with_extension(ending)).unwrap();
    assert!(
        file("svg").starts_with("<svg ")
            && file("html").contains("the result of a merge depends on its direction")
    );
    let schedule = file("replay").lines().find(|line| !line.starts_with('#')).unwrap().to_owned();
    let test = file("rs");
    assert!(test.contains("fn flag_commutative()") && test.contains(&schedule), "{test}");
    assert!(test.contains("crdt::testkit::Kit::<Flag>::new().deltas().replicas(2..=3)"), "{test}");
}

#[test]
fn an_isolated_crash_or_hang_is_shrunk_and_saved() {
    for (fault, seconds, message) in
        [("abort", "60", "the process crashed"), ("hang", "3", "the process hung")]
    {
        let dir = tempfile::tempdir().unwrap();
        let mut env = vec![(ON_CONFLICT, fault), ("CRDT_FUZZ_ISOLATE", seconds)];
        // Each hang uses up the patience, so this one starts from a short schedule.
        let start = dir.path().join("start");
        std::fs::write(&start, "crdt-fuzz/1 0000000000000000 0000000000000000 0001000100000000").unwrap();
        if fault == "hang" {
            env.push(("CRDT_FUZZ_REPLAY", start.to_str().unwrap()));
        }
        let text = printed(&run(dir.path(), &env));
        for part in [message, "shrunk to 2\n", "● 2: ", "-no-panic.replay"] {
            assert!(text.contains(part), "{part} is not in {text}");
        }
    }
}
