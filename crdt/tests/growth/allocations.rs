//! Typing rarely allocates, an edit allocates no more in a large container than in a small one, and short input
//! cannot cause large allocations.

use crdt::doc::{Tx, UndoManager, UndoOptions};
use crdt::tree::Position;
use crdt::yjs::{Awareness, Message, YjsDoc};
use crdt::{Delta, Doc, Dot, ReplicaId, Replicated, Span};

use crate::cost::{assert_flat, cost};

const KEYSTROKES: usize = 10_000;

/// In how many of the keystrokes something was allocated or grew.
fn allocating(mut keystroke: impl FnMut(usize)) -> usize {
    (0..KEYSTROKES).filter(|n| cost(|| keystroke(*n)).allocations > 0).count()
}

fn typing(doc: &mut Doc, pos: usize) -> usize {
    allocating(|n| doc.transact(n as u64, |tx| tx.text("note").insert(pos + n, "a")))
}

fn deleting_back(doc: &mut Doc, end: usize) -> usize {
    allocating(|n| doc.transact(n as u64, |tx| tx.text("note").delete(end - n - 1..end - n)))
}

fn check(who: &str, doc: &mut Doc) {
    let most = KEYSTROKES / 100;
    for (what, count) in [
        ("at the end", typing(doc, 14_000)),
        ("in the middle", typing(doc, 7_000)),
        ("away again", deleting_back(doc, 17_000)),
    ] {
        assert!(count <= most, "typed {what} by {who}: {count} of {KEYSTROKES} keystrokes allocate");
    }
}

#[test]
fn try_transact_does_not_copy_the_document_for_each_edit() {
    let add_record = |tx: &mut Tx<'_>, n: i64| {
        tx.list("records").push_map().text("body").insert(0, "hello");
        tx.map("index").put(&(n % 400).to_string(), n);
        tx.tree("outline").create(None, Position::Last);
        tx.set("seen").insert(n);
        tx.log("log").append(n);
        tx.text("note").insert(0, "a");
    };
    let filled = |records: usize| {
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        doc.transact(0, |tx| (0..records as i64).for_each(|n| add_record(tx, n)));
        doc
    };
    assert_flat("try_transact", 500, filled, |doc, n| {
        let edit = |tx: &mut Tx<'_>| {
            add_record(tx, 10_000 + n as i64);
            Ok::<(), ()>(())
        };
        doc.try_transact(0, edit).unwrap();
    });
}

/// Messages and items of a byte or two, each of which took a hundred: one frame could cost gigabytes.
#[test]
fn yjs_input_allocates_in_proportion_to_its_size() {
    const MANY: usize = 1 << 21;
    let items = [0, 1].repeat(MANY); // one event each, of which nothing is left
    let body = [&[1], &*items].concat();
    let replica = Awareness { client: 11, clock: 0, state: None }.replica();
    let delta = Delta { spans: vec![Span { replica, after: 0, to: MANY as u64 }], others: vec![], body };
    let update = [&[1, 0x80, 0x80, 0x80, 1, 11, 0], &*items, &[0]].concat();
    let frame = [3].repeat(2 * MANY);
    // As many times null in an array.
    let values = [&[1, 1, 12, 0, 8, 1, 1, b'a', 0x80, 0x80, 0x80, 1], &*[126].repeat(MANY), &[0]].concat();
    let mut docs = [1, 2].map(|id| YjsDoc::new(ReplicaId::from_u128(id)));
    let receive = || {
        assert!(docs[0].take(&update).unwrap());
        docs[1].apply(&delta).unwrap();
        assert!(Message::read(&frame).is_err());
    };
    let asked = cost(receive).bytes as usize;
    assert!(asked < 8 * MANY, "{asked} bytes");
    let asked = cost(|| assert!(YjsDoc::new(ReplicaId::from_u128(3)).take(&values).unwrap())).bytes as usize;
    assert!(asked < 8 * MANY, "{asked} bytes for values");
    assert_eq!(docs.map(|doc| doc.version().total()), [MANY as u64; 2]);
}

#[test]
fn at_most_one_keystroke_in_a_hundred_allocates() {
    let mut alone = Doc::new(ReplicaId::from_u128(1));
    alone.transact(0, |tx| tx.text("note").insert(0, &"hello, world. ".repeat(1000)));

    // Who wrote it all, and one who has what another wrote.
    let mut shared = Doc::new(ReplicaId::from_u128(2));
    shared.apply(&alone.delta_since(shared.version())).unwrap();
    check("who wrote it all", &mut alone);
    check("who has it from another", &mut shared);
    assert_eq!(alone.text("note").unwrap().len(), 24_000);

    // All can be undone.
    alone.transact(0, |tx| tx.text("note").delete(14_000..24_000));
    let mut undo = UndoManager::new(&mut alone, UndoOptions::default());
    check("who can undo it", &mut alone);
    assert!(undo.undo(&mut alone, 0));
    assert_eq!(alone.text("note").unwrap().len(), 14_000);

    // Who listens is given a change with each keystroke: a path, the text, and the lists that they are in.
    let mut heard = Doc::new(ReplicaId::from_u128(3));
    let _listens = heard.subscribe(|change| assert_eq!(change.patches.len(), 1));
    let each = cost(|| _ = typing(&mut heard, 0)).allocations as f64 / KEYSTROKES as f64;
    assert!(each <= 7.5, "{each} allocations for each keystroke that somebody hears of");
}

/// What somebody hears of a list or a log, and can undo, was found by copying it before and after each edit.
#[test]
fn a_list_edit_allocates_no_more_in_a_long_list() {
    let fill = |doc: &mut Doc, len| {
        doc.transact(0, |tx| (0..len).for_each(|n| tx.list("l").push(n)));
        doc.transact(0, |tx| (0..len).for_each(|n| tx.log("log").append(n)));
    };
    asks_for_as_much_however_much_there_is(fill, 3, |tx, _| {
        tx.list("l").insert(100, "new");
        tx.list("l").remove(300);
        tx.log("log").append("new");
    });
}

/// So was what somebody hears of a tree, so that to build an outline node by node took the square of its length.
#[test]
fn a_tree_edit_allocates_no_more_in_a_large_tree() {
    let fill = |doc: &mut Doc, len| {
        doc.transact(0, |tx| {
            let mut tree = tx.tree("t");
            let top = tree.create(None, Position::Last);
            for n in 1..len {
                tree.create((n % 2 == 0).then_some(top), Position::Last);
            }
        });
    };
    let made_by = |event| Dot::new(ReplicaId::from_u128(1), event);
    asks_for_as_much_however_much_there_is(fill, 3, |tx, n| {
        let mut tree = tx.tree("t");
        let node = tree.create(None, Position::Last);
        tree.data(node).unwrap().put("title", "new");
        assert!(tree.move_to(made_by(100 + 2 * n), Some(made_by(1)), Position::First));
        assert!(tree.remove(made_by(300 + 2 * n)));
    });
}

/// What an edit that leads to so many patches asks for, and what taking it in does, is as much where there is 16 times as
/// much to edit.
fn asks_for_as_much_however_much_there_is(
    fill: impl Fn(&mut Doc, i64),
    patches: usize,
    edit: impl Fn(&mut Tx<'_>, u64),
) {
    let [few, many] = [500, 8_000].map(|len| {
        let [mut here, mut there] = [1, 2].map(|n| Doc::new(ReplicaId::from_u128(n)));
        fill(&mut here, len);
        there.apply(&here.delta_since(there.version())).unwrap();
        let _undo = UndoManager::new(&mut here, UndoOptions::default());
        let _heard = [&mut here, &mut there]
            .map(|doc| doc.subscribe(move |change| assert_eq!(change.patches.len(), patches)));
        let mut bytes = [Vec::new(), Vec::new()];
        for n in 0..51 {
            bytes[0].push(cost(|| here.transact(n, |tx| edit(tx, n))).bytes);
            let delta = here.delta_since(there.version());
            bytes[1].push(cost(|| _ = there.apply(&delta).unwrap()).bytes);
        }
        // Now and then room is made for many more.
        bytes.map(|mut all| *all.select_nth_unstable(25).1)
    });
    for (who, few, many) in [("who edits", few[0], many[0]), ("who takes it in", few[1], many[1])] {
        assert!(
            many <= 2 * few,
            "{who} asks for {few} bytes, and where there is 16 times as much for {many}"
        );
    }
}
