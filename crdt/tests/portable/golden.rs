//! Frozen bytes: what a release has written is read for ever, and most is still written so. To add a file for a new format
//! run with `GOLDEN=write`; files that are here never change.

use std::path::{Path, PathBuf};

use automerge::transaction::Transactable;
use automerge::{ROOT, ReadDoc};
use crdt::automerge::AutomergeDoc;
use crdt::causal::Tagged;
use crdt::codec::{DecodeError, from_bytes, seal, to_bytes};
use crdt::context::{CausalContext, DotRanges};
use crdt::counter::{BoundedCounter, GCounter, PnCounter};
use crdt::doc::{AnyDoc, Cursor, Expand};
use crdt::dvv::DottedVersionVector;
use crdt::flag::{DwFlag, EwFlag};
use crdt::lease::Leases;
use crdt::log::Log;
use crdt::map::{GMap, LwwMap, OrMap};
use crdt::matrix::MatrixClock;
use crdt::one_of::OneOf;
use crdt::oplog::{Append, PoLog};
use crdt::register::{LwwRegister, MaxRegister, MinRegister, MvRegister};
use crdt::replica::{Change, Replica};
use crdt::set::{AwSet, GSet, LwwSet, RwSet, TwoPhaseSet};
use crdt::sync::{Config, Document, Input, Kind, LinkId, Node, Output, Role};
use crdt::text::Side;
use crdt::traits::OpCrdt;
use crdt::tree::{Position, Tree};
use crdt::{ApplyError, Crdt, Decode, Delta, Doc, Dot, Encode, ReplicaId, Replicated, Span, VersionVector};

fn id(n: u128) -> ReplicaId {
    ReplicaId::from_u128(n)
}

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name)
}

/// These files have the tiny blocks of test builds, so that they are short and still have every kind of part.
#[test]
fn documents_in_blocks() {
    let mut doc = Doc::new(id(1));
    doc.transact(1_000, |tx| {
        tx.list("numbers").push_all(-20..20);
        tx.list("words").push_all(["a", "b", "c", "d"]);
        tx.text("long").insert(0, &"a long text, ".repeat(9));
        for n in 0..12 {
            let mut card = tx.list("cards").into_push_map();
            card.put("n", n);
            card.text("title").insert(0, "grüße");
        }
    });
    doc.set_author(id(2));
    doc.transact(2_000, |tx| {
        tx.list("numbers").move_to(3, 30);
        tx.list("cards").delete(5);
        tx.text("long").replace(2..6, "short");
        tx.text("long").mark(0..7, "bold", true, Expand::After);
    });
    for (name, saved) in [("doc-10.bin", doc.save()), ("doc-10-shallow.bin", doc.save_shallow())] {
        let file = if cfg!(debug_assertions) { frozen(name, &saved) } else { old(name) };
        for loaded in [Doc::load(&file, id(9)), Doc::load_untrusted(&file, id(9))] {
            assert_eq!((file[4], loaded.unwrap().rich_value()), (10, doc.rich_value()));
        }
    }
}

/// Records that have moved to lists and keys, one of them twice, one out of a deleted map, and one that was then deleted.
fn doc_with_moves() -> Doc {
    let mut doc = Doc::new(id(1));
    doc.transact(1_000, |tx| {
        for n in 0..3 {
            tx.list("todo").push_map().put("id", n);
        }
        tx.map("old").map("card").put("id", 3);
        tx.map("form").put("name", "Ada");
        tx.text("note").insert(0, "grüße");
    });
    let mut other = doc.fork(id(2));
    other.transact(2_000, |tx| tx.list("todo").map(0).unwrap().put("urgent", true));
    doc.transact(2_000, |tx| {
        for from in ["/todo/0", "/todo/0", "/old/card", "/form", "/note"] {
            tx.move_value(from, "/done/-").unwrap();
        }
        tx.move_value("/done/0", "/pinned").unwrap();
        tx.list("done").delete(0);
        tx.delete("old");
    });
    doc.merge(&other).unwrap();
    doc
}

#[test]
fn documents_with_moves() {
    let json =
        r#"{"done":[{"id":3},{"name":"Ada"},"grüße"],"pinned":{"id":0,"urgent":true},"todo":[{"id":2}]}"#;
    assert_eq!(doc_with_moves().to_string(), json);
    if !file("delta-moves.bin").exists() {
        frozen("delta-moves.bin", &doc_with_moves().delta_since(&VersionVector::new()).to_bytes());
    }
    let doc = taken_in(&old("delta-moves.bin"));
    frozen("delta-moves.bin", &doc.delta_since(&VersionVector::new()).to_bytes());
    let in_blocks =
        if cfg!(debug_assertions) { frozen("doc-11.bin", &doc.save()) } else { old("doc-11.bin") };
    for (format, file) in [(6, frozen("doc-6-moves.bin", &doc.save_without_blocks())), (11, in_blocks)] {
        assert_eq!(file[4], format);
        assert_eq!(Doc::load(&file, id(9)).unwrap().to_string(), json);
        assert_eq!(Doc::load_untrusted(&file, id(9)).unwrap().to_string(), json);
    }
}

/// The file has been saved twice, so a part of its past is appended.
#[test]
fn compact_documents() {
    let mut doc = taken_in(&old("delta-moves.bin"));
    doc.set_author(id(4));
    doc.transact(3_000, |tx| {
        tx.put("title", "first");
        tx.list("numbers").push_all(-20..20);
        tx.text("long").insert(0, &"grüße 👋, ".repeat(9));
        tx.text("long").delete(20..30);
    });
    let mut loaded = Doc::load(&doc.save_quickly(), id(3)).unwrap();
    doc.set_author(id(3));
    for copy in [&mut doc, &mut loaded] {
        copy.transact(4_000, |tx| {
            tx.put("title", "second");
            tx.list("numbers").move_to(3, 30);
            tx.list("done").delete(2);
            tx.text("long").replace(2..6, "short");
            tx.text("long").mark(0..7, "bold", true, Expand::After);
        });
    }
    let file =
        if cfg!(debug_assertions) { frozen("doc-12.bin", &loaded.save_quickly()) } else { old("doc-12.bin") };
    assert_eq!(file[4], 12);
    for load in [Doc::load, Doc::load_untrusted] {
        let copy = load(&file, id(9)).unwrap();
        assert_eq!(copy.rich_value(), doc.rich_value());
        assert_eq!(copy.save_without_blocks(), doc.save_without_blocks());
    }
}

/// A reader that predates moves knows only the flags below 8, and would not look into the blocks.
#[test]
fn blocks_with_moves_have_a_flag() {
    let doc = doc_with_moves();
    let mut stored = doc.stored_delta();
    assert_eq!(stored.body[..2], [131, 8]);
    let mut copy = Doc::new(id(9));
    copy.apply_stored(&stored).unwrap();
    assert_eq!(copy.value(), doc.value());

    stored.body[1] = 0;
    assert!(matches!(Doc::new(id(9)).apply_stored(&stored), Err(ApplyError::Invalid(_))));
}

/// What a client of Yjs wrote and deleted.
#[test]
fn document_of_yjs() {
    let mut doc = crdt::yjs::YjsDoc::new(id(1));
    assert!(doc.take(&[1, 1, 11, 0, 4, 1, 1, b't', 2, b'h', b'i', 1, 11, 1, 1, 1]).unwrap());
    let delta = frozen("yjs.bin", &doc.delta_since(&VersionVector::new()).to_bytes());
    let mut read = AnyDoc::create(Kind::YJS, id(2)).unwrap();
    read.apply(&Delta::from_bytes(&delta).unwrap()).unwrap();
    assert_eq!(read.value().to_string(), r#"{"t":"h"}"#);
}

/// Typed documents with a snapshot, an edit after it and a concurrent one.
#[test]
fn typed_documents() {
    use crdt::oplog::LwwWrite;
    use crdt::typed::TypedDoc;
    let history = |name, edit: &dyn Fn(&mut TypedDoc, String)| {
        let [mut a, mut b, mut read] = [1, 2, 3].map(|n| TypedDoc::new(id(n)));
        edit(&mut b, "concurrent".into());
        for text in ["x".repeat(30_000), "snapshot".into(), "after".into()] {
            edit(&mut a, text);
        }
        a.apply(&b.delta_since(a.version())).unwrap();
        let bytes = frozen(name, &a.delta_since(&VersionVector::new()).to_bytes());
        read.apply(&Delta::from_bytes(&bytes).unwrap()).unwrap();
        read
    };
    let now = 1_790_000_000_000;
    let doc = history("typed-state.bin", &|doc, text| {
        doc.update(now, |register: &mut MvRegister<String>, cx| register.set(text, cx)).unwrap();
    });
    let values = doc.view(|register: &MvRegister<String>| register.iter().cloned().collect::<Vec<_>>());
    assert_eq!(values.unwrap(), ["after", "concurrent"]);
    let doc =
        history("typed-ops.bin", &|doc, text| doc.update_ops(now, |ops| ops.apply(LwwWrite(text))).unwrap());
    assert_eq!(doc.view(PoLog::<LwwWrite<String>>::value).unwrap().as_deref(), Some("after"));
}

/// Typed documents of derived types, whose payloads have a header and frames.
#[test]
fn typed_documents_with_descriptions() {
    use crdt::typed::TypedDoc;
    #[derive(Crdt, Clone, Default, PartialEq, Debug)]
    struct Book {
        title: LwwRegister<String>,
        events: OrMap<u8, Log<Event>>,
        status: OneOf<Status>,
    }
    #[derive(Crdt, Clone, PartialEq, Debug)]
    enum Status {
        Draft,
        Printed { copies: PnCounter },
    }
    #[derive(Encode, Decode, Clone, PartialEq, Debug)]
    enum Event {
        Read,
        Quoted(String),
    }
    let read_back = |name, doc: &TypedDoc| {
        let mut copy = TypedDoc::new(id(3));
        let bytes = frozen(name, &doc.delta_since(&VersionVector::new()).to_bytes());
        copy.apply(&Delta::from_bytes(&bytes).unwrap()).unwrap();
        copy
    };
    let ([mut state, mut ops], now) = ([1, 2].map(|n| TypedDoc::new(id(n))), 1_790_000_000_000);
    for text in ["x".repeat(30_000), "snapshot".into(), "after".into()] {
        let edit = |book: &mut Book, cx: &mut _| {
            book.title.set(text.clone(), cx);
            book.events.update(1, cx, |events, cx| events.append(Event::Read, cx));
            Status::printed(&mut book.status, cx).add(1, cx);
        };
        state.update(now, edit).unwrap();
        ops.update_ops(now, |ops| ops.apply(crdt::oplog::LwwWrite(Event::Quoted(text)))).unwrap();
    }
    assert_eq!(read_back("typed-state-2.bin", &state).view(Book::clone), state.view(Book::clone));
    let last = read_back("typed-ops-2.bin", &ops).view(PoLog::<crdt::oplog::LwwWrite<Event>>::value);
    assert_eq!(last, Ok(Some(Event::Quoted("after".into()))));
}

/// One edit of one place, which ends what another wrote: the form that most differences have.
#[test]
fn one_edit() {
    let (mut a, mut b) = (Doc::new(id(1)), Doc::new(id(2)));
    a.transact(1_790_000_000_000, |tx| tx.map("form").put("name", "Ada"));
    b.apply(&a.delta_since(b.version())).unwrap();
    let before = b.version().clone();
    b.transact(1_790_000_000_001, |tx| tx.map("form").put("name", "Grace"));
    let delta = frozen("delta-one-edit.bin", &b.delta_since(&before).to_bytes());
    a.apply(&Delta::from_bytes(&delta).unwrap()).unwrap();
    assert_eq!(a.save_without_blocks(), b.save_without_blocks());

    let (mut a, mut b) = (Replica::<LwwMap<String, String>>::new(id(1)), Replica::new(id(2)));
    b.apply(&a.edit(1_790_000_000_000, |map, cx| map.put("name".into(), "Ada".into(), cx)));
    let change = b.edit(1_790_000_000_001, |map, cx| map.put("name".into(), "Grace".into(), cx));
    a.apply(&Change::from_bytes(&frozen("change-one-edit.bin", &change.to_bytes())).unwrap());
    assert_eq!(a.value(), b.value());
    b.collect_garbage(&b.seen().version().clone());
    let all = b.delta_since(&VersionVector::new());
    assert_eq!(Change::from_bytes(&frozen("change-forgot.bin", &all.to_bytes())).unwrap(), all);
}

/// That a file has these bytes.
fn frozen(name: &str, bytes: &[u8]) -> Vec<u8> {
    let path = file(name);
    if !path.exists() && std::env::var("GOLDEN").is_ok_and(|what| what == "write") {
        std::fs::write(&path, bytes).unwrap();
    }
    let golden = std::fs::read(&path).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
    assert_eq!(
        bytes, golden,
        "{name}: the format changed: it needs another number, and this file stays readable"
    );
    golden
}

/// A file in a format that is no longer written.
fn old(name: &str) -> Vec<u8> {
    std::fs::read(file(name)).unwrap_or_else(|e| panic!("{name}: {e}"))
}

/// What one has who had nothing and was sent a delta.
fn taken_in(delta: &[u8]) -> Doc {
    let mut doc = Doc::new(id(8));
    doc.apply(&Delta::from_bytes(delta).unwrap()).unwrap();
    doc
}

/// One of everything, by two replicas, with concurrent writes, removals and a move.
fn doc() -> Doc {
    let (mut a, mut b) = (Doc::new(id(1)), Doc::new(id(2)));
    a.transact(1_000, |tx| {
        tx.text("note").insert(0, "grüße 👋");
        tx.list("todo").push("milk");
        tx.list("todo").push_map().text("what").insert(0, "bread");
        tx.map("form").put("name", "Ada");
        tx.set("tags").insert(7);
        tx.counter("votes").add(-3);
    });
    b.apply(&a.delta_since(b.version())).unwrap();
    a.transact(2_000, |tx| {
        tx.text("note").delete(0..2);
        tx.list("todo").move_to(1, 0);
        tx.put("title", true);
        tx.map("form").remove("name");
    });
    b.transact(2_000, |tx| {
        tx.text("note").insert(8, "!");
        tx.list("todo").map(1).unwrap().put("done", 0.5);
        tx.put("title", crdt::doc::Scalar::Null);
        tx.offer("colour", vec![1u8, 2]);
        tx.flag("on").enable();
    });
    a.apply(&b.delta_since(a.version())).unwrap();
    a
}

/// A tree in a document, with a move each way and a removal.
fn doc_with_tree() -> Doc {
    let (mut a, mut b) = (Doc::new(id(1)), Doc::new(id(2)));
    let [x, y, z] = a.transact(1_000, |tx| {
        let mut tree = tx.tree("outline");
        ["x", "y", "z"].map(|title| {
            let node = tree.create(None, Position::Last);
            let mut data = tree.data(node).unwrap();
            data.put("title", title);
            data.text("body").insert(0, "grüße");
            node
        })
    });
    b.apply(&a.delta_since(b.version())).unwrap();
    a.transact(2_000, |tx| tx.tree("outline").move_to(x, Some(y), Position::First));
    b.transact(3_000, |tx| {
        tx.tree("outline").move_to(y, Some(x), Position::First);
        tx.tree("outline").remove(z);
    });
    a.apply(&b.delta_since(a.version())).unwrap();
    a
}

#[test]
fn documents_with_trees() {
    let doc = doc_with_tree();
    let copy = Doc::load(&frozen("doc-6-tree.bin", &doc.save_without_blocks()), id(9)).unwrap();
    assert_eq!((copy.value(), copy.save_without_blocks()), (doc.value(), doc.save_without_blocks()));
    assert_eq!(copy.get("/outline/1/data/title"), Some("x".into()));
    let delta = doc.delta_since(&VersionVector::new());
    for delta in [frozen("delta-tree-2.bin", &delta.to_bytes()), old("delta-tree.bin")] {
        assert_eq!(taken_in(&delta).save_without_blocks(), doc.save_without_blocks());
    }
}

/// Marks of every kind, one that ended another, and one that takes a key away.
fn doc_with_marks() -> Doc {
    let (mut a, mut b) = (Doc::new(id(1)), Doc::new(id(2)));
    a.transact(1_000, |tx| {
        let mut note = tx.text("note");
        note.insert(0, "grüße 👋, world");
        note.mark(0..5, "bold", true, Expand::After);
        note.mark(0..14, "link", "https://a.example", Expand::None);
        note.mark(0..14, "colour", 7, Expand::Both);
    });
    b.apply(&a.delta_since(b.version())).unwrap();
    a.transact(2_000, |tx| {
        tx.text("note").unmark(2..4, "bold", Expand::After);
        tx.text("note").mark(0..14, "colour", 0.5, Expand::Both);
    });
    b.transact(3_000, |tx| {
        tx.text("note").mark(3..8, "bold", "very", Expand::Before);
        tx.text("note").delete(3..5);
    });
    a.apply(&b.delta_since(a.version())).unwrap();
    a
}

#[test]
fn documents_with_marks() {
    let doc = doc_with_marks();
    let json = r#"[{"attributes":{"bold":true,"colour":0.5,"link":"https://a.example"},"insert":"gr"},{"attributes":{"colour":0.5,"link":"https://a.example"},"insert":"ü"},{"attributes":{"bold":"very","colour":0.5,"link":"https://a.example"},"insert":" 👋,"},{"attributes":{"colour":0.5,"link":"https://a.example"},"insert":" world"}]"#;
    assert_eq!(doc.to_delta("note").unwrap().to_string(), json);
    let copy = Doc::load(&frozen("doc-6-marks.bin", &doc.save_without_blocks()), id(9)).unwrap();
    assert_eq!(
        (copy.to_delta("note"), copy.save_without_blocks()),
        (doc.to_delta("note"), doc.save_without_blocks())
    );
    let delta = doc.delta_since(&VersionVector::new());
    for delta in [frozen("delta-marks-2.bin", &delta.to_bytes()), old("delta-marks.bin")] {
        assert_eq!(taken_in(&delta).save_without_blocks(), doc.save_without_blocks());
    }
}

/// The types that came later, each written by two at once.
fn doc_with_later_types() -> Doc {
    let (mut a, mut b) = (Doc::new(id(1)), Doc::new(id(2)));
    a.transact(1_000, |tx| {
        tx.max("best").set(7);
        tx.map("form").min("least").set(-300);
        tx.dw_flag("open").enable();
        tx.dw_flag("shut").enable();
        ["grüße", "x", "y"].iter().for_each(|member| tx.rw_set("admins").insert(*member));
        tx.log("events").append("made");
    });
    b.apply(&a.delta_since(b.version())).unwrap();
    a.transact(2_000, |tx| {
        tx.max("best").set(8);
        tx.dw_flag("shut").enable();
        tx.rw_set("admins").insert("x");
        tx.log("events").append(0.5);
    });
    b.transact(1_500, |tx| {
        tx.max("best").set(9);
        tx.map("form").min("least").set(i64::MIN);
        tx.dw_flag("shut").disable();
        tx.rw_set("admins").remove("x");
        tx.rw_set("admins").remove("y");
        tx.log("events").append("by b");
    });
    a.apply(&b.delta_since(a.version())).unwrap();
    a
}

#[test]
fn documents_with_later_types() {
    let doc = doc_with_later_types();
    let json = r#"{"admins":["grüße"],"best":9,"events":["made","by b",0.5],"form":{"least":-9223372036854775808},"open":true}"#;
    assert_eq!(doc.value().to_string(), json);
    let copy = Doc::load(&frozen("doc-6-later-types.bin", &doc.save_without_blocks()), id(9)).unwrap();
    assert_eq!((copy.value(), copy.save_without_blocks()), (doc.value(), doc.save_without_blocks()));
    let delta = frozen("delta-later-types.bin", &doc.delta_since(&VersionVector::new()).to_bytes());
    assert_eq!(taken_in(&delta).save_without_blocks(), doc.save_without_blocks());

    // Of a type that is to come a document says so, and stays as it was.
    let name = b"\x00\x04best";
    let at = delta.windows(name.len()).position(|bytes| bytes == name).unwrap() - 1;
    assert_eq!(delta[at], 11);
    for later in [21, 0x7f] {
        let mut delta = delta.clone();
        delta[at] = later;
        let mut reader = Doc::new(id(8));
        reader.transact(0, |tx| tx.put("kept", 1));
        let before = reader.save_without_blocks();
        let refused = reader.apply(&Delta::from_bytes(&delta).unwrap()).unwrap_err();
        let later = DecodeError::Version { found: later.into(), known: 20 };
        assert_eq!(refused, ApplyError::Invalid(later));
        assert_eq!(reader.save_without_blocks(), before);
    }
}

/// Empty containers, deleted keys that are used again, an undone deletion, and a deleted element.
#[test]
fn documents_with_deletions_and_empty_containers() {
    // The files have empty containers, deleted keys and elements, a key that an undo has restored in a new generation,
    // concurrent replacements, and a plain value that overrides one.
    let json =
        r#"{"days":["Monday"],"empty":{},"map":{"list":[]},"note":"new","pair":[3,4],"plain":5,"text":""}"#;
    let (saved, delta) = (old("doc-6-deletions.bin"), old("delta-deletions.bin"));
    for doc in [Doc::load(&saved, id(9)).unwrap(), taken_in(&delta)] {
        assert_eq!((doc.to_string(), doc.save_without_blocks()), (json.into(), saved.clone()));
        assert_eq!(doc.delta_since(&VersionVector::new()).to_bytes(), delta);
    }
}

#[test]
fn documents() {
    let doc = doc();
    let json = doc.value().to_string();
    let saved = frozen("doc-6.bin", &doc.save_without_blocks());
    let copy = Doc::load(&saved, id(9)).unwrap();
    assert_eq!((copy.value().to_string(), copy.save_without_blocks()), (json.clone(), saved.clone()));
    assert_eq!(
        json,
        r#"{"colour":[{"$bytes":"0102"}],"note":"üße 👋!","on":true,"tags":[7],"title":null,"todo":[{"done":0.5,"what":"bread"},"milk"],"votes":-3}"#
    );
    let delta = doc.delta_since(&VersionVector::new());
    for delta in [frozen("delta-2.bin", &delta.to_bytes()), old("delta.bin")] {
        assert_eq!(taken_in(&delta).save_without_blocks(), saved);
    }
    let cursor = doc.cursor("/note", 2, Side::After).unwrap();
    let cursor = Cursor::from_bytes(&frozen("cursor.bin", &cursor.to_bytes())).unwrap();
    assert_eq!(doc.position(&cursor), Some(("/note".into(), 2)));
}

#[test]
fn documents_with_history() {
    let mut doc = doc_with_tree();
    doc.keep_history();
    let [first, second] = ["first", "second"].map(|title| {
        doc.transact(4_000, |tx| tx.put("title", title));
        doc.version().clone()
    });
    let loaded = Doc::load(&frozen("doc-9.bin", &doc.save_without_blocks()), id(9)).unwrap();
    let mut copy = loaded.at(&first).unwrap().fork(id(8));
    assert_eq!(copy.get("/title"), Some("first".into()));
    let delta = frozen("history-one-edit.bin", &doc.delta_since(&first).to_bytes());
    copy.apply(&Delta::from_bytes(&delta).unwrap()).unwrap();
    assert_eq!((copy.value(), copy.diff(&first, &second).unwrap().len()), (doc.value(), 1));
}

/// Two programs read one update as two documents (y-crdt issue 632). Here one program has three readers, of operations, of
/// whole documents and of files: all that was ever frozen is the same document by each of them.
#[test]
fn every_frozen_document_reads_the_same_in_every_way() {
    let (mut count, nothing) = (0, VersionVector::new());
    for entry in std::fs::read_dir(file("")).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        let doc = match name.split('-').next() {
            Some("doc" | "doc.bin") => Doc::load(&old(&name), id(9)).unwrap(),
            Some("pieces") => Doc::load_incremental(&old(&name), id(9)).unwrap().doc,
            Some("delta" | "delta.bin") if !name.contains("automerge") && !name.contains("one-edit") => {
                taken_in(&old(&name))
            }
            _ => continue,
        };
        let shown = |doc: &Doc| format!("{doc:#} {:?} {:?}", doc.conflicts(), doc.to_delta("note"));
        let mut by_file = Doc::load(&doc.save_without_blocks(), id(8)).unwrap();
        let mut by_delta = taken_in(&doc.delta_since(&nothing).to_bytes());
        // In pieces, each to who has those before.
        let mut by_steps = Doc::new(id(7));
        while by_steps.version() != doc.version() {
            let until = doc.step(by_steps.version(), 3);
            by_steps.apply(&doc.delta_between(by_steps.version(), &until)).unwrap();
        }
        for copy in [&mut by_file, &mut by_delta, &mut by_steps] {
            let saved = [&*copy, &doc].map(Doc::save_without_history);
            assert_eq!((shown(copy), &saved[0]), (shown(&doc), &saved[1]), "{name}");
            // And it goes on alike.
            copy.set_author(id(6));
            copy.transact(9_000, |tx| {
                tx.text("note").insert(0, "more");
                tx.put("title", "more");
            });
        }
        assert_eq!(by_file.save_without_blocks(), by_delta.save_without_blocks(), "{name}");
        assert_eq!(by_file.save_without_history(), by_steps.save_without_history(), "{name}");
        count += 1;
    }
    assert!(count >= 30, "{count}");
}

/// Three who typed at one place at once, one of them from the end to the front, and one who deleted what was there: no
/// position says where that stands, so characters are named.
#[test]
fn texts_typed_at_one_place() {
    let mut base = Doc::new(id(9));
    base.transact(0, |tx| tx.text("note").insert(0, "[]"));
    let mut whole = base.clone();
    for (n, word) in ["grüße", "👋👋👋", "world"].iter().enumerate() {
        let mut doc = base.clone();
        doc.set_author(id(n as u128 + 1));
        for (i, c) in word.chars().enumerate() {
            let at = if n == 1 { 1 } else { 1 + i };
            doc.transact(0, |tx| tx.text("note").insert(at, &c.to_string()));
        }
        whole.apply(&doc.delta_since(whole.version())).unwrap();
    }
    base.set_author(id(4));
    base.transact(0, |tx| tx.text("note").delete(0..2));
    whole.apply(&base.delta_since(whole.version())).unwrap();
    let copy = Doc::load(&frozen("doc-6-place.bin", &whole.save_without_blocks()), id(9)).unwrap();
    assert_eq!(copy.text("note").unwrap().to_string(), "grüße👋👋👋world");
    let nothing = VersionVector::new();
    assert_eq!(
        (copy.save_without_blocks(), copy.delta_since(&nothing)),
        (whole.save_without_blocks(), whole.delta_since(&nothing))
    );
}

/// One that has forgotten its first half, and one that has forgotten all, in files and as deltas.
#[test]
fn documents_that_have_forgotten() {
    let mut doc = doc();
    let mut late = Doc::new(id(5));
    late.apply(&doc.delta_since(late.version())).unwrap();
    let cut = doc.version().clone();
    doc.transact(3_000, |tx| {
        tx.text("note").insert(2, "ß?");
        tx.text("note").delete(0..3);
        tx.put("title", "new");
        tx.list("todo").move_to(0, 1);
    });
    let all = Doc::load(&doc.save_shallow(), id(9)).unwrap().save_without_blocks();
    let value = doc.value();
    doc.collect_garbage(&cut);
    let copy = Doc::load(&frozen("doc-7.bin", &doc.save_without_blocks()), id(9)).unwrap();
    assert_eq!((copy.value(), copy.gc_horizon()), (value.clone(), &cut));
    late.apply(&copy.delta_since(late.version())).unwrap();
    assert_eq!(late.value(), value);
    let copy = Doc::load(&frozen("doc-7-all.bin", &all), id(9)).unwrap();
    assert_eq!((copy.value(), copy.gc_horizon()), (value, doc.version()));
    let delta = frozen("delta-whole-forgot-3.bin", &doc.delta_since(&VersionVector::new()).to_bytes());
    assert_eq!(taken_in(&delta).save_without_blocks(), doc.save_without_blocks());
}

/// Deleted characters of which most are dropped, one is kept for a mark, and some have not expired yet.
#[test]
fn documents_in_which_characters_have_expired() {
    let mut doc = Doc::new(id(1));
    doc.transact(1_000, |tx| {
        let mut note = tx.text("note");
        note.insert(0, "grüße from the whole wide world");
        note.mark(0..10, "link", "x", Expand::None);
        note.delete(6..26);
    });
    doc.collect_garbage(&doc.version().clone());
    doc.transact(2_000, |tx| tx.text("note").delete(0..2));
    doc.collect_garbage(&doc.version().clone());
    let copy = Doc::load(&frozen("doc-8.bin", &doc.save_without_blocks()), id(9)).unwrap();
    assert_eq!(copy.text("note").unwrap().to_string(), "üße world");
    assert_eq!(
        (copy.to_delta("note"), copy.save_without_blocks()),
        (doc.to_delta("note"), doc.save_without_blocks())
    );
    let delta = frozen("delta-whole-expired.bin", &doc.delta_since(&VersionVector::new()).to_bytes());
    assert_eq!(taken_in(&delta).save_without_blocks(), doc.save_without_blocks());
}

#[test]
fn files_of_pieces() {
    let mut doc = doc();
    let mut file = doc.save_incremental(&VersionVector::new());
    let first = doc.version().clone();
    doc.transact(3_000, |tx| tx.text("note").insert(3, "x"));
    file.extend(doc.save_incremental(&first));
    for file in [frozen("pieces-1-2.bin", &file), old("pieces-1.bin")] {
        let loaded = Doc::load_incremental(&file, id(9)).unwrap();
        assert_eq!((loaded.pieces, loaded.torn), (2, 0));
        assert_eq!(loaded.doc.save_without_blocks(), doc.save_without_blocks());
    }
}

#[test]
fn whole_documents_as_deltas() {
    let mut doc = doc();
    doc.transact(3_000, |tx| tx.text("note").insert(3, &"grüße ".repeat(50)));
    let delta = doc.delta_since(&VersionVector::new());
    let written = frozen("delta-whole-4.bin", &delta.to_bytes());
    assert_eq!(taken_in(&written).save_without_blocks(), doc.save_without_blocks());
}

/// Only builds from before the first release had these formats.
#[test]
fn unreleased_formats_are_refused_with_their_number() {
    let unreleased = |found: u8| DecodeError::Unreleased { found: found.into() };
    let with_format = |name, format| {
        let file = old(name);
        seal(file.first_chunk().unwrap(), format, &file[5..file.len() - 4])
    };
    for (format, snapshot_flags) in [(2, 4), (3, 12), (4, 20), (5, 28)] {
        let error = Doc::load(&with_format("doc-6.bin", format), id(9)).unwrap_err();
        assert_eq!(error, ApplyError::Invalid(unreleased(format)));
        assert!(
            error.to_string().contains(&format!("format {format} is older than release 0.1.0")),
            "{error}"
        );

        let mut snapshot = Delta::from_bytes(&old("delta-whole-4.bin")).unwrap();
        snapshot.body[0] = snapshot_flags;
        assert_eq!(Doc::new(id(9)).apply(&snapshot).unwrap_err(), error);
    }
    assert_eq!(Replica::<All>::load(&with_format("replica-2.bin", 1), id(3)).unwrap_err(), unreleased(1));
    let change = [&[2][..], &old("change.bin")].concat();
    assert_eq!(Change::<All>::from_bytes(&change), Err(unreleased(2)));

    // A damaged format number is not taken for an old one.
    let mut damaged = old("doc-6.bin");
    damaged[4] = 4;
    assert_eq!(Doc::load(&damaged, id(9)).unwrap_err(), ApplyError::Invalid(DecodeError::Checksum));
}

/// What repeats nowhere is a few bits for each byte.
#[test]
fn texts_of_few_letters() {
    let mut doc = Doc::new(id(1));
    let mut random = 7_u32;
    let letters = (0..600).map(|_| {
        random = random.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        char::from(b'A' + (random >> 27) as u8)
    });
    doc.transact(1_000, |tx| tx.text("note").insert(0, &letters.collect::<String>()));
    let written = frozen("delta-whole-codes.bin", &doc.delta_since(&VersionVector::new()).to_bytes());
    assert!((400..500).contains(&written.len()), "{}", written.len());
    assert_eq!(taken_in(&written).save_without_blocks(), doc.save_without_blocks());
}

#[derive(Crdt, Clone, Default, PartialEq, Debug)]
struct All {
    g_counter: GCounter,
    pn_counter: PnCounter,
    bounded: BoundedCounter,
    ew: EwFlag,
    dw: DwFlag,
    log: Log<String>,
    g_map: GMap<u64, GCounter>,
    lww_map: LwwMap<u64, i64>,
    or_map: OrMap<String, OrMap<u8, AwSet<u8>>>,
    lww: LwwRegister<String>,
    mv: MvRegister<bool>,
    max: MaxRegister<u64>,
    min: MinRegister<u64>,
    aw_set: AwSet<String>,
    rw_set: RwSet<u32>,
    g_set: GSet<u8>,
    two_phase: TwoPhaseSet<u8>,
    lww_set: LwwSet<u8>,
    tree: Tree<LwwRegister<String>>,
}

fn fill(all: &mut All, n: u8, cx: &mut crdt::dots::Cx) {
    all.g_counter.add(n.into(), cx);
    all.pn_counter.add(-i64::from(n), cx);
    all.bounded.add(5, cx);
    let _ = all.bounded.take(1, cx);
    let _ = all.bounded.transfer(2, id(7), cx);
    all.ew.enable(cx);
    all.dw.enable(cx);
    all.dw.disable(cx);
    all.log.append(format!("entry {n}"), cx);
    all.g_map.update(3, cx, |count, cx| count.add(1, cx));
    all.lww_map.put(1, i64::from(n), cx);
    all.lww_map.put(2, 0, cx);
    all.lww_map.remove(&2, cx);
    all.or_map.update("k".into(), cx, |map, cx| map.update(n, cx, |set, cx| set.insert(n, cx)));
    all.lww.set(format!("by {n}"), cx);
    all.mv.set(n > 1, cx);
    all.max.set(n.into(), cx);
    all.min.set(n.into(), cx);
    all.aw_set.insert(format!("m{n}"), cx);
    all.rw_set.insert(9, cx);
    all.rw_set.remove(&9, cx);
    all.g_set.insert(n, cx);
    all.two_phase.insert(n, cx);
    all.two_phase.remove(&n, cx);
    all.lww_set.insert(n, cx);
    let top = all.tree.create(None, Position::Last, cx);
    let below = all.tree.create(Some(top), Position::First, cx);
    all.tree.update(below, cx, |name, cx| name.set("leaf".into(), cx));
    all.tree.move_to(below, None, Position::First, cx);
}

#[test]
fn types() {
    let (mut a, mut b) = (Replica::<All>::new(id(1)), Replica::<All>::new(id(2)));
    let change = a.edit(1_000, |all, cx| fill(all, 1, cx));
    b.apply(&from_bytes::<Change<All>>(&frozen("change.bin", &to_bytes(&change))).unwrap());
    assert_eq!(Change::from_bytes(&frozen("change-3.bin", &change.to_bytes())).unwrap(), change);
    b.edit(2_000, |all, cx| fill(all, 2, cx));
    a.edit(2_000, |all, cx| fill(all, 3, cx));
    a.apply(&b.delta_since(a.seen().version()));
    let copy = Replica::<All>::load(&frozen("replica-2.bin", &a.save()), id(3)).unwrap();
    assert_eq!(copy.value(), a.value());
    assert_eq!(copy.save(), a.save());
}

#[test]
fn clocks() {
    let version: VersionVector = [(id(1), 5), (id(2), 300)].into_iter().collect();
    assert_eq!(from_bytes::<VersionVector>(&frozen("version.bin", &to_bytes(&version))).unwrap(), version);
    let mut clock = MatrixClock::new([id(1), id(2)]);
    clock.saw(id(2), &version);
    assert_eq!(from_bytes::<MatrixClock>(&frozen("matrix.bin", &to_bytes(&clock))).unwrap(), clock);
    let mut value = DottedVersionVector::new();
    value.write(id(1), &VersionVector::new(), "x".to_string());
    value.write(id(1), &VersionVector::new(), "y".to_string());
    let bytes = frozen("dvv.bin", &to_bytes(&value));
    assert_eq!(from_bytes::<DottedVersionVector<String>>(&bytes).unwrap(), value);
}

#[test]
fn leases() {
    let mut table = Leases::new(id(1), [id(2), id(3)], 86_400_000);
    table.invite(id(4)).unwrap();
    assert!(table.retire(id(3)));
    table.report(&[(id(1), 5), (id(3), 300)].into_iter().collect());
    table.tick(0);
    table.tick(1_000);
    assert_eq!(
        to_bytes(&from_bytes::<Leases>(&frozen("leases.bin", &to_bytes(&table))).unwrap()),
        to_bytes(&table)
    );
}

#[derive(Crdt, Clone, PartialEq, Debug)]
enum Shape {
    Nothing,
    Circle { radius: LwwRegister<u64>, labels: AwSet<String> },
    Group(PnCounter, OneOf<Inner>),
}

#[derive(Crdt, Clone, PartialEq, Debug)]
enum Inner {
    Count(PnCounter),
}

#[derive(Encode, Decode, Clone, PartialEq, Debug)]
enum Plain {
    Nothing,
    Pair(u64, String),
    Named { on: bool },
}

#[derive(Encode, Decode, Clone, PartialEq, Debug)]
struct Plains(Plain, Plain, Plain);

/// Two chose at once; what the variant holds that is not shown stays.
#[test]
fn enums() {
    let (mut a, mut b) = (Replica::<OneOf<Shape>>::new(id(1)), Replica::<OneOf<Shape>>::new(id(2)));
    b.apply(&a.edit(1_000, |shape, cx| {
        let (radius, labels) = Shape::circle(shape, cx);
        radius.set(7, cx);
        labels.insert("round".into(), cx);
    }));
    a.update(2_000, Shape::nothing);
    b.update(2_000, |shape, cx| {
        let (count, inner) = Shape::group(shape, cx);
        count.add(-2, cx);
        Inner::count(inner, cx).add(1, cx);
    });
    a.apply(&b.delta_since(a.seen().version()));
    let copy = Replica::<OneOf<Shape>>::load(&frozen("replica-2-one-of.bin", &a.save()), id(3)).unwrap();
    assert_eq!((copy.value(), copy.save()), (a.value(), a.save()));
    assert!(matches!(copy.value().get(), Some(Shape::Group(count, _)) if count.get() == -2));
    assert_eq!(copy.value().choices().count(), 2);

    let all = Plains(Plain::Nothing, Plain::Pair(300, "grüße".into()), Plain::Named { on: true });
    assert_eq!(from_bytes::<Plains>(&frozen("enums.bin", &to_bytes(&all))).unwrap(), all);
}

#[test]
fn operations() {
    let mut log = PoLog::new(id(2), 10);
    let mut other = PoLog::new(id(1), 10);
    for n in 0..3 {
        log.effect(&other.apply(1_000 + n, Append(format!("entry {n}")))).unwrap();
    }
    let op = log.apply(2_000, Append("grüße".to_string()));
    let tagged = Tagged { dot: op.dot, past: op.past, stamp: op.stamp, op: op.op.0 };
    let read: Tagged<String> = from_bytes(&frozen("tagged.bin", &to_bytes(&tagged))).unwrap();
    assert_eq!(read, tagged);
    assert_eq!((read.past.get(id(1)), read.dot.seq), (3, 1));

    log.compact(&other.version().clone());
    assert_eq!(PoLog::load(&frozen("log-of-operations.bin", &log.save()), id(2), 10), Ok(log));
}

#[test]
fn contexts() {
    let mut context = CausalContext::new();
    [1, 2, 3, 7, 8, 10].into_iter().for_each(|seq| context.insert(Dot::new(id(1), seq)));
    context.insert(Dot::new(id(2), 300));
    assert_eq!(from_bytes::<CausalContext>(&frozen("context.bin", &to_bytes(&context))).unwrap(), context);
    let ranges: DotRanges = [(1, 2, 5), (1, 9, 10), (2, 0, 1)]
        .into_iter()
        .map(|(replica, after, to)| Span { replica: id(replica), after, to })
        .collect();
    assert_eq!(from_bytes::<DotRanges>(&frozen("ranges.bin", &to_bytes(&ranges))).unwrap(), ranges);
}

/// A delta that an automerge of before wrote is taken, and another reads its changes.
#[test]
fn automerge_documents() {
    let mut doc = AutomergeDoc::new(id(1));
    doc.edit(|doc| doc.put(ROOT, "title", "grüße")).unwrap();
    doc.edit(|doc| doc.put(ROOT, "votes", 3)).unwrap();
    let delta = doc.delta_since(&VersionVector::new());
    let frozen = Delta::from_bytes(&frozen("delta-automerge.bin", &delta.to_bytes())).unwrap();
    let mut copy = AutomergeDoc::new(id(2));
    copy.apply(&frozen).unwrap();
    assert_eq!(copy.version(), doc.version());
    assert_eq!(copy.automerge().get(ROOT, "votes").unwrap().unwrap().0.as_i64(), Some(3));
}

/// Frames of every kind, put together by hand from the table in `docs/internals/formats.md`.
#[test]
fn frames_of_every_kind() {
    let all =
        String::from_utf8(["frames-1.txt", "frames-2.txt", "frames-3.txt", "frames-4.txt"].map(old).concat())
            .unwrap();
    let mut kinds = std::collections::BTreeSet::new();
    for line in all.lines() {
        let (hex, name) = line.split_once(' ').unwrap();
        let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        let bytes: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
        assert_eq!(crdt::testkit::frames(&bytes), std::slice::from_ref(&bytes), "{name}");
        kinds.insert(bytes[0]);
        // Cut short it is no frame.
        assert!(crdt::testkit::frames(&bytes[..bytes.len() - 1]).is_empty(), "{name}");
    }
    assert_eq!(kinds.len(), 25, "{kinds:?}");
    // One of a kind that is to come is skipped.
    assert_eq!(crdt::testkit::frames(&[99, 2, 1, 2, 10, 1, 3]), [[10, 1, 3]]);
}

/// The first message on a link is one frame, the greeting. The current one is answered, and those that lack a required
/// feature are refused.
#[test]
fn greetings() {
    let node = |n: u128| Node::<AnyDoc>::new(Config::new(id(n), "grüße", Role::Daemon), 1);
    let link = LinkId(1);
    let greeted = |hello: Vec<u8>| {
        assert_eq!(crdt::testkit::frames(&hello), std::slice::from_ref(&hello));
        let mut b = node(2);
        b.name_at_once(1);
        b.handle(0, Input::LinkUp { link, dialed: false });
        b.handle(0, Input::Frame { link, bytes: hello });
        let outputs: Vec<_> = std::iter::from_fn(|| b.poll_output()).collect();
        (b, outputs)
    };
    for number in 1..=8 {
        let (_, outputs) = greeted(old(&format!("greeting-{number}.bin")));
        let names_release =
            |output: &Output| matches!(output, Output::Close { reason, .. } if reason.contains("0.6.0"));
        assert!(outputs.iter().any(names_release), "{outputs:?}");
    }

    let mut a = node(1);
    a.handle(0, Input::LinkUp { link, dialed: true });
    let (mut b, outputs) = greeted(frozen("greeting-9.bin", &a.poll_transmit(0, link).unwrap()));
    assert!(outputs.iter().any(|output| matches!(output, Output::Hello { .. })), "{outputs:?}");
    assert!(!outputs.iter().any(|output| matches!(output, Output::Close { .. })), "{outputs:?}");
    for doc in ["a", "b", "c"] {
        b.open(&doc.parse().unwrap(), Kind::DOC).unwrap();
    }
    let said: Vec<u8> = std::iter::from_fn(|| b.poll_transmit(0, link)).flatten().collect();
    let kinds: Vec<u8> = crdt::testkit::frames(&said).iter().map(|frame| frame[0]).collect();
    assert_eq!(kinds.iter().filter(|kind| **kind == 5).count(), 3, "{kinds:?}"); // of which versions it has
    assert!(kinds.contains(&20), "{kinds:?}"); // names begin anew
}
