//! `fuzz_crdt!` as a user has it: a test that passes, and one that fails with all that it then leaves behind.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use crdt::testkit::{Deltas, Model, Pick};

/// With this in its environment a test of [`Flag`] fails.
const NO_TIE_BREAK: &str = "FLAG_WITHOUT_TIE_BREAK";

/// The last write wins; of two at one time, the one that is true.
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

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

#[test]
fn a_failure_leaves_a_picture_a_replay_and_a_test() {
    let dir = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("a_failure_leaves");
    let _ = std::fs::remove_dir_all(&dir);
    let wrong = (NO_TIE_BREAK, "yes");

    let failed = run(&dir, &[wrong]);
    let text = said(&failed);
    assert!(!failed.status.success(), "{text}");
    for part in
        ["law broken: commutative", "● 1: ", "A ⊔ B", "replay: crdt-fuzz/1 ", "picture: ", "keep it: "]
    {
        assert!(text.contains(part), "{part} is not in {text}");
    }

    // The command that it names plays the same again: it fails as long as the mistake is there.
    let again = text.split("CRDT_FUZZ_REPLAY=").nth(1).expect("it says how to play it again");
    let (replay, command) = again.lines().next().unwrap().split_once(' ').unwrap();
    assert_eq!(command, "cargo test -- --exact fuzz_crdt::flag");
    let failed = run(&dir, &[wrong, ("CRDT_FUZZ_REPLAY", replay)]);
    assert!(
        !failed.status.success() && said(&failed).contains("law broken: commutative"),
        "{}",
        said(&failed)
    );
    let mended = run(&dir, &[("CRDT_FUZZ_REPLAY", replay)]);
    assert!(mended.status.success(), "{}", said(&mended));
    let none = run(&dir, &[("CRDT_FUZZ_REPLAY", "no-such-file")]);
    assert!(!none.status.success() && said(&none).contains("cannot read no-such-file"), "{}", said(&none));

    // It played its usual number of schedules, and nobody knew.
    let no_number = run(&dir, &[("CRDT_FUZZ", "1e6")]);
    assert!(said(&no_number).contains("CRDT_FUZZ must be a number, not 1e6"), "{}", said(&no_number));

    // The files beside it.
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
