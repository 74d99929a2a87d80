//! Replicas that stay alive: their caches and buffers, restarts, combined messages, long schedules and two builds.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crdt::testkit::semantics::ListCommand;
use crdt::testkit::{
    Codec, CombineDeltas, CombineOps, Counterexample, Deltas, Form, Kit, Law, Model, Ops, Pick, Reload,
    ReplayError, Replayed, Schedule, Step, TwoBuilds,
};

#[test]
fn a_type_that_buffers_early_operations_passes() {
    assert_passes(
        Kit::<Counter<CORRECT>>::new().running().combine_deltas().combine_ops().reload().rollback(),
    );
}

#[test]
fn a_type_that_buffers_gets_no_operation_twice_if_it_forbids_that() {
    assert_passes(Kit::<Counter<REFUSES_DUPLICATES>>::new().running().deltas().ops().reload().rollback());
}

#[test]
fn buffering_can_be_forbidden() {
    let edit = Step::Edit { at: 0, bytes: [0; 5] };
    let steps = vec![
        edit,
        edit,
        Step::Send { from: 0, to: 1, form: Form::Op },
        Step::Deliver { pick: 1, again: false },
        Step::Restart { at: 1, damage: [0, 0] },
    ];
    let schedule = Schedule { steps, form: Form::Op, ..Schedule::from_bytes(&[]) };
    let kit = Kit::<Counter<CORRECT>>::new().running().ops().reload();
    assert!(kit.check_schedule(schedule.clone()).is_ok());
    assert!(kit.buffers(false).check_schedule(schedule).is_err());
}

#[test]
fn a_type_that_drops_early_operations_fails() {
    find(Kit::<Counter<DROPS_EARLY_OPS>>::new().running().ops(), 5);
}

#[test]
fn a_stale_cache_is_found() {
    let failure = find(Kit::<Counter<STALE_CACHE>>::new().running().deltas(), 2);
    assert_eq!(failure.law(), Some(Law::DeltaIsState));
}

#[test]
fn a_fault_that_any_read_repairs_is_found() {
    let failure = find(Kit::<Counter<COMMITS_WHEN_READ>>::new().running(), 2);
    assert!(failure.to_string().contains("only if the replicas are not read"), "{failure}");
}

#[test]
fn a_lossy_reload_is_found() {
    let failure = find(Kit::<Counter<SAVES_ONLY_OWN>>::new().running().reload(), 3);
    assert_eq!(failure.law(), Some(Law::RoundTrip));
}

#[test]
fn a_wrong_combination_of_deltas_is_found() {
    let failure = find(Kit::<Counter<COMBINES_WRONGLY>>::new().running().combine_deltas(), 6);
    assert!(failure.to_string().contains("combines 2 deltas"), "{failure}");
}

#[test]
fn a_wrong_combination_of_operations_is_found() {
    let failure = find(Kit::<Counter<COMBINES_WRONGLY>>::new().running().combine_ops(), 4);
    assert!(failure.to_string().contains("combines 2 ops"), "{failure}");
}

#[test]
fn a_fault_that_needs_sixty_edits_is_found() {
    let failure = find(Kit::<Counter<OVERFLOWS>>::new().running(), 60);
    assert_eq!(failure.law(), Some(Law::Invariant));
}

#[test]
fn two_builds_that_agree_pass() {
    type Both = TwoBuilds<Counter<CORRECT>, Counter<REFUSES_DUPLICATES>>;
    assert_passes(Kit::<Both>::new().running().deltas().ops().reload().rollback());
}

#[test]
fn an_old_build_that_disagrees_is_found() {
    assert_passes(Kit::<Counter<COUNTS_DOUBLE>>::new().running());
    find(Kit::<TwoBuilds<Counter<CORRECT>, Counter<COUNTS_DOUBLE>>>::new().running(), 1);
}

#[test]
fn a_restart_upgrades_an_old_build() {
    let mut replica = TwoBuilds::<Counter<CORRECT>, Counter<COUNTS_DOUBLE>>::new(1);
    replica.edit(0, &());
    assert_eq!(replica.view(), 2);
    assert_eq!(replica.reload().view(), 1);
}

#[test]
fn fractional_indexes_pass_only_if_they_may_interleave() {
    assert_passes(Kit::<Fractional<false>>::new().list().allow_interleaving());
    let failure = find(Kit::<Fractional<false>>::new().list(), 6);
    assert!(failure.to_string().contains("interleaved"), "{failure}");
}

#[test]
fn a_list_that_may_interleave_must_not_misplace_an_element() {
    let failure = find(Kit::<Fractional<true>>::new().list().allow_interleaving(), 3);
    assert!(failure.to_string().contains("but was before it"), "{failure}");
}

#[test]
fn a_copy_repeats_a_change_with_the_other_replica_as_it_was() {
    let mut a = Replayed::new(|| vec![1]);
    let mut b = Replayed::new(|| vec![2]);
    a.change_with(&b, |a, b| a.extend_from_slice(b));
    b.change(|b| b.push(3));
    b.change_with(&a, |b, a| b.extend_from_slice(a));
    assert_eq!(a.clone().peek(Vec::clone), [1, 2]);
    assert_eq!(b.clone().peek(Vec::clone), [2, 3, 1, 2]);
}

#[test]
fn two_failures_of_one_law_leave_two_files() {
    let dir = tempfile::tempdir().unwrap();
    let first = save_failure::<SAVES_ONLY_OWN>(dir.path());
    let second = save_failure::<SAVES_ONLY_OTHERS>(dir.path());
    assert_ne!(std::fs::read(first).unwrap(), std::fs::read(&second).unwrap());
    assert_eq!(save_failure::<SAVES_ONLY_OTHERS>(dir.path()), second, "a repeated failure keeps its file");
}

/// Fails the law of round trips as a test of `fuzz_crdt!` would, and returns the path of the replay file.
fn save_failure<const VARIANT: u8>(dir: &Path) -> String {
    let kit = Kit::<Counter<VARIANT>>::new().running().reload();
    let result = std::panic::catch_unwind(|| crdt::testkit::test(&kit, "lossy", dir.to_str().unwrap()));
    let message = result.unwrap_err().downcast::<String>().unwrap();
    assert!(message.contains("law broken: round-trip"), "{message}");
    let (_, command) = message.split_once("CRDT_FUZZ_REPLAY=").unwrap();
    let (path, _) = command.split_once(" cargo test").unwrap();
    path.to_owned()
}

#[track_caller]
fn assert_passes<T: Model + 'static>(kit: Kit<T>) {
    let report = kit.run(1, 150);
    assert!(report.passed(), "{report}");
}

/// Expects a failure that shrinks to at most `max_steps`, and whose replay breaks the same law.
#[track_caller]
fn find<T: Model + 'static>(kit: Kit<T>, max_steps: usize) -> Box<Counterexample> {
    let failure = kit.run(1, 10_000).failure.expect("the fault is found");
    assert!(failure.schedule().steps.len() <= max_steps, "{failure}");
    let Err(ReplayError::Failed(again)) = kit.replay(&failure.replay()) else {
        panic!("the replay does not fail: {failure}");
    };
    assert_eq!(again.law(), failure.law());
    failure
}

// The variants of `Counter`. A const parameter cannot be an enum.
const CORRECT: u8 = 0;
const REFUSES_DUPLICATES: u8 = 1;
const DROPS_EARLY_OPS: u8 = 2;
const STALE_CACHE: u8 = 3;
const COMMITS_WHEN_READ: u8 = 4;
const SAVES_ONLY_OWN: u8 = 5;
const SAVES_ONLY_OTHERS: u8 = 6;
const COMBINES_WRONGLY: u8 = 7;
const OVERFLOWS: u8 = 8;
const COUNTS_DOUBLE: u8 = 9;

/// The number of edits of each author.
type Counts = BTreeMap<u8, u8>;

fn join(counts: &mut Counts, other: &Counts) {
    for (&author, &theirs) in other {
        let ours = counts.entry(author).or_default();
        *ours = theirs.max(*ours);
    }
}

#[derive(Clone, PartialEq)]
struct Increment {
    author: u8,
    count: u8,
    needs: Counts,
}

/// A counter that cannot be cloned. It neither sends nor saves the operations that it holds back.
#[derive(Default)]
struct Library {
    counts: Counts,
    /// The counts at the last read.
    committed: Counts,
    early: Vec<Increment>,
    cached_total: Option<u32>,
}

impl Library {
    fn increment(&mut self, author: u8) {
        *self.counts.entry(author).or_default() += 1;
        self.cached_total = None;
    }

    fn has(&self, author: u8, count: u8) -> bool {
        self.counts.get(&author) >= Some(&count)
    }

    fn is_ready(&self, op: &Increment) -> bool {
        op.needs.iter().all(|(&author, &count)| self.has(author, count))
    }

    fn apply_ready(&mut self) {
        while let Some(index) = self.early.iter().position(|op| self.is_ready(op)) {
            let op = self.early.remove(index);
            if !self.has(op.author, op.count) {
                self.increment(op.author);
            }
        }
    }

    fn total(&mut self) -> u32 {
        self.committed = self.counts.clone();
        *self.cached_total.get_or_insert_with(|| self.counts.values().copied().map(u32::from).sum())
    }
}

#[derive(Clone)]
struct Counter<const VARIANT: u8> {
    me: u8,
    library: Replayed<Library>,
}

impl<const VARIANT: u8> Counter<VARIANT> {
    fn load(me: u8, counts: Counts) -> Self {
        let library = Replayed::new(move || Library { counts: counts.clone(), ..Library::default() });
        Counter { me, library }
    }
}

impl<const VARIANT: u8> Model for Counter<VARIANT> {
    type Command = ();
    type View = u32;

    fn new(me: u8) -> Self {
        Self::load(me, Counts::new())
    }

    fn command(&self, _pick: &mut Pick<'_>) {}

    fn edit(&mut self, _now: u64, _command: &()) {
        let me = self.me;
        self.library.change(move |library| library.increment(me));
    }

    fn merge(&mut self, other: &Self) {
        self.library.change_with(&other.library, |library, other| {
            let counts = if VARIANT == COMMITS_WHEN_READ { &other.committed } else { &other.counts };
            join(&mut library.counts, counts);
            library.cached_total = None;
            library.apply_ready();
        });
    }

    fn view(&self) -> u32 {
        let total = self.library.read(Library::total);
        if VARIANT == COUNTS_DOUBLE { 2 * total } else { total }
    }

    fn invariant(&self) -> Result<(), String> {
        if VARIANT == OVERFLOWS && self.view() >= 60 { Err("overflow".to_owned()) } else { Ok(()) }
    }

    fn reborn(&mut self, me: u8) {
        self.me = me;
    }
}

impl<const VARIANT: u8> Deltas for Counter<VARIANT> {
    type Version = Counts;
    type Delta = Counts;

    fn version(&self) -> Counts {
        self.library.peek(|library| library.counts.clone())
    }

    fn delta_since(&self, since: &Counts) -> Counts {
        self.version().into_iter().filter(|(author, count)| since.get(author) < Some(count)).collect()
    }

    fn apply_delta(&mut self, delta: &Counts) {
        let delta = delta.clone();
        self.library.change(move |library| {
            join(&mut library.counts, &delta);
            if VARIANT != STALE_CACHE {
                library.cached_total = None;
            }
            library.apply_ready();
        });
    }
}

impl<const VARIANT: u8> Ops for Counter<VARIANT> {
    type Op = Vec<Increment>;

    const CAUSAL: bool = false;
    const ONCE: bool = VARIANT == REFUSES_DUPLICATES;

    fn prepare(&mut self, now: u64, command: &()) -> Self::Op {
        let needs = self.version();
        self.edit(now, command);
        vec![Increment { author: self.me, count: self.version()[&self.me], needs }]
    }

    fn effect(&mut self, ops: &Self::Op) {
        for op in ops.clone() {
            self.library.change(move |library| {
                if Self::ONCE {
                    assert!(!library.has(op.author, op.count), "it has been applied already");
                    assert!(!library.early.contains(&op), "it is waiting already");
                }
                library.early.push(op.clone());
                library.apply_ready();
                if VARIANT == DROPS_EARLY_OPS {
                    library.early.clear();
                }
            });
        }
    }
}

impl<const VARIANT: u8> CombineDeltas for Counter<VARIANT> {
    fn combine_deltas(&self, deltas: Vec<Counts>) -> Counts {
        let mut combined = Counts::new();
        for delta in deltas {
            match VARIANT {
                COMBINES_WRONGLY => combined.extend(delta),
                _ => join(&mut combined, &delta),
            }
        }
        combined
    }
}

impl<const VARIANT: u8> CombineOps for Counter<VARIANT> {
    fn combine_ops(&self, ops: Vec<Self::Op>) -> Self::Op {
        let mut combined = ops.concat();
        if VARIANT == COMBINES_WRONGLY {
            combined.dedup_by_key(|op| op.author);
        }
        combined
    }
}

impl<const VARIANT: u8> Reload for Counter<VARIANT> {
    fn reload(&self) -> Self {
        let mut saved = self.version();
        saved.retain(|&author, _| match VARIANT {
            SAVES_ONLY_OWN => author == self.me,
            SAVES_ONLY_OTHERS => author != self.me,
            _ => true,
        });
        Self::load(self.me, saved)
    }
}

impl<const VARIANT: u8> Codec for Counter<VARIANT> {
    fn to_bytes(&self) -> Vec<u8> {
        self.version().into_iter().flat_map(<[u8; 2]>::from).collect()
    }

    fn from_bytes(me: u8, bytes: &[u8]) -> Result<Self, String> {
        let (pairs, _) = bytes.as_chunks();
        Ok(Self::load(me, pairs.iter().map(|&[author, count]| (author, count)).collect()))
    }
}

/// A list that is sorted by fractions of `u128::MAX`, which leaves room for the insertions of a short schedule.
#[derive(Clone, Default)]
struct Fractional<const MISPLACES: bool> {
    inserted: BTreeSet<(u128, u32)>,
    deleted: BTreeSet<u32>,
}

impl<const MISPLACES: bool> Fractional<MISPLACES> {
    fn visible(&self) -> Vec<(u128, u32)> {
        self.inserted.iter().copied().filter(|(_, element)| !self.deleted.contains(element)).collect()
    }
}

impl<const MISPLACES: bool> Model for Fractional<MISPLACES> {
    type Command = ListCommand;
    type View = Vec<u32>;

    fn new(_me: u8) -> Self {
        Self::default()
    }

    fn command(&self, pick: &mut Pick<'_>) -> ListCommand {
        ListCommand::pick(pick, self.visible().len())
    }

    fn edit(&mut self, _now: u64, command: &ListCommand) {
        let visible = self.visible();
        match *command {
            ListCommand::Insert(at, element) => {
                let low = visible[..at].last().map_or(0, |left| left.0);
                let high = visible.get(at).filter(|_| !MISPLACES).map_or(u128::MAX, |right| right.0);
                // Each element divides a gap differently, so that concurrent insertions leave room between them.
                let index = low + (high - low) / 1_009 * u128::from(400 + element);
                self.inserted.insert((index, element));
            }
            ListCommand::Delete(at) => _ = self.deleted.insert(visible[at].1),
        }
    }

    fn merge(&mut self, other: &Self) {
        self.inserted.extend(&other.inserted);
        self.deleted.extend(&other.deleted);
    }

    fn view(&self) -> Vec<u32> {
        self.visible().into_iter().map(|(_, element)| element).collect()
    }
}
