//! Version vectors, which record how many events of each replica have been seen.

use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;

use crate::clock::id::{Dot, ReplicaId, Span};
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::util::sorted_map::{GallopCursor, is_small_batch};

/// A version vector: for each replica, the sequence number of the latest event seen. All earlier events of
/// that replica have been seen too.
///
/// [`PartialOrd`] gives the causal order: `a < b` if `b` has seen everything that `a` has and more. If each
/// has seen an event that the other lacks, they are concurrent and `partial_cmp` returns `None`. Comparing
/// and merging take `O(replicas)` time.
///
/// Common mistakes:
/// - *`!(a <= b)` does not mean `a > b`.* The vectors may be concurrent. Match on `partial_cmp`, or use
///   [`covers`](Self::covers).
/// - *A vector cannot have gaps.* Raising an entry past a gap claims that the events in the gap were seen. If
///   events arrive out of order, use a [`CausalContext`](crate::context::CausalContext).
/// - *An id belongs to one writer and must not be reused.* If a copied file or a restored backup continues
///   under its old id, two events get the same dot, and vectors compare incorrectly from then on. Use a new
///   id.
/// - *A vector counts events, not time.* A greater sum or a longer vector does not mean later.
/// - *The [`meet`](Self::meet) contains the events that both have seen.* It need not be a version that any
///   replica ever had.
///
/// ```
/// use crdt::{Dot, ReplicaId, VersionVector};
/// let (a, b) = (ReplicaId::from_u128(1), ReplicaId::from_u128(2));
/// let one: VersionVector = [(a, 3)].into_iter().collect();
/// let two: VersionVector = [(a, 2), (b, 1)].into_iter().collect();
/// assert_eq!(one.partial_cmp(&two), None); // concurrent
/// let both = one.clone().merged(&two);
/// assert!(one < both && two < both);
/// assert!(both.contains(Dot::new(a, 3)));
/// ```
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct VersionVector {
    /// Sorted by replica; no entry is 0.
    entries: Vec<(ReplicaId, u64)>,
}

impl VersionVector {
    /// Creates an empty version vector.
    pub const fn new() -> Self {
        VersionVector { entries: Vec::new() }
    }

    /// Returns the sequence number of the latest event seen from `replica`, or 0 if there is none. Takes
    /// `O(log replicas)` time.
    ///
    /// ```
    /// use crdt::{Dot, ReplicaId, VersionVector};
    /// let (a, b) = (ReplicaId::from_u128(1), ReplicaId::from_u128(2));
    /// let version: VersionVector = [(a, 3), (b, 1)].into_iter().collect();
    /// assert_eq!((version.get(a), version.get(ReplicaId::from_u128(9))), (3, 0));
    /// ```
    pub fn get(&self, replica: ReplicaId) -> u64 {
        match self.entries.binary_search_by_key(&replica, |e| e.0) {
            Ok(i) => self.entries[i].1,
            Err(_) => 0,
        }
    }

    /// Returns `true` if the event has been seen.
    ///
    /// ```
    /// use crdt::{Dot, ReplicaId, VersionVector};
    /// let (a, b) = (ReplicaId::from_u128(1), ReplicaId::from_u128(2));
    /// let version: VersionVector = [(a, 3), (b, 1)].into_iter().collect();
    /// assert!(version.contains(Dot::new(a, 3)) && !version.contains(Dot::new(b, 2)));
    /// ```
    pub fn contains(&self, dot: Dot) -> bool {
        dot.seq <= self.get(dot.replica)
    }

    /// The entries, for lookups in order.
    pub(crate) fn walk(&self) -> GallopCursor<'_, ReplicaId, u64> {
        GallopCursor::new(&self.entries)
    }

    /// Returns `true` if no event has been seen.
    ///
    /// ```
    /// # use crdt::{ReplicaId, VersionVector};
    /// let mut version = VersionVector::new();
    /// assert!(version.is_empty());
    /// version.advance(ReplicaId::from_u128(1), 1);
    /// assert!(!version.is_empty());
    /// ```
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns the number of replicas from which events have been seen.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the total number of events that have been seen.
    ///
    /// ```
    /// # use crdt::{ReplicaId, VersionVector};
    /// let version: VersionVector = [(ReplicaId::from_u128(1), 3), (ReplicaId::from_u128(2), 4)].into_iter().collect();
    /// assert_eq!((version.total(), version.len()), (7, 2));
    /// ```
    pub fn total(&self) -> u64 {
        self.entries.iter().fold(0, |n, e| n.saturating_add(e.1))
    }

    /// Iterates over the replicas and their latest sequence numbers, in order of replica id.
    ///
    /// ```
    /// # use crdt::{ReplicaId, VersionVector};
    /// let (a, b) = (ReplicaId::from_u128(1), ReplicaId::from_u128(2));
    /// let version: VersionVector = [(b, 4), (a, 3)].into_iter().collect();
    /// assert_eq!(version.iter().collect::<Vec<_>>(), [(a, 3), (b, 4)]);
    /// ```
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (ReplicaId, u64)> + '_ {
        self.entries.iter().copied()
    }

    /// Raises the entry of `replica` to at least `seq`. Returns whether that changed anything.
    ///
    /// ```
    /// use crdt::{ReplicaId, VersionVector};
    /// let a = ReplicaId::from_u128(1);
    /// let mut version = VersionVector::new();
    /// assert!(version.advance(a, 3) && !version.advance(a, 2)); // entries never go down
    /// assert_eq!(version.get(a), 3);
    /// ```
    pub fn advance(&mut self, replica: ReplicaId, seq: u64) -> bool {
        if seq == 0 {
            return false;
        }
        if self.entries.last().is_none_or(|last| last.0 < replica) {
            self.insert(self.entries.len(), (replica, seq)); // the usual case: entries arrive in order
            return true;
        }
        match self.entries.binary_search_by_key(&replica, |e| e.0) {
            Ok(i) if self.entries[i].1 >= seq => false,
            Ok(i) => {
                self.entries[i].1 = seq;
                true
            }
            Err(i) => {
                self.insert(i, (replica, seq));
                true
            }
        }
    }

    fn insert(&mut self, at: usize, entry: (ReplicaId, u64)) {
        self.entries.reserve_exact(usize::from(self.entries.is_empty())); // there may be very many vectors with one author
        self.entries.insert(at, entry);
    }

    /// Adds the next `n` events of a replica; `n` must not be 0. Returns the number of the event before them.
    #[cfg(feature = "doc")]
    #[inline]
    pub(crate) fn take(&mut self, replica: ReplicaId, n: u64) -> u64 {
        match self.entries.binary_search_by_key(&replica, |e| e.0) {
            Ok(i) => {
                self.entries[i].1 += n;
                self.entries[i].1 - n
            }
            Err(i) => {
                self.insert(i, (replica, n));
                0
            }
        }
    }

    /// Adds a run of events if it leaves no gap after those seen; returns whether it did.
    pub(crate) fn follow(&mut self, span: Span) -> bool {
        match self.entries.binary_search_by_key(&span.replica, |e| e.0) {
            Ok(i) if span.after <= self.entries[i].1 => {
                self.entries[i].1 = self.entries[i].1.max(span.to);
                true
            }
            Err(i) if span.after == 0 && span.to > 0 => {
                self.insert(i, (span.replica, span.to));
                true
            }
            _ => false,
        }
    }

    /// Lowers the entry of `replica` to at most `seq`.
    #[cfg(feature = "sync")]
    pub(crate) fn lower(&mut self, replica: ReplicaId, seq: u64) {
        if let Ok(i) = self.entries.binary_search_by_key(&replica, |e| e.0) {
            if seq == 0 {
                self.entries.remove(i);
            } else {
                self.entries[i].1 = self.entries[i].1.min(seq);
            }
        }
    }

    /// Raises every entry to at least that of `other` (the join).
    ///
    /// ```
    /// use crdt::{ReplicaId, VersionVector};
    /// let (a, b) = (ReplicaId::from_u128(1), ReplicaId::from_u128(2));
    /// let one: VersionVector = [(a, 3)].into_iter().collect();
    /// let two: VersionVector = [(a, 2), (b, 1)].into_iter().collect();
    /// let mut both = one.clone();
    /// both.merge(&two);
    /// assert_eq!((both.get(a), both.get(b)), (3, 1));
    /// ```
    pub fn merge(&mut self, other: &VersionVector) {
        if self.entries.is_empty() {
            self.entries.clone_from(&other.entries);
            return;
        }
        if is_small_batch(other.len(), self.len()) {
            for (replica, seq) in other.iter() {
                self.advance(replica, seq);
            }
            return;
        }
        let mut theirs = other.iter().peekable();
        let mut all = Vec::with_capacity(self.len().max(other.len()));
        for (replica, seq) in self.entries.drain(..) {
            while let Some(new) = theirs.next_if(|new| new.0 < replica) {
                all.push(new);
            }
            let there = theirs.next_if(|entry| entry.0 == replica).map_or(0, |entry| entry.1);
            all.push((replica, seq.max(there)));
        }
        all.extend(theirs);
        self.entries = all;
    }

    /// Like [`merge`](Self::merge), but consumes `self` and returns the result.
    #[must_use]
    pub fn merged(mut self, other: &VersionVector) -> Self {
        self.merge(other);
        self
    }

    /// Returns the events that both vectors have seen (the meet, or pointwise minimum).
    ///
    /// ```
    /// use crdt::{ReplicaId, VersionVector};
    /// let (a, b) = (ReplicaId::from_u128(1), ReplicaId::from_u128(2));
    /// let one: VersionVector = [(a, 3)].into_iter().collect();
    /// let two: VersionVector = [(a, 2), (b, 1)].into_iter().collect();
    /// assert_eq!(one.meet(&two), [(a, 2)].into_iter().collect());
    /// ```
    #[must_use]
    pub fn meet(&self, other: &VersionVector) -> Self {
        self.iter().map(|(r, seq)| (r, seq.min(other.get(r)))).collect()
    }

    /// Returns `true` if this vector contains every event of `other`.
    ///
    /// ```
    /// use crdt::{ReplicaId, VersionVector};
    /// let (a, b) = (ReplicaId::from_u128(1), ReplicaId::from_u128(2));
    /// let one: VersionVector = [(a, 3)].into_iter().collect();
    /// let two: VersionVector = [(a, 2), (b, 1)].into_iter().collect();
    /// assert!(!one.covers(&two) && !two.covers(&one)); // concurrent
    /// assert!(one.covers(&one.meet(&two)));
    /// ```
    pub fn covers(&self, other: &VersionVector) -> bool {
        let mut here = self.walk();
        other.iter().all(|(r, seq)| here.get(&r).is_some_and(|seen| *seen >= seq))
    }

    /// Iterates over the runs of events that this vector contains and `other` lacks, in order of replica id.
    ///
    /// ```
    /// use crdt::{ReplicaId, VersionVector};
    /// let (a, b) = (ReplicaId::from_u128(1), ReplicaId::from_u128(2));
    /// let one: VersionVector = [(a, 3)].into_iter().collect();
    /// let two: VersionVector = [(a, 2), (b, 1)].into_iter().collect();
    /// let lacks: Vec<_> = one.since(&two).collect();
    /// assert_eq!((lacks.len(), lacks[0].replica, lacks[0].after, lacks[0].to), (1, a, 2, 3));
    /// ```
    pub fn since<'a>(&'a self, other: &'a VersionVector) -> impl Iterator<Item = Span> + 'a {
        // Both are sorted, so one pass finds all of them.
        let mut rest = other.entries.iter().peekable();
        self.iter().filter_map(move |(replica, to)| {
            while rest.next_if(|entry| entry.0 < replica).is_some() {}
            let after = rest.peek().filter(|entry| entry.0 == replica).map_or(0, |entry| entry.1);
            (after < to).then_some(Span { replica, after, to })
        })
    }
}

impl FromIterator<(ReplicaId, u64)> for VersionVector {
    fn from_iter<I: IntoIterator<Item = (ReplicaId, u64)>>(iter: I) -> Self {
        let mut v = VersionVector::new();
        for (replica, seq) in iter {
            v.advance(replica, seq);
        }
        v
    }
}

/// The order of two versions, given whether the first covers the second, and the second the first.
pub(crate) fn causal_order(covers: bool, is_covered: bool) -> Option<Ordering> {
    match (covers, is_covered) {
        (true, true) => Some(Ordering::Equal),
        (true, false) => Some(Ordering::Greater),
        (false, true) => Some(Ordering::Less),
        (false, false) => None,
    }
}

impl PartialOrd for VersionVector {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        causal_order(self.covers(other), other.covers(self))
    }
}

impl fmt::Debug for VersionVector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl Encode for VersionVector {
    fn encode(&self, w: &mut Writer) {
        w.u64(self.entries.len() as u64);
        for (replica, seq) in self.iter() {
            w.replica(replica);
            w.u64(seq);
        }
    }
}

impl Decode for VersionVector {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let n = r.count(2)?;
        let mut entries: Vec<(ReplicaId, u64)> = Vec::with_capacity(n);
        for _ in 0..n {
            let replica = r.replica()?;
            let seq = r.u64()?;
            if seq > Dot::MAX_SEQ {
                return Err(r.limit("sequence number"));
            }
            if seq == 0 || entries.last().is_some_and(|last| last.0 >= replica) {
                return Err(r.invalid("version vector entries must be sorted and non-zero"));
            }
            entries.push((replica, seq));
        }
        Ok(VersionVector { entries })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: ReplicaId = ReplicaId::from_u128(1);
    const B: ReplicaId = ReplicaId::from_u128(2);

    #[test]
    fn order_is_causality() {
        let empty = VersionVector::new();
        let a1: VersionVector = [(A, 1)].into_iter().collect();
        let b1: VersionVector = [(B, 1)].into_iter().collect();
        assert!(empty < a1);
        assert_eq!(a1.partial_cmp(&b1), None);
        assert_eq!(a1.clone().merged(&b1).meet(&a1), a1);
        assert_eq!(a1.meet(&b1), empty);
    }

    #[test]
    fn since_names_what_the_other_lacks() {
        let mine: VersionVector = [(A, 5), (B, 2)].into_iter().collect();
        let theirs: VersionVector = [(A, 3), (B, 9)].into_iter().collect();
        let lacks: Vec<Span> = mine.since(&theirs).collect();
        assert_eq!(lacks, [Span { replica: A, after: 3, to: 5 }]);
    }

    #[test]
    fn a_run_follows_where_it_leaves_no_gap() {
        let mut v = VersionVector::new();
        let span = |after, to| Span { replica: A, after, to };
        assert!(!v.follow(span(1, 2)) && !v.follow(span(0, 0)));
        assert!(v.follow(span(0, 2)) && v.follow(span(2, 5)) && v.follow(span(3, 4)));
        assert!(!v.follow(span(6, 7)));
        assert_eq!(v.get(A), 5);
    }

    #[cfg(feature = "doc")]
    #[test]
    fn an_entry_can_be_lowered() {
        let mut v: VersionVector = [(A, 5), (B, 2)].into_iter().collect();
        v.lower(A, 7);
        assert_eq!(v.get(A), 5);
        v.lower(A, 3);
        assert_eq!(v.get(A), 3);
        v.lower(A, 0);
        assert_eq!(v, [(B, 2)].into_iter().collect());
    }

    #[test]
    fn zero_is_absence() {
        let mut v = VersionVector::new();
        assert!(!v.advance(A, 0));
        assert!(v.is_empty());
    }
}
