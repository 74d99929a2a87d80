//! Documents are stored whole, and read back as they were.

use automerge::transaction::Transactable;
use crdt::counter::PnCounter;
use crdt::sync::Kind;
use crdt::{Doc, ReplicaId, Replicated, VersionVector};
use serde_json::{Value, json};
use sync_daemon::{DocQuery, Peer, PeerConfig};

use super::store::Store;
use crate::support::{JSON, address, bearer, daemon, get, id, merge, send, within, writer};

/// Waits until all that a daemon has of a document is durable.
pub(crate) async fn durable(peer: &Peer, doc: &str) {
    let version = peer.version(&id(doc)).await.unwrap();
    within("the edit is durable", peer.wait_durable(&id(doc), &version)).await.unwrap();
}

/// Edits one document of each kind, in the rounds 1, 2, 3 and so on.
pub(crate) async fn edit_every_kind(peer: &Peer, round: u8) {
    peer.transact(&id("native"), |tx| tx.text("t").insert(0, "ü")).await.unwrap().into_value();
    peer.update(&id("typed"), |n: &mut PnCounter, cx| n.add(1, cx)).await.unwrap().into_value();
    let put = move |doc: &mut automerge::AutoCommit| doc.put(automerge::ROOT, format!("k{round}"), true);
    peer.edit_any(&id("automerge"), Kind::AUTOMERGE, move |doc, _| {
        doc.as_automerge_mut().unwrap().edit(put).unwrap();
    })
    .await
    .unwrap()
    .into_value();
    // The Yjs client with the number of the round inserts "hi" into the text `t`.
    let update = [1, 1, round, 0, 4, 1, 1, b't', 2, b'h', b'i', 0];
    peer.edit_any(&id("yjs"), Kind::YJS, move |doc, _| doc.as_yjs_mut().unwrap().take(&update).unwrap())
        .await
        .unwrap()
        .into_value();
    for doc in ["native", "typed", "automerge", "yjs"] {
        durable(peer, doc).await;
    }
}

pub(crate) async fn assert_every_kind(peer: &Peer, rounds: u8) {
    let (to, times) = (address(peer), usize::from(rounds));
    assert_eq!(get(to, "native").await.json(), json!({"t": "ü".repeat(times)}));
    assert_eq!(get(to, "yjs").await.json(), json!({"t": "hi".repeat(times)}));
    assert_eq!(
        get(to, "automerge").await.json(),
        Value::from_iter((1..=rounds).map(|n| (format!("k{n}"), true)))
    );
    assert_eq!(peer.view(&id("typed"), |n: &PnCounter| n.get()).await.unwrap(), Some(rounds.into()));
}

/// The name, kind, number of events and digest of every document.
pub(crate) async fn inventory(peer: &Peer) -> Vec<(String, String, u64, String)> {
    let mut query = DocQuery::default();
    query.limit = DocQuery::MAX_LIMIT;
    let docs = peer.list_docs(&query).await.unwrap().docs;
    docs.into_iter().map(|doc| (doc.name, doc.kind, doc.events, doc.digest)).collect()
}

pub(super) async fn every_kind_survives_restarts_and_eviction(store: Store) {
    let peer = store.start().await;
    edit_every_kind(&peer, 1).await;
    edit_every_kind(&peer, 2).await;
    let before = inventory(&peer).await;
    assert_eq!(Vec::from_iter(before.iter().map(|doc| &doc.1)), ["automerge", "doc", "typed", "yjs"]);
    peer.shutdown().await;

    // With so small a cache, a document is evicted whenever it can be.
    let peer = store.start_with(PeerConfig { cache_bytes: 1, ..daemon("small", &[]) }).await;
    assert_eq!(inventory(&peer).await, before);
    assert_eq!(peer.status().await.unwrap().in_memory, 0, "listing loads nothing");
    for round in 3..=6 {
        assert_every_kind(&peer, round - 1).await;
        edit_every_kind(&peer, round).await;
    }
    assert!(peer.transact(&id("yjs"), |tx| tx.put("n", 1)).await.is_err(), "a document keeps its kind");
    let peer = store.restart(peer).await;
    assert_every_kind(&peer, 6).await;
    peer.shutdown().await;
}

pub(super) async fn large_and_many_writer_documents_survive_a_restart(store: Store) {
    const WRITERS: u16 = 600;
    let peer = store.start().await;
    let mut parts = serde_json::Map::new();
    for key in ["a", "b", "c"] {
        let noise: String = std::iter::repeat_with(fastrand::alphanumeric).take(400_000).collect();
        parts.insert(key.to_owned(), noise.as_str().into());
        peer.transact(&id("large"), move |tx| tx.put(key, &*noise)).await.unwrap().into_value();
        durable(&peer, "large").await;
    }
    for writer in 1..=WRITERS {
        let mut doc = Doc::new(ReplicaId::from_u128(writer.into()));
        doc.transact(0, |tx| tx.put(&format!("w{writer}"), true));
        peer.apply(&id("crowd"), Kind::DOC, doc.delta_since(&VersionVector::new())).await.unwrap();
    }
    durable(&peer, "crowd").await;
    let (before, version) = (inventory(&peer).await, peer.version(&id("crowd")).await.unwrap());
    assert_eq!(version.len(), usize::from(WRITERS));

    let peer = store.restart(peer).await;
    assert_eq!(inventory(&peer).await, before);
    assert_eq!(peer.version(&id("crowd")).await.unwrap(), version);
    assert!(get(address(&peer), "large").await.json() == Value::Object(parts));
    let crowd = Value::from_iter((1..=WRITERS).map(|writer| (format!("w{writer}"), true)));
    assert_eq!(get(address(&peer), "crowd").await.json(), crowd);
    let bytes = peer.doc_info(&id("large")).await.unwrap().unwrap().bytes.unwrap();
    assert!((800_000..1_300_000).contains(&bytes), "{bytes}");
    peer.shutdown().await;
}

pub(super) async fn a_deletion_is_final(store: Store) {
    let peer = store.start().await;
    edit_every_kind(&peer, 1).await;
    assert_eq!(merge(address(&peer), "native", json!({"padding": "x".repeat(5000)})).await, "200 durable");
    let old = get(address(&peer), "native?format=native").await.body;
    assert_eq!(send(address(&peer), "DELETE native", &[], "").await.text(), "durable\n");
    // The other documents are deleted without having been loaded.
    let peer = store.restart(peer).await;
    for doc in ["typed", "automerge", "yjs"] {
        assert_eq!(send(address(&peer), &format!("DELETE {doc}"), &[], "").await.text(), "durable\n");
    }
    let before = inventory(&peer).await;

    let peer = store.restart(peer).await;
    let to = address(&peer);
    for doc in ["native", "typed", "automerge", "yjs"] {
        assert_eq!(get(to, doc).await.status, 410, "{doc}");
        assert_eq!(send(to, &format!("PUT {doc}"), &[JSON], "{}").await.summary(), "410 deleted");
        let info = peer.doc_info(&id(doc)).await.unwrap().unwrap();
        assert!(info.kind == "deleted" && info.bytes < Some(200), "{info:?}");
    }
    let binary = ["content-type: application/octet-stream"];
    assert_eq!(send(to, "POST native", &binary, old).await.summary(), "410 deleted");
    assert_eq!(send(to, "DELETE unknown", &[], "").await.status, 404);
    assert_eq!(inventory(&peer).await, before);
    peer.shutdown().await;
}

pub(super) async fn a_failed_edit_leaves_nothing(store: Store) {
    let peer = store.start().await;
    assert_eq!(merge(address(&peer), "kept", json!({"n": 1})).await, "201 durable");
    let before = inventory(&peer).await;
    for doc in ["kept", "new"] {
        let failed = peer
            .try_transact(&id(doc), |tx| {
                tx.put("n", 2);
                Err::<(), _>("no")
            })
            .await;
        assert_eq!(failed.unwrap().err(), Some("no"));
    }
    let patch = json!([{"op": "add", "path": "/m", "value": 1}, {"op": "test", "path": "/n", "value": 2}]);
    let headers = ["content-type: application/json-patch+json"];
    assert!(send(address(&peer), "PATCH kept", &headers, patch.to_string()).await.status >= 400);
    assert_eq!(inventory(&peer).await, before);
    assert_eq!(merge(address(&peer), "kept", json!({"later": 1})).await, "200 durable");

    let peer = store.restart(peer).await;
    assert_eq!(get(address(&peer), "kept").await.json(), json!({"n": 1, "later": 1}));
    assert_eq!(get(address(&peer), "new").await.status, 404);
    assert_eq!(inventory(&peer).await.len(), 1);
    peer.shutdown().await;
}

pub(super) async fn authors_survive_a_restart(store: Store) {
    for subject in ["ada", "bob"] {
        let peer = store.start_with_keys().await;
        let (token, body) = (bearer(&writer(subject)), json!({"by": subject}).to_string());
        assert!(send(address(&peer), "PUT note", &[JSON, &token], body).await.summary().ends_with("durable"));
        peer.shutdown().await;
    }
    let peer = store.start().await;
    assert_eq!(subjects(&peer, "note").await, ["ada", "bob"]);
    peer.shutdown().await;
}

/// Who has written a document, in alphabetical order.
pub(crate) async fn subjects(peer: &Peer, doc: &str) -> Vec<String> {
    let authors = peer.authors(&id(doc)).await.unwrap().unwrap();
    let mut subjects = Vec::from_iter(authors.into_iter().filter_map(|author| author.subject));
    subjects.sort();
    subjects
}
