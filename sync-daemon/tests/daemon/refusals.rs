//! How WebSocket connections open and close: subprotocols, the closing handshake, and the codes of refusals.

use crate::sockets::{ASK, Socket, WRITE};
use crdt::sync::{DocId, Interest};
use sync_daemon::{Grant, Keys, Peer, PeerConfig};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::ClientRequestBuilder;
use tokio_tungstenite::tungstenite::protocol::CloseFrame;

use crate::support::{daemon, new_keys, until, url};

const PATHS: [&str; 4] = ["/yjs/room", "/hocuspocus", "/automerge-repo", "/sync"];

async fn refusal(peer: &Peer, path: &str) -> (u16, String) {
    Socket::connect(peer, path).await.closed().await
}

async fn with_keys() -> (Peer, Keys) {
    let keys = new_keys();
    (Peer::start(PeerConfig { keys: Some(keys.clone()), ..daemon("n1", &[]) }).await.unwrap(), keys)
}

fn writes(names: &str) -> Grant {
    Grant { write: vec![names.into()], ..Grant::default() }
}

/// The daemon dropped the connection without an answer, so clients reported code 1006 and an unclean close.
#[tokio::test]
async fn a_close_frame_is_answered_with_its_code() {
    let peer = Peer::start(daemon("n1", &[])).await.unwrap();
    for (path, code) in PATHS.into_iter().flat_map(|path| [(path, 1000), (path, 4321)]) {
        let mut socket = Socket::connect(&peer, path).await;
        socket.0.close(Some(CloseFrame { code: code.into(), reason: "bye".into() })).await.unwrap();
        assert_eq!(socket.closed().await.0, code, "{path}");
    }
}

/// Clients that offered subprotocols failed, because the daemon selected none.
#[tokio::test]
async fn the_first_offered_subprotocol_is_selected() {
    let peer = Peer::start(daemon("n1", &[])).await.unwrap();
    for path in PATHS {
        let request = ClientRequestBuilder::new((url(&peer) + path).parse().unwrap());
        let request = request.with_sub_protocol("my-app").with_sub_protocol("secret");
        let stream = TcpStream::connect(peer.local_addr().unwrap()).await.unwrap();
        let (_, reply) = tokio_tungstenite::client_async(request, stream).await.unwrap();
        assert_eq!(reply.headers()["sec-websocket-protocol"], "my-app", "{path}");
    }
}

/// y-websocket reconnected to a deleted document forever.
#[tokio::test]
async fn a_deleted_document_is_refused_for_good_before_and_after_connecting() {
    let peer = Peer::start(daemon("n1", &[])).await.unwrap();
    let doc: DocId = "yjs/room".parse().unwrap();
    let mut socket = Socket::connect(&peer, "/yjs/room").await;
    socket.send(ASK).await;
    socket.send(WRITE).await;
    until("the edit", async || !peer.version(&doc).await.unwrap().is_empty()).await;
    peer.delete(&doc).await.unwrap();
    assert_eq!(socket.closed().await.0, 4410);
    assert_eq!(refusal(&peer, "/yjs/room").await, (4410, "the document was deleted".into()));
    let mut socket = Socket::connect(&peer, "/hocuspocus").await;
    assert_eq!(socket.open_room("room", "").await, Err("the document was deleted".into()));
}

#[tokio::test]
async fn rooms_that_can_never_be_opened_get_permanent_codes() {
    let interest = Interest { prefixes: vec!["yjs/here/".into()], names: vec![] };
    let peer = Peer::start(PeerConfig { interest, ..daemon("n1", &[]) }).await.unwrap();
    peer.transact(&"yjs/here/form".parse().unwrap(), |tx| tx.put("x", 1)).await.unwrap().into_value();
    let long = format!("/yjs/here/{}", "x".repeat(DocId::MAX_BYTES));
    let paths = ["/yjs/here/form", "/yjs/elsewhere", "/yjs/here/a%0Ab", &long];
    let refusals = futures_util::future::join_all(paths.map(|path| refusal(&peer, path))).await;
    assert_eq!(refusals.iter().map(|(code, _)| *code).collect::<Vec<_>>(), [4409, 4421, 4400, 4400]);
    assert!(refusals[3].1.ends_with(&format!("the limit is {}", DocId::MAX_BYTES - 4)), "{refusals:?}");
}

/// The client would send the same message again after reconnecting.
#[tokio::test]
async fn invalid_and_oversized_messages_get_permanent_codes() {
    let peer = Peer::start(daemon("n1", &[])).await.unwrap();
    let mut socket = Socket::connect(&peer, "/yjs/room").await;
    socket.send(&[0, 2, 200]).await;
    assert_eq!(socket.closed().await.0, 4400);

    let mut socket = Socket::connect(&peer, "/yjs/room").await;
    let header = [&[0x82, 0xff][..], &(100_u64 << 20).to_be_bytes(), &[0; 4]].concat();
    socket.0.get_mut().write_all(&header).await.unwrap();
    assert_eq!(socket.closed().await.0, 4413);
}

#[tokio::test]
async fn only_an_expired_token_lets_the_client_retry() {
    let (peer, keys) = with_keys().await;
    let others: Keys = new_keys();
    let path = |keys: &Keys, grant| format!("/yjs/room?access_token={}", keys.sign(&grant).unwrap());
    let paths = [
        "/yjs/room".to_owned(),
        path(&others, writes("yjs/*")),
        path(&keys, writes("yjs/other")),
        path(&keys, Grant { exp: Some(1), ..writes("yjs/*") }),
    ];
    let refusals = futures_util::future::join_all(paths.iter().map(|path| refusal(&peer, path))).await;
    assert_eq!(refusals.iter().map(|(code, _)| *code).collect::<Vec<_>>(), [4401, 4401, 4403, 4501]);

    let mut socket = Socket::connect(&peer, &path(&keys, writes("yjs/*"))).await;
    socket.send(ASK).await;
    socket.receive().await;
    keys.replace(&others);
    socket.send(ASK).await;
    assert_eq!(socket.closed().await.0, 4501);
}

#[tokio::test]
async fn a_long_message_before_the_token_lets_the_client_retry() {
    let (peer, _) = with_keys().await;
    let mut socket = Socket::connect(&peer, "/hocuspocus").await;
    socket.send(&vec![0; 100_000]).await;
    assert_eq!(socket.closed().await.0, 1013);
}

/// Clients were told that the daemon does not carry the document.
#[tokio::test]
async fn a_token_without_the_yjs_prefix_is_told_what_it_lacks() {
    let (peer, keys) = with_keys().await;
    let token = keys.sign(&writes("notes/*")).unwrap().to_string();
    let reason = "the access token names this room without the prefix yjs/; it must allow yjs/notes/a";
    assert_eq!(refusal(&peer, &format!("/yjs/notes/a?access_token={token}")).await, (4403, reason.into()));
    let mut socket = Socket::connect(&peer, "/hocuspocus").await;
    assert_eq!(socket.open_room("notes/a", &token).await, Err(reason.into()));
    assert_eq!(
        socket.open_room("todo", &token).await,
        Err("the access token does not allow yjs/todo".into())
    );
}

#[tokio::test]
async fn a_stopping_daemon_lets_the_client_retry() {
    let peer = Peer::start(daemon("n1", &[])).await.unwrap();
    let mut socket = Socket::connect(&peer, "/yjs/room").await;
    socket.send(ASK).await;
    socket.receive().await;
    peer.shutdown().await;
    assert_eq!(socket.closed().await, (1001, "the daemon is stopping".into()));
}

/// The close frame is all that such an app learns, so the whole remedy must fit into it.
#[tokio::test]
async fn an_app_that_is_too_old_is_told_which_release_it_needs() {
    let peer = Peer::start(daemon("n1", &[])).await.unwrap();
    // The Hello of an app of release 0.3.0 that wants everything, and the number of its lane.
    let hello = [&[0, 27, 1, 1][..], &[7; 16], &[0, 0, 1, 1, 0, 0, 0, 0xfe, 0x17], &[0]].concat();
    let mut socket = Socket::connect(&peer, "/sync").await;
    socket.send(&hello).await;
    let reason = "the app is too old to sync: it needs release 0.6.0 or later, and keeps its edits";
    assert_eq!(socket.closed().await, (1008, reason.to_owned()));
}
