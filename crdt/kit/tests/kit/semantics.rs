//! The ready-made specifications accept this crate's types, and reject types that converge on something else.

use std::collections::{BTreeMap, BTreeSet};

use crdt::counter::{OrCounter, PnCounter};
use crdt::map::{LwwMap, OrMap};
use crdt::register::{LwwRegister, MaxRegister, MvRegister};
use crdt::replica::Replica;
use crdt::set::{AwSet, GSet, RwSet, TwoPhaseSet};
use crdt::testkit::semantics::{ListCommand, MapCommand, SetCommand, TextCommand};
use crdt::testkit::{Kit, Law, Model, Pick, Scope};
use crdt::traits::StateCrdt;
use crdt::{Doc, ReplicaId, Replicated, VersionVector};

fn id(me: u8) -> ReplicaId {
    ReplicaId::from_u128(u128::from(me) + 1)
}

/// Defines a model of one of this crate's types.
macro_rules! model {
    ($name:ident($store:ty): $command:ty = $pick:expr, $edit:expr, $view:ty = $show:expr) => {
        #[derive(Clone)]
        struct $name(Replica<$store>);

        impl Model for $name {
            type Command = $command;
            type View = $view;

            fn new(me: u8) -> Self {
                $name(Replica::new(id(me)))
            }

            fn command(&self, pick: &mut Pick<'_>) -> $command {
                let choose: fn(&mut Pick<'_>) -> $command = $pick;
                choose(pick)
            }

            fn edit(&mut self, now: u64, command: &$command) {
                let edit: fn(&mut $store, $command, &mut crdt::dots::Cx) = $edit;
                self.0.update(now, |store, cx| edit(store, *command, cx));
            }

            fn merge(&mut self, other: &Self) {
                StateCrdt::merge(&mut self.0, &other.0);
            }

            fn view(&self) -> $view {
                let show: fn(&$store) -> $view = $show;
                show(self.0.value())
            }
        }
    };
}

macro_rules! set {
    ($name:ident($store:ty)) => {
        model!($name($store): SetCommand = SetCommand::pick, |set, command, cx| match command {
            SetCommand::Add(element) => _ = set.insert(element, cx),
            SetCommand::Remove(element) => _ = set.remove(&element, cx),
        }, BTreeSet<u8> = |set| set.iter().copied().collect());
    };
}

set!(AddWins(AwSet<u8>));
set!(RemoveWins(RwSet<u8>));
set!(TwoPhase(TwoPhaseSet<u8>));
model!(Grows(GSet<u8>): u8 = |pick| pick.byte(), |set, n, cx| _ = set.insert(n, cx), Vec<u8> = |set| set.iter().copied().collect());
model!(Count(PnCounter): i64 = |pick| *pick.one_of(&[1, -2]), |count, n, cx| count.add(n, cx), i64 = |count| count.get());
model!(Last(LwwRegister<u8>): u8 = |pick| pick.byte(), |it, n, cx| it.set(n, cx), Option<u8> = |it| it.get().copied());
model!(Highest(MaxRegister<u8>): u8 = |pick| pick.byte(), |it, n, cx| it.set(n, cx), u8 = |it| it.get().map_or(0, |n| *n));
model!(Siblings(MvRegister<u8>): u8 = |pick| pick.byte(), |it, n, cx| it.set(n, cx), BTreeSet<u8> = |it| it.iter().copied().collect());
model!(OneSibling(LwwRegister<u8>): u8 = |pick| pick.byte(), |it, n, cx| it.set(n, cx), Vec<u8> = |it| it.get().copied().into_iter().collect());
model!(Entries(LwwMap<u8, u32>): MapCommand = MapCommand::pick, |map, command, cx| match command {
    MapCommand::Set(key, value) => map.put(key, value, cx),
    MapCommand::Remove(key) => _ = map.remove(&key, cx),
}, BTreeMap<u8, u32> = |map| map.iter().map(|(key, value)| (*key, *value)).collect());
model!(NeverRemoves(LwwMap<u8, u32>): MapCommand = MapCommand::pick, |map, command, cx| {
    if let MapCommand::Set(key, value) = command { map.put(key, value, cx) }
}, BTreeMap<u8, u32> = |map| map.iter().map(|(key, value)| (*key, *value)).collect());
// It adds to the value that it sees, and writes the sum.
model!(Overwrites(LwwRegister<i64>): i64 = |_| 1, |it, n, cx| it.set(it.get().map_or(n, |sum| sum + n), cx), i64 = |it| it.get().map_or(0, |sum| *sum));

#[derive(Clone)]
struct Typing(Doc);

impl Model for Typing {
    type Command = TextCommand;
    type View = String;

    fn new(me: u8) -> Self {
        Typing(Doc::new(id(me)))
    }

    fn command(&self, pick: &mut Pick<'_>) -> TextCommand {
        TextCommand::pick(pick, self.view().chars().count())
    }

    fn edit(&mut self, now: u64, command: &TextCommand) {
        self.0.transact(now, |tx| match command {
            TextCommand::Insert(at, text) => tx.text("t").insert(*at, text),
            TextCommand::Delete(at, count) => tx.text("t").delete(*at..at + count),
        });
    }

    fn merge(&mut self, other: &Self) {
        self.0.apply(&other.0.delta_since(&VersionVector::new())).unwrap();
    }

    fn view(&self) -> String {
        self.0.text("t").map(|text| text.to_string()).unwrap_or_default()
    }
}

/// A list with fractional positions, which interleaves concurrent runs. With `APPENDS`, it also ignores the index.
#[derive(Clone, Default)]
struct Fractions<const APPENDS: bool> {
    elements: BTreeSet<(u128, u32)>,
    deleted: BTreeSet<(u128, u32)>,
}

impl<const APPENDS: bool> Model for Fractions<APPENDS> {
    type Command = ListCommand;
    type View = Vec<u32>;

    fn new(_me: u8) -> Self {
        Self::default()
    }

    fn command(&self, pick: &mut Pick<'_>) -> ListCommand {
        ListCommand::pick(pick, self.view().len())
    }

    fn edit(&mut self, _now: u64, command: &ListCommand) {
        let shown = Vec::from_iter(&self.elements - &self.deleted);
        match *command {
            ListCommand::Delete(at) => self.deleted.insert(shown[at]),
            ListCommand::Insert(at, value) => {
                let at = if APPENDS { shown.len() } else { at };
                let low = at.checked_sub(1).map_or(0, |before| shown[before].0);
                let high = shown.get(at).map_or(u128::MAX, |after| after.0);
                // The offset keeps concurrent positions apart.
                self.elements
                    .insert((low + (high - low) / 2 + (high - low) / 1_000 * u128::from(value), value))
            }
        };
    }

    fn merge(&mut self, other: &Self) {
        self.elements.extend(&other.elements);
        self.deleted.extend(&other.deleted);
    }

    fn view(&self) -> Vec<u32> {
        self.elements.difference(&self.deleted).map(|(_, value)| *value).collect()
    }
}

#[track_caller]
fn accepts<T: Model + 'static>(kit: Kit<T>) {
    let report = kit.run(1, 200);
    assert!(report.passed() && report.caveats().is_empty(), "{report}");
    assert!(report.laws().any(|(law, count)| law == Law::Spec && count > 200));
}

/// The type must converge, and both searches must find that it breaks the specification.
#[track_caller]
fn rejects<T: Model + 'static>(kit: Kit<T>, reason: &str) {
    let converges = Kit::<T>::new().run(1, 50);
    assert!(
        converges.passed() && converges.to_string().contains("only convergence was checked"),
        "{converges}"
    );
    let failure = kit.run(1, 1_000).failure.unwrap();
    assert!(failure.law() == Some(Law::Spec) && failure.to_string().contains(reason), "{failure}");
    let failure = kit.exhaustive_while(Scope::shared(2, 4, 3), |_| true).failure.unwrap();
    assert!(failure.law() == Some(Law::Spec) && kit.replay(&failure.replay()).is_err(), "{failure}");
}

#[test]
fn correct_types_pass() {
    accepts(Kit::<Count>::new().counter());
    accepts(Kit::<Grows>::new().grow_only_set());
    accepts(Kit::<AddWins>::new().add_wins_set());
    accepts(Kit::<RemoveWins>::new().remove_wins_set());
    accepts(Kit::<Last>::new().lww_register());
    accepts(Kit::<Siblings>::new().mv_register());
    accepts(Kit::<Entries>::new().map());
    accepts(Kit::<Typing>::new().text());
}

crdt::fuzz_crdt!(one_word_selects_a_specification: Count, counter, steps(10));
crdt::fuzz_crdt!(removed_counters_keep_concurrent_additions: Replica<OrMap<u8, OrCounter>>, deltas, ops, codec, spec);

#[test]
fn lost_increments_are_reported() {
    rejects(Kit::<Overwrites>::new().counter(), "the edits add up to 2, so an increment was lost");
}

#[test]
fn edits_without_effect_are_reported() {
    rejects(Kit::<TwoPhase>::new().add_wins_set(), "is missing");
    rejects(Kit::<TwoPhase>::new().remove_wins_set(), "had no effect at its author");
    rejects(Kit::<Highest>::new().lww_register(), "had no effect at its author");
    rejects(Kit::<NeverRemoves>::new().map(), "although edit 2 has removed it");
}

#[test]
fn the_wrong_rule_for_conflicts_is_reported() {
    rejects(Kit::<RemoveWins>::new().add_wins_set(), "is missing");
    rejects(Kit::<AddWins>::new().remove_wins_set(), "is still there");
    rejects(Kit::<OneSibling>::new().mv_register(), "is missing");
}

#[test]
fn misplaced_and_interleaved_elements_are_reported() {
    rejects(Kit::<Fractions<true>>::new().list(), "but was before it at edit 2");
    rejects(Kit::<Fractions<false>>::new().list(), "concurrent runs are interleaved");
}

model!(ZeroRemoves(LwwMap<u8, u32>): MapCommand = MapCommand::pick, |map, command, cx| match command {
    MapCommand::Remove(key) | MapCommand::Set(key, 0) => _ = map.remove(&key, cx),
    MapCommand::Set(key, value) => map.put(key, value, cx),
}, BTreeMap<u8, u32> = |map| map.iter().map(|(key, value)| (*key, *value)).collect());

#[test]
fn a_lost_zero_is_found_but_older_replays_write_none() {
    let kit = Kit::<ZeroRemoves>::new().map();
    let replay = kit.run(1, 200).failure.unwrap().replay();
    assert!(kit.replay(&replay).is_err());

    let steps = replay.strip_prefix("crdt-fuzz/1++ ").unwrap();
    for version in ["crdt-fuzz/1", "crdt-fuzz/1+"] {
        assert!(kit.replay(&format!("{version} {steps}")).is_ok(), "{version}");
    }
}
