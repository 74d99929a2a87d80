//! Pairing on loopback. `tests/clients/lan.test.mjs` has discovery, changing addresses and firewalls.

mod requests;
mod sharing;
mod status;
mod unpairing;

use std::path::Path;
use std::time::Duration;

use sync_daemon::{Event, Grant, PairError, Peer, PeerConfig, PeerError, PeerOptions, StartError};

use crate::support::*;

async fn try_start(name: &str, dir: Option<&Path>, cluster: Option<&str>) -> Result<Peer, StartError> {
    let mut options = PeerOptions::default();
    options.devices.listen = Some("127.0.0.1:0".parse().unwrap());
    options.cluster = cluster.map(str::to_owned);
    Peer::start_with(PeerConfig { data_dir: dir.map(Into::into), ..daemon(name, &[]) }, options).await
}

async fn start(name: &str) -> Peer {
    try_start(name, None, None).await.unwrap()
}

fn everything() -> Grant {
    Grant { write: vec!["*".into()], ..Grant::default() }
}

fn writing(pattern: &str) -> Grant {
    Grant { write: vec![pattern.into()], ..Grant::default() }
}

fn reading(pattern: &str) -> Grant {
    Grant { read: vec![pattern.into()], ..Grant::default() }
}

async fn pair(maker: &Peer, joiner: &Peer, grant: &Grant) {
    joiner.join(&maker.pair(grant).await.unwrap()).await.unwrap();
}

async fn write(peer: &Peer, name: &str, key: &'static str) {
    peer.transact(&id(name), move |tx| tx.put(key, 1)).await.unwrap().into_value();
}

async fn holds(peer: &Peer, name: &str, key: &str) -> bool {
    let path = format!("/{key}");
    peer.read(&id(name), move |doc| doc.get(&path).is_some()).await.unwrap() == Some(true)
}

async fn arrives(peer: &Peer, name: &str, key: &str) {
    until(&format!("{key} of {name} arrives"), async || holds(peer, name, key).await).await;
}

fn assert_refused<T: std::fmt::Debug>(result: Result<T, PairError>, part: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains(part), "{error}");
}

#[tokio::test]
async fn devices_share_only_what_the_ticket_grants() {
    let (desktop, laptop) = (start("desktop").await, start("laptop").await);
    for name in ["private/a", "news/a", "notes/a"] {
        write(&desktop, name, "desktop").await;
        write(&laptop, name, "laptop").await;
    }
    let grant = Grant { read: vec!["news/*".into()], write: vec!["notes/*".into()], ..Grant::default() };
    assert!(laptop.join(&desktop.pair(&grant).await.unwrap()).await.unwrap().connected);
    arrives(&laptop, "news/a", "desktop").await;
    arrives(&laptop, "notes/a", "desktop").await;
    arrives(&desktop, "notes/a", "laptop").await;
    assert!(!holds(&desktop, "news/a", "laptop").await);
    assert!(!holds(&desktop, "private/a", "laptop").await && !holds(&laptop, "private/a", "desktop").await);
    assert!(!desktop.decides() && !laptop.decides());

    laptop.join(&desktop.pair(&everything()).await.unwrap()).await.unwrap();
    arrives(&desktop, "news/a", "laptop").await;
    arrives(&laptop, "private/a", "desktop").await;
    assert_eq!(desktop.devices().len(), 1);
}

/// The reader's changes stayed on it, and a deletion took effect on the other device when a later pairing allowed it.
#[tokio::test]
async fn a_device_that_may_only_read_refuses_changes() {
    let dir = tempfile::tempdir().unwrap();
    let (desktop, laptop) =
        (start("desktop").await, try_start("laptop", Some(dir.path()), None).await.unwrap());
    write(&desktop, "news/a", "desktop").await;
    let grant = Grant { read: vec!["*".into()], write: vec!["notes/*".into()], ..Grant::default() };
    laptop.join(&desktop.pair(&grant).await.unwrap()).await.unwrap();
    arrives(&laptop, "news/a", "desktop").await;
    laptop.shutdown().await;
    let laptop = try_start("laptop", Some(dir.path()), None).await.unwrap();

    let news = id("news/a");
    assert!(matches!(laptop.transact(&news, |tx| tx.put("k", 1)).await, Err(PeerError::Mirrored)));
    assert!(matches!(laptop.delete(&news).await, Err(PeerError::Mirrored)));
    for command in [&["put", "news/a", "k=1"][..], &["put", "news/new", "k=1"], &["delete", "news/a"]] {
        program(command).to(address(&laptop)).run().await.fails(1, "paired to only read");
    }
    let app = app(address(&laptop), crdt::sync::Interest::everything()).await;
    app.open(&news, crdt::sync::Kind::DOC).await.unwrap();
    arrives(&app, "news/a", "desktop").await;
    let deletion = app.delete(&news).await.unwrap().unwrap();
    let refused = app.wait_durable(&news, &deletion).await.unwrap_err();
    assert!(refused.to_string().contains("paired to only read"), "{refused}");
    app.shutdown().await;
    assert!(laptop.attachments(&news).add(std::io::Cursor::new(b"x"), "text/plain").await.is_err());
    write(&laptop, "notes/a", "laptop").await;
    arrives(&desktop, "notes/a", "laptop").await;

    // A device further down does not get its changes through either.
    let phone = start("phone").await;
    phone.join(&laptop.pair(&everything()).await.unwrap()).await.unwrap();
    arrives(&phone, "news/a", "desktop").await;
    let mut events = phone.events();
    phone.delete(&news).await.unwrap();
    while !matches!(events.recv().await.unwrap(), Event::Refused { reason, .. } if reason.contains("only read"))
    {
    }
    assert!(matches!(laptop.delete(&news).await, Err(PeerError::Mirrored)));
    laptop.unpair("phone").await.unwrap();

    laptop.join(&desktop.pair(&everything()).await.unwrap()).await.unwrap();
    write(&laptop, "news/a", "laptop").await;
    arrives(&desktop, "news/a", "laptop").await;
    assert!(!holds(&desktop, "news/a", "k").await);
}

#[tokio::test]
async fn the_copy_of_a_linked_device_is_refused_with_the_reason() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (desktop, laptop) =
        (start("desktop").await, try_start("laptop", Some(dirs[0].path()), None).await.unwrap());
    laptop.join(&desktop.pair(&everything()).await.unwrap()).await.unwrap();
    std::fs::copy(dirs[0].path().join("devices.json"), dirs[1].path().join("devices.json")).unwrap();
    let copy = try_start("laptop", Some(dirs[1].path()), None).await.unwrap();
    let is_told =
        |peer: &Peer| peer.devices()[0].error.as_ref().is_some_and(|it| it.contains("new-identity"));
    until("the copy is told", async || is_told(&copy)).await;
    write(&laptop, "a", "x").await;
    arrives(&desktop, "a", "x").await;
}

#[tokio::test]
async fn a_ticket_works_for_one_device_until_it_expires() {
    let (desktop, laptop, thief) = (start("desktop").await, start("laptop").await, start("thief").await);
    let ticket = desktop.pair(&everything()).await.unwrap();
    assert_refused(desktop.join(&ticket).await, "has made the ticket itself");
    laptop.join(&ticket).await.unwrap();
    laptop.join(&ticket).await.unwrap();
    assert_refused(thief.join(&ticket).await, "used already");
    desktop.unpair(" Laptop ").await.unwrap();
    assert_refused(laptop.join(&ticket).await, "used already");

    let brief = desktop.pair_for(&everything(), Duration::from_millis(1)).await.unwrap();
    until("the ticket expires", async || sync_daemon::wall_clock_ms() > brief.expires_ms()).await;
    assert_refused(thief.join(&brief).await, "has expired");
    assert!(desktop.devices().is_empty() && thief.devices().is_empty());
}

#[tokio::test]
async fn unpairing_ends_the_link_and_the_other_side_says_why() {
    let (desktop, laptop) = (start("desktop").await, start("laptop").await);
    let device = laptop.join(&desktop.pair(&everything()).await.unwrap()).await.unwrap();
    write(&laptop, "a", "before").await;
    arrives(&desktop, "a", "before").await;
    assert!(matches!(laptop.unpair("nobody").await, Err(PairError::Unknown)));
    laptop.unpair(&device.id[..6]).await.unwrap();
    write(&laptop, "a", "after").await;
    let error = async || desktop.devices()[0].error.clone().unwrap_or_default();
    until("the refusal is shown", async || error().await.contains("not paired")).await;
    assert!(!holds(&desktop, "a", "after").await);
}

#[tokio::test]
async fn pairings_survive_restarts_and_end_with_one_link() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let start = async |number: usize| try_start("device", Some(dirs[number].path()), None).await.unwrap();
    let (a, b) = (start(0).await, start(1).await);
    b.join(&a.pair(&everything()).await.unwrap()).await.unwrap();
    let own_id = a.status().await.unwrap().device;
    tokio::join!(a.shutdown(), b.shutdown());

    let (a, b) = tokio::join!(start(0), start(1));
    assert!(!a.decides(), "it has a paired device, even before that has linked");
    write(&a, "a", "x").await;
    arrives(&b, "a", "x").await;
    until("one link is left", async || a.status().await.unwrap().links.len() == 1).await;
    assert_eq!((a.status().await.unwrap().device, Some(b.devices()[0].id.clone())), (own_id.clone(), own_id));
    a.shutdown().await;

    let file = dirs[0].path().join("devices.json");
    std::fs::write(&file, &std::fs::read(&file).unwrap()[..40]).unwrap();
    let error = try_start("device", Some(dirs[0].path()), None).await.unwrap_err().to_string();
    assert!(error.contains("devices.json"), "{error}");
}

#[tokio::test]
async fn devices_of_different_clusters_do_not_pair() {
    let home = try_start("a", None, Some("home")).await.unwrap();
    let work = try_start("b", None, Some("work")).await.unwrap();
    let ticket = home.pair(&everything()).await.unwrap();
    assert_refused(work.join(&ticket).await, "different clusters");
    assert!(home.devices().is_empty() && work.devices().is_empty());
    start("c").await.join(&ticket).await.unwrap();
}

#[tokio::test]
async fn the_commands_pair_show_and_unpair() {
    let (desktop, laptop) = (start("desktop\x1b[2J").await, start("laptop").await);
    let made = program(&["pair", "--write", "notes/*", "--qr"]).to(address(&desktop)).run().await;
    made.says(0, "█");
    let ticket = made.success();
    let (start, end) = ticket.trim().split_at(60);
    program(&["join", start]).to(address(&laptop)).run().await.fails(1, "incomplete or mistyped");
    program(&["join", start, end])
        .to(address(&laptop))
        .run()
        .await
        .says(0, "may read and write notes/* here");
    let status = program(&["status"]).to(address(&laptop)).run().await.success();
    assert!(
        status.contains("device id ") && status.contains("connected") && !status.contains('\x1b'),
        "{status}"
    );
    write(&laptop, "private", "x").await;
    until_says(address(&laptop), &["status", "--cluster"], 0, "covers the documents that they share").await;
    program(&["unpair", "laptop"]).to(address(&desktop)).run().await.says(0, "unpaired laptop");
    until_says(address(&laptop), &["status", "--cluster"], 3, "not connected to the device desktop").await;
    program(&["unpair", "laptop"]).to(address(&desktop)).run().await.fails(1, "no paired device");
}

#[tokio::test]
async fn revocations_reach_paired_devices_and_end_the_tickets_of_their_user() {
    let start = async |name| {
        let mut options = PeerOptions::default();
        options.devices.listen = Some("127.0.0.1:0".parse().unwrap());
        Peer::start_with(PeerConfig { keys: Some(keys()), ..daemon(name, &[]) }, options).await.unwrap()
    };
    let devices = [start("a").await, start("b").await];
    devices[1].join(&devices[0].pair(&everything()).await.unwrap()).await.unwrap();
    let json = "content-type: application/json";
    let admin = format!("authorization: Bearer {}", admin_token());
    for (user, here, there) in [("eve", &devices[0], &devices[1]), ("mallory", &devices[1], &devices[0])] {
        let token = keys().sign_with(&writer(user), sync_daemon::Rights::ADMIN).unwrap();
        let theirs = format!("authorization: Bearer {token}");
        let made = send(address(there), "POST /v1/tickets", &[&theirs, json], r#"{"write":["*"]}"#).await;
        let ticket = made.json_with(201)["ticket"].as_str().unwrap().parse().unwrap();
        send(address(here), "POST /v1/revocations", &[&admin, json], format!(r#"{{"user":"{user}"}}"#)).await;
        let is_refused = async || send(address(there), "GET /v1/devices", &[&theirs], "").await.status == 401;
        until("the revocation arrives", is_refused).await;
        assert_refused(start("c").await.join(&ticket).await, "has been revoked");
    }
}
