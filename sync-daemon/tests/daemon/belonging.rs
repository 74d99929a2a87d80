//! Which dialed peers a daemon links to: not open ones, other clusters, or itself.

use sync_daemon::{Credentials, Grant, Peer, PeerConfig, PeerOptions};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_tungstenite::tungstenite::ClientRequestBuilder;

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

async fn cluster_of(peer: &Peer) -> Option<String> {
    peer.status().await.unwrap().cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_stays_with_the_store_and_its_backups_until_another_is_configured() {
    let (production, dir) = (in_cluster(Some("production"), &[]).await, tempfile::tempdir().unwrap());
    let staging = in_cluster(Some("staging"), &[]).await;
    let laptop = start_in(dir.path().join("laptop"), daemon("laptop", &[url(&production)])).await;
    has(&laptop, &put(&production, "x", 1).await).await;
    program(&["backup", "backup"]).to(address(&laptop)).in_dir(&dir).run().await.says(0, "saved");
    program(&["restore", "backup", "--data-dir", "copy"]).in_dir(&dir).run().await.says(0, "restored");
    laptop.shutdown().await;
    for store in ["laptop", "copy"] {
        let moved = start_in(dir.path().join(store), daemon(store, &[url(&staging)])).await;
        is_refused(&moved, r#"cluster "staging", and this daemon to "production""#).await;
        moved.shutdown().await;
    }
    assert_eq!(documents(&staging).await, 0);

    for name in [Some("staging"), None] {
        let mut options = PeerOptions::default();
        options.cluster = name.map(str::to_owned);
        let config = PeerConfig { data_dir: Some(dir.path().join("copy")), ..daemon("copy", &[]) };
        let renamed = Peer::start_with(config, options).await.unwrap();
        assert_eq!(cluster_of(&renamed).await.as_deref(), Some("staging"));
        renamed.shutdown().await;
    }
}

/// Both clusters meet a chain whose links are open already, at once, and with any side dialing.
#[tokio::test(flavor = "multi_thread")]
async fn no_chain_of_unnamed_daemons_connects_two_clusters() {
    for (length, dialers) in [1, 3].into_iter().flat_map(|length| (0..4).map(move |bits| (length, bits))) {
        let mut chain = vec![in_cluster(None, &[]).await];
        for _ in 1..length {
            chain.push(in_cluster(None, &[url(chain.last().unwrap())]).await);
        }
        let (first, last) = (&chain[0], chain.last().unwrap());
        has(last, &put(first, "x", 1).await).await;
        let join = async |name: &str, end: &Peer, dials: bool| {
            let named = in_cluster(Some(name), &[]).await;
            bring(&named, name).await;
            let (from, to) = if dials { (&named, end) } else { (end, &named) };
            from.add_peer(&url(to)).await.unwrap();
            named
        };
        let (a, b) = tokio::join!(join("a", first, dialers & 1 == 0), join("b", last, dialers & 2 == 0));

        let holds = async |peer: &Peer, name: &str| !peer.version(&id(name)).await.unwrap().is_empty();
        let all = Vec::from_iter(chain.iter().chain([&a, &b]));
        for &peer in &all {
            until("a cluster's document", async || holds(peer, "a").await || holds(peer, "b").await).await;
        }
        let links = || all.iter().flat_map(|peer| peer.peers());
        until("the refusal", async || links().any(|it| it.error.is_some_and(|it| it.contains("belongs to"))))
            .await;
        for &peer in &all {
            let cluster = cluster_of(peer).await.unwrap();
            assert_eq!([holds(peer, "a").await, holds(peer, "b").await], [cluster == "a", cluster == "b"]);
        }
    }
}

#[tokio::test]
async fn only_a_daemon_can_name_a_daemon() {
    let hub = Peer::start(PeerConfig { keys: Some(keys()), ..daemon("hub", &[]) }).await.unwrap();
    for (has_rights, has_id) in [(false, true), (true, false), (true, true)] {
        let token = keys().sign(&Grant { daemon: has_rights, ..writer("ada") }).unwrap();
        let uri = format!("{}/sync?access_token={token}", url(&hub)).parse().unwrap();
        let mut request = ClientRequestBuilder::new(uri).with_header("sync-cluster", "theirs");
        if has_id {
            request = request.with_header("sync-daemon-id", "other").with_header("sync-release", "0.6.0");
        }
        let stream = TcpStream::connect(address(&hub)).await.unwrap();
        tokio_tungstenite::client_async(request, stream).await.unwrap();
        assert_eq!(cluster_of(&hub).await.is_some(), has_rights && has_id);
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
