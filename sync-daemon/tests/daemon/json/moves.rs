//! In a `Doc` with moves, concurrent edits follow a value that goes to another list or key.

use crdt::Replicated;
use crdt::doc::{AnyDoc, Expand};
use crdt::sync::Kind;
use fastrand::Rng;
use serde_json::{Value, json};
use sync_daemon::internal::content::json::{
    JsonEdit, JsonErrorKind, JsonOptions, read, write, write_if, write_on,
};
use sync_daemon::internal::content::restore::restore;

use super::{create, empty, fork, patch, random, seeds, sync};

fn movable() -> JsonOptions {
    JsonOptions::default().movable("/*/*")
}

fn enable(doc: &mut AnyDoc) {
    write(doc, 1, &JsonEdit::MergePatch(json!({})), &movable()).unwrap();
}

fn with_moves(content: Value) -> AnyDoc {
    let mut doc = create(Kind::DOC, content);
    enable(&mut doc);
    doc
}

fn card(body: &str) -> Value {
    json!({"id": 1, "body": body})
}

fn board() -> Value {
    json!({"todo": [card("milk")], "done": []})
}

fn moving(from: &str, path: &str) -> Value {
    json!({"op": "move", "from": from, "path": path})
}

fn typing(path: &str) -> Value {
    json!([{"op": "replace", "path": path, "value": "oat milk"}])
}

fn as_edit(operations: &Value) -> JsonEdit {
    JsonEdit::parse_json_patch(operations.to_string().as_bytes()).unwrap()
}

/// Merges a concurrent edit of the text at a path into what `edit` makes of a document.
fn while_typing(doc: &mut AnyDoc, path: &str, edit: impl FnOnce(&mut AnyDoc)) -> Value {
    let mut other = fork(doc, 2);
    patch(&mut other, typing(path)).unwrap();
    edit(doc);
    sync(doc, &mut other)
}

#[test]
fn typing_follows_what_a_json_patch_moves() {
    let (old, typed) = (card("milk"), card("oat milk"));
    let new_column = json!({"op": "add", "path": "/new", "value": {"cards": []}});
    let copy = json!({"op": "copy", "from": "/todo", "path": "/copy"});
    let remove = json!({"op": "remove", "path": "/todo"});
    for (operations, expected) in [
        (json!([moving("/todo/0", "/done/-")]), json!({"todo": [], "done": [typed]})),
        (json!([moving("/todo", "/done")]), json!({"done": [typed]})),
        (json!([moving("/todo/0", "/todo")]), json!({"todo": typed, "done": []})),
        (json!([moving("/todo/0/body", "/done/0")]), json!({"todo": [{"id": 1}], "done": ["oat milk"]})),
        (json!([moving("/todo/0", "/done/0"), remove]), json!({"done": [typed]})),
        (
            json!([moving("/todo", "/x"), moving("/done", "/todo"), moving("/x", "/done")]),
            json!({"todo": [], "done": [typed]}),
        ),
        (
            json!([new_column, moving("/todo/0", "/new/cards/0")]),
            json!({"todo": [], "done": [], "new": {"cards": [typed]}}),
        ),
        (json!([copy, moving("/copy/0", "/done/0")]), json!({"todo": [typed], "done": [old], "copy": []})),
    ] {
        let edit = |doc: &mut AnyDoc| patch(doc, operations.clone()).unwrap();
        assert_eq!(while_typing(&mut with_moves(board()), "/todo/0/body", edit), expected, "{operations}");
    }
}

#[test]
fn typing_follows_a_card_that_one_patch_moves_and_replaces() {
    let replace =
        |path, rank| json!({"op": "replace", "path": path, "value": {"id": 1, "body": "milk", "rank": rank}});
    let rank = json!({"op": "replace", "path": "/done/0/rank", "value": 2});
    for operations in [
        json!([moving("/todo/0", "/done/-"), replace("/done/0", 2)]),
        json!([replace("/todo/0", 2), moving("/todo/0", "/done/-")]),
        json!([replace("/todo/0", 1), moving("/todo/0", "/done/-"), rank]),
    ] {
        let edit = |doc: &mut AnyDoc| patch(doc, operations.clone()).unwrap();
        let merged = while_typing(&mut with_moves(board()), "/todo/0/body", edit);
        assert_eq!(merged["done"], json!([{"id": 1, "body": "oat milk", "rank": 2}]), "{operations}");
    }
}

#[test]
fn the_destination_is_resolved_after_the_removal() {
    let mut doc = with_moves(json!({"list": [card("milk"), ["a"], ["b"]]}));
    let edit = |doc: &mut AnyDoc| patch(doc, json!([moving("/list/0", "/list/1/0")])).unwrap();
    assert_eq!(
        while_typing(&mut doc, "/list/0/body", edit),
        json!({"list": [["a"], [card("oat milk"), "b"]]})
    );
}

#[test]
fn a_text_that_moves_into_a_set_becomes_a_member() {
    let mut doc = with_moves(json!({"body": "b"}));
    doc.as_doc_mut().unwrap().transact(1, |tx| tx.set("tags").insert("a"));
    patch(&mut doc, json!([moving("/body", "/tags/-")])).unwrap();
    assert_eq!(read(&doc), json!({"tags": ["a", "b"]}));
    assert_eq!(read(&fork(&doc, 2)), read(&doc));
}

#[test]
fn only_a_document_without_moves_gets_a_copy_that_counts_for_quotas() {
    let edit = as_edit(&json!([moving("/todo/0", "/done/-")]));
    for (mut doc, has_moves) in [(create(Kind::DOC, board()), false), (with_moves(board()), true)] {
        let mut admit = |copied| {
            assert_eq!(copied == 0, has_moves);
            true
        };
        write_if(&mut doc, 2, &edit, &JsonOptions::default(), &mut admit).unwrap();
        assert_eq!(doc.as_doc().unwrap().has_moves(), has_moves);
    }
}

#[test]
fn the_rule_moves_records_by_their_ids() {
    let moved = json!({"todo": [], "done": [card("milk")]});
    let padded = format!("{moved}{}", " ".repeat(70_000));
    for edit in [
        JsonEdit::Put(moved.clone()),
        JsonEdit::parse_put_lazily(padded.as_bytes()).unwrap(),
        JsonEdit::MergePatch(moved),
        as_edit(&json!([moving("/todo/0", "/done/-")])),
    ] {
        let edit = |doc: &mut AnyDoc| write(doc, 2, &edit, &movable()).unwrap();
        let merged = while_typing(&mut create(Kind::DOC, board()), "/todo/0/body", edit);
        assert_eq!(merged, json!({"todo": [], "done": [card("oat milk")]}));
    }
}

#[test]
fn other_kinds_refuse_the_rule() {
    for kind in [Kind::AUTOMERGE, Kind::YJS] {
        let mut doc = empty(kind, 1);
        let error = write(&mut doc, 1, &JsonEdit::Put(board()), &movable()).unwrap_err();
        assert!(error.to_string().contains("`movable`"), "{error}");
        assert!(doc.version().is_empty());
    }
}

#[test]
fn a_move_and_an_edit_on_one_base_merge_in_either_order() {
    for (from, to, text) in [
        ("/todo/0", "/done/0", "/done/0/body"),
        ("/todo/0", "/pinned", "/pinned/body"),
        ("/todo", "/later", "/later/0/body"),
        ("/todo/0/body", "/done/0", "/done/0"),
    ] {
        let edits = [json!([moving(from, to)]), typing("/todo/0/body")];
        for (first, second) in [(0, 1), (1, 0)] {
            // The base is from before moves were enabled.
            let mut doc = create(Kind::DOC, board());
            let mut base = fork(&doc, 2);
            enable(&mut doc);
            patch(&mut doc, edits[first].clone()).unwrap();
            let edit = as_edit(&edits[second]);
            write_on(&mut doc, &mut base, 3, &edit, &JsonOptions::default(), &mut |_| true).expect(to);
            assert_eq!(read(&doc).pointer(text), Some(&json!("oat milk")), "{from} to {to}");
        }
    }
}

#[test]
fn a_copy_on_a_base_is_still_a_conflict() {
    let mut doc = with_moves(board());
    let mut base = fork(&doc, 2);
    patch(&mut doc, typing("/todo/0/body")).unwrap();
    let edit = JsonEdit::Put(json!({"todo": [], "done": [card("milk")]}));
    let refused = write_on(&mut doc, &mut base, 3, &edit, &JsonOptions::default(), &mut |_| true);
    assert_eq!(refused.unwrap_err().kind(), JsonErrorKind::Conflict);
}

#[test]
fn a_moved_text_keeps_its_formatting_in_the_rich_view_and_after_retention() {
    let mut doc = with_moves(json!({"body": "no milk", "list": []}));
    doc.as_doc_mut().unwrap().transact(1, |tx| {
        tx.text("body").delete(0..3);
        tx.text("body").mark(0..2, "bold", true, Expand::After);
    });
    let rich = |doc: &AnyDoc| serde_json::from_str::<Value>(&doc.rich_value().to_string()).unwrap();
    let expected = json!({"list": [rich(&doc)["body"]]});
    let erased = fork(&doc, 3).trim(doc.version());
    assert!(erased > 0);
    patch(&mut doc, json!([moving("/body", "/list/0")])).unwrap();
    assert_eq!(doc.trim(&doc.version().clone()), erased);
    assert_eq!(rich(&fork(&doc, 2)), expected);
}

#[test]
fn restoring_a_version_moves_records_back() {
    for (from, to, text) in [("/todo/0", "/done/0", "/done/0/body"), ("/todo", "/later", "/later/0/body")] {
        let mut doc = with_moves(board());
        let old = fork(&doc, 9);
        patch(&mut doc, json!([moving(from, to)])).unwrap();
        let merged = while_typing(&mut doc, text, |doc| restore(doc, 3, &old).unwrap());
        assert_eq!(merged, json!({"todo": [card("oat milk")], "done": []}));
    }
}

#[test]
fn a_version_from_before_random_moves_is_restored() {
    for seed in seeds(20) {
        let rng = &mut Rng::with_seed(seed);
        let mut json = random::object(rng, 4);
        let mut doc = with_moves(json.clone());
        let old = fork(&doc, 9);
        let operations = Value::from(random::operations(rng, &mut json, 10));
        let context = format!("seed {seed}, from {}, by {operations}", read(&old));
        patch(&mut doc, operations).expect(&context);
        assert_eq!(read(&fork(&doc, 2)), json, "{context}");
        restore(&mut doc, 3, &old).expect(&context);
        assert_eq!(read(&doc), read(&old), "{context}");
    }
}
