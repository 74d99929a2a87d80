//! ETags and conditional requests.

use futures_util::future::join_all;
use serde_json::json;

use crate::support::{JSON, MERGE, Server};

#[tokio::test(flavor = "multi_thread")]
async fn a_read_of_a_known_version_is_not_modified() {
    let server = Server::start().await;
    let etag = server.send("PUT notes/a", &[JSON], r#"{"a":1}"#).await.header("etag").to_owned();
    let native = server.get("notes/a?format=native").await.header("etag").to_owned();
    let gzipped = etag.trim_end_matches('"').to_owned() + "-gzip\"";
    for (tags, status) in [
        (etag.as_str(), 304),
        (&format!("W/{etag}"), 304),
        (&format!("\"other\", {etag}"), 304),
        (&gzipped, 304),
        (etag.trim_matches('"'), 304),
        ("*", 304),
        (&native, 200),
        ("\"other\"", 200),
    ] {
        for method in ["GET", "HEAD"] {
            let reply =
                server.send(&format!("{method} notes/a"), &[&format!("if-none-match: {tags}")], "").await;
            assert_eq!((reply.status, reply.header("etag")), (status, etag.as_str()), "{method} with {tags}");
            assert_eq!(reply.body.is_empty(), status == 304 || method == "HEAD");
            assert_eq!(reply.header("vary"), "origin, accept");
        }
    }
    server.send("PATCH notes/a", &[MERGE], r#"{"a":2}"#).await;
    assert_eq!(server.send("GET notes/a", &[&format!("if-none-match: {etag}")], "").await.status, 200);
    assert_eq!(server.send("GET notes/a", &[&format!("if-match: {etag}")], "").await.status, 412);
}

#[tokio::test(flavor = "multi_thread")]
async fn of_concurrent_conditional_writes_one_succeeds() {
    let server = Server::start().await;
    let mut condition = "if-none-match: *".to_owned();
    for (round, success) in [(0, 201), (1, 200)] {
        let headers = [JSON, condition.as_str()];
        let put = |n| server.send("PUT notes/a", &headers, json!({"round": round, "n": n}).to_string());
        let replies = join_all((0..16).map(put)).await;
        let winners = Vec::from_iter(replies.iter().enumerate().filter(|(_, reply)| reply.status != 412));
        let [(n, winner)] = winners[..] else { panic!("{winners:?}") };
        assert_eq!(winner.status, success);
        assert_eq!(server.get("notes/a").await.json(), json!({"round": round, "n": n}));
        condition = format!("if-match: {}", winner.header("etag"));
    }
    server.send("PUT notes/a", &[JSON], "{}").await;
    assert_eq!(server.send("DELETE notes/a", &[&condition], "").await.summary(), "412 precondition_failed");
    let current = format!("if-match: W/{}", server.get("notes/a?format=native").await.header("etag"));
    assert_eq!(server.send("DELETE notes/a", &[&current], "").await.text(), "durable\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_evicted_document_keeps_its_etag_and_is_not_created_again() {
    let dir = tempfile::tempdir().unwrap();
    let config = sync_daemon::PeerConfig { data_dir: Some(dir.path().into()), ..super::daemon("d", &[]) };
    let mut etag = String::new();
    for (line, condition, status) in [
        ("PUT notes/a", "if-none-match", 201),
        ("PUT notes/a", "if-none-match", 412),
        ("DELETE notes/a", "if-match", 200),
    ] {
        let peer = sync_daemon::Peer::start(config.clone()).await.unwrap();
        let condition = format!("{condition}: {}", if condition == "if-match" { &etag } else { "*" });
        let reply = super::try_send(peer.local_addr().unwrap(), line, &[JSON, &condition], r#"{"a":1}"#)
            .await
            .unwrap();
        assert_eq!(reply.status, status, "{line}");
        etag += reply.header("etag");
        peer.shutdown().await;
    }
}
