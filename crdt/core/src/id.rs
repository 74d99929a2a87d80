//! Identifiers: a [`ReplicaId`] names a replica, a [`Dot`] one of its events, and a [`Span`] a run of its
//! events.

use alloc::format;
use alloc::string::String;
use core::cmp::Ordering;
use core::fmt;
use core::str::FromStr;

use uuid::Uuid;

/// The id of one writer. It is valid as long as the writer's sequence of events is unbroken.
///
/// A store that was restored from a backup, cloned, or not closed cleanly needs a new id. Ids are compared by
/// their bytes. This order breaks ties between concurrent writes, so the result is the same on every replica.
///
/// This crate generates no random numbers: the caller chooses the id.
///
/// ```
/// use crdt::ReplicaId;
/// let a = ReplicaId::from_u128(1);
/// assert!(a < ReplicaId::from_u128(2));
/// assert_eq!(a.to_string().parse::<ReplicaId>().unwrap(), a);
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct ReplicaId([u8; 16]);

/// Orders ids by their bytes. They are compared as one number for speed, because every search compares ids.
impl Ord for ReplicaId {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        if cfg!(target_family = "wasm") {
            return compare_without_swap(&self.0, &other.0);
        }
        u128::from_be_bytes(self.0).cmp(&u128::from_be_bytes(other.0))
    }
}

/// Compares the first bytes that differ. WebAssembly has no instruction that reverses the bytes of a number.
#[inline]
fn compare_without_swap(a: &[u8; 16], b: &[u8; 16]) -> Ordering {
    match u128::from_le_bytes(*a) ^ u128::from_le_bytes(*b) {
        0 => Ordering::Equal,
        difference => {
            let first = difference.trailing_zeros() as usize / 8;
            a[first].cmp(&b[first])
        }
    }
}

impl PartialOrd for ReplicaId {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl ReplicaId {
    /// The smallest id. Use it as a bound in searches, never as the id of a writer.
    pub const MIN: ReplicaId = ReplicaId([0; 16]);

    /// Wraps 16 bytes.
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        ReplicaId(bytes)
    }

    /// Wraps a number, most significant byte first; useful in tests.
    pub const fn from_u128(n: u128) -> Self {
        ReplicaId(n.to_be_bytes())
    }

    /// Returns the 16 bytes of the id.
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }

    /// Returns a short form for display: the last 4 bytes in hexadecimal.
    pub fn short(&self) -> String {
        let b = &self.0;
        format!("{:02x}{:02x}{:02x}{:02x}", b[12], b[13], b[14], b[15])
    }

    /// Whether this id belongs to the same site as `site`, which the first 64 bits identify.
    pub(crate) fn has_site(self, site: ReplicaId) -> bool {
        self.0[..8] == site.0[..8]
    }

    /// This id with the first 64 bits of `site`.
    #[doc(hidden)]
    pub fn at_site(mut self, site: ReplicaId) -> ReplicaId {
        self.0[..8].copy_from_slice(&site.0[..8]);
        self
    }
}

impl From<Uuid> for ReplicaId {
    fn from(uuid: Uuid) -> Self {
        ReplicaId(*uuid.as_bytes())
    }
}

impl From<ReplicaId> for Uuid {
    fn from(id: ReplicaId) -> Self {
        Uuid::from_bytes(id.0)
    }
}

impl fmt::Display for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Uuid::from_bytes(self.0).fmt(f)
    }
}

impl fmt::Debug for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.short())
    }
}

/// The error returned when a string cannot be parsed as a replica id.
///
/// ```
/// use crdt::{BadReplicaId, ReplicaId};
/// assert_eq!("beef".parse::<ReplicaId>(), Err(BadReplicaId::Length { digits: 4 }));
/// let error = "0000000g-0000-0000-0000-000000000001".parse::<ReplicaId>().unwrap_err();
/// assert!(error.to_string().starts_with("a replica id has 'g' at byte 7"));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BadReplicaId {
    /// The string does not have 32 hexadecimal digits.
    Length {
        /// The number of digits found.
        digits: usize,
    },
    /// The string contains a character that is neither a hexadecimal digit nor a hyphen.
    Digit {
        /// The character.
        found: char,
        /// Its byte offset.
        at: usize,
    },
    /// The hyphens are not after 8, 12, 16 and 20 digits.
    Hyphens,
}

messages! { BadReplicaId {
    Self::Length { digits } => "a replica id needs 32 hexadecimal digits, such as {}; this has {digits}" with EXAMPLE,
    Self::Digit { found, at } =>
        "a replica id has {found:?} at byte {at}; it may only have hexadecimal digits and hyphens, such as {}" with EXAMPLE,
    Self::Hyphens => "a replica id must have its hyphens where {} has them" with EXAMPLE,
} }

/// An example of an id.
const EXAMPLE: &str = "00000000-0000-0000-0000-00000000002a";

impl BadReplicaId {
    fn of(text: &str) -> BadReplicaId {
        match text.char_indices().find(|(_, c)| !c.is_ascii_hexdigit() && *c != '-') {
            Some((at, found)) => BadReplicaId::Digit { found, at },
            None => match text.bytes().filter(u8::is_ascii_hexdigit).count() {
                32 => BadReplicaId::Hyphens,
                digits => BadReplicaId::Length { digits },
            },
        }
    }
}

impl FromStr for ReplicaId {
    type Err = BadReplicaId;

    fn from_str(s: &str) -> Result<Self, BadReplicaId> {
        Uuid::from_str(s).map(Self::from).map_err(|_| BadReplicaId::of(s))
    }
}

/// The id of an event: the replica that wrote it and a sequence number. Each replica numbers its events from
/// 1 without gaps.
///
/// Common mistakes:
/// - *Dots are not ordered by time.* They sort by replica first, so a smaller dot is earlier only within one
///   replica. Use an [`Hlc`](crate::Hlc) for time and a [`VersionVector`](crate::VersionVector) for
///   causality.
/// - *A dot identifies an edit, not a location.* Writing the same key again is a new event with a new dot.
/// - *No two events may have the same dot.* A copied file or a restored backup must continue under a new
///   [`ReplicaId`].
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Dot {
    /// The replica that wrote the event.
    pub replica: ReplicaId,
    /// The sequence number of the event at that replica, starting at 1.
    pub seq: u64,
}

impl Dot {
    /// The greatest number that an event may have. No replica writes that many events; decoding rejects greater
    /// numbers, so that counting never overflows.
    pub const MAX_SEQ: u64 = 1 << 62;

    /// Creates the id of event number `seq` of `replica`.
    pub const fn new(replica: ReplicaId, seq: u64) -> Self {
        Dot { replica, seq }
    }
}

/// Orders dots by replica, then by sequence number. The usual case of equal replicas is tested first.
impl Ord for Dot {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        if cfg!(target_family = "wasm") {
            self.replica.cmp(&other.replica).then(self.seq.cmp(&other.seq))
        } else if self.replica == other.replica {
            self.seq.cmp(&other.seq)
        } else {
            self.replica.cmp(&other.replica)
        }
    }
}

impl PartialOrd for Dot {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Debug for Dot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}:{}", self.replica, self.seq)
    }
}

/// Formats the dot as `REPLICA-SEQ`, with the full replica id.
impl fmt::Display for Dot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.replica, self.seq)
    }
}

/// A run of consecutive events of one replica, numbered `after + 1 ..= to`. A span is never empty.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Span {
    /// The replica that wrote the events.
    pub replica: ReplicaId,
    /// The last event before the span; 0 if it starts with the replica's first event.
    pub after: u64,
    /// The last event in the span.
    pub to: u64,
}

/// The span of a single event.
impl From<Dot> for Span {
    fn from(dot: Dot) -> Self {
        Span { replica: dot.replica, after: dot.seq.saturating_sub(1), to: dot.seq }
    }
}

impl Span {
    /// Returns the number of events in the span.
    #[allow(clippy::len_without_is_empty)] // a span is never empty
    pub const fn len(&self) -> u64 {
        self.to.saturating_sub(self.after)
    }

    /// Whether all events of another span are in this one.
    #[doc(hidden)]
    #[inline]
    pub fn includes(&self, other: &Span) -> bool {
        self.replica == other.replica && self.after <= other.after && other.to <= self.to
    }

    /// The events that it holds.
    #[doc(hidden)]
    #[inline]
    pub fn dots(self) -> impl Iterator<Item = Dot> {
        (self.after + 1..=self.to).map(move |seq| Dot::new(self.replica, seq))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_comparison_for_webassembly_orders_by_bytes() {
        let with = |at: usize, byte| core::array::from_fn(|index| if index == at { byte } else { 0x80 });
        let ids: [[u8; 16]; 64] = core::array::from_fn(|n| with(n / 4, [0, 0x7f, 0x80, 0x81][n % 4]));
        for (a, b) in ids.iter().flat_map(|a| ids.iter().map(move |b| (a, b))) {
            assert_eq!(compare_without_swap(a, b), a.cmp(b));
        }
    }
}
