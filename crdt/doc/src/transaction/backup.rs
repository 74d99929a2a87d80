//! [`Backup`]: rebuilds a document as it was before a transaction that failed.
//!
//! A backup is an older copy of the document, and a rollback applies to it the delta that leads up to the
//! start of the transaction. Most of that delta can still be read from the document after the failure, because
//! edits only append to the event graph and to the operations of a text. Edits do overwrite the values in
//! containers and the entries of the removal log, so the backup collects those before each transaction.

use crdt_core::context::{CausalContext, DotRanges};
use crdt_core::dots::{Changes, DotStore};
use crdt_core::{ReplicaId, Replicated, Span, VersionVector};

use crate::Doc;
use crate::encoding::delta::{StateDelta, encode};

/// The backup of a document, if it has one. A clone of the document starts without.
#[derive(Debug, Default)]
pub(crate) struct BackupSlot(Option<Box<Backup>>);

impl BackupSlot {
    pub(super) fn take(&mut self) -> Option<Box<Backup>> {
        self.0.take()
    }

    pub(super) fn put(&mut self, backup: Box<Backup>) {
        self.0 = Some(backup);
    }

    /// Drops the backup. A garbage collection must do this, because it changes the document without events.
    pub(crate) fn clear(&mut self) {
        self.0 = None;
    }
}

impl Clone for BackupSlot {
    fn clone(&self) -> Self {
        BackupSlot(None)
    }
}

/// What is needed to rebuild a document at `version`, in addition to its graph and its texts.
#[derive(Debug)]
pub(super) struct Backup {
    /// A copy of the document at `version` or earlier.
    base: Doc,
    /// The effects on the containers of the events between `base` and `version`.
    changes: StateDelta,
    version: VersionVector,
}

impl Backup {
    /// Returns a backup of `doc` at its current version. It updates the `previous` one if possible, and
    /// otherwise copies the document.
    pub(super) fn updated(previous: Option<Box<Backup>>, doc: &Doc) -> Box<Backup> {
        if let Some(mut backup) = previous
            && backup.follow(doc)
        {
            return backup;
        }
        // A document does not accept events of its own author, so the copy gets an id that never writes.
        let base = doc.fork_content(ReplicaId::MIN);
        Box::new(Backup { base, changes: StateDelta::default(), version: doc.version().clone() })
    }

    /// Collects the effects on the containers of the events that `doc` has after `version`. Returns `false` if
    /// a delta cannot bring those events to the copy.
    fn follow(&mut self, doc: &Doc) -> bool {
        // A snapshot replaces the state of a document that is empty or behind the snapshot's horizon.
        if self.version.is_empty() || self.base.forgotten() != doc.forgotten() {
            return false;
        }
        let spans: Vec<Span> = doc.version().since(&self.version).collect();
        // A program can write under the nil id, but no replica accepts such events.
        if Doc::validate_authors(&spans).is_err() {
            return false;
        }
        let events: DotRanges = spans.iter().copied().collect();
        let (fragment, removals) = (doc.root.part(&events), doc.removals.part(&events));
        let new = StateDelta { fragment, removals, ..StateDelta::default() };
        if !new.is_empty() {
            let seen = spans.iter().copied().chain(new.removals.removed().iter_ranges()).collect();
            let StateDelta { fragment, removals, .. } = &mut self.changes;
            fragment.join(&CausalContext::default(), &new.fragment, &seen, &mut Changes::default());
            removals.merge_after(&new.removals, doc.forgotten());
        }
        for span in spans {
            self.version.advance(span.replica, span.to);
        }
        true
    }

    pub(super) fn version(&self) -> &VersionVector {
        &self.version
    }

    /// Returns the content of `doc` as it was at the version of the backup. Since then, `doc` must have had
    /// only local edits.
    pub(super) fn rebuild(&mut self, doc: &Doc) -> Doc {
        let spans: Vec<Span> = self.version.since(self.base.version()).collect();
        if !spans.is_empty() {
            let texts = doc.texts.touched_by(&spans);
            let parents = doc.graph.parents_in(&spans);
            let delta = encode(spans, &parents, &std::mem::take(&mut self.changes), &texts);
            let applied = self.base.apply_stored(&delta);
            assert!(applied.is_ok(), "the backup refused events of its own document: {applied:?}");
        }
        self.base.fork(doc.author)
    }
}
