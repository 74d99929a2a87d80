//! [`Change`] and its encodings.

use alloc::vec::Vec;

#[cfg(doc)]
use super::Replica;
use super::check_effects;
use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::version::VersionVector;
use crate::codec::{
    Decode, DecodeError, DuplicateCheck, Encode, Layout, Reader, Writer, read_body, stand_alone,
};
use crate::dots::{Changes, DotStore, Entries, RemovalLog};
use crate::hlc::Hlc;
use crate::id::Dot;

/// The header of a format from before the first release.
const UNRELEASED: u64 = 2;
/// The two lowest header bits of a change that uses short timestamps.
const SHORT: u64 = 3;

/// A delta of a [`Replica`]: a set of events and their effects.
///
/// A change can carry one edit (an operation), several edits, or the whole state.
///
/// ```
/// use crdt::codec::{from_bytes, to_bytes};
/// use crdt::replica::{Change, Replica};
/// use crdt::{ReplicaId, set::GSet};
/// let mut a: Replica<GSet<String>> = Replica::new(ReplicaId::from_u128(1));
/// let mut both = a.edit(0, |set, cx| set.insert("tea".into(), cx)); // one edit
/// both.join(&a.edit(0, |set, cx| set.insert("milk".into(), cx))); // now two edits
/// let mut b: Replica<GSet<String>> = Replica::new(ReplicaId::from_u128(2));
/// b.apply(&from_bytes::<Change<_>>(&to_bytes(&both))?);
/// assert_eq!(b.value(), a.value());
/// # Ok::<(), crdt::codec::DecodeError>(())
/// ```
#[derive(Clone, Default, PartialEq, Eq, Debug)]
#[doc(alias = "Delta")]
pub struct Change<T> {
    pub(super) events: DotRanges,
    pub(super) clock: Hlc,
    pub(super) removals: RemovalLog,
    /// If not empty, removals up to this version were garbage-collected and are missing from `removals`. An
    /// event up to it that is in `events` but not in `fragment` has been removed.
    pub(super) forgotten: VersionVector,
    pub(super) fragment: T,
}

impl<T: DotStore> Change<T> {
    /// Joins another change into this one, so that it carries the edits of both.
    pub fn join(&mut self, other: &Change<T>) {
        let context = |change: &Change<T>| {
            let mut seen: CausalContext = change.events.iter_ranges().collect();
            change.removals.removed().iter_ranges().for_each(|span| seen.insert_span(span));
            seen
        };
        let (ours, theirs) = (context(self), context(other));
        self.fragment.join(&ours, &other.fragment, &theirs, &mut Changes::default());
        self.events.extend(&other.events);
        self.removals.merge(&other.removals);
        self.forgotten.merge(&other.forgotten);
        self.clock.observe(other.clock);
    }

    /// Returns the events that this change carries.
    pub fn events(&self) -> &DotRanges {
        &self.events
    }

    /// Encodes the change as self-contained bytes.
    ///
    /// Overwriting one map entry that another replica wrote takes about 65 bytes, of which 32 are the two
    /// replica ids.
    ///
    /// The bytes do not describe the type, so only a program with exactly the same type may decode them. See
    /// [`Replica::save_with_type`] for programs whose types differ.
    pub fn to_bytes(&self) -> Vec<u8>
    where
        T: Encode,
    {
        let entries = self.removals.shortest(self.last());
        let mut w = Writer::new().in_short(core::iter::empty());
        self.events.encode(&mut w);
        self.clock.encode(&mut w);
        self.removals.encode_as(entries, &mut w);
        if !self.forgotten.is_empty() {
            self.forgotten.encode(&mut w);
        }
        self.fragment.encode(&mut w);
        let flags = u64::from(!self.forgotten.is_empty()) | u64::from(entries.number()) << 1;
        stand_alone(w, |whole, replicas| whole.u64(replicas << 5 | flags << 2 | SHORT))
    }

    /// Returns the last event, if the events form a single run.
    fn last(&self) -> Option<Dot> {
        let mut spans = self.events.iter_ranges();
        let span = spans.next()?;
        spans.next().is_none().then_some(Dot::new(span.replica, span.to))
    }

    /// Decodes bytes that [`to_bytes`](Self::to_bytes) wrote.
    ///
    /// # Errors
    /// Fails if the bytes are not the canonical encoding of a change, or use a newer format.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError>
    where
        T: Encode + Decode,
    {
        Self::from_bytes_in(bytes, &Layout::Positional)
    }

    /// Like [`from_bytes`](Self::from_bytes), for any layout without frames.
    pub(crate) fn from_bytes_in(bytes: &[u8], layout: &Layout) -> Result<Self, DecodeError>
    where
        T: Decode,
    {
        let mut r = Reader::new(bytes, &[]);
        match r.u64()? {
            head if head & 3 == SHORT => {
                let flags = head >> 2 & 7;
                read_body(
                    r,
                    head >> 5,
                    |r| r.in_short(core::iter::empty()).in_layout(layout),
                    |r| Self::decode_short(flags, r),
                )
            }
            found @ UNRELEASED => Err(DecodeError::Unreleased { found }),
            found if found > SHORT => Err(DecodeError::Version { found, known: SHORT }),
            _ => Err(r.invalid("unknown change format")),
        }
    }

    /// Reads the start of an encoded change, which tells how many replica ids follow.
    pub(crate) fn count_replicas(r: &mut Reader<'_>) -> Result<u64, DecodeError> {
        match r.u64()? {
            head if head & 3 == SHORT => Ok(head >> 5),
            _ => Err(r.invalid("unknown change format")),
        }
    }

    /// Decodes the body that [`to_bytes`](Self::to_bytes) wrote after the header.
    fn decode_short(flags: u64, r: &mut Reader<'_>) -> Result<Self, DecodeError>
    where
        T: Decode,
    {
        let mut change =
            Change { events: DotRanges::decode(r)?, clock: Hlc::decode(r)?, ..Change::default() };
        let last = change.last();
        let entries = Entries::numbered((flags >> 1) as u8, last);
        let entries = entries.ok_or_else(|| r.invalid("unknown encoding of removals"))?;
        change.removals = RemovalLog::decode_as(entries, last, r)?;
        if flags & 1 == 1 {
            change.forgotten = VersionVector::decode(r)?;
            if change.forgotten.is_empty() {
                return Err(r.invalid("garbage collection horizon is flagged but empty"));
            }
        }
        change.fragment = r.with_duplicate_check(DuplicateCheck::Part, T::decode)?;
        change.checked(r)
    }

    /// Checks that every value and removal belongs to one of the change's events.
    fn checked(self, r: &Reader<'_>) -> Result<Self, DecodeError> {
        let own = |dot| self.events.contains(dot);
        check_effects(&self.fragment, &self.removals, own).map_err(|what| r.invalid(what))?;
        Ok(self)
    }
}

impl<T: Encode> Encode for Change<T> {
    fn encode(&self, w: &mut Writer) {
        self.events.encode(w);
        self.clock.encode(w);
        self.removals.encode(w);
        self.forgotten.encode(w);
        self.fragment.encode(w);
    }
}

impl<T: Decode + DotStore> Decode for Change<T> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let change = Change {
            events: DotRanges::decode(r)?,
            clock: Hlc::decode(r)?,
            removals: RemovalLog::decode(r)?,
            forgotten: VersionVector::decode(r)?,
            fragment: r.with_duplicate_check(DuplicateCheck::Part, T::decode)?,
        };
        change.checked(r)
    }
}
