//! [`IdTracker`]: runs the [inquiries](crate::authors::inquiries) of a lane, and passes their results to its node.

use std::sync::Weak;

use crdt::sync::{Basis, Broadcast, DocId, Document, IdUser, Millis};
use crdt::{ReplicaId, Span};

use super::connections::Connections;
use super::membership::Membership;
use super::shared::Follower;
use super::{Clock, Node};
use crate::authors::inquiries::{Id, Inquiries, Message};
use crate::authors::uses::{ALL_EVENTS, IdUse, IdUses};
use crate::quota::Quotas;
use crate::wire::{Liveness, Wire};

/// What the tracker needs to see the clients of this daemon, and to reach other daemons.
pub(super) struct Context<'a> {
    pub(super) node: &'a mut Node,
    pub(super) connections: &'a Connections,
    pub(super) membership: &'a Membership,
    pub(super) follower: Option<&'a mut Follower>,
}

impl Context<'_> {
    fn is_alone(&self) -> bool {
        self.follower.is_none() && !self.membership.has_daemons(self.node)
    }
}

/// Finds out who uses the ids in the documents of one lane.
pub(super) struct IdTracker {
    inquiries: Inquiries,
    gateway_uses: IdUses,
    clock: Clock,
    quotas: Quotas,
    /// Whether no client may write here.
    is_read_only: bool,
}

impl IdTracker {
    pub(super) fn new(clock: Clock, quotas: Quotas, is_read_only: bool) -> Self {
        IdTracker {
            inquiries: Inquiries::default(),
            gateway_uses: IdUses::default(),
            clock,
            quotas,
            is_read_only,
        }
    }

    pub(super) fn deadline(&self) -> Option<Millis> {
        self.inquiries.deadline()
    }

    /// Starts inquiries about these ids, or keeps them going.
    pub(super) fn inquire(
        &mut self,
        now: Millis,
        cx: &mut Context,
        doc: &DocId,
        ids: &mut dyn Iterator<Item = ReplicaId>,
    ) {
        let new = Vec::from_iter(ids.filter(|id| self.inquiries.start(now, doc, *id)));
        if !new.is_empty() {
            self.ask_about(cx, doc, &new);
            self.report_users(now, cx, doc);
        }
    }

    /// Records that a gateway client uses an id.
    pub(super) fn add_use(
        &mut self,
        now: Millis,
        cx: &mut Context,
        doc: &DocId,
        replica: ReplicaId,
        used: Weak<IdUse>,
    ) {
        self.gateway_uses.add(doc, replica, used);
        if self.inquiries.is_open(doc, replica) {
            self.report_users(now, cx, doc);
        }
    }

    /// Protects the id of a peer that has just greeted, without waiting for the next round.
    pub(super) fn protect(&mut self, cx: &mut Context, replica: ReplicaId) {
        for doc in self.inquiries.docs_with(replica) {
            self.report_users(self.clock.now(), cx, &doc);
        }
    }

    /// Keeps the inquiries about these events going if they were relayed, so that the next ones need not wait.
    pub(super) fn prolong(&mut self, node: &Node, doc: &DocId, novel: &[Span]) {
        for span in novel {
            let is_relayed = || {
                let authors = node.doc(doc).and_then(Document::authors);
                authors.is_some_and(|it| it.within(*span).all(|(_, by)| by.basis == Basis::Sender))
            };
            if self.inquiries.is_open(doc, span.replica) && is_relayed() {
                self.inquiries.start(self.clock.now(), doc, span.replica);
            }
        }
    }

    /// Starts the inquiries that the node asks for, and the next round if it is due.
    pub(super) fn advance(&mut self, now: Millis, cx: &mut Context) {
        for doc in self.inquiries.advance(now) {
            self.ask_about(cx, &doc, &self.inquiries.ids(&doc));
            self.report_users(now, cx, &doc);
        }
        let doubts = Vec::from_iter(std::iter::from_fn(|| cx.node.poll_doubt()));
        for of_doc in doubts.chunk_by(|a, b| a.0 == b.0) {
            if let Some((doc, _)) = of_doc.first() {
                self.inquire(now, cx, doc, &mut of_doc.iter().map(|(_, id)| *id));
            }
        }
    }

    /// Handles a broadcast of another daemon. Returns `false` if it is not about ids.
    pub(super) fn receive(&mut self, cx: &mut Context, broadcast: &Broadcast) -> bool {
        let doc = &broadcast.doc;
        match Message::read(broadcast) {
            Some(Message::Question(ids)) => {
                let users =
                    |id: Id| (id, Vec::from_iter(self.users_here(cx, doc, id.0).into_iter().map(Into::into)));
                let found = Vec::from_iter(ids.into_iter().map(users).filter(|(_, users)| !users.is_empty()));
                if !found.is_empty() {
                    self.say(cx, doc, &Message::Answer(found));
                }
            }
            Some(Message::Answer(found)) => self.inquiries.record(doc, broadcast.author, found),
            None => return false,
        }
        true
    }

    fn ask_about(&mut self, cx: &mut Context, doc: &DocId, ids: &[ReplicaId]) {
        if !cx.is_alone() {
            Message::questions(ids).for_each(|question| self.say(cx, doc, &question));
        }
    }

    fn say(&mut self, cx: &mut Context, doc: &DocId, message: &Message) {
        let broadcast = self.inquiries.broadcast(cx.node.config().id, doc, message);
        if cx.node.broadcast(&broadcast)
            && let Some(follower) = &mut cx.follower
        {
            follower.relay(&broadcast);
        }
    }

    fn report_users(&self, now: Millis, cx: &mut Context, doc: &DocId) {
        let is_alone = cx.is_alone();
        let users = |id| (id, self.inquiries.users(doc, id, self.users_here(cx, doc, id), is_alone));
        let users = self.inquiries.ids(doc).into_iter().map(users).collect();
        cx.node.set_id_users(now, doc, users);
    }

    /// This daemon, if the id is its own, or else the clients that use the id and whose connections are not dead.
    fn users_here(&self, cx: &Context, doc: &DocId, replica: ReplicaId) -> Vec<IdUser> {
        if replica == cx.node.config().id {
            let mut daemon = IdUser::new(None);
            daemon.is_responsive = true;
            return vec![daemon];
        }
        let with = |mut user: IdUser, wire: &Wire, may_write: bool| {
            let can_deliver =
                may_write && !self.is_read_only && !wire.allowance(&self.quotas).has_refused(doc);
            if !can_deliver && !cx.node.sender(doc, None, false).is_strict() {
                user.claimed = ALL_EVENTS;
            }
            let liveness = wire.liveness();
            user.is_responsive = liveness == Liveness::Responsive;
            (liveness != Liveness::Dead).then_some(user)
        };
        let linked = cx.node.linked_users(doc, replica).filter_map(|(link, user)| {
            let wire = cx.connections.wire(link)?;
            with(user, wire, wire.granted().writes(doc))
        });
        let others =
            self.gateway_uses.of(doc, replica).filter_map(|it| with(it.user.clone(), &it.wire, it.may_write));
        linked.chain(others).collect()
    }
}
