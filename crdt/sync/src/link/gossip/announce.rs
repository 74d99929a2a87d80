//! Have frames, by which peers announce their versions of a document.

use crdt_core::internal::sorted::SortedSet;

use crate::{DocId, Millis};

/// A batch of more announcements than this is that of an import, and shares the line as a backlog does.
const MAX_URGENT_BATCH: usize = 8;

/// The documents to announce on one link.
#[derive(Clone, Debug, Default)]
pub(crate) struct Announcements {
    /// Documents to announce now.
    due: SortedSet<DocId>,
    /// Documents to announce at `flush_at`, so that one Have covers many changes.
    delayed: SortedSet<DocId>,
    flush_at: Option<Millis>,
    /// The documents of large batches whose time has come. They wait for room on the line, and for the documents that go first.
    bulk: SortedSet<DocId>,
    /// Documents with events that were not pushed because the peer pruned their authors.
    withheld: SortedSet<DocId>,
    /// Documents that have changed since a Have that a client has not answered, perhaps because it ignores them.
    unanswered: SortedSet<DocId>,
}

impl Announcements {
    /// Announces a document as soon as possible. Returns `false` if it was due already.
    pub(crate) fn push(&mut self, doc: &DocId) -> bool {
        self.due.insert(doc.clone())
    }

    /// Announces a document with the next batch, which is sent at `at` unless it has a time already.
    pub(crate) fn push_delayed(&mut self, at: Millis, doc: &DocId) {
        if !self.delayed.contains(doc) {
            self.delayed.insert(doc.clone());
            self.flush_at.get_or_insert(at);
        }
    }

    /// Records that events of a document are announced instead of pushed.
    pub(super) fn withhold(&mut self, at: Millis, doc: &DocId) {
        self.withheld.insert(doc.clone());
        self.push_delayed(at, doc);
    }

    /// Records that nothing of a document is withheld any more.
    pub(crate) fn release(&mut self, doc: &DocId) {
        self.withheld.remove(doc);
    }

    pub(super) fn withheld(&self) -> impl Iterator<Item = &DocId> {
        self.withheld.iter()
    }

    /// Announces a document just before the next digest, which the client could not account for otherwise.
    pub(super) fn push_unanswered(&mut self, doc: &DocId) {
        self.unanswered.insert(doc.clone());
    }

    pub(crate) fn has_unanswered(&self) -> bool {
        !self.unanswered.is_empty()
    }

    /// Makes the delayed announcements due now.
    pub(crate) fn flush_delayed(&mut self) {
        self.due.append(&mut self.delayed);
        self.due.append(&mut self.bulk);
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.due.is_empty()
    }

    pub(crate) fn next(&mut self) -> Option<DocId> {
        self.due.pop_first()
    }

    pub(crate) fn has_bulk(&self) -> bool {
        !self.bulk.is_empty()
    }

    pub(crate) fn next_of_bulk(&mut self) -> Option<DocId> {
        self.bulk.pop_first()
    }

    pub(crate) fn next_unanswered(&mut self) -> Option<DocId> {
        self.unanswered.pop_first()
    }

    /// Records that the peer has stated its version of a document.
    pub(crate) fn record_answer(&mut self, doc: &DocId) {
        self.unanswered.remove(doc);
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.flush_at
    }

    /// A client's announcements are never bulk, because they also tell it that its edits have arrived.
    pub(crate) fn handle_timeout(&mut self, now: Millis, is_between_daemons: bool) {
        if self.flush_at.take_if(|at| *at <= now).is_some() {
            let is_bulk = is_between_daemons && self.delayed.len() > MAX_URGENT_BATCH;
            let queue = if is_bulk { &mut self.bulk } else { &mut self.due };
            queue.extend(std::mem::take(&mut self.delayed));
        }
    }

    pub(crate) fn contains(&self, doc: &DocId) -> bool {
        [&self.due, &self.delayed, &self.bulk, &self.withheld].iter().any(|set| set.contains(doc))
    }

    /// Whether nothing is due or withheld. A delayed announcement recreates the state that it needs.
    pub(crate) fn is_idle(&self) -> bool {
        self.due.is_empty() && self.bulk.is_empty() && self.withheld.is_empty()
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.due.len()
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self, now: Millis) {
        self.flush_at = self.flush_at.map(|at| at.saturating_sub(now));
        // These matter only to browsers, which the checker does not have.
        self.unanswered.clear();
    }

    /// Loses the delayed announcements, as an injected bug.
    #[cfg(feature = "testkit")]
    pub(crate) fn drop_delayed(&mut self) {
        (self.flush_at, self.delayed) = Default::default();
    }
}
