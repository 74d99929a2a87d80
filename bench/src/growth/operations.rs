//! The operations of the growth table, and the documents that they work on.

use std::collections::BTreeMap;
use std::hint::black_box;

use crdt::doc::{Expand, Tx};
use crdt::text::Side;
use crdt::tree::Position;
use crdt::{Doc, Replicated};

use super::session::Session;
use crate::random::{Random, id, replica};

/// One row of the table.
pub(super) struct Operation {
    pub(super) name: &'static str,
    pub(super) title: &'static str,
    /// Builds the document of a size.
    pub(super) document: fn(usize) -> Doc,
    /// Runs the operation once. It gets a random number below half the size.
    pub(super) run: fn(&mut Session, usize),
}

const fn operation(
    name: &'static str,
    title: &'static str,
    document: fn(usize) -> Doc,
    run: fn(&mut Session, usize),
) -> Operation {
    Operation { name, title, document, run }
}

pub(super) const OPERATIONS: &[Operation] = &[
    operation("text-type", "Type in a text of n characters", text, |s, i| {
        s.edit(|tx| tx.text("text").insert(i, "x"));
    }),
    operation("notes-type", "Type in one of n notes", notes, |s, i| {
        s.edit(|tx| tx.list("notes").map(i).expect("a note").text("body").insert(0, "x"));
    }),
    operation("notes-remove", "Remove one of n notes, and undo that", notes, |s, i| {
        s.edit(|tx| tx.list("notes").remove(i));
        s.undo();
    }),
    operation("notes-diff", "Edit one of n notes, and get the `diff`", notes_with_history, |s, i| {
        let before = s.local.version().clone();
        s.edit(|tx| tx.list("notes").map(i).expect("a note").text("body").insert(0, "x"));
        black_box(s.local.diff(&before, s.local.version()).expect("a kept version"));
    }),
    operation(
        "writers-diff",
        "Edit on both replicas and get the `diff` of each, after n edits",
        notes_with_history,
        |s, i| {
            let before = s.local.version().clone();
            let afterwards =
                s.edit_both(|tx| tx.list("notes").map(i).expect("a note").text("body").insert(0, "x"));
            for after in &afterwards {
                black_box(s.local.diff(&before, after).expect("a kept version"));
            }
        },
    ),
    operation("marks-type", "Type in a text with n marks", marked_text, |s, i| {
        s.edit(|tx| tx.text("text").insert(8 * i, "x"));
    }),
    operation("marks-add", "Add a mark to n marks", marked_text, |s, i| {
        s.edit(|tx| tx.text("text").mark(8 * i..8 * i + 6, "italic", true, Expand::After));
    }),
    operation(
        "marks-many",
        "Add n / 100 marks in one transaction and undo that, for each mark",
        marked_text,
        |s, _| {
            let count = s.size / BULK;
            s.edit(|tx| italicize(tx, count));
            s.undo();
            s.count_as(count);
        },
    ),
    operation("text-replace", "Rewrite a text of n words with `set`, for each word", words, |s, _| {
        let new = prose(s.size, s.steps + 1);
        s.edit(|tx| tx.text("text").set(&new));
        s.count_as(s.size);
    }),
    operation("cursor", "Find a cursor whose character was deleted, among n", text, |s, i| {
        let cursor = s.local.cursor("text", i, Side::Before).expect("a text");
        s.edit(|tx| tx.text("text").delete(i..i + 1));
        black_box(s.remote.position(&cursor).expect("a position"));
    }),
    operation("map-put", "Overwrite one of n keys", map, |s, i| {
        s.edit(|tx| tx.map("map").put(&key(i), -1));
    }),
    operation(
        "map-conflict",
        "Overwrite a key on both replicas, after n overwrites",
        overwritten_map,
        |s, i| {
            s.edit_both(|tx| tx.map("map").put(&key(i), -1));
        },
    ),
    operation("map-delete", "Delete one of n records, and write it again", records, |s, i| {
        s.edit(|tx| tx.map("records").delete(&key(i)));
        s.edit(|tx| tx.map("records").map(&key(i)).put("n", -1));
    }),
    operation("map-queue", "Add a record and delete the oldest, after n deletions", queue, |s, _| {
        let oldest = s.size + s.steps;
        s.edit(|tx| advance_queue(tx, oldest));
    }),
    operation("list-insert", "Insert into a list of n", list, |s, i| {
        s.edit(|tx| tx.list("list").insert(i, -1));
    }),
    operation("list-move", "Move an element in a list of n", list, |s, i| {
        s.edit(|tx| tx.list("list").move_to(i, 2 * i + 1));
    }),
    operation("list-remove", "Remove from a list of n", list, |s, i| {
        s.edit(|tx| tx.list("list").remove(i));
    }),
    operation("list-clear", "Fill, shuffle and empty a list of n, for each element", list, |s, _| {
        let mut rows: Vec<usize> = (0..s.size).collect();
        s.edit(|tx| tx.reconcile("/rows", &rows)).expect("a list");
        rows.sort_by_key(|row| id(*row));
        s.edit(|tx| tx.reconcile("/rows", &rows)).expect("a list");
        s.edit(|tx| tx.reconcile("/rows", &rows[..0])).expect("a list");
        s.count_as(s.size);
    }),
    operation("list-queue", "Reconcile a list of 10 records, after n have come and gone", jobs, |s, _| {
        let oldest = s.size + s.steps;
        s.edit(|tx| write_jobs(tx, oldest));
    }),
    operation("set", "Remove one of n members, and add it again", set, |s, i| {
        s.edit(|tx| tx.set("set").remove(i as i64));
        s.edit(|tx| tx.set("set").insert(i as i64));
    }),
    operation("rw-set", "The same in a remove-wins set with n tombstones", rw_set, |s, i| {
        let member = (s.size + i) as i64;
        s.edit(|tx| tx.rw_set("set").remove(member));
        s.edit(|tx| tx.rw_set("set").insert(member));
    }),
    operation("log-append", "Append to a log of n", log, |s, _| {
        s.edit(|tx| tx.log("log").append(-1));
    }),
    operation("log-read", "Read one of n log entries by index", log, |s, i| {
        black_box(s.local.get(&format!("/log/{i}")).expect("an entry"));
    }),
    operation("tree-insert", "Insert a node at an index among n siblings", wide_tree, |s, i| {
        s.edit(|tx| tx.tree("tree").create(None, Position::At(i)));
    }),
    operation("tree-edit", "Edit one of n nodes", wide_tree, |s, i| {
        let node = s.nodes[i];
        s.edit(|tx| tx.tree("tree").data(node).expect("a node").counter("votes").add(1));
    }),
    operation("tree-remove", "Remove one of n nodes, and undo that", wide_tree, |s, i| {
        let node = s.nodes[i];
        s.edit(|tx| tx.tree("tree").remove(node));
        s.undo();
    }),
    operation("tree-move", "Move a subtree in a tree of depth n, and undo that", deep_tree, |s, i| {
        let (node, parent) = (s.nodes[i + 2], s.nodes[i]);
        s.edit(|tx| tx.tree("tree").move_to(node, Some(parent), Position::Last));
        s.undo();
    }),
    operation("writers-type", "Type after n past writers", past_writers, |s, i| {
        s.edit(|tx| tx.text("text").insert(i, "x"));
    }),
    operation("writers-counter", "Add to a counter of n writers, as a new writer", past_writers, |s, _| {
        s.local.set_author(replica(s.size + s.steps));
        s.edit(|tx| tx.counter("starts").add(1));
    }),
    operation(
        "writers-register",
        "Overwrite a register of n writers, as a new writer",
        past_writers,
        |s, _| {
            s.local.set_author(replica(s.size + s.steps));
            s.edit(|tx| tx.put("opened", -1));
        },
    ),
    operation("bounded-counter", "Take from a bounded counter after n restarts", past_writers, |s, _| {
        s.stock().restart_and_take();
    }),
];

/// A document after one transaction for each number below `n`.
fn build(n: usize, edit: impl FnMut(&mut Tx<'_>, usize)) -> Doc {
    extend(Doc::new(replica(0)), n, edit)
}

fn extend(mut doc: Doc, n: usize, mut edit: impl FnMut(&mut Tx<'_>, usize)) -> Doc {
    for i in 0..n {
        doc.transact(1_700_000_000_000 + i as u64, |tx| edit(tx, i));
    }
    doc
}

fn key(i: usize) -> String {
    format!("key-{i:08}")
}

/// A text whose characters were inserted at random positions.
fn text(n: usize) -> Doc {
    build(n, |tx, i| tx.text("text").insert(id(i) as usize % (i + 1), "a"))
}

fn marked_text(n: usize) -> Doc {
    build(n, |tx, i| {
        let mut text = tx.text("text");
        text.insert(8 * i, "one two ");
        text.mark(8 * i..8 * i + 3, "bold", true, Expand::After);
    })
}

/// A large transaction changes one in this many parts of a document.
const BULK: usize = 100;

fn italicize(tx: &mut Tx<'_>, count: usize) {
    let mut text = tx.text("text");
    (0..count).for_each(|i| text.mark(8 * i..8 * i + 6, "italic", true, Expand::After));
}

/// Random words, which differ with the edition.
fn prose(words: usize, edition: usize) -> String {
    let mut random = Random::new(edition as u64);
    (0..words).map(|_| format!("w{:x} ", random.below(5_000))).collect()
}

fn words(n: usize) -> Doc {
    build(1, |tx, _| tx.text("text").insert(0, &prose(n, 0)))
}

fn add_note(tx: &mut Tx<'_>, i: usize) {
    let mut note = tx.list("notes").into_push_map();
    note.put("n", i as i64);
    note.text("body").insert(0, "hello");
}

fn notes(n: usize) -> Doc {
    build(n, add_note)
}

fn notes_with_history(n: usize) -> Doc {
    let mut doc = Doc::new(replica(0));
    doc.keep_history();
    extend(doc, n, add_note)
}

fn map(n: usize) -> Doc {
    build(n, |tx, i| tx.map("map").put(&key(i), i as i64))
}

fn overwritten_map(n: usize) -> Doc {
    extend(map(n), n, |tx, i| tx.map("map").put(&key(i), 0))
}

fn records(n: usize) -> Doc {
    build(n, |tx, i| tx.map("records").map(&key(i)).put("n", i as i64))
}

/// The number of records in the queue.
const QUEUED: usize = 10;

fn advance_queue(tx: &mut Tx<'_>, oldest: usize) {
    tx.map("records").map(&key(oldest + QUEUED)).put("n", 0);
    tx.map("records").delete(&key(oldest));
}

fn queue(n: usize) -> Doc {
    extend(records(QUEUED), n, advance_queue)
}

fn write_jobs(tx: &mut Tx<'_>, oldest: usize) {
    let jobs: Vec<_> = (oldest..oldest + QUEUED).map(|id| BTreeMap::from([("id", id)])).collect();
    tx.reconcile("/jobs", &jobs).expect("a list");
}

fn jobs(n: usize) -> Doc {
    build(n, write_jobs)
}

fn list(n: usize) -> Doc {
    build(n, |tx, i| tx.list("list").push(i as i64))
}

fn set(n: usize) -> Doc {
    build(n, |tx, i| tx.set("set").insert(i as i64))
}

fn rw_set(n: usize) -> Doc {
    let full = build(2 * n, |tx, i| tx.rw_set("set").insert(i as i64));
    extend(full, n, |tx, i| tx.rw_set("set").remove(i as i64))
}

fn log(n: usize) -> Doc {
    build(n, |tx, i| tx.log("log").append(i as i64))
}

fn wide_tree(n: usize) -> Doc {
    build(n, |tx, i| {
        let mut tree = tx.tree("tree");
        let node = tree.create(None, Position::Last);
        tree.data(node).expect("a node").put("n", i as i64);
    })
}

fn deep_tree(n: usize) -> Doc {
    let mut parent = None;
    build(n, |tx, _| parent = Some(tx.tree("tree").create(parent, Position::Last)))
}

fn past_writers(n: usize) -> Doc {
    let mut doc = Doc::new(replica(0));
    for i in 0..n {
        doc.set_author(replica(i));
        doc.transact(1_700_000_000_000 + i as u64, |tx| {
            tx.text("text").insert(i, "a");
            tx.counter("starts").add(1);
            tx.put("opened", i as i64);
        });
    }
    doc
}
