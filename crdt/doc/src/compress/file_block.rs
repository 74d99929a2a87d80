//! [`FileBlock`]: the unit in which an indexed file is compressed, decoded and copied.
//!
//! ```text
//! block  = bytes(own)  count block*
//! own    = count id*  packed events  packed body  packed*
//! events = for each id: count { gap, length - 1, repeats }*
//! ```
//!
//! A block has its own replica table, so its bytes stay valid whatever happens to the rest of the document. It lists
//! the events whose effects it holds, so a delta finds the blocks that it needs without decoding the others.

use std::sync::Arc;

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::internal::read_id;
use crdt_core::internal::sort::LeanSort;
use crdt_core::{Dot, ReplicaId, Span};

use crate::compress::Compressed;
use crate::compress::damage::Damage;

/// Each level of a document can add a level of blocks, and a file adds a few of its own.
const MAX_DEPTH: usize = Reader::MAX_DEPTH + 4;

/// Encoded content, and the blocks to which it refers. A clone shares the bytes.
#[derive(Clone, Debug)]
pub(crate) struct FileBlock(Arc<Parts>);

#[derive(Debug)]
struct Parts {
    own: Box<[u8]>,
    nested: Vec<FileBlock>,
}

impl FileBlock {
    pub(crate) fn encode(&self, w: &mut Writer) {
        w.bytes(&self.0.own);
        w.u64(self.0.nested.len() as u64);
        self.0.nested.iter().for_each(|nested| nested.encode(w));
    }

    /// Takes a block from `r`, without looking into it.
    pub(crate) fn decode(r: &mut Reader<'_>) -> Result<FileBlock, DecodeError> {
        FileBlock::decode_at(0, r)
    }

    fn decode_at(depth: usize, r: &mut Reader<'_>) -> Result<FileBlock, DecodeError> {
        if depth > MAX_DEPTH {
            return Err(r.limit("levels of nested blocks"));
        }
        let own = r.bytes()?.into();
        let nested =
            (0..r.count(2)?).map(|_| FileBlock::decode_at(depth + 1, r)).collect::<Result<_, _>>()?;
        Ok(FileBlock(Arc::new(Parts { own, nested })))
    }

    /// Decompresses the body, and calls `read`, which must consume all of the block.
    pub(crate) fn read<T>(
        &self,
        read: impl FnOnce(&mut BlockReader<'_>) -> Result<T, DecodeError>,
    ) -> Result<T, DecodeError> {
        let mut rest = Reader::new(&self.0.own, &[]);
        let table = read_table(&mut rest)?;
        Compressed::skip(&mut rest)?;
        let body = Compressed::read(&mut rest)?;
        let body = Reader::new(&body, &table).in_compact();
        let mut reader = BlockReader { body, rest, nested: self.0.nested.iter() };
        let value = read(&mut reader)?;
        if reader.nested.len() > 0 {
            return Err(reader.body.invalid("nothing refers to a nested block"));
        }
        reader.body.end().and(reader.rest.end()).map(|()| value)
    }

    /// The decompressed size of this block and those nested in it.
    pub(crate) fn unpacked_len(&self) -> Result<usize, DecodeError> {
        let mut r = Reader::new(&self.0.own, &[]);
        read_table(&mut r)?;
        let own = Compressed::unpacked_len(&mut r)?;
        self.0.nested.iter().try_fold(own, |len, nested| Ok(len.saturating_add(nested.unpacked_len()?)))
    }

    /// Calls `f` with the runs of events in this block and those nested in it. Each run has at least one byte of
    /// content, and with `one_byte_each` each event has. A list that claims more is malformed.
    pub(crate) fn for_each_span(
        &self,
        one_byte_each: bool,
        damage: Option<&Damage>,
        f: &mut dyn FnMut(Span),
    ) {
        if let (Err(error), Some(damage)) = (self.own_spans(one_byte_each, f), damage) {
            damage.record(error, &|w| self.encode(w));
        }
        self.0.nested.iter().for_each(|nested| nested.for_each_span(one_byte_each, damage, f));
    }

    fn own_spans(&self, one_byte_each: bool, f: &mut dyn FnMut(Span)) -> Result<(), DecodeError> {
        let mut rest = Reader::new(&self.0.own, &[]);
        let table = read_table(&mut rest)?;
        let events = Compressed::read(&mut rest)?;
        let (mut r, mut room) = (Reader::new(&events, &[]), Compressed::unpacked_len(&mut rest)? as u64);
        for replica in table {
            let mut end = 0_u64;
            for _ in 0..r.count(3)? {
                let (gap, len) = (r.u64()?, r.u64()?.saturating_add(1));
                for _ in 0..=r.u64()? {
                    let after = end.saturating_add(gap);
                    end = after.saturating_add(len);
                    let left = room.checked_sub(if one_byte_each { len } else { 1 });
                    room =
                        left.filter(|_| end <= Dot::MAX_SEQ).ok_or_else(|| r.limit("events of a block"))?;
                    f(Span { replica, after, to: end });
                }
            }
        }
        Ok(())
    }
}

fn read_table(r: &mut Reader<'_>) -> Result<Vec<ReplicaId>, DecodeError> {
    (0..r.count(16)?).map(|_| read_id(r)).collect()
}

/// Reads the parts of a [`FileBlock`].
#[derive(Debug)]
pub(crate) struct BlockReader<'a> {
    pub(crate) body: Reader<'a>,
    /// The compressed sections after the body.
    pub(crate) rest: Reader<'a>,
    nested: std::slice::Iter<'a, FileBlock>,
}

impl<'a> BlockReader<'a> {
    /// Reads a body that is not in a block.
    pub(crate) fn of(body: Reader<'a>) -> Self {
        BlockReader { body, rest: Reader::new(&[], &[]), nested: [].iter() }
    }

    /// The next nested block.
    pub(crate) fn nested(&mut self) -> Result<FileBlock, DecodeError> {
        self.nested.next().cloned().ok_or_else(|| self.body.invalid("a nested block is missing"))
    }
}

/// Builds a [`FileBlock`].
#[derive(Debug)]
pub(crate) struct BlockWriter {
    pub(crate) body: Writer,
    /// The compressed sections after the body.
    pub(crate) rest: Writer,
    events: Vec<Span>,
    nested: Vec<FileBlock>,
}

impl BlockWriter {
    pub(crate) fn new() -> Self {
        BlockWriter::after(Writer::new().in_compact())
    }

    /// Continues a body.
    pub(crate) fn after(body: Writer) -> Self {
        BlockWriter { body, rest: Writer::new(), events: Vec::new(), nested: Vec::new() }
    }

    /// Records that the block holds the effects of these events. The body must name their replica.
    #[inline]
    pub(crate) fn note(&mut self, events: Span) {
        self.events.push(events);
    }

    pub(crate) fn nest(&mut self, block: FileBlock) {
        self.nested.push(block);
    }

    pub(crate) fn finish(self) -> FileBlock {
        let BlockWriter { body, rest, events, nested } = self;
        let (body, table) = body.into_parts();
        let mut w = Writer::new();
        w.u64(table.len() as u64);
        table.iter().for_each(|id| w.raw(id.as_bytes()));
        Compressed::numbers(encode_events(events, &table)).encode(&mut w);
        Compressed::new(body).encode(&mut w);
        w.raw(&rest.into_body());
        FileBlock(Arc::new(Parts { own: w.into_body().into(), nested }))
    }
}

fn encode_events(mut events: Vec<Span>, table: &[ReplicaId]) -> Vec<u8> {
    // Comparing replicas is slow, and most blocks have one.
    events.lean_sort_unstable_by_key(|span| span.after);
    if table.len() > 1 {
        events.lean_sort_by_key(|span| span.replica);
    }
    events.dedup_by(|next, last| {
        let touches = next.after <= last.to && next.replica == last.replica;
        if touches {
            last.to = last.to.max(next.to);
        }
        touches
    });
    let mut w = Writer::new();
    for replica in table {
        let own = &events[events.partition_point(|span| span.replica < *replica)..];
        let own = &own[..own.partition_point(|span| span.replica == *replica)];
        // Each step is a gap, a length, and how often the two repeat.
        let mut steps: Vec<(u64, u64, u64)> = Vec::new();
        let mut end = 0;
        for span in own {
            let (gap, len) = (span.after - end, span.len());
            match steps.last_mut() {
                Some((last_gap, last_len, repeats)) if (*last_gap, *last_len) == (gap, len) => *repeats += 1,
                _ => steps.push((gap, len, 0)),
            }
            end = span.to;
        }
        w.u64(steps.len() as u64);
        for (gap, len, repeats) in steps {
            w.u64(gap);
            w.u64(len - 1);
            w.u64(repeats);
        }
    }
    w.into_body()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(events: &[Span], content: usize, one_byte_each: bool) -> Vec<Span> {
        let mut out = BlockWriter::new();
        for span in events {
            out.body.replica(span.replica);
            out.note(*span);
        }
        out.body.raw(&vec![0; content]);
        let mut found = Vec::new();
        out.finish().for_each_span(one_byte_each, None, &mut |span| found.push(span));
        found
    }

    #[test]
    fn a_block_lists_its_events_as_joined_runs() {
        let [a, b] = [1, 2].map(ReplicaId::from_u128);
        let span = |replica, after, to| Span { replica, after, to };
        let events = [span(b, 4, 5), span(a, 2, 3), span(b, 2, 3), span(a, 0, 2), span(b, 6, 7)];
        assert_eq!(listed(&events, 9, true), [span(b, 2, 3), span(b, 4, 5), span(b, 6, 7), span(a, 0, 3)]);
    }

    #[test]
    fn a_block_cannot_claim_more_values_than_it_has_bytes() {
        let huge = [Span { replica: ReplicaId::from_u128(1), after: 0, to: 1 << 60 }];
        assert_eq!((listed(&huge, 9, true), listed(&huge, 9, false)), (vec![], huge.to_vec()));
    }
}
