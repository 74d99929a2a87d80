//! The users of a node: what they may do, which ids they may write under, and their presence and broadcasts.

use std::collections::BTreeMap;
use std::sync::Arc;

use crdt_core::authors::Authors;
use crdt_core::{Delta, ReplicaId};

use crate::authors::{Forgery, IdUser, IdUsers, Sender, Verdict};
use crate::docs::DocSlot;
use crate::link::Fault;
use crate::link::broadcasts::Broadcast;
use crate::node::Node;
use crate::presence::{RelayedPresence, Update};
use crate::{Access, DocId, Document, Gate, Interest, LinkId, Millis, presence};

/// Permissions.
impl<D: Document> Node<D> {
    /// Limits what the peer on a link may do, for as long as the link lasts. Call it right after
    /// [`Input::LinkUp`](crate::Input::LinkUp). The caller has to authenticate the peer: the protocol
    /// proves nothing.
    ///
    /// To this peer, the node carries only what the peer may read. What the peer writes elsewhere is
    /// rejected.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::ReplicaId;
    /// use crdt::sync::{Access, Config, Input, Interest, Kind, LinkId, Node, Role};
    /// let id = ReplicaId::from_u128;
    /// let mut daemon: Node<AnyDoc> = Node::new(Config::new(id(1), "n1", Role::Daemon), 1);
    /// let mut app: Node<AnyDoc> = Node::new(Config::new(id(2), "app", Role::Client), 2);
    /// for doc in ["menu", "wages"] {
    ///     daemon.edit(0, &doc.parse()?, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))?;
    /// }
    /// let link = LinkId(1);
    /// daemon.handle(0, Input::LinkUp { link, dialed: false });
    /// daemon.limit(link, Access { read: Interest::one("menu".parse()?), ..Access::default() });
    /// app.handle(0, Input::LinkUp { link, dialed: true });
    /// let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
    ///     let message = from.poll_transmit(0, link);
    ///     message.map(|bytes| to.handle(0, Input::Frame { link, bytes })).is_some()
    /// };
    /// while carry(&mut daemon, &mut app) | carry(&mut app, &mut daemon) {}
    /// assert!(app.doc(&"menu".parse()?).is_some() && app.doc(&"wages".parse()?).is_none());
    /// assert!(app.peer_writable(link).is_some_and(|docs| !docs.includes(&"menu".parse().unwrap())));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn limit(&mut self, link: LinkId, access: Access) {
        if let Some(link) = self.links.get_mut(&link).filter(|_| access != Access::everything()) {
            link.scope.limit(access);
        }
    }

    /// Lets the peer on a link delete only these of the documents that it may write. It is told of a refused deletion.
    pub fn limit_deletions(&mut self, link: LinkId, deletable: Interest) {
        if let Some(link) = self.links.get_mut(&link) {
            link.scope.limit_deletions(deletable);
        }
    }

    /// Tells the peer on a new link that it may get more permissions when it asks for documents. Before the shell passes
    /// on a message, it then looks at its [`requests`](Self::requests), and grants what it can with [`widen`](Self::widen).
    pub fn decide_on_request(&mut self, link: LinkId) {
        if let Some(link) = self.links.get_mut(&link) {
            link.decisions.start();
        }
    }

    /// The names and prefixes that a message subscribes to.
    pub fn requests(message: &[u8]) -> Interest {
        crate::frame::mentions(message, false)
    }

    /// Replaces the permissions of the peer on a link by wider ones, and tells it. They apply to the next interest that
    /// it sends. What it may read must not have more than [`MAX_INTERESTS`](crate::MAX_INTERESTS) names and prefixes.
    /// The `undecided` names and prefixes are neither granted nor refused.
    pub fn widen(&mut self, link: LinkId, access: Access, undecided: Interest) {
        let Some(link) = self.links.get_mut(&link) else { return };
        link.decisions.set_undecided(undecided);
        link.scope.limit(access);
        if !link.handshake.has_work() {
            link.scope.queue_interest();
        }
        self.mark_links_dirty();
    }

    /// Lets clients only read, whatever their [`Access`] says. Daemons can still write. Call it before the first
    /// link is up.
    pub fn refuse_client_writes(&mut self) {
        self.refuses_client_writes = true;
    }

    /// Makes the deltas from a link pass a gate. On a link to a daemon, only [`Gate::check_writable`] is asked:
    /// refusing edits that another daemon has accepted would keep the two from converging.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::ReplicaId;
    /// use crdt::sync::{Config, DocId, Gate, Input, Kind, LinkId, Node, Output, Role};
    /// #[derive(Debug)]
    /// struct Closed;
    /// impl Gate for Closed {
    ///     fn admit(&self, _: &DocId, _: usize) -> Result<(), String> {
    ///         Err("closed".into())
    ///     }
    /// }
    /// let (id, link, note) = (ReplicaId::from_u128, LinkId(1), "notes/a".parse()?);
    /// let mut daemon: Node<AnyDoc> = Node::new(Config::new(id(1), "n1", Role::Daemon), 1);
    /// let mut app: Node<AnyDoc> = Node::new(Config::new(id(2), "app", Role::Client), 2);
    /// app.edit(0, &note, Kind::DOC, |doc| doc.as_doc_mut().unwrap().transact(0, |tx| tx.put("x", 1)))?;
    /// daemon.handle(0, Input::LinkUp { link, dialed: false });
    /// daemon.set_gate(link, std::sync::Arc::new(Closed));
    /// app.handle(0, Input::LinkUp { link, dialed: true });
    /// let carry = |from: &mut Node<AnyDoc>, to: &mut Node<AnyDoc>| {
    ///     let message = from.poll_transmit(0, link);
    ///     message.map(|bytes| to.handle(0, Input::Frame { link, bytes })).is_some()
    /// };
    /// while carry(&mut daemon, &mut app) | carry(&mut app, &mut daemon) {}
    /// let mut outputs = std::iter::from_fn(|| app.poll_output());
    /// assert!(outputs.any(|output| matches!(output, Output::Refused { reason, .. } if reason.ends_with("closed"))));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn set_gate(&mut self, link: LinkId, gate: Arc<dyn Gate>) {
        if let Some(link) = self.links.get_mut(&link) {
            link.set_gate(gate);
        }
    }
}

/// Authors.
impl<D: Document> Node<D> {
    /// Names the subject that the peer on a link was authenticated as. Call it right after
    /// [`limit`](Self::limit).
    ///
    /// The events of a client are attributed to its subject, and the id in its greeting comes to belong to that
    /// subject in each document that it writes. A peer without [`Access::daemon`](crate::Access::daemon)
    /// can use an id that belongs to another subject only as far as [`Sender`] allows.
    pub fn identify(&mut self, link: LinkId, subject: Arc<str>) {
        if let Some(link) = self.links.get_mut(&link) {
            link.authors.identify(subject);
        }
    }

    /// Lets every client deliver the events of others in these documents, for example after the node has lost
    /// events whose authors are away. The events are attributed to their sender, who could have forged them.
    pub fn allow_relay(&mut self, docs: Interest) {
        self.author_checks.allow_relay(docs);
    }

    /// Sets the documents in which the id of a subject is protected even while that subject does not use it. At
    /// first these are all documents, because the others need a shell that answers [`poll_doubt`](Self::poll_doubt).
    pub fn set_strict_authors(&mut self, docs: Interest) {
        self.author_checks.set_strict(docs);
    }

    /// The rules for what a client sends about a document now, for clients that are not on a link. One that
    /// `may_relay` is refused nothing. See [`Sender`] for an example.
    pub fn sender(&self, doc: &DocId, subject: Option<Arc<str>>, may_relay: bool) -> Sender {
        self.author_checks.sender(doc, subject, may_relay, self.docs.author(), &self.links, &self.presences)
    }

    /// Adds to the rules for a client that the ids of connected apps and daemons are reserved. The time taken is
    /// proportional to the number of links.
    pub fn reserve_linked_ids(&self, sender: Sender) -> Sender {
        sender.reserving(self.links.values().filter_map(|link| link.handshake.peer_id()), &self.links)
    }

    /// Whether a client may be present in a document under this id. If the document is not in memory, only the
    /// presence of others is considered.
    pub fn may_be_present(&self, doc: &DocId, replica: ReplicaId, sender: &Sender) -> bool {
        sender.may_use(self.doc(doc).and_then(D::authors).unwrap_or(&Authors::default()), replica)
    }

    /// When a link to a daemon last closed. Since then, clients may have received events that this node lacks.
    pub fn last_daemon_loss(&self) -> Option<Millis> {
        self.author_checks.last_daemon_loss()
    }

    /// The next refusal of events or presence under another subject's id.
    pub fn poll_forgery(&mut self) -> Option<Forgery> {
        self.author_checks.next_forgery()
    }

    /// The next id under which a client has sent events or presence that it may not send yet. The shell should
    /// find the users of that id on all daemons, and keep [reporting them](Self::set_id_users) for a while.
    ///
    /// ```
    /// # use crdt::{ReplicaId, doc::AnyDoc, sync::{Config, IdUsers, Node, Role}};
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// // A daemon that is alone has only its own links to look at.
    /// while let Some((doc, id)) = node.poll_doubt() {
    ///     let found = node.linked_users(&doc, id).map(|(_, user)| user).collect();
    ///     node.set_id_users(0, &doc, [(id, IdUsers::new(found, true))].into());
    /// #   break;
    /// }
    /// ```
    pub fn poll_doubt(&mut self) -> Option<(DocId, ReplicaId)> {
        self.author_checks.next_doubt()
    }

    /// The clients that have greeted with an id, or with a wildcard for it, and may read the document. See
    /// [`poll_doubt`](Self::poll_doubt) for an example.
    pub fn linked_users(&self, doc: &DocId, replica: ReplicaId) -> impl Iterator<Item = (LinkId, IdUser)> {
        self.links
            .writing_as(doc, replica)
            .filter_map(move |link| Some((link.id(), self.author_checks.user_on(link, doc, replica)?)))
    }

    /// Replaces what the node knows about the users of ids in a document, and checks again what has waited for
    /// that. An empty map frees the memory.
    pub fn set_id_users(&mut self, now: Millis, doc: &DocId, users: BTreeMap<ReplicaId, IdUsers>) {
        if self.author_checks.set_users(doc, users.into_iter().collect()) {
            self.retry_buffered(now, doc);
            // What was dropped during a wait is requested again.
            for id in self.author_checks.review_waits(doc, &self.links, &self.docs, &self.presences) {
                if let Some(link) = self.links.get_mut(&id) {
                    link.requests.cancel(doc); // its timer has backed off
                }
                self.request_and_ack(now, id, doc);
            }
        }
        self.check_waiting_presences(now, doc);
        self.mark_links_dirty();
    }

    /// Whether deltas from a link wait for their documents to be loaded, or for the users of their ids to be
    /// found. They are dropped with the link, so the shell should report its end only afterwards.
    pub fn has_undecided_deltas(&self, id: LinkId) -> bool {
        let Some(link) = self.links.get(&id).filter(|_| self.pending.bytes() > 0) else { return false };
        link.docs.keys().any(|doc| {
            self.docs.get(doc).is_some_and(|slot| {
                slot.has_pending_from(id) && (slot.is_in_transit() || self.author_checks.is_holding(doc, id))
            })
        })
    }

    fn sender_on(&self, id: LinkId, doc: &DocId, ids: impl Iterator<Item = ReplicaId>) -> Option<Sender> {
        if D::IS_CLIENT_ONLY {
            return None;
        }
        self.author_checks.sender_on(id, doc, ids, self.docs.author(), &self.links, &self.presences)
    }

    /// Checks the authors of a delta from a link, and returns it with their attribution. `None` means that it is
    /// not applied now. A delta for a document that is not in memory is checked when it is retried.
    pub(super) fn check_authors(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        delta: Delta,
    ) -> Result<Option<Delta>, Fault> {
        if !self.links.contains_key(&id) {
            return Ok(self.author_checks.trusts_closed_links().then_some(delta));
        }
        let Some(sender) = self.sender_on(id, doc, delta.spans.iter().map(|span| span.replica)) else {
            return Ok(Some(delta));
        };
        let resident = self.docs.get_mut(doc).and_then(|slot| slot.resident());
        let Some(here) = resident.map(|it| &mut it.doc).filter(|here| here.authors().is_some()) else {
            return Ok(Some(delta));
        };
        let verdict = self.author_checks.check_delta(now, id, doc, here, &sender, delta)?;
        match (verdict, self.links.get_mut(&id)) {
            (Verdict::Apply(delta), _) => return Ok(Some(delta)),
            (Verdict::Skip, _) | (_, None) => {}
            (Verdict::Refuse(error), Some(link)) => {
                link.refuse_and_tell(doc, &error, self.config.role, &mut self.outputs)
            }
            (Verdict::Withhold { delta, waits, tell }, Some(link)) => {
                if let Some(why) = tell {
                    link.withholding.tell(doc, why, self.config.role);
                }
                // Its events are requested again, because the peer is known to have them.
                if self.docs.kind(doc).is_some_and(D::needs_atomic_delivery) {
                    link.docs.record_dropped(doc, &delta);
                }
                if waits && let Some(pending) = self.docs.get_mut(doc).and_then(DocSlot::pending) {
                    self.pending.hold(pending, id, delta);
                }
            }
        }
        Ok(None)
    }
}

/// Presence and broadcasts.
impl<D: Document> Node<D> {
    /// Sets this peer's presence in a document; `None` ends it. Values over
    /// [`MAX_PRESENCE_BYTES`](crate::MAX_PRESENCE_BYTES) are ignored, and so is presence in more than a
    /// thousand documents at once. Values over [`SMALL_PRESENCE_BYTES`](crate::SMALL_PRESENCE_BYTES) share 32
    /// MiB in each node, and are ignored while that is full.
    pub fn set_presence(&mut self, now: Millis, doc: &DocId, value: Option<Vec<u8>>) {
        if presence::fits(value.as_deref()) {
            self.presences.set_own(now, doc, value, &mut self.links, &self.config);
            self.mark_links_dirty();
        }
    }

    /// Sets the presence of somebody who is connected through this daemon, such as a client with another
    /// protocol; `None` ends it. `clock` must grow with each of their messages, through whichever daemon, and
    /// the latest counts. Renew it regularly: it ends [`presence_ttl`](crate::Config::presence_ttl)
    /// after the last message.
    ///
    /// Returns the latest known clock of that client: a later one if this message was too late, 0 if there is
    /// no room for the client. The limits for values are those of [`set_presence`](Self::set_presence).
    ///
    /// ```
    /// use crdt::sync::{Config, DocId, Input, Node, Role};
    /// # use crdt::{ReplicaId, doc::AnyDoc};
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// let (note, ann) = ("notes/a".parse::<DocId>()?, ReplicaId::from_u128(7));
    /// assert_eq!(node.set_presence_of(0, &note, ann, 5, Some(b"line 3".to_vec())), 5);
    /// assert_eq!(node.set_presence_of(1, &note, ann, 4, Some(b"line 2".to_vec())), 5); // too late
    /// assert_eq!(node.presence(&note), [(ann, b"line 3".to_vec())]);
    /// node.handle(30_000, Input::Wake);
    /// assert_eq!(node.presence(&note), []);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn set_presence_of(
        &mut self,
        now: Millis,
        doc: &DocId,
        replica: ReplicaId,
        clock: u64,
        value: Option<Vec<u8>>,
    ) -> u64 {
        self.set_presence_as(now, doc, replica, clock, value, None)
    }

    /// Like [`set_presence_of`](Self::set_presence_of). While the presence lasts, the id is reserved for
    /// `subject` in this document, on all daemons. Check [`may_be_present`](Self::may_be_present) first.
    pub fn set_presence_as(
        &mut self,
        now: Millis,
        doc: &DocId,
        replica: ReplicaId,
        clock: u64,
        value: Option<Vec<u8>>,
        subject: Option<Arc<str>>,
    ) -> u64 {
        let key = (doc.clone(), replica);
        if presence::fits(value.as_deref()) {
            let update =
                Update::new(now, key.clone(), clock, value, self.config.presence_ttl).held_by(subject);
            self.presences.publish(now, update, &mut self.links, &self.config, &mut self.outputs);
            self.mark_links_dirty();
        }
        self.presences.clock(&key)
    }

    /// The subject that is present in a document under this id, or was until lately.
    pub fn present_subject(&self, doc: &DocId, replica: ReplicaId) -> Option<&Arc<str>> {
        self.presences.holder(doc, replica)
    }

    /// Everyone's presence in a document, ordered by replica.
    pub fn presence(&self, doc: &DocId) -> Vec<(ReplicaId, Vec<u8>)> {
        self.presences.values(doc)
    }

    /// From now on, keeps every change and renewal of presence for [`poll_presence`](Self::poll_presence).
    pub fn relay_presence(&mut self) {
        self.presences.start_relaying();
    }

    /// The next presence to pass to the other nodes. Of several changes to one presence, only the last is returned.
    pub fn poll_presence(&mut self, now: Millis) -> Option<RelayedPresence> {
        self.presences.next_to_relay(now, self.config.presence_ttl)
    }

    /// Relays all presence in these documents again, for a node that has just begun to listen.
    pub fn relay_presence_again(&mut self, docs: &Interest) {
        self.presences.relay_again(docs);
    }

    /// Records a presence from another node, and passes it to this node's peers. It is not relayed back.
    pub fn apply_relayed_presence(&mut self, now: Millis, presence: RelayedPresence) {
        self.presences.handle_relayed(now, presence, &mut self.links, &self.config, &mut self.outputs);
        self.mark_links_dirty();
    }

    /// Sends a broadcast from this daemon to all others. Returns `false`, and sends nothing, if it is too
    /// large, or if a broadcast of its author with this number or a higher one was seen already.
    ///
    /// On each link it goes before any presence that is set later. A link that falls 8 MiB behind loses the
    /// oldest broadcasts, which is reported once as [`Output::Refused`](crate::Output::Refused).
    pub fn broadcast(&mut self, broadcast: &Broadcast) -> bool {
        let is_new = self.broadcasts.send(broadcast, &mut self.links, &mut self.outputs);
        if is_new {
            self.mark_links_dirty();
        }
        is_new
    }

    /// The next broadcast from another daemon. Drain these after [`handle`](Self::handle); only the latest 8
    /// MiB are kept.
    pub fn poll_broadcast(&mut self) -> Option<Broadcast> {
        self.broadcasts.next_received()
    }

    /// Applies a presence from a link and passes it on, if the peer may use that id.
    pub(super) fn handle_presence(&mut self, now: Millis, id: LinkId, update: Update) {
        let replica = update.key.1;
        let Some(update) = self.check_presence(id, update) else { return };
        match self.presences.record(update, &mut self.outputs) {
            Some(key) => {
                self.plumtree.record_first_delivery(now, id, replica, &mut self.links);
                self.presences.spread(now, &key, Some(id), &mut self.links, &self.config);
            }
            None => self.plumtree.record_duplicate(id, replica, &mut self.links, &self.config.interest),
        }
    }

    fn check_presence(&mut self, id: LinkId, update: Update) -> Option<Update> {
        let (doc, replica) = &update.key;
        let Some(sender) = self.sender_on(id, doc, [*replica].into_iter()) else { return Some(update) };
        // Only the document knows whose id it is. A renewal was checked against it before.
        if !sender.may_relay() && !self.presences.contains(&update.key) && !self.ensure(doc) {
            self.author_checks.postpone(id, update);
            return None;
        }
        let authors = self.docs.doc(doc).and_then(D::authors);
        self.author_checks.check_presence(id, update, sender, authors)
    }

    /// Checks the presences that waited for a document.
    pub(super) fn check_waiting_presences(&mut self, now: Millis, doc: &DocId) {
        for (id, update) in self.author_checks.take_postponed(doc) {
            if self.links.contains_key(&id) {
                self.handle_presence(now, id, update);
            }
        }
    }
}
