//! [`Entry`]: an entry of the removal log, and the encoding of a block of them in a compact file.
//!
//! ```text
//! entry = flags u8  gap  removed: spans  [replaced: spans]
//! spans = count { flags u8  start  [length] }*
//! ```
//!
//! Events of the entry's own writer are given as distances. A writer who overwrites the same fields again and again
//! therefore repeats the same bytes, which compress to almost nothing. The events of others have a column of their own.

use crdt_core::codec::{DecodeError, Reader, Writer};
use crdt_core::context::DotRanges;
use crdt_core::dots::RemovalLog;
use crdt_core::{Dot, ReplicaId, Span};

use crate::compress::Compressed;
use crate::compress::columns::{Columns, WriterReader};
use crate::compress::file_block::FileBlock;

/// The entry or span has the next writer in the column of writers.
const NAMED: u8 = 1;
/// The entry lists the events whose entries it replaces.
const REPLACES: u8 = 2;
/// The span has the writer of the span before it. Without this flag and `NAMED`, it has that of its entry.
const FOLLOWS: u8 = 2;
/// The span has several events.
const LONG: u8 = 4;

#[derive(Clone, Debug)]
pub(super) struct Entry {
    by: Dot,
    removed: Vec<Span>,
    replaces: Option<Vec<Span>>,
}

impl Entry {
    pub(super) fn all_of(log: &RemovalLog) -> Vec<Entry> {
        let spans = |dots: &DotRanges| dots.iter_ranges().collect();
        let entry = |(by, removed, replaces): (_, _, Option<_>)| Entry {
            by,
            removed: spans(removed),
            replaces: replaces.map(spans),
        };
        log.listed().map(entry).collect()
    }

    pub(super) fn by(&self) -> Dot {
        self.by
    }

    /// The entry as [`RemovalLog::from_listed`] takes it.
    pub(super) fn listed(&self) -> (Dot, DotRanges, Option<DotRanges>) {
        let dots = |spans: &[Span]| spans.iter().copied().collect();
        (self.by, dots(&self.removed), self.replaces.as_deref().map(dots))
    }
}

/// Encodes sorted entries.
pub(super) fn encode(entries: &[Entry]) -> FileBlock {
    let mut encoder = Encoder::default();
    let mut previous: Option<Dot> = None;
    for Entry { by, removed, replaces } in entries {
        let own_previous = previous.replace(*by).filter(|previous| previous.replica == by.replica);
        let mut flags = if replaces.is_some() { REPLACES } else { 0 };
        if own_previous.is_none() {
            flags |= NAMED;
            encoder.writers.push(by.replica);
        }
        encoder.own.u8(flags);
        encoder.own.u64(by.seq - own_previous.map_or(0, |previous| previous.seq));
        encoder.spans(*by, removed);
        if let Some(replaces) = replaces {
            encoder.spans(*by, replaces);
        }
    }
    let Encoder { writers, own, foreign } = encoder;
    Columns::encode(&writers, &[Compressed::new(own.into_body()), Compressed::numbers(foreign.into_body())])
}

#[derive(Default)]
struct Encoder {
    writers: Vec<ReplicaId>,
    own: Writer,
    foreign: Writer,
}

impl Encoder {
    fn spans(&mut self, by: Dot, spans: &[Span]) {
        self.own.u64(spans.len() as u64);
        let mut previous: Option<&Span> = None;
        for span in spans {
            let long = if span.len() > 1 { LONG } else { 0 };
            if let Some(previous) = previous.filter(|previous| previous.replica == span.replica) {
                self.own.u8(FOLLOWS | long);
                self.own.u64(span.after.wrapping_sub(previous.to));
            } else if span.replica == by.replica {
                self.own.u8(long);
                self.own.u64(by.seq.wrapping_sub(span.after));
            } else {
                self.own.u8(NAMED | long);
                self.writers.push(span.replica);
                self.foreign.u64(span.after);
            }
            if long != 0 {
                self.own.u64(span.len());
            }
            previous = Some(span);
        }
    }
}

pub(super) fn decode(block: &FileBlock) -> Result<Vec<Entry>, DecodeError> {
    let columns = Columns::decode(block)?;
    let (writers, [own, foreign]) = columns.readers();
    let mut decoder = Decoder { writers, own, foreign };
    let mut entries = Vec::new();
    let mut previous = Dot { replica: ReplicaId::MIN, seq: 0 };
    while decoder.own.remaining() > 0 {
        let flags = decoder.own.u8()?;
        let mut by =
            if flags & NAMED != 0 { Dot { replica: decoder.writers.id()?, seq: 0 } } else { previous };
        by.seq = by.seq.saturating_add(decoder.own.u64()?);
        if by <= previous || by.seq == 0 {
            return Err(decoder.own.invalid("removals must be sorted"));
        }
        let removed = decoder.spans(by)?;
        let replaces = if flags & REPLACES != 0 { Some(decoder.spans(by)?) } else { None };
        entries.push(Entry { by, removed, replaces });
        previous = by;
    }
    decoder.foreign.end()?;
    Ok(entries)
}

struct Decoder<'a> {
    writers: WriterReader<'a>,
    own: Reader<'a>,
    foreign: Reader<'a>,
}

impl Decoder<'_> {
    fn spans(&mut self, by: Dot) -> Result<Vec<Span>, DecodeError> {
        let count = self.own.count(1)?;
        let mut spans: Vec<Span> = Vec::with_capacity(count);
        for _ in 0..count {
            let flags = self.own.u8()?;
            let (replica, after) = match (flags & !LONG, spans.last()) {
                (0, _) => (by.replica, by.seq.wrapping_sub(self.own.u64()?)),
                (NAMED, _) => (self.writers.id()?, self.foreign.u64()?),
                (FOLLOWS, Some(previous)) => (previous.replica, previous.to.wrapping_add(self.own.u64()?)),
                _ => return Err(self.own.invalid("unknown kind of removed span")),
            };
            let len = if flags & LONG != 0 { self.own.u64()? } else { 1 };
            spans.push(crdt_core::internal::span(&self.own, None, replica, after, len)?);
        }
        Ok(spans)
    }
}
