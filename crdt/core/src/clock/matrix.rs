//! Matrix clocks, which track what each replica has seen in order to find the causally stable version.

use core::cmp::Ordering;

use crate::clock::version::{VersionVector, causal_order};
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::id::ReplicaId;
use crate::util::sorted::SortedMap;

/// A matrix clock: for each member of a group, the version that it is known to have seen.
///
/// It answers two different questions, and confusing them loses data:
///
/// - [`seen_by_all`](Self::seen_by_all) returns the events that every member has, which need not be sent
///   again.
/// - [`stable`](Self::stable) returns the *causally stable* events: no event that arrives later can be
///   concurrent with them. This also requires that the caller has received everything each member wrote
///   before its report. Use this version for garbage collection.
///
/// # Rules for use
///
/// - Record what a member reports, not what was sent to it. The message may have been lost.
/// - A member must report only what it has stored durably. Otherwise, after a crash, it may need events that
///   all others have collected.
/// - Only members are waited for. One that never reports blocks garbage collection until it is
///   [removed](Self::remove). [`Leases`](crate::lease::Leases) decide when removing it is safe.
/// - An outdated clock is still correct: what it calls stable stays stable. Clocks can therefore be
///   [merged](Self::merge) in any order.
///
/// # Ordering
///
/// Clocks are partially ordered. `a <= b` if both have the same members and `b` knows at least as much about
/// each. Two clocks may each know more about a different member, so `!(a <= b)` does not imply `a > b`; use
/// `partial_cmp` or [`covers`](Self::covers). Clocks with different members are never comparable.
///
/// Source: Wuu and Bernstein, "Efficient solutions to the replicated log and dictionary problems", 1984.
///
/// ```
/// use crdt::matrix::MatrixClock;
/// use crdt::{ReplicaId, VersionVector};
/// let (a, b) = (ReplicaId::from_u128(1), ReplicaId::from_u128(2));
/// let mut clock = MatrixClock::new([a, b]);
/// clock.saw(a, &[(a, 5), (b, 2)].into_iter().collect());
/// assert!(clock.seen_by_all().is_empty()); // b has not reported
/// clock.saw(b, &[(a, 3), (b, 4)].into_iter().collect());
/// assert_eq!(clock.seen_by_all(), [(a, 3), (b, 2)].into_iter().collect::<VersionVector>());
/// // With only three of b's four events, the fourth may still arrive and be concurrent with a's.
/// assert!(clock.stable(&[(a, 5), (b, 3)].into_iter().collect()).is_empty());
/// assert_eq!(clock.stable(&[(a, 5), (b, 4)].into_iter().collect()).get(a), 3);
/// ```
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct MatrixClock {
    rows: SortedMap<ReplicaId, VersionVector>,
}

impl MatrixClock {
    /// Creates a clock for these members, none of which has reported yet.
    pub fn new(members: impl IntoIterator<Item = ReplicaId>) -> Self {
        MatrixClock { rows: members.into_iter().map(|member| (member, VersionVector::new())).collect() }
    }

    /// Adds a member. Nothing more becomes stable until it has reported.
    pub fn add(&mut self, member: ReplicaId) {
        self.rows.entry(member).or_default();
    }

    /// Removes a member, so that it is no longer waited for. Returns whether it was a member.
    ///
    /// If the replica returns, it may need events that have been garbage-collected.
    pub fn remove(&mut self, member: ReplicaId) -> bool {
        self.rows.remove(&member).is_some()
    }

    /// Records that a member has seen at least `version`. Returns `false`, and does nothing, for a
    /// non-member.
    #[doc(alias = "observe")]
    pub fn saw(&mut self, member: ReplicaId, version: &VersionVector) -> bool {
        let row = self.rows.get_mut(&member);
        row.map(|row| row.merge(version)).is_some()
    }

    /// Returns the version that a member is known to have seen, or `None` for a non-member.
    pub fn row(&self, member: ReplicaId) -> Option<&VersionVector> {
        self.rows.get(&member)
    }

    /// Returns the members in order of their ids.
    pub fn members(&self) -> impl ExactSizeIterator<Item = ReplicaId> + '_ {
        self.rows.keys().copied()
    }

    /// Returns the events that every member has seen: the meet of the rows. Takes `O(members · replicas)`
    /// time.
    pub fn seen_by_all(&self) -> VersionVector {
        meet(self.rows.values())
    }

    /// Returns the causally stable version for a replica that has applied `delivered`.
    ///
    /// This is [`seen_by_all`](Self::seen_by_all) if `delivered` includes every event that each member had
    /// written by the time of its report, and empty otherwise. Takes `O(members · replicas)` time.
    pub fn stable(&self, delivered: &VersionVector) -> VersionVector {
        let all_here =
            |(member, row): (&ReplicaId, &VersionVector)| delivered.get(*member) >= row.get(*member);
        if self.rows.iter().all(all_here) { self.seen_by_all() } else { VersionVector::new() }
    }

    /// Whether this clock has the same members as `other` and knows at least as much about each, so that
    /// merging `other` would change nothing. Takes `O(members · replicas)` time.
    ///
    /// ```
    /// # use crdt::{ReplicaId, matrix::MatrixClock};
    /// let (a, b) = (ReplicaId::from_u128(1), ReplicaId::from_u128(2));
    /// let [mut one, mut two] = [(); 2].map(|()| MatrixClock::new([a, b]));
    /// one.saw(a, &[(a, 5)].into_iter().collect());
    /// assert!(one.covers(&two) && one > two);
    /// two.saw(b, &[(a, 3)].into_iter().collect());
    /// assert_eq!(one.partial_cmp(&two), None); // each knows more about a different member
    /// assert!(!one.covers(&two) && !two.covers(&one));
    /// one.merge(&two);
    /// assert!(one > two);
    /// two.remove(a);
    /// assert_eq!(one.partial_cmp(&two), None); // their members differ
    /// ```
    pub fn covers(&self, other: &MatrixClock) -> bool {
        let mut rows = self.rows.iter().zip(&other.rows);
        self.rows.len() == other.rows.len()
            && rows.all(|((member, row), (other, theirs))| member == other && row.covers(theirs))
    }

    /// Merges what `other` knows about the members that both clocks share. Membership does not change.
    pub fn merge(&mut self, other: &MatrixClock) {
        for (member, version) in &other.rows {
            self.saw(*member, version);
        }
    }
}

fn meet<'a>(mut rows: impl Iterator<Item = &'a VersionVector>) -> VersionVector {
    let Some(first) = rows.next() else { return VersionVector::new() };
    rows.fold(first.clone(), |stable, row| stable.meet(row))
}

impl PartialOrd for MatrixClock {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        causal_order(self.covers(other), other.covers(self))
    }
}

impl Encode for MatrixClock {
    fn encode(&self, w: &mut Writer) {
        w.u64(self.rows.len() as u64);
        for (member, version) in &self.rows {
            w.replica(*member);
            version.encode(w);
        }
    }
}

impl Decode for MatrixClock {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut clock = MatrixClock::default();
        for _ in 0..r.count(2)? {
            let member = r.replica()?;
            if clock.rows.last_key_value().is_some_and(|(last, _)| *last >= member) {
                return Err(r.invalid("members must be sorted"));
            }
            clock.rows.insert(member, VersionVector::decode(r)?);
        }
        Ok(clock)
    }
}
