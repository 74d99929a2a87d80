//! The soak test's workload: one client per daemon, which has no storage and restarts every few seconds.

use std::time::{Duration, Instant};

use crdt::Replicated;
use crdt::sync::{DocId, Interest, OpenError};
use sync_daemon::{Event, Peer, PeerConfig, PeerError};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::ledger::SharedLedger;

/// The maximum length of texts.
const MAX_TEXT_LEN: usize = 200;
/// How often all writers switch to new documents, as people do. The memory of the old ones must be released.
const ROTATION_INTERVAL: Duration = Duration::from_secs(60);
/// The number of folders with documents that any writer may create and delete at any moment.
const FOLDERS: usize = 100;
const SHORT_LIVED: usize = 20;
const TEN_YEARS: i64 = 315_360_000_000;

/// All writers.
#[derive(Debug)]
pub(super) struct Load {
    stop: watch::Sender<bool>,
    writers: Vec<JoinHandle<anyhow::Result<()>>>,
    ledger: SharedLedger,
}

/// One writer for each daemon.
pub(super) fn start(
    addresses: &[String],
    docs: usize,
    rate: f64,
    seed: u64,
    clocks: bool,
    ledger: &SharedLedger,
) -> Load {
    let ((stop, _), started) = (watch::channel(false), Instant::now());
    let writer = |(n, address): (usize, &String)| {
        let rng = fastrand::Rng::with_seed(seed.wrapping_mul(1_000).wrapping_add(n as u64));
        let ledger = ledger.clone();
        let clock_offset_ms = if clocks { [0, TEN_YEARS, -TEN_YEARS][n % 3] } else { 0 };
        let writer = Writer {
            n,
            address: address.clone(),
            docs,
            rate,
            rng,
            clock_offset_ms,
            ledger,
            started,
            next: 0,
        };
        tokio::spawn(writer.run(stop.subscribe()))
    };
    Load { writers: addresses.iter().enumerate().map(writer).collect(), stop, ledger: ledger.clone() }
}

impl Load {
    /// Stops the writers; returns how many edits they made.
    pub(super) async fn stop(self) -> anyhow::Result<u64> {
        self.stop.send_replace(true);
        for writer in self.writers {
            writer.await??;
        }
        Ok(self.ledger.counts().0)
    }
}

struct Writer {
    n: usize,
    address: String,
    docs: usize,
    rate: f64,
    rng: fastrand::Rng,
    /// How far its clock is ahead, in milliseconds.
    clock_offset_ms: i64,
    ledger: SharedLedger,
    started: Instant,
    /// What it puts into its slot next; never reset.
    next: i64,
}

impl Writer {
    async fn run(mut self, stop: watch::Receiver<bool>) -> anyhow::Result<()> {
        while !*stop.borrow() {
            let until = Instant::now() + Duration::from_millis(self.rng.u64(2_000..20_000));
            self.run_client(until, &stop).await?;
        }
        Ok(())
    }

    /// Runs a client once, with nothing stored; it forgets everything at the end.
    async fn run_client(&mut self, until: Instant, stop: &watch::Receiver<bool>) -> anyhow::Result<()> {
        let prefix = format!("soak/{}/", self.started.elapsed().as_secs() / ROTATION_INTERVAL.as_secs());
        let folder = format!("soak/short-lived/{}/", self.rng.usize(..FOLDERS));
        let interest = Interest { prefixes: vec![prefix.clone(), folder.clone()], names: Vec::new() };
        let config = PeerConfig {
            dial_backoff_max: Duration::from_millis(300),
            max_drift: Duration::MAX, // edits with any timestamp must get through
            ..PeerConfig::app(&format!("writer {}", self.n + 1), &self.address, interest)
        };
        let peer = Peer::start(config).await?;
        self.ledger.writer_started();
        let (ledger, n, author, mut events) = (self.ledger.clone(), self.n, peer.id(), peer.events());
        let listener = tokio::spawn(async move {
            loop {
                match events.recv().await {
                    Ok(Event::Acked { doc, version, .. }) => {
                        ledger.acked(&doc, n, author, version.get(author))
                    }
                    Ok(_) | Err(tokio::sync::broadcast::error::RecvError::Lagged(_)) => {}
                    Err(tokio::sync::broadcast::error::RecvError::Closed) => return,
                }
            }
        });
        let mut tick = tokio::time::interval(Duration::from_secs_f64(1.0 / self.rate.max(0.01)));
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        while Instant::now() < until && !*stop.borrow() {
            tick.tick().await;
            if self.rng.u8(..16) == 0 {
                self.edit_or_delete(&peer, &folder).await?;
            } else {
                self.edit(&peer, &prefix).await?;
            }
        }
        peer.shutdown().await;
        listener.abort();
        Ok(())
    }

    /// Edits a document that others may delete, or deletes it.
    async fn edit_or_delete(&mut self, peer: &Peer, folder: &str) -> anyhow::Result<()> {
        let doc: DocId = format!("{folder}{}", self.rng.usize(..SHORT_LIVED)).parse()?;
        if self.rng.u8(..3) == 0 {
            let deleted = peer.delete(&doc).await?;
            deleted.iter().for_each(|version| self.ledger.deleted(&doc, peer.id(), version.get(peer.id())));
            return Ok(());
        }
        match peer.edit(&doc, |doc, now| doc.transact(now, |tx| tx.counter("votes").add(1))).await {
            Ok(_) | Err(PeerError::Open(OpenError::Deleted)) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Makes a transaction with several parts.
    async fn edit(&mut self, peer: &Peer, prefix: &str) -> anyhow::Result<()> {
        let doc: DocId = format!("{prefix}{}", self.rng.usize(..self.docs.max(1))).parse()?;
        self.next += 1;
        let (slot, vote, n) = (self.next, self.rng.i64(0..5), self.n);
        let (kind, tag, place) = (self.rng.u8(..10), self.rng.i64(0..16), self.rng.f64());
        let (ledger, id, clock_offset_ms) = (self.ledger.clone(), doc.clone(), self.clock_offset_ms);
        let edit = move |doc: &mut crdt::Doc, now: u64| {
            doc.transact(now.saturating_add_signed(clock_offset_ms), |tx| {
                tx.map("slots").put(&format!("w{n}"), slot);
                tx.counter("votes").add(vote);
                match kind {
                    0 => tx.set("tags").insert(tag),
                    1 => tx.set("tags").remove(tag),
                    2 => {
                        let mut text = tx.text("margin");
                        let len = text.len();
                        if len > MAX_TEXT_LEN {
                            text.delete(0..len / 2)
                        } else {
                            text.insert((place * (len + 1) as f64) as usize, "word ")
                        }
                    }
                    _ => {}
                }
            });
            ledger.wrote(&id, n, doc.author(), doc.version().get(doc.author()), slot, vote);
        };
        peer.edit(&doc, edit).await?.into_value();
        Ok(())
    }
}
