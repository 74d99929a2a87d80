//! A strict look at automerge's bytes before automerge gets them.
//!
//! Its parsers trust counts that they read. Here every count is bounded by the bytes that remain or by a
//! named limit, and what is compressed is inflated through a capped reader first. What passes may still be
//! nonsense; it is no longer a bomb. The format is that of automerge's binary document format specification.

use std::borrow::Cow;

use miniz_oxide::inflate::{TINFLStatus, decompress_to_vec_with_limit};

use crate::codec::{DecodeError, Reader};

const MAGIC: [u8; 4] = [0x85, 0x6f, 0x4a, 0x83];
const DOCUMENT: u8 = 0;
const CHANGE: u8 = 1;
const COMPRESSED: u8 = 2;

/// Rows may number this many times the bytes of the chunk that has them, and [`FREE_ROWS`] besides: deleting a
/// long text takes few bytes for each thousand rows.
pub(super) const ROWS_PER_BYTE: u64 = 64;
/// Rows that a chunk may have, however short. So many are read; more is asked of those that are [taken](crate::automerge::AutomergeDoc::admit).
const FREE_ROWS: u64 = 1 << 22;
/// What is compressed in a file may grow to this many times the size of that, all together, and [`FREE_BYTES`] besides: of many
/// equal bytes hardly any are left.
const INFLATE_RATIO: u64 = 200;
const FREE_BYTES: u64 = 16 << 20;
/// The most that one compressed part may grow to, in bytes.
const MAX_INFLATED: u64 = 64 << 20;
/// What is compressed in a message may grow to this many times the size of that, all together, or to [`MAX_INFLATED`]: all of it is
/// in memory at once.
const MESSAGE_RATIO: u64 = 8;
/// The longest actor id, in bytes.
const MAX_ACTOR: usize = 64;

/// The first bytes of sync messages, of both versions.
const MESSAGES: [u8; 2] = [0x42, 0x43];
/// The most filters of a sync message; automerge sends one.
const MAX_HAVE: usize = 16;
/// The most bits that a filter has for each change, and the most of them that are looked at; automerge has 10 and 7.
const MAX_BITS: u64 = 64;
const MAX_PROBES: u64 = 16;

/// A column's type is in the low three bits of its specification; the fourth says that it is compressed.
const DEFLATED: u64 = 8;

/// Checks one uncompressed change, as deltas carry them.
pub(super) fn change(bytes: &[u8]) -> Result<(), DecodeError> {
    let mut r = Reader::new(bytes, &[]);
    let (kind, body) = chunk(&mut r)?;
    r.end()?;
    match kind {
        CHANGE => change_body(body),
        _ => Err(r.invalid("not an uncompressed change")),
    }
}

/// Checks a saved document: chunks of any kind, one after the other. Gives each, and whether it is a whole document.
pub(super) fn file(bytes: &[u8]) -> Result<Vec<(bool, &[u8])>, DecodeError> {
    chunks(bytes, &mut Room::beside(bytes))
}

fn chunks<'a>(bytes: &'a [u8], room: &mut Room) -> Result<Vec<(bool, &'a [u8])>, DecodeError> {
    let mut r = Reader::new(bytes, &[]);
    let mut chunks = Vec::new();
    while r.remaining() > 0 {
        let start = r.position();
        let (kind, body) = chunk(&mut r)?;
        match kind {
            DOCUMENT => document_body(body, room)?,
            CHANGE => change_body(body)?,
            COMPRESSED => change_body(&room.inflate(body, &r)?)?,
            _ => return Err(r.invalid("a chunk of a kind that is not read here")),
        }
        chunks.push((kind == DOCUMENT, bytes.get(start..r.position()).unwrap_or_default()));
    }
    Ok(chunks)
}

/// Checks a message of automerge's sync protocol, and gives its chunks, as [`file`] does. What follows its flags is of later
/// versions, and not looked at.
pub(super) fn message(bytes: &[u8]) -> Result<Vec<(bool, &[u8])>, DecodeError> {
    let mut r = Reader::new(bytes, &[]);
    if !MESSAGES.contains(&r.u8()?) {
        return Err(r.invalid("not a sync message"));
    }
    hashes(&mut r)?; // the sender's heads
    hashes(&mut r)?; // what it needs
    let have = r.count(2)?;
    if have > MAX_HAVE {
        return Err(r.limit("filters of a sync message"));
    }
    for _ in 0..have {
        hashes(&mut r)?;
        filter(r.bytes()?)?;
    }
    let (mut all, mut room) = (Vec::new(), Room::in_message(bytes));
    for _ in 0..r.count(1)? {
        all.extend(chunks(r.bytes()?, &mut room)?);
    }
    if r.remaining() > 0 {
        r.bytes()?;
    }
    Ok(all)
}

fn hashes(r: &mut Reader<'_>) -> Result<(), DecodeError> {
    let count = r.count(32)?;
    r.raw(count * 32).map(drop)
}

/// A Bloom filter: its numbers say how many bits there are, and how many are looked at for each change.
fn filter(bytes: &[u8]) -> Result<(), DecodeError> {
    let mut r = Reader::new(bytes, &[]);
    if bytes.is_empty() {
        return Ok(());
    }
    let (entries, bits, probes) = (r.u64()?, r.u64()?, r.u64()?);
    if !(1..=MAX_BITS).contains(&bits) || !(1..=MAX_PROBES).contains(&probes) {
        return Err(r.limit("bits and probes of a filter"));
    }
    if entries == 0 || entries.saturating_mul(bits).div_ceil(8) != r.remaining() as u64 {
        return Err(r.invalid("a filter that is not as long as it says"));
    }
    Ok(())
}

/// The kind and body of the next chunk.
fn chunk<'a>(r: &mut Reader<'a>) -> Result<(u8, &'a [u8]), DecodeError> {
    if r.raw(4)? != MAGIC {
        return Err(r.invalid("not automerge's"));
    }
    r.raw(4)?; // the checksum; see `with_checksum`
    let kind = r.u8()?;
    Ok((kind, r.bytes()?))
}

fn change_body(body: &[u8]) -> Result<(), DecodeError> {
    let mut r = Reader::new(body, &[]);
    let deps = r.count(32)?;
    r.raw(deps * 32)?;
    actor(&mut r)?;
    r.u64()?; // its number
    r.u64()?; // its first operation
    signed(&mut r)?; // its time
    r.str()?; // its message
    for _ in 0..r.count(1)? {
        actor(&mut r)?;
    }
    let columns = columns(&mut r)?;
    for (spec, len) in columns {
        let data = r.raw(len)?;
        if spec & DEFLATED != 0 {
            return Err(r.invalid("a compressed column in a change"));
        }
        rows(spec, data, body.len())?;
    }
    Ok(())
}

fn document_body(body: &[u8], room: &mut Room) -> Result<(), DecodeError> {
    let mut r = Reader::new(body, &[]);
    for _ in 0..r.count(1)? {
        actor(&mut r)?;
    }
    let heads = r.count(32)?;
    r.raw(heads * 32)?;
    let mut all = columns(&mut r)?;
    all.extend(columns(&mut r)?);
    let mut data = Vec::with_capacity(all.len());
    for (spec, len) in all {
        let bytes = r.raw(len)?;
        let inflated = spec & DEFLATED != 0;
        data.push((
            spec & !DEFLATED,
            if inflated { room.inflate(bytes, &r)?.into() } else { Cow::from(bytes) },
        ));
    }
    let whole = data.iter().map(|(_, data)| data.len()).sum();
    data.iter().try_for_each(|(spec, data)| rows(*spec, data, whole))
}

fn actor(r: &mut Reader<'_>) -> Result<(), DecodeError> {
    if r.bytes()?.len() > MAX_ACTOR { Err(r.limit("bytes of an actor id")) } else { Ok(()) }
}

/// Specification and length of each column; the specifications grow, their compression bit aside.
fn columns(r: &mut Reader<'_>) -> Result<Vec<(u64, usize)>, DecodeError> {
    let mut columns: Vec<(u64, usize)> = Vec::new();
    for _ in 0..r.count(2)? {
        let (spec, len) = (r.u64()?, r.u64()?);
        let grows = columns.last().is_none_or(|last| last.0 & !DEFLATED < spec & !DEFLATED);
        if !grows || spec > u64::from(u32::MAX) {
            return Err(r.invalid("columns out of order"));
        }
        let len = usize::try_from(len).ok().filter(|len| *len <= r.remaining());
        columns.push((spec, len.ok_or_else(|| r.limit("a column longer than its chunk"))?));
    }
    Ok(columns)
}

/// Walks a column's runs: how many rows it makes is bounded by the bytes of all columns, as what is the same in each row of a long
/// text is written once.
fn rows(spec: u64, data: &[u8], whole: usize) -> Result<(), DecodeError> {
    let most = FREE_ROWS.saturating_add(ROWS_PER_BYTE.saturating_mul(whole as u64));
    let mut r = Reader::new(data, &[]);
    let mut rows = 0u64;
    while r.remaining() > 0 {
        let more = match spec & 7 {
            4 => r.u64()?,
            7 => return Ok(()),
            kind => run(kind, &mut r)?,
        };
        rows = rows.saturating_add(more);
        if rows > most {
            return Err(r.limit("rows of a column"));
        }
    }
    Ok(())
}

/// One run of a run-length encoded column: how many rows it makes.
fn run(kind: u64, r: &mut Reader<'_>) -> Result<u64, DecodeError> {
    let value = |r: &mut Reader<'_>| match kind {
        3 => signed(r).map(drop),
        5 => r.str().map(drop),
        _ => r.u64().map(drop),
    };
    match signed(r)? {
        0 => r.u64(),
        n if n > 0 => value(r).map(|()| n.unsigned_abs()),
        n => {
            let n = n.unsigned_abs();
            if n > r.remaining() as u64 {
                return Err(r.limit("more values than the bytes can hold"));
            }
            (0..n).try_for_each(|_| value(r))?;
            Ok(n)
        }
    }
}

/// The next number in signed LEB128, which automerge uses where this crate uses zigzag.
fn signed(r: &mut Reader<'_>) -> Result<i64, DecodeError> {
    let mut n = 0i64;
    for shift in (0..70).step_by(7) {
        let byte = r.u8()?;
        if shift < 63 {
            n |= i64::from(byte & 0x7f) << shift;
        } else {
            n |= i64::from(byte & 1) << 63;
        }
        if byte & 0x80 == 0 {
            let width = shift + 7;
            return Ok(if width < 64 && byte & 0x40 != 0 { n | (-1i64 << width) } else { n });
        }
    }
    Err(r.invalid("number over 64 bits"))
}

/// How many bytes what is compressed may still grow to.
struct Room(u64);

impl Room {
    /// That of what is compressed in a file.
    fn beside(bytes: &[u8]) -> Self {
        Room(FREE_BYTES.saturating_add(INFLATE_RATIO.saturating_mul(bytes.len() as u64)))
    }

    /// That of what is compressed in a message.
    fn in_message(bytes: &[u8]) -> Self {
        Room(MAX_INFLATED.max(MESSAGE_RATIO.saturating_mul(bytes.len() as u64)))
    }

    fn inflate(&mut self, data: &[u8], r: &Reader<'_>) -> Result<Vec<u8>, DecodeError> {
        let inflated = decompress_to_vec_with_limit(data, self.0.min(MAX_INFLATED) as usize);
        let inflated = inflated.map_err(|error| match error.status {
            TINFLStatus::HasMoreOutput => r.limit("what compressed bytes grow to"),
            _ => r.invalid("compressed bytes that cannot be inflated"),
        })?;
        self.0 -= inflated.len() as u64;
        Ok(inflated)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_compressed_shares_its_room() {
        let data = miniz_oxide::deflate::compress_to_vec(&vec![0; 10 << 20], 6);
        let (mut room, r) = (Room::beside(&[]), Reader::new(&[], &[]));
        assert_eq!(room.inflate(&data, &r).unwrap().len(), 10 << 20);
        assert!(room.inflate(&data, &r).is_err());
    }

    /// Regression test: the changes in a message of 13 MB could grow to 2.6 GB.
    #[test]
    fn changes_in_a_message_grow_to_little_together() {
        let body = miniz_oxide::deflate::compress_to_vec(&vec![0; 10 << 20], 6);
        let mut w = crate::codec::Writer::new();
        w.raw(&MAGIC);
        w.raw(&[0; 4]);
        w.u8(COMPRESSED);
        w.bytes(&body);
        let change = w.into_body();
        let message = |changes: u64| {
            let mut w = crate::codec::Writer::new();
            w.raw(&[MESSAGES[0], 0, 0, 0]); // no heads, nothing needed, no filters
            w.u64(changes);
            (0..changes).for_each(|_| w.bytes(&change));
            w.bytes(&vec![0; 1 << 20]); // what is not looked at
            message(&w.into_body()).map(|changes| changes.len())
        };
        assert_eq!(message(2), Ok(2));
        assert!(matches!(message(7), Err(DecodeError::Limit { .. })));
    }

    /// Of two million characters that are typed at once, what is the same for each takes some bytes for all.
    #[test]
    fn a_long_run_needs_as_long_a_text_beside_it() {
        let rows = |count: i64, beside| {
            let mut run = Vec::new();
            let mut left = count;
            while left >= 64 {
                run.push(left as u8 & 0x7f | 0x80);
                left >>= 7;
            }
            run.extend([left as u8, 1]);
            rows(2, &run, beside)
        };
        assert!(rows(1 << 21, 10).is_ok() && rows(1 << 24, 1 << 24).is_ok());
        assert!(rows(1 << 24, 10).is_err() && rows(i64::MAX, 1 << 24).is_err());
    }
}
