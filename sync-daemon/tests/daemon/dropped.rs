//! A daemon or an app keeps its copy of a deleted document if that has edits which the deleter had not seen.

use std::time::Duration;

use crdt::counter::PnCounter;
use crdt::dots::Cx;
use crdt::sync::Document;
use crdt::{Replicated, VersionVector};
use serde_json::json;
use sync_daemon::{Peer, PeerConfig, PeerOptions};

use crate::support::*;

/// Deletes a document at the hub, as if the line had been cut before the site's last edit. The two are not linked.
async fn delete_before(hub: &Peer, site: &Peer, name: &str, last_edit: impl AsyncFnOnce()) {
    let export = |doc: &crdt::doc::AnyDoc| (doc.kind(), doc.delta_since(&VersionVector::new()));
    let (kind, delta) = site.read_any(&id(name), export).await.unwrap().unwrap();
    hub.apply(&id(name), kind, delta).await.unwrap();
    hub.delete(&id(name)).await.unwrap().unwrap();
    last_edit().await;
}

async fn drop_an_edit(hub: &Peer, site: &Peer) {
    put(site, "seen", 1).await;
    delete_before(hub, site, "notes/a", async || drop(put(site, "late", 1).await)).await;
    site.add_peer(&url(hub)).await.unwrap();
    until("the deletion arrives", async || site.documents().is_deleted(&note()).await).await;
}

async fn keeps(site: &Peer, copies: usize) {
    until("the status counts the copies", async || site.status().await.unwrap().dropped_copies == copies)
        .await;
}

async fn edit(site: &Peer, name: &str, kind: &str, n: i64) {
    if kind == "typed" {
        let count = |counter: &mut PnCounter, cx: &mut Cx| counter.add(1, cx);
        site.update(&id(name), count).await.unwrap().into_value();
    } else {
        let body = json!({"map": {"n": n}}).to_string();
        let reply = send(address(site), &format!("PUT {name}?kind={kind}"), &[JSON], body).await;
        assert!(reply.summary().ends_with("durable"), "{}", reply.text());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn documents_of_all_kinds_are_kept_from_the_disk_unless_the_deleter_saw_everything() {
    let hub = Peer::start(daemon("hub", &[])).await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let site = start_in(&dir, daemon("site", &[])).await;
    let mut expected = Vec::new();
    for (n, kind) in ["doc", "typed", "yjs", "automerge"].repeat(5).into_iter().enumerate() {
        let name = format!("jobs/{n:02}");
        edit(&site, &name, kind, 1).await;
        delete_before(&hub, &site, &name, async || edit(&site, &name, kind, 2).await).await;
        expected.push(get(address(&site), &name).await.json());
    }
    put(&site, "seen", 1).await;
    delete_before(&hub, &site, "notes/a", async || ()).await;
    site.shutdown().await;

    let site = start_in(&dir, daemon("site", &[url(&hub)])).await;
    until("the deletion arrives", async || site.documents().is_deleted(&note()).await).await;
    keeps(&site, expected.len()).await;
    site.shutdown().await;

    let site = start_in(&dir, daemon("site", &[])).await;
    keeps(&site, expected.len()).await;
    let mut exported = Vec::new();
    for copy in site.dropped_copies("").await.unwrap() {
        exported.push(get(address(&site), &format!("{}?dropped={}", copy.name, copy.id)).await.json());
    }
    assert_eq!(exported, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_exports_and_discards_a_copy_whose_name_was_reused() {
    let hub = Server::start().await;
    let site = Server::start().await;
    drop_an_edit(&hub.peer, &site.peer).await;
    hub.peer.reuse_name(&note()).await.unwrap();
    put(&hub.peer, "new", 1).await;
    shows(site.address, "notes/a", json!({"new": 1})).await;
    keeps(&site.peer, 1).await;
    assert!(site.get("/metrics").await.text().contains("sync_daemon_dropped_copies 1"));
    assert!(hub.peer.dropped_copies("").await.unwrap().is_empty());

    let run = |args: &[&str]| program(args).to(site.address).run();
    run(&["status"]).await.says(0, "deletions have dropped edits in notes/a");
    run(&["dropped", "list"]).await.says(0, "notes/a");
    run(&["dropped", "export", "notes/a"]).await.says(0, r#"{"late":1,"seen":1}"#);
    run(&["dropped", "discard", "notes/a"]).await.says(0, "discarded");
    assert_eq!(site.peer.status().await.unwrap().dropped_copies, 0);
    assert_eq!(site.send("DELETE notes/a?dropped=", &[], "").await.status, 404);
    assert_eq!(site.get("notes/a").await.json(), json!({"new": 1}));
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_ends_a_copy() {
    let hub = Server::start().await;
    let site = Server::start().await;
    drop_an_edit(&hub.peer, &site.peer).await;
    keeps(&site.peer, 1).await;
    site.peer.shutdown().await;

    let mut config = daemon("site", &[]);
    config.data_dir = Some(site.dir.path().join("data"));
    let mut options = PeerOptions::default();
    options.retention.insert("notes/".into(), Duration::ZERO);
    let restarted = Peer::start_with(config, options).await.unwrap();
    until("the copy expires", async || restarted.dropped_copies("").await.unwrap().is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_writer_may_not_use_the_copies() {
    let site = Server::with_keys(PeerOptions::default()).await;
    let token = bearer(&writer("ada"));
    for line in ["GET /v1/docs?dropped=true", "GET notes/a?dropped=0", "DELETE notes/a?dropped=0"] {
        assert_eq!(site.send(line, &[&token], "").await.status, 403, "{line}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_keeps_its_work_in_many_documents_until_it_discards_it() {
    let hub = Peer::start(daemon("hub", &[])).await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let config = |peers: &[String]| PeerConfig { interest: only("jobs/"), ..client(peers) };
    let app = start_in(&dir, config(&[])).await;
    let count = 16 * sync_daemon_store::lanes::LANES + 1;
    for n in 0..count {
        let name = format!("jobs/{n}");
        let write = async |key: &'static str| {
            let change = move |doc: &mut crdt::Doc, now| doc.transact(now, |tx| tx.put(key, 1));
            app.edit(&id(&name), change).await.unwrap().into_value();
        };
        write("seen").await;
        delete_before(&hub, &app, &name, async || write("late").await).await;
    }
    app.shutdown().await;

    let app = start_in(&dir, config(&[url(&hub)])).await;
    keeps(&app, count).await;
    until("nothing is unsynced", async || app.documents().progress().await.unwrap().unsynced == 0).await;
    app.shutdown().await;

    let app = start_in(&dir, config(&[])).await;
    let copies = app.dropped_copies("").await.unwrap();
    assert_eq!(copies.len(), count);
    let name = id(&copies[0].name);
    let content = app.read_dropped_copy(&name, &copies[0].id).await.unwrap().unwrap();
    assert_eq!(content.value().to_string(), r#"{"late":1,"seen":1}"#);
    assert!(app.discard_dropped_copy(&name, &copies[0].id).await.unwrap());
    assert!(app.take_deleted(&name).await.unwrap().is_none());
    keeps(&app, count - 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_takes_the_states_of_a_reused_name_once_and_the_latest_first() {
    let hub = Peer::start(daemon("hub", &[])).await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let app = start_in(&dir, client(&[])).await;
    drop_an_edit(&hub, &app).await;
    app.shutdown().await;

    let app = start_in(&dir, client(&[])).await;
    app.reuse_name(&note()).await.unwrap();
    put(&app, "new", 1).await;
    app.delete(&note()).await.unwrap();
    assert_eq!(app.dropped_copies("").await.unwrap().len(), 1);
    for expected in [r#"{"new":1}"#, r#"{"late":1,"seen":1}"#] {
        let state = app.take_deleted(&note()).await.unwrap().unwrap();
        assert_eq!(state.value().to_string(), expected);
    }
    assert!(app.take_deleted(&note()).await.unwrap().is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_keeps_no_copy_of_untouched_initial_content() {
    let hub = Peer::start(daemon("hub", &[])).await.unwrap();
    put(&hub, "old", 1).await;
    hub.delete(&note()).await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let app = start_in(&dir, client(&[])).await;
    let initialize = |doc: &mut crdt::Doc, _| doc.initialize(&json!({"title": "Untitled"})).unwrap();
    app.edit(&note(), initialize).await.unwrap().into_value();
    app.add_peer(&url(&hub)).await.unwrap();
    until("the deletion arrives", async || app.documents().is_deleted(&note()).await).await;
    assert!(app.dropped_copies("").await.unwrap().is_empty());
    assert!(app.take_deleted(&note()).await.unwrap().is_some());
}
