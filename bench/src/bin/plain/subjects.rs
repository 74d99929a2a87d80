//! The sets, maps and counters that are compared. A counter adds one for each key.

use crdt::causal::Tagged;
use crdt::counter::PnCounter;
use crdt::map::OrMap;
use crdt::oplog::{Add, AwSetOp, LwwMapOp, PoLog};
use crdt::register::MvRegister;
use crdt::replica::{Change, Replica};
use crdt::set::AwSet;
use crdt::traits::{OpCrdt, StateCrdt};
use crdt::{ReplicaId, codec};
use crdts::{CmRDT, CvRDT};

pub(crate) type Map = OrMap<u64, MvRegister<u64>>;
pub(crate) type TheirSet = crdts::Orswot<u64, u128>;
pub(crate) type TheirMap = crdts::Map<u64, crdts::MVReg<u64, u128>, u128>;
pub(crate) type TheirCounter = crdts::PNCounter<u128>;

/// The wall-clock time of all edits.
const NOW_MS: u64 = 1_800_000_000_000;

pub(crate) trait Subject: Clone {
    type Message: Clone;

    fn new(actor: u128) -> Self;
    fn receive(&mut self, message: Self::Message);
    /// Returns `false` if the subject has no states to merge.
    fn merge(&mut self, other: Self) -> bool;
    fn message_len(message: &Self::Message) -> usize;
    fn saved_len(&self) -> usize;

    fn insert(&mut self, key: u64) -> Self::Message;
    /// Returns `None` if the subject has no removals.
    fn remove(&mut self, _key: u64) -> Option<Self::Message> {
        None
    }
    fn has(&self, key: u64) -> bool;
    fn count(&self) -> usize;
}

/// A value of `crdts`, with the actor that edits it.
#[derive(Clone)]
pub(crate) struct Theirs<T> {
    actor: u128,
    value: T,
}

impl<T: CmRDT<Op: Clone>> Theirs<T> {
    fn apply(&mut self, op: T::Op) -> T::Op {
        self.value.apply(op.clone());
        op
    }
}

/// The methods that all logs have in common.
macro_rules! as_operations {
    ($op:ty) => {
        type Message = Tagged<$op>;

        fn new(actor: u128) -> Self {
            PoLog::new(ReplicaId::from_u128(actor), 0)
        }

        fn receive(&mut self, message: Self::Message) {
            self.effect(&message).expect("an operation in order");
        }

        fn merge(&mut self, _: Self) -> bool {
            false
        }

        fn message_len(message: &Self::Message) -> usize {
            codec::to_bytes(message).len()
        }

        fn saved_len(&self) -> usize {
            self.save().len()
        }
    };
}

/// The methods that all replicas have in common.
macro_rules! as_deltas {
    ($value:ty) => {
        type Message = Change<$value>;

        fn new(actor: u128) -> Self {
            Replica::new(ReplicaId::from_u128(actor))
        }

        fn receive(&mut self, message: Self::Message) {
            self.apply(&message);
        }

        fn merge(&mut self, other: Self) -> bool {
            StateCrdt::merge(self, &other);
            true
        }

        fn message_len(message: &Self::Message) -> usize {
            message.to_bytes().len()
        }

        fn saved_len(&self) -> usize {
            self.save().len()
        }
    };
}

/// The methods that all types of `crdts` have in common. They are encoded with postcard.
macro_rules! as_theirs {
    ($value:ty) => {
        type Message = <$value as CmRDT>::Op;

        fn new(actor: u128) -> Self {
            Theirs { actor, value: <$value>::new() }
        }

        fn receive(&mut self, message: Self::Message) {
            self.value.apply(message);
        }

        fn merge(&mut self, other: Self) -> bool {
            self.value.merge(other.value);
            true
        }

        fn message_len(message: &Self::Message) -> usize {
            postcard::to_vec(message).expect("an operation that serializes").len()
        }

        fn saved_len(&self) -> usize {
            postcard::to_vec(&self.value).expect("a value that serializes").len()
        }
    };
}

impl Subject for PoLog<AwSetOp<u64>> {
    as_operations!(AwSetOp<u64>);

    fn insert(&mut self, key: u64) -> Self::Message {
        self.apply(NOW_MS, AwSetOp::Insert(key))
    }

    fn remove(&mut self, key: u64) -> Option<Self::Message> {
        Some(self.apply(NOW_MS, AwSetOp::Remove(key)))
    }

    fn has(&self, key: u64) -> bool {
        self.contains(&key)
    }

    fn count(&self) -> usize {
        self.value().len()
    }
}

impl Subject for PoLog<LwwMapOp<u64, u64>> {
    as_operations!(LwwMapOp<u64, u64>);

    fn insert(&mut self, key: u64) -> Self::Message {
        self.apply(NOW_MS, LwwMapOp::Put(key, 1))
    }

    fn remove(&mut self, key: u64) -> Option<Self::Message> {
        Some(self.apply(NOW_MS, LwwMapOp::Remove(key)))
    }

    fn has(&self, key: u64) -> bool {
        self.get(&key).is_some()
    }

    fn count(&self) -> usize {
        self.value().len()
    }
}

impl Subject for PoLog<Add> {
    as_operations!(Add);

    fn insert(&mut self, _: u64) -> Self::Message {
        self.apply(NOW_MS, Add(1))
    }

    fn has(&self, _: u64) -> bool {
        self.value() > 0
    }

    fn count(&self) -> usize {
        self.value() as usize
    }
}

impl Subject for Replica<AwSet<u64>> {
    as_deltas!(AwSet<u64>);

    fn insert(&mut self, key: u64) -> Self::Message {
        self.edit(NOW_MS, |set, cx| set.insert(key, cx))
    }

    fn remove(&mut self, key: u64) -> Option<Self::Message> {
        Some(self.edit(NOW_MS, |set, cx| set.remove(&key, cx)))
    }

    fn has(&self, key: u64) -> bool {
        self.value().contains(&key)
    }

    fn count(&self) -> usize {
        self.value().len()
    }
}

impl Subject for Replica<Map> {
    as_deltas!(Map);

    fn insert(&mut self, key: u64) -> Self::Message {
        self.edit(NOW_MS, |map, cx| map.update(key, cx, |value, cx| value.set(1, cx)))
    }

    fn remove(&mut self, key: u64) -> Option<Self::Message> {
        Some(self.edit(NOW_MS, |map, cx| map.remove(&key, cx)))
    }

    fn has(&self, key: u64) -> bool {
        self.value().get(&key).is_some()
    }

    fn count(&self) -> usize {
        self.value().len()
    }
}

impl Subject for Replica<PnCounter> {
    as_deltas!(PnCounter);

    fn insert(&mut self, _: u64) -> Self::Message {
        self.edit(NOW_MS, |counter, cx| counter.add(1, cx))
    }

    fn has(&self, _: u64) -> bool {
        self.value().get() > 0
    }

    fn count(&self) -> usize {
        self.value().get() as usize
    }
}

impl Subject for Theirs<TheirSet> {
    as_theirs!(TheirSet);

    fn insert(&mut self, key: u64) -> Self::Message {
        let context = self.value.read_ctx().derive_add_ctx(self.actor);
        self.apply(self.value.add(key, context))
    }

    fn remove(&mut self, key: u64) -> Option<Self::Message> {
        Some(self.apply(self.value.rm(key, self.value.contains(&key).derive_rm_ctx())))
    }

    fn has(&self, key: u64) -> bool {
        self.value.contains(&key).val
    }

    fn count(&self) -> usize {
        self.value.iter().count()
    }
}

impl Subject for Theirs<TheirMap> {
    as_theirs!(TheirMap);

    fn insert(&mut self, key: u64) -> Self::Message {
        let context = self.value.read_ctx().derive_add_ctx(self.actor);
        self.apply(self.value.update(key, context, |value, context| value.write(1, context)))
    }

    fn remove(&mut self, key: u64) -> Option<Self::Message> {
        Some(self.apply(self.value.rm(key, self.value.get(&key).derive_rm_ctx())))
    }

    fn has(&self, key: u64) -> bool {
        self.value.get(&key).val.is_some()
    }

    fn count(&self) -> usize {
        self.value.len().val
    }
}

impl Subject for Theirs<TheirCounter> {
    as_theirs!(TheirCounter);

    fn insert(&mut self, _: u64) -> Self::Message {
        self.apply(self.value.inc(self.actor))
    }

    fn has(&self, _: u64) -> bool {
        self.value.read() > 0.into()
    }

    fn count(&self) -> usize {
        self.value.read().try_into().expect("a small total")
    }
}
