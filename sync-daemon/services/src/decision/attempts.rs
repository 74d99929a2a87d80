//! [`Decision::decide`]: tries a write until its result stands.

use std::future::ready;

use sync_daemon_engine::documents::Documents;
use sync_daemon_store::error::PeerError;

use super::refusal::{Cause, Refusal};
use super::{Basis, Decision};

/// How one attempt at a write has ended.
pub(super) enum Attempt<T, E = Refusal> {
    /// The store has accepted the change.
    Changed(T),
    Unchanged(T),
    Refused(E),
    /// The store has refused the change, which was taken back.
    Revoked,
}

/// The end of an attempt, and the state that the document had before it.
pub(super) type Tried<T, E = Refusal> = Result<(Attempt<T, E>, Basis), E>;

/// A write that can be tried several times.
pub(super) trait Write {
    type Output: Send;
    type Error: From<PeerError> + Send;

    fn cause(refusal: &Self::Error) -> Cause;

    /// Checks the conditions, and writes under the decision's guard. An error is final, and is not confirmed.
    fn attempt(
        &mut self,
        decision: &Decision,
    ) -> impl Future<Output = Tried<Self::Output, Self::Error>> + Send;

    /// The result of the same write, if it has been made before.
    fn recall(
        &mut self,
        _: &Documents,
    ) -> impl Future<Output = Result<Option<Self::Output>, Self::Error>> + Send {
        ready(Ok(None))
    }

    /// Keeps a result for [`recall`](Self::recall). Returns `false` if another daemon has kept one first.
    fn remember(&mut self, _: &Documents, _: &Self::Output) -> impl Future<Output = bool> + Send {
        ready(true)
    }
}

impl Decision {
    /// Tries a write until its result stands, or the patience is used up.
    pub(super) async fn decide<W: Write>(mut self, write: &mut W) -> Result<W::Output, W::Error> {
        let refusal = loop {
            // Another daemon may have made the same write since the last attempt.
            if let Some(earlier) = write.recall(self.documents()).await? {
                return Ok(earlier);
            }
            if let Err(error) = self.begin().await {
                break error.into();
            }
            let (attempt, basis) = write.attempt(&self).await?;
            // The store has checked only what was written. Any other result may rest on a state that is stale, or
            // that may still be lost.
            let (result, stands) = match attempt {
                Attempt::Revoked => continue,
                Attempt::Changed(output) => (Ok(output), Ok(true)),
                Attempt::Unchanged(output) => (Ok(output), self.confirm(&basis).await),
                Attempt::Refused(refusal) => {
                    let stands = self.confirm_refusal(W::cause(&refusal), &basis).await;
                    (Err(refusal), stands)
                }
            };
            let output = match (stands, result) {
                (Ok(true), Ok(output)) => output,
                (Ok(true), Err(refusal)) => break refusal,
                (Ok(false), _) => continue,
                (Err(error), _) => break error.into(),
            };
            if write.remember(self.documents(), &output).await {
                return Ok(output);
            }
        };
        // The cause of the refusal may be the same write, which another daemon has just made.
        if W::cause(&refusal) != Cause::Daemon && self.documents().store().shared().is_some() {
            return write.recall(self.documents()).await?.ok_or(refusal);
        }
        Err(refusal)
    }

    /// Returns whether a refusal stands.
    async fn confirm_refusal(&self, cause: Cause, basis: &Basis) -> Result<bool, PeerError> {
        match cause {
            Cause::State => return self.confirm(basis).await,
            Cause::Lasting => self.confirm_lasting(basis.version()).await?,
            Cause::Absence => self.confirm_absence()?,
            Cause::Request | Cause::Daemon => {}
        }
        Ok(true)
    }
}
