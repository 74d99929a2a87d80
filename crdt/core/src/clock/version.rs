//! Version vectors, which record how many events of each replica have been seen.

mod iter;
mod list;
mod shared;
mod tree;

use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};

use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::id::{Dot, ReplicaId, Span};
use crate::util::gallop::{GallopCursor, is_small_batch};
use crate::util::sort::LeanSort;
pub use iter::VersionVectorIter;
use list::Entry;
pub use list::entry_hash;
use shared::Shared;
use tree::{Iter, Tree};

/// A version with more entries than this is a tree.
const MAX_LIST: usize = 128;
/// A version with at most this many entries is short enough without its heads.
pub const MAX_WITHOUT_HEADS: usize = 4;

/// A version vector: for each replica, the sequence number of the latest event seen. All earlier events of
/// that replica have been seen too.
///
/// [`PartialOrd`] gives the causal order: `a < b` if `b` has seen everything that `a` has and more. If each
/// has seen an event that the other lacks, they are concurrent and `partial_cmp` returns `None`.
///
/// Replicas that no longer write cost little. Copies of a large vector share their memory, so cloning takes
/// constant time. Comparing and merging take `O(replicas)` time at first, and from then on only time for the
/// entries that have changed.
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
#[derive(Clone)]
pub struct VersionVector(Entries);

#[derive(Clone)]
enum Entries {
    /// Sorted by replica.
    List(Vec<Entry>),
    /// The entries, and the [heads](VersionVector::heads) if they are known.
    Tree(Tree, Option<Shared<Vec<Dot>>>),
}

impl VersionVector {
    /// Creates an empty version vector.
    #[inline]
    pub const fn new() -> Self {
        VersionVector(Entries::List(Vec::new()))
    }

    /// The entries must be strictly sorted by replica, and none may be 0.
    fn from_sorted(entries: Vec<Entry>) -> Self {
        VersionVector(if entries.len() > MAX_LIST {
            Entries::Tree(Tree::from_sorted(&entries), None)
        } else {
            Entries::List(entries)
        })
    }

    /// Returns the sequence number of the latest event seen from `replica`, or 0 if there is none. Takes
    /// `O(log replicas)` time.
    #[inline]
    pub fn get(&self, replica: ReplicaId) -> u64 {
        match &self.0 {
            Entries::List(entries) => list::get(entries, replica),
            Entries::Tree(tree, _) => tree.get(replica),
        }
    }

    /// Returns `true` if the event has been seen.
    #[inline]
    pub fn contains(&self, dot: Dot) -> bool {
        dot.seq <= self.get(dot.replica)
    }

    /// The entries, for lookups in order.
    pub(crate) fn walk(&self) -> Walk<'_> {
        match &self.0 {
            Entries::List(entries) => Walk::List(GallopCursor::new(entries)),
            Entries::Tree(..) => Walk::Tree(self),
        }
    }

    /// Returns `true` if no event has been seen.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of replicas from which events have been seen.
    #[inline]
    pub fn len(&self) -> usize {
        match &self.0 {
            Entries::List(entries) => entries.len(),
            Entries::Tree(tree, _) => tree.sums().len,
        }
    }

    /// Returns the total number of events that have been seen.
    pub fn total(&self) -> u64 {
        match &self.0 {
            Entries::List(entries) => entries.iter().fold(0, |n, entry| n.saturating_add(entry.1)),
            Entries::Tree(tree, _) => u64::try_from(tree.sums().events).unwrap_or(u64::MAX),
        }
    }

    /// A hash of all entries, by which peers recognize a version.
    #[doc(hidden)]
    pub fn fingerprint(&self) -> u128 {
        match &self.0 {
            Entries::List(entries) => tree::Sums::of(entries).fingerprint,
            Entries::Tree(tree, _) => tree.sums().fingerprint,
        }
    }

    /// Iterates over the replicas and their latest sequence numbers, in order of replica id.
    #[inline]
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (ReplicaId, u64)> + '_ {
        self.entries()
    }

    #[inline]
    fn entries(&self) -> Iter<'_> {
        match &self.0 {
            Entries::List(entries) => Iter::of_list(entries),
            Entries::Tree(tree, _) => Iter::of_tree(tree),
        }
    }

    /// Raises the entry of `replica` to at least `seq`. Returns whether that changed anything.
    #[inline]
    pub fn advance(&mut self, replica: ReplicaId, seq: u64) -> bool {
        self.update(replica, |old| old.max(seq)) < seq
    }

    /// Records the next event of `replica`, and returns its id. Only that replica may call this.
    ///
    /// ```
    /// use crdt::{Dot, ReplicaId, VersionVector};
    /// let a = ReplicaId::from_u128(1);
    /// let mut clock = VersionVector::new();
    /// clock.increment(a);
    /// assert_eq!(clock.increment(a), Dot::new(a, 2));
    /// ```
    #[inline]
    #[doc(alias = "tick")]
    pub fn increment(&mut self, replica: ReplicaId) -> Dot {
        let seq = self.get(replica).saturating_add(1);
        self.advance(replica, seq);
        Dot::new(replica, seq)
    }

    /// Changes the entry of a replica, where 0 stands for none. Returns its old value.
    #[inline]
    fn update(&mut self, replica: ReplicaId, change: impl FnOnce(u64) -> u64) -> u64 {
        match &mut self.0 {
            Entries::List(entries) => match list::find(entries, replica) {
                Ok(at) => {
                    let old = entries[at].1;
                    list::set(entries, Ok(at), (replica, change(old)));
                    old
                }
                absent => {
                    list::set(entries, absent, (replica, change(0)));
                    if entries.len() > MAX_LIST {
                        self.0 = Entries::Tree(Tree::from_sorted(entries), None);
                    }
                    0
                }
            },
            Entries::Tree(tree, heads) => {
                let old = tree.get(replica);
                let new = change(old);
                if new != old {
                    tree.replace(replica, old, new);
                    *heads = None;
                }
                if tree.sums().len == 0 {
                    *self = VersionVector::new();
                }
                old
            }
        }
    }

    /// Adds the next `n` events of a replica; `n` must not be 0. Returns the number of the event before them.
    #[inline]
    #[doc(hidden)]
    pub fn take(&mut self, replica: ReplicaId, n: u64) -> u64 {
        self.update(replica, |old| old + n)
    }

    /// Adds a run of events if it leaves no gap after those seen; returns whether it did.
    #[doc(hidden)]
    #[inline]
    pub fn follow(&mut self, span: Span) -> bool {
        let follows = |seen: u64| span.after <= seen && seen.max(span.to) > 0;
        follows(self.update(span.replica, |seen| if follows(seen) { seen.max(span.to) } else { seen }))
    }

    /// Lowers the entry of `replica` to at most `seq`.
    pub fn lower(&mut self, replica: ReplicaId, seq: u64) {
        self.update(replica, |old| old.min(seq));
    }

    /// Raises every entry to at least that of `other` (the join).
    pub fn merge(&mut self, other: &VersionVector) {
        match (&mut self.0, &other.0) {
            (Entries::List(ours), Entries::List(theirs)) if ours.is_empty() => ours.clone_from(theirs),
            (Entries::List(ours), Entries::List(theirs)) if !is_small_batch(theirs.len(), ours.len()) => {
                *self = VersionVector::from_sorted(list::merged(ours, theirs));
            }
            (_, Entries::List(theirs)) => {
                for (replica, seq) in theirs {
                    self.advance(*replica, *seq);
                }
            }
            (_, Entries::Tree(theirs, _)) => {
                // The result shares its nodes with the version that has more events.
                let mut smaller = VersionVector(Entries::Tree(theirs.clone(), None));
                if self.total() < other.total() {
                    core::mem::swap(self, &mut smaller);
                }
                let missing: Vec<Span> = smaller.since(self).collect();
                for span in missing {
                    self.advance(span.replica, span.to);
                }
            }
        }
    }

    /// Like [`merge`](Self::merge), but consumes `self` and returns the result.
    #[must_use]
    pub fn merged(mut self, other: &VersionVector) -> Self {
        self.merge(other);
        self
    }

    /// Returns the events that both vectors have seen (the meet, or pointwise minimum).
    #[must_use]
    pub fn meet(&self, other: &VersionVector) -> Self {
        let (shorter, longer) = if self.len() <= other.len() { (self, other) } else { (other, self) };
        if matches!(shorter.0, Entries::List(_)) || shorter.len() < longer.len() / 2 {
            return shorter.iter().map(|(replica, seq)| (replica, seq.min(longer.get(replica)))).collect();
        }
        // The result shares its nodes with this version.
        let mut both = self.clone();
        for span in self.since(other) {
            both.lower(span.replica, span.after);
        }
        both
    }

    /// Returns `true` if this vector contains every event of `other`.
    pub fn covers(&self, other: &VersionVector) -> bool {
        if let (Entries::Tree(ours, _), Entries::Tree(theirs, _)) = (&self.0, &other.0) {
            return ours.covers(theirs);
        }
        let mut here = self.walk();
        other.iter().all(|(replica, seq)| here.get(replica) >= seq)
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
        match (&self.0, &other.0) {
            (Entries::List(ours), Entries::List(theirs)) => list::since(ours, theirs).chain(Vec::new()),
            _ => list::since(&[], &[]).chain(self.since_with_tree(other)),
        }
    }

    fn since_with_tree(&self, other: &VersionVector) -> Vec<Span> {
        let mut spans = Vec::new();
        if let (Entries::Tree(ours, _), Entries::Tree(theirs, _)) = (&self.0, &other.0) {
            ours.since(Some(theirs), &mut spans);
        } else {
            let all = self.iter().map(|(replica, to)| Span { replica, after: other.get(replica), to });
            spans.extend(all.filter(|span| span.after < span.to));
        }
        spans
    }

    /// Attaches the heads of this version: a few of its events that a replica can have only together with the
    /// others, such as the heads of a document's event graph. They then stand in for
    /// the version wherever it must be short, as in a token.
    ///
    /// Heads do not affect comparisons and are not encoded. They are dropped when the version changes, and are
    /// not attached if the version is short already or lacks one of them.
    ///
    /// ```
    /// use crdt::{Dot, ReplicaId, VersionVector};
    /// let version: VersionVector = (1..=1000).map(|n| (ReplicaId::from_u128(n), 5)).collect();
    /// let last = Dot::new(ReplicaId::from_u128(1000), 5);
    /// let version = version.with_heads(&[last]);
    /// assert_eq!((version.len(), version.heads().len()), (1000, 1));
    /// ```
    #[must_use]
    pub fn with_heads(self, heads: &[Dot]) -> Self {
        let is_shorter = self.len() > MAX_WITHOUT_HEADS && (1..self.len()).contains(&heads.len());
        if !is_shorter || !heads.iter().all(|head| self.contains(*head)) {
            return self;
        }
        let tree = match self.0 {
            Entries::List(entries) => Tree::from_sorted(&entries),
            Entries::Tree(tree, _) => tree,
        };
        VersionVector(Entries::Tree(tree, Some(Shared::new(heads.to_vec()))))
    }

    /// Returns the entries of the [attached heads](Self::with_heads), or all entries if none are attached. A
    /// replica that covers the result has this version.
    #[must_use]
    pub fn heads(&self) -> Self {
        match &self.0 {
            Entries::Tree(_, Some(heads)) => heads.iter().map(|head| (head.replica, head.seq)).collect(),
            _ => self.clone(),
        }
    }
}

/// A version, for one lookup after another. They are fastest in order of replica id.
#[derive(Debug)]
pub(crate) enum Walk<'a> {
    List(GallopCursor<'a, ReplicaId, u64>),
    Tree(&'a VersionVector),
}

impl Walk<'_> {
    #[inline]
    pub(crate) fn get(&mut self, replica: ReplicaId) -> u64 {
        match self {
            Walk::List(cursor) => cursor.get(&replica).copied().unwrap_or(0),
            Walk::Tree(version) => version.get(replica),
        }
    }
}

impl Default for VersionVector {
    fn default() -> Self {
        VersionVector::new()
    }
}

impl FromIterator<(ReplicaId, u64)> for VersionVector {
    fn from_iter<I: IntoIterator<Item = (ReplicaId, u64)>>(iter: I) -> Self {
        let mut entries: Vec<Entry> = Vec::new();
        for entry in iter.into_iter().filter(|entry| entry.1 > 0) {
            let end = entries.len();
            list::set(&mut entries, Err(end), entry);
        }
        if !entries.is_sorted_by(|a, b| a.0 < b.0) {
            entries.lean_sort_unstable_by_key(|&(replica, seq)| (replica, core::cmp::Reverse(seq)));
            entries.dedup_by_key(|entry| entry.0);
        }
        VersionVector::from_sorted(entries)
    }
}

/// [Advances](VersionVector::advance) each entry, so none is lowered.
impl Extend<(ReplicaId, u64)> for VersionVector {
    fn extend<I: IntoIterator<Item = (ReplicaId, u64)>>(&mut self, entries: I) {
        for (replica, seq) in entries {
            self.advance(replica, seq);
        }
    }
}

impl PartialEq for VersionVector {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (Entries::List(ours), Entries::List(theirs)) => ours == theirs,
            _ => self.len() == other.len() && self.covers(other) && other.covers(self),
        }
    }
}

impl Eq for VersionVector {}

impl Hash for VersionVector {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.len().hash(state);
        for entry in self.iter() {
            entry.hash(state);
        }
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
        w.u64(self.len() as u64);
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
        Ok(VersionVector::from_sorted(entries))
    }
}

#[cfg(test)]
mod tests;
