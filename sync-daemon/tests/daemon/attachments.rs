//! Attachments: over HTTP, in Rust apps, and between daemons.

mod apps;
mod http;
mod limits;

use std::io::Cursor;

use crdt::sync::Interest;
use serde_json::json;
use sync_daemon::feed::ChangeQuery;
use sync_daemon::{DocQuery, Event, Peer, PeerConfig, PeerOptions};

use crate::support::{
    MIB, Server, TestFile, address, daemon, id, note, only, program, put, start_in, until, url,
};

/// How many parts of attachments a peer has that are not tombstones.
async fn live_parts(peer: &Peer) -> usize {
    let count = peer.documents().lanes().with_each(|driver| {
        let live = driver.node.versions().filter(|(_, kind, _)| *kind != crdt::sync::Kind::DELETED);
        live.filter(|(name, ..)| name.as_str().starts_with('\u{fdd0}')).count()
    });
    count.await.unwrap().into_iter().sum()
}

async fn has_live_parts(peer: &Peer, count: usize) {
    until("the number of parts", async || live_parts(peer).await == count).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn files_cross_a_line_of_daemons_that_carry_their_documents() {
    let first = Server::start().await;
    let carrying = async |interest: Interest, peer: &Server| {
        Server::with(PeerConfig { interest, ..daemon("d", &[url(&peer.peer)]) }, PeerOptions::default()).await
    };
    let middle = carrying(only("notes/"), &first).await;
    let last = carrying(Interest::one(note()), &middle).await;
    let (file, other) = (TestFile::of(MIB + 7), TestFile::of(10));
    for doc in ["photos/a", "notes/ab"] {
        other.put(first.address, doc, &[]).await.json_with(200);
    }
    file.put(first.address, "notes/a", &[]).await.json_with(200);
    file.arrives(last.address, "notes/a").await;
    other.arrives(middle.address, "notes/ab").await;
    assert_eq!([live_parts(&middle.peer).await, live_parts(&last.peer).await], [5, 3]);

    let refusal = other.put(middle.address, "photos/a", &[]).await;
    assert_eq!(refusal.summary(), "421 not_carried");
    assert!(!refusal.text().contains("fdd0") && !refusal.text().contains('\u{fdd0}'), "{}", refusal.text());
    assert_eq!(middle.peer.status().await.unwrap().prefixes, ["notes/"]);

    assert_eq!(file.request(last.address, "DELETE", "notes/a", &[]).await.status, 200);
    has_live_parts(&first.peer, 4).await;
    file.put(first.address, "notes/a", &[]).await.json_with(200);
    file.arrives(last.address, "notes/a").await;
}

/// The store still listed the deleted copy, so the upload took that for the file. It got 409, or 200 and was lost.
#[tokio::test(flavor = "multi_thread")]
async fn a_file_is_uploaded_again_before_its_deletion_is_on_disk() {
    let (server, file) = (Server::start().await, TestFile::of(10));
    for _ in 0..20 {
        file.put(server.address, "notes/a", &[]).await.json_with(200);
        assert_eq!(live_parts(&server.peer).await, 2);
        // Like the deletion of another daemon, this does not wait for the disk.
        let deletion = server.peer.documents().lanes().with_each(|driver| {
            let parts = Vec::from_iter(driver.node.versions().map(|(name, ..)| name.clone()));
            for part in parts {
                driver.node.delete(0, &part);
            }
        });
        deletion.await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn listings_the_feed_and_events_show_only_documents() {
    let server = Server::start().await;
    let mut events = server.peer.events();
    // The reserved names sort between these.
    let names = ["a", "b", "😀1", "😀2"];
    for name in names {
        server.peer.attachments(&id(name)).add(Cursor::new(name), "text/plain").await.unwrap();
        let written = server.peer.transact(&id(name), |tx| tx.put("x", 1)).await.unwrap();
        server.peer.wait_durable(&id(name), &written.version).await.unwrap();
    }
    for limit in [1, 2, 3, 100] {
        let (mut query, mut pages) = (DocQuery::default(), Vec::new());
        query.limit = limit;
        loop {
            let page = server.peer.list_docs(&query).await.unwrap();
            pages.push(Vec::from_iter(page.docs.into_iter().map(|doc| doc.name)));
            let Some(next) = page.next else { break };
            query.after = next;
        }
        assert_eq!(pages, Vec::from_iter(names.chunks(limit)));
    }
    let mut query = ChangeQuery::default();
    query.limit = 1;
    for name in names {
        let page = server.peer.changes(&query).await.unwrap();
        assert_eq!(Vec::from_iter(page.changes.iter().map(|change| change.doc.as_str())), [name]);
        query.cursor = Some(page.cursor);
    }
    assert_eq!(server.documents().await, 4);
    let changed = std::iter::from_fn(|| events.try_recv().ok());
    assert_eq!(changed.filter(|event| matches!(event, Event::Changed { .. })).count(), 4);
    assert_eq!(server.get("/v1/docs?prefix=%EF%B7%90").await.json()["docs"], json!([]));
    assert_eq!(server.get("%EF%B7%90a%EF%B7%90p").await.status, 400);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_document_loses_its_attachments_after_a_restart_and_when_they_arrive_later() {
    let (dir, file) = (tempfile::tempdir().unwrap(), TestFile::of(MIB + 1));
    let peer = start_in(&dir, daemon("d", &[])).await;
    put(&peer, "x", 1).await;
    file.put(address(&peer), "notes/a", &[]).await.json_with(200);
    file.put(address(&peer), "notes/ab", &[]).await.json_with(200);
    peer.delete(&note()).await.unwrap();
    for method in ["GET", "PUT", "DELETE"] {
        assert_eq!(file.request(address(&peer), method, "notes/a", &[]).await.summary(), "410 deleted");
    }
    peer.shutdown().await;
    let peer = start_in(&dir, daemon("d", &[])).await;
    has_live_parts(&peer, 3).await;

    // This daemon has no store, and so no change feed.
    let late = Peer::start(daemon("late", &[])).await.unwrap();
    late.attachments(&note()).add(file.reader(), "a/b").await.unwrap();
    late.add_peer(&url(&peer)).await.unwrap();
    file.arrives(address(&late), "notes/ab").await;
    has_live_parts(&late, 3).await;
    has_live_parts(&peer, 3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_has_the_attachments_and_their_deletions() {
    let (server, kept, deleted) = (Server::start().await, TestFile::of(MIB + 1), TestFile::of(5));
    for file in [&kept, &deleted] {
        file.put(server.address, "notes/a", &["content-type: image/png"]).await.json_with(200);
    }
    assert_eq!(deleted.request(server.address, "DELETE", "notes/a", &[]).await.status, 200);
    let run = async |args: &[&str]| program(args).in_dir(&server.dir).run().await;
    run(&["backup", "--to", &url(&server.peer), "backup"]).await.says(0, "saved");
    run(&["restore", "backup", "--data-dir", "restored"]).await.says(0, "restored");
    let restored = start_in(server.dir.path().join("restored"), daemon("restored", &[])).await;
    kept.arrives(address(&restored), "notes/a").await;
    assert_eq!(restored.attachments(&note()).list().await.unwrap()[0].media_type, "image/png");
    assert_eq!(deleted.request(address(&restored), "GET", "notes/a", &[]).await.status, 410);
}
