//! [`Unsaved`]: counts the deltas that the store has taken and not made durable, to tell whether closing it drops any.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug, Default)]
pub(super) struct Unsaved {
    taken: AtomicU64,
    saved: AtomicU64,
    /// Why the store has closed without some edits, if it has.
    loss: OnceLock<String>,
}

impl Unsaved {
    pub(super) fn record_taken(&self) {
        self.taken.fetch_add(1, Ordering::SeqCst);
    }

    pub(super) fn record_saved(&self, deltas: u64) {
        self.saved.fetch_add(deltas, Ordering::SeqCst);
    }

    pub(super) fn has_any(&self) -> bool {
        self.taken.load(Ordering::SeqCst) > self.saved.load(Ordering::SeqCst)
    }

    pub(super) fn report_loss(&self, reason: String) {
        tracing::error!(reason, "closing the store with edits that are not saved in the data directory");
        let _ = self.loss.set(reason);
    }

    pub(super) fn loss(&self) -> Option<&str> {
        self.loss.get().map(String::as_str)
    }
}
