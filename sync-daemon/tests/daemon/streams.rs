//! Links over streams that an app brings, and bandwidth limits.

use std::time::Duration;

use sync_daemon::{Grant, Peer, PeerConfig, PeerOptions};
use tokio::io::duplex;
use tokio::time::Instant;

use crate::support::*;

fn notes() -> Grant {
    Grant { write: vec!["notes/*".into()], daemon: true, ..Grant::default() }
}

async fn start(set: impl FnOnce(&mut PeerOptions)) -> Peer {
    let mut options = PeerOptions::default();
    set(&mut options);
    Peer::start_with(PeerConfig::new("peer"), options).await.unwrap()
}

#[tokio::test]
async fn each_end_of_a_stream_keeps_the_other_to_its_grant() {
    let everything = Grant { write: vec!["*".into()], ..notes() };
    for (of_connecting, of_accepting) in [(notes(), everything.clone()), (everything, notes())] {
        let peers = [start(|_| ()).await, start(|_| ()).await];
        for (number, peer) in peers.iter().enumerate() {
            for name in [format!("private/{number}"), format!("notes/{number}")] {
                peer.transact(&id(&name), |tx| tx.put("x", 1)).await.unwrap().into_value();
            }
        }
        let (near, far) = duplex(1 << 10);
        let connected = tokio::spawn(peers[0].connect_stream(near, &of_connecting));
        let accepted = tokio::spawn(peers[1].accept_stream(far, &of_accepting));
        for peer in &peers {
            let names =
                async || Vec::from_iter(peer.status().await.unwrap().docs.into_iter().map(|doc| doc.name));
            until("the notes arrive", async || {
                names().await.starts_with(&["notes/0".into(), "notes/1".into()])
            })
            .await;
            assert_eq!(names().await.len(), 3);
        }

        connected.abort();
        within("the link's end", accepted).await.unwrap().unwrap();
        until("no link is left", async || peers[0].status().await.unwrap().links.is_empty()).await;
    }
}

#[tokio::test]
async fn both_ends_of_a_stream_name_the_other_cluster() {
    let (a, b) =
        (start(|it| it.cluster = Some("a".into())).await, start(|it| it.cluster = Some("b".into())).await);
    let (near, far) = duplex(1 << 10);
    let (of_a, of_b) = tokio::join!(a.connect_stream(near, &notes()), b.accept_stream(far, &notes()));
    assert!(of_a.unwrap_err().to_string().starts_with(r#"the peer belongs to the cluster "b""#));
    assert!(of_b.unwrap_err().to_string().starts_with(r#"the peer belongs to the cluster "a""#));
}

/// The clock is simulated, so the times follow from the limit alone.
#[tokio::test(start_paused = true)]
async fn a_limit_holds_in_both_directions_and_small_edits_go_first() {
    const LIMIT: u64 = 20_000;
    const SIZE: usize = 600_000;
    for (documents, is_limited_by_sender) in [(1, true), (1, false), (300, true)] {
        let (limited, other) = (start(|it| it.bandwidth_limit = Some(LIMIT)).await, start(|_| ()).await);
        let (sender, receiver) = if is_limited_by_sender { (&limited, &other) } else { (&other, &limited) };
        let mut bulk = Vec::new();
        for (number, bytes) in noise(SIZE).chunks(SIZE / documents).map(<[u8]>::to_vec).enumerate() {
            let doc = id(&format!("notes/bulk/{number}"));
            bulk.push((sender.transact(&doc, move |tx| tx.put("x", bytes)).await.unwrap().version, doc));
        }
        let ((near, far), began) = (duplex(1 << 20), Instant::now());
        tokio::spawn(limited.connect_stream(near, &notes()));
        tokio::spawn(other.accept_stream(far, &notes()));

        for number in 0..8 {
            tokio::time::sleep(Duration::from_millis(1_300)).await;
            let (doc, edited) = (id(&format!("notes/small/{number}")), Instant::now());
            let written = sender.transact(&doc, |tx| tx.put("x", 1)).await.unwrap();
            receiver.wait_covers(&doc, &written.version).await.unwrap();
            assert!(edited.elapsed() < Duration::from_millis(500), "{documents}: {:?}", edited.elapsed());
        }
        assert!(sender.status().await.unwrap().links[0].behind > 0);
        for (version, doc) in &bulk {
            receiver.wait_covers(doc, version).await.unwrap();
        }
        let share = began.elapsed().as_secs_f64() * LIMIT as f64 / SIZE as f64;
        assert!((0.85..1.25).contains(&share), "{documents}: {share}");
    }
}
