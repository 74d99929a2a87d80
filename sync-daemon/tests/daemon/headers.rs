//! Daemons whose handshakes lack headers. One that names no release is too old, and one that sends none has a bare link.

use std::net::SocketAddr;

use sync_daemon::{Grant, Peer, PeerConfig};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy_bidirectional, duplex};
use tokio::net::{TcpListener, TcpStream};

use crate::support::*;

/// The only header that release 0.6.0 has added for every daemon.
const RELEASE: &str = "sync-release";
const ALL: &str = "sync-";
const NONE: &str = "no such header";
const NEEDS_UPGRADE: &str = "needs release 0.6.0";

/// Passes on the head of a request or a response, without the headers whose names start with `dropped`.
async fn pass_head(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
    dropped: &str,
) -> std::io::Result<()> {
    let mut bytes = Vec::with_capacity(1 << 16);
    // What has arrived with the head goes on with it, because a dialer reads no more of a refusal than that.
    while !bytes.windows(4).any(|it| it == b"\r\n\r\n") && from.read_buf(&mut bytes).await? > 0 {}
    let lines = bytes.split_inclusive(|byte| *byte == b'\n');
    let kept = Vec::from_iter(lines.filter(|line| !line.starts_with(dropped.as_bytes())));
    to.write_all(&kept.concat()).await
}

/// Joins a dialing and an accepting end, and drops these headers from the request and from its answer.
async fn relay(
    mut dialing: impl AsyncRead + AsyncWrite + Unpin,
    mut accepting: impl AsyncRead + AsyncWrite + Unpin,
    [of_request, of_answer]: [&str; 2],
) -> std::io::Result<()> {
    pass_head(&mut dialing, &mut accepting, of_request).await?;
    pass_head(&mut accepting, &mut dialing, of_answer).await?;
    copy_bidirectional(&mut dialing, &mut accepting).await.map(drop)
}

/// Starts a proxy that [relays](relay) each connection, and returns its URL.
async fn proxy(upstream: SocketAddr, dropped: [&'static str; 2]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("ws://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        loop {
            let (client, _) = listener.accept().await.unwrap();
            tokio::spawn(async move { relay(client, TcpStream::connect(upstream).await?, dropped).await });
        }
    });
    url
}

fn of_daemon(user: &str) -> Grant {
    Grant { daemon: true, ..writer(user) }
}

fn keyed(name: &str, peers: &[String]) -> PeerConfig {
    PeerConfig { keys: Some(keys()), credentials: credentials(&of_daemon(name)), ..daemon(name, peers) }
}

async fn as_admin(peer: &Peer, args: &[&str]) -> Finished {
    program(args).env("SYNC_ACCESS_TOKEN", admin_token().to_string()).to(address(peer)).run().await
}

async fn is_refused(peer: &Peer) {
    let says_why = async || peer.peers()[0].error.as_ref().is_some_and(|it| it.contains(NEEDS_UPGRADE));
    until("the refusal", says_why).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_daemon_that_dials_is_told_why_it_is_refused_and_delivers_its_edits_once_upgraded() {
    let hub = Process::run(&["--in-memory"]).await;
    let old = Peer::start(daemon("old", &[proxy(hub.address, [RELEASE, NONE]).await])).await.unwrap();
    put(&old, "x", 1).await;
    is_refused(&old).await;
    until("the log", async || hub.log().contains(NEEDS_UPGRADE)).await;
    program(&["status"]).to(hub.address).run().await.says(0, "warning: 127.0.0.1 was refused");
    assert_eq!(hub.status().await.documents, 0);
    let metrics = get(hub.address, "/metrics").await;
    let (_, count) = metrics.text().split_once("cause=\"release\"} ").unwrap();
    assert!(!count.starts_with('0'));

    old.add_peer(&hub.address.to_string()).await.unwrap();
    shows(hub.address, "notes/a", serde_json::json!({"x": 1})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_daemon_that_is_dialed_gets_no_link() {
    let old = Peer::start(daemon("old", &[])).await.unwrap();
    put(&old, "x", 1).await;
    let site = Process::run(&["--in-memory", "--peer", &proxy(address(&old), [NONE, RELEASE]).await]).await;
    until_says(site.address, &["status"], 0, NEEDS_UPGRADE).await;
    until("the log", async || site.log().contains(NEEDS_UPGRADE)).await;
    assert_eq!(site.status().await.documents, 0);
    assert!(old.status().await.unwrap().links.is_empty());
}

#[tokio::test]
async fn the_status_lists_only_the_old_daemons_that_have_a_token() {
    let hub = Peer::start(keyed("hub", &[])).await.unwrap();
    let front = [proxy(address(&hub), [RELEASE, NONE]).await];
    let stranger = Peer::start(daemon("stranger", &front)).await.unwrap();
    until("the refusal", async || stranger.peers()[0].error.as_ref().is_some_and(|it| it.contains("token")))
        .await;
    is_refused(&Peer::start(keyed("shop", &front)).await.unwrap()).await;
    assert_eq!(hub.status().await.unwrap().too_old, ["shop at 127.0.0.1"]);
}

#[tokio::test]
async fn either_end_of_a_stream_refuses_an_old_daemon() {
    let (a, b) = (Peer::start(PeerConfig::new("a")).await, Peer::start(PeerConfig::new("b")).await);
    let (a, b, grant) = (a.unwrap(), b.unwrap(), of_daemon("other"));
    for dropped in [[RELEASE, NONE], [NONE, RELEASE]] {
        let ((near, dialing), (accepting, far)) = (duplex(1 << 12), duplex(1 << 12));
        tokio::spawn(relay(dialing, accepting, dropped));
        let ends = async { tokio::join!(a.connect_stream(near, &grant), b.accept_stream(far, &grant)) };
        let (of_a, of_b) = within("the link's end", ends).await;
        assert!(of_a.unwrap_err().to_string().contains(NEEDS_UPGRADE));
        // An accepting end that is too old itself only sees the connection close.
        assert_eq!(of_b.is_err_and(|it| it.to_string().contains(NEEDS_UPGRADE)), dropped[0] == RELEASE);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bare_link_carries_documents_and_a_revocation_fails_with_its_name() {
    let hub = Peer::start(keyed("hub", &[])).await.unwrap();
    let site = Peer::start(keyed("site", &[proxy(address(&hub), [ALL, ALL]).await])).await.unwrap();
    let direct = Peer::start(keyed("direct", &[url(&hub)])).await.unwrap();
    has(&direct, &put(&site, "x", 1).await).await;
    let warning = |name| format!("warning: revocations do not cross the link to {name}");
    as_admin(&site, &["status"]).await.says(0, &warning("hub"));
    as_admin(&hub, &["status"]).await.says(0, &warning("site"));
    assert!(!as_admin(&direct, &["status"]).await.success().contains("warning"));
    for (at, beyond) in [(&hub, "site"), (&site, "hub"), (&direct, "site")] {
        let revoked = as_admin(at, &["revoke", "--user", "eve"]).await;
        revoked.fails(1, &format!("revocations do not cross the link to {beyond}"));
    }
    as_admin(&hub, &["revoke", "--here-only", "--user", "eve"]).await.says(0, "is revoked");

    // The check cannot ask through such a link, so it dials the daemon behind it.
    let check = async || as_admin(&hub, &["status", "--cluster", "--share-token"]).await;
    until("convergence", async || check().await.code == Some(0)).await;
    check().await.says(0, "CONVERGED: 3 daemons");
    check().await.says(0, "warning from hub: revocations do not cross");
}

#[tokio::test]
async fn the_link_of_an_app_is_not_bare_at_either_end() {
    let hub = Peer::start(daemon("hub", &[])).await.unwrap();
    let app = Peer::start(client(&[url(&hub)])).await.unwrap();
    has(&hub, &put(&app, "x", 1).await).await;
    for peer in [&hub, &app] {
        assert!(matches!(&peer.status().await.unwrap().links[..], [link] if !link.bare));
    }
}
