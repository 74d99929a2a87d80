//! The app whose edits the laws of intent are checked on: its two versions, and what its users do.

use std::collections::BTreeMap;

use crdt_doc::{Doc, Shape, Tx, ValueError};
use crdt_testkit::internal::Rng;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::places::{CREATOR, Places, unique_value};

/// A board keeps some cards in a list, and some in a map.
#[derive(Serialize, Deserialize)]
struct Board<Card> {
    list: Vec<Card>,
    map: BTreeMap<String, Card>,
}

#[derive(Serialize, Deserialize)]
struct OldCard {
    id: String,
    title: String,
    notes: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    comments: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct NewCard {
    id: String,
    title: String,
    notes: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    comments: Vec<String>,
    #[serde(default = "nobody")]
    assignee: String,
    due: Option<String>,
    #[serde(default)]
    labels: Vec<String>,
}

fn nobody() -> String {
    "nobody".into()
}

/// The types through which a user reads and writes the board.
#[derive(Clone, Copy)]
pub(super) enum App {
    Old,
    New,
    Json,
}

/// What a user does. Each variant but the first starts with the id of a card.
#[derive(Debug)]
pub(super) enum Action {
    None,
    Create(String, String),
    Delete(String),
    MoveToFront(String),
    Set(String, &'static str, String),
    Type(String, String),
    Push(String, &'static str, String),
    /// Removes the first of several entries of a list, and adds another one in the same write.
    Exchange(String, &'static str, String),
    Clear(String, &'static str),
}

impl Action {
    /// A random action on a board. `author` is unique to this step.
    pub(super) fn choose(random: &mut Rng, board: &Places, author: &str) -> Action {
        let cards = Vec::from_iter(board.cards());
        let kind = random.below(12);
        let Some(card) = cards.get(random.below(cards.len().max(1))).filter(|_| kind > 1) else {
            let card = format!("{}{author}", ["l", "m"][random.below(2)]);
            return Action::Create(card.clone(), unique_value(&card, author));
        };
        let (card, value) = ((*card).clone(), unique_value(card, author));
        let list = ["comments", "labels"][random.below(2)];
        match kind {
            2 => Action::Delete(card),
            3 => Action::MoveToFront(card),
            4..=6 => Action::Set(card, ["title", "assignee", "due"][random.below(3)], value),
            7 => Action::Type(card, value),
            8 | 9 => Action::Push(card, list, value),
            10 => Action::Exchange(card, list, value),
            _ => Action::Clear(card, list),
        }
    }

    /// The unique value that the action writes.
    pub(super) fn value(&self) -> Option<&str> {
        match self {
            Action::Create(_, value)
            | Action::Set(_, _, value)
            | Action::Type(_, value)
            | Action::Push(_, _, value)
            | Action::Exchange(_, _, value) => Some(value),
            Action::None | Action::Delete(_) | Action::MoveToFront(_) | Action::Clear(..) => None,
        }
    }

    fn apply(&self, board: &mut Board<Json>) {
        match self {
            Action::None => {}
            Action::Create(id, title) => {
                let card = json!({"id": id, "title": title, "notes": ""});
                if id.starts_with('l') {
                    board.list.insert(0, card)
                } else {
                    _ = board.map.insert(id.clone(), card)
                }
            }
            Action::Delete(id) => {
                board.list.retain(|card| card["id"] != *id);
                board.map.remove(id);
            }
            Action::MoveToFront(id) => board.list.sort_by_key(|card| card["id"] != *id),
            Action::Set(id, field, value) => board.edit(id, field, |old| *old = json!(value)),
            Action::Type(id, word) => {
                board.edit(id, "notes", |old| {
                    *old = json!(format!("{}{word} ", old.as_str().unwrap_or_default()))
                });
            }
            Action::Push(id, list, value) => board.edit(id, list, |old| *old = extended(old, 0, value)),
            Action::Exchange(id, list, value) => board.edit(id, list, |old| {
                // Exchanging the only entry would be an assignment to it, of which the later one wins.
                let removed = usize::from(old.get(1).is_some());
                *old = extended(old, removed, value);
            }),
            Action::Clear(id, list) => board.edit(id, list, |old| *old = json!([])),
        }
    }
}

/// A list without its first `skipped` entries, and with one more at its end.
fn extended(list: &Json, skipped: usize, entry: &str) -> Json {
    list.as_array().into_iter().flatten().skip(skipped).cloned().chain([json!(entry)]).collect()
}

impl Board<Json> {
    fn edit(&mut self, id: &str, field: &str, edit: impl FnOnce(&mut Json)) {
        if let Some(card) = self.list.iter_mut().chain(self.map.values_mut()).find(|card| card["id"] == id) {
            edit(&mut card[field]);
        }
    }
}

fn shape() -> Shape {
    Shape::new().text("/*/*/notes")
}

/// Writes the board that all users start from.
pub(super) fn create(tx: &mut Tx<'_>) -> Result<(), ValueError> {
    let card = |id: &str| {
        let value = unique_value(id, CREATOR);
        json!({"id": id, "title": value, "notes": format!("{value} "), "comments": [value]})
    };
    tx.reconcile_with("", &json!({"list": [card("l1"), card("l2")], "map": {"m1": card("m1")}}), &shape())
}

/// Reads a board with both versions of the app.
pub(super) fn read(doc: &Doc) -> Result<(), ValueError> {
    doc.hydrate::<Board<OldCard>>("").and(doc.hydrate::<Board<NewCard>>("")).map(drop)
}

impl App {
    pub(super) fn edit(self, tx: &mut Tx<'_>, action: &Action) -> Result<(), ValueError> {
        match self {
            App::Old => edit_as::<OldCard>(tx, action),
            App::New => edit_as::<NewCard>(tx, action),
            App::Json => edit_as::<Json>(tx, action),
        }
    }
}

/// Changes the board through a type of card. A field that the type does not have stays as it is.
fn edit_as<Card: Serialize + DeserializeOwned>(tx: &mut Tx<'_>, action: &Action) -> Result<(), ValueError> {
    tx.update_with("", &shape(), |board: &mut Board<Card>| {
        let mut as_json = convert(board)?;
        action.apply(&mut as_json);
        convert(&as_json).map(|changed| *board = changed)
    })?
}

fn convert<T: DeserializeOwned>(value: &impl Serialize) -> Result<T, ValueError> {
    serde_json::to_value(value).and_then(serde_json::from_value).map_err(serde::de::Error::custom)
}
