//! The law of text fields, with moves, the trash, undo, forms, initial content and serde defaults on.
//!
//! Each letter is typed only once in a run, so the oracle needs only strings and sets:
//!
//! 1. A box that applies its own keys and the reported changes shows the field's text, and after the changes that of the document.
//! 2. A caret stays after the letter that it follows, if that is still there.
//! 3. In the end, a text has each letter that was typed into it once, except those that a user has seen and deleted.
//! 4. Any two letters are in the order in which their typists saw them.
//!
//! An undo deletes and restores letters that the oracle does not know, so runs with undo leave out the last two.

use std::collections::BTreeSet;

use super::*;

/// The id of each text's card, its path, and its first content. An older release writes the card `c`, which shows defaults.
const TEXTS: [(&str, &str, &str); 6] = [
    ("", "/body", "123"),
    ("a", "/notes", "456"),
    ("b", "/notes", ""),
    ("c", "/hint", "789"),
    ("c", "/review/summary", "+-*"),
    ("c", "/review/advice", ""),
];
const UNITS: [Unit; 3] = [Unit::Chars, Unit::Utf8, Unit::Utf16];

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Board {
    body: String,
    todo: Vec<Card>,
    done: Vec<Card>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Card {
    id: String,
    notes: String,
    #[serde(default = "hint")]
    hint: String,
    #[serde(default = "review")]
    review: Review,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default = "review")]
struct Review {
    summary: String,
    advice: String,
    stars: u8,
}

fn hint() -> String {
    "789".into()
}

fn review() -> Review {
    Review { summary: "+-*".into(), advice: String::new(), stars: 3 }
}

fn options() -> OpenOptions<Board> {
    let card =
        |id: &str, notes: &str| Card { id: id.into(), notes: notes.into(), hint: hint(), review: review() };
    let initial = Board { body: "123".into(), todo: vec![card("a", "456"), card("b", "")], done: Vec::new() };
    let mut shape = Shape::new().text("/body");
    for path in ["notes", "hint", "review/summary", "review/advice"] {
        shape = shape.text(&format!("/*/*/{path}"));
    }
    OpenOptions::new(initial).shape(shape).undo(joined_steps())
}

/// Adds the card `c` as an older release does, and before it one that this release cannot read.
fn add_old_cards(board: &Handle<Board>) {
    let add = |tx: &mut crdt::doc::Tx<'_>| {
        tx.put_value("/todo/-", &json!({"id": "unfit", "notes": 7})).unwrap();
        tx.put_value("/todo/-", &json!({"id": "c", "notes": ""})).unwrap();
    };
    board.without_undo().now().edit(|doc, now| doc.transact(now, add)).unwrap();
}

struct TextBox {
    field: TextField,
    unit: Unit,
    letters: Vec<char>,
}

impl TextBox {
    fn offset(&self, position: usize) -> usize {
        let width = |letter: &char| match self.unit {
            Unit::Utf8 => letter.len_utf8(),
            Unit::Utf16 => letter.len_utf16(),
            _ => 1,
        };
        self.letters[..position].iter().map(width).sum()
    }

    fn position(&self, offset: usize) -> usize {
        (0..=self.letters.len()).find(|position| self.offset(*position) == offset).unwrap()
    }

    fn before_caret(&self) -> Option<char> {
        self.letters[..self.position(self.field.selection().head)].last().copied()
    }

    fn take_changes(&mut self, stored: Option<String>, keeps_caret: bool) {
        let followed = self.before_caret();
        let Ok(changes) = self.field.take_changes() else { return assert_eq!(stored, None) };
        for TextChange { range, text } in changes {
            self.letters.splice(self.position(range.start)..self.position(range.end), text.chars());
        }
        assert_eq!(String::from_iter(&self.letters), self.field.text());
        assert_eq!(Some(self.field.text()), stored.as_deref());
        if keeps_caret && followed.is_none_or(|letter| self.letters.contains(&letter)) {
            assert_eq!(self.before_caret(), followed);
        }
        let head = self.field.selection().head;
        let cursor = self.field.cursor(head).unwrap();
        assert!(cursor.is_empty() || self.field.position(&cursor) == Some(head));
    }
}

fn stored(board: &Handle<Board>, (id, path, _): (&str, &str, &str)) -> Option<String> {
    let board = board.get().unwrap();
    if id.is_empty() {
        return Some(board.body.clone());
    }
    let card = board.todo.iter().chain(&board.done).find(|card| card.id == id)?;
    Some(json!(card).pointer(path).unwrap().as_str().unwrap().to_owned())
}

/// Drags a card to the top of a column, as a form does.
fn drag(board: &Handle<Board>, id: &str, is_done: bool) {
    let shown = board.get().unwrap();
    let mut edited = Board::clone(&shown);
    let dragged = Vec::from_iter(shown.todo.iter().chain(&shown.done).filter(|card| card.id == id).cloned());
    edited.todo.retain(|card| card.id != id);
    edited.done.retain(|card| card.id != id);
    if is_done { &mut edited.done } else { &mut edited.todo }.splice(0..0, dragged);
    board.now().update_from(&shown, &edited).unwrap();
}

fn restore_all(board: &Handle<Board>) {
    let restore = |doc: &mut crdt::Doc, now| {
        for entry in doc.trash() {
            doc.transact(now, |tx| tx.restore_from_trash(&entry.id)).unwrap();
        }
    };
    board.now().edit(restore).unwrap();
}

async fn run(seed: u64) {
    let (mut random, has_undo) = (fastrand::Rng::with_seed(seed), seed.is_multiple_of(3));
    let mut alive = TEXTS.map(|(_, _, first)| BTreeSet::from_iter(first.chars()));
    let mut seen_orders: Vec<(usize, Vec<char>)> = Vec::new();
    let letters = ('a'..='z').chain('α'..='ω').chain('一'..'丠').chain('😀'..);
    let mut unused = Vec::from_iter(letters.take(600));
    random.shuffle(&mut unused);

    let mut users: Vec<(Client, _, _)> = Vec::new();
    for unit in UNITS {
        let client = Client::start(config(None, None)).await.unwrap();
        let board = client.open(&note(), options()).await.unwrap();
        match users.first() {
            Some((first, ..)) => deliver(first, &client).await,
            None => add_old_cards(&board),
        }
        let boxes = TEXTS.map(|(id, path, _)| {
            let field = if id.is_empty() { board.field(path) } else { board.record_field("id", id, path) };
            let field = field.unwrap().counting(unit);
            TextBox { letters: field.text().chars().collect(), field, unit }
        });
        users.push((client, board, boxes));
    }

    for _ in 0..180 {
        let (user, text) = (random.usize(..3), random.usize(..TEXTS.len()));
        let sender = users[random.usize(..3)].0.clone();
        let (client, board, boxes) = &mut users[user];
        let text_box = &mut boxes[text];
        match random.u8(..20) {
            0..=8 => {
                let start = random.usize(..=text_box.letters.len());
                let end = text_box.letters.len().min(start + random.usize(..6).saturating_sub(2));
                let typed = unused.split_off(unused.len() - random.usize(..=3));
                let range = text_box.offset(start)..text_box.offset(end);
                let before = text_box.letters.clone();
                let deleted = Vec::from_iter(text_box.letters.splice(start..end, typed.clone()));
                let written = if random.bool() {
                    text_box.field.replace(range, &String::from_iter(&typed))
                } else {
                    let caret = text_box.offset(start + typed.len());
                    text_box.field.set_text(&String::from_iter(&text_box.letters), caret)
                };
                if written.is_err() {
                    assert_eq!(stored(board, TEXTS[text]), None, "{written:?}");
                    text_box.letters = before;
                    continue;
                }
                assert_eq!(String::from_iter(&text_box.letters), text_box.field.text());
                alive[text].extend(typed);
                alive[text].retain(|letter| !deleted.contains(letter));
                seen_orders.push((text, text_box.letters.clone()));
            }
            9..=11 => text_box.take_changes(stored(board, TEXTS[text]), !has_undo),
            12..=15 => deliver(&sender, client).await,
            16 => drag(board, TEXTS[text].0, random.bool()),
            17 if random.bool() => restore_all(board),
            17 => _ = board.now().update(|board| Ok(board.done.pop())).unwrap(),
            18 if has_undo => _ = board.now().undo().unwrap(),
            19 if has_undo && random.bool() => _ = board.now().redo().unwrap(),
            _ => board.stop_capturing().unwrap(),
        }
    }

    for user in [1, 2] {
        deliver(&users[user].0, &users[0].0).await;
    }
    restore_all(&users[0].1);
    let (first, merged) = (users[0].0.clone(), users[0].1.clone());
    for (client, board, boxes) in &mut users {
        deliver(&first, client).await;
        assert_eq!(board.get().unwrap(), merged.get().unwrap());
        for (text, text_box) in TEXTS.into_iter().zip(boxes) {
            text_box.take_changes(stored(board, text), !has_undo);
        }
    }
    if has_undo {
        return;
    }
    let finals = TEXTS.map(|text| Vec::from_iter(stored(&merged, text).unwrap().chars()));
    for (letters, alive) in finals.iter().zip(&alive) {
        assert_eq!((&BTreeSet::from_iter(letters.iter().copied()), letters.len()), (alive, alive.len()));
    }
    for (text, seen) in seen_orders {
        let places = seen.iter().filter_map(|letter| finals[text].iter().position(|it| it == letter));
        assert!(places.is_sorted(), "{seen:?} became {:?}", finals[text]);
    }
}

#[tokio::test]
async fn every_key_lands_where_its_typist_put_it() {
    let number = |name, default| std::env::var(name).map_or(default, |value| value.parse().unwrap());
    let first: u64 = number("FIRST_SEED", 0);
    for seed in first..first + number("SEEDS", 60) {
        assert!(tokio::spawn(run(seed)).await.is_ok(), "FIRST_SEED={seed} SEEDS=1 repeats this");
    }
}
