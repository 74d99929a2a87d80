//! yrs 0.28. A record's votes are a plain number, and its labels an array.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use serde_json::Value as Json;
use yrs::types::{Event, ToJson};
use yrs::updates::decoder::Decode;
use yrs::{
    Any, Array, ArrayPrelim, ArrayRef, ClientID, DeepObservable, Doc, Map, MapPrelim, MapRef, Observable,
    Options, ReadTxn, StateVector, TextPrelim, Transact, TransactionMut, Update,
};

use super::Document;
use super::work::{Edit, Root};
use crate::random::id;

pub(super) struct Yrs {
    doc: Doc,
    list: ArrayRef,
    map: MapRef,
    records: MapRef,
}

impl Yrs {
    fn make(&self, txn: &mut TransactionMut<'_>, edit: &Edit) {
        match edit {
            Edit::Insert { index, value } => {
                self.list.insert(txn, *index as u32, *value);
            }
            // yrs cannot move an element, so it is deleted and written again.
            Edit::Move { from, to } => {
                let value = self.list.get(txn, *from as u32).expect("an element").to_json(txn);
                self.list.remove(txn, *from as u32);
                self.list.insert(txn, *to as u32, value);
            }
            Edit::Remove { index } => self.list.remove(txn, *index as u32),
            Edit::Set { key, value } => {
                self.map.insert(txn, key.as_str(), *value);
            }
            Edit::Create { key, record } => {
                let fields = self.records.insert(txn, key.as_str(), MapPrelim::default());
                fields.insert(txn, "title", record.title.as_str());
                fields.insert(txn, "body", TextPrelim::new(record.body.as_str()));
                fields.insert(txn, "done", record.done);
                fields.insert(txn, "rank", record.rank);
                fields.insert(txn, "votes", record.votes);
                fields.insert(txn, "labels", ArrayPrelim::from(record.labels.iter().map(String::as_str)));
            }
            Edit::Retitle { key, title } => {
                let fields: MapRef = self.records.get(txn, key).expect("a record").cast().expect("a map");
                fields.insert(txn, "title", title.as_str());
            }
        }
    }
}

/// Turns all numbers into integers. yrs may store an integer as a floating-point number, as JavaScript does.
fn make_integers(json: &mut Json) {
    match json {
        Json::Number(number) => *number = (number.as_f64().expect("a number") as i64).into(),
        Json::Array(items) => {
            for item in items {
                make_integers(item);
            }
        }
        Json::Object(entries) => {
            for value in entries.values_mut() {
                make_integers(value);
            }
        }
        _ => {}
    }
}

impl Document for Yrs {
    type Value = Any;

    fn new(agent: usize) -> Self {
        let doc = Doc::with_options(Options::with_client_id(ClientID::new(id(agent) >> 11)));
        Yrs {
            list: doc.get_or_insert_array(Root::List.name()),
            map: doc.get_or_insert_map(Root::Map.name()),
            records: doc.get_or_insert_map(Root::Records.name()),
            doc,
        }
    }

    fn load(bytes: &[u8], agent: usize) -> Self {
        let mut loaded = Yrs::new(agent);
        loaded.apply(bytes);
        loaded
    }

    fn save(&self) -> Vec<u8> {
        self.doc.transact().encode_state_as_update_v1(&StateVector::default())
    }

    fn edit(&mut self, edit: &Edit) {
        self.make(&mut self.doc.transact_mut(), edit);
    }

    fn edit_and_send(&mut self, edit: &Edit) -> Vec<u8> {
        let mut txn = self.doc.transact_mut();
        self.make(&mut txn, edit);
        txn.encode_update_v1()
    }

    fn apply(&mut self, message: &[u8]) {
        let update = Update::decode_v1(message).expect("an update");
        self.doc.transact_mut().apply_update(update).expect("an update that fits");
    }

    // yrs computes the changes of an event only when they are asked for.
    fn watch(&mut self, root: Root, seen: Arc<AtomicUsize>) {
        match root {
            Root::List => {
                self.list.observe("watch", move |txn, event| {
                    seen.fetch_add(event.delta(txn).len(), Relaxed);
                });
            }
            Root::Map => {
                self.map.observe("watch", move |txn, event| {
                    seen.fetch_add(event.keys(txn).len(), Relaxed);
                });
            }
            Root::Records => {
                self.records.observe_deep("watch", move |txn, events| {
                    for event in events.iter() {
                        if let Event::Map(event) = event {
                            seen.fetch_add(event.keys(txn).len(), Relaxed);
                        }
                    }
                });
            }
        }
    }

    fn read(&self, root: Root) -> Any {
        let txn = self.doc.transact();
        match root {
            Root::List => self.list.to_json(&txn),
            Root::Map => self.map.to_json(&txn),
            Root::Records => self.records.to_json(&txn),
        }
    }

    fn to_json(value: &Any) -> Json {
        let mut json = serde_json::to_value(value).expect("plain values");
        make_integers(&mut json);
        json
    }
}
