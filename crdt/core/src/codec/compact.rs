//! The compact encoding, which delta-codes dots, timestamps and map keys against their predecessors.
//!
//! Snapshots use it because they hold long runs of similar values. Deltas hold few values, and use a variant
//! with short timestamps, which start from a recent epoch and omit a predictable counter.

use alloc::vec::Vec;

use smallvec::SmallVec;

use super::{Decode, DecodeError, Encode, Reader, Writer};
use crate::hlc::Hlc;
use crate::id::Dot;

/// The values that were last written or read, against which the next ones are coded.
#[derive(Clone, Debug, Default)]
pub(super) struct Previous {
    /// The replica of the last dot, by its index in the table.
    replica: usize,
    /// For each replica in the table, its last sequence number. Starts at 1.
    seqs: SmallVec<u64, 2>,
    stamp: u64,
    key: PreviousKey,
    /// Whether a map key is being written or read.
    in_key: bool,
    /// Whether timestamps use the short form.
    short: bool,
}

/// The longest prefix that a key may share with the previous one. This limits how far input can expand.
const MAX_SHARED: usize = 255;
/// The exclusive limit on a step that fits into the header of a single value.
const MAX_STEP: u64 = 1 << 62;
/// The bits of a timestamp that hold its logical counter.
const COUNTER: u64 = 0xffff;
/// The epoch of short timestamps, 1 January 2024. A first timestamp takes six bytes until 2058, and seven
/// back to 1970.
const EPOCH: Hlc = Hlc::new(1_704_067_200_000, 0);

/// Most keys have at most this many bytes, and need no allocation.
const SHORT_KEY: usize = 47;

/// The bytes of the previous key.
#[derive(Clone, Debug)]
enum PreviousKey {
    Short { len: u8, bytes: [u8; SHORT_KEY] },
    Long(Vec<u8>),
}

impl Default for PreviousKey {
    #[inline]
    fn default() -> Self {
        PreviousKey::Short { len: 0, bytes: [0; SHORT_KEY] }
    }
}

impl PreviousKey {
    #[inline]
    fn get(&self) -> &[u8] {
        match self {
            PreviousKey::Short { len, bytes } => &bytes[..usize::from(*len)],
            PreviousKey::Long(bytes) => bytes,
        }
    }

    /// Keeps the first `shared` bytes, and appends `rest`.
    #[inline]
    fn replace_after(&mut self, shared: usize, rest: &[u8]) {
        let end = shared + rest.len();
        match self {
            PreviousKey::Short { len, bytes } if end <= SHORT_KEY => {
                bytes[shared..end].copy_from_slice(rest);
                *len = end as u8;
            }
            _ => self.replace_long(shared, rest),
        }
    }

    fn replace_long(&mut self, shared: usize, rest: &[u8]) {
        let mut bytes = match self {
            PreviousKey::Short { .. } => self.get().to_vec(),
            PreviousKey::Long(bytes) => core::mem::take(bytes),
        };
        bytes.truncate(shared);
        bytes.extend_from_slice(rest);
        *self = PreviousKey::Long(bytes);
    }
}

impl Previous {
    /// The counter that a short timestamp has if it omits one: the previous counter within the same
    /// millisecond, and otherwise 0.
    fn counter(&self, millis: u64) -> u64 {
        if Hlc::from_bits(self.stamp).millis() == millis { self.stamp & COUNTER } else { 0 }
    }

    #[inline]
    fn seq(&mut self, replica: usize) -> &mut u64 {
        if replica >= self.seqs.len() {
            self.add_replicas(replica + 1);
        }
        &mut self.seqs[replica]
    }

    #[cold]
    fn add_replicas(&mut self, len: usize) {
        self.seqs.resize(len, 1);
    }

    /// Records a dot. Returns whether its replica is that of the previous dot, and its distance from that
    /// replica's previous sequence number.
    #[inline]
    fn step(&mut self, replica: usize, seq: u64) -> (bool, i64) {
        let last = self.seq(replica);
        let step = seq.wrapping_sub(*last) as i64;
        *last = seq;
        (core::mem::replace(&mut self.replica, replica) == replica, step)
    }
}

#[inline]
fn zigzag(n: i64) -> u64 {
    ((n << 1) ^ (n >> 63)) as u64
}

#[inline]
fn unzigzag(n: u64) -> i64 {
    (n >> 1) as i64 ^ -((n & 1) as i64)
}

/// Defines the methods that switch encodings, for both the writer and the reader.
macro_rules! forms {
    ($($type:ty),*) => {$(impl $type {
        /// Switches to the compact encoding.
        #[doc(hidden)]
        pub fn in_compact(mut self) -> Self {
            self.compact = Some(Previous::default());
            self
        }

        /// Switches to the compact encoding with short timestamps. `first` gives the starting sequence
        /// numbers of the replicas in the table; others start at 1.
        #[doc(hidden)]
        #[inline]
        pub fn begin_short(&mut self, first: impl Iterator<Item = u64>) {
            let previous = self.compact.insert(Previous::default());
            previous.short = true;
            previous.stamp = EPOCH.to_bits();
            for seq in first {
                previous.seqs.push(seq);
            }
        }

        /// Like [`begin_short`](Self::begin_short), by value.
        pub(crate) fn in_short(mut self, first: impl Iterator<Item = u64>) -> Self {
            self.begin_short(first);
            self
        }

        /// Switches back to the plain encoding.
        #[doc(hidden)]
        #[inline]
        pub fn end_compact(&mut self) {
            self.compact = None;
        }

        #[inline]
        pub(crate) fn is_compact(&self) -> bool {
            self.compact.is_some()
        }
    })*};
}

forms! { Writer, Reader<'_> }

impl Writer {
    pub(super) fn compact_dot(&mut self, dot: Dot) {
        let replica = self.intern(dot.replica);
        let Some(last) = &mut self.compact else { return };
        let (same, step) = last.step(replica as usize, dot.seq);
        if same {
            self.u64(zigzag(step) << 1);
        } else {
            self.u64(replica << 1 | 1);
            self.i64(step);
        }
    }

    /// Writes the number of values that follow, each with its dot.
    pub(crate) fn values(&mut self, count: usize) {
        let shift = u32::from(self.is_compact());
        self.u64((count as u64) << shift);
    }

    /// Writes the header and the dot of a single value.
    pub(crate) fn only(&mut self, dot: Dot) {
        if !self.is_compact() {
            self.u64(1);
            return self.removable_dot(dot);
        }
        let replica = self.intern(dot.replica);
        let Some(last) = &mut self.compact else { return };
        let (same, step) = last.step(replica as usize, dot.seq);
        if same && zigzag(step) < MAX_STEP {
            self.u64(zigzag(step) << 2 | 1);
        } else {
            self.u64(replica << 2 | 3);
            self.i64(step);
        }
    }

    /// Writes a timestamp.
    #[inline]
    pub(crate) fn stamp(&mut self, bits: u64) {
        match &mut self.compact {
            None => self.u64(bits),
            Some(last) if last.short => self.short_stamp(bits),
            Some(last) => {
                let step = bits.wrapping_sub(core::mem::replace(&mut last.stamp, bits));
                self.i64(step as i64);
            }
        }
    }

    #[inline(never)]
    fn short_stamp(&mut self, bits: u64) {
        let Some(last) = &mut self.compact else { return };
        let millis = |bits| Hlc::from_bits(bits).millis();
        let step = millis(bits).wrapping_sub(millis(last.stamp)) as i64;
        let (counter, implied) = (bits & COUNTER, last.counter(millis(bits)));
        last.stamp = bits;
        self.u64(zigzag(step) << 1 | u64::from(counter != implied));
        if counter != implied {
            self.u64(counter);
        }
    }

    /// Writes a map key. Keys must be written in order.
    #[doc(hidden)]
    pub fn key<K: Encode>(&mut self, key: &K) {
        self.compact.iter_mut().for_each(|last| last.in_key = true);
        key.encode(self);
        self.compact.iter_mut().for_each(|last| last.in_key = false);
    }

    /// Writes a string. Within a key, it omits the prefix shared with the previous key. Only
    /// [`Reader::string`] can read the result, so this is used only for the keys of documents.
    #[doc(hidden)]
    pub fn string(&mut self, s: &str) {
        let Some(last) = self.compact.as_mut().filter(|last| last.in_key) else { return self.str(s) };
        let both = last.key.get().iter().zip(s.as_bytes()).take(MAX_SHARED);
        let shared = both.take_while(|(a, b)| a == b).count();
        last.key.replace_after(shared, &s.as_bytes()[shared..]);
        self.u64(shared as u64);
        self.bytes(&s.as_bytes()[shared..]);
    }
}

impl Reader<'_> {
    pub(super) fn compact_dot(&mut self) -> Result<Dot, DecodeError> {
        let head = self.u64()?;
        if head & 1 == 0 {
            return self.dot_after(None, unzigzag(head >> 1)).map(|(dot, _)| dot);
        }
        let step = self.i64()?;
        let (dot, same) = self.dot_after(Some(head >> 1), step)?;
        if same { Err(self.invalid("dot is not in its shortest form")) } else { Ok(dot) }
    }

    /// Returns the dot that is `step` past the previous one of `replica`, and whether that is the replica of
    /// the previous dot. `None` stands for that replica.
    #[inline]
    fn dot_after(&mut self, replica: Option<u64>, step: i64) -> Result<(Dot, bool), DecodeError> {
        let before = self.compact.as_ref().map_or(0, |last| last.replica);
        let id = self.replica_at(replica.unwrap_or(before as u64))?;
        let at = replica.map_or(before, |at| at as usize);
        let out_of_range = DecodeError::Invalid { at: self.position(), what: "sequence number out of range" };
        let Some(previous) = &mut self.compact else { return Err(out_of_range) };
        let last = previous.seq(at);
        let seq = last.checked_add_signed(step).filter(|seq| (1..=Dot::MAX_SEQ).contains(seq));
        let Some(seq) = seq else { return Err(out_of_range) };
        *last = seq;
        previous.replica = at;
        Ok((Dot::new(id, seq), at == before))
    }

    /// Reads what [`Writer::values`] or [`Writer::only`] wrote: the number of values, and the dot of a single
    /// one.
    pub(crate) fn values(&mut self) -> Result<(usize, Option<Dot>), DecodeError> {
        if !self.is_compact() {
            let n = self.count(2)?;
            return Ok((n, if n == 1 { Some(self.dot()?) } else { None }));
        }
        let head = self.u64()?;
        let dot = match head & 3 {
            1 => self.dot_after(None, unzigzag(head >> 2))?.0,
            3 => {
                let step = self.i64()?;
                let (dot, same) = self.dot_after(Some(head >> 2), step)?;
                if same && zigzag(step) < MAX_STEP {
                    return Err(self.invalid("dot is not in its shortest form"));
                }
                dot
            }
            _ if head >> 1 > self.remaining() as u64 => {
                return Err(self.limit("item count exceeds the remaining input"));
            }
            _ => return Ok(((head >> 1) as usize, None)),
        };
        Ok((1, Some(dot)))
    }

    /// Reads a timestamp.
    #[inline]
    pub(crate) fn stamp(&mut self) -> Result<u64, DecodeError> {
        if !self.is_compact() {
            return self.u64();
        }
        if self.compact.as_ref().is_some_and(|last| last.short) {
            return self.short_stamp();
        }
        let step = self.i64()?;
        let Some(last) = &mut self.compact else { return Ok(0) };
        last.stamp = last.stamp.wrapping_add(step as u64);
        Ok(last.stamp)
    }

    /// Reads several timestamps.
    ///
    /// # Errors
    /// If one is malformed.
    #[doc(hidden)]
    pub fn stamps(&mut self, count: usize) -> Result<Vec<Hlc>, DecodeError> {
        let Some(previous) = self.compact.as_ref().filter(|previous| !previous.short) else {
            return (0..count).map(|_| Hlc::decode(self)).collect();
        };
        let stamps = self.sums(count, previous.stamp as i64)?;
        if let Some((previous, last)) = self.compact.as_mut().zip(stamps.last()) {
            previous.stamp = *last as u64;
        }
        Ok(stamps.into_iter().map(|bits| Hlc::from_bits(bits as u64)).collect())
    }

    #[inline]
    fn short_stamp(&mut self) -> Result<u64, DecodeError> {
        let head = self.u64()?;
        let explicit = if head & 1 == 1 { Some(self.u64()?) } else { None };
        let at = self.position();
        let invalid = |what| DecodeError::Invalid { at, what };
        let Some(last) = &mut self.compact else { return Ok(0) };
        let millis = Hlc::from_bits(last.stamp).millis().checked_add_signed(unzigzag(head >> 1));
        let millis =
            millis.filter(|millis| *millis < 1 << 48).ok_or_else(|| invalid("timestamp out of range"))?;
        let implied = last.counter(millis);
        let counter = explicit.unwrap_or(implied);
        if explicit == Some(implied) || counter > COUNTER {
            return Err(invalid("timestamp is not in its shortest form"));
        }
        last.stamp = millis << 16 | counter;
        Ok(last.stamp)
    }

    /// Reads a map key.
    #[doc(hidden)]
    pub fn key<K: Decode>(&mut self) -> Result<K, DecodeError> {
        self.compact.iter_mut().for_each(|last| last.in_key = true);
        let key = K::decode(self);
        self.compact.iter_mut().for_each(|last| last.in_key = false);
        key
    }

    /// Reads what [`Writer::string`] wrote.
    #[doc(hidden)]
    pub fn string<T>(&mut self, make: impl FnOnce(&str) -> T) -> Result<T, DecodeError> {
        if !self.compact.as_ref().is_some_and(|last| last.in_key) {
            return self.str().map(make);
        }
        let (shared, rest) = (self.u64()?, self.bytes()?);
        let at = self.position();
        let invalid = |what| DecodeError::Invalid { at, what };
        let Some(last) = &mut self.compact else { return Err(invalid("text is not UTF-8")) };
        if shared > last.key.get().len().min(MAX_SHARED) as u64 {
            return Err(invalid("shared prefix is longer than the previous key"));
        }
        let shared = shared as usize;
        if shared < MAX_SHARED && rest.first().is_some_and(|next| last.key.get().get(shared) == Some(next)) {
            return Err(invalid("shared key prefix is not the longest possible"));
        }
        last.key.replace_after(shared, rest);
        core::str::from_utf8(last.key.get()).map(make).map_err(|_| invalid("text is not UTF-8"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::ReplicaId;
    use alloc::string::String;
    use proptest::prelude::*;

    #[derive(PartialEq, Debug)]
    struct Key(String);

    impl Encode for Key {
        fn encode(&self, w: &mut Writer) {
            w.string(&self.0);
        }
    }

    impl Decode for Key {
        fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
            r.string(|s| Key(s.into()))
        }
    }

    #[derive(Clone, Debug)]
    enum Step {
        Dot(u8, u64),
        Only(u8, u64),
        Values(usize),
        Stamp(u64),
        Key(String),
        Str(String),
    }

    fn step() -> impl Strategy<Value = Step> {
        let seq = || prop_oneof![1..100u64, Just(Dot::MAX_SEQ), 1..Dot::MAX_SEQ];
        prop_oneof![
            (0..3u8, seq()).prop_map(|(replica, seq)| Step::Dot(replica, seq)),
            (0..3u8, seq()).prop_map(|(replica, seq)| Step::Only(replica, seq)),
            (0..3usize).prop_map(|n| Step::Values(n * 2)),
            any::<u64>().prop_map(Step::Stamp),
            (EPOCH.to_bits()..EPOCH.to_bits() + (3 << 16)).prop_map(Step::Stamp),
            "[aé]{0,3}|a{300}b?".prop_map(Step::Key),
            "[aé]{0,3}".prop_map(Step::Str),
        ]
    }

    fn dot(replica: u8, seq: u64) -> Dot {
        Dot::new(ReplicaId::from_u128(replica.into()), seq)
    }

    proptest! {
        #[test]
        fn compact_values_round_trip(steps in prop::collection::vec(step(), 0..30), short: bool) {
            let w = Writer::new();
            let mut w = if short { w.in_short([1, 7].into_iter()) } else { w.in_compact() };
            for step in &steps {
                match step {
                    Step::Dot(replica, seq) => w.dot(dot(*replica, *seq)),
                    Step::Only(replica, seq) => w.only(dot(*replica, *seq)),
                    Step::Values(n) => w.values(*n),
                    Step::Stamp(stamp) => w.stamp(*stamp),
                    Step::Key(key) => w.key(&Key(key.clone())),
                    Step::Str(s) => s.encode(&mut w),
                }
            }
            w.raw(&[0; 4]); // so that counts are not too large
            let (body, table) = w.into_parts();
            let r = Reader::new(&body, &table);
            let mut r = if short { r.in_short([1, 7].into_iter()) } else { r.in_compact() };
            for step in steps {
                match step {
                    Step::Dot(replica, seq) => prop_assert_eq!(r.dot(), Ok(dot(replica, seq))),
                    Step::Only(replica, seq) => prop_assert_eq!(r.values(), Ok((1, Some(dot(replica, seq))))),
                    Step::Values(n) => prop_assert_eq!(r.values(), Ok((n, None))),
                    Step::Stamp(stamp) => prop_assert_eq!(r.stamp(), Ok(stamp)),
                    Step::Key(key) => prop_assert_eq!(r.key::<Key>(), Ok(Key(key))),
                    Step::Str(s) => prop_assert_eq!(String::decode(&mut r), Ok(s)),
                }
            }
            prop_assert_eq!(r.remaining(), 4);
        }

        #[test]
        fn one_value_has_one_form(bytes in prop::collection::vec(0..12u8, 1..20), short: bool) {
            let table = [1, 2].map(ReplicaId::from_u128);
            let (r, w) = (Reader::new(&bytes, &table), Writer::with_table(table));
            let (mut r, mut w) = if short {
                (r.in_short([3].into_iter()), w.in_short([3].into_iter()))
            } else {
                (r.in_compact(), w.in_compact())
            };
            let mut at = 0;
            while copy(&mut r, &mut w).is_ok() {
                at = r.position();
                prop_assert_eq!(w.len(), at);
            }
            prop_assert_eq!(&w.into_body()[..at], &bytes[..at]);
        }
    }

    /// Reads a value of some kind and writes it again.
    fn copy(r: &mut Reader<'_>, w: &mut Writer) -> Result<(), DecodeError> {
        match r.u8()? {
            0 => {
                let dot = r.dot()?;
                w.u8(0);
                w.dot(dot);
            }
            1 => {
                let (n, only) = r.values()?;
                w.u8(1);
                match only {
                    Some(dot) => w.only(dot),
                    None => w.values(n),
                }
            }
            2 => {
                let stamp = r.stamp()?;
                w.u8(2);
                w.stamp(stamp);
            }
            other => w.u8(other),
        }
        Ok(())
    }
}
