//! [`Intent`]: who wants to write to which document, and under which conditions.

use std::time::Duration;

use crdt::sync::{DocId, Kind};
use sync_daemon_engine::access::Granted;
use sync_daemon_engine::authors::Identity;
use sync_daemon_engine::documents::Documents;
use sync_daemon_engine::documents::loading::Loading;
use sync_daemon_engine::lane::driver::Driver;

use super::etag::Preconditions;
use super::refusal::Refusal;
use super::{Basis, Decision};

/// All that is known about a client's write before its edit is.
pub struct Intent {
    documents: Documents,
    doc: DocId,
    granted: Granted,
    preconditions: Preconditions,
    fence: Option<(String, u64)>,
    patience: Duration,
}

impl Intent {
    /// `fence` is a lease and the number that it must be held under. `patience` is how long the client waits for the
    /// store and for other daemons.
    pub fn new(
        documents: Documents,
        doc: DocId,
        granted: Granted,
        preconditions: Preconditions,
        fence: Option<(String, u64)>,
        patience: Duration,
    ) -> Self {
        Intent { documents, doc, granted, preconditions, fence, patience }
    }

    /// The handle through which the write is made.
    pub fn documents(&self) -> &Documents {
        &self.documents
    }

    /// The document that is written to.
    pub fn doc(&self) -> &DocId {
        &self.doc
    }

    /// What the client's access token grants.
    pub fn granted(&self) -> &Granted {
        &self.granted
    }

    pub(super) fn identity(&self) -> Identity {
        Identity { subject: self.granted.subject().cloned(), may_relay: self.granted.access().daemon }
    }

    pub(super) fn preconditions(&self) -> &Preconditions {
        &self.preconditions
    }

    pub(super) fn patience(&self) -> Duration {
        self.patience
    }

    /// How the write is decided. `has_tests` says whether its edit has conditions of its own.
    pub(super) fn decision(&self, has_tests: bool) -> Decision {
        let if_unchanged = has_tests || !self.preconditions.is_empty();
        Decision::new(&self.documents, &self.doc, if_unchanged, self.fence.clone(), self.patience)
    }

    /// Waits for work that needs the store, for as long as the client does.
    pub(super) async fn in_time<F: Future>(&self, work: F) -> Result<F::Output, Refusal> {
        let ended = self.documents.store().await_decision(self.patience, work).await;
        ended.ok_or_else(|| Refusal::undecided(&self.documents))
    }

    /// Checks the conditions ahead of expensive preparations. The write checks them again.
    pub async fn check_early(&self) -> Result<(), Refusal> {
        let (mut decision, doc) = (self.decision(false), self.doc.clone());
        decision.begin().await?;
        let look = move |driver: &mut Driver, _| {
            // A daemon that is catching up may not have the version that the client has seen yet.
            let is_open =
                Loading::in_lane(driver, &doc).is_some() || driver.node.kind(&doc) == Some(Kind::DELETED);
            (Basis::of(driver, &doc), is_open)
        };
        let (basis, is_open) = self.documents.with_doc(&self.doc, look).await?;
        if basis.version().is_empty() {
            decision.confirm_absence()?;
        } else if !is_open && let Err(refusal) = self.preconditions.check_write(basis.version()) {
            decision.confirm_lasting(basis.version()).await?;
            return Err(refusal);
        }
        Ok(())
    }
}
