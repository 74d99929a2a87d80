//! [`DeltaCache`]: the recently encoded deltas of a document, so that peers that lack the same events share
//! one encoding.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::sync::{Arc, Weak};

use crdt_core::authors::section;
use crdt_core::{Delta, Span, VersionVector};

use crate::Document;

/// How many small deltas are cached.
const SMALL: usize = 4;
/// How many large deltas are cached.
const LARGE: usize = 2;
/// A delta above this size is large: encoding it takes a millisecond or more.
const LARGE_BYTES: usize = 64 << 10;
/// So is one with this many events. The project's own tests use a low limit, so that they all have large
/// deltas.
pub(crate) const LARGE_EVENTS: u64 =
    if cfg!(all(debug_assertions, feature = "small-blocks")) { 12 } else { 1 << 14 };

/// Smaller deltas gain too little from runs, and converting larger ones would delay other documents.
const RUNS_BYTES: RangeInclusive<usize> = 256..=1 << 20;

/// The latest deltas of one document.
#[derive(Clone, Debug, Default)]
pub(crate) struct DeltaCache {
    /// Small deltas, for peers that are nearly up to date.
    small: VecDeque<Arc<Delta>>,
    /// Large deltas, with the versions that they lead to. They are used even if newer events exist.
    large: VecDeque<(VersionVector, Arc<Delta>)>,
    /// Large deltas, with their copies without attributions that are being sent to clients.
    plain: Vec<(Weak<Delta>, Weak<Delta>)>,
    /// The latest delta that was worth an attempt to shorten it, with the result.
    runs: Option<(Arc<Delta>, Option<Arc<Delta>>)>,
    /// The compact delta, with its version. It is apart from the others, because only some peers read it.
    compact: Option<(VersionVector, Arc<Delta>)>,
}

impl DeltaCache {
    /// The small delta with exactly these spans.
    pub(crate) fn small(&self, spans: &[Span]) -> Option<Arc<Delta>> {
        self.small.iter().find(|delta| delta.spans == spans).cloned()
    }

    /// The latest large delta that a peer at `known` can apply and lacks completely, with the version that it
    /// leads to.
    pub(crate) fn large(&self, known: &VersionVector) -> Option<&(VersionVector, Arc<Delta>)> {
        self.large.iter().rfind(|(until, delta)| until.since(known).eq(delta.spans.iter().copied()))
    }

    /// The compact delta of the document, which is encoded again once that has grown by an eighth.
    pub(crate) fn compact(
        &mut self,
        doc: &impl Document,
        encode: impl FnOnce() -> Option<Delta>,
    ) -> Option<Arc<Delta>> {
        let total = doc.version().total();
        self.compact.take_if(|(until, _)| until.total() < total - total / 8 || doc.is_behind(until));
        if self.compact.is_none() {
            let delta = Arc::new(encode()?);
            self.compact = Some((doc.version().clone(), delta));
        }
        self.compact.as_ref().map(|(_, delta)| Arc::clone(delta))
    }

    pub(crate) fn drop_compact(&mut self) {
        self.compact = None;
    }

    /// Drops all deltas but the large and compact ones that lead to a version which `is_current`.
    pub(crate) fn keep_only_large(&mut self, is_current: impl Fn(&VersionVector) -> bool) {
        self.small.clear();
        self.large.retain(|(until, _)| is_current(until));
        self.compact.take_if(|(until, _)| !is_current(until));
    }

    /// The delta without its attributions. Peers that receive the same large delta share one copy.
    pub(crate) fn without_authors(&mut self, delta: Arc<Delta>) -> Arc<Delta> {
        if !section::is_present(&delta) {
            return delta;
        }
        self.plain.retain(|(whole, plain)| whole.strong_count() > 0 && plain.strong_count() > 0);
        let known = self.plain.iter().find(|(whole, _)| whole.as_ptr() == Arc::as_ptr(&delta));
        known.and_then(|(_, plain)| plain.upgrade()).unwrap_or_else(|| {
            let plain = Arc::new(section::strip(&delta).into_owned());
            if delta.body.len() > LARGE_BYTES {
                self.plain.push((Arc::downgrade(&delta), Arc::downgrade(&plain)));
            }
            plain
        })
    }

    /// The delta with runs of list elements, if `convert` finds any. Peers that receive the same delta share the work.
    pub(crate) fn with_runs(
        &mut self,
        delta: Arc<Delta>,
        convert: impl FnOnce(&Delta) -> Option<Delta>,
    ) -> Arc<Delta> {
        if !RUNS_BYTES.contains(&delta.body.len()) {
            return delta;
        }
        self.runs.take_if(|last| last.0 != delta);
        let last = self.runs.get_or_insert_with(|| (delta.clone(), convert(&delta).map(Arc::new)));
        last.1.clone().unwrap_or(delta)
    }

    /// Caches a delta. A large one is cached only if `until` gives the version that it leads to, which a
    /// delta that leaves out pruned authors does not have.
    pub(crate) fn put(&mut self, delta: Arc<Delta>, until: impl FnOnce() -> Option<VersionVector>) {
        if delta.body.len() > LARGE_BYTES || events(&delta.spans) >= LARGE_EVENTS {
            let Some(until) = until() else { return };
            self.large.retain(|(_, old)| !old.spans.iter().map(start).eq(delta.spans.iter().map(start)));
            if self.large.len() >= LARGE {
                // Snapshots take longest to encode, so they are evicted last.
                let is_part =
                    |(until, part): &(VersionVector, Arc<Delta>)| events(&part.spans) < until.total();
                self.large.remove(self.large.iter().position(is_part).unwrap_or_default());
            }
            self.large.push_back((until, delta));
        } else {
            if self.small.len() >= SMALL {
                self.small.pop_front();
            }
            self.small.push_back(delta);
        }
    }
}

/// The number of events in these spans.
pub(crate) fn events(spans: &[Span]) -> u64 {
    spans.iter().fold(0, |sum: u64, span| sum.saturating_add(span.len()))
}

fn start(span: &Span) -> (crdt_core::ReplicaId, u64) {
    (span.replica, span.after)
}

#[cfg(test)]
mod tests {
    use crdt_core::ReplicaId;

    use super::*;

    const A: ReplicaId = ReplicaId::from_u128(1);
    const B: ReplicaId = ReplicaId::from_u128(2);
    const C: ReplicaId = ReplicaId::from_u128(3);

    fn version(entries: &[(ReplicaId, u64)]) -> VersionVector {
        entries.iter().copied().collect()
    }

    fn large(since: &VersionVector, until: &VersionVector) -> Arc<Delta> {
        Arc::new(Delta {
            spans: until.since(since).collect(),
            others: vec![],
            body: vec![0; LARGE_BYTES + 1],
        })
    }

    /// It fits a peer that has everything it builds on, and lacks everything it brings.
    #[test]
    fn a_cached_delta_fits_only_peers_that_lack_the_same_events() {
        let mut cache = DeltaCache::default();
        let (since, until) = (version(&[(A, 5), (B, 3)]), version(&[(A, 9), (B, 3)]));
        let delta = large(&since, &until);
        cache.put(delta.clone(), || Some(until.clone()));
        let fits = |known: &[(ReplicaId, u64)]| cache.large(&version(known)).is_some();
        assert!(fits(&[(A, 5), (B, 3)]));
        assert!(fits(&[(A, 5), (B, 4), (C, 1)]), "additional events do no harm");
        assert!(!fits(&[(A, 5), (B, 2)]) && !fits(&[(A, 5)]), "it may build on missing events");
        assert!(!fits(&[(A, 4), (B, 3)]) && !fits(&[(A, 6), (B, 3)]) && !fits(&[(A, 9), (B, 3)]));
    }

    /// If it were dropped, a peer that waits for it would have it made again, and lose it again to others.
    #[test]
    fn other_deltas_do_not_evict_a_cached_snapshot() {
        let mut cache = DeltaCache::default();
        let at = |seq| version(&[(A, seq)]);
        let put = |cache: &mut DeltaCache, since, until| {
            cache.put(large(&at(since), &at(until)), || Some(at(until)))
        };
        put(&mut cache, 0, 9);
        (1..8).for_each(|since| put(&mut cache, since, 9));
        assert!(
            cache.large(&at(0)).is_some() && cache.large(&at(7)).is_some() && cache.large(&at(6)).is_none()
        );
        put(&mut cache, 0, 11);
        assert_eq!(cache.large(&at(0)).unwrap().0, at(11), "a newer one replaces an older one");
        assert!(cache.large(&at(7)).is_some() && cache.large.len() == LARGE);
        // The same by another author: the older one still fits a peer that has nothing.
        let later = version(&[(A, 11), (B, 1)]);
        cache.put(large(&at(0), &later), || Some(later.clone()));
        assert_eq!(cache.large(&at(0)).unwrap().0, later);
    }
}
