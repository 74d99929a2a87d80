//! The change feed.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use sync_daemon::feed::{ChangeKind, ChangeQuery};
use sync_daemon::{Peer, PeerConfig};

use super::store::Store;
use crate::support::{
    PATIENCE, address, client, credentials, get, has, merge, note, put, send, url, within, writer,
};

/// Each change of a page, such as `created notes/a`.
fn entries(page: &Value) -> Vec<String> {
    let changes = page["changes"].as_array().unwrap_or_else(|| panic!("{page}"));
    let text = |change: &Value, field| change[field].as_str().unwrap().to_owned();
    changes.iter().map(|change| format!("{} {}", text(change, "change"), text(change, "doc"))).collect()
}

fn cursor(of: &Value) -> String {
    format!("cursor={}", of["cursor"].as_str().unwrap())
}

/// The changes on all pages, and the last cursor as a parameter.
async fn read_all(to: SocketAddr, headers: &[&str], query: &str) -> (Vec<String>, String) {
    let (mut all, mut next) = (Vec::new(), query.to_owned());
    let filters = Vec::from_iter(query.split('&').filter(|it| !it.starts_with("cursor="))).join("&");
    loop {
        let page = send(to, &format!("GET /v1/changes?{next}"), headers, "").await.json();
        all.extend(entries(&page));
        if page["more"] == false {
            return (all, cursor(&page));
        }
        next = format!("{}&{filters}", cursor(&page));
    }
}

/// Returns the cursor after the expected changes. A change may appear a moment after it has become durable.
pub(crate) async fn assert_feed(
    to: SocketAddr,
    headers: &[&str],
    query: &str,
    expected: &[impl AsRef<str>],
) -> String {
    let (expected, started) = (Vec::from_iter(expected.iter().map(AsRef::as_ref)), Instant::now());
    loop {
        let (found, cursor) = read_all(to, headers, query).await;
        if found == expected {
            return cursor;
        }
        assert!(started.elapsed() < PATIENCE / 3, "{query}: expected {expected:?}, found {found:?}");
        tokio::time::sleep(Duration::from_millis(25)).await;
    }
}

async fn write(to: SocketAddr, docs: &[&str]) {
    for doc in docs {
        assert!(merge(to, doc, json!({"n": fastrand::u32(..)})).await.ends_with("durable"));
    }
}

pub(super) async fn the_feed_has_each_document_at_its_latest_change(store: Store) {
    let peer = store.start().await;
    let to = address(&peer);
    let empty = assert_feed(to, &[], "", &[""; 0]).await;
    write(to, &["c", "a", "b", "c"]).await;
    let seen = assert_feed(to, &[], &empty, &["created a", "created b", "created c"]).await;
    write(to, &["b", "d", "d"]).await;
    assert_eq!(send(to, "DELETE a", &[], "").await.text(), "durable\n");
    let later = ["changed b", "created d", "deleted a"];
    let end = assert_feed(to, &[], &seen, &later).await;
    assert_eq!(entries(&get(to, "/v1/changes?cursor=now").await.json()), [""; 0]);

    let peer = store.restart(peer).await;
    let to = address(&peer);
    assert_feed(to, &[], &seen, &later).await;
    assert_feed(to, &[], &end, &[""; 0]).await;
    assert_feed(to, &[], "", &["created c", "created b", "created d", "deleted a"]).await;
    for change in get(to, "/v1/changes").await.json()["changes"].as_array().unwrap() {
        let described = get(to, &format!("/v1/docs/{}", change["doc"].as_str().unwrap())).await.json();
        assert_eq!((&change["version"], &change["kind"]), (&described["version"], &described["kind"]));
    }
    write(to, &["c"]).await;
    assert_feed(to, &[], &end, &["changed c"]).await;
    peer.shutdown().await;
}

pub(super) async fn cursors_page_wait_and_belong_to_one_store(store: Store) {
    let peer = store.start().await;
    let to = address(&peer);
    write(to, &["a/1", "b/1", "a/2", "b/2", "a/3"]).await;
    let all = ["created a/1", "created b/1", "created a/2", "created b/2", "created a/3"];
    let end = assert_feed(to, &[], "limit=2", &all).await;
    let page = get(to, "/v1/changes?limit=4").await.json();
    assert!(entries(&page) == all[..4] && page["more"] == true, "{page}");
    for (n, change) in page["changes"].as_array().unwrap().iter().enumerate() {
        assert_feed(to, &[], &cursor(change), &all[n + 1..]).await;
    }
    let filtered = assert_feed(to, &[], "prefix=b/&limit=1", &["created b/1", "created b/2"]).await;
    assert_feed(to, &[], &filtered, &[""; 0]).await;

    let wait = format!("/v1/changes?{end}&prefix=b/&wait=50");
    let (woken, ()) = tokio::join!(get(to, &wait), write(to, &["a/4", "b/3"]));
    assert_eq!(entries(&woken.json()), ["created b/3"]);

    let elsewhere = store.another();
    let other = elsewhere.start().await;
    write(address(&other), &["a/1"]).await;
    let foreign = assert_feed(address(&other), &[], "", &["created a/1"]).await;
    assert_eq!(get(to, &format!("/v1/changes?{foreign}")).await.summary(), "410 unknown_cursor");
    assert_eq!(
        get(address(&other), &format!("/v1/changes?{end}&wait=50")).await.summary(),
        "410 unknown_cursor"
    );
    tokio::join!(peer.shutdown(), other.shutdown());
}

pub(super) async fn an_app_is_named_for_its_edits_and_its_deletion(store: Store) {
    let daemon = store.start_with_keys().await;
    let app = async |subject| {
        let config = PeerConfig { credentials: credentials(&writer(subject)), ..client(&[url(&daemon)]) };
        Peer::start(config).await.unwrap()
    };
    let (ada, bob, mut query) = (app("ada").await, app("bob").await, ChangeQuery::default());
    let mut next = async |wanted: ChangeKind| loop {
        let page = daemon.changes(&query).await.unwrap();
        query.cursor = Some(page.cursor.clone());
        if let Some(change) = page.changes.into_iter().find(|change| change.change == wanted) {
            return (change.edited.by.join(" "), change.edited.by_others);
        }
        within("a change", daemon.wait_for_changes(&page.cursor)).await.unwrap();
    };
    let version = put(&ada, "n", 1).await;
    assert_eq!(next(ChangeKind::Created).await, ("ada".to_owned(), false));
    has(&bob, &version).await;
    bob.delete(&note()).await.unwrap();
    assert_eq!(next(ChangeKind::Deleted).await, ("bob".to_owned(), false));
}
