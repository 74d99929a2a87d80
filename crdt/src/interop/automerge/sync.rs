//! Automerge's own sync protocol, with one peer about one document.
//!
//! That protocol forgives no loss: each side notes what it has sent and sends it once. So what a peer sent is kept here
//! for as long as the peer counts it as sent, also while it lacks something that it builds on: the filters by which the
//! peers compare miss one change in a hundred.
//!
//! Automerge finds out what a peer lacks by looking through the whole history, for each message. So it is asked once; from then
//! on it is known what the peer was told since, until it says that it lacks something.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;

use automerge::sync::{BloomFilter, ChunkList, Have, Message, MessageFlags, MessageVersion, State, SyncDoc};
use automerge::{AutoCommit, Change, ChangeHash, LoadOptions, TextEncoding};

use super::{AutomergeDoc, FORMAT, dot, guarded, validate};
use crate::clock::id::Span;
use crate::clock::version::VersionVector;
use crate::codec::Writer;
use crate::delta::{ApplyError, Delta};
use crate::sync::MAX_CLIENTS;

/// How many messages may be unanswered; that those before have come is then found out from the document.
const MAX_UNANSWERED: usize = 64;

/// What a client says that it has of a document is kept, and counts if it is longer than this: an app may have thousands open.
const FREE_CLAIMS: usize = 1 << 10;

/// What was said and heard.
#[derive(Debug, Default)]
pub(super) struct Exchange {
    state: State,
    /// How many bytes count of what the peer said that it has, and is in `state`.
    claims: usize,
    /// Messages that were not answered yet.
    heard: Vec<Heard>,
    /// Whether nothing is taken of the peer.
    only_tells: bool,
    came: VecDeque<Change>,
    /// Changes that build on what is not here, by one that they lack.
    waiting: BTreeMap<ChangeHash, Vec<Change>>,
    /// What the peer has once all has come that it was sent, as far as that is known.
    told: Option<Arc<VersionVector>>,
    /// The heads of what it was told, from the one on that it has.
    unanswered: VecDeque<Vec<ChangeHash>>,
}

/// A message without its changes.
#[derive(Debug)]
struct Heard {
    message: Message,
    had_changes: bool,
    /// As in [`Exchange`].
    claims: usize,
}

/// What is new in a document, made into a message once for all clients that have it open; see
/// [`Session::tell`](crate::automerge::repo::Session::tell).
///
/// ```
/// # use automerge::{ROOT, transaction::Transactable};
/// # use crdt::automerge::{AutomergeDoc, repo::News};
/// # use crdt::{ReplicaId, VersionVector};
/// let mut doc = AutomergeDoc::new(ReplicaId::from_u128(1));
/// doc.edit(|doc| doc.put(ROOT, "title", "hello")).unwrap();
/// assert!(News::of(&mut doc, &VersionVector::new()).size() > 0);
/// ```
#[derive(Debug)]
pub struct News {
    since: VersionVector,
    until: Arc<VersionVector>,
    heads: Vec<ChangeHash>,
    message: Vec<u8>,
}

impl News {
    /// What a document has that it did not have when it was at `since`.
    pub fn of(doc: &mut AutomergeDoc, since: &VersionVector) -> Self {
        let heads = doc.doc.get_heads();
        let message = say(&heads, &doc.changes_of(&doc.version.since(since).collect::<Vec<_>>()));
        News { since: since.clone(), until: Arc::new(doc.version.clone()), heads, message }
    }

    /// The bytes that it takes.
    pub fn size(&self) -> usize {
        self.message.len()
    }
}

/// A client may lack more of a document than what is new: a [`reply`](crate::automerge::repo::Session::reply) tells it all.
///
/// ```
/// # use crdt::automerge::repo::Behind;
/// assert_eq!(Behind.to_string(), "it may lack more than that");
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Behind;

impl fmt::Display for Behind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("it may lack more than that")
    }
}

impl std::error::Error for Behind {}

/// "This is what I have, and here is what you lack of it."
fn say(heads: &[ChangeHash], changes: &[&[u8]]) -> Vec<u8> {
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

/// A change in a message. Automerge does not look at the checksum of one alone; a wrong one says that the change was damaged.
fn read(bytes: &[u8]) -> Result<Change, String> {
    let change = Change::try_from(bytes).map_err(|error| error.to_string())?;
    let is_right = change.raw_bytes().get(4..8) == change.hash().0.get(..4);
    if is_right { Ok(change) } else { Err("a change with a wrong checksum".to_owned()) }
}

/// Whether a message asks for nothing in particular, nor to begin anew.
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
    /// Takes nothing of the peer from now on. Both then have something else for ever, and one who waits for that to end goes on talking.
    pub(super) fn only_tell(&mut self) {
        if !std::mem::replace(&mut self.only_tells, true) {
            self.state = State::new_read_only();
        }
    }

    /// Takes a message of the peer. If it is not just the answer that all has come, `true`: then comes [`news`](Self::news).
    pub(super) fn hear(&mut self, message: &[u8]) -> Result<bool, ApplyError> {
        let chunks = validate::message(message)?;
        let in_changes: usize = chunks.iter().map(|(_, chunk)| chunk.len()).sum();
        let claims = message.len().saturating_sub(in_changes + FREE_CLAIMS);
        let (message, changes) = guarded(|| {
            let mut message = Message::decode(message).map_err(|error| error.to_string())?;
            message.heads.sort_unstable();
            message.changes = ChunkList::empty();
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
            Ok((message, changes))
        })?;
        // Until then it may say something that does not know of what is on its way, which would be sent again.
        let has_come = |heads: &Vec<ChangeHash>| message.have.iter().any(|have| have.last_sync == *heads);
        if self.unanswered.iter().any(has_come) {
            self.state.sent_hashes.clear();
        }
        let is_answer = changes.is_empty() && self.heard.is_empty() && is_plain(&message);
        let at = self.unanswered.iter().position(|heads| *heads == message.heads);
        if let Some(at) = at.filter(|_| is_answer && self.told.is_some()) {
            self.unanswered.drain(..at);
            return Ok(false);
        }
        self.heard.push(Heard { message, had_changes: !changes.is_empty(), claims });
        self.came.extend(changes);
        Ok(true)
    }

    /// What the peer has sent that the document lacks and can take; then comes [`reply`](Self::reply).
    pub(super) fn news(&mut self, doc: &AutomergeDoc) -> Result<Option<Delta>, ApplyError> {
        let free: Vec<ChangeHash> =
            self.waiting.keys().filter(|hash| doc.by_hash.contains_key(*hash)).copied().collect();
        let freed = free.iter().filter_map(|hash| self.waiting.remove(hash)).flatten();
        let mut came: VecDeque<Change> = freed.chain(std::mem::take(&mut self.came)).collect();
        let (mut taken, mut version) = (BTreeSet::new(), doc.version.clone());
        let (mut count, mut bodies) = (0, Writer::new());
        while let Some(change) = came.pop_front() {
            let known = |hash: &ChangeHash| doc.by_hash.contains_key(hash) || taken.contains(hash);
            let (hash, dot) = (change.hash(), dot(&change));
            if known(&hash) {
                continue;
            } else if let Some(lacks) = change.deps().iter().find(|dep| !known(dep)) {
                self.waiting.entry(*lacks).or_default().push(change);
                continue;
            } else if dot.seq != version.get(dot.replica) + 1 {
                return Err(ApplyError::Refused(
                    "changes that are not numbered one after the other: a copied replica",
                ));
            }
            version.advance(dot.replica, dot.seq);
            taken.insert(hash);
            if let Some(told) = &mut self.told {
                Arc::make_mut(told).advance(dot.replica, dot.seq);
            }
            count += 1;
            bodies.bytes(change.raw_bytes());
            came.extend(self.waiting.remove(&hash).into_iter().flatten());
        }
        let mut w = Writer::new();
        w.u8(FORMAT);
        w.u64(count);
        w.raw(&bodies.into_body());
        if version.len() > MAX_CLIENTS.max(doc.version.len()) {
            return Err(ApplyError::Refused("more clients than one document may have"));
        }
        let spans = version.since(&doc.version).collect();
        Ok((count > 0).then(|| Delta { spans, others: Vec::new(), body: w.into_body() }))
    }

    /// Of what was heard the last counts: there is nothing to say to it yet.
    pub(super) fn put_off(&mut self) {
        self.heard.drain(..self.heard.len().saturating_sub(1));
    }

    /// How many bytes are kept of the peer: the changes that wait for what they build on, and what it says that it has.
    pub(super) fn waiting(&self) -> usize {
        let changes: usize = self.waits().map(|change| change.raw_bytes().len()).sum();
        changes + self.claims + self.heard.iter().map(|heard| heard.claims).sum::<usize>()
    }

    fn waits(&self) -> impl Iterator<Item = &Change> {
        self.waiting.values().flatten()
    }

    /// What the peer is to be told of what is new, if anything.
    pub(super) fn tell<'a>(&mut self, news: &'a News) -> Result<Option<&'a [u8]>, Behind> {
        let told = self.told.as_mut().filter(|_| self.heard.is_empty()).ok_or(Behind)?;
        if told.covers(&news.until) {
            return Ok(None);
        } else if !told.covers(&news.since) {
            return Err(Behind);
        }
        if news.until.covers(told) {
            *told = Arc::clone(&news.until);
        } else {
            Arc::make_mut(told).merge(&news.until);
        }
        self.expect(news.heads.clone());
        Ok(Some(&news.message))
    }

    /// The peer will answer that it has these heads.
    fn expect(&mut self, heads: Vec<ChangeHash>) {
        if self.unanswered.len() >= MAX_UNANSWERED {
            self.unanswered.pop_front();
        }
        self.unanswered.push_back(heads);
    }

    /// What a peer is to be told of which it is known what it was told, unless it asks for more.
    fn go_on(&mut self, doc: &mut AutomergeDoc) -> Result<Option<Vec<u8>>, Behind> {
        let told = self.told.take().filter(|_| self.waiting.is_empty()).ok_or(Behind)?;
        let has = |hashes: &[ChangeHash]| hashes.iter().all(|hash| doc.by_hash.contains_key(hash));
        let follows = |Heard { message, .. }: &Heard| {
            is_plain(message) && has(&message.heads) && message.have.iter().all(|have| has(&have.last_sync))
        };
        if !self.heard.iter().all(follows) {
            return Err(Behind);
        }
        let wrote = self.heard.drain(..).any(|heard| heard.had_changes);
        let news: Vec<Span> = doc.version.since(&told).collect();
        if !wrote && news.is_empty() {
            self.told = Some(told);
            return Ok(None);
        }
        let heads = doc.doc.get_heads();
        let message = say(&heads, &doc.changes_of(&news));
        self.told = Some(Arc::new(doc.version.clone()));
        self.expect(heads);
        Ok(Some(message))
    }

    /// What the peer is to be told now, if anything. It is noted as sent: it has to arrive, or the connection to end.
    pub(super) fn reply(&mut self, doc: &mut AutomergeDoc) -> Result<Option<Vec<u8>>, ApplyError> {
        if let Ok(reply) = self.go_on(doc) {
            return Ok(reply);
        }
        self.unanswered.clear();
        let heard = std::mem::take(&mut self.heard);
        let wrote = heard.iter().any(|heard| heard.had_changes);
        self.claims = heard.last().map_or(self.claims, |last| last.claims);
        let result = guarded(|| {
            let (mut sync, sent) = (doc.doc.sync(), self.state.last_sent_heads.clone());
            for Heard { message, .. } in heard {
                sync.receive_sync_message(&mut self.state, message).map_err(|error| error.to_string())?;
            }
            if wrote {
                self.state.last_sent_heads = sent; // that is to be acknowledged
            }
            Ok(sync.generate_sync_message(&mut self.state))
        });
        if result.is_err() {
            doc.doc = doc.rebuilt()?;
        }
        let Some(mut message) = result? else { return Ok(None) };
        let theirs = self.state.their_heads.as_deref().filter(|_| self.waiting.is_empty());
        if theirs.is_some_and(|heads| heads.iter().all(|hash| doc.by_hash.contains_key(hash))) {
            // It said what it has, and this is the rest. What the filters hide it will ask for.
            self.told = Some(Arc::new(doc.version.clone()));
            self.expect(message.heads.clone());
            // Automerge looks at this again only after another message, which says it anew.
            (self.state.their_have, self.state.their_need) = (Some(Vec::new()), Some(Vec::new()));
            self.claims = 0;
        }
        if !self.waiting.is_empty() {
            let waits: BTreeSet<ChangeHash> = self.waits().map(Change::hash).collect();
            let theirs = self.state.their_heads.as_deref().unwrap_or_default();
            let lacks = |hash: &&ChangeHash| !doc.by_hash.contains_key(*hash) && !waits.contains(*hash);
            let need = self.waits().flat_map(Change::deps).chain(theirs).filter(lacks);
            message.need = need.copied().collect::<BTreeSet<_>>().into_iter().collect();
            if !message.need.iter().all(|hash| theirs.contains(hash)) {
                message.have.clear(); // so that it sends just these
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
    use crate::{ReplicaId, Replicated};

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
                exchange.hear(&message.encode()).unwrap();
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
    fn what_the_filters_hide_is_asked_for() {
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
    fn of_a_client_that_has_all_nothing_is_kept_of_each_change() {
        let mut doc = AutomergeDoc::new(ReplicaId::from_u128(1));
        (0..2_000).for_each(|n| doc.edit(|doc| doc.put(ROOT, "n", n)).unwrap());
        let empty = AutoCommit::new_with_encoding(TextEncoding::UnicodeCodePoint);
        for (mut client, claims) in [(empty, false), (doc.doc.fork(), true)] {
            let (mut exchange, mut theirs) = (Exchange::default(), State::new());
            let first = client.sync().generate_sync_message(&mut theirs).unwrap();
            exchange.hear(&first.encode()).unwrap();
            assert_eq!(exchange.waiting() > 0, claims);
            talk(&mut exchange, &mut doc, &mut theirs, &mut client);
            assert_eq!((exchange.waiting(), exchange.state.sent_hashes.len()), (0, 0));
        }
    }

    /// A client that wrote before the first answer arrived was sent all that it lacked once more.
    #[test]
    fn who_writes_before_the_answer_arrives_is_sent_it_once() {
        let mut doc = AutomergeDoc::new(ReplicaId::from_u128(1));
        doc.edit(|doc| doc.put(ROOT, "a", 0)).unwrap();
        let actor = ActorId::from(ReplicaId::from_u128(2).as_bytes());
        let mut client = doc.doc.fork().with_actor(actor);
        (1..=1_000).for_each(|n| doc.edit(|doc| doc.put(ROOT, "a", n)).unwrap());
        let (mut exchange, mut theirs) = (Exchange::default(), State::new());
        let answers = [1, 2].map(|n| {
            let message = client.sync().generate_sync_message(&mut theirs).unwrap();
            assert!(exchange.hear(&message.encode()).unwrap());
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
    fn who_has_all_is_told_what_is_new() {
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
            let told = exchange.tell(&news).unwrap().expect("it lacks that");
            assert!(told.len() < 300, "{} bytes", told.len());
            if round % 3 == 0 {
                client.put(ROOT, "b", round).unwrap(); // at the same time
                client.commit();
            }
            let answer = hear(&mut client, &mut theirs, told).unwrap();
            assert_eq!(exchange.hear(&answer).unwrap(), round % 3 == 0, "an answer asks for nothing");
            if let Some(delta) = exchange.news(&doc).unwrap() {
                doc.apply(&delta).unwrap();
                let reply = exchange.reply(&mut doc).unwrap().expect("it waits to hear that it came");
                assert!(reply.len() < 300, "{} bytes", reply.len());
                assert_eq!(hear(&mut client, &mut theirs, &reply), None);
            }
            assert!(exchange.told.is_some());
            assert_eq!(client.get_heads(), doc.doc.get_heads());
        }
    }
}
