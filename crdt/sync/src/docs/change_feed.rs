//! The change feed: the order in which documents changed, so that a returning peer is told only about those
//! that changed while it was away.

use crdt_core::internal::sorted::SortedMap;

use crate::DocId;

/// The maximum number of documents in the feed.
const MAX_FEED: usize = 65_536;
/// The feed has one document for each so many bytes of `Config::cache_bytes`, which is about a tenth of those.
const MEMORY_FOR_CHANGE: usize = 2048;
const MIN_FEED: usize = 1024;

/// The documents that have changed since this node started, each at the position of its last change.
#[derive(Clone, Debug)]
pub(crate) struct ChangeFeed {
    last: u64,
    order: SortedMap<u64, DocId>,
    positions: SortedMap<DocId, u64>,
    /// Changes up to this position may have been dropped.
    floor: u64,
    capacity: usize,
}

impl ChangeFeed {
    pub(super) fn new(cache_bytes: usize) -> Self {
        let capacity = (cache_bytes / MEMORY_FOR_CHANGE).clamp(MIN_FEED, MAX_FEED);
        ChangeFeed { last: 0, order: SortedMap::new(), positions: SortedMap::new(), floor: 0, capacity }
    }

    /// The position of the last change.
    pub(crate) fn last(&self) -> u64 {
        self.last
    }

    /// Moves a document to the end. `O(log n)`.
    pub(super) fn push(&mut self, doc: &DocId) {
        self.last += 1;
        if let Some(position) = self.positions.insert(doc.clone(), self.last) {
            self.order.remove(&position);
        }
        self.order.insert(self.last, doc.clone());
        if self.order.len() > self.capacity
            && let Some((position, doc)) = self.order.pop_first()
        {
            self.positions.remove(&doc);
            self.floor = position;
        }
    }

    /// Drops a document that no longer exists, so that no peer has to be told about it.
    pub(super) fn remove(&mut self, doc: &DocId) {
        if let Some(position) = self.positions.remove(doc) {
            self.order.remove(&position);
        }
    }

    /// The documents that changed after a position, in order; `None` if the feed does not cover that
    /// position.
    pub(crate) fn since(&self, position: u64) -> Option<impl Iterator<Item = (u64, &DocId)>> {
        let known = position >= self.floor && position <= self.last;
        known.then(|| self.order.range(position.saturating_add(1)..).map(|(position, doc)| (*position, doc)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_feed_orders_documents_by_their_last_change() {
        let mut feed = ChangeFeed::new(usize::MAX);
        let docs: Vec<DocId> = ["a", "b", "c"].map(|name| name.parse().unwrap()).to_vec();
        for i in [0, 1, 2, 0] {
            feed.push(&docs[i]);
        }
        let since =
            |moment| feed.since(moment).map(|docs| docs.map(|(_, doc)| doc.as_str()).collect::<Vec<_>>());
        assert_eq!(since(0).unwrap(), ["b", "c", "a"]);
        assert_eq!(since(2).unwrap(), ["c", "a"]);
        assert!(since(4).unwrap().is_empty());
        assert_eq!(since(5), None);
    }
}
