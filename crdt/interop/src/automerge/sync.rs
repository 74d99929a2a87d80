//! Automerge's own sync protocol, for one peer and one document.
//!
//! The protocol does not tolerate loss: each side remembers what it has sent and sends it only once. Changes
//! from a peer are therefore buffered for as long as the peer considers them sent, even while their
//! dependencies are missing. That is common, because the Bloom filters that the peers compare miss one change
//! in a hundred.
//!
//! Automerge scans the whole history for each message to find what a peer lacks. This module asks it once,
//! and then tracks what it has sent until the peer reports that something is missing.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use automerge::sync::{BloomFilter, ChunkList, Have, Message, MessageFlags, MessageVersion, State, SyncDoc};
use automerge::{AutoCommit, Change, ChangeHash, LoadOptions, TextEncoding};
use crdt_core::codec::Writer;
use crdt_core::internal::sorted::{SortedMap, SortedSet};
use crdt_core::{ApplyError, Delta, ReplicaId, Span, VersionVector};
use crdt_sync::MAX_CLIENTS;

use super::{AutomergeDoc, FORMAT, dot, guarded, validate};

/// The refusal of a change whose sequence number its actor has used for another change, or has not reached.
pub const SHARED_ACTOR_ID: ApplyError =
    ApplyError::Refused("an actor's changes are not numbered consecutively; two clients may share its id");

/// The most unacknowledged messages that are remembered. Acknowledgements of older ones are resolved against
/// the document.
const MAX_UNACKED: usize = 64;

/// The bytes of a client's sync state for one document that do not count against its memory limit. An app may
/// have thousands of documents open.
const FREE_CLAIMS: usize = 1 << 10;

/// The sync state for one peer and one document.
#[derive(Debug, Default)]
pub(super) struct Exchange {
    state: State,
    /// The bytes of the peer's sync state in `state` that count against its limit.
    claims: usize,
    /// Received messages that have not been answered yet.
    received: Vec<Received>,
    /// Whether the peer's changes are ignored.
    read_only: bool,
    incoming: VecDeque<Change>,
    /// Changes with missing dependencies, keyed by one of those dependencies.
    waiting: SortedMap<ChangeHash, Vec<Change>>,
    /// The version that the peer will have once everything sent has arrived, if that is known.
    peer_version: Option<Arc<VersionVector>>,
    /// The heads of each message sent, starting with the last that the peer acknowledged.
    unacked: VecDeque<Vec<ChangeHash>>,
}

/// A received message, without its changes.
#[derive(Debug)]
struct Received {
    message: Message,
    had_changes: bool,
    /// See the field of the same name in [`Exchange`].
    claims: usize,
}

/// A document's latest changes, encoded once for all clients that have it open. See
/// [`Session::tell`](crate::automerge::repo::Session::tell).
#[derive(Debug)]
pub struct News {
    since: VersionVector,
    until: Arc<VersionVector>,
    heads: Vec<ChangeHash>,
    message: Vec<u8>,
}

impl News {
    /// Encodes the changes that a document has gained since version `since`.
    pub fn of(doc: &mut AutomergeDoc, since: &VersionVector) -> Self {
        let heads = doc.doc.get_heads();
        let message = encode_message(&heads, &doc.changes_of(&doc.version.since(since).collect::<Vec<_>>()));
        News { since: since.clone(), until: Arc::new(doc.version.clone()), heads, message }
    }

    /// Returns the size of the message, in bytes.
    pub fn size(&self) -> usize {
        self.message.len()
    }
}

/// The client may lack more than the latest changes. Send it a full
/// [`reply`](crate::automerge::repo::Session::reply).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Behind;

impl fmt::Display for Behind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the client may be missing earlier changes")
    }
}

impl std::error::Error for Behind {}

/// Encodes a sync message with our heads and the changes that the peer lacks.
fn encode_message(heads: &[ChangeHash], changes: &[&[u8]]) -> Vec<u8> {
    let mut flags = MessageFlags::new();
    flags.set(MessageFlags::SUPPORTS_SYNC_RESET);
    let message = Message {
        heads: heads.to_vec(),
        need: Vec::new(),
        have: vec![Have { last_sync: heads.to_vec(), bloom: BloomFilter::default() }],
        changes: ChunkList::from(changes.iter().map(|change| change.to_vec()).collect::<Vec<_>>()),
        flags: Some(flags),
        version: MessageVersion::V1,
    };
    message.encode()
}

/// Parses one change and verifies its checksum, which Automerge does not do for a single change.
fn read(bytes: &[u8]) -> Result<Change, String> {
    let change = Change::try_from(bytes).map_err(|error| error.to_string())?;
    let is_right = change.raw_bytes().get(4..8) == change.hash().0.get(..4);
    if is_right { Ok(change) } else { Err("a change has the wrong checksum".to_owned()) }
}

/// The changes in validated chunks, each of which is a whole document or one change.
fn read_chunks(chunks: Vec<(bool, &[u8])>) -> Result<Vec<Change>, String> {
    let mut changes = Vec::new();
    for (whole, chunk) in chunks {
        if whole {
            let options = LoadOptions::new().text_encoding(TextEncoding::UnicodeCodePoint);
            let doc = AutoCommit::load_with_options(chunk, options);
            changes.extend(doc.map_err(|error| error.to_string())?.get_changes(&[]));
        } else {
            changes.push(read(chunk)?);
        }
    }
    Ok(changes)
}

impl AutomergeDoc {
    /// Returns a delta with the changes in `bytes` that this document lacks. The bytes are any sequence of saved
    /// documents, incremental saves and single changes, in any order.
    ///
    /// # Errors
    /// Returns [`ApplyError::Missing`] if a change depends on one that is neither here nor in the bytes, and
    /// otherwise the errors of [`load`](Self::load).
    ///
    /// ```
    /// # use automerge::{AutoCommit, ROOT, transaction::Transactable};
    /// # use crdt::automerge::AutomergeDoc;
    /// # use crdt::{ApplyError, ReplicaId, Replicated};
    /// let mut other = AutoCommit::new();
    /// other.put(ROOT, "title", "draft").unwrap();
    /// let file = other.save();
    /// other.put(ROOT, "title", "final").unwrap();
    /// let increment = other.save_incremental();
    ///
    /// let mut doc = AutomergeDoc::new(ReplicaId::from_u128(1));
    /// assert_eq!(doc.new_changes(&increment), Err(ApplyError::Missing));
    /// doc.apply(&doc.new_changes(&[increment, file].concat())?)?;
    /// assert_eq!(doc.value().to_string(), r#"{"title":"final"}"#);
    /// # Ok::<(), ApplyError>(())
    /// ```
    pub fn new_changes(&self, bytes: &[u8]) -> Result<Delta, ApplyError> {
        let chunks = validate::file(bytes)?;
        let mut exchange =
            Exchange { incoming: guarded(|| read_chunks(chunks))?.into(), ..Exchange::default() };
        let delta = exchange.news(self)?;
        if exchange.waiting.is_empty() { Ok(delta.unwrap_or_default()) } else { Err(ApplyError::Missing) }
    }
}

/// Whether a message requests neither specific changes nor a reset.
fn is_plain(message: &Message) -> bool {
    let asks = |flags: &MessageFlags| {
        flags.contains(MessageFlags::SYNC_RESET) || flags.contains(MessageFlags::READ_ONLY)
    };
    let agrees = message.have.iter().all(|have| !have.last_sync.is_empty());
    message.need.is_empty()
        && !message.heads.is_empty()
        && agrees
        && !message.flags.as_ref().is_some_and(asks)
}

impl Exchange {
    /// Ignores the peer's changes from now on. The two sides may then differ forever, so the protocol must
    /// run in read-only mode, or the peer would never stop sending.
    pub(super) fn set_read_only(&mut self) {
        if !std::mem::replace(&mut self.read_only, true) {
            self.state = State::new_read_only();
        }
    }

    /// Handles a message from the peer. Returns `true` unless it is only an acknowledgement; the caller must
    /// then call [`news`](Self::news).
    pub(super) fn handle_message(&mut self, message: &[u8]) -> Result<bool, ApplyError> {
        let chunks = validate::message(message)?;
        let in_changes: usize = chunks.iter().map(|(_, chunk)| chunk.len()).sum();
        let claims = message.len().saturating_sub(in_changes + FREE_CLAIMS);
        let (message, changes) = guarded(|| {
            let mut message = Message::decode(message).map_err(|error| error.to_string())?;
            message.heads.sort_unstable();
            message.changes = ChunkList::empty();
            Ok((message, read_chunks(chunks)?))
        })?;
        // Until the peer acknowledges, its messages may not reflect the changes in flight, which would be
        // resent.
        let has_come = |heads: &Vec<ChangeHash>| message.have.iter().any(|have| have.last_sync == *heads);
        if self.unacked.iter().any(has_come) {
            self.state.sent_hashes.clear();
        }
        let is_answer = changes.is_empty() && self.received.is_empty() && is_plain(&message);
        let at = self.unacked.iter().position(|heads| *heads == message.heads);
        if let Some(at) = at.filter(|_| is_answer && self.peer_version.is_some()) {
            self.unacked.drain(..at);
            return Ok(false);
        }
        self.received.push(Received { message, had_changes: !changes.is_empty(), claims });
        self.incoming.extend(changes);
        Ok(true)
    }

    /// Returns the received changes that the document lacks and can apply. Call [`reply`](Self::reply) next.
    pub(super) fn news(&mut self, doc: &AutomergeDoc) -> Result<Option<Delta>, ApplyError> {
        self.news_if(doc, &mut |_| true)
    }

    /// Like [`news`](Self::news), but a change whose actor is not allowed waits until the document has it from
    /// elsewhere, and so do the changes that depend on it.
    pub(super) fn news_if(
        &mut self,
        doc: &AutomergeDoc,
        is_allowed: &mut dyn FnMut(ReplicaId) -> bool,
    ) -> Result<Option<Delta>, ApplyError> {
        // A change that was not allowed waits under its own hash, and may be allowed now.
        let is_free = |(hash, changes): &(&ChangeHash, &Vec<Change>)| {
            doc.by_hash.contains_key(*hash) || changes.iter().any(|change| change.hash() == **hash)
        };
        let free: Vec<ChangeHash> = self.waiting.iter().filter(is_free).map(|(hash, _)| *hash).collect();
        let freed = free.iter().filter_map(|hash| self.waiting.remove(hash)).flatten();
        let mut incoming: VecDeque<Change> = freed.chain(std::mem::take(&mut self.incoming)).collect();
        let (mut taken, mut version) = (SortedSet::new(), doc.version.clone());
        let (mut count, mut bodies) = (0, Writer::new());
        while let Some(change) = incoming.pop_front() {
            let known = |hash: &ChangeHash| doc.by_hash.contains_key(hash) || taken.contains(hash);
            let (hash, dot) = (change.hash(), dot(&change));
            if known(&hash) {
                continue;
            } else if let Some(lacks) = change.deps().iter().find(|dep| !known(dep)) {
                self.waiting.entry(*lacks).or_default().push(change);
                continue;
            } else if !is_allowed(dot.replica) {
                self.waiting.entry(hash).or_default().push(change);
                continue;
            } else if dot.seq != version.get(dot.replica) + 1 {
                return Err(SHARED_ACTOR_ID);
            }
            version.advance(dot.replica, dot.seq);
            taken.insert(hash);
            if let Some(peer_version) = &mut self.peer_version {
                Arc::make_mut(peer_version).advance(dot.replica, dot.seq);
            }
            count += 1;
            bodies.bytes(change.raw_bytes());
            incoming.extend(self.waiting.remove(&hash).into_iter().flatten());
        }
        let mut w = Writer::new();
        w.u8(FORMAT);
        w.u64(count);
        w.raw(&bodies.into_body());
        if version.len() > MAX_CLIENTS.max(doc.version.len()) {
            return Err(ApplyError::Refused("the document has too many clients"));
        }
        let spans = version.since(&doc.version).collect();
        Ok((count > 0).then(|| Delta { spans, others: Vec::new(), body: w.into_body() }))
    }

    /// Postpones the reply, and keeps only the latest received message.
    pub(super) fn defer_reply(&mut self) {
        self.received.drain(..self.received.len().saturating_sub(1));
    }

    /// Returns the bytes buffered for the peer: changes with missing dependencies, and its sync state.
    pub(super) fn waiting(&self) -> usize {
        let changes: usize = self.waits().map(|change| change.raw_bytes().len()).sum();
        changes + self.claims + self.received.iter().map(|received| received.claims).sum::<usize>()
    }

    fn waits(&self) -> impl Iterator<Item = &Change> {
        self.waiting.values().flatten()
    }

    /// Whether the document had all of the peer's changes at the last reply.
    pub(super) fn is_in_sync(&self) -> bool {
        self.peer_version.is_some()
    }

    /// Returns the message to send to the peer for these new changes, if it needs one.
    pub(super) fn tell<'a>(&mut self, news: &'a News) -> Result<Option<&'a [u8]>, Behind> {
        let peer_version = self.peer_version.as_mut().filter(|_| self.received.is_empty()).ok_or(Behind)?;
        if peer_version.covers(&news.until) {
            return Ok(None);
        } else if !peer_version.covers(&news.since) {
            return Err(Behind);
        }
        if news.until.covers(peer_version) {
            *peer_version = Arc::clone(&news.until);
        } else {
            Arc::make_mut(peer_version).merge(&news.until);
        }
        self.expect(news.heads.clone());
        Ok(Some(&news.message))
    }

    /// Records that the peer is expected to acknowledge these heads.
    fn expect(&mut self, heads: Vec<ChangeHash>) {
        if self.unacked.len() >= MAX_UNACKED {
            self.unacked.pop_front();
        }
        self.unacked.push_back(heads);
    }

    /// The fast path of `reply`, for a peer whose version is known and that requests nothing else.
    fn reply_incrementally(&mut self, doc: &mut AutomergeDoc) -> Result<Option<Vec<u8>>, Behind> {
        let peer_version = self.peer_version.take().filter(|_| self.waiting.is_empty()).ok_or(Behind)?;
        let has = |hashes: &[ChangeHash]| hashes.iter().all(|hash| doc.by_hash.contains_key(hash));
        let follows = |Received { message, .. }: &Received| {
            is_plain(message) && has(&message.heads) && message.have.iter().all(|have| has(&have.last_sync))
        };
        if !self.received.iter().all(follows) {
            return Err(Behind);
        }
        let wrote = self.received.drain(..).any(|received| received.had_changes);
        let news: Vec<Span> = doc.version.since(&peer_version).collect();
        if !wrote && news.is_empty() {
            self.peer_version = Some(peer_version);
            return Ok(None);
        }
        let heads = doc.doc.get_heads();
        let message = encode_message(&heads, &doc.changes_of(&news));
        self.peer_version = Some(Arc::new(doc.version.clone()));
        self.expect(heads);
        Ok(Some(message))
    }

    /// Returns the next message for the peer, if any. The message counts as sent, so it must be delivered or
    /// the connection closed.
    pub(super) fn reply(&mut self, doc: &mut AutomergeDoc) -> Result<Option<Vec<u8>>, ApplyError> {
        if let Ok(reply) = self.reply_incrementally(doc) {
            return Ok(reply);
        }
        self.unacked.clear();
        let received = std::mem::take(&mut self.received);
        let wrote = received.iter().any(|received| received.had_changes);
        self.claims = received.last().map_or(self.claims, |last| last.claims);
        let sent = self.state.last_sent_heads.clone();
        let result = guarded(|| {
            let mut sync = doc.doc.sync();
            for Received { message, .. } in received {
                sync.receive_sync_message(&mut self.state, message).map_err(|error| error.to_string())?;
            }
            if wrote {
                self.state.last_sent_heads = sent.clone(); // forces an acknowledgement
            }
            Ok(sync.generate_sync_message(&mut self.state))
        });
        if result.is_err() {
            doc.doc = doc.rebuilt()?;
        }
        let Some(mut message) = result? else { return Ok(None) };
        let theirs = self.state.their_heads.as_deref().filter(|_| self.waiting.is_empty());
        if theirs.is_some_and(|heads| heads.iter().all(|hash| doc.by_hash.contains_key(hash))) {
            // The peer reported what it has, and this is the rest. It will request what its Bloom filter hid.
            self.peer_version = Some(Arc::new(doc.version.clone()));
            self.expect(message.heads.clone());
            // Automerge reads these again only after the next message, which replaces them.
            (self.state.their_have, self.state.their_need) = (Some(Vec::new()), Some(Vec::new()));
            self.claims = 0;
        }
        if !self.waiting.is_empty() {
            let waits: SortedSet<ChangeHash> = self.waits().map(Change::hash).collect();
            let theirs = self.state.their_heads.as_deref().unwrap_or_default();
            let lacks = |hash: &&ChangeHash| !doc.by_hash.contains_key(*hash) && !waits.contains(*hash);
            let need = self.waits().flat_map(Change::deps).chain(theirs).filter(lacks);
            message.need = need.copied().collect::<SortedSet<_>>().into_iter().collect();
            if !message.need.iter().all(|hash| theirs.contains(hash)) {
                message.have.clear(); // so that it sends just these
            }
            // The peer has sent all that it can. While the heads differ, it would answer every message.
            if message.need.is_empty() && message.changes.is_empty() && message.heads == sent && !wrote {
                return Ok(None);
            }
        }
        Ok(Some(message.encode()))
    }
}

#[cfg(test)]
mod tests {
    use automerge::transaction::Transactable;
    use automerge::{ActorId, ROOT};

    use super::*;
    use crdt_core::{ReplicaId, Replicated};

    /// Lets both talk until neither has anything to say; whether something had to wait for what it builds on.
    fn talk(
        exchange: &mut Exchange,
        doc: &mut AutomergeDoc,
        theirs: &mut State,
        client: &mut AutoCommit,
    ) -> bool {
        let mut waited = false;
        for _ in 0..20 {
            let ours = exchange.reply(doc).unwrap();
            if let Some(message) = &ours {
                client.sync().receive_sync_message(theirs, Message::decode(message).unwrap()).unwrap();
            }
            let answer = client.sync().generate_sync_message(theirs);
            if ours.is_none() && answer.is_none() {
                assert_eq!(client.get_heads(), doc.doc.get_heads());
                return waited;
            }
            if let Some(message) = answer {
                exchange.handle_message(&message.encode()).unwrap();
                if let Some(delta) = exchange.news(doc).unwrap() {
                    doc.apply(&delta).unwrap();
                }
                waited |= !exchange.waiting.is_empty();
            }
        }
        panic!("they never end")
    }

    /// Both write what the other lacks, then are connected anew. Of each hundred changes the filters hide one, on which others build.
    #[test]
    fn changes_hidden_by_bloom_filters_are_requested() {
        let waits = |n: u128| {
            let mut waited = false;
            let mut doc = AutomergeDoc::new(ReplicaId::from_u128(1));
            let actor = ActorId::from(ReplicaId::from_u128(2 + n).as_bytes());
            let mut client = AutoCommit::new_with_encoding(TextEncoding::UnicodeCodePoint).with_actor(actor);
            let mut theirs = State::new();
            for round in 0..2 {
                for n in 0..5 {
                    doc.edit(|doc| doc.put(ROOT, format!("a{n}"), round)).unwrap();
                    client.put(ROOT, format!("b{n}"), round).unwrap();
                    client.commit();
                }
                // The client remembers, and here nobody does.
                theirs = State::decode(&theirs.encode()).unwrap();
                waited |= talk(&mut Exchange::default(), &mut doc, &mut theirs, &mut client);
            }
            assert_eq!(doc.version().total(), 20);
            waited
        };
        assert!((0..400).any(waits), "the filters hid nothing");
    }

    /// For each change that a client had or was sent, something was kept until it disconnected.
    #[test]
    fn a_synced_client_needs_no_state_per_change() {
        let mut doc = AutomergeDoc::new(ReplicaId::from_u128(1));
        (0..2_000).for_each(|n| doc.edit(|doc| doc.put(ROOT, "n", n)).unwrap());
        let empty = AutoCommit::new_with_encoding(TextEncoding::UnicodeCodePoint);
        for (mut client, claims) in [(empty, false), (doc.doc.fork(), true)] {
            let (mut exchange, mut theirs) = (Exchange::default(), State::new());
            let first = client.sync().generate_sync_message(&mut theirs).unwrap();
            exchange.handle_message(&first.encode()).unwrap();
            assert_eq!(exchange.waiting() > 0, claims);
            talk(&mut exchange, &mut doc, &mut theirs, &mut client);
            assert_eq!((exchange.waiting(), exchange.state.sent_hashes.len()), (0, 0));
        }
    }

    /// A client that wrote before the first answer arrived was sent all that it lacked once more.
    #[test]
    fn a_client_that_writes_during_the_handshake_gets_no_duplicates() {
        let mut doc = AutomergeDoc::new(ReplicaId::from_u128(1));
        doc.edit(|doc| doc.put(ROOT, "a", 0)).unwrap();
        let actor = ActorId::from(ReplicaId::from_u128(2).as_bytes());
        let mut client = doc.doc.fork().with_actor(actor);
        (1..=1_000).for_each(|n| doc.edit(|doc| doc.put(ROOT, "a", n)).unwrap());
        let (mut exchange, mut theirs) = (Exchange::default(), State::new());
        let answers = [1, 2].map(|n| {
            let message = client.sync().generate_sync_message(&mut theirs).unwrap();
            assert!(exchange.handle_message(&message.encode()).unwrap());
            assert_eq!(exchange.news(&doc).unwrap(), None);
            client.put(ROOT, "b", n).unwrap();
            client.commit();
            exchange.reply(&mut doc).unwrap().unwrap()
        });
        assert!(answers[1].len() < answers[0].len() / 2, "{:?}", answers.map(|answer| answer.len()));
        for answer in answers {
            client.sync().receive_sync_message(&mut theirs, Message::decode(&answer).unwrap()).unwrap();
        }
        talk(&mut exchange, &mut doc, &mut theirs, &mut client);
        assert_eq!(exchange.state.sent_hashes.len(), 0);
    }

    /// From then on that both have the same, a message costs what it brings, and not the history.
    #[test]
    fn a_synced_client_is_sent_only_new_changes() {
        let mut doc = AutomergeDoc::new(ReplicaId::from_u128(1));
        let actor = ActorId::from(ReplicaId::from_u128(2).as_bytes());
        let mut client = AutoCommit::new_with_encoding(TextEncoding::UnicodeCodePoint).with_actor(actor);
        let (mut exchange, mut theirs) = (Exchange::default(), State::new());
        let hear = |client: &mut AutoCommit, theirs: &mut State, message: &[u8]| {
            client.sync().receive_sync_message(theirs, Message::decode(message).unwrap()).unwrap();
            client.sync().generate_sync_message(theirs).map(Message::encode)
        };
        doc.edit(|doc| doc.put(ROOT, "a", 0)).unwrap();
        let nothing = News::of(&mut doc, &VersionVector::new());
        assert_eq!(exchange.tell(&nothing), Err(Behind), "it said nothing yet");
        talk(&mut exchange, &mut doc, &mut theirs, &mut client);
        for round in 1..=100 {
            let before = doc.version().clone();
            doc.edit(|doc| doc.put(ROOT, "a", round)).unwrap();
            let news = News::of(&mut doc, &before);
            let peer_version = exchange.tell(&news).unwrap().expect("it lacks that");
            assert!(peer_version.len() < 300, "{} bytes", peer_version.len());
            if round % 3 == 0 {
                client.put(ROOT, "b", round).unwrap(); // at the same time
                client.commit();
            }
            let answer = hear(&mut client, &mut theirs, peer_version).unwrap();
            assert_eq!(
                exchange.handle_message(&answer).unwrap(),
                round % 3 == 0,
                "an answer asks for nothing"
            );
            if let Some(delta) = exchange.news(&doc).unwrap() {
                doc.apply(&delta).unwrap();
                let reply = exchange.reply(&mut doc).unwrap().expect("it waits to hear that it incoming");
                assert!(reply.len() < 300, "{} bytes", reply.len());
                assert_eq!(hear(&mut client, &mut theirs, &reply), None);
            }
            assert!(exchange.peer_version.is_some());
            assert_eq!(client.get_heads(), doc.doc.get_heads());
        }
    }
}
