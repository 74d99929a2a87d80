//! The list of documents: `Peer::list_docs`, `/v1/docs` and `sync-daemon docs`.

use std::collections::BTreeSet;

use crdt::sync::{DocId, Interest};
use serde_json::Value;
use sync_daemon::internal::http;
use sync_daemon::{Credentials, DocQuery, Peer, PeerConfig, PeerError};

use super::{ask, json, reader};
use crate::support::{daemon, keys, program, url};

type IsExpected = fn(&str) -> bool;

async fn write(peer: &Peer, names: &[impl AsRef<str>]) {
    let mut written = Vec::new();
    for doc in names.iter().map(|name| name.as_ref().parse::<DocId>().unwrap()) {
        written.push((peer.transact(&doc, |tx| tx.put("x", fastrand::i64(..))).await.unwrap().version, doc));
    }
    for (version, doc) in written {
        assert!(matches!(peer.wait_durable(&doc, &version).await, Ok(()) | Err(PeerError::NoStore)));
    }
}

/// All names, and every `next` on the way.
async fn page_through(peer: &Peer, credentials: &Credentials, query: &str) -> (Vec<String>, Vec<String>) {
    let (mut names, mut cursors) = (Vec::new(), Vec::<String>::new());
    loop {
        let after = http::encode_percent(cursors.last().map_or("", String::as_str));
        let page = json(peer, credentials, &format!("/v1/docs?{query}&after={after}")).await;
        names.extend(
            page["docs"].as_array().unwrap().iter().map(|doc| doc["name"].as_str().unwrap().to_owned()),
        );
        let Some(next) = page["next"].as_str() else { return (names, cursors) };
        cursors.push(next.to_owned());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_have_every_readable_name_once_and_in_order() {
    let odd =
        ["a", "a b+c&d=%41", "a/ ", "a0", "menu", "menu/today", "Über/ß", "z\u{10ffff}"].map(str::to_owned);
    let numbered = (0..60).map(|n| format!("{}/{n}", ["a", "b", "secret"][n % 3]));
    let all: Vec<String> = odd.into_iter().chain(numbered).collect();
    let dir = tempfile::tempdir().unwrap();
    for data_dir in [None, Some(dir.path().to_owned())] {
        let config = PeerConfig { data_dir, keys: Some(keys()), cache_bytes: 1, ..daemon("n1", &[]) };
        let mut peer = Peer::start(config.clone()).await.unwrap();
        write(&peer, &all[..45]).await;
        if config.data_dir.is_some() {
            // A start moves the log into the tables. Documents are then in either of them, or in both.
            peer.shutdown().await;
            peer = Peer::start(config).await.unwrap();
        }
        write(&peer, &all[30..]).await;

        let cases: [(&[&str], &str, IsExpected); 7] = [
            (&["*"], "prefix=", |_| true),
            (&["*"], "prefix=a/", |name| name.starts_with("a/")),
            (&["*"], "prefix=none", |_| false),
            (&["*"], "contains=%C3%BCBER", |name| name == "Über/ß"),
            (&["b/*", "menu", "b/1", "b/2*", "a0", "gone"], "prefix=", |name| {
                name.starts_with("b/") || name == "menu" || name == "a0"
            }),
            (&["a/*", "b/*"], "prefix=b&contains=4", |name| name.starts_with("b/") && name.contains('4')),
            (&["a/*"], "prefix=secret/", |_| false),
        ];
        for (readable, query, is_expected) in cases {
            let expected =
                Vec::from_iter(BTreeSet::from_iter(all.iter().filter(|name| is_expected(name)).cloned()));
            for limit in [1, 7, 1_000_000] {
                let query = format!("{query}&limit={limit}");
                let (names, cursors) = page_through(&peer, &reader(readable), &query).await;
                assert_eq!(names, expected, "{readable:?} {query}");
                assert_eq!(cursors.len(), expected.len().saturating_sub(1) / limit, "{readable:?} {query}");
                assert!(cursors.iter().all(|cursor| expected.contains(cursor)), "{cursors:?}");
            }
        }
        for limit in ["0", "-1", "many"] {
            assert_eq!(ask(&peer, &reader(&["*"]), &format!("/v1/docs?limit={limit}")).await.0, 400);
        }
        peer.shutdown().await;
    }

    let interest = Interest { prefixes: vec!["menu".into()], names: vec![] };
    let peer = Peer::start(PeerConfig { data_dir: Some(dir.path().into()), interest, ..daemon("n1", &[]) });
    let page = peer.await.unwrap().list_docs(&DocQuery::default()).await.unwrap();
    assert_eq!(Vec::from_iter(page.docs.iter().map(|doc| &doc.name)), ["menu", "menu/today"]);
}

#[tokio::test]
async fn a_description_follows_edits_restarts_and_the_deletion() {
    let dir = tempfile::tempdir().unwrap();
    let config = PeerConfig { data_dir: Some(dir.path().into()), ..daemon("n1", &[]) };
    let (peer, anyone) = (Peer::start(config.clone()).await.unwrap(), Credentials::default());
    let note: DocId = "notes/a".parse().unwrap();
    assert_eq!(ask(&peer, &anyone, "/v1/docs/notes/a").await.0, 404);
    write(&peer, &["notes/a"]).await;
    let first = peer.doc_info(&note).await.unwrap().unwrap();

    let noise: String = std::iter::repeat_with(fastrand::alphanumeric).take(10_000).collect();
    let written = peer.transact(&note, move |tx| tx.put("noise", &*noise)).await.unwrap();
    peer.wait_durable(&note, &written.version).await.unwrap();
    let second = peer.doc_info(&note).await.unwrap().unwrap();
    assert_eq!((&*second.kind, second.events, second.durable), ("doc", 2, 2));
    assert_ne!(first.digest, second.digest);
    assert!(first.bytes < Some(200) && (7_000..11_000).contains(&second.bytes.unwrap()), "{second:?}");
    assert_eq!(json(&peer, &anyone, "/v1/docs/notes/a").await["version"], written.token().to_string());

    peer.shutdown().await;
    let peer = Peer::start(config).await.unwrap();
    assert_eq!(peer.list_docs(&DocQuery::default()).await.unwrap().docs, [second]);
    assert_eq!(json(&peer, &anyone, "/v1/docs/notes/a").await["events"], 2);
    assert_eq!(peer.status().await.unwrap().in_memory, 0, "describing a document does not load it");

    let deletion = peer.delete(&note).await.unwrap().unwrap();
    peer.wait_durable(&note, &deletion).await.unwrap();
    let listed = &json(&peer, &anyone, "/v1/docs").await["docs"][0];
    assert!(listed["kind"] == "deleted" && listed["bytes"].as_u64() < Some(200), "{listed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_prints_more_than_one_page() {
    let peer = Peer::start(daemon("n1", &[])).await.unwrap();
    let names: Vec<String> = (0..1100).map(|n| format!("notes/{n:05}")).collect();
    write(&peer, &names).await;
    let docs = async |args: &[&str]| program(&["docs"]).to(url(&peer)).args(args).run().await.success();
    let table = docs(&[]).await;
    assert!(table.lines().skip(1).map(|line| line.split_whitespace().next().unwrap()).eq(&names));
    let array: Vec<Value> = serde_json::from_str(&docs(&["--json"]).await).unwrap();
    assert!(array.iter().map(|doc| doc["name"].as_str().unwrap()).eq(&names));
    assert_eq!(docs(&["notes/", "--contains", "00999"]).await.lines().count(), 2);
    assert_eq!(serde_json::from_str::<Vec<Value>>(&docs(&["none", "--json"]).await).unwrap().len(), 0);
}
