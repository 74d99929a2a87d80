//! Compares a board and a text that have been in use for a year, with Loro and yrs.
//!
//! It also compares an app's first download with one that has the deleted text. An argument sets another number of years.
//! `docs/benchmarks.md` describes the method.

use std::hint::black_box;
use std::time::Instant;

use serde_json::Value as Json;

const WRITERS_IN_YEAR: usize = 1_000;
const CARDS: usize = 100;
const TEXT_LEN: usize = 20_000;
const RUNS: usize = 9;
const ROWS: [&str; 4] = ["file, KB", "open, ms", "open and edit, ms", "save, ms"];

fn main() {
    let years = std::env::args().nth(1).map_or(1, |years| years.parse().expect("a number of years"));
    let writers = years * WRITERS_IN_YEAR;
    println!("| After {writers} writers | `crdt` | Loro | yrs |\n|---|---:|---:|---:|");
    let lives =
        [("Board", board(writers, false)), ("Declared board", board(writers, true)), ("Text", text(writers))];
    for (name, visits) in &lives {
        let results = [run::<crdt::Doc>(visits), run::<loro::LoroDoc>(visits), run::<yrs::Doc>(visits)];
        for (_, content) in &results {
            assert!(*content == results[0].1, "the libraries end with different content");
        }
        for (row, title) in ROWS.iter().enumerate() {
            let figures = results.each_ref().map(|(figures, _)| figures[row]);
            let best = figures.into_iter().fold(f64::INFINITY, f64::min);
            println!("| {name}: {title} | {} |", figures.map(|figure| cell(figure, best)).join(" | "));
        }
    }
    println!("\n| First download, over one with the deleted text | bytes | time |\n|---|---:|---:|");
    for (name, visits) in &lives {
        let [bytes, time] = download::ratios(&aged::<crdt::Doc>(visits, &mut Dice(1)));
        println!("| {name} | {bytes:.2} | {time:.2} |");
    }
}

fn aged<R: Replica>(visits: &[Vec<Edit>], ids: &mut Dice) -> R {
    let mut old = R::empty();
    for (visit, edits) in visits.iter().enumerate() {
        old.visit(ids, visit, edits);
    }
    old
}

fn cell(figure: f64, best: f64) -> String {
    let decimals = usize::from(figure < 10.0) + usize::from(figure < 1.0);
    let bold = if figure == best { "**" } else { "" };
    format!("{bold}{figure:.decimals$}{bold}")
}

/// Returns the figures of the [`ROWS`], and the final content. The last visit is the edit that is measured.
fn run<R: Replica>(visits: &[Vec<Edit>]) -> ([f64; 4], Json) {
    let (last, earlier) = visits.split_last().unwrap();
    let mut ids = Dice(1);
    let file = aged::<R>(earlier, &mut ids).file();

    let mut saved = Vec::new();
    let mut runs = [(); RUNS].map(|()| {
        let start = Instant::now();
        let mut replica = R::open(&file, &mut ids);
        let _content = black_box(replica.read());
        let opened = start.elapsed();
        black_box(replica.send(earlier.len(), &last[0]));
        let edited = start.elapsed();
        saved = replica.file();
        [opened, edited, start.elapsed() - edited]
    });
    let [open, edit, save] = [0, 1, 2].map(|step| {
        runs.sort_by_key(|run| run[step]);
        runs[RUNS / 2][step].as_secs_f64() * 1e3
    });
    let content = R::json(R::open(&saved, &mut ids).read());
    ([file.len() as f64 / 1e3, open, edit, save], content)
}

/// SplitMix64.
struct Dice(u64);

impl Dice {
    fn roll(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn below(&mut self, n: usize) -> usize {
        (self.roll() % n as u64) as usize
    }

    /// Draws from 1,000 words, so that the text can be compressed.
    fn words(&mut self, count: usize) -> String {
        let mut text = String::new();
        for _ in 0..count {
            let mut letters = Dice(self.roll() % 1_000);
            for _ in 0..2 + letters.below(6) {
                text.push(char::from(b'a' + letters.below(26) as u8));
            }
            text.push(' ');
        }
        text
    }

    /// Replaces up to `most` characters by two words, and updates the length.
    fn splice(&mut self, len: &mut usize, at: usize, most: usize) -> Splice {
        let deleted = self.below(most + 1).min(*len - at);
        let text = self.words(2);
        *len = *len - deleted + text.len();
        Splice { at, deleted, text }
    }
}

struct Splice {
    at: usize,
    deleted: usize,
    text: String,
}

/// yrs cannot move an element, so it finds a card by its key and sorts by its rank. The others use the index.
enum Edit {
    Add { index: usize, key: usize, rank: u32, title: String, notes: String },
    Move { index: usize, key: usize, rank: u32, to: usize },
    Assign { index: usize, key: usize, owner: String },
    Reword { index: usize, key: usize, splice: Splice },
    Delete { index: usize, key: usize, is_declared: bool },
    Type(Splice),
}

struct Card {
    key: usize,
    rank: u32,
    notes_len: usize,
}

/// Invents the edits of a board.
struct Board {
    dice: Dice,
    cards: Vec<Card>,
    /// Whether deleted cards go to the trash, which only `crdt` has.
    is_declared: bool,
}

impl Board {
    /// Gives a card an unused rank. Returns its index and that rank.
    fn place(&mut self, key: usize, notes_len: usize) -> (usize, u32) {
        loop {
            let rank = self.dice.below(1 << 20) as u32;
            if let Err(index) = self.cards.binary_search_by_key(&rank, |card| card.rank) {
                self.cards.insert(index, Card { key, rank, notes_len });
                return (index, rank);
            }
        }
    }

    fn add(&mut self, key: usize) -> Edit {
        let notes = self.dice.words(12);
        let (index, rank) = self.place(key, notes.len());
        Edit::Add { index, key, rank, title: self.dice.words(4), notes }
    }

    fn drag(&mut self) -> Edit {
        let index = self.dice.below(CARDS);
        let Card { key, notes_len, .. } = self.cards.remove(index);
        let (to, rank) = self.place(key, notes_len);
        Edit::Move { index, key, rank, to }
    }

    fn assign(&mut self) -> Edit {
        let index = self.dice.below(CARDS);
        Edit::Assign { index, key: self.cards[index].key, owner: self.dice.words(1) }
    }

    fn reword(&mut self) -> Edit {
        let index = self.dice.below(CARDS);
        let card = &mut self.cards[index];
        let at = self.dice.below(card.notes_len);
        Edit::Reword { index, key: card.key, splice: self.dice.splice(&mut card.notes_len, at, 16) }
    }

    fn delete(&mut self) -> Edit {
        let index = self.dice.below(CARDS);
        Edit::Delete { index, key: self.cards.remove(index).key, is_declared: self.is_declared }
    }
}

fn board(writers: usize, is_declared: bool) -> Vec<Vec<Edit>> {
    let mut board = Board { dice: Dice(2), cards: Vec::new(), is_declared };
    let mut visits = vec![Vec::from_iter((0..CARDS).map(|key| board.add(key)))];
    for writer in 0..writers {
        let mut edits = vec![board.delete(), board.add(CARDS + writer)];
        for _ in 0..6 {
            edits.extend([board.drag(), board.assign(), board.reword()]);
        }
        visits.push(edits);
    }
    visits.push(vec![board.drag()]);
    visits
}

fn text(writers: usize) -> Vec<Vec<Edit>> {
    let mut dice = Dice(3);
    let draft = dice.words(TEXT_LEN / 6);
    let mut len = draft.len();
    let mut visits = vec![vec![Edit::Type(Splice { at: 0, deleted: 0, text: draft })]];
    for _ in 0..writers {
        let passage = dice.below(len - 1_000);
        let most = if len > TEXT_LEN { 30 } else { 14 };
        let mut edits = Vec::new();
        for _ in 0..20 {
            let at = passage + dice.below(400);
            edits.push(Edit::Type(dice.splice(&mut len, at, most)));
        }
        visits.push(edits);
    }
    visits.push(vec![Edit::Type(Splice { at: len / 2, deleted: 0, text: "x".into() })]);
    visits
}

trait Replica {
    type Content;

    fn empty() -> Self;
    fn open(file: &[u8], ids: &mut Dice) -> Self;
    /// Makes edits as a new writer.
    fn visit(&mut self, ids: &mut Dice, visit: usize, edits: &[Edit]);
    /// Makes an edit, and returns its message.
    fn send(&mut self, visit: usize, edit: &Edit) -> Vec<u8>;
    fn read(&self) -> Self::Content;
    fn file(&self) -> Vec<u8>;
    /// The cards in their order, and the text.
    fn json(content: Self::Content) -> Json;
}

mod with_crdt {
    use crdt::doc::{Shape, TextMut, Tx, Value};
    use crdt::{Doc, ReplicaId, Replicated};
    use serde_json::json;

    use super::{Dice, Edit, Json, Replica, Splice, WRITERS_IN_YEAR};

    const VISIT_MS: u64 = 365 * 86_400_000 / WRITERS_IN_YEAR as u64;

    fn author(ids: &mut Dice) -> ReplicaId {
        ReplicaId::from_u128((u128::from(ids.roll()) << 64) | u128::from(ids.roll()))
    }

    fn now(visit: usize, second: usize) -> u64 {
        1_700_000_000_000 + visit as u64 * VISIT_MS + second as u64 * 1_000
    }

    fn type_in(mut target: TextMut<'_>, Splice { at, deleted, text }: &Splice) {
        target.delete(*at..at + deleted);
        target.insert(*at, text);
    }

    fn make(tx: &mut Tx<'_>, edit: &Edit) {
        match edit {
            Edit::Add { index, title, notes, .. } => {
                let mut cards = tx.list("cards");
                let mut card = cards.insert_map(*index);
                card.put("title", title.as_str());
                card.text("notes").insert(0, notes);
            }
            Edit::Move { index, to, .. } => _ = tx.list("cards").move_to(*index, *to),
            Edit::Assign { index, owner, .. } => {
                tx.list("cards").map(*index).unwrap().put("owner", owner.as_str())
            }
            Edit::Reword { index, splice, .. } => {
                type_in(tx.list("cards").map(*index).unwrap().text("notes"), splice)
            }
            Edit::Delete { index, is_declared: true, .. } => {
                tx.delete_value_with(&format!("/cards/{index}"), &Shape::new().declared()).unwrap()
            }
            Edit::Delete { index, .. } => _ = tx.list("cards").delete(*index),
            Edit::Type(splice) => type_in(tx.text("text"), splice),
        }
    }

    impl Replica for Doc {
        type Content = Value;

        fn empty() -> Self {
            Doc::new(ReplicaId::from_u128(1))
        }

        fn open(file: &[u8], ids: &mut Dice) -> Self {
            Doc::load(file, author(ids)).unwrap()
        }

        fn visit(&mut self, ids: &mut Dice, visit: usize, edits: &[Edit]) {
            self.set_author(author(ids));
            for (second, edit) in edits.iter().enumerate() {
                self.transact(now(visit, second), |tx| make(tx, edit));
            }
        }

        fn send(&mut self, visit: usize, edit: &Edit) -> Vec<u8> {
            let before = self.version().clone();
            self.transact(now(visit, 0), |tx| make(tx, edit));
            self.delta_since(&before).to_bytes()
        }

        fn read(&self) -> Value {
            self.value()
        }

        fn file(&self) -> Vec<u8> {
            self.save_quickly()
        }

        fn json(content: Value) -> Json {
            let all: Json = serde_json::from_str(&content.to_string()).unwrap();
            let cards = all["cards"].as_array().cloned().unwrap_or_default();
            json!([cards, all["text"].as_str().unwrap_or_default()])
        }
    }
}

/// A daemon loads the document from its store and encodes it, and an app decodes that, reads all content and saves it.
mod download {
    use std::hint::black_box;
    use std::time::Instant;

    use crdt::{Delta, Doc, ReplicaId, Replicated};

    use super::RUNS;

    fn open(bytes: &[u8]) -> Doc {
        let mut doc = Doc::new(ReplicaId::from_u128(1));
        doc.apply_stored(&Delta::from_bytes(bytes).unwrap()).unwrap();
        doc
    }

    fn receive(delta: &Delta) -> usize {
        let bytes = delta.to_bytes();
        let doc = open(&bytes);
        black_box((doc.value(), doc.save_quickly()));
        bytes.len()
    }

    // Callgrind finds these two by their names.
    #[inline(never)]
    fn whole(stored: &[u8]) -> usize {
        receive(&open(stored).compact_delta(true))
    }

    #[inline(never)]
    fn concealed(stored: &[u8]) -> usize {
        receive(&open(stored).concealed_compact_delta().unwrap())
    }

    /// The bytes and the time without the deleted text, over those with it.
    pub(super) fn ratios(doc: &Doc) -> [f64; 2] {
        let stored = doc.compact_delta(true).to_bytes();
        let [whole, concealed] = [whole, concealed].map(|download| {
            let mut runs = [(); RUNS].map(|()| {
                let start = Instant::now();
                let bytes = download(&stored);
                (start.elapsed(), bytes)
            });
            runs.sort();
            runs[RUNS / 2]
        });
        [concealed.1 as f64 / whole.1 as f64, concealed.0.div_duration_f64(whole.0)]
    }
}

mod with_loro {
    use std::sync::mpsc::channel;

    use loro::{ExportMode, LoroDoc, LoroMap, LoroResult, LoroText, LoroValue};

    use super::{Dice, Edit, Json, Replica, Splice};

    fn type_in(target: &LoroText, splice: &Splice) -> LoroResult<()> {
        target.delete(splice.at, splice.deleted)?;
        target.insert(splice.at, &splice.text)
    }

    fn make(doc: &LoroDoc, edit: &Edit) -> LoroResult<()> {
        let cards = doc.get_movable_list("cards");
        let card = |index: usize| cards.get(index).unwrap().into_container().unwrap().into_map().unwrap();
        match edit {
            Edit::Add { index, title, notes, .. } => {
                let card = cards.insert_container(*index, LoroMap::new())?;
                card.insert("title", title.as_str())?;
                card.insert_container("notes", LoroText::new())?.insert(0, notes)
            }
            Edit::Move { index, to, .. } => cards.mov(*index, *to),
            Edit::Assign { index, owner, .. } => card(*index).insert("owner", owner.as_str()),
            Edit::Reword { index, splice, .. } => {
                let notes = card(*index).get("notes").unwrap().into_container().unwrap();
                type_in(&notes.into_text().unwrap(), splice)
            }
            Edit::Delete { index, .. } => cards.delete(*index, 1),
            Edit::Type(splice) => type_in(&doc.get_text("text"), splice),
        }
    }

    impl Replica for LoroDoc {
        type Content = (LoroValue, String);

        fn empty() -> Self {
            LoroDoc::new()
        }

        fn open(file: &[u8], _: &mut Dice) -> Self {
            LoroDoc::from_snapshot(file).unwrap()
        }

        fn visit(&mut self, ids: &mut Dice, _: usize, edits: &[Edit]) {
            self.set_peer_id(ids.roll()).unwrap();
            for edit in edits {
                make(self, edit).unwrap();
            }
            self.commit();
        }

        fn send(&mut self, _: usize, edit: &Edit) -> Vec<u8> {
            let (sender, messages) = channel();
            let _subscription =
                self.subscribe_local_update(Box::new(move |update| sender.send(update.clone()).is_ok()));
            make(self, edit).unwrap();
            self.commit();
            messages.try_recv().expect("the measured edit must change something")
        }

        fn read(&self) -> Self::Content {
            (self.get_movable_list("cards").get_deep_value(), self.get_text("text").to_string())
        }

        fn file(&self) -> Vec<u8> {
            self.export(ExportMode::Snapshot).unwrap()
        }

        fn json(content: Self::Content) -> Json {
            serde_json::to_value(content).unwrap()
        }
    }
}

mod with_yrs {
    use serde_json::json;
    use yrs::types::ToJson;
    use yrs::updates::decoder::Decode;
    use yrs::{
        Any, ClientID, Doc, GetString, Map, MapPrelim, MapRef, Options, ReadTxn, StateVector, Text,
        TextPrelim, TextRef, Transact, TransactionMut, Update,
    };

    use super::{Dice, Edit, Json, Replica, Splice};

    fn client(ids: &mut Dice) -> Doc {
        Doc::with_options(Options::with_client_id(ClientID::new(ids.roll() >> 11)))
    }

    fn type_in(txn: &mut TransactionMut<'_>, target: &TextRef, splice: &Splice) {
        if splice.deleted > 0 {
            target.remove_range(txn, splice.at as u32, splice.deleted as u32);
        }
        target.insert(txn, splice.at as u32, &splice.text);
    }

    fn make<'a>(doc: &'a Doc, edits: &[Edit]) -> TransactionMut<'a> {
        let cards = doc.get_or_insert_map("cards");
        let text = doc.get_or_insert_text("text");
        let card = |txn: &TransactionMut<'_>, key: &usize| -> MapRef {
            cards.get(txn, &key.to_string()).unwrap().cast().unwrap()
        };
        let mut transaction = doc.transact_mut();
        let txn = &mut transaction;
        for edit in edits {
            match edit {
                Edit::Add { key, rank, title, notes, .. } => {
                    let card = cards.insert(txn, key.to_string(), MapPrelim::default());
                    card.insert(txn, "rank", i64::from(*rank));
                    card.insert(txn, "title", title.as_str());
                    card.insert(txn, "notes", TextPrelim::new(notes.as_str()));
                }
                Edit::Move { key, rank, .. } => _ = card(txn, key).insert(txn, "rank", i64::from(*rank)),
                Edit::Assign { key, owner, .. } => _ = card(txn, key).insert(txn, "owner", owner.as_str()),
                Edit::Reword { key, splice, .. } => {
                    let notes: TextRef = card(txn, key).get(txn, "notes").unwrap().cast().unwrap();
                    type_in(txn, &notes, splice);
                }
                Edit::Delete { key, .. } => _ = cards.remove(txn, &key.to_string()),
                Edit::Type(splice) => type_in(txn, &text, splice),
            }
        }
        transaction
    }

    impl Replica for Doc {
        type Content = (Any, String);

        fn empty() -> Self {
            Doc::new()
        }

        fn open(file: &[u8], ids: &mut Dice) -> Self {
            let doc = client(ids);
            doc.transact_mut().apply_update(Update::decode_v2(file).unwrap()).unwrap();
            doc
        }

        fn visit(&mut self, ids: &mut Dice, _: usize, edits: &[Edit]) {
            // Reloading for each writer would be slow. The id has no setter, but a subdocument gets its parent's.
            let parent = client(ids);
            let children = parent.get_or_insert_map("children");
            children.insert(&mut parent.transact_mut(), "child", self.clone());
            assert!(self.client_id() == parent.client_id());
            drop(make(self, edits));
            // The subdocument points into its parent without owning it.
            std::mem::forget(parent);
        }

        fn send(&mut self, _: usize, edit: &Edit) -> Vec<u8> {
            make(self, std::slice::from_ref(edit)).encode_update_v1()
        }

        fn read(&self) -> Self::Content {
            let cards = self.get_or_insert_map("cards");
            let text = self.get_or_insert_text("text");
            let txn = self.transact();
            (cards.to_json(&txn), text.get_string(&txn))
        }

        fn file(&self) -> Vec<u8> {
            self.transact().encode_state_as_update_v2(&StateVector::default())
        }

        fn json((cards, text): Self::Content) -> Json {
            let mut cards: Vec<Json> = json!(cards).as_object().unwrap().values().cloned().collect();
            cards.sort_by_key(|card| card["rank"].as_f64().unwrap() as u32);
            for card in &mut cards {
                card.as_object_mut().unwrap().remove("rank");
            }
            json!([cards, text])
        }
    }
}
