//! The short path for changes that arrive in order, and forks.

use crdt::VersionVector;
use crdt::codec::TypeName;
use crdt::counter::{BoundedCounter, GCounter, OrCounter, PnCounter};
use crdt::log::Log;
use crdt::map::{LwwMap, OrMap};
use crdt::register::{LwwRegister, MvRegister};
use crdt::replica::{Change, Replica};
use crdt::set::{AwSet, RwSet};
use crdt::testkit::{Edited, Pick};
use crdt::traits::StateCrdt;
use crdt::tree::Tree;
use proptest::prelude::*;

use crate::support::id;

/// A writer, what it does, and the bytes that choose an edit.
type Step = (usize, u8, [u8; 5]);

fn steps() -> impl Strategy<Value = Vec<Step>> {
    prop::collection::vec((0..3usize, 0..16u8, any::<[u8; 5]>()), 0..60)
}

/// Three writers edit and meet. Two readers get the same changes, mostly in order, and apply them in the two ways.
fn paths_agree<T: Edited>(steps: &[Step]) {
    let mut writers = [0, 1, 2].map(|n| Replica::<T>::new(id(n)));
    let (mut short, mut general) = (Replica::<T>::new(id(3)), Replica::<T>::new(id(3)));
    let mut deliver = |change: &Change<T>| {
        short.apply(change);
        general.apply_in_any_order(change);
        assert_eq!(short, general);
        assert_eq!(short.removals().removed(), general.removals().removed());
        assert_eq!(short.removals().replaced(), general.removals().replaced());
        assert_eq!(short.value().shown(), general.value().shown());
        assert!(short.value().is_consistent());
    };
    let has_stamps = TypeName::of::<T>().contains("Lww");
    let mut late = Vec::new();
    for (now, &(at, action, bytes)) in (0..).zip(steps) {
        let other = writers[(at + 1) % 3].clone();
        let writer = &mut writers[at];
        let change = writer.edit(now, |value, cx| {
            value.edit(&mut Pick::new(&bytes), cx);
            match action {
                0 => value.clear(cx),
                // The kit's check of timestamps expects one write to a register in each edit.
                1 if !has_stamps => value.edit(&mut Pick::new(&bytes[1..]), cx),
                _ => {}
            }
        });
        match action {
            2 => late.push(change),
            3 => {
                deliver(&change);
                deliver(&change);
            }
            _ => deliver(&change),
        }
        match action {
            4..=6 => writer.merge(&other),
            7 => {
                while let Some(change) = late.pop() {
                    deliver(&change);
                }
            }
            8 => deliver(&writer.delta_since(other.seen().version())),
            _ => {}
        }
    }
    late.iter().for_each(&mut deliver);

    // Both paths call the same joins of the stores, so compare them with the join of whole states too.
    let mut whole = Replica::<T>::new(id(3));
    writers.iter().for_each(|writer| whole.apply_in_any_order(&writer.delta_since(&VersionVector::new())));
    assert_eq!((short.value(), short.seen()), (whole.value(), whole.seen()));
    assert_eq!(short.value().shown(), whole.value().shown());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn both_paths_give_equal_counters(steps in steps()) {
        paths_agree::<PnCounter>(&steps);
        paths_agree::<GCounter>(&steps);
        paths_agree::<OrCounter>(&steps);
        paths_agree::<BoundedCounter<-3>>(&steps);
    }

    #[test]
    fn both_paths_give_equal_collections(steps in steps()) {
        paths_agree::<AwSet<u8>>(&steps);
        paths_agree::<RwSet<u8>>(&steps);
        paths_agree::<LwwMap<u8, u8>>(&steps);
        paths_agree::<Log<u8>>(&steps);
        paths_agree::<LwwRegister<u8>>(&steps);
    }

    #[test]
    fn both_paths_give_equal_nested_values(steps in steps()) {
        paths_agree::<OrMap<u8, (MvRegister<u8>, PnCounter)>>(&steps);
        paths_agree::<Tree<AwSet<u8>>>(&steps);
    }

    /// Only a set this large has an index, which the short path asks whether anything can have ended.
    #[test]
    fn a_large_set_follows_its_writers(edits in prop::collection::vec((0..3usize, 0..80u8, 0..4u8), 100..200)) {
        let mut all = [0, 1, 2].map(|n| Replica::<AwSet<u8>>::new(id(n)));
        for (at, member, action) in edits {
            let change = all[at].edit(0, |set, cx| match action {
                0 => _ = set.remove(&member, cx),
                _ => set.insert(member, cx),
            });
            all[(at + 1) % 3].apply(&change);
            all[(at + 2) % 3].apply_in_any_order(&change);
            prop_assert!(all.iter().all(|replica| replica.fork(id(0)) == all[0]));
        }
    }
}

#[test]
fn a_fork_writes_under_its_own_id() {
    let mut a: Replica<PnCounter> = Replica::new(id(0));
    a.update(0, |count, cx| count.add(1, cx));
    let mut b = a.fork(id(1));
    assert_eq!((b.author(), b.value(), b.seen()), (id(1), a.value(), a.seen()));
    a.update(0, |count, cx| count.add(10, cx));
    b.update(0, |count, cx| count.add(100, cx));
    a.merge(&b);
    assert_eq!(a.value().get(), 111);
}

#[test]
fn replicas_and_changes_are_eq_where_the_value_is() {
    fn is_eq<T: Eq + Send + Sync>() {}
    type Value = crdt::dots::DotMap<u8, crdt::dots::DotSet>;
    is_eq::<Replica<Value>>();
    is_eq::<Change<Value>>();
}
