//! The crate `sync-daemon-client` with a real daemon.

use std::time::Duration;

use crdt::counter::PnCounter;
use crdt::sync::Interest;
use sync_daemon::{Peer, PeerConfig};
use sync_daemon_client::{Client, ClientConfig, PeerError};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};

use crate::support::{address, daemon, has, note, put, start_in, url, within};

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
    documents.update(&note(), |counter: &mut PnCounter, cx| counter.add(2, cx)).await.unwrap().into_value();
    assert_eq!(observer.next().await.unwrap(), 2);
    drop(observer);
    assert!(matches!(documents.version(&note()).await, Err(PeerError::Stopped)));
}

async fn client_of(address: &str) -> Client {
    Client::start(ClientConfig::new("app", address, Interest::one(note()))).await.unwrap()
}

/// Passes the next connection of a listener on to a daemon.
fn relay(listener: TcpListener, to: &Peer) {
    let to = address(to);
    tokio::spawn(async move {
        let (mut near, _) = listener.accept().await?;
        tokio::io::copy_bidirectional(&mut near, &mut TcpStream::connect(to).await?).await
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_delivers_the_edits_to_a_daemon() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let hub = start_in(&dirs[0], daemon("hub", &[])).await;
    for data_dir in [None, Some(dirs[1].path().into())] {
        let mut config = ClientConfig::new("app", &url(&hub), Interest::one(note()));
        config.data_dir = data_dir;
        let client = Client::start(config).await.unwrap();
        let written = client.transact(&note(), |tx| tx.counter("n").add(1)).await.unwrap();
        client.shutdown().await.unwrap();
        has(&hub, &written.version).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_shutdown_fails_if_the_edits_are_on_no_disk() {
    let in_memory = Peer::start(daemon("hub", &[])).await.unwrap();
    let stop = async |address: String| {
        let client = client_of(&address).await;
        client.transact(&note(), |tx| tx.put("x", 1)).await.unwrap().into_value();
        let (first, concurrent) = tokio::join!(client.shutdown(), client.shutdown());
        assert!(first.as_ref().is_err_and(|error| error.to_string().contains("on its disk")), "{first:?}");
        assert_eq!([&concurrent, &client.shutdown().await], [&first; 2]);
    };
    tokio::join!(stop(url(&in_memory)), stop("ws://127.0.0.1:1".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edit_during_a_shutdown_is_delivered_or_reported() {
    let dir = tempfile::tempdir().unwrap();
    let hub = start_in(&dir, daemon("hub", &[])).await;
    let client = client_of(&url(&hub)).await;
    let name = note();
    let (stopped, written) = tokio::join!(client.shutdown(), client.transact(&name, |tx| tx.put("x", 1)));
    if let (Ok(()), Ok(written)) = (stopped, written) {
        assert!(hub.version(&note()).await.unwrap().covers(&written.version));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_dials_a_daemon_that_has_come_back() {
    let (dir, busy) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let client = client_of(&format!("ws://{}", busy.local_addr().unwrap())).await;
    let written = client.transact(&note(), |tx| tx.put("x", 1)).await.unwrap();
    // This answer makes the client pause for longer than a shutdown waits.
    let (mut socket, _) = busy.accept().await.unwrap();
    socket.write_all(b"HTTP/1.1 503 Busy\r\nretry-after: 10\r\ncontent-length: 0\r\n\r\n").await.unwrap();
    within("a failed attempt", async {
        while client.peers()[0].error.is_none() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
    let hub = start_in(&dir, daemon("hub", &[])).await;
    relay(busy, &hub);
    client.shutdown().await.unwrap();
    assert!(hub.version(&note()).await.unwrap().covers(&written.version));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_fails_if_it_learns_that_an_edited_document_was_deleted() {
    let (dir, listener) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let hub = start_in(&dir, daemon("hub", &[])).await;
    put(&hub, "x", 1).await;
    hub.delete(&note()).await.unwrap();
    let client = client_of(&format!("ws://{}", listener.local_addr().unwrap())).await;
    client.transact(&note(), |tx| tx.put("x", 2)).await.unwrap().into_value();
    // The connection reaches the daemon only once the shutdown has begun.
    let (stopped, ()) = tokio::join!(biased; client.shutdown(), async { relay(listener, &hub) });
    assert_eq!(
        stopped.unwrap_err().to_string(),
        format!("stopped with edits of {}, which someone else has deleted", note())
    );
}
