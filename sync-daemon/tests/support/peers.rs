//! Daemons and apps in the process of the test, and their documents.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use crdt::codec::Writer;
use crdt::sync::{DocId, Interest, Kind, Role};
use crdt::{Doc, ReplicaId, Replicated, VersionVector};
use sync_daemon::{Peer, PeerConfig, PeerOptions, Quota, QuotaScope};
use tempfile::TempDir;

use super::{Reply, get, send, within};

pub(crate) fn id(name: &str) -> DocId {
    name.parse().unwrap()
}

/// The document that most tests write.
pub(crate) fn note() -> DocId {
    id("notes/a")
}

/// An interest in the documents whose names have this prefix.
pub(crate) fn only(prefix: &str) -> Interest {
    Interest { prefixes: vec![prefix.to_owned()], names: vec![] }
}

/// A daemon without a store, which listens on loopback and dials `peers`.
pub(crate) fn daemon(name: &str, peers: &[String]) -> PeerConfig {
    PeerConfig {
        listen: Some("127.0.0.1:0".parse().unwrap()),
        peers: peers.to_vec(),
        dial_backoff_max: Duration::from_millis(200),
        ..PeerConfig::new(name)
    }
}

/// An app that wants [`note`].
pub(crate) fn client(peers: &[String]) -> PeerConfig {
    PeerConfig {
        role: Role::Client,
        interest: Interest::one(note()),
        listen: None,
        ..daemon("client", peers)
    }
}

/// Starts a peer with its store in `dir`.
pub(crate) async fn start_in(dir: impl AsRef<Path>, config: PeerConfig) -> Peer {
    Peer::start(PeerConfig { data_dir: Some(dir.as_ref().into()), ..config }).await.unwrap()
}

/// Starts an app that wants these documents of a daemon.
pub(crate) async fn app(to: SocketAddr, interest: Interest) -> Peer {
    let config = PeerConfig::app("app", &format!("ws://{to}"), interest);
    Peer::start(PeerConfig { dial_backoff_max: Duration::from_millis(200), ..config }).await.unwrap()
}

pub(crate) fn address(peer: &Peer) -> SocketAddr {
    peer.local_addr().unwrap()
}

pub(crate) fn url(peer: &Peer) -> String {
    format!("ws://{}", address(peer))
}

pub(crate) fn free_address() -> SocketAddr {
    sync_daemon::internal::free_address().unwrap()
}

/// Writes a number into [`note`], and returns the new version.
pub(crate) async fn put(peer: &Peer, key: &str, n: i64) -> VersionVector {
    let key = key.to_owned();
    peer.edit(&note(), move |doc, now| doc.transact(now, |tx| tx.put(&key, n))).await.unwrap().version
}

/// Gives a peer a document that was made elsewhere, and so may have any name. Its field `name` has that name.
pub(crate) async fn bring(peer: &Peer, name: &str) -> VersionVector {
    let mut doc = Doc::new(ReplicaId::from_u128(7));
    doc.transact(1, |tx| tx.put("name", name));
    peer.apply(&id(name), Kind::DOC, doc.delta_since(&VersionVector::new())).await.unwrap();
    doc.version().clone()
}

/// Waits until a peer has this version of [`note`].
pub(crate) async fn has(peer: &Peer, version: &VersionVector) {
    within("the events' arrival", peer.wait_covers(&note(), version)).await.unwrap();
}

pub(crate) fn quota(scope: QuotaScope, set: impl FnOnce(&mut Quota)) -> Quota {
    let mut quota = Quota::new(scope);
    set(&mut quota);
    quota
}

/// A Yjs update in which a new client inserts `text` into the text `t`.
pub(crate) fn yjs_update(client: u64, text: &str) -> Vec<u8> {
    let mut update = Writer::new();
    update.raw(&[1, 1]);
    update.u64(client);
    update.raw(&[0, 4, 1, 1, b't']);
    update.str(text);
    update.u8(0);
    update.into_body()
}

/// A daemon in this process, with its store in `data` below a temporary directory.
pub(crate) struct Server {
    pub(crate) peer: Peer,
    pub(crate) address: SocketAddr,
    pub(crate) dir: TempDir,
}

impl Server {
    pub(crate) async fn start() -> Server {
        Server::with(daemon("d", &[]), PeerOptions::default()).await
    }

    pub(crate) async fn with(config: PeerConfig, options: PeerOptions) -> Server {
        let dir = tempfile::tempdir().unwrap();
        let config = PeerConfig { data_dir: Some(dir.path().join("data")), ..config };
        let peer = Peer::start_with(config, options).await.unwrap();
        Server { address: address(&peer), peer, dir }
    }

    /// A daemon that requires tokens which [`super::keys`] have signed.
    pub(crate) async fn with_keys(options: PeerOptions) -> Server {
        Server::with(PeerConfig { keys: Some(super::keys()), ..daemon("d", &[]) }, options).await
    }

    pub(crate) async fn linked_to(other: &Server) -> Server {
        Server::with(daemon("linked", &[url(&other.peer)]), PeerOptions::default()).await
    }

    pub(crate) async fn send(&self, line: &str, headers: &[&str], body: impl AsRef<[u8]>) -> Reply {
        send(self.address, line, headers, body).await
    }

    pub(crate) async fn get(&self, path: &str) -> Reply {
        get(self.address, path).await
    }

    pub(crate) async fn documents(&self) -> usize {
        self.peer.status().await.unwrap().docs.len()
    }
}
