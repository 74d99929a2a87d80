//! [`RawOutbox`]: counts the edits that no daemon has on its disk yet.

use crdt::internal::DerivedPurpose;
use crdt::sync::Outbox;
use crdt::{Delta, Doc, Dot, ReplicaId, Replicated, Span, VersionVector};
use wasm_bindgen::prelude::*;

use crate::doc::RawDoc;
use crate::error::Result;
use crate::spans::{self, decode_version, encode_spans, encode_version};

/// What the events of one replica id are to the user.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// Transactions, which the outbox counts.
    Edits,
    /// A reset of a counter, or its undo. It is an edit, but its id does not tell which transaction has made it.
    Reset,
    /// Initial content, which merely viewing a document adds.
    Initial,
    /// Events that go with an edit or with initial content, such as the conversion of a string into a text.
    Incidental,
}

impl Origin {
    fn of(id: ReplicaId) -> Origin {
        use DerivedPurpose::{
            Conversion, Default, Initial, InitialBlocks, InitialType, Reset, Reversal, Withdrawal,
        };
        match DerivedPurpose::of(id) {
            None => Origin::Edits,
            Some(Reset | Reversal) => Origin::Reset,
            Some(Initial | InitialType | InitialBlocks) => Origin::Initial,
            Some(Conversion | Default | Withdrawal) => Origin::Incidental,
        }
    }
}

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

    /// The events of a document that no daemon is known to have.
    fn waiting_in(&self, doc: &Doc) -> Vec<Span> {
        let unacknowledged = doc.version().since(self.edits.remote_version());
        unacknowledged.filter(|events| !self.is_foreign(events)).collect()
    }

    fn count_edits(&self, waiting: &[Span]) -> u64 {
        let mut edits = 0;
        let mut has_reset = false;
        for events in waiting {
            match Origin::of(events.replica) {
                Origin::Edits => edits += self.edits.edits_in(events),
                Origin::Reset => has_reset = true,
                Origin::Initial | Origin::Incidental => {}
            }
        }
        // A reset may be part of one of the counted transactions.
        edits.max(has_reset.into())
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
        let version = decode_version(spans)?;
        self.all.received.merge(&version);
        self.news.received.merge(&version);
        Ok(())
    }

    /// Whether any event has come from a daemon or was acknowledged by one.
    #[wasm_bindgen(js_name = hasMetDaemon)]
    pub fn has_met_daemon(&self) -> bool {
        !self.all.received.is_empty() || !self.all.edits.remote_version().is_empty()
    }

    /// Those of these spans that end with an edit which no daemon is known to have.
    #[wasm_bindgen(js_name = unsentIn)]
    pub fn unsent_in(&self, events: &[u8]) -> Result<Vec<u8>> {
        let acknowledged = self.all.edits.remote_version();
        let mut unsent = spans::decode(events)?;
        unsent.retain(|span| {
            let is_edit = matches!(Origin::of(span.replica), Origin::Edits | Origin::Reset);
            let is_sent = acknowledged.get(span.replica) >= span.to || self.all.is_foreign(span);
            is_edit && !is_sent
        });
        Ok(encode_spans(unsent))
    }

    pub fn unsynced(&self, doc: &RawDoc) -> f64 {
        let waiting = self.all.waiting_in(&doc.read());
        self.all.count_edits(&waiting) as f64
    }

    /// The version without the initial content that no daemon has, if there is such content and no edit to send with it.
    pub fn offered(&self, doc: &RawDoc) -> Option<Vec<u8>> {
        let doc = doc.read();
        let waiting = self.all.waiting_in(&doc);
        let has_initial_content = waiting.iter().any(|events| Origin::of(events.replica) == Origin::Initial);
        if !has_initial_content || self.all.count_edits(&waiting) > 0 {
            return None;
        }
        // The other events that wait may build on that content.
        let mut version = doc.version().clone();
        for events in waiting {
            version.lower(events.replica, events.after);
        }
        Some(encode_version(&version))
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
