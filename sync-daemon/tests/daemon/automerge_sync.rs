//! Clients of automerge-repo and a real daemon, over real sockets. The client side of the protocol is written by hand here, with
//! automerge's own sync. `tests/clients` tests the original clients.

use std::collections::BTreeMap;
use std::time::Duration;

use automerge::sync::{ChunkList, Message as Sync, State, SyncDoc};
use automerge::transaction::Transactable;
use automerge::{AutoCommit, ROOT, ReadDoc};
use crdt::automerge::repo::Ephemeral;
use crdt::doc::AnyDoc;
use crdt::sync::{Broadcast, DocId, Kind};
use futures_util::{SinkExt, StreamExt};
use minicbor::Decoder;
use minicbor::data::Type;
use sync_daemon::internal::{http, lane};
use sync_daemon::{Grant, Peer, PeerConfig};
use tokio::net::TcpStream;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;

use crate::sockets::{Socket, repo_message};
use crate::support::{PATIENCE, daemon, new_keys, until, url, within};

const ID: &str = "4NMNnkMhL8jXrdJ9jamS58PAVdXu";

/// A message: its text fields, and its data.
type Fields = (BTreeMap<String, String>, Vec<u8>);

struct Client {
    name: &'static str,
    ws: WebSocketStream<TcpStream>,
    doc: AutoCommit,
    state: State,
}

impl Client {
    async fn connect(peer: &Peer, name: &'static str) -> Client {
        Client::connect_with(peer, name, "").await
    }

    async fn connect_with(peer: &Peer, name: &'static str, query: &str) -> Client {
        let Socket(ws) = Socket::connect(peer, &format!("/automerge-repo{query}")).await;
        let mut client = Client { name, ws, doc: AutoCommit::new(), state: State::new() };
        client.say("join", &[]).await;
        assert_eq!(client.hear().await.unwrap().0["type"], "peer");
        client
    }

    async fn say(&mut self, kind: &str, data: &[u8]) {
        self.ws.send(self.message(kind, ID, data)).await.unwrap();
    }

    fn message(&self, kind: &str, id: &str, data: &[u8]) -> Message {
        Message::binary(repo_message(kind, self.name, id, data))
    }

    /// The next message; `None` if the daemon has closed the connection.
    async fn hear(&mut self) -> Option<Fields> {
        let message = async {
            loop {
                match self.ws.next().await {
                    Some(Ok(Message::Binary(message))) => return Some(fields(&message)),
                    Some(Ok(Message::Close(_)) | Err(_)) | None => return None,
                    Some(Ok(_)) => {} // pings
                }
            }
        };
        within("a message", message).await
    }

    /// Sends what there is to say about the document, if anything.
    async fn tell(&mut self) {
        let heads = self.doc.get_heads();
        let message = self.doc.sync().generate_sync_message(&mut self.state);
        if let Some(message) = message {
            self.say(if heads.is_empty() { "request" } else { "sync" }, &message.encode()).await;
        }
    }

    /// Whether the document has these keys, and the daemon has reported the same version.
    fn agrees(&mut self, keys: &[&str]) -> bool {
        let heads = self.doc.get_heads();
        self.state.their_heads == Some(heads)
            && keys.iter().all(|key| self.doc.get(ROOT, *key).unwrap().is_some())
    }

    /// Exchanges messages until both sides have these keys.
    async fn has(&mut self, keys: &[&str]) {
        self.tell().await;
        while !self.agrees(keys) {
            let message = self.hear().await.expect("the daemon goes on");
            self.take(message).await;
        }
    }

    /// Processes a message about the document, and answers.
    async fn take(&mut self, (texts, data): Fields) {
        assert_eq!(texts["documentId"], ID);
        if texts["type"] == "doc-unavailable" {
            return; // the other daemon may need more time
        } else if texts["type"] == "ephemeral" {
            return; // a notice of refused edits
        }
        let message = Sync::decode(&data).unwrap();
        self.doc.sync().receive_sync_message(&mut self.state, message).unwrap();
        self.tell().await;
    }
}

fn fields(message: &[u8]) -> Fields {
    let (mut d, mut texts, mut data) = (Decoder::new(message), BTreeMap::new(), Vec::new());
    for _ in 0..d.map().unwrap().unwrap() {
        let name = d.str().unwrap();
        match d.datatype().unwrap() {
            Type::String => drop(texts.insert(name.to_owned(), d.str().unwrap().to_owned())),
            Type::Bytes => data = d.bytes().unwrap().to_vec(),
            _ => d.skip().unwrap(),
        }
    }
    (texts, data)
}

async fn read(peer: &Peer) -> String {
    let host = peer.local_addr().unwrap().to_string();
    http::get(&host, &format!("/v1/doc/automerge:{ID}"), PATIENCE).await.unwrap().1
}

/// These apps know that their edits are safe when the daemon reports the same heads. It did so too early, and each kill lost some
/// edits.
#[tokio::test]
async fn reported_heads_are_durable() {
    let dir = tempfile::tempdir().unwrap();
    let config = PeerConfig { data_dir: Some(dir.path().into()), ..daemon("n1", &[]) };
    let peer = Peer::start(config).await.unwrap();
    let mut client = Client::connect(&peer, "ann").await;
    for n in 0..20 {
        client.doc.put(ROOT, "n", n).unwrap();
        client.has(&["n"]).await;
        let status = peer.status().await.unwrap();
        let doc = status.docs.first().unwrap();
        assert_eq!((doc.events, doc.durable), (n as u64 + 1, n as u64 + 1));
    }
}

#[tokio::test]
async fn clients_of_two_daemons_write_one_document() {
    let dir = tempfile::tempdir().unwrap();
    let config = PeerConfig { data_dir: Some(dir.path().into()), ..daemon("n1", &[]) };
    let first = Peer::start(config.clone()).await.unwrap();
    let second = Peer::start(daemon("n2", &[url(&first)])).await.unwrap();
    let (mut ann, mut bob) = (Client::connect(&first, "ann").await, Client::connect(&second, "bob").await);

    // Bob asks first: others may provide the document, which is then sent without another request.
    bob.tell().await;
    ann.doc.put(ROOT, "a", 1).unwrap();
    ann.has(&["a"]).await;
    bob.has(&["a"]).await;
    bob.doc.put(ROOT, "b", 2).unwrap();
    ann.doc.put(ROOT, "c", 3).unwrap();
    let all = ["a", "b", "c"];
    tokio::join!(ann.has(&all), bob.has(&all));
    assert_eq!(ann.doc.get_heads(), bob.doc.get_heads());
    for peer in [&first, &second] {
        assert_eq!(read(peer).await, r#"{"a":1,"b":2,"c":3}"#);
    }

    // Everything is on disk: a new client of a restarted daemon gets it.
    first.shutdown().await;
    while ann.hear().await.is_some() {}
    let again = Peer::start(config).await.unwrap();
    Client::connect(&again, "carl").await.has(&all).await;
    assert_eq!(read(&again).await, r#"{"a":1,"b":2,"c":3}"#);
}

/// An app asks for many documents, edits another one, and exits without reading anything.
#[tokio::test]
async fn a_complete_message_is_applied_after_its_sender_disconnects() {
    let peer = Peer::start(daemon("n1", &[])).await.unwrap();
    let mut bob = Client::connect(&peer, "bob").await;
    for id in (100..200).map(|n| n.to_string()) {
        let write = |doc: &mut AnyDoc, _| doc.as_automerge_mut().unwrap().edit(|doc| doc.put(ROOT, "x", 1));
        let name = format!("automerge:{id}").parse().unwrap();
        peer.edit_any(&name, Kind::AUTOMERGE, write).await.unwrap().value.unwrap();
        let asks = AutoCommit::new().sync().generate_sync_message(&mut State::new()).unwrap();
        bob.ws.feed(bob.message("request", &id, &asks.encode())).await.unwrap();
    }
    bob.doc.put(ROOT, "x", 1).unwrap();
    let mut edit = bob.doc.sync().generate_sync_message(&mut State::new()).unwrap();
    edit.changes = ChunkList::from(vec![bob.doc.get_last_local_change().unwrap().raw_bytes().to_vec()]);
    bob.ws.send(bob.message("sync", "200", &edit.encode())).await.unwrap();
    drop(bob);
    let name = "automerge:200".parse().unwrap();
    until("the edit", async || !peer.version(&name).await.unwrap().is_empty()).await;
}

/// Each client receives shared changes while its own are on their way.
#[tokio::test]
async fn concurrent_automerge_clients_converge() {
    let first = Peer::start(daemon("n1", &[])).await.unwrap();
    let second = Peer::start(daemon("n2", &[url(&first)])).await.unwrap();
    let names = ["ann", "bob", "carl", "dan"];
    let mut eve = Client::connect(&first, "eve").await;
    eve.doc.put(ROOT, "eve0", 1).unwrap();
    eve.has(&["eve0"]).await;
    let keys: Vec<String> =
        names.iter().flat_map(|name| (0..50).map(move |n| format!("{name}{n}"))).collect();
    let mut writers = Vec::new();
    for (number, name) in names.into_iter().enumerate() {
        let mut client = Client::connect(if number % 2 == 0 { &first } else { &second }, name).await;
        let keys = keys.clone();
        writers.push(tokio::spawn(async move {
            client.has(&["eve0"]).await;
            client.writes(name, 50).await;
            client.has(&keys.iter().map(String::as_str).collect::<Vec<_>>()).await;
            client.doc.get_heads()
        }));
    }
    let mut heads = Vec::new();
    for writer in writers {
        heads.push(writer.await.unwrap());
    }
    heads.dedup();
    assert_eq!(heads.len(), 1);
}

impl Client {
    /// Writes one key after another, and processes incoming messages.
    async fn writes(&mut self, name: &str, keys: usize) {
        for n in 0..keys {
            self.doc.put(ROOT, format!("{name}{n}"), 1).unwrap();
            self.tell().await;
            let soon = Duration::from_millis(n as u64 % 3);
            if let Ok(message) = tokio::time::timeout(soon, self.hear()).await {
                self.take(message.unwrap()).await;
            }
        }
    }
}

#[tokio::test]
async fn a_missing_document_is_reported_unavailable_once() {
    let peer = Peer::start(daemon("n1", &[])).await.unwrap();
    let mut ann = Client::connect(&peer, "ann").await;
    ann.tell().await;
    assert_eq!(ann.hear().await.unwrap().0["type"], "doc-unavailable");
    // If the document arrives later, it is sent.
    let mut bob = Client::connect(&peer, "bob").await;
    bob.doc.put(ROOT, "late", true).unwrap();
    bob.has(&["late"]).await;
    ann.has(&["late"]).await;
}

/// Clients pass on what they received, even to the daemon that sent it.
#[tokio::test]
async fn ephemeral_messages_reach_all_others_once() {
    let peer = Peer::start(daemon("n1", &[])).await.unwrap();
    let (mut ann, mut bob) = (Client::connect(&peer, "ann").await, Client::connect(&peer, "bob").await);
    for client in [&mut ann, &mut bob] {
        client.tell().await;
        assert_eq!(client.hear().await.unwrap().0["type"], "doc-unavailable");
    }
    ann.say("ephemeral", &[1]).await;
    let (texts, data) = bob.hear().await.unwrap();
    assert_eq!((&*texts["type"], &*texts["senderId"], &*data), ("ephemeral", "ann", &[1][..]));
    // Sent back in Ann's name, it goes nowhere: the next message is the answer to a join.
    bob.name = "ann";
    bob.say("ephemeral", &[1]).await;
    bob.name = "bob";
    for client in [&mut bob, &mut ann] {
        client.say("join", &[]).await;
        assert_eq!(client.hear().await.unwrap().0["type"], "peer");
    }
}

/// One author's messages do not displace those of others.
#[tokio::test]
async fn ephemeral_messages_of_all_senders_reach_another_daemon() {
    let first = Peer::start(daemon("n1", &[])).await.unwrap();
    let second = Peer::start(daemon("n2", &[url(&first)])).await.unwrap();
    let mut eve = Client::connect(&second, "eve").await;
    eve.doc.put(ROOT, "e", 1).unwrap();
    eve.has(&["e"]).await;
    let names: Vec<&str> = (10..30).map(|n| &*format!("ann{n}").leak()).collect();
    let mut clients = Vec::new();
    for name in &names {
        let mut client = Client::connect(&first, name).await;
        client.has(&["e"]).await;
        clients.push(client);
    }
    for client in &mut clients {
        client.say("ephemeral", &[7; 1_000]).await;
    }
    let mut heard = Vec::new();
    while heard.len() < names.len() {
        let (texts, _) = eve.hear().await.unwrap();
        if texts["type"] == "ephemeral" {
            heard.push(texts["senderId"].clone());
        }
    }
    heard.sort();
    assert_eq!(heard, names);
}

#[tokio::test]
async fn a_malformed_message_gets_an_error_and_a_disconnect() {
    let peer = Peer::start(daemon("n1", &[])).await.unwrap();
    for (kind, data) in [("sync", &[][..]), ("sync", &[0x42, 0xff]), ("ephemeral", &[])] {
        let mut ann = Client::connect(&peer, "ann").await;
        ann.say(kind, data).await;
        assert_eq!(ann.hear().await.unwrap().0["type"], "error");
        assert_eq!(ann.hear().await, None);
    }
}

/// A client that claimed to be Ann ended her connection, again and again.
#[tokio::test]
async fn a_duplicate_peer_id_does_not_disconnect_its_first_user() {
    let peer = Peer::start(daemon("n1", &[])).await.unwrap();
    let (mut ann, mut other) = (Client::connect(&peer, "ann").await, Client::connect(&peer, "ann").await);
    for client in [&mut ann, &mut other] {
        client.say("join", &[]).await;
        assert_eq!(client.hear().await.unwrap().0["type"], "peer");
    }
}

/// A peer that may send messages about one document could do so for any, by naming the other one inside the message.
#[tokio::test]
async fn ephemeral_messages_cannot_target_another_document() {
    let first = Peer::start(daemon("n1", &[])).await.unwrap();
    let second = Peer::start(daemon("n2", &[url(&first)])).await.unwrap();
    let mut ann = Client::connect(&second, "ann").await;
    ann.doc.put(ROOT, "a", 1).unwrap();
    ann.has(&["a"]).await;
    let doc: DocId = format!("automerge:{ID}").parse().unwrap();
    let speak = async |within: &DocId, author: &str| {
        let said = Ephemeral {
            doc: doc.clone(),
            author: author.into(),
            session: "s".into(),
            count: 1,
            data: vec![1],
        };
        let broadcast = Broadcast::new(within.clone(), said.replica(), said.count, said.encode());
        first.documents().with(within, move |driver, _| driver.broadcast(&broadcast)).await.unwrap();
    };
    // In one lane, the two messages keep their order.
    let mut others = (0..).map(|n| format!("automerge:other{n}").parse().unwrap());
    let other: DocId = others.find(|other| lane(other) == lane(&doc)).unwrap();
    until("the link", async || !first.version(&doc).await.unwrap().is_empty()).await;
    speak(&other, "eve").await;
    speak(&doc, "bob").await;
    let heard = loop {
        let (texts, _) = ann.hear().await.unwrap();
        if texts["type"] == "ephemeral" {
            break texts;
        }
    };
    assert_eq!(heard["senderId"], "bob");
}

#[tokio::test]
async fn clients_read_and_write_what_their_tokens_allow() {
    let keys = new_keys();
    let peer = Peer::start(PeerConfig { keys: Some(keys.clone()), ..daemon("n1", &[]) }).await.unwrap();
    let connect = async |name, grant: Grant| {
        Client::connect_with(&peer, name, &format!("?access_token={}", keys.sign(&grant).unwrap())).await
    };
    let this = || vec![format!("automerge:{ID}")];
    let mut ann = connect("ann", Grant { write: this(), ..Grant::default() }).await;
    let mut bob = connect("bob", Grant { read: this(), ..Grant::default() }).await;
    let mut eve = connect("eve", Grant { write: vec!["automerge:other".into()], ..Grant::default() }).await;
    ann.doc.put(ROOT, "a", 1).unwrap();
    ann.has(&["a"]).await;
    bob.has(&["a"]).await;
    // To a client that may not read it, the document does not exist, for reading or writing.
    eve.tell().await;
    assert_eq!(eve.hear().await.unwrap().0["type"], "doc-unavailable");
    eve.doc.put(ROOT, "e", 1).unwrap();
    eve.state = State::new();
    eve.tell().await;
    let (texts, notice) = eve.hear().await.unwrap();
    assert_eq!(texts["type"], "ephemeral");
    assert_eq!(fields(&notice).0["type"], "edits-refused");
    eve.say("sync", &[0xff]).await; // further messages about it are ignored
    eve.say("join", &[]).await;
    assert_eq!(eve.hear().await.unwrap().0["type"], "peer");
    // Edits by a client that may only read are ignored.
    bob.doc.put(ROOT, "b", 1).unwrap();
    bob.tell().await;
    bob.say("join", &[]).await;
    while bob.hear().await.unwrap().0["type"] != "peer" {}
    ann.doc.put(ROOT, "c", 1).unwrap();
    ann.has(&["a", "c"]).await;
    while bob.doc.get(ROOT, "c").unwrap().is_none() {
        let news = bob.hear().await.expect("bob can still read");
        bob.take(news).await;
    }
    // The two must not argue forever about what one has and the other does not accept.
    let mut said = 0;
    while let Ok(Some(news)) = tokio::time::timeout(std::time::Duration::from_millis(300), bob.hear()).await {
        bob.take(news).await;
        said += 1;
        assert!(said < 10, "they never end");
    }
    let doc = format!("automerge:{ID}").parse().unwrap();
    assert_eq!(peer.version(&doc).await.unwrap().total(), 2);
}
