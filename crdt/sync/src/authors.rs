//! Keeps a client from writing as another, and records which *subject* (user) each event came from.
//!
//! The records are part of a document ([`Authors`]), and travel in a section of its deltas. They are therefore
//! stored, compacted and relayed together with the events. This file checks what clients send over links.
//!
//! A client may honestly hold events of others that this node lacks, for example after a failover. That cannot
//! be told from a forgery. Such events are attributed to their sender if [`Sender`] lets them in, and otherwise
//! they wait (`authors/doubts.rs`).

mod doubts;
mod sender;
mod users;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crdt_core::authors::section;
use crdt_core::{ApplyError, Delta, ReplicaId, Span};

use crate::link::Fault;
use crate::node::Node;
use crate::presence::PresenceState;
use crate::{DocId, Document, Interest, LinkId, Millis, Role};

pub use crdt_core::authors::{Attribution, Authors, Basis};
use doubts::Doubts;
pub use sender::Sender;
pub use users::{IdUser, IdUsers};

/// How many refusals wait for the shell; more are not reported.
const MAX_UNREPORTED: usize = 1024;
/// How many presences wait to be checked; others are checked when they are renewed.
const MAX_UNCHECKED: usize = 256;

/// Events or presence that a client sent under a replica id that is not its own. See [`Node::poll_forgery`].
///
/// ```
/// fn describe(forgery: &crdt::sync::Forgery) -> String {
///     format!("{:?} may not write as {} in {}", forgery.subject, forgery.replica, forgery.doc)
/// }
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Forgery {
    /// The document.
    pub doc: DocId,
    /// The id that the client may not use.
    pub replica: ReplicaId,
    /// The client's subject, if it has one.
    pub subject: Option<Arc<str>>,
}

/// What a link knows about subjects.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkAuthors {
    /// The subject that the peer was authenticated as.
    subject: Option<Arc<str>>,
    /// The subject of the next Presence frame from a daemon.
    next_holder: Option<Arc<str>>,
}

impl LinkAuthors {
    pub(crate) fn subject(&self) -> Option<&Arc<str>> {
        self.subject.as_ref()
    }

    pub(crate) fn handle_holder(&mut self, subject: String) {
        self.next_holder = Some(subject.into());
    }
}

/// What a node keeps to check its clients.
#[derive(Clone, Debug, Default)]
pub(crate) struct AuthorChecks {
    /// Whether a link that may not relay has closed. Its buffered deltas can no longer be checked.
    has_lost_client: bool,
    /// The documents in which every client may deliver the events of others.
    relayable: Interest,
    last_daemon_loss: Option<Millis>,
    unreported: VecDeque<Forgery>,
    doubts: Doubts,
    /// Presences that wait for their documents to be loaded, or for the earlier user of their id to be gone.
    unchecked: BTreeMap<(DocId, LinkId), (ReplicaId, PresenceState)>,
}

impl AuthorChecks {
    pub(crate) fn handle_link_down(&mut self, now: Millis, link: LinkId, role: Role, may_relay: bool) {
        self.doubts.handle_link_down(link);
        self.unchecked.retain(|(_, from), _| *from != link);
        self.has_lost_client |= !may_relay;
        if role == Role::Daemon {
            self.last_daemon_loss = Some(now);
        }
    }

    fn postpone(&mut self, link: LinkId, (doc, replica): (DocId, ReplicaId), state: PresenceState) {
        let slot = (doc, link);
        if self.unchecked.len() < MAX_UNCHECKED || self.unchecked.contains_key(&slot) {
            self.unchecked.insert(slot, (replica, state));
        }
    }

    fn report(&mut self, doc: &DocId, replica: ReplicaId, sender: &Sender) {
        if self.unreported.len() < MAX_UNREPORTED {
            self.unreported.push_back(Forgery { doc: doc.clone(), replica, subject: sender.subject.clone() });
        }
    }
}

impl<D: Document> Node<D> {
    /// Lets every client deliver the events of others in these documents, for example after the node has lost
    /// events whose authors are away. The events are attributed to their sender, who could have forged them.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::ReplicaId;
    /// use crdt::sync::{Authors, Config, Interest, Node, Role};
    /// let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.allow_relay(Interest::everything());
    /// let sender = node.sender(&"notes/a".parse()?, Some("ada".into()), false);
    /// assert!(sender.may_use(&Authors::default(), ReplicaId::from_u128(1)));
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn allow_relay(&mut self, docs: Interest) {
        self.author_checks.relayable = docs;
    }

    /// Names the subject that the peer on a link was authenticated as. Call it right after
    /// [`limit`](Self::limit).
    ///
    /// The events of a client are attributed to its subject, and the id in its greeting comes to belong to that
    /// subject in each document that it writes. A peer without [`Access::daemon`](crate::Access::daemon)
    /// can use an id that belongs to another subject only as far as [`Sender`] allows.
    ///
    /// ```
    /// # use crdt::{ReplicaId, doc::AnyDoc};
    /// use crdt::sync::{Access, Config, Input, LinkId, Node, Role};
    /// let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.handle(0, Input::LinkUp { link: LinkId(1), dialed: false });
    /// node.limit(LinkId(1), Access { daemon: false, ..Access::everything() });
    /// node.identify(LinkId(1), "ada".into());
    /// ```
    pub fn identify(&mut self, link: LinkId, subject: Arc<str>) {
        if let Some(link) = self.links.get_mut(&link) {
            link.authors.subject = Some(subject);
        }
    }

    /// The next refusal of events or presence under another subject's id.
    ///
    /// ```
    /// # use crdt::{ReplicaId, doc::AnyDoc, sync::{Config, Node, Role}};
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// while let Some(forgery) = node.poll_forgery() {
    ///     eprintln!("refused {} in {}", forgery.replica, forgery.doc);
    /// }
    /// ```
    pub fn poll_forgery(&mut self) -> Option<Forgery> {
        self.author_checks.unreported.pop_front()
    }

    /// When a link to a daemon last closed. Since then, clients may have received events that this node lacks.
    ///
    /// ```
    /// # use crdt::{ReplicaId, doc::AnyDoc, sync::{Config, Node, Role}};
    /// # let node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// assert_eq!(node.last_daemon_loss(), None);
    /// ```
    pub fn last_daemon_loss(&self) -> Option<Millis> {
        self.author_checks.last_daemon_loss
    }

    /// The rules for what a client sends about a document now, for clients that are not on a link. One that
    /// `may_relay` is refused nothing. See [`Sender`] for an example.
    pub fn sender(&self, doc: &DocId, subject: Option<Arc<str>>, may_relay: bool) -> Sender {
        Sender {
            subject,
            may_relay: may_relay || self.author_checks.relayable.includes(doc),
            is_strict: self.author_checks.doubts.is_strict(doc),
            users: self.author_checks.doubts.users(doc),
            ignores_guesses: false,
            daemon: self.author,
            has_daemons: self.links.daemons().next().is_some(),
            present: self.presences.holders(doc).cloned(),
            linked: BTreeMap::new(),
        }
    }

    /// Whether a client may be present in a document under this id. If the document is not in memory, only the
    /// presence of others is considered.
    ///
    /// ```
    /// # use crdt::{ReplicaId, doc::AnyDoc, sync::{Config, Node, Role}};
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// let (note, id) = ("notes/a".parse()?, ReplicaId::from_u128(7));
    /// node.set_presence_as(0, &note, id, 1, Some(b"line 3".to_vec()), Some("ada".into()));
    /// assert!(!node.may_be_present(&note, id, &node.sender(&note, Some("eve".into()), false)));
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn may_be_present(&self, doc: &DocId, replica: ReplicaId, sender: &Sender) -> bool {
        sender.may_use(self.doc(doc).and_then(D::authors).unwrap_or(&Authors::default()), replica)
    }

    /// The rules for the client on a link, with regard to these ids; `None` if it is neither checked nor named.
    fn sender_on(&self, id: LinkId, doc: &DocId, ids: impl Iterator<Item = ReplicaId>) -> Option<Sender> {
        let link = self.links.get(&id).filter(|link| link.handshake.is_client())?;
        let (subject, may_relay) = (link.authors.subject.clone(), link.scope.may_relay());
        if may_relay && subject.is_none() {
            return None;
        }
        Some(self.reserve(self.sender(doc, subject, may_relay), ids))
    }

    /// Adds to the rules for a client that the ids of connected apps and daemons are reserved. The time taken is
    /// proportional to the number of links.
    ///
    /// ```
    /// # use crdt::doc::AnyDoc;
    /// # use crdt::ReplicaId;
    /// use crdt::sync::{Authors, Config, Input, LinkId, Node, Role};
    /// let (id, link, note) = (ReplicaId::from_u128, LinkId(1), "notes/a".parse()?);
    /// let mut daemon: Node<AnyDoc> = Node::new(Config::new(id(1), "n1", Role::Daemon), 1);
    /// let mut app: Node<AnyDoc> = Node::new(Config::new(id(2), "app", Role::Client), 2);
    /// daemon.handle(0, Input::LinkUp { link, dialed: false });
    /// daemon.identify(link, "ada".into());
    /// app.handle(0, Input::LinkUp { link, dialed: true });
    /// daemon.handle(0, Input::Frame { link, bytes: app.poll_transmit(0, link).unwrap() }); // its greeting
    /// let eve = daemon.reserve_linked_ids(daemon.sender(&note, Some("eve".into()), false));
    /// assert!(!eve.may_use(&Authors::default(), id(2)));
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn reserve_linked_ids(&self, sender: Sender) -> Sender {
        self.reserve(sender, self.links.values().filter_map(|link| Some(link.handshake.peer()?.id)))
    }

    /// Reserves those of `ids` that peers have greeted with.
    fn reserve(&self, sender: Sender, ids: impl Iterator<Item = ReplicaId>) -> Sender {
        // An id is taken by the oldest link that has greeted with it, before it has written anything.
        let taken = |replica| {
            let mut links = self.links.to(replica);
            let first = links.find(|link| link.handshake.is_daemon() || link.authors.subject.is_some())?;
            Some((replica, first.authors.subject.clone().filter(|_| first.handshake.is_client())))
        };
        Sender { linked: ids.filter_map(taken).collect(), ..sender }
    }

    /// Checks the authors of a delta from a link, and returns it with their attribution. `None` means that it is
    /// not applied now. A delta for a document that is not in memory is checked when it is retried.
    pub(crate) fn check_authors(
        &mut self,
        now: Millis,
        id: LinkId,
        doc: &DocId,
        delta: Delta,
    ) -> Result<Option<Delta>, Fault> {
        if !self.links.contains_key(&id) {
            return Ok((!self.author_checks.has_lost_client).then_some(delta));
        }
        let Some(sender) = self.sender_on(id, doc, delta.spans.iter().map(|span| span.replica)) else {
            return Ok(Some(delta));
        };
        let resident = self.docs.get_mut(doc).and_then(|slot| slot.resident());
        let Some(here) = resident.map(|it| &mut it.doc).filter(|here| here.authors().is_some()) else {
            return Ok(Some(delta));
        };
        // A client has no say in the attribution, and that of a buffered delta may be out of date.
        let mut delta =
            section::into_plain(delta).map_err(|error| format!("invalid delta for {doc}: {error}"))?;
        let unseen = |span: &Span| Span { after: span.after.max(here.version().get(span.replica)), ..*span };
        let new: Vec<Span> = delta.spans.iter().map(unseen).filter(|span| span.after < span.to).collect();
        let Some(authors) = here.authors_mut() else { return Ok(Some(delta)) };
        // The ids that a client uses itself are found among the links.
        let attributed = match sender.admit(authors, &new, |_| false) {
            Ok(attributed) => attributed,
            Err(foreign) => {
                self.withhold(now, (id, doc), &sender, delta, foreign);
                return Ok(None);
            }
        };
        if !sender.may_relay && !new.is_empty() {
            let screened = here.screen(&delta, sender.subject.as_deref()).or_else(|error| {
                // A copy is expensive. It is made for a snapshot, and for a delta whose events have partly
                // arrived while it waited, because its sender may have left.
                let is_worth_a_copy = match error {
                    ApplyError::Missing => self.author_checks.doubts.is_holding(doc, id),
                    _ => !sender.is_strict,
                };
                is_worth_a_copy.then(|| here.screen_on_copy(&delta)).flatten().map(Some).ok_or(error)
            });
            match screened {
                Ok(screened) => delta = screened.unwrap_or(delta),
                Err(ApplyError::Missing) => return Ok(None),
                Err(error) => {
                    let foreign = here.authors().and_then(|it| it.owned_by_other(sender.subject.as_deref()));
                    foreign.into_iter().for_each(|replica| self.author_checks.report(doc, replica, &sender));
                    self.refuse_and_tell(id, doc, &error);
                    return Ok(None);
                }
            }
        }
        Ok(Some(section::attach_listed(delta, &attributed)))
    }

    /// Forgets a delta. Its events are requested again, because the peer is known to have them.
    fn drop_delta(&mut self, id: LinkId, doc: &DocId, delta: &Delta) {
        let is_atomic = self.docs.kind(doc).is_some_and(D::needs_atomic_delivery);
        if let Some(state) = self.links.get_mut(&id).and_then(|link| link.docs.get_mut(doc))
            && is_atomic
        {
            state.record_dropped(delta);
        }
    }

    /// Takes the subject that a daemon has named for the Presence frame that is being handled.
    pub(crate) fn take_holder(&mut self, id: LinkId) -> Option<Arc<str>> {
        let link = self.links.get_mut(&id)?;
        link.authors.next_holder.take().filter(|_| link.handshake.is_daemon())
    }

    /// Applies a presence from a link, if its peer may use that id. `holder` is the subject that a daemon named.
    pub(crate) fn check_presence(
        &mut self,
        now: Millis,
        id: LinkId,
        (doc, replica): (DocId, ReplicaId),
        state: PresenceState,
        holder: Option<Arc<str>>,
    ) {
        let Some(sender) = self.sender_on(id, &doc, [replica].into_iter()) else {
            return self.apply_presence(now, (doc, replica), state, holder, Some(id));
        };
        let key = (doc, replica);
        // Only the document knows whose id it is. A renewal was checked against it before.
        if !sender.may_relay && !self.presences.contains(&key) && !self.ensure(&key.0) {
            return self.author_checks.postpone(id, key, state);
        }
        let nobody = Authors::default();
        let authors = self.doc(&key.0).and_then(D::authors).unwrap_or(&nobody);
        if sender.may_use(authors, replica) || sender.may_take_over(authors, replica) {
            self.author_checks.unchecked.remove(&(key.0.clone(), id));
            self.apply_presence(now, key, state, sender.subject, Some(id));
        } else if sender.is_denied(authors, Span { replica, after: 0, to: u64::MAX }) {
            self.author_checks.report(&key.0, replica, &sender);
        } else {
            self.author_checks.doubts.raise(&key.0, replica);
            self.author_checks.postpone(id, key, state);
        }
    }

    /// Checks the presences that waited for a document.
    pub(crate) fn check_waiting_presences(&mut self, now: Millis, doc: &DocId) {
        if self.author_checks.unchecked.is_empty() {
            return;
        }
        let all = std::mem::take(&mut self.author_checks.unchecked);
        let (due, others): (BTreeMap<_, _>, _) = all.into_iter().partition(|((of, _), _)| of == doc);
        self.author_checks.unchecked = others;
        for ((doc, link), (replica, state)) in due {
            if self.links.contains_key(&link) {
                self.check_presence(now, link, (doc, replica), state, None);
            }
        }
    }

    /// Makes two nodes that differ only in when they lost links equal, for the model checker.
    #[cfg(feature = "testkit")]
    pub(crate) fn forget_daemon_loss(&mut self) {
        self.author_checks.last_daemon_loss = None;
    }
}
