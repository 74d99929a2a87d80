//! [`Packed`]: a short text with its history, in a few bytes for each operation.
//!
//! A [`Core`] takes kilobytes even for one word, because of its trees and indexes. A packed text has none, and
//! answers queries by scanning. That takes bounded time, since only texts with few operations are packed. An
//! edit unpacks the text.

use std::iter::from_fn;
use std::sync::OnceLock;

use crdt_core::context::DotRanges;
use crdt_core::{Dot, ReplicaId, Span};

use crate::text::core::Core;
use crate::text::draft::edits::{put, take};
use crate::text::gc::history::{self, Piece};
use crate::text::oplog::OpKind;
use crate::text::oplog::op::Op;
use crate::text::rope::view::Pieces;
use crate::text::sequence::chunk::Id;

use super::{Flat, Location, MAX_SHORT};

/// The most operations that a packed text has, and the most authors.
pub(in crate::text) const MAX_OPS: usize = 64;
/// The most runs of characters that a packed text has.
const MAX_RUNS: usize = 2 * MAX_OPS;
/// The most bytes that the operations of a packed text insert.
const MAX_INSERTED: usize = 2 * MAX_SHORT;

/// The sections of [`Packed::numbers`], in order.
#[derive(Clone, Copy, Debug)]
enum Section {
    /// For each piece, in the order of the text: its first id, and its length with two flags.
    Pieces,
    /// For each operation, by author and number: its first id, its length with two flags, and then either the
    /// target of the deletion, or the neighbours of the insertion and its length in bytes.
    Ops,
    /// For each author, the last event that was garbage-collected.
    Horizon,
    /// For each run of expired tombstones, its first id and its length.
    Expired,
}

/// The flags of a piece.
const DELETED: u64 = 1;
const FOLLOWS: u64 = 2;
/// The flags of an operation.
const DELETE: u64 = 1;
const BACK: u64 = 2;
const FLAG_BITS: u32 = 2;

/// A short text that is not being edited.
#[derive(Clone, Debug)]
pub(in crate::text) struct Packed {
    /// The visible text, followed by the text of each insertion.
    text: Box<str>,
    /// The replicas, by the numbers that ids use for them.
    authors: Box<[ReplicaId]>,
    /// Variable-length integers.
    numbers: Box<[u8]>,
    /// Where each [`Section`] ends.
    ends: [u32; 4],
    /// The length of the visible text in bytes and in characters.
    bytes: u32,
    chars: u32,
    /// The unpacked text, once a query has needed it.
    core: OnceLock<Box<Core>>,
}

/// An operation as in the log: its first id, its length, its kind and its text.
type Entry<'a> = (Id, u64, OpKind, &'a str);

/// A text that starts with a deleted character, which marks it as created, and got its content in one piece. Each
/// text of a record that is written as a whole is like this.
#[derive(Clone, Copy, Debug)]
pub(in crate::text) struct Created<'a> {
    pub(in crate::text) author: ReplicaId,
    /// The event that inserted the marker, and that character. The next event deleted it.
    pub(in crate::text) marker: (u64, &'a str),
    /// The first event of the content, and its characters.
    pub(in crate::text) content: (u64, &'a str),
    pub(in crate::text) chars: u64,
}

impl Packed {
    /// Like [`new`](Self::new), without building the full CRDT first.
    pub(in crate::text) fn of_created(created: Created<'_>) -> Packed {
        let Created { author, marker: (marker, marker_text), content: (first, content), chars } = created;
        let (marker, first) = (Id::new(0, marker), Id::new(0, first));
        let mut numbers = Vec::with_capacity(64);
        let mut ends = [0; 4];

        put_piece(&mut numbers, Piece { first, len: chars, deleted: false, follows: false });
        put_piece(&mut numbers, Piece { first: marker, len: 1, deleted: true, follows: false });
        ends[Section::Pieces as usize] = numbers.len() as u32;

        put_entry(&mut numbers, (marker, 1, OpKind::Insert { left: None, right: None }, marker_text));
        put_entry(&mut numbers, (marker.plus(1), 1, OpKind::Delete { target: marker, back: false }, ""));
        put_entry(&mut numbers, (first, chars, OpKind::Insert { left: None, right: Some(marker) }, content));
        ends[Section::Ops as usize] = numbers.len() as u32;

        put(&mut numbers, 0);
        ends[Section::Horizon as usize] = numbers.len() as u32;
        ends[Section::Expired as usize] = numbers.len() as u32;

        Packed {
            text: [content, marker_text, content].concat().into(),
            authors: [author].into(),
            numbers: numbers.as_slice().into(),
            ends,
            bytes: content.len() as u32,
            chars: chars as u32,
            core: OnceLock::new(),
        }
    }

    /// Whether a text is small enough to be packed. Takes bounded time.
    pub(in crate::text) fn can_hold(core: &Core) -> bool {
        core.sequence.total().utf8() <= MAX_SHORT
            && core.replicas.iter().nth(MAX_OPS).is_none()
            && core.log.is_of(MAX_OPS)
            && core.replicas.iter().map(|(n, _)| core.log.text(n).len()).sum::<usize>() <= MAX_INSERTED
            && core.sequence.stretches().nth(MAX_RUNS).is_none()
            && core.forgotten.expired.iter_ranges().nth(MAX_RUNS).is_none()
    }

    /// Packs a text that [fits](Self::can_hold).
    pub(in crate::text) fn new(core: &Core) -> Packed {
        let total = core.sequence.total();
        let inserted: usize = core.replicas.iter().map(|(n, _)| core.log.text(n).len()).sum();
        let mut text = String::with_capacity(total.utf8() + inserted);
        text.extend(core.sequence.pieces(0..total.chars()));
        let bytes = text.len() as u32;
        let (mut numbers, mut ends) = (Vec::with_capacity(128), [0; 4]);

        for piece in history::pieces(core) {
            put_piece(&mut numbers, piece);
        }
        ends[Section::Pieces as usize] = numbers.len() as u32;

        for (author, _) in core.replicas.iter() {
            for (entry, inserted) in core.log.entries(Some(author), 0, u64::MAX) {
                put_entry(&mut numbers, (Id::new(author, entry.first), entry.len, entry.kind, inserted));
                text.push_str(inserted);
            }
        }
        ends[Section::Ops as usize] = numbers.len() as u32;

        for (author, _) in core.replicas.iter() {
            put(&mut numbers, core.forgotten.to(author));
        }
        ends[Section::Horizon as usize] = numbers.len() as u32;

        for span in core.forgotten.expired.iter_ranges() {
            if let Some(first) = core.replicas.id(Dot::new(span.replica, span.after + 1)) {
                put_id(&mut numbers, Some(first));
                put(&mut numbers, span.len());
            }
        }
        ends[Section::Expired as usize] = numbers.len() as u32;

        Packed {
            text: text.into(),
            authors: core.replicas.iter().map(|(_, author)| author).collect(),
            numbers: numbers.as_slice().into(),
            ends,
            bytes,
            chars: total.chars() as u32,
            core: OnceLock::new(),
        }
    }

    /// Builds the full CRDT.
    pub(in crate::text) fn to_core(&self) -> Core {
        let mut core = Core::default();
        let mut horizon = self.section(Section::Horizon);
        for author in &self.authors {
            let author = core.replicas.intern(*author);
            if let Some(to) = take(&mut horizon).filter(|to| *to > 0) {
                core.forgotten.set(author, to);
            }
        }
        for (at, len, kind, text) in self.entries() {
            core.log.push(at, len, kind, text);
        }
        core.forgotten.expired = self.expired().collect::<DotRanges>();
        core.rebuild(&self.pieces().collect::<Vec<_>>(), self.flat().text);
        core
    }

    /// The full CRDT, which is built on the first call.
    pub(in crate::text) fn core(&self) -> &Core {
        self.core.get_or_init(|| Box::new(self.to_core()))
    }

    pub(in crate::text) fn into_core(mut self) -> Core {
        self.core.take().map_or_else(|| self.to_core(), |core| *core)
    }

    /// Drops the full CRDT, if a query has built it.
    pub(in crate::text) fn shrink(&mut self) {
        self.core.take();
    }

    pub(in crate::text) fn flat(&self) -> Flat<'_> {
        Flat { text: &self.text[..self.bytes as usize], chars: self.chars as usize }
    }

    fn section(&self, section: Section) -> &[u8] {
        let start = (section as usize).checked_sub(1).map_or(0, |before| self.ends[before]);
        &self.numbers[start as usize..self.ends[section as usize] as usize]
    }

    fn dot(&self, id: Id) -> Dot {
        Dot::new(self.authors.get(id.replica as usize).copied().unwrap_or(ReplicaId::MIN), id.seq)
    }

    fn span(&self, first: Id, len: u64) -> Span {
        Span { replica: self.dot(first).replica, after: first.seq - 1, to: first.seq - 1 + len }
    }

    /// All characters in order, including tombstones.
    pub(in crate::text) fn pieces(&self) -> impl Iterator<Item = Piece> {
        let mut numbers = self.section(Section::Pieces);
        from_fn(move || {
            let (first, head) = (take_id(&mut numbers)?, take(&mut numbers)?);
            let (deleted, follows) = (head & DELETED != 0, head & FOLLOWS != 0);
            Some(Piece { first, len: head >> FLAG_BITS, deleted, follows })
        })
    }

    /// All operations, by author and number.
    pub(in crate::text) fn entries(&self) -> impl Iterator<Item = Entry<'_>> {
        let (mut numbers, mut rest) = (self.section(Section::Ops), &self.text[self.bytes as usize..]);
        from_fn(move || {
            let (at, head) = (take_id(&mut numbers)?, take(&mut numbers)?);
            if head & DELETE != 0 {
                let kind = OpKind::Delete { target: take_id(&mut numbers)?, back: head & BACK != 0 };
                return Some((at, head >> FLAG_BITS, kind, ""));
            }
            let kind = OpKind::Insert { left: take_id(&mut numbers), right: take_id(&mut numbers) };
            let (text, after) = rest.split_at(take(&mut numbers)? as usize);
            rest = after;
            Some((at, head >> FLAG_BITS, kind, text))
        })
    }

    /// The tombstones whose expiry event has been garbage-collected.
    pub(in crate::text) fn expired(&self) -> impl Iterator<Item = Span> {
        let mut numbers = self.section(Section::Expired);
        from_fn(move || Some(self.span(take_id(&mut numbers)?, take(&mut numbers)?)))
    }

    pub(super) fn authors(&self) -> &[ReplicaId] {
        &self.authors
    }

    pub(super) fn locate(&self, dot: Dot) -> Option<Location> {
        let (mut pos, mut rank) = (0, 0);
        for piece in self.pieces() {
            let (span, is_visible) = (self.span(piece.first, piece.len), !piece.deleted);
            let is_here =
                span.includes(&Span { replica: dot.replica, after: dot.seq.checked_sub(1)?, to: dot.seq });
            let passed = if is_here { dot.seq - piece.first.seq } else { piece.len };
            rank += passed;
            pos += if is_visible { passed as usize } else { 0 };
            if is_here {
                return Some(Location { pos, rank, is_visible, until: span.to });
            }
        }
        None
    }

    pub(super) fn dot_at(&self, pos: usize) -> Option<Dot> {
        let mut offset = pos as u64;
        for piece in self.pieces().filter(|piece| !piece.deleted) {
            if offset < piece.len {
                return Some(self.dot(piece.first.plus(offset)));
            }
            offset -= piece.len;
        }
        None
    }

    pub(super) fn dots(&self) -> impl Iterator<Item = Dot> {
        let visible = self.pieces().filter(|piece| !piece.deleted);
        visible.flat_map(|piece| self.span(piece.first, piece.len).dots())
    }

    /// The operations among these events, by number, cut to the span.
    pub(super) fn ops(&self, span: Span) -> impl Iterator<Item = (Dot, Op<'_>)> {
        // A delta of many replicas asks for each of them, and most have not written here.
        let most = if self.authors.contains(&span.replica) { usize::MAX } else { 0 };
        self.entries().take(most).filter_map(move |(first, len, kind, text)| {
            let (first, events) = (self.dot(first), self.span(first, len));
            let (after, to) = (events.after.max(span.after), events.to.min(span.to));
            (events.replica == span.replica && after < to).then(|| {
                let op = kind.op(len, text, |id| self.dot(id));
                (Dot::new(span.replica, after + 1), op.part(first, after - events.after, to - after))
            })
        })
    }
}

fn put_piece(numbers: &mut Vec<u8>, piece: Piece) {
    let flags = if piece.deleted { DELETED } else { 0 } | if piece.follows { FOLLOWS } else { 0 };
    put_id(numbers, Some(piece.first));
    put(numbers, piece.len << FLAG_BITS | flags);
}

fn put_entry(numbers: &mut Vec<u8>, (at, len, kind, text): Entry<'_>) {
    put_id(numbers, Some(at));
    match kind {
        OpKind::Insert { left, right } => {
            put(numbers, len << FLAG_BITS);
            put_id(numbers, left);
            put_id(numbers, right);
            put(numbers, text.len() as u64);
        }
        OpKind::Delete { target, back } => {
            put(numbers, len << FLAG_BITS | DELETE | if back { BACK } else { 0 });
            put_id(numbers, Some(target));
        }
    }
}

/// Writes the number of the replica plus one and the sequence number, or 0 for `None`.
fn put_id(numbers: &mut Vec<u8>, id: Option<Id>) {
    put(numbers, id.map_or(0, |id| u64::from(id.replica) + 1));
    if let Some(id) = id {
        put(numbers, id.seq);
    }
}

/// Reads what [`put_id`] wrote. Also returns `None` at the end of the input.
fn take_id(numbers: &mut &[u8]) -> Option<Id> {
    let replica = take(numbers)?.checked_sub(1)?;
    Some(Id::new(replica as u32, take(numbers)?))
}
