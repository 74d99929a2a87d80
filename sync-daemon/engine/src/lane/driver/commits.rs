//! The driver's steps that pass changes to the store, and that follow when it has committed or refused them, or has failed.

use std::sync::Arc;

use crdt::doc::AnyDoc;
use crdt::internal::sorted::SortedSet;
use crdt::sync::{DocId, Document, Input, Kind, Millis, Offloaded};
use crdt::{Delta, VersionVector};
use sync_daemon_store::embedded::Store;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::storage::shared::Predecessor;
use sync_daemon_store::storage::{Guard, Record, Violation};

use super::offload::After;
use super::repair::Repairs;
use super::store::Append;
use super::write_ahead::{Change, Outcome, Reply};
use super::{Driver, LaneStore};
use crate::event::Event;

impl Driver {
    /// Whether the peer has a store, either embedded or shared.
    pub fn has_store(&self) -> bool {
        !matches!(self.store, LaneStore::Memory)
    }

    /// The embedded store.
    pub fn store(&self) -> Option<&Store> {
        self.store.embedded()
    }

    /// Marks the embedded store as failed, for tests. Does nothing without one.
    #[cfg(any(test, feature = "test-support"))]
    pub fn fail_store(&self) {
        if let Some(store) = self.store.embedded() {
            store.state.fail("injected by a test".to_owned());
        }
    }

    /// Lets the edits of a busy document wait for up to 10 ms, before they go to the store and to gateway clients.
    pub fn gather(&mut self, now: Millis, doc: &DocId) {
        self.gathering.begin(now, doc);
    }

    /// Whether the edits of a document are being [gathered](Self::gather). Its waiters are checked when that ends.
    pub fn is_gathering(&self, doc: &DocId) -> bool {
        self.gathering.includes(doc)
    }

    /// Notes that this turn's edits of a document come from a client that does not wait for the disk before its next
    /// edit. They may [share a later commit](Store::append_typed).
    pub fn mark_typed(&mut self, doc: &DocId) {
        self.batch.mark_typed(doc.clone());
    }

    /// Queues a delta of the node for the store.
    pub(super) fn queue_delta(&mut self, doc: DocId, kind: Kind, delta: Arc<Delta>) {
        // Other members of a fleet get an edit only after its commit, so there it must not wait.
        let due = if self.store.follower().is_some() {
            Some(delta)
        } else {
            self.gathering.hold(&doc, kind, delta)
        };
        if let Some(delta) = due {
            self.batch.push(doc, kind, delta);
        }
    }

    pub(super) fn end_due_gatherings(&mut self, now: Millis) {
        while let Some(doc) = self.gathering.pop_due(now) {
            self.end_gathering(&doc);
            self.waiters.mark_changed(doc);
        }
    }

    fn end_gathering(&mut self, doc: &DocId) {
        for (kind, delta) in self.gathering.end(doc) {
            self.batch.push(doc.clone(), kind, delta);
        }
    }

    /// Takes the deltas of the next document from the batch. Those of the `typed` documents may share a later commit.
    pub(super) fn next_appends(&mut self, typed: &SortedSet<DocId>) -> Option<Vec<Append>> {
        if !self.has_store() {
            self.batch.discard();
            return None;
        }
        let mut appends = Vec::new();
        for record in self.batch.pop(&self.node)? {
            let is_typed = typed.contains(&record.doc);
            appends.extend(self.prepare_append(record, None, is_typed));
        }
        Some(appends)
    }

    /// The waiting change of a document, with its guard. A change that cannot be stored any more is refused.
    pub(super) fn guarded_append(&mut self, doc: &DocId) -> Option<Append> {
        let guard = self.write_ahead.guard(doc)?;
        let seen = self.store.follower().map_or(0, |follower| follower.last_commit(doc));
        let guard = Box::new(Guard { seen, ..guard.clone() });
        let Some(record) = self.write_ahead.guarded_record(&self.node, doc) else {
            self.refuse_write_ahead(self.now(), doc, Violation::Conflict);
            return None;
        };
        self.prepare_append(record, Some(guard), false)
    }

    /// Returns `None` for a delta that a shared store must not get now.
    fn prepare_append(
        &mut self,
        mut record: Record,
        guard: Option<Box<Guard>>,
        is_typed: bool,
    ) -> Option<Append> {
        self.stamp(&mut record);
        let after = match self.store.follower_mut() {
            Some(follower) => follower.predecessor_of_next(&record.doc, guard.is_some())?,
            None => Predecessor::default(),
        };
        Some(Append { record, guard, is_typed, after })
    }

    fn stamp(&mut self, record: &mut Record) {
        let doc = self.node.doc(&record.doc).or_else(|| self.write_ahead.doc(&record.doc));
        let authors = doc.and_then(Document::authors).or_else(|| self.offloader.owners(&record.doc));
        self.stamper.stamp(record, authors);
    }

    /// What the embedded store needs to repair its damage. Everything that the node has output must be with the store.
    pub(super) fn take_repairs(&mut self) -> Option<Repairs> {
        let LaneStore::Embedded { store, rewrites, .. } = &mut self.store else { return None };
        let repairs = rewrites.take_repairs(&self.node, store, self.lane);
        // An offloaded document comes back by itself. An evicted one is loaded now, which quarantines it.
        for doc in rewrites.absent_suspects() {
            self.node.ensure(&doc);
            self.handle_outputs();
        }
        Some(repairs)
    }

    /// Handles the commits and the failure that the embedded store has reported.
    pub(super) fn handle_durable(&mut self) {
        let Some(store) = self.store.embedded() else { return };
        let now = self.now();
        let has_just_failed = store.state.take_failure(self.lane);
        for (doc, version) in store.state.take_durable(self.lane) {
            self.finish_commit(now, &doc, version);
        }
        if has_just_failed {
            self.waiters.mark_all_changed();
            self.fail_write_ahead(now);
        }
    }

    /// Reacts to the commit of this lane's deltas.
    pub(super) fn finish_commit(&mut self, now: Millis, doc: &DocId, version: VersionVector) {
        self.emit(Event::Durable { doc: doc.clone(), version: version.clone() });
        self.finish_write_ahead(now, doc, &version);
        self.mark_durable(now, doc, version);
        self.repair.check_restored(&mut self.node, self.store.embedded(), doc);
    }

    pub(super) fn mark_durable(&mut self, now: Millis, doc: &DocId, version: VersionVector) {
        self.waiters.mark_changed(doc.clone());
        self.node.handle(now, Input::Durable { doc: doc.clone(), version });
    }

    /// Has the change feed name the subject for a deletion. Call this after a deletion, or just before [`delete_if`](Self::delete_if).
    pub fn record_deleter(&mut self, doc: &DocId, subject: Option<Arc<str>>) {
        if let Some(subject) = subject.filter(|_| self.has_store()) {
            self.stamper.record_deleter(doc.clone(), subject);
        }
    }

    /// Deletes a document that is in memory and not empty, if the guard holds.
    pub fn delete_if(&mut self, now: Millis, doc: &DocId, guard: Guard, reply: Reply) {
        if !self.has_store() {
            self.node.delete(now, doc);
            return reply(Ok(()));
        }
        match self.node.offload(doc) {
            Some(offloaded) => self.write_ahead(now, offloaded, Change::Deletion(Box::new(guard)), reply),
            None => {
                self.stamper.forget_deleter(doc);
                reply(Err(PeerError::Conflict));
            }
        }
    }

    /// Passes a change of an offloaded document to the store, and keeps the document until the store has decided.
    pub(super) fn write_ahead(
        &mut self,
        now: Millis,
        offloaded: Offloaded<AnyDoc>,
        change: Change,
        reply: Reply,
    ) {
        // The store must get earlier deltas first.
        self.end_gathering(offloaded.id());
        self.handle_outputs();
        match self.write_ahead.add(&self.node, &mut self.batch, offloaded, change, reply) {
            Some(outcome) => self.end_write_ahead(now, outcome),
            None => self.fail_write_ahead(now),
        }
    }

    /// Publishes the waiting change of a document if `durable` includes it.
    pub(super) fn finish_write_ahead(&mut self, now: Millis, doc: &DocId, durable: &VersionVector) {
        if let Some(outcome) = self.write_ahead.finish(&self.node, doc, durable) {
            self.end_write_ahead(now, outcome);
        }
    }

    /// Takes back the waiting change of a document, which the store has refused.
    pub(super) fn refuse_write_ahead(&mut self, now: Millis, doc: &DocId, violation: Violation) {
        if let Some(outcome) = self.write_ahead.refuse(doc, violation) {
            self.end_write_ahead(now, outcome);
        }
    }

    /// Ends the wait of all changes if the store has failed.
    fn fail_write_ahead(&mut self, now: Millis) {
        let Some(reason) = self.store.failure() else { return };
        for (waiting, is_unsent) in self.write_ahead.take_all() {
            let Some(storage) = self.store.storage() else { return };
            let outcome = waiting.fail(is_unsent, storage, &reason);
            self.end_write_ahead(now, outcome);
        }
    }

    fn end_write_ahead(&mut self, now: Millis, outcome: Outcome) {
        let refuse =
            |reply: Reply, violation: Violation| After::Call(Box::new(move || reply(Err(violation.into()))));
        match outcome {
            Outcome::Publish(waiting, result) => {
                let (doc, stored, reply) = waiting.publish(now, &mut self.node);
                // The node asks for these deltas to be stored, but the store has them already.
                self.handle_outputs();
                self.batch.remove(&doc, &stored);
                reply(result);
                self.resume_waiting(now, doc);
            }
            Outcome::RollBack(offloaded, rollback, reply, violation) => {
                self.roll_back(offloaded, rollback, Box::new(move |_| refuse(reply, violation)));
            }
            // The document comes back in a later turn. This may be the end of one, when work that resumes would no
            // longer reach the store.
            Outcome::GiveBack(offloaded, reply, violation) => {
                self.stamper.forget_deleter(offloaded.id());
                self.offloader.offload(offloaded, Box::new(move |_| refuse(reply, violation)));
            }
        }
    }
}
