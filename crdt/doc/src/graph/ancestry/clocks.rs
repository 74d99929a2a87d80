//! [`Clocks`]: vector clocks for the latest events of many concurrent authors.
//!
//! A search for each author follows every parent once for each of them. A clock instead takes over what the parents
//! of its event had seen. It may lack events, because old clocks are dropped and local events have none, so it can
//! only confirm that an event was seen.

use std::collections::VecDeque;

use crdt_core::{Dot, ReplicaId};

/// With more authors than this, the clocks start again.
const MAX_AUTHORS: usize = 256;
/// The number of clocks that are kept for each author.
const MAX_CLOCKS: usize = 4;
/// The most parents of one event whose clocks are read. An event with more has seen most authors directly.
const MAX_MERGED: usize = 8;

#[derive(Clone, Debug, Default)]
pub(super) struct Clocks {
    /// Sorted, each with its index in `by_author` and in every clock.
    authors: Vec<(u128, usize)>,
    /// The newest clock comes first.
    by_author: Vec<VecDeque<Clock>>,
}

#[derive(Clone, Debug, Default)]
struct Clock {
    /// The author's event from which on it holds.
    from: u64,
    /// The number of events of each author that were seen, as far as it fits.
    seen: Vec<u32>,
}

impl Clocks {
    /// Whether the author of `event` is known to have seen `other`.
    pub(super) fn confirm(&self, event: Dot, other: Dot) -> bool {
        let clock = self.find(event.replica).ok().and_then(|author| self.clock(author, event.seq));
        let seen = clock.and_then(|clock| clock.seen.get(self.find(other.replica).ok()?));
        seen.is_some_and(|seen| u64::from(*seen) >= other.seq)
    }

    /// Adds the clock of an event, which must be later than those of its author that have one.
    pub(super) fn add(&mut self, event: Dot, parents: &[Dot]) {
        if self.authors.len() > MAX_AUTHORS {
            *self = Clocks::default();
        }
        let author = self.index(event.replica);
        let own = &mut self.by_author[author];
        let oldest = if own.len() == MAX_CLOCKS { own.pop_back() } else { None };
        let mut seen = oldest.unwrap_or_default().seen;
        if let Some(previous) = own.front() {
            seen.clone_from(&previous.seen);
        }
        for (nth, parent) in parents.iter().take(MAX_AUTHORS).enumerate() {
            let other = self.index(parent.replica);
            seen.resize(self.authors.len(), 0);
            if let Some(theirs) = self.clock(other, parent.seq).filter(|_| nth < MAX_MERGED) {
                seen.iter_mut().zip(&theirs.seen).for_each(|(ours, theirs)| *ours = (*ours).max(*theirs));
            }
            seen[other] = seen[other].max(u32::try_from(parent.seq).unwrap_or(u32::MAX));
        }
        self.by_author[author].push_front(Clock { from: event.seq, seen });
    }

    fn clock(&self, author: usize, seq: u64) -> Option<&Clock> {
        self.by_author[author].iter().find(|clock| clock.from <= seq)
    }

    /// The index of an author, or its place in `authors`.
    fn find(&self, author: ReplicaId) -> Result<usize, usize> {
        let id = u128::from_be_bytes(*author.as_bytes());
        self.authors.binary_search_by_key(&id, |(id, _)| *id).map(|at| self.authors[at].1)
    }

    fn index(&mut self, author: ReplicaId) -> usize {
        self.find(author).unwrap_or_else(|at| {
            self.authors.insert(at, (u128::from_be_bytes(*author.as_bytes()), self.by_author.len()));
            self.by_author.push(VecDeque::new());
            self.by_author.len() - 1
        })
    }
}
