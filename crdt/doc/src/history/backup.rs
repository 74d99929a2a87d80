//! [`Backup`]: rebuilds a document as it was before a transaction that failed.
//!
//! A backup is an older copy of the document, and a rollback applies to it the delta that leads up to the
//! start of the transaction. Most of that delta can still be read from the document after the failure, because
//! edits only append to the event graph and to the operations of a text. Edits do overwrite the values in
//! containers and the entries of the removal log, so the backup collects those before each transaction.

use crdt_core::context::DotRanges;
use crdt_core::dots::RemovalLog;
use crdt_core::{ReplicaId, Span, VersionVector};

use crate::changes::observers::Observers;
use crate::encoding::delta::{StateDelta, encode};
use crate::merge::apply_stored;
use crate::merge::validate::validate_authors;
use crate::state::State;
use crate::state::nodes::{Join, Nodes, WrittenNodes};

/// The backup of a document, if it has one. A clone of the document starts without.
#[derive(Debug, Default)]
pub(crate) struct BackupSlot(Option<Box<Backup>>);

impl BackupSlot {
    pub(crate) fn take(&mut self) -> Option<Box<Backup>> {
        self.0.take()
    }

    pub(crate) fn put(&mut self, backup: Box<Backup>) {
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
pub(crate) struct Backup {
    /// A copy of the document at `version` or earlier.
    base: State,
    /// The values that the events between `base` and `version` have written, and what they have removed.
    values: Nodes,
    removals: RemovalLog,
    version: VersionVector,
}

impl Backup {
    /// Returns a backup of `state` at its current version. It updates the `previous` one if possible, and
    /// otherwise copies the document.
    pub(crate) fn updated(previous: Option<Box<Backup>>, state: &State) -> Box<Backup> {
        if let Some(mut backup) = previous
            && backup.follow(state)
        {
            return backup;
        }
        // A document does not accept events of its own author, so the copy gets an id that never writes.
        let base = state.fork(ReplicaId::MIN);
        Box::new(Backup {
            base,
            values: Nodes::default(),
            removals: RemovalLog::default(),
            version: state.version().clone(),
        })
    }

    /// Collects the effects on the containers of the events that `state` has after `version`. Returns `false` if
    /// a delta cannot bring those events to the copy.
    fn follow(&mut self, state: &State) -> bool {
        // A snapshot replaces the state of a document that is empty or behind the snapshot's horizon.
        if self.version.is_empty() || self.base.forgotten() != state.forgotten() {
            return false;
        }
        let spans: Vec<Span> = state.version().since(&self.version).collect();
        // A program can write under the nil id, but no replica accepts such events.
        if validate_authors(&spans).is_err() {
            return false;
        }
        let events: DotRanges = spans.iter().copied().collect();
        let fragment = state.nodes().fragment(&events);
        let removals = state.lazy_removals().part(&events);
        if fragment.has_dots() || !removals.is_empty() {
            let mut written = WrittenNodes::default();
            let mut join = Join::new(&spans, removals.removed(), &fragment);
            join.find_targets(&mut self.values, &self.version);
            join.apply(&mut self.values, &self.version, &mut written);
            self.values.note_written(&mut written);
            self.values.sweep();
            self.values.trim_index();
            self.removals.merge_after(&removals, state.forgotten());
        }
        for span in spans {
            self.version.advance(span.replica, span.to);
        }
        true
    }

    pub(crate) fn version(&self) -> &VersionVector {
        &self.version
    }

    /// Returns the content of `state` as it was at the version of the backup. Since then, `state` must have had
    /// only local edits.
    pub(crate) fn rebuild(&mut self, state: &State) -> State {
        let spans: Vec<Span> = self.version.since(self.base.version()).collect();
        if !spans.is_empty() {
            let texts = state.texts().touched_by(&spans);
            let parents = state.graph().parents_in(&spans);
            let values = std::mem::take(&mut self.values);
            let fragment = values.part(&spans.iter().copied().collect());
            let changes =
                StateDelta { needed: Vec::new(), removals: std::mem::take(&mut self.removals), fragment };
            let delta = encode(spans, &parents, &changes, &texts, None);
            let applied = apply_stored(&mut self.base, &mut Observers::default(), &delta);
            assert!(applied.is_ok(), "the backup refused events of its own document: {applied:?}");
        }
        self.base.clone()
    }
}
