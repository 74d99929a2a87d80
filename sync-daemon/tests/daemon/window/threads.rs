//! Which thread may make which call. `pollster` stands for the executor of a toolkit.

use std::time::Duration;

use crdt::counter::PnCounter;
use pollster::block_on;
use tokio::runtime::{Builder, Runtime};

use super::*;

#[test]
fn a_thread_without_tokio_makes_every_call() {
    let runtime = Runtime::new().unwrap();
    let (hub, dir) = runtime.block_on(hub());
    let (soon, late) = (Duration::from_millis(1), crate::PATIENCE);
    block_on(async {
        let (client, board) = open(config(Some(url(&hub)), Some(&dir.path().join("app")))).await;
        type_into_body(&board, "tent");
        board.wait_stored().await.unwrap();
        board.wait_synced().await.unwrap();
        board.edit(|doc, _| doc.collect_garbage(&doc.version().clone())).await.unwrap();

        let version = client.version(&note()).await.unwrap();
        assert!(client.wait_for(&note(), &version, WriteConcern::N(2), late).await.unwrap().is_acked());
        assert!(!client.wait_for(&note(), &version, WriteConcern::N(9), soon).await.unwrap().is_acked());
        assert!(client.wait_for_token(&note(), &VersionToken::from(&version), late).await.unwrap());
        assert!(client.wait_seen(&note(), &version, hub.id(), late).await.unwrap());
        assert_eq!(client.list_docs(&DocQuery::starting_with("")).await.unwrap().docs.len(), 1);
        assert!(client.doc_info(&note()).await.unwrap().is_some());
        assert!(client.authors(&note()).await.unwrap().is_some());
        assert_eq!(client.progress().await.unwrap().unsynced, 0);
        assert_eq!(client.store_failure().await.unwrap(), None);
        client.update(&id("votes"), |votes: &mut PnCounter, cx| votes.add(1, cx)).await.unwrap().into_value();
        assert_eq!(client.observe(&id("votes"), PnCounter::get).next().await.unwrap(), 1);

        let (path, files) = (dir.path().join("map.svg"), board.attachments());
        let photo = board.attach(b"<svg/>", "image/svg+xml").await.unwrap();
        files.wait_durable(&photo.hash).await.unwrap();
        files.refresh().await.unwrap();
        while files.forget(&photo.hash).await.is_err() {
            std::thread::sleep(soon);
        }
        board.download(&photo, &path).await.unwrap();
        assert_eq!(board.attach_file(&path, "image/svg+xml").await.unwrap(), photo);
        assert_eq!(files.list().await.unwrap().len(), 1);
        files.delete(&photo.hash).await.unwrap();

        client.suspend().await.unwrap();
        client.resume();
        client.delete(&note()).await.unwrap();
        client.take_deleted(&note()).await.unwrap();
        client.dropped_copies("").await.unwrap();
        assert!(client.read_dropped_copy(&note(), "0").await.unwrap().is_none());
        assert!(client.reuse_name(&note()).await.unwrap());
        client.create(&id("new"), Board::default(), options()).await.unwrap().wait_synced().await.unwrap();
        client.unsubscribe(Interest::one(id("new"))).await.unwrap();
        while client.forget(&id("new")).await.is_err() {
            std::thread::sleep(soon);
        }
        client.shutdown().await.unwrap();
    });
}

/// The client's runtime does not run at all here, which is more than a slow disk or network can do to it.
#[test]
fn keys_apply_in_order_without_the_tasks_of_the_client_and_are_saved_later() {
    let (dir, runtime) =
        (tempfile::tempdir().unwrap(), Builder::new_current_thread().enable_all().build().unwrap());
    let (client, board) = runtime.block_on(open(config(None, Some(dir.path()))));
    let typed = "the quick brown fox ".repeat(100);
    for (count, key) in typed.char_indices() {
        type_into_body(&board, &key.to_string());
        assert_eq!(board.get().unwrap().body, typed[..=count]);
    }
    assert!(board.status().is_unsent() && !board.status().is_stored());
    runtime.block_on(client.shutdown()).unwrap();
    assert!(matches!(board.now().undo(), Err(HandleError::Peer(PeerError::Stopped))));

    let (_, board) = runtime.block_on(open(config(None, Some(dir.path()))));
    assert_eq!(board.get().unwrap().body, typed);
}

#[test]
fn every_key_that_was_accepted_during_a_shutdown_is_saved() {
    for _ in 0..10 {
        let dir = tempfile::tempdir().unwrap();
        let (client, board) = block_on(open(config(None, Some(dir.path()))));
        let mut body = board.field("/body").unwrap();
        body.replace(0..0, "x").unwrap();
        let closing = std::thread::spawn(move || block_on(client.shutdown()));
        while body.replace(0..0, "x").is_ok() {}
        closing.join().unwrap().unwrap();
        let (_, board) = block_on(open(config(None, Some(dir.path()))));
        assert_eq!(board.get().unwrap().body.len(), body.text().len());
    }
}

#[test]
fn a_window_waits_for_a_slow_edit_of_another_thread() {
    let (client, board) = block_on(offline());
    let (began, has_begun) = std::sync::mpsc::channel();
    let other = board.clone();
    let slow = std::thread::spawn(move || {
        for _ in 0..5 {
            // The document is lent to another thread, as it is for a large download.
            block_on(client.with(&note(), |driver, _| driver.expect_slow(&note()))).unwrap();
            let began = began.clone();
            let push = move |board: &mut Board| {
                began.send(())?;
                std::thread::sleep(Duration::from_millis(20));
                board.todo.push(card(&board.todo.len().to_string(), ""));
                Ok(())
            };
            block_on(other.update(push)).unwrap();
        }
    });
    for () in has_begun {
        type_into_body(&board, "x");
    }
    slow.join().unwrap();
    let board = board.get().unwrap();
    assert_eq!((&board.body[..], board.todo.len()), ("xxxxx", 5));
}

#[tokio::test]
async fn a_call_inside_a_closure_is_an_error_and_no_deadlock() {
    let (_, board) = offline().await;
    let inner = board.clone();
    let nested = move |_: &mut Board| Ok((inner.get().is_ok(), inner.can_undo(), inner.now().undo()));
    for outcome in [board.now().update(nested.clone()), board.update(nested).await] {
        assert!(matches!(outcome, Ok((true, false, Err(HandleError::Nested)))), "{outcome:?}");
    }
}

#[tokio::test]
async fn watchers_end_with_the_client_and_with_the_last_handle() {
    for shuts_down in [true, false] {
        let (client, board) = offline().await;
        let (mut content, mut status, mut peers) = (board.watch(), board.watch_status(), board.watch_peers());
        let (called, mut calls) = tokio::sync::mpsc::unbounded_channel();
        let _listener = board.on_change(move || _ = called.send(()));
        type_into_body(&board, "x");
        within("the callback", calls.recv()).await.unwrap();
        if shuts_down {
            client.shutdown().await.unwrap_err(); // the edit has nowhere to go
        } else {
            drop(board);
        }
        within("the content", async { while content.changed().await.is_ok() {} }).await;
        within("the status", async { while status.changed().await.is_ok() {} }).await;
        within("the peers", async { while peers.changed().await.is_ok() {} }).await;
        within("the listener", async { while calls.recv().await.is_some() {} }).await;
    }
}
