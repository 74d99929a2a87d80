//! Conditional and fenced writes, linearizable reads and idempotency keys, on both stores.

use std::io::Write;
use std::net::SocketAddr;
use std::process::{Child, Stdio};

use crdt::counter::BoundedCounter;
use crdt::sync::Interest;
use futures_util::future::join_all;
use serde_json::{Value, json};
use sync_daemon::{Condition, Peer, PeerError};

use crate::servers::Fleet;
use crate::support::{
    BINARY, Finished, JSON, MERGE, PATCH, Reply, address, app, daemon, get, id, program, send, start_in,
    until, url, within, yjs_update,
};

const PROBLEMS: &str = "accept: application/json";
const IF_NEW: &str = "if-none-match: *";

#[tokio::test(flavor = "multi_thread")]
async fn the_embedded_store_decides() {
    let dir = tempfile::tempdir().unwrap();
    let peer = start_in(&dir, daemon("alone", &[])).await;
    check_all([&peer, &peer]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_database_decides_for_all_members() {
    let Some(mut fleet) = Fleet::start() else { return };
    let (a, b) = (fleet.member("a").await, fleet.member("b").await);
    check_all([&a, &b]).await;
    rights_are_spent_once([&a, &b]).await;
    // Without the bus, members are out of date for longer.
    fleet.redis.crash().unwrap();
    ordinary_requests_see_earlier_ones([address(&a), address(&b)]).await;
}

async fn check_all(peers: [&Peer; 2]) {
    let daemons = peers.map(address);
    for doc in ["counts/a", "automerge:a", "yjs/a"] {
        one_creation_succeeds(daemons, doc).await;
        no_increment_is_lost(daemons, doc).await;
    }
    every_route_checks_its_conditions(daemons).await;
    concurrent_retries_write_once(daemons).await;
    transactions_are_serializable(peers).await;
}

async fn read(to: SocketAddr, doc: &str) -> Reply {
    get(to, &format!("{doc}?consistency=linearizable&wait=60")).await
}

fn if_match(reply: &Reply) -> String {
    format!("if-match: {}", reply.header("etag"))
}

async fn acquire(to: SocketAddr, lease: &str, ttl: f64) -> String {
    let granted = send(to, &format!("POST /v1/lease/{lease}?holder=h&ttl={ttl}"), &[], "").await;
    assert_eq!(granted.status, 200, "{}", granted.text());
    format!("lease={lease}&fence={}", granted.json()["fence"])
}

/// Makes the text `t` one character longer than `length`.
async fn lengthen(to: SocketAddr, doc: &str, length: usize, condition: &str) -> Reply {
    if doc.starts_with("yjs/") {
        return send(
            to,
            &format!("POST {doc}?wait=60"),
            &[BINARY, condition],
            yjs_update(fastrand::u32(..).into(), "x"),
        )
        .await;
    }
    send(
        to,
        &format!("PUT {doc}?wait=60"),
        &[JSON, condition],
        json!({"t": "x".repeat(length + 1)}).to_string(),
    )
    .await
}

fn length(reply: &Reply) -> usize {
    reply.json()["t"].as_str().unwrap().len()
}

async fn one_creation_succeeds(daemons: [SocketAddr; 2], doc: &str) {
    assert_eq!(read(daemons[0], doc).await.summary(), "404 not_found");
    let replies = join_all((0..6).map(|n| lengthen(daemons[n % 2], doc, 0, IF_NEW))).await;
    let mut summaries = Vec::from_iter(replies.iter().map(Reply::summary));
    summaries.sort();
    summaries.dedup_by(|a, b| a == b && a == "412 precondition_failed");
    assert_eq!(summaries, ["201 durable", "412 precondition_failed"], "{doc}");
}

async fn no_increment_is_lost(daemons: [SocketAddr; 2], doc: &str) {
    let increment = async |to| loop {
        let current = read(to, doc).await;
        match lengthen(to, doc, length(&current), &if_match(&current)).await.summary().as_str() {
            "200 durable" => return,
            refusal => assert_eq!(refusal, "412 precondition_failed", "{doc}"),
        }
    };
    join_all((0..8).map(|n| increment(daemons[n % 2]))).await;
    let (first, second) = (read(daemons[0], doc).await, read(daemons[1], doc).await);
    assert_eq!((length(&first), first.header("etag")), (9, second.header("etag")), "{doc}");
    let native = get(daemons[1], &format!("{doc}?consistency=linearizable&format=native")).await;
    assert_eq!(native.header("etag").replace(".native", ""), first.header("etag"));
}

async fn every_route_checks_its_conditions([a, b]: [SocketAddr; 2]) {
    let stale = if_match(&send(a, "PUT routes/a", &[JSON], r#"{"n":0}"#).await);
    assert_eq!(send(b, "POST /v1/versions/routes/a", &[JSON], r#"{"name":"zero"}"#).await.status, 201);
    assert_eq!(send(b, "PATCH routes/a", &[MERGE], r#"{"n":1}"#).await.summary(), "200 durable");
    let (expired, held) = (acquire(a, "short", 0.05).await, acquire(b, "long", 600.0).await);
    until("the lease expires", async || get(b, "/v1/lease/short").await.status == 404).await;

    for (n, (line, content_type, body, after)) in [
        ("PUT routes/a?", JSON, r#"{"n":1}"#, json!({"n": 1})),
        ("PUT routes/a?", JSON, r#"{"n":2}"#, json!({"n": 2})),
        ("PATCH routes/a?", MERGE, r#"{"n":3}"#, json!({"n": 3})),
        ("POST /v1/command/routes/a?", JSON, r#"{"id":"1","command":{"put":[["n",4]]}}"#, json!({"n": 4})),
        ("POST /v1/restore/routes/a?id=zero&", JSON, "", json!({"n": 0})),
        ("DELETE routes/a?disks=1&", JSON, "", Value::Null),
    ]
    .into_iter()
    .enumerate()
    {
        let (to, other) = if n % 2 == 0 { (a, b) } else { (b, a) };
        let current = if_match(&read(other, "routes/a").await);
        for (fence, condition, summary) in [
            ("", stale.as_str(), "412 precondition_failed"),
            ("", IF_NEW, "412 precondition_failed"),
            (&expired, PROBLEMS, "412 fenced"),
            ("lease=long&fence=99", &current, "412 fenced"),
            ("lease=long", &current, "400 invalid_parameter"),
            (&held, &stale, "412 precondition_failed"),
            (&held, &current, if n == 0 { "200 unchanged" } else { "200 durable" }),
        ] {
            let reply = send(to, &format!("{line}{fence}"), &[content_type, condition], body).await;
            assert_eq!(reply.summary(), summary, "{line}{fence} with {condition}");
        }
        match read(other, "routes/a").await {
            reply if after.is_null() => assert_eq!(reply.summary(), "410 deleted"),
            reply => assert_eq!(reply.json(), after, "{line}"),
        }
    }
    assert_eq!(send(a, &format!("PUT routes/b?{expired}"), &[JSON], "{}").await.summary(), "412 fenced");
    assert_eq!(get(a, "routes/b").await.status, 404);
    assert_eq!(get(a, "routes/b?consistency=strong").await.summary(), "400 invalid_parameter");

    send(a, "PUT routes/seat", &[JSON], r#"{"by":-1}"#).await;
    let take = |n: usize| {
        let patch =
            json!([{"op": "test", "path": "/by", "value": -1}, {"op": "replace", "path": "/by", "value": n}]);
        send([a, b][n % 2], "PATCH routes/seat?wait=60", &[PATCH], patch.to_string())
    };
    let summaries = Vec::from_iter(join_all((0..6).map(take)).await.iter().map(Reply::summary));
    let winner = read(b, "routes/seat").await.json()["by"].clone();
    let expected = (0..6).map(|n| if winner == n { "200 durable" } else { "409 test_failed" });
    assert_eq!(summaries, Vec::from_iter(expected));
}

async fn concurrent_retries_write_once(daemons: [SocketAddr; 2]) {
    send(daemons[0], "PUT orders/a", &[JSON], r#"{"items":[]}"#).await;
    let add = r#"[{"op":"add","path":"/items/-","value":1}]"#;
    for round in 0..4 {
        let key = format!("idempotency-key: {round}");
        let condition =
            if round % 2 == 0 { PROBLEMS.to_owned() } else { if_match(&read(daemons[0], "orders/a").await) };
        let headers = [PATCH, &key, &condition];
        let replies =
            join_all((0..4).map(|n| send(daemons[n % 2], "PATCH orders/a?wait=60", &headers, add))).await;
        assert!(replies.iter().all(|reply| reply.summary() == "200 durable"), "{replies:?}");
        assert_eq!(replies.iter().filter(|reply| reply.header("idempotent-replayed").is_empty()).count(), 1);
    }
    assert_eq!(read(daemons[1], "orders/a").await.json(), json!({"items": [1, 1, 1, 1]}));
    let reused = send(daemons[1], "PUT orders/a", &[JSON, "idempotency-key: 0"], "{}").await;
    assert_eq!(reused.summary(), "422 idempotency_key_reused");
}

async fn transactions_are_serializable(peers: [&Peer; 2]) {
    let (doc, always) = (id("seats/a"), Condition::default());
    let next_seat = |tx: &mut crdt::doc::Tx<'_>| {
        tx.counter("taken").add(1);
        tx.counter("taken").get()
    };
    let taken = join_all((0..6).map(|n| peers[n % 2].transact_if(&doc, &always, next_seat))).await;
    let mut taken = Vec::from_iter(taken.into_iter().map(Result::unwrap));
    taken.sort_by_key(|written| written.value);
    assert_eq!(Vec::from_iter(taken.iter().map(|written| written.value)), [1, 2, 3, 4, 5, 6]);
    let version = peers[1]
        .read_linearizable(&doc, |doc| crdt::Replicated::version(doc).clone())
        .await
        .unwrap()
        .unwrap();
    assert_eq!(version, taken[5].version);

    let stale =
        peers[0].transact_if(&doc, &always.clone().version(taken[4].version.clone()), next_seat).await;
    assert!(matches!(stale, Err(PeerError::OtherVersion)), "{stale:?}");
    let fenced = peers[0].transact_if(&doc, &always.clone().fence("long", 99), next_seat).await;
    assert!(matches!(fenced, Err(PeerError::Fenced)), "{fenced:?}");
    let fence = peers[1].lease("long").await.unwrap().unwrap().fence;
    let both = always.clone().version(version).fence("long", fence);
    assert_eq!(peers[0].transact_if(&doc, &both, next_seat).await.unwrap().value, 7);

    let client = app(address(peers[0]), Interest::everything()).await;
    let refused = client.transact_if(&doc, &always, next_seat).await;
    assert!(matches!(refused, Err(PeerError::NotDecider)), "{refused:?}");
}

async fn rights_are_spent_once(peers: [&Peer; 2]) {
    let stock = id("stock/a");
    let added = peers[0].update(&stock, |stock: &mut BoundedCounter, cx| stock.add(5, cx)).await.unwrap();
    peers[0].wait_durable(&stock, &added.version).await.unwrap();
    let sell = async |peer: &Peer| loop {
        match peer.update(&stock, |stock: &mut BoundedCounter, cx| stock.take(1, cx)).await {
            Err(PeerError::Conflict) => {}
            sale => return sale.unwrap().value.is_ok(),
        }
    };
    assert!(sell(peers[1]).await, "the rights belong to the fleet");
    let sales = join_all((0..8).map(|n| sell(peers[n % 2]))).await;
    assert_eq!(sales.into_iter().filter(|is_sold| *is_sold).count(), 4);
}

async fn ordinary_requests_see_earlier_ones([a, b]: [SocketAddr; 2]) {
    for doc in ["plain/read", "plain/patched", "plain/deleted"] {
        assert_eq!(get(b, doc).await.status, 404);
    }
    send(a, "PUT plain/read", &[JSON], r#"{"n":1}"#).await;
    assert_eq!(get(b, "plain/read").await.json(), json!({"n": 1}));
    send(a, "PUT plain/deleted", &[JSON], r#"{"n":1}"#).await;
    assert_eq!(send(b, "DELETE plain/deleted", &[], "").await.text(), "durable\n");
    send(a, "PUT plain/patched", &[JSON], r#"{"n":1}"#).await;
    // A member that had missed the write before would find nothing to change.
    for (to, n) in [(b, 2), (a, 1), (b, 2)] {
        assert_eq!(
            send(to, "PATCH plain/patched", &[MERGE], json!({"n": n}).to_string()).await.summary(),
            "200 durable"
        );
    }
}

/// Holds up the commits of all members that have committed before, until the returned process loses its input.
async fn stall_commits(fleet: &Fleet) -> Child {
    let mut psql = fleet.postgres.command("psql").unwrap();
    let mut psql =
        psql.arg(fleet.postgres.url()).stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    writeln!(
        psql.stdin.as_mut().unwrap(),
        "BEGIN; SELECT FROM sync_writers FOR UPDATE; SELECT pg_advisory_lock(1);"
    )
    .unwrap();
    let locks = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'";
    until("the rows are locked", async || fleet.sql(locks).trim() == "1").await;
    psql
}

#[tokio::test(flavor = "multi_thread")]
async fn nobody_sees_an_edit_that_the_database_refuses_after_a_delay() {
    let Some(fleet) = Fleet::start() else { return };
    let slow = fleet.member("slow").await;
    let (a, client) = (address(&slow), app(address(&slow), Interest::everything()).await);
    let mut tags = Vec::new();
    for doc in ["fenced", "overtaken", "deleted", "spared", "accepted"] {
        tags.push(if_match(&send(a, &format!("PUT {doc}"), &[JSON], r#"{"n":0}"#).await));
    }
    let fence = acquire(a, "job", 600.0).await;

    let mut stall = stall_commits(&fleet).await;
    let (late, retried) = (r#"{"late":true}"#, [MERGE, &tags[4], "idempotency-key: 1"]);
    let delayed = async |line: &str, headers: &[&str]| {
        assert_eq!(send(a, line, headers, late).await.summary(), "503 outcome_unknown", "{line}");
    };
    let fenced = format!("PATCH fenced?wait=3&{fence}");
    let headers = [1, 2, 3].map(|n| [MERGE, tags[n].as_str()]);
    tokio::join!(
        delayed(&fenced, &[MERGE]),
        delayed("PATCH overtaken?wait=3", &headers[0]),
        delayed("PATCH deleted?wait=3", &headers[1]),
        delayed("DELETE spared?wait=3", &headers[2]),
        delayed("PATCH accepted?wait=3", &retried),
    );
    let fast = fleet.member("fast").await;
    let b = address(&fast);
    let released =
        send(b, &format!("DELETE /v1/lease/{}", fence.replace("lease=job&", "job?")), &[], "").await;
    assert!(released.status < 300, "{}", released.text());
    for doc in ["overtaken", "spared"] {
        assert_eq!(send(b, &format!("PATCH {doc}"), &[MERGE], r#"{"n":1}"#).await.summary(), "200 durable");
    }
    assert_eq!(send(b, "DELETE deleted", &[], "").await.status, 200);
    drop(stall.stdin.take());
    stall.wait().unwrap();

    assert_eq!(read(a, "deleted").await.summary(), "410 deleted");
    assert_eq!(read(a, "accepted").await.json(), json!({"n": 0, "late": true}));
    assert_eq!(send(b, "PATCH accepted", &retried, late).await.header("idempotent-replayed"), "true");
    for (doc, n) in [("fenced", 0), ("overtaken", 1), ("spared", 1)] {
        // This edit has the event ids of the refused one.
        let written = send(a, &format!("PATCH {doc}"), &[MERGE], r#"{"next":true}"#).await;
        assert_eq!(written.summary(), "200 durable");
        let (doc, expected) = (id(doc), json!({"n": n, "next": true}));
        within("the app syncs", client.wait_covers(&doc, &slow.version(&doc).await.unwrap())).await.unwrap();
        let shown = client.read(&doc, |doc| doc.value().to_string()).await.unwrap().unwrap();
        assert_eq!(serde_json::from_str::<Value>(&shown).unwrap(), expected);
        assert_eq!(read(b, doc.as_str()).await.json(), expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_commands_of_a_lock_holder_are_fenced() {
    let dir = tempfile::tempdir().unwrap();
    let peer = start_in(dir.path().join("data"), daemon("alone", &[])).await;
    let file = dir.path().join("content.json");
    std::fs::write(&file, r#"{"n":2}"#).unwrap();
    assert_eq!(acquire(address(&peer), "jobs/a", 600.0).await, "lease=jobs/a&fence=1");
    for (n, arguments) in [
        (1, vec!["put", "a", "n=1"]),
        (2, vec!["put", "a", "--file", file.to_str().unwrap()]),
        (3, vec!["delete", "a"]),
    ] {
        for fence in ["2", "1"] {
            let command = program(&arguments).env("SYNC_TO", url(&peer)).env("SYNC_LEASE", "jobs/a");
            let Finished { code, out: said, err: errors } = command.env("SYNC_FENCE", fence).run().await;
            let content = get(address(&peer), "a").await;
            assert_eq!(errors.contains("the lease has expired"), fence == "2", "{errors}");
            assert_eq!(code == Some(0), fence == "1", "{errors}");
            assert_eq!(said.contains(" at the decider"), fence == "1", "{said}");
            let is_written = content.status == 410 || content.status == 200 && content.json()["n"] == n;
            assert_eq!(is_written, fence == "1");
        }
    }
}
