//! [`Replica`] holds one copy of a CRDT value, and [`Change`] is the delta that replicas exchange.

mod audit;
mod causal;
mod change;
mod edit;
mod file;

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt::Debug;

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::version::VersionVector;
use crate::dots::{Changes, Cx, DotSorter, DotStore, RemovalLog};
use crate::hlc::Hlc;
use crate::id::{Dot, ReplicaId, Span};
use crate::traits::{DeltaCrdt, OpCrdt, StateCrdt};

use audit::Audit;
pub use change::Change;

/// One replica of a CRDT value. The value can be any [`DotStore`], nested to any depth.
///
/// Besides the value, a replica holds its author id, a hybrid logical clock, the events it has seen, and a
/// log of removals. There are three ways to replicate it, and they can be mixed:
///
/// - Operations: send the [`Change`] that each [`edit`](Self::edit) returns.
/// - Deltas: send [`delta_since`](Self::delta_since) the receiver's version.
/// - States: [`merge`](StateCrdt::merge) a whole replica.
///
/// The removal log grows until you call [`collect_garbage`](Self::collect_garbage).
///
/// ```
/// use crdt::counter::PnCounter;
/// use crdt::map::OrMap;
/// use crdt::replica::Replica;
/// use crdt::ReplicaId;
///
/// type Votes = OrMap<String, PnCounter>;
/// let mut a: Replica<Votes> = Replica::new(ReplicaId::from_u128(1));
/// let mut b: Replica<Votes> = Replica::new(ReplicaId::from_u128(2));
/// let from_a = a.edit(1_000, |votes, cx| votes.update("tea".into(), cx, |n, cx| n.add(2, cx)));
/// let from_b = b.edit(1_000, |votes, cx| votes.update("tea".into(), cx, |n, cx| n.add(-1, cx)));
/// a.apply(&from_b);
/// b.apply(&from_a);
/// assert_eq!(a.value().get("tea").unwrap().get(), 1);
/// assert_eq!(a.value(), b.value());
/// ```
#[derive(Clone, Debug)]
pub struct Replica<T> {
    author: ReplicaId,
    /// The latest time of any edit that was seen. Edits ignore it while it is far ahead of the wall clock.
    clock: Hlc,
    seen: CausalContext,
    value: T,
    removals: RemovalLog,
    /// The garbage collection horizon: removals up to this version may have been dropped from the log.
    forgotten: VersionVector,
    /// Tombstones up to this version have been removed from the value. This field is neither saved nor
    /// compared, because removing them again is harmless.
    expired: VersionVector,
    /// The next edit removes the tombstones up to this version. Empty if there are none to remove.
    expiring: VersionVector,
    /// Finds assignments to the value, in debug builds. This field is neither saved nor compared.
    audit: Audit<T>,
}

impl<T: PartialEq> PartialEq for Replica<T> {
    fn eq(&self, other: &Self) -> bool {
        let Replica { author, clock, seen, value, removals, forgotten, expired: _, expiring: _, audit } =
            self;
        (*author, *clock, seen, removals) == (other.author, other.clock, &other.seen, &other.removals)
            && (audit.shown(value), forgotten) == (other.audit.shown(&other.value), &other.forgotten)
    }
}

impl<T: Eq> Eq for Replica<T> {}

impl<T: DotStore> Replica<T> {
    /// Creates an empty replica that writes as `author`. No other replica may ever write under the same id.
    pub fn new(author: ReplicaId) -> Self {
        Replica {
            author,
            clock: Hlc::ZERO,
            seen: CausalContext::new(),
            value: T::default(),
            removals: RemovalLog::default(),
            forgotten: VersionVector::new(),
            expired: VersionVector::new(),
            expiring: VersionVector::new(),
            audit: Audit::NONE,
        }
    }

    /// Returns a copy that writes as `author`, which must be an id that no other replica uses.
    ///
    /// A [`clone`](Clone::clone) keeps the id, so only one of the two may go on editing.
    ///
    /// ```
    /// use crdt::counter::PnCounter;
    /// use crdt::replica::Replica;
    /// use crdt::ReplicaId;
    /// let mut a: Replica<PnCounter> = Replica::new(ReplicaId::from_u128(1));
    /// a.update(0, |n, cx| n.add(5, cx));
    /// let mut b = a.fork(ReplicaId::from_u128(2));
    /// a.update(0, |n, cx| n.add(1, cx));
    /// a.apply(&b.edit(0, |n, cx| n.add(2, cx)));
    /// assert_eq!((a.value().get(), b.value().get()), (8, 7));
    /// ```
    #[must_use]
    pub fn fork(&self, author: ReplicaId) -> Self {
        Replica { author, ..self.clone() }
    }

    /// Returns the id under which this replica writes.
    pub fn author(&self) -> ReplicaId {
        self.author
    }

    /// Returns the current value.
    pub fn value(&self) -> &T {
        self.audit.shown(&self.value)
    }

    /// Returns the causal context: the events that this replica has seen.
    pub fn seen(&self) -> &CausalContext {
        &self.seen
    }

    /// Returns the removal log, which is kept for replicas that have not seen the removals yet.
    pub fn removals(&self) -> &RemovalLog {
        &self.removals
    }

    /// Edits the value and returns the change to send to other replicas.
    ///
    /// `now_ms` is the wall-clock time in milliseconds. Last-writer-wins types use it to order concurrent
    /// writes.
    ///
    /// Change the value only through methods that take the [`Cx`]. Other replicas cannot follow an assignment such as
    /// `it.tags = AwSet::default()`, a swap, or an edit of a copy. To empty a value, call `clear(cx)`.
    ///
    /// # Panics
    /// In debug builds, if the closure makes such an assignment. The assignment is undone first, so the replica stays
    /// usable. A value with more than 256 entries is not checked after every edit, so the panic may come from a later
    /// edit or from [`save`](Self::save).
    pub fn edit<R>(&mut self, now_ms: u64, edit: impl FnOnce(&mut T, &mut Cx) -> R) -> Change<T> {
        self.edit_with(now_ms, edit).0
    }

    /// Like [`edit`](Self::edit), but also returns the closure's result, such as an error.
    ///
    /// # Panics
    /// As [`edit`](Self::edit).
    pub fn edit_with<R>(&mut self, now_ms: u64, edit: impl FnOnce(&mut T, &mut Cx) -> R) -> (Change<T>, R) {
        let (result, span) = self.write(now_ms, edit);
        let mut change = Change { clock: self.clock, ..Change::default() };
        if let Some(span) = span {
            change.events.insert_span(span);
            change.removals = self.removals.part(&change.events);
            change.fragment = self.value.part(&change.events);
        }
        (change, result)
    }

    /// Edits the value without building a [`Change`], and returns the closure's result.
    ///
    /// This is several times faster than [`edit`](Self::edit). Use it if you replicate with
    /// [`delta_since`](Self::delta_since), which includes these edits like any others.
    ///
    /// ```
    /// use crdt::replica::Replica;
    /// use crdt::set::AwSet;
    /// use crdt::ReplicaId;
    /// let mut a: Replica<AwSet<u64>> = Replica::new(ReplicaId::from_u128(1));
    /// let mut b: Replica<AwSet<u64>> = Replica::new(ReplicaId::from_u128(2));
    /// (0..100).for_each(|n| a.update(0, |set, cx| set.insert(n, cx)));
    /// b.apply(&a.delta_since(b.seen().version())); // one change for all of them
    /// assert_eq!(b.value().len(), 100);
    /// ```
    ///
    /// # Panics
    /// As [`edit`](Self::edit).
    pub fn update<R>(&mut self, now_ms: u64, edit: impl FnOnce(&mut T, &mut Cx) -> R) -> R {
        self.write(now_ms, edit).0
    }

    /// Returns the value as other replicas are to get it.
    fn sent(&self) -> &T {
        self.audit.sent(&self.value)
    }

    /// Returns all events that this replica has seen.
    fn events(&self) -> DotRanges {
        let beyond = self.seen.beyond().iter_ranges();
        self.seen.version().since(&VersionVector::new()).chain(beyond).collect()
    }

    /// Applies a change from another replica. Changes may be lost, duplicated or reordered.
    ///
    /// Apply changes only from trusted sources. Because any order is allowed, a replica cannot tell a change
    /// that arrived early from one that claims events nobody wrote, even events under its own id. A
    /// `Doc` applies events in causal order and validates more.
    pub fn apply(&mut self, change: &Change<T>) {
        match self.next_span(change) {
            Some(span) => self.apply_next(span, change),
            None => self.apply_in_any_order(change),
        }
    }

    /// Returns the events of a change that has arrived in order: they are the next ones of a single replica, no
    /// removal has overtaken them, and they remove only what has been seen.
    fn next_span(&self, change: &Change<T>) -> Option<Span> {
        let span = change.events.only_span()?;
        let is_next = self.seen.version().get(span.replica) == span.after && change.forgotten.is_empty();
        let is_in_order = is_next
            && !self.removals.removed().overlaps(span)
            && self.seen.covers_after(span, change.removals.removed());
        is_in_order.then_some(span)
    }

    /// Applies a change for which [`next_span`](Self::next_span) has returned `span`. Unlike [`join`](Self::join),
    /// this needs no union of contexts, and only one entry of the version changes.
    fn apply_next(&mut self, span: Span, change: &Change<T>) {
        let theirs = CausalContext::of_edit(span, change.removals.removed());
        self.value.join(&self.seen, &change.fragment, &theirs, &mut Changes::default());
        self.audit.join(&self.seen, &change.fragment, &theirs);
        self.seen.insert_span(span);
        self.removals.merge_next(&change.removals);
        self.clock.observe(change.clock);
    }

    /// Like [`apply`](Self::apply), without its short path. Tests compare the two.
    #[doc(hidden)]
    pub fn apply_in_any_order(&mut self, change: &Change<T>) {
        let replaced = change.removals.replaced().iter_ranges();
        let news = change.events.iter_ranges().chain(replaced).collect();
        self.join(&change.fragment, &news, &change.removals, change.clock);
        self.forgotten.merge(&change.forgotten);
    }

    /// Returns the delta that a replica at version `since` lacks: the new values and the removals. The cost
    /// is proportional to what changed.
    ///
    /// `since` must be the version that the receiver has, not the version that was sent to it. If earlier
    /// changes are still in flight, the receiver can miss values until they arrive.
    ///
    /// If `since` is below the [garbage collection](Self::collect_garbage) horizon, the removals it lacks are
    /// no longer in the log. The delta then lists the events that the receiver has seen and that are no
    /// longer live here. This adds a few bytes for each run of such events, and takes time proportional to
    /// the size of the value.
    pub fn delta_since(&self, since: &VersionVector) -> Change<T> {
        let beyond = self.seen.beyond().iter_ranges().filter_map(|span| {
            let after = span.after.max(since.get(span.replica));
            (after < span.to).then_some(Span { after, ..span })
        });
        let mut events: DotRanges = self.seen.version().since(since).chain(beyond).collect();
        let mut forgotten = VersionVector::new();
        if !since.covers(&self.forgotten) {
            events.extend(&self.ended_within(self.forgotten.meet(since)));
            forgotten.merge(&self.forgotten);
        }
        let (removals, fragment) = (self.removals.part(&events), self.sent().part(&events));
        Change { events, clock: self.clock, removals, forgotten, fragment }
    }

    /// Returns the events up to `version` that were seen but are no longer live. Scans the whole value.
    fn ended_within(&self, version: VersionVector) -> DotRanges {
        let mut live = Vec::new();
        self.sent().for_each_dot(&mut |dot| live.extend(version.contains(dot).then_some(dot)));
        let live: DotRanges = live.into_iter().collect();
        self.seen.meet(&version.into()).since(&live.iter_ranges().collect()).collect()
    }

    /// Garbage-collects the removals that every replica has seen.
    ///
    /// `stable` must be causally stable. Get it from
    /// [`MatrixClock::stable`](crate::matrix::MatrixClock::stable) or
    /// [`Leases::stable`](crate::lease::Leases::stable). Two kinds of garbage are collected:
    ///
    /// - Entries of the removal log are dropped at once.
    /// - Tombstones inside the value are removed by the next local edit, whatever it changes, so that their
    ///   removal replicates. [`RwSet`](crate::set::RwSet), [`LwwSet`](crate::set::LwwSet),
    ///   [`LwwMap`](crate::map::LwwMap) and [`DwFlag`](crate::flag::DwFlag) keep tombstones, at any depth of
    ///   nesting. A map key that held only tombstones is removed with them. The cost is proportional to what
    ///   has become stable, except that the first such edit after [`load`](Self::load) scans the whole value.
    ///
    /// A replica that was not counted in `stable` can still catch up through
    /// [`delta_since`](Self::delta_since). However, a collected tombstone no longer overrides that replica's
    /// concurrent writes.
    ///
    /// ```
    /// use crdt::replica::Replica;
    /// use crdt::set::AwSet;
    /// use crdt::{ReplicaId, VersionVector};
    /// let mut a: Replica<AwSet<&str>> = Replica::new(ReplicaId::from_u128(1));
    /// let mut late: Replica<AwSet<&str>> = Replica::new(ReplicaId::from_u128(2));
    /// late.apply(&a.edit(0, |set, cx| set.insert("tea", cx)));
    /// late.edit(0, |set, cx| set.insert("milk", cx)); // not sent yet
    /// a.edit(0, |set, cx| set.remove(&"tea", cx));
    /// a.collect_garbage(&a.seen().version().clone()); // without waiting for `late`
    /// assert!(a.removals().is_empty());
    ///
    /// late.apply(&a.delta_since(late.seen().version()));
    /// assert_eq!(late.value().iter().collect::<Vec<_>>(), [&"milk"]);
    ///
    /// use crdt::set::RwSet;
    /// let mut a: Replica<RwSet<u32>> = Replica::new(ReplicaId::from_u128(1));
    /// a.update(0, |set, cx| (0..1_000).for_each(|n| set.insert(n, cx)));
    /// a.update(0, |set, cx| (0..1_000).for_each(|n| drop(set.remove(&n, cx))));
    /// assert!(a.save().len() > 2_000); // the tombstones guard against concurrent insertions
    /// a.collect_garbage(&a.seen().version().clone()); // there are no other replicas
    /// a.update(0, |set, cx| set.insert(7, cx)); // this edit removes the tombstones
    /// a.collect_garbage(&a.seen().version().clone());
    /// assert!(a.save().len() < 100);
    /// ```
    #[doc(alias = "gc")]
    pub fn collect_garbage(&mut self, stable: &VersionVector) {
        let stable = stable.meet(self.seen.version());
        // Every tombstone came from a removal, which is either still in the log or already collected.
        let removed_any = !(self.removals.is_empty() && self.forgotten.is_empty());
        if removed_any && !self.expired.covers(&stable) {
            self.expiring.merge(&stable);
        }
        if self.removals.forget(&stable) {
            self.forgotten.merge(&stable);
        }
    }

    /// Joins the effects of other events.
    ///
    /// A removal can arrive before the event it removes. That event is then never shown, but it does not
    /// count as seen, because its own removals are still to arrive.
    fn join(&mut self, fragment: &T, news: &CausalContext, removals: &RemovalLog, clock: Hlc) {
        let ended = news.iter_ranges().flat_map(|span| self.removals.removed().parts(span));
        let (ours, theirs) = (self.seen.with(ended), news.with(removals.removed().iter_ranges()));
        self.value.join(&ours, fragment, &theirs, &mut Changes::default());
        self.audit.join(&ours, fragment, &theirs);
        self.seen.merge(news);
        self.removals.merge(removals);
        self.clock.observe(clock);
    }
}

impl<T: DotStore> StateCrdt for Replica<T> {
    /// The cost is proportional to the events that `other` has and `self` lacks. If `self` is below the
    /// garbage collection horizon of `other`, the whole state is joined.
    fn merge(&mut self, other: &Self) {
        let seen = self.seen.version();
        // With many authors that each wrote little, computing a delta costs more than it saves.
        let spans = other.seen.version().since(seen).count() as u64;
        let pays = spans * 16 < other.seen.version().total();
        if pays && seen.covers(&other.forgotten) {
            self.apply(&other.delta_since(seen));
        } else {
            self.join(other.sent(), &other.seen, &other.removals, other.clock);
        }
        self.forgotten.merge(&other.forgotten);
    }
}

impl<T: DotStore> DeltaCrdt for Replica<T> {
    type Delta = Change<T>;

    fn delta_since(&self, since: &VersionVector) -> Change<T> {
        Replica::delta_since(self, since)
    }

    fn apply_delta(&mut self, delta: &Change<T>) {
        self.apply(delta);
    }
}

/// `prepare` clones the replica. [`Replica::edit`] does both steps at once, without a clone.
impl<T: DotStore> OpCrdt for Replica<T> {
    type Command = Box<dyn FnOnce(&mut T, &mut Cx)>;
    type Op = Change<T>;
    type Error = core::convert::Infallible;

    fn prepare(&self, now_ms: u64, command: Self::Command) -> Change<T> {
        self.clone().edit(now_ms, command)
    }

    fn effect(&mut self, op: &Change<T>) -> Result<(), Self::Error> {
        self.apply(op);
        Ok(())
    }
}

/// Checks that `own` accepts the dot of every value and removal, and that no two values share a dot.
fn check_effects<T: DotStore>(
    value: &T,
    removals: &RemovalLog,
    mut own: impl FnMut(Dot) -> bool,
) -> Result<(), &'static str> {
    let mut dots = DotSorter::new();
    value.for_each_dot(&mut |dot| dots.push(dot, ()));
    let dots = dots.sorted();
    let own_values = dots.is_some_and(|dots| dots.iter().all(|(dot, ())| own(*dot)));
    if own_values && removals.iter().all(|(by, _)| own(by)) {
        Ok(())
    } else {
        Err("a value or removal belongs to an unlisted event, or two values share an event")
    }
}
