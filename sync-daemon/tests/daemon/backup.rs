//! Backups of running daemons, and the daemons that are restored from them.

mod access;
mod files;
mod verify;

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use automerge::transaction::Transactable;
use crdt::counter::PnCounter;
use crdt::sync::{DocId, Interest, Kind};
use crdt::{Replicated, VersionVector};
use sync_daemon::{Peer, PeerConfig, PeerOptions};
use tempfile::TempDir;

use crate::support::{
    Finished, Process, daemon, free_address, id, note, program, put, until, url, yjs_update,
};

/// The documents that [`write_every_kind`] writes.
const EVERY_KIND: [&str; 6] = ["automerge:a", "counter", "deleted", "notes/a", "yjs/page", "ü/100% ?"];

async fn run(dir: &TempDir, args: &[&str]) -> Finished {
    program(args).in_dir(dir).run().await
}

/// Takes a backup of `peer` as the file `backup`, and restores it into `restored`.
async fn back_up_and_restore(dir: &TempDir, peer: &Peer) {
    run(dir, &["backup", "--to", &url(peer), "backup"]).await.says(0, "saved");
    run(dir, &["restore", "backup", "--data-dir", "restored"]).await.says(0, "restored");
}

fn stored(dir: &TempDir, name: &str, peers: &[String]) -> PeerConfig {
    PeerConfig { data_dir: Some(dir.path().join(name)), ..daemon(name, peers) }
}

async fn start(dir: &TempDir, name: &str, peers: &[String]) -> Peer {
    Peer::start(stored(dir, name, peers)).await.unwrap()
}

/// The sorted names of the files in a directory.
fn names(dir: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(dir).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

async fn all_durable(peer: &Peer) {
    until("durability", async || peer.status().await.unwrap().undurable == 0).await;
}

/// Returns the version at which `notes/a`, which keeps its history, has `n` = 1.
async fn write_every_kind(peer: &Peer) -> VersionVector {
    peer.edit(&note(), |doc, _| doc.keep_history()).await.unwrap().into_value();
    let past = put(peer, "n", 1).await;
    put(peer, "n", 2).await;
    let (automerge, yjs) = (id("automerge:a"), id("yjs/page"));
    let title = |doc: &mut automerge::AutoCommit| doc.put(automerge::ROOT, "title", "hello");
    let written = peer.edit_any(&automerge, Kind::AUTOMERGE, move |doc, _| {
        doc.as_automerge_mut().unwrap().edit(title).unwrap();
    });
    written.await.unwrap().into_value();
    peer.edit_any(&yjs, Kind::YJS, |doc, _| doc.as_yjs_mut().unwrap().take(&yjs_update(1, "hi")).unwrap())
        .await
        .unwrap()
        .into_value();
    peer.update(&id("counter"), |n: &mut PnCounter, cx| n.add(7, cx)).await.unwrap().into_value();
    for name in ["deleted", "ü/100% ?"] {
        peer.transact(&id(name), |tx| tx.text("t").insert(0, "grüße")).await.unwrap().into_value();
    }
    peer.delete(&id("deleted")).await.unwrap().unwrap();
    past
}

async fn assert_every_kind(peer: &Peer) {
    let mut values = Vec::new();
    for name in EVERY_KIND {
        let show = |doc: &crdt::doc::AnyDoc| (crdt::sync::Document::kind(doc), doc.value().to_string());
        values.push(peer.read_any(&id(name), show).await.unwrap().expect(name));
    }
    let expected = [
        (Kind::AUTOMERGE, r#"{"title":"hello"}"#),
        (Kind::TYPED, "null"),
        (Kind::DELETED, "null"),
        (Kind::DOC, r#"{"n":2}"#),
        (Kind::YJS, r#"{"t":"hi"}"#),
        (Kind::DOC, r#"{"t":"grüße"}"#),
    ];
    assert_eq!(values, expected.map(|(kind, value)| (kind, value.to_owned())));
    assert_eq!(peer.view(&id("counter"), |n: &PnCounter| n.get()).await.unwrap(), Some(7));
}

async fn value_at(peer: &Peer, version: VersionVector) -> String {
    peer.read(&note(), move |doc| doc.at(&version).unwrap().to_string()).await.unwrap().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_kind_of_document_is_restored_from_memory_the_log_and_the_tables() {
    for place in ["memory", "log", "tables", "not served"] {
        let dir = tempfile::tempdir().unwrap();
        let config = if place == "memory" { daemon("n1", &[]) } else { stored(&dir, "n1", &[]) };
        let mut peer = Peer::start(config.clone()).await.unwrap();
        let past = write_every_kind(&peer).await;
        let fingerprint = peer.status().await.unwrap().fingerprint;
        if place == "log" {
            all_durable(&peer).await;
        } else if place != "memory" {
            peer.shutdown().await;
            let interest = if place == "tables" { Interest::everything() } else { Interest::one(note()) };
            peer = Peer::start(PeerConfig { interest, ..config }).await.unwrap();
        }
        let in_memory = peer.status().await.unwrap().in_memory;
        back_up_and_restore(&dir, &peer).await;
        assert_eq!(peer.status().await.unwrap().in_memory, in_memory, "a backup goes past the cache");
        run(&dir, &["verify", "--backup", "backup"]).await.says(0, "5 documents and 1 tombstone");
        run(&dir, &["verify", "--data-dir", "restored"]).await.says(0, "5 documents and 1 tombstone");

        let restored = start(&dir, "restored", &[]).await;
        assert_every_kind(&restored).await;
        assert_eq!(value_at(&restored, past).await, r#"{"n":1}"#, "{place}");
        assert_eq!(restored.status().await.unwrap().fingerprint, fingerprint, "{place}");
        assert_ne!(restored.site(), peer.site(), "the store has a new identity");
    }
}

/// Edits its own documents, old and new ones, and records each write that the daemon reports as durable.
async fn keep_writing(app: Peer, writer: usize, acknowledged: Arc<Mutex<Vec<(DocId, String)>>>) {
    for n in 0..usize::MAX {
        let doc = id(&format!("load/{}/{writer}", if n % 2 == 0 { n } else { n % 5 }));
        let key = format!("k{n}");
        // Large values fill the log, so that checkpoints run during the backup.
        let (pair, filler) = (key.clone(), String::from_iter((0..2_000).map(|_| fastrand::alphanumeric())));
        let written = app.transact(&doc, move |tx| {
            tx.map("left").put(&pair, &*filler);
            tx.map("right").put(&pair, true);
        });
        let version = written.await.unwrap().version;
        app.wait_durable(&doc, &version).await.unwrap();
        acknowledged.lock().unwrap().push((doc, key));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_under_load_has_every_write_that_was_acknowledged_before_it_began() {
    let dir = tempfile::tempdir().unwrap();
    let victim = Process::start(&dir.path().join("n1"), free_address(), &["--cache-mb", "1"]).await;
    let address = format!("ws://{}", victim.address);
    let app = Peer::start(PeerConfig::app("app", &address, Interest::everything())).await.unwrap();
    let (acknowledged, mut writers) = (Arc::new(Mutex::new(Vec::new())), tokio::task::JoinSet::new());
    for writer in 0..16 {
        writers.spawn(keep_writing(app.clone(), writer, Arc::clone(&acknowledged)));
    }
    until("the load", async || acknowledged.lock().unwrap().len() >= 560).await;

    let mut before = acknowledged.lock().unwrap().clone();
    before.sort();
    run(&dir, &["backup", "--to", &address, "backup"]).await.says(0, "saved");
    assert!(writers.try_join_next().is_none(), "a writer has failed");
    assert!(acknowledged.lock().unwrap().len() > before.len(), "writes continue during a backup");
    writers.shutdown().await;
    app.shutdown().await;
    drop(victim);
    run(&dir, &["verify", "--data-dir", "n1"]).await.says(0, "intact");
    std::fs::remove_dir_all(dir.path().join("n1")).unwrap();

    run(&dir, &["restore", "backup", "--data-dir", "n1"]).await.says(0, "restored");
    let restored = start(&dir, "n1", &[]).await;
    for writes in before.chunk_by(|a, b| a.0 == b.0) {
        let doc = &writes[0].0;
        let json = restored
            .read(doc, |doc| doc.value().to_string())
            .await
            .unwrap()
            .unwrap_or_else(|| panic!("{doc}"));
        let json: serde_json::Value = serde_json::from_str(&json).unwrap();
        let [left, right] =
            ["left", "right"].map(|side| Vec::from_iter(json[side].as_object().unwrap().keys()));
        for (_, key) in writes {
            assert!(left.contains(&key), "{doc} has lost {key}");
        }
        assert_eq!(left, right, "{doc} has half of a transaction");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_daemon_rejoins_without_losing_edits_or_reviving_what_was_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let write = async |peer: &Peer, name: &str, key: &'static str| {
        peer.transact(&id(name), move |tx| tx.put(key, true)).await.unwrap().into_value();
    };
    let converge = async |a: &Peer, b: &Peer| {
        let fingerprint = async |peer: &Peer| peer.status().await.unwrap().fingerprint;
        until("convergence", async || fingerprint(a).await == fingerprint(b).await).await;
    };
    let other = start(&dir, "other", &[]).await;
    let victim = start(&dir, "victim", &[url(&other)]).await;
    for name in ["edited", "deleted before", "deleted after"] {
        write(&victim, name, "removed after").await;
    }
    converge(&victim, &other).await;

    // These changes are only in the backup.
    victim.shutdown().await;
    let victim = start(&dir, "victim", &[]).await;
    victim.delete(&id("deleted before")).await.unwrap();
    write(&victim, "edited", "in the backup").await;
    back_up_and_restore(&dir, &victim).await;
    victim.shutdown().await;

    // These are only on the other daemon.
    other.delete(&id("deleted after")).await.unwrap();
    other.transact(&id("edited"), |tx| tx.remove("removed after")).await.unwrap().into_value();
    write(&other, "edited", "written after").await;

    let restored = start(&dir, "restored", &[url(&other)]).await;
    write(&restored, "edited", "restored").await;
    converge(&restored, &other).await;
    for peer in [&restored, &other] {
        let value = peer.read(&id("edited"), |doc| doc.value().to_string()).await.unwrap().unwrap();
        assert_eq!(value, r#"{"in the backup":true,"restored":true,"written after":true}"#);
        for name in ["deleted before", "deleted after"] {
            assert_eq!(
                peer.read_any(&id(name), crdt::sync::Document::kind).await.unwrap(),
                Some(Kind::DELETED)
            );
        }
    }
}

/// A restore must neither restart a retention period nor shorten it.
#[tokio::test(flavor = "multi_thread")]
async fn retention_periods_continue_after_a_restore() {
    const PERIOD: Duration = Duration::from_secs(86_400);
    let dir = tempfile::tempdir().unwrap();
    let start = async |name| {
        let mut options = PeerOptions::default();
        options.retention.insert(String::new(), PERIOD);
        Peer::start_with(stored(&dir, name, &[]), options).await.unwrap()
    };
    let peer = start("n1").await;
    for name in ["old", "recent"] {
        peer.transact(&id(name), |tx| tx.text("t").insert(0, "<secret>")).await.unwrap().into_value();
        peer.transact(&id(name), |tx| tx.text("t").delete(1..7)).await.unwrap().into_value();
    }
    peer.shutdown().await;
    let peer = start("n1").await;
    run(&dir, &["backup", "--to", &url(&peer), "backup"]).await.says(0, "saved");

    // Make the one mark of `old` two periods older. Its two times take six bytes each.
    let mut records = files::records(&std::fs::read(dir.path().join("backup")).unwrap());
    let (_, payload) =
        records.iter_mut().find(|(_, payload)| payload.starts_with(b"\x03old\x00\x01")).unwrap();
    for time in payload[6..18].chunks_mut(6) {
        let ms = crdt::codec::Reader::new(time, &[]).u64().unwrap();
        assert!(ms.abs_diff(sync_daemon::wall_clock_ms()) < 3_600_000, "marks are in wall-clock time");
        let mut older = crdt::codec::Writer::new();
        older.u64(ms - 2 * PERIOD.as_millis() as u64);
        time.copy_from_slice(&older.into_body());
    }
    std::fs::write(dir.path().join("backup"), files::assemble(&records)).unwrap();

    run(&dir, &["restore", "backup", "--data-dir", "restored"]).await.says(0, "restored");
    let restored = start("restored").await;
    until("trimming", async || restored.trimmed().erased > 0).await;
    for (name, is_kept) in [("old", false), ("recent", true)] {
        let body = restored.read(&id(name), |doc| doc.delta_since(&VersionVector::new()).body).await.unwrap();
        assert_eq!(body.unwrap().windows(6).any(|bytes| bytes == b"secret"), is_kept, "{name}");
    }
}
