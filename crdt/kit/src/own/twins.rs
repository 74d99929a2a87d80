//! Pairs each op-based type with its state-based twin, and defines the edits and the views of both.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use crdt::codec::{Decode, Encode};
use crdt::counter::{GCounter, PnCounter};
use crdt::dots::{Cx, DotStore};
use crdt::flag::{DwFlag, EwFlag};
use crdt::log::Log;
use crdt::map::{GMap, LwwMap, OrMap};
use crdt::oplog::{
    Add, Append, AwSetOp, DwFlagOp, EwFlagOp, Insert, LwwMapOp, LwwSetOp, LwwWrite, MapOp, MaxWrite,
    MinWrite, MvWrite, PureOp, RwSetOp, TwoPhaseOp,
};
use crdt::register::{LwwRegister, MaxRegister, MinRegister, MvRegister};
use crdt::set::{AwSet, GSet, LwwSet, RwSet, TwoPhaseSet};

use super::logs::{Fresh, fresh};

/// A type in both its op-based and its state-based form.
pub(super) trait Twins: 'static {
    type State: DotStore;
    type Op: PureOp<Value: Shown> + Encode + Decode;

    /// Returns the operation that `n` selects, or `None` if it would do nothing.
    fn op(n: u8, state: &Self::State) -> Option<Self::Op>;
    fn edit(state: &mut Self::State, op: &Self::Op, cx: &mut Cx);
    fn shown(state: &Self::State) -> <Self::Op as PureOp>::Value;
}

macro_rules! twins {
    ($($name:ident: $state:ty, $op:ty, $value:ty, |$n:ident, $s:ident| $make:expr, |$e:ident, $o:ident, $cx:ident| $edit:expr, |$v:ident| $shown:expr);* $(;)?) => {
        $(struct $name;
        impl Twins for $name {
            type State = $state;
            type Op = $op;
            fn op($n: u8, $s: &$state) -> Option<$op> { $make }
            fn edit($e: &mut $state, $o: &$op, $cx: &mut Cx) { $edit }
            fn shown($v: &$state) -> $value { $shown }
        })*

        /// The name and constructor of each type.
        pub(super) const ALL: &[(&str, Fresh)] = &[$((stringify!($name), fresh::<$name>)),*];
    };
}

twins! {
    Counter: PnCounter, Add, i64,
        |n, _s| (n % 7 != 3).then(|| Add(i64::from(n % 7) - 3)),
        |state, op, cx| state.add(op.0, cx),
        |state| state.get();
    Huge: Log<i64>, Add, i64, // The units are so large that sums overflow, so the twin is a log, not a counter.
        |n, _s| (n % 7 != 3).then(|| Add((i64::from(n % 7) - 3) << 61)),
        |state, op, cx| state.append(op.0 >> 61, cx),
        |state| state.iter().sum::<i64>().saturating_mul(1 << 61);
    Aw: AwSet<u8>, AwSetOp<u8>, BTreeSet<u8>,
        |n, set| Some(match n % 5 {
            0 | 1 => AwSetOp::Insert(n / 5 % 3),
            2 | 3 if set.contains(&(n / 5 % 3)) => AwSetOp::Remove(n / 5 % 3),
            4 if !set.is_empty() => AwSetOp::Clear,
            _ => return None,
        }),
        |set, op, cx| match op {
            AwSetOp::Insert(m) => set.insert(*m, cx),
            AwSetOp::Remove(m) => assert!(set.remove(m, cx)),
            AwSetOp::Clear => set.clear(cx),
        },
        |set| set.iter().copied().collect();
    Rw: RwSet<u8>, RwSetOp<u8>, BTreeSet<u8>,
        |n, set| match n % 2 {
            0 => Some(RwSetOp::Insert(n / 2 % 3)),
            _ => set.contains(&(n / 2 % 3)).then_some(RwSetOp::Remove(n / 2 % 3)),
        },
        |set, op, cx| match op {
            RwSetOp::Insert(m) => set.insert(*m, cx),
            RwSetOp::Remove(m) => assert!(set.remove(m, cx)),
        },
        |set| set.iter().copied().collect();
    Ew: EwFlag, EwFlagOp, bool,
        |n, flag| match n % 2 {
            0 => Some(EwFlagOp::Enable),
            _ => flag.is_enabled().then_some(EwFlagOp::Disable),
        },
        |flag, op, cx| if *op == EwFlagOp::Enable { flag.enable(cx) } else { flag.disable(cx) },
        |flag| flag.is_enabled();
    Dw: DwFlag, DwFlagOp, bool,
        |n, flag| match n % 2 {
            0 => Some(DwFlagOp::Enable),
            _ => flag.is_enabled().then_some(DwFlagOp::Disable),
        },
        |flag, op, cx| if *op == DwFlagOp::Enable { flag.enable(cx) } else { flag.disable(cx) },
        |flag| flag.is_enabled();
    Lww: LwwRegister<u8>, LwwWrite<u8>, Option<u8>,
        |n, _s| Some(LwwWrite(n)),
        |register, op, cx| register.set(op.0, cx),
        |register| register.get().copied();
    Mv: MvRegister<u8>, MvWrite<u8>, Vec<u8>,
        |n, _s| Some(MvWrite(n)),
        |register, op, cx| register.set(op.0, cx),
        |register| { let mut all: Vec<u8> = register.iter().copied().collect(); all.sort_unstable(); all };
    Lines: Log<u8>, Append<u8>, Vec<u8>,
        |n, _s| Some(Append(n)),
        |log, op, cx| log.append(op.0, cx),
        |log| log.iter().copied().collect();
    Growing: GSet<u8>, Insert<u8>, BTreeSet<u8>,
        |n, set| (!set.contains(&(n % 4))).then_some(Insert(n % 4)),
        |set, op, cx| assert!(set.insert(op.0, cx)),
        |set| set.iter().copied().collect();
    Grown: GCounter, Add, i64,
        |n, _s| (!n.is_multiple_of(4)).then(|| Add(i64::from(n % 4))),
        |count, op, cx| count.add(op.0 as u64, cx),
        |count| count.get() as i64;
    TwoPhase: TwoPhaseSet<u8>, TwoPhaseOp<u8>, BTreeSet<u8>,
        |n, set| match (n % 3, n / 3 % 4) {
            (0, m) => set.contains(&m).then_some(TwoPhaseOp::Remove(m)),
            (_, m) => (!set.contains(&m) && !set.was_removed(&m)).then_some(TwoPhaseOp::Insert(m)),
        },
        |set, op, cx| assert!(match op {
            TwoPhaseOp::Insert(m) => set.insert(*m, cx),
            TwoPhaseOp::Remove(m) => set.remove(m, cx),
        }),
        |set| set.iter().copied().collect();
    LwwMembers: LwwSet<u8>, LwwSetOp<u8>, BTreeSet<u8>,
        |n, set| match n % 2 {
            0 => Some(LwwSetOp::Insert(n / 2 % 3)),
            _ => set.contains(&(n / 2 % 3)).then_some(LwwSetOp::Remove(n / 2 % 3)),
        },
        |set, op, cx| match op {
            LwwSetOp::Insert(m) => set.insert(*m, cx),
            LwwSetOp::Remove(m) => assert!(set.remove(m, cx)),
        },
        |set| set.iter().copied().collect();
    LwwEntries: LwwMap<u8, u8>, LwwMapOp<u8, u8>, BTreeMap<u8, u8>,
        |n, map| match n % 3 {
            0 => map.get(&(n / 3 % 3)).map(|_| LwwMapOp::Remove(n / 3 % 3)),
            _ => Some(LwwMapOp::Put(n / 3 % 3, n)),
        },
        |map, op, cx| match op {
            LwwMapOp::Put(key, value) => map.put(*key, *value, cx),
            LwwMapOp::Remove(key) => assert!(map.remove(key, cx)),
        },
        |map| map.iter().map(|(key, value)| (*key, *value)).collect();
    Greatest: MaxRegister<u8>, MaxWrite<u8>, Option<u8>,
        |n, best| best.get().is_none_or(|best| n > *best).then_some(MaxWrite(n)),
        |best, op, cx| best.set(op.0, cx),
        |best| best.get().copied();
    Least: MinRegister<u8>, MinWrite<u8>, Option<u8>,
        |n, best| best.get().is_none_or(|best| n < *best).then_some(MinWrite(n)),
        |best, op, cx| best.set(op.0, cx),
        |best| best.get().copied();
    SetsByKey: OrMap<u8, AwSet<u8>>, MapOp<u8, AwSetOp<u8>>, BTreeMap<u8, BTreeSet<u8>>,
        |n, map| {
            let key = n / 4 % 2;
            match (n % 4, map.get(&key)) {
                (0, at) => at.map(|_| MapOp::Remove(key)),
                (1, Some(set)) => set.contains(&(n / 8 % 3)).then_some(MapOp::Update(key, AwSetOp::Remove(n / 8 % 3))),
                _ => Some(MapOp::Update(key, AwSetOp::Insert(n / 8 % 3))),
            }
        },
        |map, op, cx| match op {
            MapOp::Update(key, op) => map.update(*key, cx, |set, cx| Aw::edit(set, op, cx)),
            MapOp::Remove(key) => assert!(map.remove(key, cx)),
        },
        |map| map.iter().map(|(key, set)| (*key, Aw::shown(set))).collect();
    MapsOfWrites: OrMap<u8, OrMap<u8, MvRegister<u8>>>, MapOp<u8, MapOp<u8, MvWrite<u8>>>, BTreeMap<u8, BTreeMap<u8, Vec<u8>>>,
        |n, map| {
            let (outer, inner) = (n / 4 % 2, n / 8 % 2);
            match (n % 4, map.get(&outer)) {
                (0, at) => at.map(|_| MapOp::Remove(outer)),
                (1, Some(map)) => map.get(&inner).map(|_| MapOp::Update(outer, MapOp::Remove(inner))),
                _ => Some(MapOp::Update(outer, MapOp::Update(inner, MvWrite(n)))),
            }
        },
        |map, op, cx| match op {
            MapOp::Remove(key) => assert!(map.remove(key, cx)),
            MapOp::Update(key, MapOp::Remove(inner)) => map.update(*key, cx, |map, cx| assert!(map.remove(inner, cx))),
            MapOp::Update(key, MapOp::Update(inner, op)) => {
                map.update(*key, cx, |map, cx| map.update(*inner, cx, |register, cx| register.set(op.0, cx)));
            }
        },
        |map| map.iter().map(|(key, map)| (*key, map.iter().map(|(key, all)| (*key, Mv::shown(all))).collect())).collect();
    GrowingMap: GMap<u8, GSet<u8>>, MapOp<u8, Insert<u8>>, BTreeMap<u8, BTreeSet<u8>>,
        |n, map| {
            let (key, member) = (n % 3, n / 3 % 3);
            let is_in = map.get(&key).is_some_and(|set| set.contains(&member));
            (!is_in).then_some(MapOp::Update(key, Insert(member)))
        },
        |map, op, cx| if let MapOp::Update(key, op) = op {
            map.update(*key, cx, |set, cx| assert!(set.insert(op.0, cx)));
        },
        |map| map.iter().map(|(key, set)| (*key, Growing::shown(set))).collect();
}

/// A view that can be sorted for comparison. One twin orders concurrent values by dot, and the other by timestamp.
pub(super) trait Shown: Sized + PartialEq + Debug {
    fn sorted(self) -> Self {
        self
    }
}
impl Shown for i64 {}
impl Shown for bool {}
impl Shown for u8 {}
impl Shown for Option<u8> {}
impl Shown for BTreeSet<u8> {}
impl<V: Shown> Shown for BTreeMap<u8, V> {
    fn sorted(self) -> Self {
        self.into_iter().map(|(key, value)| (key, value.sorted())).collect()
    }
}
impl Shown for Vec<u8> {
    fn sorted(mut self) -> Self {
        self.sort_unstable();
        self
    }
}
