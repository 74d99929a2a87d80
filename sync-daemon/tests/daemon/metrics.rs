//! Metrics, and the state and lag of peers.

use std::collections::{BTreeMap, BTreeSet};

use crdt::sync::Interest;
use hyper::{Method, StatusCode};
use serde_json::Value;
use sync_daemon::internal::http;
use sync_daemon::{Certificate, Credentials, Peer, PeerConfig, Status};

use crate::support::{
    PATIENCE, Process, client, daemon, free_address, has, program, put, start_in, until, url, within,
};

async fn get(peer: &Peer, path: &str) -> (StatusCode, String) {
    http::get(&url(peer), path, PATIENCE).await.unwrap()
}

/// The value of each series, without the common prefix of their names.
async fn scrape(peer: &Peer) -> BTreeMap<String, f64> {
    let (_, text) = get(peer, "/metrics").await;
    let mut values = BTreeMap::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        let (series, value) = line.strip_prefix("sync_daemon_").unwrap().rsplit_once(' ').unwrap();
        assert_eq!(values.insert(series.to_owned(), value.parse().unwrap()), None, "{series} is there twice");
    }
    values
}

async fn status_when(peer: &Peer, what: &str, holds: impl Fn(&Status) -> bool) -> Status {
    let mut status = None;
    until(what, async || holds(status.insert(peer.status().await.unwrap()))).await;
    status.unwrap()
}

fn is_level(status: &Status, links: usize) -> bool {
    status.links.len() == links
        && status.links.iter().all(|link| link.behind == 0 && link.lag_ms == 0)
        && status.peers.iter().all(|peer| peer.behind == 0)
}

/// Events counted as delivered once they were in the socket's buffer, and a peer without a link had no lag at all.
#[tokio::test]
#[cfg_attr(not(unix), ignore = "needs signals")]
async fn lag_grows_while_a_peer_is_stopped_or_down() {
    let (dir, address) = (tempfile::tempdir().unwrap(), free_address());
    let start = || Process::spawn(dir.path(), address, &["--name", "b"]);
    let mut b = start();
    b.ready().await;
    let a = Peer::start(daemon("a", &[address.to_string()])).await.unwrap();
    status_when(&a, "the link", |status| is_level(status, 1)).await;
    let first = put(&a, "x", 0).await.total();
    let up = status_when(&a, "the confirmation", |status| is_level(status, 1)).await;
    let (peer, link) = (&up.peers[0], &up.links[0]);
    assert_eq!((peer.id.as_ref(), peer.name.as_deref()), (Some(&link.id), Some("b")));
    assert_eq!((link.dialed, link.url.as_ref()), (true, Some(&peer.url)));
    let series = |name: &str| format!("{name}{{peer=\"{}\"}}", peer.url);

    b.signal("STOP");
    // The signal takes effect a little later, so an edit may still get through.
    let before = within("an edit that stays unconfirmed", async {
        let mut before = first;
        loop {
            let after = put(&a, "x", before as i64).await.total();
            let is_decided = |status: &Status| is_level(status, 1) || status.links[0].lag_ms > 500;
            if !is_level(&status_when(&a, "the lag", is_decided).await, 1) {
                return before;
            }
            before = after;
        }
    });
    let before = before.await;
    let missed = put(&a, "y", 1).await.total() - before;
    let stopped = a.status().await.unwrap();
    assert!(stopped.peers[0].connected);
    assert_eq!((stopped.links[0].behind, stopped.peers[0].behind), (missed, missed));
    let values = scrape(&a).await;
    assert_eq!(values[&series("peer_lag_events")], missed as f64);
    assert_eq!(values["link_behind_events_max{role=\"daemon\"}"], missed as f64);
    assert!(values[&series("peer_lag_seconds")] > 0.5);

    drop(b);
    status_when(&a, "the end of the link", |status| status.links.is_empty() && !status.peers[0].connected)
        .await;
    let version = put(&a, "z", 1).await;
    let down = a.status().await.unwrap().peers.remove(0);
    assert_eq!((down.behind, down.name.as_deref()), (version.total() - before, Some("b")));
    assert!(down.lag_ms >= stopped.peers[0].lag_ms && down.since_ms > peer.since_ms);

    let mut b = start();
    b.ready().await;
    status_when(&a, "catching up", |status| is_level(status, 1)).await;
    let (_, document) = http::get(&address.to_string(), "/v1/doc/notes/a", PATIENCE).await.unwrap();
    assert!(document.contains("\"z\""), "{document}");
    let values = scrape(&a).await;
    assert_eq!((values[&series("peer_up")], values[&series("peer_lag_seconds")]), (1.0, 0.0));
    assert!(!values.keys().any(|series| series.starts_with("peer_down_info")));
}

#[tokio::test]
async fn a_peer_that_never_answers_shows_with_its_reason_but_without_its_token() {
    let dead = format!("ws://{}/sync", free_address());
    let a = Peer::start(daemon("a", &[format!("{dead}?access_token=secret")])).await.unwrap();
    let first =
        status_when(&a, "the first attempt", |status| status.peers[0].error.is_some()).await.peers.remove(0);
    let events = put(&a, "x", 1).await.total();
    let later = status_when(&a, "more attempts", |status| status.peers[0].lag_ms > 400).await.peers.remove(0);
    assert_eq!((later.since_ms, later.behind, later.name), (first.since_ms, events, None));

    let (values, reason) = (scrape(&a).await, later.error.unwrap());
    assert_eq!(values[&format!("peer_up{{peer=\"{dead}\"}}")], 0.0);
    assert_eq!(values[&format!("peer_down_info{{peer=\"{dead}\",reason=\"{reason}\"}}")], 1.0);
    let since = values[&format!("peer_state_change_timestamp_seconds{{peer=\"{dead}\"}}")];
    assert_eq!(since, (first.since_ms / 1000) as f64);
    assert!(!values.keys().any(|series| series.contains("secret")));

    let text = program(&["status"]).to(url(&a)).run().await.out;
    assert!(text.contains(&format!("not connected to {dead}: {reason} (down for ")), "{text}");
    assert!(text.contains(&format!("behind by {events} events")), "{text}");
}

/// A link that gossip has pruned carries no edits and no acknowledgements, which must not look like lag.
#[tokio::test]
async fn daemons_in_a_cycle_have_no_lag_and_time_their_deliveries() {
    let a = Peer::start(daemon("a", &[])).await.unwrap();
    let b = Peer::start(daemon("b", &[url(&a)])).await.unwrap();
    let c = Peer::start(daemon("c", &[url(&a), url(&b)])).await.unwrap();
    for n in 0..20 {
        let version = put(&a, "x", n).await;
        has(&b, &version).await;
        has(&c, &version).await;
    }
    for peer in [&a, &b, &c] {
        status_when(peer, "the confirmations", |status| is_level(status, 2)).await;
    }
    within("a timed delivery", async {
        while scrape(&a).await["delivery_duration_seconds_count"] == 0.0 {
            put(&a, "y", fastrand::i64(..)).await;
        }
    })
    .await;
    assert!(a.status().await.unwrap().links.iter().all(|link| !link.dialed && link.url.is_none()));
}

#[tokio::test]
async fn a_peer_that_is_down_misses_only_what_it_carries() {
    let interest = Interest { prefixes: vec!["boards/".into()], names: vec![] };
    let b = Peer::start(PeerConfig { interest, ..daemon("b", &[]) }).await.unwrap();
    let a = Peer::start(daemon("a", &[url(&b)])).await.unwrap();
    let boards = (0..64).map(|n| format!("boards/{n}").parse().unwrap()).collect::<Vec<_>>();
    // Every lane has met the peer once it has confirmed an edit there.
    for board in &boards {
        let written = a.transact(board, |tx| tx.put("x", 1)).await.unwrap();
        within("the edit", b.wait_covers(board, &written.version)).await.unwrap();
    }
    status_when(&a, "the confirmations", |status| is_level(status, 1)).await;
    b.shutdown().await;
    status_when(&a, "the end of the link", |status| status.links.is_empty()).await;
    put(&a, "x", 1).await;
    assert_eq!(a.status().await.unwrap().peers[0].behind, 0);
    a.delete(&boards[0]).await.unwrap();
    assert!(a.status().await.unwrap().peers[0].behind > 0);
}

#[tokio::test]
async fn names_of_daemons_are_escaped_and_give_one_series_each() {
    let a = Peer::start(daemon("a", &[])).await.unwrap();
    let mut others = Vec::new();
    for name in ["twin", "twin", r#"x"} 1 \"#] {
        others.push(Peer::start(daemon(name, &[url(&a)])).await.unwrap());
    }
    status_when(&a, "the links", |status| status.links.len() == 3).await;
    let values = scrape(&a).await;
    let lags: Vec<_> = values.keys().filter_map(|series| series.strip_prefix("peer_lag_events")).collect();
    assert_eq!(lags, [r#"{peer="twin"}"#, r#"{peer="x\"} 1 \\"}"#]);
}

#[tokio::test]
async fn clients_are_listed_in_pages_and_daemons_are_not() {
    let hub = Peer::start(daemon("hub", &[])).await.unwrap();
    let _other = Peer::start(daemon("other", &[url(&hub)])).await.unwrap();
    let mut apps = Vec::new();
    for n in 0..5 {
        apps.push(
            Peer::start(PeerConfig { name: format!("app {n}"), ..client(&[url(&hub)]) }).await.unwrap(),
        );
        status_when(&hub, "the app", |status| status.clients["native"] == n + 1).await;
    }
    let (mut names, mut after) = (Vec::new(), Some(0));
    while let Some(id) = after {
        let (_, body) = get(&hub, &format!("/v1/clients?limit=2&after={id}")).await;
        let page: Value = serde_json::from_str(&body).unwrap();
        let clients = page["clients"].as_array().unwrap();
        assert!(page["total"] == 5 && (1..=2).contains(&clients.len()), "{page}");
        names.extend(clients.iter().map(|client| client["name"].as_str().unwrap().to_owned()));
        after = page["next"].as_u64();
    }
    assert_eq!(names, ["app 0", "app 1", "app 2", "app 3", "app 4"]);
    for query in ["limit=-1", "after=x", "after=18446744073709551616"] {
        assert_eq!(get(&hub, &format!("/v1/clients?{query}")).await.0, StatusCode::BAD_REQUEST);
    }
    assert_eq!(get(&hub, &format!("/v1/clients?after={0}&limit={0}", u64::MAX)).await.0, StatusCode::OK);
    drop(apps);
    status_when(&hub, "the end of the apps", |status| status.clients["native"] == 0).await;
}

#[tokio::test]
async fn commits_and_the_size_of_the_store_are_measured() {
    let dir = tempfile::tempdir().unwrap();
    let a = start_in(&dir, daemon("a", &[])).await;
    put(&a, "x", 1).await;
    until("a commit", async || scrape(&a).await["commit_duration_seconds_count"] != 0.0).await;
    let values = scrape(&a).await;
    assert!(values["commit_duration_seconds_sum"] > 0.0 && values["store_size_bytes"] > 0.0);
    for (prefix, count) in [("notes/", 1), ("boards/", 0)] {
        let (_, text) = get(&a, &format!("/metrics?within={prefix}")).await;
        assert!(text.contains(&format!("\nsync_daemon_documents {count}\n")), "{text}");
    }
}

/// The metrics that a text names in full, without the prefix and without the suffixes of a histogram's series.
fn named_in(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let names = words.filter_map(|word| word.strip_prefix("sync_daemon_")).filter(|name| !name.is_empty());
    names.map(|name| name.trim_end_matches("_bucket")).collect()
}

#[tokio::test]
#[cfg_attr(not(unix), ignore = "free space is not reported")]
async fn the_manual_lists_all_metrics_and_the_alerts_and_dashboard_use_only_these() {
    let dir = tempfile::tempdir().unwrap();
    let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    params.not_after = rcgen::date_time_ymd(2100, 1, 1);
    let (key, tls) = (
        rcgen::KeyPair::generate().unwrap(),
        Certificate { chain: dir.path().join("cert.pem"), key: dir.path().join("key.pem") },
    );
    std::fs::write(&tls.chain, params.self_signed(&key).unwrap().pem()).unwrap();
    std::fs::write(&tls.key, key.serialize_pem()).unwrap();
    let credentials = Credentials { authority: Some(tls.chain.clone()), access_token: None };
    let config = PeerConfig { tls: Some(tls), data_dir: Some(dir.path().join("data")), ..daemon("a", &[]) };
    let a = Peer::start(config).await.unwrap();
    let address = format!("wss://{}", a.local_addr().unwrap());
    let (_, text) = http::ask(&credentials, &address, Method::GET, "/metrics", PATIENCE).await.unwrap();
    assert!(text.contains("\nsync_daemon_certificate_expiry_timestamp_seconds 4102444800\n"), "{text}");
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE sync_daemon_"));
    let mut exported: BTreeSet<&str> = types.map(|line| line.split_once(' ').unwrap().0).collect();

    let read = |path| std::fs::read_to_string(format!("{}/../{path}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let manual = read("docs/reference/metrics.md");
    let listed_in = |header: &str| -> BTreeSet<&str> {
        let rows = manual.split("\n\n").filter(|block| block.starts_with(header)).flat_map(str::lines);
        rows.filter_map(|row| row.strip_prefix("| `")?.split('`').next()).collect()
    };
    assert_eq!(listed_in("| metric |"), exported);
    // The tests of the fleet compare this table with what a member exports.
    exported.extend(listed_in("| metric of a member |"));
    for path in ["dist/prometheus/alerts.yml", "dist/grafana/dashboard.json"] {
        let text = read(path);
        let named = named_in(&text);
        assert!(!named.is_empty(), "{path}");
        assert_eq!(named.difference(&exported).collect::<Vec<_>>(), [&""; 0], "{path}");
    }
    serde_json::from_str::<Value>(&read("dist/grafana/dashboard.json")).unwrap();
}
