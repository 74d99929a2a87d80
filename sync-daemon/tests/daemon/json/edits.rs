//! What PUT and the two kinds of patches write, how that merges, and what they refuse.

use automerge::marks::{ExpandMark, Mark};
use automerge::transaction::Transactable;
use automerge::{ObjType, ROOT, ReadDoc, ScalarValue};
use crdt::Replicated;
use crdt::doc::{AnyDoc, Expand};
use crdt::sync::Kind;
use crdt::tree::Position;
use serde_json::{Value, json};
use sync_daemon::internal::content::json::{JsonEdit, JsonErrorKind, JsonOptions, read, write};

use super::{KINDS, create, empty, fork, merge, patch, put, sync};

#[test]
fn concurrent_puts_and_patches_merge() {
    for kind in KINDS {
        let cards = json!([{"id": 1, "done": false}, {"id": 2, "done": false}]);
        let mut a = create(kind, json!({"body": "Bring a tent.", "likes": 1, "cards": cards, "old": 0}));
        let mut b = fork(&a, 2);
        let cards = json!([{"id": 0}, {"id": 1, "done": true}, {"id": 2, "done": false}]);
        put(&mut a, json!({"body": "Please bring a tent.", "likes": 3, "cards": cards})).unwrap();
        merge(&mut b, json!({"body": "Bring a large tent.", "likes": 11, "new": {"a": 1, "b": null}}))
            .unwrap();
        patch(&mut b, json!([{"op": "add", "path": "/cards/0/by", "value": "bob"}, {"op": "remove", "path": "/cards/1"}]))
            .unwrap();
        let cards = json!([{"id": 0}, {"id": 1, "done": true, "by": "bob"}]);
        let expected =
            json!({"body": "Please bring a large tent.", "likes": 13, "cards": cards, "new": {"a": 1}});
        assert_eq!(sync(&mut a, &mut b), expected);
    }
}

#[test]
fn an_index_names_exactly_one_of_equal_elements() {
    for kind in KINDS {
        let mut a = create(kind, json!({"list": [{}, {}, {}]}));
        let mut b = fork(&a, 2);
        patch(
            &mut a,
            json!([{"op": "remove", "path": "/list/0"}, {"op": "add", "path": "/list/1", "value": {}}]),
        )
        .unwrap();
        put(&mut b, json!({"list": [{"n": 0}, {"n": 1}, {"n": 2}]})).unwrap();
        assert_eq!(sync(&mut a, &mut b), json!({"list": [{"n": 1}, {}, {"n": 2}]}));
    }
}

#[test]
fn a_record_with_another_id_does_not_get_the_edits_of_the_one_that_it_replaces() {
    for kind in KINDS {
        let mut a = create(kind, json!({"list": [{"id": "tea"}]}));
        let mut b = fork(&a, 2);
        patch(&mut a, json!([{"op": "replace", "path": "/list/0", "value": {"id": "bleach"}}])).unwrap();
        patch(&mut b, json!([{"op": "add", "path": "/list/0/done", "value": true}])).unwrap();
        assert_eq!(sync(&mut a, &mut b), json!({"list": [{"id": "bleach"}]}));
    }
}

#[test]
fn a_patch_and_a_put_agree_on_which_record_is_another() {
    for field in ["id", "_id", "ID", "Id", "uuid", "guid", "key"] {
        let olds = [
            (json!("a"), "tea", false),
            (json!("b"), "tea", true),
            (Value::Null, "tea", true),
            (Value::Null, "bread", false),
        ];
        for (old_id, old_name, is_same) in olds {
            for (kind, is_put) in KINDS.into_iter().flat_map(|kind| [(kind, true), (kind, false)]) {
                let mut a = create(kind, json!({"list": [{field: old_id, "name": old_name}]}));
                let mut b = fork(&a, 2);
                let mut new = json!({field: "b", "name": "tea"});
                if is_put {
                    put(&mut a, json!({"list": [new]})).unwrap();
                } else {
                    patch(&mut a, json!([{"op": "replace", "path": "/list/0", "value": new}])).unwrap();
                }
                patch(&mut b, json!([{"op": "add", "path": "/list/0/done", "value": true}])).unwrap();
                if is_same {
                    new["done"] = json!(true);
                }
                assert_eq!(sync(&mut a, &mut b), json!({"list": [new]}), "{kind:?}, {old_id}, PUT: {is_put}");
            }
        }
    }
}

#[test]
fn an_element_that_moves_in_a_doc_keeps_concurrent_edits() {
    let mut a = create(Kind::DOC, json!({"list": [{"n": 0}, {"n": 1}, {"n": 2}]}));
    let mut b = fork(&a, 2);
    patch(&mut a, json!([{"op": "move", "from": "/list/0", "path": "/list/-"}])).unwrap();
    patch(&mut b, json!([{"op": "replace", "path": "/list/0/n", "value": 9}])).unwrap();
    assert_eq!(sync(&mut a, &mut b), json!({"list": [{"n": 1}, {"n": 2}, {"n": 9}]}));
}

#[test]
fn moved_and_copied_values_keep_their_texts_and_counters() {
    for kind in KINDS {
        let mut a = create(kind, json!({"todo": [1, {"body": "a b", "likes": 1}]}));
        let operations = json!([
            {"op": "move", "from": "/todo/1", "path": "/todo/0"},
            {"op": "add", "path": "/done", "value": []},
            {"op": "copy", "from": "/todo/0", "path": "/done/-"},
            {"op": "replace", "path": "/done/0/likes", "value": 2},
        ]);
        patch(&mut a, operations).unwrap();
        let mut b = fork(&a, 2);
        let board = |body, likes: i64| json!({"todo": [{"body": body, "likes": likes}, 1], "done": [{"body": body, "likes": likes + 1}]});
        put(&mut a, board("x a b", 2)).unwrap();
        put(&mut b, board("a b y", 2)).unwrap();
        assert_eq!(sync(&mut a, &mut b), board("x a b y", 3));
    }
}

fn doc_of_every_type() -> AnyDoc {
    let mut doc =
        create(Kind::DOC, json!({"likes": 0, "body": "", "none": {}, "list": [2.0, -0.0, 1e20, i64::MIN]}));
    doc.as_doc_mut().unwrap().transact(1, |tx| {
        tx.list("list").push(f64::NAN);
        tx.list("list").push(b"\x01");
        tx.map("like bytes").put("$bytes", "01");
        tx.map("like a float").put("$float", "NaN");
        tx.put("digits", u64::MAX);
        tx.text("rich").insert(0, "bold");
        tx.text("rich").mark(0..2, "b", true, Expand::After);
        [1.0, f64::INFINITY].into_iter().for_each(|member| tx.set("set").insert(member));
        tx.rw_set("rw").insert("a");
        tx.log("log").append(3.0);
        tx.flag("flag").enable();
        tx.max("max").set(3);
        tx.offer("offer", 1);
        let node = tx.tree("tree").create(None, Position::Last);
        tx.tree("tree").data(node).unwrap().put("x", f64::NEG_INFINITY);
    });
    doc
}

fn automerge_of_every_type() -> AnyDoc {
    let mut doc = create(Kind::AUTOMERGE, json!({"likes": 0, "list": [2.0, -0.0, 1e20, i64::MIN]}));
    doc.as_automerge_mut().unwrap().edit(|doc| {
        let list = doc.get(ROOT, "list").unwrap().unwrap().1;
        doc.insert(&list, 4, f64::NAN).unwrap();
        doc.insert(&list, 5, vec![1_u8]).unwrap();
        doc.put(ROOT, "big", u64::MAX).unwrap();
        doc.put(ROOT, "unsigned", 1_u64).unwrap();
        doc.put(ROOT, "time", ScalarValue::Timestamp(5)).unwrap();
        doc.put(ROOT, "immutable", "a").unwrap();
        let text = doc.put_object(ROOT, "rich", ObjType::Text).unwrap();
        doc.splice_text(&text, 0, 0, "🚀 bold").unwrap();
        doc.mark(&text, Mark::new("b".into(), true, 2, 6), ExpandMark::After).unwrap();
        let block = doc.split_block(&text, 0).unwrap();
        doc.put(block, "type", "paragraph").unwrap();
    });
    doc
}

#[test]
fn putting_back_what_was_read_writes_nothing() {
    let mut deep = empty(Kind::AUTOMERGE, 1);
    deep.as_automerge_mut().unwrap().edit(|doc| {
        (0..200).fold(ROOT, |parent, _| doc.put_object(parent, "a", ObjType::Map).unwrap());
    });
    for mut doc in [doc_of_every_type(), automerge_of_every_type(), deep] {
        let (version, shown) = (doc.version().clone(), doc.value().to_string());
        assert_eq!(read(&doc), serde_json::from_str::<Value>(&shown).unwrap());
        put(&mut doc, &shown).unwrap();
        // JavaScript writes some numbers in another way.
        let from_javascript =
            shown.replace(".0,", ",").replace("-0,", "0,").replace("1e20", "100000000000000000000");
        if shown.contains("1e20") {
            put(&mut doc, from_javascript).unwrap();
        }
        assert_eq!(doc.version(), &version);
    }
}

#[test]
fn values_that_json_cannot_tell_apart_survive_a_change_next_to_them() {
    for mut doc in [doc_of_every_type(), automerge_of_every_type()] {
        let (mut json, before) = (read(&doc), doc.value());
        json["list"].as_array_mut().unwrap().insert(0, "first".into());
        put(&mut doc, json).unwrap();
        patch(&mut doc, json!([{"op": "remove", "path": "/list/0"}])).unwrap();
        assert_eq!(doc.value(), before);
        patch(&mut doc, json!([{"op": "replace", "path": "/list/5/$bytes", "value": "02ff"}])).unwrap();
        assert_eq!(doc.value().pointer("/list/5"), Some(&b"\x02\xff".into()));
    }
}

#[test]
fn automerge_values_keep_their_types_marks_and_blocks() {
    let mut doc = automerge_of_every_type();
    merge(
        &mut doc,
        json!({"unsigned": 2, "time": 6, "immutable": "b", "new": "c", "rich": "\u{fffc}a 🚀 bold"}),
    )
    .unwrap();
    let doc = doc.as_automerge_mut().unwrap().automerge();
    let get = |key| doc.get(ROOT, key).unwrap().unwrap();
    let scalars = ["unsigned", "time", "immutable"].map(|key| get(key).0.into_scalar().unwrap());
    assert_eq!(scalars, [ScalarValue::Uint(2), ScalarValue::Timestamp(6), "b".into()]);
    assert_eq!(get("new").0, ObjType::Text.into());
    assert_eq!(doc.marks(get("rich").1).unwrap(), [Mark::new("b".into(), true, 5, 9)]);
    assert_eq!(doc.get(get("rich").1, 0).unwrap().unwrap().0, ObjType::Map.into());
}

#[test]
fn a_patch_edits_sets_and_trees_as_the_arrays_that_they_show() {
    let mut a = doc_of_every_type();
    let mut b = fork(&a, 2);
    let operations = json!([
        {"op": "add", "path": "/rw/0", "value": "z"},
        {"op": "test", "path": "/rw", "value": ["z", "a"]},
        {"op": "remove", "path": "/rw/1"},
        {"op": "copy", "from": "/digits", "path": "/rw/-"},
        {"op": "add", "path": "/tree/-", "value": {"depth": 1, "data": {"y": 1}}},
    ]);
    patch(&mut a, operations).unwrap();
    b.as_doc_mut().unwrap().transact(3, |tx| tx.rw_set("rw").insert("b"));
    assert_eq!(sync(&mut a, &mut b)["rw"], json!([u64::MAX.to_string(), "b", "z"]));
    assert_eq!(
        a.as_doc().unwrap().tree("/tree").unwrap().walk().map(|(depth, _)| depth).collect::<Vec<_>>(),
        [0, 1]
    );
}

#[test]
fn patterns_start_at_the_root_in_patches_too() {
    for kind in KINDS {
        let mut a = create(kind, json!({"cards": []}));
        let edit =
            JsonEdit::parse_json_patch(br#"[{"op": "add", "path": "/cards/-", "value": {"n": 1, "m": 1}}]"#);
        write(&mut a, 2, &edit.unwrap(), &JsonOptions::default().counter("/cards/*/n").counter("/m"))
            .unwrap();
        let mut b = fork(&a, 2);
        for doc in [&mut a, &mut b] {
            put(doc, json!({"cards": [{"n": 2, "m": 2}]})).unwrap();
        }
        assert_eq!(sync(&mut a, &mut b), json!({"cards": [{"n": 3, "m": 2}]}));
    }
}

#[test]
fn an_empty_object_creates_a_document_once() {
    for kind in KINDS {
        let mut doc = create(kind, json!({}));
        let version = doc.version().clone();
        put(&mut doc, "\u{feff}{\r\n}\r\n").unwrap();
        assert!(!version.is_empty() && *doc.version() == version);
        assert_eq!(read(&fork(&doc, 2)), json!({}));
    }
}

#[test]
fn refusals_name_their_cause_and_write_nothing() {
    let nested = |depth| (0..depth).fold(json!(1), |inner, _| json!({"a": inner}));
    let cases = [
        (
            json!({"op": "test", "path": "/n", "value": 2}),
            409,
            r#"operation 1 (test) at "/n": the document has another value"#,
        ),
        (
            json!({"op": "remove", "path": "/x/y"}),
            409,
            r#"operation 1 (remove) at "/x": there is no such value"#,
        ),
        (
            json!({"op": "add", "path": "/list/2", "value": 1}),
            409,
            r#"at "/list/2": the length of the array is 1"#,
        ),
        (json!({"op": "remove", "path": "/list/-"}), 409, "the length of the array is 1"),
        (json!({"op": "remove", "path": "/list/00"}), 409, r#""00" is not an index"#),
        (json!({"op": "add", "path": "/n/x", "value": 1}), 409, "neither an object nor an array"),
        (json!({"op": "move", "from": "/list", "path": "/list/0"}), 422, "cannot move into itself"),
        (json!({"op": "copy", "from": "/list", "path": ""}), 422, "must be a JSON object, not an array"),
        (json!({"op": "remove", "path": ""}), 422, "cannot remove the whole document"),
        (
            json!({"op": "add", "path": "/x", "value": [u64::MAX]}),
            422,
            r#"at "/x/0": the integer 18446744073709551615"#,
        ),
        (json!({"op": "add", "path": "/x", "value": nested(64)}), 422, "at most 64 levels"),
        (json!({"op": "move", "from": "/a", "path": "/list/0"}), 422, "at most 64 levels"),
        (json!({"op": "add", "path": "x", "value": 1}), 400, "operation 1 is not valid"),
        (json!({"op": "add", "path": "/x"}), 400, "missing field `value`"),
    ];
    for kind in KINDS {
        let mut doc = create(kind, json!({"n": 1, "list": [1], "a": nested(63)}));
        let version = doc.version().clone();
        for (operation, status, message) in &cases {
            let error =
                patch(&mut doc, json!([{"op": "add", "path": "/first", "value": 1}, operation])).unwrap_err();
            assert!(error.status() == *status && error.to_string().contains(message), "{operation}: {error}");
        }
        let mut kind_of = |text: &str| put(&mut doc, text).unwrap_err().kind();
        assert_eq!(kind_of("[]"), JsonErrorKind::InvalidValue);
        assert_eq!(kind_of(r#"{"\"1": -123456789012345678901234567890}"#), JsonErrorKind::InvalidValue);
        assert_eq!(kind_of(&"[".repeat(100_000)), JsonErrorKind::TooDeep);
        assert_eq!(kind_of("{"), JsonErrorKind::Malformed);
        assert_eq!(merge(&mut doc, Value::Null).unwrap_err().kind(), JsonErrorKind::InvalidValue);
        assert_eq!(doc.version(), &version);
    }
    assert_eq!(put(&mut empty(Kind::TYPED, 1), "{}").unwrap_err().kind(), JsonErrorKind::UnsupportedKind);
}

#[test]
fn a_patch_cannot_copy_without_limit() {
    let mut doc = create(Kind::DOC, json!({"a": {"big": "x".repeat(1 << 20)}}));
    let doubling = (0..60).map(|n| json!({"op": "copy", "from": "/a", "path": format!("/a/{n}")}));
    // These copies end up small, but each is first written as it is stored.
    let hollow = (0..60).map(|n| json!({"op": "copy", "from": "/a", "path": format!("/{n}")}));
    let reading = (0..1_000).map(|_| json!({"op": "test", "path": "/a", "value": {}}));
    let emptied = |rest: Vec<Value>| [vec![json!({"op": "remove", "path": "/a/big"})], rest].concat();
    let too_many = vec![Value::Null; 10_001];
    for operations in [doubling.collect(), emptied(hollow.collect()), emptied(reading.collect()), too_many] {
        assert_eq!(patch(&mut doc, operations.into()).unwrap_err().kind(), JsonErrorKind::TooLarge);
    }
}
