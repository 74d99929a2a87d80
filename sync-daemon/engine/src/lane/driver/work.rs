//! The driver's steps for work on a document: waiting until it is in memory, lending it to a job, and taking it back.

use crdt::VersionVector;
use crdt::doc::{AnyDoc, Rollback};
use crdt::sync::{DocId, Kind, Millis, Offloaded, OpenError};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;
use sync_daemon_store::platform::Queue;
use sync_daemon_store::reserved::is_reserved;
use sync_daemon_store::storage::Read;
use tokio::sync::oneshot;

use super::offload::{After, Edit, Finished, Job, Refuse};
use super::{Command, Driver, LaneStore, Publish, Work};
use crate::lane::OFFLOAD_EVENTS;
use crate::wire::Haste;

/// A document that takes this much memory is large, however few events it has.
const LARGE_MEMORY: usize = 512 << 10;

impl Driver {
    /// Does work on a document, now or once it was read from the store.
    pub(super) fn work_on(&mut self, now: Millis, doc: DocId, work: Work) {
        if self.node.ensure(&doc) {
            self.run_work(now, work);
        } else {
            self.waiting_for_load.entry(doc).or_default().push(work);
        }
    }

    /// An app's closure may panic, which must not stop everything else.
    pub(super) fn run_work(&mut self, now: Millis, work: Work) {
        let run = std::panic::AssertUnwindSafe(|| work(self, now));
        if std::panic::catch_unwind(run).is_err() {
            tracing::error!("an app's closure panicked");
        }
    }

    /// Asks the store to read a document.
    pub(super) fn load(&mut self, doc: DocId) {
        if let Some(follower) = self.store.follower_mut() {
            return follower.load(doc);
        }
        let commands = self.commands.clone();
        let Some(store) = self.store.embedded() else { return };
        // A deletion may have replaced the document since the node asked for it, and not be stored yet.
        let expected = self.node.durable(&doc).filter(|_| self.node.kind(&doc) != Some(Kind::DELETED));
        let told = store.read_at_least(doc.clone(), expected.cloned().unwrap_or_default());
        tokio::spawn(async move {
            // A store that is closing does not answer.
            if let (Ok(read), Some(commands)) = (told.await, commands.upgrade()) {
                let _ = commands.send(Command::Loaded { doc, read }).await;
            }
        });
    }

    pub(super) fn finish_load(&mut self, now: Millis, doc: DocId, read: Read) {
        let author = self.node.author_of(&doc);
        let read = read.map(|(mut read, bytes)| {
            read.set_author(author);
            (*read, bytes)
        });
        if read.is_none() {
            self.repair.mark_unreadable(&self.node, &doc);
        }
        self.node.loaded(now, &doc, read);
        if is_reserved(doc.as_str()) {
            self.mark_unneeded(&doc);
        }
        self.resume_waiting(now, doc);
    }

    /// Does the work that waited for a document which is now in memory.
    pub(super) fn resume_waiting(&mut self, now: Millis, doc: DocId) {
        self.repair.check_restored(&mut self.node, self.store.embedded(), &doc);
        self.apply_updates(now, &doc);
        for work in self.waiting_for_load.remove(&doc).unwrap_or_default() {
            self.work_on(now, doc.clone(), work);
        }
        self.waiters.mark_changed(doc);
    }

    /// Edits a document as [`Offloaded::try_edit`] does, and answers when the edit is visible to all, or was rolled back.
    pub fn edit<R: Send + 'static>(
        &mut self,
        now: Millis,
        id: &DocId,
        kind: Kind,
        edit: impl FnOnce(&mut AnyDoc) -> (R, Publish) + Send + 'static,
        answer: oneshot::Sender<Result<R, PeerError>>,
    ) -> Result<(), OpenError> {
        self.open_for_edit(now, id, kind)?;
        self.run_edit(now, id, Edit::new(edit, answer))
    }

    /// Like [`edit`](Self::edit), for edits that have been made elsewhere, as in an import. Their document may have any name.
    pub fn merge<R: Send + 'static>(
        &mut self,
        now: Millis,
        id: &DocId,
        kind: Kind,
        merge: impl FnOnce(&mut AnyDoc) -> (R, Publish) + Send + 'static,
        answer: oneshot::Sender<Result<R, PeerError>>,
    ) -> Result<(), OpenError> {
        self.node.edit(now, id, kind, |_| ())?;
        self.run_edit(now, id, Edit::new(merge, answer))
    }

    /// Checks that a document may be edited here, and creates it if needed. Links still bring documents of any name,
    /// because their edits have been made already.
    pub fn open_for_edit(&mut self, now: Millis, id: &DocId, kind: Kind) -> Result<(), OpenError> {
        let is_empty = self.node.version(id).is_none_or(VersionVector::is_empty);
        if is_empty && id.is_ambiguous() && !self.is_lost(id) {
            return Err(OpenError::AmbiguousName);
        }
        self.node.edit(now, id, kind, |_| ())
    }

    fn run_edit(&mut self, now: Millis, id: &DocId, edit: Edit) -> Result<(), OpenError> {
        let offloaded = self.node.offload(id).ok_or(OpenError::Parked)?;
        let has_store = self.has_store();
        self.run_or_offload(now, offloaded, false, Box::new(move |offloaded| edit.run(offloaded, has_store)));
        Ok(())
    }

    /// Makes the next operation on a document run outside the lane.
    pub fn expect_slow(&mut self, id: &DocId) {
        self.offloader.expect_slow(id, Queue::Long);
    }

    /// Makes the next operation run outside the lane if its document [is large](Self::is_large). It does not wait for
    /// work that is known to be long.
    pub fn expect_slow_if_large(&mut self, id: &DocId) {
        if self.is_large(id) {
            self.offloader.expect_slow(id, Queue::Uncertain);
        }
    }

    /// A document on which short work may be done right here: it is in memory, and its last operation was not slow.
    pub fn quick_doc(&self, id: &DocId) -> Option<&AnyDoc> {
        self.node.doc(id).filter(|_| !self.offloader.expects_slow(id))
    }

    /// Whether going through all of a document would hold up its lane. The shortest request can do that, for example
    /// by emptying a list.
    pub fn is_large(&self, id: &DocId) -> bool {
        let events = match self.node.doc(id) {
            // One event is a change with any number of operations.
            #[cfg(feature = "gateways")]
            Some(AnyDoc::Automerge(doc)) => doc.operations(),
            _ => self.node.version(id).map_or(0, VersionVector::total),
        };
        events >= OFFLOAD_EVENTS || self.node.memory_of(id) >= LARGE_MEMORY
    }

    /// Like [`work_in`](Self::work_in), for a function that may read the whole document.
    pub fn read_in<R: Send + 'static>(
        &mut self,
        now: Millis,
        id: &DocId,
        read: impl FnOnce(&mut AnyDoc) -> R + Send + 'static,
        answer: oneshot::Sender<R>,
    ) {
        // Converting a Yjs document is slow, because the order of its items has to be computed first.
        let long = self.node.kind(id) == Some(Kind::YJS);
        self.expect_slow_if_large(id);
        self.work_in(now, id, long, |offloaded| offloaded.edit(read), answer);
    }

    /// Runs `work` on a document in memory, and answers when the node has the document back. The work is
    /// offloaded if it is known to take `long`, or if the last operation on the document was slow.
    pub fn work_in<R: Send + 'static>(
        &mut self,
        now: Millis,
        id: &DocId,
        long: bool,
        work: impl FnOnce(&mut Offloaded<AnyDoc>) -> R + Send + 'static,
        answer: oneshot::Sender<R>,
    ) {
        self.run_job(now, id, long, Box::new(|offloaded| After::answer(answer, work(offloaded))));
    }

    /// Runs a job on a document, if that is in memory.
    pub(super) fn run_job(&mut self, now: Millis, id: &DocId, long: bool, job: Job) {
        if let Some(offloaded) = self.node.offload(id) {
            self.run_or_offload(now, offloaded, long, job);
        }
    }

    fn run_or_offload(&mut self, now: Millis, offloaded: Offloaded<AnyDoc>, long: bool, job: Job) {
        if let Some(finished) = self.offloader.run(offloaded, long, job) {
            let (offloaded, after) = self.offloader.finish(finished);
            if let Some(id) = self.continue_after(now, offloaded, after) {
                self.resume_waiting(now, id);
            }
        }
    }

    /// Offloads the next operation that the node has queued.
    pub(super) fn offload_next(&mut self) {
        let Some(offloaded) = self.node.next_offloaded() else { return };
        let job = |offloaded: &mut Offloaded<AnyDoc>| {
            offloaded.work();
            After::Nothing
        };
        self.offloader.offload(offloaded, Box::new(job));
    }

    /// Rolls back a refused edit, with a copy from the store if that is needed.
    pub(super) fn roll_back(&mut self, offloaded: Offloaded<AnyDoc>, rollback: Rollback, refuse: Refuse) {
        let read = rollback.needs_stored().then(|| self.read_stored(offloaded.id().clone())).flatten();
        self.offloader.roll_back(offloaded, rollback, read, refuse);
    }

    fn read_stored(&mut self, doc: DocId) -> Option<oneshot::Receiver<Read>> {
        match &mut self.store {
            LaneStore::Memory => None,
            LaneStore::Embedded { store, .. } => Some(store.read(doc)),
            LaneStore::Shared { follower, .. } => Some(follower.read(doc)),
        }
    }

    /// Takes back a document from an offloaded job.
    pub(super) fn finish_work(&mut self, now: Millis, finished: Finished) {
        let (offloaded, after) = self.offloader.finish(finished);
        let Some(id) = self.continue_after(now, offloaded, after) else { return };
        // The work that waits lends the document out again. With steady requests, links would never get their turn.
        self.handle_outputs();
        self.transmit(Haste::Prompt);
        self.resume_waiting(now, id);
    }

    /// Returns a document to the node, unless there is more to do. Returns its name if it is back.
    pub(super) fn continue_after(
        &mut self,
        now: Millis,
        offloaded: Offloaded<AnyDoc>,
        after: After,
    ) -> Option<DocId> {
        let id = offloaded.id().clone();
        let answer = match after {
            After::WriteAhead(change, reply) => {
                self.write_ahead(now, offloaded, change, reply);
                return None;
            }
            After::RollBack(rollback, refuse) => {
                self.roll_back(offloaded, rollback, refuse);
                return None;
            }
            After::Deleted(version, refuse) => {
                // The tombstone takes the place of the offloaded document, which the node then drops.
                self.learn(now, &id, Kind::DELETED, &version);
                return self.continue_after(now, offloaded, refuse(OpenError::Deleted.into()));
            }
            After::Call(answer) => Some(answer),
            After::Nothing => None,
        };
        let had_events = self.node.version(&id).is_some_and(|version| !version.is_empty());
        self.node.give_back(now, offloaded);
        if had_events && self.node.kind(&id).is_none() {
            self.follow_again(now, &id);
        }
        if let Some(answer) = answer {
            answer();
        }
        Some(id)
    }

    /// Erases in memory what is garbage, and what the embedded store has trimmed. Has the store drop its garbage.
    pub(super) fn handle_trimmed(&mut self, now: Millis) {
        for doc in self.trimmer.take_changed() {
            if let Some(version) = self.trimmer.find_garbage(&self.node, &self.store, &doc) {
                self.trim(now, doc, version, None);
            }
        }
        for (doc, job) in self.large_values.take_due(now, &self.quotas) {
            let id = doc.clone();
            self.work_on(now, doc, Box::new(move |driver, now| driver.run_job(now, &id, true, job)));
        }
        self.trimmer.compact_when_durable(self.large_values.take_shrunk());
        self.trimmer.request_compactions(&self.node, &self.store);
        let trimmed = self.store.embedded().map(|store| store.state.take_trimmed(self.lane));
        for (doc, trim) in trimmed.unwrap_or_default() {
            if trim.has_dead_marks {
                let (id, before) = (doc.clone(), trim.before.clone());
                self.work_on(
                    now,
                    doc.clone(),
                    Box::new(move |driver, now| driver.remove_dead_marks(now, &id, before)),
                );
            }
            self.trim(now, doc, trim.before, Some(trim.erased));
        }
    }

    /// Removes the trash and the marks of the text that was deleted up to a version, and then has the store drop them. The
    /// document must be in memory. This is an edit, so an app or a mirror leaves it to the daemons that may write.
    pub fn remove_dead_marks(&mut self, now: Millis, doc: &DocId, before: VersionVector) {
        if !self.node.may_clean_up(doc) {
            return;
        }
        let wall = platform::wall_clock_ms();
        let remove = move |content: &mut AnyDoc| {
            if let Some(content) = content.as_doc_mut() {
                content.erase_deleted_marks(&before, wall);
            }
            ((), Publish::AtOnce)
        };
        self.expect_slow_if_large(doc);
        let (unheard, _) = oneshot::channel();
        if let Err(error) = self.edit(now, doc, Kind::DOC, remove, unheard) {
            tracing::warn!(%doc, %error, "cannot empty the trash or remove the formatting of erased text");
            return;
        }
        // The edit may run in another thread, and this waits for its end.
        let id = doc.clone();
        let compact = move |driver: &mut Driver, _| {
            let version = driver.node.version(&id).cloned().unwrap_or_default();
            driver.trimmer.compact_when_durable(vec![(id, version)]);
        };
        self.work_on(now, doc.clone(), Box::new(compact));
    }

    /// Whether a document is in use here without some events of a version, so that trimming it would miss them.
    pub fn is_behind(&self, doc: &DocId, version: &VersionVector) -> bool {
        self.node.is_in_use(doc) && self.node.version(doc).is_some_and(|here| !here.covers(version))
    }

    /// Trims a document up to a version, if it is in memory. Then sends [`Trimmed`](crate::event::Event::Trimmed) if the store has `erased`
    /// that much.
    pub fn trim(&mut self, now: Millis, doc: DocId, before: VersionVector, erased: Option<u64>) {
        let Some(job) = self.trimmer.trim(&self.node, &doc, before, erased) else { return };
        // A document that is being loaded may have been read before the store trimmed it, so this waits for it.
        let id = doc.clone();
        self.work_on(now, doc, Box::new(move |driver, now| driver.run_job(now, &id, true, job)));
    }
}
