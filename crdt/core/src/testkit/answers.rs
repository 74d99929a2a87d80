//! Checks that the accessors of this crate's types agree with their views.

use std::borrow::Cow;

use crate::clock::context::{CausalContext, DotRanges};
use crate::clock::version::VersionVector;
use crate::dots::{DotMap, DotSet, DotStore, RemovalLog};
use crate::id::{Dot, ReplicaId, Span};
use crate::replica::Replica;
use crate::types::counter::{BoundedCounter, GCounter, PnCounter};
use crate::types::log::Log;
use crate::types::map::{GMap, LwwMap, OrMap};
use crate::types::register::{LwwRegister, MvRegister};
use crate::types::set::{AwSet, GSet, LwwSet, RwSet, TwoPhaseSet};

use super::Edited;

/// Checks the invariants that relate any dot store to its replica's causal context and removal log.
pub fn replica<T: Edited>(replica: &Replica<T>) -> Result<(), &'static str> {
    let (value, removals) = (replica.value(), replica.removals());
    let (mut is_bottom, mut are_live) = (true, true);
    value.for_each_dot(&mut |dot| {
        is_bottom = false;
        are_live &= replica.seen().contains(dot) && !removals.removed().contains(dot);
    });
    let entries = removals.iter().count();
    let ended: DotRanges = removals.iter().flat_map(|(_, ended)| ended.iter_ranges()).collect();
    let has_no_gap = replica.seen().beyond().is_empty();
    let laws = [
        (are_live, "the value holds an unseen or removed event"),
        (value.is_bottom() == is_bottom, "is_bottom disagrees with the live dots"),
        ((*value == T::default()) == is_bottom, "equality with the empty value disagrees with the live dots"),
        (is_count(entries, removals.len(), removals.is_empty()), "the length of the removal log is wrong"),
        (
            (*removals == RemovalLog::default()) == (entries == 0),
            "equality with the empty removal log is wrong",
        ),
        (ended == *removals.removed(), "the set of removed events disagrees with the removal log"),
        (
            has_no_gap || takes_shortcuts(replica.seen()),
            "a fast path of the causal context is wrong or was not used",
        ),
        (has_no_gap || cuts_runs(replica.seen(), &ended), "ranges of events are split incorrectly"),
        (value.is_consistent(), "the value's accessors disagree with its view"),
    ];
    laws.into_iter().try_for_each(|(holds, broken)| holds.then_some(()).ok_or(broken))
}

/// Checks the crate's internal fast paths on a causal context and its version vector.
fn takes_shortcuts(seen: &CausalContext) -> bool {
    let about = |late: Span| {
        let (mut version, end) = (seen.version().clone(), seen.version().get(late.replica));
        let follows = !version.follow(late) && version.follow(Span { after: end, ..late });
        let is_raised = version.get(late.replica) == late.to;
        version.lower(late.replica, end);
        follows && is_raised && version == *seen.version()
    };
    matches!(seen.with(seen.iter_ranges()), Cow::Borrowed(_)) && seen.beyond().iter_ranges().all(about)
}

/// Checks the internal range operations that documents and garbage collection use against the public difference and meet.
fn cuts_runs(seen: &CausalContext, ended: &DotRanges) -> bool {
    let events: DotRanges = seen.iter_ranges().collect();
    let but = |some: CausalContext| -> DotRanges { seen.since(&some).collect() };
    let mut within = DotRanges::new();
    events.iter_ranges().for_each(|span| within.extend_within(ended, span));
    // A removal of everything must not list events that were garbage collected.
    let forgotten: VersionVector = seen.version().iter().map(|(author, seq)| (author, seq / 2)).collect();
    let mut removals = RemovalLog::default();
    removals.record_after(Dot::new(ReplicaId::MIN, 1), events.clone(), &forgotten);
    events.without(ended) == but(ended.iter_ranges().collect())
        && within == ended.meet(&events)
        && *removals.replaced() == but(forgotten.into())
}

fn dots(store: &impl DotStore) -> Vec<Dot> {
    let mut dots = Vec::new();
    store.for_each_dot(&mut |dot| dots.push(dot));
    dots
}

fn is_count(count: usize, len: usize, is_empty: bool) -> bool {
    len == count && is_empty == (count == 0)
}

/// Whether a counter has one share for each author, and the shares add up to `sum`.
fn add_up(counter: &impl DotStore, shares: impl Iterator<Item = (ReplicaId, i64)>, sum: i64) -> bool {
    let mut authors: Vec<ReplicaId> = dots(counter).iter().map(|dot| dot.replica).collect();
    authors.dedup();
    let mut rest = sum;
    shares.inspect(|(_, share)| rest -= share).map(|(author, _)| author).eq(authors) && rest == 0
}

pub(super) fn g_counter(count: &GCounter) -> bool {
    add_up(count, count.by_replica().map(|(author, n)| (author, n as i64)), count.get() as i64)
}

pub(super) fn pn_counter(count: &PnCounter) -> bool {
    add_up(count, count.by_replica(), count.get())
}

pub(super) fn bounded_counter<const MIN: i64>(stock: &BoundedCounter<MIN>) -> bool {
    // The sum can be negative, because a decrement may arrive before the change that granted the rights for it.
    let sum: i64 = stock.by_replica().map(|(_, share)| share).sum();
    add_up(stock, stock.by_replica(), sum) && stock.get() == MIN + sum.max(0)
}

pub(super) fn lww_register(register: &LwwRegister<u8>) -> bool {
    let mut all = register.candidates();
    let winner = all.next().map(|(_, stamp, value)| (stamp, value));
    let mut losers: Vec<(Dot, &u8)> = all.map(|(dot, _, value)| (dot, value)).collect();
    losers.sort_unstable();
    winner.unzip() == (register.stamp(), register.get()) && register.losers().eq(losers)
}

pub(super) fn mv_register(register: &MvRegister<u8>) -> bool {
    register.candidates().eq(dots(register).into_iter().zip(register.iter()))
}

pub(super) fn log(log: &Log<u8>) -> bool {
    is_count(log.iter().count(), log.len(), log.is_empty())
        && log.stamped().is_sorted_by(|a, b| (a.0, a.1) < (b.0, b.1))
        && log.stamped().map(|(.., entry)| entry).eq(log.iter())
}

/// The members and keys that edits choose from.
const KEYS: std::ops::Range<u8> = 0..4;

macro_rules! sets {
    ($($name:ident: $set:ident),*) => {
        $(pub(super) fn $name(set: &$set<u8>) -> bool {
            is_count(set.iter().count(), set.len(), set.is_empty())
                && KEYS.filter(|member| set.contains(member)).eq(set.iter().copied())
        })*
    };
}

sets!(g_set: GSet, members: AwSet, rw_set: RwSet, lww_set: LwwSet, two_phase_set: TwoPhaseSet);

pub(super) fn aw_set(set: &AwSet<u8>) -> bool {
    let written = |member| set.0.keys_within(set.writers(member).map(Span::from));
    let collected: DotMap<u8, DotSet> = set.0.iter().map(|(member, dots)| (*member, dots.clone())).collect();
    members(set)
        && set.iter().flat_map(|member| set.writers(member)).eq(dots(set))
        && set.iter().all(|member| written(member).iter().eq([member]))
        && collected == set.0
        && collected.is_indexed(|_, _| false)
        && set.0.is_indexed(|_, _| false)
}

macro_rules! maps {
    ($($name:ident $(<$generic:ident>)?: $map:ty, $is_consistent:expr);*) => {
        $(pub(super) fn $name $(<$generic: Edited>)? (map: &$map) -> bool {
            is_count(map.iter().count(), map.len(), map.is_empty())
                && map.iter().all(|(key, value)| map.get(key) == Some(value) && $is_consistent(value))
                && KEYS.into_iter().all(|key| map.get(&key).is_some() == map.iter().any(|(here, _)| *here == key))
        })*
    };
}

maps! {
    lww_map: LwwMap<u8, u8>, |_| true;
    g_map<V>: GMap<u8, V>, V::is_consistent;
    or_map<V>: OrMap<u8, V>, V::is_consistent
}
