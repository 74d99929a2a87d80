//! Encodes and decodes the body of a document's delta: the parents of its events, their effects on the
//! containers, and their text operations.
//!
//! ```text
//! body  = flags (bit 0: state, bit 1: texts)  parents  [state]  [texts]
//! state = needed: count dot*   removals   fragment: children
//! texts = count { path  operations }*
//! ```
//!
//! In the compact encoding of `state`, bits 4 to 7 of the flags say which of its parts are present.
//!
//! `needed` lists events outside the delta that removed a value written inside it. Without them the receiver
//! would show a state that never existed, so it waits for them.

use std::ops::Range;

use crdt_core::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crdt_core::context::DotRanges;
use crdt_core::dots::RemovalLog;
use crdt_core::internal::DuplicateCheck;
use crdt_core::internal::{DotSorter, Entries};
use crdt_core::{Delta, Dot, ReplicaId, Span, VersionVector};
use smallvec::SmallVec;

use crate::graph::Parents;
use crate::state::nodes::{Fragment, NodeRef, Part, Table};
use crate::state::path::Path;
use crate::text::{Op, Ops, Text};

const STATE: u8 = 1;
const TEXTS: u8 = 2;
/// The body is a snapshot. The next four flags describe it.
pub(crate) const SNAPSHOT: u8 = 4;
/// Part of the snapshot's history has been garbage-collected.
pub(crate) const SHALLOW: u8 = 8;
/// The state uses the compact encoding. A delta sets this flag too, and then also has short timestamps.
pub(crate) const BRIEF: u8 = 16;
/// Text histories use the compact encoding for ids, and store the character order as runs. Every snapshot has this flag
/// and the previous one.
pub(crate) const SHORT: u8 = 32;
/// The snapshot's texts hold expired tombstones.
pub(crate) const EXPIRED: u8 = 64;
/// In a delta with compact state: which encoding the removals use.
const ENTRIES: u8 = 32 | 64;
/// In a delta with compact state: the `needed` list is present.
const NEEDED: u8 = 128;

/// A decoded delta body. It is well formed, but has not been validated against a document.
#[derive(Debug, Default)]
pub(crate) struct Body<'a> {
    /// The removals of a delta that was encoded without them. Decoding moves them into the state.
    pub(crate) removals_apart: Option<Box<RemovalLog>>,
    pub(crate) parents: Parents,
    pub(crate) state: StateDelta,
    /// For each text, by path, its operations.
    pub(crate) texts: Texts<'a>,
    /// The events whose effects the delta carries; `None` if all events are operations on one text.
    done: Option<DotRanges>,
}

/// Texts by path, each with its operations.
type Texts<'a> = SmallVec<(Path, Ops<'a>), 1>;

/// The effects of a delta's events on the containers.
#[derive(Debug, Default)]
pub(crate) struct StateDelta<F = Table> {
    /// Events outside the delta that the receiver must have; see the module comment.
    pub(crate) needed: Vec<Dot>,
    pub(crate) removals: RemovalLog,
    /// The values that the events wrote and that still exist, at their paths.
    pub(crate) fragment: F,
}

impl<F: Fragment> StateDelta<F> {
    pub(crate) fn is_empty(&self) -> bool {
        self.needed.is_empty() && self.removals.is_empty() && self.fragment.is_empty()
    }

    /// The flags that describe the compact encoding of this state.
    #[inline]
    fn flags(&self, spans: &[Span]) -> u8 {
        let needed = if self.needed.is_empty() { 0 } else { NEEDED };
        let entries = self.removals.shortest(last(spans)).number();
        STATE | BRIEF | needed | entries << ENTRIES.trailing_zeros()
    }

    /// Writes the compact encoding.
    pub(super) fn encode(&self, spans: &[Span], w: &mut Writer) {
        w.begin_short(firsts(spans));
        if !self.needed.is_empty() {
            encode_dots(&self.needed, w);
        }
        self.removals.encode_as(self.removals.shortest(last(spans)), w);
        self.fragment.encode(w);
        w.end_compact();
    }
}

impl StateDelta {
    /// See [`Table::for_each_placeholder`].
    pub(crate) fn placeholders(&self) -> Vec<Dot> {
        let mut found = Vec::new();
        self.fragment.for_each_placeholder(|placeholder| found.push(placeholder));
        found
    }

    /// The events that wrote or removed something here. Fails if one is outside `spans` or wrote two values.
    #[inline]
    pub(crate) fn effects(&self, spans: &[Span]) -> Result<DotRanges, &'static str> {
        const MISPLACED: &str = "a value's event is outside the delta or belongs to another value too";
        let several: Option<DotRanges> = (spans.len() != 1).then(|| spans.iter().copied().collect());
        let claims = |dot: Dot| match &several {
            Some(all) => all.contains(dot),
            None => spans[0].includes(&dot.into()),
        };
        let mut last = None;
        let mut others: Option<DotSorter<()>> = None;
        let mut is_claimed = true;
        self.fragment.for_each_dot(|dot| {
            is_claimed &= claims(dot);
            // Most deltas have one value, which needs no sorting.
            if let Some(earlier) = last.replace(dot) {
                others.get_or_insert_with(DotSorter::new).push(earlier, ());
            }
        });
        if !is_claimed {
            return Err(MISPLACED);
        }
        let mut done = match (last, others) {
            (None, _) => DotRanges::new(),
            (Some(only), None) => DotRanges::of(only.into()),
            (Some(last), Some(mut all)) => {
                all.push(last, ());
                all.into_ranges().ok_or(MISPLACED)?
            }
        };
        for (by, _) in self.removals.iter() {
            if !claims(by) {
                return Err("a removal's event is outside the delta");
            }
            done.insert(by);
        }
        Ok(done)
    }

    /// Reads the compact encoding into an empty state; `flags` say which parts are present.
    fn decode(&mut self, flags: u8, spans: &[Span], r: &mut Reader<'_>) -> Result<(), DecodeError> {
        if flags & NEEDED != 0 {
            self.needed = decode_dots(r)?;
        }
        let number = (flags & ENTRIES) >> ENTRIES.trailing_zeros();
        let entries = Entries::numbered(number, last(spans));
        let entries = entries.ok_or_else(|| r.invalid("unknown encoding of the removal log"))?;
        if entries != Entries::None {
            self.removals = RemovalLog::decode_as(entries, last(spans), r)?;
        }
        self.fragment.decode(r)?;
        if self.is_empty() || self.needed.is_empty() != (flags & NEEDED == 0) {
            return Err(r.invalid("a section of the delta is present but empty"));
        }
        Ok(())
    }
}

/// The first event of each span.
fn firsts(spans: &[Span]) -> impl Iterator<Item = u64> {
    spans.iter().map(|span| span.after.saturating_add(1))
}

/// The last event, if there is exactly one span.
fn last(spans: &[Span]) -> Option<Dot> {
    let [span] = spans else { return None };
    Some(Dot::new(span.replica, span.to))
}

/// Writes a sorted list of events.
pub(crate) fn encode_dots(dots: &[Dot], w: &mut Writer) {
    w.u64(dots.len() as u64);
    dots.iter().for_each(|dot| w.dot(*dot));
}

pub(crate) fn encode_state(needed: &[Dot], removals: &RemovalLog, root: NodeRef<'_>, w: &mut Writer) {
    encode_dots(needed, w);
    removals.encode(w);
    root.encode_children(w);
}

/// Encodes a delta, with the `erased` characters erased.
pub(crate) fn encode(
    spans: Vec<Span>,
    parents: &Parents,
    state: &StateDelta<Part<'_>>,
    texts: &[(Path, &Text)],
    erased: Option<&DotRanges>,
) -> Delta {
    let mut w = Delta::writer(&spans);
    let flags =
        if state.is_empty() { 0 } else { state.flags(&spans) } | if texts.is_empty() { 0 } else { TEXTS };
    w.u8(flags);
    parents.encode(&spans, &mut w);
    if flags & STATE != 0 {
        state.encode(&spans, &mut w);
    }
    if flags & TEXTS != 0 {
        w.u64(texts.len() as u64);
        for (path, text) in texts {
            path.encode(&mut w);
            match erased {
                Some(erased) => text.encode_without(erased, &spans, &mut w),
                None => text.encode(&spans, &mut w),
            }
        }
    }
    Delta::from_writer(spans, w)
}

/// Decodes the body of a delta, and checks that its content belongs to its events. `table` lists the delta's
/// replicas.
pub(crate) fn decode<'a>(delta: &'a Delta, table: &'a [ReplicaId]) -> Result<Body<'a>, DecodeError> {
    let mut body = Body::default();
    decode_into(&mut body, delta, table)?;
    Ok(body)
}

/// Like [`decode`], into a body that is empty, or has only the texts that were left out of the delta. A body is
/// large, so this is faster than returning it.
pub(crate) fn decode_into<'a>(
    body: &mut Body<'a>,
    delta: &'a Delta,
    table: &'a [ReplicaId],
) -> Result<(), DecodeError> {
    let mut r = Reader::new(&delta.body, table);
    let flags = r.u8()?;
    let known = if flags & STATE != 0 && flags & BRIEF != 0 { BRIEF | ENTRIES | NEEDED } else { 0 };
    if flags & !(STATE | TEXTS | known) != 0 {
        return Err(r.invalid("unknown flags in the delta"));
    }
    body.parents = Parents::decode(&delta.spans, &mut r)?;
    if flags & (STATE | BRIEF) == STATE {
        body.state = r.with_duplicate_check(DuplicateCheck::Part, decode_state)?;
    } else if flags & STATE != 0 {
        r.begin_short(firsts(&delta.spans));
        r.with_duplicate_check(DuplicateCheck::Part, |r| body.state.decode(flags, &delta.spans, r))?;
        r.end_compact();
    }
    if let Some(removals) = body.removals_apart.take() {
        body.state.removals = *removals;
    }
    if flags & TEXTS != 0 {
        decode_texts(&delta.spans, &mut r, &mut body.texts)?;
    }
    r.end()?;
    if !body.is_one_text(&delta.spans) {
        body.done = Some(body.effects(&delta.spans).map_err(|what| r.invalid(what))?);
    }
    Ok(())
}

/// The state in an ordinary body and its position there, if it has one in the compact encoding.
pub(super) fn find_state(
    delta: &Delta,
    table: &[ReplicaId],
) -> Result<Option<(StateDelta, Range<usize>)>, DecodeError> {
    let mut r = Reader::new(&delta.body, table);
    let flags = r.u8()?;
    if flags & (STATE | BRIEF | SNAPSHOT) != STATE | BRIEF {
        return Ok(None);
    }
    Parents::decode(&delta.spans, &mut r)?;
    let start = r.position();
    r.begin_short(firsts(&delta.spans));
    let mut state = StateDelta::default();
    r.with_duplicate_check(DuplicateCheck::Part, |r| state.decode(flags, &delta.spans, r))?;
    Ok(Some((state, start..r.position())))
}

pub(crate) fn decode_dots(r: &mut Reader<'_>) -> Result<Vec<Dot>, DecodeError> {
    let dots = (0..r.count(2)?).map(|_| r.dot()).collect::<Result<Vec<_>, _>>()?;
    if dots.windows(2).any(|w| matches!(w, [a, b] if a >= b)) {
        Err(r.invalid("events must be sorted"))
    } else {
        Ok(dots)
    }
}

pub(crate) fn decode_state(r: &mut Reader<'_>) -> Result<StateDelta, DecodeError> {
    let needed = decode_dots(r)?;
    let mut state = StateDelta { needed, removals: RemovalLog::decode(r)?, fragment: Table::default() };
    state.fragment.decode(r)?;
    if state.is_empty() { Err(r.invalid("a section of the delta is present but empty")) } else { Ok(state) }
}

fn decode_texts<'a>(spans: &[Span], r: &mut Reader<'a>, texts: &mut Texts<'a>) -> Result<(), DecodeError> {
    for _ in 0..r.count(3)? {
        let path = Path::decode(r)?;
        if texts.last().is_some_and(|(last, _)| *last >= path) {
            return Err(r.invalid("texts must be sorted by path"));
        }
        let ops = Text::decode(spans, r)?;
        if ops.is_empty() {
            return Err(r.invalid("a text in the delta has no operations"));
        }
        texts.push((path, ops));
    }
    if texts.is_empty() { Err(r.invalid("a section of the delta is present but empty")) } else { Ok(()) }
}

impl Body<'_> {
    /// Whether every event is an operation on the same text. Most deltas are like this, and need fewer
    /// checks.
    pub(crate) fn is_text_only(&self) -> bool {
        self.done.is_none()
    }

    /// Whether the delta has a single text operation, as a keystroke or a new list element has.
    pub(crate) fn has_one_op(&self) -> bool {
        matches!(self.texts.as_slice(), [(_, ops)] if ops.len() == 1)
    }

    fn is_one_text(&self, spans: &[Span]) -> bool {
        // Operations on one text lie within the spans, and share no event.
        let [(_, ops)] = self.texts.as_slice() else { return false };
        let events = |sum: u64, n: u64| sum.saturating_add(n);
        self.state.is_empty()
            && ops.iter().map(|(_, op)| op.len()).fold(0, events)
                == spans.iter().map(Span::len).fold(0, events)
    }

    /// Whether every event in `spans` has an effect in this delta or is among the `ended` dots.
    ///
    /// This stops a replica from claiming another's events by mistake. A malicious one can still claim that
    /// they were written and then overwritten, because that is what an honest replica reports after writing
    /// one key many times. A node prevents that by binding replica ids to the subjects of its clients.
    #[inline]
    pub(crate) fn accounts_for(&self, spans: &[Span], ended: Option<&DotRanges>) -> bool {
        let Some(all) = &self.done else { return true };
        spans.iter().all(|span| {
            all.contains_span(*span) || ended.is_some_and(|ended| fill_together(all, ended, *span))
        })
    }

    /// The events that the body accounts for. Fails if one is outside `spans` or has two effects.
    fn effects(&self, spans: &[Span]) -> Result<DotRanges, &'static str> {
        let mut done = self.state.effects(spans)?;
        for (_, ops) in &self.texts {
            for (at, op) in ops {
                let events = op.events(*at);
                if done.overlaps(events) {
                    return Err("one event is used for two edits");
                }
                done.insert_span(events);
            }
        }
        if !self.state.removals.is_empty() && !spans.iter().all(|span| done.contains_span(*span)) {
            done.extend(self.state.removals.removed());
        }
        Ok(done)
    }

    /// The characters that one of `ops` may refer to because another one inserts them.
    pub(crate) fn characters(ops: &[(Dot, Op<'_>)]) -> DotRanges {
        if ops.len() == 1 {
            return DotRanges::new();
        }
        inserts(ops)
    }

    /// The characters that the delta inserts into each text, sorted by path. Its marks may be anchored to
    /// them.
    pub(crate) fn inserted(&self) -> Vec<(&Path, DotRanges)> {
        self.texts.iter().map(|(path, ops)| (path, inserts(ops))).collect()
    }
}

/// Whether each dot of a span is in one of two sets.
fn fill_together(one: &DotRanges, other: &DotRanges, span: Span) -> bool {
    let mut both = DotRanges::new();
    both.extend_within(one, span);
    both.extend_within(other, span);
    both.contains_span(span)
}

/// The characters that operations insert.
fn inserts(ops: &[(Dot, Op<'_>)]) -> DotRanges {
    ops.iter().filter_map(|(at, op)| op.inserted(*at)).collect()
}

/// The characters known at `version` that operations after `version` delete.
pub(crate) fn deletes(ops: &[(Dot, Op<'_>)], version: &VersionVector) -> DotRanges {
    let there = |span: Span| Span { to: span.to.min(version.get(span.replica)), ..span };
    let new_targets = |(at, op): &(Dot, Op<'_>)| {
        op.targets()?;
        let known = version.get(at.replica).saturating_sub(at.seq - 1);
        (known < op.len()).then(|| op.part(*at, known, u64::MAX).targets())?
    };
    ops.iter().filter_map(new_targets).map(there).collect()
}

/// Yields the operations on a text in the causal order given by `ordered`. Operations are cut at the ends of
/// spans, because the rest of a merged operation may have more dependencies.
pub(crate) fn in_order<'a>(ordered: &[Span], ops: &[(Dot, Op<'a>)]) -> impl Iterator<Item = (Dot, Op<'a>)> {
    let mut next = 0;
    ordered.iter().flat_map(move |span| {
        let before =
            |(at, op): &(Dot, Op<'_>)| (at.replica, at.seq + op.len() - 1) <= (span.replica, span.after);
        // Mostly it goes on where the span before it ended.
        let goes_on =
            |from: usize| ops[..from].last().is_none_or(before) && !ops.get(from).is_some_and(before);
        let from = if goes_on(next) { next } else { ops.partition_point(before) };
        let within = |at: &Dot| at.replica == span.replica && at.seq <= span.to;
        let count = ops[from..].iter().take_while(|(at, _)| within(at)).count();
        next = from + count;
        ops[from..next].iter().map(|(at, op)| {
            let skip = (span.after + 1).saturating_sub(at.seq);
            (Dot::new(at.replica, at.seq + skip), op.part(*at, skip, span.to + 1 - at.seq - skip))
        })
    })
}

/// Whether the new events are one run that contains all of `ops`, which then need not be sorted or cut.
#[inline]
pub(crate) fn is_one_run(ordered: &[Span], ops: &[(Dot, Op<'_>)]) -> bool {
    let ([run], Some((first, _)), Some((last, _))) = (ordered, ops.first(), ops.last()) else { return false };
    first.replica == run.replica && last.replica == run.replica && first.seq > run.after
}

/// Where a delta comes from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Source {
    Peer,
    /// It was accepted before, perhaps by a release that did not check causality.
    Storage,
}
