//! Loro 1.17, with either of its lists. A record's votes are a plain number, and its labels a list.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

use loro::event::DiffEvent;
use loro::{
    ExportMode, LoroDoc, LoroList, LoroMap, LoroMovableList, LoroResult, LoroText, LoroValue, Subscription,
};
use serde_json::Value as Json;

use super::Document;
use super::work::{Edit, Record, Root};
use crate::random::id;

/// The methods that both lists have.
pub(super) trait List {
    fn of(doc: &LoroDoc) -> Self;
    fn insert(&self, index: usize, value: i64) -> LoroResult<()>;
    fn move_to(&self, from: usize, to: usize) -> LoroResult<()>;
    fn remove(&self, index: usize) -> LoroResult<()>;
    fn read(&self) -> LoroValue;
}

impl List for LoroMovableList {
    fn of(doc: &LoroDoc) -> Self {
        doc.get_movable_list(Root::List.name())
    }

    fn insert(&self, index: usize, value: i64) -> LoroResult<()> {
        self.insert(index, value)
    }

    fn move_to(&self, from: usize, to: usize) -> LoroResult<()> {
        self.mov(from, to)
    }

    fn remove(&self, index: usize) -> LoroResult<()> {
        self.delete(index, 1)
    }

    fn read(&self) -> LoroValue {
        self.get_value()
    }
}

impl List for LoroList {
    fn of(doc: &LoroDoc) -> Self {
        doc.get_list(Root::List.name())
    }

    fn insert(&self, index: usize, value: i64) -> LoroResult<()> {
        self.insert(index, value)
    }

    // This list cannot move an element, so it is deleted and written again.
    fn move_to(&self, from: usize, to: usize) -> LoroResult<()> {
        let value = self.get(from).expect("an element").into_value().expect("a number");
        self.delete(from, 1)?;
        self.insert(to, value)
    }

    fn remove(&self, index: usize) -> LoroResult<()> {
        self.delete(index, 1)
    }

    fn read(&self) -> LoroValue {
        self.get_value()
    }
}

pub(super) struct Loro<L> {
    doc: LoroDoc,
    list: L,
    map: LoroMap,
    records: LoroMap,
    /// The update of the latest commit.
    message: Arc<Mutex<Vec<u8>>>,
    /// Fills `message`. It starts with the first message, so that other edits do not pay for encoding.
    sender: Option<Subscription>,
    watcher: Option<Subscription>,
}

impl<L: List> Loro<L> {
    fn of(doc: LoroDoc, agent: usize) -> Self {
        doc.set_peer_id(id(agent)).expect("an id");
        Loro {
            list: L::of(&doc),
            map: doc.get_map(Root::Map.name()),
            records: doc.get_map(Root::Records.name()),
            message: Arc::default(),
            sender: None,
            watcher: None,
            doc,
        }
    }

    fn make(&self, edit: &Edit) -> LoroResult<()> {
        match edit {
            Edit::Insert { index, value } => self.list.insert(*index, *value),
            Edit::Move { from, to } => self.list.move_to(*from, *to),
            Edit::Remove { index } => self.list.remove(*index),
            Edit::Set { key, value } => self.map.insert(key, *value),
            Edit::Create { key, record } => self.create(key, record),
            Edit::Retitle { key, title } => {
                let container = self.records.get(key).expect("a record").into_container();
                let fields = container.expect("a container").into_map().expect("a map");
                fields.insert("title", title.as_str())
            }
        }
    }

    fn create(&self, key: &str, record: &Record) -> LoroResult<()> {
        let fields = self.records.insert_container(key, LoroMap::new())?;
        fields.insert("title", record.title.as_str())?;
        let body = fields.insert_container("body", LoroText::new())?;
        body.insert(0, &record.body)?;
        fields.insert("done", record.done)?;
        fields.insert("rank", record.rank)?;
        fields.insert("votes", record.votes)?;
        let labels = fields.insert_container("labels", LoroList::new())?;
        for label in &record.labels {
            labels.push(label.as_str())?;
        }
        Ok(())
    }
}

impl<L: List> Document for Loro<L> {
    type Value = LoroValue;

    fn new(agent: usize) -> Self {
        Loro::of(LoroDoc::new(), agent)
    }

    fn load(bytes: &[u8], agent: usize) -> Self {
        Loro::of(LoroDoc::from_snapshot(bytes).expect("a snapshot"), agent)
    }

    fn save(&self) -> Vec<u8> {
        self.doc.export(ExportMode::Snapshot).expect("a snapshot")
    }

    fn edit(&mut self, edit: &Edit) {
        self.make(edit).expect("a valid edit");
        self.doc.commit();
    }

    fn edit_and_send(&mut self, edit: &Edit) -> Vec<u8> {
        if self.sender.is_none() {
            let message = Arc::clone(&self.message);
            self.sender = Some(self.doc.subscribe_local_update(Box::new(move |update| {
                message.lock().expect("no panic").clone_from(update);
                true
            })));
        }
        self.edit(edit);
        std::mem::take(&mut self.message.lock().expect("no panic"))
    }

    fn apply(&mut self, message: &[u8]) {
        self.doc.import(message).expect("an update");
    }

    fn watch(&mut self, _root: Root, seen: Arc<AtomicUsize>) {
        let count = move |event: DiffEvent<'_>| {
            seen.fetch_add(event.events.len(), Relaxed);
        };
        self.watcher = Some(self.doc.subscribe_root(Arc::new(count)));
    }

    fn read(&self, root: Root) -> LoroValue {
        match root {
            Root::List => self.list.read(),
            Root::Map => self.map.get_value(),
            Root::Records => self.records.get_deep_value(),
        }
    }

    fn to_json(value: &LoroValue) -> Json {
        serde_json::to_value(value).expect("plain values")
    }
}
