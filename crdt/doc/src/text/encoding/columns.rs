//! The columnar encoding of a text's operation log, for files.
//!
//! Operations are written in a causal order of all events of the document. The encoder replays them
//! (`replay.rs`), so that it can write a position instead of character ids: for a deletion, and for an
//! insertion whose neighbours are adjacent at that time. The columns contain no text. The file stores the
//! visible text and the deleted text separately, both in text order.

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::{Dot, ReplicaId, Span};

use crate::graph::LinearOrder;

use super::replay::Replay;
use super::segment::Segment;
use crate::text::compact::appended::{Appended, Ids};
use crate::text::core::Core;
use crate::text::oplog::OpKind;
use crate::text::oplog::op::Op;
use crate::text::rope::metrics::{Cutter, Extent};
use crate::text::rope::view::Pieces;
use crate::text::sequence::chunk::Id;

const INSERT: u8 = 0;
const DELETE: u8 = 1;
/// A deletion that runs backwards.
const BACK: u8 = 2;
/// Other events come before this operation; their number follows.
const GAP: u8 = 4;
/// The characters are given by name, not by position.
const BY_ID: u8 = 8;
const NO_LEFT: u8 = 16;
const NO_RIGHT: u8 = 32;

/// The operations, column by column.
#[derive(Debug, Default)]
struct Columns<'a> {
    flags: Vec<u8>,
    gaps: Writer,
    lens: Writer,
    places: Writer,
    /// Most texts need no ids, and setting up this writer takes time for each of the `replicas`.
    ids: Option<Writer>,
    replicas: &'a [ReplicaId],
    /// The position at which the last operation ended.
    at: usize,
    /// How many of all events have been passed.
    done: u64,
}

/// The operations of a text, and its deleted text.
pub(in crate::text) fn encode(
    core: &Core,
    linear_order: &LinearOrder,
    replicas: &[ReplicaId],
) -> (Vec<u8>, String) {
    let turns = linear_order.around(core.events());
    let (mut columns, mut replay) = (Columns { replicas, ..Columns::default() }, Replay::new(core, &turns));
    for (before, span) in turns {
        let Some(replica) = core.replicas.get(span.replica) else { continue };
        for entry in core.log.within(replica, span.after, span.to) {
            let kind = match entry.kind {
                OpKind::Insert { .. } => INSERT,
                OpKind::Delete { back: false, .. } => DELETE,
                OpKind::Delete { back: true, .. } => DELETE | BACK,
            };
            let flags = match replay.apply(replica, &entry) {
                Some(place) => {
                    columns.push_place(kind, place, entry.len as usize);
                    kind
                }
                None => kind | columns.push_ids(&entry.kind.op(entry.len, "", |id| core.dot(id))),
            };
            columns.push_events(flags, before + entry.first - span.after - 1, entry.len);
        }
    }
    (columns.finish(), replay.deleted_text())
}

/// Like [`encode`], but needs no replay. Returns `None` if an insertion comes before its left neighbour in the
/// linear order, which only forged dependencies can cause.
pub(in crate::text) fn encode_appended(text: &Appended, linear_order: &LinearOrder) -> Option<Vec<u8>> {
    let (mut columns, mut last) = (Columns::default(), None);
    for (before, span) in linear_order.with(text.spans()) {
        for (at, op) in text.ops(span) {
            if !matches!(op, Op::Insert { left, .. } if left == last) {
                return None;
            }
            columns.push_place(INSERT, columns.at, op.len() as usize);
            columns.push_events(INSERT, before + at.seq - span.after - 1, op.len());
            last = Some(Dot::new(at.replica, at.seq + op.len() - 1));
        }
    }
    Some(columns.finish())
}

impl Columns<'_> {
    /// Adds the flags and the events of an operation that has `start` events before it.
    #[inline(always)]
    fn push_events(&mut self, flags: u8, start: u64, len: u64) {
        let gap = start - self.done;
        if gap > 0 {
            self.gaps.u64(gap);
        }
        self.flags.push(if gap > 0 { flags | GAP } else { flags });
        self.lens.u64(len - 1);
        self.done = start + len;
    }

    /// Adds the position of an operation whose leftmost character is at `place`.
    #[inline]
    fn push_place(&mut self, kind: u8, place: usize, len: usize) {
        let start = if kind & BACK != 0 { place + len } else { place };
        self.places.i64(start as i64 - self.at as i64);
        self.at = if kind == INSERT { place + len } else { place };
    }

    /// Adds the ids of an operation that has no position, and returns the flags that say so.
    fn push_ids(&mut self, op: &Op<'_>) -> u8 {
        let ids =
            self.ids.get_or_insert_with(|| Writer::with_table(self.replicas.iter().copied()).in_compact());
        match op {
            Op::Insert { left, right, .. } => {
                left.iter().chain(right).for_each(|dot| ids.dot(*dot));
                BY_ID | if left.is_none() { NO_LEFT } else { 0 } | if right.is_none() { NO_RIGHT } else { 0 }
            }
            Op::Delete { target, .. } => {
                ids.dot(*target);
                BY_ID
            }
        }
    }

    fn finish(self) -> Vec<u8> {
        let columns = [self.gaps, self.lens, self.places, self.ids.unwrap_or_default()];
        let mut w =
            Writer::with_capacity(self.flags.len() + columns.iter().map(Writer::len).sum::<usize>() + 16);
        w.bytes(&self.flags);
        for column in columns {
            w.bytes(&column.into_body());
        }
        w.into_body()
    }
}

/// The columns of a text in a file.
struct Stored<'a> {
    flags: &'a [u8],
    events: Events<'a>,
    places: &'a [u8],
    ids: &'a [u8],
}

impl<'a> Stored<'a> {
    fn read(bytes: &'a [u8], linear_order: &'a LinearOrder) -> Result<Stored<'a>, DecodeError> {
        let mut r = Reader::new(bytes, &[]);
        let [flags, gaps, lens, places, ids] = [r.bytes()?, r.bytes()?, r.bytes()?, r.bytes()?, r.bytes()?];
        r.end()?;
        let events =
            Events { linear_order, done: 0, gaps: Reader::new(gaps, &[]), lens: Reader::new(lens, &[]) };
        Ok(Stored { flags, events, places, ids })
    }
}

/// Reads which events each operation has.
struct Events<'a> {
    linear_order: &'a LinearOrder,
    /// How many of all events have been passed.
    done: u64,
    gaps: Reader<'a>,
    lens: Reader<'a>,
}

impl Events<'_> {
    /// The first event and the length of the next operation, which has these flags.
    #[inline]
    fn next(&mut self, flags: u8) -> Result<(Dot, u64), DecodeError> {
        let gap = if flags & GAP != 0 { self.gaps.u64()? } else { 0 };
        let len = self.lens.u64()?.saturating_add(1);
        let start = self.done.saturating_add(gap);
        let at = self.linear_order.event(start).filter(|(_, most)| len <= *most);
        let (at, _) = at.ok_or_else(|| self.lens.invalid("an operation extends past its run of events"))?;
        self.done = start + len;
        Ok((at, len))
    }

    fn end(&self) -> Result<(), DecodeError> {
        self.gaps.end().and(self.lens.end())
    }
}

/// The events of each operation that [`encode`] wrote.
pub(in crate::text) fn events(bytes: &[u8], linear_order: &LinearOrder) -> Result<Vec<Span>, DecodeError> {
    let Stored { flags, mut events, .. } = Stored::read(bytes, linear_order)?;
    let span = |(at, len): (Dot, u64)| Span { replica: at.replica, after: at.seq - 1, to: at.seq - 1 + len };
    flags.iter().map(|flags| events.next(*flags).map(span)).collect()
}

/// Like [`decode`] for a text without deleted characters, but returns `None` unless it is valid and fits the
/// representation [`Appended`].
pub(in crate::text) fn decode_appended(
    bytes: &[u8],
    visible: &str,
    linear_order: &LinearOrder,
) -> Option<Appended> {
    let Stored { flags, mut events, places, ids } = Stored::read(bytes, linear_order).ok()?;
    let only_appends = flags.iter().all(|flags| flags & !GAP == 0)
        && places.len() == flags.len()
        && places.iter().all(|distance| *distance == 0)
        && ids.is_empty();
    if !only_appends || visible.is_empty() || !Appended::can_hold(visible) {
        return None;
    }
    let (mut ids, mut left) = (Ids::default(), visible.chars().count() as u64);
    for flags in flags {
        let (at, len) = events.next(*flags).ok()?;
        left = left.checked_sub(len)?;
        ids.push(at, len as u32);
    }
    (left == 0 && events.end().is_ok()).then(|| Appended::new(visible, ids))
}

/// Reads what [`encode`] wrote: replays the operations and the later `segments`, and then fills in the text.
pub(in crate::text) fn decode(
    bytes: &[u8],
    visible: &str,
    deleted: &str,
    segments: &[Segment],
    linear_order: &LinearOrder,
    replicas: &[ReplicaId],
) -> Result<Core, DecodeError> {
    let Stored { flags, events, places, ids } = Stored::read(bytes, linear_order)?;
    let [places, ids] = [places, ids].map(|bytes| Reader::new(bytes, replicas));
    let ids = ids.in_compact();
    let visible_chars = Extent::of(visible).chars();
    let deleted_later: usize = segments.iter().map(|segment| Extent::of(segment.deleted()).chars()).sum();
    let chars = visible_chars + Extent::of(deleted).chars() + deleted_later;
    let mut decoder = Decoder { core: Core::blank(), events, places, ids, at: 0, left: chars };
    flags.iter().try_for_each(|flags| decoder.op(*flags))?;
    decoder.events.end().and(decoder.places.end()).and(decoder.ids.end())?;
    let mut deleted = deleted_pieces(&decoder.core, deleted);
    for segment in segments {
        decoder.append(segment, &mut deleted).ok_or_else(|| decoder.places.invalid(MISMATCH))?;
    }
    let mut core = decoder.core;
    if decoder.left > 0 || core.sequence.total().chars() != visible_chars {
        return Err(decoder.places.invalid(MISMATCH));
    }
    core.fill(visible, deleted);
    Ok(core)
}

const MISMATCH: &str = "the text does not match its history";

struct Decoder<'a> {
    core: Core,
    events: Events<'a>,
    places: Reader<'a>,
    ids: Reader<'a>,
    at: usize,
    /// How many characters are not inserted yet; their text is filled in once all are in order.
    left: usize,
}

impl Decoder<'_> {
    fn op(&mut self, flags: u8) -> Result<(), DecodeError> {
        let (at, len) = self.events.next(flags)?;
        let id = self.core.id(at);
        match flags & !GAP {
            INSERT => self.insert_at(id, len),
            DELETE => self.delete_at(id, len, false),
            kind if kind == DELETE | BACK => self.delete_at(id, len, true),
            kind => self.by_id(at, len, kind),
        }
    }

    /// Replays a segment, and adds the text that it deletes to `deleted`. Returns `None` if it does not fit.
    fn append<'s>(&mut self, segment: &'s Segment, deleted: &mut Vec<(Id, &'s str)>) -> Option<()> {
        self.core.sequence.build_index();
        let mut characters = segment.deleted().split_inclusive(|_| true);
        for &(at, op) in segment.ops() {
            let author = self.core.id(at).replica;
            if self.core.log.bounds(author).is_some_and(|(_, last)| last >= at.seq) {
                return None;
            }
            let Op::Delete { target, len, back } = op else {
                self.take(op.len()).ok()?;
                self.core.apply_blank(at, op)?;
                continue;
            };
            let shown_before = self.core.sequence.total().chars();
            self.core.apply_blank(at, op)?;
            // A character that was deleted twice would get its text twice.
            if (shown_before - self.core.sequence.total().chars()) as u64 != len {
                return None;
            }
            let target = self.core.id(target);
            for offset in 0..len {
                let seq = if back { target.seq - offset } else { target.seq + offset };
                deleted.push((Id { seq, ..target }, characters.next()?));
            }
        }
        characters.next().is_none().then_some(())
    }

    /// A position, relative to the end of the last operation.
    fn place(&mut self) -> Result<usize, DecodeError> {
        let place = i64::try_from(self.at).ok().zip(self.places.i64().ok());
        let place = place.and_then(|(at, by)| usize::try_from(at.checked_add(by)?).ok());
        place.ok_or_else(|| self.places.invalid("text position out of range"))
    }

    /// Takes this many characters for an insertion.
    fn take(&mut self, len: u64) -> Result<usize, DecodeError> {
        let taken = usize::try_from(len).ok().filter(|len| *len <= self.left);
        let taken = taken
            .ok_or_else(|| self.events.lens.invalid("the history inserts more characters than are stored"))?;
        self.left -= taken;
        Ok(taken)
    }

    fn insert_at(&mut self, at: Id, len: u64) -> Result<(), DecodeError> {
        let pos = self.place()?;
        if pos > self.core.sequence.total().chars() {
            return Err(self.places.invalid("text position out of range"));
        }
        let chars = self.take(len)?;
        self.at = pos + chars;
        self.core.type_blank(at, pos, chars);
        Ok(())
    }

    fn delete_at(&mut self, at: Id, len: u64, back: bool) -> Result<(), DecodeError> {
        let pos = self.place()?;
        let pos =
            if back { usize::try_from(len).ok().and_then(|len| pos.checked_sub(len)) } else { Some(pos) };
        let found = pos.and_then(|pos| Some((pos, self.core.sequence.visible(pos)?)));
        let found = found.and_then(|(pos, place)| Some((pos, place, self.core.sequence.id(place)?)));
        let (pos, place, first) = found.ok_or_else(|| self.places.invalid("text position out of range"))?;
        let run = self.core.sequence.stretch(place).map_or(0, |run| run.len - place.spot.offset);
        if len <= run as u64 {
            self.core.sequence.hide(place, len as usize);
        } else {
            self.check_targets(first, len)?;
            self.core.sequence.build_index();
            self.core.delete_by_id(first, len, |_, _, _| ());
        }
        let target = if back { first.plus(len - 1) } else { first };
        self.core.log.push(at, len, OpKind::Delete { target, back: back && len > 1 }, "");
        self.at = pos;
        Ok(())
    }

    fn check_targets(&self, first: Id, len: u64) -> Result<(), DecodeError> {
        let here = self.core.contains_all(first, len);
        if here { Ok(()) } else { Err(self.events.lens.invalid("a deletion refers to an unknown character")) }
    }

    fn by_id(&mut self, at: Dot, len: u64, kind: u8) -> Result<(), DecodeError> {
        let op = match kind & !(BACK | NO_LEFT | NO_RIGHT) {
            BY_ID => {
                let left = if kind & NO_LEFT == 0 { Some(self.ids.dot()?) } else { None };
                let right = if kind & NO_RIGHT == 0 { Some(self.ids.dot()?) } else { None };
                self.take(len)?;
                Op::Insert { left, right, text: "", len }
            }
            by_id if by_id == DELETE | BY_ID => {
                Op::Delete { target: self.ids.dot()?, len, back: kind & BACK != 0 }
            }
            _ => return Err(self.ids.invalid("unknown kind of operation")),
        };
        self.core.sequence.build_index();
        let done = self.core.apply_blank(at, op);
        done.ok_or_else(|| self.ids.invalid("a text edit refers to an unknown character"))
    }
}

/// The deleted text by character; it is stored in the order of the text.
fn deleted_pieces<'a>(core: &Core, deleted: &'a str) -> Vec<(Id, &'a str)> {
    let mut rest = Cutter::new(deleted);
    let runs = core.sequence.stretches().filter(|stretch| stretch.deleted);
    runs.map(|stretch| (stretch.first, rest.take(stretch.len))).collect()
}
