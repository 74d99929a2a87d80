//! Counters that miscount.

use std::collections::BTreeMap;

use super::wrong;
use crdt::testkit::{History, Kit, Spec, Subject};

type Slots = BTreeMap<u8, i64>;

fn take_max(s: &mut Slots, o: &Slots) {
    for (slot, n) in o {
        let mine = s.entry(*slot).or_insert(*n);
        *mine = (*mine).max(*n);
    }
}

/// Implements the specification of a counter: its value is the sum of all increments.
macro_rules! counts {
    ($($name:ident),*) => {
        $(impl Spec for $name {
            fn spec(history: &History<'_, i64>) -> i64 {
                history.events().map(|event| event.command).sum()
            }
        })*
    };
}

counts!(OneSlot, ShortIds, OldNumberAfterBackup, CopiedNumber);

wrong! {
    /// All replicas count in one slot.
    OneSlot(Slots) -> i64;
    command(_, pick) -> i64 { 1 + pick.below(3) as i64 }
    edit(s, _, _, n) { *s.entry(0).or_default() += n }
    merge(s, o) { take_max(s, o) }
    view(s) { s.values().sum() }
}

wrong! {
    /// Ids are truncated to one bit, so replicas share slots.
    ShortIds(Slots) -> i64;
    command(_, pick) -> i64 { 1 + pick.below(3) as i64 }
    edit(s, me, _, n) { *s.entry(me % 2).or_default() += n }
    merge(s, o) { take_max(s, o) }
    view(s) { s.values().sum() }
}

wrong! {
    /// A merge adds the two counts.
    SumOnMerge(i64) -> i64;
    command(_, pick) -> i64 { 1 + pick.below(3) as i64 }
    edit(s, _, _, n) { *s += n }
    merge(s, o) { *s += o }
    view(s) { *s }
}

wrong! {
    /// Slots can decrease, but are merged by their maximum.
    FallingSlots(Slots) -> i64;
    command(_, pick) -> i64 { pick.below(5) as i64 - 2 }
    edit(s, me, _, n) { *s.entry(me).or_default() += n }
    merge(s, o) { take_max(s, o) }
    view(s) { s.values().sum() }
}

wrong! {
    /// This counter is correct until a replica is restored from a backup and keeps its old id.
    OldNumberAfterBackup(Slots) -> i64;
    command(_, pick) -> i64 { 1 + pick.below(3) as i64 }
    edit(s, me, _, n) { *s.entry(me).or_default() += n }
    merge(s, o) { take_max(s, o) }
    view(s) { s.values().sum() }
}

wrong! {
    /// This counter is correct until a disk is cloned and two replicas count under one id.
    CopiedNumber(Slots) -> i64;
    command(_, pick) -> i64 { 1 + pick.below(3) as i64 }
    edit(s, me, _, n) { *s.entry(me).or_default() += n }
    merge(s, o) { take_max(s, o) }
    view(s) { s.values().sum() }
}

wrong! {
    /// Each replica checks the stock only locally, so concurrent decrements overdraw it.
    NoEscrow((Slots, Slots)) -> i64;
    command(_, pick) -> i64 { pick.below(5) as i64 - 2 }
    edit(s, me, _, n) {
        if *n > 0 {
            *s.0.entry(me).or_default() += n;
        } else if s.0.values().sum::<i64>() - s.1.values().sum::<i64>() >= -n {
            *s.1.entry(me).or_default() -= n;
        }
    }
    merge(s, o) { take_max(&mut s.0, &o.0); take_max(&mut s.1, &o.1) }
    view(s) { s.0.values().sum::<i64>() - s.1.values().sum::<i64>() }
    invariant(s) {
        let left = s.0.values().sum::<i64>() - s.1.values().sum::<i64>();
        if left < 0 { Err(format!("the stock is {left}")) } else { Ok(()) }
    }
}

pub(super) fn all() -> Vec<Subject> {
    vec![
        Subject::wrong("one-slot", "all replicas count in one slot", Kit::<OneSlot>::new().spec()),
        Subject::wrong(
            "short-ids",
            "ids are truncated, so replicas share a slot",
            Kit::<ShortIds>::new().spec(),
        ),
        Subject::wrong("sum-on-merge", "a merge adds the counts", Kit::<SumOnMerge>::new()),
        Subject::wrong(
            "falling-slots",
            "slots can decrease but are merged by maximum",
            Kit::<FallingSlots>::new(),
        ),
        Subject::wrong(
            "old-number",
            "a replica keeps its id after a restore from a backup",
            Kit::<OldNumberAfterBackup>::new().rollback().spec(),
        ),
        Subject::wrong(
            "copied-number",
            "a cloned replica keeps the same id",
            Kit::<CopiedNumber>::new().copies().spec(),
        ),
        Subject::wrong(
            "no-escrow",
            "the stock is only checked locally, so concurrent decrements overdraw it",
            Kit::<NoEscrow>::new(),
        ),
    ]
}
