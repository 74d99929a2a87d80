//! Servers, daemons and requests for the tests.

use std::io::Write;
use std::net::SocketAddr;
use std::process::Stdio;
use std::time::Duration;

use bytes::Bytes;
use crdt::sync::{DocId, Interest};
use hyper::HeaderMap;
use serde_json::Value;
use sync_daemon::fleet::local::{self, Postgres, Redis};
use sync_daemon::{Peer, PeerConfig, PeerOptions, free_address, http};
use tokio::process::{Child, Command};

/// How long a test waits before it fails.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
pub(crate) const JSON: &str = "content-type: application/json";

/// Whether the servers are installed. If not, this says that the test is left out.
pub(crate) fn has_servers() -> bool {
    let Some(missing) = local::missing() else { return true };
    assert!(std::env::var_os("SYNC_REQUIRE_FLEET").is_none(), "{missing}");
    // The test harness would hide the output of `eprintln!`.
    let test = std::thread::current().name().unwrap_or_default().to_owned();
    std::io::stderr().write_all(format!("left out {test}: {missing}\n").as_bytes()).unwrap();
    false
}

/// A database and a bus.
pub(crate) struct Fleet {
    pub(crate) postgres: Postgres,
    pub(crate) redis: Redis,
}

impl Fleet {
    /// `None` if the servers are not installed.
    pub(crate) fn start() -> Option<Fleet> {
        has_servers().then(|| Fleet { postgres: Postgres::new().unwrap(), redis: Redis::new().unwrap() })
    }

    pub(crate) fn options(&self) -> PeerOptions {
        let mut options = PeerOptions::default();
        options.store = Some(self.postgres.url().parse().unwrap());
        options.bus = Some(self.redis.url().parse().unwrap());
        options
    }

    /// A member in this process.
    pub(crate) async fn member(&self, name: &str) -> Peer {
        Peer::start_with(daemon(name), self.options()).await.unwrap()
    }

    pub(crate) fn sql(&self, statements: &str) -> String {
        self.postgres.sql(statements).unwrap()
    }
}

/// A daemon that listens on loopback.
pub(crate) fn daemon(name: &str) -> PeerConfig {
    let dial_backoff_max = Duration::from_millis(200);
    PeerConfig { listen: Some("127.0.0.1:0".parse().unwrap()), dial_backoff_max, ..PeerConfig::new(name) }
}

/// An app that wants these documents of a daemon.
pub(crate) async fn app(to: SocketAddr, interest: Interest) -> Peer {
    let config = PeerConfig::app("app", &format!("ws://{to}"), interest);
    Peer::start(PeerConfig { dial_backoff_max: Duration::from_millis(200), ..config }).await.unwrap()
}

pub(crate) fn address(peer: &Peer) -> SocketAddr {
    peer.local_addr().unwrap()
}

pub(crate) fn id(name: &str) -> DocId {
    name.parse().unwrap()
}

pub(crate) async fn within<T>(what: &str, future: impl Future<Output = T>) -> T {
    tokio::time::timeout(PATIENCE, future).await.unwrap_or_else(|_| panic!("timed out: {what}"))
}

/// Waits until a condition holds.
pub(crate) async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let wait = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(25)).await;
        }
    };
    within(what, wait).await;
}

/// `sync-daemon run` as a process, which is killed when this is dropped.
pub(crate) struct Process {
    pub(crate) child: Child,
    pub(crate) address: SocketAddr,
}

impl Process {
    /// Waits until the daemon answers requests.
    pub(crate) async fn run(flags: &[&str]) -> Process {
        let address = free_address().unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_sync-daemon"));
        command.args(["run", "--listen", &address.to_string()]).args(flags);
        let child = command.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true).spawn().unwrap();
        eventually("the daemon starts", async || try_send(address, "GET /healthz", &[], "").await.is_ok())
            .await;
        Process { child, address }
    }

    /// Sends a signal such as `STOP`.
    pub(crate) fn signal(&self, name: &str) {
        let pid = self.child.id().unwrap().to_string();
        assert!(std::process::Command::new("kill").args(["-s", name, &pid]).status().unwrap().success());
    }
}

#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
}

impl Reply {
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    pub(crate) fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|_| panic!("{}: {}", self.status, self.text()))
    }

    /// The status, and the outcome of a write or the code of a problem.
    pub(crate) fn summary(&self) -> String {
        let field = &self.json()[if self.status < 400 { "outcome" } else { "code" }];
        format!("{} {}", self.status, field.as_str().unwrap_or(self.text()))
    }
}

/// Sends a request such as `PUT notes/a`. A path that does not start with a slash is that of a document.
pub(crate) async fn try_send(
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

pub(crate) async fn send(to: SocketAddr, line: &str, headers: &[&str], body: impl AsRef<[u8]>) -> Reply {
    try_send(to, line, headers, body).await.unwrap()
}

pub(crate) async fn get(to: SocketAddr, path: &str) -> Reply {
    send(to, &format!("GET {path}"), &[], "").await
}

/// Merges an object into a document, which is created if necessary, and returns the summary of the reply.
pub(crate) async fn merge(to: SocketAddr, path: &str, patch: Value) -> String {
    let patched = send(
        to,
        &format!("PATCH {path}"),
        &["content-type: application/merge-patch+json"],
        patch.to_string(),
    )
    .await;
    if patched.status == 404 {
        send(to, &format!("PUT {path}"), &[JSON], patch.to_string()).await
    } else {
        patched
    }
    .summary()
}

/// Waits until a daemon shows this content.
pub(crate) async fn shows(to: SocketAddr, doc: &str, content: Value) {
    let is_shown = async || {
        let reply = get(to, doc).await;
        reply.status == 200 && reply.json() == content
    };
    eventually(&format!("{doc} is {content} at {to}"), is_shown).await;
}
