//! Deleting a document that meets a client's conditions.

use std::sync::Arc;

use crdt::VersionVector;
use crdt::sync::{Kind, Millis, OpenError};
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::storage::Guard;
use tokio::sync::oneshot;

use super::attempts::{Attempt, Tried, Write};
use super::intent::Intent;
use super::refusal::{Cause, Refusal};
use super::{Basis, Decision};

/// Deletes the document, and returns the version of the deletion.
pub async fn delete(intent: &Arc<Intent>) -> Result<VersionVector, Refusal> {
    let (decision, mut deletion) = (intent.decision(false), Deletion(intent));
    // Only a condition has to wait for the store.
    if decision.guard().is_none() {
        return decision.decide(&mut deletion).await;
    }
    intent.in_time(decision.decide(&mut deletion)).await?
}

struct Deletion<'a>(&'a Arc<Intent>);

impl Write for Deletion<'_> {
    type Output = VersionVector;
    type Error = Refusal;

    fn cause(refusal: &Refusal) -> Cause {
        refusal.cause()
    }

    async fn attempt(&mut self, decision: &Decision) -> Tried<VersionVector> {
        if self.0.granted().is_withdrawn() {
            return Err(Refusal::Withdrawn);
        }
        let (documents, doc) = (self.0.documents(), self.0.doc());
        let (intent, guard) = (Arc::clone(self.0), decision.guard().cloned());
        let delete = move |driver: &mut Driver, now| {
            (Basis::of(driver, intent.doc()), begin(driver, now, &intent, guard))
        };
        // A condition has to see the edits that are in progress, so it waits until the document is in the lane.
        let (basis, begun) = if decision.guard().is_some() {
            documents.with_doc(doc, delete).await?
        } else {
            documents.with(doc, delete).await?
        };
        let attempt = match begun {
            Ok(deleted) => match deleted.await.unwrap_or(Err(PeerError::Stopped)) {
                Err(PeerError::Conflict | PeerError::Fenced) => Attempt::Revoked,
                // The wait for the disk reports a store that has failed.
                Ok(()) | Err(PeerError::Store(_)) => Attempt::Changed(documents.version(doc).await?),
                Err(error) => return Err(error.into()),
            },
            Err(refusal) => Attempt::Refused(refusal),
        };
        Ok((attempt, basis))
    }
}

/// Checks the preconditions, and starts the deletion. The channel reports whether the store has accepted it.
fn begin(
    driver: &mut Driver,
    now: Millis,
    intent: &Intent,
    guard: Option<Guard>,
) -> Result<oneshot::Receiver<Result<(), PeerError>>, Refusal> {
    let (doc, subject) = (intent.doc(), intent.granted().subject().cloned());
    if driver.node.kind(doc) == Some(Kind::DELETED) {
        return Err(Refusal::Deleted);
    } else if driver.is_lost(doc) && driver.node.version(doc).is_none_or(VersionVector::is_empty) {
        return Err(PeerError::Open(OpenError::Lost).into());
    }
    let version = driver.node.version(doc);
    version.map_or(Ok(()), |version| intent.preconditions().check_write(version))?;
    let (is_absent, (reply, deleted)) = (version.is_none_or(VersionVector::is_empty), oneshot::channel());
    match guard {
        Some(_) if is_absent => return Err(Refusal::NotFound),
        Some(guard) => {
            driver.record_deleter(doc, subject);
            driver.delete_if(now, doc, guard, Box::new(|result| drop(reply.send(result))));
        }
        None if driver.node.delete(now, doc) => {
            driver.record_deleter(doc, subject);
            drop(reply.send(Ok(())));
        }
        None if driver.node.kind(doc) == Some(Kind::DELETED) => return Err(Refusal::Deleted),
        None => return Err(Refusal::NotFound),
    }
    Ok(deleted)
}
