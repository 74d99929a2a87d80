//! A large value that is deleted from a document frees its room.

use sync_daemon::{Peer, PeerConfig, PeerError, PeerOptions, QuotaScope};

use crate::support::{
    MERGE, MIB, Server, TestFile, client, daemon, has, noise, note, put, quota, until, url, within,
};

/// A daemon whose note has a value of 1 MiB, and whose quota has no room at all.
async fn full(config: PeerConfig, keeps_history: bool) -> Server {
    let server = Server::with(config, PeerOptions::default()).await;
    let write = move |doc: &mut crdt::Doc, now| {
        if keeps_history {
            doc.keep_history();
        }
        doc.transact(now, |tx| tx.put("title", "Holiday"));
        doc.transact(now, |tx| tx.map("media").put("video", noise(MIB)));
    };
    let written = server.peer.edit(&note(), write).await.unwrap();
    server.peer.wait_durable(&note(), &written.version).await.unwrap();
    let limit = quota(QuotaScope::Prefix("notes/".into()), |it| it.bytes = Some(MIB as u64));
    server.peer.set_quotas(vec![limit]).await.unwrap();
    server
}

async fn stored_bytes(peer: &Peer) -> usize {
    peer.doc_info(&note()).await.unwrap().unwrap().bytes.unwrap() as usize
}

async fn has_room_again(server: &Server) {
    until("the compaction", async || stored_bytes(&server.peer).await < 1000).await;
    TestFile::of(MIB / 2).fits(server.address, "notes/a", &[], true).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_deletes_a_large_value_despite_a_full_quota_and_its_refused_edits_follow() {
    let server = full(daemon("d", &[]), false).await;
    let app = Peer::start(client(&[url(&server.peer)])).await.unwrap();
    has(&app, &server.peer.version(&note()).await.unwrap()).await;
    let refused = within("the refusal", app.wait_durable(&note(), &put(&app, "x", 1).await)).await;
    assert!(matches!(refused, Err(PeerError::Refused { .. })), "{refused:?}");

    let evict =
        async || server.peer.documents().with(&note(), |driver, _| driver.node.evict(&note())).await.unwrap();
    until("the eviction", evict).await;
    has(&server.peer, &app.transact(&note(), |tx| tx.delete("media")).await.unwrap().version).await;
    has_room_again(&server).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_overwrites_a_large_value_despite_a_full_quota_and_history_keeps_it() {
    for keeps_history in [false, true] {
        let server = full(daemon("d", &[]), keeps_history).await;
        let before = server.peer.version(&note()).await.unwrap();
        let patch = async |body: &str| server.send("PATCH notes/a", &[MERGE], body).await.summary();
        assert_eq!(patch(r#"{"title":null}"#).await, "403 quota_exceeded");
        assert_eq!(patch(r#"{"media":{"video":"gone"}}"#).await, "200 durable");
        assert_eq!(server.get("notes/a").await.text(), r#"{"media":{"video":"gone"},"title":"Holiday"}"#);
        if keeps_history {
            assert_eq!(patch(r#"{"x":1}"#).await, "403 quota_exceeded");
            let old = server.peer.read(&note(), move |doc| doc.at(&before).unwrap().to_string().len()).await;
            assert!(old.unwrap().unwrap() > MIB && stored_bytes(&server.peer).await > MIB);
        } else {
            has_room_again(&server).await;
            assert_eq!(patch(r#"{"x":1}"#).await, "200 durable");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_trashes_and_empties_passes_a_full_quota() {
    let server = full(daemon("d", &[]), false).await;
    let delete = async |line: &str| server.send(line, &[MERGE], r#"{"media":null}"#).await.summary();
    assert_eq!(delete("PATCH notes/a?declared=true&empty_trash=0").await, "200 durable");
    has_room_again(&server).await;
}
