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

use crdt_core::codec::{Decode, DecodeError, DuplicateCheck, Encode, Reader, Writer};
use crdt_core::context::DotRanges;
use crdt_core::dots::{DotSorter, DotStore, Entries, RemovalLog};
use crdt_core::util::sort::LeanSort;
use crdt_core::{Delta, Dot, ReplicaId, Span, VersionVector};
use smallvec::SmallVec;

use crate::graph::Parents;
use crate::state::container::{Children, Container, decode_children};
use crate::state::marks::Marks;
use crate::state::path::{ContainerType, Path};
use crate::text::{Op, Ops, Text};

const STATE: u8 = 1;
const TEXTS: u8 = 2;
/// The body is a snapshot. The next four flags describe it.
pub(crate) const SNAPSHOT: u8 = 4;
/// Part of the snapshot's history has been garbage-collected.
pub(crate) const SHALLOW: u8 = 8;
/// The state uses the compact encoding. A delta sets this flag too, and then also has short timestamps.
pub(crate) const BRIEF: u8 = 16;
/// Text histories use the compact encoding for ids, and store the character order as runs.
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
    pub(crate) parents: Parents,
    pub(crate) state: StateDelta,
    /// For each text, by path, its operations.
    pub(crate) texts: Texts<'a>,
    /// The events whose effects the delta carries; `None` if all events are operations on one text.
    done: Option<DotRanges>,
}

/// Texts by path, each with its operations.
type Texts<'a> = SmallVec<[(Path, Ops<'a>); 1]>;

/// The effects of a delta's events on the containers.
#[derive(Debug, Default)]
pub(crate) struct StateDelta {
    /// Events outside the delta that the receiver must have; see the module comment.
    pub(crate) needed: Vec<Dot>,
    pub(crate) removals: RemovalLog,
    /// The values that the events wrote and that still exist, at their paths.
    pub(crate) fragment: Children,
}

impl StateDelta {
    /// The ids of the list elements, list slots and tree nodes that the fragment refers to.
    pub(crate) fn placeholders(&self) -> Vec<Dot> {
        let (mut found, mut open) = (Vec::new(), vec![&self.fragment]);
        while let Some(children) = open.pop() {
            for (_, container) in children.iter() {
                open.extend(container.children());
                if let Container::List(list) = container {
                    found.extend(list.placeholders());
                }
                if let Container::Tree(tree) = container {
                    found.extend(tree.named());
                }
            }
        }
        found
    }

    /// The marks in the fragment, with the paths of their texts.
    pub(crate) fn marks(&self) -> Vec<(Path, &Marks)> {
        let (mut found, mut open) = (Vec::new(), vec![(Path::default(), &self.fragment)]);
        while let Some((path, children)) = open.pop() {
            for (key, container) in children.loose() {
                if let Some(marks) = container.marks() {
                    found.push((path.child(key.clone()).beside(ContainerType::Text), marks));
                }
                open.extend(container.children().map(|children| (path.child(key.clone()), children)));
            }
        }
        found
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.needed.is_empty() && self.removals.is_empty() && self.fragment.is_bottom()
    }

    /// The events that wrote or removed something here. Fails if one is outside `spans` or wrote two values.
    pub(crate) fn effects(&self, spans: &[Span]) -> Result<DotRanges, &'static str> {
        let claimed: DotRanges = spans.iter().copied().collect();
        let (mut dots, mut outside) = (DotSorter::new(), false);
        self.fragment.for_each_dot(&mut |dot| {
            outside |= !claimed.contains(dot);
            dots.push(dot, ());
        });
        let done = dots.into_ranges().filter(|_| !outside);
        let mut done = done.ok_or("a value's event is outside the delta or belongs to another value too")?;
        if self.removals.iter().any(|(by, _)| !claimed.contains(by)) {
            return Err("a removal's event is outside the delta");
        }
        done.extend(&self.removals.iter().map(|(by, _)| by).collect());
        Ok(done)
    }

    /// The flags that describe the compact encoding of this state.
    fn flags(&self, spans: &[Span]) -> u8 {
        let needed = if self.needed.is_empty() { 0 } else { NEEDED };
        let entries = self.removals.shortest(last(spans)).number();
        STATE | BRIEF | needed | entries << ENTRIES.trailing_zeros()
    }

    /// Writes the compact encoding.
    pub(super) fn encode(&self, spans: &[Span], w: Writer) -> Writer {
        let mut w = w.in_short(firsts(spans));
        if !self.needed.is_empty() {
            encode_dots(&self.needed, &mut w);
        }
        self.removals.encode_as(self.removals.shortest(last(spans)), &mut w);
        self.fragment.encode(&mut w);
        w.in_plain()
    }

    /// Reads the compact encoding; `flags` say which parts are present.
    fn decode(flags: u8, spans: &[Span], r: &mut Reader<'_>) -> Result<StateDelta, DecodeError> {
        let needed = if flags & NEEDED == 0 { Vec::new() } else { decode_dots(r)? };
        let number = (flags & ENTRIES) >> ENTRIES.trailing_zeros();
        let entries = Entries::numbered(number, last(spans));
        let entries = entries.ok_or_else(|| r.invalid("unknown encoding of the removal log"))?;
        let removals = RemovalLog::decode_as(entries, last(spans), r)?;
        let state = StateDelta { needed, removals, fragment: decode_children(None, r)? };
        if state.is_empty() || state.needed.is_empty() != (flags & NEEDED == 0) {
            Err(r.invalid("a section of the delta is present but empty"))
        } else {
            Ok(state)
        }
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

pub(crate) fn encode_state(needed: &[Dot], removals: &RemovalLog, fragment: &Children, w: &mut Writer) {
    encode_dots(needed, w);
    removals.encode(w);
    fragment.encode(w);
}

/// Encodes a delta.
pub(crate) fn encode(
    spans: Vec<Span>,
    parents: &Parents,
    state: &StateDelta,
    texts: &[(&Path, &Text)],
) -> Delta {
    let mut w = Delta::writer(&spans);
    let flags =
        if state.is_empty() { 0 } else { state.flags(&spans) } | if texts.is_empty() { 0 } else { TEXTS };
    w.u8(flags);
    parents.encode(&spans, &mut w);
    if flags & STATE != 0 {
        w = state.encode(&spans, w);
    }
    if flags & TEXTS != 0 {
        w.u64(texts.len() as u64);
        for (path, text) in texts {
            path.encode(&mut w);
            text.encode(&spans, &mut w);
        }
    }
    Delta::from_writer(spans, w)
}

/// Decodes the body of a delta, and checks that its content belongs to its events. `table` lists the delta's
/// replicas.
pub(crate) fn decode<'a>(delta: &'a Delta, table: &'a [ReplicaId]) -> Result<Body<'a>, DecodeError> {
    let mut r = Reader::new(&delta.body, table);
    let flags = r.u8()?;
    let known = if flags & STATE != 0 && flags & BRIEF != 0 { BRIEF | ENTRIES | NEEDED } else { 0 };
    if flags & !(STATE | TEXTS | known) != 0 {
        return Err(r.invalid("unknown flags in the delta"));
    }
    let parents = Parents::decode(&delta.spans, &mut r)?;
    let state = match flags & (STATE | BRIEF) {
        0 => StateDelta::default(),
        STATE => r.with_duplicate_check(DuplicateCheck::Part, decode_state)?,
        _ => {
            r = r.in_short(firsts(&delta.spans));
            let state =
                r.with_duplicate_check(DuplicateCheck::Part, |r| StateDelta::decode(flags, &delta.spans, r))?;
            r = r.in_plain();
            state
        }
    };
    let texts = if flags & TEXTS != 0 { decode_texts(&delta.spans, &mut r)? } else { Texts::new() };
    r.end()?;
    let mut body = Body { parents, state, texts, done: None };
    if !body.is_one_text(&delta.spans) {
        body.done = Some(body.effects(&delta.spans).map_err(|what| r.invalid(what))?);
    }
    Ok(body)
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
    let (start, mut r) = (r.position(), r.in_short(firsts(&delta.spans)));
    let state =
        r.with_duplicate_check(DuplicateCheck::Part, |r| StateDelta::decode(flags, &delta.spans, r))?;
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
    let state = StateDelta { needed, removals: RemovalLog::decode(r)?, fragment: decode_children(None, r)? };
    if state.is_empty() { Err(r.invalid("a section of the delta is present but empty")) } else { Ok(state) }
}

fn decode_texts<'a>(spans: &[Span], r: &mut Reader<'a>) -> Result<Texts<'a>, DecodeError> {
    let mut texts = Texts::new();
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
    if texts.is_empty() { Err(r.invalid("a section of the delta is present but empty")) } else { Ok(texts) }
}

impl Body<'_> {
    /// Whether every event is an operation on the same text. Most deltas are like this, and need fewer
    /// checks.
    pub(crate) fn is_text_only(&self) -> bool {
        self.done.is_none()
    }

    /// Whether the delta is a single text operation, such as a keystroke.
    pub(crate) fn is_one_op(&self) -> bool {
        self.is_text_only() && matches!(self.texts.as_slice(), [(_, ops)] if ops.len() == 1)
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
    pub(crate) fn accounts_for(&self, spans: &[Span], ended: &DotRanges) -> bool {
        let Some(all) = &self.done else { return true };
        spans.iter().all(|span| {
            all.contains_span(*span) || {
                let mut done = DotRanges::new();
                done.extend_within(all, *span);
                done.extend_within(ended, *span);
                done.contains_span(*span)
            }
        })
    }

    /// The events that the body accounts for. Fails if one is outside `spans` or has two effects.
    fn effects(&self, spans: &[Span]) -> Result<DotRanges, &'static str> {
        let mut done = self.state.effects(spans)?;
        if !self.texts.is_empty() {
            let typed = self.texts.iter().flat_map(|(_, ops)| ops).map(|(at, op)| op.events(*at));
            let mut all: Vec<Span> = done.iter_ranges().chain(typed).collect();
            all.lean_sort_unstable();
            if all.windows(2).any(|w| matches!(w, [a, b] if a.replica == b.replica && b.after < a.to)) {
                return Err("one event is used for two edits");
            }
            done = all.into_iter().collect();
        }
        done.extend(self.state.removals.removed());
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

/// Where a delta comes from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Source {
    Peer,
    /// It was accepted before, perhaps by a release that did not check causality.
    Storage,
}
