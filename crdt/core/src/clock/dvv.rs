//! Dotted version vectors, which track the concurrent values (siblings) of one key in a store with many
//! short-lived clients.

use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt::Debug;

use crate::clock::version::{VersionVector, causal_order};
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::id::{Dot, ReplicaId};

/// The state of one key in a key-value store: its concurrent values (*siblings*), each tagged with a dot, and
/// a version vector of the writes that the store has seen.
///
/// A client reads the values together with the context, and passes that context back when it writes. The
/// write replaces exactly the values that the client had read. The server that accepts the write assigns its
/// dot, so clients need no ids and the vector grows only with the number of servers.
///
/// A plain version vector per value cannot distinguish two writes that went through the same server with the
/// same context, which leads to *sibling explosion* or lost writes. The dot distinguishes them.
///
/// | Write | Concurrent write | Result |
/// |---|---|---|
/// | `x`, having read nothing | `y`, having read nothing | siblings `x` and `y` |
/// | `z`, having read `x` and `y` | – | `z` |
/// | `z`, having read `x` | `y` | siblings `y` and `z` |
///
/// Common mistakes:
/// - *Write with the context of your read.* A client that uses the server's newest context instead silently
///   overwrites values that it never saw. A client that uses an empty context adds a sibling with every
///   write.
/// - *Use the server's id for a write, not the client's.* With one id per client, vectors grow without bound.
/// - *Your app must merge siblings.* Two shopping carts can be combined, but two prices cannot. All siblings
///   are kept until a write replaces them.
/// - *A removal needs a context too.* [`discard`](Self::discard) keeps the values written since the read.
/// - *Neither values nor contexts tell which state is newer.* Writing `x` twice creates two events. A removal
///   creates none, so the context is the same before and after it. More siblings do not mean newer either,
///   because one write can replace many. Use [`causal_cmp`](Self::causal_cmp).
/// - *Two servers can be concurrent even if each has only one value.* If they accepted `x` and `y`
///   independently, `causal_cmp` returns `None`, and the values appear as siblings only after a
///   [`merge`](Self::merge).
///
/// Operations cost `O(siblings + servers)`.
///
/// Sources: Preguiça and others, "Dotted version vectors", 2010; Almeida and others, "Scalable and accurate
/// causality tracking for eventually consistent stores", 2014.
///
/// ```
/// use crdt::dvv::DottedVersionVector;
/// use crdt::{ReplicaId, VersionVector};
/// let server = ReplicaId::from_u128(1);
/// let mut cart = DottedVersionVector::new();
/// let nothing = VersionVector::new();
/// cart.write(server, &nothing, "milk"); // two clients that have read nothing
/// cart.write(server, &nothing, "bread");
/// assert_eq!(cart.values().count(), 2);
/// let read = cart.context().clone();
/// cart.write(server, &read, "milk and bread");
/// assert_eq!(cart.values().collect::<Vec<_>>(), [&"milk and bread"]);
/// ```
#[doc(alias = "DVV")]
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DottedVersionVector<T> {
    seen: VersionVector,
    /// Sorted by dot.
    siblings: Vec<(Dot, T)>,
}

impl<T> Default for DottedVersionVector<T> {
    fn default() -> Self {
        DottedVersionVector { seen: VersionVector::new(), siblings: Vec::new() }
    }
}

impl<T: Clone> DottedVersionVector<T> {
    /// Creates an empty state with no values.
    pub fn new() -> Self {
        Self::default()
    }

    /// Iterates over the values. There are several if they were written concurrently, and none if the key is
    /// empty.
    pub fn values(&self) -> impl Iterator<Item = &T> {
        self.siblings.iter().map(|(_, value)| value)
    }

    /// Returns the causal context of a read. The client passes it back with its next write.
    pub fn context(&self) -> &VersionVector {
        &self.seen
    }

    /// Applies a client's write at `server`. The new value replaces the values that `context` covers.
    pub fn write(&mut self, server: ReplicaId, context: &VersionVector, value: T) {
        self.discard(context);
        let dot = Dot::new(server, self.seen.get(server) + 1);
        self.seen.advance(server, dot.seq);
        self.siblings.push((dot, value));
        self.siblings.sort_unstable_by_key(|(dot, _)| *dot);
    }

    /// Applies a client's removal, which drops the values that `context` covers.
    ///
    /// ```
    /// use crdt::dvv::DottedVersionVector;
    /// use crdt::{ReplicaId, VersionVector};
    /// let [s, t] = [1, 2].map(ReplicaId::from_u128);
    /// let mut value = DottedVersionVector::new();
    /// value.write(s, &VersionVector::new(), "x");
    /// let read = value.context().clone();
    /// value.write(t, &read, "y");
    /// value.discard(&read); // the client had not read "y"
    /// assert_eq!(value.values().collect::<Vec<_>>(), [&"y"]);
    /// ```
    pub fn discard(&mut self, context: &VersionVector) {
        self.siblings.retain(|(dot, _)| !context.contains(*dot));
        // A context may come from another server: what it has seen has been written.
        self.seen.merge(context);
    }

    /// Compares this state with another server's state of the same key, in `O(siblings + servers)` time.
    ///
    /// Returns `Less` if `other` has seen everything that this state has and more, and `None` if the two are
    /// concurrent.
    ///
    /// ```
    /// use core::cmp::Ordering;
    /// use crdt::dvv::DottedVersionVector;
    /// use crdt::{ReplicaId, VersionVector};
    /// let [s, t] = [1, 2].map(ReplicaId::from_u128);
    /// let mut here = DottedVersionVector::new();
    /// here.write(s, &VersionVector::new(), "x");
    /// let mut there = here.clone();
    /// assert_eq!(here.causal_cmp(&there), Some(Ordering::Equal));
    /// there.write(t, &there.context().clone(), "x"); // the same value, but a later write
    /// assert_eq!(here.causal_cmp(&there), Some(Ordering::Less));
    /// here.write(s, &here.context().clone(), "z");
    /// assert_eq!(here.causal_cmp(&there), None); // one value each, and they are siblings
    /// ```
    pub fn causal_cmp(&self, other: &Self) -> Option<Ordering> {
        causal_order(self.covers(other), other.covers(self))
    }

    /// Returns `true` if this state reflects every write and removal in `other`, so that merging `other`
    /// would change nothing.
    pub fn covers(&self, other: &Self) -> bool {
        let has = |dot: Dot| other.siblings.binary_search_by_key(&dot, |s| s.0).is_ok();
        self.seen.covers(&other.seen)
            && self.siblings.iter().all(|(dot, _)| has(*dot) || !other.seen.contains(*dot))
    }

    /// Merges another server's state. A sibling is kept if both sides have it, or if one side has not seen it
    /// yet.
    pub fn merge(&mut self, other: &Self) {
        let has = |siblings: &[(Dot, T)], dot: Dot| siblings.binary_search_by_key(&dot, |s| s.0).is_ok();
        self.siblings.retain(|(dot, _)| has(&other.siblings, *dot) || !other.seen.contains(*dot));
        let new = other.siblings.iter().filter(|(dot, _)| !self.seen.contains(*dot)).cloned();
        self.siblings.extend(new.collect::<Vec<_>>());
        self.siblings.sort_unstable_by_key(|(dot, _)| *dot);
        self.seen.merge(&other.seen);
    }
}

impl<T: Encode> Encode for DottedVersionVector<T> {
    fn encode(&self, w: &mut Writer) {
        self.seen.encode(w);
        w.u64(self.siblings.len() as u64);
        for (dot, value) in &self.siblings {
            w.dot(*dot);
            value.encode(w);
        }
    }
}

impl<T: Decode> Decode for DottedVersionVector<T> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let seen = VersionVector::decode(r)?;
        let n = r.count(2)?;
        let mut siblings: Vec<(Dot, T)> = Vec::with_capacity(n.min(16));
        for _ in 0..n {
            let dot = r.dot()?;
            if !seen.contains(dot) || siblings.last().is_some_and(|last| last.0 >= dot) {
                return Err(r.invalid("siblings must be sorted and covered by the version vector"));
            }
            siblings.push((dot, T::decode(r)?));
        }
        Ok(DottedVersionVector { seen, siblings })
    }
}
