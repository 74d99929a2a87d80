//! Tries every route, frame and gateway message with tokens that must not be enough, and checks that nothing
//! leaks or changes. The tests also fail if the daemon knows a route, frame or message that has no row here.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};

use automerge::sync::{State, SyncDoc};
use automerge::transaction::Transactable;
use automerge::{AutoCommit, ROOT};
use crdt::automerge::repo::Ephemeral;
use crdt::codec::Writer;
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Kind};
use crdt::yjs::{Awareness, Hocuspocus, Message as Yjs};
use crdt::{Doc, ReplicaId, Replicated, VersionVector};
use futures_util::future::join_all;
use futures_util::{SinkExt, StreamExt};
use sync_daemon::internal::{http, lane};
use sync_daemon::lease::{Decider, LeaseOptions, MAX_TTL};
use sync_daemon::{Attachment, Credentials, Grant, Keys, Peer, PeerConfig, PeerOptions, Rights};
use tokio::net::{TcpListener, TcpStream};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;

use crate::sockets::repo_message;
use crate::support::{PATIENCE, daemon, id, new_keys, url, within, yjs_update};

/// The documents that the clients ask for, one of each kind. All contain [`SECRET`].
const TARGETS: [&str; 3] = ["team/plan", "yjs/team/plan", "automerge:plan"];
const SECRET: &str = "confidential";
/// Part of the name and the content of a document that only the operator may know of.
const HIDDEN: &str = "merger";

#[derive(Clone, Copy, PartialEq, Debug)]
enum Token {
    Missing,
    Expired,
    /// Signed with a key that the daemon does not have.
    OtherKey,
    Revoked,
    /// Valid, for other documents.
    OtherTenant,
    Metrics,
    ReadOnly,
    /// May do everything. It shows that the requests of the others would have had an effect.
    Operator,
}

const INVALID: [Token; 4] = [Token::Missing, Token::Expired, Token::OtherKey, Token::Revoked];

/// A daemon with documents to protect.
struct World {
    peer: Peer,
    keys: Keys,
    revoked: String,
    /// Two documents that valid tokens may read, in the lane of the first target. Each contains its name.
    probes: [DocId; 2],
    /// The address of peers that never answer.
    silent: TcpListener,
}

/// What a client must not be able to change.
#[derive(PartialEq, Debug)]
struct Snapshot {
    documents: Vec<(String, String)>,
    attachments: Vec<Attachment>,
    peers: Vec<String>,
    revocations: String,
    presence: Vec<Vec<u8>>,
}

/// What came of one request or connection.
struct Outcome {
    received: Vec<u8>,
    /// The status of a response, or why the connection ended.
    end: String,
    after: Snapshot,
}

fn contains(bytes: &[u8], part: &str) -> bool {
    bytes.windows(part.len()).any(|window| window == part.as_bytes())
}

fn encode(write: impl FnOnce(&mut Writer)) -> Vec<u8> {
    let mut writer = Writer::new();
    write(&mut writer);
    writer.into_body()
}

/// A number for a replica or a Yjs client that no other connection uses.
fn fresh_number() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(100);
    NEXT.fetch_add(1, Ordering::Relaxed)
}

fn everything(user: &str) -> Grant {
    Grant { sub: Some(user.into()), write: vec!["*".into()], daemon: true, ..Grant::default() }
}

impl World {
    async fn start(data_dir: Option<&std::path::Path>) -> World {
        let keys = new_keys();
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let config =
            PeerConfig { keys: Some(keys.clone()), data_dir: data_dir.map(Into::into), ..daemon("d", &[]) };
        let mut options = PeerOptions::default();
        options.decider = data_dir.map(|_| Decider::ThisDaemon);
        options.devices.listen = Some("127.0.0.1:0".parse().unwrap());
        let peer = Peer::start_with(config, options).await.unwrap();
        let [plan, room, board] = TARGETS.map(id);
        let in_lane = |prefix: &str| {
            (0..).map(|n| id(&format!("{prefix}-{n}"))).find(|doc| lane(doc) == lane(&plan)).unwrap()
        };
        let probes = [in_lane("probe/a"), in_lane("probe/b")];
        let named = probes.iter().cloned().chain([in_lane(HIDDEN)]).map(|doc| (format!("in {doc}"), doc));
        for (text, doc) in named.chain([(SECRET.to_owned(), plan.clone())]).collect::<Vec<_>>() {
            peer.transact(&doc, move |tx| tx.put("x", text.as_str())).await.unwrap().into_value();
        }
        peer.set_presence(&plan, Some(SECRET.into())).await.unwrap();
        let write = |doc: &mut AnyDoc, _| doc.as_yjs_mut().unwrap().take(&yjs_update(fresh_number(), SECRET));
        peer.edit_any(&room, Kind::YJS, write).await.unwrap().value.unwrap();
        let write =
            |doc: &mut AnyDoc, _| doc.as_automerge_mut().unwrap().edit(|doc| doc.put(ROOT, "x", SECRET));
        peer.edit_any(&board, Kind::AUTOMERGE, write).await.unwrap().value.unwrap();

        let revoked = keys.sign_with(&everything("mallory"), Rights::ADMIN).unwrap().to_string();
        let world = World { peer, keys, revoked, probes, silent };
        for (request, body) in
            [("POST /v1/revocations", r#"{"user":"mallory"}"#), ("POST /v1/peers", r#"{"url":"SILENT/old"}"#)]
        {
            assert!(world.request(Token::Operator, request, body).await.0 < 300, "{request}");
        }
        world
    }

    fn token(&self, token: Token) -> String {
        let user = |read: &[&str], write: &[&str]| {
            let [read, write] = [read, write].map(|names| names.iter().map(ToString::to_string).collect());
            self.keys.sign(&Grant { sub: Some(format!("{token:?}")), read, write, ..Grant::default() })
        };
        let signed = match token {
            Token::Missing => return String::new(),
            Token::Revoked => return self.revoked.clone(),
            Token::Expired => {
                self.keys.sign_with(&Grant { exp: Some(1), ..everything("eve") }, Rights::ADMIN)
            }
            Token::OtherKey => new_keys().sign_with(&everything("eve"), Rights::ADMIN),
            Token::OtherTenant => user(&["probe/*"], &["other/*", "yjs/other/*"]),
            Token::Metrics => self.keys.sign_with(&Grant::default(), Rights::METRICS),
            Token::ReadOnly => user(&["probe/*", "team/*", "yjs/team/*", TARGETS[2]], &[]),
            Token::Operator => self.keys.sign_with(&everything("root"), Rights::ADMIN),
        };
        signed.unwrap().to_string()
    }

    async fn request(&self, token: Token, request: &str, body: &str) -> (u16, Vec<u8>) {
        let silent = self.silent.local_addr().unwrap().to_string();
        let (request, body) = (request.replace("SILENT", &silent), body.replace("SILENT", &silent));
        let (method, path) = request.split_once(' ').unwrap();
        let (method, address): (hyper::Method, _) = (method.parse().unwrap(), url(&self.peer));
        let access_token = (token != Token::Missing).then(|| self.token(token).as_str().into());
        let credentials = Credentials { access_token, ..Credentials::default() };
        if !body.is_empty() {
            let content_type = match method.as_str() {
                "PATCH" if path.starts_with("/v1/doc/") => "application/merge-patch+json",
                "POST" if path.starts_with("/v1/doc/") => "application/octet-stream",
                _ => "application/json",
            };
            let request =
                hyper::Request::builder().method(method).uri(path).header("content-type", content_type);
            let connection = http::Connection::new(&credentials, &address).unwrap();
            let answer = connection.send(request.body(body.into()).unwrap(), PATIENCE).await.unwrap();
            return (answer.status().as_u16(), answer.bytes().await.unwrap());
        }
        let answer = http::stream(&credentials, &address, method, path, PATIENCE).await.unwrap();
        (answer.status().as_u16(), answer.bytes().await.unwrap())
    }

    async fn snapshot(&self) -> Snapshot {
        let status = self.peer.status().await.unwrap();
        let mut presence = Vec::new();
        for doc in TARGETS {
            presence.extend(self.peer.presence(&id(doc)).await.unwrap().into_iter().map(|(_, value)| value));
        }
        Snapshot {
            documents: status.docs.into_iter().map(|doc| (doc.name, doc.digest)).collect(),
            attachments: self.peer.attachments(&id(TARGETS[0])).list().await.unwrap_or_default(),
            peers: status.peers.into_iter().map(|peer| peer.url).collect(),
            revocations: String::from_utf8(self.request(Token::Operator, "GET /v1/revocations", "").await.1)
                .unwrap(),
            presence,
        }
    }

    async fn connect(&self, path: &str, token: Token) -> Connection {
        let query = if token == Token::Missing {
            String::new()
        } else {
            format!("?access_token={}", self.token(token))
        };
        let stream = TcpStream::connect(self.peer.local_addr().unwrap()).await.unwrap();
        stream.set_nodelay(true).unwrap();
        let socket =
            tokio_tungstenite::client_async(format!("{}{path}{query}", url(&self.peer)), stream).await;
        Connection {
            socket: socket.map(|(socket, _)| socket).map_err(|error| format!("{error:?}")),
            received: vec![],
        }
    }

    /// Runs each row of a protocol with each token that is not enough, and then with the operator's.
    async fn check<R: Copy + std::fmt::Debug>(
        &self,
        rows: &[(R, Effect)],
        attempt: impl AsyncFn(&World, Token, R) -> Outcome,
    ) {
        let (before, attempt) = (self.snapshot().await, &attempt);
        // Readers come last, because they may change presence.
        for tokens in [[&INVALID[..], &[Token::OtherTenant]].concat(), vec![Token::ReadOnly]] {
            let cases = tokens.iter().flat_map(|token| rows.iter().map(|(row, _)| (*token, *row)));
            let outcomes =
                cases.map(|(token, row)| async move { (token, row, attempt(self, token, row).await) });
            for (token, row, outcome) in join_all(outcomes).await {
                outcome.assert_harmless(token, &before, &format!("{row:?}"));
            }
        }
        for (row, effect) in rows {
            let before = self.snapshot().await;
            let Outcome { received, end, after } = attempt(self, Token::Operator, *row).await;
            let has_effect = match effect {
                Effect::Reads => contains(&received, SECRET),
                Effect::Writes => after.documents != before.documents,
                Effect::Other => !end.contains("byte"), // decoding errors name an offset
            };
            assert!(has_effect, "{row:?} is malformed or has no effect: {end}");
        }
    }
}

impl Outcome {
    fn assert_harmless(&self, token: Token, before: &Snapshot, what: &str) {
        let Outcome { received, end, after } = self;
        let (context, is_reader) = (format!("{what} with {token:?} ({end})"), token == Token::ReadOnly);
        assert!(!contains(received, HIDDEN), "{context} reveals a document");
        assert!(is_reader || !contains(received, SECRET), "{context} reveals content");
        assert!(is_reader || after.presence == before.presence, "{context} changes presence");
        assert_eq!(after.documents, before.documents, "{context}");
        assert_eq!(after.attachments, before.attachments, "{context}");
        assert_eq!((&after.peers, &after.revocations), (&before.peers, &before.revocations), "{context}");
    }
}

/// What a message does when it is allowed.
#[derive(Clone, Copy)]
enum Effect {
    Reads,
    Writes,
    Other,
}

/// A WebSocket connection or why it ended, and everything that arrived on it.
struct Connection {
    socket: Result<WebSocketStream<TcpStream>, String>,
    received: Vec<u8>,
}

impl Connection {
    async fn send(&mut self, parts: &[&[u8]]) {
        if let Ok(socket) = &mut self.socket {
            let _ = socket.send(Message::binary(parts.concat())).await; // reading reports the end
        }
    }

    /// Reads until a message is the last one of interest, or the connection ends.
    async fn read_until(&mut self, mut is_last: impl FnMut(&[u8]) -> bool) {
        while let Ok(socket) = &mut self.socket {
            match within("a message", socket.next()).await {
                Some(Ok(Message::Binary(message))) => {
                    self.received.extend_from_slice(&message);
                    if is_last(&message) {
                        return;
                    }
                }
                Some(Ok(Message::Ping(_) | Message::Pong(_))) => {}
                Some(Ok(Message::Close(Some(frame)))) => self.socket = Err(frame.reason.to_string()),
                end => self.socket = Err(format!("{end:?}")),
            }
        }
    }

    async fn finish(self, world: &World) -> Outcome {
        let after = world.snapshot().await;
        Outcome { received: self.received, end: self.socket.err().unwrap_or_default(), after }
    }
}

/// The weak tokens that are enough for a route.
const ANYONE: &[Token] = &[
    Token::Missing,
    Token::Expired,
    Token::OtherKey,
    Token::Revoked,
    Token::OtherTenant,
    Token::Metrics,
    Token::ReadOnly,
];
const VALID: &[Token] = &[Token::OtherTenant, Token::Metrics, Token::ReadOnly];
const READERS: &[Token] = &[Token::ReadOnly];
const MONITORS: &[Token] = &[Token::Metrics];
const NOBODY: &[Token] = &[];

/// The route, the rest of the request's path, its body, and who may use it.
const ROUTES: &[(&str, &str, &str, &[Token])] = &[
    ("GET /", "", "", ANYONE),
    ("GET /console/*", "main.js", "", ANYONE),
    ("GET /healthz", "", "", ANYONE),
    ("GET /readyz", "", "", ANYONE),
    ("GET /hocuspocus", "", "", ANYONE),
    ("GET /automerge-repo", "", "", ANYONE),
    ("GET /sync", "", "", VALID),
    ("GET /yjs/*", "team/plan", "", READERS),
    ("GET /metrics", "", "", MONITORS),
    ("GET /v1/network", "", "", MONITORS),
    ("GET /v1/status", "", "", NOBODY),
    ("GET /v1/devices/comparison", "", "", NOBODY),
    ("GET /v1/clients", "", "", NOBODY),
    ("GET /v1/cluster", "", "", VALID),
    ("GET /v1/openapi.json", "", "", ANYONE),
    ("GET /v1/docs", "", "", VALID),
    ("GET /v1/changes", "", "", VALID),
    ("GET /v1/docs/*", "team/plan", "", READERS),
    ("GET /v1/authors/*", "team/plan", "", READERS),
    ("GET /v1/doc/*", "team/plan", "", READERS),
    ("GET /v1/presence/*", "yjs/team/plan", "", READERS),
    ("GET /v1/messages", "?prefix=yjs/team/&wait=0", "", NOBODY),
    ("GET /v1/messages/*", "yjs/team/plan?wait=0", "", NOBODY),
    ("POST /v1/messages/*", "yjs/team/plan", r#"{"payload":"a"}"#, NOBODY),
    ("GET /v1/versions/*", "team/plan", "", NOBODY),
    ("POST /v1/versions/*", "team/plan", r#"{"name":"second"}"#, NOBODY),
    ("GET /v1/version/*", "team/plan?id=first", "", NOBODY),
    ("GET /v1/diff/*", "team/plan?from=first", "", NOBODY),
    ("POST /v1/restore/*", "team/plan?id=first", "", NOBODY),
    ("DELETE /v1/version/*", "team/plan?id=first", "", NOBODY),
    ("GET /v1/attachments/*", "team/plan", "", READERS),
    ("POST /v1/attachments/*", "team/plan", "a file", NOBODY),
    ("GET /v1/attachment/*", "HASH/team/plan", "", READERS),
    ("PUT /v1/attachment/*", "HASH/team/plan", SECRET, NOBODY),
    ("DELETE /v1/attachment/*", "HASH/team/plan", "", NOBODY),
    ("POST /v1/command/*", "team/plan", r#"{"id":"a","command":{"put":[["x",1]]}}"#, NOBODY),
    ("PUT /v1/doc/*", "team/plan", r#"{"x":2}"#, NOBODY),
    ("PUT /v1/initial/*", "team/plan", r#"{"y":2}"#, NOBODY),
    ("PATCH /v1/doc/*", "team/plan", r#"{"x":3}"#, NOBODY),
    ("POST /v1/doc/*", "yjs/team/plan", "\x01\x01\x07\x00\x04\x01\x01t\x01x\x00", NOBODY),
    ("DELETE /v1/doc/*", "team/plan", "", NOBODY),
    ("POST /v1/reuse/*", "team/unused", "", NOBODY),
    ("DELETE /v1/docs", "?prefix=team/unused/", "", NOBODY),
    ("POST /v1/reuse", "?prefix=team/unused/", "", NOBODY),
    ("GET /v1/lease/*", "team/plan", "", READERS),
    ("POST /v1/lease/*", "team/plan?holder=confidential", "", NOBODY),
    ("PUT /v1/lease/*", "team/plan?fence=1", "", NOBODY),
    ("DELETE /v1/lease/*", "team/plan?fence=1", "", NOBODY),
    ("GET /v1/backup", "", "", NOBODY),
    ("POST /v1/compact", "", "", NOBODY),
    ("GET /v1/peers", "", "", NOBODY),
    ("POST /v1/peers", "", r#"{"url":"SILENT/new"}"#, NOBODY),
    ("DELETE /v1/peers", "?url=SILENT/old", "", NOBODY),
    ("POST /v1/tickets", "", r#"{"write":["*"]}"#, NOBODY),
    ("GET /v1/tickets", "", "", NOBODY),
    ("DELETE /v1/tickets", "?id=0", "", NOBODY),
    ("PATCH /v1/devices", "?device=laptop", "{}", NOBODY),
    ("GET /v1/devices", "", "", NOBODY),
    ("POST /v1/devices", "", r#"{"ticket":"sync1"}"#, NOBODY),
    ("DELETE /v1/devices", "?device=laptop", "", NOBODY),
    ("POST /v1/reload", "", "", NOBODY),
    ("GET /v1/revocations", "", "", NOBODY),
    ("POST /v1/revocations", "?here_only=true", r#"{"user":"ada"}"#, NOBODY),
    ("POST /v1/revocations/undo", "", r#"{"user":"mallory"}"#, NOBODY),
    ("POST /v1/recheck", "", r#"{"user":"ada"}"#, NOBODY),
];

#[tokio::test(flavor = "multi_thread")]
async fn routes() {
    let dir = tempfile::tempdir().unwrap();
    let world = World::start(Some(dir.path())).await;
    world.peer.create_version(&id(TARGETS[0]), "first").await.unwrap();
    let file = world.peer.attachments(&id(TARGETS[0])).add(std::io::Cursor::new(SECRET), "text/plain").await;
    let hash = file.unwrap().hash.to_string();
    let options = LeaseOptions::default().holder(SECRET).ttl(MAX_TTL);
    world.peer.acquire_lease(TARGETS[0], &options).await.unwrap();
    let before = world.snapshot().await;
    let request =
        |route: &str, rest: &str| format!("{}{}", route.trim_end_matches('*'), rest.replace("HASH", &hash));
    for (route, rest, body, allowed) in ROUTES {
        for token in ANYONE {
            let (status, received) = world.request(*token, &request(route, rest), body).await;
            let expected: &[u16] = match token {
                _ if allowed.contains(token) => &[200, 426],
                _ if INVALID.contains(token) => &[401],
                _ => &[403, 421],
            };
            assert!(expected.contains(&status), "{route} with {token:?}: {status}");
            let outcome = Outcome { received, end: status.to_string(), after: world.snapshot().await };
            outcome.assert_harmless(*token, &before, route);
        }
    }
    for (route, rest, body, _) in ROUTES {
        let (status, received) = world.request(Token::Operator, &request(route, rest), body).await;
        let has_reached_handler = match *route {
            // An embedded peer has no configuration file to reload.
            "POST /v1/reload" => status > 405,
            // There is no other device, and no such ticket.
            "DELETE /v1/tickets" | "PATCH /v1/devices" | "POST /v1/devices" | "DELETE /v1/devices" => {
                [400, 404].contains(&status)
            }
            _ => status < 300 || status == 426,
        };
        assert!(has_reached_handler, "{route}: {status} {}", String::from_utf8_lossy(&received));
    }
    let rows: BTreeSet<String> = ROUTES.iter().map(|(route, ..)| route.to_string()).collect();
    assert_eq!(rows, http::routes().into_iter().collect::<BTreeSet<_>>());
}

/// The type of each frame of the native protocol. [`frame_body`] has the rest of the row.
fn frame_types() -> Vec<(u8, Effect)> {
    let effect = |kind| match kind {
        6 => Effect::Reads,
        7 | 8 => Effect::Writes,
        _ => Effect::Other,
    };
    (0..=33).chain(128..=130).filter(|kind| *kind != 14).map(|kind| (kind, effect(kind))).collect()
}

fn hello(replica: ReplicaId, is_daemon: bool) -> Vec<u8> {
    // Version 1, no name or address, an interest in everything, and feature bits 1 to 512 and 4096.
    [&[1, 1][..], replica.as_bytes(), &[0, 0, u8::from(!is_daemon), 1, 0, 0, 0, 0xff, 0x27]].concat()
}

/// A frame about document 2, the first target. Replica 0 is the client, and replica 1 the daemon.
fn frame_body(kind: u8, replica: ReplicaId) -> Vec<u8> {
    let mut doc = Doc::new(replica);
    doc.transact(1, |tx| tx.put("forged", 1));
    let (delta, name) = (doc.delta_since(&VersionVector::new()), encode(|w| w.str(TARGETS[0])));
    match kind {
        0 => hello(replica, true),
        1 | 23 | 27 | 33 => vec![1, 0, 0], // Interest, Writable, LongInterest, Decided
        2 => [&[Kind::DELETED.0][..], &name].concat(), // DefineDoc
        3 | 22 => vec![9; 16],             // DefineReplica, AckAll
        4 => vec![0; 18],                  // Digest
        5 | 9 => vec![2, 1, 0, 1],         // Have, Ack
        6 => vec![2, 1, 1, 0],             // Want
        7 => [&[2, 1, 0, 0, delta.events() as u8, 0][..], &delta.body].concat(), // Delta
        8 => [&[2, delta.encoded_len() as u8, 0][..], &delta.to_bytes()].concat(), // Fragment
        10 | 11 | 16 => vec![1],           // Prune, Graft, Cursor
        12 => vec![2, 0, 1, 1, b'!'],      // Presence
        13 => vec![1, 0, 0],               // Reconcile: the client has no documents
        15 => vec![0, 3],                  // RequestCells
        17 => vec![0; 13],                 // Cells
        18 => vec![2, 0, 1, 1, 2, 0, 1, 1, 1], // Question
        19 => vec![1, 1, 0],               // Answer
        20 => vec![],                      // ResetDictionary
        21 => vec![2, 100, 1, 0, 0, 0, 0], // Resume
        24 => vec![2, 1, 0, 1, 1],         // Have, with ages
        25 => vec![2, 0, 1, 1, 1, b'!'],   // Presence, with an age
        26 => vec![2, 0, 1, 1, b'!'],      // Broadcast
        28 => [&[2, 0, 100][..], &[9; 16]].concat(), // Summary
        29 => vec![2, 0, 0],               // Expand
        30 => [&[2, 0, 1][..], replica.as_bytes(), &[1]].concat(), // Page
        31 => [&name[..], &[1, b'!']].concat(), // Refused
        32 => encode(|w| w.str("root")),   // Holder
        128 | 129 => vec![2],              // Received, Decline
        130 => vec![],                     // Abandon
        _ => panic!("frame {kind} has no row"),
    }
}

fn frame(kind: u8, body: &[u8]) -> Vec<u8> {
    encode(|w| {
        w.u64(kind.into());
        w.bytes(body);
    })
}

/// Opens a link, sends frames, and requests the probes one after the other. By the time that both have
/// arrived, the daemon has handled the frames and sent what they cause.
async fn send_frames(world: &World, token: Token, replica: ReplicaId, kind: u8, frames: &[u8]) -> Outcome {
    let plan = id(TARGETS[0]);
    let (mut link, lane) = (world.connect("/sync", token).await, [lane(&plan)]);
    let docs = world.probes.iter().chain([&plan]);
    let docs = docs.map(|doc| frame(2, &[vec![Kind::DOC.0], encode(|w| w.str(doc.as_str()))].concat()));
    let replicas = [replica, world.peer.id()].map(|replica| frame(3, replica.as_bytes()));
    let (definitions, hello) =
        (docs.chain(replicas).flatten().collect::<Vec<u8>>(), frame(0, &hello(replica, false)));
    let (greeting, rest) = match kind {
        0 => (frames.to_vec(), vec![]),
        27 => ([frames, &hello].concat(), vec![]),
        20 => (hello, [frames, &definitions].concat()),
        _ => (hello, frames.to_vec()),
    };
    link.send(&[&greeting, &lane]).await;
    link.send(&[&definitions, &rest, &lane]).await;
    for (index, probe) in (0..).zip(&world.probes) {
        let content = format!("in {probe}");
        link.send(&[&frame(6, &[index, 1, 1, 0]), &lane]).await;
        if !contains(&link.received, &content) {
            link.read_until(|message| contains(message, &content)).await;
        }
    }
    link.finish(world).await
}

#[tokio::test(flavor = "multi_thread")]
async fn native_frames() {
    let (world, rows) = (World::start(None).await, frame_types());
    let new_replica = || ReplicaId::from_u128(fresh_number().into());
    let attempt = async |world: &World, token: Token, kind: u8| {
        let replica = new_replica();
        let outcome =
            send_frames(world, token, replica, kind, &frame(kind, &frame_body(kind, replica))).await;
        assert_eq!(outcome.end.contains("401"), INVALID.contains(&token), "{token:?}: {}", outcome.end);
        outcome
    };
    world.check(&rows, attempt).await;

    // Unknown frames are skipped, whereas a known one is malformed with one of these bodies.
    let others = (0..=255).filter(|kind| rows.iter().all(|(row, _)| row != kind));
    let others: Vec<u8> = others.flat_map(|kind| [frame(kind, &[]), frame(kind, &[0xff])].concat()).collect();
    let outcome = send_frames(&world, Token::Operator, new_replica(), 14, &others).await;
    assert_eq!(outcome.end, "", "a frame has no row");
}

/// The first bytes of each message of y-websocket.
const YJS: &[(&[u8], Effect)] = &[
    (&[0, 0], Effect::Reads),  // sync step 1
    (&[0, 1], Effect::Writes), // sync step 2
    (&[0, 2], Effect::Writes), // update
    (&[1], Effect::Other),     // awareness
    (&[3], Effect::Other),     // query awareness
];

/// What Hocuspocus adds.
const HOCUSPOCUS: &[(&[u8], Effect)] = &[
    (&[2, 0], Effect::Other), // token
    (&[4, 2], Effect::Other), // sync reply
    (&[5], Effect::Other),    // stateless
    (&[6], Effect::Other),    // broadcast stateless
    (&[7], Effect::Other),    // close
    (&[8], Effect::Other),    // sync status
];

fn yjs_message(start: &[u8]) -> Vec<u8> {
    let rest = match start {
        [0, 0] => vec![1, 0],
        [0 | 4, _] => encode(|w| w.bytes(&yjs_update(fresh_number(), "forged"))),
        [1] => {
            let state = Awareness { client: fresh_number(), clock: 1, state: Some("{}".into()) };
            return Yjs::Awareness(vec![state]).to_bytes();
        }
        [3] => vec![],
        _ => vec![1, b'!'],
    };
    [start, &rest].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn y_websocket_messages() {
    let attempt = async |world: &World, token: Token, start: &'static [u8]| {
        let mut client = world.connect("/yjs/team/plan", token).await;
        client.send(&[&yjs_message(start)]).await;
        client.send(&[&yjs_message(&[0, 0])]).await;
        client.read_until(|message| message.starts_with(&[0, 1])).await;
        client.finish(world).await
    };
    World::start(None).await.check(YJS, attempt).await;

    for start in (0..128).flat_map(|kind| [vec![kind], vec![0, kind]]) {
        let is_ignored = Yjs::read(&start).is_ok_and(|messages| messages.is_empty());
        assert!(is_ignored || YJS.iter().any(|(row, _)| row.starts_with(&start)), "{start:?} has no row");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn hocuspocus_messages() {
    let attempt = async |world: &World, token: Token, start: &'static [u8]| {
        let mut client = world.connect("/hocuspocus", Token::Missing).await;
        let (name, login) =
            (encode(|w| w.str("team/plan")), [vec![2, 0], encode(|w| w.str(&world.token(token)))].concat());
        for message in [&login, &yjs_message(start), &login, &yjs_message(&[0, 0]), &login] {
            client.send(&[&name, message]).await;
        }
        let mut denials = 0;
        let is_last = |message: &[u8]| {
            let message = message.strip_prefix(&*name).unwrap_or_default();
            denials += usize::from(message.starts_with(&[2, 1]));
            denials == 3 || message.starts_with(&[0, 1])
        };
        client.read_until(is_last).await;
        client.finish(world).await
    };
    World::start(None).await.check(&[YJS, HOCUSPOCUS].concat(), attempt).await;

    for kind in 0..128 {
        let is_for_yjs = matches!(Hocuspocus::read(&[1, b'a', kind]), Ok((_, Hocuspocus::Messages(_))));
        assert!(is_for_yjs || HOCUSPOCUS.iter().any(|(row, _)| row[0] == kind), "{kind} has no row");
    }
}

const AUTOMERGE_REPO: &[(&str, Effect)] = &[
    ("request", Effect::Reads),
    ("sync", Effect::Writes),
    ("ephemeral", Effect::Other),
    ("join", Effect::Other),
    ("leave", Effect::Other),
    ("doc-unavailable", Effect::Other),
    ("remote-subscription-change", Effect::Other),
    ("remote-heads-changed", Effect::Other),
];

fn automerge_message(kind: &str, sender: &str) -> Vec<u8> {
    if kind == "ephemeral" {
        let (author, session) = (sender.into(), "s".into());
        return Ephemeral { doc: id(TARGETS[2]), author, session, count: 1, data: vec![0] }.encode();
    }
    let mut data = AutoCommit::new().sync().generate_sync_message(&mut State::new()).unwrap();
    if kind == "sync" {
        // A message with a change, for a peer that has nothing.
        let (mut doc, mut state) = (AutoCommit::new(), State::new());
        doc.put(ROOT, "forged", 1).unwrap();
        doc.sync().receive_sync_message(&mut state, data).unwrap();
        data = doc.sync().generate_sync_message(&mut state).unwrap();
    }
    repo_message(kind, sender, "plan", &data.encode())
}

#[tokio::test(flavor = "multi_thread")]
async fn automerge_repo_messages() {
    let attempt = async |world: &World, token: Token, kind: &'static str| {
        let (mut client, sender) =
            (world.connect("/automerge-repo", token).await, fresh_number().to_string());
        for kind in ["join", kind, "leave"] {
            client.send(&[&automerge_message(kind, &sender)]).await;
        }
        client.read_until(|_| false).await;
        client.finish(world).await
    };
    World::start(None).await.check(AUTOMERGE_REPO, attempt).await;

    // The types are strings, which cannot be tried one by one. These are the ones that the session matches on.
    let source = include_str!("../../../crdt/interop/src/automerge/repo.rs");
    let arms =
        source.lines().filter_map(|line| line.trim().split_once(" =>")).filter(|arm| arm.0.starts_with('"'));
    let kinds: BTreeSet<&str> =
        arms.flat_map(|(patterns, _)| patterns.split('"').skip(1).step_by(2)).collect();
    let rows = AUTOMERGE_REPO.iter().map(|(kind, _)| *kind).collect();
    assert!(kinds.contains("sync") && kinds.is_subset(&rows), "{kinds:?}");
}
