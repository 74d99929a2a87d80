//! Followers. `tests/clients/read-only.test.mjs` has the Yjs and automerge-repo clients.

use crdt::sync::Interest;
use serde_json::json;
use sync_daemon::{Credentials, Grant, Peer, PeerConfig, PeerError, PeerOptions};
use tempfile::TempDir;

use super::{command, create, edge_config};
use crate::servers::Fleet;
use crate::support::{JSON, address, app, daemon, get, id, merge, new_keys, send, shows, until, within};

async fn follower(config: PeerConfig, mut options: PeerOptions) -> Peer {
    options.read_only = true;
    Peer::start_with(config, options).await.unwrap()
}

/// Has an app edit, create and delete documents, which the follower must all refuse.
async fn is_refused(app: &Peer) {
    for doc in ["notes/a", "notes/new"].map(id) {
        let written = app.transact(&doc, |tx| tx.put("app", 1)).await.unwrap();
        let error = within("the refusal", app.wait_durable(&doc, &written.version)).await.unwrap_err();
        assert!(
            matches!(error, PeerError::ReadOnly { .. }) && error.to_string().contains("read-only"),
            "{error}"
        );
    }
    let doc = id("notes/b");
    within("the document arrives", app.wait_synced(&doc)).await.unwrap();
    let deletion = app.delete(&doc).await.unwrap().unwrap();
    within("the refusal", app.wait_durable(&doc, &deletion)).await.unwrap_err();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_replicates_and_refuses_the_writes_of_clients() {
    let (dirs, options) = ([(); 2].map(|()| TempDir::new().unwrap()), PeerOptions::default());
    let follower = follower(edge_config(&dirs[0], "", &[]), options).await;
    let leader = Peer::start(edge_config(&dirs[1], "", &[address(&follower)])).await.unwrap();
    let at = address(&follower);
    for doc in ["notes/a", "notes/b"] {
        assert_eq!(merge(address(&leader), &format!("{doc}?disks=2"), json!({"n": 1})).await, "201 durable");
    }
    for request in [
        "PUT notes/new",
        "PATCH notes/a",
        "POST notes/a",
        "DELETE notes/a?format=json",
        "POST /v1/command/notes/a",
        "POST /v1/versions/notes/a",
        "DELETE /v1/version/notes/a?id=1",
        "POST /v1/restore/notes/a?id=1",
        "POST /v1/lease/notes/a?holder=ada",
        "PUT /v1/lease/notes/a?fence=1",
        "DELETE /v1/lease/notes/a?fence=1",
    ] {
        assert_eq!(send(at, request, &[JSON], "{}").await.summary(), "403 read_only", "{request}");
    }
    for words in [&["put", "notes/a", "n=2"][..], &["delete", "notes/a"]] {
        let (code, said) = command(at, words).await;
        assert!(code == 1 && said.contains("is read-only"), "{said}");
    }
    assert!(command(at, &["status"]).await.1.contains("read-only"));
    assert!(get(at, "/v1/changes").await.text().contains("notes/a"));

    // This app has an edit before it connects.
    let config = PeerConfig { peers: vec![], ..PeerConfig::app("app", "", Interest::everything()) };
    let (writer, early) = (Peer::start(config).await.unwrap(), id("notes/early"));
    let written = writer.transact(&early, |tx| tx.put("app", 1)).await.unwrap();
    let url = at.to_string();
    let (refused, _) = tokio::join!(
        within("the refusal", writer.wait_durable(&early, &written.version)),
        writer.add_peer(&url)
    );
    assert!(matches!(refused, Err(PeerError::ReadOnly { .. })), "{refused:?}");
    is_refused(&writer).await;
    writer.set_presence(&id("notes/a"), Some(b"here".to_vec())).await.unwrap();
    until("presence is passed on", async || leader.presence(&id("notes/a")).await.unwrap().len() == 1).await;
    assert_eq!(follower.status().await.unwrap().documents, 2);
    for doc in ["notes/a", "notes/b"] {
        assert_eq!(get(at, doc).await.json(), json!({"n": 1}));
    }

    writer.add_peer(&address(&leader).to_string()).await.unwrap();
    shows(at, "notes/a", json!({"n": 1, "app": 1})).await;
    shows(at, "notes/early", json!({"app": 1})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_token_lets_a_client_write_to_a_follower() {
    let keys = new_keys();
    let token = keys.sign(&Grant { write: vec!["*".into()], daemon: true, ..Grant::default() }).unwrap();
    let (bearer, credentials) = (
        format!("authorization: Bearer {token}"),
        Credentials { access_token: Some(token), authority: None },
    );
    let dir = TempDir::new().unwrap();
    let config = PeerConfig { keys: Some(keys), ..edge_config(&dir, "", &[]) };
    let follower = follower(config, PeerOptions::default()).await;
    let (at, url) = (address(&follower), format!("ws://{}", address(&follower)));
    let config =
        PeerConfig { peers: vec![url.clone()], credentials: credentials.clone(), ..daemon("leader", &[]) };
    let leader = Peer::start(config).await.unwrap();
    let written = leader.transact(&id("notes/b"), |tx| tx.put("n", 1)).await.unwrap();
    within("a daemon may write", follower.wait_durable(&id("notes/b"), &written.version)).await.unwrap();

    let config = PeerConfig { credentials, ..PeerConfig::app("app", &url, Interest::everything()) };
    is_refused(&Peer::start(config).await.unwrap()).await;
    assert_eq!(send(at, "PUT notes/a", &[JSON, &bearer], "{}").await.summary(), "403 read_only");
    assert_eq!(send(at, "PUT notes/a", &[JSON], "{}").await.status, 401);
    assert_eq!(send(at, "GET notes/b", &[&bearer], "").await.json(), json!({"n": 1}));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_can_be_a_follower() {
    let Some(fleet) = Fleet::start() else { return };
    let (writable, follower) = (fleet.member("a").await, follower(daemon("b", &[]), fleet.options()).await);
    let at = address(&follower);
    create(&writable, "notes/b", json!({"n": 1})).await;
    is_refused(&app(at, Interest::everything()).await).await;
    assert_eq!(merge(at, "notes/b", json!({"n": 2})).await, "403 read_only");
    assert_eq!(merge(address(&writable), "notes/b", json!({"n": 3})).await, "200 durable");
    shows(at, "notes/b", json!({"n": 3})).await;
    assert_eq!(fleet.sql("SELECT name FROM sync_documents"), "notes/b");
}
