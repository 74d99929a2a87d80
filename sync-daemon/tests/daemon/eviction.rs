//! Unused documents only cost disk space: a daemon with very many starts at once, has few in memory, and still serves all of
//! them. `DOCS=1000000 cargo test --release -p sync-daemon --test daemon eviction:: -- --nocapture` prints the cost of each, with `CACHE_MB`
//! for documents in memory, and in a fleet with its secret in `FLEET`. With `ONLY=shelf/`, one of the two daemons that meet carries
//! only documents whose names begin so.

use std::path::Path;
use std::time::{Duration, Instant};

use crdt::sync::{DocId, Interest};
use sync_daemon::internal::http;
use sync_daemon::{Peer, PeerConfig};

use crate::support::{PATIENCE, Process, client, free_address, get, pause, until, within};

fn name(n: usize) -> DocId {
    format!("shelf/{n:07}").parse().unwrap()
}

async fn read(process: &Process, path: &str) -> String {
    let reply = get(process.address, path).await;
    assert_eq!(reply.status, 200, "{path}: {}", reply.text());
    reply.text().to_owned()
}

/// The processor time that a process has used.
fn processor_time(process: &Process) -> Option<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", process.child.id())).ok()?;
    let ticks = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2).map(|n| n.parse::<u64>());
    Some(Duration::from_millis(ticks.sum::<Result<u64, _>>().ok()? * 10))
}

fn how_many() -> usize {
    std::env::var("DOCS").ok().and_then(|docs| docs.parse().ok()).unwrap_or(1_500)
}

/// Writes this many documents into a store, and returns the peer that did.
async fn write_shelf(dir: &Path, docs: usize) -> Peer {
    // Little memory, so that documents are dropped from memory during the writing.
    let config = PeerConfig { data_dir: Some(dir.into()), cache_bytes: 4 << 20, ..PeerConfig::new("writer") };
    let writer = Peer::start(config).await.unwrap();
    for n in 0..docs {
        let edit = move |doc: &mut crdt::Doc, now| doc.transact(now, |tx| tx.put("n", n as i64));
        writer.edit(&name(n), edit).await.unwrap().into_value();
    }
    let durable = async {
        while writer.status().await.unwrap().undurable > 0 {
            pause().await;
        }
    };
    tokio::time::timeout(PATIENCE * 10, durable).await.unwrap();
    writer
}

#[tokio::test(flavor = "multi_thread")]
async fn documents_cost_disk_until_they_are_needed() {
    let (docs, dir) = (how_many(), tempfile::tempdir().unwrap());
    let writer = write_shelf(dir.path(), docs).await;
    let stored = writer.status().await.unwrap();
    assert_eq!(stored.documents, docs);
    assert!(stored.in_memory < docs, "{} in memory", stored.in_memory);
    // A document that was dropped from memory is edited again.
    let again = |doc: &mut crdt::Doc, now| doc.transact(now, |tx| tx.put("again", true));
    assert_eq!(writer.edit(&name(0), again).await.unwrap().version.total(), 2);
    writer.shutdown().await;
    assert_eq!(writer.store_failure().await.ok(), None);

    let empty = tempfile::tempdir().unwrap();
    let alone = Process::start(empty.path(), free_address(), &[]).await;
    let began = Instant::now();
    let cache = std::env::var("CACHE_MB").unwrap_or("1".into());
    let mut more = vec!["--cache-mb", &cache];
    let fleet = std::env::var("FLEET").unwrap_or_default();
    if !fleet.is_empty() {
        more.extend(["--sketch-secret", &fleet]);
    }
    let process = Process::start(dir.path(), free_address(), &more).await;
    let started = began.elapsed();
    if let (Some(with), Some(without)) = (process.resident_kib(), alone.resident_kib()) {
        let each = (with.saturating_sub(without) << 10) / docs;
        println!("{docs} documents: ready in {started:?}, {with} KiB, {each} bytes each");
    }
    let at_start = process.status().await;
    assert_eq!((at_start.documents, at_start.in_memory), (docs, 0));
    assert_eq!(at_start.fingerprint.len(), 16);

    let asked = Instant::now();
    assert_eq!(read(&process, "/v1/doc/shelf%2F0000000").await, r#"{"again":true,"n":0}"#);
    println!("a document read from disk in {:?}", asked.elapsed());
    for n in (0..docs).step_by(docs / 50) {
        let body = read(&process, &format!("/v1/doc/{}", http::encode_percent(name(n).as_str()))).await;
        assert!(body.contains(&format!("\"n\":{n}")), "{body}");
    }

    // A peer that wants all documents gets them, while the daemon keeps few in memory.
    let all = Interest { prefixes: vec!["shelf/".into()], names: vec![] };
    let url = format!("ws://{}", process.address);
    let reader = Peer::start(PeerConfig { interest: all, ..client(&[url]) }).await.unwrap();
    let (mut most, pause) = (0, Duration::from_millis(300).max(Duration::from_micros(3 * docs as u64)));
    let came = async {
        while reader.status().await.unwrap().documents < docs {
            most = most.max(process.status().await.in_memory);
            tokio::time::sleep(pause).await; // an app goes through all its documents for this
        }
    };
    let asked = Instant::now();
    tokio::time::timeout(PATIENCE * 10, came).await.unwrap();
    println!("all of them came to an app in {:?}, {most} at once in memory", asked.elapsed());
    if let Some(kib) = process.resident_kib() {
        println!("the daemon takes {kib} KiB then");
    }
    assert!(cache != "1" || most < 1_000, "{most} documents in memory");
    // Its edits to documents that are only on the daemon's disk become durable.
    let (doc, edit) = (name(7), |doc: &mut crdt::Doc, now| doc.transact(now, |tx| tx.put("new", 1)));
    let written = reader.edit(&doc, edit).await.unwrap();
    within("durability", reader.wait_durable(&doc, &written.version)).await.unwrap();
    assert_eq!(read(&process, "/v1/doc/shelf%2F0000007").await, r#"{"n":7,"new":1}"#);
}

/// Waits until two daemons have the same documents.
async fn same(a: &Process, b: &Process, docs: usize) {
    let pause = Duration::from_millis(5).max(Duration::from_micros(docs as u64 / 10));
    let same = async {
        while a.status().await.fingerprint != b.status().await.fingerprint {
            tokio::time::sleep(pause).await; // each request takes some of their time
        }
    };
    tokio::time::timeout(PATIENCE * 20, same).await.unwrap();
}

/// When two daemons meet, only documents that differ cost anything.
#[tokio::test(flavor = "multi_thread")]
async fn daemons_exchange_only_documents_that_differ() {
    let (docs, dirs) = (how_many(), [(); 2].map(|()| tempfile::tempdir().unwrap()));
    write_shelf(dirs[0].path(), docs).await.shutdown().await;
    let fleet = std::env::var("FLEET").unwrap_or("".into());
    let mut options = vec!["--cache-mb", "4"];
    if !fleet.is_empty() {
        options.extend(["--sketch-secret", &fleet]);
    }
    let first = Process::start(dirs[0].path(), free_address(), &options).await;
    let url = format!("ws://{}", first.address);
    let only = std::env::var("ONLY").unwrap_or_default();
    let mut alone = options.clone();
    if !only.is_empty() {
        alone.extend(["--only", &only]);
    }
    let linked = [&alone[..], &["--peer", &url]].concat();
    let began = Instant::now();
    let second = Process::start(dirs[1].path(), free_address(), &linked).await;
    same(&first, &second, docs).await;
    println!("{docs} documents came to another daemon in {:?}", began.elapsed());

    // The kill would lose documents that are not on disk yet, and they would differ too.
    until("the documents' saving", async || second.status().await.undurable == 0).await;
    drop(second);
    let second = Process::start(dirs[1].path(), free_address(), &alone).await;
    let changed = docs.min(10_000) / 100;
    for (process, half) in [(&first, 0), (&second, 1)] {
        let names: Vec<DocId> = (half..changed).step_by(2).map(|n| name(n * (docs / changed))).collect();
        let interest = Interest { prefixes: vec![], names: names.clone() };
        let app = PeerConfig { interest, ..client(&[format!("ws://{}", process.address)]) };
        let app = Peer::start(app).await.unwrap();
        for name in names {
            let put = |doc: &mut crdt::Doc, now| doc.transact(now, |tx| tx.put("new", 1));
            let written = app.edit(&name, put).await.unwrap();
            within("durability", app.wait_durable(&name, &written.version)).await.unwrap();
        }
    }
    drop(second);
    let mut second = Process::spawn(dirs[1].path(), free_address(), &linked);
    let (began, before) = (Instant::now(), processor_time(&first));
    second.ready().await;
    same(&first, &second, 0).await;
    let (took, traffic) = (began.elapsed(), second.status().await.daemon_traffic);
    let bytes = traffic.bytes_in + traffic.bytes_out;
    println!("{changed} that differ: {bytes} bytes, {took:?} with the start; {traffic:?}");
    println!(
        "processor time: {:?} to {:?}, and {:?}",
        before,
        processor_time(&first),
        processor_time(&second)
    );
    assert_eq!(traffic.deltas_in + traffic.deltas_out, changed as u64);
    assert!(bytes < 8 * docs as u64, "{bytes} bytes, where to list all takes {}", 16 * docs);
}

/// Nothing is queued for a peer that stops reading: the daemon only remembers which documents it lacks.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn nothing_is_queued_for_a_stalled_peer() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let daemon = Process::start(dirs[0].path(), free_address(), &["--cache-mb", "4"]).await;
    let url = format!("ws://{}", daemon.address);
    let more = ["--cache-mb", "4", "--peer", &url];
    let stalled = Process::start(dirs[1].path(), free_address(), &more).await;
    until("the link", async || !daemon.status().await.links.is_empty()).await;
    stalled.signal("STOP");

    let all = Interest { prefixes: vec!["shelf/".into()], names: vec![] };
    let app = Peer::start(PeerConfig { interest: all, ..client(&[url]) }).await.unwrap();
    let mut used = Vec::new();
    let megabyte: String = std::iter::repeat_with(fastrand::alphanumeric).take(1 << 20).collect();
    for n in 0..80 {
        let megabyte = megabyte.clone();
        let put = move |doc: &mut crdt::Doc, now| doc.transact(now, |tx| tx.put("n", &*megabyte));
        let written = app.edit(&name(n), put).await.unwrap();
        within("durability", app.wait_durable(&name(n), &written.version)).await.unwrap();
        used.extend(daemon.resident_kib());
    }
    println!("with 20 and 80 MB owed: {:?} and {:?} KiB", used.get(19), used.last());
    if let (Some(early), Some(late)) = (used.get(19), used.last()) {
        assert!(late.saturating_sub(*early) < 20 << 10, "{used:?}");
    }
    stalled.signal("CONT");
    let same = async {
        while stalled.status().await.fingerprint != daemon.status().await.fingerprint {
            pause().await;
        }
    };
    tokio::time::timeout(PATIENCE * 4, same).await.unwrap();
}
