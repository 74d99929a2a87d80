//! Names that a proxy may confuse: no new document gets one, and those that have one keep working.

use crdt::sync::{Interest, OpenError};
use serde::{Deserialize, Serialize};
use serde_json::json;
use sync_daemon::internal::http::encode_percent;
use sync_daemon::{Peer, PeerError};
use sync_daemon_client::{Client, ClientConfig, OpenOptions};

use crate::sockets::{Socket, WRITE};
use crate::support::*;

#[derive(Debug, Default, Serialize, Deserialize)]
struct Named {
    name: String,
}

async fn client_of(peer: &Peer) -> Client {
    Client::start(ClientConfig::new("app", &url(peer), Interest::default())).await.unwrap()
}

/// The oracle is what a proxy does to a path.
#[tokio::test]
async fn only_a_name_that_a_proxy_keeps_can_be_created() {
    let peer = Peer::start(daemon("d", &[])).await.unwrap();
    let segments = ["a", "", ".", "..", "...", ".a"];
    for (first, second) in segments.into_iter().flat_map(|first| segments.map(|second| (first, second))) {
        let name = format!("{first}/{second}");
        let kept = Vec::from_iter(std::path::Path::new(&name).components().filter_map(|part| match part {
            std::path::Component::Normal(segment) => segment.to_str(),
            _ => None,
        }));
        let is_kept = kept.join("/") == name;
        let reply = send(
            address(&peer),
            &format!("PUT /v1/doc/{}", encode_percent(&name).replace('/', "%2F")),
            &[JSON],
            r#"{"x":1}"#,
        )
        .await;
        assert_eq!(reply.summary() == "400 invalid_name", !is_kept, "{name}: {}", reply.text());
        let edited = peer.transact(&id(&name), |tx| tx.put("y", 1)).await;
        assert_eq!(matches!(edited, Err(PeerError::Open(OpenError::AmbiguousName))), !is_kept, "{name}");
        assert_eq!(peer.version(&id(&name)).await.unwrap().is_empty(), !is_kept, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_apps_and_yjs_clients_are_told_why() {
    let peer = Peer::start(daemon("d", &[])).await.unwrap();
    program(&["put", "a//b", "x=1"]).to(address(&peer)).run().await.says(1, "segment");
    let opened = client_of(&peer).await.open(&id("a//b"), OpenOptions::new(Named::default())).await;
    assert!(opened.is_err_and(|error| error.to_string().contains("segment")));
    let mut socket = Socket::connect(&peer, "/yjs/a%2F%2Fb").await;
    socket.send(WRITE).await;
    let (code, reason) = socket.closed().await;
    assert!(code == 4400 && reason.contains("segment"), "{code} {reason}");
    assert_eq!(peer.status().await.unwrap().documents, 0);

    // This room is named after the path of a page.
    let mut socket = Socket::connect(&peer, "/yjs//docs/a/").await;
    socket.send(WRITE).await;
    until("the room", async || peer.status().await.unwrap().documents == 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_existing_document_opens_syncs_is_restored_and_can_be_deleted() {
    let (old, name) = (Server::start().await, id("a//b"));
    bring(&old.peer, "a//b").await;
    let linked = Server::linked_to(&old).await;
    shows(linked.address, "a%2F%2Fb", json!({"name": "a//b"})).await;

    let client = client_of(&linked.peer).await;
    let handle = client.open(&name, OpenOptions::new(Named::default())).await.unwrap();
    let renamed = handle.update(|named| {
        named.name.push('!');
        Ok(())
    });
    renamed.await.unwrap();
    shows(old.address, "a%2F%2Fb", json!({"name": "a//b!"})).await;

    program(&["backup", "backup"]).to(old.address).in_dir(&old.dir).run().await.says(0, "saved");
    program(&["restore", "backup", "--data-dir", "new"]).in_dir(&old.dir).run().await.says(0, "restored");
    let restored = start_in(old.dir.path().join("new"), daemon("restored", &[])).await;
    assert_eq!(merge(address(&restored), "a%2F%2Fb", json!({"x": 1})).await, "200 durable");
    assert!(restored.delete(&name).await.unwrap().is_some());
}
