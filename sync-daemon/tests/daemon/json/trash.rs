//! A declared write keeps the records that it deletes, and concurrent edits of them.

use crdt::doc::AnyDoc;
use crdt::sync::Kind;
use serde_json::{Value, json};
use sync_daemon::internal::content::json::{JsonEdit, JsonErrorKind, JsonOptions, read, write, write_on};

use super::{create, empty, fork, patch, sync};

fn declared() -> JsonOptions {
    JsonOptions::default().declared()
}

fn board() -> AnyDoc {
    create(Kind::DOC, json!({"todo": [{"id": 1, "body": "milk"}], "done": [{"id": 2}]}))
}

fn operations(json: Value) -> JsonEdit {
    JsonEdit::parse_json_patch(json.to_string().as_bytes()).unwrap()
}

fn type_in_card(doc: &mut AnyDoc) {
    patch(doc, json!([{"op": "replace", "path": "/todo/0/body", "value": "oat milk"}])).unwrap();
}

#[test]
fn a_record_that_is_written_again_has_the_typing_of_others() {
    for deletion in [
        JsonEdit::Put(json!({"todo": [], "done": [{"id": 2}]})),
        JsonEdit::MergePatch(json!({"todo": []})),
        JsonEdit::MergePatch(json!({"todo": null})),
        operations(json!([{"op": "remove", "path": "/todo/0"}])),
        operations(json!([{"op": "move", "from": "/done", "path": "/todo"}])),
        operations(
            json!([{"op": "remove", "path": "/todo/0"}, {"op": "move", "from": "/done/0", "path": "/todo/0"}]),
        ),
    ] {
        let mut doc = board();
        let mut other = fork(&doc, 2);
        type_in_card(&mut other);
        write(&mut doc, 3, &deletion, &declared()).unwrap();
        assert_eq!(doc.as_doc().unwrap().trash().len(), 1, "{deletion:?}");

        let again = JsonEdit::MergePatch(json!({"later": [{"id": 1, "body": "milk"}]}));
        write(&mut doc, 4, &again, &declared()).unwrap();
        assert_eq!(sync(&mut doc, &mut other)["later"][0]["body"], "oat milk", "{deletion:?}");
    }
}

#[test]
fn a_move_into_a_new_value_leaves_nothing_in_the_trash() {
    let mut doc = board();
    let mut other = fork(&doc, 2);
    type_in_card(&mut other);
    let edit = json!([{"op": "add", "path": "/new", "value": []}, {"op": "move", "from": "/todo/0", "path": "/new/0"}]);
    write(&mut doc, 3, &operations(edit), &declared()).unwrap();
    assert_eq!(sync(&mut doc, &mut other)["new"], json!([{"id": 1, "body": "oat milk"}]));
    assert!(doc.as_doc().unwrap().trash().is_empty());
}

#[test]
fn a_deletion_on_a_base_keeps_later_typing() {
    let mut doc = board();
    let mut base = fork(&doc, 2);
    type_in_card(&mut doc);
    write_on(&mut doc, &mut base, 3, &JsonEdit::MergePatch(json!({"todo": []})), &declared(), &mut |_| true)
        .unwrap();
    write(&mut doc, 4, &JsonEdit::MergePatch(json!({"todo": [{"id": 1}]})), &declared()).unwrap();
    assert_eq!(read(&doc)["todo"][0]["body"], "oat milk");
}

#[test]
fn only_a_doc_takes_the_declarations() {
    for kind in [Kind::AUTOMERGE, Kind::YJS] {
        for options in
            [declared(), JsonOptions::default().template("/m"), JsonOptions::default().resettable("/m/n")]
        {
            let written = write(&mut empty(kind, 1), 1, &JsonEdit::Put(json!({"m": {"n": 1}})), &options);
            assert_eq!(written.unwrap_err().kind(), JsonErrorKind::InvalidValue);
        }
    }
}
