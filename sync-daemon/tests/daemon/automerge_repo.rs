//! What automerge-repo clients get besides their documents: a storage id, heads that are saved, and broadcasts.

use std::collections::BTreeMap;

use crate::sockets::{Socket, repo_message};
use automerge::sync::{Message, State, SyncDoc};
use automerge::transaction::Transactable;
use automerge::{AutoCommit, ROOT};
use crdt::automerge::repo::Ephemeral;
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Kind};
use minicbor::Decoder;
use minicbor::data::Type;
use sync_daemon::{Peer, PeerConfig};

use crate::support::{daemon, start_in, until, url};

fn doc() -> DocId {
    "automerge:a".parse().unwrap()
}

/// The fields of a message as bytes, including those of nested maps.
fn read_fields(decoder: &mut Decoder<'_>, fields: &mut BTreeMap<String, Vec<u8>>) {
    for _ in 0..decoder.map().unwrap().unwrap() {
        let name = decoder.str().unwrap().to_owned();
        match decoder.datatype().unwrap() {
            Type::Map => read_fields(decoder, fields),
            Type::String => drop(fields.insert(name, decoder.str().unwrap().into())),
            Type::Bytes => drop(fields.insert(name, decoder.bytes().unwrap().into())),
            Type::Bool => drop(fields.insert(name, vec![decoder.bool().unwrap().into()])),
            _ => decoder.skip().unwrap(),
        }
    }
}

struct Client {
    name: String,
    socket: Socket,
    greeting: BTreeMap<String, Vec<u8>>,
}

impl Client {
    async fn join(peer: &Peer, name: &str) -> Client {
        let socket = Socket::connect(peer, "/automerge-repo").await;
        let mut client = Client { name: name.into(), socket, greeting: BTreeMap::new() };
        client.send("join", "", &[]).await;
        client.greeting = client.receive().await;
        client
    }

    /// Joins and opens [`doc`].
    async fn open(peer: &Peer, name: &str) -> Client {
        let mut client = Client::join(peer, name).await;
        client.request("a").await;
        client.receive().await;
        client
    }

    async fn send(&mut self, kind: &str, id: &str, data: &[u8]) {
        self.socket.send(&repo_message(kind, &self.name, id, data)).await;
    }

    async fn request(&mut self, id: &str) {
        let data = AutoCommit::new().sync().generate_sync_message(&mut State::new()).unwrap();
        self.send("request", id, &data.encode()).await;
    }

    async fn receive(&mut self) -> BTreeMap<String, Vec<u8>> {
        let mut fields = BTreeMap::new();
        read_fields(&mut Decoder::new(&self.socket.receive().await), &mut fields);
        fields
    }

    async fn broadcast(&mut self, count: u64, bytes: usize) {
        let message = Ephemeral {
            doc: doc(),
            author: self.name.clone(),
            session: "s".into(),
            count,
            data: vec![7; bytes],
        };
        self.socket.send(&message.encode()).await;
    }

    /// The next broadcast, which is sent back as the real client does.
    async fn next_broadcast(&mut self) -> Ephemeral {
        loop {
            let message = self.socket.receive().await;
            if let Ok(broadcast) = Ephemeral::decode(&message) {
                self.socket.send(&message).await;
                return broadcast;
            }
        }
    }
}

async fn edit(peer: &Peer, n: u64) {
    let write = move |doc: &mut AnyDoc, _| doc.as_automerge_mut().unwrap().edit(|doc| doc.put(ROOT, "n", n));
    peer.edit_any(&doc(), Kind::AUTOMERGE, write).await.unwrap().value.unwrap();
}

/// Without a storage id, apps could not tell when their edits were saved.
#[tokio::test]
async fn the_storage_id_belongs_to_the_data_directory() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let mut ids = Vec::new();
    for dir in [Some(&dirs[0]), Some(&dirs[0]), Some(&dirs[1]), None] {
        let data_dir = dir.map(|dir| dir.path().into());
        let peer = Peer::start(PeerConfig { data_dir, ..daemon("n1", &[]) }).await.unwrap();
        let mut greeting = Client::join(&peer, "ann").await.greeting;
        assert_eq!(greeting["isEphemeral"], [u8::from(dir.is_none())]);
        ids.push(greeting.remove("storageId"));
        peer.shutdown().await;
    }
    assert!(ids[0].is_some() && ids[0] == ids[1] && ids[2].is_some() && ids[0] != ids[2], "{ids:?}");
    assert_eq!(ids[3], None);
}

/// Clients take the heads of every sync message as saved, not only the heads in answers to their own edits.
#[tokio::test]
async fn edits_of_others_are_on_disk_before_a_client_gets_their_heads() {
    let dir = tempfile::tempdir().unwrap();
    let peer = start_in(&dir, daemon("n1", &[])).await;
    let mut follower = Client::open(&peer, "ann").await;
    for n in 1..=30 {
        let mut newcomer = Client::join(&peer, "bob").await;
        edit(&peer, n).await;
        // Either of them may be the first to get the edit.
        if n % 2 == 0 {
            newcomer.request("a").await;
            assert_eq!(newcomer.receive().await["type"], b"sync");
        } else {
            assert_eq!(Message::decode(&follower.receive().await["data"]).unwrap().heads.len(), 1);
        }
        assert_eq!(peer.status().await.unwrap().docs[0].durable, n);
        if n % 2 == 0 {
            follower.receive().await;
        }
    }
}

/// Most of a burst was lost, even at the same daemon, and a message over 4 KiB did not cross links.
#[tokio::test]
async fn bursts_of_broadcasts_reach_every_client_of_a_ring_once_and_in_order() {
    const BURST: u64 = 1_000;
    let first = Peer::start(daemon("n1", &[])).await.unwrap();
    let second = Peer::start(daemon("n2", &[url(&first)])).await.unwrap();
    let third = Peer::start(daemon("n3", &[url(&second)])).await.unwrap();
    let fourth = Peer::start(daemon("n4", &[url(&third), url(&first)])).await.unwrap();
    edit(&first, 0).await;
    let mut clients = Vec::new();
    for (number, peer) in [&first, &first, &second, &third, &fourth].into_iter().enumerate() {
        until("both links", async || peer.status().await.unwrap().links.len() >= 2).await;
        until("the document", async || !peer.version(&doc()).await.unwrap().is_empty()).await;
        clients.push(Client::open(peer, &number.to_string()).await);
    }
    let size = |count| if count % 400 == 0 { 200_000 } else { 10 };
    let talks = clients.iter_mut().map(async |client| {
        for count in 1..=BURST {
            client.broadcast(count, size(count)).await;
        }
        let mut last: BTreeMap<String, u64> = BTreeMap::new();
        for _ in 0..4 * BURST {
            let message = client.next_broadcast().await;
            assert_ne!(message.author, client.name);
            assert_eq!(message.data.len(), size(message.count));
            assert_eq!(last.insert(message.author, message.count).unwrap_or(0) + 1, message.count);
        }
    });
    futures_util::future::join_all(talks).await;
}

/// A broadcast over the limit closed the connection.
#[tokio::test]
async fn a_message_over_a_limit_costs_only_that_message() {
    let peer = Peer::start(daemon("n1", &[])).await.unwrap();
    let (mut ann, mut bob) = (Client::open(&peer, "ann").await, Client::open(&peer, "bob").await);
    ann.broadcast(1, (256 << 10) + 1).await;
    ann.request(&"x".repeat(DocId::MAX_BYTES)).await;
    assert_eq!(ann.receive().await["type"], b"doc-unavailable");
    ann.broadcast(2, 256 << 10).await;
    assert_eq!(bob.next_broadcast().await.count, 2);
}

/// The protocol cannot close a document, and the connection was closed after 16,384 of them.
#[tokio::test]
#[ignore = "slow"]
async fn a_connection_can_have_many_documents() {
    let peer = Peer::start(daemon("n1", &[])).await.unwrap();
    let mut ann = Client::join(&peer, "ann").await;
    for batch in 0..17 {
        for n in 0..1000 {
            ann.request(&format!("{batch}-{n}")).await;
        }
        for _ in 0..1000 {
            assert_eq!(ann.receive().await["type"], b"doc-unavailable");
        }
    }
    edit(&peer, 1).await;
    ann.request("a").await;
    assert_eq!(ann.receive().await["type"], b"sync");
}
