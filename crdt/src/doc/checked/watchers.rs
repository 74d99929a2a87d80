//! [`Watchers`]: what a [`Doc`] holds besides its events, kept safe during an edit that may be rolled back.

use std::sync::mpsc::{Receiver, channel};

use crate::clock::version::VersionVector;

use crate::doc::events::backlog::Backlog;
use crate::doc::events::{Change, Patch, Subscribers, Subscription};
use crate::doc::history::History;
use crate::doc::{Doc, UndoLog};

/// The subscribers, patches, undo steps and history of a document before an edit, and what it had forgotten. Taking
/// them copies none of their content.
#[derive(Debug)]
pub(in crate::doc) struct Watchers {
    deferred: Option<Deferred>,
    patches: Option<Backlog<Patch>>,
    undo_log: Option<Box<UndoLog>>,
    history: Option<Box<History>>,
    forgotten: VersionVector,
}

/// Subscribers that are only told about an edit once it is accepted.
#[derive(Debug)]
struct Deferred {
    subscribers: Subscribers,
    /// Takes their place in the document, and collects the changes.
    collector: Subscription,
    changes: Receiver<Change>,
}

impl Watchers {
    pub(in crate::doc) fn before_edit(doc: &mut Doc) -> Self {
        let deferred = (!doc.subscribers.is_empty()).then(|| {
            let (subscribers, (collect, changes)) = (std::mem::take(&mut doc.subscribers), channel());
            let collector = doc.subscribe(move |change| drop(collect.send(change.clone())));
            Deferred { subscribers, collector, changes }
        });
        Watchers {
            deferred,
            patches: doc.patches.as_mut().map(|patches| patches.checkpoint(Vec::push)),
            undo_log: doc.undo_log.as_mut().map(|log| Box::new(log.checkpoint())),
            history: doc.history.as_mut().map(|history| Box::new(history.checkpoint())),
            forgotten: doc.forgotten().clone(),
        }
    }

    /// Returns the subscribers to the edited document, and tells them what changed.
    pub(in crate::doc) fn commit(self, doc: &mut Doc) {
        let Some(Deferred { subscribers, collector, changes }) = self.deferred else { return };
        // A copy that took the place of the document has no subscribers, as always.
        if doc.subscribers.contains(&collector) {
            doc.subscribers.prepend(&subscribers);
            changes.try_iter().for_each(|change| subscribers.notify(&change));
        }
    }

    /// Gives everything to the document that was rebuilt as it was before the edit.
    pub(in crate::doc) fn restore(self, doc: &mut Doc) {
        doc.forget(&self.forgotten);
        doc.subscribers = self.deferred.map(|deferred| deferred.subscribers).unwrap_or_default();
        (doc.patches, doc.undo_log, doc.history) = (self.patches, self.undo_log, self.history);
    }
}
