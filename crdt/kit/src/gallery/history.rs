//! Bugs that published libraries have had, reduced to their cause. Each names the report that describes it.

use std::collections::{BTreeMap, BTreeSet};

use crdt::testkit::semantics::SetCommand;
use crdt::testkit::{Deltas, Kit, Subject};

use super::wrong;

type Dot = (u8, u8);

/// An observed-remove set without tombstones: the dots of each element, and a clock of the dots that were seen.
#[derive(Clone, Default, Debug)]
struct Orswot {
    clock: BTreeMap<u8, u8>,
    dots: BTreeMap<u8, BTreeSet<Dot>>,
}

impl Orswot {
    fn edit(&mut self, me: u8, command: SetCommand) {
        match command {
            SetCommand::Add(element) => {
                let count = self.clock.entry(me).or_default();
                *count += 1;
                self.dots.insert(element, BTreeSet::from([(me, *count)]));
            }
            SetCommand::Remove(element) => _ = self.dots.remove(&element),
        }
    }

    fn has_seen(&self, (replica, count): Dot) -> bool {
        self.clock.get(&replica).is_some_and(|seen| *seen >= count)
    }

    fn dots_of(&self, element: u8) -> BTreeSet<Dot> {
        self.dots.get(&element).cloned().unwrap_or_default()
    }

    /// The correct merge: a dot survives if both sides have it, or if the side without it has not seen it.
    fn merge(&mut self, other: &Orswot) {
        let merged = |element: &u8| {
            let (ours, theirs) = (self.dots_of(*element), other.dots_of(*element));
            let survives = |dot: &Dot| {
                (ours.contains(dot) || !self.has_seen(*dot))
                    && (theirs.contains(dot) || !other.has_seen(*dot))
            };
            (*element, BTreeSet::from_iter(ours.union(&theirs).copied().filter(survives)))
        };
        let all = self.dots.keys().chain(other.dots.keys()).map(merged);
        self.dots = all.filter(|(_, dots)| !dots.is_empty()).collect();
        for (replica, count) in &other.clock {
            let seen = self.clock.entry(*replica).or_default();
            *seen = (*seen).max(*count);
        }
    }

    fn elements(&self) -> Vec<u8> {
        self.dots.keys().copied().collect()
    }
}

wrong! {
    /// An element that both sides have keeps all its dots, even those that the other side has removed
    /// (basho/riak_dt, pull request 82).
    OnBothSides(Orswot) -> Vec<u8>;
    command(_, pick) -> SetCommand { SetCommand::pick(pick) }
    edit(s, me, _, command) { s.edit(me, *command) }
    merge(s, o) {
        let shared = s.dots.iter().filter_map(|(element, dots)| Some((*element, dots | o.dots.get(element)?)));
        let shared = Vec::from_iter(shared);
        s.merge(o);
        s.dots.extend(shared);
    }
    view(s) { s.elements() }
}

wrong! {
    /// A merge takes the side whose clock is ahead, although a removal does not advance the clock
    /// (basho/riak_dt, pull requests 78 and 79).
    DominantClock(Orswot) -> Vec<u8>;
    command(_, pick) -> SetCommand { SetCommand::pick(pick) }
    edit(s, me, _, command) { s.edit(me, *command) }
    merge(s, o) {
        let is_ahead = |a: &Orswot, b: &Orswot| a.clock != b.clock && b.clock.iter().all(|(at, n)| a.has_seen((*at, *n)));
        if is_ahead(o, s) {
            s.clone_from(o);
        } else if !is_ahead(s, o) {
            s.merge(o);
        }
    }
    view(s) { s.elements() }
}

wrong! {
    /// An element keeps only the greatest of its concurrent dots, so removing that one also removes the other addition
    /// (the first draft in basho/riak_dt, pull request 54).
    GreatestDot(Orswot) -> Vec<u8>;
    command(_, pick) -> SetCommand { SetCommand::pick(pick) }
    edit(s, me, _, command) { s.edit(me, *command) }
    merge(s, o) {
        s.merge(o);
        s.dots.values_mut().for_each(|dots| *dots = dots.last().copied().into_iter().collect());
    }
    view(s) { s.elements() }
}

/// A map of sets, in which the keys and each value have clocks of their own.
#[derive(Clone, Default, Debug)]
struct MultiMap {
    keys: Orswot,
    values: BTreeMap<u8, Orswot>,
}

#[derive(Clone, Copy, Debug)]
enum Binding {
    Add { key: u8, value: u8 },
    RemoveKey(u8),
}

impl MultiMap {
    fn choose(pick: &mut crdt::testkit::Pick<'_>) -> Binding {
        let removes = pick.below(3) == 1;
        let key = pick.below(2) as u8;
        if removes { Binding::RemoveKey(key) } else { Binding::Add { key, value: pick.below(3) as u8 } }
    }

    /// Removing a key empties its set, which keeps its clock.
    fn edit(&mut self, me: u8, command: Binding) {
        match command {
            Binding::Add { key, value } => {
                self.keys.edit(me, SetCommand::Add(key));
                self.values.entry(key).or_default().edit(me, SetCommand::Add(value));
            }
            Binding::RemoveKey(key) => {
                self.keys.edit(me, SetCommand::Remove(key));
                self.values.entry(key).or_default().dots.clear();
            }
        }
    }

    fn merge(&mut self, other: &MultiMap) {
        self.keys.merge(&other.keys);
        for (key, set) in &other.values {
            self.values.entry(*key).or_default().merge(set);
        }
    }

    fn drop_removed_values(&mut self) {
        self.values.retain(|key, _| self.keys.dots.contains_key(key));
    }

    fn entries(&self) -> Vec<(u8, Vec<u8>)> {
        let values = |key| self.values.get(&key).map(Orswot::elements).unwrap_or_default();
        self.keys.elements().into_iter().map(|key| (key, values(key))).collect()
    }
}

wrong! {
    /// Removing a key also drops the clock of its set. When the key is added again, the set reuses old dots
    /// (the anomaly of `ORMap` that is discussed in akka/akka-core, pull request 22508).
    NestedClockLost(MultiMap) -> Vec<(u8, Vec<u8>)>;
    command(_, pick) -> Binding { MultiMap::choose(pick) }
    edit(s, me, _, command) { s.edit(me, *command); s.drop_removed_values() }
    merge(s, o) { s.merge(o); s.drop_removed_values() }
    view(s) { s.entries() }
}

wrong! {
    /// The delta of a removed key does not empty its set. If a concurrent addition keeps the key, the removed values
    /// stay with it (akka/akka-core, issue 22648).
    DeltaKeepsValues(MultiMap) -> Vec<(u8, Vec<u8>)>;
    command(_, pick) -> Binding { MultiMap::choose(pick) }
    edit(s, me, _, command) { s.edit(me, *command) }
    merge(s, o) { s.merge(o) }
    view(s) { s.entries() }
}

impl Deltas for DeltaKeepsValues {
    type Version = ();
    type Delta = MultiMap;

    fn version(&self) {}

    fn delta_since(&self, (): &()) -> MultiMap {
        let mut delta = self.s.clone();
        delta.drop_removed_values();
        delta
    }

    fn apply_delta(&mut self, delta: &MultiMap) {
        self.s.merge(delta);
    }
}

/// A counter, and the slots that its next delta must carry.
#[derive(Clone, Default, Debug)]
struct Buffered {
    counts: BTreeMap<u8, u64>,
    unsent: BTreeSet<u8>,
}

impl Buffered {
    fn receive(&mut self, counts: &BTreeMap<u8, u64>) {
        let is_new = |(slot, count): &(&u8, &u64)| self.counts.get(slot).is_none_or(|ours| ours < count);
        let new = BTreeMap::from_iter(counts.iter().filter(is_new).map(|(slot, count)| (*slot, *count)));
        if !new.is_empty() {
            self.unsent = new.keys().copied().collect();
            self.counts.extend(new);
        }
    }
}

wrong! {
    /// Receiving changes resets the replica's own delta, which others have not got yet
    /// (apple/swift-distributed-actors, pull request 210).
    DeltaResetByMerge(Buffered) -> u64;
    command(_, pick) -> u64 { 1 + pick.below(3) as u64 }
    edit(s, me, _, amount) { *s.counts.entry(me).or_default() += amount; s.unsent.insert(me); }
    merge(s, o) { s.receive(&o.counts) }
    view(s) { s.counts.values().sum() }
}

impl Deltas for DeltaResetByMerge {
    type Version = ();
    type Delta = BTreeMap<u8, u64>;

    fn version(&self) {}

    fn delta_since(&self, (): &()) -> Self::Delta {
        self.s.unsent.iter().filter_map(|slot| Some((*slot, *self.s.counts.get(slot)?))).collect()
    }

    fn apply_delta(&mut self, delta: &Self::Delta) {
        self.s.receive(delta);
    }
}

pub(super) fn all() -> Vec<Subject> {
    vec![
        Subject::wrong(
            "riak-on-both-sides",
            "an element that both sides have keeps the dots that one of them has removed",
            Kit::<OnBothSides>::new(),
        ),
        Subject::wrong(
            "riak-dominant-clock",
            "a merge takes the side with the greater clock, and misses the other's removals",
            Kit::<DominantClock>::new(),
        ),
        Subject::wrong(
            "riak-greatest-dot",
            "an element keeps only one of its concurrent dots",
            Kit::<GreatestDot>::new(),
        ),
        Subject::wrong(
            "akka-nested-clock",
            "removing a key drops the clock of its value",
            Kit::<NestedClockLost>::new(),
        ),
        Subject::wrong(
            "akka-delta-keeps-values",
            "the delta of a removed key does not remove its values",
            Kit::<DeltaKeepsValues>::new().deltas(),
        ),
        Subject::wrong(
            "swift-delta-reset",
            "a merge resets the delta that has not been sent yet",
            Kit::<DeltaResetByMerge>::new().deltas(),
        ),
    ]
}
