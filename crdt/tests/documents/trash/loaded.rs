//! A loaded document leaves the records in its trash dormant. A replica that is never loaded is the model.
//!
//! `SEEDS` in the environment sets the number of seeds.

use std::sync::mpsc::channel;

use crdt::doc::{ContainerId, Excerpt, Shape, Tx, UndoManager, UndoOptions};
use crdt::{Doc, Replicated};
use serde_json::{Value as Json, json};

use super::shape;
use crate::support::{Dice, doc, id};

/// Few ids are in use, so that new records often have that of a deleted one.
fn new_card(dice: &mut Dice) -> Json {
    let items =
        Vec::from_iter((0..dice.below(3)).map(|n| json!({"id": format!("i{}", 3 * dice.below(20) + n)})));
    json!({"id": format!("c{}", dice.below(40)), "notes": "Plan.", "votes": 1, "cards": items})
}

/// The pointers of all records. Columns, cards and items all keep their children under `cards`.
fn records(value: &Json, pointer: &str, found: &mut Vec<String>) {
    for (index, record) in value["cards"].as_array().into_iter().flatten().enumerate() {
        found.push(format!("{pointer}/cards/{index}"));
        records(record, &format!("{pointer}/cards/{index}"), found);
    }
}

/// What an edit may refer to besides the value. It comes from the model, because asking would rouse the trash.
struct Past {
    trash: Vec<(ContainerId, Json)>,
    excerpt: Option<Excerpt>,
}

impl Past {
    fn of(doc: &Doc, excerpt: Option<Excerpt>) -> Past {
        Past { trash: doc.trash().into_iter().map(|entry| (entry.id, json!(entry.value))).collect(), excerpt }
    }
}

/// Makes a random edit, and returns whether the document has accepted it.
fn edit(tx: &mut Tx<'_>, dice: &mut Dice, past: &Past) -> bool {
    let value = json!(tx.value());
    let mut all = Vec::new();
    records(&value, "", &mut all);
    if all.len() < 3 {
        return tx.insert_value_with("/cards/-", &new_card(dice), &shape()).is_ok();
    }
    let [record, other] = [0, 1].map(|_| all[dice.below(all.len())].clone());
    let (list, _) = record.rsplit_once('/').unwrap();
    let trashed = past.trash.get(dice.below(past.trash.len() + 1));
    match (dice.below(24), trashed) {
        (0..=4, _) => tx.delete_value_with(&record, &shape()).is_ok(),
        // An app without a declared shape deletes for good.
        (5, _) => tx.delete_value(&record).is_ok(),
        (6, _) => tx.delete_value(&format!("{record}/cards")).is_ok(),
        (7 | 8, _) => tx.move_value(&record, &format!("{other}/cards/0")).is_ok(),
        (9, _) => tx.move_value(&record, &format!("{list}/0")).is_ok(),
        (10, _) => tx
            .reconcile_with(&format!("{record}/notes"), &format!("Plan {}.", dice.below(9)), &shape())
            .is_ok(),
        (11, _) => tx.put_value(&format!("{record}/id"), &format!("c{}", dice.below(40))).is_ok(),
        (12, Some((id, _))) => tx.restore_from_trash(id).is_ok(),
        (13, Some((id, _))) => tx.list("cards").move_here(0, id).is_ok(),
        (14, Some((id, _))) => tx.delete_from_trash(id).is_ok(),
        (15, Some((_, cut))) => tx.insert_value_with(&record, cut, &shape()).is_ok(),
        (16, _) if dice.below(4) == 0 => tx.empty_trash(dice.below(100_000) as u64) > 0,
        (17, _) => past.excerpt.as_ref().is_some_and(|excerpt| tx.restore("", excerpt).is_ok()),
        (18, _) => tx.put_value_with(list, &json!([new_card(dice)]), &Shape::new()).is_ok(),
        (19, _) => {
            let retitle = |board: &mut Json| board.pointer_mut(&record).unwrap()["title"] = json!("New");
            tx.update_with("", &shape(), retitle).is_ok()
        }
        _ => tx.insert_value_with(&record, &new_card(dice), &shape()).is_ok(),
    }
}

struct Twins {
    /// The model, and the replica that is loaded again and again.
    docs: [Doc; 2],
    undo: [UndoManager; 2],
}

impl Twins {
    fn new(model: Doc) -> Twins {
        let mut docs = [model.clone(), model];
        let undo = docs.each_mut().map(|doc| UndoManager::new(doc, UndoOptions::default()));
        Twins { docs, undo }
    }

    fn reload(&mut self) {
        let [model, loaded] = &mut self.docs;
        self.undo[1].pause(loaded);
        *loaded = Doc::new(id(99));
        loaded.apply_stored(&model.compact_delta(false)).unwrap();
        loaded.set_author(model.author());
        self.undo[1].resume(loaded);

        // A fork keeps all nodes. Like a load, it forgets which records were added last, and so cannot complete a drag.
        self.undo[0].pause(model);
        *model = model.fork(model.author());
        self.undo[0].resume(model);
    }

    /// Takes a step with both, and compares all that an app can observe.
    fn both(&mut self, context: &str, step: impl Fn(&mut Doc, &mut UndoManager) -> bool) {
        let before = self.docs[0].version().clone();
        let [model, loaded] = [0, 1].map(|twin| {
            let doc = &mut self.docs[twin];
            let (send, reported) = channel();
            let subscription = doc.subscribe(move |change| _ = send.send(change.conflicts.to_vec()));
            doc.record_patches();
            let result = step(doc, &mut self.undo[twin]);
            drop(subscription);
            let mut reported = Vec::from_iter(reported.try_iter().flatten().map(|it| format!("{it:?}")));
            reported.sort();
            // Reading the trash of the document itself would make the next step rouse it.
            let copy = doc.clone();
            [
                ("result", format!("{result}")),
                ("value", doc.to_string()),
                ("version", format!("{:?}", doc.version())),
                ("patches", format!("{:?}", doc.take_patches())),
                ("new conflicts", format!("{reported:?}")),
                ("trash", format!("{:?}", copy.trash())),
                ("conflicts", format!("{:?}", copy.conflicts())),
            ]
        });
        for (loaded, model) in loaded.iter().zip(&model) {
            assert_eq!(loaded, model, "{context}");
        }

        // The order of the events within one edit may depend on the numbers of nodes, and peers get those of the model.
        if self.docs[0].delta_since(&before) != self.docs[1].delta_since(&before) {
            self.reload();
            for twin in 0..2 {
                self.undo[twin].clear(&mut self.docs[twin]);
            }
        }
    }
}

fn play(seed: u64) {
    let mut dice = Dice(seed);
    let mut model = doc(1);
    let column = |n| json!({"id": n, "cards": Vec::from_iter((0..6).map(|_| new_card(&mut dice)))});
    let board = json!({"cards": Vec::from_iter((0..3).map(column))});
    model.transact(0, |tx| tx.reconcile_with("", &board, &shape())).unwrap();
    let mut peers = [2, 3].map(|author| model.fork(id(author)));
    let mut twins = Twins::new(model);
    let mut excerpt = None;

    for step in 1..100 {
        let (context, now) = (format!("seed {seed}, step {step}"), step * 1_000);
        let (peer, edit_seed) = (&mut peers[dice.below(2)], dice.below(1 << 30) as u64);
        match dice.below(20) {
            0..=3 => twins.reload(),
            4..=7 => {
                let past = Past::of(peer, None);
                peer.transact(now, |tx| edit(tx, &mut Dice(edit_seed), &past));
            }
            8 => _ = peer.merge(&twins.docs[0]).unwrap(),
            9 | 10 => twins.both(&context, |doc, _| doc.merge(peer).is_ok()),
            11 if edit_seed % 3 == 0 => twins.both(&context, |doc, undo| undo.redo(doc, now)),
            11 => twins.both(&context, |doc, undo| undo.undo(doc, now)),
            12 if edit_seed % 2 == 0 => excerpt = twins.docs[0].excerpt(""),
            12 => assert_eq!(twins.docs[1].trash(), twins.docs[0].trash(), "{context}"),
            _ => {
                let past = Past::of(&twins.docs[0], excerpt.clone());
                twins.both(&context, |doc, _| doc.transact(now, |tx| edit(tx, &mut Dice(edit_seed), &past)));
            }
        }
    }
}

#[test]
fn a_loaded_replica_behaves_like_one_that_was_never_loaded() {
    let number = |name: &str, default: u64| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let first = number("FIRST_SEED", 0);
    for seed in first..first + number("SEEDS", 40) {
        play(seed);
    }
}
