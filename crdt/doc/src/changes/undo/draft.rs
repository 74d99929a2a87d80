//! Turns the transactions of a [draft](crate::Doc::draft) into one undo step of the document that merges it.

use std::sync::Arc;

use crdt_core::{Dot, ReplicaId, Span};

use super::{Step, UndoLog, UndoOptions};

impl UndoLog {
    /// The log for a draft of this log's document, whose author is `owner`.
    pub(crate) fn for_draft(&self, owner: ReplicaId) -> UndoLog {
        let options = UndoOptions { max_steps: usize::MAX, ..self.options.clone() };
        UndoLog { draft_of: Some(owner), ..UndoLog::new(options, Arc::clone(&self.ids)) }
    }

    /// Notes the last event of a transaction. That ends the step of a draft, which may be merged before the next one.
    pub(crate) fn seal(&mut self, last_event: Dot) {
        let Some(step) = self.steps.recent().last_mut() else { return };
        step.first_event.get_or_insert(last_event);
        if self.draft_of.is_some() {
            step.draft_event.get_or_insert(last_event);
        }
    }

    /// Adds one step for the events that `owner` has just merged, if they come from a draft of its own.
    pub(crate) fn adopt(&mut self, draft: &UndoLog, owner: ReplicaId, merged: &[Span]) {
        if draft.draft_of != Some(owner) {
            return;
        }
        let is_merged =
            |event: Dot| merged.iter().any(|span| span.replica == event.replica && span.after < event.seq);
        let mut whole: Option<Step> = None;
        for step in draft.steps.clone().take() {
            if !step.draft_event.is_some_and(is_merged) {
                continue;
            }
            match &mut whole {
                Some(whole) => whole.extend(step),
                None => whole = Some(step),
            }
        }
        if let Some(whole) = whole {
            self.steps.recent().push(whole);
        }
    }
}

impl Step {
    /// The author of the draft in which the step was made, if it was made in one.
    pub(crate) fn draft_author(&self) -> Option<ReplicaId> {
        self.draft_event.map(|event| event.replica)
    }
}
