//! A daemon frees the documents that it no longer carries, but never the only copy of an edit.

use std::path::Path;

use serde_json::json;
use sync_daemon::{Grant, KeptReason, Peer, PeerConfig};

use crate::support::{
    TestFile, address, credentials, daemon, get, id, keys, noise, only, program, send, start_in, until, url,
    within,
};

/// Starts a daemon that carries a prefix, and waits for its link.
async fn start_site(dir: &Path, prefix: &str, hub: Option<&Peer>) -> Peer {
    let peers = Vec::from_iter(hub.map(url));
    let site = start_in(dir, PeerConfig { interest: only(prefix), ..daemon("site", &peers) }).await;
    until("the link", async || site.documents().lanes().neighbours().all().len() == peers.len()).await;
    site
}

/// Edits a document, and waits until the edit is on the disk of `keeper`.
async fn write(peer: &Peer, name: &str, bytes: usize, keeper: &Peer) {
    let doc = id(name);
    let version = peer.transact(&doc, move |tx| tx.put("scan", noise(bytes))).await.unwrap().version;
    within("the edit's arrival", keeper.wait_covers(&doc, &version)).await.unwrap();
    keeper.wait_durable(&doc, &version).await.unwrap();
}

/// How many documents were freed, and the reason for each other one, in the order of their names.
async fn free(peer: &Peer) -> (usize, Vec<KeptReason>) {
    let freed = within("the answers", peer.free_documents()).await.unwrap();
    let mut kept = Vec::new();
    for group in &freed.kept {
        kept.extend(group.names.iter().map(|name| (name, group.reason)));
    }
    kept.sort();
    (freed.documents, kept.into_iter().map(|(_, reason)| reason).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_freed_document_leaves_with_its_attachments_and_comes_back_when_it_is_carried() {
    let [hub_dir, dir] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let hub = start_in(hub_dir.path(), daemon("hub", &[])).await;
    let site = start_site(dir.path(), "", Some(&hub)).await;
    let file = TestFile::of(1000);
    write(&site, "old/a", 10, &hub).await;
    file.put(address(&hub), "old/a", &[]).await;
    file.arrives(address(&site), "old/a").await;
    write(&site, "new/a", 10, &hub).await;
    site.shutdown().await;

    let site = start_site(dir.path(), "new/", Some(&hub)).await;
    program(&["compact"]).to(address(&site)).run().await.says(0, "compact --free");
    program(&["compact", "--free"]).to(address(&site)).run().await.says(0, "freed 1 document");
    let again = send(address(&site), "POST /v1/compact?free=true", &[], "").await.json_with(200);
    assert_eq!(again["freed"], json!({"documents": 0, "kept": []}));
    site.shutdown().await;

    let site = start_site(dir.path(), "", None).await;
    assert!(!site.documents().stores_attachments().await.unwrap());
    assert_eq!(get(address(&site), "/v1/doc/old/a").await.status, 404);
    assert_eq!(get(address(&site), "/v1/doc/new/a").await.status, 200);
    site.add_peer(&url(&hub)).await.unwrap();
    until("the document", async || get(address(&site), "/v1/doc/old/a").await.status == 200).await;
    file.arrives(address(&site), "old/a").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_only_the_site_has_is_kept() {
    let [hub_dir, dir] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let hub = start_in(hub_dir.path(), daemon("hub", &[])).await;
    let site = start_site(dir.path(), "old/", Some(&hub)).await;
    for name in ["attached", "behind", "deleted", "dropped", "edited", "saved", "tombstone"] {
        write(&site, &format!("old/{name}"), 10, &hub).await;
    }
    site.shutdown().await;

    let site = start_site(dir.path(), "old/", None).await;
    TestFile::of(1000).put(address(&site), "old/attached", &[]).await;
    write(&site, "old/dropped", 20, &site).await;
    write(&site, "old/edited", 20, &site).await;
    site.create_version(&id("old/saved"), "first").await.unwrap();
    site.delete(&id("old/tombstone")).await.unwrap();
    site.shutdown().await;
    write(&hub, "old/behind", 20, &hub).await;
    for doc in ["old/deleted", "old/dropped"].map(id) {
        let version = hub.delete(&doc).await.unwrap().unwrap();
        hub.wait_durable(&doc, &version).await.unwrap();
    }

    let site = start_site(dir.path(), "new/", Some(&hub)).await;
    let kept = vec![KeptReason::Unsent, KeptReason::Deleted, KeptReason::Unsent, KeptReason::Versions];
    assert_eq!(free(&site).await, (2, kept.clone()));
    assert_eq!(free(&site).await, (0, kept));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_daemon_vouches_only_for_what_it_carries_on_a_disk() {
    let [first_dir, second_dir] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let in_memory = Peer::start(daemon("hub", &[])).await.unwrap();
    let first = start_site(first_dir.path(), "old/", Some(&in_memory)).await;
    let second = start_site(second_dir.path(), "old/", Some(&in_memory)).await;
    write(&first, "old/a", 10, &second).await;
    first.shutdown().await;
    second.shutdown().await;

    let first = start_site(first_dir.path(), "new/", Some(&in_memory)).await;
    let second = start_site(second_dir.path(), "new/", Some(&first)).await;
    assert_eq!(free(&first).await, (0, vec![KeptReason::NoStore]));
    assert_eq!(free(&second).await, (0, vec![KeptReason::NoDaemon]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_learns_nothing_about_documents_that_it_may_not_read() {
    let [hub_dir, dir] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let hub = start_in(hub_dir.path(), PeerConfig { keys: Some(keys()), ..daemon("hub", &[]) }).await;
    let site = start_site(dir.path(), "old/", None).await;
    write(&site, "old/a", 10, &site).await;
    site.shutdown().await;

    let site = start_site(dir.path(), "new/", None).await;
    let grant = Grant { write: vec!["new/*".to_owned()], daemon: true, ..Grant::default() };
    site.set_access_token(credentials(&grant).access_token);
    site.add_peer(&url(&hub)).await.unwrap();
    until("the link", async || !site.documents().lanes().neighbours().all().is_empty()).await;
    assert_eq!(free(&site).await, (0, vec![KeptReason::Forbidden]));
}
