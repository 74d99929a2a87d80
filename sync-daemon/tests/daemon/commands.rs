//! Commands that a daemon runs under its own replica id, and the fallback when it cannot be asked to.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use automerge::{AutoCommit, ROOT, ReadDoc};
use crdt::{Doc, ReplicaId};
use serde_json::{Value, json};
use sync_daemon::Peer;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

use crate::support::{BINARY, Finished, JSON, Server, note, program, send};

async fn run(to: SocketAddr, line: &str) -> Finished {
    program(&Vec::from_iter(line.split(' '))).to(to).run().await
}

async fn ok(to: SocketAddr, line: &str) -> String {
    let finished = run(to, line).await;
    finished.says(0, "");
    finished.text()
}

async fn writers(peer: &Peer, doc: &str) -> usize {
    peer.version(&doc.parse().unwrap()).await.unwrap().len()
}

async fn post(to: SocketAddr, doc: &str, body: &Value) -> (u16, String) {
    let reply = send(to, &format!("POST /v1/command/{doc}"), &[JSON], body.to_string()).await;
    (reply.status, reply.text().to_owned())
}

#[derive(Clone, Copy, PartialEq)]
enum Proxy {
    Transparent,
    WebSocketOnly,
    /// Closes the second connection once the daemon has begun to answer it.
    LosesSecondAnswer,
}

/// Starts a proxy for a daemon. The counter holds the bytes that the daemon has sent over plain HTTP.
async fn proxy(upstream: SocketAddr, kind: Proxy) -> (SocketAddr, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, sent) = (listener.local_addr().unwrap(), Arc::new(AtomicUsize::new(0)));
    let counter = Arc::clone(&sent);
    tokio::spawn(async move {
        for number in 1..usize::MAX {
            let (mut client, _) = listener.accept().await.unwrap();
            let counter = Arc::clone(&counter);
            tokio::spawn(async move {
                let mut server = TcpStream::connect(upstream).await?;
                if kind == Proxy::WebSocketOnly {
                    if client.read_u8().await? == b'G' {
                        server.write_u8(b'G').await?;
                        copy_bidirectional(&mut client, &mut server).await?;
                    }
                    return std::io::Result::Ok(());
                }
                let ((mut requests, mut to_client), (mut answers, mut to_server)) =
                    (client.split(), server.split());
                let answer = async {
                    let mut buffer = [0; 4096];
                    loop {
                        let read = answers.read(&mut buffer).await?;
                        if read == 0 || kind == Proxy::LosesSecondAnswer && number == 2 {
                            return std::io::Result::Ok(());
                        }
                        counter.fetch_add(read, Ordering::SeqCst);
                        to_client.write_all(&buffer[..read]).await?;
                    }
                };
                tokio::select! {
                    ended = answer => ended,
                    ended = tokio::io::copy(&mut requests, &mut to_server) => ended.map(drop),
                }
            });
        }
    });
    (address, sent)
}

/// Each command downloaded the document and wrote under a new replica id.
#[tokio::test(flavor = "multi_thread")]
async fn commands_add_no_writers_and_download_nothing() {
    let Server { peer, address, dir: _dir } = Server::start().await;
    let fill = |tx: &mut crdt::doc::Tx<'_>| (0..2_000).for_each(|n| tx.map("form").put(&n.to_string(), n));
    peer.transact(&note(), fill).await.unwrap().into_value();
    let (to, sent) = proxy(address, Proxy::Transparent).await;
    for line in [
        "put notes/a form/name=Ada",
        "rm notes/a form/7",
        "edit notes/a form/body --append hello",
        "add --type set tags red green",
        "rm tags red",
    ] {
        assert!(ok(to, line).await.contains(&format!("durable at {to}\ntoken ")));
        let bytes = sent.swap(0, Ordering::SeqCst);
        assert!((1..600).contains(&bytes), "{line}: {bytes} bytes");
    }
    assert_eq!((writers(&peer, "notes/a").await, writers(&peer, "tags").await), (1, 1));
    assert_eq!(ok(address, "get notes/a form/body").await, "hello\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_that_passes_only_websocket_gives_the_same_results() {
    let Server { peer: _direct, address, dir: _a } = Server::start().await;
    let Server { peer: behind, address: hidden, dir: _b } = Server::start().await;
    let (to, _) = proxy(hidden, Proxy::WebSocketOnly).await;
    for (line, code, part) in [
        // A command without effect must not create the document or fix its kind.
        ("rm n x", 0, "nothing to change in n"),
        ("add n 1", 1, "n does not exist"),
        ("add --type counter n 1 x", 1, "cannot change n: its type is PnCounter"),
        ("put n x=1.0 y=2", 0, "saved in n"),
        ("put n z=1 x/deep=1", 1, "x is not a map"),
        ("edit n y --append !", 1, "y is not a text field"),
        ("add n 1", 1, "n has named fields"),
        ("edit n body --insert 9 ab", 0, "saved in n"),
        ("add --type counter c 5", 0, "saved in c"),
        ("add c 1 x", 1, "is not an integer"),
        ("put c x=1", 1, "c is a typed document"),
    ] {
        for to in [address, to] {
            let (exit, printed) = run(to, line).await.code_and_text();
            assert!(exit == code && printed.contains(part), "{line} at {to}: {printed}");
        }
    }
    for to in [address, hidden] {
        let value: Value = serde_json::from_str(&ok(to, "get n").await).unwrap();
        assert_eq!(value, json!({ "x": 1.0, "y": 2, "body": "ab" }));
        assert_eq!(ok(to, "get c").await, "5\n");
    }
    assert_eq!(writers(&behind, "n").await, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_answer_or_a_repeated_request_adds_once() {
    let Server { peer: _peer, address, dir: _dir } = Server::start().await;
    let (to, _) = proxy(address, Proxy::LosesSecondAnswer).await;
    assert!(ok(to, "add --type counter likes 5").await.contains("saved in likes"));
    let request = json!({ "id": "a", "command": { "add": { "values": ["2"] } }, "wait": 30 });
    let first = post(address, "likes", &request).await;
    assert!(first.0 == 200 && first.1.contains("durable"), "{first:?}");
    assert_eq!(post(address, "likes", &request).await, first);
    assert_eq!(ok(address, "get likes").await, "7\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_and_cross_site_requests_write_nothing() {
    let Server { peer, address, dir: _dir } = Server::start().await;
    let put = |path: &str, value: Value| json!({ "id": path.len().to_string(), "command": { "put": [[path, value]] } });
    for (doc, body, status, part) in [
        ("a", put("x", json!([[1]])), 400, "expected null, a boolean"),
        ("a", put("x", json!(u64::MAX)), 400, "64-bit"),
        ("a", json!({ "id": "" }), 400, "1 to 64 bytes"),
        ("a", json!({ "id": "a", "disks": 0 }), 400, "1 to 1000"),
        ("a", put(&"k/".repeat(100_000), json!(1)), 422, "at most 64 parts"),
        ("yjs/a", put("x", json!(1)), 422, "Yjs format"),
    ] {
        let answer = post(address, doc, &body).await;
        assert!(answer.0 == status && answer.1.contains(part), "{answer:?}");
    }
    let json = "Content-Type: application/json";
    for (headers, length, status) in [
        (format!("Host: localhost\r\nOrigin: https://other.example\r\n{json}"), 0, 403),
        (format!("Host: rebound.example\r\n{json}"), 0, 403),
        ("Host: localhost\r\nContent-Type: text/plain".to_owned(), 0, 415),
        (format!("Host: localhost\r\n{json}"), (16 << 20) + 1, 413),
    ] {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let request = format!("POST /v1/command/a HTTP/1.1\r\n{headers}\r\nContent-Length: {length}\r\n\r\n");
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut start = [0; 12];
        stream.read_exact(&mut start).await.unwrap();
        assert_eq!(String::from_utf8_lossy(&start), format!("HTTP/1.1 {status}"), "{headers}");
    }
    assert_eq!(peer.status().await.unwrap().documents, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn put_moves_movable_records() {
    let server = Server::start().await;
    let file = server.dir.path().join("content.json");
    let put = async |content: Value| {
        std::fs::write(&file, content.to_string()).unwrap();
        let args = ["put", "notes/a", "--movable", "/*/*", "--file", file.to_str().unwrap()];
        program(&args).to(server.address).run().await.success();
    };
    put(json!({"todo": [{"id": 1}], "done": []})).await;
    let saved = server.get("notes/a?format=native").await.body;
    let mut offline = Doc::load(&saved, ReplicaId::from_u128(7)).unwrap();
    offline.transact(1, |tx| tx.put_value("/todo/0/urgent", &true)).unwrap();

    put(json!({"todo": [], "done": [{"id": 1}]})).await;
    server.send("POST notes/a", &[BINARY], offline.save()).await;
    assert_eq!(server.get("notes/a").await.json(), json!({"todo": [], "done": [{"id": 1, "urgent": true}]}));
}

#[tokio::test(flavor = "multi_thread")]
async fn put_passes_on_sets_keys_and_plain_strings() {
    let server = Server::start().await;
    let file = server.dir.path().join("content.json");
    let put = async |line: &str, content: Value| {
        std::fs::write(&file, content.to_string()).unwrap();
        let args = Vec::from_iter(line.split(' ').chain(["--file", file.to_str().unwrap()]));
        program(&args).to(server.address).run().await
    };
    let line = "put notes/a --set tags --key /rows/*/sku";
    put(line, json!({"tags": ["b", "a", "b"], "rows": [{"sku": 1, "name": "tea"}]})).await.success();
    assert_eq!(server.get("notes/a").await.json()["tags"], json!(["a", "b"]));

    // The record with another key is a new one, which an offline edit of the old one does not reach.
    let saved = server.get("notes/a?format=native").await.body;
    let mut offline = Doc::load(&saved, ReplicaId::from_u128(7)).unwrap();
    offline.transact(1, |tx| {
        tx.set("tags").insert("c");
        tx.put_value("/rows/0/done", &true).unwrap();
    });
    put(line, json!({"tags": ["a"], "rows": [{"sku": 2, "name": "tea"}]})).await.success();
    server.send("POST notes/a", &[BINARY], offline.save()).await;
    let merged = json!({"tags": ["a", "c"], "rows": [{"sku": 2, "name": "tea"}]});
    assert_eq!(server.get("notes/a").await.json(), merged);

    put(line, json!({"rows": [{"name": "tea"}]})).await.fails(1, "sku");
    put(line, json!({"tags": [{}]})).await.fails(1, "a set needs a list of plain values");
    put("put notes/a --key /rows", json!({})).await.fails(1, "/rows/*/sku");
    assert_eq!(server.get("notes/a").await.json(), merged);

    server.send("PUT notes/b?kind=automerge", &[JSON], "{}").await;
    put("put notes/b --strings plain --text body", json!({"body": "a", "title": "b"})).await.success();
    let doc = AutoCommit::load(&server.get("notes/b?format=native").await.body).unwrap();
    assert_eq!(
        ["body", "title"].map(|key| doc.get(ROOT, key).unwrap().unwrap().0.is_object()),
        [true, false]
    );
    assert_eq!(server.send("PUT notes/b?strings=text", &[JSON], "{}").await.status, 400);
}
