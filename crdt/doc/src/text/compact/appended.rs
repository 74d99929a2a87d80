//! [`Appended`]: a text to which characters were only appended.
//!
//! The left neighbour of each character is the one before it, and none has a right neighbour, so the ids of the
//! characters determine all operations. The ids are stored as arithmetic progressions. A typed sentence is one
//! progression with step 1. The placeholders of a list of numbers are one with step 2, because each element
//! takes two events.

use std::ops::Range;
use std::sync::OnceLock;

use crdt_core::internal::sorted::SortedMap;
use crdt_core::{Dot, ReplicaId, Span};
use smallvec::SmallVec;

use crate::text::core::Core;
use crate::text::draft::Draft;
use crate::text::oplog::MAX_ENTRY_LEN;
use crate::text::oplog::op::Op;

use super::{Flat, Location, MAX_SHORT};

/// The character that stands for an element in the text that orders a list.
pub(crate) const PLACEHOLDER: u8 = b'-';

/// Characters of one replica whose sequence numbers are evenly spaced. It ends where the next run starts.
#[derive(Clone, Copy, Debug)]
struct Run {
    first: Dot,
    /// The position of its first character.
    start: u32,
    /// The distance between sequence numbers. With step 1 the run is one operation, and otherwise each of its
    /// characters is one.
    step: u32,
}

impl Run {
    fn dot(&self, offset: u64) -> Dot {
        Dot::new(self.first.replica, self.first.seq + offset * u64::from(self.step))
    }
}

/// The ids of the characters of an [`Appended`] text. Consecutive ids are always in one run with step 1, so
/// the operations are the same as in an operation log, which merges them.
#[derive(Clone, Debug, Default)]
pub(in crate::text) struct Ids {
    /// In the order of the text.
    runs: SmallVec<Run, 1>,
    /// The index of each run by its first id. It is absent while `runs` is sorted by id, as with one author.
    by_id: Option<Box<SortedMap<Dot, u32>>>,
    len: u32,
}

impl Ids {
    pub(in crate::text) fn with_capacity(runs: usize) -> Ids {
        Ids { runs: SmallVec::with_capacity(runs), ..Ids::default() }
    }

    pub(in crate::text) fn len(&self) -> u32 {
        self.len
    }

    /// The number of characters in a run.
    fn len_of(&self, run: usize) -> u64 {
        u64::from(self.runs.get(run + 1).map_or(self.len, |next| next.start) - self.runs[run].start)
    }

    /// The last character of a run.
    fn end_of(&self, run: usize) -> Dot {
        self.runs[run].dot(self.len_of(run) - 1)
    }

    fn last(&self) -> Option<Dot> {
        self.runs.len().checked_sub(1).map(|run| self.end_of(run))
    }

    /// The last run that begins at or before `dot`, or else the first one by id.
    #[inline]
    fn run_at(&self, dot: Dot) -> Option<usize> {
        match (&self.by_id, self.runs.as_slice()) {
            (Some(by_id), _) => by_id.onward(&dot).next().map(|(_, run)| *run as usize),
            (None, []) => None,
            (None, [earlier @ .., last]) if last.first <= dot => Some(earlier.len()),
            (None, runs) => Some(runs.partition_point(|run| run.first <= dot).saturating_sub(1)),
        }
    }

    /// The run after another one by id.
    #[inline]
    fn run_after(&self, run: usize) -> Option<usize> {
        match &self.by_id {
            Some(by_id) => by_id.onward(&self.runs[run].first).nth(1).map(|(_, run)| *run as usize),
            None => Some(run + 1).filter(|next| *next < self.runs.len()),
        }
    }

    /// The first run from `run` on by id that has characters among some events, and their offsets in it.
    #[inline]
    fn next_within(&self, mut run: Option<usize>, events: Span) -> Option<(usize, Range<u64>)> {
        loop {
            let index = run?;
            let Run { first, step, .. } = self.runs[index];
            if first > Dot::new(events.replica, events.to) {
                return None;
            }
            if first.replica == events.replica {
                let step = u64::from(step);
                let from = (events.after + 1).saturating_sub(first.seq).div_ceil(step);
                let to = ((events.to - first.seq) / step + 1).min(self.len_of(index));
                if from < to {
                    return Some((index, from..to));
                }
            }
            run = self.run_after(index);
        }
    }

    /// Like [`next_within`](Self::next_within), for the first of all runs.
    #[inline]
    fn first_within(&self, events: Span) -> Option<(usize, Range<u64>)> {
        self.next_within(self.run_at(Dot::new(events.replica, events.after + 1)), events)
    }

    /// Appends `len` characters with the ids from `first` on, which must be later than all others of their
    /// replica.
    pub(in crate::text) fn push(&mut self, first: Dot, len: u32) {
        let previous = self.last().filter(|last| last.replica == first.replica);
        let gap = previous.and_then(|last| u32::try_from(first.seq.checked_sub(last.seq)?).ok());
        match (previous, gap, self.runs.last_mut()) {
            (_, Some(gap), Some(run)) if run.start + 1 == self.len && (gap == 1 || len == 1) => {
                run.step = gap
            }
            (_, Some(gap), Some(run)) if run.step == gap && (gap == 1 || len == 1) => {}
            (Some(previous), Some(1), _) => self.start_run(previous, self.len - 1),
            _ => self.start_run(first, self.len),
        }
        self.len += len;
    }

    /// The first id, the step and the length of each run. A single character has step 1.
    pub(in crate::text) fn runs(&self) -> impl ExactSizeIterator<Item = (Dot, u64, u64)> {
        self.runs.iter().enumerate().map(|(index, run)| match self.len_of(index) {
            1 => (run.first, 1, 1),
            len => (run.first, run.step.into(), len),
        })
    }

    /// Calls `f` with the events of each operation.
    pub(in crate::text) fn for_each_operation(&self, f: &mut dyn FnMut(Span)) {
        for (first, step, len) in self.runs() {
            if step == 1 {
                f(Span { replica: first.replica, after: first.seq - 1, to: first.seq - 1 + len });
            } else {
                (0..len).for_each(|offset| f(Dot::new(first.replica, first.seq + offset * step).into()));
            }
        }
    }

    /// Appends one of the [`runs`](Self::runs) of a text. Returns `false` if it is invalid.
    pub(in crate::text) fn push_run(&mut self, first: Dot, step: u64, len: u64) -> bool {
        let total = len.checked_add(self.len.into()).filter(|total| *total <= MAX_ENTRY_LEN);
        let (Some(total), Ok(step @ 1..)) = (total, u32::try_from(step)) else { return false };
        self.start_run(first, self.len);
        self.runs.iter_mut().rev().take(1).for_each(|run| run.step = step);
        self.len = total as u32;
        true
    }

    fn start_run(&mut self, first: Dot, start: u32) {
        if self.by_id.is_none() && self.runs.last().is_some_and(|last| last.first > first) {
            let sorted = self.runs.iter().map(|run| run.first).zip(0..).collect();
            self.by_id = Some(Box::new(SortedMap::from_sorted(sorted)));
        }
        if let Some(by_id) = &mut self.by_id {
            by_id.insert(first, self.runs.len() as u32);
        }
        if self.runs.len() == self.runs.capacity() {
            self.runs.reserve_exact(1 + self.runs.len() / 8);
        }
        self.runs.push(Run { first, start, step: 1 });
    }
}

/// A text without deletions in which every insertion was made at the end. It is short, or consists only of
/// placeholders.
#[derive(Clone, Debug, Default)]
pub(in crate::text) struct Appended {
    text: String,
    ids: Ids,
    /// The text as a full CRDT, once a query has needed that.
    core: OnceLock<Box<Core>>,
}

impl Appended {
    /// Whether this representation can hold a text, as far as its content is concerned.
    pub(in crate::text) fn can_hold(text: &str) -> bool {
        text.len() <= MAX_SHORT || text.len() as u64 <= MAX_ENTRY_LEN && are_placeholders(text)
    }

    /// A text that [fits](Self::can_hold), with one id for each of its characters.
    pub(in crate::text) fn new(text: &str, ids: Ids) -> Appended {
        Appended { text: text.to_owned(), ids, core: OnceLock::new() }
    }

    pub(in crate::text) fn flat(&self) -> Flat<'_> {
        Flat { text: &self.text, chars: self.ids.len as usize }
    }

    pub(in crate::text) fn ids(&self) -> &Ids {
        &self.ids
    }

    /// The id of the last character.
    pub(in crate::text) fn last(&self) -> Option<Dot> {
        self.ids.last()
    }

    /// Appends `len` characters with the ids from `first` on. Returns `false` and changes nothing if the text
    /// needs another representation.
    pub(in crate::text) fn append(&mut self, first: Dot, text: &str, len: usize) -> bool {
        let total = self.text.len() + text.len();
        let fits = total <= MAX_SHORT
            || total as u64 <= MAX_ENTRY_LEN
                && are_placeholders(text)
                && (self.text.len() > MAX_SHORT || are_placeholders(&self.text));
        if !fits || self.core.get().is_some() {
            return false;
        }
        self.text.push_str(text);
        self.ids.push(first, len as u32);
        true
    }

    /// Releases the memory that a short text does not need while nobody edits it.
    pub(in crate::text) fn shrink(&mut self) {
        if self.text.len() <= MAX_SHORT {
            self.text.shrink_to_fit();
            self.core.take();
        }
    }

    pub(super) fn locate(&self, dot: Dot) -> Option<Location> {
        let index = self.ids.run_at(dot)?;
        let run = Some(self.ids.runs[index]).filter(|run| run.first.replica == dot.replica)?;
        let offset = dot.seq.checked_sub(run.first.seq)? / u64::from(run.step);
        let rank = u64::from(run.start) + offset;
        (offset < self.ids.len_of(index) && run.dot(offset) == dot).then(|| {
            let until = if run.step == 1 { self.ids.end_of(index).seq } else { dot.seq };
            Location { pos: rank as usize, rank, is_visible: true, until }
        })
    }

    pub(super) fn dot_at(&self, pos: usize) -> Option<Dot> {
        let pos = u32::try_from(pos).ok().filter(|pos| *pos < self.ids.len)?;
        let run = self.ids.runs[self.ids.runs.partition_point(|run| run.start <= pos) - 1];
        Some(run.dot(u64::from(pos - run.start)))
    }

    pub(super) fn dots(&self) -> impl Iterator<Item = Dot> {
        let runs = self.ids.runs.iter().enumerate();
        runs.flat_map(|(index, run)| (0..self.ids.len_of(index)).map(|offset| run.dot(offset)))
    }

    pub(super) fn authors(&self) -> impl Iterator<Item = ReplicaId> {
        self.ids.runs.iter().map(|run| run.first.replica)
    }

    /// For each run, in the order of the text, the events from its first character to its last.
    pub(in crate::text) fn spans(&self) -> impl Iterator<Item = Span> {
        self.ids.runs.iter().enumerate().map(|(index, run)| Span {
            replica: run.first.replica,
            after: run.first.seq - 1,
            to: self.ids.end_of(index).seq,
        })
    }

    /// Whether there are operations among these events.
    #[inline]
    pub(super) fn touches(&self, span: Span) -> bool {
        self.ids.first_within(span).is_some()
    }

    /// The operations among these events, by number, cut to the span.
    #[inline]
    pub(in crate::text) fn ops(&self, span: Span) -> impl Iterator<Item = (Dot, Op<'_>)> {
        let mut next = self.ids.first_within(span);
        std::iter::from_fn(move || {
            let (index, offsets) = next.as_mut()?;
            let op = self.take_op(*index, offsets);
            if offsets.is_empty() {
                next = self.ids.next_within(self.ids.run_after(*index), span);
            }
            Some(op)
        })
    }

    /// The first operation among some offsets in a run, which it removes from those.
    #[inline]
    fn take_op(&self, index: usize, offsets: &mut Range<u64>) -> (Dot, Op<'_>) {
        let run = self.ids.runs[index];
        let offset = offsets.start;
        let len = if run.step == 1 { offsets.end - offset } else { 1 };
        offsets.start += len;
        let left = match offset.checked_sub(1) {
            Some(before) => Some(run.dot(before)),
            None => index.checked_sub(1).map(|before| self.ids.end_of(before)),
        };
        let pos = run.start as usize + offset as usize;
        let text = self.flat().slice(pos..pos + len as usize);
        (run.dot(offset), Op::Insert { left, right: None, text, len })
    }

    /// The first id, the text and the length of each insertion, in the order of the text.
    pub(in crate::text) fn insertions(&self) -> impl Iterator<Item = (Dot, &str, usize)> {
        let ops = (0..self.ids.runs.len()).flat_map(move |index| {
            let mut offsets = 0..self.ids.len_of(index);
            std::iter::from_fn(move || (!offsets.is_empty()).then(|| self.take_op(index, &mut offsets)))
        });
        ops.filter_map(|(at, op)| match op {
            Op::Insert { text, len, .. } => Some((at, text, len as usize)),
            Op::Delete { .. } => None,
        })
    }

    /// The text as a draft, if `author` wrote all of it and no query has needed the full CRDT.
    pub(in crate::text) fn to_draft(&self, author: ReplicaId) -> Option<Draft> {
        if self.core.get().is_some() || self.authors().any(|other| other != author) {
            return None;
        }
        let mut draft = Draft::new(author);
        for (at, text, len) in self.insertions() {
            draft.insert(at.seq, draft.len(), text, len);
        }
        Some(draft)
    }

    /// Builds the full CRDT.
    pub(in crate::text) fn to_core(&self) -> Core {
        let mut core = Core::blank();
        let mut pos = 0;
        for (at, _, len) in self.insertions() {
            let at = core.id(at);
            core.type_blank(at, pos, len);
            pos += len;
        }
        core.fill(&self.text, Vec::new());
        core
    }

    /// The full CRDT, which is built on the first call.
    pub(in crate::text) fn core(&self) -> &Core {
        self.core.get_or_init(|| Box::new(self.to_core()))
    }

    pub(in crate::text) fn into_core(mut self) -> Core {
        self.core.take().map_or_else(|| self.to_core(), |core| *core)
    }
}

fn are_placeholders(text: &str) -> bool {
    text.bytes().all(|byte| byte == PLACEHOLDER)
}
