//! The routes for versions. `permissions.rs` tries them with tokens that are not enough.

use crdt::counter::PnCounter;
use crdt::sync::Kind;
use hyper::Request;
use serde_json::{Value, json};
use sync_daemon::content::native;
use sync_daemon::http::Connection;
use sync_daemon::{Credentials, Grant, Keys, Peer, PeerConfig, PeerOptions, Quota, QuotaScope};

use super::{as_json, id, list, present, start, stored};
use crate::common::{PATIENCE, daemon, note, put, url};

struct Reply {
    status: u16,
    headers: hyper::HeaderMap,
    body: Vec<u8>,
}

impl Reply {
    #[track_caller]
    fn json(&self, status: u16) -> Value {
        assert_eq!(self.status, status, "{}", String::from_utf8_lossy(&self.body));
        serde_json::from_slice(&self.body).unwrap()
    }

    #[track_caller]
    fn is_problem(&self, status: u16, code: &str) {
        assert_eq!(self.json(status)["code"], code);
    }
}

/// Sends a request such as `GET /v1/versions/a`.
async fn send(peer: &Peer, line: &str, headers: &[(&str, &str)], body: String) -> Reply {
    let (method, path) = line.split_once(' ').unwrap();
    let request = Request::builder().method(method).uri(path).header("content-type", "application/json");
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    let connection = Connection::new(&Credentials::default(), &url(peer)).unwrap();
    let answer = connection.send(request.body(body.into()).unwrap(), PATIENCE).await.unwrap();
    Reply {
        status: answer.status().as_u16(),
        headers: answer.headers().clone(),
        body: answer.bytes().await.unwrap(),
    }
}

async fn ask(peer: &Peer, line: &str) -> Reply {
    send(peer, line, &[], String::new()).await
}

async fn create(peer: &Peer, doc: &str, name: &str) -> Reply {
    send(peer, &format!("POST /v1/versions/{doc}"), &[], json!({"name": name}).to_string()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn versions_are_created_listed_read_compared_and_deleted() {
    let (_dir, peer) = start().await;
    let written = put(&peer, "n", 1).await;
    let first = create(&peer, "notes/a", " Entwurf & 100% ü ").await.json(201);
    assert_eq!((&first["name"], &first["reason"]), (&json!("Entwurf & 100% ü"), &json!("named")));
    assert_eq!(first["version"], sync_daemon::Token::from(written).to_string());
    assert_eq!(create(&peer, "notes/a", "Entwurf & 100% ü").await.json(200), first, "a retry is harmless");
    for n in 2..=3 {
        put(&peer, "n", n).await;
        create(&peer, "notes/a", &format!("v{n}")).await.json(201);
    }
    create(&peer, "notes/a", "v2").await.is_problem(409, "version_name_taken");
    put(&peer, "n", 4).await;

    let first_id = first["id"].as_str().unwrap();
    for name in [first_id, &first_id.to_uppercase(), "Entwurf%20%26%20100%25%20%C3%BC"] {
        assert_eq!(
            ask(&peer, &format!("GET /v1/version/notes/a?id={name}")).await.json(200),
            json!({"n": 1})
        );
    }
    let binary = ask(&peer, "GET /v1/version/notes/a?id=v2&format=native").await;
    assert_eq!(as_json(&native::decode(Kind::DOC, &binary.body).unwrap()), json!({"n": 2}));
    for (query, n) in [("from=v2", 4), ("from=v2&to=v3", 3), ("from=v3&to=v2", 2)] {
        let patch = ask(&peer, &format!("GET /v1/diff/notes/a?{query}")).await.json(200);
        assert_eq!(patch, json!([{"op": "replace", "path": "/n", "value": n}]));
    }

    let page = ask(&peer, "GET /v1/versions/notes/a?limit=2").await.json(200);
    assert_eq!([0, 1].map(|at| &page["versions"][at]["name"]), ["v3", "v2"]);
    assert_eq!(ask(&peer, "DELETE /v1/version/notes/a?id=v2").await.status, 204);
    let rest = format!("GET /v1/versions/notes/a?limit=2&after={}", page["next"].as_str().unwrap());
    assert_eq!(ask(&peer, &rest).await.json(200), json!({"versions": [first], "next": null}));
    ask(&peer, "GET /v1/version/notes/a?id=v2").await.is_problem(404, "version_not_found");
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_requests_are_refused_with_their_cause() {
    let (_dir, peer) = start().await;
    put(&peer, "n", 1).await;
    create(&peer, "notes/a", &"x".repeat(256)).await.json(201);
    peer.update(&id("typed"), |n: &mut PnCounter, cx| n.add(1, cx)).await.unwrap();
    peer.transact(&id("gone"), |tx| tx.put("n", 1)).await.unwrap();
    peer.delete(&id("gone")).await.unwrap();
    for name in ["", "  ", "a\nb", &"x".repeat(257)] {
        create(&peer, "notes/a", name).await.is_problem(400, "invalid_version_name");
    }
    for (doc, status, code) in
        [("missing", 404, "not_found"), ("gone", 410, "deleted"), ("typed", 409, "wrong_kind")]
    {
        create(&peer, doc, "v").await.is_problem(status, code);
        ask(&peer, &format!("GET /v1/versions/{doc}")).await.is_problem(status, code);
    }
    for line in [
        "GET /v1/versions/notes/a?limit=0",
        "GET /v1/versions/notes/a?after=x",
        "GET /v1/version/notes/a",
        "GET /v1/version/notes/a?id=v&view=pretty",
        "GET /v1/diff/notes/a?to=v",
        "POST /v1/restore/notes/a?id=v&disks=0",
    ] {
        ask(&peer, line).await.is_problem(400, "invalid_parameter");
    }
    let memory = Peer::start(daemon("in memory", &[])).await.unwrap();
    put(&memory, "n", 1).await;
    create(&memory, "notes/a", "v").await.is_problem(409, "no_store");
    ask(&memory, "GET /v1/versions/notes/a").await.is_problem(409, "no_store");
    for route in ["GET /v1/version", "DELETE /v1/version", "GET /v1/diff", "POST /v1/restore"] {
        let line = format!("{route}/notes/a?{}=v", if route.ends_with("diff") { "from" } else { "id" });
        ask(&peer, &line).await.is_problem(404, "version_not_found");
        ask(&memory, &line).await.is_problem(409, "no_store");
    }
    assert_eq!(list(&peer, &note()).await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_is_a_write_with_preconditions_a_key_and_an_author() {
    let (dir, keys) = (tempfile::tempdir().unwrap(), Keys::generate().unwrap().parse::<Keys>().unwrap());
    let token =
        keys.sign(&Grant { sub: Some("ada".into()), write: vec!["notes/*".into()], ..Grant::default() });
    let bearer = format!("Bearer {}", token.unwrap());
    let peer = Peer::start(PeerConfig { keys: Some(keys), ..stored(&dir) }).await.unwrap();
    let as_ada = async |line: &str, headers: &[(&str, &str)], body: &str| {
        send(&peer, line, &[headers, &[("authorization", &bearer)]].concat(), body.to_owned()).await
    };
    put(&peer, "n", 1).await;
    assert_eq!(
        as_ada("POST /v1/versions/notes/a", &[], r#"{"name":"one"}"#).await.json(201)["subject"],
        "ada"
    );
    let stale = as_ada("GET /v1/doc/notes/a", &[], "").await.headers["etag"].clone();
    put(&peer, "n", 2).await;

    let restore = "POST /v1/restore/notes/a?id=one";
    assert_eq!(as_ada(restore, &[("if-match", stale.to_str().unwrap())], "").await.status, 412);
    assert_eq!(list(&peer, &note()).await.len(), 1, "a refused restore leaves no version");

    let key = [("idempotency-key", "k")];
    let answer = as_ada(restore, &key, "").await.json(200);
    let undo = list(&peer, &note()).await.remove(0);
    assert_eq!((&answer["outcome"], &answer["undo"]), (&json!("durable"), &json!(undo.id)));
    assert_eq!(undo.subject.as_deref(), Some("ada"));
    let authors = as_ada("GET /v1/authors/notes/a", &[], "").await.json(200);
    assert!(
        authors["authors"].as_array().unwrap().iter().any(|author| author["subject"] == "ada"),
        "{authors}"
    );
    let again = as_ada(restore, &[], "").await.json(200);
    assert_eq!((&again["outcome"], &again["undo"]), (&json!("unchanged"), &Value::Null));

    put(&peer, "n", 3).await;
    assert_eq!(as_ada(restore, &key, "").await.json(200)["token"], answer["token"]);
    peer.delete_version(&note(), "one").await.unwrap();
    assert_eq!(as_ada(restore, &key, "").await.json(200)["token"], answer["token"]);
    assert_eq!(
        (present(&peer, &note()).await, list(&peer, &note()).await),
        (json!({"n": 3}), vec![undo.clone()])
    );

    let pending =
        as_ada(&format!("POST /v1/restore/notes/a?id={}&disks=2&wait=0.05", undo.id), &[], "").await;
    assert_eq!(pending.json(202)["outcome"], "pending");
    assert_eq!(present(&peer, &note()).await, json!({"n": 2}));
}

#[tokio::test(flavor = "multi_thread")]
async fn named_versions_count_toward_byte_quotas() {
    let (dir, mut options) = (tempfile::tempdir().unwrap(), PeerOptions::default());
    let mut quota = Quota::new(QuotaScope::Prefix("notes/".into()));
    quota.bytes = Some(35_000);
    options.quotas.push(quota);
    let peer = Peer::start_with(stored(&dir), options.clone()).await.unwrap();
    let noise: Vec<u8> = std::iter::repeat_with(|| fastrand::u8(..)).take(10_000).collect();
    peer.transact(&note(), |tx| tx.put("noise", noise)).await.unwrap();
    for n in 1..=2 {
        put(&peer, "n", n).await;
        create(&peer, "notes/a", &format!("v{n}")).await.json(201);
    }
    create(&peer, "notes/a", "shares a snapshot").await.json(201);
    put(&peer, "n", 3).await;
    create(&peer, "notes/a", "v3").await.is_problem(403, "quota_exceeded");
    peer.shutdown().await;

    let peer = Peer::start_with(stored(&dir), options).await.unwrap();
    create(&peer, "notes/a", "v3").await.is_problem(403, "quota_exceeded");
    peer.delete_version(&note(), "v1").await.unwrap();
    create(&peer, "notes/a", "v3").await.json(201);
}
