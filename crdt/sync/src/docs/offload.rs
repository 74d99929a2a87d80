//! Offloading: a document is handed to another thread for slow work, so that other documents need not wait.
//!
//! While a document is offloaded, it is treated like one that is being loaded from disk. Deltas for it are
//! buffered, and links on which it is dirty wait.

pub(crate) mod checked;
mod journal;

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use crdt_core::{ApplyError, Delta, ReplicaId, Span, VersionVector};

use crate::docs::Docs;
use crate::docs::pending::Buffered;
use crate::docs::slot::{ApplyResult, LocalDelta, Resident, Waiting};
use crate::io::Outputs;
use crate::{DocId, Document, Kind, LinkId, MAX_REMOTE_WRITERS, MAX_TRANSFER, Output};

pub(crate) use journal::Journal;

/// How many deltas are applied in other threads at a time.
const MAX_IN_FLIGHT: usize = 2;

/// The queue of slow deltas, each with its document.
#[derive(Clone, Debug)]
pub(crate) struct Offload<D> {
    /// Tasks that wait for one of those in flight to finish.
    queued: VecDeque<Offloaded<D>>,
    /// Tasks that were reported by `Output::Aside` and that the shell has not taken yet.
    ready: VecDeque<Offloaded<D>>,
    /// The number of tasks that are ready or with the shell.
    in_flight: usize,
    /// Each offloaded document has a ticket, which shows whether it was replaced while it was away.
    last_ticket: u64,
}

impl<D> Default for Offload<D> {
    fn default() -> Self {
        Offload { queued: VecDeque::new(), ready: VecDeque::new(), in_flight: 0, last_ticket: 0 }
    }
}

impl<D: Document> Offload<D> {
    /// Takes a document out of the table; `None` if it is not in memory.
    pub(crate) fn lend(&mut self, id: &DocId, docs: &mut Docs<D>) -> Option<Offloaded<D>> {
        self.last_ticket += 1;
        Some(Offloaded {
            doc: id.clone(),
            ticket: self.last_ticket,
            resident: docs.get_mut(id)?.offload(self.last_ticket)?,
            task: None,
            edits: Vec::new(),
            stored: Vec::new(),
            author: docs.author(),
            refused: None,
        })
    }

    /// Whether another slow delta may be queued.
    pub(crate) fn has_room(&self) -> bool {
        let tasks = self.queued.iter().filter_map(|offloaded| offloaded.task.as_ref());
        tasks.map(|task| task.delta.size()).sum::<usize>() <= MAX_TRANSFER
    }

    /// Queues a slow delta with its document.
    pub(crate) fn push(&mut self, offloaded: Offloaded<D>, task: SlowDelta, outputs: &mut Outputs) {
        self.queued.push_back(Offloaded { task: Some(task), ..offloaded });
        self.start_next(outputs);
    }

    pub(crate) fn next_ready(&mut self) -> Option<Offloaded<D>> {
        self.ready.pop_front()
    }

    /// Puts a document back into the table. Returns `None` if another one has replaced it.
    pub(crate) fn take_back(
        &mut self,
        offloaded: Offloaded<D>,
        docs: &mut Docs<D>,
        outputs: &mut Outputs,
    ) -> Option<Returned> {
        let Offloaded { doc, ticket, resident, task, edits, stored, refused, .. } = offloaded;
        if task.is_some() {
            self.in_flight -= 1;
            self.start_next(outputs);
        }
        let waiting = docs.get_mut(&doc)?.take_back(ticket, resident)?;
        let unapplied = ApplyError::Refused("the document was given back before the delta was applied");
        let task = task.map(|SlowDelta { from, delta, events, done, .. }| {
            (Buffered { from, delta, failed_at: Some(events) }, done.unwrap_or(Err(unapplied)))
        });
        Some(Returned { doc, waiting, edits, stored, task, is_lost: refused.is_some() })
    }

    #[cfg(test)]
    pub(crate) fn in_flight(&self) -> usize {
        self.in_flight
    }

    fn start_next(&mut self, outputs: &mut Outputs) {
        while self.in_flight < MAX_IN_FLIGHT
            && let Some(next) = self.queued.pop_front()
        {
            self.in_flight += 1;
            outputs.push_back(Output::Aside { doc: next.doc.clone() });
            self.ready.push_back(next);
        }
    }
}

/// A document that was [offloaded](crate::Node::offload) to another thread, with the changes made to it there.
#[derive(Clone, Debug)]
pub struct Offloaded<D> {
    doc: DocId,
    ticket: u64,
    resident: Box<Resident<D>>,
    task: Option<SlowDelta>,
    edits: Vec<LocalDelta>,
    /// New events that the store has already.
    stored: Vec<LocalDelta>,
    /// The id of the node.
    author: ReplicaId,
    /// While the document contains a refused edit: the version to go back to.
    refused: Option<VersionVector>,
}

/// A delta that takes long to apply.
#[derive(Clone, Debug)]
pub(crate) struct SlowDelta {
    from: LinkId,
    delta: Delta,
    /// How many events the document had when it was offloaded.
    events: u64,
    latest: u64,
    /// Whether the delta is to be [verified](crdt_core::Replicated::verify) first.
    verify: bool,
    done: Option<Result<ApplyResult, ApplyError>>,
}

impl SlowDelta {
    pub(crate) fn new(from: LinkId, delta: Delta, events: u64, latest: u64, verify: bool) -> Self {
        SlowDelta { from, delta, events, latest, verify, done: None }
    }
}

/// What happened to a document while it was offloaded.
pub(crate) struct Returned {
    pub(crate) doc: DocId,
    pub(crate) waiting: Waiting,
    pub(crate) edits: Vec<LocalDelta>,
    /// New events that the store has already.
    pub(crate) stored: Vec<LocalDelta>,
    /// The slow delta as it would wait for its dependencies, and the result of applying it.
    pub(crate) task: Option<(Buffered, Result<ApplyResult, ApplyError>)>,
    /// Whether it still contains a refused edit, because the rollback failed.
    pub(crate) is_lost: bool,
}

impl<D: Document> Offloaded<D> {
    /// The name of the document.
    pub fn id(&self) -> &DocId {
        &self.doc
    }

    /// Applies the delta for which the node [offloaded](Output::Aside) the document, if any; see
    /// [`Node::next_offloaded`](crate::Node::next_offloaded).
    pub fn work(&mut self) {
        if let Some(task) = &mut self.task {
            let verified = if task.verify { self.resident.doc.verify(&task.delta) } else { Ok(()) };
            task.done = Some(verified.and_then(|()| self.resident.apply(&task.delta, task.latest)));
        }
    }

    /// Changes the document, as [`Node::edit`](crate::Node::edit) does.
    pub fn edit<R>(&mut self, f: impl FnOnce(&mut D) -> R) -> R {
        let (result, change) = self.resident.edit(f);
        self.edits.extend(change);
        result.unwrap_or_else(|panic| resume_unwind(panic))
    }

    /// Changes what the document keeps of its events without adding any, as trimming its history does. The
    /// node's cached encodings of the document are dropped, so that new peers get it as it is now.
    pub fn rewrite<R>(&mut self, f: impl FnOnce(&mut D) -> R) -> R {
        let result = self.edit(f);
        (self.resident.delta_cache, self.resident.readers, self.resident.prepared) = Default::default();
        self.resident.journal.rewrite(&self.resident.doc);
        result
    }

    /// How many bytes the document took when it was loaded or this was last set, plus its large deltas since.
    #[doc(hidden)]
    pub fn bulk(&self) -> usize {
        self.resident.bulk
    }

    #[doc(hidden)]
    pub fn set_bulk(&mut self, bytes: usize) {
        self.resident.bulk = bytes;
    }

    /// Whether the document has grown so much that the node encodes all of it when it gets it back.
    #[doc(hidden)]
    pub fn needs_snapshot(&self) -> bool {
        let taken = self.task.iter().filter_map(|task| task.done.as_ref()?.as_ref().ok()?.1.as_ref());
        let deltas = self.edits.iter().chain(&self.stored).map(|(delta, _)| delta).chain(taken);
        let bytes = deltas.map(|delta| self.resident.doc.weight(delta)).sum();
        self.refused.is_none() && self.resident.outgrows(bytes)
    }

    /// Does that encoding now, if it is needed. Only a rollback may change the document afterwards.
    #[doc(hidden)]
    pub fn prepare_snapshot(&mut self) {
        if self.needs_snapshot() {
            let first_edit = self.edits().find(|delta| self.resident.is_snapshot(delta)).cloned();
            let encode = || Arc::new(self.resident.doc.delta_since(&VersionVector::new()));
            self.resident.prepared = Some(first_edit.unwrap_or_else(encode));
        }
    }

    /// The deltas of the edits that were made since the document was offloaded. The node stores and sends them
    /// when it gets the document back, so a shell that needs them on disk first can store them now.
    pub fn edits(&self) -> impl Iterator<Item = &Arc<Delta>> {
        self.edits.iter().map(|(delta, _)| delta)
    }

    /// Applies a delta that another node has put into a [shared store](crate::Node::learn_stored). The node
    /// sends the new events to its peers, but does not store them again. Report them with
    /// [`Input::Durable`](crate::Input::Durable), and make no edit before the document is given back.
    ///
    /// # Errors
    /// See [`ApplyError`]; the document is then unchanged.
    pub fn apply_stored(&mut self, delta: &Delta) -> Result<(), ApplyError> {
        self.stored.extend(self.resident.apply_stored(delta)?);
        Ok(())
    }

    /// How many edits were made since the document was offloaded.
    #[doc(hidden)]
    pub fn edit_count(&self) -> usize {
        self.edits.len()
    }

    /// Takes back all edits but the first `keep`. The document must then be [rebuilt](Self::rebuild).
    #[doc(hidden)]
    pub fn revoke_edits(&mut self, keep: usize) {
        let mut before = self.resident.doc.version().clone();
        for span in self.edits.iter().skip(keep).flat_map(|(_, novel)| novel) {
            before.lower(span.replica, span.after);
        }
        self.edits.truncate(keep);
        self.resident.prepared = None;
        self.refused = Some(before);
    }

    #[doc(hidden)]
    pub fn author(&self) -> ReplicaId {
        self.author
    }

    /// The document, for changes that write no events.
    #[doc(hidden)]
    pub fn doc_mut(&mut self) -> &mut D {
        &mut self.resident.doc
    }

    /// Makes sure that the document can be [rebuilt](Self::rebuild). That only takes work if it was handed to
    /// a node without a store, or replaces a stored document of another kind.
    #[doc(hidden)]
    pub fn prepare_rollback(&mut self, has_store: bool) {
        if self.needs_stored() && (!has_store || self.resident.doc.kind() == Kind::DELETED) {
            self.resident.journal =
                Journal::of(Arc::new(self.resident.doc.delta_since(&VersionVector::new())));
        }
    }

    /// Changes the document as [`edit`](Self::edit) does, if the result passes both checks. Otherwise the
    /// document must be [rebuilt](Self::rebuild). `check_delta` also gets the version before the edit.
    #[doc(hidden)]
    pub fn edit_if<R, E: From<ApplyError>>(
        &mut self,
        f: impl FnOnce(&mut D) -> R,
        check_doc: impl FnOnce(&mut D) -> Result<(), E>,
        check_delta: impl FnOnce(&D, &VersionVector, &Delta) -> Result<(), E>,
    ) -> Result<std::thread::Result<R>, E> {
        let doc = &mut self.resident.doc;
        let before = self.refused.get_or_insert_with(|| doc.version().clone());
        let result = catch_unwind(AssertUnwindSafe(|| f(doc)));
        check_doc(doc)?;
        if doc.version().len() > MAX_REMOTE_WRITERS.max(before.len()) {
            return Err(ApplyError::Refused("the document would have too many writers").into());
        }
        let novel: Vec<Span> = doc.version().since(before).collect();
        if !novel.is_empty() {
            let delta = doc.delta_since(before);
            check_delta(doc, before, &delta)?;
            self.edits.push((Arc::new(delta), novel));
        }
        self.refused = None;
        Ok(result)
    }

    /// Whether rebuilding starts from the stored document, rather than from an empty one.
    #[doc(hidden)]
    pub fn needs_stored(&self) -> bool {
        !self.resident.journal.is_complete()
    }

    /// Brings `doc` up to the version before the refused edit, and puts it in the place of the edited
    /// document. `None` if it does not reach that version. From a shared store, it may have further events.
    #[doc(hidden)]
    pub fn rebuild(&mut self, mut doc: D) -> Option<&mut D> {
        let taken = self.task.iter().filter_map(|task| task.done.as_ref()?.as_ref().ok()?.1.as_ref());
        for delta in
            self.resident.journal.deltas().chain(taken).chain(self.edits.iter().map(|(delta, _)| delta))
        {
            doc.apply_stored(delta).ok()?;
        }
        let before = self.refused.take_if(|before| doc.version().covers(before))?;
        let novel = Vec::from_iter(doc.version().since(&before));
        if !novel.is_empty() {
            self.stored.push((Arc::new(doc.delta_since(&before)), novel));
        }
        self.resident.doc = doc;
        Some(&mut self.resident.doc)
    }
}
