//! [`Node`]: one peer of the network, and its entry points for edits, inputs and outputs.
//!
//! The node holds one part per protocol feature. Each part owns its state and its handlers, and is given the
//! other parts that it needs. The node dispatches to them, and orders the steps that involve several.

mod browser;
mod changes;
mod clients;
mod copies;
mod deletion;
mod documents;
mod forget;
#[cfg(feature = "testkit")]
pub(crate) mod model_check;
mod peers;
mod prefixes;
mod readers;
mod receive;
mod refusals;
mod stuck;
#[cfg(test)]
mod tests;
mod transmit;

pub use forget::ForgetError;
pub use stuck::Stuck;

use std::collections::VecDeque;
use std::sync::Arc;

use crdt_core::internal::sorted::SortedSet;
use crdt_core::{ApplyError, VersionVector};

use crate::ack_query::AckQueries;
use crate::authors::AuthorChecks;
use crate::broadcast::Broadcasts;
use crate::clock_skew::ClockSkew;
use crate::conceal::ReaderPolicy;
use crate::cursors::Cursors;
use crate::docs::Docs;
use crate::docs::dropped::Dropped;
use crate::docs::offload::Offload;
use crate::docs::pending::PendingBudget;
use crate::docs::tombstone::RecentlyDeleted;
use crate::io::Outputs;
use crate::jitter::Jitter;
use crate::link::Links;
use crate::link::gossip::atomic::MAX_ATOMIC_TRANSFER;
use crate::link::resume::Unfinished;
use crate::link::withholding::Unreported;
use crate::plumtree::Plumtree;
use crate::presence::Presences;
use crate::progress::Progress;
use crate::traffic::TrafficByRole;
use crate::{Config, DocId, Document, Input, Interest, LinkId, Millis, Output, Role};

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
    config: Config,
    rng: Jitter,
    outputs: Outputs,

    // Documents.
    docs: Docs<D>,
    pending: PendingBudget,
    offload: Offload<D>,
    deleted: RecentlyDeleted<D>,
    dropped: Dropped<D>,
    /// The documents that are being loaded in order to be deleted, because a daemon has deleted their prefix.
    noticed: SortedSet<DocId>,
    clock_skew: ClockSkew,
    /// The documents within the interest that are [not to be received](Self::ignore).
    ignored: SortedSet<DocId>,
    /// The documents that are [sent first](Self::send_first).
    priority: Arc<Interest>,
    /// How many rounds of anti-entropy an [idle link leaves out](Self::skip_idle_digests).
    idle_rounds: u32,

    // Links, and the protocol state that outlives or spans them.
    links: Links,
    plumtree: Plumtree,
    cursors: Cursors,
    unfinished: Unfinished,
    progress: Progress,
    queries: AckQueries,
    presences: Presences,
    broadcasts: Broadcasts,
    author_checks: AuthorChecks,
    withheld: Unreported,
    /// Whether a Decided frame has arrived since the shell last asked.
    has_new_decisions: bool,
    closed_traffic: TrafficByRole,
    refused_deltas: u64,

    /// Whether peers with the role of a client may only read.
    refuses_client_writes: bool,
    reader_policy: Option<Arc<dyn ReaderPolicy>>,
    /// The size of the largest delta that is sent, in bytes.
    max_transfer: usize,
    /// Whether the node takes another id for a [copy](Self::accept_copies) of one of its documents.
    accepts_copies: bool,
    /// Whether the shell's store takes compact deltas.
    stores_compact: bool,
    /// Whether links may have become ready since that was last checked.
    links_dirty: bool,
    /// A document that is known to be dirty on all links but the one that it came from.
    already_dirty: Option<(DocId, Option<LinkId>)>,
    #[cfg(feature = "testkit")]
    injected_bug: Option<model_check::InjectedBug>,
}

impl<D: Document> Node<D> {
    /// A peer without documents or links. `seed` only spreads its timers; equal seeds and inputs give equal
    /// outputs.
    pub fn new(config: Config, seed: u64) -> Self {
        Node {
            rng: Jitter::new(seed),
            outputs: VecDeque::new(),
            docs: Docs::new(&config),
            pending: PendingBudget::default(),
            offload: Offload::default(),
            deleted: RecentlyDeleted::default(),
            dropped: Dropped::default(),
            noticed: SortedSet::new(),
            clock_skew: ClockSkew::default(),
            ignored: SortedSet::new(),
            priority: Arc::default(),
            idle_rounds: 0,
            links: Links::default(),
            plumtree: Plumtree::new(&config),
            cursors: Cursors::default(),
            unfinished: Unfinished::default(),
            progress: Progress::new(),
            queries: AckQueries::default(),
            presences: Presences::default(),
            broadcasts: Broadcasts::default(),
            author_checks: AuthorChecks::default(),
            withheld: VecDeque::new(),
            has_new_decisions: false,
            refuses_client_writes: false,
            reader_policy: None,
            max_transfer: MAX_ATOMIC_TRANSFER,
            accepts_copies: false,
            stores_compact: D::IS_CLIENT_ONLY,

            links_dirty: false,
            already_dirty: None,

            closed_traffic: TrafficByRole::default(),
            refused_deltas: 0,
            #[cfg(feature = "testkit")]
            injected_bug: None,
            config,
        }
    }

    /// The settings; the interest changes with [`subscribe`](Self::subscribe) and [`unsubscribe`](Self::unsubscribe).
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Adds to what this peer wants to receive, and tells its links. Returns `false` if that exceeds the
    /// limit of a thousand names and prefixes; then some of it is left out.
    pub fn subscribe(&mut self, interest: Interest) -> bool {
        let before = self.config.interest.clone();
        let all = self.config.interest.extend(interest);
        self.handle_interest_change(&before);
        all
    }

    /// Stops receiving exactly these prefixes and names; a name within a remaining prefix is still received. The
    /// documents stay here, and a client still sends its edits of them. A daemon's interest cannot shrink, so the call
    /// has no effect there.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::sync::{Config, Interest, Node, Role};
    /// let config = Config::new(crdt::ReplicaId::from_u128(1), "app", Role::Client);
    /// let mut node: Node<AnyDoc> = Node::new(Config { interest: Interest::default(), ..config }, 1);
    /// let note = Interest::one("notes/a".parse()?);
    /// node.subscribe(note.clone());
    /// node.unsubscribe(&note);
    /// assert_eq!(node.config().interest, Interest::default());
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn unsubscribe(&mut self, interest: &Interest) {
        if self.config.role == Role::Client {
            let before = self.config.interest.clone();
            self.config.interest.prefixes.retain(|prefix| !interest.prefixes.contains(prefix));
            self.config.interest.names.retain(|name| !interest.names.contains(name));
            self.handle_interest_change(&before);
        }
    }

    /// Tells the links that this node's interest has changed, and announces the documents that it did not want `before`.
    fn handle_interest_change(&mut self, before: &Interest) {
        self.docs.handle_interest_change();
        self.cursors.handle_interest_change();
        let ours = &self.config.interest;
        let added = ours.beyond(before);
        let docs = self.docs.within(&added);
        for link in self.links.values_mut() {
            link.handle_our_interest(before, ours, docs.keys().copied());
            link.request_known(&added, &self.docs);
            if self.config.role == Role::Client {
                link.docs.mark_outdated(|doc| added.includes(doc) && !before.includes(doc));
            }
        }
        self.mark_links_dirty();
    }

    /// Handles what happened at `now`. Drain [`poll_output`](Self::poll_output) afterwards.
    pub fn handle(&mut self, now: Millis, input: Input) {
        self.already_dirty = None;
        match input {
            Input::LinkUp { link, dialed } => self.links.insert(link, dialed),
            Input::LinkDown { link } => self.handle_link_down(now, link),
            Input::Frame { link, bytes } => self.handle_message(now, link, &bytes),
            Input::Durable { doc, version } => self.handle_durable(&doc, &version),
            Input::Wake => self.handle_timeout(now),
        }
        self.settle(now);
    }

    /// The next output for the shell.
    pub fn poll_output(&mut self) -> Option<Output> {
        while self.outputs.is_empty()
            && let Some((link, doc)) = self.progress.next_acked()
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

    /// When to call [`handle`](Self::handle) with [`Input::Wake`]; `None` if
    /// nothing is waiting for a time.
    pub fn next_deadline(&self) -> Option<Millis> {
        let deadlines = [
            self.links.next_deadline(),
            self.cursors.next_deadline(),
            self.unfinished.next_deadline(),
            self.docs.next_deadline(),
            self.presences.next_deadline(),
            self.queries.next_deadline(),
            self.clock_skew.next_deadline(self.config.max_drift),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Tells the node the wall clock at `now`, in milliseconds since 1970. Repeat it from time to time,
    /// because clocks are adjusted. From the first call on, events from links that are stamped more than
    /// [`Config::max_drift`](crate::Config::max_drift) ahead are held back ([`Output::Early`]), and
    /// accepted once their time has come. Without this call, a node accepts all events.
    pub fn set_clock(&mut self, now: Millis, wall_ms: u64) {
        self.clock_skew.set_clock(now, wall_ms);
    }

    /// Whether this node's lane has a reason to open on a connection that its peer has dialed. Lane 0 always has,
    /// because it carries the handshake.
    pub fn needs_link(&self) -> bool {
        let Config { lane, role, interest, .. } = self.config();
        lane.is_none_or(|lane| lane.number == 0)
            || *role == Role::Daemon
            || !interest.prefixes.is_empty()
            || !interest.names.is_empty()
            || self.versions().next().is_some()
    }

    /// Makes [`poll_output`](Self::poll_output) look for links that have become ready. Every public method
    /// that may give a link work calls this.
    fn mark_links_dirty(&mut self) {
        self.links_dirty = true;
    }

    /// Ends a call that may have changed documents: frees memory, and lets links become ready.
    fn settle(&mut self, now: Millis) {
        if !D::IS_CLIENT_ONLY {
            self.docs.evict_idle(now, self.config.cache_bytes);
        }
        self.mark_links_dirty();
    }

    /// Closes a link because of a fault, and tells the shell why.
    fn close(&mut self, now: Millis, id: LinkId, reason: String) {
        self.outputs.push_back(Output::Close { link: id, reason });
        self.handle_link_down(now, id);
        self.mark_links_dirty();
    }

    fn handle_link_down(&mut self, now: Millis, id: LinkId) {
        let Some(link) = self.links.remove(&id) else { return };
        self.docs.abandon_index(link.scope.interest(), || self.links.has_interest(link.scope.interest()));
        self.pending.handle_link_down(id, link.docs.keys(), &mut self.docs);
        self.progress.forget(id, link.docs.keys());
        self.queries.handle_link_down(now, id, self.config.id);
        let Some(peer) = link.handshake.peer() else { return };
        self.author_checks.handle_link_down(now, id, peer.role, link.scope.may_relay());
        self.unfinished.handle_link_down(now, peer.id, link.transfers);
        self.closed_traffic.add(peer.role, *link.wire.traffic());
        self.plumtree.handle_link_down(now, id, &mut self.links);
        // The client may have reconnected already.
        if !D::IS_CLIENT_ONLY && peer.role == Role::Client && self.links.to(peer.id).next().is_none() {
            let subject = link.authors.subject();
            self.presences.end_all_of(
                now,
                peer.id,
                subject,
                &mut self.links,
                &self.config,
                &mut self.outputs,
            );
        }
    }

    fn handle_durable(&mut self, doc: &DocId, version: &VersionVector) {
        let Some(slot) = self.docs.get_mut(doc) else { return };
        slot.mark_durable(version);
        self.progress.handle_durable(doc, slot.durable(), &mut self.links);
        self.docs.handle_durable(doc);
        self.queries.answer_about(doc, &mut self.links, &self.docs, &self.config);
    }

    fn handle_timeout(&mut self, now: Millis) {
        self.clock_skew.handle_timeout(now, self.config.max_drift, &mut self.links, &self.docs);
        self.continue_indexing(now);
        self.unfinished.expire(now);
        for id in self.links.due(now) {
            let Node { config, outputs, docs, links, .. } = self;
            let Some(link) = links.get_mut(&id) else { continue };
            let next_digest = link.cadence.next_round(now, config.anti_entropy_interval, &mut self.rng);
            link.handle_timeout(now, config);
            if !D::IS_CLIENT_ONLY {
                link.retry_refused(now, docs, self.plumtree.graft_timeout());
            }
            let has_backlog = link.is_exchanging_backlog(now);
            if link.digests.handle_timeout(now, next_digest, has_backlog, config) {
                link.begin_round(self.idle_rounds, docs, config);
                self.progress.retry_ack_all(now, link, docs, config, outputs);
            }
            self.plumtree.finish_race(now, id, links, docs, &config.interest);
            for doc in self.plumtree.request_overdue(now, id, links, docs, &self.clock_skew) {
                self.refuse_for_now(now, id, &doc, &ApplyError::Missing);
            }
        }
        let Node { config, outputs, docs, links, .. } = self;
        self.cursors.handle_timeout(now, links, docs, config);
        self.queries.handle_timeout(now, links, config.role);
        self.presences.handle_timeout(now, links, config, outputs);
    }

    /// Builds more of an incomplete index. Once it is complete, the links that waited for it continue.
    fn continue_indexing(&mut self, now: Millis) {
        let Some(interest) = self.docs.continue_indexing() else { return };
        for id in self.links.matching(|link| *link.scope.interest() == interest) {
            let Some(link) = self.links.get_mut(&id) else { continue };
            for frame in link.digests.resume() {
                self.handle_comparison(now, id, frame);
            }
        }
    }
}
