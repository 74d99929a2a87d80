//! The reports about small types that each have one quirk, such as a panic or a view that is not deterministic.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, Output};

use crdt::testkit::{ByOps, Codec, Form, History, Kit, Law, Model, OpModel, Ops, Pick, Schedule, Spec, Step};

/// A grow-only counter with a quirk.
#[derive(Clone, Default)]
struct Counts<const QUIRK: u8> {
    me: u8,
    counts: BTreeMap<u8, u64>,
}

/// A fresh replica panics.
const NO_START: u8 = 1;
/// The third edit of a replica panics.
const NO_THIRD: u8 = 2;
/// The sum is shown wrong once.
const BY_CHANCE: u8 = 3;
/// An operation adds one more than the edit.
const ONE_MORE: u8 = 4;
/// An edit clears the earlier ones.
const TAKES_BACK: u8 = 5;
/// It supports only two replicas and ten edits.
const FEW: u8 = 6;

thread_local! {
    static SHOWN: Cell<u64> = const { Cell::new(0) };
}

impl<const QUIRK: u8> Model for Counts<QUIRK> {
    type Command = u64;
    type View = u64;

    fn new(me: u8) -> Self {
        assert!(QUIRK != NO_START, "no replica starts");
        assert!(QUIRK != FEW || me < 2, "there are two");
        Counts { me, counts: BTreeMap::new() }
    }

    fn command(&self, pick: &mut Pick<'_>) -> u64 {
        1 + pick.below(3) as u64
    }

    fn edit(&mut self, _now: u64, n: &u64) {
        if QUIRK == TAKES_BACK && !self.counts.is_empty() {
            return self.counts.clear();
        }
        let mine = self.counts.entry(self.me).or_default();
        assert!(QUIRK != NO_THIRD || *mine < 2, "no third");
        assert!(QUIRK != FEW || *mine + n <= 10 * 3, "ten edits");
        *mine += if QUIRK == NO_THIRD { 1 } else { *n };
    }

    fn merge(&mut self, other: &Self) {
        for (replica, n) in &other.counts {
            let mine = self.counts.entry(*replica).or_default();
            *mine = (*mine).max(*n);
        }
    }

    fn view(&self) -> u64 {
        let all = self.counts.values().sum();
        SHOWN.set(SHOWN.get() + 1);
        if QUIRK == BY_CHANCE && SHOWN.get() == 100 { all + 1 } else { all }
    }
}

impl<const QUIRK: u8> Ops for Counts<QUIRK> {
    type Op = (u8, u64);

    fn prepare(&mut self, now: u64, n: &u64) -> (u8, u64) {
        self.edit(now, &(n + u64::from(QUIRK == ONE_MORE)));
        (self.me, self.counts[&self.me])
    }

    fn effect(&mut self, (replica, n): &(u8, u64)) {
        self.merge(&Counts { me: 0, counts: BTreeMap::from([(*replica, *n)]) });
    }
}

impl<const QUIRK: u8> Codec for Counts<QUIRK> {
    fn to_bytes(&self) -> Vec<u8> {
        self.counts.iter().flat_map(|(replica, n)| [*replica, *n as u8]).collect()
    }

    fn from_bytes(me: u8, bytes: &[u8]) -> Result<Self, String> {
        let (pairs, rest) = bytes.as_chunks::<2>();
        let counts = pairs.iter().map(|[replica, n]| (*replica, u64::from(*n))).collect();
        if rest.is_empty() { Ok(Counts { me, counts }) } else { Err("half a pair".into()) }
    }
}

impl<const QUIRK: u8> Spec for Counts<QUIRK> {
    fn spec(history: &History<'_, u64>) -> u64 {
        history.events().map(|event| event.command).sum()
    }
}

#[test]
fn a_failure_always_has_a_law_and_a_reason() {
    let kit = Kit::<Counts<NO_START>>::new();
    for failure in [kit.run(1, 1).failure, kit.exhaustive(2, 1, 1).failure] {
        let failure = failure.expect("it panics");
        assert_eq!(failure.law(), Some(Law::NoPanic));
        assert!(failure.to_string().contains("no replica starts"), "{failure}");
    }
    let by_chance = Kit::<Counts<BY_CHANCE>>::new();
    for exhaustive in [false, true] {
        SHOWN.set(0);
        let failure =
            if exhaustive { by_chance.exhaustive(2, 2, 2).failure } else { by_chance.run(1, 100).failure };
        let failure = failure.expect("the hundredth view is wrong");
        assert!(failure.law().is_some());
        assert!(failure.to_string().contains("the type is not deterministic"), "{failure}");
    }
}

#[test]
fn a_panic_is_reported_with_its_location_and_its_edit() {
    let failure = Kit::<Counts<NO_THIRD>>::new().run(1, 1_000).failure.expect("somebody edits three times");
    let story = failure.to_string();
    assert!(story.contains("no third (at ") && story.contains("tests/kit/stories.rs:"), "{story}");
    assert!(story.contains("● 3: "), "{story}");
}

#[test]
fn an_edit_is_compared_with_its_operation() {
    assert!(Kit::<Counts<ONE_MORE>>::new().run(1, 100).failure.is_none());
    let failure = Kit::<Counts<ONE_MORE>>::new().ops().run(1, 100).failure.expect("one more");
    assert_eq!((failure.law(), failure.schedule().steps.len()), (Some(Law::OpIsState), 1));
    assert_eq!(failure.sides()[0].0, "by the edit");
}

#[test]
fn the_final_views_include_the_step_that_failed() {
    let failure = Kit::<Counts<TAKES_BACK>>::new().run(1, 1_000).failure.expect("it takes back");
    assert_eq!(failure.law(), Some(Law::Inflation));
    let (_, after) = &failure.sides()[0];
    assert!(failure.to_string().contains(&format!("knows edits 1, 2 and shows {after}\n")), "{failure}");
}

#[test]
fn schedules_from_bytes_respect_the_limits_of_the_kit() {
    let kit = Kit::<Counts<FEW>>::new().replicas(2..=2).steps(10);
    for replicas in 0..7 {
        let edits = (0..40u8).flat_map(|at| [0, at, 0, 2, 0, 0, 0, 0]);
        let bytes: Vec<u8> = [replicas, 0, 0, 0, 0, 0, 0, 0].into_iter().chain(edits).collect();
        assert!(Kit::<Counts<FEW>>::new().check(&bytes).is_err());
        assert!(kit.check(&bytes).is_ok());
    }
}

#[test]
fn a_backup_is_read_under_the_new_number() {
    let report = Kit::<Counts<0>>::new().codec().rollback().spec().run(1, 1_000);
    assert!(report.failure.is_none(), "{report}");
    let clones = Kit::<Counts<0>>::new().rollback().spec().run(1, 10_000);
    assert!(clones.failure.is_some(), "without a codec or `reborn`, a restored replica keeps its old id");
}

/// A value for each tag; no tag is ever used again.
#[derive(Clone)]
struct Tagged {
    me: u8,
    last: u8,
    all: BTreeMap<(u8, u8), u8>,
}

impl OpModel for Tagged {
    type Command = u8;
    type View = BTreeMap<(u8, u8), u8>;
    type Op = ((u8, u8), u8);

    fn new(me: u8) -> Self {
        Tagged { me, last: 0, all: BTreeMap::new() }
    }

    fn command(&self, pick: &mut Pick<'_>) -> u8 {
        pick.byte()
    }

    fn prepare(&self, _now: u64, value: &u8) -> ((u8, u8), u8) {
        ((self.me, self.last + 1), *value)
    }

    fn effect(&mut self, (tag, value): &((u8, u8), u8)) {
        if tag.0 == self.me {
            self.last = tag.1;
        }
        self.all.insert(*tag, *value);
    }

    fn view(&self) -> BTreeMap<(u8, u8), u8> {
        self.all.clone()
    }

    fn reborn(&mut self, me: u8) {
        (self.me, self.last) = (me, 0);
    }
}

#[test]
fn an_operation_based_type_gets_a_new_id_after_a_restore() {
    let report = Kit::<ByOps<Tagged>>::new().ops().rollback().run(1, 1_000);
    assert!(report.failure.is_none(), "{report}");
}

#[test]
fn the_picture_shows_the_view_after_a_copy() {
    let steps = vec![Step::Edit { at: 0, bytes: [0; 5] }, Step::Copy { of: 0, at: 1 }];
    let story =
        Kit::<Counts<0>>::new().draw(Schedule { steps, form: Form::State, ..Schedule::from_bytes(&[]) });
    let story = story.to_string();
    let after = story.split("is now a copy of A").nth(1).expect("it is drawn");
    assert!(after.lines().nth(1).is_some_and(|line| line.contains("⇒ 1")), "{story}");
}

fn crdt_fuzz(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_crdt-fuzz")).args(args).output().unwrap()
}

#[test]
fn the_printed_command_and_test_reproduce_the_failure() {
    let dir = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("hands_out");
    let _ = std::fs::remove_dir_all(&dir);
    let out = dir.to_str().unwrap();
    let fuzzed = crdt_fuzz(&["fuzz", "forgets-removals", "--out", out]);
    assert!(fuzzed.status.success(), "it is known to be wrong");
    let printed = String::from_utf8(fuzzed.stdout).unwrap();
    assert!(
        printed.contains("law broken: ") && printed.contains("picture: "),
        "a type that was named is drawn: {printed}"
    );
    let test = std::fs::read_to_string(dir.join("forgets_removals-delta-is-state.rs")).unwrap();
    assert!(test.contains("crdt::testkit::Kit::<ForgetsRemovals>::new().deltas();"), "{test}");

    let replay = dir.join("forgets_removals-delta-is-state.replay");
    let drawn = crdt_fuzz(&["draw", "forgets-removals", replay.to_str().unwrap(), "--out", out]);
    let drawn = String::from_utf8(drawn.stdout).unwrap();
    let again = drawn.lines().find_map(|line| line.strip_prefix("again:   ")).expect("a command");
    let (program, args) = again.split_once(' ').unwrap();
    let again = Command::new(program).args(args.split(' ')).output().unwrap();
    assert_eq!(again.status.code(), Some(1));
    assert!(String::from_utf8(again.stdout).unwrap().contains("law broken: delta-is-state"));
}

#[test]
fn the_search_can_report_as_json() {
    let printed = crdt_fuzz(&["exhaust", "aw-set", "--edits", "1", "--json"]).stdout;
    let printed = String::from_utf8(printed).unwrap();
    assert!(
        printed.starts_with("{\"name\":\"aw-set\",\"outcome\":\"ok\",\"schedules\":")
            && printed.ends_with("}\n"),
        "{printed}"
    );
}

#[test]
fn an_example_has_only_faults_of_its_kit() {
    let out = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("example");
    let draw = |name, seed: u8| {
        let drawn = crdt_fuzz(&["draw", name, "--seed", &seed.to_string(), "--out", out.to_str().unwrap()]);
        String::from_utf8(drawn.stdout).unwrap().contains("backup")
    };
    assert!((0..20).any(|seed| draw("aw-set", seed)));
    assert!(!(0..20).any(|seed| draw("no-tombstone", seed)));
}
