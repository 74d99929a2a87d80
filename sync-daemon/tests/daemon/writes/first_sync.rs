//! Writes to a daemon whose line dies during its first sync.

use crdt::ReplicaId;
use crdt::doc::AnyDoc;
use crdt::sync::{Config, Input, LinkId, Mux, Role};
use futures_util::SinkExt;
use sync_daemon::PeerOptions;
use tokio::net::TcpListener;
use tokio_tungstenite::tungstenite::Message;

use crate::support::{JSON, Server, daemon, until};

#[tokio::test(flavor = "multi_thread")]
async fn a_write_without_a_condition_succeeds_although_the_hub_has_only_greeted() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("ws://{}", listener.local_addr().unwrap());
    let site = Server::with(daemon("site", &[url]), PeerOptions::default()).await;
    let mut socket = tokio_tungstenite::accept_async(listener.accept().await.unwrap().0).await.unwrap();
    let mut hub = Mux::<AnyDoc>::new(Config::new(ReplicaId::from_u128(7), "hub", Role::Daemon), 1);
    // As the dialing side, it greets in each lane without reading anything.
    hub.handle(0, Input::LinkUp { link: LinkId(1), dialed: true });
    while let Some(greeting) = hub.poll_transmit(0, LinkId(1)) {
        socket.send(Message::binary(greeting)).await.unwrap();
    }
    until("the link", async || !site.peer.status().await.unwrap().links.is_empty()).await;

    let reply = site.send("PUT notes/a", &[JSON], r#"{"a":1}"#).await;
    assert_eq!(reply.summary(), "201 durable");
}
