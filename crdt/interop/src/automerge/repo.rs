//! The WebSocket protocol of [automerge-repo](https://automerge.org), as a state machine without I/O.
//!
//! A [`Session`] serves one client connection. Its documents are [`AutomergeDoc`]s, named by their Automerge
//! URL, such as `automerge:4NMNnkMhL8jXrdJ9jamS58PAVdXu`. Each message is one CBOR map (RFC 8949), which is
//! validated and read in place.
//!
//! ```
//! use automerge::{ROOT, transaction::Transactable};
//! use crdt::automerge::AutomergeDoc;
//! use crdt::automerge::repo::{Event, Session};
//! use crdt::{ReplicaId, Replicated};
//!
//! let mut session = Session::new("daemon");
//! // {"type": "join", "senderId": "ann"}
//! let Event::Joined { peer, reply } = session.receive(b"\xa2\x64type\x64join\x68senderId\x63ann")? else { panic!() };
//! assert_eq!(peer, "ann"); // and the reply is sent
//!
//! let mut doc = AutomergeDoc::new(ReplicaId::from_u128(1));
//! doc.edit(|doc| doc.put(ROOT, "title", "hello")).unwrap();
//! let url = "automerge:4NMNnkMhL8jXrdJ9jamS58PAVdXu".parse()?;
//! assert!(session.reply(&url, &mut doc)?.is_some()); // tells the client what there is
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod frame;

use std::fmt;

use super::AutomergeDoc;
use super::sync::Exchange;
pub use super::sync::{Behind, News};
use crdt_core::authors::Authors;
use crdt_core::codec::DecodeError;
use crdt_core::internal::sorted::SortedMap;
use crdt_core::{ApplyError, Delta, ReplicaId, Replicated};
use crdt_sync::{DocId, MAX_TRANSFER};

use frame::Frame;
use uuid::Uuid;

/// What the names of documents begin with.
const SCHEME: &str = "automerge:";
/// The version of the protocol, the only one so far.
const VERSION: &str = "1";
/// The most documents that one connection may have open.
const MAX_OPEN: usize = 65_536;
/// The longest name of a peer or a session, in bytes.
const MAX_NAME: usize = 256;
/// The longest data in an ephemeral message, in bytes.
const MAX_EPHEMERAL: usize = 256 << 10;
/// Where sessions are mapped from (UUID version 5).
const SESSIONS: Uuid = Uuid::from_u128(0x2b9e_61d4_7c03_4f58_8a1d_95e2_3f70_c6b8);

/// The error returned when a client violates the protocol; nothing was applied.
///
/// Send the client an [error message](error), then close the connection.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Fault(String);

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Fault {}

impl From<minicbor::decode::Error> for Fault {
    fn from(error: minicbor::decode::Error) -> Self {
        Fault(format!("invalid message: {error}"))
    }
}

/// Encodes an error message, which tells the client why the connection is about to be closed.
pub fn error(why: &str) -> Vec<u8> {
    Frame { kind: "error", message: Some(why), ..Frame::default() }.encode()
}

/// The outcome of receiving a message from a client.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Event {
    /// The client has joined. Its peer id is not authenticated.
    Joined {
        /// The peer id that the client claims.
        peer: String,
        /// The message to send to the client.
        reply: Vec<u8>,
    },
    /// The client sent a sync message or a request for a document. Apply the result of [`Session::news`],
    /// then send the result of [`Session::reply`].
    Sync {
        /// The document.
        doc: DocId,
    },
    /// A message for all other clients that have the document open, such as a cursor position. It is not
    /// stored.
    Ephemeral(Ephemeral),
    /// The message exceeds a limit and was dropped. The connection continues.
    OverLimit {
        /// A description of the limit, for logging.
        reason: String,
        /// The message to send to the client, if it is waiting for an answer.
        reply: Option<Vec<u8>>,
    },
    /// The client is leaving.
    Left,
    /// The message requires no action.
    Other,
}

/// An ephemeral message, which is forwarded to other clients and never stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ephemeral {
    /// The document that the message is about.
    pub doc: DocId,
    /// The id of the peer that wrote the message, which need not be the peer that forwarded it.
    pub author: String,
    /// The id of the author's session, which identifies one run of that peer.
    pub session: String,
    /// A counter that increases with each message of the session.
    pub count: u64,
    /// The app's payload, encoded as CBOR.
    pub data: Vec<u8>,
}

impl Ephemeral {
    /// Returns a replica id derived from the author and the session, which identifies them as the author of a
    /// broadcast.
    pub fn replica(&self) -> ReplicaId {
        // No text has a byte 0xff, so it is known where the first ends.
        Uuid::new_v5(&SESSIONS, &[self.author.as_bytes(), &[0xff], self.session.as_bytes()].concat()).into()
    }

    /// Encodes the message, for forwarding to another daemon.
    pub fn encode(&self) -> Vec<u8> {
        self.frame().encode()
    }

    /// Decodes a message written by [`encode`](Self::encode) or by a client.
    ///
    /// # Errors
    /// Returns a [`Fault`] if the bytes are not a valid ephemeral message.
    pub fn decode(bytes: &[u8]) -> Result<Self, Fault> {
        Self::of(&Frame::decode(bytes)?)
    }

    fn of(frame: &Frame<'_>) -> Result<Self, Fault> {
        let (doc, data) = frame.about()?;
        let (author, session) = (frame.sender.unwrap_or_default(), frame.session.unwrap_or_default());
        if frame.kind != "ephemeral" || author.len().max(session.len()) > MAX_NAME {
            return Err(Fault("an ephemeral message needs a valid senderId and sessionId".to_owned()));
        } else if data.len() > MAX_EPHEMERAL {
            return Err(Fault(too_long(data)));
        }
        let (author, session) = (author.to_owned(), session.to_owned());
        Ok(Ephemeral { doc, author, session, count: frame.count.unwrap_or_default(), data: data.to_vec() })
    }

    fn frame(&self) -> Frame<'_> {
        Frame {
            kind: "ephemeral",
            sender: Some(&self.author),
            doc: name(&self.doc),
            session: Some(&self.session),
            count: Some(self.count),
            data: Some(&self.data),
            ..Frame::default()
        }
    }
}

/// The server's state for one connection of an automerge-repo client. The module documentation shows how to
/// send a document to the client.
///
/// ```
/// # use crdt::automerge::repo::{Event, Session};
/// let mut session = Session::new("daemon");
/// // {"type": "join", "senderId": "ann"}, then the same with "leave"
/// session.receive(b"\xa2\x64type\x64join\x68senderId\x63ann")?;
/// assert_eq!(session.receive(b"\xa2\x64type\x65leave\x68senderId\x63ann")?, Event::Left);
/// # Ok::<(), crdt::automerge::repo::Fault>(())
/// ```
#[derive(Debug)]
pub struct Session {
    me: String,
    storage: Option<String>,
    peer: Option<String>,
    docs: SortedMap<DocId, Open>,
    /// See [`waiting`](Self::waiting).
    waiting: usize,
}

/// A document that the client has open.
#[derive(Debug, Default)]
struct Open {
    exchange: Exchange,
    /// What of it is in [`Session::waiting`].
    waiting: usize,
    /// Whether it asked for what was not here, and was not answered yet.
    asks: bool,
    /// Whether the document and the client cannot agree; then nothing more is said about it.
    given_up: bool,
}

impl Session {
    /// Creates the session for a new connection. `me` is the peer id that the server announces to the client.
    pub fn new(me: &str) -> Self {
        Session { me: me.to_owned(), storage: None, peer: None, docs: SortedMap::new(), waiting: 0 }
    }

    /// Sets the storage id that the client is told when it joins. The client then reports the heads in each sync message as saved
    /// in that storage, so the caller must send these messages only once that is true.
    ///
    /// ```
    /// # use crdt::automerge::repo::{Event, Session};
    /// let mut session = Session::new("daemon").with_storage_id("disk-1");
    /// let Event::Joined { reply, .. } = session.receive(b"\xa2\x64type\x64join\x68senderId\x63ann")? else { panic!() };
    /// assert!(reply.ends_with(b"disk-1"));
    /// # Ok::<(), crdt::automerge::repo::Fault>(())
    /// ```
    #[must_use]
    pub fn with_storage_id(self, id: &str) -> Self {
        Session { storage: Some(id.to_owned()), ..self }
    }

    /// Withdraws the storage id, for use when saving has failed. Returns the message that informs the client,
    /// or `None` if no storage id was set.
    ///
    /// ```
    /// # use crdt::automerge::repo::Session;
    /// let mut session = Session::new("daemon").with_storage_id("disk-1");
    /// assert!(session.withdraw_storage_id().is_some());
    /// assert!(session.withdraw_storage_id().is_none());
    /// ```
    pub fn withdraw_storage_id(&mut self) -> Option<Vec<u8>> {
        self.storage.take().map(|_| self.greeting())
    }

    /// The answer to a join. A client replaces the metadata that it has of this peer with each such message.
    fn greeting(&self) -> Vec<u8> {
        Frame { kind: "peer", speaks: Some(true), storage: self.storage.as_deref(), ..self.frame() }.encode()
    }

    /// Handles a message from the client.
    ///
    /// # Errors
    /// Returns a [`Fault`] if the client violated the protocol. Close the connection in that case.
    pub fn receive(&mut self, message: &[u8]) -> Result<Event, Fault> {
        let frame = Frame::decode(message)?;
        let fault = |why: &str| Err(Fault(why.to_owned()));
        let sender = frame.sender.unwrap_or_default();
        if sender.is_empty() || sender.len() > MAX_NAME {
            return fault("senderId is missing or too long");
        } else if frame.kind == "join" {
            if !frame.speaks.unwrap_or(true) {
                return fault("unsupported protocol version: only version 1 is supported");
            }
            self.peer = Some(sender.to_owned());
            return Ok(Event::Joined { peer: sender.to_owned(), reply: self.greeting() });
        }
        let Some(peer) = &self.peer else { return fault("the first message must be a join") };
        if frame.kind != "ephemeral" && sender != peer {
            return fault("senderId differs from the one that joined");
        }
        if let Some(reason) = self.exceeded_limit(&frame) {
            let unavailable = Frame { kind: "doc-unavailable", doc: frame.doc, ..self.frame() };
            return Ok(Event::OverLimit {
                reason,
                reply: (frame.kind == "request").then(|| unavailable.encode()),
            });
        }
        match frame.kind {
            "request" | "sync" => {
                let (doc, data) = frame.about()?;
                let open = self.docs.entry(doc.clone()).or_default();
                open.asks = frame.kind == "request";
                if open.given_up {
                    return Ok(Event::Sync { doc }); // who asks is told; what it says is not kept
                }
                match open.exchange.handle_message(data) {
                    Ok(true) => Ok(Event::Sync { doc }),
                    Ok(false) => Ok(Event::Other),
                    Err(error @ ApplyError::Invalid(DecodeError::Limit { .. })) => {
                        let reply = self.unavailable(&doc);
                        self.give_up(&doc);
                        Ok(Event::OverLimit { reason: format!("{doc}: {error}"), reply })
                    }
                    Err(error) => Err(Fault(format!("{doc}: {error}"))),
                }
            }
            "ephemeral" => Ephemeral::of(&frame).map(Event::Ephemeral),
            "leave" => Ok(Event::Left),
            _ => Ok(Event::Other),
        }
    }

    /// The limit that a message exceeds, in words.
    fn exceeded_limit(&self, frame: &Frame<'_>) -> Option<String> {
        let (bytes, most) = (frame.doc?.len(), DocId::MAX_BYTES - SCHEME.len());
        match frame.kind {
            _ if bytes > most => Some(format!("a document id has {bytes} bytes; the limit is {most}")),
            "ephemeral" => frame.data.filter(|data| data.len() > MAX_EPHEMERAL).map(too_long),
            "request" | "sync" if self.docs.len() >= MAX_OPEN => {
                let is_one_more = frame.about().is_ok_and(|(doc, _)| !self.docs.contains_key(&doc));
                is_one_more.then(|| format!("a connection can have at most {MAX_OPEN} documents open"))
            }
            _ => None,
        }
    }

    /// Returns a delta of the changes that the client has sent and that `doc` lacks, if there are any.
    /// [Apply](crdt_core::Replicated::apply) it before you reply.
    ///
    /// # Errors
    /// Returns an [`ApplyError`] if the client's changes cannot be accepted, now or later. See
    /// [`give_up`](Self::give_up).
    pub fn news(&mut self, id: &DocId, doc: &AutomergeDoc) -> Result<Option<Delta>, ApplyError> {
        self.take_news(id, |exchange| exchange.news(doc))
    }

    /// Like [`news`](Self::news), for a client that may not write as every actor. A change that it may not make
    /// waits until the document has it from elsewhere, and so do the changes that depend on it.
    ///
    /// # Errors
    /// As for [`news`](Self::news).
    ///
    /// ```
    /// # use crdt::{ReplicaId, automerge::{AutomergeDoc, repo::Session}};
    /// # let (mut session, url) = (Session::new("daemon"), "automerge:a".parse()?);
    /// # let doc = AutomergeDoc::new(ReplicaId::from_u128(1));
    /// let news = session.news_if(&url, &doc, |_, actor| actor != ReplicaId::from_u128(1))?;
    /// assert!(news.is_none() && !session.is_in_sync(&url)); // the client has not sent anything yet
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn news_if(
        &mut self,
        id: &DocId,
        doc: &AutomergeDoc,
        mut is_allowed: impl FnMut(&Authors, ReplicaId) -> bool,
    ) -> Result<Option<Delta>, ApplyError> {
        self.take_news(id, |exchange| exchange.news_if(doc, &mut |actor| is_allowed(&doc.authors, actor)))
    }

    /// Whether the client has delivered all that it had of a document, so that further changes are new edits.
    /// See [`news_if`](Self::news_if) for an example.
    pub fn is_in_sync(&self, id: &DocId) -> bool {
        self.docs.get(id).is_some_and(|open| open.exchange.is_in_sync())
    }

    fn take_news(
        &mut self,
        id: &DocId,
        take: impl FnOnce(&mut Exchange) -> Result<Option<Delta>, ApplyError>,
    ) -> Result<Option<Delta>, ApplyError> {
        let Some(open) = self.docs.get_mut(id).filter(|open| !open.given_up) else { return Ok(None) };
        let news = take(&mut open.exchange);
        self.count(id);
        if self.waiting > MAX_TRANSFER {
            return Err(ApplyError::Refused("too much data is buffered for this client"));
        }
        news
    }

    /// Counts anew what is kept of a document.
    fn count(&mut self, id: &DocId) {
        let Some(open) = self.docs.get_mut(id) else { return };
        let before = std::mem::replace(&mut open.waiting, open.exchange.waiting());
        self.waiting = self.waiting - before + open.waiting;
    }

    /// Returns the number of bytes buffered for the client. This counts the changes whose dependencies the
    /// client has not sent yet, and the client's sync state where that is large.
    pub fn waiting(&self) -> usize {
        self.waiting
    }

    /// Returns the next sync message about a document, if the client needs one. Call this after a message
    /// from the client, and whenever the document has changed.
    ///
    /// The message counts as sent. If you cannot send it, close the connection.
    ///
    /// # Errors
    /// Returns [`ApplyError::Engine`] if Automerge fails. Close the connection in that case.
    pub fn reply(&mut self, id: &DocId, doc: &mut AutomergeDoc) -> Result<Option<Vec<u8>>, ApplyError> {
        let open = self.docs.entry(id.clone()).or_default();
        // Who asked for what is not here is answered when it has come, or when nobody seems to have it.
        if open.given_up || open.asks && doc.version().is_empty() {
            open.exchange.defer_reply();
            self.count(id);
            return Ok(None);
        }
        open.asks = false;
        let data = open.exchange.reply(doc);
        self.count(id);
        let frame =
            |data: Vec<u8>| Frame { kind: "sync", doc: name(id), data: Some(&data), ..self.frame() }.encode();
        Ok(data?.map(frame))
    }

    /// Ignores the client's edits to a document, and tells the client so. It still receives the edits of
    /// others.
    pub fn set_read_only(&mut self, id: &DocId) {
        self.docs.entry(id.clone()).or_default().exchange.set_read_only();
    }

    /// Returns the sync message that delivers a document's latest changes, if the client needs them. As with
    /// [`reply`](Self::reply), the message counts as sent.
    ///
    /// # Errors
    /// Returns [`Behind`] if the client may also lack earlier changes. Call `reply` instead.
    pub fn tell(&mut self, id: &DocId, news: &News) -> Result<Option<Vec<u8>>, Behind> {
        let Some(open) = self.docs.get_mut(id).filter(|open| !open.given_up) else { return Ok(None) };
        if open.asks {
            return Err(Behind);
        }
        let data = open.exchange.tell(news)?;
        Ok(data.map(|data| Frame { kind: "sync", doc: name(id), data: Some(data), ..self.frame() }.encode()))
    }

    /// Returns `true` if the client has requested a document that was not available, and is still waiting for
    /// an answer.
    pub fn asks(&self, id: &DocId) -> bool {
        self.docs.get(id).is_some_and(|open| open.asks)
    }

    /// Returns the `doc-unavailable` message for a client that is [waiting](Self::asks) for a document, or
    /// `None` if it is not waiting. If the document arrives later, it is still sent.
    pub fn unavailable(&mut self, id: &DocId) -> Option<Vec<u8>> {
        let open = self.docs.get_mut(id).filter(|open| open.asks)?;
        open.asks = false;
        Some(Frame { kind: "doc-unavailable", doc: name(id), ..self.frame() }.encode())
    }

    /// Stops syncing a document with this client. Use this when the client's copy cannot be merged with the
    /// local one.
    pub fn give_up(&mut self, id: &DocId) {
        let before = self.docs.insert(id.clone(), Open { given_up: true, ..Open::default() });
        self.waiting -= before.map_or(0, |open| open.waiting);
    }

    /// Encodes an ephemeral message for forwarding to this client. Returns `None` if the client is its
    /// author, or does not have the document open.
    pub fn pass_on(&self, said: &Ephemeral) -> Option<Vec<u8>> {
        let is_for = self.docs.contains_key(&said.doc) && self.peer.as_ref() != Some(&said.author);
        let frame = Frame { target: self.peer.as_deref(), ..said.frame() };
        is_for.then(|| frame.encode())
    }

    /// From here to the client.
    fn frame(&self) -> Frame<'_> {
        Frame { sender: Some(&self.me), target: self.peer.as_deref(), ..Frame::default() }
    }
}

fn too_long(ephemeral: &[u8]) -> String {
    format!("an ephemeral message has {} bytes; the limit is {MAX_EPHEMERAL}", ephemeral.len())
}

/// A document as the protocol names it.
fn name(id: &DocId) -> Option<&str> {
    id.as_str().strip_prefix(SCHEME)
}

impl<'a> Frame<'a> {
    /// The document that it is about, and what it says.
    fn about(&self) -> Result<(DocId, &'a [u8]), Fault> {
        let doc = format!("{SCHEME}{}", self.doc.unwrap_or_default());
        let doc = doc.parse().map_err(|error| Fault(format!("{doc:?}: {error}")))?;
        match self.data {
            Some(data) if !data.is_empty() => Ok((doc, data)),
            _ => Err(Fault(format!("{doc}: the message has no data field"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use automerge::sync::{ChunkList, Message, State, SyncDoc};
    use automerge::transaction::Transactable;
    use automerge::{ActorId, AutoCommit, ChangeHash, ROOT, TextEncoding};

    use super::*;
    use crdt_core::ReplicaId;

    /// A document that nobody had.
    const UNKNOWN: &str = "2j9knpCseyhnK8izDmLpGP5WMdZQ";

    /// What was recorded: who, whether it went to the server, and the message.
    fn recorded() -> Vec<(&'static str, bool, Vec<u8>)> {
        let lines = include_str!("repo/golden.txt").lines();
        let parts =
            lines.filter(|line| !line.starts_with('#')).map(|line| line.split(' ').collect::<Vec<_>>());
        let byte = |hex: &[u8]| u8::from_str_radix(std::str::from_utf8(hex).unwrap(), 16).unwrap();
        parts
            .map(|parts| {
                let message = parts[2].as_bytes().chunks(2).map(byte).collect();
                (parts[0], parts[1] == ">", message)
            })
            .collect()
    }

    /// What a frame says of a document: the heads, what is asked for, and whether there are changes.
    fn said(frame: &Frame<'_>) -> Option<(Vec<ChangeHash>, Vec<ChangeHash>, bool)> {
        let message = Message::decode(frame.data.filter(|_| frame.kind == "sync")?).unwrap();
        Some((message.heads, message.need, message.changes.is_empty()))
    }

    /// Clients are told what automerge-repo's own server told them; of a small document that sends all, and here what is new goes. They do without what it says of others' heads, an
    /// acknowledgement of an acknowledgement, and an empty document before they hear that there is none.
    #[test]
    fn replies_match_a_recorded_automerge_repo_session() {
        let mut sessions = SortedMap::from(["alice", "bob"].map(|name| (name, Session::new("server-1"))));
        let mut docs: SortedMap<DocId, AutomergeDoc> = SortedMap::new();
        let mut sent: Vec<(&str, Vec<u8>)> = Vec::new();
        let (mut heard, mut last) = (0, ("", Vec::<u8>::new()));
        for (who, to_server, message) in recorded() {
            if !to_server {
                let theirs = Frame::decode(&message).unwrap();
                let needless = theirs.kind == "sync" && last.0 == who && theirs.data == Some(&last.1[..]);
                if needless || theirs.kind == "remote-heads-changed" || theirs.doc == Some(UNKNOWN) {
                    continue;
                }
                let at = sent.iter().position(|(to, _)| *to == who);
                let at = at.unwrap_or_else(|| panic!("{who} is not told {theirs:?}"));
                let ours = sent.remove(at).1;
                let ours = Frame::decode(&ours).unwrap();
                assert_eq!(said(&ours), said(&theirs));
                assert_eq!(Frame { data: theirs.data, ..ours }, theirs);
                heard += 1;
                continue;
            }
            last = (who, Frame::decode(&message).unwrap().data.unwrap_or_default().to_vec());
            match sessions.get_mut(who).unwrap().receive(&message).unwrap() {
                Event::Joined { peer, reply } => {
                    assert_eq!(peer, who);
                    sent.push((who, reply));
                }
                Event::Sync { doc: id } => {
                    let doc = docs.entry(id.clone()).or_insert_with(|| AutomergeDoc::new(ReplicaId::MIN));
                    let session = sessions.get_mut(who).unwrap();
                    let news = session.news(&id, doc).unwrap();
                    news.iter().for_each(|news| drop(doc.apply(news).unwrap()));
                    sent.extend(session.reply(&id, doc).unwrap().map(|reply| (who, reply)));
                    for (other, session) in
                        sessions.iter_mut().filter(|(other, _)| news.is_some() && **other != who)
                    {
                        if session.docs.contains_key(&id) {
                            sent.extend(session.reply(&id, doc).unwrap().map(|reply| (*other, reply)));
                        }
                    }
                }
                Event::Ephemeral(said) => {
                    for (other, session) in sessions.iter().filter(|(other, _)| **other != who) {
                        sent.extend(session.pass_on(&said).map(|message| (*other, message)));
                    }
                }
                event => assert_eq!(event, Event::Other),
            }
        }
        assert_eq!((heard, sent), (8, vec![]));
        let shown: BTreeSet<String> = docs.values().map(|doc| doc.value().to_string()).collect();
        assert_eq!(shown, [r#"{"title":"yo"}"#, "{}"].map(str::to_owned).into());
        let unknown = format!("{SCHEME}{UNKNOWN}").parse().unwrap();
        let bob = sessions.get_mut("bob").unwrap();
        let answer = bob.unavailable(&unknown).unwrap();
        assert_eq!(Frame::decode(&answer).unwrap(), Frame::decode(&recorded().last().unwrap().2).unwrap());
        assert_eq!(bob.unavailable(&unknown), None);
    }

    /// Apps announce all their documents, and say more of each whatever they are told: what they said was kept for ever.
    #[test]
    fn messages_about_an_abandoned_document_are_ignored() {
        let (mut session, id) = (Session::new("daemon"), format!("{SCHEME}{UNKNOWN}").parse().unwrap());
        let ann = Frame { sender: Some("ann"), doc: Some(UNKNOWN), data: Some(&[0xff]), ..Frame::default() };
        session.receive(&Frame { kind: "join", ..ann }.encode()).unwrap();
        assert!(session.receive(&Frame { kind: "request", ..ann }.encode()).is_err());
        session.give_up(&id);
        let event = session.receive(&Frame { kind: "request", ..ann }.encode());
        assert_eq!(event, Ok(Event::Sync { doc: id.clone() }));
        assert!(session.unavailable(&id).is_some(), "who asks is told");
    }

    /// One document too many, or one long broadcast, closed the connection.
    #[test]
    fn a_message_over_a_limit_is_dropped_and_the_session_continues() {
        let mut session = Session::new("daemon");
        let data = AutoCommit::new().sync().generate_sync_message(&mut State::new()).unwrap().encode();
        let ann = Frame { kind: "request", sender: Some("ann"), data: Some(&data), ..Frame::default() };
        session.receive(&Frame { kind: "join", ..ann }.encode()).unwrap();
        let mut request = |id: &str| session.receive(&Frame { doc: Some(id), ..ann }.encode()).unwrap();
        (0..MAX_OPEN).for_each(|n| assert!(matches!(request(&n.to_string()), Event::Sync { .. })));
        for id in ["one more", &"x".repeat(DocId::MAX_BYTES)] {
            let Event::OverLimit { reply: Some(reply), .. } = request(id) else { panic!("{id}") };
            let reply = Frame::decode(&reply).unwrap();
            assert_eq!((reply.kind, reply.doc), ("doc-unavailable", Some(id)));
        }
        assert!(matches!(request("0"), Event::Sync { .. }));
        let long =
            Frame { kind: "ephemeral", doc: Some("0"), data: Some(&vec![0; MAX_EPHEMERAL + 1]), ..ann }
                .encode();
        assert!(matches!(session.receive(&long), Ok(Event::OverLimit { reply: None, .. })));
    }

    /// A client sends of two documents the second change alone, and of one then the first.
    #[test]
    fn pending_changes_count_until_applied_or_abandoned() {
        let actor = ActorId::from(ReplicaId::from_u128(2).as_bytes());
        let mut client = AutoCommit::new_with_encoding(TextEncoding::UnicodeCodePoint).with_actor(actor);
        let changes = [1, 2].map(|n| {
            client.put(ROOT, "n", n).unwrap();
            client.commit();
            client.get_last_local_change().unwrap().raw_bytes().to_vec()
        });
        let doc = AutomergeDoc::new(ReplicaId::from_u128(1));
        let mut session = Session::new("daemon");
        let ann = Frame { sender: Some("ann"), ..Frame::default() };
        session.receive(&Frame { kind: "join", ..ann }.encode()).unwrap();
        let mut say = |session: &mut Session, id: &DocId, change: &Vec<u8>| {
            let mut message = client.sync().generate_sync_message(&mut State::new()).unwrap();
            message.changes = ChunkList::from(vec![change.clone()]);
            let data = message.encode();
            let frame = Frame { kind: "sync", doc: name(id), data: Some(&data), ..ann };
            session.receive(&frame.encode()).map(drop)
        };
        let mut send = |session: &mut Session, id: &DocId, change: &Vec<u8>| {
            say(session, id, change).unwrap();
            session.news(id, &doc).unwrap()
        };
        let [a, b] =
            ["4NMNnkMhL8jXrdJ9jamS58PAVdXu", UNKNOWN].map(|id| format!("{SCHEME}{id}").parse().unwrap());
        assert_eq!(send(&mut session, &a, &changes[1]), None);
        assert_eq!(session.waiting(), changes[1].len());
        assert_eq!(send(&mut session, &b, &changes[1]), None);
        assert_eq!(session.waiting(), 2 * changes[1].len());
        session.give_up(&b);
        assert_eq!(session.waiting(), changes[1].len());
        let both = send(&mut session, &a, &changes[0]).unwrap();
        assert_eq!(both.spans.iter().map(|span| span.to - span.after).sum::<u64>(), 2);
        assert_eq!(session.waiting(), 0);
        let mut damaged = changes[0].clone();
        damaged[4] ^= 1; // its checksum
        assert!(say(&mut session, &a, &damaged).is_err());
    }

    /// What a client says that it has was kept for each document, up to 64 MiB, and never counted.
    #[test]
    fn a_have_message_counts_as_pending_until_answered() {
        let (mut session, id) = (Session::new("daemon"), format!("{SCHEME}{UNKNOWN}").parse().unwrap());
        let ann = Frame { sender: Some("ann"), doc: Some(UNKNOWN), ..Frame::default() };
        session.receive(&Frame { kind: "join", ..ann }.encode()).unwrap();
        let mut doc = AutomergeDoc::new(ReplicaId::from_u128(1));
        let mut say = |session: &mut Session, needs: usize| {
            let mut message = AutoCommit::new().sync().generate_sync_message(&mut State::new()).unwrap();
            message.need = vec![ChangeHash([7; 32]); needs];
            let data = message.encode();
            session.receive(&Frame { kind: "request", data: Some(&data), ..ann }.encode()).unwrap();
            assert_eq!(session.news(&id, &doc).unwrap(), None);
            assert_eq!(session.reply(&id, &mut doc).unwrap(), None);
        };
        say(&mut session, 40_000);
        assert!(session.waiting() >= 1 << 20);
        say(&mut session, 0);
        assert_eq!(session.waiting(), 0);
        say(&mut session, 40_000);
        let id = format!("{SCHEME}{UNKNOWN}").parse().unwrap();
        assert!(session.unavailable(&id).is_some());
        session.reply(&id, &mut AutomergeDoc::new(ReplicaId::from_u128(1))).unwrap();
        assert_eq!(session.waiting(), 0);
        say(&mut session, 40_000);
        assert!(session.waiting() >= 1 << 20);
        session.give_up(&id);
        assert_eq!(session.waiting(), 0);
    }
}
