//! Loro 1.17: a movable list of maps.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use loro::{ExportMode, LoroDoc, LoroList, LoroMap, LoroText, Subscription};

use super::Board;
use super::history::{Card, Edit, Transaction};
use crate::random::id;

pub(super) struct Cards {
    doc: LoroDoc,
    seen: Arc<AtomicUsize>,
    /// The update of the latest local commit.
    message: Arc<Mutex<Vec<u8>>>,
    subscriptions: Vec<Subscription>,
}

fn card_map(doc: &LoroDoc, index: usize) -> Option<LoroMap> {
    doc.get_movable_list("cards").get(index)?.into_container().ok()?.into_map().ok()
}

fn card_text(doc: &LoroDoc, index: usize) -> Option<LoroText> {
    card_map(doc, index)?.get("text")?.into_container().ok()?.into_text().ok()
}

fn edit(doc: &LoroDoc, edit: &Edit) -> loro::LoroResult<()> {
    match edit {
        Edit::Add(card) => {
            let map = doc.get_movable_list("cards").push_container(LoroMap::new())?;
            map.insert("title", card.title.as_str())?;
            map.insert_container("text", LoroText::new())?.insert(0, &card.text)?;
            map.insert("done", card.done)?;
            let tags = map.insert_container("tags", LoroList::new())?;
            card.tags.iter().try_for_each(|tag| tags.push(tag.as_str()))
        }
        Edit::Insert { card, pos, text } => card_text(doc, *card).expect("a card").insert(*pos, text),
        Edit::SetDone { card, done } => card_map(doc, *card).expect("a card").insert("done", *done),
        Edit::SetOpened(time) => doc.get_map("app").insert("opened", *time),
    }
}

impl Board for Cards {
    type Text = LoroText;

    fn write<'a>(transactions: impl Iterator<Item = &'a Transaction>) -> Vec<Vec<u8>> {
        let doc = LoroDoc::new();
        for Transaction { agent, edits, .. } in transactions {
            doc.set_peer_id(id(*agent)).expect("an id");
            edits.iter().try_for_each(|each| edit(&doc, each)).expect("a valid edit");
            doc.commit();
        }
        vec![doc.export(ExportMode::Snapshot).expect("a snapshot")]
    }

    fn load(_format: &str, bytes: &[u8], agent: usize) -> Self {
        let doc = LoroDoc::from_snapshot(bytes).expect("a snapshot");
        doc.set_peer_id(id(agent)).expect("an id");
        let message: Arc<Mutex<Vec<u8>>> = Arc::default();
        let latest = Arc::clone(&message);
        let updates = doc.subscribe_local_update(Box::new(move |update| {
            latest.lock().expect("no panic").clone_from(update);
            true
        }));
        Cards { doc, seen: Arc::default(), message, subscriptions: vec![updates] }
    }

    fn card(&self, index: usize) -> Option<Card> {
        let card = card_map(&self.doc, index)?.get_deep_value().into_map().ok()?;
        let tags = card.get("tags")?.as_list()?.iter();
        Some(Card {
            title: card.get("title")?.as_string()?.to_string(),
            text: card.get("text")?.as_string()?.to_string(),
            done: *card.get("done")?.as_bool()?,
            tags: tags.filter_map(|tag| Some(tag.as_string()?.to_string())).collect(),
        })
    }

    fn read_all(&self) -> impl Sized {
        self.doc.get_deep_value()
    }

    fn open(&self, card: usize) -> LoroText {
        card_text(&self.doc, card).expect("a card")
    }

    fn keystroke(&mut self, text: &LoroText, pos: usize, letter: &str) -> Vec<u8> {
        text.insert(pos, letter).expect("a position");
        self.doc.commit();
        std::mem::take(&mut self.message.lock().expect("no panic"))
    }

    fn watch(&mut self) {
        let seen = Arc::clone(&self.seen);
        let see = move |event: loro::event::DiffEvent<'_>| {
            seen.fetch_add(event.events.len(), Relaxed);
        };
        self.subscriptions.push(self.doc.subscribe_root(Arc::new(see)));
    }

    fn apply(&mut self, message: &[u8]) {
        self.doc.import(message).expect("an update");
    }

    fn seen(&self) -> usize {
        self.seen.load(Relaxed)
    }
}
