//! A document that one daemon refuses from another shows at both ends of their link.

use crdt::sync::Kind;
use crdt::{Delta, Doc, ReplicaId, Replicated, VersionVector};
use serde_json::json;
use sync_daemon::{Grant, Peer, PeerConfig};

use crate::support::{
    address, app, credentials, daemon, get, has, id, keys, note, only, program, put, shows, until, url,
    within,
};

async fn whole(peer: &Peer, name: &str) -> Delta {
    peer.edit(&id(name), |doc, _| doc.delta_since(&VersionVector::new())).await.unwrap().value
}

/// Gives `sender` an edit under the id of `receiver`, which only that one knows to be forged.
async fn forge(sender: &Peer, receiver: &Peer) {
    let victim: ReplicaId = receiver.status().await.unwrap().id.parse().unwrap();
    let written = receiver.transact(&id("forms/7"), |tx| tx.put("title", "true")).await.unwrap().version;
    within("the first edit", sender.wait_covers(&id("forms/7"), &written)).await.unwrap();
    let mut forged = Doc::new(ReplicaId::from_u128(1));
    forged.apply(&whole(receiver, "forms/7").await).unwrap();
    forged.set_author(victim);
    forged.transact(0, |tx| tx.put("title", "forged"));
    sender.apply(&id("forms/7"), Kind::DOC, forged.delta_since(&written)).await.unwrap();
}

/// Regression test: both ends reported that they had caught up, and only one line of a log said otherwise.
#[tokio::test]
async fn a_refused_document_shows_in_the_status_the_metrics_and_the_commands() {
    let sender = Peer::start(daemon("sender", &[])).await.unwrap();
    let receiver = Peer::start(daemon("receiver", &[url(&sender)])).await.unwrap();
    has(&receiver, &put(&sender, "x", 1).await).await;
    forge(&sender, &receiver).await;

    // The third attempt follows a pause.
    until("three attempts", async || receiver.status().await.unwrap().refused_deltas >= 3).await;
    for (peer, other, behind) in [(&sender, "receiver", 1), (&receiver, "sender", 0)] {
        until("the lag", async || peer.status().await.unwrap().links[0].behind == behind).await;
        let status = peer.status().await.unwrap();
        let [stuck] = status.stuck.as_slice() else { panic!("{:?}", status.stuck) };
        assert_eq!((stuck.doc.as_str(), stuck.peer.as_str()), ("forms/7", other));
        assert!(stuck.cause.contains("under this replica's id"), "{stuck:?}");
        assert_eq!((status.links[0].stuck, status.links[0].catching_up), (1, true));

        let metrics = get(address(peer), "/metrics").await;
        assert!(metrics.text().contains("\nsync_daemon_documents_stuck 1\n"), "{}", metrics.text());
        let line = format!("stuck: forms/7 does not sync with {other}: ");
        program(&["status"]).to(address(peer)).run().await.says(0, &line);
        let others = get(address(peer), "/v1/status?within=notes/").await.json();
        assert_eq!(others["stuck"], json!([]));
    }
    let cluster = program(&["status", "--cluster"]).to(address(&sender)).run().await;
    cluster.says(3, "receiver: forms/7 does not sync with sender");

    // Other documents go on, and nothing is left once the document is deleted.
    has(&receiver, &put(&sender, "x", 2).await).await;
    assert_eq!(receiver.version(&note()).await.unwrap().total(), 2);
    sender.delete(&id("forms/7")).await.unwrap();
    for peer in [&sender, &receiver] {
        until("nothing is stuck", async || peer.status().await.unwrap().stuck.is_empty()).await;
    }
}

/// Regression test: a peer took the events under its own id for forged, and never got the copy.
#[tokio::test]
async fn a_copy_reaches_the_peers_that_wrote_its_original() {
    let writer = Peer::start(daemon("writer", &[])).await.unwrap();
    let copier = Peer::start(daemon("copier", &[url(&writer)])).await.unwrap();
    let app = app(address(&writer), only("notes/")).await;
    has(&app, &put(&writer, "daemon", 1).await).await;
    has(&copier, &put(&app, "app", 2).await).await;

    let copy = id("notes/copy");
    copier.apply(&copy, Kind::DOC, whole(&copier, note().as_str()).await).await.unwrap();
    let copied = copier.version(&copy).await.unwrap();
    for (peer, key) in [(&writer, "a"), (&app, "b")] {
        within("the copy", peer.wait_covers(&copy, &copied)).await.unwrap();
        peer.transact(&copy, move |tx| tx.put(key, 3)).await.unwrap().into_value();
    }

    // The original goes on under the old ids, so its later edits merge into the copy too.
    has(&copier, &put(&writer, "daemon", 4).await).await;
    copier.apply(&copy, Kind::DOC, whole(&copier, note().as_str()).await).await.unwrap();
    for peer in [&writer, &copier] {
        shows(address(peer), "notes/copy", json!({"daemon": 4, "app": 2, "a": 3, "b": 3})).await;
        assert_eq!(peer.status().await.unwrap().refused_deltas, 0);
    }
}

/// Regression test: a site's edit of a document that it may only read stayed there, and nothing said so.
#[tokio::test]
async fn an_edit_that_a_site_may_not_send_shows_at_both_ends() {
    let hub = Peer::start(PeerConfig { keys: Some(keys()), ..daemon("hub", &[]) }).await.unwrap();
    let grant = Grant { read: vec!["notes/*".into()], daemon: true, ..Grant::default() };
    let site = PeerConfig { credentials: credentials(&grant), ..daemon("site", &[url(&hub)]) };
    let site = Peer::start(site).await.unwrap();
    has(&site, &put(&hub, "price", 1).await).await;
    assert_eq!(site.status().await.unwrap().stuck, []);

    put(&site, "price", 2).await;
    for peer in [&site, &hub] {
        until("the document is listed", async || !peer.status().await.unwrap().stuck.is_empty()).await;
        let status = peer.status().await.unwrap();
        assert_eq!(status.stuck[0].doc, note().as_str());
        assert!(status.stuck[0].cause.contains("only read"), "{:?}", status.stuck);
    }
}
