//! [`EventIndex`]: finds the texts that some events have edited.

use crdt_core::util::sort::LeanSort;
use crdt_core::util::sorted::SortedMap;
use crdt_core::{Dot, ReplicaId, Span};

/// Records each event at which a replica turned to another text. Until its next entry, the replica's events edit
/// either that text or no indexed text at all. Typing on in one text therefore adds nothing.
#[derive(Clone, Debug, Default)]
pub(super) struct EventIndex {
    starts: SortedMap<Dot, u32>,
    /// The replica and the text of the latest call of [`note`](Self::note).
    latest: Option<(ReplicaId, usize)>,
}

impl EventIndex {
    /// Builds the index from the first event and the text of each operation, in any order.
    pub(super) fn of(starts: impl Iterator<Item = (Dot, usize)>) -> EventIndex {
        let mut starts: Vec<(Dot, u32)> = starts.map(|(first, text)| (first, text as u32)).collect();
        starts.lean_sort_unstable();
        // Only a forged file has two operations with the same event.
        starts
            .dedup_by(|next, last| next.0 == last.0 || next.0.replica == last.0.replica && next.1 == last.1);
        EventIndex { starts: SortedMap::from_sorted(starts), latest: None }
    }

    /// Whether a replica is known to have edited this text last, so that there is nothing to note.
    #[inline]
    pub(super) fn continues(&self, replica: ReplicaId, text: usize) -> bool {
        self.latest == Some((replica, text))
    }

    /// Records that a replica edits a text from an event on. It must not be before an earlier call's event of the
    /// same replica.
    pub(super) fn note(&mut self, first: Dot, text: usize) {
        if self.continues(first.replica, text) {
            return;
        }
        let previous = self.starts.onward(&first).next();
        if !previous.is_some_and(|(at, last)| at.replica == first.replica && *last as usize == text) {
            self.starts.insert(first, text as u32);
        }
        self.latest = Some((first.replica, text));
    }

    /// Every text that these events have edited, and possibly the one that their replica edited before.
    pub(super) fn texts_in(&self, span: Span) -> impl Iterator<Item = usize> {
        let starts = self.starts.onward(&Dot::new(span.replica, span.after + 1));
        let starts = starts.take_while(move |(at, _)| **at <= Dot::new(span.replica, span.to));
        starts.filter(move |(at, _)| at.replica == span.replica).map(|(_, text)| *text as usize)
    }
}
