//! Adding and removing peers while a daemon runs.

use serde_json::{Value, json};
use sync_daemon::{Event, Peer, WriteConcern};

use super::Daemon;
use crate::support::{PATIENCE, daemon, free_address, has, note, put, until, url, within};

fn listed(daemon: &Daemon) -> Value {
    let list: Value = serde_json::from_str(&daemon.command(&["peers", "list", "--json"]).unwrap()).unwrap();
    list["peers"].as_array().unwrap().iter().map(|peer| json!([peer["url"], peer["source"]])).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_added_peer_stays_until_it_is_removed() {
    let (mut a, b) = tokio::join!(Daemon::start(""), Daemon::start(""));
    let shown = format!("{}/sync", b.url());
    assert!(
        a.command(&["peers", "add", &format!("{}#one\ntwo three", b.url())]).unwrap().starts_with("added")
    );
    assert!(a.command(&["peers", "add", &b.address.to_string()]).unwrap().contains("dialed already"));
    a.command(&["put", "notes/a", "x=1", "--disks", "2"]).unwrap();
    assert!(a.command(&["peers", "list"]).unwrap().contains("connected"));
    let (code, error) = a.command(&["peers", "add", "ftp://127.0.0.1:1"]).unwrap_err();
    assert!(code == 1 && error.contains("not a valid peer address"), "{error}");

    a.command(&["reload"]).unwrap();
    assert_eq!(listed(&a), json!([[shown, "added"]]));
    a.restart().await;
    assert_eq!(listed(&a), json!([[shown, "added"]]));
    a.until_links(1).await;

    a.command(&["peers", "remove", &shown]).unwrap();
    tokio::join!(a.until_links(0), b.until_links(0));
    assert!(a.command(&["peers", "remove", &shown]).unwrap_err().1.contains("does not dial"));
    assert_eq!(a.get("/healthz").await.0, 200);
    a.restart().await;
    assert_eq!(listed(&a), json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_configuration_takes_over_a_peer_that_it_names() {
    let mut a = Daemon::start("").await;
    let peer = format!("ws://{}/sync", free_address());
    a.command(&["peers", "add", &peer]).unwrap();
    a.configure(&format!("peers = ['{peer}']"));
    a.command(&["reload"]).unwrap();
    assert_eq!(listed(&a), json!([[peer, "configured"]]));
    assert!(a.command(&["peers", "remove", &peer]).unwrap().contains("from the configuration too"));
    assert_eq!(listed(&a), json!([]));
    a.command(&["reload"]).unwrap();
    assert_eq!(listed(&a), json!([[peer, "configured"]]));
    a.configure("");
    a.restart().await;
    assert_eq!(listed(&a), json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_that_cannot_be_saved_is_not_added() {
    let a = Daemon::start("").await;
    std::fs::create_dir(a.dir.path().join("data/added-peers.new")).unwrap();
    let (_, error) = a.command(&["peers", "add", &free_address().to_string()]).unwrap_err();
    assert!(error.contains("cannot save the list of peers"), "{error}");
    assert_eq!(listed(&a), json!([]));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_adds_and_removes_peers() {
    let (a, b) = (Peer::start(daemon("a", &[])).await.unwrap(), Peer::start(daemon("b", &[])).await.unwrap());
    assert!(a.add_peer(&url(&b)).await.unwrap());
    has(&b, &put(&a, "x", 1).await).await;
    until("the status", async || a.peers()[0].connected).await;
    let mut events = b.events();
    assert!(a.remove_peer(&url(&b)).await.unwrap());
    within("the end of the link", async {
        while !matches!(events.recv().await, Ok(Event::Disconnected { .. })) {}
    })
    .await;
    assert!(a.peers().is_empty() && a.is_alive().await);
}

#[tokio::test(flavor = "multi_thread")]
async fn write_concerns_count_the_current_peers() {
    let dir = tempfile::tempdir().unwrap();
    let config = sync_daemon::PeerConfig { data_dir: Some(dir.path().into()), ..daemon("a", &[]) };
    let (a, absent) = (Peer::start(config).await.unwrap(), free_address().to_string());
    a.add_peer(&absent).await.unwrap();
    let (note, version) = (note(), put(&a, "x", 1).await);
    a.wait_durable(&note, &version).await.unwrap();
    let on_all = |wait| a.wait_for(&note, &version, WriteConcern::All, wait);
    let outcome = on_all(std::time::Duration::from_millis(50)).await.unwrap();
    assert!(!outcome.is_acked(), "{outcome:?}");
    let (outcome, removed) = tokio::join!(on_all(PATIENCE), a.remove_peer(&absent));
    assert!(removed.unwrap() && outcome.as_ref().unwrap().is_acked(), "{outcome:?}");
}
