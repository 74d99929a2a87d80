//! Writing documents over HTTP. `tests/clients/api.test.mjs` has the JavaScript clients, and runs the examples of
//! the guide.

mod conditions;
mod errors;
mod hints;
mod idempotency;
mod limits;
mod parameters;
mod yjs_json;

use std::net::SocketAddr;

use bytes::Bytes;
use crdt::sync::Kind;
use crdt::{Doc, ReplicaId};
use hyper::HeaderMap;
use serde_json::{Value, json};
use sync_daemon::{AuthorRole, Grant, Keys, Peer, PeerConfig, PeerOptions, Quota, QuotaScope, http};
use tempfile::TempDir;

use crate::common::{PATIENCE, client, daemon, free_address, has, note, url};

const JSON: &str = "content-type: application/json";
const MERGE: &str = "content-type: application/merge-patch+json";
const PATCH: &str = "content-type: application/json-patch+json";
const BINARY: &str = "content-type: application/octet-stream";
const KEY: &str = "the signing key of the tests of HTTP writes";

#[derive(Debug)]
struct Reply {
    status: u16,
    headers: HeaderMap,
    body: Vec<u8>,
}

impl Reply {
    fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|_| panic!("{}: {}", self.status, self.text()))
    }

    fn field(&self, name: &str) -> String {
        self.json()[name].as_str().unwrap_or_else(|| panic!("no {name} in {}", self.text())).to_owned()
    }

    /// The status, and the outcome of a write or the code of a problem.
    fn summary(&self) -> String {
        format!("{} {}", self.status, self.field(if self.status < 400 { "outcome" } else { "code" }))
    }
}

/// Sends a request such as `PUT notes/a`. A path that does not start with a slash is that of a document.
async fn try_send(
    to: SocketAddr,
    line: &str,
    headers: &[&str],
    body: impl AsRef<[u8]>,
) -> anyhow::Result<Reply> {
    let (method, path) = line.split_once(' ').unwrap();
    let path = if path.starts_with('/') { path.to_owned() } else { format!("/v1/doc/{path}") };
    let mut request = hyper::Request::builder().method(method).uri(path);
    for (name, value) in headers.iter().map(|header| header.split_once(':').unwrap()) {
        request = request.header(name, value.trim());
    }
    let connection = http::Connection::new(&Default::default(), &to.to_string())?;
    let answer = connection.send(request.body(Bytes::copy_from_slice(body.as_ref()))?, PATIENCE).await?;
    Ok(Reply {
        status: answer.status().as_u16(),
        headers: answer.headers().clone(),
        body: answer.bytes().await?,
    })
}

/// A daemon in this process, with a data directory.
struct Server {
    peer: Peer,
    _dir: TempDir,
}

impl Server {
    async fn start() -> Server {
        Server::with(daemon("d", &[]), PeerOptions::default()).await
    }

    async fn with(config: PeerConfig, options: PeerOptions) -> Server {
        let dir = tempfile::tempdir().unwrap();
        let config = PeerConfig { data_dir: Some(dir.path().into()), ..config };
        Server { peer: Peer::start_with(config, options).await.unwrap(), _dir: dir }
    }

    async fn with_keys(options: PeerOptions) -> Server {
        Server::with(PeerConfig { keys: Some(KEY.parse().unwrap()), ..daemon("d", &[]) }, options).await
    }

    async fn linked_to(other: &Server) -> Server {
        Server::with(daemon("linked", &[url(&other.peer)]), PeerOptions::default()).await
    }

    fn address(&self) -> SocketAddr {
        self.peer.local_addr().unwrap()
    }

    async fn send(&self, line: &str, headers: &[&str], body: impl AsRef<[u8]>) -> Reply {
        try_send(self.address(), line, headers, body).await.unwrap()
    }

    async fn get(&self, path: &str) -> Reply {
        self.send(&format!("GET {path}"), &[], "").await
    }

    async fn documents(&self) -> usize {
        self.peer.status().await.unwrap().docs.len()
    }
}

/// The `Authorization` header of a user who may write everything.
fn bearer(subject: &str) -> String {
    let grant = Grant { sub: Some(subject.into()), write: vec!["*".into()], ..Grant::default() };
    format!("authorization: Bearer {}", KEY.parse::<Keys>().unwrap().sign(&grant).unwrap())
}

/// A Yjs update in which a client inserts a text.
fn yjs_update(client: u64, text: &str) -> Vec<u8> {
    let mut update = crdt::codec::Writer::new();
    update.raw(&[1, 1]);
    update.u64(client);
    update.raw(&[0, 4, 1, 1, b't']);
    update.str(text);
    update.u8(0);
    update.into_body()
}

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
        ("PUT yjs/a", &[JSON], b"{}", "409 wrong_kind"),
        ("POST yjs/a", &[BINARY], &[1, 1, 7], "400 invalid_update"),
        ("POST yjs/a", &[BINARY], &[0, 0], "200 unchanged"),
    ] {
        assert_eq!(server.send(line, headers, body).await.summary(), summary, "{line}");
        assert_eq!(server.documents().await, 0, "{line}");
    }
    let other = Server::linked_to(&server).await;
    for name in ["notes/a", "automerge:a"] {
        let created = server.send(&format!("PUT {name}"), &[JSON], "{}").await;
        assert_eq!(created.summary(), "201 durable");
        assert_eq!(
            other.get(&format!("{name}?covers={}&wait=30", created.field("token"))).await.text(),
            "{}"
        );
    }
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
    old.transact(&note(), |tx| tx.put("a", 1)).await.unwrap();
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
    let (server, ada) = (Server::with_keys(options).await, bearer("ada"));
    // Refused writes use up nothing.
    assert_eq!(server.send("PATCH notes/x", &[&ada, MERGE], "{}").await.status, 404);
    assert_eq!(server.send("PUT notes/y", &[&ada, JSON], "[]").await.status, 422);
    assert_eq!(server.send("PUT notes/a", &[&ada, JSON], r#"{"a":1}"#).await.status, 201);
    assert_eq!(server.send("PUT notes/b", &[&ada, JSON], "{}").await.summary(), "403 quota_exceeded");
    assert_eq!(server.documents().await, 1);

    assert_eq!(server.send("PATCH notes/a", &[&bearer("bob"), MERGE], r#"{"b":1}"#).await.status, 200);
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
