//! The canonical binary encoding. Each value has exactly one encoding, and invalid input gives an error,
//! never a panic.
//!
//! Integers are LEB128 varints in their shortest form. Counts are checked against the remaining input before
//! anything is allocated. Replica ids are stored once, in a table in order of first use, and the body refers
//! to them by index; the decoder checks that order.
//!
//! Read each value with the [`Reader`] method that has the same name as the [`Writer`] method that wrote it,
//! because snapshots encode dots and timestamps more compactly than plain integers.
//!
//! # Values that a CRDT can hold
//!
//! | Value | What it needs |
//! |---|---|
//! | integers, `bool`, `char`, `String`, `Duration`, `Uuid` | nothing |
//! | options, tuples of up to 12 items, arrays, lists, `BTreeSet`, `BTreeMap`, `Box`, `Rc`, `Arc` | nothing |
//! | `HashSet`, `HashMap` | keys that are `Ord`, and the feature `std` or `doc` |
//! | `f32`, `f64` | [`Ordered`] in a set, as a key, and in a max or min register |
//! | your own struct or enum | `#[derive(Encode, Decode)]`, with the feature `derive` |
//! | any serde type | the wrapper `crdt::Serde`, with the feature `serde` |
//!
//! A `usize` or `isize` has the same bytes on every platform, but a 32-bit program refuses a number that it cannot
//! hold. A value cannot be read back if its structs, collections and boxes nest deeper than [`Reader::MAX_DEPTH`].

mod collections;
mod compact;
mod depth;
mod described;
mod description;
mod float;
mod frames;
mod numbers;
mod pointers;
mod primitives;
mod reader;
mod tuples;
mod type_name;

use alloc::vec::Vec;

use core::ops::RangeInclusive;
use smallvec::SmallVec;

use crate::id::{Dot, ReplicaId};
use crate::util::sort::LeanSort;
use crate::util::sorted::SortedMap;

use compact::Previous;
pub(crate) use depth::WithinDepth;
pub(crate) use described::{read_described, to_described_bytes};
#[doc(hidden)]
pub use description::{DerivedKind, Description};
pub use float::Ordered;
#[doc(hidden)]
pub use frames::{Decoded, Fields, Layout};
pub(crate) use frames::{UNKNOWN_VARIANT, read_in, to_framed_bytes};
#[doc(hidden)]
pub use reader::DuplicateCheck;
pub use reader::Reader;
pub use type_name::TypeName;
#[doc(hidden)]
pub use type_name::{Derived, DerivedMember};

/// Compressed data whose weight is at most this many bytes may have any ratio of compression.
#[doc(hidden)]
pub const FREE_WEIGHT: usize = 8 << 20;

/// Why decoding failed. Nothing was changed by the attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DecodeError {
    /// The input ends in the middle of a value.
    UnexpectedEnd {
        /// The byte offset of the error.
        at: usize,
    },
    /// The input contains something that the encoder never writes.
    Invalid {
        /// The byte offset of the error.
        at: usize,
        /// What is wrong.
        what: &'static str,
    },
    /// A count or a size exceeds a limit.
    Limit {
        /// The byte offset of the error.
        at: usize,
        /// The quantity that is limited.
        what: &'static str,
    },
    /// Bytes are left over after the value.
    Trailing {
        /// The number of extra bytes.
        left: usize,
    },
    /// The checksum does not match, so the input is corrupt.
    Checksum,
    /// The input uses a format, or a type within a document, that is newer than this library.
    Version {
        /// The format or type number in the input.
        found: u64,
        /// The newest one that this library reads.
        known: u64,
    },
    /// The input uses a format from before the first release, which no release has written.
    Unreleased {
        /// The format number in the input.
        found: u64,
    },
}

messages! { DecodeError {
    Self::UnexpectedEnd { at } => "unexpected end of input at byte {at}; nothing was changed",
    Self::Invalid { at, what } => "invalid at byte {at}: {what}; nothing was changed",
    Self::Limit { at, what } => "over a limit at byte {at}: {what}; nothing was changed",
    Self::Trailing { left } => "{left} unexpected bytes after the end; nothing was changed",
    Self::Checksum => "checksum mismatch: the data is corrupt; nothing was changed",
    Self::Version { found, known } => "format or type {found} is newer than {known}, the newest this program reads; nothing was changed",
    Self::Unreleased { found } => "format {found} is older than release 0.1.0, and is not read; nothing was changed",
} }

/// A value with a canonical byte form.
///
/// ```
/// use crdt::codec::{Decode, Encode, Reader, Writer};
/// let mut w = Writer::new();
/// ("tea", 300u64).encode(&mut w);
/// let bytes = w.into_body();
/// let mut r = Reader::new(&bytes, &[]);
/// assert_eq!(<(String, u64)>::decode(&mut r).unwrap(), ("tea".to_string(), 300));
/// r.end().unwrap();
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be saved or sent, because it does not implement `Encode`",
    note = "for your own type, add `#[derive(crdt::Encode, crdt::Decode)]` (feature `derive`)",
    note = "for a serde type, use `crdt::Serde<{Self}>` (feature `serde`)",
    note = "`HashMap` and `HashSet` need the feature `std`"
)]
pub trait Encode {
    /// Appends the value. Equal values append equal bytes.
    fn encode(&self, w: &mut Writer);

    /// Writes the name that a typed document records for this type. By default, it is the type's identifier
    /// without its module or parameters.
    fn write_type_name(name: &mut TypeName)
    where
        Self: Sized,
    {
        name.identifier::<Self>();
    }

    /// Writes a list of this type. It is a method so that `u8` can copy all items at once.
    #[doc(hidden)]
    fn encode_as_list(items: &[Self], w: &mut Writer)
    where
        Self: Sized,
    {
        collections::write_items(items.iter(), w, Self::encode);
    }
}

/// A value that can be read back from its canonical byte form.
///
/// ```
/// use crdt::codec::{Decode, DecodeError, Encode, Reader, Writer, from_bytes, to_bytes};
/// #[derive(PartialEq, Debug)]
/// struct Percent(u64);
/// impl Encode for Percent {
///     fn encode(&self, w: &mut Writer) {
///         w.u64(self.0);
///     }
/// }
/// impl Decode for Percent {
///     fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
///         let n = r.u64()?;
///         if n > 100 { Err(r.invalid("percentage over 100")) } else { Ok(Percent(n)) }
///     }
/// }
/// assert_eq!(from_bytes(&to_bytes(&Percent(7))), Ok(Percent(7)));
/// assert!(from_bytes::<Percent>(&to_bytes(&101u64)).is_err());
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be loaded or received, because it does not implement `Decode`",
    note = "for your own type, add `#[derive(crdt::Encode, crdt::Decode)]` (feature `derive`)",
    note = "for a serde type, use `crdt::Serde<{Self}>` (feature `serde`)",
    note = "`HashMap` and `HashSet` need the feature `std`"
)]
pub trait Decode: Sized {
    /// Reads one value.
    ///
    /// # Errors
    /// Any byte string that [`Encode`] would not have produced is refused.
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError>;

    /// Reads what [`Encode::encode_as_list`] wrote.
    #[doc(hidden)]
    fn decode_as_list(r: &mut Reader<'_>) -> Result<Vec<Self>, DecodeError> {
        collections::read_items(r)
    }
}

/// Appends values to a body and collects the replica ids they name.
///
/// ```
/// use crdt::codec::Writer;
/// use crdt::{Dot, ReplicaId};
/// let mut w = Writer::new();
/// w.str("tea");
/// w.u64(300);
/// w.i64(-1);
/// w.bytes(&[1, 2]);
/// w.dot(Dot::new(ReplicaId::from_u128(9), 4));
/// let (body, table) = w.into_parts();
/// assert_eq!((body.len(), table), (12, vec![ReplicaId::from_u128(9)])); // an id in the table, its index in the body
/// ```
#[derive(Debug, Default)]
pub struct Writer {
    body: Vec<u8>,
    table: SmallVec<ReplicaId, 2>,
    /// Where in the table those are that come after its sorted beginning.
    index: SortedMap<ReplicaId, usize>,
    /// Where in the table the id is that was named last.
    last: usize,
    compact: Option<Previous>,
    /// In the framed form, the positions in the body of the dots that a removal ends.
    removable: Option<Vec<usize>>,
    /// The level of nesting, as a reader will count it.
    depth: usize,
    is_too_deep: bool,
}

impl Writer {
    /// An empty body and an empty table.
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty body with room for some bytes, and an empty table.
    #[inline]
    pub fn with_capacity(bytes: usize) -> Self {
        Self::appending_to(Vec::with_capacity(bytes))
    }

    /// A writer that appends to these bytes.
    #[doc(hidden)]
    #[inline]
    pub fn appending_to(body: Vec<u8>) -> Self {
        Writer {
            body,
            table: SmallVec::new(),
            index: SortedMap::new(),
            last: 0,
            compact: None,
            removable: None,
            depth: 0,
            is_too_deep: false,
        }
    }

    /// An empty body whose table already holds `table`, in that order.
    #[inline]
    pub fn with_table(table: impl IntoIterator<Item = ReplicaId>) -> Self {
        let mut w = Self::with_capacity(112);
        for id in table {
            w.intern(id);
        }
        w
    }

    #[inline]
    fn intern(&mut self, id: ReplicaId) -> u64 {
        // Ids mostly come in order, again and again: then each is the one before or the next.
        if self.table.get(self.last) != Some(&id) {
            let next = self.last + 1;
            self.last = if self.table.get(next) == Some(&id) { next } else { self.search(id) };
        }
        self.last as u64
    }

    fn search(&mut self, id: ReplicaId) -> usize {
        // In a version each is the next.
        if self.index.is_empty() && self.table.last().is_none_or(|last| *last < id) {
            self.table.push(id);
            return self.table.len() - 1;
        }
        // The beginning of the table that is sorted is searched by halves, what follows by a map.
        let sorted = self.table.len() - self.index.len();
        match self.table[..sorted].binary_search(&id) {
            Ok(i) => i,
            Err(_) => {
                let table = &mut self.table;
                *self.index.entry(id).or_insert_with(|| {
                    table.push(id);
                    table.len() - 1
                })
            }
        }
    }

    /// Appends a replica id as its index in the table.
    #[inline]
    pub fn replica(&mut self, id: ReplicaId) {
        let i = self.intern(id);
        self.u64(i);
    }

    /// Appends a dot.
    #[inline]
    pub fn dot(&mut self, dot: Dot) {
        if self.is_compact() {
            return self.compact_dot(dot);
        }
        self.replica(dot.replica);
        self.u64(dot.seq);
    }

    /// Appends one byte.
    #[inline]
    pub fn u8(&mut self, n: u8) {
        self.body.push(n);
    }

    /// Appends a number in 1 to 10 bytes.
    #[inline]
    pub fn u64(&mut self, mut n: u64) {
        if n < 0x80 {
            return self.body.push(n as u8); // most are
        }
        while n >= 0x80 {
            self.body.push(n as u8 | 0x80);
            n >>= 7;
        }
        self.body.push(n as u8);
    }

    /// Appends a signed number; small magnitudes are short (zigzag).
    #[inline]
    pub fn i64(&mut self, n: i64) {
        self.u64(((n << 1) ^ (n >> 63)) as u64);
    }

    /// Appends bytes with their length.
    #[inline]
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.u64(bytes.len() as u64);
        if !bytes.is_empty() {
            self.body.extend_from_slice(bytes);
        }
    }

    /// Appends bytes without their length.
    #[inline]
    pub fn raw(&mut self, bytes: &[u8]) {
        self.body.extend_from_slice(bytes);
    }

    /// Appends a string with its length in bytes.
    #[inline]
    pub fn str(&mut self, s: &str) {
        self.bytes(s.as_bytes());
    }

    /// How many bytes the body has.
    pub fn len(&self) -> usize {
        self.body.len()
    }

    /// Whether the body is empty.
    pub fn is_empty(&self) -> bool {
        self.body.is_empty()
    }

    /// The body alone, for values that name no replica.
    #[inline]
    pub fn into_body(self) -> Vec<u8> {
        self.body
    }

    /// The body and the table it refers to.
    pub fn into_parts(self) -> (Vec<u8>, Vec<ReplicaId>) {
        (self.body, self.table.into_vec())
    }

    /// The replicas that have been named so far, in that order.
    #[inline]
    pub(crate) fn table(&self) -> &[ReplicaId] {
        &self.table
    }

    /// Writes what [`Reader::nested`] reads.
    #[doc(hidden)]
    #[inline]
    pub fn nested(&mut self, write: impl FnOnce(&mut Writer)) {
        self.is_too_deep |= self.depth == Reader::MAX_DEPTH;
        self.depth += 1;
        write(self);
        self.depth -= 1;
    }

    /// Whether something was nested deeper than a reader allows.
    pub(crate) fn is_too_deep(&self) -> bool {
        self.is_too_deep
    }

    /// Writes a number of items in front of them. `items` writes them, and returns that number.
    #[doc(hidden)]
    #[inline]
    pub fn counted(&mut self, items: impl FnOnce(&mut Writer) -> u64) {
        let start = self.body.len();
        self.body.push(0);
        match items(self) {
            count @ ..0x80 => self.body[start] = count as u8,
            count => self.replace_byte(start, count),
        }
    }

    /// Puts a number of several bytes in the place of one byte.
    fn replace_byte(&mut self, at: usize, n: u64) {
        let later = self.body.split_off(at + 1);
        self.body.pop();
        self.u64(n);
        self.raw(&later);
    }
}

/// A value as bytes that stand alone: the replicas it names in full, then the value.
pub fn to_bytes<T: Encode>(value: &T) -> Vec<u8> {
    let mut w = Writer::new();
    value.encode(&mut w);
    stand_alone(w, |whole, replicas| whole.u64(replicas))
}

/// Like [`to_bytes`], but in the compact encoding and after the header `head`.
pub(crate) fn to_compact_bytes<T: Encode>(value: &T, head: &[u8]) -> Vec<u8> {
    let mut w = Writer::new().in_compact();
    value.encode(&mut w);
    stand_alone(w, |whole, replicas| {
        whole.raw(head);
        whole.u64(replicas);
    })
}

/// Returns a header, the replica table and the body. `head` writes the header, given the size of the table.
pub(crate) fn stand_alone(w: Writer, head: impl FnOnce(&mut Writer, u64)) -> Vec<u8> {
    let (body, table) = w.into_parts();
    let mut whole = Writer::with_capacity(body.len() + 16 * table.len() + 19);
    head(&mut whole, table.len() as u64);
    table.iter().for_each(|id| whole.raw(id.as_bytes()));
    whole.raw(&body);
    whole.into_body()
}

/// Reads what [`to_bytes`] wrote.
///
/// # Errors
/// For every byte string that [`to_bytes`] would not write for the value that it stands for.
pub fn from_bytes<T: Decode + Encode>(bytes: &[u8]) -> Result<T, DecodeError> {
    read_alone(bytes, |r| r, T::decode)
}

/// Reads what [`to_compact_bytes`] wrote after its header.
pub(crate) fn read_compact<T>(
    bytes: &[u8],
    layout: &Layout,
    decode: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    read_alone(bytes, |r| r.in_compact().in_layout(layout), decode)
}

fn read_alone<T>(
    bytes: &[u8],
    form: impl FnOnce(Reader<'_>) -> Reader<'_>,
    decode: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    let mut r = Reader::new(bytes, &[]);
    let replicas = r.u64()?;
    read_body(r, replicas, form, decode)
}

/// Reads what [`stand_alone`] wrote after its header.
pub(crate) fn read_body<T>(
    mut r: Reader<'_>,
    replicas: u64,
    form: impl FnOnce(Reader<'_>) -> Reader<'_>,
    decode: impl FnOnce(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<T, DecodeError> {
    let n = r.fitting(replicas, 16)?;
    let mut table: Vec<ReplicaId> = Vec::with_capacity(n);
    for _ in 0..n {
        let mut id = [0; 16];
        id.copy_from_slice(r.raw(16)?);
        table.push(ReplicaId::from_bytes(id));
    }
    if !table.is_sorted_by(|a, b| a < b) {
        let mut sorted = table.clone();
        sorted.lean_sort_unstable();
        if sorted.windows(2).any(|pair| pair[0] == pair[1]) {
            return Err(r.invalid("duplicate replica id"));
        }
    }
    let mut body = form(Reader::new(r.raw(r.remaining())?, &table));
    let value = decode(&mut body)?;
    body.end()?;
    if body.named != table.len() {
        return Err(r.invalid("replica table has unused entries or is not in order of first use"));
    }
    Ok(value)
}

/// Wraps a payload in the envelope that all files of this crate have: four magic bytes, a format byte, the
/// payload, and a little-endian CRC-32.
///
/// ```
/// use crdt::{Doc, ReplicaId};
/// let file = Doc::new(ReplicaId::from_u128(1)).save();
/// let (format, content) = (file[4], &file[5..file.len() - 4]);
/// assert_eq!(crdt::codec::seal(b"CRDT", format, content), file);
/// ```
pub fn seal(magic: &[u8; 4], format: u8, payload: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(payload.len() + 9);
    bytes.extend(magic);
    bytes.push(format);
    bytes.extend(payload);
    with_checksum(bytes)
}

/// Like [`seal`], for a value in the compact encoding.
pub(crate) fn seal_compact<T: Encode>(magic: [u8; 4], format: u8, value: &T) -> Vec<u8> {
    let [a, b, c, d] = magic;
    with_checksum(to_compact_bytes(value, &[a, b, c, d, format]))
}

#[doc(hidden)]
pub fn crc32(bytes: &[u8]) -> u32 {
    crc32fast::hash(bytes)
}

#[doc(hidden)]
pub fn with_checksum(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
    bytes
}

/// Checks the envelope that [`seal`] wrote, and returns its format and payload.
#[doc(hidden)]
pub fn unseal<'a>(
    magic: &[u8; 4],
    formats: RangeInclusive<u8>,
    bytes: &'a [u8],
) -> Result<(u8, &'a [u8]), DecodeError> {
    let (content, sum) =
        bytes.split_last_chunk::<4>().ok_or(DecodeError::UnexpectedEnd { at: bytes.len() })?;
    let mut r = Reader::new(content, &[]);
    if r.raw(magic.len())? != magic {
        return Err(DecodeError::Invalid { at: 0, what: "wrong file type: the magic bytes do not match" });
    }
    let format = r.u8()?;
    if format > *formats.end() {
        return Err(DecodeError::Version { found: format.into(), known: (*formats.end()).into() });
    }
    if crc32fast::hash(content) != u32::from_le_bytes(*sum) {
        return Err(DecodeError::Checksum);
    }
    if format < *formats.start() {
        return Err(DecodeError::Unreleased { found: format.into() });
    }
    Ok((format, r.raw(r.remaining())?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_longer_form_is_refused() {
        assert!(Reader::new(&[0x80, 0x00], &[]).u64().is_err());
        assert!(Reader::new(&[0xff; 10], &[]).u64().is_err());
        assert_eq!(Reader::new(&[0], &[]).u64(), Ok(0));
    }

    #[test]
    fn a_count_is_bounded_by_what_remains() {
        let mut w = Writer::new();
        w.u64(u64::MAX);
        let body = w.into_body();
        assert!(matches!(Reader::new(&body, &[]).bytes(), Err(DecodeError::Limit { .. })));
    }

    #[test]
    fn a_replica_table_must_be_in_order_of_first_use() {
        let [a, b] = [1, 2].map(ReplicaId::from_u128);
        let with = |table: [ReplicaId; 2], first: u8, second: u8| {
            let mut bytes = vec![2];
            table.iter().for_each(|id| bytes.extend(id.as_bytes()));
            bytes.extend([first, 1, second, 1]);
            from_bytes::<(Dot, Dot)>(&bytes)
        };
        assert_eq!(with([b, a], 0, 1), Ok((Dot::new(b, 1), Dot::new(a, 1))));
        assert!(with([b, a], 1, 0).is_err());
        assert!(with([b, a], 0, 0).is_err());
        assert!(with([a, a], 0, 1).is_err());
    }

    proptest! {
        #[test]
        fn replicas_are_numbered_by_first_use(ids: Vec<u8>) {
            let mut w = Writer::new();
            let mut first: Vec<u8> = Vec::new();
            for n in &ids {
                if !first.contains(n) {
                    first.push(*n);
                }
                w.replica(ReplicaId::from_u128((*n).into()));
            }
            let (body, table) = w.into_parts();
            prop_assert_eq!(&table, &first.iter().map(|n| ReplicaId::from_u128((*n).into())).collect::<Vec<_>>());
            let mut r = Reader::new(&body, &table);
            for n in ids {
                prop_assert_eq!(r.replica(), Ok(ReplicaId::from_u128(n.into())));
            }
        }

        #[test]
        fn numbers_round_trip(n: u64, i: i64) {
            let mut w = Writer::new();
            w.u64(n);
            w.i64(i);
            let body = w.into_body();
            let mut r = Reader::new(&body, &[]);
            prop_assert_eq!(r.u64(), Ok(n));
            prop_assert_eq!(r.i64(), Ok(i));
            prop_assert_eq!(r.end(), Ok(()));
        }
    }
}
