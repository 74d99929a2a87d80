//! A daemon writes all of its documents under one id, so the file of one document can repeat the event ids of another.

use std::process::Stdio;

use bytes::Bytes;
use crdt::counter::PnCounter;
use crdt::doc::{AnyDoc, Expand, Tx};
use crdt::sync::Kind;
use crdt::tree::Position;
use crdt::{Doc, ReplicaId, Replicated, VersionVector};
use serde_json::Value;
use sync_daemon::content::native::{self, NativeError};
use sync_daemon::{Peer, PeerConfig, http};
use tempfile::TempDir;

use super::{apply, copy, empty};
use crate::common::{PATIENCE, daemon, url, within};

const ADVICE: &str = "PUT its JSON instead, or use a new name";

struct Server {
    peer: Peer,
    dir: TempDir,
}

impl Server {
    async fn start() -> Server {
        let dir = tempfile::tempdir().unwrap();
        let config = PeerConfig { data_dir: Some(dir.path().join("data")), ..daemon("d", &[]) };
        Server { peer: Peer::start(config).await.unwrap(), dir }
    }

    async fn send(&self, method: &str, path: &str, body: &[u8]) -> (u16, Vec<u8>) {
        let content_type = if method == "PUT" { "application/json" } else { "application/octet-stream" };
        let request = hyper::Request::builder().method(method).uri(format!("/v1/doc/{path}"));
        let request =
            request.header("content-type", content_type).body(Bytes::copy_from_slice(body)).unwrap();
        let address = self.peer.local_addr().unwrap().to_string();
        let connection = http::Connection::new(&Default::default(), &address).unwrap();
        let answer = connection.send(request, PATIENCE).await.unwrap();
        (answer.status().as_u16(), answer.bytes().await.unwrap())
    }

    async fn put(&self, name: &str, json: &str) {
        let (status, _) = self.send("PUT", &format!("{name}?text=/t&counter=/n"), json.as_bytes()).await;
        assert!(matches!(status, 200 | 201), "{name}: {status}");
    }

    async fn file(&self, name: &str) -> Vec<u8> {
        self.send("GET", &format!("{name}?format=native"), b"").await.1
    }

    async fn post(&self, name: &str, file: &[u8]) -> u16 {
        self.send("POST", name, file).await.0
    }

    async fn assert_refuses(&self, name: &str, file: &[u8]) {
        let before = self.file(name).await;
        let (status, body) = self.send("POST", name, file).await;
        let problem: Value = serde_json::from_slice(&body).unwrap();
        assert_eq!((status, problem["code"].as_str()), (409, Some("conflict")), "{name}: {problem}");
        assert!(problem["detail"].as_str().unwrap().contains(ADVICE), "{problem}");
        assert_eq!(self.file(name).await, before);
    }

    /// Runs a command, and returns its exit code and all that it has printed.
    async fn run(&self, args: &[&str]) -> (i32, String) {
        let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_sync-daemon"));
        command.current_dir(self.dir.path()).args(args).stdin(Stdio::null()).kill_on_drop(true);
        command.env("SYNC_TO", url(&self.peer)).env_remove("SYNC_ACCESS_TOKEN");
        let output = within("the command", command.output()).await.unwrap();
        (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_file_of_another_document_is_refused() {
    let server = Server::start().await;
    let pairs = [
        (r#"{"a":1}"#, r#"{"a":2}"#),
        (r#"{"a":1}"#, r#"{"b":1,"c":[1,2]}"#),
        (r#"{"t":"milk"}"#, r#"{"t":"eggs and ham"}"#),
        (r#"{"t":"milk"}"#, r#"{"n":3}"#),
    ];
    for prefix in ["notes/", "automerge:"] {
        for (index, (first, second)) in pairs.into_iter().enumerate() {
            let [a, b] = ["a", "b"].map(|name| format!("{prefix}{name}{index}"));
            server.put(&a, first).await;
            server.put(&b, second).await;
            server.assert_refuses(&b, &server.file(&a).await).await;
            server.assert_refuses(&a, &server.file(&b).await).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_refuses_the_later_edits_of_its_original_and_takes_older_files() {
    let server = Server::start().await;
    for (original, copy) in [("notes/a", "notes/b"), ("automerge:a", "automerge:b")] {
        server.put(original, r#"{"a":1,"b":1,"t":"milk"}"#).await;
        let first = server.file(original).await;
        assert_eq!([server.post(copy, &first).await, server.post(copy, &first).await], [201, 200]);
        server.put(original, r#"{"b":1,"t":"milk"}"#).await;
        let second = server.file(original).await;
        if original == "notes/a" {
            server.assert_refuses(copy, &second).await;
        }

        server.put(copy, r#"{"a":1,"t":"milk"}"#).await;
        server.assert_refuses(copy, &second).await;
        assert_eq!([server.post(copy, &first).await, server.post(original, &first).await], [200, 200]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn import_reports_a_refused_file_as_failed() {
    let server = Server::start().await;
    for (name, json) in [("a", r#"{"a":1}"#), ("b", r#"{"b":1}"#)] {
        server.put(&format!("notes/{name}"), json).await;
    }
    server.put("old/notes/a", r#"{"other":2}"#).await;
    assert_eq!(server.run(&["export", "notes/", "out"]).await.0, 0);
    let (code, text) = server.run(&["import", "out", "--prefix", "old/"]).await;
    assert!(code == 1 && text.contains("1 imported") && text.contains("1 failed"), "{text}");
    assert!(text.contains("old/notes/a") && text.contains(ADVICE), "{text}");
}

#[track_caller]
fn assert_refused(doc: &mut AnyDoc, update: &[u8]) {
    let error = apply(doc, update).unwrap_err();
    assert!(matches!(error, NativeError::Conflict(_)) && error.to_string().contains(ADVICE), "{error}");
}

#[test]
fn every_form_of_a_whole_doc_is_compared() {
    let [ours, mut theirs] = ["milk", "eggs and ham"].map(|text| {
        let mut doc = Doc::new(ReplicaId::from_u128(7));
        doc.transact(0, |tx| tx.text("t").insert(0, text));
        doc
    });
    let (mut doc, nothing) = (native::decode(Kind::DOC, &ours.save()).unwrap(), VersionVector::new());
    let delta = theirs.delta_since(&nothing).to_bytes();
    for update in [theirs.save(), theirs.save_shallow(), theirs.save_since(&nothing), delta] {
        assert_refused(&mut doc, &update);
    }
    theirs.keep_history();
    assert_refused(&mut doc, &theirs.save());
}

#[test]
fn typed_documents_are_compared() {
    let add = |doc: &mut AnyDoc, amount| {
        doc.as_typed_mut().unwrap().update(0, |n: &mut PnCounter, cx| n.add(amount, cx)).unwrap();
        native::encode(doc, false).unwrap()
    };
    let mut doc = empty(Kind::TYPED);
    let (old, other) = (add(&mut doc, 5), add(&mut empty(Kind::TYPED), 6));
    let newer = add(&mut copy(&mut doc), 1);
    assert_refused(&mut doc, &other);
    apply(&mut doc, &newer).and_then(|()| apply(&mut doc, &old)).unwrap();
    assert_eq!(doc.as_typed().unwrap().view(|n: &PnCounter| n.get()).unwrap(), 6);
}

fn edit_at_random(tx: &mut Tx<'_>, rng: &mut fastrand::Rng) {
    let (key, n) = (["a", "b"][rng.usize(..2)], rng.i64(0..3));
    let mut map = tx.map("m");
    let (chars, elements) = (map.text(key).len(), map.list(key).len());
    let nodes = map.tree(key).children(None);
    match rng.u8(..21) {
        0 | 1 => map.put(key, n),
        2 => map.remove(key),
        3 => map.delete(key),
        4 => map.create_map(key).put("x", n),
        5 => map.create_text(key).insert(0, "new"),
        6 | 7 => map.text(key).insert(rng.usize(..=chars), "añb"),
        8 if chars > 1 => map.text(key).delete(rng.usize(..chars - 1)..chars - 1),
        9 if chars > 0 => map.text(key).mark(0..chars, "bold", n, Expand::After),
        10 => map.list(key).insert_map(rng.usize(..=elements)).put("x", n),
        11 if elements > 0 => _ = map.list(key).remove(rng.usize(..elements)),
        12 if elements > 0 => _ = map.list(key).move_to(0, elements - 1),
        13 => map.counter(key).add(n + 1),
        14 => map.rw_set(key).insert(n),
        15 => map.rw_set(key).remove(n),
        16 => map.max(key).set(n),
        17 => map.log(key).append(n),
        18 if !nodes.is_empty() => _ = map.tree(key).remove(nodes[0]),
        19 => _ = map.tree(key).create(None, Position::First),
        _ => map.list(key).push(n),
    }
}

#[test]
fn replicas_of_one_document_never_contradict_each_other() {
    for seed in 0..6 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut docs = [1, 2, 3].map(|id| Doc::new(ReplicaId::from_u128(id)));
        if seed % 4 == 0 {
            docs[0].keep_history();
        }
        let merge = |docs: &mut [Doc; 3], to: usize, from: usize| {
            let delta = docs[from].delta_since(docs[to].version());
            docs[to].apply(&delta).unwrap();
        };
        let mut files = Vec::new();
        for step in 0..80 {
            let at = rng.usize(..3);
            let version = docs[at].version().clone();
            match rng.u8(..16) {
                0..3 => merge(&mut docs, at, (at + 1) % 3),
                3 => {
                    docs[at].trim_history(&version);
                    docs[at].erase_deleted(&version);
                }
                4 => {
                    for (to, from) in [(0, 1), (0, 2), (1, 0), (2, 0)] {
                        merge(&mut docs, to, from);
                    }
                    let stable = docs[at].version().clone();
                    docs[at].collect_garbage(&stable);
                }
                _ => docs[at].transact(step, |tx| edit_at_random(tx, &mut rng)),
            }
            let file = if rng.bool() { docs[at].save() } else { docs[at].save_shallow() };
            files.push(Doc::load(&file, ReplicaId::MIN).unwrap());
            for other in [&files[rng.usize(..files.len())], &files[files.len() - 1], &docs[(at + 1) % 3]] {
                assert!(!docs[at].contradicts(other), "seed {seed}, step {step}");
            }
        }
    }
}
