//! Dot stores: what every causal type is built from.
//!
//! A store holds values, each tagged with the dot of the event that wrote it. A causal context says which
//! events have been seen. An event that was seen and whose dot no value carries has been removed: that is
//! how removal needs no tombstone. One [`join`](DotStore::join) serves whole states, deltas and single
//! operations, and stores nest, because a nested store shares the context of the whole.
//!
//! Source: Almeida, Shoker, Baquero, "Delta state replicated data types", 2018.

mod index;
mod map;
mod removal;
mod sort;
mod unread;
mod values;

use core::fmt::Debug;

use smallvec::SmallVec;

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::version::VersionVector;
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::hlc::Hlc;
use crate::id::{Dot, ReplicaId, Span};
use crate::util::sort::LeanSort;
use crate::util::sorted::SortedMap;

pub(crate) use index::ImplicitKey;
pub use map::DotMap;
#[doc(hidden)]
pub use removal::Entries;
pub use removal::RemovalLog;
#[doc(hidden)]
pub use sort::DotSorter;
pub(crate) use unread::Unread;
use values::{List, Values};

/// Values tagged with the dots of the events that wrote them.
///
/// A type of your own is a struct around one of the stores here that passes these calls on, and nests in
/// an [`OrMap`](crate::map::OrMap) and replicates in a [`Replica`](crate::replica::Replica):
///
/// ```
/// use crdt::context::{CausalContext, DotRanges};
/// use crdt::dots::{Changes, Cx, DotFun, DotStore};
/// use crdt::replica::Replica;
/// use crdt::{Dot, ReplicaId};
///
/// /// Of concurrent bids the highest wins.
/// #[derive(Clone, Default, PartialEq, Debug)]
/// struct Bid(DotFun<u64>);
///
/// impl Bid {
///     fn highest(&self) -> Option<u64> {
///         self.0.iter().map(|(_, bid)| *bid).max()
///     }
/// }
///
/// impl DotStore for Bid {
///     fn is_bottom(&self) -> bool {
///         self.0.is_bottom()
///     }
///     fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
///         self.0.for_each_dot(f);
///     }
///     fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
///         self.0.join(ours, &other.0, theirs, changes);
///     }
///     fn part(&self, wanted: &DotRanges) -> Self {
///         Bid(self.0.part(wanted))
///     }
///     fn end(&mut self, cx: &mut Cx) -> bool {
///         self.0.end(cx)
///     }
/// }
///
/// let mut a: Replica<Bid> = Replica::new(ReplicaId::from_u128(1));
/// let mut b: Replica<Bid> = Replica::new(ReplicaId::from_u128(2));
/// let five = a.edit(0, |bid, cx| bid.0.set(5, cx));
/// b.edit(0, |bid, cx| bid.0.set(7, cx));
/// b.apply(&five);
/// assert_eq!(b.value().highest(), Some(7));
/// ```
#[diagnostic::on_unimplemented(
    note = "keep a plain value in a register, such as `LwwRegister<{Self}>`",
    note = "for a struct of CRDTs, add `#[derive(crdt::Crdt)]` (feature `derive`)"
)]
pub trait DotStore: Clone + Default + PartialEq + Debug {
    /// Whether nothing is visible, so that the store equals its default.
    fn is_bottom(&self) -> bool;

    /// Calls `f` with each live dot.
    fn for_each_dot(&self, f: &mut dyn FnMut(Dot));

    /// The causal join: keeps what both sides show, and what one side shows and the other has not seen.
    /// `ours` and `theirs` are what each side had seen before. Notes what came and went in `changes`.
    ///
    /// Costs what `other` shows and what `theirs` has seen of this store, not the size of this store.
    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes);

    /// The part whose dots are among `wanted`. Costs what it returns.
    fn part(&self, wanted: &DotRanges) -> Self;

    /// Ends everything visible, without an event: whoever calls it takes one. Returns whether there was
    /// anything. A store that cannot be emptied, as a [`BoundedCounter`](crate::counter::BoundedCounter), leaves
    /// all as it is; a map keeps its key then.
    fn end(&mut self, cx: &mut Cx) -> bool;

    /// Removes everything visible. Takes an event only if there was anything.
    fn clear(&mut self, cx: &mut Cx) {
        cx.note_removal();
        if self.end(cx) {
            cx.event();
        }
    }

    /// Garbage-collects the tombstones that are no longer needed. Like [`end`](Self::end), it creates no
    /// event, and the visible value does not change.
    ///
    /// `stable` is causally stable, so no write that is concurrent with a tombstone up to it can still
    /// arrive. A store that keeps tombstones removes those that do not hide a value it holds. A store that
    /// contains other stores forwards the call. The default does nothing.
    ///
    /// `since` is the stable version of the previous call. Only entries with newer events need a look, so the
    /// cost is proportional to what has become stable, not to the size of the store.
    ///
    /// ```
    /// # use crdt::dots::{Cx, DotStore};
    /// # use crdt::{Hlc, ReplicaId, VersionVector, flag::DwFlag};
    /// let a = ReplicaId::from_u128(1);
    /// let [none, first, both] = [0, 1, 2].map(|n| VersionVector::from_iter([(a, n)]));
    /// let (mut flag, mut cx) = (DwFlag::default(), Cx::new(a, 0, Hlc::ZERO));
    /// flag.enable(&mut cx);
    /// flag.disable(&mut cx); // the second event
    /// flag.expire(&none, &first, &mut cx);
    /// assert!(!flag.is_bottom()); // a concurrent enable may still arrive
    /// flag.expire(&first, &both, &mut cx);
    /// assert!(flag.is_bottom());
    /// ```
    fn expire(&mut self, _since: &VersionVector, _stable: &VersionVector, _cx: &mut Cx) {}
}

/// Whether all that a store shows is of events that `version` has seen.
#[doc(hidden)]
pub fn is_within(store: &impl DotStore, version: &VersionVector) -> bool {
    let mut within = true;
    store.for_each_dot(&mut |dot| within &= version.contains(dot));
    within
}

/// Which dots a join or a mutator made live, and which it ended.
#[derive(Clone, Default, Debug)]
pub struct Changes {
    added: SmallVec<Dot, 1>,
    removed: SmallVec<Dot, 1>,
}

impl Changes {
    #[doc(hidden)]
    #[inline]
    pub fn len(&self) -> (usize, usize) {
        (self.added.len(), self.removed.len())
    }

    /// The dots that were added and removed since [`len`](Self::len) returned `before`.
    #[doc(hidden)]
    pub fn since(&self, before: (usize, usize)) -> (&[Dot], &[Dot]) {
        (&self.added[before.0..], &self.removed[before.1..])
    }

    /// Notes that a dot became live.
    #[inline]
    pub fn add(&mut self, dot: Dot) {
        self.added.push(dot);
    }

    /// Notes that a dot ended.
    #[inline]
    pub fn remove(&mut self, dot: Dot) {
        self.removed.push(dot);
    }
}

/// What a mutator needs: fresh dots, a stamp, and a place to note what it ended.
///
/// Every mutator that changes anything, removal too, takes at least one fresh dot, so that versions tell
/// states apart.
///
/// ```
/// use crdt::dots::Cx;
/// use crdt::set::AwSet;
/// use crdt::{Hlc, ReplicaId};
/// let mut set = AwSet::default();
/// let mut cx = Cx::new(ReplicaId::from_u128(1), 0, Hlc::new(1_000, 0));
/// set.insert("tea", &mut cx);
/// set.remove(&"tea", &mut cx);
/// set.remove(&"tea", &mut cx); // already gone: no event
/// assert_eq!(cx.used(), 2);
/// ```
#[derive(Clone, Debug)]
pub struct Cx {
    author: ReplicaId,
    first: u64,
    last: u64,
    stamp: Hlc,
    /// Whether the replica has seen a timestamp far ahead of `stamp`. Writes then follow no earlier one, which is also
    /// what the operation-based types do.
    is_far_behind: bool,
    changes: Changes,
    /// Whether the author may spend the rights that other ids of its site have to bounded counters.
    shares_rights: bool,
    has_spent_rights: bool,
    /// Whether the edit means to remove all that some place holds, even if it has found nothing there.
    has_removed: bool,
    /// Whether it has ended a struct, but not the store around it that keeps the dots of its unknown fields.
    has_ended_struct: bool,
}

impl Cx {
    /// For edits by `author`, whose last event so far is `last`, at time `stamp`.
    #[inline]
    pub fn new(author: ReplicaId, last: u64, stamp: Hlc) -> Self {
        let changes = Changes::default();
        Cx {
            author,
            first: last,
            last,
            stamp,
            is_far_behind: false,
            changes,
            shares_rights: false,
            has_spent_rights: false,
            has_removed: false,
            has_ended_struct: false,
        }
    }

    /// For edits at `now_ms` by a replica whose `clock` has observed all timestamps in its value.
    pub(crate) fn with_clock(author: ReplicaId, last: u64, clock: Hlc, now_ms: u64) -> Self {
        let now = Hlc::new(now_ms, 0);
        Cx { is_far_behind: now.is_far_behind(clock), ..Cx::new(author, last, now.following(clock)) }
    }

    /// The timestamp for a write that removes values with these timestamps.
    pub(crate) fn stamp_replacing(&self, replaced: impl Iterator<Item = Hlc>) -> Hlc {
        if self.is_far_behind {
            return self.stamp;
        }
        replaced.map(|seen| self.stamp.following(seen)).max().unwrap_or(self.stamp)
    }

    #[doc(hidden)]
    pub fn share_rights(&mut self, shared: bool) {
        self.shares_rights = shared;
    }

    /// Whether the author may spend the rights of its whole site.
    pub(crate) fn shares_rights(&self) -> bool {
        self.shares_rights
    }

    /// Whether the author may spend the rights of `holder`.
    pub(crate) fn holds_rights_of(&self, holder: ReplicaId) -> bool {
        holder == self.author || self.shares_rights && holder.has_site(self.author)
    }

    #[doc(hidden)]
    pub fn changes(&self) -> &Changes {
        &self.changes
    }

    pub(crate) fn spend_rights(&mut self) {
        self.has_spent_rights = true;
    }

    #[doc(hidden)]
    pub fn has_spent_rights(&self) -> bool {
        self.has_spent_rights
    }

    #[inline]
    pub(crate) fn note_removal(&mut self) {
        self.has_removed = true;
    }

    #[doc(hidden)]
    pub fn has_removed(&self) -> bool {
        self.has_removed
    }

    #[doc(hidden)]
    #[inline]
    pub fn note_ended_struct(&mut self) {
        self.has_ended_struct = true;
    }

    #[doc(hidden)]
    pub fn has_ended_struct(&self) -> bool {
        self.has_ended_struct
    }

    /// Runs `end` for a store that also ends the unknown fields of the structs inside it.
    #[inline]
    pub(crate) fn with_unknown_fields<R>(&mut self, end: impl FnOnce(&mut Cx) -> R) -> R {
        let before = self.has_ended_struct;
        let result = end(self);
        (self.has_ended_struct, self.has_removed) = (before, true);
        result
    }

    /// The dot that the next event will have.
    #[inline]
    pub fn next(&self) -> Dot {
        Dot::new(self.author, self.last + 1)
    }

    /// A fresh dot for an event that writes nothing itself: a removal.
    #[inline]
    pub fn event(&mut self) -> Dot {
        self.last += 1;
        Dot::new(self.author, self.last)
    }

    /// A fresh dot for a value that the caller now makes live.
    #[inline]
    pub fn add(&mut self) -> Dot {
        let dot = self.event();
        self.changes.add(dot);
        dot
    }

    /// Notes that the caller ended a live dot.
    #[inline]
    pub fn remove(&mut self, dot: Dot) {
        self.changes.remove(dot);
    }

    /// Who edits.
    pub fn author(&self) -> ReplicaId {
        self.author
    }

    /// The time of the edit.
    #[inline]
    pub fn stamp(&self) -> Hlc {
        self.stamp
    }

    /// How many events have been taken.
    pub fn used(&self) -> u64 {
        self.last - self.first
    }

    /// The events that have been taken; `None` when none.
    #[inline]
    pub fn span(&self) -> Option<Span> {
        (self.used() > 0).then_some(Span { replica: self.author, after: self.first, to: self.last })
    }

    /// The dots that have been ended.
    #[inline]
    pub fn removed(&self) -> DotRanges {
        match self.changes.removed.as_slice() {
            [] => DotRanges::new(),
            [dot] => {
                let mut set = DotRanges::new();
                set.insert(*dot);
                set
            }
            dots => dots.iter().copied().collect(),
        }
    }
}

/// Whether a dot that one side shows and the other does not stays: the other must not have seen it.
fn stays(dot: Dot, other_has: bool, other_seen: &CausalContext) -> bool {
    other_has || !other_seen.contains(dot)
}

/// Returns false only if the context has none of these sorted dots. When many replicas write one register at once, each
/// delta has a short context, and searching for its spans saves a pass over all the values.
#[inline]
fn may_have_seen_any<V>(context: &CausalContext, values: &SortedMap<Dot, V>) -> bool {
    const VALUES_PER_SEARCH: usize = 8;
    let searches = values.len() / VALUES_PER_SEARCH;
    if searches == 0 {
        return true;
    }
    context.iter_ranges().enumerate().any(|(nth, span)| {
        let next = values.range(Dot::new(span.replica, span.after + 1)..).next();
        let is_seen = next.is_some_and(|(dot, _)| dot.replica == span.replica && dot.seq <= span.to);
        is_seen || nth >= searches
    })
}

/// The entries whose dot is in one of the spans. Costs the spans and what is returned.
#[doc(hidden)]
pub fn within<V>(
    map: &SortedMap<Dot, V>,
    spans: impl Iterator<Item = Span>,
) -> impl Iterator<Item = (&Dot, &V)> {
    spans
        .filter(|span| span.after < span.to)
        .flat_map(|span| map.range(Dot::new(span.replica, span.after + 1)..=Dot::new(span.replica, span.to)))
}

/// A value for each live dot.
///
/// With `()` for a value it is a set of dots. `O(live dots)` for a join; there is one for each concurrent
/// write, so few.
///
/// ```
/// use crdt::dots::{Cx, DotFun};
/// use crdt::{Dot, Hlc, ReplicaId};
/// let a = ReplicaId::from_u128(1);
/// let mut cx = Cx::new(a, 0, Hlc::ZERO);
/// let mut values = DotFun::default();
/// values.set("x", &mut cx);
/// values.set("y", &mut cx); // in place of all that were here
/// assert_eq!(values.iter().collect::<Vec<_>>(), [(Dot::new(a, 2), &"y")]);
/// assert!(cx.removed().contains(Dot::new(a, 1)));
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DotFun<V> {
    values: Values<V>,
}

/// A set of dots.
pub type DotSet = DotFun<()>;

impl<V> Default for DotFun<V> {
    fn default() -> Self {
        DotFun { values: Values::None }
    }
}

impl<V> DotFun<V> {
    /// The live dots with their values, by dot.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (Dot, &V)> {
        self.values.read()
    }

    /// Ends all values and puts this one in their place.
    pub fn set(&mut self, value: V, cx: &mut Cx) {
        self.each_dot(&mut |dot| cx.remove(dot));
        self.values = Values::One((cx.add(), value));
    }

    /// Like [`set`](Self::set), but keeps the values that could not be decoded.
    pub(crate) fn set_readable(&mut self, value: V, cx: &mut Cx) {
        let (read, unread) = self.values.take();
        read.iter().for_each(|(dot, _)| cx.remove(*dot));
        self.values = Values::new(List::inline([(cx.add(), value)]), unread);
    }

    /// Whether some values could not be decoded.
    pub(crate) fn has_unread(&self) -> bool {
        !self.values.unread().is_empty()
    }

    /// A store with one value.
    pub(crate) fn single(dot: Dot, value: V) -> Self {
        DotFun { values: Values::One((dot, value)) }
    }

    /// The value, if there is exactly one.
    pub(crate) fn only(&self) -> Option<(Dot, &V)> {
        let mut values = self.values.read();
        if values.len() == 1 { values.next() } else { None }
    }

    #[inline]
    fn each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.values.read().for_each(|v| f(v.0));
        self.values.unread().for_each_dot(f);
    }
}

impl<V: Clone + PartialEq + Debug> DotStore for DotFun<V> {
    fn is_bottom(&self) -> bool {
        matches!(self.values, Values::None)
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.each_dot(f);
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        // Most joins bring the first value of a new key.
        if let (Values::None, Values::One((dot, value))) = (&self.values, &other.values) {
            if !ours.contains(*dot) {
                changes.add(*dot);
                self.values = Values::One((*dot, value.clone()));
            }
            return;
        }
        let new = other.iter().filter(|(dot, _)| !self.values.has(*dot) && !ours.contains(*dot));
        let mut new: List<V> = new.map(|(dot, value)| (dot, value.clone())).collect();
        // A write that is concurrent with many others must not move them all.
        if let Values::Other(many) = &mut self.values
            && !may_have_seen_any(theirs, &many.0)
        {
            let (values, unread) = &mut **many;
            for (dot, value) in new {
                changes.add(dot);
                values.insert(dot, value);
            }
            unread.join(ours, other.values.unread(), theirs, changes);
            return;
        }
        let (mut values, mut unread) = self.values.take();
        values.retain(|(dot, _)| {
            let stays = stays(*dot, other.values.has(*dot), theirs);
            if !stays {
                changes.remove(*dot);
            }
            stays
        });
        new.iter().for_each(|(dot, _)| changes.add(*dot));
        if new.len() == 1 {
            let entry = new.remove(0);
            values.insert(values.partition_point(|v| v.0 < entry.0), entry);
        } else if !new.is_empty() {
            values.extend(new);
            values.lean_sort_unstable_by_key(|v| v.0);
        }
        unread.join(ours, other.values.unread(), theirs, changes);
        self.values = Values::new(values, unread);
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        let read =
            self.iter().filter(|v| wanted.contains(v.0)).map(|(dot, value)| (dot, value.clone())).collect();
        DotFun { values: Values::new(read, self.values.unread().part(wanted)) }
    }

    fn end(&mut self, cx: &mut Cx) -> bool {
        self.each_dot(&mut |dot| cx.remove(dot));
        !core::mem::take(self).is_bottom()
    }
}

impl<V: Encode> Encode for DotFun<V> {
    fn encode(&self, w: &mut Writer) {
        if let Some((dot, value)) = self.only() {
            w.only(dot);
            return w.value_frame(|w| value.encode(w));
        }
        w.values(self.values.read().len());
        for (dot, value) in self.values.read() {
            w.removable_dot(dot);
            w.value_frame(|w| value.encode(w));
        }
    }
}

impl<V: Decode> Decode for DotFun<V> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let (n, only) = r.values()?;
        if only.is_none() && n == 1 {
            return Err(r.invalid("a single value is encoded as a list"));
        }
        if let Some(dot) = only.filter(|_| !r.has_frames()) {
            return Ok(DotFun { values: Values::One((dot, V::decode(r)?)) });
        }
        let (mut values, mut unread) = (List::with_capacity(n.min(16)), Unread::NONE);
        for _ in 0..n {
            let dot = only.map_or_else(|| r.dot(), Ok)?;
            if values.last().is_some_and(|last| last.0 >= dot) {
                return Err(r.invalid("dots must be sorted"));
            }
            match r.skippable(V::decode)? {
                Some(value) => values.push((dot, value)),
                None => unread.add([dot], &()),
            }
        }
        Ok(DotFun { values: Values::new(values, unread) })
    }
}

/// Two stores side by side that share one context: a struct of two fields.
impl<A: DotStore, B: DotStore> DotStore for (A, B) {
    fn is_bottom(&self) -> bool {
        self.0.is_bottom() && self.1.is_bottom()
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.0.for_each_dot(f);
        self.1.for_each_dot(f);
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        self.0.join(ours, &other.0, theirs, changes);
        self.1.join(ours, &other.1, theirs, changes);
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        (self.0.part(wanted), self.1.part(wanted))
    }

    fn end(&mut self, cx: &mut Cx) -> bool {
        self.0.end(cx) | self.1.end(cx)
    }

    fn expire(&mut self, since: &VersionVector, stable: &VersionVector, cx: &mut Cx) {
        self.0.expire(since, stable, cx);
        self.1.expire(since, stable, cx);
    }
}

/// No value: for trees of bare nodes.
impl DotStore for () {
    fn is_bottom(&self) -> bool {
        true
    }

    fn for_each_dot(&self, _f: &mut dyn FnMut(Dot)) {}

    fn join(&mut self, _: &CausalContext, _other: &Self, _: &CausalContext, _: &mut Changes) {}

    fn part(&self, _wanted: &DotRanges) {}

    fn end(&mut self, _cx: &mut Cx) -> bool {
        false
    }
}

/// Implements [`DotStore`], `Encode` and `Decode` for a tuple struct around one store. The optional last
/// argument garbage-collects the type's own tombstones.
macro_rules! wraps_store {
    ([$($generics:tt)*] $name:ident $(<$($parameter:ident),+>)?, [$($encode:tt)*], [$($decode:tt)*] $(, $expire:expr)?) => {
        impl<$($generics)*> DotStore for $name $(<$($parameter),+>)? {
            fn is_bottom(&self) -> bool {
                self.0.is_bottom()
            }

            fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
                self.0.for_each_dot(f);
            }

            fn join(
                &mut self,
                ours: &CausalContext,
                other: &Self,
                theirs: &CausalContext,
                changes: &mut Changes,
            ) {
                self.0.join(ours, &other.0, theirs, changes);
            }

            fn part(&self, wanted: &DotRanges) -> Self {
                Self(self.0.part(wanted))
            }

            fn end(&mut self, cx: &mut Cx) -> bool {
                self.0.end(cx)
            }

            fn expire(
                &mut self,
                since: &$crate::clock::version::VersionVector,
                stable: &$crate::clock::version::VersionVector,
                cx: &mut Cx,
            ) {
                wraps_store!(@expire self, since, stable, cx $(, $expire)?);
            }
        }

        impl<$($encode)*> Encode for $name $(<$($parameter),+>)? {
            fn encode(&self, w: &mut Writer) {
                self.0.encode(w);
            }

            fn write_type_name(name: &mut $crate::codec::TypeName) {
                name.generic(stringify!($name), &[$($($parameter::write_type_name),+)?]);
            }
        }

        impl<$($decode)*> Decode for $name $(<$($parameter),+>)? {
            fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
                Ok(Self(Decode::decode(r)?))
            }
        }
    };
    (@expire $self:ident, $since:ident, $stable:ident, $cx:ident) => { $self.0.expire($since, $stable, $cx) };
    (@expire $self:ident, $since:ident, $stable:ident, $cx:ident, $expire:expr) => {
        let expire = $expire;
        expire(&mut $self.0, $since, $stable, $cx)
    };
}
pub(crate) use wraps_store;
