//! [`Retries`]: the documents whose reads have failed, and when each is tried again. It does no I/O.

use crdt::internal::sorted::SortedMap;
use crdt::sync::{DocId, Millis};
use sync_daemon_store::backoff::Backoff;

/// The pause after a failure doubles from the first value to the second.
const FIRST_PAUSE: Millis = 500;
const LONGEST_PAUSE: Millis = 8_000;

struct Retry<T> {
    first_failure: Millis,
    backoff: Backoff<Millis>,
    /// When the next attempt is due, and what it is for; `None` while it runs.
    next: Option<(Millis, T)>,
}

pub(super) struct Retries<T>(SortedMap<DocId, Retry<T>>);

impl<T> Default for Retries<T> {
    fn default() -> Self {
        Retries(SortedMap::new())
    }
}

impl<T> Retries<T> {
    /// Schedules the next attempt. Returns for how long the document has been failing.
    pub(super) fn fail(&mut self, now: Millis, doc: &DocId, purpose: T) -> Millis {
        let first =
            Retry { first_failure: now, backoff: Backoff::new(FIRST_PAUSE, LONGEST_PAUSE), next: None };
        let retry = self.0.entry(doc.clone()).or_insert(first);
        retry.next = Some((now + retry.backoff.advance(), purpose));
        now - retry.first_failure
    }

    /// Returns whether the document had been failing.
    pub(super) fn forget(&mut self, doc: &DocId) -> bool {
        self.0.remove(doc).is_some()
    }

    /// What the next attempt is for, if the document waits for one.
    pub(super) fn waiting(&mut self, doc: &DocId) -> Option<&mut T> {
        self.0.get_mut(doc)?.next.as_mut().map(|(_, purpose)| purpose)
    }

    pub(super) fn take_due(&mut self, now: Millis) -> Vec<(DocId, T)> {
        let take = |(doc, retry): (&DocId, &mut Retry<T>)| {
            retry.next.take_if(|(at, _)| *at <= now).map(|(_, purpose)| (doc.clone(), purpose))
        };
        self.0.iter_mut().filter_map(take).collect()
    }

    /// Makes all attempts due.
    pub(super) fn hurry(&mut self) {
        self.0.values_mut().filter_map(|retry| retry.next.as_mut()).for_each(|(at, _)| *at = 0);
    }
}
