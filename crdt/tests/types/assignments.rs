//! An assignment inside an edit either means what it says, or panics and leaves the replica sound.

use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crdt::Crdt;
use crdt::counter::PnCounter;
use crdt::dots::{Cx, DotStore};
use crdt::map::OrMap;
use crdt::register::LwwRegister;
use crdt::replica::Replica;
use crdt::set::AwSet;
use crdt::traits::StateCrdt;
use proptest::prelude::*;

use crate::support::id;

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
struct Shelf {
    tags: AwSet<u32>,
    spare: AwSet<u32>,
    lists: OrMap<u32, AwSet<u32>>,
    count: PnCounter,
}

const PROPER: u8 = 6;
const ALL: u8 = 19;

/// The first [`PROPER`] kinds use `cx` as they should. `foreign` is of another replica, and `past` of this one.
fn change(it: &mut Shelf, cx: &mut Cx, (kind, n): (u8, u32), foreign: &Shelf, past: &Shelf) {
    match kind {
        0 => it.tags.insert(n, cx),
        1 => it.spare.insert(n, cx),
        2 => it.lists.update(n, cx, |list, cx| list.insert(n, cx)),
        3 => it.count.add(1, cx),
        4 => _ = it.tags.remove(&n, cx),
        5 => _ = it.lists.remove(&n, cx),
        6 => it.tags = AwSet::default(),
        7 => it.spare = it.tags.clone(),
        8 => mem::swap(&mut it.tags, &mut it.spare),
        9 => drop(mem::take(&mut it.count)),
        10 => {
            let copy = it.lists.get(&n).cloned().unwrap_or_default();
            it.lists.update(n + 1, cx, |list, _| *list = copy);
        }
        11 => it.lists.update(n, cx, |list, _| *list = AwSet::default()),
        12 => it.tags = foreign.tags.clone(),
        13 => *it = past.clone(),
        14 => _ = it.tags.clone().remove(&n, cx),
        15 => it.tags.clone().insert(n, cx),
        16 => {
            it.tags = foreign.tags.clone();
            it.tags.clear(cx);
        }
        17 => {
            let mut fresh = AwSet::default();
            fresh.insert(n, cx);
            it.lists.update(n, cx, |list, _| *list = fresh);
        }
        _ => {
            let mut fresh = AwSet::default();
            fresh.insert(n, cx);
            it.lists.update(n + 100, cx, |list, cx| {
                *list = fresh;
                list.insert(n + 1, cx);
            });
        }
    }
}

/// A replica with something in each field, and `lists` lists.
fn filled(author: usize, lists: u32) -> Replica<Shelf> {
    let (mut replica, none) = (Replica::new(id(author)), Shelf::default());
    replica.update(0, |it, cx| {
        (0..4).for_each(|kind| change(it, cx, (kind, 1), &none, &none));
        (0..lists).for_each(|n| change(it, cx, (2, n), &none, &none));
    });
    replica
}

/// Returns `None` after a panic, which must name the remedy.
fn unless_refused<R>(run: impl FnOnce() -> R) -> Option<R> {
    let panic = match catch_unwind(AssertUnwindSafe(run)) {
        Ok(result) => return Some(result),
        Err(panic) => panic,
    };
    let message = panic.downcast_ref::<&str>().unwrap();
    assert!(message.contains("`clear(cx)`"), "{message}");
    None
}

fn assert_sound(replica: &Replica<Shelf>, peer: &mut Replica<Shelf>) {
    peer.apply(&replica.delta_since(peer.seen().version()));
    assert_eq!((peer.value(), peer.seen()), (replica.value(), replica.seen()));
    assert_eq!(&Replica::load(&replica.save(), replica.author()).unwrap(), replica);
}

fn edits() -> impl Strategy<Value = Vec<Vec<(u8, u32)>>> {
    let kind = prop_oneof![0..PROPER, 0..ALL];
    prop::collection::vec(prop::collection::vec((kind, 0..4u32), 1..4), 1..8)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    /// With 40 lists, the map has an index.
    #[test]
    #[cfg_attr(not(debug_assertions), ignore = "only debug builds check edits")]
    fn an_edit_means_what_it_says_or_panics(edits in edits(), lists in prop_oneof![Just(0), Just(40)]) {
        let (mut a, foreign) = (filled(0, lists), filled(5, 0));
        let (mut b, past) = (a.fork(id(1)), a.value().clone());
        for edit in edits {
            let said = unless_refused(|| a.edit_with(0, |it, cx| {
                edit.iter().for_each(|step| change(it, cx, *step, foreign.value(), &past));
                it.clone()
            }));
            match said {
                Some((change, said)) => {
                    b.apply(&change);
                    prop_assert_eq!((a.value(), b.value()), (&said, &said));
                }
                None => {
                    prop_assert!(edit.iter().any(|(kind, _)| *kind >= PROPER));
                    // There is no change to send, so none of the edit may stay.
                    prop_assert_eq!((a.value(), a.seen()), (b.value(), b.seen()));
                }
            }
            assert_sound(&a, &mut b);
            // A removal from elsewhere needs the index to be right.
            a.apply(&b.edit(0, |it, cx| it.lists.update(100 + edit[0].1, cx, |list, cx| list.remove(&edit[0].1, cx))));
            prop_assert_eq!(a.value(), b.value());
        }
    }

    #[test]
    #[cfg_attr(not(debug_assertions), ignore = "only debug builds check edits")]
    fn an_edit_in_order_means_what_it_says_or_panics(edits in edits()) {
        let (mut a, foreign) = (filled(0, 0), filled(5, 0));
        let past = a.value().clone();
        for edit in edits {
            let mut b = a.clone();
            let said = unless_refused(|| a.edit_in_order(id(0), 0, |it, cx| {
                edit.iter().for_each(|step| change(it, cx, *step, foreign.value(), &past));
                it.clone()
            }));
            if let Some((change, said)) = said {
                b.apply_in_order(&change);
                prop_assert_eq!((a.value(), b.value()), (&said, &said));
            }
            prop_assert_eq!(&Replica::load(&a.save(), id(0)).unwrap(), &a);
        }
    }

    #[test]
    #[cfg_attr(not(debug_assertions), ignore = "only debug builds check edits")]
    fn an_edit_that_assigns_and_then_panics_leaves_a_sound_replica(edits in edits()) {
        let (mut a, foreign) = (filled(0, 0), filled(5, 0));
        let (mut b, past) = (a.fork(id(1)), a.value().clone());
        for edit in edits {
            let failed = catch_unwind(AssertUnwindSafe(|| a.update(0, |it, cx| {
                edit.iter().for_each(|step| change(it, cx, *step, foreign.value(), &past));
                panic!("as apps do");
            })));
            prop_assert!(failed.is_err());
            assert_sound(&a, &mut b);
        }
    }

    /// This holds in release builds too.
    #[test]
    fn what_is_saved_loads(edits in edits(), is_foreign_a_clone: bool) {
        let mut a = filled(0, 0);
        let mut foreign = a.fork(id(if is_foreign_a_clone { 0 } else { 5 }));
        foreign.update(0, |it, cx| (0..4).for_each(|n| it.tags.insert(n, cx)));
        let past = a.value().clone();
        for edit in edits {
            unless_refused(|| a.update(0, |it, cx| {
                edit.iter().for_each(|step| change(it, cx, *step, foreign.value(), &past));
            }));
            for saved in [unless_refused(|| a.save()), unless_refused(|| a.save_with_type())].iter().flatten() {
                prop_assert_eq!(Replica::<Shelf>::load(saved, id(1)).err(), None);
            }
        }
    }
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "only debug builds check edits")]
fn each_plain_assignment_is_refused_at_once_and_undone() {
    let (foreign, none) = (filled(5, 0), Shelf::default());
    for lists in [0, 40, 1_000] {
        let before = filled(0, lists);
        for kind in 6..=13 {
            let mut a = before.clone();
            let edit = || a.update(0, |it, cx| change(it, cx, (kind, 1), foreign.value(), &none));
            assert_eq!(unless_refused(edit), None, "kind {kind} with {lists} lists");
            assert_eq!(a.value(), before.value());
        }
    }
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "only debug builds check edits")]
fn removing_a_new_member_from_a_copy_undoes_the_whole_edit() {
    let before = filled(0, 0);
    let mut a = before.clone();
    let edit = |it: &mut Shelf, cx: &mut Cx| {
        it.tags.insert(2, cx);
        it.tags.clone().remove(&2, cx);
    };
    assert_eq!(unless_refused(|| a.update(0, edit)), None);
    assert_eq!((a.value(), a.seen()), (before.value(), before.seen()));
}

#[test]
fn a_harmless_assignment_is_allowed() {
    let mut a = filled(0, 0);
    let mut b = a.fork(id(1));
    b.apply(&a.edit(0, |it, cx| {
        let mut tags = mem::take(&mut it.tags);
        tags.insert(7, cx);
        it.tags = tags;
        it.spare.clear(cx);
        it.spare = AwSet::default();
    }));
    assert_eq!(a.value(), b.value());
    assert!(b.value().tags.contains(&7) && b.value().spare.is_empty());
}

#[test]
fn ending_a_value_without_an_event_replicates() {
    let mut a = filled(0, 0);
    let mut b = a.fork(id(1));
    b.apply(&a.edit(0, |it, cx| it.tags.end(cx)));
    assert!(b.value().tags.is_empty());
    assert_sound(&a, &mut b);
}

#[test]
fn a_value_that_does_not_equal_itself_is_no_assignment() {
    let mut a: Replica<(LwwRegister<f64>, AwSet<u8>)> = Replica::new(id(0));
    a.update(0, |it, cx| it.0.set(f64::NAN, cx));
    a.update(0, |it, cx| it.1.insert(1, cx));
    assert!(!a.save().is_empty());
    let refused = unless_refused(|| a.update(0, |it, _| it.1 = AwSet::default())).is_none();
    assert_eq!(refused, cfg!(debug_assertions));
}

/// A replica that is not compared after every edit any more, with an assignment that has gone unnoticed.
fn with_unnoticed_assignment() -> Replica<Shelf> {
    let mut a = filled(0, 0);
    (0..2_000).for_each(|n| a.update(0, |it, cx| it.spare.insert(n, cx)));
    let assign = |it: &mut Shelf, cx: &mut Cx| {
        it.tags = AwSet::default();
        it.count.add(1, cx);
    };
    while unless_refused(|| a.update(0, assign)).is_none() {}
    a
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "only debug builds check edits")]
fn an_assignment_in_a_large_value_does_not_spread_and_is_found_later() {
    let mut a = with_unnoticed_assignment();
    let mut b = Replica::new(id(1));
    b.merge(&a);
    assert!(b.value().tags.contains(&1));

    let mut saving = a.clone();
    assert_eq!(unless_refused(|| saving.save()), None);
    assert_sound(&saving, &mut b.clone());
    saving.update(0, |it, cx| it.count.add(1, cx));
    assert_sound(&saving, &mut b.clone());

    assert!((0..100).any(|_| unless_refused(|| a.update(0, |it, cx| it.count.add(1, cx))).is_none()));
    assert_sound(&a, &mut b);
}

#[test]
fn the_check_compares_a_bounded_number_of_entries_for_each_edit() {
    thread_local! {
        static COMPARED: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
    }

    #[derive(Clone, Debug)]
    struct Counted;

    impl PartialEq for Counted {
        fn eq(&self, _: &Self) -> bool {
            COMPARED.set(COMPARED.get() + 1);
            true
        }
    }

    let mut a: Replica<OrMap<u32, crdt::register::MvRegister<Counted>>> = Replica::new(id(0));
    for n in 0..10_000 {
        a.update(0, |map, cx| map.update(n, cx, |value, cx| value.set(Counted, cx)));
        a.update(0, |_, _| ());
    }
    assert!(COMPARED.get() < 20_000 * 64, "{} comparisons", COMPARED.get());
}
