//! Tests the store on a simulated disk that loses power ([`Disk`]) at any operation, including those that create the files.
//!
//! `CRASHES=1000000 SEED=1 cargo test --release -p sync-daemon --lib crash -- --nocapture` runs many power cuts.

#![allow(clippy::unwrap_used, clippy::panic)] // This is test code, even when another test runs it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use crdt::doc::AnyDoc;
use crdt::sync::Document;
use crdt::{Dot, ReplicaId, Replicated};

use super::follower::Follower;
use super::sim_disk::Disk;
use crate::embedded::checkpoint::Job;
use crate::embedded::side::SideSnapshot;
use crate::embedded::*;
use crate::feed::FeedError;
use crate::storage::{SideRecord, SideWrite, Space};

/// Documents grow, so a disk is replaced by an empty one after so many power cuts.
const CUTS_OF_A_DISK: u64 = 10;

fn named(n: usize) -> DocId {
    ["a", "in/b", "in/c"][n].parse().unwrap()
}

/// For each document, what was reported durable, and everything ever written.
#[derive(Default)]
struct Ledger {
    durable: BTreeMap<DocId, VersionVector>,
    written: BTreeMap<DocId, VersionVector>,
    deletions: BTreeMap<DocId, Dot>,
    /// Commits made while the tables were being written.
    meanwhile: u64,
    /// A reader of the change feed, which keeps its cursor across the crashes.
    follower: Follower,
    /// The edits that had a batch of side records queued ahead of them. A batch is known by its position here.
    keyed: Vec<(DocId, Dot)>,
}

/// The two side records of a batch: its number, and as many copies of it as sometimes need a chunk.
fn batch(doc: &DocId, number: usize) -> [SideRecord; 2] {
    let value = (number as u64).to_le_bytes();
    let copies = value.repeat(if number.is_multiple_of(8) { 300 } else { 1 });
    [(format!("{doc} number").into(), value.to_vec()), (format!("{doc} copies").into(), copies)]
}

impl Ledger {
    /// After a crash, everything durable must be there, nothing that nobody wrote, and no half transaction.
    fn check(&self, loaded: &[(DocId, AnyDoc)], quarantined: &[(String, String)], story: &str) {
        assert!(quarantined.is_empty(), "{story}: {quarantined:?}");
        let docs: BTreeMap<_, _> = loaded.iter().map(|(id, doc)| (id.clone(), doc)).collect();
        for (id, durable) in &self.durable {
            let version = docs.get(id).map(|doc| doc.version().clone()).unwrap_or_default();
            assert!(
                version.covers(durable),
                "{story}: {id} was durable at {durable:?}, but is at {version:?}"
            );
        }
        for (id, doc) in docs {
            let written = self.written.get(&id).cloned().unwrap_or_default();
            assert!(written.covers(doc.version()), "{story}: {id} has edits that nobody made");
            let Some(shown) = doc.as_doc() else { continue };
            let deletion = self.deletions.get(&id).filter(|deletion| doc.version().contains(**deletion));
            assert_eq!(deletion, None, "{story}: {id} was deleted");
            let value: serde_json::Value = serde_json::from_str(&shown.value().to_string()).unwrap();
            assert_eq!(value["left"], value["right"], "{story}: half a transaction in {id}");
        }
    }

    /// After a crash, each edit that is there has its side records or later ones, and no batch is there in part.
    fn check_side(&self, docs: &[(DocId, AnyDoc)], store: &Checkpointer, story: &str) -> Result<(), Error> {
        let side = SideSnapshot::take(&store.shared, &store.state, Space::Idempotency.key(b""))?;
        for (id, doc) in docs {
            let [(number, _), (copies, _)] = batch(id, 0);
            let stored =
                side.get(&number)?.map(|bytes| u64::from_le_bytes(bytes.try_into().unwrap()) as usize);
            let needed = self.keyed.iter().rposition(|(of, edit)| of == id && doc.version().contains(*edit));
            assert!(stored >= needed, "{story}: an edit of {id} is there without its side records");
            let expected = stored.map(|number| batch(id, number)).map(|[_, (_, copies)]| copies);
            assert_eq!(side.get(&copies)?, expected, "{story}: half a batch of side records");
        }
        Ok(())
    }
}

/// Reads a page of the feed, while commits may go on. What it reports must survive every crash, and at its end it
/// must have reported everything that was durable.
fn follow(live: &Mutex<Live>, store: &Checkpointer, limit: usize, story: &str) -> Result<(), Error> {
    let (mut follower, durable) = {
        let ledger = &live.lock().unwrap().ledger;
        (ledger.follower.clone(), ledger.durable.clone())
    };
    let page = follower.read(store, limit);
    assert_ne!(page, Err(FeedError::UnknownCursor), "{story}");
    assert!(page?.more || follower.has_seen(&durable), "{story}: the feed has skipped a change");
    let ledger = &mut live.lock().unwrap().ledger;
    for (doc, version) in &follower.seen {
        ledger.durable.entry(doc.clone()).or_default().merge(version);
    }
    ledger.follower = follower;
    Ok(())
}

/// An open store, and a writer.
struct Live {
    writer: Writer,
    docs: BTreeMap<DocId, AnyDoc>,
    /// Edits that have not been stored yet.
    held: Vec<Record>,
    ledger: Ledger,
    author: ReplicaId,
    round: u64,
    rng: fastrand::Rng,
}

impl Live {
    fn edit(&mut self, n: usize, id: DocId) {
        let author = self.author;
        let doc = self.docs.entry(id.clone()).or_insert_with(|| AnyDoc::create(Kind::DOC, author).unwrap());
        let before = doc.version().clone();
        if doc.as_doc().is_none() {
            return;
        }
        let value = (self.round * 1_000 + n as u64) as i64;
        doc.as_doc_mut().unwrap().transact(0, |tx| {
            tx.put("left", value);
            tx.put("right", value);
        });
        self.ledger.written.entry(id.clone()).or_default().merge(doc.version());
        let delta = Arc::new(doc.delta_since(&before));
        if self.rng.u8(0..8) == 0 {
            let mut outbox = OutboxState::default();
            outbox.mark_replicated(&before);
            outbox.record_edit(Dot::new(author, doc.version().get(author)));
            self.held.push(Record {
                doc: id.clone(),
                kind: OUTBOX,
                delta: Arc::new(outbox.to_delta()),
                stamp: None,
            });
        }
        if self.rng.u8(0..8) == 0 {
            let records = batch(&id, self.ledger.keyed.len());
            self.ledger.keyed.push((id.clone(), Dot::new(author, doc.version().get(author))));
            let writes = records.map(|(key, value)| SideWrite::Put(Space::Idempotency, key, value));
            self.writer.state.side_queue(&writes);
            self.held.extend(self.writer.state.side().take_queued());
        }
        self.held.push(Record { doc: id, kind: Kind::DOC, delta, stamp: None });
    }

    /// Deletes a document, as a node does.
    fn delete(&mut self, id: DocId) {
        let author = self.author;
        let Some(doc) = self.docs.get_mut(&id).filter(|doc| doc.kind() != Kind::DELETED) else { return };
        let deletion = Dot::new(author, doc.version().get(author) + 1);
        let version = doc.version().clone().merged(&[(author, deletion.seq)].into_iter().collect());
        let delta = Arc::new(tables::without_content(&version));
        *doc = AnyDoc::create(Kind::DELETED, author).unwrap();
        doc.apply(&delta).unwrap();
        self.ledger.written.entry(id.clone()).or_default().merge(&version);
        self.ledger.deletions.insert(id.clone(), deletion);
        self.held.push(Record { doc: id, kind: Kind::DELETED, delta, stamp: None });
    }

    fn edit_some(&mut self) {
        if self.rng.u8(0..64) == 0 {
            let any = named(self.rng.usize(0..3));
            self.delete(any);
        }
        // Rarely so many that the document is compacted because of them; on every tenth disk, as they are slow to read again.
        let records =
            if self.round % 100 < 10 && self.rng.u8(0..96) == 0 { 600 } else { self.rng.usize(1..6) };
        let only = self.rng.usize(0..3);
        for n in 0..records {
            let id = named(if records > 100 { only } else { self.rng.usize(0..3) });
            self.edit(n, id);
        }
    }

    /// Stores the edits, unless they have to wait for the tables.
    fn commit(&mut self) -> Result<bool, Error> {
        self.writer.state.health().check()?;
        if self.writer.must_wait(|| self.held.iter()) {
            return Ok(false);
        }
        let kept = self.writer.commit(std::mem::take(&mut self.held));
        kept.inspect_err(|error| self.writer.state.fail(error.to_string()))?;
        for (id, version) in self.writer.state.take_all_durable() {
            self.ledger.durable.entry(id).or_default().merge(&version);
        }
        Ok(true)
    }

    /// What the writing thread may do before any operation of the thread that writes the tables.
    fn commit_meanwhile(&mut self) {
        if self.writer.state.health().has_failed() || self.rng.u8(0..4) != 0 {
            return;
        }
        self.edit_some();
        self.ledger.meanwhile += u64::from(self.commit().is_ok_and(|kept| kept));
    }
}

/// Opens the store, checks its content, and writes until the power is cut. Returns whether it could be opened.
fn live(disk: &Disk, ledger: &mut Ledger, round: u64, rng: &mut fastrand::Rng, story: &str) -> bool {
    let author = ReplicaId::from_u128(u128::from(round) + 1);
    let state = Arc::default();
    let Ok((db, halves)) = files::open(disk, Options::default(), &state) else { return false };
    // One or a few commits fill half of the log.
    let log_bytes = rng.u64(300..4_000);
    let Ok((writer, mut checkpointer)) = Writer::open(db, halves, log_bytes, state) else { return false };
    assert!(!disk.has("store.redb.damaged-1"), "{story}: a power cut was taken for damage");
    let mut check = |doc: DocId, _: tables::Row, outbox: OutboxState| {
        let written = ledger.written.get(&doc).cloned().unwrap_or_default();
        assert!(
            written.covers(outbox.remote_version()),
            "{story}: others have edits of {doc} that nobody made"
        );
    };
    if tables::list(&checkpointer.db, &mut check).is_err() {
        return false;
    }
    // Now and then in a fleet: its sketches are larger than all else here.
    if tables::fingerprints::sketches(&checkpointer.db, (rng.u8(0..32) == 0).then(|| Fleet::of("fleet")))
        .is_err()
    {
        return false;
    }
    checkpointer.step_bytes = rng.usize(300..10_000);
    let Ok((docs, quarantined)) = tables::read_all(&checkpointer.db) else { return false };
    ledger.check(&docs, &quarantined, story);
    if ledger.check_side(&docs, &checkpointer, story).is_err() {
        return false;
    }
    let mut docs: BTreeMap<DocId, AnyDoc> = docs.into_iter().collect();
    docs.values_mut().for_each(|doc| doc.set_author(author));
    let (held, own) = (Vec::new(), fastrand::Rng::with_seed(rng.u64(..)));
    let ledger_so_far = std::mem::take(ledger);
    let live = Live { writer, docs, held, ledger: ledger_so_far, author, round, rng: own };
    let live = Arc::new(Mutex::new(live));
    let other = Arc::clone(&live);
    disk.between(Some(Arc::new(move || other.lock().unwrap().commit_meanwhile())));
    let mut write = || -> Result<(), Error> {
        let compacts = checkpointer.compacts.take().unwrap();
        for _ in 0..rng.usize(1..8) {
            live.lock().unwrap().edit_some();
            while !live.lock().unwrap().commit()? {
                let job = checkpointer.jobs.try_recv()?;
                checkpointer.carry_out(job)?;
            }
            while rng.bool()
                && let Ok(job) = checkpointer.jobs.try_recv()
            {
                checkpointer.carry_out(job)?;
                checkpointer.replace()?;
            }
            if rng.bool() {
                follow(&live, &checkpointer, rng.usize(1..4), story)?;
            }
            let any = named(rng.usize(0..3));
            if rng.u8(0..4) == 0 && tables::row(&checkpointer.db, any.as_str())?.is_some() {
                checkpointer.compact(any);
            }
            for doc in compacts.try_iter() {
                // The document may have been deleted.
                let joined = compact::snapshot(&checkpointer.db, doc).ok();
                checkpointer.carry_out(Job::Replace(joined))?;
            }
            while checkpointer.is_replacing() && rng.u8(0..8) != 0 {
                checkpointer.replace()?;
            }
        }
        Ok(())
    };
    // An error means that the power was cut; it is cut before anything is closed properly.
    let _ = write();
    disk.power_off();
    disk.between(None);
    *ledger = std::mem::take(&mut live.lock().unwrap().ledger);
    true
}

/// A number from the environment, or the default.
#[cfg(test)]
pub(in crate::embedded) fn number(name: &str, or: u64) -> u64 {
    std::env::var(name).ok().and_then(|n| n.parse().ok()).unwrap_or(or)
}

/// Opens the store, finishes what was interrupted, and returns its content.
#[allow(clippy::type_complexity)]
pub(in crate::embedded) fn read_again(
    disk: &Disk,
    story: &str,
) -> Result<(Vec<(DocId, AnyDoc)>, Vec<(String, String)>), Error> {
    let state = Arc::default();
    let (db, halves) = files::open(disk, Options::default(), &state)?;
    let (_, mut checkpointer) = Writer::open(db, halves, 0, state)?;
    while checkpointer.is_replacing() {
        checkpointer.replace()?;
    }
    assert_eq!(tables::strays(&checkpointer.db)?, 0, "{story}: unused rows stay on disk");
    tables::read_all(&checkpointer.db)
}

/// With the power on, a store opens, whatever happened before.
fn recovers(disk: &Disk, ledger: &Ledger, story: &str) {
    let read = read_again(disk, story);
    let (docs, quarantined) = read.unwrap_or_else(|error| panic!("{story}: cannot be opened: {error}"));
    ledger.check(&docs, &quarantined, story);
}

/// Like [`play`], without the number of commits.
#[cfg(feature = "simulation")]
pub(crate) fn power_cuts(seed: u64, crashes: u64) -> (u64, u64) {
    let [opened, durable, _] = play(seed, crashes);
    (opened, durable)
}

/// Simulates this many power cuts. Returns how many hit an open store, how many events were durable, and how many commits were
/// made while the tables were being written.
fn play(seed: u64, crashes: u64) -> [u64; 3] {
    let mut rng = fastrand::Rng::with_seed(seed);
    let (mut disk, mut ledger) = (Disk::default(), Ledger::default());
    let [mut opened, mut durable, mut meanwhile] = [0; 3];
    for round in 0..crashes {
        if round % CUTS_OF_A_DISK == 0 {
            durable += ledger.durable.values().map(VersionVector::total).sum::<u64>();
            meanwhile += ledger.meanwhile;
            (disk, ledger) = (Disk::default(), Ledger::default());
        }
        let story = format!("SEED={seed}, crash {round}");
        let fuse = (rng.u8(0..8) != 0).then(|| rng.u64(0..120));
        let before = disk.copy();
        disk = disk.fuse(fuse);
        // Each cut is followed by a whole recovery: the next start, or one of its own if that is cut short or never comes.
        if live(&disk, &mut ledger, round, &mut rng, &story) {
            opened += 1;
        } else {
            recovers(&before, &ledger, &story);
        }
        disk = disk.cut_power(&mut rng);
        if (round + 1) % CUTS_OF_A_DISK == 0 || round + 1 == crashes {
            recovers(&disk.copy(), &ledger, &story);
        }
    }
    [opened, durable, meanwhile]
}

#[test]
fn nothing_durable_is_lost_when_the_power_goes() {
    let (seed, crashes) = (number("SEED", 1), number("CRASHES", 20));
    let [opened, durable, meanwhile] = play(seed, crashes);
    println!(
        "SEED={seed}: {crashes} power cuts, {opened} while writing, {durable} events durable, none lost; \
         {meanwhile} commits while the tables were written"
    );
    assert!(opened > crashes / 4 && durable > crashes, "hardly anything was written");
    assert!(meanwhile > crashes / 10, "hardly anything was written meanwhile");
}

/// A disk that reports a sync without doing it. Acknowledged edits may be lost, but what can be read is complete, and the rest is
/// refused. redb panics on some such files (found by this test); `guarded` turns that into an error.
#[test]
fn a_disk_that_lies_costs_data_but_no_panic() {
    let (seed, crashes) = (number("SEED", 1), number("CRASHES", 40));
    let mut rng = fastrand::Rng::with_seed(seed);
    let (mut refused, mut read) = (0, 0);
    for round in 0..crashes {
        let fuse = Some(rng.u64(40..200));
        // A store created without faults.
        let disk = Disk::default();
        assert!(read_again(&disk, "").is_ok_and(|(docs, _)| docs.is_empty()));
        let disk = disk.fuse(fuse).lying();
        let mut ledger = Ledger::default();
        live(&disk, &mut ledger, round, &mut rng, "");
        let disk = disk.cut_power(&mut rng);
        match guarded(|| read_again(&disk, "")) {
            Err(_) => refused += 1,
            Ok((docs, _)) => {
                read += 1;
                for doc in docs.iter().filter_map(|(_, doc)| doc.as_doc()) {
                    assert_eq!(doc.version().total() % 2, 0, "half a transaction");
                }
            }
        }
    }
    println!("SEED={seed}: {crashes} false syncs, {refused} files refused, {read} read");
}
