//! A compact file keeps its past closed until it is needed. A document that is never reloaded is the model.
//!
//! `COMPACT_SEEDS` in the environment sets the number of seeds.

use std::ops::Range;
use std::sync::mpsc::channel;

use crdt::codec::seal;
use crdt::doc::{Cursor, Expand, TextMut, Tx, UndoManager, UndoOptions};
use crdt::text::Side;
use crdt::{Doc, Replicated, VersionVector};

use crate::support::{Dice, doc, id, pull, text_at, whole};

const FORMAT: usize = 4;
const COMPACT: u8 = 12;
const COLUMNS: [&str; 2] = ["todo", "done"];
const WORDS: [&str; 5] = ["a", "word ", "grüße", "👋", "日本語\n"];

fn seeds() -> Range<u64> {
    0..std::env::var("COMPACT_SEEDS").map_or(8, |count| count.parse().unwrap())
}

fn edit_text(text: &mut TextMut<'_>, dice: &mut Dice) {
    let start = dice.below(text.len() + 1);
    let end = text.len().min(start + 1 + dice.below(5));
    let word = WORDS[dice.below(WORDS.len())];
    match dice.below(9) {
        0 => text.delete(start..end),
        1 => text.replace(start..end, word),
        2 => {
            for at in (start..end).rev() {
                text.delete(at..at + 1);
            }
        }
        3 => text.mark(start..end, "bold", true, Expand::After),
        4 => text.unmark(start..end, "bold", Expand::After),
        5 => {
            let len = text.len();
            text.insert(len, word);
        }
        _ => text.insert(start, word),
    }
}

fn edit_cards(tx: &mut Tx<'_>, dice: &mut Dice) {
    let side = dice.below(2);
    let column = COLUMNS[side];
    let len = tx.list(column).len();
    if len < 2 || dice.below(4) == 0 {
        let mut cards = tx.list(column);
        let mut card = cards.insert_map(dice.below(len + 1));
        card.put("points", 0);
        card.text("notes").insert(0, "süße notes");
        return;
    }
    let index = dice.below(len);
    let pointer = format!("/{column}/{index}");
    match dice.below(8) {
        0 => _ = tx.list(column).move_to(index, dice.below(len)),
        1 => tx.move_value(&pointer, &format!("/{}/-", COLUMNS[1 - side])).unwrap(),
        2 => _ = tx.list(column).delete(index),
        3 if tx.doc().is_declared() => {
            let card = tx.doc().container_id(&pointer).unwrap();
            tx.move_to_trash(&card).unwrap();
        }
        3 => _ = tx.list(column).remove(index),
        4 => tx.list(column).map(index).unwrap().put("points", dice.below(100) as i64),
        _ => edit_text(&mut tx.list(column).map(index).unwrap().text("notes"), dice),
    }
}

fn edit(tx: &mut Tx<'_>, dice: &mut Dice) {
    match dice.below(20) {
        0..=5 => edit_text(&mut tx.text("note"), dice),
        6..=13 => edit_cards(tx, dice),
        14 => tx.list("numbers").insert_all(dice.below(9), 0..3),
        15 => _ = tx.list("numbers").move_to(dice.below(9), dice.below(9)),
        16 => _ = tx.list("numbers").remove(dice.below(9)),
        17 => match tx.doc().trash().first() {
            Some(card) if dice.below(2) == 0 => _ = tx.restore_from_trash(&card.id),
            Some(card) => _ = tx.delete_from_trash(&card.id),
            None => tx.counter("visits").add(1),
        },
        _ => tx.map("status").put(WORDS[dice.below(3)], dice.below(100) as i64),
    }
}

/// Makes the edits of a seed. Their times grow with the document, so that equal documents get equal edits.
fn work(doc: &mut Doc, seed: u64, edits: usize) {
    let mut dice = Dice(seed);
    for _ in 0..edits {
        doc.transact(now(doc), |tx| edit(tx, &mut dice));
    }
}

fn now(doc: &Doc) -> u64 {
    1_000 * doc.version().total()
}

/// Odd seeds have a declared trash. The padding makes the file compact in release builds too.
fn board(seed: u64) -> Doc {
    let mut board = doc(0);
    board.transact(0, |tx| {
        if seed % 2 == 1 {
            tx.declare();
        }
        tx.text("padding").insert(0, &"-".repeat(1_024));
        tx.text("note").insert(0, "a nöte that lives 👋 long");
        for column in COLUMNS {
            tx.create_list(column);
        }
    });
    work(&mut board, seed, 40);
    board
}

fn reloaded(original: &Doc, author: usize) -> Doc {
    let file = original.save_quickly();
    assert_eq!(file[FORMAT], COMPACT);
    Doc::load(&file, id(author)).unwrap()
}

fn restored(original: &Doc, author: usize) -> Doc {
    let mut copy = doc(author);
    copy.apply_stored(&original.compact_delta(true)).unwrap();
    copy
}

fn cursors(doc: &Doc, index: usize) -> Vec<Cursor> {
    let pointers = ["/note", "/numbers", "/todo", "/done/0/notes"];
    let beside = |pointer| [Side::Before, Side::After].map(|side| doc.cursor(pointer, index, side));
    pointers.into_iter().flat_map(beside).flatten().collect()
}

/// A document that is reloaded, its model, and the replicas that they hear from.
struct Trial {
    lazy: Doc,
    model: Doc,
    /// Is up to date at the start of each round.
    peer: Doc,
    /// Stays away for many rounds.
    absent: Doc,
    versions: Vec<VersionVector>,
    cursors: Vec<Cursor>,
}

impl Trial {
    fn run(seed: u64, mut each_round: impl FnMut(&mut Trial, &mut Dice)) {
        let mut model = board(seed);
        if seed % 3 == 2 {
            model.keep_history();
        }
        let [lazy, peer, absent] = [1, 2, 3].map(|author| model.fork(id(author)));
        let mut trial = Trial { lazy, model, peer, absent, versions: Vec::new(), cursors: Vec::new() };
        let mut dice = Dice(seed);
        for round in 0..20 {
            println!("seed {seed}, round {round}");
            // New writers sort among the earlier ones, as random ids do.
            let author = 10 + round * 37 % 101;
            let reload = [reloaded, restored][dice.below(2)];
            trial.lazy = reload(&trial.lazy, author);
            // After loading a shallow file, the first edit would look for tombstones to expire.
            trial.lazy.expire_tombstones();
            pull(&mut trial.model, &trial.lazy);
            trial.model.set_author(id(author));
            each_round(&mut trial, &mut dice);
            trial.check_present(dice.below(12));
            pull(&mut trial.peer, &trial.model);
        }
        let checked = Doc::load_untrusted(&trial.lazy.save_quickly(), id(4)).unwrap();
        assert!(checked.save_without_blocks() == trial.model.save_without_blocks());
        trial.check_past();
    }

    /// Does the same to both documents, and compares the messages that result.
    fn both(&mut self, action: impl Fn(&mut Doc)) {
        let before = self.model.version().clone();
        action(&mut self.model);
        action(&mut self.lazy);
        assert_eq!(self.lazy.delta_since(&before), self.model.delta_since(&before));
    }

    /// Also compares the patches for every other seed, because edits without a subscriber take other paths.
    fn watch(&mut self, seed: u64, action: impl Fn(&mut Doc)) {
        if seed % 2 == 1 {
            return self.both(action);
        }
        let watchers = [&mut self.lazy, &mut self.model].map(|doc| {
            let (sender, changes) = channel();
            (changes, doc.subscribe(move |change| sender.send(change.clone()).unwrap()))
        });
        self.both(action);
        let [lazy, model] = watchers.map(|(changes, _)| Vec::from_iter(changes.try_iter()));
        assert_eq!(lazy, model);
    }

    /// Local edits, and deltas that follow all that the documents have.
    fn take_turns(&mut self, dice: &mut Dice) {
        for _ in 0..dice.below(5) {
            let seed = dice.below(1 << 30) as u64;
            if dice.below(3) == 0 {
                pull(&mut self.peer, &self.model);
                self.hear_from_peer(seed);
            } else {
                self.watch(seed, |doc| work(doc, seed, 3));
            }
        }
    }

    fn hear_from_peer(&mut self, seed: u64) {
        work(&mut self.peer, seed, 4);
        let delta = self.peer.delta_since(self.model.version());
        self.watch(seed, |doc| _ = doc.apply(&delta).unwrap());
    }

    fn hear_from_absent(&mut self, seed: u64) {
        work(&mut self.absent, seed, 8);
        let delta = self.absent.delta_since(self.model.version());
        self.watch(seed, |doc| _ = doc.apply(&delta).unwrap());
        pull(&mut self.absent, &self.lazy);
        assert_eq!(self.absent.value(), self.model.value());
    }

    fn undo(&mut self, seed: u64) {
        self.watch(seed, |doc| {
            let mut undo = UndoManager::new(doc, UndoOptions::default());
            work(doc, seed, 4);
            for step in [UndoManager::undo, UndoManager::undo, UndoManager::redo] {
                let now = now(doc);
                step(&mut undo, doc, now);
            }
        });
    }

    fn roll_back(&mut self, seed: u64) {
        self.watch(seed, |doc| {
            _ = doc.try_transact(now(doc), |tx| {
                edit(tx, &mut Dice(seed));
                Err::<(), _>("rolled back")
            });
        });
    }

    fn collect(&mut self) {
        pull(&mut self.peer, &self.model);
        pull(&mut self.absent, &self.model);
        let stable = self.model.version().clone();
        self.both(|doc| doc.collect_garbage(&stable));
        // The next edit would do this, but no file says that it is due.
        self.both(Doc::expire_tombstones);
    }

    fn erase(&mut self) {
        let before = self.peer.version();
        assert_eq!(self.lazy.erase_deleted(before), self.model.erase_deleted(before));
    }

    fn check_present(&mut self, index: usize) {
        assert_eq!(self.lazy.version(), self.model.version());
        assert_eq!(self.lazy.rich_value(), self.model.rich_value());
        assert_eq!(self.lazy.trash(), self.model.trash());
        let made = cursors(&self.model, index);
        assert_eq!(cursors(&self.lazy, index), made);
        for cursor in &made {
            assert_eq!(self.lazy.position(cursor), self.model.position(cursor));
        }
        assert_eq!(self.lazy.damage(), None);
        self.cursors.extend(made);
        self.versions.push(self.model.version().clone());
    }

    fn check_old_cursors(&self) {
        for cursor in &self.cursors {
            assert_eq!(self.lazy.position(cursor), self.model.position(cursor));
        }
    }

    fn check_old_versions(&self) {
        let docs = [&self.lazy, &self.model];
        for version in self.versions.iter().rev().step_by(7) {
            assert_eq!(self.lazy.delta_since(version), self.model.delta_since(version));
            let [lazy, model] = docs.map(|doc| doc.text("note").map(|note| note.at(version)));
            assert_eq!(lazy, model);
            let [lazy, model] = docs.map(|doc| doc.at(version).map(|past| past.value()));
            assert_eq!(lazy, model);
        }
    }

    fn check_past(&self) {
        assert_eq!(self.lazy.conflicts(), self.model.conflicts());
        self.check_old_cursors();
        self.check_old_versions();
        assert!(self.lazy.save_without_blocks() == self.model.save_without_blocks());
        assert!(whole(&self.lazy) == whole(&self.model));
        assert_eq!(self.lazy.damage(), None);
    }
}

#[test]
fn a_past_that_is_only_appended_to_stays_complete() {
    for seed in seeds() {
        Trial::run(seed, Trial::take_turns);
    }
}

#[test]
fn the_past_opens_between_any_edits() {
    for seed in seeds() {
        Trial::run(seed, |trial, dice| {
            trial.take_turns(dice);
            let seed = dice.below(1 << 30) as u64;
            match dice.below(18) {
                0 | 1 => trial.hear_from_peer(seed),
                2 | 3 => trial.hear_from_absent(seed),
                4 => trial.undo(seed),
                5 => trial.roll_back(seed),
                6 => trial.check_old_cursors(),
                7 => trial.check_old_versions(),
                8 => trial.check_past(),
                // An app that saves goes on with the same document.
                9 => drop(trial.lazy.save_quickly()),
                _ => {}
            }
            trial.take_turns(dice);
        });
    }
}

/// The file does not say on which side of its old neighbours a new character hangs.
#[test]
fn insertions_at_one_place_have_the_order_of_the_whole_text() {
    for seed in 0..20 * seeds().end {
        let mut dice = Dice(seed);
        let mut model = doc(1);
        model.transact(0, |tx| tx.text("body").insert(0, &"x".repeat(5_000)));
        // Typing backwards and forwards near the start gives those characters both kinds of parent.
        for _ in 0..20 {
            let at = dice.below(6);
            model.transact(0, |tx| tx.text("body").replace(at..at + dice.below(2), "ab"));
        }
        let mut loaded = restored(&model, 6);
        let mut writers = [2, 3, 4, 5].map(|author| model.fork(id(author)));
        for letter in ('A'..='Z').map(String::from) {
            let writer = &mut writers[dice.below(4)];
            if dice.below(3) == 0 {
                pull(writer, &model);
            }
            writer.transact(1, |tx| {
                let mut text = tx.text("body");
                let at = if dice.below(4) == 0 { text.len() - dice.below(2) } else { dice.below(4) };
                text.insert(at, &letter.repeat(1 + dice.below(2)));
            });
            pull(&mut model, writer);
            pull(&mut loaded, writer);
            assert_eq!(loaded.value(), model.value(), "seed {seed}");
            if dice.below(12) == 0 {
                loaded = restored(&loaded, 6);
            }
        }
        let nothing = VersionVector::new();
        assert!(restored(&loaded, 6).delta_since(&nothing) == model.delta_since(&nothing), "seed {seed}");
    }
}

#[test]
fn erasure_and_collection_reach_a_closed_past() {
    for seed in seeds() {
        Trial::run(seed, |trial, dice| {
            trial.take_turns(dice);
            match dice.below(12) {
                0 | 1 => trial.erase(),
                2 => trial.collect(),
                3 => trial.hear_from_absent(dice.below(1 << 30) as u64),
                4 => trial.check_past(),
                _ => {}
            }
        });
    }
}

#[test]
fn equal_documents_save_equal_bytes_however_they_were_loaded() {
    let mut model = board(1);
    model.transact(now(&model), |tx| tx.text("note").insert(0, &"wörd ".repeat(3_300)));
    let ways: [fn(&Doc, usize) -> Doc; 5] = [
        reloaded,
        restored,
        |doc, author| Doc::load(&doc.save(), id(author)).unwrap(),
        |doc, author| Doc::load(&doc.save_without_blocks(), id(author)).unwrap(),
        |doc, author| Doc::load_untrusted(&doc.save_quickly(), id(author)).unwrap(),
    ];
    let mut copies = ways.map(|_| model.clone());
    let mut peer = model.fork(id(6));
    work(&mut peer, 6, 20);
    for author in [7, 3, 9, 5] {
        model.set_author(id(author));
        work(&mut model, author as u64, 20);
        for (copy, reload) in copies.iter_mut().zip(ways) {
            *copy = reload(copy, author);
            work(copy, author as u64, 20);
        }
    }
    let expected = model.save();
    assert_eq!(expected[FORMAT], COMPACT);
    for (way, copy) in copies.iter().enumerate() {
        assert!(reloaded(copy, 1).save() == expected, "way {way}, without a later edit");
        assert!(copy.save() == expected, "way {way}");
    }

    // These two get the same events in different orders.
    let mut copy = reloaded(&model, 1);
    pull(&mut copy, &peer);
    pull(&mut peer, &model);
    assert!(copy.save() == peer.save());
}

#[test]
fn a_status_that_is_overwritten_stays_small() {
    let mut status = doc(1);
    for n in 0..100_000 {
        status.transact(n * 1_000, |tx| {
            for field in ["load", "memory", "uptime"] {
                tx.put(field, n as i64);
            }
        });
    }
    for file in [status.save_quickly(), status.save()] {
        assert!(file.len() < 20_000, "{} bytes", file.len());
        assert_eq!(Doc::load_untrusted(&file, id(2)).unwrap().value(), status.value());
    }
}

#[test]
fn erased_text_is_not_copied_with_the_past() {
    // A search would miss compressed text, so this compares the files of two different secrets.
    let [first, second] = ["password", "12345678"].map(|secret| {
        let mut doc = board(0);
        doc.transact(now(&doc), |tx| {
            tx.text("diary").insert(0, &format!("{secret} kept"));
            tx.list("drafts").push_map().text("notes").insert(0, secret);
        });
        let typed = doc.version().clone();
        doc = reloaded(&doc, 1);
        doc.transact(now(&doc), |tx| {
            tx.text("diary").delete(0..8);
            tx.list("drafts").delete(0);
        });
        doc = reloaded(&doc, 2);
        let diary = |doc: &Doc| reloaded(doc, 3).text("diary").unwrap().at(&typed).unwrap();
        assert!(diary(&doc).contains(secret));

        doc.erase_deleted(&doc.version().clone());
        assert!(!diary(&doc).contains(secret));
        assert_eq!(text_at(&doc, "diary"), " kept");
        doc
    });
    assert!(first.save_quickly() == second.save_quickly());
    assert!(first.compact_delta(true) == second.compact_delta(true));
}

/// Changes a byte of a file, and corrects its checksum.
fn forge(file: &[u8], dice: &mut Dice) -> Vec<u8> {
    let mut content = file[FORMAT + 1..file.len() - 4].to_vec();
    let at = dice.below(content.len());
    match dice.below(4) {
        0 => content[at] = [0, 0x7f, 0xff][dice.below(3)],
        _ => content[at] ^= 1 << dice.below(8),
    }
    seal(b"CRDT", file[FORMAT], &content)
}

/// Unlike `edit`, this assumes nothing about the content.
fn edit_blindly(tx: &mut Tx<'_>, dice: &mut Dice) {
    edit_text(&mut tx.text("note"), dice);
    if let Some(mut card) = tx.list("todo").map(dice.below(3)) {
        card.put("points", 1);
        edit_text(&mut card.text("notes"), dice);
    }
    _ = tx.move_value("/todo/0", "/done/-");
    tx.list("done").delete(0);
    tx.list("numbers").move_to(0, 2);
}

#[test]
fn a_forged_file_is_refused_or_harmless() {
    let mut accepted = 0;
    for seed in seeds() {
        let mut original = board(seed);
        let old_cursors = cursors(&original, 1);
        let mut late = original.fork(id(1));
        work(&mut late, seed + 1, 10);
        for author in [3, 2] {
            original = reloaded(&original, author);
            work(&mut original, author as u64, 10);
        }
        let file = original.save_quickly();
        let mut next = original.fork(id(4));
        work(&mut next, seed + 2, 10);
        let deltas = [next, late].map(|peer| peer.delta_since(original.version()));

        let mut dice = Dice(seed);
        for round in 0..40 {
            println!("seed {seed}, round {round}");
            let forged = forge(&file, &mut dice);
            // Checking replaces the directories and layouts, so it either fails or leaves no damage.
            if let Ok(checked) = Doc::load_untrusted(&forged, id(5)) {
                assert_eq!(reloaded(&checked, 6).rich_value(), checked.rich_value());
                assert_eq!(checked.damage(), None);
            }
            let Ok(mut loaded) = Doc::load(&forged, id(5)) else { continue };
            accepted += 1;
            // Each kind of use is sometimes the first to meet the damage.
            for step in round..round + 9 {
                match step % 9 {
                    0 => _ = loaded.rich_value(),
                    1 => _ = loaded.apply(&deltas[0]),
                    2 => loaded.transact(1, |tx| edit_blindly(tx, &mut dice)),
                    3 => _ = Doc::load(&loaded.save_quickly(), id(6)).map(|copy| copy.value()),
                    4 => _ = loaded.apply(&deltas[1]),
                    5 => _ = old_cursors.iter().filter_map(|cursor| loaded.position(cursor)).count(),
                    6 => _ = loaded.conflicts(),
                    7 => _ = doc(6).merge(&loaded),
                    _ => _ = [loaded.save(), loaded.save_without_blocks(), loaded.save_shallow()],
                }
            }
            if loaded.damage().is_some() {
                assert!(doc(6).apply(&whole(&loaded)).is_err());
            }
        }
    }
    assert!(accepted > 0);
}
