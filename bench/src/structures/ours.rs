//! This library.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use crdt::doc::{Subscription, Tx, Value};
use crdt::{Delta, Doc, Replicated};
use serde_json::Value as Json;

use super::Document;
use super::work::{Edit, Record, Root};
use crate::random::replica;

pub(super) struct Ours {
    doc: Doc,
    /// The clock, in milliseconds. It advances by one with each edit, so that every run writes the same bytes.
    now: u64,
    subscription: Option<Subscription>,
}

impl Ours {
    fn of(doc: Doc) -> Self {
        Ours { doc, now: 1_790_000_000_000, subscription: None }
    }
}

fn make(tx: &mut Tx<'_>, edit: &Edit) {
    match edit {
        Edit::Insert { index, value } => tx.list(Root::List.name()).insert(*index, *value),
        Edit::Move { from, to } => {
            tx.list(Root::List.name()).move_to(*from, *to);
        }
        Edit::Remove { index } => {
            tx.list(Root::List.name()).remove(*index);
        }
        Edit::Set { key, value } => tx.map(Root::Map.name()).put(key, *value),
        Edit::Create { key, record } => create(tx, key, record),
        Edit::Retitle { key, title } => tx.map(Root::Records.name()).map(key).put("title", title.as_str()),
    }
}

fn create(tx: &mut Tx<'_>, key: &str, record: &Record) {
    let mut records = tx.map(Root::Records.name());
    let mut fields = records.map(key);
    fields.put("title", record.title.as_str());
    fields.text("body").insert(0, &record.body);
    fields.put("done", record.done);
    fields.put("rank", record.rank);
    fields.counter("votes").add(record.votes);
    for label in &record.labels {
        fields.set("labels").insert(label.as_str());
    }
}

impl Document for Ours {
    type Value = Value;

    fn new(agent: usize) -> Self {
        Ours::of(Doc::new(replica(agent)))
    }

    fn load(bytes: &[u8], agent: usize) -> Self {
        Ours::of(Doc::load(bytes, replica(agent)).expect("a document"))
    }

    fn save(&self) -> Vec<u8> {
        self.doc.save_quickly()
    }

    fn edit(&mut self, edit: &Edit) {
        self.now += 1;
        self.doc.transact(self.now, |tx| make(tx, edit));
    }

    fn edit_and_send(&mut self, edit: &Edit) -> Vec<u8> {
        let before = self.doc.version().clone();
        self.edit(edit);
        self.doc.delta_since(&before).to_bytes()
    }

    fn apply(&mut self, message: &[u8]) {
        let delta = Delta::from_bytes(message).expect("a delta");
        self.doc.apply(&delta).expect("a delta that fits");
    }

    fn watch(&mut self, _root: Root, seen: Arc<AtomicUsize>) {
        self.subscription = Some(self.doc.subscribe(move |change| {
            seen.fetch_add(change.patches.len(), Relaxed);
        }));
    }

    fn read(&self, root: Root) -> Value {
        self.doc.get(root.name()).expect("a root")
    }

    fn to_json(value: &Value) -> Json {
        serde_json::to_value(value).expect("plain values")
    }
}
