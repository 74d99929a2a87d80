//! Names, and the list of documents.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use serde_json::json;
use sync_daemon::Peer;
use sync_daemon::internal::http::encode_percent;

use super::documents::durable;
use super::feed::assert_feed;
use super::store::Store;
use crate::support::{address, bearer, bring, get, send, writer};

type IsExpected = fn(&str) -> bool;

/// Writes each name into the document of that name.
async fn write(peer: &Peer, names: &[String]) {
    for name in names {
        bring(peer, name).await;
        durable(peer, name).await;
    }
}

/// The names on all pages.
async fn list(to: SocketAddr, headers: &[&str], query: &str) -> Vec<String> {
    let (mut names, mut after) = (Vec::new(), String::new());
    loop {
        let page = send(to, &format!("GET /v1/docs?{query}&after={after}"), headers, "").await.json();
        names.extend(
            page["docs"].as_array().unwrap().iter().map(|doc| doc["name"].as_str().unwrap().to_owned()),
        );
        let Some(next) = page["next"].as_str() else { return names };
        assert!(names.iter().any(|name| name == next), "the cursor reveals {next:?}");
        after = encode_percent(next);
    }
}

fn sorted(names: &[String], is_expected: impl Fn(&str) -> bool) -> Vec<String> {
    Vec::from_iter(BTreeSet::from_iter(names.iter().filter(|name| is_expected(name)).cloned()))
}

pub(super) async fn awkward_names_are_kept_apart_and_in_order(store: Store) {
    let odd = [
        "a",
        "A",
        "a ",
        "a%",
        "a%b",
        "a_",
        "a_b",
        "axb",
        "a\\",
        "a\\b",
        "a/",
        "a//b",
        "a*",
        "a?",
        "[a]",
        "it's",
        "\"quoted\"",
        "{a,b}",
        "NULL",
        "$1",
        "--",
        "é",
        "e\u{301}",
        "Über/ß",
        "日本語",
        "\u{ffff}",
        "🦀",
        "a\u{10ffff}",
        "a\u{10ffff}z",
        "\u{10ffff}",
    ];
    let noise = std::iter::repeat_with(fastrand::alphanumeric).take(640).collect();
    let longest = [noise, "\u{10ffff}".repeat(160), format!("a{}zzz", "\u{10ffff}".repeat(159))];
    let names = Vec::from_iter(odd.map(str::to_owned).into_iter().chain(longest));
    let peer = store.start().await;
    write(&peer, &names).await;

    let peer = store.restart(peer).await;
    let to = address(&peer);
    assert_eq!(list(to, &[], "limit=4").await, sorted(&names, |_| true));
    for name in &names {
        let encoded = encode_percent(name);
        assert_eq!(get(to, &encoded).await.json(), json!({"name": name}));
        // A final `*` in a prefix is a wildcard.
        if !name.ends_with('*') {
            let query = format!("prefix={encoded}");
            assert_eq!(
                list(to, &[], &query).await,
                sorted(&names, |other| other.starts_with(name)),
                "{name}"
            );
            let within = names.iter().filter(|other| other.starts_with(name));
            assert_feed(to, &[], &query, &Vec::from_iter(within.map(|other| format!("created {other}"))))
                .await;
        }
    }
    for part in ["%", "_", "\\", "'"] {
        let found = list(to, &[], &format!("contains={}", encode_percent(part))).await;
        assert_eq!(found, sorted(&names, |name| name.contains(part)));
    }
    // No name has a zero byte, and PostgreSQL refuses one in a text.
    assert_eq!(list(to, &[], "prefix=a%00").await, [""; 0]);
    assert_feed(to, &[], "prefix=a%00", &[""; 0]).await;
    assert_eq!(get(to, "/v1/docs?prefix=a&after=a%00&limit=1").await.json()["docs"][0]["name"], "a ");
    peer.shutdown().await;
}

pub(super) async fn pages_have_every_readable_name_once(store: Store) {
    let numbered = (0..24).map(|n| format!("{}/{n}", ["a", "b", "secret"][n % 3]));
    let names =
        Vec::from_iter(["a0", "menu", "menu/today", "Über"].map(str::to_owned).into_iter().chain(numbered));
    let peer = store.start().await;
    write(&peer, &names[..20]).await;
    peer.shutdown().await;
    let peer = store.start_with_keys().await;
    write(&peer, &names[15..]).await;

    let cases: [(&[&str], &str, IsExpected); 8] = [
        (&["*"], "prefix=", |_| true),
        (&["*"], "prefix=a/", |name| name.starts_with("a/")),
        (&["*"], "prefix=none", |_| false),
        (&["*"], "contains=%C3%BCBER", |name| name == "Über"),
        (&["b/*", "menu", "b/1", "b/2*", "a0", "gone"], "prefix=", |name| {
            name.starts_with("b/") || name == "menu" || name == "a0"
        }),
        (&["a/*", "b/*"], "prefix=b&contains=1", |name| name.starts_with("b/") && name.contains('1')),
        (&["a/*"], "prefix=secret/", |_| false),
        (&[], "prefix=", |_| false),
    ];
    for (readable, query, is_expected) in cases {
        for limit in [1, 5, 1000] {
            let listed =
                list(address(&peer), &[&ada_with(readable)], &format!("{query}&limit={limit}")).await;
            assert_eq!(listed, sorted(&names, is_expected), "{readable:?} {query} {limit}");
        }
    }
    let token = ada_with(&["menu", "b/2*"]);
    assert_feed(address(&peer), &[&token], "limit=1", &["created menu", "created b/22"]).await;
    assert_feed(address(&peer), &[&token], "prefix=secret/", &[""; 0]).await;
    peer.shutdown().await;
}

/// The header with a token for these documents.
fn ada_with(documents: &[&str]) -> String {
    bearer(&sync_daemon::Grant {
        write: documents.iter().map(ToString::to_string).collect(),
        ..writer("ada")
    })
}
