//! [`Outbox`]: tracks which of an app's edits have not reached other peers yet.

use std::collections::BTreeMap;

use crdt::sync::{DocId, Millis, Role};
use crdt::{Dot, ReplicaId, Span, VersionVector};

use super::Driver;
use crate::store::OutboxState;

/// The delay before changes to the outbox are saved, so that one write covers all documents.
const FLUSH_DELAY: Millis = 1_000;

/// The outbox state of each document in a lane. It lets an app count its unsynced edits while it is offline,
/// and after a restart. A daemon's outbox stays empty.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    state: BTreeMap<DocId, OutboxState>,
    /// The changes that have not been sent to the store yet, and when to send them.
    unsaved: BTreeMap<DocId, OutboxState>,
    flush_at: Option<Millis>,
}

impl Outbox {
    /// Restores the saved state of a document.
    pub(crate) fn load(&mut self, doc: &DocId, state: OutboxState) {
        if !state.is_empty() {
            self.state.insert(doc.clone(), state);
        }
    }

    /// When the unsaved changes are due to be sent to the store.
    pub(super) fn flush_at(&self) -> Option<Millis> {
        self.flush_at
    }

    /// The events that came from others, or that a daemon has ever confirmed to be on its disk.
    pub(super) fn remote_version(&self, doc: &DocId) -> Option<&VersionVector> {
        self.state.get(doc).map(OutboxState::remote_version)
    }

    /// How many edits lie between two versions of a document.
    pub(super) fn edits(&self, doc: &DocId, version: &VersionVector, since: &VersionVector) -> u64 {
        let state = self.state.get(doc);
        version.since(since).map(|events| state.map_or(1, |state| state.edits_in(&events))).sum()
    }
}

impl Driver {
    /// Records that these events are one local edit.
    pub(super) fn record_edit(&mut self, doc: &DocId, novel: &[Span]) {
        self.update_outbox(doc, |state| {
            for span in novel {
                state.record_edit(Dot::new(span.replica, span.to));
            }
        });
    }

    /// Records that other peers have these events.
    pub(super) fn mark_replicated(&mut self, doc: &DocId, theirs: impl Iterator<Item = (ReplicaId, u64)>) {
        // Events that are not here need no record, and a peer may invent them.
        let Some(here) = self.is_app().then(|| self.node.version(doc)).flatten() else { return };
        let known = |author| self.outbox.remote_version(doc).map_or(0, |known| known.get(author));
        let news: VersionVector =
            theirs.filter(|(author, seq)| here.get(*author) > 0 && *seq > known(*author)).collect();
        if !news.is_empty() {
            self.update_outbox(doc, |state| state.mark_replicated(&news));
        }
    }

    /// Records that a peer has acknowledged this whole version, of which usually little is new.
    pub(super) fn mark_acked(&mut self, doc: &DocId, version: &VersionVector) {
        if self.is_app() {
            let known = self.outbox.remote_version(doc).cloned().unwrap_or_default();
            self.mark_replicated(doc, version.since(&known).map(|span| (span.replica, span.to)));
        }
    }

    fn is_app(&self) -> bool {
        self.node.config().role == Role::Client
    }

    fn update_outbox(&mut self, doc: &DocId, update: impl Fn(&mut OutboxState)) {
        if !self.is_app() {
            return;
        }
        update(self.outbox.state.entry(doc.clone()).or_default());
        if self.store.is_some() {
            update(self.outbox.unsaved.entry(doc.clone()).or_default());
            self.outbox.flush_at = self.outbox.flush_at.or(Some(self.now() + FLUSH_DELAY));
        }
    }

    /// Sends the unsaved changes to the store.
    pub(super) async fn flush_outbox(&mut self) {
        self.outbox.flush_at = None;
        let unsaved = std::mem::take(&mut self.outbox.unsaved);
        if let Some(store) = &self.store {
            for (doc, state) in unsaved {
                store.append_outbox(doc, &state).await;
            }
        }
    }
}
