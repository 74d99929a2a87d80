//! Which dialed peers a daemon links to: not open ones, other clusters, or itself.

use sync_daemon::{Credentials, Grant, Peer, PeerConfig, PeerOptions};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use crate::support::*;

fn daemon_credentials() -> Credentials {
    credentials(&Grant { daemon: true, ..writer("daemon") })
}

async fn keyed(peer: String) -> Peer {
    let config =
        PeerConfig { keys: Some(keys()), credentials: daemon_credentials(), ..daemon("keyed", &[peer]) };
    Peer::start(config).await.unwrap()
}

async fn in_cluster(name: Option<&str>, peers: &[String]) -> Peer {
    let mut options = PeerOptions::default();
    options.cluster = name.map(str::to_owned);
    Peer::start_with(daemon("daemon", peers), options).await.unwrap()
}

async fn is_refused(peer: &Peer, part: &str) {
    until(part, async || peer.peers()[0].error.as_ref().is_some_and(|error| error.contains(part))).await;
}

async fn documents(peer: &Peer) -> usize {
    peer.status().await.unwrap().documents
}

#[tokio::test]
async fn a_daemon_with_tokens_links_to_an_open_one_only_on_purpose() {
    let open = Peer::start(daemon("open", &[])).await.unwrap();
    open.transact(&id("theirs"), |tx| tx.put("x", 1)).await.unwrap().into_value();
    let production = keyed(url(&open)).await;
    let version = put(&production, "x", 1).await;
    is_refused(&production, "?allow_open=true").await;
    assert_eq!([documents(&production).await, documents(&open).await], [1, 1]);

    production.add_peer(&format!("{}?allow_open=true", url(&open))).await.unwrap();
    has(&open, &version).await;
}

#[tokio::test]
async fn a_daemon_with_other_keys_is_refused_and_one_with_the_same_is_not() {
    let other = Peer::start(PeerConfig { keys: Some(new_keys()), ..daemon("other", &[]) }).await.unwrap();
    let first = keyed(url(&other)).await;
    is_refused(&first, "no key that has signed").await;
    let second = keyed(url(&first)).await;
    has(&second, &put(&first, "x", 1).await).await;
}

#[tokio::test]
async fn the_token_goes_only_to_a_peer_that_has_refused_the_probe_without_a_wrong_proof() {
    let token = daemon_credentials().access_token.unwrap().to_string();
    // A daemon that leaves the token to a provider gives no proof.
    for (proofs, gets_token) in [("", true), ("sync-proofs: forged\r\n", false)] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("ws://{}?access_token={token}", listener.local_addr().unwrap());
        let _peer =
            Peer::start(PeerConfig { keys: Some(keys()), ..daemon("keyed", &[address]) }).await.unwrap();
        let mut has_token = Vec::new();
        for _ in 0..2 {
            let (mut stream, _) = within("an attempt", listener.accept()).await.unwrap();
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(stream.read_u8().await.unwrap());
            }
            has_token.push(String::from_utf8(head).unwrap().contains(&token));
            stream.write_all(format!("HTTP/1.1 401 Unauthorized\r\n{proofs}\r\n").as_bytes()).await.unwrap();
        }
        assert_eq!(has_token, [false, gets_token]);
    }
}

#[tokio::test]
async fn only_differently_named_clusters_refuse_each_other() {
    let production = in_cluster(Some("production"), &[]).await;
    let version = put(&production, "x", 1).await;
    let test = in_cluster(Some("test"), &[url(&production)]).await;
    is_refused(&test, r#"cluster "production", and this daemon to "test""#).await;
    assert_eq!(documents(&test).await, 0);
    assert!(get(address(&production), "/metrics").await.text().contains("cause=\"cluster\""));
    for name in [None, Some(" Production ")] {
        has(&in_cluster(name, &[url(&production)]).await, &version).await;
    }
}

#[tokio::test]
async fn a_daemon_ignores_its_own_address() {
    let own = free_address();
    let other = Peer::start(daemon("other", &[])).await.unwrap();
    let config = PeerConfig { listen: Some(own), ..daemon("own", &[format!("ws://{own}"), url(&other)]) };
    let peer = Peer::start(config).await.unwrap();
    until("only the other peer is listed", async || matches!(&peer.peers()[..], [only] if only.connected))
        .await;
    let listed = get(own, "/v1/peers").await.json();
    assert_eq!([0, 1].map(|index| listed["peers"][index]["ignored"].as_bool()), [Some(true), Some(false)]);
}
