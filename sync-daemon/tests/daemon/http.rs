//! HTTP as browsers, proxies and people use it: headers, origins, path prefixes, certificates and exit codes.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;

use hyper::Method;
use sync_daemon::internal::http;
use sync_daemon::{Certificate, Credentials, Keys, Peer, PeerConfig, PeerOptions};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

use crate::sockets::Socket;
use crate::support::{
    Finished, PATIENCE, bring, daemon, free_address, has, new_keys, pause, program, put, start_in, until,
    url, within,
};

pub(crate) const UPGRADE: &str = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
                                  Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==";

/// Sends a request, and returns the head of the response in lower case. The default host is `localhost`.
async fn head(address: SocketAddr, request: &str, headers: &str) -> String {
    let host = if headers.contains("Host:") { "" } else { "Host: localhost\r\n" };
    let request = format!("{request} HTTP/1.1\r\n{host}{headers}");
    let mut stream = BufReader::new(TcpStream::connect(address).await.unwrap());
    stream.write_all(format!("{}\r\n\r\n", request.trim_end()).as_bytes()).await.unwrap();
    let mut head = String::new();
    while within("a response", stream.read_line(&mut head)).await.unwrap() > 2 {}
    head.to_lowercase()
}

async fn status(address: SocketAddr, request: &str, headers: &str) -> u16 {
    head(address, request, headers).await[9..12].parse().unwrap()
}

async fn start(origins: &[&str]) -> (Peer, SocketAddr) {
    let origins = origins.iter().map(ToString::to_string).collect();
    let config = PeerConfig { origins, hosts: vec![" Sync.Example:443".into()], ..daemon("d", &[]) };
    let peer = Peer::start(config).await.unwrap();
    put(&peer, "x", 1).await;
    let address = peer.local_addr().unwrap();
    (peer, address)
}

async fn run(line: &str) -> Finished {
    program(&Vec::from_iter(line.split(' '))).run().await
}

async fn expect(line: &str, code: i32, part: &str) {
    run(line).await.says(code, part);
}

#[tokio::test]
async fn responses_have_the_standard_headers() {
    let (_peer, address) = start(&["https://app.example"]).await;
    let origin = "Origin: https://app.example";
    let preflight = format!(
        "{origin}\r\nAccess-Control-Request-Method: DELETE\r\nAccess-Control-Request-Headers: authorization"
    );
    let allowed = "access-control-allow-origin: https://app.example";
    for (request, headers, parts) in [
        ("GET /v1/doc/notes/a", "", &[" 200 ", "no-store", "nosniff", "vary: origin", "date: "][..]),
        ("HEAD /v1/doc/notes%2Fa", "", &[" 200 ", "content-length: 7"]),
        ("GET /v1/doc/missing", origin, &[" 404 ", allowed, "allow-credentials: true", "vary: origin"]),
        ("OPTIONS /v1/doc/a", &preflight, &[" 200 ", allowed, "methods: delete", "headers: authorization"]),
        ("OPTIONS /v1/doc/a", "", &[" 200 ", "allow: get,head,post,put,patch,delete"]),
        ("POST /v1/status", "", &[" 405 ", "allow: get,head\r"]),
        ("GET /v1/command/a", "", &[" 405 ", "allow: post\r"]),
        ("POST /nowhere", "", &[" 404 "]),
        ("GET /sync", &UPGRADE.replace("13", "8"), &[" 426 ", "upgrade: websocket", "version: 13"]),
        ("GET /sync", &UPGRADE.replace("Key", "Other"), &[" 400 "]),
        ("HEAD /sync", UPGRADE, &[" 426 "]),
        ("POST /sync", UPGRADE, &[" 405 "]),
        ("GET /sync/", UPGRADE, &[" 101 ", "s3pplmbitxaq9kygzzhzrbk+xoo="]),
    ] {
        let head = head(address, request, headers).await;
        assert!(parts.iter().all(|part| head.contains(part)), "{request}: {head}");
    }
    assert!(!head(address, "GET /sync", UPGRADE).await.contains("content-length"));
}

#[tokio::test]
async fn origins_match_as_people_type_them() {
    for (pattern, allowed, refused) in [
        (
            " HTTPS://App.Example:443/ ",
            "https://app.example",
            "http://app.example https://app.example:1 null",
        ),
        ("http://[0:0::1]:80", "http://[::1]", "http://[::1]:81"),
        ("http://127.0.0.1:*", "http://127.0.0.1 http://127.0.0.1:5173", "http://127.0.0.1.example:5173"),
        ("tauri://localhost", "tauri://localhost", "https://tauri.localhost"),
        (
            "https://*.app.example",
            "https://pr-1.app.example https://a.b.app.example",
            "https://app.example https://myapp.example https://a.app.example.org https://a.app.example:1",
        ),
        ("*", "https://any.example null", ""),
        ("file://", "file:// null", "https://any.example"),
        // A library caller's invalid origin does not stop the peer.
        ("app.example", "", "https://app.example"),
    ] {
        let (_peer, address) = start(&[pattern]).await;
        for (origins, expected) in [(allowed, 101), (refused, 403)] {
            for origin in origins.split_whitespace() {
                let status = status(address, "GET /sync", &format!("Origin: {origin}\r\n{UPGRADE}")).await;
                assert_eq!(status, expected, "{pattern}: {origin}");
            }
        }
    }
    for (origin, part) in [
        ("app.example", "scheme"),
        ("https://app.example/notes", "path"),
        ("wss://app.example", "web page"),
        ("https://pr-*.example", "subdomains"),
        ("https://app.example:http", "port"),
        ("https://bücher.example", "Punycode"),
    ] {
        let (code, printed) = run(&format!("run --print-config --origin {origin}")).await.code_and_text();
        assert!(code != 0 && printed.contains(part), "{origin}: {printed}");
    }
}

#[tokio::test]
async fn the_own_origin_is_allowed_but_a_rebound_name_is_not() {
    let (_peer, address) = start(&[]).await;
    for (headers, expected) in [
        ("Host: 127.0.0.1:7420\r\nOrigin: http://127.0.0.1:7420", 101),
        ("Host: sync.example\r\nOrigin: https://sync.example", 101),
        ("Host: 127.0.0.1:7420\r\nOrigin: http://127.0.0.1:8000", 403),
        ("Host: sync.example\r\nOrigin: http://sync.example\r\nX-Forwarded-Proto: https", 403),
        ("Host: rebound.example\r\nOrigin: http://rebound.example", 403),
        ("Host: rebound.example\r\nOrigin: http://rebound.example\r\nSec-Fetch-Site: same-origin", 403),
    ] {
        assert_eq!(
            status(address, "GET /sync", &format!("{headers}\r\n{UPGRADE}")).await,
            expected,
            "{headers}"
        );
    }
}

#[tokio::test]
async fn without_authentication_only_local_programs_may_operate_the_daemon() {
    let (_peer, address) = start(&["*", "https://app.example"]).await;
    for (headers, expected) in [
        ("", 200),
        ("Origin: http://localhost", 200),
        ("Origin: https://app.example", 403),
        ("Origin: null", 403),
        ("Sec-Fetch-Site: cross-site", 403),
        ("X-Forwarded-For: 192.0.2.1", 403),
        ("Host: sync.example", 403),
    ] {
        assert_eq!(status(address, "GET /v1/peers", headers).await, expected, "{headers}");
        if expected == 403 {
            assert_eq!(status(address, "POST /v1/reload", headers).await, 403, "{headers}");
        }
    }
    let any = head(address, "GET /v1/doc/notes/a", "Origin: https://any.example").await;
    assert!(any.contains("allow-origin: https://any.example") && !any.contains("credentials"), "{any}");
}

#[tokio::test]
async fn only_listed_origins_may_use_their_visitors_cookies() {
    let backend = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut options = PeerOptions::default();
    options.auth.auth_url = Some(format!("http://{}/", backend.local_addr().unwrap()));
    tokio::spawn(async move {
        while let Ok((stream, _)) = backend.accept().await {
            let (mut stream, mut head) = (BufReader::new(stream), String::new());
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            let answer = "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\n{\"read\":[\"*\"]}";
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    let origins = vec!["*".into(), "https://*.app.example".into()];
    let peer = Peer::start_with(PeerConfig { origins, ..daemon("d", &[]) }, options).await.unwrap();
    for (headers, expected) in [
        ("Origin: https://a.app.example", 101),
        ("Origin: https://any.example", 401),
        ("Origin: null", 401),
        ("Origin: https://any.example\r\nAuthorization: Bearer own", 101),
    ] {
        let headers = format!("{headers}\r\nCookie: session=1\r\n{UPGRADE}");
        assert_eq!(status(peer.local_addr().unwrap(), "GET /sync", &headers).await, expected, "{headers}");
    }
}

#[tokio::test]
async fn refusals_are_logged_once_with_address_and_cause_and_are_counted() {
    let (dir, address) = (tempfile::tempdir().unwrap(), free_address());
    let (secret, keys) = (Keys::generate().unwrap(), dir.path().join("keys"));
    std::fs::write(&keys, &secret).unwrap();
    let run =
        program(&["run", "--in-memory", "--listen", &address.to_string(), "--keys", keys.to_str().unwrap()]);
    let mut child = run.async_command().stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    while within("the start", TcpStream::connect(address)).await.is_err() {
        assert!(child.try_wait().unwrap().is_none());
        pause().await;
    }
    let mut log = BufReader::new(child.stderr.take().unwrap()).lines();
    let mut next_refusal = async || loop {
        let line = within("a log line", log.next_line()).await.unwrap().unwrap();
        if line.contains("refused a client") {
            assert!(line.contains("127.0.0.1:") && !line.contains("stolen"), "{line}");
            return line;
        }
    };
    for (n, path) in ["/v1/status", "/sync", "/yjs/a", "/automerge-repo"].into_iter().enumerate() {
        let headers = format!("X-Forwarded-For: 192.0.2.{n}\r\n{UPGRADE}");
        for _ in 0..3 {
            head(address, &format!("GET {path}?access_token=stolen"), &headers).await;
        }
        let line = next_refusal().await;
        assert!(line.contains("not signed") && line.contains(&format!("192.0.2.{n}")), "{line}");
    }
    let stream = TcpStream::connect(address).await.unwrap();
    let connected = tokio_tungstenite::client_async(format!("ws://{address}/hocuspocus"), stream).await;
    Socket(connected.unwrap().0).open_room("a", "stolen").await.unwrap_err();
    assert!(next_refusal().await.contains("not signed"));
    head(address, "GET /yjs/a", "Origin: http://localhost:5173").await;
    assert!(next_refusal().await.contains("http://localhost:5173"));

    let grant = sync_daemon::Grant { read: vec!["*".into()], ..Default::default() };
    let token = secret.parse::<Keys>().unwrap().sign(&grant).unwrap();
    let (_, metrics) =
        http::get(&address.to_string(), &format!("/metrics?access_token={token}"), PATIENCE).await.unwrap();
    assert!(metrics.contains("\"bad_signature\"} 13\n") && metrics.contains("\"origin\"} 1\n"), "{metrics}");
}

#[tokio::test]
async fn limits_that_are_hit_are_counted() {
    let (peer, address) = start(&[]).await;
    let too_long = "Content-Type: application/json\r\nContent-Length: 99999999";
    assert_eq!(status(address, "POST /v1/command/a", too_long).await, 413);
    let mut socket = Socket::connect(&peer, "/sync").await;
    socket.0.get_mut().write_all(&[0x82, 0xff, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0]).await.unwrap();
    socket.closed().await;
    let (_, metrics) = http::get(&address.to_string(), "/metrics", PATIENCE).await.unwrap();
    assert!(
        metrics.contains("\"request_size\"} 1\n") && metrics.contains("\"message_size\"} 1\n"),
        "{metrics}"
    );
}

/// Starts a proxy that replaces the first matching prefix of a request's path, and answers 404 without one.
async fn proxy(upstream: SocketAddr, rules: &'static [(&str, &str)]) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let serve = async move |client| {
        let (mut client, mut line) = (BufReader::<TcpStream>::new(client), String::new());
        client.read_line(&mut line).await?;
        let rule = rules.iter().find(|(from, _)| line.contains(&format!(" {from}")));
        let (Some((from, to)), Ok(mut server)) = (rule, TcpStream::connect(upstream).await) else {
            let status = if rule.is_some() { 502 } else { 404 };
            client
                .write_all(
                    format!("HTTP/1.1 {status} No\r\nconnection: close\r\ncontent-length: 6\r\n\r\n<html>")
                        .as_bytes(),
                )
                .await?;
            return client.read_to_end(&mut Vec::new()).await.map(drop);
        };
        let mut head = line.replacen(from, to, 1);
        while !head.ends_with("\r\n\r\n") && client.read_line(&mut head).await? > 0 {}
        // Only the first request of a connection is rewritten, so there must be no second one.
        if !head.to_ascii_lowercase().contains("upgrade") {
            head = head.replacen("\r\n", "\r\nconnection: close\r\n", 1);
        }
        server.write_all(head.as_bytes()).await?;
        copy_bidirectional(&mut client, &mut server).await.map(drop)
    };
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(async move { serve(client).await });
        }
    });
    address
}

/// Commands dropped the prefix, and a daemon announced an address that only its proxy could reach.
#[tokio::test(flavor = "multi_thread")]
async fn commands_and_links_work_under_a_path_prefix() {
    let (dir, hidden) = (tempfile::tempdir().unwrap(), free_address());
    let front = proxy(hidden, &[("/crdt/", "/")]).await;
    let mut options = PeerOptions::default();
    options.public_url = Some(format!("http://{front}/crdt"));
    let config =
        PeerConfig { listen: Some(hidden), data_dir: Some(dir.path().into()), ..daemon("behind", &[]) };
    let behind = Peer::start_with(config, options).await.unwrap();
    assert_eq!(behind.status().await.unwrap().address, format!("ws://{front}/crdt/sync"));
    bring(&behind, "a//b").await;
    for (n, path) in ["/crdt", "/crdt/", "/crdt/sync"].into_iter().enumerate() {
        let to = format!("HTTP://{front}{path}");
        expect(&format!("put a//b x={n} --to {to}"), 0, &format!("durable at {front}/crdt\n")).await;
        expect(&format!("get a//b x --to {to}"), 0, &n.to_string()).await;
        let other = Peer::start(daemon("other", &[to])).await.unwrap();
        has(&behind, &put(&other, "x", 1).await).await;
        let cluster = format!("status --cluster --to {}", url(&other));
        until("convergence", async || run(&cluster).await.code == Some(0)).await;
    }
    assert_eq!(
        behind.version(&"a//b".parse().unwrap()).await.unwrap().len(),
        2,
        "the daemon ran the commands"
    );
    expect(&format!("get missing --to {front}/crdt"), 1, "no such document").await;
    expect(&format!("status --to {front}/typo"), 1, "check the scheme and the path").await;
    behind.shutdown().await;
    expect(&format!("status --to {front}/crdt"), 4, "502").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_reaches_a_daemon_whose_address_names_only_the_websocket_endpoint() {
    let dir = tempfile::tempdir().unwrap();
    let peer = start_in(&dir, daemon("d", &[])).await;
    let front =
        proxy(peer.local_addr().unwrap(), &[("/custom/sync", "/sync"), ("/ws", "/sync"), ("/", "/")]).await;
    for (n, path) in ["/custom/sync", "/ws"].into_iter().enumerate() {
        expect(&format!("put a x={n} --to ws://{front}{path}"), 0, "saved in a").await;
        expect(&format!("get a x --to ws://{front}"), 0, &n.to_string()).await;
        expect(&format!("status --to ws://{front}{path}"), 1, "check the path in --to").await;
    }
    expect(&format!("delete a --to ws://{front}/typo/sync"), 1, "not found").await;
}

/// Through nginx, `put a//b` wrote to `a/b`.
#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_that_merges_slashes_does_not_redirect_a_write() {
    let dir = tempfile::tempdir().unwrap();
    let peer = start_in(&dir, daemon("d", &[])).await;
    let rules = &[("/v1/command/a%2F%2F", "/v1/command/a/"), ("/v1/doc/a%2F%2F", "/v1/doc/a/"), ("/", "/")];
    let front = proxy(peer.local_addr().unwrap(), rules).await;
    bring(&peer, "a//b").await;
    expect(&format!("put a//b x=1 --to {front}"), 0, "saved in a//b").await;
    expect(&format!("delete a//b --to {front}"), 1, "a proxy has changed").await;
    assert_eq!(Vec::from_iter(peer.status().await.unwrap().docs.into_iter().map(|doc| doc.name)), ["a//b"]);
}

/// Writes a certificate that is its own authority, with a byte order mark and CRLF.
fn self_signed(path: &Path, alternative: &[&str], common: &str, years: [i32; 2]) -> Certificate {
    let names: Vec<String> = alternative.iter().map(ToString::to_string).collect();
    let mut fields = rcgen::CertificateParams::new(names).unwrap();
    fields.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    fields.distinguished_name.push(rcgen::DnType::CommonName, common);
    [fields.not_before, fields.not_after] = years.map(|year| rcgen::date_time_ymd(year, 1, 1));
    let (key, files) = (
        rcgen::KeyPair::generate().unwrap(),
        Certificate { chain: path.into(), key: path.with_extension("key") },
    );
    for (path, pem) in
        [(&files.chain, fields.self_signed(&key).unwrap().pem()), (&files.key, key.serialize_pem())]
    {
        std::fs::write(path, format!("\u{feff}{}", pem.lines().collect::<Vec<_>>().join("\r\n"))).unwrap();
    }
    files
}

/// The certificate that `openssl req -x509` makes was refused with `CaUsedAsEndEntity`.
#[tokio::test]
async fn a_self_signed_certificate_is_verified() {
    let (dir, valid) = (tempfile::tempdir().unwrap(), [2000, 2200]);
    let twin = self_signed(&dir.path().join("twin.pem"), &["localhost"], "localhost", valid);
    for (alternative, common, years, is_given, expected) in [
        (&["localhost"][..], "other", valid, true, "ok"),
        (&[], "localhost", valid, true, "ok"),
        (&["other"], "localhost", valid, true, "not valid for name"),
        (&[], "other", valid, true, "not valid for name"),
        (&["localhost"], "localhost", [2000, 2001], true, "expired"),
        (&["localhost"], "localhost", [2199, 2200], true, "not valid yet"),
        (&["localhost"], "localhost", valid, false, "--ca"),
    ] {
        let files = self_signed(&dir.path().join("own.pem"), alternative, common, years);
        let authority = Some(if is_given { &files } else { &twin }.chain.clone());
        let peer = Peer::start(PeerConfig { tls: Some(files), ..daemon("d", &[]) }).await.unwrap();
        let address = format!("wss://localhost:{}", peer.local_addr().unwrap().port());
        let credentials = Credentials { authority, ..Credentials::default() };
        let answer = http::ask(&credentials, &address, Method::GET, "/healthz", PATIENCE).await;
        let answer = answer.map_or_else(|error| format!("{error:#}"), |(_, body)| body);
        assert!(answer.contains(expected), "{alternative:?}, {common}, {years:?}: {answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn exit_codes_and_hints_name_the_cause() {
    let dir = tempfile::tempdir().unwrap();
    let keys = Some(new_keys());
    let closed = Peer::start(PeerConfig { keys, ..daemon("closed", &[]) }).await.unwrap();
    let tls = Some(self_signed(&dir.path().join("own.pem"), &[], "localhost", [2000, 2200]));
    let secure = Peer::start(PeerConfig { tls, ..daemon("secure", &[]) }).await.unwrap();
    let (closed_at, secure_at, nowhere) = (url(&closed), url(&secure), free_address());
    for command in ["status", "get a", "delete a", "put a x=1", "watch a", "peers list"] {
        let cases = [
            (format!("{command} --to {closed_at}"), 1, "--access-token"),
            (format!("{command} --to {nowhere} --timeout 0.2"), 4, "cannot reach"),
            (format!("{command} --to ftp://a"), 2, "not a valid"),
            (format!("{command} --timeout soon"), 2, "--timeout"),
        ];
        futures_util::future::join_all(cases.iter().map(|(line, code, part)| expect(line, *code, part)))
            .await;
    }
    expect(&format!("status --to {secure_at}"), 4, "try wss://").await;
    expect(&format!("status --to {}", closed_at.replace("ws", "wss")), 4, "try ws://").await;
}

/// `--disks majority` needed a token for all documents, and a token's limits were blamed on the daemon.
#[tokio::test(flavor = "multi_thread")]
async fn a_user_may_wait_for_a_majority_and_is_told_what_the_token_allows() {
    let dir = tempfile::tempdir().unwrap();
    let keys = new_keys();
    let token = keys.sign(&sync_daemon::Grant { write: vec!["ada/*".into()], ..Default::default() }).unwrap();
    let config = PeerConfig {
        keys: Some(keys),
        cluster_size: Some(1),
        data_dir: Some(dir.path().into()),
        ..daemon("d", &[])
    };
    let peer = Peer::start(config).await.unwrap();
    let connection = format!("--to {} --access-token {token}", url(&peer));
    expect(&format!("put ada/a x=1 --disks majority {connection}"), 0, "saved in ada/a").await;
    expect(&format!("put bob/a x=1 {connection}"), 1, "bob/a: the access token does not allow").await;
}
