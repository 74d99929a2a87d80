//! Where removing wins over what is concurrent it leaves a mark. Once nothing concurrent can come any more, that goes; what is
//! shown is at every moment what replicas show that never forget.

use std::cell::Cell;
use std::fmt::Debug;

use crdt::codec::{Decode, Encode};
use crdt::context::{CausalContext, DotRanges};
use crdt::counter::PnCounter;
use crdt::doc::{UndoManager, UndoOptions};
use crdt::dots::{Changes, Cx, DotSet, DotStore};
use crdt::flag::DwFlag;
use crdt::map::{LwwMap, OrMap};
use crdt::matrix::MatrixClock;
use crdt::one_of::OneOf;
use crdt::replica::{Change, Replica};
use crdt::set::{LwwSet, RwSet};
use crdt::testkit::{Edited, Pick};
use crdt::tree::{Position, Tree};
use crdt::{Crdt, Doc, Dot, ReplicaId, Replicated, VersionVector};
use proptest::prelude::*;

use crate::support::id;

/// Three replicas, and what they have told each other of what they had seen.
struct World<R> {
    all: Vec<R>,
    told: MatrixClock,
    forgets: bool,
}

type Step = (usize, usize, u8, [u8; 5]);

fn steps() -> impl Strategy<Value = Vec<Step>> {
    prop::collection::vec((0..3usize, 0..3usize, 0..10u8, any::<[u8; 5]>()), 0..80)
}

/// Plays the same schedule in a world that forgets and in one that does not. At every step each replica is to show the same in
/// both; at the end all do.
fn show_the_same<R: Clone, S: PartialEq + Debug>(
    steps: &[Step],
    new: fn(ReplicaId) -> R,
    edit: fn(&mut R, u64, &[u8; 5]),
    take: fn(&mut R, &R),
    version: fn(&R) -> &VersionVector,
    forget: fn(&mut R, ReplicaId, &VersionVector),
    shown: fn(&R) -> S,
) -> Result<(), TestCaseError> {
    let mut worlds = [true, false].map(|forgets| World {
        all: (0..3).map(|n| new(id(n))).collect(),
        told: MatrixClock::new((0..3).map(id)),
        forgets,
    });
    let last = [(0, 1), (0, 2), (1, 0), (2, 0)].map(|(to, from)| (to, from, 4, [0; 5]));
    for (time, (to, from, what, arg)) in steps.iter().chain(&last).enumerate() {
        for World { all, told, forgets } in &mut worlds {
            match what {
                0..=3 => edit(&mut all[*to], time as u64, arg),
                4..=6 => {
                    let source = all[*from].clone();
                    take(&mut all[*to], &source);
                }
                _ => {
                    told.saw(id(*to), version(&all[*to]));
                    let stable = told.stable(version(&all[*from]));
                    if *forgets {
                        forget(&mut all[*from], id(*from), &stable);
                    }
                }
            }
        }
        let [forgetting, keeping] =
            [&worlds[0], &worlds[1]].map(|world| world.all.iter().map(shown).collect::<Vec<_>>());
        prop_assert_eq!(forgetting, keeping, "at step {}", time);
    }
    for world in &worlds {
        prop_assert!(world.all.iter().all(|replica| shown(replica) == shown(&world.all[0])));
    }
    Ok(())
}

fn values_show_the_same<T: Edited, S: PartialEq + Debug>(
    steps: &[Step],
    shown: fn(&Replica<T>) -> S,
) -> Result<(), TestCaseError> {
    show_the_same(
        steps,
        Replica::<T>::new,
        |replica, now, arg| replica.update(now, |value, cx| value.edit(&mut Pick::new(arg), cx)),
        |replica, from| {
            let change = from.delta_since(replica.seen().version());
            replica.apply(&Change::from_bytes(&change.to_bytes()).unwrap());
        },
        |replica| replica.seen().version(),
        |replica, me, stable| {
            replica.collect_garbage(stable);
            if stable.total() % 2 == 0 {
                *replica = Replica::load(&replica.save(), me).unwrap(); // its program starts anew
            }
        },
        shown,
    )
}

type Nested<T> = OrMap<u8, OrMap<u8, OrMap<u8, T>>>;

/// What stands under each three keys. What shows nothing may go, and its key with it.
fn leaves<T: Edited>(maps: &Replica<Nested<T>>) -> Vec<([u8; 3], T::Shown)> {
    let nothing = T::default().shown();
    let mut leaves = Vec::new();
    for (a, maps) in maps.value().iter() {
        for (b, map) in maps.iter() {
            leaves.extend(map.iter().map(|(c, value)| ([*a, *b, *c], value.shown())));
        }
    }
    leaves.retain(|(_, shown)| *shown != nothing);
    leaves
}

/// Edits of what keeps marks, at the root and below maps, elements and nodes.
fn edit_doc(doc: &mut Doc, now: u64, [kind, a, b, _, _]: &[u8; 5]) {
    let member = i64::from(b % 3);
    doc.transact(now, |tx| match kind % 12 {
        0..=2 => tx.rw_set("admins").insert(member),
        3 | 4 => tx.rw_set("admins").remove(member),
        5 if a % 2 == 0 => tx.dw_flag("open").enable(),
        5 => tx.dw_flag("open").disable(),
        6 if a % 2 == 0 => tx.map("m").map("n").rw_set("s").insert(member),
        6 => tx.map("m").map("n").rw_set("s").remove(member),
        7 => tx.remove(["admins", "open", "m"][usize::from(a % 3)]),
        8 => tx.list("l").push_map().dw_flag("done").enable(),
        9 => {
            let mut list = tx.list("l");
            if let Some(mut item) = list.map(usize::from(*b) % 3) {
                if a % 2 == 0 { item.dw_flag("done").enable() } else { item.dw_flag("done").disable() }
            }
        }
        10 => {
            let mut tree = tx.tree("t");
            let node = tree.children(None).first().copied();
            let node = node.unwrap_or_else(|| tree.create(None, Position::Last));
            let mut data = tree.data(node).unwrap();
            if a % 2 == 0 { data.rw_set("s").insert(member) } else { data.rw_set("s").remove(member) }
        }
        _ => tx.text("note").insert(0, "x"),
    });
}

/// What a document shows, but for the ids of nodes: these are the numbers of events, and ending a mark takes one.
fn value_of(doc: &Doc) -> String {
    let value = doc.value().to_string();
    let mut parts = value.split(r#""id":""#);
    let first = parts.next().unwrap().to_string();
    parts.fold(first, |all, part| all + part.split_once('"').unwrap().1)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn garbage_collection_does_not_change_values(steps in steps()) {
        values_show_the_same::<DwFlag, _>(&steps, |flag| flag.value().is_enabled())?;
        values_show_the_same::<RwSet<u8>, _>(&steps, |set| set.value().shown())?;
        values_show_the_same::<LwwSet<u8>, _>(&steps, |set| set.value().shown())?;
        values_show_the_same::<LwwMap<u8, u8>, _>(&steps, |map| map.value().shown())?;
        values_show_the_same(&steps, leaves::<DwFlag>)?;
        values_show_the_same(&steps, leaves::<RwSet<u8>>)?;
        values_show_the_same(&steps, leaves::<LwwSet<u8>>)?;
        values_show_the_same(&steps, leaves::<LwwMap<u8, u8>>)?;
        values_show_the_same(&steps, leaves::<(RwSet<u8>, DwFlag)>)?;
    }

    #[test]
    fn garbage_collection_does_not_change_documents(steps in steps()) {
        let take = |doc: &mut Doc, from: &Doc| drop(doc.apply(&from.delta_since(doc.version())).unwrap());
        let forget = |doc: &mut Doc, _, stable: &VersionVector| doc.collect_garbage(stable);
        show_the_same(&steps, Doc::new, edit_doc, take, Doc::version, forget, value_of)?;
    }
}

fn dots<T: DotStore>(value: &T) -> usize {
    let mut dots = 0;
    value.for_each_dot(&mut |_| dots += 1);
    dots
}

/// How many events the value of two replicas names, and how long they are in a file, after `n` members came and went, and one more
/// came, and both have forgotten.
fn left_after<T: DotStore + Encode + Decode>(
    n: u32,
    insert: fn(&mut T, u32, &mut Cx),
    remove: fn(&mut T, u32, &mut Cx),
) -> (usize, usize) {
    let mut all = [0, 1].map(|n| Replica::<T>::new(id(n)));
    let meet = |all: &mut [Replica<T>; 2]| {
        for (to, from) in [(0, 1), (1, 0)] {
            let change = all[from].delta_since(all[to].seen().version());
            all[to].apply(&change);
        }
        let stable = all[0].seen().version().clone();
        for replica in all.iter_mut() {
            replica.collect_garbage(&stable);
        }
    };
    for n in 0..n {
        all[n as usize % 2].update(n.into(), |value, cx| insert(value, n, cx));
        all[n as usize % 2].update(n.into(), |value, cx| remove(value, n, cx));
    }
    meet(&mut all);
    all[0].update(60_000, |value, cx| insert(value, 1_000, cx));
    meet(&mut all);
    assert_eq!(all[0].value(), all[1].value());
    assert_eq!(all[0].save(), all[1].save());
    assert!(all[0].removals().is_empty());
    (dots(all[0].value()), all[0].save().len())
}

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
struct Door {
    open: DwFlag,
    keys: OneOf<Keys>,
}

#[derive(Crdt, Clone, PartialEq, Debug)]
enum Keys {
    Held(RwSet<u32>),
}

#[test]
fn removed_values_take_no_space_after_collection() {
    fn check<T: DotStore + Encode + Decode>(
        live: usize,
        insert: fn(&mut T, u32, &mut Cx),
        remove: fn(&mut T, u32, &mut Cx),
    ) {
        let [(few, small), (many, large)] = [4, 900].map(|n| left_after::<T>(n, insert, remove));
        assert_eq!((few, many), (live, live));
        assert!(large <= small + 8, "{small} and {large} bytes: only the numbers of events are longer");
    }
    check::<RwSet<u32>>(1, |set, n, cx| set.insert(n, cx), |set, n, cx| assert!(set.remove(&n, cx)));
    check::<LwwSet<u32>>(1, |set, n, cx| set.insert(n, cx), |set, n, cx| assert!(set.remove(&n, cx)));
    check::<LwwMap<u32, u8>>(1, |map, n, cx| map.put(n, 1, cx), |map, n, cx| assert!(map.remove(&n, cx)));
    check::<OrMap<u32, DwFlag>>(
        1,
        |map, n, cx| map.update(n, cx, DwFlag::enable),
        |map, n, cx| map.update(n, cx, DwFlag::disable),
    );
    check::<Door>(
        4, // the flag, the key, and that both chose the variant at once
        |door, n, cx| {
            door.open.enable(cx);
            Keys::held(&mut door.keys, cx).insert(n, cx);
        },
        |door, n, cx| {
            door.open.disable(cx);
            assert!(Keys::held(&mut door.keys, cx).remove(&n, cx));
        },
    );
    // A tree keeps its node, and what says where it stands.
    let first = |tree: &Tree<DwFlag>| tree.children(None).next();
    let mut tree: Replica<Tree<DwFlag>> = Replica::new(id(0));
    let node = tree.update(0, |tree, cx| tree.create(None, Position::Last, cx));
    for edit in [DwFlag::enable as fn(&mut DwFlag, &mut Cx), DwFlag::disable] {
        tree.update(0, |tree, cx| tree.update(node, cx, edit));
    }
    assert_eq!(dots(tree.value()), 2);
    tree.collect_garbage(&tree.seen().version().clone());
    tree.update(0, |tree, cx| tree.move_to(node, None, Position::First, cx));
    assert_eq!((dots(tree.value()), first(tree.value())), (1, Some(node)));
}

/// What the edit wrote besides is written over by the next, whose entry then stands for its own and is never stable yet.
#[test]
fn tombstones_are_collected_during_continuous_editing() {
    let mut r: Replica<(RwSet<u32>, PnCounter)> = Replica::new(id(0));
    for n in 0..100 {
        let before = r.seen().version().clone();
        r.update(0, |(set, count), cx| {
            set.insert(n, cx);
            set.remove(&n, cx);
            count.add(1, cx);
        });
        r.collect_garbage(&before);
    }
    assert!(dots(r.value()) < 5, "{}", dots(r.value()));
}

/// A program that loads, edits once, forgets and saves.
#[test]
fn tombstones_are_collected_with_one_edit_per_load() {
    let mut r: Replica<RwSet<u32>> = Replica::new(id(0));
    r.update(0, |set, cx| (0..1_000).for_each(|n| set.insert(n, cx)));
    r.update(0, |set, cx| (0..1_000).for_each(|n| assert!(set.remove(&n, cx))));
    for n in 0..3 {
        r.collect_garbage(&r.seen().version().clone());
        r = Replica::load(&r.save(), id(0)).unwrap();
        r.update(0, |set, cx| set.insert(n, cx));
    }
    assert_eq!(dots(r.value()), 3);
}

thread_local! {
    static VISITS: Cell<usize> = const { Cell::new(0) };
}

/// Counts how often it is asked for marks.
#[derive(Clone, Default, PartialEq, Debug)]
struct Visited(DotSet);

impl DotStore for Visited {
    fn is_bottom(&self) -> bool {
        self.0.is_bottom()
    }
    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.0.for_each_dot(f);
    }
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        self.0.join(ours, &other.0, theirs, changes);
    }
    fn part(&self, wanted: &DotRanges) -> Self {
        Visited(self.0.part(wanted))
    }
    fn end(&mut self, cx: &mut Cx) -> bool {
        self.0.end(cx)
    }
    fn expire(&mut self, _since: &VersionVector, _stable: &VersionVector, _cx: &mut Cx) {
        VISITS.set(VISITS.get() + 1);
    }
}

#[test]
fn repeated_collection_visits_only_edited_entries() {
    let mut r: Replica<OrMap<u32, Visited>> = Replica::new(id(0));
    let mut edit = |keys: core::ops::Range<u32>| {
        r.update(0, |map, cx| keys.for_each(|key| map.update(key, cx, |set, cx| set.0.set((), cx))));
        r.collect_garbage(&r.seen().version().clone());
        VISITS.take()
    };
    edit(0..1_000);
    edit(0..1);
    edit(0..1);
    let visits: usize = (0..10).map(|_| edit(0..1)).sum();
    assert!(visits <= 10, "{visits} visits");
}

/// The same of a document, at its root and below.
#[test]
fn removed_document_content_takes_no_space_after_collection() {
    let saved = |n: i64| {
        let mut docs = [0, 1].map(|n| Doc::new(id(n)));
        let meet = |docs: &mut [Doc; 2]| {
            for (to, from) in [(0, 1), (1, 0)] {
                let delta = docs[from].delta_since(docs[to].version());
                docs[to].apply(&delta).unwrap();
            }
            let stable = docs[0].version().clone();
            for doc in docs.iter_mut() {
                doc.collect_garbage(&stable);
            }
        };
        for n in 0..n {
            let doc = &mut docs[n as usize % 2];
            doc.transact(1, |tx| {
                tx.rw_set("admins").insert(n);
                tx.map("doors").dw_flag(&n.to_string()).enable();
            });
            doc.transact(2, |tx| {
                tx.rw_set("admins").remove(n);
                tx.map("doors").dw_flag(&n.to_string()).disable();
            });
        }
        meet(&mut docs);
        docs[0].transact(3, |tx| tx.rw_set("admins").insert(-1));
        meet(&mut docs);
        assert_eq!(docs[0].save(), docs[1].save());
        assert_eq!(docs[0].value().to_string(), r#"{"admins":[-1]}"#);
        docs[0].save().len()
    };
    let [small, large] = [4, 900].map(saved);
    assert!(large <= small + 8, "{small} and {large} bytes: only the numbers of events are longer");
}

/// Who puts a member back in while another drops the mark of its removal meets nobody: neither is told of a conflict.
#[test]
fn dropping_a_tombstone_causes_no_conflict() {
    let [mut a, mut b] = [0, 1].map(|n| Doc::new(id(n)));
    a.transact(1, |tx| tx.rw_set("admins").insert("eve"));
    a.transact(2, |tx| tx.rw_set("admins").remove("eve"));
    b.apply(&a.delta_since(b.version())).unwrap();
    a.collect_garbage(&b.version().clone());
    let (tell, told) = std::sync::mpsc::channel();
    let subscriptions = [&mut a, &mut b].map(|doc| {
        let tell = tell.clone();
        doc.subscribe(move |change| tell.send((change.patches.len(), change.conflicts.len())).unwrap())
    });
    let before = a.version().total();
    a.transact(3, |tx| tx.put("title", "Doors"));
    assert_eq!(a.version().total(), before + 2, "another event ended the mark");
    b.transact(3, |tx| tx.rw_set("admins").insert("eve"));
    let (of_a, of_b) = (a.delta_since(b.version()), b.delta_since(a.version()));
    a.apply(&of_b).unwrap();
    b.apply(&of_a).unwrap();
    assert_eq!(a.value().to_string(), r#"{"admins":["eve"],"title":"Doors"}"#);
    assert_eq!((a.value(), a.save_shallow()), (b.value(), b.save_shallow()));
    assert!(a.conflicts().is_empty() && b.conflicts().is_empty());
    assert_eq!(told.try_iter().collect::<Vec<_>>(), [(1, 0); 4]);
    drop(subscriptions);
}

/// The mark of a removal stayed for ever if the program ended, or another replica took the document, before the next edit.
#[test]
fn a_mark_is_dropped_after_loading_too() {
    let mut doc = Doc::new(id(0));
    doc.transact(1, |tx| tx.rw_set("admins").insert("eve"));
    doc.transact(2, |tx| tx.rw_set("admins").remove("eve"));
    doc.collect_garbage(&doc.version().clone());
    let mut taken = Doc::new(id(1));
    taken.apply(&doc.delta_since(taken.version())).unwrap();
    for mut doc in [Doc::load(&doc.save(), id(0)).unwrap(), doc.fork(id(2)), taken] {
        let before = doc.version().total();
        doc.transact(3, |tx| tx.put("title", "Doors"));
        assert_eq!(doc.version().total(), before + 2, "another event ended the mark");
        doc.transact(4, |tx| tx.put("title", "Windows"));
        assert_eq!(doc.version().total(), before + 3);
    }
}

#[test]
fn a_removal_is_undone_though_its_mark_is_gone() {
    let mut doc = Doc::new(id(0));
    doc.transact(1_000, |tx| tx.rw_set("admins").insert("ada"));
    let mut undo = UndoManager::new(&mut doc, UndoOptions::default());
    doc.transact(2_000, |tx| tx.rw_set("admins").remove("ada"));
    undo.stop_capturing(&mut doc);
    doc.collect_garbage(&doc.version().clone());
    doc.transact(3_000, |tx| tx.put("title", "Doors"));
    assert_eq!(doc.value().to_string(), r#"{"title":"Doors"}"#);
    assert!(undo.undo(&mut doc, 4_000) && undo.undo(&mut doc, 5_000));
    assert_eq!(doc.value().to_string(), r#"{"admins":["ada"]}"#);
}

/// One that was away for too long had dropped marks, too: that is no edit to be made anew.
#[test]
fn dropped_marks_are_not_rescued() {
    let [mut a, mut late] = [0, 1].map(|n| Doc::new(id(n)));
    a.transact(1, |tx| {
        tx.dw_flag("open").enable();
        tx.rw_set("admins").insert("eve");
    });
    a.transact(2, |tx| {
        tx.dw_flag("open").disable();
        tx.rw_set("admins").remove("eve");
    });
    late.apply(&a.delta_since(late.version())).unwrap();
    late.collect_garbage(&a.version().clone());
    late.transact(3, |tx| tx.put("title", "Doors"));
    a.transact(3, |tx| tx.put("colour", "red"));
    a.collect_garbage(&a.version().clone());
    let mut copy = Doc::new(id(2));
    copy.apply(&a.delta_since(copy.version())).unwrap();
    let rescue = late.rebase(copy);
    assert!(matches!(rescue.edits(), [edit] if edit.path() == "/title"), "{:?}", rescue.edits());
}
