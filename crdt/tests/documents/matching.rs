//! Which element of a changed list continues which old one, as concurrent edits show it.

#![allow(clippy::disallowed_types, reason = "apps use `HashSet`")]

use std::collections::{BTreeSet, HashSet};

use crdt::doc::ElementMatch::{Kept, Moved, New};
use crdt::doc::{ElementMatch, Shape, Value, match_elements, match_elements_by};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::support::{Dice, doc, sync};
use crate::update::{CALLS, PLAIN, sharing};

fn values(list: &Json) -> Vec<Value> {
    Value::from_json(list).unwrap().as_list().unwrap().to_vec()
}

fn matches(old: Json, new: Json) -> Vec<ElementMatch> {
    match_elements(&values(&old), &values(&new))
}

/// Checks that `len` records keep their identity if all change and one is added at the top.
fn check_shifted(len: usize, record: &dyn Fn(usize, usize) -> Json) {
    let old = (0..len).map(|n| record(n, 0)).collect();
    let new = [len].into_iter().chain(0..len).map(|n| record(n, 1)).collect();
    let expected: Vec<_> = [New].into_iter().chain((0..len).map(Kept)).collect();
    assert!(matches(old, new) == expected, "{len} of {}", record(0, 0));
}

#[test]
fn records_are_recognized_in_lists_of_every_size() {
    for len in [2, 150, 250, 2_000] {
        for field in ["id", "_id", "uuid", "key", "sku"] {
            check_shifted(len, &|n, pass| json!({field: format!("k{n}"), "title": format!("t{n}p{pass}")}));
            check_shifted(len, &|n, pass| json!({field: n, "done": false, "syncedAt": format!("day{pass}")}));
        }
        check_shifted(len, &|n, pass| json!({"title": format!("task {n}"), "order": (n + pass) % (len + 1)}));
        check_shifted(len, &|n, pass| json!({"number": 5_000 + n, "order": (n + pass) % (len + 1)}));
        check_shifted(len, &|n, pass| json!(format!("about w{n} and x{n}{}", " again".repeat(pass))));
    }
}

#[test]
fn matching_100_000_records_takes_no_quadratic_time() {
    check_shifted(100_000, &|n, pass| json!({"sku": format!("k{n}"), "syncedAt": pass}));
    let unrelated = |from: usize| (from..from + 100_000).map(|n| json!({"what": n.to_string()})).collect();
    assert!(matches(unrelated(0), unrelated(100_000)).iter().all(|matched| *matched == New));
}

#[test]
fn records_that_are_shuffled_and_changed_keep_their_identity() {
    let (mut order, mut dice) = (Vec::from_iter(0..1_000), Dice(1));
    (1..order.len()).for_each(|index| order.swap(index, dice.below(index + 1)));
    let record = |n: usize, stock: usize| json!({"sku": format!("k{n}"), "stock": stock});
    let (old, new) = ((0..1_000).map(|n| record(n, n)), order.iter().map(|n| record(*n, 999 - n)));
    for (matched, from) in matches(old.collect(), new.collect()).into_iter().zip(order) {
        assert!(matched == Kept(from) || matched == Moved(from), "{matched:?} is not {from}");
    }
}

#[test]
fn a_record_continues_only_a_related_one() {
    let item = |what: &str, state: &str| json!({"what": what, "state": state, "done": false, "votes": 0});
    let list = |first| json!([first, item("milk", "open")]);
    for (new, expected) in [
        (item("bleach", "open"), New),
        (item("tea", "closed"), Kept(0)),
        (item("green tea", "open"), Kept(0)),
        (item("teas", "open"), Kept(0)),
        (item("tea2", "open"), New),
        (json!({"other": "fields"}), New),
    ] {
        assert_eq!(matches(list(item("tea", "open")), list(new.clone())), [expected, Kept(1)], "{new}");
    }
    assert_eq!(matches(json!([{"what": "tea", "n": 0}]), json!([{"what": "soap", "n": 0}])), [New]);
    assert_eq!(matches(json!([{"x": 0, "y": 0}]), json!([{"x": 5, "y": 0}])), [Kept(0)]);
    assert_eq!(matches(json!([{"up": 1, "votes": 4}]), json!([{"up": 2, "votes": 5}])), [Kept(0)]);
    assert_eq!(matches(json!([{"x": 1, "y": 2}]), json!([{"x": 5, "y": 6}])), [New]);
    assert_eq!(matches(json!([{"id": 1, "what": "tea"}]), json!([{"id": 2, "what": "tea"}])), [New]);
    assert_eq!(
        matches(json!([{"id": 1}, {"what": "tea"}]), json!([{"id": 1}, {"id": 2, "what": "tea"}]))[1],
        Kept(1)
    );
}

#[test]
fn a_value_that_moves_between_records_does_not_take_them_along() {
    let card = json!({"title": "tea", "notes": "green", "by": "ada"});
    let old = json!([{"name": "open", "cards": [card]}, {"name": "done", "cards": []}]);
    let new = json!([{"name": "open", "cards": []}, {"name": "done", "cards": [card]}]);
    assert_eq!(matches(old, new), [Kept(0), Kept(1)]);
    let owners = |a, b| json!([{"what": "tea", "by": a}, {"what": "milk", "by": b}]);
    assert_eq!(matches(owners("ada", "bob"), owners("bob", "ada")), [Kept(0), Kept(1)]);
}

#[test]
fn a_named_key_decides_over_the_content() {
    let old = values(&json!([{"id": 1, "n": 7, "what": "tea"}, {"id": 2, "n": 8, "what": "milk"}]));
    let new = values(&json!([{"id": 1, "n": 9, "what": "tea"}, {"id": 3, "n": 8, "what": "soap"}]));
    assert_eq!(match_elements_by(&old, &new, "n"), [New, Kept(1)]);
}

#[test]
fn a_new_plain_value_survives_the_removal_of_the_one_before_it() {
    let texts = Shape::new().text("/*");
    for (shape, old, new) in [
        (PLAIN, json!("milk"), json!("eggs")),
        (PLAIN, json!("milk"), json!("oat milk")),
        (PLAIN, json!(1), json!(2)),
        (PLAIN, json!({"what": "milk", "done": false}), json!({"what": "eggs", "done": true})),
        (&texts, json!("milk"), json!("eggs")),
    ] {
        for call in CALLS {
            let replace = |list: &mut Vec<Json>| list[1] = new.clone();
            let list = call.merged(&json!(["bread", old]), shape, replace, |list| list.truncate(1));
            assert_eq!(list, json!(["bread", new]));
        }
    }
}

#[test]
fn edits_of_a_text_in_a_list_merge() {
    for call in CALLS {
        let (ours, theirs) =
            (|l: &mut Vec<String>| l[0].push_str(" now"), |l: &mut Vec<String>| l[0].insert(0, 'o'));
        assert_eq!(
            call.merged(&json!(["pen it"]), &Shape::new().text("/*"), ours, theirs),
            json!(["open it now"])
        );
    }
}

#[test]
fn changes_at_different_indices_of_equal_values_keep_their_places() {
    for call in CALLS {
        let ours = |row: &mut Vec<u8>| (row[0], row[4]) = (1, 1);
        assert_eq!(
            call.merged(&json!([0, 0, 0, 0, 0]), PLAIN, ours, |row| row[2] = 2),
            json!([1, 0, 2, 0, 1])
        );
    }
}

#[test]
fn a_hash_set_writes_only_its_difference() {
    let tags = || (0..100).map(|n| format!("tag {n}"));
    for call in CALLS {
        let (mut a, mut b) = sharing(&json!(Vec::from_iter(tags().rev())), PLAIN);
        assert_eq!(call.edit(&mut a, 1, PLAIN, |_: &mut Box<HashSet<String>>| {}), 0);
        let one = call.edit(&mut a, 2, PLAIN, |list: &mut Vec<String>| list.push("one".into()));
        for doc in [&mut a, &mut b] {
            assert_eq!(
                call.edit(doc, 3, PLAIN, |set: &mut HashSet<String>| _ = set.insert("twice".into())),
                one
            );
        }
        sync(&mut a, &mut b);
        assert_eq!(call.edit(&mut a, 4, PLAIN, |_: &mut HashSet<String>| {}), 0);
        assert_eq!(call.edit(&mut a, 4, PLAIN, |_: &mut BTreeSet<String>| {}), 0);
        call.edit(&mut a, 5, PLAIN, |set: &mut HashSet<String>| set.retain(|tag| tag.starts_with("tag")));
        assert_eq!(a.hydrate("/x"), Ok(Vec::from_iter(tags().rev())));
    }
}

#[test]
fn equal_hash_sets_are_written_alike_and_their_members_are_never_edited() {
    let [first, second] = [(); 2].map(|()| {
        let mut a = doc(1);
        a.transact(0, |tx| tx.put_value("/x", &(0..50).collect::<HashSet<u8>>())).unwrap();
        a.save()
    });
    assert_eq!(first, second);
    for call in CALLS {
        let ours = |set: &mut HashSet<(u8, u8)>| *set = [(1, 3)].into();
        assert_eq!(call.merged(&json!([[1, 2]]), PLAIN, ours, HashSet::clear), json!([[1, 3]]));
    }
}

#[test]
fn composite_ids_and_ids_in_variants_identify_records() {
    #[derive(Serialize, Deserialize)]
    struct Task {
        id: Json,
        code: Json,
        what: String,
        done: bool,
    }
    #[derive(Serialize, Deserialize)]
    enum External {
        Task(Task),
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "t", content = "c")]
    enum Adjacent {
        Task(Task),
    }
    fn check<T: Serialize + serde::de::DeserializeOwned>(wrap: fn(Task) -> T, task: fn(&mut T) -> &mut Task) {
        let ids = [[json!(1), json!(2)], [json!([7, 1]), json!([7, 2])], [json!({"n": 1}), json!({"n": 2})]];
        for (call, [old, new]) in CALLS.into_iter().flat_map(|call| ids.iter().map(move |ids| (call, ids))) {
            let list = |id: &Json, code: &Json, what: &str, done| {
                json!([wrap(Task { id: id.clone(), code: code.clone(), what: what.into(), done })])
            };
            let after = |shape: &Shape, changed: &Json| {
                let ours = |all: &mut Vec<T>| *all = serde_json::from_value(changed.clone()).unwrap();
                call.merged(&list(old, old, "tea", false), shape, ours, |all| task(&mut all[0]).done = true)
            };
            assert_eq!(after(PLAIN, &list(new, old, "tea", false)), list(new, old, "tea", false));
            assert_eq!(after(PLAIN, &list(old, new, "soap", false)), list(old, new, "soap", true));
            let keyed = Shape::new().key("", "code");
            // The initial value is JSON, which does not tell the content of a tagged enum from a field.
            if !list(old, old, "", false)[0]["t"].is_string() {
                assert_eq!(after(&keyed, &list(old, new, "tea", false)), list(old, new, "tea", false));
            }
        }
    }
    check(|task| task, |task| task);
    check(External::Task, |External::Task(task)| task);
    check(Adjacent::Task, |Adjacent::Task(task)| task);
}
