//! The demo's workload: clients that replay an editing trace or make random edits to a shared form.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, ensure};
use crdt::sync::{DocId, Interest, Kind};
use crdt::{Doc, ReplicaId, Replicated, VersionVector};
use sync_daemon::{Peer, PeerConfig};
use uuid::Uuid;

use super::observe::{SharedRecord, lock};
use super::trace::Trace;

/// How many transactions a writer makes in one step.
const BATCH: usize = 64;
/// How many edits a writer may make that its daemon has not yet acknowledged as durable.
const MAX_UNACKED: usize = 4096;

/// How long a writer that is that far ahead waits for its daemon before it continues.
const ACK_TIMEOUT: Duration = Duration::from_secs(2);

/// A client that writes.
#[derive(Clone, Debug)]
pub(crate) struct Writer {
    peer: Peer,
    node: usize,
    record: SharedRecord,
}

impl Writer {
    pub(crate) async fn start(
        node: usize,
        address: String,
        docs: &[DocId],
        record: SharedRecord,
    ) -> anyhow::Result<Writer> {
        let interest = Interest { prefixes: Vec::new(), names: docs.to_vec() };
        let config = PeerConfig {
            dial_backoff_max: Duration::from_millis(200),
            ..PeerConfig::app(&format!("writer {}", node + 1), &address, interest)
        };
        Ok(Writer { peer: Peer::start(config).await?, node, record })
    }

    /// Makes some edits, each in a transaction; returns the resulting version.
    pub(crate) async fn edit(
        &self,
        doc: &DocId,
        edits: u64,
        edit: impl FnOnce(&mut Doc, u64) + Send + 'static,
    ) -> anyhow::Result<VersionVector> {
        let (record, node, id) = (self.record.clone(), self.node, doc.clone());
        let write = move |doc: &mut Doc, now| {
            edit(doc, now);
            let to = doc.version().get(doc.author());
            lock(&record).wrote(&id, doc.author(), to, node, edits);
        };
        Ok(self.peer.edit(doc, write).await?.version)
    }

    /// Sends edits made in a separate document.
    async fn send(&self, doc: &DocId, delta: crdt::Delta, edits: u64) -> anyhow::Result<()> {
        for span in &delta.spans {
            lock(&self.record).wrote(doc, span.replica, span.to, self.node, edits);
        }
        self.peer.apply(doc, Kind::DOC, delta).await?;
        Ok(())
    }

    /// Waits until everything this writer wrote is durable at its daemon.
    pub(crate) async fn flush(&self, doc: &DocId) -> anyhow::Result<()> {
        let own = self.peer.id();
        let written = self.peer.version(doc).await?.get(own);
        if written > 0 {
            self.peer.wait_durable(doc, &[(own, written)].into_iter().collect()).await?;
        }
        Ok(())
    }
}

/// Replays a trace, part by part.
pub(crate) enum Typist {
    /// One writer types everything.
    One { writer: Writer, done: usize, checkpoint: VersionVector, since_checkpoint: usize },
    /// One writer per author, with a document of its own that has seen exactly what the author had seen.
    Each { authors: Vec<Author>, done: usize, versions: Vec<VersionVector>, last: Vec<VersionVector> },
}

pub(crate) struct Author {
    writer: Writer,
    doc: Doc,
}

/// The replica that author `n` writes as. Replicas sort like the authors in the recording, since their order
/// decides where concurrent insertions at one position go.
fn author_id(session: u128, n: usize) -> ReplicaId {
    ReplicaId::from_u128((session & !0xffff) | n as u128)
}

impl Typist {
    pub(crate) fn new(trace: &Trace, writers: &[Writer]) -> anyhow::Result<Typist> {
        let first = writers.first().context("there are no writers")?.clone();
        if !trace.is_concurrent() {
            return Ok(Typist::One {
                writer: first,
                done: 0,
                checkpoint: VersionVector::new(),
                since_checkpoint: 0,
            });
        }
        ensure!(
            trace.start_content.is_empty(),
            "cannot replay a concurrent trace whose startContent is not empty"
        );
        let session = Uuid::now_v7().as_u128();
        let authors = (0..trace.agents()).zip(writers.iter().cycle());
        let authors: Vec<Author> = authors
            .map(|(n, writer)| Author { writer: writer.clone(), doc: Doc::new(author_id(session, n)) })
            .collect();
        let last = vec![VersionVector::new(); authors.len()];
        Ok(Typist::Each { authors, done: 0, versions: Vec::new(), last })
    }

    /// Types until `until` transactions of the trace are done, and returns how many are. These are fewer if
    /// what the next author had seen does not reach that author `within` this time.
    pub(crate) async fn replay(
        &mut self,
        trace: &Trace,
        id: &DocId,
        until: usize,
        within: Duration,
    ) -> anyhow::Result<usize> {
        match self {
            Typist::One { writer, done, checkpoint, since_checkpoint } => {
                if *done == 0 && !trace.start_content.is_empty() {
                    let start = trace.start_content.clone();
                    writer
                        .edit(id, 1, move |doc, now| {
                            doc.transact(now, |tx| tx.text("text").insert(0, &start))
                        })
                        .await?;
                }
                while *done < until {
                    let end = (*done + BATCH).min(until);
                    let batch: Vec<Vec<(usize, usize, String)>> = trace
                        .txns
                        .get(*done..end)
                        .unwrap_or_default()
                        .iter()
                        .map(|txn| txn.patches.clone())
                        .collect();
                    let type_in = move |doc: &mut Doc, now| {
                        batch
                            .iter()
                            .for_each(|patches| doc.transact(now, |tx| apply(&mut tx.text("text"), patches)));
                    };
                    let version = writer.edit(id, (end - *done) as u64, type_in).await?;
                    *since_checkpoint += end - *done;
                    *done = end;
                    if *since_checkpoint >= MAX_UNACKED {
                        // If its daemon is down, a writer continues all the same, as an app would.
                        let durable = writer.peer.wait_durable(id, checkpoint);
                        let _ = tokio::time::timeout(ACK_TIMEOUT, durable).await;
                        (*checkpoint, *since_checkpoint) = (version, 0);
                    }
                }
                Ok(*done)
            }
            Typist::Each { authors, done, versions, last } => {
                while *done < until {
                    let next = step(trace, id, authors, versions, last, *done..until, within).await?;
                    if next == *done {
                        break;
                    }
                    *done = next;
                }
                Ok(*done)
            }
        }
    }

    /// Waits until everything typed is durable.
    pub(crate) async fn flush(&self, id: &DocId) -> anyhow::Result<()> {
        match self {
            Typist::One { writer, .. } => writer.flush(id).await?,
            Typist::Each { authors, .. } => {
                for author in authors {
                    let own = author.doc.author();
                    let mine = [(own, author.doc.version().get(own))].into_iter().collect();
                    author.writer.peer.wait_durable(id, &mine).await?;
                }
            }
        }
        Ok(())
    }
}

/// Replays the first transactions of `range`, as far as one author made them; returns where the next author's
/// begin. That is the start if what the author had seen does not arrive `within` this time.
async fn step(
    trace: &Trace,
    id: &DocId,
    authors: &mut [Author],
    versions: &mut Vec<VersionVector>,
    last: &mut [VersionVector],
    Range { start: at, end }: Range<usize>,
    within: Duration,
) -> anyhow::Result<usize> {
    let agent = trace.txns.get(at).context("past the end of the trace")?.agent;
    let author = authors.get_mut(usize::from(agent)).context("unknown author")?;
    let before = author.doc.version().clone();
    let mut next = at;
    while let Some(txn) = trace.txns.get(next).filter(|txn| next < end && txn.agent == agent) {
        let seen = txn.parents.iter().filter_map(|parent| versions.get(*parent));
        let seen = seen.fold(VersionVector::new(), |all, version| all.merged(version));
        let mine = last.get_mut(usize::from(agent)).context("unknown author")?;
        ensure!(
            seen.covers(mine),
            "invalid trace: transaction {next} does not follow the earlier edits of its author {agent}"
        );
        if !author.doc.version().covers(&seen) {
            if next > at {
                break;
            }
            // What this author had seen of the others arrives over the network; nothing beyond that is
            // applied.
            match tokio::time::timeout(within, author.writer.peer.wait_covers(id, &seen)).await {
                Ok(arrived) => arrived?,
                Err(_) => break,
            }
            let (since, until) = (author.doc.version().clone(), seen.clone());
            let missing = author.writer.peer.read(id, move |doc| doc.delta_between(&since, &until)).await?;
            author.doc.apply(&missing.context("the writer has not loaded the document")?)?;
        }
        let now = sync_daemon::wall_clock_ms();
        author.doc.transact(now, |tx| apply(&mut tx.text("text"), &txn.patches));
        *mine = author.doc.version().clone();
        versions.push(mine.clone());
        next += 1;
        if next - at >= BATCH {
            break;
        }
    }
    let since = before.iter().filter(|(replica, _)| *replica == author.doc.author());
    let others = author.doc.version().iter().filter(|(replica, _)| *replica != author.doc.author());
    let since = since.chain(others).collect();
    let delta = author.doc.delta_since(&since);
    if !delta.is_empty() {
        author.writer.send(id, delta, (next - at) as u64).await?;
    }
    Ok(next)
}

fn apply(text: &mut crdt::doc::TextMut<'_>, patches: &[(usize, usize, String)]) {
    for (pos, deleted, inserted) in patches {
        text.replace(*pos..pos + deleted, inserted);
    }
}

/// Edits a form at a steady rate until stopped; returns what it added to the counter.
pub(crate) async fn fill_form(
    writer: Writer,
    id: DocId,
    per_second: f64,
    stop: tokio::sync::watch::Receiver<bool>,
    seed: u64,
) -> anyhow::Result<i64> {
    let mut rng = fastrand::Rng::with_seed(seed);
    let mut added = 0;
    let mut tick = tokio::time::interval(Duration::from_secs_f64(1.0 / per_second));
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);
    let node = writer.node;
    while !*stop.borrow() {
        tick.tick().await;
        let (kind, n, place) = (rng.u8(..7), rng.i64(-5..=9), rng.f64());
        if kind == 0 {
            added += n;
        }
        let edit = move |doc: &mut Doc, now| {
            doc.transact(now, |tx| match kind {
                0 => tx.counter("votes").add(n),
                1 => tx.set("tags").insert(n),
                2 => tx.set("tags").remove(n),
                // One text that all writers edit, at random positions.
                3 | 4 => {
                    let mut margin = tx.text("margin");
                    let pos = (place * (margin.len() + 1) as f64) as usize;
                    if n > -3 { margin.insert(pos, &format!("{n} ")) } else { margin.delete(pos..pos + 3) }
                }
                5 => tx.map("people").map(&format!("n{}", node + 1)).put("mood", n),
                _ if n > 0 => tx.map("people").flag("present").enable(),
                _ => tx.map("people").flag("present").disable(),
            });
        };
        writer.edit(&id, 1, edit).await?;
    }
    Ok(added)
}
