//! [`Reservation`]: holds room in the quotas for the write of one HTTP request.

use std::sync::Arc;

use crdt::sync::DocId;
use tokio::time::Instant;

use super::keeper::Quotas;
use super::ledger::{Batch, Exceeded};

/// Room for one write. Dropping it frees the room, unless it is [kept](Self::keep).
#[derive(Debug)]
pub struct Reservation {
    quotas: Quotas,
    subject: Option<Arc<str>>,
    doc: DocId,
    bytes: u64,
    /// `None` while the ledger has nothing to release.
    batch: Option<Batch>,
    is_kept: bool,
}

impl Reservation {
    /// A reservation that holds nothing yet.
    pub fn new(quotas: Quotas, subject: Option<Arc<str>>, doc: DocId) -> Self {
        Reservation { quotas, subject, doc, bytes: 0, batch: None, is_kept: false }
    }

    /// Reserves the document and this many more bytes. After a refusal, nothing is reserved.
    pub fn add(&mut self, bytes: usize) -> Result<(), Exceeded> {
        self.quotas.check_writable(&self.doc)?;
        let Some(mut ledger) = self.quotas.active() else { return Ok(()) };
        if let Some(batch) = self.batch.take() {
            ledger.release(&self.doc, batch, self.bytes);
        }
        self.bytes = self.bytes.saturating_add(bytes as u64);
        let reserved = ledger.reserve(Instant::now(), self.subject.as_ref(), &self.doc, self.bytes);
        drop(ledger);
        self.batch = reserved.inspect_err(|exceeded| self.quotas.report(exceeded, self.subject.as_ref()))?;
        Ok(())
    }

    /// Like [`add`](Self::add), and also counts an edit. A write without room does not count.
    pub fn admit(&mut self, bytes: usize) -> Result<(), Exceeded> {
        self.add(bytes)?;
        self.quotas.admit_edit(self.subject.as_ref(), &self.doc)
    }

    /// Leaves the room reserved until the write reaches the store.
    pub fn keep(&mut self) {
        self.is_kept = true;
    }

    /// Frees the room, even if it was kept, so that the write can be tried again.
    pub fn clear(&mut self) {
        let empty = Reservation::new(self.quotas.clone(), self.subject.clone(), self.doc.clone());
        std::mem::replace(self, empty).release();
    }

    /// Frees the room, even if it was kept.
    pub fn release(mut self) {
        self.is_kept = false;
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if let Some(batch) = self.batch.filter(|_| !self.is_kept) {
            self.quotas.ledger().release(&self.doc, batch, self.bytes);
        }
    }
}
