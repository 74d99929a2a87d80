//! JSON edits and restored versions of `Doc` and automerge documents, without a daemon. `tests/clients/json.test.mjs`
//! has the same edits over HTTP, with automerge-repo clients.

mod edits;
mod moves;
mod pieces;
mod random;
mod restore;
mod rules;
mod trash;

use crdt::doc::AnyDoc;
use crdt::sync::{Document, Kind};
use crdt::{ReplicaId, Replicated};
use serde_json::Value;
use sync_daemon::internal::content::json::{JsonEdit, JsonError, JsonOptions, read, write};

const KINDS: [Kind; 2] = [Kind::DOC, Kind::AUTOMERGE];

fn empty(kind: Kind, author: u128) -> AnyDoc {
    AnyDoc::create(kind, ReplicaId::from_u128(author)).unwrap()
}

/// A document in which `body` is a text and `likes` a counter, at any depth.
fn create(kind: Kind, content: Value) -> AnyDoc {
    let (mut doc, options) = (empty(kind, 1), JsonOptions::default().text("/**/body").counter("/**/likes"));
    write(&mut doc, 1, &JsonEdit::Put(content), &options).unwrap();
    doc
}

fn fork(doc: &AnyDoc, author: u128) -> AnyDoc {
    let mut copy = empty(doc.kind(), author);
    copy.apply(&doc.delta_since(copy.version())).unwrap();
    copy
}

/// Exchanges all edits, and returns the content that both replicas then have.
#[track_caller]
fn sync(a: &mut AnyDoc, b: &mut AnyDoc) -> Value {
    a.apply(&b.delta_since(a.version())).unwrap();
    b.apply(&a.delta_since(b.version())).unwrap();
    assert_eq!(a.value(), b.value());
    read(a)
}

fn apply(doc: &mut AnyDoc, edit: Result<JsonEdit, JsonError>) -> Result<(), JsonError> {
    write(doc, 2, &edit?, &JsonOptions::default())
}

fn put(doc: &mut AnyDoc, json: impl ToString) -> Result<(), JsonError> {
    apply(doc, JsonEdit::parse_put(json.to_string().as_bytes()))
}

fn merge(doc: &mut AnyDoc, json: Value) -> Result<(), JsonError> {
    apply(doc, JsonEdit::parse_merge_patch(json.to_string().as_bytes()))
}

fn patch(doc: &mut AnyDoc, json: Value) -> Result<(), JsonError> {
    apply(doc, JsonEdit::parse_json_patch(json.to_string().as_bytes()))
}

fn pick<'a, T>(rng: &mut fastrand::Rng, items: &'a [T]) -> &'a T {
    &items[rng.usize(..items.len())]
}

/// The seeds of a random test. `JSON_SEEDS` asks for another number of them.
fn seeds(default: u64) -> std::ops::Range<u64> {
    0..std::env::var("JSON_SEEDS").map_or(default, |count| count.parse().unwrap())
}
