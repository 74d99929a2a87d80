//! [`Outbox`]: which of an app's edits have not reached others yet.

use std::collections::BTreeMap;

use crdt::sync::{DocId, Millis, Role};
use crdt::{Dot, ReplicaId, Span, VersionVector};

use super::Driver;
use crate::store::Notes;

/// How soon the store records what was noted, in one write for all documents.
const RECORD_WITHIN: Millis = 1_000;

/// An app's notes about the documents of a lane; a daemon has none. They hold while no daemon is linked, and after a restart.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    notes: BTreeMap<DocId, Notes>,
    /// The part of them that the store has not recorded yet, and when to record it.
    unrecorded: BTreeMap<DocId, Notes>,
    pub(super) record_at: Option<Millis>,
}

impl Outbox {
    /// Takes what the store has recorded.
    pub(crate) fn load(&mut self, doc: &DocId, notes: Notes) {
        if !notes.is_empty() {
            self.notes.insert(doc.clone(), notes);
        }
    }

    /// The events that came from others, or that a daemon has ever confirmed to be on its disk.
    pub(super) fn elsewhere(&self, doc: &DocId) -> Option<&VersionVector> {
        self.notes.get(doc).map(Notes::elsewhere)
    }

    /// How many edits lie between two versions of a document.
    pub(super) fn edits(&self, doc: &DocId, version: &VersionVector, since: &VersionVector) -> u64 {
        let notes = self.notes.get(doc);
        version.since(since).map(|events| notes.map_or(1, |notes| notes.edits_in(&events))).sum()
    }
}

impl Driver {
    /// Notes that these events were written here, in one edit.
    pub(super) fn note_edit(&mut self, doc: &DocId, novel: &[Span]) {
        self.note(doc, |notes| novel.iter().for_each(|span| notes.edited(Dot::new(span.replica, span.to))));
    }

    /// Notes that others have these events.
    pub(super) fn note_elsewhere(&mut self, doc: &DocId, theirs: impl Iterator<Item = (ReplicaId, u64)>) {
        // Events that are not here need no record, and a peer may invent them.
        let Some(here) = self.is_app().then(|| self.node.version(doc)).flatten() else { return };
        let known = |author| self.outbox.elsewhere(doc).map_or(0, |known| known.get(author));
        let news: VersionVector =
            theirs.filter(|(author, seq)| here.get(*author) > 0 && *seq > known(*author)).collect();
        if !news.is_empty() {
            self.note(doc, |notes| notes.is_elsewhere(&news));
        }
    }

    fn is_app(&self) -> bool {
        self.node.config().role == Role::Client
    }

    fn note(&mut self, doc: &DocId, note: impl Fn(&mut Notes)) {
        if !self.is_app() {
            return;
        }
        note(self.outbox.notes.entry(doc.clone()).or_default());
        if self.store.is_some() {
            note(self.outbox.unrecorded.entry(doc.clone()).or_default());
            self.outbox.record_at = self.outbox.record_at.or(Some(self.now() + RECORD_WITHIN));
        }
    }

    /// Hands what was noted to the store.
    pub(super) async fn record_notes(&mut self) {
        self.outbox.record_at = None;
        let unrecorded = std::mem::take(&mut self.outbox.unrecorded);
        if let Some(store) = &self.store {
            for (doc, notes) in unrecorded {
                store.keep_notes(doc, &notes).await;
            }
        }
    }
}
