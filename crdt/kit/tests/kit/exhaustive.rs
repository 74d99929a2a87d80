//! The exhaustive search, compared with a naive enumeration.

use std::cell::RefCell;
use std::collections::BTreeSet;

use crdt::replica::Replica;
use crdt::set::AwSet;
use crdt::testkit::{Deltas, Kit, Law, Model, Ops, Pick, Scope};
use crdt_kit::gallery;

thread_local! {
    static REACHED: RefCell<BTreeSet<Logged>> = RefCell::default();
}

/// A set of edits, and a log of the messages that have brought some. Every order of deliveries gives another state.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Logged {
    me: u8,
    /// Each edit names its author, its command and the edits that its author had.
    edits: BTreeSet<String>,
    log: Vec<String>,
}

impl Logged {
    fn receive(&mut self, edits: &BTreeSet<String>, source: String) {
        if !edits.is_subset(&self.edits) {
            self.edits.extend(edits.iter().cloned());
            self.log.push(source);
        }
    }
}

impl Model for Logged {
    type Command = u8;
    type View = BTreeSet<String>;

    fn new(me: u8) -> Self {
        Logged { me, edits: BTreeSet::new(), log: Vec::new() }
    }

    fn command(&self, pick: &mut Pick<'_>) -> u8 {
        pick.byte()
    }

    fn edit(&mut self, now: u64, command: &u8) {
        self.prepare(now, command);
    }

    fn merge(&mut self, other: &Self) {
        self.receive(&other.edits, format!("{}{:?}", other.me, other.log));
    }

    fn view(&self) -> Self::View {
        self.edits.clone()
    }

    fn invariant(&self) -> Result<(), String> {
        REACHED.with_borrow_mut(|reached| reached.insert(self.clone()));
        Ok(())
    }

    fn internals(&self) -> Option<String> {
        Some(format!("{self:?}"))
    }
}

impl Ops for Logged {
    type Op = String;
    const CAUSAL: bool = false;

    fn prepare(&mut self, _now: u64, command: &u8) -> String {
        let edit = format!("{}:{command}({})", self.me, Vec::from_iter(self.edits.iter().cloned()).join(" "));
        self.effect(&edit);
        edit
    }

    fn effect(&mut self, edit: &String) {
        self.receive(&BTreeSet::from([edit.clone()]), edit.clone());
    }
}

/// Tries every edit and every delivery of everything that was ever there to send, and merges nothing.
struct Naive {
    scope: Scope,
    has_ops: bool,
    replicas: Vec<Logged>,
    states: Vec<Logged>,
    ops: Vec<String>,
    reached: BTreeSet<Logged>,
}

impl Naive {
    fn explore(&mut self) {
        for at in 0..self.replicas.len() {
            let changed = |change: &dyn Fn(&mut Logged) -> Option<String>| {
                let mut state = self.replicas[at].clone();
                (change(&mut state), state)
            };
            let commands = 0..if self.ops.len() < self.scope.total.into() { self.scope.commands } else { 0 };
            let mut next =
                Vec::from_iter(commands.map(|command| changed(&|it| Some(it.prepare(0, &command)))));
            next.extend(self.states.iter().map(|sent| changed(&|it| (it.merge(sent), None).1)));
            next.extend(
                self.ops.iter().filter(|_| self.has_ops).map(|op| changed(&|it| (it.effect(op), None).1)),
            );
            for (op, state) in next {
                if state == self.replicas[at] {
                    continue;
                }
                let (before, ops) =
                    (std::mem::replace(&mut self.replicas[at], state.clone()), self.ops.len());
                self.reached.insert(state.clone());
                self.states.push(state);
                self.ops.extend(op);
                self.explore();
                self.ops.truncate(ops);
                self.states.pop();
                self.replicas[at] = before;
            }
        }
    }
}

#[test]
fn the_search_reaches_the_same_states_as_a_naive_enumeration() {
    for (scope, has_ops) in [
        (Scope::shared(2, 4, 1), false),
        (Scope::shared(2, 3, 2), false),
        (Scope::shared(3, 2, 2), false),
        (Scope::shared(2, 3, 1), true),
        (Scope::shared(3, 2, 1), true),
    ] {
        let replicas = Vec::from_iter((0..scope.replicas).map(Logged::new));
        let reached = replicas.iter().cloned().collect();
        let mut naive = Naive { scope, has_ops, replicas, states: Vec::new(), ops: Vec::new(), reached };
        naive.explore();

        let kit = if has_ops { Kit::<Logged>::new().ops() } else { Kit::new() };
        let (done, coverage) = kit.exhaust(scope, |_| true);
        assert!(done.failure.is_none() && coverage.has_every_order(), "{scope}: {coverage:?}");
        assert!(naive.reached.len() > 50, "{scope}");
        assert!(REACHED.take() == naive.reached, "{scope}, with operations: {has_ops}");
    }
}

/// The search and the simulation state the laws separately, so each failure of the first must repeat in the second.
#[test]
fn failures_of_the_search_can_be_replayed() {
    let mut found = 0;
    for subject in gallery::all() {
        let done = subject.exhaustive_while(Scope::shared(3, 3, 3), &mut |states| states < 3_000);
        if let Some(failure) = done.failure {
            assert!(subject.replay(&failure.replay()).is_err(), "{}: {failure}", subject.name());
            found += 1;
        }
    }
    assert!(found >= 20, "{found}");
}

#[test]
#[ignore = "slow"]
fn the_search_finds_a_bug_that_needs_a_replica_that_only_listens() {
    let all = gallery::all();
    let subject = all.iter().find(|subject| subject.name() == "riak-on-both-sides").unwrap();
    let failure = subject.exhaustive_while(Scope::shared(3, 4, 2), &mut |_| true).failure.unwrap();
    assert!(matches!(failure.law(), Some(Law::Associative | Law::Convergence)), "{failure}");
    assert!(subject.replay(&failure.replay()).is_err());
}

/// A counter whose deltas assign instead of taking the maximum. A delta is right if it arrives at once.
#[derive(Clone, Debug)]
struct Assigned<const HAS_INTERNALS: bool>(usize, [u8; 3]);

impl<const HAS_INTERNALS: bool> Model for Assigned<HAS_INTERNALS> {
    type Command = ();
    type View = [u8; 3];

    fn new(me: u8) -> Self {
        Assigned(me.into(), [0; 3])
    }

    fn command(&self, _pick: &mut Pick<'_>) {}

    fn edit(&mut self, _now: u64, (): &()) {
        self.1[self.0] += 1;
    }

    fn merge(&mut self, other: &Self) {
        self.1 = std::array::from_fn(|slot| self.1[slot].max(other.1[slot]));
    }

    fn view(&self) -> [u8; 3] {
        self.1
    }

    fn internals(&self) -> Option<String> {
        HAS_INTERNALS.then(|| format!("{self:?}"))
    }
}

impl<const HAS_INTERNALS: bool> Deltas for Assigned<HAS_INTERNALS> {
    type Version = [u8; 3];
    type Delta = Vec<(usize, u8)>;

    fn version(&self) -> [u8; 3] {
        self.1
    }

    fn delta_since(&self, since: &[u8; 3]) -> Self::Delta {
        self.1.into_iter().enumerate().filter(|(slot, count)| *count > since[*slot]).collect()
    }

    fn apply_delta(&mut self, delta: &Self::Delta) {
        delta.iter().for_each(|(slot, count)| self.1[*slot] = *count);
    }
}

#[test]
fn the_search_delivers_deltas_late() {
    let with = Kit::<Assigned<true>>::new().deltas().exhaustive(2, 2, 1);
    let without = Kit::<Assigned<false>>::new().deltas().exhaustive(2, 2, 1);
    for failure in [with.failure.unwrap(), without.failure.unwrap()] {
        assert!(
            failure.law() == Some(Law::Convergence) && failure.to_string().contains("◆ gets"),
            "{failure}"
        );
    }
}

#[test]
fn the_search_says_what_it_has_left_out() {
    let scope = Scope::new(2, 2, 1);
    let (_, all) = Kit::<Replica<AwSet<u8>>>::new().deltas().ops().codec().exhaust(scope, |_| true);
    assert!(all.has_every_order());
    let [commands, faults] = &all.left_out()[..] else { panic!("{all:?}") };
    assert!(commands.starts_with("every command whose first choice is not among the first 1, or"));
    assert_eq!(faults, "restarts, backups and the passing of time");

    let (_, opaque) = Kit::<Assigned<false>>::new().exhaust(scope, |_| true);
    assert!(opaque.is_complete() && !opaque.has_every_order());
    assert!(opaque.left_out()[0].contains("the type has no `internals`"), "{opaque:?}");

    let (_, stopped) = Kit::<Assigned<true>>::new().exhaust(scope, |states| states < 10);
    assert!(!stopped.is_complete() && !stopped.has_every_order());
    assert_eq!(stopped.left_out()[0], "some schedules with 2 or more edits, because the search was stopped");
}
