//! Large sets can be reported by splices, so that a patch is no larger than its change.

use std::sync::mpsc;

use crdt::doc::{Patch, SetMut, Tx, UndoManager, UndoOptions, Value};
use crdt::{Doc, ReplicaId};
use proptest::prelude::*;

fn set<'a>(tx: &'a mut Tx<'_>, remove_wins: bool) -> SetMut<'a> {
    if remove_wins { tx.map("m").into_rw_set("s") } else { tx.map("m").into_set("s") }
}

#[test]
fn a_set_is_reported_whole_up_to_64_members() {
    for remove_wins in [false, true] {
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        doc.transact(0, |tx| (0..64).for_each(|n| set(tx, remove_wins).insert(2 * n)));
        doc.report_sets_as_splices();
        let (sender, changes) = mpsc::channel();
        let _subscription = doc.subscribe(move |change| sender.send(change.patches.clone()).unwrap());
        let path = || "/m/s".to_owned();

        doc.transact(1, |tx| set(tx, remove_wins).insert(1));
        assert_eq!(changes.try_recv().unwrap(), [Patch::Value { path: path(), value: doc.get("/m/s") }]);
        doc.transact(2, |tx| {
            set(tx, remove_wins).remove(4);
            set(tx, remove_wins).insert(5);
        });
        let splice = Patch::List { path: path(), index: 3, removed: 1, inserted: vec![Value::from(5)] };
        assert_eq!(changes.try_recv().unwrap(), [splice]);
        doc.transact(3, |tx| set(tx, remove_wins).insert(5));
        assert!(changes.try_recv().is_err());
        doc.transact(4, |tx| tx.map("m").remove("s"));
        assert_eq!(changes.try_recv().unwrap(), [Patch::Value { path: path(), value: None }]);
    }
}

#[test]
fn a_set_of_any_size_is_reported_whole_by_default() {
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    doc.transact(0, |tx| (0..100).for_each(|n| set(tx, false).insert(2 * n)));
    for round in 0..3 {
        let (sender, changes) = mpsc::channel();
        let subscription = doc.subscribe(move |change| sender.send(change.patches.clone()).unwrap());
        for n in [1, 151, 7] {
            doc.transact(0, |tx| set(tx, false).insert(n + 20 * round));
            assert_eq!(
                changes.try_recv().unwrap(),
                [Patch::Value { path: "/m/s".into(), value: doc.get("/m/s") }]
            );
        }
        drop(subscription);
        doc.transact(0, |tx| set(tx, false).remove(2 * round));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(96))]

    #[test]
    fn patches_keep_a_mirror_equal_to_the_document(
        remove_wins: bool,
        wants_splices: bool,
        steps in prop::collection::vec((0..2_usize, 0..6_u8, prop::collection::vec((0..24_u8, 0..80_i64), 1..4)), 1..20),
    ) {
        let fill = |tx: &mut Tx<'_>, from: i64| (from..from + 68).for_each(|n| set(tx, remove_wins).insert(n));
        let mut docs = [1, 2].map(|id| Doc::new(ReplicaId::from_u128(id)));
        docs[0].transact(0, |tx| fill(tx, 0));
        if wants_splices {
            docs[0].report_sets_as_splices();
        }
        let mut mirror = docs[0].value();
        let mut undo = UndoManager::new(&mut docs[0], UndoOptions::default());
        let (sender, changes) = mpsc::channel();
        let _subscription = docs[0].subscribe(move |change| sender.send(change.patches.clone()).unwrap());
        for (now, (who, action, edits)) in (1..).map(|n| 1_000 * n).zip(steps) {
            let other = docs[1 - who].clone();
            match action {
                0 | 1 => drop(docs[who].merge(&other).unwrap()),
                2 => _ = undo.undo(&mut docs[0], now),
                _ => docs[who].transact(now, |tx| {
                    for (kind, member) in edits {
                        match kind {
                            0 => tx.remove("m"),
                            1 => tx.map("m").remove("s"),
                            2 => tx.map("m").delete("s"),
                            3 => tx.map("m").text("s").insert(0, "hides the set"),
                            4 => tx.map("m").text("s").delete(0..13),
                            5..8 => fill(tx, member / 8),
                            8..16 => set(tx, remove_wins).insert(member),
                            _ => set(tx, remove_wins).remove(member),
                        }
                    }
                }),
            }
            for patch in changes.try_iter().flatten() {
                prop_assert_eq!(mirror.apply_patch(&patch), Ok(()));
            }
            prop_assert_eq!(&mirror, &docs[0].value());
        }
    }
}
