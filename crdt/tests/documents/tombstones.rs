//! Deleted characters and elements are dropped for good, and replicas that drop them agree with one that never does.

use crdt::doc::{Expand, UndoManager, UndoOptions};
use crdt::text::Side;
use crdt::{Doc, Dot, Replicated, VersionVector};

use crate::support::{Dice, id, pull, text_at};

/// Both rounds, for a document without other writers.
fn drop_deleted(doc: &mut Doc) {
    doc.collect_garbage(&doc.version().clone());
    doc.expire_tombstones();
    doc.collect_garbage(&doc.version().clone());
}

/// Three replicas that forget, and one that never does. All of them edit and undo.
struct World {
    docs: Vec<Doc>,
    undo: Vec<UndoManager>,
    dice: Dice,
    now: u64,
    /// Versions that all had at once: they are stable.
    stable: Vec<VersionVector>,
}

const WITNESS: usize = 3;

impl World {
    fn new(seed: u64) -> World {
        let mut docs: Vec<Doc> = (0..4).map(|n| Doc::new(id(n))).collect();
        let undo = docs.iter_mut().map(|doc| UndoManager::new(doc, UndoOptions::default())).collect();
        docs[0].record_patches();
        World { docs, undo, dice: Dice(seed), now: 0, stable: vec![VersionVector::new()] }
    }

    fn edit(&mut self, who: usize) {
        let World { docs, dice, .. } = self;
        docs[who].transact(self.now, |tx| {
            let at = dice.below(tx.text("note").len() + 1);
            let (range, index) = (at..at + 1 + dice.below(6), dice.below(4));
            let expand =
                [("link", Expand::None), ("bold", Expand::After), ("all", Expand::Both)][dice.below(3)];
            match dice.below(12) {
                0..=2 => tx.text("note").insert(at, ["x", "grüße", "one two"][dice.below(3)]),
                3..=6 => tx.text("note").delete(range),
                7 => tx.text("note").mark(range, expand.0, true, expand.1),
                8 => tx.text("note").unmark(range, expand.0, expand.1),
                9 => tx.list("todo").insert(index, at as i64),
                10 => drop(tx.list("todo").remove(index)),
                _ => drop(tx.list("todo").move_to(index, dice.below(4))),
            }
        });
    }

    fn send(&mut self, from: usize, to: usize) {
        let source = self.docs[from].clone();
        pull(&mut self.docs[to], &source);
    }

    fn meet(&mut self) {
        (0..WITNESS).for_each(|n| self.send(n, WITNESS));
        (0..WITNESS).for_each(|n| self.send(WITNESS, n));
        let shown = |doc: &Doc| {
            let dots: Vec<Dot> = doc.text("note").into_iter().flat_map(|note| note.dots()).collect();
            (dots, doc.value(), doc.to_delta("note"))
        };
        self.docs.iter().for_each(|doc| assert_eq!(shown(doc), shown(&self.docs[WITNESS])));
        self.stable.push(self.docs[WITNESS].version().clone());
    }

    /// A version that a replica may forget: a recent stable one, or all that is here of one writer, if the others have
    /// it too and have written nothing that is not here.
    fn stable_at(&mut self, who: usize) -> VersionVector {
        let here = self.docs[who].version();
        if self.dice.below(2) == 0 && self.docs.iter().all(|doc| here.covers(doc.version())) {
            return self.docs.iter().fold(here.clone(), |all, doc| all.meet(doc.version()));
        }
        let recent = self.stable.len().saturating_sub(1 + self.dice.below(2));
        self.stable[recent].clone()
    }

    fn step(&mut self) {
        self.now += 1_000;
        let (who, other) = (self.dice.below(4), self.dice.below(4));
        match self.dice.below(20) {
            0..=6 => self.edit(who),
            7 | 8 => drop(self.undo[who].undo(&mut self.docs[who], self.now)),
            9 => drop(self.undo[who].redo(&mut self.docs[who], self.now)),
            10 | 11 => self.send(other, who),
            12 => (0..4).for_each(|from| self.send(from, who)),
            13 | 14 => self.meet(),
            15 => {
                // A difference that begins long before what the receiver has.
                let since = &self.stable[self.dice.below(self.stable.len())];
                let delta = self.docs[WITNESS].delta_since(since);
                self.docs[who].apply(&delta).unwrap();
            }
            _ if who == WITNESS => {}
            16 => self.docs[who].expire_tombstones(),
            _ => {
                let stable = self.stable_at(who);
                self.docs[who].collect_garbage(&stable);
                if who == 2 && other == 0 {
                    self.docs[who] = Doc::load(&self.docs[who].save(), id(who)).unwrap();
                    self.undo[who] = UndoManager::new(&mut self.docs[who], UndoOptions::default());
                }
            }
        }
    }
}

/// `SEEDS=100000` plays more.
#[test]
fn replicas_converge_whether_or_not_they_drop_tombstones() {
    let seeds = std::env::var("SEEDS").map_or(16, |seeds| seeds.parse().unwrap());
    let mut smaller = 0;
    for seed in 0..seeds {
        let played = std::panic::catch_unwind(|| {
            let mut world = World::new(seed);
            (0..150).for_each(|_| world.step());
            world.meet();
            let witness = &world.docs[WITNESS];
            // Equal versions and equal cuts are equal bytes, whenever each forgot.
            for doc in &world.docs {
                let mut at_once = witness.fork(id(8));
                at_once.collect_garbage(doc.gc_horizon());
                assert_eq!(at_once.save(), doc.save());
                assert_eq!(Doc::load(&doc.save(), id(8)).unwrap().save(), doc.save());
                assert_eq!(doc.save_shallow(), witness.save_shallow());
            }
            let runs = |doc: &Doc| doc.text("note").map_or(0, |note| note.runs());
            runs(&world.docs[1]) < runs(witness)
        });
        assert!(played.is_ok(), "seed {seed}");
        smaller += u64::from(played.unwrap());
    }
    assert!(smaller > seeds / 2, "only {smaller} of {seeds} dropped anything");
}

/// A text and a list through which a hundred times more passes than they show.
#[test]
fn collected_texts_and_lists_stay_small_under_churn() {
    let [mut a, mut b] = [0, 1].map(|n| Doc::new(id(n)));
    let mut sizes = Vec::new();
    for round in 0..100 {
        for doc in [&mut a, &mut b] {
            doc.transact(round, |tx| {
                for n in 0..5 {
                    tx.text("note").insert(n * 3 % 7, "abc");
                    tx.list("queue").push(n as i64);
                }
                tx.text("note").delete(20..usize::MAX);
                while tx.list("queue").len() > 10 {
                    tx.list("queue").remove(0);
                }
            });
        }
        pull(&mut b, &a.clone());
        pull(&mut a, &b.clone());
        let stable = a.version().clone();
        a.collect_garbage(&stable);
        b.collect_garbage(&stable);
        sizes.push((a.text("note").unwrap().runs(), a.save().len()));
    }
    assert_eq!(a.save(), b.save());
    let [(early_runs, early_bytes), (runs, bytes)] = [sizes[19], sizes[99]];
    assert!(
        runs < early_runs * 3 / 2 && bytes < early_bytes * 3 / 2,
        "{:?}, then {:?}",
        sizes[19],
        sizes[99]
    );
}

#[test]
fn undo_finds_its_place_after_the_characters_are_dropped() {
    let mut doc = Doc::new(id(0));
    doc.transact(0, |tx| tx.text("note").insert(0, "one two three four"));
    let mut undo = UndoManager::new(&mut doc, UndoOptions::default());
    let cursor = doc.cursor("/note", 5, Side::Before).unwrap();
    for (now, range) in (1..).zip([4..8, 4..10, 3..4]) {
        doc.transact(now * 1_000, |tx| tx.text("note").delete(range));
    }
    drop_deleted(&mut doc);
    assert_eq!((text_at(&doc, "note").as_str(), doc.position(&cursor)), ("onefour", None));
    for shown in ["one four", "one three four", "one two three four"] {
        assert!(undo.undo(&mut doc, 9_000));
        assert_eq!(text_at(&doc, "note"), shown);
    }
}

#[test]
fn undo_finds_its_place_after_others_have_deleted_its_neighbour() {
    let [mut a, mut b] = [0, 1].map(|n| Doc::new(id(n)));
    a.transact(0, |tx| tx.text("note").insert(0, "one two three four"));
    let mut undo = UndoManager::new(&mut a, UndoOptions::default());
    a.transact(1_000, |tx| tx.text("note").delete(8..14));
    pull(&mut b, &a);
    b.transact(2_000, |tx| tx.text("note").delete(4..8));
    pull(&mut a, &b);
    drop_deleted(&mut a);
    undo.undo(&mut a, 3_000);
    pull(&mut b, &a);
    assert_eq!([text_at(&a, "note"), text_at(&b, "note")], ["one three four"; 2]);
}

#[test]
fn text_is_rescued_beside_dropped_characters() {
    let [mut a, mut late] = [0, 1].map(|n| Doc::new(id(n)));
    a.transact(0, |tx| tx.text("note").insert(0, "one two three four"));
    pull(&mut late, &a);
    late.transact(1, |tx| {
        tx.text("note").mark(9..16, "link", "x", Expand::None);
        tx.text("note").insert(13, "3");
        tx.text("note").insert(7, "2");
    });
    a.transact(2, |tx| tx.text("note").delete(4..14));
    drop_deleted(&mut a);
    let mut fresh = Doc::new(id(2));
    pull(&mut fresh, &a);
    let (rescued, left) = late.rebase(fresh).apply(3, |_| true);
    pull(&mut a, &rescued);
    assert!(left.is_empty());
    assert_eq!(
        a.to_delta("note").unwrap().to_string(),
        r#"[{"insert":"one 2"},{"attributes":{"link":"x"},"insert":"3fo"},{"insert":"ur"}]"#
    );
}

/// The event that lets characters expire does not have to come with them.
#[test]
fn a_history_with_expired_characters_is_sent_in_steps() {
    let [mut a, mut witness, mut new] = [0, 1, 2].map(|n| Doc::new(id(n)));
    (0..40).for_each(|n| a.transact(n, |tx| tx.text("note").replace(0..2, "abc")));
    pull(&mut witness, &a);
    a.collect_garbage(witness.version());
    a.expire_tombstones();
    pull(&mut witness, &a);
    let until = witness.step(new.version(), 10);
    assert!(until.total() < 20, "{until:?}");
    new.apply(&witness.delta_between(&VersionVector::new(), &until)).unwrap();
    pull(&mut new, &witness);
    assert_eq!(new.save(), witness.save());
}

/// Text comes back in the middle of deleted characters while these expire elsewhere.
#[test]
fn an_undo_that_did_not_know_of_the_expiry_keeps_its_neighbours() {
    let [mut a, mut b, mut c] = [0, 1, 2].map(|n| Doc::new(id(n)));
    b.transact(0, |tx| tx.text("note").insert(0, "one two three four five"));
    let mut undo = UndoManager::new(&mut b, UndoOptions::default());
    b.transact(1_000, |tx| tx.text("note").delete(8..14));
    pull(&mut a, &b);
    a.transact(2_000, |tx| tx.text("note").delete(4..13));
    pull(&mut b, &a);
    a.collect_garbage(b.version());
    a.expire_tombstones();
    let expired = a.version().clone();
    undo.undo(&mut b, 3_000);
    pull(&mut a, &b);
    pull(&mut b, &a);
    a.collect_garbage(&expired);
    pull(&mut c, &a);
    for doc in [&mut b, &mut c] {
        doc.transact(4_000, |tx| tx.text("note").insert(10, "+"));
    }
    for from in [b.clone(), c.clone()] {
        [&mut a, &mut b, &mut c].into_iter().for_each(|to| pull(to, &from));
    }
    assert_eq!([text_at(&a, "note"), text_at(&b, "note"), text_at(&c, "note")], ["one three ++five"; 3]);
    assert_eq!([a.save_shallow(), c.save_shallow()], [b.save_shallow(), b.save_shallow()]);
}

/// What stands before an insertion that is not forgotten yet is dropped only after that, or files would differ.
#[test]
fn dropping_in_steps_gives_the_same_bytes_as_dropping_at_once() {
    for typed in ["ab", "abc"] {
        let [mut a, mut b, mut witness] = [0, 1, 2].map(|n| Doc::new(id(n)));
        a.transact(0, |tx| tx.text("note").insert(0, typed));
        pull(&mut b, &a);
        b.transact(1, |tx| tx.text("note").insert(typed.len(), "kept"));
        a.transact(1, |tx| tx.text("note").insert(typed.len(), "gone"));
        a.transact(2, |tx| tx.text("note").delete(1..usize::MAX));
        pull(&mut witness, &b);
        pull(&mut witness, &a);
        a.collect_garbage(&a.version().clone()); // too early for what `b` wrote, but only the witness needs that
        a.expire_tombstones();
        let expired = a.version().clone();
        pull(&mut witness, &a);
        let mut in_steps = witness.clone();
        in_steps.collect_garbage(&expired);
        let in_steps = Doc::load(&in_steps.save(), id(3)).unwrap();
        assert_eq!(
            (text_at(&in_steps, "note").as_str(), in_steps.save_shallow()),
            ("akept", witness.save_shallow())
        );
    }
}

/// A mark comes back at a character while that expires elsewhere, where the mark is then ended and the character dropped.
#[test]
fn a_mark_that_did_not_know_of_the_expiry_does_no_harm() {
    let [mut a, mut b] = [0, 1].map(|n| Doc::new(id(n)));
    a.transact(0, |tx| {
        tx.text("note").insert(0, "see the link here");
        tx.text("note").mark(4..12, "link", "x", Expand::None);
    });
    pull(&mut b, &a);
    let mut undo = UndoManager::new(&mut b, UndoOptions::default());
    b.transact(1_000, |tx| tx.text("note").unmark(0..17, "link", Expand::None));
    pull(&mut a, &b);
    a.transact(2_000, |tx| tx.text("note").delete(7..15));
    pull(&mut b, &a);
    a.collect_garbage(b.version());
    a.expire_tombstones();
    let expired = a.version().clone();
    undo.undo(&mut b, 3_000);
    pull(&mut a, &b);
    pull(&mut b, &a);
    a.transact(4_000, |tx| tx.text("note").unmark(0..9, "link", Expand::None));
    a.collect_garbage(&expired.clone().merged(b.version()));

    b.transact(4_000, |tx| tx.text("note").insert(7, "!"));
    a.apply(&b.delta_since(&expired)).unwrap(); // with the mark again
    pull(&mut b, &a);
    assert_eq!((text_at(&a, "note").as_str(), a.to_delta("note")), ("see the!re", b.to_delta("note")));
}

fn add_and_delete_card(doc: &mut Doc) {
    doc.transact(0, |tx| {
        let mut cards = tx.list("cards");
        let mut card = cards.push_map();
        card.text("notes").insert(0, "Bring a tent.");
        card.list("steps").push_text().insert(0, "Pack");
    });
    doc.transact(10_000, |tx| tx.list("cards").delete(0));
}

#[test]
fn deleted_elements_leave_none_of_their_texts_behind() {
    let [few, many] = [3, 30].map(|cards| {
        let mut doc = Doc::new(id(1));
        for _ in 0..cards {
            add_and_delete_card(&mut doc);
        }
        drop_deleted(&mut doc);
        doc.save().len()
    });
    assert!(many <= few + 8, "{few} bytes, then {many}");
}

#[test]
fn an_undo_restores_an_element_whose_texts_another_replica_has_dropped() {
    let (mut ada, mut bob) = (Doc::new(id(1)), Doc::new(id(2)));
    let mut undo = UndoManager::new(&mut ada, UndoOptions::default());
    add_and_delete_card(&mut ada);
    bob.merge(&ada).unwrap();
    drop_deleted(&mut bob);
    ada.merge(&bob).unwrap();

    undo.undo(&mut ada, 20_000);
    bob.merge(&ada).unwrap();
    assert_eq!(bob.value().to_string(), r#"{"cards":[{"notes":"Bring a tent.","steps":["Pack"]}]}"#);
}

#[test]
fn a_new_device_with_more_initial_content_joins_a_collected_document() {
    let (mut laptop, mut phone) = (Doc::new(id(1)), Doc::new(id(2)));
    laptop.initialize(&serde_json::json!({"name": "Untitled"})).unwrap();
    laptop.transact(1_000, |tx| tx.text("body").insert(0, "one two"));
    laptop.transact(2_000, |tx| tx.text("body").delete(0..4));
    drop_deleted(&mut laptop);
    phone.initialize(&serde_json::json!({"name": "Untitled", "tags": ["new"], "zoom": 1})).unwrap();

    phone.merge(&laptop).unwrap();
    phone.transact(3_000, |tx| tx.list("tags").push("mine"));
    laptop.merge(&phone).unwrap();
    assert_eq!(
        laptop.value().to_string(),
        r#"{"body":"two","name":"Untitled","tags":["new","mine"],"zoom":1}"#
    );
    assert_eq!(phone.value(), laptop.value());
}
