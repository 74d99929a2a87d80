//! Three devices work on an outline, often offline. Every typed character and every vote that nobody has undone must be
//! in its record, if that is shown at the end. `TRASH_SEEDS` sets the number of sessions.

use std::sync::{Arc, Mutex};

use crdt::doc::{Subscription, UndoManager, UndoOptions, Value};
use crdt::{Doc, ReplicaId, Replicated};
use proptest::prelude::RngExt;
use proptest::test_runner::{RngAlgorithm, TestRng};
use serde::{Deserialize, Serialize};

use super::shape;

const ACTIONS: u32 = 200;

#[derive(Serialize, Deserialize, Clone, Default)]
#[serde(default)]
struct Item {
    id: u32,
    notes: String,
    votes: usize,
    items: Vec<Item>,
}

impl Item {
    /// This item and all below it.
    fn all(&self) -> Vec<&Item> {
        std::iter::once(self).chain(self.items.iter().flat_map(Item::all)).collect()
    }

    fn find(&mut self, id: u32) -> Option<&mut Item> {
        if self.id == id {
            return Some(self);
        }
        self.items.iter_mut().find_map(|item| item.find(id))
    }

    fn cut(&mut self, id: u32) -> Option<Item> {
        match self.items.iter().position(|item| item.id == id) {
            Some(index) => Some(self.items.remove(index)),
            None => self.items.iter_mut().find_map(|item| item.cut(id)),
        }
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Work {
    Typed(u32, char),
    Voted(u32),
    Other,
}

struct Device {
    doc: Doc,
    undo: UndoManager,
    /// The work of each step that can be undone, and of each that can be redone.
    done: Vec<Work>,
    undone: Vec<Work>,
    is_online: bool,
    screen: Arc<Mutex<Value>>,
    _subscription: Subscription,
}

impl Device {
    fn start(saved: &Doc, id: u32) -> Device {
        let mut doc = Doc::load(&saved.save(), ReplicaId::from_u128(id.into())).unwrap();
        let screen = Arc::new(Mutex::new(doc.value()));
        let shown = Arc::clone(&screen);
        let _subscription = doc.subscribe(move |change| {
            for patch in &change.patches {
                shown.lock().unwrap().apply_patch(patch).unwrap();
            }
        });
        let undo = UndoManager::new(&mut doc, UndoOptions::default());
        Device { doc, undo, done: Vec::new(), undone: Vec::new(), is_online: true, screen, _subscription }
    }

    fn update<R>(&mut self, now: u64, change: impl FnOnce(&mut Item) -> R) -> R {
        self.doc.transact(now, |tx| tx.update_with("", &shape(), change)).unwrap()
    }

    fn undo(&mut self, now: u64) {
        if self.undo.undo(&mut self.doc, now) {
            self.undone.extend(self.done.pop());
        }
    }

    fn redo(&mut self, now: u64) {
        if self.undo.redo(&mut self.doc, now) {
            self.done.extend(self.undone.pop());
        }
    }

    fn act(&mut self, number: u32, now: u64, rng: &mut TestRng) {
        let top: Item = self.doc.hydrate("").unwrap();
        let all = top.all();
        let item = all[rng.random_range(0..all.len())];
        let id = item.id;
        let parent = all[rng.random_range(0..all.len())].id * rng.random_range(0..2);
        let can_move = item.all().iter().all(|inner| inner.id != parent);
        let before = self.doc.version().clone();
        let mut work = Work::Other;
        match rng.random_range(0..20) {
            0..6 => {
                let character = char::from_u32(0x4e00 + number).unwrap();
                self.update(now, |top| top.find(id).unwrap().notes.push(character));
                work = Work::Typed(id, character);
            }
            6..9 => {
                self.update(now, |top| top.find(id).unwrap().votes += 1);
                work = Work::Voted(id);
            }
            9..11 if can_move => self.update(now, |top| {
                let item = top.cut(id).unwrap();
                top.find(parent).unwrap().items.insert(0, item);
            }),
            11 if can_move => {
                let item = self.update(now, |top| top.cut(id).unwrap());
                self.update(now, |top| top.find(parent).unwrap().items.push(item));
            }
            12..15 => _ = self.update(now, |top| top.cut(id)),
            15 => {
                if let Some(latest) = self.doc.trash().into_iter().find(|trashed| trashed.from.is_some()) {
                    self.doc.transact(now, |tx| tx.restore_from_trash(&latest.id)).unwrap();
                }
            }
            _ => self.update(now, |top| {
                top.find(parent).unwrap().items.push(Item { id: number, ..Item::default() })
            }),
        }
        if *self.doc.version() != before {
            self.done.push(work);
            self.undone.clear();
        }
    }
}

fn exchange(hub: &mut Doc, devices: &mut [Device]) {
    for device in devices.iter().filter(|device| device.is_online) {
        hub.merge(&device.doc).unwrap();
    }
    for device in devices.iter_mut().filter(|device| device.is_online) {
        device.doc.merge(hub).unwrap();
    }
}

fn play(seed: u64) {
    let mut rng = TestRng::from_seed(RngAlgorithm::ChaCha, &seed.to_le_bytes().repeat(4));
    let mut hub = Doc::new(ReplicaId::from_u128(4));
    let items = (1..6).map(|id| Item { id, ..Item::default() }).collect();
    hub.initialize_with(&Item { items, ..Item::default() }, &shape()).unwrap();
    let mut devices = [1, 2, 3].map(|id| Device::start(&hub, id));
    let mut works = Vec::new();
    for number in 10..10 + ACTIONS {
        let now = u64::from(number) * 60_000;
        let device = &mut devices[rng.random_range(0..3)];
        match rng.random_range(0..100) {
            0 => {
                works.append(&mut device.done);
                *device = Device::start(&device.doc, number);
            }
            1..10 => device.is_online = !device.is_online,
            10..28 => device.undo(now),
            28..38 => device.redo(now),
            _ => device.act(number, now, &mut rng),
        }
        exchange(&mut hub, &mut devices);
    }

    for device in &mut devices {
        device.is_online = true;
        works.append(&mut device.done);
    }
    exchange(&mut hub, &mut devices);
    for device in &devices {
        assert_eq!(*device.screen.lock().unwrap(), hub.value(), "seed {seed}");
    }
    check(seed, &hub.hydrate("").unwrap(), &works);
}

fn check(seed: u64, top: &Item, works: &[Work]) {
    for item in top.all() {
        let place = format!("seed {seed}, item {}", item.id);
        assert_eq!(top.all().iter().filter(|other| other.id == item.id).count(), 1, "{place}");
        assert_eq!(item.votes, works.iter().filter(|work| **work == Work::Voted(item.id)).count(), "{place}");
        let typed = works.iter().filter(|work| matches!(work, Work::Typed(id, _) if *id == item.id));
        assert_eq!(item.notes.chars().count(), typed.count(), "{place}");
        for character in item.notes.chars() {
            assert!(works.contains(&Work::Typed(item.id, character)), "{place}");
        }
    }
}

#[test]
fn no_typing_or_vote_is_lost_from_a_record_that_is_shown() {
    let seeds = std::env::var("TRASH_SEEDS").map_or(30, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        play(seed);
    }
}
