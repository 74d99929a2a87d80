//! Reading a document in a state that is durable, and no older than any write that was confirmed before.

use std::time::Duration;

use crdt::Replicated;
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, Kind, OpenError};
use tokio::sync::oneshot;

use super::Peer;
use super::decision::{Basis, MIN_PATIENCE};
use crate::api::docs::is_large;
use crate::error::PeerError;
use crate::lane::driver::Driver;
use crate::platform;

/// What the lane has found.
enum Found<F> {
    Nothing,
    /// It is reading this state.
    Reading(Basis),
    /// Its copy has edits that the shared store lacks, or lacks some that were committed before them.
    Unsettled(F),
}

impl Peer {
    /// Calls `read` with a document or its tombstone. Returns `None` if the document has no edits.
    pub(crate) async fn read_stored<R: Send + 'static, F: FnOnce(&mut AnyDoc) -> R + Send + 'static>(
        &self,
        doc: &DocId,
        patience: Duration,
        read: F,
    ) -> Result<Option<R>, PeerError> {
        let patience = patience.max(MIN_PATIENCE);
        let (id, is_shared, (answer, result)) =
            (doc.clone(), self.shared_store().is_some(), oneshot::channel());
        let begin = move |driver: &mut Driver, now| {
            let basis = Basis::of(driver, &id);
            if driver.is_lost(&id) {
                return Err(OpenError::Lost);
            } else if basis.version().is_empty() {
                return Ok(Found::Nothing);
            } else if is_shared && !basis.is_stored() {
                return Ok(Found::Unsettled(read));
            }
            let is_slow = driver.node.kind(&id) == Some(Kind::YJS) || is_large(driver, &id);
            driver.work_in(now, &id, is_slow, |lent| lent.edit(read), answer);
            Ok(Found::Reading(basis))
        };
        let find = async {
            self.refresh(doc).await?;
            match self.with_doc(doc, begin).await?? {
                Found::Nothing => Ok(None),
                Found::Reading(basis) => {
                    let result = result.await.map_err(|_| PeerError::Panicked)?;
                    let is_saved =
                        basis.is_stored() || self.wait_saved(doc, basis.version(), patience).await?;
                    if is_saved { Ok(Some(result)) } else { Err(self.no_answer()) }
                }
                Found::Unsettled(read) => {
                    let stored = self.storage()?.load(doc).await?;
                    let Some(mut stored) = stored.filter(|it| !it.version().is_empty()) else {
                        return Ok(None);
                    };
                    platform::offload(move || Some(read(&mut stored))).await.ok_or(PeerError::Panicked)
                }
            }
        };
        self.ask_store(patience, find).await
    }
}
