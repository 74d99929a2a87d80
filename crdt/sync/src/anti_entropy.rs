//! Anti-entropy: finding the documents whose versions differ between two peers.
//!
//! The peers exchange [digests](digest). If these differ, they use the cheapest method that both can:
//!
//! 1. If they were in sync on an earlier link, each announces what its [change feed](change_feed) lists since.
//! 2. Daemons of one fleet exchange a [sketch](sketch_exchange) whose size depends on the number of differences.
//! 3. Otherwise, and for what a sketch could not resolve, they [reconcile ranges](range_exchange).
//!
//! The [differences] are then announced in Have frames, and gossip exchanges the deltas.

pub(super) mod change_feed;
pub(super) mod differences;
pub(super) mod digest;
pub(super) mod range_exchange;
pub mod reconcile;
mod scoped_index;
pub mod sketch;
pub(super) mod sketch_exchange;

use crate::anti_entropy::change_feed::{ChangeFeed, PeerCursors};
use crate::anti_entropy::reconcile::Item;
use crate::anti_entropy::scoped_index::ScopedIndexes;
use crate::anti_entropy::sketch::{Fleet, Sketch};
use crate::{DocId, Interest, Millis};

/// The summaries of a node's documents that anti-entropy needs. They are updated with each change, so that a
/// comparison scans nothing. The index of all documents is part of `Docs`.
#[derive(Clone, Debug)]
pub(crate) struct AntiEntropy {
    scoped: ScopedIndexes,
    /// Present if the node belongs to a fleet.
    sketch: Option<Sketch>,
    feed: ChangeFeed,
    cursors: PeerCursors,
}

impl AntiEntropy {
    pub(crate) fn new(fleet: Option<Fleet>) -> Self {
        let (scoped, feed, cursors) = Default::default();
        AntiEntropy { scoped, sketch: fleet.map(Sketch::new), feed, cursors }
    }

    pub(crate) fn has_sketch(&self) -> bool {
        self.sketch.is_some()
    }

    /// Replaces a document's item in all summaries. `None` stands for a document without events.
    pub(crate) fn update(&mut self, ours: &Interest, doc: &DocId, old: Option<Item>, new: Option<Item>) {
        self.scoped.update(ours, doc, old, new);
        if let Some(sketch) = &mut self.sketch {
            if let Some(old) = old {
                sketch.remove(old);
            }
            if let Some(new) = new {
                sketch.add(new);
            }
        }
    }

    /// Adds a document to the change feed.
    pub(crate) fn record_change(&mut self, doc: &DocId) {
        self.feed.push(doc);
    }

    /// Makes sure that the peers' positions in the change feed are advanced, at `at` if no time is set yet.
    pub(crate) fn schedule_cursor_check(&mut self, at: Millis) {
        self.feed.schedule_check(at);
    }

    /// Adds a document that is only on disk, before any link is up.
    pub(crate) fn add_on_disk(&mut self, item: Item) {
        if let Some(sketch) = &mut self.sketch {
            sketch.add(item);
        }
    }

    /// Records that a document's name has been dropped from memory.
    pub(crate) fn move_to_disk(&mut self, doc: &DocId, item: Item) {
        self.scoped.move_to_disk(doc, item);
    }

    /// Takes over a stored sketch of all documents. Without one for this `fleet`, the node uses ranges.
    pub(crate) fn restore_sketch(&mut self, sketch: Option<Sketch>, fleet: Option<Fleet>) {
        self.sketch = sketch.filter(|sketch| Some(sketch.fleet()) == fleet);
    }

    /// Drops everything that depended on the node's previous interest.
    pub(crate) fn handle_interest_change(&mut self) {
        (self.scoped, self.cursors) = Default::default();
    }

    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        if self.scoped.has_incomplete() { Some(0) } else { self.feed.next_check() }
    }

    #[cfg(feature = "testkit")]
    pub(crate) fn normalize(&mut self, now: Millis) {
        self.feed.normalize(now);
    }
}
