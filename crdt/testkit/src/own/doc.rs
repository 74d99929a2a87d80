//! The kit's model of documents. [`edit_doc`] edits every type that a document can hold.

use std::cell::OnceCell;

use crdt_core::testkit::Pick;
use crdt_core::testkit::id;
use crdt_core::testkit::situation::{reach, reach_if};
use crdt_core::tree::Position;
use crdt_core::{Delta, Replicated, VersionVector};
use crdt_doc::{Conflict, Doc, Expand, ListMut, MapMut, Rule, Scalar, TextMut, TreeMut, Tx, Value};

use crate::model::{Codec, Deltas, Model};

impl Model for Doc {
    type Command = [u8; 4];
    type View = (Value, Vec<Option<Value>>, Vec<Conflict>);

    fn new(me: u8) -> Self {
        Doc::new(id(me))
    }

    fn command(&self, pick: &mut Pick<'_>) -> [u8; 4] {
        let [kind, a, b, c] = [(); 4].map(|()| pick.byte());
        // Small scopes use only the first few kinds: a text, its removal, and two other types.
        let kind = [0, 19, 8, 12].get(usize::from(kind)).copied().unwrap_or(kind);
        // Edits spread over so many values that they rarely meet. Half of them therefore return to what exists.
        let nodes = self.tree("t").map_or(0, |tree| tree.walk().count());
        match pick.byte() / 32 {
            4 if self.text("k").is_some_and(|text| !text.is_empty()) => [22, 0, b, c],
            5 if self.get("/v/0").is_some() => [if self.get("/v/1").is_some() { 26 } else { 24 }, a, b, c],
            6 | 7 if nodes > 1 => [13, a, b, c],
            6 | 7 if nodes > 0 => [12, a, 1, c],
            _ => [kind, a, b, c],
        }
    }

    /// Runs one transaction, which makes one or two edits.
    fn edit(&mut self, now: u64, [kind, a, b, c]: &[u8; 4]) {
        self.transact(now, |tx| {
            edit_doc(tx, *kind, *a, *b, *c);
            if *kind >= 192 {
                edit_doc(tx, *c, *b, *a, *kind);
            }
        });
    }

    fn merge(&mut self, other: &Self) {
        self.apply_delta(&if goes_whole(other, self) { other.snapshot() } else { events(other) });
    }

    fn sender(&self) -> impl Fn(&mut Self) {
        let (by_whole, by_events) = (OnceCell::new(), OnceCell::new());
        move |other| {
            if Replicated::version(other).covers(Replicated::version(self)) {
                return;
            }
            other.apply_delta(if goes_whole(self, other) {
                by_whole.get_or_init(|| self.snapshot())
            } else {
                by_events.get_or_init(|| events(self))
            });
        }
    }

    /// The view is the whole value, the texts with their marks, and the conflicts.
    fn view(&self) -> Self::View {
        let elements = match self.get("/v") {
            Some(Value::List(all)) => all.len(),
            _ => 0,
        };
        let marks = ["k", "l", "m"].map(|name| self.to_delta(name));
        let of_list = (0..elements).map(|at| self.to_delta(&format!("/v/{at}")));
        let conflicts = self.conflicts();
        conflicts.iter().for_each(note_situation);
        (self.value(), marks.into_iter().chain(of_list).collect(), conflicts)
    }

    fn reborn(&mut self, me: u8) {
        if let Ok(again) = Doc::load(&self.save(), id(me)) {
            *self = again;
        }
    }
}

fn note_situation(conflict: &Conflict) {
    reach_if(conflict.is_tie(), "concurrent writes had the same timestamp");
    reach(match conflict {
        Conflict { mark: Some(_), .. } => "concurrent marks overlapped",
        Conflict { rule: Rule::Circle, .. } => "two moves made a cycle",
        Conflict { rule: Rule::Later, item: Some(_), .. } => "one node or element was moved concurrently",
        Conflict { rule: Rule::Later, .. } => "one key was written concurrently",
        Conflict { rule: Rule::EditStays, .. } => "a write survived a concurrent removal",
        Conflict { rule: Rule::RemovalWins, .. } => "a removal overrode a concurrent edit",
        _ => return,
    });
}

/// Whether `from` is sent as a snapshot instead of as events. The two directions of a merge use different forms.
fn goes_whole(from: &Doc, to: &Doc) -> bool {
    from.author() < to.author()
}

/// Returns all events of the document as a delta.
fn events(doc: &Doc) -> Delta {
    Replicated::delta_since(doc, &VersionVector::new())
}

by_deltas!(Doc);

impl Codec for Doc {
    fn to_bytes(&self) -> Vec<u8> {
        self.save()
    }

    fn from_bytes(me: u8, bytes: &[u8]) -> Result<Self, String> {
        Doc::load(bytes, id(me)).map_err(|error| error.to_string())
    }
}

/// Makes the document edit that four bytes select. Any bytes are valid, and together they reach every type
/// that a document can hold.
///
/// ```
/// use crdt::testkit::edit_doc;
/// use crdt::{Doc, ReplicaId};
/// let mut doc = Doc::new(ReplicaId::from_u128(1));
/// doc.transact(0, |tx| edit_doc(tx, 0, 0, 0, 3));
/// assert_eq!(doc.value().to_string(), r#"{"k":"word"}"#);
/// ```
pub fn edit_doc(tx: &mut Tx<'_>, kind: u8, a: u8, b: u8, c: u8) {
    let key = ["k", "l", "m"].get(usize::from(a % 3)).copied().unwrap_or_default();
    match kind % 40 {
        3 if b >= 128 => mark(&mut tx.text(key), b, c),
        0..=3 => edit_text(&mut tx.text(key), 0, b, c),
        4 | 5 => edit_text(&mut tx.text(key), 1, b, c),
        6 => tx.map("m").map(key).put("x", i64::from(b)),
        7 if c >= 128 => tx.map("m").delete(key),
        7 => tx.map("m").remove(key),
        8 => tx.counter(key).add(i64::from(b) - 128),
        9 => tx.set(key).insert(i64::from(b % 4)),
        10 => tx.set(key).remove(i64::from(b % 4)),
        11 => tx.offer(key, i64::from(b)),
        kind @ 12..=15 => edit_tree(&mut tx.tree("t"), kind, b, c),
        16 => tx.put(key, i64::from(b)),
        17 => tx.flag(key).enable(),
        18 => tx.flag(key).disable(),
        19 if c >= 128 => tx.delete(key),
        19 => tx.remove(key),
        20 => edit_map(tx.map("m"), a, b, c),
        21 => edit_map(tx.map("m").map("n"), a, b, c),
        22 => mark(&mut tx.text(key), b, c),
        23 if a.is_multiple_of(8) => {
            tx.remove(["t", "v", "m"].get(usize::from(b % 3)).copied().unwrap_or_default())
        }
        23 if a % 8 == 1 => tx.delete(["t", "v", "m"].get(usize::from(b % 3)).copied().unwrap_or_default()),
        23 if a % 8 < 5 => create(tx, key, b),
        32 => tx.max(key).set(i64::from(b % 8)),
        33 => tx.min(key).set(i64::from(b % 8)),
        34 => tx.dw_flag(key).enable(),
        35 => tx.dw_flag(key).disable(),
        36 => tx.rw_set(key).insert(i64::from(b % 4)),
        37 => tx.rw_set(key).remove(i64::from(b % 4)),
        38 => tx.log(key).append(i64::from(b)),
        _ => edit_list(tx.list("v"), kind, a, b, c),
    }
}

/// Creates a container that exists while it is empty.
fn create(map: &mut MapMut<'_>, key: &str, kind: u8) {
    match kind % 3 {
        0 => _ = map.create_text(key),
        1 => _ = map.create_list(key),
        _ => _ = map.create_map(key),
    }
}

/// Inserts, deletes or replaces text.
fn edit_text(text: &mut TextMut<'_>, kind: u8, b: u8, c: u8) {
    let pos = usize::from(b) % (text.len() + 1);
    match kind % 2 {
        0 => text.insert(pos, ["a", "é", "👋", "word"].get(usize::from(c % 4)).copied().unwrap_or_default()),
        _ if c >= 192 => text.replace(pos..pos + usize::from(c % 5), "new"),
        _ => text.delete(pos..pos + usize::from(c % 5)),
    }
}

/// Marks or unmarks a range of a text.
fn mark(text: &mut TextMut<'_>, b: u8, c: u8) {
    let from = usize::from(b) % (text.len() + 1);
    let range = from..from + usize::from(c % 7);
    let expand = [Expand::None, Expand::Before, Expand::After, Expand::Both];
    let key = ["x", "y"].get(usize::from(b / 2 % 2)).copied().unwrap_or_default();
    let value = Some(i64::from(c / 7 % 3)).filter(|value| *value > 0);
    let expand = expand.get(usize::from(b / 4 % 4)).copied().unwrap_or_default();
    text.mark(range, key, value.map_or(Scalar::Null, Scalar::from), expand);
}

/// Edits a value of any type in a map.
fn edit_map(mut map: MapMut<'_>, a: u8, b: u8, c: u8) {
    match a % 19 {
        0 => map.put("p", i64::from(b)),
        1 => map.offer("p", i64::from(b)),
        2 => map.counter("p").add(i64::from(b) - 128),
        3 => map.set("s").insert(i64::from(b % 4)),
        4 => map.set("s").remove(i64::from(b % 4)),
        5 => map.flag("f").enable(),
        6 => map.flag("f").disable(),
        7 if b >= 128 => mark(&mut map.text("p"), b, c),
        7 => edit_text(&mut map.text("p"), c / 64, b, c),
        8 => edit_list(map.list("l"), a, a, b, c),
        9 => edit_tree(&mut map.tree("t"), c, b, c),
        10 => {
            let key = ["p", "s", "f", "l", "t", "x"].get(usize::from(b % 6)).copied().unwrap_or_default();
            if c >= 128 { map.delete(key) } else { map.remove(key) }
        }
        11 if c >= 128 => {
            create(&mut map, ["p", "l", "n"].get(usize::from(b % 3)).copied().unwrap_or_default(), b)
        }
        12 => map.max("x").set(i64::from(b % 8)),
        13 => map.min("x").set(i64::from(b % 8)),
        14 => map.dw_flag("x").enable(),
        15 => map.dw_flag("x").disable(),
        16 => map.rw_set("s").insert(i64::from(b % 4)),
        17 => map.rw_set("s").remove(i64::from(b % 4)),
        18 => map.log("x").append(i64::from(b)),
        _ => map.map("n").put("x", i64::from(b)),
    }
}

/// Inserts, moves, overwrites, edits or removes a list element.
fn edit_list(mut list: ListMut<'_>, kind: u8, a: u8, b: u8, c: u8) {
    let (at, to) = (usize::from(b) % (list.len() + 1), usize::from(c));
    match kind % 8 {
        0 => list.insert(at, i64::from(c)),
        1 if a.is_multiple_of(4) => edit_list(list.insert_list(at), 0, a, b, c),
        1 if a.is_multiple_of(2) => list.insert_text(at).insert(0, "word"),
        1 => list.insert_map(at).put("x", i64::from(c)),
        2 | 3 => drop(list.move_to(at, to % list.len().max(1))),
        4 => drop(list.put(at, i64::from(c))),
        5 if c >= 128 => drop(list.delete(at)),
        5 => drop(list.remove(at)),
        _ => {
            if let Some(mut text) = list.text(at) {
                if a < 128 { mark(&mut text, c, a) } else { edit_text(&mut text, a, c, a) }
            } else if let Some(mut inner) = list.list(at) {
                inner.insert(0, i64::from(c));
            } else if let Some(mut map) = list.map(at) {
                if c.is_multiple_of(3) { map.remove("x") } else { map.counter("x").add(i64::from(c)) }
            }
        }
    }
}

/// Creates, moves, edits or removes tree nodes.
fn edit_tree(tree: &mut TreeMut<'_>, kind: u8, b: u8, c: u8) {
    let mut nodes = tree.children(None);
    nodes.extend(nodes.clone().into_iter().flat_map(|node| tree.children(Some(node))));
    let pick = |n: u8| nodes.get(usize::from(n) % (nodes.len() + 1)).copied();
    let position = if c.is_multiple_of(2) { Position::First } else { Position::At(usize::from(c % 5)) };
    match (kind % 4, pick(b)) {
        (0, parent) => drop(Some(tree.create(parent, position))),
        (1, Some(node)) => drop(Some(tree.move_to(node, pick(c), position))),
        (2, Some(node)) if c.is_multiple_of(3) => drop(Some(tree.remove(node))),
        (3, None) => tree.purge(),
        (_, Some(node)) => {
            if let Some(mut data) = tree.data(node) {
                data.put("n", i64::from(c));
                data.text("t").insert(0, "x");
            }
        }
        (_, None) => {}
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::mpsc;

    use super::*;
    use crdt_core::ReplicaId;
    use crdt_doc::text::TextPatch;
    use crdt_doc::{Patch, TreePatch};

    /// Covers the types that patches do not distinguish. Each must appear when it is added, and disappear when
    /// it is removed.
    #[test]
    fn each_value_type_can_be_added_and_removed() {
        for (add, take) in
            [(8, 19), (9, 10), (11, 19), (17, 18), (32, 19), (33, 19), (34, 35), (36, 37), (38, 19)]
        {
            let mut doc = Doc::new(ReplicaId::from_u128(1));
            doc.transact(0, |tx| edit_doc(tx, add, 0, 5, 0));
            assert!(doc.get("/k").is_some(), "{add}");
            doc.transact(1, |tx| edit_doc(tx, take, 0, 5, 0));
            assert_eq!(doc.get("/k"), None, "{add}");
        }
    }

    /// The random edits must add and remove every kind of content, so that the laws cover all that `Tx` offers.
    #[test]
    fn random_edits_cover_every_kind_of_content() {
        let (sender, changes) = mpsc::channel();
        for a in 0..24u8 {
            let mut doc = Doc::new(ReplicaId::from_u128(1));
            let sender = sender.clone();
            let _listens = doc
                .subscribe(move |change| change.patches.iter().for_each(|p| sender.send(told(p)).unwrap()));
            for n in 0..256_u32 {
                // A checksum gives four bytes that do not depend on each other.
                let command = crc32fast::hash(format!("{a} {n}").as_bytes()).wrapping_mul(0x9e37_79b9);
                Model::edit(&mut doc, 0, &command.to_be_bytes());
            }
        }
        let seen: BTreeSet<&str> = changes.try_iter().collect();
        let all = [
            "elements come",
            "elements go",
            "marks come",
            "marks go",
            "nodes come",
            "nodes go",
            "nodes move",
            "text comes",
            "text goes",
            "a flag",
            "a number",
            "several values or members",
            "a value goes",
        ];
        assert_eq!(seen, all.into_iter().collect());
    }

    fn told(patch: &Patch) -> &'static str {
        match patch {
            Patch::Text { patch: TextPatch::Insert { .. }, .. } => "text comes",
            Patch::Text { .. } => "text goes",
            Patch::Mark { value: Some(_), .. } => "marks come",
            Patch::Mark { .. } => "marks go",
            Patch::List { inserted, .. } if inserted.is_empty() => "elements go",
            Patch::List { .. } => "elements come",
            Patch::Tree { patch: TreePatch::Create { .. }, .. } => "nodes come",
            Patch::Tree { patch: TreePatch::Move { .. }, .. } => "nodes move",
            Patch::Tree { .. } => "nodes go",
            Patch::Value { value: Some(Value::List(_)), .. } => "several values or members",
            Patch::Value { value: Some(Value::Scalar(Scalar::Bool(_))), .. } => "a flag",
            Patch::Value { value: Some(_), .. } => "a number",
            Patch::Value { value: None, .. } => "a value goes",
            other => panic!("the test does not know this patch: {other:?}"),
        }
    }
}
