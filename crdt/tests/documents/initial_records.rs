//! With a declared shape, records with one id appear once or are a conflict.

use crdt::Doc;
use crdt::doc::{Rule, Shape};
use serde_json::{Value as Json, json};

use crate::support::{Watcher, doc, sync};

fn undeclared() -> Shape {
    Shape::new().movable("/columns/*/cards/*").counter("/columns/*/cards/*/votes")
}

fn shape() -> Shape {
    undeclared().declared()
}

fn column(id: &str) -> Json {
    json!({"id": id, "name": id, "cards": []})
}

/// The first column has a card.
fn board(ids: &[&str]) -> Json {
    let mut columns = Vec::from_iter(ids.iter().map(|id| column(id)));
    columns[0]["cards"] = json!([{"id": 0, "votes": 1}]);
    json!({"columns": columns})
}

fn started(mut doc: Doc, content: &Json) -> Doc {
    assert!(doc.initialize_with(content, &shape()).unwrap());
    assert_eq!(doc.hydrate::<Json>("").unwrap(), *content);
    assert!(!doc.initialize_with(content, &shape()).unwrap());
    doc
}

fn edit(doc: &mut Doc, shape: &Shape, change: impl FnOnce(&mut Vec<Json>)) {
    let change = |board: &mut Json| change(board["columns"].as_array_mut().unwrap());
    doc.transact(1_000, |tx| tx.update_with("", shape, change)).unwrap();
}

fn add_card(doc: &mut Doc, shape: &Shape, column: usize, id: u32) {
    edit(doc, shape, |columns| columns[column]["cards"].as_array_mut().unwrap().push(json!({"id": id})));
}

fn layout(doc: &Doc) -> String {
    let describe = |column: &Json| {
        let cards =
            Json::from_iter(column["cards"].as_array().unwrap().iter().map(|card| card["id"].clone()));
        format!("{}{cards}", column["id"].as_str().unwrap())
    };
    Vec::from_iter(doc.hydrate::<Vec<Json>>("/columns").unwrap().iter().map(describe)).join(" ")
}

#[test]
fn two_releases_share_their_records() {
    let mut later = board(&["todo", "review", "done"]);
    later["columns"][0]["limit"] = 3.into();
    later["columns"][2]["name"] = "Fertig".into();
    let (mut laptop, mut phone) = (started(doc(1), &board(&["todo", "done"])), started(doc(2), &later));
    add_card(&mut laptop, &shape(), 1, 1);
    add_card(&mut phone, &shape(), 0, 2);
    let mut watcher = Watcher::new(&mut laptop);
    sync(&mut laptop, &mut phone);
    assert_eq!(layout(&laptop), "todo[0,2] review[] done[1]");
    assert_eq!(laptop.get("/columns/0/limit"), Some(3.into()));
    assert_eq!(watcher.check(&laptop), []);
    assert_eq!(laptop.conflicts(), []);
}

#[test]
fn edits_of_the_list_win_over_a_later_release() {
    let check = |change: fn(&mut Vec<Json>), expected: &str| {
        let mut laptop = started(doc(1), &board(&["a", "b", "c"]));
        edit(&mut laptop, &shape(), change);
        let mut later = board(&["a", "b", "c", "new"]);
        later["columns"][1]["limit"] = 3.into();
        sync(&mut laptop, &mut started(doc(2), &later));
        assert_eq!(layout(&laptop).replace("new[]", "").trim(), expected);
        assert_eq!(laptop.conflicts(), []);
    };
    check(|columns| columns.swap(1, 2), "a[0] c[] b[]");
    check(|columns| columns.insert(1, column("own")), "a[0] own[] b[] c[]");
    check(|columns| drop(columns.remove(1)), "a[0] c[]");
    check(|columns| drop(columns.remove(0)), "b[] c[]");
}

#[test]
fn a_card_that_releases_list_in_different_columns_appears_once() {
    let mut laptop = started(doc(1), &board(&["a", "b"]));
    sync(&mut laptop, &mut started(doc(2), &board(&["b", "a"])));
    assert_eq!(layout(&laptop).matches('0').count(), 1);
}

#[test]
fn ids_that_the_content_repeats_are_different_records() {
    let column = |id| json!({"id": id, "cards": [{"id": 1, "title": id}]});
    assert_eq!(started(doc(1), &json!({"columns": [column(1), column(2)]})).conflicts(), []);
}

#[test]
fn records_give_way_to_a_filled_list_and_return_with_an_edit() {
    let content = board(&["todo", "done"]);
    let (mut importer, mut phone, mut offline) =
        (doc(1), started(doc(2), &content), started(doc(3), &content));
    importer
        .transact(1_000, |tx| tx.reconcile_with("", &json!({"columns": [column("own")]}), &shape()))
        .unwrap();
    let mut watcher = Watcher::new(&mut phone);
    sync(&mut importer, &mut phone);
    assert_eq!(watcher.check(&phone).len(), 1);
    phone.initialize_with(&content, &shape()).unwrap();
    assert_eq!(layout(&phone), "own[]");

    add_card(&mut offline, &shape(), 1, 1);
    sync(&mut offline, &mut phone);
    assert!(watcher.check(&phone).iter().any(|conflict| conflict.rule == Rule::InitialContent));
    phone.initialize_with(&content, &shape()).unwrap();
    assert_eq!(layout(&phone).replace("own[]", "").trim(), "done[1]");
    assert_eq!(phone.conflicts(), []);
}

#[test]
fn an_app_that_adopts_a_declared_shape_keeps_its_columns_and_all_edits() {
    let content = board(&["todo", "doing", "done"]);
    let (mut laptop, mut phone) = (doc(1), started(doc(2), &content));
    laptop.initialize_with(&content, &undeclared()).unwrap();
    add_card(&mut laptop, &undeclared(), 2, 1);
    add_card(&mut phone, &shape(), 2, 2);
    edit(&mut phone, &shape(), |columns| columns[1]["name"] = "Busy".into());
    edit(&mut phone, &shape(), |columns| columns[0]["cards"][0]["votes"] = 2.into());
    sync(&mut laptop, &mut phone);
    for device in [&mut laptop, &mut phone] {
        device.initialize_with(&content, &shape()).unwrap();
    }
    sync(&mut laptop, &mut phone);
    assert_eq!(layout(&laptop), "todo[0] doing[] done[1,2]");
    assert_eq!(laptop.get("/columns/1/name"), Some("Busy".into()));
    assert_eq!(laptop.get("/columns/0/cards/0/votes"), Some(2.into()));
    assert_eq!(laptop.conflicts(), []);
    assert!(!laptop.initialize_with(&content, &shape()).unwrap());
}

#[test]
fn unused_content_of_an_undeclared_shape_gives_way() {
    let content = board(&["todo", "done"]);
    let (mut old, mut new) = (doc(1), started(doc(2), &content));
    old.initialize_with(&content, &undeclared()).unwrap();
    add_card(&mut new, &shape(), 1, 1);
    sync(&mut old, &mut new);
    new.initialize_with(&content, &shape()).unwrap();
    assert_eq!(layout(&new), "todo[0] done[1]");
}

#[test]
fn an_id_that_two_devices_create_is_a_conflict() {
    let [mut laptop, mut phone] = [1, 2].map(|id| started(doc(id), &board(&["todo", "done"])));
    add_card(&mut laptop, &shape(), 0, 7);
    add_card(&mut phone, &shape(), 1, 7);
    sync(&mut laptop, &mut phone);
    let conflict = &laptop.conflicts()[0];
    assert_eq!(conflict.rule, Rule::SameId);
    assert_eq!(conflict.path, "/columns/0/cards/1");
    assert_eq!(conflict.losers[0].value, "/columns/1/cards/0".into());
    edit(&mut laptop, &shape(), |columns| columns[1]["cards"] = json!([]));
    assert_eq!(laptop.conflicts(), []);
}
