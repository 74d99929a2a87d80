//! A hub knows its sites, and `status --cluster` reaches them through their links.

use sync_daemon::{Grant, Peer, PeerConfig, RetireError};

use crate::support::*;

const CHECK: [&str; 2] = ["status", "--cluster"];

/// A daemon that can only dial out.
fn site(name: &str, hub: &Peer) -> PeerConfig {
    PeerConfig { listen: None, ..daemon(name, &[url(hub)]) }
}

/// Waits for the names of the members, with `!` after those that are missing.
async fn members_become(hub: &Peer, expected: &[&str]) {
    until("the members", async || {
        let members = hub.status().await.unwrap().members.into_iter();
        Vec::from_iter(members.map(|member| member.name + if member.connected { "" } else { "!" }))
            == expected
    })
    .await;
}

/// A site that had dialed in vanished when it died, and the check said CONVERGED.
#[tokio::test(flavor = "multi_thread")]
async fn a_dead_site_is_missed_across_restarts_until_it_is_retired() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let hub = start_in(&dirs[0], daemon("hub", &[])).await;
    let shop = start_in(&dirs[1], site("shop", &hub)).await;
    let in_memory = Peer::start(site("cache", &hub)).await.unwrap();
    until_says(address(&hub), &CHECK, 0, "CONVERGED: 3 daemons").await;
    assert!(matches!(hub.retire_member("shop").await, Err(RetireError::Connected)));
    shop.shutdown().await;
    in_memory.shutdown().await;
    until_says(address(&hub), &CHECK, 3, "shop is missing").await;
    hub.shutdown().await;

    let hub = start_in(&dirs[0], daemon("hub", &[])).await;
    members_become(&hub, &["shop!"]).await;
    program(&["status"]).to(address(&hub)).run().await.says(0, "shop is missing");
    let id = hub.status().await.unwrap().members.remove(0).id;
    let metrics = get(address(&hub), "/metrics").await;
    assert!(metrics.text().contains(&format!("peer_up{{peer=\"member:shop/{id}\"}} 0")));
    program(&["peers", "retire", "other"]).to(address(&hub)).run().await.fails(1, "no such member");
    program(&["peers", "retire", "shop"]).to(address(&hub)).run().await.says(0, "retired shop");
    hub.shutdown().await;
    members_become(&start_in(&dirs[0], daemon("hub", &[])).await, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_that_has_moved_or_left_is_no_problem() {
    let dir = tempfile::tempdir().unwrap();
    let first = Peer::start(daemon("hub-10", &[])).await.unwrap();
    let second = Peer::start(daemon("hub-9", &[url(&first)])).await.unwrap();
    let shop = start_in(&dir, site("shop", &first)).await;
    members_become(&first, &["shop"]).await;
    shop.shutdown().await;
    members_become(&first, &["shop!"]).await;

    let shop = start_in(&dir, site("shop", &second)).await;
    let said = until_says(address(&first), &CHECK, 0, "CONVERGED: 3 daemons").await;
    assert!(said.find("hub-9").unwrap() < said.find("hub-10").unwrap(), "{said}");
    shop.remove_peer(&url(&second)).await.unwrap();
    members_become(&second, &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_with_a_limited_token_is_compared_on_its_documents_and_sees_no_others() {
    let hub = Peer::start(PeerConfig { keys: Some(keys()), ..daemon("hub", &[]) }).await.unwrap();
    put(&hub, "x", 1).await;
    let credentials = credentials(&Grant { read: vec!["shop/*".into()], daemon: true, ..Grant::default() });
    let config = PeerConfig { keys: Some(keys()), credentials, ..daemon("shop", &[url(&hub)]) };
    let shop = Peer::start(config).await.unwrap();
    let token = admin_token().to_string();
    let check = ["status", "--cluster", "--access-token", &token];
    until_says(address(&hub), &check, 0, "CONVERGED: 2 daemons").await;
    let said = until_says(address(&shop), &check, 0, "the documents that they share").await;
    assert!(!said.contains("notes/a"), "{said}");

    // The site may only read, so the hub never gets this.
    shop.transact(&id("shop/a"), |tx| tx.put("x", 1)).await.unwrap().into_value();
    for peer in [&hub, &shop] {
        until_says(address(peer), &check, 3, "different versions").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_daemon_without_keys_does_not_lend_its_token() {
    let hub = Peer::start(PeerConfig { keys: Some(keys()), ..daemon("hub", &[]) }).await.unwrap();
    let credentials = credentials(&Grant { daemon: true, ..writer("shop") });
    let shop = Peer::start(PeerConfig { credentials, ..daemon("shop", &[url(&hub)]) }).await.unwrap();
    let path = format!("/v1/status?via={}", hub.id());
    until("the refusal", async || get(address(&shop), &path).await.status == 409).await;
}
