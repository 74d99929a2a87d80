//! This library: a list of maps, with the tags in a set.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use crdt::doc::{Subscription, Tx};
use crdt::{Delta, Doc, Replicated};

use super::Board;
use super::history::{Card, Edit, Transaction};
use crate::random::replica;

pub(super) struct Cards {
    doc: Doc,
    seen: Arc<AtomicUsize>,
    subscription: Option<Subscription>,
}

fn edit(tx: &mut Tx<'_>, edit: &Edit) {
    match edit {
        Edit::Add(card) => {
            let mut map = tx.list("cards").into_push_map();
            map.put("title", card.title.as_str());
            map.text("text").insert(0, &card.text);
            map.put("done", card.done);
            for tag in &card.tags {
                map.set("tags").insert(tag.as_str());
            }
        }
        Edit::Insert { card, pos, text } => insert(tx, *card, *pos, text),
        Edit::SetDone { card, done } => tx.list("cards").map(*card).expect("a card").put("done", *done),
        Edit::SetOpened(time) => tx.map("app").put("opened", *time),
    }
}

fn insert(tx: &mut Tx<'_>, card: usize, pos: usize, text: &str) {
    tx.list("cards").map(card).expect("a card").text("text").insert(pos, text);
}

impl Board for Cards {
    type Text = usize;

    fn write<'a>(transactions: impl Iterator<Item = &'a Transaction>) -> Vec<Vec<u8>> {
        let mut doc = Doc::new(replica(0));
        for Transaction { agent, time, edits } in transactions {
            doc.set_author(replica(*agent));
            doc.transact(*time, |tx| edits.iter().for_each(|each| edit(tx, each)));
        }
        vec![doc.save_quickly()]
    }

    fn load(_format: &str, bytes: &[u8], agent: usize) -> Self {
        let doc = Doc::load(bytes, replica(agent)).expect("a document");
        Cards { doc, seen: Arc::default(), subscription: None }
    }

    fn card(&self, index: usize) -> Option<Card> {
        let card = self.doc.get(&format!("/cards/{index}"))?;
        let card = card.as_map()?;
        let tags = card.get("tags")?.as_list()?.iter();
        Some(Card {
            title: card.get("title")?.as_str()?.to_owned(),
            text: card.get("text")?.as_str()?.to_owned(),
            done: card.get("done")?.as_bool()?,
            tags: tags.filter_map(|tag| Some(tag.as_str()?.to_owned())).collect(),
        })
    }

    fn read_all(&self) -> impl Sized {
        self.doc.value()
    }

    fn open(&self, card: usize) -> usize {
        card
    }

    fn keystroke(&mut self, card: &usize, pos: usize, letter: &str) -> Vec<u8> {
        let before = self.doc.version().clone();
        self.doc.transact(1_900_000_000_000, |tx| insert(tx, *card, pos, letter));
        self.doc.delta_since(&before).to_bytes()
    }

    fn watch(&mut self) {
        let seen = Arc::clone(&self.seen);
        self.subscription = Some(self.doc.subscribe(move |change| {
            seen.fetch_add(change.patches.len(), Relaxed);
        }));
    }

    fn apply(&mut self, message: &[u8]) {
        self.doc.apply(&Delta::from_bytes(message).expect("a delta")).expect("a delta that fits");
    }

    fn seen(&self) -> usize {
        self.seen.load(Relaxed)
    }
}
