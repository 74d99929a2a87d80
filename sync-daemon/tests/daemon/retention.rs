//! Retention periods: old deleted content leaves the store and the memory, and late edits still merge.

use std::path::Path;
use std::time::Duration;

use crdt::doc::{Expand, Tx};
use crdt::sync::{DocId, Kind};
use crdt::tree::Position;
use crdt::{Doc, ReplicaId, Replicated, VersionVector};
use sync_daemon::{Event, Peer, PeerConfig, PeerOptions, StartError};
use tokio::sync::broadcast::Receiver;

use crate::support::{address, client, daemon, get, has, id, noise, note, program, until, url, within};

const SECRET: &str = "correct horse battery staple";
const SHORT: Duration = Duration::from_millis(200);
const LONG: Duration = Duration::from_secs(86_400);

fn options(periods: &[(&str, Duration)]) -> PeerOptions {
    let mut options = PeerOptions::default();
    options.retention.extend(periods.iter().map(|(prefix, period)| ((*prefix).to_owned(), *period)));
    options
}

async fn start(dir: &Path, peers: &[String], periods: &[(&str, Duration)]) -> Peer {
    let config = PeerConfig { data_dir: Some(dir.into()), ..daemon("daemon", peers) };
    Peer::start_with(config, options(periods)).await.unwrap()
}

/// Returns the version at which the text has the secret.
async fn type_secret(peer: &Peer, doc: &DocId) -> VersionVector {
    let typed = peer.transact(doc, |tx| {
        tx.text("t").insert(0, &format!("<{SECRET}>"));
        tx.put("password", SECRET);
    });
    let version = typed.await.unwrap().version;
    peer.wait_durable(doc, &version).await.unwrap();
    version
}

async fn delete_secret(peer: &Peer, doc: &DocId) -> VersionVector {
    let deleted = peer.transact(doc, |tx| {
        tx.text("t").delete(1..1 + SECRET.len());
        tx.put("password", "");
    });
    deleted.await.unwrap().version
}

async fn erased(events: &mut Receiver<Event>) -> (DocId, u64) {
    loop {
        if let Event::Trimmed { doc, erased } = within("trimming", events.recv()).await.unwrap()
            && erased > 0
        {
            return (doc, erased);
        }
    }
}

fn contains_secret(bytes: &[u8]) -> bool {
    bytes.windows(SECRET.len()).any(|window| window == SECRET.as_bytes())
}

/// These documents are too small to be compressed.
async fn has_secret(peer: &Peer, doc: &DocId) -> bool {
    peer.read(doc, |doc| contains_secret(&doc.delta_since(&VersionVector::new()).body))
        .await
        .unwrap()
        .unwrap()
}

async fn text(peer: &Peer) -> String {
    peer.read(&note(), |doc| doc.text("t").unwrap().to_string()).await.unwrap().unwrap()
}

#[tokio::test]
async fn a_deleted_secret_leaves_new_daemons_and_the_files() {
    let dir = tempfile::tempdir().unwrap();
    let hub = start(dir.path(), &[], &[("notes/", SHORT)]).await;
    let mut events = hub.events();
    type_secret(&hub, &note()).await;
    let version = delete_secret(&hub, &note()).await;
    assert_eq!(erased(&mut events).await, (note(), SECRET.len() as u64));
    // An app is never sent deleted text, so only another daemon shows that it is gone.
    let newcomer = Peer::start(daemon("newcomer", &[url(&hub)])).await.unwrap();
    has(&newcomer, &version).await;
    assert_eq!((text(&newcomer).await.as_str(), has_secret(&newcomer, &note()).await), ("<>", false));
    let address = hub.local_addr().unwrap().to_string();
    let (_, metrics) = sync_daemon::internal::http::get(&address, "/metrics", LONG).await.unwrap();
    assert!(format!("{metrics:?}").contains(&format!("sync_daemon_trimmed_items_total {}", SECRET.len())));
    hub.shutdown().await;

    // A rebuild copies the rows and leaves the free pages behind.
    std::fs::write(dir.path().join("store.rebuild"), "").unwrap();
    let hub = start(dir.path(), &[], &[]).await;
    assert_eq!(text(&hub).await, "<>");
    hub.shutdown().await;
    for file in std::fs::read_dir(dir.path()).unwrap() {
        let path = file.unwrap().path();
        assert!(!contains_secret(&std::fs::read(&path).unwrap()), "{path:?}");
    }
}

#[tokio::test]
async fn idle_documents_are_trimmed_by_their_longest_prefix_without_entering_the_cache() {
    let dir = tempfile::tempdir().unwrap();
    let names = |prefix: &str, count| {
        Vec::from_iter((0..count).map(|n| format!("{prefix}{n}").parse::<DocId>().unwrap()))
    };
    // More documents than one sweep takes.
    let (trimmed, kept) = (names("notes/", 40), [names("notes/legal/", 1), names("other/", 1)].concat());
    let hub = start(dir.path(), &[], &[]).await;
    for doc in trimmed.iter().chain(&kept) {
        type_secret(&hub, doc).await;
        delete_secret(&hub, doc).await;
    }
    hub.shutdown().await;

    let hub = start(dir.path(), &[], &[("notes/", SHORT), ("notes/legal/", LONG)]).await;
    until("trimming", async || hub.trimmed().documents >= 40).await;
    assert_eq!((hub.trimmed().erased, hub.status().await.unwrap().in_memory), (40 * SECRET.len() as u64, 0));
    for doc in trimmed.iter().chain(&kept) {
        assert_eq!(has_secret(&hub, doc).await, kept.contains(doc), "{doc}");
    }
}

#[tokio::test]
async fn edits_made_before_the_trimming_merge_exactly_through_any_daemon() {
    let [hub_dir, other_dir, app_dir] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let app =
        |peers: &[String]| Peer::start(PeerConfig { data_dir: Some(app_dir.path().into()), ..client(peers) });
    let hub = start(hub_dir.path(), &[], &[("", SHORT)]).await;
    let mut events = hub.events();
    let typed = type_secret(&hub, &note()).await;
    // An app, and a daemon without a period, get the secret and are then cut off.
    for peer in [app(&[url(&hub)]).await.unwrap(), start(other_dir.path(), &[url(&hub)], &[]).await] {
        has(&peer, &typed).await;
        peer.shutdown().await;
    }
    let mut in_flight = hub.read(&note(), |doc| doc.fork(ReplicaId::from_u128(7))).await.unwrap().unwrap();
    in_flight.transact(0, |tx| tx.text("t").insert(3, "1"));
    let offline = app(&[]).await.unwrap();
    let doc = note();
    let edit = offline.transact(&doc, |tx| {
        tx.text("t").insert(9, "2");
        tx.counter("n").add(1);
    });
    let mut all = edit.await.unwrap().version;
    offline.shutdown().await;
    let cut_off = start(other_dir.path(), &[], &[]).await;
    all.merge(&cut_off.transact(&note(), |tx| tx.text("t").insert(20, "3")).await.unwrap().version);
    cut_off.shutdown().await;

    all.merge(&delete_secret(&hub, &note()).await);
    erased(&mut events).await;
    hub.apply(&note(), Kind::DOC, in_flight.delta_since(&typed)).await.unwrap();
    all.merge(in_flight.version());
    let other = start(other_dir.path(), &[url(&hub)], &[]).await;
    let returned = app(&[url(&hub), url(&other)]).await.unwrap();
    for peer in [&hub, &other, &returned] {
        has(peer, &all).await;
        let value = peer.read(&note(), Doc::value).await.unwrap().unwrap();
        assert_eq!(value.to_string(), r#"{"n":1,"password":"","t":"<123>"}"#);
    }
    assert!(has_secret(&other, &note()).await && !has_secret(&hub, &note()).await);
}

#[tokio::test]
async fn kept_history_is_trimmed_too() {
    let dir = tempfile::tempdir().unwrap();
    let mut hub = start(dir.path(), &[], &[("", SHORT)]).await;
    let mut events = hub.events();
    hub.edit(&note(), |doc, _| doc.keep_history()).await.unwrap().into_value();
    let typed = type_secret(&hub, &note()).await;
    delete_secret(&hub, &note()).await;
    erased(&mut events).await;
    // First the copy in memory, then the stored one.
    for _ in 0..2 {
        let (name, typed) = (note(), typed.clone());
        let history = hub.read(&name, move |doc| (doc.keeps_history(), doc.at(&typed).is_ok()));
        assert_eq!(history.await.unwrap(), Some((true, false)));
        assert!(!has_secret(&hub, &note()).await);
        hub.shutdown().await;
        hub = start(dir.path(), &[], &[]).await;
    }
}

#[tokio::test]
async fn a_period_needs_a_data_directory() {
    let started = Peer::start_with(daemon("daemon", &[]), options(&[("", LONG)])).await;
    assert!(matches!(started, Err(StartError::RetentionWithoutStore)));
}

#[test]
fn periods_are_read_from_flags_and_from_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("daemon.toml");
    let printed = r#"retention = ["*=36h", "a/=30d", "a/b/=forever"]"#;
    std::fs::write(&file, printed).unwrap();
    let run = |args: &[&str]| {
        program(&["run", "--print-config", "--data-dir", dir.path().to_str().unwrap()])
            .args(args)
            .run_blocking()
            .text()
    };
    assert!(run(&["--retention", "a/=30d,a/b/=forever", "--retention", "*=1.5d"]).contains(printed));
    assert!(run(&["--config", file.to_str().unwrap()]).contains(printed));
    assert!(run(&["--retention", "30d"]).contains("expected PREFIX=PERIOD"));
    assert!(run(&["--retention", "a/=30"]).contains("is not a duration"));
    assert!(run(&["--retention", "a/=1d,a/=2d"]).contains("two different retention periods"));
}

#[tokio::test]
async fn a_deleted_link_is_removed_for_good() {
    let dir = tempfile::tempdir().unwrap();
    let hub = start(dir.path(), &[], &[]).await;
    let write = |tx: &mut crdt::doc::Tx<'_>| {
        let mut text = tx.text("t");
        text.insert(0, "<link>");
        text.mark(1..5, "link", SECRET, crdt::doc::Expand::None);
        text.delete(1..5);
    };
    hub.transact(&note(), write).await.unwrap().into_value();
    assert!(has_secret(&hub, &note()).await);
    hub.shutdown().await;

    let hub = start(dir.path(), &[], &[("notes/", SHORT)]).await;
    until("the removal of the link", async || !has_secret(&hub, &note()).await).await;
    hub.shutdown().await;
    let hub = start(dir.path(), &[], &[]).await;
    assert!(!has_secret(&hub, &note()).await);
    assert_eq!(text(&hub).await, "<>");
}

#[tokio::test(flavor = "multi_thread")]
async fn collected_text_stays_erased_after_a_restart_and_a_new_device_still_merges() {
    let dir = tempfile::tempdir().unwrap();
    let laptop = start(dir.path(), &[], &[]).await;
    type_secret(&laptop, &note()).await;
    delete_secret(&laptop, &note()).await;
    let collect = |doc: &mut Doc, _| doc.collect_garbage(&doc.version().clone());
    laptop.edit(&note(), collect).await.unwrap().into_value();

    let phone = Peer::start(client(&[])).await.unwrap();
    let pinned = phone.transact(&note(), |tx| tx.put("pinned", true)).await.unwrap();
    phone.add_peer(&url(&laptop)).await.unwrap();
    has(&laptop, &pinned.version).await;
    laptop.shutdown().await;
    assert!(!has_secret(&start(dir.path(), &[], &[]).await, &note()).await);
}

fn trash_secret(doc: &mut Doc, now: u64) {
    let shape = crdt::doc::Shape::new().declared().text("/*/body");
    let cards = serde_json::json!([{"id": 1, "body": SECRET, "password": SECRET}]);
    doc.transact(now, |tx| tx.put_value_with("/cards", &cards, &shape)).unwrap();
    let card = doc.container_id("/cards/0").unwrap();
    doc.transact(now, |tx| tx.move_to_trash(&card)).unwrap();
}

#[test]
fn emptied_trash_is_erased_without_a_second_period_and_other_recent_deletions_stay() {
    let mut doc = Doc::new(ReplicaId::from_u128(1));
    trash_secret(&mut doc, 1);
    let before = doc.version().clone();
    doc.transact(2, |tx| tx.text("t").insert(0, "recent"));
    doc.transact(3, |tx| tx.text("t").delete(0..6));
    let mut other = doc.fork(ReplicaId::from_u128(2));
    assert!(!doc.has_dead_marks(&VersionVector::new()));
    assert!(doc.has_dead_marks(&before));
    assert_eq!(doc.erase_deleted_marks(&before, 4), 1);

    other.merge(&doc).unwrap();
    // A text that stays while it is empty starts with one deleted character.
    let characters = SECRET.len() as u64 + 1;
    assert_eq!(other.erase_deleted(&before), characters);
    assert_eq!(doc.erase_emptied_records(), characters);
}

#[tokio::test]
async fn a_period_empties_the_trash() {
    let dir = tempfile::tempdir().unwrap();
    let hub = start(dir.path(), &[], &[("", SHORT)]).await;
    hub.edit(&note(), trash_secret).await.unwrap().into_value();
    let is_empty = async || hub.read(&note(), |doc| doc.trash().is_empty()).await.unwrap().unwrap();
    until("the emptying", is_empty).await;
    until("the erasure", async || !has_secret(&hub, &note()).await).await;
}

#[tokio::test]
async fn a_period_empties_trash_that_was_compacted_while_it_was_recent() {
    let dir = tempfile::tempdir().unwrap();
    let hub = start(dir.path(), &[], &[("", SHORT)]).await;
    for key in ["first", "second", "third"] {
        let trash = move |doc: &mut Doc, now| {
            doc.transact(now, |tx| tx.map(key).put("id", key));
            let record = doc.container_id(key).unwrap();
            doc.transact(now, |tx| tx.move_to_trash(&record)).unwrap();
        };
        hub.edit(&note(), trash).await.unwrap().into_value();
        tokio::time::sleep(SHORT / 3).await;
    }
    until("the emptying", async || hub.read(&note(), |doc| doc.trash().is_empty()).await.unwrap().unwrap())
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_collection_erases_the_trash_from_the_store() {
    let dir = tempfile::tempdir().unwrap();
    let laptop = start(dir.path(), &[], &[]).await;
    laptop.edit(&note(), trash_secret).await.unwrap().into_value();
    let collect = |doc: &mut Doc, _| doc.collect_garbage(&doc.version().clone());
    laptop.edit(&note(), collect).await.unwrap().into_value();
    laptop.shutdown().await;

    let laptop = start(dir.path(), &[], &[]).await;
    assert_eq!(laptop.read(&note(), |doc| doc.trash().len()).await.unwrap(), Some(0));
    assert!(!has_secret(&laptop, &note()).await);
}

/// Plants a secret in one kind of value, and deletes it again.
type Hiding = (&'static str, fn(&mut Tx<'_>, &str), fn(&mut Tx<'_>, &str));

const HIDINGS: &[Hiding] = &[
    ("overwritten", |tx, secret| tx.put("v", secret), |tx, _| tx.put("v", "")),
    ("bytes", |tx, secret| tx.put("v", secret.as_bytes().to_vec()), |tx, _| tx.delete("v")),
    ("multi-value", |tx, secret| tx.offer("v", secret), |tx, _| tx.offer("v", "")),
    ("text", |tx, secret| tx.text("v").insert(0, secret), |tx, secret| tx.text("v").delete(0..secret.len())),
    ("map", |tx, secret| tx.map("v").text("t").insert(0, secret), |tx, _| tx.delete("v")),
    ("element", |tx, secret| tx.list("v").push(secret), |tx, _| _ = tx.list("v").delete(0)),
    (
        "record",
        |tx, secret| tx.list("v").push_map().text("t").insert(0, secret),
        |tx, _| _ = tx.list("v").remove(0),
    ),
    ("set", |tx, secret| tx.set("v").insert(secret), |tx, secret| tx.set("v").remove(secret)),
    ("remove-wins-set", |tx, secret| tx.rw_set("v").insert(secret), |tx, _| tx.delete("v")),
    ("log", |tx, secret| tx.log("v").append(secret), |tx, _| tx.delete("v")),
    (
        "link",
        |tx, secret| {
            tx.text("v").insert(0, "see here");
            tx.text("v").mark(4..8, "link", secret, Expand::None);
        },
        |tx, _| tx.text("v").delete(4..8),
    ),
    (
        "tree",
        |tx, secret| {
            let node = tx.tree("v").create(None, Position::Last);
            tx.tree("v").data(node).unwrap().put("name", secret);
        },
        |tx, _| {
            let node = tx.tree("v").children(None)[0];
            tx.tree("v").remove(node);
            tx.tree("v").purge();
        },
    ),
];

/// Downloads and backups are compressed, so only their sizes show whether they have a secret, which is random.
#[tokio::test(flavor = "multi_thread")]
async fn a_secret_in_each_kind_of_value_leaves_downloads_and_backups() {
    const SECRET_BYTES: usize = 20_000;
    let dir = tempfile::tempdir().unwrap();
    let hub = start(&dir.path().join("data"), &[], &[("", Duration::ZERO)]).await;
    let download = async |name: &str| get(address(&hub), &format!("{name}?format=native")).await.body.len();
    for (name, plant, delete) in HIDINGS {
        let secret: String = noise(SECRET_BYTES).iter().map(|byte| char::from(b'0' + byte % 64)).collect();
        let planted = secret.clone();
        let written = hub.transact(&id(name), move |tx| plant(tx, &planted)).await.unwrap();
        hub.wait_durable(&id(name), &written.version).await.unwrap();
        assert!(download(name).await > SECRET_BYTES / 2, "{name}");
        hub.transact(&id(name), move |tx| delete(tx, &secret)).await.unwrap().into_value();
    }
    for (name, ..) in HIDINGS {
        until(name, async || download(name).await < 500).await;
    }
    // A download loses the secret at once, and a backup when the store has been trimmed.
    let is_small = async || {
        program(&["backup", "backup"]).to(address(&hub)).in_dir(&dir).run().await.success();
        let path = dir.path().join("backup");
        let bytes = std::fs::read(&path).unwrap().len();
        std::fs::remove_file(path).unwrap();
        bytes < SECRET_BYTES / 4
    };
    until("a small backup", is_small).await;
}
