//! Rust apps and deleted prefixes. `clients/prefixes.test.mjs` has the tests of daemons.

use crdt::sync::{Kind, OpenError, deleted_prefixes};
use serde_json::json;
use sync_daemon::{Peer, PeerConfig, PeerError};

use crate::support::*;

async fn write(peer: &Peer, name: &str, key: &'static str) -> Result<(), PeerError> {
    peer.transact(&id(name), move |tx| tx.put(key, 1)).await.map(drop)
}

async fn counts(peer: &Peer, documents: usize) {
    until("the peer has dropped the others", async || peer.status().await.unwrap().documents == documents)
        .await;
}

async fn is_synced(app: &Peer) {
    until("nothing is unsynced", async || app.progress().await.unwrap().unsynced == 0).await;
}

fn jobs_app(peers: &[String]) -> PeerConfig {
    PeerConfig { interest: only("jobs/"), ..client(peers) }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_that_was_away_keeps_only_its_unsent_work() {
    let hub = Server::start().await;
    let dir = tempfile::tempdir().unwrap();
    let app = start_in(&dir, jobs_app(&[url(&hub.peer)])).await;
    for n in 0..100 {
        write(&app, &format!("jobs/old/{n}"), "seen").await.unwrap();
    }
    write(&app, "jobs/kept", "seen").await.unwrap();
    app.delete(&id("jobs/old/9")).await.unwrap();
    is_synced(&app).await;
    TestFile::of(1000).put(hub.address, "jobs/old/1", &[]).await;
    app.shutdown().await;

    let app = start_in(&dir, jobs_app(&[])).await;
    write(&app, "jobs/old/3", "late").await.unwrap();
    write(&app, "jobs/old/new", "late").await.unwrap();
    app.shutdown().await;
    assert_eq!(hub.peer.delete_prefix("jobs/old/").await.unwrap(), 99);

    let app = start_in(&dir, jobs_app(&[url(&hub.peer)])).await;
    counts(&app, 1).await;
    counts(&hub.peer, 1).await;
    is_synced(&app).await;
    let copies = app.dropped_copies("").await.unwrap();
    assert_eq!(Vec::from_iter(copies.iter().map(|copy| &copy.name)), ["jobs/old/3", "jobs/old/new"]);
    app.shutdown().await;

    let app = start_in(&dir, jobs_app(&[])).await;
    assert_eq!(app.status().await.unwrap().documents, 1);
    let work = app.take_deleted(&id("jobs/old/3")).await.unwrap().unwrap();
    assert_eq!(work.value().to_string(), r#"{"late":1,"seen":1}"#);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_is_told_at_once_and_follows_the_name_after_a_reuse() {
    let hub = Server::start().await;
    let open = Peer::start(client(&[url(&hub.peer)])).await.unwrap();
    put(&open, "old", 1).await;
    is_synced(&open).await;
    hub.peer.delete_prefix("notes/").await.unwrap();
    until("the app has the deletion", async || open.documents().is_deleted(&note()).await).await;
    assert!(matches!(write(&open, "notes/a", "late").await, Err(PeerError::Open(OpenError::Deleted))));
    assert!(matches!(write(&hub.peer, "notes/a", "late").await, Err(PeerError::PrefixDeleted { .. })));

    let dir = tempfile::tempdir().unwrap();
    let newcomer = start_in(&dir, client(&[])).await;
    put(&newcomer, "offline", 1).await;
    assert!(hub.peer.reuse_prefix("notes/").await.unwrap());
    newcomer.add_peer(&url(&hub.peer)).await.unwrap();
    shows(hub.address, "notes/a", json!({"offline": 1})).await;
    until("the first app follows the name", async || write(&open, "notes/a", "again").await.is_ok()).await;
    shows(hub.address, "notes/a", json!({"offline": 1, "again": 1})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_cannot_delete_a_prefix_even_with_all_rights() {
    let hub = Server::start().await;
    let app = app(hub.address, only("")).await;
    assert!(matches!(app.delete_prefix("notes/").await, Err(PeerError::InvalidPrefix { .. })));

    let (record, delta) = deleted_prefixes::deletion_record("notes/", 1, 0, true).unwrap();
    app.apply(&record, Kind::DELETED, delta).await.unwrap();
    // Each lane keeps its order, so one of these follows the record.
    for n in 0..100 {
        write(&app, &format!("notes/{n}"), "x").await.unwrap();
    }
    counts(&hub.peer, 100).await;
    assert_eq!(hub.peer.status().await.unwrap().deleted_prefixes, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_is_not_told_that_a_dropped_edit_is_durable() {
    let hub = Server::start().await;
    hub.peer.delete_prefix("jobs/old/").await.unwrap();
    let app = Peer::start(jobs_app(&[url(&hub.peer)])).await.unwrap();
    let job = id("jobs/old/1");
    let written = app.transact(&job, |tx| tx.put("late", 1)).await.unwrap();
    let durable = app.wait_durable(&job, &written.version).await;
    assert!(matches!(durable, Err(PeerError::Open(OpenError::Deleted))), "{durable:?}");
}
