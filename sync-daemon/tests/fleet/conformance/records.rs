//! What a store keeps beside the documents: saved versions and idempotency keys.

use std::net::SocketAddr;

use serde_json::json;

use super::store::Store;
use crate::support::{JSON, Reply, address, get, id, merge, send};

/// The names of a document's versions, newest first.
pub(crate) async fn version_names(to: SocketAddr, doc: &str) -> Vec<String> {
    let page = get(to, &format!("/v1/versions/{doc}")).await.json();
    let versions = page["versions"].as_array().unwrap_or_else(|| panic!("{page}"));
    versions.iter().filter_map(|version| Some(version["name"].as_str()?.to_owned())).collect()
}

pub(super) async fn versions_survive_a_restart_and_end_with_their_document(store: Store) {
    let peer = store.start().await;
    // One name is the start of the other.
    for (doc, name, n) in [("a", "first", 1), ("a", "100% ü", 2), ("a", "third", 3), ("ab", "other", 4)] {
        assert!(merge(address(&peer), doc, json!({"n": n})).await.ends_with("durable"));
        peer.create_version(&id(doc), name).await.unwrap();
    }
    peer.delete_version(&id("a"), "third").await.unwrap();

    let peer = store.restart(peer).await;
    let to = address(&peer);
    assert_eq!(version_names(to, "a").await, ["100% ü", "first"]);
    assert_eq!(get(to, "/v1/version/a?id=100%25%20%C3%BC").await.json(), json!({"n": 2}));
    assert_eq!(
        get(to, "/v1/diff/a?from=first").await.json(),
        json!([{"op": "replace", "path": "/n", "value": 3}])
    );
    let taken = send(to, "POST /v1/versions/a", &[JSON], r#"{"name":"first"}"#).await;
    assert_eq!(taken.summary(), "409 version_name_taken");
    let restored = send(to, "POST /v1/restore/a?id=first", &[], "").await;
    assert_eq!(restored.summary(), "200 durable");

    let peer = store.restart(peer).await;
    let to = address(&peer);
    assert_eq!(get(to, "a").await.json(), json!({"n": 1}));
    let undo = format!("/v1/version/a?id={}", restored.json()["undo"].as_str().unwrap());
    assert_eq!(get(to, &undo).await.json(), json!({"n": 3}));
    assert_eq!(send(to, "DELETE a", &[], "").await.text(), "durable\n");
    assert_eq!(get(to, "/v1/version/a?id=first").await.summary(), "410 deleted");
    assert_eq!(version_names(to, "ab").await, ["other"]);
    peer.shutdown().await;
}

async fn append(to: SocketAddr, key: &str, value: u8) -> Reply {
    let headers = ["content-type: application/json-patch+json", &format!("idempotency-key: {key}")];
    send(to, "PATCH list", &headers, json!([{"op": "add", "path": "/l/-", "value": value}]).to_string()).await
}

pub(super) async fn idempotency_keys_survive_a_restart(store: Store) {
    let peer = store.start().await;
    assert_eq!(merge(address(&peer), "list", json!({"l": []})).await, "201 durable");
    let first = append(address(&peer), "k", 1).await;
    assert_eq!((&*first.summary(), first.header("idempotent-replayed")), ("200 durable", ""));

    let peer = store.restart(peer).await;
    let to = address(&peer);
    assert_eq!(append(to, "other", 2).await.summary(), "200 durable");
    let again = append(to, "k", 1).await;
    assert_eq!((again.json(), again.header("idempotent-replayed")), (first.json(), "true"));
    assert_eq!(append(to, "k", 3).await.summary(), "422 idempotency_key_reused");
    assert_eq!(get(to, "list").await.json(), json!({"l": [1, 2]}));
    peer.shutdown().await;
}
