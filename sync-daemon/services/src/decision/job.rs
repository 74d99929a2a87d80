//! [`Job`]: takes an [`Edit`] to its document's lane.
//!
//! The preconditions are checked and the edit begins in one turn of the lane, so nothing comes between them. An edit
//! of an existing document needs only that turn. A new document is first built outside the lane, so that a refused
//! edit leaves nothing behind.

use std::sync::Arc;
use std::time::Duration;

use crdt::doc::AnyDoc;
use crdt::sync::internal::{LARGE_VALUE, MAX_FREEING_DELTA};
use crdt::sync::{Document, Kind, Millis, OpenError};
use crdt::{ReplicaId, Replicated, VersionVector};
use sync_daemon_engine::documents::loading::{self, Loading};
use sync_daemon_engine::lane::driver::{Driver, Publish};
use sync_daemon_engine::quota::{Exceeded, Limit, Reservation};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::storage::Guard;
use tokio::sync::oneshot;

use super::Basis;
use super::attempts::Attempt;
use super::edit::{Edit, offload_if};
use super::idempotency::Recorder;
use super::intent::Intent;
use super::receipt::Receipt;
use super::refusal::Refusal;
use crate::content::native::{Doubts, Rules, kind_for};

/// How long a write with a condition waits for other daemons to provide its document.
const MAX_CATCH_UP: Duration = Duration::from_secs(10);
/// A daemon that has had no link to another for this many milliseconds does not wait for one.
const ALONE_AFTER: Millis = 30_000;

/// An edit on its way to a document.
pub(super) struct Job {
    intent: Arc<Intent>,
    edit: Edit,
    reservation: Reservation,
    /// The quota that is full, so that the edit is made only if it frees room.
    lacks_room: Option<Exceeded>,
    /// Whether the request has been counted towards the rate of edits.
    is_counted: bool,
    /// The conditions that the store checks in the present attempt.
    guard: Option<Guard>,
    /// Stores the receipt, if the request has an idempotency key.
    recorder: Option<Recorder>,
    has_caught_up: bool,
    doubts: Doubts,
    /// A new document with the edit in it.
    built: Option<AnyDoc>,
}

/// What a job has to do next.
enum Step {
    /// Other daemons may have more of the document.
    CatchUp(Loading),
    /// The document does not exist.
    Build(Kind, Rules),
    Edit(Kind, Rules),
}

/// Where a job is after a turn in the lane.
enum Turn {
    CatchUp(Box<Job>, Loading),
    Build(Box<Job>, Kind, Rules, ReplicaId),
    Refused(Box<Job>, Refusal),
    Editing(Editing),
}

/// An edit that has begun.
struct Editing {
    /// Its result, which only counts if the lane accepts the edit.
    receipt: oneshot::Receiver<(Result<Receipt, Refusal>, Box<Job>)>,
    accepted: oneshot::Receiver<Result<(), PeerError>>,
}

impl Job {
    pub(super) fn new(intent: Arc<Intent>, edit: Edit, is_counted: bool) -> Box<Self> {
        let (recorder, built) = (None, None);
        let (quotas, subject) = (intent.documents().quotas().clone(), intent.granted().subject().cloned());
        let reservation = Reservation::new(quotas, subject, intent.doc().clone());
        Box::new(Job {
            intent,
            edit,
            reservation,
            lacks_room: None,
            is_counted,
            guard: None,
            recorder,
            has_caught_up: false,
            doubts: Doubts::default(),
            built,
        })
    }

    /// Stores the receipt with the edit. Nobody sees the edit until both are on disk: otherwise a crash could
    /// lose the receipt while a peer keeps the edit, and a retry would then apply it again.
    pub(super) fn record_with(&mut self, recorder: Recorder) {
        self.recorder = Some(recorder);
    }

    /// Tries to make the edit. Returns the job for another attempt, and the state that the document had before.
    pub(super) async fn attempt(
        mut self: Box<Self>,
        guard: Option<Guard>,
    ) -> Result<(Box<Self>, Attempt<Receipt>, Basis), Refusal> {
        self.guard = guard;
        let intent = Arc::clone(&self.intent);
        let (documents, doc) = (intent.documents(), intent.doc());
        loop {
            let turn = documents.with_doc(doc, move |driver, now| {
                (Basis::of(driver, self.intent.doc()), self.turn(driver, now))
            });
            let (basis, turn) = turn.await?;
            let (job, attempt) = match turn.map_err(PeerError::Open)? {
                Turn::Editing(editing) => editing.finish().await?,
                Turn::Refused(job, refusal) => (job, Some(Attempt::Refused(refusal))),
                Turn::CatchUp(mut job, loading) => {
                    let kind = job.edit.creates().unwrap_or_else(|| kind_for(doc));
                    let patience = if job.has_condition() { MAX_CATCH_UP } else { loading::SEARCH };
                    let _ = tokio::time::timeout(patience, loading.wait(documents, doc, kind)).await;
                    job.has_caught_up = true;
                    (job, None)
                }
                Turn::Build(job, kind, rules, author) => {
                    // A copy of another document may have this daemon's events, which a `Doc` accepts only
                    // while it has another author. The lane makes the daemon its author again.
                    let is_copy = job.edit.update().is_some() && kind != Kind::YJS;
                    let empty = AnyDoc::create(kind, if is_copy { ReplicaId::MIN } else { author });
                    let empty = empty.ok_or(PeerError::Open(OpenError::UnknownKind(kind)))?;
                    offload_if(job.edit.is_slow(), move || job.build(empty, &rules)).await?
                }
            };
            self = job;
            if self.doubts.settle(documents, doc, &intent.identity()).await {
                self.reservation.clear();
            } else if let Some(attempt) = attempt {
                return Ok((self, attempt, basis));
            }
        }
    }

    /// Ends a job whose last attempt stands.
    pub(super) async fn finish(self: Box<Self>) {
        self.edit.finish(&self.intent).await;
    }

    fn turn(mut self: Box<Self>, driver: &mut Driver, now: Millis) -> Result<Turn, OpenError> {
        Ok(match self.next_step(driver, now) {
            Ok(Step::CatchUp(loading)) => Turn::CatchUp(self, loading),
            Ok(Step::Build(kind, rules)) => {
                let author = driver.node.author_of(self.intent.doc());
                Turn::Build(self, kind, rules, author)
            }
            Ok(Step::Edit(kind, rules)) => Turn::Editing(self.begin(driver, now, kind, rules)?),
            Err(refusal) => Turn::Refused(self, refusal),
        })
    }

    fn next_step(&mut self, driver: &mut Driver, now: Millis) -> Result<Step, Refusal> {
        let doc = self.intent.doc();
        let found = driver.node.kind(doc);
        if found == Some(Kind::DELETED) {
            return Err(Refusal::Deleted);
        } else if driver.is_lost(doc) {
            return Err(PeerError::Open(OpenError::Lost).into());
        }
        match self.loading(driver, now) {
            Some(loading) if !self.has_caught_up => return Ok(Step::CatchUp(loading)),
            Some(Loading::Missing) if self.has_condition() && loading::is_awaited(driver, doc) => {
                return Err(Refusal::CatchingUp);
            }
            _ => {}
        }
        let nothing = VersionVector::new();
        let version = driver.node.version(doc).unwrap_or(&nothing);
        let kind =
            if version.is_empty() { self.edit.creates().map(|kind| found.unwrap_or(kind)) } else { found };
        let kind = kind.ok_or(Refusal::NotFound)?;
        self.intent.preconditions().check_write(version)?;
        let rules = if self.edit.update().is_some() {
            Rules::of(driver, doc, kind, &self.intent.identity(), &self.doubts)
        } else {
            Rules::trusted()
        };
        if found.is_none() && self.built.is_none() {
            return Ok(Step::Build(kind, rules));
        }
        let bytes = self.edit.bytes();
        let admitted =
            if self.is_counted { self.reservation.add(bytes) } else { self.reservation.admit(bytes) };
        let may_free = kind == Kind::DOC && bytes <= MAX_FREEING_DELTA && driver.node.is_bulky(doc);
        self.lacks_room = match admitted {
            Err(exceeded) if exceeded.limit != Limit::Bytes || !may_free => {
                return Err(Refusal::OverQuota(exceeded));
            }
            admitted => admitted.err(),
        };
        self.is_counted = true;
        Ok(Step::Edit(kind, rules))
    }

    /// What to wait for before the daemon relies on its own copy of the document, or on having none.
    fn loading(&self, driver: &Driver, now: Millis) -> Option<Loading> {
        let found = Loading::in_lane(driver, self.intent.doc())?;
        let expects_link = now.saturating_sub(driver.node.last_daemon_loss().unwrap_or(0)) < ALONE_AFTER;
        let waits = if self.has_condition() {
            expects_link || loading::is_awaited(driver, self.intent.doc())
        } else {
            // The edit merges with whatever arrives later, so it waits only where it would without a link.
            expects_link && found == Loading::Missing
        };
        waits.then_some(found)
    }

    fn has_condition(&self) -> bool {
        self.guard.is_some() || !self.intent.preconditions().is_empty() || self.edit.has_tests()
    }

    /// Applies the edit to a new document. The attempt ends here if that fails, or if the document stays empty.
    fn build(mut self: Box<Self>, mut doc: AnyDoc, rules: &Rules) -> (Box<Self>, Option<Attempt<Receipt>>) {
        let attempt = match self.edit.apply(&self.intent, &mut doc, rules, &mut self.reservation) {
            Err(refusal) => Some(Attempt::Refused(refusal)),
            Ok(()) if doc.version().is_empty() => Some(Attempt::Unchanged(Receipt::nothing())),
            Ok(()) => {
                self.built = Some(doc);
                None
            }
        };
        (self, attempt)
    }

    fn begin(
        mut self: Box<Self>,
        driver: &mut Driver,
        now: Millis,
        kind: Kind,
        rules: Rules,
    ) -> Result<Editing, OpenError> {
        let (id, (reply, receipt), (answer, accepted)) =
            (self.intent.doc().clone(), oneshot::channel(), oneshot::channel());
        // Someone else may have created the document while this one was being built.
        let built = self.built.take().filter(|_| driver.node.kind(&id).is_none());
        let is_new = built.is_some();
        driver.expect_slow_if_large(&id);
        // Any other edit of a Yjs document than an update begins by ordering all its items.
        let is_update = self.edit.update().is_some();
        if self.edit.is_slow() || kind == Kind::YJS && !is_update {
            driver.expect_slow(&id);
        }
        let edit = move |doc: &mut AnyDoc| {
            let before = doc.version().clone();
            let applied = match built {
                Some(built) => {
                    *doc = built;
                    Ok(())
                }
                None => self.apply(doc, &rules),
            };
            let receipt = applied.map(|()| self.edit.receipt(doc, &before));
            let publish = match &receipt {
                Ok(receipt) if receipt.is_changed() => {
                    self.reservation.keep();
                    self.publish(receipt)
                }
                _ => Publish::AtOnce,
            };
            let _ = reply.send((receipt, self));
            ((), publish)
        };
        let run = if is_update { Driver::merge } else { Driver::edit };
        run(driver, now, &id, kind, edit, answer)?;
        if is_new && driver.has_store() {
            driver.node.evict_early(&id);
        }
        Ok(Editing { receipt, accepted })
    }

    /// Applies the edit. Without room, it is first tried on a copy.
    fn apply(&mut self, doc: &mut AnyDoc, rules: &Rules) -> Result<(), Refusal> {
        if let Some(exceeded) = &self.lacks_room {
            let original = doc.as_doc().ok_or_else(|| Refusal::OverQuota(exceeded.clone()))?;
            let mut trial = AnyDoc::Doc(original.fork(original.author()));
            self.edit.apply(&self.intent, &mut trial, rules, &mut self.reservation)?;
            let delta = trial.delta_since(doc.version());
            if delta.body.len() > MAX_FREEING_DELTA || doc.freed_bytes(&delta) < LARGE_VALUE {
                return Err(Refusal::OverQuota(exceeded.clone()));
            }
        }
        self.edit.apply(&self.intent, doc, rules, &mut self.reservation)
    }

    fn publish(&self, receipt: &Receipt) -> Publish {
        match (self.guard.clone(), self.recorder.as_ref().map(|recorder| recorder.swap(receipt))) {
            (None, None) => Publish::AtOnce,
            (guard, swap) => Publish::If(Box::new(Guard { swap, ..guard.unwrap_or_default() })),
        }
    }
}

impl Editing {
    async fn finish(self) -> Result<(Box<Job>, Option<Attempt<Receipt>>), Refusal> {
        let accepted = self.accepted.await.map_err(|_| PeerError::Stopped)?;
        let Ok((receipt, mut job)) = self.receipt.await else {
            return Err(accepted.err().unwrap_or(PeerError::Stopped).into());
        };
        let attempt = match accepted {
            // An edit that the store cannot take stays in memory, which the wait for disks reports.
            Ok(()) | Err(PeerError::Store(_)) => match receipt {
                Ok(receipt) if receipt.is_changed() => Attempt::Changed(receipt),
                Ok(receipt) => Attempt::Unchanged(receipt),
                Err(refusal) => Attempt::Refused(refusal),
            },
            Err(PeerError::Conflict | PeerError::Fenced) => Attempt::Revoked,
            Err(error) => Attempt::Refused(error.into()),
        };
        if !matches!(attempt, Attempt::Changed(_)) {
            job.reservation.clear();
        }
        Ok((job, Some(attempt)))
    }
}
