//! Daemons that are given one seed, and find each other.

use std::net::SocketAddr;
use std::path::Path;

use sync_daemon::internal::http;
use sync_daemon::{Credentials, Grant, Peer, PeerConfig, PeerOptions};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::support::*;

fn mesh() -> PeerOptions {
    let mut options = PeerOptions::default();
    options.mesh = true;
    options
}

/// The ids of the daemons that a partition cuts off from the rest.
type Island = watch::Receiver<Vec<String>>;

/// Starts a member behind a proxy, and returns it with the address that it offers.
async fn behind_proxy(config: PeerConfig, island: Island) -> (Peer, String) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let public_url = format!("ws://{}", listener.local_addr().unwrap());
    let mut options = mesh();
    options.public_url = Some(public_url.clone());
    let peer =
        Peer::start_with(PeerConfig { listen: Some(free_address()), ..config }, options).await.unwrap();
    let to = address(&peer);
    let own_id = peer.id().to_string();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(forward(stream, to, own_id.clone(), island.clone()));
        }
    });
    (peer, public_url)
}

/// The dialer's id is in the head of its request.
async fn forward(from: TcpStream, to: SocketAddr, own_id: String, mut island: Island) -> std::io::Result<()> {
    let mut from = BufReader::new(from);
    let mut head = String::new();
    while from.read_line(&mut head).await? > 2 {}
    let is_cut = |ids: &Vec<String>| ids.contains(&own_id) != ids.iter().any(|id| head.contains(id.as_str()));
    let copy = async {
        let mut to = TcpStream::connect(to).await?;
        to.write_all(head.as_bytes()).await?;
        tokio::io::copy_bidirectional(&mut from, &mut to).await.map(drop)
    };
    tokio::select! {
        biased;
        () = async { drop(island.wait_for(is_cut).await) } => Ok(()),
        copied = copy => copied,
    }
}

async fn converge(peers: &[Peer], key: &str) {
    for writer in [&peers[0], &peers[peers.len() - 1]] {
        let version = put(writer, key, 1).await;
        for peer in peers {
            has(peer, &version).await;
        }
    }
}

async fn links(peer: &Peer) -> usize {
    peer.status().await.unwrap().links.len()
}

fn remembers(dir: &Path, peer: &Peer) -> bool {
    std::fs::read_to_string(dir.join("mesh.json")).is_ok_and(|text| text.contains(&url(peer)))
}

#[tokio::test(flavor = "multi_thread")]
async fn thirty_daemons_outlive_their_seed_and_a_partition() {
    let (partition, island) = watch::channel(Vec::new());
    let (seed, seed_url) = behind_proxy(daemon("seed", &[]), island.clone()).await;
    let seeds = [seed_url];
    let mut sites = Vec::new();
    for number in 1..30 {
        sites.push(behind_proxy(daemon(&format!("site-{number}"), &seeds), island.clone()).await.0);
    }
    converge(&sites, "joined").await;
    until("few links at the seed", async || links(&seed).await <= 13).await;
    for site in &sites {
        until("a link besides the seed's", async || links(site).await >= 2).await;
        assert!(site.peers().len() <= 1);
    }

    // They are cut off first, so that they say no goodbye.
    let mut dead = sites.split_off(19);
    dead.push(seed);
    let ids = |peers: &[Peer]| Vec::from_iter(peers.iter().map(|peer| peer.id().to_string()));
    partition.send_replace(ids(&dead));
    futures_util::future::join_all(dead.iter().map(|peer| peer.shutdown())).await;
    converge(&sites, "killed").await;

    let (left, right) = sites.split_at(9);
    partition.send_replace(ids(left));
    converge(left, "left").await;
    converge(right, "right").await;
    let of_right = right[0].version(&note()).await.unwrap();
    assert!(!left[0].version(&note()).await.unwrap().covers(&of_right));

    partition.send_replace(Vec::new());
    converge(&sites, "healed").await;
    for site in &sites {
        until("few links", async || links(site).await <= 8).await;
    }
}

fn keyed(name: &str, peers: &[String], may_write: &str) -> PeerConfig {
    let grant = Grant { daemon: true, write: vec![may_write.into()], ..writer(name) };
    PeerConfig { keys: Some(keys()), credentials: credentials(&grant), ..daemon(name, peers) }
}

#[tokio::test]
async fn a_site_that_only_dials_out_remembers_another_hub_across_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let seed = Peer::start_with(keyed("seed", &[], "*"), mesh()).await.unwrap();
    let seeds = [url(&seed)];
    let hub = Peer::start_with(keyed("hub", &seeds, "*"), mesh()).await.unwrap();
    let config =
        || PeerConfig { listen: None, data_dir: Some(dir.path().into()), ..keyed("site", &seeds, "notes/*") };
    let site = Peer::start_with(config(), mesh()).await.unwrap();
    until("the hub's address", async || remembers(dir.path(), &hub)).await;
    site.shutdown().await;
    seed.shutdown().await;

    let site = Peer::start_with(config(), mesh()).await.unwrap();
    converge(&[site, hub], "x").await;
}

#[tokio::test]
async fn only_fully_trusted_members_of_the_cluster_are_offered() {
    let dialed = Peer::start_with(keyed("dialed", &[], "notes/*"), mesh()).await.unwrap();
    let open = Peer::start_with(daemon("open", &[]), mesh()).await.unwrap();
    let peers = [url(&dialed), format!("{}?allow_open=true", url(&open))];
    let seed = Server::with(keyed("seed", &peers, "*"), mesh()).await;
    let seeds = [url(&seed.peer)];
    let limited = Peer::start_with(keyed("limited", &seeds, "notes/*"), mesh()).await.unwrap();
    let plain = Peer::start(keyed("plain", &seeds, "*")).await.unwrap();
    let outsiders = [plain, dialed, open, limited];
    converge(&outsiders, "x").await;

    let member = Peer::start_with(keyed("member", &seeds, "*"), mesh()).await.unwrap();
    let dir = seed.dir.path().join("data");
    until("the member's address", async || remembers(&dir, &member)).await;
    for (number, outsider) in outsiders.iter().enumerate() {
        assert!(!remembers(&dir, outsider), "{number}");
    }
    assert_eq!(links(&outsiders[0]).await, 1);
}

#[tokio::test]
async fn revocations_cross_a_learned_link() {
    let seed = Peer::start_with(keyed("seed", &[], "*"), mesh()).await.unwrap();
    let seeds = [url(&seed)];
    let first = Server::with(keyed("first", &seeds, "*"), mesh()).await;
    let second = Peer::start_with(keyed("second", &seeds, "*"), mesh()).await.unwrap();
    until("the address", async || remembers(&first.dir.path().join("data"), &second)).await;
    seed.shutdown().await;

    let admin = Credentials { access_token: Some(admin_token()), ..Credentials::default() };
    let body = br#"{"user": "ada"}"#.to_vec();
    http::post_json(&admin, &url(&first.peer), "/v1/revocations", body, PATIENCE).await.unwrap();
    until("the revocation", async || {
        let listed = http::ask(&admin, &url(&second), hyper::Method::GET, "/v1/revocations", PATIENCE).await;
        listed.unwrap().1.contains("ada")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_daemon_retires_a_member_for_the_whole_mesh() {
    let seed = Server::with(daemon("seed", &[]), mesh()).await;
    let seeds = [url(&seed.peer)];
    let gone = Server::with(daemon("gone", &seeds), mesh()).await;
    until("the offer", async || seed.peer.status().await.unwrap().mesh.len() == 2).await;
    gone.peer.shutdown().await;

    // This one knows the member only from its offer.
    let late = Server::with(daemon("late", &seeds), mesh()).await;
    until("all offers", async || late.peer.status().await.unwrap().mesh.len() == 3).await;
    late.peer.retire_member("gone").await.unwrap();
    until("the retirement", async || {
        let status = seed.peer.status().await.unwrap();
        status.members.iter().chain(&status.mesh).all(|member| member.name != "gone")
    })
    .await;
}

#[test]
fn the_demo_converges_without_its_seed() {
    let script = "kill n1; write n2 5; expect converged 30s";
    program(&["demo", "--mesh", "--nodes", "3", "--script", script, "--plain"]).run_blocking().success();
}
