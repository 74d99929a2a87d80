//! [`Crowd`] is a value with many authors and many keys. Small values are merged in one pass, so only large
//! ones test the merge that uses an index and handles a few events at a time.

use std::ops::Range;

use crdt::VersionVector;
use crdt::counter::PnCounter;
use crdt::dots::Cx;
use crdt::log::Log;
use crdt::map::OrMap;
use crdt::register::LwwRegister;
use crdt::replica::{Change, Replica};
use crdt::set::AwSet;
use crdt::testkit::{Codec, Deltas, Edited, Model, Ops, Pick};
use crdt::tree::{Position, Tree};

use super::damaged::{content, read};
use super::id;

type Value = (OrMap<u8, (PnCounter, Log<u8>)>, (OrMap<u8, AwSet<u8>>, Tree<LwwRegister<u8>>));

/// The number of replicas that have edited before a schedule begins. It is large enough for the map to build an index.
const GUESTS: u8 = 17;

/// A removal subsumes earlier removals as long as that adds at most this many runs of dots.
const INCLUDED: usize = 8;

#[derive(Clone)]
pub(crate) struct Crowd {
    replica: Replica<Value>,
    /// The previous edit. Repeating it, as users do, creates runs of dots in one place.
    last: Option<Edit>,
}

#[derive(Clone, Debug)]
pub(crate) enum Edit {
    /// Inserts elements into the set at each key.
    Insert {
        keys: Vec<u8>,
        members: Range<u8>,
    },
    RemoveKeys(Vec<u8>),
    RemoveMember {
        keys: Vec<u8>,
        member: u8,
    },
    RemoveAll,
    /// Increments this many times with another event in between, so that the superseded dots form many runs.
    Churn(u8),
    Count(i64),
    Append {
        key: u8,
        entries: u8,
    },
    RemoveCount,
    Plant(usize),
    /// Edits the tree as the subject `tree` does.
    Tree(u8),
}

fn make(edit: &Edit, (counts, (sets, tree)): &mut Value, cx: &mut Cx) {
    match edit {
        Edit::Insert { keys, members } => {
            for key in keys {
                sets.update(*key, cx, |set, cx| members.clone().for_each(|member| set.insert(member, cx)));
            }
        }
        Edit::RemoveKeys(keys) => keys.iter().for_each(|key| _ = sets.remove(key, cx)),
        Edit::RemoveMember { keys, member } => {
            keys.iter().for_each(|key| _ = sets.update(*key, cx, |set, cx| set.remove(member, cx)));
        }
        Edit::RemoveAll => sets.clear(cx),
        Edit::Churn(_) => {
            tree.create(None, Position::Last, cx);
            counts.update(0, cx, |(count, _), cx| count.add(1, cx));
        }
        Edit::Count(n) => counts.update(0, cx, |(count, _), cx| count.add(*n, cx)),
        Edit::Append { key, entries } => {
            counts.update(*key, cx, |(_, log), cx| (0..*entries).for_each(|n| log.append(n, cx)))
        }
        Edit::RemoveCount => _ = counts.remove(&0, cx),
        Edit::Plant(nodes) => (0..*nodes).for_each(|_| _ = tree.create(None, Position::Last, cx)),
        Edit::Tree(n) => tree.edit(&mut Pick::new(&[*n]), cx),
    }
}

thread_local! {
    /// The initial state of all replicas. The guests' ids sort both before and after the replicas' ids.
    static BEGINNING: Replica<Value> = {
        let mut all = Replica::new(id(0));
        for guest in (0..GUESTS).map(|n| u128::from(n) * 1_000) {
            let mut guest = Replica::<Value>::new(crdt::ReplicaId::from_u128(guest));
            all.apply(&guest.edit(0, |value, cx| {
                make(&Edit::Count(1), value, cx);
                make(&Edit::Append { key: 2, entries: 1 }, value, cx);
            }));
        }
        all
    };
}

/// Returns the number of runs of dots that a change removes.
fn runs(change: &Change<Value>) -> usize {
    let mut alone = Replica::new(id(0));
    alone.apply(change);
    alone.removals().removed().iter_ranges().count()
}

impl Model for Crowd {
    type Command = Edit;
    type View = <Value as Edited>::Shown;

    fn new(me: u8) -> Self {
        let mut replica = Replica::new(id(me));
        BEGINNING.with(|all| replica.merge(all));
        Crowd { replica, last: None }
    }

    fn command(&self, pick: &mut Pick<'_>) -> Edit {
        let (what, first) = (pick.below(64), pick.below(24) as u8);
        let (count, step) = ([1, 2, 6, 20][pick.below(4)], 1 + pick.below(2));
        let (mut keys, n): (Vec<u8>, _) = ((first..).step_by(step).take(count).collect(), pick.byte());
        if n >= 128 {
            keys.reverse();
        }
        match what {
            44.. => self.last.clone().unwrap_or(Edit::Count(1)),
            36..44 => Edit::Append { key: first % 2, entries: 1 + n % 2 },
            0 | 24..32 => Edit::Insert { keys, members: n % 2..n % 2 + 1 + n / 2 % 3 },
            1..=3 => Edit::RemoveKeys(keys),
            4..=9 if n % 16 == 15 => Edit::RemoveCount,
            4..=9 => Edit::Count(i64::from(n % 4) * 2 - 3),
            10..=12 => Edit::Plant([2, 17, 40][usize::from(n % 3)]),
            13..=19 => Edit::Tree(n),
            20 | 21 | 32..36 => Edit::Churn(2 + n % 10),
            _ if n % 16 == 15 => Edit::RemoveAll,
            _ => Edit::RemoveMember { keys, member: n % 3 },
        }
    }

    fn edit(&mut self, now: u64, edit: &Edit) {
        self.prepare(now, edit);
    }

    fn merge(&mut self, other: &Self) {
        self.replica.merge(&other.replica);
    }

    fn view(&self) -> Self::View {
        self.replica.view()
    }

    fn invariant(&self) -> Result<(), String> {
        self.replica.invariant()
    }

    fn reborn(&mut self, me: u8) {
        self.replica.reborn(me);
    }
}

impl Deltas for Crowd {
    type Version = VersionVector;
    type Delta = Vec<u8>;

    fn version(&self) -> VersionVector {
        self.replica.version()
    }

    fn delta_since(&self, since: &VersionVector) -> Vec<u8> {
        self.replica.delta_since(since).to_bytes()
    }

    fn apply_delta(&mut self, delta: &Vec<u8>) {
        assert_eq!(Change::from_bytes(delta).map(|change| self.replica.apply(&change)), Ok(()));
    }
}

impl Ops for Crowd {
    type Op = Vec<u8>;
    const CAUSAL: bool = false;

    fn prepare(&mut self, now: u64, edit: &Edit) -> Vec<u8> {
        self.last = Some(edit.clone());
        let mut change = self.replica.edit(now, |value, cx| make(edit, value, cx));
        if let Edit::Churn(times) = edit {
            let mut before = runs(&change);
            for _ in 1..*times {
                let next = self.replica.edit(now, |value, cx| make(edit, value, cx));
                before = if before <= INCLUDED { before + 1 } else { 1 };
                assert_eq!(runs(&next), before, "an increment removes the wrong number of runs");
                change.join(&next);
            }
        }
        change.to_bytes()
    }

    fn effect(&mut self, op: &Vec<u8>) {
        self.apply_delta(op);
    }
}

impl Codec for Crowd {
    fn to_bytes(&self) -> Vec<u8> {
        content(&self.replica.save()).to_vec()
    }

    fn from_bytes(me: u8, bytes: &[u8]) -> Result<Self, String> {
        read(me, bytes).map(|replica| Crowd { replica, last: None })
    }
}
