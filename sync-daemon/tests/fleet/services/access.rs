//! Revocations and quotas that hold for a whole fleet.

use std::net::SocketAddr;

use futures_util::StreamExt;
use serde_json::{Value, json};
use sync_daemon::{Grant, Peer, PeerConfig, QuotaScope, Rights};
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, connect_async};

use super::versions::create;
use crate::servers::Fleet;
use crate::support::{
    JSON, Process, Reply, address, daemon, get, keys, merge, quota, send, until, within, writer,
};

type Socket = WebSocketStream<MaybeTlsStream<TcpStream>>;

/// A daemon that checks tokens.
fn guarded(name: &str) -> PeerConfig {
    PeerConfig { keys: Some(keys()), ..daemon(name, &[]) }
}

/// Sends a request for a subject. `admin` may operate the daemon.
async fn send_as(subject: &str, to: SocketAddr, line: &str, body: Value) -> Reply {
    let rights = if subject == "admin" { Rights::ADMIN } else { Rights::default() };
    let authorization =
        format!("authorization: Bearer {}", keys().sign_with(&writer(subject), rights).unwrap());
    send(to, line, &[JSON, &authorization], if body.is_null() { String::new() } else { body.to_string() })
        .await
}

async fn is_refused(subject: &str, at: SocketAddr) -> bool {
    send_as(subject, at, "GET notes/a", Value::Null).await.status == 401
}

/// Opens a Yjs room. Returns `None` if the daemon closes the connection instead of syncing.
async fn enter(at: SocketAddr, room: &str) -> Option<Socket> {
    let (mut socket, _) = connect_async(format!("ws://{at}/yjs/{room}")).await.unwrap();
    within("the first message", socket.next()).await?.unwrap().is_binary().then_some(socket)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_reaches_members_edges_and_members_that_start_later() {
    let Some(fleet) = Fleet::start() else { return };
    let start = async |name| Peer::start_with(guarded(name), fleet.options()).await.unwrap();
    let members = [start("a").await, start("b").await];
    let [a, b] = members.each_ref().map(address);
    let mut config = PeerConfig { peers: vec![format!("ws://{b}")], ..guarded("edge") };
    config.credentials.access_token = Some(keys().sign(&Grant { daemon: true, ..writer("edge") }).unwrap());
    let edge = Peer::start(config).await.unwrap();
    let revoke =
        async |at, user: &str| send_as("admin", at, "POST /v1/revocations", json!({"user": user})).await;
    let token = keys().sign(&writer("ada")).unwrap();
    let mut socket = enter(b, &format!("room?access_token={token}")).await.unwrap();

    let (ada, bob) = tokio::join!(revoke(a, "ada"), revoke(b, "bob"));
    assert_eq!([&ada.json()["saved"], &bob.json()["saved"]], [true, true]);
    let late = start("late").await;
    assert!(is_refused("ada", address(&late)).await && is_refused("bob", address(&late)).await);
    let close = loop {
        if let Message::Close(close) = within("the close frame", socket.next()).await.unwrap().unwrap() {
            break close.unwrap();
        }
    };
    assert_eq!(u16::from(close.code), 4501);
    until("the edge knows", async || is_refused("ada", address(&edge)).await).await;

    assert_eq!(revoke(address(&edge), "eve").await.status, 200);
    until("a member without a link knows", async || is_refused("eve", a).await).await;
    assert_eq!(revoke(a, "joe").await.status, 200);
    assert_eq!(send_as("admin", b, "POST /v1/revocations/undo", json!({"user": "joe"})).await.status, 200);
    until("the undo arrives", async || !is_refused("joe", a).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_share_the_quotas_for_documents_and_bytes() {
    let Some(fleet) = Fleet::start() else { return };
    let unlimited = fleet.member("unlimited").await;
    let noise = |seed: u64| {
        let mut random = fastrand::Rng::with_seed(seed);
        json!({"text": String::from_iter((0..2000).map(|_| random.alphanumeric()))})
    };
    for doc in ["teams/full/1", "teams/full/2", "files/old"] {
        merge(address(&unlimited), doc, noise(0)).await;
    }
    assert_eq!(create(address(&unlimited), "files/old", "first").await, 201);
    let mut options = fleet.options();
    options.quotas = vec![
        quota(QuotaScope::EachFolder("teams/".into()), |it| it.documents = Some(2)),
        quota(QuotaScope::Prefix("files/".into()), |it| it.bytes = Some(5000)),
        quota(QuotaScope::Subject("ada".into()), |it| it.bytes = Some(3000)),
    ];
    let start = async |name| Peer::start_with(guarded(name), options.clone()).await.unwrap();
    let members = [start("a").await, start("b").await];
    let [a, b] = members.each_ref().map(address);
    let put =
        async |subject, at, doc: &str, body| send_as(subject, at, &format!("PUT {doc}"), body).await.status;

    // What was stored before the quotas counts at once, including the named version.
    assert_eq!(put("bob", b, "teams/full/3", json!({"n": 1})).await, 403);
    assert_eq!(put("bob", b, "teams/full/1", json!({"n": 1})).await, 200);
    assert_eq!(put("bob", b, "files/new", noise(1)).await, 403);
    for (doc, status) in [("teams/x/1", 201), ("teams/x/2", 201), ("teams/x/3", 403)] {
        assert_eq!(put("bob", a, doc, json!({"n": 1})).await, status, "{doc}");
    }
    assert_eq!(put("ada", a, "notes/ada", noise(2)).await, 201);
    let counted = "SELECT sum(documents) FROM sync_usage WHERE account IN ('ada', 'teams/x/')";
    until("the database has counted", async || fleet.sql(counted) == "3").await;
    let late = start("late").await;
    assert_eq!(put("bob", address(&late), "teams/x/3", json!({"n": 1})).await, 403);
    let refused = send_as("bob", address(&late), "PUT notes/ada", noise(3)).await;
    assert!(refused.text().contains("at most 3000 bytes for the user ada"), "{}", refused.text());

    assert_eq!(send_as("bob", a, "DELETE teams/full/2", Value::Null).await.status, 200);
    until("the deletion frees room", async || put("bob", b, "teams/full/3", json!({"n": 1})).await == 201)
        .await;
    assert_eq!(send_as("bob", a, "DELETE notes/ada", Value::Null).await.status, 200);
    until("its owner has room", async || put("ada", address(&late), "notes/next", noise(4)).await == 201)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_share_the_quotas_for_connections_and_edits() {
    let Some(fleet) = Fleet::start() else { return };
    let (store, bus) = (fleet.postgres.url(), fleet.redis.url());
    let flags =
        ["--store", &store, "--bus", &bus, "--quota", "yjs/* connections=1", "--quota", "busy/* edits=1"];
    let (mut a, b) = (Process::run(&flags).await, Process::run(&flags).await);
    let _socket = enter(a.address, "room").await.unwrap();
    until("the other member refuses", async || enter(b.address, "room").await.is_none()).await;

    // Each member admits one edit a second, so only the edits at the other member can exhaust this one's allowance.
    let put = async |at, n: u32| send(at, "PUT busy/a", &[JSON], json!({"n": n}).to_string()).await.status;
    let mut n = 0;
    until("the other member slows down", async || {
        while put(a.address, n).await != 429 {
            n += 1;
        }
        tokio::time::sleep(std::time::Duration::from_millis(1100)).await;
        put(b.address, n).await == 429
    })
    .await;
    assert_eq!(get(b.address, "busy/a").await.status, 200);

    a.kill();
    until("the dead member's connection expires", async || enter(b.address, "room").await.is_some()).await;
}
