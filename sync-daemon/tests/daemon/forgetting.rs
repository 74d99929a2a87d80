//! Apps that stop receiving documents, and drop their copies of them.

use crdt::sync::{ForgetError, Interest};
use sync_daemon::{DocQuery, Event, Peer, PeerConfig, PeerError};

use crate::support::{Server, TestFile, client, has, id, note, only, put, start_in, url, within};

async fn content(peer: &Peer) -> Option<String> {
    peer.read(&note(), |doc| doc.value().to_string()).await.unwrap()
}

async fn refusal(peer: &Peer) -> ForgetError {
    let Err(PeerError::Forget(reason)) = peer.forget(&note()).await else { panic!("it was forgotten") };
    reason
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forgotten_document_can_be_edited_again_and_comes_back_on_the_same_link() {
    for interest in [Interest::one(note()), only("notes/")] {
        let (server, dir) = (Server::start().await, tempfile::tempdir().unwrap());
        let app =
            start_in(&dir, PeerConfig { interest: interest.clone(), ..client(&[url(&server.peer)]) }).await;
        let mut events = app.events();
        let write = async |key| {
            within("the edit", app.wait_durable(&note(), &put(&app, key, 1).await)).await.unwrap()
        };
        let forget = async || {
            app.unsubscribe(interest.clone()).await.unwrap();
            app.forget(&note()).await.unwrap();
            assert_eq!(content(&app).await, None);
        };
        let fetch = async || {
            app.subscribe(interest.clone()).await.unwrap();
            within("the document", app.wait_synced(&note())).await.unwrap();
            content(&app).await.unwrap()
        };
        write("a").await;
        assert_eq!(
            [refusal(&app).await, refusal(&server.peer).await],
            [ForgetError::Subscribed, ForgetError::Daemon]
        );
        forget().await;
        assert_eq!(fetch().await, r#"{"a":1}"#);
        forget().await;
        write("b").await;
        assert_eq!(content(&app).await.unwrap(), r#"{"b":1}"#);
        put(&server.peer, "c", 1).await;
        assert_eq!(fetch().await, r#"{"a":1,"b":1,"c":1}"#);
        forget().await;
        write("d").await;
        assert_eq!(content(&server.peer).await.unwrap(), r#"{"a":1,"b":1,"c":1,"d":1}"#);
        assert!(
            !std::iter::from_fn(|| events.try_recv().ok()).any(|it| matches!(it, Event::Disconnected { .. }))
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_document_is_forgotten_on_disk_with_its_attachments_once_a_daemon_has_them() {
    let (server, dir, file) = (Server::start().await, tempfile::tempdir().unwrap(), TestFile::of(100));
    let config = |peers: &[String]| PeerConfig { interest: Interest::default(), ..client(peers) };
    let offline = start_in(dir.path().join("app"), config(&[])).await;
    let version = put(&offline, "a", 1).await;
    offline.transact(&id("notes/b"), |tx| tx.put("x", 1)).await.unwrap().into_value();
    offline.attachments(&note()).add(file.reader(), "a/b").await.unwrap();
    assert_eq!(refusal(&offline).await, ForgetError::Unsynced);
    offline.shutdown().await;

    let app = start_in(dir.path().join("app"), config(&[url(&server.peer)])).await;
    within("the edit", app.wait_durable(&note(), &version)).await.unwrap();
    within("the file", app.attachments(&note()).wait_durable(&file.hash)).await.unwrap();
    app.forget(&note()).await.unwrap();
    // The copy is what a crash at this moment would leave.
    std::fs::create_dir(dir.path().join("crashed")).unwrap();
    for entry in std::fs::read_dir(dir.path().join("app")).unwrap().map(Result::unwrap) {
        std::fs::copy(entry.path(), dir.path().join("crashed").join(entry.file_name())).unwrap();
    }
    app.shutdown().await;
    for name in ["crashed", "app"] {
        let app = start_in(dir.path().join(name), config(&[])).await;
        let listed = app.list_docs(&DocQuery::default()).await.unwrap().docs;
        assert_eq!(Vec::from_iter(listed.iter().map(|doc| &*doc.name)), ["notes/b"], "{name}");
        assert_eq!(app.attachments(&note()).list().await.unwrap(), []);
        assert_eq!(app.status().await.unwrap().quarantined, [""; 0]);
        app.shutdown().await;
        has(&start_in(dir.path().join(name), client(&[url(&server.peer)])).await, &version).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_document_that_is_subscribed_again_is_synced_only_with_what_it_has_missed() {
    for interest in [Interest::one(note()), only("notes/")] {
        let server = Server::start().await;
        let config = PeerConfig { interest: interest.clone(), ..client(&[url(&server.peer)]) };
        let app = Peer::start(config).await.unwrap();
        put(&server.peer, "round", 0).await;
        for round in 1..20 {
            within("the document", app.wait_synced(&note())).await.unwrap();
            app.unsubscribe(interest.clone()).await.unwrap();
            // The daemon has handled the change of interest once it has confirmed a later edit.
            let other = id("other/a");
            let version = app.transact(&other, move |tx| tx.put("round", round)).await.unwrap().version;
            within("the edit", app.wait_durable(&other, &version)).await.unwrap();
            if round % 3 > 0 {
                put(&server.peer, "round", round).await;
            }
            app.subscribe(interest.clone()).await.unwrap();
            within("the document", app.wait_synced(&note())).await.unwrap();
            assert_eq!(content(&app).await, content(&server.peer).await);
        }
    }
}
