//! Transactions that read their own writes or fail, `Doc::merge`, and handles that are kept in variables.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc::{Receiver, channel};

use crdt::doc::schema::{Counter, Flag, List, Map, Register, Schema, Text, Tree};
use crdt::doc::{Change, MapMut, Origin, Subscription, TextMut, Tx, UndoManager, UndoOptions, Value};
use crdt::testkit::edit_doc;
use crdt::tree::Position;
use crdt::{ApplyError, Doc, Dot, ReplicaId, Replicated};
use proptest::prelude::*;

use crate::support::{doc, id};

/// Makes edits in a transaction that then fails.
fn fail(doc: &mut Doc, now: u64, edit: impl FnOnce(&mut Tx<'_>)) {
    let result = doc.try_transact(now, |tx| {
        edit(tx);
        Err::<(), _>("failed")
    });
    assert_eq!(result, Err("failed"));
}

/// Makes edits in a transaction that could fail, but succeeds.
fn succeed(doc: &mut Doc, now: u64, edit: impl FnOnce(&mut Tx<'_>)) {
    let result = doc.try_transact(now, |tx| {
        edit(tx);
        Ok::<_, ()>(7)
    });
    assert_eq!(result, Ok(7));
}

/// A document with every kind of observer.
struct Observed {
    doc: Doc,
    undo: UndoManager,
    changes: Receiver<Change>,
    _subscription: Subscription,
}

impl Observed {
    fn new(mut doc: Doc) -> Self {
        doc.keep_history();
        doc.record_patches();
        let undo = UndoManager::new(&mut doc, UndoOptions::default());
        let (sender, changes) = channel();
        let _subscription = doc.subscribe(move |change| sender.send(change.clone()).unwrap());
        Observed { doc, undo, changes, _subscription }
    }
}

type Edits = Vec<[u8; 4]>;

fn edit_all(tx: &mut Tx<'_>, edits: &Edits) {
    for &[kind, a, b, c] in edits {
        let key = ["k", "l", "m"][usize::from(a % 3)];
        match kind {
            0..240 => edit_doc(tx, kind, a, b, c),
            240..244 => tx.delete(key),
            244..247 => tx.map("m").delete(key),
            247..250 => drop(tx.list("v").delete(usize::from(b % 3))),
            250..252 => drop(tx.create_map(key)),
            252..254 => drop(tx.map("m").create_list(key)),
            254.. => drop(tx.create_text(key)),
        }
    }
}

#[derive(Clone, Debug)]
enum Step {
    Transact(Edits),
    Succeed(Edits),
    Fail(Edits),
    Panic(Edits),
    Undo,
    Redo,
    MergeFrom(usize),
    Reload,
    /// All replicas sync, and then this one collects garbage.
    Collect,
}

const REPLICAS: usize = 3;

fn step() -> impl Strategy<Value = Step> {
    let edits = || prop::collection::vec(any::<[u8; 4]>(), 0..8);
    prop_oneof![
        4 => edits().prop_map(Step::Transact),
        8 => edits().prop_map(Step::Succeed),
        6 => edits().prop_map(Step::Fail),
        2 => edits().prop_map(Step::Panic),
        3 => Just(Step::Undo),
        1 => Just(Step::Redo),
        6 => (0..REPLICAS).prop_map(Step::MergeFrom),
        1 => Just(Step::Reload),
        1 => Just(Step::Collect),
    ]
}

fn merge(replicas: &mut [Observed], into: usize, from: usize) {
    if let Ok([into, from]) = replicas.get_disjoint_mut([into, from]) {
        into.doc.merge(&from.doc).unwrap();
    }
}

/// Runs a step on one replica. Unless `can_fail`, it leaves failures out and uses only `transact`.
fn run(replicas: &mut [Observed], who: usize, now: u64, step: &Step, can_fail: bool) {
    let Observed { doc, undo, .. } = &mut replicas[who];
    match step {
        Step::Succeed(edits) if can_fail => succeed(doc, now, |tx| edit_all(tx, edits)),
        Step::Transact(edits) | Step::Succeed(edits) => doc.transact(now, |tx| edit_all(tx, edits)),
        Step::Fail(edits) if can_fail => fail(doc, now, |tx| edit_all(tx, edits)),
        Step::Panic(edits) if can_fail => {
            let edit = |tx: &mut Tx<'_>| {
                edit_all(tx, edits);
                resume_unwind(Box::new(7_u8)) // unlike `panic!`, this prints nothing
            };
            let panic = catch_unwind(AssertUnwindSafe(|| succeed(doc, now, edit))).unwrap_err();
            assert_eq!(panic.downcast_ref(), Some(&7_u8));
        }
        Step::Fail(_) | Step::Panic(_) => {}
        Step::Undo => drop(undo.undo(doc, now)),
        Step::Redo => drop(undo.redo(doc, now)),
        Step::MergeFrom(from) => merge(replicas, who, *from),
        Step::Reload => replicas[who] = Observed::new(Doc::load(&doc.save(), doc.author()).unwrap()),
        Step::Collect => {
            (0..REPLICAS).for_each(|other| merge(replicas, who, other));
            (0..REPLICAS).for_each(|other| merge(replicas, other, who));
            let doc = &mut replicas[who].doc;
            doc.collect_garbage(&doc.version().clone());
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn failed_transactions_leave_no_trace_in_a_history(
        steps in prop::collection::vec((0..REPLICAS, 0..400_u64, step()), 0..50),
    ) {
        let [mut with, mut without] = [(); 2].map(|()| [1, 2, 3].map(|n| Observed::new(doc(n))));
        let mut now = 0;
        for (who, pause, step) in &steps {
            now += pause;
            let before = without[*who].doc.version().clone();
            run(&mut with, *who, now, step, true);
            run(&mut without, *who, now, step, false);
            let (with, without) = (&with[*who], &without[*who]);
            prop_assert_eq!(with.doc.save(), without.doc.save());
            prop_assert_eq!(with.doc.delta_since(&before), without.doc.delta_since(&before));
            let changes = |replica: &Observed| replica.changes.try_iter().collect::<Vec<_>>();
            prop_assert_eq!(changes(with), changes(without));
        }
        for (with, without) in with.iter_mut().zip(&mut without) {
            prop_assert_eq!(with.doc.take_patches(), without.doc.take_patches());
            prop_assert_eq!(with.doc.conflicts(), without.doc.conflicts());
            let past = |doc: &Doc| doc.at(doc.version()).map(|past| past.value());
            prop_assert_eq!(past(&with.doc), past(&without.doc));
            prop_assert_eq!(with.undo.redo_steps(&mut with.doc), without.undo.redo_steps(&mut without.doc));
            while without.undo.undo(&mut without.doc, now) {
                prop_assert!(with.undo.undo(&mut with.doc, now));
            }
            prop_assert_eq!(with.undo.undo_steps(&mut with.doc), 0);
            prop_assert_eq!(with.doc.save(), without.doc.save());
        }
    }
}

#[test]
fn a_failure_does_not_extend_the_open_undo_step() {
    let mut doc = doc(1);
    let mut undo = UndoManager::new(&mut doc, UndoOptions::default());
    succeed(&mut doc, 0, |tx| tx.text("t").insert(0, "ab"));
    fail(&mut doc, 400, |tx| tx.text("t").insert(2, "cd"));
    succeed(&mut doc, 800, |tx| tx.text("t").insert(2, "ef"));
    assert_eq!(undo.undo_steps(&mut doc), 2);
    undo.undo(&mut doc, 2_000);
    assert_eq!(doc.get("t"), Some("ab".into()));

    fail(&mut doc, 3_000, |tx| tx.put("x", 1));
    assert!(undo.redo(&mut doc, 4_000));
    assert_eq!(doc.get("t"), Some("abef".into()));
}

#[test]
fn a_transaction_that_can_fail_reports_its_origin() {
    let mut observed = Observed::new(doc(1));
    let edit = |tx: &mut Tx<'_>| {
        tx.put("x", 1);
        Ok::<(), ()>(())
    };
    observed.doc.try_transact_with_origin("import", 0, edit).unwrap();
    assert_eq!(observed.changes.try_recv().unwrap().origin, Origin::Local("import".into()));
}

#[test]
fn a_rollback_keeps_a_snapshot_that_replaced_the_state() {
    for collects in [false, true] {
        let (mut alice, mut bob) = (doc(1), doc(2));
        if collects {
            alice.transact(0, |tx| tx.put("x", 1));
            bob.merge(&alice).unwrap();
        }
        fail(&mut bob, 0, |tx| tx.put("x", 2));
        alice.transact(1, |tx| tx.text("t").insert(0, &"long ".repeat(100)));
        if collects {
            alice.collect_garbage(&alice.version().clone());
        }
        bob.merge(&alice).unwrap();
        fail(&mut bob, 2, |tx| tx.text("t").clear());
        assert_eq!(bob.save(), alice.save());
    }
}

#[test]
fn a_rollback_works_under_any_author() {
    let mut doc = Doc::new(ReplicaId::MIN);
    for n in 0..3 {
        succeed(&mut doc, 0, |tx| tx.list("l").push(n));
        succeed(&mut doc, 0, |tx| tx.counter("sum").add(n));
        fail(&mut doc, 0, |tx| tx.remove("l"));
        doc.set_author(ReplicaId::from_u128(n as u128 + 1));
    }
    assert_eq!(doc.value().to_string(), r#"{"l":[0,1,2],"sum":3}"#);
}

#[test]
fn a_rollback_works_after_unusual_edits() {
    fn create_below(tx: &mut Tx<'_>, replica: usize, seq: u64) {
        tx.tree("t").create(Some(Dot::new(id(replica), seq)), Position::Last);
    }
    let edits: [fn(&mut Tx<'_>); 6] = [
        |tx| create_below(tx, 1, 2), // the new node itself
        |tx| create_below(tx, 1, 99),
        |tx| create_below(tx, 9, 1),
        |tx| tx.put("x", f64::NAN),
        |tx| [i64::MAX, i64::MAX, i64::MAX, i64::MIN].into_iter().for_each(|n| tx.counter("sum").add(n)),
        |tx| {
            let mut map = tx.map("m");
            for _ in 2..Doc::MAX_DEPTH {
                map = map.into_map("m");
            }
            map.put("x", 1);
            map.text("t").insert(0, "deep");
        },
    ];
    for edit in edits {
        let mut doc = doc(1);
        succeed(&mut doc, 0, |tx| tx.put("x", 1));
        succeed(&mut doc, u64::MAX, edit);
        let before = doc.save();
        fail(&mut doc, 0, |tx| tx.put("x", 2));
        assert_eq!(doc.save(), before);
    }
}

#[test]
fn a_panic_about_nesting_is_rolled_back() {
    let mut doc = doc(1);
    succeed(&mut doc, 0, |tx| tx.put("x", 1));
    let before = doc.save();
    let nest = |tx: &mut Tx<'_>| {
        let mut list = tx.list("l");
        for _ in 0..Doc::MAX_DEPTH {
            list = list.into_push_list();
        }
    };
    assert!(catch_unwind(AssertUnwindSafe(|| succeed(&mut doc, 1, nest))).is_err());
    assert_eq!(doc.save(), before);
}

#[test]
fn merge_applies_only_what_is_new_and_refuses_a_clone_that_wrote() {
    let (mut alice, mut bob) = (doc(1), doc(2));
    alice.transact(0, |tx| tx.put("a", 1));
    bob.transact(0, |tx| tx.put("b", 2));
    assert_eq!(alice.merge(&bob).unwrap().novel.len(), 1);
    assert!(alice.merge(&bob).unwrap().novel.is_empty());
    bob.merge(&alice).unwrap();
    assert_eq!(alice.save(), bob.save());

    let mut clone = alice.clone();
    clone.transact(1, |tx| tx.put("c", 3));
    assert!(matches!(alice.merge(&clone), Err(ApplyError::Refused(_))));
    assert_eq!(alice.save(), bob.save());
}

/// Checks the getters of a map against its value.
fn check_map(map: &MapMut<'_>) {
    let Value::Map(entries) = map.value() else { panic!("the value of a map is a map") };
    assert!(map.keys().eq(entries.keys().cloned()));
    assert_eq!((map.len(), map.is_empty()), (entries.len(), entries.is_empty()));
    for key in ["k", "l", "m", "t", "v", "p", "s", "x", "absent"] {
        assert_eq!(map.get(key).as_ref(), entries.get(key));
        assert_eq!(map.contains_key(key), entries.contains_key(key));
    }
}

proptest! {
    #[test]
    fn a_transaction_reads_what_it_has_written(edits in prop::collection::vec(any::<[u8; 4]>(), 0..40)) {
        let mut doc = doc(1);
        let (all, list, elements) = doc.transact(0, |tx| {
            edit_all(tx, &edits);
            check_map(tx);
            check_map(&tx.map("m"));
            let list = tx.list("v");
            assert_eq!(Value::List(list.iter().collect()), list.value());
            let elements: Vec<_> = (0..=list.len()).map(|index| list.get(index)).collect();
            (tx.value(), tx.get("/v"), elements)
        });
        prop_assert_eq!((all, list), (doc.value(), doc.get("/v")));
        for (index, element) in elements.into_iter().enumerate() {
            prop_assert_eq!(element, doc.root("v").at(index).value());
        }
    }
}

#[test]
fn getters_read_the_remove_wins_and_min_types() {
    doc(1).transact(0, |tx| {
        let mut admins = tx.rw_set("admins");
        admins.insert("ada");
        admins.insert("bob");
        admins.remove("bob");
        assert!(admins.contains("ada") && !admins.contains("bob"));
        assert!(admins.iter().eq([&"ada".into()]) && admins.len() == 1);

        tx.dw_flag("open").enable();
        assert!(tx.dw_flag("open").get() && !tx.flag("open").get());
        tx.dw_flag("open").disable();
        assert!(!tx.dw_flag("open").get());

        assert_eq!(tx.min("offer").get(), None);
        tx.min("offer").set(7);
        tx.min("offer").set(9);
        assert_eq!(tx.min("offer").get(), Some(7));

        for key in tx.keys() {
            tx.remove(&key);
        }
        assert!(tx.is_empty());
    });
}

#[derive(Schema)]
struct Board {
    cards: Map<Card>,
    archive: List<Card>,
    outline: Tree<Card>,
}

#[derive(Schema)]
struct Card {
    title: Text,
    done: Flag,
    r#type: Register<String>,
    /// This field keeps its method, so `votes` gets no consuming one.
    into_votes: Counter,
    votes: Counter,
    /// The consuming methods of these two must not cause warnings.
    _draft: Flag,
    iter: Counter,
}

fn title<'a>(tx: &'a mut Tx<'_>, card: &str) -> TextMut<'a> {
    tx.edit_as::<Board>().into_cards().into_entry(card).into_title()
}

#[test]
fn consumed_schema_handles_write_what_borrowed_ones_write() {
    let [mut consumed, mut borrowed] = [doc(1), doc(1)];
    consumed.transact(0, |tx| {
        title(tx, "a").insert(0, "milk");
        let mut card = tx.edit_as::<Board>().into_archive().into_push();
        card.done().enable();
        card.into_votes().add(1);
        let mut kind = tx.edit_as::<Board>().into_archive().into_at(0).unwrap().into_type();
        kind.set("task");
        let node = tx.edit_as::<Board>().outline().create(None, Position::Last);
        let section = tx.edit_as::<Board>().into_outline().into_get(node).unwrap();
        let mut pages = section.into_field::<Counter>("pages");
        pages.add(2);
        assert!(tx.edit_as::<Board>().into_cards().into_get("b").is_none());
    });
    borrowed.transact(0, |tx| {
        let mut board = tx.edit_as::<Board>();
        board.cards().entry("a").title().insert(0, "milk");
        board.archive().push().done().enable();
        board.archive().at(0).unwrap().into_votes().add(1);
        board.archive().at(0).unwrap().r#type().set("task");
        let node = board.outline().create(None, Position::Last);
        board.outline().get(node).unwrap().field::<Counter>("pages").add(2);
    });
    assert_eq!(consumed.save(), borrowed.save());
    assert_eq!(consumed.get("/archive/0/into_votes"), Some(1.into()));
}

#[test]
fn consumed_handles_write_what_borrowed_ones_write() {
    let [mut consumed, mut borrowed] = [doc(1), doc(1)];
    consumed.transact(0, |tx| {
        let mut text = tx.map("a").into_list("l").into_push_map().into_text("t");
        text.insert(0, "hi");
        let mut votes = tx.map("a").into_list("l").into_map(0).unwrap().into_counter("votes");
        votes.add(2);
        let mut tree = tx.map("a").into_tree("tree");
        let node = tree.create(None, Position::Last);
        let mut tags = tree.into_data(node).unwrap().into_rw_set("tags");
        tags.insert("new");
        assert!(tx.list("empty").into_text(0).is_none());
    });
    borrowed.transact(0, |tx| {
        let mut map = tx.map("a");
        map.list("l").push_map().text("t").insert(0, "hi");
        map.list("l").map(0).unwrap().counter("votes").add(2);
        let node = map.tree("tree").create(None, Position::Last);
        map.tree("tree").data(node).unwrap().rw_set("tags").insert("new");
    });
    assert_eq!(consumed.save(), borrowed.save());
}

#[derive(Schema)]
struct Upload {
    size: Register<u64>,
    parts: List<Register<usize>>,
    progress: Register<f32>,
    hash: Register<Vec<u8>>,
    caption: Register<Option<String>>,
}

#[test]
fn schemas_hold_unsigned_numbers_floats_bytes_and_options() {
    let mut doc = doc(1);
    doc.transact(0, |tx| {
        let mut upload = tx.edit_as::<Upload>();
        upload.size().set(u64::MAX);
        upload.parts().push(7_usize);
        upload.progress().set(0.1_f32);
        upload.hash().set(&b"abc"[..]);
        assert_eq!(upload.caption().get(), None);
        upload.caption().set("Lund".to_string());
        assert_eq!(upload.caption().get(), Some(Some("Lund".into())));
        upload.caption().set(None);
    });
    let loaded = Doc::load(&doc.save(), doc.author()).unwrap();
    let upload = loaded.read_as::<Upload>();
    assert_eq!(upload.size().get(), Some(u64::MAX));
    assert_eq!(upload.parts().at(0).unwrap().get(), Some(7));
    assert_eq!(upload.progress().get(), Some(0.1));
    assert_eq!(upload.hash().get(), Some(b"abc".to_vec()));
    assert_eq!(upload.caption().get(), Some(None));
}
