//! Charges the updates of a Yjs client to the quotas.
//!
//! A client that connects sends all deletions that it knows, and cannot be told apart from one that writes. So
//! an update that does not fit is refused only if it has something new, and readers stay connected.

use std::sync::Arc;

use crdt::sync::DocId;
use crdt::yjs::YjsDoc;
use sync_daemon_engine::quota::{Allowance, Exceeded};
use sync_daemon_engine::wire::Refusal;

use super::session::{Input, NOTHING};

/// The connection and the subject that a document's updates are charged to.
#[derive(Clone)]
pub(super) struct Payer {
    pub(super) allowance: Arc<Allowance>,
    pub(super) subject: Option<Arc<str>>,
}

/// Updates that do not fit into a quota.
pub(super) struct OverQuota {
    payer: Payer,
    doc: DocId,
    exceeded: Exceeded,
}

impl Payer {
    /// Counts the connection for the document.
    pub(super) fn enter(&self, doc: &DocId) -> Result<(), Refusal> {
        Ok(self.allowance.enter(self.subject.as_ref(), Some(doc.as_str()))?)
    }

    /// Counts the updates among these inputs as edits, and reserves room for them.
    pub(super) fn charge(&self, doc: &DocId, inputs: &[Input]) -> Option<OverQuota> {
        updates(inputs).next()?;
        self.allowance.count_edits(self.subject.as_ref(), doc, updates(inputs).count());
        let exceeded = self.allowance.try_reserve(self.subject.as_ref(), doc, size(inputs)).err()?;
        Some(OverQuota { payer: self.clone(), doc: doc.clone(), exceeded })
    }
}

impl OverQuota {
    /// Fails if the inputs would change the document.
    pub(super) fn refuse_new(self, doc: &YjsDoc, inputs: &[Input]) -> Result<(), Refusal> {
        if updates(inputs).all(|update| doc.has(update) == Ok(true)) {
            return Ok(());
        }
        let Payer { allowance, subject } = self.payer;
        allowance.record_refusal(&self.exceeded, subject.as_ref(), &self.doc, size(inputs));
        Err(self.exceeded.into())
    }
}

fn updates(inputs: &[Input]) -> impl Iterator<Item = &[u8]> {
    inputs.iter().filter_map(|input| match input {
        Input::Answer(update) | Input::Update(update) if update != NOTHING => Some(update.as_slice()),
        _ => None,
    })
}

fn size(inputs: &[Input]) -> usize {
    updates(inputs).map(<[u8]>::len).sum()
}
