//! Garbage-collects the operations of a text, and encodes what remains.
//!
//! Collection drops the operations up to a causally stable version: the neighbours of each insertion, the
//! deletions, and the deleted text. Tombstones stay until they have [expired](super::tombstones), because a
//! replica may still insert next to them, by typing beside a deletion or undoing part of it. Two such
//! concurrent insertions must get the same order everywhere.
//!
//! FugueMax still needs one bit for each collected character: whether it was inserted directly after the
//! collected character that now precedes it. That is enough, because every future author has seen all
//! collected characters.

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::context::DotRanges;
use crdt_core::{Dot, ReplicaId, Span, VersionVector};

use crdt_core::internal::sort::LeanSort;

use super::tombstones;
use crate::text::core::Core;
use crate::text::encoding::runs;
use crate::text::fugue::ancestors::Ancestors;
use crate::text::oplog::OpKind;
use crate::text::oplog::op::{self, Op};
use crate::text::rope::metrics::{Extent, byte_of_char};
use crate::text::sequence::Sequence;
use crate::text::sequence::chunk::Id;
use crate::text::sequence::redeleted::Redeleted;

/// The garbage collection horizon of a text, and what is kept about the characters below it.
#[derive(Clone, Debug, Default)]
pub(in crate::text) struct Forgotten {
    /// By replica.
    by_replica: Vec<ReplicaHorizon>,
    /// The characters that forgotten events have ended, and that are still here.
    pub(in crate::text) expired: DotRanges,
}

/// The horizon for one replica.
#[derive(Clone, Debug, Default)]
struct ReplicaHorizon {
    /// The last forgotten event.
    to: u64,
    /// The characters that were not inserted right after their predecessor among the forgotten ones; sorted.
    apart: Vec<u64>,
}

impl Forgotten {
    pub(in crate::text) fn is_empty(&self) -> bool {
        self.by_replica.iter().all(|horizon| horizon.to == 0)
    }

    /// The last forgotten event of a replica.
    pub(in crate::text) fn to(&self, replica: u32) -> u64 {
        self.by_replica.get(replica as usize).map_or(0, |horizon| horizon.to)
    }

    /// Whether an event is forgotten.
    pub(in crate::text) fn has(&self, id: Id) -> bool {
        id.seq <= self.to(id.replica)
    }

    /// Whether a forgotten character was inserted right after its predecessor.
    fn follows(&self, id: Id) -> bool {
        let horizon = self.by_replica.get(id.replica as usize);
        horizon.is_some_and(|horizon| horizon.apart.binary_search(&id.seq).is_err())
    }

    pub(in crate::text) fn set(&mut self, replica: u32, to: u64) {
        let replica = replica as usize;
        if replica >= self.by_replica.len() {
            self.by_replica.resize_with(replica + 1, ReplicaHorizon::default);
        }
        self.by_replica[replica].to = to;
    }

    fn set_apart(&mut self, id: Id) {
        if let Some(horizon) = self.by_replica.get_mut(id.replica as usize) {
            horizon.apart.push(id.seq);
        }
    }

    fn sort(&mut self) {
        self.by_replica.iter_mut().for_each(|horizon| horizon.apart.lean_sort_unstable());
    }
}

impl Core {
    /// Whether a character was inserted right after `left`. The author of a new insertion between the two must have
    /// seen nothing between them.
    pub(in crate::text) fn is_right_of(&self, id: Id, left: Option<Id>) -> bool {
        match self.forgotten.has(id) {
            true => self.forgotten.follows(id) && left.is_none_or(|left| self.forgotten.has(left)),
            false => self.log.origins(id).0 == left,
        }
    }

    /// The last number of the consecutive forgotten characters from a given one on; `None` if that is not forgotten.
    #[inline(never)]
    pub(in crate::text) fn forgotten_until(&self, id: Id) -> Option<u64> {
        let place = Some(id).filter(|id| self.forgotten.has(*id)).and_then(|id| self.sequence.find(id))?;
        let run = self.sequence.stretch(place)?;
        Some((run.first.seq + run.len as u64 - 1).min(self.forgotten.to(id.replica)))
    }

    /// Forgets the operations of the events in `cut`, which includes everything forgotten before. Costs what is there
    /// and what is dropped.
    pub(in crate::text) fn forget(&mut self, cut: &VersionVector) {
        let mut forgotten = Forgotten::default();
        for (replica, id) in self.replicas.iter() {
            forgotten.set(replica, cut.get(id));
        }
        let before = std::mem::take(&mut self.forgotten);
        // The last character so far among those forgotten before, and among all that are to be forgotten.
        let (mut last_before, mut last) = (None, None);
        for run in self.sequence.stretches() {
            if !forgotten.has(run.first) {
                continue;
            }
            let end = |to: u64| Some(Id::new(run.first.replica, to.min(run.first.seq + run.len as u64 - 1)));
            let follows = match before.has(run.first) {
                true => last == last_before && before.follows(run.first),
                false => self.log.origins(run.first).0 == last,
            };
            if !follows {
                forgotten.set_apart(run.first);
            }
            last = end(forgotten.to(run.first.replica));
            if before.has(run.first) {
                last_before = end(before.to(run.first.replica));
            }
        }
        forgotten.sort();
        for (replica, id) in self.replicas.iter() {
            self.log.forget(replica, cut.get(id));
        }
        self.forgotten = Forgotten { expired: before.expired, ..forgotten };
        self.ancestors = Ancestors::default();
    }

    /// Replaces all characters by these pieces; `visible` is the text of those that are not deleted.
    pub(in crate::text) fn rebuild(&mut self, pieces: &[Piece], visible: &str) {
        (self.sequence, self.redeleted) = (Sequence::default(), Redeleted::default());
        self.forgotten.by_replica.iter_mut().for_each(|horizon| horizon.apart = Vec::new());
        let (mut rest, mut last) = (visible, None);
        for piece in pieces {
            let chained = match self.forgotten.has(piece.first) {
                false => self.log.origins(piece.first).0 == Some(piece.first.before()),
                true => piece.follows && last == Some(piece.first.before()),
            };
            if self.forgotten.has(piece.first) && !piece.follows {
                self.forgotten.set_apart(piece.first);
            }
            let place = self.sequence.behind(last);
            if piece.deleted {
                self.sequence.insert_deleted(place, piece.first, chained, piece.len as usize);
            } else {
                let (text, after) = rest.split_at(byte_of_char(rest, piece.len as usize));
                self.sequence.insert(place, piece.first, chained, text);
                rest = after;
            }
            last = Some(piece.first.plus(piece.len - 1));
        }
        self.forgotten.sort();
    }
}

/// A maximal run of adjacent characters with consecutive ids, all visible or all deleted. Each but the first
/// was inserted directly after the previous one.
#[derive(Clone, Copy, Debug)]
pub(in crate::text) struct Piece {
    pub(in crate::text) first: Id,
    pub(in crate::text) len: u64,
    pub(in crate::text) deleted: bool,
    /// Whether the first was inserted right after its predecessor; for forgotten ones only.
    pub(in crate::text) follows: bool,
}

/// The longest piece: as long as a run may be.
pub(in crate::text) const MAX_PIECE: u64 = (1 << 30) - 1;

/// All characters in the longest possible pieces, so that equal texts have equal pieces.
pub(in crate::text) fn pieces(core: &Core) -> Vec<Piece> {
    let mut pieces: Vec<Piece> = Vec::new();
    for run in core.sequence.stretches() {
        let forgotten = core.forgotten.has(run.first);
        let goes_on = |last: &&mut Piece| {
            last.first.plus(last.len) == run.first
                && last.deleted == run.deleted
                && last.len + run.len as u64 <= MAX_PIECE
                && core.is_right_of(run.first, Some(run.first.before()))
        };
        match pieces.last_mut().filter(goes_on) {
            Some(last) => last.len += run.len as u64,
            None => pieces.push(Piece {
                first: run.first,
                len: run.len as u64,
                deleted: run.deleted,
                follows: forgotten && core.forgotten.follows(run.first),
            }),
        }
    }
    pieces
}

/// Encodes the order of the characters that are [needed](Core::needed), and the operations in `spans`, the events
/// above the horizon.
pub(in crate::text) fn encode(
    core: &Core,
    pieces: &[Piece],
    spans: &[Span],
    replicas: &[ReplicaId],
) -> [Vec<u8>; 2] {
    let mut places = Writer::new();
    runs::encode(core, pieces, replicas, &mut places);
    tombstones::encode(core, pieces, &mut places);
    let mut ops = Writer::with_table(replicas.iter().copied());
    core.encode(&remembered(spans), &mut ops);
    [places.into_body(), ops.into_body()]
}

/// The spans that contain any event.
fn remembered(spans: &[Span]) -> Vec<Span> {
    spans.iter().copied().filter(|span| span.after < span.to).collect()
}

/// Reads what [`encode`] wrote. `spans` are the events that are not forgotten, with an empty span for each replica that
/// has none.
pub(in crate::text) fn decode(
    places: &[u8],
    ops: &[u8],
    visible: &str,
    spans: &[Span],
    replicas: &[ReplicaId],
) -> Result<Core, DecodeError> {
    let mut core = Core::default();
    let mut r = Reader::new(ops, replicas);
    let ops = op::decode(&remembered(spans), &mut r)?;
    r.end()?;
    let inserted = take_ops(&mut core, &ops);
    let mut r = Reader::new(places, &[]);
    let mut pieces = runs::decode(spans, &mut r)?;
    number_authors(&mut core, &mut pieces, spans);
    check(&core, &pieces, visible, inserted).map_err(|what| r.invalid(what))?;
    core.forgotten.expired = tombstones::decode(&core, &pieces, &mut r)?;
    core.rebuild(&pieces, visible);
    // Many may have deleted the same characters, which are looked up once.
    let gone: DotRanges = ops.iter().filter_map(|(_, op)| op.targets()).collect();
    let is_here = |span| core.has_all(span, &DotRanges::new());
    if !gone.iter_ranges().all(is_here) || !ops.iter().all(|(_, op)| core.accepts(op, &gone)) {
        return Err(r.invalid("a text edit refers to an unknown character"));
    }
    Ok(core)
}

/// The events of each operation in the second part of what [`encode`] wrote.
pub(in crate::text) fn events(
    ops: &[u8],
    spans: &[Span],
    replicas: &[ReplicaId],
) -> Result<Vec<Span>, DecodeError> {
    let ops = op::decode(&remembered(spans), &mut Reader::new(ops, replicas))?;
    Ok(ops.iter().map(|(at, op)| op.events(*at)).collect())
}

/// Converts the pieces from the file's numbers for replicas to those of the text, and sets the horizon. The text
/// lists only its own authors, as the document may have far more.
fn number_authors(core: &mut Core, pieces: &mut [Piece], spans: &[Span]) {
    for piece in pieces {
        piece.first.replica = core.replicas.intern(spans[piece.first.replica as usize].replica);
    }
    // With one garbage-collected replica, the text knows that the history of its document is incomplete.
    if let Some(span) = spans.iter().find(|span| span.after > 0) {
        core.replicas.intern(span.replica);
    }
    for (number, replica) in core.replicas.iter() {
        if let Ok(at) = spans.binary_search_by_key(&replica, |span| span.replica) {
            core.forgotten.set(number, spans[at].after);
        }
    }
}

/// Adds operations to the log; returns how many characters they inserted.
fn take_ops(core: &mut Core, ops: &[(Dot, Op<'_>)]) -> u64 {
    let mut inserted = 0;
    for (at, op) in ops {
        let at = core.id(*at);
        let (what, text) = match *op {
            Op::Insert { left, right, text, len } => {
                inserted += len;
                let [left, right] = [left, right].map(|dot| dot.map(|dot| core.id(dot)));
                (OpKind::Insert { left, right }, text)
            }
            Op::Delete { target, back, .. } => (OpKind::Delete { target: core.id(target), back }, ""),
        };
        core.log.push(at, op.len(), what, text);
    }
    inserted
}

/// Checks that the pieces fit the text and the log, which has `inserted` characters: all of those must be there.
fn check(core: &Core, pieces: &[Piece], visible: &str, inserted: u64) -> Result<(), &'static str> {
    let mut by_name: Vec<&Piece> = pieces.iter().collect();
    by_name.lean_sort_unstable_by_key(|piece| (piece.first.replica, piece.first.seq));
    let overlap =
        |a: &Piece, b: &Piece| a.first.replica == b.first.replica && a.first.seq + a.len > b.first.seq;
    if by_name.windows(2).any(|pair| matches!(pair, [a, b] if overlap(a, b))) {
        return Err("a character appears twice in the text");
    }
    let shown = pieces.iter().filter(|piece| !piece.deleted).map(|piece| piece.len).sum::<u64>();
    if shown != Extent::of(visible).chars() as u64 {
        return Err("the length of the text does not match its character ids");
    }
    let mut remembered = 0;
    for piece in pieces {
        let known = core.forgotten.to(piece.first.replica).saturating_sub(piece.first.seq - 1).min(piece.len);
        if !core.inserts(piece.first.plus(known), piece.len - known) {
            return Err("a character has no insertion in the operation log");
        }
        remembered += piece.len - known;
    }
    if remembered == inserted { Ok(()) } else { Err("inserted characters are missing from the text") }
}

impl Core {
    /// Whether the log inserts this many characters from a given one on.
    fn inserts(&self, first: Id, len: u64) -> bool {
        let mut id = first;
        while id.seq < first.seq + len {
            let Some(last) = self.log.inserted_until(id) else { return false };
            id.seq = last + 1;
        }
        true
    }
}
