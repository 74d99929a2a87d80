//! [`Offloader`]: runs slow operations on a document on a blocking thread, so that they do not delay its lane.
//!
//! The node lends the document out for the duration. Other work on that document waits until it is back.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use crdt::doc::{AnyDoc, Rollback};
use crdt::internal::sorted::SortedMap;
use crdt::sync::{Authors, DocId, Document, Kind, Offloaded, OpenError};
use crdt::{Replicated, VersionVector};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform::{self, Queue};
use sync_daemon_store::storage::Read;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::Command;
use super::write_ahead::{Change, Publish, Reply};

/// If an operation on a document took at least this long, the next one runs outside the lane.
const SLOW: Duration = Duration::from_millis(1);
/// How many slow documents are remembered.
const MAX_SLOW: usize = 4096;

/// An operation on an offloaded document. It is boxed, so that the code that runs it is compiled only once.
pub(super) type Job = Box<dyn FnOnce(&mut Offloaded<AnyDoc>) -> After + Send>;

/// What to do after work on a document.
pub(super) enum After {
    /// Give the document back.
    Nothing,
    /// Give the document back, then call this.
    Call(Box<dyn FnOnce() + Send>),
    /// Give the document back once its edits are on disk, then call this.
    WriteAhead(Change, Reply),
    /// Roll back a refused edit, then do what the function makes of the error.
    RollBack(Rollback, Refuse),
    /// The store has a tombstone of this version, so a refused edit needs no rollback.
    Deleted(VersionVector, Refuse),
}

pub(super) type Refuse = Box<dyn FnOnce(PeerError) -> After + Send>;

impl After {
    pub(super) fn answer<R: Send + 'static>(answer: oneshot::Sender<R>, result: R) -> After {
        After::Call(Box::new(move || drop(answer.send(result))))
    }
}

/// An offloaded document on which an operation has finished.
pub struct Finished {
    offloaded: Offloaded<AnyDoc>,
    took: Duration,
    after: After,
}

impl Finished {
    fn on(mut offloaded: Offloaded<AnyDoc>, job: Job) -> Finished {
        let started = Instant::now();
        let after = catch_unwind(AssertUnwindSafe(|| job(&mut offloaded))).unwrap_or_else(|_| {
            tracing::error!(doc = %offloaded.id(), "an operation on a document panicked");
            After::Nothing
        });
        Finished { offloaded, took: started.elapsed(), after }
    }
}

/// Decides where a lane's jobs run. The offloaded ones come back as [`Command::Offloaded`].
pub(super) struct Offloader {
    /// The documents whose next job is offloaded, usually because the last one was slow.
    slow: SortedMap<DocId, Queue>,
    /// Whom the ids of each offloaded document belong to.
    owners: SortedMap<DocId, Authors>,
    commands: mpsc::WeakSender<Command>,
    is_app: bool,
}

impl Offloader {
    pub(super) fn new(commands: mpsc::WeakSender<Command>, is_app: bool) -> Self {
        Offloader { slow: SortedMap::new(), owners: SortedMap::new(), commands, is_app }
    }

    /// Makes the next job on a document run outside the lane.
    pub(super) fn expect_slow(&mut self, id: &DocId, queue: Queue) {
        if self.slow.len() >= MAX_SLOW {
            self.slow.clear();
        }
        let expected = self.slow.entry(id.clone()).or_insert(queue);
        *expected = queue.max(*expected);
    }

    pub(super) fn expects_slow(&self, id: &DocId) -> bool {
        self.slow.contains_key(id)
    }

    /// The owners of the ids in an offloaded document. The edits that it got before it left may still be on their way to the store,
    /// whose records say who has written them.
    pub(super) fn owners(&self, id: &DocId) -> Option<&Authors> {
        self.owners.get(id)
    }

    /// Runs a job now, unless it is known to take `long` or the last one on its document was slow. Then it is offloaded.
    /// So is the snapshot of a document that the job has made much larger.
    pub(super) fn run(&mut self, offloaded: Offloaded<AnyDoc>, long: bool, job: Job) -> Option<Finished> {
        if let Some(queue) = long.then_some(Queue::Long).or_else(|| self.slow.get(offloaded.id()).copied()) {
            self.offload_when_ready(offloaded, queue, std::future::ready(job));
            return None;
        }
        let finished = Finished::on(offloaded, job);
        if finished.offloaded.needs_snapshot() {
            let Finished { offloaded, after, .. } = finished;
            self.offload(offloaded, Box::new(|_| after));
            return None;
        }
        Some(finished)
    }

    /// Records how long a job took, and returns its document and what is left to do.
    pub(super) fn finish(
        &mut self,
        Finished { mut offloaded, took, after }: Finished,
    ) -> (Offloaded<AnyDoc>, After) {
        self.owners.remove(offloaded.id());
        // A window would have to wait for its document, behind whatever else other threads are working on.
        let is_shown = self.is_app && offloaded.doc_mut().is_watched();
        if took < SLOW || is_shown {
            self.slow.remove(offloaded.id());
        } else {
            self.expect_slow(offloaded.id(), Queue::Long);
        }
        (offloaded, after)
    }

    pub(super) fn offload(&mut self, offloaded: Offloaded<AnyDoc>, job: Job) {
        self.offload_when_ready(offloaded, Queue::Long, std::future::ready(job));
    }

    fn offload_when_ready(
        &mut self,
        mut offloaded: Offloaded<AnyDoc>,
        queue: Queue,
        job: impl Future<Output = Job> + Send + 'static,
    ) {
        let owners = offloaded.doc_mut().authors().map(Authors::owners_only);
        if let Some(owners) = owners.filter(|owners| !owners.is_empty()) {
            self.owners.insert(offloaded.id().clone(), owners);
        }
        let commands = self.commands.clone();
        tokio::spawn(async move {
            let job = job.await;
            let job: Job = Box::new(|offloaded| {
                let after = job(offloaded);
                offloaded.prepare_snapshot();
                after
            });
            let finished = platform::offload_in(queue, move || Box::new(Finished::on(offloaded, job))).await;
            // A lane that has stopped does not take the document back.
            if let (Some(finished), Some(commands)) = (finished, commands.upgrade()) {
                let _ = commands.send(Command::Offloaded(finished)).await;
            }
        });
    }

    /// Rebuilds a document as it was before a refused edit, from the stored copy if one is being `read`. It stays offloaded
    /// meanwhile, so nobody sees the edit.
    pub(super) fn roll_back(
        &mut self,
        offloaded: Offloaded<AnyDoc>,
        rollback: Rollback,
        read: Option<oneshot::Receiver<Read>>,
        refuse: Refuse,
    ) {
        self.offload_when_ready(offloaded, Queue::Long, async move {
            let stored = match read {
                Some(read) => read.await.ok().flatten().map(|(doc, _)| *doc),
                None => None,
            };
            Box::new(move |offloaded: &mut Offloaded<AnyDoc>| {
                if let Some(tombstone) = stored.as_ref().filter(|doc| doc.kind() == Kind::DELETED) {
                    return After::Deleted(tombstone.version().clone(), refuse);
                }
                let Some(error) = rollback.finish(offloaded, stored) else {
                    tracing::error!(doc = %offloaded.id(), "cannot reload a document to roll back a rejected edit");
                    return refuse(OpenError::Lost.into());
                };
                refuse(error.into())
            }) as Job
        });
    }
}

/// What the closure of an edit returns to its caller.
type Value = Box<dyn Any + Send>;
type Answer = Box<dyn FnOnce(Result<Value, PeerError>) + Send>;
type Apply = Box<dyn FnOnce(&mut AnyDoc) -> (Value, Publish) + Send>;

/// An edit and the answer to its caller, without their types.
pub(super) struct Edit {
    apply: Apply,
    answer: Answer,
}

impl Edit {
    pub(super) fn new<R: Send + 'static>(
        edit: impl FnOnce(&mut AnyDoc) -> (R, Publish) + Send + 'static,
        answer: oneshot::Sender<Result<R, PeerError>>,
    ) -> Edit {
        let apply = Box::new(|doc: &mut AnyDoc| {
            let (value, publish) = edit(doc);
            (Box::new(value) as Value, publish)
        });
        Edit { apply, answer: Edit::answer_to(answer) }
    }

    /// This is a function of its own, so that all edits with the same type of result share its code.
    fn answer_to<R: Send + 'static>(answer: oneshot::Sender<Result<R, PeerError>>) -> Answer {
        // The value always is an `R`, as it comes from `apply`.
        let typed = |value: Value| value.downcast().map(|value| *value).map_err(|_| PeerError::Panicked);
        Box::new(move |result| drop(answer.send(result.and_then(typed))))
    }

    /// Applies the edit, and says whether it is published, waits for the store, or has to be rolled back.
    pub(super) fn run(self, offloaded: &mut Offloaded<AnyDoc>, has_store: bool) -> After {
        let Edit { apply, answer } = self;
        let tried = catch_unwind(AssertUnwindSafe(|| offloaded.try_edit_tentatively(has_store, apply)));
        let ((value, publish), edit) = match tried {
            Ok(Ok(applied)) => applied,
            Ok(Err(rollback)) => {
                return After::RollBack(
                    rollback,
                    Box::new(|error| After::Call(Box::new(|| answer(Err(error))))),
                );
            }
            Err(_) => {
                tracing::error!("an app's edit panicked");
                return After::Call(Box::new(|| answer(Err(PeerError::Panicked))));
            }
        };
        let change = match publish {
            Publish::If(guard) if has_store && offloaded.edits().next().is_some() => {
                Change::Guarded(guard, Box::new(edit))
            }
            Publish::WhenDurable => {
                edit.confirm(offloaded);
                Change::Edit
            }
            Publish::AtOnce | Publish::If(_) => {
                edit.confirm(offloaded);
                return After::Call(Box::new(|| answer(Ok(value))));
            }
        };
        After::WriteAhead(change, Box::new(|stored| answer(stored.map(|()| value))))
    }
}
