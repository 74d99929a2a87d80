//! The calls that make the types feel like those of the standard library. `DotStore` is not imported, so each
//! `clear` is the type's own.

use std::collections::BTreeMap;
use std::fmt::Debug;

use crdt::counter::{BoundedCounter, GCounter, OrCounter, PnCounter};
use crdt::dots::Cx;
use crdt::flag::{DwFlag, EwFlag};
use crdt::log::Log;
use crdt::map::{GMap, LwwMap, OrMap};
use crdt::one_of::OneOf;
use crdt::register::{LwwRegister, MaxRegister, MinRegister, MvRegister};
use crdt::replica::Replica;
use crdt::set::{AwSet, GSet, LwwSet, RwSet, TwoPhaseSet};
use crdt::tree::{Position, Tree};
use crdt::{Crdt, Dot, Hlc, ReplicaId, VersionVector};

fn id(n: u128) -> ReplicaId {
    ReplicaId::from_u128(n)
}

fn cx() -> Cx {
    Cx::new(id(1), 0, Hlc::ZERO)
}

/// Checks a loop forwards, backwards and from both ends, with its size hint at each step.
fn assert_loop<C, T: PartialEq + Debug>(collection: C, expected: &[T])
where
    C: Copy + IntoIterator<Item = T, IntoIter: DoubleEndedIterator + Send + Sync + Debug>,
{
    assert_eq!(Vec::from_iter(collection), expected);
    let mut backwards: Vec<T> = collection.into_iter().rev().collect();
    backwards.reverse();
    assert_eq!(backwards, expected);
    let (mut items, mut rest) = (collection.into_iter(), expected.iter());
    for step in 0..expected.len() + 2 {
        let (least, most) = items.size_hint();
        assert!(least <= rest.len() && most.is_none_or(|most| rest.len() <= most));
        if step % 2 == 0 {
            assert_eq!(items.next().as_ref(), rest.next());
        } else {
            assert_eq!(items.next_back().as_ref(), rest.next_back());
        }
    }
}

macro_rules! sets_with_removal {
    ($($test:ident: $set:ident,)*) => { $(
        #[test]
        fn $test() {
            let (mut set, cx) = ($set::<String>::default(), &mut cx());
            for member in ["soup", "a", "z", "tea", "dill", "rice"] {
                set.insert(member.into(), cx);
            }
            // These two rely on the argument's type being inferred.
            assert!(set.contains(&"soup".into()));
            assert!(set.remove(&"soup".into(), cx));
            for member in ["a", "z"] {
                assert!(set.contains_borrowed(member));
                assert!(set.remove_borrowed(member, cx));
                assert!(!set.contains_borrowed(member));
                assert!(!set.remove_borrowed(member, cx));
            }
            assert!(!set.contains_borrowed("never"));
            assert_loop(&set, &["dill", "rice", "tea"].map(String::from).each_ref());
        }
    )* };
}

sets_with_removal! {
    add_wins_set_loops_and_takes_borrowed_members: AwSet,
    remove_wins_set_loops_and_takes_borrowed_members: RwSet,
    lww_set_loops_and_takes_borrowed_members: LwwSet,
    two_phase_set_loops_and_takes_borrowed_members: TwoPhaseSet,
}

#[test]
fn grow_only_set_loops_and_takes_borrowed_members() {
    let (mut set, cx) = (GSet::<Vec<u8>>::default(), &mut cx());
    assert_loop(&set, &[]);
    set.insert(vec![2], cx);
    set.insert(vec![1], cx);
    assert!(set.contains(&[1].into()));
    assert!(set.contains_borrowed(&[2][..]) && !set.contains_borrowed(&[3][..]));
    assert_loop(&set, &[&vec![1], &vec![2]]);
}

#[test]
fn loop_skips_a_member_that_lost_to_a_permanent_removal() {
    let [mut a, mut b] = [1, 2].map(|n| Replica::<TwoPhaseSet<u8>>::new(id(n)));
    a.update(0, |set, cx| set.insert(1, cx));
    a.update(0, |set, cx| set.remove(&1, cx));
    a.apply(&b.edit(0, |set, cx| set.insert(1, cx)));
    assert_loop(a.value(), &[]);
    assert!(!a.value().contains_borrowed(&1));
}

macro_rules! nested_maps {
    ($($test:ident: $map:ident,)*) => { $(
        #[test]
        fn $test() {
            let (mut map, cx) = ($map::<String, PnCounter>::default(), &mut cx());
            map.update("tea".into(), cx, |n, cx| n.add(2, cx));
            map.update("dill".into(), cx, |n, cx| n.add(1, cx));
            assert!(map.contains_key("tea") && !map.contains_key("soup"));
            assert_eq!(map["tea"].get(), 2);
            assert_eq!(Vec::from_iter(map.keys()), ["dill", "tea"]);
            assert_eq!(Vec::from_iter(map.values().rev().map(PnCounter::get)), [2, 1]);
            assert_eq!((map.keys().len(), (&map).into_iter().len()), (2, 2));
            assert_loop(&map, &Vec::from_iter(map.iter()));
        }
    )* };
}

nested_maps! {
    observed_remove_map_reads_like_a_btree_map: OrMap,
    grow_only_map_reads_like_a_btree_map: GMap,
}

#[test]
fn lww_map_reads_like_a_btree_map() {
    let (mut map, cx) = (LwwMap::<String, u32>::default(), &mut cx());
    let mut model = BTreeMap::new();
    for n in 0..200 {
        map.put(n.to_string(), n, cx);
        model.insert(n.to_string(), n);
    }
    for key in (0..200).step_by(3).map(|n| n.to_string()) {
        map.remove(&key, cx);
        model.remove(&key);
    }
    assert!(map.contains_key("1") && !map.contains_key("3"));
    assert_eq!(map["1"], 1);
    assert!(map.keys().eq(model.keys()) && map.values().eq(model.values()));
    assert_loop(&map, &Vec::from_iter(&model));
}

#[test]
#[should_panic(expected = "no entry found for key")]
fn indexing_an_absent_key_panics() {
    let _ = LwwMap::<String, u32>::default()["tea"];
}

#[test]
fn log_and_multi_value_register_loop() {
    let [mut a, mut b] = [1, 2].map(|n| Replica::<(Log<u8>, MvRegister<u8>)>::new(id(n)));
    assert!(a.value().1.is_empty());
    a.update(2_000, |(log, register), cx| (log.append(1, cx), register.set(1, cx)));
    a.apply(&b.edit(1_000, |(log, register), cx| (log.append(2, cx), register.set(2, cx))));
    let (log, register) = a.value();
    assert_loop(log, &[&2, &1]);
    assert_loop(register, &[&1, &2]);
    assert_eq!(register.len(), 2);
}

#[test]
fn version_is_incremented_extended_and_looped_over() {
    // A large version is a tree.
    for replicas in [1, 300] {
        let mut version = VersionVector::new();
        version.extend((1..=replicas).map(|n| (id(n), 5)));
        assert_eq!(version.increment(id(1)), Dot::new(id(1), 6));
        assert_eq!(version.increment(id(999)), Dot::new(id(999), 1));
        version.extend([(id(1), 2), (id(1000), 0)]);
        assert_eq!(version.get(id(1)), 6);
        assert_eq!((&version).into_iter().len(), replicas as usize + 1);
        assert_eq!(VersionVector::from_iter(&version), version);
    }
}

#[derive(Crdt, Clone, PartialEq, Eq, Debug)]
enum Answer {
    Yes,
    Times(PnCounter),
}

/// Checks that the type is `Eq`, and that a clear empties it on both replicas and takes no event if it is empty.
fn assert_clears<T: crdt::dots::DotStore + Eq + Send + Sync>(
    fill: fn(&mut T, &mut Cx),
    clear: fn(&mut T, &mut Cx),
) {
    let [mut a, mut b] = [1, 2].map(|n| Replica::<T>::new(id(n)));
    b.apply(&a.edit(1_000, fill));
    assert_ne!(b.value(), &T::default());
    a.apply(&b.edit(2_000, clear));
    assert_eq!([a.value(), b.value()], [&T::default(); 2]);
    assert!(a.edit(3_000, clear).events().is_empty());
}

#[test]
fn every_type_has_its_own_clear() {
    assert_clears(|it, cx| it.insert(1, cx), AwSet::<u8>::clear);
    assert_clears(|it, cx| it.insert(1, cx), RwSet::<u8>::clear);
    assert_clears(|it, cx| it.insert(1, cx), LwwSet::<u8>::clear);
    assert_clears(|it, cx| _ = it.insert(1, cx), GSet::<u8>::clear);
    assert_clears(|it, cx| _ = it.insert(1, cx), TwoPhaseSet::<u8>::clear);
    assert_clears(|it, cx| it.update(1, cx, EwFlag::enable), OrMap::<u8, EwFlag>::clear);
    assert_clears(|it, cx| it.update(1, cx, EwFlag::enable), GMap::<u8, EwFlag>::clear);
    assert_clears(|it, cx| it.put(1, 2, cx), LwwMap::<u8, u8>::clear);
    assert_clears(|it, cx| it.append(1, cx), Log::<u8>::clear);
    assert_clears(|it, cx| _ = it.create(None, Position::Last, cx), Tree::<()>::clear);
    assert_clears(|it, cx| Answer::times(it, cx).add(1, cx), OneOf::<Answer>::clear);
    assert_clears(|it, cx| it.set(1, cx), LwwRegister::<u8>::clear);
    assert_clears(|it, cx| it.set(1, cx), MvRegister::<u8>::clear);
    assert_clears(|it, cx| it.set(1, cx), MaxRegister::<u8>::clear);
    assert_clears(|it, cx| it.set(1, cx), MinRegister::<u8>::clear);
    assert_clears(|it, cx| it.add(1, cx), GCounter::clear);
    assert_clears(|it, cx| it.add(1, cx), PnCounter::clear);
    assert_clears(|it, cx| it.add(1, cx), OrCounter::clear);
    assert_clears(EwFlag::enable, EwFlag::clear);
    assert_clears(DwFlag::enable, DwFlag::clear);
}

#[test]
fn clear_keeps_concurrent_edits_and_bounded_counters() {
    #[derive(Crdt, Clone, Default, PartialEq, Eq, Debug)]
    struct Shop {
        tags: RwSet<u8>,
        stock: OrMap<u8, BoundedCounter>,
    }
    let [mut a, mut b] = [1, 2].map(|n| Replica::<Shop>::new(id(n)));
    b.apply(&a.edit(0, |shop, cx| {
        shop.tags.insert(1, cx);
        shop.tags.insert(2, cx);
        shop.stock.update(7, cx, |stock, cx| stock.add(3, cx));
    }));
    let cleared = a.edit(0, |shop, cx| (shop.tags.clear(cx), shop.stock.clear(cx)));
    a.apply(&b.edit(0, |shop, cx| shop.tags.insert(2, cx)));
    b.apply(&cleared);
    assert_eq!(a.value(), b.value());
    assert_loop(&a.value().tags, &[&2]);
    assert_eq!(a.value().stock[&7].get(), 3);
}

#[test]
fn retain_removes_in_the_ordinary_way() {
    type All = ((RwSet<u8>, LwwSet<u8>), (LwwMap<u8, u8>, (TwoPhaseSet<u8>, (AwSet<u8>, OrMap<u8, EwFlag>))));
    let insert = |((rw, lww), (map, (once, (aw, flags)))): &mut All, cx: &mut Cx| {
        for n in [1, 2] {
            rw.insert(n, cx);
            lww.insert(n, cx);
            map.put(n, n, cx);
            once.insert(n, cx);
            aw.insert(n, cx);
            flags.update(n, cx, EwFlag::enable);
        }
    };
    let [mut a, mut b] = [1, 2].map(|n| Replica::<All>::new(id(n)));
    a.update(1_000, insert);
    a.update(3_000, |((rw, lww), (map, (once, (aw, flags)))), cx| {
        rw.retain(|n| *n == 1, cx);
        lww.retain(|n| *n == 1, cx);
        map.retain(|n, _| *n == 1, cx);
        once.retain(|n| *n == 1, cx);
        aw.retain(|n| *n == 1, cx);
        flags.retain(|n, _| *n == 1, cx);
        assert_eq!((aw.len(), flags.len()), (1, 1));
    });
    a.apply(&b.edit(2_000, insert));
    let ((rw, lww), (map, (once, (aw, flags)))) = a.value();
    assert_eq!([rw.len(), lww.len(), map.len(), once.len(), aw.len(), flags.len()], [1, 1, 1, 1, 2, 2]);
}
