//! [`Job`]: takes an [`Edit`] to its document's lane.
//!
//! The preconditions are checked and the edit begins in one turn of the lane, so nothing comes between them. An edit
//! of an existing document needs only that turn. A new document is first built outside the lane, so that a refused
//! edit leaves nothing behind.

use std::time::Duration;

use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Document, Kind, Millis, OpenError};
use crdt::{ReplicaId, Replicated, VersionVector};
use tokio::sync::oneshot;

use super::answer::Receipt;
use super::edit::{Author, Edit, offload_if};
use super::idempotency::Recorder;
use super::over_quota;
use crate::api::docs;
use crate::api::etag::Preconditions;
use crate::api::problem::Problem;
use crate::api::response::Response;
use crate::content::native::{Rules, kind_for};
use crate::error::PeerError;
use crate::lane::driver::{Driver, Publish};
use crate::peer::Peer;
use crate::peer::loading::{self, Loading};
use crate::quota::{Quotas, Reservation};

/// How long a write waits for other daemons to provide its document.
const MAX_CATCH_UP: Duration = Duration::from_secs(10);
/// A daemon that has had no link to another for this many milliseconds does not wait for one.
const ALONE_AFTER: Millis = 30_000;

/// An edit on its way to a document.
pub(super) struct Job {
    doc: DocId,
    edit: Edit,
    preconditions: Preconditions,
    author: Author,
    reservation: Reservation,
    /// Whether the request has been counted towards the rate of edits.
    is_counted: bool,
    /// Stores the receipt, if the request has an idempotency key.
    recorder: Option<Recorder>,
    has_caught_up: bool,
    /// A new document with the edit in it.
    built: Option<AnyDoc>,
}

/// The result of one turn in the lane.
enum Step {
    /// Other daemons may have more of the document.
    CatchUp(Box<Job>, Loading),
    /// The document does not exist.
    Build(Box<Job>, Kind, Rules),
    Editing(Editing),
}

/// An edit that has begun.
struct Editing {
    /// Its result, which only counts if the lane accepts the edit.
    receipt: oneshot::Receiver<(Result<Receipt, Problem>, Reservation)>,
    accepted: oneshot::Receiver<Result<(), PeerError>>,
    recorder: Option<Recorder>,
}

impl Job {
    pub(super) fn new(
        doc: DocId,
        edit: Edit,
        preconditions: Preconditions,
        author: Author,
        quotas: Quotas,
        is_counted: bool,
    ) -> Box<Self> {
        let (recorder, built) = (None, None);
        let reservation = Reservation::new(quotas, author.identity.subject.clone(), doc.clone());
        Box::new(Job {
            doc,
            edit,
            preconditions,
            author,
            reservation,
            is_counted,
            recorder,
            has_caught_up: false,
            built,
        })
    }

    /// Stores the receipt ahead of the edit. Nobody sees the edit until both are on disk: otherwise a crash could
    /// lose the receipt while a peer keeps the edit, and a retry would then apply it again.
    pub(super) fn record_with(&mut self, recorder: Option<Recorder>) {
        self.recorder = recorder;
    }

    /// Makes the edit. After an error with a 4xx status, nothing was written.
    pub(super) async fn run(mut self: Box<Self>, peer: &Peer) -> Result<Receipt, Box<Response>> {
        let doc = self.doc.clone();
        loop {
            let step = peer.with_doc(&doc, move |driver, now| self.step(driver, now));
            self = match step.await.map_err(Problem::from)?? {
                Step::Editing(editing) => return Ok(editing.finish().await?),
                Step::CatchUp(mut job, loading) => {
                    let (peer, kind) =
                        (peer.downgrade(), job.edit.creates().unwrap_or_else(|| kind_for(&doc)));
                    let _ = tokio::time::timeout(MAX_CATCH_UP, loading.wait(&peer, &doc, kind)).await;
                    job.has_caught_up = true;
                    job
                }
                Step::Build(job, kind, rules) => {
                    // A copy of another document may have this daemon's events, which a `Doc` accepts only
                    // while it has another author. The lane makes the daemon its author again.
                    let is_copy = job.edit.update().is_some() && kind != Kind::YJS;
                    let empty = AnyDoc::create(kind, if is_copy { ReplicaId::MIN } else { peer.id() });
                    let empty =
                        empty.ok_or_else(|| Problem::from(PeerError::Open(OpenError::UnknownKind(kind))))?;
                    match offload_if(job.edit.is_slow(), move || job.build(empty, &rules)).await?? {
                        Some(job) => job,
                        None => return Ok(Receipt::nothing()),
                    }
                }
            };
        }
    }

    fn step(mut self: Box<Self>, driver: &mut Driver, now: Millis) -> Result<Step, Box<Response>> {
        let found = driver.node.kind(&self.doc);
        if found == Some(Kind::DELETED) {
            return Err(Box::new(docs::gone()));
        } else if driver.is_lost(&self.doc) {
            return Err(Problem::from(PeerError::Open(OpenError::Lost)).into());
        }
        match self.loading(driver, now) {
            Some(loading) if !self.has_caught_up => return Ok(Step::CatchUp(self, loading)),
            Some(Loading::Missing) if loading::is_awaited(driver, &self.doc) => return Err(catching_up()),
            _ => {}
        }
        let nothing = VersionVector::new();
        let version = driver.node.version(&self.doc).unwrap_or(&nothing);
        let kind =
            if version.is_empty() { self.edit.creates().map(|kind| found.unwrap_or(kind)) } else { found };
        let kind = kind.ok_or_else(docs::not_found)?;
        self.preconditions.check_write(version)?;
        let rules = if self.edit.update().is_some() {
            Rules::of(driver, &self.doc, kind, &self.author.identity)
        } else {
            Rules::trusted()
        };
        if found.is_none() && self.built.is_none() {
            return Ok(Step::Build(self, kind, rules));
        }
        let bytes = self.edit.bytes();
        let admitted =
            if self.is_counted { self.reservation.add(bytes) } else { self.reservation.admit(bytes) };
        admitted.map_err(|exceeded| over_quota(&exceeded))?;
        let editing = self.begin(driver, now, kind, rules);
        Ok(Step::Editing(editing.map_err(|error| Problem::from(PeerError::Open(error)))?))
    }

    /// What to wait for before the daemon relies on its own copy of the document, or on having none.
    fn loading(&self, driver: &Driver, now: Millis) -> Option<Loading> {
        let expects_link = || now.saturating_sub(driver.node.last_daemon_loss().unwrap_or(0)) < ALONE_AFTER;
        Loading::in_lane(driver, &self.doc)
            .filter(|_| loading::is_awaited(driver, &self.doc) || expects_link())
    }

    /// Applies the edit to a new document. Returns `None` if that stays empty.
    fn build(mut self: Box<Self>, mut doc: AnyDoc, rules: &Rules) -> Result<Option<Box<Self>>, Problem> {
        self.edit.apply(&self.doc, &mut doc, &self.author, rules, &mut self.reservation)?;
        self.built = Some(doc).filter(|doc| !doc.version().is_empty());
        Ok(self.built.is_some().then_some(self))
    }

    fn begin(
        mut self: Box<Self>,
        driver: &mut Driver,
        now: Millis,
        kind: Kind,
        rules: Rules,
    ) -> Result<Editing, OpenError> {
        let (id, (reply, receipt), (answer, accepted)) =
            (self.doc.clone(), oneshot::channel(), oneshot::channel());
        // Someone else may have created the document while this one was being built.
        let built = self.built.take().filter(|_| driver.node.kind(&id).is_none());
        // After the daemon's first edit of a document, the lane knows how long one takes.
        let is_first =
            driver.node.version(&id).is_none_or(|version| version.get(driver.node.config().id) == 0);
        if self.edit.is_slow() || is_first && docs::is_large(driver, &id) {
            driver.expect_slow(&id);
        }
        let recorder = self.recorder.clone();
        let edit = move |doc: &mut AnyDoc| {
            let before = doc.version().clone();
            let applied = match built {
                Some(built) => {
                    *doc = built;
                    Ok(())
                }
                None => self.edit.apply(&self.doc, doc, &self.author, &rules, &mut self.reservation),
            };
            let receipt = applied.map(|()| Receipt::of(doc, &before, self.edit.update()));
            let publish = match (&self.recorder, &receipt) {
                (Some(recorder), Ok(receipt)) if receipt.is_changed() => {
                    recorder.queue(receipt);
                    Publish::WhenDurable
                }
                _ => Publish::AtOnce,
            };
            if receipt.as_ref().is_ok_and(Receipt::is_changed) {
                self.reservation.keep();
            }
            let _ = reply.send((receipt, self.reservation));
            ((), publish)
        };
        driver.edit(now, &id, kind, edit, answer)?;
        Ok(Editing { receipt, accepted, recorder })
    }
}

impl Editing {
    async fn finish(mut self) -> Result<Receipt, Problem> {
        match self.accepted.await.map_err(|_| PeerError::Stopped)? {
            // An edit that the store cannot take stays in memory, which the wait for disks reports.
            Ok(()) | Err(PeerError::Store(_)) => self.receipt.await.map_err(|_| PeerError::Stopped)?.0,
            Err(error) => {
                self.recorder.inspect(Recorder::cancel);
                if let Ok((_, reservation)) = self.receipt.try_recv() {
                    reservation.release();
                }
                Err(error.into())
            }
        }
    }
}

fn catching_up() -> Box<Response> {
    let detail = "other daemons may have this document, and have not sent it yet; nothing was written";
    docs::not_yet("catching_up", detail)
}
