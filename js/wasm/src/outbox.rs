//! [`RawOutbox`]: counts the edits that no daemon has on its disk yet.

use crdt::sync::Outbox;
use crdt::{Delta, Dot, Replicated, VersionVector};
use wasm_bindgen::prelude::*;

use crate::doc::RawDoc;

#[wasm_bindgen]
#[derive(Default)]
pub struct RawOutbox {
    all: Outbox,
    /// What this tab has recorded since the last call of `take`.
    news: Outbox,
}

impl RawOutbox {
    pub(crate) fn mark_replicated(&mut self, version: &VersionVector) {
        let news = version.since(self.all.remote_version()).map(|span| (span.replica, span.to)).collect();
        self.all.mark_replicated(&news);
        self.news.mark_replicated(&news);
    }
}

#[wasm_bindgen]
impl RawOutbox {
    #[wasm_bindgen(constructor)]
    pub fn new() -> RawOutbox {
        RawOutbox::default()
    }

    /// Records that a transaction has ended with the latest event of the document's author.
    #[wasm_bindgen(js_name = recordEdit)]
    pub fn record_edit(&mut self, doc: &RawDoc) {
        let doc = doc.read();
        let seq = doc.version().get(doc.author());
        if seq > self.all.remote_version().get(doc.author()) {
            self.all.record_edit(Dot::new(doc.author(), seq));
            self.news.record_edit(Dot::new(doc.author(), seq));
        }
    }

    pub fn unsynced(&self, doc: &RawDoc) -> f64 {
        self.all.unsynced(doc.read().version()) as f64
    }

    /// What has been recorded since the last call, if anything, for the store and for other tabs.
    pub fn take(&mut self) -> Option<Vec<u8>> {
        Some(std::mem::take(&mut self.news))
            .filter(|news| !news.is_empty())
            .map(|news| news.to_delta().to_bytes())
    }

    pub fn save(&self) -> Vec<u8> {
        self.all.to_delta().to_bytes()
    }

    /// Merges a result of `take` or `save`. Damaged bytes only make the count less exact.
    pub fn merge(&mut self, bytes: &[u8]) {
        if let Ok(delta) = Delta::from_bytes(bytes) {
            self.all.merge_delta(&delta);
        }
    }
}
