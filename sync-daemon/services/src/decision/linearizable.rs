//! Reading a document in a state that is durable, and no older than any write that was confirmed before.

use std::time::Duration;

use crdt::Replicated;
use crdt::doc::AnyDoc;
use crdt::sync::{DocId, OpenError};
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::lane::driver::Driver;
use sync_daemon_engine::store_handle::MIN_PATIENCE;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::platform;
use tokio::sync::oneshot;

use super::Basis;

/// What the lane has found.
enum Found<F> {
    Nothing,
    /// It is reading this state.
    Reading(Basis),
    /// Its copy has edits that the shared store lacks, or lacks some that were committed before them.
    Unsettled(F),
}

/// Calls `read` with a document or its tombstone. Returns `None` if the document has no edits.
pub async fn read_stored<R: Send + 'static, F: FnOnce(&mut AnyDoc) -> R + Send + 'static>(
    documents: &Documents,
    doc: &DocId,
    patience: Duration,
    read: F,
) -> Result<Option<R>, PeerError> {
    let patience = patience.max(MIN_PATIENCE);
    let (id, is_shared, (answer, result)) =
        (doc.clone(), documents.store().shared().is_some(), oneshot::channel());
    let begin = move |driver: &mut Driver, now| {
        let basis = Basis::of(driver, &id);
        if driver.is_lost(&id) {
            return Err(OpenError::Lost);
        } else if basis.version().is_empty() {
            return Ok(Found::Nothing);
        } else if is_shared && !basis.is_stored() {
            return Ok(Found::Unsettled(read));
        }
        driver.read_in(now, &id, read, answer);
        Ok(Found::Reading(basis))
    };
    let find = async {
        documents.refresh(doc).await?;
        match documents.with_doc(doc, begin).await?? {
            Found::Nothing => Ok(None),
            Found::Reading(basis) => {
                let result = result.await.map_err(|_| PeerError::Panicked)?;
                let is_saved =
                    basis.is_stored() || documents.wait_saved(doc, basis.version(), patience).await?;
                if is_saved { Ok(Some(result)) } else { Err(documents.store().no_answer()) }
            }
            Found::Unsettled(read) => {
                let stored = documents.store().storage()?.load(doc).await?;
                let Some(mut stored) = stored.filter(|it| !it.version().is_empty()) else {
                    return Ok(None);
                };
                platform::offload(move || Some(read(&mut stored))).await.ok_or(PeerError::Panicked)
            }
        }
    };
    documents.store().ask(patience, find).await
}
