//! [`OnBase`]: a write is made on the version that its writer has read.

use std::sync::Arc;

use crdt::Replicated;
use crdt::doc::AnyDoc;
use sync_daemon_store::error::PeerError;
use sync_daemon_store::throttle::warn_throttled;

use super::etag::ETag;
use super::intent::Intent;
use super::receipt::Receipt;
use super::refusal::Refusal;
use crate::bases::{Base, Bases};
use crate::content::json::{self, Conflict, JsonEdit, JsonOptions};

/// The version that a write is made on.
pub struct OnBase {
    bases: Bases,
    base: Arc<Base>,
    /// The base with the edit in it. This is what the writer's JSON now stands for, so it can be the next base.
    result: Option<Arc<Base>>,
    /// The changes that the edit has left out.
    conflicts: Vec<Conflict>,
}

impl OnBase {
    /// Finds the base with this tag, and waits until the document here includes it.
    pub async fn find(intent: &Intent, bases: &Bases, tag: &str) -> Result<Self, Refusal> {
        let found = intent.in_time(bases.find(intent.doc(), tag)).await;
        // Nothing has been written yet, so a late answer leaves no outcome open.
        let found = found.map_err(|_| Refusal::BaseUnavailable)?;
        let Some(base) = found? else {
            let is_deleted = intent.documents().is_deleted(intent.doc()).await;
            return Err(if is_deleted { Refusal::Deleted } else { Refusal::UnknownBase });
        };
        catch_up(intent, &base).await?;
        Ok(OnBase { bases: bases.clone(), base, result: None, conflicts: Vec::new() })
    }

    /// Makes an edit on the base, and merges it into the document.
    pub(super) fn write(
        &mut self,
        intent: &Intent,
        doc: &mut AnyDoc,
        now: u64,
        edit: &JsonEdit,
        options: &JsonOptions,
        admit: &mut dyn FnMut(usize) -> bool,
    ) -> Result<(), Refusal> {
        let mut earlier = None;
        self.conflicts.clear();
        if doc.version() == self.base.version() {
            json::write_if(doc, now, edit, options, admit).map_err(Refusal::Json)?;
        } else {
            let base = earlier.insert(self.base.load().ok_or(Refusal::UnknownBase)?);
            self.conflicts = json::write_on(doc, base, now, edit, options, admit).map_err(Refusal::Json)?;
        }
        self.result = self.bases.copy(intent.doc(), earlier.as_ref().unwrap_or(doc), Some(&self.base));
        Ok(())
    }

    /// Gives a receipt the tag of the base with the edit in it, and the changes that were left out.
    pub(super) fn amend(&self, receipt: Receipt) -> Receipt {
        let etag = self.result.as_ref().map(|result| ETag::of(result.version()));
        receipt.on_base(etag, &self.conflicts)
    }

    /// Makes the result a base, once the edit stands. It is stored if its own base was.
    pub(super) async fn finish(self, intent: &Intent) {
        let Some(result) = self.result else { return };
        self.bases.remember(intent.doc(), &result);
        let subject = intent.granted().subject().map(|it| &**it);
        if self.base.is_kept()
            && let Err(error) = self.bases.keep(intent.doc(), &result, subject).await
        {
            // The write has been made, and the next one is told if it lacks its base.
            warn_throttled!(%error, "cannot store the result of a write as a base");
        }
    }
}

/// Another member of a fleet may have served the read, with edits that have not arrived here yet. If they do not
/// arrive, the edit itself is refused.
async fn catch_up(intent: &Intent, base: &Base) -> Result<(), PeerError> {
    let (documents, doc) = (intent.documents(), intent.doc());
    if documents.version(doc).await?.covers(base.version()) || documents.is_deleted(doc).await {
        return Ok(());
    }
    documents.try_refresh(doc).await?;
    let arrival = tokio::time::timeout(intent.patience(), documents.wait_covers(doc, base.version()));
    arrival.await.unwrap_or(Ok(()))
}
