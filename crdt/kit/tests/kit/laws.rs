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

/// Every type of this crate bears every schedule, in all its forms. The numbers of `CRDT_FUZZ` schedules each.
#[test]
#[ignore = "slow"]
fn own_types_hold_every_law() {
    use Law::{DeltaIsState, EqualBytes, NoPanic, OpIsState, RoundTrip, Spec};
    let schedules = std::env::var("CRDT_FUZZ").map_or(300, |n| n.parse().expect("CRDT_FUZZ is a number"));
    for subject in subjects().iter().filter(|subject| !subject.is_wrong()) {
        let report = subject.run_while(7, &mut |report| report.schedules < schedules);
        assert!(report.failure.is_none(), "{}: {report}", subject.name());
        // Nothing is claimed to be checked that is not: every law of the faces that a type has, every fault.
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
        // Where members wait for each other to forget, none comes back as another; nor where a screen is kept.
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

/// The operations that came, by author and number.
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

/// The kit finds every one; the table says how soon, and how small it made the schedule.
#[test]
fn every_mistake_is_found() {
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

/// Which thread is the first does not decide what is found.
#[test]
fn many_threads_find_what_one_does() {
    for mistake in gallery::all().iter().take(12) {
        let one = mistake.run_while(1, &mut |report| report.schedules < 2_000);
        let many = mistake.run_on(4, 1, 2_000, &mut |_| true);
        let found = |report: &Report| report.failure.as_ref().map(|story| story.replay());
        assert!(one.failure.is_some(), "{}", mistake.name());
        assert_eq!((one.schedules, found(&one)), (many.schedules, found(&many)), "{}", mistake.name());
    }
}

#[test]
fn small_scopes_of_own_types_are_exhausted() {
    let set = Kit::<Replica<AwSet<u8>>>::new();
    // By hand, for 2 × 2: in AABB there are 3 ways to pull, in ABAB 8, in ABBA 6; as many if B begins; and 2 commands
    // four times. For 3 × 1, in each of 6 orders: the second may have seen the first, and the third then has 3 ways to pull;
    // if not it has 4, as it may also pull from both.
    let scopes = [(2, 1, 2, 2 * 2 * 4), (2, 2, 2, 2 * 17 * 16), (3, 1, 2, 6 * 7 * 8)];
    for (replicas, edits, commands, schedules) in scopes {
        let done = set.exhaustive(replicas, edits, commands);
        assert!(done.failure.is_none());
        assert_eq!(done.schedules, schedules, "{replicas} × {edits} of {commands}");
    }
    // Two edits among three: either of the others may have seen the first, and its author has.
    assert_eq!(set.exhaustive_while(Scope::shared(3, 2, 2), |_| true).schedules, 3 * (2 + 2 + 1) * 4);
    // With deltas, each of which may come again: 6, 30 and 18 ways. The end is played in both forms.
    let done = Kit::<Replica<AwSet<u8>>>::new().deltas().exhaustive(2, 2, 1);
    assert_eq!(done.schedules, 2 * (6 + 30 + 18) * 2);
    assert!(done.failure.is_none() && done.states > done.schedules);
    let all = Kit::<Replica<AwSet<u8>>>::new().deltas().ops().codec().exhaustive(2, 2, 1);
    assert!(all.failure.is_none() && all.schedules > 3 * done.schedules, "{}", all.schedules);
    assert!(Kit::<Doc>::new().exhaustive(2, 2, 1).failure.is_none());
}

/// Everything in a value in a map was to be taken from what was not there: no small scope changed anything.
#[test]
fn a_small_scope_puts_something_in_and_takes_it_away() {
    for subject in crdt_kit::types() {
        let done = subject.exhaustive_while(Scope::new(2, 1, 2), &mut |_| true);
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

/// A write that loses against one it has seen, as its author has the lower number: there B edits first.
#[test]
fn in_a_small_scope_anybody_edits_first() {
    let all = gallery::all();
    let clock = all.iter().find(|subject| subject.name() == "wall-clock").expect("it is in the gallery");
    let failure = clock
        .exhaustive_while(Scope::new(2, 1, 2), &mut |_| true)
        .failure
        .expect("the smallest scope shows it");
    assert_eq!(failure.law(), Some(Law::Spec));
}

/// The last write wins, and of two at one time the one that comes last.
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
fn a_failure_is_a_story() {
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

/// An operation that leaves out what the edit did besides is a mistake of the operation, and is called that.
#[test]
fn operations_are_held_against_the_state() {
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
fn one_seed_is_one_run() {
    let kit = Kit::<Replica<AwSet<u8>>>::new().deltas().ops().codec();
    let (a, b) = (kit.run(3, 50), kit.run(3, 50));
    assert!(a.steps().eq(b.steps()) && a.laws().eq(b.laws()));
    // The second schedule of a seed was the first of the next one.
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

/// An operation that comes before those it builds on may take away what its author never saw. Two specifications
/// called that wrong; they speak of histories in which causes come first.
#[test]
fn no_specification_speaks_of_operations_that_came_early() {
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

proptest! {
    #[test]
    fn every_byte_string_is_a_schedule(bytes in prop::collection::vec(any::<u8>(), 0..400)) {
        let schedule = Schedule::from_bytes(&bytes);
        prop_assert_eq!(Schedule::from_bytes(&schedule.to_bytes()), schedule);
    }

    /// What fails, fails by its replay too, whatever the mistake.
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
