//! Sets of events that may have gaps. [`DotRanges`] is any set of dots, and [`CausalContext`] is a version
//! vector plus the events that arrived out of order.

mod ranges;

use alloc::borrow::Cow;
use core::cmp::Ordering;

use crate::clock::version::{VersionVector, Walk, causal_order};
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::id::{Dot, Span};

pub use ranges::DotRanges;

/// The set of events that a replica has seen, in any order. It consists of a [`VersionVector`] for the events
/// with no gap before them, and [`DotRanges`] for the rest.
///
/// Common mistakes:
/// - *[`version`](Self::version) does not include every event seen.* It stops at each replica's first gap.
///   Events that arrived out of order are in [`beyond`](Self::beyond). Use [`contains`](Self::contains) to
///   test for an event.
/// - *Requesting a delta since `version()` fetches the events beyond the gaps again.* This is harmless,
///   because duplicates are ignored, but it takes longer.
/// - *An event that was seen is not necessarily live.* Its value may have been removed. In fact, that is how
///   a removal is represented: the event is in the context, but its value is not in the store.
/// - *Add an event together with its value, never before it.* Otherwise, the event counts as removed.
///
/// ```
/// use crdt::context::CausalContext;
/// use crdt::{Dot, ReplicaId};
/// let a = ReplicaId::from_u128(1);
/// let mut seen = CausalContext::new();
/// seen.insert(Dot::new(a, 2));
/// assert_eq!(seen.version().get(a), 0); // 1 is missing
/// seen.insert(Dot::new(a, 1));
/// assert_eq!(seen.version().get(a), 2);
/// ```
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct CausalContext {
    version: VersionVector,
    beyond: DotRanges,
}

impl CausalContext {
    /// Creates an empty context.
    pub const fn new() -> Self {
        CausalContext { version: VersionVector::new(), beyond: DotRanges::new() }
    }

    /// The context of an edit: its events, and the dots that it has ended.
    #[inline]
    pub(crate) fn of_edit(events: Span, ended: &DotRanges) -> Self {
        // Most edits end nothing, or just the events before their own. Their context is one run.
        let after = match ended.only_span() {
            None if ended.is_empty() => events.after,
            Some(span) if span.replica == events.replica && span.to == events.after => span.after,
            _ => return ended.iter_ranges().chain([events]).collect(),
        };
        let mut context = CausalContext::new();
        if after == 0 {
            context.version.advance(events.replica, events.to);
        } else {
            context.beyond = DotRanges::of(Span { after, ..events });
        }
        context
    }

    /// Whether the version contains all of `dots` once it has advanced by `next`, which must follow it.
    #[inline]
    pub(crate) fn covers_after(&self, next: Span, dots: &DotRanges) -> bool {
        let last = |replica| if replica == next.replica { next.to } else { self.version.get(replica) };
        let is_covered = |span: Span| span.to <= last(span.replica);
        match dots.only_span() {
            Some(span) => is_covered(span),
            None => dots.is_empty() || dots.iter_ranges().all(is_covered),
        }
    }

    /// Returns the events that have no gap before them.
    pub fn version(&self) -> &VersionVector {
        &self.version
    }

    /// Returns the events that come after a gap.
    pub fn beyond(&self) -> &DotRanges {
        &self.beyond
    }

    /// Returns `true` if the event has been seen.
    #[inline]
    pub fn contains(&self, dot: Dot) -> bool {
        self.version.contains(dot) || self.beyond.contains(dot)
    }

    /// The run that the context consists of, if it has exactly one.
    #[inline]
    pub(crate) fn only_span(&self) -> Option<Span> {
        match self.version.len() {
            0 => self.beyond.only_span(),
            1 if self.beyond.is_empty() => {
                self.version.iter().next().map(|(replica, to)| Span { replica, after: 0, to })
            }
            _ => None,
        }
    }

    /// The context, for lookups in order.
    pub(crate) fn in_order(&self) -> InOrder<'_> {
        InOrder { version: self.version.walk(), beyond: &self.beyond }
    }

    /// Adds an event.
    #[inline]
    pub fn insert(&mut self, dot: Dot) {
        if dot.seq > 0 {
            self.insert_span(Span { replica: dot.replica, after: dot.seq - 1, to: dot.seq });
        }
    }

    /// Adds a run of events.
    pub fn insert_span(&mut self, span: Span) {
        let nothing_beyond = !self.beyond.has_replica(span.replica);
        if !(nothing_beyond && self.version.follow(span)) {
            self.beyond.insert_span(span);
            self.beyond.settle(span.replica, &mut self.version);
        }
    }

    /// Adds all events of `other` (the join).
    pub fn merge(&mut self, other: &CausalContext) {
        self.version.merge(&other.version);
        self.beyond.extend(&other.beyond);
        self.beyond.settle_all(&mut self.version);
    }

    /// This context with more runs; copied only if some of them are missing.
    #[doc(hidden)]
    pub fn with(&self, spans: impl Iterator<Item = Span>) -> Cow<'_, CausalContext> {
        let mut all = Cow::Borrowed(self);
        for span in spans {
            if all.version.get(span.replica) < span.to && !all.beyond.contains_span(span) {
                all.to_mut().insert_span(span);
            }
        }
        all
    }

    /// Returns the events that are in both contexts (the intersection), in `O(ranges · log ranges)` time.
    pub fn meet(&self, other: &CausalContext) -> CausalContext {
        self.iter_ranges().flat_map(|span| other.parts(span)).collect()
    }

    /// Iterates over the runs of events that are in this context but not in `other` (the difference), in
    /// `O(ranges · log ranges)` time.
    ///
    /// ```
    /// # use crdt::{Dot, ReplicaId, Span, context::CausalContext};
    /// let a = ReplicaId::from_u128(1);
    /// let here: CausalContext = [Span { replica: a, after: 0, to: 4 }].into_iter().collect();
    /// let there: CausalContext = [Span { replica: a, after: 1, to: 2 }].into_iter().collect();
    /// let lacks = [Span { replica: a, after: 0, to: 1 }, Span { replica: a, after: 2, to: 4 }];
    /// assert!(here.since(&there).eq(lacks));
    /// ```
    pub fn since<'a>(&'a self, other: &'a CausalContext) -> impl Iterator<Item = Span> + 'a {
        self.iter_ranges().flat_map(|span| {
            // The gaps between the parts that are there, and after the last one.
            let end = Span { after: span.to, ..span };
            let mut after = span.after;
            other.parts(span).chain([end]).filter_map(move |part| {
                let gap = Span { after, to: part.after, ..span };
                after = part.to;
                (gap.after < gap.to).then_some(gap)
            })
        })
    }

    /// Returns `true` if this context contains every event of `other`. This is the same as `self >= other`.
    pub fn covers(&self, other: &CausalContext) -> bool {
        other.since(self).next().is_none()
    }

    /// The parts of a run that have been seen, in order.
    fn parts(&self, span: Span) -> impl Iterator<Item = Span> + '_ {
        let first = Span { to: span.to.min(self.version.get(span.replica)), ..span };
        (first.after < first.to).then_some(first).into_iter().chain(self.beyond.parts(span))
    }

    /// Iterates over all events in the context, as runs.
    pub fn iter_ranges(&self) -> impl Iterator<Item = Span> + '_ {
        let base = self.version.iter().map(|(replica, to)| Span { replica, after: 0, to });
        base.chain(self.beyond.iter_ranges())
    }
}

/// A context for one lookup after the other, which is cheap if they are in order.
#[derive(Debug)]
pub(crate) struct InOrder<'a> {
    version: Walk<'a>,
    beyond: &'a DotRanges,
}

impl InOrder<'_> {
    #[inline]
    pub(crate) fn contains(&mut self, dot: Dot) -> bool {
        (1..=self.version.get(dot.replica)).contains(&dot.seq) || self.beyond.contains(dot)
    }
}

impl PartialOrd for CausalContext {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        causal_order(self.covers(other), other.covers(self))
    }
}

impl From<VersionVector> for CausalContext {
    fn from(version: VersionVector) -> Self {
        CausalContext { version, beyond: DotRanges::new() }
    }
}

impl FromIterator<Span> for CausalContext {
    fn from_iter<I: IntoIterator<Item = Span>>(spans: I) -> Self {
        let mut seen = CausalContext::new();
        spans.into_iter().for_each(|span| seen.insert_span(span));
        seen
    }
}

impl Encode for CausalContext {
    fn encode(&self, w: &mut Writer) {
        self.version.encode(w);
        self.beyond.encode(w);
    }
}

impl Decode for CausalContext {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (version, beyond) = (VersionVector::decode(r)?, DotRanges::decode(r)?);
        if beyond.iter_ranges().any(|span| span.after <= version.get(span.replica)) {
            return Err(r.invalid("dot range overlaps or adjoins the version vector"));
        }
        Ok(CausalContext { version, beyond })
    }
}
