//! yrs 0.28: an array of maps.

mod clients;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use yrs::types::{Event, ToJson};
use yrs::updates::decoder::Decode;
use yrs::{
    Array, ArrayPrelim, ArrayRef, ClientID, DeepObservable, Doc, GetString, Map, MapPrelim, MapRef, Options,
    ReadTxn, StateVector, Text, TextPrelim, TextRef, Transact, Update,
};

use super::Board;
use super::history::{Card, Edit, Transaction};
use crate::random::id;
use clients::Clients;

pub(super) struct Cards {
    doc: Doc,
    array: ArrayRef,
    seen: Arc<AtomicUsize>,
}

fn client(agent: usize) -> ClientID {
    ClientID::new(id(agent) >> 11)
}

impl Cards {
    fn new(agent: usize) -> Self {
        let doc = Doc::with_options(Options::with_client_id(client(agent)));
        Cards { array: doc.get_or_insert_array("cards"), doc, seen: Arc::default() }
    }
}

impl Board for Cards {
    const FORMATS: &'static [&'static str] = &["v1", "v2"];
    type Text = TextRef;

    fn write<'a>(transactions: impl Iterator<Item = &'a Transaction>) -> Vec<Vec<u8>> {
        let Cards { doc, array, .. } = Cards::new(0);
        let app = doc.get_or_insert_map("app");
        let mut cards: Vec<(MapRef, TextRef)> = Vec::new();
        let mut clients = Clients::default();
        for Transaction { agent, edits, .. } in transactions {
            let txn = &mut doc.transact_mut();
            clients.begin(client(*agent), txn.state_vector().get(&client(0)));
            for edit in edits {
                match edit {
                    Edit::Add(card) => {
                        let map = array.push_back(txn, MapPrelim::default());
                        map.insert(txn, "title", card.title.as_str());
                        let text = map.insert(txn, "text", TextPrelim::new(card.text.as_str()));
                        map.insert(txn, "done", card.done);
                        map.insert(txn, "tags", ArrayPrelim::from(card.tags.clone()));
                        cards.push((map, text));
                    }
                    Edit::Insert { card, pos, text } => cards[*card].1.insert(txn, *pos as u32, text),
                    Edit::SetDone { card, done } => _ = cards[*card].0.insert(txn, "done", *done),
                    Edit::SetOpened(time) => _ = app.insert(txn, "opened", *time),
                }
            }
            clients.add(txn);
        }
        let merged = Cards::load("v1", &clients.into_update(), super::READER);
        let (txn, nothing) = (merged.doc.transact(), StateVector::default());
        vec![txn.encode_state_as_update_v1(&nothing), txn.encode_state_as_update_v2(&nothing)]
    }

    fn load(format: &str, bytes: &[u8], agent: usize) -> Self {
        let cards = Cards::new(agent);
        let update = if format == "v2" { Update::decode_v2(bytes) } else { Update::decode_v1(bytes) };
        cards.doc.transact_mut().apply_update(update.expect("an update")).expect("an update that fits");
        cards
    }

    fn card(&self, index: usize) -> Option<Card> {
        let txn = &self.doc.transact();
        let map: MapRef = self.array.get(txn, index as u32)?.cast().ok()?;
        let tags: ArrayRef = map.get(txn, "tags")?.cast().ok()?;
        Some(Card {
            title: map.get(txn, "title")?.cast().ok()?,
            text: map.get(txn, "text")?.cast::<TextRef>().ok()?.get_string(txn),
            done: map.get(txn, "done")?.cast().ok()?,
            tags: tags.iter(txn).filter_map(|tag| tag.cast().ok()).collect(),
        })
    }

    fn read_all(&self) -> impl Sized {
        self.array.to_json(&self.doc.transact())
    }

    fn open(&self, card: usize) -> TextRef {
        let txn = &self.doc.transact();
        let map: MapRef = self.array.get(txn, card as u32).expect("a card").cast().expect("a map");
        map.get(txn, "text").expect("a field").cast().expect("a text")
    }

    fn keystroke(&mut self, text: &TextRef, pos: usize, letter: &str) -> Vec<u8> {
        let mut txn = self.doc.transact_mut();
        text.insert(&mut txn, pos as u32, letter);
        txn.encode_update_v1()
    }

    // The event's path is not read, because finding it walks the array. An app can use the event's target.
    fn watch(&mut self) {
        let seen = Arc::clone(&self.seen);
        self.array.observe_deep("watch", move |txn, events| {
            for event in events.iter() {
                if let Event::Text(event) = event {
                    seen.fetch_add(usize::from(!event.delta(txn).is_empty()), Relaxed);
                }
            }
        });
    }

    fn apply(&mut self, message: &[u8]) {
        let update = Update::decode_v1(message).expect("an update");
        self.doc.transact_mut().apply_update(update).expect("an update that fits");
    }

    fn seen(&self) -> usize {
        self.seen.load(Relaxed)
    }
}
