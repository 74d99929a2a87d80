//! Counters. [`GCounter`] only grows, [`PnCounter`] also decreases, and [`BoundedCounter`] never falls below
//! a bound. Removing an [`OrCounter`] leaves only the concurrent additions.

mod bounded;
mod grow;
mod observed;
mod pos_neg;

use alloc::vec::Vec;
use core::fmt::Debug;

use smallvec::SmallVec;

use crate::clock::context::{CausalContext, DotRanges};
use crate::codec::{Decode, DecodeError, Encode, Reader, Writer};
use crate::dots::{Changes, Cx, DotStore};
use crate::id::{Dot, ReplicaId, Span};
use crate::util::gallop::is_small_batch;
use crate::util::sorted::SortedMap;

pub use bounded::{BoundedCounter, NotEnoughRights};
pub use grow::GCounter;
pub use observed::OrCounter;
pub use pos_neg::PnCounter;

/// An `i128` would raise the alignment of a counter, and with it the size of each container of a document.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
#[repr(Rust, packed(8))]
struct Sum(i128);

impl Sum {
    fn get(self) -> i128 {
        self.0
    }
}

/// For each replica its last event here and its running total. What all counters are made of.
///
/// Where changes came out of order an earlier event of a replica may be there too, until it is known to have ended: were
/// it left out for the later one, and that one then removed, nobody could tell whether it is to be shown.
#[derive(Clone, Default, Debug)]
struct Totals<N: Total> {
    entries: SortedMap<Dot, N>,
    /// What the last totals come to, so that reading costs nothing.
    sum: Sum,
    /// What else follows from the last totals.
    index: N::Index,
}

/// What one replica counted.
trait Total: Clone + Default + PartialEq + Debug {
    type Index: Clone + Default + Debug;

    /// Whether the counter can be cleared.
    const IS_REMOVABLE: bool = true;

    /// Whether it includes the earlier entries of its replica. Otherwise every entry counts, and there is no index.
    const IS_RUNNING: bool = true;

    /// What it adds to the sum. Within 65 bits, so no sum of totals runs over.
    fn net(&self) -> i128;

    /// Adds the total of a replica to the index if `sign` is 1, and takes it out if that is -1.
    fn count(&self, _replica: ReplicaId, _sign: i128, _index: &mut Self::Index) {}
}

impl<N: Total> PartialEq for Totals<N> {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries
    }
}

impl<N: Total> Totals<N> {
    /// Takes entries that are sorted by dot.
    fn new(entries: Vec<(Dot, N)>) -> Self {
        let totals = Totals { entries: SortedMap::from_sorted(entries), ..Totals::default() };
        if !N::IS_RUNNING {
            let sum = totals.entries.values().map(N::net).sum();
            return Totals { sum: Sum(sum), ..totals };
        }
        let (mut sum, mut index) = (0, N::Index::default());
        for (dot, total) in totals.lasts() {
            sum += total.net();
            total.count(dot.replica, 1, &mut index);
        }
        Totals { sum: Sum(sum), index, ..totals }
    }

    /// The entries of a replica.
    fn of(&self, replica: ReplicaId) -> impl DoubleEndedIterator<Item = (&Dot, &N)> {
        self.entries.range(Dot::new(replica, 0)..=Dot::new(replica, u64::MAX))
    }

    /// The latest total of a replica.
    fn last(&self, replica: ReplicaId) -> Option<&N> {
        self.of(replica).next_back().map(|(_, total)| total)
    }

    /// The last entry of each replica.
    fn lasts(&self) -> impl Iterator<Item = (&Dot, &N)> {
        let next = self.entries.keys().skip(1).map(|dot| Some(dot.replica)).chain([None]);
        let entries = self.entries.iter().zip(next);
        entries.filter_map(|(entry, next)| (Some(entry.0.replica) != next).then_some(entry))
    }

    fn by_replica(&self) -> impl Iterator<Item = (ReplicaId, i128)> {
        self.lasts().map(|(dot, total)| (dot.replica, total.net()))
    }

    fn update(&mut self, cx: &mut Cx, f: impl FnOnce(&mut N)) {
        let own: SmallVec<Dot, 1> = self.of(cx.author()).map(|(dot, _)| *dot).collect();
        let mut total = N::default();
        for dot in own {
            cx.remove(dot);
            total = self.entries.remove(&dot).unwrap_or_default();
        }
        self.sum.0 -= total.net();
        total.count(cx.author(), -1, &mut self.index);
        f(&mut total);
        self.sum.0 += total.net();
        total.count(cx.author(), 1, &mut self.index);
        self.entries.insert(cx.add(), total);
    }

    /// Inserts or removes an entry, and updates the sum.
    fn set(&mut self, dot: Dot, total: Option<N>) {
        self.count_share(dot, -1);
        match total {
            Some(total) => self.entries.insert(dot, total),
            None => self.entries.remove(&dot),
        };
        self.count_share(dot, 1);
    }

    /// Adds or subtracts the part of the sum that an entry with this dot can change.
    fn count_share(&mut self, dot: Dot, sign: i128) {
        if !N::IS_RUNNING {
            self.sum.0 += sign * self.entries.get(&dot).map_or(0, N::net);
            return;
        }
        let replica = dot.replica;
        if let Some((_, total)) =
            self.entries.range(Dot::new(replica, 0)..=Dot::new(replica, u64::MAX)).next_back()
        {
            self.sum.0 += sign * total.net();
            total.count(replica, sign, &mut self.index);
        }
    }

    /// Joins the usual delta, a replica's new total that ends its previous one, in place. Returns whether it was one.
    fn join_next(
        &mut self,
        ours: &CausalContext,
        other: &Self,
        theirs: &CausalContext,
        changes: &mut Changes,
    ) -> bool {
        let (1, Some((&dot, total))) = (other.entries.len(), other.entries.last_key_value()) else {
            return false;
        };
        let Some(span) = theirs.only_span().filter(|span| span.replica == dot.replica) else { return false };
        let (first, last) = (Dot::new(dot.replica, 0), Dot::new(dot.replica, u64::MAX));
        let Some(entry) = self.entries.only_within_mut(&first, &last) else { return false };
        let is_ended = span.after < entry.0.seq && entry.0.seq <= span.to && entry.0 != dot;
        if !is_ended || ours.contains(dot) {
            return false;
        }
        let (ended, before) = core::mem::replace(entry, (dot, total.clone()));
        self.sum.0 += total.net() - before.net();
        before.count(dot.replica, -1, &mut self.index);
        total.count(dot.replica, 1, &mut self.index);
        changes.add(dot);
        changes.remove(ended);
        true
    }

    /// Joins a large counter, in one pass over both.
    fn join_many(
        &mut self,
        ours: &CausalContext,
        other: &Self,
        theirs: &CausalContext,
        changes: &mut Changes,
    ) {
        let (mut ours, mut theirs) = (ours.in_order(), theirs.in_order());
        let mut all = Vec::with_capacity(self.entries.len().max(other.entries.len()));
        let mut there = other.entries.iter().peekable();
        let here = self.entries.iter().map(Some).chain([None]); // the end, after which come the others
        for entry in here {
            while let Some((dot, total)) = there.next_if(|new| entry.is_none_or(|entry| new.0 < entry.0)) {
                if !ours.contains(*dot) {
                    changes.add(*dot);
                    all.push((*dot, total.clone()));
                }
            }
            let Some((dot, total)) = entry else { break };
            if there.next_if(|same| same.0 == dot).is_some() || !theirs.contains(*dot) {
                all.push((*dot, total.clone()));
            } else {
                changes.remove(*dot);
            }
        }
        *self = Totals::new(all);
    }

    /// The entries whose dots are in one of the spans. Costs the spans and what is returned.
    fn within(&self, spans: impl Iterator<Item = Span>) -> impl Iterator<Item = (&Dot, &N)> {
        let dots = |span: Span| Dot::new(span.replica, span.after + 1)..=Dot::new(span.replica, span.to);
        spans.filter(|span| span.after < span.to).flat_map(move |span| self.entries.range(dots(span)))
    }
}

impl<N: Total> DotStore for Totals<N> {
    fn is_bottom(&self) -> bool {
        self.entries.is_empty()
    }

    fn for_each_dot(&self, f: &mut dyn FnMut(Dot)) {
        self.entries.keys().for_each(|dot| f(*dot));
    }

    fn join(&mut self, ours: &CausalContext, other: &Self, theirs: &CausalContext, changes: &mut Changes) {
        if self.join_next(ours, other, theirs, changes) {
            return;
        }
        if !is_small_batch(other.entries.len(), self.entries.len()) {
            return self.join_many(ours, other, theirs, changes);
        }
        let seen = self.within(theirs.iter_ranges()).map(|(dot, _)| *dot);
        let gone: SmallVec<Dot, 4> = seen.filter(|dot| other.entries.get(dot).is_none()).collect();
        for (dot, total) in other.entries.iter() {
            if self.entries.get(dot).is_none() && !ours.contains(*dot) {
                changes.add(*dot);
                self.set(*dot, Some(total.clone()));
            }
        }
        for dot in gone {
            changes.remove(dot);
            self.set(dot, None);
        }
    }

    fn part(&self, wanted: &DotRanges) -> Self {
        Totals::new(self.within(wanted.iter_ranges()).map(|(dot, total)| (*dot, total.clone())).collect())
    }

    fn end(&mut self, cx: &mut Cx) -> bool {
        let gone = core::mem::take(self);
        gone.entries.keys().for_each(|dot| cx.remove(*dot));
        !gone.is_bottom()
    }
}

impl<N: Total + Encode> Encode for Totals<N> {
    fn encode(&self, w: &mut Writer) {
        w.u64(self.entries.len() as u64);
        for (dot, total) in self.entries.iter() {
            if N::IS_REMOVABLE {
                w.removable_dot(*dot)
            } else {
                w.dot(*dot)
            }
            total.encode(w);
        }
    }
}

impl<N: Total + Decode> Decode for Totals<N> {
    fn decode(r: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let n = r.count(3)?;
        let mut entries: Vec<(Dot, N)> = Vec::with_capacity(n);
        for _ in 0..n {
            let dot = r.dot()?;
            if entries.last().is_some_and(|last| last.0 >= dot) {
                return Err(r.invalid("totals must be sorted"));
            }
            entries.push((dot, N::decode(r)?));
        }
        Ok(Totals::new(entries))
    }
}
