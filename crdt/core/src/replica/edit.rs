//! Runs an edit of a [`Replica`], and records its events even if it panics.

use super::Replica;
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
        let mut writing = Writing { replica: self, cx, ended: false };
        let result = edit(&mut writing.replica.value, &mut writing.cx);
        writing.ended = true;
        (result, writing.cx.span())
    }
}

/// A guard around an edit that records its events on drop, even after a panic. Whatever the edit wrote stays
/// in the value, so its dots must never be issued again.
struct Writing<'a, T: DotStore> {
    replica: &'a mut Replica<T>,
    cx: Cx,
    /// Whether the edit returned without a panic.
    ended: bool,
}

impl<T: DotStore> Drop for Writing<'_, T> {
    fn drop(&mut self) {
        let (replica, cx) = (&mut *self.replica, &mut self.cx);
        if let Some(span) = cx.span() {
            if self.ended && !replica.expiring.is_empty() {
                let since = replica.expired.clone();
                replica.expired.merge(&core::mem::take(&mut replica.expiring));
                replica.value.expire(&since, &replica.expired, cx);
            }
            replica.seen.insert_span(span);
            replica.removals.record_after(
                Dot::new(replica.author, span.to),
                cx.removed(),
                &replica.forgotten,
            );
        }
        if !self.ended {
            // A panic may have left the value's indexes out of date, so rebuild them.
            let (whole, nothing) = (replica.value.part(&replica.events()), CausalContext::new());
            replica.value = T::default();
            replica.value.join(&nothing, &whole, &nothing, &mut Changes::default());
        }
    }
}
