//! The dynamic types must agree with the real ones.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZero;
use std::time::Duration;

use crdt::codec::{Decode, Encode};
use crdt::counter::{BoundedCounter, GCounter, OrCounter, PnCounter};
use crdt::dots::{Cx, DotStore};
use crdt::flag::{DwFlag, EwFlag};
use crdt::log::Log;
use crdt::map::{GMap, LwwMap, OrMap};
use crdt::oplog::*;
use crdt::register::{LwwRegister, MaxRegister, MinRegister, MvRegister};
use crdt::set::{AwSet, GSet, LwwSet, RwSet, TwoPhaseSet};
use crdt::tree::{Position, Tree};
use crdt::{ReplicaId, Replicated, VersionVector};
use serde::Serialize;

use super::*;

fn empty(n: u128) -> TypedDoc {
    TypedDoc::new(ReplicaId::from_u128(n))
}

/// Two authors edit until there are snapshots, and the dynamic view is compared along the way.
fn compare(edit: impl Fn(&mut TypedDoc, u64), real: impl Fn(&TypedDoc) -> String) {
    let (mut authors, mut daemon) = ([empty(1), empty(2)], empty(3));
    for i in 0..400 {
        let author = &mut authors[i as usize / 3 % 2];
        edit(author, i);
        daemon.apply(&author.delta_since(daemon.version())).unwrap();
        if i % 7 == 0 {
            author.apply(&daemon.delta_since(author.version())).unwrap();
        }
        if i % 50 == 0 {
            assert_eq!(to_json(&daemon).unwrap().unwrap(), real(&daemon.clone()), "{:?}", daemon.type_name());
        }
    }
    assert_eq!(to_json(&daemon.clone()).unwrap().unwrap(), real(&daemon), "{:?}", daemon.type_name());
}

fn state<T: DotStore + Encode + Decode + Serialize + Send + 'static, R>(
    edit: impl Fn(&mut T, u64, &mut Cx) -> R,
) {
    compare(
        |doc, i| drop(doc.update(i, |value, cx| edit(value, i, cx)).unwrap()),
        |doc| doc.view(|value: &T| serde_json::to_string(value).unwrap()).unwrap(),
    );
}

fn ops<O: PureOp<Value: Serialize> + Encode + Decode + Send + 'static>(op: impl Fn(u64) -> O) {
    compare(
        |doc, i| doc.update_ops(i, |log| log.apply(op(i))).unwrap(),
        |doc| doc.view(|log: &PoLog<O>| serde_json::to_string(&log.value()).unwrap()).unwrap(),
    );
}

fn word(i: u64) -> String {
    format!("w{}", i * 7 % 11)
}

#[test]
fn every_state_based_type_is_shown_as_its_app_sees_it() {
    state(|n: &mut GCounter, i, cx| n.add(i + 1, cx));
    state(|n: &mut PnCounter, i, cx| n.add(5 - i as i64, cx));
    state(|n: &mut OrCounter, i, cx| n.add(5 - i as i64, cx));
    state(|n: &mut BoundedCounter<-4>, i, cx| if i % 2 == 0 { n.add(3, cx) } else { _ = n.take(2, cx) });
    state(|flag: &mut EwFlag, _, cx| flag.enable(cx));
    state(|flag: &mut DwFlag, i, cx| if i % 2 == 0 { flag.enable(cx) } else { flag.disable(cx) });
    state(|r: &mut LwwRegister<Option<(String, bool)>>, i, cx| {
        r.set((i % 3 != 1).then(|| (word(i), true)), cx)
    });
    state(|r: &mut MvRegister<u32>, i, cx| r.set(i as u32, cx));
    state(|r: &mut MaxRegister<i64>, i, cx| r.set(i as i64 % 90 - 40, cx));
    state(|r: &mut MinRegister<String>, i, cx| r.set(word(i + 1), cx));
    state(
        |s: &mut AwSet<String>, i, cx| {
            if i % 3 == 1 { _ = s.remove(&word(i), cx) } else { s.insert(word(i), cx) }
        },
    );
    state(
        |s: &mut RwSet<u8>, i, cx| {
            if i % 3 == 1 { _ = s.remove(&(i as u8 % 7), cx) } else { s.insert(i as u8 % 7, cx) }
        },
    );
    state(|s: &mut GSet<(u64, ())>, i, cx| s.insert((i, ()), cx));
    state(
        |s: &mut TwoPhaseSet<u64>, i, cx| if i % 3 == 1 { s.remove(&(i - 1), cx) } else { s.insert(i, cx) },
    );
    state(|s: &mut LwwSet<ReplicaId>, i, cx| s.insert(ReplicaId::from_u128(u128::from(i % 5 + 9)), cx));
    state(|log: &mut Log<String>, i, cx| log.append(word(i), cx));
    state(|map: &mut LwwMap<String, i64>, i, cx| map.put(word(i), -(i as i64), cx));
    state(|map: &mut OrMap<String, GMap<u64, AwSet<i64>>>, i, cx| match i % 5 {
        4 => _ = map.remove(&word(i), cx),
        _ => map
            .update(word(i), cx, |inner, cx| inner.update(i % 3, cx, |set, cx| set.insert(i as i64 % 4, cx))),
    });
    state(|tree: &mut Tree<PnCounter>, i, cx| {
        let node = tree.create(None, Position::Last, cx);
        tree.update(node, cx, |n, cx| n.add(i as i64 % 2, cx));
    });
}

#[test]
fn every_operation_based_type_is_shown_as_its_app_sees_it() {
    ops(|i| Add(3 - i as i64));
    ops(|i| if i % 3 == 0 { EwFlagOp::Disable } else { EwFlagOp::Enable });
    ops(|i| if i % 3 == 0 { DwFlagOp::Disable } else { DwFlagOp::Enable });
    ops(|i| LwwWrite(word(i)));
    ops(MvWrite);
    ops(|i| MaxWrite(i % 70));
    ops(|i| MinWrite(9 - i as i64 % 70));
    ops(|i| if i % 3 == 0 { AwSetOp::Remove(word(i)) } else { AwSetOp::Insert(word(i)) });
    ops(|i| if i % 3 == 0 { RwSetOp::Remove(word(i)) } else { RwSetOp::Insert(word(i)) });
    ops(|i| Insert(word(i)));
    ops(|i| if i % 9 == 0 { TwoPhaseOp::Remove(i % 30) } else { TwoPhaseOp::Insert(i % 30) });
    ops(|i| if i % 3 == 0 { LwwSetOp::Remove(word(i)) } else { LwwSetOp::Insert(word(i)) });
    ops(|i| Append(i % 2 == 0));
    ops(|i| if i % 3 == 0 { LwwMapOp::Remove(word(i)) } else { LwwMapOp::Put(word(i), i) });
    ops(|i| {
        if i % 9 == 0 { MapOp::Remove(word(i)) } else { MapOp::Update(word(i), MapOp::Update(i % 2, Add(1))) }
    });
}

#[test]
fn an_app_reads_the_changes_and_snapshots_of_the_command_line() {
    let mut doc = empty(1);
    for i in 0..300 {
        change(&mut doc, i, " AwSet< u64 >", Change::Add, &[i.to_string(), "1000".to_owned()]).unwrap();
    }
    change(&mut doc, 300, "AwSet<u64>", Change::Remove, &["1000".to_owned()]).unwrap();
    assert!(doc.is_behind(&VersionVector::new()), "no snapshot was written");
    let members = doc.view(|set: &AwSet<u64>| set.iter().copied().collect::<Vec<_>>());
    assert_eq!(members.unwrap(), (0..300).collect::<Vec<_>>());
}

#[test]
fn a_change_that_does_not_apply_is_explained_and_writes_nothing() {
    for (type_name, how, words, part) in [
        ("PnCounter", Change::Add, &["1", "x"][..], "\"x\" is not an integer"),
        ("GCounter", Change::Add, &["-1"], "can only grow"),
        ("PoLog<Add>", Change::Remove, &["1"], "add a negative number"),
        ("PoLog<AwSetOp<u8>>", Change::Add, &["1", "256"], "not a valid u8"),
        ("BoundedCounter<0>", Change::Add, &["1"], "rights"),
        ("LwwRegister<u64>", Change::Add, &["1"], "only counters and sets"),
        ("AwSet<Colour>", Change::Add, &["red"], "not built in"),
        ("Board(PnCounter)", Change::Add, &["1"], "not built in"),
        ("AwSet<", Change::Add, &["1"], "not built in"),
        (&"Tree<".repeat(5_000), Change::Add, &["1"], "not built in"),
    ] {
        let (mut doc, words) = (empty(1), words.iter().map(ToString::to_string).collect::<Vec<_>>());
        let error = change(&mut doc, 0, type_name, how, &words).unwrap_err().to_string();
        assert!(error.contains(part) && doc.version().is_empty(), "{type_name}: {error}");
    }
    for type_name in ["TwoPhaseSet<String>", "PoLog<TwoPhaseOp<String>>"] {
        let (mut doc, words) = (empty(1), ["a".to_owned(), "b".to_owned()]);
        change(&mut doc, 0, type_name, Change::Add, &words[..1]).unwrap();
        change(&mut doc, 0, type_name, Change::Remove, &words[..1]).unwrap();
        let error = change(&mut doc, 0, type_name, Change::Add, &words).unwrap_err().to_string();
        assert!(error.contains("cannot be added again"), "{error}");
        assert_eq!(to_json(&doc).unwrap().unwrap(), "[]");
    }
}

#[test]
fn standard_values_are_ordered_and_shown_as_their_app_sees_them() {
    state(|s: &mut GSet<(i8, u16, isize)>, i, cx| s.insert((i as i8, 300, -1), cx));
    state(|s: &mut GSet<Vec<i32>>, i, cx| s.insert(vec![200 - i as i32; i as usize % 3], cx));
    state(|s: &mut GSet<[[i16; 2]; 1]>, i, cx| s.insert([[200 - i as i16, 1]], cx));
    state(|s: &mut GSet<BTreeMap<u64, Vec<()>>>, i, cx| s.insert([(i, vec![()])].into(), cx));
    ops(|i| Insert(BTreeSet::from_iter(word(i).chars())));
    ops(|i| MaxWrite(Duration::from_millis(i * 7)));
    ops(|i| LwwWrite((Box::new(i as f32 / 10.0), NonZero::new(i))));
}

#[test]
fn a_type_name_cannot_ask_for_unbounded_work() {
    for value in ["Array<(), 4000000000>", "Array<Array<u8, 0>, 4000000000>", "Vec<((), (), ())>"] {
        assert!(!is_built_in(&format!("GSet<{value}>")), "{value}");
    }
}
