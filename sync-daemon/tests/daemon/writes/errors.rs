//! Problem details, limits, and the ordinary variants of a request.

use serde_json::json;
use sync_daemon::{PeerConfig, PeerOptions};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::support::{BINARY, JSON, MERGE, PATCH, Server, bearer, daemon, within, writer};

/// Sends bytes, and returns what arrives next.
async fn exchange(stream: &mut TcpStream, bytes: &str) -> String {
    stream.write_all(bytes.as_bytes()).await.unwrap();
    let mut received = Vec::with_capacity(4096);
    within("a response", stream.read_buf(&mut received)).await.unwrap();
    String::from_utf8(received).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn each_refusal_names_its_cause() {
    let (server, deep) = (Server::start().await, r#"{"a":"#.repeat(100_000));
    let form = "content-type: application/x-www-form-urlencoded";
    for (line, headers, body, summary, hint) in [
        ("PUT notes/a", &[form][..], "{}", "415 unsupported_media_type", "with curl"),
        ("PUT notes/a", &[], "{}", "415 unsupported_media_type", "no Content-Type"),
        ("PATCH notes/a", &[form], "{}", "415 unsupported_media_type", "application/merge-patch+json"),
        ("POST notes/a", &[JSON], "{}", "415 unsupported_media_type", "PUT or PATCH"),
        ("PUT notes/a", &[JSON, "content-encoding: gzip"], "{}", "415 unsupported_encoding", "compressed"),
        ("PUT notes/a", &[JSON], "{\n\"a\":}", "400 invalid_body", "line 2"),
        ("PATCH notes/a", &[PATCH], "{}", "400 invalid_body", ""),
        ("PUT notes/a", &[JSON], &deep, "422 too_deep", ""),
        ("PUT ", &[JSON], "{}", "400 invalid_name", "name"),
        ("PUT notes/a?disks=0", &[JSON], "{}", "400 invalid_parameter", "`disks`"),
        ("PUT notes/a?wait=soon", &[JSON], "{}", "400 invalid_parameter", "`wait`"),
        ("PUT notes/a?text=body", &[JSON], "{}", "400 invalid_parameter", "/body"),
        ("POST notes/a?kind=loro", &[BINARY], "", "400 invalid_parameter", "yjs"),
        ("GET notes/a?format=xml", &[], "", "400 invalid_parameter", "native"),
        ("PUT notes/a", &[JSON, "idempotency-key:"], "{}", "400 invalid_idempotency_key", "255"),
        ("PUT notes/a", &[JSON, "origin: https://other.example"], "{}", "403 origin_not_allowed", "--origin"),
        ("GET /v1/docs?limit=0", &[], "", "400 invalid_parameter", "limit"),
        ("GET /v1/nothing", &[], "", "404 no_route", ""),
        ("PUT /v1/docs", &[], "", "405 method_not_allowed", ""),
    ] {
        let reply = server.send(line, headers, body).await;
        assert_eq!(reply.summary(), summary, "{line}: {}", reply.text());
        assert_eq!(reply.header("content-type"), "application/problem+json");
        assert!(
            reply.field("detail").contains(hint) && reply.json()["status"] == reply.status,
            "{}",
            reply.text()
        );
    }
    for line in ["PATCH notes/a", "OPTIONS notes/a"] {
        let types = "application/merge-patch+json, application/json-patch+json";
        assert_eq!(server.send(line, &[], "").await.header("accept-patch"), types);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_of_the_api_are_problem_details_whatever_the_request_accepts() {
    let (server, ada) = (Server::with_keys(PeerOptions::default()).await, bearer(&writer("ada")));
    for line in ["GET notes/a", "DELETE notes/a", "GET /v1/status"] {
        for accept in ["accept: */*", "accept: text/plain", "accept: Application/JSON"] {
            let reply = server.send(line, &[accept], "").await;
            assert_eq!(reply.summary(), "401 unauthorized");
            assert_eq!(reply.header("www-authenticate"), "Bearer");
        }
    }
    assert_eq!(server.send("GET notes/a", &[&ada], "").await.field("detail"), "no such document");
    assert_eq!(server.get("/metrics").await.text(), "an access token is required\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn ordinary_variants_of_a_request_work() {
    let server = Server::start().await;
    let content_type = "Content-Type: Application/JSON ; charset=UTF-8";
    assert_eq!(
        server.send("PUT notes/a%20%C3%A9", &[content_type], "\u{feff}{\r\n\"a\": 1}\r\n").await.status,
        201
    );

    let mut stream = TcpStream::connect(server.address).await.unwrap();
    let head = format!(
        "PATCH /v1/doc/notes/a%20%C3%A9 HTTP/1.1\r\nhost: localhost\r\n{MERGE}\r\nexpect: 100-continue\r\n"
    );
    let reply = exchange(&mut stream, &format!("{head}transfer-encoding: chunked\r\n\r\n")).await;
    assert!(reply.starts_with("HTTP/1.1 100"), "{reply}");
    let reply = exchange(&mut stream, "3\r\n{\"b\r\n4\r\n\":2}\r\n0\r\n\r\n").await;
    assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
    assert_eq!(server.get("notes/a%20%C3%A9").await.json(), json!({"a": 1, "b": 2}));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_body_is_refused_before_it_is_sent() {
    let server = Server::start().await;
    for (method, content_type, mib) in [("PUT", JSON, 16), ("POST", BINARY, 64)] {
        for expect in ["", "expect: 100-continue\r\n"] {
            let mut stream = TcpStream::connect(server.address).await.unwrap();
            let head =
                format!("{method} /v1/doc/a HTTP/1.1\r\nhost: localhost\r\n{content_type}\r\n{expect}");
            let reply =
                exchange(&mut stream, &format!("{head}content-length: {}\r\n\r\n", (mib << 20) + 1)).await;
            assert!(reply.starts_with("HTTP/1.1 413") && reply.contains(&format!("{mib} MiB")), "{reply}");
        }
    }
}

/// Many clients read the response only after they have sent the whole body.
#[tokio::test(flavor = "multi_thread")]
async fn a_refused_body_does_not_reset_the_connection() {
    let (server, body) = (Server::start().await, " ".repeat((16 << 20) + 1));
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    let head = format!(
        "PUT /v1/doc/a HTTP/1.1\r\nhost: localhost\r\n{JSON}\r\ncontent-length: {}\r\n\r\n",
        body.len()
    );
    assert!(exchange(&mut stream, &(head + &body)).await.starts_with("HTTP/1.1 413"));
    assert!(
        exchange(&mut stream, "GET /healthz HTTP/1.1\r\nhost: a\r\n\r\n").await.starts_with("HTTP/1.1 200")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_that_is_revoked_while_the_body_arrives_writes_nothing() {
    let server = Server::with_keys(PeerOptions::default()).await;
    let mut stream = TcpStream::connect(server.address).await.unwrap();
    let head =
        format!("PUT /v1/doc/a HTTP/1.1\r\nhost: localhost\r\n{JSON}\r\n{}\r\n", bearer(&writer("ada")));
    let reply = exchange(&mut stream, &(head + "expect: 100-continue\r\ncontent-length: 2\r\n\r\n")).await;
    assert!(reply.starts_with("HTTP/1.1 100"), "{reply}");

    let keys = crate::support::keys();
    let admin = keys.sign_with(&Default::default(), sync_daemon::Rights::ADMIN).unwrap();
    let headers = [JSON, &format!("authorization: Bearer {admin}")];
    assert!(server.send("POST /v1/revocations", &headers, r#"{"user":"ada"}"#).await.status < 300);
    assert!(exchange(&mut stream, "{}").await.starts_with("HTTP/1.1 401"));
    assert_eq!(server.documents().await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_allowed_page_can_write_and_read_the_headers() {
    let config = PeerConfig { origins: vec!["https://app.example".into()], ..daemon("d", &[]) };
    let (server, origin) =
        (Server::with(config, PeerOptions::default()).await, "origin: https://app.example");
    let asks = [
        "access-control-request-method: PUT",
        "access-control-request-headers: if-match,idempotency-key",
        origin,
    ];
    let preflight = server.send("OPTIONS notes/a", &asks, "").await;
    assert_eq!(preflight.header("access-control-allow-methods"), "PUT");
    assert_eq!(preflight.header("access-control-allow-headers"), "if-match,idempotency-key");
    for status in [201, 412] {
        let reply = server.send("PUT notes/a", &[origin, JSON, "if-none-match: *"], "{}").await;
        assert_eq!(
            (reply.status, reply.header("access-control-allow-origin")),
            (status, "https://app.example")
        );
        assert!(reply.header("access-control-expose-headers").contains("etag"));
    }
}
