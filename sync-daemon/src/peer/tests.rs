//! Tests of a listening peer that reach into its parts, or that also run without the default features.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::time::Duration;

use sync_daemon_engine::lane::driver::Command;
use sync_daemon_store::embedded::inspection;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::{Grant, Keys, Peer, PeerConfig};

const PATIENCE: Duration = Duration::from_secs(30);

/// The status and the body of a response.
async fn get(peer: &Peer, path: &str) -> (u16, String) {
    let response = send(peer, &format!("GET {path}"), "localhost").await;
    (response[9..12].parse().unwrap(), response.split_once("\r\n\r\n").unwrap().1.to_owned())
}

/// Sends one request, and returns the whole response.
async fn send(peer: &Peer, request: &str, host: &str) -> String {
    let mut stream = TcpStream::connect(peer.local_addr().unwrap()).await.unwrap();
    let request = format!("{request} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

async fn start(keys: Option<Keys>) -> Peer {
    let listen = Some("127.0.0.1:0".parse().unwrap());
    Peer::start(PeerConfig { listen, keys, ..PeerConfig::new("daemon") }).await.unwrap()
}

/// Load balancers check with HEAD, and were told that this is not allowed.
#[tokio::test]
async fn health_checks_answer_head_requests() {
    let peer = start(None).await;
    for request in ["HEAD /healthz", "HEAD /readyz"] {
        let response = send(&peer, request, "a").await;
        assert!(response.starts_with("HTTP/1.1 200") && response.ends_with("\r\n\r\n"), "{response}");
    }
}

#[tokio::test]
async fn the_token_is_checked_first_then_the_host_the_method_and_the_permissions() {
    let keys: Keys = Keys::generate().unwrap().parse().unwrap();
    let token = keys.sign(&Grant { read: vec!["notes/*".into()], ..Grant::default() }).unwrap();
    let peer = start(Some(keys)).await;
    // The status without a token, with a token but an unknown host name, and with both in order.
    for (request, expected) in [
        ("GET /", [200, 200, 200]),
        ("POST /healthz", [405, 405, 405]),
        ("GET /metrics", [401, 403, 403]),
        ("POST /metrics", [401, 403, 405]),
        ("GET /v1/status", [401, 403, 403]),
        ("GET /v1/doc/", [401, 403, 400]),
        ("GET /v1/doc/notes/a", [401, 403, 404]),
        ("GET /v1/doc/other", [401, 403, 421]),
        ("DELETE /v1/doc/notes/a", [401, 403, 403]),
        ("POST /v1/command/notes/a", [401, 403, 403]),
        ("POST /v1/command/other", [401, 403, 421]),
        ("GET /v1/unknown", [401, 403, 404]),
        ("GET /unknown", [401, 404, 404]),
        ("GET /sync/", [401, 426, 426]),
        ("GET /sync/more", [401, 404, 404]),
    ] {
        let with_token = format!("{request}?access_token={token}");
        let attempts = [(request, "localhost"), (&with_token, "unknown"), (&with_token, "localhost")];
        for ((request, host), status) in attempts.into_iter().zip(expected) {
            let response = send(&peer, request, host).await;
            assert!(response.starts_with(&format!("HTTP/1.1 {status}")), "{request}, {host}: {response}");
        }
    }
}

#[tokio::test]
async fn gateway_paths_ask_for_an_upgrade_or_name_the_missing_feature() {
    let peer = start(None).await;
    let (status, body) = if cfg!(feature = "gateways") {
        ("HTTP/1.1 426", "WebSocket")
    } else {
        ("HTTP/1.1 501", "`gateways`")
    };
    for request in ["GET /automerge-repo", "GET /hocuspocus/", "GET /yjs/room"] {
        let response = send(&peer, request, "localhost").await;
        assert!(response.starts_with(status) && response.contains(body), "{response}");
    }
}

/// With one of its lanes gone, a daemon refused an eighth of all writes and still reported good health.
#[tokio::test]
async fn a_dead_lane_fails_both_checks() {
    let peer = start(None).await;
    assert_eq!(get(&peer, "/healthz").await.0, 200);
    peer.documents().lanes().get(3).unwrap().send(Command::Stop).await.unwrap();
    let noticed = async { while get(&peer, "/healthz").await.0 == 200 {} };
    tokio::time::timeout(PATIENCE, noticed).await.unwrap();
    for path in ["/healthz", "/readyz"] {
        assert_eq!(get(&peer, path).await, (503, "lane 3 has ended unexpectedly\n".to_owned()));
    }
}

#[tokio::test]
async fn a_panic_is_reported_everywhere() {
    let peer = start(None).await;
    let task =
        peer.0.engine.tasks().supervisor().watch("a dialer".to_owned(), async { panic!("out of bounds") });
    assert!(tokio::spawn(task).await.unwrap_err().is_panic());
    assert_eq!(get(&peer, "/healthz").await, (503, "a dialer has panicked\n".to_owned()));
    assert_eq!(get(&peer, "/readyz").await, (503, "a dialer has panicked: out of bounds\n".to_owned()));
    assert!(get(&peer, "/metrics").await.1.contains("\nsync_daemon_task_failed 1\n"));
    assert_eq!(peer.status().await.unwrap().failure.unwrap(), "a dialer has panicked: out of bounds");
}

#[tokio::test]
async fn a_shutdown_is_not_a_failure() {
    let peer = start(None).await;
    peer.shutdown().await;
    assert!(peer.0.engine.tasks().supervisor().death().is_none());
}

/// A request on such a connection could write into a data directory that another peer has opened since.
#[tokio::test]
async fn a_dropped_peer_refuses_requests_on_open_connections() {
    let peer = start(None).await;
    let mut stream = TcpStream::connect(peer.local_addr().unwrap()).await.unwrap();
    let mut status = async || {
        stream.write_all(b"HEAD /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n").await.unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap());
        }
        String::from_utf8_lossy(&head[9..12]).into_owned()
    };
    assert_eq!(status().await, "200");
    drop(peer);
    assert_eq!(status().await, "503");
}

#[tokio::test]
async fn debug_output_shows_no_access_token() {
    let peers = vec!["ws://127.0.0.1:1/sync?access_token=hunter2".to_owned()];
    let peer = Peer::start(PeerConfig { peers, ..PeerConfig::new("daemon") }).await.unwrap();
    assert!(!format!("{peer:?}").contains("hunter2"));
}

/// After DNS rebinding, a web page could read the names of these documents.
#[tokio::test]
async fn an_unknown_host_name_is_not_told_which_documents_are_in_quarantine() {
    let dir = tempfile::tempdir().unwrap();
    let listen = Some("127.0.0.1:0".parse().unwrap());
    let config = PeerConfig { data_dir: Some(dir.path().into()), listen, ..PeerConfig::new("daemon") };
    Peer::start(config.clone()).await.unwrap().shutdown().await;
    inspection::quarantine(dir.path(), "secret").unwrap();
    let peer = Peer::start(config).await.unwrap();
    for (host, is_told) in [("localhost", true), ("evil.example", false)] {
        let answer = send(&peer, "GET /readyz", host).await;
        assert!(answer.contains("quarantine") && answer.contains("secret") == is_told, "{answer}");
    }
}

/// With a failed disk the daemon continues in memory, and its sync messages must not count as saved any more.
#[cfg(feature = "gateways")]
#[tokio::test]
async fn the_storage_id_is_withdrawn_before_heads_that_cannot_be_saved() {
    use automerge::sync::{State, SyncDoc};
    use automerge::transaction::Transactable;
    use automerge::{AutoCommit, ROOT};
    use crdt::doc::AnyDoc;
    use crdt::sync::Kind;
    use futures_util::{SinkExt, StreamExt};
    use tokio_tungstenite::tungstenite::Message;

    let (dir, doc) = (tempfile::tempdir().unwrap(), "automerge:a".parse().unwrap());
    let listen = Some("127.0.0.1:0".parse().unwrap());
    let config = PeerConfig { data_dir: Some(dir.path().into()), listen, ..PeerConfig::new("daemon") };
    let peer = Peer::start(config).await.unwrap();
    let stream = TcpStream::connect(peer.local_addr().unwrap()).await.unwrap();
    let (mut ws, _) = tokio_tungstenite::client_async("ws://localhost/automerge-repo", stream).await.unwrap();
    let data = AutoCommit::new().sync().generate_sync_message(&mut State::new()).unwrap().encode();
    for kind in ["join", "request"] {
        let mut message = minicbor::Encoder::new(Vec::new());
        message.map(4).unwrap().str("data").unwrap().bytes(&data).unwrap();
        for text in ["type", kind, "senderId", "ann", "documentId", "a"] {
            message.str(text).unwrap();
        }
        ws.send(Message::binary(message.into_writer())).await.unwrap();
    }
    let mut next =
        async || String::from_utf8_lossy(&ws.next().await.unwrap().unwrap().into_data()).into_owned();
    assert!(next().await.contains("storageId"));
    assert!(next().await.contains("doc-unavailable"));

    peer.documents().with(&doc, |driver, _| driver.fail_store()).await.unwrap();
    let write = |doc: &mut AnyDoc, _| doc.as_automerge_mut().unwrap().edit(|doc| doc.put(ROOT, "x", 1));
    peer.edit_any(&doc, Kind::AUTOMERGE, write).await.unwrap().value.unwrap();
    let withdrawal = next().await;
    assert!(withdrawal.contains("peerMetadata") && !withdrawal.contains("storageId"), "{withdrawal}");
    assert!(next().await.contains("sync"));
}

/// Apps spawn these futures, and no signature shows that they may.
#[test]
fn futures_can_move_between_threads() {
    fn sendable(_: impl Send) {}
    let _ = |peer: Peer, doc, config: PeerConfig| {
        sendable(Peer::start(config.clone()));
        sendable(peer.reconfigure(&config));
        sendable(peer.add_peer(""));
        sendable(peer.set_quotas(Vec::new()));
        sendable(peer.status());
        sendable(peer.transact_if(&doc, &Default::default(), |_| ()));
        sendable(peer.read_linearizable(&doc, |_| ()));
        sendable(peer.hold_lease("", &Default::default()));
        sendable(peer.create_version(&doc, ""));
        sendable(peer.restore_version(&doc, ""));
        sendable(peer.shutdown_gracefully(PATIENCE));
    };
}
