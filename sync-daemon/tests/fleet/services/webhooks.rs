//! One member sends a webhook, and another one takes over.

use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::servers::Fleet;
use crate::support::{Process, address, get, merge, until};

/// The `data` of each request that an endpoint has received.
#[derive(Clone, Default)]
struct Received(Arc<Mutex<Vec<Value>>>);

impl Received {
    /// Starts an endpoint, and returns its URL.
    async fn listen(&self) -> String {
        let (listener, received) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), self.clone());
        let url = format!("http://{}/", listener.local_addr().unwrap());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(received.clone().answer(BufReader::new(stream)));
            }
        });
        url
    }

    async fn answer(self, mut stream: BufReader<TcpStream>) -> std::io::Result<()> {
        let mut head = String::new();
        while stream.read_line(&mut head).await? > 2 {}
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        stream.read_exact(&mut body).await?;
        let event: Value = serde_json::from_slice(&body)?;
        self.0.lock().unwrap().push(event["data"].clone());
        stream.write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n").await
    }

    fn count(&self, doc: &str) -> usize {
        self.0.lock().unwrap().iter().filter(|data| data["doc"] == doc).count()
    }

    async fn wait_for(&self, doc: &str, content: Value) {
        let is_it = |data: &Value| data["doc"] == doc && data["content"] == content;
        until(&format!("{doc} is delivered"), async || self.0.lock().unwrap().iter().any(is_it)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_member_sends_a_webhook_through_a_kill_and_an_outage() {
    let Some(mut fleet) = Fleet::start() else { return };
    let (writer, received) = (fleet.member("writer").await, Received::default());
    let write = async |doc: &str, n: u32| {
        assert!(merge(address(&writer), doc, json!({"n": n})).await.ends_with("durable"))
    };
    write("existing", 1).await;
    let (store, bus, url) = (fleet.postgres.url(), fleet.redis.url(), received.listen().await);
    let flags =
        ["--store", &store, "--bus", &bus, "--webhook", &url, "--webhook-content", "--webhook-skip-existing"];
    let flags = [&flags[..], &["--webhook-debounce", "10ms"]].concat();
    let mut first = Process::run(&flags).await;
    write("early", 1).await;
    received.wait_for("early", json!({"n": 1})).await;

    let mut second = Process::run(&flags).await;
    for doc in ["a", "b", "last"] {
        write(doc, 1).await;
        received.wait_for(doc, json!({"n": 1})).await;
    }
    assert_eq!(["existing", "early", "a", "b"].map(|doc| received.count(doc)), [0, 1, 1, 1]);
    let has_no_backlog =
        |line: &str| line.starts_with("sync_daemon_webhook_backlog_documents") && line.ends_with(" 0");
    until("no backlog", async || get(first.address, "/metrics").await.text().lines().any(has_no_backlog))
        .await;

    first.kill();
    write("a", 2).await;
    received.wait_for("a", json!({"n": 2})).await;

    write("b", 2).await;
    fleet.postgres.crash().unwrap();
    until("not ready", async || get(second.address, "/readyz").await.status == 503).await;
    fleet.postgres.start().unwrap();
    received.wait_for("b", json!({"n": 2})).await;
    until("ready", async || get(address(&writer), "/readyz").await.status == 200).await;
    write("a", 3).await;
    received.wait_for("a", json!({"n": 3})).await;
    assert_eq!(received.count("existing"), 0);

    second.signal("TERM");
    assert_eq!(second.exit_code().await, Some(0));
    let expiry = "SELECT encode(substr(value, 9, 8), 'hex') FROM sync_records WHERE key LIKE '\\x04'::bytea || 'webhook/%'";
    assert_eq!(fleet.sql(expiry), "0".repeat(16), "the lease is released");
}
