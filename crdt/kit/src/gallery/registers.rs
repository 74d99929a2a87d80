//! Registers that lose writes.

use super::wrong;
use crdt::testkit::{History, Kit, Spec, Subject};

wrong! {
    /// The later write wins, but on equal timestamps the one that arrives last wins.
    NoTieBreak((u8, u64)) -> u8;
    command(_, pick) -> u8 { pick.byte() }
    edit(s, _, now, value) { *s = (*value, now.max(s.1 + 1)) }
    merge(s, o) { if o.1 >= s.1 { *s = *o } }
    view(s) { s.0 }
}

wrong! {
    /// The state that arrives last always wins.
    LastArrival(u8) -> u8;
    command(_, pick) -> u8 { pick.byte() }
    edit(s, _, _, value) { *s = *value }
    merge(s, o) { *s = *o }
    view(s) { *s }
}

wrong! {
    /// Timestamps use only the wall clock, so a write can lose to one that happened before it.
    WallClock(Option<(u64, u8, u8)>) -> Option<u8>;
    command(_, pick) -> u8 { pick.byte() }
    edit(s, me, now, value) { *s = (*s).max(Some((now, me, *value))) }
    merge(s, o) { *s = (*s).max(*o) }
    view(s) { s.map(|(_, _, value)| value) }
}

impl Spec for WallClock {
    fn spec(history: &History<'_, u8>) -> Option<u8> {
        history.latest().max_by_key(|event| (event.now, event.replica)).map(|event| event.command)
    }
}

wrong! {
    /// This multi-value register keeps only the sibling with more writes in its history, as if it had seen the other.
    CountsInsteadOfCauses((u64, u8, Vec<u8>)) -> Vec<u8>;
    command(_, pick) -> u8 { pick.byte() }
    edit(s, me, _, value) { *s = (s.0 + 1, me, vec![*value]) }
    merge(s, o) { if (o.0, o.1) > (s.0, s.1) { *s = o.clone() } }
    view(s) { s.2.clone() }
}

impl Spec for CountsInsteadOfCauses {
    fn spec(history: &History<'_, u8>) -> Vec<u8> {
        let mut values: Vec<u8> = history.latest().map(|event| event.command).collect();
        values.sort_unstable();
        values
    }
}

wrong! {
    /// This hybrid logical clock accepts every remote timestamp, so one fast clock drags all the others ahead.
    NoDriftBound((u64, u64)) -> ();
    command(_, pick) -> () { pick.byte(); }
    edit(s, _, now, _) { *s = (now.max(s.0 + 1), now) }
    merge(s, o) { s.0 = s.0.max(o.0) }
    view(_s) { }
    invariant(s) {
        if s.1 > 0 && s.0 > s.1 + 5_000 { Err(format!("the clock is {} ms ahead of the wall clock", s.0 - s.1)) } else { Ok(()) }
    }
}

wrong! {
    /// This register keeps the maximum, but a reset lowers it, which is not monotonic.
    MaxWithReset(u8) -> u8;
    command(_, pick) -> Option<u8> { Some(pick.byte()).filter(|n| n % 3 != 0) }
    edit(s, _, _, value) { *s = value.map_or(0, |value| value.max(*s)) }
    merge(s, o) { *s = *o.max(s) }
    view(s) { *s }
}

wrong! {
    /// A merge averages the two values.
    Average(f64) -> i64;
    command(_, pick) -> u8 { pick.byte() }
    edit(s, _, _, value) { *s = f64::from(*value) }
    merge(s, o) { *s = (*s + *o) / 2.0 }
    view(s) { (*s * 1000.0) as i64 }
}

wrong! {
    /// On equal timestamps, each replica keeps its own value.
    MineWins((u8, u64)) -> u8;
    command(_, pick) -> u8 { pick.byte() }
    edit(s, _, now, value) { *s = (*value, now.max(s.1 + 1)) }
    merge(s, o) { if o.1 > s.1 { *s = *o } }
    view(s) { s.0 }
}

pub(super) fn all() -> Vec<Subject> {
    vec![
        Subject::wrong(
            "no-tie-break",
            "on equal timestamps, the write that arrives last wins",
            Kit::<NoTieBreak>::new(),
        ),
        Subject::wrong("mine-wins", "on equal timestamps, the local write wins", Kit::<MineWins>::new()),
        Subject::wrong("last-arrival", "the write that arrives last wins", Kit::<LastArrival>::new()),
        Subject::wrong("wall-clock", "timestamps use only the wall clock", Kit::<WallClock>::new().spec()),
        Subject::wrong(
            "counts-not-causes",
            "the replica with more writes wins",
            Kit::<CountsInsteadOfCauses>::new().spec(),
        ),
        Subject::wrong(
            "no-drift-bound",
            "a hybrid logical clock accepts unbounded drift",
            Kit::<NoDriftBound>::new(),
        ),
        Subject::wrong("max-with-reset", "a maximum that can be reset", Kit::<MaxWithReset>::new()),
        Subject::wrong("average", "a merge averages the values", Kit::<Average>::new()),
    ]
}
