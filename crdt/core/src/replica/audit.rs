//! Finds assignments inside edits, in debug builds.
//!
//! An edit gets `&mut T`, so it can change the value without telling its [`Cx`]. Other replicas never learn of such
//! a change. The audit therefore keeps a *mirror* of the value that changes only by joins, as the value of another
//! replica does. If the two differ, the mirror is right, and takes the place of the value.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;
use core::sync::atomic::{AtomicBool, Ordering};

use crate::clock::context::{CausalContext, DotRanges};
use crate::dots::{Changes, Cx, DotSorter, DotStore};
use crate::id::{Dot, Span};

/// A value of at most this many dots is compared with its mirror after every edit.
const SMALL: usize = 256;
/// Each edit, and each dot that it writes, pays for comparing this many dots of a larger value.
const ALLOWANCE: usize = 32;
/// How many of an edit's dots are looked up one by one.
const LOOKUPS: usize = 16;

/// What the audit of an edit has found.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Verdict {
    Sound,
    /// An assignment was found. The whole edit was undone too, because its caller gets no change to send.
    Undone,
}

/// The mirror of a replica's value. There is none before the first edit, and never one in a release build.
#[derive(Clone)]
pub(super) struct Audit<T>(Option<Box<Mirror<T>>>);

#[derive(Clone)]
struct Mirror<T> {
    value: T,
    /// The number of its dots, which is the cost of a comparison.
    dots: usize,
    /// How many dots may be compared after an edit that wrote something.
    budget: usize,
    /// The same for edits without events. A bare assignment is one, so other edits must not use this up.
    idle_budget: usize,
    /// Set if a difference was found through a shared reference, which cannot repair the value.
    has_taken_over: Flag,
}

/// A `Cell` would keep replicas from being `Sync`.
#[derive(Default)]
struct Flag(AtomicBool);

impl Flag {
    fn get(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    fn set(&self, is_set: bool) {
        self.0.store(is_set, Ordering::Relaxed);
    }
}

impl Clone for Flag {
    fn clone(&self) -> Self {
        Flag(AtomicBool::new(self.get()))
    }
}

impl<T> fmt::Debug for Audit<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

impl<T> Audit<T> {
    pub(super) const NONE: Self = Audit(None);

    /// The test of the build lets the compiler drop all of the audit from release builds.
    fn mirror(&self) -> Option<&Mirror<T>> {
        self.0.as_deref().filter(|_| cfg!(debug_assertions))
    }

    fn mirror_mut(&mut self) -> Option<&mut Mirror<T>> {
        self.0.as_deref_mut().filter(|_| cfg!(debug_assertions))
    }

    /// The value to show: `value`, unless an assignment was found in it.
    pub(super) fn shown<'a>(&'a self, value: &'a T) -> &'a T {
        self.mirror().filter(|mirror| mirror.has_taken_over.get()).map_or(value, |mirror| &mirror.value)
    }

    /// The value to send. A large one may hold an assignment that has not been found yet, which must not spread.
    pub(super) fn sent<'a>(&'a self, value: &'a T) -> &'a T {
        let unchecked = |mirror: &&Mirror<T>| mirror.dots > SMALL || mirror.has_taken_over.get();
        self.mirror().filter(unchecked).map_or(value, |mirror| &mirror.value)
    }
}

impl<T: DotStore> Audit<T> {
    /// Prepares for an edit of `value`.
    pub(super) fn begin_edit(&mut self, value: &mut T) {
        if !cfg!(debug_assertions) {
            return;
        }
        let mirror = self.0.get_or_insert_with(|| Box::new(Mirror::of(value)));
        if mirror.has_taken_over.get() {
            mirror.restore(value);
        }
    }

    /// Checks an edit of `value`, and undoes what other replicas would not learn of. `seen` does not have its events
    /// yet.
    pub(super) fn end_edit(&mut self, value: &mut T, seen: &CausalContext, cx: &Cx) -> Verdict {
        let Some(mirror) = self.mirror_mut() else { return Verdict::Sound };
        if cx.span().is_some_and(|span| seen.beyond().overlaps(span)) {
            // Somebody else has written under this id, so the edit is not what a join would make of it.
            self.0 = None;
            return Verdict::Sound;
        }
        let verdict = mirror.follow_edit(value, seen, cx);
        if verdict != Verdict::Sound {
            mirror.restore(value);
        }
        verdict
    }

    /// Compares a value of any size with its mirror. If they differ, the mirror is shown from now on.
    pub(super) fn finds_assignment(&self, value: &T) -> bool {
        let Some(mirror) = self.mirror().filter(|mirror| !mirror.has_taken_over.get()) else { return false };
        let differs = mirror.differs_from(value);
        if differs {
            mirror.has_taken_over.set(true);
        }
        differs
    }

    /// Undoes all assignments, for a value of any size.
    pub(super) fn repair(&mut self, value: &mut T) {
        if let Some(mirror) = self.mirror_mut() {
            mirror.restore(value);
        }
    }

    /// Repeats a join of the value.
    pub(super) fn join(&mut self, ours: &CausalContext, fragment: &T, theirs: &CausalContext) {
        if let Some(mirror) = self.mirror_mut() {
            mirror.join(ours, fragment, theirs);
        }
    }
}

impl<T: DotStore> Mirror<T> {
    fn of(value: &T) -> Self {
        let dots = dots_of(value).len();
        // Loading or receiving the dots has paid for as many comparisons as writing them would have.
        let budget = dots.saturating_mul(ALLOWANCE);
        Mirror { value: value.clone(), dots, budget, idle_budget: budget, has_taken_over: Flag::default() }
    }

    fn restore(&mut self, value: &mut T) {
        *value = self.value.clone();
        self.has_taken_over.set(false);
    }

    fn join(&mut self, ours: &CausalContext, fragment: &T, theirs: &CausalContext) {
        let mut changes = Changes::default();
        self.value.join(ours, fragment, theirs, &mut changes);
        let (added, removed) = changes.len();
        self.dots = (self.dots + added).saturating_sub(removed);
        let earned = added.max(1).saturating_mul(ALLOWANCE);
        self.budget = self.budget.saturating_add(earned);
        self.idle_budget = self.idle_budget.saturating_add(earned);
    }

    /// Applies an edit as another replica would, and compares the result with `value` if that is due.
    fn follow_edit(&mut self, value: &T, seen: &CausalContext, cx: &Cx) -> Verdict {
        let Some(span) = cx.span() else {
            self.idle_budget = self.idle_budget.saturating_add(ALLOWANCE);
            let is_due = spend(&mut self.idle_budget, self.dots);
            return self.compare_if(is_due, value);
        };
        let fragment = value.part(&DotRanges::of(span));
        let written = dots_of(&fragment);
        let removed = cx.removed();
        let keeps_removed = written.iter().any(|dot| removed.contains(*dot));
        if keeps_removed || has_duplicates(&written) || !are_known(&removed, seen, span) {
            return Verdict::Undone;
        }
        // A map does not index the dots that were assigned to an entry, and would miss their removal.
        let is_found = |dot: &Dot| !value.part(&DotRanges::of((*dot).into())).is_bottom();
        if written.len() > 1 && !written.iter().take(LOOKUPS).all(is_found) {
            return Verdict::Undone;
        }
        // A join cannot be taken back, so a copy is kept for as long as the comparison may fail.
        let is_due = spend(&mut self.budget, self.dots);
        let before = is_due.then(|| (self.value.clone(), self.dots));
        self.join(seen, &fragment, &CausalContext::of_edit(span, &removed));
        let verdict = self.compare_if(is_due, value);
        if let Some(before) = before.filter(|_| verdict == Verdict::Undone) {
            (self.value, self.dots) = before;
        }
        verdict
    }

    fn compare_if(&mut self, is_due: bool, value: &T) -> Verdict {
        if !is_due {
            return Verdict::Sound;
        }
        // Counted anew, because the join of a user's store may not note its changes.
        self.dots = 0;
        self.value.for_each_dot(&mut |_| self.dots += 1);
        if self.differs_from(value) { Verdict::Undone } else { Verdict::Sound }
    }

    fn differs_from(&self, value: &T) -> bool {
        // A store may have several forms of nothing, such as one before and one after it has chosen a type.
        if self.value == *value || self.value.is_bottom() && value.is_bottom() {
            return false;
        }
        // A value with a NaN equals nothing, not even itself. Then only the dots can tell.
        let is_comparable = T::eq(&self.value, &self.value);
        is_comparable || dots_of(&self.value) != dots_of(value)
    }
}

/// Takes the cost of comparing `dots` dots from a budget. Returns whether they may be compared.
fn spend(budget: &mut usize, dots: usize) -> bool {
    let cost = if dots <= SMALL { 0 } else { dots };
    let Some(rest) = budget.checked_sub(cost) else { return false };
    *budget = rest;
    true
}

fn dots_of(store: &impl DotStore) -> Vec<Dot> {
    let mut dots = Vec::new();
    store.for_each_dot(&mut |dot| dots.push(dot));
    dots
}

fn has_duplicates(dots: &[Dot]) -> bool {
    let mut sorter = DotSorter::new();
    dots.iter().for_each(|dot| sorter.push(*dot, ()));
    sorter.sorted().is_none()
}

/// Whether each dot was seen before an edit, or is one of its `events`.
fn are_known(dots: &DotRanges, seen: &CausalContext, events: Span) -> bool {
    let older = dots.without(&DotRanges::of(events));
    seen.covers(&older.iter_ranges().collect())
}
