//! Apps that keep one link, and move to another daemon when it fails.

use sync_daemon::{Peer, PeerConfig, PeerError, PeerOptions};
use tokio::net::TcpListener;

use crate::support::{Server, client, daemon, free_address, has, id, note, only, put, url, within};

async fn start(peers: &[String]) -> Peer {
    let mut options = PeerOptions::default();
    options.failover = true;
    Peer::start_with(client(peers), options).await.unwrap()
}

async fn write(app: &Peer, key: &str) -> crdt::VersionVector {
    let version = put(app, key, 1).await;
    within("the edit", app.wait_durable(&note(), &version)).await.unwrap();
    version
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_moves_to_the_next_daemon_with_all_its_edits() {
    let first = Server::start().await;
    let second =
        Server::with(PeerConfig { interest: only("notes/"), ..daemon("d", &[]) }, PeerOptions::default())
            .await;
    let app = start(&[format!("ws://{}", free_address()), url(&first.peer), url(&second.peer)]).await;
    let connected =
        async || Vec::from_iter(app.status().await.unwrap().peers.iter().map(|peer| peer.connected));
    write(&app, "a").await;
    assert_eq!(connected().await, [false, true, false]);
    assert!(second.peer.version(&note()).await.unwrap().is_empty());

    first.peer.shutdown().await;
    has(&second.peer, &write(&app, "b").await).await;
    assert_eq!(connected().await, [false, false, true]);
    let written = app.transact(&id("photos/a"), |tx| tx.put("x", 1)).await.unwrap();
    let stranded = within("the error", app.wait_durable(&id("photos/a"), &written.version)).await;
    assert!(matches!(stranded, Err(PeerError::NotCarried { .. })), "{stranded:?}");
    let progress = app.progress().await.unwrap();
    assert_eq!((progress.unsynced, progress.stranded), (1, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_leaves_a_daemon_that_accepts_its_connection_and_never_answers() {
    let (server, silent) = (Server::start().await, TcpListener::bind("127.0.0.1:0").await.unwrap());
    let app = start(&[format!("ws://{}", silent.local_addr().unwrap()), url(&server.peer)]).await;
    let _socket = tokio_tungstenite::accept_async(silent.accept().await.unwrap().0).await.unwrap();
    write(&app, "a").await;
}
