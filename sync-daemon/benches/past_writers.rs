//! Compares daily work in a document with 10 past writers and in one with 100,000.
//!
//! Two apps and a daemon, each with a store, run in this process and are linked over loopback.

use std::error::Error;
use std::path::Path;
use std::time::{Duration, Instant};

use crdt::sync::{DocId, Interest, Kind};
use crdt::{Doc, ReplicaId, Replicated, VersionVector};
use sync_daemon::{Peer, PeerConfig};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const WRITERS: [u128; 2] = [10, 100_000];
const ROUNDS: usize = 9;
const KEYSTROKES: u32 = 1_000;

/// A daemon and two apps that share one document.
struct Setup {
    dir: tempfile::TempDir,
    doc: DocId,
    url: String,
    _daemon: Peer,
    writer: Peer,
    reader: Peer,
}

async fn start_app(dir: &Path, url: &str, doc: &DocId) -> Result<Peer> {
    let config = PeerConfig::app("app", url, Interest::one(doc.clone()));
    let app = Peer::start(PeerConfig { data_dir: Some(dir.to_owned()), ..config }).await?;
    app.wait_synced(doc).await?;
    Ok(app)
}

/// Both documents have the same text, of which each writer has typed an equal part.
fn aged(writers: u128) -> Doc {
    let mut doc = Doc::new(ReplicaId::MIN);
    let part = "x".repeat((WRITERS[1] / writers) as usize);
    for writer in 1..=writers {
        doc.set_author(ReplicaId::from_u128(writer.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835)));
        doc.transact(0, |tx| {
            let mut body = tx.text("body");
            body.insert(body.len(), &part);
        });
    }
    doc
}

impl Setup {
    async fn new(writers: u128) -> Result<Setup> {
        let (dir, doc): (_, DocId) = (tempfile::tempdir()?, "notes/aged".parse()?);
        let (listen, data_dir) = (Some(([127, 0, 0, 1], 0).into()), Some(dir.path().join("daemon")));
        let daemon = Peer::start(PeerConfig { listen, data_dir, ..PeerConfig::new("daemon") }).await?;
        let url = format!("ws://{}", daemon.local_addr().ok_or("the daemon is not listening")?);
        daemon.apply(&doc, Kind::DOC, aged(writers).delta_since(&VersionVector::new())).await?;
        let writer = start_app(&dir.path().join("writer"), &url, &doc).await?;
        let reader = start_app(&dir.path().join("reader"), &url, &doc).await?;
        Ok(Setup { dir, doc, url, _daemon: daemon, writer, reader })
    }

    /// The mean time of a keystroke. With `wait`, each must reach the other app before the next is typed.
    async fn keystroke(&self, wait: bool) -> Result<Duration> {
        let start = Instant::now();
        for left in (0..KEYSTROKES).rev() {
            let written = self.writer.transact(&self.doc, |tx| tx.text("body").insert(50_000, "y")).await?;
            if wait || left == 0 {
                self.reader.wait_covers(&self.doc, &written.version).await?;
            }
        }
        Ok(start.elapsed() / KEYSTROKES)
    }

    /// The length of a token, and the traffic when the writer restarts, until it is in sync and acknowledged.
    async fn token_and_restart(self, missed_edit: bool) -> Result<(Setup, usize, u64)> {
        let written = self.writer.transact(&self.doc, |tx| tx.put("n", 1)).await?;
        self.writer.wait_durable(&self.doc, &written.version).await?;
        self.writer.shutdown().await;
        let mut version = written.version.clone();
        if missed_edit {
            self.reader.wait_covers(&self.doc, &version).await?;
            version = self.reader.transact(&self.doc, |tx| tx.put("n", 2)).await?.version;
            self.reader.wait_durable(&self.doc, &version).await?;
        }
        let writer = start_app(&self.dir.path().join("writer"), &self.url, &self.doc).await?;
        writer.wait_durable(&self.doc, &version).await?;
        let links = writer.status().await?.links;
        let bytes = links.iter().map(|link| link.traffic.bytes_in + link.traffic.bytes_out).sum();
        Ok((Setup { writer, ..self }, written.token().to_string().len(), bytes))
    }
}

#[tokio::main]
async fn main() -> Result<()> {
    let setups = [Setup::new(WRITERS[0]).await?, Setup::new(WRITERS[1]).await?];
    for (wait, name) in [(false, "keystroke"), (true, "keystroke to the other app")] {
        let mut times = [Vec::new(), Vec::new()];
        for _ in 0..ROUNDS {
            for (setup, times) in setups.iter().zip(&mut times) {
                times.push(setup.keystroke(wait).await?);
            }
        }
        let [few, many] = times.map(|mut times| {
            times.sort();
            times[ROUNDS / 2]
        });
        println!("{name}: {few:.1?} and {many:.1?}, a ratio of {:.2}", many.div_duration_f64(few));
    }
    for (setup, writers) in setups.into_iter().zip(WRITERS) {
        let (setup, token, up_to_date) = setup.token_and_restart(false).await?;
        let (_, _, behind) = setup.token_and_restart(true).await?;
        println!(
            "{writers} writers: token {token} bytes; restart {up_to_date} bytes, {behind} after a missed edit"
        );
    }
    Ok(())
}
