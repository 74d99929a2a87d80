//! The handle as a window uses it: from a thread without Tokio, and against what its user has seen.

mod agreement;
mod costs;
mod fields;
mod law;
mod sleep;
mod threads;

use std::path::Path;

use crdt::doc::{Shape, UndoOptions};
use crdt::sync::Interest;
use crdt::{Replicated, VersionVector};
use serde::{Deserialize, Serialize};
use serde_json::json;
use sync_daemon::Peer;
use sync_daemon_client::*;

use crate::support::{daemon, id, note, start_in, until, url, within};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Board {
    title: String,
    body: String,
    todo: Vec<Card>,
    done: Vec<Card>,
    #[serde(default)]
    photo: Option<AttachmentRef>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Card {
    id: String,
    notes: String,
}

fn card(id: &str, notes: &str) -> Card {
    Card { id: id.into(), notes: notes.into() }
}

/// Edits join one undo step however slow the machine is.
fn joined_steps() -> UndoOptions {
    let mut undo = UndoOptions::default();
    undo.capture_timeout_ms = 3_600_000;
    undo
}

fn options_with(initial: Board) -> OpenOptions<Board> {
    OpenOptions::new(initial).shape(Shape::new().text("/body").text("/*/*/notes")).undo(joined_steps())
}

fn options() -> OpenOptions<Board> {
    options_with(Board::default())
}

fn config(daemon: Option<String>, dir: Option<&Path>) -> ClientConfig {
    let mut config = ClientConfig::new("app", "", Interest::default());
    config.daemons = daemon.into_iter().collect();
    config.data_dir = dir.map(Path::to_owned);
    config
}

async fn open(config: ClientConfig) -> (Client, Handle<Board>) {
    let client = Client::start(config).await.unwrap();
    let board = client.open(&note(), options()).await.unwrap();
    (client, board)
}

async fn offline() -> (Client, Handle<Board>) {
    open(config(None, None)).await
}

async fn hub() -> (Peer, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    (start_in(&dir, daemon("hub", &[])).await, dir)
}

/// Gives one offline client what another has, so that a test decides when edits arrive.
async fn deliver(from: &Client, to: &Client) {
    let known = to.version(&note()).await.unwrap();
    let delta = from.read(&note(), move |doc| doc.delta_since(&known)).await.unwrap().unwrap();
    to.apply(&note(), crdt::sync::Kind::DOC, delta).await.unwrap();
}

fn type_into_body(board: &Handle<Board>, text: &str) {
    let push = |board: &mut Board| {
        board.body.push_str(text);
        Ok(())
    };
    board.now().update(push).unwrap();
}

fn set_title(board: &Handle<Board>, title: &str) {
    board.now().update_from_at("/title", &board.get().unwrap().title, &title.to_owned()).unwrap();
}

#[tokio::test]
async fn a_frame_keeps_a_letter_that_arrives_during_it() {
    let ((laptop, here), (phone, there)) = (offline().await, offline().await);
    type_into_body(&here, "tent");
    deliver(&laptop, &phone).await;
    let shown = here.get().unwrap();
    type_into_body(&there, "s");
    deliver(&phone, &laptop).await;
    here.now()
        .update_from(&shown, &Board { body: format!("2 {}", shown.body), ..Board::clone(&shown) })
        .unwrap();
    assert_eq!(here.get().unwrap().body, "2 tents");
}

#[tokio::test]
async fn a_menu_knows_its_steps_and_a_command_is_a_step_of_its_own() {
    let (_, board) = offline().await;
    assert_eq!((board.can_undo(), board.can_redo()), (false, false));
    type_into_body(&board, "Bring ");
    board.field("/body").unwrap().replace(6..6, "a tent.").unwrap();
    board.stop_capturing().unwrap();
    board
        .update_at("/body", |body: &mut String| Ok(std::mem::replace(body, body.to_uppercase())))
        .await
        .unwrap();
    assert!(board.now().undo().unwrap());
    assert_eq!(board.get().unwrap().body, "Bring a tent.");
    assert_eq!((board.can_undo(), board.can_redo()), (true, true));
    assert!(board.undo().await.unwrap());
    assert_eq!((&board.get().unwrap().body[..], board.can_undo()), ("", false));
}

#[tokio::test]
async fn undo_skips_the_edits_of_a_clone_and_keeps_its_redo() {
    let (_, board) = offline().await;
    type_into_body(&board, "typed");
    board.now().undo().unwrap();
    let quiet = board.without_undo();
    set_title(&quiet, "Imported");
    quiet
        .update_at("/todo", |todo: &mut Vec<Card>| Ok(std::mem::replace(todo, vec![card("a", "")])))
        .await
        .unwrap();
    quiet.record_field("id", "a", "/notes").unwrap().replace(0..0, "by the app").unwrap();
    assert_eq!((board.can_undo(), board.can_redo()), (false, true));

    let panics = std::panic::AssertUnwindSafe(|| quiet.now().edit(|_, _| panic!("in the app")));
    assert!(std::panic::catch_unwind(panics).is_err());
    assert!(board.now().redo().unwrap());
    type_into_body(&board, " more");
    while board.now().undo().unwrap() {}
    let expected =
        Board { title: "Imported".into(), todo: vec![card("a", "by the app")], ..Board::default() };
    assert_eq!(*board.get().unwrap(), expected);
}

#[tokio::test]
async fn an_edit_that_is_refused_leaves_the_handle_and_the_field_as_they_were() {
    let (_, board) = offline().await;
    let mut body = board.field("/body").unwrap();
    body.replace(0..0, "kept").unwrap();
    let refused = board.now().edit(|doc, _| *doc = crdt::Doc::new(crdt::ReplicaId::MIN));
    assert!(matches!(refused, Err(HandleError::Peer(PeerError::Edit(_)))), "{refused:?}");
    // The rollback runs on this thread's runtime.
    assert!(matches!(body.replace(4..4, "!"), Err(HandleError::Busy)));
    assert_eq!(body.text(), "kept");
    board.edit(|_, _| ()).await.unwrap();
    body.replace(4..4, "!").unwrap();
    assert_eq!(board.get().unwrap().body, "kept!");
    assert_ne!(board.now().read(|doc| doc.version().clone()).unwrap(), VersionVector::new());
}
