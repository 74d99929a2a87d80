//! [`Timeline`]: the index that lets [`Doc::diff`](crate::Doc::diff) take time proportional to the changes between
//! two versions.
//!
//! A patch has positions, which depend on the whole text or list at the time, so it can only be computed on a
//! document at that version. The timeline replays the history once, as far as it is asked to, and keeps the
//! patches of each step. The diff of two versions that it has passed through is a slice of those patches.
//!
//! Replicas that edit concurrently pass through different versions. The first timeline takes the steps in the order in
//! which they arrived here. A further one is made for an author whose versions it misses, and takes them in that
//! author's order.

use std::sync::{Mutex, MutexGuard, PoisonError};

use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Dot, ReplicaId, Span, VersionVector};

use super::{History, HistoryError, Replay};
use crate::changes::change::Patch;
use crate::changes::observers::Observers;
use crate::state::State;

/// The most timelines that a history keeps. Each holds a copy of the document.
const MAX_TIMELINES: usize = 8;

/// The timelines that diffs have needed, the last used first. A clone of the history starts without.
#[derive(Debug, Default)]
pub(super) struct Timelines(Mutex<Vec<Timeline>>);

impl Clone for Timelines {
    fn clone(&self) -> Self {
        Timelines::default()
    }
}

impl Timelines {
    fn lock(&self) -> MutexGuard<'_, Vec<Timeline>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The patches from one version to a later one.
    pub(super) fn diff(
        &self,
        replay: Replay<'_>,
        versions: [&VersionVector; 2],
    ) -> Result<Vec<Patch>, HistoryError> {
        let mut timelines = std::mem::take(&mut *self.lock());
        let patches = diff_on_any(&mut timelines, replay, versions);
        *self.lock() = timelines;
        patches
    }
}

/// If concurrent edits have led all timelines past one of the versions, this adds one that passes through both.
fn diff_on_any(
    timelines: &mut Vec<Timeline>,
    replay: Replay<'_>,
    [from, to]: [&VersionVector; 2],
) -> Result<Vec<Patch>, HistoryError> {
    let author = to.since(from).next().map(|span| span.replica);
    let own = timelines.iter().position(|timeline| timeline.author == author);
    // Extending the timeline of another author leads it past that author's versions, so a new one is preferred.
    let has_room = own.is_none() && timelines.len() < MAX_TIMELINES;
    let is_usable = |index: &usize| Some(*index) != own && (!has_room || timelines[*index].author.is_none());
    let others: Vec<usize> = (0..timelines.len()).filter(is_usable).collect();
    for index in own.into_iter().chain(others) {
        if let Some(patches) = timelines[index].diff(replay, [from, to])? {
            timelines[..=index].rotate_right(1);
            return Ok(patches);
        }
    }
    let author = author.filter(|_| !timelines.is_empty());
    if let Some(own) = own {
        timelines.remove(own);
    }
    timelines.truncate(MAX_TIMELINES - 1);
    timelines.insert(0, Timeline::new(replay.history, author));
    timelines[0].diff(replay, [from, to])?.ok_or(HistoryError::NeverWas)
}

/// One sequence of versions through a history, with the patches between them.
#[derive(Debug)]
struct Timeline {
    /// The author through whose versions it passes; `None` for those of this replica.
    author: Option<ReplicaId>,
    /// The state at the last version.
    past: State,
    /// Collects the patches of `past`.
    observers: Observers,
    /// The last version. It is a clone of the caller's where possible, because those compare quickly.
    end: VersionVector,
    patches: Vec<Patch>,
    /// The versions in order, beginning with the empty one.
    points: Vec<Point>,
    /// For the last event of each author in each step, the number of events in the version after that step.
    reached: SortedMap<Dot, u128>,
    /// The version that was found last and its number of events. Others are located relative to it, which avoids
    /// a pass over all authors.
    anchor: (VersionVector, u128),
}

/// A version on a timeline, given by how many events it has and how many patches lead to it.
#[derive(Clone, Copy, Debug, Default)]
struct Point {
    events: u128,
    patches: usize,
}

impl Timeline {
    fn new(history: &History, author: Option<ReplicaId>) -> Self {
        let mut observers = Observers::default();
        // No diff includes the start of a history, whose patches would copy the whole document.
        if !history.starts_late() {
            observers.record_patches();
        }
        Timeline {
            author,
            past: State::new(ReplicaId::MIN),
            observers,
            end: VersionVector::new(),
            patches: Vec::new(),
            points: vec![Point::default()],
            reached: SortedMap::new(),
            anchor: (VersionVector::new(), 0),
        }
    }

    /// The patches from one version to a later one; `None` if the timeline cannot pass through both.
    fn diff(
        &mut self,
        replay: Replay<'_>,
        [from, to]: [&VersionVector; 2],
    ) -> Result<Option<Vec<Patch>>, HistoryError> {
        let Some(first) = self.reach(replay, from)? else { return Ok(None) };
        let Some(last) = self.reach(replay, to)? else { return Ok(None) };
        Ok(self.patches.get(first.patches..last.patches).map(<[Patch]>::to_vec))
    }

    /// Finds a version, after extending the timeline to it if it is later than the end.
    fn reach(&mut self, replay: Replay<'_>, version: &VersionVector) -> Result<Option<Point>, HistoryError> {
        if version.covers(&self.end) {
            self.extend(replay, version)?;
        }
        let point = self.find(version);
        if let Some(point) = point {
            self.anchor = (version.clone(), point.events);
        }
        Ok(point)
    }

    fn extend(&mut self, replay: Replay<'_>, version: &VersionVector) -> Result<(), HistoryError> {
        let own = self.author.map(|replica| Span {
            replica,
            after: self.end.get(replica),
            to: version.get(replica),
        });
        for step in replay.history.steps_ending_in(own.as_slice()) {
            let after_step = replay.history.with_dependencies(self.end.clone(), step);
            // The last call reports a failure, if that concerns `version`.
            if !version.covers(&after_step) || self.replay_to(replay, &after_step).is_err() {
                break;
            }
        }
        self.replay_to(replay, version)
    }

    fn replay_to(&mut self, replay: Replay<'_>, version: &VersionVector) -> Result<(), HistoryError> {
        let Timeline { past, observers, end, patches, points, reached, .. } = self;
        let result = replay.run(past, observers, [end, version], |observers, _, new| {
            observers.record_patches();
            patches.extend(observers.take_patches());
            let events = points.last().map_or(0, |point| point.events) + count(new);
            points.push(Point { events, patches: patches.len() });
            reached.extend(new.iter().map(|span| (Dot::new(span.replica, span.to), events)));
        });
        *end = if result.is_ok() { version.clone() } else { past.version().clone() };
        result
    }

    /// The point of a version, if the timeline passes through it.
    fn find(&self, version: &VersionVector) -> Option<Point> {
        let (anchor, anchor_events) = &self.anchor;
        let added: Vec<Span> = version.since(anchor).collect();
        let removed: Vec<Span> = anchor.since(version).collect();
        let events = anchor_events + count(&added) - count(&removed);
        let point = self.points.get(self.points.binary_search_by_key(&events, |point| point.events).ok()?)?;
        // The version has as many events as the point. They are the same events if the differences fit too.
        let has = |replica, seq| {
            let step = self.reached.range(Dot::new(replica, seq)..).next();
            step.is_some_and(|(last, after)| last.replica == replica && *after <= events)
        };
        let is_same = added.iter().all(|span| has(span.replica, span.to))
            && !removed.iter().any(|span| has(span.replica, span.after + 1));
        is_same.then_some(*point)
    }
}

/// The number of events in these spans. Peers can claim more events than a `u64` counts.
fn count(spans: &[Span]) -> u128 {
    spans.iter().map(|span| u128::from(span.len())).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Doc;
    use crdt_core::Replicated;

    /// Finding a version on the timeline is what spares a diff the replay.
    #[test]
    fn the_timeline_passes_through_every_version_of_its_replica_even_after_loading() {
        let [mut doc, mut other] = [1, 2].map(|n| Doc::new(ReplicaId::from_u128(n)));
        doc.keep_history();
        let (mut versions, mut of_other) = (Vec::new(), Vec::new());
        for round in 0..20 {
            other.merge(&doc).unwrap();
            other.transact(round, |tx| tx.text("note").insert(0, "b"));
            of_other.push(other.version().clone());
            doc.transact(round, |tx| tx.text("note").insert(0, "a"));
            versions.push(doc.version().clone());
            doc.merge(&other).unwrap();
            versions.push(doc.version().clone());
        }
        let doc = Doc::load(&doc.save(), ReplicaId::from_u128(3)).unwrap();
        assert_eq!(doc.diff(&versions[38], &versions[39]).unwrap().len(), 1);

        let mut timeline = doc.history().unwrap().timelines().lock().pop().unwrap();
        for index in (0..40).map(|n| n * 7 % 40) {
            let point = timeline.find(&versions[index]).unwrap();
            assert_eq!(point.patches, index + 1);
            assert!(of_other.iter().all(|version| timeline.find(version).is_none()));
            timeline.anchor = (versions[index].clone(), point.events);
        }
    }
}
