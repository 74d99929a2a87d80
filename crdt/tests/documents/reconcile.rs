//! Reconciling a document with a new value, and setting a text to a string.

use crdt::doc::{Expand, Shape, UndoManager, UndoOptions, Value, ValueErrorKind};
use crdt::tree::Position;
use crdt::{Doc, ReplicaId, Replicated};
use proptest::prelude::*;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::support::{doc, id};
use crate::values::values;

/// Reconciles `/x`, and returns the number of events that this took.
fn reconcile(doc: &mut Doc, value: &impl Serialize, shape: &Shape) -> u64 {
    let before = doc.version().total();
    doc.transact(1_000 * before, |tx| tx.reconcile_with("/x", value, shape)).unwrap();
    doc.version().total() - before
}

/// What two replicas show after each has changed `start` offline and they have merged.
fn merged<T>(start: &T, shape: &Shape, ours: impl FnOnce(&mut T), theirs: impl FnOnce(&mut T)) -> T
where
    T: Serialize + DeserializeOwned,
{
    let mut a = doc(1);
    reconcile(&mut a, start, shape);
    let mut b = a.fork(id(2));
    let (mut at_a, mut at_b) = (a.hydrate("/x").unwrap(), b.hydrate("/x").unwrap());
    ours(&mut at_a);
    theirs(&mut at_b);
    reconcile(&mut a, &at_a, shape);
    reconcile(&mut b, &at_b, shape);
    a.merge(&b).unwrap();
    b.merge(&a).unwrap();
    assert_eq!(a.value(), b.value());
    a.hydrate("/x").unwrap()
}

#[derive(Serialize, Deserialize, Clone, PartialEq, Debug)]
struct Card {
    code: u32,
    title: String,
    done: bool,
}

fn cards(count: u32) -> Vec<Card> {
    (0..count).map(|code| Card { code, title: format!("card {code}"), done: false }).collect()
}

fn keyed_and_not() -> [Shape; 2] {
    [Shape::new().key("", "code"), Shape::new()]
}

fn shapes() -> impl Strategy<Value = Shape> {
    let containers = Shape::new().text("/**").counter("/**").flag("/**");
    prop::sample::select(vec![Shape::new(), Shape::new().text("/**/t"), containers])
}

/// Lists of records whose ids repeat.
fn records() -> impl Strategy<Value = Value> {
    let record = (0..6_i64, values())
        .prop_map(|(id, a)| Value::Map([("id".into(), id.into()), ("a".into(), a)].into()));
    prop::collection::vec(record, 0..7).prop_map(Value::List)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Two replicas take turns and merge now and then, so the documents also hold concurrent edits.
    #[test]
    fn the_document_equals_the_value_and_an_equal_value_writes_nothing(
        steps in prop::collection::vec((prop_oneof![values(), records()], 0..2_usize, any::<bool>(), shapes()), 1..7),
    ) {
        let mut docs = [doc(1), doc(2)];
        for (value, who, merges, shape) in steps {
            if merges {
                let other = docs[1 - who].clone();
                docs[who].merge(&other).unwrap();
            }
            let doc = &mut docs[who];
            if let Some(shown) = doc.get("/x") {
                prop_assert_eq!(reconcile(doc, &shown, &shape), 0);
            }
            reconcile(doc, &value, &shape);
            prop_assert_eq!(doc.get("/x"), Some(value.clone()));
            prop_assert_eq!(reconcile(doc, &value, &shape), 0);
        }
        let [mut a, mut b] = docs;
        a.merge(&b).unwrap();
        b.merge(&a).unwrap();
        prop_assert_eq!(a.value(), b.value());
    }

    #[test]
    fn an_update_gives_the_document_the_changed_value(
        steps in prop::collection::vec((prop_oneof![values(), records()], shapes()), 1..7),
    ) {
        let mut a = doc(1);
        for (value, shape) in steps {
            let new = Value::Map([("k".into(), value)].into());
            a.transact(1, |tx| tx.update_with("/x", &shape, |old: &mut Value| *old = new.clone())).unwrap();
            prop_assert_eq!(a.get("/x"), Some(new));
        }
    }

    #[test]
    fn a_permutation_takes_the_fewest_moves(order in Just(Vec::from_iter(0..12_usize)).prop_shuffle()) {
        let mut longest = vec![1; order.len()];
        for i in 0..order.len() {
            longest[i] += (0..i).filter(|j| order[*j] < order[i]).map(|j| longest[j]).max().unwrap_or(0);
        }
        let moves = order.len() as u64 - longest.iter().max().unwrap();
        let shuffled: Vec<Card> = order.iter().map(|i| cards(12)[*i].clone()).collect();
        for shape in keyed_and_not() {
            let mut a = doc(1);
            reconcile(&mut a, &cards(12), &shape);
            // A move inserts a placeholder, deletes one, and writes the element's slot.
            prop_assert_eq!(reconcile(&mut a, &shuffled, &shape), 3 * moves);
            prop_assert_eq!(&a.hydrate::<Vec<Card>>("/x").unwrap(), &shuffled);
        }
    }

    #[test]
    fn a_text_equals_the_string_that_it_is_set_to(strings in prop::collection::vec("[abé👋 \n]{0,40}|[ab]{30,50}", 1..5)) {
        let mut a = doc(1);
        for string in strings {
            a.transact(0, |tx| tx.text("t").set(&string));
            prop_assert_eq!(&a.text("t").map(ToString::to_string).unwrap_or_default(), &string);
            let version = a.version().clone();
            a.transact(0, |tx| tx.text("t").set(&string));
            prop_assert_eq!(a.version(), &version);
        }
    }

    #[test]
    fn a_tree_takes_the_shape_of_its_rows(
        steps in prop::collection::vec(prop::collection::vec((0..8_usize, 0..4_u64), 0..8), 1..5),
    ) {
        let mut a = doc(1);
        a.transact(0, |tx| tx.tree("x").create(None, Position::Last));
        for step in steps {
            let old: Vec<Json> = a.hydrate("/x").unwrap();
            let mut rows: Vec<Json> = Vec::new();
            for (from, depth) in step {
                let id = old.get(from).map(|row| &row["id"]).filter(|id| rows.iter().all(|row| row["id"] != **id));
                let deepest = rows.last().map_or(0, |row| row["depth"].as_u64().unwrap() + 1);
                rows.push(json!({"id": id, "depth": depth.min(deepest), "data": {"from": from}}));
            }
            reconcile(&mut a, &rows, &Shape::new());
            let shown: Vec<Json> = a.hydrate("/x").unwrap();
            for (row, shown) in rows.iter_mut().zip(&shown).filter(|(row, _)| row["id"].is_null()) {
                row["id"] = shown["id"].clone();
            }
            prop_assert_eq!(shown, rows);
            prop_assert!(a.tree("x").is_some());
        }
    }
}

#[test]
fn one_changed_field_among_10_000_records_gives_a_delta_under_200_bytes() {
    let (mut a, mut all) = (Doc::new(ReplicaId::from_u128(u128::MAX / 3)), cards(10_000));
    reconcile(&mut a, &all, &Shape::new());
    for (shape, index) in keyed_and_not().iter().zip([5_000, 9_000]) {
        let before = a.version().clone();
        all[index].title = "a new title".into();
        assert_eq!(reconcile(&mut a, &all, shape), 1);
        let bytes = a.delta_since(&before).encoded_len();
        assert!(bytes < 200, "{bytes} bytes");
    }
}

#[test]
fn changes_to_different_fields_of_one_struct_are_both_kept() {
    let card =
        merged(&cards(1).remove(0), &Shape::new(), |card| card.done = true, |card| card.title = "new".into());
    assert_eq!(card, Card { code: 0, title: "new".into(), done: true });
}

#[test]
fn an_edit_follows_an_element_that_is_moved_concurrently() {
    for shape in keyed_and_not() {
        let all = merged(&cards(4), &shape, |all| all.reverse(), |all| all[1].done = true);
        assert_eq!(
            Vec::from_iter(all.iter().map(|card| (card.code, card.done))),
            [(3, false), (2, false), (1, true), (0, false)]
        );
    }
}

#[test]
fn a_changed_element_is_recognized_next_to_a_deleted_one() {
    let ours = |all: &mut Vec<Card>| {
        all.remove(1);
        all[1].title = "new".into();
    };
    for shape in keyed_and_not() {
        let all = merged(&cards(4), &shape, ours, |all| all[2].done = true);
        assert_eq!((all.len(), &all[1]), (3, &Card { code: 2, title: "new".into(), done: true }));
    }
}

#[test]
fn elements_are_matched_by_id_without_a_shape() {
    let start = json!([{"id": 1, "a": 0, "b": 0}, {"id": 2, "a": 0, "b": 0}, {"id": 3}]);
    let ours =
        |all: &mut Json| *all = json!([{"id": 2, "a": 0, "b": 0}, {"id": 3}, {"id": 1, "a": 5, "b": 0}]);
    let all = merged(&start, &Shape::new(), ours, |all| all[0]["b"] = json!(7));
    assert_eq!(all[2], json!({"id": 1, "a": 5, "b": 7}));
}

#[test]
fn a_missing_key_field_is_refused_before_anything_is_written() {
    let mut a = doc(1);
    let value = json!({"a": 1, "cards": [{"code": 1}, {"title": "x"}]});
    let error =
        a.transact(0, |tx| tx.reconcile_with("/x", &value, &Shape::new().key("/cards", "code"))).unwrap_err();
    assert_eq!((error.path(), error.kind()), ("/x/cards/1", &ValueErrorKind::MissingKey("code".into())));
    assert_eq!(a.version().total(), 0);
}

#[test]
fn a_deleted_record_does_not_come_back() {
    let all = merged(&cards(2), &Shape::new(), |all| drop(all.remove(0)), |all| all[0].done = true);
    assert_eq!(all, cards(2)[1..]);
    let start = json!({"ada": {"born": 1815, "city": "London"}, "n": 1});
    for rest in [json!({"n": 1}), json!({"ada": null, "n": 1})] {
        let people =
            merged(&start, &Shape::new(), |all| *all = rest.clone(), |all| all["ada"]["born"] = json!(1));
        assert_eq!(people, rest);
    }
}

#[test]
fn containers_that_two_replicas_empty_together_remain() {
    let half = |list, map, text| move |all: &mut Json| *all = json!({"list": list, "map": map, "text": text});
    let start = json!({"list": [1, 2], "map": {"a": 1, "b": 2}, "text": "ab"});
    let (ours, theirs) = (half([1], json!({"a": 1}), "a"), half([2], json!({"b": 2}), "b"));
    assert_eq!(
        merged(&start, &Shape::new().text("/text"), ours, theirs),
        json!({"list": [], "map": {}, "text": ""})
    );
}

#[test]
fn a_shape_gives_fields_their_merge_rules() {
    let shape = Shape::new().text("/body").counter("/votes").set("/tags").flag("/open");
    let start = json!({"body": "a tent", "votes": 0, "tags": ["a"], "open": false});
    let ours =
        |x: &mut Json| *x = json!({"body": "Bring a tent", "votes": 2, "tags": ["c", "b"], "open": true});
    let theirs =
        |x: &mut Json| *x = json!({"body": "a big tent", "votes": 3, "tags": ["a", "b"], "open": false});
    let both = json!({"body": "Bring a big tent", "votes": 5, "tags": ["b", "c"], "open": true});
    assert_eq!(merged(&start, &shape, ours, theirs), both);
}

#[test]
fn a_set_that_is_emptied_shows_a_concurrent_member() {
    let shape = Shape::new().set("");
    assert_eq!(merged(&vec![1], &shape, Vec::clear, |set| set.push(2)), [2]);
    assert_eq!(
        merged(&vec![1, 2], &shape, |set| set.retain(|n| *n == 1), |set| set.retain(|n| *n == 2)),
        [0; 0]
    );
    assert_eq!(merged(&vec![], &shape, |set| set.extend([2, 1]), |set| set.push(2)), [1, 2]);
}

#[test]
fn existing_containers_keep_their_types() {
    let mut a = doc(1);
    a.transact(0, |tx| {
        let mut x = tx.map("x");
        x.text("text").insert(0, "old");
        x.counter("counter").add(1);
        x.set("set").insert(1);
        x.rw_set("rw").insert(1);
        x.dw_flag("dw").enable();
        x.max("max").set(5);
        x.min("min").set(5);
        x.log("log").append("a");
        x.offer("offer", 1);
    });
    let emptied = json!({"text": "", "counter": 0, "set": [2], "rw": [], "dw": false, "max": 1, "min": 1, "log": ["a", "b"], "offer": [2]});
    let refilled = json!({"text": "new", "counter": -4, "set": [2, 3], "rw": [2], "dw": true, "max": 9, "min": 9, "log": ["c"], "offer": [3]});
    for value in [&emptied, &refilled] {
        reconcile(&mut a, value, &Shape::new());
        assert_eq!(reconcile(&mut a, value, &Shape::new()), 0);
    }
    // Each of these edits would be hidden, or would hide the value, if the container had been replaced.
    a.transact(1, |tx| {
        let mut x = tx.map("x");
        x.text("text").insert(0, "a ");
        x.counter("counter").add(1);
        x.set("set").insert(4);
        x.rw_set("rw").insert(4);
        x.dw_flag("dw").disable();
        x.max("max").set(10);
        x.min("min").set(8);
        x.log("log").append("d");
    });
    let expected = json!({"text": "a new", "counter": -3, "set": [2, 3, 4], "rw": [2, 4], "max": 10, "min": 8, "log": ["c", "d"], "offer": [3]});
    assert_eq!(a.get("/x").unwrap().to_json().unwrap(), expected);
}

#[test]
fn a_byte_vector_is_stored_as_bytes_by_its_shape_or_over_bytes() {
    let mut a = doc(1);
    assert_eq!(reconcile(&mut a, &vec![1_u8, 2], &Shape::new().bytes("")), 1);
    assert_eq!(reconcile(&mut a, &vec![1_u8, 2], &Shape::new()), 0);
    assert_eq!(reconcile(&mut a, &vec![3_u8], &Shape::new()), 1);
    assert_eq!(a.get("/x"), Some(b"\x03".into()));
    reconcile(&mut a, &json!([3]), &Shape::new());
    assert_eq!(a.to_string(), r#"{"x":[3]}"#);
}

#[test]
fn a_struct_keeps_unknown_fields_and_deletes_skipped_ones() {
    #[derive(Serialize)]
    struct Older {
        title: &'static str,
        #[serde(skip_serializing_if = "Option::is_none")]
        due: Option<u32>,
    }
    let mut a = doc(1);
    reconcile(&mut a, &json!([{"title": "a", "new": 1}, {"title": "b", "new": 2, "due": 5}]), &Shape::new());
    let older = [Older { title: "b", due: None }];
    reconcile(&mut a, &older.as_slice(), &Shape::new());
    assert_eq!(a.hydrate::<Json>("/x").unwrap(), json!([{"title": "b", "new": 2}]));
    reconcile(&mut a, &older.as_slice(), &Shape::new().exact("/*"));
    assert_eq!(a.hydrate::<Json>("/x").unwrap(), json!([{"title": "b"}]));
}

#[test]
fn enums_stay_readable_when_their_variant_changes() {
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    enum External {
        A { x: u8 },
        B { y: u8 },
        C(u8),
    }
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    #[serde(tag = "t", content = "c")]
    enum Adjacent {
        Full(u8),
        Empty,
    }
    let start = External::A { x: 1 };
    let chosen = merged(&start, &Shape::new(), |e| *e = External::B { y: 2 }, |e| *e = External::C(3));
    assert_eq!(chosen, External::C(3));
    assert_eq!(merged(&Adjacent::Full(1), &Shape::new(), |e| *e = Adjacent::Empty, |_| ()), Adjacent::Empty);
}

#[test]
fn a_tuple_keeps_its_length() {
    assert_eq!(merged(&(1, 2, 0), &Shape::new(), |t| *t = (2, 3, 0), |t| *t = (0, 1, 9)).2, 9);
}

#[test]
fn a_reconcile_is_undone_in_one_step() {
    let (mut a, shape) = (doc(1), Shape::new().text("/*/title"));
    reconcile(&mut a, &cards(4), &shape);
    let mut undo = UndoManager::new(&mut a, UndoOptions::default());
    let mut changed = cards(5).split_off(1);
    changed.swap(0, 2);
    changed[1].title = "the second card".into();
    reconcile(&mut a, &changed, &shape);
    assert!(undo.undo(&mut a, 1 << 30));
    assert_eq!(a.hydrate::<Vec<Card>>("/x").unwrap(), cards(4));
    assert!(undo.redo(&mut a, 1 << 31));
    assert_eq!(a.hydrate::<Vec<Card>>("/x").unwrap(), changed);
}

/// The number of characters that setting `old` to `new` inserts and deletes.
fn characters_changed(old: &str, new: &str) -> u64 {
    let mut a = doc(1);
    a.transact(0, |tx| tx.text("t").insert(0, old));
    let before = a.version().total();
    a.transact(1, |tx| tx.text("t").set(new));
    assert_eq!(a.get("t"), Some(new.into()));
    a.version().total() - before
}

#[test]
fn setting_a_text_corrects_letters_but_replaces_other_words() {
    assert_eq!(characters_changed("the colour of neighbours", "the color of neighbors"), 2);
    assert_eq!(characters_changed("abcdef", "aXbcdeYf"), 2);
    assert_eq!(characters_changed("a stream", "a mountain"), 14);
    let unspaced = "天地玄黄宇宙洪荒".repeat(500);
    assert_eq!(characters_changed(&unspaced, &format!("日{unspaced}月")), 2);
}

#[test]
fn setting_a_long_text_edits_only_the_changes() {
    let text: String = (0..20_000).map(|n| format!("w{} ", n * 7_919 % 1_009)).collect();
    assert_eq!(characters_changed(&text, &format!("A {text}Z")), 3);
    let reversed = text[..20_000].split(' ').rev().collect::<Vec<_>>().join(" ");
    assert!(characters_changed(&text[..20_000], &reversed) <= 40_000);
}

#[test]
fn setting_a_text_keeps_its_marks() {
    let mut a = doc(1);
    a.transact(0, |tx| {
        tx.text("t").insert(0, "one two three");
        tx.text("t").mark(4..7, "bold", true, Expand::None);
        tx.text("t").set("1 two 3");
    });
    let delta = r#"[{"insert":"1 "},{"attributes":{"bold":true},"insert":"two"},{"insert":" 3"}]"#;
    assert_eq!(a.to_delta("t").unwrap().to_string(), delta);
}
