//! `update` writes only what the user has changed, and `reconcile` comes as close to that as it can.

use std::collections::{BTreeMap, BTreeSet};

use crdt::doc::{Shape, UndoManager, UndoOptions, ValueErrorKind};
use crdt::{Doc, Replicated};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use crate::support::{doc, pair, sync};

/// The two ways to change a value.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Call {
    Update,
    Reconcile,
}

pub(crate) const CALLS: [Call; 2] = [Call::Update, Call::Reconcile];

impl Call {
    /// Changes `/x`, and returns the number of events that this took.
    pub(crate) fn edit<T: Serialize + DeserializeOwned>(
        self,
        doc: &mut Doc,
        now: u64,
        shape: &Shape,
        change: impl FnOnce(&mut T),
    ) -> u64 {
        let before = doc.version().total();
        let written = doc.transact(now, |tx| match self {
            Call::Update => tx.update_with("/x", shape, change),
            Call::Reconcile => {
                let mut value = tx.hydrate("/x")?;
                change(&mut value);
                tx.reconcile_with("/x", &value, shape)
            }
        });
        written.unwrap();
        doc.version().total() - before
    }

    /// What two replicas have at `/x` after each has changed `start` offline. Either may have been later.
    pub(crate) fn merged<T: Serialize + DeserializeOwned>(
        self,
        start: &Json,
        shape: &Shape,
        ours: impl Fn(&mut T),
        theirs: impl Fn(&mut T),
    ) -> Json {
        let [first, second] = [[1_000, 2_000], [2_000, 1_000]].map(|[our_time, their_time]| {
            let (mut a, mut b) = sharing(start, shape);
            self.edit(&mut a, our_time, shape, &ours);
            self.edit(&mut b, their_time, shape, &theirs);
            sync(&mut a, &mut b);
            assert_eq!(a.value(), b.value());
            a.hydrate::<T>("/x").unwrap();
            a.hydrate::<Json>("/x").unwrap()
        });
        assert_eq!(first, second, "{self:?}");
        first
    }
}

/// Two replicas with `start` at `/x`, or with nothing there if it is null.
pub(crate) fn sharing(start: &Json, shape: &Shape) -> (Doc, Doc) {
    pair(|tx| {
        if !start.is_null() {
            tx.reconcile_with("/x", start, shape).unwrap();
        }
    })
}

pub(crate) const PLAIN: &Shape = &Shape::new();

#[derive(Serialize, Deserialize, Default, PartialEq, Debug)]
enum Size {
    #[default]
    Medium,
    Exact(u8, u8),
}

#[derive(Serialize, Deserialize, PartialEq, Debug)]
struct Card {
    title: String,
    #[serde(default = "three")]
    priority: u8,
    #[serde(default)]
    size: Size,
    due: Option<u32>,
    #[serde(default = "extras")]
    extras: Extras,
}

/// Its fields have no defaults of their own, except for the last.
#[derive(Serialize, Deserialize, PartialEq, Debug)]
struct Extras {
    notes: String,
    stars: i64,
    #[serde(default = "inbox")]
    folders: Vec<String>,
}

fn three() -> u8 {
    3
}

fn inbox() -> Vec<String> {
    vec!["inbox".into()]
}

fn extras() -> Extras {
    Extras { notes: "none yet".into(), stars: 5, folders: inbox() }
}

#[test]
fn untouched_defaults_write_nothing_at_any_depth() {
    let start = json!({"open": [{"title": "tea", "newer": 1}, {"title": "milk"}]});
    let (mut a, _) = sharing(&start, PLAIN);
    type Board = BTreeMap<String, Vec<Card>>;
    assert_eq!(Call::Update.edit(&mut a, 1, PLAIN, |_: &mut Board| {}), 0);
    let rename = |board: &mut Board| board.get_mut("open").unwrap()[0].title = "green tea".into();
    assert_eq!(Call::Update.edit(&mut a, 2, PLAIN, rename), 1);
    Call::Update.edit(&mut a, 3, PLAIN, |board: &mut Board| board.get_mut("open").unwrap().reverse());
    assert_eq!(a.hydrate("/x"), Ok(json!({"open": [{"title": "milk"}, {"title": "green tea", "newer": 1}]})));
}

#[test]
fn a_change_of_a_defaulted_field_survives_an_edit_of_another_field() {
    let ours = |card: &mut Card| (card.priority, card.size, card.due) = (0, Size::Exact(1, 2), Some(9));
    let card = Call::Update.merged(&json!({"title": "a"}), PLAIN, ours, |card| card.title = "b".into());
    assert_eq!(card, json!({"title": "b", "priority": 0, "size": {"Exact": [1, 2]}, "due": 9}));
}

#[test]
fn a_change_to_zero_wins_like_any_other() {
    let (mut a, mut b) = sharing(&json!({"title": "a"}), PLAIN);
    Call::Update.edit(&mut a, 1_000, PLAIN, |card: &mut Card| card.priority = 7);
    Call::Update.edit(&mut b, 2_000, PLAIN, |card: &mut Card| card.priority = 0);
    sync(&mut a, &mut b);
    assert_eq!(a.get("/x/priority"), Some(0.into()));
}

#[test]
fn changes_inside_a_defaulted_struct_are_readable_and_merge() {
    for shape in [PLAIN, &Shape::new().text("/extras/notes").counter("/extras/stars")] {
        let (mut a, _) = sharing(&json!({"title": "a"}), shape);
        Call::Update.edit(&mut a, 1, shape, |card: &mut Card| card.extras.stars = 0);
        assert_eq!(a.hydrate::<Card>("/x").unwrap().extras, Extras { stars: 0, ..extras() });

        let (ours, theirs) =
            (|card: &mut Card| card.extras.notes = "hot".into(), |card: &mut Card| card.extras.stars = 1);
        let card = Call::Update.merged(&json!({"title": "a"}), shape, ours, theirs);
        assert_eq!(card, json!({"title": "a", "extras": {"notes": "hot", "stars": 1}}));
    }
}

#[test]
fn the_default_of_a_struct_may_differ_from_those_of_its_fields() {
    #[derive(Serialize, Deserialize, Default)]
    #[serde(default)]
    struct Margins {
        left: u8,
        right: u8,
        tabs: Vec<u8>,
    }
    #[derive(Serialize, Deserialize)]
    struct Page {
        #[serde(default = "wide")]
        margins: Margins,
    }
    fn wide() -> Margins {
        Margins { left: 9, right: 9, tabs: vec![4] }
    }
    let mut a = doc(1);
    Call::Update.edit(&mut a, 1, PLAIN, |page: &mut Page| page.margins.left = 1);
    assert_eq!(a.hydrate("/x"), Ok(json!({"margins": {"left": 1, "right": 9, "tabs": [4]}})));
}

#[test]
fn another_variant_gets_the_fields_that_only_it_requires() {
    #[derive(Serialize, Deserialize, PartialEq, Debug)]
    #[serde(tag = "type")]
    enum Alarm {
        Off {
            #[serde(default)]
            hour: u8,
        },
        On {
            hour: u8,
        },
    }
    let (mut a, _) = sharing(&json!({"type": "Off"}), PLAIN);
    Call::Update.edit(&mut a, 1, PLAIN, |alarm| *alarm = Alarm::On { hour: 0 });
    assert_eq!(a.hydrate("/x"), Ok(Alarm::On { hour: 0 }));
}

#[test]
fn an_absent_path_reads_as_nothing_or_as_empty() {
    let mut a = doc(1);
    a.transact(1, |tx| {
        assert_eq!(tx.update("/none", |n: &mut Option<u8>| *n), Ok(None));
        assert_eq!(tx.update("/empty", |list: &mut Vec<u8>| list.len()), Ok(0));
        tx.update("/a/some", |n: &mut Option<u8>| *n = Some(1)).unwrap();
        tx.update("/a/list", |list: &mut Vec<u8>| list.push(2)).unwrap();
        tx.update("/a/map", |map: &mut BTreeMap<u8, u8>| map.insert(3, 4)).unwrap();
        let error = tx.update("/card", |card: &mut Card| card.priority = 1).unwrap_err();
        assert_eq!((error.path(), error.kind()), ("/card", &ValueErrorKind::NotFound));
        assert_eq!(tx.update("/a/some", |list: &mut Vec<u8>| list.clear()).unwrap_err().path(), "/a/some");
    });
    assert_eq!(a.to_string(), r#"{"a":{"list":[2],"map":{"3":4},"some":1}}"#);
}

#[test]
fn a_failed_update_writes_nothing() {
    let (mut a, _) = sharing(&json!({"a": 1, "b": 2}), PLAIN);
    let before = a.save();
    let error = a.transact(1, |tx| tx.update("/x", |x: &mut Json| *x = json!({"a": 5, "b": u64::MAX})));
    assert_eq!((error.unwrap_err().path(), a.save()), ("/x/b", before));
}

#[test]
fn undoing_an_update_leaves_the_fields_that_it_did_not_change() {
    let (mut a, mut b) = sharing(&json!({"title": "a"}), PLAIN);
    let mut undo = UndoManager::new(&mut a, UndoOptions::default());
    Call::Update.edit(&mut a, 1_000, PLAIN, |card: &mut Card| card.title = "b".into());
    sync(&mut a, &mut b);
    Call::Update.edit(&mut b, 2_000, PLAIN, |card: &mut Card| card.extras.notes = "long".into());
    sync(&mut a, &mut b);
    assert!(undo.undo(&mut a, 3_000));
    assert_eq!(a.hydrate("/x"), Ok(json!({"title": "a", "extras": {"notes": "long", "stars": 5}})));
}

#[test]
fn update_keeps_the_stored_form_of_what_it_does_not_change() {
    #[derive(Serialize, Deserialize)]
    struct Inner {
        ratio: f32,
        sizes: Vec<f64>,
    }
    #[derive(Serialize, Deserialize)]
    struct Outer {
        n: u8,
        #[serde(flatten)]
        inner: Inner,
    }
    let (mut a, _) = sharing(&json!({"n": 1, "ratio": 0.1, "sizes": [1, 2], "newer": true}), PLAIN);
    Call::Update.edit(&mut a, 1, PLAIN, |outer: &mut Outer| outer.inner.sizes.push(2.5));
    assert_eq!(a.hydrate("/x"), Ok(json!({"n": 1, "ratio": 0.1, "sizes": [1, 2, 2.5], "newer": true})));
    Call::Update.edit(&mut a, 2, &Shape::new().exact(""), |outer: &mut Outer| outer.n = 2);
    assert_eq!(a.get("/x/newer"), None);
}

#[derive(Serialize, Deserialize, Default)]
#[serde(default)]
struct Settings {
    theme: String,
    zoom: f64,
    muted: bool,
    owner: Option<(u8, u8)>,
    recent: Vec<String>,
    window: Window,
}

#[derive(Serialize, Deserialize, Default)]
struct Window {
    width: u32,
    corner: (u8, u8),
}

#[test]
fn blank_fields_never_win_over_a_concurrent_write() {
    let ours = |it: &mut Settings| {
        (it.theme, it.zoom, it.muted, it.owner, it.window.corner) =
            ("dark".into(), 1.5, true, Some((1, 2)), (3, 4));
    };
    let theirs = |it: &mut Settings| (it.recent, it.window.width) = (vec!["trip".into()], 80);
    let both = json!({
        "theme": "dark", "zoom": 1.5, "muted": true, "owner": [1, 2], "recent": ["trip"],
        "window": {"width": 80, "corner": [3, 4]},
    });
    for call in CALLS {
        assert_eq!(call.merged(&json!({}), PLAIN, ours, theirs), both);
        let created =
            |change: fn(&mut Settings)| move |it: &mut Option<Settings>| change(it.get_or_insert_default());
        assert_eq!(call.merged(&Json::Null, PLAIN, created(ours), created(theirs)), both);
    }
    assert_eq!(Call::Update.merged(&Json::Null, PLAIN, ours, theirs), both);
}

#[derive(Serialize, Deserialize, Default)]
#[serde(default)]
struct Sparse {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    list: Vec<Json>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    set: BTreeSet<u8>,
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    map: BTreeMap<String, Json>,
    #[serde(skip_serializing_if = "Option::is_none")]
    window: Option<Window>,
    #[serde(skip_serializing_if = "Option::is_none")]
    optional: Option<Vec<u8>>,
}

#[test]
fn emptying_a_skipped_collection_keeps_a_concurrent_addition() {
    let shape = &Shape::new().set("/set").text("/text");
    let start = json!({"list": [{"id": 1, "n": 1}], "set": [1], "text": "old", "window": {"width": 1, "corner": [0, 0]}});
    let add = |it: &mut Sparse| {
        it.list[0]["n"] = json!(2);
        it.list.push(json!({"id": 2}));
        it.set.insert(2);
        it.text.push_str(" new");
        it.window.as_mut().unwrap().width = 2;
    };
    for call in CALLS {
        let rest = call.merged(&start, shape, |it| *it = Sparse::default(), add);
        assert_eq!(rest, json!({"list": [{"id": 2}], "set": [2], "text": " new"}));
    }
    let add = |it: &mut Sparse| {
        it.map.get_mut("old").unwrap()["a"] = json!(2);
        it.map.insert("new".into(), json!(1));
    };
    let rest = Call::Update.merged(
        &json!({"map": {"old": {"a": 1, "b": 1}}}),
        PLAIN,
        |it| *it = Sparse::default(),
        add,
    );
    assert_eq!(rest, json!({"map": {"new": 1}}));
}

#[test]
fn a_skipped_collection_leaves_no_empty_one_behind() {
    for call in CALLS {
        let (mut a, _) = sharing(&json!({"optional": [1, 2], "map": {"a": 1, "b": 2}}), PLAIN);
        call.edit(&mut a, 1, PLAIN, |it: &mut Sparse| {
            it.optional = Some(vec![1]);
            it.map.remove("a");
        });
        call.edit(&mut a, 2, PLAIN, |it| *it = Sparse::default());
        assert_eq!(a.hydrate("/x"), Ok(json!({})));
        assert_eq!(call.edit(&mut a, 3, PLAIN, |_: &mut Sparse| {}), 0);
    }
}

#[test]
fn a_record_that_is_moved_keeps_the_keys_that_its_type_does_not_know() {
    #[derive(Serialize, Deserialize)]
    struct Card {
        id: u32,
        done: bool,
    }
    let mut a = doc(0);
    let cards = json!([{"id": 1, "done": false, "due": "May"}, {"id": 2, "done": false, "due": "June"}]);
    a.transact(1, |tx| tx.reconcile("", &json!({"todo": cards, "done": []}))).unwrap();
    let finish = |columns: &mut BTreeMap<String, Vec<Card>>| {
        let mut cards = columns.insert("todo".into(), vec![Card { id: 3, done: false }]).unwrap();
        columns.insert("later".into(), cards.split_off(1));
        columns.insert("done".into(), vec![Card { done: true, ..cards[0] }]);
    };
    a.transact(2, |tx| tx.update("", finish)).unwrap();
    let done = json!([{"id": 1, "done": true, "due": "May"}]);
    assert_eq!(
        a.hydrate(""),
        Ok(json!({"todo": [{"id": 3, "done": false}], "later": [cards[1]], "done": done}))
    );
}

/// Changes the whole document through a type that lacks the key `x`, and returns the result.
fn updated<T: Serialize + DeserializeOwned>(content: Json, change: impl FnOnce(&mut T)) -> Json {
    let mut doc = doc(0);
    doc.transact(1, |tx| tx.reconcile("", &content)).unwrap();
    doc.transact(2, |tx| tx.update("", change)).unwrap();
    doc.hydrate("").unwrap()
}

#[test]
fn a_record_with_another_id_takes_over_a_key_without_the_unknown_keys_of_the_old_one() {
    #[derive(Serialize, Deserialize)]
    struct Card {
        id: u32,
    }
    type Slots = BTreeMap<String, Card>;
    let slots = json!({"a": {"id": 1, "x": 1}, "b": {"id": 2, "x": 2}, "c": {"id": 3, "x": 3}, "d": {"id": 0, "x": 4}});
    let change = |slots: &mut Slots| slots.values_mut().zip([2, 1, 9, 4]).for_each(|(card, id)| card.id = id);
    let expected =
        json!({"a": {"id": 2, "x": 2}, "b": {"id": 1, "x": 1}, "c": {"id": 9}, "d": {"id": 4, "x": 4}});
    assert_eq!(updated(slots, change), expected);
}

#[test]
fn a_record_without_an_id_is_recognized_in_another_list_and_unchanged_under_another_key() {
    #[derive(Serialize, Deserialize)]
    struct Task {
        title: String,
        done: bool,
    }
    let task = |title, done, x| json!({"title": title, "done": done, "x": x});
    let lists = |name: &str, done| {
        let mut lists = json!({"todo": [], "done": [], "other": [task("a", false, 0)]});
        lists[name] = json!([task("a", done, 1), task("a", done, 2), task("b", done, 3)]);
        lists
    };
    let finish = |lists: &mut BTreeMap<String, Vec<Task>>| {
        let tasks = lists.insert("todo".into(), Vec::new()).unwrap();
        lists.insert("done".into(), tasks.into_iter().map(|task| Task { done: true, ..task }).collect());
    };
    assert_eq!(updated(lists("todo", false), finish), lists("done", true));

    let reassign = |tasks: &mut BTreeMap<String, Task>| {
        let task = tasks.remove("ada").unwrap();
        tasks.insert("bob".into(), task);
    };
    assert_eq!(updated(json!({"ada": task("a", true, 1)}), reassign), json!({"bob": task("a", true, 1)}));
    let exchange = |tasks: &mut BTreeMap<String, Task>| {
        *tasks = [("bob".into(), Task { title: "a".into(), done: false })].into();
    };
    assert_eq!(
        updated(json!({"ada": task("a", true, 1)}), exchange),
        json!({"bob": {"title": "a", "done": false}})
    );
}

#[test]
fn a_moved_record_keeps_its_containers_and_their_formatting() {
    #[derive(Serialize, Deserialize)]
    struct Card {
        id: u32,
        notes: String,
    }
    let card = json!({"id": 1, "notes": "a fox", "votes": 2, "replies": [{"body": "yes"}]});
    let shape = Shape::new().text("/**/notes").text("/**/body").counter("/**/votes");
    let (mut a, _) = sharing(&json!({"todo": [card], "done": []}), &shape);
    a.transact(1, |tx| {
        let mut todo = tx.map("x").into_list("todo");
        todo.map(0).unwrap().text("notes").mark(2..5, "bold", true, crdt::doc::Expand::None);
    });
    Call::Update.edit(&mut a, 2, PLAIN, |columns: &mut BTreeMap<String, Vec<Card>>| {
        let mut card = columns.get_mut("todo").unwrap().remove(0);
        card.notes.push_str(" ran");
        columns.get_mut("done").unwrap().push(card);
    });
    let spans: Vec<String> = a.spans("/x/done/0/notes").unwrap().map(|span| span.to_string()).collect();
    assert_eq!(spans, ["a ", "fox", " ran"]);
    assert!(a.text("/x/done/0/replies/0/body").is_some());
    let mut b = a.fork(crate::support::id(2));
    [&mut a, &mut b]
        .into_iter()
        .for_each(|doc| doc.transact(3, |tx| tx.reconcile("/x/done/0/votes", &3)).unwrap());
    sync(&mut a, &mut b);
    assert_eq!(a.get("/x/done/0/votes"), Some(4.into()));
}

#[test]
fn a_record_that_two_users_move_to_one_key_is_there_once() {
    #[derive(Serialize, Deserialize)]
    struct Card {
        notes: String,
        votes: u8,
        tags: Vec<u8>,
    }
    let card = json!({"notes": "n", "votes": 3, "tags": [1]});
    let rename =
        |cards: &mut BTreeMap<String, Card>| *cards = [("b".into(), cards.remove("a").unwrap())].into();
    for shape in [PLAIN, &Shape::new().text("/*/notes").counter("/*/votes")] {
        assert_eq!(Call::Update.merged(&json!({"a": card}), shape, rename, rename), json!({"b": card}));
    }
}
