//! Transactions and reads that the store decides.

use std::sync::Arc;
use std::time::Duration;

use crdt::doc::{AnyDoc, Tx};
use crdt::sync::{DocId, Document, Kind, OpenError};
use crdt::{Doc, Replicated, VersionVector};
use sync_daemon_engine::documents::{Documents, Written};
use sync_daemon_engine::lane::driver::{Driver, Publish};
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;
use tokio::sync::oneshot;

use super::attempts::{Attempt, Tried, Write};
use super::refusal::Cause;
use super::{Basis, Decision};
use crate::decision::linearizable::read_stored;

/// How long a call waits for the database of a fleet.
const PATIENCE: Duration = Duration::from_secs(10);

/// What `Peer::transact_if` requires. The default requires nothing.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct Condition {
    version: Option<VersionVector>,
    fence: Option<(String, u64)>,
}

impl Condition {
    /// Requires that the document has exactly this version.
    pub fn version(self, version: VersionVector) -> Self {
        Condition { version: Some(version), ..self }
    }

    /// Requires that the document has no edits yet.
    pub fn absent(self) -> Self {
        self.version(VersionVector::new())
    }

    /// Requires that the lease of this name is held under this fencing number.
    pub fn fence(self, lease: impl Into<String>, fence: u64) -> Self {
        Condition { fence: Some((lease.into(), fence)), ..self }
    }
}

/// Like [`transact`](Documents::transact), but only if a condition holds. `edit` sees all edits that the store has
/// committed before its own, and runs again if another member of the fleet commits first. Nobody sees the edit
/// until it is durable, which it is when this returns.
pub async fn transact_if<R: Send + 'static>(
    documents: &Documents,
    doc: &DocId,
    condition: &Condition,
    edit: impl Fn(&mut Tx<'_>) -> R + Send + Sync + 'static,
) -> Result<Written<R>, PeerError> {
    let decision = Decision::new(documents, doc, true, condition.fence.clone(), PATIENCE);
    let mut transaction = Transaction { doc, condition, edit: Arc::new(edit) };
    let decided = documents.store().await_decision(PATIENCE, decision.decide(&mut transaction)).await;
    decided.unwrap_or_else(|| Err(documents.store().no_answer()))
}

struct Transaction<'a, F> {
    doc: &'a DocId,
    condition: &'a Condition,
    edit: Arc<F>,
}

impl<R: Send + 'static, F: Fn(&mut Tx<'_>) -> R + Send + Sync + 'static> Write for Transaction<'_, F> {
    type Output = Written<R>;
    type Error = PeerError;

    /// The document has another version or cannot be opened, and more edits change neither.
    fn cause(_: &PeerError) -> Cause {
        Cause::Lasting
    }

    async fn attempt(&mut self, decision: &Decision) -> Tried<Written<R>, PeerError> {
        let (id, wanted, edit) = (self.doc.clone(), self.condition.version.clone(), Arc::clone(&self.edit));
        let guard = decision.guard().cloned().unwrap_or_default();
        let (answer, written) = oneshot::channel();
        let edit = move |doc: &mut AnyDoc| {
            let run =
                |doc: &mut Doc| doc.try_transact(platform::wall_clock_ms(), |tx| Ok::<_, ()>(edit(tx))).ok();
            let value = doc.as_doc_mut().and_then(run);
            let written = value.map(|value| Written { value, version: doc.version().clone() });
            (written, Publish::If(Box::new(guard)))
        };
        let begin = move |driver: &mut Driver, now| {
            let basis = Basis::of(driver, &id);
            let is_deleted = driver.node.kind(&id) == Some(Kind::DELETED);
            let begun = match wanted {
                Some(wanted) if wanted != *basis.version() && !is_deleted => Err(PeerError::OtherVersion),
                _ => driver.edit(now, &id, Kind::DOC, edit, answer).map_err(PeerError::Open),
            };
            (basis, begun)
        };
        let (basis, begun) = decision.documents().with_doc(self.doc, begin).await?;
        if let Err(refusal) = begun {
            return Ok((Attempt::Refused(refusal), basis));
        }
        let attempt = match written.await.map_err(|_| PeerError::Stopped)? {
            Ok(Some(written)) if written.version == *basis.version() => Attempt::Unchanged(written),
            Ok(Some(written)) => Attempt::Changed(written),
            Ok(None) => return Err(PeerError::OtherKind),
            Err(PeerError::Conflict | PeerError::Fenced) => Attempt::Revoked,
            Err(error) => return Err(error),
        };
        Ok((attempt, basis))
    }
}

/// Like [`read`](Documents::read), but `read` sees only durable edits, and all that were durable when this was called,
/// whichever member of a fleet made them. Returns `None` if the document has no edits or was deleted.
pub async fn read_linearizable<R: Send + 'static>(
    documents: &Documents,
    doc: &DocId,
    read: impl FnOnce(&Doc) -> R + Send + 'static,
) -> Result<Option<R>, PeerError> {
    let read = |doc: &mut AnyDoc| match doc.as_doc() {
        None if doc.kind() != Kind::DELETED => Err(OpenError::OtherKind(doc.kind()).into()),
        doc => Ok(doc.map(read)),
    };
    read_stored(documents, doc, PATIENCE, read).await?.unwrap_or(Ok(None))
}
