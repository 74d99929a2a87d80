//! Runs the [inquiries](crate::authors::inquiries) of a lane, and passes their results to its node.

use std::sync::Weak;

use crdt::sync::{Basis, Broadcast, DocId, Document, IdUser, Millis};
use crdt::{ReplicaId, Span};

use super::Driver;
use crate::authors::inquiries::{Id, Message};
use crate::authors::uses::{ALL_EVENTS, IdUse};
use crate::net::conn::{Liveness, Wire};

impl Driver {
    /// Finds out who uses these ids. On a daemon that is alone, the result is in the next
    /// [`Sender`](crdt::sync::Sender) already.
    pub(crate) fn inquire(&mut self, now: Millis, doc: &DocId, ids: impl IntoIterator<Item = ReplicaId>) {
        let new = Vec::from_iter(ids.into_iter().filter(|id| self.inquiries.start(now, doc, *id)));
        if !new.is_empty() {
            self.ask_about(doc, &new);
            self.report_users(now, doc);
        }
    }

    /// Records that a gateway client uses an id.
    #[cfg_attr(not(feature = "gateways"), allow(dead_code))]
    pub(crate) fn add_id_use(&mut self, now: Millis, doc: &DocId, replica: ReplicaId, used: Weak<IdUse>) {
        self.id_uses.add(doc, replica, used);
        if self.inquiries.is_open(doc, replica) {
            self.report_users(now, doc);
        }
    }

    /// Protects the id of a peer that has just greeted, without waiting for the next round.
    pub(super) fn protect_id(&mut self, replica: ReplicaId) {
        for doc in self.inquiries.docs_with(replica) {
            self.report_users(self.now(), &doc);
        }
    }

    /// Keeps the inquiries about these events going if they were relayed, so that the next ones need not wait.
    pub(super) fn prolong_inquiries(&mut self, doc: &DocId, novel: &[Span]) {
        for span in novel {
            let is_relayed = || {
                let authors = self.node.doc(doc).and_then(Document::authors);
                authors.is_some_and(|it| it.within(*span).all(|(_, by)| by.basis == Basis::Sender))
            };
            if self.inquiries.is_open(doc, span.replica) && is_relayed() {
                self.inquiries.start(self.now(), doc, span.replica);
            }
        }
    }

    /// Starts the inquiries that the node asks for, and the next round if it is due.
    pub(super) fn advance_inquiries(&mut self, now: Millis) {
        for doc in self.inquiries.advance(now) {
            self.ask_about(&doc, &self.inquiries.ids(&doc));
            self.report_users(now, &doc);
        }
        let doubts = Vec::from_iter(std::iter::from_fn(|| self.node.poll_doubt()));
        for of_doc in doubts.chunk_by(|a, b| a.0 == b.0) {
            if let Some((doc, _)) = of_doc.first() {
                self.inquire(now, doc, of_doc.iter().map(|(_, id)| *id));
            }
        }
    }

    /// Handles a broadcast of another daemon.
    pub(super) fn deliver_broadcast(&mut self, broadcast: Broadcast) {
        let doc = &broadcast.doc;
        match Message::read(&broadcast) {
            Some(Message::Question(ids)) => {
                let users =
                    |id: Id| (id, Vec::from_iter(self.users_here(doc, id.0).into_iter().map(Into::into)));
                let found = Vec::from_iter(ids.into_iter().map(users).filter(|(_, users)| !users.is_empty()));
                if !found.is_empty() {
                    self.say(doc, &Message::Answer(found));
                }
            }
            Some(Message::Answer(found)) => self.inquiries.record(doc, broadcast.author, found),
            None => self.on_broadcast.iter().for_each(|deliver| deliver(broadcast.clone())),
        }
    }

    fn is_alone(&self) -> bool {
        self.follower.is_none() && !self.has_daemons()
    }

    fn ask_about(&mut self, doc: &DocId, ids: &[ReplicaId]) {
        if !self.is_alone() {
            Message::questions(ids).for_each(|question| self.say(doc, &question));
        }
    }

    fn say(&mut self, doc: &DocId, message: &Message) {
        let broadcast = self.inquiries.broadcast(self.node.config().id, doc, message);
        self.broadcast(&broadcast);
    }

    fn report_users(&mut self, now: Millis, doc: &DocId) {
        let is_alone = self.is_alone();
        let users = |id| (id, self.inquiries.users(doc, id, self.users_here(doc, id), is_alone));
        let users = self.inquiries.ids(doc).into_iter().map(users).collect();
        self.node.set_id_users(now, doc, users);
    }

    /// This daemon, if the id is its own, or else the clients that use the id and whose connections are not dead.
    fn users_here(&self, doc: &DocId, replica: ReplicaId) -> Vec<IdUser> {
        if replica == self.node.config().id {
            let mut daemon = IdUser::new(None);
            daemon.is_responsive = true;
            return vec![daemon];
        }
        let with = |mut user: IdUser, wire: &Wire, may_write: bool| {
            let can_deliver =
                may_write && !self.is_read_only && !wire.allowance(&self.quotas).has_refused(doc);
            if !can_deliver && !self.node.sender(doc, None, false).is_strict() {
                user.claimed = ALL_EVENTS;
            }
            let liveness = wire.liveness();
            user.is_responsive = liveness == Liveness::Responsive;
            (liveness != Liveness::Dead).then_some(user)
        };
        let linked = self.node.linked_users(doc, replica).filter_map(|(link, user)| {
            let wire = &self.connections.get(&link)?.wire;
            with(user, wire, wire.access().writes(doc))
        });
        let others =
            self.id_uses.of(doc, replica).filter_map(|it| with(it.user.clone(), &it.wire, it.may_write));
        linked.chain(others).collect()
    }
}
