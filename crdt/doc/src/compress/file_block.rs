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
//!
//! In a compact file, the [table](super::writers) refers to the version of the file, and a block may list no events:
//!
//! ```text
//! block = bytes(table)  bytes(packed events  packed body  packed*)  2 × count + is_quick  block*
//! ```

use std::cell::OnceCell;
use std::sync::Arc;

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::internal::read_id;
use crdt_core::internal::sort::LeanSort;
use crdt_core::{Dot, ReplicaId, Span};

use crate::compress::Compressed;
use crate::compress::damage::Damage;
use crate::compress::writers::{AllWriters, Numbering, Writers};

/// Each level of a document can add a level of blocks, and a file adds a few of its own.
const MAX_DEPTH: usize = Reader::MAX_DEPTH + 4;

/// How a document is saved in blocks. A block has the first mode that could have written it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum SaveMode {
    /// Formats 10 and 11.
    Indexed,
    /// A compact file with equal bytes for equal documents.
    Canonical,
    /// A compact file that copies the pasts of texts, and appends to them.
    Quick,
}

impl SaveMode {
    pub(crate) fn is_compact(self) -> bool {
        self != SaveMode::Indexed
    }

    pub(crate) fn can_copy(self, block: &FileBlock) -> bool {
        block.is_compact() == self.is_compact() && block.0.mode <= self
    }
}

/// Encoded content, and the blocks to which it refers. A clone shares the bytes.
#[derive(Clone, Debug)]
pub(crate) struct FileBlock(Arc<Parts>);

#[derive(Debug)]
struct Parts {
    mode: SaveMode,
    is_row: bool,
    /// The table, if it is not the start of `own`.
    writers: Option<Writers>,
    own: Box<[u8]>,
    nested: Vec<FileBlock>,
}

impl FileBlock {
    pub(crate) fn encode(&self, w: &mut Writer) {
        w.bytes(&self.0.own);
        w.u64(self.0.nested.len() as u64);
        self.0.nested.iter().for_each(|nested| nested.encode(w));
    }

    /// Writes the block to a compact file.
    pub(crate) fn encode_compact(
        &self,
        numbering: &mut Numbering<'_>,
        damage: Option<&Damage>,
        w: &mut Writer,
    ) {
        let Parts { mode, writers, own, nested, .. } = &*self.0;
        let table = writers.as_ref().map_or(Ok(Vec::new()), |writers| numbering.encode(writers));
        if let (Err(error), Some(damage)) = (&table, damage) {
            damage.record(error.clone(), &|w| self.encode(w));
        }
        w.bytes(&table.unwrap_or_default());
        w.bytes(own);
        w.u64((nested.len() as u64) << 1 | u64::from(*mode == SaveMode::Quick));
        for block in nested {
            block.encode_compact(numbering, damage, w);
        }
    }

    /// Takes a block from `r`, without looking into it. A compact file passes its writers.
    pub(crate) fn decode(r: &mut Reader<'_>, all: Option<&AllWriters>) -> Result<FileBlock, DecodeError> {
        FileBlock::decode_at(0, r, all)
    }

    fn decode_at(
        depth: usize,
        r: &mut Reader<'_>,
        all: Option<&AllWriters>,
    ) -> Result<FileBlock, DecodeError> {
        if depth > MAX_DEPTH {
            return Err(r.limit("levels of nested blocks"));
        }
        let writers = all.map(|all| Writers::decode(r, all)).transpose()?;
        let own = r.bytes()?.into();
        let (mode, count) = match (all, r.u64()?) {
            (None, count) => (SaveMode::Indexed, count),
            (Some(_), head) if head & 1 == 0 => (SaveMode::Canonical, head >> 1),
            (Some(_), head) => (SaveMode::Quick, head >> 1),
        };
        let nested = (0..count).map(|_| FileBlock::decode_at(depth + 1, r, all)).collect::<Result<_, _>>()?;
        Ok(FileBlock(Arc::new(Parts { mode, is_row: false, writers, own, nested })))
    }

    pub(crate) fn is_compact(&self) -> bool {
        self.0.mode.is_compact()
    }

    /// Whether it was [taken](BlockReader::take_row) out of another block. It then does not list its events.
    pub(crate) fn is_row(&self) -> bool {
        self.0.is_row
    }

    pub(crate) fn nested(&self) -> &[FileBlock] {
        &self.0.nested
    }

    /// A copy with other nested blocks.
    pub(crate) fn with_nested(&self, nested: Vec<FileBlock>) -> FileBlock {
        self.with_parts(self.0.own.clone(), nested)
    }

    /// A copy in which `change` has replaced some of the sections after the body. Nothing is decompressed for that.
    pub(crate) fn with_sections(
        &self,
        change: impl FnOnce(&mut [Compressed]) -> Result<(), DecodeError>,
    ) -> Result<FileBlock, DecodeError> {
        let mut r = Reader::new(&self.0.own, &[]);
        self.table(&mut r)?;
        Compressed::skip(&mut r)?;
        Compressed::skip(&mut r)?;
        let mut own = Writer::with_capacity(self.0.own.len());
        own.raw(&self.0.own[..r.position()]);
        let mut sections = Vec::new();
        while r.remaining() > 0 {
            sections.push(Compressed::decode(&mut r)?);
        }
        change(&mut sections)?;
        sections.iter().for_each(|section| section.encode(&mut own));
        Ok(self.with_parts(own.into_body().into(), self.0.nested.clone()))
    }

    fn with_parts(&self, own: Box<[u8]>, nested: Vec<FileBlock>) -> FileBlock {
        let Parts { mode, is_row, ref writers, .. } = *self.0;
        FileBlock(Arc::new(Parts { mode, is_row, writers: writers.clone(), own, nested }))
    }

    /// Its stored size, without the nested blocks.
    pub(crate) fn own_len(&self) -> usize {
        self.0.own.len()
    }

    /// `own` is at its start, and is then at the list of events.
    fn table(&self, own: &mut Reader<'_>) -> Result<Vec<ReplicaId>, DecodeError> {
        self.0.writers.as_ref().map_or_else(|| read_table(own), Writers::ids)
    }

    /// Decompresses the body, and calls `read`, which must consume all of the block.
    pub(crate) fn read<T>(
        &self,
        read: impl FnOnce(&mut BlockReader<'_>) -> Result<T, DecodeError>,
    ) -> Result<T, DecodeError> {
        let mut rest = Reader::new(&self.0.own, &[]);
        let table = self.table(&mut rest)?;
        Compressed::skip(&mut rest)?;
        let body = Compressed::read(&mut rest)?;
        let body = Reader::new(&body, &table).in_compact();
        let mut reader =
            BlockReader { rest, table: &table, nested: self.0.nested.iter(), ..BlockReader::of(body) };
        let value = read(&mut reader)?;
        if reader.nested.len() > 0 {
            return Err(reader.body.invalid("nothing refers to a nested block"));
        }
        reader.body.end().and(reader.rest.end()).map(|()| value)
    }

    /// The decompressed size of this block and those nested in it.
    pub(crate) fn unpacked_len(&self) -> Result<usize, DecodeError> {
        let mut r = Reader::new(&self.0.own, &[]);
        self.table(&mut r)?;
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
        let table = self.table(&mut rest)?;
        let events = Compressed::read(&mut rest)?;
        if events.is_empty() && self.is_compact() {
            return Ok(());
        }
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
    table: &'a [ReplicaId],
    /// The copy of the table that its rows share.
    shared_table: OnceCell<Arc<[ReplicaId]>>,
    nested: std::slice::Iter<'a, FileBlock>,
}

impl<'a> BlockReader<'a> {
    /// Reads a body that is not in a block.
    pub(crate) fn of(body: Reader<'a>) -> Self {
        BlockReader {
            body,
            rest: Reader::new(&[], &[]),
            table: &[],
            shared_table: OnceCell::new(),
            nested: [].iter(),
        }
    }

    pub(crate) fn table(&self) -> &'a [ReplicaId] {
        self.table
    }

    /// Makes a block of the next bytes of the body and the next nested blocks.
    pub(crate) fn take_row(&mut self, bytes: usize, nested: usize) -> Result<FileBlock, DecodeError> {
        let body = self.body.raw(bytes)?;
        // The list of events is empty, and the body is not compressed.
        let mut own = Writer::with_capacity(bytes + 12);
        Compressed::default().encode(&mut own);
        own.u64(bytes as u64);
        own.bytes(body);
        let table = Arc::clone(self.shared_table.get_or_init(|| self.table.into()));
        Ok(FileBlock(Arc::new(Parts {
            mode: SaveMode::Canonical,
            is_row: true,
            writers: Some(Writers::Ids(table)),
            own: own.into_body().into(),
            nested: (0..nested).map(|_| self.nested()).collect::<Result<_, _>>()?,
        })))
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
    mode: SaveMode,
    is_canonical: bool,
    events: Vec<Span>,
    nested: Vec<FileBlock>,
}

impl BlockWriter {
    pub(crate) fn new() -> Self {
        BlockWriter::after(Writer::new().in_compact())
    }

    /// Continues a body.
    pub(crate) fn after(body: Writer) -> Self {
        BlockWriter {
            body,
            rest: Writer::new(),
            mode: SaveMode::Indexed,
            is_canonical: true,
            events: Vec::new(),
            nested: Vec::new(),
        }
    }

    pub(crate) fn in_mode(self, mode: SaveMode) -> Self {
        BlockWriter { mode, ..self }
    }

    pub(crate) fn mode(&self) -> SaveMode {
        self.mode
    }

    /// Records that an equal document could have other bytes here.
    pub(crate) fn note_not_canonical(&mut self) {
        self.is_canonical = false;
    }

    pub(crate) fn nested_len(&self) -> usize {
        self.nested.len()
    }

    /// Records that the block holds the effects of these events. The block lists them only if its body names their
    /// replica. A text with a damaged history is saved without that history, so its replicas can be missing.
    #[inline]
    pub(crate) fn note(&mut self, events: Span) {
        self.events.push(events);
    }

    /// The last `count` blocks that were nested.
    pub(crate) fn last_nested(&mut self, count: usize) -> &mut [FileBlock] {
        let first = self.nested.len() - count;
        &mut self.nested[first..]
    }

    pub(crate) fn nest(&mut self, block: FileBlock) {
        self.is_canonical &= block.0.mode != SaveMode::Quick;
        self.nested.push(block);
    }

    pub(crate) fn finish(self) -> FileBlock {
        let BlockWriter { body, rest, mode, is_canonical, events, nested } = self;
        let (body, table) = body.into_parts();
        let mut w = Writer::new();
        if !mode.is_compact() {
            w.u64(table.len() as u64);
            table.iter().for_each(|id| w.raw(id.as_bytes()));
        }
        let events =
            if events.is_empty() && mode.is_compact() { Vec::new() } else { encode_events(events, &table) };
        Compressed::numbers(events).encode(&mut w);
        Compressed::new(body).encode(&mut w);
        w.raw(&rest.into_body());
        let mode = if is_canonical { mode.min(SaveMode::Canonical) } else { mode };
        let writers = mode.is_compact().then(|| Writers::Ids(table.into()));
        FileBlock(Arc::new(Parts { mode, is_row: false, writers, own: w.into_body().into(), nested }))
    }
}

fn encode_events(mut events: Vec<Span>, table: &[ReplicaId]) -> Vec<u8> {
    events.lean_sort_unstable_by_key(|span| span.after);
    // Ordering replicas is slow, and most blocks have one.
    if events.windows(2).any(|pair| pair[0].replica != pair[1].replica) {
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
    fn a_block_lists_no_events_of_a_replica_that_it_does_not_name() {
        let [named, other] = [1, 2].map(ReplicaId::from_u128);
        let span = |replica, after, to| Span { replica, after, to };
        let mut out = BlockWriter::new();
        out.body.replica(named);
        out.body.raw(&[0; 9]);
        for events in [span(named, 0, 4), span(other, 1, 2), span(named, 5, 6), span(named, 7, 8)] {
            out.note(events);
        }
        let mut found = Vec::new();
        out.finish().for_each_span(true, None, &mut |span| found.push(span));
        assert_eq!(found, [span(named, 0, 4), span(named, 5, 6), span(named, 7, 8)]);
    }

    #[test]
    fn a_block_cannot_claim_more_values_than_it_has_bytes() {
        let huge = [Span { replica: ReplicaId::from_u128(1), after: 0, to: 1 << 60 }];
        assert_eq!((listed(&huge, 9, true), listed(&huge, 9, false)), (vec![], huge.to_vec()));
    }
}
