//! [`Node`]: one peer of the network, and its entry points for edits, inputs and outputs.
//!
//! The node holds one part per protocol feature. The handlers of a feature are in that feature's file.

mod aliases;
mod inquiry;
mod inspect;
mod jitter;
pub(super) mod progress;
mod receive;
mod transmit;

use std::collections::VecDeque;
use std::panic::resume_unwind;

use crdt_core::{Applied, ApplyError, Delta, Span};

use crate::ack_query::AckQueries;
use crate::acks::Acks;
use crate::anti_entropy::AntiEntropy;
use crate::authors::AuthorChecks;
use crate::broadcast::Broadcasts;
use crate::docs::Docs;
use crate::docs::cache::DocCache;
use crate::docs::clock_skew::ClockSkew;
use crate::docs::offload::Offload;
use crate::docs::pending::PendingBudget;
use crate::docs::slot::DocSlot;
use crate::docs::tombstone::RecentlyDeleted;
use crate::gossip::plumtree::Plumtree;
use crate::link::doc_index::DocLinks;
use crate::link::resume::Unfinished;
use crate::link::table::Links;
use crate::link::wire::DEFAULT_DOC_INDICES;
use crate::node::jitter::Jitter;
use crate::presence::Presences;
use crate::traffic::TrafficByRole;
use crate::{
    Config, DocId, Document, Input, Interest, Kind, LinkId, MAX_INTERESTS, MAX_LOCAL_WRITERS, Millis,
    OpenError, Output, Role, withholding,
};

/// One peer of the network, without I/O: its documents, its links, and the protocol state of each.
///
/// Drive it with [`handle`](Self::handle) and the editing methods. After each call, drain
/// [`poll_output`](Self::poll_output) until it returns `None`. Once a link is [`Output::Ready`], call
/// [`poll_transmit`](Self::poll_transmit) whenever its socket can take a message, until it returns `None`.
/// When [`next_deadline`](Self::next_deadline) has come, call `handle` with [`Input::Wake`].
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
    pub(super) config: Config,
    /// The id under which local edits are made.
    pub(super) author: crdt_core::ReplicaId,
    pub(super) rng: Jitter,
    pub(super) outputs: VecDeque<Output>,

    // Documents.
    pub(super) docs: Docs<D>,
    pub(super) cache: DocCache,
    pub(super) pending: PendingBudget,
    pub(super) offload: Offload<D>,
    pub(super) deleted: RecentlyDeleted<D>,
    pub(super) clock_skew: ClockSkew,

    // Links, and the protocol state that outlives or spans them.
    pub(super) links: Links,
    pub(super) plumtree: Plumtree,
    pub(super) anti_entropy: AntiEntropy,
    pub(super) unfinished: Unfinished,
    pub(super) acks: Acks,
    pub(super) queries: AckQueries,
    pub(super) presences: Presences,
    pub(super) broadcasts: Broadcasts,
    pub(super) author_checks: AuthorChecks,
    pub(super) withheld: withholding::Unreported,
    /// Whether peers with the role of a client may only read.
    pub(super) refuses_client_writes: bool,
    /// The links on which `Output::Synced` is still to be reported for a document.
    pub(super) unsynced: DocLinks,

    /// Whether links may have become ready since that was last checked.
    links_dirty: bool,
    /// A document that is known to be dirty on all links but the one that it came from.
    already_dirty: Option<(DocId, Option<LinkId>)>,
    /// The number of documents at which a link's dictionary is reset and its state is compacted.
    max_doc_indices: usize,
    closed_traffic: TrafficByRole,
    #[cfg(feature = "testkit")]
    pub(super) injected_bug: Option<crate::InjectedBug>,
}

impl<D: Document> Node<D> {
    /// A peer without documents or links. `seed` only spreads its timers; equal seeds and inputs give equal
    /// outputs.
    pub fn new(config: Config, seed: u64) -> Self {
        Node {
            author: config.id,
            rng: Jitter::new(seed),
            outputs: VecDeque::new(),
            docs: Docs::default(),
            cache: DocCache::default(),
            pending: PendingBudget::default(),
            offload: Offload::default(),
            deleted: RecentlyDeleted::default(),
            clock_skew: ClockSkew::default(),
            links: Links::default(),
            plumtree: Plumtree::new(config.want_delay),
            anti_entropy: AntiEntropy::new(config.fleet),
            unfinished: Unfinished::default(),
            acks: Acks::default(),
            queries: AckQueries::default(),
            presences: Presences::default(),
            broadcasts: Broadcasts::default(),
            author_checks: AuthorChecks::default(),
            withheld: VecDeque::new(),
            refuses_client_writes: false,
            unsynced: DocLinks::default(),
            links_dirty: false,
            already_dirty: None,
            max_doc_indices: DEFAULT_DOC_INDICES,
            closed_traffic: TrafficByRole::default(),
            #[cfg(feature = "testkit")]
            injected_bug: None,
            config,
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
        Some(&mut self.docs.get_mut(id)?.touch()?.doc)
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
        self.open_slot(id, kind)?;
        self.mark_links_dirty();
        self.doc(id).ok_or(OpenError::Parked)
    }

    /// Opens a document for the app. It stays even while it is empty, and peers are told about it.
    fn open_slot(&mut self, id: &DocId, kind: Kind) -> Result<&mut DocSlot<D>, OpenError> {
        if !self.docs.contains_key(id) {
            self.slot_or_create(id, kind)?;
            for link in self.links.wanting(id) {
                if let Some(link) = self.links.get_mut(&link) {
                    link.queue.push_backlog(id);
                }
            }
        }
        let slot = self.slot_or_create(id, kind)?;
        slot.mark_opened();
        Ok(slot)
    }

    /// Changes a document, creating it if it does not exist. The new events are stored and sent, even if `f`
    /// panics after writing them.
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
        if self.cache.is_lost(id) {
            return Err(OpenError::Lost);
        }
        let author = self.author;
        let resident = self.open_slot(id, kind)?.touch().ok_or(OpenError::Parked)?;
        if resident.doc.version().get(author) == 0 && resident.doc.version().len() >= MAX_LOCAL_WRITERS {
            return Err(OpenError::TooManyWriters);
        }
        let (result, change) = resident.edit(f);
        if let Some((delta, new_spans)) = change {
            self.publish_change(now, id, delta, new_spans, None);
        }
        self.evict_idle(now);
        self.mark_links_dirty();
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
        let slot = self.open_slot(id, kind).map_err(|error| match error {
            OpenError::NotCarried => {
                ApplyError::Refused("this daemon does not carry documents with that name")
            }
            _ => ApplyError::Refused("the document cannot be opened"),
        })?;
        if slot.doc().is_none() {
            return Err(ApplyError::Refused("the document is not in memory"));
        }
        let applied = self.apply_delta(now, id, delta, None);
        self.mark_links_dirty();
        applied
    }

    /// Marks a document as dirty on all links that want it, except the one that it came from. In a burst of
    /// edits, only the first does any work.
    pub(super) fn mark_dirty(&mut self, id: &DocId, new_spans: &[Span], from: Option<LinkId>) {
        if self.already_dirty.as_ref().is_some_and(|(doc, source)| doc == id && *source == from) {
            return;
        }
        let Some(slot) = self.docs.get(id) else { return };
        for link_id in self.links.wanting(id).into_iter().filter(|link| Some(*link) != from) {
            let Some(link) = self.links.get_mut(&link_id) else { continue };
            if link.infer_version(&self.config.interest, id, slot.version(), new_spans) {
                self.unsynced.insert(id, link_id);
            }
            link.queue.push_live(id);
        }
        self.already_dirty = Some((id.clone(), from));
    }

    /// Makes [`poll_output`](Self::poll_output) look for links that have become ready. Every public method
    /// that may give a link work calls this.
    pub(super) fn mark_links_dirty(&mut self) {
        self.links_dirty = true;
    }

    /// Adds to what this peer wants to receive, and tells its links. Returns `false` if that exceeds the
    /// limit of a thousand names and prefixes; then some of it is left out.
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
        self.anti_entropy.handle_interest_change();
        let ours = &self.config.interest;
        let docs = self.docs.within(ours);
        for link in self.links.values_mut() {
            link.scope.queue_interest();
            let theirs = link.scope.interest();
            link.docs.handle_interest_change(&before.meet(theirs), &ours.meet(theirs));
            for doc in docs.keys() {
                if link.docs.get(doc).is_none_or(|state| !state.is_have_sent()) {
                    link.announcements.push(doc);
                }
            }
        }
        self.mark_links_dirty();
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
        self.already_dirty = None;
        match input {
            Input::LinkUp { link, dialed } => self.links.insert(link, dialed),
            Input::LinkDown { link } => self.handle_link_down(now, link),
            Input::Frame { link, bytes } => self.handle_message(now, link, &bytes),
            Input::Durable { doc, version } => self.handle_durable(&doc, &version),
            Input::Wake => self.handle_timeout(now),
        }
        self.evict_idle(now);
        self.mark_links_dirty();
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
            && let Some((link, doc)) = self.acks.next_report()
        {
            if let Some(version) = self.peer_durable(link, &doc).cloned() {
                return Some(Output::Acked { link, doc, version });
            }
        }
        // Links are checked once for a whole batch of inputs, after all other outputs.
        if self.outputs.is_empty() && std::mem::take(&mut self.links_dirty) {
            self.outputs.extend(self.links.poll_ready().into_iter().map(|link| Output::Ready { link }));
        }
        self.outputs.pop_front()
    }

    /// Closes a link because of a fault, and tells the shell why.
    pub(super) fn close(&mut self, now: Millis, id: LinkId, reason: String) {
        self.outputs.push_back(Output::Close { link: id, reason });
        self.handle_link_down(now, id);
        self.mark_links_dirty();
    }

    fn handle_link_down(&mut self, now: Millis, id: LinkId) {
        let Some(link) = self.links.remove(&id) else { return };
        self.abandon_scoped_index(link.scope.interest());
        self.drop_pending_from(id, link.docs.keys());
        self.acks.forget(id, link.docs.keys());
        self.unsynced.forget(id, link.docs.keys());
        self.queries.handle_link_down(now, id, self.config.id);
        let Some(peer) = link.handshake.peer() else { return };
        self.author_checks.handle_link_down(now, id, peer.role, link.scope.may_relay());
        self.unfinished.handle_link_down(now, peer.id, link.transfers);
        self.closed_traffic.add(peer.role, *link.wire.traffic());
        self.repair_trees(now, id);
        // The client may have reconnected already.
        if peer.role == Role::Client && self.links.to(peer.id).next().is_none() {
            self.end_presence_of(now, peer.id, link.authors.subject());
        }
    }

    fn handle_timeout(&mut self, now: Millis) {
        self.release_held_back(now);
        self.continue_indexing(now);
        self.unfinished.expire(now);
        for id in self.links.due(now) {
            let next_digest = now.saturating_add(self.rng.jitter(self.config.anti_entropy_interval));
            let Some(link) = self.links.get_mut(&id) else { continue };
            link.announcements.handle_timeout(now);
            link.differences.handle_timeout(
                now,
                link.requests.awaited(),
                self.config.after_announcements(now),
            );
            link.presence.handle_timeout(now);
            self.handle_digest_timeout(now, id, next_digest);
            self.request_overdue(now, id);
        }
        self.advance_cursors(now);
        self.repeat_queries(now);
        self.handle_presence_timeout(now);
    }

    #[cfg(any(test, feature = "testkit"))]
    pub(super) fn set_max_doc_indices(&mut self, docs: usize) {
        self.max_doc_indices = docs.clamp(1, crate::link::wire::MAX_DOC_INDICES);
    }

    /// Forgets the random state and the traffic of closed links, for the model checker.
    #[cfg(feature = "testkit")]
    pub(super) fn reset_counters(&mut self) {
        (self.rng, self.closed_traffic) = (Jitter::new(0), TrafficByRole::default());
        self.forget_daemon_loss();
    }
}
