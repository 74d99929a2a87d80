//! A serde default that is not empty counts once, however many replicas continue from it.

use std::collections::BTreeMap;

use crdt::doc::{Shape, UndoManager, UndoOptions};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::support::{Watcher, sync};
use crate::update::{Call, sharing};

#[derive(Serialize, Deserialize, PartialEq, Debug)]
#[serde(default)]
struct Settings {
    folders: Vec<String>,
    keys: BTreeMap<String, String>,
    tags: Vec<String>,
    greeting: String,
    credits: i64,
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            folders: vec!["inbox".into(), "spam".into()],
            keys: [("c".into(), "copy".into()), ("v".into(), "paste".into())].into(),
            tags: vec!["new".into()],
            greeting: "Dear".into(),
            credits: 10,
        }
    }
}

fn shape() -> Shape {
    Shape::new().text("/**/greeting").counter("/**/credits").set("/**/tags")
}

fn ours(settings: &mut Settings) {
    settings.folders.pop();
    settings.keys.remove("c");
    settings.tags.clear();
    settings.greeting.push_str(" all");
    settings.credits += 1;
}

fn theirs(settings: &mut Settings) {
    settings.folders.push("work".into());
    settings.keys.insert("x".into(), "cut".into());
    settings.tags.push("mine".into());
    settings.greeting.insert_str(0, "My ");
    settings.credits += 2;
}

fn both() -> Json {
    json!({
        "folders": ["inbox", "work"], "keys": {"v": "paste", "x": "cut"}, "tags": ["mine"],
        "greeting": "My Dear all", "credits": 13,
    })
}

#[test]
fn concurrent_changes_of_a_default_merge_in_a_new_struct_and_in_a_list() {
    assert_eq!(Call::Update.merged(&Json::Null, &shape(), ours, theirs), both());
    let first = |change: fn(&mut Settings)| move |all: &mut Vec<Settings>| change(&mut all[0]);
    assert_eq!(Call::Update.merged(&json!([{}]), &shape(), first(ours), first(theirs)), json!([both()]));
}

#[test]
fn they_merge_after_the_fields_were_deleted_and_are_reported_as_patches() {
    let (mut a, mut b) = sharing(&both(), &shape());
    a.transact(1, |tx| both().as_object().unwrap().keys().for_each(|key| tx.create_map("x").delete(key)));
    sync(&mut a, &mut b);
    let mut watchers = [&mut a, &mut b].map(Watcher::new);
    Call::Update.edit(&mut a, 2, &shape(), ours);
    Call::Update.edit(&mut b, 3, &shape(), theirs);
    watchers[0].check(&a);
    watchers[1].check(&b);
    sync(&mut a, &mut b);
    watchers[0].check(&a);
    assert_eq!((a.hydrate("/x"), a.conflicts()), (Ok(both()), vec![]));
}

#[test]
fn a_change_of_a_default_can_be_undone_and_made_again() {
    for start in [Json::Null, json!({"other": 1})] {
        let (mut a, _) = sharing(&start, &shape());
        let (mut undo, mut watcher) =
            (UndoManager::new(&mut a, UndoOptions::default()), Watcher::new(&mut a));
        let mut changed = Settings::default();
        theirs(&mut changed);
        let read = |doc: &crdt::Doc| doc.hydrate::<Option<Settings>>("/x").unwrap().unwrap_or_default();
        for now in [1_000, 9_000] {
            Call::Update.edit(&mut a, now, &shape(), theirs);
            assert_eq!(read(&a).greeting, changed.greeting);
            undo.undo(&mut a, now + 1_000);
            assert_eq!(read(&a), Settings::default());
            undo.redo(&mut a, now + 2_000);
            assert_eq!((read(&a).folders, read(&a).credits), (changed.folders.clone(), changed.credits));
            undo.undo(&mut a, now + 3_000);
            watcher.check(&a);
        }
    }
}

#[test]
fn a_skipped_field_is_written_if_it_would_read_as_its_default() {
    fn one() -> Vec<u8> {
        vec![1]
    }
    #[derive(Serialize, Deserialize)]
    struct Page {
        #[serde(default = "one", skip_serializing_if = "Vec::is_empty")]
        tabs: Vec<u8>,
    }
    for start in [json!({}), json!({"tabs": [2]})] {
        let (mut a, _) = sharing(&start, &shape());
        Call::Update.edit(&mut a, 1, &shape(), |page: &mut Page| page.tabs.clear());
        assert_eq!(a.hydrate("/x"), Ok(json!({"tabs": []})));
    }
}
