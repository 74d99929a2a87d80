//! Writing documents over HTTP. `tests/clients/api.test.mjs` has the JavaScript clients, and runs the examples of
//! the guide.

mod conditions;
mod errors;
mod first_sync;
mod hints;
mod idempotency;
mod large;
mod limits;
mod parameters;
mod trash;
mod yjs_json;

use crdt::doc::Shape;
use crdt::sync::Kind;
use crdt::{Doc, ReplicaId};
use serde_json::{Value, json};
use sync_daemon::{AuthorRole, Peer, PeerConfig, PeerOptions, Quota, QuotaScope};

use crate::support::{
    BINARY, JSON, MERGE, PATCH, Server, bearer, client, daemon, free_address, has, note, try_send, url,
    writer, yjs_update,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_document_is_created_changed_and_deleted() {
    let server = Server::start().await;
    for name in ["notes/a", "automerge:a"] {
        for (method, content_type, body, summary, content) in [
            ("PUT", JSON, r#"{"a":1,"l":[1]}"#, "201 durable", json!({"a": 1, "l": [1]})),
            ("PUT", JSON, r#"{"l":[1],"a":1}"#, "200 unchanged", json!({"a": 1, "l": [1]})),
            ("PATCH", MERGE, r#"{"a":null,"b":"é"}"#, "200 durable", json!({"b": "é", "l": [1]})),
            (
                "PATCH",
                PATCH,
                r#"[{"op":"add","path":"/l/-","value":2}]"#,
                "200 durable",
                json!({"b": "é", "l": [1, 2]}),
            ),
            (
                "PATCH",
                PATCH,
                r#"[{"op":"remove","path":"/l"},{"op":"test","path":"/b","value":0}]"#,
                "409 test_failed",
                json!({"b": "é", "l": [1, 2]}),
            ),
            ("PUT", JSON, "{}", "200 durable", json!({})),
        ] {
            let reply = server.send(&format!("{method} {name}"), &[content_type], body).await;
            assert_eq!(reply.summary(), summary, "{name}: {body}");
            let read = server.get(name).await;
            assert_eq!(read.json(), content, "{name}: {body}");
            assert!(reply.status >= 400 || reply.header("etag") == read.header("etag"));
        }
        assert_eq!(server.send(&format!("DELETE {name}"), &[], "").await.text(), "durable\n");
        for (method, content_type) in [("PUT", JSON), ("PATCH", MERGE), ("POST", BINARY)] {
            assert_eq!(
                server.send(&format!("{method} {name}"), &[content_type], "{}").await.summary(),
                "410 deleted"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_write_that_succeeds_creates_a_document() {
    let server = Server::start().await;
    for (line, headers, body, summary) in [
        ("PATCH notes/a", &[MERGE][..], &b"{}"[..], "404 not_found"),
        ("PUT notes/a", &[JSON], b"[]", "422 invalid_value"),
        ("PUT notes/a", &[JSON, "if-match: *"], b"{}", "412 precondition_failed"),
        ("PUT yjs/a", &[JSON], br#"{"n": 1}"#, "422 invalid_value"),
        ("POST yjs/a", &[BINARY], &[1, 1, 7], "400 invalid_update"),
        ("POST yjs/a", &[BINARY], &[0, 0], "200 unchanged"),
    ] {
        assert_eq!(server.send(line, headers, body).await.summary(), summary, "{line}");
        assert_eq!(server.documents().await, 0, "{line}");
    }
    let other = Server::linked_to(&server).await;
    for name in ["notes/a", "automerge:a", "yjs/a"] {
        let created = server.send(&format!("PUT {name}"), &[JSON], "{}").await;
        assert_eq!(created.summary(), "201 durable");
        assert_eq!(
            other.get(&format!("{name}?covers={}&wait=30", created.field("token"))).await.text(),
            "{}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_names_sets_and_the_keys_of_lists() {
    let server = Server::start().await;
    let put = "PUT notes/a?set=/tags&key=/rows/*/sku";
    server.send(put, &[JSON], r#"{"tags":["b","a"],"rows":[{"sku":1,"name":"tea"}]}"#).await;
    let saved = server.get("notes/a?format=native").await.body;
    let mut offline = Doc::load(&saved, ReplicaId::from_u128(7)).unwrap();
    offline.transact(1, |tx| {
        tx.set("tags").insert("c");
        tx.put_value("/rows/0/done", &true).unwrap();
    });
    server.send(put, &[JSON], r#"{"tags":["a"],"rows":[{"sku":2,"name":"tea"}]}"#).await;
    server.send("POST notes/a", &[BINARY], offline.save()).await;
    let merged = Doc::load(&server.get("notes/a?format=native").await.body, ReplicaId::from_u128(8)).unwrap();
    assert_eq!(merged.to_string(), r#"{"rows":[{"name":"tea","sku":2}],"tags":["a","c"]}"#);

    for (query, status) in
        [("key=/rows", 400), ("set=tags", 400), ("key=/rows/*/code", 422), ("set=/rows", 422)]
    {
        let answer = server.send(&format!("PUT notes/a?{query}"), &[JSON], r#"{"rows":[{"sku":3}]}"#).await;
        assert_eq!(answer.status, status, "{query}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn initial_content_appears_once_with_that_of_an_app_and_loses_against_edits() {
    let server = Server::start().await;
    let content = json!({"name": "Untitled", "intro": "Hi", "columns": ["Done"], "size": 2});
    let mut app = Doc::new(ReplicaId::from_u128(7));
    app.initialize_with(&content, &Shape::new().text("/intro")).unwrap();
    app.transact(1, |tx| tx.put("name", "Acme"));

    let put = async |line, body: String| server.send(line, &[JSON], body).await.status;
    assert_eq!(put("PUT /v1/initial/notes/a?text=/intro", content.to_string()).await, 201);
    server.send("POST notes/a", &[BINARY], app.save()).await;
    assert_eq!(put("PUT /v1/initial/notes/a?text=/intro", content.to_string()).await, 200);
    assert_eq!(server.get("notes/a").await.body, app.to_string().as_bytes());

    assert_eq!(put("PUT /v1/initial/notes/b", "[1]".into()).await, 422);
    assert_eq!(put("PUT /v1/initial/notes/b?text=/size", content.to_string()).await, 422);
    assert_eq!(put("PUT /v1/initial/yjs/room", content.to_string()).await, 409);
    assert_eq!(server.documents().await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_merges_with_the_offline_edits_of_an_app() {
    let server = Server::start().await;
    server.send("PUT notes/a?text=/body&counter=/likes", &[JSON], r#"{"body":"milk","likes":1}"#).await;
    let saved = server.get("notes/a?format=native").await.body;
    let mut offline = Doc::load(&saved, ReplicaId::from_u128(7)).unwrap();
    offline.transact(1, |tx| {
        tx.text("body").insert(0, "oat ");
        tx.counter("likes").add(1);
    });
    server.send("PUT notes/a", &[JSON], r#"{"body":"milk, eggs","likes":2}"#).await;
    assert_eq!(server.send("POST notes/a", &[BINARY], offline.save()).await.summary(), "200 durable");
    assert_eq!(server.send("POST notes/a", &[BINARY], offline.save()).await.summary(), "200 unchanged");

    let app = Peer::start(client(&[url(&server.peer)])).await.unwrap();
    has(&app, &server.peer.version(&note()).await.unwrap()).await;
    let seen = app.read(&note(), |doc| doc.value().to_string()).await.unwrap().unwrap();
    assert_eq!(seen, r#"{"body":"oat milk, eggs","likes":3}"#);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_native_form_of_each_kind_can_be_copied_to_another_name() {
    let server = Server::start().await;
    server.send("PUT notes/a", &[JSON], r#"{"a":1}"#).await;
    server.send("PUT automerge:a", &[JSON], r#"{"a":2}"#).await;
    server.send("POST yjs/a", &[BINARY], yjs_update(7, "hello")).await;
    for (name, kind) in [("notes/a", "doc"), ("automerge:a", "automerge"), ("yjs/a", "yjs")] {
        let native = server.send(&format!("GET {name}"), &["accept: application/octet-stream"], "").await;
        assert_eq!(native.header("content-type"), "application/octet-stream");
        let copied = server.send(&format!("POST copies/{kind}?kind={kind}"), &[BINARY], &native.body).await;
        assert_eq!(copied.summary(), "201 durable", "{name}: {}", copied.text());
        assert_eq!(server.get(&format!("copies/{kind}")).await.json(), server.get(name).await.json());
        assert_eq!(server.get(&format!("/v1/docs/copies/{kind}")).await.field("kind"), kind);
    }
    for name in ["copies/doc", "copies/automerge"] {
        assert_eq!(
            server.send(&format!("PATCH {name}"), &[MERGE], r#"{"a":3}"#).await.summary(),
            "200 durable"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_200_and_201_mean_that_the_write_concern_was_met() {
    let first =
        Server::with(PeerConfig { cluster_size: Some(2), ..daemon("d", &[]) }, PeerOptions::default()).await;
    // The second request changes nothing, and the content that it asks for is still on one disk.
    for _ in 0..2 {
        let reply = first.send("PUT notes/a?disks=majority&wait=0.05", &[JSON], r#"{"a":1}"#).await;
        assert_eq!(reply.summary(), "202 pending");
    }
    first.send("PUT notes/b", &[JSON], "{}").await;
    assert_eq!(first.send("DELETE notes/b?disks=2&wait=0", &[], "").await.summary(), "202 pending");

    let second = Server::linked_to(&first).await;
    let reply = first.send("PUT notes/a?disks=ALL&wait=30", &[JSON], r#"{"a":1}"#).await;
    assert_eq!((reply.summary(), &reply.json()["disks"]), ("200 unchanged".into(), &json!(2)));
    let read = second.get(&format!("notes/a?covers={}&durable=true", reply.field("token"))).await;
    assert_eq!((read.text(), read.header("etag")), (r#"{"a":1}"#, reply.header("etag")));
    let deleted = first.send("DELETE notes/a?disks=2&wait=30", &[], "").await;
    assert_eq!(deleted.summary(), "200 durable");
    assert_eq!(second.get(&format!("notes/a?covers={}", deleted.field("token"))).await.status, 410);

    assert_eq!(
        second.send("PUT notes/c?disks=majority", &[JSON], "{}").await.summary(),
        "400 invalid_parameter"
    );
    let in_memory = Peer::start(daemon("in memory", &[])).await.unwrap();
    let reply = try_send(in_memory.local_addr().unwrap(), "PUT notes/a", &[JSON], "{}").await.unwrap();
    assert_eq!(reply.summary(), "202 in_memory");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_daemon_asks_its_peers_before_it_creates_a_document() {
    let dir = tempfile::tempdir().unwrap();
    let (listen, data_dir) = (Some(free_address()), Some(dir.path().into()));
    let config = PeerConfig { listen, data_dir, ..daemon("old", &[]) };
    let old = Peer::start(config.clone()).await.unwrap();
    old.transact(&note(), |tx| tx.put("a", 1)).await.unwrap().into_value();
    try_send(old.local_addr().unwrap(), "POST yjs/a", &[BINARY], yjs_update(7, "old")).await.unwrap();
    old.shutdown().await;

    // The requests arrive before the new daemon has a link.
    let dial_backoff_max = std::time::Duration::from_millis(20);
    let new = PeerConfig { dial_backoff_max, ..daemon("new", &[url(&old)]) };
    let mut options = PeerOptions::default();
    options.decider = Some(sync_daemon::lease::Decider::ThisDaemon);
    let new = Server::with(new, options).await;
    let (template, put, absent, _old) = tokio::join!(
        new.send("POST yjs/a", &[BINARY, "if-none-match: *"], yjs_update(8, "template")),
        new.send("PUT notes/a", &[JSON], r#"{"b":2}"#),
        new.send("PUT notes/b", &[JSON, "if-none-match: *"], "{}"),
        Peer::start(config),
    );
    assert_eq!(
        [template, put, absent].map(|it| it.summary()),
        ["412 precondition_failed", "200 durable", "201 durable"]
    );
    assert_eq!(new.get("notes/a").await.json(), json!({"b": 2}));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_room_that_is_only_open_takes_initial_content() {
    let server = Server::start().await;
    server.peer.open(&"yjs/a".parse().unwrap(), Kind::YJS).await.unwrap();
    assert_eq!(server.get("yjs/a?format=native").await.status, 404);
    for (client, summary) in [(7, "201 durable"), (8, "412 precondition_failed")] {
        let reply =
            server.send("POST yjs/a", &[BINARY, "if-none-match: *"], yjs_update(client, "hello")).await;
        assert_eq!(reply.summary(), summary);
    }
    assert_eq!(server.get("yjs/a").await.json(), json!({"t": "hello"}));
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_are_attributed_and_count_towards_quotas() {
    let (mut options, mut quota) = (PeerOptions::default(), Quota::new(QuotaScope::EachSubject));
    quota.documents = Some(1);
    options.quotas.push(quota);
    let (server, ada) = (Server::with_keys(options).await, bearer(&writer("ada")));
    // Refused writes use up nothing.
    assert_eq!(server.send("PATCH notes/x", &[&ada, MERGE], "{}").await.status, 404);
    assert_eq!(server.send("PUT notes/y", &[&ada, JSON], "[]").await.status, 422);
    assert_eq!(server.send("PUT notes/a", &[&ada, JSON], r#"{"a":1}"#).await.status, 201);
    assert_eq!(server.send("PUT notes/b", &[&ada, JSON], "{}").await.summary(), "403 quota_exceeded");
    assert_eq!(server.documents().await, 1);

    assert_eq!(
        server.send("PATCH notes/a", &[&bearer(&writer("bob")), MERGE], r#"{"b":1}"#).await.status,
        200
    );
    let authors = server.peer.authors(&note()).await.unwrap().unwrap();
    let authors = Vec::from_iter(authors.iter().map(|it| (it.subject.as_deref().unwrap(), it.role.unwrap())));
    assert_eq!(authors, [("ada", AuthorRole::Caller), ("bob", AuthorRole::Caller)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_body_is_written_like_a_small_one() {
    let (server, content) = (Server::start().await, json!({"long": "x".repeat(100_000)}));
    for summary in ["201 durable", "200 unchanged"] {
        assert_eq!(server.send("PUT notes/a", &[JSON], content.to_string()).await.summary(), summary);
    }
    assert_eq!(server.get("notes/a").await.json(), content);
}
