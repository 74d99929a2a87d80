//! The methods of [`Peer`] for transactions and reads that its store decides.

use std::sync::Arc;
use std::time::Duration;

use crdt::doc::{AnyDoc, Tx};
use crdt::sync::{DocId, Document, Kind, OpenError};
use crdt::{Doc, Replicated, VersionVector};
use tokio::sync::oneshot;

use super::decision::{Basis, Decision};
use super::{Peer, Written};
use crate::error::PeerError;
use crate::lane::driver::{Driver, Publish};
use crate::platform;

/// How long a call waits for the database of a fleet.
const PATIENCE: Duration = Duration::from_secs(10);

/// What [`Peer::transact_if`] requires. The default requires nothing.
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

impl Peer {
    /// Like [`transact`](Self::transact), but only if a condition holds. `edit` sees all edits that the store has
    /// committed before its own, and runs again if another member of the fleet commits first. Nobody sees the edit
    /// until it is durable, which it is when this returns.
    ///
    /// ```
    /// use sync_daemon::{Condition, Peer, PeerConfig, PeerError};
    ///
    /// # tokio::runtime::Runtime::new()?.block_on(async {
    /// let (peer, user) = (Peer::start(PeerConfig::new("daemon")).await?, "users/ada".parse()?);
    /// let is_new = Condition::default().absent();
    /// let created = peer.transact_if(&user, &is_new, |tx| tx.put("id", 1)).await?;
    /// let again = peer.transact_if(&user, &is_new, |tx| tx.put("id", 2)).await;
    /// assert!(matches!(again, Err(PeerError::OtherVersion)));
    ///
    /// let is_unchanged = Condition::default().version(created.version);
    /// peer.transact_if(&user, &is_unchanged, |tx| tx.put("id", 3)).await?;
    /// assert_eq!(peer.read_linearizable(&user, |doc| doc.get("/id")).await?, Some(Some(3.into())));
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// # })?;
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// [`PeerError::OtherVersion`] or [`PeerError::Fenced`] if the condition does not hold, [`PeerError::Conflict`] if
    /// other members kept committing first, and [`PeerError::NotDecider`] unless this peer [decides](Self::decides).
    /// After [`PeerError::Unavailable`] or [`PeerError::Store`], the edit may or may not be made. Otherwise as for
    /// [`try_transact`](Self::try_transact).
    pub async fn transact_if<R: Send + 'static>(
        &self,
        doc: &DocId,
        condition: &Condition,
        edit: impl Fn(&mut Tx<'_>) -> R + Send + Sync + 'static,
    ) -> Result<Written<R>, PeerError> {
        self.check_decider()?;
        let (mut decision, edit) =
            (Decision::new(self, doc, true, condition.fence.clone(), PATIENCE), Arc::new(edit));
        let decide = async {
            loop {
                decision.begin().await?;
                let (id, wanted, edit) = (doc.clone(), condition.version.clone(), Arc::clone(&edit));
                let (guard, (answer, written)) =
                    (decision.guard().cloned().unwrap_or_default(), oneshot::channel());
                let edit = move |doc: &mut AnyDoc| {
                    let run = |doc: &mut Doc| {
                        doc.try_transact(platform::wall_clock_ms(), |tx| Ok::<_, ()>(edit(tx))).ok()
                    };
                    let value = doc.as_doc_mut().and_then(run);
                    (
                        value.map(|value| Written { value, version: doc.version().clone() }),
                        Publish::If(Box::new(guard)),
                    )
                };
                let begin = move |driver: &mut Driver, now| {
                    let basis = Basis::of(driver, &id);
                    let is_deleted = driver.node.kind(&id) == Some(Kind::DELETED);
                    let begun = match wanted {
                        Some(wanted) if wanted != *basis.version() && !is_deleted => {
                            Err(PeerError::OtherVersion)
                        }
                        _ => driver.edit(now, &id, Kind::DOC, edit, answer).map_err(PeerError::Open),
                    };
                    (basis, begun)
                };
                let (basis, begun) = self.with_doc(doc, begin).await?;
                if let Err(refusal) = begun {
                    decision.confirm_lasting(basis.version()).await?;
                    return Err(refusal);
                }
                let written = match written.await.map_err(|_| PeerError::Stopped)? {
                    Err(PeerError::Conflict | PeerError::Fenced) => continue,
                    written => written?.ok_or(PeerError::OtherKind)?,
                };
                if written.version != *basis.version() || decision.confirm(&basis).await? {
                    return Ok(written);
                }
            }
        };
        self.await_decision(PATIENCE, decide).await.unwrap_or_else(|| Err(self.no_answer()))
    }

    /// Like [`read`](Self::read), but `read` sees only durable edits, and all that were durable when this was called,
    /// whichever member of a fleet made them. Returns `None` if the document has no edits or was deleted.
    /// [`transact_if`](Self::transact_if) has an example.
    ///
    /// # Errors
    /// [`PeerError::NotDecider`] unless this peer [decides](Self::decides); [`PeerError::Unavailable`] or
    /// [`PeerError::Store`] if the store does not answer; [`PeerError::Open`] if the document is not a [`Doc`].
    pub async fn read_linearizable<R: Send + 'static>(
        &self,
        doc: &DocId,
        read: impl FnOnce(&Doc) -> R + Send + 'static,
    ) -> Result<Option<R>, PeerError> {
        self.check_decider()?;
        let read = |doc: &mut AnyDoc| match doc.as_doc() {
            None if doc.kind() != Kind::DELETED => Err(OpenError::OtherKind(doc.kind()).into()),
            doc => Ok(doc.map(read)),
        };
        self.read_stored(doc, PATIENCE, read).await?.unwrap_or(Ok(None))
    }

    fn check_decider(&self) -> Result<(), PeerError> {
        if self.decides() { Ok(()) } else { Err(PeerError::NotDecider) }
    }
}
