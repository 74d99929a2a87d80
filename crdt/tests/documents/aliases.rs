//! A field that is renamed with `#[serde(alias)]` stays readable while old and new apps share a document.

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::support::sync;
use crate::update::{CALLS, Call, PLAIN, sharing};

#[derive(Serialize, Deserialize)]
struct Old {
    name: String,
    done: bool,
}

#[derive(Serialize, Deserialize, PartialEq, Debug)]
struct New {
    #[serde(alias = "name", alias = "what")]
    title: String,
    done: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    children: Vec<New>,
}

#[derive(Serialize, Deserialize, PartialEq, Debug)]
#[serde(tag = "kind")]
enum Tagged {
    Card(New),
}

#[test]
fn both_apps_can_read_after_concurrent_writes() {
    for call in CALLS {
        let (mut a, mut b) = sharing(&json!({"name": "tea", "done": false}), PLAIN);
        call.edit(&mut a, 1, PLAIN, |card: &mut New| card.title = "milk".into());
        call.edit(&mut b, 2, PLAIN, |card: &mut Old| card.done = true);
        sync(&mut a, &mut b);
        assert_eq!(a.hydrate("/x"), Ok(New { title: "milk".into(), done: true, children: vec![] }));
        assert!(a.hydrate::<Old>("/x").unwrap().done);
    }
}

#[test]
fn update_writes_a_renamed_field_where_the_old_app_reads_it() {
    let start = json!({"kind": "Card", "a": "tea", "name": "tea", "done": false});
    let (mut a, mut b) = sharing(&start, PLAIN);
    assert_eq!(Call::Update.edit(&mut a, 1, PLAIN, |card: &mut New| card.done = true), 1);
    Call::Update.edit(&mut b, 2, PLAIN, |card: &mut Old| card.name = "milk".into());
    sync(&mut a, &mut b);
    assert_eq!(a.hydrate::<New>("/x").unwrap().title, "milk");

    let (mut a, _) = sharing(&start, PLAIN);
    Call::Update.edit(&mut a, 3, PLAIN, |Tagged::Card(card)| card.title = "soap".into());
    assert_eq!(a.hydrate("/x"), Ok(json!({"kind": "Card", "a": "tea", "name": "soap", "done": false})));
}

#[test]
fn an_unknown_key_with_the_value_of_a_default_is_not_taken_for_an_alias() {
    #[derive(Serialize, Deserialize)]
    struct Card {
        #[serde(default)]
        done: bool,
    }
    let (mut a, _) = sharing(&json!({"pinned": false}), PLAIN);
    Call::Update.edit(&mut a, 1, PLAIN, |card: &mut Card| card.done = true);
    assert_eq!(a.hydrate("/x"), Ok(json!({"pinned": false, "done": true})));
}

#[test]
fn the_name_wins_over_its_aliases_in_every_record() {
    let record = |n: usize| match n % 4 {
        0 => json!({"kind": "Card", "done": true, "name": "new"}),
        1 => json!({"kind": "Card", "done": true, "name": "old", "title": "new"}),
        2 => json!({"kind": "Card", "done": true, "name": "old", "title": "new", "what": "older"}),
        _ => json!({"kind": "Card", "done": true, "name": "new", "what": "new"}),
    };
    let (a, _) = sharing(&(0..2_000).map(record).collect(), PLAIN);
    let card = || New { title: "new".into(), done: true, children: vec![] };
    assert_eq!(a.hydrate("/x"), Ok(Vec::from_iter((0..2_000).map(|_| card()))));
    assert_eq!(a.hydrate("/x"), Ok(Vec::from_iter((0..2_000).map(|_| Tagged::Card(card())))));
}

#[test]
fn only_the_alias_is_passed_over_in_a_tree_of_structs() {
    let tree = |last: Json| {
        let child = json!({"done": true, "name": "old", "title": "child", "children": []});
        sharing(&json!({"kind": "Card", "done": true, "title": "root", "children": [child, last]}), PLAIN).0
    };
    let a = tree(json!({"done": true, "title": "last"}));
    let Tagged::Card(tagged) = a.hydrate("/x").unwrap();
    for root in [tagged, a.hydrate("/x").unwrap()] {
        assert_eq!(Vec::from_iter(root.children.iter().map(|child| &child.title)), ["child", "last"]);
    }
    let broken = tree(json!({"title": "last"}));
    assert!(broken.hydrate::<New>("/x").is_err() && broken.hydrate::<Tagged>("/x").is_err());
}

#[test]
fn another_type_keeps_a_field_with_the_name_of_the_alias() {
    #[derive(Deserialize)]
    struct Person {
        name: String,
        title: String,
    }
    let both = json!({"done": true, "name": "Ada", "title": "Dr"});
    let (a, _) = sharing(&json!([both, both]), PLAIN);
    let (card, person): (New, Person) = a.hydrate("/x").unwrap();
    assert_eq!([card.title, person.title, person.name], ["Dr", "Dr", "Ada"]);
}

#[test]
fn a_variant_under_its_alias_keeps_its_name_its_unknown_keys_and_concurrent_edits() {
    #[derive(Serialize, Deserialize)]
    enum External {
        #[serde(alias = "Task")]
        Card(Old),
    }
    #[derive(Serialize, Deserialize)]
    #[serde(tag = "kind")]
    enum Internal {
        #[serde(alias = "Task")]
        Card(Old),
    }
    let task = |name, done| json!({"kind": "Task", "name": name, "done": done, "due": "May"});
    let merged = Call::Update.merged(
        &json!({"Task": task("tea", false)}),
        PLAIN,
        |External::Card(card)| card.name = "milk".into(),
        |External::Card(card)| card.done = true,
    );
    assert_eq!(merged, json!({"Task": task("milk", true)}));
    let merged = Call::Update.merged(
        &task("tea", false),
        &crdt::doc::Shape::new().tag("", "kind"),
        |Internal::Card(card)| card.name = "milk".into(),
        |Internal::Card(card)| card.done = true,
    );
    assert_eq!(merged, task("milk", true));
}

#[derive(Serialize, Deserialize, Default, PartialEq, Debug)]
#[serde(default)]
struct Renamed {
    #[serde(alias = "name")]
    title: String,
    #[serde(alias = "items")]
    list: Vec<u8>,
}

#[test]
fn initial_content_under_the_new_name_does_not_hide_the_alias() {
    let (mut a, _) = sharing(&json!({"name": "real", "items": [1, 2]}), PLAIN);
    a.initialize(&json!({"x": Renamed { title: "Untitled".into(), list: vec![9] }})).unwrap();
    assert_eq!(a.hydrate("/x"), Ok(Renamed { title: "real".into(), list: vec![1, 2] }));
    let mut undo = crdt::doc::UndoManager::new(&mut a, Default::default());
    Call::Update.edit(&mut a, 2, PLAIN, |it: &mut Renamed| it.list.push(3));
    assert_eq!(a.hydrate("/x"), Ok(json!({"name": "real", "items": [1, 2, 3]})));
    undo.undo(&mut a, 3);
    assert_eq!(a.hydrate("/x"), Ok(json!({"name": "real", "items": [1, 2]})));
}

#[test]
fn a_list_that_is_edited_under_both_names_is_an_error_until_one_is_deleted() {
    let (mut old, mut new) = sharing(&json!({"name": "first", "items": [1, 2]}), PLAIN);
    Call::Reconcile.edit(&mut new, 1, PLAIN, |it: &mut Renamed| it.list.push(3));
    old.transact(2, |tx| tx.put_value("/x/name", "later")).unwrap();
    sync(&mut old, &mut new);
    assert_eq!(new.hydrate("/x"), Ok(Renamed { title: "later".into(), list: vec![1, 2, 3] }));

    old.transact(3, |tx| tx.delete_value("/x/items/0")).unwrap();
    sync(&mut old, &mut new);
    let error = new.hydrate::<Renamed>("/x").unwrap_err().to_string();
    assert!(
        error.starts_with("at /x: the field `list` has been edited separately under its alias `items`"),
        "{error}"
    );
    new.transact(4, |tx| tx.delete_value("/x/list")).unwrap();
    assert_eq!(new.hydrate("/x"), Ok(Renamed { title: "later".into(), list: vec![2] }));
}
