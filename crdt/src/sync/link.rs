//! One connection: who the peer is, what it knows, and marks for what it is owed.

pub(super) mod doc_index;
pub(super) mod legacy;
pub(super) mod scheduler;
pub(super) mod table;
pub(super) mod transfer;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::clock::id::{ReplicaId, Span};
use crate::clock::version::VersionVector;
use crate::delta::Delta;
use crate::sync::ack_query::Name;
use crate::sync::anti_entropy::Meeting;
use crate::sync::anti_entropy::reconcile::{Item, Prefix};
use crate::sync::broadcast::Backlog;
use crate::sync::frame::{Entry, Frame};
use crate::sync::gossip::atomic::Dropped;
use crate::sync::gossip::requests::Wants;
use crate::sync::link::legacy::Legacy;
use crate::sync::link::scheduler::Turns;
use crate::sync::link::transfer::{Reassembly, Transfer};
use crate::sync::presence::Key;
use crate::sync::{
    Access, DocId, EACH_SPOKEN, FRAGMENT_BYTES, Interest, Kind, MAX_DOC_DEFS, MAX_PRESENCES,
    MAX_REPLICA_DEFS, MAX_VERSION_ENTRIES, MAX_WARMING, Millis, PeerInfo, Role, SMALL_AHEAD, Traffic,
};

/// With more names of documents than this, they are forgotten once both sides have the same.
const MANY_NAMES: usize = 256;
/// While a peer has not answered about this many documents, or not sent what it announced of them, it is told of no more.
const MAX_UNANSWERED: usize = 512;

/// Why a link must be closed.
pub(crate) type Fault = String;

/// A link that should not bring an author's events, because another one does.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Spare {
    /// Its priority as a replacement if the current source breaks; the lowest is best.
    pub(crate) rank: u64,
    /// How many of the last events in a row it would have brought sooner.
    pub(crate) sooner: u8,
}

/// One document as seen over one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct Peered {
    /// The kind, as the peer defined it.
    pub(crate) kind: Option<Kind>,
    /// What the peer certainly has: it reported or sent it, or was sent it on this connection.
    pub(crate) known: VersionVector,
    /// The number of events when that covered all of them; 0 while it does not.
    pub(crate) at: u64,
    /// What the peer claims to have: the part of `known` that does not come from our own sending.
    pub(crate) theirs: VersionVector,
    /// How many entries are stored on the peer's word, plus [`EACH_SPOKEN`] once the peer mentions the document.
    claimed: usize,
    /// What the last Have frames told the peer; `None` if it must be told everything.
    pub(crate) announced: Option<VersionVector>,
    /// What the peer has safe on its disk.
    pub(crate) durable: VersionVector,
    /// What the peer was told to be safe here, of its own data.
    pub(crate) acked: VersionVector,
    /// Whether a Have frame for it was sent, so that a Have from the peer needs no answer.
    pub(crate) told: bool,
    /// Whether the peer has reported its version, so that differences can be sent.
    pub(crate) heard: bool,
    /// Whether `Output::Synced` was given.
    pub(crate) synced: bool,
    /// The maximum number of events in the next step; 0 while that is not known.
    pub(crate) step: u64,
    /// Whether the peer lacks more of it than can be sent at once, so that nothing of it is sent on this link.
    pub(crate) too_large: bool,
    /// Whether the document rejected what the peer sent, so that no more of it is accepted on this link.
    pub(crate) refused: bool,
    /// Whether the document needs [atomic delivery](super::gossip::atomic); set when a difference is made.
    pub(crate) atomic: bool,
    /// What the peer sent of such a document and was dropped here.
    pub(crate) dropped: Dropped,
}

impl Peered {
    pub(crate) fn claims(&mut self, version: &VersionVector) {
        self.theirs.merge(version);
        self.known.merge(version);
    }

    /// Whether the peer has none of these events.
    pub(crate) fn has_nothing_of(&self, version: &VersionVector) -> bool {
        version.iter().all(|(replica, _)| self.known.get(replica) == 0)
    }

    /// Whether the peer has each of these events, or was told that they are here.
    pub(crate) fn was_told(&self, version: &VersionVector) -> bool {
        let announced = |replica| self.announced.as_ref().map_or(0, |announced| announced.get(replica));
        version.iter().all(|(replica, seq)| self.known.get(replica).max(announced(replica)) >= seq)
    }

    /// The peer has sent these events, so it has them.
    pub(crate) fn sent(&mut self, spans: &[Span]) {
        for span in spans {
            self.theirs.advance(span.replica, span.to);
            self.known.advance(span.replica, span.to);
        }
    }
}

/// A large outgoing difference, split into fragments.
#[derive(Clone, Debug)]
pub(crate) struct Bulk {
    pub(crate) transfer: Arc<Transfer>,
    pub(crate) at: usize,
}

/// The names that this side has defined, and those of the peer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dictionaries {
    /// The last index of each document and its kind, which is a guess if the document is not here.
    own_docs: BTreeMap<DocId, (u64, Kind)>,
    own_doc_defs: usize,
    own_replicas: BTreeMap<ReplicaId, u64>,
    docs: Vec<(DocId, Kind)>,
    replicas: Vec<ReplicaId>,
}

/// The state of one connection: sets of marks, never queues of content.
#[derive(Clone, Debug, Default)]
pub(crate) struct Link {
    /// Whether this side opened it.
    pub(crate) dialed: bool,
    pub(crate) peer: Option<PeerInfo>,
    pub(crate) peer_interest: Interest,
    /// What the peer may do, unless that is everything.
    pub(crate) access: Option<Box<Access>>,
    /// The documents for which the peer accepts edits, unless that is everything it wants.
    pub(crate) taken: Option<Interest>,
    pub(crate) traffic: Traffic,
    /// Boxed, because a map allocates space for eleven entries with the first one, and most links are about one
    /// document.
    pub(crate) docs: BTreeMap<DocId, Box<Peered>>,
    /// Documents at rest, by key: both sides have the same version, and nothing is being said about them. The value
    /// says whether the peer has it safe.
    at_rest: BTreeMap<[u64; 2], bool>,
    /// The total of [`Peered::claimed`] for all documents.
    claimed: usize,
    pub(crate) dicts: Dictionaries,
    /// Whether the peer lets names start again.
    pub(crate) renames: bool,
    /// Whether it understands the ages of announced events and presences.
    pub(crate) ages: bool,
    /// Present if the peer is of a version with lower limits for names and presence.
    pub(crate) legacy: Option<Legacy>,
    /// The part of the peer's interest that it sent ahead of its Hello.
    pub(crate) long_interest: Option<Box<Interest>>,
    /// The broadcasts that wait for the peer; `None` unless it is a daemon that understands them.
    pub(crate) broadcasts: Option<Box<Backlog>>,
    /// Whether it supports [atomic delivery](super::gossip::atomic).
    pub(crate) atomic: bool,
    /// The encoded frames of the current item; sent before anything else.
    pub(crate) staged: VecDeque<Vec<u8>>,
    pub(crate) hello_sent: bool,
    /// Whether both sides once had the same versions: then the peer's version of everything unchanged since is known.
    pub(crate) was_equal: bool,
    /// What both wanted at that time, if either has changed that since.
    equal_in: Option<Box<Interest>>,
    /// `Output::Ready` was given, and there is still something to send.
    pub(crate) ready: bool,
    /// Used by [`Links`](crate::sync::link::table::Links): whether the link may have changed since it was settled, and its
    /// deadline then.
    pub(crate) touched: bool,
    pub(crate) due: Option<Millis>,
    pub(crate) tell_interest: bool,
    /// Whether the peer must be told which documents it may write.
    pub(crate) tell_taken: bool,
    pub(crate) tell_digest: bool,
    /// A digest by the peer of documents that are all safe here: it must be told so.
    pub(crate) tell_safe: Option<[u8; 16]>,
    pub(crate) prune: BTreeSet<ReplicaId>,
    pub(crate) graft: BTreeSet<ReplicaId>,
    /// Documents, with the replicas whose events are missing in them.
    pub(crate) want: BTreeMap<DocId, Vec<ReplicaId>>,
    pub(crate) have: BTreeSet<DocId>,
    pub(crate) ack: BTreeSet<DocId>,
    pub(crate) presence: BTreeSet<Key>,
    /// Presence that changed before `presence_at`.
    pub(crate) presence_later: BTreeSet<Key>,
    /// The earliest time to send presence again.
    pub(crate) presence_at: Millis,
    /// Documents of which something is owed.
    pub(crate) owed: Turns,
    /// How many bytes of small differences were sent since the last fragment.
    pub(crate) small_bytes: usize,
    /// How many bytes of presence and broadcasts were sent since the last content.
    pub(crate) presence_bytes: usize,
    /// Documents with large differences to send: one at a time, after everything else.
    pub(crate) large: BTreeSet<DocId>,
    /// Documents that are owed but not in memory.
    pub(crate) cold: BTreeSet<DocId>,
    /// Those of them that were requested from the shell.
    pub(crate) warming: BTreeSet<DocId>,
    /// Documents with content that is withheld because the peer pruned its author.
    pub(crate) withheld: BTreeSet<DocId>,
    /// What to announce at `have_at`: part of `withheld`, and what came from an app and may not be safe by then.
    pub(crate) lazy: BTreeSet<DocId>,
    pub(crate) have_at: Option<Millis>,
    pub(crate) digest_at: Option<Millis>,
    pub(crate) wants: Wants,
    /// Replicas whose events the peer does not want from us.
    pub(crate) pruned_by_peer: BTreeSet<ReplicaId>,
    /// Those that it wants again, according to the current message.
    pub(crate) grafted: BTreeSet<ReplicaId>,
    /// Replicas whose events we do not want from the peer.
    pub(crate) pruned_by_us: BTreeMap<ReplicaId, Spare>,
    /// For how many documents nothing is accepted any more.
    pub(crate) refused: usize,
    pub(crate) meeting: Meeting,
    /// What the peer reported about the documents that both want, until these have been looked up.
    pub(crate) waiting: Vec<Frame>,
    /// Ranges of documents that differ at the peer, and must be described to it.
    pub(crate) describe: BTreeSet<Prefix>,
    /// Documents of the peer that are not here, by range: it must name them.
    pub(crate) lacks: BTreeMap<Prefix, Vec<u64>>,
    /// Ranges in which the peer has no documents: it must be told of all there are.
    pub(crate) bare: BTreeSet<Prefix>,
    /// Other documents that differ at the peer, and wait to be named to it.
    pub(crate) unnamed: BTreeSet<Item>,
    /// How many documents it was told of without answering, and until when that delays others: it may not support
    /// some of them.
    pub(crate) unanswered: usize,
    pub(crate) name_at: Option<Millis>,
    /// How many documents were awaited from it when that time was set.
    awaited: usize,
    /// Questions to pass on.
    pub(crate) questions: BTreeSet<Name>,
    /// Answers to questions that came over this link.
    pub(crate) answers: BTreeSet<(Name, ReplicaId)>,
    pub(crate) bulk: Option<Bulk>,
    pub(crate) reassembly: Option<Reassembly>,
    /// Whether to offer the peer what arrived from it in part.
    pub(crate) offer: bool,
    /// Whether the peer has offered something.
    pub(crate) was_offered: bool,
}

impl Link {
    /// Whether `poll_transmit` may have something to send.
    pub(crate) fn has_work(&self) -> bool {
        if !self.hello_sent || !self.staged.is_empty() {
            return true;
        }
        let told = self.tell_interest
            || self.tell_taken
            || self.tell_digest
            || self.tell_safe.is_some()
            || self.offer;
        let flags =
            told || self.bulk.is_some() || self.can_warm() || self.can_name() || self.has_broadcasts();
        let meeting = &self.meeting;
        let cells = meeting.send.is_some() || meeting.ask.is_some() || meeting.tell;
        let ranges = !self.describe.is_empty() || !self.lacks.is_empty() || cells;
        let replicas = !self.prune.is_empty() || !self.graft.is_empty() || !self.presence.is_empty();
        let docs =
            [&self.have, &self.ack, &self.large].iter().any(|set| !set.is_empty()) || !self.owed.is_empty();
        let asked = !self.questions.is_empty() || !self.answers.is_empty();
        self.peer.is_some() && (flags || ranges || replicas || docs || asked || !self.want.is_empty())
    }

    /// When something must be done on this link.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        let presence = (!self.presence_later.is_empty()).then_some(self.presence_at);
        [self.have_at, self.digest_at, self.name_at, self.wants.next(), presence].into_iter().flatten().min()
    }

    /// Both sides have the same versions of what both want. Returns whether that is new.
    pub(crate) fn is_equal(&mut self) -> bool {
        self.equal_in = None;
        !std::mem::replace(&mut self.was_equal, true)
    }

    /// This side now wants `mine`, or the peer something else; until now both wanted `both`.
    pub(crate) fn wants_else(&mut self, mine: &Interest, both: Interest) {
        let equal = if std::mem::take(&mut self.was_equal) {
            Some(both.clone())
        } else {
            self.equal_in.take().map(|both| *both)
        };
        let now = mine.meet(&self.peer_interest);
        if !now.includes_all(&both) {
            self.at_rest.clear(); // changes of others are not recorded
        }
        self.equal_in = equal.map(|equal| equal.meet(&now).into());
    }

    /// Whether both sides once had the same versions of everything that both want now.
    pub(crate) fn is_in_step(&self, mine: &Interest) -> bool {
        let all = |both: &Interest| both.includes_all(&mine.meet(&self.peer_interest));
        self.was_equal || self.equal_in.as_ref().is_some_and(|both| all(both))
    }

    /// Whether both sides had the same version of a document when they last agreed on everything both wanted. An app
    /// may also write other documents.
    pub(crate) fn had_equal(&self, mine: &Interest, doc: &DocId) -> bool {
        let compared = self.was_equal && mine.includes(doc) && self.peer_interest.includes(doc)
            || self.equal_in.as_ref().is_some_and(|both| both.includes(doc));
        compared && self.accepts_name(doc) || self.at_rest.contains_key(&doc.key)
    }

    /// Whether the peer has a document [at rest](Self::rest) safe.
    pub(crate) fn rests_safe(&self, doc: &DocId) -> bool {
        self.at_rest.get(&doc.key) == Some(&true)
    }

    /// If both sides have the same version of a document, keeps little more than that. It is [expected](Self::expect)
    /// again when somebody mentions it.
    pub(crate) fn rest(&mut self, mine: &Interest, doc: &DocId, kind: Kind, version: &VersionVector) {
        let Some(peered) = self.docs.get(doc) else { return };
        let same = peered.heard
            && peered.synced
            && !peered.refused
            && peered.kind.is_none_or(|theirs| theirs == kind)
            && peered.known.covers(version)
            && version.covers(&peered.theirs);
        let both = mine.includes(doc) && self.peer_interest.includes(doc);
        if same && both && !self.is_about(doc) {
            self.at_rest.insert(doc.key, peered.durable.covers(version));
            self.claimed -= peered.claimed;
            self.docs.remove(doc);
        }
    }

    /// Whether something about a document is being said, or must be.
    fn is_about(&self, doc: &DocId) -> bool {
        let marks =
            [&self.have, &self.ack, &self.large, &self.cold, &self.warming, &self.withheld, &self.lazy];
        marks.iter().any(|marks| marks.contains(doc))
            || self.owed.contains(doc)
            || self.want.contains_key(doc)
            || self.wants.contains(doc)
            || self.bulk.as_ref().is_some_and(|bulk| bulk.transfer.doc == *doc)
            || self.reassembly.as_ref().is_some_and(|part| part.doc == *doc)
    }

    /// When a document is mentioned or changed for the first time since both sides had the same version, sets what
    /// the peer has: the version before the change. So the change need not wait for an exchange of versions. Returns
    /// whether it is new that the peer has that.
    pub(crate) fn expect(
        &mut self,
        mine: &Interest,
        doc: &DocId,
        version: &VersionVector,
        novel: &[Span],
    ) -> bool {
        if self.docs.contains_key(doc) {
            return false;
        }
        let rested = self.at_rest.remove(&doc.key);
        if !self.was_equal && self.equal_in.is_none() && rested.is_none() {
            return false;
        }
        let mut before = version.clone();
        novel.iter().for_each(|span| before.lower(span.replica, span.after));
        let equal = rested.is_some() || self.had_equal(mine, doc);
        if !equal && !before.is_empty() {
            return false;
        }
        let peered = Peered {
            known: before.clone(),
            theirs: before.clone(),
            durable: if rested == Some(true) { before.clone() } else { VersionVector::new() },
            announced: equal.then_some(before),
            heard: true,
            synced: rested.is_some(),
            ..Peered::default()
        };
        self.docs.insert(doc.clone(), Box::new(peered));
        rested.is_none()
    }

    /// Both sides have the same versions, and they are safe: forgets what is known about each document, unless
    /// something is being said about one. A document is [expected](Self::expect) again when it changes.
    pub(crate) fn forget_docs(&mut self, mine: &Interest) -> BTreeMap<DocId, Box<Peered>> {
        let marks = [&self.have, &self.ack, &self.large, &self.cold, &self.warming, &self.withheld];
        let quiet = marks.iter().all(|marks| marks.is_empty())
            && self.owed.is_empty()
            && self.want.is_empty()
            && self.wants.is_empty()
            && self.bulk.is_none()
            && self.reassembly.is_none();
        if !quiet || !self.was_equal || self.refused > 0 {
            return BTreeMap::new();
        }
        self.forget_own_names();
        // An app may write documents that it does not want, and has reported their versions only once.
        let docs = std::mem::take(&mut self.docs);
        let (gone, kept) = docs.into_iter().partition(|(doc, _)| self.had_equal(mine, doc));
        self.docs = kept;
        self.at_rest.clear();
        self.claimed = self.docs.values().map(|peered| peered.claimed).sum();
        gone
    }

    /// Whether the peer relays what it has.
    pub(crate) fn is_daemon(&self) -> bool {
        self.peer.as_ref().is_some_and(|peer| peer.role == Role::Daemon)
    }

    /// Requests an author's events from the peer again.
    pub(crate) fn graft(&mut self, replica: ReplicaId) {
        self.pruned_by_us.remove(&replica);
        if !self.prune.remove(&replica) {
            self.graft.insert(replica);
            // It then sends what it withheld, so it must first know what has arrived here another way.
            self.have.append(&mut self.lazy);
        }
    }

    /// Schedules an announcement of a document.
    pub(crate) fn announce_at(&mut self, at: Millis, doc: &DocId) {
        if !self.lazy.contains(doc) {
            self.lazy.insert(doc.clone());
            self.have_at.get_or_insert(at);
        }
    }

    /// How many version entries are stored on the peer's word, with each document counting as several.
    pub(crate) fn claimed(&self) -> usize {
        self.claimed
    }

    /// The peer mentions a document, whether it is here or not; counts what that adds to the stored entries.
    pub(crate) fn speaks_of<R>(&mut self, doc: &DocId, says: impl FnOnce(&mut Peered) -> R) -> R {
        let peered = self.docs.entry(doc.clone()).or_default();
        let entries = |peered: &Peered| peered.theirs.len() + peered.durable.len();
        let before = entries(peered);
        let said = says(peered);
        let first = if peered.claimed == 0 { EACH_SPOKEN } else { 0 };
        let more = entries(peered) - before + first;
        peered.claimed += more;
        self.claimed += more;
        said
    }

    /// Marks a presence to be sent as soon as presence is allowed.
    pub(crate) fn show(&mut self, now: Millis, key: Key) {
        let marks = if now < self.presence_at { &mut self.presence_later } else { &mut self.presence };
        // A mark may outlive its presence. If there is no room, the presence is shown when it is renewed.
        if marks.len() < MAX_PRESENCES {
            marks.insert(key);
        }
    }

    /// Whether presence and broadcasts must wait for content. They go before it, but must not block it.
    pub(crate) fn is_turn_of_content(&self) -> bool {
        let owes_content = self.bulk.is_some() || !self.large.is_empty() || !self.owed.is_empty();
        owes_content && self.presence_bytes >= FRAGMENT_BYTES
    }

    /// The next presence to send.
    pub(crate) fn next_presence(&mut self) -> Option<Key> {
        if self.is_turn_of_content() { None } else { self.presence.pop_first() }
    }

    /// Whether it is a fragment's turn before more small differences.
    pub(crate) fn owes_fragment(&self) -> bool {
        self.bulk.is_some() && self.small_bytes >= SMALL_AHEAD
    }

    /// The large difference whose turn it is while others are owed: one in progress has its share of the link, and so
    /// has the next.
    pub(crate) fn next_large(&mut self) -> Option<DocId> {
        if self.bulk.is_some() || self.small_bytes < SMALL_AHEAD {
            return None;
        }
        self.small_bytes = 0;
        self.large.pop_first()
    }

    /// Whether another owed document that is not in memory can be requested now.
    pub(crate) fn can_warm(&self) -> bool {
        !self.cold.is_empty() && self.warming.len() < MAX_WARMING
    }

    /// Whether documents that are known to differ wait to be named. Comparing again would only find these again.
    pub(crate) fn is_naming(&self) -> bool {
        !self.bare.is_empty() || !self.unnamed.is_empty()
    }

    /// Whether the peer can be told of more documents that differ: only after most of those that it was told of have
    /// arrived on either side, so that the rest stay where they are. Each side requests what it was told of and does
    /// not receive, again and again.
    pub(crate) fn is_ready_for_names(&self) -> bool {
        self.cold.is_empty()
            && (self.unanswered + self.wants.len() < MAX_UNANSWERED || self.name_at.is_none())
    }

    /// Documents were named, of which it must answer about this many. More wait for that until `at`.
    pub(crate) fn named(&mut self, unanswered: usize, at: Millis) {
        self.unanswered += unanswered;
        (self.name_at, self.awaited) = (Some(at), usize::MAX);
    }

    /// That time has come. Others wait until `again` only if the awaited documents are getting fewer: some may never
    /// come.
    pub(crate) fn waited_for_names(&mut self, again: Millis) {
        let fewer = (1..self.awaited).contains(&self.wants.len());
        (self.name_at, self.awaited, self.unanswered) = (fewer.then_some(again), self.wants.len(), 0);
    }

    /// Whether there are documents to name, and their turn has come.
    pub(crate) fn can_name(&self) -> bool {
        self.is_naming() && self.is_ready_for_names()
    }

    /// Encodes a frame to be sent next.
    pub(crate) fn stage(&mut self, frame: &Frame) {
        if frame.is_content() {
            let whole = !matches!(frame, Frame::Fragment { offset, .. } if *offset > 0);
            self.traffic.deltas_out += u64::from(whole);
        } else {
            self.traffic.control_out += 1;
        }
        let bytes = frame.to_bytes();
        if frame.is_content() {
            self.presence_bytes = 0;
        }
        match frame {
            Frame::Presence { .. } | Frame::Broadcast { .. } => self.presence_bytes += bytes.len(),
            Frame::Delta { .. } => {
                self.small_bytes += bytes.len();
                self.owed.sent(bytes.len());
            }
            Frame::Fragment { .. } => self.small_bytes = 0,
            _ => {}
        }
        self.staged.push_back(bytes);
    }

    /// Starts our names again if those for the next item might not fit: one document, and the writers of a version
    /// with the replicas of a question. Only call this when there is something to send.
    pub(crate) fn make_room(&mut self, most_docs: usize) {
        let docs = self.dicts.own_doc_defs >= most_docs;
        let full = docs || self.dicts.own_replicas.len() + MAX_VERSION_ENTRIES + 2 > MAX_REPLICA_DEFS;
        if full && self.renames && self.has_work() {
            self.dicts.own_docs.clear();
            self.dicts.own_doc_defs = 0;
            self.dicts.own_replicas.clear();
            self.stage(&Frame::Anew);
        }
    }

    /// Forgets our names if there are many, because most will not be needed again soon: they start again before the
    /// next one.
    pub(crate) fn forget_own_names(&mut self) {
        if self.renames && self.dicts.own_docs.len() > MANY_NAMES {
            self.dicts.own_docs.clear();
            self.dicts.own_doc_defs = MAX_DOC_DEFS;
        }
    }

    /// The peer starts its names again.
    pub(crate) fn forget_names(&mut self) {
        self.dicts.docs.clear();
        self.dicts.replicas.clear();
    }

    /// The index of a document in our dictionary; a new one is defined first.
    pub(crate) fn doc_ix(&mut self, doc: &DocId, kind: Kind) -> Result<u64, Fault> {
        if let Some((ix, _)) = self.dicts.own_docs.get(doc).filter(|(_, named)| *named == kind) {
            return Ok(*ix);
        }
        debug_assert!(self.may_read(doc), "a document that the peer may not know of");
        let ix = self.dicts.own_doc_defs;
        if ix >= MAX_DOC_DEFS {
            return Err("more documents than can be named on one connection".into());
        }
        self.dicts.own_doc_defs += 1;
        self.dicts.own_docs.insert(doc.clone(), (ix as u64, kind));
        self.stage(&Frame::DefineDoc { kind, name: doc.clone() });
        Ok(ix as u64)
    }

    /// The index of a replica in our dictionary; a new one is defined first.
    pub(crate) fn replica_ix(&mut self, id: ReplicaId) -> Result<u64, Fault> {
        if let Some(ix) = self.dicts.own_replicas.get(&id) {
            return Ok(*ix);
        }
        let ix = self.dicts.own_replicas.len();
        if ix >= MAX_REPLICA_DEFS {
            return Err("more replicas than can be named on one connection".into());
        }
        self.dicts.own_replicas.insert(id, ix as u64);
        self.stage(&Frame::DefineReplica(id));
        Ok(ix as u64)
    }

    pub(crate) fn version_ix(&mut self, version: &VersionVector) -> Result<Vec<Entry>, Fault> {
        if version.len() > MAX_VERSION_ENTRIES {
            return Err("more writers in one document than the protocol can name".into());
        }
        version.iter().map(|(replica, seq)| Ok((self.replica_ix(replica)?, seq))).collect()
    }

    pub(crate) fn delta_ix(&mut self, doc: u64, delta: &Delta) -> Result<Frame, Fault> {
        let mut spans = Vec::with_capacity(delta.spans.len());
        for span in &delta.spans {
            spans.push((self.replica_ix(span.replica)?, span.after, span.len()));
        }
        let others = delta.others.iter().map(|id| self.replica_ix(*id)).collect::<Result<_, _>>()?;
        Ok(Frame::Delta { doc, spans, others, body: delta.body.clone() })
    }

    pub(crate) fn define_doc(&mut self, name: DocId, kind: Kind) -> Result<(), Fault> {
        if self.dicts.docs.len() >= MAX_DOC_DEFS {
            return Err("names too many documents".into());
        }
        self.dicts.docs.push((name, kind));
        Ok(())
    }

    pub(crate) fn define_replica(&mut self, id: ReplicaId) -> Result<(), Fault> {
        if self.dicts.replicas.len() >= MAX_REPLICA_DEFS {
            return Err("names too many replicas".into());
        }
        self.dicts.replicas.push(id);
        Ok(())
    }

    /// The document with the peer's index `ix`.
    pub(crate) fn doc_at(&self, ix: u64) -> Result<(DocId, Kind), Fault> {
        let entry = usize::try_from(ix).ok().and_then(|ix| self.dicts.docs.get(ix));
        entry.cloned().ok_or_else(|| "a document that was not defined".into())
    }

    /// The kind that the peer gave a document which is known only from the peer.
    pub(crate) fn kind_of(&self, doc: &DocId) -> Option<Kind> {
        self.docs.get(doc).and_then(|peered| peered.kind)
    }

    /// The replica with the peer's index `ix`.
    pub(crate) fn replica_at(&self, ix: u64) -> Result<ReplicaId, Fault> {
        let id = usize::try_from(ix).ok().and_then(|ix| self.dicts.replicas.get(ix));
        id.copied().ok_or_else(|| "a replica that was not defined".into())
    }

    pub(crate) fn version_at(&self, entries: &[Entry]) -> Result<VersionVector, Fault> {
        let mut version = Vec::with_capacity(entries.len());
        for (ix, seq) in entries {
            version.push((self.replica_at(*ix)?, *seq));
        }
        version.sort_unstable();
        Ok(version.into_iter().collect())
    }

    pub(crate) fn delta_at(
        &self,
        spans: &[(u64, u64, u64)],
        others: &[u64],
        body: Vec<u8>,
    ) -> Result<Delta, Fault> {
        let mut delta = Delta { body, ..Delta::default() };
        let r = crate::codec::Reader::new(&[], &[]);
        for (ix, after, len) in spans {
            let replica = self.replica_at(*ix)?;
            let span = crate::delta::span(&r, delta.spans.last(), replica, *after, *len);
            delta.spans.push(span.map_err(|e| e.to_string())?);
        }
        for ix in others {
            delta.others.push(self.replica_at(*ix)?);
        }
        delta.check_table(&r).map_err(|e| e.to_string())?;
        Ok(delta)
    }

    /// Adds a fragment; returns the delta after the last one.
    pub(crate) fn reassemble(
        &mut self,
        doc: u64,
        total: u64,
        offset: u64,
        bytes: &[u8],
    ) -> Result<Option<Delta>, Fault> {
        let (doc, kind) = self.doc_at(doc)?;
        let total = usize::try_from(total).ok().filter(|t| *t <= self.max_transfer());
        let total = total.ok_or("a difference over the maximum size")?;
        // The peer need not accept what it was offered.
        if offset == 0 && self.reassembly.as_ref().is_none_or(|part| part.offered) {
            self.reassembly = Some(Reassembly::new(doc.clone(), kind, total));
        }
        let Some(whole) = &mut self.reassembly else { return Err("a fragment without a beginning".into()) };
        if !whole.add(&doc, total, offset, bytes)? {
            return Ok(None);
        }
        let bytes = self.reassembly.take().map(|whole| whole.bytes).unwrap_or_default();
        Delta::from_bytes(&bytes).map(Some).map_err(|e| e.to_string())
    }

    /// Whether a transfer of the document is arriving.
    pub(crate) fn is_receiving(&self, doc: &DocId) -> bool {
        self.reassembly.as_ref().is_some_and(|part| part.doc == *doc && !part.offered)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doc::AnyDoc;
    use crate::sync::{Config, Input, Lane, LinkId, Node, Output};

    /// Regression test: an app that wanted a million documents cost its daemon half a kilobyte for each until it had
    /// all of them.
    #[test]
    fn of_what_the_peer_has_little_is_kept() {
        const DOCS: usize = 2_000;
        let (link, id) = (LinkId(1), ReplicaId::from_u128);
        let node = |n, role| Node::<AnyDoc>::new(Config::new(id(n), "", role), n as u64);
        let (mut daemon, mut app) = (node(1, Role::Daemon), node(2, Role::Client));
        daemon.names_at_once = 100;
        let name = |n: usize| -> DocId { format!("shelf/{n}").parse().unwrap() };
        let write = |daemon: &mut Node<AnyDoc>, n| {
            let put = |doc: &mut AnyDoc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("n", 1));
            daemon.edit(0, &name(n), Kind::DOC, put).unwrap();
        };
        (0..DOCS).for_each(|n| write(&mut daemon, n));
        daemon.handle(0, Input::LinkUp { link, dialed: false });
        app.handle(0, Input::LinkUp { link, dialed: true });
        let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
            let message = from.poll_transmit(0, link);
            message.map(|bytes| to.handle(0, Input::Frame { link, bytes })).is_some()
        };
        while carry(&mut daemon, &mut app) | carry(&mut app, &mut daemon) {}
        assert_eq!(app.written(), DOCS);
        let kept = |daemon: &Node<AnyDoc>| daemon.links.get(&link).map(|link| link.docs.len());
        assert!(kept(&daemon) <= Some(101), "{:?}", kept(&daemon));

        // A document at rest changes: the app has the change after one message.
        write(&mut daemon, 0);
        assert!(carry(&mut daemon, &mut app));
        assert_eq!(app.version(&name(0)), daemon.version(&name(0)));
        assert!(kept(&daemon) <= Some(101), "{:?}", kept(&daemon));
    }

    /// Regression test: the first documents used up everything stored on a peer's word, and the others were skipped
    /// whenever they were named.
    #[test]
    fn documents_of_many_writers_all_come() {
        let (lane, link, id) = (Lane { number: 0, of: 8 }, LinkId(1), ReplicaId::from_u128);
        let config = |n| Config { lane: Some(lane), ..Config::new(id(n), "", Role::Daemon) };
        let mut nodes = [1, 2].map(|n| Node::<AnyDoc>::new(config(n), n as u64));
        let spans: Vec<Span> = (100..300).map(|n| Span { replica: id(n), after: 0, to: 1 }).collect();
        let deleted = Delta { spans, ..Delta::default() }; // cheap to make with many writers
        let names = (0..).map(|n: u32| n.to_string().parse().unwrap());
        for doc in names.filter(|doc| lane.includes(doc)).take(2_500) {
            nodes[0].apply(0, &doc, Kind::DELETED, &deleted).unwrap();
        }
        nodes.iter_mut().for_each(|node| node.handle(0, Input::LinkUp { link, dialed: true }));
        let all_come = (0..600_000).step_by(1_000).any(|now| {
            let mut said = true;
            while std::mem::take(&mut said) {
                for from in [0, 1] {
                    while let Some(bytes) = nodes[from].poll_transmit(now, link) {
                        nodes[1 - from].handle(now, Input::Frame { link, bytes });
                        said = true;
                    }
                    while let Some(output) = nodes[from].poll_output() {
                        if let Output::Store { doc, .. } = output {
                            let version = nodes[from].version(&doc).unwrap().clone();
                            nodes[from].handle(now, Input::Durable { doc, version });
                        }
                    }
                }
            }
            nodes.iter_mut().for_each(|node| node.handle(now, Input::Wake));
            nodes[1].written() == nodes[0].written()
        });
        assert!(all_come, "{} came", nodes[1].written());
    }
}
