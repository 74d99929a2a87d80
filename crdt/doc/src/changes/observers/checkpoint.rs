//! [`Checkpoint`]: keeps a document's observers safe during an edit that may be rolled back.

use std::sync::mpsc::{Receiver, channel};

use super::Observers;
use super::subscribers::{Subscribers, Subscription};
use crate::changes::backlog::Backlog;
use crate::changes::change::{Change, Patch};
use crate::changes::conflicts::last_answer::LastAnswer;
use crate::changes::undo::UndoLog;

/// The observers as they were before an edit. Taking a checkpoint copies no patches or undo steps.
#[derive(Debug)]
pub(crate) struct Checkpoint {
    deferred: Option<Deferred>,
    patches: Option<Backlog<Patch>>,
    undo_log: Option<Box<UndoLog>>,
    wants_splices: bool,
}

/// Subscribers that are only told about an edit once it is accepted.
#[derive(Debug)]
struct Deferred {
    subscribers: Subscribers,
    /// Stands in for them in the document, and sends each change to `changes`.
    collector: Subscription,
    changes: Receiver<Change>,
}

impl Observers {
    /// Takes a checkpoint. The subscribers hear nothing until it is committed or restored.
    pub(crate) fn checkpoint(&mut self) -> Checkpoint {
        let deferred = (!self.subscribers.is_empty()).then(|| {
            let (subscribers, (collect, changes)) = (std::mem::take(&mut self.subscribers), channel());
            let collector = self.subscribe(Box::new(move |change| drop(collect.send(change.clone()))));
            Deferred { subscribers, collector, changes }
        });
        Checkpoint {
            deferred,
            patches: self.patches.as_mut().map(|patches| patches.checkpoint(Vec::push)),
            undo_log: self.undo_log.as_mut().map(|log| Box::new(log.checkpoint())),
            wants_splices: self.sets.as_ref().is_some_and(|sets| sets.wants_splices()),
        }
    }

    /// Accepts the edit: reinstates the subscribers, and tells them what changed.
    pub(crate) fn commit(&mut self, checkpoint: Checkpoint) {
        let Some(Deferred { subscribers, collector, changes }) = checkpoint.deferred else { return };
        // The collector is missing if the edit replaced the document by a clone, which has no subscribers.
        if self.subscribers.contains(&collector) {
            self.subscribers.prepend(&subscribers);
            for change in changes.try_iter() {
                subscribers.notify(&change);
            }
        }
    }

    /// Rejects the edit: reinstates the observers as they were at the checkpoint.
    pub(crate) fn restore(&mut self, checkpoint: Checkpoint) {
        self.subscribers = checkpoint.deferred.map(|deferred| deferred.subscribers).unwrap_or_default();
        (self.patches, self.undo_log) = (checkpoint.patches, checkpoint.undo_log);
        self.sets = None;
        if checkpoint.wants_splices {
            self.report_sets_as_splices();
        }
        self.contested.drop_index(); // the ids of the rejected events will be used again
        self.last_conflicts = LastAnswer::default();
    }
}
