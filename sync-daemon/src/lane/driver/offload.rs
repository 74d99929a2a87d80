//! Offloading: slow operations on a document run on a blocking thread, so that they do not delay its lane.
//!
//! The node lends the document out for the duration. Other work on that document waits until it is back.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use crdt::doc::{AnyDoc, Rollback, TentativeEdit};
use crdt::sync::{DocId, Document, Kind, Lent, Millis, OpenError};
use crdt::{Replicated, VersionVector};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::write_ahead::{Change, Reply};
use super::{Command, Driver, Publish};
use crate::error::PeerError;
use crate::platform;
use crate::store::Read;

/// If an operation on a document took at least this long, the next one runs outside the lane.
const SLOW: Duration = Duration::from_millis(1);
/// How many slow documents are remembered.
const MAX_SLOW: usize = 4096;

/// The documents on which the last operation was slow.
#[derive(Default)]
pub(super) struct SlowDocs(BTreeSet<DocId>);

impl SlowDocs {
    fn contains(&self, id: &DocId) -> bool {
        self.0.contains(id)
    }

    /// Records how long an operation on a document took.
    fn record(&mut self, id: &DocId, took: Duration) {
        if took < SLOW {
            self.0.remove(id);
        } else {
            if self.0.len() >= MAX_SLOW {
                self.0.clear();
            }
            self.0.insert(id.clone());
        }
    }
}

/// What to do after work on a document.
enum After {
    /// Give the document back, then call this.
    Call(Box<dyn FnOnce() + Send>),
    /// Give the document back once its edits are on disk, then call this.
    WriteAhead(Change, Reply),
    /// Roll back a refused edit, then do what the function makes of the error.
    RollBack(Rollback, Refuse),
    /// The store has a tombstone of this version, so a refused edit needs no rollback.
    Deleted(VersionVector, Refuse),
}

type Refuse = Box<dyn FnOnce(PeerError) -> After + Send>;

impl After {
    fn answer<R: Send + 'static>(answer: oneshot::Sender<R>, result: R) -> After {
        After::Call(Box::new(move || drop(answer.send(result))))
    }
}

/// A lent document on which an operation has finished.
pub(crate) struct Finished {
    lent: Lent<AnyDoc>,
    took: Duration,
    /// `None` when the work panicked.
    after: Option<After>,
}

impl Finished {
    fn on(mut lent: Lent<AnyDoc>, work: impl FnOnce(&mut Lent<AnyDoc>) -> After) -> Finished {
        let started = Instant::now();
        let after = catch_unwind(AssertUnwindSafe(|| work(&mut lent))).ok();
        if after.is_none() {
            tracing::error!(doc = %lent.id(), "an operation on a document panicked");
        }
        Finished { lent, took: started.elapsed(), after }
    }
}

impl Driver {
    /// Edits a document as [`Lent::try_edit`] does, and answers when the edit is visible to all, or was rolled back.
    pub(crate) fn edit<R: Send + 'static>(
        &mut self,
        now: Millis,
        id: &DocId,
        kind: Kind,
        edit: impl FnOnce(&mut AnyDoc) -> (R, Publish) + Send + 'static,
        answer: oneshot::Sender<Result<R, PeerError>>,
    ) -> Result<(), OpenError> {
        self.node.edit(now, id, kind, |_| ())?; // checks whether editing is allowed
        let (lent, has_store) = (self.node.lend(id).ok_or(OpenError::Parked)?, self.has_store());
        let work = move |lent: &mut Lent<AnyDoc>| match catch_unwind(AssertUnwindSafe(|| {
            lent.try_edit_tentatively(has_store, edit)
        })) {
            Ok(Ok(((value, publish), edit))) => {
                let change = match publish {
                    Publish::If(guard) if has_store && lent.edits().next().is_some() => {
                        Change::Guarded(guard, Box::new(edit))
                    }
                    Publish::WhenDurable => {
                        edit.confirm(lent);
                        Change::Edit
                    }
                    Publish::AtOnce | Publish::If(_) => {
                        edit.confirm(lent);
                        return After::answer(answer, Ok(value));
                    }
                };
                After::WriteAhead(change, Box::new(|stored| drop(answer.send(stored.map(|()| value)))))
            }
            Ok(Err(rollback)) => {
                After::RollBack(rollback, Box::new(|error| After::answer(answer, Err(error))))
            }
            Err(_) => {
                tracing::error!("an app's edit panicked");
                After::answer(answer, Err(PeerError::Panicked))
            }
        };
        self.work_with(now, lent, false, work);
        Ok(())
    }

    /// Makes the next operation on a document run outside the lane.
    pub(crate) fn expect_slow(&mut self, id: &DocId) {
        self.slow_docs.record(id, SLOW);
    }

    /// Runs `work` on a document in memory, and answers when the node has the document back. The work is
    /// offloaded if it is known to take `long`, or if the last operation on the document was slow.
    pub(crate) fn work_in<R: Send + 'static>(
        &mut self,
        now: Millis,
        id: &DocId,
        long: bool,
        work: impl FnOnce(&mut Lent<AnyDoc>) -> R + Send + 'static,
        answer: oneshot::Sender<R>,
    ) {
        let Some(lent) = self.node.lend(id) else { return };
        self.work_with(now, lent, long, move |lent| After::answer(answer, work(lent)));
    }

    fn work_with(
        &mut self,
        now: Millis,
        lent: Lent<AnyDoc>,
        long: bool,
        work: impl FnOnce(&mut Lent<AnyDoc>) -> After + Send + 'static,
    ) {
        if long || self.slow_docs.contains(lent.id()) {
            self.offload(lent, work);
        } else {
            self.finish_work(now, Finished::on(lent, work));
        }
    }

    /// Offloads the next operation that the node has queued.
    pub(super) fn offload_next(&mut self) {
        if let Some(lent) = self.node.next_aside() {
            self.offload(lent, |lent| {
                lent.work();
                After::Call(Box::new(|| ()))
            });
        }
    }

    fn offload(&self, lent: Lent<AnyDoc>, work: impl FnOnce(&mut Lent<AnyDoc>) -> After + Send + 'static) {
        self.offload_when_ready(lent, std::future::ready(work));
    }

    /// Waits for the `work` future, and offloads the closure that it returns.
    fn offload_when_ready<W: FnOnce(&mut Lent<AnyDoc>) -> After + Send + 'static>(
        &self,
        lent: Lent<AnyDoc>,
        work: impl Future<Output = W> + Send + 'static,
    ) {
        let commands = self.commands.clone();
        tokio::spawn(async move {
            let work = work.await;
            let finished = platform::offload(move || Box::new(Finished::on(lent, work))).await;
            // A lane that has stopped does not take the document back.
            if let (Some(finished), Some(commands)) = (finished, commands.upgrade()) {
                let _ = commands.send(Command::Offloaded(finished)).await;
            }
        });
    }

    /// Rolls back an edit that the store has refused, and then reports `error`.
    pub(super) fn revoke(
        &mut self,
        mut lent: Lent<AnyDoc>,
        edit: TentativeEdit,
        reply: Reply,
        error: PeerError,
    ) {
        let rollback = edit.revoke(&mut lent);
        self.roll_back(lent, rollback, Box::new(|_| After::Call(Box::new(|| reply(Err(error))))));
    }

    /// Gives an unchanged document back in a later turn of the lane, and then reports `error`.
    pub(super) fn give_back_later(&self, lent: Lent<AnyDoc>, reply: Reply, error: PeerError) {
        self.offload(lent, |_| After::Call(Box::new(|| reply(Err(error)))));
    }

    /// Rebuilds a document as it was before a refused edit. It stays lent meanwhile, so nobody sees the edit.
    fn roll_back(&mut self, lent: Lent<AnyDoc>, rollback: Rollback, refuse: Refuse) {
        let read = rollback.needs_stored().then(|| self.read_stored(lent.id().clone())).flatten();
        self.offload_when_ready(lent, async move {
            let stored = match read {
                Some(read) => read.await.ok().flatten().map(|(doc, _)| *doc),
                None => None,
            };
            move |lent: &mut Lent<AnyDoc>| {
                if let Some(tombstone) = stored.as_ref().filter(|doc| doc.kind() == Kind::DELETED) {
                    return After::Deleted(tombstone.version().clone(), refuse);
                }
                refuse(rollback.finish(lent, stored).map_or_else(
                    || {
                        tracing::error!(doc = %lent.id(), "cannot reload a document to roll back a rejected edit");
                        OpenError::Lost.into()
                    },
                    PeerError::from,
                ))
            }
        });
    }

    fn read_stored(&mut self, doc: DocId) -> Option<oneshot::Receiver<Read>> {
        match &mut self.follower {
            Some(follower) => Some(follower.read(doc)),
            None => self.store.as_ref().map(|store| store.read(doc)),
        }
    }

    /// Returns a document to the node, and resumes the work that waited for it.
    pub(super) fn finish_work(&mut self, now: Millis, finished: Finished) {
        let Finished { lent, took, after } = finished;
        let id = lent.id().clone();
        self.slow_docs.record(&id, took);
        let after = match after {
            Some(After::WriteAhead(change, reply)) => return self.write_ahead(now, lent, change, reply),
            Some(After::RollBack(rollback, refuse)) => return self.roll_back(lent, rollback, refuse),
            Some(After::Deleted(version, refuse)) => {
                // The tombstone takes the place of the lent document, which the node then drops.
                self.learn(now, &id, Kind::DELETED, &version);
                let after = Some(refuse(OpenError::Deleted.into()));
                return self.finish_work(now, Finished { lent, took, after });
            }
            Some(After::Call(after)) => Some(after),
            None => None,
        };
        let had_events = self.node.version(&id).is_some_and(|version| !version.is_empty());
        self.node.give_back(now, lent);
        if had_events && self.node.kind(&id).is_none() {
            self.follow_again(now, &id);
        }
        if let Some(after) = after {
            after();
        }
        self.resume_waiting(now, id);
    }
}
