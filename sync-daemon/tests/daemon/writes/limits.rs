//! What writes count for in quotas, and the limits of one request.

use super::*;
use crate::support::put;

async fn limited(set: impl FnOnce(&mut Quota)) -> Server {
    let (mut options, mut quota) = (PeerOptions::default(), Quota::new(QuotaScope::Prefix("notes/".into())));
    set(&mut quota);
    options.quotas.push(quota);
    Server::with(daemon("d", &[]), options).await
}

fn doubling(times: usize) -> String {
    Value::from_iter((0..times).map(|n| json!({"op": "copy", "from": "/a", "path": format!("/a/{n}")})))
        .to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_patch_copies_counts_towards_the_quota() {
    let server = limited(|quota| quota.bytes = Some(50_000)).await;
    let content = json!({"a": {"s": "x".repeat(5_000)}});
    for path in ["notes/a", "notes/b?kind=automerge"] {
        assert_eq!(server.send(&format!("PUT {path}"), &[JSON], content.to_string()).await.status, 201);
        let patch =
            async |times| server.send(&format!("PATCH {}", &path[..7]), &[PATCH], doubling(times)).await;
        assert_eq!(patch(60).await.summary(), "422 patch_too_large");
        assert_eq!(patch(5).await.summary(), "403 quota_exceeded");
        assert_eq!(server.get(&path[..7]).await.json(), content);
        assert_eq!(patch(1).await.summary(), "200 durable");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_that_changes_nothing_leaves_its_room_to_others() {
    let server = limited(|quota| (quota.bytes, quota.documents) = (Some(50_000), Some(2))).await;
    let padded = |body: &str| body.to_owned() + &" ".repeat(30_000);
    assert_eq!(server.send("PUT notes/a", &[JSON], r#"{"n":1}"#).await.status, 201);
    let too_deep = json!({"id": "1", "command": {"put": [["k/".repeat(100), 1]]}}).to_string();
    for (line, media_type, body, status) in [
        ("PUT notes/a", JSON, r#"{"n":1}"#, 200),
        ("PATCH notes/a", PATCH, r#"[{"op":"test","path":"/n","value":2}]"#, 409),
        ("POST /v1/command/notes/b", JSON, &too_deep, 422),
        ("PUT notes/c", JSON, r#"{"n":1}"#, 201),
    ] {
        let reply = server.send(line, &[media_type], padded(body)).await;
        assert_eq!(reply.status, status, "{line}: {}", reply.text());
    }
}

/// The version does not exist, so a request that gets as far as loading it has the status 404.
const RESTORE_MISSING: &str = "POST /v1/restore/notes/a?id=missing";

#[tokio::test(flavor = "multi_thread")]
async fn versions_check_if_match_first() {
    let server = Server::start().await;
    let put =
        async |body| format!("if-match: {}", server.send("PUT notes/a", &[JSON], body).await.header("etag"));
    let save = async |tag| server.send("POST /v1/versions/notes/a", &[JSON, tag], r#"{"name":"v"}"#).await;
    let (stale, current) = (put(r#"{"n":1}"#).await, put(r#"{"n":2}"#).await);
    assert_eq!(server.send(RESTORE_MISSING, &[&stale], "").await.summary(), "412 precondition_failed");
    assert_eq!(server.send(RESTORE_MISSING, &[&current], "").await.summary(), "404 version_not_found");
    assert_eq!(save(&stale).await.summary(), "412 precondition_failed");
    assert_eq!(save(&current).await.status, 201);

    // The restore itself makes the tag stale, which must not refuse its repetition.
    let tag = put(r#"{"n":3}"#).await;
    for replayed in ["", "true"] {
        let reply = server.send("POST /v1/restore/notes/a?id=v", &[&tag, "idempotency-key: k"], "").await;
        assert_eq!((reply.status, reply.header("idempotent-replayed")), (200, replayed));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_requests_for_versions_count_towards_the_rate() {
    for (line, usual) in [(RESTORE_MISSING, 404), ("POST /v1/versions/notes/a", 409)] {
        let server = limited(|quota| quota.edits_per_second = Some(1)).await;
        put(&server.peer, "n", 1).await;
        server.peer.create_version(&note(), "taken").await.unwrap();
        put(&server.peer, "n", 2).await;
        let mut statuses = Vec::new();
        while statuses.len() < 100 && statuses.last().is_none_or(|last| *last == usual) {
            statuses.push(server.send(line, &[JSON], r#"{"name":"taken"}"#).await.status);
        }
        assert_eq!((statuses[0], statuses.pop()), (usual, Some(429)), "{line}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn texts_and_counters_share_one_limit_on_patterns() {
    let server = Server::start().await;
    for (texts, counters, summary) in
        [(65, 0, "400 invalid_body"), (33, 32, "400 invalid_body"), (32, 32, "201 durable")]
    {
        let patterns = |name, count| String::from_iter((0..count).map(|n| format!("&{name}=/{name}{n}")));
        let line =
            format!("PUT notes/a?kind=doc{}{}", patterns("text", texts), patterns("counter", counters));
        assert_eq!(server.send(&line, &[JSON], r#"{"n":1}"#).await.summary(), summary);
    }
}
