//! The kit on this crate's own types, and on itself.

use std::cell::Cell;
use std::collections::BTreeSet;

use crdt::Doc;
use crdt::map::OrMap;
use crdt::replica::Replica;
use crdt::set::AwSet;
use crdt::testkit::{
    Form, Kind, Kit, Law, Model, Ops, Pick, ReplayError, Report, Schedule, Scope, Step, Subject,
};
use crdt_kit::{gallery, subjects};
use proptest::prelude::*;

/// `CRDT_FUZZ` sets the number of schedules for each type.
#[test]
#[ignore = "slow"]
fn own_types_hold_every_law() {
    use Law::{DeltaIsState, EqualBytes, NoPanic, OpIsState, RoundTrip, Spec};
    let schedules = std::env::var("CRDT_FUZZ").map_or(300, |n| n.parse().expect("CRDT_FUZZ is a number"));
    for subject in subjects().iter().filter(|subject| !subject.is_wrong()) {
        let report = subject.run_while(7, &mut |report| report.schedules < schedules);
        assert!(report.failure.is_none(), "{}: {report}", subject.name());
        // Every law of a type's interfaces, and every kind of fault, must really have occurred.
        let idle: Vec<Law> = report.laws().filter(|(_, n)| *n == 0).map(|(law, _)| law).collect();
        let unclaimed: &[Law] = match subject.name() {
            "tree" | "map-of-trees" | "doc" | "crowd" => &[Spec],
            "automerge" => &[EqualBytes, Spec],
            "text" => &[OpIsState],
            "moves" => &[OpIsState, Spec],
            "siblings" | "matrix" => &[DeltaIsState, OpIsState],
            "op-logs" => &[DeltaIsState, RoundTrip, EqualBytes, Spec],
            "forgetting" => &[EqualBytes],
            "redone" | "undo" | "damaged" => &[DeltaIsState, OpIsState, RoundTrip, EqualBytes, Spec],
            "forgetful-doc" | "watched" | "rich-text" | "shared-doc" => {
                &[OpIsState, RoundTrip, EqualBytes, Spec]
            }
            "conflicts" | "stamps" => &[DeltaIsState, OpIsState, RoundTrip, EqualBytes],
            _ => &[],
        };
        assert_eq!(idle, [unclaimed, &[NoPanic]].concat(), "{}", subject.name());
        let unused: Vec<Kind> = report.steps().filter(|(_, n)| *n == 0).map(|(kind, _)| kind).collect();
        // These scenarios need a fixed membership or keep a screen, so they have no restores from backups.
        let stay =
            ["op-logs", "forgetting", "forgetful-doc", "watched", "rich-text", "shared-doc", "damaged"]
                .contains(&subject.name());
        let backups: &[Kind] = if stay { &[Kind::Save, Kind::Rollback] } else { &[] };
        assert_eq!(unused, [backups, &[Kind::Copy]].concat(), "{}", subject.name());
    }
}

/// With one user, undoing every step and redoing them passes through exactly the earlier states.
#[test]
fn undo_and_redo_pass_through_the_earlier_states() {
    let undo = subjects().into_iter().find(|subject| subject.name() == "undo").expect("the scenario exists");
    let report = undo.run_while(1, &mut |report| report.schedules < 25);
    assert!(report.failure.is_none(), "{report}");
}

/// The operations that have arrived, by author and number.
#[derive(Clone, Default)]
struct Overtaken {
    me: u8,
    ops: BTreeSet<(u8, usize)>,
}

thread_local! {
    static EDITS_AFTER_A_GAP: Cell<u32> = const { Cell::new(0) };
}

impl Model for Overtaken {
    type Command = ();
    type View = BTreeSet<(u8, usize)>;

    fn new(me: u8) -> Self {
        Overtaken { me, ..Overtaken::default() }
    }

    fn command(&self, _pick: &mut Pick<'_>) {
        let has_gap = self.ops.iter().any(|(author, n)| *n > 0 && !self.ops.contains(&(*author, n - 1)));
        EDITS_AFTER_A_GAP.set(EDITS_AFTER_A_GAP.get() + u32::from(has_gap));
    }

    fn edit(&mut self, now: u64, command: &()) {
        self.prepare(now, command);
    }

    fn merge(&mut self, other: &Self) {
        self.ops.extend(&other.ops);
    }

    fn view(&self) -> Self::View {
        self.ops.clone()
    }
}

impl Ops for Overtaken {
    type Op = (u8, usize);
    const CAUSAL: bool = false;

    fn prepare(&mut self, _now: u64, _command: &()) -> (u8, usize) {
        let op = (self.me, self.ops.iter().filter(|(author, _)| *author == self.me).count());
        self.ops.insert(op);
        op
    }

    fn effect(&mut self, op: &(u8, usize)) {
        self.ops.insert(*op);
    }
}

#[test]
fn operations_often_overtake_each_other() {
    assert!(Kit::<Overtaken>::new().ops().run(1, 10_000).failure.is_none());
    println!("{} edits after a gap", EDITS_AFTER_A_GAP.get());
    assert!(EDITS_AFTER_A_GAP.get() > 200);
}

#[test]
fn every_bug_in_the_gallery_is_found_and_shrunk() {
    let mut lengths = Vec::new();
    for mistake in gallery::all() {
        let report = mistake.run_while(1, &mut |report| report.schedules < 20_000);
        let Some(failure) = report.failure else {
            panic!("{} is not found", mistake.name());
        };
        let steps = failure.schedule().steps.len();
        println!(
            "{:32} {:16} {:>6} schedules, {steps} steps",
            mistake.name(),
            failure.outcome(),
            report.schedules
        );
        assert!(mistake.replay(&failure.replay()).is_err(), "{}: the replay fails too", mistake.name());
        lengths.push(steps);
    }
    lengths.sort_unstable();
    assert!(lengths.len() >= 25);
    println!("{} mistakes, median length {}", lengths.len(), lengths[lengths.len() / 2]);
    assert!(lengths[lengths.len() / 2] <= 4, "the usual picture is small: {lengths:?}");
}

#[test]
#[ignore = "takes minutes in a debug build"]
fn release_only_the_default_run_finds_each_bug_in_the_gallery_with_19_of_20_seeds() {
    for subject in gallery::all() {
        let misses = |seed: &u64| subject.run_while(*seed, &mut |report| report.schedules < 10_000).passed();
        assert!((1..=20).filter(misses).count() <= 1, "{}", subject.name());
    }
}

#[test]
fn the_result_does_not_depend_on_the_number_of_threads() {
    for mistake in gallery::all().iter().take(12) {
        let one = mistake.run_while(1, &mut |report| report.schedules < 2_000);
        let many = mistake.run_on(4, 1, 2_000, &mut |_| true);
        let found = |report: &Report| report.failure.as_ref().map(|story| story.replay());
        assert!(one.failure.is_some(), "{}", mistake.name());
        assert_eq!((one.schedules, found(&one)), (many.schedules, found(&many)), "{}", mistake.name());
    }
}

#[test]
fn the_search_counts_each_way_to_make_and_spread_the_edits_once() {
    let set = Kit::<Replica<AwSet<u8>>>::new();
    // Two edits are concurrent, or one of them has seen the other. Each is one of two commands.
    assert_eq!(set.exhaustive(2, 1, 2).schedules, 3 * 2 * 2);
    // Either of two other replicas learns an edit from its author or from the third, which gives the same states.
    assert_eq!(set.exhaustive_while(Scope::shared(3, 1, 1), |_| true).schedules, 3);
    assert!(Kit::<Doc>::new().exhaustive(2, 2, 1).failure.is_none());
}

#[test]
fn the_first_two_commands_of_each_type_add_and_remove_something() {
    for subject in crdt_kit::types() {
        let done = subject.exhaustive_while(Scope::new(2, 1, 2), &mut |states| states < 300);
        assert!(done.failure.is_none() && done.edits > 0, "{}: {done:?}", subject.name());
    }
    type Sets = Replica<OrMap<u8, AwSet<u8>>>;
    let mut map = <Sets as Model>::new(0);
    let shown = [0, 1, 2, 3].map(|command| {
        Model::edit(&mut map, 0, &[command, 0, 0, 0, 0]);
        map.view()
    });
    assert_eq!(shown, [vec![(0, vec![0])], vec![], vec![(1, vec![0])], vec![(1, vec![0])]]);
    assert!(Kit::<Sets>::new().exhaustive(2, 2, 3).failure.is_none());
}

/// This bug needs B to edit first: A's write then loses against one that it has seen, because A has the lower number.
#[test]
fn the_search_lets_any_replica_edit_first() {
    let all = gallery::all();
    let clock = all.iter().find(|subject| subject.name() == "wall-clock").expect("it is in the gallery");
    let failure = clock
        .exhaustive_while(Scope::new(2, 1, 2), &mut |_| true)
        .failure
        .expect("the smallest scope shows it");
    assert_eq!(failure.law(), Some(Law::Spec));
}

/// A last-writer-wins flag in which, of two writes with the same time, the one that is merged last wins.
#[derive(Clone, Default)]
struct MyFlag {
    on: bool,
    at: u64,
}

impl Model for MyFlag {
    type Command = bool;
    type View = bool;

    fn new(_me: u8) -> Self {
        MyFlag::default()
    }

    fn command(&self, pick: &mut Pick<'_>) -> bool {
        pick.flip()
    }

    fn edit(&mut self, _now: u64, on: &bool) {
        *self = MyFlag { on: *on, at: self.at + 1 };
    }

    fn merge(&mut self, other: &Self) {
        if other.at >= self.at {
            *self = other.clone();
        }
    }

    fn view(&self) -> bool {
        self.on
    }
}

#[test]
fn a_failure_is_drawn_and_can_be_replayed() {
    let kit = Kit::<MyFlag>::new();
    let failure = kit.exhaustive(2, 1, 2).failure.expect("ties are found in the smallest scope");
    assert_eq!(failure.law(), Some(Law::Commutative));
    let expected = "\
law broken: commutative: the result of a merge depends on its direction
found with 2 steps, shrunk to 2

  A              B
  ● 1: false     │
  │ ⇒ false      │
  │              ● 2: true
  │              │ ⇒ true
  ┄┄ faults end, all sync ┄┄┄┄┄┄
  ├────state─────▶
  ✗ commutative  ✗ commutative

  A knows edits 1 and shows false
  B knows edits 2 and shows true

  the result of a merge depends on its direction:
    B ⊔ A  false
    A ⊔ B  true

replay: crdt-fuzz/1 0000000000000000 0000000000000000 0001000100000000
";
    assert_eq!(failure.to_string(), expected);
    assert!(failure.svg().starts_with("<svg ") && failure.html("flag").contains("depends on its direction"));
    let again = kit.replay(&format!("# a comment\n{}\n", failure.replay()));
    assert!(matches!(again, Err(ReplayError::Failed(story)) if story.law() == failure.law()));
    assert!(failure.regression_test("my_flag", "kit()").contains(&failure.replay()));
    for text in
        ["", "crdt-fuzz/1", "crdt-fuzz/2 0000000000000000", "crdt-fuzz/1 00", "crdt-fuzz/1 zz00000000000000"]
    {
        assert!(matches!(kit.replay(text), Err(ReplayError::Text(_))), "{text}");
    }
}

#[test]
fn an_operation_that_omits_part_of_its_edit_breaks_op_is_state() {
    #[derive(Clone, Default)]
    struct Marked(BTreeSet<u8>);
    impl Model for Marked {
        type Command = u8;
        type View = BTreeSet<u8>;
        fn new(_me: u8) -> Self {
            Marked::default()
        }
        fn command(&self, pick: &mut Pick<'_>) -> u8 {
            pick.below(3) as u8
        }
        fn edit(&mut self, _now: u64, member: &u8) {
            self.0.extend([*member, 100 + member]);
        }
        fn merge(&mut self, other: &Self) {
            self.0.extend(&other.0);
        }
        fn view(&self) -> BTreeSet<u8> {
            self.0.clone()
        }
    }
    impl Ops for Marked {
        type Op = u8;
        fn prepare(&mut self, now: u64, member: &u8) -> u8 {
            self.edit(now, member);
            *member
        }
        fn effect(&mut self, member: &u8) {
            self.0.insert(*member);
        }
    }
    assert!(Kit::<Marked>::new().exhaustive(2, 1, 2).failure.is_none());
    let failure =
        Kit::<Marked>::new().ops().exhaustive(2, 1, 2).failure.expect("the smallest scope shows it");
    assert_eq!((failure.law(), failure.schedule().steps.len()), (Some(Law::OpIsState), 1));
}

#[test]
fn a_seed_determines_the_run() {
    let kit = Kit::<Replica<AwSet<u8>>>::new().deltas().ops().codec();
    let (a, b) = (kit.run(3, 50), kit.run(3, 50));
    assert!(a.steps().eq(b.steps()) && a.laws().eq(b.laws()));
    // Adjacent seeds must not share schedules.
    let steps = |seed, n| kit.run(seed, n).steps().map(|(_, n)| n).collect::<Vec<_>>();
    let second = steps(3, 2).into_iter().zip(steps(3, 1)).map(|(both, first)| both - first);
    assert!(!second.eq(steps(4, 1)));
    let wrong = gallery::all();
    let found = |subject: &Subject, seed| {
        subject.run_while(seed, &mut |report| report.schedules < 10_000).failure.map(|story| story.replay())
    };
    assert_eq!(found(&wrong[0], 5), found(&wrong[0], 5));
}

#[test]
fn pictures_do_not_leak_markup() {
    #[derive(Clone)]
    struct Markup;
    impl Model for Markup {
        type Command = &'static str;
        type View = &'static str;
        fn new(_me: u8) -> Self {
            Markup
        }
        fn command(&self, _pick: &mut Pick<'_>) -> &'static str {
            "<script>&\u{1b}[2J"
        }
        fn edit(&mut self, _now: u64, _command: &&'static str) {}
        fn merge(&mut self, _other: &Self) {}
        fn view(&self) -> &'static str {
            "<b>"
        }
    }
    let steps = vec![Step::Edit { at: 0, bytes: [0; 5] }, Step::Sync { from: 0, to: 1, form: Form::State }];
    let schedule = Schedule { steps, ..Schedule::from_bytes(&[]) };
    let story = Kit::<Markup>::new().draw(schedule);
    assert_eq!(story.law(), None);
    let page = story.html("<i>");
    assert!(!page.contains("<script>") && !page.contains("<b>\"") && !page.contains("<i>"));
}

/// An operation that arrives before its causes may remove what its author never saw, which specifications do not cover.
#[test]
fn specifications_are_not_checked_after_an_early_operation() {
    let replays = [
        (
            "aw-set",
            "crdt-fuzz/1 0000000000000000 0000000000000000 0000000000000000 9800000200000000 b001000000000000 0001000100000000",
        ),
        (
            "mv-register",
            "crdt-fuzz/1 0000000000000000 0000000000000000 5800000000000000 0001002f00000000 0001000000000000 9800010200000000 b001000000000000",
        ),
    ];
    for (name, replay) in replays {
        let all = subjects();
        let subject = all.iter().find(|subject| subject.name() == name).expect("a type of this crate");
        assert!(subject.replay(replay).is_ok(), "{name}");
    }
}

/// Its command is its hundredth choice.
#[derive(Clone)]
struct ManyChoices(u8);

impl Model for ManyChoices {
    type Command = u8;
    type View = u8;

    fn new(_me: u8) -> Self {
        ManyChoices(0)
    }

    fn command(&self, pick: &mut Pick<'_>) -> u8 {
        (0..100).fold(0, |_, _| pick.below(10) as u8)
    }

    fn edit(&mut self, _now: u64, number: &u8) {
        assert_ne!(*number, 7);
        self.0 = self.0.max(*number);
    }

    fn merge(&mut self, other: &Self) {
        self.0 = self.0.max(other.0);
    }

    fn view(&self) -> u8 {
        self.0
    }
}

#[test]
fn a_command_can_make_any_number_of_choices() {
    let kit = Kit::<ManyChoices>::new();
    let replay = kit.run(1, 100).failure.expect("a command is 7").replay();
    assert!(replay.starts_with("crdt-fuzz/1+ ") && kit.replay(&replay).is_err());
    // In the first format of replay files, every choice after the fifth is zero.
    assert!(kit.replay(&replay.replace("/1+", "/1")).is_ok());

    let mut pick = Pick::unlimited(&[1, 2, 3, 4, 5]);
    let choices = Vec::from_iter((0..8).map(|_| pick.byte()));
    assert_eq!(choices, [1, 2, 3, 4, 5, 200, 99, 171], "replay files depend on these");
    assert!((0..20).any(|_| pick.below(100_000) > 65_536));
}

proptest! {
    #[test]
    fn every_byte_string_is_a_schedule(bytes in prop::collection::vec(any::<u8>(), 0..400)) {
        let schedule = Schedule::from_bytes(&bytes);
        prop_assert_eq!(Schedule::from_bytes(&schedule.to_bytes()), schedule);
    }

    #[test]
    fn a_replay_breaks_the_same_law(seed in any::<u64>(), which in 0..40usize) {
        let wrong = gallery::all();
        let subject = &wrong[which];
        let report = subject.run_while(seed, &mut |report| report.schedules < 500);
        if let Some(story) = report.failure {
            prop_assert!(story.schedule().steps.len() <= story.found_with());
            let Err(ReplayError::Failed(again)) = subject.replay(&story.replay()) else {
                return Err(TestCaseError::fail("the replay holds"));
            };
            prop_assert_eq!(again.law(), story.law());
        }
    }
}
