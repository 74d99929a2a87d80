//! [`Overtaken`]: finds the events outside a delta that have taken content away from it.
//!
//! A delta is extracted from the current state, so it lacks a value that has been removed since, and has only a placeholder
//! for an erased character. Its receiver must therefore wait for the event that removed the value or deleted the character.
//!
//! Such an event is usually later than the end of the delta. But it can also be in the version at which the delta starts,
//! because a link starts each delta from what it has *sent*. If the link sent Bob's replacement of Ada's value first, the
//! receiver is still waiting for Ada's event, and has applied neither.

use std::cell::OnceCell;

use crdt_core::context::DotRanges;
use crdt_core::dots::RemovalLog;
use crdt_core::internal::sort::LeanSort;
use crdt_core::{Dot, Span, VersionVector};

use crate::state::State;
use crate::state::path::Path;
use crate::text::Text;

/// The events of a state between two versions, neither of which need be one that a replica can have.
pub(super) struct Overtaken<'a> {
    state: &'a State,
    since: &'a VersionVector,
    until: &'a VersionVector,
    /// The events of the delta, in two forms.
    spans: &'a [Span],
    events: &'a DotRanges,
}

impl<'a> Overtaken<'a> {
    #[inline]
    pub(super) fn new(
        state: &'a State,
        since: &'a VersionVector,
        until: &'a VersionVector,
        spans: &'a [Span],
        events: &'a DotRanges,
    ) -> Self {
        Overtaken { state, since, until, spans, events }
    }

    /// The events that the receiver must wait for, sorted. `removals` and `texts` are those of the delta.
    #[inline]
    pub(super) fn needed(&self, removals: &RemovalLog, texts: &[(Path, &Text)]) -> Vec<Dot> {
        let version = self.state.version();
        let has_later = !std::ptr::eq(self.until, version) && self.until != version;
        if !has_later && self.since.is_empty() {
            return Vec::new(); // no event is outside the delta
        }
        let mut needed = if self.may_lack_values(removals) {
            let all: DotRanges = version.since(&VersionVector::new()).collect();
            self.removals_among(&all.without(self.events))
        } else if has_later {
            let later = version.since(&self.until.clone().merged(self.since)).collect();
            self.removals_among(&later)
        } else {
            Vec::new()
        };
        self.add_erasures(texts, &mut needed);
        needed
    }

    /// Whether an event outside the delta may have ended one of its events. This keeps the usual delta from reading the
    /// whole removal log. `own` has the delta's entries.
    #[inline]
    fn may_lack_values(&self, own: &RemovalLog) -> bool {
        let removals = self.state.lazy_removals();
        if removals.is_empty() {
            return false;
        }
        if removals.is_undecoded_for(self.events) {
            // Only a successor can end an event, and the delta has decoded the graph for these events anyway.
            return self.state.graph().has_successor_outside(self.events);
        }
        let Some(log) = removals.recent() else { return false };
        let is_unexplained = |all: &DotRanges, own: &DotRanges| {
            self.spans.iter().flat_map(|span| all.parts(*span)).any(|ended| !own.contains_span(ended))
        };
        // An event that overwrites a value may also take over the entry of the event that wrote it.
        is_unexplained(log.removed(), own.removed()) || is_unexplained(log.replaced(), own.replaced())
    }

    /// The `candidates` that removed a value written by an event of the delta.
    fn removals_among(&self, candidates: &DotRanges) -> Vec<Dot> {
        let typed = OnceCell::new();
        let mut found = Vec::new();
        for (by, ended) in self.state.removals().part(candidates).iter() {
            if !ended.intersects(self.events) {
                continue;
            }
            // An event that only expired characters is not needed, because their insertions are still sent.
            let is_expiry = ended.contains(by);
            let typed = || typed.get_or_init(|| self.state.texts().inserted_by(self.events));
            if !is_expiry || !ended.meet(self.events).without(typed()).is_empty() {
                found.push(by);
            }
        }
        found
    }

    /// Adds the deletions without which the delta would show erased characters.
    #[inline]
    fn add_erasures(&self, texts: &[(Path, &Text)], needed: &mut Vec<Dot>) {
        let mut latest = VersionVector::new();
        for (_, text) in texts {
            for (deletion, targets) in text.erasures_needed_by(self.spans) {
                // Of the many old deletions in `since`, only one of the delta's own characters can be missing.
                let may_be_missing = match self.since.contains(deletion) {
                    true => self.events.overlaps(targets),
                    false => !self.until.contains(deletion),
                };
                if may_be_missing {
                    latest.advance(deletion.replica, deletion.seq);
                }
            }
        }
        if !latest.is_empty() {
            needed.extend(latest.iter().map(|(replica, seq)| Dot::new(replica, seq)));
            needed.lean_sort_unstable();
            needed.dedup();
        }
    }
}

/// The characters of a delta that have been deleted, in order to send it with those erased.
pub(crate) struct Tombstones<'a> {
    all: DotRanges,
    /// For each text, those that no event of the delta has deleted.
    deleted_outside: Vec<(&'a Text, DotRanges)>,
}

impl<'a> Tombstones<'a> {
    /// `texts` are those in which `spans` have operations.
    pub(crate) fn among(texts: &[(Path, &'a Text)], spans: &[Span]) -> Self {
        let (mut all, mut deleted_outside) = (Vec::new(), Vec::new());
        // The text of a list consists of placeholders.
        for (_, text) in texts.iter().filter(|(path, _)| !path.is_list()) {
            let tombstones = text.tombstones_among(spans);
            if tombstones.is_empty() {
                continue;
            }
            let inside = DotRanges::from_iter(text.deleted_by(&text.spans_of_authors(spans)));
            let outside = DotRanges::from_iter(tombstones.iter().copied()).without(&inside);
            if !outside.is_empty() {
                deleted_outside.push((*text, outside));
            }
            all.extend(tombstones);
        }
        Tombstones { all: DotRanges::from_iter(all), deleted_outside }
    }

    /// `None` if there are none.
    pub(crate) fn all(&self) -> Option<&DotRanges> {
        Some(&self.all).filter(|all| !all.is_empty())
    }

    pub(super) fn has_deletion_outside(&self) -> bool {
        !self.deleted_outside.is_empty()
    }

    /// Adds the deletions without which the delta would show erased characters, and keeps `needed` sorted.
    pub(super) fn add_deletions(&self, needed: &mut Vec<Dot>) {
        for (text, characters) in &self.deleted_outside {
            needed.extend(text.deletions_of(characters).into_iter().map(|(deletion, _)| deletion));
        }
        needed.lean_sort_unstable();
        needed.dedup();
    }
}
