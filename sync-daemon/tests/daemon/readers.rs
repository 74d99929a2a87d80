//! A reader gets what a document shows, and its trash. Each route is searched for secrets that generated edits have deleted.

use std::collections::BTreeSet;
use std::path::Path;

use crdt::doc::{AnyDoc, Expand, UndoManager, UndoOptions};
use crdt::sync::Interest;
use crdt::{Doc, ReplicaId, Replicated, VersionVector};
use fastrand::Rng;
use serde_json::json;
use sync_daemon::{Grant, Peer, PeerConfig, PeerOptions};

use crate::support::{
    BINARY, JSON, Reply, Server, TestFile, address, admin_token, bearer, client, credentials, daemon, has,
    id, keys, note, only, send, start_in, until, url, within, writer, yjs_update,
};

/// The characters of a secret. Texts consist of whole secrets, so an edit at a multiple of this splits none.
const WIDTH: usize = 10;
const WRITERS: usize = 3;
const ROUNDS: usize = 4;

type Secrets = BTreeSet<u32>;

fn secrets_in(bytes: &[u8]) -> Secrets {
    let number = |rest: &[u8]| str::from_utf8(rest.get(..7)?).ok()?.parse::<u32>().ok();
    bytes.split(|byte| *byte == b'#').skip(1).filter_map(number).collect()
}

/// The content with its marks, and the trash.
fn view(doc: &AnyDoc) -> (String, Vec<String>) {
    let trash = doc.as_doc().unwrap().trash().into_iter().map(|record| record.value.to_string());
    (doc.rich_value().to_string(), trash.collect())
}

async fn view_at(peer: &Peer) -> (String, Vec<String>) {
    peer.read_any(&note(), view).await.unwrap().unwrap()
}

async fn shown_at(peer: &Peer) -> Secrets {
    let (content, trash) = view_at(peer).await;
    secrets_in((content + &trash.concat()).as_bytes())
}

/// The secrets in all events of a document, including those of deleted text.
fn decoded(doc: &Doc) -> Secrets {
    // A delta that stops short of the document's version is never a snapshot, so nothing in it is compressed.
    let mut later = doc.fork(ReplicaId::from_u128(2));
    later.transact(0, |tx| tx.put("later", true));
    secrets_in(&later.delta_or_snapshot(&VersionVector::new(), doc.version()).body)
}

fn viewer() -> Grant {
    Grant { sub: Some("eve".into()), read: vec!["notes/*".into(), "yjs/*".into()], ..Grant::default() }
}

async fn read(hub: &Peer, path: &str) -> Reply {
    send(address(hub), &format!("GET {path}"), &[&bearer(&viewer())], "").await
}

fn viewer_config(hub: &Peer) -> PeerConfig {
    PeerConfig { credentials: credentials(&viewer()), ..client(&[url(hub)]) }
}

async fn start_hub(dir: &Path) -> Peer {
    start_in(dir, PeerConfig { keys: Some(keys()), ..daemon("hub", &[]) }).await
}

/// Lets a reader catch up, and stops it. Returns the secrets in its document, and in the deltas that it has stored.
async fn received(reader: Peer, dir: &Path, hub: &Peer) -> Secrets {
    has(&reader, &hub.version(&note()).await.unwrap()).await;
    assert_eq!(view_at(&reader).await, view_at(hub).await);
    let mut found = reader.read(&note(), decoded).await.unwrap().unwrap();
    reader.shutdown().await;
    for file in std::fs::read_dir(dir).unwrap() {
        found.extend(secrets_in(&std::fs::read(file.unwrap().path()).unwrap_or_default()));
    }
    found
}

struct Writer {
    name: String,
    doc: Doc,
    undo: UndoManager,
    /// What the daemon is known to have.
    delivered: VersionVector,
    cards: Vec<String>,
    rng: Rng,
    last_secret: u32,
    now_ms: u64,
}

impl Writer {
    fn new(number: usize, seed: u64) -> Writer {
        let mut doc = Doc::new(ReplicaId::from_u128(1_000 + number as u128));
        Writer {
            name: format!("writer{number}"),
            undo: UndoManager::new(&mut doc, UndoOptions::default()),
            doc,
            delivered: VersionVector::new(),
            cards: Vec::new(),
            rng: Rng::with_seed(seed + number as u64),
            last_secret: 1_000_000 * (number as u32 + 1),
            now_ms: 0,
        }
    }

    fn secret(&mut self) -> String {
        self.last_secret += 1;
        format!("#{}é🦊", self.last_secret)
    }

    /// Makes a random edit. Writers share a text and a list. Each has its own keys, as the loser of a conflict stays.
    fn edit(&mut self) {
        let (secret, other) = (self.secret(), self.secret());
        self.now_ms += 1_000;
        let Writer { name, doc, undo, cards, rng, now_ms, last_secret, .. } = self;
        let (now, nested) = (*now_ms, format!("{name}-map"));
        let words = doc.text("text").map_or(0, |text| text.len() / WIDTH);
        let word = (words > 0).then(|| rng.usize(..words) * WIDTH).map(|start| start..start + WIDTH);
        match (rng.u8(..14), word) {
            (0 | 1, Some(word)) => doc.transact(now, |tx| tx.text("text").delete(word)),
            (2 | 3, Some(word)) => {
                let key = if rng.bool() { "link" } else { "image" };
                doc.transact(now, |tx| tx.text("text").mark(word, key, secret.as_str(), Expand::None));
            }
            (4, _) => doc.transact(now, |tx| tx.put(name, secret.as_str())),
            (5, _) => doc.transact(now, |tx| {
                let mut list = tx.list("list");
                match list.len() {
                    length if length > 0 && rng.bool() => _ = list.delete(rng.usize(..length)),
                    _ => list.push(secret.as_str()),
                }
            }),
            (6, _) if rng.bool() => doc.transact(now, |tx| tx.map(&nested).text("t").insert(0, &secret)),
            (6, _) => doc.transact(now, |tx| tx.delete(&nested)),
            (7, _) => {
                let card = format!("card{last_secret}");
                doc.transact(now, |tx| {
                    tx.map(&card).put("id", card.as_str());
                    tx.map(&card).put("pin", other.as_str());
                    tx.map(&card).text("body").insert(0, &secret);
                });
                cards.push(card);
            }
            (8, _) => {
                if let Some(card) = cards.pop().and_then(|card| doc.container_id(&card)) {
                    doc.transact(now, |tx| tx.move_to_trash(&card)).unwrap();
                }
            }
            (9, _) => {
                let own = doc.trash().into_iter().filter(|record| record.deleted_by == doc.author()).nth(1);
                if let Some(record) = own {
                    doc.transact(now, |tx| tx.delete_from_trash(&record.id)).unwrap();
                }
            }
            (10, _) => _ = undo.undo(doc, now),
            _ => {
                let place = rng.usize(..=words) * WIDTH;
                doc.transact(now, |tx| tx.text("text").insert(place, &secret));
            }
        }
    }

    /// Makes sure that even a short session has deleted text with a link, and a record in the trash.
    fn finish(&mut self) {
        let [word, link, kept] = [(); 3].map(|()| self.secret());
        self.doc.transact(self.now_ms, |tx| {
            tx.text("text").insert(0, &word);
            tx.text("text").mark(0..WIDTH, "link", link.as_str(), Expand::None);
            tx.map("last").put("id", kept.as_str());
        });
        let card = self.doc.container_id("last").unwrap();
        self.doc.transact(self.now_ms, |tx| tx.text("text").delete(0..WIDTH));
        self.doc.transact(self.now_ms, |tx| tx.move_to_trash(&card)).unwrap();
    }

    /// Sends its edits in one delta, and merges a download.
    async fn sync(&mut self, hub: &Peer) {
        let token = bearer(&writer(&self.name));
        if !self.delivered.covers(self.doc.version()) {
            let delta = self.doc.delta_since(&self.delivered).to_bytes();
            let reply = send(address(hub), "POST notes/a", &[BINARY, &token], delta).await;
            assert!(reply.status < 300, "{}", reply.text());
        }
        let file = send(address(hub), "GET notes/a?format=native", &[&token], "").await.body;
        self.doc.merge(&Doc::load(&file, ReplicaId::from_u128(1)).unwrap()).unwrap();
        self.delivered = self.doc.version().clone();
    }
}

/// The routes on which a reader has got a secret that the document never showed while the reader was there.
#[derive(Default)]
struct Leaks(Vec<String>);

impl Leaks {
    fn check(&mut self, route: &str, found: &Secrets, allowed: &Secrets) {
        if let Some(secret) = found.difference(allowed).next() {
            self.0.push(format!("{route}: #{secret}"));
        }
    }

    /// Tries each route as a reader who has never been there.
    async fn check_newcomer(&mut self, when: &str, hub: &Peer) {
        let (shown, dir) = (shown_at(hub).await, tempfile::tempdir().unwrap());
        let synced = received(start_in(&dir, viewer_config(hub)).await, dir.path(), hub).await;
        let file = read(hub, "notes/a?format=native").await.body;
        let loaded = Doc::load(&file, ReplicaId::from_u128(1)).unwrap();
        let downloaded = &decoded(&loaded) | &secrets_in(&file);
        assert_eq!(view(&AnyDoc::Doc(loaded)), view_at(hub).await);
        for (route, found) in [("sync", synced), ("download", downloaded)] {
            assert!(2 * found.intersection(&shown).count() >= shown.len(), "the search of {route} is blind");
            self.check(&format!("{route} {when}"), &found, &shown);
        }

        let views = ["", "?view=rich", "?view=typed", "?trash=true"];
        let others = ["/v1/docs", "/v1/docs/notes/a", "/v1/authors/notes/a", "/v1/changes"].map(String::from);
        for path in views.map(|query| format!("notes/a{query}")).iter().chain(&others) {
            let reply = read(hub, path).await;
            assert_eq!(reply.status, 200, "{path}: {}", reply.text());
            self.check(&format!("{path} {when}"), &secrets_in(&reply.body), &shown);
        }
        for path in ["/v1/versions/notes/a", "/v1/version/notes/a?id=early", "/v1/diff/notes/a?from=early"] {
            let refusal = read(hub, path).await.json_with(403);
            assert!(refusal["detail"].as_str().unwrap().contains("the right to write"), "{refusal}");
        }
    }
}

/// Has writers make at least this many events, while readers come and go.
async fn leaks_of_session(events: u64, keeps_history: bool) -> Vec<String> {
    let [hub_dir, online_dir, returning_dir] = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let hub = start_hub(hub_dir.path()).await;
    let online = start_in(&online_dir, viewer_config(&hub)).await;
    let mut writers = Vec::from_iter((0..WRITERS).map(|number| Writer::new(number, events)));
    if keeps_history {
        writers[0].doc.keep_history();
    }
    let (mut leaks, mut ever_shown, mut shown_early) = (Leaks::default(), Secrets::new(), Secrets::new());
    for round in 1..=ROUNDS {
        for (number, writer) in writers.iter_mut().enumerate() {
            let goal = writer.doc.version().total() + events.div_ceil((ROUNDS * WRITERS) as u64);
            while writer.doc.version().total() < goal {
                writer.edit();
            }
            // The last writer is offline between its first and its last round.
            if number == WRITERS - 1 && round == ROUNDS {
                writer.finish();
            } else if number == WRITERS - 1 && round > 1 {
                continue;
            }
            writer.sync(&hub).await;
            ever_shown.extend(shown_at(&hub).await);
        }
        if round == 2 {
            // These readers leave the daemon's caches full of content that is deleted later.
            shown_early = shown_at(&hub).await;
            let early = start_in(&returning_dir, viewer_config(&hub)).await;
            leaks.check("an early reader", &received(early, returning_dir.path(), &hub).await, &shown_early);
            hub.create_version(&note(), "early").await.unwrap();
        }
    }

    leaks.check("an online reader", &received(online, online_dir.path(), &hub).await, &ever_shown);
    let returning = start_in(&returning_dir, viewer_config(&hub)).await;
    let found = received(returning, returning_dir.path(), &hub).await;
    leaks.check("a returning reader", &found, &(&shown_early | &shown_at(&hub).await));
    leaks.check_newcomer("at first", &hub).await;

    let admin = format!("authorization: Bearer {}", admin_token());
    assert_eq!(send(address(&hub), "POST /v1/compact", &[&admin], "").await.status, 200);
    hub.shutdown().await;
    let hub = start_hub(hub_dir.path()).await;
    leaks.check_newcomer("after a compaction and a restart", &hub).await;

    let expected = view_at(&hub).await;
    assert!(!expected.1.is_empty(), "the trash is gone");
    for mut writer in writers {
        writer.sync(&hub).await;
        assert_eq!(view(&AnyDoc::Doc(writer.doc)), expected);
    }
    let kept = hub.read(&note(), decoded).await.unwrap().unwrap();
    assert!(!kept.is_subset(&shown_at(&hub).await), "the daemon has nothing to withhold");
    leaks.0
}

/// The sizes are those of plain deltas, of snapshots, and of compact files.
#[tokio::test(flavor = "multi_thread")]
async fn no_route_has_what_was_deleted() {
    for events in [60, 400, 1_500] {
        assert_eq!(leaks_of_session(events, false).await, [""; 0], "{events} events");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_route_has_what_was_deleted_from_an_aged_document() {
    assert_eq!(leaks_of_session(17_000, false).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_search_finds_the_deleted_text_of_a_document_that_keeps_its_history() {
    let leaks = leaks_of_session(1_500, true).await;
    for route in ["an online reader", "a returning reader", "sync at first", "download after"] {
        assert!(leaks.iter().any(|leak| leak.starts_with(route)), "{route} is not among {leaks:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_yjs_document_has_no_deleted_text_on_a_link_or_in_a_download() {
    let (server, room) = (Server::with_keys(PeerOptions::default()).await, id("yjs/a"));
    // The second update deletes the first eight characters of client 1.
    for update in [yjs_update(1, "#1000001#1000002"), vec![0, 1, 1, 1, 0, 8]] {
        assert!(server.send("POST yjs/a", &[BINARY, &bearer(&writer("ada"))], update).await.status < 300);
    }
    let config = PeerConfig { interest: Interest::one(room.clone()), ..viewer_config(&server.peer) };
    let (reader, version) = (Peer::start(config).await.unwrap(), server.peer.version(&room).await.unwrap());
    within("the room", reader.wait_covers(&room, &version)).await.unwrap();
    let synced = reader.read_any(&room, |doc| doc.delta_since(&VersionVector::new()).body).await.unwrap();
    for bytes in [synced.unwrap(), read(&server.peer, "yjs/a?format=native").await.body] {
        assert_eq!(secrets_in(&bytes), Secrets::from([1_000_002]));
    }
}

/// The names of the parts of attachments that a peer has.
async fn parts(peer: &Peer) -> String {
    let names = peer.documents().lanes().with_each(|driver| {
        let names = driver.node.versions().map(|(name, ..)| name.as_str());
        String::from_iter(names.filter(|name| name.starts_with('\u{fdd0}')))
    });
    names.await.unwrap().concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_finds_only_the_files_that_the_document_or_its_trash_refers_to() {
    let server = Server::with_keys(PeerOptions::default()).await;
    let (hub, ada) = (&server.peer, bearer(&writer("ada")));
    let [shown, trashed, removed] = [100, 101, 102].map(TestFile::of);
    for file in [&shown, &trashed, &removed] {
        hub.attachments(&note()).add(file.reader(), "image/png").await.unwrap();
    }
    let content = json!({
        "cover": format!("https://app.example/files/{}", shown.hash),
        "card": {"id": 1, "file": trashed.hash},
        "draft": removed.hash,
    });
    assert_eq!(server.send("PUT notes/a", &[JSON, &ada], content.to_string()).await.status, 201);
    let delete = |doc: &mut Doc, now| {
        let card = doc.container_id("card").unwrap();
        doc.transact(now, |tx| tx.move_to_trash(&card)).unwrap();
        doc.transact(now, |tx| tx.delete("draft"));
    };
    let version = hub.edit(&note(), delete).await.unwrap().version;

    let mentions = |text: &str| [&shown, &trashed, &removed].map(|it| text.contains(&it.hash.to_string()));
    assert_eq!(mentions(read(hub, "/v1/attachments/notes/a").await.text()), [true, true, false]);
    assert_eq!(mentions(server.send("GET /v1/attachments/notes/a", &[&ada], "").await.text()), [true; 3]);

    for interest in [Interest::one(note()), only("notes/"), Interest::everything()] {
        let reader = Peer::start(PeerConfig { interest, ..viewer_config(hub) }).await.unwrap();
        has(&reader, &version).await;
        let files = reader.attachments(&note());
        within("the list", files.refresh()).await.unwrap();
        assert_eq!(mentions(&parts(&reader).await), [false; 3]);
        for file in [&shown, &trashed] {
            assert!(within("the file", files.read(&file.hash)).await.unwrap() == file.bytes);
        }
        within("the list", files.refresh()).await.unwrap();
        assert_eq!(mentions(&parts(&reader).await), [true, true, false]);
    }

    // A site that may only read stores the files for its own readers.
    let grant = Grant { daemon: true, ..viewer() };
    let config = PeerConfig { credentials: credentials(&grant), ..daemon("site", &[url(hub)]) };
    let site = Peer::start(config).await.unwrap();
    until("the site has the file", async || parts(&site).await.contains(&shown.hash.to_string())).await;
}
