//! Work on a large document runs outside its lane, and holds up neither the links nor work of another kind.

use std::sync::mpsc::channel;
use std::time::Duration;

use futures_util::future::join3;
use sync_daemon::Peer;
use sync_daemon_engine::lane::OFFLOAD_EVENTS;
use sync_daemon_store::platform::offload;
use tokio::sync::{mpsc, oneshot};

use crate::support::{client, daemon, has, note, put, start_in, until, url, within};

async fn make_large(peer: &Peer) -> crdt::VersionVector {
    let text = "x".repeat(OFFLOAD_EVENTS as usize);
    peer.transact(&note(), move |tx| tx.text("body").insert(0, &text)).await.unwrap().version
}

#[tokio::test]
async fn an_edit_is_sent_before_the_next_job_takes_its_document() {
    let hub = Peer::start(daemon("hub", &[])).await.unwrap();
    let app = Peer::start(client(&[url(&hub)])).await.unwrap();
    app.open(&note(), crdt::sync::Kind::DOC).await.unwrap();
    has(&app, &make_large(&hub).await).await;

    let (id, (began, has_begun)) = (note(), oneshot::channel());
    let ((end_first, first_ends), (end_last, last_ends)) = (channel::<()>(), channel::<()>());
    let first = hub.read_any(&id, move |_| {
        began.send(()).unwrap();
        _ = first_ends.recv();
        // After a slow job, the edit is offloaded too.
        std::thread::sleep(Duration::from_millis(2));
    });
    let others = async {
        has_begun.await.unwrap();
        // These wait in this order. The last one keeps the document until the app has the edit.
        let edit = put(&hub, "n", 1);
        let last = hub.read_any(&id, move |_| _ = last_ends.recv());
        let delivery = async {
            drop(end_first);
            let has_edit = async || app.read(&id, |doc| doc.get("/n").is_some()).await.unwrap() == Some(true);
            until("the edit's arrival", has_edit).await;
            drop(end_last);
        };
        join3(edit, last, delivery).await.1
    };
    let (first, last) = tokio::join!(first, others);
    assert_eq!((first.unwrap(), last.unwrap()), (Some(()), Some(())));
}

#[tokio::test]
async fn a_short_read_of_a_large_document_does_not_wait_for_long_jobs() {
    let dir = tempfile::tempdir().unwrap();
    let hub = start_in(&dir, daemon("hub", &[])).await;
    let version = make_large(&hub).await;
    hub.shutdown().await;
    // After a start, no job on the document has been slow.
    let hub = start_in(&dir, daemon("hub", &[])).await;

    let (began, mut has_begun) = mpsc::unbounded_channel();
    let mut ends = Vec::new();
    for _ in 0..=std::thread::available_parallelism().unwrap().get() {
        let (began, (end, has_ended)) = (began.clone(), channel::<()>());
        ends.push(end);
        tokio::spawn(offload(move || (began.send(()), has_ended.recv())));
        has_begun.recv().await;
    }
    let read = within("the read", hub.read_any(&note(), |doc| crdt::Replicated::version(doc).clone())).await;
    assert_eq!(read.unwrap(), Some(version));
}
