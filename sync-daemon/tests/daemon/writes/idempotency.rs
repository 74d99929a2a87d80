//! Requests with an `Idempotency-Key`.

use std::net::SocketAddr;

use futures_util::future::join_all;
use serde_json::{Value, json};
use sync_daemon::{Peer, PeerOptions};
use tokio::sync::watch;

use crate::support::{
    JSON, MERGE, PATCH, Process, Reply, Server, bearer, daemon, free_address, note, pause, try_send, until,
    url, within, writer,
};

/// Appends a number to the list `l`, with that number as the key.
async fn append(to: SocketAddr, n: u64) -> anyhow::Result<Reply> {
    let patch = json!([{"op": "add", "path": "/l/-", "value": n}]).to_string();
    try_send(to, "PATCH notes/a", &[PATCH, &format!("idempotency-key: {n}")], patch).await
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_duplicates_run_once_and_get_the_same_answer() {
    let (stored, in_memory) = (Server::start().await, Peer::start(daemon("in memory", &[])).await.unwrap());
    for to in [stored.address, in_memory.local_addr().unwrap()] {
        try_send(to, "PUT notes/a", &[JSON], r#"{"l":[]}"#).await.unwrap();
        let replies =
            Vec::from_iter(join_all((0..8).map(|_| append(to, 1))).await.into_iter().map(Result::unwrap));
        let first = &replies[0];
        assert!(replies.iter().all(|it| it.body == first.body && it.header("etag") == first.header("etag")));
        assert_eq!(replies.iter().filter(|it| it.header("idempotent-replayed") == "true").count(), 7);
        assert_eq!(try_send(to, "GET notes/a", &[], "").await.unwrap().json(), json!({"l": [1]}));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_belongs_to_one_request_of_one_subject_to_one_document() {
    let (server, ada, bob) =
        (Server::with_keys(PeerOptions::default()).await, bearer(&writer("ada")), bearer(&writer("bob")));
    for (line, user, content_type, body, summary) in [
        ("PATCH notes/a", &ada, MERGE, r#"{"a":0}"#, "404 not_found"),
        ("PUT notes/a", &ada, JSON, r#"{"a":1}"#, "201 durable"),
        ("PUT notes/a", &ada, JSON, r#"{"a":2}"#, "422 idempotency_key_reused"),
        ("PATCH notes/a", &ada, MERGE, r#"{"a":1}"#, "422 idempotency_key_reused"),
        ("PUT notes/b", &ada, JSON, r#"{"a":2}"#, "201 durable"),
        ("PUT notes/a", &bob, JSON, r#"{"a":3}"#, "200 durable"),
        ("PUT notes/a?wait=30", &ada, JSON, r#"{"a":1}"#, "201 durable"),
    ] {
        let reply = server.send(line, &[user, content_type, "idempotency-key: \"k\""], body).await;
        assert_eq!(reply.summary(), summary, "{line}: {body}");
    }
    assert_eq!(server.send("GET notes/a", &[&ada], "").await.json(), json!({"a": 3}));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_of_a_write_that_changed_nothing_undoes_no_later_one() {
    let server = Server::start().await;
    server.send("PUT notes/a", &[JSON], r#"{"a":1}"#).await;
    for _ in 0..2 {
        let reply = server.send("PUT notes/a", &[JSON, "idempotency-key: k"], r#"{"a":1}"#).await;
        assert_eq!(reply.summary(), "200 unchanged");
        server.send("PUT notes/a", &[JSON], r#"{"b":2}"#).await;
    }
    let retry = server.send("PUT notes/a", &[JSON, "idempotency-key: k"], r#"{"a":1}"#).await;
    assert_eq!((retry.status, server.get("notes/a").await.json()), (200, json!({"b": 2})));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_disconnects_does_not_abort_its_write() {
    // A daemon that cannot reach its peer holds a write of a new document back for a moment.
    let (other, server) = (free_address(), free_address());
    let config = sync_daemon::PeerConfig { listen: Some(server), ..daemon("d", &[format!("ws://{other}")]) };
    let peer = Peer::start(config).await.unwrap();
    let put = || try_send(server, "PUT notes/a", &[JSON, "idempotency-key: k"], r#"{"a":1}"#);
    assert!(tokio::time::timeout(std::time::Duration::from_millis(300), put()).await.is_err());
    let _other =
        Peer::start(sync_daemon::PeerConfig { listen: Some(other), ..daemon("other", &[]) }).await.unwrap();
    until("the write", async || !peer.version(&note()).await.unwrap().is_empty()).await;
    assert_eq!(put().await.unwrap().header("idempotent-replayed"), "true");
}

/// A linked daemon keeps whatever it was sent before a kill, and sends it back afterwards.
#[tokio::test(flavor = "multi_thread")]
async fn retries_across_kills_apply_each_write_once() {
    const WRITERS: u64 = 4;
    const EACH: u64 = 30;
    let (dir, to, other) =
        (tempfile::tempdir().unwrap(), free_address(), Peer::start(daemon("other", &[])).await.unwrap());
    let start = async || Process::start(dir.path(), to, &["--peer", &url(&other)]).await;
    let process = start().await;
    assert_eq!(try_send(to, "PUT notes/a", &[JSON], r#"{"l":[]}"#).await.unwrap().status, 201);
    let done = watch::Sender::new(0);
    let write = async |writer: u64| {
        for n in writer * EACH..(writer + 1) * EACH {
            while !append(to, n).await.is_ok_and(|reply| reply.status == 200) {
                pause().await;
            }
            done.send_modify(|done| *done += 1);
        }
    };
    let kill = async {
        let mut process = process;
        for progress in (1..5).map(|kill| kill * WRITERS * EACH / 5) {
            done.subscribe().wait_for(|done| *done >= progress).await.unwrap();
            drop(process);
            process = start().await;
        }
        process
    };
    let (_, _process) =
        within("the writes", async { tokio::join!(join_all((0..WRITERS).map(write)), kill) }).await;
    assert_eq!(append(to, 0).await.unwrap().header("idempotent-replayed"), "true");

    let theirs = sync_daemon::VersionToken::from(other.version(&note()).await.unwrap());
    let read = try_send(to, &format!("GET notes/a?covers={theirs}&wait=30"), &[], "").await.unwrap().json();
    let mut list = Vec::from_iter(read["l"].as_array().unwrap().iter().filter_map(Value::as_u64));
    list.sort_unstable();
    assert_eq!(list, Vec::from_iter(0..WRITERS * EACH));
}
