//! [`Node`]: documents and links, and what each link is owed.

pub(super) mod inquiry;
pub(super) mod inspect;
pub(super) mod receive;
pub(super) mod transmit;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::panic::resume_unwind;
use std::sync::Arc;

use crate::clock::id::{ReplicaId, Span};
use crate::clock::version::VersionVector;
use crate::codec::{Encode, Writer};
use crate::delta::{Applied, ApplyError, Delta};
use crate::sync::ack_query::Questions;
use crate::sync::anti_entropy::change_feed::Feed;
use crate::sync::anti_entropy::reconcile::Item;
use crate::sync::anti_entropy::scoped_index::Shared;
use crate::sync::anti_entropy::sketch::Sketch;
use crate::sync::broadcast::Broadcasts;
use crate::sync::docs::Docs;
use crate::sync::docs::cache::Spared;
use crate::sync::docs::clock_skew::Early;
use crate::sync::docs::offload::Lent;
use crate::sync::docs::slot::Held;
use crate::sync::gossip::plumtree::Parents;
use crate::sync::gossip::requests::Want;
use crate::sync::link::doc_index::Awaited;
use crate::sync::link::table::Links;
use crate::sync::link::transfer::Unfinished;
use crate::sync::presence::Presences;
use crate::sync::{
    Config, DOC_DEFS, DocId, Document, Input, Interest, Kind, LinkId, MAX_DOCS, MAX_INTERESTS, MAX_PATIENCE,
    MAX_TREES, MAX_TRIES, MAX_WRITERS, Millis, OpenError, Output, Role, Traffic,
};

/// One peer of the graph, without I/O: its documents and links, and what each link is owed.
///
/// Drive it with [`handle`](Self::handle) and the editing methods. After each call, drain
/// [`poll_output`](Self::poll_output) until it returns `None`. Once a link is [`Output::Ready`], call
/// [`poll_transmit`](Self::poll_transmit) whenever its socket can take a message, until it returns `None`. When
/// [`next_deadline`](Self::next_deadline) has come, call `handle` with [`Input::Wake`].
///
/// ```
/// use crdt::doc::AnyDoc;
/// use crdt::sync::{Config, DocId, Input, Kind, LinkId, Node, Role};
/// use crdt::{ReplicaId, Replicated};
///
/// let node = |n| Node::new(Config::new(ReplicaId::from_u128(n), "a peer", Role::Daemon), n as u64);
/// let (mut a, mut b): (Node<AnyDoc>, Node<AnyDoc>) = (node(1), node(2));
/// let note: DocId = "notes/a".parse()?;
/// a.edit(0, &note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("title", "hello")))?;
///
/// // A connection, as a shell reports it; then each message of one node goes to the other.
/// let link = LinkId(1);
/// a.handle(0, Input::LinkUp { link, dialed: true });
/// b.handle(0, Input::LinkUp { link, dialed: false });
/// let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
///     let message = from.poll_transmit(0, link);
///     message.map(|bytes| to.handle(0, Input::Frame { link, bytes })).is_some()
/// };
/// while carry(&mut a, &mut b) | carry(&mut b, &mut a) {}
///
/// let doc = b.doc(&note).and_then(AnyDoc::as_doc).unwrap();
/// assert_eq!(doc.get("/title"), Some("hello".into()));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct Node<D> {
    pub(crate) config: Config,
    pub(crate) rng: u64,
    pub(crate) docs: Docs<D>,
    pub(crate) links: Links,
    /// How many documents get indices on a link before they start again from 0.
    pub(crate) names_at_once: usize,
    /// Links with received content of a document that no Ack has covered yet.
    pub(crate) unacked: Awaited,
    /// For a client: documents with own events that were sent, and that no daemon has reported safe yet.
    pub(crate) unconfirmed: BTreeSet<DocId>,
    /// Links on which the peer has reported its version of a document, and `Output::Synced` is still to be given.
    pub(crate) unsynced: Awaited,
    pub(crate) outputs: VecDeque<Output>,
    /// The links and documents for which `Output::Acked` is still to be given: once for several Acks, because
    /// versions may be large.
    pub(crate) acked: BTreeSet<(LinkId, DocId)>,
    /// Whether there may be ready links that were not reported yet.
    pub(crate) stirred: bool,
    /// For each author, the link that brings its events first.
    pub(crate) parents: Parents,
    /// Authors whose events were late, and the links that were asked for them.
    pub(crate) asked: BTreeMap<ReplicaId, LinkId>,
    /// The current wait for announced content before it is requested.
    pub(crate) patience: Millis,
    /// How many times an author was pruned: this orders links by when they last brought its events.
    pub(crate) prunes: u64,
    pub(crate) presences: Presences,
    pub(crate) broadcasts: Broadcasts,
    pub(crate) questions: Questions,
    /// What is held back until its time has come.
    pub(crate) early: Early,
    /// The document for which all links but one are marked as owed what is new; `None` once that may have changed.
    pub(crate) marked: Option<(DocId, Option<LinkId>)>,
    /// The total for all documents.
    pub(crate) pending_bytes: usize,
    /// Documents to be worked on elsewhere; how many are lent or ready to be lent; and those that follow.
    pub(crate) aside: VecDeque<Lent<D>>,
    pub(crate) out: usize,
    pub(crate) later: VecDeque<Lent<D>>,
    /// The number of loans so far.
    pub(crate) loans: u64,
    /// Large differences that arrived in part over links that broke.
    pub(crate) unfinished: Unfinished,
    pub(crate) past: [Traffic; 2],
    /// Indexes of the documents that some peers want.
    pub(crate) shared: Shared,
    /// Documents in memory, in the order in which they are considered for parking.
    pub(crate) ring: VecDeque<DocId>,
    /// Their approximate size in bytes.
    pub(crate) memory: usize,
    /// One of them that does not count for now.
    pub(crate) spared: Option<Spared>,
    /// Documents that could not be read back from disk: they can only be received from others, not written here.
    pub(crate) lost: BTreeSet<DocId>,
    /// For a client: the latest deleted documents, as they were.
    pub(crate) deleted: VecDeque<(DocId, D)>,
    /// A sketch of the same documents, for peers of the fleet.
    pub(crate) sketch: Option<Sketch>,
    /// The same documents in the order in which they changed.
    pub(crate) feed: Feed,
    /// For each peer and start, the moment up to which all of its changes are here.
    pub(crate) cursors: BTreeMap<ReplicaId, u64>,
    #[cfg(feature = "testkit")]
    pub(crate) planted: Option<crate::sync::model_check::Planted>,
}

impl<D: Document> Node<D> {
    /// A peer without documents or links. `seed` only spreads its timers; equal seeds and inputs give equal outputs.
    pub fn new(config: Config, seed: u64) -> Self {
        Node {
            patience: config.want_delay,
            sketch: config.fleet.map(Sketch::new),
            feed: Feed::default(),
            cursors: BTreeMap::new(),
            config,
            rng: seed,
            docs: Docs::default(),
            links: Links::default(),
            names_at_once: DOC_DEFS,
            unacked: Awaited::default(),
            unconfirmed: BTreeSet::new(),
            unsynced: Awaited::default(),
            outputs: VecDeque::new(),
            acked: BTreeSet::new(),
            stirred: false,
            parents: Parents::default(),
            asked: BTreeMap::new(),
            prunes: 0,
            presences: Presences::default(),
            broadcasts: Broadcasts::default(),
            questions: Questions::default(),
            early: Early::default(),
            marked: None,
            pending_bytes: 0,
            aside: VecDeque::new(),
            out: 0,
            later: VecDeque::new(),
            loans: 0,
            unfinished: Unfinished::default(),
            past: [Traffic::default(); 2],
            shared: Shared::default(),
            ring: VecDeque::new(),
            memory: 0,
            spared: None,
            lost: BTreeSet::new(),
            deleted: VecDeque::new(),
            #[cfg(feature = "testkit")]
            planted: None,
        }
    }

    /// Inserts a document, replacing its old state.
    pub(crate) fn hold(&mut self, id: DocId, held: Held<D>) -> Option<Held<D>> {
        self.unlist(&id);
        let lives = held.doc().is_some();
        self.memory += held.memory();
        let old = self.docs.insert(id.clone(), held);
        let lived = old.as_ref().is_some_and(|old| old.doc().is_some());
        self.memory -= old.as_ref().map_or(0, Held::memory);
        self.list(&id);
        if lives && !lived {
            self.ring.push_back(id);
        }
        old
    }

    /// Forgets a document that was created for content from a peer which came to nothing.
    pub(crate) fn drop_nothing(&mut self, id: &DocId) {
        if self.docs.get(id).is_some_and(Held::is_nothing) {
            self.let_go(id);
            if self.ring.back() == Some(id) {
                self.ring.pop_back();
            }
        }
    }

    /// Forgets a document.
    pub(crate) fn let_go(&mut self, id: &DocId) -> Option<Held<D>> {
        self.unlist(id);
        let held = self.docs.remove(id)?;
        self.memory -= held.memory();
        Some(held)
    }

    /// The index item of a document that has any content.
    pub(crate) fn item(&self, id: &DocId) -> Option<Item> {
        self.docs.get(id)?.item(id)
    }

    /// Removes a document from the index.
    pub(crate) fn unlist(&mut self, id: &DocId) {
        self.docs.take_in(id);
        let Some(item) = self.item(id).filter(|item| self.docs.index.take(*item)) else { return };
        self.share(id, Some(item), None);
        if let Some(sketch) = &mut self.sketch {
            sketch.remove(item);
        }
    }

    /// Adds a document to the index, in its current state.
    fn list(&mut self, id: &DocId) {
        let Some(item) = self.item(id) else { return };
        let old = self.docs.index.replace(item);
        self.share(id, old, Some(item));
        if let Some(sketch) = &mut self.sketch {
            old.into_iter().for_each(|old| sketch.remove(old));
            sketch.add(item);
        }
    }

    /// A document in memory, for changes that write no events, such as taking its patches. To write, use
    /// [`edit`](Self::edit): events written here would be neither stored nor sent.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.open(&note, Kind::DOC)?;
    /// node.doc_mut(&note).unwrap().as_doc_mut().unwrap().record_patches();
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn doc_mut(&mut self, id: &DocId) -> Option<&mut D> {
        Some(&mut self.docs.get_mut(id)?.work()?.doc)
    }

    /// Opens a document, and creates it if it does not exist.
    ///
    /// # Errors
    /// See [`OpenError`].
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// assert!(node.open(&note, Kind::DOC)?.version().is_empty());
    /// assert!(node.open(&note, Kind(9)).is_err()); // it has another kind
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn open(&mut self, id: &DocId, kind: Kind) -> Result<&D, OpenError> {
        self.want(id, kind)?;
        self.stirred = true;
        self.doc(id).ok_or(OpenError::Parked)
    }

    /// A document that is wanted here: it stays even if it is empty, and peers are told about it.
    fn want(&mut self, id: &DocId, kind: Kind) -> Result<&mut Held<D>, OpenError> {
        if !self.docs.contains_key(id) {
            self.held(id, kind)?;
            for link in self.links.wanting(id) {
                self.links.get_mut(&link).into_iter().for_each(|link| link.owed.lacks(id));
            }
        }
        let held = self.held(id, kind)?;
        if let Some(live) = held.live() {
            live.wanted = true;
        }
        Ok(held)
    }

    /// A document, created if it is not here.
    pub(crate) fn held(&mut self, id: &DocId, kind: Kind) -> Result<&mut Held<D>, OpenError> {
        if !self.docs.contains_key(id) {
            if !self.config.carries(id) {
                return Err(OpenError::NotCarried);
            } else if self.docs.len() >= MAX_DOCS {
                return Err(OpenError::TooMany);
            }
            // The nil id never writes.
            let author = if self.lost.contains(id) { ReplicaId::MIN } else { self.config.id };
            let doc = D::create(kind, author).ok_or(OpenError::UnknownKind(kind))?;
            self.hold(id.clone(), Held::new(doc, 0));
        }
        let held = self.docs.get_mut(id).ok_or(OpenError::TooMany)?;
        match held.kind() {
            found if found == kind => Ok(held),
            Kind::DELETED => Err(OpenError::Deleted),
            found => Err(OpenError::OtherKind(found)),
        }
    }

    /// Changes a document, creating it if it does not exist. The new events are stored and sent, even if `f` panics
    /// after writing them.
    ///
    /// # Errors
    /// See [`OpenError`]; `f` is then not called.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.edit(1_000, &note, Kind::DOC, |doc| {
    ///     doc.as_doc_mut().unwrap().transact(1_000, |tx| tx.put("title", "hello"))
    /// })?;
    /// assert!(matches!(node.poll_output(), Some(Output::Store { .. }))); // to be stored
    /// assert!(matches!(node.poll_output(), Some(Output::Changed { .. })));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn edit<R>(
        &mut self,
        now: Millis,
        id: &DocId,
        kind: Kind,
        f: impl FnOnce(&mut D) -> R,
    ) -> Result<R, OpenError> {
        if self.lost.contains(id) {
            return Err(OpenError::Lost);
        }
        let author = self.config.id;
        let live = self.want(id, kind)?.work().ok_or(OpenError::Parked)?;
        if live.doc.version().get(author) == 0 && live.doc.version().len() >= MAX_WRITERS {
            return Err(OpenError::TooManyWriters);
        }
        let (result, news) = live.edit(f);
        if let Some((delta, novel)) = news {
            self.changed(now, id, delta, novel, None);
        }
        self.park_idle(now);
        self.stirred = true;
        Ok(result.unwrap_or_else(|panic| resume_unwind(panic)))
    }

    /// Applies a delta from outside any link: an import, or one that an app made itself.
    ///
    /// # Errors
    /// See [`ApplyError`]; the document is then unchanged. If it cannot be opened, the error is `Refused`.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// let mut imported = Doc::new(ReplicaId::from_u128(9));
    /// imported.transact(0, |tx| tx.put("x", 1));
    /// let delta = imported.delta_since(&VersionVector::new());
    /// node.apply(0, &note, Kind::DOC, &delta)?;
    /// assert_eq!(node.version(&note), Some(imported.version()));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn apply(
        &mut self,
        now: Millis,
        id: &DocId,
        kind: Kind,
        delta: &Delta,
    ) -> Result<Applied, ApplyError> {
        let held = self.want(id, kind).map_err(|error| match error {
            OpenError::NotCarried => {
                ApplyError::Refused("this daemon does not carry documents with that name")
            }
            _ => ApplyError::Refused("the document cannot be opened"),
        })?;
        if held.doc().is_none() {
            return Err(ApplyError::Refused("the document is not in memory"));
        }
        let applied = self.take_delta(now, id, delta, None);
        self.stirred = true;
        applied
    }

    /// Applies a delta and tells everybody who needs to know. If the document is parked, it is requested, and the
    /// delta waits for it as for missing predecessors.
    pub(crate) fn take_delta(
        &mut self,
        now: Millis,
        id: &DocId,
        delta: &Delta,
        from: Option<LinkId>,
    ) -> Result<Applied, ApplyError> {
        let known = self.version(id).is_none_or(|version| delta.is_known_to(version));
        if !known && !self.ensure(id) {
            return Err(ApplyError::Missing);
        }
        // An app answers for what it brings itself.
        let latest = if from.is_some() { self.early.latest(now, self.config.max_drift) } else { u64::MAX };
        if let Some(doc) = self.doc(id).filter(|_| self.verifies(from)) {
            doc.verify(delta)?;
        }
        let live = self.docs.get_mut(id).and_then(Held::work);
        let (applied, news) = live.map_or_else(|| Ok(Default::default()), |live| live.take(delta, latest))?;
        Ok(self.took(now, id, delta, applied, news, from))
    }

    /// A delta was applied: records where it came from, and tells everybody who needs to know what was new in it.
    pub(crate) fn took(
        &mut self,
        now: Millis,
        id: &DocId,
        delta: &Delta,
        applied: Applied,
        news: Option<Arc<Delta>>,
        from: Option<LinkId>,
    ) -> Applied {
        match from {
            Some(link) => {
                self.follow_atomic(link, id, &applied.novel);
                self.note_source(now, link, &delta.spans, &applied);
            }
            None => self.note_local(now, &applied.novel),
        }
        if let Some(news) = news {
            self.changed(now, id, news, applied.novel.clone(), from);
        }
        applied
    }

    /// Updates the index after these events were added to a document.
    fn relist(&mut self, id: &DocId, novel: &[Span]) {
        let Some(held) = self.docs.get_mut(id) else { return };
        novel.iter().for_each(|span| held.hash.advance(span));
        self.list(id);
        self.feed.note(id);
    }

    /// New events have arrived: store them, report them, mark every link that may want them, and retry what waited
    /// for them.
    pub(crate) fn changed(
        &mut self,
        now: Millis,
        id: &DocId,
        delta: Arc<Delta>,
        novel: Vec<Span>,
        from: Option<LinkId>,
    ) {
        self.relist(id, &novel);
        if self.early.holds_any_of(id, &novel) {
            self.release(now, id); // it arrived another way
        }
        let Some(held) = self.docs.get_mut(id) else { return };
        let (kind, before) = (held.kind(), held.memory());
        let Some(live) = held.work() else { return };
        live.note(now, from, &novel, &delta);
        live.grow(live.doc.weight(&delta));
        let waiting = std::mem::take(&mut live.pending);
        self.pending_bytes -= waiting.bytes;
        self.memory = (self.memory - before).saturating_add(held.memory());
        self.outputs.push_back(Output::Store { doc: id.clone(), kind, delta });
        self.feed.look_at.get_or_insert(now.saturating_add(self.config.have_interval.saturating_mul(4)));
        self.mark(id, &novel, from);
        self.outputs.push_back(Output::Changed { doc: id.clone(), novel, from });
        for (link, delta) in waiting.deltas {
            self.retry(now, id, link, delta);
        }
        self.note_progress(id);
        self.answer_about(id);
    }

    /// Adds to what this peer wants to receive, and tells its links. Returns `false` if that exceeds the limit of a
    /// thousand names and prefixes; then some of it is left out.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// let config = Config { interest: Interest::default(), ..Config::new(ReplicaId::from_u128(2), "app", Role::Client) };
    /// let mut app: Node<AnyDoc> = Node::new(config, 2);
    /// app.subscribe(Interest::one(note.clone()));
    /// assert!(app.config().interest.includes(&note));
    /// # let _ = node.next_deadline();
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn subscribe(&mut self, interest: Interest) -> bool {
        let before = self.config.interest.clone();
        let mine = &mut self.config.interest;
        let mut all = true;
        for prefix in interest.prefixes {
            let fits = mine.prefixes.len() + mine.names.len() < MAX_INTERESTS;
            if !mine.prefixes.contains(&prefix) && fits {
                mine.prefixes.push(prefix);
            } else {
                all &= fits || mine.prefixes.contains(&prefix);
            }
        }
        for name in interest.names {
            let fits = mine.prefixes.len() + mine.names.len() < MAX_INTERESTS;
            if !mine.names.contains(&name) && fits {
                mine.names.push(name);
            } else {
                all &= fits || mine.includes(&name);
            }
        }
        self.shared.clear();
        self.cursors.clear(); // they apply to what was wanted until now
        let held: Vec<DocId> = self.docs.within(&self.config.interest).into_keys().cloned().collect();
        for link in self.links.values_mut() {
            link.tell_interest = true;
            link.wants_else(&self.config.interest, before.meet(&link.peer_interest));
            for id in &held {
                if link.docs.get(id).is_none_or(|peered| !peered.told) {
                    link.have.insert(id.clone());
                }
            }
        }
        self.stirred = true;
        all
    }

    /// Handles what happened at `now`. Drain [`poll_output`](Self::poll_output) afterwards.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// let link = LinkId(1);
    /// node.handle(0, Input::LinkUp { link, dialed: true });
    /// assert!(node.poll_transmit(0, link).is_some()); // its greeting
    /// node.handle(0, Input::Frame { link, bytes: b"GET / HTTP/1.1".to_vec() });
    /// let outputs = std::iter::from_fn(|| node.poll_output());
    /// assert!(outputs.into_iter().any(|output| matches!(output, Output::Close { .. }))); // not a valid peer
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn handle(&mut self, now: Millis, input: Input) {
        self.marked = None;
        match input {
            Input::LinkUp { link, dialed } => {
                self.links.insert(link);
                self.links.get_mut(&link).into_iter().for_each(|link| link.dialed = dialed);
            }
            Input::LinkDown { link } => self.link_down(now, link),
            Input::Frame { link, bytes } => self.take_message(now, link, &bytes),
            Input::Durable { doc, version } => self.take_durable(&doc, &version),
            Input::Wake => self.wake(now),
        }
        self.park_idle(now);
        self.stirred = true;
    }

    fn take_durable(&mut self, id: &DocId, version: &VersionVector) {
        let Some(held) = self.docs.get_mut(id) else { return };
        held.is_durable(version);
        for of in self.unacked.of(id) {
            let Some(link) = self.links.get_mut(&of) else { continue };
            link.ack.insert(id.clone());
            if link.docs.get(id).is_none_or(|peered| held.durable().covers(&peered.theirs)) {
                self.unacked.remove(id, of);
            }
        }
        self.answer_about(id);
    }

    /// The next output for the shell.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, DocId, Document, Input, Interest, Kind, LinkId, Node, Output, Role};
    /// # use crdt::{Doc, ReplicaId, Replicated, VersionVector};
    /// # let note: DocId = "notes/a".parse()?;
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.handle(0, Input::LinkUp { link: LinkId(1), dialed: true });
    /// while let Some(output) = node.poll_output() {
    ///     assert!(matches!(output, Output::Ready { link: LinkId(1) }));
    /// }
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn poll_output(&mut self) -> Option<Output> {
        while self.outputs.is_empty()
            && let Some((link, doc)) = self.acked.pop_first()
        {
            if let Some(version) = self.peer_durable(link, &doc).cloned() {
                return Some(Output::Acked { link, doc, version });
            }
        }
        // Once for everything that happened since, not each time.
        if self.outputs.is_empty() && std::mem::take(&mut self.stirred) {
            self.outputs.extend(self.links.settle().into_iter().map(|link| Output::Ready { link }));
        }
        self.outputs.pop_front()
    }

    /// Closes a link because of something received or to be sent on it.
    pub(crate) fn close(&mut self, now: Millis, id: LinkId, reason: String) {
        self.outputs.push_back(Output::Close { link: id, reason });
        self.link_down(now, id);
        self.stirred = true;
    }

    fn link_down(&mut self, now: Millis, id: LinkId) {
        let interest = self.links.set_interest(id, Interest::default());
        let Some(link) = self.links.remove(&id) else { return };
        self.wants_no_more(&interest);
        self.drop_pending(id, link.docs.keys());
        self.unacked.forget(id, link.docs.keys());
        self.unsynced.forget(id, link.docs.keys());
        self.end_questions_of(now, id);
        let Some(peer) = link.peer else { return };
        self.unfinished.broke(now, peer.id, link.bulk, link.reassembly);
        self.past[slot(peer.role)] += link.traffic;
        for replica in self.parents.over(id) {
            self.parents.remove(&replica);
            self.graft_next(now, replica);
        }
        // It may have connected again already.
        if peer.role == Role::Client && self.links.to(peer.id).next().is_none() {
            self.end_presence_of(now, peer.id);
        }
    }

    fn wake(&mut self, now: Millis) {
        self.release_due(now);
        self.look_further(now);
        self.unfinished.expire(now);
        for id in self.links.due(now) {
            let next_digest = now.saturating_add(self.jitter(self.config.anti_entropy_interval));
            let Some(link) = self.links.get_mut(&id) else { continue };
            if link.have_at.is_some_and(|at| at <= now) {
                link.have_at = None;
                let lazy = std::mem::take(&mut link.lazy);
                link.have.extend(lazy);
            }
            if link.name_at.is_some_and(|at| at <= now) {
                link.waited_for_names(now.saturating_add(self.config.have_interval.saturating_mul(4)));
            }
            if link.presence_at <= now {
                link.presence.append(&mut link.presence_later);
            }
            if link.digest_at.is_some_and(|at| at <= now) && link.is_naming() {
                link.digest_at = Some(now.saturating_add(self.config.have_interval.max(1)));
            } else if link.digest_at.is_some_and(|at| at <= now) {
                link.digest_at = Some(next_digest);
                link.tell_digest = true;
                self.look_for_safe(now, id);
            }
            self.fire_wants(now, id);
        }
        self.look_how_far(now);
        self.renew_questions(now);
        for doc in self.presences.due(now) {
            self.renew_presence(now, &doc);
        }
        for (doc, from) in self.presences.expire(now) {
            self.outputs.push_back(Output::Presence { doc, from, value: None });
        }
    }

    /// Requests what was announced on this link and has not arrived in time.
    fn fire_wants(&mut self, now: Millis, id: LinkId) {
        let due = self.links.get(&id).map(|link| link.wants.due(now)).unwrap_or_default();
        if due.is_empty() {
            return;
        }
        let again = now.saturating_add(self.patience.max(1));
        let longest = self.config.want_delay.saturating_mul(MAX_PATIENCE);
        let others = self.links.iter().filter(|(other, link)| *other != id && !link.wants.is_empty());
        let others: Vec<LinkId> = others.map(|(other, _)| other).collect();
        for doc in due {
            for other in &others {
                let other = self.links.get_mut(other).filter(|link| link.wants.contains(&doc));
                other.into_iter().for_each(|link| link.wants.put_off(&doc, again, longest)); // one source at a time
            }
            self.fire_want(now, id, &doc);
        }
    }

    fn fire_want(&mut self, now: Millis, id: LinkId, doc: &DocId) {
        let empty = VersionVector::new();
        let held = self.docs.get(doc);
        let version = held.map_or(&empty, Held::version);
        let Some(link) = self.links.get_mut(&id) else { return };
        let (Some(peered), Some(want)) = (link.docs.get(doc), link.wants.remove(doc)) else { return };
        let mut missing: Vec<Span> = peered.theirs.since(version).collect();
        if self.early.holds(doc) {
            let waits = |span: &Span| held.is_some_and(|held| held.has_pending(span));
            missing.retain(|span| !self.early.holds_of(doc, span.replica) && !waits(span));
        }
        if missing.is_empty() {
            return;
        }
        // If something of a document has just arrived, the missing part is on its way, only late. This has a limit: a
        // peer that brings an author's other documents may be cut off from this one by daemons that do not carry it.
        let longest = self.config.want_delay.saturating_mul(MAX_PATIENCE);
        let flows = |replica| {
            self.parents.get(&replica).is_some_and(|parent| now < parent.at.saturating_add(self.patience))
        };
        let is_overdue = |span: &Span| now >= want.since.saturating_add(longest) || !flows(span.replica);
        // A difference that is delivered atomically is requested as a whole.
        let atomic = held.map(Held::kind).or(peered.kind).is_some_and(D::needs_atomic_delivery);
        if !atomic || !missing.iter().any(is_overdue) {
            missing.retain(is_overdue);
        }
        let stuck = missing.iter().any(|span| version.get(span.replica) < want.claim.get(span.replica));
        let claim = peered.theirs.clone();
        let tries = if stuck { want.tries.saturating_add(1).min(MAX_TRIES) } else { 0 };
        let delay = self.patience.max(1).saturating_mul(1 << tries);
        let since = if version.covers(&want.claim) { now } else { want.since };
        link.wants.set(doc, Want { at: now.saturating_add(delay), since, tries, claim });
        if !stuck {
            return;
        }
        // What arrived may be waiting for the document.
        if link.is_receiving(doc) || held.is_some_and(Held::is_coming) {
            return;
        }
        link.want.insert(doc.clone(), missing.iter().map(|span| span.replica).collect());
        for span in &missing {
            link.pruned_by_us.remove(&span.replica);
            link.prune.remove(&span.replica);
            link.graft.remove(&span.replica);
        }
        for span in missing {
            self.comes_from(now, span.replica, Some(id));
            if self.asked.len() < MAX_TREES {
                self.asked.insert(span.replica, id);
            }
        }
    }

    /// A random time around `interval`, so that peers do not act in step.
    pub(crate) fn jitter(&mut self, interval: Millis) -> Millis {
        self.rng = self.rng.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.rng;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^= z >> 31;
        (interval - interval / 4).saturating_add(z % (interval / 2 + 1)).max(1)
    }

    /// A hash over names and versions of all documents with content that both sides want.
    pub(crate) fn digest(&mut self, id: LinkId) -> [u8; 16] {
        let mut digest = [0; 16];
        let Some(link) = self.links.get(&id) else { return digest };
        // For a part, it includes which part: what the other side wants may have changed since it spoke.
        let part = link.meeting.says_of_what && !self.shares_all(link);
        let part = part.then(|| link.accepted_names(self.config.interest.meet(&link.peer_interest)));
        let part = part.map_or(0, |both| both.fingerprint());
        digest[8..].copy_from_slice(&part.to_be_bytes());
        let hidden = self.hidden_items(link);
        if let Some(index) = self.compared_on(id) {
            digest[..8].copy_from_slice(&index.fingerprint_without(&hidden).to_be_bytes());
            return digest;
        }
        let Some(link) = self.links.get(&id) else { return digest };
        let mut hashes = [0xcbf2_9ce4_8422_2325u64, 0x6c62_272e_07bb_0142 ^ part];
        for id in self.mutual(link) {
            let Some(held) = self.docs.get(&id).filter(|held| !held.version().is_empty()) else {
                continue;
            };
            let mut w = Writer::new();
            w.str(id.as_str());
            w.u8(held.kind().0);
            held.version().encode(&mut w);
            held.version().iter().for_each(|(replica, _)| w.raw(replica.as_bytes()));
            for byte in w.into_body() {
                hashes[0] = (hashes[0] ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
                hashes[1] = (hashes[1].rotate_left(5) ^ u64::from(byte)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            }
        }
        let [low, high] = hashes.map(u64::to_be_bytes);
        digest[..8].copy_from_slice(&low);
        digest[8..].copy_from_slice(&high);
        digest
    }
}

pub(crate) fn slot(role: Role) -> usize {
    usize::from(role == Role::Client)
}
