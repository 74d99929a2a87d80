//! A handle of one release, on a document that another release or a colleague edits too.

use std::collections::BTreeMap;

use crdt::doc::{Shape, ValueErrorKind};
use crdt::sync::Interest;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use sync_daemon_client::{Client, ClientConfig, Content, Handle, HandleError, OpenOptions};

use crate::support::note;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Board {
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    cards: Vec<Card>,
    #[serde(default)]
    tasks: BTreeMap<String, Card>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Card {
    id: String,
    notes: String,
    kind: Kind,
    due: Option<u32>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Kind {
    Note,
}

fn card(id: &str, kind: Json) -> Json {
    json!({"id": id, "notes": "tea", "kind": kind, "due": null})
}

fn poll(id: &str) -> Json {
    card(id, json!({"Poll": {"votes": 1}}))
}

fn plain(id: &str) -> Json {
    card(id, json!("Note"))
}

async fn open<T: Content + Default>(shape: Shape, content: Json) -> Handle<T> {
    let mut config = ClientConfig::new("app", "", Interest::default());
    config.daemons.clear();
    let client = Client::start(config).await.unwrap();
    let handle = client.open(&note(), OpenOptions::new(T::default()).shape(shape)).await.unwrap();
    write(&handle, content).await;
    handle
}

/// Writes as another app would.
async fn write<T: Content>(handle: &Handle<T>, content: Json) {
    let shape = Shape::new().declared().text("/*/*/notes");
    handle
        .edit(move |doc, now| doc.transact(now, |tx| tx.reconcile_with("", &content, &shape)))
        .await
        .unwrap()
        .unwrap();
}

async fn stored<T: Content>(handle: &Handle<T>, path: &'static str) -> Json {
    handle.edit(move |doc, _| json!(doc.get(path))).await.unwrap()
}

#[tokio::test]
async fn records_of_a_new_variant_are_hidden_listed_and_kept() {
    let board =
        open::<Board>(Shape::new(), json!({"cards": [poll("a"), plain("b"), poll("c"), plain("d")]})).await;
    assert_eq!(Vec::from_iter(board.get().unwrap().cards.iter().map(|card| card.id.clone())), ["b", "d"]);
    let hidden = board.hidden().unwrap();
    assert_eq!(Vec::from_iter(hidden.iter().map(|part| &part.path[..])), ["/cards/0", "/cards/2"]);
    assert!(hidden[0].reason.to_string().contains("unknown variant `Poll`"), "{hidden:?}");

    // A path counts the cards that the app sees.
    assert_eq!(board.get_at::<String>("/cards/1/id").unwrap().unwrap(), "d");
    board.update_at("/cards/1/due", |due: &mut Option<u32>| Ok(due.replace(17))).await.unwrap();
    assert_eq!(stored(&board, "/cards/3/due").await, 17);

    // Serde skips the list while the app sees no card in it.
    let cards = board.update(|board| Ok(std::mem::take(&mut board.cards))).await.unwrap();
    assert_eq!(stored(&board, "/cards").await, json!([poll("a"), poll("c")]));
    let first = cards[0].clone();
    let pushed = board.update(|board| {
        board.cards.push(first);
        Ok(())
    });
    pushed.await.unwrap();
    assert_eq!(stored(&board, "/cards").await, json!([poll("a"), poll("c"), plain("b")]));
}

#[tokio::test]
async fn a_number_among_records_is_hidden() {
    let board = open::<Board>(Shape::new(), json!({"cards": [7, plain("a")]})).await;
    assert_eq!(board.get().unwrap().cards.len(), 1);
}

#[tokio::test]
async fn an_update_below_a_deleted_record_leaves_no_half_record() {
    let board = open::<Board>(Shape::new(), json!({"tasks": {"a": plain("a")}})).await;
    board.update(|board| Ok(board.tasks.remove("a"))).await.unwrap();
    let result = board.update_at("/tasks/a/due", |due: &mut Option<u32>| Ok(due.replace(17))).await;
    let Err(HandleError::Value(error)) = result else { panic!("{result:?}") };
    assert_eq!((error.path(), error.kind()), ("/tasks/a", &ValueErrorKind::NotFound));
    assert_eq!(stored(&board, "/tasks").await, json!({}));

    // A part that makes a readable value on its own creates the maps above it.
    let scores = open::<BTreeMap<String, BTreeMap<String, u32>>>(Shape::new(), json!({})).await;
    scores.update_at("/ada/chess", |score: &mut Option<u32>| Ok(score.replace(3))).await.unwrap();
    assert_eq!(scores.get().unwrap()["ada"]["chess"], 3);
}

#[tokio::test]
async fn a_form_keeps_what_a_colleague_has_written_meanwhile() {
    let board = open::<Board>(Shape::new().text("/cards/*/notes"), json!({"cards": [plain("a")]})).await;
    let base = board.get().unwrap();
    let mut typed = plain("a");
    typed["notes"] = json!("green tea");
    write(&board, json!({"cards": [plain("b"), typed]})).await;

    // The index of the form's card leads to another card now.
    let card = base.cards[0].clone();
    let edited = Card { notes: "tea, hot".into(), ..card.clone() };
    let refused = board.update_from_at("/cards/0", card, edited.clone()).await.unwrap_err();
    assert!(refused.to_string().contains("another record"), "{refused}");

    let overlaps = board.update_from(base, Board { cards: vec![edited], ..Board::default() }).await.unwrap();
    assert_eq!(
        Vec::from_iter(board.get().unwrap().cards.iter().map(|card| card.notes.clone())),
        ["tea", "green tea, hot"]
    );
    assert_eq!(Vec::from_iter(overlaps.iter().map(|overlap| &overlap.path[..])), ["/cards/0/notes"]);
}
