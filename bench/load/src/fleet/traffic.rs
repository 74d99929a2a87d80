//! [`Traffic`]: Hocuspocus clients that edit and read many documents, each client on a connection of its own.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Context;
use futures_util::{SinkExt, StreamExt, TryStreamExt, stream};
use hdrhistogram::Histogram;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio_tungstenite::tungstenite::Message;

use crate::link::Ws;
use crate::server::Server;
use crate::yjs;

/// How many documents are opened at the same time.
const OPENING_AT_ONCE: usize = 32;
/// How long the last edits of a run may take to arrive.
const DRAIN_WITHIN: Duration = Duration::from_secs(30);

/// When the writers edit.
#[derive(Clone, Copy, Debug)]
pub enum Load {
    /// This many edits per second in total, to one document after the other.
    Rate(u64),
    /// Each writer has this many edits in flight, and sends another for each that has reached all its readers.
    Window(usize),
}

/// The result of a run. An edit counts when it has reached the last of its readers.
#[derive(Debug)]
pub struct Delivered {
    /// The time from the start to the last delivery.
    elapsed: Duration,
    /// For each edit, the microseconds since it was due.
    latencies: Histogram<u64>,
}

impl Delivered {
    fn new() -> anyhow::Result<Self> {
        Ok(Delivered { elapsed: Duration::ZERO, latencies: Histogram::new(3)? })
    }

    pub fn edits(&self) -> u64 {
        self.latencies.len()
    }

    pub fn per_second(&self) -> f64 {
        self.edits() as f64 / self.elapsed.as_secs_f64()
    }

    pub fn latency_ms(&self, quantile: f64) -> f64 {
        self.latencies.value_at_quantile(quantile) as f64 / 1e3
    }
}

/// Dropping it closes the connections.
pub struct Traffic {
    docs: Vec<Arc<Doc>>,
    run: Arc<Mutex<Run>>,
    /// A client ends only with an error.
    clients: JoinSet<anyhow::Result<()>>,
}

/// The present run.
struct Run {
    start: Instant,
    /// Until this time, each delivery makes another edit due.
    refill_until: Instant,
    delivered: Delivered,
}

struct Doc {
    name: String,
    progress: Mutex<Progress>,
    /// Wakes the writer.
    has_due: Notify,
}

struct Progress {
    /// When each edit was due.
    due: Vec<Instant>,
    /// How many edits each reader has.
    read: Vec<usize>,
}

impl Traffic {
    /// Connects the clients. Each group has the servers of one document: the writer's, and then those of the readers.
    pub async fn connect(groups: &[Vec<&Server>]) -> anyhow::Result<Self> {
        let open_group = async |(number, group): (usize, &Vec<&Server>)| {
            let mut sockets = Vec::new();
            for server in group {
                sockets.push(yjs::connect_to(server.kind, server.address, number).await?.0);
            }
            anyhow::Ok(sockets)
        };
        let opening = stream::iter(groups.iter().enumerate()).map(open_group).buffered(OPENING_AT_ONCE);
        let mut opening = std::pin::pin!(opening);
        let run = Run { start: Instant::now(), refill_until: Instant::now(), delivered: Delivered::new()? };
        let mut traffic =
            Traffic { docs: Vec::new(), run: Arc::new(Mutex::new(run)), clients: JoinSet::new() };
        while let Some(sockets) = opening.try_next().await? {
            traffic.add(sockets)?;
        }
        Ok(traffic)
    }

    fn add(&mut self, sockets: Vec<Ws>) -> anyhow::Result<()> {
        let mut sockets = sockets.into_iter();
        let writer = sockets.next().context("a document needs a writer")?;
        let progress = Mutex::new(Progress { due: Vec::new(), read: vec![0; sockets.len()] });
        let doc = Arc::new(Doc { name: self.docs.len().to_string(), progress, has_due: Notify::new() });
        self.clients.spawn(write(writer, Arc::clone(&doc)));
        for (reader, socket) in sockets.enumerate() {
            self.clients.spawn(read(socket, Arc::clone(&doc), reader, Arc::clone(&self.run)));
        }
        self.docs.push(doc);
        Ok(())
    }

    /// Edits for some time, and waits until every reader has every edit.
    pub async fn run(&mut self, load: Load, duration: Duration) -> anyhow::Result<Delivered> {
        let start = Instant::now();
        let refill_until = if let Load::Window(_) = load { start + duration } else { start };
        *lock(&self.run) = Run { start, refill_until, delivered: Delivered::new()? };
        match load {
            Load::Rate(rate) => {
                let docs = self.docs.clone();
                tokio::task::spawn_blocking(move || pace(&docs, start, rate, duration)).await?;
            }
            Load::Window(edits) => {
                self.docs.iter().for_each(|doc| doc.make_due(&mut lock(&doc.progress), edits, start));
                tokio::time::sleep(duration).await;
            }
        }
        self.drain().await?;
        Ok(std::mem::replace(&mut lock(&self.run).delivered, Delivered::new()?))
    }

    async fn drain(&mut self) -> anyhow::Result<()> {
        let deadline = Instant::now() + DRAIN_WITHIN;
        loop {
            if let Some(ended) = self.clients.try_join_next() {
                ended??;
            }
            let missing: usize = self.docs.iter().map(|doc| lock(&doc.progress).in_flight()).sum();
            if missing == 0 {
                return Ok(());
            }
            anyhow::ensure!(
                Instant::now() < deadline,
                "{missing} edits have not arrived within {DRAIN_WITHIN:?}"
            );
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Closes the connections, and returns the number of edits to each document in all runs.
    pub fn finish(self) -> Vec<u64> {
        self.docs.iter().map(|doc| lock(&doc.progress).due.len() as u64).collect()
    }
}

impl Doc {
    fn make_due(&self, progress: &mut Progress, edits: usize, at: Instant) {
        progress.due.extend(std::iter::repeat_n(at, edits));
        self.has_due.notify_one();
    }

    /// Records that a reader has the first `edits` edits.
    fn reach(&self, reader: usize, edits: usize, run: &Mutex<Run>) -> anyhow::Result<()> {
        let (now, mut progress) = (Instant::now(), lock(&self.progress));
        anyhow::ensure!(edits <= progress.due.len(), "a reader has edits that were never sent");
        let before = progress.delivered();
        progress.read[reader] = progress.read[reader].max(edits);
        let delivered = before..progress.delivered();
        if delivered.is_empty() {
            return Ok(());
        }
        let mut run = lock(run);
        run.delivered.elapsed = run.delivered.elapsed.max(now - run.start);
        for due in &progress.due[delivered.clone()] {
            run.delivered.latencies.record((now - *due).as_micros() as u64)?;
        }
        if now < run.refill_until {
            self.make_due(&mut progress, delivered.len(), now);
        }
        Ok(())
    }
}

impl Progress {
    fn delivered(&self) -> usize {
        self.read.iter().copied().min().unwrap_or_default()
    }

    fn in_flight(&self) -> usize {
        self.due.len() - self.delivered()
    }
}

/// Opens the documents from 0 to `docs`, and returns each connection with the number of edits in its document.
pub async fn open_all(server: &Server, docs: usize) -> anyhow::Result<Vec<(Ws, u64)>> {
    let open = |doc| yjs::connect_to(server.kind, server.address, doc);
    stream::iter(0..docs).map(open).buffered(OPENING_AT_ONCE).try_collect().await
}

/// Makes edits due at a fixed rate. It blocks, because the timers of the runtime have a resolution of a millisecond.
fn pace(docs: &[Arc<Doc>], start: Instant, rate: u64, duration: Duration) {
    let edits = (rate as f64 * duration.as_secs_f64()) as u64;
    for (edit, doc) in (0..edits).zip(docs.iter().cycle()) {
        let due = start + Duration::from_secs_f64(edit as f64 / rate as f64);
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        doc.make_due(&mut lock(&doc.progress), 1, due);
    }
}

/// Sends each edit in a message of its own when it is due, and discards what the server sends.
async fn write(mut socket: Ws, doc: Arc<Doc>) -> anyhow::Result<()> {
    let mut sent = 0;
    loop {
        tokio::select! {
            () = doc.has_due.notified() => {
                let due = lock(&doc.progress).due.len() as u64;
                for edit in std::mem::replace(&mut sent, due)..due {
                    socket.feed(Message::Binary(yjs::edit(Some(&doc.name), edit))).await?;
                }
                socket.flush().await?;
            }
            message = socket.next() => drop(message.context("the server disconnected a writer")??),
        }
    }
}

async fn read(mut socket: Ws, doc: Arc<Doc>, reader: usize, run: Arc<Mutex<Run>>) -> anyhow::Result<()> {
    loop {
        let message = socket.next().await.context("the server disconnected a reader")??;
        if let Message::Binary(bytes) = message
            && let Some((_, edits)) = yjs::reaches(&bytes, true)?
        {
            doc.reach(reader, edits as usize, &run)?;
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
