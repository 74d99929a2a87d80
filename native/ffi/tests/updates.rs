//! The law of updates: one that crosses as JSON writes what Rust's typed `update_from` would, whatever arrives while it runs.
//!
//! The app is an older release than its colleague. It lacks a field, has a default that nobody stores, and cannot read some cards.
#![allow(clippy::unwrap_used, clippy::panic)] // a test may

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crdt::Doc;
use crdt::doc::{Shape, Value};
use crdt::sync::{DocId, Interest};
use fastrand::Rng;
use serde::{Deserialize, Serialize};
use serde_json::json;
use sync_daemon::{Peer, PeerConfig};
use sync_daemon_client::{AttachmentRef, Client, ClientConfig, Handle, OpenOptions};
use sync_daemon_ffi::{RawClient, RawDocument, RawOptions, RawPart, RawRule, RawUnit, start_raw_client};

const RULES: [(&str, &str); 3] = [("text", "/*/*/notes"), ("counter", "/*/*/votes"), ("set", "/*/*/tags")];

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Board<C> {
    todo: Vec<C>,
    done: Vec<C>,
}

impl<C> Default for Board<C> {
    fn default() -> Self {
        Board { todo: Vec::new(), done: Vec::new() }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct OldCard {
    id: String,
    title: String,
    notes: String,
    votes: i64,
    tags: BTreeSet<String>,
    kind: OldKind,
    #[serde(default)]
    pinned: bool,
    photo: Option<AttachmentRef>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
enum OldKind {
    #[default]
    Task,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct NewCard {
    id: String,
    title: String,
    notes: String,
    votes: i64,
    tags: BTreeSet<String>,
    kind: String,
    #[serde(default)]
    color: String,
    photo: Option<AttachmentRef>,
}

trait Card: Sized {
    fn new(rng: &mut Rng) -> Self;
    fn change(&mut self, rng: &mut Rng);
}

fn word(rng: &mut Rng) -> String {
    (0..3).map(|_| *rng.choice(&['a', 'b', 'é', '🦊']).unwrap()).collect()
}

fn photo(rng: &mut Rng) -> Option<AttachmentRef> {
    let hash = format!("{:064x}", rng.u8(..));
    serde_json::from_value(json!({"hash": hash, "size": rng.u8(..2), "type": rng.choice(["a/b", "c/d"])}))
        .unwrap()
}

impl Card for OldCard {
    fn new(rng: &mut Rng) -> Self {
        OldCard { id: format!("old{}", rng.u32(..)), notes: word(rng), ..OldCard::default() }
    }

    fn change(&mut self, rng: &mut Rng) {
        match rng.u8(..6) {
            0 => self.title = word(rng),
            1 => self.notes.insert_str(0, &word(rng)),
            2 => self.votes += 1,
            3 => _ = self.tags.insert(word(rng)),
            4 => self.pinned = !self.pinned,
            _ => self.photo = photo(rng),
        }
    }
}

impl Card for NewCard {
    fn new(rng: &mut Rng) -> Self {
        let kind = if rng.u8(..8) == 0 { "Poll" } else { "Task" }.to_owned();
        NewCard {
            id: format!("new{}", rng.u32(..)),
            kind,
            color: word(rng),
            notes: word(rng),
            ..NewCard::default()
        }
    }

    fn change(&mut self, rng: &mut Rng) {
        match rng.u8(..6) {
            0 => self.title = word(rng),
            1 => self.notes.push_str(&word(rng)),
            2 => self.votes += 10,
            3 => _ = self.tags.pop_first(),
            4 => self.color = word(rng),
            _ => self.photo = photo(rng),
        }
    }
}

/// Adds, changes, drags and deletes cards.
fn edit<C: Card>(board: &mut Board<C>, rng: &mut Rng, steps: usize) {
    for _ in 0..steps {
        let (from, to) =
            if rng.bool() { (&mut board.todo, &mut board.done) } else { (&mut board.done, &mut board.todo) };
        let action = if from.is_empty() { 0 } else { rng.u8(..8) };
        let index = rng.usize(..from.len().max(1));
        match action {
            0 | 1 => from.insert(index, C::new(rng)),
            2 => to.insert(rng.usize(..=to.len()), from.remove(index)),
            3 => _ = from.remove(index),
            _ => from[index].change(rng),
        }
    }
}

fn shape() -> Shape {
    Shape::new().text(RULES[0].1).counter(RULES[1].1).set(RULES[2].1).declared()
}

struct World {
    _directory: tempfile::TempDir,
    _daemon: Peer,
    app: Arc<RawClient>,
    colleague: Client,
}

struct Shared {
    document: Arc<RawDocument>,
    root: Arc<RawPart>,
    colleague: Handle<Board<NewCard>>,
}

impl World {
    async fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let listen = Some(([127, 0, 0, 1], 0).into());
        let daemon = Peer::start(PeerConfig { listen, ..PeerConfig::new("daemon") }).await.unwrap();
        let url = format!("ws://{}", daemon.local_addr().unwrap());
        let colleague =
            Client::start(ClientConfig::new("colleague", &url, Interest::default())).await.unwrap();
        let path = directory.path().to_str().unwrap().to_owned();
        let options = RawOptions {
            directory: path,
            server: Some(url),
            name: "app".into(),
            token: None,
            authority: None,
            user: None,
        };
        let app = start_raw_client(options).await.unwrap();
        World { _directory: directory, _daemon: daemon, app, colleague }
    }

    async fn open(&self, name: &str) -> Shared {
        let rules = RULES.map(|(name, pattern)| RawRule {
            name: name.into(),
            pattern: pattern.into(),
            field: String::new(),
        });
        let initial = to_json(&Board::default());
        let document = self.app.open_document(name.into(), initial, rules.into(), None).await.unwrap();
        let name: DocId = name.parse().unwrap();
        let colleague =
            self.colleague.open(&name, OpenOptions::new(Board::default()).shape(shape())).await.unwrap();
        Shared { root: Arc::clone(&document).root().unwrap(), document, colleague }
    }
}

impl Shared {
    fn value(&self) -> Value {
        Value::parse_json(&self.root.read().unwrap()).unwrap()
    }

    async fn converge(&self) {
        let wait = async {
            while self.value() != self.colleague.now().read(Doc::value).unwrap() {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), wait).await.unwrap();
    }

    async fn let_colleague(&self, edit: impl FnOnce(&mut Board<NewCard>)) {
        let change = |board: &mut Board<NewCard>| {
            edit(board);
            Ok(())
        };
        self.colleague.now().update(change).unwrap();
        self.converge().await;
    }

    /// The oracle.
    fn typed_result(&self, base: &Board<OldCard>, edited: &Board<OldCard>) -> Value {
        let mut doc = Doc::new(crdt::ReplicaId::from_u128(1));
        self.colleague.now().read(|theirs| doc.merge(theirs)).unwrap().unwrap();
        doc.transact(u64::from(u32::MAX) << 10, |tx| tx.update_from("", &shape().hide_unfit(), base, edited))
            .unwrap();
        doc.value()
    }
}

fn read(json: &str) -> Board<OldCard> {
    Value::parse_json(json).unwrap().hydrate_fitting().unwrap().0
}

/// The app does not see the polls, so it has not said on which side of one a card goes. The order of such a column is left out.
fn comparable(board: &Value) -> serde_json::Value {
    let mut board = board.to_json().unwrap();
    for column in ["todo", "done"] {
        let cards = board[column].as_array_mut().unwrap();
        if cards.iter().any(|card| card["kind"] == "Poll") {
            cards.sort_by_key(|card| card["id"].to_string());
        }
    }
    board
}

fn to_json(board: &Board<OldCard>) -> String {
    serde_json::to_string(board).unwrap()
}

fn seeds() -> std::ops::Range<u64> {
    let variable = |name, default| std::env::var(name).map_or(default, |text| text.parse().unwrap());
    let first = variable("FIRST_SEED", 0);
    first..first + variable("SEEDS", 60)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_update_and_a_form_write_what_the_typed_call_writes() {
    let world = World::start().await;
    for seed in seeds() {
        let rng = &mut Rng::with_seed(seed);
        let shared = world.open(&format!("boards/{seed}")).await;
        shared.let_colleague(|board| edit(board, rng, 12)).await;
        for round in 0..4 {
            // An update is open while the colleague edits, whereas a form begins its update afterwards.
            let is_form = rng.bool();
            let early = (!is_form).then(|| shared.root.begin(true).unwrap());
            let base = read(&shared.root.read().unwrap());
            let mut edited = base.clone();
            edit(&mut edited, rng, 3);
            let steps = rng.usize(..4);
            shared.let_colleague(|board| edit(board, rng, steps)).await;

            let expected = comparable(&shared.typed_result(&base, &edited));
            if let Some(draft) = early {
                draft.commit(to_json(&base), to_json(&edited)).unwrap();
            } else {
                let draft = shared.root.begin(true).unwrap();
                let before = read(&draft.read().unwrap());
                draft.commit_form(to_json(&before), to_json(&base), to_json(&edited)).unwrap();
            }
            let actual = comparable(&shared.value());
            assert!(actual == expected, "seed {seed}, round {round}, form: {is_form}\n{actual}\n{expected}");
            shared.converge().await;
        }
        shared.document.release().unwrap();
    }
    world.app.shut_down().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_update_of_a_record_follows_it_to_another_list() {
    let world = World::start().await;
    let shared = world.open("boards/a").await;
    let card = |id: &str| NewCard { id: id.into(), kind: "Task".into(), ..NewCard::default() };
    shared.let_colleague(|board| board.todo = vec![card("a"), card("b")]).await;

    let draft = shared.root.record("id".into(), r#""a""#.into()).unwrap().begin(true).unwrap();
    shared.let_colleague(|board| board.done.push(board.todo.remove(0))).await;
    draft
        .commit(json!({"id": "a", "title": ""}).to_string(), json!({"id": "a", "title": "Tent"}).to_string())
        .unwrap();

    let board = read(&shared.root.read().unwrap());
    assert_eq!((board.todo[0].title.as_str(), board.done[0].title.as_str()), ("", "Tent"));
}

/// Two devices that each wrote fields into one map could leave the hash of one file with the type of the other.
#[tokio::test(flavor = "multi_thread")]
async fn a_reference_to_an_attachment_is_replaced_as_a_whole() {
    let world = World::start().await;
    let shared = world.open("boards/a").await;
    let mut before = Board::default();
    let mut containers = Vec::new();
    for content in [b"<a/>", b"<b/>"] {
        let reference = shared.document.attach(content.into(), "image/svg+xml".into()).await.unwrap();
        let card = OldCard {
            id: "a".into(),
            photo: serde_json::from_str(&reference).unwrap(),
            ..OldCard::default()
        };
        let after = Board { todo: vec![card], done: Vec::new() };
        shared.root.begin(true).unwrap().commit(to_json(&before), to_json(&after)).unwrap();
        shared.converge().await;

        let photo = shared.colleague.get().unwrap().todo[0].photo.clone().unwrap();
        assert_eq!(shared.colleague.attachment(&photo).await.unwrap(), content);
        containers.push(shared.colleague.now().read(|doc| doc.container_id("/todo/0/photo")).unwrap());
        before = after;
    }
    assert_ne!(containers[0], containers[1]);
}

/// Two devices that each wrote the default with their change counted it twice.
#[test]
fn the_default_of_a_counter_counts_once() {
    let mut docs = [1, 2].map(|id| Doc::new(crdt::ReplicaId::from_u128(id)));
    let shape = Shape::new().counter("/stock").declared();
    for doc in &mut docs {
        doc.transact(0, |tx| tx.update_structs("", &shape, &json!({"stock": 10}), &json!({"stock": 9})))
            .unwrap();
    }
    let [mut first, second] = docs;
    first.merge(&second).unwrap();
    assert_eq!(first.get("/stock"), Some(8.into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_changes_its_variant_keeps_the_keys_that_the_app_does_not_know() {
    let world = World::start().await;
    let rule = RawRule { name: "tag".into(), pattern: "/blocks/*".into(), field: "type".into() };
    let rules = vec![rule, RawRule { name: "text".into(), pattern: "/notes".into(), field: String::new() }];
    let board = |block| json!({"blocks": [block]}).to_string();
    for is_busy in [false, true] {
        let stored = board(json!({"id": "a", "type": "note", "body": "x", "color": "blue"}));
        let document =
            world.app.open_document(format!("{is_busy}"), "{}".into(), rules.clone(), Some(stored));
        let root = document.await.unwrap().root().unwrap();
        let draft = root.begin(true).unwrap();
        if is_busy {
            let notes = root.at("/notes".into()).unwrap().open_field(RawUnit::Utf16).unwrap();
            notes.replace(0, 0, "typed meanwhile".into()).unwrap();
        }
        let before = board(json!({"id": "a", "type": "note", "body": "x"}));
        draft.commit(before, board(json!({"id": "a", "type": "picture", "width": 640}))).unwrap();

        let value: serde_json::Value = serde_json::from_str(&root.read().unwrap()).unwrap();
        let block = &value["blocks"][0];
        assert_eq!((&block["type"], &block["color"]), (&json!("picture"), &json!("blue")), "{value}");
    }
}

/// With `1.0` here and `1` in JavaScript, an initial list appeared twice.
#[tokio::test(flavor = "multi_thread")]
async fn whole_floats_in_initial_content_are_written_as_in_javascript() {
    let world = World::start().await;
    let initial = json!({"zooms": [0.5, 1.0, 1e300]}).to_string();
    let document = world.app.open_document("a".into(), initial, Vec::new(), None).await.unwrap();
    assert_eq!(document.root().unwrap().read().unwrap(), json!({"zooms": [0.5, 1, 1e300]}).to_string());
}

/// The file has the JSON of the sample that each language writes and reads in the scenarios.
#[test]
fn rust_reads_and_writes_the_sample_of_the_scenarios() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Sample {
        nothing: Option<String>,
        when: String,
        bytes: Vec<u8>,
        whole: f64,
        infinite: f64,
        big: i64,
        emoji: String,
        like_tag: std::collections::BTreeMap<String, String>,
    }
    let sample = Sample {
        nothing: None,
        when: "2030-01-31T12:30:00.250Z".into(),
        bytes: vec![0, 1, 255],
        whole: 2.0,
        infinite: f64::NEG_INFINITY,
        big: 9_007_199_254_740_993,
        emoji: "👩‍👩‍👧 e\u{301}".into(),
        like_tag: [("$bytes".into(), "00".into())].into(),
    };
    let stored = Value::parse_json(include_str!("../../tests/sample.json")).unwrap();
    assert_eq!(stored.hydrate::<Sample>().unwrap(), sample);

    let mut doc = Doc::new(crdt::ReplicaId::from_u128(1));
    doc.transact(0, |tx| tx.reconcile_with("", &sample, &Shape::new().bytes("/bytes"))).unwrap();
    assert_eq!(doc.value(), stored);
}
