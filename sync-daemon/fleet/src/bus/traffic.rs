//! [`Traffic`]: counts the messages of the bus.

use std::sync::atomic::{AtomicU64, Ordering};

pub(super) use sync_daemon_store::storage::shared::Amount;

#[derive(Debug, Default)]
pub(super) struct Traffic {
    pub(super) published: Counter,
    pub(super) received: Counter,
    pub(super) dropped: Counter,
}

#[derive(Debug, Default)]
pub(super) struct Counter {
    messages: AtomicU64,
    bytes: AtomicU64,
}

impl Counter {
    pub(super) fn add(&self, amount: Amount) {
        self.messages.fetch_add(amount.messages, Ordering::Relaxed);
        self.bytes.fetch_add(amount.bytes, Ordering::Relaxed);
    }

    pub(super) fn total(&self) -> Amount {
        Amount { messages: self.messages.load(Ordering::Relaxed), bytes: self.bytes.load(Ordering::Relaxed) }
    }
}
