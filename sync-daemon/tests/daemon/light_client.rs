//! The crate `sync-daemon-client` with a real daemon.

use crdt::counter::PnCounter;
use crdt::sync::Interest;
use sync_daemon::{Peer, PeerConfig};
use sync_daemon_client::{Client, ClientConfig, PeerError};

use crate::support::{daemon, has, note, url, within};

#[tokio::test(flavor = "multi_thread")]
async fn offline_edits_survive_a_restart_and_reach_a_daemon() {
    let dir = tempfile::tempdir().unwrap();
    let config = |daemons: Vec<String>| {
        let mut config = ClientConfig::new("app", "", Interest::one(note()));
        config.daemons = daemons;
        config.data_dir = Some(dir.path().into());
        config
    };
    let client = Client::start(config(Vec::new())).await.unwrap();
    let offline = client.transact(&note(), |tx| tx.put("x", 1)).await.unwrap();
    client.shutdown().await.unwrap();

    let hub = Peer::start(daemon("hub", &[])).await.unwrap();
    let client = Client::start(config(vec![url(&hub)])).await.unwrap();
    has(&hub, &offline.version).await;
    let remote = hub.transact(&note(), |tx| tx.put("y", 2)).await.unwrap();
    within("the daemon's edit", client.wait_covers(&note(), &remote.version)).await.unwrap();
    client.shutdown().await.unwrap();

    // An app can change from one crate to the other.
    let app = PeerConfig::app("app", &url(&hub), Interest::one(note()));
    let app = Peer::start(PeerConfig { data_dir: Some(dir.path().into()), peers: Vec::new(), ..app })
        .await
        .unwrap();
    assert_eq!(app.read(&note(), ToString::to_string).await.unwrap().unwrap(), r#"{"x":1,"y":2}"#);
}

#[tokio::test]
async fn an_observer_keeps_a_client_running_and_a_handle_to_its_documents_does_not() {
    let mut config = ClientConfig::new("app", "", Interest::one(note()));
    config.daemons.clear();
    let client = Client::start(config).await.unwrap();
    let documents = (*client).clone();
    let mut observer = client.observe(&note(), PnCounter::get);
    drop(client);
    documents.update(&note(), |counter: &mut PnCounter, cx| counter.add(2, cx)).await.unwrap();
    assert_eq!(observer.next().await.unwrap(), 2);
    drop(observer);
    assert!(matches!(documents.version(&note()).await, Err(PeerError::Stopped)));
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_data_directory_a_shutdown_delivers_the_edits_or_fails() {
    let hub = Peer::start(daemon("hub", &[])).await.unwrap();
    for (address, is_reached) in [(url(&hub), true), ("ws://127.0.0.1:1".to_owned(), false)] {
        let client = Client::start(ClientConfig::new("app", &address, Interest::one(note()))).await.unwrap();
        let written = client.transact(&note(), |tx| tx.put("x", 1)).await.unwrap();
        assert_eq!(client.shutdown().await.is_ok(), is_reached);
        assert_eq!(hub.version(&note()).await.unwrap().covers(&written.version), is_reached);
    }
}
