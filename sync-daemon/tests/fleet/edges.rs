//! Daemons with an embedded store that link to a fleet.

mod monitoring;
mod read_only;

use std::net::SocketAddr;
use std::time::Duration;

use crdt::sync::Interest;
use serde_json::{Value, json};
use sync_daemon::{Peer, PeerConfig, WriteConcern};
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::servers::Fleet;
use crate::support::{PATIENCE, address, daemon, get, id, merge, only, program, send, shows, until};

/// A TCP balancer that sends connections to the chosen member, and drops them when the choice changes.
struct Balancer {
    address: SocketAddr,
    member: watch::Sender<Option<SocketAddr>>,
}

impl Balancer {
    async fn start(first: &Peer) -> Balancer {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (member, chosen) = watch::channel(Some(address(first)));
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((mut client, _)) = listener.accept().await {
                let mut chosen = chosen.clone();
                let Some(member) = *chosen.borrow_and_update() else { continue };
                tokio::spawn(async move {
                    let Ok(mut server) = TcpStream::connect(member).await else { return };
                    tokio::select! {
                        _ = tokio::io::copy_bidirectional(&mut client, &mut server) => {}
                        _ = chosen.changed() => {}
                    }
                });
            }
        });
        Balancer { address, member }
    }

    fn choose(&self, member: Option<&Peer>) {
        self.member.send_replace(member.map(address));
    }
}

fn edge_config(dir: &TempDir, prefix: &str, peers: &[SocketAddr]) -> PeerConfig {
    PeerConfig {
        data_dir: Some(dir.path().to_owned()),
        interest: only(prefix),
        peers: peers.iter().map(|peer| format!("ws://{peer}")).collect(),
        ..daemon("edge", &[])
    }
}

async fn create(at: &Peer, doc: &str, content: Value) {
    assert_eq!(merge(address(at), doc, content).await, "201 durable");
}

async fn delete(at: &Peer, doc: &str) {
    assert_eq!(send(address(at), &format!("DELETE {doc}"), &[], "").await.text(), "durable\n");
}

async fn is_deleted(at: &Peer, doc: &str) {
    until(&format!("{doc} is deleted"), async || get(address(at), doc).await.status == 410).await;
}

/// Runs a command of the program against a daemon, and returns its exit code and all that it has printed.
async fn command(to: SocketAddr, words: &[&str]) -> (i32, String) {
    program(words).to(to).run().await.code_and_text()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_catches_up_in_both_directions_with_whichever_member_it_gets() {
    let Some(fleet) = Fleet::start() else { return };
    let (a, b, dir) = (fleet.member("a").await, fleet.member("b").await, TempDir::new().unwrap());
    let balancer = Balancer::start(&a).await;
    create(&b, "office/plan", json!({"n": 0})).await;
    create(&b, "shop/stock", json!({"fleet": 0, "edge": 0})).await;
    let config = edge_config(&dir, "shop/", &[balancer.address]);
    let mut edge = Peer::start(config.clone()).await.unwrap();
    shows(address(&edge), "shop/stock", json!({"fleet": 0, "edge": 0})).await;

    // The edge returns to a member that it knows, to a new one, and to the first again, the last time after a restart.
    for (round, next, other) in [(1, &a, &b), (2, &b, &a), (3, &a, &b), (4, &b, &a)] {
        let [ours, theirs] = ["edge", "fleet"].map(|side| move |round: i32| format!("shop/{side}/{round}"));
        balancer.choose(None);
        until("the link is down", async || !edge.peers()[0].connected).await;
        create(&edge, &ours(round), json!({"n": round})).await;
        create(other, &theirs(round), json!({"n": round})).await;
        assert_eq!(merge(address(&edge), "shop/stock", json!({"edge": round})).await, "200 durable");
        assert_eq!(merge(address(other), "shop/stock", json!({"fleet": round})).await, "200 durable");
        if round > 1 {
            delete(&edge, &theirs(round - 1)).await;
            delete(other, &ours(round - 1)).await;
        }
        if round == 3 {
            let has_released = async || next.status().await.unwrap().docs.is_empty();
            until("the member has released the edge's documents", has_released).await;
        } else if round == 4 {
            edge.shutdown().await;
            edge = Peer::start(config.clone()).await.unwrap();
        }
        balancer.choose(Some(next));
        for side in [&edge, other] {
            shows(address(side), "shop/stock", json!({"fleet": round, "edge": round})).await;
            for name in [&ours, &theirs] {
                shows(address(side), &name(round), json!({"n": round})).await;
                if round > 1 {
                    is_deleted(side, &name(round - 1)).await;
                }
            }
        }
    }
    let status = edge.status().await.unwrap();
    assert!(status.docs.iter().all(|doc| doc.name.starts_with("shop/")) && status.copies.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edge_works_while_the_database_or_its_member_is_down() {
    let Some(mut fleet) = Fleet::start() else { return };
    let (a, b, dir) = (fleet.member("a").await, fleet.member("b").await, TempDir::new().unwrap());
    let balancer = Balancer::start(&a).await;
    let edge = Peer::start(edge_config(&dir, "", &[balancer.address])).await.unwrap();
    assert_eq!(merge(address(&edge), "old?disks=2", json!({"n": 0})).await, "201 durable");

    fleet.postgres.crash().unwrap();
    assert_eq!(merge(address(&edge), "old?disks=2&wait=0.5", json!({"n": 1})).await, "202 pending");
    create(&edge, "new", json!({"n": 1})).await;
    // The member has these edits only in memory, and takes them with it.
    a.shutdown().await;
    balancer.choose(Some(&b));
    create(&edge, "later", json!({"n": 1})).await;
    fleet.postgres.start().unwrap();
    assert_eq!(merge(address(&edge), "later?disks=2&wait=60", json!({"n": 1, "m": 2})).await, "200 durable");
    let c = fleet.member("c").await;
    for doc in ["old", "new"] {
        shows(address(&c), doc, json!({"n": 1})).await;
    }
    assert_eq!(merge(address(&c), "old", json!({"n": 2})).await, "200 durable");
    shows(address(&edge), "old", json!({"n": 2})).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_are_one_disk_but_separate_daemons() {
    let Some(fleet) = Fleet::start() else { return };
    let (a, b, dir) = (fleet.member("a").await, fleet.member("b").await, TempDir::new().unwrap());
    let edge = Peer::start(edge_config(&dir, "shop/", &[address(&a), address(&b)])).await.unwrap();
    until("both links are up", async || edge.status().await.unwrap().links.len() == 2).await;
    let doc = id("shop/stock");
    let written = edge.transact(&doc, |tx| tx.put("n", 1)).await.unwrap();
    for concern in [WriteConcern::N(2), WriteConcern::Majority, WriteConcern::All] {
        assert!(
            edge.wait_for(&doc, &written.version, concern, PATIENCE).await.unwrap().is_acked(),
            "{concern:?}"
        );
    }
    for peer in [&edge, &a] {
        let three = peer.wait_for(&doc, &written.version, WriteConcern::N(3), Duration::from_millis(800));
        assert!(!three.await.unwrap().is_acked());
        assert!(peer.status().await.unwrap().copies.is_empty());
    }

    // Only one member has this document in use, which is no disagreement.
    let _reader = crate::support::app(address(&a), Interest::one(id("office/plan"))).await;
    create(&a, "office/plan", json!({"n": 1})).await;
    let (code, verdict) = command(address(&edge), &["status", "--cluster"]).await;
    assert!(
        code == 0 && verdict.contains("CONVERGED: 3 daemons") && verdict.contains("shop/stock"),
        "{verdict}"
    );

    let daemons = async || {
        let network = get(address(&edge), "/v1/network").await.json();
        let describe = |of: &Value| json!([of["name"], of["reachable"], of["report"]["in_fleet"]]);
        Value::from_iter(network["daemons"].as_array().unwrap().iter().map(describe))
    };
    let expected = |b_is_up| json!([["a", true, true], ["b", b_is_up, true], ["edge", true, false]]);
    until("all daemons have reported", async || daemons().await == expected(true)).await;
    b.shutdown().await;
    until("the lost member is shown", async || daemons().await == expected(false)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_dials_an_edge() {
    let Some(fleet) = Fleet::start() else { return };
    let (a, b, dir) = (fleet.member("a").await, fleet.member("b").await, TempDir::new().unwrap());
    let edge = Peer::start(edge_config(&dir, "shop/", &[])).await.unwrap();
    create(&edge, "shop/edge", json!({"n": 1})).await;
    create(&b, "shop/fleet", json!({"n": 1})).await;
    let (_, added) = command(address(&a), &["peers", "add", &address(&edge).to_string()]).await;
    assert!(added.contains("forgets this peer when it stops"), "{added}");
    shows(address(&b), "shop/edge", json!({"n": 1})).await;
    shows(address(&edge), "shop/fleet", json!({"n": 1})).await;
    assert_eq!(merge(address(&b), "shop/fleet", json!({"n": 2})).await, "200 durable");
    shows(address(&edge), "shop/fleet", json!({"n": 2})).await;
}
