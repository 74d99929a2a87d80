//! Edits that must become durable while the deltas of a large document are joined.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::Context;
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Kind as DocKind, Output};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::link::{Client, Link};
use crate::report::Row;
use crate::run::run;
use crate::server::Kind;
use crate::works::{Bench, until_durable};

/// A document is compacted when it has more deltas than this, see `docs/internals/store.md`.
const DELTAS: usize = 512;
/// The size of each one: 30 MB in total.
const DELTA_BYTES: usize = 60_000;
/// How often the progress of compaction is checked.
const LOOK_EVERY: Duration = Duration::from_millis(5);

impl Bench {
    /// Like [`Bench::durable`], while the deltas of a large document are joined. Only edits made during that time count.
    pub async fn compacted(&self, docs: u64, rate: u64) -> anyhow::Result<Row> {
        // Enough memory for the document, to measure compaction and not reloading.
        let (server, _dir) = self.with(&[("SYNC_CACHE_MB", "4096")]).start(Kind::Daemon, &[]).await?;
        let address = server.address;
        let mut large = Large::connect(address).await?;
        for _ in 0..DELTAS {
            large.write(DELTA_BYTES).await?;
        }
        let compacting = tokio::spawn(async move {
            // The other clients are busy by then.
            tokio::time::sleep(Duration::from_millis(500)).await;
            large.write(1).await?;
            joined(address).await
        });
        let outcome = run(self.until_durable(docs, rate), &server, &[]).await?;
        let (from, to, [before, after]) = compacting.await??;
        let row = until_durable(&outcome, |due| (from..to).contains(&due))?;
        let took = (to - from).as_secs_f64() * 1e3;
        let note = format!("{}; {before} bytes became {after} in {took:.0} ms", row.note);
        Ok(Row { note, ..row })
    }
}

/// The writer of the large document.
struct Large {
    doc: DocId,
    link: Link<AnyDoc>,
}

impl Large {
    async fn connect(address: SocketAddr) -> anyhow::Result<Self> {
        // From an address that no other client uses.
        let link = Link::connect(Client::of(&[]), address, 60_000).await?;
        Ok(Large { doc: "large/a".parse()?, link })
    }

    /// Types this much at the end, and waits until the daemon has it on disk; edits that wait together would become one delta.
    async fn write(&mut self, bytes: usize) -> anyhow::Result<()> {
        let Large { doc, link } = self;
        let now = link.now();
        let node = link.client.node(doc).context("no lane")?;
        node.edit(now, doc, DocKind::DOC, |doc| {
            let Some(doc) = doc.as_doc_mut() else { return };
            doc.transact(0, |tx| {
                let mut text = tx.text("t");
                text.insert(text.len(), &"x".repeat(bytes));
            });
        })?;
        let all = node.version(doc).context("no document")?.clone();
        link.flush().await?;
        link.until(|output| matches!(output, Output::Acked { version, .. } if version.covers(&all))).await
    }
}

/// Waits until the daemon has joined the deltas of a document. Returns when that began and ended, and the size of the deltas
/// before and after.
async fn joined(address: SocketAddr) -> anyhow::Result<(Instant, Instant, [u64; 2])> {
    let mut from = None;
    loop {
        let status = status(address).await?;
        let number = |name| compaction(&status, name).context("a status without compaction");
        let done = number("done")?;
        if number("waiting")? + done > 0 {
            from = from.or(Some(Instant::now()));
        }
        if let Some(from) = from.filter(|_| done > 0) {
            return Ok((from, Instant::now(), [number("bytes_before")?, number("bytes_after")?]));
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// The daemon's status, as JSON.
async fn status(address: SocketAddr) -> anyhow::Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    let request = format!("GET /v1/status HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    Ok(answer)
}

/// A number from the field `compaction`.
fn compaction(status: &str, name: &str) -> Option<u64> {
    let (_, field) = status.split_once("\"compaction\":{")?;
    let (_, number) = field.split_once(&format!("\"{name}\":"))?;
    number.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}
