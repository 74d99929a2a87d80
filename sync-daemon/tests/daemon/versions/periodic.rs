//! Periodic versions.

use std::time::Duration;

use crdt::counter::PnCounter;
use serde_json::json;
use sync_daemon::versions::Reason;
use sync_daemon::{Peer, PeerOptions, StartError};

use super::{contents, list, stored};
use crate::support::{Server, daemon, id, note, put, until};

const OFTEN: Duration = Duration::from_millis(20);

fn options(intervals: &[(&str, Duration)], keep: usize) -> PeerOptions {
    let mut options = PeerOptions::default();
    options.versions.intervals =
        intervals.iter().map(|(prefix, every)| (prefix.to_string(), *every)).collect();
    options.versions.keep = keep;
    options
}

async fn put_and_wait(peer: &Peer, name: &str, n: i64) {
    peer.transact(&id(name), move |tx| tx.put("n", n)).await.unwrap().into_value();
    until("a version", async || contents(peer, &id(name)).await.first() == Some(&json!({"n": n}))).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_documents_get_versions_and_the_oldest_are_pruned() {
    let dir = tempfile::tempdir().unwrap();
    let options = options(&[("notes/", OFTEN), ("notes/scratch/", Duration::MAX)], 3);
    let peer = Peer::start_with(stored(&dir), options).await.unwrap();
    for name in ["other", "notes/scratch/a", "notes/deleted"] {
        peer.transact(&id(name), |tx| tx.put("n", 1)).await.unwrap().into_value();
    }
    peer.delete(&id("notes/deleted")).await.unwrap();
    peer.update(&id("notes/typed"), |n: &mut PnCounter, cx| n.add(1, cx)).await.unwrap().into_value();
    put_and_wait(&peer, "notes/idle", 1).await;
    put_and_wait(&peer, "notes/a", 0).await;
    peer.create_version(&note(), "zero").await.unwrap();
    for n in 1..=5 {
        put_and_wait(&peer, "notes/a", n).await;
    }

    assert_eq!(contents(&peer, &note()).await, [5, 4, 3, 0].map(|n| json!({"n": n})));
    let reasons: Vec<_> = list(&peer, &note()).await.into_iter().map(|version| version.reason).collect();
    assert_eq!(reasons, [Reason::Periodic, Reason::Periodic, Reason::Periodic, Reason::Named]);
    for (name, count) in [("notes/idle", 1), ("other", 0), ("notes/scratch/a", 0)] {
        assert_eq!(list(&peer, &id(name)).await.len(), count, "{name}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn existing_documents_and_the_last_edits_before_a_restart_get_versions() {
    let Server { peer, dir, .. } = Server::start().await;
    // More than one page of the feed.
    let names: Vec<_> = (0..300).map(|n| id(&format!("many/{n}"))).collect();
    for doc in &names {
        peer.transact(doc, |tx| tx.put("n", 1)).await.unwrap().into_value();
    }
    put(&peer, "n", 1).await;
    peer.shutdown().await;

    let peer = Peer::start_with(stored(&dir), options(&[("", Duration::from_secs(3600))], 10)).await.unwrap();
    for doc in names.iter().chain([&note()]) {
        until("a first version", async || list(&peer, doc).await.len() == 1).await;
    }
    put(&peer, "n", 2).await;
    peer.shutdown().await;

    let peer = Peer::start_with(stored(&dir), options(&[("", OFTEN)], 10)).await.unwrap();
    until("the last edit", async || contents(&peer, &note()).await == [2, 1].map(|n| json!({"n": n}))).await;
    assert_eq!(list(&peer, &names[0]).await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_document_that_never_rests_gets_versions_too() {
    let dir = tempfile::tempdir().unwrap();
    let peer = Peer::start_with(stored(&dir), options(&[("", OFTEN)], 100)).await.unwrap();
    let mut n = 0;
    until("three versions", async || {
        n += 1;
        put(&peer, "n", n).await;
        list(&peer, &note()).await.len() >= 3
    })
    .await;
    until("the last edit", async || contents(&peer, &note()).await.first() == Some(&json!({"n": n}))).await;
}

#[tokio::test]
async fn periodic_versions_need_a_data_directory() {
    let started = Peer::start_with(daemon("in memory", &[]), options(&[("", OFTEN)], 1)).await;
    assert!(matches!(started, Err(StartError::VersionsWithoutStore)), "{started:?}");
}
