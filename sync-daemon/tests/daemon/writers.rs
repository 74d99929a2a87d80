//! Past writers of a document cost an app nothing in daily work.

use std::path::Path;
use std::time::Duration;

use crdt::sync::{DocId, Interest, Kind};
use crdt::{Doc, ReplicaId, Replicated, VersionVector};
use sync_daemon::{Outcome, Peer, PeerConfig, VersionToken, WriteConcern};

use crate::support::start_in;

const WAIT: Duration = Duration::from_secs(60);

async fn daemon(dir: &Path, peers: Vec<String>) -> (Peer, String) {
    let listen = Some(([127, 0, 0, 1], 0).into());
    let config = PeerConfig { listen, peers, data_dir: Some(dir.to_owned()), ..PeerConfig::new("daemon") };
    let daemon = Peer::start(config).await.unwrap();
    let url = format!("ws://{}", daemon.local_addr().unwrap());
    (daemon, url)
}

async fn app(dir: &Path, url: &str, doc: &DocId) -> Peer {
    let config = PeerConfig::app("app", url, Interest::one(doc.clone()));
    let app = start_in(dir, config).await;
    tokio::time::timeout(WAIT, app.wait_synced(doc)).await.unwrap().unwrap();
    app
}

async fn tokens_and_reconnects_stay_small(writers: u128) {
    let (dir, doc): (_, DocId) = (tempfile::tempdir().unwrap(), "notes/aged".parse().unwrap());
    let mut aged = Doc::new(ReplicaId::MIN);
    for writer in 1..=writers {
        aged.set_author(ReplicaId::from_u128(writer.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835)));
        aged.transact(0, |tx| tx.text("body").insert(0, "x"));
    }
    let (hub, url) = daemon(&dir.path().join("hub"), vec![]).await;
    let (far, _) = daemon(&dir.path().join("far"), vec![url.clone()]).await;
    hub.apply(&doc, Kind::DOC, aged.delta_since(&VersionVector::new())).await.unwrap();

    let first = app(&dir.path().join("app"), &url, &doc).await;
    let written = first.transact(&doc, |tx| tx.text("body").insert(0, "y")).await.unwrap();
    assert_eq!(written.version.len() as u128, writers + 1);
    // The app is not linked to the second daemon, so this takes a query.
    let outcome = first.wait_for(&doc, &written.version, WriteConcern::N(3), WAIT).await.unwrap();
    assert!(matches!(outcome, Outcome::Acked { by } if by.len() == 3));

    let token = written.token().to_string();
    assert!(token.len() < 200, "{} bytes", token.len());
    assert_eq!(VersionToken::from(first.version(&doc).await.unwrap()).to_string(), token);
    far.wait_covers(&doc, token.parse::<VersionToken>().unwrap().version()).await.unwrap();
    assert!(far.version(&doc).await.unwrap() == written.version);
    first.shutdown().await;

    let second = app(&dir.path().join("app"), &url, &doc).await;
    tokio::time::timeout(WAIT, second.wait_durable(&doc, &written.version)).await.unwrap().unwrap();
    let links = second.status().await.unwrap().links;
    let bytes: u64 = links.iter().map(|link| link.traffic.bytes_in + link.traffic.bytes_out).sum();
    assert!((1..2_000).contains(&bytes), "{bytes} bytes");
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_and_reconnects_stay_small_with_two_thousand_writers() {
    tokens_and_reconnects_stay_small(2_000).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn tokens_and_reconnects_stay_small_with_a_hundred_thousand_writers() {
    tokens_and_reconnects_stay_small(100_000).await;
}
