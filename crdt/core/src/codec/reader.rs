//! [`Reader`], which decodes values and checks that their encoding is canonical.

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Ordering;

use super::DecodeError;
use super::compact::Previous;
use super::frames::{Layout, Skipping};
use crate::id::{Dot, ReplicaId};

/// Who checks that no dot occurs twice in a value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[doc(hidden)]
pub enum DuplicateCheck {
    /// Each map checks its own dots.
    Each,
    /// The caller checks the whole value afterwards.
    Whole,
    /// Like `Whole`, for a delta. A delta is only joined into a state and never searched, so it needs no
    /// index.
    Part,
}

/// Reads values from a body with the table it refers to.
///
/// ```
/// use crdt::codec::{Reader, Writer};
/// let mut w = Writer::new();
/// w.str("tea");
/// w.u64(300);
/// let body = w.into_body();
/// let mut r = Reader::new(&body, &[]);
/// assert_eq!((r.str()?, r.u64()?), ("tea", 300));
/// assert_eq!((r.position(), r.remaining()), (body.len(), 0));
/// r.end()?;
/// # Ok::<(), crdt::codec::DecodeError>(())
/// ```
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    pub(super) bytes: &'a [u8],
    pub(super) at: usize,
    pub(super) table: &'a [ReplicaId],
    /// How many replicas of the table were named; `usize::MAX` once one was named before its turn.
    pub(super) named: usize,
    depth: usize,
    pub(super) compact: Option<Previous>,
    duplicate_check: DuplicateCheck,
    pub(super) layout: Layout,
    /// Present in the framed form.
    pub(super) skipping: Option<Box<Skipping>>,
}

impl<'a> Reader<'a> {
    /// Reads `bytes`, whose replica indices point into `table`.
    #[inline]
    pub fn new(bytes: &'a [u8], table: &'a [ReplicaId]) -> Self {
        Reader {
            bytes,
            at: 0,
            table,
            named: 0,
            depth: 0,
            compact: None,
            duplicate_check: DuplicateCheck::Each,
            layout: Layout::Positional,
            skipping: None,
        }
    }

    /// The deepest that values may nest; bounds the stack that hostile bytes can use.
    pub const MAX_DEPTH: usize = 64;

    /// Reads a value that may hold values of its own kind, one level down.
    ///
    /// # Errors
    /// Those of `read`, and [`DecodeError::Limit`] below [`Reader::MAX_DEPTH`] levels.
    ///
    /// ```
    /// # use crdt::codec::Reader;
    /// # use crdt::codec::DecodeError;
    /// /// Lists of lists: how many there are, then those.
    /// fn depth(r: &mut Reader<'_>) -> Result<usize, DecodeError> {
    ///     let mut deepest = 0;
    ///     for _ in 0..r.count(1)? {
    ///         deepest = deepest.max(r.nested(depth)?);
    ///     }
    ///     Ok(deepest + 1)
    /// }
    /// assert_eq!(depth(&mut Reader::new(&[2, 0, 1, 0], &[])), Ok(3));
    /// let bomb = [1; 1_000];
    /// assert!(matches!(depth(&mut Reader::new(&bomb, &[])), Err(DecodeError::Limit { at: 65, .. })));
    /// ```
    #[inline]
    pub fn nested<T>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<T, DecodeError> {
        if self.depth == Self::MAX_DEPTH {
            return Err(self.limit("levels of nesting"));
        }
        self.depth += 1;
        let value = read(self);
        self.depth -= 1;
        value
    }

    /// Runs `read` with another mode of checking for duplicate dots.
    #[doc(hidden)]
    #[inline]
    pub fn with_duplicate_check<T>(
        &mut self,
        duplicate_check: DuplicateCheck,
        read: impl FnOnce(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<T, DecodeError> {
        let outside = core::mem::replace(&mut self.duplicate_check, duplicate_check);
        let read = read(self);
        self.duplicate_check = outside;
        read
    }

    #[doc(hidden)]
    pub fn duplicate_check(&self) -> DuplicateCheck {
        self.duplicate_check
    }

    /// How many bytes remain.
    #[inline]
    pub fn remaining(&self) -> usize {
        self.bytes.len() - self.at
    }

    /// How many bytes have been read.
    #[inline]
    pub fn position(&self) -> usize {
        self.at
    }

    /// Returns a [`DecodeError::Invalid`] at the current position.
    pub fn invalid(&self, what: &'static str) -> DecodeError {
        DecodeError::Invalid { at: self.at, what }
    }

    /// An error for a value over a named limit.
    pub fn limit(&self, what: &'static str) -> DecodeError {
        DecodeError::Limit { at: self.at, what }
    }

    /// The next byte.
    ///
    /// # Errors
    /// [`DecodeError::UnexpectedEnd`].
    #[inline]
    pub fn u8(&mut self) -> Result<u8, DecodeError> {
        let byte = *self.bytes.get(self.at).ok_or(DecodeError::UnexpectedEnd { at: self.at })?;
        self.at += 1;
        Ok(byte)
    }

    /// Skips the next byte if it is zero, and returns whether it was.
    #[doc(hidden)]
    #[inline]
    pub fn skip_zero(&mut self) -> bool {
        let is_zero = self.bytes.get(self.at) == Some(&0);
        self.at += usize::from(is_zero);
        is_zero
    }

    /// The next number; a longer form than the shortest is refused.
    ///
    /// # Errors
    /// [`DecodeError::UnexpectedEnd`], [`DecodeError::Invalid`].
    #[inline]
    pub fn u64(&mut self) -> Result<u64, DecodeError> {
        if let Some(byte) = self.bytes.get(self.at).filter(|byte| **byte < 0x80) {
            self.at += 1; // most are of one byte
            return Ok((*byte).into());
        }
        self.long_u64()
    }

    /// Reads a number whose first byte is missing, or says that more follow.
    fn long_u64(&mut self) -> Result<u64, DecodeError> {
        // Most are sequence numbers of two or three bytes.
        let (n, len) = match self.bytes.get(self.at..).unwrap_or_default() {
            [a, b @ 1..0x80, ..] => (u64::from(a & 0x7f) | u64::from(*b) << 7, 2),
            [a, b @ 0x80..=0xff, c @ 1..0x80, ..] => {
                (u64::from(a & 0x7f) | u64::from(b & 0x7f) << 7 | u64::from(*c) << 14, 3)
            }
            _ => return self.u64_at_once().map_or_else(|| self.u64_by_bytes(), Ok),
        };
        self.at += len;
        Ok(n)
    }

    /// Reads a number of up to eight bytes without a loop. Returns `None` for any other input, and reads nothing then.
    #[inline(always)]
    fn u64_at_once(&mut self) -> Option<u64> {
        const MORE: u64 = 0x8080_8080_8080_8080;
        let bytes = self.bytes.get(self.at..)?.first_chunk()?;
        let word = u64::from_le_bytes(*bytes);
        let last_bytes = !word & MORE;
        let last = last_bytes.trailing_zeros() as usize / 8;
        if *bytes.get(last)? == 0 && last > 0 {
            return None;
        }
        // Drop what follows the number, and then close the gaps between its groups of seven bits.
        let mut n = word & (last_bytes ^ (last_bytes - 1)) & !MORE;
        n = n & 0x007f_007f_007f_007f | (n & 0x7f00_7f00_7f00_7f00) >> 1;
        n = n & 0x0000_3fff_0000_3fff | (n & 0x3fff_0000_3fff_0000) >> 2;
        n = n & 0x0000_0000_0fff_ffff | (n & 0x0fff_ffff_0000_0000) >> 4;
        self.at += last + 1;
        Some(n)
    }

    /// Reads a column of differences, and returns their wrapping sums, starting from `previous`.
    ///
    /// # Errors
    /// As for [`i64`](Self::i64).
    #[doc(hidden)]
    pub fn sums(&mut self, count: usize, mut previous: i64) -> Result<Vec<i64>, DecodeError> {
        let mut sums = vec![0; count.min(self.remaining() + 1)];
        for sum in &mut sums {
            let n = match self.u64_at_once() {
                Some(n) => n,
                None => self.u64_by_bytes()?,
            };
            previous = previous.wrapping_add((n >> 1) as i64 ^ -((n & 1) as i64));
            *sum = previous;
        }
        Ok(sums)
    }

    #[inline(never)]
    fn u64_by_bytes(&mut self) -> Result<u64, DecodeError> {
        let mut n = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.u8()?;
            let bits = u64::from(byte & 0x7f);
            if shift == 63 && bits > 1 {
                return Err(self.invalid("integer exceeds 64 bits"));
            }
            n |= bits << shift;
            if byte & 0x80 == 0 {
                return if byte == 0 && shift > 0 {
                    Err(self.invalid("integer is not in its shortest form"))
                } else {
                    Ok(n)
                };
            }
        }
        Err(self.invalid("integer exceeds 64 bits"))
    }

    /// The next signed number.
    ///
    /// # Errors
    /// As [`Reader::u64`].
    #[inline]
    pub fn i64(&mut self) -> Result<i64, DecodeError> {
        let n = self.u64()?;
        Ok((n >> 1) as i64 ^ -((n & 1) as i64))
    }

    /// A number of items that follow, each of at least `min_bytes` bytes: checked against what
    /// remains, so it is safe to allocate for.
    ///
    /// # Errors
    /// As [`Reader::u64`], and [`DecodeError::Limit`].
    ///
    /// ```
    /// # use crdt::codec::Reader;
    /// let mut r = Reader::new(&[2, 10, 0, 20, 0], &[]); // two items of two bytes each
    /// assert_eq!(r.count(2), Ok(2));
    /// let mut forged = Reader::new(&[0xff, 0xff, 3], &[]); // 65,535 items, and no bytes
    /// assert!(forged.count(1).is_err());
    /// ```
    #[inline]
    pub fn count(&mut self, min_bytes: usize) -> Result<usize, DecodeError> {
        let n = self.u64()?;
        self.fitting(n, min_bytes)
    }

    /// A number of items, as [`count`](Self::count) checks it.
    #[inline]
    pub(super) fn fitting(&self, n: u64, min_bytes: usize) -> Result<usize, DecodeError> {
        let min_bytes = if self.is_compact() { 1 } else { min_bytes.max(1) };
        if n.saturating_mul(min_bytes as u64) <= self.remaining() as u64 {
            Ok(n as usize)
        } else {
            Err(self.limit("item count exceeds the remaining input"))
        }
    }

    /// The next `n` bytes.
    ///
    /// # Errors
    /// [`DecodeError::UnexpectedEnd`].
    #[inline]
    pub fn raw(&mut self, n: usize) -> Result<&'a [u8], DecodeError> {
        let end = self.at.checked_add(n).ok_or(DecodeError::UnexpectedEnd { at: self.at })?;
        let bytes = self.bytes.get(self.at..end).ok_or(DecodeError::UnexpectedEnd { at: self.at })?;
        self.at = end;
        Ok(bytes)
    }

    /// The next `N` bytes.
    pub(super) fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        let mut bytes = [0; N];
        bytes.copy_from_slice(self.raw(N)?);
        Ok(bytes)
    }

    /// Bytes with their length in front.
    ///
    /// # Errors
    /// As [`Reader::count`].
    #[inline]
    pub fn bytes(&mut self) -> Result<&'a [u8], DecodeError> {
        let n = self.count(1)?;
        self.raw(n)
    }

    /// A string with its length in front.
    ///
    /// # Errors
    /// As [`Reader::count`], and [`DecodeError::Invalid`] for what is not UTF-8.
    #[inline]
    pub fn str(&mut self) -> Result<&'a str, DecodeError> {
        let bytes = self.bytes()?;
        core::str::from_utf8(bytes).map_err(|_| self.invalid("text is not UTF-8"))
    }

    /// A replica id, by its index in the table.
    ///
    /// # Errors
    /// As [`Reader::u64`], and [`DecodeError::Invalid`] for an index outside the table.
    #[inline]
    pub fn replica(&mut self) -> Result<ReplicaId, DecodeError> {
        let i = self.u64()?;
        self.replica_at(i)
    }

    #[inline]
    pub(super) fn replica_at(&mut self, i: u64) -> Result<ReplicaId, DecodeError> {
        let id = usize::try_from(i).ok().and_then(|i| self.table.get(i)).copied();
        let id = id.ok_or_else(|| self.invalid("replica index out of range"))?;
        match i.cmp(&(self.named as u64)) {
            Ordering::Less => {}
            Ordering::Equal => self.named += 1,
            Ordering::Greater => self.named = usize::MAX,
        }
        Ok(id)
    }

    /// A dot.
    ///
    /// # Errors
    /// As [`Reader::replica`], [`DecodeError::Invalid`] for event 0, and [`DecodeError::Limit`] for one
    /// beyond [`Dot::MAX_SEQ`].
    #[inline]
    pub fn dot(&mut self) -> Result<Dot, DecodeError> {
        if self.is_compact() {
            return self.compact_dot();
        }
        let dot = Dot::new(self.replica()?, self.u64()?);
        match dot.seq {
            0 => Err(self.invalid("sequence number is zero")),
            seq if seq > Dot::MAX_SEQ => Err(self.limit("sequence number")),
            _ => Ok(dot),
        }
    }

    /// That nothing is left.
    ///
    /// # Errors
    /// [`DecodeError::Trailing`].
    #[inline]
    pub fn end(&self) -> Result<(), DecodeError> {
        match self.remaining() {
            0 => Ok(()),
            left => Err(DecodeError::Trailing { left }),
        }
    }
}
