//! Runs an edit of a [`Replica`], and records its events even if it panics.

use super::Replica;
use super::audit::Verdict;
use crate::clock::context::CausalContext;
use crate::dots::{Changes, Cx, DotStore};
use crate::id::{Dot, Span};

impl<T: DotStore> Replica<T> {
    /// Runs an edit. Returns its result and the events it created.
    pub(super) fn write<R>(
        &mut self,
        now_ms: u64,
        edit: impl FnOnce(&mut T, &mut Cx) -> R,
    ) -> (R, Option<Span>) {
        let last = self.seen.version().get(self.author);
        let cx = Cx::with_clock(self.author, last, self.clock, now_ms);
        self.clock.observe(cx.stamp());
        self.audit.begin_edit(&mut self.value);
        let mut writing = Writing { replica: self, cx, ended: false };
        let result = edit(&mut writing.replica.value, &mut writing.cx);
        writing.complete_removal();
        writing.expire();
        writing.ended = true;
        let verdict = writing.record();
        assert_no_assignment(verdict == Verdict::Sound);
        (result, writing.cx.span())
    }
}

/// Stops the program if the audit has found an assignment, which only happens in debug builds.
pub(super) fn assert_no_assignment(is_sound: bool) {
    debug_assert!(
        is_sound,
        "an edit of this replica assigned, swapped or took a CRDT, or edited a copy of one, which other replicas \
         cannot follow. It may have been an earlier edit if the value is large. \
         The assignment and the current edit were undone. Change a CRDT in place, through its methods that take `cx`: call \
         `clear(cx)` to empty it, insert the contents one by one to copy it, and use `Replica::merge` to take in \
         another replica"
    );
}

/// A guard around an edit that records its events even after a panic. Whatever the edit wrote stays in the value, so
/// its dots must never be issued again.
struct Writing<'a, T: DotStore> {
    replica: &'a mut Replica<T>,
    cx: Cx,
    /// Whether the edit returned without a panic.
    ended: bool,
}

impl<T: DotStore> Writing<'_, T> {
    /// Takes an event if the edit has ended dots without one, as [`DotStore::end`] does. Only an event can carry their
    /// removal to other replicas.
    fn complete_removal(&mut self) {
        let (_, removed) = self.cx.changes().len();
        if removed > 0 && self.cx.used() == 0 {
            self.cx.event();
        }
    }

    /// Removes the tombstones that were collected, if the edit has an event that can carry their removal.
    fn expire(&mut self) {
        let replica = &mut *self.replica;
        if self.cx.used() > 0 && !replica.expiring.is_empty() {
            let since = replica.expired.clone();
            replica.expired.merge(&core::mem::take(&mut replica.expiring));
            replica.value.expire(&since, &replica.expired, &mut self.cx);
        }
    }

    /// Audits the edit, and records its events and removals.
    fn record(&mut self) -> Verdict {
        let (replica, cx) = (&mut *self.replica, &self.cx);
        let verdict = replica.audit.end_edit(&mut replica.value, &replica.seen, cx);
        if verdict == Verdict::Undone {
            // Tombstones that this edit had removed are back.
            replica.expiring.merge(&core::mem::take(&mut replica.expired));
        } else if let Some(span) = cx.span() {
            let last = Dot::new(replica.author, span.to);
            replica.seen.insert_span(span);
            replica.removals.record_after(last, cx.removed(), &replica.forgotten);
        }
        verdict
    }
}

impl<T: DotStore> Drop for Writing<'_, T> {
    fn drop(&mut self) {
        if self.ended {
            return;
        }
        self.complete_removal();
        // A panic may have left the value's indexes out of date, so rebuild them.
        let mut events = self.replica.events();
        if let Some(span) = self.cx.span() {
            events.insert_span(span);
        }
        let (whole, nothing) = (self.replica.value.part(&events), CausalContext::new());
        self.replica.value = T::default();
        self.replica.value.join(&nothing, &whole, &nothing, &mut Changes::default());
        // A second panic would abort the program, so an assignment is undone without one.
        self.record();
        self.replica.audit.repair(&mut self.replica.value);
    }
}
