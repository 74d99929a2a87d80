//! Lease-based membership, which lets garbage collection proceed when a replica is lost. See [`Leases`].
//!
//! # Why it is safe
//!
//! Suppose that replica R garbage-collects up to a version V, and that some member accepts an event later.
//! The event must not be concurrent with V. There are three cases for its author:
//!
//! - The author is evicted at R. Every member had promised to reject its events, except those that some
//!   member accepted before promising. R had all of those when it collected, so the event is not new to R.
//! - The author is a member that had reported. It had seen V by then, because V is the meet of all reports. R
//!   already had the events that it wrote before the report, and its later events come after V.
//! - The author was unknown to R. It was then invited after its inviter's report, and started from a copy of
//!   the inviter's document, which included V. An evicted replica cannot add a member this way: when the
//!   newcomer meets a member that has promised, the newcomer is evicted, whichever table is merged first.
//!
//! The argument does not depend on clocks. They only decide how long to wait for a silent replica.

use alloc::vec::Vec;

use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::id::{ReplicaId, Span};
use crate::util::sorted::{SortedMap, SortedSet};

/// A membership table that computes which version is safe to garbage-collect.
///
/// The table records which replicas write a document and what each has seen. Each member holds a lease, which
/// it renews by reporting. A member that stays silent for a whole lease term is *evicted* (the API also says
/// *out*), so that a lost device does not block garbage collection forever.
///
/// Each replica keeps its own table, and sends it to the others before or with its deltas. The application
/// must make four calls:
///
/// 1. [`report`](Self::report) the version that is durable on this replica, periodically and before sending
///    the table. With a [`PoLog`](crate::oplog::PoLog), first [drop the buffered
///    operations](crate::oplog::PoLog::drop_waiting).
/// 2. [`merge`](Self::merge) each table that arrives.
/// 3. [`admit`](Self::admit) each delta before applying it. Safety depends on this, because a report promises
///    to reject further events from evicted members. Deltas must have no gaps, so send the result of
///    `delta_since`.
/// 4. [`tick`](Self::tick) with the time from any clock, to evict members whose lease has expired.
///
/// [`stable`](Self::stable) then returns the version that is safe to collect. It is empty until all members
/// have acknowledged every eviction and this replica has every event that they reported.
///
/// | Situation | Outcome |
/// |---|---|
/// | A replica joins. | A member [invites](Self::invite) it, and gives it a copy of the document and the table. |
/// | A replica returns within its term. | It syncs as usual, because nothing that it needs was collected. |
/// | A replica returns after its term. | It [learns of its eviction](Self::is_evicted) from any table. Once the eviction [is settled](Self::is_settled), it copies the document from a member, rebases its unsent edits (`Doc::rebase`), and joins under a new id. |
/// | No majority of the members can reach each other. | Nobody is evicted, and garbage collection stalls. If a member is known to be gone, for example because it rejoined under a new id, [retire](Self::retire) it. |
/// | Two replicas that synced with each other return after their terms. | Each offers the edits of both for review. The second must skip those that the first has rebased. |
/// | Two partitions evict each other. | When they meet, the members of the smaller one are evicted. |
/// | A clock jumps, or a machine sleeps. | A jump forward counts as at most a quarter of a term. A jump back is ignored. |
/// | A disk is restored from a backup. | The replica has lost events that it reported, so it must join under a new id. |
///
/// Members must be trusted. The size of a table is proportional to the number of members times the number of
/// the document's authors.
///
/// ```
/// # use crdt::lease::Leases;
/// # use crdt::{Doc, ReplicaId, Replicated};
/// const DAY: u64 = 86_400_000;
/// let ids @ [a, b, lost] = [1, 2, 3].map(ReplicaId::from_u128);
/// let (mut alice, mut bob) = (Doc::new(a), Doc::new(b));
/// let (mut at_alice, mut at_bob) = (Leases::new(a, ids, 30 * DAY), Leases::new(b, ids, 30 * DAY));
/// for day in 0..=40 {
///     alice.transact(day * DAY, |tx| tx.text("note").insert(0, "more "));
///     let news = alice.delta_since(bob.version());
///     at_bob.admit(news.spans.iter().copied(), bob.version())?;
///     bob.apply(&news)?;
///     for _ in 0..2 {
///         at_alice.report(alice.version());
///         at_bob.report(bob.version());
///         at_bob.merge(&at_alice)?;
///         at_alice.merge(&at_bob)?;
///     }
///     at_alice.tick(day * DAY);
///     alice.collect_garbage(&at_alice.stable(alice.version()));
/// }
/// assert!(at_alice.is_evicted(lost)); // it was silent for thirty days
/// assert!(!alice.gc_horizon().is_empty());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Leases {
    me: ReplicaId,
    term_ms: u64,
    /// The time of the last tick. Not saved.
    last_ms: Option<u64>,
    rows: SortedMap<ReplicaId, Row>,
    out: SortedSet<ReplicaId>,
}

/// The state of one member. Every field except `silent_ms` only grows, so rows can be merged in any order.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Row {
    /// The member that invited this one. A founding member names itself.
    by: ReplicaId,
    /// The number of reports that the member has made.
    reports: u64,
    /// The version in its last report.
    seen: VersionVector,
    /// The evictions that it knew of at its last report. It rejects new events from these replicas.
    refuses: SortedSet<ReplicaId>,
    /// The time since this replica last saw a new report from the member.
    silent_ms: u64,
}

impl Row {
    fn new(by: ReplicaId) -> Row {
        Row { by, reports: 0, seen: VersionVector::new(), refuses: SortedSet::new(), silent_ms: 0 }
    }

    fn merge(&mut self, other: &Row) {
        if other.reports > self.reports {
            (self.reports, self.silent_ms) = (other.reports, 0);
        }
        self.seen.merge(&other.seen);
        self.refuses.extend(&other.refuses);
    }
}

/// Why [`Leases`] rejected a delta, a table or an invitation; nothing was applied.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum LeaseError {
    /// The replica was evicted: its lease expired, or it was [retired](Leases::retire).
    #[doc(alias = "Evicted")]
    Out(ReplicaId),
    /// The replica is not a known member. Either it was not invited, or its delta arrived before the table
    /// that lists it.
    Unknown(ReplicaId),
    /// Earlier events of the replica are missing: request them first. Accepting events after a gap would be
    /// unsafe, because if the missing ones are lost, no version vector can report the later ones as seen.
    Gap(ReplicaId),
}

messages! { LeaseError {
    Self::Out(replica) => "replica {} was evicted, so nothing was applied; it must copy the document, rebase its \
        unsent edits and join under a new id" with replica.short(),
    Self::Unknown(replica) => "replica {} is not a known member, so nothing was applied" with replica.short(),
    Self::Gap(replica) => "earlier events of replica {} are missing, so nothing was applied; request them first"
        with replica.short(),
} }

impl Leases {
    /// Creates the table of replica `me` for a new document.
    ///
    /// All founding members must pass the same `members`; `me` is always included. Later members must be
    /// [invited](Self::invite). `term_ms` is the lease term: how long a replica may be offline and still
    /// merge its edits. For personal devices, choose several weeks.
    pub fn new(me: ReplicaId, members: impl IntoIterator<Item = ReplicaId>, term_ms: u64) -> Leases {
        let members = members.into_iter().chain([me]);
        let rows = members.map(|member| (member, Row::new(member))).collect();
        Leases { me, term_ms, last_ms: None, rows, out: SortedSet::new() }
    }

    /// Adds a member, and returns the table that it starts with.
    ///
    /// The newcomer must also start from this replica's current document, and must have both before it
    /// writes. Nothing more becomes stable until it has reported.
    ///
    /// ```
    /// use crdt::lease::Leases;
    /// use crdt::{Doc, ReplicaId, Replicated};
    /// let [a, b] = [1, 2].map(ReplicaId::from_u128);
    /// let (mut doc, mut leases) = (Doc::new(a), Leases::new(a, [], 86_400_000));
    /// doc.transact(0, |tx| tx.put("title", "Plan"));
    /// let (of_b, copy) = (leases.invite(b)?, Doc::load(&doc.save(), b)?);
    /// assert_eq!((of_b.owner(), copy.version()), (b, doc.version()));
    /// leases.report(doc.version());
    /// assert!(leases.stable(doc.version()).is_empty()); // b has not reported
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    /// Returns [`LeaseError::Out`] if this replica or the newcomer was evicted. An evicted id cannot be used
    /// again.
    pub fn invite(&mut self, newcomer: ReplicaId) -> Result<Leases, LeaseError> {
        self.check(self.me)?;
        if self.is_evicted(newcomer) {
            return Err(LeaseError::Out(newcomer));
        }
        self.rows.entry(newcomer).or_insert_with(|| Row::new(self.me));
        Ok(Leases { me: newcomer, last_ms: None, ..self.clone() })
    }

    /// Records the version that this replica has stored durably, and renews its lease.
    ///
    /// The report also promises to reject new events from every replica that this table lists as evicted.
    pub fn report(&mut self, seen: &VersionVector) {
        if let Some(row) = self.rows.get_mut(&self.me) {
            row.reports += 1;
            row.seen.merge(seen);
            row.refuses.extend(&self.out);
        }
    }

    /// Merges another replica's table. Tables may be lost, duplicated or reordered.
    ///
    /// # Errors
    /// Returns [`LeaseError::Out`] if the sender was evicted. Its table is then ignored; send it this one, so
    /// that it learns of the eviction. If the sender has also evicted this replica and belongs to the larger
    /// partition, this replica becomes evicted too.
    pub fn merge(&mut self, theirs: &Leases) -> Result<(), LeaseError> {
        // Evict a sender that an evicted replica invited, before it can invite others that would vouch for
        // it.
        if theirs.is_evicted(theirs.me) || self.is_barred(theirs.me, theirs) {
            self.out.insert(theirs.me);
        }
        if self.is_evicted(theirs.me) {
            let yields =
                theirs.is_evicted(self.me) && !theirs.is_evicted(theirs.me) && theirs.rank() > self.rank();
            self.out.extend(yields.then_some(self.me));
            return Err(LeaseError::Out(theirs.me));
        }
        let mut barred = self.barred(theirs);
        // The sender applies the same rule to members that only this table lists, which may include this
        // replica.
        barred.extend(theirs.barred(self));
        for (member, row) in &theirs.rows {
            let mine = self.rows.entry(*member).or_insert_with(|| Row::new(row.by));
            if *member != self.me {
                mine.merge(row);
            }
        }
        self.out.extend(theirs.out.iter().chain(&barred));
        Ok(())
    }

    /// Returns the members that only `theirs` lists and that must be evicted because of who invited them.
    fn barred(&self, theirs: &Leases) -> Vec<ReplicaId> {
        let strangers = theirs.rows.keys().filter(|id| !self.rows.contains_key(id));
        strangers.filter(|id| self.is_barred(**id, theirs)).copied().collect()
    }

    /// Of two partitions that evicted each other, the one with the higher rank survives.
    fn rank(&self) -> (usize, Vec<ReplicaId>) {
        let members: Vec<ReplicaId> = self.members().map(|(member, _)| *member).collect();
        (members.len(), members)
    }

    /// Whether the chain of invitations from `stranger` in `theirs` leads to a replica that is evicted here.
    fn is_barred(&self, stranger: ReplicaId, theirs: &Leases) -> bool {
        let mut at = stranger;
        for _ in 0..theirs.rows.len() {
            match theirs.rows.get(&at) {
                Some(row) if !self.rows.contains_key(&at) && row.by != at => at = row.by,
                _ => break,
            }
        }
        self.is_evicted(at)
    }

    /// Checks whether a replica at version `here` may apply a delta with these events.
    ///
    /// Events of an evicted replica are still allowed if a member has reported them, which means that it
    /// accepted them before it learned of the eviction.
    ///
    /// # Errors
    /// Returns [`LeaseError`] for the first author that is evicted or unknown, or whose earlier events are
    /// missing. Discard the whole delta in that case.
    pub fn admit(
        &self,
        events: impl IntoIterator<Item = Span>,
        here: &VersionVector,
    ) -> Result<(), LeaseError> {
        let is_taken = |span: &Span| self.members().any(|(_, row)| row.seen.get(span.replica) >= span.to);
        let mut novel = events.into_iter().filter(|span| span.to > here.get(span.replica));
        novel.try_for_each(|span| {
            if !is_taken(&span) {
                self.check(span.replica)?;
            }
            if span.after > here.get(span.replica) { Err(LeaseError::Gap(span.replica)) } else { Ok(()) }
        })
    }

    fn check(&self, replica: ReplicaId) -> Result<(), LeaseError> {
        match (self.is_evicted(replica), self.rows.contains_key(&replica)) {
            (true, _) => Err(LeaseError::Out(replica)),
            (false, false) => Err(LeaseError::Unknown(replica)),
            (false, true) => Ok(()),
        }
    }

    /// Advances the time, evicts the members whose lease has expired, and returns them.
    ///
    /// Nobody is evicted unless more than half of the members still hold a lease. `now_ms` may come from any
    /// clock. Call this at least a dozen times per term.
    ///
    /// ```
    /// # use crdt::lease::Leases;
    /// # use crdt::{ReplicaId, VersionVector};
    /// let [a, b, c] = [1, 2, 3].map(ReplicaId::from_u128);
    /// let (mut at_a, mut at_b) = (Leases::new(a, [b, c], 1_000), Leases::new(b, [a, c], 1_000));
    /// let mut out = Vec::new();
    /// for now in (0..5_000).step_by(100) {
    ///     at_b.report(&[(b, now)].into_iter().collect()); // b keeps reporting; c never does
    ///     at_a.merge(&at_b)?;
    ///     out.extend(at_a.tick(now));
    /// }
    /// assert_eq!(out, [c]);
    /// # Ok::<(), crdt::lease::LeaseError>(())
    /// ```
    pub fn tick(&mut self, now_ms: u64) -> Vec<ReplicaId> {
        let passed = self.last_ms.replace(now_ms).map_or(0, |last| now_ms.saturating_sub(last));
        let passed = passed.min(self.term_ms / 4);
        for (member, row) in &mut self.rows {
            row.silent_ms = if *member == self.me { 0 } else { row.silent_ms.saturating_add(passed) };
        }
        let is_silent = |(_, silent_ms): &(ReplicaId, u64)| *silent_ms >= self.term_ms;
        let silent: Vec<ReplicaId> = self.silences().filter(is_silent).map(|(member, _)| member).collect();
        if self.is_evicted(self.me) || silent.len() * 2 >= self.members().count() {
            return Vec::new();
        }
        self.out.extend(&silent);
        silent
    }

    /// Evicts a member now and permanently, for example because its device is lost or its app is shutting
    /// down. Returns whether it was a member.
    ///
    /// During a network partition, only one side should retire members.
    pub fn retire(&mut self, member: ReplicaId) -> bool {
        self.rows.contains_key(&member) && self.out.insert(member)
    }

    /// Whether a replica, which may be this one, has been evicted.
    pub fn is_evicted(&self, replica: ReplicaId) -> bool {
        self.out.contains(&replica)
    }

    /// Returns the replica that this table belongs to.
    pub fn owner(&self) -> ReplicaId {
        self.me
    }

    /// Returns each member that is not evicted, with the milliseconds since its last report arrived.
    pub fn silences(&self) -> impl Iterator<Item = (ReplicaId, u64)> + '_ {
        self.members().map(|(member, row)| (*member, row.silent_ms))
    }

    fn members(&self) -> impl Iterator<Item = (&ReplicaId, &Row)> {
        self.rows.iter().filter(|(member, _)| !self.is_evicted(**member))
    }

    /// Whether all members have acknowledged every eviction, and `version` includes every event they
    /// reported.
    ///
    /// If so, no member will ever accept an event of an evicted replica that is not in `version`. Such events
    /// can be rebased onto a copy at `version` without being applied twice.
    ///
    /// ```
    /// # use crdt::lease::Leases;
    /// # use crdt::{ReplicaId, VersionVector};
    /// let [a, b, c] = [1, 2, 3].map(ReplicaId::from_u128);
    /// let mut at_a = Leases::new(a, [b, c], 1_000);
    /// at_a.retire(c);
    /// let seen = VersionVector::new();
    /// assert!(!at_a.is_settled(&seen)); // b has not acknowledged the eviction yet
    /// let mut at_b = Leases::new(b, [a, c], 1_000);
    /// at_a.report(&seen);
    /// at_b.merge(&at_a)?;
    /// at_b.report(&seen);
    /// at_a.merge(&at_b)?;
    /// assert!(at_a.is_settled(&seen));
    /// # Ok::<(), crdt::lease::LeaseError>(())
    /// ```
    pub fn is_settled(&self, version: &VersionVector) -> bool {
        !self.is_evicted(self.me)
            && self.members().all(|(_, row)| row.refuses.is_superset(&self.out) && version.covers(&row.seen))
    }

    /// Returns the causally stable version for a replica that has applied `delivered`.
    ///
    /// Pass it to `Doc::collect_garbage`,
    /// [`Replica::collect_garbage`](crate::replica::Replica::collect_garbage) or
    /// [`PoLog::compact`](crate::oplog::PoLog::compact). It is empty unless the table is
    /// [settled](Self::is_settled). Takes `O(members · replicas)` time.
    pub fn stable(&self, delivered: &VersionVector) -> VersionVector {
        if !self.is_settled(delivered) {
            return VersionVector::new();
        }
        let seen = self.members().map(|(_, row)| row.seen.clone());
        seen.reduce(|all, seen| all.meet(&seen)).unwrap_or_default()
    }
}

fn write_ids(ids: &SortedSet<ReplicaId>, w: &mut Writer) {
    w.u64(ids.len() as u64);
    ids.iter().for_each(|id| w.replica(*id));
}

fn read_ids(r: &mut Reader<'_>) -> Result<SortedSet<ReplicaId>, DecodeError> {
    let mut ids = SortedSet::new();
    for _ in 0..r.count(1)? {
        let id = r.replica()?;
        if ids.last().is_some_and(|last| *last >= id) {
            return Err(r.invalid("replicas must be sorted"));
        }
        ids.insert(id);
    }
    Ok(ids)
}

impl Encode for Row {
    fn encode(&self, w: &mut Writer) {
        w.replica(self.by);
        w.u64(self.reports);
        w.u64(self.silent_ms);
        self.seen.encode(w);
        write_ids(&self.refuses, w);
    }
}

impl Decode for Row {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (by, reports, silent_ms) = (r.replica()?, r.u64()?, r.u64()?);
        Ok(Row { by, reports, silent_ms, seen: VersionVector::decode(r)?, refuses: read_ids(r)? })
    }
}

/// The same encoding serves for storage and for the network. It omits the time of the last tick, so a
/// replica's own downtime does not count against any lease.
impl Encode for Leases {
    fn encode(&self, w: &mut Writer) {
        w.replica(self.me);
        w.u64(self.term_ms);
        w.u64(self.rows.len() as u64);
        for (member, row) in &self.rows {
            w.replica(*member);
            row.encode(w);
        }
        write_ids(&self.out, w);
    }
}

impl Decode for Leases {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (me, term_ms) = (r.replica()?, r.u64()?);
        let mut rows = SortedMap::new();
        for _ in 0..r.count(6)? {
            let member = r.replica()?;
            if rows.last_key_value().is_some_and(|(last, _)| *last >= member) {
                return Err(r.invalid("members must be sorted"));
            }
            rows.insert(member, Row::decode(r)?);
        }
        if !rows.contains_key(&me) {
            return Err(r.invalid("the owner of a lease table must be a member"));
        }
        Ok(Leases { me, term_ms, last_ms: None, rows, out: read_ids(r)? })
    }
}
