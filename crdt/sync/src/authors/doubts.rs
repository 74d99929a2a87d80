//! Deltas with events under the ids of others, which wait while the shell finds out who uses these ids.
//!
//! Such a delta is buffered, so that it is applied even if its sender leaves. Once the refusal is certain, the
//! sender is told. Its deltas are then dropped and requested again, like those that came too early.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crdt_core::{Delta, ReplicaId, Span};

use super::{IdUser, IdUsers, Sender};
use crate::node::Node;
use crate::{DocId, Document, Interest, LinkId, Millis, Withholding};

/// How long events wait before their sender is told. After a failover, most are accepted in less.
const GRACE: Millis = 3_000;
/// After this time the sender is told even if the refusal is not certain.
const MAX_WAIT: Millis = 10_000;
/// How many ids wait for the shell; others are reported when their events are checked again.
const MAX_UNREPORTED: usize = 65_536;

/// What a node knows and wants to know about the users of ids.
#[derive(Clone, Debug)]
pub(super) struct Doubts {
    strict: Interest,
    users: BTreeMap<DocId, Arc<BTreeMap<ReplicaId, IdUsers>>>,
    unreported: BTreeSet<(DocId, ReplicaId)>,
    waits: BTreeMap<DocId, BTreeMap<LinkId, Wait>>,
}

/// The events of others for which a link's deltas wait.
#[derive(Clone, Debug)]
struct Wait {
    foreign: Vec<Span>,
    since: Millis,
    is_told: bool,
}

impl Default for Doubts {
    fn default() -> Self {
        let (users, unreported, waits) = Default::default();
        Doubts { strict: Interest::everything(), users, unreported, waits }
    }
}

impl Doubts {
    pub(super) fn is_strict(&self, doc: &DocId) -> bool {
        self.strict.includes(doc)
    }

    pub(super) fn users(&self, doc: &DocId) -> Option<Arc<BTreeMap<ReplicaId, IdUsers>>> {
        self.users.get(doc).cloned()
    }

    /// Asks the shell who uses an id.
    pub(super) fn raise(&mut self, doc: &DocId, replica: ReplicaId) {
        if self.unreported.len() < MAX_UNREPORTED {
            self.unreported.insert((doc.clone(), replica));
        }
    }

    fn wait(&self, doc: &DocId, link: LinkId) -> Option<&Wait> {
        self.waits.get(doc)?.get(&link)
    }

    /// Whether a link's deltas are buffered for the sake of their authors.
    pub(super) fn is_holding(&self, doc: &DocId, link: LinkId) -> bool {
        self.wait(doc, link).is_some_and(|wait| !wait.is_told)
    }

    pub(super) fn handle_link_down(&mut self, link: LinkId) {
        self.waits.retain(|_, waits| {
            waits.remove(&link);
            !waits.is_empty()
        });
    }
}

impl<D: Document> Node<D> {
    /// Sets the documents in which the id of a subject is protected even while that subject does not use it. At
    /// first these are all documents, because the others need a shell that answers [`poll_doubt`](Self::poll_doubt).
    ///
    /// ```
    /// # use crdt::{ReplicaId, doc::AnyDoc, sync::{Config, Interest, Node, Role}};
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// node.set_strict_authors(Interest { prefixes: vec!["contracts/".into()], names: vec![] });
    /// assert!(!node.sender(&"notes/a".parse()?, Some("ada".into()), false).is_strict());
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn set_strict_authors(&mut self, docs: Interest) {
        self.author_checks.doubts.strict = docs;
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
        self.author_checks.doubts.unreported.pop_first()
    }

    /// The clients that have greeted with an id and may read the document. See
    /// [`poll_doubt`](Self::poll_doubt) for an example.
    pub fn linked_users(&self, doc: &DocId, replica: ReplicaId) -> impl Iterator<Item = (LinkId, IdUser)> {
        self.links.ids_to(replica).filter_map(move |id| {
            let link = self.links.get(&id).filter(|it| it.handshake.is_client() && it.scope.may_read(doc))?;
            let subject = Arc::clone(link.authors.subject()?);
            // A client that can deliver its events claims none, so that nobody gets others in before them.
            let is_blocked = self.author_checks.doubts.wait(doc, id).is_some() || !link.scope.may_write(doc);
            let state = link.docs.get(doc).filter(|_| is_blocked);
            let claimed = state.map_or(0, |state| state.reported().get(replica));
            Some((id, IdUser { claimed, ..IdUser::new(Some(subject)) }))
        })
    }

    /// Replaces what the node knows about the users of ids in a document, and checks again what has waited for
    /// that. An empty map frees the memory.
    ///
    /// ```
    /// # use crdt::{ReplicaId, doc::AnyDoc, sync::{Config, IdUsers, Interest, Node, Role}};
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// let (note, id) = ("notes/a".parse()?, ReplicaId::from_u128(7));
    /// node.set_strict_authors(Interest::default());
    /// node.set_presence_as(0, &note, id, 1, Some(b"line 3".to_vec()), Some("guest".into()));
    /// node.set_id_users(0, &note, [(id, IdUsers::new(Vec::new(), true))].into()); // the guest has gone
    /// assert!(node.sender(&note, Some("ada".into()), false).may_take_over(&Default::default(), id));
    /// # Ok::<(), crdt::sync::BadDocId>(())
    /// ```
    pub fn set_id_users(&mut self, now: Millis, doc: &DocId, users: BTreeMap<ReplicaId, IdUsers>) {
        let doubts = &mut self.author_checks.doubts;
        if users.is_empty() {
            doubts.users.remove(doc);
        } else {
            doubts.users.insert(doc.clone(), Arc::new(users));
        }
        if doubts.waits.contains_key(doc) {
            self.retry_buffered(now, doc);
            self.review_waits(now, doc);
        }
        self.check_waiting_presences(now, doc);
        self.mark_links_dirty();
    }

    /// Whether deltas from a link wait for their documents to be loaded, or for the users of their ids to be
    /// found. They are dropped with the link, so the shell should report its end only afterwards.
    ///
    /// ```
    /// # use crdt::{ReplicaId, doc::AnyDoc, sync::{Config, Input, LinkId, Node, Role}};
    /// # let mut node: Node<AnyDoc> = Node::new(Config::new(ReplicaId::from_u128(1), "n1", Role::Daemon), 1);
    /// # let link = LinkId(1);
    /// if !node.has_undecided_deltas(link) {
    ///     node.handle(0, Input::LinkDown { link });
    /// }
    /// ```
    pub fn has_undecided_deltas(&self, id: LinkId) -> bool {
        let Some(link) = self.links.get(&id).filter(|_| self.pending.bytes() > 0) else { return false };
        link.docs.keys().any(|doc| {
            self.docs.get(doc).is_some_and(|slot| {
                slot.has_pending_from(id)
                    && (slot.is_in_transit() || self.author_checks.doubts.is_holding(doc, id))
            })
        })
    }

    /// Deals with a delta that has these events of others.
    pub(super) fn withhold(
        &mut self,
        now: Millis,
        (id, doc): (LinkId, &DocId),
        sender: &Sender,
        delta: Delta,
        foreign: Vec<Span>,
    ) {
        let Some(first) = foreign.first().map(|span| span.replica) else { return };
        let authors = self.doc(doc).and_then(D::authors);
        let denied = authors.and_then(|it| foreign.iter().find(|span| sender.is_denied(it, **span)));
        let denied = denied.map(|span| span.replica);
        let (version, doubts) = (self.docs.version(doc), &mut self.author_checks.doubts);
        foreign.iter().for_each(|span| doubts.raise(doc, span.replica));
        let waits = doubts.waits.entry(doc.clone()).or_default();
        let is_open = |wait: &Wait| wait.foreign.iter().any(|span| version.get(span.replica) < span.to);
        let earlier = waits.remove(&id).filter(is_open);
        let (since, was_told) = earlier.as_ref().map_or((now, false), |wait| (wait.since, wait.is_told));
        let patience = if denied.is_some() { GRACE } else { MAX_WAIT };
        let is_told = was_told || now.saturating_sub(since) >= patience;
        waits.insert(id, Wait { foreign, since, is_told });

        let replica = denied.unwrap_or(first);
        if is_told || earlier.is_none() && sender.is_strict() {
            self.author_checks.report(doc, replica, sender);
        }
        if is_told && !was_told {
            self.tell_withheld(id, doc, Withholding::foreign_author(replica));
        }
        self.drop_delta(id, doc, &delta);
        if !is_told {
            self.hold_delta(id, doc, delta);
        }
    }

    /// Ends the waits whose events have arrived or may be delivered now, and requests what was dropped.
    fn review_waits(&mut self, now: Millis, doc: &DocId) {
        let mut waits = self.author_checks.doubts.waits.remove(doc).unwrap_or_default();
        waits.retain(|id, wait| {
            let sender = self.sender_on(*id, doc, wait.foreign.iter().map(|span| span.replica));
            let rules = sender.as_ref().zip(self.doc(doc).and_then(D::authors));
            let version = self.docs.version(doc);
            wait.foreign.retain(|span| {
                version.get(span.replica) < span.to
                    && !rules.is_some_and(|(sender, authors)| sender.may_deliver(authors, *span))
            });
            wait.foreign.iter().for_each(|span| self.author_checks.doubts.raise(doc, span.replica));
            if wait.foreign.is_empty()
                && let Some(link) = self.links.get_mut(id)
            {
                link.requests.cancel(doc); // its timer has backed off
                self.request_and_ack(now, *id, doc);
            }
            !wait.foreign.is_empty()
        });
        if !waits.is_empty() {
            self.author_checks.doubts.waits.insert(doc.clone(), waits);
        }
    }
}
