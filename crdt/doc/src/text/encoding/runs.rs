//! Encodes the order of a text's characters without their operations, for shallow files.
//!
//! Runs of characters are written in the order of their ids. An author usually continues near the previous
//! edit, so the position of a run is given as its distance from the end of the previous run, which is shorter
//! than the ids of its neighbours. The decoder inserts the runs in the same order, splitting earlier ones as
//! needed. Which characters are deleted is stored separately, in text order.

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::{ReplicaId, Span};

use crdt_core::internal::sort::LeanSort;

use crate::text::core::Core;
use crate::text::gc::history::{MAX_PIECE, Piece};
use crate::text::rope::btree::BTree;
use crate::text::rope::metrics::{Extent, Unit};
use crate::text::sequence::chunk::Id;

/// A run of characters as it was inserted, before others were inserted into it.
#[derive(Clone, Copy, Debug)]
struct Run {
    first: Id,
    len: u64,
    /// [`Piece::follows`] of the first character.
    follows: bool,
}

/// Characters in order, while more are inserted between them.
struct Placed {
    /// By number; their order is the tree's.
    chunks: Vec<Vec<Part>>,
    tree: BTree,
}

/// A run, or a part of one.
#[derive(Clone, Copy, Debug)]
struct Part {
    run: Run,
    /// It does not start with the first character of the run.
    is_rest: bool,
}

/// The maximum number of parts in a chunk.
const MOST: usize = 64;

impl Placed {
    fn new() -> Self {
        Placed { chunks: vec![Vec::new()], tree: BTree::default() }
    }

    fn len(&self) -> usize {
        self.tree.total().chars()
    }

    /// Inserts a run behind this many characters.
    fn insert(&mut self, at: usize, run: Run) {
        let (chunk, before) = self.tree.find(Unit::Chars, at);
        let parts = &mut self.chunks[chunk];
        let (mut slot, mut left) = (0, (at - before) as u64);
        while let Some(part) = parts.get(slot).filter(|part| part.run.len <= left) {
            left -= part.run.len;
            slot += 1;
        }
        if let Some(part) = parts.get_mut(slot).filter(|_| left > 0) {
            let rest = Run { first: part.run.first.plus(left), len: part.run.len - left, follows: false };
            part.run.len = left;
            slot += 1;
            parts.insert(slot, Part { run: rest, is_rest: true });
        }
        parts.insert(slot, Part { run, is_rest: false });
        self.tree.add(chunk, Extent::of_chars(run.len as usize));
        if parts.len() > MOST {
            let rest = parts.split_off(MOST / 2);
            let moved = rest.iter().map(|part| part.run.len as usize).sum();
            self.chunks.push(rest);
            self.tree.split(chunk, Extent::of_chars(moved));
        }
    }

    fn parts(&self) -> impl Iterator<Item = Part> + '_ {
        self.tree.from(Some(0)).flat_map(|chunk| self.chunks[chunk].iter().copied())
    }
}

/// Whether the first character of a part that was split off is assumed to follow its predecessor: it does if that is
/// the one numbered before it, among the forgotten ones. `last` is the preceding forgotten character.
fn rest_follows(first: Id, is_forgotten: bool, last: Option<Id>) -> bool {
    is_forgotten && last == Some(first.before())
}

/// Writes pieces, which are in the order of the text. `O(n log n)` for `n` pieces.
pub(in crate::text) fn encode(core: &Core, pieces: &[Piece], replicas: &[ReplicaId], w: &mut Writer) {
    let number = |piece: &Piece| replicas.binary_search(&core.dot(piece.first).replica).unwrap_or_default();
    // For each piece, whether it could be the rest of a run that ends before it.
    let (mut last, mut last_forgotten): (Option<Id>, Option<Id>) = (None, None);
    let mut can_be_rest = Vec::with_capacity(pieces.len());
    for piece in pieces {
        let (first, before) = (piece.first, Some(piece.first.before()));
        can_be_rest.push(match last == before {
            true if core.forgotten.has(first) => piece.follows,
            true => core.is_right_of(first, before),
            false => piece.follows == rest_follows(first, core.forgotten.has(first), last_forgotten),
        });
        let end = first.plus(piece.len - 1);
        last = Some(end);
        if core.forgotten.has(first) {
            last_forgotten = Some(Id::new(end.replica, end.seq.min(core.forgotten.to(end.replica))));
        }
    }
    let mut by_number: Vec<(usize, u64, usize)> =
        pieces.iter().zip(0..).map(|(piece, n)| (number(piece), piece.first.seq, n)).collect();
    by_number.lean_sort_unstable();

    let [mut counts, mut heads, mut lens, mut ways] = [(); 4].map(|()| Writer::new());
    let mut there = FenwickTree::new(pieces.len());
    let mut here = 0;
    let mut rest = by_number.into_iter().peekable();
    for replica in 0..replicas.len() {
        let (mut count, mut end) = (0_u64, 1);
        while let Some((_, _, n)) = rest.next_if(|next| next.0 == replica) {
            let first = pieces[n];
            let at = there.before(n);
            there.add(n, first.len);
            let mut len = first.len;
            // The pieces that continue where this one ends, before others were inserted in between.
            let goes_on = |there: &FenwickTree, len: u64, more: usize| {
                pieces[more].first == first.first.plus(len)
                    && can_be_rest[more]
                    && len + pieces[more].len <= MAX_PIECE
                    && there.before(more) == at + len
            };
            while let Some((_, _, more)) = rest.next_if(|next| goes_on(&there, len, next.2)) {
                there.add(more, pieces[more].len);
                len += pieces[more].len;
            }
            heads.u64((first.first.seq - end) << 1 | u64::from(first.follows));
            lens.u64(len - 1);
            ways.i64(at as i64 - here as i64);
            (count, end, here) = (count + 1, first.first.seq + len, at + len);
        }
        counts.u64(count);
    }
    [counts, heads, lens, ways].into_iter().for_each(|column| w.bytes(&column.into_body()));
    let mut shown = BitRuns::default();
    pieces.iter().for_each(|piece| shown.add(piece.deleted, piece.len));
    w.bytes(&shown.into_bytes());
}

/// Reads what [`encode`] wrote: the pieces in the order of the text. `spans` are the events that are not forgotten.
pub(in crate::text) fn decode(spans: &[Span], r: &mut Reader<'_>) -> Result<Vec<Piece>, DecodeError> {
    let columns = [r.bytes()?, r.bytes()?, r.bytes()?, r.bytes()?];
    let [mut counts, mut heads, mut lens, mut ways] = columns.map(|column| Reader::new(column, &[]));
    let mut shown = BitRunReader::new(r.bytes()?);
    let mut placed = Placed::new();
    let mut here = 0_usize;
    for (replica, span) in (0..).zip(spans) {
        let mut end = 1_u64;
        for _ in 0..counts.u64()? {
            let head = heads.u64()?;
            let len = lens.u64()?.checked_add(1).filter(|len| *len <= MAX_PIECE);
            let len = len.ok_or_else(|| lens.limit("length of a run of characters"))?;
            let first = end.saturating_add(head >> 1);
            end = first.saturating_add(len);
            if end > span.to + 1 {
                return Err(lens.invalid("a character's id is beyond the document's version"));
            }
            let follows = head & 1 == 1;
            if follows && first > span.after {
                return Err(
                    heads.invalid("a neighbour flag is set on a character that was not garbage-collected")
                );
            }
            let way = isize::try_from(ways.i64()?).ok();
            let at = way.and_then(|way| here.checked_add_signed(way)).filter(|at| *at <= placed.len());
            let at = at.ok_or_else(|| ways.invalid("text position out of range"))?;
            let after = usize::try_from(len).ok().and_then(|len| placed.len().checked_add(len));
            after.ok_or_else(|| lens.limit("length of a text"))?;
            placed.insert(at, Run { first: Id::new(replica, first), len, follows });
            here = at + len as usize;
        }
    }
    let mut pieces = Vec::new();
    let mut last_forgotten = None;
    for part in placed.parts() {
        let forgotten = spans.get(part.run.first.replica as usize).map_or(0, |span| span.after);
        let (mut first, end) = (part.run.first, part.run.first.seq + part.run.len);
        while first.seq < end {
            let (deleted, len) = shown.take(end - first.seq)?;
            let is_rest = part.is_rest || first != part.run.first;
            let follows = match is_rest {
                true => rest_follows(first, first.seq <= forgotten, last_forgotten),
                false => part.run.follows,
            };
            pieces.push(Piece { first, len, deleted, follows });
            if first.seq <= forgotten {
                last_forgotten = Some(Id::new(first.replica, (first.seq + len - 1).min(forgotten)));
            }
            first = first.plus(len);
        }
    }
    [counts, heads, lens, ways].iter().try_for_each(Reader::end)?;
    shown.end().map(|()| pieces)
}

/// A run-length encoded sequence of bits: the lengths of alternating runs, starting with zeros.
#[derive(Debug, Default)]
pub(in crate::text) struct BitRuns(Vec<u64>);

impl BitRuns {
    pub(in crate::text) fn add(&mut self, bit: bool, len: u64) {
        let last_bit = self.0.len().is_multiple_of(2);
        match self.0.last_mut() {
            _ if len == 0 => {}
            Some(last) if last_bit == bit => *last += len,
            None if bit => self.0.extend([0, len]),
            _ => self.0.push(len),
        }
    }

    pub(in crate::text) fn into_bytes(self) -> Vec<u8> {
        let mut w = Writer::new();
        self.0.into_iter().for_each(|len| w.u64(len));
        w.into_body()
    }
}

/// Reads [`BitRuns`].
pub(in crate::text) struct BitRunReader<'a> {
    r: Reader<'a>,
    bit: bool,
    left: u64,
}

impl<'a> BitRunReader<'a> {
    pub(in crate::text) fn new(bytes: &'a [u8]) -> Self {
        BitRunReader { r: Reader::new(bytes, &[]), bit: true, left: 0 }
    }

    /// The next bit, and for how many characters it holds, up to `most`.
    pub(in crate::text) fn take(&mut self, most: u64) -> Result<(bool, u64), DecodeError> {
        while self.left == 0 {
            (self.bit, self.left) = (!self.bit, self.r.u64()?);
        }
        let len = self.left.min(most);
        self.left -= len;
        Ok((self.bit, len))
    }

    pub(in crate::text) fn end(self) -> Result<(), DecodeError> {
        if self.left > 0 {
            Err(self.r.invalid("the run lengths exceed the length of the text"))
        } else {
            self.r.end()
        }
    }
}

/// Prefix sums that can be updated. Source: P. Fenwick, "A new data structure for cumulative frequency tables", 1994.
pub(in crate::text) struct FenwickTree(Vec<u64>);

impl FenwickTree {
    pub(in crate::text) fn new(places: usize) -> Self {
        FenwickTree(vec![0; places + 1])
    }

    /// Adds to a place; to subtract, add the complement.
    pub(in crate::text) fn add(&mut self, place: usize, n: u64) {
        let mut at = place + 1;
        while let Some(sum) = self.0.get_mut(at) {
            *sum = sum.wrapping_add(n);
            at += at.isolate_lowest_one();
        }
    }

    pub(in crate::text) fn before(&self, place: usize) -> u64 {
        let (mut at, mut sum) = (place, 0);
        while at > 0 {
            sum += self.0.get(at).copied().unwrap_or_default();
            at -= at.isolate_lowest_one();
        }
        sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Doc;
    use crate::text::gc::history;
    use crdt_core::Replicated;
    use proptest::prelude::*;

    proptest! {
        /// Three replicas type, delete and merge, and forget what all of them have: all pieces are read back
        /// unchanged.
        #[test]
        fn encoded_runs_round_trip(
            steps in prop::collection::vec((0usize..3, any::<prop::sample::Index>(), 0usize..8, 0u8..8), 1..60),
            late in prop::collection::vec((0usize..3, any::<prop::sample::Index>(), 0usize..8, 0u8..8), 0..12),
        ) {
            let mut docs = [1, 2, 3].map(|n| Doc::new(ReplicaId::from_u128(n)));
            let write = |docs: &mut [Doc; 3], steps: Vec<(usize, prop::sample::Index, usize, u8)>| {
                for (who, at, len, what) in steps {
                    let doc = &mut docs[who];
                    let chars = doc.text("t").map_or(0, |text| text.len());
                    let at = at.index(chars + 1);
                    match what {
                        0 | 1 => doc.transact(0, |tx| tx.text("t").delete(at..at + len)),
                        2 => doc.transact(0, |tx| tx.put("x", 1)),
                        3 => {
                            let delta = docs[(who + 1) % 3].delta_since(docs[who].version());
                            docs[who].apply(&delta).unwrap();
                        }
                        4 => (0..len).for_each(|_| doc.transact(0, |tx| tx.text("t").insert(at, "b"))),
                        _ => doc.transact(0, |tx| tx.text("t").insert(at, &"ö!".repeat(len))),
                    }
                }
            };
            let meet = |docs: &mut [Doc; 3]| {
                for (a, b) in [(0, 1), (1, 2), (2, 0), (0, 1)] {
                    let delta = docs[a].delta_since(docs[b].version());
                    docs[b].apply(&delta).unwrap();
                }
            };
            write(&mut docs, steps);
            meet(&mut docs);
            let cut = docs[0].version().clone();
            docs.iter_mut().for_each(|doc| doc.collect_garbage(&cut));
            write(&mut docs, late);
            meet(&mut docs);
            for doc in &docs {
                let Some(text) = doc.text("t") else { continue };
                let core = text.settled();
                let pieces = history::pieces(&core);
                let spans: Vec<Span> = doc
                    .version()
                    .iter()
                    .map(|(replica, to)| Span { replica, after: cut.get(replica), to })
                    .collect();
                let replicas: Vec<ReplicaId> = spans.iter().map(|span| span.replica).collect();
                let mut w = Writer::new();
                encode(&core, &pieces, &replicas, &mut w);
                let read = decode(&spans, &mut Reader::new(&w.into_body(), &[])).unwrap();
                let names = |pieces: &[Piece], dot: &dyn Fn(Id) -> crdt_core::Dot| -> Vec<_> {
                    pieces.iter().map(|piece| (dot(piece.first), piece.len, piece.deleted, piece.follows)).collect()
                };
                let dot = |id: Id| crdt_core::Dot::new(replicas[id.replica as usize], id.seq);
                prop_assert_eq!(names(&read, &dot), names(&pieces, &|id| core.dot(id)));
            }
        }
    }
}
