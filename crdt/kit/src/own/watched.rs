//! [`Watched`] checks that patches describe exactly what changed. Applying them to the old value must give the new value.

use std::sync::mpsc;

use crdt::doc::{Change, ListMut, MapMut, Patch, Scalar, Tx, UndoManager, UndoOptions, Value};
use crdt::testkit::{Deltas, Model, Pick};
use crdt::{Delta, Doc, VersionVector};

use super::{id, same};

/// A document, and a screen that follows it by its patches alone.
#[derive(Clone)]
pub(crate) struct Watched {
    doc: Doc,
    undo: UndoManager,
    screen: Value,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Edit {
    Any([u8; 3]),
    Put(&'static str, i64),
    /// Edits the list `todo`.
    List([u8; 2]),
    /// Moves an element of that list, and optionally makes the reverse move.
    Move {
        from: u8,
        to: u8,
        and_back: bool,
    },
    Undo,
}

/// Returns the changes that a subscriber receives while `act` runs.
pub(super) fn changes(doc: &mut Doc, act: impl FnOnce(&mut Doc)) -> Vec<Change> {
    let (sender, changes) = mpsc::channel();
    let _subscription = doc.subscribe(move |change| _ = sender.send(change.clone()));
    act(doc);
    changes.try_iter().collect()
}

impl Watched {
    fn watch(&mut self, act: impl FnOnce(&mut Doc, &mut UndoManager)) {
        for Change { patches, .. } in changes(&mut self.doc, |doc| act(doc, &mut self.undo)) {
            let before = self.screen.clone();
            for patch in &patches {
                assert_eq!(self.screen.apply_patch(patch), Ok(()), "{patch:?}");
                // A patch must change its value, with three exceptions. A list index may have referred to
                // another element, a text that was inserted and removed may have hidden the value, and a
                // deleted key is reported with its whole value even if that is unchanged.
                if let Patch::Value { path, value } = patch
                    && !patches.iter().any(|patch| matches!(patch, Patch::Text { .. }))
                    && !path.contains("/todo/")
                    && !path.contains("/days/")
                    && !path.starts_with("/draft")
                {
                    assert_ne!(before.pointer(path), value.as_ref(), "{patch:?} changes nothing");
                }
            }
        }
    }
}

impl Model for Watched {
    type Command = Edit;
    type View = Value;

    fn new(me: u8) -> Self {
        let mut doc = Doc::new(id(me));
        Watched { undo: UndoManager::new(&mut doc, UndoOptions::default()), screen: doc.value(), doc }
    }

    fn command(&self, pick: &mut Pick<'_>) -> Edit {
        let [what, kind, a, b] = [(); 4].map(|()| pick.byte());
        // Once the list exists, favour moves, so that replicas move its elements concurrently.
        match (what % 8, self.screen.pointer("/todo").is_some()) {
            (7, _) => Edit::Undo,
            (6, _) | (5, true) => Edit::List([a % 5, b]),
            (3 | 4, true) => Edit::Move { from: a, to: b, and_back: kind % 3 == 2 },
            _ if kind % 6 == 5 => Edit::Put(["title", "form", "todo"][usize::from(a % 3)], i64::from(b % 4)),
            _ => Edit::Any([kind, a, b]),
        }
    }

    fn edit(&mut self, now: u64, command: &Edit) {
        self.watch(|doc, undo| match *command {
            Edit::Put(key, n) => {
                doc.transact(now, |tx| tx.put(key, n));
                assert_eq!(
                    doc.get(&format!("/{key}")),
                    Some(n.into()),
                    "a put must replace a value of any type"
                );
            }
            Edit::Any([kind, a, b]) => doc.transact(now, |tx| edit(tx, kind, a, b)),
            Edit::List([a, b]) => doc.transact(now, |tx| edit_list(&mut tx.list("todo"), a, b)),
            Edit::Move { from, to, and_back } => doc.transact(now, |tx| {
                let mut list = tx.list("todo");
                let [from, to] = [from, to].map(|at| usize::from(at) % (list.len() + 1));
                list.move_to(from, to);
                if and_back {
                    list.move_to(to, from);
                }
            }),
            Edit::Undo => _ = undo.undo(doc, now),
        });
    }

    fn merge(&mut self, other: &Self) {
        self.watch(|doc, _| Model::merge(doc, &other.doc));
    }

    fn view(&self) -> Value {
        self.doc.value()
    }

    fn invariant(&self) -> Result<(), String> {
        let shown = self.view();
        same!(&self.screen, &shown);
        // Losing moves leave placeholders, which must not count towards indexes. Nulls are skipped, because a
        // partly received move can show an element that has no content yet.
        let list = shown.pointer("/todo").and_then(Value::as_list).unwrap_or_default();
        let at = |index| self.doc.get(&format!("/todo/{index}"));
        for (index, value) in list.iter().enumerate().filter(|(_, value)| **value != Scalar::Null.into()) {
            same!(at(index).as_ref(), Some(value));
        }
        same!(at(list.len()), None);
        Ok(())
    }
}

impl Deltas for Watched {
    type Version = VersionVector;
    type Delta = Delta;

    fn version(&self) -> VersionVector {
        self.doc.version()
    }

    fn delta_since(&self, since: &VersionVector) -> Delta {
        self.doc.delta_since(since)
    }

    fn apply_delta(&mut self, delta: &Delta) {
        self.watch(|doc, _| doc.apply_delta(delta));
    }
}

fn edit(tx: &mut Tx<'_>, kind: u8, a: u8, b: u8) {
    match kind % 6 {
        _ if kind >= 192 => edit_draft(tx, kind, a, b),
        0 => edit_list(&mut tx.list("todo"), a, b),
        1 => {
            let all = ["page-k", "page-l", "votes", "note", "days", "log", "x", "open"];
            tx.map("form").remove(all[usize::from(b % 8)]);
        }
        2 => tx.remove(["form", "todo", "title"][usize::from(b % 3)]),
        3 => edit_map(&mut tx.map("form").map(["page-k", "page-l"][usize::from(a % 2)]), a / 2, b),
        _ => edit_map(&mut tx.map("form"), a, b),
    }
}

/// Edits the only map in which keys are deleted and empty containers are created.
fn edit_draft(tx: &mut Tx<'_>, kind: u8, a: u8, b: u8) {
    let key = ["note", "days", "page-k"][usize::from(b % 3)];
    match (kind % 6, a % 3) {
        (0, 0) => _ = tx.map("draft").create_text(key),
        (0, 1) => _ = tx.map("draft").create_list(key),
        (0, _) => _ = tx.map("draft").create_map(key),
        (1, 0) => tx.delete("draft"),
        (1, 1) => _ = tx.map("draft").list("days").delete(0),
        (1 | 2, _) => tx.map("draft").delete(key),
        _ => edit_map(&mut tx.map("draft"), a, b),
    }
}

fn edit_map(map: &mut MapMut<'_>, a: u8, b: u8) {
    match a % 12 {
        8 => map.log(["log", "days", "x"][usize::from(b % 3)]).append(i64::from(b)),
        9 => map.max(["log", "x"][usize::from(b % 2)]).set(100 + i64::from(b / 2 % 8)),
        10 if b.is_multiple_of(2) => {
            map.rw_set(["log", "days"][usize::from(a / 16 % 2)]).insert(1000 + i64::from(b % 3))
        }
        10 => map.rw_set("log").remove(1000 + i64::from(b % 3)),
        11 if b.is_multiple_of(2) => map.dw_flag("open").enable(),
        11 => map.dw_flag("open").disable(),
        0 | 1 => {
            let mut text = map.text("note");
            let pos = usize::from(b) % (text.len() + 1);
            text.replace(pos..pos + usize::from(b % 3), ["", "a", "bcd", "é"][usize::from(b / 64)]);
        }
        2 => map.put(["x", "page-k", "days"][usize::from(b / 64 % 3)], i64::from(b % 4)),
        3 => map.offer("choice", i64::from(b % 4)),
        4 => map.counter("votes").add(i64::from(b % 3) - 1),
        5 if b.is_multiple_of(2) => map.set("tags").insert(i64::from(b % 3)),
        5 => map.set("tags").remove(i64::from(b % 3)),
        6 if b.is_multiple_of(2) => map.flag("done").enable(),
        6 => map.flag("done").disable(),
        _ => edit_list(&mut map.list("days"), a.rotate_left(3), b),
    }
}

fn edit_list(list: &mut ListMut<'_>, a: u8, b: u8) {
    let at = usize::from(b) % (list.len() + 1);
    match a % 10 {
        8 => drop(list.map(at).map(|mut map| map.remove("x"))),
        9 => drop(list.text(at).map(|mut text| text.delete(0..usize::MAX))),
        0 => list.insert(at, i64::from(b % 4)),
        1 => list.insert_map(at).put("x", i64::from(b % 4)),
        2 => list.insert_text(at).insert(0, "abc"),
        3 => {
            list.remove(at);
        }
        4 => {
            list.move_to(at, usize::from(a) % (list.len() + 1));
        }
        5 => drop(list.map(at).map(|mut map| map.put("x", i64::from(a % 4)))),
        6 => drop(list.text(at).map(|mut text| text.insert(1, "x"))),
        _ => {
            list.put(at, i64::from(a % 4));
        }
    }
}
