//! A log of operations is indexed by key and by time. It must behave like a plain list that is scanned, and do little work.

use std::cell::Cell;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt::Debug;

use crdt::causal::Tagged;
use crdt::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt::oplog::{
    Add, Append, AwSetOp, DwFlagOp, EwFlagOp, Insert, LwwMapOp, LwwSetOp, LwwWrite, MapOp, MaxWrite,
    MinWrite, MvWrite, PoLog, PureOp, RwSetOp, TwoPhaseOp,
};
use crdt::traits::OpCrdt;
use crdt::{ReplicaId, VersionVector};
use proptest::prelude::*;

const REPLICAS: usize = 3;
const KEYS: u8 = 24;

fn id(n: usize) -> ReplicaId {
    ReplicaId::from_u128(n as u128 + 1)
}

/// The oracle, which knows nothing of keys or totals.
struct Scan<O> {
    stable: Vec<O>,
    /// Sorted by timestamp and event.
    open: Vec<Tagged<O>>,
}

impl<O: PureOp> Scan<O> {
    fn deliver(&mut self, new: &Tagged<O>) {
        self.stable.retain(|old| !old.is_overridden_by(&new.op));
        self.open.retain(|old| !(old.op.is_overridden_by(&new.op) && new.past.contains(old.dot)));
        if !new.op.is_done_at_once() {
            self.open.push(new.clone());
            self.open.sort_by_key(|op| (op.stamp, op.dot));
        }
    }

    fn compact(&mut self, stable: &VersionVector) {
        let done = self.open.iter().take_while(|op| stable.contains(op.dot)).count();
        self.stable.extend(self.open.drain(..done).map(|op| op.op));
        let others = Vec::from_iter(self.open.iter().map(|op| &op.op));
        self.stable = O::compact(std::mem::take(&mut self.stable), &others);
    }

    fn value(&self) -> O::Value {
        O::eval(self.stable.iter().chain(self.open.iter().map(|op| &op.op)))
    }
}

/// A user's operation, which has only the methods of the first release.
#[derive(Clone, PartialEq, Debug)]
struct Unkeyed<O>(O);

impl<O: PureOp> PureOp for Unkeyed<O> {
    type Value = O::Value;

    fn is_overridden_by(&self, newer: &Self) -> bool {
        self.0.is_overridden_by(&newer.0)
    }

    fn is_done_at_once(&self) -> bool {
        self.0.is_done_at_once()
    }

    fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> O::Value
    where
        O: 'a,
    {
        O::eval(ops.map(|op| &op.0))
    }

    fn compact(stable: Vec<Self>, others: &[&Self]) -> Vec<Self> {
        let others = Vec::from_iter(others.iter().map(|op| &op.0));
        O::compact(stable.into_iter().map(|op| op.0).collect(), &others).into_iter().map(Unkeyed).collect()
    }
}

impl<O: Encode> Encode for Unkeyed<O> {
    fn encode(&self, w: &mut Writer) {
        self.0.encode(w);
    }
}

impl<O: Decode> Decode for Unkeyed<O> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        O::decode(r).map(Unkeyed)
    }
}

/// The replica that acts, what it does, and three numbers from which an operation and its time are made.
type Step = (usize, u8, [u8; 3]);

/// Runs a schedule on logs and their oracles. `check` also gets each log with the oracle's value.
fn run<O>(steps: &[Step], op: impl Fn(u8, u8, u8) -> O, check: impl Fn(&PoLog<O>, &O::Value))
where
    O: PureOp<Value: PartialEq + Debug> + Encode + Decode,
{
    let mut logs = Vec::from_iter((0..REPLICAS).map(|n| PoLog::new(id(n), 0)));
    let mut scans = Vec::from_iter((0..REPLICAS).map(|_| Scan { stable: Vec::new(), open: Vec::new() }));
    let mut sent: Vec<Tagged<O>> = Vec::new();
    for (time, &(at, what, [kind, key, value])) in steps.iter().enumerate() {
        match what {
            0..=4 => {
                // Half of the operations go to few keys, so that they conflict.
                let key = key % if value % 2 == 0 { 2 } else { KEYS };
                let tagged = logs[at].apply(time as u64 + u64::from(value % 16), op(kind, key, value));
                scans[at].deliver(&tagged);
                sent.push(tagged);
            }
            5..=7 => {
                let known = logs[at].version().clone();
                for tagged in sent.iter().filter(|op| !known.contains(op.dot)).take(usize::from(key % 12)) {
                    logs[at].effect(tagged).unwrap();
                    scans[at].deliver(tagged);
                }
            }
            8 => {
                // An event is stable once all replicas have it, and so have all operations that are still on their way.
                let on_their_way = sent.iter().filter(|op| !logs[at].version().contains(op.dot));
                let versions = logs.iter().map(PoLog::version).chain(on_their_way.map(|op| &op.past));
                let stable =
                    versions.fold(logs[at].version().clone(), |stable, version| stable.meet(version));
                logs[at].compact(&stable);
                scans[at].compact(&stable);
            }
            _ => {
                let loaded = PoLog::load(&logs[at].save(), id(at), 0).unwrap();
                assert_eq!(loaded, logs[at]);
                logs[at] = loaded;
            }
        }
        let (log, scan) = (&logs[at], &scans[at]);
        assert_eq!(log.value(), scan.value());
        assert_eq!(log.len(), scan.stable.len() + scan.open.len());
        check(log, &scan.value());
    }
}

/// Runs a schedule on an operation, on a user's copy of it, and on a map of it.
fn agrees<O>(steps: &[Step], op: fn(u8, u8, u8) -> O, check: impl Fn(&PoLog<O>, &O::Value))
where
    O: PureOp<Value: PartialEq + Debug> + Encode + Decode,
{
    run(steps, op, check);
    run(steps, |kind, key, value| Unkeyed(op(kind, key, value)), |_, _| {});
    let in_map = |kind: u8, key, value: u8| match kind / 16 {
        0 => MapOp::Remove(value % 3),
        _ => MapOp::Update(value % 3, op(kind, key, value)),
    };
    run(steps, in_map, |log, map| {
        for key in 0..3 {
            assert_eq!(log.get(&key).as_ref(), map.get(&key));
        }
    });
}

/// Checks a set whose operations `$op` makes from a kind and a member.
macro_rules! set_agrees {
    ($steps:expr, $op:expr) => {
        agrees(
            $steps,
            |kind, member, _| $op(kind, member),
            |log, set| {
                for member in 0..KEYS {
                    assert_eq!(log.contains(&member), set.contains(&member));
                }
            },
        )
    };
}

fn either<O>(kind: u8, member: u8, insert: fn(u8) -> O, remove: fn(u8) -> O) -> O {
    if kind.is_multiple_of(3) { remove(member) } else { insert(member) }
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    prop::collection::vec((0..REPLICAS, 0..10u8, any::<[u8; 3]>()), 0..150)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn an_indexed_set_equals_the_plain_scan(steps in steps()) {
        set_agrees!(&steps, |kind: u8, member| match kind % 29 {
            0 => AwSetOp::Clear,
            _ => either(kind, member, AwSetOp::Insert, AwSetOp::Remove),
        });
        set_agrees!(&steps, |kind, member| either(kind, member, RwSetOp::Insert, RwSetOp::Remove));
        set_agrees!(&steps, |kind, member| either(kind, member, LwwSetOp::Insert, LwwSetOp::Remove));
        set_agrees!(&steps, |kind, member| either(kind, member, TwoPhaseOp::Insert, TwoPhaseOp::Remove));
        set_agrees!(&steps, |_, member| Insert(member));
    }

    #[test]
    fn an_indexed_map_equals_the_plain_scan(steps in steps()) {
        let op = |kind: u8, key, value| if kind.is_multiple_of(3) { LwwMapOp::Remove(key) } else { LwwMapOp::Put(key, value) };
        agrees(&steps, op, |log, map| {
            for key in 0..KEYS {
                assert_eq!(log.get(&key).as_ref(), map.get(&key));
            }
        });
    }

    #[test]
    fn a_running_total_equals_the_plain_scan(steps in steps()) {
        agrees(&steps, |_, _, value| Add(i64::from(value) - 128), |_, _| {});
        // Such a total takes too many operations to be kept, and later comes back within the bounds.
        agrees(&steps, |kind, _, _| Add(if kind % 8 < 5 { i64::MAX } else { i64::MIN }), |_, _| {});
        agrees(&steps, |_, _, value| MaxWrite(value), |_, _| {});
        agrees(&steps, |_, _, value| MinWrite(value), |_, _| {});
    }

    #[test]
    fn a_log_without_keys_equals_the_plain_scan(steps in steps()) {
        agrees(&steps, |kind, _, _| [EwFlagOp::Enable, EwFlagOp::Disable][usize::from(kind % 2)], |_, _| {});
        agrees(&steps, |kind, _, _| [DwFlagOp::Enable, DwFlagOp::Disable][usize::from(kind % 2)], |_, _| {});
        agrees(&steps, |_, _, value| LwwWrite(value), |_, _| {});
        agrees(&steps, |_, _, value| MvWrite(value), |_, _| {});
        agrees(&steps, |_, _, value| Append(value), |_, _| {});
    }

    /// A file can hold what no replica would keep, such as a removal of all members, which has no place among the keys.
    #[test]
    fn operations_that_contradict_their_order_cause_no_panic(steps in steps()) {
        let mut log = PoLog::new(id(0), 0);
        for (_, what, [_, key, _]) in steps {
            log.apply(0, Contradictory(key % KEYS));
            if what == 0 {
                log.compact(&log.version().clone());
            }
            prop_assert_eq!(log.value(), log.len());
        }
    }
}

/// Its order is not transitive.
#[derive(Clone, PartialEq, Debug)]
struct Contradictory(u8);

impl PureOp for Contradictory {
    type Value = usize;

    fn compare_keys(&self, other: &Self) -> Ordering {
        if self.0 == 0 || other.0 == 0 { Ordering::Equal } else { (self.0 % 7).cmp(&(other.0 % 5)) }
    }

    fn is_overridden_by(&self, newer: &Self) -> bool {
        self.0 % 3 == newer.0 % 3
    }

    fn eval<'a>(ops: impl Iterator<Item = &'a Self>) -> usize {
        ops.count()
    }
}

thread_local! {
    static WORK: Cell<u64> = const { Cell::new(0) };
}

/// A number that counts how often it is compared or copied.
#[derive(Eq, Debug)]
struct Counted(u64);

impl Clone for Counted {
    fn clone(&self) -> Self {
        WORK.set(WORK.get() + 1);
        Counted(self.0)
    }
}

impl Ord for Counted {
    fn cmp(&self, other: &Self) -> Ordering {
        WORK.set(WORK.get() + 1);
        self.0.cmp(&other.0)
    }
}

impl PartialOrd for Counted {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Counted {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

/// Checks that writing, receiving, reading and compacting cost about the same in a log that is 16 times as long.
fn scales<O: PureOp>(op: impl Fn(u64) -> O, read: impl Fn(&PoLog<O>, u64)) {
    let [short, long] = [256, 4096].map(|len| {
        let [mut writer, mut reader] = [0, 1].map(|n| PoLog::new(id(n), 0));
        WORK.set(0);
        for n in 0..len {
            reader.effect(&writer.apply(n, op(n))).unwrap();
            read(&reader, n);
            // Half of the operations are not stable yet.
            reader.compact(&VersionVector::from_iter([(id(0), n / 2)]));
        }
        WORK.get() / len
    });
    assert!(short > 0 && long <= 2 * short, "{}: {short} and {long}", std::any::type_name::<O>());
}

#[test]
fn the_work_for_an_operation_hardly_grows_with_the_log() {
    let key = |n: u64| Counted(n.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    scales(|n| AwSetOp::Insert(key(n)), |log, n| assert!(log.contains(&key(n))));
    scales(|n| RwSetOp::Remove(key(n)), |log, n| assert!(!log.contains(&key(n))));
    scales(|n| LwwSetOp::Insert(key(n)), |log, n| assert!(log.contains(&key(n))));
    scales(|n| TwoPhaseOp::Remove(key(n)), |log, n| assert!(!log.contains(&key(n))));
    scales(|n| Insert(key(n)), |log, n| assert!(log.contains(&key(n))));
    scales(|n| LwwMapOp::Put(key(n), n), |log, n| assert_eq!(log.get(&key(n)), Some(n)));
    // No write overrides an earlier one here.
    scales(|n| MinWrite(Counted(n)), |log, _| assert_eq!(log.value(), Some(Counted(0))));
    scales(|n| MaxWrite(Counted(!n)), |log, _| assert_eq!(log.value(), Some(Counted(!0))));
    scales(|_| MapOp::Update(key(1), Add(1)), |log, n| assert_eq!(log.get(&key(1)), Some(n as i64 + 1)));
    scales(|n| MapOp::Update(key(1), Append(n)), |_, _| {});
    let member = |n| MapOp::Update(key(1), AwSetOp::Insert(key(n)));
    scales(member, |log, n| {
        let found = log.value_at(|op| op.compare_keys(&member(n)));
        assert_eq!(found, BTreeMap::from([(key(1), [key(n)].into())]));
    });
}
