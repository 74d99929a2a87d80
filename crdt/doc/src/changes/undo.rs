//! What undo records: the [`UndoLog`] of a document, whose steps consist of inverse edits.
//!
//! While a transaction runs, each edit records its inverse (`inverse.rs`, and `reformat.rs` for marks). Content that an
//! undo restores gets new ids, so `ids.rs` maps the ids in older inverses to the current ones. `shared.rs` finds
//! the records that a step has to leave alone, and `removed_fields.rs` the fields. `conversions.rs` moves inverses between
//! steps, and `draft.rs` between documents. `field.rs` has the texts and counters of deleted records.
//! `subject.rs` ties a manager to its document. `changes/moves/inverse.rs` has the inverses of moves.
//! `api/undo.rs` runs the inverses.

mod conversions;
mod draft;
pub(crate) mod field;
pub(crate) mod ids;
pub(crate) mod inverse;
pub(crate) mod reformat;
pub(crate) mod removed_fields;
pub(crate) mod shared;
pub(crate) mod subject;

use std::sync::Arc;

use crdt_core::{Dot, ReplicaId};

use crate::changes::backlog::Backlog;
use ids::IdMap;
use inverse::{Inverse, Inverses};

/// Which transactions an [`UndoManager`](crate::UndoManager) tracks, and how it groups them into steps.
///
/// ```
/// # use crdt::{Doc, ReplicaId};
/// # let mut doc = Doc::new(ReplicaId::from_u128(1));
/// use crdt::doc::{UndoManager, UndoOptions};
/// let mut options = UndoOptions::default();
/// options.capture_timeout_ms = 500; // typing without a pause is one step
/// options.tracked_origins = Some(vec!["keyboard".into()]);
/// let mut undo = UndoManager::new(&mut doc, options);
/// doc.transact_with_origin("keyboard", 1_000, |tx| tx.text("note").insert(0, "a"));
/// doc.transact_with_origin("keyboard", 1_200, |tx| tx.text("note").insert(1, "b"));
/// doc.transact_with_origin("import", 1_300, |tx| tx.put("title", "stays"));
/// assert!(undo.undo(&mut doc, 2_000)); // both letters, but not the import
/// assert_eq!(doc.value().to_string(), r#"{"title":"stays"}"#);
/// assert!(!undo.undo(&mut doc, 2_000));
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct UndoOptions {
    /// Transactions within this many milliseconds of each other form one step. 500 by default. With 0, each is a step.
    pub capture_timeout_ms: u64,
    /// Which local origins are tracked; all if this is `None`, the default.
    pub tracked_origins: Option<Vec<String>>,
    /// How many steps are kept. 1,000 by default.
    pub max_steps: usize,
}

impl Default for UndoOptions {
    fn default() -> Self {
        UndoOptions { capture_timeout_ms: 500, tracked_origins: None, max_steps: 1_000 }
    }
}

/// What one undo reverts.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    inverses: Inverses,
    first_ms: u64,
    last_ms: u64,
    /// An event of the step, if it was made in a draft. Such a step joins no other.
    draft_event: Option<Dot>,
    /// The last event of its first transaction. What that has seen was there before the step.
    first_event: Option<Dot>,
}

impl Step {
    pub(crate) fn new(inverses: Inverses, now_ms: u64) -> Self {
        Step { inverses, first_ms: now_ms, last_ms: now_ms, draft_event: None, first_event: None }
    }

    /// The step that reverts an undo or a redo, whose last event is given.
    pub(crate) fn reverting(inverses: Inverses, now_ms: u64, last_event: Dot) -> Self {
        Step { first_event: Some(last_event), ..Step::new(inverses, now_ms) }
    }

    pub(crate) fn first_event(&self) -> Option<Dot> {
        self.first_event
    }

    pub(crate) fn inverses(&self) -> &[Inverse] {
        &self.inverses.all
    }

    /// The inverses in the order in which they must run.
    pub(crate) fn into_inverses(self) -> impl Iterator<Item = Inverse> {
        self.inverses.all.into_iter().rev()
    }

    /// Makes the next step a part of this one.
    pub(crate) fn extend(&mut self, next: Step) {
        next.inverses.all.into_iter().for_each(|inverse| self.inverses.note(inverse));
        self.last_ms = next.last_ms;
    }
}

impl UndoOptions {
    /// Whether a step follows another one so soon that the two are one.
    pub(crate) fn continues(&self, step: &Step, next: &Step) -> bool {
        next.draft_event.is_none() && self.joins(step, next.first_ms)
    }

    /// Whether a new edit belongs to the same step.
    fn joins(&self, step: &Step, now_ms: u64) -> bool {
        // Two quick transactions may have the same time, which must not join them if the app wants no joining.
        let may_join = self.capture_timeout_ms > 0 && step.draft_event.is_none();
        may_join && now_ms.saturating_sub(step.last_ms) <= self.capture_timeout_ms
    }
}

/// The steps that a document has recorded and its [`UndoManager`](crate::UndoManager) has not collected yet.
#[derive(Clone, Debug)]
pub(crate) struct UndoLog {
    options: UndoOptions,
    steps: Backlog<Step>,
    /// The manager's mapping, through which cursors follow restored content.
    ids: Arc<IdMap>,
    /// The author of the document of which this one is a draft.
    draft_of: Option<ReplicaId>,
}

impl UndoLog {
    pub(crate) fn new(options: UndoOptions, ids: Arc<IdMap>) -> Self {
        UndoLog { options, steps: Backlog::default(), ids, draft_of: None }
    }

    /// Removes and returns the steps, oldest first.
    pub(crate) fn take_steps(&mut self) -> Vec<Step> {
        self.steps.take()
    }

    pub(crate) fn set_ids(&mut self, ids: Arc<IdMap>) {
        self.ids = ids;
    }

    pub(crate) fn ids(&self) -> &IdMap {
        &self.ids
    }

    /// Returns the inverses to which a new transaction adds its own; `None` if its origin is not tracked.
    pub(crate) fn open(&mut self, origin: &str, now_ms: u64) -> Option<Inverses> {
        let tracked = self.options.tracked_origins.as_ref();
        if tracked.is_some_and(|names| names.iter().all(|name| name != origin)) {
            return None;
        }
        let last = self.steps.recent().last_mut().filter(|last| self.options.joins(last, now_ms));
        Some(last.map(|last| std::mem::take(&mut last.inverses)).unwrap_or_default())
    }

    /// Takes back the inverses that [`open`](Self::open) returned, when the transaction has ended.
    pub(crate) fn close(&mut self, now_ms: u64, inverses: Inverses) {
        let grown = inverses.grown;
        let inverses = Inverses { grown: false, ..inverses };
        let steps = self.steps.recent();
        match steps.last_mut().filter(|last| self.options.joins(last, now_ms)) {
            Some(last) => {
                last.inverses = inverses;
                last.last_ms = if grown { now_ms } else { last.last_ms };
            }
            None if grown => {
                steps.push(Step::new(inverses, now_ms));
                steps.drain(..steps.len().saturating_sub(self.options.max_steps));
            }
            None => {}
        }
    }

    /// The steps so far, which later transactions do not extend until the next checkpoint.
    pub(crate) fn checkpoint(&mut self) -> UndoLog {
        let options = self.options.clone();
        let steps = self.steps.checkpoint(|steps, step| {
            match steps.last_mut().filter(|last| options.continues(last, &step)) {
                Some(last) => last.extend(step),
                None => steps.push(step),
            }
            steps.drain(..steps.len().saturating_sub(options.max_steps));
        });
        UndoLog { options, steps, ids: Arc::clone(&self.ids), draft_of: self.draft_of }
    }
}
