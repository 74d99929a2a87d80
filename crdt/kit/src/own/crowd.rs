//! [`Crowd`]: a value with many authors and many keys. Small values are merged in one pass; large ones by an index, and a few
//! events at a time.

use std::ops::Range;

use crdt::VersionVector;
use crdt::codec::seal;
use crdt::counter::PnCounter;
use crdt::dots::DotStore;
use crdt::map::OrMap;
use crdt::register::LwwRegister;
use crdt::replica::{Change, Replica};
use crdt::set::AwSet;
use crdt::testkit::{Codec, Deltas, Edited, Model, Ops, Pick};
use crdt::tree::{Position, Tree};

use super::id;

type Value = (OrMap<u8, PnCounter>, (OrMap<u8, AwSet<u8>>, Tree<LwwRegister<u8>>));

/// How many have counted before a schedule begins.
const GUESTS: u8 = 17;

#[derive(Clone)]
pub(crate) struct Crowd(Replica<Value>);

#[derive(Clone, Debug)]
pub(crate) enum Edit {
    /// Puts members into the set at each key.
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
    Count(i64),
    RemoveCount,
    Plant(usize),
    /// As the subject `tree` does.
    Tree(u8),
}

thread_local! {
    /// What all replicas have at first. The guests' numbers lie before and behind theirs.
    static BEGINNING: Replica<Value> = {
        let mut all = Replica::new(id(0));
        for guest in (0..GUESTS).map(|n| u128::from(n) * 1_000) {
            let mut guest = Replica::<Value>::new(crdt::ReplicaId::from_u128(guest));
            all.apply(&guest.edit(0, |(counts, _), cx| counts.update(0, cx, |count, cx| count.add(1, cx))));
        }
        all
    };
}

impl Model for Crowd {
    type Command = Edit;
    type View = <Value as Edited>::Shown;

    fn new(me: u8) -> Self {
        let mut replica = Replica::new(id(me));
        BEGINNING.with(|all| replica.merge(all));
        Crowd(replica)
    }

    fn command(&self, pick: &mut Pick<'_>) -> Edit {
        let (what, first) = (pick.below(32), pick.below(24) as u8);
        let (count, step) = ([1, 2, 6, 20][pick.below(4)], 1 + pick.below(2));
        let (mut keys, n): (Vec<u8>, _) = ((first..).step_by(step).take(count).collect(), pick.byte());
        if n >= 128 {
            keys.reverse();
        }
        match what {
            0 | 20.. => Edit::Insert { keys, members: n % 2..n % 2 + 1 + n / 2 % 3 },
            1..=3 => Edit::RemoveKeys(keys),
            4..=9 if n % 16 == 15 => Edit::RemoveCount,
            4..=9 => Edit::Count(i64::from(n % 4) * 2 - 3),
            10 => Edit::Plant(2 * count),
            11..=17 => Edit::Tree(n),
            _ if n % 16 == 15 => Edit::RemoveAll,
            _ => Edit::RemoveMember { keys, member: n % 3 },
        }
    }

    fn edit(&mut self, now: u64, edit: &Edit) {
        self.prepare(now, edit);
    }

    fn merge(&mut self, other: &Self) {
        self.0.merge(&other.0);
    }

    fn view(&self) -> Self::View {
        self.0.view()
    }

    fn invariant(&self) -> Result<(), String> {
        self.0.invariant()
    }

    fn reborn(&mut self, me: u8) {
        self.0.reborn(me);
    }
}

impl Deltas for Crowd {
    type Version = VersionVector;
    type Delta = Vec<u8>;

    fn version(&self) -> VersionVector {
        self.0.version()
    }

    fn delta_since(&self, since: &VersionVector) -> Vec<u8> {
        self.0.delta_since(since).to_bytes()
    }

    fn apply_delta(&mut self, delta: &Vec<u8>) {
        assert_eq!(Change::from_bytes(delta).map(|change| self.0.apply(&change)), Ok(()));
    }
}

impl Ops for Crowd {
    type Op = Vec<u8>;
    const CAUSAL: bool = false;

    fn prepare(&mut self, now: u64, edit: &Edit) -> Vec<u8> {
        let change = self.0.edit(now, |(counts, (sets, tree)), cx| match edit {
            Edit::Insert { keys, members } => {
                for key in keys {
                    sets.update(*key, cx, |set, cx| {
                        members.clone().for_each(|member| set.insert(member, cx))
                    });
                }
            }
            Edit::RemoveKeys(keys) => keys.iter().for_each(|key| _ = sets.remove(key, cx)),
            Edit::RemoveMember { keys, member } => {
                keys.iter().for_each(|key| _ = sets.update(*key, cx, |set, cx| set.remove(member, cx)));
            }
            Edit::RemoveAll => sets.clear(cx),
            Edit::Count(n) => counts.update(0, cx, |count, cx| count.add(*n, cx)),
            Edit::RemoveCount => _ = counts.remove(&0, cx),
            Edit::Plant(nodes) => (0..*nodes).for_each(|_| _ = tree.create(None, Position::Last, cx)),
            Edit::Tree(n) => tree.edit(&mut Pick::new(&[*n]), cx),
        });
        change.to_bytes()
    }

    fn effect(&mut self, op: &Vec<u8>) {
        self.apply_delta(op);
    }
}

/// Without the frame of a file, whose checksum would keep all damage from the readers behind it.
impl Codec for Crowd {
    fn to_bytes(&self) -> Vec<u8> {
        let file = self.0.save();
        file[5..file.len() - 4].to_vec()
    }

    fn from_bytes(me: u8, bytes: &[u8]) -> Result<Self, String> {
        let read = Crowd(Codec::from_bytes(me, &seal(b"CRDR", 2, bytes))?);
        assert_eq!(read.to_bytes(), bytes, "it is accepted in a form that nobody writes");
        Ok(read)
    }
}
