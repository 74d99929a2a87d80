//! Random concurrent histories with deletions, replacements and empty containers.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, channel};

use crdt::doc::{MapMut, Patch, Scalar, Subscription, UndoManager, UndoOptions, Value};
use crdt::tree::Position;
use crdt::{Doc, Replicated, VersionVector};
use proptest::prelude::*;

use crate::support::{id, pull};

/// The choices for one step.
#[derive(Clone)]
pub(crate) struct Choices(std::array::IntoIter<u8, 12>);

impl Choices {
    pub(crate) fn below(&mut self, n: usize) -> usize {
        usize::from(self.0.next().unwrap_or_default()) % n.max(1)
    }

    fn key(&mut self) -> &'static str {
        ["a", "b"][self.below(2)]
    }
}

/// A replica, with a copy of its value that follows the patches.
pub(crate) struct Replica {
    pub(crate) doc: Doc,
    undo: UndoManager,
    mirror: Value,
    patches: Receiver<Vec<Patch>>,
    _subscription: Subscription,
}

impl Replica {
    fn new(n: usize) -> Replica {
        let mut doc = Doc::new(id(n));
        let (sender, patches) = channel();
        let _subscription = doc.subscribe(move |change| sender.send(change.patches.clone()).unwrap());
        Replica {
            undo: UndoManager::new(&mut doc, UndoOptions::default()),
            mirror: doc.value(),
            doc,
            patches,
            _subscription,
        }
    }

    fn check_patches(&mut self) {
        let (before, patches) = (self.mirror.to_string(), Vec::from_iter(self.patches.try_iter().flatten()));
        let applied = patches.iter().try_for_each(|patch| self.mirror.apply_patch(patch));
        assert_eq!(
            (applied, self.mirror.to_string()),
            (Ok(()), self.doc.to_string()),
            "{before} {patches:?}"
        );
    }
}

/// Runs a history on three replicas, and checks `law` on each state. A quarter of the steps are merges.
pub(crate) fn run(steps: Vec<[u8; 12]>, edit: fn(&mut Replica, u64, &mut Choices), law: fn(&Value)) {
    let mut replicas = [1, 2, 3].map(Replica::new);
    for (n, step) in (1..).zip(steps) {
        let mut choices = Choices(step.into_iter());
        let me = choices.below(3);
        match choices.below(32) {
            0 => {
                sync_all(&mut replicas);
                let stable = replicas[me].doc.version().clone();
                replicas[me].doc.collect_garbage(&stable);
            }
            1..8 => {
                let other = replicas[(me + 1 + choices.below(2)) % 3].doc.fork(id(9));
                pull(&mut replicas[me].doc, &other);
            }
            _ => edit(&mut replicas[me], n * 1_000, &mut choices),
        }
        replicas[me].check_patches();
        law(&replicas[me].mirror);
    }
    sync_all(&mut replicas);
    let mut new = Doc::new(id(9));
    new.apply(&replicas[0].doc.delta_since(&VersionVector::new())).unwrap();
    law(&new.value());
    for Replica { doc, .. } in &replicas {
        assert_eq!(doc.value(), new.value());
        assert_eq!(Doc::load(&doc.save(), id(9)).unwrap().value(), new.value());
    }
}

fn sync_all(replicas: &mut [Replica; 3]) {
    for (into, from) in [(0, 1), (0, 2), (1, 0), (2, 0)] {
        let from = replicas[from].doc.fork(id(9));
        pull(&mut replicas[into].doc, &from);
        replicas[into].check_patches();
    }
}

/// Writes a record. Its children are under the keys `a` and `b`, in `list` and in `tree`.
fn create_record(record: &mut MapMut<'_>, now: u64) {
    record.put(&format!("created {now}"), Scalar::Null);
    record.put("n", 0);
    record.create_text("text");
    record.create_list("list");
    record.create_map("address").put("city", "Lund");
    record.map("address").put("zip", 1);
}

/// Checks that a record has all its fields, and no edit that was meant for another record.
fn check_record(record: &Value) {
    let fields = record.as_map().unwrap();
    for path in ["/n", "/text", "/list", "/address/city", "/address/zip"] {
        assert!(record.pointer(path).is_some(), "{path} is missing in {record}");
    }
    for created in fields.keys().filter_map(|key| key.strip_prefix("edit of ")) {
        assert!(fields.contains_key(created), "an edit has leaked into {record}");
    }
    check_children(record);
}

fn check_children(parent: &Value) {
    let list = |key| parent.pointer(key).and_then(Value::as_list).unwrap_or_default();
    let entries = ["/a", "/b"]
        .into_iter()
        .filter_map(|key| parent.pointer(key))
        .filter(|value| value.as_map().is_some());
    let nodes = list("/tree").iter().filter_map(|row| row.pointer("/data"));
    for record in entries.chain(list("/list")).chain(nodes) {
        check_record(record);
    }
}

/// Makes one edit in a record or in one of its descendants. Returns whether it was a deletion.
fn edit_records(parent: &mut MapMut<'_>, now: u64, choices: &mut Choices) -> bool {
    let (what, key) = (choices.below(16), choices.key());
    let len = parent.list("list").len();
    let index = choices.below(len);
    let node = parent.tree("tree").children(None).first().copied();
    match (what, node) {
        (0, _) if !parent.contains_key(key) => create_record(&mut parent.map(key), now),
        (1, _) => {
            parent.delete(key);
            create_record(&mut parent.create_map(key), now);
        }
        (2, _) => {
            parent.delete(key);
            return true;
        }
        (3, _) => {
            parent.delete(key);
            parent.put(key, 5);
        }
        (4, _) => create_record(&mut parent.list("list").insert_map(index), now),
        (5, _) => return parent.list("list").delete(index),
        (6..9, _) if len > 0 => {
            parent.list("list").move_to(index, choices.below(len + 1));
            return edit_record(&mut parent.list("list").map(index).unwrap(), now, choices);
        }
        (9, None) => {
            let node = parent.tree("tree").create(None, Position::Last);
            create_record(&mut parent.tree("tree").data(node).unwrap(), now);
        }
        (9, Some(node)) => return parent.tree("tree").remove(node),
        (10, Some(node)) => {
            parent.tree("tree").move_to(node, None, Position::Last);
            return edit_record(&mut parent.tree("tree").data(node).unwrap(), now, choices);
        }
        _ if parent.get(key).is_some_and(|value| value.as_map().is_some()) => {
            return edit_record(&mut parent.map(key), now, choices);
        }
        _ => create_record(&mut parent.create_map(key), now),
    }
    false
}

fn edit_record(record: &mut MapMut<'_>, now: u64, choices: &mut Choices) -> bool {
    let created = record.keys().find(|key| key.starts_with("created")).unwrap();
    match choices.below(8) {
        1 => record.text("text").insert(0, "x"),
        2 => record.text("text").clear(),
        3 => record.map("address").put("zip", now as i64),
        4..8 => return edit_records(record, now, choices),
        _ => record.put(&format!("edit of {created}"), true),
    }
    false
}

/// Edits records. Only deletions are undone: undoing a creation keeps the edits of others, as `remove` does.
fn edit_whole_records(Replica { doc, undo, .. }: &mut Replica, now: u64, choices: &mut Choices) {
    match choices.below(8) {
        0 => _ = undo.undo(doc, now),
        1 => _ = undo.redo(doc, now),
        _ => {
            if !doc.transact(now, |tx| edit_records(tx, now, choices)) {
                undo.clear(doc);
            }
        }
    }
}

/// Whether a value would show the same as a set, or is no list of plain values.
fn is_sorted(value: &Value) -> bool {
    let members = value.as_list().unwrap_or_default().iter();
    let members =
        members.filter_map(|member| if let Value::Scalar(plain) = member { Some(plain) } else { None });
    members.is_sorted_by(|a, b| a < b)
}

/// Makes any edit, with several types under the same keys.
fn edit_map(map: &mut MapMut<'_>, choices: &mut Choices) {
    let (what, key) = (choices.below(24), choices.key());
    match what {
        1 => _ = map.create_map(key),
        2 => _ = map.create_list(key),
        3 => _ = map.create_text(key),
        4 | 5 => map.delete(key),
        6 => map.remove(key),
        7 => map.text(key).insert(0, "x"),
        8 => map.text(key).clear(),
        // A list that becomes a set loses its order. An undo leaves the set, to which others may be adding.
        9 if map.get(key).is_some_and(|shown| !is_sorted(&shown)) => {}
        9 => map.set(key).insert(1),
        10 => _ = map.list(key).push_map(),
        11 => _ = map.list(key).delete(0),
        12 => _ = map.list(key).remove(0),
        13 | 14 => {
            map.list(key).move_to(0, 1);
            if let Some(mut element) = map.list(key).map(choices.below(2)) {
                edit_map(&mut element, choices);
            }
        }
        15..20 => edit_map(&mut map.map(key), choices),
        20 => map.put_value(key, &serde_json::json!({"a": [1], "b": "plain"})).unwrap(),
        21 => map.put_value(key, &(1, 2)).unwrap(),
        22 => map.put_value(key, &3).unwrap(),
        _ => map.put(key, ["", "plain"][choices.below(2)]),
    }
}

fn edit_anything(Replica { doc, undo, .. }: &mut Replica, now: u64, choices: &mut Choices) {
    match choices.below(8) {
        0 => _ = undo.undo(doc, now),
        1 => _ = undo.redo(doc, now),
        n => doc.transact(now, |tx| (0..n / 4 + 1).for_each(|_| edit_map(tx, choices))),
    }
}

pub(crate) fn histories() -> impl Strategy<Value = Vec<[u8; 12]>> {
    prop::collection::vec(any::<[u8; 12]>(), 0..48)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn no_record_is_shown_with_only_some_of_its_fields(steps in histories()) {
        run(steps, edit_whole_records, check_children);
    }

    #[test]
    fn any_mix_of_edits_converges_and_patches_follow_it(steps in histories()) {
        run(steps, edit_anything, |_| {});
    }

    #[test]
    fn undo_and_redo_pass_through_the_earlier_states(steps in histories()) {
        let Replica { mut doc, mut undo, .. } = Replica::new(1);
        let mut states = BTreeMap::from([(0, doc.value())]);
        for (n, step) in (1..).zip(steps) {
            doc.transact(n * 1_000, |tx| edit_map(tx, &mut Choices(step.into_iter())));
            states.insert(undo.undo_steps(&mut doc), doc.value());
        }
        while undo.undo(&mut doc, 99_000) {
            let steps = undo.undo_steps(&mut doc);
            prop_assert_eq!(&doc.value(), &states[&steps]);
        }
        while undo.redo(&mut doc, 99_000) {
            let steps = undo.undo_steps(&mut doc);
            prop_assert_eq!(&doc.value(), &states[&steps]);
        }
    }

    #[test]
    fn a_rebase_onto_an_unchanged_document_gives_the_same_value(shared in histories(), unsent in histories()) {
        let edit = |doc: &mut Doc, steps: Vec<[u8; 12]>, start: u64| {
            for (now, step) in (start..).zip(steps) {
                doc.transact(now, |tx| edit_records(tx, now, &mut Choices(step.into_iter())));
            }
        };
        let mut stale = Doc::new(id(1));
        edit(&mut stale, shared, 0);
        let onto = stale.fork(id(2));
        edit(&mut stale, unsent, 100);
        let (rebased, _) = stale.rebase(onto).apply(200, |_| true);
        check_children(&rebased.value());
        prop_assert_eq!(without_ids(rebased.value()), without_ids(stale.value()));
    }
}

/// Drops the ids of tree nodes, which a rebase changes.
fn without_ids(value: Value) -> Value {
    match value {
        Value::Map(map) => Value::Map(
            map.into_iter()
                .filter(|(key, _)| key != "id")
                .map(|(key, value)| (key, without_ids(value)))
                .collect(),
        ),
        Value::List(list) => Value::List(list.into_iter().map(without_ids).collect()),
        scalar => scalar,
    }
}
