//! A document that one daemon refuses from another shows at both ends of their link.

use crdt::sync::Kind;
use crdt::{Doc, ReplicaId, Replicated, VersionVector};
use sync_daemon::Peer;

use crate::support::{address, daemon, get, has, id, note, program, put, until, url};

/// Gives `sender` an edit under the id of `receiver`, which only that one knows to be forged.
async fn forge(sender: &Peer, receiver: &Peer) {
    let victim: ReplicaId = receiver.status().await.unwrap().id.parse().unwrap();
    let mut forged = Doc::new(victim);
    forged.transact(0, |tx| tx.put("title", "forged"));
    sender.apply(&id("forms/7"), Kind::DOC, forged.delta_since(&VersionVector::new())).await.unwrap();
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
        assert_eq!(others["stuck"], serde_json::json!([]));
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
