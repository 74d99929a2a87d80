//! Independent specifications of the library's types. Each computes the expected view from a history.

use std::collections::{BTreeMap, BTreeSet};

use crdt_core::counter::{BoundedCounter, GCounter, OrCounter, PnCounter};
use crdt_core::flag::{DwFlag, EwFlag};
use crdt_core::log::Log;
use crdt_core::map::{GMap, LwwMap, OrMap};
use crdt_core::register::{LwwRegister, MaxRegister, MinRegister, MvRegister};
use crdt_core::replica::Replica;
use crdt_core::set::{AwSet, GSet, LwwSet, RwSet, TwoPhaseSet};
use crdt_core::testkit::situation::reach_if;
use crdt_core::testkit::{Edited, amount, is_clear, key, member, takes};

use crate::model::{Event, History, Spec};

/// An edit of a possibly nested value. It holds the remaining choices, or `None` if an enclosing map removed
/// the whole value.
type Edit = Event<Option<[u8; 5]>>;
type Edits<'a> = History<'a, Option<[u8; 5]>>;

/// A type with an independent specification; see [`Spec`].
trait Specified: Edited {
    fn spec(history: &Edits<'_>) -> Self::Shown;
}

impl<T: Specified> Spec for Replica<T> {
    fn spec(history: &History<'_, [u8; 5]>) -> T::Shown {
        meant::<T, _>(history, |choices| Some(Some(*choices)))
    }
}

/// Returns the expected view of a part of a value. `of` projects each edit onto that part; see [`History::part`].
fn meant<T: Specified, C>(history: &History<'_, C>, of: impl Fn(&C) -> Option<Option<[u8; 5]>>) -> T::Shown {
    let (all, known) = history.part(of);
    let part = History { all: &all, known };
    reach_if(
        are_concurrent(&part, |a, b| is_clear(a) && !is_clear(b)),
        "an edit was concurrent with a removal of the whole value",
    );
    T::spec(&part)
}

/// Whether two concurrent edits satisfy `test`.
fn are_concurrent(history: &Edits<'_>, test: impl Fn(u8, u8) -> bool) -> bool {
    history.events().any(|a| history.events().any(|b| history.concurrent(a, b) && test(what(a), what(b))))
}

/// Reports the situation that decides which kind of set or map this is.
fn note_insertion_and_removal(history: &Edits<'_>) {
    let meet = |a, b| !is_clear(a) && !is_clear(b) && takes(a) && !takes(b) && member(a) == member(b);
    reach_if(are_concurrent(history, meet), "an element was inserted and removed concurrently");
}

fn note_enabling_and_disabling(history: &Edits<'_>) {
    let meet = |a: u8, b: u8| a.is_multiple_of(2) && !b.is_multiple_of(2);
    reach_if(are_concurrent(history, meet), "the flag was enabled and disabled concurrently");
}

/// Returns the byte that selects the event's edit.
fn what(event: &Edit) -> u8 {
    event.command.map_or(15, |choices| choices[0]) // see `is_clear`
}

/// Sums the additions of each replica. A replica's share resets when a clear has seen all its additions so far,
/// and its next addition, if any, has seen that clear. A replica that adds concurrently with a clear keeps its
/// whole share.
fn sum(history: &Edits<'_>, amount: impl Fn(u8) -> i64) -> i64 {
    let clears = || history.events().filter(|event| is_clear(what(event)));
    let mut by_replica: BTreeMap<u8, Vec<&Edit>> = BTreeMap::new();
    // Adding zero creates no event.
    for add in history.events().filter(|event| !is_clear(what(event)) && amount(what(event)) != 0) {
        by_replica.entry(add.me).or_default().push(add);
    }
    let cleared = |add: &Edit, before: Option<&Edit>| {
        clears().any(|clear| clear.saw(add) && before.is_none_or(|later| later.saw(clear)))
    };
    let of_one = |adds: &Vec<&Edit>| {
        let mut sum = 0;
        for (i, add) in adds.iter().enumerate() {
            sum += amount(what(add));
            if cleared(add, adds.get(i + 1).copied()) {
                sum = 0;
            }
        }
        sum
    };
    by_replica.values().map(of_one).sum()
}

impl Specified for PnCounter {
    fn spec(history: &Edits<'_>) -> i64 {
        sum(history, |n| i64::from(n % 4) - 2)
    }
}

impl Specified for OrCounter {
    /// The sum of the additions that no clear has seen.
    fn spec(history: &Edits<'_>) -> i64 {
        let (clears, adds): (Vec<_>, Vec<_>) = history.events().partition(|event| is_clear(what(event)));
        let kept = adds.into_iter().filter(|add| !clears.iter().any(|clear| clear.saw(add)));
        kept.map(|add| i64::from(what(add) % 4) - 2).sum()
    }
}

impl Specified for GCounter {
    fn spec(history: &Edits<'_>) -> u64 {
        sum(history, |n| i64::from(3 - n % 4)) as u64
    }
}

impl Specified for EwFlag {
    /// The flag is enabled if there is an enable that no disable has seen.
    fn spec(history: &Edits<'_>) -> bool {
        note_enabling_and_disabling(history);
        let enables = |event: &Edit| what(event).is_multiple_of(2);
        let ended = |on| history.events().any(|off| !enables(off) && off.saw(on));
        history.events().any(|event| enables(event) && !ended(event))
    }
}

impl Specified for AwSet<u8> {
    /// An element is present if it has an insertion that no removal of it has seen.
    fn spec(history: &Edits<'_>) -> Vec<u8> {
        note_insertion_and_removal(history);
        let member = |event| member(what(event));
        let inserts = |event| !is_clear(what(event)) && !takes(what(event));
        let removals: Vec<_> = history.events().filter(|event| !inserts(event)).collect();
        let removed = |add| {
            let removes = |event| is_clear(what(event)) || member(event) == member(add);
            removals.iter().any(|event| removes(event) && event.saw(add))
        };
        let members: BTreeSet<u8> =
            history.events().filter(|event| inserts(event) && !removed(event)).map(member).collect();
        members.into_iter().collect()
    }
}

impl Specified for MvRegister<u8> {
    /// The register holds the writes that no other edit has seen.
    fn spec(history: &Edits<'_>) -> Vec<u8> {
        let mut values: Vec<u8> = history.latest().map(what).filter(|n| !is_clear(*n)).collect();
        reach_if(values.len() > 2, "three writes were concurrent");
        values.sort_unstable();
        values
    }
}

impl Specified for Log<u8> {
    /// The log holds every entry that no clear has seen. The order is not checked.
    fn spec(history: &Edits<'_>) -> Vec<u8> {
        let cleared = |entry| history.events().any(|event| is_clear(what(event)) && event.saw(entry));
        let mut all: Vec<u8> =
            history.events().filter(|event| !is_clear(what(event)) && !cleared(event)).map(what).collect();
        all.sort_unstable();
        all
    }
}

/// Returns the live edits at each place: those that no later edit of that place, and no clear, has seen. `acts`
/// decides whether an edit has an effect, given the live edits that its author saw there. An edit without
/// effect is ignored.
fn held<'a>(
    history: &Edits<'a>,
    place: impl Fn(u8) -> u8,
    acts: impl Fn(u8, &[&Edit]) -> bool,
) -> BTreeMap<u8, Vec<&'a Edit>> {
    /// Returns the live edits at `at`, among those that `known` accepts. A clear has no place, and applies to all of them.
    fn standing<'a>(all: &[(Option<u8>, &'a Edit)], at: u8, known: impl Fn(&Edit) -> bool) -> Vec<&'a Edit> {
        let there =
            || all.iter().filter(|(place, event)| place.is_none_or(|place| place == at) && known(event));
        let ended = |event: &Edit| there().any(|(_, later)| later.saw(event));
        there().filter(|(place, event)| place.is_some() && !ended(event)).map(|(_, event)| *event).collect()
    }
    let mut all: Vec<(Option<u8>, &Edit)> = Vec::new();
    for event in history.events() {
        let n = what(event);
        let at = (!is_clear(n)).then(|| place(n));
        if at.is_none_or(|at| acts(n, &standing(&all, at, |other| event.saw(other)))) {
            all.push((at, event));
        }
    }
    let places: BTreeSet<u8> = all.iter().filter_map(|(at, _)| *at).collect();
    places.into_iter().map(|at| (at, standing(&all, at, |_| true))).collect()
}

/// Returns the places whose live edits satisfy `is_in`.
fn members(held: BTreeMap<u8, Vec<&Edit>>, is_in: impl Fn(&[&Edit]) -> bool) -> Vec<u8> {
    held.into_iter().filter(|(_, edits)| is_in(edits)).map(|(member, _)| member).collect()
}

/// Whether the live edits include an insertion and no removal.
fn untaken(edits: &[&Edit], takes: fn(u8) -> bool) -> bool {
    !edits.is_empty() && !edits.iter().any(|edit| takes(what(edit)))
}

impl Specified for DwFlag {
    /// The flag is enabled if the live edits include an enable and no disable. A disable that sees no live
    /// enable is ignored.
    fn spec(history: &Edits<'_>) -> bool {
        note_enabling_and_disabling(history);
        let disables = |n: u8| !n.is_multiple_of(2);
        let acts = |n: u8, seen: &[&Edit]| !disables(n) || seen.iter().any(|edit| !disables(what(edit)));
        held(history, |_| 0, acts).values().any(|edits| untaken(edits, disables))
    }
}

impl Specified for RwSet<u8> {
    /// Each element behaves like a disable-wins flag.
    fn spec(history: &Edits<'_>) -> Vec<u8> {
        note_insertion_and_removal(history);
        let acts = |n: u8, seen: &[&Edit]| !takes(n) || seen.iter().any(|edit| !takes(what(edit)));
        members(held(history, member, acts), |edits| untaken(edits, takes))
    }
}

impl Specified for TwoPhaseSet<u8> {
    /// An element can be inserted only if it was never present, and removed only while it is present.
    fn spec(history: &Edits<'_>) -> Vec<u8> {
        note_insertion_and_removal(history);
        let acts = |n: u8, seen: &[&Edit]| if takes(n) { untaken(seen, takes) } else { seen.is_empty() };
        members(held(history, member, acts), |edits| untaken(edits, takes))
    }
}

impl Specified for GSet<u8> {
    /// The set holds every element with an insertion that no clear has seen.
    fn spec(history: &Edits<'_>) -> Vec<u8> {
        members(held(history, |n| n % 4, |_, seen| seen.is_empty()), |edits| !edits.is_empty())
    }
}

impl Specified for MaxRegister<u8> {
    /// The register holds the greatest value. A write is ignored unless it exceeds the values that its author saw.
    fn spec(history: &Edits<'_>) -> Option<u8> {
        let acts = |n: u8, seen: &[&Edit]| seen.iter().all(|edit| n > what(edit));
        held(history, |_| 0, acts).values().flatten().map(|edit| what(edit)).max()
    }
}

impl Specified for MinRegister<u8> {
    /// The register holds the least value. A write is ignored unless it is below the values that its author saw.
    fn spec(history: &Edits<'_>) -> Option<u8> {
        let acts = |n: u8, seen: &[&Edit]| seen.iter().all(|edit| n < what(edit));
        held(history, |_| 0, acts).values().flatten().map(|edit| what(edit)).min()
    }
}

/// The hybrid timestamp of each edit: a time and a logical counter. A clock follows the latest edit that it has
/// seen, unless that edit is more than a minute ahead.
struct Stamps(BTreeMap<usize, (u64, u64)>);

impl Stamps {
    /// Computes the timestamps from all events, because clocks also tick for edits elsewhere in the value.
    fn of(history: &Edits<'_>) -> Self {
        let mut stamps: Vec<(&Edit, (u64, u64))> = Vec::new();
        for event in history.all {
            let seen = stamps.iter().filter(|(other, _)| event.saw(other)).map(|(_, stamp)| *stamp);
            let (time, before) = seen.max().unwrap_or_default();
            reach_if(time > event.now, "a replica wrote after seeing a timestamp ahead of its clock");
            let own = (event.now, 0);
            stamps.push((event, if time > event.now + 60_000 { own } else { own.max((time, before + 1)) }));
        }
        Stamps(stamps.into_iter().map(|(event, stamp)| (event.id, stamp)).collect())
    }

    /// Returns the byte of the edit with the latest timestamp. The replica id breaks ties.
    fn last(&self, edits: &[&Edit]) -> Option<u8> {
        let is_tie = |a: &&Edit| edits.iter().any(|b| a.id != b.id && self.0.get(&a.id) == self.0.get(&b.id));
        reach_if(edits.iter().any(is_tie), "concurrent writes had the same timestamp");
        edits.iter().max_by_key(|edit| (self.0.get(&edit.id), edit.me)).map(|edit| what(edit))
    }
}

impl Specified for LwwRegister<u8> {
    fn spec(history: &Edits<'_>) -> Option<u8> {
        let stamps = Stamps::of(history);
        held(history, |_| 0, |_, _| true).values().find_map(|edits| stamps.last(edits))
    }
}

impl Specified for LwwSet<u8> {
    /// The latest edit of an element decides whether it is present. Removing an absent element is ignored.
    fn spec(history: &Edits<'_>) -> Vec<u8> {
        note_insertion_and_removal(history);
        let stamps = Stamps::of(history);
        let is_in = |edits: &[&Edit]| stamps.last(edits).is_some_and(|n| !takes(n));
        members(held(history, member, |n, seen| !takes(n) || is_in(seen)), is_in)
    }
}

impl Specified for LwwMap<u8, u8> {
    fn spec(history: &Edits<'_>) -> Vec<(u8, u8)> {
        note_insertion_and_removal(history);
        let stamps = Stamps::of(history);
        let entry = |edits: &[&Edit]| stamps.last(edits).filter(|n| !takes(*n));
        let held = held(history, member, |n, seen| !takes(n) || entry(seen).is_some());
        held.into_iter().filter_map(|(key, edits)| Some((key, entry(&edits)?))).collect()
    }
}

/// A transfer of rights. An increment has no `from`, and a decrement has no `to`.
struct Move<'a> {
    by: &'a Edit,
    from: Option<u8>,
    to: Option<u8>,
    amount: u64,
}

/// Returns the rights that replica `who` holds after `moves`. For `None`, returns the negated total of all replicas.
fn balance<'a>(moves: impl Iterator<Item = &'a Move<'a>>, who: Option<u8>) -> i64 {
    let change = |step: &Move<'_>| i64::from(step.to == who) - i64::from(step.from == who);
    moves.map(|step| change(step) * step.amount as i64).sum()
}

impl Specified for BoundedCounter<-3> {
    /// An increment creates rights, a decrement spends them, and a transfer moves them. An edit does nothing if
    /// its author saw too few rights of its own. A clear does not affect rights.
    fn spec(history: &Edits<'_>) -> (i64, [u64; 4]) {
        let mut moves: Vec<Move<'_>> = Vec::new();
        for by in history.events().filter(|event| !is_clear(what(event))) {
            let (n, me) = (what(by), Some(by.me));
            let (from, to) = match n % 3 {
                0 => (None, me),
                1 => (me, None),
                _ => (me, Some(n % 4)),
            };
            let amount = amount(n);
            let seen = moves.iter().filter(|step| by.saw(step.by));
            let has_received = seen.clone().any(|step| step.to == me && step.by.me != by.me);
            let is_allowed = from.is_none() || amount as i64 <= balance(seen, me);
            reach_if(!is_allowed, "a replica had too few rights");
            reach_if(
                is_allowed && to.is_none() && has_received,
                "a replica spent rights after a transfer to it",
            );
            if is_allowed {
                moves.push(Move { by, from, to, amount });
            }
        }
        let has = |who| balance(moves.iter(), who);
        (-3 - has(None), [0, 1, 2, 3].map(|me| has(Some(me)) as u64))
    }
}

impl Specified for GMap<u8, PnCounter> {
    /// Each key holds an independent counter.
    fn spec(history: &Edits<'_>) -> Vec<(u8, i64)> {
        let of = |key| sum(history, |n| if n % 3 == key { i64::from(n / 3 % 5) - 2 } else { 0 });
        (0..3).map(|key| (key, of(key))).filter(|(_, sum)| *sum != 0).collect()
    }
}

/// Drops the first choice, and returns the remaining ones for the nested value.
fn rest([_, rest @ ..]: [u8; 5]) -> [u8; 5] {
    let [a, b, c, d] = rest;
    [a, b, c, d, 0]
}

impl<V: Specified> Specified for OrMap<u8, V> {
    /// Each key holds the result of its own edits. Removing a key clears everything that the removal has seen under it.
    fn spec(history: &Edits<'_>) -> Vec<(u8, V::Shown)> {
        let under = |here| {
            meant::<V, _>(history, |choices| {
                let Some(choices) = *choices else { return Some(None) };
                let (at, is_taken) = key(choices[0]);
                (at == here).then(|| (!is_taken).then(|| rest(choices)))
            })
        };
        let nothing = V::default().shown();
        (0..2).map(|key| (key, under(key))).filter(|(_, shown)| *shown != nothing).collect()
    }
}

impl<A: Specified, B: Specified> Specified for (A, B) {
    /// Each edit applies to one of the two fields.
    fn spec(history: &Edits<'_>) -> (A::Shown, B::Shown) {
        let of = |side: u8| {
            move |choices: &Option<[u8; 5]>| match *choices {
                None => Some(None),
                Some(choices @ [n, ..]) => (n % 2 == side).then(|| Some(rest(choices))),
            }
        };
        (meant::<A, _>(history, of(1)), meant::<B, _>(history, of(0)))
    }
}
