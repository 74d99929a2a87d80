//! A random session of three replicas, and its transcript: all bytes, values, patches and conflicts that they produce.
//!
//! It uses only the public API, so `crdt/unit-tests/transcript.rs` can also run it.

use std::fmt::Debug;
use std::sync::mpsc::{Receiver, channel};

use super::api::{
    Change, Delta, Doc, Excerpt, ReplicaId, Replicated, Shape, Subscription, Tx, UndoManager, UndoOptions,
    Value, VersionVector,
};
use super::board::{self, Style};
use super::dice::Dice;
use super::edits::Editor;

const REPLICAS: usize = 3;

/// Runs a session, and calls `log` with each line of its transcript.
pub(super) fn run(seed: u64, log: &mut dyn FnMut(String)) {
    let mut dice = Dice::new(seed);
    let steps = dice.pick(&[30, 100, 250]);
    let type_changes = dice.pick(&[2, 8, 1000]);
    let keys = dice.pick(&[1, 1, 2, 12]);
    let has_trees = dice.one_in(3);
    let mut replicas = Vec::new();
    for author in 1..=REPLICAS {
        replicas.push(Replica::new(Doc::new(ReplicaId::from_u128(author as u128)), &mut dice));
    }
    let style = dice.pick(&[Style::Plain, Style::Movable, Style::Declared]);
    log(format!("style {style:?}"));
    let editor = Editor { dice, type_changes, has_trees, keys };
    let mut session = Session { replicas, editor, style, excerpts: Vec::new(), now: 1_000, log };
    for step in 0..steps {
        (session.log)(format!("seed {seed} step {step}"));
        session.step();
    }
    session.sync_all();
    for index in 0..REPLICAS {
        session.describe(index);
    }
}

struct Replica {
    doc: Doc,
    undo: Option<UndoManager>,
    changes: Option<(Subscription, Receiver<Change>)>,
}

impl Replica {
    fn new(mut doc: Doc, dice: &mut Dice) -> Self {
        let undo = (!dice.one_in(3)).then(|| UndoManager::new(&mut doc, UndoOptions::default()));
        let changes = (!dice.one_in(4)).then(|| {
            let (sender, receiver) = channel();
            (doc.subscribe(move |change| sender.send(change.clone()).unwrap()), receiver)
        });
        Replica { doc, undo, changes }
    }

    fn take_changes(&self) -> Vec<Change> {
        let mut taken: Vec<Change> =
            self.changes.iter().flat_map(|(_, changes)| changes.try_iter()).collect();
        // A change lists its moves in no particular order, and likewise the conflicts of deleted records at the root.
        for change in &mut taken {
            change.moves.sort_by(|a, b| a.to.cmp(&b.to));
            let at_root = change.conflicts.partition_point(|conflict| conflict.path.is_empty());
            change.conflicts[..at_root].sort_by_cached_key(|conflict| format!("{conflict:?}"));
        }
        taken
    }
}

struct Session<'a> {
    replicas: Vec<Replica>,
    editor: Editor,
    style: Style,
    /// Earlier content that a replica may restore, and its pointer.
    excerpts: Vec<(String, Excerpt)>,
    now: u64,
    log: &'a mut dyn FnMut(String),
}

impl Session<'_> {
    fn dice(&mut self) -> &mut Dice {
        &mut self.editor.dice
    }

    fn step(&mut self) {
        let here = self.dice().below(REPLICAS);
        let there = (here + 1 + self.dice().below(REPLICAS - 1)) % REPLICAS;
        self.now += self.dice().pick(&[0, 1, 1_000]);
        match self.dice().below(156) {
            0..=47 => self.edit(here),
            48..=51 => self.try_edit(here),
            52..=59 => self.undo_or_redo(here),
            60..=79 => self.send(here, there),
            80..=83 => self.send_a_part(here, there),
            84..=88 => self.send_damaged(here, there),
            89..=92 => self.reload(here),
            93 | 94 => self.collect_garbage(),
            95 => self.start_from_snapshot(here),
            96..=99 => self.describe(here),
            100..=103 => self.keep_excerpt(here),
            104..=107 => self.restore(here),
            108..=117 if self.style != Style::Plain => self.move_value(here),
            118..=131 if self.style == Style::Declared => self.use_trash(here),
            132 | 133 if self.style == Style::Declared => self.initialize(here),
            _ => self.edit_board(here),
        }
        for (index, replica) in self.replicas.iter().enumerate() {
            for change in replica.take_changes() {
                (self.log)(format!("{index} hears {change:?}"));
            }
        }
    }

    fn edit(&mut self, index: usize) {
        let edits = self.dice().pick(&[1, 1, 1, 2, 4, 12]);
        self.transact(index, |tx, editor| {
            for _ in 0..edits {
                editor.map(tx, 0);
            }
        });
    }

    fn edit_board(&mut self, index: usize) {
        let shape = board::shape(self.style);
        let shown = self.replicas[index].doc.get("/board");
        let edited = board::edited(serde_json::json!(shown), self.dice());
        let is_update = self.dice().one_in(2);
        self.transact(index, |tx, _| {
            if is_update {
                tx.update_with("/board", &shape, |board| *board = edited)
            } else {
                tx.reconcile_with("/board", &edited, &shape)
            }
        });
    }

    fn initialize(&mut self, index: usize) {
        let (content, shape) = board::initial(self.dice());
        let doc = &mut self.replicas[index].doc;
        let before = doc.version().clone();
        let result = doc.initialize_with(&content, &shape);
        (self.log)(format!("{index} initializes {result:?} {:?}", doc.delta_since(&before).to_bytes()));
    }

    /// Deletes a container, or restores or drops what is in the trash.
    fn use_trash(&mut self, index: usize) {
        let pointer = self.pick_container(index);
        let mut trash = self.replicas[index].doc.trash();
        let chosen = self.dice().below(trash.len());
        let record = (!trash.is_empty()).then(|| trash.swap_remove(chosen));
        match (self.dice().below(8), record) {
            (0..=2, Some(record)) => self.transact(index, |tx, _| tx.restore_from_trash(&record.id)),
            (3, Some(record)) => self.transact(index, |tx, _| tx.delete_from_trash(&record.id)),
            (4, Some(record)) => self.transact(index, |tx, _| tx.empty_trash(record.deleted_at_ms)),
            _ => self.transact(index, |tx, _| tx.delete_value_with(&pointer, &Shape::new().declared())),
        }
        (self.log)(format!("{index} has in its trash {:?}", self.replicas[index].doc.trash()));
    }

    fn move_value(&mut self, index: usize) {
        let from = self.pick_container(index);
        let parent = self.pick_container(index);
        let name = match self.replicas[index].doc.get(&parent) {
            Some(Value::List(_)) => self.dice().pick(&["0", "-"]),
            _ => self.dice().pick(&["map0", "list0", "moved"]),
        };
        self.transact(index, |tx, _| tx.move_value(&from, &format!("{parent}/{name}")));
    }

    fn keep_excerpt(&mut self, index: usize) {
        let pointer = if self.dice().one_in(2) { String::new() } else { self.pick_container(index) };
        if let Some(excerpt) = self.replicas[index].doc.excerpt(&pointer) {
            self.excerpts.push((pointer, excerpt));
        }
    }

    fn restore(&mut self, index: usize) {
        if let Some((pointer, excerpt)) = self.excerpts.pop() {
            self.transact(index, |tx, _| tx.restore(&pointer, &excerpt));
        }
    }

    /// The pointer of a map or list that a replica shows.
    fn pick_container(&mut self, index: usize) -> String {
        let mut pointers = Vec::new();
        find_containers(&self.replicas[index].doc.value(), String::new(), &mut pointers);
        let chosen = self.dice().below(pointers.len());
        pointers.swap_remove(chosen)
    }

    /// Makes an edit, and logs its result and its delta.
    fn transact<R: Debug>(&mut self, index: usize, edit: impl FnOnce(&mut Tx<'_>, &mut Editor) -> R) {
        let doc = &mut self.replicas[index].doc;
        let before = doc.version().clone();
        let result = doc.transact(self.now, |tx| edit(tx, &mut self.editor));
        (self.log)(format!("{index} writes {result:?} {:?}", doc.delta_since(&before).to_bytes()));
    }

    fn try_edit(&mut self, index: usize) {
        let outcome = if self.dice().one_in(2) { Ok(()) } else { Err(()) };
        let doc = &mut self.replicas[index].doc;
        let result = doc.try_transact(self.now, |tx| {
            self.editor.map(tx, 0);
            outcome
        });
        (self.log)(format!("{index} tries {result:?} {}", doc.value()));
    }

    fn undo_or_redo(&mut self, index: usize) {
        let is_redo = self.dice().one_in(3);
        let Replica { doc, undo: Some(undo), .. } = &mut self.replicas[index] else { return };
        let before = doc.version().clone();
        let is_done = if is_redo { undo.redo(doc, self.now) } else { undo.undo(doc, self.now) };
        (self.log)(format!("{index} reverts {is_done} {:?}", doc.delta_since(&before).to_bytes()));
    }

    fn send(&mut self, from: usize, to: usize) {
        // A delta may also repeat events that the receiver has.
        let other = self.dice().below(4 * REPLICAS);
        let mut since = self.replicas[to].doc.version().clone();
        if let Some(other) = self.replicas.get(other) {
            since = since.meet(other.doc.version());
        }
        let delta = self.replicas[from].doc.delta_since(&since);
        self.deliver(&delta, to);
    }

    fn send_a_part(&mut self, from: usize, to: usize) {
        let events = 1 + self.dice().below(8) as u64;
        let since = self.replicas[to].doc.version();
        let sender = &self.replicas[from].doc;
        let delta = sender.delta_between(since, &sender.step(since, events));
        self.deliver(&delta, to);
    }

    fn deliver(&mut self, delta: &Delta, to: usize) {
        let doc = &mut self.replicas[to].doc;
        let result = doc.apply(delta);
        (self.log)(format!("{to} gets {:?} {result:?} {}", delta.to_bytes(), doc.value()));
    }

    /// A damaged delta may still be valid, so it goes to a copy.
    fn send_damaged(&mut self, from: usize, to: usize) {
        let honest = self.replicas[from].doc.delta_since(self.replicas[to].doc.version());
        for _ in 0..8 {
            let mut delta = honest.clone();
            let at = self.dice().below(delta.body.len());
            delta.body[at] = delta.body[at].wrapping_add(self.dice().pick(&[1, 2, 255, 254, 128]));
            let mut copy = self.replicas[to].doc.clone();
            let result = copy.apply(&delta);
            (self.log)(format!("{to} gets damaged {:?} {result:?}", delta.to_bytes()));
            (self.log)(format!("{to} would show {} {:?}", copy.value(), copy.save_without_history()));
        }
    }

    fn reload(&mut self, index: usize) {
        let is_quick = self.dice().one_in(2);
        let doc = &self.replicas[index].doc;
        let bytes = if is_quick { doc.save_quickly() } else { doc.save() };
        let loaded = Doc::load(&bytes, doc.author()).unwrap();
        (self.log)(format!("{index} reloads {bytes:?}"));
        self.replicas[index] = Replica::new(loaded, &mut self.editor.dice);
    }

    /// A new replica takes a snapshot, before or after an older state.
    fn start_from_snapshot(&mut self, index: usize) {
        let mut newcomer = Replica::new(Doc::new(ReplicaId::from_u128(99)), &mut self.editor.dice);
        let older = newcomer.doc.apply(&self.replicas[index].doc.snapshot());
        self.sync_all();
        let shallow = Doc::load(&self.replicas[index].doc.save_shallow(), ReplicaId::from_u128(98)).unwrap();
        let newer = newcomer.doc.apply(&shallow.delta_since(newcomer.doc.version()));
        (self.log)(format!("a newcomer gets {older:?} {newer:?} {}", newcomer.doc.value()));
        for change in newcomer.take_changes() {
            (self.log)(format!("a newcomer hears {change:?}"));
        }
    }

    fn sync_all(&mut self) {
        for step in 0..2 * REPLICAS {
            self.send(step % REPLICAS, (step + 1) % REPLICAS);
        }
    }

    fn collect_garbage(&mut self) {
        self.sync_all();
        let stable: VersionVector = self.replicas[0].doc.version().clone();
        for replica in &mut self.replicas {
            match self.editor.dice.below(4) {
                0 => _ = replica.doc.erase_deleted(&stable),
                _ => replica.doc.collect_garbage(&stable),
            }
        }
    }

    fn describe(&mut self, index: usize) {
        let doc = &self.replicas[index].doc;
        (self.log)(format!("{index} shows {}", doc.value()));
        (self.log)(format!("{index} has conflicts {:?}", doc.conflicts()));
        (self.log)(format!("{index} has in its trash {:?}", doc.trash()));
        (self.log)(format!("{index} saves {:?}", doc.save()));
        (self.log)(format!("{index} saves quickly {:?}", doc.save_quickly()));
        (self.log)(format!("{index} saves for older releases {:?}", doc.save_without_blocks()));
    }
}

fn find_containers(value: &Value, pointer: String, found: &mut Vec<String>) {
    match value {
        Value::Map(entries) => {
            for (key, entry) in entries {
                find_containers(entry, format!("{pointer}/{key}"), found);
            }
        }
        Value::List(elements) => {
            for (index, element) in elements.iter().enumerate() {
                find_containers(element, format!("{pointer}/{index}"), found);
            }
        }
        _ => return,
    }
    found.push(pointer);
}
