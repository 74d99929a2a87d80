//! A deletion covers one document, and its name can be reused.

use crdt::Doc;
use crdt::counter::PnCounter;
use crdt::dots::Cx;
use crdt::sync::{Interest, Kind, OpenError};
use serde_json::{Value, json};
use sync_daemon::{Event, Grant, Peer, PeerConfig, PeerError, PeerOptions};
use sync_daemon_engine::lane::driver::Driver;

use crate::support::*;

const NOTE: &str = "notes/a";

async fn delete_and_reuse(peer: &Peer) {
    assert!(peer.delete(&note()).await.unwrap().is_some());
    assert!(peer.reuse_name(&note()).await.unwrap());
}

async fn content(peer: &Peer) -> Value {
    let text = peer.read(&note(), |doc| doc.value().to_string()).await.unwrap();
    text.map_or(Value::Null, |text| serde_json::from_str(&text).unwrap())
}

async fn reports_conflict(peer: &Peer) {
    until("the conflict is reported", async || peer.status().await.unwrap().deletion_conflicts == [NOTE])
        .await;
}

/// One field of each entry of a listing.
fn column(entries: &Value, field: &str) -> Value {
    entries.as_array().unwrap().iter().map(|entry| entry[field].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unrelated_document_keeps_its_versions_and_attachments_and_can_take_the_name() {
    let (home, laptop, file) = (Server::start().await, Server::start().await, TestFile::of(2_000));
    for server in [&home, &laptop] {
        let initialize = |doc: &mut Doc, _| doc.initialize(&json!({"title": "Untitled"})).unwrap();
        server.peer.edit(&note(), initialize).await.unwrap().into_value();
    }
    put(&home.peer, "years", 10).await;
    home.peer.create_version(&note(), "safe").await.unwrap();
    file.put(home.address, NOTE, &[]).await;
    put(&laptop.peer, "hello", 1).await;
    laptop.peer.delete(&note()).await.unwrap();

    laptop.peer.add_peer(&url(&home.peer)).await.unwrap();
    reports_conflict(&home.peer).await;
    // The laptop has no use for the file, and its tombstones for that must not count at home.
    let is_swept = async || {
        let count = |driver: &mut Driver| {
            driver.node.versions().filter(|(_, kind, _)| *kind == Kind::DELETED).count()
        };
        laptop.peer.documents().lanes().with_each(count).await.unwrap().iter().sum::<usize>() == 3
    };
    until("the laptop has swept the file", is_swept).await;
    program(&["status"]).to(home.address).run().await.says(0, "this daemon keeps notes/a");
    file.arrives(home.address, NOTE).await;

    program(&["reuse", NOTE]).to(home.address).run().await.fails(1, "a document of this name exists");
    program(&["reuse", "--copy", NOTE]).to(home.address).run().await.says(0, "replaced by a copy");
    shows(laptop.address, NOTE, json!({"title": "Untitled", "years": 10})).await;
    file.arrives(laptop.address, NOTE).await;
    home.peer.read_version(&note(), "safe").await.unwrap();
    assert!(home.peer.status().await.unwrap().deletion_conflicts.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn unrelated_documents_of_other_kinds_are_kept_too() {
    for kind in ["automerge", "yjs", "typed"] {
        let (home, laptop) = (Server::start().await, Server::start().await);
        for server in [&home, &laptop] {
            if kind == "typed" {
                let count = |counter: &mut PnCounter, cx: &mut Cx| counter.add(1, cx);
                server.peer.update(&note(), count).await.unwrap().into_value();
            } else {
                let created =
                    server.send(&format!("PUT {NOTE}?kind={kind}"), &[JSON], r#"{"map":{"n":1}}"#).await;
                assert_eq!(created.summary(), "201 durable");
            }
        }
        laptop.peer.delete(&note()).await.unwrap();
        laptop.peer.add_peer(&url(&home.peer)).await.unwrap();
        reports_conflict(&home.peer).await;

        let kept = home.peer.version(&note()).await.unwrap();
        home.peer.copy_to_reused_name(&note()).await.unwrap();
        until(kind, async || laptop.peer.version(&note()).await.unwrap() == kept).await;
        assert_eq!(laptop.peer.doc_info(&note()).await.unwrap().unwrap().kind, kind);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reused_name_has_nothing_of_the_old_document_even_after_a_restore() {
    let (server, file) = (Server::start().await, TestFile::of(100));
    merge(server.address, NOTE, json!({"old": 1})).await;
    let old_tag = format!("if-match: {}", server.get(NOTE).await.header("etag"));
    server.peer.create_version(&note(), "old").await.unwrap();
    file.put(server.address, NOTE, &[]).await;
    assert_eq!(server.send("POST /v1/reuse/notes/a", &[], "").await.status, 409);
    server.send("DELETE notes/a", &[], "").await;
    assert_eq!(merge(server.address, NOTE, json!({"new": 1})).await, "410 deleted");

    for is_reused in [true, false] {
        assert_eq!(server.send("POST /v1/reuse/notes/a", &[], "").await.json(), json!({"reused": is_reused}));
    }
    assert_eq!(server.get(NOTE).await.status, 404);
    assert_eq!(merge(server.address, NOTE, json!({"new": 1})).await, "201 durable");
    assert_eq!(server.send("PUT notes/a", &[JSON, &old_tag], "{}").await.status, 412);
    assert!(server.peer.read_version(&note(), "old").await.is_err());
    assert_eq!(file.request(server.address, "GET", NOTE, &[]).await.status, 404);

    let (listed, changes) = (server.get("/v1/docs").await.json(), server.get("/v1/changes").await.json());
    assert_eq!(column(&listed["docs"], "name"), json!([NOTE]));
    assert_eq!(column(&listed["docs"], "kind"), json!(["doc"]));
    assert_eq!(column(&changes["changes"], "doc"), json!([NOTE]));
    assert_eq!(column(&changes["changes"], "change"), json!(["created"]));

    let dir = server.dir.path();
    program(&["backup", "backup"]).to(server.address).in_dir(dir).run().await.success();
    program(&["restore", "backup", "--data-dir", "restored"]).in_dir(dir).run().await.success();
    let restored = start_in(dir.join("restored"), daemon("restored", &[])).await;
    assert_eq!(content(&restored).await, json!({"new": 1}));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_with_a_token_for_the_name_is_told_and_goes_on_with_the_new_document() {
    let (server, dir) = (Server::with_keys(PeerOptions::default()).await, tempfile::tempdir().unwrap());
    let grant = Grant { write: vec![NOTE.into()], ..writer("ada") };
    let config = |peers: &[String]| PeerConfig { credentials: credentials(&grant), ..client(peers) };
    let app = start_in(&dir, config(&[url(&server.peer)])).await;
    has(&app, &put(&server.peer, "old", 1).await).await;
    app.shutdown().await;

    let app = start_in(&dir, config(&[])).await;
    put(&app, "late", 1).await;
    for round in 1..=3 {
        delete_and_reuse(&server.peer).await;
        put(&server.peer, "round", round).await;
    }
    let mut events = app.events();
    app.add_peer(&url(&server.peer)).await.unwrap();
    within("the app has synced", app.wait_synced(&note())).await.unwrap();
    assert_eq!(content(&app).await, json!({"round": 3}));
    while !matches!(events.try_recv().unwrap(), Event::Deleted { doc } if doc == note()) {}
    let last_state = app.take_deleted(&note()).await.unwrap().unwrap();
    assert_eq!(last_state.value().to_string(), r#"{"late":1,"old":1}"#);

    delete_and_reuse(&app).await;
    let version = put(&app, "mine", 1).await;
    within("the daemon has it", app.wait_durable(&note(), &version)).await.unwrap();
    assert_eq!(content(&server.peer).await, json!({"mine": 1}));
    let file = TestFile::of(100);
    let attached = app.attachments(&note()).add(file.reader(), "text/plain").await.unwrap();
    within("the daemon has the file", app.attachments(&note()).wait_durable(&attached.hash)).await.unwrap();
    assert_eq!(server.peer.attachments(&note()).list().await.unwrap().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_device_keeps_what_it_wrote_under_a_deleted_name_until_that_is_reused() {
    for interest in [Interest::one(note()), only("notes/")] {
        let server = Server::start().await;
        put(&server.peer, "old", 1).await;
        server.peer.delete(&note()).await.unwrap();
        let app = Peer::start(PeerConfig { interest, ..client(&[]) }).await.unwrap();
        let version = put(&app, "offline", 1).await;
        app.add_peer(&url(&server.peer)).await.unwrap();
        let refused = within("the app is told", app.wait_durable(&note(), &version)).await;
        assert!(matches!(refused, Err(PeerError::DeletionConflict)), "{refused:?}");
        assert_eq!(content(&app).await, json!({"offline": 1}));

        app.remove_peer(&url(&server.peer)).await.unwrap();
        until("the link is gone", async || app.status().await.unwrap().links.is_empty()).await;
        server.peer.reuse_name(&note()).await.unwrap();
        put(&server.peer, "new", 1).await;
        app.add_peer(&url(&server.peer)).await.unwrap();
        within("the daemon has it", app.wait_durable(&note(), &version)).await.unwrap();
        assert_eq!(content(&server.peer).await, json!({"new": 1, "offline": 1}));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_is_too_long_stays_deleted() {
    let (peer, name) = (Peer::start(daemon("d", &[])).await.unwrap(), id(&"n".repeat(640)));
    peer.transact(&name, |tx| tx.put("x", 1)).await.unwrap().into_value();
    peer.delete(&name).await.unwrap();
    assert!(matches!(peer.reuse_name(&name).await, Err(PeerError::NameTooLong)));
    assert!(matches!(peer.open(&name, Kind::DOC).await, Err(PeerError::Open(OpenError::Deleted))));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_feed_ignores_a_later_document_until_that_has_the_name_here() {
    let (home, laptop) = (Server::start().await, Server::start().await);
    merge(home.address, NOTE, json!({"home": 1})).await;
    put(&laptop.peer, "first", 1).await;
    delete_and_reuse(&laptop.peer).await;
    put(&laptop.peer, "second", 1).await;
    let deletion = laptop.peer.delete(&note()).await.unwrap().unwrap();
    laptop.peer.add_peer(&url(&home.peer)).await.unwrap();
    within("home has it", home.peer.wait_durable(&note().successor().unwrap(), &deletion)).await.unwrap();

    let changes = async || column(&home.get("/v1/changes").await.json()["changes"], "change");
    assert_eq!(changes().await, json!(["created"]));
    home.send("DELETE notes/a", &[], "").await;
    assert_eq!(changes().await, json!(["deleted"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_copy_does_not_bring_a_deleted_document_back() {
    let server = Server::start().await;
    put(&server.peer, "secret", 1).await;
    server.peer.documents().begin_copy(&note()).await.unwrap();
    delete_and_reuse(&server.peer).await;
    assert_eq!(server.get(NOTE).await.status, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_whose_deletion_is_refused_never_counts_as_synced() {
    let (server, app) = (Server::start().await, Peer::start(client(&[])).await.unwrap());
    put(&server.peer, "kept", 1).await;
    put(&app, "draft", 1).await;
    delete_and_reuse(&app).await;
    app.add_peer(&url(&server.peer)).await.unwrap();
    let synced = within("the app is told", app.wait_synced(&note())).await;
    assert!(matches!(synced, Err(PeerError::Refused { .. })), "{synced:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_that_reuses_a_name_at_each_start_gets_its_confirmations() {
    let (server, dir) = (Server::start().await, tempfile::tempdir().unwrap());
    for round in 0..8 {
        let app = start_in(&dir, client(&[url(&server.peer)])).await;
        if round > 0 {
            delete_and_reuse(&app).await;
        }
        let version = put(&app, "round", round).await;
        within("the daemon has it", app.wait_durable(&note(), &version)).await.unwrap();
        has(&app, &put(&server.peer, "seen", round).await).await;
        app.shutdown().await;
    }
}
