//! The edits of each work, and the content that they must lead to.

use serde_json::{Map, Value as Json, json};

use crate::random::{Random, id};

pub(crate) const WORKS: [&str; 8] = [
    "list-append",
    "list-insert",
    "list-move",
    "list-remove",
    "map-set",
    "map-overwrite",
    "records-create",
    "records-edit",
];

/// The container at the root of the document that a work edits.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Root {
    List,
    Map,
    Records,
}

impl Root {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Root::List => "list",
            Root::Map => "map",
            Root::Records => "records",
        }
    }
}

/// An entry of an issue tracker. The body is a collaborative text.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) title: String,
    pub(crate) body: String,
    pub(crate) done: bool,
    pub(crate) rank: i64,
    /// A counter, in libraries that have one.
    pub(crate) votes: i64,
    /// A set, in libraries that have one. The labels are in order, so that a set and a list read the same.
    pub(crate) labels: [String; 2],
}

#[derive(Debug)]
pub(crate) enum Edit {
    Insert {
        index: usize,
        value: i64,
    },
    /// Moves an element, so that it is at `to` afterwards.
    Move {
        from: usize,
        to: usize,
    },
    Remove {
        index: usize,
    },
    Set {
        key: String,
        value: i64,
    },
    Create {
        key: String,
        record: Record,
    },
    Retitle {
        key: String,
        title: String,
    },
}

#[derive(Debug)]
pub(crate) struct Work {
    pub(crate) root: Root,
    /// The edits that come first, and are not measured.
    pub(crate) setup: Vec<Edit>,
    pub(crate) edits: Vec<Edit>,
    /// The content of the root after all edits.
    pub(crate) expected: Json,
}

impl Work {
    /// One of [`WORKS`], with `size` elements, keys or records.
    pub(crate) fn named(name: &str, size: usize) -> Option<Work> {
        let random = &mut Random::new(11);
        let (root, setup, edits) = match name {
            "list-append" => (Root::List, Vec::new(), appends(size, random)),
            "list-insert" => (Root::List, Vec::new(), insertions(size, random)),
            "list-move" => (Root::List, appends(size, random), moves(size, random)),
            "list-remove" => (Root::List, appends(size, random), removals(size, random)),
            "map-set" => (Root::Map, Vec::new(), writes(size, key)),
            "map-overwrite" => (Root::Map, Vec::new(), writes(size, |_| key(0))),
            "records-create" => (Root::Records, Vec::new(), records(size, random)),
            "records-edit" => (Root::Records, records(size, random), new_titles(size, random)),
            _ => return None,
        };
        let expected = content(root, setup.iter().chain(&edits));
        Some(Work { root, setup, edits, expected })
    }
}

fn key(number: usize) -> String {
    format!("{:012x}", id(number) >> 16)
}

fn number(random: &mut Random) -> i64 {
    random.below(1 << 30) as i64
}

fn appends(size: usize, random: &mut Random) -> Vec<Edit> {
    (0..size).map(|index| Edit::Insert { index, value: number(random) }).collect()
}

fn insertions(size: usize, random: &mut Random) -> Vec<Edit> {
    (0..size).map(|len| Edit::Insert { index: random.below(len + 1), value: number(random) }).collect()
}

fn moves(size: usize, random: &mut Random) -> Vec<Edit> {
    let mut edits = Vec::new();
    for _ in 0..size / 2 {
        let from = random.below(size);
        // A move to the same place would cause no patch.
        let to = (from + 1 + random.below(size - 1)) % size;
        edits.push(Edit::Move { from, to });
    }
    edits
}

fn removals(size: usize, random: &mut Random) -> Vec<Edit> {
    (0..size / 2).map(|removed| Edit::Remove { index: random.below(size - removed) }).collect()
}

fn writes(count: usize, key: impl Fn(usize) -> String) -> Vec<Edit> {
    (0..count).map(|n| Edit::Set { key: key(n), value: n as i64 }).collect()
}

fn records(size: usize, random: &mut Random) -> Vec<Edit> {
    let mut edits = Vec::new();
    for n in 0..size {
        let record = Record {
            title: random.letters(20),
            body: random.letters(50),
            done: random.below(3) == 0,
            rank: n as i64,
            votes: 1 + random.below(9) as i64,
            labels: ["open".to_owned(), format!("sprint-{}", random.below(8))],
        };
        edits.push(Edit::Create { key: key(n), record });
    }
    edits
}

fn new_titles(size: usize, random: &mut Random) -> Vec<Edit> {
    (0..size).map(|_| Edit::Retitle { key: key(random.below(size)), title: random.letters(20) }).collect()
}

/// Makes the edits in plain collections, and returns the content of the root.
fn content<'a>(root: Root, edits: impl Iterator<Item = &'a Edit>) -> Json {
    let mut list = Vec::new();
    let mut map = Map::new();
    for edit in edits {
        match edit {
            Edit::Insert { index, value } => list.insert(*index, *value),
            Edit::Move { from, to } => {
                let value = list.remove(*from);
                list.insert(*to, value);
            }
            Edit::Remove { index } => {
                list.remove(*index);
            }
            Edit::Set { key, value } => {
                map.insert(key.clone(), json!(value));
            }
            Edit::Create { key, record } => {
                let Record { title, body, done, rank, votes, labels } = record;
                let fields = json!({
                    "title": title, "body": body, "done": done, "rank": rank, "votes": votes, "labels": labels,
                });
                map.insert(key.clone(), fields);
            }
            Edit::Retitle { key, title } => map[key]["title"] = json!(title),
        }
    }
    match root {
        Root::List => json!(list),
        Root::Map | Root::Records => Json::Object(map),
    }
}
