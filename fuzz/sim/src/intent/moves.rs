//! The laws of intent for records that move: three replicas rearrange an outline, type in it, delete, undo and redo.

use std::collections::{BTreeMap, BTreeSet};

use crdt_core::ReplicaId;
use crdt_doc::{Doc, Shape, UndoManager, UndoOptions};
use crdt_testkit::internal::Rng;
use serde::{Deserialize, Serialize};

use super::{Checked, Law, Violation, require, unreadable};

const STEPS: usize = 40;
const FIRST_ITEMS: u32 = 5;
const PATH: &str = "/outline";

/// Checks the laws about moves on the run that a seed determines.
///
/// # Errors
/// The first law that is broken.
///
/// ```
/// crdt_sim::intent::check_moves(7)?;
/// # Ok::<(), crdt_sim::intent::Violation>(())
/// ```
pub fn check_moves(seed: u64) -> Result<(), Violation> {
    let play = |skipped: u64| {
        let mut run = Run::new(seed);
        run.play(skipped).map_err(|(law, detail)| Violation { law, detail, steps: run.steps })
    };
    let Err(mut violation) = play(0) else { return Ok(()) };
    // The report leaves out each step that the violation does not need.
    let mut skipped = 0;
    for step in (0..STEPS).rev() {
        if let Err(shorter) = play(skipped | 1 << step) {
            skipped |= 1 << step;
            violation = shorter;
        }
    }
    Err(violation)
}

#[derive(Serialize, Deserialize, Clone, PartialEq, Debug, Default)]
struct Item {
    id: u32,
    /// Each character is unique in the run.
    notes: String,
    listed: Vec<Item>,
    named: BTreeMap<String, Item>,
}

impl Item {
    fn new(id: u32) -> Item {
        Item { id, ..Item::default() }
    }

    /// This item and all inside it.
    fn all(&self) -> Vec<&Item> {
        let mut all = vec![self];
        for child in self.listed.iter().chain(self.named.values()) {
            all.append(&mut child.all());
        }
        all
    }

    fn find(&mut self, id: u32) -> Option<&mut Item> {
        if self.id == id {
            return Some(self);
        }
        self.listed.iter_mut().chain(self.named.values_mut()).find_map(|child| child.find(id))
    }

    fn take(&mut self, id: u32) -> Option<Item> {
        if let Some(index) = self.listed.iter().position(|child| child.id == id) {
            return Some(self.listed.remove(index));
        }
        if let Some(item) = self.named.remove(&id.to_string()) {
            return Some(item);
        }
        self.listed.iter_mut().chain(self.named.values_mut()).find_map(|child| child.take(id))
    }

    fn notes_by_id(&self) -> BTreeMap<u32, &str> {
        self.all().into_iter().map(|item| (item.id, item.notes.as_str())).collect()
    }
}

struct Run {
    rng: Rng,
    users: Vec<(Doc, UndoManager)>,
    /// Half of the runs delete nothing, so that no loss has an excuse.
    deletes: bool,
    now_ms: u64,
    next_id: u32,
    /// The author and the item of each character that no undo has taken back.
    typed: BTreeMap<char, (usize, u32)>,
    /// The items that some user has seen disappear by an edit of their own.
    deleted: BTreeSet<u32>,
    /// Each item that has ever been inside another one, with that one.
    nested: BTreeSet<(u32, u32)>,
    steps: Vec<String>,
}

impl Run {
    fn new(seed: u64) -> Run {
        Run {
            rng: Rng::new(seed),
            users: Vec::new(),
            deletes: seed % 2 == 1,
            now_ms: 0,
            next_id: FIRST_ITEMS + 1,
            typed: BTreeMap::new(),
            deleted: BTreeSet::new(),
            nested: BTreeSet::new(),
            steps: Vec::new(),
        }
    }

    /// Each bit of `skipped` stands for a step.
    fn play(&mut self, skipped: u64) -> Checked {
        let mut outline = Item::new(0);
        for id in 1..=FIRST_ITEMS {
            let place = self.put_anywhere(&mut outline, Item::new(id));
            self.steps.push(format!("{id} starts {place}"));
        }
        let mut first = Doc::new(ReplicaId::from_u128(9 << 100));
        first.transact(0, |tx| tx.reconcile_with(PATH, &outline, &shape())).map_err(unreadable)?;
        for user in 1..=3 {
            let mut doc = first.fork(ReplicaId::from_u128(user << 100));
            let undo = UndoManager::new(&mut doc, UndoOptions::default());
            self.users.push((doc, undo));
        }

        let mut seeds = Rng::new(self.rng.next());
        for step in 0..STEPS {
            self.rng = Rng::new(seeds.next());
            let user = self.rng.below(3);
            if skipped & 1 << step == 0 {
                self.step(user)?;
            }
        }
        for (user, other) in [(0, 1), (0, 2), (1, 0), (2, 0)] {
            self.merge(user, other)?;
        }
        self.check_end()
    }

    fn step(&mut self, user: usize) -> Checked {
        self.now_ms += 1_000;
        let before = self.read(user)?;
        let action = self.rng.below(10);
        let (doc, undo) = &mut self.users[user];
        match action {
            0..=2 => return self.merge(user, (user + 1 + action % 2) % 3),
            3 | 4 => {
                undo.undo(doc, self.now_ms);
                self.steps.push(format!("user {user} undoes"));
            }
            5 if undo.redo(doc, self.now_ms) => self.steps.push(format!("user {user} redoes")),
            _ => self.edit(user, before.clone())?,
        }
        let after = self.read(user)?;
        self.note_removals(user, &before, &after)
    }

    /// Makes one or two changes in one `update`.
    fn edit(&mut self, user: usize, mut outline: Item) -> Checked {
        let mut changes = Vec::new();
        for _ in 0..=self.rng.below(2) {
            changes.extend(self.change(user, &mut outline));
        }
        self.steps.push(format!("user {user} {}", changes.join(" and ")));
        let assign = |item: &mut Item| *item = outline.clone();
        self.users[user]
            .0
            .transact(self.now_ms, |tx| tx.update_with(PATH, &shape(), assign))
            .map_err(unreadable)?;
        let written = self.read(user)?;
        require(written == outline, Law::SoleChangeStays, || format!("{written:?} instead of {outline:?}"))
    }

    fn change(&mut self, user: usize, outline: &mut Item) -> Option<String> {
        let id = self.pick(outline);
        match self.rng.below(8) {
            0 if self.deletes => {
                self.note_nesting(outline);
                outline.take(id)?;
                self.deleted.insert(id);
                Some(format!("deletes {id}"))
            }
            1 => {
                let id = self.next_id;
                self.next_id += 1;
                Some(format!("creates {id} {}", self.put_anywhere(outline, Item::new(id))))
            }
            2 | 3 => {
                // A diff takes each of these characters for a word of its own.
                let mut fresh = ('一'..).skip(2 * self.steps.len());
                let character = fresh.find(|character| !self.typed.contains_key(character))?;
                outline.find(id)?.notes.push(character);
                self.typed.insert(character, (user, id));
                Some(format!("types {character} in {id}"))
            }
            _ => {
                let item = outline.take(id)?;
                Some(format!("moves {id} {}", self.put_anywhere(outline, item)))
            }
        }
    }

    fn pick(&mut self, outline: &Item) -> u32 {
        let all = outline.all();
        all[self.rng.below(all.len())].id
    }

    fn put_anywhere(&mut self, outline: &mut Item, item: Item) -> String {
        let id = self.pick(outline);
        let Some(parent) = outline.find(id) else { unreachable!("the id is from this outline") };
        if self.rng.below(3) == 0 {
            parent.named.insert(item.id.to_string(), item);
            return format!("under a key of {id}");
        }
        let index = self.rng.below(parent.listed.len() + 1);
        parent.listed.insert(index, item);
        format!("at {index} in {id}")
    }

    fn merge(&mut self, user: usize, other: usize) -> Checked {
        self.steps.push(format!("user {user} merges from {other}"));
        let Ok([(doc, _), (theirs, _)]) = self.users.get_disjoint_mut([user, other]) else { return Ok(()) };
        doc.merge(theirs).map_err(unreadable)?;
        self.read(user).map(drop)
    }

    /// Reads a user's outline, and checks the laws that hold at any time.
    fn read(&mut self, user: usize) -> Result<Item, (Law, String)> {
        let outline: Item = self.users[user].0.hydrate(PATH).map_err(unreadable)?;
        let (mut ids, mut characters) = (BTreeSet::new(), BTreeSet::new());
        for Item { id, notes, .. } in outline.all() {
            require(ids.insert(id), Law::RecordIsInOnePlace, || format!("{id} is there twice"))?;
            for character in notes.chars() {
                let is_first = characters.insert(character);
                require(is_first, Law::EditStaysOnItsRecord, || format!("{character} is there twice"))?;
            }
        }
        self.note_nesting(&outline);
        Ok(outline)
    }

    fn note_nesting(&mut self, outline: &Item) {
        for outer in outline.all() {
            self.nested.extend(outer.all().iter().map(|inner| (inner.id, outer.id)));
        }
    }

    /// Notes what a user's own step has removed.
    fn note_removals(&mut self, user: usize, before: &Item, after: &Item) -> Checked {
        let remaining = after.notes_by_id();
        for (id, notes) in before.notes_by_id() {
            let Some(now) = remaining.get(&id) else {
                let may_go = self.deletes || id > FIRST_ITEMS;
                require(may_go, Law::UndoTakesOnlyItsOwn, || format!("{id} has gone with an undo"))?;
                self.deleted.insert(id);
                continue;
            };
            for character in notes.chars().filter(|character| !now.contains(*character)) {
                let is_own = self.typed.remove(&character).is_none_or(|(author, _)| author == user);
                require(is_own, Law::UndoTakesOnlyItsOwn, || format!("{character} has gone with an undo"))?;
            }
        }
        Ok(())
    }

    fn check_end(&mut self) -> Checked {
        let outline = self.read(0)?;
        for user in [1, 2] {
            require(self.read(user)? == outline, Law::StaysReadable, || format!("user {user} differs"))?;
        }
        let notes = outline.notes_by_id();
        let deleted = self.possibly_deleted();
        for id in (0..self.next_id).filter(|id| !deleted.contains(id)) {
            require(notes.contains_key(&id), Law::RecordIsInOnePlace, || format!("{id} is nowhere"))?;
        }
        for (character, (_, id)) in self.typed.iter().filter(|(_, (_, id))| !deleted.contains(id)) {
            let is_there = notes[id].contains(*character);
            require(is_there, Law::EditStaysOnItsRecord, || format!("{id} has lost {character}"))?;
        }
        Ok(())
    }

    /// The deleted items, and those that a deletion may have taken along.
    fn possibly_deleted(&self) -> BTreeSet<u32> {
        let mut deleted = self.deleted.clone();
        loop {
            let is_next = |(inner, outer): &&(u32, u32)| deleted.contains(outer) && !deleted.contains(inner);
            // Without deletions, only the undo of its creation removes an item, which must spare the first ones.
            let mut candidates = self.nested.iter().filter(|(inner, _)| self.deletes || *inner > FIRST_ITEMS);
            let Some((inner, _)) = candidates.find(is_next) else { return deleted };
            deleted.insert(*inner);
        }
    }
}

fn shape() -> Shape {
    Shape::new().movable("/**").text("/**/notes")
}
