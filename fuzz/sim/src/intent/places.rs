//! [`Places`]: the content of a board as a flat table, in which the laws can compare replicas.

use std::collections::{BTreeMap, BTreeSet};

use crdt_doc::{Doc, Value};

/// The author in the values that the board starts with.
pub(super) const CREATOR: &str = "Z0";

/// A field of a card, an entry of one of its lists, or a word of its notes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Place {
    /// The id of the card.
    pub(super) card: String,
    field: String,
    /// The entry or word, which is its own value. It is empty for a plain field.
    entry: String,
}

/// The unique values of a board, by their places.
#[derive(Debug)]
pub(super) struct Places(BTreeMap<Place, String>);

/// A value that names its card, and the user and step that write it.
pub(super) fn unique_value(card: &str, author: &str) -> String {
    format!("{card}by{author}x")
}

fn card_and_author(value: &str) -> Option<(&str, &str)> {
    value.split_once("by")
}

pub(super) fn is_by(value: &str, user: char) -> bool {
    card_and_author(value).is_some_and(|(_, author)| author.starts_with(user))
}

impl Places {
    pub(super) fn of(doc: &Doc) -> Self {
        let mut places = Places(BTreeMap::new());
        if let Some(Value::List(cards)) = doc.get("/list") {
            for card in &cards {
                let id = card.as_map().and_then(|card| card.get("id")?.as_str());
                places.add_card(id.unwrap_or_default(), card);
            }
        }
        if let Some(Value::Map(cards)) = doc.get("/map") {
            cards.iter().for_each(|(id, card)| places.add_card(id, card));
        }
        places
    }

    fn add_card(&mut self, id: &str, card: &Value) {
        for (field, value) in card.as_map().into_iter().flatten() {
            let entries: Vec<&str> = match value.as_list() {
                Some(entries) => entries.iter().filter_map(Value::as_str).collect(),
                None => value.as_str().unwrap_or_default().split_whitespace().collect(),
            };
            let is_plain = value.as_list().is_none() && field != "notes";
            for value in entries.into_iter().filter(|value| card_and_author(value).is_some()) {
                let entry = if is_plain { String::new() } else { value.to_owned() };
                let mut place = Place { card: id.to_owned(), field: field.clone(), entry };
                // A second copy gets a place of its own, which no user has written.
                while self.0.contains_key(&place) {
                    place.entry.push('+');
                }
                self.0.insert(place, value.to_owned());
            }
        }
    }

    pub(super) fn get(&self, place: &Place) -> Option<&str> {
        self.0.get(place).map(String::as_str)
    }

    pub(super) fn cards(&self) -> BTreeSet<&String> {
        self.0.keys().map(|place| &place.card).collect()
    }

    pub(super) fn union<'a>(tables: impl IntoIterator<Item = &'a Places>) -> BTreeSet<&'a Place> {
        tables.into_iter().flat_map(|places| places.0.keys()).collect()
    }

    pub(super) fn changed_in(&self, later: &Places) -> Vec<Place> {
        Places::union([self, later])
            .into_iter()
            .filter(|place| self.get(place) != later.get(place))
            .cloned()
            .collect()
    }

    pub(super) fn cards_missing_in(&self, later: &Places) -> Vec<String> {
        self.cards().difference(&later.cards()).map(|card| (*card).clone()).collect()
    }

    /// Describes a value that is on another card than the one it was written for.
    pub(super) fn stray_value(&self) -> Option<String> {
        let is_stray = |(place, value): &(&Place, &String)| {
            card_and_author(value).is_some_and(|(card, _)| card != place.card)
        };
        self.0.iter().find(is_stray).map(|(place, value)| format!("{value} is at {place:?}"))
    }

    /// Describes a value that is gone in `later`, and that `user` has not written.
    pub(super) fn value_of_others_missing_in(&self, later: &Places, user: char) -> Option<String> {
        let is_lost =
            |(place, value): &(&Place, &String)| !is_by(value, user) && later.0.get(place) != Some(value);
        self.0.iter().find(is_lost).map(|(place, value)| format!("{value} has left {place:?}"))
    }
}
