//! [`SendQueue`]: the dirty documents of a link, and how the link's bandwidth is shared.
//!
//! Presence and broadcasts go before small deltas, and small deltas before large ones. Byte counters keep
//! each class from starving the next.

use std::sync::Arc;

use crdt_core::internal::sorted::SortedSet;

use crate::frame::BATCH_BYTES;
use crate::link::scheduler::Scheduler;
use crate::link::transfer::FRAGMENT_BYTES;
use crate::{DocId, Interest};

const MIN_FRAGMENT_BYTES: usize = 256;
/// The maximum number of documents that are loaded from disk for one link at a time.
const MAX_LOADING: usize = 16;

#[derive(Clone, Debug, Default)]
pub(crate) struct SendQueue {
    /// Documents of which the peer may lack something.
    dirty: Scheduler,
    /// Documents whose deltas wait for the current transfer to end.
    large: SortedSet<DocId>,
    /// Dirty documents that are not in memory.
    evicted: SortedSet<DocId>,
    /// Dirty documents that are on their way into memory.
    loading: SortedSet<DocId>,
    /// The bytes of small deltas sent since large ones last had a turn.
    small_bytes: usize,
    /// The bytes of presence and broadcasts sent since the last delta or fragment.
    ephemeral_bytes: usize,
    /// Whether the backlog and large deltas are left out of the message that is being filled.
    holds_bulk: bool,
    /// The size of fragments, if the shell has set one.
    fragment_bytes: Option<usize>,
    /// The documents that go first, however much of them the peer lacks.
    priority: Arc<Interest>,
}

impl SendQueue {
    pub(crate) fn set_priority(&mut self, docs: Arc<Interest>) {
        self.priority = docs;
    }

    pub(crate) fn priority(&self) -> &Interest {
        &self.priority
    }

    /// Whether a document that goes first is waiting.
    pub(crate) fn has_first(&self) -> bool {
        self.dirty.has_first()
    }

    pub(crate) fn set_fragment_bytes(&mut self, bytes: usize) {
        self.fragment_bytes = Some(bytes.clamp(MIN_FRAGMENT_BYTES, FRAGMENT_BYTES));
    }

    pub(crate) fn fragment_bytes(&self) -> usize {
        self.fragment_bytes.unwrap_or(FRAGMENT_BYTES)
    }

    /// The size at which a message is full. Small frames compress well, so they may take more room than a fragment.
    pub(crate) fn message_bytes(&self, is_transferring: bool) -> usize {
        let fragments = if is_transferring { 1 } else { 2 };
        BATCH_BYTES.min(fragments * self.fragment_bytes())
    }

    /// The largest delta that the document whose turn it is may send in one frame, during a transfer of so many bytes.
    pub(crate) fn max_whole_delta(&self, doc: &DocId, transfer_bytes: usize) -> usize {
        // In fragments, a fresh edit would have to wait for other transfers.
        let is_fresh = self.dirty.is_live_turn() || self.dirty.is_recent(doc);
        if is_fresh && transfer_bytes > FRAGMENT_BYTES {
            return FRAGMENT_BYTES;
        }
        let fragments = if is_fresh && !self.dirty.has_live() { 8 } else { 2 };
        FRAGMENT_BYTES.min(fragments * self.fragment_bytes())
    }

    /// Marks a document that has just changed.
    pub(crate) fn push_live(&mut self, doc: &DocId) {
        self.push(doc, Scheduler::push_live);
    }

    /// Marks a document of which the peer may lack a lot.
    pub(crate) fn push_backlog(&mut self, doc: &DocId) {
        self.push(doc, Scheduler::push_backlog);
    }

    /// Marks a document that has just been created.
    pub(crate) fn push_created(&mut self, doc: &DocId) {
        self.push(doc, Scheduler::push_created);
    }

    /// Marks a document that the peer has asked for and lacks much of.
    pub(crate) fn push_requested(&mut self, doc: &DocId) {
        self.push(doc, Scheduler::push_requested);
    }

    fn push(&mut self, doc: &DocId, as_usual: fn(&mut Scheduler, &DocId)) {
        if self.priority.includes(doc) {
            self.dirty.push_first(doc);
        } else {
            as_usual(&mut self.dirty, doc);
        }
    }

    /// Puts the document whose turn it is back, if the line is full and its delta of so many bytes is only one of many.
    /// Returns whether it did.
    pub(crate) fn defer_if_bulky(&mut self, doc: &DocId, bytes: usize) -> bool {
        let is_one_of_many = self.holds_bulk && self.has_dirty() && !self.priority.includes(doc);
        let is_deferred = is_one_of_many && bytes > self.fragment_bytes() / 2;
        if is_deferred {
            self.dirty.demote(doc);
        }
        is_deferred
    }

    /// Lets the document whose turn it is stay urgent while the peer is asked for its version.
    pub(crate) fn keep_urgency(&mut self, doc: &DocId) {
        if self.dirty.is_live_turn() {
            self.dirty.mark_recent(doc);
        }
    }

    pub(crate) fn has_backlog(&self) -> bool {
        self.dirty.has_backlog() || self.has_evicted() || self.large.len() > 1
    }

    pub(crate) fn has_dirty(&self) -> bool {
        !self.dirty.is_empty()
    }

    pub(crate) fn hold_bulk(&mut self, holds: bool) {
        self.holds_bulk = holds;
    }

    /// Whether the backlog and large deltas may be sent.
    pub(crate) fn sends_bulk(&self) -> bool {
        !self.holds_bulk
    }

    /// Whether a dirty document may be sent.
    pub(crate) fn can_send_dirty(&self) -> bool {
        if self.holds_bulk { self.dirty.urgent().is_some() } else { self.has_dirty() }
    }

    /// Takes the dirty document whose turn it is; `None` if that one already waits among the large ones.
    pub(crate) fn next_dirty(&mut self) -> Option<DocId> {
        let next = if self.holds_bulk { self.dirty.next_urgent() } else { self.dirty.next() };
        next.filter(|doc| !self.large.contains(doc))
    }

    /// Passes the turn of dirty documents when there are none.
    pub(crate) fn skip_dirty_turn(&mut self) {
        self.dirty.skip_turn();
    }

    /// Makes a document wait for the current transfer to end.
    pub(crate) fn push_large(&mut self, doc: &DocId) {
        self.large.insert(doc.clone());
    }

    /// Does the same, and cancels the document's turn among the dirty ones.
    pub(crate) fn move_to_large(&mut self, doc: &DocId) {
        self.dirty.remove(doc);
        self.push_large(doc);
    }

    pub(crate) fn has_large(&self) -> bool {
        !self.large.is_empty()
    }

    pub(crate) fn next_large(&mut self) -> Option<DocId> {
        pop_by_priority(&mut self.large, &self.priority)
    }

    /// Whether small deltas have used up their share, so that large ones go next.
    pub(crate) fn is_large_turn(&self) -> bool {
        // This leaves a third of a busy link to large deltas.
        self.sends_bulk() && self.small_bytes >= 2 * self.fragment_bytes()
    }

    /// Ends the turn of large deltas, if it is theirs. They cannot save up a turn that they do not use.
    pub(crate) fn end_large_turn(&mut self) {
        if self.is_large_turn() {
            self.small_bytes = 0;
        }
    }

    /// Whether deltas or fragments are waiting, and ephemeral data has used up its share.
    pub(super) fn is_content_due(&self, is_transferring: bool) -> bool {
        (is_transferring || self.has_large() || self.has_dirty()) && self.ephemeral_bytes >= FRAGMENT_BYTES
    }

    pub(crate) fn record_delta(&mut self, bytes: usize) {
        self.ephemeral_bytes = 0;
        self.small_bytes += bytes;
        self.dirty.record_sent(bytes);
    }

    pub(crate) fn record_fragment(&mut self) {
        (self.ephemeral_bytes, self.small_bytes) = (0, 0);
    }

    pub(crate) fn record_ephemeral(&mut self, bytes: usize) {
        self.ephemeral_bytes += bytes;
    }

    /// Makes a dirty document wait until it is in memory.
    pub(crate) fn push_evicted(&mut self, doc: &DocId) {
        self.evicted.insert(doc.clone());
    }

    pub(super) fn has_evicted(&self) -> bool {
        !self.evicted.is_empty()
    }

    /// Whether another evicted document can be loaded now.
    pub(crate) fn can_load(&self) -> bool {
        // A backlog that may not be sent yet would only be evicted again.
        let may_send = || self.sends_bulk() || first_within(&self.evicted, &self.priority).is_some();
        self.has_evicted() && self.loading.len() < MAX_LOADING && may_send()
    }

    pub(crate) fn next_to_load(&mut self) -> Option<DocId> {
        if self.can_load() { pop_by_priority(&mut self.evicted, &self.priority) } else { None }
    }

    pub(crate) fn begin_load(&mut self, doc: DocId) {
        self.loading.insert(doc);
    }

    /// Makes a document dirty again now that it is in memory, if this link was waiting for it.
    pub(crate) fn finish_load(&mut self, doc: &DocId) {
        if self.loading.remove(doc) {
            self.push_backlog(doc);
        }
    }

    pub(crate) fn cancel_load(&mut self, doc: &DocId) {
        self.loading.remove(doc);
    }

    pub(super) fn contains(&self, doc: &DocId) -> bool {
        self.dirty.contains(doc)
            || [&self.large, &self.evicted, &self.loading].iter().any(|set| set.contains(doc))
    }

    pub(super) fn is_idle(&self) -> bool {
        self.dirty.is_empty() && self.large.is_empty() && self.evicted.is_empty() && self.loading.is_empty()
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self) {
        (self.small_bytes, self.ephemeral_bytes) = (0, 0);
        self.dirty.normalize();
    }
}

fn pop_by_priority(docs: &mut SortedSet<DocId>, priority: &Interest) -> Option<DocId> {
    let next = first_within(docs, priority).or_else(|| docs.first())?.clone();
    docs.remove(&next);
    Some(next)
}

fn first_within<'a>(docs: &'a SortedSet<DocId>, interest: &Interest) -> Option<&'a DocId> {
    // Most nodes name no documents, and so need no scan.
    if *interest == Interest::default() {
        return None;
    }
    docs.iter().find(|doc| interest.includes(doc))
}
