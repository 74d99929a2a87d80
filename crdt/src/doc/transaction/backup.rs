//! [`Backup`]: rebuilds a document as it was before a transaction that failed.
//!
//! A backup is an older copy of the document, and a rollback applies to it the delta that leads up to the
//! start of the transaction. Most of that delta can still be read from the document after the failure, because
//! edits only append to the event graph and to the operations of a text. Edits do overwrite the values in
//! containers and the entries of the removal log, so the backup collects those before each transaction.

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::id::{ReplicaId, Span};
use crate::clock::version::VersionVector;
use crate::delta::Replicated;
use crate::doc::Doc;
use crate::doc::encoding::delta::{StateDelta, encode};
use crate::dots::{Changes, DotStore};

/// The backup of a document, if it has one. A clone of the document starts without.
#[derive(Debug, Default)]
pub(in crate::doc) struct BackupSlot(Option<Box<Backup>>);

impl BackupSlot {
    pub(super) fn take(&mut self) -> Option<Box<Backup>> {
        self.0.take()
    }

    pub(super) fn put(&mut self, backup: Box<Backup>) {
        self.0 = Some(backup);
    }

    /// Drops the backup. A garbage collection must do this, because it changes the document without events.
    pub(in crate::doc) fn clear(&mut self) {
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
        if let Some(mut backup) = previous {
            let spans: Vec<Span> = doc.version().since(&backup.version).collect();
            if backup.can_follow(doc, &spans) {
                backup.add(doc, &spans);
                return backup;
            }
        }
        // A document does not accept events of its own author, so the copy gets an id that never writes.
        let base = doc.fork(ReplicaId::MIN);
        Box::new(Backup { base, changes: StateDelta::default(), version: doc.version().clone() })
    }

    /// Whether a delta can bring the events `spans` of `doc` to the copy.
    fn can_follow(&self, doc: &Doc, spans: &[Span]) -> bool {
        // A snapshot replaces the state of a document that is empty or behind the snapshot's horizon.
        let may_be_replaced = self.version.is_empty() || self.base.forgotten() != doc.forgotten();
        !may_be_replaced && Doc::validate_authors(spans).is_ok()
    }

    /// Collects the effects on the containers of the events `spans`, which are all that `doc` has after
    /// `version`.
    fn add(&mut self, doc: &Doc, spans: &[Span]) {
        let events: DotRanges = spans.iter().copied().collect();
        let (fragment, removals) = (doc.root.part(&events), doc.removals.part(&events));
        if !fragment.is_bottom() || !removals.is_empty() {
            let seen = spans.iter().copied().chain(removals.removed().iter_ranges()).collect();
            self.changes.fragment.join(&CausalContext::default(), &fragment, &seen, &mut Changes::default());
            self.changes.removals.merge_after(&removals, doc.forgotten());
        }
        for span in spans {
            self.version.advance(span.replica, span.to);
        }
    }

    pub(super) fn version(&self) -> &VersionVector {
        &self.version
    }

    /// Returns the content of `doc` as it was at the version of the backup. Since then, `doc` must have had
    /// only local edits.
    pub(super) fn rebuild(&mut self, doc: &Doc) -> Doc {
        let spans: Vec<Span> = self.version.since(self.base.version()).collect();
        if !spans.is_empty() {
            let texts: Vec<_> = doc.texts.iter().filter(|(_, text)| text.touches(&spans)).collect();
            let parents = doc.graph.parents_in(&spans);
            let delta = encode(spans, &parents, &std::mem::take(&mut self.changes), &texts);
            let applied = self.base.apply_stored(&delta);
            assert!(applied.is_ok(), "the backup refused events of its own document: {applied:?}");
        }
        self.base.fork(doc.author)
    }
}
