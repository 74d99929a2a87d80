//! Drops tombstones, the deleted characters that a text keeps as anchors.
//!
//! It is not enough that every replica has a deletion: its author may still undo it, and use the tombstones
//! as neighbours. Dropping them takes two rounds:
//!
//! 1. A replica that has garbage-collected a deletion writes an event that *expires* its tombstones. A
//!    replica that has seen this event does not insert after them or anchor marks to them.
//! 2. When that event is garbage-collected too, all operations concurrent with it have arrived, and the
//!    expired tombstones are dropped.
//!
//! An insertion also refers to its right neighbour, which may be a tombstone. The first of each run of
//! expired tombstones is therefore kept until the character before it expires too. The neighbours of a new
//! insertion are then adjacent on all replicas, whatever each has dropped. Tombstones that a remaining
//! operation or a mark refers to are kept as well.

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::context::DotRanges;
use crdt_core::{Dot, Span, VersionVector};

use super::history::{self, Piece};
use crate::text::Text;
use crate::text::compact::Compact;
use crate::text::core::Core;
use crate::text::encoding::runs::{BitRunReader, BitRuns};
use crate::text::oplog::op::Op;
use crate::text::representation::Representation;
use crate::text::rope::view::Pieces;
use crate::text::sequence::Stretch;
use crate::text::sequence::chunk::Id;

impl Text {
    /// The tombstones that may now expire. Scans all runs and the remaining operations. Empty for a text that
    /// has not been edited or collected since it was loaded.
    pub(crate) fn expirable(&self) -> DotRanges {
        let expirable = |core: &Core| core.deleted_for_good().without(&core.forgotten.expired);
        match &self.0 {
            Representation::Materialized(materialized) => expirable(&materialized.core),
            Representation::Packed(packed) if packed.pieces().any(|piece| piece.deleted) => {
                expirable(&packed.to_core())
            }
            _ => DotRanges::new(),
        }
    }

    /// Whether a character is a tombstone that is still kept, although its expiry event has been
    /// garbage-collected.
    pub(crate) fn is_expired(&self, dot: Dot) -> bool {
        // A text with a layout has never been collected.
        let text = self.for_visible();
        match text.compact() {
            Some(Compact::Appended(_)) => false,
            Some(Compact::Packed(packed)) => packed.expired().collect::<DotRanges>().contains(dot),
            None => text.core().forgotten.expired.contains(dot),
        }
    }

    /// Whether there is any tombstone for which [`is_expired`](Self::is_expired) holds.
    pub(crate) fn has_expired(&self) -> bool {
        let text = self.decoded();
        match text.compact() {
            Some(Compact::Appended(_)) => false,
            Some(Compact::Packed(packed)) => packed.expired().next().is_some(),
            None => !text.core().forgotten.expired.is_empty(),
        }
    }

    /// Whether it has tombstones, and all of them have expired for good.
    pub(crate) fn is_settled(&self) -> bool {
        if !self.has_expired() {
            return false;
        }
        let text = self.decoded();
        let core = text.settled();
        let closed = core.deleted_for_good().meet(&core.forgotten.expired);
        let deleted = core.sequence.stretches().filter(|run| run.deleted);
        let tombstones: DotRanges = deleted.map(|run| core.span(run.first, run.len as u64)).collect();
        tombstones.without(&closed).is_empty()
    }

    /// What is left of a text whose characters have all expired below the horizon `cut`: the first tombstone.
    pub(crate) fn of_expired_tombstone(tombstone: Dot, cut: &VersionVector) -> Text {
        let mut text = Text::default();
        let (core, _) = text.edit();
        let replica = core.replicas.intern(tombstone.replica);
        core.forget(cut);
        let first = Id::new(replica, tombstone.seq);
        core.rebuild(&[Piece { first, len: 1, deleted: true, follows: true }], "");
        core.forgotten.expired = std::iter::once(tombstone).collect();
        text
    }

    /// The last character that the author of a dropped one inserted before it and that is still here: usually where
    /// the dropped one was. Costs the runs.
    pub(crate) fn typed_before(&self, dot: Dot) -> Option<Dot> {
        let core = self.core();
        let id = core.replicas.id(dot).filter(|id| core.forgotten.has(*id))?;
        let earlier =
            core.sequence.stretches().filter(|run| run.first.replica == id.replica && run.first < id);
        earlier.map(|run| run.first.plus(run.len as u64 - 1)).max().map(|last| core.dot(last))
    }
}

impl Core {
    pub(in crate::text) fn span(&self, first: Id, len: u64) -> Span {
        Span { replica: self.dot(first).replica, after: first.seq - 1, to: first.seq - 1 + len }
    }

    fn remembered(&self) -> impl Iterator<Item = Op<'_>> {
        let all = self.replicas.iter().map(|(_, replica)| Span { replica, after: 0, to: Dot::MAX_SEQ });
        all.flat_map(|span| self.ops(span)).map(|(_, op)| op)
    }

    /// The tombstones whose insertion and deletions have all been garbage-collected.
    fn deleted_for_good(&self) -> DotRanges {
        let forgotten = |run: Stretch| {
            let span = self.span(run.first, run.len as u64);
            Span { to: span.to.min(self.forgotten.to(run.first.replica)), ..span }
        };
        let deleted: DotRanges = self.sequence.stretches().filter(|run| run.deleted).map(forgotten).collect();
        deleted.without(&self.remembered().filter_map(|op| op.targets()).collect())
    }

    /// The characters that remembered insertions name as their neighbours.
    fn neighbours_in_log(&self) -> DotRanges {
        let neighbours = |op| if let Op::Insert { left, right, .. } = op { [left, right] } else { [None; 2] };
        self.remembered().flat_map(neighbours).flatten().collect()
    }

    /// Records which characters are among the `ended` dots, and drops what is no longer needed. Costs the text.
    pub(in crate::text) fn expire(&mut self, ended: &DotRanges, anchors: &DotRanges) {
        let runs = self.sequence.stretches().map(|run| self.span(run.first, run.len as u64));
        let expired: DotRanges = runs.flat_map(|run| ended.parts(run)).collect();
        self.forgotten.expired.extend(&expired);
        if self.forgotten.expired.is_empty() {
            return;
        }
        let (pieces, all) = (self.needed(anchors), self.sequence.stretches().map(|run| run.len as u64));
        if pieces.iter().map(|piece| piece.len).sum::<u64>() < all.sum() {
            let visible: String = self.sequence.pieces(0..self.sequence.total().chars()).collect();
            self.rebuild(&pieces, &visible);
            let here = pieces.iter().map(|piece| self.span(piece.first, piece.len));
            self.forgotten.expired = here.flat_map(|span| self.forgotten.expired.parts(span)).collect();
        }
    }

    /// The characters that must be kept, in order, because an edit may still refer to them. `anchors` are
    /// those to which marks are anchored.
    pub(in crate::text) fn needed(&self, anchors: &DotRanges) -> Vec<Piece> {
        let all = history::pieces(self);
        if self.forgotten.expired.is_empty() {
            return all;
        }
        // Nobody will insert behind these.
        let closed = self.deleted_for_good().meet(&self.forgotten.expired);
        let is_closed = |id: Id| closed.contains(self.dot(id));

        let mut kept: Vec<Dot> = Vec::new();
        let mut last: Option<Id> = None;
        for piece in &all {
            let span = self.span(piece.first, piece.len);
            let goes_on = |part: &Span| part.after == span.after && last.is_some_and(is_closed);
            let starts = closed.parts(span).filter(|part| !goes_on(part));
            kept.extend(starts.map(|part| Dot::new(part.replica, part.after + 1)));
            // When an insertion is forgotten, it is compared with the character before it.
            kept.extend(last.filter(|_| !self.forgotten.has(piece.first)).map(|last| self.dot(last)));
            last = Some(piece.first.plus(piece.len - 1));
        }
        let kept = kept.into_iter().collect::<DotRanges>().united(self.neighbours_in_log());
        self.pieces_without(&all, &closed.without(&kept).without(anchors))
    }

    fn pieces_without(&self, all: &[Piece], dropped: &DotRanges) -> Vec<Piece> {
        let (mut rest, mut is_behind_gap) = (Vec::new(), false);
        for piece in all {
            let span = self.span(piece.first, piece.len);
            let mut after = span.after;
            for gap in dropped.parts(span).chain([Span { after: span.to, ..span }]) {
                if gap.after > after {
                    let first = Id::new(piece.first.replica, after + 1);
                    let follows = piece.follows && !is_behind_gap;
                    rest.push(Piece { first, len: gap.after - after, follows, ..*piece });
                    is_behind_gap = false;
                }
                (after, is_behind_gap) = (gap.to, is_behind_gap || gap.to > gap.after);
            }
        }
        rest
    }
}

/// Writes which characters have expired, if any have. Usually these are the deleted ones, so it writes how many in a
/// row are as usual, and how many are not, in turn.
pub(in crate::text) fn encode(core: &Core, pieces: &[Piece], w: &mut Writer) {
    if core.forgotten.expired.is_empty() {
        return;
    }
    let mut bits = BitRuns::default();
    for piece in pieces {
        let span = core.span(piece.first, piece.len);
        let mut after = span.after;
        for part in core.forgotten.expired.parts(span) {
            bits.add(piece.deleted, part.after - after);
            bits.add(!piece.deleted, part.len());
            after = part.to;
        }
        bits.add(piece.deleted, span.to - after);
    }
    w.bytes(&bits.into_bytes());
}

/// Reads what [`encode`] wrote.
pub(in crate::text) fn decode(
    core: &Core,
    pieces: &[Piece],
    r: &mut Reader<'_>,
) -> Result<DotRanges, DecodeError> {
    if r.end().is_ok() {
        return Ok(DotRanges::new());
    }
    let mut bits = BitRunReader::new(r.bytes()?);
    r.end()?;
    let mut expired = Vec::new();
    for piece in pieces {
        let mut done = 0;
        while done < piece.len {
            let (is_unusual, len) = bits.take(piece.len - done)?;
            if is_unusual != piece.deleted {
                expired.push(core.span(piece.first.plus(done), len));
            }
            done += len;
        }
    }
    bits.end().map(|()| expired.into_iter().collect())
}
