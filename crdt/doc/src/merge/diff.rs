//! [`Diff`]: computes the delta between two versions of a document, and where a large one may be split.
//!
//! A document keeps no log of the deltas that it has applied. Each delta is extracted from the current state:
//! the values whose dots lie between the two versions, the matching entries of the removal log, and the matching
//! text operations.

use std::borrow::Cow;

use crdt_core::context::DotRanges;
use crdt_core::dots::RemovalLog;
use crdt_core::internal::sorted::SortedSet;
use crdt_core::{Delta, Dot, Span, VersionVector};

use super::overtaken::{Overtaken, Tombstones};
use crate::encoding::delta::{StateDelta, encode};
use crate::encoding::snapshot::encode_snapshot_with;
use crate::graph::derived::{Purpose, is_derived_id};
use crate::state::State;
use crate::state::path::Path;
use crate::text::{DeletedText, Op};

/// A document with fewer events is sent as an ordinary delta, which is as small and cheaper to build.
const MIN_EVENTS: u64 = 256;

/// A document with at least this many events, whose texts have at most [`FEW_OPERATIONS`] each, is also sent
/// as an ordinary delta. That copies pasted text instead of compressing it.
const PASTED_EVENTS: u64 = 1 << 16;
const FEW_OPERATIONS: usize = 16;

/// A shorter delta is never compared with the snapshot.
const MIN_COMPARED_BYTES: usize = 8 << 10;
/// Nor is one that is this many times smaller than the document, which keeps the work in proportion to the delta.
const MAX_COMPARED_RATIO: u64 = 8;
/// A delta with more bytes for each event consists of large values, which are copied instead of being compressed.
const MAX_EVENT_BYTES: u64 = 256;

/// The parts of a delta that are costly to encode, for one that is applied in this process. Encoded, the texts would
/// grow with texts times writers.
#[derive(Default)]
pub(super) struct Apart<'a> {
    pub(super) texts: Vec<(Path, Vec<(Dot, Op<'a>)>)>,
    pub(super) removals: RemovalLog,
}

/// What a state has that a replica at the version `since` lacks.
#[derive(Debug)]
pub(crate) struct Diff<'a> {
    state: &'a State,
    since: &'a VersionVector,
    deleted: DeletedText,
}

impl<'a> Diff<'a> {
    #[inline]
    pub(crate) fn new(state: &'a State, since: &'a VersionVector) -> Self {
        Diff { state, since, deleted: DeletedText::Kept }
    }

    /// Erases deleted text. A delta may then have more events than it was asked for.
    pub(crate) fn without_deleted_text(self) -> Self {
        Diff { deleted: DeletedText::Erased, ..self }
    }

    fn snapshot(&self) -> Delta {
        encode_snapshot_with(self.state, self.deleted)
    }

    /// The delta up to `until`, or a snapshot if that is needed or better.
    pub(crate) fn until(&self, until: &VersionVector) -> Delta {
        let until = self.limited(until);
        if self.needs_snapshot(&until) { self.snapshot() } else { self.events_until(&until) }
    }

    /// Like [`until`](Self::until), but a long delta gives way to a shorter snapshot. `finish` adds what travels with
    /// either.
    pub(crate) fn shortest(&self, until: &VersionVector, finish: &dyn Fn(Delta) -> Delta) -> Delta {
        let until = self.limited(until);
        if self.needs_snapshot(&until) {
            return finish(self.snapshot());
        }
        let spans = self.spans_until(&until);
        // A part that has text which a later event deletes would wait for that event, and thus for itself.
        if self.deleted == DeletedText::Erased
            && *until != *self.state.version()
            && Tombstones::among(&self.state.texts().touched_by(&spans), &spans).has_deletion_outside()
        {
            return self.shortest(self.state.version(), finish);
        }
        if self.has_choice(&spans, &until) {
            return self.compare(spans, finish);
        }
        finish(self.encode_events(spans, &until, None))
    }

    /// The part of a version that the document has.
    #[inline]
    fn limited<'v>(&self, until: &'v VersionVector) -> Cow<'v, VersionVector> {
        if std::ptr::eq(until, self.state.version()) || self.state.version().covers(until) {
            Cow::Borrowed(until)
        } else {
            Cow::Owned(until.meet(self.state.version()))
        }
    }

    #[inline]
    fn spans_until(&self, until: &VersionVector) -> Vec<Span> {
        let mut spans = Vec::with_capacity(1);
        until.since(self.since).for_each(|span| spans.push(span));
        spans
    }

    /// Whether the snapshot may take the place of `spans`, the events up to `until`.
    #[inline]
    fn has_choice(&self, spans: &[Span], until: &VersionVector) -> bool {
        if spans.iter().map(Span::len).fold(0, u64::saturating_add) < MIN_EVENTS {
            return false;
        }
        let version = self.state.version();
        // Those who store, sign or attribute the edit of one writer expect nobody else's events in it.
        let mut writers = spans.iter().filter(|span| !is_derived_id(span.replica));
        let has_several_writers = writers.nth(1).is_some();
        let is_new =
            self.since.iter().all(|(replica, _)| is_derived_id(replica) || version.get(replica) == 0);
        // A replica refuses a garbage-collected snapshot if its own edits have not seen the horizon.
        let is_accepted = self.state.forgotten().is_empty() || version.covers(self.since);
        (has_several_writers || is_new && !self.state.texts().is_empty()) && is_accepted && until == version
    }

    /// The delta of `spans`, which are all that the other replica lacks, or the snapshot if that is shorter.
    fn compare(&self, spans: Vec<Span>, finish: &dyn Fn(Delta) -> Delta) -> Delta {
        let version = self.state.version();
        let is_in_proportion = |size: u64| size >= version.total() / MAX_COMPARED_RATIO;
        let whole = || finish(self.snapshot());

        // An ordinary delta has a count for each writer in each text. Those alone can outweigh the document.
        let counts = self.state.texts().touched_by(&spans).len().saturating_mul(spans.len());
        let has_many_counts = counts >= MIN_COMPARED_BYTES && is_in_proportion(counts as u64);
        let mut snapshot = has_many_counts.then(whole);
        if let Some(shorter) = snapshot.take_if(|snapshot| snapshot.encoded_len() <= counts) {
            return shorter;
        }

        let ordinary = finish(self.encode_events(spans, version, None));
        let bytes = ordinary.encoded_len();
        let may_shrink = bytes >= MIN_COMPARED_BYTES
            && is_in_proportion(ordinary.events())
            && bytes as u64 / MAX_EVENT_BYTES <= ordinary.events()
            && (self.state.texts().is_empty() || !self.is_pasted());
        if may_shrink && !has_many_counts {
            snapshot = Some(whole());
        }
        snapshot.filter(|snapshot| snapshot.encoded_len() < bytes).unwrap_or(ordinary)
    }

    /// Encodes the events up to `until` and their effects, never as a snapshot. `until` must not be ahead
    /// of the document.
    pub(crate) fn events_until(&self, until: &VersionVector) -> Delta {
        self.encode_events(self.spans_until(until), until, None)
    }

    /// All that the other replica lacks.
    pub(super) fn events_apart(&self) -> (Delta, Apart<'a>) {
        let mut apart = Apart::default();
        let version = self.state.version();
        let delta = self.encode_events(self.spans_until(version), version, Some(&mut apart));
        (delta, apart)
    }

    fn encode_events(&self, spans: Vec<Span>, until: &VersionVector, apart: Option<&mut Apart<'a>>) -> Delta {
        let events: DotRanges = spans.iter().copied().collect();
        let written = self.state.nodes().written_by(&spans);
        let removals = self.state.lazy_removals().part(&events);
        let fragment = self.state.nodes().part_among(&written.values, &events);
        let texts = self.state.texts().touched_among(&written.texts, &spans);
        let tombstones = (self.deleted == DeletedText::Erased).then(|| Tombstones::among(&texts, &spans));
        let mut needed = match apart {
            // That delta is for a replica in this process, which certainly has all of `since`.
            Some(_) => Vec::new(),
            None => self.overtaken(&spans, &events, until).needed(&removals, &texts),
        };
        if let Some(tombstones) = &tombstones {
            tombstones.add_deletions(&mut needed);
        }
        let erased = tombstones.as_ref().and_then(Tombstones::all);
        let mut effects = StateDelta { needed, removals, fragment };
        let parents = self.state.graph().parents_in(&spans);
        let Some(apart) = apart else { return encode(spans, &parents, &effects, &texts, erased) };
        for (path, text) in texts {
            let ops = text.spans_of_authors(&spans).into_iter().flat_map(|span| text.ops(span));
            apart.texts.push((path, ops.collect()));
        }
        apart.removals = std::mem::take(&mut effects.removals);
        encode(spans, &parents, &effects, &[], None)
    }

    /// The events that a delta of `spans`, the events up to `until`, refers to: the later ones that it
    /// [needs](StateDelta::needed), and the placeholders of its values.
    pub(super) fn references(&self, spans: &[Span], until: &VersionVector) -> (Vec<Dot>, Vec<Dot>) {
        let events: DotRanges = spans.iter().copied().collect();
        let mut placeholders = Vec::new();
        self.state.nodes().fragment(&events).for_each_placeholder(|id| placeholders.push(id));
        let removals = self.state.lazy_removals().part(&events);
        let texts = self.state.texts().touched_by(spans);
        (self.overtaken(spans, &events, until).needed(&removals, &texts), placeholders)
    }

    #[inline]
    fn overtaken<'b>(
        &'b self,
        spans: &'b [Span],
        events: &'b DotRanges,
        until: &'b VersionVector,
    ) -> Overtaken<'b> {
        Overtaken::new(self.state, self.since, until, spans, events)
    }

    /// Whether to send a snapshot to the other replica. It needs one if it is behind the horizon, and
    /// benefits from one if it has nothing yet and the document contains text.
    fn needs_snapshot(&self, until: &VersionVector) -> bool {
        let version = self.state.version();
        let much = || version.total() >= MIN_EVENTS && !self.state.texts().is_empty() && !self.is_pasted();
        let knows_any = || self.since.iter().any(|(replica, _)| version.get(replica) > 0);
        self.state.is_behind(self.since) || until == version && !knows_any() && much()
    }

    /// Whether the document is long but was written in few operations. Erased text does not count, as it
    /// compresses to almost nothing.
    fn is_pasted(&self) -> bool {
        self.state.version().total() >= PASTED_EVENTS
            && self
                .state
                .texts()
                .iter()
                .all(|(_, text)| text.has_at_most_ops(FEW_OPERATIONS) && !text.has_erased())
    }

    /// The version after the next `events` events, or slightly more, so that the delta up to it can be applied and
    /// shows no operation half done. With `whole_runs` it divides no transaction either: their boundaries are not
    /// recorded, but none continues past the end of a run of events.
    pub(crate) fn split_point(&self, events: u64, whole_runs: bool) -> VersionVector {
        // A replica behind the horizon needs a snapshot, which cannot be split.
        if self.state.is_behind(self.since) {
            return self.state.version().clone();
        }
        let mut with = SortedSet::new();
        loop {
            let until = self.state.graph().step(self.since, events, &with, whole_runs);
            let spans: Vec<Span> = until.since(self.since).collect();
            // A step that depends on a later one would wait for ever; so would the content of an element without the
            // element, which is placed by the event after it.
            let (needed, placeholders) = self.references(&spans, &until);
            let is_later = |dot: &Dot| !until.contains(*dot) && !self.since.contains(*dot);
            let needed = needed.into_iter().chain(placeholders).filter(is_later);
            let moves = spans.iter().filter_map(|span| self.end_of_move(Dot::new(span.replica, span.to)));
            let before = with.len();
            with.extend(needed.chain(moves));
            if whole_runs {
                with.extend(spans.iter().filter_map(|span| self.rest_of_transaction(span)));
            }
            if with.len() == before {
                return until;
            }
        }
    }

    /// The event after a span, if it follows a derived event. A transaction that writes derived events goes on in a
    /// new run.
    fn rest_of_transaction(&self, span: &Span) -> Option<Dot> {
        let next = Dot::new(span.replica, span.to + 1);
        let is_derived = |parent: &Dot| Purpose::of(parent.replica).is_some();
        (self.state.version().contains(next) && self.state.graph().parents(next).iter().any(is_derived))
            .then_some(next)
    }

    /// The event that ends the move of an element, if a move is under way after `last`. A move first inserts a
    /// placeholder, then deletes the old ones, then says which element the new placeholder belongs to: until then it
    /// would show an empty element. A removal is mistaken for a move, which is harmless: the step just ends later.
    fn end_of_move(&self, last: Dot) -> Option<Dot> {
        let Dot { replica, seq } = last;
        let there = self.state.version().get(replica);
        if seq >= there {
            return None;
        }
        let event = [Span::from(last)];
        let (_, order) =
            self.state.texts().touched_by(&event).into_iter().find(|(path, _)| path.is_list())?;
        let mut end = seq;
        for (at, op) in order.ops(Span { replica, after: seq, to: there }) {
            if at.seq != end + 1 || op.inserted(at).is_some() {
                break;
            }
            end += op.len();
        }
        let is_deletion = || !order.deleted_by(&event).is_empty();
        (end < there && (end > seq || is_deletion())).then_some(Dot::new(replica, end + 1))
    }
}
