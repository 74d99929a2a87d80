//! [`RawOutbox`]: counts the edits that no daemon has on its disk yet.

use crdt::doc::is_derived_id;
use crdt::sync::Outbox;
use crdt::{Delta, Dot, ReplicaId, Replicated, Span, VersionVector};
use wasm_bindgen::prelude::*;

use crate::doc::RawDoc;
use crate::error::Result;
use crate::spans::{decode_version, encode_version};

#[derive(Default)]
struct Progress {
    /// The edits of the tabs, and the version that a daemon has acknowledged.
    edits: Outbox,
    /// The events that came from a daemon. It passes events on before they are on its disk, and they may be those of
    /// another tab, so this is no acknowledgement.
    received: VersionVector,
}

impl Progress {
    /// The length of the first part in four bytes, and then both parts.
    fn to_bytes(&self) -> Vec<u8> {
        let edits = self.edits.to_delta().to_bytes();
        [&(edits.len() as u32).to_le_bytes()[..], &edits, &encode_version(&self.received)].concat()
    }

    fn merge(&mut self, bytes: &[u8]) -> Option<()> {
        let (length, parts) = bytes.split_first_chunk()?;
        let (edits, received) = parts.split_at_checked(u32::from_le_bytes(*length) as usize)?;
        self.edits.merge_delta(&Delta::from_bytes(edits).ok()?);
        self.received.merge(&decode_version(received).ok()?);
        Some(())
    }

    /// Whether these unacknowledged events were written elsewhere.
    fn is_foreign(&self, events: &Span) -> bool {
        let has_recorded_edits = self.edits.edits_in(&Span { to: u64::MAX, ..*events }) > 1;
        !has_recorded_edits && self.received.get(events.replica) >= events.to
    }
}

#[wasm_bindgen]
#[derive(Default)]
pub struct RawOutbox {
    all: Progress,
    /// What this tab has recorded since the last call of `take`.
    news: Progress,
    /// The last event of this tab's latest edit.
    recorded: u64,
    /// Whether the daemon has said that this tab may only read.
    is_read_only: bool,
}

impl RawOutbox {
    fn add_received(&mut self, events: impl Iterator<Item = (ReplicaId, u64)>) {
        for (replica, seq) in events {
            self.all.received.advance(replica, seq);
            self.news.received.advance(replica, seq);
        }
    }
}

#[wasm_bindgen]
impl RawOutbox {
    #[wasm_bindgen(constructor)]
    pub fn new() -> RawOutbox {
        RawOutbox::default()
    }

    /// Records that a transaction has ended. Returns whether it has added events.
    #[wasm_bindgen(js_name = recordEdit)]
    pub fn record_edit(&mut self, doc: &RawDoc) -> bool {
        let doc = doc.read();
        let seq = doc.version().get(doc.author());
        let is_new = seq > std::mem::replace(&mut self.recorded, seq);
        if is_new {
            self.all.edits.record_edit(Dot::new(doc.author(), seq));
            self.news.edits.record_edit(Dot::new(doc.author(), seq));
        }
        is_new
    }

    /// Records that a daemon has this version on its disk.
    #[wasm_bindgen(js_name = markAcknowledged)]
    pub fn mark_acknowledged(&mut self, version: &[u8]) -> Result<()> {
        let version = decode_version(version)?;
        let news = version.since(self.all.edits.remote_version());
        let news = news.map(|span| (span.replica, span.to)).collect();
        self.all.edits.mark_replicated(&news);
        self.news.edits.mark_replicated(&news);
        Ok(())
    }

    /// Records that these events came from a daemon.
    #[wasm_bindgen(js_name = markReceived)]
    pub fn mark_received(&mut self, spans: &[u8]) -> Result<()> {
        decode_version(spans).map(|version| self.add_received(version.iter()))
    }

    #[wasm_bindgen(js_name = markReadOnly)]
    pub fn mark_read_only(&mut self) {
        self.is_read_only = true;
    }

    /// Whether any event has come from a daemon or was acknowledged by one.
    #[wasm_bindgen(js_name = hasMetDaemon)]
    pub fn has_met_daemon(&self) -> bool {
        !self.all.received.is_empty() || !self.all.edits.remote_version().is_empty()
    }

    pub fn unsynced(&mut self, doc: &RawDoc) -> f64 {
        let doc = doc.read();
        let waiting = doc.version().since(self.all.edits.remote_version());
        let (mut derived, own): (Vec<Span>, Vec<Span>) = waiting
            .filter(|events| !self.all.is_foreign(events))
            .partition(|events| is_derived_id(events.replica));
        // Derived events belong to one of the other edits, or are initial content. A user who may only read has
        // that without having edited, and other tabs must not wait for it either.
        if self.is_read_only {
            self.add_received(derived.drain(..).map(|events| (events.replica, events.to)));
        }
        let edits: u64 = own.iter().map(|events| self.all.edits.edits_in(events)).sum();
        edits.max((!derived.is_empty()).into()) as f64
    }

    /// What has been recorded since the last call, if anything, for the store and for other tabs.
    pub fn take(&mut self) -> Option<Vec<u8>> {
        let news = std::mem::take(&mut self.news);
        (!news.edits.is_empty() || !news.received.is_empty()).then(|| news.to_bytes())
    }

    pub fn save(&self) -> Vec<u8> {
        self.all.to_bytes()
    }

    /// Merges a result of `take` or `save`. Damaged bytes only make the count less exact.
    pub fn merge(&mut self, bytes: &[u8]) {
        self.all.merge(bytes);
    }
}
