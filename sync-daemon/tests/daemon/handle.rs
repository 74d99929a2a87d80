//! The handle that `Client::open` returns.

use std::time::{Duration, Instant};

use crdt::doc::Shape;
use crdt::sync::Interest;
use serde::{Deserialize, Serialize};
use sync_daemon::{Peer, PeerConfig};
use sync_daemon_client::{Abort, Client, ClientConfig, DocStatus, Handle, HandleError, OpenOptions};
use tokio::net::{TcpListener, TcpStream};

use crate::support::{address, daemon, note, start_in, url, within};

#[derive(Debug, Default, Serialize, Deserialize)]
struct Board {
    title: String,
    cards: Vec<Card>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Card {
    id: u32,
    notes: String,
}

fn config(daemon: Option<String>) -> ClientConfig {
    let mut config = ClientConfig::new("app", "", Interest { prefixes: vec![], names: vec![] });
    config.daemons = daemon.into_iter().collect();
    config
}

async fn open(config: ClientConfig) -> Handle<Board> {
    let client = Client::start(config).await.unwrap();
    let options = OpenOptions::new(Board::default()).shape(Shape::new().text("/cards/*/notes"));
    client.open(&note(), options).await.unwrap()
}

async fn add_cards(board: &Handle<Board>, count: u32) {
    let added = board.update(move |board| {
        board.cards.extend((0..count).map(|id| Card { id, notes: "tea".into() }));
        Ok(())
    });
    added.await.unwrap();
}

fn exclaim(card: &mut Card) -> Result<(), Abort> {
    card.notes.push('!');
    Ok(())
}

async fn set_title(hub: &Peer, title: &'static str) {
    hub.transact(&note(), move |tx| tx.put("title", title)).await.unwrap().into_value();
}

async fn until_title(board: &Handle<Board>, title: &str) {
    let mut changes = board.watch();
    while board.get().unwrap().title != title {
        within(title, changes.changed()).await.unwrap();
    }
}

async fn until_status(board: &Handle<Board>, holds: fn(&DocStatus) -> bool) {
    within("the status", board.watch_status().wait_for(holds)).await.unwrap();
}

/// The URL of a link to the hub that carries nothing until the function is called.
async fn held_link(hub: &Peer) -> (String, impl FnOnce() + use<>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("ws://{}", listener.local_addr().unwrap());
    let hub = address(hub);
    let relay = async move {
        let (mut near, _) = listener.accept().await?;
        tokio::io::copy_bidirectional(&mut near, &mut TcpStream::connect(hub).await?).await
    };
    (url, move || drop(tokio::spawn(relay)))
}

#[tokio::test]
async fn updates_undo_and_redo_can_be_read_at_once() {
    let board = open(config(None)).await;
    assert!(!board.undo().await.unwrap(), "initial content is no step");
    add_cards(&board, 1).await;
    assert_eq!(board.get().unwrap().cards.len(), 1);
    board.undo().await.unwrap();
    assert!(board.get().unwrap().cards.is_empty());
    board.redo().await.unwrap();
    board.update_at("/cards/0", exclaim).await.unwrap();
    let gui = std::thread::spawn(move || board.get().unwrap());
    assert_eq!(gui.join().unwrap().cards[0].notes, "tea!");
}

#[tokio::test]
async fn a_failed_update_writes_nothing() {
    let board = open(config(None)).await;
    let failed = board.update(|board| {
        board.title = "Trip".into();
        Err::<(), Abort>("no".into())
    });
    assert!(matches!(failed.await, Err(HandleError::Aborted(_))));
    assert_eq!(board.get().unwrap().title, "");
    assert!(!board.status().is_unsent());
}

#[tokio::test]
async fn the_shape_is_declared_and_applies_to_parts() {
    let board = open(config(None)).await;
    add_cards(&board, 2).await;
    board.update_at("/cards/0", exclaim).await.unwrap();
    assert!(board.edit(|doc, _| doc.text("/cards/0/notes").is_some()).await.unwrap());
    board.update_at("/cards", |cards: &mut Vec<Card>| Ok(cards.pop())).await.unwrap();
    assert_eq!(board.trash().await.unwrap().len(), 1);
}

#[tokio::test]
async fn a_mistyped_pattern_fails_to_open() {
    let client = Client::start(config(None)).await.unwrap();
    let options = OpenOptions::new(Board::default()).shape(Shape::new().text("/cards/*/ntoes"));
    assert!(matches!(client.open(&note(), options).await, Err(HandleError::Value(_))));
}

#[tokio::test]
async fn content_of_another_type_is_an_error_until_it_is_mended() {
    let board = open(config(None)).await;
    board.edit(|doc, now| doc.transact(now, |tx| tx.put("title", 7))).await.unwrap();
    assert!(matches!(board.get(), Err(HandleError::Value(_))));
    board.undo().await.unwrap();
    assert!(board.get().is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_follows_an_edit_a_deletion_and_a_reuse() {
    let dir = tempfile::tempdir().unwrap();
    let hub = start_in(dir.path().join("hub"), daemon("hub", &[])).await;
    let (url, connect) = held_link(&hub).await;
    let mut config = config(Some(url));
    config.data_dir = Some(dir.path().join("app"));
    let board = open(config).await;
    add_cards(&board, 1).await;
    assert!(board.status().is_unsent());
    until_status(&board, DocStatus::is_stored).await;
    connect();
    until_status(&board, DocStatus::is_synced).await;
    hub.delete(&note()).await.unwrap();
    until_status(&board, DocStatus::is_deleted).await;
    assert!(board.update_at("/cards/0", exclaim).await.is_err());
    hub.reuse_name(&note()).await.unwrap();
    until_status(&board, DocStatus::is_synced).await;
    assert_eq!(board.status().generation(), 1);
    assert!(board.get().unwrap().cards.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_document_that_is_not_carried_is_refused() {
    let interest = Interest { prefixes: vec!["photos/".into()], names: vec![] };
    let hub = Peer::start(PeerConfig { interest, ..daemon("hub", &[]) }).await.unwrap();
    let board = open(config(Some(url(&hub)))).await;
    until_status(&board, |status| status.refusal().is_some()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_device_follows_a_reused_name_with_its_early_edits() {
    for cards in [0, 1] {
        let dir = tempfile::tempdir().unwrap();
        let hub = start_in(dir.path(), daemon("hub", &[])).await;
        set_title(&hub, "Old").await;
        hub.delete(&note()).await.unwrap();
        hub.reuse_name(&note()).await.unwrap();
        set_title(&hub, "New").await;
        let (url, connect) = held_link(&hub).await;
        let board = open(config(Some(url))).await;
        add_cards(&board, cards).await;
        connect();
        within("the first sync", board.wait_synced()).await.unwrap();
        set_title(&hub, "Newer").await;
        until_title(&board, "Newer").await;
        assert_eq!(board.get().unwrap().cards.len(), cards as usize);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn initial_content_gives_way_after_a_sync() {
    let hub = Peer::start(daemon("hub", &[])).await.unwrap();
    hub.transact(&note(), |tx| tx.list("tags").push("theirs")).await.unwrap().into_value();
    let (url, connect) = held_link(&hub).await;
    let client = Client::start(config(Some(url))).await.unwrap();
    let options = OpenOptions::new(serde_json::json!({"tags": ["initial"]}));
    let handle = client.open(&note(), options).await.unwrap();
    let mut changes = handle.watch();
    connect();
    while *handle.get().unwrap() != serde_json::json!({"tags": ["theirs"]}) {
        within("the withdrawal", changes.changed()).await.unwrap();
    }
}

async fn median_update(cards: u32) -> Duration {
    let board = open(config(None)).await;
    add_cards(&board, cards).await;
    let path = format!("/cards/{}", cards / 2);
    let mut times = Vec::new();
    for _ in 0..301 {
        let started = Instant::now();
        board.update_at(&path, exclaim).await.unwrap();
        times.push(started.elapsed());
    }
    times.sort();
    times[times.len() / 2]
}

#[tokio::test]
#[ignore = "a benchmark; run it with --nocapture"]
async fn cost_of_changing_one_card() {
    let small = median_update(10).await;
    let large = median_update(1_000).await;
    println!("10 cards: {small:?}, 1,000 cards: {large:?}, ratio: {:.2}", large.div_duration_f64(small));
}

#[tokio::test]
async fn two_windows_share_one_handle_which_keeps_its_document() {
    let client = Client::start(config(None)).await.unwrap();
    let first = client.open(&note(), OpenOptions::new(Board::default())).await.unwrap();
    let second = client.open(&note(), OpenOptions::new(Board::default())).await.unwrap();
    let other = client.open(&note(), OpenOptions::new(serde_json::json!({}))).await;
    assert!(matches!(other, Err(HandleError::OpenAsOtherType)));

    add_cards(&first, 1).await;
    assert!(second.undo().await.unwrap());
    assert!(first.redo().await.unwrap());
    assert_eq!(second.get_at::<String>("/cards/0/notes").unwrap().as_deref(), Some("tea"));
    let busy = sync_daemon::PeerError::from(crdt::sync::ForgetError::Busy);
    assert_eq!(client.forget(&note()).await.unwrap_err().to_string(), busy.to_string());
}

#[tokio::test]
async fn the_status_names_a_refused_connection() {
    let hub =
        Peer::start(PeerConfig { keys: Some(crate::support::keys()), ..daemon("hub", &[]) }).await.unwrap();
    let board = open(config(Some(url(&hub)))).await;
    until_status(&board, |status| status.refusal().is_some()).await;
}

#[tokio::test]
async fn the_status_names_a_store_that_has_failed() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(None);
    config.data_dir = Some(dir.path().join("app"));
    let board = open(config).await;
    until_status(&board, DocStatus::is_stored).await;
    std::fs::remove_dir_all(dir.path().join("app")).unwrap();
    add_cards(&board, 1).await;
    until_status(&board, |status| status.store_failure().is_some()).await;
}
