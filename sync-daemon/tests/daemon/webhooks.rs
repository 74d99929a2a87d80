//! The settings of webhooks, and their tasks in an embedded peer. `tests/clients/webhooks.test.mjs` tests delivery.

use std::time::Duration;

use sync_daemon::webhook::Webhook;
use sync_daemon::{Peer, PeerConfig, PeerOptions, StartError};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::support::{daemon, pause, program, put, within};

const SECRET: &str = "whsec_YW4gZXhhbXBsZSwgbm90IGEgcmVhbCBzZWNyZXQ=";

fn options(url: &str) -> PeerOptions {
    let mut webhook = Webhook::new(url).unwrap();
    webhook.debounce = Duration::ZERO;
    let mut options = PeerOptions::default();
    options.webhooks.push(webhook);
    options
}

/// Accepts a request about `notes/a`, and does not answer it.
async fn request(endpoint: &TcpListener) -> TcpStream {
    let (mut socket, _) = within("a request", endpoint.accept()).await.unwrap();
    let mut bytes = Vec::new();
    while !bytes.ends_with(b"}}") {
        assert_ne!(socket.read_buf(&mut bytes).await.unwrap(), 0);
    }
    assert!(String::from_utf8(bytes).unwrap().contains(r#""doc":"notes/a""#));
    socket
}

#[tokio::test]
async fn a_webhook_needs_a_data_directory() {
    let started = Peer::start_with(PeerConfig::new("a"), options("http://127.0.0.1:1/")).await;
    assert!(matches!(started, Err(StartError::WebhookWithoutStore)));
}

#[tokio::test]
async fn an_unanswered_request_does_not_keep_a_peer_running_and_is_sent_again() {
    let (dir, endpoint) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let config = PeerConfig { data_dir: Some(dir.path().into()), ..daemon("a", &[]) };
    let options = options(&format!("http://{}/", endpoint.local_addr().unwrap()));
    let start = async || loop {
        match Peer::start_with(config.clone(), options.clone()).await {
            Err(StartError::InUse { .. }) => pause().await,
            started => break started.unwrap(),
        }
    };
    let peer = start().await;
    put(&peer, "x", 1).await;
    let _unanswered = request(&endpoint).await;
    drop(peer);

    let peer = within("the release of the store", start()).await;
    let mut unanswered = request(&endpoint).await;
    within("the shutdown", peer.shutdown()).await;
    assert_eq!(within("the end of the request", unanswered.read(&mut [0])).await.unwrap_or(0), 0);

    let peer = start().await;
    request(&endpoint).await.write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await.unwrap();
    assert!(peer.is_alive().await);
    peer.shutdown().await;
}

#[test]
fn settings_are_checked_without_showing_secrets() {
    let dir = tempfile::tempdir().unwrap();
    for (name, content) in [
        ("windows", format!("\u{feff}# new\r\n {SECRET} \r\n\r\n{}\r\n", SECRET[6..].trim_end_matches('='))),
        ("short", format!("{SECRET}\nwhsec_hunter22\n")),
        ("empty", "\n".to_owned()),
    ] {
        std::fs::write(dir.path().join(name), content).unwrap();
    }
    for (args, code, expected) in [
        (&["--check-config", "--webhook-secret-file", "windows"][..], 0, "the configuration is valid"),
        (&["--print-config", "--webhook-secret", SECRET], 0, "# webhook-secret is set"),
        (&["--check-config", "--webhook-secret-file", "short"], 1, "short: line 2: expected whsec_"),
        (&["--check-config", "--webhook-secret-file", "empty"], 1, "contains no secret"),
        (&["--check-config", "--webhook-secret", "hunter2"], 2, "--webhook-secret: expected whsec_"),
        (&["--check-config", "--webhook", "ftp://127.0.0.1/?q=hunter2"], 2, "--webhook: expected a URL"),
        (&["--check-config", "--in-memory"], 2, "cannot be used with '--in-memory'"),
    ] {
        let run =
            program(&["run", "--data-dir", "data", "--webhook", "http://ada:hunter2@127.0.0.1:1/?q=hunter2"]);
        let finished = run.args(args).in_dir(&dir).run_blocking();
        finished.says(code, expected);
        let text = finished.text();
        assert!(!text.contains("hunter2") && !text.contains(&SECRET[6..20]), "{args:?}: {text}");
    }
}
