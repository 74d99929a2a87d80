//! `/v1/network`, and the exchange of reports between daemons.

use std::time::{Duration, Instant};

use serde_json::Value;
use sync_daemon::{Grant, Peer, PeerConfig, PeerOptions};

use super::{json, reader};
use crate::support::{PATIENCE, credentials, daemon, free_address, keys, url};

fn member(name: &str, peers: &[String]) -> PeerConfig {
    let credentials = credentials(&Grant { write: vec!["*".into()], daemon: true, ..Grant::default() });
    PeerConfig { keys: Some(keys()), credentials, ..daemon(name, peers) }
}

/// The daemons, with `?` after those without a report and `!` after unreachable ones, and then the links.
fn summary(network: &Value) -> String {
    let daemons = network["daemons"].as_array().unwrap();
    let name =
        |id: &Value| daemons.iter().find(|daemon| daemon["id"] == *id).unwrap()["name"].as_str().unwrap();
    let marked = daemons.iter().map(|daemon| {
        let report = if daemon["report"].is_null() { "?" } else { "" };
        format!("{}{report}{}", name(&daemon["id"]), if daemon["reachable"] == true { "" } else { "!" })
    });
    let links = network["links"].as_array().unwrap().iter();
    let link = |link: &Value| {
        format!("{}>{} {}", name(&link["from"]), name(&link["to"]), link["state"].as_str().unwrap())
    };
    let mut links: Vec<String> = links.map(link).collect();
    links.sort();
    format!("{}; {}", Vec::from_iter(marked).join(" "), links.join(", "))
}

async fn network_becomes(peer: &Peer, expected: &str) -> Value {
    let started = Instant::now();
    loop {
        let network = json(peer, &reader(&["*"]), "/v1/network").await;
        if summary(&network) == expected {
            return network;
        }
        assert!(started.elapsed() < PATIENCE, "{} is not {expected}", summary(&network));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// `a` dials nobody, and nobody can dial `d`, which does not listen.
#[tokio::test(flavor = "multi_thread")]
async fn the_graph_crosses_one_way_links_and_survives_a_restart() {
    let a = Peer::start(member("a", &[])).await.unwrap();
    let b_config = PeerConfig { listen: Some(free_address()), ..member("b", &[url(&a)]) };
    let b = Peer::start(b_config.clone()).await.unwrap();
    let c = Peer::start(member("c", &[url(&b)])).await.unwrap();
    let _d = Peer::start(PeerConfig { listen: None, ..member("d", &[url(&c)]) }).await.unwrap();
    let whole = "a b c d; b>a up, c>b up, d>c up";
    network_becomes(&a, whole).await;

    b.shutdown().await;
    network_becomes(&a, "a b! c! d!; b>a down, c>b unknown, d>c unknown").await;
    let network = network_becomes(&c, "a! b! c d; b>a unknown, c>b down, d>c up").await;
    assert!(
        network["links"]
            .as_array()
            .unwrap()
            .iter()
            .all(|link| link["error"].is_string() == (link["state"] == "down"))
    );

    // Its id is new, but it is not shown twice.
    let _b = Peer::start(b_config).await.unwrap();
    network_becomes(&a, whole).await;
}

#[tokio::test]
async fn a_peer_that_never_answered_is_shown_until_it_is_removed() {
    let (nobody, a) = (free_address(), Peer::start(member("a", &[])).await.unwrap());
    let b = Peer::start(member("b", &[url(&a)])).await.unwrap();
    b.add_peer(&nobody.to_string()).await.unwrap();
    let network = network_becomes(&a, &format!("{nobody}?! a b; b>{nobody} down, b>a up")).await;
    assert!(network["links"].to_string().contains("refused"), "{network}");

    // A daemon that was removed on purpose is not reported as missing, although its last report is kept.
    for peer in [nobody.to_string(), url(&a)] {
        assert!(b.remove_peer(&peer).await.unwrap());
    }
    network_becomes(&b, "b; ").await;
}

#[tokio::test]
async fn no_reported_address_is_contacted() {
    let trap = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    trap.set_nonblocking(true).unwrap();
    let mut options = PeerOptions::default();
    options.public_url = Some(format!("ws://{}", trap.local_addr().unwrap()));
    let a = Peer::start(member("a", &[])).await.unwrap();
    let _b = Peer::start_with(member("b", &[url(&a)]), options).await.unwrap();
    let c = Peer::start(member("c", &[url(&a)])).await.unwrap();
    let network = network_becomes(&c, "a b c; b>a up, c>a up").await;
    assert!(network.to_string().contains(&trap.local_addr().unwrap().to_string()), "{network}");
    assert_eq!(trap.accept().unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
}
